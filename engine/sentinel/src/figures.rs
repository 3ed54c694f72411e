//! The state of a sentinel as plain numbers, from which the driver writes the page for Prometheus.

use std::collections::BTreeMap;

use squall_base::Address;
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::sentinel::Sentinel;
use crate::server_info::part_of;

/// What an operator watches of a sentinel. It has no password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Figures {
    pub id: String,
    pub uptime: Nanos,
    /// When the process was started, in seconds of Unix time.
    pub started_at: u64,
    pub clients: usize,
    pub accepted_connections: u64,
    pub commands: u64,
    pub running_scripts: usize,
    pub queued_scripts: usize,
    pub epoch: u64,
    pub is_tilted: bool,
    /// Whether the file holds everything that was decided. Votes wait while it does not, whether the disk fails or hangs.
    pub is_saved: bool,
    pub primaries: Vec<PrimaryFigures>,
}

/// What a sentinel knows of one primary that it watches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PrimaryFigures {
    pub name: String,
    /// The address that clients are told.
    pub address: Address,
    /// `ok`, `sdown` or `odown`, as in INFO.
    pub status: &'static str,
    pub is_down: bool,
    pub is_objectively_down: bool,
    pub quorum: Quorum,
    pub replicas: usize,
    /// The replicas that are connected and not down.
    pub usable_replicas: usize,
    /// The replicas that the sentinels would promote without an operator.
    pub promotable_replicas: usize,
    pub config_epoch: u64,
    /// How often this sentinel has switched to another primary since its start.
    pub failovers: u64,
    /// Whether this sentinel stands for election or leads a failover.
    pub is_failing_over: bool,
    /// The number of conflicts of each kind.
    pub conflicts: BTreeMap<String, usize>,
}

/// The sentinels that watch a primary, including this one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quorum {
    pub known: usize,
    /// Those that are not down.
    pub usable: usize,
    /// How many have to agree that the primary is down.
    pub needed: usize,
}

impl Quorum {
    /// Whether enough sentinels are usable to agree that the primary is down.
    pub fn is_reached(self) -> bool {
        self.usable >= self.needed
    }

    /// Whether enough are usable to elect the leader of a failover.
    pub fn has_majority(self) -> bool {
        self.usable > self.known / 2
    }
}

impl Sentinel {
    /// The figures as of the last call.
    pub fn figures(&self) -> Figures {
        let core = &self.core;
        Figures {
            id: core.my_id.clone(),
            uptime: core.now.mono.since(core.started_at.mono),
            started_at: core.started_at.unix_seconds(),
            clients: core.clients.sessions.len(),
            accepted_connections: core.clients.accepted,
            commands: core.clients.commands,
            running_scripts: core.scripts.running(),
            queued_scripts: core.scripts.len(),
            epoch: core.epoch,
            is_tilted: core.tilt_since.is_some(),
            is_saved: core.is_durable(),
            primaries: self.replica_sets.values().map(|replica_set| replica_set.figures(core)).collect(),
        }
    }
}

impl ReplicaSet {
    pub fn quorum(&self) -> Quorum {
        let others = self.opinions.values().filter(|opinion| opinion.down_since.is_none()).count();
        Quorum { known: self.opinions.len() + 1, usable: others + 1, needed: self.settings.quorum as usize }
    }

    /// The state of the primary in the words of INFO.
    pub fn status(&self) -> &'static str {
        match (self.is_objectively_down(), self.primary().is_down()) {
            (true, _) => "odown",
            (_, true) => "sdown",
            _ => "ok",
        }
    }

    fn figures(&self, core: &Core) -> PrimaryFigures {
        let mut conflicts = BTreeMap::new();
        for conflict in self.conflicts(core) {
            *conflicts.entry(part_of(&conflict, "kind").unwrap_or_default().to_owned()).or_default() += 1;
        }
        // The failover has done its part for clients as soon as they are told of a server that answers. The other replicas may
        // take minutes to follow it.
        let is_down = self.current_primary().is_down();
        PrimaryFigures {
            name: self.name.clone(),
            address: self.shown(core, &self.current_primary().address),
            status: self.status(),
            is_down,
            is_objectively_down: is_down && self.is_objectively_down(),
            quorum: self.quorum(),
            replicas: self.replicas().count(),
            usable_replicas: self.replicas().filter(|it| !it.is_down() && it.commands.is_open()).count(),
            promotable_replicas: self.candidates(core).count(),
            config_epoch: self.config_epoch,
            failovers: self.failovers,
            is_failing_over: self.failover.is_some(),
            conflicts,
        }
    }
}
