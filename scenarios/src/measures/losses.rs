//! Which acknowledged writes are lost. An append is missing from its key. An increment leaves no mark of its own, but
//! its reply does: a count above the final one is lost, and of several increments with one count only one survives.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_sim::checkers::LostWrites;
use squall_sim::{Action, Answer, FinalData, OpId, Operation, Outcome};

use crate::run::run_record::RunRecord;

pub(crate) struct Losses {
    pub(crate) count: u64,
    /// In the order of their acknowledgement.
    pub(crate) operations: Vec<OpId>,
    /// When the first and the last of them were acknowledged.
    pub(crate) window: Option<(Mono, Mono)>,
}

impl Losses {
    pub(crate) fn of(record: &RunRecord, data: &FinalData, checked: &LostWrites) -> Losses {
        // Sites count at once, so equal replies say nothing there.
        let has_sites = record.samples.iter().any(|sample| sample.state.site.is_some());
        let mut lost = if has_sites { Vec::new() } else { lost_increments(record, data) };
        let count = checked.lost.len() as u64 + checked.increments_lost.max(lost.len() as u64);
        lost.extend(checked.lost.iter().filter_map(|id| record.operation(*id)));
        lost.sort_by_key(|write| (write.completed, write.id));
        let window =
            lost.first().zip(lost.last()).and_then(|(first, last)| first.completed.zip(last.completed));
        Losses { count, operations: lost.iter().map(|write| write.id).collect(), window }
    }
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
    let promoted_after = |increment: &Operation| {
        let times = as_replica.get(increment.node.as_str())?;
        times[..times.partition_point(|at| Some(*at) <= increment.completed)].last().copied()
    };
    let mut lost = Vec::new();
    for ((key, count), mut rivals) in by_count {
        if data.counters.get(key).is_some_and(|held| count <= *held) {
            // The survivor is that of the node that was promoted last. Behind a proxy only the time tells.
            let is_direct = rivals.iter().all(|increment| !record.proxy_clients.contains(&increment.client));
            rivals.sort_by_key(|increment| {
                (promoted_after(increment).filter(|_| is_direct), increment.completed)
            });
            rivals.pop();
        }
        lost.extend(rivals);
    }
    lost
}
