//! What fails by the comparison with Redis and what passes, in one seed and in the totals of many, and the remedies of
//! refusals. Also the orders that let one file play on both servers.

use std::process::Command;

use squall_clock::Nanos;
use squall_runner::comparison::{Comparison, ComparisonTotals, Cost, Costs};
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
fn pair_with(settings: &str, orders: &[&str]) -> String {
    let orders: Vec<String> = orders.iter().map(|order| format!("{{ at = '8s', do = {order} }}")).collect();
    format!(
        "{settings}
        node = [{{ name = 'a' }}, {{ name = 'b', replica_of = 'a' }}]
        server = {{ save = '', appendonly = true, repl-diskless-sync-delay = 0 }}
        clients = [{{ work = {{ kind = 'appends', rate = 5 }} }}]
        faults.duration = '9s'
        recovery.within = '6s'
        operator = [{}]",
        orders.join(", ")
    )
}

fn played(settings: &str, orders: &[&str]) -> Report {
    play_text(&pair_with(settings, orders))
}

/// The servers have no files and do not catch up, so a replica refuses a primary that returns empty.
fn played_as_cache(settings: &str, orders: &[&str]) -> Report {
    play_text(&pair_with(settings, orders).replace("appendonly = true", "catch-up-timeout = 0"))
}

fn played_in_a_range(orders: &[&str]) -> Report {
    play_with(
        &pair_with(WITH_REDIS, orders),
        RunOptions { seed: 1, is_in_range: true, ..RunOptions::default() },
    )
}

fn play_text(text: &str) -> Report {
    play_with(text, RunOptions { seed: 1, ..RunOptions::default() })
}

