//! The result of a run: failures, a summary for people ([`summary`]), and JSON for programs ([`json`]). A report does
//! not depend on the computer that made it; only [`WallTime`] does.

pub mod artefacts;
pub(crate) mod html_report;
mod json;
pub mod recording;
pub mod seed_figures;
mod story;
mod summary;
pub(crate) mod text_table;
pub mod variant_table;

use std::path::PathBuf;

use serde_json::Value;
use squall_clock::{Mono, Nanos};
use squall_driver::Probes;
use squall_sim::checkers::{Divergence, ImpossibleOffset};
use squall_sim::{Fault, OpId, Run, Span};

use crate::format::file::{Bound, Compatible, Expectation, Scenario};
use crate::measures::amount::{Amount, Seconds};
use crate::measures::{MEASURES, Measures, measure_by_name};
use crate::run::program::ProgramRun;
use crate::run::run_record::{FaultKind, RunRecord};
use summary::LagTable;

/// Programs that need all operations can read the data of the HTML report.
const PROOF_SHOWN_MAX: usize = 20;

/// What a report contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Detail {
    #[default]
    Full,
    /// All measures, but no trace.
    Measures,
    /// Only whether the run failed, and why. Other measures are not computed.
    Verdict,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub name: String,
    pub title: String,
    pub seed: u64,
    pub measures: Measures,
    /// The coverage probes that any node has reached.
    pub probes: Probes,
    /// Violated invariants and expectations.
    pub failures: Vec<Failure>,
    pub operations: u64,
    pub events: u64,
    pub simulated: Nanos,
    pub trace_lines: u64,
    pub trace_hash: u64,
    /// The server program; `None` in the simulator.
    pub server: Option<ServerProgram>,
    /// Required probes that could not be checked, because real processes do not report them.
    pub unjudged_probes: Vec<String>,
    /// The data of the HTML report, if requested.
    pub(crate) page_data: Option<Value>,
    /// The user's programs.
    pub programs: Vec<ProgramRun>,
    /// What happened, in a paragraph; only with [`Detail::Full`].
    pub story: String,
    /// Whose behaviour Squall's servers had; `None` if other servers ran.
    pub(crate) compatible: Option<Compatible>,
    lag: Option<LagTable>,
    /// Why the run says nothing about a program of the user's.
    missed_fault: Option<String>,
    /// Orders that no node accepted, and those behind them.
    unfinished_orders: Vec<String>,
    /// The interval of the samples.
    sampled_every: Span,
}

/// A server program: Squall's or another one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerProgram {
    pub path: PathBuf,
    /// The name and version that the program reports.
    pub name: String,
    pub is_squall: bool,
}

/// A violated invariant or expectation, and the operations that prove it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub text: String,
    pub proof: Vec<OpId>,
    /// The kinds of the faults during which it happened, or next to which.
    pub(crate) faults: Vec<FaultKind>,
}

/// How long the run took in reality.
#[derive(Clone, Copy, Debug)]
pub struct WallTime {
    pub elapsed: Nanos,
}

impl Report {
    pub(crate) fn new(
        name: &str,
        scenario: &Scenario,
        seed: u64,
        run: &Run<RunRecord>,
        detail: Detail,
    ) -> Report {
        let record = &run.outcome;
        let measures = Measures::compute(scenario, record, |measure| {
            detail != Detail::Verdict || scenario.expects(measure)
        });
        let missed_faults = missed_faults(scenario, seed, record);
        let reasons = record.abort_reason.iter().chain(&missed_faults);
        let mut failures: Vec<Failure> = reasons.cloned().map(Failure::without_proof).collect();
        failures.extend(record.programs.iter().filter_map(ProgramRun::failure).map(Failure::without_proof));
        failures.extend(invariant_violations(&measures));
        failures.extend(unreached_probes(scenario, record.probes));
        failures.extend(unmet_expectations(scenario, &measures));
        for failure in &mut failures {
            failure.faults = record.faults_around(&failure.proof);
        }
        let lag = LagTable::new(&measures, &scenario.observe);
        Report {
            name: name.to_owned(),
            title: scenario.title.clone(),
            story: if detail == Detail::Full {
                story::tell(scenario, record, &measures)
            } else {
                String::new()
            },
            compatible: Some(scenario.compatible.unwrap_or_default()),
            seed,
            measures,
            probes: record.probes,
            failures,
            operations: record.history.len() as u64,
            events: run.events,
            simulated: run.simulated,
            trace_lines: run.trace.lines,
            trace_hash: run.trace.hash,
            lag,
            missed_fault: missed_faults.into_iter().next(),
            server: None,
            unjudged_probes: Vec::new(),
            page_data: None,
            programs: record.programs.clone(),
            unfinished_orders: record.unfinished_orders.clone(),
            sampled_every: scenario.observe.every,
        }
    }

    pub fn passed(&self) -> bool {
        self.failures.is_empty()
    }

    /// Whether the run passed, and the harm that it did, also where the scenario allows it.
    pub fn verdict(&self) -> String {
        let verdict = match &self.missed_fault {
            Some(reason) => format!("FAILED: {reason}"),
            None => if self.passed() { "passed" } else { "FAILED" }.to_owned(),
        };
        match self.measures.harms().as_slice() {
            [] => verdict,
            harms => format!("{verdict}, with {}", harms.join(", ")),
        }
    }

