//! Workloads: the operations of a scenario's clients, and how these are recorded in the history.
//!
//! Every written value is unique (the number of its operation), so the history shows which write a read returned.
//! This file has the settings of a workload and its [`WorkloadKind`]; [`client`] runs the operations, [`requests`]
//! encodes them, [`replies`] interprets their replies, and [`subscriber`] receives messages of channels.
//! [`user`] gives a client an ACL user, [`arrivals`] says when its operations are due, and [`confirmation`] has its WAIT.
//! [`impatience`] has the settings of clients that do not wait, and [`open_loop`] their schedule.

mod arrivals;
mod assignment;
mod client;
mod confirmation;
mod cross_slot;
mod impatience;
mod items;
mod keys;
mod list_append;
mod members;
mod merged_values;
mod merging;
mod mixed_commands;
mod namesakes;
mod open_loop;
mod queries;
mod replies;
mod requests;
mod scans;
mod subscriber;
mod successors;
mod transfers;
mod user;
mod values;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;
use squall_net::Address;

use crate::cluster_client::SLOT_COUNT;
use crate::history::Action;
use crate::quantity::{Size, Span};
use crate::testbed::{Testbed, TestbedHost};

pub use arrivals::Arrivals;
pub use assignment::Assignment;
pub use client::WorkloadClient;
pub use confirmation::WriteConfirmation;
pub use impatience::Backoff;
pub use items::MEMCACHED_PORT;
pub use keys::database_of;
pub use list_append::is_text_list;
pub use merging::{BROKEN_PROMISE, LOST_PROLONGED_KEY};
pub use queries::WRONG_RESULT;
pub use requests::{CONSUMER_GROUP, claimed_list_key};
pub use transfers::audit_ledger;
pub use user::is_denial;
pub use values::{pair_key, parse_appended};

/// The `proxy-port` of the nodes, for a workload with `proxy`.
pub const PROXY_PORT: u16 = 6380;

/// The workload of a group of clients. Each client runs on a machine of its own.
#[derive(Clone, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { kind = \"appends\", rate = 20 }")]
pub struct Workload {
    /// What the clients do.
    #[serde(default)]
    pub kind: WorkloadKind,
    /// Operations per second of each client. A client runs one operation at a time, unless it has `in_flight`.
    #[serde(default = "twenty")]
    pub rate: f64,
    /// With `"random"`, operations (or batches) are due at random times, as a Poisson process with the mean `rate`. Without
    /// `open` or `in_flight`, an operation that is due while its client is busy postpones the later ones.
    #[serde(default, skip_serializing_if = "Arrivals::is_regular")]
    pub arrivals: Arrivals,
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
    /// The clients ask the sentinels, or the members of a group, for the primary, and check its ROLE. They ask again after
    /// an error or a lost connection, as Sentinel-aware libraries do. Subscribers still use their list of nodes.
    #[serde(default, skip_serializing_if = "is_false")]
    pub sentinel: bool,
    /// The clients are plain ones at `proxy-port`, which the nodes then open. Each begins at another node.
    #[serde(default, skip_serializing_if = "is_false")]
    pub proxy: bool,
    /// With `proxy`: each client creates an ACL user there. When all nodes of `write_to` have it, the client logs in as
    /// that user, at nodes that say READY.
    #[serde(default, skip_serializing_if = "is_false")]
    pub own_user: bool,
    /// Operations have keys of several slots, and count on being atomic there, as they are at `proxy-port`. `list-append`
    /// then spreads each transaction over its hash tags, and also sends single commands, MGET, MSETNX and WATCH. With `batch`
    /// it sends only single commands. `queues` pushes within such a transaction, and `cross-slot-transactions` adds keys
    /// that expire, and accepts no error of one part.
    #[serde(default, skip_serializing_if = "is_false")]
    pub across_shards: bool,
    /// For `channels`: the subscribers speak RESP3, and publish over their own connections, too.
    #[serde(default, skip_serializing_if = "is_false")]
    pub subscribers_publish: bool,
    /// Reads are sent with READONLY, so that replicas of a cluster or group serve them. In a cluster they go to replicas
    /// only. With `sentinel` they go to a replica that the sentinels name, or to the primary if none is up. Otherwise they
    /// go to `read_from`. With `proxy`, the proxy chooses, and the check of linearizability lets them be a second stale.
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
    /// The number of keys or channels. In a cluster without `slots`, the first key is in shard 1, the second in shard 2, and
    /// so on, and the default is the number of shards. Append-only workloads have keys for each client instead: one, or
    /// as many as their group needs to reach every shard.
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
    /// The length of a written value, up to 64 MB.
    #[serde(default)]
    pub value: Size,
    /// Counts a write as acknowledged only if WAIT or WAITAOF confirms it.
    #[serde(default)]
    pub wait: Option<WriteConfirmation>,
    /// For `rate-limits`: how many requests each key admits in a `lease`, of all clients together.
    #[serde(default = "ten", skip_serializing_if = "is_ten")]
    pub limit: u32,
    /// How many operations a client may have in progress. Above 1, it sends at its rate without waiting for replies,
    /// over one connection to each node. Latency counts from the time at which an operation was due.
    #[serde(default = "single", skip_serializing_if = "is_single")]
    pub in_flight: u32,
    /// With `in_flight`: each operation in progress has a connection of its own, as with a connection pool.
    #[serde(default, skip_serializing_if = "is_false")]
    pub pool: bool,
    /// With `in_flight`: this many operations are due at the same moment, as in a bulk load. `rate` stays the average.
    #[serde(default = "single", skip_serializing_if = "is_single")]
    pub batch: u32,
    /// The client connects for each operation or batch, sends it, and closes its sending side before it reads.
    #[serde(default, skip_serializing_if = "is_false")]
    pub half_close: bool,
    /// The wait before each of the `retries`, in addition to the usual 20 ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// When the clients begin, counted like the times of faults. Together with `until`, it makes a spike of load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Span>,
    /// No operation is due from this time on. Default: the clients go on until the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Span>,
    /// A command that is sent in front of each operation to make it heavy, such as `["KEYS", "*"]`. `{key}` stands for
    /// the operation's key. The command must not change the keys of any workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preceded_by: Vec<String>,
}

