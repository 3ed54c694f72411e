//! The commands of the probabilistic types, as data.

use squall_dataset::table::common::*;
use squall_dataset::table::{Argument, Category, Command, DataHandler, Flag, Group, KeyFlag, KeySpec};

use super::{bloom, count_min, cuckoo, t_digest, top_k};

/// A destination, and sources with their number before them.
const MERGE: &[KeySpec] = &[
    KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]),
    KeySpec::keynum(2, &[KeyFlag::Ro, KeyFlag::Access]),
];

const ITEM: Argument = Argument::string("item");
const ITEMS: Argument = Argument::string("item").multiple();
const ITEM_INCREMENT: Argument = Argument::block("items", &[ITEM, Argument::integer("increment")]).multiple();
const POSITION: Argument = Argument::integer("iterator");
const DATA: Argument = Argument::string("data");
const CAPACITY: Argument = Argument::integer("capacity");
const EXPANSION: Argument = Argument::integer("expansion").token("EXPANSION").optional();
const NOCREATE: Argument = Argument::keyword("NOCREATE").optional();
const NONSCALING: Argument = Argument::keyword("NONSCALING").optional();
const NUMBERS: Argument = Argument::double("value").multiple();
const RANKS: Argument = Argument::integer("rank").multiple();

const BITS: &str = "O(n*k) with n items, and k bits that each sets";
const LAYERS: &str = "O(n*k) with n items, and k layers of the filter";
const ROWS: &str = "O(n*k) with n items, and k rows";
const WIDTH: &str = "O(n) with n the size of the value";
const DATA_LEN: &str = "O(n) with n the length of the data";
const NUMBERS_LEN: &str = "O(n) with n the centroids of the t-digest";
const RANKS_LEN: &str = "O(n*k) with n items, and k places";

/// RedisBloom's commands check the number of their arguments themselves.
const fn reading(name: &'static str, category: Category, handler: DataHandler) -> Command {
    let command = Command::on_data(name, -1, handler).group(Group::Module).acl(&[category]).since("2.0.0");
    command.flags(&[Flag::ReadOnly]).keys(READ)
}

const fn reading_fast(name: &'static str, category: Category, handler: DataHandler) -> Command {
    reading(name, category, handler).flags(&[Flag::ReadOnly, Flag::Fast])
}

/// A command that may need more memory.
const fn growing(name: &'static str, category: Category, handler: DataHandler) -> Command {
    reading(name, category, handler).flags(&[Flag::Write, Flag::DenyOom]).keys(READ_UPDATE)
}

