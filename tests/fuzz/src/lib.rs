//! A server with a value of each type, for the targets that send commands.
#![forbid(unsafe_code)]

#[path = "../../crates/node/common/mod.rs"]
mod common;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_node::ClientId;
use squall_resp::{Value, encode_command};

use common::World;

/// The name of a key, a command that creates it, and commands that use it. `K` stands for the key.
pub const TYPES: &[(&str, &[&str], &[&str])] = &[
    (
        "d:1",
        &["HSET K t Hello g a,b n 1 p 1,1 v aaaaaaaa", "HEXPIRE K 1000 FIELDS 1 n"],
        &["HSET K f 1", "HGETALL K"],
    ),
    (
        "j",
        &[r#"JSON.SET K $ {"a":[1,2.5,{"b":"text"}],"c":null}"#],
        &["JSON.GET K $..*", "JSON.NUMINCRBY K $..* 1"],
    ),
    ("list", &["RPUSH K a 1"], &["LINSERT K BEFORE 1 b", "LRANGE K 0 -1", "LPOP K"]),
    ("zset", &["ZADD K 1 a 2 b"], &["ZINCRBY K 1 a", "ZRANGE K 0 -1", "ZPOPMIN K"]),
    ("hll", &["PFADD K a b c"], &["PFADD K d", "PFCOUNT K", "PFMERGE K K"]),
    ("array", &["ARMSET K 0 red 5 1 900 green"], &["ARINSERT K x", "ARGREP K - + RE r", "ARDEL K 5"]),
    (
        "stream",
        &[
            "XADD K 1-1 a 1",
            "XADD K 2-1 a 2",
            "XGROUP CREATE K g 0",
            "XREADGROUP GROUP g c COUNT 1 STREAMS K >",
        ],
        &[
            "XADD K * a 1",
            "XREADGROUP GROUP g c STREAMS K >",
            "XAUTOCLAIM K g d 0 0",
            "XINFO STREAM K FULL",
            "XTRIM K MAXLEN 1",
        ],
    ),
    (
        "vectors",
        &[r#"VADD K VALUES 2 1 0 a SETATTR {"n":1,"t":["x"]}"#, "VADD K VALUES 2 0 1 b"],
        &["VADD K VALUES 2 1 1 c", "VSIM K VALUES 2 1 0", "VREM K a"],
    ),
    (
        "bloom",
        &["BF.RESERVE K 0.1 2", "BF.MADD K a b c d"],
        &["BF.MADD K e f g h i j k", "BF.EXISTS K a", "BF.INFO K"],
    ),
    (
        "cuckoo",
        &["CF.RESERVE K 4", "CF.INSERT K ITEMS a b c d e f"],
        &["CF.ADD K g", "CF.COUNT K a", "CF.DEL K a"],
    ),
    (
        "sketch",
        &["CMS.INITBYDIM K 4 2", "CMS.INCRBY K a 1"],
        &["CMS.INCRBY K b 9", "CMS.MERGE K 2 K K", "CMS.QUERY K a"],
    ),
    (
        "top",
        &["TOPK.RESERVE K 2 4 2 0.9", "TOPK.ADD K a b a"],
        &["TOPK.INCRBY K c 5", "TOPK.LIST K WITHCOUNT"],
    ),
    (
        "digest",
        &["TDIGEST.CREATE K COMPRESSION 5", "TDIGEST.ADD K 1 2 3"],
        &[
            "TDIGEST.ADD K 4",
            "TDIGEST.MERGE K 1 K",
            "TDIGEST.QUANTILE K 0.5",
            "TDIGEST.RANK K 2",
            "TDIGEST.TRIMMED_MEAN K 0.1 0.9",
        ],
    ),
    (
        "series",
        &[
            "TS.CREATE K CHUNK_SIZE 48 LABELS l a",
            "TS.CREATE sum",
            "TS.CREATERULE K sum AGGREGATION twa 10",
            "TS.MADD K 1 1 K 15 2.5",
        ],
        &["TS.MADD K 3 1 K 40 1", "TS.RANGE K - + AGGREGATION avg 10", "TS.DEL K 0 20", "TS.INFO K"],
    ),
    (
        "suggestions",
        &["FT.SUGADD K hello 1 PAYLOAD p"],
        &["FT.SUGADD K help 2 INCR", "FT.SUGGET K he FUZZY", "FT.SUGDEL K hello"],
    ),
];

const INDEXES: &[&str] = &[
    "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG n NUMERIC p GEO s GEOSHAPE FLAT v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
];

pub struct Server {
    world: World,
    client: ClientId,
}

impl Server {
    pub fn with_all_types() -> Server {
        let settings = ["--save", "", "--rdbcompression", "no", "--proto-max-bulk-len", "1mb"];
        let mut world = World::new(&settings);
        let client = world.connect();
        let mut server = Server { world, client };
        let lines = TYPES.iter().flat_map(|(key, lines, _)| lines.iter().map(move |line| (*key, *line)));
        for (key, line) in lines.chain(INDEXES.iter().map(|line| ("", *line))) {
            let reply = server.call(line, "K", key.as_bytes());
            assert!(!matches!(reply, Value::Error(_)), "{line}: {reply:?}");
        }
        server
    }

    /// Sends a line with `value` in place of each word `name`.
    pub fn call(&mut self, line: &str, name: &str, value: &[u8]) -> Value {
        self.send(line.split(' ').map(|word| if word == name { value } else { word.as_bytes() }).collect())
    }

    /// Returns the reply, of which there has to be exactly one.
    pub fn send(&mut self, words: Vec<&[u8]>) -> Value {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.into_iter());
        // Values that were replaced are freed as time passes.
        self.world.advance(Nanos::from_millis(1));
        self.world.send(self.client, &request);
        loop {
            if let Some(reply) = self.world.reply(self.client) {
                assert!(self.world.received(self.client).is_empty(), "there is more than one reply");
                return reply;
            }
            self.world.advance(Nanos::from_millis(1));
        }
    }
}