    /// Whether the run passed without any harm.
    pub fn is_clean(&self) -> bool {
        self.passed() && self.measures.harms().is_empty()
    }

    /// The command that repeats the run.
    pub fn replay_command(&self) -> String {
        match &self.server {
            None => format!("squall run {} --seed {}", self.name, self.seed),
            Some(server) => {
                let exec: String = self.programs.iter().filter_map(ProgramRun::option).collect();
                format!(
                    "squall real {} --seed {} --server {}{exec}",
                    self.name,
                    self.seed,
                    server.path.display()
                )
            }
        }
    }
}

impl Failure {
    fn new(text: String, proof: Vec<OpId>) -> Failure {
        Failure { text, proof, faults: Vec::new() }
    }

    fn without_proof(text: String) -> Failure {
        Failure::new(text, Vec::new())
    }

    /// The numbers of the most important operations.
    fn first_of_proof(&self) -> Vec<u64> {
        self.proof.iter().take(PROOF_SHOWN_MAX).map(|id| id.0).collect()
    }
}

impl WallTime {
    /// Simulated seconds per real second.
    pub fn speed(&self, report: &Report) -> f64 {
        report.simulated.0 as f64 / self.elapsed.0.max(1) as f64
    }
}

/// The programs that have not met the first fault or order of the scenario.
fn missed_faults(scenario: &Scenario, seed: u64, record: &RunRecord) -> Vec<String> {
    if record.programs.is_empty() || record.phase_end == Mono(0) {
        return Vec::new();
    }
    let faults = scenario.fault_plan(seed).steps.into_iter().map(|step| {
        let is_instant = matches!(step.fault, Fault::Reset { .. } | Fault::Blackhole { .. });
        let lasting = step.lasting.map(|lasting| lasting.0).or(is_instant.then_some(Nanos::ZERO));
        (step.at.0, lasting.map_or(scenario.fault_phase.duration.0, |lasting| step.at.0 + lasting))
    });
    let orders = scenario.operator.iter().map(|step| (step.get_ref().at.0, step.get_ref().at.0));
    let Some((begin, end)) = faults.chain(orders).min() else { return Vec::new() };
    let missed = |program: &ProgramRun| program.missed_fault(record.begin + begin, record.begin + end);
    record.programs.iter().filter_map(missed).collect()
}

/// Violations of what must hold in every run.
fn invariant_violations(measures: &Measures) -> Vec<Failure> {
    let divergences = measures.divergences.iter().map(|Divergence { one, other }| {
        format!(
            "{} and {} hold different data at offset {} of history {}",
            one.node, other.node, one.offset, one.replid
        )
    });
    let impossible_offsets = measures.impossible_offsets.iter().map(|ImpossibleOffset { earlier, later }| {
        format!(
            "{} was at offset {} of history {} after {}, but {} at offset {} after {}",
            earlier.node,
            earlier.offset,
            earlier.replid,
            Seconds(earlier.answered.since(measures.begin)),
            later.node,
            later.offset,
            Seconds(later.at.since(measures.begin)),
        )
    });
    let mut failures: Vec<Failure> =
        divergences.chain(impossible_offsets).map(Failure::without_proof).collect();
    failures.extend(measures.cluster.violations().cloned().map(Failure::without_proof));
    for measure in MEASURES {
        let amount = measures.get(measure.name);
        if let Some(violation) = measure.must_be_zero.filter(|_| amount != Amount::Count(0)) {
            failures
                .push(Failure::new(format!("{amount} {violation}"), measures.proof(measure.name).to_vec()));
        }
    }
    failures
}

/// Failures for required probes that no node has reached.
fn unreached_probes(scenario: &Scenario, probes: Probes) -> Vec<Failure> {
    let reached = |name: &&String| probes.iter().any(|probe| probe.name() == name.as_str());
    let missed = scenario.covers.iter().filter(|name| !reached(name));
    missed
        .map(|name| Failure::without_proof(format!("no node reached `{name}`, which the scenario covers")))
        .collect()
}

fn unmet_expectations(scenario: &Scenario, measures: &Measures) -> Vec<Failure> {
    let mut unmet = Vec::new();
    for Expectation { measure, at_least, at_most } in scenario.expectations.iter().map(toml::Spanned::get_ref)
    {
        let known = measure_by_name(measure).expect("the scenario has been checked");
        let bound = |bound: &Bound| bound.number_in(known.unit).expect("the scenario has been checked");
        let amount = measures.get(measure);
        let least = at_least.as_ref().map(bound).filter(|least| amount.number().is_none_or(|is| is < *least));
        let most = at_most.as_ref().map(bound).filter(|most| amount.number().is_none_or(|is| is > *most));
        let rule = known.rule.map(|rule| format!(" ({rule})")).unwrap_or_default();
        for (limit, bound) in [("least", least), ("most", most)] {
            let Some(bound) = bound.map(|bound| known.unit.amount(bound)) else { continue };
            let text = format!("{measure} is {amount}; at {limit} {bound} expected{rule}");
            unmet.push(Failure::new(text, measures.proof(measure).to_vec()));
        }
    }
    unmet
}
