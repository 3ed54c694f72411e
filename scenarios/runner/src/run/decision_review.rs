//! Judges the writes that the operator has given up, with the orders `restore` and `demote`.
//!
//! Such a write must be gone at the end. If it is there, a server has taken the decision back. A write that overlaps
//! the beginning or the end of the period may have either fate. Every other write stays subject to `lost-writes`.
//! Only appends are judged, because only they leave a mark of their own in the data.

use std::collections::BTreeSet;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::Nanos;
use squall_scenario_format::file::Order;
use squall_sim::{Action, OpId, Operation, Outcome};

use crate::excuses::Excuse;
use crate::run::run_record::RunRecord;

/// Replication is asynchronous, so a promoted replica may lack the writes of this time before its promotion.
const REPLICATION_DELAY: Nanos = Nanos::from_millis(100);

/// The period whose writes a decision gives up.
struct AbandonedPeriod<'a> {
    /// The backup, the flush or the promotion at which the histories parted.
    parting: &'a CompletedOrder,
    decision: &'a CompletedOrder,
    /// A demotion gives up only the writes of this node. A restore gives up those of all nodes.
    node: Option<&'a String>,
}

pub(crate) fn review(record: &mut RunRecord) {
    let periods = abandoned_periods(&record.completed_orders);
    let Some(data) = record.final_data.as_ref().filter(|_| !periods.is_empty()) else { return };
    let present: BTreeSet<u64> = data.appended.values().flatten().copied().collect();
    for period in periods {
        let mut returned: Vec<OpId> = Vec::new();
        for write in record.history.iter_mut().filter(|write| period.overlaps(write)) {
            if !present.contains(&write.id.0) {
                // The checkers accept the absence of a write whose outcome is unknown.
                write.outcome = Outcome::Unknown("given up by the operator".to_owned());
                record.excuses.grant(Excuse::AbandonedWrite, 1);
            } else if period.contains(write) {
                returned.push(write.id);
            }
        }
        if !returned.is_empty() {
            let order = &period.decision.order;
            let text = format!("`{order}` was undone: {} writes that it gave up are back", returned.len());
            record.undone_decisions.push((text, returned));
        }
    }
}

/// The FLUSHALL that directly precedes the last backup. Such a backup is the manual's rescue of flushed data, which is
/// restored with `--before-flush`.
pub(crate) fn flush_to_undo(orders: &[CompletedOrder]) -> Option<&CompletedOrder> {
    let backup = orders.iter().rposition(|done| matches!(done.order, Order::BackUp { .. }))?;
    orders[..backup]
        .last()
        .filter(|done| matches!(&done.order, Order::Send { words, .. } if words == &["FLUSHALL"]))
}

fn abandoned_periods(orders: &[CompletedOrder]) -> Vec<AbandonedPeriod<'_>> {
    let mut periods = Vec::new();
    let mut last_backup = None;
    let mut last_promotion = None;
    for (place, decision) in orders.iter().enumerate() {
        match decision.order {
            Order::BackUp { .. } => last_backup = flush_to_undo(&orders[..=place]).or(Some(decision)),
            Order::Promote { .. } => last_promotion = Some(decision),
            Order::Restore { .. } => {
                periods.extend(last_backup.map(|parting| AbandonedPeriod { parting, decision, node: None }));
            }
            Order::Demote { .. } => {
                let node = decision.machines.first();
                periods.extend(last_promotion.map(|parting| AbandonedPeriod { parting, decision, node }));
            }
            _ => {}
        }
    }
    periods
}

impl AbandonedPeriod<'_> {
    /// Whether the operation is an acknowledged write that may have been executed in this period.
    fn overlaps(&self, write: &Operation) -> bool {
        // Only a promotion can miss earlier writes. A backup has all that were acknowledged before it began.
        let delay = if self.node.is_some() { REPLICATION_DELAY } else { Nanos::ZERO };
        write.action == Action::Append
            && write.is_acknowledged()
            && self.node.is_none_or(|node| *node == write.node)
            && write.completed.is_some_and(|completed| completed + delay >= self.parting.began)
            && write.invoked <= self.decision.at
    }

    /// Whether an overlapping write was certainly executed in this period.
    fn contains(&self, write: &Operation) -> bool {
        write.invoked > self.parting.at && write.completed <= Some(self.decision.at)
    }
}
