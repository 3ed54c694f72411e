//! [`Workload`] and [`WorkloadKind`] as release 0.2.0 has them. Programs build the one with struct literals and match the
//! other exhaustively, so a further field or variant would stop them from compiling. New ones go into [`WorkSpec`] and
//! [`WorkKind`], which also have all the behaviour.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;

use super::{WorkKind, WorkSpec, WriteConfirmation};
use super::{
    is_false, is_first_database, is_ten, is_two_seconds, is_zero, one, one_second, ten, twenty, two_seconds,
};
use crate::quantity::{Size, Span};

/// The workload of a group of clients. Each client runs on a machine of its own.
///
/// Its fields will not change. [`WorkSpec`] has the same ones, and gets those of later releases.
#[derive(Clone, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { kind = \"appends\", rate = 20 }")]
pub struct Workload {
    /// What the clients do.
    #[serde(default)]
    pub kind: WorkloadKind,
    /// Operations per second of each client. A client runs one operation at a time.
    #[serde(default = "twenty")]
    pub rate: f64,
    /// The nodes for writes, in this order: if a node does not serve, the client turns to the next. With a cluster
    /// client, the nodes that it knows at first. Default: all nodes.
    #[serde(default)]
    pub write_to: Vec<String>,
    /// The nodes for reads; if empty, reads use the nodes for writes.
    #[serde(default)]
    pub read_from: Vec<String>,
    /// Whether the clients are cluster clients, which keep a slot map and follow redirects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<bool>,
    /// The clients are plain ones at `proxy-port`, which the nodes then open. Each begins at another node.
    #[serde(default, skip_serializing_if = "is_false")]
    pub proxy: bool,
    /// With `proxy`: each client creates an ACL user there. When all nodes of `write_to` have it, the client logs in as
    /// that user, at nodes that say READY.
    #[serde(default, skip_serializing_if = "is_false")]
    pub own_user: bool,
    /// For `channels`: the subscribers speak RESP3, and publish over their own connections, too.
    #[serde(default, skip_serializing_if = "is_false")]
    pub subscribers_publish: bool,
    /// Reads are sent with READONLY, so that replicas of a cluster or group serve them. In a cluster they go to replicas
    /// only, otherwise to `read_from`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub replica_reads: bool,
    /// In a cluster: all keys are in this range of slots, given by its first and last slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slots: Option<[u16; 2]>,
    /// The share of reads among the operations; for queues and streams, the share of pops or claims.
    #[serde(default)]
    pub reads: f64,
    /// The database that the clients select. In a cluster, `cluster-databases` says how many there are.
    #[serde(default, skip_serializing_if = "is_first_database")]
    pub database: u32,
    /// The number of keys or channels. Append-only workloads have one key per client instead.
    #[serde(default = "one")]
    pub keys: u64,
    /// Zipf exponent of the keys' popularity: 0 makes all keys equally likely, 1 is typical of the web.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skew: f64,
    /// Whether operations start on schedule, however long earlier ones take (an open loop). A delayed operation
    /// starts as soon as its client is free, and its latency counts from its scheduled time.
    #[serde(default, skip_serializing_if = "is_false")]
    pub open: bool,
    /// The lease of a lock, the window of a rate limit, and the time after which a consumer may claim another
    /// consumer's element.
    #[serde(default = "two_seconds", skip_serializing_if = "is_two_seconds")]
    pub lease: Span,
    /// The timeout for connecting and for each reply.
    #[serde(default = "one_second")]
    pub timeout: Span,
    /// How often a write of unknown outcome is sent again. Each attempt may be applied.
    #[serde(default)]
    pub retries: u32,
    /// The length of a written value.
    #[serde(default)]
    pub value: Size,
    /// Counts a write as acknowledged only if WAIT or WAITAOF confirms it.
    #[serde(default)]
    pub wait: Option<WriteConfirmation>,
    /// For `rate-limits`: how many requests each key admits in a `lease`, of all clients together.
    #[serde(default = "ten", skip_serializing_if = "is_ten")]
    pub limit: u32,
}

/// The kinds of workloads; see [`WorkloadKind::name_and_meaning`].
///
/// Its variants will not change. [`WorkKind`] has the same ones, and gets those of later releases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadKind {
    /// SET and GET.
    Registers,
    /// INCR and GET.
    Counters,
    /// MULTI and EXEC with two counters.
    #[serde(alias = "pairs")]
    Transactions,
    /// Scripts with two counters.
    Scripts,
    /// APPEND to a string of each client.
    #[default]
    #[serde(alias = "ledgers")]
    Appends,
    /// RPUSH to a list of each client.
    Lists,
    /// SADD to a set of each client.
    Sets,
    /// Locks with leases.
    Locks,
    /// RPUSH and BLPOP.
    Queues,
    /// RPUSH, BLMOVE and LREM.
    #[serde(alias = "jobs")]
    ReliableQueues,
    /// Streams with a consumer group.
    Streams,
    /// PUBLISH and SUBSCRIBE.
    Channels,
    /// SPUBLISH and SSUBSCRIBE.
    ShardChannels,
    /// Random changes of all types.
    #[serde(alias = "medleys")]
    MixedCommands,
    /// Locks with fencing tokens, which the resource checks.
    FencedLocks,
    /// A rate limiter with fixed windows.
    RateLimits,
    /// A few writes of all clients to one key after another.
    Races,
    /// The same with changes of parts of documents, filters, arrays, scores and strings.
    EditRaces,
    /// Scripts that check what holds however writes merge.
    Promises,
    /// Memcached's `gets` and `cas` on counters.
    CompareAndSwap,
    /// Scripts that fill hashes with an expiry time, and check that none is there in part.
    Caches,
    /// SET of keys that expire, and their keyspace events.
    KeyspaceEvents,
    /// Scripts that write keys as they expire, prolong them at the last moment, and check that those keep every write.
    Sessions,
}

