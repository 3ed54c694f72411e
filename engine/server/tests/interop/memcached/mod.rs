//! `memcached-port` with Memcached's own tools, and with Redis as a replica and as a reader of the files. `differential`
//! compares its replies with those of Debian's `memcached`.

mod differential;

use std::io::{Read, Write};
use std::net::TcpStream;

use squall_resp::Value;
use squall_testkit::Authority;

use crate::dataset::await_equal;
use crate::harness::{PATIENCE, Program, Server, eventually, free_port, require, words};

/// A server, and its `memcached-port`.
fn start(options: &[&str]) -> (Server, u16) {
    let port = free_port();
    (Server::squall(&[&["--memcached-port", &port.to_string()], options].concat()), port)
}

/// The same for a replica, which forwards all requests, with I/O threads.
fn start_replica(primary: &Server) -> (Server, u16) {
    let (replica, port) =
        start(&["--replicaof", "127.0.0.1", &primary.port().to_string(), "--io-threads", "3"]);
    eventually("the replica has the dataset", || replica.info("master_link_status") == "up");
    (replica, port)
}

fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("set");
    stream.set_nodelay(true).expect("set");
    stream
}

/// Sends requests, and reads until the replies end with `end`.
fn exchange(stream: &mut (impl Read + Write), requests: &[u8], end: &[u8]) -> Vec<u8> {
    stream.write_all(requests).expect("written");
    let (mut replies, mut piece) = (Vec::new(), [0; 16 << 10]);
    while !replies.ends_with(end) {
        let count = stream.read(&mut piece).unwrap_or(0);
        assert!(count > 0, "{:.500} gets only {}", requests.escape_ascii(), replies.escape_ascii());
        replies.extend_from_slice(&piece[..count]);
    }
    replies
}

/// Requests and replies of the text protocol, with `|` for a line end.
fn ask(stream: &mut (impl Read + Write), requests: &str) -> String {
    let replies = exchange(stream, format!("{requests}mn|").replace('|', "\r\n").as_bytes(), b"MN\r\n");
    String::from_utf8_lossy(&replies[..replies.len() - 4]).replace("\r\n", "|")
}

#[test]
#[ignore = "needs Memcached"]
fn memccapable_passes() {
    require("memcping");
    let (primary, direct) = start(&[]);
    let (_replica, forwarded) = start_replica(&primary);
    for port in [direct, forwarded] {
        let said = words("memccapable", &["-h", "127.0.0.1", "-p", &port.to_string(), "-t", "20"], b"");
        assert!(said.ends_with("All tests passed\n"), "{said}");
    }
}

#[test]
fn a_client_that_reads_late_gets_all_replies_and_little_is_kept_for_it() {
    const READS: usize = 4_000;
    for threads in ["1", "3"] {
        let (server, port) = start(&["--io-threads", threads]);
        let (mut stream, value) = (connect(port), "x".repeat(10_000));
        assert_eq!(ask(&mut stream, &format!("set k 0 0 10000|{value}|")), "STORED|");
        stream.write_all(format!("get{}\r\n", " k".repeat(READS)).as_bytes()).expect("written");
        eventually("the request has begun", || server.info("keyspace_hits") != "0");
        let answered: usize = server.info("keyspace_hits").parse().expect("a number");
        assert!(answered < READS / 2, "{answered} replies wait");
        let one = format!("VALUE k 0 10000\r\n{value}\r\n");
        assert!(exchange(&mut stream, b"", b"END\r\n") == format!("{}END\r\n", one.repeat(READS)).as_bytes());
    }
}

#[test]
fn clients_connect_with_tls() {
    let authority = Authority::create();
    authority.certify("server");
    let (port, certificate, key) = (free_port(), authority.file("server.crt"), authority.file("server.key"));
    let files = ["--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-auth-clients", "no"];
    let _server = Server::squall(&[&["--tls-memcached-port", &port.to_string()], &files[..]].concat());
    let mut stream = crate::encryption::connect(&authority, port);
    assert_eq!(ask(&mut stream, "set k 3 0 1|x|get k|"), "STORED|VALUE k 3 1|x|END|");
}

