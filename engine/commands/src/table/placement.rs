//! Where a command runs when a client sends it to `proxy-port`.
//!
//! Outside a cluster, and in a whole database, everything about data runs at the one primary that has it. Splitting and
//! merging happen only between shards.

use super::CommandSpec;
use crate::table::{Flag, Group};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Placement {
    /// Here and at once, because it depends on no earlier request.
    Here,
    /// Here, after the earlier requests: it is about this server.
    Server,
    /// Here, after the earlier requests: it changes the connection. In a forwarded transaction it runs at both servers.
    Connection,
    /// The same, but it must not run on a link.
    Session,
    /// At the owner of its keys.
    Keys,
    /// One request for each slot.
    Split(Split),
    /// A read that runs on copies of its keys if they are in several slots.
    Combine,
    /// XREAD, which is split unless it blocks.
    Streams,
    /// At the owner of the cursor's slot.
    Scan,
    /// At every shard, each slot exactly once.
    Database(Merge),
    /// At the nearest primary, which asks the other shards itself where that is needed.
    Primary,
    /// The same, but cursors are kept at one primary.
    Query,
    /// At every primary, however long that takes.
    Shards(Merge),
    /// At the primaries that answer in time.
    Primaries(Merge),
    /// At the servers that answer in time.
    Servers(Merge),
    Info,
    Publish,
    Subscribe,
    Unsubscribe,
    /// MONITOR and CLIENT TRACKING: here, and then at every primary.
    Listen,
    Watch,
    /// It ends WATCH.
    Unwatch,
    Exec,
    /// At the primaries that the client has written to.
    Wait,
    /// Refused as a standalone server does.
    Cluster,
    /// Refused: it needs one particular server.
    Direct,
}

/// The arguments of a command that can be split: a head, `step` arguments for each key, and a tail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Split {
    pub head: usize,
    pub step: usize,
    pub tail: usize,
    pub merge: Merge,
}

/// How several replies become one. An error wins, except with `AnyOk`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Merge {
    First,
    AnyOk,
    Sum,
    /// The least integer; of arrays, the least at each place.
    Min,
    Concat,
    /// Arrays with one element for each key, in the order of the request.
    ByKey,
    /// One of the replies that are not null.
    Random,
    /// The distinct elements.
    Union,
    /// The number of distinct elements.
    CountUnion,
    /// Pairs of a name and a count.
    SumByName,
    /// Entries of a log, newest first.
    Log,
}

const fn split(head: usize, step: usize, tail: usize, merge: Merge) -> Placement {
    Placement::Split(Split { head, step, tail, merge })
}

impl Placement {
    pub(crate) fn of(full_name: &str, command: &CommandSpec) -> Placement {
        use Placement::*;
        match full_name {
            "ping" | "echo" | "time" | "multi" | "lolwut" => Here,
            "client|id" | "client|getname" | "client|caching" | "acl|whoami" => Here,
            "client|info" | "client|list" | "client|getredir" | "client|trackinginfo" => Server,
            "himport|prepare" | "himport|discard" | "himport|discardall" => Connection,
            "select" | "client|setname" | "client|setinfo" | "client|no-evict" | "client|no-touch" => {
                Connection
            }
            "mget" => split(1, 1, 0, Merge::ByKey),
            "json.mget" => split(1, 1, 1, Merge::ByKey),
            "ft.mget" => split(2, 1, 0, Merge::ByKey),
            "ft.get" => split(2, 1, 0, Merge::First),
            "ts.madd" => split(1, 3, 0, Merge::ByKey),
            "mset" => split(1, 2, 0, Merge::First),
            "del" | "unlink" | "exists" | "touch" => split(1, 1, 0, Merge::Sum),
            "sunion" | "sinter" | "sdiff" | "sunioncard" | "sintercard" | "sdiffcard" => Combine,
            "zunion" | "zinter" | "zdiff" | "zintercard" | "pfcount" | "lcs" => Combine,
            "ts.nrange" | "ts.nrevrange" => Combine,
            "xread" => Streams,
            "scan" => Scan,
            "keys" => Database(Merge::Concat),
            "dbsize" => Database(Merge::Sum),
            "randomkey" => Database(Merge::Random),
            "flushdb" | "flushall" | "mc.flush" => Database(Merge::First),
            "sites|wait" => Shards(Merge::Min),
            "sites|check" | "compatibility" => Shards(Merge::Concat),
            "ft.aggregate" | "ft.hybrid" | "ft.cursor" => Query,
            "acl|setuser" | "acl|deluser" | "config|set" | "script|load" | "script|flush" => Primary,
            "shared|forget" => Primary,
            "function|list" | "function|dump" | "function|stats" | "role" | "debug" | "failover" => Primary,
            "pubsub|shardchannels" | "pubsub|shardnumsub" | "ft.config" | "bless|scan" => Primary,
            "save" | "bgsave" | "bgrewriteaof" | "client|pause" | "client|unpause" => Primaries(Merge::First),
            "slowlog|reset" | "commandlog|reset" | "config|resetstat" => Primaries(Merge::First),
            "slowlog|len" | "commandlog|len" => Primaries(Merge::Sum),
            "slowlog|get" | "commandlog|get" => Primaries(Merge::Log),
            "lastsave" => Primaries(Merge::Min),
            "script|kill" | "function|kill" => Primaries(Merge::AnyOk),
            "acl|load" | "acl|save" | "config|rewrite" => Servers(Merge::First),
            "pubsub|channels" => Servers(Merge::Union),
            "pubsub|numsub" => Servers(Merge::SumByName),
            "pubsub|numpat" => Servers(Merge::CountUnion),
            "info" => Info,
            "publish" => Publish,
            "subscribe" | "psubscribe" | "ssubscribe" => Subscribe,
            "unsubscribe" | "punsubscribe" | "sunsubscribe" => Unsubscribe,
            "monitor" | "client|tracking" => Listen,
            "watch" => Watch,
            "unwatch" | "discard" => Unwatch,
            "exec" => Exec,
            "wait" | "waitaof" => Wait,
            "asking" | "clusterscan" | "trimslots" | "restore-asking" => Cluster,
            "sync" | "psync" | "replconf" | "replicaof" | "slaveof" | "sites|link" | "proxy|link" => Direct,
            // It sets `site-peers`, which belongs to one server.
            "sites|remove" => Direct,
            _ => Placement::by_kind(full_name, command),
        }
    }

    /// Whether the proxy alone deals with the command's keys or shard channels, also when the command runs here.
    pub(crate) fn is_routed_by_proxy(self) -> bool {
        matches!(self, Placement::Subscribe | Placement::Unsubscribe | Placement::Watch)
    }

    fn by_kind(full_name: &str, command: &CommandSpec) -> Placement {
        let (container, flags) = (full_name.split('|').next().unwrap_or_default(), command.flags);
        match container {
            "cluster" => Placement::Cluster,
            _ if command.name == "help" || container == "command" => Placement::Here,
            _ if !command.key_specs.is_empty() || command.key_finder.is_some() => Placement::Keys,
            "group" | "sites" | "backup" | "hotkeys" | "latency" | "memory" => Placement::Primary,
            _ if flags.has(Flag::Write) || flags.has(Flag::ReadOnly) => Placement::Primary,
            _ if matches!(command.group, Group::Connection | Group::Cluster) => Placement::Session,
            _ => Placement::Server,
        }
    }
}
