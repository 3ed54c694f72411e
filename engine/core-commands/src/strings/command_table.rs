//! The commands of the string family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, BeginSearch, Category, Command, DataHandler, FindKeys, Flag, Footprint, Group, KeyFlag,
    KeySpec, Part,
};

use super::condition::*;
use super::get::*;
use super::increx::*;
use super::lcs::*;
use super::modify::*;
use super::mset::*;
use super::set::*;
use crate::expire_options::TimeUnit;

const PAIRS: &[Argument] = &[Argument::block("key_value", &[KEY, Argument::string("value")]).multiple()];

const fn string(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::String).acl(&[Category::String])
}

const fn updating(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    string(name, arity, handler).flags(&[Flag::DenyOom, Flag::Fast, Flag::Write]).keys(READ_UPDATE)
}

pub const COMMANDS: &[Command] = &[
    string("append", 3, append)
        .footprint(Footprint::Within(Part::Suffix))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .since("2.0.0")
        .complexity("O(N) with N the bytes appended, amortised")
        .summary("Appends bytes to a string, or creates it.")
        .arguments(&[KEY, Argument::string("value")]),
    updating("decr", 2, |context| add(context, -1))
        .footprint(Footprint::Within(Part::Counter(None, -1)))
        .summary("Decrements an integer by one; a missing key counts as zero.")
        .arguments(&[KEY]),
    updating("decrby", 3, decrby)
        .footprint(Footprint::Within(Part::Counter(None, -1)))
        .summary("Decrements an integer by a number; a missing key counts as zero.")
        .arguments(&[KEY, Argument::integer("decrement")]),
    string("delex", -2, delex)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete, KeyFlag::VariableFlags])])
        .key_finder(keys_of_delex)
        .since("8.4.0")
        .complexity("O(1), or O(N) with N the length of the string for IFDEQ and IFDNE")
        .summary("Deletes a key if its value meets a condition.")
        .arguments(&[
            KEY,
            Argument::one_of(
                "condition",
                &[
                    Argument::string("ifeq-value").token("IFEQ"),
                    Argument::string("ifne-value").token("IFNE"),
                    Argument::string("ifdeq-digest").token("IFDEQ"),
                    Argument::string("ifdne-digest").token("IFDNE"),
                ],
            )
            .optional(),
        ]),
    string("delifeq", 3, delifeq)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rm, KeyFlag::Delete])])
        .since("8.4.0")
        .complexity("O(N) with N the length of the string")
        .summary("Deletes a key if it holds the given string.")
        .arguments(&[KEY, Argument::string("value")]),
    string("digest", 2, digest)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("8.4.0")
        .complexity("O(N) with N the length of the string")
        .summary("Returns the digest of a string.")
        .arguments(&[KEY]),
    string("get", 2, get)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .summary("Returns a string.")
        .arguments(&[KEY]),
    string("getdel", 2, getdel)
        .footprint(Footprint::Delete)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .since("6.2.0")
        .summary("Returns a string and deletes its key.")
        .arguments(&[KEY]),
    string("getex", -2, getex)
        .footprint(Footprint::Within(Part::Expiry))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .since("6.2.0")
        .summary("Returns a string and sets or removes its expiry time.")
        .arguments(&[KEY, EXPIRY_OR_PERSIST]),
    string("getrange", 4, getrange)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .since("2.4.0")
        .complexity("O(N) with N the bytes returned")
        .summary("Returns a part of a string.")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("end")]),
    updating("getset", 3, getset)
        .summary("Sets a string and returns its old value.")
        .deprecated("6.2.0", "`SET` with `GET`")
        .arguments(&[KEY, Argument::string("value")]),
    updating("incr", 2, |context| add(context, 1))
        .footprint(Footprint::Within(Part::Counter(None, 1)))
        .summary("Increments an integer by one; a missing key counts as zero.")
        .arguments(&[KEY]),
    updating("incrby", 3, incrby)
        .footprint(Footprint::Within(Part::Counter(None, 1)))
        .summary("Increments an integer by a number; a missing key counts as zero.")
        .arguments(&[KEY, Argument::integer("increment")]),
    updating("incrbyfloat", 3, incrbyfloat)
        .footprint(Footprint::Within(Part::Float(None)))
        .since("2.6.0")
        .summary("Increments a floating-point number; a missing key counts as zero.")
        .arguments(&[KEY, Argument::double("increment")]),
    updating("increx", -2, increx)
        .footprint(Footprint::Within(Part::Number(None)))
        .footprint_finder(increx_footprint)
        .since("8.8.0")
        .summary("Adds to a number within bounds, and sets its expiry time.")
        .arguments(&[
            KEY,
            Argument::one_of(
                "increment",
                &[Argument::double("float").token("BYFLOAT"), Argument::integer("integer").token("BYINT")],
            )
            .optional(),
            Argument::double("lowerbound").token("LBOUND").optional(),
            Argument::double("upperbound").token("UBOUND").optional(),
            Argument::keyword("SATURATE").optional(),
            EXPIRY_OR_PERSIST,
            Argument::keyword("ENX").optional(),
        ]),
    string("lcs", -3, lcs)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::new(
            BeginSearch::Index(1),
            FindKeys::Range { last: 1, step: 1, limit: 0 },
            &[KeyFlag::Ro, KeyFlag::Access],
        )])
        .since("7.0.0")
        .complexity("O(N*M) with N and M the lengths of both strings")
        .summary("Finds the longest common subsequence of two strings.")
        .arguments(&[
            Argument::key("key1", 0),
            Argument::key("key2", 0),
            Argument::keyword("LEN").optional(),
            Argument::keyword("IDX").optional(),
            Argument::integer("len").token("MINMATCHLEN").optional(),
            Argument::keyword("WITHMATCHLEN").optional(),
        ]),
    string("mget", -2, mget)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .tips(&["request_policy:multi_shard"])
        .complexity("O(N) with N the number of keys")
        .summary("Returns several strings.")
        .arguments(&[KEY.multiple()]),
    string("mset", -3, mset)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::every(1, 2, &[KeyFlag::Ow, KeyFlag::Update])])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"])
        .since("1.0.1")
        .complexity("O(N) with N the number of keys")
        .summary("Sets several strings at once.")
        .arguments(PAIRS),
    string("msetex", -4, msetex)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::new(
            BeginSearch::Index(1),
            FindKeys::Keynum { count_index: 0, first: 1, step: 2 },
            &[KeyFlag::Ow, KeyFlag::Update],
        )])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"])
        .since("8.4.0")
        .complexity("O(N) with N the number of keys")
        .summary("Sets several strings at once, with one expiry time for all.")
        .arguments(&[
            Argument::integer("numkeys"),
            Argument::block("data", &[KEY, Argument::string("value")]).multiple(),
            Argument::one_of("condition", NX_OR_XX).optional(),
            EXPIRY_OR_KEEPTTL,
        ]),
    string("msetnx", -3, msetnx)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::every(1, 2, &[KeyFlag::Ow, KeyFlag::Insert])])
        .since("1.0.1")
        .complexity("O(N) with N the number of keys")
        .summary("Sets several strings at once, if none of their keys exists.")
        .arguments(PAIRS),
    string("psetex", 4, |context| set_until(context, TimeUnit::Milliseconds, "psetex"))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .since("2.6.0")
        .summary("Sets a string and its time to live in milliseconds.")
        .deprecated("2.6.12", "`SET` with `PX`")
        .arguments(&[KEY, Argument::integer("milliseconds"), Argument::string("value")]),
    string("set", -3, set)
        .footprint(Footprint::Set)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update, KeyFlag::VariableFlags])])
        .key_finder(keys_of_set)
        .summary("Sets a string, and replaces any existing value.")
        .history(&[
            ("2.6.12", "EX, PX, NX and XX."),
            ("6.0.0", "KEEPTTL."),
            ("6.2.0", "GET, EXAT and PXAT."),
            ("7.0.0", "NX and GET may be combined."),
            ("8.4.0", "IFEQ, IFNE, IFDEQ and IFDNE."),
        ])
        .arguments(&[
            KEY,
            Argument::string("value"),
            Argument::one_of(
                "condition",
                &[
                    Argument::keyword("NX"),
                    Argument::keyword("XX"),
                    Argument::string("ifeq-value").token("IFEQ").since("8.4.0"),
                    Argument::string("ifne-value").token("IFNE").since("8.4.0"),
                    Argument::string("ifdeq-digest").token("IFDEQ").since("8.4.0"),
                    Argument::string("ifdne-digest").token("IFDNE").since("8.4.0"),
                ],
            )
            .since("2.6.12")
            .optional(),
            Argument::keyword("GET").since("6.2.0").optional(),
            Argument::one_of(
                "expiration",
                &[
                    Argument::integer("seconds").token("EX").since("2.6.12"),
                    Argument::integer("milliseconds").token("PX").since("2.6.12"),
                    Argument::unix_time("unix-time-seconds").token("EXAT").since("6.2.0"),
                    Argument::unix_time("unix-time-milliseconds").token("PXAT").since("6.2.0"),
                    Argument::keyword("KEEPTTL").since("6.0.0"),
                ],
            )
            .optional(),
        ]),
    string("setex", 4, |context| set_until(context, TimeUnit::Seconds, "setex"))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update])])
        .since("2.0.0")
        .summary("Sets a string and its time to live in seconds.")
        .deprecated("2.6.12", "`SET` with `EX`")
        .arguments(&[KEY, Argument::integer("seconds"), Argument::string("value")]),
    string("setnx", 3, setnx)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Insert])])
        .summary("Sets a string if its key does not exist.")
        .deprecated("2.6.12", "`SET` with `NX`")
        .arguments(&[KEY, Argument::string("value")]),
    string("setrange", 4, setrange)
        .footprint(Footprint::Within(Part::Bytes))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(UPDATE)
        .since("2.2.0")
        .complexity("O(N) with N the bytes written, and those that lengthen the string")
        .summary("Overwrites a part of a string, and extends it with zeros if needed.")
        .arguments(&[KEY, Argument::integer("offset"), Argument::string("value")]),
    string("strlen", 2, strlen)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .since("2.2.0")
        .summary("Returns the length of a string.")
        .arguments(&[KEY]),
    string("substr", 4, super::get::substr)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .complexity("O(N) with N the bytes returned")
        .summary("Returns a part of a string.")
        .deprecated("2.0.0", "`GETRANGE`")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("end")]),
];
