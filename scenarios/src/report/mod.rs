//! The result of a run: failures, a summary for people ([`summary`]), and JSON for programs ([`json`]). A report does
//! not depend on the computer that made it; only [`WallTime`] does.
//!
//! # The verdict
//!
//! A run has passed if it has no failures. `Report::new` collects them in this order:
//!
//! 1. What kept the run from its course: an abort, or a program that failed or missed the faults. A crashed server ends
//!    the run, and is its only failure.
//! 2. What the checkers have found: unserved or silent programs, violated invariants, and unmet expectations.
//! 3. The *harm*: damage such as a doubled write, which no expectation bounds. By default only that to programs counts.
//!
//! With `never_worse_than`, a run also fails if it ends worse than that server's, and nodes that do not recover are no
//! failure where that server's do not either.
//!
//! A run is *inconclusive* if a guest has halted it, or if it would pass but has tested nothing or too little, as when
//! no operation has met its fault. The reason is then its only failure, so that no caller takes it for a pass.

pub mod artefacts;
mod cause;
mod concealment;
pub mod coverage;
pub mod differences;
pub(crate) mod html_report;
pub mod ignored_settings;
pub(crate) mod inputs;
pub mod jepsen;
pub(crate) mod json;
mod programs;
pub mod recording;
mod remarks;
pub mod seed_figures;
pub mod signature;
mod story;
mod summary;
pub(crate) mod text_table;
mod transactions;
mod unmet_faults;
mod untested;
pub mod variant_table;

use std::collections::BTreeMap;

use serde_json::Value;
use squall_clock::{Mono, Nanos};
use squall_driver::Probes;
use squall_guest::Halt;
use squall_scenario_format::amount::{Amount, Seconds};
use squall_scenario_format::file::{Compatible, Order, Scenario};
use squall_scenario_format::model::Scale;
use squall_scenario_format::programs::shell_word;
use squall_scenario_format::system::SystemSpec;
use squall_sim::checkers::{Divergence, ImpossibleOffset};
use squall_sim::{Fault, OpId, Operation, Run, Span};

use coverage::Coverage;
use signature::Signature;
use squall_runner::comparison::{Comparison, Difference, Remedy};
use squall_runner::measures::harm::{Harm, list_harm};
use squall_runner::measures::judged_share::why_inconclusive;
use squall_runner::measures::{MEASURES, Measures, lack_of_program, unmet_expectations};
use squall_runner::nodes::binary::ServerProgram;
use squall_runner::run::detail::Detail;
use squall_runner::run::program::{ProgramEnd, ProgramRun};
use squall_runner::run::replay::Replayed;
use squall_runner::run::run_record::{FaultKind, RunRecord};
use summary::LagTable;
use transactions::TransactionFindings;
use unmet_faults::UnmetFaults;
pub use untested::NothingTested;