/// The kinds of workloads; see [`WorkloadKind::name_and_meaning`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadKind {
    /// SET and GET.
    Registers,
    /// INCR and GET.
    Counters,
    /// MULTI and EXEC with two counters.
    Transactions,
    /// Scripts with two counters.
    Scripts,
    /// APPEND to a string of each client.
    #[default]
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
    ReliableQueues,
    /// Streams with a consumer group.
    Streams,
    /// PUBLISH and SUBSCRIBE.
    Channels,
    /// SPUBLISH and SSUBSCRIBE.
    ShardChannels,
    /// Random changes of all types.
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
    /// FT.SEARCH, FT.AGGREGATE and TS.MRANGE over what the client has written.
    Queries,
    /// MULTI and EXEC with appends to lists and reads of them.
    ListAppend,
    /// Scripts that use names again after they have expired, and check that only the new elements stay.
    Namesakes,
    /// Scripts that prolong keys, delete them and create them again, and check that a new key keeps its own time.
    Successors,
    /// Scripts that write each number to a sorted set and to a value of another type, and compare the two.
    MergedValues,
    /// As `transactions`, with further writes to keys of other slots in each MULTI.
    CrossSlotTransactions,
    /// Scripts that let members of sets expire, move members of sorted sets and bless keys, and check the results.
    Members,
    /// SSCAN, HSCAN and ZSCAN of collections that the client changes meanwhile.
    Scans,
    /// MULTI and EXEC move amounts between accounts in any slots, and MGET reads all of them.
    Transfers,
}

/// A larger table of weights would dominate the memory of a run.
const SKEWED_KEYS_MAX: u64 = 1_000_000;
/// Each read of a ledger gets all its accounts.
const ACCOUNTS_MAX: u64 = 1_000;
/// A run holds each value many times: in requests, in the data of each node, in backlogs and in files.
const VALUE_MAX: Size = Size(64 << 20);
/// A longer time is probably a typo.
const TIME_MAX: Span = Span::from_secs(30 * 24 * 3_600);

fn twenty() -> f64 {
    20.0
}

fn ten() -> u32 {
    10
}

fn is_ten(number: &u32) -> bool {
    *number == ten()
}

fn one() -> u64 {
    1
}

fn single() -> u32 {
    1
}

fn is_single(number: &u32) -> bool {
    *number == single()
}

fn two_seconds() -> Span {
    Span::from_secs(2)
}

fn is_two_seconds(span: &Span) -> bool {
    *span == two_seconds()
}

fn is_zero(number: &f64) -> bool {
    *number == 0.0
}

fn is_first_database(number: &u32) -> bool {
    *number == 0
}

