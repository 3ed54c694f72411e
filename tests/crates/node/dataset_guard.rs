//! A primary that has lost its dataset, or has another one, does not erase that of its replicas.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::groups::logs;
use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

/// A replica that runs Redis would take the empty dataset, and cannot give its own back.
#[test]
fn an_empty_primary_serves_a_former_redis_replica_no_sync_until_it_is_told_to_lead() {
    let is_refused = |mesh: &mut Mesh, offset: &str| {
        mesh.another_client(A);
        let refusals = |mesh: &mut Mesh| mesh.info(A, "total_error_replies");
        let before = refusals(mesh);
        mesh.send(A, &["PSYNC", &"a".repeat(40), offset]);
        mesh.another_client(A);
        refusals(mesh) != before
    };
    let mut mesh = Mesh::of(1, &["--repl-diskless-sync-delay", "100", "--appendonly", "yes"]);
    assert!(!is_refused(&mut mesh, "1"), "a new replica has nothing to lose");
    for _ in 0..2 {
        mesh.run(seconds(50));
        assert!(is_refused(&mut mesh, "500"));
        assert_eq!(mesh.info(A, "needs_failover"), "1");
        mesh.run(seconds(1));
        mesh.restart(A, &[]);
    }
    mesh.send(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(1));
    assert!(!is_refused(&mut mesh, "500"));
}

#[test]
fn a_replica_that_has_only_functions_keeps_them() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["FLUSHALL"]);
    mesh.call(
        A,
        &["FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('one', function() return 1 end)"],
    );
    mesh.run(seconds(1));
    mesh.restart(A, &[]);
    mesh.run(seconds(30));
    assert_eq!([A, B].map(|at| mesh.info(at, "number_of_libraries")), ["1", "1"]);
}

#[test]
fn whoever_does_not_want_the_guard_says_so() {
    let mut mesh = pair(&["--replica-keep-dataset", "no"]);
    mesh.restart(A, &[]);
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.text(B, &["DBSIZE"]), "0");
}

/// The same dataset is accepted without an order: after a restart from a file, a promotion, and FLUSHALL.
#[test]
fn the_same_dataset_is_always_welcome() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.call(A, &["SET", "k", "v"]);
    mesh.replica_of(B, A);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    mesh.call(A, &["SAVE"]);
    mesh.call(A, &["SET", "k", "later"]);
    mesh.run(seconds(1));
    mesh.restart(A, &[]);
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[A, B, C]);
    assert_eq!(mesh.call(C, &["GET", "k"]), Value::Bulk("later".into()));

    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(B, &["DEBUG", "CHANGE-REPL-ID"]);
    mesh.call(B, &["FLUSHALL"]);
    mesh.replica_of(C, B);
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[B, C]);
    assert_eq!(mesh.text(C, &["DBSIZE"]), "0");
}

/// An operator gives a server another dataset. Its own replicas follow, as in Redis.
#[test]
fn replicas_follow_their_primary_to_another_dataset() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.call(A, &["SET", "k", "a"]);
    mesh.call(B, &["SET", "k", "b"]);
    mesh.replica_of(C, B);
    mesh.run(seconds(2));
    mesh.replica_of(B, A);
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[A, B, C]);
    assert_eq!(mesh.call(C, &["GET", "k"]), Value::Bulk("a".into()));
}

/// A replica that lost its link before its first dataset is the only candidate, and has no data.
#[test]
fn who_never_had_the_data_is_no_candidate() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.call(A, &["SET", "k", "v"]);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    mesh.servers[A].deaf = true;
    mesh.replica_of(B, A);
    mesh.run(seconds(1));
    assert_eq!(mesh.info(B, "slave_priority"), "0");
    assert_eq!(mesh.info(C, "slave_priority"), "100");
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    assert!(mesh.has_logged(B, "without ever having had"));
}

/// With `flush-before-load` the old data is deleted for a new version of the same dataset, but not for an unrelated
/// one.
#[test]
fn room_is_made_only_for_a_dataset_that_is_welcome() {
    let mut mesh = pair(&["--repl-diskless-load", "flush-before-load"]);
    mesh.restart(A, &["--catch-up-timeout", "0"]);
    mesh.call(A, &["SET", "stranger", "1"]);
    mesh.run(seconds(20));
    assert_eq!(mesh.info(B, "db0").split(',').next(), Some("keys=1"));
    assert_eq!(mesh.info(B, "master_dataset_refused"), "1");

    // An order, and a transfer that breaks off: neither dataset is there, and this server should not be promoted.
    for number in 0..300 {
        mesh.call(A, &["SET", &format!("k{number}"), &"x".repeat(1_000)]);
    }
    let order = mesh.ask(B, &["REPLICAOF", "primary", &port(A)]);
    assert!(matches!(order, Some(Value::Simple(_))), "{order:?}");
    let wire = loop {
        mesh.wait(Nanos::from_millis(10));
        if let Some((number, _)) = mesh.wires.iter().next() {
            break *number;
        }
    };
    while mesh.wires[&wire].down_bytes < 150_000 {
        let moved = mesh.deliver_up(wire, usize::MAX) + mesh.deliver_down(wire, 4_000);
        if moved == 0 {
            mesh.wait(Nanos::from_millis(1));
        }
    }
    assert_eq!(
        mesh.ask(B, &["GET", "first"]),
        Some(Value::Error("LOADING Redis is loading the dataset in memory".into()))
    );
    mesh.servers[A].deaf = true;
    mesh.cut(wire);
    assert_eq!(mesh.text(B, &["DBSIZE"]), "0", "it serves again, what little it has");
    assert_eq!(mesh.info(B, "slave_priority"), "0");
    mesh.servers[A].deaf = false;
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.text(B, &["DBSIZE"]), "301");
}

