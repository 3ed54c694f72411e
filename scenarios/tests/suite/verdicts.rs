//! No result looks better than the run was.

use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};

const PAIR: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { repl-diskless-sync-delay = 0 }
"#;

/// Both nodes take writes from 2 s to 6 s, each from one client.
pub(crate) fn split_brain(work: &str) -> String {
    format!(
        r#"{PAIR}
clients = [{{ count = 2, work = {{ timeout = "200ms", {work} }} }}]
fault = [{{ at = "1s", for = "5s", fault = "partition", left = ["a", "c1"], right = ["b", "c2"] }}]
operator = [{{ at = "2s", do = "promote", node = "b" }}, {{ at = "6s", do = "replicate", node = "a", of = "b" }}]
"#
    )
}

fn played(text: &str) -> Report {
    let scenario =
        Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"));
    play("test", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("nothing panics")
}

fn value(report: &Report, measure: &str) -> f64 {
    report.measures.get(measure).as_f64().unwrap_or_else(|| panic!("{measure} has no value\n{report}"))
}

#[test]
fn lost_jobs_cannot_hide_behind_the_measure_of_other_writes() {
    let jobs = split_brain("kind = 'reliable-queues'");
    let expecting = format!("{jobs}expect = [{{ measure = 'lost-writes', at_most = 0 }}]");
    let refusal =
        Scenario::read("jobs.toml", &expecting, &SquallRules).expect_err("nothing can break it").to_string();
    assert!(refusal.starts_with("jobs.toml:8: ") && refusal.contains("`missing-deliveries`"), "{refusal}");
    let report = played(&jobs);
    assert_eq!(report.verdict(), "passed, with 100 jobs lost");
    assert!(!report.to_string().contains(" 0 lost"), "{report}");
    assert!(report.to_json(None)["measures"]["lost-writes"].is_null());
}

#[test]
fn what_could_not_be_read_is_unknown_and_fails() {
    let report = played(&format!(
        "{PAIR}clients = [{{}}]\noperator = [{{ at = '1s', do = 'promote', node = 'b' }}]\nrecovery.within = '1s'\n\
         expect = [{{ measure = 'lost-window', at_most = '1h' }}]"
    ));
    assert_eq!(report.measures.get("lost-writes"), Amount::Unknown);
    assert_eq!(report.verdict(), "FAILED, with an unknown number of writes lost");
    assert!(report.failures[1].text.starts_with("lost-window is unknown"), "{report}");
}

/// A heartbeat is always on its way over such links, so the offsets are never equal.
#[test]
fn a_group_on_slow_links_is_compared_while_its_offsets_move() {
    let group = "group = true\nnode = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]\nclients = [{}]\n\
                 faults.duration = '2s'\nlinks.latency = '80ms'\n";
    let healthy = played(group);
    assert!(healthy.passed() && healthy.to_string().contains("ping-in-flight"), "{healthy}");
}

#[test]
fn a_replica_whose_offset_keeps_moving_still_has_to_hold_the_data_of_its_primary() {
    let distant = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]\n\
                   server = { repl-diskless-sync-delay = 0, repl-ping-replica-period = 1, replica-read-only = false }\n\
                   zone = [{ name = 'x', machines = ['a'] }, { name = 'y', machines = ['b'] }]\n\
                   route = [{ between = ['x', 'y'], link.latency = '1500ms' }]\n\
                   faults.duration = '2s'\nobserve.digest_every = '1h'\n";
    assert!(played(distant).passed());
    let own_write = "operator = [{ at = '1s', do = 'send', node = 'b', words = ['SET', 'own', '1'] }]";
    let report = played(&format!("{distant}{own_write}"));
    assert!(report.failures[0].text.starts_with("a and b hold different data"), "{report}");
}

/// 100 kb a second pile up for 5 s, and the link has 25 kb a second to spare.
#[test]
fn recovery_lasts_until_the_replica_has_caught_up() {
    let report = played(&format!(
        "{PAIR}clients = [{{ work = {{ kind = 'registers', value = '5kb' }} }}]\nlinks.bandwidth = '1mbit'\n\
         fault = [{{ at = '1s', for = '5s', fault = 'pause', node = 'b' }}]\nfaults.duration = '40s'"
    ));
    assert!((5.0..30.0).contains(&value(&report, "recovery")), "{report}");
}

#[test]
fn the_story_names_the_node_whose_increments_are_lost() {
    let report = played(&split_brain("kind = 'counters'"));
    assert_eq!(report.measures.proof("lost-writes").len(), 100);
    for told in [
        "separated a, c1 from b, c2",
        "b was promoted by 2.",
        "while a went on",
        "100 writes that a acknowledged",
    ] {
        assert!(report.story.contains(told), "{told}: {}", report.story);
    }
}

