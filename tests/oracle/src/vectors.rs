//! Vector sets: requests with vectors, options and filter expressions, and what two correct servers must answer alike.
//! Their graphs differ, and so may the last digits of distances.

use std::collections::BTreeSet;

use squall_resp::Value;
use squall_testkit::Request;

use crate::compare_replies::leaves;
use crate::random::Random;

const KEYS: &[&str] = &["v1", "v1", "v2", "v3"];
const ELEMENTS: usize = 12;
/// The dimension of vectors under each key is nearly always the same.
const DIM: usize = 4;
/// Two servers add up distances in different orders.
const TOLERANCE: f64 = 1e-5;

const ATTRIBUTES: &[&str] = &[
    r#"{"year":1980,"genre":"drama","tags":["a","b",3],"good":true}"#,
    r#"{"year":1990.5,"genre":"comedy","tags":[],"good":false,"none":null}"#,
    r#" { "genre" : "it's", "year" : -3 } "#,
    r#"{"tags":["x",[1]],"year":"1990","of":{"year":1}}"#,
    r#"{"year":1e3,"#,
    "{}",
    "text",
    "",
];

const OPERANDS: &[&str] = &[
    ".year",
    ".year",
    ".genre",
    ".tags",
    ".good",
    ".none",
    ".missing",
    "1980",
    "-3",
    "1.5",
    "0",
    "1",
    "'drama'",
    "\"a\"",
    "''",
    "'1990'",
    "[1980, 'drama', \"a\"]",
    "[]",
    "null",
];
const OPERATORS: &[&str] = &[
    "==", "==", "!=", ">", ">=", "<", "<=", "in", "in", "and", "or", "&&", "||", "+", "-", "*", "/", "%",
    "**",
];
const STRAY: &[&str] = &["not", "!", "(", ")", "=", "foo", ",", "é", "'", "]", "1e", "."];

/// Options with a value, valid and invalid ones.
const VALUES: &[&str] = &["1", "3", "10", "200", "0", "-1", "x", "0.5", "2"];

/// A request of this family.
pub fn request(random: &mut Random) -> Request {
    let text = |text: &str| text.as_bytes().to_vec();
    let key = text(if random.one_in(20) { "s1" } else { random.pick(KEYS) });
    let mut words = match random.below(20) {
        0..8 => return add(key, random),
        8..12 => return similar(key, random),
        12 => vec![text("VREM"), key, element(random)],
        13 => vec![text("VSETATTR"), key, element(random), text(random.pick(ATTRIBUTES))],
        14 => vec![text("VGETATTR"), key, element(random)],
        15 => vec![text("VEMB"), key, element(random)],
        16 => vec![text("VISMEMBER"), key, element(random)],
        17 => vec![text(random.pick(&["VCARD", "VDIM", "VINFO", "VRANDMEMBER", "TYPE", "DUMP"])), key],
        18 => vec![text("VRANDMEMBER"), key, text(random.pick(&["0", "2", "-5", "100", "x"]))],
        _ => vec![text("VLINKS"), key, element(random)],
    };
    match random.below(40) {
        0 => drop(words.pop()),
        1 => words.push(text("extra")),
        _ => {}
    }
    words
}

fn element(random: &mut Random) -> Vec<u8> {
    format!("e{}", random.below(ELEMENTS)).into_bytes()
}

/// A vector of its own for each request, so that no two elements are equally similar to a third.
fn vector(random: &mut Random) -> Request {
    let dim = if random.one_in(40) { DIM + 1 } else { DIM };
    let components: Vec<f32> = (0..dim).map(|_| random.fraction(9.0) as f32).collect();
    if random.one_in(2) {
        let bytes = components.iter().flat_map(|component| component.to_le_bytes()).collect();
        return vec![b"FP32".to_vec(), bytes];
    }
    let mut words = vec![b"VALUES".to_vec(), dim.to_string().into_bytes()];
    words.extend(components.iter().map(|component| component.to_string().into_bytes()));
    match random.below(60) {
        0 => words[1] = b"0".to_vec(),
        1 => words[2] = b"nan".to_vec(),
        2 => words[2] = b"one".to_vec(),
        3 => drop(words.pop()),
        _ => {}
    }
    words
}

fn add(key: Vec<u8>, random: &mut Random) -> Request {
    let (is_exact, is_reduced) = (key == b"v2", key == b"v3");
    let mut words = vec![b"VADD".to_vec(), key];
    if is_reduced != random.one_in(40) {
        words.extend([b"REDUCE".to_vec(), b"3".to_vec()]);
    }
    words.extend(vector(random));
    words.push(element(random));
    if is_exact {
        words.push(b"NOQUANT".to_vec());
    }
    // Redis does not save attributes that were set together with CAS.
    if random.one_in(8) {
        words.push(b"CAS".to_vec());
        return words;
    }
    for _ in 0..random.below(3) {
        let (option, value) = match random.below(9) {
            // docs/differences.md: a new element with empty attributes.
            0..6 => ("SETATTR", random.pick(&ATTRIBUTES[..ATTRIBUTES.len() - 1])),
            6 => ("EF", random.pick(VALUES)),
            7 if random.one_in(4) => ("M", random.pick(&["3", "16", "4097", "8"])),
            8 if random.one_in(4) => (random.pick(&["BIN", "Q8", "NOQUANT", "WHAT"]), ""),
            _ => continue,
        };
        words.push(option.as_bytes().to_vec());
        if !value.is_empty() {
            words.push(value.as_bytes().to_vec());
        }
    }
    words
}

