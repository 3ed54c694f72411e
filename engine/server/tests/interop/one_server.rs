//! A server with several shards in a cluster is one server, whichever shard a connection lands on.

use std::collections::BTreeSet;

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Server, eventually, free_port, path_text};

/// A server, and a client at each of its shards.
fn start(options: &[&str]) -> (Server, [Client; 3]) {
    // One MSET reaches all shards.
    let server = Server::with_shards(&[options, &["--proxy-split-transactions", "yes"]].concat());
    let (mut clients, mut spare) = ([None, None, None], Vec::new());
    while clients.iter().any(Option::is_none) {
        let mut client = server.client();
        let shard = (client.integer(&["CLIENT", "ID"]) - 1) as usize % 3;
        spare.extend(clients[shard].replace(client));
    }
    drop(spare);
    let mut clients = clients.map(Option::unwrap);
    eventually("the other clients have gone", || number(&mut clients[0], "connected_clients") == 3);
    (server, clients)
}

/// The words of a reply, with blanks between them.
fn flat(value: Value) -> String {
    match value {
        Value::Array(values) => values.into_iter().map(flat).collect::<Vec<_>>().join(" "),
        Value::Bulk(text) => String::from_utf8_lossy(&text).into_owned(),
        Value::Simple(text) | Value::Error(text) => text,
        Value::Integer(number) => number.to_string(),
        _ => "nil".to_owned(),
    }
}

fn ask(client: &mut Client, line: &str) -> String {
    flat(client.ask(&line.split(' ').collect::<Vec<_>>()))
}

#[track_caller]
fn expect(client: &mut Client, line: &str, part: &str) {
    let reply = ask(client, line);
    assert!(reply.contains(part), "{line}: {reply}");
}

fn number(client: &mut Client, field: &str) -> u64 {
    client.info(field).unwrap().parse().unwrap()
}

/// The keys `b`, `c` and `a` belong to the shards 0, 1 and 2.
const FILL: &str = "MSET a 1 b 2 c 3";

#[test]
fn links_need_no_user_and_give_clients_no_rights() {
    let (_server, [mut a, mut b, mut c]) = start(&["--rename-command", "PROXY", "P2"]);
    expect(&mut b, "ACL SETUSER admin on >x ~* &* +@all", "OK");
    expect(&mut b, "ACL SETUSER app on >x ~a +@all", "OK");
    expect(&mut c, "AUTH admin x", "OK");
    expect(&mut a, "AUTH app x", "OK");
    expect(&mut c, "ACL SETUSER default off -@all resetkeys", "OK");
    expect(&mut c, FILL, "OK");
    expect(&mut c, "FT.CREATE i SCHEMA f TAG", "OK");
    expect(&mut c, "HSET {b}h f v", "1");
    expect(&mut c, "FT.SEARCH i *", "{b}h");
    expect(&mut c, "P2 LINK 1", "'shards'");
    expect(&mut a, "EVAL return(redis.call('get','{a}2')) 1 a", "ACL failure");
    expect(&mut b, "GET a", "NOPERM");
    expect(&mut a, "ACL LOG", "{a}2");
    expect(&mut a, "ACL LOG RESET", "OK");
    assert_eq!(ask(&mut c, "ACL LOG"), "");
    assert_eq!(ask(&mut c, "ACL DELUSER admin"), "1");
    assert!(!c.pings());
}

