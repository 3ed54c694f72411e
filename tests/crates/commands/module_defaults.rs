//! The `ts-*`, `bf-*` and `cf-*` parameters: what they do, and that replicas with other values end with the same data.

use squall_commands::config::{Config, Protection};

use crate::world::World;

fn world_with(settings: &str) -> World {
    let config = Config::from_text("redis.conf", settings.as_bytes()).expect("a configuration");
    World::with(Config { enable_debug_command: Protection::Yes, ..config })
}

/// Checks that each reply contains a text. Then applies what was propagated to a server with other settings.
fn expect(settings: &str, requests: &[(&str, &str)]) {
    let (mut world, mut sent) = (world_with(settings), Vec::new());
    world.engine.data.propagation.feeds_aof = true;
    let client = world.connect();
    for (request, part) in requests {
        let found = world.ask(client, request).trim_end().replace("\r\n", " ");
        assert!(found.contains(part), "{request}: {found}");
        sent.extend_from_slice(&world.engine.data.propagation.take().unwrap_or_default());
    }
    let mut replica = world_with(
        "ts-retention-policy 1\nts-duplicate-policy min\nts-compaction-policy sum:1s:1h\nts-chunk-size-bytes 48\n\
         ts-ignore-max-time-diff 9999\nts-ignore-max-val-diff 99\nbf-initial-size 7\nbf-expansion-factor 9\ncf-expansion-factor 8",
    );
    let link = replica.connect();
    let (mut parser, mut rest) = (squall_resp::RequestParser::new(), &sent[..]);
    while let Ok(squall_resp::Parsed::Command { consumed }) =
        parser.parse(rest, &squall_resp::Limits::OF_SERVERS)
    {
        let (_, reply) = replica.send_words(link, &parser.args(rest).iter().collect::<Vec<_>>());
        assert!(!reply.starts_with('-'), "{reply}");
        rest = &rest[consumed..];
    }
    assert_eq!(replica.ask(link, "DEBUG DIGEST"), world.ask(client, "DEBUG DIGEST"));
}

#[test]
fn new_series_have_the_configured_options() {
    expect(
        "ts-retention-policy 5000\nts-duplicate-policy last\nts-ignore-max-time-diff 10\nts-ignore-max-val-diff 0.5",
        &[
            ("TS.ADD t 1 1", ":1"),
            ("TS.ADD t 1 2", ":1"),
            ("TS.ADD t 5 2.25", ":1"),
            ("TS.RANGE t - +", "*1 *2 :1 +2"),
            ("TS.ADD t 6000 3", ":6000"),
            ("TS.RANGE t - +", "*1 *2 :6000 +3"),
            ("TS.CREATE own RETENTION 0 DUPLICATE_POLICY BLOCK LABELS a b", "+OK"),
            (
                "TS.INFO own",
                "+retentionTime :0 +chunkCount :1 +chunkSize :4096 +chunkType +compressed +duplicatePolicy +block",
            ),
            ("TS.INCRBY counter 2", ":"),
            ("TS.INFO counter", "+retentionTime :5000"),
        ],
    );
}

#[test]
fn a_series_that_a_sample_creates_gets_the_configured_compactions() {
    expect(
        "loadmodule redistimeseries.so COMPACTION_POLICY max:1s:1d;avg:1M:0:500m ENCODING uncompressed",
        &[
            ("SET taken_MAX_1000 x", "+OK"),
            ("TS.ADD taken 1 1", ":1"),
            ("GET taken_MAX_1000", "x"),
            ("TS.CREATE plain", "+OK"),
            ("EXISTS plain_MAX_1000", ":0"),
            ("TS.ADD t 600 4 LABELS room a", ":600"),
            ("TS.MADD t 700 2 t 70000 1", "*2"),
            ("TS.RANGE t_MAX_1000 - +", "*1 *2 :0 +4"),
            ("TS.RANGE t_AVG_60000_500 - +", "*1 *2 :500 +3"),
            (
                "TS.INFO t_MAX_1000",
                "+retentionTime :86400000 +chunkCount :1 +chunkSize :4096 +chunkType +uncompressed",
            ),
            ("TS.QUERYINDEX room=a aggregation=MAX time_bucket=1000", "*1 $10 t_MAX_1000"),
            ("TS.INCRBY counter 1 TIMESTAMP 5", ":5"),
            ("EXISTS counter_MAX_1000", ":1"),
        ],
    );
}

#[test]
fn new_filters_have_the_configured_options() {
    expect(
        "bf-error-rate 0.02\nbf-initial-size 2\nbf-expansion-factor 0\ncf-initial-size 2\ncf-bucket-size 1\ncf-max-expansions 2",
        &[
            ("BF.MADD b x y z", "*3 :1 :1 -ERR non scaling filter is full"),
            ("BF.DEBUG b", "capacity:2 size:2 ratio:0.02"),
            ("BF.RESERVE r 0.1 5", "+OK"),
            ("BF.INFO r EXPANSION", "$-1"),
            ("BF.INSERT i EXPANSION 3 ITEMS x", "*1 :1"),
            ("BF.INFO i EXPANSION", ":3"),
            ("CF.INSERT c ITEMS a b c d e f g", ":-1"),
            ("CF.ADD c h", "-Maximum expansions reached"),
            ("CF.DEBUG c", "bktsize:1 buckets:2 items:4 deletes:0 filters:2"),
            ("CF.RESERVE own 64", "+OK"),
        ],
    );
}

#[test]
fn all_five_modules_are_listed() {
    let mut world = World::start();
    let client = world.connect();
    for request in ["MODULE LIST", "HELLO", "INFO modules"] {
        let reply = world.ask(client, request);
        for name in ["ReJSON", "search", "timeseries", "bf", "vectorset"] {
            assert!(
                reply.contains(&format!("\n{name}\r")) || reply.contains(&format!("name={name},")),
                "{request}: {name}"
            );
        }
    }
    assert!(world.ask(client, "COMMAND LIST FILTERBY MODULE bf").contains("tdigest.add"));
}
