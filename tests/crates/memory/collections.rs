//! Keys of each type, and the lists of keys that lie beside them.

use crate::measured::Measured;

/// A text whose length varies with `n`.
fn text(n: usize) -> String {
    format!("{n}:{}", "x".repeat(n * 7 % 40))
}

/// A fifth of the numbers, without a pattern that fits slabs or chunks.
fn stays(n: usize) -> bool {
    (n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40).is_multiple_of(5)
}

/// Adds `count` things and removes four in five.
#[track_caller]
fn check(what: &str, count: usize, add: impl Fn(usize) -> Vec<String>, remove: impl Fn(usize) -> String) {
    let mut server = Measured::start();
    server.run((0..count).flat_map(add));
    server.assert_counted(what);
    server.run((0..count).filter(|n| !stays(*n)).map(remove));
    server.assert_counted(what);
    server.assert_comes_back(what);
}

/// Many keys, which `add` makes from their names and numbers.
#[track_caller]
fn check_keys(what: &str, count: usize, add: impl Fn(&str, usize) -> Vec<String>) {
    check(what, count, |n| add(&format!("key:{n}"), n), |n| format!("DEL key:{n}"));
}

/// Keys with one command each, whose `elements` differ in number.
#[track_caller]
fn check_collections(command: &str, keys: usize, elements: usize, element: impl Fn(usize) -> String) {
    check_keys(command, keys, |key, n| {
        let elements: Vec<String> = (0..elements / 2 + n % elements).map(&element).collect();
        vec![format!("{command} {key} {}", elements.join(" "))]
    });
}

#[test]
fn strings() {
    check_keys("short", 20_000, |key, n| vec![format!("SET {key} {}", "x".repeat(100 + n % 500))]);
    check_keys("integers", 80_000, |key, n| vec![format!("SET {key} {n} EX 100")]);
    check_keys("appended", 10_000, |key, n| vec![format!("APPEND {key} {}", text(n).repeat(9)); 3]);
}

#[test]
fn long_strings() {
    let mut server = Measured::start();
    server.run((0..200).map(|n| format!("SET key:{n} {}", "x".repeat(16_500 + 50 * n))));
    server.assert_counted("long strings");
}

#[test]
fn lists() {
    check_collections("RPUSH", 10_000, 8, text);
    check_collections("RPUSH", 2_000, 60, text);
    check_collections("RPUSH", 300, 600, text);
}

#[test]
fn compressed_lists() {
    let mut server = Measured::start();
    server.run(["CONFIG SET list-compress-depth 1 list-max-listpack-size 16".to_owned()]);
    let elements = |n: usize| (n..n + 200).map(text).collect::<Vec<_>>().join(" ");
    server.run((0..1_000).map(|n| format!("RPUSH key:{n} {}", elements(n))));
    server.assert_counted("compressed lists");
    server.run((0..1_000).filter(|n| !stays(*n)).map(|n| format!("DEL key:{n}")));
    server.assert_counted("compressed lists");
    server.assert_comes_back("compressed lists");
}

#[test]
#[ignore = "slow"]
fn sets() {
    check_collections("SADD", 10_000, 8, text);
    check_collections("SADD", 3_000, 200, |n| (n * 100_000).to_string());
    check_collections("SADD", 500, 300, text);
    check("one set", 100_000, |n| vec![format!("SADD set {}", text(n))], |n| format!("SREM set {}", text(n)));
}

#[test]
fn sorted_sets() {
    check_collections("ZADD", 10_000, 8, |n| format!("{n} {}", text(n)));
    check_collections("ZADD", 300, 300, |n| format!("{} {}", n * 7919 % 1000, text(n)));
    let add = |n| vec![format!("ZADD set {} {}", n * 7919 % 100_003, text(n))];
    check("one sorted set", 60_000, add, |n| format!("ZREM set {}", text(n)));
}

