//! The comparison with the same seed without faults. It tells an activity that a fault has ended from one
//! that was meant to end, and shows which harm needs no fault.

use squall_clock::Nanos;
use squall_scenario_format::file::Scenario;

use super::findings::{Findings, Step};
use crate::observed_run::ObservedRun;
use crate::traffic::activity::{Activity, Role};

/// The harm that a program can do to itself. Lost writes, and outages that end, are put down to the faults.
const POSSIBLE_WITHOUT_FAULTS: [&str; 10] = [
    "mutual-exclusion-violations",
    "doubled-writes",
    "missing-deliveries",
    "repeated-deliveries",
    "repeated-claims",
    "stranded-jobs",
    "skipped-entries",
    "lost-updates",
    "stale-reads",
    "unended-outages",
];

/// A routine's silence has to be this many times its longest pause. Its pauses may be random, as when callers ask for
/// it, and then the longest one of a single run is no upper bound.
const ROUTINE_PAUSE_FACTOR: u64 = 4;

/// Whether the run has faults, and harm of a kind that may not need them.
pub(super) fn has_harm_to_compare(record: &ObservedRun<'_>, findings: &Findings) -> bool {
    let mut measures = findings.anomalies.iter().map(|anomaly| anomaly.measure);
    record.first_trouble.is_some() && measures.any(|measure| POSSIBLE_WITHOUT_FAULTS.contains(&measure))
}

/// Marks the harm that needs no fault. Where the run had faults, the example is taken from `calm`, the
/// findings without them, since the run's own example may owe something to a fault.
pub(super) fn explain_harm(record: &ObservedRun<'_>, calm: Option<&Findings>, findings: &mut Findings) {
    for anomaly in findings.anomalies.iter_mut().filter(|it| POSSIBLE_WITHOUT_FAULTS.contains(&it.measure)) {
        if record.first_trouble.is_none() {
            findings.needs_no_fault.insert(anomaly.measure, "No fault is needed for this.");
            continue;
        }
        let Some(calm_findings) = calm else { continue };
        let same_kind = calm_findings.anomalies.iter().filter(|it| it.measure == anomaly.measure);
        let Some(example) = same_kind.min_by_key(|it| it.program != anomaly.program) else { continue };
        // The page has only the operations of this run, so these steps link to none.
        anomaly.steps = example.steps.iter().map(|step| Step { operation: None, ..step.clone() }).collect();
        anomaly.conclusion = example.conclusion;
        let remark = "No fault is needed for this: these steps are from the same seed without faults.";
        findings.needs_no_fault.insert(anomaly.measure, remark);
    }
}

/// What each program does in a run, and whether it still does so at its end.
pub(super) struct Activities<'a> {
    record: &'a ObservedRun<'a>,
    /// The activities of each program, in the order of the run's programs.
    by_program: Vec<Vec<Activity>>,
}

impl<'a> Activities<'a> {
    pub(super) fn of(scenario: &Scenario, record: &'a ObservedRun<'a>) -> Activities<'a> {
        let programs = record.programs.iter();
        let by_program = programs
            .map(|program| program.traffic.activities(scenario, record.first_trouble, program.ended))
            .collect();
        Activities { record, by_program }
    }

    pub(super) fn of_program(&self, program: usize) -> &[Activity] {
        &self.by_program[program]
    }

    /// The activity of this machine that corresponds to one of another run, and whether it lasts until the
    /// machine's end.
    pub(super) fn counterpart(&self, machine: &str, wanted: &Activity) -> Option<(&Activity, bool)> {
        let program = self.record.programs.iter().position(|program| program.machine == machine)?;
        // A process that was restarted may have drawn other IDs.
        let similar = self.by_program[program].iter().filter(|it| it.resembles(wanted));
        // The name of a routine is already without the IDs of its key. Its remaining digits tell scripts apart.
        let similar = similar.filter(|it| it.role != Role::Routine || it.name == wanted.name);
        let found = similar.max_by_key(|it| (it.name == wanted.name, it.until))?;
        Some((found, found.expected_by() >= self.record.programs[program].ended))
    }

    pub(super) fn goes_on(&self, machine: &str, wanted: &Activity) -> bool {
        self.counterpart(machine, wanted).is_some_and(|(_, lasts)| lasts)
    }
}

/// Whether an activity is so regular without faults that this much silence cannot be one of its pauses.
pub(super) fn is_too_long_for_a_pause(silence: Nanos, undisturbed: &Activity) -> bool {
    let margin = if undisturbed.role == Role::Routine { ROUTINE_PAUSE_FACTOR } else { 1 };
    silence.0 > undisturbed.longest_pause.0.saturating_mul(margin)
}
