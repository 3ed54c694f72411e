//! Compares Squall with Redis 8.10 and with Debian's redis-server, with a fixed number of sequences for each family.
//! `squall-oracle --help` explains how to run more, and against other servers.

use squall_oracle::comparison::Comparison;
use squall_oracle::deployment::Topology;
use squall_oracle::family::Family;
use squall_oracle::sequence::{Sequence, Step};
use squall_oracle::server::{REFERENCE, ServerLocation};
use squall_oracle::{show, shrink};

fn comparison(program: &str, parameters: [&[&str]; 2]) -> Comparison {
    comparison_of(ServerLocation::InProcess, program, parameters)
}

fn comparison_of(squall: ServerLocation, program: &str, parameters: [&[&str]; 2]) -> Comparison {
    let parameters = parameters.map(|words| words.iter().map(|word| (*word).to_owned()).collect());
    Comparison::start(ServerLocation::Program(program.into()), squall, parameters)
        .unwrap_or_else(|error| panic!("{program} does not start here: {error}"))
}

/// How many seeds of each family every change must pass.
const SEEDS: u64 = 100;

fn compare(families: &[&str]) {
    compare_with(REFERENCE, SEEDS, families);
    compare_with("redis-server", SEEDS / 5, families);
}

fn compare_with(program: &str, seeds: u64, families: &[&str]) {
    play(comparison(program, [&[], &[]]), seeds, families);
}

fn play(mut comparison: Comparison, seeds: u64, families: &[&str]) {
    for name in families {
        let family = Family::by_name(name).expect("it is one of the families");
        for seed in 1..=seeds {
            let sequence = Sequence::draw(family, seed, &comparison.reference);
            if let Some(found) = comparison.play(&sequence).expect("both servers run") {
                let (sequence, found) =
                    shrink::shrink(&mut comparison, sequence, found).expect("both servers run");
                let story = show::describe(&comparison.reference.name, &sequence, &found);
                panic!("{name}, seed {seed}:\n{story}");
            }
        }
    }
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn strings_and_bitmaps() {
    compare(&["strings", "bitmaps", "hyperloglogs"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn lists_and_sets() {
    compare(&["lists", "sets"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn sorted_sets_and_geo_commands() {
    compare(&["sorted-sets", "geo"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn hashes_and_streams() {
    compare(&["hashes", "streams"]);
}

#[test]
#[ignore = "needs Redis 8.10"]
fn arrays_and_vector_sets() {
    compare_with(REFERENCE, SEEDS, &["arrays", "vector-sets"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn scripts() {
    compare(&["scripts"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn pubsub_and_connections() {
    compare(&["pubsub", "connection"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn rights() {
    compare(&["rights"]);
}

#[test]
#[ignore = "needs Redis 8.10 and redis-server"]
fn keys_of_all_kinds() {
    compare(&["keys", "everything"]);
}

#[test]
#[ignore = "needs Redis 8.10"]
fn through_the_proxy_port_of_a_replica_and_of_a_cluster() {
    let families = [
        "strings",
        "lists",
        "sets",
        "hashes",
        "streams",
        "keys",
        "scripts",
        "pubsub",
        "connection",
        "rights",
    ];
    for topology in [Topology::Replicated, Topology::Cluster] {
        let comparison = comparison_of(ServerLocation::Proxy(topology), REFERENCE, [&[], &[]]);
        play(comparison, SEEDS / 10, &families);
    }
}

/// Squall with a lower limit for strings: the difference is found, and its description is short.
#[test]
#[ignore = "needs redis-server"]
fn a_difference_is_found_and_reduced() {
    let mut comparison = comparison("redis-server", [&["--proto-max-bulk-len", "1mb"], &[]]);
    let words = |line: &str| line.split(' ').map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>();
    let mut steps: Vec<Step> = ["SET a 1", "LPUSH l x y z", "MULTI", "INCR a", "EXEC", "HSET h f v g w"]
        .map(|line| Step { client: 0, words: words(line) })
        .to_vec();
    steps.push(Step { client: 1, words: words("SETRANGE s2 2000000 x") });
    steps.push(Step { client: 0, words: words("GET a") });
    let sequence = Sequence {
        protocols: [3, 2, 2],
        keyspace_events: true,
        settings: vec![("hll-sparse-max-bytes", "200")],
        steps,
    };
    let found =
        comparison.play(&sequence).expect("both run").expect("only one of them takes so long a string");
    let (sequence, found) = shrink::shrink(&mut comparison, sequence, found).expect("both run");
    assert_eq!(sequence.steps.len(), 1);
    let story = show::describe("redis-server", &sequence, &found);
    assert_eq!(
        story,
        "  SETRANGE s2 2000000 x\n  -- SETRANGE s2 2000000 x\n    redis-server:\n      (error) ERR string exceeds \
         maximum allowed size (proto-max-bulk-len)\n    squall:\n      (integer) 2000001"
    );
}
