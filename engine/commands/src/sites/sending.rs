//! How each command is sent to other sites. A write that is not named here is sent by its result, which is always right.

use std::sync::LazyLock;

use squall_site::Merging;

use crate::table::{CommandTable, Flag, Group, Row};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sending {
    /// It changes no key, or other commands do that for it.
    NotAtAll,
    /// It writes a snapshot, which must not hold half a unit.
    Snapshot,
    Refused(&'static str),
    Publish,
    Flush,
    /// It changes search indexes, aliases or dictionaries.
    Definitions,
    /// It moves a consumer group, which has its own place at each site.
    WithinSite,
    /// SET, which needs no look at the key if it has no options.
    Set,
    /// What was seen of each changed key is deleted, and its content is put.
    ByResult,
    /// Only the change within a key is sent.
    Within(Part),
}

/// What a command changes within a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Part {
    Expiry,
    /// The one element of a string or of a type without elements.
    Value(Merging),
    Bit,
    /// The number of a string, or of the element with this argument as its name.
    Number(Option<usize>),
    /// Every second argument names a field that is written, also if its value stays the same.
    Pairs,
    /// Elements that arguments name.
    Named,
    /// Members that it has chosen to remove.
    Chosen,
    List,
    Stream,
}

static BY_COMMAND: LazyLock<Vec<Sending>> =
    LazyLock::new(|| CommandTable::shared().rows().iter().map(classify).collect());

#[inline]
pub(super) fn of(row: &Row) -> Sending {
    BY_COMMAND[usize::from(row.id.0)]
}

fn classify(row: &Row) -> Sending {
    const DEFINING: [&str; 7] = ["create", "alter", "drop", "alias", "synupdate", "dictadd", "dictdel"];
    let name = row.full_name.to_ascii_lowercase();
    let part = match name.as_str() {
        "set" => return Sending::Set,
        "swapdb" => return Sending::Refused("other sites' writes may be on their way"),
        "saddex" | "sexpire" | "spexpire" | "sexpireat" | "spexpireat" | "spersist" | "bless|set"
        | "bless|clear" => return Sending::Refused("other sites would not learn of it"),
        "publish" => return Sending::Publish,
        "flushall" | "flushdb" => return Sending::Flush,
        "save" | "bgsave" | "debug" => return Sending::Snapshot,
        "xreadgroup"
        | "xack"
        | "xnack"
        | "xclaim"
        | "xautoclaim"
        | "xgroup|setid"
        | "xgroup|createconsumer"
        | "xgroup|delconsumer"
        | "xcfgset"
        | "xidmprecord" => return Sending::WithinSite,
        // FT.ADD calls the commands that write.
        "ft.aliaslist" | "ft.add" | "ft.safeadd" => return Sending::NotAtAll,
        _ if name.starts_with("ft.") && DEFINING.iter().any(|word| name.contains(word)) => {
            return Sending::Definitions;
        }
        _ if !row.command.flags.has(Flag::Write) || row.command.group == Group::Scripting => {
            return Sending::NotAtAll;
        }
        "expire" | "pexpire" | "expireat" | "pexpireat" | "persist" | "getex" => Part::Expiry,
        "incr" | "decr" | "incrby" | "decrby" | "increx" => Part::Number(None),
        "hincrby" => Part::Number(Some(2)),
        "zincrby" => Part::Number(Some(3)),
        "setbit" => Part::Bit,
        "pfadd" | "pfmerge" => Part::Value(Merging::Sketch),
        "append" | "setrange" | "bitfield" | "incrbyfloat" => Part::Value(Merging::Newest),
        "hset" | "hmset" => Part::Pairs,
        "hsetnx" | "hsetex" | "hdel" | "hgetdel" | "hgetex" | "hincrbyfloat" | "hexpire" | "hpexpire"
        | "hexpireat" | "hpexpireat" | "hpersist" | "sadd" | "srem" | "smove" | "zadd" | "zrem"
        | "geoadd" => Part::Named,
        "spop" | "zpopmin" | "zpopmax" | "zmpop" | "bzpopmin" | "bzpopmax" | "bzmpop" | "zremrangebyrank"
        | "zremrangebyscore" | "zremrangebylex" => Part::Chosen,
        _ => match row.command.group {
            Group::List => Part::List,
            Group::Stream => Part::Stream,
            Group::Module | Group::Array => Part::Value(Merging::Newest),
            _ => return Sending::ByResult,
        },
    };
    Sending::Within(part)
}
