//! The commands of the list family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{Argument, Category, Command, DataHandler, Flag, Group, KeyFlag, KeySpec};
use squall_store::End;

use super::list_move::*;
use super::move_many::*;
use super::position::*;
use super::push_pop::*;
use super::range::*;

const ENDS: &[Argument] = &[Argument::keyword("LEFT"), Argument::keyword("RIGHT")];

/// How many elements LMOVEM and BLMOVEM move, and in which order.
pub(crate) const HOW_MANY: Argument = Argument::block(
    "how-many",
    &[
        Argument::one_of(
            "selector",
            &[Argument::integer("count").token("COUNT"), Argument::integer("exactly").token("EXACTLY")],
        ),
        Argument::one_of("ordering", &[Argument::keyword("OBO"), Argument::keyword("BULK")]),
    ],
)
.optional();
pub(crate) const SOURCE_AND_DESTINATION: &[KeySpec] = &[
    KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
    KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert]),
];

const fn list(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::List).acl(&[Category::List])
}

const fn pushing(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    list(name, arity, handler)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(const { &[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])] })
        .complexity("O(N) with N the elements given")
        .arguments(const { &[KEY, Argument::string("element").multiple()] })
}

pub const COMMANDS: &[Command] = &[
    list("lindex", 3, lindex)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .complexity("O(N) with N the blocks between the element and the nearer end")
        .summary("Returns the element at an index.")
        .arguments(&[KEY, Argument::integer("index")]),
    list("linsert", 5, linsert)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Insert])])
        .since("2.2.0")
        .complexity("O(N) with N the elements before the pivot")
        .summary("Inserts an element before or after another.")
        .arguments(&[
            KEY,
            Argument::one_of("where", &[Argument::keyword("BEFORE"), Argument::keyword("AFTER")]),
            Argument::string("pivot"),
            Argument::string("element"),
        ]),
    list("llen", 2, llen)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .summary("Returns the length of a list.")
        .arguments(&[KEY]),
    list("lmove", 5, lmove)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(SOURCE_AND_DESTINATION)
        .since("6.2.0")
        .summary("Moves an element from one list to another.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", &[Argument::keyword("LEFT"), Argument::keyword("RIGHT")]),
            Argument::one_of("whereto", &[Argument::keyword("LEFT"), Argument::keyword("RIGHT")]),
        ]),
    list("lmovem", -5, lmovem)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(SOURCE_AND_DESTINATION)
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
    list("lmpop", -4, lmpop)
        .flags(&[Flag::MovableKeys, Flag::Write])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .since("7.0.0")
        .complexity("O(N+M) with N the keys given and M the elements returned")
        .summary("Removes and returns elements of the first list that is not empty.")
        .arguments(&[
            Argument::integer("numkeys"),
            KEY.multiple(),
            Argument::one_of("where", &[Argument::keyword("LEFT"), Argument::keyword("RIGHT")]),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    list("lpop", -2, |context| pop(context, End::Head, "lpop"))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .complexity("O(N) with N the elements returned")
        .summary("Removes and returns the first elements of a list.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    list("lpos", -3, lpos)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .since("6.0.6")
        .complexity("O(N) with N the elements of the list")
        .summary("Returns the indexes of matching elements.")
        .arguments(&[
            KEY,
            Argument::string("element"),
            Argument::integer("rank").token("RANK").optional(),
            Argument::integer("num-matches").token("COUNT").optional(),
            Argument::integer("len").token("MAXLEN").optional(),
        ]),
    pushing("lpush", -3, lpush).summary("Prepends elements to a list, or creates it."),
    pushing("lpushx", -3, lpushx).since("2.2.0").summary("Prepends elements to a list that exists."),
    list("lrange", 4, lrange)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .complexity("O(S+N) with S the distance of the start from the nearer end and N the elements returned")
        .summary("Returns the elements in a range of indexes.")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop")]),
    list("lrem", 4, lrem)
        .flags(&[Flag::Write])
        .keys(DELETE)
        .complexity("O(N) with N the elements of the list")
        .summary("Removes matching elements.")
        .arguments(&[KEY, Argument::integer("count"), Argument::string("element")]),
    list("lset", 4, lset)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(UPDATE)
        .complexity("O(N) with N the distance from the nearer end")
        .summary("Sets the element at an index.")
        .arguments(&[KEY, Argument::integer("index"), Argument::string("element")]),
    list("ltrim", 4, ltrim)
        .flags(&[Flag::Write])
        .keys(DELETE)
        .complexity("O(N) with N the elements removed")
        .summary("Removes the elements outside a range of indexes.")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop")]),
    list("rpop", -2, |context| pop(context, End::Tail, "rpop"))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .complexity("O(N) with N the elements returned")
        .summary("Removes and returns the last elements of a list.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    list("rpoplpush", 3, rpoplpush)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(SOURCE_AND_DESTINATION)
        .deprecated("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments")
        .since("1.2.0")
        .summary("Moves the last element of one list to the front of another.")
        .arguments(&[Argument::key("source", 0), Argument::key("destination", 1)]),
    pushing("rpush", -3, rpush).summary("Appends elements to a list, or creates it."),
    pushing("rpushx", -3, rpushx).since("2.2.0").summary("Appends elements to a list that exists."),
];
