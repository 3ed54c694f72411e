//! Keys that expire at one site while another one prolongs them, and the writes that are on their way meanwhile.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_limits::{figure, limited, reconcile, repeat};
use crate::sites::{assert_at_rest, heal, say, sites, start, start_as};

#[test]
fn a_prolonged_key_that_expires_on_the_word_of_a_second_primary_comes_back() {
    let mesh = &mut sites(2);
    start_as(mesh, C, "nyc", &[A]);
    say(mesh, C, &format!("REPLICAOF host {}", port(B)));
    heal(mesh);
    say(mesh, A, "SET session v EX 3; SET reused old EX 3");
    mesh.run(seconds(1));
    mesh.isolate(C);
    say(mesh, C, "REPLICAOF NO ONE; EXPIRE session 600; PERSIST reused");
    mesh.servers[B].disk.files.retain(|name, _| !name.contains("decisions"));
    start(mesh, B, 2);
    mesh.run(seconds(5));
    assert_eq!(say(mesh, A, "DBSIZE"), "0");
    say(mesh, A, "SET reused new");
    mesh.isolate(B);
    say(mesh, A, &format!("CONFIG SET site-peers nyc=host:{}", port(C)));
    mesh.servers[C].isolated = false;
    mesh.run(seconds(8));
    assert_eq!(say(mesh, A, "MGET session reused"), "v new");
    assert_at_rest(mesh, &[A, C]);
}

/// `A` prolongs keys, which expire at `B`. The site `full` overflows its log before they meet again.
fn prolong_apart(keys: &[&str], before: &str, expired: &str, full: Option<usize>) -> Mesh {
    let mut whole = limited(2);
    let mesh = &mut whole;
    say(mesh, A, before);
    keys.iter().for_each(|key| _ = say(mesh, A, &format!("EXPIRE {key} 4")));
    heal(mesh);
    mesh.isolate(A);
    keys.iter().for_each(|key| _ = say(mesh, A, &format!("EXPIRE {key} 600")));
    mesh.run(seconds(4));
    say(mesh, B, expired);
    if let Some(at) = full {
        repeat(mesh, at, 2_000, "'SET', 'filler', string.rep('x', 1000)");
    }
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    whole
}

#[test]
fn a_prolonged_key_keeps_its_elements_where_another_site_has_begun_it_anew() {
    for full in [None, Some(A), Some(B)] {
        let mesh = &mut prolong_apart(
            &["h", "l", "n", "p", "j"],
            r#"HSET h a 1 b 1; RPUSH l a; SET n 10; PFADD p a; JSON.SET j $ {"a":1}"#,
            r#"HSET h b 2; RPUSH l b; INCR n; PFADD p b; JSON.SET j $ {"b":2}"#,
            full,
        );
        let reads = ["HMGET h a b", "LRANGE l 0 -1", "GET n", "PFCOUNT p", "JSON.OBJLEN j"];
        assert_eq!(reads.map(|read| say(mesh, B, read)), ["1 2", "a b", "11", "2", "2"], "{full:?}");
        assert_eq!(figure(mesh, B, "site_reconciled_keys"), 0);
    }
}

#[test]
fn a_prolonged_key_that_a_full_site_has_deleted_comes_back() {
    for full in [None, Some(A), Some(B)] {
        let frees = "CONFIG SET maxmemory 1; SET other 1; CONFIG SET maxmemory 0";
        let mesh = &mut prolong_apart(&["session"], "SET session v", frees, full);
        assert_eq!(
            [say(mesh, B, "GET session"), mesh.info(B, "site_reconciled_keys")],
            ["v", "0"],
            "{full:?}"
        );
    }
}

#[test]
fn a_full_site_deletes_large_expired_keys_before_small_ones() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET session v EX 2");
    mesh.isolate(A);
    say(mesh, A, "PERSIST session");
    say(mesh, B, "SETRANGE large 2000000 x; EXPIRE large 1");
    mesh.run(seconds(3));
    assert_eq!(say(mesh, B, "CONFIG SET maxmemory 1mb; SET other 1"), "OK");
    heal(mesh);
    assert_eq!([say(mesh, B, "GET session"), mesh.info(A, "site_reconciled_keys")], ["v", "0"]);
}

