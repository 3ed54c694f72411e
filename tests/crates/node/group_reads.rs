//! Reads and subscribers at the members of a group, at the ordinary port.

use squall_resp::Value;

use crate::group_moves::await_reply;
use crate::groups::{group, logs, millis, primary};
use crate::mesh::{A, B, C, Mesh, seconds};

/// Stops or resumes the stream to a replica. The messages of the group, which have other connections, go on.
fn stall_stream(mesh: &mut Mesh, at: usize, is_stalled: bool) {
    let is_stream = |link| matches!(link, squall_node::LinkId::Primary(_));
    let streams = mesh.wires.values_mut().filter(|wire| wire.replica == at && is_stream(wire.link));
    streams.for_each(|wire| wire.stalled = is_stalled);
}

fn bulk(text: &'static str) -> Option<Value> {
    Some(Value::Bulk(text.into()))
}

#[test]
fn a_read_without_readonly_waits_until_the_replica_has_every_acknowledged_write() {
    let mut mesh = group(&[]);
    stall_stream(&mut mesh, C, true);
    assert_eq!(mesh.text(A, &["SET", "begun", "2"]), "OK");
    mesh.send(C, &["GET", "begun"]);
    mesh.run(millis(200));
    assert_eq!(mesh.reply(C), None);
    stall_stream(&mut mesh, C, false);
    mesh.run(millis(1));
    assert_eq!(mesh.reply(C), bulk("2"));

    // The answer for the first read must not serve a later one.
    stall_stream(&mut mesh, C, true);
    assert_eq!(mesh.text(A, &["SET", "begun", "3"]), "OK");
    let reply = await_reply(&mut mesh, C, &["GET", "begun"]);
    assert!(reply.starts_with("MASTERDOWN") || reply == "3", "{reply}");
}

#[test]
fn a_pipeline_of_reads_shares_one_question() {
    let mut mesh = group(&[]);
    let questions = |mesh: &mut Mesh| {
        let stats = mesh.info(A, "cmdstat_replconf");
        stats.split(['=', ',']).nth(1).expect("the calls").parse::<u64>().expect("a number")
    };
    let before = questions(&mut mesh);
    mesh.send_raw(B, &b"GET begun\r\n".repeat(100));
    mesh.run(millis(0));
    (0..100).for_each(|_| assert_eq!(mesh.reply(B), bulk("1")));
    assert_eq!(questions(&mut mesh) - before, 1);
}

#[test]
fn a_read_with_readonly_is_stale_by_three_timeouts_at_most() {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    assert_eq!(mesh.text(C, &["READONLY"]), "OK");
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "begun", "2"]), "OK");
    mesh.run(seconds(1));
    assert_eq!(mesh.text(C, &["GET", "begun"]), "1");
    mesh.run(millis(250));
    assert!(mesh.text(C, &["GET", "begun"]).starts_with("MASTERDOWN"));
}

#[test]
fn heartbeats_that_were_long_under_way_do_not_make_a_replica_recent() {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    assert_eq!(mesh.text(C, &["READONLY"]), "OK");
    let wires = mesh.wires_of(C);
    let from_primary = *wires.iter().find(|it| mesh.wires[it].replica == A).expect("A sends heartbeats");
    wires.iter().for_each(|it| mesh.wires.get_mut(it).expect("a wire").stalled = true);
    mesh.run(millis(60));
    assert_eq!(mesh.text(A, &["SET", "begun", "2"]), "OK");
    mesh.now.mono = mesh.now.mono + seconds(2);
    mesh.wires.get_mut(&from_primary).expect("a wire").stalled = false;
    assert!(mesh.deliver_up(from_primary, usize::MAX) > 0);
    mesh.send(C, &["GET", "begun"]);
    assert_ne!(mesh.reply(C), bulk("1"));
}

