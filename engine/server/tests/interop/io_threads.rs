//! `io-threads`: clients on several threads, and what must not differ from one thread. The other tests run with I/O
//! threads too, if `SQUALL_IO_THREADS` is set.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use bytes::BytesMut;
use squall_resp::{Value, encode_command};

use crate::client::Client;
use crate::harness::{Server, eventually, require, words};

const THREADS: [&str; 2] = ["--io-threads", "3"];

fn repeated(words: &[&str], times: usize) -> Vec<u8> {
    let mut one = BytesMut::new();
    encode_command(&mut one, words.iter().map(|word| word.as_bytes()));
    one.repeat(times)
}

/// The threads that serve clients, from CLIENT LIST.
fn threads_in_use(client: &mut Client) -> BTreeSet<String> {
    let list = client.text(&["CLIENT", "LIST"]).expect("a list");
    let field =
        |line: &str| Some(line.split(' ').find_map(|word| word.strip_prefix("io-thread="))?.to_owned());
    list.lines().filter_map(field).collect()
}

fn set_of(numbers: &[&str]) -> BTreeSet<String> {
    numbers.iter().map(|number| (*number).to_owned()).collect()
}

#[test]
fn clients_are_spread_over_the_threads() {
    let server = Server::squall(&THREADS);
    let mut clients: Vec<Client> = (0..6).map(|_| server.client()).collect();
    for client in &mut clients {
        client.done(&["PING"]);
    }
    assert_eq!(threads_in_use(&mut clients[0]), set_of(&["1", "2"]));
    assert_eq!(clients[0].info("io_threads_active"), Some("1".into()));
    let reads = clients[0].info("io_threaded_reads_processed").expect("a number");
    assert!(reads.parse::<u64>().expect("a number") >= 6, "{reads}");
}

#[test]
fn clients_spread_while_a_worker_is_busy_and_gather_afterwards() {
    let server = Server::squall(&["--threads", "4", "--worker-busy-percent", "100"]);
    let mut listener = server.client();
    listener.done(&["SUBSCRIBE", "news"]);
    let mut clients: Vec<Client> = (0..6).map(|_| server.client()).collect();
    let mut count = 0;
    // Returns the threads in use after some traffic, of which no move may lose or repeat anything.
    let mut work_with_limit = |busy_percent: &str| {
        clients[0].done(&["CONFIG", "SET", "worker-busy-percent", busy_percent]);
        for _ in 0..10 {
            for client in &mut clients {
                count += 1;
                assert_eq!(client.integer(&["INCR", "count"]), count);
                client.done(&["PUBLISH", "news", &count.to_string()]);
                let Value::Array(message) = listener.read() else { panic!("a message") };
                assert_eq!(message[2], Value::Bulk(count.to_string().into()));
            }
        }
        threads_in_use(&mut clients[0])
    };
    assert_eq!(work_with_limit("100"), set_of(&["1"]));
    eventually("all workers have clients", || work_with_limit("1") == set_of(&["1", "2", "3"]));
    eventually("one worker has all clients", || work_with_limit("100") == set_of(&["1"]));
}

/// Clients work, wait and listen while their connections move between the threads.
#[test]
fn the_number_of_threads_changes_under_load() {
    let server = Server::squall(&[]);
    let (mut admin, mut waiter, mut listener) = (server.client(), server.client(), server.client());
    waiter.send(&repeated(&["BLPOP", "queue", "0"], 1));
    listener.done(&["SUBSCRIBE", "news"]);
    eventually("the client waits", || admin.info("blocked_clients") == Some("1".into()));
    let stop = Arc::new(AtomicBool::new(false));
    for (round, threads) in ["3", "2", "4", "1", "3"].into_iter().enumerate() {
        let workers: Vec<_> = (0..4)
            .map(|number| {
                let (mut client, stop) = (server.client(), stop.clone());
                let key = format!("counter:{round}:{number}");
                thread::spawn(move || {
                    let mut expected = 0;
                    while !stop.load(Ordering::Relaxed) {
                        client.send(&repeated(&["INCR", &key], 20));
                        for _ in 0..20 {
                            expected += 1;
                            assert_eq!(client.read(), Value::Integer(expected));
                        }
                    }
                    expected
                })
            })
            .collect();
        admin.done(&["CONFIG", "SET", "io-threads", threads]);
        admin.done(&["PUBLISH", "news", threads]);
        let Value::Array(message) = listener.read() else { panic!("a message") };
        assert_eq!(message[2], Value::Bulk(threads.to_owned().into()));
        stop.store(true, Ordering::Relaxed);
        for (number, worker) in workers.into_iter().enumerate() {
            let increments = worker.join().expect("every reply was right");
            let stored = admin.text(&["GET", &format!("counter:{round}:{number}")]);
            assert_eq!(stored.unwrap_or("0".into()), increments.to_string());
        }
        stop.store(false, Ordering::Relaxed);
    }
    admin.done(&["CONFIG", "SET", "io-threads", "1"]);
    eventually("the command thread has all clients", || threads_in_use(&mut admin) == set_of(&["0"]));
    admin.done(&["RPUSH", "queue", "x"]);
    assert_eq!(waiter.read(), Value::Array(vec![Value::Bulk("queue".into()), Value::Bulk("x".into())]));
}

