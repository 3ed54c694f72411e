//! A cache keeps its keys: what reads, messages and large writes may cost it.

use std::io::IoSlice;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_node::{ClientId, OutputBatch};
use squall_resp::{Value, encode_command};

use crate::common::{World, ok};

const MB: usize = 1 << 20;
const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.\r\n";

/// A cache of 16 MB with 9 MB of small values, and the keys `large:0` to `large:39` with 100 kB each.
fn cache() -> (World, ClientId) {
    let mut world = World::new(&[
        "--maxmemory",
        "16mb",
        "--maxmemory-policy",
        "allkeys-lru",
        "--memcached-port",
        "11211",
    ]);
    let client = world.connect();
    let (small, large) = ("s".repeat(9_000), "l".repeat(100_000));
    for number in 0..900 {
        assert_eq!(world.call(client, &["SET", &format!("small:{number}"), &small]), ok());
    }
    for key in large_keys() {
        assert_eq!(world.call(client, &["SET", &key, &large]), ok());
    }
    assert_eq!(evicted(&mut world, client), 0);
    (world, client)
}

fn large_keys() -> Vec<String> {
    (0..40).map(|number| format!("large:{number}")).collect()
}

fn evicted(world: &mut World, client: ClientId) -> usize {
    world.advance(Nanos::from_millis(200));
    world.info(client, "evicted_keys").parse().expect("a number")
}

fn outlast_a_burst(world: &mut World) {
    world.advance(Nanos::from_millis(4_500));
}

fn request<S: AsRef<str>>(words: &[S]) -> BytesMut {
    let mut bytes = BytesMut::new();
    encode_command(&mut bytes, words.iter().map(|word| word.as_ref().as_bytes()));
    bytes
}

fn mget() -> BytesMut {
    request(&[vec!["MGET".to_owned()], large_keys()].concat())
}

/// A new client at this port sends requests. Nothing takes its replies.
fn leave_unread(world: &mut World, port: u16, mut requests: BytesMut) -> ClientId {
    let id = world.node.client_opened("127.0.0.1:5".into(), format!("127.0.0.1:{port}"), world.now);
    world.node.client_data(id, &mut requests, world.now);
    id
}

/// What the buffers of clients take from the keys, by `used_memory`.
fn excess_mb(world: &mut World, client: ClientId) -> usize {
    world.advance(Nanos::from_millis(200));
    let mut field = |name| world.info(client, name).parse::<usize>().expect("a number");
    (field("used_memory") - field("used_memory_dataset")) / MB
}

fn send_in_parts(world: &mut World, client: ClientId, bytes: &[u8]) -> String {
    bytes.chunks(MB / 4 + 1).for_each(|part| world.send(client, part));
    String::from_utf8_lossy(&world.received(client)).into_owned()
}

