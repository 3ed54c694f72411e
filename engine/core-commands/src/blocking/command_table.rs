//! The commands that block until a list or a sorted set has an element, as data.

use squall_dataset::table::{
    Argument, BeginSearch, Category, Command, FindKeys, Flag, Footprint, Group, KeyFlag, KeySpec, Part,
};
use squall_store::End;

use super::pop_commands::*;
use crate::lists::SOURCE_AND_DESTINATION;
use crate::sorted_sets::pop::ScoreEnd;

const BLOCKING: &[Flag] = &[Flag::Blocking, Flag::Write];
const BLOCKING_FAST: &[Flag] = &[Flag::Blocking, Flag::Fast, Flag::Write];
const BLOCKING_MOVE: &[Flag] = &[Flag::Blocking, Flag::DenyOom, Flag::Write];

const POP: &[KeyFlag] = &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete];
/// All arguments except the last, which is the timeout.
const ALL_BUT_LAST: &[KeySpec] =
    &[KeySpec::new(BeginSearch::Index(1), FindKeys::Range { last: -2, step: 1, limit: 0 }, POP)];
const NUMKEYS: &[KeySpec] = &[KeySpec::keynum(2, POP)];

const SIDES: &[Argument] = &[Argument::keyword("LEFT"), Argument::keyword("RIGHT")];
const TIMEOUT: Argument = Argument::double("timeout");
const KEYS: &[Argument] = &[Argument::key("key", 0).multiple(), TIMEOUT];

const fn list(
    name: &'static str,
    arity: i32,
    handler: squall_dataset::table::DataHandler,
    flags: &[Flag],
) -> Command {
    Command::on_data(name, arity, handler).group(Group::List).flags(flags).acl(&[Category::List])
}

const fn sorted_set(
    name: &'static str,
    arity: i32,
    handler: squall_dataset::table::DataHandler,
    flags: &[Flag],
) -> Command {
    Command::on_data(name, arity, handler).group(Group::SortedSet).flags(flags).acl(&[Category::SortedSet])
}

pub const COMMANDS: &[Command] = &[
    list("blmove", 6, blmove, BLOCKING_MOVE)
        .keys(SOURCE_AND_DESTINATION)
        .since("6.2.0")
        .summary("Moves an element from one list to another. Blocks until there is one.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", SIDES),
            Argument::one_of("whereto", SIDES),
            TIMEOUT,
        ]),
    list("blmovem", -6, blmovem, BLOCKING_MOVE)
        .keys(SOURCE_AND_DESTINATION)
        .since("8.10.0")
        .complexity("O(N) with N the elements moved")
        .summary("Moves several elements from one list to another. Blocks until there are enough.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("wherefrom", SIDES),
            Argument::one_of("whereto", SIDES),
            TIMEOUT,
            crate::lists::HOW_MANY,
        ]),
    list("blmpop", -5, blmpop, BLOCKING)
        .keys(NUMKEYS)
        .since("7.0.0")
        .complexity("O(N+M) with N the keys given and M the elements returned")
        .summary("Removes and returns elements of the first list that is not empty. Blocks until there is one.")
        .arguments(&[
            TIMEOUT,
            Argument::integer("numkeys"),
            Argument::key("key", 0).multiple(),
            Argument::one_of("where", SIDES),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    list("blpop", -3, |context| pop_first(context, End::Head), BLOCKING)
        .keys(ALL_BUT_LAST)
        .since("2.0.0")
        .complexity("O(N) with N the keys given")
        .summary("Removes and returns the first element of the first list that is not empty. Blocks until there is one.")
        .arguments(KEYS),
    list("brpop", -3, |context| pop_first(context, End::Tail), BLOCKING)
        .keys(ALL_BUT_LAST)
        .since("2.0.0")
        .complexity("O(N) with N the keys given")
        .summary("Removes and returns the last element of the first list that is not empty. Blocks until there is one.")
        .arguments(KEYS),
    list("brpoplpush", 4, brpoplpush, BLOCKING_MOVE)
        .keys(SOURCE_AND_DESTINATION)
        .since("2.2.0")
        .deprecated("6.2.0", "`BLMOVE` with the `RIGHT` and `LEFT` arguments")
        .summary(
            "Moves the last element of one list to the front of another. Blocks until there is one.",
        )
        .arguments(&[Argument::key("source", 0), Argument::key("destination", 1), TIMEOUT]),
    sorted_set("bzmove", -5, bzmove, BLOCKING_MOVE)
        .footprint(Footprint::Within(Part::Chosen))
        .keys(crate::sorted_sets::SOURCE_AND_DESTINATION)
        .since("8.12.0")
        .complexity("O(K*(log(N)+log(M))) with K the members moved, and N and M those of the sorted sets")
        .summary("Moves the lowest or highest members to another sorted set. Blocks until there is one.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of(
                "where",
                &[Argument::keyword("MIN"), Argument::keyword("MAX")],
            ),
            TIMEOUT,
            Argument::integer("count").token("COUNT").optional(),
        ]),
    sorted_set("bzmpop", -5, bzmpop, BLOCKING)
        .footprint(Footprint::Within(Part::Chosen))
        .keys(NUMKEYS)
        .since("7.0.0")
        .complexity("O(K) + O(M*log(N)) with K the keys and M the members that are removed")
        .summary("Removes and returns the lowest or highest members of the first sorted set that is not empty. Blocks until there is one.")
        .arguments(&[
            TIMEOUT,
            Argument::integer("numkeys"),
            Argument::key("key", 0).multiple(),
            Argument::one_of(
                "where",
                &[Argument::keyword("MIN"), Argument::keyword("MAX")],
            ),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    sorted_set("bzpopmax", -3, |context| pop_first_member(context, ScoreEnd::Max), BLOCKING_FAST)
        .footprint(Footprint::Within(Part::Chosen))
        .keys(ALL_BUT_LAST)
        .since("5.0.0")
        .complexity("O(log(N))")
        .summary("Removes and returns the highest member of the first sorted set that is not empty. Blocks until there is one.")
        .arguments(KEYS),
    sorted_set("bzpopmin", -3, |context| pop_first_member(context, ScoreEnd::Min), BLOCKING_FAST)
        .footprint(Footprint::Within(Part::Chosen))
        .keys(ALL_BUT_LAST)
        .since("5.0.0")
        .complexity("O(log(N))")
        .summary("Removes and returns the lowest member of the first sorted set that is not empty. Blocks until there is one.")
        .arguments(KEYS),
];