fn play_with(text: &str, options: RunOptions) -> Report {
    let scenario = Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    play("test", &scenario, options).expect("nothing panics")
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
#[ignore = "needs ptrace and Redis 8.10"]
fn a_recovery_like_that_of_redis_compares_no_losses() {
    require_redis();
    for (order, expected) in
        [(FLUSH_ONLY_SQUALL, "not-needed"), (SECOND_PRIMARY, "no-worse"), (STOP_WRITES_OF_SQUALL, "worse")]
    {
        let report = played("recovery.like = 'redis-server-8.10'", &[order]);
        assert_eq!((outcome(&report), report.passed()), (Some(expected), expected != "worse"), "{report}");
    }
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
fn a_seed_of_a_range_has_to_recover_and_only_counts_its_costs() {
    require_redis();
    let costs = |orders: &[&str]| {
        let report = played_in_a_range(orders);
        assert!(report.passed(), "{report}");
        let Some(Comparison::Counted(costs)) = report.comparison else { panic!("{report}") };
        costs
    };
    // Writes that are acknowledged and then lost do not end an outage.
    let Costs { own, rival, .. } = costs(&[FLUSH_ONLY_SQUALL]);
    assert!(
        (39..=41).contains(&own.lost_writes) && (7_700..8_300).contains(&own.outage.as_millis()),
        "{own:?}"
    );
    assert_eq!(rival, Cost::default());
    let Costs { own, rival, .. } =
        costs(&["'stop', node = 'a'", "'wait', for = '2s'", "'start', node = 'a'"]);
    for cost in [own, rival] {
        assert!(cost.lost_writes == 0 && (1_700..4_500).contains(&cost.outage.as_millis()), "{cost:?}");
    }
    assert_eq!(outcome(&played_in_a_range(&[STOP_WRITES_OF_SQUALL])), Some("worse"));
}

#[test]
fn a_total_fails_when_it_is_more_than_a_quarter_above_that_of_the_rival() {
    let cost = |lost_writes, seconds| Cost { lost_writes, outage: Nanos::from_secs(seconds) };
    let totals = |second_seed: Cost| {
        let mut totals = ComparisonTotals::default();
        for (seed, own, rival) in [(1, cost(0, 0), cost(100, 8)), (2, second_seed, cost(0, 0))] {
            let costs = Costs { own, rival, rival_name: "redis".to_owned() };
            totals.add(seed, Some(&Comparison::Counted(costs)), &[]);
        }
        totals
    };
    let at_the_limit = totals(cost(125, 10));
    assert_eq!(at_the_limit.failure(), None);
    assert!(at_the_limit.to_string().contains("lost writes: 125 against 100 with redis, a ratio of 1.25"));
    assert!(totals(cost(126, 10)).failure().is_some_and(|text| text.contains("lost writes")));
    assert!(totals(cost(125, 11)).failure().is_some_and(|text| text.contains("time without")));
}

#[test]
#[ignore = "needs ptrace and Redis 8.10"]
#[allow(clippy::disallowed_methods, reason = "the command line belongs to a real process")]
fn runs_and_hunts_fail_by_their_totals() {
    require_redis();
    let folder = tempfile::tempdir().expect("a folder");
    let (file, junit) = (folder.path().join("flush.toml"), folder.path().join("results.xml"));
    for (command, order, status) in
        [("run", FLUSH, 0), ("run", FLUSH_ONLY_SQUALL, 1), ("hunt", FLUSH_ONLY_SQUALL, 1)]
    {
        std::fs::write(&file, pair_with(WITH_REDIS, &[order])).expect("the file is written");
        let mut squall = Command::new(env!("CARGO_BIN_EXE_squall"));
        squall.current_dir(&folder).arg(command).arg(&file).args(["--seeds", "1..2", "--junit"]).arg(&junit);
        let output = squall.output().expect("squall runs");
        assert_eq!(output.status.code(), Some(status), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains("totals     lost writes: "), "{output:?}");
        let cases = std::fs::read(&junit).expect("the results are there");
        assert_eq!(String::from_utf8_lossy(&cases).matches("<failure").count(), status as usize);
    }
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
        let report = played_as_cache(&format!("{WITH_REDIS}\nrecovery.unconditional = true"), orders);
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
    let report = played_as_cache(WITHOUT_RIVAL, &EMPTY_PRIMARY);
    assert!(report.passed(), "{report}");
    let [remedy] = &report.remedies[..] else { panic!("{report}") };
    assert_eq!((&*remedy.kind, &*remedy.node, &*remedy.command), ("refused-sync", "b", "REPLICAOF a 6379"));
    assert!((39..=41).contains(&remedy.given_up.len()), "{report}");
    assert_eq!(report.measures.get("lost-writes"), Amount::Count(0), "{report}");
}

#[test]
fn a_remedy_does_not_cover_an_earlier_loss() {
    let orders = [FLUSH, "'wait', for = '1s'", SECOND_PRIMARY, "'wait', for = '1s'", "'restart', node = 'b'"];
    let report = play_text(&pair_with(WITHOUT_RIVAL, &orders).replace("save = ''", "remember-role = true"));
    assert_eq!(report.remedies[0].kind, "second-primary", "{report}");
    assert!(report.remedies[0].given_up.len() < 20, "{report}");
    assert!(report.measures.get("lost-writes").number() >= Some(39), "{report}");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the command line belongs to a real process")]
fn the_command_line_refuses_a_missing_rival_and_counts_the_comparisons() {
    let run = |rival: &str| {
        let arguments = ["run", "upgrade-keeps-the-roles", "--seeds", "1..1", "--never-worse-than", rival];
        Command::new(env!("CARGO_BIN_EXE_squall")).args(arguments).output().expect("squall runs")
    };
    let missing = run("no-such-server");
    assert_eq!(missing.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("no such program"), "{missing:?}");
    // This seed does not need the rival, so any program can stand for it.
    let counted = run("true");
    assert!(String::from_utf8_lossy(&counted.stdout).contains("compared   1 not-needed"), "{counted:?}");
}

/// Plays the orders on Squall and on Redis, each with its configuration in a file.
fn played_on_both(config_file: &str, orders: &[&str]) -> Vec<Report> {
    require_redis();
    let servers = ["squall", "redis-server-8.10"].into_iter();
    let settings = servers.map(|server| format!("config_file = '{config_file}'\nbinaries = ['{server}']"));
    // A primary may wait ten seconds for a replica that has lost its files.
    settings.map(|settings| play_text(&pair_with(&settings, orders).replace("'6s'", "'16s'"))).collect()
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
