//! Reads at replicas, for clients that have sent READONLY.

use super::cluster::cluster;
use super::one_shard::replicated;
use super::{PORT, Plain, order, stall};
use crate::groups::millis;
use crate::mesh::{A, B, C, Mesh, port, seconds};

fn group() -> Mesh {
    let mut mesh = Mesh::of(3, &[&PORT[..], &["--group-members", "h:7000 h:7001 h:7002"]].concat());
    mesh.run(seconds(2));
    mesh
}

/// A client that has sent READONLY and a first read, which makes the proxy ask for the primary's position.
fn reader(mesh: &mut Mesh, at: usize, key: &str) -> Plain {
    let mut client = Plain::at(mesh, at);
    assert!(client.ask(mesh, &format!("READONLY; EXISTS {key}")).starts_with("OK; "));
    client
}

/// The replies, and how many reads `replica` has served meanwhile.
fn ask_counting(mesh: &mut Mesh, client: &mut Plain, replica: usize, requests: &str) -> (String, u32) {
    let served =
        |mesh: &mut Mesh| mesh.info(replica, "proxy_replica_reads").parse::<u32>().expect("a number");
    let before = served(mesh);
    let replies = client.ask(mesh, requests);
    (replies, served(mesh) - before)
}

/// Stalls the replication link of a replica, which is its first connection to a port for clients.
fn stall_stream(mesh: &mut Mesh, replica: usize) {
    let wire = mesh.wires.values_mut().find(|wire| wire.replica == replica);
    wire.expect("the replica is connected").stalled = true;
}

#[test]
fn a_replica_serves_reads_between_readonly_and_readwrite_or_reset() {
    for mesh in [&mut replicated(&[]), &mut group()] {
        order(mesh, A, "MSET a 1 b 2");
        mesh.run(millis(100));
        assert_eq!(Plain::at(mesh, A).ask(mesh, "READONLY; GET a"), "OK; 1");
        for end in ["READWRITE", "RESET"] {
            let client = &mut reader(mesh, B, "a");
            assert_eq!(
                ask_counting(mesh, client, B, "GET a; MGET a x b; MULTI; GET a; GET b; EXEC"),
                ("1; [1 nil 2]; OK; QUEUED; QUEUED; [1 2]".to_owned(), 3)
            );
            client.ask(mesh, end);
            assert_eq!(ask_counting(mesh, client, B, "GET a"), ("1".to_owned(), 0));
        }
    }
}

#[test]
fn what_needs_the_primary_goes_there() {
    let mesh = &mut replicated(&[]);
    order(mesh, A, "HSET h f 1");
    for requests in [
        "HSET h f 1",
        "MULTI; HGET h f; HSET h f 1; EXEC",
        "EVAL_RO \"return redis.call('HGET', 'h', 'f')\" 1 h",
        "SCAN 0; HSCAN h 0; TOUCH h",
        "XREAD BLOCK 1 STREAMS s 0",
        "WATCH h; HGET h f; MULTI; HGET h f; EXEC",
        "HELLO 3; CLIENT TRACKING ON; HGET h f",
    ] {
        let client = &mut reader(mesh, B, "h");
        let (replies, served) = ask_counting(mesh, client, B, requests);
        assert!(served == 0 && !replies.is_empty() && !replies.contains("ERR"), "{requests}: {replies}");
    }
}

#[test]
fn a_client_sees_its_own_writes_at_a_replica_that_lags() {
    let mesh = &mut replicated(&[]);
    order(mesh, A, "SET k old");
    let (writer, other) = (&mut reader(mesh, B, "k"), &mut reader(mesh, B, "k"));
    stall_stream(mesh, B);
    assert_eq!(writer.ask(mesh, "GET k; SET k new; GET k"), "old; OK; new");
    for _ in 0..3 {
        assert_eq!(ask_counting(mesh, writer, B, "GET k"), ("new".to_owned(), 0));
    }
    assert_eq!(other.ask(mesh, "GET k"), "old");
    stall(mesh, B, A, false);
    mesh.run(millis(10));
    assert_eq!(ask_counting(mesh, writer, B, "GET k"), ("new".to_owned(), 1));
}

#[test]
fn a_read_is_at_most_a_second_stale() {
    let mesh = &mut replicated(&[]);
    order(mesh, A, "SET k old");
    let client = &mut reader(mesh, B, "k");
    stall_stream(mesh, B);
    order(mesh, A, "SET k new");
    mesh.run(millis(900));
    assert_eq!(client.ask(mesh, "GET k"), "old");
    mesh.run(millis(100));
    assert_eq!(client.ask(mesh, "GET k"), "new");
}

