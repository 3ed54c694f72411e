//! A cluster as one server.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_commands::Handler;
use squall_commands::proxy::Placement;
use squall_commands::table::CommandTable;

use super::{PORT, Plain, order, shown, stall};
use crate::mesh::{A, B, C, Mesh, port, seconds};

/// A has the key `b` (slot 3300) and B the key `a` (15495), and database 1. C replicates A.
pub(super) fn cluster(settings: &[&str]) -> Mesh {
    let own = ["--cluster-enabled", "yes", "--cluster-whole-databases", "1"];
    let mut mesh = Mesh::of(3, &[&PORT, &own[..], settings].concat());
    order(&mut mesh, A, "CLUSTER ADDSLOTSRANGE 0 8191");
    order(&mut mesh, B, "CLUSTER ADDSLOTSRANGE 8192 16383");
    [B, C].into_iter().for_each(|at| drop(mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(at)])));
    mesh.run(seconds(3));
    let a = order(&mut mesh, A, "CLUSTER MYID");
    mesh.call(C, &["CLUSTER", "REPLICATE", &a]);
    mesh.run(seconds(6));
    mesh
}

/// Gives A a replica that announces itself as the nodes of release 0.6.0 do.
pub(super) fn attach_older_member(mesh: &mut Mesh) {
    Plain::at_port(mesh, A, &port(A)).send(mesh, "REPLCONF capa secure; PSYNC ? -1");
}

