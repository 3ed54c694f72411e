//! A hunt runs the seeds of a scenario in their order, on several threads, until its time or range ends.
//!
//! The speed of the computer decides which seeds a hunt with a time limit runs, but never the result of a seed.
//! Memory stays constant, because only the numbers of a passed run are kept.

mod junit;
mod known;
pub mod shard;
mod subject;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use squall_clock::Nanos;
use squall_driver::Probes;
use squall_guest::HaltKind;
use squall_runner::comparison::{Comparison, Difference, Remedy};
use squall_runner::excuses::Excuses;
use squall_runner::measures::harm::Harm;
use squall_runner::measures::judged_share::JudgedShare;
use squall_runner::run::detail::Detail;
use squall_runner::run::replay::{ReplayCheck, Replayed};
use squall_runner::run::seeds::{Seeds, Shard};
use squall_runner::run::simulation::RunOptions;
use squall_runner::run::worker_pool::{StopSignal, run_parallel};

pub use self::known::KnownFindings;
use self::known::SortedSignatures;
pub use self::subject::HuntSubject;
pub use self::summary::{Finding, HuntSummary, Occurrences};
use crate::catalog::Source;
use crate::play::play_and_replay_if;
use crate::report::coverage::Coverage;
use crate::report::signature::Signature;
use crate::report::{Failure, NothingTested, Report};

/// The result of one seed.
#[derive(Clone, Debug, Default)]
pub struct SeedResult {
    pub seed: u64,
    /// One line per failure.
    pub failures: Vec<String>,
    /// The signatures under which the seed counts as a finding.
    pub signatures: Vec<Signature>,
    /// What the file of known findings says about the failures that it has set aside. A seed with no others has not failed.
    pub known: BTreeSet<String>,
    /// The kind of fault or order that the first failure goes back to, in words.
    pub cause: Option<String>,
    /// The harm that the run did. What fails the run is among the failures, too.
    pub harm: Vec<Harm>,
    /// The anomalies of programs and simulated clients, by their measure.
    pub anomalies: BTreeMap<&'static str, String>,
    /// Why the run has tested nothing or too little. It then has no failures, but has not passed either.
    pub inconclusive: Option<String>,
    /// Whether that is only because too few of its cases could be judged.
    pub lacks_only_cases: bool,
    /// What the checkers could not judge, in words.
    pub not_judged: Vec<String>,
    /// How much they could judge of what a hunt looks for.
    pub judged: JudgedShare,
    /// The parts of the set-up about which the run says nothing, each as `subject: reason`.
    pub untested: Vec<String>,
    pub coverage: Coverage,
    pub excuses: Excuses,
    pub comparison: Option<Comparison>,
    pub remedies: Vec<Remedy>,
    pub differences: Vec<Difference>,
    pub panicked: bool,
    pub halt: Option<HaltKind>,
    /// The result of playing a run with guests again.
    pub replayed: Option<Replayed>,
    pub probes: Probes,
    pub simulated: Nanos,
    pub events: u64,
    pub operations: u64,
    /// How long the run took in reality.
    pub seconds: f64,
}

/// The two ways to end a hunt before the end of its range.
#[derive(Clone, Debug, Default)]
pub struct HuntSignals {
    /// No further seed begins.
    pub stop: StopSignal,
    /// In addition, the seeds that are running are given up, and do not count.
    pub cancel: StopSignal,
}

/// A hunt of a swarm ends if a real server refuses the configuration of so many seeds before it accepts one.
const SKIPPED_AT_START_MAX: u64 = 10;

/// Runs seeds until the range ends or a signal is given, and reports each seed as it ends.
pub fn hunt(
    source: &Source,
    seeds: Seeds,
    shard: Shard,
    known: &KnownFindings,
    jobs: usize,
    signals: &HuntSignals,
    mut report: impl FnMut(&SeedResult, &HuntSummary),
) -> HuntSummary {
    source.rehearse(Some(signals.cancel.clone()));
    let replayed = ReplayedSeeds::default();
    let mut summary = HuntSummary { subject: HuntSubject::of(source), ..HuntSummary::default() };
    run_parallel(
        jobs,
        seeds.in_shard(shard).take_while(|_| !signals.cancel.is_requested()),
        &signals.stop,
        |seed| try_seed(source, seed, seeds, known, &replayed, &signals.cancel),
        |result| {
            let Some(result) = result else { return };
            // A real server may lack a directive that one seed of a swarm draws, so that seed is skipped and counted.
            // If it refuses every seed, or the user's own file, the hunt has to report that instead.
            let is_hopeless = summary.seeds == 0 && summary.skipped >= SKIPPED_AT_START_MAX;
            if result.halt == Some(HaltKind::CannotRun) && source.file().is_none() && !is_hopeless {
                summary.skipped += 1;
                return;
            }
            summary.add(&result);
            report(&result, &summary);
        },
    );
    summary
}

