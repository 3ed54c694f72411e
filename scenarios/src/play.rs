//! Plays a scenario in a simulated world, and makes the report of that run.

use squall_runner::run::detail::Detail;
use squall_runner::run::replay::{KeptTrace, ReplayCheck};
use squall_runner::run::rival::compare;
use squall_runner::run::simulation::{RunOptions, add_run_without_faults, simulate};
use squall_runner::run::trace_clock::with_scenario_clock;
use squall_scenario_format::file::Scenario;
use squall_sim::{RunFailure, TraceSink};

use crate::generate::with_random_faults;
use crate::report::html_report::page_data;
use crate::report::inputs::fingerprints;
use crate::report::{NothingTested, Report, jepsen};

/// Runs `scenario` in a simulated world and checks the results; `name` is its name for the report.
pub fn play(name: &str, scenario: &Scenario, options: RunOptions) -> Result<Report, RunFailure> {
    play_and_replay_if(name, scenario, options, |_| true)
}

/// The same, but [`ReplayCheck::OnFailure`] concerns only the failed runs that `is_worth_replay` accepts.
pub(crate) fn play_and_replay_if(
    name: &str,
    scenario: &Scenario,
    mut options: RunOptions,
    is_worth_replay: impl FnOnce(&Report) -> bool,
) -> Result<Report, RunFailure> {
    let scenario = with_random_faults(scenario, options.seed);
    let scenario = &*scenario.scaled_down();
    let RunOptions { seed, is_in_range, html_report, history, detail, replay_check, .. } = options;
    let keep = |next| {
        KeptTrace::new(next).map_err(|error| RunFailure { message: format!("a temporary file: {error}") })
    };
    options.trace = options.trace.map(with_scenario_clock);
    let kept = scenario.has_guests().then(|| keep(options.trace.take())).transpose()?;
    options.trace = options.trace.or(kept.clone().map(|kept| Box::new(kept) as TraceSink));
    let cancel = options.cancel.clone();
    let mut run = simulate(scenario, options, None)?;
    run.outcome.comparison = compare(scenario, seed, is_in_range, &run.outcome, cancel.as_ref())?;
    let mut report = Report::new(name, scenario, seed, &run, detail);
    let findings = &report.measures.findings;
    // Only a full report explains harm, so other runs pay for the comparison only if their verdict depends on it.
    if findings.needs_comparison || detail == Detail::Full && findings.has_harm_to_compare {
        let calm = RunOptions { cancel: cancel.clone(), ..RunOptions::verdict(seed) };
        add_run_without_faults(scenario, calm, &mut run.outcome)?;
        report = Report::new(name, scenario, seed, &run, detail);
    }
    report.page_data = html_report.then(|| page_data(scenario, &run, &report));
    report.history = history.then(|| jepsen::history(scenario, &run.outcome));
    let Some(kept) = kept.filter(|_| report.halt.is_none()) else {
        return Ok(report.without_secrets(scenario));
    };
    let files = run.outcome.guests.inputs.files.iter();
    report.inputs = html_report.then(|| fingerprints(files.map(AsRef::as_ref), &scenario.variables));
    // A run that was only judged too little has no failure that anybody would want to replay.
    let has_failed = !report.passed() && report.nothing_tested != Some(NothingTested::TooLittleJudged);
    let is_wanted = has_failed && replay_check != ReplayCheck::Never && is_worth_replay(&report);
    if replay_check == ReplayCheck::Always || is_wanted {
        let again = keep(None)?;
        let trace: TraceSink = Box::new(again.clone());
        simulate(
            scenario,
            RunOptions { seed, detail, trace: Some(trace), cancel, ..RunOptions::default() },
            None,
        )?;
        report.replayed = Some(kept.compare(&again, &run.outcome));
    }
    Ok(report.without_secrets(scenario))
}
