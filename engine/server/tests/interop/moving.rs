//! Moving in from Redis 8.10 or Valkey 9, and out again, while a client writes: as a whole server, and by slots.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::JoinHandle;

use Program::{NewestRedis, Squall, Valkey};
use squall_resp::Value;

use crate::client::Client;
use crate::cluster::start_node;
use crate::dataset::digest;
use crate::failover::{fail_over, follow};
use crate::harness::{Program, Server, eventually};

/// Keys of many types. `{b}` is in slot 3300; N stands for a number.
const WRITES: &[&str] = &[
    "SET {b}string:N value EX 100000",
    "RPUSH {b}list N",
    "SADD {b}set mN",
    "ZADD {b}zset N mN",
    "PFADD {b}count N",
    "HSETEX {b}hash EX 100000 FIELDS 1 fN v",
    "XADD {b}stream N-1 a N",
];
/// What Valkey does not have.
const WRITES_OF_REDIS: &[&str] =
    &["ARSET {b}array N vN", "INCREX {b}limit EX 100000", "XADD {b}once IDMP p N * a 1"];

fn ask(server: &Server, line: &str) -> Value {
    server.client().ask(&line.split(' ').collect::<Vec<_>>())
}

fn says(server: &Server, line: &str, text: &str) -> bool {
    format!("{:?}", ask(server, line)).contains(text)
}

/// A client that makes all writes in rounds, at whichever server takes them.
struct Writer {
    rounds: Arc<AtomicI64>,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Writer {
    fn start(servers: [&Server; 2], other: Program) -> Writer {
        let (rounds, stop) = (Arc::new(AtomicI64::new(0)), Arc::new(AtomicBool::new(false)));
        let (done, stopped, ports) = (rounds.clone(), stop.clone(), servers.map(Server::port));
        let writes = [WRITES, if other == Valkey { &[] } else { WRITES_OF_REDIS }].concat();
        let thread = std::thread::spawn(move || {
            let mut clients = ports.map(Client::connect);
            while !stopped.load(Ordering::Relaxed) {
                let round = done.load(Ordering::Relaxed) + 1;
                for write in &writes {
                    let words = write.split(' ').map(|word| match word.split_once('N') {
                        Some((head, tail @ ("" | "-1"))) => format!("{head}{round}{tail}"),
                        _ => word.to_owned(),
                    });
                    let words: Vec<String> = words.collect();
                    eventually(format_args!("a server takes {write}"), || {
                        clients.iter_mut().zip(ports).any(|(client, port)| match client.try_ask(&words) {
                            Some(reply) => !matches!(reply, Value::Error(_)),
                            None => {
                                *client = Client::connect(port);
                                false
                            }
                        })
                    });
                }
                done.store(round, Ordering::Relaxed);
            }
        });
        Writer { rounds, stop, thread }
    }

    fn advance(&self) {
        let goal = self.rounds.load(Ordering::Relaxed) + 200;
        eventually("more is written", || self.rounds.load(Ordering::Relaxed) >= goal);
    }

    /// Stops, and checks that the server has each write once.
    fn check(self, server: &Server, other: Program) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("all writes were taken");
        let rounds = self.rounds.load(Ordering::Relaxed);
        let counts = ["LLEN {b}list", "SCARD {b}set", "ZCARD {b}zset", "HLEN {b}hash", "XLEN {b}stream"];
        let (more, keys) = match other {
            Valkey => (&[][..], 6),
            _ => (&["ARCOUNT {b}array", "INCRBY {b}limit 0", "XLEN {b}once"][..], 9),
        };
        for count in counts.iter().chain(more) {
            assert_eq!(ask(server, count), Value::Integer(rounds), "{count}");
        }
        assert_eq!(ask(server, "DBSIZE"), Value::Integer(rounds + keys));
        assert!(!says(server, "TTL {b}string:1", "-") && !says(server, "HTTL {b}hash FIELDS 1 f1", "-"));
    }
}

