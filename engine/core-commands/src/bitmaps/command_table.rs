//! The commands of the bitmap family, as data.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, BeginSearch, Category, Command, DataHandler, FindKeys, Flag, Footprint, Group, KeyFlag,
    KeySpec, Part,
};

use super::bit::*;
use super::combine::*;
use super::count::*;
use super::field::*;

const UNIT: &[Argument] = &[Argument::keyword("BYTE"), Argument::keyword("BIT")];

const GET: Argument = Argument::block("get-block", FIELD).token("GET");

const FIELD: &[Argument] = &[Argument::string("encoding"), Argument::integer("offset")];

const OVERFLOW: &[Argument] =
    &[Argument::keyword("WRAP"), Argument::keyword("SAT"), Argument::keyword("FAIL")];

const fn bitmap(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::Bitmap).acl(&[Category::Bitmap])
}

pub const COMMANDS: &[Command] = &[
    bitmap("bitcount", -2, bitcount)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .since("2.6.0")
        .complexity("O(N)")
        .summary("Returns the number of bits that are set in a string.")
        .history(&[("7.0.0", "BYTE and BIT.")])
        .arguments(&[
            KEY,
            Argument::block(
                "range",
                &[
                    Argument::integer("start"),
                    Argument::integer("end"),
                    Argument::one_of("unit", UNIT).since("7.0.0").optional(),
                ],
            )
            .optional(),
        ]),
    bitmap("bitfield", -2, bitfield)
        .footprint(Footprint::Within(Part::Integers))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update, KeyFlag::VariableFlags])])
        .key_finder(find_bitfield_keys)
        .since("3.2.0")
        .complexity("O(1) for each operation")
        .summary("Reads, sets and increments integers of any width in a string.")
        .arguments(&[
            KEY,
            Argument::one_of(
                "operation",
                &[
                    GET,
                    Argument::block(
                        "write",
                        &[
                            Argument::one_of("overflow-block", OVERFLOW).token("OVERFLOW").optional(),
                            Argument::one_of(
                                "write-operation",
                                &[
                                    Argument::block(
                                        "set-block",
                                        &[
                                            Argument::string("encoding"),
                                            Argument::integer("offset"),
                                            Argument::integer("value"),
                                        ],
                                    )
                                    .token("SET"),
                                    Argument::block(
                                        "incrby-block",
                                        &[
                                            Argument::string("encoding"),
                                            Argument::integer("offset"),
                                            Argument::integer("increment"),
                                        ],
                                    )
                                    .token("INCRBY"),
                                ],
                            ),
                        ],
                    ),
                ],
            )
            .optional()
            .multiple(),
        ]),
    bitmap("bitfield_ro", -2, bitfield_ro)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("6.0.0")
        .complexity("O(1) for each operation")
        .summary("Reads integers of any width in a string.")
        .arguments(&[KEY, GET.optional().multiple_token()]),
    bitmap("bitop", -4, bitop)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update]),
            KeySpec::new(
                BeginSearch::Index(3),
                FindKeys::Range { last: -1, step: 1, limit: 0 },
                &[KeyFlag::Ro, KeyFlag::Access],
            ),
        ])
        .since("2.6.0")
        .complexity("O(N)")
        .summary("Performs bitwise operations on strings, and stores the result.")
        .history(&[("8.2.0", "DIFF, DIFF1, ANDOR and ONE.")])
        .arguments(&[
            Argument::one_of(
                "operation",
                &[
                    Argument::keyword("AND"),
                    Argument::keyword("OR"),
                    Argument::keyword("XOR"),
                    Argument::keyword("NOT"),
                    Argument::keyword("DIFF").since("8.2.0"),
                    Argument::keyword("DIFF1").since("8.2.0"),
                    Argument::keyword("ANDOR").since("8.2.0"),
                    Argument::keyword("ONE").since("8.2.0"),
                ],
            ),
            Argument::key("destkey", 0),
            Argument::key("key", 1).multiple(),
        ]),
    bitmap("bitpos", -3, bitpos)
        .flags(&[Flag::ReadOnly])
        .keys(READ)
        .since("2.8.7")
        .complexity("O(N)")
        .summary("Returns the position of the first bit that is set or clear.")
        .history(&[("7.0.0", "BYTE and BIT.")])
        .arguments(&[
            KEY,
            Argument::integer("bit"),
            Argument::block(
                "range",
                &[
                    Argument::integer("start"),
                    Argument::block(
                        "end-unit-block",
                        &[Argument::integer("end"), Argument::one_of("unit", UNIT).since("7.0.0").optional()],
                    )
                    .optional(),
                ],
            )
            .optional(),
        ]),
    bitmap("getbit", 3, getbit)
        .flags(&[Flag::Fast, Flag::ReadOnly])
        .keys(READ)
        .since("2.2.0")
        .summary("Returns a bit of a string.")
        .arguments(&[KEY, Argument::integer("offset")]),
    bitmap("setbit", 4, setbit)
        .footprint(Footprint::Within(Part::Bit))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(READ_UPDATE)
        .since("2.2.0")
        .summary("Sets or clears a bit of a string.")
        .arguments(&[KEY, Argument::integer("offset"), Argument::integer("value")]),
];
