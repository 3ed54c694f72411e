//! Requests with keys on several shards are atomic.

use squall_clock::Nanos;

use super::cluster::{attach_older_member, cluster, migrate};
use super::{PORT, Plain, order, stall};
use crate::groups::{logs, millis};
use crate::mesh::{A, B, C, Mesh, port, seconds};

const GAUGES: [&str; 3] = ["cross_shard_holds", "cross_shard_parts", "cross_shard_decisions"];

fn assert_nothing_is_left(mesh: &mut Mesh) {
    mesh.run(seconds(1));
    for at in 0..mesh.servers.len() {
        assert_eq!(GAUGES.map(|gauge| mesh.info(at, gauge)), ["0"; 3], "at {at}");
    }
}

/// Lets messages travel one hop at a time, until the gauge of a server is 1.
fn step_until(mesh: &mut Mesh, at: usize, gauge: &str) {
    let is_reached = (0..100).any(|_| {
        mesh.step(usize::MAX);
        mesh.info_now(at, gauge) == "1"
    });
    assert!(is_reached, "{gauge} at {at}");
}

/// Sends a request through C that writes first at B and then at A, and stops it when A has stored its part. It goes on with
/// `stall(mesh, C, B, false)`.
fn stop_before_decision(mesh: &mut Mesh, request: &str) -> Plain {
    let mut client = Plain::at(mesh, C);
    client.ask(mesh, "MGET a b");
    client.send(mesh, request);
    stall(mesh, C, A, true);
    step_until(mesh, B, "cross_shard_holds");
    mesh.run(Nanos::ZERO);
    stall(mesh, C, B, true);
    stall(mesh, C, A, false);
    step_until(mesh, A, "cross_shard_parts");
    client
}

fn resume(mesh: &mut Mesh, client: &mut Plain) -> String {
    stall(mesh, C, B, false);
    client.receive(mesh, millis(20))
}

#[test]
fn commands_and_transactions_have_the_replies_of_one_server() {
    let mesh = &mut cluster(&[]);
    for at in [A, B, C] {
        let client = &mut Plain::at(mesh, at);
        assert_eq!(
            client.ask(mesh, "FLUSHALL; MSET a 1 b 2 c 3; MGET c a x b; DEL c x"),
            "OK; OK; [3 1 nil 2]; 1"
        );
        assert_eq!(client.ask(mesh, "MSETNX c 1 a 9; MSETNX c 4 d 5; MGET a c d"), "0; 1; [1 4 5]");
        let replies = client.ask(
            mesh,
            "MULTI; INCR a; MSET b 7 a 8; LPUSH a x; PUBLISH news hi; MGET a b; SELECT 1; SET a whole; MSET a 1 b; EXEC; GET a",
        );
        let results = replies.rsplit("QUEUED; ").next().expect("a reply");
        assert_eq!(
            results,
            "[2 OK WRONGTYPE Operation against a key holding the wrong kind of value 0 [8 7] OK OK \
             ERR wrong number of arguments for 'mset' command]; whole"
        );
    }
    assert_nothing_is_left(mesh);
}

#[test]
fn what_moves_data_between_slots_is_refused_with_the_way_out() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, A);
    // A has the slots of both `b` and `c`.
    for request in [
        "RENAME b c",
        "SUNIONSTORE b c",
        "EVAL \"return 1\" 2 b c",
        "EVAL \"return redis.call('INCR', 'c')\" 1 b",
        "EVAL \"return redis.call('INCR', 'a')\" 1 b",
        "MULTI; SET b 1; LMOVE b c LEFT LEFT; EXEC",
        "MULTI; SET b 1; EVAL \"return 1\" 1 c; EXEC",
    ] {
        let reply = client.ask(mesh, request);
        assert!(reply.contains("CROSSSLOT") && reply.contains("one hash tag"), "{request}: {reply}");
    }
    assert_eq!(client.ask(mesh, "DBSIZE"), "0");
}