/// The way back begins with a full synchronisation, too, so that each side loads a whole dataset of the other.
#[test]
#[ignore = "needs Redis 8.10 and Valkey"]
fn a_server_moves_in_and_out_again() {
    for other in [NewestRedis, Valkey] {
        other.require();
        let (old, new) = (Server::start(other, &[]), Server::squall(&[]));
        let writer = Writer::start([&old, &new], other);
        writer.advance();
        follow(&new, &old);
        writer.advance();
        fail_over(&old, &new);
        writer.advance();
        ask(&new, "DEBUG CHANGE-REPL-ID");
        ask(&new, "CLIENT KILL TYPE replica");
        eventually("the dataset is sent again", || {
            new.info("sync_full") != "0" && says(&new, "INFO replication", "online")
        });
        fail_over(&new, &old);
        writer.advance();
        writer.check(&old, other);
    }
}

/// Redis 7.0 and its successors cannot read each other's listpacks if an element has one of these lengths.
const PADDED_LENGTHS: [usize; 2] = [16_378, 2_097_146];
/// With these limits, every type keeps such elements in a listpack.
const LARGE_LISTPACKS: [&str; 6] = [
    "--hash-max-listpack-value",
    "3000000",
    "--zset-max-listpack-value",
    "3000000",
    "--list-max-listpack-size",
    "-5",
];
const KEYS_WITH_LISTPACKS: [&str; 4] = ["{b}stream", "{b}hash", "{b}zset", "{b}list"];
const READS_OF_LISTPACKS: [&str; 5] = [
    "XRANGE {b}stream - +",
    "XREVRANGE {b}stream + -",
    "HGETALL {b}hash",
    "ZREVRANGE {b}zset 0 -1",
    "LRANGE {b}list 0 -1",
];

fn write_padded_lengths(server: &Server) {
    let mut client = server.client();
    for len in PADDED_LENGTHS {
        let text = "x".repeat(len);
        let number = len.to_string();
        client.done(&["XADD", "{b}stream", &number, "field", &text, "next", "1"]);
        client.done(&["HSET", "{b}hash", &number, &text]);
        client.done(&["ZADD", "{b}zset", &number, &text]);
        client.done(&["RPUSH", "{b}list", &text, &number]);
    }
}

fn copy_listpacks_by_migrate(from: &Server, to: &Server) {
    let port = to.port().to_string();
    let migrate = ["MIGRATE", "127.0.0.1", &port, "", "0", "60000", "COPY", "REPLACE", "KEYS"];
    from.client().done(&[&migrate[..], &KEYS_WITH_LISTPACKS].concat());
}

fn assert_same_listpacks(copy: &Server, original: &Server, way: &str) {
    for read in READS_OF_LISTPACKS {
        // The replies are too long to be shown.
        assert!(ask(copy, read) == ask(original, read), "{read} differs after {way}");
    }
}

/// Moves the keys to Squall in a full sync, and from there to new servers in each way that one server has.
#[test]
#[ignore = "needs Redis 8.10, Valkey and redis-server"]
fn the_lengths_that_only_some_servers_pad_move_in_and_out_again() {
    for (other, padding) in [(Program::Redis, "yes"), (NewestRedis, "no"), (Valkey, "no")] {
        other.require();
        let original = Server::start(other, &LARGE_LISTPACKS);
        write_padded_lengths(&original);
        let squall = Server::squall(&LARGE_LISTPACKS);
        follow(&squall, &original);
        ask(&squall, "REPLICAOF NO ONE");
        assert_same_listpacks(&squall, &original, "a full sync to Squall");

        let copy = Server::start(other, &LARGE_LISTPACKS);
        follow(&copy, &squall);
        assert_same_listpacks(&copy, &original, "a full sync from Squall");

        ask(&copy, "REPLICAOF NO ONE");
        copy_listpacks_by_migrate(&squall, &copy);
        assert_same_listpacks(&copy, &original, "MIGRATE");

        // Only the reader of a payload or a file cannot be asked.
        squall.client().done(&["CONFIG", "SET", "rdb-listpack-padding", padding]);
        for key in KEYS_WITH_LISTPACKS {
            let Value::Bulk(payload) = squall.client().done(&["DUMP", key]) else { panic!("{key} is gone") };
            copy.client().done(&[b"RESTORE", key.as_bytes(), b"0", &payload, b"REPLACE"]);
        }
        assert_same_listpacks(&copy, &original, "DUMP and RESTORE");

        ask(&squall, "SAVE");
        let loaded = Server::start_in(&squall.directory(), other, &LARGE_LISTPACKS);
        assert_same_listpacks(&loaded, &original, "loading Squall's file");
    }
}