/// Plays one seed; `None` if it was cancelled.
#[allow(clippy::disallowed_methods, reason = "how long a run takes is measured outside of its world")]
fn try_seed(
    source: &Source,
    seed: u64,
    seeds: Seeds,
    known: &KnownFindings,
    replayed: &ReplayedSeeds,
    cancel: &StopSignal,
) -> Option<SeedResult> {
    let begun = Instant::now();
    // A second run doubles the cost. The first seed shows whether the programs replay at all, and a new finding is only
    // useful if it does.
    let replay_check = if seed == seeds.first { ReplayCheck::Always } else { ReplayCheck::OnFailure };
    let detail = Detail::Anomalies;
    let is_in_range = !seeds.is_one();
    let options = RunOptions {
        seed,
        is_in_range,
        detail,
        replay_check,
        cancel: Some(cancel.clone()),
        ..RunOptions::default()
    };
    let found = source.scenario_for(seed);
    let is_new = |report: &Report| replayed.claim(seed, &known.sort(&found.text, &report.failures).findings);
    let outcome = play_and_replay_if(&found.name, &found.scenario, options, is_new);
    let seconds = begun.elapsed().as_secs_f64();
    let report = match outcome {
        Ok(report) => report,
        Err(_) if cancel.is_requested() => return None,
        Err(panic) => {
            let failure = Failure::without_proof(format!("the run panicked: {panic}"));
            let SortedSignatures { findings: signatures, known } =
                known.sort(&found.text, std::slice::from_ref(&failure));
            let failures = Vec::from_iter((!signatures.is_empty()).then_some(failure.text));
            let panicked = !failures.is_empty();
            return Some(SeedResult {
                seed,
                failures,
                signatures,
                known,
                panicked,
                seconds,
                ..SeedResult::default()
            });
        }
    };
    let mut failures: Vec<String> = report.failures.iter().map(|failure| failure.text.clone()).collect();
    // A run that has tested nothing gives the reason as its last failure. A hunt counts that apart from findings.
    let inconclusive = report.nothing_tested.and_then(|_| failures.pop());
    let mut sorted = known.sort(&found.text, &report.failures[..failures.len()]);
    if report.halt.is_some() {
        // A halt is no finding about the server, so no file can set it aside.
        sorted = KnownFindings::default().sort(&found.text, &report.failures);
    }
    // Harm to a program is a bug of that program, whichever fault has provoked it.
    let harms_a_program = |text: &str| report.harm.iter().any(|it| it.program.is_some() && it.text == text);
    let first_failure = report.failures.first().filter(|failure| !harms_a_program(&failure.text));
    let cause = first_failure.and_then(|failure| failure.cause.clone());
    let mut anomalies = BTreeMap::new();
    // Without the final data, the measures are unknown and would all look like anomalies.
    if !report.lacks_final_state {
        anomalies = report.anomalies_of_clients();
    }
    anomalies.extend(report.anomalies_of_programs());
    // A measure that has broken its bound is a finding, and needs no second mention.
    anomalies.retain(|measure, _| !failures.iter().any(|text| text.starts_with(&format!("{measure} is "))));
    if sorted.findings.is_empty() && !sorted.known.is_empty() {
        failures.clear();
    }
    let not_judged = report.not_judged();
    let judged = JudgedShare::of_seed(&found.scenario, &report.measures);
    let mut harm = report.harm;
    // The swarms and the built-in scenarios harm their simulated clients on purpose, and bound what must not happen.
    if source.own_file().is_none() && !found.scenario.is_strict() {
        harm.retain(|harm| harm.program.is_some());
    }
    Some(SeedResult {
        seed,
        failures,
        signatures: sorted.findings,
        known: sorted.known,
        cause,
        harm,
        anomalies,
        inconclusive,
        lacks_only_cases: report.nothing_tested == Some(NothingTested::TooLittleJudged),
        not_judged,
        judged,
        untested: report.untested,
        coverage: report.coverage,
        excuses: report.measures.excuses,
        comparison: report.comparison,
        remedies: report.remedies,
        differences: report.differences,
        panicked: false,
        halt: report.halt.map(|halt| halt.kind),
        replayed: report.replayed,
        probes: report.probes,
        simulated: report.simulated,
        events: report.events,
        operations: report.operations,
        seconds,
    })
}

/// For each signature, the lowest seed that has been played twice to show that it replays.
#[derive(Default)]
struct ReplayedSeeds(Mutex<BTreeMap<String, u64>>);

impl ReplayedSeeds {
    /// Whether this seed is the lowest so far with one of these signatures. A summary names no other.
    fn claim(&self, seed: u64, signatures: &[Signature]) -> bool {
        let mut lowest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut is_lowest = false;
        for signature in signatures {
            let known = lowest.entry(signature.text.clone()).or_insert(seed);
            *known = seed.min(*known);
            is_lowest |= *known == seed;
        }
        is_lowest
    }
}
