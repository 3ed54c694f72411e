//! `compatible`: what the imitation of Redis and Valkey does as they do, and what a run says where it does not.

use squall_scenarios::report::differences::KINDS;
use squall_scenarios::report::ignored_settings::ignored_settings;
use squall_scenarios::{Report, RunOptions, Scenario, SquallRules, play};

const PAIR: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]";

fn read(text: &str) -> Scenario {
    Scenario::read("test.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn played(text: &str) -> Report {
    play("test", &read(text), RunOptions { seed: 1, ..RunOptions::default() }).expect("nothing panics")
}

fn value(report: &Report, measure: &str) -> f64 {
    report.measures.get(measure).as_f64().unwrap_or_else(|| panic!("{measure} has no value\n{report}"))
}

/// An empty replica needs four seconds for its dataset. Meanwhile, a client writes 900 kb.
fn full_syncs(compatible: &str, limit: &str, settings: &str) -> f64 {
    let text = format!(
        "compatible = '{compatible}'
        {PAIR}
        zone = [{{ name = 'x', machines = ['a'] }}, {{ name = 'y', machines = ['b'] }}]
        route = [{{ between = ['x', 'y'], link = {{ bandwidth = '8mbit', window = '32kb' }} }}]
        fault = [{{ at = '0s', for = '2s', fault = 'power-loss', node = 'b', empty_disk = true }}]
        faults.duration = '10s'
        [[clients]]
        name = 'dataset'
        work = {{ kind = 'lists', rate = 250, in_flight = 25, batch = 25, value = '16kb', write_to = ['a'], until = '1s' }}
        [[clients]]
        name = 'load'
        work = {{ kind = 'registers', rate = 7, in_flight = 100, keys = 10, value = '32kb', write_to = ['a'], until = '10s' }}
        [[clients]]
        name = 'probe'
        work = {{ rate = 1, write_to = ['a'] }}
        [server]
        rdbcompression = false
        repl-backlog-size = '64kb'
        repl-diskless-sync-delay = 0
        client-output-buffer-limit = 'replica {limit} 0 0'
        {settings}"
    );
    value(&played(&text), "full-resyncs")
}

#[test]
#[ignore = "slow"]
fn a_separate_channel_ends_a_loop_of_full_syncs_if_both_buffers_hold_the_stream() {
    let dual = "dual-channel-replication-enabled = true";
    for (compatible, limit, settings, loops) in [
        // The replica's buffer has a megabyte at least.
        ("redis", "200kb", "", false),
        ("redis", "200kb", "repl-rdb-channel = false", true),
        ("valkey", "600kb", "", true),
        ("valkey", "600kb", dual, false),
        ("valkey", "200kb", dual, true),
    ] {
        let count = full_syncs(compatible, limit, settings);
        assert_eq!(count > 1.0, loops, "{compatible}, {limit}, {settings}: {count}");
    }
}

#[test]
fn a_separate_channel_spares_the_memory_of_the_primary_only_in_a_full_sync() {
    let peak = |fault: &str, has_channel: bool| {
        let report = played(&format!(
            "compatible = 'redis'
            node = [{{ name = 'a', keys = 1000 }}, {{ name = 'b', replica_of = 'a' }}]
            links.window = '16kb'
            clients = [{{ work = {{ kind = 'registers', rate = 10, reads = 0, keys = 1, value = '32kb', write_to = ['a'] }} }}]
            fault = [{{ node = 'b', {fault} }}]
            [server]
            repl-backlog-size = '64kb'
            repl-diskless-sync-delay = 0
            rdb-key-save-delay = 4000
            repl-rdb-channel = {has_channel}"
        ));
        value(&report, "peak-buffers")
    };
    let sync = "at = '1s', for = '100ms', fault = 'power-loss', empty_disk = true";
    assert!(peak(sync, true) < 200e3);
    assert!(peak(sync, false) > 600e3);
    // The first sync is over, although no write has followed it yet.
    assert!(peak("at = '0s', for = '4s', fault = 'pause'", true) > 600e3);
}

#[test]
fn a_restart_keeps_the_position_of_a_snapshot_but_not_that_of_a_log() {
    for (compatible, has_log, full_syncs) in
        [("squall", true, 0.0), ("redis", true, 1.0), ("squall", false, 1.0), ("redis", false, 0.0)]
    {
        let report = played(&format!(
            "compatible = '{compatible}'
            {PAIR}
            server = {{ save = '', appendonly = {has_log}, repl-diskless-sync-delay = 0 }}
            clients = [{{ work = {{ rate = 5, write_to = ['a'] }} }}]
            fault = [{{ at = '2s', for = '1s', node = 'b', fault = 'crash' }}]"
        ));
        assert_eq!(value(&report, "full-resyncs"), full_syncs, "{compatible}, {has_log}\n{report}");
    }
}

#[test]
#[ignore = "slow"]
fn a_long_command_causes_a_failover() {
    for (compatible, promotions) in [("squall", 0.0), ("redis", 1.0)] {
        let report = played(&format!(
            "compatible = '{compatible}'
            cpu_speed = 0.02
            cluster = {{ primaries = 3, replicas = 1 }}
            server = {{ cluster-node-timeout = 2000, repl-diskless-sync-delay = 0 }}
            clients = [{{ work = {{ rate = 2, slots = [0, 5000] }} }}]
            faults.duration = '11s'
            operator = [
              {{ at = '1s', do = 'send-once', node = 'a1', words = ['SETRANGE', '{{b}}text', '8500', 'x'] }},
              {{ at = '2s', do = 'send-once', node = 'a1', words = ['LCS', '{{b}}text', '{{b}}text', 'LEN'] }},
            ]"
        ));
        assert_eq!(value(&report, "promotions"), promotions, "{report}");
        if promotions > 0.0 {
            // No fault is injected, so the time counts from the stall. Detecting that takes a node timeout at least.
            assert!((2.0..9.0).contains(&value(&report, "failover")), "{report}");
        }
    }
}

#[test]
fn del_frees_a_large_value_at_once_where_the_real_server_does() {
    // The script fails if the value still waits to be freed, and an order is repeated until it succeeds.
    let leaves_work = |compatible: &str, command: &str| {
        let script = format!(
            "for i = 1, 9000 do redis.call('SADD', 's', 'm' .. i) end redis.call('{command}', 's') \
             assert(redis.call('INFO', 'memory'):find('lazyfree_pending_objects:0'))"
        );
        let report = played(&format!(
            "compatible = '{compatible}'
            node = [{{ name = 'a' }}]
            clients = [{{ work.rate = 2 }}]
            faults.duration = '1s'
            recovery.within = '1s'
            operator = [{{ at = '0s', do = 'send', node = 'a', words = ['EVAL', \"{script}\", '0'] }}]"
        ));
        report.to_json(None)["unfinished_orders"] != serde_json::json!([])
    };
    assert!(!leaves_work("redis", "DEL"));
    assert!(leaves_work("redis", "UNLINK"));
    assert!(leaves_work("valkey", "DEL"));
}

#[test]
fn a_run_names_the_release_and_only_the_differences_that_it_has_met() {
    let cluster = |compatible: &str, lasting: &str| {
        played(&format!(
            "compatible = '{compatible}'
            cluster = {{ primaries = 3, replicas = 1 }}
            server = {{ cluster-node-timeout = 1000, repl-diskless-sync-delay = 0 }}
            clients = [{{ work = {{ rate = 2, slots = [0, 99] }} }}]
            fault = [{{ at = '1s', for = '{lasting}', fault = 'crash', node = 'a1' }}]"
        ))
    };
    let is_named = |report: &Report| names(report, "restarted-primary");
    let early = cluster("redis-8.10", "100ms");
    assert!(is_named(&early), "{early}");
    assert!(early.to_string().contains("before it was replaced; Redis 8.10 would not"), "{early}");
    assert_eq!(early.to_json(None)["imitates"], "Redis 8.10");
    assert!(!is_named(&cluster("redis", "6s")));
    assert!(cluster("squall", "100ms").differences.is_empty());
}

fn names(report: &Report, kind: &str) -> bool {
    report.differences.iter().any(|difference| difference.name == kind)
}

/// A shard that fails over, back, and at `third` over again. The node timeout is a second and a half.
pub(crate) fn three_failovers(third: &str) -> String {
    format!(
        "cluster = {{ primaries = 3, replicas = 1 }}
        server = {{ cluster-node-timeout = 1500, repl-diskless-sync-delay = 0 }}
        clients = [{{ work = {{ rate = 5, slots = [0, 99] }} }}]
        faults.duration = '11s'
        operator = [
          {{ at = '1s', do = 'failover', node = 'b1' }},
          {{ at = '2s', do = 'failover', node = 'a1' }},
          {{ at = '{third}', do = 'failover', node = 'b1' }},
        ]"
    )
}

#[test]
fn a_second_candidacy_is_named_while_redis_would_remember_the_first() {
    let report = |compatible: &str, third: &str| {
        played(&format!("compatible = '{compatible}'\n{}", three_failovers(third)))
    };
    let soon = report("redis", "3s");
    assert!(names(&soon, "remembered-election"), "{soon}");
    assert!(
        soon.to_string().contains("longest-outage, failover, recovery; `--server redis-server`"),
        "{soon}"
    );
    for other in [report("redis", "8s"), report("valkey", "3s")] {
        assert!(other.differences.is_empty(), "{other}");
    }
}

#[test]
fn a_change_of_role_is_named_if_it_bypasses_sentinels() {
    let promote = "do = 'promote', node = 'b'";
    let ask = "do = 'send', node = 's1', words = ['SENTINEL', 'FAILOVER', 'mymaster']";
    for (sentinels, order, is_named) in
        [("[{}]", promote, true), ("[{}]", ask, false), ("[]", promote, false)]
    {
        let report = played(&format!(
            "compatible = 'redis'
            {PAIR}
            sentinel = {sentinels}
            clients = [{{ work.rate = 1 }}]
            recovery.within = '1s'
            operator = [{{ at = '1s', {order} }}]"
        ));
        assert_eq!(names(&report, "bypassed-sentinels"), is_named, "{report}");
    }
}

#[test]
fn the_docs_list_every_difference() {
    let page = include_str!("../../../docs/testing/as-redis.md");
    for kind in KINDS {
        assert!(page.contains(&format!("| `{}` |", kind.name)), "{}", kind.name);
    }
}

#[test]
fn a_setting_is_ignored_unless_the_imitated_release_has_it() {
    let order =
        "operator = [{ at = '1s', do = 'send', node = 'a', words = ['CONFIG', 'SET', 'dynamic-hz', 'no'] }]";
    for (compatible, more, remedy) in [
        ("redis", "server.repl-rdb-channel = false", None),
        ("squall", "server.repl-rdb-channel = false", Some("compatible = \"redis\"")),
        ("redis", "server.dual-channel-replication-enabled = true", Some("compatible = \"valkey\"")),
        ("redis", "server.events-per-io-thread = 2", Some("--server")),
        ("redis", order, Some("--server")),
    ] {
        let rows = ignored_settings(&read(&format!("compatible = '{compatible}'\n{PAIR}\n{more}")));
        assert_eq!(rows.len(), usize::from(remedy.is_some()), "{more}: {rows:?}");
        assert!(rows.iter().zip(remedy).all(|(row, remedy)| row.contains(remedy)), "{rows:?}");
    }
}

/// The weekly run compares the whole catalogue.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[test]
#[ignore = "slow, and needs ptrace and Redis 8.10"]
fn scenarios_of_the_catalogue_end_as_on_the_real_server() {
    use crate::guests::{command, require, text};

    require("redis-server-8.10 --version");
    let names = ["backlog-overflow", "chained-replicas", "crashed-primary-needs-no-full-sync"];
    let mut check = command("python3", env!("CARGO_MANIFEST_DIR"));
    check.args(["../tests/imitation.py", env!("CARGO_BIN_EXE_squall")]).args(names);
    let said = text(&check.output().expect("Python is installed"));
    assert!(said.contains("   3 agrees"), "{said}");
}

#[test]
fn a_role_that_is_remembered_from_a_planned_failover_is_a_named_difference() {
    let found = squall_scenarios::catalog::load("successor-loses-its-disk").unwrap();
    let report = played(&format!("compatible = 'redis'\n{}", found.text));
    assert!(names(&report, "remembered-role"), "{report}");
}
