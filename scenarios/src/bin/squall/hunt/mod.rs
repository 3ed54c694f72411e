//! `squall hunt`: its options, its results and exit status, and the handling of ^C. A merge of shards ends in the same way.

#![allow(clippy::disallowed_methods, reason = "a hunt is bounded by, and measured in, real time")]

mod findings;
mod table;
mod timer;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use squall_runner::run::seeds::{Seeds, Shard};
use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::catalog::Source;
use squall_scenarios::hunt::shard::{self, HuntShard, KeptSeed};
use squall_scenarios::hunt::{HuntSignals, HuntSummary, KnownFindings, hunt};
use squall_scenarios::report::artefacts::{FinishedRun, prepare_output, write_json};
use squall_scenarios::shards::{Job, JobKind, Shards};
use squall_scenarios::{HaltKind, Replayed};
use squall_sim::Span;
use squall_sim::junit::render;

use self::timer::HuntTimer;
use crate::additions::{GuestArguments, exit_status};
use crate::progress::status_line;
use crate::{EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INVALID, exit_with_error, print_text};

#[derive(Args)]
pub struct HuntArguments {
    /// `swarm`, `cluster-swarm`, the name of a scenario, or the path of a file. For a file without faults, each seed
    /// draws some that fit its set-up, most often a failover.
    scenario: String,
    /// Stop after this time, also in the middle of a seed. Default: one minute, or the end of --seeds.
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<Span>,
    /// Measure the time of --for in CPU time, so that other work on this computer does not matter.
    #[arg(long, requires = "lasting")]
    cpu: bool,
    /// Run only the seeds of this range, both ends included.
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// Run every N-th seed, starting with the I-th, counted from 0: N computers can share a hunt, and
    /// `squall merge` joins their folders of --out.
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Stop after the first failure or harm.
    #[arg(long)]
    until_found: bool,
    /// Count the findings of this file and set them aside, so that they fail no seed and hide no other finding.
    #[arg(long, value_name = "FILE.toml")]
    known: Option<PathBuf>,
    /// Number of runs at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Save hunt.json, and a folder for each kind of failure or harm: its page and, for harm, a shrunk scenario.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Write the results as JUnit XML, one case per seed. A seed that did harm is a failed case. What was seen, not
    /// judged or not tested follows as skipped cases.
    #[arg(long, value_name = "FILE.xml")]
    junit: Option<PathBuf>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    guests: GuestArguments,
}

/// Where the results of a hunt go.
pub struct HuntOutputs<'a> {
    pub out: Option<&'a Path>,
    pub junit: Option<&'a Path>,
    pub json: bool,
}

/// The last seed of a hunt without a range.
const LAST_SEED: u64 = (1 << 48) - 1;
const DEFAULT_DURATION: Duration = Duration::from_secs(60);

