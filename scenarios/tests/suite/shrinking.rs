//! Failing scenarios are reduced to what matters.

use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::shrink::{Shrunk, Unshrinkable, failure_of, shrink};
use squall_scenarios::{Scenario, SquallRules};

/// Two nodes and one client suffice to lose writes that a primary acknowledged while it was cut off. The third
/// node, the readers, the slow links, the slow disk and the wrong clock are irrelevant.
const CROWDED: &str = r#"
title = "a promotion loses writes, among much else"
[server]
repl-timeout = 5
repl-diskless-sync-delay = 0
repl-ping-replica-period = 2
[[node]]
name = "a"
[[node]]
name = "b"
replica_of = "a"
[[node]]
name = "c"
replica_of = "a"
[links]
latency = { median = "400us", sigma = 0.4 }
short = 0.05
[[clients]]
name = "w"
count = 4
work = { kind = "appends", rate = 16, write_to = ["a"] }
[[clients]]
name = "r"
count = 2
work = { kind = "registers", rate = 10, reads = 0.5, write_to = ["a", "b"], read_from = ["c"] }
[[fault]]
at = "500ms"
for = "1s"
fault = "clock-jump"
node = "b"
by_ms = 3000
[[fault]]
at = "1s"
for = "6s"
fault = "partition"
left = ["b"]
right = ["a", "c"]
[[fault]]
at = "2s"
for = "2s"
fault = "disk"
node = "c"
state = { latency = "5ms" }
[[fault]]
at = "3s"
for = "1s"
fault = "link"
from = ["c"]
to = ["*"]
change = { latency = "20ms" }
[[operator]]
at = "3s"
do = "promote"
node = "b"
[[operator]]
at = "8s"
do = "replicate"
node = "a"
of = "b"
[[operator]]
at = "8s"
do = "replicate"
node = "c"
of = "b"
[faults]
duration = "10s"
[recovery]
within = "60s"
[[expect]]
measure = "lost-writes"
at_most = 0
[[expect]]
measure = "acknowledged-writes"
at_least = 1
"#;

/// The reduced scenario and its file, which fails like the original.
fn shrunk(crowded: &str, failure: &str) -> (Shrunk, String) {
    let scenario = Scenario::read("crowded.toml", crowded, &SquallRules).unwrap();
    let shrunk = shrink(&scenario, 1, &StopSignal::default(), |_, _| {}).unwrap();
    let text = shrunk.to_toml("crowded.toml", 1);
    let again = Scenario::read("shrunk.toml", &text, &SquallRules).unwrap();
    let failed = failure_of(&again, 1).expect("what was written down fails, too");
    assert!(failed.texts[0].starts_with(failure), "{:?}\n{text}", failed.texts);
    (shrunk, text)
}

#[test]
fn only_relevant_parts_remain() {
    let (shrunk, text) = shrunk(CROWDED, "lost-writes is");
    assert_eq!((shrunk.before.nodes, shrunk.before.faults, shrunk.before.clients), (3, 4, 6));
    assert_eq!((shrunk.after.nodes, shrunk.after.clients), (2, 1), "{text}");
    // A promotion loses writes without a partition, too, but for another reason.
    assert!(shrunk.after.faults == 1 && text.contains("fault = \"partition\""), "{text}");
    let lasting = shrunk.scenario.faults[0].get_ref().lasting.expect("it has a length");
    assert!(lasting.0.as_millis() >= 100, "{text}");
    assert!(shrunk.after.operations < shrunk.before.operations / 10, "{text}");
    // The title and the story tell of what is left.
    assert!(shrunk.scenario.title.starts_with("lost-writes is"), "{text}");
    assert!(shrunk.scenario.about.contains("order: promote b") && !text.contains("much else"), "{text}");
    assert!(!text.contains("repl-timeout") && !text.contains("clock-jump"), "{text}");
}