#[test]
fn replies_that_share_stored_values_evict_nothing() {
    let (mut world, client) = cache();
    world.call(client, &["SETRANGE", "edited", "500000", "x"]);
    let multi_get = format!("get {}\r\n", large_keys().join(" "));
    for _ in 0..20 {
        leave_unread(&mut world, 6379, mget());
        leave_unread(&mut world, 6379, request(&["GET", "edited"]).repeat(10)[..].into());
        leave_unread(&mut world, 11211, multi_get.as_str().into());
    }
    outlast_a_burst(&mut world);
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn nor_do_those_that_an_io_thread_has_not_sent_yet() {
    let (mut world, client) = cache();
    for _ in 0..20 {
        let (reader, mut batch) = (leave_unread(&mut world, 6379, BytesMut::new()), OutputBatch::default());
        world.node.exchange(reader, Some(0), &mget(), &mut batch, world.now);
        world.node.exchange(reader, Some(batch.total_bytes() - 250_000), &[], &mut batch, world.now);
    }
    outlast_a_burst(&mut world);
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn a_shared_value_counts_once_when_its_key_has_let_go_of_it() {
    for command in [&["SET", "v"][..], &["DEL"], &["APPEND", "v"]] {
        let (mut world, client) = cache();
        world.call(client, &["CONFIG", "SET", "maxmemory", "24mb"]);
        let readers: Vec<ClientId> = (0..10).map(|_| leave_unread(&mut world, 6379, mget())).collect();
        assert_eq!(excess_mb(&mut world, client), 0);
        for key in large_keys() {
            world.call(client, &[&[command[0], &key], &command[1..]].concat());
        }
        // Four megabytes, less a sixteenth of the limit.
        for reader in readers {
            assert_eq!(excess_mb(&mut world, client), 2, "{command:?}");
            let mut slices = [IoSlice::new(&[]); 100];
            let filled = world.node.output_slices(reader, &mut slices);
            let len = slices[..filled].iter().map(|slice| slice.len()).sum();
            world.node.output_written(reader, len, world.now);
        }
        assert_eq!(excess_mb(&mut world, client), 0);
    }
}

#[test]
fn replaced_values_that_replies_hold_make_room_before_the_next_round() {
    let (mut world, client) = cache();
    let value = "v".repeat(MB);
    // More than a burst.
    for _ in 0..40 {
        world.call(client, &["SET", "hot", &value]);
        leave_unread(&mut world, 6379, request(&["GET", "hot"]));
    }
    assert_ne!(world.info(client, "evicted_keys"), "0");
}

#[test]
fn a_message_counts_once_for_all_subscribers() {
    let (mut world, client) = cache();
    for _ in 0..20 {
        leave_unread(&mut world, 6379, request(&["PSUBSCRIBE", "n*", "ne*"]));
    }
    assert_eq!(world.call(client, &["PUBLISH", "news", &"m".repeat(MB)]), Value::Integer(40));
    outlast_a_burst(&mut world);
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn one_command_does_not_fill_a_buffer_beyond_its_limit() {
    for publishes_itself in [false, true] {
        let mut world = World::new(&["--client-output-buffer-limit", "pubsub 100kb 0 0"]);
        let (subscriber, other) = (world.connect(), world.connect());
        world.call(subscriber, &["HELLO", "3"]);
        for len in 0..100 {
            world.send(subscriber, &request(&["PSUBSCRIBE", &format!("{}*", "?".repeat(len))]));
        }
        let publish = request(&["PUBLISH", &"c".repeat(100), &"m".repeat(10_000)]);
        // A subscriber that has lost messages is closed, whatever follows.
        let raise = request(&["CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0"]);
        world.send(if publishes_itself { subscriber } else { other }, &[publish, raise].concat());
        let line =
            world.logs.iter().find(|line| line.contains("output buffer limits")).expect("it is closed");
        let bytes = line.rsplit_once('(').and_then(|(_, rest)| rest.split(' ').next()?.parse::<usize>().ok());
        assert!(bytes.is_some_and(|bytes| bytes < 120_000), "{line}");
        assert!(world.closed.contains(&subscriber));
    }
}

#[test]
fn a_value_that_cannot_fit_is_refused_at_its_header_and_dropped() {
    let (mut world, client) = cache();
    let value = "v".repeat(24 * MB);
    let set = request(&["SET", "k", &value, "EX", "100"]);
    assert_eq!(send_in_parts(&mut world, client, &set[..100]), OOM);
    let rest = [&set[100..set.len() - 12], &set[set.len() - 12..set.len() - 7], &set[set.len() - 7..]];
    for part in rest {
        assert_eq!(send_in_parts(&mut world, client, part), "");
    }
    let transaction =
        [request(&["MULTI"]), request(&["HSET", "h", "a", &value, "b", &value]), request(&["EXEC"])];
    let replies = send_in_parts(&mut world, client, &transaction.concat());
    assert!(replies.starts_with(&format!("+OK\r\n{OOM}-EXECABORT")), "{replies}");
    assert_eq!(world.call(client, &["EXISTS", "k", "h"]), Value::Integer(0));
    world.call(client, &["ACL", "SETUSER", "default", "-set"]);
    assert!(send_in_parts(&mut world, client, &set).starts_with("-NOPERM"));
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn other_requests_that_cannot_fit_evict_nothing() {
    let (mut world, client) = cache();
    // No burst hides what they cost.
    world.call(client, &["CONFIG", "SET", "request-max-bytes", "1mb"]);
    let (value, part) = ("v".repeat(24 * MB), "v".repeat(100_000));
    let pairs = (0..240).flat_map(|number| [number.to_string(), part.clone()]);
    let many: Vec<String> = ["MSET".to_owned()].into_iter().chain(pairs).collect();
    assert_eq!(send_in_parts(&mut world, client, &request(&many)), OOM);
    assert_eq!(send_in_parts(&mut world, client, &request(&["MSET", "a", &value, "b", "v"])), OOM);
    assert_eq!(send_in_parts(&mut world, client, &request(&["PUBLISH", "news", &value])), ":0\r\n");
    world.call(client, &["CONFIG", "SET", "memcached-max-item-size", "100mb"]);
    let start = format!("set k 0 0 {}\r\n{}", value.len(), &value[1..]);
    leave_unread(&mut world, 11211, start.as_str().into());
    outlast_a_burst(&mut world);
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn a_large_value_takes_the_room_of_the_one_that_it_replaces() {
    let (mut world, client) = cache();
    let set = request(&["SET", "k", &"v".repeat(6 * MB)]);
    world.send(client, &set[..set.len() - 1]);
    let observer = world.connect();
    outlast_a_burst(&mut world);
    assert!(evicted(&mut world, observer) > 0, "a new value makes room while it arrives");
    assert_eq!(send_in_parts(&mut world, client, b"\n"), "+OK\r\n");
    world.call(client, &["DEL", "k"]);
    assert_eq!(send_in_parts(&mut world, client, &set), "+OK\r\n");
    let before = evicted(&mut world, client);
    world.send(client, &set[..set.len() - 1]);
    outlast_a_burst(&mut world);
    assert_eq!(send_in_parts(&mut world, client, b"\n"), "+OK\r\n");
    assert_eq!(evicted(&mut world, client), before);
}

#[test]
fn the_budget_of_a_request_follows_maxmemory() {
    let mut world = World::new(&["--maxmemory", "128mb"]);
    let client = world.connect();
    world.call(client, &["SET", "k", &"v".repeat(MB)]);
    let repeated = [vec!["MGET"], vec!["k"; 50]].concat();
    assert!(
        matches!(world.call(client, &repeated), Value::Error(text) if text.contains("request-max-bytes"))
    );
    world.call(client, &["CONFIG", "SET", "maxmemory", "256mb"]);
    assert!(matches!(world.call(client, &repeated), Value::Array(_)));
    world.call(client, &["CONFIG", "SET", "maxmemory", "128mb", "request-max-bytes", "64mb"]);
    assert!(matches!(world.call(client, &repeated), Value::Array(_)));
}

#[test]
fn a_copied_reply_evicts_only_if_it_stays_unread() {
    let (mut world, client) = cache();
    let keys = (0..900).map(|number| format!("small:{number}"));
    let mget = request(&Vec::from_iter(["MGET".to_owned()].into_iter().chain(keys)));
    for _ in 0..30 {
        world.send(client, &mget);
        assert!(world.received(client).len() > 7 * MB);
        assert_eq!(evicted(&mut world, client), 0);
    }
    leave_unread(&mut world, 6379, mget);
    assert_eq!(evicted(&mut world, client), 0);
    outlast_a_burst(&mut world);
    assert!(evicted(&mut world, client) > 0);
}

#[test]
fn large_writes_without_effect_evict_nothing() {
    let (mut world, client) = cache();
    let value = "v".repeat(10 * MB);
    let mut ask = |words: &[&str]| send_in_parts(&mut world, client, &request(words));
    assert_eq!(ask(&["SET", "small:0", &value, "NX"]), "$-1\r\n");
    assert!(ask(&["RPUSH", "small:0", &value]).starts_with("-WRONGTYPE"));
    assert_eq!(ask(&["MSET", "a", &value, "b", &value, "c", &value, "d", &value]), OOM);
    ask(&["ACL", "SETUSER", "default", "-set"]);
    assert!(ask(&["SET", "k", &value]).starts_with("-NOPERM"));
    assert_eq!(evicted(&mut world, client), 0);
}

#[test]
fn a_value_that_would_evict_itself_is_refused() {
    let (mut world, client) = cache();
    // The first takes a size class of 16 MB.
    for len in [15 * MB, 17 * MB] {
        let script = format!("return redis.call('SET', 'k', string.rep('v', {len}))");
        let (value, offset) = ("v".repeat(len), len.to_string());
        for words in [&["SET", "k", &value][..], &["SETRANGE", "k", &offset, "v"], &["EVAL", &script, "0"]] {
            let reply = send_in_parts(&mut world, client, &request(words));
            assert!(reply.starts_with("-OOM"), "{} of {len}: {reply}", words[0]);
        }
    }
    assert_eq!(evicted(&mut world, client), 0);
}
