//! Delivery guarantees of queues and consumer groups.
//!
//! A pop delivers *at most once*: no element is delivered twice. A claim delivers *at least once*: an element whose
//! put was acknowledged has been delivered, or it is still queued. A popped element is nowhere else, so each pop
//! without a reply may have lost one element. A claim without a reply loses nothing.
//!
//! An element is the number of the operation that has put it. Operations are numbered from 1, in the order of the
//! history.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Action, Answer, FinalData, OpId, Operation, Outcome};

/// Violations of the delivery guarantees.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeliveryReport {
    /// Elements that were delivered.
    pub delivered: u64,
    /// Elements that were popped more often than they were put.
    pub repeated: Vec<OpId>,
    /// The claims that got an element again, because the first consumer was too slow.
    pub claimed_again: Vec<OpId>,
    /// Elements whose put was acknowledged, and that are neither delivered nor queued.
    pub missing: Vec<OpId>,
    /// Elements that were delivered although their put was refused, or never sent.
    pub resurrected: Vec<OpId>,
}

/// Checks the delivery guarantees of all queues and streams.
pub fn check_deliveries(history: &[Operation], final_data: &FinalData) -> DeliveryReport {
    let mut report = DeliveryReport::default();
    let deliveries = count_deliveries(history, &mut report);
    let mut pops_without_reply = unanswered_pops(history);
    let queued = elements_of(&final_data.undelivered);
    let streams = final_data.appended.iter().filter(|(key, _)| final_data.undelivered.contains_key(*key));
    let in_streams = elements_of(streams);
    for put in history.iter().filter(|operation| is_put(operation)) {
        let times = deliveries.get(&put.id.0).copied().unwrap_or(0);
        // Append-only workloads have no consumers, so they are skipped.
        if !final_data.undelivered.contains_key(&put.key) {
            continue;
        }
        let element = (put.key.as_str(), put.id.0);
        let is_queued = queued.contains(&element);
        if matches!(put.outcome, Outcome::Refused(_)) && (times > 0 || is_queued) {
            report.resurrected.push(put.id);
        }
        // An entry that the stream has lost is a lost write, not a missing delivery.
        let is_in_stream = in_streams.contains(&element);
        let must_be_delivered = put.is_acknowledged() && (put.action == Action::Put || is_in_stream);
        if must_be_delivered && times == 0 && !is_queued {
            // Nobody knows which element an unanswered pop took, so each excuses any one of its queue.
            match pops_without_reply.get_mut(put.key.as_str()).filter(|left| **left > 0) {
                Some(left) => *left -= 1,
                None => report.missing.push(put.id),
            }
        }
    }
    report
}

/// All elements with their keys. A search of the lists for each put would take quadratic time.
fn elements_of<'a>(lists: impl IntoIterator<Item = (&'a String, &'a Vec<u64>)>) -> BTreeSet<(&'a str, u64)> {
    let lists = lists.into_iter();
    lists.flat_map(|(key, elements)| elements.iter().map(|element| (key.as_str(), *element))).collect()
}

/// Counts the deliveries of each element, and records those that were popped too often or never put.
fn count_deliveries(history: &[Operation], report: &mut DeliveryReport) -> BTreeMap<u64, u64> {
    let mut deliveries: BTreeMap<u64, u64> = BTreeMap::new();
    let mut repeated = BTreeSet::new();
    for operation in history {
        let Outcome::Done(Answer::Taken(Some(number))) = operation.outcome else { continue };
        let put = usize::try_from(number).ok().and_then(|number| history.get(number.checked_sub(1)?));
        let Some(put) = put.filter(|put| is_put(put) && put.key == operation.key) else {
            report.resurrected.push(OpId(number));
            continue;
        };
        let times = deliveries.entry(number).or_default();
        *times += 1;
        // A put that the client has sent again may have queued its element once for each attempt.
        match operation.action {
            Action::Pop if *times > u64::from(put.sends) => {
                repeated.insert(put.id);
            }
            Action::Claim if *times > u64::from(put.sends) => report.claimed_again.push(operation.id),
            _ => {}
        }
    }
    report.delivered = deliveries.len() as u64;
    report.repeated = repeated.into_iter().collect();
    deliveries
}

