//! Needless elections: replicas that became primaries although nothing had happened to their primary.

use std::collections::BTreeMap;

use squall_scenario_format::file::Scenario;

use super::Liveness;
use super::calm::Disturbances;
use crate::run::run_record::RunRecord;

pub(super) fn judge(
    scenario: &Scenario,
    record: &RunRecord,
    disturbances: &Disturbances,
    found: &mut Liveness,
) {
    let has_elections = record.elects_primaries || scenario.sites.iter().any(|site| site.group);
    let mut previous = BTreeMap::new();
    for sample in record.samples.iter().filter(|_| has_elections) {
        let Some(before) = previous.insert(&sample.node, sample) else { continue };
        let is_promoted = sample.at > record.begin && sample.state.is_primary && !before.state.is_primary;
        // The promotion happened after the earlier sample was requested, and before the later one was answered.
        let window = before.at..sample.answered;
        if !is_promoted || disturbances.injected.touches(window.clone()) {
            continue;
        }
        if disturbances.all.touches(window) {
            found.elections_after_stalls += 1;
        } else {
            found.needless_elections += 1;
        }
    }
}
