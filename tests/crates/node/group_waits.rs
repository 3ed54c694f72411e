//! Groups whose members make their clients wait, as with CLIENT PAUSE or a long script, or have no room for more.

use std::sync::atomic::{AtomicU64, Ordering};

use squall_clock::Mono;
use squall_resp::Value;

use crate::common::STOPWATCH;
use crate::groups::{group, logs, millis, primary};
use crate::mesh::{A, B, C, Mesh, assert_in_step, seconds};

const ENDLESS_READ: [&str; 3] = ["EVAL_RO", "while true do end", "0"];
/// Writes two keys, 600 ms apart.
const SLOW_WRITE: &str = "redis.call('set', 'first', 1) local begun = os.clock() \
                          while os.clock() < begun + 0.6 do end return redis.call('set', 'second', 1)";

/// A group with short timeouts, because scripts take real time. Its members log in to each other.
fn quick_group(settings: &[&str]) -> Mesh {
    let timeouts = ["--group-timeout", "50", "--group-busy-timeout", "200"];
    let login = ["--user", "member on >secret +@all", "--masteruser", "member", "--masterauth", "secret"];
    group(&[&timeouts[..], &login, settings].concat())
}

fn cut_connections(mesh: &mut Mesh, at: usize) {
    for number in mesh.wires_of(at) {
        mesh.cut(number);
    }
}

fn begin_endless_read(mesh: &mut Mesh, at: usize) {
    assert_eq!(mesh.text(at, &["READONLY"]), "OK");
    assert_eq!(mesh.try_call(at, &ENDLESS_READ), None);
}

#[track_caller]
fn assert_error(reply: Option<Value>, start: &str) {
    assert!(matches!(&reply, Some(Value::Error(error)) if error.starts_with(start)), "{reply:?}");
}

#[test]
fn a_pause_causes_no_election_even_if_the_members_have_to_reconnect() {
    for paused in [&[A][..], &[B, C], &[A, B, C]] {
        let mut mesh = quick_group(&[]);
        let term = mesh.info(A, "group_term");
        for at in paused {
            assert_eq!(mesh.text(*at, &["CLIENT", "PAUSE", "1000", "ALL"]), "OK");
        }
        mesh.another_client(paused[0]);
        mesh.send(paused[0], &["PING"]);
        mesh.run(millis(400));
        cut_connections(&mut mesh, A);
        mesh.run(millis(400));
        assert_eq!(mesh.reply(paused[0]), None, "a new client is paused like any other");
        mesh.run(seconds(1));
        assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
        assert_eq!(mesh.info(A, "group_term"), term, "{}", logs(&mesh));
    }
}

#[test]
fn a_paused_replica_elects_the_other_one_and_acknowledges_its_writes() {
    for (paused, other) in [(B, C), (C, B)] {
        let mut mesh = quick_group(&[]);
        assert_eq!(mesh.text(paused, &["CLIENT", "PAUSE", "10000", "ALL"]), "OK");
        mesh.isolate(A);
        mesh.run(millis(300));
        assert_eq!(mesh.text(other, &["SET", "k", "v"]), "OK", "{}", logs(&mesh));
    }
}

#[test]
fn members_can_connect_during_a_script_while_new_clients_wait() {
    let mut mesh = quick_group(&["--busy-reply-threshold", "170"]);
    begin_endless_read(&mut mesh, A);
    cut_connections(&mut mesh, A);
    mesh.another_client(A);
    mesh.send(A, &["GET", "begun"]);
    mesh.run(millis(160));
    assert_eq!(mesh.reply(A), None);
    mesh.run(millis(20));
    assert_error(mesh.reply(A), "BUSY");
    assert!(!mesh.has_logged(A, "no longer the primary"), "{}", logs(&mesh));
}

#[test]
fn scripts_at_replicas_give_way_to_a_failover() {
    for busy in [&[B][..], &[B, C]] {
        let mut mesh = quick_group(&[]);
        for at in busy {
            begin_endless_read(&mut mesh, *at);
        }
        mesh.isolate(A);
        mesh.run(millis(150));
        for at in busy {
            assert_error(mesh.reply(*at), "MASTERDOWN The script was stopped");
        }
        let next = primary(&mut mesh);
        assert_eq!(mesh.text(next, &["INCR", "begun"]), "2", "{}", logs(&mesh));
    }
}

