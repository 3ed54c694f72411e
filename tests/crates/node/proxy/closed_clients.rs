//! Clients that close while their requests wait.

use squall_clock::Nanos;
use squall_node::ProcessInfo;

use super::one_shard::{promote_c, replicated};
use super::{Plain, order, stall};
use crate::mesh::{A, B, C, Mesh, seconds};

/// Sends requests through the proxy of `at`, and closes after a timeout.
fn abandon(mesh: &mut Mesh, at: usize, requests: &str) -> Plain {
    let mut client = Plain::at(mesh, at);
    client.send(mesh, requests);
    assert_eq!(client.receive(mesh, Nanos::from_millis(200)), "");
    client.close(mesh);
    client
}

#[test]
fn a_request_that_waits_for_a_primary_ends_with_its_client() {
    let mesh = &mut replicated(&[]);
    mesh.isolate(A);
    let mut client = abandon(mesh, B, "SET k old; INCR n");
    assert_eq!(client.receive(mesh, Nanos::from_millis(100)), "");
    assert!(client.is_closed(mesh));
    promote_c(mesh);
    assert_eq!(Plain::at(mesh, C).ask(mesh, "SET k new"), "OK");
    mesh.run(seconds(1));
    assert_eq!(Plain::at(mesh, C).ask(mesh, "GET k; GET n"), "new; nil");
}

#[test]
fn a_proxy_whose_clients_keep_giving_up_says_so_until_it_has_a_primary() {
    let mesh = &mut replicated(&[]);
    mesh.isolate(A);
    for _ in 0..20 {
        abandon(mesh, B, "INCR n");
    }
    assert!(mesh.info(B, "squall_health_cause").contains("proxy-port"));
    promote_c(mesh);
    mesh.run(seconds(6));
    assert_eq!(mesh.info(B, "squall_health"), "ok");
}

#[test]
fn errors_of_the_primary_limit_the_health_of_a_proxy_but_those_of_scripts_do_not() {
    let mesh = &mut replicated(&[]);
    let mut client = Plain::at(mesh, B);
    let mut health_after = |mesh: &mut Mesh, request: &str| {
        for _ in 0..8 {
            assert!(client.ask(mesh, request).contains("NOREPLICAS"), "{request}");
            mesh.run(Nanos::from_millis(500));
        }
        mesh.info(B, "squall_health")
    };
    assert_ne!(health_after(mesh, "EVAL return({err=[[NOREPLICAS]]..string.char(32,120)}) 0"), "limited");
    order(mesh, A, "CONFIG SET min-replicas-to-write 5");
    assert_eq!(health_after(mesh, "SET k v"), "limited");
}

#[test]
fn a_paused_write_ends_with_its_client_at_every_proxy() {
    for at in [A, B] {
        let mesh = &mut replicated(&[]);
        order(mesh, A, "CLIENT PAUSE 60000 WRITE");
        let mut abandoned = abandon(mesh, at, "INCR n");
        let patient = &mut Plain::at(mesh, at);
        assert_eq!(patient.ask(mesh, "INCR n"), "");
        abandoned.receive(mesh, seconds(1));
        assert_eq!(mesh.info(at, "blocked_clients"), "1", "at {at}");
        order(mesh, A, "CLIENT UNPAUSE");
        assert_eq!(patient.receive(mesh, seconds(1)), "1", "at {at}");
        assert_eq!(order(mesh, A, "GET n"), "1", "at {at}");
    }
}

#[test]
fn a_paused_write_holds_up_no_read_and_keeps_its_watch() {
    let mesh = &mut replicated(&[]);
    let watcher = &mut Plain::at(mesh, B);
    assert_eq!(watcher.ask(mesh, "WATCH k; MULTI; SET k 1"), "OK; OK; QUEUED");
    order(mesh, A, "CLIENT PAUSE 60000 WRITE");
    assert_eq!(watcher.ask(mesh, "EXEC"), "");
    assert_eq!(Plain::at(mesh, B).ask(mesh, "INCR n"), "");
    assert_eq!(Plain::at(mesh, B).ask(mesh, "GET k"), "nil");
    order(mesh, A, "CLIENT UNPAUSE");
    assert_eq!(watcher.receive(mesh, seconds(1)), "[OK]");
}

#[test]
fn a_client_that_only_sends_is_served_up_to_the_request_that_is_refused() {
    for at in [A, B] {
        let mesh = &mut replicated(&[]);
        order(mesh, A, "CLIENT PAUSE 500 WRITE");
        let client = &mut Plain::at(mesh, at);
        client.send(mesh, "GET k; PING; SET k 1; GET k");
        client.close(mesh);
        assert_eq!(client.receive(mesh, seconds(1)), "nil; PONG", "at {at}");
        assert!(client.is_closed(mesh));
        assert_eq!(order(mesh, A, "EXISTS k"), "0");
    }
}

#[test]
fn a_slow_login_carries_only_the_requests_of_clients_that_have_not_given_up() {
    let mesh = &mut replicated(&[]);
    let sender = &mut Plain::at(mesh, B);
    sender.send(mesh, "RPUSH list sender");
    sender.close(mesh);
    stall(mesh, B, A, true);
    abandon(mesh, B, "RPUSH list abandoned");
    let patient = &mut Plain::at(mesh, B);
    patient.send(mesh, "RPUSH list patient; LRANGE list 0 -1");
    stall(mesh, B, A, false);
    assert_eq!(patient.receive(mesh, seconds(1)), "2; [sender patient]");
    assert_eq!(sender.receive(mesh, Nanos::ZERO), "1");
}

#[test]
fn the_driver_reads_on_behind_a_request_that_waits() {
    for at in [A, B] {
        let mesh = &mut replicated(&[]);
        order(mesh, A, "CLIENT PAUSE 60000 WRITE");
        let client = &mut Plain::at(mesh, at);
        assert_eq!(client.ask(mesh, &["INCR n"; 100].join("; ")), "");
        assert!(mesh.servers[at].node.reads_ahead(client.id), "at {at}");
        client.input.extend_from_slice(&vec![b'\n'; 16 << 20]);
        mesh.servers[at].node.client_data(client.id, &mut client.input, mesh.now);
        assert!(!mesh.servers[at].node.reads_ahead(client.id), "at {at}");
    }
}

#[test]
fn closed_clients_hold_no_place_and_only_some_of_the_spare_files() {
    let mesh = &mut replicated(&["--maxclients", "8"]);
    mesh.servers[B].node.set_environment(ProcessInfo { clients_max: 24, ..ProcessInfo::default() });
    assert_eq!(Plain::at(mesh, B).ask(mesh, "GET k"), "nil");
    stall(mesh, B, A, true);
    for _ in 0..30 {
        abandon(mesh, B, "GET k");
    }
    assert_eq!(Plain::at(mesh, B).ask(mesh, "PING"), "PONG");
    assert_eq!(mesh.info(B, "connected_clients"), "4");
    // The list has the first client, and the eight closed ones that are still connected.
    assert_eq!(mesh.text(B, &["CLIENT", "LIST"]).matches("cmd=get").count(), 9);
}
