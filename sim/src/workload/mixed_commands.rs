//! The requests of `mixed-commands` clients: random changes of all types to a few keys. Many of them depend on
//! earlier data, on time or on random numbers, so nodes that apply them differently or in another order soon hold
//! different data. Replies are not checked; the data of the nodes is compared.

use rand_chacha::ChaCha8Rng;

use super::requests::{Request, words};
use crate::random::{below, chance};

/// Times to live of expiring keys, in milliseconds. The short ones expire before the change reaches a replica.
const TIMES_TO_LIVE_MS: [u64; 6] = [1, 30, 200, 1_000, 3_000, 8_000];
/// The databases in use. Whole databases are emptied and swapped, so other workloads do not use them. In a cluster
/// there may be only one.
const DATABASES: [&str; 3] = ["8", "9", "10"];
/// One request in so many changes more than its keys.
const WIDE_CHANGES_EVERY: u64 = 80;
/// The share of requests about indexes and their documents, which belong to the first database.
const INDEXED_SHARE: f64 = 0.2;
const LIBRARY: &str = "#!lua name=medley\nredis.register_function('medley', function(keys, args) \
                       return redis.call('INCRBY', keys[1], STEP) end)";
const FIELDS: u64 = 4;
const MEMBERS: u64 = 30;
/// Commands whose results differ between nodes, or between two runs of the script.
const SCRIPTS: [&str; 5] = [
    "local now = redis.call('TIME') return redis.call('SET', KEYS[1], now[1] .. now[2])",
    "if redis.call('EXISTS', KEYS[1]) == 1 then return redis.call('INCR', KEYS[2]) end return 0",
    "if redis.call('EXISTS', KEYS[1]) == 0 then return redis.call('INCR', KEYS[2]) end return 0",
    "redis.call('SADD', KEYS[3], 1, 2, 3, 4, 5) redis.call('SPOP', KEYS[3]) return redis.call('INCR', KEYS[2])",
    "redis.call('INCR', KEYS[2]) redis.call('PEXPIRE', KEYS[2], 1) return redis.call('EXISTS', KEYS[2])",
];

/// A change, or several in a transaction; the last reply belongs to the change.
pub(super) fn requests(rng: &mut ChaCha8Rng, key: &str, in_cluster: bool, value: &[u8]) -> Vec<Request> {
    let key = if key.contains('{') { key.to_owned() } else { format!("{{{key}}}") };
    let mut requests = Vec::new();
    let is_indexed = chance(rng, INDEXED_SHARE);
    if !in_cluster {
        requests.push(words(&["SELECT", if is_indexed { "0" } else { pick(rng, &DATABASES) }]));
    }
    if is_indexed {
        requests.push(indexed_change(rng, &key));
    } else if below(rng, WIDE_CHANGES_EVERY) == 0 {
        requests.push(wide_change(rng, &key, in_cluster));
    } else if chance(rng, 0.2) {
        requests.push(words(&["MULTI"]));
        requests.extend((0..1 + below(rng, 3)).map(|_| change(rng, &key, value)));
        requests.push(words(&["EXEC"]));
    } else {
        requests.push(change(rng, &key, value));
    }
    requests
}

/// A change of functions or of several databases.
fn wide_change(rng: &mut ChaCha8Rng, key: &str, in_cluster: bool) -> Request {
    let (one, other) = (pick(rng, &DATABASES), pick(rng, &DATABASES));
    let (text, number) = (format!("{key}:text"), format!("{key}:number"));
    match below(rng, if in_cluster { 3 } else { 8 }) {
        0 | 1 => {
            let code = LIBRARY.replace("STEP", &(1 + below(rng, 9)).to_string());
            words(&["FUNCTION", "LOAD", "REPLACE", &code])
        }
        2 => words(&["FUNCTION", "DELETE", "medley"]),
        3 | 4 => words(&["MOVE", &number, other]),
        5 => words(&["COPY", &text, &text, "DB", other, "REPLACE"]),
        6 => words(&["SWAPDB", one, other]),
        _ => words(&["FLUSHDB"]),
    }
}

