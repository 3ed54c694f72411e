//! The commands of the generic family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::sites::{Part, Sending};

use super::databases::*;
use super::dump::*;
use super::expire::*;
use super::keys::*;
use super::object::*;
use super::rename_and_copy::*;
use super::sort::*;
use crate::table::{Argument, Category, Command, Flag, Group, KeyFlag, KeySpec, Operands};

pub const COMMANDS: &[Command] = &[
    Command::on_data("copy", -3, copy)
        .group(Group::Generic)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update]),
        ])
        .acl(&[Category::Keyspace])
        .since("6.2.0")
        .complexity("O(N) with N the size of the value")
        .summary("Copies a value to another key.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::integer("destination-db").token("DB").optional(),
            Argument::pure_token("replace", "REPLACE").optional(),
        ])
        .operands(Operands::Databases(database_of_copy)),
    Command::on_data("del", -2, del)
        .group(Group::Generic)
        .flags(&[Flag::Write])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Rm, KeyFlag::Delete])])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("1.0.0")
        .complexity("O(N) with N the number of keys, and M for each value of M elements")
        .summary("Deletes keys.")
        .arguments(&[Argument::key("key", 0).multiple()]),
    Command::on_data("dump", 2, dump)
        .group(Group::Generic)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Keyspace])
        .tips(&["nondeterministic_output"])
        .since("2.6.0")
        .complexity("O(N) with N the size of the value")
        .summary("Returns a value in its serialised form.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("exists", -2, exists)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro])])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("1.0.0")
        .complexity("O(N) with N the number of keys")
        .summary("Returns how many of the keys exist.")
        .history(&[("3.0.3", "Several keys.")])
        .arguments(&[Argument::key("key", 0).multiple()]),
    Command::on_data("expire", -3, expire)
        .sending(Sending::Within(Part::Expiry))
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Sets the time to live of a key in seconds.")
        .history(&[("7.0.0", "NX, XX, GT and LT.")])
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("seconds"),
            Argument::one_of(
                "condition",
                &[
                    Argument::pure_token("nx", "NX"),
                    Argument::pure_token("xx", "XX"),
                    Argument::pure_token("gt", "GT"),
                    Argument::pure_token("lt", "LT"),
                ],
            )
            .since("7.0.0")
            .optional(),
        ]),
    Command::on_data("expireat", -3, expireat)
        .sending(Sending::Within(Part::Expiry))
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("1.2.0")
        .complexity("O(1)")
        .summary("Sets the expiry time of a key as a Unix time in seconds.")
        .history(&[("7.0.0", "NX, XX, GT and LT.")])
        .arguments(&[
            Argument::key("key", 0),
            Argument::unix_time("unix-time-seconds"),
            Argument::one_of(
                "condition",
                &[
                    Argument::pure_token("nx", "NX"),
                    Argument::pure_token("xx", "XX"),
                    Argument::pure_token("gt", "GT"),
                    Argument::pure_token("lt", "LT"),
                ],
            )
            .since("7.0.0")
            .optional(),
        ]),
    Command::on_data("expiretime", 2, expiretime)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Keyspace])
        .since("7.0.0")
        .complexity("O(1)")
        .summary("Returns the expiry time of a key as a Unix time in seconds.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("keys", 2, keys)
        .group(Group::Generic)
        .flags(&[Flag::ReadOnly])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "nondeterministic_output_order"])
        .since("1.0.0")
        .complexity("O(N) with N the number of keys in the database")
        .summary("Returns all keys that match a pattern.")
        .arguments(&[Argument::pattern("pattern")])
        .with_flag(Flag::WholeDatabase),
    super::migrate::MIGRATE,
    Command::on_data("move", 3, move_key)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Moves a key to another database.")
        .arguments(&[Argument::key("key", 0), Argument::integer("db")])
        .operands(Operands::Databases(|args| args.get(2).into_iter().collect())),
    Command::container(
        "object",
        &[
            Command::on_data("encoding", 3, encoding)
                .group(Group::Generic)
                .flags(&[Flag::ReadOnly])
                .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
                .acl(&[Category::Keyspace])
                .tips(&["nondeterministic_output"])
                .since("2.2.3")
                .complexity("O(1)")
                .summary("Returns the encoding of a value.")
                .arguments(&[Argument::key("key", 0)]),
            Command::on_data("freq", 3, frequency)
                .group(Group::Generic)
                .flags(&[Flag::ReadOnly])
                .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
                .acl(&[Category::Keyspace])
                .tips(&["nondeterministic_output"])
                .since("4.0.0")
                .complexity("O(1)")
                .summary("Returns how often a key is accessed, on a logarithmic scale.")
                .arguments(&[Argument::key("key", 0)]),
            Command::on_data("help", 2, help)
                .group(Group::Generic)
                .flags(&[Flag::Loading, Flag::Stale])
                .acl(&[Category::Keyspace])
                .since("6.2.0")
                .complexity("O(1)")
                .summary("Describes the subcommands."),
            Command::on_data("idletime", 3, idle_time)
                .group(Group::Generic)
                .flags(&[Flag::ReadOnly])
                .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
                .acl(&[Category::Keyspace])
                .tips(&["nondeterministic_output"])
                .since("2.2.3")
                .complexity("O(1)")
                .summary("Returns how long ago a key was last accessed.")
                .arguments(&[Argument::key("key", 0)]),
            Command::on_data("refcount", 3, reference_count)
                .group(Group::Generic)
                .flags(&[Flag::ReadOnly])
                .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
                .acl(&[Category::Keyspace])
                .tips(&["nondeterministic_output"])
                .since("2.2.3")
                .complexity("O(1)")
                .summary("Returns how many references a value has.")
                .arguments(&[Argument::key("key", 0)]),
        ],
    )
    .group(Group::Generic)
    .since("2.2.3")
    .summary("Information about how a value is stored."),
    Command::on_data("persist", 2, persist)
        .sending(Sending::Within(Part::Expiry))
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("2.2.0")
        .complexity("O(1)")
        .summary("Removes the expiry time of a key.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("pexpire", -3, pexpire)
        .sending(Sending::Within(Part::Expiry))
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("2.6.0")
        .complexity("O(1)")
        .summary("Sets the time to live of a key in milliseconds.")
        .history(&[("7.0.0", "NX, XX, GT and LT.")])
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("milliseconds"),
            Argument::one_of(
                "condition",
                &[
                    Argument::pure_token("nx", "NX"),
                    Argument::pure_token("xx", "XX"),
                    Argument::pure_token("gt", "GT"),
                    Argument::pure_token("lt", "LT"),
                ],
            )
            .since("7.0.0")
            .optional(),
        ]),
    Command::on_data("pexpireat", -3, pexpireat)
        .sending(Sending::Within(Part::Expiry))
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Keyspace])
        .since("2.6.0")
        .complexity("O(1)")
        .summary("Sets the expiry time of a key as a Unix time in milliseconds.")
        .history(&[("7.0.0", "NX, XX, GT and LT.")])
        .arguments(&[
            Argument::key("key", 0),
            Argument::unix_time("unix-time-milliseconds"),
            Argument::one_of(
                "condition",
                &[
                    Argument::pure_token("nx", "NX"),
                    Argument::pure_token("xx", "XX"),
                    Argument::pure_token("gt", "GT"),
                    Argument::pure_token("lt", "LT"),
                ],
            )
            .since("7.0.0")
            .optional(),
        ]),
    Command::on_data("pexpiretime", 2, pexpiretime)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Keyspace])
        .since("7.0.0")
        .complexity("O(1)")
        .summary("Returns the expiry time of a key as a Unix time in milliseconds.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("pttl", 2, pttl)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Keyspace])
        .tips(&["nondeterministic_output"])
        .since("2.6.0")
        .complexity("O(1)")
        .summary("Returns the time to live of a key in milliseconds.")
        .history(&[("2.8.0", "The reply -2.")])
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("randomkey", 1, randomkey)
        .group(Group::Generic)
        .flags(&[Flag::ReadOnly])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:special", "nondeterministic_output"])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Returns a random key.")
        .with_flag(Flag::WholeDatabase),
    Command::on_data("rename", 3, rename)
        .group(Group::Generic)
        .flags(&[Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update]),
        ])
        .acl(&[Category::Keyspace])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Renames a key, and replaces an existing key.")
        .history(&[("3.2.0", "The two names may be equal.")])
        .arguments(&[Argument::key("key", 0), Argument::key("newkey", 1)]),
    Command::on_data("renamenx", 3, renamenx)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Insert]),
        ])
        .acl(&[Category::Keyspace])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Renames a key if the new name does not exist.")
        .history(&[("3.2.0", "The two names may be equal.")])
        .arguments(&[Argument::key("key", 0), Argument::key("newkey", 1)]),
    Command::on_data("restore", -4, restore)
        .group(Group::Generic)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("2.6.0")
        .complexity("O(N) with N the size of the value")
        .summary("Creates a key from a serialised value.")
        .history(&[("3.0.0", "REPLACE."), ("5.0.0", "ABSTTL, IDLETIME and FREQ.")])
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("ttl"),
            Argument::string("serialized-value"),
            Argument::pure_token("replace", "REPLACE").since("3.0.0").optional(),
            Argument::pure_token("absttl", "ABSTTL").since("5.0.0").optional(),
            Argument::integer("seconds").token("IDLETIME").since("5.0.0").optional(),
            Argument::integer("frequency").token("FREQ").since("5.0.0").optional(),
        ]),
    Command::on_data("restore-asking", -4, restore)
        .group(Group::Generic)
        .flags(&[Flag::Asking, Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("3.0.0")
        .complexity("O(N) with N the size of the value")
        .summary("RESTORE for keys of slots that are being imported.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("ttl"),
            Argument::string("serialized-value"),
            Argument::pure_token("replace", "REPLACE").since("3.0.0").optional(),
            Argument::pure_token("absttl", "ABSTTL").since("5.0.0").optional(),
            Argument::integer("seconds").token("IDLETIME").since("5.0.0").optional(),
            Argument::integer("frequency").token("FREQ").since("5.0.0").optional(),
        ]),
    Command::on_data("scan", -2, scan)
        .group(Group::Generic)
        .flags(&[Flag::ReadOnly])
        .acl(&[Category::Keyspace])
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
    Command::on_data("touch", -2, touch)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro])])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("3.2.1")
        .complexity("O(N) with N the number of keys")
        .summary("Updates the access time of keys, and returns how many exist.")
        .arguments(&[Argument::key("key", 0).multiple()]),
    Command::on_data("ttl", 2, ttl)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Keyspace])
        .tips(&["nondeterministic_output"])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Returns the time to live of a key in seconds.")
        .history(&[("2.8.0", "The reply -2.")])
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("type", 2, type_of)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .acl(&[Category::Keyspace])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Returns the type of a value.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("unlink", -2, unlink)
        .group(Group::Generic)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Rm, KeyFlag::Delete])])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .since("4.0.0")
        .complexity("O(1) for each key")
        .summary("Deletes keys, and frees their memory later.")
        .arguments(&[Argument::key("key", 0).multiple()]),
    Command::on_data("dbsize", 1, dbsize)
        .group(Group::Server)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .acl(&[Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:agg_sum"])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Returns the number of keys in the database.")
        .with_flag(Flag::WholeDatabase),
    Command::new("flushall", -1, flushall)
        .sending(Sending::FlushAll)
        .group(Group::Server)
        .flags(&[Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .since("1.0.0")
        .complexity("O(N) with N the number of keys")
        .summary("Removes all keys of all databases.")
        .history(&[("4.0.0", "ASYNC."), ("6.2.0", "SYNC.")])
        .arguments(&[Argument::one_of(
            "async",
            &[
                Argument::pure_token("async", "ASYNC").since("4.0.0"),
                Argument::pure_token("sync", "SYNC").since("6.2.0"),
            ],
        )
        .optional()])
        .with_flag(Flag::AllDatabases),
    Command::on_data("flushdb", -1, flushdb)
        .sending(Sending::Flush)
        .group(Group::Server)
        .flags(&[Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .since("1.0.0")
        .complexity("O(N) with N the number of keys")
        .summary("Removes all keys of the database.")
        .history(&[("4.0.0", "ASYNC."), ("6.2.0", "SYNC.")])
        .arguments(&[Argument::one_of(
            "async",
            &[
                Argument::pure_token("async", "ASYNC").since("4.0.0"),
                Argument::pure_token("sync", "SYNC").since("6.2.0"),
            ],
        )
        .optional()])
        .with_flag(Flag::WholeDatabase),
    Command::on_data("swapdb", 3, swapdb)
        .sending(Sending::Refused("other sites' writes may be on their way"))
        .group(Group::Server)
        .flags(&[Flag::Fast, Flag::Write])
        .acl(&[Category::Dangerous, Category::Keyspace])
        .since("4.0.0")
        .complexity("O(1)")
        .summary("Swaps two databases.")
        .arguments(&[Argument::integer("index1"), Argument::integer("index2")])
        .with_flag(Flag::SwapsDatabases)
        .operands(Operands::Databases(|args| args.iter().skip(1).collect())),
    Command::new("select", 2, select)
        .group(Group::Connection)
        .flags(&[Flag::Fast, Flag::Loading, Flag::Stale, Flag::MonitorAfter])
        .acl(&[Category::Connection])
        .since("1.0.0")
        .complexity("O(1)")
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
        .since("1.0.0")
        .complexity("O(N+M*log(M)) with N the elements and M those returned")
        .summary("Sorts the elements of a list, a set or a sorted set, and may store the result.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::pattern("by-pattern").token("BY").optional(),
            Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
                .token("LIMIT")
                .optional(),
            Argument::pattern("get-pattern").token("GET").optional().multiple_token(),
            Argument::one_of(
                "order",
                &[Argument::pure_token("asc", "ASC"), Argument::pure_token("desc", "DESC")],
            )
            .optional(),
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
            Argument::key("key", 0),
            Argument::pattern("by-pattern").token("BY").optional(),
            Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
                .token("LIMIT")
                .optional(),
            Argument::pattern("get-pattern").token("GET").optional().multiple_token(),
            Argument::one_of(
                "order",
                &[Argument::pure_token("asc", "ASC"), Argument::pure_token("desc", "DESC")],
            )
            .optional(),
            Argument::pure_token("sorting", "ALPHA").optional(),
        ]),
];
