//! The commands of the set family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, Category, Command, DataHandler, Flag, Footprint, Group, KeyFlag, KeySpec, Part,
};
use squall_store::Set;

use super::add_with_expiry::*;
use super::members::*;
use super::random::*;
use super::set_operations::*;
use crate::element_expiry::*;

const MEMBERS: Argument =
    Argument::block("members", &[Argument::integer("nummembers"), Argument::string("member").multiple()])
        .token("MEMBERS");
const CONDITION: Argument = Argument::one_of(
    "condition",
    &[Argument::keyword("NX"), Argument::keyword("XX"), Argument::keyword("GT"), Argument::keyword("LT")],
)
.optional();

const fn on_expiry(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler)
        .group(Group::Set)
        .acl(&[Category::Set])
        .since("8.12.0")
        .complexity("O(N) with N the members given")
        .arguments(&[KEY, MEMBERS])
}

const fn changing_expiry(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    const KEYS: &[KeySpec] = UPDATE;
    on_expiry(name, arity, handler).flags(&[Flag::Fast, Flag::Write]).keys(KEYS)
}

const fn reading_expiry(name: &'static str, handler: DataHandler) -> Command {
    const KEYS: &[KeySpec] = READ;
    on_expiry(name, -5, handler).flags(&[Flag::Fast, Flag::ReadOnly]).keys(KEYS)
}

const KEYS_AND_LIMIT: &[Argument] =
    &[Argument::integer("numkeys"), KEY.multiple(), Argument::integer("limit").token("LIMIT").optional()];

const fn set_command(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Set).acl(&[Category::Set])
}

const fn storing(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    const KEYS: &[KeySpec] = &[
        KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update]),
        KeySpec::rest(2, &[KeyFlag::Ro, KeyFlag::Access]),
    ];
    set_command(name, arity, handler)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(KEYS)
        .arguments(const { &[Argument::key("destination", 0), Argument::key("key", 1).multiple()] })
}