#[test]
fn settings_reach_all_shards() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (server, mut clients) = start(&["--aclfile", path_text(file.path())]);
    for (turn, setting) in ["hz 20", "appendonly yes", "maxclients 77", "requirepass x"].iter().enumerate() {
        expect(&mut clients[turn % 3], &format!("CONFIG SET {setting}"), "OK");
        clients.iter_mut().for_each(|client| expect(client, "CONFIG GET *", setting));
    }
    expect(&mut server.client(), "GET a", "NOAUTH");
    let [a, b, c] = &mut clients;
    for line in ["ACL SETUSER saved", "ACL SAVE", "ACL SETUSER unsaved", "ACL LOAD"] {
        expect(c, line, "OK");
    }
    // Shared users stay on top of those of the file.
    assert_eq!(ask(b, "ACL USERS"), "default saved unsaved");
    b.done(&["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"]);
    assert_eq!(["a", "b", "c"].map(|key| a.integer(&["FCALL", "f", "1", key])), [7; 3]);
    expect(c, "FUNCTION FLUSH", "OK");
    expect(a, "FCALL f 1 c", "not found");
}

#[test]
fn messages_and_invalidations_cross_shards_once() {
    let (_server, [mut a, mut b, mut c]) = start(&[]);
    let id = ask(&mut b, "CLIENT ID");
    ask(&mut b, "SUBSCRIBE news");
    ask(&mut b, "SUBSCRIBE __redis__:invalidate");
    for message in 0..200 {
        a.integer(&["PUBLISH", "news", &message.to_string()]);
        assert_eq!(flat(b.read()), format!("message news {message}"));
    }
    let long = "x".repeat(300_000);
    a.integer(&["PUBLISH", "news", &long]);
    assert!(flat(b.read()).ends_with(&long));
    assert_eq!(ask(&mut c, "PUBSUB NUMSUB news"), "news 1");
    assert_eq!(number(&mut c, "pubsub_clients"), 1);
    expect(&mut a, &format!("CLIENT TRACKING ON REDIRECT {id}"), "OK");
    ask(&mut a, "GET a");
    ask(&mut c, FILL);
    assert_eq!(flat(b.read()), "message __redis__:invalidate a");
}

#[test]
fn commands_about_clients_cover_all_shards() {
    let (server, [mut a, mut b, mut c]) = start(&[]);
    ask(&mut a, FILL);
    assert_eq!(ask(&mut c, "CLIENT LIST").lines().count(), 3);
    let id = ask(&mut b, "CLIENT ID");
    b.send(b"BLPOP {a}list 0\r\n");
    eventually("it blocks", || number(&mut a, "blocked_clients") == 1);
    assert_eq!(ask(&mut a, &format!("CLIENT UNBLOCK {id}")), "1");
    assert_eq!(flat(b.read()), "nil");
    expect(&mut c, "CONFIG SET maxclients 4", "OK");
    let mut beside_a = server.client();
    assert!(beside_a.pings());
    assert!(flat(server.client().read()).contains("max number"));
    expect(&mut b, "CLIENT PAUSE 100000 WRITE", "OK");
    a.send(b"INCR a\r\n");
    eventually("it waits", || number(&mut c, "blocked_clients") == 1);
    assert_eq!(ask(&mut beside_a, "GET c"), "3");
    expect(&mut c, "CLIENT UNPAUSE", "OK");
    assert_eq!(flat(a.read()), "2");
    assert_eq!(ask(&mut c, "CLIENT KILL TYPE normal"), "3");
    assert!(!a.pings() && !b.pings());
    assert_eq!(ask(&mut c, "DBSIZE"), "3");
}

#[test]
fn one_shard_can_use_all_of_maxmemory_and_gives_it_up_to_another() {
    const LIMIT: u64 = 4 << 20;
    let (_server, [mut a, ..]) = start(&["--maxmemory", "4mb"]);
    let fill = |client: &mut Client, tag: &str, count: usize| {
        (0..count).filter(|key| ask(client, &format!("SETRANGE {{{tag}}}{key} 19999 x")) == "20000").count()
    };
    fill(&mut a, "a", 250);
    assert!((LIMIT * 95 / 100..LIMIT * 102 / 100).contains(&number(&mut a, "used_memory_dataset")));
    assert!(fill(&mut a, "b", 20) <= 1);
    expect(&mut a, "CONFIG SET maxmemory-policy allkeys-lru", "OK");
    assert_eq!(fill(&mut a, "c", 600), 600);
    eventually("it is within the limit", || number(&mut a, "used_memory_dataset") <= LIMIT);
    let kept = ask(&mut a, "KEYS {c}*").split(' ').count() as u64;
    assert!(kept * 20_000 > LIMIT * 7 / 10, "{kept}");
    for line in ["FLUSHALL", "SETRANGE a 3000000 x", "SETRANGE c 3000000 x"] {
        ask(&mut a, line);
    }
    eventually("the older key has made room", || ask(&mut a, "KEYS *") == "c");
}

