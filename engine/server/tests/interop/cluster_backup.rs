//! A cluster as one thing: its backup while clients write and slots move, a restore into other shards, and `status`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Program, Server, eventually, free_port, path_text, run};
use crate::proxy::Proxy;

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const KEYS: usize = 2_000;
/// Their slots are 3300, 7365 and 15495: one at each of three shards.
const COUNTERS: [&str; 3] = ["b", "c", "a"];
const LIBRARY: &str = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

/// Primaries with equal shares of the slots.
fn cluster(shards: usize, options: &[&str]) -> Vec<Server> {
    let mut nodes: Vec<Server> = Vec::new();
    for shard in 0..shards {
        let bus = free_port().to_string();
        let node = Server::squall(&[&["--cluster-enabled", "yes", "--cluster-port", &bus], options].concat());
        let [first, last] =
            [shard * 16_384 / shards, (shard + 1) * 16_384 / shards - 1].map(|n| n.to_string());
        node.client().done(&["CLUSTER", "ADDSLOTSRANGE", &first, &last]);
        node.client().done(&["CLUSTER", "SET-CONFIG-EPOCH", &(shard + 1).to_string()]);
        for earlier in &nodes {
            earlier.client().done(&["CLUSTER", "MEET", "127.0.0.1", &node.port().to_string(), &bus]);
        }
        nodes.push(node);
    }
    nodes
}

fn await_cluster(nodes: &[Server]) {
    eventually("the cluster is up", || {
        nodes.iter().all(|node| text(node, &["CLUSTER", "INFO"]).contains("state:ok"))
    });
}

fn text(node: &Server, request: &[&str]) -> String {
    node.client().text(request).unwrap_or_default()
}

/// Asks one node after the other, until one does not redirect.
fn ask(clients: &mut [Client], request: &[&str]) -> Value {
    let is_answer = |reply: &Value| !matches!(reply, Value::Error(error) if error.starts_with("MOVED"));
    let turns = (0..clients.len()).cycle();
    turns.map(|at| clients[at].ask(request)).find(is_answer).expect("the turns never end")
}

fn clients(nodes: &[Server], db: &str) -> Vec<Client> {
    let mut clients: Vec<Client> = nodes.iter().map(Server::client).collect();
    clients.iter_mut().for_each(|client| drop(client.done(&["SELECT", db])));
    clients
}

/// The exit status, and what was said.
fn squall(line: &str, port: u16) -> (i32, String) {
    let line = format!("{line} 127.0.0.1:{port}");
    let output = run(SQUALL, &line.split(' ').collect::<Vec<_>>(), b"");
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into(),
    )
}

fn fill(nodes: &[Server]) {
    nodes.iter().for_each(|node| drop(node.client().done(&["FUNCTION", "LOAD", LIBRARY])));
    let (spread, whole) = (&mut clients(nodes, "0"), &mut clients(nodes, "1"));
    ask(spread, &["FT.CREATE", "index", "PREFIX", "1", "key:", "SCHEMA", "number", "NUMERIC"]);
    for number in 0..KEYS {
        ask(spread, &["HSET", &format!("key:{number}"), "number", &number.to_string()]);
    }
    ask(spread, &["SETRANGE", "large", "9000000", "end"]);
    ask(spread, &["EXPIRE", "large", "1000"]);
    ask(whole, &["MSET", "one", "1", "two", "2"]);
    for counter in COUNTERS {
        ask(spread, &["SET", counter, "0"]);
    }
    // The slot of `{f}`, 3168, stays open: one key has moved, one has not, and one is at both nodes.
    let ([from, to], port) =
        ([0, 1].map(|at| text(&nodes[at], &["CLUSTER", "MYID"])), nodes[1].port().to_string());
    spread[0].done(&["MSET", "{f}moved", "1", "{f}stays", "2", "{f}both", "old"]);
    spread[1].done(&["CLUSTER", "SETSLOT", "3168", "IMPORTING", &from]);
    spread[0].done(&["CLUSTER", "SETSLOT", "3168", "MIGRATING", &to]);
    spread[0].done(&["MIGRATE", "127.0.0.1", &port, "{f}moved", "0", "9000"]);
    spread[0].done(&["MIGRATE", "127.0.0.1", &port, "{f}both", "0", "9000", "COPY"]);
    spread[0].done(&["SET", "{f}both", "new"]);
}