#[test]
#[ignore = "needs Redis 8.10, Valkey and redis-server"]
fn redis_and_valkey_see_items_as_strings_in_the_stream_and_in_the_files() {
    for program in [Program::Redis, Program::NewestRedis, Program::Valkey] {
        program.require();
        let (mut server, port) = start(&["--appendonly", "yes"]);
        let mut stream = connect(port);
        ask(&mut stream, "set early 7 0 1|x|");
        let replica = Server::start(program, &["--replicaof", "127.0.0.1", &server.port().to_string()]);
        eventually("the replica has the dataset", || replica.info("master_link_status") == "up");
        ask(&mut stream, "set k 5 1000 1|1|incr k 2|md k I|mg k v|mg new N1000|touch early 1000|");
        await_equal(&server, &replica);
        assert_eq!(replica.info("total_error_replies"), "0");
        server.client().ask(&["SAVE"]);
        server.signal("TERM");
        server.await_exit();
        for has_log in ["no", "yes"] {
            let reader = Server::start_in(&server.directory(), program, &["--appendonly", has_log]);
            assert_eq!(reader.client().ask(&["DBSIZE"]), Value::Integer(3));
            assert_eq!(reader.client().ask(&["GET", "k"]), Value::Bulk("3".into()));
        }
    }
}

#[test]
fn requests_run_and_are_answered_although_their_client_has_closed_its_side() {
    let (primary, direct) = start(&["--appendonly", "yes", "--appendfsync", "always"]);
    let (_replica, forwarded) = start_replica(&primary);
    for port in [direct, forwarded] {
        let mut stream = connect(port);
        assert_eq!(ask(&mut stream, "set n 0 0 1|0|"), "STORED|");
        stream.write_all("incr n 1 noreply\r\n".repeat(5_000).as_bytes()).expect("the server reads");
        stream.write_all(b"get n\r\n").expect("the server reads");
        stream.shutdown(std::net::Shutdown::Write).expect("it is connected");
        let mut replies = String::new();
        stream.read_to_string(&mut replies).expect("the server closes the connection in the end");
        assert_eq!(replies, "VALUE n 0 4\r\n5000\r\nEND\r\n");
    }
}

#[test]
fn forwarded_reads_of_long_values_evict_nothing() {
    let (primary, _) = start(&["--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru"]);
    let (replica, port) = start_replica(&primary);
    let (mut stream, value) = (connect(port), "v".repeat(500_000));
    assert_eq!(ask(&mut stream, &format!("set long 0 0 {}|{value}|", value.len())), "STORED|");
    let replies = exchange(&mut stream, format!("get{}\r\n", " long".repeat(200)).as_bytes(), b"END\r\n");
    assert!(replies.len() > 200 * value.len());
    assert_eq!(primary.info("evicted_keys"), "0");
    assert!(replica.info("used_memory_peak").parse::<usize>().expect("a number") < 40 << 20);
}

#[test]
fn a_full_server_counts_on_and_drops_the_value_that_it_cannot_replace() {
    let (server, port) = start(&[]);
    let mut stream = connect(port);
    assert_eq!(ask(&mut stream, "set n 0 0 1|1|set k 0 0 1|v|"), "STORED|STORED|");
    server.client().done(&["CONFIG", "SET", "maxmemory", "1"]);
    let refusal = "SERVER_ERROR out of memory storing object|";
    assert_eq!(ask(&mut stream, "incr n 1|mg n v N30|mg new v N30|"), format!("2|VA 1|2|{refusal}"));
    assert_eq!(ask(&mut stream, "set k 0 0 1|w|get k|"), format!("{refusal}END|"));
}