pub(super) fn migrate(mesh: &mut Mesh, from: usize, to: usize, range: &str) {
    let target = order(mesh, to, "CLUSTER MYID");
    assert_eq!(order(mesh, from, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {range} NODE {target}")), "OK");
}

#[test]
fn commands_on_several_slots_are_split_or_combined() {
    let mesh = &mut cluster(&[]);
    for at in [A, B, C] {
        let client = &mut Plain::at(mesh, at);
        assert_eq!(
            client.ask(mesh, "FLUSHALL; RANDOMKEY; MSET a 1 b 2 {a}c 3; MGET b x a {a}c b"),
            "OK; nil; OK; [2 nil 1 3 2]"
        );
        assert_eq!(
            client.ask(mesh, "EXISTS a a b x; DBSIZE; KEYS ?; DEL a b x; RANDOMKEY").replace("b a", "a b"),
            "3; 3; [a b]; 2; {a}c"
        );
        assert_eq!(
            client.ask(mesh, "SADD a 1 2; SADD b 2 3; SINTER a b; SUNION a b x; ZUNION 2 a b WITHSCORES"),
            "2; 2; [2]; [1 2 3]; [1 1 3 1 2 2]"
        );
        assert!(client.ask(mesh, "SUNION a {a}c b").starts_with("WRONGTYPE"));
        assert_eq!(
            client.ask(mesh, "XADD {a}s 1 f v; XADD {b}s 2 f v; XREAD STREAMS {a}s x {b}s 0 0 0"),
            "1-0; 2-0; [[{a}s [[1-0 [f v]]]] [{b}s [[2-0 [f v]]]]]"
        );
        assert!(
            client
                .ask(mesh, "RENAME a b")
                .contains("hash tag, as in {user1}.a and {user1}.b, or use a database")
        );
        assert_eq!(client.ask(mesh, "MULTI; SCARD a; SCARD b; EXEC"), "OK; QUEUED; QUEUED; [2 2]");
        let info = client.ask(mesh, "INFO");
        assert!(
            ["redis_mode:standalone", "cluster_enabled:0", "role:master", "db0:keys=5,"]
                .iter()
                .all(|line| info.contains(line)),
            "{info}"
        );
        assert!(client.ask(mesh, "CLUSTER SLOTS").contains("cluster support disabled"));
        assert_eq!(client.ask(mesh, "SELECT 1; MULTI; SET a 1; RENAME a b; DBSIZE; EXEC; EVAL \"return redis.call('INCR', 'b')\" 0"), "OK; OK; QUEUED; QUEUED; QUEUED; [OK OK 1]; 2");
    }
}

#[test]
fn a_read_that_repeats_keys_of_several_slots_has_one_budget() {
    let mesh = &mut cluster(&["--request-max-bytes", "1mb"]);
    let client = &mut Plain::at(mesh, C);
    let value = "v".repeat(20_000);
    client.ask(
        mesh,
        &format!(
            "SET a {value}; SET b {value}; SET c 1; SET d 2; XADD {{a}}s 1 f {value}; XADD {{b}}s 1 f {value}"
        ),
    );
    client.ask(mesh, "JSON.SET {a}j $ 1; JSON.SET {b}j $ 2; XADD {c}s 1 f v");
    for request in [
        "MGET".to_owned() + &" a b".repeat(40),
        "XREAD STREAMS".to_owned() + &" {a}s {b}s".repeat(40) + &" 0".repeat(80),
    ] {
        let reply = client.ask(mesh, &request);
        assert!(reply.contains("request-max-bytes"), "{reply:.200}");
    }
    assert_eq!(client.ask(mesh, "MGET c c d c c x c {c}s"), "[1 1 2 1 1 nil 1 nil]");
    assert_eq!(client.ask(mesh, "JSON.MGET {a}j {a}j {a}j {a}j {a}j {b}j ."), "[1 1 1 1 1 2]");
    assert_eq!(
        client.ask(mesh, "XREAD STREAMS {c}s {c}s {c}s {c}s {c}s x 1 1 0 1 1 0"),
        "[[{c}s [[1-0 [f v]]]]]"
    );
}

#[test]
fn commands_that_combine_keys_need_nothing_but_keys() {
    let combining = CommandTable::shared().rows().iter().filter(|row| row.placement == Placement::Combine);
    assert!(
        combining
            .inspect(|row| assert!(matches!(row.command.handler, Handler::Data(_)), "{}", row.full_name))
            .count()
            > 10
    );
}

#[test]
fn a_script_that_one_shard_has_seen_runs_at_another() {
    let mesh = &mut cluster(&[]);
    let sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    assert_eq!(Plain::at(mesh, C).ask(mesh, &format!("EVAL \"return 1\" 1 a; EVALSHA {sha} 1 b")), "1; 1");
}

#[test]
fn replies_keep_the_order_of_requests_behind_a_slow_shard_that_delays_no_other_client() {
    let mesh = &mut cluster(&["--proxy-split-transactions", "yes"]);
    let (client, other) = (&mut Plain::at(mesh, A), &mut Plain::at(mesh, A));
    assert_eq!(client.ask(mesh, "SET a 1"), "OK");
    stall(mesh, A, B, true);
    client.send(mesh, "INCR b; INCR a; INCR b; PING");
    assert_eq!(client.receive(mesh, seconds(1)), "1");
    assert_eq!(other.ask(mesh, "GET b"), "2");
    other.send(mesh, "INFO server");
    assert!(other.receive(mesh, seconds(1)).contains("redis_mode:standalone"));
    stall(mesh, A, B, false);
    assert_eq!(client.receive(mesh, seconds(0)), "2; 2; PONG");
}

#[test]
fn requests_follow_their_slot_in_order() {
    let mesh = &mut cluster(&[]);
    let (client, blocked) = (&mut Plain::at(mesh, C), &mut Plain::at(mesh, A));
    assert_eq!(client.ask(mesh, "RPUSH b 0"), "1");
    assert_eq!(blocked.ask(mesh, "BLPOP {b}jobs 0"), "");
    stall(mesh, C, A, true);
    client.send(mesh, "RPUSH b 1");
    let stalled: Vec<_> =
        mesh.wires.iter().filter(|(_, wire)| wire.stalled).map(|(number, _)| *number).collect();
    // Only the proxy's link stays stalled, which is the newest.
    stalled[..stalled.len() - 1]
        .iter()
        .for_each(|wire| mesh.wires.get_mut(wire).expect("listed").stalled = false);
    migrate(mesh, A, B, "3300 3300");
    mesh.run(seconds(2));
    assert_eq!(client.ask(mesh, "RPUSH b 2; RPUSH {b}jobs job"), "", "the first is still at the old owner");
    stall(mesh, C, A, false);
    assert_eq!(client.receive(mesh, seconds(1)), "2; 3; 1");
    assert_eq!(client.ask(mesh, "LRANGE b 0 -1"), "[0 1 2]");
    assert_eq!(blocked.receive(mesh, seconds(0)), "[{b}jobs job]");
}

#[test]
fn requests_follow_keys_that_move_one_by_one() {
    let mesh = &mut cluster(&[]);
    let (a, b) = (order(mesh, A, "CLUSTER MYID"), order(mesh, B, "CLUSTER MYID"));
    let client = &mut Plain::at(mesh, A);
    assert_eq!(client.ask(mesh, "MSET b 1 {b}stays 1"), "OK");
    order(mesh, B, &format!("CLUSTER SETSLOT 3300 IMPORTING {a}"));
    order(mesh, A, &format!("CLUSTER SETSLOT 3300 MIGRATING {b}"));
    assert_eq!(order(mesh, A, &format!("MIGRATE h {} b 0 1000", port(B))), "OK");
    client.send(mesh, "INCR b; INCR {b}stays; INCR b; MULTI; INCR b; EXEC; INCR {b}new");
    assert_eq!(
        client.receive(mesh, seconds(2)) + &client.receive(mesh, seconds(1)),
        "2; 2; 3; OK; QUEUED; [4]; 1"
    );
}

#[test]
fn scan_misses_no_key_while_slots_move() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    let keys: BTreeSet<_> =
        (0..300).map(|number| format!("{{{}}}{number}", ["a", "b", "c"][number % 3])).collect();
    client.ask(mesh, &keys.iter().map(|key| format!("SET {key} 1")).collect::<Vec<_>>().join("; "));
    for moves in [false, true] {
        let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
        for call in 0.. {
            let page = client.ask(mesh, &format!("SCAN {cursor} COUNT 30")).replace(['[', ']'], "");
            let mut words = page.split_whitespace().map(str::to_owned);
            cursor = words.next().expect("a cursor");
            assert!(cursor.parse::<u64>().expect("a number") < 1 << 53);
            found.extend(words);
            if moves && call == 1 {
                migrate(mesh, A, B, "0 4000");
                mesh.run(seconds(2));
            }
            if cursor == "0" {
                break;
            }
        }
        assert_eq!(found.len() > keys.len(), moves, "only the slot that has moved is read twice");
        assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), keys);
    }
}

