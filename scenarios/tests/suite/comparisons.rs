//! `never_worse_than`: what fails by the comparison with Redis and what passes, and the remedies of refusals. Also the
//! orders that let one file play on both servers.

use std::process::Command;

use squall_runner::comparison::Comparison;
use squall_scenarios::{Amount, NothingTested, Report, RunOptions, Scenario, SquallRules, play};

const WITH_REDIS: &str = "never_worse_than = 'redis-server-8.10'";
const WITHOUT_RIVAL: &str = "never_worse_than = 'no-such-server'";

const FLUSH: &str = "'send', node = 'a', words = ['FLUSHALL']";
const FLUSH_ONLY_SQUALL: &str = "'send', node = 'a', words = ['EVAL', \
    'if redis.call(\"INFO\"):find(\"squall_health\") then redis.call(\"FLUSHALL\") end', '0']";
/// Redis rejects the whole command, because it lacks the first parameter.
const STOP_WRITES_OF_SQUALL: &str =
    "'send-once', node = 'a', words = ['CONFIG', 'SET', 'repl-rewind', 'yes', 'min-replicas-to-write', '9']";
const SECOND_PRIMARY: &str = "'promote', node = 'b'";
const EMPTY_PRIMARY: [&str; 3] =
    ["'stop', node = 'a'", "'start', node = 'a', empty = true", "'wait', for = '2s'"];

/// Without guests, these tests fail when they play Redis.
fn require_redis() {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    crate::guests::require("redis-server-8.10 --version");
}

/// A client appends five times a second at the primary `a`, whose replica is `b`. The orders begin after eight seconds.
fn played(settings: &str, orders: &[&str]) -> Report {
    let orders: Vec<String> = orders.iter().map(|order| format!("{{ at = '8s', do = {order} }}")).collect();
    let text = format!(
        "{settings}
        node = [{{ name = 'a' }}, {{ name = 'b', replica_of = 'a' }}]
        server = {{ save = '', appendonly = true, repl-diskless-sync-delay = 0 }}
        clients = [{{ work = {{ kind = 'appends', rate = 5 }} }}]
        faults.duration = '9s'
        recovery.within = '6s'
        operator = [{}]",
        orders.join(", ")
    );
    play_text(&text)
}

fn play_text(text: &str) -> Report {
    let scenario = Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    play("test", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("nothing panics")
}

fn outcome(report: &Report) -> Option<&'static str> {
    report.comparison.as_ref().map(Comparison::outcome)
}

