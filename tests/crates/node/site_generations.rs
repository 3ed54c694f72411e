//! Each generation of a key has its own deadline, on every path by which sites come together. NX yields to a value that
//! comes back, and a cancelled expiry stays cancelled.

use squall_clock::Nanos;
use squall_testkit::in_parallel;

use crate::mesh::{A, B, C, Mesh, seconds};
use crate::site_limits::{figure, limited, reconcile, repeat};
use crate::sites::{assert_at_rest, assert_says, heal, say, sites, start};

/// How two sites come together after a partition. The number is the site at which that happens.
#[derive(Clone, Copy, Debug)]
enum Path {
    Links,
    /// The other site takes its dataset, and merges.
    FullLog(usize),
    /// It restarts, and takes no writes before it has heard from the other site.
    RefusingRestart(usize),
    /// The other site takes its dataset, and rebases.
    FullOfEdits(usize),
    /// The sites compare keys.
    BothLogsFull,
}

const PATHS: [Path; 8] = [
    Path::Links,
    Path::FullLog(A),
    Path::FullLog(B),
    Path::RefusingRestart(A),
    Path::RefusingRestart(B),
    Path::FullOfEdits(A),
    Path::FullOfEdits(B),
    Path::BothLogsFull,
];

pub fn overflow_log(mesh: &mut Mesh, at: usize) {
    repeat(mesh, at, 2_000, &format!("'SET', 'filler{at}', string.rep('x', 1000)"));
}

