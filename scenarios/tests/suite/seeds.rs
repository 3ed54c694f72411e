//! Seeds: their ranges and shards, and the summary of a hunt.

use squall_clock::Nanos;
use squall_driver::{Probe, Probes};
use squall_runner::run::seeds::{Seeds, Shard};
use squall_runner::run::worker_pool::{StopSignal, run_parallel};
use squall_scenarios::Signature;
use squall_scenarios::hunt::{HuntSummary, SeedResult};

#[test]
fn shards_cover_a_range_without_overlap() {
    let seeds: Seeds = "5..23".parse().unwrap();
    let mut all: Vec<u64> = (0..4).flat_map(|index| seeds.in_shard(Shard { index, count: 4 })).collect();
    all.sort_unstable();
    assert_eq!(all, (5..=23).collect::<Vec<_>>());
    assert_eq!("1/4".parse::<Shard>().map(|shard| seeds.in_shard(shard).next()), Ok(Some(6)));
    assert_eq!(Seeds::only(7).in_shard(Shard { index: 3, count: 4 }).count(), 0);
    assert_eq!(seeds.in_shard(Shard { index: 0, count: u64::MAX }).count(), 1);
}

#[test]
fn invalid_ranges_and_shards_are_rejected() {
    assert!("9..3".parse::<Seeds>().unwrap_err().contains("backwards"));
    assert!("a..b".parse::<Seeds>().is_err() && "-1".parse::<Seeds>().is_err());
    assert!(
        "4/4".parse::<Shard>().is_err() && "1".parse::<Shard>().is_err() && "0/0".parse::<Shard>().is_err()
    );
}

fn result(seed: u64, probes: &[Probe], failures: &[&str]) -> SeedResult {
    let mut set = Probes::default();
    probes.iter().for_each(|probe| set.reach(*probe));
    let signatures = failures.iter().map(|text| Signature::of_text(text)).collect();
    let failures = failures.iter().map(|text| (*text).to_owned()).collect();
    SeedResult {
        seed,
        failures,
        signatures,
        probes: set,
        simulated: Nanos::from_secs(10),
        events: 5,
        operations: 7,
        ..SeedResult::default()
    }
}

#[test]
fn a_summary_counts_failed_seeds_beyond_the_kinds_that_it_lists() {
    let mut summary = HuntSummary::default();
    for length in 1..=60 {
        summary.add(&result(length as u64, &[], &[&"x".repeat(length)]));
    }
    assert_eq!((summary.findings.len(), summary.failed()), (50, 60));
}

#[test]
fn a_summary_groups_failures_and_lists_unreached_probes() {
    let mut summary = HuntSummary::default();
    summary.add(&result(7, &[Probe::Promoted], &["lost-writes is 3; at most 0 expected"]));
    summary.add(&result(2, &[Probe::Promoted], &["lost-writes is 17; at most 0 expected"]));
    summary.add(&result(3, &[], &["the nodes did not agree again within 90 s"]));
    assert_eq!(summary.findings.iter().map(|finding| finding.count).collect::<Vec<_>>(), [2, 1]);
    assert_eq!((summary.failed(), summary.probes[&Probe::Promoted]), (3, (2, 2)));
    assert_eq!(summary.findings[0].first.seed, 2, "the order in which runs end decides nothing");
    assert!(summary.unreached().all(|probe| probe != Probe::Promoted && !probe.is_of_cluster()));
    let mut of_cluster = summary.clone();
    of_cluster.subject.is_clustered = true;
    assert_eq!(of_cluster.unreached().count(), Probe::ALL.len() - 3, "one was reached, two cannot be");
    assert_eq!(summary.to_json()["probes"]["promoted"]["seeds"], 2);
}

#[test]
fn a_summary_has_a_finding_for_each_cause_of_a_failure() {
    let mut summary = HuntSummary::default();
    for (seed, cause) in [(9, "a crash"), (4, "an order"), (5, "a crash"), (6, "a crash")] {
        let failed = result(seed, &[], &["lost-writes is 3; at most 0 expected"]);
        summary.add(&SeedResult { cause: Some(cause.to_owned()), ..failed });
    }
    let findings = summary.findings.iter().map(|it| (it.first.seed, it.first.cause.as_deref(), it.count));
    assert_eq!(Vec::from_iter(findings), [(4, Some("an order"), 1), (5, Some("a crash"), 3)]);
}

#[test]
fn all_items_are_processed_once_until_a_stop() {
    let mut squares = Vec::new();
    run_parallel(3, 0..100_u64, &StopSignal::default(), |n| n * n, |square| squares.push(square));
    squares.sort_unstable();
    assert_eq!(squares, (0..100).map(|n| n * n).collect::<Vec<_>>());
    let (stop, mut taken) = (StopSignal::default(), 0);
    run_parallel(
        2,
        0..,
        &stop,
        |n: u64| n,
        |n| {
            taken += 1;
            if n > 10 {
                stop.request();
            }
        },
    );
    assert!((11..40).contains(&taken), "{taken}");
}