#[test]
fn listeners_hear_all_shards_once() {
    let mesh = &mut cluster(&["--notify-keyspace-events", "E$"]);
    let [mut one, mut all, mut cache, mut client] = [B, C, A, A].map(|at| Plain::at(mesh, at));
    assert_eq!(
        one.ask(mesh, "SUBSCRIBE news; SSUBSCRIBE a b"),
        "[subscribe news 1]; [ssubscribe a 1]; [ssubscribe b 2]"
    );
    assert_eq!(all.ask(mesh, "PSUBSCRIBE *"), "[psubscribe * 1]");
    cache.ask(mesh, "HELLO 3");
    assert_eq!(cache.ask(mesh, "CLIENT TRACKING ON BCAST"), "OK");
    assert_eq!(
        client.ask(mesh, "PUBLISH news hi; PUBSUB NUMSUB news; PUBSUB NUMPAT; PUBSUB CHANNELS"),
        "2; [news 1]; 1; [news]"
    );
    assert_eq!(client.ask(mesh, "SPUBLISH b hi"), "1");
    ["SET a 1", "SET b 1"].iter().for_each(|write| assert_eq!(client.ask(mesh, write), "OK"));
    assert_eq!(one.receive(mesh, seconds(1)), "[message news hi]; [smessage b hi]");
    assert_eq!(
        all.receive(mesh, seconds(0)),
        "[pmessage * news hi]; [pmessage * __keyevent@0__:set a]; [pmessage * __keyevent@0__:set b]"
    );
    assert_eq!(cache.receive(mesh, seconds(0)), "<invalidate [a]>; <invalidate [b]>");
}

#[test]
fn a_blocked_request_takes_the_rest_of_its_timeout_along() {
    for request in ["BLPOP b 10", "BLMPOP 10 1 b LEFT", "XREAD BLOCK 10000 STREAMS b 0"] {
        let mesh = &mut cluster(&[]);
        let blocked = &mut Plain::at(mesh, C);
        blocked.send(mesh, request);
        mesh.run(seconds(5));
        migrate(mesh, A, B, "3300 3300");
        assert_eq!(blocked.receive(mesh, seconds(4)), "", "{request}");
        assert_eq!(mesh.info(B, "blocked_clients"), "1", "{request}");
        assert_eq!(blocked.receive(mesh, seconds(2)), "nil", "{request}");
    }
}

#[test]
fn client_unblock_reaches_the_shard() {
    let mesh = &mut cluster(&[]);
    let (blocked, client) = (&mut Plain::at(mesh, A), &mut Plain::at(mesh, A));
    assert_eq!(blocked.ask(mesh, "BLPOP a 0"), "");
    assert_eq!(client.ask(mesh, &format!("CLIENT UNBLOCK {}", blocked.id.0)), "1");
    assert_eq!(blocked.receive(mesh, seconds(1)), "nil");
}

