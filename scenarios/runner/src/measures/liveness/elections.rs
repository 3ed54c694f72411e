//! Needless elections: replicas that became primaries although nothing had happened to their primary.

use std::collections::BTreeMap;

use squall_scenario_format::file::Scenario;

use super::Liveness;
use super::calm::Disturbances;
use crate::measures::basis::Basis;
use crate::run::run_record::RunRecord;

pub(super) const CASES: &str = "samples of roles";

pub(super) fn are_possible(scenario: &Scenario, record: &RunRecord) -> bool {
    record.elects_primaries || scenario.sites.iter().any(|site| site.group)
}

pub(super) fn judge(
    scenario: &Scenario,
    record: &RunRecord,
    disturbances: &Disturbances,
    found: &mut Liveness,
) {
    if !are_possible(scenario, record) {
        return;
    }
    let mut basis = Basis::new(CASES, 0, 0);
    let mut previous = BTreeMap::new();
    for sample in &record.samples {
        let before = previous.insert(&sample.node, sample);
        let Some(before) = before.filter(|_| sample.at > record.begin) else { continue };
        let is_promoted = sample.state.is_primary && !before.state.is_primary;
        // The promotion happened after the earlier sample was requested, and before the later one was answered.
        let window = before.at..sample.answered;
        if disturbances.all.touches(window.clone()) {
            basis.tally.unjudged += 1;
            found.elections_after_stalls +=
                usize::from(is_promoted && !disturbances.injected.touches(window));
        } else {
            basis.tally.judged += 1;
            found.needless_elections += u64::from(is_promoted);
        }
    }
    found.bases.roles = basis.in_doubt_if_empty("the run had no calm time");
}
