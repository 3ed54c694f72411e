//! Bloom and cuckoo filters, count-min sketches, top-k and t-digests: requests that fill small values.

use squall_testkit::Request;

use crate::random::Random;

/// Each family with the beginning of its commands.
pub const FAMILIES: [(&str, &str); 5] =
    [("bloom", "bf"), ("cuckoo", "cf"), ("count-min", "cms"), ("top-k", "topk"), ("t-digest", "tdigest")];

const KEYS: &[&str] = &["f1", "f1", "f2", "f3"];
const ITEMS: &[&str] = &[
    "a",
    "b",
    "c",
    "d",
    "e",
    "f",
    "g",
    "h",
    "i",
    "j",
    "k",
    "l",
    "m",
    "n",
    "o",
    "p",
    "q",
    "r",
    "s",
    "t",
    "",
    "11",
    "a longer item",
    "größe 東京",
];
const WRONG: &[&str] = &["x", "0", "-1", "1.5", "", "99999999999999999999"];

/// A request of one of these families.
pub fn request(family: &str, random: &mut Random) -> Option<Request> {
    let key = if random.one_in(30) { "s1" } else { random.pick(KEYS) };
    let mut words = match family {
        "bloom" => bloom(key, random),
        "cuckoo" => cuckoo(key, random),
        "count-min" => count_min(key, random),
        "top-k" => top_k(key, random),
        "t-digest" => t_digest(key, random),
        _ => return None,
    };
    if random.one_in(40) {
        words.pop();
    }
    // docs/differences.md: unknown options of TDIGEST.MERGE.
    if random.one_in(40) && words[0] != "TDIGEST.MERGE" {
        words.push(random.pick(WRONG).to_owned());
    }
    Some(words.into_iter().map(String::into_bytes).collect())
}

fn line(text: impl AsRef<str>) -> Vec<String> {
    text.as_ref().split(' ').map(str::to_owned).collect()
}

/// An item that is not empty: RedisBloom's top-k loses that one in a dump.
fn named_items(random: &mut Random) -> Vec<String> {
    items(random).into_iter().map(|item| if item.is_empty() { "u".to_owned() } else { item }).collect()
}

fn items(random: &mut Random) -> Vec<String> {
    (0..1 + random.below(6)).map(|_| random.pick(ITEMS).to_owned()).collect()
}

fn item(random: &mut Random) -> Vec<String> {
    vec![random.pick(ITEMS).to_owned()]
}

/// Mostly a number of this range.
fn number(random: &mut Random, first: i64, last: i64) -> String {
    if random.one_in(25) { random.pick(WRONG).to_owned() } else { random.between(first, last).to_string() }
}

fn bloom(key: &str, random: &mut Random) -> Vec<String> {
    let error = random.pick(&["0.01", "0.1", "0.3", "0.001", "0.5", "1", "0"]);
    let (capacity, factor) = (number(random, 1, 20), number(random, 1, 4));
    match random.below(14) {
        0 => line(format!("BF.RESERVE {key} {error} {capacity}")),
        1 => line(format!("BF.RESERVE {key} {error} {capacity} EXPANSION {factor}")),
        2 => line(format!("BF.RESERVE {key} {error} {capacity} NONSCALING")),
        3..5 => [line(format!("BF.ADD {key}")), item(random)].concat(),
        5..8 => [line(format!("BF.MADD {key}")), items(random)].concat(),
        8 => {
            let mut options = ["NOCREATE", "NONSCALING", "CAPACITY 3", "EXPANSION 3", "ERROR 0.2", "x"];
            random.shuffle(&mut options);
            let options = options[..1 + random.below(3)].join(" ");
            [line(format!("BF.INSERT {key} {options} ITEMS")), items(random)].concat()
        }
        9 => [line(format!("BF.MEXISTS {key}")), items(random)].concat(),
        10 => [line(format!("BF.EXISTS {key}")), item(random)].concat(),
        11 => line(format!("{} {key}", random.pick(&["BF.CARD", "BF.DEBUG", "BF.INFO"]))),
        12 => line(format!("BF.SCANDUMP {key} {}", random.pick(&["0", "1", "9", "x"]))),
        _ => line(format!("BF.INFO {key} {}", random.pick(&["CAPACITY", "size", "FILTERS", "ITEMS", "x"]))),
    }
}

fn cuckoo(key: &str, random: &mut Random) -> Vec<String> {
    let (capacity, size) = (number(random, 2, 30), number(random, 1, 4));
    let (iterations, factor) = (number(random, 1, 20), number(random, 0, 4));
    match random.below(16) {
        0 => line(format!("CF.RESERVE {key} {capacity}")),
        1 => {
            let mut options =
                [format!("BUCKETSIZE {size}"), format!("MAXITERATIONS {iterations}"), "EXPANSION 2".into()];
            random.shuffle(&mut options);
            line(format!("CF.RESERVE {key} {capacity} {}", options[..2].join(" ")))
        }
        2 => line(format!("CF.RESERVE {key} {capacity} BUCKETSIZE 1 EXPANSION {factor}")),
        3 | 4 => [line(format!("CF.ADD {key}")), item(random)].concat(),
        5 => [line(format!("CF.ADDNX {key}")), item(random)].concat(),
        6..9 => [line(format!("CF.INSERT {key} ITEMS")), items(random)].concat(),
        9 => {
            let options = random.pick(&["NOCREATE", "CAPACITY 4", "CAPACITY 1", "x"]);
            [line(format!("CF.INSERTNX {key} {options} ITEMS")), items(random)].concat()
        }
        10..12 => [line(format!("CF.DEL {key}")), item(random)].concat(),
        12 => [line(format!("{} {key}", random.pick(&["CF.COUNT", "CF.EXISTS"]))), item(random)].concat(),
        13 => [line(format!("CF.MEXISTS {key}")), items(random)].concat(),
        14 => line(format!("CF.SCANDUMP {key} {}", random.pick(&["0", "1", "x"]))),
        _ => line(format!("{} {key}", random.pick(&["CF.INFO", "CF.COMPACT", "CF.DEBUG"]))),
    }
}

