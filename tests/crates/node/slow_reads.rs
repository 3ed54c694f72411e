//! Reads on other threads: the test is the thread, and decides when it runs.

use squall_clock::Nanos;
use squall_node::ClientId;
use squall_resp::Value;

use crate::common::World;

const SLOW: [&str; 4] = ["--io-threads", "2", "--slow-read-min-elements", "3"];
const READS: [&str; 12] = [
    "LRANGE list 1 -1",
    "ZRANGE zset 0 -1 WITHSCORES",
    "ZREVRANGEBYSCORE zset +inf 2",
    "SMEMBERS set",
    "SUNION set other",
    "SINTER set other",
    "SDIFF set other",
    "HGETALL hash",
    "HKEYS hash",
    "HVALS hash",
    "VSIM vectors VALUES 2 1 0 WITHSCORES",
    "VSIM vectors ELE c COUNT 2",
];

fn try_call(world: &mut World, client: ClientId, line: &str) -> Option<Value> {
    world.try_call(client, &line.split(' ').collect::<Vec<_>>())
}

fn filled(settings: &[&str]) -> (World, ClientId) {
    let mut world = World::new(settings);
    let writer = world.connect();
    for name in ["a", "b", "c", "d"] {
        add(&mut world, writer, name);
    }
    try_call(&mut world, writer, "SADD other b c x");
    (world, writer)
}

fn add(world: &mut World, writer: ClientId, name: &str) {
    let number = name.as_bytes()[0] - b'a' + 1;
    for write in [
        format!("RPUSH list {name}"),
        format!("ZADD zset {number} {name}"),
        format!("SADD set {name}"),
        format!("HSET hash {name} {number}"),
        format!("VADD vectors VALUES 2 {number} 1 {name}"),
    ] {
        assert!(matches!(try_call(world, writer, &write), Some(Value::Integer(1..))), "{write}");
    }
}

/// Returns how many reads there were.
fn run_reads(world: &mut World) -> usize {
    let reads: Vec<_> = std::iter::from_fn(|| world.node.take_slow_read()).collect();
    let count = reads.len();
    for read in reads {
        world.node.slow_read_done(read.run(), world.now);
        world.settle();
    }
    count
}

#[test]
fn a_slow_read_shows_the_data_of_its_own_turn() {
    for read in READS {
        let (mut plain, client) = filled(&[]);
        let expected = try_call(&mut plain, client, read);
        assert!(matches!(&expected, Some(Value::Array(items)) if !items.is_empty()), "{read}");

        let (mut world, writer) = filled(&SLOW);
        let reader = world.connect();
        assert_eq!(try_call(&mut world, reader, read), None, "{read}");
        add(&mut world, writer, "e");
        try_call(&mut world, writer, "FLUSHALL").expect("a writer does not wait for a reader");
        assert_eq!(run_reads(&mut world), 1);
        assert_eq!(world.reply(reader), expected, "{read}");
        assert_eq!(world.info(reader, "io_threaded_slow_reads"), "1");
    }
}

#[test]
fn later_requests_of_the_reader_wait_for_its_reply() {
    let (mut world, other) = filled(&SLOW);
    let reader = world.connect();
    world.send(reader, b"PING\r\nLRANGE list 0 2\r\nDEL list\r\n");
    assert_eq!(world.received(reader), b"+PONG\r\n");
    assert_eq!(try_call(&mut world, other, "EXISTS list"), Some(Value::Integer(1)));
    run_reads(&mut world);
    assert_eq!(world.received(reader), b"*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n:1\r\n");
}

#[test]
fn as_many_reads_run_as_there_are_threads_and_none_for_a_client_that_has_gone() {
    let (mut world, _) = filled(&SLOW);
    let readers: Vec<ClientId> = (0..4).map(|_| world.connect()).collect();
    readers.iter().for_each(|reader| world.send(*reader, b"SMEMBERS set\r\n"));
    world.node.client_closed(readers[2], world.now);
    assert_eq!([0; 3].map(|_| run_reads(&mut world)), [2, 1, 0]);
    assert_eq!([0, 1, 3].map(|at| world.reply(readers[at]).is_some()), [true; 3]);
}

#[test]
fn a_read_that_cannot_wait_stays_on_the_command_thread() {
    for requests in [
        "LRANGE list 0 1",
        "VSIM vectors ELE a NOTHREAD",
        "MULTI\r\nSMEMBERS set\r\nEXEC",
        "EVAL \"return redis.call('SMEMBERS', 'set')\" 0",
        "HELLO 3\r\nCLIENT TRACKING ON\r\nSMEMBERS set",
        "CLIENT REPLY SKIP\r\nSMEMBERS set",
    ] {
        let (mut world, client) = filled(&SLOW);
        world.send(client, format!("{requests}\r\nPING\r\n").as_bytes());
        assert!(world.received(client).ends_with(b"+PONG\r\n"), "{requests}");
        assert_eq!(run_reads(&mut world), 0);
    }
}

const SEARCHES: [(&str, usize); 4] = [
    ("FT.SEARCH shop red WITHSCORES", 1),
    ("FT.SEARCH shop * SORTBY price DESC LIMIT 1 2", 1),
    ("FT.SEARCH shop red|blue SORTBY name", 1),
    // The index does not have the colours as they are written.
    ("FT.SEARCH shop * SORTBY colour", 0),
];

fn shop(settings: &[&str]) -> (World, ClientId) {
    let mut world = World::new(settings);
    let writer = world.connect();
    try_call(&mut world, writer, "FT.CREATE shop SCHEMA name TEXT SORTABLE colour TEXT price NUMERIC");
    for (price, (name, colour)) in
        [("d", "red"), ("c", "blue"), ("b", "red"), ("a", "green")].iter().enumerate()
    {
        try_call(&mut world, writer, &format!("HSET {name} name {name} colour {colour} price {price}"));
    }
    (world, writer)
}

#[test]
fn a_search_on_another_thread_shows_the_documents_of_its_own_turn() {
    for (search, reads) in SEARCHES {
        let (mut plain, client) = shop(&[]);
        let expected = try_call(&mut plain, client, search);
        assert!(matches!(&expected, Some(Value::Array(items)) if items.len() > 3), "{search}: {expected:?}");

        let (mut world, writer) = shop(&SLOW);
        let reader = world.connect();
        let at_once = try_call(&mut world, reader, search);
        try_call(&mut world, writer, "HSET e name e colour red price 2").expect("a writer does not wait");
        try_call(&mut world, writer, "DEL b");
        assert_eq!(run_reads(&mut world), reads, "{search}");
        world.advance(Nanos::from_millis(1));
        assert_eq!(at_once.or_else(|| world.reply(reader)), expected, "{search}");
    }
}

#[test]
fn a_search_ends_well_if_its_client_has_gone_meanwhile() {
    let (mut world, other) = shop(&SLOW);
    let reader = world.connect();
    assert_eq!(try_call(&mut world, reader, "FT.SEARCH shop red"), None);
    let read = world.node.take_slow_read().expect("the search waits for a thread");
    world.node.client_closed(reader, world.now);
    world.node.slow_read_done(read.run(), world.now);
    world.advance(Nanos::from_millis(1));
    assert_eq!(world.info(other, "blocked_clients"), "0");
}