#[test]
fn a_reply_that_waits_for_a_commit_ends_when_the_group_has_no_primary() {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    mesh.servers[A].hold_disk = true;
    mesh.servers[C].hold_disk = true;
    mesh.send(A, &["SET", "begun", "2"]);
    mesh.run(millis(1));
    mesh.send(B, &["GET", "begun"]);
    let reader = mesh.client(B);
    mesh.isolate(B);
    mesh.run(seconds(2));
    assert!(mesh.servers[B].closed.contains(&reader));
}

#[test]
fn libraries_find_the_fields_of_a_replica() {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    let Value::Array(replicas) = mesh.call(A, &["SENTINEL", "REPLICAS", "mymaster"]) else {
        panic!("a list")
    };
    let Value::Array(fields) = &replicas[0] else { panic!("fields") };
    for (name, value) in [("name", "h:7001"), ("master-link-status", "ok"), ("master-port", "7000")] {
        assert!(fields.chunks(2).any(|it| it == [name, value].map(|it| Value::Bulk(it.into()))), "{name}");
    }
}

#[test]
fn a_reply_at_a_replica_waits_for_the_commit_but_not_for_a_heartbeat() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    for value in ["2", "3", "4"] {
        assert_eq!(mesh.text(A, &["SET", "begun", value]), "OK");
        assert_eq!(mesh.text(B, &["GET", "begun"]), value);
    }
}

#[test]
fn a_blocked_read_at_a_replica_gets_only_a_committed_entry() {
    let mut mesh = group(&[]);
    mesh.send(B, &["XREAD", "BLOCK", "0", "STREAMS", "events", "$"]);
    mesh.run(millis(10));
    mesh.servers[A].hold_disk = true;
    mesh.servers[C].hold_disk = true;
    mesh.send(A, &["XADD", "events", "*", "kind", "login"]);
    mesh.run(millis(100));
    assert_eq!(mesh.reply(B), None, "only B has stored the entry");
    mesh.servers[C].hold_disk = false;
    mesh.run(millis(10));
    assert!(matches!(mesh.reply(B), Some(Value::Array(_))));
}

#[test]
fn a_member_with_a_hanging_disk_says_why_it_serves_no_reads() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    mesh.servers[B].hold_disk = true;
    assert_eq!(mesh.text(A, &["SET", "begun", "2"]), "OK");
    mesh.run(seconds(12));
    assert!(mesh.text(B, &["GET", "begun"]).contains("GROUP MEMBERS says who is stalled"));
    let replicas = format!("{:?}", mesh.call(A, &["SENTINEL", "REPLICAS", "mymaster"]));
    assert_eq!(replicas.matches("s_down").count(), 1, "{replicas}");
}

/// The group gives up on the write only after `group-busy-timeout`, and reads at the replica wait for it until then.
#[test]
fn a_replica_is_not_ready_while_its_reads_wait_for_an_overdue_commit() {
    let mut mesh = group(&[]);
    mesh.isolate(B);
    mesh.servers[A].hold_syncs = true;
    mesh.send(A, &["SET", "k", "1"]);
    mesh.run(seconds(2));
    assert_eq!(mesh.text(C, &["READY"]), "OK");
    mesh.run(seconds(2));
    assert!(mesh.text(C, &["READY"]).contains("writes wait for a majority"));
}

#[test]
fn late_heartbeats_do_not_delay_the_report_of_an_overdue_commit() {
    let mut mesh = group(&[]);
    mesh.isolate(B);
    mesh.servers[A].hold_syncs = true;
    mesh.send(A, &["SET", "k", "1"]);
    mesh.run_with_late_timers(seconds(2), millis(125));
    assert_eq!(mesh.text(C, &["READY"]), "OK");
    mesh.run_with_late_timers(millis(1_500), millis(125));
    assert!(mesh.text(C, &["READY"]).contains("writes wait for a majority"));
}

/// Stops or resumes all commits. Writes go on reaching every member, and B stores them.
fn stop_commits(mesh: &mut Mesh, stops: bool) {
    mesh.servers[A].hold_syncs = stops;
    mesh.servers[C].hold_syncs = stops;
    mesh.run(millis(0));
}

