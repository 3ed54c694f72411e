//! Lost acknowledged writes, and the time window in which they were acknowledged. Compares the final contents of
//! append-only keys and counters with the replies that clients got.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};

use crate::history::{Action, FinalData, OpId, Operation, Outcome};

/// Writes that are missing at the end, or present too often.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LostWrites {
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// Acknowledged writes that are missing, in the order of their acknowledgement.
    pub lost: Vec<OpId>,
    /// When the first and the last lost write were acknowledged.
    pub window: Option<(Mono, Mono)>,
    /// Writes that are present more often than they were sent.
    pub duplicated: Vec<OpId>,
    /// Writes that are present although the client was told that they failed, or although no client sent them.
    pub resurrected: Vec<OpId>,
    /// Acknowledged increments that are missing from the counters.
    pub increments_lost: u64,
    /// Increments in the counters beyond all that may have been applied.
    pub increments_excess: u64,
}

impl LostWrites {
    /// The length of `window`.
    pub fn window_length(&self) -> Nanos {
        self.window.map_or(Nanos::ZERO, |(first, last)| last.since(first))
    }
}

/// Compares the final data with the acknowledged writes.
pub fn lost_writes(history: &[Operation], final_data: &FinalData) -> LostWrites {
    let mut report = LostWrites::default();
    // Each append writes its operation's number. This counts how often each number is in the final data.
    let mut found: BTreeMap<u64, u64> = BTreeMap::new();
    for entry in final_data.appended.values().flatten() {
        *found.entry(*entry).or_default() += 1;
    }
    let mut lost: Vec<(Mono, OpId)> = Vec::new();
    for operation in history.iter().filter(|operation| operation.action == Action::Append) {
        let times = found.remove(&operation.id.0).unwrap_or(0);
        if let (Outcome::Done(_), Some(completed)) = (&operation.outcome, operation.completed) {
            report.acknowledged += 1;
            if times == 0 {
                lost.push((completed, operation.id));
            }
        }
        match operation.outcome {
            Outcome::Refused(_) if times > 0 => report.resurrected.push(operation.id),
            _ if times > u64::from(operation.sends) => report.duplicated.push(operation.id),
            _ => {}
        }
    }
    // The numbers that are left belong to no append.
    report.resurrected.extend(found.into_keys().map(OpId));
    lost.sort();
    report.window = lost.first().zip(lost.last()).map(|(first, last)| (first.0, last.0));
    report.lost = lost.into_iter().map(|(_, id)| id).collect();
    count_increments(history, final_data, &mut report);
    report
}

/// A counter has to end between the number of increments that were surely applied, and that number plus the
/// attempts that were perhaps applied.
fn count_increments(history: &[Operation], final_data: &FinalData, report: &mut LostWrites) {
    let mut increments_by_key: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.action == Action::Increment) {
        let (surely, perhaps) = increments_by_key.entry(&operation.key).or_default();
        // Each attempt of an unanswered operation may have been applied.
        let sends = i64::from(operation.sends);
        match operation.outcome {
            Outcome::Done(_) => (*surely, *perhaps) = (*surely + 1, *perhaps + sends - 1),
            Outcome::Unknown(_) | Outcome::Pending => *perhaps += sends,
            // A refusal says nothing about the unanswered attempts before it.
            Outcome::Refused(_) => *perhaps += sends - 1,
        }
    }
    for (key, (surely, perhaps)) in increments_by_key {
        let held = final_data.counters.get(key).copied().unwrap_or(0);
        report.acknowledged += surely as u64;
        report.increments_lost += (surely - held).max(0) as u64;
        report.increments_excess += (held - surely - perhaps).max(0) as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, count, history, unknown};

    fn ledger(entries: &[u64]) -> FinalData {
        FinalData { appended: BTreeMap::from([("key".to_owned(), entries.to_vec())]), ..Default::default() }
    }

    #[test]
    fn only_missing_acknowledged_writes_are_lost() {
        let refused = Outcome::Refused("READONLY".to_owned());
        let history = history(&[
            (0, 10, Action::Append, ACKNOWLEDGED),
            (20, 30, Action::Append, ACKNOWLEDGED),
            (40, 50, Action::Append, unknown()),
            (60, 70, Action::Append, ACKNOWLEDGED),
            (80, 90, Action::Append, refused),
        ]);
        assert_eq!(lost_writes(&history, &ledger(&[1, 2, 4])).lost, []);
        assert_eq!(lost_writes(&history, &ledger(&[1, 2, 3, 4])), lost_writes(&history, &ledger(&[1, 2, 4])));
        let report = lost_writes(&history, &ledger(&[1, 3]));
        assert_eq!(report.acknowledged, 3);
        assert_eq!(report.lost, [OpId(2), OpId(4)]);
        assert_eq!(report.window, Some((Mono(30), Mono(70))));
        assert_eq!(report.window_length(), Nanos(40));
    }

    #[test]
    fn repeated_and_refused_writes_are_found() {
        let refused = Outcome::Refused("READONLY".to_owned());
        let history = history(&[(0, 10, Action::Append, ACKNOWLEDGED), (20, 30, Action::Append, refused)]);
        let report = lost_writes(&history, &ledger(&[1, 1, 2, 77]));
        assert_eq!(report.duplicated, [OpId(1)]);
        assert_eq!(report.resurrected, [OpId(2), OpId(77)]);
    }

    #[test]
    fn the_attempts_before_a_refusal_may_have_been_applied() {
        let mut history = history(&[(0, 10, Action::Increment, Outcome::Refused("no".to_owned()))]);
        history[0].sends = 2;
        let excess_at = |count| {
            let counters = BTreeMap::from([("key".to_owned(), count)]);
            lost_writes(&history, &FinalData { counters, ..Default::default() }).increments_excess
        };
        assert_eq!([0, 1, 2].map(excess_at), [0, 0, 1]);
    }

    #[test]
    fn counters_are_compared_with_their_increments() {
        let history = history(&[
            (0, 10, Action::Increment, count(1)),
            (20, 30, Action::Increment, count(2)),
            (40, 50, Action::Increment, unknown()),
        ]);
        let held = |count| {
            let counters = BTreeMap::from([("key".to_owned(), count)]);
            let report = lost_writes(&history, &FinalData { counters, ..Default::default() });
            (report.increments_lost, report.increments_excess)
        };
        assert_eq!([held(1), held(2), held(3), held(4)], [(1, 0), (0, 0), (0, 0), (0, 1)]);
    }
}
