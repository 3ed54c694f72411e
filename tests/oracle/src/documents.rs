//! JSON documents: requests with paths and values, and what two correct servers must answer alike. RedisJSON has the
//! members of an object in another order after one was deleted.

use serde_json::Value as Json;
use squall_resp::Value;
use squall_testkit::Request;

use crate::compare_replies::{error_text, leaves};
use crate::random::Random;

pub const FAMILY: &str = "json";

const KEYS: &[&str] = &["j1", "j1", "j2", "j3"];

/// Paths with one match at most, or with matches beside each other. docs/differences.md: matches within matches, and
/// conditions that select members to change.
const PLACES: &[&str] = &[
    "$",
    ".",
    "$.a",
    "$.b",
    "$.c",
    ".a",
    "b",
    "$.l",
    "$.l[0]",
    "$.l[-1]",
    "$.l[7]",
    ".l[1]",
    "$.l[*]",
    "$.l[0:2]",
    "$.l[1,0]",
    "$.l[?(@>1)]",
    "$['a','b']",
    "$.o.a",
    ".o.b",
    "$.o['x y']",
    "$.o.l",
    "$.n.n",
    "$.none.a",
    "$.o.none",
    "$..none",
    "$['größe']",
    "$.o['名'][0]",
];
/// Further paths that reads may have.
const SELECTIONS: &[&str] = &[
    "$.*",
    "$..a",
    "$..l",
    "$..[0]",
    "$..l[::2]",
    "$.o.*",
    "$[?(@.a)]",
    "$[?(@.a==1)].a",
    "$..l[?(@!=1)]",
    "$.l[?(@=='x'||@<2)]",
    "$[?(@.a && @.b)]",
    "$.l[?(@=~'^x')]",
];
/// Texts that are no path.
const BROKEN: &[&str] = &["$.", "$[", "$.l[a]", "$..", "$.l[::0]", "$[?(@.a==)]", "$.a b", "", "$.l[1,]"];

const VALUES: &[&str] = &[
    "1",
    "-2",
    "2.5",
    "1e3",
    "\"x\"",
    "\"\\u00e9\\n\"",
    "true",
    "false",
    "null",
    "\"Größe 東京 🙂\"",
    "[]",
    "{}",
    "[1,2,3,\"x\"]",
    "[[1],{\"a\":1}]",
    "{\"a\":1,\"b\":null,\"kept\":0}",
    "{\"l\":[3,1],\"a\":{\"b\":2},\"x y\":0,\"größe\":\"é\",\"o\":{\"名\":[\"ü\",[]]}}",
    "{\"a\":1,\"l\":[1,2.5,\"x\",true],\"o\":{\"a\":5,\"b\":\"y\",\"l\":[]},\"n\":{}}",
];
const NO_VALUES: &[&str] = &["", "{", "[1,]", "nul", "01", "\"", "{\"a\" 1}", "'x'", "[1 2]", "\"\\x\""];
const NUMBERS: &[&str] = &["1", "-1", "0.5", "2", "0", "x", "\"1\"", "3"];
const INDEXES: &[&str] = &["0", "1", "-1", "2", "-9", "9", "x"];

