//! Sorted set commands where redis-server is no reference: newer options, and the format of floating-point
//! numbers.

use squall_resp::{Protocol, Value};

use crate::oracle::in_process::InProcessEngine;
use crate::world::World;

#[test]
fn ranks_with_scores() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "ZADD k 1.5 a 2 b");
    assert_eq!(world.ask(client, "ZRANK k a WITHSCORE"), "*2\r\n:0\r\n$3\r\n1.5\r\n");
    assert_eq!(world.ask(client, "ZREVRANK k a withscore"), "*2\r\n:1\r\n$3\r\n1.5\r\n");
    assert_eq!(world.ask(client, "ZRANK k x WITHSCORE"), "*-1\r\n");
    assert_eq!(world.ask(client, "ZRANK k x"), "$-1\r\n");
    assert_eq!(world.ask(client, "ZRANK k a SCORE"), "-ERR syntax error\r\n");
    assert_eq!(
        world.ask(client, "ZRANK k a WITHSCORE x"),
        "-ERR wrong number of arguments for 'zrank' command\r\n"
    );
    world.ask(client, "HELLO 3");
    assert_eq!(world.ask(client, "ZRANK k b WITHSCORE"), "*2\r\n:1\r\n,2\r\n");
    assert_eq!(world.ask(client, "ZRANK k x WITHSCORE"), "_\r\n");
}

#[test]
fn scores_have_the_digits_of_redis_8() {
    let mut world = World::start();
    let client = world.connect();
    for (score, text) in
        [("0.1", "0.1"), ("1e20", "1e+20"), ("3.0", "3"), ("-0.000001", "-0.000001"), ("inf", "inf")]
    {
        world.ask(client, &format!("ZADD k {score} m"));
        assert_eq!(world.ask(client, "ZSCORE k m"), format!("${}\r\n{text}\r\n", text.len()));
    }
}

/// A listpack does not store the sign of zero, other encodings do.
#[test]
fn the_sign_of_zero_is_what_redis_8_2_answers() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "HELLO 3");
    let facts = include_str!("facts/minus-zero-redis-8.2.txt");
    let lines: Vec<&str> = facts.lines().filter(|line| !line.starts_with('#')).collect();
    let mut wrong = String::new();
    for pair in lines.chunks(2) {
        let request = pair[0].strip_prefix("> ").expect("a request, then its reply");
        let reply = world.ask(client, request).replace("\r\n", "\\r\\n");
        if reply != pair[1] {
            wrong.push_str(&format!("{request}\n  expected {}\n  got      {reply}\n", pair[1]));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// The digest that Redis 8.2 returns.
#[test]
fn a_digest_of_scores_with_fractions() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "ZADD z 0.1 a 1.5e10 b 3 c -7.25 d 1e-7 e");
    let digest = world.engine.data.keyspace.db(0).lookup(b"z").expect("it is there").digest();
    let digits: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digits, "cafda8cef04c942997f22c4a258454c77097aa0c");
}

#[test]
fn too_many_repetitions_are_refused() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "ZADD k 1 a");
    assert_eq!(
        world.ask(client, "ZRANDMEMBER k -2 WITHSCORES"),
        "*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\na\r\n$1\r\n1\r\n"
    );
    assert_eq!(world.ask(client, "ZRANDMEMBER k -9223372036854775807"), "-ERR value is out of range\r\n");
}

#[test]
fn blocking_pops_are_propagated_with_their_key() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, "ZADD k 1 a 2 b 3 c");
    assert_eq!(
        world.ask(client, "ZMPOP 2 missing k MAX COUNT 9"),
        "*2\r\n$1\r\nk\r\n*3\r\n*2\r\n$1\r\nc\r\n$1\r\n3\r\n*2\r\n$1\r\nb\r\n$1\r\n2\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"
    );
    assert_eq!(world.propagated(), "SELECT 0\nZADD k 1 a 2 b 3 c\nZPOPMAX k 3");
    assert_eq!(world.ask(client, "EXISTS k"), ":0\r\n");
}

#[test]
fn minus_zero_in_a_set_that_has_shrunk_is_loaded_again() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let mut ask = |line: &str, payload: &[&[u8]]| {
        let words = line.split(' ').map(str::as_bytes).chain(payload.iter().copied());
        squall.ask(&words.map(<[u8]>::to_vec).collect::<Vec<_>>())
    };
    let long = "m".repeat(100);
    ask(&format!("ZADD z 1 {long} 2 two -0 zero -1 less"), &[]);
    ask(&format!("ZREM z {long}"), &[]);
    let Value::Bulk(payload) = crate::oracle::value(&ask("DUMP z", &[])) else { panic!("it has a dump") };
    assert_eq!(ask("RESTORE copy 0", &[&payload]), b"+OK\r\n");
    assert_eq!(ask("ZSCORE copy zero", &[]), b"$2\r\n-0\r\n");
    assert_eq!(ask("ZRANGE copy 0 -1 WITHSCORES", &[]), ask("ZRANGE z 0 -1 WITHSCORES", &[]));
}
