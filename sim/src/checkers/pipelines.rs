//! The order within a pipeline: requests for one key on one connection take effect in the order in which they were sent.
//! The other checkers cannot see that, because to them operations that overlap in time may take effect in any order.

use std::collections::BTreeMap;

use crate::history::{Action, Answer, Dispatch, FinalData, OpId, Operation, Outcome, PipelinePlace};

/// Finds the operations that took effect before the previous one for their key on their connection, or without it.
pub fn reordered_requests(
    history: &[Operation],
    dispatches: &BTreeMap<OpId, Dispatch>,
    final_data: &FinalData,
) -> Vec<OpId> {
    let mut pipelines: BTreeMap<(u64, &str), BTreeMap<u64, &Operation>> = BTreeMap::new();
    let mut evidence = Evidence { history, dispatches, final_positions: BTreeMap::new() };
    for operation in history {
        if let Some(PipelinePlace { connection, position }) = evidence.place_of(operation) {
            pipelines.entry((connection, &operation.key)).or_default().insert(position, operation);
        }
    }
    // The members of a set have no order.
    for (_, entries) in final_data.appended.iter().filter(|(key, _)| !key.starts_with("set:")) {
        evidence.final_positions.extend(entries.iter().copied().map(OpId).zip(0..));
    }
    let pairs = pipelines.values().flat_map(|pipeline| pipeline.values().zip(pipeline.values().skip(1)));
    let reordered = pairs.filter(|(first, second)| evidence.is_reordered(first, second));
    let mut found: Vec<OpId> = reordered.map(|(_, second)| second.id).collect();
    found.sort_unstable();
    found
}

struct Evidence<'a> {
    history: &'a [Operation],
    dispatches: &'a BTreeMap<OpId, Dispatch>,
    /// Where each append stands in its key at the end.
    final_positions: BTreeMap<OpId, usize>,
}

impl Evidence<'_> {
    /// An operation that was sent twice has no single place, since either attempt may have taken effect.
    fn place_of(&self, operation: &Operation) -> Option<PipelinePlace> {
        let place = self.dispatches.get(&operation.id)?.place;
        place.filter(|_| operation.is_acknowledged() && operation.sends == 1)
    }

    /// Whether the replies or the final data prove that `second` did not take effect after `first`, which was sent just
    /// before it. The value of a register is the number of the operation that wrote it.
    fn is_reordered(&self, first: &Operation, second: &Operation) -> bool {
        let (Outcome::Done(one), Outcome::Done(other)) = (&first.outcome, &second.outcome) else {
            return false;
        };
        match (*one, *other) {
            // A counter only grows. So the second reply is at least the first, plus one if it counts its own increment.
            (Answer::Count(one), Answer::Count(other)) => {
                other < one + i64::from(second.action == Action::Increment)
            }
            // Of two reads, the second must not find an older value. Nothing is older than a missing key.
            (Answer::Value(one), Answer::Value(other)) => one.is_some_and(|one| self.is_older(other, one)),
            // A read behind a write must not find a value from before that write.
            (_, Answer::Value(read)) => self.is_older(read, first.id.0),
            // A read in front of a write must find neither that write nor a later one.
            (Answer::Value(read), _) => {
                read.is_some_and(|read| read == second.id.0 || self.is_older(Some(second.id.0), read))
            }
            // Two appends show their order only in the final data. A missing one is for the check of lost writes.
            _ => {
                let positions = self.final_positions.get(&first.id).zip(self.final_positions.get(&second.id));
                positions.is_some_and(|(one, other)| other < one)
            }
        }
    }

    /// Whether the value of a register was certainly written before the write with the number `than`.
    fn is_older(&self, value: Option<u64>, than: u64) -> bool {
        // `None` is the missing key, which precedes all writes because no client deletes a register.
        let Some(value) = value else { return true };
        // Operations are numbered from 1, in the order of the history.
        let write = |number: u64| self.history.get(usize::try_from(number).ok()?.checked_sub(1)?);
        let Some((one, other)) = write(value).zip(write(than)) else { return false };
        match self.place_of(one).zip(self.place_of(other)) {
            Some((one, other)) if one.connection == other.connection => one.position < other.position,
            // Otherwise only time orders them. A write that was unanswered or sent twice may take effect at any later
            // time.
            _ => one.is_acknowledged() && one.sends == 1 && one.completed < Some(other.invoked),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, count, history, read};

    /// Checks operations that all overlap in time, and that take turns on this many connections.
    fn reordered(script: &[(Action, Outcome)], connections: u64, appended: &[u64]) -> Vec<u64> {
        let script: Vec<_> =
            script.iter().map(|(action, outcome)| (0, 10, *action, outcome.clone())).collect();
        let operations = history(&script);
        let dispatches = operations.iter().map(|Operation { id, .. }| {
            let place = PipelinePlace { connection: id.0 % connections, position: id.0 };
            (*id, Dispatch { place: Some(place), ..Dispatch::default() })
        });
        let data =
            FinalData { appended: [("key".to_owned(), appended.to_vec())].into(), ..FinalData::default() };
        reordered_requests(&operations, &dispatches.collect(), &data).iter().map(|id| id.0).collect()
    }

    #[test]
    fn only_requests_of_one_connection_have_to_keep_their_order() {
        let swapped = [
            [(Action::Increment, count(2)), (Action::Increment, count(1))],
            [(Action::Read, count(1)), (Action::Increment, count(1))],
            [(Action::Write, ACKNOWLEDGED), (Action::Read, read(0))],
            [(Action::Read, read(2)), (Action::Write, ACKNOWLEDGED)],
            [(Action::Append, ACKNOWLEDGED), (Action::Append, ACKNOWLEDGED)],
        ];
        for script in &swapped {
            assert_eq!(reordered(script, 1, &[2, 1]), [2], "{script:?}");
            assert!(reordered(script, 2, &[2, 1]).is_empty(), "{script:?}");
        }
    }

    #[test]
    fn a_read_sees_the_last_write_in_front_of_it() {
        let script = |value| {
            [(Action::Write, ACKNOWLEDGED), (Action::Write, ACKNOWLEDGED), (Action::Read, read(value))]
        };
        assert_eq!(reordered(&script(1), 1, &[]), [3]);
        assert!(reordered(&script(2), 1, &[]).is_empty());
    }
}
