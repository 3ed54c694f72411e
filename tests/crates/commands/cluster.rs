//! A cluster node: which keys it serves, scans and counts, and which keys a script may access.

use squall_clock::Mono;
use squall_commands::cluster::{Routing, SlotOwner};
use squall_commands::config::Config;
use squall_commands::{ClientId, Dispatched, Hold};
use squall_store::work::{self, Work};
use squall_store::{SLOT_COUNT, Slot, slot_of};

use crate::world::World;

/// A node that serves the slots for which `is_mine` is true. Another node serves the rest.
fn serving(config: Config, is_mine: impl Fn(u64) -> bool) -> (World, ClientId) {
    let mut world = World::with(Config { cluster_enabled: true, ..config });
    let mut routing = Routing::default();
    routing.cluster_is_up = true;
    let other = routing.add_endpoint(|_| "10.0.0.2:7002".into());
    for number in 0..SLOT_COUNT as u64 {
        let owner = if is_mine(number) { SlotOwner::ThisNode } else { SlotOwner::OtherNode(other) };
        routing.set_owner(Slot::checked(number).expect("one of all"), owner);
    }
    world.engine.routing = Some(Box::new(routing));
    let client = world.connect();
    (world, client)
}

/// One page of a scan: the next cursor and the keys.
fn page(world: &mut World, client: ClientId, request: &str) -> (String, Vec<String>) {
    let reply = world.ask(client, request);
    let lines: Vec<&str> = reply.split("\r\n").collect();
    assert_eq!(lines[0], "*2", "{reply}");
    (lines[2].to_owned(), lines[4..].iter().skip(1).step_by(2).map(|key| key.to_string()).collect())
}

#[test]
fn clusterscan_returns_each_key_once() {
    let (mut world, client) = serving(Config::default(), |_| true);
    let mut expected: Vec<String> = (0..500).map(|number| format!("key:{number}")).collect();
    expected.extend((0..300).map(|number| format!("{{many}}{number}")));
    for key in &expected {
        world.ask(client, &format!("SET {key} v"));
    }
    let (mut cursor, mut found, mut calls) = ("0".to_owned(), Vec::new(), 0);
    loop {
        let (next, keys) = page(&mut world, client, &format!("CLUSTERSCAN {cursor} COUNT 20"));
        found.extend(keys);
        calls += 1;
        if next == "0" {
            break;
        }
        cursor = next;
    }
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
    assert!(calls > SLOT_COUNT + 10, "the slot with many keys takes several: {calls}");

    // Scans one slot only.
    let slot = slot_of(b"many").number();
    let (mut cursor, keys) = page(&mut world, client, &format!("CLUSTERSCAN 0 SLOT {slot}"));
    assert_eq!(keys.len(), 0);
    let mut found = 0;
    while cursor != "0" {
        let (next, keys) =
            page(&mut world, client, &format!("CLUSTERSCAN {cursor} SLOT {slot} MATCH {{many}}1*"));
        (cursor, found) = (next, found + keys.len());
    }
    assert_eq!(found, 111, "1, 10 to 19, 100 to 199");
}

#[test]
fn clusterscan_continues_on_the_node_of_the_next_slot() {
    let (mut world, client) = serving(Config::default(), |slot| slot == 0);
    let (first, _) = page(&mut world, client, "CLUSTERSCAN 0");
    let (second, _) = page(&mut world, client, &format!("CLUSTERSCAN {first}"));
    assert!(first.starts_with("0-{") && second.starts_with("0-{") && first != second);
    assert_eq!(world.ask(client, &format!("CLUSTERSCAN {second}")), "-MOVED 1 10.0.0.2:7002\r\n");
    assert_eq!(
        world.ask(client, &format!("CLUSTERSCAN {}", first.trim_end_matches("-0"))),
        "-ERR invalid cursor\r\n"
    );
    assert_eq!(world.ask(client, "CLUSTERSCAN 0 SLOT 16384"), "-ERR Invalid or out of range slot\r\n");
    assert_eq!(world.ask(client, "SCAN 0 SLOT 1"), "-ERR syntax error\r\n");
    let mut alone = World::start();
    let client = alone.connect();
    assert_eq!(alone.ask(client, "CLUSTERSCAN 0"), "-ERR This instance has cluster support disabled\r\n");
}

