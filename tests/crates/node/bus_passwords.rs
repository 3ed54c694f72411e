//! A password covers the cluster bus, wherever it is set and while it changes. Without one, protected mode does.

use crate::groups::logs;
use crate::mesh::{A, B, C, Mesh, port, seconds};

const REFUSAL: &str = "cluster-bus-auth no";

fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    mesh.text(at, &request.split(' ').collect::<Vec<_>>())
}

fn nodes(settings: &[&str]) -> Mesh {
    Mesh::of(3, &[&["--cluster-enabled", "yes", "--cluster-node-timeout", "1000"], settings].concat())
}

fn meet(mesh: &mut Mesh, from: usize, to: usize) {
    assert_eq!(ask(mesh, from, &format!("CLUSTER MEET 10.0.0.{to} {}", port(to))), "OK");
    mesh.run(seconds(3));
}

/// How many other nodes are healthy members at this one.
fn peers(mesh: &mut Mesh, at: usize) -> usize {
    let is_healthy = |line: &&str| line.contains(" master - ") && line.contains(" connected");
    ask(mesh, at, "CLUSTER NODES").lines().filter(is_healthy).count()
}

/// Ends all connections of a node, so that each needs a new login.
fn reconnect(mesh: &mut Mesh, at: usize) {
    for number in mesh.wires_of(at) {
        mesh.cut(number);
    }
    mesh.run(seconds(3));
}

#[test]
fn only_nodes_with_the_password_join_whoever_dials() {
    let setups: [&[&str]; 4] = [
        &["CONFIG SET requirepass secret"],
        &["ACL SETUSER default >secret"],
        &["ACL SETUSER nodes on >secret +@all", "CONFIG SET masteruser nodes", "ACL SETUSER default >other"],
        &["ACL SETUSER admin on >secret +@all", "AUTH admin secret", "ACL SETUSER default off"],
    ];
    for setup in setups {
        let mut mesh = nodes(&[]);
        for (at, request) in [A, B].into_iter().flat_map(|at| setup.iter().map(move |request| (at, request)))
        {
            assert_eq!(ask(&mut mesh, at, request), "OK");
        }
        meet(&mut mesh, A, B);
        for request in ["PING", "CONFIG SET requirepass other"] {
            ask(&mut mesh, C, request);
            meet(&mut mesh, C, A);
            meet(&mut mesh, B, C);
            assert_eq!([A, B, C].map(|at| peers(&mut mesh, at)), [1, 1, 0], "{setup:?}\n{}", logs(&mesh));
        }
        assert!([A, B, C].iter().all(|at| mesh.has_logged(*at, REFUSAL)), "{}", logs(&mesh));
    }
}

#[test]
fn a_password_is_set_and_changed_node_by_node() {
    let mut mesh = nodes(&[]);
    meet(&mut mesh, A, B);
    meet(&mut mesh, A, C);
    for password in ["first", "second"] {
        for at in [A, B, C] {
            assert_eq!(ask(&mut mesh, at, &format!("CONFIG SET requirepass {password}")), "OK");
            mesh.run(seconds(2));
            reconnect(&mut mesh, at);
            assert_eq!([A, B, C].map(|at| peers(&mut mesh, at)), [2; 3], "{}", logs(&mesh));
        }
    }
    // A member's id is not enough any more, even with the former password and after a restart of the others.
    mesh.restart(B, &["--requirepass", "second"]);
    ask(&mut mesh, B, "AUTH second");
    // The first of these starts takes the hash of the current password out of nodes.conf.
    for settings in [&[][..], &["--requirepass", "first"]] {
        mesh.restart(C, settings);
        mesh.run(seconds(4));
        assert_eq!([A, B].map(|at| peers(&mut mesh, at)), [1; 2], "{}", logs(&mesh));
    }
}

#[test]
fn a_password_is_changed_by_restarts_and_the_former_one_ends_with_the_last() {
    let mut mesh = nodes(&["--requirepass", "first"]);
    [A, B, C].into_iter().for_each(|at| assert_eq!(ask(&mut mesh, at, "AUTH first"), "OK"));
    meet(&mut mesh, A, B);
    meet(&mut mesh, A, C);
    let old_disk = mesh.servers[C].disk.clone();
    // A restarts twice before the others have the new password.
    for at in [A, A, B, C] {
        mesh.restart(at, &["--requirepass", "second"]);
        mesh.run(seconds(3));
        assert!(ask(&mut mesh, at, "AUTH first").contains("WRONGPASS"));
        assert_eq!(ask(&mut mesh, at, "AUTH second"), "OK");
        assert_eq!([A, B, C].map(|at| peers(&mut mesh, at)), [2; 3], "{}", logs(&mesh));
    }
    assert!(mesh.servers.iter().all(|server| server.node.config().passes.accepted.is_empty()));
    mesh.servers[C].disk = old_disk;
    mesh.restart(C, &[]);
    mesh.run(seconds(4));
    assert_eq!([A, B].map(|at| peers(&mut mesh, at)), [1; 2], "{}", logs(&mesh));
}

#[test]
fn one_parameter_lets_nodes_without_the_password_in() {
    let mut mesh = nodes(&[]);
    for at in [A, B] {
        ask(&mut mesh, at, "CONFIG SET requirepass secret");
    }
    // A still requires the password, and B still proves it.
    ask(&mut mesh, B, "CONFIG SET cluster-bus-auth no");
    meet(&mut mesh, B, A);
    meet(&mut mesh, C, B);
    assert_eq!([A, B, C].map(|at| peers(&mut mesh, at)), [1, 2, 1], "{}", logs(&mesh));
}

#[test]
fn protected_mode_keeps_the_nodes_of_other_machines_out() {
    let mut mesh = nodes(&["--protected-mode", "yes"]);
    meet(&mut mesh, B, A);
    assert_eq!([A, B].map(|at| peers(&mut mesh, at)), [0; 2]);
    assert!(mesh.has_logged(A, "protected-mode no"), "{}", logs(&mesh));
    for at in [A, B] {
        ask(&mut mesh, at, "CONFIG SET requirepass secret");
    }
    meet(&mut mesh, B, A);
    assert_eq!([A, B].map(|at| peers(&mut mesh, at)), [1; 2], "{}", logs(&mesh));
}
