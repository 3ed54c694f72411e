//! The world: time, the network, clients, faults, and what must hold all the while.

use std::collections::{BTreeMap, BTreeSet};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_group::{Address, Envelope, Group, GroupEvent, GroupOptions, Kept, Observed, Standing, Term};

use crate::clients::Client;
use crate::server::{Entry, Server};

pub const MILLISECOND: u64 = 1_000_000;
pub const SECOND: u64 = 1_000 * MILLISECOND;
const TIMEOUT: Nanos = Nanos::from_millis(400);

/// What a member's configuration promises to keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Persistence {
    Always,
    EverySecond,
    Nothing,
}

#[derive(Clone)]
pub enum Event {
    Timer {
        server: usize,
        process: u64,
        number: u64,
    },
    Deliver {
        from: usize,
        to: Address,
        envelope: Envelope,
    },
    /// The receiver of a message has replied.
    Reply {
        server: usize,
        by: Address,
        standing: Standing,
    },
    Stored {
        server: usize,
        process: u64,
    },
    Synced {
        server: usize,
        process: u64,
        len: usize,
    },
    Connect {
        server: usize,
        process: u64,
        to: Address,
    },
    /// The primary's entries after `from`.
    Entries {
        server: usize,
        process: u64,
        stream: u64,
        from: usize,
        entries: Vec<Entry>,
    },
    /// The primary looks for something to send.
    Feed {
        server: usize,
        process: u64,
        stream: u64,
        primary: usize,
        primary_process: u64,
    },
    Snapshot {
        server: usize,
        process: u64,
        stream: u64,
        primary: usize,
        log: Vec<(Term, Entry)>,
    },
    Request {
        client: usize,
        server: usize,
        number: u64,
    },
    /// The client has waited long enough.
    ClientTimeout {
        client: usize,
        number: u64,
    },
    Restart {
        server: usize,
    },
}

#[derive(Clone)]
pub struct World {
    pub time: u64,
    pub rng: ChaCha8Rng,
    pub servers: Vec<Server>,
    pub persistence: Persistence,
    pub cut: BTreeSet<(usize, usize)>,
    /// Parts per hundred of messages that are lost.
    pub loss: u64,
    /// By how much messages and disks are slower than in one data centre.
    pub slowness: u64,
    /// How much longer it takes to write `group.conf`.
    pub disk_delay: u64,
    /// How long clients think, and how many of a hundred requests are writes.
    pub thinking: u64,
    pub writes: u64,
    pub events: BTreeMap<(u64, u64), Event>,
    pub numbers: u64,
    pub clients: Vec<Client>,
    /// The one history that was ever committed.
    pub committed: Vec<(Term, Entry)>,
    leaders: BTreeMap<Term, usize>,
    observed: Observed,
    /// The greatest offset that an answered request has shown.
    pub shown: u64,
    pub answered: u64,
    pub last_answer: u64,
    pub log: Vec<String>,
}

impl World {
    pub fn new(seed: u64, members: usize, persistence: Persistence) -> World {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let addresses = (0..members).map(|index| Address { host: format!("s{index}"), port: 6379 });
        let servers =
            addresses.map(|address| Server::new(address, (rng.next_u64() % 19) as i64 - 9)).collect();
        let client = |prefers| Client { request: None, is_write: false, seen: 0, prefers, requests: 0 };
        let mut world = World {
            time: 0,
            rng,
            servers,
            persistence,
            cut: BTreeSet::new(),
            loss: 0,
            slowness: 1,
            disk_delay: 0,
            thinking: 5 * MILLISECOND,
            writes: 50,
            events: BTreeMap::new(),
            numbers: 0,
            clients: (0..5).map(|index| client(index % members)).collect(),
            committed: Vec::new(),
            leaders: BTreeMap::new(),
            observed: Observed::default(),
            shown: 0,
            answered: 0,
            last_answer: 0,
            log: Vec::new(),
        };
        for server in 0..members {
            world.start(server);
        }
        for client in 0..world.clients.len() {
            world.next_request(client);
        }
        world
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit
    }

