//! Clients that close their sending side right after their requests, as `nc -N` does. The expected replies are those of
//! Redis, which `SQUALL_SERVER` can confirm.

use crate::client::Client;
use crate::harness::{Server, eventually, free_port};

const SLOW_READ: &str = "LRANGE list 0 -1";

fn server_with_a_long_list(threads: &str) -> Server {
    let server = Server::squall(&["--io-threads", threads, "--appendonly", "yes", "--appendfsync", "always"]);
    server.client().done(&[&["RPUSH", "list"][..], &vec!["x"; 20_000]].concat());
    server
}

/// Sends `request` between two increments of a new counter, ends the input, and returns all replies.
fn replies_around(server: &Server, request: &str) -> String {
    let mut client = server.client();
    client.done(&["DEL", "n"]);
    assert!(client.send(format!("INCR n\r\n{request}\r\nINCR n\r\n").as_bytes()));
    client.finish_sending();
    String::from_utf8_lossy(&client.rest()).into_owned()
}

#[test]
fn all_requests_before_the_end_of_the_input_are_answered() {
    for threads in ["1", "3"] {
        let server = server_with_a_long_list(threads);
        for request in
            ["PING", SLOW_READ, "EVAL \"for i = 1, 1000000 do end\" 0", "SAVE", "CONFIG SET appendonly no"]
        {
            let replies = replies_around(&server, request);
            assert!(
                replies.starts_with(":1\r\n") && replies.ends_with("\r\n:2\r\n"),
                "{threads} threads, {request}: {replies:.100}"
            );
        }
    }
}

#[test]
fn the_end_of_the_input_cancels_a_request_that_could_wait_for_ever() {
    for threads in ["1", "3"] {
        let server = server_with_a_long_list(threads);
        for (request, replies) in [
            ("BLPOP nothing 0", ":1\r\n"),
            ("XREAD BLOCK 0 STREAMS nothing $", ":1\r\n"),
            ("WAIT 1 0", ":1\r\n"),
            ("CLIENT PAUSE 1000000 WRITE", ":1\r\n+OK\r\n"),
        ] {
            assert_eq!(replies_around(&server, request), replies, "{threads} threads, {request}");
            server.client().done(&["CLIENT", "UNPAUSE"]);
            assert_eq!(
                server.client().text(&["GET", "n"]).as_deref(),
                Some("1"),
                "{threads} threads, {request}"
            );
        }
    }
}

#[test]
fn a_write_behind_slow_reads_is_executed_although_its_client_is_gone() {
    let server = server_with_a_long_list("3");
    assert!(server.client().send(format!("PING\r\n{SLOW_READ}\r\n{SLOW_READ}\r\nINCR n\r\n").as_bytes()));
    let mut observer = server.client();
    eventually("the write is executed", || observer.integer(&["EXISTS", "n"]) == 1);
    eventually("the client is forgotten", || observer.info("connected_clients").as_deref() == Some("1"));
}

/// A primary, its replica, and the `proxy-port` of the replica, which forwards every request.
fn behind_a_proxy(threads: &str) -> (Server, Server, u16) {
    let primary = Server::squall(&["--repl-diskless-sync-delay", "0"]);
    let port = free_port();
    let replica = Server::squall(&["--io-threads", threads, "--proxy-port", &port.to_string()]);
    replica.client().done(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
    eventually("the replica is online", || replica.info("master_link_status") == "up");
    (primary, replica, port)
}

#[test]
fn the_proxy_forwards_a_whole_pipeline_although_its_client_is_gone() {
    for threads in ["1", "3"] {
        let (primary, _replica, port) = behind_a_proxy(threads);
        assert!(Client::connect(port).send("INCR n\r\n".repeat(1_000).as_bytes()));
        let mut observer = primary.client();
        eventually("all writes are executed", || observer.text(&["GET", "n"]).as_deref() == Some("1000"));
    }
}

#[test]
fn the_proxy_answers_all_requests_up_to_one_that_blocks() {
    for threads in ["1", "3"] {
        let (primary, _replica, port) = behind_a_proxy(threads);
        for (request, replies) in [
            ("BLPOP nothing 0", ":1\r\n"),
            ("XREAD BLOCK 0 STREAMS nothing $", ":1\r\n"),
            ("WAIT 2 0", ":1\r\n"),
            ("BLMOVE list list LEFT RIGHT 0", ":1\r\n$1\r\nx\r\n:2\r\n"),
            ("XREAD STREAMS nothing 0", ":1\r\n*-1\r\n:2\r\n"),
        ] {
            primary.client().done(&["DEL", "list"]);
            let mut client = Client::connect(port);
            assert!(client.send(format!("RPUSH list x\r\n{request}\r\nRPUSH list x\r\n").as_bytes()));
            client.finish_sending();
            assert_eq!(String::from_utf8_lossy(&client.rest()), replies, "{threads} threads, {request}");
            eventually("the request is cancelled", || primary.info("blocked_clients") == "0");
        }
    }
}

#[test]
fn the_proxy_notices_a_close_behind_a_long_pipeline_that_waits() {
    for threads in ["1", "3"] {
        let (primary, _replica, port) = behind_a_proxy(threads);
        primary.client().done(&["CLIENT", "PAUSE", "1000000", "WRITE"]);
        let mut client = Client::connect(port);
        assert!(client.send("INCR n\r\n".repeat(100_000).as_bytes()));
        client.finish_sending();
        assert_eq!(client.rest(), b"", "{threads} threads");
        primary.client().done(&["CLIENT", "UNPAUSE"]);
        assert_eq!(Client::connect(port).integer(&["INCR", "n"]), 1, "{threads} threads");
    }
}
