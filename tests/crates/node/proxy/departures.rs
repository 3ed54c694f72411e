//! The clients of a server that stops, or that its group has gone on without.

use squall_clock::Nanos;
use squall_node::LinkId;

use super::one_shard::{promote_c, replicated};
use super::{PORT, Plain, order, stall};
use crate::groups::{group, logs, millis};
use crate::mesh::{A, B, C, Mesh, seconds};

/// The replies that arrive within `time`, with only the code of the error that a stopping server gives.
fn replies(mesh: &mut Mesh, client: &mut Plain, time: Nanos) -> String {
    let all = client.receive(mesh, time);
    let short =
        |reply| if str::starts_with(reply, "LOADING This server is stopping") { "LOADING" } else { reply };
    all.split("; ").map(short).collect::<Vec<_>>().join("; ")
}

fn terminate(mesh: &mut Mesh, at: usize) {
    mesh.servers[at].node.terminate(mesh.now);
    mesh.settle();
}

fn has_exited(mesh: &Mesh, at: usize) -> bool {
    mesh.has_logged(at, "exit 0")
}

/// Checks that the client gets the last error and is disconnected, and that its server then exits.
fn assert_sent_off(mesh: &mut Mesh, client: &mut Plain) {
    assert_eq!(replies(mesh, client, millis(300)), "LOADING");
    assert!(mesh.servers[client.at].closed.contains(&client.id));
    mesh.run(millis(300));
    assert!(has_exited(mesh, client.at), "{}", logs(mesh));
}

#[test]
fn a_stopping_server_is_not_ready_and_finishes_the_requests_that_it_has_forwarded() {
    let mesh = &mut group(&PORT);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "INCR n"), "1");
    client.send(mesh, "INCR n; INCR n");
    terminate(mesh, B);
    client.send(mesh, "INCR n; PING");
    mesh.wait(millis(150));
    assert!(!has_exited(mesh, B));
    assert!(order(mesh, B, "READY").contains("shutting down"));
    assert_eq!(replies(mesh, client, Nanos::ZERO), "2; 3; LOADING; LOADING");
    let late = &mut Plain::at(mesh, B);
    assert_eq!(replies(mesh, late, Nanos::ZERO), "LOADING");
    assert_sent_off(mesh, client);
    assert_eq!(order(mesh, A, "GET n"), "3");
}

#[test]
fn a_stopping_primary_finishes_an_open_transaction() {
    let mesh = &mut group(&PORT);
    let client = &mut Plain::at(mesh, A);
    assert_eq!(client.ask(mesh, "MULTI; INCR n"), "OK; QUEUED");
    terminate(mesh, A);
    assert_eq!(replies(mesh, client, seconds(1)), "");
    client.send(mesh, "INCR n; EXEC; MULTI; INCR n; EXEC");
    assert_eq!(replies(mesh, client, millis(10)), "QUEUED; [1 2]; LOADING; LOADING; LOADING");
    assert_sent_off(mesh, client);
    assert_eq!(Plain::at(mesh, B).ask(mesh, "GET n"), "2");
}

#[test]
fn a_blocked_client_of_a_stopping_server_is_released() {
    for at in [A, B] {
        let mesh = &mut group(&PORT);
        let client = &mut Plain::at(mesh, at);
        assert_eq!(client.ask(mesh, "BLPOP jobs 0"), "");
        terminate(mesh, at);
        assert_eq!(replies(mesh, client, millis(10)), "nil");
        assert_sent_off(mesh, client);
    }
}

#[test]
fn shutdown_timeout_bounds_the_wait_for_a_primary_and_for_a_reader() {
    let mesh = &mut replicated(&["--shutdown-timeout", "2"]);
    let (waiting, deaf) = (&mut Plain::at(mesh, B), &mut Plain::at(mesh, B));
    deaf.send(mesh, "PING");
    mesh.isolate(A);
    waiting.send(mesh, "INCR n");
    terminate(mesh, B);
    assert_eq!(replies(mesh, waiting, millis(1_900)), "");
    assert!(replies(mesh, waiting, millis(300)).starts_with("MASTERDOWN"));
    assert_eq!(replies(mesh, waiting, millis(300)), "LOADING");
    assert!(!has_exited(mesh, B));
    mesh.run(seconds(1));
    assert!(has_exited(mesh, B) && mesh.servers[B].closed.contains(&deaf.id), "{}", logs(mesh));
}

