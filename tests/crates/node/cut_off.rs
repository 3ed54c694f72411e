//! A primary that its sentinels may have replaced takes no writes.

use crate::lineage::conflict;
use crate::mesh::{A, B, Mesh, pair, seconds};

/// Connects as one of three sentinels that take A for the primary, with a lease of three seconds.
fn name_as_primary(mesh: &mut Mesh, sentinel: &str) {
    mesh.call(A, &["CLIENT", "SETNAME", &format!("sentinel-{sentinel}-cmd-primary-3-3000-1")]);
    mesh.another_client(A);
    mesh.run(seconds(1));
}

#[test]
fn a_primary_stops_only_when_most_sentinels_and_a_replica_are_away() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SUBSCRIBE", "__sentinel__:hello"]);
    mesh.another_client(A);
    name_as_primary(&mut mesh, "one");
    name_as_primary(&mut mesh, "two");
    mesh.run(seconds(5));
    assert_eq!(mesh.text(A, &["SET", "key", "1"]), "OK", "its replica has not been promoted");

    mesh.isolate(B);
    name_as_primary(&mut mesh, "one");
    assert!(mesh.text(A, &["SET", "key", "2"]).starts_with("READONLY"), "one sentinel is no majority");
    assert_eq!(mesh.text(A, &["GET", "key"]), "1");
    assert!(conflict(&mut mesh, A).is_some_and(|conflict| conflict.starts_with("kind=cut-off")));

    name_as_primary(&mut mesh, "three");
    assert_eq!(mesh.text(A, &["SET", "key", "3"]), "OK");
}

#[test]
fn an_operator_lets_a_cut_off_primary_go_on() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SUBSCRIBE", "__sentinel__:hello"]);
    mesh.another_client(A);
    name_as_primary(&mut mesh, "one");
    name_as_primary(&mut mesh, "two");
    mesh.isolate(B);
    mesh.run(seconds(3));
    assert!(mesh.text(A, &["SET", "key", "1"]).contains("REPLICAOF NO ONE"));
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["SET", "key", "1"]), "OK");
}

#[test]
fn a_primary_goes_on_when_most_sentinels_have_stopped_monitoring_it() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SUBSCRIBE", "__sentinel__:hello"]);
    mesh.another_client(A);
    name_as_primary(&mut mesh, "one");
    name_as_primary(&mut mesh, "two");
    mesh.isolate(B);
    mesh.run(seconds(3));
    for (sentinel, reply) in [("one", "READONLY"), ("one", "READONLY"), ("two", "OK")] {
        mesh.call(A, &["CLIENT", "SETNAME", &format!("sentinel-{sentinel}-cmd-removed")]);
        let (client, now) = (mesh.client(A), mesh.now);
        mesh.servers[A].node.client_closed(client, now);
        mesh.another_client(A);
        mesh.run(seconds(1));
        assert!(mesh.text(A, &["SET", "key", "1"]).starts_with(reply), "after {sentinel}");
    }
}

#[test]
fn the_lease_of_a_replaced_sentinel_does_not_count_as_given_back() {
    let give_lease_back = |mesh: &mut Mesh, sentinel: &str| {
        mesh.call(A, &["CLIENT", "SETNAME", &format!("sentinel-{sentinel}-cmd-removed")]);
        let (client, now) = (mesh.client(A), mesh.now);
        mesh.servers[A].node.client_closed(client, now);
        mesh.another_client(A);
    };
    let mut mesh = pair(&[]);
    mesh.call(A, &["SUBSCRIBE", "__sentinel__:hello"]);
    mesh.another_client(A);
    name_as_primary(&mut mesh, "one");
    name_as_primary(&mut mesh, "two");
    give_lease_back(&mut mesh, "three");
    name_as_primary(&mut mesh, "four");
    mesh.isolate(B);
    give_lease_back(&mut mesh, "one");
    mesh.run(seconds(4));
    assert!(mesh.text(A, &["SET", "key", "1"]).starts_with("READONLY"), "two and four can elect a leader");
}
