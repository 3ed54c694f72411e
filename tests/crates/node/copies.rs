//! A server keeps a copy of the writes that it discards, and refuses a sync if it cannot.

use squall_resp::Value;

use crate::lineage::{LOG, configured_pair, conflict};
use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

/// The names of the copies on a server's disk.
pub fn copies(mesh: &Mesh, at: usize) -> Vec<String> {
    mesh.servers[at].disk.files.keys().filter(|name| name.starts_with("discarded-")).cloned().collect()
}

/// B is promoted, and A goes on to take the write `stray`.
fn split_pair(count: usize) -> Mesh {
    let mut mesh = configured_pair(count, LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["SELECT", "3"]);
    mesh.call(A, &["RPUSH", "stray", "1"]);
    mesh.call(A, &["PUBLISH", "news", "1"]);
    mesh
}

#[test]
fn a_demoted_primary_keeps_its_last_writes_as_commands() {
    let mut mesh = split_pair(2);
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
    let [name] = &copies(&mesh, A)[..] else { panic!("there is one copy") };
    let copy = String::from_utf8(mesh.servers[A].disk.files[name].clone()).unwrap();
    assert_eq!(copy, "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*3\r\n$5\r\nRPUSH\r\n$5\r\nstray\r\n$1\r\n1\r\n");
    assert_eq!(mesh.info(A, "discarded_last_copy"), *name);

    mesh.restart(A, &[]);
    assert_eq!(mesh.info(A, "discarded_copies"), "1");
    mesh.servers[A].disk.files.remove(name);
    mesh.run(seconds(6));
    assert_eq!(mesh.info(A, "discarded_copies"), "0");
}

#[test]
fn a_primary_that_has_restarted_since_keeps_a_snapshot() {
    let mut mesh = split_pair(3);
    mesh.restart(A, &["--replicaof", "successor", &port(B)]);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
    let [name] = &copies(&mesh, A)[..] else { panic!("there is one copy") };
    let snapshot = mesh.servers[A].disk.files[name].clone();
    mesh.servers[C].disk.files = [("dump.rdb".to_owned(), snapshot)].into();
    mesh.restart(C, &[]);
    mesh.call(C, &["SELECT", "3"]);
    assert_eq!(mesh.text(C, &["LINDEX", "stray", "0"]), "1");
}

#[test]
fn a_failover_that_loses_nothing_leaves_no_copy() {
    let mut mesh = configured_pair(2, LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["PUBLISH", "news", "1"]);
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
    assert!(copies(&mesh, A).is_empty());
}

/// A has returned empty, and B, which has no files, comes too late to bring its dataset.
fn refusing_pair() -> Mesh {
    let mut mesh = pair(&[]);
    // A repeated order changes nothing, and is no consent to the later loss.
    mesh.replica_of_again(B, A);
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.run(seconds(61));
    mesh.servers[B].isolated = false;
    mesh.run(seconds(3));
    mesh
}

#[test]
fn both_servers_report_a_refusal_until_its_command_ends_it() {
    let mut mesh = refusing_pair();
    let command = format!("command=REPLICAOF primary {}", port(A));
    for at in [A, B] {
        let conflict = conflict(&mut mesh, at).expect("it reports the refusal");
        assert!(conflict.starts_with("kind=refused-sync") && conflict.ends_with(&command), "{conflict}");
    }
    assert!(mesh.text(B, &["GET", "first"]).starts_with("MASTERDOWN"));
    assert_eq!(mesh.info(B, "slave_priority"), "0");

    mesh.replica_of_again(B, A);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
    assert_eq!(mesh.call(B, &["GET", "first"]), Value::Null);
}

#[test]
fn a_refusal_names_no_command_while_its_primary_is_gone() {
    let mut mesh = refusing_pair();
    mesh.isolate(A);
    mesh.run(seconds(7));
    assert_eq!(conflict(&mut mesh, B), None);
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
}
