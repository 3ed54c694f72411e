//! The commands of the generic family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::DataHandler;
use squall_dataset::table::common::*;

use super::dump::*;
use super::expire::*;
use super::keys::*;
use super::object::*;
use super::rename_and_copy::*;
use super::sort::*;
use crate::Command;
use crate::databases::*;
use crate::table::{Argument, Category, Flag, Footprint, Group, KeyFlag, KeySpec, Operands, Part};

const RESTORE_ARGUMENTS: &[Argument] = &[
    KEY,
    Argument::integer("ttl"),
    Argument::string("serialized-value"),
    Argument::keyword("REPLACE").since("3.0.0").optional(),
    Argument::keyword("ABSTTL").since("5.0.0").optional(),
    Argument::integer("seconds").token("IDLETIME").since("5.0.0").optional(),
    Argument::integer("frequency").token("FREQ").since("5.0.0").optional(),
];
const FLUSH_MODE: &[Argument] = &[Argument::one_of(
    "async",
    &[Argument::keyword("ASYNC").since("4.0.0"), Argument::keyword("SYNC").since("6.2.0")],
)
.optional()];

/// A subcommand of OBJECT.
const fn object(name: &'static str, handler: DataHandler) -> Command {
    const SECOND: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Ro])];
    generic(name, 3, handler)
        .flags(&[Flag::ReadOnly])
        .keys(SECOND)
        .tips(&["nondeterministic_output"])
        .since("2.2.3")
        .arguments(&[KEY])
}

const fn generic(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Generic).acl(&[Category::Keyspace])
}

const fn expiring(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    generic(name, arity, handler)
        .footprint(Footprint::Within(Part::Expiry))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .history(&[("7.0.0", "NX, XX, GT and LT.")])
}