#[test]
fn a_split_brain_doubles_rate_limits_and_fencing_tokens() {
    let limited = played(&split_brain("kind = 'rate-limits', limit = 5, lease = '1s'"));
    assert!((15.0..=25.0).contains(&value(&limited, "rate-limit-violations")), "{limited}");
    let fenced = played(&split_brain("kind = 'fenced-locks', lease = '400ms'"));
    assert!(value(&fenced, "fenced-writes") > 0.0 && fenced.to_string().contains(" acquired, "), "{fenced}");
}

#[test]
fn as_redis_an_old_primary_needs_the_whole_dataset_and_an_election_takes_the_timeout() {
    let cluster = "cluster = { primaries = 3, replicas = 2 }\nclients = [{ work.slots = [0, 99] }]\n\
                   server = { save = '', cluster-node-timeout = 2000, repl-diskless-sync-delay = 0 }\n\
                   fault = [{ at = '1s', for = '5s', fault = 'crash', node = 'a1' }]";
    for (word, full_resyncs, failover) in [("squall", 0.0, 2.0..3.5), ("redis", 1.0, 2.5..5.0)] {
        let report = played(&format!("compatible = '{word}'{}", split_brain("rate = 5")));
        assert_eq!(value(&report, "full-resyncs"), full_resyncs, "{report}");
        assert_eq!(report.to_string().contains("behaviour of Redis 8.10"), word == "redis");
        let report = played(&format!("compatible = '{word}'\n{cluster}"));
        assert!(failover.contains(&value(&report, "failover")), "{report}");
    }
}

#[test]
fn as_redis_the_failures_of_redis_happen_again() {
    for name in ["tilt", "address-reuse-crosses-groups", "primary-reborn-empty"] {
        let text = squall_scenarios::catalog::load(name).expect("it is built in").text;
        assert!(!played(&format!("compatible = 'redis'\n{text}")).passed(), "{name}");
    }
}

/// The sentinels' first look at the primary comes before this replica has connected.
#[test]
fn time_zero_waits_until_the_sentinels_know_a_distant_replica() {
    let report = played(&format!(
        "compatible = 'redis'{PAIR}sentinel = [{{ config.down-after-milliseconds = 1000 }}]\nclients = [{{}}]\n\
         zone = [{{ name = 'x', machines = ['a', 's', 'c'] }}, {{ name = 'y', machines = ['b'] }}]\n\
         route = [{{ between = ['x', 'y'], link.latency = '35ms' }}]\n\
         fault = [{{ at = '1s', for = '5s', fault = 'crash', node = 'a' }}]"
    ));
    assert!((1.0..3.0).contains(&value(&report, "failover")), "{report}");
}

/// Its only client has a key in the second of three shards.
const IDLE_SHARDS: &str = "cluster = { primaries = 3, replicas = 1 }\nfaults.duration = '3s'\n\
                           server = { save = '', cluster-node-timeout = 500, repl-diskless-sync-delay = 0 }\n\
                           clients = [{ work.slots = [6000, 6010] }]\n";

#[test]
fn a_fault_in_a_shard_without_traffic_is_inconclusive() {
    let partition =
        |sides: &str| format!("fault = [{{ at = '1s', for = '1s', fault = 'partition', {sides} }}]");
    for course in [
        partition("left = ['primary of shard 1'], right = ['a2', 'a3', 'b*']"),
        partition("left = ['a2', 'a3', 'b*'], right = ['*']"),
        partition("left = ['a1', 'c1'], right = ['*']"),
        "operator = [{ at = '1s', do = 'failover', node = 'b1' }]".to_owned(),
    ] {
        let report = played(&format!("{IDLE_SHARDS}{course}"));
        assert_eq!(report.to_json(None)["inconclusive"], "unmet-fault", "{report}");
        let reason = "at 1.000 s, because nothing used shard 1 (a1, b1; slots 0 to 5460)";
        assert!(report.verdict().contains(reason), "{report}");
    }
    let crash = "fault = [{ at = '1s', for = '1s', fault = 'crash', node = 'a1' }]";
    let accepted = played(&format!("{IDLE_SHARDS}allow_unjudged = true\n{crash}"));
    assert!(accepted.passed() && accepted.untested[0].contains("`a1 crashes`"), "{accepted}");
}

