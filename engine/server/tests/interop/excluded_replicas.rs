//! A replica of Redis that cannot be told a write does not count. The conformance suite checks for generated requests that no
//! data goes missing in silence; these tests are about what the operator sees and does.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use squall_resp::Value;

use crate::failover::follow;
use crate::harness::{Program, Server, eventually, free_port, path_text, run};

/// Redis 7.0 has no fields that expire.
const WRITE_FOR_NEWER_SERVERS: [&str; 8] =
    ["HSETEX", "session", "EX", "100000", "FIELDS", "1", "user", "ada"];

/// Makes a write, and returns how many replicas acknowledge it within the time.
fn acknowledgements(primary: &Server, timeout_ms: &str) -> i64 {
    let mut client = primary.client();
    client.done(&["INCR", "writes"]);
    client.integer(&["WAIT", "1", timeout_ms])
}

#[test]
#[ignore = "needs redis-server"]
fn a_replica_waits_with_its_data_until_the_key_that_it_cannot_load_is_gone() {
    Program::Redis.require();
    let primary = Server::squall(&[]);
    let replica = Server::start(Program::Redis, &[]);
    follow(&replica, &primary);
    assert_eq!(acknowledgements(&primary, "0"), 1);

    primary.client().done(&WRITE_FOR_NEWER_SERVERS);
    assert_eq!(acknowledgements(&primary, "100"), 0);
    let cause = "Redis 7.0 has no hash fields that expire";
    let exclusion = format!("ip=127.0.0.1,port={},state=lacks_key,db=0,cause={cause}", replica.port());
    assert_eq!(primary.info("excluded_replica0"), exclusion);
    eventually("the log names the cause", || primary.log_text().contains(&format!("database 0: {cause}")));
    assert!(!primary.log_text().contains("session"), "the name of a key may be a secret");
    let status =
        run(path_text(&Program::Squall.path()), &["status", &format!("127.0.0.1:{}", primary.port())], b"");
    assert!(String::from_utf8_lossy(&status.stdout).contains(cause), "{status:?}");
    assert_eq!(replica.client().text(&["GET", "writes"]).as_deref(), Some("1"));
    assert_eq!(replica.client().integer(&["EXISTS", "session"]), 0, "it has no part of the write");

    primary.client().done(&["HPERSIST", "session", "FIELDS", "1", "user"]);
    assert_eq!(acknowledgements(&primary, "0"), 1);
    assert_eq!(replica.client().text(&["HGET", "session", "user"]).as_deref(), Some("ada"));
    assert_eq!(primary.client().info("excluded_replica0"), None);
}

/// The replica has a password that the primary does not know, so it may be the oldest release with its handshake.
#[test]
#[ignore = "needs redis-server"]
fn a_replica_that_does_not_say_what_it_is_gets_no_doubtful_write() {
    Program::Redis.require();
    let primary = Server::squall(&[]);
    let port = primary.port().to_string();
    let replica = Server::start(Program::Redis, &[]);
    let mut operator = replica.client();
    operator.done(&["CONFIG", "SET", "requirepass", "unknown"]);
    operator.done(&["REPLICAOF", "127.0.0.1", &port]);
    assert_eq!(acknowledgements(&primary, "0"), 1);
    let mut client = primary.client();
    client.done(&["CONFIG", "SET", "min-replicas-to-write", "1"]);
    eventually("the replica is good", || primary.info("min_slaves_good_slaves") == "1");

    client.done(&WRITE_FOR_NEWER_SERVERS);
    assert_eq!(client.integer(&["WAIT", "1", "100"]), 0);
    assert!(primary.info("excluded_replica0").contains("cause=Redis 7.0 (assumed unless compatible-with"));
    assert_eq!(operator.integer(&["EXISTS", "session"]), 0);
    eventually(
        "writes are refused",
        || matches!(client.ask(&["INCR", "writes"]), Value::Error(error) if error.starts_with("NOREPLICAS")),
    );

    client.done(&["CONFIG", "SET", "min-replicas-to-write", "0"]);
    client.done(&["DEL", "session"]);
    assert_eq!(acknowledgements(&primary, "0"), 1);
    assert_eq!(operator.text(&["GET", "writes"]), primary.client().text(&["GET", "writes"]));
}

/// The test plays a replica, and answers only when it has been taken for Redis 7.0.
#[test]
fn a_late_answer_of_a_replica_ends_its_exclusion() {
    let primary = Server::squall(&[]);
    primary.client().done(&WRITE_FOR_NEWER_SERVERS);
    let port = free_port();
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
    let ask_for_sync = || {
        let mut link = TcpStream::connect(("127.0.0.1", primary.port())).expect("a connection");
        write!(link, "REPLCONF listening-port {port} capa eof capa psync2\r\n").expect("sent");
        link.read_exact(&mut [0; 5]).expect("OK");
        link.write_all(b"PSYNC ? -1\r\n").expect("sent");
        (link, listener.accept().expect("the question").0)
    };
    let is_excluded = || primary.client().info("excluded_replica0").is_some();
    let _aborted = ask_for_sync();
    eventually("the transfer is aborted", is_excluded);
    let (link, mut question) = ask_for_sync();
    eventually("the answer is overdue", || primary.log_text().matches("it has not answered").count() == 2);
    let hello = ["server", "redis", "version", "8.0.0", "mode", "standalone", "role", "replica", "modules"];
    let hello: String = hello.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    write!(question, "*0\r\n*10\r\n{hello}*0\r\n").expect("sent");
    eventually("the replica has had its dataset", || {
        (&link).write_all(b"REPLCONF ACK 0\r\n").expect("sent");
        !is_excluded()
    });
}

