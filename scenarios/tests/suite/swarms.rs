//! Scenarios generated from a seed.

use squall_node::config::{Parameter, Property};
use squall_scenarios::catalog::{GENERATED_SCENARIOS, Source, find_source};
use squall_scenarios::generate::{
    cluster_group_swarm, cluster_swarm, group_swarm, managed_swarm, procedure_swarm, rolling_changes,
    sentinel_swarm, site_swarm, swarm,
};
use squall_scenarios::{RunOptions, Scenario, SquallRules, play};

/// Every generated scenario is valid, and survives being written to a file and read back.
fn a_file_can_hold_each_of(seeds: u64, draw: fn(u64) -> Scenario) {
    for seed in 0..seeds {
        let text = draw(seed).to_toml(&SquallRules);
        let again = Scenario::read("swarm.toml", &text, &SquallRules)
            .unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(again.to_toml(&SquallRules), text);
    }
}

#[test]
fn every_seed_generates_a_scenario_that_can_be_written_to_a_file() {
    a_file_can_hold_each_of(300, swarm::draw);
    a_file_can_hold_each_of(50, procedure_swarm::draw);
}

#[test]
fn each_parameter_that_needs_a_restart_is_changed_in_rolling_restarts_or_has_a_reason() {
    let unchanged = rolling_changes::UNCHANGED.iter().flat_map(|(_, names)| names.iter().copied());
    let mut known = Vec::from_iter(rolling_changes::changed_parameters().chain(unchanged));
    let needs_restart =
        |it: &&Parameter| it.properties.has(Property::Immutable) && it.without_effect.is_none();
    let mut all = Vec::from_iter(Parameter::all().iter().filter(needs_restart).map(|it| it.name));
    known.sort_unstable();
    all.sort_unstable();
    assert_eq!(known, all);
}

#[test]
fn every_seed_generates_a_valid_cluster_scenario() {
    a_file_can_hold_each_of(200, cluster_swarm::draw);
}

#[test]
fn every_seed_generates_a_valid_group_scenario() {
    a_file_can_hold_each_of(200, group_swarm::draw);
    a_file_can_hold_each_of(50, cluster_group_swarm::draw);
    a_file_can_hold_each_of(50, managed_swarm::draw);
    a_file_can_hold_each_of(50, sentinel_swarm::draw);
    a_file_can_hold_each_of(50, site_swarm::draw);
}

/// The first seeds of the swarm are valid files, and each of these texts is in one of them.
fn assert_draws(swarm: &Source, wanted: &[&str]) {
    let texts: Vec<String> = (1..=60).map(|seed| swarm.scenario_for(seed).text).collect();
    for text in &texts {
        Scenario::read("swarm.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"));
    }
    for word in wanted {
        assert!(texts.iter().any(|text| text.contains(word)), "{} never draws {word}", swarm.name());
    }
}

#[test]
fn swarms_draw_busy_servers_and_impatient_clients() {
    for swarm in GENERATED_SCENARIOS {
        assert_draws(&Source::Generated(swarm), &["cpu_speed", "preceded_by", "in_flight", "late-replies"]);
    }
}

#[test]
fn swarms_draw_the_handling_of_files_and_the_default_persistence() {
    for (name, orders) in
        [("swarm", &["stray-start", "remove-files", "put-files"][..]), ("group-swarm", &["put-files"])]
    {
        let swarm = find_source(name).expect("it is built in");
        let mut texts = Vec::from_iter((1..=200).map(|seed| swarm.scenario_for(seed).text));
        texts.retain(|text| !text.contains("config_file"));
        for order in orders {
            assert!(texts.iter().any(|text| text.contains(order)), "{name} never draws {order}");
        }
        let names_persistence = |text: &String| text.contains("\nappendonly") || text.contains("\nsave");
        assert!(!texts.iter().all(names_persistence), "{name} never has the default persistence");
    }
}

#[test]
fn the_group_swarm_draws_what_operators_and_machines_do_to_a_group() {
    let features = [
        "\"END\"",
        "\"RECOVER\"",
        "\"CREATE\"",
        "recover-group",
        "send-in-vain",
        "same_inodes",
        "sync_latency",
        "\"suspend\"",
        "requirepass",
        "keyspace-events",
    ];
    assert_draws(&find_source("group-swarm").expect("it is built in"), &features);
}

#[test]
fn no_swarm_founds_a_group_without_a_log() {
    for swarm in GENERATED_SCENARIOS {
        for seed in 1..=60 {
            let scenario = Source::Generated(swarm).scenario_for(seed).scenario;
            let log = scenario.server.get("appendonly").map(|setting| setting.config_lines(""));
            let lacks_log = scenario.has_any_group() && log.is_some_and(|lines| lines == [" no"]);
            assert!(!lacks_log, "seed {seed} of {}", swarm.name);
        }
    }
}

