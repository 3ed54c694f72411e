//! `squall study`: runs a parameter study and prints the path of its page.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use squall_runner::run::seeds::Shard;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenario_format::programs::{Additions, shell_word};
use squall_scenarios::catalog::{Source, load};
use squall_scenarios::report::artefacts::prepare_output;
use squall_scenarios::shards::SHARD_FILE;
use squall_scenarios::study::search::{Extreme, SearchRange, Trials};
use squall_scenarios::study::{STUDIES, StudyPlan, StudyResults, StudyShard, Variation, find, plan_of_file};

use crate::additions::GuestArguments;
use crate::progress::{announce_trial, status_line};
use crate::{EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INVALID, exit_with_error, print_text, print_warnings};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct StudyArguments {
    /// Name of a study, or a scenario; without it, all studies are listed.
    name: Option<String>,
    /// A parameter by its place in the scenario file, and its values. The first one is the horizontal axis; each value of
    /// another one is a line of its own.
    #[arg(long, value_name = "PLACE=A,B,C", requires = "name")]
    vary: Vec<Variation>,
    /// The measures to show (see `squall measures`). Default: what the workloads can suffer, and the times of a failover.
    /// Measures of latency, staleness, lag, outages and failovers also get the distributions of their samples.
    #[arg(long, value_name = "A,B", value_delimiter = ',', requires = "name")]
    measure: Vec<String>,
    /// Search the range for the smallest value with which every seed passes, including the file's [[expect]].
    #[arg(long, value_name = "PLACE=LOW..HIGH", requires = "name", conflicts_with_all = ["vary", "measure", "largest"])]
    smallest: Option<SearchRange>,
    /// The same for the largest value.
    #[arg(long, value_name = "PLACE=LOW..HIGH", requires = "name", conflicts_with_all = ["vary", "measure"])]
    largest: Option<SearchRange>,
    /// Directory for tables, figures and the page.
    #[arg(long, value_name = "DIR", requires = "name")]
    out: Option<PathBuf>,
    /// Seeds for each point.
    #[arg(long, default_value_t = 10)]
    seeds: u64,
    /// Play every N-th run, starting with the I-th, counted from 0: N computers can share a study, and `squall merge`
    /// makes the tables and figures from their folders of --out.
    #[arg(long, value_name = "I/N", requires = "out", conflicts_with_all = ["smallest", "largest"])]
    shard: Option<Shard>,
    /// Number of runs at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    #[command(flatten)]
    guests: GuestArguments,
}

const EXAMPLES: &str = "Examples:
  squall study replication-lag --seeds 20 --jobs 2
  squall study ./mine.toml --measure failover --seeds 200
  squall study ./mine.toml --vary links.latency=1ms,10ms,40ms --measure lost-writes,failover
  squall study ./mine.toml --vary server.cluster-node-timeout=1000,5000 --vary clients.work.rate=10,100
  squall study ./setup.toml --vary sentinel.config.down-after-milliseconds=1000,5000 --random-faults
  squall study ./mine.toml --smallest 'server.client-output-buffer-limit=replica 1mb..1gb 0 0' --seeds 3
  squall study ./mine.toml --largest clients.work.rate=10..10000

Places: links.latency, server.repl-timeout, fault.1.for (the first fault), clients.w.work.rate (the group w),
clients.work.rate (all groups).";

pub fn run(arguments: StudyArguments) -> ExitCode {
    let Some(name) = &arguments.name else {
        let width = STUDIES.iter().map(|study| study.name.len()).max().unwrap_or(0);
        STUDIES.iter().for_each(|study| print_text(&format!("{:width$}  {}\n", study.name, study.title)));
        return ExitCode::SUCCESS;
    };
    let stem = Path::new(name).file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let directory = arguments.out.clone().unwrap_or_else(|| PathBuf::from(format!("study-{stem}")));
    let smallest = arguments.smallest.as_ref().map(|range| (range, Extreme::Smallest));
    if let Some((range, extreme)) =
        smallest.or(arguments.largest.as_ref().map(|range| (range, Extreme::Largest)))
    {
        let status = search(name, &arguments, range, extreme, &directory);
        return status.unwrap_or_else(|error| exit_with_error(EXIT_INVALID, &error));
    }
    let plan = match plan(name, &arguments) {
        Ok(plan) => plan,
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    let stop = StopSignal::default();
    if let Err(error) = signal_hook::flag::register(signal_hook::consts::SIGINT, stop.flag()) {
        return exit_with_error(EXIT_INVALID, &error);
    }
    let result_file = if arguments.shard.is_some() { SHARD_FILE } else { "index.html" };
    if let Err(error) = prepare_output(&directory.join(result_file)) {
        return exit_with_error(EXIT_INVALID, &error);
    }
    let line = status_line(String::new());
    let shard = arguments.shard.unwrap_or_default();
    let played =
        StudyShard::play(plan, arguments.seeds.max(1), shard, arguments.jobs, &stop, |done, total| {
            line.set_message(format!("{name}: {done} of {total} runs"));
        });
    line.finish_and_clear();
    if stop.is_requested() {
        return exit_with_error(EXIT_INVALID, &"the study was interrupted; nothing was written");
    }
    match arguments.shard {
        Some(shard) => save_shard(name, &played, shard, &directory),
        None => present(&played.into_results(), &directory),
    }
}

/// Only the whole study can be inconclusive, so a shard has no verdict besides that of its failed runs.
fn save_shard(name: &str, played: &StudyShard, shard: Shard, directory: &Path) -> ExitCode {
    if let Err(error) = played.save(directory, shard) {
        return exit_with_error(EXIT_INVALID, &format!("{}: {error}", directory.display()));
    }
    print_text(&format!(
        "{name}: shard {}/{} has played {} runs; `squall merge` joins {} with the other shards\n",
        shard.index,
        shard.count,
        played.run_count(),
        directory.display()
    ));
    let failed_runs = played.failed_runs();
    failed_runs.iter().for_each(|failed| eprintln!("squall: {failed}"));
    if failed_runs.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(EXIT_FAILED) }
}