#[test]
fn traffic_at_a_primary_meets_the_faults_of_its_helpers() {
    let crash =
        |node: &str| format!("fault = [{{ at = '1s', for = '1s', fault = 'crash', node = '{node}' }}]");
    for text in [
        format!("{IDLE_SHARDS}{}", crash("b2")),
        format!("{IDLE_SHARDS}{}", crash("b*")),
        format!("{PAIR}sentinel = [{{}}]\nclients = [{{}}]\n{}", crash("s1")),
    ] {
        let report = played(&text);
        assert!(report.passed() && report.untested.is_empty(), "{report}");
    }
}

#[test]
fn a_fault_between_the_times_of_all_clients_is_inconclusive() {
    let report = played(&format!(
        "{PAIR}clients = [{{ name = 'x', work.until = '1s' }}, {{ name = 'y', work.from = '4s' }}]\n\
         fault = [{{ at = '2s', for = '1s', fault = 'isolate', nodes = ['a'] }}]"
    ));
    assert!(
        report.is_inconclusive() && report.verdict().contains("no client or program was at work"),
        "{report}"
    );
}

#[test]
fn drawn_faults_are_inconclusive_only_if_no_operation_meets_any() {
    let drawn =
        |nodes: &str| played(&format!("{IDLE_SHARDS}random_faults = {{ steps = 6, nodes = {nodes} }}"));
    let some = drawn("['b1', 'b2']");
    assert!(some.passed() && some.untested[0].starts_with("a fault: no operation has met"), "{some}");
    let none = drawn("['b1', 'b3']");
    assert!(none.is_inconclusive(), "{none}");
}

#[test]
fn a_story_tells_orders_and_faults_in_the_order_of_time() {
    let pauses = (1..=6).map(|at| format!("{{ at = '{at}s', for = '10ms', fault = 'pause', node = 'b' }}"));
    let report = played(&format!(
        "{PAIR}clients = [{{}}]\nfault = [{}, {{ at = '12s', for = '1s', fault = 'isolate', nodes = ['b'] }}]\n\
         operator = [{{ at = '9s', do = 'promote', node = 'b' }}, {{ at = '10s', do = 'replicate', node = 'a', of = 'b' }}]",
        Vec::from_iter(pauses).join(", ")
    ));
    let mut rest = report.story.as_str();
    for told in [
        "From 6.0 s to 6.0 s b stood still.",
        "At 9.0 s the operator gave an order: promote b.",
        "b was promoted",
        "an order: a replicates b.",
        "20 writes that a acknowledged",
        "From 12.0 s to 13.0 s",
        "There were 4 more faults.",
    ] {
        rest = rest.split_once(told).unwrap_or_else(|| panic!("{told}: {}", report.story)).1;
    }
}

#[test]
fn a_summary_gives_its_results_before_its_caveats() {
    let summary = played(&format!("{PAIR}faults.duration = '1s'")).to_string();
    let place = |label: &str| summary.find(label).unwrap_or_else(|| panic!("{label}\n{summary}"));
    assert!(place("  recovery") < place("  not tested"), "{summary}");
}

#[test]
fn an_unmet_expectation_has_one_unit_for_both_figures() {
    let report = played(
        "node = [{ name = 'a' }]\nfaults.duration = '1s'\nlinks.latency = '10ms'\nclients = [{}]\n\
         expect = [{ measure = 'latency-p50-before', at_most = '6ms' }]",
    );
    assert!(report.failures[0].text.ends_with(" ms; at most 6.000 ms expected"), "{report}");
}

#[test]
fn a_shard_that_refuses_writes_to_the_end_has_not_recovered() {
    let with_orders = |later: &str| {
        played(&format!(
            "cluster.primaries = 3\nclients = [{{}}]\nrecovery.within = '8s'
             operator = [{{ at = '1s', do = 'send', node = 'a2', words = ['CONFIG', 'SET', 'maxmemory', '1'] }}, {later}]"
        ))
    };
    let dead = with_orders("");
    assert!(dead.failures[0].text.contains("writes to the shard of a2 still fail, with `OOM"), "{dead}");
    assert!(dead.to_string().contains(" or more, for c1 at the shard of a2 from 1."), "{dead}");
    let mended =
        with_orders("{ at = '3s', do = 'send', node = 'a2', words = ['CONFIG', 'SET', 'maxmemory', '0'] }");
    assert!(mended.passed(), "{mended}");
}

#[test]
fn clients_that_have_left_need_not_show_the_recovery() {
    let report = played(&format!(
        "{PAIR}clients = [{{ work.until = '3s' }}]\nfault = [{{ at = '1s', for = '1s', fault = 'pause', node = 'b' }}]"
    ));
    assert!(report.passed(), "{report}");
}

