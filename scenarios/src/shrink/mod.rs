//! Reduces a failing scenario as long as it fails in the same way: fewer faults, orders, clients, nodes, shards and
//! directives, less time, lower rates. The result is a scenario file that can be read, committed and run.
//!
//! "In the same way" means: the failure has the same signature, a mere symptom shows next to the same kind of fault, and the
//! nodes still reach the probes that the scenario covers. Otherwise a partition that loses writes could shrink to an operator's mistake
//! that loses some, too. For the same reason it keeps WAIT and the other [`protections`] that the failure has overcome.
//!
//! A run that passes but does harm is made strict, so that the harm is its failure, also in the resulting file.
//!
//! A scenario is data, so each step tries a copy with less in it. Lists are halved, then quartered, down to single
//! entries (delta debugging); numbers are halved. A step that still fails is kept. Every random decision has its own
//! generator, so removing one part does not change the rest.

mod fewer;
mod protections;

use std::collections::BTreeSet;
use std::fmt;

use squall_clock::Nanos;
use squall_guest::Halt;
use squall_runner::rules::SquallRules;
use squall_runner::run::replay::{ReplayCheck, Replayed};
use squall_runner::run::run_record::FaultKind;
use squall_runner::run::simulation::RunOptions;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenario_format::backups::BackupJob;
use squall_scenario_format::file::{ClientGroup, Order, Scenario};
use squall_sim::experiment::remove_parts;
use squall_sim::{LinkSettings, RunFailure, Size, Span};
use toml::Spanned;

use self::fewer::{prune_zones, smaller_clusters, without_node};
use self::protections::{is_protecting_directive, is_protecting_order};
use crate::generate::with_random_faults;
use crate::play::play;
use crate::report::Report;
use crate::report::signature::Signature;

/// The size of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScenarioSize {
    pub nodes: usize,
    pub clients: u32,
    pub faults: usize,
    pub orders: usize,
    pub operations: u64,
}

#[derive(Clone, Debug)]
pub struct Shrunk {
    pub scenario: Scenario,
    pub failure: String,
    pub before: ScenarioSize,
    pub after: ScenarioSize,
    /// The number of scenarios that were tried.
    pub tried: u64,
}

/// Why a scenario cannot be reduced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Unshrinkable {
    Passes,
    /// The run fails, but not with the wanted signature. These are the ones that it has.
    OtherSignatures(Vec<String>),
    /// A guest has ended the run.
    Halted(Halt),
    /// The first difference between two runs.
    NotReplayable(String),
    /// A stop was requested before the first run had ended.
    Stopped,
}

impl fmt::Display for Unshrinkable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unshrinkable::Passes => f.write_str("the run passes, and does no harm"),
            Unshrinkable::OtherSignatures(others) => {
                write!(f, "the run does not fail with that signature, but with: {}", others.join("; "))
            }
            Unshrinkable::Halted(halt) => f.write_str(&halt.text),
            Unshrinkable::NotReplayable(difference) => {
                write!(f, "the run does not replay, so it cannot be shrunk: {difference}")
            }
            Unshrinkable::Stopped => f.write_str("shrinking was stopped before its first run had ended"),
        }
    }
}

/// What the smaller scenario has to keep, and how much effort it is worth.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShrinkGoal<'a> {
    /// The measure of the harm to keep. Default: the run's first failure, or else its first harm.
    pub harm: Option<&'static str>,
    /// The signature of the failure to keep, in place of that.
    pub signature: Option<&'a str>,
    /// The most scenarios to try.
    pub tries_max: Option<u64>,
}

struct Shrinker<'a, F: FnMut(u64, ScenarioSize)> {
    seed: u64,
    wanted: Cause,
    /// The kinds of all failures of the original scenario, if it has programs or harm. A candidate with any other
    /// kind is rejected, because it would still fail after the original failures have been mended.
    allowed: Option<Vec<String>>,
    best: Scenario,
    /// How the best scenario fails.
    failure: String,
    operations: u64,
    tried: u64,
    tries_max: u64,
    stop: &'a StopSignal,
    report: F,
}

