//! `[[backup]]` and `backup-swarm`: the check restores something, and judges it.

use squall_runner::run::run_record::BackupVerdict;
use squall_runner::run::simulation::record;
use squall_scenarios::generate::backup_swarm;
use squall_scenarios::{RunOptions, Scenario, SquallRules};

fn verdict_of(scenario: &Scenario, seed: u64) -> BackupVerdict {
    record(scenario, RunOptions::verdict(seed)).expect("nothing panics").outcome.backups
}

/// Two backups, with rewrites between them. `more` is a further order.
fn with_order(more: &str) -> Scenario {
    let text = format!(
        r#"
node = [{{ name = "a" }}]
server = {{ appendonly = true, aof-timestamp-enabled = true, aof-history-max-size = "1mb" }}
clients = [{{ work = {{ kind = "appends", rate = 2 }} }}]
operator = [
    {{ at = "5s", do = "send", node = "a", words = ["BGREWRITEAOF"] }},
    {{ at = "9s", do = "send", node = "a", words = ["BGREWRITEAOF"] }},
    {more}
]
backup = [{{ at = "2s", do = "back-up", node = "a" }}, {{ at = "12500ms", do = "back-up", node = "a" }}]
"#
    );
    Scenario::read("test.toml", &text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[test]
fn every_second_between_two_backups_is_restored_in_spite_of_rewrites() {
    let verdict = verdict_of(&with_order(""), 1);
    assert_eq!(verdict.violations, [""; 0]);
    assert!(verdict.successes == 2 && verdict.seconds >= 12, "{verdict:?}");
}

#[test]
fn a_write_that_is_missing_from_the_log_is_found() {
    let script = "redis.set_repl(redis.REPL_NONE); return redis.call('SET', 'unlogged', 1)";
    let order = format!(r#"{{ at = "10s", do = "send", node = "a", words = ["EVAL", "{script}", "0"] }}"#);
    let violations = verdict_of(&with_order(&order), 1).violations.join("\n");
    assert!(violations.contains("its server did not have then"), "{violations}");
    assert!(violations.contains("no primary had then"), "{violations}");
}

#[test]
fn the_seeds_of_the_swarm_can_be_written_to_files_and_restore_many_seconds() {
    for seed in 1..=200 {
        let text = backup_swarm::draw(seed).to_toml(&SquallRules);
        let again = Scenario::read("swarm.toml", &text, &SquallRules)
            .unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(again.to_toml(&SquallRules), text);
    }
    let seconds: usize = (1..=16).map(|seed| verdict_of(&backup_swarm::draw(seed), seed).seconds).sum();
    assert!(seconds >= 20, "{seconds} seconds were restored");
}

#[test]
fn a_primary_is_current_again_once_its_promoted_replica_has_returned_to_it() {
    let text = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { appendonly = true, repl-diskless-sync-delay = 0 }
clients = [{ work = { kind = "appends", rate = 2, write_to = ["a"] } }]
operator = [
    { at = "1s", do = "promote", node = "b" },
    { at = "1100ms", do = "send", node = "b", words = ["SET", "successor", "b"] },
    { at = "2s", do = "replicate", node = "b", of = "a" },
]
fault = [{ at = "4s", for = "3s", fault = "crash", node = "a" }]
backup = [
    { at = "1300ms", do = "back-up", node = "b" },
    { at = "5s", do = "back-up", node = "b" },
    { at = "6s", do = "back-up", node = "a", keep = "1" },
]
"#;
    let scenario = Scenario::read("test.toml", text, &SquallRules).expect("it is valid");
    let verdict = verdict_of(&scenario, 1);
    assert!(verdict.successes == 3 && verdict.violations.is_empty(), "{verdict:?}");
}

/// The only key is missing from the log, so the backup is empty, as the node was at its start. The job is killed before
/// it reports success.
#[test]
fn an_empty_restore_is_found_although_its_backup_was_never_reported() {
    let text = r#"
node = [{ name = "a" }]
server = { appendonly = true }
operator = [
    { at = "1s", do = "send", node = "a", words = ["EVAL", "redis.set_repl(redis.REPL_NONE); redis.call('SET', 'k', 1)", "0"] },
    { at = "4s", do = "send", node = "a", words = ["SET", "k", "2"] },
]
backup = [{ at = "2s", do = "back-up", node = "a", killed_at = "index" }, { at = "3s", do = "rehearse" }]
"#;
    let violations_of = |text: &str| {
        let scenario = Scenario::read("test.toml", text, &SquallRules).expect("it is valid");
        verdict_of(&scenario, 1).violations.join("\n")
    };
    let violations = violations_of(text);
    assert!(violations.contains("a kept backup restores other data"), "{violations}");
    assert_eq!(violations_of(&text.replace("REPL_NONE", "REPL_ALL")), "");
}

/// The third backup's retention announces a piece, and is slow to remove it. So the fourth backup sends a second copy, which
/// is then archived. A slow list sees both copies, and finds the first one gone when it probes them.
#[test]
fn a_piece_with_an_archived_copy_is_not_called_missing_when_retention_removes_another() {
    let text = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { appendfsync = "always", appendonly = "yes", save = "" }
clients = [{ name = "t", work = { kind = "transactions", rate = 0.5, timeout = "500ms" } }]
fault = [{ at = "4539ms", for = "1266ms", fault = "power-loss", node = "b" }]
backup = [
    { at = "495ms", do = "back-up", node = "b" },
    { at = "1082ms", do = "back-up", node = "a", keep = "1" },
    { at = "2486ms", do = "back-up", node = "b", keep = "1", stalls_at = "piece-removal" },
    { at = "2902ms", do = "back-up", node = "a", keep = "1", stalls_at = "index-removal" },
    { at = "3042ms", do = "archive" },
    { at = "3241ms", do = "slow-listings", latency = "1400ms", for = "1873ms" },
    { at = "3316ms", do = "list" },
]
faults.duration = "5805ms"
"#;
    let scenario = Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    for seed in (1..=8).chain([70_099]) {
        let verdict = verdict_of(&scenario, seed);
        assert_eq!(verdict.violations, [""; 0], "seed {seed}");
        assert_eq!(verdict.successes, 4, "seed {seed}");
    }
}

/// The request for the last snapshot is on its way from 216 ms to 236 ms. In that time the nodes take writes, as they would
/// between the end of a second backup and the beginning of a third.
#[test]
fn a_backup_of_a_cluster_begins_again_if_its_pause_had_a_gap() {
    let text = r#"
cluster = { primaries = 3, replicas = 0, formed = "from-files" }
clients = [{ count = 3, work = { kind = "appends", rate = 200, cluster = true, keys = 6 } }]
fault = [{ at = "0s", for = "217ms", fault = "link", from = ["*"], to = ["a3"], change = { latency = "20ms" } }]
operator = [
    { at = "218ms", do = "send-once", node = "a1", words = ["CLIENT", "UNPAUSE"] },
    { at = "218ms", do = "send-once", node = "a2", words = ["CLIENT", "UNPAUSE"] },
    { at = "218ms", do = "send-once", node = "a3", words = ["CLIENT", "UNPAUSE"] },
    { at = "235ms", do = "send-once", node = "a1", words = ["CLIENT", "PAUSE", "100", "WRITE"] },
    { at = "235ms", do = "send-once", node = "a2", words = ["CLIENT", "PAUSE", "100", "WRITE"] },
    { at = "235ms", do = "send-once", node = "a3", words = ["CLIENT", "PAUSE", "100", "WRITE"] },
]
backup = [{ at = "0s", do = "back-up-cluster", node = "a1" }]
"#;
    let scenario = Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    let verdict = verdict_of(&scenario, 1);
    assert_eq!(verdict.violations, [""; 0]);
    assert_eq!(verdict.successes, 1);
}
