//! Linearizability of each key: is there an order in which each operation takes effect at one moment between its
//! invocation and its completion, and all replies are correct?
//!
//! Keys are independent, so each is checked alone: [`registers`] handles registers, and [`counters`] handles counters.
//! [`search`] takes what they cannot decide, such as registers whose writes may have been applied more than once.

mod counters;
mod registers;
mod search;

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Action, Answer, OpId, Operation, Outcome};

/// The result of the check for one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Linearizability {
    /// The history is linearizable.
    Linearizable,
    /// No order explains all replies. This is the first operation whose reply does not fit.
    Violated {
        /// The operation whose reply does not fit.
        first_unexplained: OpId,
    },
    /// The search reached its limit of steps.
    Undecided {
        /// The number of steps before the search was given up.
        steps: u64,
    },
}

/// The result for each register and counter.
pub fn linearizable_keys(history: &[Operation]) -> BTreeMap<String, Linearizability> {
    let mut keys: BTreeMap<&str, Vec<Operation>> = BTreeMap::new();
    let judged = [Action::Read, Action::Write, Action::Increment];
    for operation in history.iter().filter(|operation| judged.contains(&operation.action)) {
        // A read-only transaction of lists has no value that this checker could judge.
        if operation.action == Action::Read && operation.outcome == Outcome::Done(Answer::Acknowledged) {
            continue;
        }
        let operations = keys.entry(&operation.key).or_default();
        operations.push(operation.clone());
        // Each attempt of an operation may have been applied, at any later time.
        for _ in 1..operation.sends {
            let outcome = Outcome::Unknown("sent again".to_owned());
            operations.push(Operation { outcome, ..operation.clone() });
        }
    }
    keys.into_iter().map(|(key, operations)| (key.to_owned(), linearizable(&operations))).collect()
}

/// Checks the history of one key, which has no value at first.
pub fn linearizable(history: &[Operation]) -> Linearizability {
    // Refused operations were not applied, and reads without a reply do not matter.
    let happened = |operation: &&Operation| match operation.outcome {
        Outcome::Done(_) => true,
        Outcome::Refused(_) => false,
        Outcome::Pending | Outcome::Unknown(_) => operation.action != Action::Read,
    };
    let operations: Vec<&Operation> = history.iter().filter(happened).collect();
    let is_of_counter = |operation: &&Operation| {
        operation.action == Action::Increment || matches!(operation.outcome, Outcome::Done(Answer::Count(_)))
    };
    if operations.iter().any(is_of_counter) {
        return check_counter(&operations);
    }
    let verdict = registers::check(&operations);
    let writes = || operations.iter().filter(|operation| operation.action == Action::Write);
    let is_each_write_sent_once =
        writes().map(|write| write.id).collect::<BTreeSet<_>>().len() == writes().count();
    match verdict {
        // `registers` supposes that a value is written once. A second attempt can rightly bring an overwritten value
        // back, which only the search can explain.
        Linearizability::Violated { .. } if !is_each_write_sent_once => {
            search::check(&operations, search::KeyState::Register(None))
        }
        _ => verdict,
    }
}