/// Clients at all nodes pipeline pushes, while links stall and slots move back and forth.
#[test]
fn pipelined_writes_run_once_and_in_order_whatever_their_slot_does() {
    let (mesh, rng) = (&mut cluster(&[]), &mut ChaCha8Rng::seed_from_u64(1));
    let mut clients = [A, B, C].map(|at| (Plain::at(mesh, at), 0));
    for _ in 0..400 {
        let mut draw = |count: u32| (rng.next_u32() % count) as usize;
        match draw(10) {
            0 => {
                let (from, to) = [(A, B), (B, A)][draw(2)];
                let target = order(mesh, to, "CLUSTER MYID");
                order(mesh, from, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE {target}"));
            }
            1..=3 => mesh.wires.values_mut().for_each(|wire| wire.stalled = draw(4) == 0),
            4..=6 => mesh.run(Nanos::from_millis(draw(40) as u64)),
            _ => {
                let (client, sent) = &mut clients[draw(3)];
                for _ in 0..draw(5) {
                    *sent += 1;
                    client.send(mesh, &format!("RPUSH {{b}}{} {sent}", client.at));
                    mesh.step(draw(200));
                }
            }
        }
    }
    mesh.wires.values_mut().for_each(|wire| wire.stalled = false);
    for (client, sent) in &mut clients {
        let counts: Vec<_> = (1..=*sent).map(|count| count.to_string()).collect();
        assert_eq!(client.receive(mesh, seconds(5)), counts.join("; "));
        assert_eq!(
            client.ask(mesh, &format!("LRANGE {{b}}{} 0 -1", client.at)),
            format!("[{}]", counts.join(" "))
        );
    }
    assert_ne!(mesh.info(C, "proxy_retried_requests"), "0");
}

#[test]
fn keys_that_move_raise_no_events_and_expire_once() {
    for steps_before_stall in 0..12 {
        let mesh = &mut cluster(&["--notify-keyspace-events", "KAn"]);
        let (client, listener) = (&mut Plain::at(mesh, A), &mut Plain::at(mesh, C));
        assert_eq!(client.ask(mesh, "HSET {b}hash f v; SET b 1 PX 300"), "1; OK");
        listener.ask(mesh, "PSUBSCRIBE __keyspace*");
        // The key's time comes in each phase of the move.
        let target = order(mesh, B, "CLUSTER MYID");
        mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", &target]);
        (0..steps_before_stall).for_each(|_| _ = mesh.step(usize::MAX));
        mesh.wait(Nanos::from_millis(600));
        assert_eq!(listener.receive(mesh, seconds(2)), "[pmessage __keyspace* __keyspace@0__:b expired]");
        assert_eq!(order(mesh, B, "HGET {b}hash f"), "v");
    }
}

#[test]
fn a_key_that_is_evicted_while_its_slot_moves_ends_once() {
    let mut evictions = 0;
    for steps in 0..12 {
        let mesh = &mut cluster(&["--notify-keyspace-events", "Kex", "--maxmemory-policy", "allkeys-random"]);
        let listener = &mut Plain::at(mesh, C);
        order(mesh, A, "SET b 1 PX 1000");
        listener.ask(mesh, "PSUBSCRIBE __keyspace*");
        // The source runs out of memory in each phase of the move.
        let target = order(mesh, B, "CLUSTER MYID");
        mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", &target]);
        (0..steps).for_each(|_| _ = mesh.step(usize::MAX));
        mesh.send(A, &["CONFIG", "SET", "maxmemory", "1"]);
        mesh.send(A, &["CONFIG", "SET", "maxmemory", "0"]);
        let events = listener.receive(mesh, seconds(3));
        assert_eq!(events.matches("__keyspace@0__:b").count(), 1, "after {steps} steps: {events}");
        evictions += usize::from(events.contains("evicted"));
    }
    assert!((1..12).contains(&evictions), "both shards have had their turn: {evictions}");
}

#[test]
fn a_key_that_a_failed_migrate_leaves_at_both_shards_expires_once() {
    let mesh = &mut cluster(&["--notify-keyspace-events", "Kx"]);
    let [source, target] = [A, B].map(|at| order(mesh, at, "CLUSTER MYID"));
    let listener = &mut Plain::at(mesh, C);
    listener.ask(mesh, "PSUBSCRIBE __keyspace*");
    order(mesh, A, "SET b 1 PX 1000");
    order(mesh, A, "SET {b}changed 1 PX 60000");
    order(mesh, B, &format!("CLUSTER SETSLOT 3300 IMPORTING {source}"));
    order(mesh, A, &format!("CLUSTER SETSLOT 3300 MIGRATING {target}"));
    mesh.send(A, &["MIGRATE", "h", &port(B), "", "0", "1000", "KEYS", "b", "{b}changed"]);
    mesh.settle();
    // The keys arrive, and the replies are lost.
    let wire = *mesh.wires.keys().next_back().expect("MIGRATE has connected");
    while mesh.deliver_up(wire, usize::MAX) > 0 {}
    mesh.cut(wire);
    assert_eq!([A, B].map(|at| order(mesh, at, "CLUSTER COUNTKEYSINSLOT 3300")), ["2", "2"]);
    assert_eq!(listener.receive(mesh, seconds(2)), "[pmessage __keyspace* __keyspace@0__:b expired]");
    // The target's copy does not have the new expiry time, so the source reports it.
    order(mesh, A, "PEXPIRE {b}changed 1000");
    assert_eq!(
        listener.receive(mesh, seconds(2)),
        "[pmessage __keyspace* __keyspace@0__:{b}changed expired]"
    );
}

/// Only the former primary knew which keys it had sent.
#[test]
fn a_key_that_a_failover_leaves_at_both_shards_expires_once() {
    let mesh = &mut cluster(&["--notify-keyspace-events", "Kx"]);
    let [source, target] = [A, B].map(|at| order(mesh, at, "CLUSTER MYID"));
    order(mesh, A, "SET b 1 PX 3000");
    order(mesh, B, &format!("CLUSTER SETSLOT 3300 IMPORTING {source}"));
    order(mesh, A, &format!("CLUSTER SETSLOT 3300 MIGRATING {target}"));
    assert_eq!(order(mesh, A, &format!("MIGRATE h {} b 0 1000 COPY", port(B))), "OK");
    order(mesh, C, "CLUSTER FAILOVER");
    mesh.run(seconds(1));
    assert_eq!([C, B].map(|at| order(mesh, at, "CLUSTER COUNTKEYSINSLOT 3300")), ["1", "1"]);
    let listener = &mut Plain::at(mesh, C);
    listener.ask(mesh, "PSUBSCRIBE __keyspace*");
    assert_eq!(listener.receive(mesh, seconds(4)), "[pmessage __keyspace* __keyspace@0__:b expired]");
}

#[test]
fn own_messages_follow_the_replies_before_them() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, A);
    client.ask(mesh, "HELLO 3");
    assert_eq!(
        client.ask(mesh, "SUBSCRIBE room; PUBLISH room hello; PING"),
        "<subscribe room 1>; 1; <message room hello>; PONG"
    );
    client.send(mesh, "SUBSCRIBE hall; MULTI; INCR a; PUBLISH hall hello; EXEC");
    // The request reaches B, and the message comes back over B's link of the bus before the reply.
    let wires: Vec<_> = mesh.wires.keys().copied().collect();
    wires.iter().chain(&wires).for_each(|wire| _ = mesh.deliver_up(*wire, usize::MAX));
    assert_eq!(
        client.receive(mesh, seconds(1)),
        "<subscribe hall 2>; OK; QUEUED; QUEUED; [1 0]; <message hall hello>"
    );
}

