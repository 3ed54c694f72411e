//! Tables of medians, ratios and goals.
//!
//! Each figure is measured in several rounds, in which the servers take turns. Its value is the median of the rounds.
//! A ratio is the median of the rounds' ratios, so a disturbance of one round affects both of its sides.

use serde::Serialize;

/// One figure for several cases and all servers.
#[derive(Serialize)]
pub struct Table {
    pub title: String,
    /// The titles of the leading columns.
    pub labels: Vec<&'static str>,
    pub rows: Vec<Row>,
}

/// One case.
#[derive(Clone, Serialize)]
pub struct Row {
    pub labels: Vec<String>,
    /// A value per server; Squall is the first.
    pub values: Vec<f64>,
    /// Squall's figure divided by each peer's.
    pub ratios: Vec<f64>,
    pub goal: Option<Goal>,
}

/// The target of a row.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub enum Goal {
    /// Squall's figure is at most this multiple of each peer's.
    RatioAtMost(f64),
    /// Squall's figure is at least this multiple of each peer's.
    RatioAtLeast(f64),
    /// Squall's figure is at most this value.
    AtMost(f64),
}

impl Row {
    /// Computes medians and ratios from the figures of all rounds, by server.
    pub fn new(labels: &[&str], rounds: &[Vec<f64>]) -> Row {
        let ratios =
            rounds[1..].iter().map(|peer| median(rounds[0].iter().zip(peer).map(|(own, other)| own / other)));
        Row {
            labels: labels.iter().map(ToString::to_string).collect(),
            values: rounds.iter().map(|values| median(values.iter().copied())).collect(),
            ratios: ratios.collect(),
            goal: None,
        }
    }

    /// Compares Squall with the peer that has the lowest median, whose name becomes the last label. A peer with a round
    /// of NaN does not count. Without a peer, its figure and the ratio are NaN.
    pub fn beside_fastest(labels: &[&str], servers: &[&str], rounds: &[Vec<f64>]) -> Row {
        let peers = servers
            .iter()
            .zip(rounds)
            .skip(1)
            .filter(|(_, values)| !values.iter().any(|value| value.is_nan()));
        let middle = |values: &[f64]| median(values.iter().copied());
        let fastest = peers.min_by(|(_, one), (_, other)| middle(one).total_cmp(&middle(other)));
        let (name, values) = fastest.map_or(("-", vec![f64::NAN]), |(name, values)| (name, values.clone()));
        Row::new(&[labels, &[name]].concat(), &[rounds[0].clone(), values])
    }

    pub fn with_goal(self, goal: Option<Goal>) -> Row {
        Row { goal, ..self }
    }

    /// Whether the goal is met; `None` without a goal.
    pub fn goal_met(&self) -> Option<bool> {
        Some(match self.goal? {
            Goal::RatioAtMost(limit) => self.ratios.iter().all(|&ratio| ratio <= limit),
            Goal::RatioAtLeast(limit) => self.ratios.iter().all(|&ratio| ratio >= limit),
            Goal::AtMost(limit) => self.values[0] <= limit,
        })
    }
}

pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = values.collect();
    assert!(!sorted.is_empty(), "a median needs at least one value");
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    if sorted.len() % 2 == 1 { sorted[middle] } else { (sorted[middle - 1] + sorted[middle]) / 2.0 }
}

#[cfg(test)]
mod tests {
    use super::{Goal, Row, median};

    #[test]
    fn the_median_of_an_even_number_of_values_lies_between_the_middle_two() {
        assert_eq!(median([9.0, 1.0, 5.0].into_iter()), 5.0);
        assert_eq!(median([9.0, 1.0, 5.0, 7.0].into_iter()), 6.0);
    }

    #[test]
    fn a_ratio_compares_figures_of_the_same_round() {
        // The second round was disturbed: twice the time for both.
        let row = Row::new(&["get"], &[vec![2.0, 4.0, 2.0], vec![4.0, 8.0, 3.9]]);
        assert_eq!((&row.values[..], &row.ratios[..]), (&[2.0, 4.0][..], &[0.5][..]));
    }

    #[test]
    fn the_fastest_peer_is_one_that_has_played_every_round() {
        let rounds = [vec![2.0, 2.0], vec![8.0, 8.0], vec![1.0, f64::NAN], vec![4.0, 4.0]];
        let row = Row::beside_fastest(&["get"], &["squall", "slow", "refusing", "quick"], &rounds);
        assert_eq!((row.labels.join(" "), row.ratios), ("get quick".to_owned(), vec![0.5]));
        assert!(Row::beside_fastest(&[], &["squall"], &rounds[..1]).ratios[0].is_nan());
    }

    #[test]
    fn a_goal_is_missed_by_the_worst_ratio_or_by_the_own_value() {
        let row = |goal| Row::new(&[], &[vec![3.0], vec![4.0], vec![2.0]]).with_goal(goal);
        assert_eq!(row(None).goal_met(), None);
        assert_eq!(row(Some(Goal::RatioAtMost(1.0))).goal_met(), Some(false));
        assert_eq!(row(Some(Goal::RatioAtMost(1.5))).goal_met(), Some(true));
        assert_eq!(row(Some(Goal::RatioAtLeast(1.0))).goal_met(), Some(false));
        assert_eq!(row(Some(Goal::RatioAtLeast(0.75))).goal_met(), Some(true));
        assert_eq!(row(Some(Goal::AtMost(2.0))).goal_met(), Some(false));
    }
}
