//! Many keys that expire together take little memory, and connected sites wait for each other instead of reconciling.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_limits::{figure, late_reply, limited, reconcile, repeat};
use crate::sites::{assert_at_rest, say, sites, start};

/// Runs until a site has no keys. Returns the most that its versions have taken meanwhile.
fn peak_until_empty(mesh: &mut Mesh, at: usize) -> u64 {
    let mut peak = 0;
    for _ in 0..2_000 {
        peak = peak.max(figure(mesh, at, "site_version_bytes"));
        if say(mesh, at, "DBSIZE") == "0" {
            return peak;
        }
        mesh.run(Nanos::from_millis(50));
    }
    panic!("{} keys do not expire", say(mesh, at, "DBSIZE"));
}

#[test]
fn keys_and_fields_that_expire_together_stay_far_below_the_limit() {
    for (count, command) in [
        (8_000, "'SET', 'quota:' .. n, 1, 'PXAT', DEADLINE"),
        (2_000, "'HSETEX', 'h', 'PXAT', DEADLINE, 'FIELDS', 1, n, 1"),
    ] {
        let mesh = &mut limited(2);
        let now_seconds: u64 =
            say(mesh, A, "TIME").split(' ').next().expect("seconds").parse().expect("a number");
        repeat(mesh, A, count, &command.replace("DEADLINE", &format!("'{}'", (now_seconds + 6) * 1_000)));
        mesh.run(seconds(1));
        let peak = peak_until_empty(mesh, A);
        assert!((1..figure(mesh, A, "site_log_max_bytes") / 2).contains(&peak), "{command}: {peak}");
        reconcile(mesh);
        assert_eq!(figure(mesh, A, "site_copies") + figure(mesh, B, "site_copies"), 0);
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn a_write_of_a_hash_with_many_expired_fields_removes_only_those_that_it_names() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    repeat(mesh, A, 2_000, "'HSETEX', 'open', 'EX', 1, 'FIELDS', 1, n, 7");
    repeat(mesh, A, 100, "'HSETEX', 'timed', 'EX', 1, 'FIELDS', 1, n, 7");
    repeat(mesh, A, 100, "'HSETEX', 'retyped', 'EX', 1, 'FIELDS', 1, n, 7");
    say(mesh, A, "EXPIRE timed 900");
    mesh.run(seconds(2));
    let bytes_before = figure(mesh, A, "site_version_bytes");
    assert_eq!(say(mesh, A, "HINCRBY open 5 1"), "1");
    assert_eq!([say(mesh, A, "HSETNX open 6 2"), say(mesh, A, "HDEL open 7")], ["1", "0"]);
    assert!(figure(mesh, A, "site_version_bytes") < bytes_before + 50_000);
    assert_eq!(say(mesh, A, "HMGET open 5 6"), "1 2");
    // A key whose fields have all expired is gone, and the next one of its name has no time.
    assert_eq!(say(mesh, A, "HINCRBY timed 5 1; TTL timed"), "-1");
    assert_eq!(say(mesh, A, "SADD retyped member"), "1");
    reconcile(mesh);
    mesh.run(seconds(10));
    assert_at_rest(mesh, &[A, B]);
    assert_eq!([say(mesh, B, "HLEN open"), say(mesh, B, "HLEN timed")], ["2", "1"]);
}

#[test]
fn an_expiry_takes_a_few_hundred_bytes_also_after_a_restart() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    repeat(mesh, A, 2_000, "'SET', 'session:' .. n, 'x', 'EX', 1");
    mesh.run(seconds(2));
    say(mesh, A, "CONFIG SET maxmemory 1; SET other 1");
    mesh.run(seconds(1));
    assert_eq!(say(mesh, A, "CONFIG SET maxmemory 0; DBSIZE"), "0");
    let bytes = figure(mesh, A, "site_version_bytes") / 2_000;
    assert!((150..=400).contains(&bytes), "{bytes}");
    say(mesh, A, "BGREWRITEAOF");
    mesh.run(seconds(1));
    start(mesh, A, 2);
    let bytes = figure(mesh, A, "site_version_bytes") / 2_000;
    assert!((150..=450).contains(&bytes), "{bytes}");
}

