//! How many seconds of writes a run has lost at a stretch. Two servers that play one scenario acknowledge different
//! writes, so they are compared by this time instead of by the writes themselves.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, OpId};

use crate::measures::checked_run::CheckedRun;
use crate::run::run_record::RunRecord;

/// A longer pause between two writes counts as this long, so that an outage between two lost writes is no loss.
const PAUSE_MAX: Nanos = Nanos::from_secs(1);

/// Writes that one node has acknowledged to one client, one after the other, and that are all lost.
#[derive(Clone, Debug, Default)]
pub(crate) struct LostStretch {
    pub(crate) length: Nanos,
    pub(crate) writes: Vec<OpId>,
    last_acknowledged: Option<Mono>,
}

/// The longest stretch of a run, or `None` if its final data could not be read.
pub(crate) fn longest_loss(scenario: &Scenario, record: &RunRecord) -> Option<LostStretch> {
    record.final_data.as_ref()?;
    let run = CheckedRun::new(scenario, record);
    let lost: BTreeSet<OpId> = run.lost().operations.iter().copied().collect();
    let mut open: BTreeMap<(&str, &str), LostStretch> = BTreeMap::new();
    let mut ended = Vec::new();
    for write in record.history.iter().filter(|it| it.action != Action::Read && it.is_acknowledged()) {
        let client_and_node = (write.client.as_str(), write.node.as_str());
        if !lost.contains(&write.id) {
            ended.extend(open.remove(&client_and_node));
            continue;
        }
        let stretch = open.entry(client_and_node).or_default();
        if let Some((before, now)) = stretch.last_acknowledged.zip(write.completed) {
            stretch.length = stretch.length + now.since(before).min(PAUSE_MAX);
        }
        // Overlapping requests may be answered in another order.
        stretch.last_acknowledged = stretch.last_acknowledged.max(write.completed);
        stretch.writes.push(write.id);
    }
    ended.extend(open.into_values());
    Some(ended.into_iter().max_by_key(|stretch| stretch.length).unwrap_or_default())
}
