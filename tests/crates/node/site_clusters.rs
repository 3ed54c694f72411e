//! Sites that are clusters, with different numbers of shards, while slots move.

use std::collections::BTreeMap;
use std::ops::Range;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_node::{DiskOwner, Effect, LinkId};
use squall_resp::Value;

use crate::mesh::{A, B, Mesh, port, seconds};
use crate::sites::{UNGUARDED, assert_says, flat, say};

/// The nodes of each site. The last one is a replica of the first.
const SITES: [Range<usize>; 2] = [0..4, 4..7];
const FRA: usize = 0;
const NYC: usize = 4;

fn start(mesh: &mut Mesh, at: usize, more: &[&str]) {
    let list = |nodes: &Range<usize>| {
        nodes.clone().map(|at| format!("10.0.0.{at}:{}", port(at))).collect::<Vec<_>>().join(",")
    };
    let peers = format!("fra={} nyc={}", list(&SITES[0]), list(&SITES[1]));
    mesh.restart(
        at,
        &[&["--site-id", if at < NYC { "fra" } else { "nyc" }, "--site-peers", &peers], &UNGUARDED[..], more]
            .concat(),
    );
}

/// Two clusters that are no sites yet.
fn clusters() -> Mesh {
    let settings = [
        "--cluster-enabled",
        "yes",
        "--appendonly",
        "yes",
        "--appendfsync",
        "always",
        "--cluster-databases",
        "2",
    ];
    let mut mesh = Mesh::of(7, &settings);
    for nodes in SITES {
        let shards = nodes.len() - 1;
        for (shard, at) in nodes.clone().enumerate() {
            if shard < shards {
                let (first, end) = (16_384 * shard / shards, 16_384 * (shard + 1) / shards);
                say(&mut mesh, at, &format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1));
            }
            say(&mut mesh, nodes.start, &format!("CLUSTER MEET 10.0.0.{at} {}", port(at)));
        }
        mesh.run(seconds(3));
        let id = say(&mut mesh, nodes.start, "CLUSTER MYID");
        assert_eq!(say(&mut mesh, nodes.end - 1, &format!("CLUSTER REPLICATE {id}")), "OK");
    }
    mesh.run(seconds(3));
    mesh
}

fn sites(more: &[&str]) -> Mesh {
    let mut mesh = clusters();
    (0..7).for_each(|at| start(&mut mesh, at, more));
    mesh.run(seconds(8));
    mesh
}

/// Follows redirections, and waits, as a cluster client does.
fn ask(mesh: &mut Mesh, mut at: usize, command: &str) -> String {
    let mut line = String::new();
    for _ in 0..200 {
        let mut reply = mesh.try_call(at, &command.split(' ').collect::<Vec<_>>());
        while reply.is_none() {
            mesh.run(Nanos::from_millis(20));
            reply = mesh.reply(at);
        }
        match reply.expect("it has come") {
            Value::Error(error) if error.starts_with("MOVED") => {
                at = error[error.len() - 1..].parse().expect("a digit")
            }
            Value::Error(error) => {
                line = error;
                mesh.run(Nanos::from_millis(100));
            }
            value => return flat(&value),
        }
    }
    panic!("{command} at {at}: {line} {:#?}", mesh.servers[at].logs)
}

fn is_primary(mesh: &mut Mesh, at: usize) -> bool {
    mesh.info(at, "role") == "master"
}

/// Begins to move these slots from their owner in the site of `to`. They have to have one owner.
fn migrate(mesh: &mut Mesh, first: usize, last: usize, to: usize) -> String {
    mesh.try_call(to, &["CLUSTER", "MIGRATION", "IMPORT", &first.to_string(), &last.to_string()])
        .map_or_else(String::new, |it| flat(&it))
}