fn count_min(key: &str, random: &mut Random) -> Vec<String> {
    let other = random.pick(KEYS);
    match random.below(12) {
        0..3 => line(format!(
            "CMS.INITBYDIM {key} {} {}",
            random.pick(&["5", "5", "9"]),
            random.pick(&["3", "2"])
        )),
        3 => {
            let error = random.pick(&["0.1", "0.5", "0.01", "1", "x"]);
            line(format!("CMS.INITBYPROB {key} {error} {}", random.pick(&["0.1", "0.5", "0.001", "0"])))
        }
        4..8 => {
            let mut words = line(format!("CMS.INCRBY {key}"));
            for item in items(random) {
                let by = if random.one_in(20) { "4294967290".to_owned() } else { number(random, 0, 9) };
                words.extend([item, by]);
            }
            words
        }
        8 => [line(format!("CMS.QUERY {key}")), items(random)].concat(),
        9 => line(format!("CMS.MERGE {key} 2 {other} {}", random.pick(KEYS))),
        10 => line(format!(
            "CMS.MERGE {key} 2 {other} f1 WEIGHTS {} {}",
            number(random, -1, 5),
            number(random, 0, 3)
        )),
        _ => line(format!("CMS.INFO {key}")),
    }
}

/// Cells forget always or never, since each server draws in its own way otherwise.
fn top_k(key: &str, random: &mut Random) -> Vec<String> {
    match random.below(12) {
        0..3 => {
            let (k, width, depth) = (number(random, 1, 5), number(random, 1, 9), number(random, 1, 4));
            line(format!("TOPK.RESERVE {key} {k} {width} {depth} {}", random.pick(&["1", "1e-12", "1", "0"])))
        }
        3..6 => [line(format!("TOPK.ADD {key}")), named_items(random)].concat(),
        6..8 => {
            let mut words = line(format!("TOPK.INCRBY {key}"));
            named_items(random)
                .into_iter()
                .for_each(|item| words.extend([item, random.below(9).to_string()]));
            // After a wrong increment RedisBloom does not finish its reply.
            words.extend([vec!["z".to_owned()], vec![number(random, 0, 9)]].concat());
            words
        }
        8 => [line(format!("TOPK.QUERY {key}")), named_items(random)].concat(),
        9 => [line(format!("TOPK.COUNT {key}")), named_items(random)].concat(),
        10 => line(format!("TOPK.LIST {key} WITHCOUNT")),
        _ => line(format!("{} {key}", random.pick(&["TOPK.LIST", "TOPK.INFO"]))),
    }
}

/// The digests are so fine that they keep each number by itself. docs/differences.md: those of RedisBloom are merged by reads.
fn t_digest(key: &str, random: &mut Random) -> Vec<String> {
    let value = |random: &mut Random| match random.one_in(30) {
        true => random.pick(&["x", "nan", "inf", ""]).to_owned(),
        false => random.fraction(100.0).to_string(),
    };
    let shares = [random.pick(&["0", "0.25", "0.5", "0.9", "1", "2", "x"]), "0.7"];
    match random.below(14) {
        0 | 1 => line(format!(
            "TDIGEST.CREATE {key} COMPRESSION {}",
            random.pick(&["9000", "9000", "8000", "0", "x"])
        )),
        2..7 => {
            let more = 2 + random.below(20);
            [line(format!("TDIGEST.ADD {key}")), (0..more).map(|_| value(random)).collect()].concat()
        }
        7 => line(format!("TDIGEST.QUANTILE {key} {} {}", shares[0], shares[1])),
        8 => line(format!("TDIGEST.CDF {key} {} 50", value(random))),
        9 => {
            line(format!("{} {key} {} 50", random.pick(&["TDIGEST.RANK", "TDIGEST.REVRANK"]), value(random)))
        }
        10 => {
            let command = random.pick(&["TDIGEST.BYRANK", "TDIGEST.BYREVRANK"]);
            line(format!("{command} {key} {} 0", number(random, 0, 40)))
        }
        11 => line(format!("TDIGEST.TRIMMED_MEAN {key} {} {}", shares[0], shares[1])),
        12 => {
            let options = random.pick(&["", " OVERRIDE", " COMPRESSION 8000", " COMPRESSION 9000 OVERRIDE"]);
            line(format!("TDIGEST.MERGE {key} 2 f1 {}{options}", random.pick(KEYS)))
        }
        _ => line(format!("{} {key}", random.pick(&["TDIGEST.MIN", "TDIGEST.MAX", "TDIGEST.RESET"]))),
    }
}