/// A node restarts as the replica of `a`, which no longer leads, and is then promoted from the end of that chain.
#[test]
fn each_failover_counts_from_the_crash_of_its_own_primary() {
    let report = played(
        "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }, { name = 'c', replica_of = 'a' }]
         sentinel = [{}]
         clients = [{ count = 2, work.rate = 5 }]
         random_faults = { kinds = ['crash'], targets = ['primary'], steps = 3, every = '30s', for = '15s' }",
    );
    assert_eq!(report.measures.get("promotions"), Amount::Count(3), "{report}");
    let longest = report.measures.get("longest-failover").as_f64().expect("a time");
    assert!((4.0..6.0).contains(&longest), "{report}");
}

#[test]
fn a_hand_over_by_a_plain_command_is_no_failover() {
    let failover = |words: &str| {
        let order = format!("operator = [{{ at = '1s', do = 'send', node = 'b1', words = {words} }}]");
        played(&format!("cluster = {{ primaries = 3, replicas = 1 }}\nclients = [{{}}]\n{order}"))
            .measures
            .get("failover")
    };
    assert_eq!(failover("['CLUSTER', 'FAILOVER']"), Amount::Never);
    assert!(failover("['CLUSTER', 'FAILOVER', 'FORCE']").as_f64().is_some_and(|seconds| seconds < 1.0));
}

#[test]
fn a_shard_that_hangs_or_a_second_primary_that_refuses_has_not_recovered() {
    let cluster = "cluster.primaries = 3\nclients = [{ count = 3 }]";
    let independent = "node = [{ name = 'a1' }, { name = 'a2' }]
        clients = [{ name = 'x', work.write_to = ['a1'] }, { name = 'y', work.write_to = ['a2'] }]";
    for (setup, words) in [
        (cluster, "['CLIENT', 'PAUSE', '1000000', 'WRITE']"),
        (independent, "['CONFIG', 'SET', 'min-replicas-to-write', '1']"),
    ] {
        let order = format!("operator = [{{ at = '1s', do = 'send', node = 'a2', words = {words} }}]");
        let report = played(&format!("{setup}\nrecovery.within = '8s'\n{order}"));
        assert!(report.to_string().contains("writes to the shard of a2 still fail"), "{report}");
    }
}

const WATCHED: &str =
    "clients = [{}]\nsentinel = [{ config = { down-after-milliseconds = 1000, failover-timeout = 5000 } }]";

#[test]
fn a_fault_that_one_of_three_sentinels_notices_begins_no_failover() {
    let report = played(&format!(
        "{PAIR}{WATCHED}
         fault = [{{ at = '1s', for = '14s', fault = 'cut', from = ['a'], to = ['s1'] }}, {{ at = '9s', for = '6s', fault = 'crash', node = 'a' }}]"
    ));
    assert!(report.measures.get("failover").as_f64().is_some_and(|seconds| seconds < 3.0), "{report}");
}

#[test]
fn the_first_primary_may_be_left_out_of_the_recovery() {
    let report = played(&format!(
        "{PAIR}{WATCHED}\nrecovery.without = ['a']\nfault = [{{ at = '1s', for = '5s', fault = 'crash', node = 'a' }}]"
    ));
    assert!(report.passed(), "{report}");
}

#[test]
fn a_primary_that_was_down_did_not_go_on_acknowledging() {
    let report = played(&format!(
        "compatible = 'redis'\n{PAIR}{WATCHED}
         fault = [{{ at = '2s', for = '30s', fault = 'crash', node = 'a' }}, {{ at = '10s', for = '10s', fault = 'crash', node = 'b' }}]"
    ));
    assert!(report.story.contains("b was promoted") && !report.story.contains("went on"), "{}", report.story);
}

/// The primary counts from one again until its replica brings the dataset back, so the same counts are acknowledged twice.
#[test]
fn of_two_increments_with_one_count_the_one_on_which_others_have_built_has_survived() {
    let text = r#"
clients = [{ work = { kind = "counters", keys = 1, rate = 10, reads = 0, write_to = ["a"], proxy = true, timeout = "200ms" } }]
fault = [
  { at = "3s", for = "100ms", fault = "power-loss", node = "a", empty_disk = true },
  { at = "3s", for = "2s", fault = "pause", node = "b" },
]
faults.duration = "8s"
"#;
    let report = played(&format!("{PAIR}{text}"));
    assert!(value(&report, "lost-writes") >= 10.0, "{report}");
    assert_eq!(value(&report, "oldest-lost-write"), 0.0, "only writes after the fault are lost\n{report}");
}