/// B was promoted and has taken a write. Then all restart with the roles of their command lines.
#[test]
fn a_primary_catches_up_from_a_replica_that_had_replaced_it() {
    for persistence in [["--appendonly", "yes", "--save", ""], ["--appendonly", "no", "--save", "3600 1"]] {
        let mut mesh = pair(&[&persistence[..], &["--remember-role", "no"]].concat());
        mesh.call(A, &["SAVE"]);
        mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
        mesh.call(B, &["SET", "later", "1"]);
        mesh.call(B, &["SAVE"]);
        mesh.restart(A, &[]);
        mesh.restart(B, &["--replicaof", "primary", &port(A)]);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["GET", "later"]), "1");
        assert_in_step(&mut mesh, &[A, B]);
    }
}

/// The other direction is the usual end of a failover.
#[test]
fn a_restarted_server_follows_the_replica_that_has_replaced_it() {
    let mut mesh = pair(&["--appendonly", "yes"]);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    // Restarts are no promotions, however many there are.
    (0..2).for_each(|_| mesh.restart(A, &["--catch-up-timeout", "0"]));
    mesh.call(A, &["SET", "lost", "1"]);
    mesh.restart(A, &["--replicaof", "10.0.0.1", &port(B)]);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_broken_stream_does_not_end_the_guard() {
    let mut mesh = pair(&[]);
    let number = mesh.wires_of(A)[0];
    mesh.send_raw(A, b"SET k 1\r\n");
    mesh.deliver_down_changed(number, usize::MAX, |bytes| {
        let at = bytes.windows(3).position(|window| window == b"SET").expect("the command");
        bytes[at] = b'Z';
    });
    assert!(mesh.has_logged(B, "does not exist here"));
    mesh.restart(A, &[]);
    mesh.call(A, &["SET", "few", "writes"]);
    mesh.run(seconds(30));
    assert_eq!(mesh.call(A, &["GET", "first"]), Value::Bulk("1".into()));
    assert_in_step(&mut mesh, &[A, B]);
}

/// The others keep the primary marked as failed for a while, but it may serve its clients again meanwhile.
#[test]
fn a_replica_that_has_caught_up_with_its_failed_primary_has_it_pause_before_the_election() {
    const D: usize = 3;
    let mut mesh = Mesh::of(
        4,
        &["--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-quick-failover", "yes"],
    );
    for (at, first, last) in [(A, "0", "5000"), (B, "5001", "10000"), (D, "10001", "16383")] {
        mesh.call(at, &["CLUSTER", "ADDSLOTSRANGE", first, last]);
        mesh.call(C, &["CLUSTER", "MEET", &format!("10.0.0.{at}"), &port(at)]);
    }
    mesh.run(seconds(5));
    let id = mesh.text(A, &["CLUSTER", "MYID"]);
    mesh.call(C, &["CLUSTER", "REPLICATE", &id]);
    mesh.run(seconds(3));
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    mesh.restart(C, &[]);
    mesh.run(Nanos::from_millis(1_500));
    assert!(mesh.text(C, &["CLUSTER", "NODES"]).contains("master,fail "), "{}", logs(&mesh));

    mesh.servers[A].isolated = false;
    let has_caught_up = (0..2_000).any(|_| {
        mesh.run(Nanos::from_millis(1));
        mesh.has_logged(C, "Start of election delayed")
    });
    assert!(has_caught_up, "{}", logs(&mesh));
    // Nothing is delivered while the election falls due, so the replica has to wait for the pause.
    for _ in 0..1_200 {
        mesh.step(0);
    }
    assert!(mesh.has_logged(C, "is asked to pause"), "{}", logs(&mesh));
    assert!(mesh.servers[C].node.poll_timeout() > Some(mesh.now.mono), "its timer does not spin");
    mesh.run(seconds(3));
    assert!(mesh.has_logged(C, "Failover election won"), "{}", logs(&mesh));
    assert!(mesh.has_logged(A, "Manual failover requested by replica"), "{}", logs(&mesh));
}

/// The primary counted no offsets when it wrote the file, so only the recency of its replica's copy shows which is newer.
#[test]
fn a_primary_of_a_cluster_that_restarts_with_a_file_from_before_its_replica_lets_that_take_over() {
    for keeps_log in ["no", "yes"] {
        let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes", "--appendonly", keeps_log]);
        mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
        mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["SET", "k", "old"]), "OK");
        assert_eq!(mesh.text(A, &["SAVE"]), "OK");
        let earlier = mesh.servers[A].disk.clone();
        let id = mesh.text(A, &["CLUSTER", "MYID"]);
        mesh.call(B, &["CLUSTER", "REPLICATE", &id]);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["SET", "k", "new"]), "OK");
        mesh.run(seconds(1));

        let later = std::mem::replace(&mut mesh.servers[A].disk, earlier);
        mesh.servers[A].disk.files.insert("nodes.conf".into(), later.files["nodes.conf"].clone());
        mesh.servers[A].disk.inodes.insert("nodes.conf".into(), later.inodes["nodes.conf"]);
        mesh.isolate(A);
        mesh.restart(A, &[]);
        mesh.run(seconds(5));
        for at in [A, B] {
            mesh.call(at, &["READONLY"]);
            assert_eq!(mesh.text(at, &["GET", "k"]), "new", "appendonly {keeps_log}\n{}", logs(&mesh));
        }
    }
}