/// Asserts that a new client of the primary gets the reply to `read` only when the stopped commits go on.
#[track_caller]
fn assert_read_waits(mesh: &mut Mesh, read: &[&str]) {
    mesh.another_client(A);
    assert_eq!(mesh.try_call(A, read), None, "{read:?}");
    stop_commits(mesh, false);
    assert!(mesh.reply(A).is_some(), "{read:?}");
}

/// Asserts that each of the `reads` waits for the commit of `write`, before which `x` and `y` exist.
#[track_caller]
fn assert_reads_wait_for(write: &[&str], reads: &[&[&str]]) {
    let mut mesh = group(&[]);
    for read in reads {
        assert_eq!(mesh.text(A, &["MSET", "x", "1", "y", "1"]), "OK");
        stop_commits(&mut mesh, true);
        assert_eq!(mesh.try_call(A, write), None);
        assert_read_waits(&mut mesh, read);
    }
}

#[test]
fn a_read_of_committed_keys_leaves_while_a_write_waits() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["SET", "old", "1"]), "OK");
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    mesh.run(millis(300));
    stop_commits(&mut mesh, true);
    assert_eq!(mesh.try_call(A, &["INCR", "begun"]), None);
    mesh.another_client(A);
    for at in [A, B] {
        assert_eq!(mesh.text(at, &["GET", "old"]), "1");
        assert_eq!(mesh.text(at, &["EXISTS", "missing"]), "0");
        assert_eq!(mesh.text(at, &["EVAL_RO", "return redis.call('GET', 'old')", "0"]), "1");
        assert_eq!(mesh.try_call(at, &["GET", "begun"]), None);
    }
}

#[test]
fn a_read_waits_for_no_write_after_the_latest_of_its_key() {
    let mut mesh = group(&[]);
    stop_commits(&mut mesh, true);
    for key in ["first", "second"] {
        assert_eq!(mesh.try_call(A, &["SET", key, "1"]), None);
        mesh.another_client(A);
    }
    assert_eq!(mesh.try_call(A, &["GET", "first"]), None);
    mesh.perform_first(A, |request| request.queue == squall_node::DiskQueue::LogSync);
    assert_eq!(mesh.reply(A), bulk("1"));
    assert_eq!(mesh.try_call(A, &["GET", "second"]), None);
}

#[test]
fn a_read_of_a_committed_key_does_not_release_the_reply_to_a_write_before_it() {
    let mut mesh = group(&[]);
    stop_commits(&mut mesh, true);
    assert_eq!(mesh.try_call(A, &["SET", "first", "1"]), None);
    mesh.another_client(A);
    assert_eq!(mesh.try_call(A, &["SET", "second", "1"]), None);
    assert_eq!(mesh.try_call(A, &["GET", "first"]), None);
    mesh.perform_first(A, |request| request.queue == squall_node::DiskQueue::LogSync);
    assert_eq!(mesh.reply(A), None, "only the first write is committed");
}

#[test]
fn a_read_waits_for_each_of_its_keys() {
    let reads: [&[&str]; 5] = [
        &["MGET", "x", "y"],
        &["MGET", "y", "x"],
        &["SETNX", "y", "3"],
        &["EVAL", "return redis.call('GET', 'y')", "1", "x"],
        &["SORT", "list", "GET", "*"],
    ];
    assert_reads_wait_for(&["SET", "y", "2"], &reads);
}

#[test]
fn a_read_waits_for_a_deletion_and_for_an_expiry() {
    assert_reads_wait_for(&["DEL", "x"], &[&["EXISTS", "x"], &["DEL", "x"]]);

    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["SET", "x", "1", "PX", "50"]), "OK");
    stop_commits(&mut mesh, true);
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "expired_keys"), "1");
    assert_read_waits(&mut mesh, &["GET", "x"]);
}

