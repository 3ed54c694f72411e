//! The figures of a small run, worked out by hand from its trace.

use squall_scenarios::{Amount, RunOptions, Scenario, SquallRules, play};
use squall_sim::{Nanos, Span};

/// One client sends a request every 100 ms, which takes 1 ms each way. For a second it cannot reach the node.
const SMALL: &str = r#"
[[node]]
name = "a"
[links]
latency = "1ms"
[[clients]]
name = "w"
work = { rate = 10, timeout = "300ms" }
[[fault]]
at = "1s"
for = "1s"
fault = "partition"
left = ["a"]
right = ["w1"]
[faults]
duration = "3s"
"#;

/// The trace of seed 1, in microseconds:
///
/// ```text
///    6000 * chaos begins                 the times of the scenario count from here
///   15856 w1 op 1 Append                 19856 ok: 4 ms, of which 2 ms open the connection
///  115856 w1 op 2 Append                 117856 ok: 2 ms, and so on until op 10
/// 1006000 * begin Partition
/// 1015856 w1 op 11 Append                1315856 unknown: timeout
/// 1315856 w1 op 12 Append                refused: no connection in time; also op 13 and op 14
/// 2006000 a heal to w1
/// 2215856 w1 op 15 Append                2219856 ok: 4 ms for a new connection
/// 2315856 w1 op 16 Append                2317856 ok, and so on until op 23
/// ```
#[test]
fn every_figure_is_that_of_the_trace() {
    let scenario =
        Scenario::read("small.toml", SMALL, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    let report = play("small", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("a report");
    assert!(report.passed(), "{report}");
    let millis = |millis| Amount::Time(Nanos::from_millis(millis));
    let expected = [
        // Ops 1 to 10 and 15 to 23.
        ("acknowledged-writes", Amount::Count(19)),
        ("unknown-operations", Amount::Count(1)),
        ("refused-operations", Amount::Count(3)),
        ("lost-writes", Amount::Count(0)),
        // From the start of op 11 until op 15 was answered: 2219856 - 1015856.
        ("longest-outage", millis(1_204)),
        // All nodes agree all the time, and the first request after the partition takes 4 ms.
        ("recovery", millis(4)),
        ("latency-p50-before", millis(2)),
        ("latency-p99-before", millis(4)),
        // Op 11 has timed out, so this is a lower bound.
        ("latency-p99-during", millis(300)),
        ("latency-p50-after", millis(2)),
        // Nobody took the place of a primary.
        ("failover", Amount::Never),
        ("promotions", Amount::Count(0)),
        ("peak-lag", millis(0)),
        ("unfinished-orders", Amount::Count(0)),
    ];
    for (measure, amount) in expected {
        assert_eq!(report.measures.get(measure), amount, "{measure}\n{report}");
    }
}

/// Clients hold their locks for six seconds. That is no outage, and a lock that another client holds is no refusal.
#[test]
fn locks_that_are_held_are_no_outage() {
    let text = "[[node]]\nname = \"a\"\n[[clients]]\ncount = 4\n\
                work = { kind = \"locks\", rate = 10, keys = 1, lease = \"12s\" }\n[faults]\nduration = \"20s\"\n";
    let scenario = Scenario::read("locks.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"));
    let report = play("locks", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("a report");
    assert_eq!(report.measures.get("refused-operations"), Amount::Count(0), "{report}");
    assert!(report.measures.get("longest-outage").number() < Some(Span::from_millis(10).0.0), "{report}");
}

#[test]
fn a_limit_in_another_unit_is_refused() {
    let refusal = |measure: &str, limit: &str| {
        let text = format!("{SMALL}[[expect]]\nmeasure = \"{measure}\"\nat_most = {limit}\n");
        Scenario::read("small.toml", &text, &SquallRules).err().map(|error| error.to_string())
    };
    assert!(refusal("lost-writes", "\"3s\"").is_some_and(|refusal| refusal.contains("a count, such as 3")));
    assert!(
        refusal("lost-window", "3").is_some_and(|refusal| refusal.contains("a duration, such as \"3s\""))
    );
    assert!(refusal("peak-lag-bytes", "\"3s\"").is_some_and(|refusal| refusal.contains("a size")));
    let accepted =
        [("lost-writes", "3"), ("lost-window", "\"3s\""), ("lost-window", "0"), ("peak-lag-bytes", "9")];
    assert!(accepted.into_iter().all(|(measure, limit)| refusal(measure, limit).is_none()));
}

#[test]
fn independent_primaries_are_judged_alone() {
    let read = |clients: &str| {
        let text = format!(
            r#"node = [{{ name = "a" }}, {{ name = "b" }}, {{ name = "c", replica_of = "b" }}]
            server = {{ save = "", repl-diskless-sync-delay = 0 }}
            clients = [{clients}]
            fault = [{{ at = "1s", for = "1s", fault = "crash", node = "a" }}]"#
        );
        Scenario::read("two.toml", &text, &SquallRules).map_err(|error| error.to_string())
    };
    let at = |kind: &str| {
        let group = |node| {
            format!(
                r#"{{ name = "at-{node}", work = {{ kind = "{kind}", rate = 10, write_to = ["{node}"] }} }}"#
            )
        };
        format!("{}, {}", group("a"), group("b"))
    };
    let scenario = read(&at("appends")).unwrap_or_else(|error| panic!("{error}"));
    let report = play("two", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).expect("a report");
    assert!(report.passed(), "{report}");
    // The writes of the first second at a, which keeps nothing on disk, and none of b's.
    assert_eq!(report.measures.get("lost-writes"), Amount::Count(10), "{report}");
    assert!(read("{}").is_err_and(|refusal| refusal.contains("independent primaries")));
    assert!(read(&at("counters")).is_err_and(|refusal| refusal.contains("its own `database`")));
}