/// The failures of a run, and its number of operations.
pub struct Failed {
    pub texts: Vec<String>,
    causes: Vec<Cause>,
    operations: u64,
}

/// What a smaller scenario has to have in common with the original one.
#[derive(Clone, Debug)]
struct Cause {
    /// The text of its signature.
    kind: String,
    /// The failure in words.
    text: String,
    faults: Vec<FaultKind>,
    /// The number of probes that the scenario covers and the nodes have reached.
    covered: usize,
}

/// How often the duration of one fault is halved in a round.
const HALVINGS_MAX: usize = 8;
const FAULT_PHASE_MIN: Nanos = Nanos::from_secs(1);
/// A round tries every reduction once. The result is small enough after this many rounds.
const ROUNDS_MAX: usize = 6;

/// Reduces the scenario until no step succeeds or a stop is requested.
pub fn shrink(
    scenario: &Scenario,
    seed: u64,
    stop: &StopSignal,
    report: impl FnMut(u64, ScenarioSize),
) -> Result<Shrunk, Unshrinkable> {
    shrink_towards(scenario, seed, ShrinkGoal::default(), stop, report)
}

/// The same for a chosen failure or kind of harm, or with a limit.
pub fn shrink_towards(
    scenario: &Scenario,
    seed: u64,
    goal: ShrinkGoal<'_>,
    stop: &StopSignal,
    report: impl FnMut(u64, ScenarioSize),
) -> Result<Shrunk, Unshrinkable> {
    // Random faults are written out, so that they can be removed one by one.
    let mut whole = with_random_faults(scenario, seed).into_owned();
    whole.faults = whole.fault_plan().steps.into_iter().map(unspanned).collect();
    whole.random_faults = None;
    whole.strict = goal.harm.map(|_| true).or(whole.strict);
    let mut failed = first_failure(&whole, seed, stop);
    if failed.as_ref().is_err_and(|reason| *reason == Unshrinkable::Passes) && !whole.is_strict() {
        whole.strict = Some(true);
        failed = first_failure(&whole, seed, stop);
    }
    let failed = failed?;
    let wanted = goal.signature.or(goal.harm);
    let position = match failed.causes.iter().position(|cause| Some(cause.kind.as_str()) == wanted) {
        None if goal.signature.is_some() => {
            let others = BTreeSet::from_iter(failed.causes.into_iter().map(|cause| cause.kind));
            return Err(Unshrinkable::OtherSignatures(others.into_iter().collect()));
        }
        position => position.unwrap_or(0),
    };
    let before = ScenarioSize::measure(&whole, failed.operations);
    let tries_max = goal.tries_max.unwrap_or(u64::MAX);
    let mut shrinker = Shrinker {
        seed,
        wanted: failed.causes[position].clone(),
        allowed: (!whole.programs.is_empty() || whole.is_strict())
            .then(|| failed.causes.iter().map(|cause| cause.kind.clone()).collect()),
        best: whole,
        failure: failed.causes[position].text.clone(),
        // Some tries are left for the faults at the end.
        tries_max: tries_max - tries_max / 5,
        operations: failed.operations,
        tried: 0,
        stop,
        report,
    };
    for _ in 0..ROUNDS_MAX {
        if !shrinker.round() {
            break;
        }
    }
    // The later steps of a round may have made further faults needless, and a reader would take each for a cause.
    shrinker.tries_max = tries_max;
    shrinker.cut(|scenario| &mut scenario.faults);
    shrinker.end_faults_in_time();
    let Shrinker { mut best, failure, operations, tried, .. } = shrinker;
    let after = ScenarioSize::measure(&best, operations);
    // The old story is about machines and faults that are gone.
    (best.title, best.about) = (failure.lines().next().unwrap_or_default().to_owned(), story(&best));
    Ok(Shrunk { scenario: best, failure, before, after, tried })
}

impl Shrunk {
    /// The scenario file. Its first lines name the original scenario and seed.
    pub fn to_toml(&self, name: &str, seed: u64) -> String {
        let failure = self.failure.replace('\n', " ");
        let scenario = Scenario { seed: Some(seed), ..self.scenario.clone() };
        format!("# Shrunk from {name}, seed {seed}: {failure}\n{}", scenario.to_short_toml(&SquallRules))
    }
}