#[test]
fn a_run_that_recovers_with_its_writes_needs_no_rival() {
    let report = played(WITHOUT_RIVAL, &["'restart', node = 'a'"]);
    assert!(report.passed(), "{report}");
    assert_eq!(outcome(&report), Some("not-needed"));
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn a_loss_fails_only_if_redis_does_not_have_it() {
    require_redis();
    let alone = played(WITH_REDIS, &[FLUSH_ONLY_SQUALL]);
    assert_eq!(outcome(&alone), Some("worse"), "{alone}");
    assert!(alone.failures[0].text.ends_with("recovers and loses no write"), "{alone}");
    assert!(alone.failures[0].proof.len() > 30, "{alone}");
    let shared = played(WITH_REDIS, &[FLUSH]);
    assert!(shared.passed(), "{shared}");
    assert_eq!(shared.to_json(None)["comparison"]["outcome"], "no-worse");
}

#[test]
#[ignore = "slow, and needs ptrace and Redis 8.10"]
fn redis_also_plays_the_nodes_of_a_cluster() {
    require_redis();
    for (flush, expected) in [(FLUSH, "no-worse"), (FLUSH_ONLY_SQUALL, "worse")] {
        let order = flush.replace("node = 'a'", "node = 'a1'");
        let text = format!(
            "{WITH_REDIS}
            cluster = {{ primaries = 3, replicas = 1 }}
            server = {{ repl-diskless-sync-delay = 0 }}
            clients = [{{ count = 6, work = {{ kind = 'appends', rate = 5 }} }}]
            faults.duration = '6s'
            operator = [{{ at = '5s', do = {order} }}]"
        );
        let report = play_text(&text);
        assert_eq!(outcome(&report), Some(expected), "{report}");
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn nodes_have_to_recover_only_where_those_of_redis_do() {
    require_redis();
    let alone = played(WITH_REDIS, &[STOP_WRITES_OF_SQUALL]);
    assert_eq!(outcome(&alone), Some("worse"), "{alone}");
    assert!(!alone.passed() && !alone.is_inconclusive(), "{alone}");
    let shared = played(WITH_REDIS, &[SECOND_PRIMARY]);
    assert_eq!(outcome(&shared), Some("no-worse"), "{shared}");
    assert!(shared.passed(), "{shared}");
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn where_neither_recovers_a_writable_primary_still_counts() {
    require_redis();
    let report = played(WITH_REDIS, &["'stop', node = 'b'", STOP_WRITES_OF_SQUALL]);
    assert_eq!(outcome(&report), Some("worse"), "{report}");
    assert!(report.to_string().contains("takes writes but does not recover"), "{report}");
}

#[test]
fn an_unconditional_recovery_gets_neither_a_comparison_nor_a_remedy() {
    for orders in [&[SECOND_PRIMARY][..], &EMPTY_PRIMARY] {
        let report = played(&format!("{WITH_REDIS}\nrecovery.unconditional = true"), orders);
        assert!(!report.passed() && !report.is_inconclusive(), "{report}");
        assert!(report.comparison.is_none() && report.remedies.is_empty(), "{report}");
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn a_comparison_that_cannot_be_made_is_named() {
    let loss = played(WITHOUT_RIVAL, &[FLUSH]);
    assert!(loss.to_string().contains("compared   not-compared: no-such-server is not installed"), "{loss}");
    let unrecovered = played(WITHOUT_RIVAL, &[SECOND_PRIMARY]);
    assert_eq!(unrecovered.nothing_tested, Some(NothingTested::NotCompared), "{unrecovered}");
    assert!(!unrecovered.passed(), "{unrecovered}");
    require_redis();
    let unplayable = played(WITH_REDIS, &["'back-up', node = 'a'", FLUSH]);
    assert!(
        unplayable.to_string().contains("cannot play the scenario: the order `back up a`"),
        "{unplayable}"
    );
}

#[test]
fn a_reported_refusal_gets_its_command_and_the_writes_that_it_gives_up_are_counted() {
    let report = played(WITHOUT_RIVAL, &EMPTY_PRIMARY);
    assert!(report.passed(), "{report}");
    let [remedy] = &report.remedies[..] else { panic!("{report}") };
    assert_eq!((&*remedy.kind, &*remedy.node, &*remedy.command), ("refused-sync", "b", "REPLICAOF a 6379"));
    assert!((39..=41).contains(&remedy.given_up.len()), "{report}");
    assert_eq!(report.measures.get("lost-writes"), Amount::Count(0), "{report}");
}

#[test]
fn a_remedy_does_not_cover_an_earlier_loss() {
    let report = played(WITHOUT_RIVAL, &[&[FLUSH, "'wait', for = '1s'"], &EMPTY_PRIMARY[..]].concat());
    assert!((4..=6).contains(&report.remedies[0].given_up.len()), "{report}");
    assert!(report.measures.get("lost-writes").number() >= Some(39), "{report}");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the command line belongs to a real process")]
fn the_command_line_refuses_a_missing_rival_and_counts_the_comparisons_of_all_seeds() {
    let run = |rival: &str| {
        let arguments = ["run", "upgrade-keeps-the-roles", "--seeds", "1..2", "--never-worse-than", rival];
        Command::new(env!("CARGO_BIN_EXE_squall")).args(arguments).output().expect("squall runs")
    };
    let missing = run("no-such-server");
    assert_eq!(missing.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("no such program"), "{missing:?}");
    // No seed needs the rival, so any program can stand for it.
    let counted = run("true");
    assert!(String::from_utf8_lossy(&counted.stdout).contains("compared   2 not-needed"), "{counted:?}");
}

/// Plays the orders on Squall and on Redis, each with its configuration in a file.
fn played_on_both(config_file: &str, orders: &[&str]) -> Vec<Report> {
    require_redis();
    let servers = ["squall", "redis-server-8.10"].into_iter();
    let settings = servers.map(|server| format!("config_file = '{config_file}'\nbinaries = ['{server}']"));
    settings.map(|settings| played(&settings, orders)).collect()
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn a_rewritten_file_lasts_until_it_is_made_afresh() {
    let rewrite = [
        "'send', node = 'b', words = ['CONFIG', 'SET', 'replica-read-only', 'no']",
        "'send-once', node = 'b', words = ['CONFIG', 'REWRITE']",
        "'stop', node = 'b'",
    ];
    let write_after_start = ["'start', node = 'b'", "'send', node = 'b', words = ['DEL', 'missing']"];
    let regenerate = ["'remove-files', node = 'b', files = 'config'"];
    for (config_file, between, unfinished) in
        [("writable", &[][..], 0), ("writable", &regenerate, 1), ("read-only", &[], 1)]
    {
        for report in played_on_both(config_file, &[&rewrite, between, &write_after_start].concat()) {
            assert_eq!(report.measures.get("unfinished-orders"), Amount::Count(unfinished), "{report}");
        }
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn edited_files_give_the_roles_of_the_next_start() {
    let orders = [
        "'stop', node = 'a'",
        "'stop', node = 'b'",
        "'edit-replicaof', node = 'a', of = 'b'",
        "'edit-replicaof', node = 'b'",
        "'start', node = 'b'",
        "'start', node = 'a'",
        "'await', node = 'a', until = 'linked'",
        "'stray-start', node = 'b'",
        "'promote', node = 'a'",
        "'replicate', node = 'b', of = 'a'",
    ];
    for report in played_on_both("read-only", &orders) {
        assert!(report.passed(), "{report}");
        assert_eq!(report.measures.get("unfinished-orders"), Amount::Count(0), "{report}");
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn only_the_named_files_are_removed() {
    for (files, is_lost) in [("data", true), ("log", true), ("snapshot", false), ("decisions", false)] {
        let remove = format!("'remove-files', node = 'a', files = '{files}'");
        let orders = [
            "'stop', node = 'b'",
            "'stop', node = 'a'",
            &remove,
            "'start', node = 'a'",
            "'start', node = 'b', empty = true",
        ];
        for report in played_on_both("writable", &orders) {
            assert!(report.passed(), "{report}");
            assert_eq!(report.measures.get("lost-writes") != Amount::Count(0), is_lost, "{files}: {report}");
        }
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn a_move_from_redis_brings_its_keys() {
    let check = "'send', node = 'a', words = ['RENAME', 'before:99', 'last']";
    let orders =
        ["'stop', node = 'b'", "'move-from-redis', node = 'a'", check, "'start', node = 'b', empty = true"];
    for report in played_on_both("writable", &orders) {
        assert_eq!(report.measures.get("unfinished-orders"), Amount::Count(0), "{report}");
    }
}
