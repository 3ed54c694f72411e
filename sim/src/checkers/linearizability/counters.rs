//! Linearizability of counters without a search, which takes exponential time when hundreds of operations overlap.
//!
//! A counter only grows, so the replies fix the order: the increment that returned a count, then the reads of that
//! count. Increments of unknown outcome fill the gaps, the earliest first. What is left to check is that each operation
//! can take effect in that order before it completes.

use squall_clock::Mono;

use super::Linearizability;
use crate::history::{Action, Answer, Operation, Outcome};

/// Checks the operations that may have happened. `None` if a reply has no count, so that the order is not known.
pub(super) fn check(operations: &[&Operation]) -> Option<Linearizability> {
    let mut answered = Vec::new();
    let mut unanswered = Vec::new();
    for operation in operations {
        match operation.outcome {
            Outcome::Done(Answer::Count(count)) => answered.push((count, operation)),
            Outcome::Done(_) => return None,
            _ => unanswered.push(operation.invoked),
        }
    }
    answered.sort_by_key(|(count, operation)| (*count, operation.action == Action::Read, operation.invoked));
    unanswered.sort_unstable();
    let mut unanswered = unanswered.into_iter();
    let mut current_count = 0;
    // An operation takes effect after its own start, and after the start of each one that precedes it in the order.
    let mut earliest_effect = Mono(0);
    for (count, operation) in answered {
        let required_count = count - i64::from(operation.action == Action::Increment);
        while current_count < required_count
            && let Some(invoked) = unanswered.next()
        {
            current_count += 1;
            earliest_effect = earliest_effect.max(invoked);
        }
        earliest_effect = earliest_effect.max(operation.invoked);
        // The count is too high if two increments have returned one value, and too low if there are too few unanswered
        // increments to fill a gap.
        if current_count != required_count || operation.completed < Some(earliest_effect) {
            return Some(Linearizability::Violated { first_unexplained: operation.id });
        }
        current_count = count;
    }
    Some(Linearizability::Linearizable)
}
