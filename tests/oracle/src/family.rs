//! The command families: groups of the command table, and the commands that are excluded because two correct servers
//! may differ.

use squall_commands::table::{CommandTable, Flag, Group, Row};

use crate::server::ServerInfo;
use crate::{probabilistic, search};

/// The commands that one sequence uses.
pub struct Family {
    pub name: &'static str,
    pub about: &'static str,
    groups: &'static [Group],
}

pub const FAMILIES: &[Family] = &[
    Family { name: "strings", about: "strings and numbers", groups: &[Group::String] },
    Family { name: "bitmaps", about: "bits, counts, fields", groups: &[Group::Bitmap] },
    Family { name: "lists", about: "lists, waiting for them included", groups: &[Group::List] },
    Family { name: "sets", about: "sets and what is made of them", groups: &[Group::Set] },
    Family { name: "hashes", about: "hashes, fields that expire", groups: &[Group::Hash] },
    Family { name: "sorted-sets", about: "scores, ranks and texts", groups: &[Group::SortedSet] },
    Family {
        name: "arrays",
        about: "elements by index, rings, searches; needs Redis 8.8",
        groups: &[Group::Array],
    },
    Family { name: "streams", about: "entries, groups, consumers", groups: &[Group::Stream] },
    Family {
        name: "hyperloglogs",
        about: "counts that are nearly right",
        groups: &[Group::HyperLogLog, Group::String],
    },
    Family { name: "geo", about: "places", groups: &[Group::Geo] },
    Family { name: "vector-sets", about: "vectors, filters; needs Redis 8", groups: &[Group::Module] },
    Family {
        name: crate::documents::FAMILY,
        about: "JSON documents and paths; needs RedisJSON",
        groups: &[Group::Module],
    },
    Family {
        name: "bloom",
        about: "Bloom filters; needs RedisBloom, as the next ones",
        groups: &[Group::Module],
    },
    Family { name: "cuckoo", about: "cuckoo filters", groups: &[Group::Module] },
    Family { name: "count-min", about: "count-min sketches", groups: &[Group::Module] },
    Family { name: "top-k", about: "the items that were counted most", groups: &[Group::Module] },
    Family { name: "t-digest", about: "quantiles and ranks of numbers", groups: &[Group::Module] },
    Family {
        name: crate::time_series::FAMILY,
        about: "time series with labels and rules; needs RedisTimeSeries",
        groups: &[Group::Module],
    },
    Family {
        name: search::HASHES,
        about: "queries over hashes; needs RediSearch, as the next ones",
        groups: &[Group::Module],
    },
    Family { name: search::JSON, about: "queries over JSON documents", groups: &[Group::Module] },
    Family { name: search::AGGREGATE, about: "expressions, groups and reducers", groups: &[Group::Module] },
    Family {
        name: search::EXPRESSIONS,
        about: "dates and other functions of APPLY",
        groups: &[Group::Module],
    },
    Family {
        name: "keys",
        about: "keys of any kind, expiry, databases, SORT, SCAN, DUMP",
        groups: &[Group::Generic],
    },
    Family {
        name: "scripts",
        about: "EVAL, functions, and Lua's libraries by generated values",
        groups: &[Group::Scripting],
    },
    Family { name: "pubsub", about: "channels, patterns, shards", groups: &[Group::PubSub] },
    Family {
        name: "connection",
        about: "CLIENT, ACL, COMMAND: what two servers must say alike",
        groups: &[Group::Connection, Group::Server],
    },
    Family {
        name: crate::rights::FAMILY,
        about: "what users with few rights, and clients who have not logged in, may do and see",
        groups: Group::ALL,
    },
    Family {
        name: "everything",
        about: "all types at once, several clients, transactions, waiting",
        groups: &[
            Group::String,
            Group::Bitmap,
            Group::List,
            Group::Set,
            Group::Hash,
            Group::SortedSet,
            Group::Stream,
            Group::HyperLogLog,
            Group::Geo,
            Group::Generic,
        ],
    },
];