pub const COMMANDS: &[Command] = &[
    set_command("sadd", -3, sadd)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .complexity("O(N) with N the members given")
        .summary("Adds members to a set, or creates it.")
        .arguments(&[KEY, Argument::string("member").multiple()]),
    set_command("scard", 2, scard)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .complexity("O(1)")
        .summary("Returns the number of members.")
        .arguments(&[KEY]),
    set_command("sdiff", -2, |context| reply_result(context, Operation::Difference))
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .tips(&["nondeterministic_output_order"])
        .complexity("O(N) with N the members of all sets")
        .summary("Returns the difference of sets.")
        .arguments(&[KEY.multiple()]),
    set_command("sdiffcard", -3, sdiffcard)
        .flags(&[Flag::MovableKeys, Flag::ReadOnly])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .since("8.10.0")
        .complexity("O(N*M) with N the members of the first set and M the sets")
        .summary("Returns the number of members in the difference of sets.")
        .arguments(KEYS_AND_LIMIT),
    storing("sdiffstore", -3, |context| store_result(context, Operation::Difference, "sdiffstore"))
        .complexity("O(N) with N the members of all sets")
        .summary("Stores the difference of sets."),
    set_command("sinter", -2, |context| reply_result(context, Operation::Intersection))
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .tips(&["nondeterministic_output_order"])
        .complexity("O(N*M) with N the members of the smallest set and M the sets")
        .summary("Returns the intersection of sets.")
        .arguments(&[KEY.multiple()]),
    set_command("sintercard", -3, sintercard)
        .flags(&[Flag::MovableKeys, Flag::ReadOnly])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .since("7.0.0")
        .complexity("O(N*M) with N the members of the smallest set and M the sets")
        .summary("Returns the number of members in the intersection of sets.")
        .arguments(KEYS_AND_LIMIT),
    storing("sinterstore", -3, |context| store_result(context, Operation::Intersection, "sinterstore"))
        .complexity("O(N*M) with N the members of the smallest set and M the sets")
        .summary("Stores the intersection of sets."),
    set_command("sismember", 3, sismember)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .complexity("O(1)")
        .summary("Returns whether a set has a member.")
        .arguments(&[KEY, Argument::string("member")]),
    set_command("smembers", 2, smembers)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output_order"])
        .complexity("O(N) with N the members of the set")
        .summary("Returns all members.")
        .arguments(&[KEY]),
    set_command("smismember", -3, smismember)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("6.2.0")
        .complexity("O(N) with N the members given")
        .summary("Returns which of the members a set has.")
        .arguments(&[KEY, Argument::string("member").multiple()]),
    set_command("smove", 4, smove)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert]),
        ])
        .complexity("O(1)")
        .summary("Moves a member from one set to another.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::string("member"),
        ]),
    set_command("spop", -2, spop)
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .tips(&["nondeterministic_output"])
        .complexity("O(N) with N the members returned")
        .summary("Removes and returns random members.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    set_command("srandmember", -2, srandmember)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .complexity("O(N) with N the members returned")
        .summary("Returns random members.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    set_command("srem", -3, srem)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(DELETE)
        .complexity("O(N) with N the members given")
        .summary("Removes members.")
        .arguments(&[KEY, Argument::string("member").multiple()]),
    set_command("sscan", -3, sscan)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .tips(&["nondeterministic_output"])
        .since("2.8.0")
        .complexity("O(1) for each call, O(N) for a whole scan")
        .summary("Iterates over the members of a set.")
        .arguments(&[
            KEY,
            Argument::integer("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    set_command("sunion", -2, |context| reply_result(context, Operation::Union))
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .tips(&["nondeterministic_output_order"])
        .complexity("O(N) with N the members of all sets")
        .summary("Returns the union of sets.")
        .arguments(&[KEY.multiple()]),
    set_command("sunioncard", -3, sunioncard)
        .flags(&[Flag::MovableKeys, Flag::ReadOnly])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .since("8.10.0")
        .complexity("O(N*M) with N the members of all sets and M the sets")
        .summary("Returns the number of members in the union of sets.")
        .arguments(&[
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::keyword("APPROX").optional(),
            Argument::integer("limit").token("LIMIT").optional(),
        ]),
    storing("sunionstore", -3, |context| store_result(context, Operation::Union, "sunionstore"))
        .complexity("O(N) with N the members of all sets")
        .summary("Stores the union of sets."),
    changing_expiry("sexpire", -6, sexpire)
        .footprint(Footprint::Retention)
        .summary("Sets the time to live of members in seconds.")
        .arguments(&[KEY, Argument::integer("seconds"), CONDITION, MEMBERS]),
    changing_expiry("spexpire", -6, spexpire)
        .footprint(Footprint::Retention)
        .summary("Sets the time to live of members in milliseconds.")
        .arguments(&[KEY, Argument::integer("milliseconds"), CONDITION, MEMBERS]),
    changing_expiry("sexpireat", -6, sexpireat)
        .footprint(Footprint::Retention)
        .summary("Sets the expiry time of members as a Unix time in seconds.")
        .arguments(&[KEY, Argument::unix_time("unix-time-seconds"), CONDITION, MEMBERS]),
    changing_expiry("spexpireat", -6, spexpireat)
        .footprint(Footprint::Retention)
        .summary("Sets the expiry time of members as a Unix time in milliseconds.")
        .arguments(&[KEY, Argument::unix_time("unix-time-milliseconds"), CONDITION, MEMBERS]),
    reading_expiry("sttl", ttl::<Set>)
        .tips(&["nondeterministic_output"])
        .summary("Returns the time to live of members in seconds."),
    reading_expiry("spttl", pttl::<Set>)
        .tips(&["nondeterministic_output"])
        .summary("Returns the time to live of members in milliseconds."),
    reading_expiry("sexpiretime", expiretime::<Set>)
        .summary("Returns the expiry time of members as a Unix time in seconds."),
    reading_expiry("spexpiretime", pexpiretime::<Set>)
        .summary("Returns the expiry time of members as a Unix time in milliseconds."),
    changing_expiry("spersist", -5, persist::<Set>)
        .footprint(Footprint::Retention)
        .summary("Removes the expiry time of members."),
    changing_expiry("saddex", -5, saddex)
        .footprint(Footprint::Retention)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .summary("Adds members and sets their expiry times.")
        .arguments(&[
            KEY,
            Argument::one_of("condition", &[Argument::keyword("MNX"), Argument::keyword("MXX")]).optional(),
            EXPIRY_OR_KEEPTTL,
            MEMBERS,
        ]),
];
