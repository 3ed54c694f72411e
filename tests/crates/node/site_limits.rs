//! Sites that are apart for longer than `site-log-max-size` lasts.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_generations::overflow_log;
use crate::sites::{assert_at_rest, assert_says, flat, heal, say, sites, start, start_as};

const LIMIT: u64 = 1 << 20;

pub fn limited(count: usize) -> Mesh {
    let mut mesh = sites(count);
    (0..count).for_each(|at| _ = say(&mut mesh, at, &format!("CONFIG SET site-log-max-size {LIMIT}")));
    mesh.run(seconds(5));
    mesh
}

pub fn figure(mesh: &mut Mesh, at: usize, field: &str) -> u64 {
    mesh.info(at, field).parse().expect("a number")
}

/// A write that meets the limit waits until a silent site counts as away.
pub fn late_reply(mesh: &mut Mesh, at: usize) -> String {
    for _ in 0..35 {
        if let Some(reply) = mesh.reply(at) {
            return flat(&reply);
        }
        mesh.run(Nanos::from_millis(100));
    }
    panic!("no reply");
}

/// Runs a command for each of `count` numbers, which is `n` in it. The limit holds meanwhile.
pub fn repeat(mesh: &mut Mesh, at: usize, count: usize, command: &str) {
    for first in (0..count).step_by(count.min(400)) {
        let script =
            format!("for n = {first}, {first} + math.min({count}, 400) - 1 do redis.call({command}) end");
        mesh.send(at, &["EVAL", &script, "0"]);
        mesh.run(Nanos::from_millis(100));
        assert_eq!(late_reply(mesh, at), "nil");
        let used = figure(mesh, at, "site_log_bytes") + figure(mesh, at, "site_version_bytes");
        assert!(used <= figure(mesh, at, "site_log_max_bytes"), "{used}");
    }
}

pub fn reconcile(mesh: &mut Mesh) {
    (0..10).for_each(|_| heal(mesh));
}

#[test]
fn a_small_key_takes_at_most_200_bytes_of_versions() {
    for command in [
        "'SET', 'session:' .. n, 'x', 'EX', 1000",
        "'HSET', 'user:' .. n, 'name', 'x'",
        "'INCR', 'count:' .. n",
        "'SADD', 'tags:' .. n, 'x'",
    ] {
        let mesh = &mut sites(2);
        mesh.isolate(B);
        repeat(mesh, A, 6_000, command);
        let bytes = figure(mesh, A, "site_version_bytes") / figure(mesh, A, "site_versions");
        assert!((100..=200).contains(&bytes), "{command}: {bytes}");
    }
}

#[test]
fn a_site_with_more_versions_than_the_limit_gets_all_writes_of_the_other() {
    let mesh = &mut limited(2);
    say(mesh, A, "SET n 10; SET gone 1");
    heal(mesh);
    mesh.isolate(B);
    say(mesh, A, "INCR n; SET b-last a");
    mesh.run(seconds(1));
    say(mesh, B, "INCRBY n 100; DEL gone; RPUSH l b; MSET a-last 1 b-last b; INCR a-last");
    mesh.run(seconds(1));
    say(mesh, A, "SET a-last 7");
    repeat(mesh, A, 20_000, "'SET', 'a' .. n, n");
    assert!(figure(mesh, A, "site_overflow_bytes") > LIMIT);
    mesh.servers[B].isolated = false;
    // Both take writes all the time.
    for _ in 0..100 {
        [A, B].into_iter().for_each(|at| assert!(say(mesh, at, "INCR n").parse::<u64>().is_ok()));
        mesh.run(Nanos::from_millis(30));
    }
    reconcile(mesh);
    start(mesh, B, 2);
    heal(mesh);
    assert_eq!(
        [say(mesh, A, "MGET n gone a4999 a-last b-last"), say(mesh, A, "LRANGE l 0 -1")],
        ["311 nil 4999 7 b", "b"]
    );
    assert_at_rest(mesh, &[A, B]);
}