/// A change of a document, an index over such documents, or a query.
fn indexed_change(rng: &mut ChaCha8Rng, key: &str) -> Request {
    const WORDS: [&str; 5] = ["red", "shoe", "shoes", "running,red", "run"];
    let [one, other] = [(); 2].map(|()| format!("indexed:{key}:{}", below(rng, 4)));
    let (word, number) = (pick(rng, &WORDS), below(rng, MEMBERS));
    let ms = TIMES_TO_LIVE_MS[below(rng, TIMES_TO_LIVE_MS.len() as u64) as usize];
    let line = match below(rng, 16) {
        0 => "FT.CREATE hashes PREFIX 1 indexed: SCHEMA text TEXT SORTABLE tag TAG number NUMERIC".to_owned(),
        1 => "FT.CREATE json ON JSON PREFIX 1 indexed: SCHEMA $.text AS text TEXT $.number AS number NUMERIC"
            .to_owned(),
        2 => "FT.AGGREGATE hashes red|run GROUPBY 1 @tag REDUCE SUM 1 @number".to_owned(),
        3..7 => format!("HSET {one} text {word} tag {word} number {number}"),
        7 => format!("HDEL {one} tag"),
        8 => format!("HPEXPIRE {one} {ms} FIELDS 1 text"),
        9 | 10 => format!("PEXPIRE {one} {ms}"),
        11 => format!("RENAME {one} {other}"),
        12 => format!("DEL {one} {other}:json"),
        13 => format!("JSON.NUMINCRBY {one}:json $.number 1"),
        _ => format!(r#"JSON.SET {one}:json $ {{"text":"{word}","number":{number}}}"#),
    };
    words(&line.split(' ').collect::<Vec<_>>())
}

fn pick<'a>(rng: &mut ChaCha8Rng, choices: &[&'a str]) -> &'a str {
    choices[below(rng, choices.len() as u64) as usize]
}

/// Each type has a key of its own, so no command fails with WRONGTYPE.
fn change(rng: &mut ChaCha8Rng, key: &str, value: &[u8]) -> Request {
    let of = |kind: &str| format!("{key}:{kind}");
    let (text, other, number, hash, set) = (of("text"), of("other"), of("number"), of("hash"), of("set"));
    let (vectors, list, scores, stream) = (of("vectors"), of("list"), of("scores"), of("stream"));
    let ms = TIMES_TO_LIVE_MS[below(rng, TIMES_TO_LIVE_MS.len() as u64) as usize].to_string();
    let (field, member) = (below(rng, FIELDS).to_string(), below(rng, MEMBERS).to_string());
    let with_value =
        |first: &[&str], then: &[&str]| [words(first), vec![value.to_vec()], words(then)].concat();
    match below(rng, 78) {
        0 => with_value(&["SET", &text], &[]),
        1 | 2 => with_value(&["SET", &text], &["PX", &ms]),
        3 | 4 => with_value(&["APPEND", &text], &[]),
        5 => words(&["GETEX", &text, "PERSIST"]),
        6 => words(&["PEXPIRE", &text, &ms]),
        7 => words(&["COPY", &text, &other, "REPLACE"]),
        8 | 9 => words(&["INCR", &number]),
        10 | 11 => words(&["SET", &number, &member, "PX", &ms]),
        12 => words(&["HSET", &hash, &field, &member]),
        13 | 14 => words(&["HSETEX", &hash, "PX", &ms, "FIELDS", "1", &field, &member]),
        15 | 16 => words(&["HINCRBY", &hash, &field, "1"]),
        17 => words(&["HPERSIST", &hash, "FIELDS", "1", &field]),
        18 => words(&["HDEL", &hash, &field]),
        19 => words(&["SADD", &set, &member]),
        20 => words(&["SPOP", &set]),
        21 => words(&["DEL", &text, &other]),
        22 | 23 => words(&["VADD", &vectors, "VALUES", "2", &field, "1", &member]),
        24 => words(&["VREM", &vectors, &member]),
        25 => words(&["VSETATTR", &vectors, &member, &field]),
        26 | 27 => with_value(&["LPUSH", &list], &[]),
        28 => words(&["LMOVE", &list, &of("taken"), "RIGHT", "LEFT"]),
        29 => words(&["LTRIM", &list, "0", &member]),
        30 => with_value(&["LINSERT", &list, "BEFORE", &member], &[]),
        31 | 32 => words(&["ZADD", &scores, &field, &member]),
        33 => words(&["ZINCRBY", &scores, "0.1", &member]),
        34 => words(&["ZPOPMIN", &scores]),
        35 => words(&["ZRANGESTORE", &of("best"), &scores, "0", &field]),
        36 => words(&["GEOADD", &scores, "13.4", "52.5", &member]),
        37 | 38 => with_value(&["XADD", &stream, "MAXLEN", "~", "50", "*", &field], &[]),
        39 => words(&["XTRIM", &stream, "MAXLEN", &member]),
        40 => words(&["XGROUP", "CREATE", &stream, &field, "0", "MKSTREAM"]),
        41 => words(&["XREADGROUP", "GROUP", &field, &member, "COUNT", "2", "STREAMS", &stream, ">"]),
        42 => words(&["SETBIT", &of("bits"), &member, &(below(rng, 2)).to_string()]),
        43 => words(&["PFADD", &of("visitors"), &member, &ms]),
        44 => words(&["RENAME", &text, &other]),
        45 => words(&["FCALL", "medley", "1", &number]),
        46..58 => newer_change(rng, key, &field, &member),
        58..70 => time_series_change(rng, key, &member),
        70..76 => probabilistic_change(rng, key, &member),
        _ => {
            let script = SCRIPTS[below(rng, SCRIPTS.len() as u64) as usize];
            words(&["EVAL", script, "3", &text, &number, &set])
        }
    }
}

