//! Time series: replies as RedisTimeSeries's, what is propagated, rules whose keys change, waiting for samples, and input that
//! changes nothing.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_commands::config::{Config, Protection};
use squall_store::time_series::TimeSeries;

use crate::world::World;

/// Sends requests, and compares their replies, whose lines are separated by blanks.
fn expect(requests: &[(&str, &str)]) {
    let mut world = World::start();
    let client = world.connect();
    for (request, reply) in requests {
        let found = world.ask(client, request);
        assert_eq!(found.trim_end().replace("\r\n", " "), *reply, "{request}");
    }
}

#[test]
fn a_mistyped_option_is_refused() {
    let unknown = |name: &str| format!("-ERR TSDB: unknown option '{name}'");
    expect(&[
        ("TS.CREATE a RETENSION 5", &unknown("RETENSION")),
        ("TS.ADD a 1 1 RETENTION 5 6", &unknown("6")),
        ("TS.INCRBY a 1 TIMESTAMPS 5", &unknown("TIMESTAMPS")),
        ("EXISTS a", ":0"),
        ("TS.ADD a 1 1 RETENTION 5 LABELS any name", ":1"),
        ("TS.ALTER a RETENSION 5", &unknown("RETENSION")),
        ("TS.RANGE a - + AGREGATION sum 10", &unknown("AGREGATION")),
        ("TS.RANGE a - + FILTER_BY_TS 1 2 COUNT 1 AGGREGATION count 10", "*1 *2 :0 +1"),
        ("TS.MRANGE - + SELECTED_LABELS any other COUNT 1 LATES FILTER any=name", &unknown("LATES")),
    ]);
}

#[test]
fn a_series_answers_as_that_of_redis_time_series() {
    expect(&[
        ("TS.CREATE a LABELS room a floor 1", "+OK"),
        ("TS.ADD b 1000 0.1 LABELS room b floor 1", ":1000"),
        (
            "TS.MADD a 1000 1 a 2000 3 none 1 1 a 1000 2",
            "*4 :1000 :2000 -ERR TSDB: the key is not a TSDB key -ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode",
        ),
        ("TS.ADD a 1500 8 ON_DUPLICATE MAX", ":1500"),
        ("TS.RANGE a - +", "*3 *2 :1000 +1 *2 :1500 +8 *2 :2000 +3"),
        ("TS.REVRANGE a 1200 + COUNT 1", "*1 *2 :2000 +3"),
        ("TS.RANGE a - + AGGREGATION max 1000 BUCKETTIMESTAMP end", "*2 *2 :2000 +8 *2 :3000 +3"),
        ("TS.RANGE a - + AGGREGATION min,sum 2000", "*2 *3 :0 +1 +9 *3 :2000 +3 +3"),
        ("TS.NRANGE 2 a b - + COUNT 2", "*2 *2 :1000 *2 +1 +1E-1 *2 :1500 *2 +8 +NaN"),
        ("TS.GET b", "*2 :1000 +1E-1"),
        ("TS.INCRBY a 2 TIMESTAMP 2000", ":2000"),
        ("TS.MGET SELECTED_LABELS room FILTER floor=1 room!=b", "*1 *3 $1 a *1 *2 $4 room $1 a *2 :2000 +5"),
        ("TS.MRANGE 1000 1000 FILTER floor=1 GROUPBY floor REDUCE max", "*1 *3 $7 floor=1 *0 *1 *2 :1000 +1"),
        ("TS.QUERYINDEX room=(a,b)", "*2 $1 a $1 b"),
        ("TS.QUERYLABELS VALUES room", "*2 $1 a $1 b"),
        ("TS.DEL a 0 1700", ":2"),
        ("TS.READ a - MAX_COUNT 5", "*1 *2 :2000 +5"),
        ("TYPE a", "+TSDB-TYPE"),
    ]);
}

