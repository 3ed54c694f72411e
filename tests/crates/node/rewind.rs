//! An old primary with writes that the new one never got: it gives them up, and takes only the keys that differ.

use squall_clock::Nanos;

use crate::mesh::{A, B, Mesh, assert_in_step, port, seconds};

const KEYS: usize = 3_000;

/// B has followed A and is the primary now. A has taken writes that B never got, and B has taken others.
fn parted(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(2, settings);
    for number in 0..KEYS {
        mesh.send(A, &["SET", &format!("key:{number}"), &"x".repeat(100)]);
    }
    mesh.replica_of(B, A);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
    mesh.isolate(A);
    for words in [
        &["SET", "key:1", "lost"][..],
        &["DEL", "key:2"],
        &["RPUSH", "list", "lost"],
        &["EXPIRE", "key:3", "100"],
        &["SELECT", "5"],
        &["HSET", "hash", "field", "lost"],
        &["SELECT", "0"],
    ] {
        mesh.call(A, words);
    }
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    for words in [&["SET", "key:1", "kept"][..], &["SADD", "set", "kept"], &["DEL", "key:4"]] {
        mesh.call(B, words);
    }
    mesh.servers[A].isolated = false;
    mesh
}

fn bytes_sent_to_replica(mesh: &Mesh) -> usize {
    mesh.wires.values().map(|wire| wire.down_bytes).sum()
}

#[test]
fn an_old_primary_gets_only_the_keys_that_differ() {
    let mut mesh = parted(&[]);
    mesh.replica_of(A, B);
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B]);
    assert!(mesh.has_logged(B, "the 7 keys that differ"), "{:?}", mesh.servers[B].logs);
    assert!(bytes_sent_to_replica(&mesh) < 2_000, "the dataset has more than 300,000 bytes");
    assert_eq!((mesh.info(B, "sync_full"), mesh.info(B, "sync_partial_ok")), ("0".into(), "1".into()));
    mesh.call(B, &["APPEND", "key:1", " and more"]);
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.text(A, &["GET", "key:1"]), "kept and more");
}

/// What A did before it crashed is in its append-only file alone, and what it took back has to be there afterwards.
#[test]
fn a_restart_does_not_hide_what_has_to_be_taken_back() {
    let mut mesh = parted(&["--appendonly", "yes", "--appendfsync", "always"]);
    let follows = ["--replicaof", &format!("primary {}", port(B))];
    for starts in 0..3 {
        mesh.restart(A, &follows);
        mesh.run(seconds(2));
        assert_in_step(&mut mesh, &[A, B]);
        assert_eq!(mesh.info(B, "sync_full"), "0", "start {starts}");
        mesh.call(B, &["INCR", "starts"]);
        mesh.run(seconds(2));
    }
    assert_eq!(mesh.text(A, &["GET", "starts"]), "3");
}

#[test]
fn a_change_of_more_than_keys_needs_the_whole_dataset() {
    for (at, words) in
        [(A, ["SWAPDB", "0", "5"]), (B, ["SWAPDB", "0", "5"]), (B, ["FT.DICTADD", "words", "one"])]
    {
        let mut mesh = parted(&[]);
        mesh.call(at, &words);
        mesh.replica_of(A, B);
        mesh.run(seconds(3));
        assert_in_step(&mut mesh, &[A, B]);
        assert_eq!(mesh.info(B, "sync_full"), "1", "{words:?}");
    }
}

/// Keys that change while others are copied are copied again.
#[test]
fn clients_go_on_writing_meanwhile() {
    let mut mesh = parted(&["--repl-backlog-size", "4mb"]);
    for number in 0..KEYS {
        mesh.send(B, &["APPEND", &format!("key:{number}"), &"y".repeat(200)]);
    }
    mesh.send(A, &["REPLICAOF", "primary", &port(B)]);
    for number in 0..200 {
        mesh.send(B, &["APPEND", &format!("key:{}", number * 7), "z"]);
        mesh.run(Nanos::from_micros(10));
    }
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.info(B, "sync_full"), "0");
}

/// The primary closes the connection over a request of two megabytes.
#[test]
fn a_request_that_never_succeeds_is_not_repeated_for_ever() {
    let mut mesh = parted(&["--repl-backlog-size", "16mb", "--client-query-buffer-limit", "1mb"]);
    mesh.isolate(A);
    for number in 0..20_000 {
        mesh.send(A, &["SET", &format!("{number:0100}"), "lost"]);
    }
    mesh.servers[A].isolated = false;
    mesh.send(A, &["REPLICAOF", "primary", &port(B)]);
    for _ in 0..1_000 {
        mesh.wait(Nanos::from_millis(10));
        for number in mesh.wires.keys().copied().collect::<Vec<_>>() {
            mesh.deliver_up(number, 100_000);
            mesh.deliver_down(number, usize::MAX);
        }
    }
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.info(B, "sync_full"), "1");
}