fn similar(key: Vec<u8>, random: &mut Random) -> Request {
    let mut words = vec![b"VSIM".to_vec(), key];
    match random.one_in(3) {
        true => words.extend([b"ELE".to_vec(), element(random)]),
        false => words.extend(vector(random)),
    }
    for _ in 0..random.below(4) {
        let option = random.pick(&[
            "WITHSCORES",
            "WITHSCORES",
            "WITHATTRIBS",
            "COUNT",
            "EF",
            "EPSILON",
            "TRUTH",
            "NOTHREAD",
            "FILTER",
            "FILTER",
            "FILTER",
            "FILTER-EF",
        ]);
        words.push(option.as_bytes().to_vec());
        match option {
            "FILTER" => words.push(expression(random)),
            // A search that gives up early finds what its graph leads to.
            "FILTER-EF" => words.push(random.pick(&["100000", "0", "x"]).as_bytes().to_vec()),
            "COUNT" | "EF" | "EPSILON" => words.push(random.pick(VALUES).as_bytes().to_vec()),
            _ => {}
        }
    }
    words
}

/// An expression that is mostly valid.
fn expression(random: &mut Random) -> Vec<u8> {
    let mut words = Vec::new();
    let mut open = 0;
    for number in 0..1 + random.below(4) {
        if number > 0 {
            words.push(random.pick(OPERATORS));
        }
        if random.one_in(5) {
            words.push(random.pick(&["not", "!"]));
        }
        if random.one_in(5) {
            words.push("(");
            open += 1;
        }
        words.push(random.pick(OPERANDS));
        if open > 0 && random.one_in(2) {
            words.push(")");
            open -= 1;
        }
    }
    words.extend(std::iter::repeat_n(")", open));
    if random.one_in(12) {
        words.insert(random.below(words.len() + 1), random.pick(STRAY));
    }
    words.join(random.pick(&[" ", " ", " ", ""])).into_bytes()
}

/// Whether two replies to a command of this family say the same.
pub fn replies_match(name: &str, words: &[Vec<u8>], one: &Value, other: &Value) -> bool {
    let (theirs, ours) = (leaves(one), leaves(other));
    match name {
        // Each server has its own graph.
        "VLINKS" => matches!(one, Value::Array(_)) && matches!(other, Value::Array(_)),
        "VINFO" => without_graph(&theirs) == without_graph(&ours),
        // docs/differences.md: numbers that are not finite are refused.
        "VADD" => words.iter().any(|word| word.eq_ignore_ascii_case(b"nan")),
        "VSIM" | "VEMB" => {
            theirs.len() == ours.len()
                && theirs.iter().zip(&ours).all(|(one, other)| nearly_equal(one, other))
        }
        _ => false,
    }
}

fn without_graph(told: &[&Value]) -> Vec<String> {
    let is_of_graph = |name: &Value| {
        let name = format!("{name:?}");
        ["max-level", "vset-uid", "hnsw-max-node-uid"].iter().any(|field| name.contains(field))
    };
    let pairs = told.chunks(2).filter(|pair| !is_of_graph(pair[0]));
    // Scripts return the names as strings, in the order of a Lua table.
    let text = |value: &&Value| match value {
        Value::Simple(text) => text.clone(),
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        other => format!("{other:?}"),
    };
    let mut pairs: Vec<String> = pairs.map(|pair| pair.iter().map(text).collect()).collect();
    pairs.sort();
    pairs
}

fn nearly_equal(one: &Value, other: &Value) -> bool {
    let number = |value: &Value| match value {
        Value::Double(number) => Some(*number),
        Value::Bulk(text) => std::str::from_utf8(text).ok()?.parse::<f64>().ok(),
        _ => None,
    };
    match (number(one), number(other)) {
        (Some(one), Some(other)) => (one - other).abs() <= TOLERANCE * one.abs().max(1.0),
        _ => one == other,
    }
}

/// Whether a sequence adds an element twice. Redis does not replicate that its vector changes.
pub fn changes_elements(steps: impl Iterator<Item = Request>) -> bool {
    let mut added = BTreeSet::new();
    for words in steps {
        // The command may be an argument of a script.
        let Some(at) = words.iter().position(|word| word.eq_ignore_ascii_case(b"VADD")) else { continue };
        let elements = words[at..].iter().filter(|word| word.first() == Some(&b'e') && word.len() <= 3);
        if elements.cloned().any(|element| !added.insert((words.get(at + 1).cloned(), element))) {
            return true;
        }
    }
    false
}