#[test]
fn rules_follow_their_keys() {
    expect(&[
        ("TS.CREATE raw", "+OK"),
        ("TS.CREATE sums", "+OK"),
        ("TS.CREATERULE raw sums AGGREGATION sum 10", "+OK"),
        ("TS.MADD raw 1 1 raw 2 2 raw 11 5", "*3 :1 :2 :11"),
        ("TS.RANGE sums - +", "*1 *2 :0 +3"),
        ("TS.RANGE sums - + LATEST", "*2 *2 :0 +3 *2 :10 +5"),
        ("TS.ADD raw 5 4", ":5"),
        ("TS.RANGE sums - +", "*1 *2 :0 +7"),
        ("RENAME sums all", "+OK"),
        ("RENAME raw first", "+OK"),
        ("TS.ADD first 21 1", ":21"),
        ("TS.RANGE all - +", "*2 *2 :0 +7 *2 :10 +5"),
        ("TS.CREATERULE all first AGGREGATION sum 10", "-ERR TSDB: the source key already has a source rule"),
        // A new series under the name is not part of the rule.
        ("DEL all", ":1"),
        ("TS.CREATE all", "+OK"),
        ("TS.ADD first 31 1", ":31"),
        ("TS.RANGE all - +", "*0"),
        ("TS.DELETERULE first all", "-ERR TSDB: compaction rule does not exist"),
    ]);
}

/// RedisTimeSeries looks for them in RDB files.
#[test]
fn series_with_rules_know_their_keys() {
    let mut world = World::start();
    let client = world.connect();
    for request in ["TS.CREATE a", "TS.CREATE b", "TS.CREATERULE a b AGGREGATION sum 10", "RENAME b c"] {
        world.ask(client, request);
    }
    for key in [b"a", b"c"] {
        let entry = world.engine.data.keyspace.db(0).lookup(key).unwrap();
        assert_eq!(entry.collection::<TimeSeries>().unwrap().key.as_deref(), Some(&key[..]));
    }
}

/// Replicas would take other times.
#[test]
fn chosen_times_are_propagated() {
    let mut world = World::start();
    let client = world.connect();
    world.engine.data.propagation.feeds_replicas = true;
    let time = world.ask(client, "TS.ADD a * 1 RETENTION 5").trim_matches([':', '\r', '\n']).to_owned();
    let created =
        "TS.CREATE a RETENTION 5 ENCODING COMPRESSED CHUNK_SIZE 4096 IGNORE 0 0e0 DUPLICATE_POLICY block";
    assert_eq!(
        world.propagated(),
        format!("SELECT 0\nMULTI\n{created}\nTS.ADD a {time} 1 RETENTION 5\nEXEC")
    );
    world.ask(client, "TS.INCRBY a 2");
    assert_eq!(world.propagated(), format!("TS.INCRBY a 2 TIMESTAMP {time}"));
    world.ask(client, "TS.MADD a * 1 b 2 2 a 1 3");
    assert_eq!(world.propagated(), "");
    world.advance_ms(3);
    world.ask(client, "TS.MADD b 2 2 a * 1");
    let later = time.parse::<u64>().unwrap() + 3;
    assert_eq!(world.propagated(), format!("TS.MADD a {later} 1"));
}

#[test]
fn readers_wait_for_enough_samples_or_for_their_time() {
    let mut world = World::start();
    let (reader, other, writer) = (world.connect(), world.connect(), world.connect());
    world.ask(writer, "TS.ADD a 1 1");
    assert_eq!(world.ask(reader, "TS.READ a $ BLOCK 0 2"), "");
    assert_eq!(world.ask(other, "TS.READ a $ BLOCK 100 3"), "");
    world.ask(writer, "TS.ADD a 2 2");
    assert_eq!(world.received(reader), "");
    world.ask(writer, "TS.ADD a 3 3");
    let both = "*2\r\n*2\r\n:2\r\n+2\r\n*2\r\n:3\r\n+3\r\n";
    assert_eq!((world.received(reader), world.received(other)), (both.to_owned(), String::new()));
    world.advance_ms(100);
    world.engine.time_out_blocked_clients();
    world.ask(writer, "PING");
    assert_eq!(world.received(other), both);
}