#[test]
fn a_node_that_returns_empty_is_a_pause_for_a_user() {
    let mesh = &mut cluster(&["--cluster-node-timeout", "2000"]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "ACL SETUSER app on >secret allkeys +@all"), "OK");
    assert_eq!(client.ask(mesh, "AUTH app secret; SET b 1"), "OK; OK");
    mesh.servers[A].disk = Default::default();
    mesh.restart(A, &[]);
    client.send(mesh, "GET b");
    assert_eq!(client.receive(mesh, seconds(1)), "");
    assert_eq!(order(mesh, C, "CLUSTER FAILOVER TAKEOVER"), "OK");
    assert_eq!(client.receive(mesh, seconds(4)), "1");
}

#[test]
fn options_and_parameters_are_those_of_one_server() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    assert_eq!(client.ask(mesh, "CONFIG GET databases"), "[databases 2]");
    client.ask(mesh, "XADD a 1 f v; XADD b 1 f v; XADD b 2 f v; XADD BLOCK 1 f v");
    assert_eq!(client.ask(mesh, "XREAD MAXCOUNT 2 STREAMS a b 0 0"), "[[a [[1-0 [f v]]]] [b [[1-0 [f v]]]]]");
    assert_eq!(client.ask(mesh, "XREAD MAXSIZE 1 STREAMS a b 0 0"), "[[a [[1-0 [f v]]]]]");
    assert_eq!(client.ask(mesh, "XREAD STREAMS BLOCK a 0 1"), "[[BLOCK [[1-0 [f v]]]]]");
    assert_eq!(client.ask(mesh, "FT.CONFIG SET DEFAULT_DIALECT 2"), "OK");
    for at in [A, B, C] {
        let dialect = Plain::at(mesh, at).ask(mesh, "CONFIG GET search-default-dialect");
        assert_eq!(dialect, "[search-default-dialect 2]");
    }
    assert!(client.ask(mesh, "SITES REMOVE fra").contains("is about one server"));
}

#[test]
fn links_count_against_maxclients_only_beyond_their_own_limit() {
    for (links_max, served) in [("100", 24), ("4", 4)] {
        let mesh = &mut cluster(&["--proxy-max-links", links_max]);
        let room = mesh.info(B, "connected_clients").parse::<u32>().expect("a number") + 4;
        order(mesh, B, &format!("CONFIG SET maxclients {room}"));
        let mut workers: Vec<_> = (0..24).map(|number| Plain::at(mesh, [A, C][number % 2])).collect();
        workers.iter_mut().for_each(|worker| worker.send(mesh, "BLPOP a 0"));
        mesh.run(seconds(3));
        let blocked: usize = mesh.info(B, "blocked_clients").parse().expect("a number");
        assert!((served..=served + 4).contains(&blocked), "{blocked} are blocked");
        assert_eq!(Plain::at(mesh, B).ask(mesh, "READY") == "OK", served == workers.len());
        // The others wait for a link.
        workers.iter().for_each(|_| _ = order(mesh, B, "RPUSH a job"));
        workers.iter_mut().for_each(|worker| assert_eq!(worker.receive(mesh, seconds(1)), "[a job]"));
    }
}

#[test]
fn a_transaction_of_plain_writes_is_split_beside_an_earlier_release_if_that_is_allowed() {
    let mesh = &mut cluster(&[]);
    attach_older_member(mesh);
    let client = &mut Plain::at(mesh, A);
    let mut exec = |mesh: &mut Mesh, commands: &str| {
        let replies = client.ask(mesh, &format!("{commands}; EXEC"));
        replies.rsplit("QUEUED; ").next().expect("a reply").to_owned()
    };
    let set_many = "MULTI; MSET a 1 b 2; EXPIRE a 100; INCR b; DEL a x b; SET b 7";
    assert!(exec(mesh, set_many).starts_with("CROSSSLOT"));
    assert_eq!(Plain::at(mesh, C).ask(mesh, "CONFIG SET proxy-split-transactions yes"), "OK");
    assert_eq!(exec(mesh, set_many), "[OK 1 3 2 OK]");
    for more in [
        "MULTI; INCR a; GET a",
        "MULTI; RENAME a b",
        "MULTI; EVAL \"return 1\" 1 a",
        "WATCH a; MULTI; SET a 1",
    ] {
        assert!(exec(mesh, &format!("{more}; SET b 8")).starts_with("CROSSSLOT"), "{more}");
    }
    order(mesh, B, "CONFIG SET min-replicas-to-write 1");
    let partial = exec(mesh, "MULTI; INCR b; INCR a");
    assert!(partial.starts_with("[8 EXECABORT") && partial.contains("NOREPLICAS"), "{partial}");
}