/// A request of this family.
pub fn request(random: &mut Random) -> Request {
    let key = if random.one_in(20) { "s1" } else { random.pick(KEYS) };
    let place = if random.one_in(25) { random.pick(BROKEN) } else { random.pick(PLACES) };
    let selection = if random.one_in(2) { place } else { random.pick(SELECTIONS) };
    let value = if random.one_in(15) { random.pick(NO_VALUES) } else { random.pick(VALUES) };
    let (number, index) = (random.pick(NUMBERS), random.pick(INDEXES));
    let whole = random.pick(&VALUES[VALUES.len() - 3..]);
    let mut words = match random.below(34) {
        0..5 => vec!["JSON.SET", key, "$", whole],
        5..9 => vec!["JSON.SET", key, place, value],
        9 => vec!["JSON.SET", key, place, value, random.pick(&["NX", "XX", "xx", "foo"])],
        // docs/differences.md: a key that is named twice.
        10 => vec!["JSON.MSET", if key == "j3" { "j2" } else { key }, "$", whole, "j3", place, value],
        11 => vec!["JSON.MERGE", key, place, value],
        12 => vec!["JSON.DEL", key, place],
        13 => vec!["JSON.CLEAR", key, place],
        14 => vec!["JSON.TOGGLE", key, place],
        15 | 16 => vec![random.pick(&["JSON.NUMINCRBY", "JSON.NUMMULTBY"]), key, place, number],
        17 => vec!["JSON.STRAPPEND", key, place, random.pick(&["\"z\"", "\"\"", "1", "z"])],
        18 | 19 => vec!["JSON.ARRAPPEND", key, place, value, "7"],
        20 => vec!["JSON.ARRINSERT", key, place, index, value],
        21 => vec!["JSON.ARRPOP", key, place, index],
        22 => vec!["JSON.ARRTRIM", key, place, index, random.pick(INDEXES)],
        23 => vec!["JSON.ARRINDEX", key, place, value, index],
        24 => vec![random.pick(&["JSON.STRLEN", "JSON.ARRLEN", "JSON.OBJLEN"]), key, selection],
        25 => vec![random.pick(&["JSON.TYPE", "JSON.RESP", "JSON.OBJKEYS"]), key, selection],
        26 => vec!["JSON.MGET", key, "j2", "none", selection],
        // docs/differences.md: a wrong path among several.
        27 if !BROKEN.contains(&place) => vec!["JSON.GET", key, selection, place],
        28 => {
            let mut options = [["INDENT", " "], ["NEWLINE", "\n"], ["SPACE", " "]];
            random.shuffle(&mut options);
            [&["JSON.GET", key], &options[random.below(3)..].concat()[..], &[selection]].concat()
        }
        29 => vec!["JSON.GET", key],
        _ => vec!["JSON.GET", key, selection],
    };
    if random.one_in(40) {
        words.pop();
    }
    words.into_iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// RedisJSON has the members of an object in another order after one was removed. So the document is read, in any order, and replaced.
pub fn after_removal(words: &[Vec<u8>], random: &mut Random) -> Vec<Request> {
    let [name, key, ..] = crate::scripting::innermost_request(words) else { return Vec::new() };
    if name != b"JSON.DEL" && name != b"JSON.MERGE" {
        return Vec::new();
    }
    let whole = random.pick(&VALUES[VALUES.len() - 3..]).as_bytes();
    let requests: [&[&[u8]]; 2] = [&[b"JSON.GET", key, b".", b"$.none"], &[b"JSON.SET", key, b"$", whole]];
    requests.map(|request| request.iter().map(|word| word.to_vec()).collect()).to_vec()
}

/// Whether two replies to a command of this family say the same.
pub fn replies_match(words: &[Vec<u8>], one: &Value, other: &Value) -> bool {
    let says = |text: &str| error_text(other).is_some_and(|line| line.contains(text));
    // docs/differences.md: arguments are counted first, and a wrong path is an error also if it is an older one.
    let is_null = leaves(one).iter().all(|leaf| matches!(leaf, Value::Null));
    // docs/differences.md: the results of several paths are the members of an object, in any order.
    let has_several_paths = words.len() == 4 && words[0] == b"JSON.GET";
    // RedisJSON garbles other characters than those of ASCII in errors.
    let names_path =
        |reply| error_text(reply).is_some_and(|line| line.contains("ERR Path") && !line.is_ascii());
    // Since Redis 8.8, JSON.MSET tells that it has skipped a path.
    let has_skipped = words[0] == b"JSON.MSET" && error_text(one).is_none() && *other == Value::Null;
    has_skipped
        || names_path(one) && names_path(other)
        || says("wrong number of arguments") && error_text(one).is_some()
        || says("Error occurred on position") && is_null
        || has_several_paths && parsed(one).is_some() && parsed(one) == parsed(other)
}

/// Objects of this type are equal in any order of their members.
fn parsed(value: &Value) -> Option<Json> {
    let Value::Bulk(text) = value else { return None };
    serde_json::from_slice(text).ok()
}
