//! The record of a program's connections and commands, as they pass the network.

pub(crate) mod activity;
pub(crate) mod claims;
mod command;
pub mod connection_log;
mod consumers;
pub(crate) mod queues;
mod routines;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use crate::format::file::Scenario;
use activity::Activity;
pub use command::Command;
pub(crate) use command::{Access, Script, elements, pairs, shown};

/// The memory for one program's record. What comes after that is named as not judged.
const RECORD_BYTES_MAX: usize = 512 << 20;

/// Messages show that a subscriber does not read only while they keep arriving at least this often.
const ARRIVALS_APART_MAX: Nanos = Nanos::from_secs(10);

pub(crate) const HTTP: &str = "HTTP";

pub type SharedTraffic = Rc<RefCell<Traffic>>;

#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// In the order in which they were sent.
    pub commands: Vec<Command>,
    pub(crate) connections: Vec<Connection>,
    /// Attempts to connect that have failed, or taken a second or more.
    pub(crate) failed_dials: Vec<Dial>,
    pub(crate) subscriptions: Vec<Subscription>,
    /// When its process was started. Empty beside real servers, where neither that nor the end of a connection is seen.
    pub(crate) starts: Vec<Mono>,
    /// The number of connections from other machines.
    pub(crate) accepted: u64,
    pub(crate) datagrams: usize,
    /// By their SHA-1.
    pub(crate) scripts: BTreeMap<Bytes, Script>,
    /// When the record became too large.
    pub(crate) full_since: Option<Mono>,
    /// The fingerprints of scripts whose connection ended before their reply.
    abandoned_scripts: BTreeSet<u64>,
    /// By their SHA-1: since when NOSCRIPT has been the answer.
    missing_scripts: BTreeMap<Bytes, Mono>,
    /// Is woken and removed when a server next writes to the program.
    pub(crate) reply_waker: Option<std::task::Waker>,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    pub(crate) peer: String,
    pub(crate) port: u16,
    pub(crate) opened: Mono,
    pub(crate) closed: Option<Mono>,
    /// When the program was told that the connection had ended.
    pub(crate) broken: Option<Mono>,
    /// When the peer closed its end or died, whether the program was told or not.
    pub(crate) peer_closed: Option<Mono>,
    /// Since when nothing has arrived of what the peer has written.
    pub(crate) stalled: Option<Mono>,
    /// Whether the peer's end is seen, so that it is known which requests have arrived.
    pub(crate) is_tapped: bool,
    /// What the connection carries, if that cannot be read.
    pub(crate) unreadable: Option<&'static str>,
    /// With HTTP: when each response arrived, and its status.
    pub(crate) statuses: Vec<(Mono, u16)>,
    /// When the first bytes arrived since the program was last seen to read, and when the last ones did.
    first_unread: Mono,
    last_arrival: Mono,
    /// A measure of what the program had not read at that last arrival.
    backlog: usize,
}

impl Connection {
    /// Since when messages have piled up in the program's socket. Reading shows only at the next arrival, so this is `None`
    /// once nothing arrives any more, unless that is because they have filled the socket.
    pub(crate) fn unread_since(&self, now: Mono) -> Option<Mono> {
        let is_current = now.since(self.last_arrival) <= ARRIVALS_APART_MAX;
        let is_full =
            self.stalled.is_some() && self.last_arrival.since(self.first_unread) > ARRIVALS_APART_MAX;
        (is_full || is_current && self.first_unread < self.last_arrival).then_some(self.first_unread)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Dial {
    pub(crate) peer: String,
    pub(crate) port: u16,
    pub(crate) begun: Mono,
    /// `None` if the program gave up first.
    pub(crate) ended: Option<Mono>,
    pub(crate) was_only_slow: bool,
}

/// A confirmed subscription of one connection to one channel or pattern.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    pub(crate) channel: Bytes,
    /// The position of the command.
    pub(crate) command: usize,
    /// When the server ended it, unasked.
    pub(crate) revoked: Option<Mono>,
}

impl Traffic {
    /// The activities of the program's last process. They are known only from a complete record of a simulated run.
    pub(crate) fn activities(&self, scenario: &Scenario, now: Mono) -> Vec<Activity> {
        if self.full_since.is_some() || self.starts.is_empty() {
            return Vec::new();
        }
        [consumers::consumers(self, scenario, now), routines::routines(self, now)].concat()
    }

