//! Reads that showed something which was taken back later. A counter only grows. So a read is withdrawn if an increment
//! that began after it returned a value that the read had shown already. Stale reads are not withdrawn: replicas may be
//! behind, but they must not be ahead of what survives. A subscriber reads too: it must not hear of a write that is lost.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Mono;

use crate::history::{Action, Answer, OpId, Operation, Outcome, ReceivedMessage};

/// Finds withdrawn reads of counters, in the order of their starts.
pub fn withdrawn_reads(history: &[Operation]) -> Vec<OpId> {
    // For each counter, its increments by start, each with the smallest result among itself and all later ones.
    let mut increments: BTreeMap<&str, Vec<(Mono, i64)>> = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.action == Action::Increment) {
        if let Outcome::Done(Answer::Count(count)) = operation.outcome {
            increments.entry(&operation.key).or_default().push((operation.invoked, count));
        }
    }
    for counts in increments.values_mut() {
        counts.sort_unstable();
        let mut smallest = i64::MAX;
        for (_, count) in counts.iter_mut().rev() {
            smallest = smallest.min(*count);
            *count = smallest;
        }
    }
    let is_withdrawn = |read: &&Operation| {
        let (Action::Read, Outcome::Done(Answer::Count(shown))) = (read.action, &read.outcome) else {
            return false;
        };
        let Some((counts, completed)) = increments.get(read.key.as_str()).zip(read.completed) else {
            return false;
        };
        let later = counts.partition_point(|(invoked, _)| *invoked <= completed);
        counts.get(later).is_some_and(|(_, count)| count <= shown)
    };
    history.iter().filter(is_withdrawn).map(|read| read.id).collect()
}

/// Finds the writes of `keyspace-events` that a subscriber has heard of, although they are not among the `surviving` ones.
pub fn withdrawn_events(received: &[ReceivedMessage], surviving: &BTreeSet<OpId>) -> Vec<OpId> {
    let heard = received.iter().filter(|one| one.event.as_deref() == Some("set")).map(|one| one.message);
    BTreeSet::from_iter(heard).difference(surviving).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{count, history, unknown};

    #[test]
    fn a_read_is_withdrawn_if_a_later_increment_returns_what_it_showed() {
        let history = history(&[
            (0, 10, Action::Increment, count(1)),
            (20, 30, Action::Increment, unknown()),
            (40, 50, Action::Read, count(2)),
            (60, 70, Action::Increment, count(2)),
        ]);
        assert_eq!(withdrawn_reads(&history), [OpId(3)]);
    }

    #[test]
    fn an_event_is_withdrawn_if_its_write_has_not_survived() {
        let heard = [1, 2, 2].map(|write| ReceivedMessage {
            message: OpId(write),
            channel: "key".to_owned(),
            event: Some("set".to_owned()),
            subscriber: "l".to_owned(),
            node: "b".to_owned(),
            connection: 1,
            subscribed_at: Mono(0),
            at: Mono(0),
        });
        assert_eq!(withdrawn_events(&heard, &BTreeSet::from([OpId(1), OpId(3)])), [OpId(2)]);
    }

    #[test]
    fn a_stale_read_and_a_concurrent_one_are_not_withdrawn() {
        let history = history(&[
            (0, 10, Action::Increment, count(1)),
            (20, 60, Action::Increment, count(2)),
            (40, 50, Action::Read, count(2)),
            (70, 80, Action::Read, count(0)),
            (90, 95, Action::Increment, count(3)),
        ]);
        assert_eq!(withdrawn_reads(&history), []);
    }
}
