//! Only a reconciliation loses writes. It counts them at every site, and keeps the losing values.

use squall_clock::Nanos;
use squall_node::LOST_VALUES_FILE;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_generations::overflow_log;
use crate::site_limits::{figure, late_reply, limited, reconcile, repeat};
use crate::sites::{assert_at_rest, assert_says, heal, say, sites, start, start_as};

/// Feeds the file of a site to the plain server `C`, and returns the end of each name there with the reply to `read`.
pub fn lost_values(mesh: &mut Mesh, at: usize, read: impl Fn(&str) -> &'static str) -> Vec<String> {
    let file = mesh.servers[at].disk.files[LOST_VALUES_FILE].clone();
    mesh.send_raw(C, &file);
    mesh.run(seconds(1));
    let mut values: Vec<String> = Vec::new();
    for name in say(mesh, C, "KEYS lost:*").split_whitespace() {
        let end = name.splitn(4, ':').last().expect("it has parts");
        values.push(format!("{end} {}", say(mesh, C, &read(end).replace('@', name))));
    }
    values.sort();
    values
}

fn overflow_both_logs(mesh: &mut Mesh) {
    [A, B].into_iter().for_each(|at| repeat(mesh, at, 10_000, "'SET', 'same' .. n, string.rep('x', 100)"));
}

#[test]
fn both_sites_count_what_a_reconciliation_loses_and_one_keeps_the_values() {
    let mesh = &mut limited(2);
    say(mesh, A, "MSET n 0 equal 0 alone 0; RPUSH l a; SADD s old");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, B, "RPUSH l c; INCR equal; DEL s");
    mesh.run(seconds(1));
    say(mesh, A, "INCRBY n 100; RPUSH l b; INCR equal; INCR alone; SADD s new");
    mesh.run(seconds(1));
    say(mesh, B, "INCR n");
    overflow_both_logs(mesh);
    reconcile(mesh);
    assert_eq!([say(mesh, A, "MGET n equal alone"), say(mesh, A, "LRANGE l 0 -1")], ["1 1 1", "a b"]);
    for at in [A, B] {
        assert_eq!(figure(mesh, at, "site_reconciled_keys"), 4, "n, l, equal and s");
        assert!(mesh.has_logged(at, "keys may be lost"));
        assert_says(mesh, at, "SITES", "writes of 4 keys may be lost");
    }
    let read = |name: &str| if name.ends_with(":l") { "LRANGE @ 0 -1" } else { "GET @" };
    assert_eq!(lost_values(mesh, B, read), ["here:equal 1", "here:l a c", "there:n 100"]);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn the_file_is_bounded_and_keeps_the_newest_values() {
    let mesh = &mut limited(2);
    let old = format!("*2\r\n$4\r\nECHO\r\n$1048540\r\n{}\r\n", "x".repeat(1_048_540)).repeat(32);
    mesh.servers[B].disk.files.insert(LOST_VALUES_FILE.to_owned(), old.into());
    mesh.isolate(A);
    say(mesh, A, &format!("RPUSH l {}", "0123456789 ".repeat(300).trim_end()));
    (0..300).for_each(|n| _ = say(mesh, A, &format!("RPUSH l {n}")));
    mesh.run(seconds(1));
    say(mesh, B, "RPUSH l b");
    overflow_both_logs(mesh);
    reconcile(mesh);
    let file = &mesh.servers[B].disk.files[LOST_VALUES_FILE];
    assert!(
        (31 << 20..=32 << 20).contains(&(file.len() + 1_000)) && file.starts_with(b"*2\r\n"),
        "{}",
        file.len()
    );
    assert!(file.ends_with(b"REPLACE\r\n"));
}

/// Makes `B` lose its value of the key in a reconciliation.
fn lose_a_list(mesh: &mut Mesh, key: &str) {
    mesh.isolate(A);
    say(mesh, B, &format!("RPUSH {key} b"));
    mesh.run(seconds(1));
    say(mesh, A, &format!("RPUSH {key} a"));
    overflow_both_logs(mesh);
    reconcile(mesh);
}

