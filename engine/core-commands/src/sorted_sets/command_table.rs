//! The commands of the sorted set family, as data. The blocking commands are in `blocking/command_table.rs`.

use squall_dataset::table::common::*;
use squall_dataset::table::{
    Argument, Category, Command, DataHandler, Flag, Footprint, Group, KeyFlag, KeySpec, Part,
};

use super::add::*;
use super::bounds::RangeBy;
use super::combine::*;
use super::lookup::*;
use super::move_members::{zmove, zmovemember};
use super::pop::*;
use super::random::*;
use super::range::*;
use super::remove::*;
use super::scan::*;

const POP: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])];
const READ_SEVERAL: &[KeySpec] = &[KeySpec::keynum(1, &[KeyFlag::Ro, KeyFlag::Access])];
const STORE_SEVERAL: &[KeySpec] =
    &[KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update]), KeySpec::keynum(2, &[KeyFlag::Ro, KeyFlag::Access])];

const MEMBER: Argument = Argument::string("member");
const SCORES: &[Argument] = &[KEY, Argument::double("min"), Argument::double("max")];
const TEXTS: &[Argument] = &[KEY, Argument::string("min"), Argument::string("max")];
const WITH_SCORES: Argument = Argument::keyword("WITHSCORES").optional();
const LIMIT: Argument = Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
    .token("LIMIT")
    .optional();
const RANGE_KIND: Argument =
    Argument::one_of("sortby", &[Argument::keyword("BYSCORE"), Argument::keyword("BYLEX")])
        .since("6.2.0")
        .optional();
const REVERSED: Argument = Argument::keyword("REV").since("6.2.0").optional();
const NUMKEYS: Argument = Argument::integer("numkeys");
const WEIGHTS: Argument = Argument::integer("weight").token("WEIGHTS").optional().multiple();
const AGGREGATE: Argument = Argument::one_of(
    "aggregate",
    &[
        Argument::keyword("SUM"),
        Argument::keyword("MIN"),
        Argument::keyword("MAX"),
        Argument::keyword("COUNT").since("8.8.0"),
    ],
)
.token("AGGREGATE")
.optional();
const WHERE: Argument = Argument::one_of("where", &[Argument::keyword("MIN"), Argument::keyword("MAX")]);

/// Where ZMOVE takes members from, and where they go.
pub(crate) const SOURCE_AND_DESTINATION: &[KeySpec] = &[
    KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
    KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Update]),
];
const STORE_WEIGHTED: &[Argument] =
    &[Argument::key("destination", 0), NUMKEYS, Argument::key("key", 1).multiple(), WEIGHTS, AGGREGATE];

const fn sorted_set(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler).group(Group::SortedSet).acl(&[Category::SortedSet])
}

/// A command that reads one key.
const fn reading(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    sorted_set(name, arity, handler).flags(&[Flag::ReadOnly]).keys(READ)
}

/// A command that reads one key in constant or logarithmic time.
const fn looking_up(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    reading(name, arity, handler).flags(&[Flag::Fast, Flag::ReadOnly])
}

const fn removing_range(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    sorted_set(name, arity, handler)
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::Write])
        .keys(DELETE)
        .complexity("O(M*log(N)) with M the members that are removed")
}