/// Commands and types that older servers lack. There the request fails, and changes nothing.
fn newer_change(rng: &mut ChaCha8Rng, key: &str, field: &str, member: &str) -> Request {
    let of = |kind: &str| format!("{key}:{kind}");
    let (document, array, stream) = (of("document"), of("array"), of("stream"));
    match below(rng, 12) {
        0 => words(&["JSON.SET", &document, "$", r#"{"count":0,"seen":[]}"#, "NX"]),
        1 | 2 => words(&["JSON.NUMINCRBY", &document, "$.count", "0.5"]),
        3 => words(&["JSON.ARRAPPEND", &document, "$.seen", member]),
        4 => words(&["JSON.ARRTRIM", &document, "$.seen", "-3", "-1"]),
        5 => words(&["ARSET", &array, member, field]),
        6 => words(&["ARRING", &array, "8", member]),
        7 => words(&["ARDEL", &array, member]),
        8 => words(&["XADD", &stream, "IDMP", field, member, "*", "f", "v"]),
        9 => words(&["XREADGROUP", "GROUP", field, member, "CLAIM", "5", "STREAMS", &stream, ">"]),
        10 => words(&["LMOVEM", &of("list"), &of("taken"), "LEFT", "RIGHT", "COUNT", "2"]),
        _ => words(&["INCREX", &of("number"), "EX", "1"]),
    }
}

/// A change of a time series or of its rules. Samples also change the compactions, which the command does not name.
fn time_series_change(rng: &mut ChaCha8Rng, key: &str, member: &str) -> Request {
    let series = format!("{key}:series");
    let compaction = format!("{key}:compaction{}", below(rng, 2));
    let line = match below(rng, 24) {
        0..3 => format!("TS.CREATE {compaction} RETENTION 60000 LABELS kind compaction"),
        3..7 => {
            let aggregation = pick(rng, &["sum", "avg", "max", "count", "last"]);
            format!(
                "TS.CREATERULE {series} {compaction} AGGREGATION {aggregation} {}",
                pick(rng, &["10", "500"])
            )
        }
        7..14 => format!("TS.ADD {series} * {member} ON_DUPLICATE SUM"),
        14..17 => format!("TS.MADD {series} * {member} {series} {} 1", below(rng, 1_000)),
        17..20 => format!("TS.INCRBY {series} {member}"),
        20 => format!("TS.DEL {series} 0 {}", below(rng, 1_000)),
        21 => format!("TS.ALTER {series} DUPLICATE_POLICY LAST LABELS member {member}"),
        22 => format!("TS.DELETERULE {series} {compaction}"),
        _ => pick(rng, &["DEL {compaction}", "RENAME {series} {series}:renamed"])
            .replace("{compaction}", &compaction)
            .replace("{series}", &series),
    };
    words(&line.split(' ').collect::<Vec<_>>())
}

/// A change of a filter or a sketch. They are small, so that they grow, collide and evict.
fn probabilistic_change(rng: &mut ChaCha8Rng, key: &str, member: &str) -> Request {
    let line = match below(rng, 16) {
        0 | 1 => format!("BF.INSERT {key}:bloom CAPACITY 4 ITEMS {member}"),
        2 | 3 => format!("CF.INSERT {key}:cuckoo CAPACITY 8 ITEMS {member}"),
        4 => format!("CF.DEL {key}:cuckoo {member}"),
        5 => format!("CMS.INITBYDIM {key}:counts{} 8 2", below(rng, 2)),
        6 | 7 => format!("CMS.INCRBY {key}:counts{} {member} 1", below(rng, 2)),
        8 => format!("CMS.MERGE {key}:counts0 1 {key}:counts1"),
        9 => format!("TOPK.RESERVE {key}:top 3 4 2 0.9"),
        10 | 11 => format!("TOPK.ADD {key}:top {member}"),
        12 => format!("TDIGEST.CREATE {key}:digest COMPRESSION 10"),
        13 | 14 => format!("TDIGEST.ADD {key}:digest {member} 0.5"),
        _ => format!("TDIGEST.MERGE {key}:merged 1 {key}:digest OVERRIDE"),
    };
    words(&line.split(' ').collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;
    use crate::cluster_client::slot_of;

    /// A cluster rejects requests for several slots or for another database.
    #[test]
    fn a_change_in_a_cluster_uses_one_slot() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let home = slot_of(b"medley:7");
        for request in (0..500).flat_map(|_| requests(&mut rng, "medley:7", true, b"42")) {
            let keys = request.iter().filter(|word| word.starts_with(b"{medley"));
            assert!(keys.clone().all(|key| slot_of(key) == home), "{request:?}");
            assert_ne!(request[0], b"SELECT");
        }
    }
}
