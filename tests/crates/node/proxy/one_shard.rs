//! A primary with replicas, and a group.

use squall_clock::Nanos;

use super::{PORT, Plain, order, stall};
use crate::mesh::{A, B, C, Mesh, port, seconds};

/// B and C replicate A.
pub(super) fn replicated(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(3, &[&PORT, settings].concat());
    [B, C].into_iter().for_each(|at| mesh.replica_of(at, A));
    mesh.run(seconds(2));
    mesh
}

/// C becomes the primary, as a Sentinel would have it.
pub(super) fn promote_c(mesh: &mut Mesh) {
    order(mesh, C, "REPLICAOF NO ONE");
    mesh.replica_of(B, C);
    order(mesh, B, "CLIENT KILL TYPE normal");
}

#[test]
fn replies_do_not_wait_for_a_later_request_that_blocks() {
    let mesh = &mut replicated(&[]);
    for at in [A, B] {
        for blocking in ["BLPOP nothing 0", "WAIT 5 0"] {
            let client = &mut Plain::at(mesh, at);
            client.send(mesh, &format!("SET a 1; PING; {blocking}"));
            assert_eq!(client.receive(mesh, Nanos::ZERO), "OK; PONG", "{blocking} at {at}");
        }
    }
}

#[test]
fn a_replica_answers_as_its_primary_does() {
    let mesh = &mut replicated(&[]);
    for at in [A, B] {
        let client = &mut Plain::at(mesh, at);
        assert_eq!(
            client
                .ask(mesh, "FLUSHALL; SET a 1; PING; INCR a; nonsense; MSET b 1 c 2; DBSIZE")
                .replace("ERR unknown command 'nonsense'", "ERR"),
            "OK; OK; PONG; 2; ERR; OK; 3"
        );
        assert_eq!(
            client.ask(mesh, "SELECT 3; GET a; SET a 3; MULTI; GET a; SELECT 0; GET a; EXEC; GET b"),
            "OK; nil; OK; OK; QUEUED; QUEUED; QUEUED; [3 OK 2]; 1"
        );
        assert_eq!(
            client.ask(
                mesh,
                "CLIENT REPLY SKIP; INCR a; INCR a; CLIENT REPLY OFF; INCR a; CLIENT REPLY ON; GET a"
            ),
            "4; OK; 5"
        );
        assert_eq!(
            client.ask(mesh, "HIMPORT PREPARE f y x; HIMPORT SET h f 1 2; HGET h x; WAIT 2 0"),
            "OK; OK; 2; 2"
        );
        assert!(client.ask(mesh, "INFO replication").contains("role:master"));
        assert!(client.ask(mesh, "HELLO 3").contains("mode standalone role master"));
        assert_eq!(client.ask(mesh, "HGETALL h"), "{x 2 y 1}");
        assert!(client.ask(mesh, "PSYNC ? -1").contains("ordinary port"));
        assert!(client.ask(mesh, "GET a; *x").starts_with("5; ERR Protocol error"));
        assert!(client.is_closed(mesh));
    }
}

#[test]
fn a_failover_is_a_pause() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "RPUSH list 1"), "1");
    mesh.isolate(A);
    assert_eq!(client.ask(mesh, "RPUSH list 2; RPUSH list 3; LRANGE list 0 -1"), "");
    promote_c(mesh);
    assert_eq!(client.receive(mesh, seconds(1)), "2; 3; [1 2 3]");
    assert_eq!(
        client.ask(mesh, "WAIT 1 0; WAIT 1 0").get(..1),
        Some("0"),
        "the first write may have been lost with A"
    );
}

#[test]
fn refused_requests_keep_their_order_and_blocked_ones_move() {
    let mesh = &mut replicated(&[]);
    let mut waiting = [A, B, C].map(|at| Plain::at(mesh, at));
    waiting.iter_mut().for_each(|client| assert_eq!(client.ask(mesh, "BLPOP jobs 0"), ""));
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "PING; SET k v"), "PONG; OK");
    assert_eq!(order(mesh, A, &format!("FAILOVER TO 10.0.0.2 {}", port(C))), "OK");
    client.send(mesh, "RPUSH jobs 1; RPUSH jobs 2; RPUSH jobs 3; RPUSH jobs 4");
    assert_eq!(client.receive(mesh, seconds(2)).split("; ").count(), 4);
    let mut jobs = waiting.map(|mut client| client.receive(mesh, seconds(1)));
    jobs.sort();
    assert_eq!(jobs, ["[jobs 1]", "[jobs 2]", "[jobs 3]"]);
    assert_eq!(client.ask(mesh, "LRANGE jobs 0 -1"), "[4]", "B follows A, which follows C");
}

#[test]
fn a_write_of_unknown_outcome_ends_the_connection_and_a_read_is_sent_again() {
    let mesh = &mut replicated(&[]);
    let (writer, reader) = (&mut Plain::at(mesh, B), &mut Plain::at(mesh, B));
    assert_eq!(writer.ask(mesh, "INCR n"), "1");
    stall(mesh, B, A, true);
    writer.send(mesh, "INCR n");
    reader.send(mesh, "GET n");
    mesh.wires_of(B).into_iter().for_each(|wire| mesh.cut(wire));
    assert_eq!(reader.receive(mesh, seconds(1)), "1");
    assert_eq!(writer.receive(mesh, seconds(1)), "");
    assert!(writer.is_closed(mesh));
    assert_eq!(order(mesh, A, "GET n"), "1");
}

