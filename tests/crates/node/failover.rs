//! FAILOVER between servers under full control of a test: the role moves without a lost or refused write, or stays
//! where it was.

use std::collections::BTreeSet;

use squall_clock::Nanos;
use squall_resp::Value;

use crate::lineage::conflict;
use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

/// How B announces itself to A.
const HOST_OF_B: &str = "10.0.0.1";

fn state(mesh: &mut Mesh, at: usize) -> String {
    mesh.info(at, "master_failover_state")
}

fn only_wire(mesh: &Mesh, at: usize) -> usize {
    mesh.wires_of(at)[0]
}

#[test]
fn the_role_moves_and_held_writes_are_answered_once() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.replica_of(B, A);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    let wire = only_wire(&mesh, B);
    mesh.wires.get_mut(&wire).expect("it is open").stalled = true;
    mesh.call(A, &["SET", "k", "1"]);
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", HOST_OF_B, &port(B)]), "OK");
    assert_eq!(state(&mut mesh, A), "waiting-for-sync");
    mesh.run(Nanos::from_millis(300));
    assert_eq!(state(&mut mesh, A), "waiting-for-sync", "B lacks a write");
    assert_eq!(mesh.call(A, &["GET", "k"]), Value::Bulk("1".into()), "reads are served");
    assert_eq!(mesh.try_call(A, &["SET", "k", "2"]), None, "writes wait");
    mesh.wires.get_mut(&wire).expect("it is open").stalled = false;
    mesh.run(seconds(3));
    let Some(Value::Error(error)) = mesh.reply(A) else { panic!("the held write is answered") };
    assert!(error.starts_with("READONLY"), "{error}");
    assert_eq!(mesh.info(B, "role"), "master");
    assert_eq!(mesh.info(A, "role"), "slave");
    assert_eq!(state(&mut mesh, A), "no-failover");
    mesh.call(B, &["SET", "after", "1"]);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B, C]);
    assert_eq!(mesh.call(C, &["GET", "k"]), Value::Bulk("1".into()));
    let full: u64 = (0..3).map(|at| mesh.info(at, "sync_full").parse::<u64>().expect("a count")).sum();
    assert_eq!(full, 2, "only B and C ever needed a dataset, at the beginning");
    assert_eq!(mesh.info(A, "master_port"), port(B));
}

#[test]
fn any_replica_in_step_takes_over_where_none_is_named() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["FAILOVER"]), "OK");
    mesh.run(seconds(1));
    assert_eq!((mesh.info(A, "role"), mesh.info(B, "role")), ("slave".into(), "master".into()));
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_replica_that_does_not_come_into_step_leaves_the_role_where_it_is() {
    let mut mesh = pair(&[]);
    let wire = only_wire(&mesh, B);
    mesh.wires.get_mut(&wire).expect("it is open").stalled = true;
    let before = mesh.position(A).0;
    mesh.call(A, &["SET", "k", "1"]);
    mesh.call(A, &["FAILOVER", "TIMEOUT", "500"]);
    mesh.send(A, &["SET", "k", "2"]);
    mesh.run(Nanos::from_millis(600));
    assert_eq!(state(&mut mesh, A), "no-failover");
    assert_eq!(mesh.call(A, &["GET", "k"]), Value::Bulk("2".into()), "the held write went through");
    assert_eq!(mesh.position(A).0, before, "nothing has become of the history");

    mesh.call(A, &["FAILOVER"]);
    assert_eq!(mesh.text(A, &["FAILOVER", "ABORT"]), "OK");
    assert_eq!(mesh.text(A, &["SET", "k", "3"]), "OK");
}

#[test]
fn force_hands_over_to_a_replica_that_lags() {
    let mut mesh = pair(&[]);
    let wire = only_wire(&mesh, B);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.wires.get_mut(&wire).expect("it is open").stalled = true;
    mesh.call(A, &["SET", "lost", "1"]);
    mesh.call(A, &["FAILOVER", "TO", HOST_OF_B, &port(B), "TIMEOUT", "300", "FORCE"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(B, "role"), "master");
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.call(A, &["GET", "lost"]), Value::Null, "that is what was forced");
}

/// The target declines, because its history has another id by now.
#[test]
fn a_declined_handover_gives_the_role_back() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.call(A, &["DEBUG", "CHANGE-REPL-ID"]);
    let before = mesh.position(A).0;
    mesh.call(A, &["FAILOVER"]);
    mesh.send(A, &["SET", "k", "2"]);
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "role"), "master");
    assert!(mesh.has_logged(A, "replid must match"));
    assert_eq!(mesh.call(A, &["GET", "k"]), Value::Bulk("2".into()));
    assert_ne!(mesh.position(A).0, before, "the role comes back under another name");
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_refused_handshake_gives_the_role_back() {
    for password in ["", "wrong"] {
        let mut mesh = pair(&[]);
        mesh.call(B, &["CONFIG", "SET", "requirepass", "secret"]);
        mesh.call(A, &["CONFIG", "SET", "masterauth", password]);
        mesh.call(A, &["FAILOVER"]);
        mesh.run(seconds(2));
        assert_eq!(state(&mut mesh, A), "no-failover");
        assert!(mesh.has_logged(A, "FAILOVER aborted"));
        assert_eq!(mesh.text(A, &["SET", "k", "1"]), "OK");
    }
}

