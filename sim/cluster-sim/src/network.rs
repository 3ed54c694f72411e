//! Connections between machines. A message arrives whole, in order and after a latency. If the path is cut or the
//! machine has no power, neither this message nor any later one on the connection arrives.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use rand_core::Rng;
use squall_cluster::wire::{Message, decode};
use squall_cluster::{BusLink, CloseReason};

use crate::bootstrap::{BUS_OFFSET, FIRST_PORT, HOST};
use crate::transcript;
use crate::world::{Action, MS, World};

/// Delay of the first retransmission.
const RETRANSMIT_DELAY: u64 = 200 * MS;
/// Delay of the second connection attempt; each further delay is twice the one before.
const CONNECT_RETRY_FIRST: u64 = 1_000 * MS;
/// Attempts before a connection fails.
const CONNECT_ATTEMPTS_MAX: u32 = 7;

pub(crate) struct Connection {
    /// The initiating end, then the accepting end.
    pub(crate) ends: [(usize, BusLink); 2],
    arrives: [u64; 2],
    /// A message was lost, so nothing arrives any more.
    pub(crate) stalled: bool,
}

#[derive(Default)]
pub(crate) struct Paths {
    /// One direction each.
    pub cut: BTreeSet<(usize, usize)>,
    /// Machines whose paths are all cut.
    pub unpowered: BTreeSet<usize>,
}

impl Paths {
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to)) || self.unpowered.contains(&from) || self.unpowered.contains(&to)
    }

    pub fn is_cut_either_way(&self, one: usize, other: usize) -> bool {
        self.is_cut(one, other) || self.is_cut(other, one)
    }
}

impl World {
    pub fn cut(&mut self, from: usize, to: usize) {
        self.paths.cut.insert((from, to));
    }

    /// Cuts all paths between the two groups.
    pub fn partition(&mut self, one: &[usize], other: &[usize]) {
        for a in one {
            for b in other {
                self.paths.cut.insert((*a, *b));
                self.paths.cut.insert((*b, *a));
            }
        }
        self.log(format!("parted: {one:?} | {other:?}"));
    }

    pub fn heal(&mut self) {
        self.paths = Paths::default();
        self.log("healed".to_owned());
    }

    pub(crate) fn connect(&mut self, machine: usize, link: BusLink, port: u16, knocks: u32) {
        let incarnation = self.machines[machine].incarnation;
        let dialler = self.machines[machine].cluster.as_ref().expect("it dials");
        if dialler.link(link).is_none() {
            // The node no longer wants this connection.
            return;
        }
        let target = usize::from(port - BUS_OFFSET - FIRST_PORT);
        if target >= self.machines.len() || self.paths.is_cut_either_way(machine, target) {
            let then = match knocks + 1 {
                CONNECT_ATTEMPTS_MAX => Action::Close { machine, incarnation, link, how: CloseReason::Lost },
                knocks => Action::Connect { machine, incarnation, link, port, knocks },
            };
            return self.schedule(self.now + (CONNECT_RETRY_FIRST << knocks), then);
        }
        if self.machines[target].cluster.is_none() {
            let at = self.now + self.settings.latency_min;
            return self
                .schedule(at, Action::Close { machine, incarnation, link, how: CloseReason::Refused });
        }
        let now = self.time();
        let other = self.machines[target].cluster.as_mut().expect("looked at above");
        let inbound = other.link_accepted(HOST.to_owned(), HOST.to_owned(), now);
        self.sequence += 1;
        let id = self.sequence;
        self.connections.insert(
            id,
            Connection { ends: [(machine, link), (target, inbound)], arrives: [self.now; 2], stalled: false },
        );
        self.machines[machine].links.insert(link, id);
        self.machines[target].links.insert(inbound, id);
        self.machines[machine].cluster.as_mut().expect("it dials").link_opened(link, now);
        self.handle_events(machine);
        self.handle_events(target);
    }

    pub(crate) fn send(&mut self, machine: usize, link: BusLink, bytes: Bytes) {
        let Some(id) = self.machines[machine].links.get(&link).copied() else { return };
        self.bytes_sent += bytes.len() as u64;
        self.messages_sent += 1;
        let latency = self.latency();
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let from = usize::from(connection.ends[0] != (machine, link));
        let side = 1 - from;
        let target = connection.ends[side].0;
        if connection.stalled || self.paths.is_cut(machine, target) {
            connection.stalled = true;
            return;
        }
        let at = (self.now + latency).max(connection.arrives[side]);
        connection.arrives[side] = at;
        if self.settings.keeps_transcript {
            let line = transcript::message_line(self, machine, target, &bytes);
            self.transcript.extend(line);
        }
        self.record_vote(machine, target, &bytes);
        self.schedule(at, Action::Receive { connection: id, side, bytes });
    }

    /// Records each vote as it leaves the voter, for the check of double votes.
    fn record_vote(&mut self, machine: usize, target: usize, bytes: &Bytes) {
        if bytes[12..14] == [0, 6]
            && let Ok(Message::Full { header, .. }) = decode(bytes)
        {
            let candidate = self.node_id(target);
            self.machines[machine].votes.push((header.current_epoch.0, candidate));
        }
    }

    pub(crate) fn receive(&mut self, id: u64, side: usize, bytes: Bytes) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (machine, link) = connection.ends[side];
        let from = connection.ends[1 - side].0;
        if connection.stalled || self.paths.is_cut(from, machine) {
            connection.stalled = true;
            return;
        }
        let now = self.time();
        if let Some(cluster) = self.machines[machine].cluster.as_mut() {
            cluster.data(link, &mut BytesMut::from(bytes), now);
        }
        self.handle_events(machine);
    }

    pub(crate) fn close_connection(&mut self, id: u64, by: usize, how: CloseReason) {
        let Some(connection) = self.connections.remove(&id) else { return };
        for (machine, link) in connection.ends {
            if machine != by && !connection.stalled && !self.paths.is_cut(by, machine) {
                let (at, incarnation) =
                    (self.now + self.settings.latency_min, self.machines[machine].incarnation);
                self.schedule(
                    at.max(connection.arrives[0]),
                    Action::Close { machine, incarnation, link, how },
                );
            }
        }
    }

    pub(crate) fn latency(&mut self) -> u64 {
        let mut latency =
            self.settings.latency_min + self.rng.next_u64() % self.settings.latency_spread.max(1);
        let mut again = RETRANSMIT_DELAY;
        while self.settings.lost_per_million > 0
            && self.rng.next_u64() % 1_000_000 < u64::from(self.settings.lost_per_million)
        {
            latency += again;
            again *= 2;
        }
        latency
    }
}