fn is_false(flag: &bool) -> bool {
    !flag
}

fn one_second() -> Span {
    Span::from_secs(1)
}

impl Default for Workload {
    fn default() -> Workload {
        Workload::on_nodes(WorkloadKind::default(), Vec::new(), 1_000)
    }
}

impl Workload {
    /// How long subscribers at `proxy-port` go on reading after the clients have stopped. A message that TCP is still
    /// retransmitting is not a missed one.
    pub fn drain_time(&self) -> Option<Nanos> {
        (self.proxy && self.kind.is_pubsub()).then_some(Nanos::from_secs(2))
    }

    /// A default workload: a few writes per second.
    pub fn on_nodes(kind: WorkloadKind, nodes: Vec<String>, timeout_ms: u64) -> Workload {
        Workload {
            kind,
            rate: 20.0,
            arrivals: Arrivals::Regular,
            write_to: nodes,
            read_from: Vec::new(),
            cluster: None,
            sentinel: false,
            proxy: false,
            own_user: false,
            across_shards: false,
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
            in_flight: single(),
            pool: false,
            batch: single(),
            half_close: false,
            backoff: None,
            from: None,
            until: None,
            preceded_by: Vec::new(),
        }
    }

    /// Whether one request of these clients may have keys of several slots.
    pub fn spans_slots(&self) -> bool {
        self.across_shards
            || matches!(self.kind, WorkloadKind::CrossSlotTransactions | WorkloadKind::Transfers)
    }

    /// The names of the keys that a client with this assignment shares with the others.
    pub fn shared_keys(&self, assignment: &Assignment) -> Vec<String> {
        keys::Keys::new(self, assignment).all()
    }

    /// Where the clients reach these nodes.
    pub(crate) fn addresses_of(&self, host: &impl TestbedHost, nodes: &[String]) -> Vec<Address> {
        let addresses = nodes.iter().map(|name| host.world().address_of(name));
        addresses
            .map(|address| if self.proxy { Address { port: PROXY_PORT, ..address } } else { address })
            .collect()
    }

    /// Fails if the settings make no sense.
    pub fn check(&self) -> Result<(), String> {
        if !(self.rate > 0.0 && self.rate <= 1_000_000.0) {
            return Err(format!(
                "rate is {}; a client does between 0 and a million operations a second",
                self.rate
            ));
        }
        if !(0.0..=1.0).contains(&self.reads) {
            return Err(format!("reads is {}; it is a share between 0 and 1", self.reads));
        }
        if self.slots.is_some_and(|[first, last]| first > last || last >= SLOT_COUNT) {
            return Err("slots are the first and the last of a range, within 0 to 16383".to_owned());
        }
        if self.value > VALUE_MAX {
            return Err(format!("value is {}; a value has at most {VALUE_MAX}", self.value));
        }
        let times = [
            ("timeout", Some(self.timeout)),
            ("lease", Some(self.lease)),
            ("from", self.from),
            ("until", self.until),
            ("backoff", self.backoff.map(|backoff| backoff.max)),
        ];
        if let Some((field, Some(time))) = times.into_iter().find(|(_, time)| *time > Some(TIME_MAX)) {
            return Err(format!("{field} is {time}; the maximum is 30 days"));
        }
        if self.timeout.0 == Nanos::ZERO {
            return Err("timeout is 0, in which no reply can arrive".to_owned());
        }
        self.check_confirmation()?;
        self.check_sentinel()?;
        if self.own_user && (!self.proxy || self.kind == WorkloadKind::CompareAndSwap) {
            return Err("own_user needs proxy, and clients of Redis's protocol".to_owned());
        }
        if self.subscribers_publish && self.kind != WorkloadKind::Channels {
            return Err("subscribers_publish needs the workload channels".to_owned());
        }
        if self.keys == 0 {
            return Err("there must be at least one key".to_owned());
        }
        if !(0.0..=10.0).contains(&self.skew) || self.skew > 0.0 && self.keys > SKEWED_KEYS_MAX {
            return Err(format!(
                "skew is {}; it lies between 0 and 10, with up to a million keys",
                self.skew
            ));
        }
        if self.kind.is_append_only() && self.reads > 0.0 {
            return Err("appends, lists and sets are read at the end; reads must be 0".to_owned());
        }
        if (self.kind.is_locking() || self.kind.is_pubsub()) && self.reads > 0.0 {
            return Err("locks and channels have no reads; reads must be 0".to_owned());
        }
        if self.kind == WorkloadKind::RateLimits && (self.reads > 0.0 || self.limit == 0) {
            return Err("limit must be at least 1 for rate-limits, and reads must be 0".to_owned());
        }
        let waits = self.kind.is_locking() || self.kind.is_consumed() && self.reads > 0.0;
        if self.open && waits {
            return Err("a client that holds a lock or waits for an element cannot keep a schedule; open must be false"
                .to_owned());
        }
        if self.kind.action(true) == Action::Change && self.reads > 0.0 {
            return Err(format!("{} has no reads; reads must be 0", self.kind.name_and_meaning().0));
        }
        if self.kind.is_consumed() && !self.read_from.is_empty() {
            return Err("elements are consumed at the nodes of write_to; read_from must be empty".to_owned());
        }
        let has_options = self.reads > 0.0 || self.retries > 0 || self.database != 0 || self.wait.is_some();
        if self.kind == WorkloadKind::CompareAndSwap && (has_options || !self.read_from.is_empty()) {
            return Err("compare-and-swap reads before each write, and has no reads, read_from, retries, database or wait".to_owned());
        }
        if self.kind == WorkloadKind::Queries && (has_options || self.keys > 10_000) {
            return Err("queries has at most 10000 keys, and no retries, database or wait".to_owned());
        }
        if self.kind == WorkloadKind::Scans && self.wait.is_some() {
            return Err("scans needs none of its writes to survive, and has no wait".to_owned());
        }
        if self.kind == WorkloadKind::ListAppend && self.retries > 0 {
            return Err(
                "list-append needs unique elements, which a retry would repeat; retries must be 0".to_owned()
            );
        }
        let can_span = matches!(
            self.kind,
            WorkloadKind::ListAppend | WorkloadKind::Queues | WorkloadKind::CrossSlotTransactions
        );
        if self.across_shards && !can_span {
            return Err("across_shards is for list-append, queues and cross-slot-transactions".to_owned());
        }
        if self.kind == WorkloadKind::Transfers && self.keys > ACCOUNTS_MAX {
            return Err(format!("transfers has at most {ACCOUNTS_MAX} keys"));
        }
        if self.lease.0.as_millis() < 2 {
            return Err(format!("lease is {}; it must be at least 2 ms", self.lease));
        }
        self.check_impatience()
    }

