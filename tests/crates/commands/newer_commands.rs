//! Commands and options that the installed redis-server does not have, compared with recorded replies of
//! newer servers. A request follows `> `, or `~ ` if the elements of its reply may come in any order.

use squall_commands::config::Config;
use squall_resp::{Args, Protocol, split_line};

use crate::oracle::in_process::InProcessEngine;
use crate::world::World;

fn answers_as(facts: &str) {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let mut wrong = String::new();
    let mut lines = facts.lines().filter(|line| !line.starts_with('#'));
    while let Some(request) = lines.next() {
        let is_unordered = request.starts_with("~ ");
        let request =
            request.strip_prefix("> ").or(request.strip_prefix("~ ")).expect("a request, then its reply");
        let expected = lines.next().expect("each request has a reply");
        let (mut text, mut ranges) = (Vec::new(), Vec::new());
        split_line(request.as_bytes(), &mut text, &mut ranges).expect("quotes are balanced");
        let words: Vec<Vec<u8>> = Args::from_ranges(&text, &ranges).iter().map(<[u8]>::to_vec).collect();
        let reply = squall.ask(&words).escape_ascii().to_string();
        // The recorded replies contain no escaped quotes.
        let reply = reply.replace("\\'", "'").replace("\\\"", "\"");
        if reply != expected && !(is_unordered && sorted(&reply) == sorted(expected)) {
            wrong.push_str(&format!("{request}\n  expected {expected}\n  got      {reply}\n"));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

fn sorted(reply: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = reply.split("\\r\\n").collect();
    lines.sort_unstable();
    lines
}

#[test]
fn newer_commands_reply_as_in_redis_8_2() {
    answers_as(include_str!("facts/newer-redis-8.2.txt"));
}

#[test]
fn newer_commands_reply_as_in_redis_8_10() {
    answers_as(include_str!("facts/newer-redis-8.10.txt"));
}

#[test]
fn arrays_reply_as_in_redis_8_10() {
    answers_as(include_str!("facts/arrays-redis-8.10.txt"));
}

#[test]
fn extremes_of_an_array_span_integers_and_floats() {
    let mut world = World::with(Config::default());
    let client = world.connect();
    world.ask(client, "ARSET a 0 3 7 -2 5 0.5 9 -4");
    for (range, min, max) in [("0 3", "-2", "7"), ("0 4", "-2", "7"), ("0 6", "-4", "9"), ("3 4", "0.5", "5")]
    {
        for (operation, expected) in [("MIN", min), ("MAX", max)] {
            let reply = world.ask(client, &format!("AROP a {range} {operation}"));
            assert_eq!(reply.lines().nth(1), Some(expected), "{operation} of {range}");
        }
    }
}

#[test]
fn newer_commands_reply_as_documented_for_redis_8_12() {
    answers_as(include_str!("facts/newer-redis-8.12.txt"));
}

#[test]
fn fields_expire_as_in_redis_8_10() {
    answers_as(include_str!("facts/hash-fields-redis-8.10.txt"));
}

#[test]
fn streams_reply_as_in_redis_8_10() {
    answers_as(include_str!("facts/streams-redis-8.10.txt"));
}

#[test]
fn searches_reply_as_in_redis_stack_7_4() {
    answers_as(include_str!("facts/search-redis-stack-7.4.txt"));
    answers_as(include_str!("facts/search-words-redis-stack-7.4.txt"));
    answers_as(include_str!("facts/search-options-redis-stack-7.4.txt"));
    answers_as(include_str!("facts/aggregations-redis-stack-7.4.txt"));
}

#[test]
fn shapes_are_found_as_by_redis_stack() {
    answers_as(include_str!("facts/shapes-redis-stack-7.4.txt"));
}

#[test]
fn vector_sets_reply_as_in_redis_8_2() {
    answers_as(include_str!("facts/vector-sets-redis-8.2.txt"));
}

#[test]
fn newer_commands_reply_as_in_valkey_9_1() {
    answers_as(include_str!("facts/newer-valkey-9.1.txt"));
}

/// The numbers are what Redis 8.2 adds to `rdb_changes_since_last_save`.
#[test]
fn claiming_counts_new_consumers_entries_and_a_new_last_id() {
    let mut world = World::start();
    let client = world.connect();
    for request in ["XADD x 1-0 a b", "XADD x 2-0 a b", "XADD x 3-0 a b", "XGROUP CREATE x g 0"] {
        world.ask(client, request);
    }
    world.ask(client, "XREADGROUP GROUP g c COUNT 2 STREAMS x >");
    for (request, changes) in [
        ("XCLAIM x g d 0 1-0", 2),
        ("XCLAIM x g d 0 1-0 2-0", 2),
        ("XCLAIM x g e 0 1-0 LASTID 3-0", 2),
        ("XCLAIM x g f 0 LASTID 4-0", 2),
        ("XCLAIM x g f 0 LASTID 5-0", 1),
        ("XCLAIM x g f 0 LASTID 5-0", 0),
        ("XAUTOCLAIM x g h 100000 0", 1),
    ] {
        let before = world.engine.data.dirty;
        world.ask(client, request);
        assert_eq!(world.engine.data.dirty - before, changes, "{request}");
    }
}

#[test]
fn a_group_before_the_first_entry_lags_by_all_entries() {
    let mut world = World::start();
    let client = world.connect();
    for id in 1..=5 {
        world.ask(client, &format!("XADD x {id}-1 field value"));
    }
    world.ask(client, "XGROUP CREATE x group 3-0");
    assert!(
        world.ask(client, "XINFO GROUPS x").ends_with("lag\r\n$-1\r\n"),
        "the number of entries read is unknown"
    );
    world.ask(client, "XTRIM x MAXLEN 3");
    world.ask(client, "XDEL x 3-1");
    assert!(world.ask(client, "XINFO GROUPS x").ends_with("lag\r\n:2\r\n"));
    world.ask(client, "XTRIM x MAXLEN 0");
    assert!(world.ask(client, "XINFO GROUPS x").ends_with("lag\r\n:0\r\n"));
}

/// A deleted entry may still be pending, or not yet read by a group.
#[test]
fn xdelex_acked_keeps_entries_that_groups_need() {
    let mut world = World::start();
    let client = world.connect();
    (1..=4).for_each(|number| drop(world.ask(client, &format!("XADD s {number}-0 f v"))));
    assert_eq!(world.ask(client, "XDELEX s ACKED IDS 1 9-0"), "*1\r\n:-1\r\n");
    world.ask(client, "XGROUP CREATE s g 0");
    world.ask(client, "XREADGROUP GROUP g c COUNT 2 STREAMS s >");
    world.ask(client, "XDEL s 1-0");
    let outcomes = |world: &mut World, ids: &str| world.ask(client, &format!("XDELEX s ACKED IDS {ids}"));
    assert_eq!(outcomes(&mut world, "4 1-0 2-0 3-0 9-0"), "*4\r\n:2\r\n:2\r\n:2\r\n:2\r\n");
    assert_eq!(outcomes(&mut world, "1 0-1"), "*1\r\n:-1\r\n");
    world.ask(client, "XACK s g 1-0 2-0");
    assert_eq!(outcomes(&mut world, "2 1-0 2-0"), "*2\r\n:-1\r\n:1\r\n");
}

#[test]
fn hot_keys_are_counted_while_somebody_asks() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "SET before 1");
    assert_eq!(world.ask(client, "HOTKEYS START METRICS 1 NET COUNT 2"), "+OK\r\n");
    for request in ["SET a 1", "SET a 2", "MGET a b", "SET c 1", "SET b 100", "PING"] {
        world.ask(client, request);
    }
    // SET and its reply have 32 bytes, MGET 44 for two keys.
    let found = world.ask(client, "HOTKEYS GET");
    let keys = found.split("by-net-bytes\r\n").nth(1).expect("keys by traffic");
    assert_eq!(keys, "*4\r\n$1\r\na\r\n:86\r\n$1\r\nb\r\n:56\r\n");
    assert!(world.ask(client, "HOTKEYS RESET").starts_with("-ERR hotkey tracking session in progress"));
    assert_eq!(world.ask(client, "HOTKEYS STOP"), "+OK\r\n");
    world.ask(client, "SET c 1");
    assert!(world.ask(client, "HOTKEYS GET").ends_with(keys), "nothing is counted after the end");
    assert_eq!(world.ask(client, "HOTKEYS RESET"), "+OK\r\n");
    assert_eq!(world.ask(client, "HOTKEYS GET"), "$-1\r\n");
}

#[test]
fn infinities_are_refused_and_summed_as_in_redis_8_10() {
    answers_as(include_str!("facts/infinities-redis-8.10.txt"));
}

#[test]
fn scripts_pass_numbers_as_in_redis_8_10() {
    answers_as(include_str!("facts/script-numbers-redis-8.10.txt"));
}

#[test]
fn keys_behind_keywords_are_those_of_redis_8_10() {
    answers_as(include_str!("facts/keys-behind-keywords-redis-8.10.txt"));
}