impl ScenarioSize {
    fn measure(scenario: &Scenario, operations: u64) -> ScenarioSize {
        ScenarioSize {
            nodes: scenario.nodes.len(),
            clients: scenario.clients.iter().map(|group| group.get_ref().count).sum(),
            faults: scenario.faults.len()
                + scenario.aims.iter().map(|aim| aim.get_ref().faults.len()).sum::<usize>(),
            orders: scenario.operator.len(),
            operations,
        }
    }
}

impl<F: FnMut(u64, ScenarioSize)> Shrinker<'_, F> {
    /// Tries every reduction once; returns whether any succeeded.
    fn round(&mut self) -> bool {
        let before = self.best.to_toml(&SquallRules);
        self.cut(|scenario| &mut scenario.faults);
        self.cut(|scenario| &mut scenario.aims);
        self.cut(|scenario| &mut scenario.clients);
        self.cut_orders();
        self.cut_pipelines();
        self.cut(|scenario| &mut scenario.backups);
        self.cut_programs();
        self.cut_nodes();
        self.cut_cluster();
        self.cut(|scenario| &mut scenario.expectations);
        self.cut_directives();
        self.calm_links();
        self.slow_clients();
        self.shorten();
        self.narrow_moves();
        self.best.to_toml(&SquallRules) != before
    }

    /// Removes entries of a list: first half of them at once, then fewer, down to one.
    fn cut<T: Clone>(&mut self, list: impl Fn(&mut Scenario) -> &mut Vec<T>) {
        remove_parts(list(&mut self.best).len(), |part| {
            let mut candidate = self.best.clone();
            list(&mut candidate).drain(part);
            self.accept(candidate)
        });
    }

    /// Removes orders as `cut` does, except for protections.
    fn cut_orders(&mut self) {
        let lost_writes = self.wanted.kind.contains("lost-");
        let removable = |scenario: &Scenario| -> Vec<usize> {
            let orders = scenario.operator.iter().map(|step| &step.get_ref().order).enumerate();
            orders.filter(|(_, order)| !is_protecting_order(order, lost_writes)).map(|(at, _)| at).collect()
        };
        remove_parts(removable(&self.best).len(), |part| {
            let mut candidate = self.best.clone();
            for at in removable(&self.best).drain(part).rev() {
                candidate.operator.remove(at);
            }
            self.accept(candidate)
        });
    }

    /// Removes commands from each pipeline.
    fn cut_pipelines(&mut self) {
        fn commands(scenario: &mut Scenario, number: usize) -> Option<&mut Vec<Vec<String>>> {
            let Order::Pipeline { commands, .. } = &mut scenario.operator[number].get_mut().order else {
                return None;
            };
            Some(commands)
        }
        for number in 0..self.best.operator.len() {
            if commands(&mut self.best, number).is_some_and(|commands| commands.len() > 1) {
                self.cut(|scenario| commands(scenario, number).expect("the order is still a pipeline"));
            }
        }
    }

    fn cut_programs(&mut self) {
        self.cut(|scenario| &mut scenario.programs);
        for number in 0..self.best.programs.len() {
            // Two copies stay, because the machine of a single copy is named differently.
            while self.best.programs[number].get_ref().count > 2 {
                let mut candidate = self.best.clone();
                candidate.programs[number].get_mut().count -= 1;
                if !self.accept(candidate) {
                    break;
                }
            }
        }
    }

    fn cut_nodes(&mut self) {
        let own = self.best.nodes.iter().map(Spanned::get_ref).filter(|node| !node.is_generated);
        let names: Vec<String> = own.map(|node| node.name.clone()).collect();
        for name in names.iter().rev() {
            if let Some(candidate) = without_node(&self.best, name) {
                self.accept(candidate);
            }
        }
    }

    /// Removes shards, replicas and spares, as long as any of these succeeds.
    fn cut_cluster(&mut self) {
        while smaller_clusters(&self.best).into_iter().any(|candidate| self.accept(candidate)) {}
    }

    fn cut_directives(&mut self) {
        let names: Vec<String> =
            self.best.server.keys().filter(|name| !is_protecting_directive(name)).cloned().collect();
        for name in names {
            let mut candidate = self.best.clone();
            candidate.server.remove(&name);
            self.accept(candidate);
        }
    }

    fn calm_links(&mut self) {
        if !self.best.routes.is_empty() {
            let mut candidate = self.best.clone();
            candidate.routes.clear();
            self.accept(candidate);
        }
        if self.best.links != LinkSettings::default() {
            let mut candidate = self.best.clone();
            candidate.links = LinkSettings::default();
            self.accept(candidate);
        }
    }

    fn slow_clients(&mut self) {
        for number in 0..self.best.clients.len() {
            self.change_clients(number, |group| group.count = 1);
            while self.change_clients(number, |group| group.count = group.count.div_ceil(2)) {}
            while self.change_clients(number, |group| group.work.rate = (group.work.rate / 2.0).max(0.5)) {}
            self.change_clients(number, |group| group.work.value = Size(0));
            self.change_clients(number, |group| group.work.keys = 1);
            self.change_clients(number, |group| group.work.read_from.clear());
            self.change_clients(number, |group| group.work.reads = 0.0);
            self.change_clients(number, |group| group.work.slots = None);
            self.change_clients(number, |group| group.work.replica_reads = false);
            self.change_clients(number, |group| (group.work.skew, group.work.open) = (0.0, false));
            self.change_clients(number, |group| group.work.retries = 0);
        }
    }

    fn change_clients(&mut self, number: usize, change: impl Fn(&mut ClientGroup)) -> bool {
        let mut candidate = self.best.clone();
        let mut group = candidate.clients[number].get_ref().clone();
        change(&mut group);
        candidate.clients[number] = unspanned(group);
        self.try_change(candidate)
    }

    /// Cuts each fault off at the end of the time of faults, since a file that lets one last longer gets a warning.
    fn end_faults_in_time(&mut self) {
        let mut candidate = self.best.clone();
        let end = candidate.fault_phase.duration.0;
        for step in candidate.faults.iter_mut().map(Spanned::get_mut) {
            let remaining = Span(Nanos(end.0.saturating_sub(step.at.0.0)));
            step.lasting = step.lasting.map(|lasting| lasting.min(remaining));
        }
        if candidate.faults != self.best.faults {
            self.try_change(candidate);
        }
    }

    /// Shortens everything at once, the end, and each fault.
    fn shorten(&mut self) {
        while self.best.fault_phase.duration.0 > FAULT_PHASE_MIN && self.try_change(shortened(&self.best)) {}
        while self.best.fault_phase.duration.0 > FAULT_PHASE_MIN {
            let mut candidate = self.best.clone();
            let three_quarters = Nanos((candidate.fault_phase.duration.0.0 * 3 / 4).max(FAULT_PHASE_MIN.0));
            candidate.fault_phase.duration = Span::from_millis(three_quarters.as_millis());
            if !self.try_change(candidate) {
                break;
            }
        }
        for number in 0..self.best.faults.len() {
            if self.is_kept_only_as_cause(number) {
                continue;
            }
            for _ in 0..HALVINGS_MAX {
                let mut candidate = self.best.clone();
                let mut step = candidate.faults[number].get_ref().clone();
                let Some(lasting) = step.lasting.filter(|lasting| lasting.0.as_millis() > 1) else { break };
                step.lasting = Some(Span::from_millis(lasting.0.as_millis() / 2));
                candidate.faults[number] = unspanned(step);
                if !self.try_change(candidate) {
                    break;
                }
            }
        }
    }

    /// Whether the run fails without this fault too, only next to no fault of the wanted kind. Every shorter fault would
    /// then be accepted, until nothing was left of the cause but its name.
    fn is_kept_only_as_cause(&mut self, number: usize) -> bool {
        if self.wanted.faults.is_empty() {
            return false;
        }
        let mut candidate = self.best.clone();
        candidate.faults.remove(number);
        let failed = self.play(candidate).map(|(_, failed)| failed);
        failed.is_some_and(|failed| failed.causes.iter().any(|cause| cause.kind == self.wanted.kind))
    }

    fn narrow_moves(&mut self) {
        for number in 0..self.best.operator.len() {
            loop {
                let mut candidate = self.best.clone();
                let mut step = candidate.operator[number].get_ref().clone();
                let Order::Reshard { slots: [first, last], .. } = &mut step.order else { break };
                *last = *first + (*last - *first) / 2;
                candidate.operator[number] = unspanned(step);
                if !self.try_change(candidate) {
                    break;
                }
            }
        }
    }

    /// Tries a candidate, unless it equals the best scenario so far.
    fn try_change(&mut self, candidate: Scenario) -> bool {
        candidate.to_toml(&SquallRules) != self.best.to_toml(&SquallRules) && self.accept(candidate)
    }

    /// Runs the candidate. If it is valid and fails like the original, it becomes the best so far.
    fn accept(&mut self, candidate: Scenario) -> bool {
        let Some((candidate, failed)) = self.play(candidate) else { return false };
        let Some(position) = failed.causes.iter().position(|cause| cause.is_like(&self.wanted)) else {
            return false;
        };
        self.failure.clone_from(&failed.causes[position].text);
        self.operations = failed.operations;
        self.best = candidate;
        (self.report)(self.tried, ScenarioSize::measure(&self.best, self.operations));
        true
    }

    /// Returns the candidate as a file has it, with its failures. `None` if it is invalid, passes, has a failure that is
    /// not allowed, or if no try is left.
    fn play(&mut self, mut candidate: Scenario) -> Option<(Scenario, Failed)> {
        if self.stop.is_requested() || self.tried >= self.tries_max {
            return None;
        }
        prune_zones(&mut candidate);
        let candidate = Scenario::read("candidate", &candidate.to_toml(&SquallRules), &SquallRules).ok()?;
        self.tried += 1;
        (self.report)(self.tried, ScenarioSize::measure(&self.best, self.operations));
        let is_allowed =
            |cause: &Cause| self.allowed.as_ref().is_none_or(|kinds| kinds.contains(&cause.kind));
        let failed = failure_unless_stopped(&candidate, self.seed, self.stop)?;
        failed.causes.iter().all(is_allowed).then_some((candidate, failed))
    }
}