#[test]
fn a_read_waits_for_a_flush_and_for_a_function() {
    assert_reads_wait_for(&["FLUSHALL"], &[&["GET", "x"]]);
    assert_reads_wait_for(&["SWAPDB", "0", "1"], &[&["GET", "x"]]);
    let library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
    assert_reads_wait_for(&["FUNCTION", "LOAD", library], &[&["FCALL", "one", "0"]]);
}

#[test]
fn a_read_without_keys_waits_for_all_writes() {
    assert_reads_wait_for(&["DEL", "x"], &[&["DBSIZE"], &["SCAN", "0"], &["KEYS", "*"], &["RANDOMKEY"]]);
}

#[test]
fn a_transaction_that_a_write_has_aborted_waits_for_that_write() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    assert_eq!(mesh.text(B, &["WATCH", "begun"]), "OK");
    assert_eq!(mesh.text(B, &["MULTI"]), "OK");
    stop_commits(&mut mesh, true);
    assert_eq!(mesh.try_call(A, &["INCR", "begun"]), None);
    assert_eq!(mesh.try_call(B, &["EXEC"]), None);
    stop_commits(&mut mesh, false);
    assert!(mesh.reply(B).is_some());
}

#[test]
fn a_new_primary_shows_an_inherited_write_only_when_its_opening_is_committed() {
    let mut mesh = group(&[]);
    stop_commits(&mut mesh, true);
    assert_eq!(mesh.try_call(A, &["INCR", "begun"]), None);
    mesh.isolate(A);
    mesh.run(seconds(2));
    let next = primary(&mut mesh);
    assert_eq!(mesh.try_call(next, &["GET", "begun"]), None, "only B has stored the write");
    stop_commits(&mut mesh, false);
    assert_eq!(mesh.reply(next), bulk("2"), "{}", logs(&mesh));
}

const PAYMENT: &[u8] = b"MULTI\r\nSET order paid\r\nPUBLISH orders paid\r\nEXEC\r\n";

#[test]
fn a_replica_tells_of_a_write_when_that_is_committed_and_needs_no_heartbeat_for_it() {
    let listeners: [&[&[&str]]; 3] = [
        &[&["SUBSCRIBE", "orders"]],
        &[&["SUBSCRIBE", "__keyspace@0__:order"]],
        &[&["HELLO", "3"], &["CLIENT", "TRACKING", "ON", "BCAST"]],
    ];
    for requests in listeners {
        let mut mesh = group(&["--notify-keyspace-events", "KA"]);
        requests.iter().for_each(|request| _ = mesh.call(B, request));
        stop_commits(&mut mesh, true);
        mesh.send_raw(A, PAYMENT);
        mesh.run(millis(300));
        assert!(!mesh.has_output(B), "{requests:?}");
        stop_commits(&mut mesh, false);
        assert!(mesh.has_output(B), "{requests:?}");
    }
}

#[test]
fn a_message_alone_reaches_a_subscriber_at_a_replica_without_any_timer() {
    let mut mesh = group(&[]);
    mesh.isolate(C);
    mesh.call(B, &["SUBSCRIBE", "orders"]);
    for _ in 0..3 {
        assert_eq!(mesh.text(A, &["PUBLISH", "orders", "paid"]), "0");
        assert!(matches!(mesh.reply(B), Some(Value::Array(_))));
    }
}

#[test]
fn a_subscriber_at_a_replica_gets_a_held_message_that_survives_a_failover() {
    let mut mesh = group(&[]);
    mesh.run(millis(200));
    mesh.call(B, &["SUBSCRIBE", "orders"]);
    let subscriber = mesh.client(B);
    stop_commits(&mut mesh, true);
    mesh.send_raw(A, PAYMENT);
    mesh.run(millis(0));
    mesh.isolate(A);
    stop_commits(&mut mesh, false);
    assert!(!mesh.has_output(B));
    mesh.run(seconds(3));
    assert!(!mesh.servers[B].closed.contains(&subscriber), "{}", logs(&mesh));
    assert!(matches!(mesh.reply(B), Some(Value::Array(_))));
}