#[test]
fn the_parts_of_a_transaction_share_one_budget() {
    for is_split in [false, true] {
        let mesh = &mut cluster(&["--proxy-split-transactions", "yes", "--request-max-bytes", "1mb"]);
        if is_split {
            attach_older_member(mesh);
        }
        let client = &mut Plain::at(mesh, A);
        let value = "v".repeat(10_000);
        (0..20).for_each(|key| drop(client.ask(mesh, &format!("SET k{key} {value}"))));
        let reads: String = (0..20).map(|key| format!("GETEX k{key}; ")).collect();
        let replies = client.ask(mesh, &format!("MULTI; {}EXEC", reads.repeat(20)));
        assert!(replies.contains("request-max-bytes") && replies.len() < 2 << 20, "{}", replies.len());
    }
}

#[test]
fn a_former_primary_does_not_report_an_expiry_as_a_deletion() {
    let mesh = &mut cluster(&["--notify-keyspace-events", "KA"]);
    let listener = &mut Plain::at(mesh, B);
    order(mesh, A, "SET b 1 PX 900");
    listener.ask(mesh, "PSUBSCRIBE __keyspace*");
    // The listener's node does not learn of the failover.
    stall(mesh, B, C, true);
    stall(mesh, C, B, true);
    assert_eq!(order(mesh, C, "CLUSTER FAILOVER TAKEOVER"), "OK");
    assert_eq!(listener.receive(mesh, seconds(2)), "");
    assert!(listener.is_closed(mesh));
}

#[test]
fn one_of_many_waiting_clients_tries_a_server_that_refuses_connections() {
    let mesh = &mut cluster(&[]);
    mesh.take_away(A);
    let mut workers: Vec<_> = (0..50).map(|_| Plain::at(mesh, B)).collect();
    workers.iter_mut().for_each(|worker| worker.send(mesh, "BLPOP b 0"));
    mesh.run(seconds(1));
    // Each attempt hands one request to a link, which gives it back.
    let attempts: u32 = mesh.info(B, "proxy_retried_requests").parse().expect("a number");
    assert!((10..=25).contains(&attempts), "{attempts}");
    mesh.servers[A].deaf = false;
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "blocked_clients"), "50");
}

/// Without a backoff, time would stand still.
#[test]
fn a_subscription_waits_for_a_primary_that_refuses_connections() {
    let mesh = &mut cluster(&[]);
    let listener = &mut Plain::at(mesh, B);
    mesh.take_away(A);
    listener.send(mesh, "SSUBSCRIBE b");
    assert_eq!(listener.receive(mesh, seconds(1)), "");
    assert!(mesh.info(B, "proxy_retried_requests").parse::<u32>().expect("a number") < 100);
    mesh.servers[A].deaf = false;
    assert_eq!(listener.receive(mesh, seconds(1)), "[ssubscribe b 1]");
}

#[test]
fn a_slot_that_goes_back_at_once_changes_its_owner_once() {
    let mesh = &mut cluster(&[]);
    for (from, to) in [(A, B), (B, A)] {
        let [source, target] = [from, to].map(|at| order(mesh, at, "CLUSTER MYID"));
        order(mesh, to, &format!("CLUSTER SETSLOT 3300 IMPORTING {source}"));
        order(mesh, from, &format!("CLUSTER SETSLOT 3300 MIGRATING {target}"));
        mesh.send(to, &["CLUSTER", "SETSLOT", "3300", "NODE", &target]);
        assert!((0..50).any(|_| mesh.step(usize::MAX) == 0), "the nodes outbid each other");
        assert_eq!(order(mesh, from, &format!("CLUSTER SETSLOT 3300 NODE {target}")), "OK");
        assert_eq!(Plain::at(mesh, C).ask(mesh, "EXISTS b"), "0");
    }
}

#[test]
fn a_shard_channel_keeps_its_order_when_its_slot_moves() {
    let mesh = &mut cluster(&[]);
    let listener = &mut Plain::at(mesh, B);
    assert_eq!(listener.ask(mesh, "SSUBSCRIBE b"), "[ssubscribe b 1]");
    stall(mesh, B, A, true);
    assert_eq!(order(mesh, A, "SPUBLISH b first"), "1");
    let [source, target] = [A, B].map(|at| order(mesh, at, "CLUSTER MYID"));
    order(mesh, B, &format!("CLUSTER SETSLOT 3300 IMPORTING {source}"));
    assert_eq!(order(mesh, B, &format!("CLUSTER SETSLOT 3300 NODE {target}")), "OK");
    assert_eq!(order(mesh, B, "SPUBLISH b second"), "1");
    assert_eq!(listener.receive(mesh, seconds(1)), "");
    stall(mesh, B, A, false);
    assert_eq!(listener.receive(mesh, seconds(1)), "[smessage b first]; [smessage b second]");
}

#[test]
fn a_former_primarys_message_does_not_follow_those_of_its_successor() {
    let mesh = &mut cluster(&[]);
    stall(mesh, A, C, true);
    assert_eq!(order(mesh, A, "SPUBLISH b old"), "0");
    assert_eq!(order(mesh, C, "CLUSTER FAILOVER TAKEOVER"), "OK");
    mesh.run(seconds(1));
    let listener = &mut Plain::at(mesh, C);
    assert_eq!(listener.ask(mesh, "SSUBSCRIBE b"), "[ssubscribe b 1]");
    assert_eq!(order(mesh, C, "SPUBLISH b new"), "1");
    stall(mesh, A, C, false);
    assert_eq!(listener.receive(mesh, seconds(1)), "[smessage b new]");
}

