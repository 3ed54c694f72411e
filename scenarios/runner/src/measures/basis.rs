//! What the value of a measure was taken from.
//!
//! A checker that had no case to judge finds nothing, and so does one that could not decide. Its zero would look like a good
//! result. So a value comes with its *basis*: the cases that were judged, those that were not, and any doubt that remains.
//!
//! The nodes and the simulated clients give a measure one basis. Programs add one for each question of their checkers on
//! which the measure depends.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use squall_analysis::anomalies::{Question, Tally};
use squall_analysis::outage::{Outage, Outages};
use squall_scenario_format::amount::{Amount, Unit};
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Operation, Workload};

use super::checked_run::CheckedRun;
use super::lag::Lag;
use super::subject::Subject;

/// The cases behind a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Basis {
    /// The cases in words, such as "reads".
    pub cases: &'static str,
    pub tally: Tally,
    /// Why the true value may be higher than the one that was found, if it may. The text follows "because".
    pub doubt: Option<String>,
    /// The question about programs to which the cases belong, if they do.
    pub question: Option<Question>,
    pub(super) margin: Margin,
}

/// Where the true value lies if the one that was found is in doubt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Margin {
    /// Each unjudged case may add one to a count. Without such cases, and for other units, there is no upper bound.
    #[default]
    OnePerCase,
    /// An unjudged case may hide any amount, as a connection does that could not be read.
    Unlimited,
    /// No value was found, but samples give these bounds.
    Sampled { least: u64, most: Option<u64> },
}

/// A value together with its basis. A measure that simply counts what has happened needs none.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reading {
    pub amount: Amount,
    pub basis: Option<Basis>,
}

impl Basis {
    pub(super) fn new(cases: &'static str, judged: u64, unjudged: u64) -> Basis {
        Basis { cases, tally: Tally { judged, unjudged }, ..Basis::default() }
    }

    /// The cases of programs. They leave a doubt if less than `min_percent` of them were judged.
    pub(super) fn of_question(question: Question, tally: Tally, min_percent: u8) -> Basis {
        let cases = question.cases();
        let doubt = tally
            .is_below(min_percent)
            .then(|| format!("only {} of {} {cases} could be followed", tally.judged, tally.total()));
        let margin = if question == Question::Connections { Margin::Unlimited } else { Margin::OnePerCase };
        Basis { cases, tally, doubt, question: Some(question), margin }
    }

    /// The basis of a measure that is taken from what only the simulator sees, in a run with real processes.
    pub(super) fn outside_simulator() -> Basis {
        Basis::new("runs in the simulator", 0, 0).in_doubt("only the simulator can observe that")
    }

    /// One basis in place of two. Cases of one kind add up. Of different kinds, the first one that is in doubt is kept.
    pub(super) fn together(mut self, other: Basis) -> Basis {
        if self.cases == other.cases {
            self.tally += other.tally;
            return Basis { doubt: self.doubt.or(other.doubt), ..self };
        }
        if self.doubt.is_none() && other.doubt.is_some() { other } else { self }
    }

    /// The least and the most that the true value can be, whatever became of the cases that were not judged.
    pub(super) fn bounds(&self, found: Amount, unit: Unit) -> (u64, Option<u64>) {
        let found = found.number().unwrap_or_default();
        let unjudged = self.tally.unjudged;
        match self.margin {
            Margin::Sampled { least, most } => (least, most),
            _ if unjudged == 0 && self.doubt.is_none() => (found, Some(found)),
            Margin::OnePerCase if unit == Unit::Count && unjudged > 0 => (found, Some(found + unjudged)),
            Margin::OnePerCase | Margin::Unlimited => (found, None),
        }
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

/// The measures that the final data can raise. Without that data, only what was seen during the run is known.
pub(super) fn final_state(run: &CheckedRun<'_>, _: Subject) -> Basis {
    with_final_state(run, Basis::default())
}

/// Adds the doubt of [`final_state`] to a basis.
pub(super) fn with_final_state(run: &CheckedRun<'_>, basis: Basis) -> Basis {
    match run.record.final_data {
        Some(_) => basis,
        None => Basis::new("final states", 0, 0).in_doubt("the data could not be read at the end"),
    }
}

/// Adds a doubt to the basis of a measure that counts only from the recovery on, if there was none.
pub(super) fn with_recovery(run: &CheckedRun<'_>, basis: Basis) -> Basis {
    match run.record.recovered {
        Some(_) => basis,
        None => Basis::new("recoveries", 0, 0).in_doubt("the nodes have not recovered"),
    }
}

/// The samples of the nodes' roles, offsets and counters since the beginning.
pub(super) fn samples(run: &CheckedRun<'_>, _: Subject) -> Basis {
    let count = run.record.samples.iter().filter(|sample| sample.at > run.record.begin).count();
    sampled(run, "samples", count, "the run ended before the first sample; see `every` in [observe]")
}

pub(super) fn samples_of_memory(run: &CheckedRun<'_>, _: Subject) -> Basis {
    let count = run.record.memory.iter().filter(|sample| sample.at > run.record.begin).count();
    let reason = "the run ended before the first sample of memory; see `digest_every` in [observe]";
    sampled(run, "samples of memory", count, reason)
}

/// A scenario without nodes has nothing to sample, so its zeros are true.
fn sampled(run: &CheckedRun<'_>, cases: &'static str, count: usize, reason: &str) -> Basis {
    let basis = Basis::new(cases, count as u64, 0);
    if run.scenario.nodes.is_empty() { basis } else { basis.in_doubt_if_empty(reason) }
}

/// An outage that lasts until the run stops may have gone on for any time.
pub(super) fn outage(outages: &Outages) -> Basis {
    match outages.longest.as_ref().filter(|longest| longest.is_unended) {
        Some(Outage { client, .. }) => {
            Basis::new("outages", 0, 1).in_doubt(&format!("{client} was still not served at the end"))
        }
        None => Basis::default(),
    }
}

/// The basis of a figure of the lag. `bounds` tells what samples say about that figure.
pub(super) fn lag(run: &CheckedRun<'_>, bounds: fn(&Lag) -> (u64, Option<u64>)) -> Basis {
    if !run.has_only_samples_of_lag() {
        return Basis::default();
    }
    let (least, most) = bounds(run.lag());
    let basis = Basis { margin: Margin::Sampled { least, most }, ..Basis::new("writes", 0, 0) };
    basis.in_doubt("the offsets of real processes are only sampled")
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
fn may_stay_unserved(scenario: &Scenario, work: &Workload) -> bool {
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
