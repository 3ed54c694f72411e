//! The probabilistic types: replies as RedisBloom's, filters that are copied in chunks, what is propagated, and input that
//! changes nothing.

use squall_commands::ClientId;
use squall_commands::config::{Config, Protection};

use crate::world::World;

fn world() -> (World, ClientId) {
    let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
    let client = world.connect();
    (world, client)
}

/// Sends requests, and compares their replies, whose lines are separated by blanks.
fn expect(requests: &[(&str, &str)]) {
    let (mut world, client) = world();
    for (request, reply) in requests {
        let found = world.ask(client, request);
        assert_eq!(found.trim_end().replace("\r\n", " "), *reply, "{request}");
    }
}

#[test]
fn filters_answer_as_those_of_redis_bloom() {
    expect(&[
        ("BF.RESERVE b 0.01 100", "+OK"),
        ("BF.MADD b x y x", "*3 :1 :1 :0"),
        ("BF.MEXISTS b x q", "*2 :1 :0"),
        ("BF.INFO b SIZE", "*1 :240"),
        ("BF.INSERT b4 NONSCALING CAPACITY 1 ITEMS a b c", "*2 :1 -ERR non scaling filter is full"),
        ("BF.CARD none", ":0"),
        ("CF.RESERVE c 4 EXPANSION 0", "+OK"),
        ("CF.INSERT c ITEMS a b c d", "*4 :1 :1 :1 :-1"),
        ("CF.ADD c e", "-Filter is full"),
        ("CF.INSERT many ITEMS a a b", "*3 :1 :1 :1"),
        ("CF.COUNT many a", ":2"),
        ("CF.DEL many b", ":1"),
        ("CF.EXISTS many b", ":0"),
        ("CF.DEL none x", "-Not found"),
        ("TYPE b", "+MBbloom--"),
    ]);
}

#[test]
fn sketches_answer_as_those_of_redis_bloom() {
    expect(&[
        ("CMS.INITBYPROB m 0.001 0.01", "+OK"),
        ("CMS.INFO m", "*6 +width :2000 +depth :7 +count :0"),
        ("CMS.INITBYDIM a 1000 5", "+OK"),
        ("CMS.INITBYDIM b 1000 5", "+OK"),
        ("CMS.INCRBY a x 5 y 2", "*2 :5 :2"),
        ("CMS.INCRBY b x 1", "*1 :1"),
        ("CMS.MERGE b 2 a b WEIGHTS 1 10", "+OK"),
        ("CMS.QUERY b x y z", "*3 :15 :2 :0"),
        ("CMS.INCRBY a x 4294967295", "*1 -CMS: INCRBY overflow"),
        ("TOPK.RESERVE k 2", "+OK"),
        ("TOPK.ADD k a b c a a", "*5 $-1 $-1 $1 a $1 b $-1"),
        ("TOPK.LIST k WITHCOUNT", "*4 $1 a :3 $1 c :1"),
        ("TDIGEST.CREATE t", "+OK"),
        ("TDIGEST.QUANTILE t 0.5", "*1 $3 nan"),
        ("TDIGEST.ADD t 1 2 3 4 5", "+OK"),
        ("TDIGEST.QUANTILE t 0 0.5 1", "*3 $1 1 $1 3 $1 5"),
        ("TDIGEST.RANK t 0 3 9", "*3 :-1 :2 :5"),
        ("TDIGEST.BYREVRANK t 0 9", "*2 $1 5 $4 -inf"),
    ]);
}

#[test]
fn filters_are_copied_in_chunks() {
    const COPY: &str = "local position = 0
        repeat
            local chunk = redis.call(ARGV[1] .. '.SCANDUMP', KEYS[1], position)
            position = chunk[1]
            if position ~= 0 then redis.call(ARGV[1] .. '.LOADCHUNK', KEYS[2], position, chunk[2]) end
        until position == 0";
    let (mut world, client) = world();
    for module in ["BF", "CF"] {
        let items = "a b c d e f g h i j k l m n o p q r s t u v w x y z";
        world.ask(client, &format!("{module}.INSERT old CAPACITY 8 ITEMS {items}"));
        let words = ["EVAL", COPY, "2", "old", "new", module].map(str::as_bytes);
        assert_eq!(world.send_words(client, &words).1, "$-1\r\n");
        let [old, new] = ["old", "new"].map(|key| world.ask(client, &format!("DEBUG DIGEST-VALUE {key}")));
        assert_eq!(old, new);
        world.ask(client, "DEL old new");
    }
}

#[test]
fn bad_input_changes_nothing() {
    let (mut world, client) = world();
    for request in [
        "SET s 1",
        "BF.ADD b x",
        "CF.ADD c x",
        "CMS.INITBYDIM m 10 3",
        "TOPK.RESERVE k 3",
        "TDIGEST.CREATE t",
    ] {
        world.ask(client, request);
    }
    let digest = world.ask(client, "DEBUG DIGEST");
    for (request, error) in [
        ("BF.RESERVE n 0 10", "ERR (0 < error rate range < 1) "),
        ("BF.RESERVE n 1 10", "ERR (0 < error rate range < 1) "),
        ("BF.RESERVE n 0.01 9223372036854775807", "ERR Insufficient memory to create filter"),
        ("BF.RESERVE n 0.01 10 EXPANSION 0", "ERR expansion should be greater or equal to 1"),
        ("BF.INSERT n ERROR 1 ITEMS a", "Bad argument received"),
        ("BF.LOADCHUNK n 1 x", "ERR received bad data"),
        ("BF.ADD s x", "WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("CF.RESERVE n 9223372036854775807", "ERR Insufficient memory to create filter"),
        ("CF.RESERVE n 1", "Capacity must be at least (BucketSize * 2)"),
        ("CF.LOADCHUNK n 1 x", "Invalid header"),
        ("CMS.INITBYDIM n 99999999999 99999999999", "CMS: invalid init arguments"),
        ("CMS.INITBYDIM n 9999999999 9999", "CMS: Insufficient memory to create the key"),
        ("CMS.INITBYPROB n 0 0.1", "CMS: invalid overestimation value"),
        ("CMS.INCRBY m x 1 y -1", "CMS: Number cannot be negative"),
        ("CMS.MERGE m 99999999999999 m", "CMS: wrong number of keys"),
        (
            "TOPK.RESERVE n 4294967295 4294967295 4294967295 0.5",
            "ERR Insufficient memory to create topk data structure",
        ),
        ("TOPK.RESERVE n 1 2 3 0", "TopK: invalid decay value. must be '<= 1' & '> 0'"),
        ("TDIGEST.CREATE n COMPRESSION 9223372036854775807", "ERR T-Digest: allocation failed"),
        ("TDIGEST.ADD t 1 x", "ERR T-Digest: error parsing val parameter"),
        ("TDIGEST.ADD t 1 inf", "ERR T-Digest: val parameter needs to be a finite number"),
    ] {
        assert_eq!(world.ask(client, request), format!("-{error}\r\n"), "{request}");
    }
    assert_eq!(world.ask(client, "DEBUG DIGEST"), digest);
}