pub const COMMANDS: &[Command] = &[
    sorted_set("zadd", -4, zadd)
        .footprint(Footprint::Within(Part::Named))
        .footprint_finder(super::add::footprint)
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(UPDATE)
        .since("1.2.0")
        .complexity("O(log(N)) for each member")
        .summary("Adds members to a sorted set, or updates their scores.")
        .history(&[("2.4.0", "Several members."), ("3.0.2", "XX, NX, CH and INCR."), ("6.2.0", "GT and LT.")])
        .arguments(&[
            KEY,
            Argument::one_of("condition", NX_OR_XX).since("3.0.2").optional(),
            Argument::one_of("comparison", &[Argument::keyword("GT"), Argument::keyword("LT")])
                .since("6.2.0")
                .optional(),
            Argument::pure_token("change", "CH").since("3.0.2").optional(),
            Argument::pure_token("increment", "INCR").since("3.0.2").optional(),
            Argument::block("data", &[Argument::double("score"), MEMBER]).multiple(),
        ]),
    looking_up("zcard", 2, zcard)
        .keys(&[KeySpec::one(1, &[KeyFlag::Ro])])
        .since("1.2.0")
        .summary("Returns the number of members.")
        .arguments(&[KEY]),
    looking_up("zcount", 4, |context| count(context, RangeBy::Score))
        .since("2.0.0")
        .complexity("O(log(N))")
        .summary("Returns the number of members in a range of scores.")
        .arguments(SCORES),
    sorted_set("zdiff", -3, |context| reply_combined(context, Operation::Difference))
        .flags(&[Flag::ReadOnly])
        .keys(READ_SEVERAL)
        .since("6.2.0")
        .complexity("O(L + (N-K)log(N)) with L the members of all sets, N of the first, K of the result")
        .summary("Returns the difference of sorted sets.")
        .arguments(&[NUMKEYS, KEY.multiple(), WITH_SCORES]),
    sorted_set("zdiffstore", -4, |context| store_combined(context, Operation::Difference, "zdiffstore"))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(STORE_SEVERAL)
        .since("6.2.0")
        .complexity("O(L + (N-K)log(N)) with L the members of all sets, N of the first, K of the result")
        .summary("Stores the difference of sorted sets.")
        .arguments(&[Argument::key("destination", 0), NUMKEYS, Argument::key("key", 1).multiple()]),
    sorted_set("zincrby", 4, zincrby)
        .footprint(Footprint::Within(Part::Number(Some(3))))
        .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
        .keys(READ_UPDATE)
        .since("1.2.0")
        .complexity("O(log(N))")
        .summary("Increments the score of a member.")
        .arguments(&[KEY, Argument::integer("increment"), MEMBER]),
    sorted_set("zinter", -3, |context| reply_combined(context, Operation::Intersection))
        .flags(&[Flag::ReadOnly])
        .keys(READ_SEVERAL)
        .since("6.2.0")
        .complexity("O(N*K) + O(M*log(M)) with N the smallest of K sets and M the result")
        .summary("Returns the intersection of sorted sets.")
        .arguments(&[NUMKEYS, KEY.multiple(), WEIGHTS, AGGREGATE, WITH_SCORES]),
    sorted_set("zintercard", -3, zintercard)
        .flags(&[Flag::ReadOnly])
        .keys(READ_SEVERAL)
        .since("7.0.0")
        .complexity("O(N*K) with N the smallest of K sets")
        .summary("Returns the number of members in the intersection of sorted sets.")
        .arguments(&[NUMKEYS, KEY.multiple(), Argument::integer("limit").token("LIMIT").optional()]),
    sorted_set("zinterstore", -4, |context| store_combined(context, Operation::Intersection, "zinterstore"))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(STORE_SEVERAL)
        .since("2.0.0")
        .complexity("O(N*K) + O(M*log(M)) with N the smallest of K sets and M the result")
        .summary("Stores the intersection of sorted sets.")
        .arguments(STORE_WEIGHTED),
    looking_up("zlexcount", 4, |context| count(context, RangeBy::Lex))
        .since("2.8.9")
        .complexity("O(log(N))")
        .summary("Returns the number of members in a lexicographical range.")
        .arguments(TEXTS),
    sorted_set("zmove", -4, zmove)
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(SOURCE_AND_DESTINATION)
        .since("8.12.0")
        .complexity(
            "O(log(N) + K*(log(N)+log(M))) with K the members moved, and N and M those of the sorted sets",
        )
        .summary("Moves the lowest or highest members, or a range of scores, to another sorted set.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of(
                "selection",
                &[
                    Argument::keyword("MIN"),
                    Argument::keyword("MAX"),
                    Argument::block(
                        "score-range",
                        &[
                            Argument::keyword("BYSCORE"),
                            Argument::double("score-min"),
                            Argument::double("score-max"),
                        ],
                    ),
                ],
            ),
            Argument::integer("count").token("COUNT").optional(),
        ]),
    sorted_set("zmovemember", -6, zmovemember)
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(SOURCE_AND_DESTINATION)
        .since("8.12.0")
        .complexity("O(K*(log(N)+log(M))) with K the members given, and N and M those of the sorted sets")
        .summary("Moves members to another sorted set.")
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::one_of("condition", NX_OR_XX).optional(),
            Argument::block(
                "members",
                &[Argument::integer("num-members"), Argument::string("member").multiple()],
            )
            .token("MEMBERS"),
        ]),
    sorted_set("zmpop", -4, zmpop)
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::Write])
        .keys(&[KeySpec::keynum(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete])])
        .since("7.0.0")
        .complexity("O(K) + O(M*log(N)) with K the keys and M the members that are removed")
        .summary(
            "Removes and returns the lowest or highest members of the first sorted set that is not empty.",
        )
        .arguments(&[NUMKEYS, KEY.multiple(), WHERE, Argument::integer("count").token("COUNT").optional()]),
    looking_up("zmscore", -3, zmscore)
        .since("6.2.0")
        .complexity("O(N) with N the members that are asked for")
        .summary("Returns the scores of members.")
        .arguments(&[KEY, MEMBER.multiple()]),
    sorted_set("zpopmax", -2, |context| pop(context, ScoreEnd::Max))
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(POP)
        .since("5.0.0")
        .complexity("O(log(N)*M) with M the members that are removed")
        .summary("Removes and returns the members with the highest scores.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    sorted_set("zpopmin", -2, |context| pop(context, ScoreEnd::Min))
        .footprint(Footprint::Within(Part::Chosen))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(POP)
        .since("5.0.0")
        .complexity("O(log(N)*M) with M the members that are removed")
        .summary("Removes and returns the members with the lowest scores.")
        .arguments(&[KEY, Argument::integer("count").optional()]),
    reading("zrandmember", -2, zrandmember)
        .tips(&["nondeterministic_output"])
        .since("6.2.0")
        .complexity("O(N) with N the members that are returned")
        .summary("Returns random members.")
        .arguments(&[KEY, Argument::block("options", &[Argument::integer("count"), WITH_SCORES]).optional()]),
    reading("zrange", -4, zrange)
        .since("1.2.0")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a range of ranks or scores, or in a lexicographical range.")
        .history(&[("6.2.0", "REV, BYSCORE, BYLEX and LIMIT.")])
        .arguments(&[
            KEY,
            Argument::string("start"),
            Argument::string("stop"),
            RANGE_KIND,
            REVERSED,
            LIMIT.since("6.2.0"),
            WITH_SCORES,
        ]),
    reading("zrangebylex", -4, zrangebylex)
        .since("2.8.9")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a lexicographical range.")
        .deprecated("6.2.0", "`ZRANGE` with `BYLEX`")
        .arguments(&[KEY, Argument::string("min"), Argument::string("max"), LIMIT]),
    reading("zrangebyscore", -4, zrangebyscore)
        .since("1.0.5")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a range of scores.")
        .deprecated("6.2.0", "`ZRANGE` with `BYSCORE`")
        .history(&[("2.0.0", "WITHSCORES.")])
        .arguments(&[
            KEY,
            Argument::double("min"),
            Argument::double("max"),
            WITH_SCORES.since("2.0.0"),
            LIMIT,
        ]),
    sorted_set("zrangestore", -5, zrangestore)
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(&[
            KeySpec::one(1, &[KeyFlag::Ow, KeyFlag::Update]),
            KeySpec::one(2, &[KeyFlag::Ro, KeyFlag::Access]),
        ])
        .since("6.2.0")
        .complexity("O(log(N)+M) with M the members that are stored")
        .summary("Stores the members in a range of ranks or scores, or in a lexicographical range.")
        .arguments(&[
            Argument::key("dst", 0),
            Argument::key("src", 1),
            Argument::string("min"),
            Argument::string("max"),
            RANGE_KIND,
            REVERSED,
            LIMIT,
        ]),
    looking_up("zrank", -3, |context| rank(context, "zrank", |rank, _| rank))
        .since("2.0.0")
        .complexity("O(log(N))")
        .summary("Returns the rank of a member, in ascending order of scores.")
        .history(&[("7.2.0", "WITHSCORE.")])
        .arguments(&[KEY, MEMBER, Argument::keyword("WITHSCORE").optional()]),
    sorted_set("zrem", -3, zrem)
        .footprint(Footprint::Within(Part::Named))
        .flags(&[Flag::Fast, Flag::Write])
        .keys(DELETE)
        .since("1.2.0")
        .complexity("O(M*log(N)) with M the members that are removed")
        .summary("Removes members. An empty sorted set is deleted.")
        .history(&[("2.4.0", "Several members.")])
        .arguments(&[KEY, MEMBER.multiple()]),
    removing_range("zremrangebylex", 4, |context| remove_range(context, RangeBy::Lex, "zremrangebylex"))
        .since("2.8.9")
        .summary("Removes the members in a lexicographical range.")
        .arguments(TEXTS),
    removing_range("zremrangebyrank", 4, |context| remove_range(context, RangeBy::Rank, "zremrangebyrank"))
        .since("2.0.0")
        .summary("Removes the members in a range of ranks.")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop")]),
    removing_range("zremrangebyscore", 4, |context| {
        remove_range(context, RangeBy::Score, "zremrangebyscore")
    })
    .since("1.2.0")
    .summary("Removes the members in a range of scores.")
    .arguments(SCORES),
    reading("zrevrange", -4, zrevrange)
        .since("1.2.0")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a range of ranks, in descending order.")
        .deprecated("6.2.0", "`ZRANGE` with `REV`")
        .arguments(&[KEY, Argument::integer("start"), Argument::integer("stop"), WITH_SCORES]),
    reading("zrevrangebylex", -4, zrevrangebylex)
        .since("2.8.9")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a lexicographical range, in descending order.")
        .deprecated("6.2.0", "`ZRANGE` with `REV` and `BYLEX`")
        .arguments(&[KEY, Argument::string("max"), Argument::string("min"), LIMIT]),
    reading("zrevrangebyscore", -4, zrevrangebyscore)
        .since("2.2.0")
        .complexity("O(log(N)+M) with M the members that are returned")
        .summary("Returns the members in a range of scores, in descending order.")
        .deprecated("6.2.0", "`ZRANGE` with `REV` and `BYSCORE`")
        .history(&[("2.1.6", "Either end may be the greater one.")])
        .arguments(&[KEY, Argument::double("max"), Argument::double("min"), WITH_SCORES, LIMIT]),
    looking_up("zrevrank", -3, |context| rank(context, "zrevrank", |rank, len| len - 1 - rank))
        .since("2.0.0")
        .complexity("O(log(N))")
        .summary("Returns the rank of a member, in descending order of scores.")
        .history(&[("7.2.0", "WITHSCORE.")])
        .arguments(&[KEY, MEMBER, Argument::keyword("WITHSCORE").optional()]),
    reading("zscan", -3, zscan)
        .tips(&["nondeterministic_output"])
        .since("2.8.0")
        .complexity("O(1) for each call, O(N) for a whole walk")
        .summary("Iterates over members and their scores.")
        .arguments(&[
            KEY,
            Argument::integer("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::keyword("NOSCORES").optional(),
        ]),
    looking_up("zscore", 3, zscore)
        .since("1.2.0")
        .summary("Returns the score of a member.")
        .arguments(&[KEY, MEMBER]),
    sorted_set("zunion", -3, |context| reply_combined(context, Operation::Union))
        .flags(&[Flag::ReadOnly])
        .keys(READ_SEVERAL)
        .since("6.2.0")
        .complexity("O(N) + O(M*log(M)) with N the members of all sets and M of the result")
        .summary("Returns the union of sorted sets.")
        .arguments(&[NUMKEYS, KEY.multiple(), WEIGHTS, AGGREGATE, WITH_SCORES]),
    sorted_set("zunionstore", -4, |context| store_combined(context, Operation::Union, "zunionstore"))
        .flags(&[Flag::DenyOom, Flag::Write])
        .keys(STORE_SEVERAL)
        .since("2.0.0")
        .complexity("O(N) + O(M*log(M)) with N the members of all sets and M of the result")
        .summary("Stores the union of sorted sets.")
        .arguments(STORE_WEIGHTED),
];
