//! What the value of a measure was taken from.
//!
//! A checker that had no case to judge finds nothing, and so does one that could not decide. Its zero would look like a good
//! result. So a value comes with its *basis*: the cases that were judged, those that were not, and any doubt that remains.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use squall_analysis::anomalies::Tally;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Operation, WorkSpec};

use super::checked_run::CheckedRun;
use super::subject::Subject;

/// The cases behind a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Basis {
    /// The cases in words, such as "reads".
    pub cases: &'static str,
    pub tally: Tally,
    /// Why the true value may be higher than the one that was found, if it may. The text follows "because".
    pub doubt: Option<String>,
}

/// A value together with its basis. A measure that simply counts what has happened needs none.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reading {
    pub amount: Amount,
    pub basis: Option<Basis>,
}

impl Basis {
    pub(super) fn new(cases: &'static str, judged: u64, unjudged: u64) -> Basis {
        Basis { cases, tally: Tally { judged, unjudged }, doubt: None }
    }

    pub(super) fn in_doubt(self, reason: &str) -> Basis {
        Basis { doubt: Some(reason.to_owned()), ..self }
    }

    /// Adds the doubt only if no case was judged.
    pub(super) fn in_doubt_if_empty(self, reason: &str) -> Basis {
        if self.tally.judged == 0 { self.in_doubt(reason) } else { self }
    }

    pub fn to_json(&self) -> Value {
        json!({ "cases": self.cases, "judged": self.tally.judged, "of": self.tally.total(), "doubt": self.doubt })
    }
}

impl Reading {
    /// A value in doubt is a lower bound. Zero bounds nothing, so it is no value at all.
    pub(super) fn new(found: Amount, basis: Option<Basis>) -> Reading {
        let reading = Reading { amount: found, basis };
        match reading.doubt().is_some() && found.number() == Some(0) {
            true => Reading { amount: Amount::NotJudged, ..reading },
            false => reading,
        }
    }

    pub fn doubt(&self) -> Option<&str> {
        self.basis.as_ref()?.doubt.as_deref()
    }

    pub fn is_lower_bound(&self) -> bool {
        self.doubt().is_some() && self.amount.number().is_some()
    }

    /// The number of cases that the value leaves out.
    pub fn unjudged(&self) -> u64 {
        self.basis.as_ref().map_or(0, |basis| basis.tally.unjudged)
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.amount, if self.is_lower_bound() { " or more" } else { "" })
    }
}

/// The writes whose loss shows in the final data. A later write to a register hides the loss of an earlier one.
pub(super) fn kept_writes(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    let is_followed = |operation: &Operation| {
        matches!(operation.action, Action::Append | Action::Increment)
            || run.record.transactions.contains_key(&operation.id)
    };
    let writes =
        run.record.history.iter().filter(|operation| operation.is_write() && operation.is_acknowledged());
    let judged = writes.clone().filter(|write| is_followed(write)).count();
    let basis = Basis::new("acknowledged writes", judged as u64, (writes.count() - judged) as u64);
    Basis { doubt: served(run, subject, "writes", is_followed).doubt, ..basis }
}

pub(super) fn operations(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "operations", |_| true)
}

pub(super) fn reads(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "reads", |operation| operation.action == Action::Read)
}

pub(super) fn jobs(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "jobs", |operation| matches!(operation.action, Action::Put | Action::Append))
}

pub(super) fn requests_for_jobs(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "requests for jobs", |operation| {
        matches!(operation.action, Action::Pop | Action::Claim)
    })
}

pub(super) fn messages(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "messages", |operation| operation.action == Action::Publish)
}

/// The requests for a lock, or for a permit of a rate limiter.
pub(super) fn acquisitions(run: &CheckedRun<'_>, subject: Subject) -> Basis {
    served(run, subject, "requests", |operation| operation.action == Action::Acquire)
}

/// The served operations of one kind, among the clients that a measure is about.
///
/// Each group of clients needs one of its own, or a probe that works would vouch for a workload that never does.
fn served(
    run: &CheckedRun<'_>,
    subject: Subject,
    cases: &'static str,
    is_case: impl Fn(&Operation) -> bool,
) -> Basis {
    let mut served_by_client: BTreeMap<&str, u64> = BTreeMap::new();
    for operation in run.record.history.iter().filter(|operation| is_case(operation)) {
        *served_by_client.entry(&operation.client).or_default() += u64::from(operation.is_served());
    }
    let mut basis = Basis::new(cases, 0, 0);
    let groups = run.scenario.clients.iter().map(toml::Spanned::get_ref);
    for group in groups.filter(|group| subject.is_about(&group.work)) {
        let counts = group.machine_names().filter_map(|name| served_by_client.get(name.as_str()).copied());
        let Some(count) = counts.reduce(|sum, count| sum + count) else { continue };
        basis.tally.judged += count;
        if count == 0 && !may_stay_unserved(run.scenario, &group.work) {
            basis = basis.in_doubt(&format!("none of the {cases} of the clients `{}` succeeded", group.name));
        }
    }
    if basis.doubt.is_some() { basis } else { basis.in_doubt_if_empty(&format!("no {cases} succeeded")) }
}

/// Whether it can be right that these clients never succeed:
///
/// - All the time of a spike may lie within a fault.
/// - A client that only writes to replicas is there to show whether one of them becomes a primary.
/// - A WAIT within a script does not wait, so no replica can have confirmed that script's write.
fn may_stay_unserved(scenario: &Scenario, work: &WorkSpec) -> bool {
    let is_replica = |name: &String| {
        scenario
            .nodes
            .iter()
            .map(toml::Spanned::get_ref)
            .any(|node| node.name == *name && node.replica_of.is_some())
    };
    let watches_replicas =
        work.reads == 0.0 && !work.write_to.is_empty() && work.write_to.iter().all(is_replica);
    let is_spike = work.from.is_some() || work.until.is_some();
    is_spike || watches_replicas || work.wait.is_some_and(|wait| wait.in_script)
}
