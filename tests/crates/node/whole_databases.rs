//! Databases that lie in one slot: their commands, their migration, and nodes that disagree about them.

use crate::mesh::{A, B, C, Mesh, port, seconds};

/// The slot of database 1.
const SLOT: &str = "9842";
const WHOLE: [&str; 2] = ["--cluster-whole-databases", "1"];
const SPREAD: [&str; 2] = ["--cluster-databases", "2"];
const CONFLICT: &str = "The keys of database 1 were written with";

/// A has the slot of database 1, and B all others. C replicates A.
fn cluster(settings: [&[&str]; 3]) -> Mesh {
    let mut mesh = Mesh::of(3, &["--cluster-enabled", "yes", "--appendonly", "yes"]);
    settings.iter().enumerate().for_each(|(at, settings)| mesh.restart(at, settings));
    mesh.call(A, &["CLUSTER", "ADDSLOTS", SLOT]);
    mesh.call(B, &["CLUSTER", "ADDSLOTSRANGE", "0", "9841", "9843", "16383"]);
    [B, C].into_iter().for_each(|at| drop(mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(at)])));
    mesh.run(seconds(3));
    let a = mesh.text(A, &["CLUSTER", "MYID"]);
    mesh.call(C, &["CLUSTER", "REPLICATE", &a]);
    mesh.run(seconds(6));
    [A, B, C].into_iter().for_each(|at| drop(mesh.call(at, &["SELECT", "1"])));
    mesh
}

fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    mesh.text(at, &request.split(' ').collect::<Vec<_>>())
}

fn migrate(mesh: &mut Mesh) {
    let b = ask(mesh, B, "CLUSTER MYID");
    assert_eq!(ask(mesh, A, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {b}")), "OK");
}

#[test]
fn any_keys_of_a_whole_database_can_be_used_together() {
    let mesh = &mut cluster([&WHOLE; 3]);
    assert_eq!(ask(mesh, B, "CLUSTER KEYSLOT any"), SLOT);
    assert_eq!(ask(mesh, A, "MSET a 2 b 1"), "OK");
    assert_eq!(ask(mesh, A, "RPUSH list a b"), "2");
    assert_eq!(ask(mesh, A, "SORT list BY * GET * STORE sorted"), "2");
    let script = "#!lua\nredis.call('SET', 'x', 1) return redis.call('INCR', 'y')";
    assert_eq!(mesh.text(A, &["EVAL", script, "0"]), "1");
    assert!(mesh.text(B, &["EVAL", script, "0"]).starts_with("MOVED 9842"));
    assert!(ask(mesh, B, "GET a").starts_with("MOVED 9842"));
    assert_eq!(ask(mesh, A, "CLUSTER COUNTKEYSINSLOT 9842"), "6");
    assert_eq!(ask(mesh, A, "CLUSTER GETKEYSINSLOT 9842 9").matches("Bulk").count(), 6);
    assert!(ask(mesh, A, "SPUBLISH a hello").starts_with("MOVED 15495"), "channels have no database");
    for request in ["MOVE a 0", "COPY a b DB 0"] {
        assert!(ask(mesh, A, request).starts_with("CROSSSLOT A whole database"));
    }
    ask(mesh, A, "TS.ADD series 1 1 LABELS kind it");
    assert!(ask(mesh, B, "TS.QUERYINDEX kind=it").contains("series"));

    ask(mesh, A, "SELECT 0");
    for request in ["MULTI", "SELECT 1", "INCR a", "INCR b"] {
        assert!(["OK", "QUEUED"].contains(&ask(mesh, A, request).as_str()), "{request}");
    }
    assert_eq!(ask(mesh, A, "EXEC").matches("Integer").count(), 2);
}

#[test]
fn a_whole_database_moves_with_its_slot_while_it_changes() {
    let mesh = &mut cluster([&WHOLE; 3]);
    (0..300).for_each(|number| drop(ask(mesh, A, &format!("SETRANGE key:{number} 2000 x"))));
    assert_eq!(mesh.try_call(A, &["BLPOP", "jobs", "more", "0"]), None);
    mesh.another_client(A);
    ask(mesh, A, "SELECT 1");
    let b = ask(mesh, B, "CLUSTER MYID");
    mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", &b]);
    let mut written = 0;
    while let Some(squall_resp::Value::Integer(count)) = mesh.ask(A, &["INCR", "counter"]) {
        written = count;
        mesh.step(20_000);
    }
    mesh.run(seconds(3));
    assert_eq!(ask(mesh, B, "GET counter"), written.to_string());
    assert_eq!(ask(mesh, B, "DBSIZE"), "301");
    assert_eq!(mesh.info(A, "blocked_clients"), "0");
    mesh.restart(B, &WHOLE);
    mesh.run(seconds(1));
    assert!(mesh.info(B, "db1").starts_with("keys=301"));
}

#[test]
fn a_node_does_not_start_if_another_value_would_hide_its_keys() {
    let mut mesh = cluster([&WHOLE; 3]);
    ask(&mut mesh, A, "MSET a 1 b 2");
    mesh.restart(A, &SPREAD);
    assert!(mesh.has_logged(A, CONFLICT) && mesh.has_logged(A, "exit 1"));
    mesh.restart(A, &WHOLE);
    assert!(mesh.info(A, "db1").starts_with("keys=2"));

    let mut mesh = cluster([&SPREAD; 3]);
    ask(&mut mesh, B, "SET a 1");
    mesh.restart(B, &WHOLE);
    assert!(mesh.has_logged(B, CONFLICT) && !mesh.has_logged(B, "Deleting"));
    mesh.restart(A, &WHOLE);
    assert!(!mesh.has_logged(A, "exit"), "its database is empty");
}

#[test]
fn a_replica_with_another_value_exits_when_keys_arrive() {
    for replica in [&SPREAD[..], &[]] {
        let mut mesh = cluster([&WHOLE, &WHOLE, replica]);
        assert!(!mesh.has_logged(C, "exit"));
        ask(&mut mesh, A, "SET a 1");
        mesh.run(seconds(1));
        assert!(mesh.has_logged(C, CONFLICT));
    }
}

#[test]
fn the_owner_refuses_a_database_that_another_primary_spreads() {
    let mesh = &mut cluster([&WHOLE, &SPREAD, &WHOLE]);
    assert!(ask(mesh, A, "SET a 1").contains("spreads database 1 over all slots"));
    mesh.restart(B, &WHOLE);
    mesh.run(seconds(6));
    assert_eq!(ask(mesh, A, "SET a 1"), "OK");
}

#[test]
fn a_whole_database_does_not_move_to_a_node_with_another_value() {
    for target in [&SPREAD[..], &[]] {
        let mesh = &mut cluster([&WHOLE; 3]);
        ask(mesh, A, "MSET a 1 b 2");
        mesh.restart(B, target);
        mesh.run(seconds(3));
        migrate(mesh);
        mesh.run(seconds(3));
        assert!(mesh.has_logged(B, "names database 1 at only one of the two nodes"));
        assert_eq!(ask(mesh, A, "DBSIZE"), "2");
    }
}