/// Writes the files of a study, prints its tables, and returns its exit status.
pub fn present(results: &StudyResults, directory: &Path) -> ExitCode {
    if let Err(error) = results.write(directory) {
        return exit_with_error(EXIT_INVALID, &format!("{}: {error}", directory.display()));
    }
    let name = &results.plan.name;
    // A failure stands whatever else could not be judged.
    let why_inconclusive = results.why_inconclusive().filter(|_| results.failed_runs.is_empty());
    if let Some(reason) = &why_inconclusive {
        print_text(&format!("{name}: INCONCLUSIVE: {reason}\n"));
    }
    for (label, gap) in results.gaps() {
        print_text(&format!("{label} {gap}\n"));
    }
    print_text(&format!("{}\n", results.to_table()));
    print_text(&format!("{}\n", directory.join("index.html").display()));
    for failed in &results.failed_runs {
        eprintln!("squall: {failed}");
    }
    match why_inconclusive {
        Some(_) => ExitCode::from(EXIT_INCONCLUSIVE),
        None if results.failed_runs.is_empty() => ExitCode::SUCCESS,
        None => ExitCode::from(EXIT_FAILED),
    }
}

#[allow(clippy::disallowed_methods, reason = "a study is written for people")]
fn search(
    name: &str,
    arguments: &StudyArguments,
    range: &SearchRange,
    extreme: Extreme,
    directory: &Path,
) -> Result<ExitCode, String> {
    let found = load(name).map_err(|error| error.to_string())?;
    if found.scenario.expectations.is_empty()
        && !found.scenario.fails_on_harm(!found.scenario.programs.is_empty())
    {
        return Err(format!("a search needs something to meet; add an [[expect]] to {name}"));
    }
    print_warnings(&Source::File(Box::new(found.clone())));
    let page = directory.join("index.html");
    prepare_output(&page)?;
    let mut file: toml::Table = toml::from_str(&found.text).map_err(|error| error.to_string())?;
    // The probes were chosen for the file's own value.
    file.retain(|part, _| !["covers", "reaches"].contains(&part));
    let additions = arguments.guests.additions();
    let seeds = arguments.seeds.max(1);
    let option = if extreme == Extreme::Smallest { "--smallest" } else { "--largest" };
    let words = [name, option, &range.text()].map(shell_word).join(" ");
    let command = format!("squall study {words}{} --seeds {seeds}", additions.options());
    let line = status_line(String::new());
    let announce = |value: &str| announce_trial(&line, value);
    let trials = Trials { seeds, jobs: arguments.jobs, additions, announce: &announce };
    let result = trials.search(name, &file, range, extreme);
    line.finish_and_clear();
    let result = result?;
    let untested = result.untested();
    let title = if found.scenario.title.is_empty() { name } else { &found.scenario.title };
    for (path, text) in
        [(&page, result.to_page(title, &command)), (&directory.join("trials.csv"), result.to_csv())]
    {
        std::fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    untested.iter().for_each(|part| print_text(&format!("not tested {part}\n")));
    print_text(&format!("{}\n{}\n{}\n", result.to_table(), result.conclusion(), page.display()));
    Ok(match (result.doubt(), result.best()) {
        (Some(_), _) => ExitCode::from(EXIT_INCONCLUSIVE),
        (None, Some(_)) => ExitCode::SUCCESS,
        (None, None) => ExitCode::from(EXIT_FAILED),
    })
}

fn plan(name: &str, arguments: &StudyArguments) -> Result<StudyPlan, String> {
    let additions = arguments.guests.additions();
    match find(name) {
        Some(_) if arguments.vary.is_empty() && additions != Additions::default() => {
            Err(format!("a built-in study takes no{}; that is for a scenario", additions.options()))
        }
        Some(_) if arguments.vary.is_empty() && !arguments.measure.is_empty() => {
            Err("a built-in study takes no --measure; that is for a scenario".to_owned())
        }
        Some(study) if arguments.vary.is_empty() => Ok(study.plan()),
        None if arguments.vary.is_empty() && !name.contains(['/', '.']) && load(name).is_err() => {
            let known: Vec<&str> = STUDIES.iter().map(|study| study.name).collect();
            Err(format!("there is no study `{name}`; there are {}", known.join(", ")))
        }
        _ => {
            let found = load(name).map_err(|error| error.to_string())?;
            print_warnings(&Source::File(Box::new(found.clone())));
            plan_of_file(&found, &arguments.vary, &arguments.measure, &additions)
        }
    }
}
