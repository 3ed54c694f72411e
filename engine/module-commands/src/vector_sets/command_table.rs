//! The commands of the vector set family, as data.

use squall_dataset::table::common::*;
use squall_dataset::table::{Argument, Command, DataHandler, Flag, Group};

use super::add::*;
use super::change::*;
use super::random::*;
use super::range::*;
use super::read::*;
use super::similar::*;

const ELEMENT: Argument = Argument::string("element");
const FP32: Argument = Argument::string("vector").token("FP32");
const VALUES: Argument =
    Argument::block("values", &[Argument::integer("num"), Argument::double("vector").multiple()])
        .token("VALUES");
const WITH_SCORES: Argument = Argument::keyword("WITHSCORES").optional();

const fn vector_set(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Module).since("8.0.0")
}

const fn reading(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    vector_set(name, arity, handler).flags(&[Flag::ReadOnly]).keys(READ)
}

const fn looking_up(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    reading(name, arity, handler).flags(&[Flag::Fast, Flag::ReadOnly])
}

pub const COMMANDS: &[Command] = &[
    vector_set("vadd", -5, vadd)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(READ_UPDATE)
        .complexity("O(log(N)) with N the elements of the set")
        .summary("Adds an element with its vector to a vector set, or changes its vector.")
        .arguments(&[
            KEY,
            Argument::integer("dim").token("REDUCE").optional(),
            Argument::one_of("format", &[FP32, VALUES]),
            ELEMENT,
            Argument::keyword("CAS").optional(),
            Argument::one_of(
                "quantization",
                &[Argument::keyword("NOQUANT"), Argument::keyword("Q8"), Argument::keyword("BIN")],
            )
            .optional(),
            Argument::integer("build-exploration-factor").token("EF").optional(),
            Argument::string("attributes").token("SETATTR").optional(),
            Argument::integer("numlinks").token("M").optional(),
        ]),
    looking_up("vcard", 2, vcard).summary("Counts the elements of a vector set.").arguments(&[KEY]),
    looking_up("vdim", 2, vdim).summary("Returns the dimension of the vectors of a set.").arguments(&[KEY]),
    looking_up("vemb", -3, vemb)
        .summary("Returns the vector of an element, as precisely as it is stored.")
        .arguments(&[KEY, ELEMENT, Argument::keyword("RAW").optional()]),
    looking_up("vgetattr", 3, vgetattr)
        .summary("Returns the attributes of an element.")
        .arguments(&[KEY, ELEMENT]),
    looking_up("vinfo", 2, vinfo).summary("Describes a vector set and its graph.").arguments(&[KEY]),
    reading("vismember", 3, vismember)
        .since("8.2.0")
        .summary("Tells whether a vector set has an element.")
        .arguments(&[KEY, ELEMENT]),
    looking_up("vlinks", -3, vlinks)
        .summary("Returns the elements that an element is linked with, by level.")
        .arguments(&[KEY, ELEMENT, WITH_SCORES]),
    reading("vrandmember", -2, vrandmember)
        .complexity("O(N) with N the number of returned elements")
        .summary("Returns random elements of a vector set.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    reading("vrange", -4, vrange)
        .since("8.4.0")
        .complexity("O(log(N)+M) with N the elements of the set and M the returned ones")
        .summary("Returns elements of a vector set in the order of their names.")
        .arguments(&[
            KEY,
            Argument::string("start"),
            Argument::string("end"),
            Argument::integer("count").optional(),
        ]),
    vector_set("vrem", 3, vrem)
        .flags(&[Flag::Write])
        .keys(READ_UPDATE)
        .summary("Removes an element from a vector set.")
        .arguments(&[KEY, ELEMENT]),
    vector_set("vsetattr", 4, vsetattr)
        .flags(&[Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .summary("Sets or removes the attributes of an element.")
        .arguments(&[KEY, ELEMENT, Argument::string("attributes")]),
    reading("vsim", -4, vsim)
        .complexity("O(log(N)) with N the elements of the set")
        .summary("Returns the elements whose vectors are most similar to a vector.")
        .arguments(&[
            KEY,
            Argument::one_of("format", &[Argument::string("element").token("ELE"), FP32, VALUES]),
            WITH_SCORES,
            Argument::keyword("WITHATTRIBS").since("8.2.0").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::double("delta").token("EPSILON").since("8.2.0").optional(),
            Argument::integer("search-exploration-factor").token("EF").optional(),
            Argument::string("expression").token("FILTER").optional(),
            Argument::integer("max-filtering-effort").token("FILTER-EF").optional(),
            Argument::keyword("TRUTH").optional(),
            Argument::keyword("NOTHREAD").optional(),
        ]),
];