/// Redis would end if it got this library in a full sync.
#[test]
#[ignore = "needs redis-server"]
fn a_replica_gets_no_dataset_with_a_library_that_it_cannot_load() {
    Program::Redis.require();
    let primary = Server::squall(&[]);
    let code = "#!lua name=valkeys\nserver.register_function('one', function() return 1 end)";
    primary.client().done(&["FUNCTION", "LOAD", code]);
    let listed = primary.client().done(&["COMPATIBILITY", "redis-7.0"]);
    assert!(format!("{listed:?}").contains("valkeys"), "{listed:?}");
    let mut replica =
        Server::start(Program::Redis, &["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    eventually("the replica waits", || {
        primary
            .client()
            .info("excluded_replica0")
            .is_some_and(|text| text.contains("no Lua table named server"))
    });

    primary.client().done(&["FUNCTION", "DELETE", "valkeys"]);
    assert_eq!(acknowledgements(&primary, "0"), 1);
    primary.client().done(&["FUNCTION", "LOAD", code]);
    assert_eq!(acknowledgements(&primary, "100"), 0);
    replica.assert_alive();
}

/// Redis would refuse the SELECT, and apply the write to database 0.
#[test]
#[ignore = "needs redis-server"]
fn a_replica_in_a_cluster_gets_no_write_to_a_database_that_it_lacks() {
    Program::Redis.require();
    let [primary_bus, replica_bus] = [free_port(), free_port()].map(|port| port.to_string());
    let primary = Server::squall(&[
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        &primary_bus,
        "--cluster-databases",
        "2",
    ]);
    let replica =
        Server::start(Program::Redis, &["--cluster-enabled", "yes", "--cluster-port", &replica_bus]);
    let mut client = primary.client();
    client.done(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    let id = client.text(&["CLUSTER", "MYID"]).expect("it has an id");
    replica.client().done(&["CLUSTER", "MEET", "127.0.0.1", &primary.port().to_string(), &primary_bus]);
    eventually("it follows", || {
        !matches!(replica.client().ask(&["CLUSTER", "REPLICATE", &id]), Value::Error(_))
    });
    eventually("the cluster serves", || !matches!(client.ask(&["SET", "key", "of 0"]), Value::Error(_)));
    assert_eq!(client.integer(&["WAIT", "1", "0"]), 1);

    client.done(&["SELECT", "1"]);
    client.done(&["SET", "key", "of 1"]);
    assert_eq!(client.integer(&["WAIT", "1", "100"]), 0);
    eventually("INFO names the database", || primary.info("excluded_replica0").contains("db=1,"));
    let mut reader = replica.client();
    reader.done(&["READONLY"]);
    assert_eq!(reader.text(&["GET", "key"]).as_deref(), Some("of 0"));
}

#[test]
#[ignore = "needs redis-server"]
fn a_replica_gets_no_write_beyond_its_number_of_databases() {
    Program::Redis.require();
    // The second user has only the rights that Redis documents for replication, so it cannot ask for the number.
    for (rights, last, next) in [("+@all", "15", "16"), ("+psync +replconf +ping", "0", "1")] {
        let user = format!("--user copy on >secret {rights}");
        let login = [&user, "--masteruser", "copy", "--masterauth", "secret"];
        let primary = Server::squall(&[&["--databases", "32"], &login[..]].concat());
        let replica = Server::start(Program::Redis, &login[1..]);
        let rules: Vec<&str> = user.split(' ').skip(1).collect();
        replica.client().done(&[&["ACL", "SETUSER"], &rules[..]].concat());
        follow(&replica, &primary);
        let mut client = primary.client();
        for (db, acknowledging, timeout_ms) in [(last, 1, "0"), (next, 0, "100")] {
            client.done(&["SELECT", db]);
            client.done(&["SET", "key", db]);
            assert_eq!(client.integer(&["WAIT", "1", timeout_ms]), acknowledging, "{rights}, database {db}");
        }
        assert_eq!(replica.client().done(&["ACL", "LOG"]), Value::Array(Vec::new()), "{rights}");
    }
}

#[test]
fn only_a_library_that_reads_the_global_server_needs_valkey() {
    let primary = Server::squall(&[]);
    let bodies = [
        (true, "local api = server"),
        (true, "local server = server"),
        (true, "local function f(a, b) return 'x' .. server.call('PING') end"),
        (false, "-- server.call\n--[==[ ]] server ]==] local text = 'it\\'s the server' .. [[server]]"),
        (false, "local t = { server = 1 } local u = t.server"),
        (false, "local a, server = 1, redis local b = server"),
        (false, "local function f(a, server) return server end"),
    ];
    for (needs_valkey, body) in bodies {
        let code =
            format!("#!lua name=server\n{body}\nredis.register_function('one', function() return 1 end)");
        primary.client().done(&["FUNCTION", "LOAD", "REPLACE", &code]);
        let listed = primary.client().done(&["COMPATIBILITY", "redis-8.10"]);
        assert_eq!(listed != Value::Array(Vec::new()), needs_valkey, "{body}");
    }
}