#[test]
fn messages_keep_their_order_when_a_link_of_the_bus_breaks() {
    let mesh = &mut cluster(&[]);
    let listener = &mut Plain::at(mesh, B);
    assert_eq!(listener.ask(mesh, "SUBSCRIBE news"), "[subscribe news 1]");
    mesh.servers[B].deaf = true;
    for number in mesh.wires_of(B) {
        if mesh.wires[&number].replica == A {
            mesh.cut(number);
        }
    }
    mesh.servers[B].deaf = false;
    stall(mesh, B, A, true);
    for text in ["first", "second"] {
        order(mesh, A, &format!("PUBLISH news {text}"));
        mesh.run(seconds(1));
    }
    stall(mesh, B, A, false);
    assert_eq!(listener.receive(mesh, seconds(1)), "[message news first]; [message news second]");
}

#[test]
fn a_node_that_returns_empty_refuses_to_publish_and_to_subscribe() {
    let mesh = &mut cluster(&[]);
    mesh.servers[A].disk = Default::default();
    mesh.restart(A, &[]);
    let client = &mut Plain::at(mesh, A);
    for request in ["PUBLISH news hi", "SUBSCRIBE news"] {
        assert_eq!(client.ask(mesh, request), "CLUSTERDOWN This node knows no shard of a cluster yet");
    }
}

/// The worker waits at its own node, or at another one. The job is pushed in the same batch as the order.
#[test]
fn a_worker_that_is_killed_or_released_takes_no_job() {
    for (order, queue) in ["KILL ID", "UNBLOCK"].into_iter().flat_map(|order| [(order, "a"), (order, "b")]) {
        let mesh = &mut cluster(&[]);
        let (worker, producer) = (&mut Plain::at(mesh, A), &mut Plain::at(mesh, A));
        assert_eq!(worker.ask(mesh, &format!("BLPOP {queue} 0")), "");
        let requests = format!("CLIENT {order} {}; RPUSH {queue} job; LLEN {queue}", worker.id.0);
        assert_eq!(producer.ask(mesh, &requests), "1; 1; 1", "{order}, {queue}");
        assert_eq!(producer.ask(mesh, &format!("LLEN {queue}")), "1");
    }
}

#[test]
fn a_flush_that_waits_for_one_shard_empties_the_others_only_once() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    assert_eq!(client.ask(mesh, "SET a old; SET b old"), "OK; OK");
    mesh.isolate(B);
    client.send(mesh, "FLUSHALL");
    assert_eq!(client.receive(mesh, Nanos::from_millis(500)), "");
    assert_eq!(order(mesh, A, "SET b new NX"), "OK");
    mesh.servers[B].isolated = false;
    assert_eq!(client.receive(mesh, seconds(3)), "OK");
    assert_eq!(client.ask(mesh, "MGET a b"), "[nil new]");
}

#[test]
fn no_reply_names_the_replica_of_one_shard() {
    let mesh = &mut cluster(&[]);
    assert!(order(mesh, A, "INFO replication").contains("slave0:"));
    for at in [A, B, C] {
        let client = &mut Plain::at(mesh, at);
        for requests in ["INFO replication; ROLE", "MULTI; GET b; INFO replication; ROLE; EXEC"] {
            let replies = client.ask(mesh, requests);
            assert!(replies.contains("connected_slaves:0") && !replies.contains("slave0:"), "{replies}");
            assert!(replies.contains("[master ") && replies.contains(" []]"), "{replies}");
        }
    }
}

#[test]
fn keys_count_once_while_the_former_owner_deletes_its_copies() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, A);
    let fill = "EVAL \"for i = 1, 5000 do redis.call('SET', '{b}' .. i, i) end\" 1 b";
    assert_eq!(client.ask(mesh, &format!("{fill}; DBSIZE")), "nil; 5000");
    let target = order(mesh, B, "CLUSTER MYID");
    mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", &target]);
    let mut counts = Vec::new();
    for _ in 0..200 {
        if mesh.servers[A].node.wants_input(client.id) {
            client.send(mesh, "DBSIZE");
        }
        mesh.step(usize::MAX);
        counts.extend(client.take_values(mesh).iter().map(shown));
    }
    assert_eq!(order(mesh, A, "DBSIZE"), "0");
    assert!(counts.len() > 20 && counts.iter().all(|count| count == "5000"), "{counts:?}");
}

