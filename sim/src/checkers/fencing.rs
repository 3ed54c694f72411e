//! Fencing tokens. The holder of a lock writes to a resource twice: when it has got the lock, and before it releases
//! it. The resource refuses a token below the highest one that it has seen. No other holder may write between two
//! accepted writes of one holder; that happens if a token is given out twice.
//!
//! The resource is only a model: its writes are derived from the acquisitions and releases in the history.

use std::collections::BTreeMap;

use squall_clock::Mono;

use crate::history::{Action, Answer, OpId, Operation, Outcome};

/// What the resources did with the writes of their locks' holders. Each hold is named by its acquisition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FencingReport {
    /// An entry for each write that was refused for its token.
    pub fenced: Vec<OpId>,
    /// Holders between whose accepted writes another holder wrote.
    pub violations: Vec<OpId>,
}

#[derive(Clone, Copy)]
struct ResourceWrite<'a> {
    at: Mono,
    lock: &'a str,
    hold: OpId,
    token: i64,
    /// Whether this is the write before the release.
    is_second: bool,
}

/// Plays the writes of all holders at their resources.
pub fn check_fencing(history: &[Operation]) -> FencingReport {
    let mut report = FencingReport::default();
    // For each lock, the last write that its resource has accepted. That write has the highest token so far.
    let mut accepted: BTreeMap<&str, ResourceWrite<'_>> = BTreeMap::new();
    for write in resource_writes(history) {
        let last = accepted.entry(write.lock).or_insert(write);
        if write.token < last.token {
            report.fenced.push(write.hold);
            continue;
        }
        if write.is_second && last.hold != write.hold {
            report.violations.push(write.hold);
        }
        *last = write;
    }
    report
}

/// The writes that the holders would make to their resources, in the order of time.
fn resource_writes(history: &[Operation]) -> Vec<ResourceWrite<'_>> {
    let mut writes = Vec::new();
    // For each client that holds a lock, its first write.
    let mut held = BTreeMap::new();
    for operation in history {
        match (operation.action, &operation.outcome, operation.completed) {
            (Action::Acquire, Outcome::Done(Answer::Count(token)), Some(at)) => {
                let first = ResourceWrite {
                    at,
                    lock: &operation.key,
                    hold: operation.id,
                    token: *token,
                    is_second: false,
                };
                held.insert(&operation.client, first);
                writes.push(first);
            }
            (Action::Release, ..) => {
                let first = held.remove(&operation.client);
                writes.extend(first.map(|first| ResourceWrite {
                    at: operation.invoked,
                    is_second: true,
                    ..first
                }));
            }
            _ => {}
        }
    }
    writes.sort_by_key(|write| write.at);
    writes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history};

    /// y acquires and releases the lock while x holds it.
    fn overlapping(of_x: i64, of_y: i64) -> FencingReport {
        let mut operations = history(&[
            (0, 10, Action::Acquire, Outcome::Done(Answer::Count(of_x))),
            (20, 30, Action::Acquire, Outcome::Done(Answer::Count(of_y))),
            (40, 50, Action::Release, ACKNOWLEDGED),
            (60, 70, Action::Release, ACKNOWLEDGED),
        ]);
        for (operation, client) in operations.iter_mut().zip(["x", "y", "y", "x"]) {
            operation.client = client.to_owned();
        }
        check_fencing(&operations)
    }

    #[test]
    fn a_higher_token_fences_the_earlier_holder_and_an_equal_one_does_not() {
        assert_eq!(overlapping(1, 2), FencingReport { fenced: vec![OpId(1)], violations: Vec::new() });
        assert_eq!(overlapping(1, 1), FencingReport { fenced: Vec::new(), violations: vec![OpId(1)] });
    }
}