#[test]
fn a_watched_key_of_any_shard_stops_the_transaction() {
    let mesh = &mut cluster(&[]);
    let (client, other) = (&mut Plain::at(mesh, C), &mut Plain::at(mesh, A));
    for (changed, result) in [("a", "nil"), ("b", "nil"), ("x", "[1]")] {
        assert_eq!(client.ask(mesh, "WATCH a b"), "OK");
        other.ask(mesh, &format!("SET {changed} 1"));
        assert_eq!(client.ask(mesh, "MULTI; INCR d; EXEC"), format!("OK; QUEUED; {result}"), "{changed}");
    }
    assert_eq!(client.ask(mesh, "MULTI; INCR d; INCR b; EXEC"), "OK; QUEUED; QUEUED; [2 2]");
    assert_nothing_is_left(mesh);
}

#[test]
fn a_shard_that_refuses_its_part_leaves_the_others_unchanged() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    client.ask(mesh, "MSET a 1 b 1");
    for full in [A, B] {
        order(mesh, full, "CONFIG SET maxmemory 1");
        assert!(client.ask(mesh, "MSET a 2 b 2").starts_with("OOM"));
        assert!(
            client
                .ask(mesh, "MULTI; INCR a; INCR b; EXEC")
                .contains("EXECABORT Transaction discarded because of: OOM")
        );
        assert_eq!(client.ask(mesh, "MGET a b"), "[1 1]");
        order(mesh, full, "CONFIG SET maxmemory 0");
    }
    assert_nothing_is_left(mesh);
}

#[test]
fn requests_wait_for_a_stored_part() {
    let mesh = &mut cluster(&[]);
    let script = "EVAL \"return redis.call('GET', 'b')\"";
    let cases = [
        ("GET b".to_owned(), "new"),
        (format!("{script} 1 {{b}}other"), "new"),
        ("FLUSHALL".to_owned(), "OK"),
    ];
    for (request, reply) in cases {
        order(mesh, A, "SET b old");
        let mut writer = stop_before_decision(mesh, "MSET a new b new");
        let (direct, proxied) = (&mut Plain::at_port(mesh, A, &port(A)), &mut Plain::at(mesh, A));
        assert_eq!(direct.ask(mesh, &request), "", "{request}");
        assert_eq!(proxied.ask(mesh, "STRLEN b"), "");
        assert_eq!(order(mesh, A, "EXISTS {b}free"), "0");
        assert!(order(mesh, A, "EVAL return(redis.pcall('GET','b')) 0").starts_with("TRYAGAIN"));
        assert_eq!(resume(mesh, &mut writer), "OK");
        assert_eq!(direct.receive(mesh, millis(10)), reply);
        assert_ne!(proxied.receive(mesh, millis(10)), "");
    }
    assert_nothing_is_left(mesh);
}

#[test]
fn the_keys_of_a_stored_part_neither_expire_nor_are_evicted_nor_popped() {
    let mesh = &mut cluster(&["--maxmemory-policy", "allkeys-random"]);
    order(mesh, A, "SET b 5 PX 150");
    order(mesh, A, "RPUSH {b}from 1");
    let blocked = &mut Plain::at_port(mesh, A, &port(A));
    blocked.ask(mesh, "BLMOVE {b}queue {b}to LEFT LEFT 0");
    let mut writer = stop_before_decision(mesh, "MULTI; INCR a; INCR b; PERSIST b; LLEN {b}to; EXEC");
    order(mesh, A, "RPUSH {b}queue job");
    order(mesh, A, "BLESS SET {b}queue NO-EVICT");
    order(mesh, A, "CONFIG SET maxmemory 1");
    assert_eq!(blocked.receive(mesh, millis(250)), "");
    assert_eq!(order(mesh, A, "EXISTS {b}from"), "0", "other keys are evicted");
    order(mesh, A, "CONFIG SET maxmemory 0");
    assert!(resume(mesh, &mut writer).ends_with("[1 6 1 0]"));
    assert_eq!(blocked.receive(mesh, millis(10)), "job");
}

