//! Time and the event queue: events are handled in the order of their times.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_clock::{Mono, Nanos, Now};
use squall_cluster::{BusLink, CloseReason, NodeId, Options};

use crate::machine::Machine;
use crate::network::{Connection, Paths};
use crate::slot_migration::{MigrationConnection, MigrationStep};
use crate::transcript;

/// Nanoseconds in a millisecond.
pub const MS: u64 = 1_000_000;
const UNIX_START_US: u64 = 1_700_000_000_000_000;

pub struct World {
    pub now: u64,
    events: BTreeMap<(u64, u64), Action>,
    pub(crate) sequence: u64,
    pub machines: Vec<Machine>,
    pub(crate) machines_by_id: BTreeMap<NodeId, usize>,
    /// The machines that have ever followed each node.
    pub(crate) followers: BTreeMap<NodeId, BTreeSet<usize>>,
    pub(crate) connections: BTreeMap<u64, Connection>,
    pub(crate) migration_connections: BTreeMap<u64, MigrationConnection>,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) paths: Paths,
    pub options: Options,
    pub settings: Settings,
    pub transcript: Vec<String>,
    pub bytes_sent: u64,
    pub messages_sent: u64,
}

#[derive(Clone, Debug)]
pub struct Settings {
    pub latency_min: u64,
    pub latency_spread: u64,
    pub disk_latency: u64,
    /// How long a migration copies keys.
    pub copy_duration: u64,
    /// Messages in a million that are lost; they are sent again after 200 ms.
    pub lost_per_million: u32,
    /// Whether messages and log lines are kept as text.
    pub keeps_transcript: bool,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            latency_min: MS / 4,
            latency_spread: MS / 4,
            disk_latency: 2 * MS,
            copy_duration: 2 * MS,
            lost_per_million: 0,
            keeps_transcript: false,
        }
    }
}

pub(crate) enum Action {
    Timer { machine: usize, incarnation: u64 },
    Connect { machine: usize, incarnation: u64, link: BusLink, port: u16, knocks: u32 },
    Receive { connection: u64, side: usize, bytes: Bytes },
    Close { machine: usize, incarnation: u64, link: BusLink, how: CloseReason },
    Persisted { machine: usize, incarnation: u64, generation: u64, text: String },
    Migration { machine: usize, incarnation: u64, step: MigrationStep },
}

impl World {
    pub fn new(seed: u64, machines: usize) -> World {
        let mut world = World::empty(seed, machines);
        (0..machines).for_each(|machine| world.start(machine));
        world
    }

    pub fn empty(seed: u64, machines: usize) -> World {
        World {
            now: MS,
            events: BTreeMap::new(),
            sequence: 0,
            machines: (0..machines).map(|_| Machine::default()).collect(),
            machines_by_id: BTreeMap::new(),
            followers: BTreeMap::new(),
            connections: BTreeMap::new(),
            migration_connections: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            paths: Paths::default(),
            options: Options { node_timeout: Nanos::from_millis(2_000), ..Options::default() },
            settings: Settings::default(),
            transcript: Vec::new(),
            bytes_sent: 0,
            messages_sent: 0,
        }
    }

    pub fn run_ms(&mut self, duration_ms: u64) {
        let end = self.now + duration_ms * MS;
        while self.step(end) {}
        self.now = end;
    }

    /// Runs until `is_so` is true; returns the elapsed milliseconds.
    pub fn run_until(&mut self, what: &str, limit_ms: u64, is_so: impl Fn(&World) -> bool) -> u64 {
        let start = self.now;
        while !is_so(self) {
            let elapsed = (self.now - start) / MS;
            assert!(elapsed < limit_ms, "not within {limit_ms} ms: {what}\n{}", self.describe());
            self.run_ms(10);
        }
        (self.now - start) / MS
    }

    fn step(&mut self, end: u64) -> bool {
        let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= end) else {
            return false;
        };
        let ((at, _), action) = entry.remove_entry();
        self.now = at;
        if let Some(until) = self.resumes_at(&action) {
            self.schedule(until, action);
            return true;
        }
        match action {
            Action::Timer { machine, incarnation }
                if self.is_running(machine, incarnation) && self.machines[machine].timer_at == at =>
            {
                self.machines[machine].timer_at = u64::MAX;
                self.update_replication(machine);
                self.inform_management(machine);
                let now = self.time();
                self.machines[machine].cluster.as_mut().expect("it lives").timeout(now);
                self.handle_events(machine);
            }
            Action::Connect { machine, incarnation, link, port, knocks }
                if self.is_running(machine, incarnation) =>
            {
                self.connect(machine, link, port, knocks);
            }
            Action::Receive { connection, side, bytes } => self.receive(connection, side, bytes),
            Action::Close { machine, incarnation, link, how } if self.is_running(machine, incarnation) => {
                self.machines[machine].links.remove(&link);
                let now = self.time();
                self.machines[machine].cluster.as_mut().expect("it lives").link_closed(link, how, now);
                self.handle_events(machine);
            }
            Action::Persisted { machine, incarnation, generation, text }
                if self.is_running(machine, incarnation) =>
            {
                self.machines[machine].nodes_conf = self.options.formats_nodes_conf.then_some(text);
                let now = self.time();
                self.machines[machine].cluster.as_mut().expect("it lives").persisted(generation, now);
                self.handle_events(machine);
            }
            Action::Migration { machine, incarnation, step } if self.is_running(machine, incarnation) => {
                self.migration_step(machine, step);
            }
            _ => {}
        }
        true
    }

    pub fn time(&self) -> Now {
        Now { mono: Mono(self.now), unix_us: UNIX_START_US + self.now / 1_000 }
    }

    pub(crate) fn is_running(&self, machine: usize, incarnation: u64) -> bool {
        self.machines[machine].incarnation == incarnation && self.machines[machine].cluster.is_some()
    }

    pub(crate) fn schedule(&mut self, at: u64, action: Action) {
        self.sequence += 1;
        self.events.insert((at, self.sequence), action);
    }

    pub(crate) fn log(&mut self, what: String) {
        if self.settings.keeps_transcript {
            self.transcript.push(transcript::timestamped(self.now, &what));
        }
    }
}