#[test]
fn a_watched_transaction_of_unknown_outcome_is_not_called_aborted() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "WATCH n; MULTI; INCR n"), "OK; OK; QUEUED");
    stall(mesh, B, A, true);
    client.send(mesh, "EXEC");
    mesh.wires_of(B).into_iter().for_each(|wire| mesh.cut(wire));
    assert_eq!(client.receive(mesh, seconds(1)), "");
    assert!(client.is_closed(mesh));
}

#[test]
fn without_a_primary_requests_fail_after_the_timeout() {
    let mesh = &mut replicated(&["--proxy-timeout", "2000"]);
    let client = &mut Plain::at(mesh, B);
    mesh.isolate(A);
    client.send(mesh, "SET a 1; SET b 1; PING");
    assert_eq!(client.receive(mesh, Nanos::from_millis(1_900)), "");
    let replies = client.receive(mesh, Nanos::from_millis(400));
    assert!(replies.matches("MASTERDOWN").count() == 2 && replies.ends_with("PONG"), "{replies}");
}

#[test]
fn watch_holds_across_servers_and_fails_with_its_primary() {
    let mesh = &mut replicated(&[]);
    for at in [A, B] {
        let client = &mut Plain::at(mesh, at);
        assert_eq!(client.ask(mesh, "WATCH k; MULTI; SET k 1; EXEC"), "OK; OK; QUEUED; [OK]");
        assert_eq!(
            client.ask(mesh, "WATCH k; SET k 2; MULTI; SET k 3; EXEC; GET k"),
            "OK; OK; OK; QUEUED; nil; 2"
        );
        assert_eq!(
            client.ask(mesh, "WATCH k; SET k 4; UNWATCH; WATCH other; MULTI; EXEC"),
            "OK; OK; OK; OK; OK; []"
        );
    }
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "WATCH k"), "OK");
    mesh.isolate(A);
    promote_c(mesh);
    assert_eq!(client.ask(mesh, "MULTI; SET k 5; EXEC; GET k"), "OK; QUEUED; nil; 4");
}

#[test]
fn listeners_hear_the_primary_and_learn_of_its_loss() {
    let mesh = &mut replicated(&["--notify-keyspace-events", "K$"]);
    let [mut near, mut far, mut cache, mut monitor, mut client] =
        [A, B, B, B, C].map(|at| Plain::at(mesh, at));
    assert_eq!(near.ask(mesh, "SUBSCRIBE news"), "[subscribe news 1]");
    assert_eq!(
        far.ask(mesh, "SUBSCRIBE news; PSUBSCRIBE __keyspace*"),
        "[subscribe news 1]; [psubscribe __keyspace* 2]"
    );
    assert!(cache.ask(mesh, "HELLO 3; CLIENT TRACKING ON; GET k; GET j").ends_with("OK; nil; nil"));
    assert_eq!(monitor.ask(mesh, "MONITOR"), "OK");
    assert_eq!(client.ask(mesh, "PUBLISH news hi; SET k v; PUBSUB NUMSUB news"), "2; OK; [news 2]");
    assert_eq!(near.receive(mesh, seconds(3)), "[message news hi]");
    assert_eq!(
        far.receive(mesh, seconds(0)),
        "[message news hi]; [pmessage __keyspace* __keyspace@0__:k set]"
    );
    assert_eq!(cache.receive(mesh, seconds(0)), "<invalidate [k]>");
    assert_eq!(monitor.receive(mesh, seconds(0)).matches("[0 10.1.0.1:").count(), 3);
    assert_eq!(near.ask(mesh, "UNSUBSCRIBE; PUBSUB NUMSUB news"), "[unsubscribe news 0]; [news 1]");

    mesh.isolate(A);
    assert_eq!(cache.receive(mesh, seconds(0)).get(..16), Some("<invalidate nil>"));
    monitor.receive(mesh, seconds(0));
    assert!(far.is_closed(mesh) && monitor.is_closed(mesh) && !cache.is_closed(mesh));
}

#[test]
fn the_primary_runs_a_request_with_the_rights_of_its_user() {
    let mesh = &mut replicated(&[]);
    for at in [A, B] {
        order(mesh, at, "ACL SETUSER app on >secret ~app:* +@all -acl");
    }
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "AUTH app secret; SET app:1 v"), "OK; OK");
    assert!(client.ask(mesh, "GET other").starts_with("NOPERM"));
    assert!(client.ask(mesh, "EVAL \"return redis.call('GET', 'other')\" 0").contains("ACL"));
    assert_eq!(order(mesh, A, "ACL DELUSER app"), "1");
    assert!(client.ask(mesh, "GET app:1").contains("does not know this user"));
    order(mesh, A, "ACL SETUSER app on >secret ~app:* +@all -acl");
    assert_eq!(order(mesh, A, "AUTH app secret"), "OK");
    assert!(order(mesh, A, "PROXY LINK 1").starts_with("NOPERM"));
}