impl Cause {
    /// Whether this counts as the same failure: it is of the same kind, it shares a kind of fault with the `wanted`
    /// one if that names any, and the run has reached at least as many of the covered probes.
    fn is_like(&self, wanted: &Cause) -> bool {
        let same_fault =
            wanted.faults.is_empty() || self.faults.iter().any(|kind| wanted.faults.contains(kind));
        self.kind == wanted.kind && same_fault && self.covered >= wanted.covered
    }
}

/// What happens in a scenario, in the order of time.
fn story(scenario: &Scenario) -> String {
    let faults = scenario.faults.iter().map(Spanned::get_ref).map(|step| {
        let lasting = step.lasting.map(|lasting| format!(", for {lasting}")).unwrap_or_default();
        (step.at, format!("{}{lasting}", step.fault))
    });
    let orders = scenario
        .operator
        .iter()
        .map(Spanned::get_ref)
        .map(|step| (step.at, format!("order: {}", step.order)));
    let mut steps: Vec<(Span, String)> = faults.chain(orders).collect();
    steps.sort_by_key(|(at, _)| at.0);
    let told: Vec<String> = steps.into_iter().map(|(at, text)| format!("After {at}: {text}.")).collect();
    if told.is_empty() { "Without a fault or an order.".to_owned() } else { told.join(" ") }
}

