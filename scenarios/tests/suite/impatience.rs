//! Impatient clients in every set-up, and the checker of liveness.

use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};

use crate::told::plays;

stories! {
    group_answers_a_stream: "group-answers-a-stream",
    half_close_behind_a_slow_read: "half-close-behind-a-slow-read",
    replica_falls_behind: "replica-falls-behind",
    full_sync_loop: "full-sync-loop",
    retry_storm: "retry-storm",
}

const SINGLE: &str = "node = [{ name = 'a' }]";
const GROUP: &str = "group = true\nnode = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]";
const SENTINEL: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]\nsentinel = [{}]";
const CLUSTER: &str = "cluster = { primaries = 3 }";
const SITES: &str = "site = [{ name = 'fra', nodes = ['a'] }, { name = 'nyc', nodes = ['b'] }]";

/// Each workload is that of one client.
fn text_of(setup: &str, workloads: &[String]) -> String {
    let groups =
        workloads.iter().zip('k'..).map(|(work, name)| format!("{{ name = '{name}', work = {{ {work} }} }}"));
    let clients = groups.collect::<Vec<_>>().join(", ");
    format!("links.latency = '2ms'\nserver.repl-diskless-sync-delay = 0\n{setup}\nclients = [{clients}]")
}

fn report_of(setup: &str, workloads: &[String]) -> Report {
    let text = text_of(setup, workloads);
    let scenario =
        Scenario::read("impatience", &text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"));
    let options = RunOptions { seed: 1, ..RunOptions::default() };
    play("impatience", &scenario, options).unwrap_or_else(|failure| panic!("{failure}"))
}

fn played(setup: &str, workloads: &[String]) -> Report {
    let report = report_of(setup, workloads);
    assert!(report.passed(), "{report}\n{}", text_of(setup, workloads));
    report
}

fn value(report: &Report, measure: &str) -> f64 {
    report.measures.get(measure).as_f64().unwrap_or_else(|| panic!("{measure} has no value in\n{report}"))
}

fn all_kinds_of_clients(more: &str) -> [String; 5] {
    [
        "kind = 'counters', reads = 0.5, keys = 3, rate = 400, in_flight = 200",
        "kind = 'registers', reads = 0.5, keys = 3, rate = 200, in_flight = 100, batch = 50",
        "kind = 'list-append', rate = 100, in_flight = 8, batch = 4, pool = true",
        "kind = 'lists', rate = 50, in_flight = 10, batch = 5, half_close = true",
        "kind = 'appends', in_flight = 9, retries = 2, backoff = { first = '50ms', max = '1s' }, preceded_by = ['GET', '{key}']",
    ]
    .map(|work| format!("{work}{more}"))
}

fn assert_no_anomaly(report: &Report) {
    assert!(report.is_clean(), "{report}");
    for measure in
        ["non-linearizable-keys", "reordered-requests", "non-monotonic-reads", "read-your-writes-violations"]
    {
        assert_eq!(value(report, measure), 0.0, "{measure} in\n{report}");
    }
}

#[test]
fn only_a_site_at_its_limit_may_make_writes_wait_for_another_site() {
    let sites =
        "site = [{ name = 'fra', nodes = ['a'], latency = '400ms' }, { name = 'nyc', nodes = ['b'] }]";
    let writer = ["kind = 'lists', write_to = ['a'], value = '1kb', rate = 100, in_flight = 2".to_owned()];
    for (limit, is_reached) in [("16kb", true), ("16mb", false)] {
        let setup = format!("{sites}\nfaults.duration = '2s'\nserver.site-log-max-size = '{limit}'");
        let report = played(&setup, &writer);
        assert_eq!(value(&report, "late-replies"), 0.0, "{report}");
        assert_eq!(report.to_string().contains(" backpressure: "), is_reached, "{report}");
    }
}

#[test]
fn every_setup_serves_impatient_clients_in_time_and_in_order() {
    let setups =
        [(SINGLE, ""), (SENTINEL, ""), (GROUP, ""), (CLUSTER, ""), (CLUSTER, ", proxy = true"), (SITES, "")];
    for (setup, more) in setups {
        let mut workloads = all_kinds_of_clients(more).to_vec();
        if setup == SITES {
            workloads.push("kind = 'sets', in_flight = 5, write_to = ['nyc']".to_owned());
        }
        let report = played(&format!("{setup}\nfaults.duration = '1s'"), &workloads);
        assert_no_anomaly(&report);
        // A client that waited for each reply would manage at most 250 operations a second over these links.
        assert!(report.operations >= 750, "{report}");
        for measure in ["unknown-operations", "refused-operations", "unjudged-replies"] {
            assert_eq!(value(&report, measure), 0.0, "{measure} in\n{report}");
        }
    }
}

#[test]
fn the_checkers_accept_overlapping_operations_through_the_failover_of_a_group() {
    let fault = "fault = [{ at = '500ms', for = '1500ms', fault = 'isolate', nodes = ['a'] }]\nfaults.duration = '2s'";
    let report = played(&format!("{GROUP}\n{fault}"), &all_kinds_of_clients(", timeout = '300ms'"));
    assert_no_anomaly(&report);
    assert!(value(&report, "unknown-operations") > 50.0 && value(&report, "promotions") >= 1.0, "{report}");
}

#[test]
fn latency_counts_from_when_an_operation_was_due() {
    let fault = "fault = [{ at = '1s', for = '1s', fault = 'pause', node = 'a' }]\nfaults.duration = '3s'";
    let report =
        played(&format!("{SINGLE}\n{fault}"), &["rate = 50, in_flight = 2, timeout = '5s'".to_owned()]);
    // Only two operations were sent during the pause, but fifty were due, and the middle one has waited for half of it.
    assert!((0.5..0.6).contains(&value(&report, "latency-p50-during")), "{report}");
}

#[test]
fn a_spike_makes_replies_slow_but_not_late() {
    let spike = "kind = 'sets', rate = 3000, in_flight = 3000, from = '1s', until = '2s', timeout = '20s'";
    let setup = format!("{SINGLE}\ncpu_speed = 0.001\nfaults.duration = '3s'");
    let report = played(&setup, &[spike.to_owned(), "rate = 5, timeout = '20s'".to_owned()]);
    assert!(report.is_clean() && value(&report, "latency-p99-before") > 0.5, "{report}");
    assert_eq!(value(&report, "unjudged-replies"), 0.0);
}

#[test]
fn a_run_says_why_its_liveness_is_not_judged() {
    let report = played(
        &format!("{SINGLE}\nlinks.loss = 0.01\nfaults.duration = '1s'"),
        &["in_flight = 5".to_owned()],
    );
    assert_eq!(value(&report, "unjudged-replies"), report.operations as f64);
    assert!(report.to_string().contains("not judged late-replies, because links"), "{report}");
}

#[test]
fn settings_that_do_not_fit_together_are_refused() {
    let cases = [
        ("in_flight = 0", "in_flight is 0"),
        ("batch = 5", "batch is 5"),
        ("pool = true", "pool needs in_flight"),
        ("kind = 'locks', in_flight = 2", "do not work with locks"),
        ("half_close = true, wait = { replicas = 0, within = '1ms' }", "does not work with wait"),
        ("in_flight = 2, wait = { replicas = 0, within = '1ms' }", "a wait that is not pipelined"),
        ("backoff = { first = '1s', max = '2s' }", "retries must be at least 1"),
        ("from = '2s', until = '1s'", "until must be later"),
    ];
    for (work, complaint) in cases {
        let error =
            Scenario::read("impatience", &text_of(SINGLE, &[work.to_owned()]), &SquallRules).unwrap_err();
        assert!(error.message.contains(complaint), "{work}: {error}");
    }
}

#[test]
fn the_outage_of_a_client_ends_when_it_stops_asking() {
    let pause = "faults.duration = '8s'\nfault = [{ at = '1s', for = '1s', fault = 'pause', node = 'a' }]";
    let workloads = ["kind = 'appends'", "kind = 'counters', timeout = '100ms', until = '1500ms'"];
    let report = played(&format!("{SINGLE}\n{pause}"), &workloads.map(str::to_owned));
    let outage = value(&report, "longest-outage");
    assert!((0.9..1.2).contains(&outage), "{outage} in\n{report}");
}

#[test]
fn a_preceding_command_that_the_server_refuses_fails_the_run() {
    for (words, error) in
        [("'KEYZ', '*'", "ERR unknown"), ("'KEYS'", "ERR wrong"), ("'LLEN', '{key}'", "WRONGTYPE")]
    {
        let workloads =
            [format!("kind = 'appends', preceded_by = [{words}]"), "kind = 'counters'".to_owned()];
        let report = report_of(&format!("{SINGLE}\nfaults.duration = '1s'"), &workloads);
        assert!(!report.passed(), "{report}");
        assert!(report.to_string().contains(&format!("of the clients `k` has failed: {error}")), "{report}");
    }
}

#[test]
fn replies_behind_a_blocking_command_are_not_judged() {
    for (words, blocks) in [
        ("'BLPOP', 'none', '0.5'", true),
        ("'CLIENT', 'PAUSE', '300'", true),
        ("'XREAD', 'BLOCK', '500', 'STREAMS', 'none', '0'", true),
        ("'XREAD', 'STREAMS', 'none', '0'", false),
    ] {
        let workloads =
            [format!("kind = 'appends', preceded_by = [{words}]"), "kind = 'counters'".to_owned()];
        let report = played(&format!("{SINGLE}\nfaults.duration = '1s'"), &workloads);
        // A pause holds up the other client too, so no reply is left to judge.
        let late = if words.contains("PAUSE") { Amount::NotJudged } else { Amount::Count(0) };
        assert_eq!(report.measures.get("late-replies"), late, "{report}");
        assert_eq!(report.to_string().contains("preceded_by"), blocks, "{report}");
    }
}

/// The script has 200 slices, which take longer than the bound of a reply at an idle node.
#[test]
fn a_long_script_counts_as_computing_even_without_cpu_speed() {
    let work = "rate = 2, until = '500ms', preceded_by = ['EVAL', 'for i = 1, 2e7 do end', '0']";
    let workloads = [work, "kind = 'counters'"].map(str::to_owned);
    let report = played(&format!("{SINGLE}\nfaults.duration = '1s'"), &workloads);
    assert!(value(&report, "longest-outage") > 0.19, "{report}");
    assert_eq!(value(&report, "late-replies"), 0.0, "{report}");
}

#[test]
fn a_disk_stays_stalled_when_another_of_its_faults_ends() {
    // The stall lasts from 2 s to 6 s. The other fault ends at 3 s, and begins before or during the stall.
    for (times, outage) in [("at = '1s', for = '2s'", 4.0), ("at = '2500ms', for = '500ms'", 3.0)] {
        let setup = format!(
            "{SINGLE}
             server.appendonly = true
             server.appendfsync = 'always'
             faults.duration = '7s'
             fault = [
                 {{ at = '2s', for = '4s', fault = 'disk', node = 'a', state.stalled = true }},
                 {{ {times}, fault = 'disk', node = 'a', state.latency = '1ms' }},
             ]"
        );
        let report = played(&setup, &["kind = 'appends', rate = 20".to_owned()]);
        assert!((value(&report, "longest-outage") - outage).abs() < 0.2, "{report}");
    }
}

#[test]
fn replies_are_judged_again_after_the_backup_of_a_cluster() {
    let backup = "backup = [{ at = '1s', do = 'back-up-cluster', node = 'a1' }]\nfaults.duration = '12s'";
    let report = played(&format!("{CLUSTER}\n{backup}"), &["rate = 10, in_flight = 2".to_owned()]);
    // The backup and the recovery from it take about five seconds.
    assert!((30.0..70.0).contains(&value(&report, "unjudged-replies")), "{report}");
    assert_eq!(value(&report, "late-replies"), 0.0, "{report}");
}

#[test]
fn a_bulk_load_may_wait_for_the_window_of_a_distant_proxy() {
    let setup = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]
                 zone = [{ name = 'x', machines = ['a'] }, { name = 'y', machines = ['b'] }]
                 route = [{ between = ['x', 'y'], link.latency = '10ms' }]
                 faults.duration = '3s'";
    let load = "kind = 'counters', rate = 5000, in_flight = 5000, batch = 5000, until = '1s', timeout = '9s', \
                proxy = true, write_to = ['b']";
    let report = played(setup, &[load, "kind = 'appends'"].map(str::to_owned));
    // Forty windows take a round trip of 20 ms each.
    assert!(value(&report, "longest-outage") > 0.7, "{report}");
    assert_eq!(value(&report, "late-replies"), 0.0, "{report}");
}