#[test]
fn hashes() {
    check_collections("HSET", 10_000, 6, |n| format!("f{n} {}", text(n)));
    check_collections("HSET", 1_000, 4, |n| format!("f{n} {}", text(n).repeat(200)));
    let add = |n| vec![format!("HSET hash f{n} {}", text(n))];
    check("one hash", 80_000, add, |n| format!("HDEL hash f{n}"));
}

#[test]
fn elements_that_expire() {
    check_keys("fields", 8_000, |key, n| vec![format!("HSETEX {key} EX {} FIELDS 1 f {}", 100 + n, text(n))]);
    let add = |n| vec![format!("HSETEX hash EX {} FIELDS 1 f{n} {}", 100 + n * 7919 % 1000, text(n))];
    check("one hash", 50_000, add, |n| format!("HDEL hash f{n}"));
    check_keys("members", 8_000, |key, n| {
        vec![format!("SADD {key} a {}", text(n)), format!("SEXPIRE {key} {} MEMBERS 1 a", 100 + n)]
    });
}

#[test]
fn blessed_keys() {
    check_keys("blessed", 40_000, |key, n| {
        vec![format!("SET {key} {n}"), format!("BLESS SET {key} NO-EVICT")]
    });
}

#[test]
fn streams() {
    check_keys("entries", 3_000, |key, n| vec![format!("XADD {key} * field {}", text(n)); 1 + n % 20]);
    check_keys("groups", 1_000, |key, n| {
        let mut lines = vec![format!("XGROUP CREATE {key} group $ MKSTREAM")];
        lines.extend(vec![format!("XADD {key} * field {n}"); 30]);
        lines.extend(
            (0..n % 20).map(|consumer| format!("XREADGROUP GROUP group c{consumer} COUNT 3 STREAMS {key} >")),
        );
        lines
    });
    check_keys("producers", 500, |key, n| {
        (0..n % 90 + 1).map(|message| format!("XADD {key} IDMP p{} m{message} * f v", message % 2)).collect()
    });
}

#[test]
fn pending_entries() {
    let mut server = Measured::start();
    server.run(["XGROUP CREATE stream group $ MKSTREAM".to_owned()]);
    server.run((1..=50_000).map(|n| format!("XADD stream {n}-1 field {}", text(n))));
    server.run((0..500).map(|n| format!("XREADGROUP GROUP group c{} COUNT 100 STREAMS stream >", n % 7)));
    server.assert_counted("pending entries");
    server.run((1..=50_000).filter(|n| !stays(*n)).map(|n| format!("XACK stream group {n}-1")));
    server.assert_counted("few pending entries");
}

#[test]
fn arrays() {
    check_keys("arrays", 3_000, |key, n| {
        (0..n % 20 + 1).map(|at| format!("ARSET {key} {} {}", at * at * 50, text(at))).collect()
    });
}

#[test]
fn documents() {
    let object = |members: usize| {
        (0..members).map(|n| format!(r#""m{n}":"{}""#, text(n))).collect::<Vec<_>>().join(",")
    };
    check_keys("small", 8_000, |key, n| vec![format!("JSON.SET {key} $ '{{{}}}'", object(1 + n % 20))]);
    check_keys("large", 400, |key, n| {
        let (members, long) = (object(300 + n), "x".repeat(5_000));
        vec![format!(r#"JSON.SET {key} $ '{{"inner":{{{members}}},"long":"{long}"}}'"#)]
    });
}

#[test]
fn series_and_their_labels() {
    check_keys("series", 4_000, |key, n| {
        let mut lines = vec![format!("TS.CREATE {key} LABELS kind sensor own {}", text(n))];
        lines.extend((0..n % 12).map(|time| format!("TS.ADD {key} {} {}.37", time * time + 1, time * n)));
        lines
    });
}

#[test]
fn suggestions() {
    let add = |n| vec![format!("FT.SUGADD words {} 1 PAYLOAD {n}", text(n))];
    check("suggestions", 30_000, add, |n| format!("FT.SUGDEL words {}", text(n)));
}
