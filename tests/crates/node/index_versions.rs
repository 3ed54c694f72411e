//! A primary of a cluster that has missed changes of indexes and aliases catches up by their versions.

use crate::mesh::{A, B, C, Mesh, port, seconds};

/// A replica of C.
const D: usize = 3;

fn order(mesh: &mut Mesh, at: usize, line: &str) -> String {
    mesh.text(at, &line.split(' ').collect::<Vec<_>>())
}

/// A and B have the slots, and C has none. All have the indexes `v1`, `v2` and `old`, and the alias `live` of `v1`.
fn cluster() -> Mesh {
    let mut mesh = Mesh::of(4, &["--cluster-enabled", "yes", "--appendonly", "yes"]);
    order(&mut mesh, A, "CLUSTER ADDSLOTSRANGE 0 8191");
    order(&mut mesh, B, "CLUSTER ADDSLOTSRANGE 8192 16383");
    [B, C, D].into_iter().for_each(|at| drop(mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(at)])));
    mesh.run(seconds(5));
    let c = order(&mut mesh, C, "CLUSTER MYID");
    mesh.call(D, &["CLUSTER", "REPLICATE", &c]);
    mesh.run(seconds(3));
    for index in ["v1", "v2", "old"] {
        assert_eq!(order(&mut mesh, A, &format!("FT.CREATE {index} PREFIX 1 {index}: SCHEMA s TAG")), "OK");
    }
    assert_eq!(order(&mut mesh, A, "FT.ALIASADD live v1"), "OK");
    mesh
}

fn definitions(mesh: &mut Mesh, at: usize) -> [String; 3] {
    ["FT._LIST", "FT.ALIASLIST v2", "FT.EXPLAIN v1 @n:[1,2]"].map(|line| {
        let words: Vec<String> = line.split(' ').map(|word| word.replace(',', " ")).collect();
        mesh.text(at, &words.iter().map(String::as_str).collect::<Vec<_>>())
    })
}

#[test]
fn a_primary_without_slots_catches_up_with_what_it_has_missed() {
    let mut mesh = cluster();
    mesh.isolate(C);
    for change in [
        "FT.ALIASUPDATE live v2",
        "FT.DROPINDEX old",
        "FT.ALTER v1 SCHEMA ADD n NUMERIC",
        "FT.CREATE new SCHEMA t TEXT",
    ] {
        assert_eq!(order(&mut mesh, A, change), "OK");
    }
    mesh.run(seconds(1));
    // The versions outlive the processes.
    [A, B, C].into_iter().for_each(|at| mesh.restart(at, &[]));
    let wanted = definitions(&mut mesh, A);
    assert!(wanted[1].contains("live") && !wanted[0].contains("old"), "{wanted:?}");
    mesh.run(seconds(10));
    for at in [A, B, C, D] {
        assert_eq!(definitions(&mut mesh, at), wanted, "at {at}");
    }
}

#[test]
fn flushall_at_one_node_after_another_leaves_no_index() {
    let mut mesh = cluster();
    for at in [A, B, C] {
        order(&mut mesh, at, "FLUSHALL");
        mesh.run(seconds(3));
    }
    for at in [A, B, C] {
        assert!(!order(&mut mesh, at, "FT._LIST").contains("v1"), "at {at}");
    }
}

#[test]
fn documents_that_a_removal_has_missed_can_still_be_deleted_by_it() {
    let mut mesh = cluster();
    // The tag has the slot 15495.
    order(&mut mesh, B, "HSET old:{a} s x");
    mesh.isolate(B);
    assert!(order(&mut mesh, A, "FT.DROPINDEX old DD").starts_with("CLUSTERDOWN"));
    mesh.servers[B].isolated = false;
    mesh.run(seconds(5));
    assert_eq!(order(&mut mesh, A, "FT.DROPINDEX old DD"), "OK");
    assert_eq!(order(&mut mesh, B, "DBSIZE"), "0");
}

#[test]
fn an_owner_of_slots_that_has_lost_its_only_index_gets_it_back() {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    order(&mut mesh, A, "CLUSTER ADDSLOTSRANGE 0 8191");
    order(&mut mesh, B, "CLUSTER ADDSLOTSRANGE 8192 16383");
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(5));
    assert_eq!(order(&mut mesh, A, "FT.CREATE only SCHEMA s TAG"), "OK");
    mesh.restart(B, &[]);
    mesh.run(seconds(8));
    assert!(order(&mut mesh, B, "FT._LIST").contains("only"));
}