#[test]
fn slot_stats_report_keys_and_costs() {
    fn ticking() -> Mono {
        use std::sync::atomic::{AtomicU64, Ordering};
        static TIME: AtomicU64 = AtomicU64::new(0);
        Mono(TIME.fetch_add(5_000, Ordering::Relaxed))
    }
    let (mut world, client) = serving(Config::default(), |slot| slot < 16_000);
    world.engine.process_info.stopwatch = Some(ticking);
    for key in ["{a}1", "{a}2", "{b}1"] {
        world.ask(client, &format!("SET {key} v"));
    }
    let (a, b) = (slot_of(b"a").number(), slot_of(b"b").number());
    assert_eq!((a, b), (15_495, 3_300));
    let of = |world: &mut World, request: &str| world.ask(client, request).replace("\r\n", " ");
    assert_eq!(
        of(&mut world, "CLUSTER SLOT-STATS SLOTSRANGE 15495 15495"),
        "*1 *2 :15495 *2 $9 key-count :2 "
    );
    assert_eq!(
        of(&mut world, "CLUSTER SLOT-STATS ORDERBY key-count LIMIT 3"),
        "*3 *2 :15495 *2 $9 key-count :2 *2 :3300 *2 $9 key-count :1 *2 :0 *2 $9 key-count :0 "
    );
    assert!(
        of(&mut world, "CLUSTER SLOT-STATS SLOTSRANGE 16000 16383").starts_with("*0"),
        "slots of other nodes"
    );
    for (request, error) in [
        ("ORDERBY cpu-usec", "ERR Unrecognized sort metric for ORDERBY."),
        (
            "ORDERBY key-count LIMIT 0",
            "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
        ),
        ("ORDERBY key-count ASC DESC", "ERR syntax error"),
        ("SLOTSRANGE 2 1", "ERR Start slot number 2 is greater than end slot number 1"),
        ("SLOTSRANGE 0 16384", "ERR Invalid or out of range slot"),
        ("SLOTSRANGE 0 1 2", "ERR syntax error"),
    ] {
        assert_eq!(world.ask(client, &format!("CLUSTER SLOT-STATS {request}")), format!("-{error}\r\n"));
    }

    world.ask(client, "CONFIG SET cluster-slot-stats-enabled yes");
    world.ask(client, "GET {b}1");
    world.ask(client, "MULTI");
    world.ask(client, "SET {b}1 long");
    world.ask(client, "EXEC");
    let stats = of(&mut world, "CLUSTER SLOT-STATS SLOTSRANGE 3300 3300");
    // GET has 23 bytes, SET 33 and EXEC 14; the replies have 7, 4 and 5. The clock advances one step per
    // command.
    assert_eq!(
        stats,
        "*1 *2 :3300 *8 $9 key-count :1 $8 cpu-usec :15 $16 network-bytes-in :70 $17 network-bytes-out :16 "
    );
    assert!(of(&mut world, "CLUSTER SLOT-STATS ORDERBY network-bytes-in LIMIT 1").contains(":3300 *8"));
}

