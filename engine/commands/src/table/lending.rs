//! Which commands can run on lent keys in a round, and what their work grows with.
//!
//! A command is listed only if its result follows from its arguments, the keys that they name, the time and the
//! configuration. That leaves out commands that block, draw at random, or change another database, and those
//! such as SORT and TS.ADD that reach keys which they do not name.

use super::CommandSpec;

/// What the work of a command grows with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Workload {
    /// The number of its arguments.
    Arguments,
    /// The number of its arguments, for which it searches and changes the order of a sorted set.
    SortedMembers,
    /// The number of its keys. Lending a key takes longer than the work on it.
    Keys,
    /// The length of its arguments, which it parses.
    Text,
    /// The size of all its values.
    Values,
    /// The size of its smallest value, as for an intersection.
    SmallestValue,
    /// The number of elements between the two indexes that follow its key.
    Range,
}

/// The properties of a command that can run on lent keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lending {
    pub workload: Workload,
    /// Whether a short request can add much data. Only the command thread knows if that fits into `maxmemory`.
    pub may_grow_much: bool,
    /// Whether the first argument is its only key, which spares a script the search for keys.
    pub has_one_key: bool,
}

const BY_WORKLOAD: [(Workload, &str); 7] = [
    (
        Workload::Arguments,
        "time type ttl pttl expiretime pexpiretime expire pexpire expireat pexpireat persist \
         get set setnx setex psetex getset getdel getex getrange setrange strlen append \
         incr incrby decr decrby incrbyfloat getbit setbit bitcount bitpos bitfield bitfield_ro bitop \
         hget hset hsetnx hmget hmset hdel hexists hlen hstrlen hincrby hincrbyfloat hscan \
         hexpire hpexpire hexpireat hpexpireat hpersist httl hpttl hgetex hgetdel hsetex \
         lpush rpush lpushx rpushx lpop rpop llen lindex lset linsert lrem ltrim lpos lmove rpoplpush \
         sadd srem scard sismember smismember smove sscan \
         zincrby zcard zscore zmscore zrank zrevrank zcount zlexcount zpopmin zpopmax zscan \
         zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zremrangebyscore zremrangebyrank zremrangebylex \
         geopos geodist geohash geosearch pfadd xadd xlen xrange xrevrange xtrim xdel \
         json.get json.del json.type json.numincrby json.arrlen json.objlen",
    ),
    (Workload::SortedMembers, "zadd zrem geoadd"),
    (Workload::Keys, "del unlink exists touch mget mset msetnx"),
    (Workload::Text, "json.set json.merge json.arrappend"),
    (Workload::Values, "hgetall hkeys hvals smembers sunion sunionstore zunion zunionstore pfmerge"),
    (
        Workload::SmallestValue,
        "sinter sintercard sinterstore sdiff sdiffstore zinter zintercard zinterstore zdiff zdiffstore",
    ),
    (Workload::Range, "lrange zrange zrevrange"),
];

const MAY_GROW_MUCH: &str = "setrange setbit bitfield bitop sunionstore sinterstore sdiffstore zunionstore \
    zinterstore zdiffstore json.set json.merge json.arrappend json.numincrby";

impl Lending {
    pub(super) fn of(full_name: &str, command: &CommandSpec) -> Option<Lending> {
        let is_in = |names: &str| names.split(' ').any(|name| name == full_name);
        let (workload, _) = BY_WORKLOAD.into_iter().find(|(_, names)| is_in(names))?;
        // The JSON commands check their arity themselves, so a call of theirs may lack the key.
        let has_one_key =
            command.key_specs.len() == 1 && command.legacy_key_range() == (1, 1, 1) && !command.accepts(1);
        Some(Lending { workload, may_grow_much: is_in(MAY_GROW_MUCH), has_one_key })
    }

    /// Whether the command can run on lent keys in a server with or without `maxmemory`.
    pub(crate) fn is_possible(self, has_memory_limit: bool) -> bool {
        !(self.may_grow_much && has_memory_limit)
    }
}