    fn check_sentinel(&self) -> Result<(), String> {
        let obstacle = match self.kind {
            _ if !self.sentinel => return Ok(()),
            _ if self.cluster == Some(true) => "cluster clients, which have a slot map",
            _ if self.proxy => "proxy, where every node serves",
            _ if self.half_close => "half_close, which leaves no connection on which to check ROLE",
            _ if !self.read_from.is_empty() => "read_from; with replica_reads, the sentinels name a replica",
            WorkloadKind::CompareAndSwap => "compare-and-swap, since sentinels name no memcached-port",
            _ => return Ok(()),
        };
        Err(format!("sentinel does not work with {obstacle}"))
    }
}

impl WorkloadKind {
    /// In the order of the documentation. It is a slice because the length of an array is part of its type.
    pub const ALL: &[WorkloadKind] = &[
        WorkloadKind::Registers,
        WorkloadKind::Counters,
        WorkloadKind::Transactions,
        WorkloadKind::Scripts,
        WorkloadKind::ListAppend,
        WorkloadKind::Namesakes,
        WorkloadKind::Successors,
        WorkloadKind::MergedValues,
        WorkloadKind::CrossSlotTransactions,
        WorkloadKind::Transfers,
        WorkloadKind::Members,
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
        WorkloadKind::Queries,
        WorkloadKind::Scans,
    ];

