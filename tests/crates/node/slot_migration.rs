//! Slots that move between two primaries, key by key or atomically, while clients wait or the target takes no writes.

use squall_resp::Value;

use crate::mesh::{A, B, Mesh, port, seconds};

/// The slot of the key `b`.
const SLOT: &str = "3300";

/// A has all slots but one. Also returns the ids of both nodes.
fn cluster() -> (Mesh, [String; 2]) {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "1", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "0"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(5));
    let ids = [A, B].map(|at| mesh.text(at, &["CLUSTER", "MYID"]));
    (mesh, ids)
}

#[test]
fn a_blocked_reader_is_sent_after_its_stream() {
    let (mut mesh, [a, b]) = cluster();
    mesh.call(A, &["XGROUP", "CREATE", "b", "g", "$", "MKSTREAM"]);
    let read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "b", ">"];
    assert_eq!(mesh.try_call(A, &read), None);
    mesh.another_client(A);
    mesh.call(B, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &a]);
    mesh.call(A, &["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &b]);
    assert_eq!(mesh.text(A, &["MIGRATE", "10.0.0.1", &port(B), "b", "0", "1000"]), "OK");
    assert_eq!(mesh.info(A, "errorstat_ASK"), "count=1");

    mesh.call(B, &["ASKING"]);
    assert_eq!(mesh.try_call(B, &read), None);
    mesh.another_client(B);
    mesh.call(B, &["ASKING"]);
    mesh.call(B, &["XADD", "b", "*", "field", "value"]);
    mesh.call(B, &["ASKING"]);
    let Value::Array(pending) = mesh.call(B, &["XPENDING", "b", "g"]) else { panic!("a summary") };
    assert_eq!(pending[0], Value::Integer(1), "the reader is served at the target");
}

fn migrate_slot(mesh: &mut Mesh, to: &str) {
    assert_eq!(mesh.text(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", to]), "OK");
}

fn migrations(mesh: &mut Mesh, at: usize) -> String {
    mesh.text(at, &["CLUSTER", "GETSLOTMIGRATIONS"])
}

#[test]
fn slots_that_do_not_fit_into_the_target_stay_at_the_source() {
    for is_ordered_at_target in [false, true] {
        let (mut mesh, [_, b]) = cluster();
        for number in 0..50 {
            mesh.call(A, &["SETRANGE", &format!("{{b}}{number}"), "100000", "x"]);
        }
        mesh.call(B, &["CONFIG", "SET", "maxmemory", "2mb"]);
        match is_ordered_at_target {
            true => drop(mesh.call(B, &["CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT])),
            false => migrate_slot(&mut mesh, &b),
        }
        mesh.run(seconds(5));
        for at in [A, B] {
            let status = migrations(&mut mesh, at);
            assert!(status.contains("failed") && status.contains("OOM"), "{status}");
        }
        assert_eq!([A, B].map(|at| mesh.text(at, &["DBSIZE"])), ["50", "0"]);
        assert_eq!(mesh.text(A, &["SET", "b", "1"]), "OK");
    }
}

#[test]
fn slots_move_after_the_pause_of_the_target() {
    let (mut mesh, [_, b]) = cluster();
    mesh.call(B, &["CLIENT", "PAUSE", "20000", "WRITE"]);
    migrate_slot(&mut mesh, &b);
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["SET", "b", "1"]), "OK");
    assert_eq!(mesh.text(B, &["DBSIZE"]), "0");
    mesh.run(seconds(20));
    assert_eq!(mesh.text(B, &["GET", "b"]), "1");
}

/// The socket takes the whole copy, and the target is slow to apply it.
#[test]
fn the_source_takes_writes_until_the_target_has_applied_the_copy() {
    let (mut mesh, [_, b]) = cluster();
    for number in 0..30 {
        mesh.call(A, &["SETRANGE", &format!("{{b}}{number}"), "100000", "x"]);
    }
    mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", &b]);
    assert!((0..100).any(|_| mesh.step(usize::MAX) > 50_000), "the copy has begun");
    mesh.call(B, &["CLIENT", "PAUSE", "3000", "WRITE"]);
    mesh.run(seconds(2));
    assert_eq!(mesh.try_call(A, &["SET", "b", "1"]), Some(Value::Simple("OK".into())));
    mesh.run(seconds(2));
    assert_eq!(mesh.text(B, &["GET", "b"]), "1");
}

#[test]
fn a_successful_migration_has_no_message() {
    let (mut mesh, [_, b]) = cluster();
    mesh.call(B, &["CONFIG", "SET", "requirepass", "secret"]);
    mesh.call(A, &["CONFIG", "SET", "masterauth", "wrong"]);
    migrate_slot(&mut mesh, &b);
    mesh.run(seconds(1));
    assert!(migrations(&mut mesh, A).contains("WRONGPASS"));
    mesh.call(A, &["CONFIG", "SET", "masterauth", "secret"]);
    mesh.run(seconds(3));
    let status = migrations(&mut mesh, A);
    assert!(status.contains("success") && !status.contains("WRONGPASS"), "{status}");
}

#[test]
fn the_source_keeps_serving_the_slots_while_either_node_cannot_save_its_configuration() {
    for failing in [A, B] {
        let (mut mesh, [_, b]) = cluster();
        mesh.servers[failing].disk.is_read_only = true;
        migrate_slot(&mut mesh, &b);
        for count in 1..=3 {
            mesh.run(seconds(1));
            assert_eq!(mesh.try_call(A, &["INCR", "b"]), Some(Value::Integer(count)), "{failing} fails");
        }
        assert!(migrations(&mut mesh, A).contains("cannot save"));
        mesh.servers[failing].disk.is_read_only = false;
        mesh.run(seconds(3));
        assert_eq!(mesh.text(B, &["GET", "b"]), "3");
    }
}
