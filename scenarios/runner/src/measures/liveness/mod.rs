//! The checker of liveness. While nothing disturbs a set-up, it has to answer each request in time, and must not replace
//! a primary. After a fault or a spike of load, it has to return to that state.
//!
//! [`calm`] finds the times that can be judged. [`replies`] and [`elections`] judge them, and [`overload`] looks at what
//! follows the last disturbance. [`health`] checks that the servers admit an outage, and claim none without a cause.

mod calm;
mod commands;
mod elections;
mod health;
mod overload;
mod periods;
mod replies;

use squall_clock::Nanos;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_sim::OpId;

use crate::measures::basis::Basis;
use crate::run::run_record::RunRecord;

/// What the checker has found in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Liveness {
    pub(crate) late_replies: Vec<OpId>,
    pub(crate) unjudged_replies: u64,
    /// The operations whose client gave up before a reply was overdue.
    pub(crate) early_timeouts: usize,
    /// The late replies that only the backpressure of a site explains.
    pub(crate) held_writes: usize,
    /// The abandoned appends that took effect after a later one of their client.
    pub(crate) overtaken_writes: Vec<OpId>,
    pub(crate) needless_elections: u64,
    /// The elections that only the stall of a node explains.
    pub(crate) elections_after_stalls: usize,
    pub(crate) overload_after_trigger: Nanos,
    pub(crate) is_metastable: bool,
    /// `None` unless all servers were simulated, since only those are asked for their health.
    pub(crate) signals: Option<health::Signals>,
    /// The clients whose replies were not judged, each with the reason.
    pub(crate) unjudged_clients: Vec<String>,
    pub(crate) bases: Bases,
}

/// What each finding was taken from.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bases {
    pub(crate) replies: Basis,
    pub(crate) abandoned_writes: Basis,
    pub(crate) roles: Basis,
    pub(crate) overload: Basis,
    pub(crate) health: Basis,
}

impl Liveness {
    pub(crate) fn check(scenario: &Scenario, record: &RunRecord) -> Option<Liveness> {
        if record.never_began() {
            return None;
        }
        let mut found = Liveness::default();
        let is_simulated = !record.is_in_real_time && record.guests.servers.is_empty();
        let nodes = scenario.nodes.len() as u64;
        found.bases.health = match is_simulated {
            true => Basis::new("servers", nodes, 0),
            false => Basis::new("servers", 0, 0).in_doubt("real servers are not asked for their health"),
        };
        match calm::why_work_is_unknown(scenario, record) {
            Some(reason) => found.bases.overload = Basis::new(overload::CASES, 0, 0).in_doubt(reason),
            None => overload::judge(scenario, record, &mut found),
        }
        if let Some(reason) = calm::why_never_calm(scenario, record) {
            found.signals = is_simulated.then(|| health::judge(scenario, record, None));
            found.unjudged_replies = record.history.len() as u64;
            found.bases.replies = Basis::new(replies::CASES, 0, found.unjudged_replies).in_doubt(reason);
            found.bases.abandoned_writes = Basis::new(replies::CASES, 0, 0).in_doubt(reason);
            if elections::are_possible(scenario, record) {
                found.bases.roles = Basis::new(elections::CASES, 0, 0).in_doubt(reason);
            }
            return Some(found);
        }
        let disturbances = calm::Disturbances::of(scenario, record);
        found.signals = is_simulated.then(|| health::judge(scenario, record, Some(&disturbances)));
        replies::judge(scenario, record, &disturbances, &mut found);
        found.overtaken_writes = replies::overtaken_writes(scenario, record);
        found.bases.abandoned_writes = Basis::new(replies::CASES, record.history.len() as u64, 0);
        elections::judge(scenario, record, &disturbances, &mut found);
        Some(found)
    }

    /// A figure of the servers' health signals, which has no value if these were not sampled.
    pub(crate) fn of_signals(&self, figure: fn(&health::Signals) -> u64) -> Amount {
        self.signals.as_ref().map_or(Amount::NotJudged, |signals| Amount::Count(figure(signals)))
    }
}