#[test]
fn several_databases_share_the_slots() {
    let (mut world, client) = serving(Config { cluster_databases: 4, ..Config::default() }, |_| true);
    world.ask(client, "SET {t}a 1");
    assert_eq!(world.ask(client, "SELECT 3"), "+OK\r\n");
    assert_eq!(world.ask(client, "SELECT 4"), "-ERR DB index is out of range\r\n");
    assert_eq!(world.ask(client, "GET {t}a"), "$-1\r\n");
    world.ask(client, "SET {t}b 2");
    assert_eq!(world.ask(client, "MOVE {t}b 0"), ":1\r\n");
    assert_eq!(world.ask(client, "COPY {t}a {t}a DB 0"), ":0\r\n");
    world.ask(client, "SELECT 0");
    assert_eq!(world.ask(client, "COPY {t}a {t}c DB 3"), ":1\r\n");
    assert_eq!(
        world.ask(client, "COPY {t}a {u}c DB 3"),
        "-CROSSSLOT Keys in request don't hash to the same slot\r\n"
    );
    assert_eq!(world.ask(client, "SWAPDB 0 1"), "-ERR SWAPDB is not allowed in cluster mode\r\n");
    let slot = slot_of(b"t");
    assert_eq!(world.engine.data.keys_in_slot(slot), 3);
    world.propagated();
    assert_eq!(world.ask(client, &format!("CLUSTER FLUSHSLOT {}", slot.number())), "+OK\r\n");
    assert_eq!(world.engine.data.keys_in_slot(slot), 0);
    let (mut one, client) = serving(Config::default(), |_| true);
    assert_eq!(one.ask(client, "SELECT 1"), "-ERR SELECT is not allowed in cluster mode\r\n");
    assert_eq!(one.ask(client, "MOVE k 1"), "-ERR MOVE is not allowed in cluster mode\r\n");
}

/// No key expires while the node holds writes. Purging a lost slot deletes its expired keys nevertheless.
#[test]
fn purging_a_slot_deletes_expired_keys() {
    let (mut world, client) = serving(Config::default(), |_| true);
    world.ask(client, "SET {t}late v PX 10");
    world.engine.data.write_holds.by_node = true;
    world.advance_ms(20);
    assert_eq!(world.engine.purge_slot(slot_of(b"t"), 10), 1);
    assert_eq!(world.engine.data.keys_in_slot(slot_of(b"t")), 0);
}

#[test]
fn scripts_only_access_keys_of_this_node() {
    // foo is in slot 12182, b in 3300, 3 in 1584.
    let (mut world, client) = serving(Config::default(), |slot| slot < 8_192);
    let mut says = |line: &str, text: &str| {
        let reply = world.ask(client, line);
        assert!(reply.contains(text), "{line}: {reply}");
    };
    const ELSEWHERE: &str = "ERR Script attempted to access a non local key in a cluster node script: ";
    says("EVAL \"return redis.call('set', 'foo', '1')\" 0", ELSEWHERE);
    says("EVAL \"return redis.call('set', KEYS[1], '1')\" 1 foo", "MOVED 12182 ");
    says("EVAL \"return redis.call('set', KEYS[1], '1')\" 2 b 3", "CROSSSLOT ");
    says("EVAL \"return redis.call('mget', 'b', '3')\" 0", ELSEWHERE);
    // A script without a shebang line may access several slots.
    says("EVAL \"redis.call('set', 'b', '1') return redis.call('set', '3', '1')\" 0", "+OK");
    const MIXED: &str = "ERR Script attempted to access keys that do not hash to the same slot script: ";
    says("EVAL \"#!lua\\nredis.call('set', 'b', '1') return redis.call('set', '3', '1')\" 0", MIXED);
    says("EVAL \"#!lua\\nreturn redis.call('set', '3', '1')\" 1 b", MIXED);
    says(
        "EVAL \"#!lua flags=allow-cross-slot-keys\\nredis.call('set', 'b', '1') return redis.call('set', '3', '1')\" 0",
        "+OK",
    );
    says("EVAL \"#!lua flags=no-cluster\\nreturn 1\" 0", "ERR Can not run script on cluster");
    world.engine.routing.as_mut().expect("set above").cluster_is_up = false;
    let down = world.ask(client, "EVAL \"return redis.call('get', 'b')\" 0");
    assert!(down.contains("Script attempted to execute a command while the cluster is down"), "{down}");
}

