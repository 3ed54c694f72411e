//! The commands of time series, as data.

use squall_dataset::table::common::*;
use squall_dataset::table::{Argument, Category, Command, DataHandler, Flag, Group, KeyFlag, KeySpec};

use super::{add, manage, range, read};

const UPDATE_THIRDS: &[KeySpec] = &[KeySpec::every(1, 3, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])];
/// The source and the target of a rule.
const UPDATE_BOTH: &[KeySpec] = &[
    KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]),
    KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]),
];
const READ_NUMBERED: &[KeySpec] = &[KeySpec::keynum(1, &[KeyFlag::Ro, KeyFlag::Access])];

const TIME: Argument = Argument::string("timestamp");
const VALUE: Argument = Argument::double("value");
const FROM: Argument = Argument::string("from");
const TO: Argument = Argument::string("to");
const TARGET: Argument = Argument::key("target", 1);

const RETENTION: Argument = Argument::integer("retention").token("RETENTION").optional();
const ENCODING: Argument =
    Argument::one_of("encoding", &[Argument::keyword("COMPRESSED"), Argument::keyword("UNCOMPRESSED")])
        .token("ENCODING")
        .optional();
const CHUNK_SIZE: Argument = Argument::integer("bytes").token("CHUNK_SIZE").optional();
const POLICIES: &[Argument] = &[
    Argument::keyword("BLOCK"),
    Argument::keyword("FIRST"),
    Argument::keyword("LAST"),
    Argument::keyword("MIN"),
    Argument::keyword("MAX"),
    Argument::keyword("SUM"),
];
const POLICY: Argument = Argument::one_of("policy", POLICIES).token("DUPLICATE_POLICY").optional();
const ON_DUPLICATE: Argument = Argument::one_of("on-duplicate", POLICIES).token("ON_DUPLICATE").optional();
const IGNORE: Argument =
    Argument::block("ignore", &[Argument::integer("distance"), Argument::double("difference")])
        .token("IGNORE")
        .optional();
const LABELS: Argument = Argument::block("labels", &[Argument::string("label"), Argument::string("value")])
    .token("LABELS")
    .optional();

pub const LATEST: Argument = Argument::keyword("LATEST").optional();
const TIMES: Argument = Argument::integer("filter-times").token("FILTER_BY_TS").multiple().optional();
const VALUES: Argument =
    Argument::block("filter-values", &[Argument::double("min"), Argument::double("max")])
        .token("FILTER_BY_VALUE")
        .optional();
const COUNT: Argument = Argument::integer("count").token("COUNT").optional();
const AGGREGATION: Argument = Argument::block(
    "aggregation",
    &[
        Argument::string("align").token("ALIGN").optional(),
        Argument::string("aggregators").token("AGGREGATION"),
        Argument::integer("duration"),
        Argument::string("bucket-time").token("BUCKETTIMESTAMP").optional(),
        Argument::keyword("EMPTY").optional(),
    ],
)
.optional();
pub const SHOWN_LABELS: Argument = Argument::one_of(
    "shown-labels",
    &[
        Argument::keyword("WITHLABELS"),
        Argument::string("selected-labels").token("SELECTED_LABELS").multiple(),
    ],
)
.optional();
const EXCLUDE_EMPTY: Argument = Argument::keyword("EXCLUDEEMPTY").optional();
pub const FILTERS: Argument = Argument::string("filter").token("FILTER").multiple();
const GROUPS: Argument = Argument::block(
    "groups",
    &[Argument::string("label").token("GROUPBY"), Argument::string("reducer").token("REDUCE")],
)
.optional();

const RANGE: &[Argument] = &[KEY, FROM, TO, LATEST, TIMES, VALUES, COUNT, AGGREGATION];
pub const RANGES: &[Argument] =
    &[FROM, TO, LATEST, TIMES, VALUES, SHOWN_LABELS, COUNT, AGGREGATION, EXCLUDE_EMPTY, FILTERS, GROUPS];
const RANGES_BESIDE: &[Argument] =
    &[Argument::integer("numkeys"), KEY.multiple(), FROM, TO, LATEST, TIMES, VALUES, COUNT, AGGREGATION];

const RULES: &str = "O(n) with n rules of the series";
const SAMPLES: &str = "O(log(n)+k) with n samples in the series, and k of them in the range";
const INCREMENT: &[Argument] =
    &[KEY, VALUE, TIME.token("TIMESTAMP").optional(), RETENTION, ENCODING, CHUNK_SIZE, LABELS];