#[test]
#[ignore = "slow"]
fn sites_whose_logs_have_both_overflowed_reconcile_by_key() {
    let mesh = &mut limited(2);
    // The site that reconciles has a replica, which has to arrive at the same.
    start_as(mesh, C, "nyc", &[A]);
    say(mesh, C, &format!("REPLICAOF host {}", port(B)));
    say(
        mesh,
        A,
        "MSET same 0 a-sets 0 b-sets 0 a-deletes 0 b-deletes 0 a-last 0 b-last 0 outlasts 0 a-counts 1 b-counts 1",
    );
    say(mesh, A, "HSET h old 0; RPUSH l x; FT.CREATE old SCHEMA t TAG");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, B, "SET a-last b; SET outlasts b; HSET h both b b 1; SADD s b; FT.DROPINDEX old");
    mesh.run(seconds(1));
    say(
        mesh,
        A,
        "MSET a-sets a a-last a b-last a; DEL a-deletes outlasts; INCR a-counts; HSET h both a a 1; SADD s a",
    );
    mesh.run(seconds(1));
    say(
        mesh,
        B,
        "MSET b-sets b b-last b; DEL b-deletes; INCR b-counts; RPUSH l y; EXPIRE l 1000; FT.CREATE new SCHEMA t TAG",
    );
    repeat(mesh, A, 12_000, "'SET', 'a' .. n, string.rep('x', 100)");
    repeat(mesh, B, 12_000, "'HSET', 'b' .. n, 't', n, 'more', string.rep('x', 100)");
    // What a site knows of its changes outlasts a restart.
    say(mesh, B, "BGREWRITEAOF");
    mesh.run(seconds(1));
    start(mesh, B, 2);
    mesh.servers[A].isolated = false;
    for n in 0..100 {
        assert_eq!(
            [(A, 'a'), (B, 'b')].map(|(at, name)| say(mesh, at, &format!("SET late-{name}{n} 1"))),
            ["OK"; 2]
        );
        assert_eq!(say(mesh, B, "MGET b-sets b-deletes"), "b nil", "a site never loses sight of its writes");
        mesh.run(Nanos::from_millis(50));
    }
    reconcile(mesh);
    let reconciled = [A, B].map(|at| mesh.has_logged(at, "has reconciled its keys"));
    assert_eq!(reconciled, [false, true], "{:#?}", [A, B].map(|at| &mesh.servers[at].logs));
    assert_eq!(mesh.digest(C), mesh.digest(B));
    start(mesh, B, 2);
    heal(mesh);
    for (read, expected) in [
        (
            "MGET same a-sets b-sets a-deletes b-deletes a-last b-last outlasts a-counts b-counts",
            "0 a b nil nil a b b 2 2",
        ),
        ("HMGET h old both a b", "0 a 1 1"),
        ("SCARD s", "2"),
        ("LRANGE l 0 -1", "x y"),
        ("PERSIST l", "1"),
        ("FT._LIST", "new"),
        ("FT.SEARCH new @t:{7} NOCONTENT", "1 b7"),
        ("DBSIZE", "24211"),
    ] {
        assert_eq!(say(mesh, A, read), expected, "{read}");
    }
    heal(mesh);
    assert_at_rest(mesh, &[A, B, C]);
    assert_eq!([A, B, C].map(|at| figure(mesh, at, "site_changed_keys")), [0; 3]);
}