#[test]
fn a_replica_without_a_live_copy_leaves_reads_to_the_primary() {
    let mesh = &mut replicated(&["--replica-serve-stale-data", "no"]);
    order(mesh, A, "SET k v");
    let client = &mut reader(mesh, B, "k");
    order(mesh, B, "CONFIG SET replica-read-only no");
    order(mesh, B, "SET k local");
    assert_eq!(ask_counting(mesh, client, B, "GET k"), ("v".to_owned(), 0));
    order(mesh, B, "CONFIG SET replica-read-only yes");
    order(mesh, A, "ACL SETUSER default -psync -sync");
    order(mesh, A, "CLIENT KILL TYPE replica");
    assert_eq!(mesh.info(B, "master_link_status"), "down");
    assert_eq!(ask_counting(mesh, client, B, "GET k"), ("v".to_owned(), 0));
}

#[test]
fn a_member_shows_no_uncommitted_write_and_keeps_its_client() {
    let members = "h:7000 h:7001 h:7002 h:7003 h:7004";
    let mesh = &mut Mesh::of(5, &[&PORT[..], &["--group-members", members]].concat());
    mesh.run(seconds(2));
    order(mesh, A, "SET k committed");
    mesh.run(millis(100));
    let client = &mut reader(mesh, B, "k");
    assert_eq!(ask_counting(mesh, client, B, "GET k"), ("committed".to_owned(), 1));
    mesh.divide(Some(C));
    assert_eq!(mesh.try_call(A, &["SET", "k", "lost"]), None);
    assert_eq!(client.ask(mesh, "GET k; PING"), "");
    mesh.run(seconds(3));
    mesh.divide(None);
    assert_eq!(client.receive(mesh, seconds(3)), "committed; PONG");
}

#[test]
fn in_a_cluster_the_replica_of_any_shard_serves_reads() {
    let mesh = &mut cluster(&[]);
    order(mesh, A, "SET b 1");
    order(mesh, A, "SADD {b}s x");
    order(mesh, B, "SET a 2");
    order(mesh, B, "SADD {a}s x y");
    for at in [B, C] {
        let client = &mut reader(mesh, at, "b");
        assert_eq!(
            ask_counting(mesh, client, C, "GET b; MGET a b; SINTER {a}s {b}s; GET {b}missing; GET b"),
            ("1; [2 1]; [x]; nil; 1".to_owned(), 4),
            "at {at}"
        );
        assert_eq!(client.ask(mesh, "GET {b}missing; SET {b}missing 3; GETDEL {b}missing"), "nil; OK; 3");
    }
}

#[test]
fn a_replica_applies_the_rights_of_the_user() {
    let mesh = &mut cluster(&["--user", "app on nopass ~b +@all"]);
    order(mesh, A, "MSET b 1 {b}secret 2");
    let client = &mut reader(mesh, B, "b");
    let (replies, served) = ask_counting(mesh, client, C, "AUTH app any; GET b; GET {b}secret");
    assert!(replies.starts_with("OK; 1; NOPERM") && served == 1, "{replies}");
}

#[test]
fn a_key_that_has_moved_ahead_of_its_slot_is_found() {
    let mesh = &mut cluster(&[]);
    order(mesh, A, "SET b 1");
    let mut clients = [B, C].map(|at| reader(mesh, at, "b"));
    let (a, b) = (order(mesh, A, "CLUSTER MYID"), order(mesh, B, "CLUSTER MYID"));
    order(mesh, B, &format!("CLUSTER SETSLOT 3300 IMPORTING {a}"));
    order(mesh, A, &format!("CLUSTER SETSLOT 3300 MIGRATING {b}"));
    assert_eq!(order(mesh, A, &format!("MIGRATE h {} b 0 1000", port(B))), "OK");
    for client in &mut clients {
        assert_eq!(client.ask(mesh, "GET b"), "1");
    }
}

#[test]
fn a_silent_replica_delays_one_read_and_no_write_overtakes_it() {
    let mesh = &mut cluster(&[]);
    order(mesh, A, "SET b 1");
    let client = &mut reader(mesh, B, "b");
    stall(mesh, B, C, true);
    assert_eq!(client.ask(mesh, "GET b; INCR b"), "");
    assert_eq!(client.receive(mesh, millis(400)), "1; 2");
    assert_eq!(client.ask(mesh, "GET b"), "2");
    assert_eq!(ask_counting(mesh, client, C, "GET b"), ("2".to_owned(), 0));
}

#[test]
fn a_client_that_has_closed_its_sending_side_gets_a_read_that_the_replica_lacks() {
    let mesh = &mut cluster(&[]);
    let client = &mut reader(mesh, B, "b");
    client.send(mesh, "GET b");
    client.close(mesh);
    assert_eq!(client.receive(mesh, millis(10)), "nil");
}
