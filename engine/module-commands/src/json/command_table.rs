//! The commands of the JSON family, as data.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, BeginSearch, Category, Command, DataHandler, FindKeys, Flag, Group, KeyFlag, KeySpec,
};

use super::arrays::*;
use super::expanded::resp;
use super::get::*;
use super::inspect::*;
use super::merge::merge;
use super::numbers::*;
use super::scalars::*;
use super::set::*;

/// All arguments but the path at the end.
const MANY: &[KeySpec] = &[KeySpec::new(
    BeginSearch::Index(1),
    FindKeys::Range { last: -2, step: 1, limit: 0 },
    &[KeyFlag::Ro, KeyFlag::Access],
)];
const EVERY_THIRD: &[KeySpec] = &[KeySpec::every(1, 3, &[KeyFlag::Rw, KeyFlag::Update])];

const PATH: Argument = Argument::string("path");
const OPTIONAL_PATH: Argument = Argument::string("path").optional();
const VALUE: Argument = Argument::string("value");

const fn json(name: &'static str, handler: DataHandler) -> Command {
    Command::on_data(name, -1, handler)
        .group(Group::Module)
        .acl(&[Category::Json])
        .since("1.0.0")
        .complexity("O(N) with N the values that the path visits")
}

const fn reading(name: &'static str, handler: DataHandler) -> Command {
    json(name, handler).flags(&[Flag::ReadOnly]).keys(READ)
}

/// A command that may need more memory.
const fn growing(name: &'static str, handler: DataHandler) -> Command {
    json(name, handler).flags(&[Flag::Write, Flag::DenyOom]).keys(READ_UPDATE)
}

const fn changing(name: &'static str, handler: DataHandler) -> Command {
    json(name, handler).flags(&[Flag::Write]).keys(READ_UPDATE)
}

pub const COMMANDS: &[Command] = &[
    growing("json.arrappend", arrappend).summary("Appends values to arrays.").arguments(&[
        KEY,
        PATH,
        VALUE.multiple(),
    ]),
    reading("json.arrindex", arrindex).summary("Finds a value in arrays.").arguments(&[
        KEY,
        PATH,
        VALUE,
        Argument::integer("start").optional(),
        Argument::integer("stop").optional(),
    ]),
    growing("json.arrinsert", arrinsert).summary("Inserts values into arrays before an index.").arguments(&[
        KEY,
        PATH,
        Argument::integer("index"),
        VALUE.multiple(),
    ]),
    reading("json.arrlen", arrlen).summary("Returns the lengths of arrays.").arguments(&[KEY, OPTIONAL_PATH]),
    changing("json.arrpop", arrpop).summary("Removes and returns an element of arrays.").arguments(&[
        KEY,
        Argument::string("format").token("FORMAT").optional(),
        OPTIONAL_PATH,
        Argument::integer("index").optional(),
    ]),
    changing("json.arrtrim", arrtrim).summary("Keeps a range of the elements of arrays.").arguments(&[
        KEY,
        PATH,
        Argument::integer("start"),
        Argument::integer("stop"),
    ]),
    changing("json.clear", clear)
        .since("2.0.0")
        .summary("Empties arrays and objects, and sets numbers to zero.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    json("json.debug", debug)
        .flags(&[Flag::ReadOnly])
        .keys(&[KeySpec::one(2, &[KeyFlag::Ro, KeyFlag::Access])])
        .key_finder(debug_keys)
        .summary("Returns the memory that values take.")
        .arguments(&[Argument::string("subcommand"), KEY.optional(), OPTIONAL_PATH]),
    json("json.del", del)
        .flags(&[Flag::Write])
        .keys(DELETE)
        .summary("Deletes values.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    json("json.forget", del)
        .flags(&[Flag::Write])
        .keys(DELETE)
        .summary("Deletes values, as JSON.DEL.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    reading("json.get", get).summary("Returns values as text.").arguments(&[
        KEY,
        Argument::string("indent").token("INDENT").optional(),
        Argument::string("newline").token("NEWLINE").optional(),
        Argument::string("space").token("SPACE").optional(),
        Argument::string("format").token("FORMAT").optional(),
        OPTIONAL_PATH.multiple(),
    ]),
    growing("json.merge", merge)
        .since("2.6.0")
        .summary("Merges a value into others.")
        .arguments(&[KEY, PATH, VALUE]),
    json("json.mget", mget)
        .flags(&[Flag::ReadOnly])
        .keys(MANY)
        .summary("Returns the values of a path in several documents.")
        .arguments(&[KEY.multiple(), PATH]),
    json("json.mset", mset)
        .flags(&[Flag::Write, Flag::DenyOom])
        .keys(EVERY_THIRD)
        .since("2.6.0")
        .summary("Sets values in several documents.")
        .arguments(&[Argument::block("triplet", &[KEY, PATH, VALUE]).multiple()]),
    changing("json.numincrby", numincrby).summary("Adds to numbers.").arguments(&[
        KEY,
        PATH,
        Argument::double("value"),
    ]),
    changing("json.nummultby", nummultby).summary("Multiplies numbers.").arguments(&[
        KEY,
        PATH,
        Argument::double("value"),
    ]),
    changing("json.numpowby", numpowby).summary("Raises numbers to a power.").arguments(&[
        KEY,
        PATH,
        Argument::double("value"),
    ]),
    reading("json.objkeys", objkeys).summary("Returns the keys of objects.").arguments(&[KEY, OPTIONAL_PATH]),
    reading("json.objlen", objlen)
        .summary("Returns how many members objects have.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    reading("json.resp", resp)
        .summary("Returns values as replies of their own kinds.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    growing("json.set", set).summary("Sets values, or adds one.").arguments(&[
        KEY,
        PATH,
        VALUE,
        Argument::one_of("condition", NX_OR_XX).optional(),
        Argument::string("precision").token("FPHA").optional(),
    ]),
    growing("json.strappend", strappend).summary("Appends to strings.").arguments(&[
        KEY,
        OPTIONAL_PATH,
        VALUE,
    ]),
    reading("json.strlen", strlen)
        .summary("Returns the lengths of strings, in bytes.")
        .arguments(&[KEY, OPTIONAL_PATH]),
    growing("json.toggle", toggle).since("2.0.0").summary("Inverts booleans.").arguments(&[KEY, PATH]),
    reading("json.type", type_of).summary("Returns the types of values.").arguments(&[KEY, OPTIONAL_PATH]),
];