/// The target does not answer. Writes are held in the meantime, and an operator can cancel the failover.
#[test]
fn a_handover_without_an_answer_can_be_taken_back() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.servers[B].deaf = true;
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(2));
    assert_eq!(state(&mut mesh, A), "failover-in-progress");
    assert_eq!(mesh.text(A, &["REPLICAOF", "NO", "ONE"]), "ERR REPLICAOF not allowed while failing over.");
    assert_eq!(mesh.text(A, &["FAILOVER"]), "ERR FAILOVER already in progress.");
    assert_eq!(mesh.try_call(A, &["SET", "k", "2"]), None, "held, and not refused");
    mesh.another_client(A);
    assert_eq!(mesh.text(A, &["FAILOVER", "ABORT"]), "OK");
    assert_eq!(mesh.info(A, "role"), "master");
    assert_eq!(mesh.text(A, &["SET", "k", "3"]), "OK");
}

#[test]
fn a_stuck_handover_is_a_conflict_and_ends_by_itself_only_if_nobody_was_asked() {
    let stuck = |lags: bool, is_gone: bool| {
        let mut mesh = pair(&[]);
        mesh.call(A, &["SET", "k", "1"]);
        mesh.run(seconds(2));
        mesh.servers[B].deaf = true;
        if lags {
            let wire = only_wire(&mesh, B);
            mesh.wires.get_mut(&wire).expect("it is open").stalled = true;
            mesh.call(A, &["SET", "k", "2"]);
        }
        mesh.call(A, &["FAILOVER"]);
        if is_gone {
            mesh.isolate(B);
            mesh.call(A, &["CLIENT", "KILL", "TYPE", "replica"]);
        }
        mesh.run(seconds(12));
        let is_reported = conflict(&mut mesh, A).is_some_and(|line| line.ends_with("command=FAILOVER ABORT"));
        let is_answered = mesh.try_call(A, &["SET", "k", "3"]).is_some();
        mesh.another_client(A);
        (state(&mut mesh, A), is_reported, is_answered)
    };
    assert_eq!(stuck(false, false), ("failover-in-progress".to_owned(), true, true));
    assert_eq!(stuck(true, false), ("waiting-for-sync".to_owned(), true, false));
    assert_eq!(stuck(true, true), ("no-failover".to_owned(), false, true));
}

#[test]
fn a_promotion_ends_a_handover_whose_target_has_long_been_silent() {
    let mut mesh = pair(&[]);
    mesh.servers[B].deaf = true;
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(12));
    assert_eq!(mesh.text(A, &["REPLICAOF", "NO", "ONE"]), "OK");
    assert_eq!([state(&mut mesh, A), mesh.text(A, &["SET", "k", "1"])], ["no-failover", "OK"]);
}

/// The answer is lost after the target has taken over. The old primary must find out, and not become a primary again.
#[test]
fn a_lost_answer_is_not_taken_for_a_refusal() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.send(A, &["FAILOVER"]);
    mesh.wait(Nanos::ZERO);
    // The handshake up to B's promotion. Its answer is not delivered.
    let wire = *mesh.wires.iter().find(|(_, wire)| wire.replica == A).expect("A has connected").0;
    while mesh.info_now(B, "role") != "master" {
        assert!(mesh.deliver_down(wire, usize::MAX) + mesh.deliver_up(wire, usize::MAX) > 0);
    }
    mesh.cut(wire);
    mesh.run(seconds(4));
    assert!(mesh.has_logged(A, "be sent to a master"), "A has had to ask again");
    assert_eq!((mesh.info(A, "role"), mesh.info(B, "role")), ("slave".into(), "master".into()));
    assert_eq!(state(&mut mesh, A), "no-failover");
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.info(B, "sync_full"), "0");
}

/// An operator who sees the handover hang promotes the target, before that has ever been asked.
#[test]
fn a_target_that_has_been_promoted_meanwhile_is_followed() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.servers[B].deaf = true;
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(1));
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    mesh.servers[B].deaf = false;
    mesh.run(seconds(4));
    assert_eq!((mesh.info(A, "role"), mesh.info(B, "role")), ("slave".into(), "master".into()));
    assert_eq!(state(&mut mesh, A), "no-failover");
    assert_in_step(&mut mesh, &[A, B]);
}

