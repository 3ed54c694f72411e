//! The swarms for `--server`, and the orders and checks that they are made of.

use std::collections::BTreeSet;

use serde_json::Value;
use squall_scenario_format::file::Order;
use squall_scenario_format::programs::Additions;
use squall_scenarios::catalog::{Source, find_source};
use squall_scenarios::{NothingTested, Report, RunOptions, Scenario, SquallRules, play};

const SWARMS: [&str; 3] = ["swarm", "sentinel-swarm", "cluster-swarm"];

fn on_servers(swarm: &str, binaries: &[&str]) -> Result<Source, String> {
    let binaries = binaries.iter().map(|binary| (*binary).to_owned()).collect();
    let source = find_source(swarm).expect("the swarm exists");
    source.with(Additions { binaries, ..Additions::default() }).map_err(|error| error.to_string())
}

fn played(text: &str) -> Report {
    let scenario = Scenario::read("test", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    play("test", &scenario, RunOptions::default()).expect("the run does not panic")
}

/// The commands that these seeds send in pipelines, and the names of their settings.
fn drawn(source: &Source, seeds: u64) -> (BTreeSet<String>, BTreeSet<String>) {
    let (mut commands, mut settings) = (BTreeSet::new(), BTreeSet::new());
    for scenario in (1..=seeds).map(|seed| source.scenario_for(seed).scenario) {
        for step in &scenario.operator {
            let Order::Pipeline { commands: sent, .. } = &step.get_ref().order else { continue };
            commands.extend(
                sent.iter().flat_map(|words| [words[0].clone(), words[..words.len().min(2)].join(" ")]),
            );
        }
        settings.extend(scenario.server.into_keys());
    }
    (commands, settings)
}

#[test]
fn seeds_are_short_and_the_same_each_time() {
    for swarm in SWARMS {
        let [source, again] = [(); 2].map(|()| on_servers(swarm, &["squall"]).expect("it is portable"));
        for seed in 1..=4 {
            let found = source.scenario_for(seed);
            assert_eq!(found.text, again.scenario_for(seed).text);
            assert!(found.scenario.nodes.len() <= 7 && found.scenario.fault_phase.duration.0.as_secs() < 45);
        }
    }
}

#[test]
fn another_swarm_refuses_other_servers() {
    let refusal = on_servers("group-swarm", &["squall"]).err().unwrap_or_default();
    assert!(refusal.contains("--server works with swarm, sentinel-swarm and cluster-swarm"), "{refusal}");
}

#[test]
#[ignore = "slow, and needs ptrace and redis-server"]
fn commands_and_settings_are_those_of_the_server() {
    let of = |binaries: &[&str]| drawn(&on_servers("cluster-swarm", binaries).expect("it is portable"), 25);
    let (commands, settings) = of(&["redis-server"]);
    for command in
        ["BITFIELD", "XAUTOCLAIM", "ZRANGESTORE", "CLUSTER FORGET", "CLUSTER BUMPEPOCH", "FLUSHALL"]
    {
        assert!(commands.contains(command), "{command}");
    }
    for setting in ["lazyfree-lazy-expire", "repl-diskless-load", "zset-max-listpack-entries"] {
        assert!(settings.contains(setting), "{setting}");
    }
    assert!(!settings.contains("replica-read-only") && !commands.contains("SHUTDOWN"));
    let has_json = |commands: BTreeSet<String>| commands.iter().any(|name| name.starts_with("JSON."));
    assert!(has_json(of(&["squall"]).0));
    assert!(!has_json(commands) && !has_json(of(&["squall", "redis-server"]).0));
}

#[test]
fn a_refused_order_that_is_sent_once_delays_no_other() {
    let refused = "{ at = '100ms', do = 'send-once', node = 'a', words = ['NOTHING'] },".repeat(50);
    let report =
        played(&format!("node = [{{ name = 'a' }}]\nfaults.duration = '1s'\noperator = [{refused}]"));
    assert!(report.passed(), "{report}");
    assert_eq!(report.to_json(None)["unfinished_orders"], Value::Array(Vec::new()));
}

#[test]
fn a_run_that_ends_before_the_turn_of_such_an_order_is_inconclusive() {
    let report = played(
        "node = [{ name = 'a' }]
        faults.duration = '1s'
        operator = [
            { at = '100ms', do = 'send', node = 'a', words = ['NOTHING'] },
            { at = '200ms', do = 'send-once', node = 'a', words = ['PING'] },
        ]",
    );
    assert_eq!(report.nothing_tested, Some(NothingTested::UnsentOrders), "{report}");
}

#[test]
fn with_only_alive_the_roles_do_not_matter_but_every_server_has_to_answer() {
    let after = |order: &str| {
        played(&format!(
            "node = [{{ name = 'a' }}, {{ name = 'b', replica_of = 'a' }}]
            faults.duration = '1s'
            recovery = {{ only_alive = true, within = '5s' }}
            operator = [{{ at = '100ms', do = '{order}', node = 'b' }}]"
        ))
    };
    let split = after("promote");
    assert!(split.passed() && split.to_string().contains("not judged roles and data"), "{split}");
    let failures = Vec::from_iter(after("stop").failures.into_iter().map(|failure| failure.text));
    assert_eq!(failures, ["b does not answer in the end"]);
}