/// `B` merges for a moment every ten seconds.
#[test]
fn a_slow_site_is_waited_for_as_long_as_it_takes_batches() {
    let mesh = &mut sites(2);
    mesh.run(seconds(5));
    // Nothing moves between the sites meanwhile, so the log grows far beyond its later limit.
    for _ in 0..400 {
        mesh.ask(A, &["SET", "filler", &"x".repeat(10_000)]).expect("a reply");
    }
    mesh.ask(A, &["CONFIG", "SET", "site-log-max-size", "1mb"]).expect("a reply");
    // The link carries 100 kB a second. After 20 s, a site that took nothing would have been given up.
    for _ in 0..20_000 {
        mesh.step(100);
    }
    assert_eq!(mesh.ask(A, &["SET", "later", "1"]), None, "the write waits");
    reconcile(mesh);
    assert_eq!(late_reply(mesh, A), "OK");
    assert_eq!(figure(mesh, B, "site_copies"), 0);
}

#[test]
fn a_site_that_pauses_again_and_again_is_waited_for_with_one_warning() {
    let mesh = &mut limited(2);
    say(mesh, B, "CLIENT PAUSE 10000 WRITE");
    let mut rounds = 0;
    for _ in 0..40 {
        mesh.send(
            A,
            &["EVAL", "for n = 1, 100 do redis.call('SET', 'filler', string.rep('x', 1000)) end", "0"],
        );
        mesh.run(Nanos::from_millis(20));
        while mesh.reply(A).is_none() {
            mesh.run(seconds(10));
            say(mesh, B, "CLIENT PAUSE 10000 WRITE");
            rounds += 1;
        }
    }
    assert!(rounds > 2, "the writes have waited only {rounds} times");
    say(mesh, B, "CLIENT UNPAUSE");
    reconcile(mesh);
    assert_eq!(figure(mesh, B, "site_copies"), 0);
    let warnings = mesh.servers[A].logs.iter().filter(|line| line.contains("Writes wait")).count();
    assert_eq!(warnings, 1);
}

#[test]
fn a_link_that_breaks_for_a_moment_is_no_absence() {
    let mesh = &mut limited(2);
    let edits = "for n = 1, 2000 do redis.call('ZINCRBY', 'z', 0.5, 'm') end";
    say(mesh, A, "SET total 0");
    mesh.run(seconds(1));
    let peers = say(mesh, A, "CONFIG GET site-peers").replace("site-peers ", "");
    say(mesh, A, &format!("CONFIG SET site-peers nyc=host:{}", port(C)));
    mesh.run(Nanos::from_millis(200));
    say(mesh, B, "INCR total");
    for _ in 0..3 {
        mesh.send(A, &["EVAL", edits, "0"]);
        mesh.run(Nanos::from_millis(200));
        assert_eq!(late_reply(mesh, A), "nil");
    }
    mesh.run(Nanos::from_millis(500));
    say(mesh, A, &format!("CONFIG SET site-peers {peers}"));
    reconcile(mesh);
    assert_eq!([say(mesh, A, "GET total"), mesh.info(B, "site_copies")], ["1", "0"]);
}

#[test]
fn expired_fields_make_room_while_a_site_is_away() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    repeat(mesh, A, 400, "'HSETEX', n % 40, 'EX', 3, 'FIELDS', 1, n, string.rep('x', 10000)");
    assert!(say(mesh, A, "CONFIG SET maxmemory 3mb; INCR count").starts_with("OOM"));
    mesh.run(seconds(5));
    assert_eq!(say(mesh, A, "INCR count"), "1");
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_primary_that_starts_during_a_partition_keeps_its_versions_near_the_limit() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    start(mesh, A, 2);
    say(mesh, A, "CONFIG SET site-log-max-size 1mb");
    for _ in 0..20 {
        mesh.send(A, &["EVAL", "for n = 1, 1500 do redis.call('ZINCRBY', 'z', 0.1, 'm') end", "0"]);
        let is_answered = (0..40).any(|_| {
            mesh.run(Nanos::from_millis(200));
            mesh.reply(A).is_some()
        });
        assert!(is_answered);
        let bytes = figure(mesh, A, "site_version_bytes");
        assert!(bytes < 2 << 20, "{bytes}");
    }
}