#[test]
fn a_slot_moves_only_when_no_request_across_shards_names_it() {
    let mesh = &mut cluster(&[]);
    let mut writer = stop_before_decision(mesh, "MSET a 1 b 1");
    migrate(mesh, A, B, "3300 3300");
    mesh.run(millis(250));
    assert!(order(mesh, B, "GET b").starts_with("MOVED"));
    assert_eq!(resume(mesh, &mut writer), "OK");
    mesh.run(seconds(2));
    assert_eq!(order(mesh, B, "GET b"), "1");

    let mut writer = stop_before_decision(mesh, "MSET a 2 c 2");
    let operator = &mut Plain::at_port(mesh, A, &port(A));
    let target = order(mesh, B, "CLUSTER MYID");
    assert_eq!(operator.ask(mesh, &format!("CLUSTER SETSLOT 7365 MIGRATING {target}")), "");
    assert_eq!(resume(mesh, &mut writer), "OK");
    assert_eq!(operator.receive(mesh, seconds(1)), "OK");
    assert_eq!(order(mesh, A, "GET c"), "2");
}

#[test]
fn a_stored_part_survives_a_restart_from_either_kind_of_base() {
    for rewrite in [None, Some("yes"), Some("no")] {
        let mesh = &mut cluster(&["--appendonly", "yes", "--group-timeout", "5000"]);
        let _writer = stop_before_decision(mesh, "MSET a new b new");
        if let Some(preamble) = rewrite {
            order(mesh, A, &format!("CONFIG SET aof-use-rdb-preamble {preamble}"));
            order(mesh, A, "BGREWRITEAOF");
            mesh.run(millis(300));
        }
        // B decides, and no message of round 4 reaches A.
        stall(mesh, C, A, true);
        stall(mesh, C, B, false);
        step_until(mesh, B, "cross_shard_decisions");
        mesh.isolate(C);
        mesh.restart(A, &[]);
        assert_eq!(mesh.info(A, "cross_shard_parts"), "1", "{rewrite:?}");
        mesh.run(seconds(30));
        assert_eq!(order(mesh, A, "GET b"), "new", "{rewrite:?}");
    }
}

#[test]
fn a_part_whose_home_is_down_blocks_its_keys_and_is_reported() {
    let mesh = &mut cluster(&["--proxy-timeout", "2000", "--cluster-require-full-coverage", "no"]);
    let _writer = stop_before_decision(mesh, "MSET a new b new");
    mesh.run(millis(10));
    mesh.isolate(B);
    mesh.run(seconds(6));
    assert_eq!(mesh.info(A, "conflict0"), format!("kind=undecided-request,with=10.0.0.1:{}", port(B)));
    let reader = &mut Plain::at(mesh, A);
    reader.send(mesh, "GET b");
    assert!(reader.receive(mesh, seconds(3)).starts_with("MASTERDOWN"));
    assert_eq!(reader.ask(mesh, "SET {b}free 1"), "OK");
    mesh.servers[B].isolated = false;
    mesh.run(seconds(5));
    assert_eq!(reader.ask(mesh, "MGET a b"), "[nil nil]");
    assert_nothing_is_left(mesh);
}

#[test]
fn a_key_that_has_been_held_for_long_does_not_stop_the_link_for_other_keys() {
    let mesh = &mut cluster(&[]);
    let (waiter, other) = (&mut Plain::at(mesh, C), &mut Plain::at(mesh, C));
    let mut writer = stop_before_decision(mesh, "MSET a new b new");
    mesh.run(seconds(1));
    assert_eq!(waiter.ask(mesh, "GET b"), "");
    assert_eq!(other.ask(mesh, "EXISTS {b}free"), "0");
    assert_eq!(resume(mesh, &mut writer), "OK");
    assert_eq!(waiter.receive(mesh, seconds(1)), "new");
}

#[test]
fn a_part_that_loses_its_proxy_asks_at_once_over_a_new_link() {
    let mesh = &mut cluster(&[]);
    let _writer = stop_before_decision(mesh, "MSET a new b new");
    for wire in mesh.wires_of(C) {
        mesh.cut(wire);
    }
    mesh.run(millis(10));
    assert_eq!(mesh.info_now(A, "cross_shard_parts"), "0");
}

