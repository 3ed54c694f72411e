//! `squall hunt`: the status line, the final table, and the handling of ^C.

#![allow(clippy::disallowed_methods, reason = "a hunt is bounded by, and measured in, real time")]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use squall_scenarios::Replayed;
use squall_scenarios::catalog::{BUILTIN_SCENARIOS, Source, load};
use squall_scenarios::hunt::{HuntSummary, SeedRange, SeedResult, hunt};
use squall_scenarios::report::artefacts::{FinishedRun, save_run, write_json};
use squall_scenarios::run::seeds::{Seeds, Shard};
use squall_scenarios::run::worker_pool::StopSignal;
use squall_sim::Span;

use crate::additions::{GuestArguments, exit_status};
use crate::progress::StatusLine;
use crate::{EXIT_FAILED, EXIT_INVALID, exit_with_error, print_text};

#[derive(Args)]
pub struct HuntArguments {
    /// `swarm`, `cluster-swarm`, the name of a scenario, or the path of a file. For a file without faults, each seed
    /// draws some.
    scenario: String,
    /// Stop after this time. Default: one minute, or the end of --seeds.
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<Span>,
    /// Measure the time of --for in CPU time, so that other work on this computer does not matter.
    #[arg(long, requires = "lasting")]
    cpu: bool,
    /// Run only the seeds of this range, both ends included.
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// Run every N-th seed, starting with the I-th, counted from 0: N computers can share a hunt.
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Stop after the first failure.
    #[arg(long)]
    until_found: bool,
    /// Number of runs at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Save hunt.json, and a folder for each kind of failure.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    guests: GuestArguments,
}

/// The last seed of a hunt without a range; larger seeds are variants of the same families.
const LAST_SEED: u64 = (1 << 48) - 1;
const DEFAULT_DURATION: Duration = Duration::from_secs(60);

pub fn run(mut arguments: HuntArguments) -> ExitCode {
    let source = crate::find_one(&arguments.scenario).map_err(|error| error.to_string());
    if source.as_ref().is_ok_and(Source::lacks_faults) {
        eprintln!("{}: it has no faults, so each seed draws some", arguments.scenario);
        arguments.guests.random_faults = true;
    }
    let source = match source.and_then(|source| arguments.guests.add_to(source)) {
        Ok(source) => source,
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    let stop = StopSignal::default();
    // The first ^C ends the hunt after the current runs, the second one at once.
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        let exit = signal_hook::flag::register_conditional_shutdown(signal, 130, stop.flag());
        if let Err(error) = exit.and_then(|_| signal_hook::flag::register(signal, stop.flag())) {
            return exit_with_error(EXIT_INVALID, &error);
        }
    }
    let range = SeedRange {
        seeds: arguments.seeds.unwrap_or(Seeds { first: 1, last: LAST_SEED }),
        shard: arguments.shard.unwrap_or_default(),
        revisits_families: arguments.seeds.is_none() && source.file().is_none(),
    };
    let limit = match (arguments.lasting, arguments.seeds) {
        (Some(span), _) => Some(Duration::from_nanos(span.0.0)),
        (None, None) => Some(DEFAULT_DURATION),
        (None, Some(_)) => None,
    };
    let watch = HuntTimer { begun: Instant::now(), cpu: cpu_seconds(), limit, counts_cpu: arguments.cpu };
    let mut line = StatusLine::default();
    let (mut error, mut halt) = (None, None);
    let summary = hunt(&source, range, arguments.jobs, &stop, |result, summary| {
        // The next seeds would end in the same way.
        halt = halt.or(result.halt);
        if let Some(Replayed::Differs(difference)) = &result.replayed {
            line.clear();
            eprintln!("seed {}: NOT REPLAYABLE: {difference}", result.seed);
        }
        if halt.is_some() || watch.is_over() || arguments.until_found && summary.failed() > 0 {
            stop.request();
        }
        if !result.passed() {
            line.clear();
            error = report_finding(&source, result, summary, &arguments).err().or(error.take());
        }
        line.show(&watch.progress(source.name(), summary));
    });
    line.clear();
    match arguments.json {
        true => print_text(&format!("{:#}\n", summary.to_json(&source))),
        false => print_text(&watch.table(&source, &summary)),
    }
    if let Some(directory) = &arguments.out {
        error = write_json(&directory.join("hunt.json"), &summary.to_json(&source)).err().or(error);
    }
    match (error, summary.failed()) {
        (Some(error), _) => exit_with_error(EXIT_INVALID, &error),
        (None, 0) if summary.seeds == 0 && summary.skipped > 0 => exit_with_error(
            EXIT_INVALID,
            &format!("no seed could run; `{}` says why", source.replay_command(range.seeds.first)),
        ),
        (None, 0) => ExitCode::SUCCESS,
        (None, _) => ExitCode::from(halt.map_or(EXIT_FAILED, exit_status)),
    }
}

