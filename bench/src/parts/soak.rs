//! A long run at `maxmemory` with all types, expiry, eviction, snapshots and a replica: the highest resident memory.

use std::time::{Duration, Instant};

use squall_testkit::free_port;

use super::Comparison;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::{Failure, process};

pub const COLUMNS: [&str; 1] = ["squall"];

const MAXMEMORY_BYTES: usize = 256 << 20;
const BATCH_REQUESTS: usize = 500;
/// About 20,000 requests a second.
const BATCH_INTERVAL: Duration = Duration::from_millis(25);
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(45);
/// The typical length of a value changes this often, through these.
const PHASE: Duration = Duration::from_secs(100);
const LENGTHS: [usize; 6] = [300, 1_500, 60, 5_000, 700, 18_000];
/// Keys of each type.
const KEYS: usize = 100_000;

/// Requests for all types. KEY, N and TEXT stand for a key's number, a number and a value.
const REQUESTS: [&str; 20] = [
    "SET string:KEY TEXT",
    "SET string:KEY TEXT EX 40",
    "INCRBY counter:KEY N",
    "RPUSH list:KEY TEXT",
    "SADD set:KEY TEXT",
    "ZADD zset:KEY N TEXT",
    "HSET hash:KEY N TEXT",
    "HSETEX session:KEY EX 30 FIELDS 1 N TEXT",
    "XADD stream:KEY MAXLEN ~ 200 * field TEXT",
    "ARSET array:KEY N TEXT",
    r#"JSON.SET json:KEY $ {"n":N,"text":"TEXT"}"#,
    "TS.ADD series:KEY * N ON_DUPLICATE LAST LABELS own KEY",
    "BF.ADD bloom:KEY TEXT",
    "PFADD unique:KEY TEXT",
    "VADD vectors:KEY VALUES 3 N 1 2 N",
    "HSET doc:KEY n N tag tKEY title wN",
    "ZADD large N N",
    "PEXPIRE hash:KEY 20000",
    "UNLINK list:KEY",
    "GET string:KEY",
];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let interrupt = &comparison.interrupt;
    let (ports, limit) = ([(); 2].map(|()| free_port()), MAXMEMORY_BYTES.to_string());
    let primary = comparison
        .start_squall_at(ports[0], &["--maxmemory", &limit, "--maxmemory-policy", "allkeys-lru"])?;
    let replica =
        comparison.start_squall_at(ports[1], &["--replicaof", "127.0.0.1", &ports[0].to_string()])?;
    let mut client = Client::connect(primary.port())?;
    let index = "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC tag TAG title TEXT";
    client.call(&index.split(' ').collect::<Vec<_>>())?;
    let (began, length) = (Instant::now(), Duration::from_secs(60 * comparison.options.soak_minutes));
    let (mut sent, mut snapshots, mut highest) = (0, 0, [0; 2]);
    while began.elapsed() < length {
        let typical = LENGTHS[(began.elapsed().as_secs() / PHASE.as_secs()) as usize % LENGTHS.len()];
        // Fewer requests with long values, so that the bytes stay what a small machine can replicate.
        let count = BATCH_REQUESTS.min(BATCH_REQUESTS * 1_000 / typical);
        client.call_all((sent..sent + count).map(|n| request(n, typical)), interrupt)?;
        sent += count;
        for (highest, server) in highest.iter_mut().zip([&primary, &replica]) {
            *highest = process::resident_bytes(server.pid())?.max(*highest);
        }
        if began.elapsed() > SNAPSHOT_INTERVAL * (snapshots + 1) {
            client.call(&["BGSAVE", "SCHEDULE"])?;
            snapshots += 1;
            let now = process::resident_bytes(primary.pid())? / 1_000_000;
            eprintln!(
                "soak: {} s, {now} MB, at most {:?} MB",
                began.elapsed().as_secs(),
                highest.map(|bytes| bytes / 1_000_000)
            );
        }
        interrupt.sleep(BATCH_INTERVAL)?;
    }
    let goal = Some(Goal::AtMost((1.25 * MAXMEMORY_BYTES as f64 / 1e6 + 50.0).floor()));
    let row = |name, value: f64| Row::new(&[name], &[vec![value]]);
    let mut stat = |field| Ok::<f64, Failure>(client.info("stats", field)?.parse()?);
    let rows = vec![
        row("maxmemory, MB", MAXMEMORY_BYTES as f64 / 1e6),
        row("highest resident set of the primary, MB", highest[0] as f64 / 1e6).with_goal(goal),
        row("highest resident set of the replica, MB", highest[1] as f64 / 1e6).with_goal(goal),
        row("requests", sent as f64),
        row("evicted keys", stat("evicted_keys")?),
        row("expired keys", stat("expired_keys")?),
        row("full syncs", stat("sync_full")?),
        row("snapshots", snapshots.into()),
    ];
    let title = format!("A soak of {} minutes", comparison.options.soak_minutes);
    Ok(vec![Table { title, labels: vec!["figure"], rows }])
}

fn request(n: usize, typical_len: usize) -> Vec<String> {
    let mixed = |salt: usize| {
        (n ^ salt).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29).wrapping_mul(31 + salt) >> 24
    };
    // Squared, so that some keys are popular and grow large.
    let key = (mixed(2) % KEYS).pow(2) / KEYS;
    let word = |word: &str| match word {
        "N" => (mixed(4) % 100_000).to_string(),
        "wN" => format!("w{}", mixed(4) % 5_000),
        _ => {
            let word = word.replace("KEY", &key.to_string()).replace(":N", &format!(":{n}"));
            if word.contains("TEXT") {
                word.replace("TEXT", &format!("{n}{}", "x".repeat(typical_len / 2 + mixed(6) % typical_len)))
            } else {
                word
            }
        }
    };
    REQUESTS[n % REQUESTS.len()].split(' ').map(word).collect()
}
