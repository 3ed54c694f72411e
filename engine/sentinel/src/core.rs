//! What all replica sets of a sentinel share: its id and epoch, the time, output, and what has to be on disk first.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos, Now};

use crate::clients::Clients;
use crate::config::Globals;
use crate::effect::{ConnectionId, Effect};
use crate::link::Link;
use crate::options::{Options, Timings};
use crate::scripts::Scripts;
use crate::users::Users;

/// After a failed write of the configuration file, how long until the next attempt.
const WRITE_RETRY: Nanos = Nanos::from_secs(1);

/// The exit status after `SENTINEL SIMULATE-FAILURE`, as with redis-sentinel.
const SIMULATED_CRASH: i32 = 99;

/// A step behind which `SENTINEL SIMULATE-FAILURE` ends this sentinel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Crash {
    AfterElection,
    AfterPromotion,
}

pub(crate) struct Core {
    pub my_id: String,
    /// The latest epoch that this sentinel knows.
    pub epoch: u64,
    /// The last epoch that was too far away.
    pub refused_epoch: u64,
    /// The time of the current call.
    pub now: Now,
    pub started_at: Now,
    pub rng: ChaCha8Rng,
    pub options: Options,
    pub timings: Timings,
    pub globals: Globals,
    pub clients: Clients,
    pub scripts: Scripts,
    /// Since when time is not trusted, because this process did not run for a while.
    pub tilt_since: Option<Mono>,
    /// What the connections that this sentinel has opened belong to.
    pub links: BTreeMap<ConnectionId, LinkOwner>,
    pub durability: Durability,
    pub effects: VecDeque<Effect>,
    pub crashes: Vec<Crash>,
    last_connection: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum LinkOwner {
    Server { replica_set: String, address: Address, is_feed: bool },
    Peer(String),
}

/// Numbers the states of the configuration file, and holds output back that depends on one.
#[derive(Default)]
pub(crate) struct Durability {
    /// The state in memory.
    current: u64,
    on_disk: u64,
    /// The state that is being written.
    writing: Option<u64>,
    retry_at: Option<Mono>,
    /// Why the last write has failed.
    error: Option<String>,
    /// Output in order, with the state that has to be on disk before it leaves.
    held: BTreeMap<ConnectionId, VecDeque<(u64, Bytes)>>,
}

impl Core {
    pub fn new(
        options: Options,
        users: Users,
        globals: Globals,
        my_id: String,
        epoch: u64,
        rng: ChaCha8Rng,
        now: Now,
    ) -> Core {
        Core {
            my_id,
            epoch,
            refused_epoch: 0,
            now,
            started_at: now,
            rng,
            clients: Clients::new(users),
            options,
            timings: Timings::default(),
            globals,
            scripts: Scripts::default(),
            tilt_since: None,
            links: BTreeMap::new(),
            durability: Durability::default(),
            effects: VecDeque::new(),
            crashes: Vec::new(),
            last_connection: 0,
        }
    }

    pub fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    pub fn pop(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub fn log(&mut self, level: LogLevel, message: impl Into<String>) {
        self.push(Effect::Log { level, message: message.into() });
    }

    pub fn next_connection(&mut self) -> ConnectionId {
        self.last_connection += 1;
        ConnectionId(self.last_connection)
    }

    /// The host at which others reach this sentinel, as seen from one of its links.
    pub fn announced_host<'a>(&'a self, link: &'a Link) -> &'a str {
        match self.globals.announce_ip.as_str() {
            "" => &link.local_host,
            host => host,
        }
    }

    pub fn announced_port(&self) -> u16 {
        match self.globals.announce_port {
            0 => self.options.port,
            port => port,
        }
    }

    /// A random duration below `limit_ms`.
    pub fn random_ms(&mut self, limit_ms: u64) -> Nanos {
        Nanos::from_millis(self.rng.next_u64() % limit_ms.max(1))
    }

    /// Something that belongs into the configuration file has changed.
    pub fn changed(&mut self) {
        self.durability.current += 1;
    }

    /// Ends the process if a test wants it at this step.
    pub fn crash_if_wanted(&mut self, step: Crash) {
        if self.crashes.contains(&step) {
            self.log(LogLevel::Warning, "Sentinel CRASH because of SENTINEL simulate-failure");
            self.push(Effect::Exit { status: SIMULATED_CRASH });
        }
    }

    /// Whether the file holds everything that was decided.
    pub fn is_durable(&self) -> bool {
        self.durability.on_disk == self.durability.current
    }

    /// Whether the file has to be written now.
    pub fn begins_write(&mut self) -> bool {
        let durability = &mut self.durability;
        let is_due = durability.retry_at.is_none_or(|retry| retry <= self.now.mono);
        if durability.on_disk == durability.current || durability.writing.is_some() || !is_due {
            return false;
        }
        durability.writing = Some(durability.current);
        durability.retry_at = None;
        true
    }

    pub fn write_ended(&mut self, outcome: Result<(), String>) {
        let written = self.durability.writing.take();
        self.durability.error = outcome.as_ref().err().map(|reason| reason.replace(['\r', '\n'], " "));
        match outcome {
            Ok(()) => {
                self.durability.on_disk = written.unwrap_or_default();
                self.log(LogLevel::Debug, "Sentinel new configuration saved on disk");
                self.release_output();
            }
            Err(reason) => {
                self.durability.retry_at = Some(self.now.mono + WRITE_RETRY);
                let message =
                    format!("The configuration file cannot be written: {reason}. Votes wait until it can.");
                self.log(LogLevel::Warning, message);
            }
        }
    }

    /// Why the configuration file cannot be written.
    pub fn write_error(&self) -> Option<&str> {
        self.durability.error.as_deref()
    }

    pub fn write_retry_at(&self) -> Option<Mono> {
        self.durability.retry_at
    }

    /// Sends in order. With `durably`, everything that was decided until now has to be on disk first.
    pub fn send(&mut self, connection: ConnectionId, data: Bytes, durably: bool) {
        let needs_disk = durably && !self.is_durable();
        let state = if needs_disk { self.durability.current } else { 0 };
        match self.durability.held.get_mut(&connection) {
            Some(held) => held.push_back((state, data)),
            None if needs_disk => {
                self.durability.held.insert(connection, VecDeque::from([(state, data)]));
            }
            None => self.push(Effect::Send { connection, data }),
        }
    }

    pub fn forget_output(&mut self, connection: ConnectionId) {
        self.durability.held.remove(&connection);
    }

    fn release_output(&mut self) {
        let on_disk = self.durability.on_disk;
        for (connection, mut held) in std::mem::take(&mut self.durability.held) {
            while held.front().is_some_and(|(state, _)| *state <= on_disk) {
                let (_, data) = held.pop_front().expect("there is a first one");
                self.push(Effect::Send { connection, data });
            }
            if !held.is_empty() {
                self.durability.held.insert(connection, held);
            }
        }
    }
}
