//! The commands of the list family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::{Argument, Category, Command, Flag, Group, KeyFlag, KeySpec};

use super::list_move::*;
use super::move_many::*;
use super::position::*;
use super::push_pop::*;
use super::range::*;

const ENDS: &[Argument] = &[Argument::pure_token("left", "LEFT"), Argument::pure_token("right", "RIGHT")];

/// How many elements LMOVEM and BLMOVEM move, and in which order.
pub(crate) const HOW_MANY: Argument = Argument::block(
    "how-many",
    &[
        Argument::one_of(
            "selector",
            &[Argument::integer("count").token("COUNT"), Argument::integer("exactly").token("EXACTLY")],
        ),
        Argument::one_of(
            "ordering",
            &[Argument::pure_token("obo", "OBO"), Argument::pure_token("bulk", "BULK")],
        ),
    ],
)
.optional();

pub const COMMANDS: &[Command] = &[
    Command::on_data("lindex", 3, lindex)
        .group(Group::List)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the blocks between the element and the nearer end")
        .summary("Returns the element at an index.")
        .arguments(&[Argument::key("key", 0), Argument::integer("index")]),
    Command::on_data("linsert", 5, linsert)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::List])
        .since("2.2.0")
        .complexity("O(N) with N the elements before the pivot")
        .summary("Inserts an element before or after another.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::one_of(
                "where",
                &[Argument::pure_token("before", "BEFORE"), Argument::pure_token("after", "AFTER")],
            ),
            Argument::string("pivot"),
            Argument::string("element"),
        ]),
    Command::on_data("llen", 2, llen)
        .group(Group::List)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(1)")
        .summary("Returns the length of a list.")
        .arguments(&[Argument::key("key", 0)]),
    Command::on_data("lmove", 5, lmove)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert]),
        ])
        .acl(&[Category::List])
        .since("6.2.0")
        .complexity("O(1)")
        .summary("Moves an element from one list to another.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of(
                "wherefrom",
                &[Argument::pure_token("left", "LEFT"), Argument::pure_token("right", "RIGHT")],
            ),
            Argument::one_of(
                "whereto",
                &[Argument::pure_token("left", "LEFT"), Argument::pure_token("right", "RIGHT")],
            ),
        ]),
    Command::on_data("lmovem", -5, lmovem)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert]),
        ])
        .acl(&[Category::List])
        .since("8.10.0")
        .complexity("O(N) with N the elements moved")
        .summary("Moves several elements from one list to another.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", ENDS),
            Argument::one_of("whereto", ENDS),
            HOW_MANY,
        ]),
    Command::on_data("lmpop", -4, lmpop)
        .group(Group::List)
        .flags(&[Flag::MovableKeys, Flag::Write])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .acl(&[Category::List])
        .since("7.0.0")
        .complexity("O(N+M) with N the keys given and M the elements returned")
        .summary("Removes and returns elements of the first list that is not empty.")
        .arguments(&[
            Argument::integer("numkeys"),
            Argument::key("key", 0).multiple(),
            Argument::one_of(
                "where",
                &[Argument::pure_token("left", "LEFT"), Argument::pure_token("right", "RIGHT")],
            ),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    Command::on_data("lpop", -2, lpop)
        .group(Group::List)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements returned")
        .summary("Removes and returns the first elements of a list.")
        .arguments(&[Argument::key("key", 0), Argument::integer("count").optional()]),
    Command::on_data("lpos", -3, lpos)
        .group(Group::List)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::List])
        .since("6.0.6")
        .complexity("O(N) with N the elements of the list")
        .summary("Returns the indexes of matching elements.")
        .arguments(&[
            Argument::key("key", 0),
            Argument::string("element"),
            Argument::integer("rank").token("RANK").optional(),
            Argument::integer("num-matches").token("COUNT").optional(),
            Argument::integer("len").token("MAXLEN").optional(),
        ]),
    Command::on_data("lpush", -3, lpush)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements given")
        .summary("Prepends elements to a list, or creates it.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").multiple()]),
    Command::on_data("lpushx", -3, lpushx)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::List])
        .since("2.2.0")
        .complexity("O(N) with N the elements given")
        .summary("Prepends elements to a list that exists.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").multiple()]),
    Command::on_data("lrange", 4, lrange)
        .group(Group::List)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(S+N) with S the distance of the start from the nearer end and N the elements returned")
        .summary("Returns the elements in a range of indexes.")
        .arguments(&[Argument::key("key", 0), Argument::integer("start"), Argument::integer("stop")]),
    Command::on_data("lrem", 4, lrem)
        .group(Group::List)
        .flags(&[Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements of the list")
        .summary("Removes matching elements.")
        .arguments(&[Argument::key("key", 0), Argument::integer("count"), Argument::string("element")]),
    Command::on_data("lset", 4, lset)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the distance from the nearer end")
        .summary("Sets the element at an index.")
        .arguments(&[Argument::key("key", 0), Argument::integer("index"), Argument::string("element")]),
    Command::on_data("ltrim", 4, ltrim)
        .group(Group::List)
        .flags(&[Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements removed")
        .summary("Removes the elements outside a range of indexes.")
        .arguments(&[Argument::key("key", 0), Argument::integer("start"), Argument::integer("stop")]),
    Command::on_data("rpop", -2, rpop)
        .group(Group::List)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements returned")
        .summary("Removes and returns the last elements of a list.")
        .arguments(&[Argument::key("key", 0), Argument::integer("count").optional()]),
    Command::on_data("rpoplpush", 3, rpoplpush)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
            KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert]),
        ])
        .acl(&[Category::List])
        .deprecated("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments")
        .since("1.2.0")
        .complexity("O(1)")
        .summary("Moves the last element of one list to the front of another.")
        .arguments(&[Argument::key("source", 0), Argument::key("destination", 1)]),
    Command::on_data("rpush", -3, rpush)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::List])
        .since("1.0.0")
        .complexity("O(N) with N the elements given")
        .summary("Appends elements to a list, or creates it.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").multiple()]),
    Command::on_data("rpushx", -3, rpushx)
        .group(Group::List)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .acl(&[Category::List])
        .since("2.2.0")
        .complexity("O(N) with N the elements given")
        .summary("Appends elements to a list that exists.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").multiple()]),
];