#[test]
fn a_torn_command_hides_no_later_value_and_its_text_becomes_no_command() {
    let mesh = &mut limited(2);
    let whole = "*3\r\n$5\r\nRPUSH\r\n$17\r\nlost:1:0:here:old\r\n$1\r\nx\r\n";
    let torn = "*3\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n$900\r\n*1\r\n$8\r\nFLUSHALL\r\n";
    mesh.servers[B].disk.files.insert(LOST_VALUES_FILE.to_owned(), [whole, torn].concat().into());
    lose_a_list(mesh, "new");
    assert_eq!(lost_values(mesh, B, |_| "LRANGE @ 0 -1"), ["here:new b", "here:old x"]);
}

#[test]
fn a_later_loss_is_appended_without_reading_the_file() {
    let mesh = &mut limited(2);
    lose_a_list(mesh, "first");
    // A rewrite would remove these bytes as damage.
    let marked = vec![b'?'; mesh.servers[B].disk.files[LOST_VALUES_FILE].len()];
    mesh.servers[B].disk.files.insert(LOST_VALUES_FILE.to_owned(), marked.clone());
    lose_a_list(mesh, "second");
    let file = &mesh.servers[B].disk.files[LOST_VALUES_FILE];
    assert!(file.starts_with(&marked) && file.ends_with(b"REPLACE\r\n"));
}

#[test]
fn the_losses_of_many_slices_reach_the_file_in_one_update() {
    let mesh = &mut limited(2);
    mesh.isolate(A);
    repeat(mesh, A, 10_000, "'SET', 'key' .. n, string.rep('a', 100)");
    repeat(mesh, B, 10_000, "'SET', 'key' .. n, string.rep('b', 100)");
    reconcile(mesh);
    assert!(mesh.has_logged(B, "Writes of 10000 more keys may be lost"));
    assert_eq!(lost_values(mesh, B, |_| "STRLEN @").len(), 10_000);
}

/// `B` returns to a backup that is older than the backlog.
fn restore_old_backup(before: &str, since: &str, restored: &str) -> Mesh {
    let mut whole = sites(2);
    let mesh = &mut whole;
    say(mesh, A, &format!("CONFIG SET site-backlog-size 0; {before}"));
    heal(mesh);
    let backup = mesh.servers[B].disk.clone();
    say(mesh, A, since);
    heal(mesh);
    mesh.isolate(A);
    mesh.servers[B].disk = backup;
    start(mesh, B, 2);
    say(mesh, B, restored);
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    whole
}

#[test]
fn a_rebase_adds_to_the_keys_that_its_site_had_not_seen() {
    let writes = |n: u32| {
        format!(
            "TS.ADD t {n} 1; BF.ADD f {n}; SETBIT b {} 1; VADD v VALUES 2 1 {n} e{n}; PFADD p {n}; ARSET r {n} x; \
             JSON.MERGE j $ {{\"o\":{{\"m{n}\":1}}}}; INCR n; SADD s {n}; RPUSH l {n}",
            1_000 + n
        )
    };
    let since = format!("{}; {}; EXPIRE s 900", writes(1), writes(2));
    let mesh = &mut restore_old_backup("PFADD p 0", &since, &format!("{}; {}", writes(3), writes(4)));
    for (read, expected) in [
        ("TS.RANGE t - + AGGREGATION count 100", "0 4"),
        ("BF.MEXISTS f 1 2 3 4", "1 1 1 1"),
        ("BITCOUNT b", "4"),
        ("VCARD v", "4"),
        ("PFCOUNT p", "5"),
        ("ARCOUNT r", "4"),
        ("JSON.OBJLEN j $.o", "4"),
        ("GET n", "4"),
        ("SCARD s", "4"),
        ("PERSIST s", "1"),
        ("LLEN l", "4"),
    ] {
        assert_eq!(say(mesh, A, read), expected, "{read}");
    }
    assert_eq!(figure(mesh, A, "site_reconciled_keys"), 0);
}