#[test]
fn a_script_keeps_its_declared_keys_while_their_slot_moves() {
    let (mut world, client) = serving(Config::default(), |_| true);
    world.ask(client, "MSET {k}a 1 {k}b 2");
    let routing = world.engine.routing.as_mut().expect("a cluster");
    let other = routing.add_endpoint(|_| "10.0.0.2:7002".to_owned());
    routing.migrating.push((slot_of(b"k"), other));
    let mut after_delete = |call: &str| {
        world.ask(
            client,
            &format!("EVAL \"redis.call('del', KEYS[1]) return redis.call({call})\" 2 {{k}}a {{k}}b"),
        )
    };
    assert_eq!(after_delete("'incr', KEYS[1]"), ":1\r\n");
    assert_eq!(after_delete("'copy', KEYS[2], KEYS[1]"), ":1\r\n");
    assert!(after_delete("'get', '{k}undeclared'").contains("non local key"));
}

#[test]
fn redirections_match_address_family_and_tls() {
    let config = Config { tls_port: 6380, ..Config::default() };
    let (mut world, _) = serving(config, |_| false);
    let routing = world.engine.routing.as_mut().expect("a cluster");
    let other = routing.add_endpoint(|approach| {
        let host = if approach.uses_ipv6 { "fe80::1" } else { "10.0.0.2" };
        format!("{host}:{}", if approach.uses_tls { 7003 } else { 7002 })
    });
    routing.set_owner(slot_of(b"k"), SlotOwner::OtherNode(other));
    let slot = slot_of(b"k").number();
    for (local, address) in [
        ("127.0.0.1:6379", "10.0.0.2:7002"),
        ("127.0.0.1:6380", "10.0.0.2:7003"),
        ("[::1]:6379", "fe80::1:7002"),
        ("::1:6380", "fe80::1:7003"),
        ("/run/squall.sock:0", "10.0.0.2:7002"),
    ] {
        let client = world.connect_to(local);
        assert_eq!(world.ask(client, "GET k"), format!("-MOVED {slot} {address}\r\n"), "{local}");
    }
}

#[test]
fn clients_using_a_lost_slot_are_redirected() {
    let (mut world, client) = serving(Config::default(), |_| true);
    let (waiting, listening) = (world.connect(), world.connect());
    assert_eq!(world.ask(waiting, "BLPOP {t}list 0"), "");
    for channel in ["{t}news", "{u}news"] {
        assert!(world.ask(listening, &format!("SSUBSCRIBE {channel}")).contains("ssubscribe"));
    }
    let mut routing = Routing::default();
    routing.cluster_is_up = true;
    let other = routing.add_endpoint(|_| "10.0.0.2:7002".into());
    for number in 0..SLOT_COUNT as u64 {
        routing.set_owner(Slot::checked(number).expect("one of all"), SlotOwner::ThisNode);
    }
    routing.set_owner(slot_of(b"t"), SlotOwner::OtherNode(other));
    let before = world.engine.routing.replace(Box::new(routing));
    world.engine.handle_slot_changes(before.as_deref());
    let slot = slot_of(b"t").number();
    assert_eq!(world.received(waiting), format!("-MOVED {slot} 10.0.0.2:7002\r\n"));
    assert_eq!(world.received(listening), "*3\r\n$12\r\nsunsubscribe\r\n$7\r\n{t}news\r\n:1\r\n");
    assert_eq!(world.ask(client, "SPUBLISH {t}news x"), format!("-MOVED {slot} 10.0.0.2:7002\r\n"));
}

#[test]
fn keys_of_a_slot_being_imported_are_hidden() {
    let (mut world, client) = serving(Config::default(), |_| true);
    for key in ["a{coming}", "b{coming}", "c{here}"] {
        world.ask(client, &format!("SET {key} v"));
    }
    let hide = |world: &mut World, tags: &[&str]| {
        world.engine.data.hidden_slots = tags.iter().map(|tag| slot_of(tag.as_bytes())).collect();
    };
    hide(&mut world, &["coming"]);
    assert_eq!(world.ask(client, "DBSIZE"), ":1\r\n");
    assert_eq!(world.ask(client, "KEYS *"), "*1\r\n$7\r\nc{here}\r\n");
    let (_, found) = page(&mut world, client, "SCAN 0 COUNT 100");
    assert_eq!(found, ["c{here}"]);
    for _ in 0..20 {
        assert_eq!(world.ask(client, "RANDOMKEY"), "$7\r\nc{here}\r\n");
    }
    hide(&mut world, &["coming", "here"]);
    assert_eq!(world.ask(client, "RANDOMKEY"), "$-1\r\n");
    hide(&mut world, &[]);
    assert_eq!(world.ask(client, "DBSIZE"), ":3\r\n");
}

