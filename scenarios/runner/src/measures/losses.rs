//! Finds the acknowledged writes that are lost.
//!
//! A lost append is missing from its key. An increment leaves no mark of its own, so it is judged by the count in
//! its reply. A count above the final value is lost, and of several increments that got the same count, only one
//! can have survived.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_sim::checkers::LostWrites;
use squall_sim::{Action, Answer, FinalData, OpId, Operation, Outcome};

use crate::run::run_record::RunRecord;

/// How long replicas and disks may take to catch up after a disturbance.
const CATCH_UP_TIME: Nanos = Nanos::from_secs(10);

pub(crate) struct Losses {
    pub(crate) count: u64,
    /// In the order of their acknowledgement.
    pub(crate) operations: Vec<OpId>,
    /// When the first and the last of them were acknowledged.
    pub(crate) window: Option<(Mono, Mono)>,
    /// The lost write that was followed by the longest undisturbed time, and that time.
    pub(crate) oldest: Option<(Nanos, OpId)>,
}

impl Losses {
    /// `transactions` are those of `list-append` that have lost an append.
    pub(crate) fn of(
        record: &RunRecord,
        data: &FinalData,
        checked: &LostWrites,
        transactions: &[OpId],
    ) -> Losses {
        // Sites increment concurrently and add their counts up later, so equal replies prove no loss there.
        let has_sites = record.samples.iter().any(|sample| sample.state.site.is_some());
        let mut lost = if has_sites { Vec::new() } else { lost_increments(record, data) };
        // The totals and the replies each give a lower bound of the lost increments, so the higher one holds.
        let count =
            (checked.lost.len() + transactions.len()) as u64 + checked.increments_lost.max(lost.len() as u64);
        lost.extend(checked.lost.iter().chain(transactions).filter_map(|id| record.operation(*id)));
        lost.sort_by_key(|write| (write.completed, write.id));
        let window =
            lost.first().zip(lost.last()).and_then(|(first, last)| first.completed.zip(last.completed));
        let disturbances = disturbances(record);
        let age =
            |write: &&Operation| Some((undisturbed_for(record, &disturbances, write.completed?), write.id));
        let oldest = lost.iter().filter_map(age).max();
        Losses { count, operations: lost.iter().map(|write| write.id).collect(), window, oldest }
    }
}

/// When each fault began and ended, and when an operator has killed a process or replaced a primary without its consent.
fn disturbances(record: &RunRecord) -> Vec<(Mono, Mono)> {
    let faults =
        record.injected_faults.iter().map(|fault| (fault.from, fault.until.unwrap_or(record.stopped)));
    let orders = record.completed_orders.iter().filter(|order| order.may_lose_writes());
    faults.chain(orders.map(|order| (order.began, order.at))).collect()
}

/// How long all went well after a write was acknowledged. It is zero for a write during a disturbance or just after it,
/// which neither replicas nor disks may have been able to take.
fn undisturbed_for(record: &RunRecord, disturbances: &[(Mono, Mono)], acknowledged: Mono) -> Nanos {
    let relevant = disturbances.iter().filter(|(_, until)| acknowledged < *until + CATCH_UP_TIME);
    let next = relevant.map(|(from, _)| *from).min().unwrap_or(record.stopped);
    next.since(acknowledged)
}

fn lost_increments<'a>(record: &'a RunRecord, data: &FinalData) -> Vec<&'a Operation> {
    let mut by_count: BTreeMap<(&str, i64), Vec<&Operation>> = BTreeMap::new();
    for increment in record.history.iter().filter(|operation| operation.action == Action::Increment) {
        if let Outcome::Done(Answer::Count(count)) = increment.outcome {
            by_count.entry((&increment.key, count)).or_default().push(increment);
        }
    }
    let mut as_replica: BTreeMap<&str, Vec<Mono>> = BTreeMap::new();
    for sample in record.samples.iter().filter(|sample| !sample.state.is_primary) {
        as_replica.entry(&sample.node).or_default().push(sample.at);
    }
    let last_seen_as_replica = |increment: &Operation| {
        let times = as_replica.get(increment.node.as_str())?;
        times[..times.partition_point(|at| Some(*at) <= increment.completed)].last().copied()
    };
    let mut lost = Vec::new();
    // For each key: when the surviving increment with the next higher count was acknowledged.
    let mut continued: BTreeMap<&str, Option<Mono>> = BTreeMap::new();
    for ((key, count), mut rivals) in by_count.into_iter().rev() {
        if data.counters.get(key).is_some_and(|held| count <= *held) {
            // One of these increments has survived. It had begun when a higher count was built on it, and of those it
            // is that of the node that was promoted last. A client behind a proxy does not know which node has
            // executed its request, so there the latest reply is taken.
            let until = continued.entry(key).or_default();
            let is_direct = rivals.iter().all(|increment| !record.proxy_clients.contains(&increment.client));
            rivals.sort_by_key(|increment| {
                let is_in_time = until.is_none_or(|until| increment.invoked <= until);
                (is_in_time, last_seen_as_replica(increment).filter(|_| is_direct), increment.completed)
            });
            *until = rivals.pop().and_then(|survivor| survivor.completed);
        }
        lost.extend(rivals);
    }
    lost
}