#[test]
fn a_primary_that_wants_a_password_is_named_with_the_remedy() {
    let mesh = &mut replicated(&[]);
    order(mesh, A, "CONFIG SET requirepass secret");
    assert!(Plain::at(mesh, B).ask(mesh, "GET k").contains("set masterauth"));
}

#[test]
fn a_silent_primary_stops_the_reading_of_its_clients() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "SET k v"), "OK");
    stall(mesh, B, A, true);
    client.send(mesh, &vec!["INCR n"; 5_000].join("; "));
    assert_eq!(client.receive(mesh, seconds(1)), "");
    assert!(client.input.len() > 4_900 * "INCR n\r\n".len());
    stall(mesh, B, A, false);
    assert!(client.receive(mesh, seconds(1)).ends_with("4999; 5000"));
}

#[test]
fn clients_of_a_group_stay_connected_through_a_handover() {
    let mesh = &mut Mesh::of(3, &[&PORT[..], &["--group-members", "h:7000 h:7001 h:7002"]].concat());
    mesh.run(seconds(2));
    let mut clients = [A, B, C].map(|at| Plain::at(mesh, at));
    clients.iter_mut().for_each(|client| assert!(client.ask(mesh, "INCR n").parse::<u8>().is_ok()));
    assert_eq!(order(mesh, A, "FAILOVER"), "OK");
    clients.iter_mut().for_each(|client| client.send(mesh, "INCR n"));
    let mut counts = clients.map(|mut client| client.receive(mesh, seconds(1)));
    counts.sort();
    assert_eq!(counts, ["4", "5", "6"]);
}

#[test]
fn a_primary_that_shuts_down_leaves_no_write_with_an_unknown_outcome() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "INCR n"), "1");
    mesh.servers[A].node.terminate(mesh.now);
    assert_eq!(client.ask(mesh, "INCR n"), "");
    // The process ends while the proxy tries again.
    stall(mesh, B, A, true);
    mesh.run(Nanos::from_millis(200));
    mesh.isolate(A);
    promote_c(mesh);
    assert_eq!(client.receive(mesh, seconds(1)), "2");
}

#[test]
fn a_repeated_wait_does_not_vouch_for_a_lost_primary() {
    let mesh = &mut replicated(&[]);
    let client = &mut Plain::at(mesh, B);
    assert_eq!(client.ask(mesh, "SET k 1"), "OK");
    mesh.isolate(A);
    promote_c(mesh);
    mesh.run(seconds(2));
    client.send(mesh, "WAIT 1 0; WAIT 1 0; SET k 1; WAIT 1 0");
    assert_eq!(client.receive(mesh, seconds(2)), "0; 0; OK; 1");
}

#[test]
fn the_end_of_the_input_cancels_only_the_request_that_blocks_and_those_behind_it() {
    let mesh = &mut replicated(&[]);
    for at in [A, B] {
        let client = &mut Plain::at(mesh, at);
        client.send(mesh, "RPUSH jobs first; BLPOP jobs 0; BLPOP jobs 0; DEL jobs");
        mesh.servers[at].node.client_input_ended(client.id, mesh.now);
        assert_eq!(client.receive(mesh, Nanos::ZERO), "1; [jobs first]", "at {at}");
        assert!(client.is_closed(mesh));
        order(mesh, A, "RPUSH jobs second");
        assert_eq!(order(mesh, A, "LPOP jobs"), "second");
    }
}

#[test]
fn a_paused_write_follows_a_handover() {
    for at in [A, B] {
        let mesh = &mut Mesh::of(3, &[&PORT[..], &["--group-members", "h:7000 h:7001 h:7002"]].concat());
        mesh.run(seconds(2));
        let client = &mut Plain::at(mesh, at);
        assert_eq!(order(mesh, A, "CLIENT PAUSE 60000 WRITE"), "OK");
        assert_eq!(client.ask(mesh, "INCR n"), "");
        assert_eq!(order(mesh, A, "FAILOVER"), "OK");
        assert_eq!(client.receive(mesh, seconds(2)), "1", "at {at}");
    }
}

#[test]
fn a_client_with_too_many_unread_replies_is_read_up_to_the_query_buffer_limit() {
    let mesh = &mut Mesh::of(1, &[&PORT[..], &["--client-query-buffer-limit", "1mb"]].concat());
    mesh.run(seconds(1));
    order(mesh, A, "SETRANGE long 10000000 x");
    let client = &mut Plain::at(mesh, A);
    while mesh.servers[A].node.wants_input(client.id) {
        client.send(mesh, "GET long");
    }
    assert!(mesh.servers[A].node.reads_ahead(client.id));
    client.input.extend_from_slice("GET long\r\n".repeat(200_000).as_bytes());
    mesh.servers[A].node.client_data(client.id, &mut client.input, mesh.now);
    mesh.settle();
    assert!(client.is_closed(mesh) && mesh.has_logged(A, "query buffer limit"));
}