#[test]
fn bad_input_changes_nothing() {
    let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
    let client = world.connect();
    for request in ["SET s 1", "TS.CREATE a RETENTION 10 LABELS x 1", "TS.MADD a 100 1 a 105 2"] {
        world.ask(client, request);
    }
    let digest = world.ask(client, "DEBUG DIGEST");
    for (request, error) in [
        (
            "TS.CREATE n CHUNK_SIZE 1048584",
            "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]",
        ),
        ("TS.CREATE n RETENTION x", "ERR TSDB: Couldn't parse RETENTION"),
        ("TS.CREATE n LABELS a (b)", "ERR TSDB: Couldn't parse LABELS"),
        ("TS.ADD a 94 1", "ERR TSDB: Timestamp is older than retention"),
        ("TS.ADD a -1 1", "ERR TSDB: invalid timestamp, must be a nonnegative integer"),
        ("TS.ADD a 110 1x", "ERR TSDB: invalid value"),
        ("TS.ADD s 1 1", "ERR TSDB: the key is not a TSDB key"),
        (
            "TS.INCRBY a 1 TIMESTAMP 3",
            "TSDB: timestamp must be equal to or higher than the maximum existing timestamp",
        ),
        ("TS.GET s", "ERR WRONGTYPE Operation against a key holding the wrong kind of value"),
        (
            "TS.CREATERULE a a AGGREGATION sum 5",
            "ERR TSDB: the source key and destination key should be different",
        ),
        ("TS.RANGE a - + AGGREGATION sum 0", "ERR TSDB: bucketDuration must be greater than zero"),
        ("TS.NRANGE 9223372036854775807 a - +", "ERR wrong number of arguments for 'ts.nrange' command"),
        ("TS.MRANGE - + FILTER x!=1", "ERR TSDB: please provide at least one matcher"),
    ] {
        assert_eq!(world.ask(client, request), format!("-{error}\r\n"), "{request}");
    }
    assert_eq!(world.ask(client, "DEBUG DIGEST"), digest);

    // Two samples do not make a reply of any size.
    world.ask(client, "TS.CREATE far");
    world.ask(client, "TS.MADD far 0 1 far 9223372036854775807 1");
    let reply = world.ask(client, "TS.RANGE far - + AGGREGATION sum 1 EMPTY");
    assert_eq!(reply, "-ERR the request needs more memory than 'request-max-bytes' allows\r\n");
}

#[test]
fn nan_counts_only_where_it_is_asked_for() {
    expect(&[
        ("TS.CREATE a DUPLICATE_POLICY sum", "+OK"),
        ("TS.CREATE sums", "+OK"),
        ("TS.CREATERULE a sums AGGREGATION sum 100", "+OK"),
        ("TS.MADD a 0 4 a 110 -nan a 200 8", "*3 :0 :110 :200"),
        ("TS.RANGE a - + AGGREGATION sum 100", "*2 *2 :0 +4 *2 :200 +8"),
        ("TS.RANGE sums - +", "*1 *2 :0 +4"),
        ("TS.RANGE a - + AGGREGATION twa 100 EMPTY", "*3 *2 :0 +5 *2 :100 +7 *2 :200 +8"),
        ("TS.REVRANGE a - 199 COUNT 1 AGGREGATION max 100", "*1 *2 :0 +4"),
        ("TS.RANGE a 100 199 AGGREGATION countNaN,last,sum 100", "*1 *4 :100 +1 +4 +0"),
        (
            "TS.ADD a 110 1",
            "-ERR TSDB: Error at upsert, the policies MIN, MAX and SUM cannot combine NaN and a number",
        ),
        ("TS.ADD a 300 nan", ":300"),
        ("TS.INCRBY a 1", "-ERR TSDB: cannot increment/decrement NaN value"),
    ]);
}