    /// The name in scenario files, and a description of the operations and the checks.
    pub fn name_and_meaning(self) -> (&'static str, &'static str) {
        match self {
            WorkloadKind::Registers => {
                ("registers", "SET and GET of strings: linearizability, stale and non-monotonic reads")
            }
            WorkloadKind::Counters => ("counters", "INCR and GET: lost and repeated increments"),
            WorkloadKind::Transactions => {
                ("transactions", "MULTI and EXEC increment or read two counters together: atomicity")
            }
            WorkloadKind::Scripts => {
                ("scripts", "a script increments or reads two counters together: atomicity")
            }
            WorkloadKind::ListAppend => (
                "list-append",
                "MULTI and EXEC append to and read the lists of a hash tag: dependency cycles, strict serializability",
            ),
            WorkloadKind::Appends => {
                ("appends", "APPEND to a string of each client: lost, repeated and resurrected writes")
            }
            WorkloadKind::Lists => ("lists", "RPUSH to a list of each client: the same"),
            WorkloadKind::Sets => ("sets", "SADD to a set of each client: the same"),
            WorkloadKind::Locks => {
                ("locks", "SET NX PX, held for half of the lease, then released: mutual exclusion")
            }
            WorkloadKind::FencedLocks => (
                "fenced-locks",
                "SET NX PX and INCR of a token, by which a resource refuses earlier holders: one writer at a time",
            ),
            WorkloadKind::RateLimits => (
                "rate-limits",
                "INCR of a counter for each window of `lease`: at most `limit` requests are admitted",
            ),
            WorkloadKind::Queues => {
                ("queues", "RPUSH, and BLPOP for the share of reads: no element is delivered twice")
            }
            WorkloadKind::ReliableQueues => (
                "reliable-queues",
                "RPUSH, and BLMOVE to a list of each consumer, then LREM: no element is lost",
            ),
            WorkloadKind::Streams => {
                ("streams", "XADD, and XREADGROUP or XAUTOCLAIM, then XACK: no entry is lost or skipped")
            }
            WorkloadKind::Channels => (
                "channels",
                "PUBLISH, while each client subscribes to all channels: no repeated or reordered message",
            ),
            WorkloadKind::ShardChannels => {
                ("shard-channels", "SPUBLISH, while each client subscribes to one channel: the same")
            }
            WorkloadKind::KeyspaceEvents => (
                "keyspace-events",
                "SET of new keys that live for `lease`, while each client subscribes to their events: none is repeated or made up",
            ),
            WorkloadKind::Races => {
                ("races", "a few writes of all clients to one key after another: equal data at all sites")
            }
            WorkloadKind::EditRaces => ("edit-races", "the same with changes of parts of values"),
            WorkloadKind::Promises => (
                "promises",
                "scripts add, delete, and prolong keys of 0.45 `lease`: causes come first, nothing returns or vanishes",
            ),
            WorkloadKind::Sessions => (
                "sessions",
                "scripts write keys before and after their `lease` ends, and prolong some just in time: those keep every write",
            ),
            WorkloadKind::Namesakes => (
                "namesakes",
                "scripts write keys and fields that expire after a `lease`, and use their names again: old elements stay gone, new ones stay",
            ),
            WorkloadKind::MergedValues => (
                "merged-values",
                "scripts write numbers to a sorted set and to a module type, a string or moved members: both have the same numbers",
            ),
            WorkloadKind::Successors => (
                "successors",
                "scripts prolong keys and fields, delete them, and create keys of the same names: a new key keeps its own TTL, a deleted field stays gone",
            ),
            WorkloadKind::CrossSlotTransactions => (
                "cross-slot-transactions",
                "MULTI and EXEC increment two counters of one slot, and write keys of two others: atomicity in a slot, each reply in its place",
            ),
            WorkloadKind::Transfers => (
                "transfers",
                "MULTI and EXEC move amounts between accounts in any slots, and MGET reads all: the credits equal the debts",
            ),
            WorkloadKind::Members => (
                "members",
                "scripts send SADDEX, SPEXPIRE, ZMOVE, BLESS and related commands: expiry times, members and blessings stay as they were set",
            ),
            WorkloadKind::Queries => (
                "queries",
                "FT.SEARCH, FT.AGGREGATE and TS.MRANGE over the client's own keys: missing, doubled and old results",
            ),
            WorkloadKind::Scans => (
                "scans",
                "SSCAN, HSCAN and ZSCAN of the client's own collections, which change meanwhile: no member that was there all along is skipped",
            ),
            WorkloadKind::Caches => (
                "caches",
                "scripts add to hashes of each client that live for `lease`: each is whole or missing, and finds room",
            ),
            WorkloadKind::CompareAndSwap => (
                "compare-and-swap",
                "Memcached's gets and cas increment the keys of `counters`, at `memcached-port` 11211, which the nodes open: linearizability",
            ),
            WorkloadKind::MixedCommands => (
                "mixed-commands",
                "random changes of all types, in several databases, with expiry and scripts: equal data on all nodes",
            ),
        }
    }

    /// Whether each client appends to its own key, which is read at the end.
    pub fn is_append_only(self) -> bool {
        matches!(self, WorkloadKind::Appends | WorkloadKind::Lists | WorkloadKind::Sets)
    }