#[test]
fn a_prolonged_key_comes_back_although_its_first_site_has_heard_of_the_expiry() {
    for (first, full) in [(A, C), (C, A)] {
        let mesh = &mut sites(3);
        say(mesh, first, "SET session v EX 3");
        mesh.isolate(B);
        say(mesh, B, "EXPIRE session 600");
        mesh.run(seconds(4));
        say(mesh, full, "CONFIG SET maxmemory 1; SET other 1; CONFIG SET maxmemory 0");
        mesh.run(seconds(1));
        mesh.isolate(full);
        mesh.servers[B].isolated = false;
        mesh.run(seconds(4));
        reconcile(mesh);
        assert_eq!(say(mesh, A, "GET session"), "v", "{first}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

/// `A` prolongs `k`, `B` finds it expired and begins it anew, and the two meet. The write `late` of `C` is on its way.
fn cancel_without(before: &str, late: &str, anew: &str) -> Mesh {
    cancel_with(before, late, "PING", anew)
}

#[test]
fn late_increments_reach_a_prolonged_key() {
    for (add, read) in
        [("INCRBY k #", "GET k"), ("HINCRBY k f #", "HGET k f"), ("ZINCRBY k # m", "ZSCORE k m")]
    {
        let [before, late, anew, after] = ["1", "10", "100", "1000"].map(|amount| add.replace('#', amount));
        for (also, first_to_meet) in [("", A), ("", B), ("; EXPIRE k 600", A), ("; EXPIRE k 600", B)] {
            let mesh = &mut cancel_without(&before, &format!("{late}; {late}{also}"), &anew);
            mesh.isolate(A + B - first_to_meet);
            say(mesh, A, &after);
            mesh.servers[C].isolated = false;
            mesh.run(seconds(2));
            say(mesh, C, &after);
            reconcile(mesh);
            let result = [say(mesh, B, read), mesh.info(B, "site_reconciled_keys")];
            assert_eq!(result, ["2121", "0"], "{add}{also} {first_to_meet}");
            assert_at_rest(mesh, &[A, B, C]);
        }
    }
}

#[test]
fn a_late_set_or_delete_replaces_the_old_part_of_a_counter() {
    for (late, sum) in [("SET k 20 KEEPTTL; INCR k", "121"), ("INCR k; DEL k; FLUSHALL", "100")] {
        let mesh = &mut cancel_without("SET k 5", late, "INCRBY k 100");
        reconcile(mesh);
        assert_eq!([say(mesh, B, "GET k"), mesh.info(B, "site_reconciled_keys")], [sum, "0"]);
        assert_at_rest(mesh, &[A, B, C]);
    }
}

/// Heals the partition so that `C` meets one site before the other, and returns the reply to `read`. Nothing is lost.
fn merged(mesh: &mut Mesh, first_to_meet: usize, read: &str) -> String {
    mesh.isolate(A + B - first_to_meet);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(2));
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
    assert_eq!(figure(mesh, A, "site_reconciled_keys"), 0, "{read}");
    say(mesh, B, read)
}

#[test]
#[ignore = "slow"]
fn late_deletes_and_edits_reach_a_prolonged_key() {
    let (document, anew) = (r#"JSON.SET k $ {"n":[1,2],"s":1}"#, r#"JSON.SET k $ {"b":1}"#);
    for (before, late, anew, read, expected) in [
        ("HSET k a 1 b 1", "HSET k a 2 new 1; HDEL k b", "HSET k c 1", "HMGET k a b c new", "2 nil 1 1"),
        ("HSET k a 5 b 1", "HDEL k a", "HINCRBY k a 1", "HMGET k a b", "1 1"),
        ("SET k 1", "INCRBYFLOAT k 0.5", "INCR k", "GET k", "2.5"),
        ("SET k 1.5", "", "INCRBYFLOAT k 0.25", "GET k", "1.75"),
        ("HSET k f 1.5", "HINCRBYFLOAT k f 2", "HINCRBYFLOAT k f 0.25", "HGET k f", "3.75"),
        ("SET k 1.5", "DEL k", "INCRBYFLOAT k 0.25", "GET k", "0.25"),
        ("SADD k a", "DEL k", "SADD k b", "SMEMBERS k", "b"),
        ("SADD k a", "FLUSHALL", "SADD k b", "SMEMBERS k", "b"),
        (
            "ZADD k 1 a 2 b",
            "ZPOPMIN k; ZINCRBY k 0.5 b",
            "ZADD k 3 c",
            "ZRANGE k 0 -1 WITHSCORES",
            "b 2.5 c 3",
        ),
        ("RPUSH k a b", "LPOP k; LSET k 0 x", "RPUSH k c", "LRANGE k 0 -1", "x c"),
        ("XADD k 1-1 f a", "DEL k", "XADD k 2-1 f b", "XRANGE k - +", "2-1 f b"),
        (
            document,
            "JSON.NUMINCRBY k $.n[0] 2; JSON.ARRPOP k $.n; JSON.DEL k $.s",
            anew,
            "JSON.GET k",
            r#"{"n":[3],"b":1}"#,
        ),
        ("TS.ADD k 1 1", "TS.ADD k 2 2", "TS.ADD k 3 3", "TS.RANGE k - +", "1 1 2 2 3 3"),
        ("BF.ADD k a", "BF.ADD k b", "BF.ADD k c", "BF.MEXISTS k a b c", "1 1 1"),
        (
            "CMS.INITBYDIM k 99 3; CMS.INCRBY k a 1",
            "CMS.INCRBY k a 10",
            "CMS.INITBYDIM k 99 3; CMS.INCRBY k a 100",
            "CMS.QUERY k a",
            "111",
        ),
        ("VADD k VALUES 2 1 0 a", "VADD k VALUES 2 0 1 b", "VADD k VALUES 2 1 1 c", "VCARD k", "3"),
        ("ARSET k 0 a x", "ARSET k 1 b", "ARSET k 2 c", "ARSCAN k 0 9", "0 a 1 b 2 c"),
        ("PFADD k a", "PFADD k b", "PFADD k c", "PFCOUNT k", "3"),
        ("SETBIT k 900 1", "SETBIT k 1 1", "SETBIT k 2 1", "BITCOUNT k", "3"),
        ("SETBIT k 9 1", "SETBIT k 1 1", "SETBIT k 2 1", "BITCOUNT k", "3"),
    ] {
        for first_to_meet in [A, B] {
            assert_eq!(
                merged(&mut cancel_without(before, late, anew), first_to_meet, read),
                expected,
                "{late}"
            );
        }
    }
}

/// The same where `A` also makes the write `own`, after `late`.
fn cancel_with(before: &str, late: &str, own: &str, anew: &str) -> Mesh {
    let mut whole = limited(3);
    let mesh = &mut whole;
    say(mesh, A, &format!("{before}; EXPIRE k 4"));
    heal(mesh);
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, C, late);
    mesh.run(Nanos::from_millis(10));
    say(mesh, A, &format!("{own}; EXPIRE k 600"));
    mesh.run(seconds(4));
    say(mesh, B, anew);
    mesh.servers[A].isolated = false;
    mesh.run(seconds(2));
    whole
}

#[test]
#[ignore = "slow"]
fn a_key_that_is_changed_as_it_is_prolonged_keeps_the_writes_of_all_sites() {
    for (add, count) in [
        ("HSET k # 1", "HLEN k"),
        ("HINCRBY k f 1", "HGET k f"),
        ("SADD k #", "SCARD k"),
        ("ZADD k 1 #", "ZCARD k"),
        ("RPUSH k #", "LLEN k"),
        ("XADD k * f #", "XLEN k"),
        ("INCR k", "GET k"),
        ("PFADD k #", "PFCOUNT k"),
        ("SETBIT k 90# 1", "BITCOUNT k"),
        ("SETBIT k # 1", "BITCOUNT k"),
        (r#"JSON.MERGE k $ {"m#":1}"#, "JSON.OBJLEN k"),
        ("TS.ADD k # 1", "EVAL return#redis.call('TS.RANGE','k','-','+') 0"),
        ("BF.ADD k #", "BF.CARD k"),
        ("VADD k VALUES 2 1 # e#", "VCARD k"),
        ("ARSET k # x", "ARCOUNT k"),
    ] {
        let [before, late, own, anew] = ["1", "2", "3", "4"].map(|n| add.replace('#', n));
        for first_to_meet in [A, B] {
            let mesh = &mut cancel_with(&before, &late, &own, &anew);
            assert_eq!(merged(mesh, first_to_meet, count), "4", "{add}");
        }
    }
}

#[test]
fn late_writes_change_only_the_values_that_their_site_had() {
    let late = "HSET k a 2 b 2 f 2; HINCRBY k a 10; HDEL k c f; HINCRBY k d 10";
    for first_to_meet in [A, B] {
        let mesh =
            &mut cancel_with("HSET k a 1 b 1 c 1 d 1 f 1 g 1", late, "HSET k b 3 c 3 d 3", "HSET k e 1");
        assert_eq!(merged(mesh, first_to_meet, "HMGET k a b c d e f g"), "12 3 3 3 1 nil 1");
    }
}

#[test]
fn a_site_that_learns_of_the_new_key_first_does_not_delete_the_prolonged_one() {
    for has_full_sync in [false, true] {
        let mesh = &mut limited(3);
        say(mesh, A, "HSET k a 1; EXPIRE k 4");
        heal(mesh);
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, A, "HSET k own 1; EXPIRE k 600");
        say(mesh, C, "HSET k late 1");
        mesh.run(seconds(4));
        if has_full_sync {
            repeat(mesh, B, 2_000, "'SET', 'filler', string.rep('x', 1000)");
            mesh.run(seconds(1));
        }
        say(mesh, B, "HSET k new 1");
        mesh.servers[C].isolated = false;
        mesh.run(seconds(4));
        assert_eq!(say(mesh, C, "HKEYS k"), "new");
        mesh.isolate(B);
        mesh.servers[A].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(merged(mesh, A, "HMGET k a own late new"), "1 1 1 1", "{has_full_sync}");
    }
}

#[test]
fn two_sites_that_find_a_prolonged_key_expired_lose_none_of_its_items() {
    for (add, early, late, count) in
        [("BF.ADD k", "", "BF.ADD k c", "BF.CARD k"), ("PFADD k", "PFADD k c", "", "PFCOUNT k")]
    {
        let mesh = &mut sites(3);
        say(mesh, A, &format!("{add} old; EXPIRE k 4"));
        heal(mesh);
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, A, &format!("PERSIST k; {add} a"));
        say(mesh, C, early);
        mesh.run(seconds(4));
        say(mesh, B, &format!("{add} b"));
        mesh.run(seconds(1));
        say(mesh, C, late);
        mesh.servers[A].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(merged(mesh, B, count), "4", "{add}");
    }
}

#[test]
fn a_late_edit_finds_its_item_among_those_from_before_and_after_the_expiry() {
    for first_to_meet in [A, B] {
        let mesh = &mut cancel_with(
            r#"JSON.SET k $ {"n":[1,2,3]}"#,
            "JSON.ARRINSERT k $.n 1 10; JSON.NUMINCRBY k $.n[1] 1; JSON.SET k $.n[0] 0; JSON.ARRPOP k $.n",
            "JSON.ARRAPPEND k $.n 4",
            "JSON.SET k $ {}",
        );
        say(mesh, A, "JSON.ARRAPPEND k $.n 5 6");
        say(mesh, B, "JSON.ARRPOP k $.n 2");
        assert_eq!(merged(mesh, first_to_meet, "JSON.GET k"), r#"{"n":[0,11,2,4,5,6]}"#);
    }
}

/// `B` begins `k` anew twice, and `A` has prolonged it both times.
fn cancel_twice(before: &str, late: &str, anew: [&str; 2]) -> Mesh {
    let mut mesh = cancel_without(before, late, anew[0]);
    say(&mut mesh, A, "EXPIRE k 4");
    mesh.isolate(A);
    say(&mut mesh, A, "EXPIRE k 600");
    mesh.run(seconds(5));
    say(&mut mesh, B, anew[1]);
    mesh.servers[A].isolated = false;
    mesh.run(seconds(2));
    mesh
}

#[test]
fn late_writes_reach_a_key_that_has_expired_twice() {
    let mesh = &mut cancel_twice("SET k 1", "INCRBY k 10; DEL k", ["INCRBY k 100", "INCRBY k 1000"]);
    assert_eq!(merged(mesh, A, "GET k"), "1100");
    let late = "JSON.ARRINSERT k $.n 1 10; JSON.NUMINCRBY k $.n[1] 1; JSON.ARRPOP k $.n 0";
    let mesh = &mut cancel_twice(r#"JSON.SET k $ {"n":[1,2]}"#, late, ["JSON.SET k $ {}"; 2]);
    assert_eq!(merged(mesh, A, "JSON.GET k"), r#"{"n":[11,2]}"#);
}

#[test]
fn a_late_value_keeps_the_concurrent_counters() {
    let mesh = &mut cancel_twice("SET k 1", "SET k 20 KEEPTTL", ["INCRBY k 100", "INCRBY k 1000"]);
    assert_eq!(merged(mesh, A, "GET k"), "1120");
    let mesh = &mut cancel_with("HSET k a 1", "HSET k n 20", "HINCRBY k n 100", "HSET k b 1");
    assert_eq!(merged(mesh, A, "HGET k n"), "120");
}

#[test]
fn a_value_that_replaces_an_expired_one_keeps_the_concurrent_counters() {
    for late in ["SET k 20", "SET k 5; MSET k 10; MULTI; SET k 15; SET k 19; EXEC; INCR k"] {
        let mesh = &mut cancel_twice("SET k 1", "", ["INCRBY k 100", "INCRBY k 1000"]);
        say(mesh, C, late);
        assert_eq!(merged(mesh, A, "GET k"), "1120", "{late}");
    }
}

#[test]
fn the_counters_of_two_sites_that_prolong_a_key_add_up() {
    let late = "HINCRBY k n 10; HINCRBY k n 10; EXPIRE k 600";
    for first_to_meet in [A, B] {
        let mesh = &mut sites(3);
        say(mesh, A, "HSET k a 1; EXPIRE k 4");
        heal(mesh);
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, C, late);
        say(mesh, A, "HINCRBY k n 100; EXPIRE k 600");
        mesh.run(seconds(4));
        say(mesh, B, "HSET k b 1");
        // `B` sends its delete to both, and passes nothing on.
        say(mesh, B, "CLIENT PAUSE 4000 WRITE");
        for at in [A, C] {
            mesh.servers[at].isolated = false;
            mesh.run(seconds(2));
            mesh.isolate(at);
        }
        assert_eq!([A, C].map(|at| say(mesh, at, "HMGET k b n")), ["1 100", "1 20"]);
        mesh.servers[A].isolated = false;
        assert_eq!(merged(mesh, first_to_meet, "HMGET k a b n"), "1 1 120");
    }
}

#[test]
fn a_site_that_has_lost_its_prolongation_gets_back_all_writes() {
    for loses_disk in [false, true] {
        let mesh = &mut sites(3);
        say(mesh, A, "HSET k n 1 gone 1; EXPIRE k 4");
        heal(mesh);
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, C, "HINCRBY k n 10; HDEL k gone");
        let files = if loses_disk { Default::default() } else { mesh.servers[A].disk.files.clone() };
        say(mesh, A, "EXPIRE k 600");
        mesh.run(seconds(4));
        say(mesh, B, "HINCRBY k n 100");
        mesh.servers[A].isolated = false;
        mesh.run(seconds(2));
        mesh.isolate(A);
        mesh.servers[A].disk.files = files;
        start(mesh, A, 3);
        mesh.servers[A].isolated = false;
        assert_eq!(merged(mesh, if loses_disk { B } else { A }, "HMGET k n gone"), "111 nil", "{loses_disk}");
    }
}

#[test]
fn a_prolonged_key_has_the_writes_that_come_in_one_run_with_the_delete() {
    let mesh = &mut sites(2);
    say(mesh, A, "HSET k a 1; EXPIRE k 6; ZADD z 0 m");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "EXPIRE k 600");
    // Batches merge in runs after many edits that come late.
    [(B, 1), (A, 2_000)]
        .into_iter()
        .for_each(|(at, count)| repeat(mesh, at, count, "'ZINCRBY', 'z', 0.5, 'm'"));
    say(mesh, B, "HSET k late 1");
    mesh.run(seconds(5));
    say(mesh, B, "HSET k new 1");
    reconcile(mesh);
    assert_eq!(say(mesh, B, "HMGET k a late new"), "1 1 1");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_late_delete_uncovers_concurrent_fields() {
    const D: usize = 3;
    for delete in ["HDEL k a f g", "DEL k"] {
        let mesh = &mut sites(4);
        say(mesh, A, "HSET k a 1; EXPIRE k 4");
        heal(mesh);
        mesh.isolate(D);
        say(mesh, D, "HSET k f hidden g too");
        mesh.run(Nanos::from_millis(10));
        say(mesh, A, "HSET k f shown g shown");
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, C, delete);
        say(mesh, A, "EXPIRE k 600");
        mesh.run(seconds(4));
        say(mesh, B, "HSET k b 1");
        mesh.servers[A].isolated = false;
        mesh.run(seconds(2));
        mesh.isolate(B);
        mesh.servers[D].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(merged(mesh, A, "HMGET k a b f g"), "nil 1 hidden too", "{delete}");
    }
}

#[test]
fn a_late_delete_takes_only_the_first_of_three_values() {
    let mesh = &mut cancel_twice("PFADD k a", "DEL k", ["PFADD k b", "PFADD k c"]);
    assert_eq!(merged(mesh, A, "PFCOUNT k"), "2");
}

#[test]
fn what_a_site_does_to_a_key_that_it_has_begun_anew_is_done_to_the_prolonged_one() {
    for (before, anew, read, expected) in [
        ("HSET k a 1", "HSET k b 1; DEL k", "EXISTS k", "0"),
        ("HSET k a 1", "HSET k b 1; HDEL k b; DEL k", "EXISTS k", "0"),
        ("HSET k a 1", "HSET k b 1; FLUSHALL", "EXISTS k", "0"),
        ("HSET k a 1", "SADD k b", "SMEMBERS k", "b"),
        ("HSET k a 1 t text", "HINCRBY k t 5", "HMGET k a t", "1 5"),
        ("HSET k a 1", "HSET k b 1; RENAME k other", "HKEYS k", "a"),
        ("SADD k a", "SADD k b; SPOP k 9", "SMEMBERS k", "a"),
        ("RPUSH k a", "RPUSH k b; LPOP k; RPUSH k c", "LRANGE k 0 -1", "a c"),
        ("ZADD k 1.5 a", "ZINCRBY k 1 a; ZINCRBY k 2 a", "ZSCORE k a", "4.5"),
        ("SETBIT k 1 1", "SETBIT k 2 1; SETBIT k 2 0; SETBIT k 3 1", "BITCOUNT k", "2"),
        ("SETBIT k 900 1", "SETBIT k 2 1; SETBIT k 2 0; SETBIT k 999 1; SETBIT k 3 1", "BITCOUNT k", "3"),
        (
            "XADD k 1-1 f a; XGROUP CREATE k g $",
            "XADD k 2-1 f b",
            "XREADGROUP GROUP g c STREAMS k >",
            "k 2-1 f b",
        ),
    ] {
        assert_eq!(say(&mut prolong_apart(&["k"], before, anew, None), B, read), expected, "{anew}");
    }
}

#[test]
fn a_key_that_is_prolonged_again_and_again_outlasts_the_expiry_at_a_site_that_is_away() {
    let mesh = &mut sites(3);
    say(mesh, A, "SET k 1 EX 2");
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, A, "EXPIRE k 8");
    mesh.run(seconds(3));
    say(mesh, B, "INCRBY k 10");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(say(mesh, A, "EXPIRE k 600; GET k"), "11");
    mesh.run(seconds(9));
    say(mesh, C, "INCRBY k 100");
    assert_eq!(merged(mesh, A, "GET k"), "111");
}