/// Promoting a replica needs three primaries, one of which fails, with one replica each.
const CROWDED_CLUSTER: &str = r#"
title = "a primary dies, among much else"
[cluster]
primaries = 4
replicas = 2
spares = 1
[server]
cluster-node-timeout = 1000
repl-diskless-sync-delay = 0
[[clients]]
name = "w"
count = 3
work = { kind = "appends", rate = 10, timeout = "500ms" }
[[fault]]
at = "500ms"
for = "1s"
fault = "pause"
node = "primary of shard 4"
[[fault]]
at = "500ms"
fault = "crash"
node = "primary of shard 1"
[[fault]]
at = "1s"
for = "500ms"
fault = "link"
from = ["a2"]
to = ["c4", "b3"]
change = { latency = "5ms" }
[[operator]]
at = "1s"
do = "reshard"
from = "primary of shard 2"
to = "primary of shard 3"
slots = [4096, 4097]
[faults]
duration = "4s"
[recovery]
within = "30s"
[[expect]]
measure = "promotions"
at_most = 0
"#;

#[test]
fn irrelevant_parts_of_a_cluster_are_removed() {
    let (shrunk, text) = shrunk(CROWDED_CLUSTER, "promotions is");
    let spec = shrunk.scenario.cluster.expect("it is still a cluster");
    assert_eq!((shrunk.before.nodes, shrunk.before.faults, shrunk.before.orders), (13, 3, 1));
    assert_eq!((spec.primaries, spec.replicas, spec.spares), (3, 1, 0), "{text}");
    assert_eq!((shrunk.after.clients, shrunk.after.faults, shrunk.after.orders), (0, 1, 0), "{text}");
}

const LATE_RESTORE: &str = r#"
title = "a late restore undoes the writes since the backup"
node = [{ name = "a" }]
server = { appendonly = true }
clients = [{ name = "w", work = { kind = "appends", rate = 4, write_to = ["a"] } }]
backup = [{ at = "12s", do = "back-up", node = "a" }, { at = "18s", do = "restore", node = "a" }]
faults = { duration = "20s" }
expect = [{ measure = "lost-writes", at_most = 0 }]
"#;

#[test]
fn backups_and_restores_are_moved_earlier() {
    let (shrunk, text) = shrunk(LATE_RESTORE, "lost-writes is");
    let seconds: Vec<u64> =
        shrunk.scenario.backups.iter().map(|step| step.get_ref().at.0.as_secs()).collect();
    assert!(matches!(seconds[..], [backup, restore] if backup < 12 && restore < 18), "{text}");
}

/// WAIT confirms writes that only `c` has, and then `b` is promoted.
const PROTECTED: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }, { name = "c", replica_of = "a" }]
server = { min-replicas-to-write = 1, hz = 20 }
clients = [{ work = { kind = "appends", rate = 10, wait = { replicas = 1, within = "200ms" } } }]
fault = [{ at = "1s", for = "2s", fault = "partition", left = ["b"], right = ["a", "c"] }]
operator = [
    { at = "500ms", do = "send", node = "a", words = ["SAVE"] },
    { at = "500ms", do = "send", node = "a", words = ["PING"] },
    { at = "3s", do = "promote", node = "b" },
    { at = "3s", do = "replicate", node = "a", of = "b" },
    { at = "3s", do = "replicate", node = "c", of = "b" },
]
faults = { duration = "4s" }
expect = [{ measure = "lost-writes", at_most = 0 }]
"#;

#[test]
fn the_protections_that_a_failure_has_overcome_remain() {
    let (shrunk, text) = shrunk(PROTECTED, "lost-writes is");
    assert!(shrunk.scenario.clients[0].get_ref().work.wait.is_some(), "{text}");
    assert!(text.contains("min-replicas-to-write") && text.contains("SAVE"), "{text}");
    assert!(!text.contains("hz") && !text.contains("PING"), "{text}");
}

#[test]
fn random_faults_shrink_to_those_that_matter() {
    let random = r#"
        node = [{ name = "a" }, { name = "b" }, { name = "c" }]
        group = true
        random_faults = { kinds = ["crash", "slow-link"], targets = ["primary"], every = "3s", steps = 4 }
        expect = [{ measure = "promotions", at_most = 0 }]"#;
    let (shrunk, text) = shrunk(random, "promotions is");
    assert_eq!((shrunk.before.faults, shrunk.after.faults), (4, 1), "{text}");
    assert!(!text.contains("random_faults"), "{text}");
}

#[test]
fn a_passing_scenario_is_not_reduced() {
    let passes = CROWDED.replace("at_most = 0", "at_least = 0");
    let scenario = Scenario::read("crowded.toml", &passes, &SquallRules).unwrap();
    assert_eq!(shrink(&scenario, 1, &StopSignal::default(), |_, _| {}).err(), Some(Unshrinkable::Passes));
}
