//! Runs every workload against a small group of servers: operations succeed, the checkers evaluate them, and report
//! no violation. Also checks the latency between zones.

use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};
use squall_sim::WorkloadKind;

/// Two nodes, and clients that run `work` for three seconds.
fn played(work: &str, more: &str) -> Report {
    let text = format!(
        "title = \"clients at work\"\n\
         [[node]]\nname = \"a\"\n[[node]]\nname = \"b\"\nreplica_of = \"a\"\n\
         [[clients]]\nname = \"w\"\ncount = 3\nwork = {{ rate = 50, write_to = [\"a\"], {work} }}\n{more}\n\
         [faults]\nduration = \"3s\"\n[recovery]\nwithin = \"20s\"\n\
         [server]\nrepl-diskless-sync-delay = 0\nmemcached-port = 11211\n"
    );
    let scenario = Scenario::read("workloads.toml", &text, &SquallRules)
        .unwrap_or_else(|error| panic!("{error}\n{text}"));
    let options = RunOptions { seed: 3, ..RunOptions::default() };
    play("workloads", &scenario, options).unwrap_or_else(|failure| panic!("{failure}"))
}

fn counted(report: &Report, measure: &str) -> u64 {
    match report.measures.get(measure) {
        Amount::Count(count) => count,
        other => panic!("{measure} is {other}"),
    }
}

#[test]
fn every_workload_runs_without_violations() {
    for &kind in WorkloadKind::ALL {
        let name = kind.name_and_meaning().0;
        let only_writes = kind.is_append_only()
            || kind.is_pubsub()
            || kind.is_locking()
            || matches!(
                kind,
                WorkloadKind::RateLimits
                    | WorkloadKind::MixedCommands
                    | WorkloadKind::Races
                    | WorkloadKind::EditRaces
                    | WorkloadKind::Promises
                    | WorkloadKind::Caches
                    | WorkloadKind::Sessions
                    | WorkloadKind::Namesakes
                    | WorkloadKind::Successors
                    | WorkloadKind::MergedValues
                    | WorkloadKind::Members
                    | WorkloadKind::Queries
                    | WorkloadKind::CompareAndSwap
            );
        let reads = if only_writes { "0.0" } else { "0.5" };
        let report = played(&format!("kind = \"{name}\", keys = 4, reads = {reads}"), "");
        assert!(report.passed(), "{name}: {report}");
        assert!(report.operations > 100 || kind.is_locking(), "{name}: {report}");
        let never = [
            "lost-writes",
            "resurrected-writes",
            "stale-reads",
            "non-monotonic-reads",
            "read-your-writes-violations",
            "atomicity-violations",
            "mutual-exclusion-violations",
            "fenced-writes",
            "fencing-violations",
            "rate-limit-violations",
            "non-linearizable-keys",
            "undecided-keys",
            "repeated-deliveries",
            "missing-deliveries",
            "repeated-messages",
            "reordered-messages",
            "missed-messages",
            "impossible-offsets",
            "memory-limit-violations",
            "unknown-operations",
            "wrong-query-results",
            "dependency-cycles",
            "transaction-anomalies",
        ];
        for measure in never {
            assert_eq!(counted(&report, measure), 0, "{name}: {measure}\n{report}");
        }
        let deliveries = counted(&report, "deliveries");
        assert_eq!(deliveries > 50, kind.is_consumed(), "{name}: {deliveries} deliveries");
        // Three clients publish fifty messages per second to four channels. Each of three subscribers receives all
        // channels, or one.
        let heard = counted(&report, "received-messages");
        let expected = match kind {
            WorkloadKind::Channels => 1_000..=1_400,
            WorkloadKind::ShardChannels => 250..=350,
            // Each write has three events, but the last keys outlive the run.
            WorkloadKind::KeyspaceEvents => 3_000..=4_200,
            _ => 0..=0,
        };
        assert!(expected.contains(&heard), "{name}: {heard} messages");
    }
}

/// In a closed loop, a client at a distance of fifty milliseconds runs ten operations per second.
#[test]
fn the_latency_between_zones_is_that_of_the_route() {
    let places = "[[zone]]\nname = \"oslo\"\nmachines = [\"w1\", \"w2\", \"w3\"]\n\
                  [[zone]]\nname = \"rome\"\nmachines = [\"a\", \"b\"]\n\
                  [[route]]\nbetween = [\"oslo\", \"rome\"]\nlink = { latency = \"50ms\" }";
    let (near, far) = (played("kind = \"appends\"", ""), played("kind = \"appends\"", places));
    assert!(counted(&near, "acknowledged-writes") > 400);
    let written = counted(&far, "acknowledged-writes");
    assert!((80..=100).contains(&written), "three clients, ten a second, three seconds: {written}");
    let apart =
        "[[fault]]\nat = \"1s\"\nfor = \"10s\"\nfault = \"partition\"\nleft = [\"oslo\"]\nright = [\"rome\"]";
    let cut_off =
        counted(&played("kind = \"appends\"", &format!("{places}\n{apart}")), "acknowledged-writes");
    assert!((20..=60).contains(&cut_off), "a fault may name a zone: {cut_off}");
}
