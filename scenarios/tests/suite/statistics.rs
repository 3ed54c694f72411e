//! Figures of a run and of several seeds.

use squall_clock::{Mono, Nanos};
use squall_runner::measures::lag::Lag;
use squall_runner::measures::statistics::{Estimate, quantile};
use squall_runner::nodes::node_state::NodeState;
use squall_runner::nodes::sampler::StateSample;
use squall_runner::run::run_record::RunRecord;
use squall_scenarios::Amount;
use squall_scenarios::report::seed_figures::median_and_range;

fn sample(second: u64, node: &str, is_primary: bool, offset: u64) -> StateSample {
    let state = NodeState { is_primary, offset, replid: "h".to_owned(), ..Default::default() };
    let at = Mono(0) + Nanos::from_secs(second);
    StateSample { at, answered: at, node: node.to_owned(), start: 1, state }
}

#[test]
fn samples_give_bounds_of_the_lag() {
    let lag = |offsets: [(u64, u64); 4]| {
        let mut record = RunRecord::default();
        for (second, (primary, replica)) in (1..).zip(offsets) {
            record.samples.extend([sample(second, "a", true, primary), sample(second, "b", false, replica)]);
        }
        let lag = Lag::of(&record);
        (lag.peak.as_secs(), lag.peak_at_most.map(Nanos::as_secs), lag.peak_bytes)
    };
    // Written between the first and the second sample, and applied between the third and the fourth.
    assert_eq!(lag([(1_000, 1_000), (3_000, 2_000), (3_000, 2_000), (3_000, 3_000)]), (1, Some(3), 1_000));
    // The same write is never applied.
    assert_eq!(lag([(1_000, 1_000), (3_000, 1_000), (3_000, 1_000), (3_000, 1_000)]), (2, Some(3), 2_000));
    // No sample has seen the replica behind.
    assert_eq!(lag([(1_000, 1_000), (3_000, 3_000), (3_000, 3_000), (3_000, 3_000)]), (0, Some(1), 0));
    assert_eq!(
        lag([(1_000, 1_000), (1_014, 1_000), (1_014, 1_000), (1_014, 1_014)]),
        (0, Some(0), 14),
        "a PING"
    );
}

#[test]
fn the_median_is_a_value_of_a_seed() {
    let counts = |values: &[u64]| values.iter().map(|value| Amount::Count(*value)).collect::<Vec<_>>();
    assert_eq!(median_and_range(&counts(&[9, 2, 4])), "4 (2 to 9)");
    assert_eq!(median_and_range(&counts(&[7, 7])), "7");
    assert_eq!(median_and_range(&[Amount::Count(0), Amount::Unknown]), "unknown in 1 of 2 seeds, else 0");
    assert_eq!(median_and_range(&[Amount::Never]), "never");
}

#[test]
fn intervals_are_those_of_the_textbook() {
    let estimate = Estimate::from_samples(&[4.0, 6.0, 8.0]).unwrap();
    assert_eq!((estimate.runs, estimate.mean, estimate.least, estimate.most), (3, 6.0, 4.0, 8.0));
    // The standard deviation is 2: 4.303 * 2 / sqrt(3).
    assert!((estimate.half_width - 4.9687).abs() < 0.001, "{}", estimate.half_width);
    assert_eq!(Estimate::from_samples(&[]), None);
    assert_eq!(Estimate::from_samples(&[5.0]).unwrap().half_width, 0.0);
    let many: Vec<f64> = (0..200).map(|n| f64::from(n % 2)).collect();
    assert!(
        (Estimate::from_samples(&many).unwrap().half_width - 1.96 * 0.50125 / 200_f64.sqrt()).abs() < 1e-4
    );
}

#[test]
fn quantiles_are_values_of_the_sample() {
    let sample: Vec<f64> = (0..101).map(f64::from).collect();
    assert_eq!((quantile(&sample, 0.5), quantile(&sample, 0.99)), (Some(50.0), Some(99.0)));
    assert_eq!(quantile::<f64>(&[], 0.5), None);
}
