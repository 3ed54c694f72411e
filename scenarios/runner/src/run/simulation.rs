//! Runs a scenario in a simulated world, and returns the record of that run.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use squall_analysis::anomalies;
use squall_analysis::node_config::parsed_config;
use squall_clock::Nanos;
use squall_driver::tls_settings;
use squall_guest::{Halt, HaltKind};
use squall_scenario_format::file::Scenario;
use squall_sim::{Run, RunFailure, TraceSink, World, WorldOptions, run};

use crate::backups::Backups;
use crate::guests::{GuestSetup, Guests};
use crate::measures::LAG_MEASURES;
use crate::nodes::offset_log::OffsetLog;
use crate::nodes::sampler::Samples;
use crate::nodes::state_history::StateHistory;
use crate::run::breakpoint::Breakpoint;
use crate::run::cancellation::Cancellation;
use crate::run::detail::Detail;
use crate::run::replay::ReplayCheck;
use crate::run::run_record::{GuestRecord, RunRecord};
use crate::run::runner::Runner;
use crate::run::worker_pool::StopSignal;
use crate::tls::server_config;

#[derive(Default)]
pub struct RunOptions {
    pub seed: u64,
    /// The seed is one of a range, whose losses `never_worse_than` compares only in total.
    pub is_in_range: bool,
    pub trace: Option<TraceSink>,
    /// Whether to collect the data of the HTML report.
    pub html_report: bool,
    /// Whether to export the history in Jepsen's format.
    pub history: bool,
    /// Receives the simulated time of the run, in nanoseconds.
    pub progress: Option<Arc<AtomicU64>>,
    /// Only with [`Detail::Full`], the run writes a trace.
    pub detail: Detail,
    pub replay_check: ReplayCheck,
    /// Ends the run early, and opens its machines to the user. The record is then empty.
    pub breakpoint: Option<Breakpoint>,
    /// Ends the run early when it is requested. The run then returns an error.
    pub cancel: Option<StopSignal>,
}

impl RunOptions {
    /// Options for finding out only whether the seed fails, and how.
    pub fn verdict(seed: u64) -> RunOptions {
        RunOptions { seed, detail: Detail::Verdict, ..RunOptions::default() }
    }
}

/// Runs `scenario` in a simulated world, without judging it. The trace has the world's clock.
/// The record includes the run without faults if a measure depends on it.
pub fn record(scenario: &Scenario, options: RunOptions) -> Result<Run<RunRecord>, RunFailure> {
    let calm = RunOptions { cancel: options.cancel.clone(), ..RunOptions::verdict(options.seed) };
    let mut run = simulate(scenario, options, None)?;
    if anomalies::find(scenario, &run.outcome.observed()).needs_comparison {
        add_run_without_faults(scenario, calm, &mut run.outcome)?;
    }
    Ok(run)
}

/// Plays the same seed without faults and orders, for as long as the recorded run has lasted.
pub fn add_run_without_faults(
    scenario: &Scenario,
    options: RunOptions,
    record: &mut RunRecord,
) -> Result<(), RunFailure> {
    if record.guests.is_cut_short() {
        return Ok(());
    }
    let length = record.stopped.since(record.begin);
    let calm = simulate(&scenario.without_faults(), options, Some(length))
        .map_err(|failure| RunFailure { message: format!("in the same seed without faults: {failure}") })?
        .outcome;
    // A run that ended early does not show what was meant to go on.
    if !calm.guests.is_cut_short() && !calm.never_began() {
        record.without_faults = Some(Box::new(calm));
    }
    Ok(())
}

/// Runs `scenario` once. With `lasts_at_least`, the run goes on for that long even if its programs have ended.
pub fn simulate(
    scenario: &Scenario,
    options: RunOptions,
    lasts_at_least: Option<Nanos>,
) -> Result<Run<RunRecord>, RunFailure> {
    let RunOptions { seed, trace, html_report, progress, detail, breakpoint, cancel, .. } = options;
    let scenario = &*scenario.scaled_down();
    let cancel = cancel.unwrap_or_default();
    let signal = cancel.clone();
    let untraced = trace.is_none() && detail != Detail::Full;
    let world =
        WorldOptions { links: scenario.links.clone(), trace, untraced, timeline: html_report, progress };
    let script = scenario.clone();
    let times_recovery = detail.includes(scenario, "recovery");
    let times_lag =
        scenario.observe.exact_lag && LAG_MEASURES.iter().any(|name| detail.includes(scenario, name));
    let refusal = refusal(scenario).map(|text| Err(Halt { kind: HaltKind::CannotRun, text }));
    let setup = refusal.or_else(|| scenario.has_guests().then(|| GuestSetup::find(scenario, html_report)));
    let ended = run(seed, world, async move |world: World| {
        let guests = match setup.map(|setup| Guests::new(&world, &script, setup?)).transpose() {
            Ok(guests) => guests,
            Err(halt) => {
                return RunRecord {
                    guests: GuestRecord { halt: Some(halt), ..GuestRecord::default() },
                    ..RunRecord::default()
                };
            }
        };
        if super::file_review::applies_to(&script) {
            world.keep_former_files();
        }
        let mut samples = Samples::new(&script.observe);
        samples.offsets = times_lag.then(OffsetLog::default);
        samples.held_states = script.has_backups().then(StateHistory::default);
        let mut runner = Runner::with_guests(world.clone(), &script, &samples, guests.clone());
        runner.backups = samples.held_states.as_ref().map(|history| Backups::new(&world, &script, history));
        runner.times_recovery = times_recovery;
        runner.lasts_at_least = lasts_at_least;
        if let Some(breakpoint) = breakpoint {
            breakpoint.interrupt(runner.run(), &world, &script, guests.as_ref()).await;
            return RunRecord::default();
        }
        let cancellation = Cancellation::new(signal);
        runner.cancellation = cancellation.clone();
        let Some(mut record) = cancellation.guard(&world, runner.run()).await else {
            return RunRecord::default();
        };
        super::site_review::review(&world, guests.as_ref(), &script, &mut record);
        super::decision_review::review(&mut record);
        super::split_review::review(&world, &script, &mut record);
        super::remedies::count_given_up_writes(&mut record);
        super::file_review::review(&world, &script, &samples.invariants.losses.borrow(), &mut record);
        record
    });
    if cancel.is_requested() {
        return Err(RunFailure { message: "the run was cancelled".to_owned() });
    }
    ended
}

/// Why the nodes cannot run in the simulator as they are configured.
fn refusal(scenario: &Scenario) -> Option<String> {
    let real = scenario.real_servers();
    let mut orders = scenario.operator.iter().map(|step| &step.get_ref().order);
    if let Some(order) = orders.find(|order| order.needs_simulated_disk() && !real.is_empty()) {
        return Some(format!("the order `{order}` needs simulated nodes"));
    }
    if !scenario.aims.is_empty() && !real.is_empty() {
        return Some("[[aim]] needs simulated nodes".to_owned());
    }
    let nodes = scenario.nodes.iter().map(toml::Spanned::get_ref);
    let mut with_tls = nodes.filter(|node| {
        scenario.tls_port(&node.name).is_some() && !real.iter().any(|(name, _)| *name == node.name)
    });
    scenario.lockout().or_else(|| scenario.impossible_upgrade()).or_else(|| {
        with_tls.find_map(|node| {
            let start = (scenario.start_micros() / 1_000_000).cast_signed();
            let error = server_config(tls_settings(&parsed_config(scenario, node)), start).err()?;
            Some(format!("TLS of `{}` cannot be set up: {error}", node.name))
        })
    })
}