/// Reports and saves the first failure of each kind immediately, so that an interrupted hunt keeps it; also each
/// later one with a lower seed.
fn report_finding(
    source: &Source,
    result: &SeedResult,
    summary: &HuntSummary,
    arguments: &HuntArguments,
) -> std::io::Result<()> {
    let is_first = summary.findings.iter().any(|finding| finding.first.seed == result.seed);
    if !is_first {
        return Ok(());
    }
    let ended = FinishedRun {
        scenario: source.name().to_owned(),
        seed: result.seed,
        seconds: 0.0,
        failures: result.failures.clone(),
        panicked: result.panicked,
        halt: result.halt,
        tested_nothing: false,
        replay: Some(source.replay_command(result.seed)),
    };
    eprintln!(
        "seed {}: {}\n  replay     {}",
        result.seed,
        result.failures.join("; "),
        ended.replay_command()
    );
    if result.replayed == Some(Replayed::Same) {
        eprintln!("  replayed   the same");
    }
    if let Some(directory) = arguments.out.as_ref().filter(|_| result.halt.is_none()) {
        let folder = save_run(directory, &source.scenario_for(result.seed), &ended)?;
        eprintln!("  saved      {}", folder.display());
    }
    Ok(())
}

/// The duration of the hunt, and its CPU time.
struct HuntTimer {
    begun: Instant,
    cpu: f64,
    limit: Option<Duration>,
    /// Whether the limit is in CPU time.
    counts_cpu: bool,
}

impl HuntTimer {
    fn is_over(&self) -> bool {
        self.limit.is_some_and(|limit| self.spent() >= limit)
    }

    fn spent(&self) -> Duration {
        match self.counts_cpu {
            true => Duration::from_secs_f64((cpu_seconds() - self.cpu).max(0.0)),
            false => self.begun.elapsed(),
        }
    }

    fn progress(&self, name: &str, summary: &HuntSummary) -> String {
        let elapsed = self.begun.elapsed();
        let left = self.limit.map(|limit| limit.saturating_sub(self.spent()).as_secs());
        let left = left.map_or_else(String::new, |left| format!(", {}:{:02} left", left / 60, left % 60));
        format!(
            "{name}: {} seeds ({:.0}/s), {} simulated, {} of {} probes, {} findings, {} MB{left}",
            summary.seeds,
            summary.seeds as f64 / elapsed.as_secs_f64().max(0.001),
            hours(summary),
            summary.probes.len(),
            summary.probes.len() + summary.unreached().count(),
            summary.findings.len(),
            resident_megabytes("VmRSS:"),
        )
    }

    fn table(&self, source: &Source, summary: &HuntSummary) -> String {
        // The probes of Squall's server say nothing about a program or another server.
        let (name, has_probes) = (source.name(), !source.scenario_for(1).scenario.has_guests());
        let (wall, cpu) = (self.begun.elapsed().as_secs_f64(), (cpu_seconds() - self.cpu).max(0.001));
        let mut text = format!(
            "{name}: {} seeds, {} failed\n\n  simulated  {}, {} operations, {} events\n  speed      {:.0} simulated \
             seconds and {:.2} seeds per CPU second ({wall:.0} s of time, {cpu:.0} s of CPU)\n  memory     {} MB, {} MB \
             at most\n",
            summary.seeds,
            summary.failed(),
            hours(summary),
            summary.operations,
            summary.events,
            summary.simulated.0 as f64 / 1e9 / cpu,
            summary.seeds as f64 / cpu,
            resident_megabytes("VmRSS:"),
            resident_megabytes("VmHWM:"),
        );
        if summary.skipped > 0 {
            text.push_str(&format!("  skipped    {} seeds that the server cannot run\n", summary.skipped));
        }
        text.push_str(&summary.excuses.to_string());
        let mut probes: Vec<_> = summary.probes.iter().filter(|_| has_probes).collect();
        probes.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
        let label = |number: usize, title: &str| match number {
            0 => format!("\n  {title:7}"),
            _ => " ".repeat(9),
        };
        for (number, (probe, (count, first))) in probes.into_iter().enumerate() {
            let share = *count as f64 * 100.0 / summary.seeds.max(1) as f64;
            let label = label(number, "reached");
            text.push_str(&format!("{label}  {:22} {share:5.1} % of seeds, first {first}\n", probe.name()));
        }
        let scenarios = scenarios_by_probe();
        for (number, probe) in summary.unreached().filter(|_| has_probes).enumerate() {
            let label = label(number, "never");
            let reached = scenarios.get(probe.name()).map(|name| format!("covered by `squall run {name}`"));
            text.push_str(&format!("{label}  {:22} {}\n", probe.name(), reached.unwrap_or_default()));
        }
        for (measure, (count, (seed, what))) in &summary.anomalies {
            let replay = source.replay_command(*seed);
            text.push_str(&format!("\n  seen       {what}\n             {count} seeds with `{measure}`, which [[expect]] can bound; {replay}\n"));
        }
        for finding in &summary.findings {
            let (first, count) = (&finding.first, finding.count);
            let what = first.failures.join("; ");
            text.push_str(&format!(
                "\n  finding    {what}\n             {count} seeds; {}\n",
                source.replay_command(first.seed)
            ));
        }
        text
    }
}

/// For each probe, the first scenario that covers it.
fn scenarios_by_probe() -> BTreeMap<String, &'static str> {
    let mut by_probe = BTreeMap::new();
    for entry in BUILTIN_SCENARIOS {
        for probe in load(entry.name).map_or_else(|_| Vec::new(), |found| found.scenario.covers) {
            by_probe.entry(probe).or_insert(entry.name);
        }
    }
    by_probe
}

fn hours(summary: &HuntSummary) -> String {
    format!("{:.1} hours", summary.simulated.0 as f64 / 3.6e12)
}

/// CPU time of this process so far, with all threads and guests.
fn cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9 + squall_guest::cpu_time().as_secs_f64()
}

/// Memory of this process in megabytes, from /proc; 0 if unavailable.
fn resident_megabytes(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes.unwrap_or(0) >> 10
}
