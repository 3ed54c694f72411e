//! Time series: requests that fill a few short ones, with rules between them.

use squall_testkit::Request;

use crate::random::Random;

pub const FAMILY: &str = "time-series";

const KEYS: &[&str] = &["t1", "t1", "t1", "t2", "t3"];
/// Only rules add samples to these: RedisTimeSeries does not expect others. It also takes what was compacted late for the last sample.
const TARGETS: &[&str] = &["c1", "c2", "c3"];
const WRONG: &[&str] = &["x", "0", "-1", "1.5", "-", "99999999999999999999"];
const AGGREGATIONS: &[&str] = &[
    "avg", "sum", "min", "max", "range", "count", "first", "last", "std.p", "std.s", "var.p", "var.s", "twa",
    "AVG", "x",
];
const POLICIES: &[&str] = &["block", "first", "LAST", "min", "max", "sum", "last", "x"];
const LABELS: &[&str] = &[
    "LABELS room a floor 1",
    "LABELS room b floor 1",
    "LABELS room a",
    "LABELS floor 1 room küche",
    "LABELS",
    "LABELS room",
];
const FILTERS: &[&str] = &[
    "room=a",
    "floor=1",
    "floor=1 room!=b",
    "room=(a,b)",
    "floor=1 room=",
    "floor=1 wing=",
    "room!=a",
    "room",
    "floor=2",
    "room=küche",
];

pub fn request(random: &mut Random) -> Request {
    let key = if random.one_in(40) { "s1" } else { random.pick(KEYS) };
    let any = if random.one_in(3) { random.pick(TARGETS) } else { key };
    let text = match random.below(26) {
        0 => format!("TS.CREATE {any} {}", options(random)),
        // With another size of chunks, RedisTimeSeries loses samples.
        1 => format!("TS.ALTER {any} {}", options(random).replace("CHUNK_SIZE", "RETENTION")),
        2..9 => format!("TS.ADD {key} {} {} {}", time(random), value(random), options(random)),
        9 => {
            // docs/differences.md: a wrong policy for a new series.
            format!(
                "TS.ADD {key} {} {} ON_DUPLICATE {}",
                time(random),
                value(random),
                random.pick(&POLICIES[..7])
            )
        }
        10..12 => {
            let samples = (0..1 + random.below(4))
                .map(|_| format!(" {} {} {}", random.pick(KEYS), time(random), value(random)));
            format!("TS.MADD{}", samples.collect::<String>())
        }
        12 => {
            // RedisTimeSeries leaves an empty series after a wrong number.
            let command = random.pick(&["TS.INCRBY", "TS.DECRBY"]);
            format!("{command} t4 {} TIMESTAMP {}", random.between(-9, 9), 10 * random.below(300))
        }
        13 => {
            // It ends when the last bucket of a compaction gets empty.
            let from = random.below(3000);
            format!("TS.DEL t4 {from} {}", from + random.below(400))
        }
        14 => format!("TS.CREATE {}", random.pick(TARGETS)),
        15..18 => {
            let (aggregation, duration) =
                (random.pick(AGGREGATIONS), random.pick(&["100", "100", "250", "1000"]));
            let target = if random.one_in(9) { random.pick(&["missing", key]) } else { random.pick(TARGETS) };
            format!("TS.CREATERULE {key} {target} AGGREGATION {aggregation} {duration}")
        }
        18 if random.one_in(2) => format!("TS.DELETERULE {key} {}", random.pick(TARGETS)),
        18 | 19 => format!("TS.GET {key} {}", random.pick(&["", "", "LATEST", "x"])),
        20 => format!("TS.INFO {key}"),
        21..24 => {
            let command = random.pick(&["TS.RANGE", "TS.RANGE", "TS.REVRANGE"]);
            format!("{command} {any} {}", range(random, command == "TS.REVRANGE"))
        }
        24 => {
            let command = random.pick(&["TS.MRANGE", "TS.MREVRANGE"]);
            let labels = random.pick(&["", "WITHLABELS", "SELECTED_LABELS room"]);
            let groups = random.pick(&["", "", "GROUPBY room REDUCE max", "GROUPBY floor REDUCE avg"]);
            let range = range(random, command == "TS.MREVRANGE");
            format!("{command} {range} {labels} FILTER {} {groups}", random.pick(FILTERS))
        }
        _ => match random.below(2) {
            0 => format!(
                "TS.MGET {} FILTER {}",
                random.pick(&["", "LATEST", "WITHLABELS"]),
                random.pick(FILTERS)
            ),
            _ => format!("TS.QUERYINDEX {}", random.pick(FILTERS)),
        },
    };
    text.split_ascii_whitespace().map(|word| word.as_bytes().to_vec()).collect()
}

