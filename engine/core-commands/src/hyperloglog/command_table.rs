//! The commands of the HyperLogLog family, as data.

use squall_dataset::table::{Argument, Category, Command, Flag, Footprint, Group, KeyFlag, KeySpec, Part};

use super::commands::*;

const fn hyperloglog(name: &'static str, arity: i32, handler: squall_dataset::table::DataHandler) -> Command {
    Command::on_data(name, arity, handler)
        .group(Group::HyperLogLog)
        .acl(&[Category::HyperLogLog])
        .since("2.8.9")
}

pub const COMMANDS: &[Command] = &[
    hyperloglog("pfadd", -2, pfadd)
        .footprint(Footprint::Within(Part::Registers))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .complexity("O(1) for each element")
        .summary("Adds elements to a HyperLogLog, or creates it.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").optional().multiple()]),
    hyperloglog("pfcount", -2, pfcount)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Rw, KeyFlag::Access])])
        .complexity("O(1) for one key, whose cardinality is remembered; O(N) for N keys")
        .summary("Returns the approximate number of different elements in HyperLogLogs.")
        .arguments(&[Argument::key("key", 0).multiple()])
        .with_flag(Flag::PausedWithWrites),
    hyperloglog("pfdebug", 3, pfdebug)
        .footprint(Footprint::Within(Part::Registers))
        .flags(&[Flag::Admin, Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Access])])
        .complexity("N/A")
        .summary("Inspects a HyperLogLog, for tests.")
        .arguments(&[Argument::string("subcommand"), Argument::key("key", 0)]),
    hyperloglog("pfmerge", -2, pfmerge)
        .footprint(Footprint::Within(Part::Registers))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Insert]),
            KeySpec::rest(2, &[KeyFlag::Ro, KeyFlag::Access]),
        ])
        .complexity("O(N) with N the number of keys")
        .summary("Merges HyperLogLogs into one.")
        .arguments(&[Argument::key("destkey", 0), Argument::key("sourcekey", 1).optional().multiple()]),
    hyperloglog("pfselftest", 1, pfselftest)
        .flags(&[Flag::Admin])
        .complexity("N/A")
        .summary("Tests the implementation of HyperLogLogs."),
];