pub const COMMANDS: &[Command] = &[
    generic("copy", -3, copy)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update]),
        ])
        .since("6.2.0")
        .complexity("O(N) with N the size of the value")
        .summary("Copies a value to another key.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::integer("destination-db").token("DB").optional(),
            Argument::keyword("REPLACE").optional(),
        ])
        .operands(Operands::Databases(database_of_copy)),
    generic("del", -2, del)
        .footprint(Footprint::Delete)
        .flags(&[Flag::Write])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Rm, KeyFlag::Delete])])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .complexity("O(N) with N the number of keys, and M for each value of M elements")
        .summary("Deletes keys.")
        .arguments(&[KEY.multiple()]),
    generic("dump", 2, dump)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .since("2.6.0")
        .complexity("O(N) with N the size of the value")
        .summary("Returns a value in its serialised form.")
        .arguments(&[KEY]),
    generic("exists", -2, exists)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro])])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .complexity("O(N) with N the number of keys")
        .summary("Returns how many of the keys exist.")
        .history(&[("3.0.3", "Several keys.")])
        .arguments(&[KEY.multiple()]),
    expiring("expire", -3, expire).summary("Sets the time to live of a key in seconds.").arguments(&[
        KEY,
        Argument::integer("seconds"),
        EXPIRY_CONDITION.since("7.0.0").optional(),
    ]),
    expiring("expireat", -3, expireat)
        .since("1.2.0")
        .summary("Sets the expiry time of a key as a Unix time in seconds.")
        .arguments(&[
            KEY,
            Argument::unix_time("unix-time-seconds"),
            EXPIRY_CONDITION.since("7.0.0").optional(),
        ]),
    generic("expiretime", 2, expiretime)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("7.0.0")
        .summary("Returns the expiry time of a key as a Unix time in seconds.")
        .arguments(&[KEY]),
    generic("keys", 2, keys)
        .flags(&[Flag::ReadOnly])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "nondeterministic_output_order"])
        .complexity("O(N) with N the number of keys in the database")
        .summary("Returns all keys that match a pattern.")
        .arguments(&[Argument::pattern("pattern")])
        .with_flag(Flag::WholeDatabase),
    super::migrate::MIGRATE,
    generic("move", 3, move_key)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .summary("Moves a key to another database.")
        .arguments(&[KEY, Argument::integer("db")])
        .operands(Operands::Databases(|args| args.get(2).into_iter().collect())),
    Command::container(
        "object",
        &[
            object("encoding", encoding).summary("Returns the encoding of a value."),
            object("freq", frequency)
                .since("4.0.0")
                .summary("Returns how often a key is accessed, on a logarithmic scale."),
            Command::help().acl(&[Category::Keyspace]).since("6.2.0"),
            object("idletime", idle_time).summary("Returns how long ago a key was last accessed."),
            object("refcount", reference_count).summary("Returns how many references a value has."),
        ],
    )
    .group(Group::Generic)
    .since("2.2.3")
    .summary("Information about how a value is stored."),
    generic("persist", 2, persist)
        .footprint(Footprint::Within(Part::Expiry))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .since("2.2.0")
        .summary("Removes the expiry time of a key.")
        .arguments(&[KEY]),
    expiring("pexpire", -3, pexpire)
        .since("2.6.0")
        .summary("Sets the time to live of a key in milliseconds.")
        .arguments(&[KEY, Argument::integer("milliseconds"), EXPIRY_CONDITION.since("7.0.0").optional()]),
    expiring("pexpireat", -3, pexpireat)
        .since("2.6.0")
        .summary("Sets the expiry time of a key as a Unix time in milliseconds.")
        .arguments(&[
            KEY,
            Argument::unix_time("unix-time-milliseconds"),
            EXPIRY_CONDITION.since("7.0.0").optional(),
        ]),
    generic("pexpiretime", 2, pexpiretime)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("7.0.0")
        .summary("Returns the expiry time of a key as a Unix time in milliseconds.")
        .arguments(&[KEY]),
    generic("pttl", 2, pttl)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .since("2.6.0")
        .summary("Returns the time to live of a key in milliseconds.")
        .history(&[("2.8.0", "The reply -2.")])
        .arguments(&[KEY]),
    generic("randomkey", 1, randomkey)
        .flags(&[Flag::ReadOnly])
        .tips(&["request_policy:all_shards", "response_policy:special", "nondeterministic_output"])
        .summary("Returns a random key.")
        .with_flag(Flag::WholeDatabase),
    generic("rename", 3, rename)
        .flags(&[Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update]),
        ])
        .summary("Renames a key, and replaces an existing key.")
        .history(&[("3.2.0", "The two names may be equal.")])
        .arguments(&[KEY, Argument::key("newkey", 1)]),
    generic("renamenx", 3, renamenx)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Insert]),
        ])
        .summary("Renames a key if the new name does not exist.")
        .history(&[("3.2.0", "The two names may be equal.")])
        .arguments(&[KEY, Argument::key("newkey", 1)]),
    generic("restore", -4, restore)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("2.6.0")
        .complexity("O(N) with N the size of the value")
        .summary("Creates a key from a serialised value.")
        .history(&[("3.0.0", "REPLACE."), ("5.0.0", "ABSTTL, IDLETIME and FREQ.")])
        .arguments(RESTORE_ARGUMENTS),
    generic("restore-asking", -4, restore)
        .flags(&[Flag::Asking, Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("3.0.0")
        .complexity("O(N) with N the size of the value")
        .summary("RESTORE for keys of slots that are being imported.")
        .arguments(RESTORE_ARGUMENTS),
    Command::new("scan", -2, scan)
        .group(Group::Generic)
        .acl(&[Category::Keyspace])
        .flags(&[Flag::ReadOnly])
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"])
        .since("2.8.0")
        .complexity("O(1) for a call, O(N) for a whole walk over N keys")
        .summary("Iterates over the keys of the database.")
        .history(&[("6.0.0", "TYPE.")])
        .arguments(&[
            Argument::integer("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::string("type").token("TYPE").since("6.0.0").optional(),
        ])
        .with_flag(Flag::WholeDatabase),
    generic("touch", -2, touch)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro])])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("3.2.1")
        .complexity("O(N) with N the number of keys")
        .summary("Updates the access time of keys, and returns how many exist.")
        .arguments(&[KEY.multiple()]),
    generic("ttl", 2, ttl)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .summary("Returns the time to live of a key in seconds.")
        .history(&[("2.8.0", "The reply -2.")])
        .arguments(&[KEY]),
    generic("type", 2, type_of)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .summary("Returns the type of a value.")
        .arguments(&[KEY]),
    generic("unlink", -2, del)
        .footprint(Footprint::Delete)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Rm, KeyFlag::Delete])])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("4.0.0")
        .complexity("O(1) for each key")
        .summary("Deletes keys, and frees their memory later.")
        .arguments(&[KEY.multiple()]),
    generic("dbsize", 1, dbsize)
        .group(Group::Server)
        .flags(&[Flag::Fast, Flag::ReadOnly, Flag::WithoutDataset])
        .tips(&["request_policy:all_shards", "response_policy:agg_sum"])
        .summary("Returns the number of keys in the database.")
        .with_flag(Flag::WholeDatabase),
    Command::new("flushall", -1, flushall)
        .footprint(Footprint::FlushAll)
        .group(Group::Server)
        .flags(&[Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .complexity("O(N) with N the number of keys")
        .summary("Removes all keys of all databases.")
        .history(&[("4.0.0", "ASYNC."), ("6.2.0", "SYNC.")])
        .arguments(FLUSH_MODE)
        .with_flag(Flag::AllDatabases),
    generic("flushdb", -1, flushdb)
        .footprint(Footprint::Flush)
        .group(Group::Server)
        .flags(&[Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .complexity("O(N) with N the number of keys")
        .summary("Removes all keys of the database.")
        .history(&[("4.0.0", "ASYNC."), ("6.2.0", "SYNC.")])
        .arguments(FLUSH_MODE)
        .with_flag(Flag::WholeDatabase),
    generic("swapdb", 3, swapdb)
        .footprint(Footprint::SwapDatabases)
        .group(Group::Server)
        .flags(&[Flag::Fast, Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("4.0.0")
        .summary("Swaps two databases.")
        .arguments(&[Argument::integer("index1"), Argument::integer("index2")])
        .operands(Operands::Databases(|args| args.iter().skip(1).collect())),
    Command::new("select", 2, select)
        .group(Group::Connection)
        .flags(&[Flag::Fast, Flag::Loading, Flag::Stale, Flag::MonitorAfter])
        .acl(&[Category::Connection])
        .summary("Selects the database of the connection.")
        .arguments(&[Argument::integer("index")])
        .operands(Operands::Databases(|args| args.iter().skip(1).collect())),
    Command::new("sort", -2, sort)
        .group(Group::Generic)
        .flags(&[Flag::DenyOom, Flag::MovableKeys, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access]),
            KeySpec::unknown(&[KeyFlag::Ro, KeyFlag::Access]),
            KeySpec::unknown(&[KeyFlag::Ow, KeyFlag::Update]),
        ])
        .acl(&[Category::Dangerous, Category::List, Category::Set, Category::SortedSet])
        .key_finder(find_sort_keys)
        .complexity("O(N+M*log(M)) with N the elements and M those returned")
        .summary("Sorts the elements of a list, a set or a sorted set, and may store the result.")
        .arguments(&[
            KEY,
            Argument::pattern("by-pattern").token("BY").optional(),
            Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
                .token("LIMIT")
                .optional(),
            Argument::pattern("get-pattern").token("GET").optional().multiple_token(),
            ORDER.optional(),
            Argument::pure_token("sorting", "ALPHA").optional(),
            Argument::key("destination", 2).token("STORE").optional(),
        ]),
    Command::new("sort_ro", -2, sort_ro)
        .group(Group::Generic)
        .flags(&[Flag::MovableKeys, Flag::ReadOnly])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access]),
            KeySpec::unknown(&[KeyFlag::Ro, KeyFlag::Access]),
        ])
        .acl(&[Category::Dangerous, Category::List, Category::Set, Category::SortedSet])
        .key_finder(find_sort_keys)
        .since("7.0.0")
        .complexity("O(N+M*log(M)) with N the elements and M those returned")
        .summary("Sorts the elements of a list, a set or a sorted set.")
        .arguments(&[
            KEY,
            Argument::pattern("by-pattern").token("BY").optional(),
            Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
                .token("LIMIT")
                .optional(),
            Argument::pattern("get-pattern").token("GET").optional().multiple_token(),
            ORDER.optional(),
            Argument::pure_token("sorting", "ALPHA").optional(),
        ]),
];