#[test]
fn a_prolonged_field_keeps_the_increments_of_all_sites() {
    let mesh = &mut sites(3);
    say(mesh, A, "HSETEX k EX 2 FIELDS 3 n 1 other 5 gone 1");
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, A, "HEXPIRE k 8 FIELDS 2 n other");
    say(mesh, C, "HINCRBY k n 1000");
    mesh.run(seconds(3));
    say(mesh, B, "HINCRBY k n 10");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(say(mesh, A, "HPERSIST k FIELDS 2 n other; HGET k n"), "11");
    mesh.run(seconds(9));
    say(mesh, C, "HINCRBY k n 100");
    assert_eq!(merged(mesh, A, "HMGET k n other gone"), "1111 5 nil");
}

#[test]
fn the_windows_of_a_limiter_do_not_add_up_after_a_partition() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    for at in [A, B].repeat(5) {
        assert_eq!(say(mesh, at, "INCR k; PEXPIRE k 1500; GET k"), "1");
        mesh.run(seconds(1));
    }
    say(mesh, A, "INCR k; PERSIST k");
    say(mesh, B, "PERSIST k");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET k"), "2");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_key_that_was_made_persistent_does_not_take_the_time_of_the_new_one() {
    for write in ["HSET k # 1", "SADD k #", "INCR k", "PFADD k #"] {
        let mesh = &mut sites(2);
        say(mesh, A, &format!("{}; EXPIRE k 4", write.replace('#', "old")));
        heal(mesh);
        mesh.isolate(A);
        say(mesh, A, "PERSIST k");
        mesh.run(seconds(4));
        say(mesh, B, &format!("{}; EXPIRE k 60", write.replace('#', "new")));
        reconcile(mesh);
        assert_eq!(say(mesh, B, "TTL k"), "-1", "{write}");
    }
}