#[test]
fn a_script_at_a_replica_goes_on_until_the_group_needs_that_replica() {
    let mut mesh = quick_group(&[]);
    begin_endless_read(&mut mesh, B);
    mesh.run(millis(300));
    assert_eq!(mesh.text(A, &["INCR", "begun"]), "2");
    assert_eq!(mesh.reply(B), None);
    mesh.isolate(C);
    mesh.run(millis(500));
    assert_error(mesh.reply(B), "MASTERDOWN The script was stopped");
    mesh.another_client(A);
    assert_eq!(mesh.text(A, &["INCR", "begun"]), "3", "{}", logs(&mesh));
}

#[test]
#[ignore = "slow"]
fn a_primary_that_is_deposed_during_a_script_leads_its_clients_to_the_next_one() {
    let mut mesh = quick_group(&["--busy-reply-threshold", "10", "--proxy-port", "6380"]);
    mesh.send(A, &["BLPOP", "jobs", "0"]);
    let blocked = mesh.client(A);
    mesh.another_client(A);
    mesh.send(A, &["EVAL", SLOW_WRITE, "0"]);
    let caller = mesh.client(A);
    mesh.run(millis(500));
    assert!(mesh.servers[A].closed.contains(&caller), "{}", logs(&mesh));
    assert!(mesh.servers[A].node.has_output(blocked));

    mesh.another_client(A);
    let address = mesh.text(A, &["SENTINEL", "get-master-addr-by-name", "mymaster"]);
    assert!(address.contains("7001") || address.contains("7002"), "{address}");
    mesh.proxy_client(A);
    assert_eq!(mesh.text(A, &["INCR", "begun"]), "2");
    assert_eq!(mesh.text(A, &["EXISTS", "first"]), "0");

    mesh.run(seconds(1));
    assert_eq!(mesh.text(A, &["EXISTS", "first", "second"]), "0");
    mesh.another_client(A);
    assert_in_step(&mut mesh, &[A, B, C]);
}

/// The script ends at an offset that the next primary commits too, with other writes.
#[test]
fn a_script_that_ends_after_its_primary_was_deposed_is_not_acknowledged() {
    let mut mesh = quick_group(&[]);
    mesh.send(A, &["EVAL", SLOW_WRITE, "0"]);
    mesh.isolate(A);
    mesh.run(millis(300));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["SET", "k", &"v".repeat(1000)]), "OK");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(1));
    assert_eq!(mesh.reply(A), None);
    assert_eq!(mesh.text(next, &["EXISTS", "first", "second"]), "0");
}

#[test]
fn a_long_pipeline_is_interrupted_for_heartbeats() {
    static READING: AtomicU64 = AtomicU64::new(0);
    static COMMAND_NANOS: AtomicU64 = AtomicU64::new(0);
    STOPWATCH.set(Some(|| Mono(READING.fetch_add(COMMAND_NANOS.load(Ordering::Relaxed), Ordering::Relaxed))));
    let mut mesh = group(&[]);
    STOPWATCH.set(None);
    mesh.run(millis(100));
    for at in [A, B] {
        assert_eq!(mesh.text(at, &["READONLY"]), "OK");
        COMMAND_NANOS.store(millis(5).0, Ordering::Relaxed);
        mesh.send_raw(at, &b"GET begun\r\n".repeat(100));
        let answered = std::iter::from_fn(|| mesh.reply(at)).count();
        assert!((1..10).contains(&answered), "{answered}");
        COMMAND_NANOS.store(0, Ordering::Relaxed);
        mesh.run(millis(100));
        assert_eq!(answered + std::iter::from_fn(|| mesh.reply(at)).count(), 100);
    }
}