#[test]
fn statistics_are_those_of_the_server() {
    let (metrics, memcached) = (free_port(), free_port());
    let (_server, mut clients) =
        start(&["--metrics-port", &metrics.to_string(), "--memcached-port", &memcached.to_string()]);
    for (client, key) in clients.iter_mut().zip(["a", "b", "c"]) {
        client.done(&["SET", key, "v"]);
        client.ask(&["LPOP", key]);
    }
    assert_eq!(clients.iter_mut().map(|it| it.info("run_id")).collect::<BTreeSet<_>>().len(), 1);
    for part in
        ["cmdstat_set:calls=3,", "errorstat_WRONGTYPE:count=3", "db0:keys=3", "shard2:role=master,keys=1"]
    {
        expect(&mut clients[1], "INFO all", part);
    }
    expect(&mut clients[1], "MEMORY STATS", "keys.count 3");
    expect(&mut clients[2], "LATENCY HISTOGRAM set", "calls 3");
    for (port, request, part) in [
        (metrics, "GET /metrics HTTP/1.0\r\n\r\n", "redis_commands_latencies_usec_count{cmd=\"set\"} 3"),
        (memcached, "stats\r\nquit\r\n", "STAT curr_items 3"),
    ] {
        let mut reader = Client::connect(port);
        reader.send(request.as_bytes());
        assert!(String::from_utf8_lossy(&reader.rest()).contains(part), "{part}");
    }
}

#[test]
fn a_script_that_blocks_one_shard_shows_at_the_others() {
    let (_server, [mut a, mut b, mut c]) = start(&["--busy-reply-threshold", "1"]);
    c.send(b"EVAL \"while true do end\" 1 a\r\n");
    eventually("it is busy", || ask(&mut a, "GET a").starts_with("BUSY"));
    expect(&mut a, "READY", "NOTREADY");
    expect(&mut a, "SAVE", "BUSY");
    expect(&mut b, "SCRIPT KILL", "OK");
    assert!(flat(c.read()).contains("killed"));
}

#[test]
fn clients_that_share_a_link_keep_their_databases() {
    let (server, _others) = start(&["--cluster-databases", "2"]);
    let mut clients: Vec<Client> = (0..9).map(|_| server.client()).collect();
    clients[3..6].iter_mut().for_each(|client| expect(client, "SELECT 1", "OK"));
    for _ in 0..2 {
        clients.iter_mut().for_each(|client| _ = ask(client, "INCR a"));
    }
    assert_eq!([0, 3].map(|at| ask(&mut clients[at], "GET a")), ["12", "6"]);
}

#[test]
fn all_shards_go_on_if_one_cannot_save_for_a_shutdown() {
    let (mut server, mut clients) = start(&[]);
    std::fs::create_dir(server.file("shard-2/dump.rdb")).unwrap();
    for client in &mut clients {
        expect(client, "SHUTDOWN SAVE", "Errors trying to SHUTDOWN");
        expect(client, "MSET a 1 b 1 c 1", "OK");
    }
    std::fs::remove_dir(server.file("shard-2/dump.rdb")).unwrap();
    clients[1].send(b"SHUTDOWN SAVE\r\n");
    assert!(server.await_exit().success() && server.file("shard-2/dump.rdb").is_file());
}
