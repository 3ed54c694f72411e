//! The commands of the array family, as data. Arity, flags and key positions equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{Argument, Category, Command, DataHandler, Flag, Group};

use super::elements::*;
use super::insert::*;
use super::operate::*;
use super::search::*;

const INDEX: Argument = Argument::integer("index");
const VALUE: Argument = Argument::string("value");
const START: Argument = Argument::integer("start");
const END: Argument = Argument::integer("end");
const LIMIT: Argument = Argument::integer("limit").token("LIMIT");

const fn array(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Array).acl(&[Category::Array]).since("8.8.0")
}

const fn reading(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    array(name, arity, handler).flags(&[Flag::ReadOnly]).keys(READ)
}

const fn looking_up(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    array(name, arity, handler).flags(&[Flag::Fast, Flag::ReadOnly]).keys(READ)
}

pub const COMMANDS: &[Command] = &[
    looking_up("arcount", 2, arcount).summary("Returns the number of elements.").arguments(&[KEY]),
    array("ardel", -3, ardel)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(DELETE)
        .complexity("O(N*log(M)) with N the indexes given and M the elements")
        .summary("Deletes the elements at indexes.")
        .arguments(&[KEY, INDEX.multiple()]),
    array("ardelrange", -4, ardelrange)
        .flags(&[Flag::Write])
        .keys(DELETE)
        .complexity("O(N) with N the elements deleted")
        .summary("Deletes the elements in ranges of indexes.")
        .arguments(&[KEY, Argument::block("range", &[START, END]).multiple()]),
    looking_up("arget", 3, arget)
        .complexity("O(log(N)) with N the elements")
        .summary("Returns the element at an index.")
        .arguments(&[KEY, INDEX]),
    reading("argetrange", 4, argetrange)
        .complexity("O(N) with N the length of the range")
        .summary("Returns all places in a range of indexes.")
        .arguments(&[KEY, START, END]),
    reading("argrep", -6, argrep)
        .complexity("O(N*L) with N the elements in the range and L their length")
        .summary("Finds elements by their text.")
        .arguments(&[
            KEY,
            Argument::string("start"),
            Argument::string("end"),
            Argument::one_of(
                "predicate",
                &[
                    Argument::string("string").token("EXACT"),
                    Argument::string("part").token("MATCH"),
                    Argument::pattern("pattern").token("GLOB"),
                    Argument::string("expression").token("RE"),
                ],
            )
            .multiple(),
            Argument::one_of(
                "options",
                &[
                    Argument::keyword("AND"),
                    Argument::keyword("OR"),
                    LIMIT,
                    Argument::keyword("WITHVALUES"),
                    Argument::keyword("NOCASE"),
                ],
            )
            .multiple()
            .optional(),
        ]),
    reading("arinfo", -2, arinfo)
        .complexity("O(1), or O(N) with FULL and N elements")
        .summary("Describes an array.")
        .arguments(&[KEY, Argument::keyword("FULL").optional()]),
    array("arinsert", -3, arinsert)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .complexity("O(N) with N the values given")
        .summary("Adds elements after the one that was inserted last.")
        .arguments(&[KEY, VALUE.multiple()]),
    reading("arlastitems", -3, arlastitems)
        .complexity("O(N) with N the elements returned")
        .summary("Returns the elements that were inserted last.")
        .arguments(&[KEY, Argument::integer("count"), Argument::keyword("REV").optional()]),
    looking_up("arlen", 2, arlen).summary("Returns the index after the last element.").arguments(&[KEY]),
    looking_up("armget", -3, armget)
        .complexity("O(N*log(M)) with N the indexes given and M the elements")
        .summary("Returns the elements at indexes.")
        .arguments(&[KEY, INDEX.multiple()]),
    array("armset", -4, armset)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .complexity("O(N*log(M)) with N the values given and M the elements")
        .summary("Sets elements at any indexes.")
        .arguments(&[KEY, Argument::block("data", &[INDEX, VALUE]).multiple()]),
    looking_up("arnext", 2, arnext).summary("Returns the index that ARINSERT uses next.").arguments(&[KEY]),
    reading("arop", -5, arop)
        .complexity("O(N) with N the elements in the range")
        .summary("Computes a sum, an extreme, bits or a count over a range of indexes.")
        .arguments(&[
            KEY,
            START,
            END,
            Argument::one_of(
                "operation",
                &[
                    Argument::keyword("SUM"),
                    Argument::keyword("MIN"),
                    Argument::keyword("MAX"),
                    Argument::keyword("AND"),
                    Argument::keyword("OR"),
                    Argument::keyword("XOR"),
                    Argument::string("value").token("MATCH"),
                    Argument::keyword("USED"),
                ],
            ),
        ]),
    array("arring", -4, arring)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(UPDATE)
        .complexity("O(N) with N the values given, or the elements of a ring that changes its size")
        .summary("Adds elements to a ring buffer.")
        .arguments(&[KEY, Argument::integer("size"), VALUE.multiple()]),
    reading("arscan", -4, arscan)
        .complexity("O(N) with N the elements returned")
        .summary("Returns the elements in a range of indexes, without the places that are empty.")
        .arguments(&[KEY, START, END, LIMIT.optional()]),
    array("arseek", 3, arseek)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .summary("Sets the index that ARINSERT uses next.")
        .arguments(&[KEY, INDEX]),
    array("arset", -4, arset)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .complexity("O(N) with N the values given")
        .summary("Sets elements from an index on.")
        .arguments(&[KEY, INDEX, VALUE.multiple()]),
];