/// The texts of redis-server 7.0.
#[test]
fn impossible_orders_are_refused() {
    let mut mesh = pair(&[]);
    let at_a = [
        (&["FAILOVER", "ABORT"][..], "ERR No failover in progress."),
        (&["FAILOVER", "ABORT", "TIMEOUT", "5"], "ERR syntax error"),
        (&["FAILOVER", "TIMEOUT", "0"], "ERR FAILOVER timeout must be greater than 0"),
        (&["FAILOVER", "TIMEOUT", "x"], "ERR value is not an integer or out of range"),
        (
            &["FAILOVER", "TO", "h", "1", "FORCE"],
            "ERR FAILOVER with force option requires both a timeout and target HOST and IP.",
        ),
        (&["FAILOVER", "TO", "h", "1"], "ERR FAILOVER target HOST and PORT is not a replica."),
        (&["FAILOVER", "TO", "h", "99999999"], "ERR FAILOVER target HOST and PORT is not a replica."),
        (&["FAILOVER", "TO", "h"], "ERR syntax error"),
        (&["PSYNC", "abc", "5", "FAILOVER"], "ERR PSYNC FAILOVER can't be sent to a master."),
    ];
    for (words, error) in at_a {
        assert_eq!(mesh.text(A, words), error, "{words:?}");
    }
    assert_eq!(mesh.text(B, &["FAILOVER"]), "ERR FAILOVER is not valid when server is a replica.");
    assert_eq!(
        mesh.text(B, &["PSYNC", "abc", "5", "FAILOVER"]),
        "ERR PSYNC FAILOVER replid must match my replid."
    );
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(Nanos::ZERO);
    assert_eq!(mesh.text(A, &["FAILOVER"]), "ERR FAILOVER requires connected replicas.");
}

/// A replica takes over its primary's hash seed with the dataset, so keys keep their order. It does so too where it
/// came to an empty primary.
#[test]
fn a_scan_goes_on_at_the_new_primary() {
    for filled_first in [true, false] {
        let mut mesh = Mesh::of(2, &[]);
        let fill = |mesh: &mut Mesh| {
            for number in 0..300 {
                mesh.call(A, &["SET", &format!("key:{number}"), "x"]);
            }
        };
        if filled_first {
            fill(&mut mesh);
        }
        mesh.replica_of(B, A);
        mesh.run(seconds(2));
        if !filled_first {
            fill(&mut mesh);
        }
        let (mut cursor, mut found) = ("0".to_owned(), BTreeSet::new());
        let mut scan = |mesh: &mut Mesh, at: usize, pages: usize| {
            for _ in 0..pages {
                let Value::Array(page) = mesh.call(at, &["SCAN", &cursor]) else { panic!("a page") };
                let [Value::Bulk(next), Value::Array(keys)] = &page[..] else { panic!("a cursor and keys") };
                cursor = String::from_utf8(next.to_vec()).expect("digits");
                found.extend(keys.iter().map(|key| format!("{key:?}")));
                if cursor == "0" {
                    return found.len();
                }
            }
            0
        };
        scan(&mut mesh, A, 15);
        assert_eq!(mesh.text(A, &["FAILOVER"]), "OK");
        mesh.run(seconds(1));
        assert_eq!(scan(&mut mesh, B, 300), 300, "filled first: {filled_first}");
    }
}

/// An eviction is a write: it would move the offset that the replica has to reach.
#[test]
fn no_key_is_evicted_while_the_role_moves() {
    let mut mesh = pair(&["--maxmemory-policy", "allkeys-lru"]);
    mesh.wires.get_mut(&only_wire(&mesh, B)).expect("it is open").stalled = true;
    for number in 0..200 {
        mesh.call(A, &["SETRANGE", &format!("key:{number}"), "20000", "x"]);
    }
    assert_eq!(mesh.text(A, &["FAILOVER"]), "OK");
    assert_eq!(mesh.text(A, &["CONFIG", "SET", "maxmemory", "2mb"]), "OK");
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "evicted_keys"), "0");
    assert_eq!(mesh.text(A, &["FAILOVER", "ABORT"]), "OK");
    mesh.run(seconds(1));
    assert_ne!(mesh.info(A, "evicted_keys"), "0");
}

#[test]
fn the_role_moves_after_keys_in_transit() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.replica_of(B, A);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    mesh.call(C, &["CLIENT", "PAUSE", "3000", "WRITE"]);
    assert_eq!(mesh.try_call(A, &["MIGRATE", "10.0.0.2", &port(C), "k", "0", "9000"]), None);
    mesh.another_client(A);
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(2));
    assert_eq!(state(&mut mesh, A), "waiting-for-sync");
    mesh.run(seconds(4));
    assert_eq!(mesh.info(B, "role"), "master");
    assert_eq!([A, B, C].map(|at| mesh.text(at, &["EXISTS", "k"])), ["0", "0", "1"]);
}
