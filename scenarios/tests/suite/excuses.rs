//! Excuses are counted in every kind of report, and have further limits than their pairs in `calibration` show.

use std::process::Command;

use serde_json::{Value, json};
use squall_runner::excuses::Excuse;
use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};

/// The site fra evicts the key `victim`. Then the operator tells its client that the keys in `prolonged` were made persistent.
fn cache_that_lacks(prolonged: &str) -> String {
    format!(
        r#"
site = [{{ name = "fra", nodes = ["a"] }}, {{ name = "nyc", nodes = ["b"] }}]
server = {{ maxmemory-policy = "volatile-random" }}
clients = [{{ work = {{ kind = "promises", keys = 1, write_to = ["fra"] }} }}]
faults.duration = "3s"
operator = [
    {{ at = "0s", do = "send", node = "a", words = ["SET", "{{promise:0}}:victim", "1", "EX", "600"] }},
    {{ at = "1s", do = "send", node = "a", words = ["CONFIG", "SET", "maxmemory", "1"] }},
    {{ at = "1500ms", do = "send", node = "a", words = ["CONFIG", "SET", "maxmemory", "0"] }},
    {{ at = "2s", do = "send", node = "a", words = ["SADD", "{{promise:0}}:kept", {prolonged}] }},
]
"#
    )
}

/// The node stands still for longer than its clients wait, and then executes the requests that they have given up.
fn lost_replies(work: &str) -> String {
    format!(
        r#"
node = [{{ name = "a" }}]
clients = [{{ count = 2, work = {{ timeout = "200ms", {work} }} }}]
fault = [{{ at = "1s", for = "1s", fault = "pause", node = "a" }}]
faults.duration = "3s"
"#
    )
}

fn played(text: &str) -> Report {
    let scenario =
        Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"));
    play("test", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("nothing panics")
}

#[test]
fn the_loss_of_an_evicted_key_is_excused_and_counted() {
    let report = played(&cache_that_lacks("'victim'"));
    assert!(report.passed(), "{report}");
    assert!(report.to_string().contains("\n  excuses    1 evicted-key: "), "{report}");
    assert_eq!(report.to_json(None)["excuses"], json!({ "evicted-key": 1, "evicting-site": 1 }));
}

/// Both logs overflow during a partition, so the sites reconcile the key of their clients. Long after that, the operator
/// takes writes out of it. Each client has a list of its own, so the operator makes the conflict at a list.
const LATE_LOSS: &str = r#"
site = [{ name = "fra", nodes = ["a"] }, { name = "nyc", nodes = ["b"] }]
server = { site-log-max-size = "32kb", site-refuse-writes-at-risk = "no" }
clients = [
    { name = "v", work = { kind = "KIND", keys = 1, rate = 5, write_to = ["a"] } },
    { name = "w", work = { kind = "KIND", keys = 1, rate = 5, write_to = ["b"] } },
]
fault = [{ at = "500ms", for = "8s", fault = "partition", left = ["a"], right = ["b"] }]
faults.duration = "30s"
operator = [
    { at = "4s", do = "send", node = "b", words = ["EXPIRE", "list:0", "900"] },
    { at = "5s", do = "send", node = "a", words = ["EVAL", "redis.call('APPEND', 'large', string.rep('a', 100000))", "0"] },
    { at = "5s", do = "send", node = "b", words = ["EVAL", "redis.call('APPEND', 'large', string.rep('b', 100000))", "0"] },
    { at = "28s", do = "send", node = "a", words = [LOSS] },
]
"#;

#[test]
fn a_reconciliation_excuses_no_write_that_was_made_after_its_end() {
    for (kind, loss) in [("counters", "'DECRBY', 'counter:0', '10'"), ("lists", "'RPOP', 'list:0', '10'")] {
        let report = played(&LATE_LOSS.replace("KIND", kind).replace("LOSS", loss));
        assert_eq!(report.measures.get("reconciled-keys"), Amount::Count(2), "{report}");
        assert_eq!(report.measures.get("lost-writes"), Amount::Count(10), "{report}");
    }
}

/// The ordinary port refuses keys of several slots, so it rejects the only operation once the pause is over.
#[test]
fn a_resend_excuses_no_unexpected_error() {
    let text = r#"
cluster = { primaries = 2 }
clients = [{ work = { kind = "transfers", cluster = false, reads = 1, timeout = "200ms", retries = 20, from = "200ms", until = "500ms" } }]
fault = [{ at = "0s", for = "1s", fault = "pause", node = "a*" }]
faults.duration = "2s"
recovery.within = "2s"
"#;
    let report = played(text);
    assert_eq!(report.measures.get("unexpected-errors"), Amount::Count(1), "{report}");
    assert!(report.to_string().contains("rules out, such as `CROSSSLOT "), "{report}");
}

#[test]
fn slots_that_move_while_no_shard_comes_or_goes_are_counted() {
    let report = played(include_str!("../../files/managed-huge-key.toml"));
    assert!(report.measures.excuses.count(Excuse::UnjudgedMove) >= 5_000, "{report}");
}

#[test]
fn a_run_without_excuses_does_not_mention_them() {
    let report = played(&lost_replies("kind = 'counters'"));
    assert!(!report.to_string().contains("excuses"), "{report}");
    assert_eq!(report.to_json(None).get("excuses"), None);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the binary reads a real file")]
fn the_excuses_of_many_seeds_add_up() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("cache.toml");
    std::fs::write(&path, cache_that_lacks("'victim'")).expect("the file can be written");
    let squall = |command: &str, options: &[&str]| {
        let mut squall = Command::new(env!("CARGO_BIN_EXE_squall"));
        squall.arg(command).arg(&path).args(["--seeds", "2..4"]).args(options);
        String::from_utf8(squall.output().expect("squall can be run").stdout).expect("it prints text")
    };
    for command in ["run", "hunt"] {
        let text = squall(command, &[]);
        assert!(text.contains("\n  excuses    3 evicted-key in 3 seeds, first 2: "), "{text}");
    }
    let hunt: Value = serde_json::from_str(&squall("hunt", &["--json"])).expect("it is JSON");
    assert_eq!(hunt["excuses"]["evicted-key"], json!({ "count": 3, "seeds": 3, "first_seed": 2 }));
}
