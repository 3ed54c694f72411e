//! The checker of transactions on whole scenarios, what a report says of its findings, and the export of histories.

use std::collections::{BTreeMap, BTreeSet};

use squall_scenarios::catalog::load;
use squall_scenarios::report::jepsen::clients_left_out;
use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};

fn played(scenario: &Scenario) -> Report {
    let options = RunOptions { seed: 1, history: true, ..RunOptions::default() };
    play("transactions", scenario, options).unwrap_or_else(|failure| panic!("{failure}"))
}

fn built_in(name: &str) -> Report {
    played(&load(name).unwrap_or_else(|error| panic!("{error}")).scenario)
}

#[test]
fn groups_show_no_cycle() {
    for name in ["group-transactions", "cluster-group-transactions"] {
        let report = built_in(name);
        assert!(report.is_clean(), "{report}");
        assert_ne!(
            report.measures.get("unknown-operations"),
            Amount::Count(0),
            "the faults hit transactions"
        );
    }
}

#[test]
fn a_split_brain_is_explained_by_a_few_transactions_of_both_sides() {
    let report = built_in("split-brain-transactions");
    assert!(report.passed(), "{report}");
    let json = report.to_json(None);
    let cycle = &json["transactions"]["examples"][0];
    let transactions = cycle["transactions"].as_array().expect("a list");
    let reasons = cycle["reasons"].as_array().expect("a list");
    assert_eq!(cycle["is_cycle"], true);
    assert!((2..=4).contains(&transactions.len()) && reasons.len() == transactions.len(), "{report}");
    let nodes: BTreeSet<_> =
        transactions.iter().filter_map(|transaction| transaction["node"].as_str()).collect();
    assert_eq!(nodes, BTreeSet::from(["a", "b"]), "{report}");
    for reason in reasons {
        assert!(report.to_string().contains(reason.as_str().expect("a sentence")), "{report}");
    }
}

/// The value of an entry in a line of a history. It must have no comma.
fn entry<'a>(line: &'a str, key: &str) -> &'a str {
    let (_, rest) = line.split_once(&format!("{key} ")).unwrap_or_else(|| panic!("no {key} in {line}"));
    rest.split([',']).next().expect("a value")
}

#[test]
fn an_exported_history_follows_the_rules_of_jepsen() {
    let text = r#"
        node = [{ name = "a" }]
        clients = [
            { name = "t", count = 2, work = { kind = "list-append", reads = 0.3, timeout = "200ms" } },
            { name = "r", count = 2, work = { kind = "registers", reads = 0.5, timeout = "200ms", open = true } },
            { name = "c", work = { kind = "counters", reads = 0.3, timeout = "200ms", retries = 1 } },
            { name = "s", work = { kind = "sets", timeout = "200ms" } },
            { name = "l", work = { kind = "locks" } },
        ]
        fault = [{ at = "1s", for = "1s", fault = "pause", node = "a" }]
        operator = [{ at = "2500ms", do = "send", node = "a", words = ["CONFIG", "SET", "min-replicas-to-write", "1"] },
                    { at = "2800ms", do = "send", node = "a", words = ["CONFIG", "SET", "min-replicas-to-write", "0"] }]
        faults.duration = "3s"
    "#;
    let scenario = Scenario::read("export", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(clients_left_out(&scenario), Ok(vec!["l (locks)".to_owned()]));
    let history = played(&scenario).history.expect("it was requested");

    let mut open = BTreeMap::new();
    let mut crashed = BTreeSet::new();
    let mut kinds = BTreeSet::new();
    let mut last_time = 0;
    for (index, line) in history.lines().enumerate() {
        assert_eq!(entry(line, ":index"), index.to_string());
        let time: u64 = entry(line, ":time").parse().expect("nanoseconds");
        assert!(time >= last_time, "{line}");
        last_time = time;
        let process = entry(line, ":process");
        if process == ":nemesis" {
            continue;
        }
        assert!(!crashed.contains(process), "a process goes on after an unknown outcome: {line}");
        let kind = entry(line, ":type");
        if kind == ":invoke" {
            assert_eq!(open.insert(process, line), None, "a process has two operations open");
            continue;
        }
        let invocation = open.remove(process).expect("a completion follows its invocation");
        assert_eq!(entry(invocation, ":f"), entry(line, ":f"));
        kinds.insert((entry(line, ":workload"), kind));
        if kind == ":info" {
            crashed.insert(process);
        }
    }
    assert!(open.is_empty());
    assert_eq!(kinds.len(), 4 * 3, "each workload has each outcome: {kinds:?}");
    for expected in [
        r#":process :nemesis, :f :start-pause"#,
        r#":process :nemesis, :f :stop-pause"#,
        r#":f :txn, :value [[:append "{txn:0}:"#,
        r#":f :read, :value ["register:0" nil]"#,
        r#":f :add, :value ["counter:0" 1]"#,
        r#":workload :set, :final? true"#,
    ] {
        assert!(history.contains(expected), "no {expected}");
    }
}