/// Excluded commands, grouped by reason.
const EXCLUDED: &[(&str, &[&str])] = &[
    (
        "speaks of time, memory, processes or other servers",
        &[
            "debug",
            "info",
            "time",
            "lastsave",
            "memory",
            "memory|usage",
            "memory|stats",
            "memory|doctor",
            "memory|malloc-stats",
            "memory|purge",
            "hotkeys",
            "arinfo",
            "latency",
            "slowlog",
            "commandlog",
            "lolwut",
            "role",
            "client|id",
            "client|info",
            "client|list",
            "client|kill",
            "command",
            "command|count",
            "command|info",
            "command|docs",
            "command|list",
            "config|get",
            "config|resetstat",
            "acl|genpass",
            "acl|log",
            "script|show",
            "module|list",
        ],
    ),
    (
        "ends or changes the server or the connection",
        &[
            "shutdown",
            "save",
            "backup",
            "trimslots",
            "bgsave",
            "bgrewriteaof",
            "replicaof",
            "slaveof",
            "failover",
            "psync",
            "sync",
            "replconf",
            "monitor",
            "config|set",
            "config|rewrite",
            "quit",
            "hello",
            "client|reply",
            "client|pause",
            "client|unpause",
            "acl|setuser",
            "acl|deluser",
            "acl|load",
            "acl|save",
            "acl|getuser",
            "acl|list",
            "acl|users",
            "auth",
            "module|load",
            "module|unload",
            "module|loadex",
            "reset",
            "client|tracking",
            "client|caching",
            "client|import-source",
            "client|capa",
            "client|setname",
            "client|setinfo",
        ],
    ),
    (
        "waits for replicas",
        &["wait", "waitaof", "migrate", "restore-asking", "asking", "readonly", "readwrite"],
    ),
    ("takes long", &["pfselftest"]),
    (
        "is tried by scripts of its own",
        &[
            "eval",
            "evalsha",
            "eval_ro",
            "evalsha_ro",
            "script|load",
            "script|debug",
            "script|kill",
            "function|load",
            "function|restore",
            "function|dump",
            "function|kill",
            "function|stats",
            "fcall",
            "fcall_ro",
            "script|flush",
        ],
    ),
    (
        "belongs to clients that listen",
        &["subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe"],
    ),
];

impl Family {
    pub fn by_name(name: &str) -> Option<&'static Family> {
        FAMILIES.iter().find(|family| family.name == name)
    }

    /// All commands that the reference also has, but for those of vector sets: Redis gives them other categories and
    /// key flags, see docs/differences.md.
    pub fn all_rows(reference: &ServerInfo) -> Vec<&'static Row> {
        let is_compared = |row: &&Row| !row.is_container() && row.command.group != Group::Module;
        let rows = CommandTable::shared().rows().iter().filter(is_compared);
        rows.filter(|row| reference.knows(&row.full_name)).collect()
    }

    /// What the family's commands begin with, if they are a module's.
    pub fn module_prefix(&self) -> &'static str {
        let own = probabilistic::FAMILIES.iter().find(|(family, _)| *family == self.name);
        match own {
            Some((_, prefix)) => prefix,
            None if self.name == crate::documents::FAMILY => "json",
            None if self.name == crate::time_series::FAMILY => "ts",
            None if search::FAMILIES.contains(&self.name) => "ft",
            None => "",
        }
    }

    /// The table rows of commands that the reference also has.
    pub fn rows(&self, reference: &ServerInfo) -> Vec<&'static Row> {
        let is_tried = |row: &&Row| {
            let name = row.full_name.as_str();
            let left_out =
                EXCLUDED.iter().any(|(_, names)| names.contains(&name) || container_is_excluded(name, names));
            // Each server has its own text for HELP.
            let left_out = left_out || row.is_container() || name.ends_with("|help");
            let is_other = row.command.group == Group::Module && self.module_prefix() != module_prefix(name);
            self.groups.contains(&row.command.group) && !left_out && !is_other && reference.knows(name)
        };
        CommandTable::shared().rows().iter().filter(is_tried).collect()
    }
}

/// The commands of a module begin alike, but for those of vector sets.
fn module_prefix(command: &str) -> &str {
    command.split_once('.').map_or("", |(prefix, _)| prefix)
}

/// Whether all subcommands of the command's container are excluded.
fn container_is_excluded(name: &str, names: &[&str]) -> bool {
    name.split_once('|').is_some_and(|(container, _)| names.contains(&container))
}

pub fn may_block(row: &Row) -> bool {
    row.command.flags.has(Flag::Blocking)
}
