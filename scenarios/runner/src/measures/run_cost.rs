//! What the faults of a run have cost its writers, in two figures that can be added up over many seeds. Only appends and
//! increments count, because only their loss shows in the final data.

use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, OpId, Operation};

use crate::comparison::Cost;
use crate::measures::checked_run::CheckedRun;
use crate::run::run_record::RunRecord;

/// A shorter wait is the latency of a request, whose sum over a run would hide the outages.
const OUTAGE_MIN: Nanos = Nanos::from_millis(100);

/// The cost of a run, or `None` if its final data could not be read.
pub(crate) fn cost_of(scenario: &Scenario, record: &RunRecord) -> Option<Cost> {
    record.final_data.as_ref()?;
    let run = CheckedRun::new(scenario, record);
    let lost: BTreeSet<OpId> = run.lost().operations.iter().copied().collect();
    // A server must not look better for having left the loss to its operator.
    let given_up: usize = record.remedies.iter().map(|remedy| remedy.given_up.len()).sum();
    Some(Cost { lost_writes: run.lost().count + given_up as u64, outage: total_outage(record, &lost) })
}

/// The time in which a write was wanted, and none was acknowledged that is still there at the end.
fn total_outage(record: &RunRecord, lost: &BTreeSet<OpId>) -> Nanos {
    let is_followed = |write: &&Operation| matches!(write.action, Action::Append | Action::Increment);
    let mut writes: Vec<&Operation> = record.history.iter().filter(is_followed).collect();
    writes.sort_by_key(|write| write.invoked);
    let lasting = writes.iter().filter(|write| write.is_acknowledged() && !lost.contains(&write.id));
    let mut acknowledged: Vec<Mono> = lasting.filter_map(|write| write.completed).collect();
    acknowledged.sort_unstable();
    let mut total = Nanos::ZERO;
    let mut previous = record.begin;
    let mut open = writes.iter().peekable();
    for next in acknowledged.into_iter().chain([record.stopped]) {
        while open.next_if(|write| write.completed.unwrap_or(write.invoked) <= previous).is_some() {}
        let Some(first_open) = open.peek() else { break };
        let wanted_from = first_open.invoked.max(previous);
        if next >= wanted_from + OUTAGE_MIN {
            total = total + next.since(wanted_from);
        }
        previous = previous.max(next);
    }
    total
}