#[test]
fn a_client_that_has_closed_its_sending_side_waits_for_held_keys() {
    let mesh = &mut cluster(&[]);
    let mut client = Plain::at(mesh, A);
    client.ask(mesh, "MGET a b");
    let mut writer = stop_before_decision(mesh, "MSET a new b new");
    client.send(mesh, "MSET b last {a}free last");
    client.close(mesh);
    mesh.run(seconds(2));
    resume(mesh, &mut writer);
    mesh.run(seconds(1));
    assert_eq!(order(mesh, B, "GET {a}free"), "last");
    assert_nothing_is_left(mesh);
}

#[test]
fn a_slow_login_may_take_as_long_as_the_server_counts_as_healthy() {
    let mesh = &mut cluster(&[]);
    let mut client = Plain::at(mesh, C);
    client.send(mesh, "MSET a new b new");
    stall(mesh, C, B, true);
    let opened = mesh.opened;
    mesh.run(seconds(4));
    assert_eq!(mesh.opened, opened, "the link was replaced");
    assert_eq!(resume(mesh, &mut client), "OK");
}

#[test]
fn a_member_of_an_earlier_release_keeps_parts_from_being_stored() {
    let mesh = &mut cluster(&[]);
    let mut writer = stop_before_decision(mesh, "MSET a 1 b 1");
    let refused = Plain::at_port(mesh, A, &port(A)).ask(mesh, "REPLCONF capa secure; PSYNC ? -1");
    assert!(refused.contains("NOMASTERLINK This shard is finishing"), "{refused}");
    assert_eq!(resume(mesh, &mut writer), "OK");
    attach_older_member(mesh);
    assert!(writer.ask(mesh, "MSET a 2 b 2").contains("earlier release"));
    assert_eq!(writer.ask(mesh, "MSET b 3 c 3; MGET a b"), "OK; [1 3]");
}

#[test]
fn a_pipeline_that_changes_shards_runs_as_one_request() {
    let mesh = &mut cluster(&[]);
    let client = &mut Plain::at(mesh, C);
    let pushes =
        Vec::from_iter((1..=100).map(|count| format!("RPUSH a {count}; RPUSH b {count}"))).join("; ");
    let lengths =
        |from: usize| Vec::from_iter((from..from + 100).map(|count| format!("{count}; {count}"))).join("; ");
    assert_eq!(client.ask(mesh, &pushes), lengths(1));
    assert_eq!(mesh.info(C, "cross_shard_requests"), "1");

    // Each command of a refused run gets its own reply.
    order(mesh, A, "CONFIG SET maxmemory 1");
    let replies = client.ask(mesh, &pushes);
    assert_eq!((replies.matches("OOM").count(), order(mesh, B, "LLEN a")), (100, "200".to_owned()));
    order(mesh, A, "CONFIG SET maxmemory 0");

    // A run ends before a held key.
    let mut writer = stop_before_decision(mesh, "MSET {a}held 1 {b}held 1");
    let other = &mut Plain::at(mesh, A);
    let around = "INCR {a}n; INCR {b}n; ".repeat(4);
    assert_eq!(other.ask(mesh, &format!("{around}INCR {{b}}held; {around}PING")), "1; 1; 2; 2; 3; 3; 4; 4");
    assert_eq!(resume(mesh, &mut writer), "OK");
    assert_eq!(other.receive(mesh, millis(20)), "2; 5; 5; 6; 6; 7; 7; 8; 8; PONG");
}

#[test]
fn a_run_leaves_a_blocked_client_its_element() {
    let mesh = &mut cluster(&[]);
    let (worker, client) = (&mut Plain::at(mesh, A), &mut Plain::at(mesh, C));
    client.ask(mesh, "MGET a b");
    assert_eq!(worker.ask(mesh, "BLPOP queue 0"), "");
    let sets = "SET a 1; SET b 1; ".repeat(6);
    let replies = client.ask(mesh, &format!("{sets}RPUSH queue job; DEL queue; {sets}PING"));
    assert_eq!(replies, format!("{0}1; 0; {0}PONG", "OK; ".repeat(12)));
    assert_eq!(worker.receive(mesh, millis(10)), "[queue job]");
}