/// A pattern may refer to keys whose hash tag puts them into the slot of the sorted key.
#[test]
fn sort_patterns_are_limited_to_the_slot() {
    let (mut world, client) = serving(Config::default(), |_| true);
    world.ask(client, "RPUSH {x}l 1 2 3");
    for (number, weight) in [(1, 3), (2, 2), (3, 1)] {
        world.ask(client, &format!("SET {{x}}w_{number} {weight}"));
    }
    let ascending = "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n";
    let descending = "*3\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n1\r\n";
    for (options, reply) in [
        ("BY {x}w_* GET {x}w_*", ascending),
        ("BY {x}w_*", descending),
        ("BY w_{x}*->f", ascending),
        ("BY nosort GET {x}w_*", descending),
        ("GET x", "*3\r\n$-1\r\n$-1\r\n$-1\r\n"),
    ] {
        assert_eq!(world.ask(client, &format!("SORT {{x}}l {options}")), reply, "{options}");
    }
    for options in
        ["BY w_*", "BY {}w_*", "BY {*}w_*", "BY *{x}", "BY {y}w_*", "GET w_*", "GET {x*}", "GET other"]
    {
        let refused = format!(
            "-ERR {} option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.\r\n",
            &options[..options.find(' ').expect("two words")]
        );
        assert_eq!(world.ask(client, &format!("SORT {{x}}l {options}")), refused, "{options}");
    }
}

#[test]
fn lost_slots_are_those_that_were_served_before() {
    let routing_of = |ranges: &[(usize, usize)]| {
        let mut routing = Routing::default();
        for (first, last) in ranges {
            routing.set_owner_of_range(Slot::at(*first), Slot::at(*last), SlotOwner::ThisNode);
        }
        routing
    };
    let (before, now) = (routing_of(&[(0, 300), (16_383, 16_383)]), routing_of(&[(1, 254), (257, 9_000)]));
    assert_eq!(now.slots_lost_since(&before), [0, 255, 256, 16_383].map(Slot::at));
    assert_eq!(now.slots_lost_since(&now), []);
}

#[test]
fn a_request_that_a_pause_holds_back_keeps_its_asking() {
    let (mut world, client) = serving(Config::default(), |_| false);
    world.engine.routing.as_mut().expect("a cluster").importing.insert(slot_of(b"k"));
    world.ask(client, "CLIENT PAUSE 1000 WRITE");
    world.ask(client, "ASKING");
    assert_eq!(world.send(client, "SET k v").0, Dispatched::Postponed(Hold::Pause));
    world.advance_ms(1001);
    assert_eq!(world.ask(client, "SET k v"), "+OK\r\n");
    assert!(world.ask(client, "SET k v").starts_with("-MOVED"));
}

#[test]
fn unconfirmed_copies_are_examined_in_slices() {
    let (mut world, client) = serving(Config::default(), |_| true);
    let keys = ["{k}1", "{k}2", "{k}3", "{k}4", "{k}5"];
    for key in keys {
        world.ask(client, &format!("SET {key} v EX 100"));
    }
    let routing = world.engine.routing.as_mut().expect("a cluster node");
    let target = routing.add_endpoint(|_| "10.0.0.3:7003".into());
    routing.migrating.push((slot_of(b"k"), target));
    world.engine.note_unconfirmed_copies(0, &keys.map(|key| key.as_bytes().to_vec()));
    world.ask(client, "PERSIST {k}2");
    world.ask(client, "PERSIST {k}5");
    // The first pass meets all five copies, and the second only the three whose keys have kept their time.
    for expected in [2, 2, 1, 2, 1] {
        let ((), counts) = work::measure(|| world.engine.forget_outdated_copies(2));
        assert!(counts.iter().any(|count| count == (Work::KeyLookup, expected)), "{counts:?}");
    }
}