pub const COMMANDS: &[Command] = &[
    growing("bf.add", Category::Bloom, bloom::add)
        .since("1.0.0")
        .complexity(BITS)
        .summary("Adds an item to a Bloom filter, which is created if necessary.")
        .arguments(&[KEY, ITEM]),
    reading_fast("bf.card", Category::Bloom, bloom::card)
        .since("2.4.4")
        .summary("Returns how many items a Bloom filter has.")
        .arguments(&[KEY]),
    reading_fast("bf.debug", Category::Bloom, bloom::debug)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Describes the layers of a Bloom filter.")
        .arguments(&[KEY]),
    reading_fast("bf.exists", Category::Bloom, bloom::exists)
        .since("1.0.0")
        .complexity(BITS)
        .summary("Tells whether an item may have been added to a Bloom filter.")
        .arguments(&[KEY, ITEM]),
    reading_fast("bf.info", Category::Bloom, bloom::info)
        .since("1.0.0")
        .summary("Returns facts about a Bloom filter.")
        .arguments(&[KEY, Argument::string("field").optional()]),
    growing("bf.insert", Category::Bloom, bloom::insert)
        .since("1.0.0")
        .complexity(BITS)
        .summary("Adds items to a Bloom filter, which is created with these options if necessary.")
        .arguments(&[
            KEY,
            CAPACITY.token("CAPACITY").optional(),
            Argument::double("error").token("ERROR").optional(),
            EXPANSION,
            NOCREATE,
            NONSCALING,
            ITEMS.token("ITEMS"),
        ]),
    growing("bf.loadchunk", Category::Bloom, bloom::loadchunk)
        .since("1.0.0")
        .complexity(DATA_LEN)
        .summary("Restores a part of a Bloom filter.")
        .arguments(&[KEY, POSITION, DATA]),
    growing("bf.madd", Category::Bloom, bloom::madd)
        .since("1.0.0")
        .complexity(BITS)
        .summary("Adds items to a Bloom filter, which is created if necessary.")
        .arguments(&[KEY, ITEMS]),
    reading_fast("bf.mexists", Category::Bloom, bloom::mexists)
        .since("1.0.0")
        .complexity(BITS)
        .summary("Tells for each item whether it may have been added to a Bloom filter.")
        .arguments(&[KEY, ITEMS]),
    growing("bf.reserve", Category::Bloom, bloom::reserve)
        .since("1.0.0")
        .summary("Creates a Bloom filter.")
        .arguments(&[KEY, Argument::double("error_rate"), CAPACITY, EXPANSION, NONSCALING]),
    reading_fast("bf.scandump", Category::Bloom, bloom::scandump)
        .since("1.0.0")
        .complexity(DATA_LEN)
        .summary("Returns a part of a Bloom filter, to be restored elsewhere.")
        .arguments(&[KEY, POSITION]),
    growing("cf.add", Category::Cuckoo, cuckoo::add)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Adds an item to a cuckoo filter, which is created if necessary.")
        .arguments(&[KEY, ITEM]),
    growing("cf.addnx", Category::Cuckoo, cuckoo::addnx)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Adds an item to a cuckoo filter, unless it seems to be there.")
        .arguments(&[KEY, ITEM]),
    growing("cf.compact", Category::Cuckoo, cuckoo::compact)
        .flags(&[Flag::Write])
        .since("1.0.0")
        .complexity(WIDTH)
        .summary("Moves the items of a cuckoo filter to fewer layers.")
        .arguments(&[KEY]),
    reading_fast("cf.count", Category::Cuckoo, cuckoo::count)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Returns how often an item may have been added to a cuckoo filter.")
        .arguments(&[KEY, ITEM]),
    reading_fast("cf.debug", Category::Cuckoo, cuckoo::debug)
        .since("1.0.0")
        .summary("Describes a cuckoo filter.")
        .arguments(&[KEY]),
    growing("cf.del", Category::Cuckoo, cuckoo::del)
        .flags(&[Flag::Write, Flag::Fast])
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Deletes an item once from a cuckoo filter.")
        .arguments(&[KEY, ITEM]),
    reading_fast("cf.exists", Category::Cuckoo, cuckoo::exists)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Tells whether an item may have been added to a cuckoo filter.")
        .arguments(&[KEY, ITEM]),
    reading_fast("cf.info", Category::Cuckoo, cuckoo::info)
        .since("1.0.0")
        .summary("Returns facts about a cuckoo filter.")
        .arguments(&[KEY]),
    growing("cf.insert", Category::Cuckoo, cuckoo::insert)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Adds items to a cuckoo filter, which is created if necessary.")
        .arguments(&[KEY, CAPACITY.token("CAPACITY").optional(), NOCREATE, ITEMS.token("ITEMS")]),
    growing("cf.insertnx", Category::Cuckoo, cuckoo::insertnx)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Adds those items to a cuckoo filter that do not seem to be there.")
        .arguments(&[KEY, CAPACITY.token("CAPACITY").optional(), NOCREATE, ITEMS.token("ITEMS")]),
    growing("cf.loadchunk", Category::Cuckoo, cuckoo::loadchunk)
        .since("1.0.0")
        .complexity(DATA_LEN)
        .summary("Restores a part of a cuckoo filter.")
        .arguments(&[KEY, POSITION, DATA]),
    reading_fast("cf.mexists", Category::Cuckoo, cuckoo::mexists)
        .since("1.0.0")
        .complexity(LAYERS)
        .summary("Tells for each item whether it may have been added to a cuckoo filter.")
        .arguments(&[KEY, ITEMS]),
    growing("cf.reserve", Category::Cuckoo, cuckoo::reserve)
        .since("1.0.0")
        .summary("Creates a cuckoo filter.")
        .arguments(&[
            KEY,
            CAPACITY,
            Argument::integer("bucketsize").token("BUCKETSIZE").optional(),
            Argument::integer("maxiterations").token("MAXITERATIONS").optional(),
            EXPANSION,
        ]),
    reading_fast("cf.scandump", Category::Cuckoo, cuckoo::scandump)
        .since("1.0.0")
        .complexity(DATA_LEN)
        .summary("Returns a part of a cuckoo filter, to be restored elsewhere.")
        .arguments(&[KEY, POSITION]),
    growing("cms.incrby", Category::CountMin, count_min::incrby)
        .complexity(ROWS)
        .summary("Counts items in a count-min sketch.")
        .arguments(&[KEY, ITEM_INCREMENT]),
    reading("cms.info", Category::CountMin, count_min::info)
        .summary("Returns facts about a count-min sketch.")
        .arguments(&[KEY]),
    growing("cms.initbydim", Category::CountMin, count_min::init_by_dim)
        .summary("Creates a count-min sketch of a size.")
        .arguments(&[KEY, Argument::integer("width"), Argument::integer("depth")]),
    growing("cms.initbyprob", Category::CountMin, count_min::init_by_prob)
        .summary("Creates a count-min sketch with a precision.")
        .arguments(&[KEY, Argument::double("error"), Argument::double("probability")]),
    growing("cms.merge", Category::CountMin, count_min::merge)
        .keys(MERGE)
        .complexity(WIDTH)
        .summary("Stores the weighted sum of count-min sketches in one that exists.")
        .arguments(&[
            Argument::key("destination", 0),
            Argument::integer("numKeys"),
            Argument::key("source", 1).multiple(),
            Argument::integer("weight").token("WEIGHTS").optional().multiple(),
        ]),
    reading("cms.query", Category::CountMin, count_min::query)
        .complexity(ROWS)
        .summary("Returns how often items were counted, or a little more.")
        .arguments(&[KEY, ITEMS]),
    growing("tdigest.add", Category::TDigest, t_digest::add)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Adds numbers to a t-digest.")
        .arguments(&[KEY, NUMBERS]),
    reading("tdigest.byrank", Category::TDigest, t_digest::byrank)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns the numbers with these ranks.")
        .arguments(&[KEY, RANKS]),
    reading("tdigest.byrevrank", Category::TDigest, t_digest::byrevrank)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns the numbers with these ranks from the largest one on.")
        .arguments(&[KEY, RANKS]),
    reading("tdigest.cdf", Category::TDigest, t_digest::cdf)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns which share of all numbers is smaller.")
        .arguments(&[KEY, NUMBERS]),
    growing("tdigest.create", Category::TDigest, t_digest::create)
        .since("2.4.0")
        .summary("Creates a t-digest.")
        .arguments(&[KEY, Argument::integer("compression").token("COMPRESSION").optional()]),
    reading("tdigest.info", Category::TDigest, t_digest::info)
        .since("2.4.0")
        .summary("Returns facts about a t-digest.")
        .arguments(&[KEY]),
    reading("tdigest.max", Category::TDigest, |context| t_digest::extreme(context, |(_, max)| max))
        .since("2.4.0")
        .summary("Returns the largest number.")
        .arguments(&[KEY]),
    growing("tdigest.merge", Category::TDigest, t_digest::merge)
        .keys(MERGE)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Merges t-digests into one.")
        .arguments(&[
            Argument::key("destination-key", 0),
            Argument::integer("numkeys"),
            Argument::key("source-key", 1).multiple(),
            Argument::integer("compression").token("COMPRESSION").optional(),
            Argument::keyword("OVERRIDE").optional(),
        ]),
    reading("tdigest.min", Category::TDigest, |context| t_digest::extreme(context, |(min, _)| min))
        .since("2.4.0")
        .summary("Returns the smallest number.")
        .arguments(&[KEY]),
    reading("tdigest.quantile", Category::TDigest, t_digest::quantile)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns the numbers below which these shares of all numbers lie.")
        .arguments(&[KEY, Argument::double("quantile").multiple()]),
    reading("tdigest.rank", Category::TDigest, t_digest::rank)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns how many numbers are smaller.")
        .arguments(&[KEY, NUMBERS]),
    growing("tdigest.reset", Category::TDigest, t_digest::reset)
        .since("2.4.0")
        .summary("Removes all numbers.")
        .arguments(&[KEY]),
    reading("tdigest.revrank", Category::TDigest, t_digest::revrank)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns how many numbers are larger.")
        .arguments(&[KEY, NUMBERS]),
    reading("tdigest.trimmed_mean", Category::TDigest, t_digest::trimmed_mean)
        .since("2.4.0")
        .complexity(NUMBERS_LEN)
        .summary("Returns the mean of the numbers between two quantiles.")
        .arguments(&[KEY, Argument::double("low_cut_quantile"), Argument::double("high_cut_quantile")]),
    growing("topk.add", Category::TopK, top_k::add)
        .complexity(RANKS_LEN)
        .summary("Counts items, and returns those that this expels from the first ones.")
        .arguments(&[KEY, ITEMS]),
    reading("topk.count", Category::TopK, top_k::count)
        .complexity(RANKS_LEN)
        .summary("Returns how often items were counted, as far as it is known.")
        .arguments(&[KEY, ITEMS]),
    growing("topk.incrby", Category::TopK, top_k::incrby)
        .complexity(RANKS_LEN)
        .summary("Counts items several times, and returns those that this expels from the first ones.")
        .arguments(&[KEY, ITEM_INCREMENT]),
    reading("topk.info", Category::TopK, top_k::info)
        .summary("Returns the options of a top-k.")
        .arguments(&[KEY]),
    reading("topk.list", Category::TopK, top_k::list)
        .complexity(RANKS_LEN)
        .summary("Returns the items that were counted most.")
        .arguments(&[KEY, Argument::keyword("WITHCOUNT").optional()]),
    reading("topk.query", Category::TopK, top_k::query)
        .complexity(RANKS_LEN)
        .summary("Tells which items are among the first.")
        .arguments(&[KEY, ITEMS]),
    growing("topk.reserve", Category::TopK, top_k::reserve).summary("Creates a top-k.").arguments(&[
        KEY,
        Argument::integer("topk"),
        Argument::block(
            "params",
            &[Argument::integer("width"), Argument::integer("depth"), Argument::double("decay")],
        )
        .optional(),
    ]),
];