#[test]
fn late_increments_are_added_after_a_restart() {
    for command in ["PING", "BGREWRITEAOF"] {
        let mesh = &mut cancel_without("SET k 1", "INCRBY k 10", "INCR k");
        say(mesh, A, command);
        mesh.run(seconds(1));
        start(mesh, A, 3);
        assert_eq!(merged(mesh, A, "GET k"), "12");
    }
}

#[test]
fn late_increments_that_come_with_a_full_sync_are_added_even_if_they_have_left_the_log() {
    for is_logged in [false, true] {
        let mesh = &mut limited(2);
        say(mesh, A, "SET k 1 EX 20");
        heal(mesh);
        mesh.isolate(A);
        say(mesh, A, "EXPIRE k 600");
        let overflow = |mesh: &mut Mesh| repeat(mesh, B, 2_000, "'SET', 'filler', string.rep('x', 1000)");
        overflow(mesh);
        say(mesh, B, "INCRBY k 10");
        mesh.run(seconds(20));
        say(mesh, B, "INCR k");
        if !is_logged {
            overflow(mesh);
        }
        reconcile(mesh);
        let result = [say(mesh, B, "GET k"), mesh.info(B, "site_reconciled_keys")];
        assert_eq!(result, ["12", "0"]);
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn a_key_that_has_expired_does_not_take_a_later_one_of_its_name() {
    for full in [None, Some(A), Some(B)] {
        let mesh = &mut limited(2);
        mesh.isolate(A);
        let writes = r#"INCR n; HSET h @ 1; RPUSH l @; JSON.SET j $ {"@":1}"#;
        say(mesh, A, &writes.replace('@', "old"));
        say(mesh, A, "EXPIRE n 1; EXPIRE h 1; EXPIRE l 1; EXPIRE j 1");
        mesh.run(seconds(2));
        say(mesh, B, &writes.replace('@', "new"));
        full.into_iter().for_each(|at| repeat(mesh, at, 2_000, "'SET', 'filler', string.rep('x', 1000)"));
        reconcile(mesh);
        let reads = ["GET n", "HKEYS h", "LRANGE l 0 -1", "JSON.OBJKEYS j", "TTL h"];
        assert_eq!(reads.map(|read| say(mesh, A, read)), ["1", "new", "new", "new", "-1"], "{full:?}");
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn a_field_that_has_expired_does_not_take_a_later_one_of_its_name() {
    for (full, first_is_slow) in [(None, false), (None, true), (Some(A), false), (Some(B), false)] {
        let mesh = &mut limited(2);
        say(mesh, A, "HSETEX last EX 2 FIELDS 1 f 1; EXPIRE last 900");
        mesh.isolate(A);
        say(mesh, A, "HINCRBY h a 1; HINCRBY h b 1; HSETEX h EX 1 FIELDS 1 c 1; HEXPIRE h 1 FIELDS 2 a b");
        say(mesh, A, "HPERSIST last FIELDS 1 f");
        mesh.run(seconds(3));
        say(mesh, B, "HINCRBY h a 10; HSET h b 10; HINCRBY h c 10; HDEL last other");
        full.into_iter().for_each(|at| repeat(mesh, at, 2_000, "'SET', 'filler', string.rep('x', 1000)"));
        if first_is_slow {
            say(mesh, A, "CLIENT PAUSE 4000 WRITE");
            heal(mesh);
            assert_eq!(say(mesh, B, "HSET h other 1; HMGET h a b c"), "10 10 10");
        }
        reconcile(mesh);
        assert_eq!(say(mesh, A, "HMGET h a b c"), "10 10 10", "{full:?}");
        assert!(say(mesh, B, "TTL last").starts_with('8'), "{full:?}");
        assert_at_rest(mesh, &[A, B]);
    }
}

/// Each command is sent to a hash whose last field has expired while the other site is away, and to a key that never
/// existed. No reply may differ.
#[test]
fn a_hash_without_live_fields_is_missing_for_every_command() {
    let commands = [
        "EXISTS $",
        "TYPE $",
        "PTTL $",
        "DUMP $",
        "OBJECT ENCODING $",
        "KEYS $",
        "SCAN 0 MATCH $ COUNT 1000",
        "GET $",
        "LLEN $",
        "DEL $",
        "EXPIRE $ 100",
        "RENAME $ other",
        "COPY $ copy",
        "MOVE $ 1",
        "SET $ v NX",
        "SET $ v XX",
        "SET $ v GET",
        "INCR $",
        "RPUSH $ a",
        "ZADD $ 1 a",
        "HSETNX $ f 2",
        "COPY source $",
    ];
    let mesh = &mut sites(2);
    say(mesh, A, "SET source v");
    heal(mesh);
    mesh.isolate(A);
    for (number, command) in commands.iter().enumerate() {
        say(mesh, A, &format!("HSETEX emptied:{number} PX 100 FIELDS 1 f 1"));
        mesh.run(seconds(1));
        let [at_emptied, at_missing] = ["emptied", "missing"]
            .map(|name| say(mesh, A, &command.replace('$', &format!("{name}:{number}"))));
        assert_eq!(at_emptied, at_missing, "{command}");
    }
    heal(mesh);
    mesh.run(seconds(5));
    assert_at_rest(mesh, &[A, B]);
}
