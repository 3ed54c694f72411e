//! Configuration files and copied files on the simulated disk, and the verdict on writes that the operator has given up.

use squall_runner::excuses::Excuse;
use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};

/// Plays the orders one after the other. A client appends ten times a second at the primary `a`, whose replica is `b`.
fn played(settings: &str, orders: &[&str]) -> Report {
    let orders: Vec<String> = orders.iter().map(|order| format!("{{ at = '1s', do = {order} }}")).collect();
    let text = format!(
        "{settings}
        node = [{{ name = 'a' }}, {{ name = 'b', replica_of = 'a' }}]
        server = {{ appendonly = true, repl-diskless-sync-delay = 0 }}
        clients = [{{ work = {{ kind = 'appends', rate = 10 }} }}]
        recovery.within = '10s'
        operator = [{}]",
        orders.join(", ")
    );
    let scenario = Scenario::read("test.toml", &text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    play("test", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("nothing panics")
}

#[test]
fn only_a_writable_file_keeps_a_rewritten_setting() {
    let orders = [
        "'send', node = 'b', words = ['CONFIG', 'SET', 'replica-read-only', 'no']",
        "'send-once', node = 'b', words = ['CONFIG', 'REWRITE']",
        "'stop', node = 'b'",
        "'start', node = 'b'",
        "'send', node = 'b', words = ['DEL', 'missing']",
    ];
    for (settings, unfinished) in [("config_file = 'writable'", 0), ("config_file = 'read-only'", 1), ("", 1)]
    {
        let report = played(settings, &orders);
        assert_eq!(report.measures.get("unfinished-orders"), Amount::Count(unfinished), "{report}");
    }
}

#[test]
fn a_start_has_the_options_that_it_names_or_else_those_of_the_last_one() {
    for (last_start, unfinished) in [("'start', node = 'b'", 0), ("'start', node = 'b', config = {}", 1)] {
        let orders = [
            "'stop', node = 'b'",
            "'start', node = 'b', config = { replica-read-only = false }",
            "'stop', node = 'b'",
            last_start,
            "'send', node = 'b', words = ['DEL', 'missing']",
        ];
        let report = played("", &orders);
        assert_eq!(report.measures.get("unfinished-orders"), Amount::Count(unfinished), "{report}");
    }
}

#[test]
fn older_directories_that_are_put_into_place_excuse_the_later_writes() {
    let orders = [
        "'take-files', node = 'a'",
        "'wait', for = '2s'",
        "'stop', node = 'a'",
        "'stop', node = 'b'",
        "'put-files', node = 'a', files = 'directory'",
        "'put-files', node = 'b', files = 'data', of = 'a'",
        "'start', node = 'a'",
        "'start', node = 'b'",
    ];
    let report = played("", &orders);
    assert!(report.passed(), "{report}");
    assert_eq!(report.measures.get("lost-writes"), Amount::Count(20), "{report}");
    assert_eq!(report.measures.excuses.count(Excuse::RemovedFile), 20, "{report}");
}

#[test]
fn a_restore_excuses_only_the_writes_since_its_backup() {
    let orders = [
        "'send', node = 'a', words = ['FLUSHALL']",
        "'wait', for = '1us'",
        "'back-up', node = 'a'",
        "'wait', for = '2s'",
        "'stop', node = 'a'",
        "'restore', node = 'a'",
        "'start', node = 'a'",
    ];
    let report = played("", &orders);
    assert!(report.passed(), "{report}");
    assert_eq!(report.measures.get("lost-writes"), Amount::Count(10), "{report}");
    assert!((20..=21).contains(&report.measures.excuses.count(Excuse::AbandonedWrite)), "{report}");
}

#[test]
fn a_restore_whose_writes_return_fails_the_run() {
    // The restored server is a replica, so it gets the later writes again.
    let orders = [
        "'back-up', node = 'a'",
        "'wait', for = '1s'",
        "'stop', node = 'b'",
        "'restore', node = 'b'",
        "'start', node = 'b'",
    ];
    let report = played("", &orders);
    assert!(!report.passed() && report.to_string().contains("`restore b` was undone"), "{report}");
}

#[test]
fn a_demotion_gives_up_writes_that_replicate_loses() {
    for (order, lost) in [("'demote', node = 'a', of = 'b'", 0), ("'replicate', node = 'a', of = 'b'", 10)] {
        let report = played("", &["'promote', node = 'b'", "'wait', for = '1s'", order]);
        assert_eq!(report.measures.get("lost-writes"), Amount::Count(lost), "{report}");
        assert_eq!(report.measures.excuses.count(Excuse::AbandonedWrite), 10 - lost, "{report}");
    }
}
