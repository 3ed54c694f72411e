//! The commands of the stream family, as data. Arity, flags, key positions and tips equal those of Redis.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, BeginSearch, Category, Command, FindKeys, Flag, Footprint, Group, KeyFlag, KeySpec, Part,
};

use super::add::*;
use super::claim::*;
use super::delete::*;
use super::give_back::*;
use super::pending::*;
use super::producers::*;
use super::range::*;
use super::read::*;
use super::read_group::*;
use super::{group, info};

const STREAM: &[Category] = &[Category::Stream];
const FAST_WRITE: &[Flag] = &[Flag::Fast, Flag::Write];
const SUB_READS: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Ro, KeyFlag::Access])];
const SUB_INSERTS: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Insert])];
const SUB_DELETES: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Delete])];
const SUB_UPDATES: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Update])];
const VARIES: &[&str] = &["nondeterministic_output"];

const ID: Argument = Argument::string("ID");
const COUNT: Argument = Argument::integer("count").token("COUNT").optional();
const BLOCK: Argument = Argument::integer("milliseconds").token("BLOCK").optional();
const MAXCOUNT: Argument = Argument::integer("maxcount").token("MAXCOUNT").since("8.10.0").optional();
const MAXSIZE: Argument = Argument::integer("maxsize").token("MAXSIZE").since("8.10.0").optional();
const REFERENCES: Argument = Argument::one_of(
    "condition",
    &[Argument::keyword("KEEPREF"), Argument::keyword("DELREF"), Argument::keyword("ACKED")],
)
.since("8.2.0")
.optional();
const IDS: Argument = Argument::block("ids", &[Argument::integer("numids"), ID.multiple()]).token("IDS");
const PRODUCER: Argument = Argument::string("producer-id");
const IDEMPOTENCE: &[Argument] = &[
    PRODUCER.token("IDMPAUTO"),
    Argument::block("idmp", &[PRODUCER, Argument::string("idempotent-id")]).token("IDMP"),
];
const TRIM_PARTS: &[Argument] = &[
    Argument::one_of("strategy", &[Argument::keyword("MAXLEN"), Argument::keyword("MINID")]),
    Argument::one_of(
        "operator",
        &[Argument::pure_token("equal", "="), Argument::pure_token("approximately", "~")],
    )
    .optional(),
    Argument::string("threshold"),
    Argument::integer("count").token("LIMIT").optional(),
];

const fn stream(
    name: &'static str,
    arity: i32,
    handler: squall_dataset::table::DataHandler,
    flags: &[Flag],
) -> Command {
    Command::on_data(name, arity, handler).group(Group::Stream).flags(flags).acl(STREAM).since("5.0.0")
}

const HELP: Command = Command::help()
    .group(Group::Stream)
    .flags(&[Flag::Loading, Flag::Stale])
    .acl(STREAM)
    .since("5.0.0")
    .summary("Describes the subcommands.");