#[test]
fn a_library_that_cannot_take_an_unasked_error_is_only_disconnected() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "CLIENT SETINFO LIB-NAME ioredis"), "OK");
    terminate(mesh, B);
    assert_eq!(replies(mesh, client, millis(300)), "");
    assert!(mesh.servers[B].closed.contains(&client.id));
}

#[test]
fn a_server_without_clients_at_its_proxy_stops_at_once() {
    let mesh = &mut Mesh::of(1, &PORT);
    terminate(mesh, A);
    assert!(has_exited(mesh, A));
}

#[test]
fn an_aborted_stop_takes_new_clients_again() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    terminate(mesh, B);
    assert_eq!(order(mesh, B, "SHUTDOWN ABORT"), "OK");
    assert_eq!(replies(mesh, client, seconds(1)), "LOADING");
    mesh.run(seconds(1));
    assert!(!has_exited(mesh, B));
    assert_eq!(Plain::at(mesh, B).ask(mesh, "INCR n"), "1");
}

#[test]
fn a_write_that_never_reaches_a_stopping_primary_goes_to_the_next() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "INCR n"), "1");
    // The replication stream goes on, so that the shutdown does not wait for the replicas.
    let mut links = Vec::new();
    for (number, wire) in mesh.wires.iter_mut().filter(|(_, it)| matches!(it.link, LinkId::Shard(_))) {
        wire.stalled = true;
        links.push(*number);
    }
    terminate(mesh, A);
    mesh.run(millis(100));
    client.send(mesh, "INCR n");
    assert!(!has_exited(mesh, A), "the exit waits for the end of the link");
    stall(mesh, B, A, false);
    for link in links {
        mesh.deliver_down(link, usize::MAX);
    }
    assert!(has_exited(mesh, A), "{}", logs(mesh));
    mesh.isolate(A);
    promote_c(mesh);
    assert_eq!(client.receive(mesh, seconds(1)), "2");
}

#[test]
fn a_stopping_primary_answers_its_last_writes_before_it_hands_over() {
    let mesh = &mut group(&[&PORT[..], &["--appendonly", "yes", "--appendfsync", "always"]].concat());
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "INCR n"), "1");
    // Only the successor has synced the next write when the signal comes.
    mesh.servers[A].hold_syncs = true;
    mesh.servers[C].hold_syncs = true;
    client.send(mesh, "INCR n");
    assert_eq!(client.receive(mesh, millis(20)), "");
    terminate(mesh, A);
    mesh.run(millis(50));
    mesh.servers[A].hold_syncs = false;
    mesh.servers[C].hold_syncs = false;
    assert_eq!(client.receive(mesh, seconds(2)), "2", "{}", logs(mesh));
    assert!(has_exited(mesh, A) && mesh.has_logged(B, "hands its place over"), "{}", logs(mesh));
    assert_eq!(client.ask(mesh, "INCR n"), "3");
}

#[test]
fn a_removed_member_disconnects_and_refuses_the_clients_of_its_proxy() {
    let mesh = &mut group(&PORT);
    let client = &mut Plain::at(mesh, C);
    assert_eq!(client.ask(mesh, "INCR n"), "1");
    assert_eq!(order(mesh, A, "GROUP REMOVE h:7002"), "OK");
    mesh.run(seconds(2));
    assert!(client.is_closed(mesh));
    let late = &mut Plain::at(mesh, C);
    assert!(late.receive(mesh, Nanos::ZERO).starts_with("MASTERDOWN This server is no member"));
    assert!(late.is_closed(mesh));
    assert_eq!(order(mesh, A, "GROUP ADD h:7002"), "OK");
    mesh.run(seconds(3));
    assert_eq!(Plain::at(mesh, C).ask(mesh, "INCR n"), "2");
}

#[test]
fn a_replica_of_a_group_names_the_primary_to_a_writer() {
    let mesh = &mut group(&[]);
    let refusal = "READONLY You can't write against a read only replica. The primary is h:7000.";
    assert_eq!(order(mesh, B, "SET k v"), refusal);
}
