//! Values of modules in the encodings of other releases, damaged ones, and those that extreme numbers make.

use squall_commands::ClientId;
use squall_commands::config::{Config, Protection};
use squall_store::rdb::crc64;

use crate::world::World;
use Item::{Double, Int, Text};

#[derive(Clone, Copy)]
enum Item<'a> {
    Int(u64),
    Double(f64),
    Text(&'a [u8]),
}

fn payload(module: &str, version: u64, items: &[Item<'_>]) -> Vec<u8> {
    const LETTERS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let length = |number: u64| [&[0x81][..], &number.to_be_bytes()].concat();
    let id = module.chars().fold(0, |id, letter| id << 6 | LETTERS.find(letter).unwrap() as u64);
    let mut bytes = [vec![7], length(id << 10 | version)].concat();
    for item in items {
        bytes.extend(match item {
            Int(number) => [vec![2], length(*number)].concat(),
            Double(number) => [&[4][..], &number.to_le_bytes()].concat(),
            Text(text) => [&[5][..], &length(text.len() as u64), text].concat(),
        });
    }
    bytes.extend([0, 12, 0]);
    bytes.extend(crc64(0, &bytes).to_le_bytes());
    bytes
}

struct Server(World, ClientId);

impl Server {
    fn start() -> Server {
        let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
        let client = world.connect();
        Server(world, client)
    }

    fn ask(&mut self, request: &str) -> String {
        self.0.ask(self.1, request).trim_end().replace("\r\n", " ")
    }

    fn restore(&mut self, key: &str, payload: &[u8]) -> String {
        self.0
            .send_words(self.1, &[b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"])
            .1
            .trim_end()
            .to_owned()
    }

    /// Replaces a value by its own dump, which must not change it.
    fn reload(&mut self, key: &str) {
        let digest = self.ask("DEBUG DIGEST");
        let dump = squall_store::rdb::dump(self.0.engine.data.keyspace.db(0).lookup(key.as_bytes()).unwrap());
        assert_eq!(self.restore(key, &dump), "+OK");
        assert_eq!(self.ask("DEBUG DIGEST"), digest);
    }
}

/// A series with the sample 4 at 140, and with this rule for the target `c`.
fn series(version: u64, rule: &[Item<'_>]) -> Vec<u8> {
    let samples = [&140u64.to_le_bytes()[..], &4f64.to_le_bytes(), &[0; 32]].concat();
    let head = [Text(b"t"), Int(0), Int(48), Int(1), Int(140), Double(4.0), Int(1), Int(0), Int(0)];
    let ignored: &[Item<'_>] = if version >= 8 { &[Int(0), Double(0.0)] } else { &[] };
    let rules = [&[Int(0), Int(1), Text(b"c"), Int(10), Int(0)], rule].concat();
    let chunks = [Int(1), Int(140), Int(1), Int(48), Text(&samples)];
    payload("TSDB-TYPE", version, &[&head[..], ignored, &rules, &chunks].concat())
}

fn with_target() -> Server {
    let mut server = Server::start();
    for request in ["TS.CREATE t", "TS.CREATE c", "TS.CREATERULE t c AGGREGATION sum 10"] {
        server.ask(request);
    }
    server
}

#[test]
fn series_of_redis_stack_7_2_and_redis_8_6_are_read() {
    let (sum, start) = (Int(3), Int(140));
    let rules: [(u64, &[Item<'_>], &str); 4] = [
        (7, &[sum, start, Double(4.0)], "*1 *2 :140 +4"),
        (8, &[sum, start, Double(4.0)], "*1 *2 :140 +4"),
        (9, &[sum, start, Int(1), Double(4.0)], "*1 *2 :140 +4"),
        (9, &[sum, start, Int(0), Double(0.0)], "*0"),
    ];
    for (version, rule, compacted) in rules {
        let mut server = with_target();
        assert_eq!(server.restore("t", &series(version, rule)), "+OK");
        server.reload("t");
        server.ask("TS.ADD t 150 1");
        assert_eq!(server.ask("TS.RANGE c - +"), compacted, "version {version}");
    }
    let refusal = Server::start().restore("t", &series(10, &[]));
    assert_eq!(
        refusal,
        "-ERR Bad data format: encoding version 10 of the module type TSDB-TYPE is not supported"
    );
}

#[test]
fn documents_and_suggestions_of_redis_8_8_are_read() {
    let mut server = Server::start();
    let documents: [(&[u8], &str); 8] = [
        (b"\xa2\x61a\x20\x61b\x83\x61x\xf5\xf6", r#"{"a":-1,"b":["x",true,null]}"#),
        (b"\xbf\x62\xc3\xa9\x9f\xf9\x3e\x00\x80\xff\xff", r#"{"é":[1.5,[]]}"#),
        (b"\x1b\xff\xff\xff\xff\xff\xff\xff\xff", "18446744073709551615"),
        (b"\x82\xd8\x40\x42\x01\xff\xd8\x4d\x44\xfe\xff\x00\x01", "[[1,255],[-2,256]]"),
        (b"\xd8\x55\x44\x9a\x99\x99\x3e", "[0.3]"),
        (b"\xd8\x50\x42\x2e\x66", "[0.1]"),
        (b"\xda\x00\x01\x00\x00\x42\x9a\x3e", "[0.3]"),
        (b"\xd8\x56\x40", "[]"),
    ];
    for (cbor, text) in documents {
        assert_eq!(server.restore("j", &payload("ReJSON-RL", 4, &[Text(cbor)])), "+OK", "{text}");
        assert_eq!(server.ask("JSON.GET j"), format!("${} {text}", text.len()));
        server.reload("j");
        for len in 0..cbor.len() {
            assert!(
                server.restore("j", &payload("ReJSON-RL", 4, &[Text(&cbor[..len])])).starts_with('-'),
                "{text}"
            );
        }
    }
    let deep = [vec![0x81; 600], vec![1]].concat();
    for wrong in
        [&b"\x01\x01"[..], b"\xa1\x01\x01", b"\x61\xff", b"\xf9\x7c\x00", b"\xd8\x55\x41\x00", b"\xff", &deep]
    {
        assert_eq!(server.restore("j", &payload("ReJSON-RL", 4, &[Text(wrong)])), "-ERR Bad data format");
    }
    let suggestions = [Int(1), Text(b"hello\0"), Double(1.0), Text(b"\0"), Int(0)];
    assert_eq!(server.restore("s", &payload("trietype0", 2, &suggestions)), "+OK");
    assert_eq!(server.ask("FT.SUGLEN s"), ":1");
}

#[test]
fn the_state_of_a_rule_survives_its_dump() {
    let aggregations = "avg sum min max range count first last std.p var.s twa countNaN countAll";
    for aggregation in aggregations.split(' ') {
        let results = [false, true].map(|reloads| {
            let mut server = Server::start();
            for request in
                ["TS.CREATE t", "TS.CREATE c", &format!("TS.CREATERULE t c AGGREGATION {aggregation} 10")]
            {
                server.ask(request);
            }
            for sample in [
                "7 nan",
                "12 0",
                "13 nan",
                "25 nan",
                "22 3",
                "31 1.7e308",
                "32 1.7e308",
                "45 nan",
                "55 1",
                "65 nan",
            ] {
                assert!(server.ask(&format!("TS.ADD t {sample}")).starts_with(':'));
                if reloads {
                    server.reload("t");
                }
            }
            server.ask("TS.RANGE c - + LATEST")
        });
        assert_eq!(results[0], results[1], "{aggregation}");
    }
}

#[test]
fn numbers_that_contradict_each_other_do_no_harm() {
    let mut server = with_target();
    let ahead = [
        Int(13),
        Int(140),
        Double(0.0),
        Int(1164),
        Double(4.0),
        Int(140),
        Int(150),
        Int(140),
        Int(140),
        Int(0),
        Int(1),
        Int(0),
    ];
    assert_eq!(server.restore("t", &series(8, &ahead)), "+OK");
    assert_eq!(server.ask("TS.ADD t 300 2"), ":300");
    server.reload("t");

    let full = [1, 4, u64::MAX, u64::MAX, 2, 20, 2, 4].map(Int);
    assert_eq!(
        server.restore("cuckoo", &payload("MBbloomCF", 4, &[&full[..], &[Text(&[0; 8])]].concat())),
        "+OK"
    );
    assert_eq!((server.ask("CF.ADD cuckoo a"), server.ask("CF.DEL cuckoo a")), (":1".into(), ":1".into()));
    server.reload("cuckoo");
    let no_expansion =
        [[1u64, 4, 0, 2].map(u64::to_le_bytes).concat(), [2u16, 20, 0].map(u16::to_le_bytes).concat()]
            .concat();
    assert!(
        server.0.send_words(server.1, &[b"CF.LOADCHUNK", b"other", b"1", &no_expansion]).1.starts_with('-')
    );

    let layer = [Int(9), Double(0.01), Int(7), Double(9.5), Int(64), Int(0), Text(&[0; 8]), Int(u64::MAX)];
    assert_eq!(
        server.restore(
            "bloom",
            &payload("MBbloom--", 4, &[&[u64::MAX, 1, 5, 2].map(Int)[..], &layer].concat())
        ),
        "+OK"
    );
    assert_eq!(server.ask("BF.ADD bloom a"), "-ERR problem inserting into filter");
    server.reload("bloom");
}

#[test]
fn sums_of_sketches_are_checked() {
    let (mut server, most) = (Server::start(), i64::MAX);
    for request in ["CMS.INITBYDIM m 4 2", "CMS.INITBYDIM n 4 2", &format!("CMS.INCRBY m a {most} b {most}")]
    {
        server.ask(request);
    }
    assert!(server.ask("CMS.INFO m").ends_with(&format!(":{most}")));
    let weights = format!("{most} {most} {most} -{most} -{most} -{most}");
    assert_eq!(server.ask(&format!("CMS.MERGE n 6 m m m m m m WEIGHTS {weights}")), "-CMS: MERGE overflow");
}

#[test]
fn every_digest_can_be_loaded() {
    let mut server = Server::start();
    server.ask("TDIGEST.CREATE g COMPRESSION 5");
    assert_eq!(server.ask(&format!("TDIGEST.ADD g{}", " 1.7e308 -1.7e308".repeat(50))), "+OK");
    server.reload("g");
    let merges = (0..100).take_while(|_| server.ask("TDIGEST.MERGE g 1 g") == "+OK").count();
    assert_eq!((merges, server.ask("TDIGEST.MERGE g 1 g")), (45, "-ERR T-Digest: overflow detected".into()));
    server.reload("g");

    // What earlier releases have saved: more centroids than its capacity, and numbers that have overflowed.
    let head = [
        Double(1.0),
        Double(-9.0),
        Double(9.0),
        Int(16),
        Int(21),
        Int(0),
        Int(1),
        Double(f64::INFINITY),
        Double(0.0),
    ];
    let means = [f64::NAN, f64::INFINITY, -1.0].repeat(7).into_iter();
    let numbers: Vec<Item<'_>> = means.chain([1.0, f64::INFINITY, 1e308].repeat(7)).map(Double).collect();
    assert_eq!(server.restore("old", &payload("TDIS-TYPE", 0, &[&head[..], &numbers].concat())), "+OK");
    assert_eq!(server.ask("TDIGEST.QUANTILE old 0 1"), "*2 $2 -9 $1 9");
    assert_eq!(server.ask("TDIGEST.ADD old 1 2 3"), "+OK");
    server.reload("old");
}

#[test]
fn a_bloom_filter_with_a_layer_for_each_item_can_be_loaded() {
    let mut server = Server::start();
    server.ask("BF.RESERVE b 1e-300 1 EXPANSION 1");
    let items: String = (0..500).map(|number| format!(" {number}")).collect();
    // After 78 layers the error cannot be halved any more.
    assert!(server.ask(&format!("BF.MADD b{items}")).matches(":1").count() > 80);
    server.reload("b");

    // Earlier releases have saved such layers with an error of zero.
    let layer = [Int(1), Double(0.0), Int(7), Double(9.5), Int(64), Int(0), Text(&[0; 8]), Int(1)];
    assert_eq!(
        server.restore("old", &payload("MBbloom--", 4, &[&[1, 1, 5, 1].map(Int)[..], &layer].concat())),
        "+OK"
    );
    assert_eq!(server.ask("BF.ADD old a"), ":1");
    server.reload("old");
}

#[test]
fn documents_of_redisjson_1_are_read() {
    let list = [
        Int(64),
        Int(5),
        Int(1),
        Int(4),
        Double(2.0),
        Int(8),
        Int(u64::MAX),
        Int(16),
        Text(b"0"),
        Int(32),
        Int(0),
    ];
    let nodes =
        [&[Int(32), Int(2), Int(128), Text(b"a")], &list[..], &[Int(128), Text(b"b"), Int(2), Text(b"x")]]
            .concat();
    let mut server = Server::start();
    assert_eq!(server.restore("j", &payload("ReJSON-RL", 0, &nodes)), "+OK");
    server.reload("j");
    assert!(server.ask("JSON.GET j").ends_with(r#" {"a":[null,2.0,-1,false,{}],"b":"x"}"#));
    let without_key = [Int(32), Int(1), Int(1)];
    for damaged in [&nodes[..9], &without_key, &[Int(4), Double(f64::NAN)], &[Int(64); 2000]] {
        assert!(server.restore("j", &payload("ReJSON-RL", 0, damaged)).starts_with("-ERR Bad data"));
    }
}