pub const COMMANDS: &[Command] = &[
    stream("xack", -4, xack, FAST_WRITE)
        .footprint(Footprint::StreamClients)
        .keys(UPDATE)
        .complexity("O(1) for each ID.")
        .summary("Acknowledges entries.")
        .arguments(&[KEY, Argument::string("group"), ID.multiple()]),
    stream("xackdel", -6, xackdel, FAST_WRITE)
        .footprint(Footprint::Within(Part::Entries))
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete, KeyFlag::Update])])
        .since("8.2.0")
        .complexity("O(1) for each ID.")
        .summary("Acknowledges and deletes entries.")
        .arguments(&[KEY, Argument::string("group"), REFERENCES, IDS]),
    stream("xadd", -5, xadd, &[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .tips(VARIES)
        .complexity("O(1), and O(N) where N is the number of entries that are trimmed.")
        .summary("Appends an entry to a stream, or creates it.")
        .arguments(&[
            KEY,
            Argument::keyword("NOMKSTREAM").since("6.2.0").optional(),
            REFERENCES,
            Argument::one_of("idempotence", IDEMPOTENCE).since("8.6.0").optional(),
            Argument::block("trim", TRIM_PARTS).optional(),
            Argument::one_of("id-selector", &[Argument::pure_token("auto-id", "*"), Argument::string("id")]),
            Argument::block("data", &[Argument::string("field"), Argument::string("value")]).multiple(),
        ]),
    stream("xautoclaim", -6, xautoclaim, FAST_WRITE)
        .footprint(Footprint::StreamClients)
        .keys(DELETE)
        .tips(VARIES)
        .since("6.2.0")
        .complexity("O(1) if COUNT is small.")
        .summary("Claims pending entries that have been idle for a time, from an ID on.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::string("consumer"),
            Argument::string("min-idle-time"),
            Argument::string("start"),
            COUNT,
            Argument::keyword("JUSTID").optional(),
        ]),
    stream("xcfgset", -2, xcfgset, FAST_WRITE)
        .footprint(Footprint::StreamClients)
        .keys(UPDATE)
        .since("8.6.0")
        .summary("Sets for how long a stream knows the messages of its producers, and how many.")
        .arguments(&[
            KEY,
            Argument::integer("duration").token("IDMP-DURATION").optional(),
            Argument::integer("maxsize").token("IDMP-MAXSIZE").optional(),
        ]),
    stream("xclaim", -6, xclaim, FAST_WRITE)
        .footprint(Footprint::StreamClients)
        .keys(UPDATE)
        .tips(VARIES)
        .complexity("O(log N) for each ID, where N is the number of pending entries.")
        .summary("Changes the owner of pending entries.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::string("consumer"),
            Argument::string("min-idle-time"),
            ID.multiple(),
            Argument::integer("ms").token("IDLE").optional(),
            Argument::unix_time("unix-time-milliseconds").token("TIME").optional(),
            COUNT.token("RETRYCOUNT"),
            Argument::keyword("FORCE").optional(),
            Argument::keyword("JUSTID").optional(),
            Argument::string("lastid").token("LASTID").optional(),
        ]),
    stream("xdel", -3, xdel, FAST_WRITE)
        .footprint(Footprint::Within(Part::Entries))
        .keys(DELETE)
        .complexity("O(1) for each ID.")
        .summary("Deletes entries.")
        .arguments(&[KEY, ID.multiple()]),
    stream("xdelex", -5, xdelex, FAST_WRITE)
        .footprint(Footprint::Within(Part::Entries))
        .keys(DELETE)
        .since("8.2.0")
        .complexity("O(1) for each ID.")
        .summary("Deletes entries, and controls what happens to references of consumer groups.")
        .arguments(&[KEY, REFERENCES, IDS]),
    Command::container("xgroup", XGROUP).group(Group::Stream).since("5.0.0").summary("Consumer groups."),
    stream("xidmprecord", 5, xidmprecord, &[Flag::DenyOom, Flag::Fast, Flag::Write])
        .footprint(Footprint::StreamClients)
        .keys(UPDATE)
        .since("8.6.2")
        .summary("States which entry a producer's message has added; for append-only files.")
        .arguments(&[KEY, PRODUCER, Argument::string("idempotent-id"), ID]),
    Command::container("xinfo", XINFO)
        .group(Group::Stream)
        .since("5.0.0")
        .summary("Information about streams, groups and consumers."),
    stream("xlen", 2, xlen, &[Flag::Fast, Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .summary("Returns the number of entries.")
        .arguments(&[KEY]),
    stream("xnack", -7, xnack, FAST_WRITE)
        .footprint(Footprint::StreamClients)
        .keys(UPDATE)
        .since("8.8.0")
        .complexity("O(1) for each ID.")
        .summary("Gives pending entries back to their group.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::one_of(
                "mode",
                &[Argument::keyword("SILENT"), Argument::keyword("FAIL"), Argument::keyword("FATAL")],
            ),
            IDS,
            COUNT.token("RETRYCOUNT"),
            Argument::keyword("FORCE").optional(),
        ]),
    stream("xpending", -3, xpending, &[Flag::ReadOnly])
        .keys(READ)
        .tips(VARIES)
        .complexity("O(N) where N is the number of entries returned.")
        .summary("Returns the pending entries of a group.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::block(
                "filters",
                &[
                    Argument::integer("min-idle-time").token("IDLE").since("6.2.0").optional(),
                    Argument::string("start"),
                    Argument::string("end"),
                    Argument::integer("count"),
                    Argument::string("consumer").optional(),
                ],
            )
            .optional(),
        ]),
    stream("xrange", -4, xrange, &[Flag::ReadOnly])
        .keys(READ)
        .complexity("O(N) where N is the number of entries returned.")
        .summary("Returns the entries in a range of IDs.")
        .arguments(&[KEY, Argument::string("start"), Argument::string("end"), COUNT]),
    stream("xread", -4, xread, &[Flag::Blocking, Flag::ReadOnly])
        .keys(&[keyword_keys(1)])
        .key_finder(find_stream_keys)
        .complexity("O(N) where N is the number of entries returned.")
        .summary("Returns the new entries of streams. May block until there are some.")
        .arguments(&[COUNT, BLOCK, MAXCOUNT, MAXSIZE, STREAMS]),
    stream("xreadgroup", -7, xreadgroup, &[Flag::Blocking, Flag::Write])
        .footprint(Footprint::StreamClients)
        .keys(&[keyword_keys(4)])
        .key_finder(find_stream_keys)
        .complexity("O(N) where N is the number of entries returned.")
        .summary(
            "Returns the new entries of a group to one of its consumers. May block until there are some.",
        )
        .arguments(&[
            Argument::block("group-block", &[Argument::string("group"), Argument::string("consumer")])
                .token("GROUP"),
            COUNT,
            BLOCK,
            MAXCOUNT,
            MAXSIZE,
            Argument::integer("min-idle-time").token("CLAIM").since("8.4.0").optional(),
            Argument::keyword("NOACK").optional(),
            STREAMS,
        ]),
    stream("xrevrange", -4, xrevrange, &[Flag::ReadOnly])
        .keys(READ)
        .complexity("O(N) where N is the number of entries returned.")
        .summary("Returns the entries in a range of IDs, in descending order.")
        .arguments(&[KEY, Argument::string("end"), Argument::string("start"), COUNT]),
    stream("xsetid", -3, xsetid, &[Flag::DenyOom, Flag::Fast, Flag::Write])
        .footprint(Footprint::Within(Part::LastId))
        .keys(UPDATE)
        .summary("Sets the last ID of a stream; for replication.")
        .arguments(&[
            KEY,
            Argument::string("last-id"),
            Argument::integer("entries-added").token("ENTRIESADDED").since("7.0.0").optional(),
            Argument::string("max-deleted-id").token("MAXDELETEDID").since("7.0.0").optional(),
        ]),
    stream("xtrim", -4, xtrim, &[Flag::Write])
        .keys(DELETE)
        .tips(VARIES)
        .complexity("O(N) where N is the number of entries that are removed.")
        .summary("Trims a stream.")
        .arguments(&[KEY, Argument::block("trim", TRIM_PARTS), REFERENCES]),
];