impl Path {
    /// Both sites have `before`. Then they are apart: `A` writes `early`, and four seconds later `B` writes `late`.
    fn play(self, before: &str, early: &str, late: &str) -> Mesh {
        let mut whole = limited(2);
        let mesh = &mut whole;
        say(mesh, A, before);
        mesh.run(seconds(1));
        mesh.isolate(A);
        say(mesh, A, early);
        mesh.run(seconds(4));
        say(mesh, B, late);
        match self {
            Path::Links => {}
            Path::FullLog(at) => overflow_log(mesh, at),
            Path::RefusingRestart(at) => {
                start(mesh, at, 2);
                say(mesh, at, "CONFIG SET site-refuse-writes-at-risk yes");
                mesh.isolate(A);
            }
            Path::FullOfEdits(at) => repeat(mesh, at, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'"),
            Path::BothLogsFull => [A, B].into_iter().for_each(|at| overflow_log(mesh, at)),
        }
        reconcile(mesh);
        assert_at_rest(mesh, &[A, B]);
        whole
    }
}

#[test]
fn an_expired_key_neither_returns_with_its_namesake_nor_takes_it_along() {
    let early =
        r#"SADD set old; INCRBY counter 100; RPUSH list old; HSET hash old 1; JSON.SET json $ {"old":1}"#;
    let early =
        format!("{early}; SET text old; SADD kind old; HINCRBY fields n 100; HEXPIRE fields 1 FIELDS 1 n");
    let late = r#"SADD set new; INCR counter; RPUSH list new; HSET hash new 1; JSON.SET json $ {"new":1}"#;
    let late = format!("{late}; SET text new; RPUSH kind new; HINCRBY fields n 1");
    let keys = ["set", "counter", "list", "hash", "json", "text", "kind"];
    let expire_all = |seconds: u32| keys.map(|key| format!("; EXPIRE {key} {seconds}")).concat();
    let cases = PATHS.into_iter().flat_map(|path| [(path, true), (path, false)]);
    in_parallel(Vec::from_iter(cases), |(path, has_time)| {
        let times = if has_time { expire_all(900) } else { String::new() };
        let mesh = &mut path.play("", &(early.clone() + &expire_all(1)), &(late.clone() + &times));
        let reads = [
            "SMEMBERS set",
            "GET counter",
            "LRANGE list 0 -1",
            "HKEYS hash",
            "JSON.OBJKEYS json",
            "GET text",
            "LRANGE kind 0 -1",
            "HGET fields n",
        ];
        let expected = ["new", "1", "new", "new", "new", "new", "new", "1"];
        assert_eq!(reads.map(|read| say(mesh, A, read)), expected, "{path:?}");
        for key in keys {
            assert_eq!(say(mesh, A, &format!("TTL {key}")) != "-1", has_time, "{path:?}: {key}");
        }
    });
}

#[test]
fn a_rebase_tells_apart_the_namesakes_of_two_writers() {
    let mesh = &mut limited(3);
    mesh.isolate(C);
    mesh.isolate(A);
    say(mesh, C, "INCRBY visits 1000");
    say(mesh, B, "INCRBY visits 10; EXPIRE visits 900; SADD roles guest; EXPIRE roles 900");
    mesh.run(seconds(1));
    say(mesh, A, "INCRBY visits 100; EXPIRE visits 1; SADD roles admin; EXPIRE roles 1");
    mesh.run(seconds(4));
    say(mesh, B, "INCRBY visits 10");
    // `A` and `B` merge their namesakes, and write on. Then both rebase onto the dataset of `C`.
    mesh.servers[A].isolated = false;
    mesh.run(seconds(4));
    say(mesh, A, "INCR visits; SADD roles editor");
    repeat(mesh, C, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
    assert!(figure(mesh, A, "site_copies") + figure(mesh, B, "site_copies") > 0);
    assert_eq!(say(mesh, C, "GET visits"), "1021");
    assert_eq!(say(mesh, C, "SMISMEMBER roles admin guest editor"), "0 1 1");
}

#[test]
fn a_rebase_knows_what_its_site_had_seen_although_another_site_has_rebased_its_first_batches() {
    let mesh = &mut limited(3);
    mesh.isolate(A);
    say(mesh, B, "SET first 1");
    mesh.run(seconds(1));
    mesh.isolate(B);
    say(mesh, A, "RPUSH list new");
    say(mesh, B, "RPUSH list old; EXPIRE list 1");
    mesh.run(seconds(4));
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    // `C` rebases the first write of `B` onto the dataset of `A`, before `B` comes back with the rest.
    mesh.servers[A].isolated = false;
    mesh.run(seconds(20));
    assert_eq!(say(mesh, A, "GET first"), "1");
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
    assert_eq!(say(mesh, B, "LRANGE list 0 -1"), "new");
}

#[test]
fn a_rebase_finds_a_stable_namesake_behind_a_later_change_of_it() {
    let mesh = &mut limited(2);
    mesh.isolate(A);
    say(mesh, B, "INCRBY visits 100; EXPIRE visits 1");
    mesh.run(seconds(4));
    say(mesh, A, "INCR visits; EXPIRE visits 900");
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    say(mesh, A, "INCR visits; EXPIRE visits 900");
    overflow_log(mesh, A);
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    assert_eq!(say(mesh, B, "GET visits"), "2");
}

#[test]
fn a_rebase_reports_that_it_replaces_a_stable_value_behind_a_later_change_of_the_key() {
    let mesh = &mut limited(2);
    say(mesh, A, "HSET user name old");
    mesh.run(seconds(1));
    mesh.isolate(A);
    say(mesh, B, "HSET user name rebased");
    mesh.run(seconds(4));
    say(mesh, A, "HSET user name stable");
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    // This change leaves the log without being stable.
    say(mesh, A, "HSET user visits 1");
    overflow_log(mesh, A);
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    assert_eq!(say(mesh, B, "HGET user name"), "rebased");
    assert_says(mesh, B, "SITES", "writes of 1 keys may be lost");
}

#[test]
fn a_late_write_stays_away_from_a_namesake_whose_beginning_is_not_stable() {
    let mesh = &mut limited(2);
    say(mesh, A, "RPUSH list old; EXPIRE list 20");
    mesh.run(seconds(1));
    mesh.isolate(A);
    assert_eq!(say(mesh, B, "RPUSH list late"), "2");
    assert_eq!(say(mesh, A, "RPUSH list late"), "2");
    mesh.run(seconds(4));
    // This forces `A`'s write stable while the list still lives.
    repeat(mesh, A, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    assert_eq!(say(mesh, A, "EXISTS list"), "1");
    mesh.run(seconds(20));
    for at in [A, B] {
        say(mesh, at, "RPUSH list new; EXPIRE list 900");
    }
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    assert_eq!(say(mesh, B, "LLEN list"), "2");
}

#[test]
fn a_late_write_stays_away_from_a_namesake_that_another_site_has_told_apart() {
    // `C` comes together with `B` by merging, by rebasing, or by comparing keys.
    in_parallel(vec![Path::Links, Path::FullOfEdits(B), Path::BothLogsFull], |path| {
        let mesh = &mut limited(3);
        mesh.isolate(B);
        say(mesh, C, "RPUSH list old; EXPIRE list 2");
        mesh.run(seconds(1));
        mesh.isolate(A);
        assert_eq!(say(mesh, A, "RPUSH list late"), "2");
        mesh.run(seconds(4));
        say(mesh, B, "RPUSH list new; EXPIRE list 900");
        match path {
            Path::FullOfEdits(at) => repeat(mesh, at, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'"),
            Path::BothLogsFull => [B, C].into_iter().for_each(|at| overflow_log(mesh, at)),
            _ => {}
        }
        mesh.servers[B].isolated = false;
        mesh.run(seconds(30));
        assert_eq!(say(mesh, C, "LRANGE list 0 -1"), "new", "{path:?}");
        // The versions are forced stable, so `A` has to rebase.
        mesh.isolate(C);
        mesh.run(seconds(4));
        repeat(mesh, B, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
        reconcile(mesh);
        assert_at_rest(mesh, &[A, B, C]);
        assert_eq!(say(mesh, A, "LRANGE list 0 -1"), "new", "{path:?}");
    });
}

#[test]
fn a_late_write_of_an_expired_session_does_not_outlast_its_delete() {
    in_parallel(PATHS.to_vec(), |path| {
        let mesh =
            &mut path.play("HSET session user 1; EXPIRE session 3", "HSET session cart 2", "DEL session");
        assert_eq!(say(mesh, A, "EXISTS session"), "0", "{path:?}");
    });
}

#[test]
fn an_expired_key_stays_gone_although_the_site_that_wrote_it_is_lost() {
    let mesh = &mut sites(3);
    mesh.isolate(B);
    say(mesh, A, "SADD roles admin; EXPIRE roles 1; HINCRBY h n 100; HEXPIRE h 1 FIELDS 1 n");
    mesh.run(Nanos::from_millis(500));
    mesh.isolate(A);
    mesh.run(seconds(2));
    say(mesh, B, "SADD roles guest; EXPIRE roles 900; HINCRBY h n 1");
    mesh.servers[B].isolated = false;
    mesh.run(seconds(4));
    for at in [B, C] {
        assert_eq!([say(mesh, at, "SMEMBERS roles"), say(mesh, at, "HGET h n")], ["guest", "1"]);
    }
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_value_that_a_reader_has_seen_replaced_does_not_return() {
    let mesh = &mut sites(3);
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, A, "SET k old EX 900; HSETEX h EX 900 FIELDS 1 f old");
    mesh.run(Nanos::from_millis(10));
    say(mesh, B, "SET k new EX 8; HSETEX h EX 8 FIELDS 1 f new");
    // `B` sends its writes, and merges those of `A` only when its own have expired.
    say(mesh, B, "CLIENT PAUSE 10000 WRITE");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(4));
    assert_eq!([say(mesh, A, "GET k"), say(mesh, A, "HGET h f")], ["new", "new"]);
    mesh.isolate(A);
    mesh.run(seconds(8));
    reconcile(mesh);
    assert_eq!([say(mesh, C, "GET k"), say(mesh, C, "HGET h f")], ["new", "nil"]);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_replaced_value_does_not_return_when_the_successor_of_the_newer_one_expires() {
    let mesh = &mut sites(3);
    mesh.isolate(A);
    say(mesh, A, "SET k older EX 900");
    mesh.run(Nanos::from_millis(10));
    say(mesh, B, "SET k newer EX 900");
    mesh.run(Nanos::from_millis(500));
    // `C` brings the newer value to `A`, while `B` sets the key again.
    mesh.isolate(B);
    say(mesh, B, "SET k short EX 1");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(4));
    assert_eq!(say(mesh, A, "GET k"), "newer");
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
    assert_ne!(say(mesh, A, "GET k"), "older");
}

#[test]
fn a_write_with_nx_yields_to_a_prolonged_value() {
    for (before, anew, read, expected) in [
        ("SET k 50", "SET k 0 NX; INCR k", "GET k", "51"),
        ("SET k 50", "SETNX k 0; INCRBY k 2", "GET k", "52"),
        ("SET k 50", "MSETNX k 0 other 0; INCR k", "MGET k other", "51 0"),
        ("SET k mine", "SET k theirs nx PX 900000", "GET k", "mine"),
        ("SET k 50", "SET k 0 NX; SET k 7", "GET k", "7"),
        ("SET k 50", "SET k nx", "GET k", "nx"),
        ("HSET k n 50", "HSETNX k n 0; HSETNX k m 5; HINCRBY k n 1", "HMGET k n m", "51 5"),
        ("ZADD k 50 m", "ZADD k NX 0 m; ZINCRBY k 1 m", "ZSCORE k m", "51"),
        (
            r#"JSON.SET k $ {"n":50}"#,
            r#"JSON.SET k $ {"n":0} NX; JSON.NUMINCRBY k $.n 1"#,
            "JSON.GET k",
            r#"{"n":51}"#,
        ),
    ] {
        let mesh = &mut Path::Links.play(&format!("{before}; EXPIRE k 3"), "EXPIRE k 900", anew);
        assert_eq!(say(mesh, B, read), expected, "{anew}");
    }
    let before = "HSETEX k EX 3 FIELDS 1 n 50";
    let mesh = &mut Path::Links.play(before, "HPERSIST k FIELDS 1 n", "HSETNX k n 0; HINCRBY k n 1");
    assert_eq!(say(mesh, B, "HGET k n"), "51");
}

#[test]
fn a_write_with_nx_does_not_revive_a_value_whose_longer_time_has_passed_too() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET lock first EX 2");
    mesh.run(seconds(1));
    mesh.isolate(A);
    say(mesh, A, "EXPIRE lock 4");
    mesh.run(seconds(2));
    say(mesh, B, "CONFIG SET maxmemory 1; SET other 1; CONFIG SET maxmemory 0");
    mesh.run(seconds(4));
    say(mesh, B, "SET lock second NX EX 900");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET lock"), "second");
}

#[test]
fn a_late_shorter_time_does_not_undo_a_cancellation_that_a_client_has_relied_on() {
    for (create, time, persist, read) in [
        ("SET k 50 EX 6", "EXPIRE k #", "PERSIST k", "GET k"),
        ("HSETEX k EX 6 FIELDS 1 n 50", "HEXPIRE k # FIELDS 1 n", "HPERSIST k FIELDS 1 n", "HGET k n"),
    ] {
        let mesh = &mut sites(3);
        say(mesh, A, create);
        mesh.run(seconds(1));
        mesh.isolate(B);
        say(mesh, A, &time.replace('#', "600"));
        mesh.run(seconds(1));
        mesh.isolate(C);
        say(mesh, C, &time.replace('#', "1"));
        mesh.run(seconds(5));
        say(mesh, B, if read == "GET k" { "INCR k" } else { "HINCRBY k n 1" });
        mesh.servers[B].isolated = false;
        mesh.run(seconds(4));
        assert_eq!([say(mesh, A, persist), say(mesh, A, read)], ["1", "51"]);
        say(mesh, A, "BGREWRITEAOF");
        mesh.run(seconds(1));
        start(mesh, A, 3);
        reconcile(mesh);
        assert_eq!(say(mesh, C, read), "51", "{create}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

#[test]
fn namesakes_that_keep_expiring_each_other_have_a_short_history() {
    let mesh = &mut sites(2);
    let mut largest = 0;
    for round in 0..300 {
        // Each site merges the other's value when that has expired, beside a living one of its own.
        say(mesh, A, "CLIENT PAUSE 10 WRITE");
        say(mesh, B, &format!("SET k {round} PX 5"));
        mesh.send(A, &["SET", "k", "own", "PX", "30"]);
        mesh.run(Nanos::from_millis(15));
        while mesh.reply(A).is_none() {
            mesh.run(Nanos::from_millis(5));
        }
        largest = largest.max(figure(mesh, A, "site_version_bytes"));
    }
    assert!((1..30_000).contains(&largest), "{largest}");
    heal(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_replaced_field_does_not_return_when_the_newer_value_ends_early() {
    for end in ["HEXPIRE h 1 FIELDS 1 f", "HDEL h f"] {
        let mesh = &mut sites(2);
        mesh.isolate(A);
        say(mesh, A, "HSETEX h EX 900 FIELDS 1 f old");
        mesh.run(Nanos::from_millis(10));
        say(mesh, B, "HSETEX h EX 900 FIELDS 1 f new");
        // `B` sends its write. It merges nothing during the pause, and its restart drops what it has received.
        say(mesh, B, "CLIENT PAUSE 10000 WRITE");
        mesh.servers[A].isolated = false;
        mesh.run(seconds(4));
        assert_eq!(say(mesh, A, "HGET h f"), "new");
        mesh.isolate(A);
        start(mesh, B, 2);
        assert_eq!(say(mesh, B, end), "1");
        mesh.run(seconds(4));
        reconcile(mesh);
        assert_eq!(say(mesh, A, "HGET h f"), "nil", "{end}");
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn writes_with_nx_at_two_sites_both_yield_to_a_prolonged_value() {
    let mesh = &mut sites(3);
    say(mesh, A, "SET n 50 EX 4; HSETEX h EX 4 FIELDS 1 f 50");
    heal(mesh);
    mesh.isolate(A);
    mesh.isolate(B);
    say(mesh, A, "EXPIRE n 900; HEXPIRE h 900 FIELDS 1 f");
    for (at, lifetime) in [(B, 900), (C, 800)] {
        mesh.run(seconds(3));
        say(mesh, at, &format!("SET n 0 NX EX {lifetime}; INCR n"));
        say(mesh, at, &format!("HSETEX h FNX EX {lifetime} FIELDS 1 f 0; HINCRBY h f 1"));
    }
    // The two new values meet before the old one comes back.
    mesh.servers[B].isolated = false;
    mesh.run(seconds(4));
    reconcile(mesh);
    assert_eq!([say(mesh, A, "GET n"), say(mesh, A, "HGET h f")], ["52", "52"]);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_late_write_expires_although_two_sites_have_each_begun_its_key_anew() {
    let mesh = &mut sites(3);
    say(mesh, A, "RPUSH l old; EXPIRE l 4");
    heal(mesh);
    mesh.isolate(A);
    mesh.isolate(B);
    say(mesh, C, "RPUSH l late");
    mesh.run(seconds(4));
    for at in [A, B] {
        say(mesh, at, "RPUSH l new; EXPIRE l 900");
    }
    // The batches arrive during the pause. `C` then merges all of them in one turn, before another site can help.
    for at in [A, B, C] {
        say(mesh, at, "CLIENT PAUSE 10000 WRITE");
    }
    heal(mesh);
    say(mesh, C, "CLIENT UNPAUSE");
    mesh.run(seconds(1));
    assert_eq!(say(mesh, C, "LRANGE l 0 -1"), "new new");
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn the_time_of_a_stable_key_does_not_revive_its_namesake_at_a_restored_site() {
    let mesh = &mut sites(2);
    heal(mesh);
    let backup = mesh.servers[B].disk.clone();
    say(mesh, A, "SADD roles guest");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "EXPIRE roles 900");
    mesh.servers[B].disk = backup;
    start(mesh, B, 2);
    say(mesh, B, "SADD roles admin; EXPIRE roles 1");
    mesh.run(seconds(2));
    say(mesh, B, "SADD roles editor");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "SORT roles ALPHA"), "editor guest");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_torn_file_never_has_a_merge_without_the_answer_of_its_primary() {
    // The first merge opens a contest, and the second one orphans a member.
    for (before, early, late, read, expected) in [
        ("", "SADD k admin; EXPIRE k 1", "SADD k guest", "SMEMBERS k", "guest"),
        ("ARSET k 0 a", "ARDEL k 0; ARSET k 1 b", "ARSET k 2 c", "ARGET k 2", "c"),
    ] {
        let mesh = &mut sites(2);
        say(mesh, A, before);
        heal(mesh);
        mesh.isolate(A);
        say(mesh, A, early);
        mesh.run(seconds(4));
        say(mesh, B, late);
        // The pause keeps `A` from answering the merge in the place of `B`.
        say(mesh, A, "CLIENT PAUSE 60000 WRITE");
        let files = &mesh.servers[B].disk.files;
        let name = files.keys().rfind(|name| name.ends_with("incr.aof")).expect("it has a log").clone();
        let merge_start = files[&name].len();
        heal(mesh);
        heal(mesh);
        mesh.isolate(A);
        let disk = mesh.servers[B].disk.clone();
        let log = &disk.files[&name];
        let command_starts =
            Vec::from_iter((merge_start..log.len()).filter(|at| log[at - 2..].starts_with(b"\r\n*")));
        assert!(command_starts.len() > 1, "{early} was not merged");
        for end in command_starts {
            mesh.servers[B].disk = disk.clone();
            mesh.servers[B].disk.files.insert(name.clone(), log[..end].to_vec());
            start(mesh, B, 2);
            assert_eq!(say(mesh, B, read), expected, "{early}, torn at {end}");
        }
    }
}

#[test]
fn a_union_that_has_expired_does_not_return_with_a_later_namesake() {
    for time in ["", "; EXPIRE k 900"] {
        let mesh = &mut sites(3);
        [A, C].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, A, "SADD k first; EXPIRE k 8");
        say(mesh, B, "SADD k second; EXPIRE k 9");
        mesh.servers[A].isolated = false;
        mesh.run(seconds(4));
        assert_eq!(say(mesh, A, "SCARD k"), "2");
        // While they are paused, `A` and `B` do not delete the expired key. So `C` gets the union without an expiry.
        for at in [A, B] {
            say(mesh, at, "CLIENT PAUSE 20000 WRITE");
        }
        mesh.run(seconds(6));
        say(mesh, C, &format!("SADD k new{time}"));
        say(mesh, C, "CLIENT PAUSE 20000 WRITE");
        heal(mesh);
        say(mesh, C, "CLIENT UNPAUSE");
        mesh.run(seconds(1));
        assert_eq!(say(mesh, C, "SMEMBERS k"), "new", "{time}");
        reconcile(mesh);
        assert_eq!(say(mesh, A, "SMEMBERS k"), "new", "{time}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

#[test]
fn a_union_lasts_while_one_of_its_parts_is_prolonged() {
    let mesh = &mut sites(3);
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, A, "SADD k first; EXPIRE k 8");
    say(mesh, B, "SADD k second; EXPIRE k 9");
    // `B` does not merge, so its longer time is only for its own key.
    say(mesh, B, "CLIENT PAUSE 20000 WRITE");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(4));
    mesh.isolate(A);
    say(mesh, B, "CLIENT UNPAUSE; EXPIRE k 900");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(10));
    say(mesh, C, "SADD k third");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "SCARD k"), "3");
    assert_at_rest(mesh, &[A, B, C]);
}

/// `A` creates the list `l` with four seconds to live. `C` is cut off before it knows that to be stable, and makes the list
/// persistent, so its time names the origin of the list. With `is_stable`, the other two sites forget that origin.
fn persist_apart(is_stable: bool) -> Mesh {
    let mut whole = sites(3);
    let mesh = &mut whole;
    mesh.servers[B].hold_syncs = true;
    say(mesh, A, "RPUSH l old; EXPIRE l 4");
    if is_stable {
        // `C` reports the list, while `B` cannot yet.
        mesh.run(Nanos::from_millis(1_500));
    }
    mesh.isolate(C);
    mesh.servers[B].hold_syncs = false;
    mesh.run(seconds(1));
    assert_eq!([A, B, C].map(|at| figure(mesh, at, "site_versions") == 0), [is_stable, is_stable, false]);
    assert_eq!(say(mesh, C, "PERSIST l"), "1");
    whole
}

/// `B` adds to the list, and `A` runs `end` when the list has expired. The two meet without `C`, and show `shown`.
fn end_beside_a_late_write(mesh: &mut Mesh, end: &str, shown: &str) {
    mesh.isolate(B);
    say(mesh, B, "RPUSH l late");
    mesh.run(seconds(8));
    say(mesh, A, end);
    mesh.servers[B].isolated = false;
    mesh.run(seconds(2));
    assert_eq!(say(mesh, B, "LRANGE l 0 -1"), shown, "{end}");
}

#[test]
fn a_prolongation_brings_back_a_late_write_whether_or_not_its_key_is_stable() {
    for is_stable in [false, true] {
        for (end, apart, merged) in [("RPUSH l new", "new", "old late new"), ("DEL l", "", "late")] {
            let mesh = &mut persist_apart(is_stable);
            end_beside_a_late_write(mesh, end, apart);
            heal(mesh);
            heal(mesh);
            assert_eq!(say(mesh, A, "LRANGE l 0 -1"), merged, "{end}, stable: {is_stable}");
            assert_at_rest(mesh, &[A, B, C]);
        }
    }
}

#[test]
fn a_prolongation_brings_back_a_late_write_of_a_key_that_has_come_back_before() {
    let mesh = &mut persist_apart(false);
    mesh.isolate(B);
    say(mesh, B, "RPUSH l early; EXPIRE l 8");
    mesh.run(seconds(4));
    say(mesh, A, "RPUSH l between; EXPIRE l 6");
    mesh.servers[B].isolated = false;
    mesh.run(seconds(2));
    assert_eq!(say(mesh, A, "LRANGE l 0 -1"), "old early between");
    end_beside_a_late_write(mesh, "RPUSH l new", "new");
    heal(mesh);
    heal(mesh);
    assert_eq!(say(mesh, A, "LRANGE l 0 -1"), "old early between late new");
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_prolongation_brings_back_the_writes_of_a_successor_that_has_expired_beside_a_namesake() {
    for is_stable in [false, true] {
        let mesh = &mut persist_apart(is_stable);
        mesh.isolate(B);
        mesh.run(seconds(4));
        say(mesh, B, "RPUSH l short; EXPIRE l 1");
        mesh.run(seconds(2));
        say(mesh, A, "RPUSH l long; EXPIRE l 900");
        mesh.servers[B].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(say(mesh, B, "LRANGE l 0 -1"), "long");
        heal(mesh);
        heal(mesh);
        assert_eq!(say(mesh, A, "LRANGE l 0 -1"), "old short long", "stable: {is_stable}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

/// The time that `C` gives cancels the expiry of the list, but has passed when the late write expires.
#[test]
fn the_expiry_of_a_late_write_leaves_no_part_of_a_key_that_comes_back() {
    for (first_to_merge, second) in [(A, B), (B, A)] {
        let mesh = &mut persist_apart(false);
        say(mesh, C, "EXPIRE l 6");
        mesh.isolate(B);
        say(mesh, B, "RPUSH l late");
        say(mesh, A, "RPUSH l concurrent");
        mesh.run(seconds(4));
        say(mesh, A, "RPUSH l new; EXPIRE l 900");
        mesh.run(seconds(4));
        // The second site gets the expiry of the late write in the turn of its own merge, and so writes none.
        say(mesh, second, "CLIENT PAUSE 10000 WRITE");
        mesh.servers[B].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(say(mesh, first_to_merge, "LRANGE l 0 -1"), "new");
        say(mesh, second, "CLIENT UNPAUSE");
        heal(mesh);
        heal(mesh);
        assert_eq!(say(mesh, A, "LRANGE l 0 -1"), "new", "{first_to_merge}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}