/// Both sites have the same keys, each replica those of its primary, and nothing is left to merge.
#[track_caller]
fn assert_at_rest(mesh: &mut Mesh) {
    let digests = SITES.map(|nodes| {
        let mut digests = BTreeMap::new();
        for at in nodes {
            let figures =
                ["site_versions", "site_log_bytes", "site_changed_keys"].map(|field| mesh.info(at, field));
            assert_eq!(figures, ["0"; 3], "{at}: {} {:#?}", say(mesh, at, "SITES"), mesh.servers[at].logs);
            for key in say(mesh, at, "KEYS *").split_whitespace() {
                let digest = say(mesh, at, &format!("DEBUG DIGEST-VALUE {key}"));
                assert_eq!(
                    *digests.entry(key.to_owned()).or_insert_with(|| digest.clone()),
                    digest,
                    "{key} at {at}"
                );
            }
        }
        digests
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
fn a_cluster_with_data_becomes_a_site_and_an_empty_one_joins() {
    let mesh = &mut clusters();
    (0..50).for_each(|n| _ = ask(mesh, FRA, &format!("RPUSH l{n} a b")));
    (0..7).for_each(|at| start(mesh, at, &[]));
    mesh.run(seconds(8));
    assert_eq!([0, 1, 2, 4, 5].map(|at| mesh.info(at, "site_slot_ranges")), ["1", "2", "1", "2", "2"]);
    mesh.divide(Some(NYC));
    for n in 0..50 {
        assert_eq!([ask(mesh, FRA, &format!("LPOP l{n}")), ask(mesh, NYC, &format!("LPOP l{n}"))], ["a"; 2]);
    }
    mesh.divide(None);
    mesh.run(seconds(3));
    assert_eq!(ask(mesh, NYC, "LRANGE l7 0 -1"), "b");
    assert_eq!(ask(mesh, NYC, "SITES WAIT 1 0"), "1");
    assert_eq!(
        ask(mesh, 1, "SITES CHECK"),
        "slots 5461-8191: nyc has the same data slots 8192-10921: nyc has the same data"
    );
    assert_at_rest(mesh);
}

#[test]
fn messages_indexes_and_flushes_reach_every_shard() {
    let mesh = &mut sites(&[]);
    say(mesh, 6, "SUBSCRIBE news");
    say(mesh, 1, "PUBLISH news hello");
    assert_eq!(ask(mesh, FRA, "FT.CREATE i SCHEMA t TAG"), "OK");
    (0..20).for_each(|n| _ = ask(mesh, NYC, &format!("HSET h{n} t x")));
    mesh.run(seconds(1));
    assert_eq!(
        std::iter::from_fn(|| mesh.reply(6)).map(|it| flat(&it)).collect::<Vec<_>>(),
        ["message news hello"]
    );
    mesh.another_client(6);
    assert_eq!(ask(mesh, 5, "FT.SEARCH i @t:{x} LIMIT 0 0"), "20");
    let kept: usize =
        [0, 2].map(|at| say(mesh, at, "DBSIZE").parse::<usize>().expect("a number")).iter().sum();
    say(mesh, 1, "FLUSHDB");
    mesh.run(seconds(1));
    assert_eq!(
        [4, 5].map(|at| say(mesh, at, "DBSIZE").parse::<usize>().expect("a number")).iter().sum::<usize>(),
        kept
    );
    assert_at_rest(mesh);
}

#[test]
fn what_a_cluster_cannot_do_as_a_site_is_refused() {
    let mesh = &mut sites(&[]);
    let id = say(mesh, B, "CLUSTER MYID");
    assert_says(mesh, A, &format!("CLUSTER SETSLOT 1 MIGRATING {id}"), "use CLUSTER MIGRATESLOTS");
    mesh.servers[NYC].disk = Default::default();
    start(mesh, NYC, &["--cluster-enabled", "no"]);
    mesh.run(seconds(2));
    assert_says(mesh, NYC, "SITES", "one of the two sites is a cluster");
}

#[test]
fn functions_and_waiting_at_the_proxy_port_cover_all_shards() {
    let mesh = &mut sites(&["--proxy-port", "6380"]);
    let proxied = |mesh: &mut Mesh, at, words: &[&str]| {
        mesh.proxy_client(at);
        mesh.send(at, words);
        mesh.run(seconds(2));
        let reply = flat(&mesh.reply(at).expect("it has come"));
        mesh.another_client(at);
        reply
    };
    for (at, result) in [(FRA, "1"), (NYC, "2"), (1, "3")] {
        let code = format!("#!lua name=lib\nredis.register_function('f', function() return {result} end)");
        assert_eq!(proxied(mesh, at, &["FUNCTION", "LOAD", "REPLACE", &code]), "lib");
        assert_eq!([0, 1, 2, 4, 5].map(|at| say(mesh, at, "FCALL f 0")), [result; 5]);
    }
    assert_eq!(proxied(mesh, NYC, &["FUNCTION", "DELETE", "lib"]), "OK");
    assert_eq!([0, 1, 2, 4, 5].map(|at| say(mesh, at, "FUNCTION LIST")), [""; 5]);
    mesh.divide(Some(NYC));
    // The last shard has the slot of `a`.
    assert_eq!(proxied(mesh, FRA, &["SET", "a", "1"]), "OK");
    assert_eq!(proxied(mesh, FRA, &["SITES", "WAIT", "1", "500"]), "0");
    mesh.divide(None);
    mesh.run(seconds(3));
    assert_eq!(proxied(mesh, FRA, &["SITES", "WAIT", "1", "0"]), "1");
    assert_eq!(proxied(mesh, FRA, &["SITES", "CHECK"]).matches("has the same data").count(), 4);
}

#[test]
fn slots_stay_while_copies_of_the_log_could_overflow() {
    let mesh = &mut sites(&["--site-log-max-size", "1mb"]);
    mesh.divide(Some(NYC));
    // The slot of `b` is 3300.
    ask(mesh, FRA, &format!("SET b {}", "x".repeat(100_000)));
    for has_moved in [false, true] {
        migrate(mesh, 3_000, 4_000, 1);
        mesh.run(seconds(3));
        assert_eq!(say(mesh, 1, "DBSIZE"), u8::from(has_moved).to_string());
        mesh.divide(None);
        mesh.run(seconds(5));
    }
    assert_at_rest(mesh);
}

/// With a short log, only the sites' own counters are exact.
fn swarm(seed: u64) {
    let (mut rng, is_short) = (ChaCha8Rng::seed_from_u64(seed), seed % 3 == 2);
    let settings = ["--site-log-max-size", if is_short { "16kb" } else { "1gb" }];
    let mesh = &mut sites(&settings);
    let (mut below, mut counts) =
        (|bound: usize| rng.next_u32() as usize % bound, BTreeMap::<String, usize>::new());
    for step in 0..60 {
        let at = below(7);
        match below(12) {
            0 => mesh.divide(Some(NYC)),
            1 if !is_short || step % 4 == 0 => mesh.divide(None),
            2..5 if is_primary(mesh, at) => {
                let first = below(15_000);
                migrate(mesh, first, first + below(1_300), at);
            }
            5 => start(mesh, at, &settings),
            6 if !is_primary(mesh, at) => _ = mesh.try_call(at, &["CLUSTER", "FAILOVER"]),
            7 => _ = mesh.try_call(at, &["BGREWRITEAOF"]),
            _ => {}
        }
        mesh.another_client(at);
        for _ in 0..if is_short { 25 } else { 8 } {
            let (site, key) = ([FRA, NYC][below(2)], below(40));
            let counter = if is_short { format!("n{key}-{site}") } else { format!("n{key}") };
            ask(mesh, site, &format!("INCR {counter}"));
            *counts.entry(counter).or_default() += 1;
            let other = [
                format!("RPUSH l{key} {step}"),
                format!("LPOP l{key}"),
                format!("HSET h{key} {site} {step}"),
                format!("DEL h{key}"),
            ];
            ask(mesh, site, &other[below(4)]);
        }
        mesh.run(Nanos::from_millis(below(300) as u64));
    }
    mesh.divide(None);
    mesh.run(seconds(if is_short { 30 } else { 10 }));
    assert_at_rest(mesh);
    for (counter, count) in counts {
        assert_eq!(ask(mesh, NYC, &format!("GET {counter}")), count.to_string(), "{counter}");
    }
    let ranges: usize =
        (0..7).map(|at| mesh.info(at, "site_slot_ranges").parse::<usize>().expect("a number")).sum();
    assert!(ranges > 12, "no slots have moved");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "only the number of seeds comes from the environment")]
#[ignore = "slow"]
fn no_increment_is_lost_while_slots_move_and_nodes_fail() {
    let seeds = std::env::var("SQUALL_LONG").map_or(3, |count| count.parse::<u64>().unwrap_or(1).max(30));
    let failed = (0..seeds).filter(|seed| std::panic::catch_unwind(|| swarm(*seed)).is_err());
    assert_eq!(failed.take(5).collect::<Vec<_>>(), [0; 0], "these seeds fail");
}

#[test]
fn a_snapshot_a_migration_and_a_merge_take_turns() {
    let mesh = &mut sites(&["--rdbcompression", "no"]);
    let fill = |mesh: &mut Mesh, at, tag| {
        (0..900).for_each(|n| _ = mesh.ask(at, &["SET", &format!("{{{tag}}}{n}"), &"x".repeat(1_000)]))
    };
    fill(mesh, FRA, "b");
    mesh.run(seconds(2));
    mesh.ask(1, &["CLUSTER", "MIGRATION", "IMPORT", "3300", "3300"]);
    assert!((0..1_000).any(|_| mesh.step(usize::MAX) > 50_000), "the copy begins");
    fill(mesh, NYC, "f");
    mesh.ask(FRA, &["BGSAVE"]);
    mesh.step(usize::MAX);

    let (node, mut slices) = (&mut mesh.servers[FRA].node, [0; 3]);
    for _ in 0..30 {
        let changes = node.unsaved_changes();
        node.timeout(mesh.now);
        let effects: Vec<_> = std::iter::from_fn(|| node.poll_effect()).collect();
        let has_run = [
            effects.iter().any(|it| matches!(it, Effect::Disk(op) if op.ticket.owner == DiskOwner::Snapshot)),
            effects.iter().any(|it| matches!(it, Effect::WakeLink(LinkId::SlotMigration(_)))),
            node.unsaved_changes() > changes,
        ];
        assert!(has_run.iter().filter(|it| **it).count() <= 1, "{has_run:?} in one turn");
        slices.iter_mut().zip(has_run).for_each(|(count, has_run)| *count += usize::from(has_run));
    }
    assert!(slices.iter().all(|count| *count >= 2), "each of them advances: {slices:?}");
}

#[test]
fn late_increments_of_a_prolonged_key_come_with_a_full_sync() {
    let mesh = &mut sites(&["--site-log-max-size", "1mb"]);
    ask(mesh, FRA, "SET b 1 EX 9");
    mesh.run(seconds(1));
    mesh.divide(Some(NYC));
    ask(mesh, FRA, "EXPIRE b 600");
    (0..15).for_each(|_| _ = ask(mesh, NYC, &format!("SET {{b}}filler {}", "x".repeat(100_000))));
    assert_eq!(ask(mesh, NYC, "INCRBY b 10"), "11");
    mesh.run(seconds(9));
    assert_eq!(ask(mesh, NYC, "INCRBY b 100"), "100");
    mesh.divide(None);
    mesh.run(seconds(10));
    assert_eq!(["site_copies", "site_reconciled_keys"].map(|field| mesh.info(FRA, field)), ["1", "0"]);
    assert_eq!(ask(mesh, NYC, "GET b"), "111");
    assert_at_rest(mesh);
}

#[test]
fn a_node_that_refuses_writes_for_one_of_its_ranges_reports_no_outage() {
    let mesh = &mut sites(&[]);
    // `B` returns without its data. Its slots are at two shards of nyc, and it reaches only the one that has `c`.
    mesh.isolate(NYC + 1);
    mesh.servers[B].disk.files.retain(|name, _| name.contains("nodes.conf"));
    start(mesh, B, &[]);
    mesh.run(seconds(5));
    assert_eq!(say(mesh, B, "SET c 1"), "OK");
    assert_says(mesh, B, "SET k4 1", "MASTERDOWN");
    assert_eq!(mesh.info(B, "squall_health"), "limited");
    assert_says(mesh, B, "READY", "takes no writes for some slots");
}