#[test]
fn empty_buckets_lie_between_samples() {
    expect(&[
        ("TS.CREATE g LABELS l x", "+OK"),
        ("TS.CREATE h LABELS l x", "+OK"),
        (
            "TS.MADD g 10 1 g 50 5 g 9000000000000 99 h 1 1.6e308 h 2 1.6e308",
            "*5 :10 :50 :9000000000000 :1 :2",
        ),
        ("TS.RANGE g 20 39 AGGREGATION last 10 EMPTY", "*2 *2 :20 +1 *2 :30 +1"),
        ("TS.RANGE g 0 9 AGGREGATION twa 5 EMPTY", "*0"),
        ("TS.RANGE g 45 + FILTER_BY_VALUE 0 9 AGGREGATION sum 10 EMPTY", "*2 *2 :40 +0 *2 :50 +5"),
        (
            "TS.REVRANGE g - + COUNT 2 AGGREGATION last 1 EMPTY",
            "*2 *2 :9000000000000 +99 *2 :8999999999999 +5",
        ),
        ("TS.RANGE h - + AGGREGATION avg 10", "*1 *2 :0 +1.6E308"),
        ("TS.MRANGE 10 10 EXCLUDEEMPTY FILTER l=x", "*1 *3 $1 g *0 *1 *2 :10 +1"),
        ("TS.NRANGE 2 g h 0 10 AGGREGATION count count 100", "*1 *2 :0 *2 +1 +2"),
    ]);
}

#[test]
fn deleting_the_last_bucket_opens_the_one_before() {
    expect(&[
        ("TS.CREATE raw", "+OK"),
        ("TS.CREATE sums", "+OK"),
        ("TS.CREATERULE raw sums AGGREGATION sum 100", "+OK"),
        ("TS.MADD raw 10 1 raw 20 2 raw 150 4", "*3 :10 :20 :150"),
        ("TS.DEL raw 100 200", ":1"),
        ("TS.RANGE sums - +", "*0"),
        ("TS.MADD raw 30 8 raw 250 1", "*2 :30 :250"),
        ("TS.RANGE sums - +", "*1 *2 :0 +11"),
    ]);
}

#[test]
fn a_reader_returns_when_its_series_is_deleted() {
    let mut world = World::start();
    let (reader, writer) = (world.connect(), world.connect());
    world.ask(writer, "TS.ADD a 1 1");
    assert_eq!(world.ask(reader, "TS.READ a 99 BLOCK 0 1"), "");
    world.ask(writer, "DEL a");
    assert_eq!(world.received(reader), "*0\r\n");
}

#[test]
fn finding_series_needs_the_command_and_their_keys() {
    expect(&[
        ("TS.ADD own:1 1 1 LABELS l x", ":1"),
        ("TS.ADD other 1 1 LABELS l y", ":1"),
        ("ACL SETUSER u on nopass %R~own:* -@all +ts.mget +ts.querylabels", "+OK"),
        ("AUTH u any", "+OK"),
        ("TS.MGET FILTER l=x", "*1 *3 $5 own:1 *0 *2 :1 +1"),
        (
            "TS.MGET FILTER l=(x,y)",
            "-ERR TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
        ),
        ("TS.QUERYLABELS VALUES l", "*1 $1 x"),
    ]);
}

#[test]
fn values_have_their_shortest_digits() {
    let mut world = World::start();
    let (client, mut random) = (world.connect(), ChaCha8Rng::seed_from_u64(1));
    // Numbers with few bits may lie halfway between two texts.
    let draw = |_| {
        let bits = random.next_u64() >> (10 + random.next_u32() % 54);
        bits as f64 / (1u64 << (random.next_u32() % 64)) as f64
    };
    let edges = (-20..55).map(|exponent| libm::scalbn(1.0, exponent)).chain([1e-5, 0.1, 1e15, 1e16]);
    let edges = edges.flat_map(|edge| [edge.next_down(), edge, edge.next_up(), -edge]);
    let values: Vec<f64> = (0..3000).map(draw).chain(edges).chain([0.0, -0.0]).collect();
    let mut expected = format!("*{}\r\n", values.len());
    for (time, value) in values.iter().enumerate() {
        let is_plain = *value == 0.0 || (1.0..1e16).contains(&value.abs());
        let text = if is_plain { value.to_string() } else { format!("{value:E}") };
        world.ask(client, &format!("TS.ADD a {time} {text}"));
        expected += &format!("*2\r\n:{time}\r\n+{text}\r\n");
    }
    let reply = world.ask(client, "TS.RANGE a - +");
    assert_eq!(reply.lines().zip(expected.lines()).find(|(found, expected)| found != expected), None);
    assert_eq!(reply.len(), expected.len());
}
