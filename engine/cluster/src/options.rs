//! The cluster's settings of redis.conf.

use squall_clock::Nanos;

use crate::announced::Announced;
use crate::management::ManagementOptions;
use crate::wire::Ports;

/// The settings of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// `cluster-node-timeout`: a node that is silent for this long is suspected (PFAIL).
    pub node_timeout: Nanos,
    /// `cluster-ping-interval`: a node that is silent for this long is pinged; `None`: half the node timeout.
    pub ping_interval: Option<Nanos>,
    /// `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// `cluster-migration-barrier`: how many replicas a primary keeps when one of them moves to an orphaned
    /// primary.
    pub migration_barrier: usize,
    /// `cluster-allow-replica-migration`.
    pub allow_replica_migration: bool,
    /// `cluster-replica-validity-factor`; zero: a replica's data is never too old for an election.
    pub replica_validity_factor: u64,
    /// `repl-ping-replica-period`, which adds to the age at which a replica's data is too old.
    pub replica_ping_period: Nanos,
    /// `cluster-election-delay`, for tests: replaces the random part of an election's delay.
    pub election_delay: Option<Nanos>,
    /// `cluster-manual-failover-timeout`: how long a manual failover may take.
    pub manual_failover_timeout: Nanos,
    /// `cluster-blacklist-ttl`: for how long gossip cannot bring a forgotten node back.
    pub blacklist_ttl: Nanos,
    /// `cluster-replica-no-failover`.
    pub no_failover: bool,
    /// `cluster-quick-failover`: a refused connection counts as a failure, where all voters are Squall nodes.
    pub quick_failover: bool,
    /// Elections begin at once and are repeated soon, where all voters are Squall nodes. Otherwise they have Redis's timing.
    pub quick_elections: bool,
    /// `imitate` names Redis or Valkey, whose primaries resume their writes as soon as a manual failover has timed out.
    pub imitates: bool,
    /// `imitate` names Valkey, whose elections begin sooner than those of Redis.
    pub imitates_valkey: bool,
    /// `cluster-full-gossip-nodes-max`: in clusters with more nodes, all of them Squall's, a node is pinged
    /// by a few nodes instead of by all.
    pub full_gossip_nodes_max: usize,
    /// `cluster-full-mesh-nodes-max`: a cluster with more nodes that runs itself opens links on demand.
    pub full_mesh_nodes_max: usize,
    /// `cluster-announce-ip`; empty: the address at which other nodes reach this node.
    pub announced_host: String,
    pub ports: Ports,
    pub announced: Announced,
    /// The settings of a managed cluster. `None` without `cluster-seeds`.
    pub management: Option<ManagementOptions>,
    /// Whether `Event::Persist` has the text. A simulation of thousands of nodes has no memory for all their
    /// files, and asks for `nodes_conf_text` when a process ends.
    pub formats_nodes_conf: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node_timeout: Nanos::from_secs(15),
            ping_interval: None,
            require_full_coverage: true,
            migration_barrier: 1,
            allow_replica_migration: true,
            replica_validity_factor: 10,
            replica_ping_period: Nanos::from_secs(10),
            election_delay: None,
            manual_failover_timeout: Nanos::from_secs(5),
            blacklist_ttl: Nanos::from_secs(60),
            no_failover: false,
            quick_failover: true,
            quick_elections: true,
            imitates: false,
            imitates_valkey: false,
            full_gossip_nodes_max: 32,
            full_mesh_nodes_max: 100,
            announced_host: String::new(),
            ports: Ports { client: 6379, bus: 16_379, other_client: 0 },
            announced: Announced::default(),
            management: None,
            formats_nodes_conf: true,
        }
    }
}

impl Options {
    /// The settings of a managed cluster. Panics without `cluster-seeds`.
    pub(crate) fn policy(&self) -> &ManagementOptions {
        self.management.as_ref().expect("only a managed node gets here")
    }

    pub(crate) fn node_timeouts(&self, count: u64) -> Nanos {
        Nanos(self.node_timeout.0.saturating_mul(count))
    }
}