    /// Whether clients acquire, hold and release locks.
    pub fn is_locking(self) -> bool {
        matches!(self, WorkloadKind::Locks | WorkloadKind::FencedLocks)
    }

    /// Whether clients consume the elements that they put in.
    pub fn is_consumed(self) -> bool {
        matches!(self, WorkloadKind::Queues | WorkloadKind::ReliableQueues | WorkloadKind::Streams)
    }

    /// Whether the operations cause messages, which subscribers check.
    pub fn is_pubsub(self) -> bool {
        matches!(self, WorkloadKind::Channels | WorkloadKind::ShardChannels | WorkloadKind::KeyspaceEvents)
    }

    /// The next operation: a read (or pop, or claim) if `reads`, otherwise a write.
    fn action(self, reads: bool) -> Action {
        match self {
            WorkloadKind::Locks | WorkloadKind::FencedLocks | WorkloadKind::RateLimits => Action::Acquire,
            WorkloadKind::Channels | WorkloadKind::ShardChannels | WorkloadKind::KeyspaceEvents => {
                Action::Publish
            }
            WorkloadKind::Races
            | WorkloadKind::EditRaces
            | WorkloadKind::Promises
            | WorkloadKind::Caches
            | WorkloadKind::Sessions
            | WorkloadKind::Namesakes
            | WorkloadKind::Successors
            | WorkloadKind::MergedValues
            | WorkloadKind::Members
            | WorkloadKind::Queries
            | WorkloadKind::Scans
            | WorkloadKind::MixedCommands => Action::Change,
            WorkloadKind::Queues if reads => Action::Pop,
            WorkloadKind::ReliableQueues | WorkloadKind::Streams if reads => Action::Claim,
            WorkloadKind::Queues | WorkloadKind::ReliableQueues => Action::Put,
            _ if reads => Action::Read,
            WorkloadKind::Registers => Action::Write,
            WorkloadKind::ListAppend | WorkloadKind::Transfers => Action::Change,
            WorkloadKind::Counters
            | WorkloadKind::Transactions
            | WorkloadKind::CrossSlotTransactions
            | WorkloadKind::Scripts
            | WorkloadKind::CompareAndSwap => Action::Increment,
            WorkloadKind::Appends | WorkloadKind::Lists | WorkloadKind::Sets | WorkloadKind::Streams => {
                Action::Append
            }
        }
    }

    /// The share of operations in their rare form: streams claim entries of slow consumers, and scripts run for a
    /// long time, which is as expensive for the simulation as for a server.
    fn rare_request_share(self) -> f64 {
        match self {
            WorkloadKind::Streams => 1.0 / 16.0,
            WorkloadKind::Scripts => 1.0 / 128.0,
            _ => 0.0,
        }
    }

    /// The prefix of the workload's keys. The final check recognises the type of a key by it.
    fn key_prefix(self) -> &'static str {
        match self {
            WorkloadKind::Registers => "register",
            WorkloadKind::Counters | WorkloadKind::CompareAndSwap => "counter",
            WorkloadKind::Transactions | WorkloadKind::CrossSlotTransactions => "pair",
            WorkloadKind::Members => "members",
            WorkloadKind::Scripts => "script",
            WorkloadKind::Appends => "ledger",
            WorkloadKind::Lists => "list",
            WorkloadKind::Sets => "set",
            WorkloadKind::Locks => "lock",
            WorkloadKind::FencedLocks => "fenced-lock",
            WorkloadKind::RateLimits => "rate-limit",
            WorkloadKind::Queues => "queue",
            WorkloadKind::ReliableQueues => "jobs",
            WorkloadKind::Streams => "stream",
            WorkloadKind::Channels => "channel",
            WorkloadKind::ShardChannels => "shard-channel",
            WorkloadKind::KeyspaceEvents => "event",
            WorkloadKind::MixedCommands => "medley",
            WorkloadKind::Races => "race",
            WorkloadKind::EditRaces => "edit",
            WorkloadKind::Promises => "promise",
            WorkloadKind::Caches => "cache",
            WorkloadKind::Sessions => "session",
            WorkloadKind::Namesakes => "namesake",
            WorkloadKind::Successors => "successor",
            WorkloadKind::MergedValues => "merged",
            WorkloadKind::Queries => "query",
            WorkloadKind::Scans => "scan",
            WorkloadKind::ListAppend => "txn",
            WorkloadKind::Transfers => "account",
        }
    }
}