/// For each queue, the number of pops without a reply. Each may have removed one element.
fn unanswered_pops(history: &[Operation]) -> BTreeMap<&str, u64> {
    let mut unanswered: BTreeMap<&str, u64> = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.action == Action::Pop) {
        // If a pop was sent several times, its reply belongs to the last attempt.
        let lost = match operation.outcome {
            Outcome::Unknown(_) | Outcome::Pending => operation.sends,
            Outcome::Done(_) | Outcome::Refused(_) => operation.sends - 1,
        };
        *unanswered.entry(&operation.key).or_default() += u64::from(lost);
    }
    unanswered
}

/// Streams keep their entries, so an append to a stream also counts as a put.
fn is_put(operation: &Operation) -> bool {
    matches!(operation.action, Action::Put | Action::Append)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history, taken, unknown};

    fn at_rest(waiting: &[u64]) -> FinalData {
        FinalData {
            undelivered: BTreeMap::from([("key".to_owned(), waiting.to_vec())]),
            ..Default::default()
        }
    }

    #[test]
    fn repeated_and_invented_elements_are_found() {
        let healthy = [
            (0, 10, Action::Put, ACKNOWLEDGED),
            (20, 30, Action::Pop, taken(1)),
            (40, 50, Action::Pop, taken(0)),
        ];
        let clean = check_deliveries(&history(&healthy), &at_rest(&[]));
        assert_eq!(clean, DeliveryReport { delivered: 1, ..Default::default() });
        let mut broken = healthy.to_vec();
        broken.push((60, 70, Action::Pop, taken(1)));
        broken.push((80, 90, Action::Pop, taken(77)));
        let found = check_deliveries(&history(&broken), &at_rest(&[]));
        assert_eq!((found.repeated, found.resurrected), (vec![OpId(1)], vec![OpId(77)]));
    }

    #[test]
    fn a_vanished_element_is_missing_unless_an_unanswered_pop_may_have_removed_it() {
        let puts = [(0, 10, Action::Put, ACKNOWLEDGED), (11, 15, Action::Put, ACKNOWLEDGED)];
        let with = |more: (u64, u64, Action, Outcome)| {
            let mut operations = puts.to_vec();
            operations.push(more);
            history(&operations)
        };
        assert_eq!(check_deliveries(&history(&puts), &at_rest(&[1, 2])).missing, []);
        assert_eq!(check_deliveries(&history(&puts), &at_rest(&[1])).missing, [OpId(2)]);
        assert_eq!(check_deliveries(&with((20, 30, Action::Pop, unknown())), &at_rest(&[1])).missing, []);
        assert_eq!(
            check_deliveries(&with((20, 30, Action::Pop, unknown())), &at_rest(&[])).missing,
            [OpId(2)]
        );
        // The queue keeps a claimed element until the client confirms it, so a lost reply loses nothing.
        assert_eq!(
            check_deliveries(&with((20, 30, Action::Claim, unknown())), &at_rest(&[1])).missing,
            [OpId(2)]
        );
    }

    #[test]
    fn skipped_entries_are_missing_and_lost_entries_are_not() {
        let appends = [(0, 10, Action::Append, ACKNOWLEDGED), (20, 30, Action::Append, ACKNOWLEDGED)];
        let left = |held: &[u64], waiting: &[u64]| FinalData {
            appended: BTreeMap::from([("key".to_owned(), held.to_vec())]),
            ..at_rest(waiting)
        };
        assert_eq!(check_deliveries(&history(&appends), &left(&[1, 2], &[1, 2])).missing, []);
        assert_eq!(check_deliveries(&history(&appends), &left(&[1, 2], &[2])).missing, [OpId(1)]);
        assert_eq!(check_deliveries(&history(&appends), &left(&[2], &[2])).missing, []);
    }

    #[test]
    fn a_claim_may_be_repeated_and_a_refused_put_may_not_be_seen() {
        let refused = Outcome::Refused("READONLY".to_owned());
        let operations = [
            (0, 10, Action::Put, ACKNOWLEDGED),
            (20, 30, Action::Claim, taken(1)),
            (40, 50, Action::Claim, taken(1)),
            (60, 70, Action::Put, refused),
        ];
        let found = check_deliveries(&history(&operations), &at_rest(&[4]));
        assert_eq!((found.repeated.len(), found.claimed_again.len()), (0, 1));
        assert_eq!(found.resurrected, [OpId(4)]);
    }
}