pub fn run(mut arguments: HuntArguments) -> ExitCode {
    let signals = HuntSignals::default();
    let source = match prepare(&mut arguments, &signals.cancel) {
        Ok(source) => source,
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    let known = match arguments.known.as_deref().map(KnownFindings::read).transpose() {
        Ok(known) => known.unwrap_or_default(),
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    let seeds = arguments.seeds.unwrap_or(Seeds { first: 1, last: LAST_SEED });
    let shard = arguments.shard.unwrap_or_default();
    let limit = match (arguments.lasting, arguments.seeds) {
        (Some(span), _) => Some(Duration::from_nanos(span.0.0)),
        (None, None) => Some(DEFAULT_DURATION),
        (None, Some(_)) => None,
    };
    let timer = HuntTimer::start(limit, arguments.cpu, &signals.cancel);
    let line = status_line(format!("{}: playing the first seed", source.name()));
    let mut cases = Vec::new();
    let mut error = None;
    let mut kept = Vec::new();
    let shard_folder = arguments.out.as_deref().filter(|_| arguments.shard.is_some());
    let summary = hunt(&source, seeds, shard, &known, arguments.jobs, &signals, |result, summary| {
        if let Some(Replayed::Differs(difference)) = &result.replayed {
            line.suspend(|| eprintln!("seed {}: NOT REPLAYABLE: {difference}", result.seed));
        }
        // After a halt, the next seeds would end in the same way. But a server may be stuck in one drawn command.
        let is_hopeless = result.halt.is_some_and(|halt| halt != HaltKind::Stuck || !source.is_portable());
        let has_found = summary.failed() > 0 || summary.harmed > 0;
        if is_hopeless || arguments.until_found && has_found {
            signals.stop.request();
        }
        if arguments.junit.is_some() {
            cases.push(findings::finished_run(&summary.subject, result));
        }
        let mut folder = None;
        if findings::is_new(result, summary) {
            let saved = line.suspend(|| {
                findings::report(&source, result, summary, arguments.out.as_deref(), &signals.cancel)
            });
            match saved {
                Ok(saved) => folder = saved,
                Err(failure) => error = Some(failure),
            }
        }
        if shard_folder.is_some() {
            kept.push(KeptSeed::of(result, folder));
        }
        line.set_message(table::status_line(source.name(), summary, &timer));
    });
    line.finish_and_clear();
    if let Some(folder) = shard_folder {
        // Without a range, ^C is one of the ways in which a hunt is meant to end.
        let was_interrupted = arguments.seeds.is_some() && signals.cancel.is_requested() && !timer.is_over();
        let seeds = arguments.seeds.map(|seeds| format!(" --seeds {seeds}")).unwrap_or_default();
        let scenario = source.file().map_or("", |found| &found.text);
        let job = Job::new(JobKind::Hunt, format!("{}{seeds}", summary.subject.command()), scenario);
        let results = HuntShard { subject: summary.subject.clone(), skipped: summary.skipped, seeds: kept };
        error = job.save(folder, shard, was_interrupted, &results).err().or(error);
    }
    if let Some(error) = arguments.outputs().present(&summary, cases, Some(&timer)).err().or(error) {
        return exit_with_error(EXIT_INVALID, &error);
    }
    if summary.seeds == 0 && summary.skipped > 0 {
        let replay = source.replay_command(seeds.first);
        return exit_with_error(EXIT_INVALID, &format!("no seed could run; `{replay}` says why"));
    }
    // A hunt without seeds is no surprise after ^C, or for a shard whose part of the range is empty.
    if summary.seeds == 0 && !timer.is_over() {
        return ExitCode::SUCCESS;
    }
    status_of(&summary)
}

/// Presents the seeds of all shards as one hunt.
pub fn merge(shards: &Shards, outputs: &HuntOutputs<'_>) -> Result<ExitCode, String> {
    outputs.prepare()?;
    let mut cases = Vec::new();
    let mut folders = Vec::new();
    let summary = shard::merge(shards, |result, summary, folder| {
        cases.extend(outputs.junit.map(|_| findings::finished_run(&summary.subject, result)));
        folders.extend(folder.filter(|_| findings::is_new(result, summary)));
    })?;
    if let Some(out) = outputs.out {
        folders.iter().try_for_each(|folder| findings::copy_saved(folder, out))?;
    }
    outputs.present(&summary, cases, None).map_err(|error| error.to_string())?;
    Ok(status_of(&summary))
}

fn status_of(summary: &HuntSummary) -> ExitCode {
    // Harm that fails a seed is among its failures.
    if summary.failed() > 0 || summary.comparisons.failure().is_some() {
        return ExitCode::from(summary.halt.map_or(EXIT_FAILED, exit_status));
    }
    if summary.why_inconclusive().is_some() {
        return ExitCode::from(EXIT_INCONCLUSIVE);
    }
    ExitCode::SUCCESS
}

/// Finds the scenario, checks that the results can be written, and lets ^C request `cancel`.
fn prepare(arguments: &mut HuntArguments, cancel: &StopSignal) -> Result<Source, String> {
    let source = crate::find_one(&arguments.scenario).map_err(|error| error.to_string())?;
    crate::print_warnings(&source);
    if source.lacks_faults() {
        eprintln!("{}: it has no faults, so each seed draws some", arguments.scenario);
        arguments.guests.random_faults = true;
    }
    let source = arguments.guests.add_to(source)?;
    arguments.outputs().prepare()?;
    // The first ^C ends the hunt with its results, the second one at once.
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        signal_hook::flag::register_conditional_shutdown(signal, 130, cancel.flag())
            .and_then(|_| signal_hook::flag::register(signal, cancel.flag()))
            .map_err(|error| error.to_string())?;
    }
    Ok(source)
}

impl HuntArguments {
    fn outputs(&self) -> HuntOutputs<'_> {
        HuntOutputs { out: self.out.as_deref(), junit: self.junit.as_deref(), json: self.json }
    }
}

impl HuntOutputs<'_> {
    /// Checks that the files can be written.
    fn prepare(&self) -> Result<(), String> {
        self.junit.map_or(Ok(()), prepare_output)?;
        self.out.map_or(Ok(()), |directory| prepare_output(&directory.join("hunt.json")))
    }

    /// Prints the summary, and writes the files.
    fn present(
        &self,
        summary: &HuntSummary,
        mut cases: Vec<FinishedRun>,
        timer: Option<&HuntTimer>,
    ) -> io::Result<()> {
        if self.json {
            print_text(&format!("{:#}\n", summary.to_json()));
        } else {
            print_text(&table::summary_text(summary, timer));
        }
        if let Some(directory) = self.out {
            write_json(&directory.join("hunt.json"), &summary.to_json())?;
        }
        if let Some(path) = self.junit {
            cases.sort_by_key(|case| case.seed);
            let mut cases: Vec<_> = cases.iter().map(FinishedRun::junit_case).collect();
            cases.extend(summary.junit_cases());
            std::fs::write(path, render(&cases))?;
        }
        Ok(())
    }
}