/// Each of the three servers refuses the RDB version of another one, or its lengths.
#[test]
#[ignore = "needs Redis 8.10, Valkey and redis-server"]
fn a_restored_key_reaches_a_replica_that_cannot_read_its_payload() {
    let routes = [(NewestRedis, Program::Redis), (Valkey, NewestRedis), (Program::Redis, Valkey)];
    for (from, to) in routes {
        from.require();
        to.require();
        let source = Server::start(from, &LARGE_LISTPACKS);
        write_padded_lengths(&source);
        let squall = Server::squall(&LARGE_LISTPACKS);
        let replica = Server::start(to, &LARGE_LISTPACKS);
        follow(&replica, &squall);

        copy_listpacks_by_migrate(&source, &squall);
        ask(&squall, "SET last 1");
        eventually("the replica has caught up", || ask(&replica, "EXISTS last") == Value::Integer(1));
        assert_same_listpacks(&replica, &source, "the replication of RESTORE");
    }
}

/// A primary of the other server with the slots up to 9999, and one of Squall with the rest.
struct Pair {
    other: Program,
    theirs: Server,
    ours: Server,
    bus: String,
}

impl Pair {
    fn start(other: Program) -> Pair {
        let [(theirs, _), (ours, bus)] = [other, Squall].map(start_node);
        for (server, epoch, slots) in [(&theirs, 1, "0 9999"), (&ours, 2, "10000 16383")] {
            ask(server, &format!("CLUSTER SET-CONFIG-EPOCH {epoch}"));
            ask(server, &format!("CLUSTER ADDSLOTSRANGE {slots}"));
        }
        ask(&theirs, &format!("CLUSTER MEET 127.0.0.1 {} {bus}", ours.port()));
        eventually("both serve", || {
            [&theirs, &ours].iter().all(|node| says(node, "CLUSTER INFO", "state:ok"))
        });
        Pair { other, theirs, ours, bus }
    }

    fn add_replica(&self, program: Program, primary: &Server) -> Server {
        let (replica, _) = start_node(program);
        ask(&replica, &format!("CLUSTER MEET 127.0.0.1 {} {}", self.ours.port(), self.bus));
        eventually("it follows", || says(&replica, &format!("CLUSTER REPLICATE {}", id_of(primary)), "OK"));
        eventually("it is in step", || says(primary, "INFO replication", "online"));
        replica
    }

    fn order(&self, from: &Server, to: &Server, slots: &str) {
        let (node, order) = match self.other {
            Valkey => (from, format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slots} NODE {}", id_of(to))),
            _ => (to, format!("CLUSTER MIGRATION IMPORT {slots}")),
        };
        eventually("the order is accepted", || !matches!(ask(node, &order), Value::Error(_)));
    }
}

fn id_of(node: &Server) -> String {
    node.client().text(&["CLUSTER", "MYID"]).expect("an id")
}

/// Each primary has a replica of the other kind.
fn slots_move_there_and_back(other: Program) {
    other.require();
    let pair = Pair::start(other);
    let (theirs, ours) = (&pair.theirs, &pair.ours);
    let replicas = [pair.add_replica(Squall, theirs), pair.add_replica(other, ours)];
    let writer = Writer::start([theirs, ours], other);
    for (from, to, left) in [(theirs, ours, &replicas[0]), (ours, theirs, &replicas[1])] {
        writer.advance();
        pair.order(from, to, "3000 4000 5000 5000");
        eventually("the slot has moved", || says(to, "EXISTS {b}list", "Integer(1)"));
        eventually("nothing stays behind", || {
            [from, left].iter().all(|node| ask(node, "DBSIZE") == Value::Integer(0))
        });
    }
    writer.advance();
    writer.check(theirs, other);
    eventually("the replica has all keys", || ask(&replicas[0], "DBSIZE") == ask(theirs, "DBSIZE"));
    assert_eq!([theirs, ours].map(|primary| primary.info("sync_full")), ["1", "1"]);
}

#[test]
#[ignore = "needs Redis 8.10"]
fn slots_move_from_redis_and_back() {
    slots_move_there_and_back(NewestRedis);
}

#[test]
#[ignore = "needs Valkey"]
fn slots_move_from_valkey_and_back() {
    slots_move_there_and_back(Valkey);
}

