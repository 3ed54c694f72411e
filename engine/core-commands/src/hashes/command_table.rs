//! The commands of the hash family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::sites::{Part, Sending};
use squall_dataset::table::{Argument, Category, Command, Flag, Group, KeyFlag, KeySpec};
use squall_store::Hash;

use super::fields::*;
use super::get_set_with_expiry::*;
use super::increment::*;
use super::random::*;
use super::scan::*;
use super::whole_hash::*;
use crate::element_expiry::*;

pub const COMMANDS: &[Command] = &[
    Command::on_data("hdel", -3, hdel)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Removes fields.")
        .arguments(&[Argument::key("key", 0), Argument::string("field").multiple()]),
    Command::on_data("hexists", 3, hexists)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(1)")
        .summary("Returns whether a field exists.")
        .arguments(&[Argument::key("key", 0), Argument::string("field")]),
    Command::on_data("hexpire", -6, hexpire)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets the time to live of fields in seconds.")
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
            .optional(),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hexpireat", -6, hexpireat)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets the expiry time of fields as a Unix time in seconds.")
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
            .optional(),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hexpiretime", -5, expiretime::<Hash>)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the expiry time of fields as a Unix time in seconds.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hget", 3, hget)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(1)")
        .summary("Returns the value of a field.")
        .arguments(&[Argument::key("key", 0), Argument::string("field")]),
    Command::on_data("hgetall", 2, hgetall)
        .group(Group::Hash)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output_order"])
        .since("2.0.0")
        .complexity("O(N) with N the fields of the hash")
        .summary("Returns all fields and their values.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("hgetdel", -5, hgetdel)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .acl(&[Category::Hash])
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of fields and removes them.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hgetex", -5, hgetex)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of fields and sets or removes their expiry times.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::one_of(
                "expiration",
                &[
                    Argument::integer("seconds").token("EX"),
                    Argument::integer("milliseconds").token("PX"),
                    Argument::unix_time("unix-time-seconds").token("EXAT"),
                    Argument::unix_time("unix-time-milliseconds").token("PXAT"),
                    Argument::pure_token("persist", "PERSIST"),
                ],
            )
            .optional(),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hincrby", 4, hincrby)
        .sending(Sending::Within(Part::Number(Some(2))))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(1)")
        .summary("Increments the integer in a field; a missing field counts as zero.")
        .arguments(&[Argument::key("key", 0), Argument::string("field"), Argument::integer("increment")]),
    Command::on_data("hincrbyfloat", 4, hincrbyfloat)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("2.6.0")
        .complexity("O(1)")
        .summary("Increments the floating-point number in a field; a missing field counts as zero.")
        .arguments(&[Argument::key("key", 0), Argument::string("field"), Argument::double("increment")]),
    Command::on_data("hkeys", 2, hkeys)
        .group(Group::Hash)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output_order"])
        .since("2.0.0")
        .complexity("O(N) with N the fields of the hash")
        .summary("Returns all fields.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("hlen", 2, hlen)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(1)")
        .summary("Returns the number of fields.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("hmget", -3, hmget)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of several fields.")
        .arguments(&[Argument::key("key", 0), Argument::string("field").multiple()]),
    Command::on_data("hmset", -4, hmset)
        .sending(Sending::Within(Part::Pairs))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .deprecated("4.0.0", "`HSET` with multiple field-value pairs")
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block("data", &[Argument::string("field"), Argument::string("value")]).multiple(),
        ]),
    Command::on_data("hpersist", -5, persist::<Hash>)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Removes the expiry times of fields.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hpexpire", -6, hpexpire)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets the time to live of fields in milliseconds.")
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
            .optional(),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hpexpireat", -6, hpexpireat)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets the expiry time of fields as a Unix time in milliseconds.")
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
            .optional(),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hpexpiretime", -5, pexpiretime::<Hash>)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the expiry time of fields as a Unix time in milliseconds.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hpttl", -5, pttl::<Hash>)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output"])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the time to live of fields in milliseconds.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hrandfield", -2, hrandfield)
        .group(Group::Hash)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output"])
        .since("6.2.0")
        .complexity("O(N) with N the fields returned")
        .summary("Returns random fields.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "options",
                &[Argument::integer("count"), Argument::pure_token("withvalues", "WITHVALUES").optional()],
            )
            .optional(),
        ]),
    Command::on_data("hscan", -3, hscan)
        .group(Group::Hash)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output"])
        .since("2.8.0")
        .complexity("O(1) for each call, O(N) for a whole scan")
        .summary("Iterates over fields and their values.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::pure_token("novalues", "NOVALUES").optional(),
        ]),
    Command::on_data("hset", -4, hset)
        .sending(Sending::Within(Part::Pairs))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block("data", &[Argument::string("field"), Argument::string("value")]).multiple(),
        ]),
    Command::on_data("hsetex", -6, hsetex)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::Hash])
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values and sets their expiry times.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::one_of(
                "key-condition",
                &[Argument::pure_token("nx", "NX"), Argument::pure_token("xx", "XX")],
            )
            .optional(),
            Argument::one_of(
                "condition",
                &[Argument::pure_token("fnx", "FNX"), Argument::pure_token("fxx", "FXX")],
            )
            .optional(),
            Argument::one_of(
                "expiration",
                &[
                    Argument::integer("seconds").token("EX"),
                    Argument::integer("milliseconds").token("PX"),
                    Argument::unix_time("unix-time-seconds").token("EXAT"),
                    Argument::unix_time("unix-time-milliseconds").token("PXAT"),
                    Argument::pure_token("keepttl", "KEEPTTL"),
                ],
            )
            .optional(),
            Argument::block(
                "fields",
                &[
                    Argument::integer("numfields"),
                    Argument::block("data", &[Argument::string("field"), Argument::string("value")])
                        .multiple(),
                ],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hsetnx", 4, hsetnx)
        .sending(Sending::Within(Part::Named))
        .group(Group::Hash)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::Hash])
        .since("2.0.0")
        .complexity("O(1)")
        .summary("Sets a field if it does not exist.")
        .arguments(&[Argument::key("key", 0), Argument::string("field"), Argument::string("value")]),
    Command::on_data("hstrlen", 3, hstrlen)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .acl(&[Category::Hash])
        .since("3.2.0")
        .complexity("O(1)")
        .summary("Returns the length of the value of a field.")
        .arguments(&[Argument::key("key", 0), Argument::string("field")]),
    Command::on_data("httl", -5, ttl::<Hash>)
        .group(Group::Hash)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output"])
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the time to live of fields in seconds.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::block(
                "fields",
                &[Argument::integer("numfields"), Argument::string("field").multiple()],
            )
            .token("FIELDS"),
        ]),
    Command::on_data("hvals", 2, hvals)
        .group(Group::Hash)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::Hash])
        .tips(&["nondeterministic_output_order"])
        .since("2.0.0")
        .complexity("O(N) with N the fields of the hash")
        .summary("Returns all values.")
        .arguments(&[Argument::key("key", 0)]),
];