#[test]
fn the_proxy_swarm_draws_the_features_of_the_proxy() {
    let features = [
        "cluster-whole-databases",
        "proxy-split-transactions",
        "[recovery.parameters]",
        "acllog-max-len",
        "overtaken-writes",
        "kind = \"members\"",
        "kind = \"scans\"",
        "name = \"jobs\"",
    ];
    assert_draws(&find_source("proxy-swarm").expect("it is built in"), &features);
}

#[test]
fn swarms_draw_every_kind_of_fault_that_they_can_bear() {
    type Draw = fn(u64) -> Scenario;
    let of_all = [
        "partition",
        "isolate",
        "bridge",
        "cut",
        "flapping",
        "link",
        "reset",
        "blackhole",
        "crash",
        "power-loss",
        "pause",
        "cpu-stall",
        "clock-jump",
    ];
    let swarms: [(Draw, &[&str]); 6] = [
        (swarm::draw, &["ring", "clock-drift", "change-address", "disk", "flip-bit"]),
        (cluster_swarm::draw, &["ring", "clock-drift", "change-address", "disk", "primary of shard 1"]),
        (cluster_group_swarm::draw, &["ring", "disk", "replica of shard 1"]),
        (group_swarm::draw, &["change-address", "disk", "primary of the group", "FAILOVER"]),
        (sentinel_swarm::draw, &["ring", "clock-drift", "primary of set a", "FAILOVER"]),
        (site_swarm::draw, &["ring", "change-address", "disk"]),
    ];
    for (number, (draw, own)) in swarms.into_iter().enumerate() {
        let texts: String = (1..=200).map(|seed| draw(seed).to_toml(&SquallRules)).collect();
        for word in of_all.iter().chain(own) {
            assert!(texts.contains(&format!("\"{word}\"")), "swarm {number} never draws {word}");
        }
    }
}

fn assert_proxy_swarm_passes(seed: u64) {
    let scenario = find_source("proxy-swarm").expect("it is built in").scenario_for(seed).scenario;
    let report = play("proxy-swarm", &scenario, RunOptions::verdict(seed)).expect("nothing panics");
    assert!(report.passed(), "{report}");
}

/// Ten nodes meet at once, so that most of them are dialled by nodes that they do not know yet.
#[test]
fn the_nodes_of_a_new_cluster_are_ready_before_their_next_pings() {
    assert_proxy_swarm_passes(2576);
}

/// An emptied replica asks its emptied primary for the shared users just after that has been demoted.
#[test]
fn an_emptied_replica_gets_the_users_although_its_primary_is_demoted() {
    assert_proxy_swarm_passes(2689);
}

#[test]
fn a_parameter_that_has_not_reached_every_node_fails_the_run() {
    for (order, is_shared) in [("send-to-proxy", true), ("send", false)] {
        let text = format!(
            "node = [{{ name = 'a' }}, {{ name = 'b', replica_of = 'a' }}]
             server.proxy-port = 6380
             operator = [{{ at = '1s', do = '{order}', node = 'a', words = ['CONFIG', 'SET', 'slowlog-max-len', '7'] }}]
             recovery.parameters.slowlog-max-len = ['128', '7']"
        );
        let scenario = Scenario::read("shared.toml", &text, &SquallRules).expect("it is valid");
        let report =
            play("shared", &scenario, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(report.passed(), is_shared, "{report}");
        assert_eq!(
            report.to_string().contains("b has slowlog-max-len 128 instead of slowlog-max-len 7"),
            !is_shared
        );
    }
}

/// The script runs in slices for about three seconds.
#[test]
fn a_long_script_costs_the_primary_of_a_group_its_role_only_after_the_busy_timeout() {
    for (busy_timeout_ms, expected) in [
        (10_000, "{ measure = 'promotions', at_most = 0 }, { measure = 'unknown-operations', at_most = 0 }"),
        (500, "{ measure = 'promotions', at_least = 1 }"),
    ] {
        let text = format!(
            "group = true
             cpu_speed = 0.02
             server.group-busy-timeout = {busy_timeout_ms}
             node = [{{ name = 'a' }}, {{ name = 'b' }}, {{ name = 'c' }}]
             clients = [{{ work = {{ timeout = '10s' }} }}]
             operator = [{{ at = '1s', do = 'send-once', node = 'a', words = ['EVAL', 'for i = 1, 1e7 do end', '0'] }}]
             expect = [{expected}, {{ measure = 'lost-writes', at_most = 0 }}]"
        );
        let scenario = Scenario::read("script.toml", &text, &SquallRules).expect("it is valid");
        let report =
            play("script", &scenario, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
        assert!(report.passed(), "{report}");
    }
}