#[test]
fn a_rebase_edits_no_other_item_and_keeps_what_it_replaces() {
    let mesh = &mut restore_old_backup(
        r#"JSON.SET j $ [{"id":1},{"id":2}]; SET k 0; SADD s old"#,
        r#"JSON.ARRAPPEND j $ {"id":3}; SET k a; SADD s new"#,
        "JSON.SET j $[0].paid true; SET k b; DEL s",
    );
    let reads = ["JSON.GET j", "GET k", "SMEMBERS s"];
    assert_eq!(reads.map(|read| say(mesh, A, read)), [r#"[{"id":1},{"id":2},{"id":3}]"#, "b", "new"]);
    assert_eq!([A, B].map(|at| figure(mesh, at, "site_reconciled_keys")), [3; 2]);
    let read = |name: &str| match name {
        "here:j" => "JSON.GET @",
        "there:s" => "SCARD @",
        _ => "GET @",
    };
    assert_eq!(
        lost_values(mesh, B, read),
        [r#"here:j [{"id":1,"paid":true},{"id":2}]"#, "there:k a", "there:s 2"]
    );
}

#[test]
fn connected_sites_lose_no_sample_to_one_that_is_away() {
    let mesh = &mut limited(3);
    say(mesh, A, "TS.CREATE busy");
    heal(mesh);
    mesh.isolate(C);
    for round in 0..300 {
        for at in [A, B] {
            let time = 2 * round + at;
            let script = format!(
                "redis.call('TS.ADD', 'window{}', {time}, 1) for n = 1, 30 do redis.call('TS.ADD', 'busy', {time} * 30 + n, 1) end",
                round / 5
            );
            mesh.send(at, &["EVAL", &script, "0"]);
        }
        mesh.run(Nanos::from_millis(50));
        assert!([A, B].into_iter().all(|at| figure(mesh, at, "site_version_bytes") < 1 << 20));
    }
    reconcile(mesh);
    (0..60).for_each(|window| assert_says(mesh, C, &format!("TS.INFO window{window}"), "totalSamples 10 "));
    assert_says(mesh, C, "TS.INFO busy", "totalSamples 18000 ");
    for field in ["site_copies", "site_reconciled_keys"] {
        assert_eq!([A, B].map(|at| figure(mesh, at, field)), [0; 2], "{field}");
    }
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn late_edits_of_a_hot_key_are_put_in_order_once_for_many() {
    let mesh = &mut sites(2);
    start_as(mesh, C, "nyc", &[A]);
    say(mesh, C, &format!("REPLICAOF host {}", port(B)));
    say(mesh, A, "ZADD z 0 m; SETRANGE s 99 a; JSON.SET j $ [0,{\"n\":0.5}]");
    heal(mesh);
    mesh.isolate(A);
    for n in 0..2_000 {
        for at in [A, B] {
            say(mesh, at, &format!("ZINCRBY z 0.{n} m; APPEND s {at}; JSON.NUMINCRBY j $[1].n 0.{at}{n}"));
        }
        mesh.run(Nanos::from_millis(1));
    }
    let changes = figure(mesh, B, "rdb_changes_since_last_save");
    reconcile(mesh);
    let changes = figure(mesh, B, "rdb_changes_since_last_save") - changes;
    assert!((6_000..7_500).contains(&changes), "each ordering counts as one more change: {changes}");
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn connected_sites_keep_writes_that_are_longer_than_their_logs() {
    let mesh = &mut limited(2);
    let script = "redis.call('SET', ARGV[1], string.rep('x', 1500000)) redis.call('INCR', 'n')";
    for _ in 0..5 {
        [A, B].into_iter().for_each(|at| mesh.send(at, &["EVAL", script, "0", &at.to_string()]));
        assert_eq!([A, B].map(|at| late_reply(mesh, at)), ["nil"; 2]);
    }
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET n"), "10");
    assert_eq!([A, B].map(|at| figure(mesh, at, "site_copies")), [0; 2]);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn writes_wait_for_a_slow_site_while_edits_fill_the_limit() {
    let mesh = &mut limited(2);
    say(mesh, B, "SET k b; CLIENT PAUSE 6000 WRITE");
    let script = "for n = 1, 8000 do redis.call('ZINCRBY', 'z', 0.1, 'm') end";
    mesh.call(A, &["EVAL", script, "0"]);
    assert_eq!([say(mesh, A, "GET k"), say(mesh, A, "PUBLISH channel message")], ["b", "0"]);
    assert_says(mesh, A, "SITES", "holds writes back");
    assert_eq!(mesh.try_call(A, &["INCR", "n"]), None);
    mesh.run(seconds(8));
    assert_eq!([say(mesh, B, "GET n"), mesh.info(B, "site_copies")], ["1", "0"]);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_site_that_stays_paused_piles_up_no_writes_and_is_waited_for_15_seconds() {
    let mesh = &mut limited(2);
    say(mesh, B, "CLIENT PAUSE 100000 WRITE");
    let script = "redis.call('SET', 'k', string.rep('x', 900000)) redis.call('INCR', 'n')";
    let mut waits = 0;
    for _ in 0..61 {
        if mesh.try_call(A, &["EVAL", script, "0"]).is_none() {
            waits += 1;
            mesh.run(seconds(15));
            assert_eq!(late_reply(mesh, A), "nil");
        }
        mesh.run(Nanos::from_millis(100));
    }
    assert!(figure(mesh, B, "total_net_repl_input_bytes") < 40 << 20);
    assert_eq!(waits, 3, "for its batches, and for each of two full syncs");
    say(mesh, B, "CLIENT UNPAUSE");
    reconcile(mesh);
    assert_eq!(say(mesh, B, "GET n"), "61");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_site_that_refuses_writes_keeps_a_request_that_passes_the_limit() {
    let edits = "for n = 1, 9000 do redis.call('ZINCRBY', 'z', 0.1, 'm') end";
    for script in ["redis.call('SET', 'k', string.rep('x', 1500000))", edits] {
        let mesh = &mut limited(2);
        mesh.isolate(A);
        for at in [A, B] {
            say(mesh, at, "CONFIG SET site-refuse-writes-at-risk yes; INCR n");
            mesh.call(at, &["EVAL", script, "0"]);
            mesh.run(seconds(5));
            assert_says(mesh, at, "INCR n", "MASTERDOWN");
        }
        reconcile(mesh);
        assert_at_rest(mesh, &[A, B]);
        assert_eq!([say(mesh, A, "INCR n"), mesh.info(A, "site_reconciled_keys")], ["3", "0"]);
    }
}

#[test]
fn a_rebase_adds_no_increment_of_an_expired_field_to_its_namesake() {
    let mesh = &mut limited(3);
    say(mesh, A, "HINCRBY h n 100; HEXPIRE h 3 FIELDS 1 n");
    mesh.run(seconds(1));
    mesh.divide(Some(C));
    say(mesh, C, "HINCRBY h n 100");
    mesh.run(seconds(5));
    assert_eq!(say(mesh, A, "HINCRBY h n 1"), "1");
    // sgp gets the new field from nyc, while fra forces it stable.
    mesh.isolate(A);
    mesh.divide(None);
    mesh.run(seconds(4));
    assert_eq!(say(mesh, C, "HGET h n"), "1");
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    reconcile(mesh);
    assert_eq!([A, B, C].map(|at| say(mesh, at, "HGET h n")), ["1"; 3]);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_backup_merges_from_the_backlog_a_second_time() {
    let mesh = &mut sites(2);
    say(mesh, A, "MSET k0 0 k1 0");
    heal(mesh);
    let backup = mesh.servers[A].disk.clone();
    for key in ["k0", "k1"] {
        say(mesh, B, &format!("SET {key} new"));
        heal(mesh);
        mesh.isolate(B);
        mesh.servers[A].disk = backup.clone();
        start(mesh, A, 2);
        say(mesh, A, &format!("DEL {key}"));
        reconcile(mesh);
    }
    assert_eq!([say(mesh, A, "MGET k0 k1"), mesh.info(A, "site_reconciled_keys")], ["new new", "0"]);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_restart_while_a_backup_catches_up_lets_no_key_expire_with_its_namesake() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET before 1");
    heal(mesh);
    let backup = mesh.servers[B].disk.clone();
    say(mesh, A, "SADD roles guest");
    (0..60).for_each(|_| repeat(mesh, A, 1, "'SET', 'filler', string.rep('x', 10000)"));
    heal(mesh);
    mesh.isolate(A);
    let disk_of_fra = mesh.servers[A].disk.clone();
    mesh.servers[B].disk = backup;
    start(mesh, B, 2);
    assert_eq!(say(mesh, B, "SADD roles admin; EXPIRE roles 1"), "1");
    mesh.run(seconds(2));
    reconcile(mesh);

    // Both disks go back to the moment at which nyc had merged half of the backlog.
    mesh.isolate(A);
    let mut files = mesh.servers[B].disk.files.iter_mut();
    let (_, log) = files.find(|(name, _)| name.ends_with("incr.aof")).expect("it has a log");
    assert!(log.len() > 600_000);
    log.truncate(300_000);
    start(mesh, B, 2);
    assert_eq!(say(mesh, B, "STRLEN filler"), "10000");
    mesh.servers[A].disk = disk_of_fra;
    start(mesh, A, 2);
    reconcile(mesh);
    assert_eq!([say(mesh, A, "SMEMBERS roles"), say(mesh, A, "TTL roles")], ["guest", "-1"]);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn deletes_do_not_touch_the_elements_that_have_outlasted_an_earlier_one() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    for n in 0..300 {
        say(mesh, A, &format!("SADD k {n}"));
        say(mesh, B, &format!("SADD k b {n}; DEL k"));
    }
    let before = figure(mesh, A, "rdb_changes_since_last_save");
    reconcile(mesh);
    let changes = figure(mesh, A, "rdb_changes_since_last_save") - before;
    assert!(changes < 3_000, "{changes}");
    assert_eq!(say(mesh, A, "SCARD k"), "300");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_large_key_is_not_rebuilt_for_each_value_of_another_type() {
    for (last, read, expected) in
        [("", "SCARD k", "1200"), ("INCR k; INCR k", "GET k", "2"), ("SADD k b", "SCARD k", "1201")]
    {
        let mesh = &mut sites(2);
        mesh.isolate(A);
        repeat(mesh, A, 1_200, "'SADD', 'k', n");
        (0..300).for_each(|_| _ = say(mesh, B, "SET k b EX 900; DEL k; HSET k f 1; DEL k"));
        say(mesh, B, last);
        let before = figure(mesh, A, "rdb_changes_since_last_save");
        reconcile(mesh);
        let changes = figure(mesh, A, "rdb_changes_since_last_save") - before;
        assert!(changes < 20_000, "{changes}");
        assert_eq!([say(mesh, A, read), say(mesh, A, "TTL k")], [expected, "-1"]);
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn a_large_key_stays_in_place_beside_older_values_of_another_type() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    (0..3_000).for_each(|_| _ = say(mesh, B, "MULTI; DEL k; SET k b; EXEC"));
    mesh.run(seconds(1));
    repeat(mesh, A, 2_000, "'SADD', 'k', n");
    let before = figure(mesh, A, "rdb_changes_since_last_save");
    reconcile(mesh);
    let changes = figure(mesh, A, "rdb_changes_since_last_save") - before;
    assert!(changes < 2 * 3_000 + 3 * 2_000, "{changes}");
    assert_eq!(say(mesh, B, "SCARD k"), "2000");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn equal_appends_are_counted_by_a_reconciliation() {
    for writers in [[A, B], [A, C], [B, C]] {
        let mesh = &mut limited(3);
        say(mesh, A, "SETRANGE dropped 99 a; SETRANGE logged 99 a; SETRANGE alone 99 a");
        heal(mesh);
        [A, B].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, writers[0], "APPEND alone x");
        writers.into_iter().for_each(|at| _ = say(mesh, at, "APPEND dropped x"));
        [A, B, C]
            .into_iter()
            .for_each(|at| repeat(mesh, at, 2_000, "'SET', 'filler', string.rep('x', 1000)"));
        writers.into_iter().for_each(|at| _ = say(mesh, at, "APPEND logged x"));
        mesh.servers[B].isolated = false;
        mesh.run(seconds(10));
        reconcile(mesh);
        assert_eq!(figure(mesh, A, "site_reconciled_keys"), 2, "{writers:?}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

/// Whether any site has named the key in its file of lost values.
fn is_reported(mesh: &Mesh, key: &str) -> bool {
    let mut files = mesh.servers.iter().filter_map(|server| server.disk.files.get(LOST_VALUES_FILE));
    files.any(|file| String::from_utf8_lossy(file).contains(&format!("here:{key}\r\n")))
}

#[test]
fn a_lost_delete_is_counted_after_a_comparison_with_a_site_that_never_had_the_key() {
    // The delete has left the log at the first comparison, or is still in it.
    for (dropped, logged) in [("DEL session", ""), ("", "HDEL session token"), ("FLUSHALL", "")] {
        let mesh = &mut limited(3);
        mesh.isolate(A);
        say(mesh, C, "HSET session token 1");
        mesh.run(seconds(1));
        mesh.isolate(B);
        mesh.run(seconds(4));
        assert_eq!(say(mesh, B, "EXPIRE session 900"), "1");
        say(mesh, C, dropped);
        [A, B, C].into_iter().for_each(|at| overflow_log(mesh, at));
        say(mesh, C, logged);
        mesh.servers[A].isolated = false;
        mesh.run(seconds(30));
        assert!(mesh.has_logged(C, "has reconciled its keys"));
        // What the fork knows of the delete has to be in its files too.
        start(mesh, C, 3);
        reconcile(mesh);
        assert_at_rest(mesh, &[A, B, C]);
        assert!(is_reported(mesh, "session"), "{dropped}{logged}");
    }
}

#[test]
fn a_delete_that_a_cache_cannot_tell_from_an_eviction_is_counted() {
    let mesh = &mut limited(2);
    say(mesh, A, "SET deleted 1; SET evicted 1 EX 900");
    heal(mesh);
    mesh.isolate(A);
    mesh.run(seconds(4));
    assert_says(mesh, B, "CONFIG SET maxmemory 1 maxmemory-policy volatile-lru; SET more 1", "OOM");
    say(mesh, B, "CONFIG SET maxmemory 1gb; DEL deleted");
    [A, B].into_iter().for_each(|at| overflow_log(mesh, at));
    reconcile(mesh);
    assert_eq!(say(mesh, A, "MGET deleted evicted"), "1 1");
    assert_eq!(["deleted", "evicted"].map(|key| is_reported(mesh, key)), [true, false]);
}

#[test]
fn a_change_of_a_key_that_was_then_freed_is_counted_if_another_site_has_prolonged_the_key() {
    for policy in ["noeviction", "volatile-lru"] {
        for (prolonging, full) in [(A, B), (B, A)] {
            let mesh = &mut limited(2);
            say(mesh, A, "HSET session user 1; EXPIRE session 3");
            mesh.run(seconds(1));
            mesh.isolate(A);
            assert_eq!(say(mesh, prolonging, "SET new 1; PERSIST session"), "1");
            say(mesh, full, "HSET session cart 2");
            mesh.run(seconds(5));
            say(mesh, full, &format!("CONFIG SET maxmemory 1 maxmemory-policy {policy}; SET more 1"));
            assert_eq!(say(mesh, full, "CONFIG SET maxmemory 1gb; DBSIZE"), "0");
            [A, B].into_iter().for_each(|at| overflow_log(mesh, at));
            say(mesh, prolonging, "SET logged 1");
            reconcile(mesh);
            assert_eq!(say(mesh, prolonging, "HGETALL session"), "user 1");
            let reported = ["session", "new", "logged"].map(|key| is_reported(mesh, key));
            assert_eq!(reported, [true, false, false], "{policy} at {full}");
        }
    }
}