#[test]
fn long_lists_interleave() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    for round in 0..15 {
        repeat(mesh, A, 100, &format!("'RPUSH', 'l', {round} * 200 + n"));
        repeat(mesh, B, 100, &format!("'RPUSH', 'l', {round} * 200 + 100 + n"));
    }
    reconcile(mesh);
    say(mesh, B, "LREM l 1 700; LSET l 2000 x; LPOP l 600; RPOP l 600");
    heal(mesh);
    let expected =
        (600..2_400).filter(|n| *n != 700).map(|n| if n == 2_001 { "x".to_owned() } else { n.to_string() });
    assert_eq!(say(mesh, A, "LRANGE l 0 -1"), expected.collect::<Vec<_>>().join(" "));
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn edits_stay_within_the_limit_too() {
    let mesh = &mut limited(2);
    say(mesh, A, "TS.CREATE t; JSON.SET j $ {}");
    heal(mesh);
    mesh.isolate(B);
    say(mesh, B, "TS.ADD t 1000000 1; JSON.SET j $.b 1");
    for n in 1..=100 {
        mesh.send(
            A,
            &["EVAL", &format!("for i = 0, 399 do redis.call('TS.ADD', 't', {n} * 400 + i, 1) end"), "0"],
        );
        mesh.run(Nanos::from_millis(300));
        // Versions may exceed it for two seconds.
        assert!(figure(mesh, A, "site_version_bytes") < LIMIT * 3 / 2);
    }
    say(mesh, A, "JSON.SET j $.a 1");
    reconcile(mesh);
    assert_says(mesh, A, "TS.INFO t", "totalSamples 40001");
    assert_eq!(say(mesh, A, "JSON.OBJLEN j"), "2");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn two_sites_go_on_merging_while_the_third_is_away_for_too_long() {
    let mesh = &mut limited(3);
    mesh.isolate(C);
    say(mesh, C, "INCR n");
    for round in 0..25 {
        repeat(mesh, A, 400, &format!("'SET', 'a{round}-' .. n, n"));
        repeat(mesh, B, 400, &format!("'SET', 'b{round}-' .. n, n"));
        [A, B].into_iter().for_each(|at| _ = say(mesh, at, "INCR n"));
    }
    assert_eq!([say(mesh, A, "GET n"), say(mesh, B, "DBSIZE")], ["50", "20001"]);
    assert_eq!([A, B].map(|at| figure(mesh, at, "site_copies")), [0; 2]);
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET n"), "51");
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn connected_sites_lose_no_increment_when_their_edits_fill_the_limit() {
    let mesh = &mut limited(4);
    say(mesh, A, r#"JSON.SET j $ {"n":0}"#);
    heal(mesh);
    mesh.isolate(3);
    let script = "for i = 1, 20 do redis.call('JSON.NUMINCRBY', 'j', '$.n', 1) end redis.call('INCR', 'n')";
    for _ in 0..300 {
        [A, B, C].into_iter().for_each(|at| mesh.send(at, &["EVAL", script, "0"]));
        mesh.run(Nanos::from_millis(100));
        assert!([A, B, C].into_iter().all(|at| figure(mesh, at, "site_version_bytes") < LIMIT * 2));
    }
    assert_eq!([A, B, C].map(|at| figure(mesh, at, "site_copies")), [0; 3]);
    reconcile(mesh);
    assert_eq!([say(mesh, A, "GET n"), say(mesh, A, "JSON.GET j")], ["900", r#"{"n":18000}"#]);
    assert_at_rest(mesh, &[A, B, C, 3]);
}

#[test]
fn three_sites_that_were_all_apart_keep_the_keys_of_each() {
    let mesh = &mut limited(3);
    [A, B].into_iter().for_each(|at| mesh.isolate(at));
    for at in [A, B, C] {
        say(mesh, at, &format!("SET last {at}"));
        repeat(mesh, at, 10_000, &format!("'SET', '{at}-' .. n, string.rep('x', 100)"));
    }
    mesh.servers.iter_mut().for_each(|server| server.isolated = false);
    mesh.run(seconds(1));
    assert_says(mesh, A, "SITES", "has parted from this site");
    reconcile(mesh);
    assert_eq!([say(mesh, A, "DBSIZE"), say(mesh, A, "GET last")], ["30001", "2"]);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn two_sites_with_whole_logs_lose_no_increment_to_one_that_has_dropped_versions() {
    let mesh = &mut limited(3);
    mesh.isolate(C);
    [A, B, C].into_iter().for_each(|at| _ = say(mesh, at, &format!("INCR n; RPUSH l {at}")));
    repeat(mesh, C, 16_000, "'SET', 'c' .. n, n");
    repeat(mesh, C, 16_000, "'ZINCRBY', 'z', 0.1, 'm'");
    mesh.servers[C].isolated = false;
    for _ in 0..100 {
        [A, B, C].into_iter().for_each(|at| assert!(say(mesh, at, "INCR n").parse::<u64>().is_ok()));
        mesh.run(Nanos::from_millis(100));
    }
    reconcile(mesh);
    assert_eq!(
        [say(mesh, A, "GET n"), say(mesh, A, "LLEN l"), say(mesh, A, "DBSIZE")],
        ["303", "3", "16003"]
    );
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn writes_travel_both_ways_while_the_logs_keep_overflowing() {
    let mesh = &mut sites(2);
    [A, B].into_iter().for_each(|at| _ = say(mesh, at, "CONFIG SET site-log-max-size 16kb"));
    let longer_than_the_log = "x".repeat(20_000);
    for n in 0..300 {
        [A, B].into_iter().for_each(|at| _ = say(mesh, at, &format!("SET {at}-{n} {longer_than_the_log}")));
        mesh.run(Nanos::from_millis(100));
    }
    assert_eq!([A, B].map(|at| say(mesh, at, "EXISTS 0-50 1-50")), ["2"; 2]);
    reconcile(mesh);
    assert_eq!(say(mesh, A, "DBSIZE"), "600");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_consumer_group_keeps_its_place_in_a_full_sync() {
    let mesh = &mut limited(2);
    say(mesh, A, "XADD s 1 f v; XADD s 2 f v; XGROUP CREATE s g 0");
    heal(mesh);
    mesh.isolate(B);
    say(mesh, B, "XADD s 4 f v; XREADGROUP GROUP g c STREAMS s >; XACK s g 1 4");
    say(mesh, A, "XADD s 3 f v; XADD s 5 f v");
    repeat(mesh, A, 2_000, "'SET', 'a', string.rep('x', 1000)");
    reconcile(mesh);
    assert_eq!(figure(mesh, B, "site_copies"), 1);
    start(mesh, B, 2);
    heal(mesh);
    assert_eq!(say(mesh, B, "XREADGROUP GROUP g c STREAMS s 0"), "s 2-0 f v");
    assert_eq!(say(mesh, B, "XREADGROUP GROUP g c STREAMS s >"), "s 3-0 f v 5-0 f v");
}

#[test]
fn a_rebased_delete_leaves_the_elements_that_its_site_had_not_seen() {
    let mesh = &mut limited(2);
    say(mesh, A, "SADD s old; HSET h old 1; ZADD z 1 old; RPUSH l old; SADD gone old; SADD t old");
    heal(mesh);
    mesh.isolate(B);
    say(mesh, B, "SADD s own; DEL s h gone t; UNLINK z l");
    say(mesh, A, "SADD s new; HSET h new 1; ZADD z 2 new; RPUSH l new; EXPIRE s 900; DEL t; HSET t new 1");
    repeat(mesh, A, 20_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    reconcile(mesh);
    let reads =
        ["SMEMBERS s", "HKEYS h", "ZRANGE z 0 -1", "LRANGE l 0 -1", "HKEYS t", "EXISTS gone", "PERSIST s"];
    assert_eq!(reads.map(|read| say(mesh, B, read)), ["new", "new", "new", "new", "new", "0", "1"]);
    heal(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_slow_full_sync_completes_while_any_site_fills_its_log() {
    for busy in [A, B, C] {
        let mesh = &mut limited(3);
        [A, B, C].into_iter().for_each(|at| _ = say(mesh, at, "CONFIG SET site-log-max-size 64kb"));
        mesh.isolate(B);
        for key in 0..30 {
            let noise = "local t = {} for n = 1, 1250 do t[n] = redis.sha1hex(ARGV[1] .. '-' .. n) end";
            let script = format!("{noise} redis.call('SET', ARGV[1], table.concat(t))");
            mesh.send(A, &["EVAL", &script, "0", &key.to_string()]);
            mesh.run(Nanos::from_millis(200));
        }
        mesh.servers[B].isolated = false;
        // At 50 kB a second the dataset takes half a minute, and the writes fill a log in seven seconds.
        let write =
            ["EVAL", "redis.call('SET', 'k', string.rep('x', 1000)) return redis.call('INCR', 'n')", "0"];
        let (mut reply, mut count) = (mesh.ask(busy, &write), 0);
        for _ in 0..600 {
            mesh.wait(Nanos::from_millis(90));
            (0..10).for_each(|_| _ = mesh.step(500));
            if reply.take().or_else(|| mesh.reply(busy)).is_some() {
                (reply, count) = (mesh.ask(busy, &write), count + 1);
            }
        }
        let lines = mesh.servers.iter().flat_map(|server| &server.logs);
        let syncs = lines.filter(|line| line.contains("nyc gets this site's dataset")).count();
        assert_eq!(syncs, 2, "{busy}: one to join, and this one: {:#?}", mesh.servers[B].logs);
        assert!(count > 200, "{busy}: {count}");
        reconcile(mesh);
        assert_eq!(say(mesh, B, "GET n"), (count + 1).to_string());
        assert_at_rest(mesh, &[A, B, C]);
    }
}

#[test]
fn a_site_whose_disk_hangs_stops_taking_the_writes_of_others() {
    let mesh = &mut sites(2);
    mesh.servers[B].hold_disk = true;
    say(mesh, A, "SET k 1");
    mesh.run(seconds(3));
    let value = "v".repeat(1 << 20);
    for _ in 0..120 {
        mesh.call(A, &["SET", "k", &value]);
        mesh.run(Nanos::from_millis(100));
    }
    for field in ["aof_buffer_length", "site_log_bytes", "total_net_repl_input_bytes"] {
        let bytes = figure(mesh, B, field);
        assert!(bytes < 70 << 20, "{field}: {bytes}");
    }
    assert_says(mesh, A, "SITES", "does not answer");
    mesh.servers[B].hold_disk = false;
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn two_pairs_of_sites_come_together_while_all_of_them_write() {
    let (mesh, all) = (&mut limited(4), [A, B, C, 3]);
    mesh.divide(Some(C));
    for at in [A, C] {
        repeat(mesh, at, 2_000, &format!("'SET', 'filler{at}', string.rep('x', 1000)"));
    }
    mesh.divide(None);
    for n in 0..1_000 {
        all.into_iter().for_each(|at| mesh.send(at, &["SET", &format!("{at}-{n}"), "1"]));
        mesh.wait(Nanos::from_millis(30));
        mesh.step(usize::MAX);
    }
    assert_eq!(all.map(|at| say(mesh, at, "EXISTS 0-950 1-950 2-950 3-950")), ["4"; 4]);
    reconcile(mesh);
    assert_eq!(all.map(|at| figure(mesh, at, "site_copies")), [1; 4], "one fork is enough");
    assert_eq!(say(mesh, A, "DBSIZE"), "4002");
    assert_at_rest(mesh, &all);
}

#[test]
fn a_burst_of_edits_waits_at_the_limit_although_no_site_is_connected() {
    let mesh = &mut limited(2);
    mesh.isolate(B);
    mesh.run(seconds(6));
    let script = "for n = 1, 200 do redis.call('ZINCRBY', 'edited', 0.1, 'm') end";
    // No time passes, so no tick drops versions. These requests would take three times the limit.
    let has_to_wait = (0..80).any(|_| mesh.try_call(A, &["EVAL", script, "0"]).is_none());
    assert!(has_to_wait);
    mesh.run(Nanos::from_millis(300));
    assert!(mesh.reply(A).is_some());
    assert!(figure(mesh, A, "site_version_bytes") < LIMIT);
}

#[test]
fn expired_keys_that_make_room_stop_at_the_limit() {
    let mesh = &mut limited(2);
    mesh.isolate(B);
    repeat(mesh, A, 3_200, "'SET', 'session:' .. n, string.rep('x', 1000), 'PX', 100");
    mesh.run(seconds(6));
    say(mesh, A, "CONFIG SET maxmemory 1mb");
    for _ in 0..40 {
        let bytes = figure(mesh, A, "site_version_bytes");
        assert!(bytes < LIMIT + LIMIT / 4, "{bytes}");
        mesh.run(Nanos::from_millis(25));
    }
    assert!(figure(mesh, A, "expired_keys") > 1_000);
}

/// Deleting them would only move their values into the versions, which are over their limit.
#[test]
fn no_expired_keys_make_room_under_backpressure() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    repeat(mesh, A, 3_200, "'SET', 'session:' .. n, string.rep('x', 1000), 'PX', 100");
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    // After a start, the site keeps all versions until the other one has had time to connect.
    start(mesh, A, 2);
    say(mesh, A, "CONFIG SET site-log-max-size 1mb");
    let bytes = figure(mesh, A, "site_version_bytes");
    assert!(bytes > LIMIT, "{bytes}");
    say(mesh, A, "CONFIG SET maxmemory 1mb");
    mesh.run(seconds(2));
    assert_eq!(figure(mesh, A, "site_version_bytes"), bytes);
    mesh.run(seconds(8));
    assert!(figure(mesh, A, "expired_keys") > 1_000);
}

/// Delivers everything once a millisecond, and stops as soon as the condition holds.
#[track_caller]
fn step_until(mesh: &mut Mesh, is_so: impl Fn(&Mesh) -> bool) {
    for _ in 0..30_000 {
        if is_so(mesh) {
            return;
        }
        mesh.step(usize::MAX);
    }
    panic!("{:#?}", Vec::from_iter(mesh.servers.iter().map(|server| &server.logs)));
}

/// A fork from the dataset of `A` would leave that of `C` out. Among distant sites such forks can follow each other for ever.
#[test]
fn a_fork_unites_the_two_of_three_datasets_that_have_parted() {
    const FORK: &str = "has reconciled its keys";
    let mesh = &mut limited(3);
    [A, B].into_iter().for_each(|at| mesh.isolate(at));
    mesh.run(seconds(6));
    for at in [A, B, C] {
        repeat(mesh, at, 8_000, &format!("'ZINCRBY', 'edited{at}', 0.1, 'm'"));
        overflow_log(mesh, at);
    }
    // `C` forks from the dataset of `A`, which does not get the result.
    mesh.servers[A].isolated = false;
    step_until(mesh, |mesh| mesh.has_logged(C, FORK));
    mesh.isolate(C);
    reconcile(mesh);
    let forks = |at: usize| mesh.servers[at].logs.iter().filter(|line| line.contains(FORK)).count();
    assert_eq!([A, B, C].map(forks).iter().sum::<usize>(), 2, "{:?}", [A, B, C].map(forks));
    assert_eq!(say(mesh, A, "DBSIZE"), "6");
    assert_at_rest(mesh, &[A, B, C]);
}
