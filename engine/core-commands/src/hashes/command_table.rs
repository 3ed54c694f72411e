//! The commands of the hash family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, Category, Command, DataHandler, Flag, Footprint, Group, KeyFlag, KeySpec, Part,
};
use squall_store::Hash;

use super::fields::*;
use super::get_set_with_expiry::*;
use super::increment::*;
use super::random::*;
use super::scan::*;
use super::whole_hash::*;
use crate::element_expiry::*;

const FIELDS: Argument =
    Argument::block("fields", &[Argument::integer("numfields"), Argument::string("field").multiple()])
        .token("FIELDS");
const KEY_AND_FIELDS: &[Argument] = &[KEY, FIELDS];
const KEY_AND_PAIRS: &[Argument] =
    &[KEY, Argument::block("data", &[Argument::string("field"), Argument::string("value")]).multiple()];

const fn hash(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Hash).acl(&[Category::Hash])
}

const fn changing_expiry(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    hash(name, arity, handler)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
}

const fn reading_expiry(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    hash(name, arity, handler)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("7.4.0")
        .complexity("O(N) with N the fields given")
        .arguments(KEY_AND_FIELDS)
}

const fn reading_all(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    hash(name, arity, handler)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output_order"])
        .since("2.0.0")
        .complexity("O(N) with N the fields of the hash")
        .arguments(&[KEY])
}

pub const COMMANDS: &[Command] = &[
    hash("hdel", -3, hdel)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(DELETE)
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Removes fields.")
        .arguments(&[KEY, Argument::string("field").multiple()]),
    hash("hexists", 3, hexists)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .since("2.0.0")
        .summary("Returns whether a field exists.")
        .arguments(&[KEY, Argument::string("field")]),
    changing_expiry("hexpire", -6, hexpire)
        .summary("Sets the time to live of fields in seconds.")
        .arguments(&[KEY, Argument::integer("seconds"), EXPIRY_CONDITION.optional(), FIELDS]),
    changing_expiry("hexpireat", -6, hexpireat)
        .summary("Sets the expiry time of fields as a Unix time in seconds.")
        .arguments(&[KEY, Argument::unix_time("unix-time-seconds"), EXPIRY_CONDITION.optional(), FIELDS]),
    reading_expiry("hexpiretime", -5, expiretime::<Hash>)
        .summary("Returns the expiry time of fields as a Unix time in seconds."),
    hash("hget", 3, hget)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("2.0.0")
        .summary("Returns the value of a field.")
        .arguments(&[KEY, Argument::string("field")]),
    reading_all("hgetall", 2, |context| read_whole(context, Shown::Both))
        .summary("Returns all fields and their values."),
    hash("hgetdel", -5, hgetdel)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of fields and removes them.")
        .arguments(KEY_AND_FIELDS),
    hash("hgetex", -5, hgetex)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of fields and sets or removes their expiry times.")
        .arguments(&[KEY, EXPIRY_OR_PERSIST, FIELDS]),
    hash("hincrby", 4, hincrby)
        .footprint(Footprint::Within(Part::Counter(Some(2), 1)))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .since("2.0.0")
        .summary("Increments the integer in a field; a missing field counts as zero.")
        .arguments(&[KEY, Argument::string("field"), Argument::integer("increment")]),
    hash("hincrbyfloat", 4, hincrbyfloat)
        .footprint(Footprint::Within(Part::Float(Some(2))))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .since("2.6.0")
        .summary("Increments the floating-point number in a field; a missing field counts as zero.")
        .arguments(&[KEY, Argument::string("field"), Argument::double("increment")]),
    reading_all("hkeys", 2, |context| read_whole(context, Shown::Fields)).summary("Returns all fields."),
    hash("hlen", 2, hlen)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .since("2.0.0")
        .summary("Returns the number of fields.")
        .arguments(&[KEY]),
    hash("hmget", -3, hmget)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Returns the values of several fields.")
        .arguments(&[KEY, Argument::string("field").multiple()]),
    hash("hmset", -4, hmset)
        .footprint(Footprint::Within(Part::Pairs))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .deprecated("4.0.0", "`HSET` with multiple field-value pairs")
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values.")
        .arguments(KEY_AND_PAIRS),
    changing_expiry("hpersist", -5, persist::<Hash>)
        .summary("Removes the expiry times of fields.")
        .arguments(KEY_AND_FIELDS),
    changing_expiry("hpexpire", -6, hpexpire)
        .summary("Sets the time to live of fields in milliseconds.")
        .arguments(&[KEY, Argument::integer("milliseconds"), EXPIRY_CONDITION.optional(), FIELDS]),
    changing_expiry("hpexpireat", -6, hpexpireat)
        .summary("Sets the expiry time of fields as a Unix time in milliseconds.")
        .arguments(&[
            KEY,
            Argument::unix_time("unix-time-milliseconds"),
            EXPIRY_CONDITION.optional(),
            FIELDS,
        ]),
    reading_expiry("hpexpiretime", -5, pexpiretime::<Hash>)
        .summary("Returns the expiry time of fields as a Unix time in milliseconds."),
    reading_expiry("hpttl", -5, pttl::<Hash>)
        .tips(&["nondeterministic_output"])
        .summary("Returns the time to live of fields in milliseconds."),
    hash("hrandfield", -2, hrandfield)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .since("6.2.0")
        .complexity("O(N) with N the fields returned")
        .summary("Returns random fields.")
        .arguments(&[
            KEY,
            Argument::block(
                "options",
                &[Argument::integer("count"), Argument::keyword("WITHVALUES").optional()],
            )
            .optional(),
        ]),
    hash("hscan", -3, hscan)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .since("2.8.0")
        .complexity("O(1) for each call, O(N) for a whole scan")
        .summary("Iterates over fields and their values.")
        .arguments(&[
            KEY,
            Argument::integer("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::keyword("NOVALUES").optional(),
        ]),
    hash("hset", -4, hset)
        .footprint(Footprint::Within(Part::Pairs))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .since("2.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values.")
        .arguments(KEY_AND_PAIRS),
    hash("hsetex", -6, hsetex)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .since("8.0.0")
        .complexity("O(N) with N the fields given")
        .summary("Sets fields to values and sets their expiry times.")
        .arguments(&[
            KEY,
            Argument::one_of("key-condition", NX_OR_XX).optional(),
            Argument::one_of("condition", &[Argument::keyword("FNX"), Argument::keyword("FXX")]).optional(),
            EXPIRY_OR_KEEPTTL,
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
    hash("hsetnx", 4, hsetnx)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .since("2.0.0")
        .summary("Sets a field if it does not exist.")
        .arguments(&[KEY, Argument::string("field"), Argument::string("value")]),
    hash("hstrlen", 3, hstrlen)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .since("3.2.0")
        .summary("Returns the length of the value of a field.")
        .arguments(&[KEY, Argument::string("field")]),
    reading_expiry("httl", -5, ttl::<Hash>)
        .tips(&["nondeterministic_output"])
        .summary("Returns the time to live of fields in seconds."),
    reading_all("hvals", 2, |context| read_whole(context, Shown::Values)).summary("Returns all values."),
];