/// The commands check the number of their arguments themselves.
const fn reading(name: &'static str, handler: DataHandler) -> Command {
    let command = Command::on_data(name, -1, handler).group(Group::Module).acl(&[Category::TimeSeries]);
    command.since("1.0.0").flags(&[Flag::ReadOnly]).keys(READ)
}

/// A command that may need more memory.
const fn growing(name: &'static str, handler: DataHandler) -> Command {
    reading(name, handler).flags(&[Flag::Write, Flag::DenyOom]).keys(READ_UPDATE)
}

pub const COMMANDS: &[Command] = &[
    growing("ts.add", add::add)
        .complexity(RULES)
        .summary("Adds a sample to a time series, which is created with these options if necessary.")
        .arguments(&[
            KEY,
            TIME,
            VALUE,
            RETENTION,
            ENCODING,
            CHUNK_SIZE,
            POLICY,
            ON_DUPLICATE,
            IGNORE,
            LABELS,
        ]),
    growing("ts.alter", manage::alter)
        .summary("Changes options and labels of a time series.")
        .arguments(&[KEY, RETENTION, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    growing("ts.create", manage::create)
        .summary("Creates a time series.")
        .arguments(&[KEY, RETENTION, ENCODING, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    growing("ts.createrule", manage::create_rule)
        .keys(UPDATE_BOTH)
        .summary("Creates a rule that aggregates the samples of a time series into another one.")
        .arguments(&[
            Argument::key("source", 0),
            TARGET,
            Argument::string("aggregator").token("AGGREGATION"),
            Argument::integer("duration"),
            Argument::integer("align").optional(),
        ]),
    growing("ts.decrby", |context| add::add_to_last(context, -1.0, "ts.decrby"))
        .complexity(RULES)
        .summary("Adds a sample with the last value less a number.")
        .arguments(INCREMENT),
    reading("ts.del", manage::del)
        .flags(&[Flag::Write])
        .keys(READ_UPDATE)
        .since("1.6.0")
        .complexity(SAMPLES)
        .summary("Deletes the samples between two times.")
        .arguments(&[KEY, FROM, TO]),
    reading("ts.deleterule", manage::delete_rule)
        .flags(&[Flag::Write])
        .keys(UPDATE_BOTH)
        .summary("Deletes a rule.")
        .arguments(&[Argument::key("source", 0), TARGET]),
    reading("ts.get", read::get)
        .summary("Returns the last sample of a time series.")
        .arguments(&[KEY, LATEST]),
    growing("ts.incrby", |context| add::add_to_last(context, 1.0, "ts.incrby"))
        .complexity(RULES)
        .summary("Adds a sample with the last value and a number more.")
        .arguments(INCREMENT),
    reading("ts.info", read::info)
        .summary("Returns facts about a time series.")
        .arguments(&[KEY, Argument::keyword("DEBUG").optional()]),
    growing("ts.madd", add::madd)
        .keys(UPDATE_THIRDS)
        .complexity("O(n*k) with n samples, and k rules of each series")
        .summary("Adds samples to time series.")
        .arguments(&[Argument::block("sample", &[KEY, TIME, VALUE]).multiple()]),
    reading("ts.nrange", range::nrange)
        .keys(READ_NUMBERED)
        .since("8.10.0")
        .complexity(SAMPLES)
        .summary("Returns a range of several time series, with the values of a time beside each other.")
        .arguments(RANGES_BESIDE),
    reading("ts.nrevrange", range::nrevrange)
        .keys(READ_NUMBERED)
        .since("8.10.0")
        .complexity(SAMPLES)
        .summary("The same as TS.NRANGE, from the last sample on.")
        .arguments(RANGES_BESIDE),
    reading("ts.range", range::range)
        .complexity(SAMPLES)
        .summary("Returns a range of a time series.")
        .arguments(RANGE),
    reading("ts.read", read::read)
        .flags(&[Flag::ReadOnly, Flag::Blocking])
        .since("8.10.0")
        .complexity(SAMPLES)
        .summary("Returns the samples from a time on, and can wait for them.")
        .arguments(&[
            KEY,
            TIME,
            Argument::block("block", &[Argument::integer("ms"), Argument::integer("samples")])
                .token("BLOCK")
                .optional(),
            Argument::integer("samples").token("MAX_COUNT").optional(),
        ]),
    reading("ts.revrange", range::revrange)
        .complexity(SAMPLES)
        .summary("Returns a range of a time series, from the last sample on.")
        .arguments(RANGE),
];