/// Programs that need all operations can read the data of the HTML report.
const PROOF_SHOWN_MAX: usize = 20;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub name: String,
    pub title: String,
    pub seed: u64,
    pub measures: Measures,
    /// The coverage probes that any node has reached.
    pub probes: Probes,
    pub coverage: Coverage,
    /// Violated invariants and expectations.
    pub failures: Vec<Failure>,
    /// The harm that no expectation bounds. Each entry that fails the run is among the failures, too.
    pub harm: Vec<Harm>,
    /// With `never_worse_than`: how that server ends the same scenario.
    pub comparison: Option<Comparison>,
    /// The commands with which the run has ended reported refusals.
    pub remedies: Vec<Remedy>,
    /// With `compatible`: what the run has met that the imitated server would handle differently.
    pub differences: Vec<Difference>,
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
    /// The history in Jepsen's format, if requested.
    pub history: Option<String>,
    /// The user's programs.
    pub programs: Vec<ProgramRun>,
    /// Why a guest has ended the run. It is then inconclusive, and this is its only failure.
    pub halt: Option<Halt>,
    /// Why the run has tested nothing, or too little. It is then inconclusive too, and its only failure says so.
    pub nothing_tested: Option<NothingTested>,
    /// The parts of the set-up about which the run says nothing.
    pub untested: Vec<String>,
    /// The run was aborted before its faults, so it has a cause, but no results.
    pub(crate) never_began: bool,
    /// A halt, a crash or `only_alive` has ended the run before its data was read, so most measures are unknown.
    pub(crate) lacks_final_state: bool,
    /// Whether the measures say anything. Those of a run that was halted, never began, or lacked the work of its programs
    /// are only zeros or lower bounds.
    pub has_figures: bool,
    /// The result of playing a run with guests again.
    pub replayed: Option<Replayed>,
    /// Hashes of what the guests have read; only with the data of the HTML report.
    pub(crate) inputs: Option<BTreeMap<String, String>>,
    /// The real servers in the simulator, in words.
    guest_servers: Option<String>,
    /// The options that a replay needs, each after a space.
    options: String,
    /// What happened, in a paragraph; only with [`Detail::Full`].
    pub story: String,
    /// Whose behaviour Squall's servers had; `None` if other servers ran.
    pub(crate) compatible: Option<Compatible>,
    has_nodes: bool,
    /// With `[system]`: how its model was scaled.
    scale: Option<Scale>,
    lag: Option<LagTable>,
    /// The measures that are in doubt, each row with their names and the reason.
    doubts: Vec<String>,
    transactions: Option<TransactionFindings>,
    /// Why the run says nothing about a program of the user's.
    missed_fault: Option<String>,
    /// Orders that no node accepted, and those behind them.
    unfinished_orders: Vec<String>,
    /// How many of them no node could have refused, because they are sent only once.
    unsent_orders: usize,
    /// The interval of the samples.
    sampled_every: Span,
}

/// A violated invariant or expectation, and the operations that prove it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub text: String,
    pub proof: Vec<OpId>,
    /// A failure that only follows from an earlier one has none.
    pub signatures: Vec<Signature>,
    /// The kinds of the faults during which it happened, or next to which.
    pub(crate) faults: Vec<FaultKind>,
    /// The kind of fault or order that it goes back to, in words.
    pub(crate) cause: Option<String>,
}

/// How long the run took in reality.
#[derive(Clone, Copy, Debug)]
pub struct WallTime {
    pub elapsed: Nanos,
}

