//! What the checkers have found: figures for each program, anomalies, and what they could not judge.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::Amount;
use squall_sim::OpId;

use super::judged::Tallies;
use crate::observed_run::ObservedRun;

#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The findings of each program, in the order of the run's programs.
    pub programs: Vec<ProgramFindings>,
    /// The anomalies of all programs, with the gravest kinds first.
    pub anomalies: Vec<Anomaly>,
    /// How many cases the checkers could and could not decide, in all programs together.
    pub tallies: Tallies,
    /// The number of activities that stopped while another program took their place. The caller has to count them
    /// as excuses.
    pub standby_consumers: usize,
    /// Whether a measure depends on the run of the same seed without faults, which the record lacks.
    pub needs_comparison: bool,
    /// Whether a run without faults would show if some of the harm needs no fault.
    pub has_harm_to_compare: bool,
    /// The measures whose harm also occurs without faults, each with the sentence that says so.
    pub needs_no_fault: BTreeMap<&'static str, &'static str>,
}

#[derive(Clone, Debug, Default)]
pub struct ProgramFindings {
    pub machine: String,
    /// The program's figures, by the name of the measure. Those that are zero are left out.
    pub figures: BTreeMap<&'static str, Amount>,
    pub not_judged: Vec<String>,
    /// The message with which the run fails, if the program is a service that no node has ever served.
    pub never_served: Option<String>,
}

/// All cases of one kind in one program, and the story of one of them.
#[derive(Clone, Debug)]
pub struct Anomaly {
    pub measure: &'static str,
    pub program: usize,
    pub title: String,
    /// The events that show one case, in the order of time.
    pub steps: Vec<Step>,
    /// What follows from the steps, and what helps.
    pub(crate) conclusion: &'static str,
    pub operations: Vec<OpId>,
}

/// One line of an explanation: a command, a fault, or another event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    pub at: Mono,
    pub who: String,
    pub text: String,
    pub operation: Option<OpId>,
}

impl Step {
    pub(super) fn event(at: Mono, who: &str, text: impl Into<String>) -> Step {
        Step { at, who: who.to_owned(), text: text.into(), operation: None }
    }
}

/// A count with its noun, such as `1 job` or `2 jobs`.
pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl Findings {
    pub(super) fn of(record: &ObservedRun<'_>) -> Findings {
        let machines = record.programs.iter().map(|program| program.machine.clone());
        let programs = machines.map(|machine| ProgramFindings { machine, ..ProgramFindings::default() });
        Findings { programs: programs.collect(), ..Findings::default() }
    }

    pub(super) fn count(&mut self, program: usize, measure: &'static str, count: usize) {
        self.add(program, measure, Amount::Count(count as u64));
    }

    pub(super) fn longest(&mut self, program: usize, measure: &'static str, time: Nanos) {
        self.add(program, measure, Amount::Time(time));
    }

    fn add(&mut self, program: usize, measure: &'static str, amount: Amount) {
        if amount.number() != Some(0) {
            let known = self.programs[program].figures.entry(measure).or_insert(Amount::Never);
            *known = known.together(amount);
        }
    }

    /// Reports `count` cases that a checker could not decide. `why` continues the sentence after the noun.
    pub(super) fn not_judged(&mut self, program: usize, count: usize, noun: &str, why: &str) {
        self.count(program, "unjudged-traffic", count);
        if count > 0 {
            self.programs[program].not_judged.push(format!("{} {why}", counted(count, noun)));
        }
    }

    /// Adds an anomaly. Its steps are sorted and deduplicated, since several calls can lead to the same
    /// fault.
    pub(super) fn report(&mut self, mut anomaly: Anomaly) {
        anomaly.steps.sort_by_key(|step| (step.at, step.operation));
        let mut told = BTreeSet::new();
        anomaly.steps.retain(|step| told.insert((step.at, step.operation.ok_or_else(|| step.text.clone()))));
        self.anomalies.push(anomaly);
    }

    /// What follows from the steps of an anomaly, and what helps.
    pub fn conclusion(&self, anomaly: &Anomaly) -> String {
        match self.needs_no_fault.get(anomaly.measure) {
            Some(remark) => format!("{remark} {}", anomaly.conclusion),
            None => anomaly.conclusion.to_owned(),
        }
    }

    /// The value for the chosen machines together; `None` if it is zero.
    pub fn amount(&self, measure: &str, is_chosen: impl Fn(&str) -> bool) -> Option<Amount> {
        let chosen = self.programs.iter().filter(|program| is_chosen(&program.machine));
        chosen.filter_map(|program| program.figures.get(measure).copied()).reduce(Amount::together)
    }

    /// The operations that show the harm of a measure at the chosen machines.
    pub fn proof(&self, measure: &str, is_chosen: impl Fn(&str) -> bool) -> Vec<OpId> {
        let fits = |anomaly: &&Anomaly| {
            anomaly.measure == measure && is_chosen(&self.programs[anomaly.program].machine)
        };
        self.anomalies.iter().filter(fits).flat_map(|anomaly| anomaly.operations.iter().copied()).collect()
    }
}