/// What a client does not read stays where the limits see it, and other clients are served.
#[test]
fn a_client_that_does_not_read_costs_the_others_nothing() {
    const REPLIES: usize = 300;
    let server = Server::squall(&THREADS);
    let (mut lazy, mut other) = (server.client(), server.client());
    let value = "v".repeat(100_000);
    other.done(&["SET", "large", &value]);
    lazy.done(&["CLIENT", "SETNAME", "lazy"]);
    lazy.send(&repeated(&["GET", "large"], REPLIES));
    let waiting = |other: &mut Client| {
        let list = other.text(&["CLIENT", "LIST"]).expect("a list");
        let line = list.lines().find(|line| line.contains("name=lazy")).expect("it is connected").to_owned();
        let memory = line.split(' ').find_map(|word| word.strip_prefix("omem=")).expect("a number");
        memory.parse::<usize>().expect("a number")
    };
    eventually("its output is counted", || waiting(&mut other) > 10_000_000);
    for _ in 0..1_000 {
        other.done(&["PING"]);
    }
    for _ in 0..REPLIES {
        assert!(lazy.read() == Value::Bulk(value.clone().into()), "a reply is damaged");
    }
    eventually("nothing is left", || waiting(&mut other) == 0);
}

#[test]
fn a_slow_subscriber_gets_all_messages_although_its_connection_moves() {
    const MESSAGES: usize = 300;
    let server = Server::squall(&THREADS);
    let mut publisher = server.client();
    let mut subscribers = [server.client(), server.client()];
    for subscriber in &mut subscribers {
        subscriber.done(&["SUBSCRIBE", "news"]);
    }
    let text = "m".repeat(50_000);
    for _ in 0..MESSAGES {
        assert_eq!(publisher.integer(&["PUBLISH", "news", &text]), 2);
    }
    publisher.done(&["CONFIG", "SET", "threads", "2"]);
    for subscriber in &mut subscribers {
        for _ in 0..MESSAGES {
            let Value::Array(message) = subscriber.read() else { panic!("a message") };
            assert!(message[2] == Value::Bulk(text.clone().into()), "a message is damaged");
        }
    }
    eventually("one worker has all clients", || threads_in_use(&mut publisher) == set_of(&["1"]));
}

#[test]
fn a_subscriber_that_does_not_read_is_closed_at_its_limit() {
    let server = Server::squall(&["--io-threads", "3", "--client-output-buffer-limit", "pubsub 4mb 0 0"]);
    let (mut deaf, mut other) = (server.client(), server.client());
    deaf.done(&["SUBSCRIBE", "news"]);
    let message = "m".repeat(50_000);
    eventually("the subscriber is closed", || other.integer(&["PUBLISH", "news", &message]) == 0);
    assert_eq!(other.info("client_output_buffer_limit_disconnections"), Some("1".into()));
}

/// The end of a connection is one event, wherever its last requests are.
#[test]
fn clients_that_vanish_within_a_batch_are_forgotten() {
    let server = Server::squall(&THREADS);
    let mut other = server.client();
    for round in 0..50 {
        let mut doomed: Vec<Client> = (0..8).map(|_| server.client()).collect();
        for client in &mut doomed {
            client.send(&repeated(&["INCR", "counter"], 200 + round));
        }
        // Some have read a reply, which is then true.
        let Value::Integer(seen) = doomed[0].read() else { panic!("a number") };
        drop(doomed);
        let stored = other.text(&["GET", "counter"]).expect("a number");
        assert!(stored.parse::<i64>().expect("a number") >= seen);
    }
    eventually("only this client is left", || other.info("connected_clients") == Some("1".into()));
}