impl Report {
    /// Judges a recorded run.
    pub fn new(name: &str, scenario: &Scenario, seed: u64, run: &Run<RunRecord>, detail: Detail) -> Report {
        let record = &run.outcome;
        let measures = Measures::compute(scenario, record, |measure| detail.includes(scenario, measure));
        let missed_faults = missed_faults(scenario, record);
        let may_stay_unrecovered = may_stay_unrecovered(scenario, record);
        let abort_reason = record.abort_reason.as_ref().filter(|_| !may_stay_unrecovered);
        let reasons = abort_reason.into_iter().chain(&missed_faults);
        let mut failures: Vec<Failure> = reasons.cloned().map(Failure::without_proof).collect();
        failures.extend(program_failures(scenario, record));
        let possible_causes_of_no_start = failures.len();
        failures.extend(
            lack_of_program(scenario).filter(|_| record.programs.is_empty()).map(Failure::without_proof),
        );
        let unserved = measures.findings.programs.iter().filter_map(|program| program.never_served.clone());
        failures.extend(unserved.map(Failure::without_proof));
        let silent = measures.unexpected_silence(scenario).into_iter();
        failures
            .extend(silent.map(|anomaly| Failure::new(anomaly.title.clone(), anomaly.operations.clone())));
        failures.extend(failed_preceding_commands(scenario, record));
        failures.extend(record.broken_refusal.clone().map(Failure::without_proof));
        if let Some(Comparison::Worse { text, proof }) = &record.comparison {
            failures.push(Failure::new(text.clone(), proof.clone()));
        }
        failures.extend(invariant_violations(record, &measures, may_stay_unrecovered));
        failures.extend(record.replica_differences.iter().map(|found| {
            let text =
                format!("{} differs from its primary {}: {}", found.replica, found.primary, found.text);
            Failure { signatures: Signature::of_difference(scenario, found), ..Failure::without_proof(text) }
        }));
        failures.extend(record.backups.violations.iter().cloned().map(Failure::without_proof));
        failures.extend(missed_aims(scenario, record).into_iter().map(Failure::without_proof));
        failures.extend(record.forbidden_replies.iter().cloned().map(Failure::without_proof));
        let reviewed = record.undone_decisions.iter().chain(&record.destroyed_writes);
        failures.extend(reviewed.cloned().map(|(text, proof)| Failure::new(text, proof)));
        // Real servers report no probes. With any of them, `covers` is named as not judged instead.
        let has_probes = record.guests.servers.is_empty();
        if has_probes {
            failures.extend(unreached_probes(scenario, record.probes));
        }
        failures.extend(
            unmet_expectations(scenario, &measures)
                .into_iter()
                .map(|(text, proof)| Failure::of_expectation(scenario, record, text, proof)),
        );
        if record.never_began() || scenario.recovery.only_alive {
            // The other failures only follow from the fact that the run never began, or are not asked for.
            failures.truncate(possible_causes_of_no_start);
        }
        if abort_reason.is_some() {
            // The measures that an abort leaves unknown fail too, but they are no further findings.
            let unproven =
                failures[possible_causes_of_no_start..].iter_mut().filter(|it| it.proof.is_empty());
            unproven.for_each(|failure| failure.signatures.clear());
        }
        let mut harm = list_harm(scenario, &measures);
        // The outage of a service that was never served is among the failures already, with its cause.
        for program in measures.findings.programs.iter().filter(|program| program.never_served.is_some()) {
            harm.retain(|it| {
                it.measure != "unended-outages" || it.program.as_ref() != Some(&program.machine)
            });
        }
        let halt = record.guests.halt.clone();
        let lacks_final_state = record.guests.is_cut_short() || scenario.recovery.only_alive;
        if lacks_final_state {
            harm.clear();
        }
        // What has cut a run short is its only finding.
        if let Some(halt) = &halt {
            failures = vec![Failure::without_proof(halt.text.clone())];
        } else if let Some(crash) = &record.guests.crash {
            let signatures = vec![Signature::exact(crash.signature.clone())];
            failures = vec![Failure { signatures, ..Failure::without_proof(crash.text.clone()) }];
        }
        // An outage that is there from the start is no finding: it is the reason why nothing was tested.
        let has_findings = !failures.is_empty() || harm.iter().any(|it| it.measure != "unended-outages");
        let mut nothing_tested = None;
        if !has_findings && let Some((reason, text)) = untested::nothing_tested(scenario, record) {
            nothing_tested = Some(reason);
            harm.clear();
            failures.push(Failure::without_proof(text));
        }
        if let Some(Comparison::Impossible(reason)) = &record.comparison
            && may_stay_unrecovered
            && failures.is_empty()
        {
            nothing_tested = Some(NothingTested::NotCompared);
            failures.push(Failure::without_proof(format!("the nodes did not recover, and {reason}")));
        }
        let failing_harm = harm.iter().filter(|harm| scenario.fails_on_harm(harm.program.is_some()));
        failures.extend(failing_harm.map(|harm| Failure::new(harm.text.clone(), harm.proof.clone())));
        for failure in &mut failures {
            // The words for one kind of harm vary with its details, so its measure stands for it.
            if let Some(harm) = harm.iter().find(|harm| harm.text == failure.text) {
                failure.signatures = vec![Signature::of_text(harm.measure)];
            }
        }
        let mut unmet = UnmetFaults::of(scenario, record).filter(|_| !record.guests.is_cut_short());
        let must_meet_faults = !scenario.allow_unjudged && scenario.min_judged_percent() > 0;
        if let Some(unmet) = unmet.take_if(|it| it.is_decisive && must_meet_faults && failures.is_empty()) {
            nothing_tested = Some(NothingTested::UnmetFault);
            let text = format!("{}; `allow_unjudged = true` accepts that", unmet.first);
            failures.push(Failure::without_proof(text));
        }
        let unsent_orders = if record.guests.is_cut_short() { 0 } else { unsent_orders(scenario, record) };
        if unsent_orders > 0
            && must_meet_faults
            && !scenario.expects("unfinished-orders")
            && failures.is_empty()
        {
            nothing_tested = Some(NothingTested::UnsentOrders);
            let text = format!(
                "the run has ended before {unsent_orders} of its orders were sent; `allow_unjudged = true` accepts that"
            );
            failures.push(Failure::without_proof(text));
        }
        let is_served = measures.findings.programs.iter().all(|program| program.never_served.is_none());
        let has_figures = !lacks_final_state
            && !record.never_began()
            && nothing_tested.is_none()
            && missed_faults.is_empty()
            && is_served
            && !untested::has_false_start(scenario, record);
        // A failure stands whatever else could not be judged. A pass does not.
        if failures.is_empty()
            && !lacks_final_state
            && let Some(text) = why_inconclusive(scenario, &measures)
        {
            nothing_tested = Some(NothingTested::TooLittleJudged);
            failures.push(Failure::without_proof(text));
        }
        let untested = if record.never_began() {
            Vec::new()
        } else {
            untested::untested_parts(scenario, record, &measures, unmet)
        };
        for failure in &mut failures {
            failure.faults = record.faults_around(&failure.proof);
            failure.cause = cause::cause_of(record, &failure.proof);
        }
        let lag = LagTable::new(&measures, &scenario.observe);
        Report {
            name: name.to_owned(),
            title: scenario.title.clone(),
            story: if detail == Detail::Full && !lacks_final_state {
                story::tell(scenario, record, &measures)
            } else {
                String::new()
            },
            compatible: Some(scenario.compatible.unwrap_or_default()),
            seed,
            transactions: measures
                .transactions
                .as_ref()
                .and_then(|found| TransactionFindings::new(record, found)),
            history: None,
            doubts: remarks::doubts(scenario, record, &measures),
            measures,
            probes: record.probes,
            coverage: Coverage::of(record),
            failures,
            harm,
            comparison: record.comparison.clone(),
            remedies: record.remedies.clone(),
            differences: differences::met_in(scenario, record),
            operations: record.history.len() as u64,
            events: run.events,
            simulated: run.simulated,
            trace_lines: run.trace.lines,
            trace_hash: run.trace.hash,
            lag,
            scale: scenario.system.as_ref().map(SystemSpec::scale),
            has_nodes: !scenario.nodes.is_empty(),
            missed_fault: missed_faults.into_iter().next(),
            server: None,
            unjudged_probes: if has_probes { Vec::new() } else { scenario.covers.clone() },
            halt,
            nothing_tested,
            untested,
            never_began: record.never_began(),
            lacks_final_state,
            has_figures,
            replayed: None,
            inputs: None,
            guest_servers: guest_servers(scenario, record),
            options: scenario.options.clone(),
            page_data: None,
            programs: record.programs.iter().map(|program| with_hint(program, scenario, record)).collect(),
            unfinished_orders: record.unfinished_orders.clone(),
            unsent_orders,
            sampled_every: scenario.observe.every,
        }
    }