    pub(crate) fn dialed(&mut self, begun: Mono, peer: &str, port: u16) {
        if self.reserve(begun, size_of::<Dial>() + peer.len()) {
            self.failed_dials.push(Dial {
                peer: peer.to_owned(),
                port,
                begun,
                ended: None,
                was_only_slow: false,
            });
        }
    }

    /// Earlier attempts without an end have been given up.
    pub(crate) fn dial_ended(&mut self, at: Mono, peer: &str, port: u16, has_succeeded: bool) {
        let is_it = |dial: &Dial| dial.ended.is_none() && dial.port == port && dial.peer == peer;
        let Some(position) = self.failed_dials.iter().rposition(is_it) else { return };
        let dial = &mut self.failed_dials[position];
        (dial.ended, dial.was_only_slow) = (Some(at), has_succeeded);
        if has_succeeded && at.since(dial.begun).as_secs() == 0 {
            self.failed_dials.remove(position);
        }
    }

    /// Notes the reply to a script. Requests that were under way when it first went missing are no fault of the program.
    fn script_answered(&mut self, at: Mono, position: usize) {
        let command = &mut self.commands[position];
        if command.error().is_none() && self.connections[command.connection].closed.is_none() {
            self.abandoned_scripts.remove(&command.fingerprint);
        }
        let Some(sha) = command.words.get(1) else { return };
        if command.error().is_some_and(|error| error.starts_with("NOSCRIPT")) {
            let since = *self.missing_scripts.entry(sha.clone()).or_insert(at);
            command.ignores_noscript = command.sent.since(since).as_secs() > 0;
        } else {
            self.missing_scripts.remove(sha);
        }
    }

    /// Whether the record has room.
    fn reserve(&mut self, at: Mono, bytes: usize) -> bool {
        self.bytes += bytes;
        if self.bytes > RECORD_BYTES_MAX {
            self.full_since.get_or_insert(at);
        }
        self.full_since.is_none()
    }

    pub(crate) fn first_sent(&self) -> Option<Mono> {
        let unreadable = self.connections.iter().filter(|it| it.unreadable.is_some()).map(|it| it.opened);
        unreadable.chain(self.commands.first().map(|command| command.sent)).min()
    }

    /// When the command's connection ended without a reply.
    pub(crate) fn abandoned(&self, command: &Command) -> Option<Mono> {
        let connection = &self.connections[command.connection];
        let end = connection.broken.or(connection.closed).filter(|_| command.answered.is_none());
        end.map(|end| end.max(command.sent))
    }

    /// Whether a command since the last answered one is overdue, on a connection that the program takes for working.
    pub(crate) fn lacks_last_reply(&self, now: Mono) -> bool {
        let last = self.commands.iter().rev().take_while(|it| it.answered.is_none());
        last.filter(|it| self.abandoned(it).is_none())
            .filter_map(Command::due)
            .any(|due| now.since(due).as_secs() > 0)
    }

    /// The number of the process that ran at this time.
    pub(crate) fn process_at(&self, time: Mono) -> usize {
        self.starts.partition_point(|start| *start <= time)
    }

    /// A number for each connection, such that connections with equal numbers were never busy together.
    pub fn lanes(&self) -> Vec<usize> {
        let mut spans: BTreeMap<usize, (Mono, Mono)> = BTreeMap::new();
        for command in &self.commands {
            let end = command.answered.or(self.abandoned(command)).unwrap_or(Mono(u64::MAX));
            let span = spans.entry(command.connection).or_insert((command.sent, end));
            span.1 = span.1.max(end);
        }
        let (mut busy_until, mut lanes) = (Vec::<Mono>::new(), vec![0; self.connections.len()]);
        for (connection, (from, until)) in spans {
            let lane = busy_until.iter().position(|busy| *busy < from).unwrap_or(busy_until.len());
            busy_until.resize(busy_until.len().max(lane + 1), until);
            busy_until[lane] = until;
            lanes[connection] = lane;
        }
        lanes
    }
}