/// Requests that follow a waiting one stay in order behind it, also when the client has closed its side.
#[test]
fn requests_behind_a_waiting_one_wait_too() {
    let server = Server::squall(&THREADS);
    let (mut client, mut other) = (server.client(), server.client());
    client.send(&repeated(&["BLPOP", "queue", "0"], 1));
    client.send(&repeated(&["INCR", "counter"], 5_000));
    eventually("the client waits", || other.info("blocked_clients") == Some("1".into()));
    assert_eq!(other.text(&["GET", "counter"]), None);
    other.done(&["RPUSH", "queue", "x"]);
    assert!(matches!(client.read(), Value::Array(_)));
    for expected in 1..=5_000 {
        assert_eq!(client.read(), Value::Integer(expected));
    }
    client.send(&repeated(&["INCR", "counter"], 3));
    client.finish_sending();
    assert_eq!(client.rest(), b":5001\r\n:5002\r\n:5003\r\n");
}

#[test]
#[ignore = "needs redis-benchmark"]
fn redis_benchmark_runs_with_io_threads() {
    require("redis-benchmark");
    let server = Server::squall(&["--io-threads", "4", "--appendonly", "yes"]);
    let port = server.port().to_string();
    let arguments = ["-p", &port, "-t", "set,get,lpush,lpop", "-n", "20000", "-c", "60", "-P", "4", "-q"];
    let report = words("redis-benchmark", &arguments, b"");
    assert_eq!(report.matches("requests per second").count(), 4, "{report}");
}

/// The writer turns the list round, so each state of it is a run of consecutive numbers.
#[test]
fn long_ranges_are_read_whole_on_other_threads_while_the_list_changes() {
    const LEN: usize = 6_000;
    let server = Server::squall(&THREADS);
    let mut writer = server.client();
    let numbers = (0..LEN).map(|number| number.to_string());
    writer.done(&["RPUSH".to_owned(), "list".to_owned()].into_iter().chain(numbers).collect::<Vec<_>>());
    let read = |mut client: Client| {
        for _ in 0..20 {
            let Value::Array(items) = client.done(&["LRANGE", "list", "0", "-1"]) else { panic!("a list") };
            let Value::Bulk(first) = &items[0] else { panic!("a text") };
            let first: usize = String::from_utf8_lossy(first).parse().expect("a number");
            let expected = (first..first + LEN).map(|number| Value::Bulk((number % LEN).to_string().into()));
            assert!(items.into_iter().eq(expected));
        }
    };
    let readers: Vec<_> =
        (0..4).map(|_| server.client()).map(|client| thread::spawn(move || read(client))).collect();
    while !readers.iter().all(thread::JoinHandle::is_finished) {
        writer.done(&["LMOVE", "list", "list", "LEFT", "RIGHT"]);
    }
    readers.into_iter().for_each(|reader| reader.join().expect("each reply is one state of the list"));
    assert_eq!(writer.info("io_threaded_slow_reads"), Some("80".into()));
}

#[test]
fn both_names_set_one_number_of_threads() {
    let cores = thread::available_parallelism().unwrap().get();
    for (name, value, threads) in
        [("--threads", "3", 3), ("--io-threads", "3", 3), ("--threads", "auto", cores)]
    {
        let server = Server::squall(&["--io-threads", "1", name, value]);
        let mut client = server.client();
        assert_eq!(
            client.text(&["INFO", "threads"]).unwrap().matches("io_thread_").count(),
            threads,
            "{name} {value}"
        );
    }
}

#[test]
fn pipelines_of_heavy_scripts_run_side_by_side_and_reach_a_replica() {
    const SCRIPT: &str =
        "for n = 1, 299 do redis.call('INCR', KEYS[1]) end return redis.call('INCR', KEYS[1])";
    let primary = Server::squall(&["--threads", "3", "--appendonly", "yes"]);
    let replica = Server::squall(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    let mut clients = Vec::from_iter((0..8).map(|_| primary.client()));
    let mut runs = 0;
    eventually("rounds have run", || {
        for (number, client) in clients.iter_mut().enumerate() {
            client.send(&repeated(&["EVAL", SCRIPT, "1", &format!("key:{number}")], 20));
        }
        for run in runs + 1..=runs + 20 {
            clients.iter_mut().for_each(|client| assert_eq!(client.read(), Value::Integer(300 * run)));
        }
        runs += 20;
        primary.info("round_requests").parse::<u32>().unwrap() > 100
    });
    let digest = primary.client().ask(&["DEBUG", "DIGEST"]);
    eventually("the replica is equal", || replica.client().ask(&["DEBUG", "DIGEST"]) == digest);
}