/// Six nodes in two groups, and the primaries that have `a` and `b`.
fn groups() -> (Mesh, [usize; 2]) {
    let seeds = format!("10.0.0.1:{}", port(A));
    let own = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", "6"];
    let more = ["--appendonly", "yes", "--cluster-groups", "yes", "--cluster-replicas", "2"];
    let mut mesh = Mesh::of(6, &[&PORT[..], &own, &more, &["--cluster-node-timeout", "2000"]].concat());
    mesh.run(seconds(15));
    let primaries = primaries_of(&mut mesh);
    (mesh, primaries)
}

fn primaries_of(mesh: &mut Mesh) -> [usize; 2] {
    ["a", "b"].map(|key| {
        let owner = (0..6).find(|at| {
            Plain::at_port(mesh, *at, &port(*at)).ask(mesh, &format!("INCRBY {key} 0")).parse::<i64>().is_ok()
        });
        owner.unwrap_or_else(|| panic!("{key} has no owner: {}", logs(mesh)))
    })
}

/// Sends a transfer through a replica, and lets `disturb` act on both primaries and the proxy after so many hops. Returns the
/// result, or `None` if the connection has ended.
fn disturbed_transfer(
    mesh: &mut Mesh,
    hops: usize,
    disturb: impl FnOnce(&mut Mesh, [usize; 3]),
) -> Option<String> {
    let [home, other] = primaries_of(mesh);
    let proxy = (0..6).find(|at| ![home, other].contains(at)).expect("there are replicas");
    let client = &mut Plain::at(mesh, proxy);
    assert_eq!(client.ask(mesh, "MSET a 10 b 0"), "OK");
    client.send(mesh, "MULTI; DECRBY a 10; INCRBY b 10; EXEC");
    (0..hops).for_each(|_| _ = mesh.step(usize::MAX));
    disturb(mesh, [home, other, proxy]);
    let replies = client.receive(mesh, seconds(6));
    mesh.servers.iter_mut().for_each(|server| server.isolated = false);
    mesh.run(seconds(4));
    let balances = Plain::at(mesh, proxy).ask(mesh, "MGET a b");
    let result = replies.strip_prefix("OK; QUEUED; QUEUED; ").map(str::to_owned);
    assert!(
        balances == "[0 10]" || balances == "[10 0]" && result.is_none(),
        "after {hops} hops: {replies}, {balances}"
    );
    assert_nothing_is_left(mesh);
    result
}

const HOPS: usize = 24;

#[test]
fn a_transfer_is_whole_or_absent_whenever_a_primary_or_the_proxy_is_cut_off() {
    let (mesh, _) = &mut groups();
    let cases = (0..HOPS).flat_map(|hops| [0, 1, 2].map(|victim| (hops, victim)));
    for (hops, victim) in squall_testkit::sample(7, cases) {
        disturbed_transfer(mesh, hops, |mesh, nodes| mesh.isolate(nodes[victim]));
    }
    assert_eq!(
        disturbed_transfer(mesh, HOPS, |mesh, nodes| mesh.isolate(nodes[0])).as_deref(),
        Some("[0 10]")
    );
    let full_syncs = (0..6).map(|at| mesh.info(at, "sync_full").parse::<u64>().expect("a number"));
    assert!(full_syncs.sum::<u64>() <= 4, "the former primaries were rewound");
}

#[test]
fn a_planned_failover_in_any_round_closes_no_connection() {
    let (mesh, _) = &mut groups();
    let cases = (0..HOPS).flat_map(|hops| [0, 1].map(|shard| (hops, shard)));
    for (hops, shard) in squall_testkit::sample(5, cases) {
        let result = disturbed_transfer(mesh, hops, |mesh, nodes| {
            mesh.another_client(nodes[shard]);
            mesh.send(nodes[shard], &["FAILOVER"]);
            mesh.run(Nanos::ZERO);
        });
        assert_eq!(result.as_deref(), Some("[0 10]"), "after {hops} hops at shard {shard}");
    }
}