impl Default for Workload {
    fn default() -> Workload {
        Workload::on_nodes(WorkloadKind::default(), Vec::new(), 1_000)
    }
}

impl Workload {
    /// How long subscribers at `proxy-port` go on reading after the clients have stopped.
    pub fn drain_time(&self) -> Option<Nanos> {
        WorkSpec::from(self.clone()).drain_time()
    }

    /// A default workload: a few writes per second.
    pub fn on_nodes(kind: WorkloadKind, nodes: Vec<String>, timeout_ms: u64) -> Workload {
        Workload {
            kind,
            rate: 20.0,
            write_to: nodes,
            read_from: Vec::new(),
            cluster: None,
            proxy: false,
            own_user: false,
            subscribers_publish: false,
            replica_reads: false,
            slots: None,
            reads: 0.0,
            database: 0,
            keys: 1,
            skew: 0.0,
            open: false,
            lease: two_seconds(),
            timeout: Span::from_millis(timeout_ms),
            retries: 0,
            value: Size(0),
            wait: None,
            limit: ten(),
        }
    }

    /// Fails if the settings make no sense.
    pub fn check(&self) -> Result<(), String> {
        WorkSpec::from(self.clone()).check()
    }
}

impl WorkloadKind {
    /// In the order of the documentation.
    pub const ALL: [WorkloadKind; 23] = [
        WorkloadKind::Registers,
        WorkloadKind::Counters,
        WorkloadKind::Transactions,
        WorkloadKind::Scripts,
        WorkloadKind::Appends,
        WorkloadKind::Lists,
        WorkloadKind::Sets,
        WorkloadKind::Locks,
        WorkloadKind::FencedLocks,
        WorkloadKind::RateLimits,
        WorkloadKind::Queues,
        WorkloadKind::ReliableQueues,
        WorkloadKind::Streams,
        WorkloadKind::Channels,
        WorkloadKind::ShardChannels,
        WorkloadKind::KeyspaceEvents,
        WorkloadKind::MixedCommands,
        WorkloadKind::Races,
        WorkloadKind::EditRaces,
        WorkloadKind::Promises,
        WorkloadKind::CompareAndSwap,
        WorkloadKind::Caches,
        WorkloadKind::Sessions,
    ];

    /// The name in scenario files, and a description of the operations and the checks.
    pub fn name_and_meaning(self) -> (&'static str, &'static str) {
        WorkKind::from(self).name_and_meaning()
    }

    /// Whether each client appends to its own key, which is read at the end.
    pub fn is_append_only(self) -> bool {
        WorkKind::from(self).is_append_only()
    }

    /// Whether clients acquire, hold and release locks.
    pub fn is_locking(self) -> bool {
        WorkKind::from(self).is_locking()
    }

    /// Whether clients consume the elements that they put in.
    pub fn is_consumed(self) -> bool {
        WorkKind::from(self).is_consumed()
    }

    /// Whether the operations cause messages, which subscribers check.
    pub fn is_pubsub(self) -> bool {
        WorkKind::from(self).is_pubsub()
    }
}

impl From<Workload> for WorkSpec {
    #[allow(clippy::needless_update, reason = "a setting that `Workload` lacks gets its default")]
    fn from(workload: Workload) -> WorkSpec {
        WorkSpec {
            kind: workload.kind.into(),
            rate: workload.rate,
            write_to: workload.write_to,
            read_from: workload.read_from,
            cluster: workload.cluster,
            proxy: workload.proxy,
            own_user: workload.own_user,
            subscribers_publish: workload.subscribers_publish,
            replica_reads: workload.replica_reads,
            slots: workload.slots,
            reads: workload.reads,
            database: workload.database,
            keys: workload.keys,
            skew: workload.skew,
            open: workload.open,
            lease: workload.lease,
            timeout: workload.timeout,
            retries: workload.retries,
            value: workload.value,
            wait: workload.wait,
            limit: workload.limit,
            ..WorkSpec::default()
        }
    }
}

impl From<WorkloadKind> for WorkKind {
    fn from(kind: WorkloadKind) -> WorkKind {
        match kind {
            WorkloadKind::Registers => WorkKind::Registers,
            WorkloadKind::Counters => WorkKind::Counters,
            WorkloadKind::Transactions => WorkKind::Transactions,
            WorkloadKind::Scripts => WorkKind::Scripts,
            WorkloadKind::Appends => WorkKind::Appends,
            WorkloadKind::Lists => WorkKind::Lists,
            WorkloadKind::Sets => WorkKind::Sets,
            WorkloadKind::Locks => WorkKind::Locks,
            WorkloadKind::Queues => WorkKind::Queues,
            WorkloadKind::ReliableQueues => WorkKind::ReliableQueues,
            WorkloadKind::Streams => WorkKind::Streams,
            WorkloadKind::Channels => WorkKind::Channels,
            WorkloadKind::ShardChannels => WorkKind::ShardChannels,
            WorkloadKind::MixedCommands => WorkKind::MixedCommands,
            WorkloadKind::FencedLocks => WorkKind::FencedLocks,
            WorkloadKind::RateLimits => WorkKind::RateLimits,
            WorkloadKind::Races => WorkKind::Races,
            WorkloadKind::EditRaces => WorkKind::EditRaces,
            WorkloadKind::Promises => WorkKind::Promises,
            WorkloadKind::CompareAndSwap => WorkKind::CompareAndSwap,
            WorkloadKind::Caches => WorkKind::Caches,
            WorkloadKind::KeyspaceEvents => WorkKind::KeyspaceEvents,
            WorkloadKind::Sessions => WorkKind::Sessions,
        }
    }
}