/// Starts everything a quarter earlier, and shortens it by a quarter.
fn shortened(scenario: &Scenario) -> Scenario {
    let sooner = |span: Span| Span::from_millis(span.0.as_millis() * 3 / 4);
    let shorter = |span: Span| if span.0.as_millis() > 1 { sooner(span) } else { span };
    let mut candidate = scenario.clone();
    candidate.fault_phase.duration =
        sooner(candidate.fault_phase.duration).max(Span::from_millis(FAULT_PHASE_MIN.as_millis()));
    for fault in &mut candidate.faults {
        let mut step = fault.get_ref().clone();
        (step.at, step.lasting) = (sooner(step.at), step.lasting.map(shorter));
        *fault = unspanned(step);
    }
    for aim in candidate.aims.iter_mut().map(Spanned::get_mut) {
        aim.at = sooner(aim.at);
    }
    for order in &mut candidate.operator {
        let mut step = order.get_ref().clone();
        step.at = sooner(step.at);
        *order = unspanned(step);
    }
    for step in candidate.backups.iter_mut().map(Spanned::get_mut) {
        step.at = sooner(step.at);
        match &mut step.job {
            BackupJob::SlowStore { lasting, .. }
            | BackupJob::FailingStore { lasting, .. }
            | BackupJob::SlowListings { lasting, .. }
            | BackupJob::WriteOnceStore { lasting }
            | BackupJob::ReadOnlyStore { lasting }
            | BackupJob::FullStore { lasting, .. } => *lasting = sooner(*lasting),
            // The restored moment has to stay between the same two steps.
            BackupJob::Restore { back, .. } => *back = back.map(sooner),
            _ => {}
        }
    }
    candidate
}

fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

/// The failures of the original scenario, if it can be shrunk.
fn first_failure(scenario: &Scenario, seed: u64, stop: &StopSignal) -> Result<Failed, Unshrinkable> {
    let options = RunOptions { cancel: Some(stop.clone()), ..RunOptions::verdict(seed) };
    let outcome = play("whole", scenario, options);
    match &outcome {
        Ok(Report { halt: Some(halt), .. }) => Err(Unshrinkable::Halted(halt.clone())),
        Ok(Report { replayed: Some(Replayed::Differs(difference)), .. }) => {
            Err(Unshrinkable::NotReplayable(difference.clone()))
        }
        Err(_) if stop.is_requested() => Err(Unshrinkable::Stopped),
        _ => Failed::of(scenario, outcome).ok_or(Unshrinkable::Passes),
    }
}

/// The failures of a run; `None` if it has none.
pub fn failure_of(scenario: &Scenario, seed: u64) -> Option<Failed> {
    failure_unless_stopped(scenario, seed, &StopSignal::default())
}

fn failure_unless_stopped(scenario: &Scenario, seed: u64, stop: &StopSignal) -> Option<Failed> {
    let options = RunOptions {
        replay_check: ReplayCheck::Never,
        cancel: Some(stop.clone()),
        ..RunOptions::verdict(seed)
    };
    let outcome = play("candidate", scenario, options);
    if stop.is_requested() { None } else { Failed::of(scenario, outcome) }
}

impl Failed {
    fn of(scenario: &Scenario, outcome: Result<Report, RunFailure>) -> Option<Failed> {
        let report = match outcome {
            // Removing all traffic makes a run inconclusive, which must not pass for the original failure.
            Ok(report) if report.passed() || report.nothing_tested.is_some() => return None,
            Ok(report) => report,
            Err(RunFailure { message }) => {
                let text = format!("panic: {message}");
                let cause = Cause {
                    kind: Signature::of_text(&text).text,
                    text: text.clone(),
                    faults: Vec::new(),
                    covered: 0,
                };
                return Some(Failed { texts: vec![text], causes: vec![cause], operations: 0 });
            }
        };
        let is_reached = |name: &&String| report.probes.iter().any(|probe| probe.name() == name.as_str());
        let covered = scenario.covers.iter().filter(is_reached).count();
        let mut causes = Vec::new();
        for failure in &report.failures {
            // Harm is tied to no fault, because the smallest scenario should show whether it needs one at all.
            let is_harm = report.harm.iter().any(|harm| harm.text == failure.text);
            causes.extend(failure.signatures.iter().map(|signature| Cause {
                kind: signature.text.clone(),
                text: failure.text.clone(),
                faults: if is_harm || signature.is_exact { Vec::new() } else { failure.faults.clone() },
                covered,
            }));
        }
        let texts = report.failures.into_iter().map(|failure| failure.text).collect();
        Some(Failed { texts, causes, operations: report.operations })
    }
}