/// Moves slots to and fro, with that of the whole database.
fn move_slots(nodes: &[Server], is_over: &AtomicBool) {
    for (from, to) in [(1, 2), (2, 1)].into_iter().cycle().take_while(|_| !is_over.load(Ordering::Relaxed)) {
        let id = text(&nodes[to], &["CLUSTER", "MYID"]);
        let order = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "9000", "10000", "NODE", &id];
        eventually("the order is taken", || !matches!(nodes[from].client().ask(&order), Value::Error(_)));
        eventually("the slots have moved", || {
            clients(nodes, "1")[to].ask(&["EXISTS", "one"]) == Value::Integer(1)
        });
    }
}

fn check(nodes: &[Server]) {
    let (spread, whole) = (&mut clients(nodes, "0"), &mut clients(nodes, "1"));
    let keys: i64 = spread.iter_mut().map(|client| client.integer(&["DBSIZE"])).sum();
    assert_eq!(keys as usize, KEYS + 7);
    let counts = COUNTERS.map(|counter| ask(spread, &["INCRBY", counter, "0"]));
    let [Value::Integer(first), Value::Integer(second), Value::Integer(third)] = counts else {
        panic!("numbers")
    };
    assert!(first >= second && second >= third && third >= first - 1, "{first} {second} {third}");
    let shown = |reply| format!("{reply:?}");
    let open = shown(ask(spread, &["MGET", "{f}moved", "{f}stays", "{f}both"]));
    assert_eq!(open, r#"Array([Bulk(b"1"), Bulk(b"2"), Bulk(b"new")])"#);
    assert_eq!(ask(whole, &["EXISTS", "one", "two"]), Value::Integer(2));
    assert_eq!(ask(spread, &["STRLEN", "large"]), Value::Integer(9_000_003));
    assert!(matches!(ask(spread, &["TTL", "large"]), Value::Integer(1..=1000)));
    assert!(spread.iter_mut().all(|client| client.integer(&["FCALL", "one", "0"]) == 1));
    assert_eq!(shown(ask(spread, &["FT.SEARCH", "index", "*", "LIMIT", "0", "0"])), "Array([Integer(2000)])");
}

#[test]
#[ignore = "slow"]
fn a_busy_cluster_is_restored_into_other_shards_as_it_was_at_one_moment() {
    let options = ["--cluster-whole-databases", "1", "--save", ""];
    let (source, folder) = (cluster(3, &options), tempfile::tempdir().expect("a directory"));
    let targets = ["first", "second"].map(|name| format!("{}/{name}", path_text(folder.path())));
    let (two, single) = (cluster(2, &options), [Server::squall(&[])]);
    await_cluster(&source);
    fill(&source);
    // Without a pause, the snapshot of this node would have later writes than the others.
    let far = Proxy::with_latency(&source[0], Duration::from_millis(80));
    let is_over = AtomicBool::new(false);
    let made = thread::scope(|scope| {
        scope.spawn(|| move_slots(&source, &is_over));
        scope.spawn(|| {
            let clients = &mut clients(&source, "0");
            while !is_over.load(Ordering::Relaxed) {
                clients.iter_mut().zip(COUNTERS).for_each(|(client, key)| drop(client.done(&["INCR", key])));
            }
        });
        let made =
            targets.each_ref().map(|target| squall(&format!("--backup {target} --cluster"), far.port()));
        is_over.store(true, Ordering::Relaxed);
        made
    });
    assert!(made.iter().all(|(status, _)| *status == 0), "{made:?}");
    assert!(source.iter().all(|node| node.info("squall_last_backup_time") != "0"));
    drop(source);

    await_cluster(&two);
    for (target, nodes) in targets.iter().zip([&two[..], &single]) {
        let (status, said) = squall(&format!("--restore {target} --cluster"), nodes[0].port());
        assert!(status == 0 && said.contains("Restored 2009 keys"), "{said}");
        check(nodes);
    }
    let target = &targets[0];
    assert!(run(SQUALL, &["--verify-backups", target], b"").status.success());
    assert!(squall(&format!("--restore {target} --cluster"), two[0].port()).1.contains("it has keys"));
    assert!(
        squall(&format!("--backup {target} --cluster"), single[0].port()).1.contains("no node of a cluster")
    );
    assert!(squall(&format!("--restore {target} --dir"), two[0].port()).1.contains("is of a whole cluster"));
    let spread = cluster(1, &["--cluster-databases", "2"]);
    assert!(squall(&format!("--restore {target} --cluster"), spread[0].port()).1.contains("is a whole one"));
}

/// Most of the keys are only in the log, and one command there spans slots.
#[test]
fn the_backup_of_one_server_is_spread_over_the_shards_of_a_cluster() {
    let source = Server::squall(&["--appendonly", "yes"]);
    let mut client = source.client();
    client.done(&["FUNCTION", "LOAD", LIBRARY]);
    client.done(&["FT.CREATE", "index", "PREFIX", "1", "key:", "SCHEMA", "number", "NUMERIC"]);
    for number in 0..100 {
        client.done(&["HSET", &format!("key:{number}"), "number", &number.to_string()]);
    }
    client.done(&["MSET", "a", "1", "b", "2", "gone", "3"]);
    client.done(&["RENAME", "gone", "c"]);
    client.done(&["SELECT", "1"]);
    client.done(&["SET", "job", "4", "EX", "1000"]);
    let folder = tempfile::tempdir().expect("a directory");
    let target = path_text(folder.path());
    let directory = source.directory();
    assert!(run(SQUALL, &["--backup", target, "--dir", path_text(directory.path())], b"").status.success());

    let restore = format!("--restore {target} --cluster");
    let narrow = cluster(1, &[]);
    await_cluster(&narrow);
    assert!(squall(&restore, narrow[0].port()).1.contains("the backup has database 1"));
    assert_eq!(narrow[0].client().integer(&["DBSIZE"]), 0);

    let nodes = cluster(2, &["--cluster-whole-databases", "1"]);
    await_cluster(&nodes);
    let (status, said) = squall(&restore, nodes[0].port());
    assert!(status == 0 && said.contains("Restored 104 keys") && said.contains("into 2 shards"), "{said}");
    let spread = &mut clients(&nodes, "0");
    assert_eq!(["a", "b", "c"].map(|key| ask(spread, &["INCRBY", key, "0"])), [1, 2, 3].map(Value::Integer));
    assert!(spread.iter_mut().all(|client| client.integer(&["FCALL", "one", "0"]) == 1));
    let found = Value::Array(vec![Value::Integer(100)]);
    eventually("the index is complete", || {
        spread[0].ask(&["FT.SEARCH", "index", "*", "LIMIT", "0", "0"]) == found
    });
    assert!(matches!(ask(&mut clients(&nodes, "1"), &["TTL", "job"]), Value::Integer(900..=1000)));
}

#[test]
fn a_restore_that_would_lose_a_compaction_rule_is_refused() {
    let source = Server::squall(&["--appendonly", "yes"]);
    let mut client = source.client();
    client.done(&["TS.CREATE", "a"]);
    client.done(&["TS.CREATE", "b"]);
    client.done(&["TS.CREATERULE", "a", "b", "AGGREGATION", "sum", "10"]);
    let folder = tempfile::tempdir().expect("a directory");
    let target = path_text(folder.path());
    let directory = source.directory();
    assert!(run(SQUALL, &["--backup", target, "--dir", path_text(directory.path())], b"").status.success());

    let nodes = cluster(1, &[]);
    await_cluster(&nodes);
    let (_, said) = squall(&format!("--restore {target} --cluster"), nodes[0].port());
    assert!(said.contains("\"a\" fills \"b\""), "{said}");
    assert_eq!(nodes[0].client().integer(&["DBSIZE"]), 0);
}

#[test]
fn a_shard_that_has_restarted_without_its_data_is_refused() {
    let mut nodes = cluster(2, &["--save", ""]);
    await_cluster(&nodes);
    let folder = tempfile::tempdir().expect("a directory");
    let backup = format!("--backup {} --keep 1 --cluster", path_text(folder.path()));
    assert_eq!(squall(&backup, nodes[1].port()).0, 0);
    nodes[1].signal("TERM");
    nodes[1].await_exit();
    let options = ["--cluster-enabled", "yes", "--cluster-port", &free_port().to_string(), "--save", ""];
    nodes[1] = Server::start_in(&nodes[1].directory(), Program::Squall, &options);
    eventually("the node has read its configuration", || {
        !matches!(nodes[1].client().ask(&["CLUSTER", "INFO"]), Value::Error(_))
    });
    await_cluster(&nodes);
    let (status, said) = squall(&backup, nodes[1].port());
    assert!(status == 2 && said.contains("a restart without its data"), "{said}");
    assert_eq!(squall(&format!("--new-dataset {backup}"), nodes[1].port()).0, 0);
    assert_eq!(squall(&backup, nodes[1].port()).0, 0);
}

#[test]
#[ignore = "slow"]
fn a_restore_counts_the_keys_that_have_arrived() {
    let source = cluster(1, &[]);
    await_cluster(&source);
    for number in 0..100 {
        source[0].client().done(&["SETRANGE", &format!("key:{number}"), "200000", "end"]);
    }
    source[0].client().done(&["SET", "session", "1", "PX", "3000"]);
    let folder = tempfile::tempdir().expect("a directory");
    let target = path_text(folder.path());
    assert_eq!(squall(&format!("--backup {target} --cluster"), source[0].port()).0, 0);
    let small = Server::squall(&["--maxmemory", "10mb", "--maxmemory-policy", "allkeys-lru"]);
    let (status, said) = squall(&format!("--restore {target} --cluster"), small.port());
    assert!(status == 2 && said.contains("have evicted"), "{said}");

    eventually("the session expires", || source[0].client().integer(&["EXISTS", "session"]) == 0);
    for (option, expected, ttl) in
        [("", "1 keys that have expired", -2), (" --keep-expired", "Restored 101 keys", -1)]
    {
        let server = Server::squall(&[]);
        assert_eq!(squall(&format!("--restore {target} --dry-run --cluster"), server.port()).0, 0);
        let (status, said) = squall(&format!("--restore {target}{option} --cluster"), server.port());
        assert!(status == 0 && said.contains(expected), "{said}");
        assert_eq!(server.client().integer(&["TTL", "session"]), ttl);
    }
}

#[test]
fn status_tells_of_all_nodes() {
    let nodes = cluster(2, &[]);
    await_cluster(&nodes);
    let (status, said) = squall("status", nodes[0].port());
    assert!(status == 0 && said.matches("primary of 8192 slots, 0 keys").count() == 2, "{said}");
    let (id, mut other) = (text(&nodes[0], &["CLUSTER", "MYID"]), nodes[1].client());
    other.done(&["CLUSTER", "SETSLOT", "7", "IMPORTING", &id]);
    other.done(&["ACL", "SETUSER", "only-here"]);
    other.done(&["CONFIG", "SET", "min-replicas-to-write", "1"]);
    let (status, said) = squall("status", nodes[0].port());
    let at = format!("WRONG: at 127.0.0.1:{}, ", nodes[1].port());
    for part in [
        &(at.clone() + "slot 7 is open"),
        &(at + "writes are refused"),
        "the users differ",
        "min-replicas-to-write: \"0\" at",
    ] {
        assert!(status == 1 && said.contains(part), "{part}: {said}");
    }
}