    pub fn passed(&self) -> bool {
        self.failures.is_empty()
    }

    /// The signatures of all failures, in their order.
    pub fn signatures(&self) -> impl Iterator<Item = &Signature> {
        self.failures.iter().filter(|_| !self.is_inconclusive()).flat_map(|failure| &failure.signatures)
    }

    /// Whether the run has neither passed nor failed: a guest has ended it, or it has tested too little.
    pub fn is_inconclusive(&self) -> bool {
        self.halt.is_some() || self.nothing_tested.is_some()
    }

    /// Whether the run passed, and the harm that it did, also where the scenario allows it.
    pub fn verdict(&self) -> String {
        if let Some(reason) = self.failures.first().filter(|_| self.is_inconclusive()) {
            return format!("INCONCLUSIVE: {}", reason.text);
        }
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

    /// Which servers ran in the simulator.
    pub(crate) fn servers(&self) -> Option<&str> {
        self.guest_servers
            .as_deref()
            .or(self.compatible.map(Compatible::description))
            .filter(|_| self.has_nodes)
    }

    /// What the guests have printed, each line with its time and machine.
    pub fn output(&self) -> Vec<String> {
        let lines = self
            .programs
            .iter()
            .flat_map(|program| program.output.iter().map(|line| (line, &program.machine)));
        let mut lines: Vec<_> = lines.collect();
        lines.sort_by_key(|((at, _), _)| *at);
        let seconds = |at: Mono| (at.0 as f64 - self.measures.begin.0 as f64) / 1e9;
        let cut = self.programs.iter().filter(|program| program.lines_omitted > 0);
        let notes = cut.map(|cut| {
            format!("({} earlier lines of {} are only in the trace)", cut.lines_omitted, cut.machine)
        });
        let lines =
            lines.iter().map(|((at, text), machine)| format!("{:8.3} s {machine} | {text}", seconds(*at)));
        notes.chain(lines).collect()
    }

    /// The command that repeats the run.
    pub fn replay_command(&self) -> String {
        match &self.server {
            None => format!("squall run {}{} --seed {}", shell_word(&self.name), self.options, self.seed),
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
        Failure { signatures: vec![Signature::of_text(&text)], text, proof, faults: Vec::new(), cause: None }
    }

    fn of_expectation(scenario: &Scenario, record: &RunRecord, text: String, proof: Vec<OpId>) -> Failure {
        let mut failure = Failure::new(text, proof);
        let of_groups = Signature::of_lost_writes(scenario, record, &failure.proof);
        if failure.text.starts_with("lost-writes is ") && !of_groups.is_empty() {
            failure.signatures = of_groups;
        }
        failure
    }

    pub(crate) fn without_proof(text: String) -> Failure {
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

fn with_hint(program: &ProgramRun, scenario: &Scenario, record: &RunRecord) -> ProgramRun {
    let doubt = untested::was_offline(scenario, record, program).then_some(untested::OFFLINE);
    ProgramRun { hint: program.hint.or(doubt), ..program.clone() }
}

/// An abort stops the programs that still run. That is no failure of theirs, unless others were waiting for their end.
fn program_failures(scenario: &Scenario, record: &RunRecord) -> Vec<Failure> {
    let was_cut_short = |program: &ProgramRun| {
        record.abort_reason.is_some()
            && program.end == ProgramEnd::stopped()
            && !scenario.is_setup(&program.machine)
    };
    let programs = record.programs.iter().filter(|program| !was_cut_short(program));
    programs.filter_map(ProgramRun::failure).map(Failure::without_proof).collect()
}

fn guest_servers(scenario: &Scenario, record: &RunRecord) -> Option<String> {
    let mut servers: Vec<(String, Vec<&str>)> = Vec::new();
    for (machine, started) in &record.guests.servers {
        let names = started.iter().map(|server| server.name.as_str()).collect::<Vec<_>>().join(", then ");
        match servers.iter_mut().find(|(known, _)| *known == names) {
            Some((_, machines)) => machines.push(machine),
            None => servers.push((names, vec![machine])),
        }
    }
    let sentinels: u32 = scenario.sentinels.iter().map(|group| group.get_ref().count).sum();
    let others = scenario.nodes.len() + sentinels as usize - record.guests.servers.len();
    match &servers[..] {
        [] => None,
        [(name, _)] if others == 0 => Some(name.clone()),
        _ => {
            let parts = servers.iter().map(|(name, machines)| format!("{name} on {}", machines.join(", ")));
            Some(
                parts
                    .chain((others > 0).then(|| "Squall on the others".to_owned()))
                    .collect::<Vec<_>>()
                    .join("; "),
            )
        }
    }
}

/// The programs that have not met the first fault or order of the scenario.
fn missed_faults(scenario: &Scenario, record: &RunRecord) -> Vec<String> {
    // `phase_end` is zero if the faults never began.
    if record.programs.is_empty() || record.phase_end == Mono(0) {
        return Vec::new();
    }
    let faults = scenario.fault_plan().steps.into_iter().map(|step| {
        // These two hit only the connections of one moment. Any other fault without `for` lasts as long as all do.
        let is_instant = matches!(step.fault, Fault::Reset { .. } | Fault::Blackhole { .. });
        let lasting = step.lasting.map(|lasting| lasting.0).or(is_instant.then_some(Nanos::ZERO));
        (step.at.0, lasting.map_or(scenario.fault_phase.duration.0, |lasting| step.at.0 + lasting))
    });
    let orders = scenario.operator.iter().map(|step| (step.get_ref().at.0, step.get_ref().at.0));
    let Some((begin, end)) = faults.chain(orders).min() else { return Vec::new() };
    let missed = |program: &ProgramRun| program.missed_fault(record.begin + begin, record.begin + end);
    record.programs.iter().filter(|program| !scenario.is_setup(&program.machine)).filter_map(missed).collect()
}

/// The aims whose moment has never come. Without them, the run has not tested what its file describes.
fn missed_aims(scenario: &Scenario, record: &RunRecord) -> Vec<String> {
    let aims = scenario.aims.iter().map(toml::Spanned::get_ref).enumerate();
    let missed = aims.filter(|(number, _)| !scenario.allow_unjudged && !record.aims.hits.contains(number));
    missed
        .map(|(_, aim)| {
            format!("no request across shards has reached `{}` for the aim at {}", aim.after.name(), aim.at)
        })
        .collect()
}

/// Counts the orders that are sent only once, and whose turn never came.
fn unsent_orders(scenario: &Scenario, record: &RunRecord) -> usize {
    let later = scenario.operator.iter().skip(record.completed_orders.len());
    later
        .filter(|step| matches!(step.get_ref().order, Order::SendOnce { .. } | Order::Pipeline { .. }))
        .count()
}

/// Whether the nodes have not recovered, and the comparison with another server keeps that from failing the run.
fn may_stay_unrecovered(scenario: &Scenario, record: &RunRecord) -> bool {
    scenario.has_conditional_recovery()
        && record.recovered.is_none()
        && matches!(record.comparison, Some(Comparison::NoWorse(_) | Comparison::Impossible(_)))
}

/// Violations of what must hold in every run. Nodes that may stay unrecovered leave no final state to check.
fn invariant_violations(record: &RunRecord, measures: &Measures, may_stay_unrecovered: bool) -> Vec<Failure> {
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
    let mut failures: Vec<Failure> = divergences.map(Failure::without_proof).collect();
    if !record.replica_differences.is_empty() {
        // The comparison of the keys tells what is behind the different digests.
        failures.iter_mut().for_each(|failure| failure.signatures.clear());
    }
    failures.extend(impossible_offsets.map(Failure::without_proof));
    failures.extend(measures.cluster.violations().cloned().map(Failure::without_proof));
    for measure in MEASURES {
        let amount = measures.get(measure.name);
        if may_stay_unrecovered && amount == Amount::Unknown {
            continue;
        }
        // An unknown amount fails too, since it does not show that the invariant has held.
        if let Some(violation) = measure.must_be_zero.filter(|_| amount.is_suspect()) {
            let proof = measures.proof(measure.name);
            let error = proof.first().and_then(|first| record.operation(*first)?.unexpected_error());
            let example = error.map(|error| format!(", such as `{error}`")).unwrap_or_default();
            failures.push(Failure::new(format!("{amount} {violation}{example}"), proof.to_vec()));
        }
    }
    failures
}

/// Failures for the groups of clients whose `preceded_by` has mostly got an error. Their load was not the intended one,
/// and no checker can judge their operations. An occasional error may come from an order, such as SCRIPT KILL.
fn failed_preceding_commands(scenario: &Scenario, record: &RunRecord) -> Vec<Failure> {
    let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
    let mut failures = Vec::new();
    for group in groups.filter(|group| !group.work.preceded_by.is_empty()) {
        let clients: Vec<String> = group.machine_names().collect();
        let operations = || record.history.iter().filter(|operation| clients.contains(&operation.client));
        let errors: Vec<&str> = operations().filter_map(Operation::error_of_preceding_command).collect();
        if errors.len() > operations().filter(|operation| operation.is_served()).count() {
            let text = format!("preceded_by of the clients `{}` has failed: {}", group.name, errors[0]);
            failures.push(Failure::without_proof(text));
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