fn time(random: &mut Random) -> String {
    if random.one_in(50) { random.pick(WRONG).to_owned() } else { (10 * random.below(300)).to_string() }
}

fn value(random: &mut Random) -> String {
    match random.below(30) {
        0 => random.pick(&["x", "inf", "1e300", "-0", "-", "0.1"]).to_owned(),
        _ => (random.between(-100, 400) as f64 / 4.0).to_string(),
    }
}

fn options(random: &mut Random) -> String {
    let mut options = [option(random), option(random)];
    // RedisTimeSeries takes the first one of a name.
    if options[0].split(' ').next() == options[1].split(' ').next() {
        options[1].clear();
    }
    let labels = if random.one_in(4) { random.pick(LABELS) } else { "" };
    format!("{} {labels}", options.join(" "))
}

fn option(random: &mut Random) -> String {
    match random.below(24) {
        0 => format!("RETENTION {}", random.pick(&["500", "2000", "0", "x", "-1"])),
        1 => format!("CHUNK_SIZE {}", random.pick(&["48", "64", "128", "50", "0"])),
        2 | 3 => format!("DUPLICATE_POLICY {}", random.pick(POLICIES)),
        4 => format!("ENCODING {}", random.pick(&["COMPRESSED", "UNCOMPRESSED", "x"])),
        5 => format!("IGNORE {} {}", random.pick(&["20", "0", "-1"]), random.pick(&["5", "0", "x"])),
        _ => String::new(),
    }
}

/// docs/differences.md: RedisTimeSeries confuses `first` and `last` in a reversed range, and weighs filtered samples in its own way.
fn range(random: &mut Random, is_reverse: bool) -> String {
    let from = random.pick(&["-", "-", "0", "500", "1010", "x"]);
    let to = random.pick(&["+", "+", "2000", "1500", "2990"]);
    let mut options: Vec<String> = Vec::new();
    let has_latest = random.one_in(5);
    if has_latest {
        options.push("LATEST".into());
    }
    let is_filtered = random.one_in(4);
    if is_filtered {
        options.push(
            random
                .pick(&["FILTER_BY_VALUE 0 50", "FILTER_BY_TS 100 500 1000 2000", "FILTER_BY_VALUE x 1"])
                .into(),
        );
    }
    if random.one_in(4) {
        options.push(format!("COUNT {}", random.pick(&["1", "3", "10", "0", "x"])));
    }
    let aggregation = random.pick(AGGREGATIONS);
    let differs = aggregation == "twa" && is_filtered
        || is_reverse && (has_latest || ["first", "last"].contains(&aggregation));
    if random.one_in(2) && !differs {
        if random.one_in(4) {
            options.push(format!("ALIGN {}", random.pick(&["start", "end", "70", "-", "x"])));
        }
        let mut text = format!("AGGREGATION {aggregation} {}", random.pick(&["100", "250", "1000", "0"]));
        if random.one_in(4) {
            text += &format!(" BUCKETTIMESTAMP {}", random.pick(&["mid", "end", "start", "~", "x"]));
        }
        // Since Redis 8.6, empty buckets at the ends of a range are reported, too.
        if random.one_in(2) && !is_reverse && (from, to, is_filtered) == ("-", "+", false) {
            text += " EMPTY";
        }
        options.push(text);
    }
    random.shuffle(&mut options);
    format!("{from} {to} {}", options.join(" "))
}