const STREAMS: Argument = Argument::block("streams", &[KEY.multiple(), ID.multiple()]).token("STREAMS");

/// The first half of the arguments after `STREAMS`.
const fn keyword_keys(start_from: i32) -> KeySpec {
    KeySpec::new(
        BeginSearch::Keyword { keyword: "STREAMS", start_from },
        FindKeys::Range { last: -1, step: 1, limit: 2 },
        &[KeyFlag::Ro, KeyFlag::Access, KeyFlag::Incomplete],
    )
    .notes("A group or a consumer may be named STREAMS too, so only the options before it tell which word is the keyword")
}

const XGROUP: &[Command] = &[
    stream("create", -5, group::create, &[Flag::DenyOom, Flag::Write])
        .keys(SUB_INSERTS)
        .summary("Creates a consumer group.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::one_of("id-selector", &[ID, Argument::pure_token("new-id", "$")]),
            Argument::keyword("MKSTREAM").optional(),
            Argument::integer("entries-read").token("ENTRIESREAD").since("7.0.0").optional(),
        ]),
    stream("createconsumer", 5, group::createconsumer, &[Flag::DenyOom, Flag::Write])
        .footprint(Footprint::StreamClients)
        .keys(SUB_INSERTS)
        .since("6.2.0")
        .summary("Adds a consumer to a group.")
        .arguments(&[KEY, Argument::string("group"), Argument::string("consumer")]),
    stream("delconsumer", 5, group::delconsumer, &[Flag::Write])
        .footprint(Footprint::StreamClients)
        .keys(SUB_DELETES)
        .summary("Removes a consumer and its pending entries.")
        .arguments(&[KEY, Argument::string("group"), Argument::string("consumer")]),
    stream("destroy", 4, group::destroy, &[Flag::Write])
        .keys(SUB_DELETES)
        .complexity("O(N) where N is the number of pending entries.")
        .summary("Removes a group.")
        .arguments(&[KEY, Argument::string("group")]),
    HELP,
    stream("setid", -5, group::setid, &[Flag::Write])
        .footprint(Footprint::StreamClients)
        .keys(SUB_UPDATES)
        .summary("Sets the last delivered ID of a group.")
        .arguments(&[
            KEY,
            Argument::string("group"),
            Argument::one_of("id-selector", &[ID, Argument::pure_token("new-id", "$")]),
            Argument::integer("entries-read").token("ENTRIESREAD").since("7.0.0").optional(),
        ]),
];

const XINFO: &[Command] = &[
    stream("consumers", 4, info::consumers, &[Flag::ReadOnly])
        .keys(SUB_READS)
        .tips(VARIES)
        .summary("Returns the consumers of a group.")
        .arguments(&[KEY, Argument::string("group")]),
    stream("groups", 3, info::groups, &[Flag::ReadOnly])
        .keys(SUB_READS)
        .summary("Returns the consumer groups of a stream.")
        .arguments(&[KEY]),
    HELP,
    stream("stream", -3, info::stream, &[Flag::ReadOnly])
        .keys(SUB_READS)
        .summary("Returns information about a stream.")
        .arguments(&[
            KEY,
            Argument::block("full-block", &[Argument::keyword("FULL"), COUNT]).since("6.0.0").optional(),
        ]),
];