fn check_counter(operations: &[&Operation]) -> Linearizability {
    let verdict = counters::check(operations);
    if verdict == Some(Linearizability::Linearizable) {
        return Linearizability::Linearizable;
    }
    // The search names the earliest reply that does not fit, which is the better proof of a violation.
    match search::check(operations, search::KeyState::Counter(0)) {
        undecided @ Linearizability::Undecided { .. } => verdict.unwrap_or(undecided),
        decided => decided,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::search::{KeyState, apply};
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, count, history, read, unknown};

    #[test]
    fn histories_with_a_valid_order_are_linearizable() {
        let concurrent = history(&[
            (0, 100, Action::Write, ACKNOWLEDGED),
            (10, 90, Action::Write, ACKNOWLEDGED),
            (20, 30, Action::Read, read(0)),
            (40, 50, Action::Read, read(2)),
            (60, 110, Action::Read, read(1)),
        ]);
        assert_eq!(linearizable(&concurrent), Linearizability::Linearizable);
        let late = history(&[
            (0, 10, Action::Write, unknown()),
            (20, 30, Action::Write, ACKNOWLEDGED),
            (40, 50, Action::Read, read(2)),
            (60, 70, Action::Read, read(1)),
        ]);
        assert_eq!(
            linearizable(&late),
            Linearizability::Linearizable,
            "a write without an answer may happen late"
        );
        let counter = history(&[
            (0, 50, Action::Increment, count(2)),
            (10, 60, Action::Increment, count(1)),
            (5, 70, Action::Increment, unknown()),
            (80, 90, Action::Read, count(3)),
        ]);
        assert_eq!(linearizable(&counter), Linearizability::Linearizable);
    }

    #[test]
    fn stale_reads_lost_writes_and_double_increments_are_found() {
        let stale = history(&[
            (0, 10, Action::Write, ACKNOWLEDGED),
            (20, 30, Action::Write, ACKNOWLEDGED),
            (40, 50, Action::Read, read(1)),
        ]);
        assert_eq!(linearizable(&stale), Linearizability::Violated { first_unexplained: OpId(3) });
        let lost = history(&[(0, 10, Action::Write, ACKNOWLEDGED), (20, 30, Action::Read, read(0))]);
        assert_eq!(linearizable(&lost), Linearizability::Violated { first_unexplained: OpId(2) });
        let backwards = history(&[
            (0, 100, Action::Write, unknown()),
            (10, 20, Action::Read, read(1)),
            (30, 40, Action::Read, read(0)),
        ]);
        assert_eq!(linearizable(&backwards), Linearizability::Violated { first_unexplained: OpId(3) });
        let twice = history(&[(0, 10, Action::Increment, count(1)), (20, 30, Action::Read, count(2))]);
        assert_eq!(linearizable(&twice), Linearizability::Violated { first_unexplained: OpId(2) });
    }

    #[test]
    fn keys_are_checked_separately_and_long_histories_quickly() {
        let mut script = Vec::new();
        for round in 0..5_000u64 {
            script.push((round * 10, round * 10 + 15, Action::Write, ACKNOWLEDGED));
            script.push((round * 10 + 16, round * 10 + 19, Action::Read, read(round * 2 + 1)));
        }
        let mut long = history(&script);
        assert!(
            linearizable_keys(&long).into_values().all(|verdict| verdict == Linearizability::Linearizable)
        );
        long[9_001].outcome = read(3);
        let results = linearizable_keys(&long);
        assert_eq!(results["key"], Linearizability::Violated { first_unexplained: OpId(9_002) });
    }

    /// Tries every order, so it is only usable for a few operations.
    fn by_trying_all(operations: &[Operation], held: KeyState) -> bool {
        let sure = |operation: &&Operation| operation.is_acknowledged();
        if !operations.iter().any(|operation| sure(&operation)) {
            return true;
        }
        let first_end = operations.iter().filter(sure).filter_map(|operation| operation.completed).min();
        (0..operations.len()).any(|place| {
            let mut rest = operations.to_vec();
            let operation = rest.remove(place);
            Some(operation.invoked) <= first_end
                && apply(held, &operation).is_some_and(|next| by_trying_all(&rest, next))
        })
    }

    #[test]
    fn many_unanswered_increments_do_not_slow_down_the_search() {
        let mut script: Vec<_> = (0..200).map(|n| (n, 1_000_000, Action::Increment, unknown())).collect();
        script
            .extend((0..400u64).map(|n| (1_000 + n, 1_010 + n, Action::Increment, count(2 * n as i64 + 1))));
        assert_eq!(linearizable(&history(&script[..400])), Linearizability::Linearizable);
        assert!(
            matches!(linearizable(&history(&script)), Linearizability::Violated { .. }),
            "200 cannot fill 399 gaps"
        );
    }

    #[test]
    fn a_counter_is_decided_however_many_operations_overlap() {
        let mut script: Vec<_> = (1..=100).map(|n| (0, 10, Action::Increment, count(n))).collect();
        script.extend((0..400).map(|n| (1, 10, Action::Read, count(n / 4))));
        assert_eq!(linearizable(&history(&script)), Linearizability::Linearizable);
        script.push((20, 30, Action::Read, count(99)));
        assert!(matches!(linearizable(&history(&script)), Linearizability::Violated { .. }));
    }

    #[test]
    fn a_register_is_decided_although_many_writes_were_sent_twice() {
        let mut script: Vec<_> = (0..40).map(|n| (n, 50, Action::Write, unknown())).collect();
        script.extend((0..81).map(|n| (100 + 10 * n, 105 + 10 * n, Action::Read, read(n % 40 + 1))));
        let mut history = history(&script);
        for write in &mut history[..40] {
            write.sends = 2;
        }
        assert_eq!(linearizable_keys(&history[..120])["key"], Linearizability::Linearizable);
        // The last read needs a third attempt of its write.
        assert_eq!(
            linearizable_keys(&history)["key"],
            Linearizability::Violated { first_unexplained: OpId(121) }
        );
    }

    proptest! {
        #[test]
        fn the_check_of_registers_agrees_with_an_exhaustive_search(
            script in proptest::collection::vec((0u64..20, 1u64..12, 0u8..6, 0u64..5), 1..7)
        ) {
            let sent_again: Vec<_> = script.iter().map(|(_, _, action, _)| *action == 2).collect();
            let script: Vec<_> = script
                .into_iter()
                .map(|(from, len, action, value)| match action {
                    0 | 2 => (from, from + len, Action::Write, ACKNOWLEDGED),
                    1 => (from, from + len, Action::Write, unknown()),
                    _ => (from, from + len, Action::Read, read(value)),
                })
                .collect();
            let mut history = history(&script);
            let again = history.iter().zip(sent_again).filter(|(_, again)| *again);
            let again: Vec<_> =
                again.map(|(write, _)| Operation { outcome: unknown(), ..write.clone() }).collect();
            history.extend(again);
            let expected = by_trying_all(&history, KeyState::Register(None));
            prop_assert_eq!(linearizable(&history) == Linearizability::Linearizable, expected, "{:?}", history);
        }

        #[test]
        fn the_check_of_counters_agrees_with_an_exhaustive_search(
            script in proptest::collection::vec((0u64..20, 1u64..12, 0u8..4, 0i64..5), 1..7)
        ) {
            let script: Vec<_> = script
                .into_iter()
                .map(|(from, len, action, value)| match action {
                    0 => (from, from + len, Action::Read, count(value)),
                    1 => (from, from + len, Action::Increment, unknown()),
                    _ => (from, from + len, Action::Increment, count(value)),
                })
                .collect();
            let history = history(&script);
            let expected = by_trying_all(&history, KeyState::Counter(0));
            let without_search = counters::check(&Vec::from_iter(&history));
            prop_assert_eq!(without_search == Some(Linearizability::Linearizable), expected, "{:?}", history);
            prop_assert_eq!(linearizable(&history) == Linearizability::Linearizable, expected, "{:?}", history);
        }
    }
}