#[test]
fn a_write_to_several_shards_beside_an_earlier_release_is_refused_unless_it_may_be_split() {
    let mesh = &mut cluster(&[]);
    attach_older_member(mesh);
    let client = &mut Plain::at(mesh, A);
    client.ask(mesh, "SET a 1; SET b 2; TS.CREATE {a}t; TS.CREATE {b}t");
    let writes = ["MSET a 3 b 4", "DEL a b", "UNLINK a b", "TS.MADD {a}t 1 1 {b}t 2 1"];
    for write in writes {
        let reply = client.ask(mesh, write);
        assert!(reply.starts_with("CROSSSLOT") && reply.contains("proxy-split-transactions"), "{reply}");
    }
    assert_eq!(client.ask(mesh, "MGET a b; EXISTS a b; TOUCH a b; TS.GET {a}t"), "[1 2]; 2; 2; []");
    assert_eq!(client.ask(mesh, "MSET {a}x 1 {a}y 2; SELECT 1; MSET a 1 b 2; SELECT 0"), "OK; OK; OK; OK");
    assert_eq!(Plain::at(mesh, A).ask(mesh, "CONFIG SET proxy-split-transactions yes"), "OK");
    assert_eq!(client.ask(mesh, &writes.join("; ")), "OK; 2; 0; [1 2]");
}

#[test]
fn a_pipeline_keeps_its_order_across_shards() {
    let mesh = &mut cluster(&[]);
    let earlier_ones = ["SET a 1", "GET a", "MGET a b", "MULTI; INCR a; EXEC"];
    // A runs the later request itself, and C forwards it.
    for (at, earlier) in [A, C].into_iter().flat_map(|at| earlier_ones.map(|earlier| (at, earlier))) {
        for later in ["SET b new", "MULTI; SET b new; EXEC"] {
            let client = &mut Plain::at(mesh, at);
            assert_eq!(client.ask(mesh, "SET a 0; MSET a 0 b old"), "OK; OK");
            stall(mesh, at, B, true);
            client.ask(mesh, &format!("{earlier}; {later}"));
            assert_eq!(order(mesh, A, "GET b"), "old", "{earlier}; {later}");
            stall(mesh, at, B, false);
            client.receive(mesh, Nanos::from_millis(10));
            assert_eq!(order(mesh, A, "GET b"), "new");
        }
    }

    // A later read sees what has happened before an earlier one.
    let client = &mut Plain::at(mesh, A);
    stall(mesh, A, B, true);
    client.ask(mesh, "GET a; GET b");
    order(mesh, A, "SET b result");
    order(mesh, B, "SET a ready");
    stall(mesh, A, B, false);
    assert_eq!(client.receive(mesh, Nanos::from_millis(10)), "ready; result");

    assert_eq!(Plain::at(mesh, A).ask(mesh, "CONFIG SET proxy-split-transactions yes"), "OK");
    stall(mesh, A, B, true);
    client.ask(mesh, "SET a 1; SET b early");
    assert_eq!(order(mesh, A, "GET b"), "early");
}

#[test]
fn requests_for_one_shard_leave_together_and_keep_their_order_when_a_slot_moves() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    // B has the slots of both `a` and `d` (11298).
    assert_eq!(client.ask(mesh, "SET a old; SET d old; GET b"), "OK; OK; nil");
    let forwarded =
        |mesh: &mut Mesh| mesh.info(C, "proxy_forwarded_requests").parse::<u32>().expect("a number");
    let before = forwarded(mesh);
    stall(mesh, C, B, true);
    client.ask(mesh, "SET a new; SET d new");
    assert_eq!(forwarded(mesh), before + 2);
    migrate(mesh, B, A, "15495 15495");
    mesh.run(seconds(3));
    // B refuses both requests, and the first one cannot reach its new owner.
    stall(mesh, C, A, true);
    stall(mesh, C, B, false);
    assert_eq!(client.receive(mesh, Nanos::from_millis(200)), "");
    assert_eq!(order(mesh, B, "GET d"), "old");
    stall(mesh, C, A, false);
    assert_eq!(client.receive(mesh, Nanos::from_millis(200)), "OK; OK");
    assert_eq!([order(mesh, A, "GET a"), order(mesh, B, "GET d")], ["new", "new"]);
}

#[test]
fn a_script_does_not_take_one_shard_for_all() {
    let mesh = &mut cluster(&[]);
    let script = |command: &str| format!("EVAL \"return redis.call(unpack(ARGV))\" 0 {command}");
    for at in [A, B, C] {
        let client = &mut Plain::at(mesh, at);
        client.ask(mesh, "SET a 1; SET b 2");
        for command in ["KEYS *", "SCAN 0", "DBSIZE", "RANDOMKEY", "FLUSHDB", "FLUSHALL"] {
            let reply = client.ask(mesh, &script(command));
            assert!(reply.starts_with("CROSSSLOT") && reply.contains("cluster-whole-databases"), "{reply}");
        }
        assert_eq!(client.ask(mesh, "DBSIZE"), "2");
        // This script runs at A, which does not have the whole database.
        let elsewhere = "EVAL \"redis.call('SELECT', 1) return redis.call('DBSIZE')\" 1 b";
        assert!(client.ask(mesh, elsewhere).contains("non local key"));
        client.ask(mesh, "SELECT 1; MSET a 1 b 2 c 3");
        assert_eq!(client.ask(mesh, &script("DBSIZE")), "3");
        assert!(client.ask(mesh, &script("FLUSHALL")).starts_with("CROSSSLOT"));
    }
    assert_eq!(mesh.text(A, &["EVAL", "return redis.call('DBSIZE')", "0"]), "1");
}