    pub fn schedule(&mut self, after: u64, event: Event) {
        self.numbers += 1;
        self.events.insert((self.time + after, self.numbers), event);
    }

    pub fn run_until(&mut self, end: u64) {
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= end) {
            let ((time, _), event) = entry.remove_entry();
            self.time = self.time.max(time);
            self.handle(event);
        }
        self.time = end;
    }

    fn kept(&self, server: usize) -> Kept {
        match self.persistence {
            Persistence::Always => Kept::Everything,
            Persistence::EverySecond => Kept::WhileMachineRuns(format!("boot{}", self.servers[server].boot)),
            Persistence::Nothing => Kept::Nothing,
        }
    }

    // --- Processes ---

    pub fn start(&mut self, index: usize) {
        let configured = self.servers.iter().map(|server| server.address.clone()).collect();
        let mut seed = [0; 32];
        self.rng.fill_bytes(&mut seed);
        let kept = self.kept(index);
        let server = &mut self.servers[index];
        assert!(server.group.is_none(), "it does not run");
        server.process += 1;
        let options = GroupOptions { configured, timeout: TIMEOUT, busy_timeout: Nanos::from_secs(10) };
        let (saved, end, now) = (server.saved(), server.end(), server.clock(self.time));
        server.group = Some(Group::new(options, saved, end, !server.log.is_empty(), kept, seed, now));
        self.settle(index);
    }

    /// The process ends at once. `power`: the machine too, and what was not synced is lost.
    pub fn crash(&mut self, index: usize, power: bool, restart_after: u64) {
        let persistence = self.persistence;
        let server = &mut self.servers[index];
        if server.group.take().is_none() {
            return;
        }
        (server.writing, server.follows, server.stream, server.sync_running) = (None, None, None, false);
        if power {
            server.boot += 1;
        }
        match persistence {
            Persistence::Nothing => server.log.truncate(server.snapshot),
            Persistence::Always | Persistence::EverySecond if power => server.log.truncate(server.synced),
            Persistence::Always | Persistence::EverySecond => {}
        }
        server.synced = server.synced.min(server.log.len());
        server.checked = 0;
        self.drop_clients_of(index);
        self.schedule(restart_after, Event::Restart { server: index });
    }

    /// All members have lost power. What none of them has any more cannot come back.
    pub fn forget_what_all_have_lost(&mut self) {
        let common = |log: &[(Term, Entry)]| {
            log.iter().zip(&self.committed).take_while(|(own, all)| own == all).count()
        };
        let left = self.servers.iter().map(|server| common(&server.log)).max().unwrap_or(0);
        self.committed.truncate(left);
        let last_write = self.committed.iter().rposition(|(_, entry)| matches!(entry, Entry::Write(_)));
        let shown = last_write.map_or(0, |index| index as u64 + 1);
        self.shown = self.shown.min(shown);
        for client in &mut self.clients {
            client.seen = client.seen.min(shown);
        }
    }

    pub fn save(&mut self, index: usize) {
        let server = &mut self.servers[index];
        server.snapshot = server.log.len();
    }

    /// All members lose power together.
    pub fn crash_all(&mut self, restart_after: u64) {
        for server in 0..self.servers.len() {
            let restart = restart_after + self.below(restart_after);
            self.crash(server, true, restart);
        }
        self.forget_what_all_have_lost();
    }

    pub fn lose_disk(&mut self, index: usize) {
        let server = &mut self.servers[index];
        server.log.clear();
        (server.synced, server.snapshot) = (0, 0);
        server.conf = None;
    }

    pub fn pause(&mut self, index: usize, duration: u64) {
        self.servers[index].paused_until = self.time + duration;
    }

    // --- The network ---

    pub fn index_of(&self, address: &Address) -> usize {
        self.servers.iter().position(|server| server.address == *address).expect("it is one of them")
    }

    /// Cuts a server off from all others; clients reach them all.
    pub fn isolate(&mut self, index: usize) {
        let others = (0..self.servers.len()).filter(|other| *other != index);
        self.cut.extend(others.map(|other| (index.min(other), index.max(other))));
    }

    pub fn reaches(&self, a: usize, b: usize) -> bool {
        !self.cut.contains(&(a.min(b), a.max(b)))
    }

    pub fn latency(&mut self) -> u64 {
        let slow = if self.below(50) == 0 { 20 } else { 1 };
        (100_000 + self.below(900_000)) * slow * self.slowness
    }

    // --- Events ---

    pub fn handle(&mut self, event: Event) {
        let concerned = match &event {
            Event::Timer { server, .. }
            | Event::Stored { server, .. }
            | Event::Synced { server, .. }
            | Event::Connect { server, .. }
            | Event::Entries { server, .. }
            | Event::Snapshot { server, .. }
            | Event::Reply { server, .. }
            | Event::Request { server, .. } => vec![*server],
            Event::Feed { server, primary, .. } => vec![*server, *primary],
            Event::Deliver { to, .. } => vec![self.index_of(to)],
            Event::Restart { .. } | Event::ClientTimeout { .. } => Vec::new(),
        };
        // A stopped process finds everything in its sockets when it goes on.
        let stopped_until =
            concerned.iter().map(|server| self.servers[*server].paused_until).max().unwrap_or(0);
        if stopped_until > self.time {
            return self.schedule(stopped_until - self.time, event);
        }
        match event {
            Event::Restart { server } if self.servers[server].group.is_none() => self.start(server),
            Event::Restart { .. } => {}
            Event::ClientTimeout { client, number } => self.time_out(client, number),
            Event::Timer { server, process, number } => {
                if self.is_current(server, process) && self.servers[server].timer == number {
                    self.with(server, |group, now| group.timeout(now));
                }
            }
            Event::Deliver { from, to, envelope } => {
                let server = self.index_of(&to);
                self.with(server, |group, now| group.receive(envelope, now));
                let standing = self.servers[server].group.as_ref().and_then(Group::standing);
                if let Some(standing) = standing {
                    let after = self.latency();
                    self.schedule(after, Event::Reply { server: from, by: to, standing });
                }
            }
            Event::Reply { server, by, standing } => {
                self.with(server, |group, now| group.told(&by, standing, now));
            }
            Event::Stored { server, process } if self.is_current(server, process) => {
                let text = self.servers[server].writing.take().expect("it was being written");
                self.servers[server].conf = Some(text);
                self.with(server, |group, now| group.stored(now));
            }
            Event::Synced { server, process, len } if self.is_current(server, process) => {
                let synced = &mut self.servers[server];
                synced.sync_running = false;
                synced.synced = len.min(synced.log.len());
                self.settle(server);
            }
            Event::Stored { .. } | Event::Synced { .. } => {}
            Event::Connect { server, process, to } => self.connect(server, process, &to),
            Event::Feed { server, process, stream, primary, primary_process } => {
                self.feed(server, process, stream, primary, primary_process);
            }
            Event::Entries { server, process, stream, from, entries } => {
                if self.is_current(server, process) && self.servers[server].stream == Some(stream) {
                    assert_eq!(self.servers[server].log.len(), from, "a stream has no gaps");
                    for entry in entries {
                        self.append(server, entry);
                    }
                    self.settle(server);
                }
            }
            Event::Snapshot { server, process, stream, primary, log } => {
                if self.is_current(server, process) && self.servers[server].stream == Some(stream) {
                    let loaded = &mut self.servers[server];
                    loaded.log = log;
                    (loaded.synced, loaded.checked, loaded.snapshot) = (0, 0, 0);
                    let (records, end) = (loaded.records(), loaded.end());
                    self.with(server, |group, now| group.dataset_replaced(records, end, now));
                    self.join(server, stream, primary);
                }
            }
            Event::Request { client, server, number } => self.request(client, server, number),
        }
    }

    pub fn primary(&self) -> Option<usize> {
        self.servers.iter().position(|server| server.group.as_ref().is_some_and(Group::is_primary))
    }

    fn is_current(&self, server: usize, process: u64) -> bool {
        self.servers[server].process == process && self.servers[server].group.is_some()
    }

    pub fn with(&mut self, index: usize, call: impl FnOnce(&mut Group, squall_clock::Mono)) {
        let server = &mut self.servers[index];
        let now = server.clock(self.time);
        if let Some(group) = &mut server.group {
            call(group, now);
            self.settle(index);
        }
    }

    pub fn append(&mut self, index: usize, entry: Entry) {
        let server = &mut self.servers[index];
        let (begin, now) = (server.log.len() as u64, server.clock(self.time));
        server.push(entry.clone());
        if let (Entry::Record(record), Some(group)) = (entry, &mut server.group) {
            group.recorded(record, begin, begin + 1, now);
        }
    }

    /// Carries out what the member has decided, and what its server does at the end of a turn.
    pub fn settle(&mut self, index: usize) {
        loop {
            let kept = self.kept(index);
            let server = &mut self.servers[index];
            let (end, secured, now) = (server.end(), server.secured(&kept), server.clock(self.time));
            let Some(group) = &mut server.group else { return };
            group.advanced(end, secured, now);
            let Some(event) = group.poll_event() else { break };
            self.carry_out(index, event);
        }
        if self.servers[index].synced < self.servers[index].log.len() && !self.servers[index].sync_running {
            let slow = if self.persistence == Persistence::Always { 2 * MILLISECOND } else { SECOND };
            let (process, len, after) =
                (self.servers[index].process, self.servers[index].log.len(), self.below(slow));
            self.servers[index].sync_running = true;
            self.schedule(after, Event::Synced { server: index, process, len });
        }
        self.check_committed(index);
        self.answer(index);
        self.set_timer(index);
    }

    fn set_timer(&mut self, index: usize) {
        self.numbers += 1;
        let number = self.numbers;
        let server = &mut self.servers[index];
        let Some(due) = server.group.as_ref().and_then(Group::poll_timeout) else { return };
        server.timer = number;
        let (process, after) = (server.process, server.time_of(due).saturating_sub(self.time));
        self.schedule(after, Event::Timer { server: index, process, number });
    }

    fn carry_out(&mut self, index: usize, event: GroupEvent) {
        let process = self.servers[index].process;
        match event {
            GroupEvent::Send { to, envelope } | GroupEvent::Acknowledge { to, envelope } => {
                let target = self.index_of(&to);
                let is_lost = self.below(100) < self.loss;
                if self.reaches(index, target) && !is_lost {
                    let after = if target == index { 1 } else { self.latency() };
                    self.schedule(after, Event::Deliver { from: index, to, envelope });
                }
            }
            GroupEvent::Store(text) => {
                assert!(self.servers[index].writing.is_none(), "one text is written at a time");
                self.servers[index].writing = Some(text);
                let after = 500_000 + self.below(4 * MILLISECOND) * self.slowness + self.disk_delay;
                self.schedule(after, Event::Stored { server: index, process });
            }
            GroupEvent::Lead(record) => {
                let before = self.leaders.insert(record.term, index);
                assert_eq!(before, None, "a term has one primary: {record}");
                self.drop_stream(index);
                self.append(index, Entry::Record(record));
            }
            GroupEvent::Write(record) => self.append(index, Entry::Record(record)),
            GroupEvent::Follow(address) => {
                self.drop_stream(index);
                self.servers[index].follows = Some(address.clone());
                let after = self.latency();
                self.schedule(after, Event::Connect { server: index, process, to: address });
            }
            GroupEvent::Detach => self.drop_stream(index),
            GroupEvent::CloseUnanswered => self.drop_clients_of(index),
            GroupEvent::Log { message, .. } => {
                self.log.push(format!("{:>6} ms s{index}: {message}", self.time / MILLISECOND));
            }
        }
    }

    // --- The stream ---

    fn drop_stream(&mut self, index: usize) {
        self.servers[index].follows = None;
        self.servers[index].stream = None;
    }

    fn connect(&mut self, index: usize, process: u64, to: &Address) {
        let follower = &self.servers[index];
        if !self.is_current(index, process)
            || follower.follows.as_ref() != Some(to)
            || follower.stream.is_some()
        {
            return;
        }
        let primary = self.index_of(to);
        let leads = self.servers[primary].group.as_ref().is_some_and(Group::is_primary);
        if !leads || !self.reaches(index, primary) {
            let to = to.clone();
            return self.schedule(50 * MILLISECOND, Event::Connect { server: index, process, to });
        }
        self.numbers += 1;
        let stream = self.numbers;
        self.servers[index].stream = Some(stream);
        let (own, theirs) = (&self.servers[index].log, &self.servers[primary].log);
        if theirs.starts_with(own) {
            return self.join(index, stream, primary);
        }
        let (log, after) = (theirs.clone(), self.latency() * 20);
        self.schedule(after, Event::Snapshot { server: index, process, stream, primary, log });
    }

    fn join(&mut self, index: usize, stream: u64, primary: usize) {
        self.with(index, |group, now| group.stream_joined(now));
        let (process, primary_process) = (self.servers[index].process, self.servers[primary].process);
        self.schedule(1, Event::Feed { server: index, process, stream, primary, primary_process });
    }

    fn feed(&mut self, index: usize, process: u64, stream: u64, primary: usize, primary_process: u64) {
        if !self.is_current(index, process) || self.servers[index].stream != Some(stream) {
            return;
        }
        let leads = self.is_current(primary, primary_process)
            && self.servers[primary].group.as_ref().is_some_and(Group::is_primary);
        if !leads || !self.reaches(index, primary) {
            // The connection is gone, and the follower notices it.
            self.servers[index].stream = None;
            if let Some(to) = self.servers[index].follows.clone() {
                self.schedule(50 * MILLISECOND, Event::Connect { server: index, process, to });
            }
            return;
        }
        let from = self.servers[index].log.len();
        let entries =
            self.servers[primary].log[from..].iter().map(|(_, entry)| entry.clone()).collect::<Vec<_>>();
        let after = self.latency();
        let is_idle = entries.is_empty();
        if !is_idle {
            self.schedule(after, Event::Entries { server: index, process, stream, from, entries });
        }
        self.schedule(
            if is_idle { MILLISECOND } else { after + 1 },
            Event::Feed { server: index, process, stream, primary, primary_process },
        );
    }

    pub fn state(&self) -> String {
        let of = |server: &Server| match &server.group {
            Some(group) => format!(
                "{}: {:?}, term {}, number {}, short {}, {:?}, committed {}, {} requests held, list {}\n",
                server.address,
                group.service(server.clock(self.time)),
                group.term().0,
                group.me().0,
                group.is_short(),
                server.end(),
                group.committed(),
                server.held.len(),
                group.list().map_or(String::new(), |list| list.to_string()),
            ),
            None => format!("{}: down\n", server.address),
        };
        let clients =
            self.clients.iter().map(|client| format!("{:?} at {}, ", client.request, client.prefers));
        let (servers, clients): (String, String) = (self.servers.iter().map(of).collect(), clients.collect());
        format!("at {} ms:\n{servers}{clients}", self.time / MILLISECOND)
    }

    // --- What must hold ---

    /// What a member takes for committed is a part of the one committed history, or continues it.
    fn check_committed(&mut self, index: usize) {
        let server = &self.servers[index];
        let Some(group) = &server.group else { return };
        if let Err(invariant) = group.check_invariants(&mut self.observed) {
            panic!(
                "invariant violated: {invariant} (s{index} at {} ms)\n{}",
                self.time / MILLISECOND,
                self.log.join("\n")
            );
        }
        assert!(!group.is_primary() || group.primary().is_some(), "s{index} leads under a former number");
        let committed = &server.log[..(group.committed() as usize).min(server.log.len())];
        let checked = server.checked.min(committed.len());
        let common = committed.len().min(self.committed.len()).max(checked);
        assert!(
            committed[checked..common] == self.committed[checked..common],
            "s{index} has another committed history\n{}",
            self.log.join("\n")
        );
        if committed.len() > self.committed.len() {
            assert!(group.is_primary(), "only a primary commits");
            self.committed.extend_from_slice(&committed[common..]);
        }
        self.servers[index].checked = committed.len();
    }
}