#[test]
#[ignore = "needs Redis 8.10 and Valkey"]
fn a_slot_moves_out_with_the_lengths_that_the_target_does_not_pad() {
    for other in [NewestRedis, Valkey] {
        other.require();
        let pair = Pair::start(other);
        let text = "x".repeat(PADDED_LENGTHS[0]);
        let mut client = pair.ours.client();
        client.done(&["XADD", "foo", "1", "field", &text, "next", "1"]);
        let entries = client.done(&["XRANGE", "foo", "-", "+"]);
        pair.order(&pair.ours, &pair.theirs, "12182 12182");
        eventually("the slot has moved", || ask(&pair.theirs, "EXISTS foo") == Value::Integer(1));
        assert!(ask(&pair.theirs, "XRANGE foo - +") == entries);
    }
}

/// Redis itself would take the slot without the key.
#[test]
#[ignore = "needs Redis 8.10 and Valkey"]
fn a_slot_stays_if_the_target_cannot_hold_one_of_its_keys() {
    for other in [NewestRedis, Valkey] {
        other.require();
        let pair = Pair::start(other);
        assert_eq!(ask(&pair.ours, "SADDEX foo EX 1000 MEMBERS 1 a"), Value::Integer(1));
        let before = digest(&mut pair.ours.client());
        pair.order(&pair.ours, &pair.theirs, "12182 12182");
        eventually("it has failed", || says(&pair.ours, "CLUSTER GETSLOTMIGRATIONS", "failed"));
        assert_eq!(ask(&pair.ours, "SCARD foo"), Value::Integer(1));
        assert_eq!(digest(&mut pair.ours.client()), before);
    }
}

#[test]
#[ignore = "needs Redis 8.10"]
fn the_secret_of_the_bus_replaces_a_password_only_where_that_is_allowed() {
    NewestRedis.require();
    let pair = Pair::start(NewestRedis);
    let mut operator = pair.ours.client();
    operator.done(&["CONFIG", "SET", "requirepass", "password"]);
    operator.done(&["AUTH", "password"]);
    eventually("the refusal names the way out", || pair.ours.log_text().contains("'cluster-bus-auth no'"));
    operator.done(&["CONFIG", "SET", "cluster-bus-auth", "no"]);
    pair.order(&pair.ours, &pair.theirs, "12182 12182");
    eventually("Redis shows what to do", || {
        says(&pair.theirs, "CLUSTER MIGRATION STATUS ALL", "cluster-accept-bus-secret")
    });
    operator.done(&["CONFIG", "SET", "cluster-accept-bus-secret", "yes"]);
    let guess = pair.ours.client().ask(&["AUTH", "internal connection", &"0".repeat(40)]);
    assert!(matches!(guess, Value::Error(line) if line.starts_with("WRONGPASS")));
    eventually("the slot has moved", || ask(&pair.theirs, "GET foo") == Value::Null);
}

#[test]
#[ignore = "needs Redis 8.10"]
fn a_damaged_file_of_redis_is_refused_with_the_place_and_left_alone() {
    NewestRedis.require();
    let redis = Server::start(NewestRedis, &["--rdbchecksum", "no"]);
    for line in ["XADD events IDMP p 1 * a 1", "XGROUP CREATE events g 0", "SAVE"] {
        ask(&redis, line);
    }
    let (directory, path) = (redis.directory(), redis.file("dump.rdb"));
    let whole = std::fs::read(&path).expect("a dump");
    let key_at = whole.windows(8).position(|bytes| bytes == b"\x1b\x06events").expect("a stream of type 27");
    let later = [b"REDIS0042", &whole[9..]].concat();
    let mut unknown = later.clone();
    unknown[key_at] = 77;
    let cut =
        [key_at + 8, key_at + 30, whole.len() - 12].map(|len| (&whole[..len], "unexpected end at byte"));
    for (file, fault) in cut.into_iter().chain([(&unknown[..], "unknown type or opcode 77 at byte")]) {
        std::fs::write(&path, file).expect("a file");
        let (status, log) = Server::fail_to_start(&directory, Squall, &[]);
        assert!(!status.success() && log.contains(fault) && log.contains("in the key \"events\""), "{log}");
        assert_eq!(std::fs::read(&path).expect("it is still there"), file);
    }
    std::fs::write(&path, later).expect("a file");
    assert_eq!(ask(&Server::start_in(&directory, Squall, &[]), "XLEN events"), Value::Integer(1));
}