#[test]
fn members_at_maxclients_fail_over_and_still_refuse_clients() {
    let mut mesh = quick_group(&[]);
    assert_eq!(mesh.text(B, &["CONFIG", "SET", "maxclients", "1"]), "OK");
    assert_eq!(mesh.text(C, &["CONFIG", "SET", "maxclients", "1"]), "OK");
    mesh.isolate(A);
    for _ in 0..30 {
        for at in [B, C].repeat(10) {
            mesh.servers[at].node.client_opened("127.0.0.1:3".into(), "127.0.0.1:2".into(), mesh.now);
        }
        mesh.run(millis(10));
    }
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["INCR", "begun"]), "2", "{}", logs(&mesh));

    mesh.another_client(next);
    assert_error(mesh.try_call(next, &["GET", "begun"]), "ERR max number of clients");
    mesh.another_client(next);
    mesh.run(millis(200));
    assert_error(mesh.reply(next), "ERR max number of clients");
}

#[test]
fn a_long_pipeline_is_interrupted_for_the_cluster_bus_too() {
    static READING: AtomicU64 = AtomicU64::new(0);
    static COMMAND_NANOS: AtomicU64 = AtomicU64::new(0);
    STOPWATCH.set(Some(|| Mono(READING.fetch_add(COMMAND_NANOS.load(Ordering::Relaxed), Ordering::Relaxed))));
    let mut mesh = Mesh::of(1, &["--cluster-enabled", "yes", "--cluster-node-timeout", "400"]);
    STOPWATCH.set(None);
    assert_eq!(mesh.text(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]), "OK");
    mesh.run(seconds(3));
    COMMAND_NANOS.store(millis(20).0, Ordering::Relaxed);
    mesh.send_raw(A, &b"INCR count\r\n".repeat(100));
    let answered = std::iter::from_fn(|| mesh.reply(A)).count();
    assert!((1..10).contains(&answered), "{answered}");
    COMMAND_NANOS.store(0, Ordering::Relaxed);
    mesh.run(seconds(1));
    assert_eq!(answered + std::iter::from_fn(|| mesh.reply(A)).count(), 100);
    assert_eq!(mesh.text(A, &["GET", "count"]), "100");
}

/// A member's backlog, which is also its limit for replicas, is then 8 MB. Writes would wait from a quarter of that on.
const SMALL_BUFFERS: [&str; 4] = ["--client-output-buffer-limit", "replica 1mb 0 0", "--maxmemory", "16mb"];

/// Lets `replica` stop reading in the middle of a full sync from A. Returns how many of 50 writes of 100 kB are answered.
fn writes_beside_a_stuck_sync(mesh: &mut Mesh, replica: usize) -> usize {
    let value = "v".repeat(100_000);
    assert_eq!(mesh.text(A, &["SET", "old", &value]), "OK");
    mesh.ask(replica, &["REPLICAOF", "h", "7000"]);
    let has_begun = (0..3_000).any(|_| {
        mesh.step(1_000);
        mesh.wires.values().any(|wire| wire.replica == replica && wire.down_bytes > 5_000)
    });
    assert!(has_begun, "{}", logs(mesh));
    mesh.wires.values_mut().filter(|wire| wire.replica == replica).for_each(|wire| wire.stalled = true);
    (0..50).take_while(|_| mesh.try_call(A, &["SET", "k", &value]).is_some()).count()
}

#[test]
fn a_replica_outside_a_group_does_not_throttle_it() {
    let mut plain = Mesh::of(2, &SMALL_BUFFERS);
    assert!(writes_beside_a_stuck_sync(&mut plain, B) < 50);
    plain.another_client(A);
    assert!(plain.info(A, "writes_throttled_for").ends_with(":7001"));

    let outsider = 3;
    let mut mesh = Mesh::of(4, &[&["--group-members", "h:7000 h:7001 h:7002"][..], &SMALL_BUFFERS].concat());
    mesh.forget_setting(outsider, "--group-members");
    mesh.servers[outsider].disk = Default::default();
    mesh.restart(outsider, &[]);
    mesh.run(seconds(5));
    assert_eq!(writes_beside_a_stuck_sync(&mut mesh, outsider), 50, "{}", logs(&mesh));
}
