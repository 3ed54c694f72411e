//! `squall run`: the full report of one run, one line per scenario for many runs, the table of a file's variants,
//! and the files for CI.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use clap::Args;
use squall_clock::Nanos;
use squall_runner::comparison::ComparisonTotals;
use squall_runner::excuses::ExcuseTotals;
use squall_runner::run::seeds::{Seeds, Shard};
use squall_runner::run::worker_pool::{StopSignal, run_parallel};
use squall_scenarios::catalog::{BUILTIN_SCENARIOS, LoadedScenario, Source, find_source};
use squall_scenarios::report::artefacts::{
    FinishedRun, prepare_output, save_run, write_history, write_junit, write_page,
};
use squall_scenarios::report::differences::imitation;
use squall_scenarios::report::ignored_settings::ignored_settings;
use squall_scenarios::report::jepsen::clients_left_out;
use squall_scenarios::report::variant_table::{SeedCaveats, VariantRow, VariantTable};
use squall_scenarios::{
    Detail, ReplayCheck, Replayed, Report, RunOptions, Scenario, SeedFigures, WallTime, play,
};
use squall_sim::junit::Case;
use squall_sim::{RunFailure, TraceSink};

use crate::additions::{GuestArguments, exit_status, refusal};
use crate::progress::{RunLine, status_line};
use crate::{
    EXAMPLES, EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INVALID, EXIT_PANICKED, exit_with_error, print_summary,
    print_text, print_warnings,
};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RunArguments {
    /// Names of scenarios (see `squall list`), files, FILE#VARIANT, or pages and saved folders to replay.
    #[arg(value_name = "SCENARIO", required_unless_present = "all")]
    scenarios: Vec<String>,
    /// Run all built-in scenarios.
    #[arg(long, conflicts_with = "scenarios")]
    all: bool,
    /// The seed, from which all random decisions follow. Default: that of the file, page or folder, or else 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Run all seeds of a range, both ends included.
    #[arg(long, value_name = "A..B", conflicts_with_all = ["seed", "trace"])]
    seeds: Option<Seeds>,
    /// Run every N-th seed of the range, starting with the I-th, counted from 0.
    #[arg(long, value_name = "I/N", requires = "seeds")]
    shard: Option<Shard>,
    /// Number of runs at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Write every event of the run to this file, one per line: microseconds, machine, event.
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Write the HTML report of the run, or the comparison of the variants: one self-contained file.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Write the operations of the clients and the faults in Jepsen's format, for other checkers.
    #[arg(long, value_name = "FILE.edn", conflicts_with = "seeds")]
    history: Option<PathBuf>,
    /// Write the results as JUnit XML, one case per seed.
    #[arg(long, value_name = "FILE.xml")]
    junit: Option<PathBuf>,
    /// Save a folder with report, result, plan and trace for each failing seed.
    #[arg(long, value_name = "DIR")]
    artefacts: Option<PathBuf>,
    /// Print the result as JSON; with several runs, one line per run.
    #[arg(long)]
    json: bool,
    /// Print nothing unless the scenario fails.
    #[arg(long, conflicts_with = "json")]
    quiet: bool,
    /// With real programs or servers: do not play failed runs and the first seed twice, to check that they replay.
    #[arg(long)]
    no_replay_check: bool,
    #[command(flatten)]
    guests: GuestArguments,
}

/// The result of one seed.
struct SeedRun {
    seed: u64,
    outcome: Result<Report, RunFailure>,
    wall: WallTime,
}

/// The results of all scenarios and seeds.
struct Results {
    ended: Vec<FinishedRun>,
    /// One case for each scenario whose totals are worse than those of the server that it is compared with.
    failed_totals: Vec<Case>,
}

pub fn run(arguments: RunArguments) -> ExitCode {
    let status = |run: &FinishedRun| match run.halt {
        Some(kind) => exit_status(kind),
        None if run.panicked => EXIT_PANICKED,
        None if run.passed() || run.tested_nothing => 0,
        None => EXIT_FAILED,
    };
    let Results { ended, failed_totals } = match play_all(&arguments) {
        Ok(results) => results,
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    // A failure of one run says more than another run that has tested nothing.
    let worst = ended.iter().map(status).chain(failed_totals.iter().map(|_| EXIT_FAILED)).max().unwrap_or(0);
    if worst == 0 && ended.iter().any(|run| run.tested_nothing) {
        return ExitCode::from(EXIT_INCONCLUSIVE);
    }
    ExitCode::from(worst)
}

impl RunArguments {
    fn replay_check(&self, is_first_seed: bool) -> ReplayCheck {
        match is_first_seed {
            _ if self.no_replay_check => ReplayCheck::Never,
            true => ReplayCheck::Always,
            false => ReplayCheck::OnFailure,
        }
    }
}

fn play_all(arguments: &RunArguments) -> Result<Results, String> {
    let names: Vec<&str> = match arguments.all {
        true => BUILTIN_SCENARIOS.iter().map(|entry| entry.name).collect(),
        false => arguments.scenarios.iter().map(String::as_str).collect(),
    };
    let sources = names.into_iter().map(find_source).collect::<Result<Vec<_>, _>>();
    let mut series = Vec::new();
    for source in sources.map_err(|error| error.to_string())? {
        print_warnings(&source);
        series.push(Series::of(source, arguments)?);
    }
    let is_one_run = matches!(&series[..], [one] if one.whole.is_none()) && arguments.seeds.is_none();
    let is_one_table = matches!(&series[..], [one] if one.whole.is_some()) && arguments.shard.is_none();
    if !is_one_run && (arguments.trace.is_some() || arguments.report.is_some() && !is_one_table) {
        return Err("--trace and --report are for one scenario (or FILE#VARIANT) and one seed; \
                    --report also for the variants of one file"
            .to_owned());
    }
    if arguments.history.is_some() {
        if !is_one_run {
            return Err("--history is for one scenario (or FILE#VARIANT) and one seed".to_owned());
        }
        check_history(&series[0].sources[0].scenario_for(series[0].seeds.first).scenario)?;
    }
    for path in
        [&arguments.report, &arguments.history, &arguments.trace, &arguments.junit].into_iter().flatten()
    {
        prepare_output(path)?;
    }
    let results = match is_one_run {
        true => {
            let ended = run_one(&series[0].sources[0], series[0].seeds.first, arguments)?;
            Results { ended, failed_totals: Vec::new() }
        }
        false => run_many(&series, arguments)?,
    };
    let sources: Vec<Source> = series.into_iter().flat_map(|series| series.sources).collect();
    write_results(&sources, arguments, &results).map_err(|error| error.to_string())?;
    Ok(results)
}

/// Fails if `--history` would have no operations, and warns of the clients that it leaves out.
pub fn check_history(scenario: &Scenario) -> Result<(), String> {
    let left_out = clients_left_out(scenario)?;
    if !left_out.is_empty() {
        eprintln!("squall: the history leaves out the clients {}", left_out.join(", "));
    }
    Ok(())
}

/// The runs that one argument stands for.
struct Series {
    /// One scenario, or the variants of `whole`.
    sources: Vec<Source>,
    whole: Option<LoadedScenario>,
    seeds: Seeds,
}

impl Series {
    fn of(source: Source, arguments: &RunArguments) -> Result<Series, String> {
        let recorded =
            source.recording().and_then(|recording| recording.seeds).filter(|_| arguments.seed.is_none());
        let seeds = arguments.seeds.or(recorded).unwrap_or(Seeds::only(source.seed_or_own(arguments.seed)));
        let Some(whole) = source.file().filter(|found| !found.scenario.variants.is_empty()) else {
            return Ok(Series { sources: vec![arguments.guests.add_to(source)?], whole: None, seeds });
        };
        let variants = whole.variants().map_err(|error| error.to_string())?;
        let sources =
            variants.into_iter().map(|variant| arguments.guests.add_to(Source::File(Box::new(variant))));
        Ok(Series { sources: sources.collect::<Result<_, _>>()?, whole: Some(whole.clone()), seeds })
    }

    fn detail(&self, arguments: &RunArguments) -> Detail {
        match arguments.json {
            true => Detail::Full,
            false if self.whole.is_none() && (arguments.all || arguments.quiet) => Detail::Verdict,
            false => Detail::Measures,
        }
    }
}

fn run_one(source: &Source, seed: u64, arguments: &RunArguments) -> Result<Vec<FinishedRun>, String> {
    let at = |path: &PathBuf, error: std::io::Error| format!("{}: {error}", path.display());
    let trace = match &arguments.trace {
        None => None,
        Some(path) => Some(open_trace(path).map_err(|error| at(path, error))?),
    };
    let progress = RunLine::simulated(source.name(), seed);
    let options = RunOptions {
        seed,
        trace,
        html_report: arguments.report.is_some(),
        history: arguments.history.is_some(),
        progress: Some(progress.time_counter()),
        replay_check: arguments.replay_check(true),
        ..RunOptions::default()
    };
    let played = run_timed(source, options);
    progress.end();
    match &played.outcome {
        Err(failure) => {
            let replay = source.replay_command(seed);
            eprintln!("squall: the run panicked: {failure}\n  replay     {replay}");
        }
        Ok(report) => {
            if let Some(reason) = refusal(report).filter(|_| !arguments.json) {
                return Err(reason.to_owned());
            }
            print_report(report, played.wall, arguments);
            let recording =
                source.recording().filter(|recording| recording.seed == Some(seed) && !arguments.quiet);
            if let Some(comparison) = recording.and_then(|recording| recording.compare(report.trace_hash)) {
                eprintln!("  recorded   {comparison}");
            }
            if let Some(path) = &arguments.history {
                write_history(path, report).map_err(|error| at(path, error))?;
            }
            if let Some(path) = &arguments.report {
                write_page(path, report, &source.scenario_for(seed).text).map_err(|error| at(path, error))?;
                if !arguments.json && !arguments.quiet {
                    print_text(&format!(
                        "  report     {} has the diagram of this run; open it in a browser\n",
                        path.display()
                    ));
                }
            }
        }
    }
    Ok(vec![played.finished(source)])
}

/// The runs of one scenario.
#[derive(Default)]
struct ScenarioRuns {
    ended: Vec<FinishedRun>,
    figures: SeedFigures,
    caveats: SeedCaveats,
    excuses: ExcuseTotals,
    comparisons: ComparisonTotals,
    /// The seeds that have been run or skipped.
    seen: usize,
    /// The runs that were played twice: how many were the same, and how many not.
    replayed: [usize; 2],
}

impl ScenarioRuns {
    fn add(&mut self, shown: &str, report: &Report, detail: Detail) {
        if detail != Detail::Verdict && report.has_figures {
            self.figures.add(report);
            self.caveats.add(report);
        }
        self.excuses.add(report.seed, &report.measures.excuses);
        self.comparisons.add(report.seed, report.comparison.as_ref(), &report.remedies);
        self.comparisons.add_differences(report.seed, &report.differences);
        match &report.replayed {
            Some(Replayed::Same) => self.replayed[0] += 1,
            Some(Replayed::Differs(difference)) => {
                self.replayed[1] += 1;
                eprintln!("{shown}seed {}: NOT REPLAYABLE: {difference}", report.seed);
            }
            None => {}
        }
    }
}

/// All runs share one queue, so that no core waits for the last seed of one scenario. Results are reported in the order
/// of the queue, however many runs go on at the same time.
fn run_many(series: &[Series], arguments: &RunArguments) -> Result<Results, String> {
    let sources: Vec<(&Series, &Source)> =
        series.iter().flat_map(|series| series.sources.iter().map(move |source| (series, source))).collect();
    let seeds_of = |scenario: usize| sources[scenario].0.seeds.in_shard(arguments.shard.unwrap_or_default());
    let seed_counts: Vec<usize> = (0..sources.len()).map(|scenario| seeds_of(scenario).count()).collect();
    let (total, mut done, mut failed) = (seed_counts.iter().sum::<usize>(), 0, 0);
    let runs = (0..sources.len()).flat_map(|scenario| seeds_of(scenario).map(move |seed| (scenario, seed)));
    // After a run that a guest has ended, the later seeds of its scenario are skipped.
    let halted_at: Vec<AtomicU64> = sources.iter().map(|_| AtomicU64::new(u64::MAX)).collect();
    let work = |(number, (scenario, seed)): (usize, (usize, u64))| {
        let (series, source) = sources[scenario];
        let replay_check = arguments.replay_check(Some(seed) == seeds_of(scenario).next());
        let is_in_range = !series.seeds.is_one();
        let options = RunOptions {
            seed,
            is_in_range,
            detail: series.detail(arguments),
            replay_check,
            ..RunOptions::default()
        };
        let played =
            (seed <= halted_at[scenario].load(Ordering::Relaxed)).then(|| run_timed(source, options));
        if played
            .as_ref()
            .is_some_and(|played| played.outcome.as_ref().is_ok_and(|report| report.halt.is_some()))
        {
            halted_at[scenario].fetch_min(seed, Ordering::Relaxed);
        }
        (number, (scenario, played))
    };
    let line = status_line(format!("playing the first of {total} runs"));
    let mut by_scenario: Vec<ScenarioRuns> = sources.iter().map(|_| ScenarioRuns::default()).collect();
    // `early` has the results that wait for a run before them in the queue.
    let (mut early, mut next) = (BTreeMap::new(), 0);
    run_parallel(arguments.jobs, runs.enumerate(), &StopSignal::default(), work, |(number, run)| {
        early.insert(number, run);
        line.suspend(|| {
            while let Some((scenario, played)) = early.remove(&next) {
                next += 1;
                let ((series, source), runs) = (sources[scenario], &mut by_scenario[scenario]);
                let shown = if sources.len() == 1 { String::new() } else { format!("{}, ", source.name()) };
                runs.seen += 1;
                // A later seed may have begun before the halt was known. It is dropped, so that `--jobs` changes no result.
                if let Some(played) =
                    played.filter(|_| runs.ended.last().is_none_or(|last| last.halt.is_none()))
                {
                    let run = played.finished(source);
                    if series.whole.is_none() || arguments.json {
                        report_seed(&shown, &run, &played, arguments);
                    }
                    failed += usize::from(!run.passed());
                    runs.ended.push(run);
                    played
                        .outcome
                        .iter()
                        .for_each(|report| runs.add(&shown, report, series.detail(arguments)));
                }
                if runs.seen == seed_counts[scenario] && series.whole.is_none() {
                    summarise(source, runs, arguments);
                }
            }
        });
        done += 1;
        line.set_message(format!("{done} of {total} runs, {failed} failed"));
    });
    line.finish_and_clear();
    let mut rest = &by_scenario[..];
    for series in series {
        let own = rest.split_off(..series.sources.len()).expect("each scenario has its runs");
        compare_variants(series, own, arguments)?;
    }
    let totals = sources.iter().zip(&by_scenario);
    let failed_totals: Vec<Case> =
        totals.filter_map(|((_, source), runs)| runs.comparisons.failed_case(source.name())).collect();
    if arguments.json {
        // The lines of JSON are about single seeds, so none of them explains the exit status.
        failed_totals.iter().for_each(|case| eprintln!("squall: {}", case.message));
    }
    Ok(Results { ended: by_scenario.into_iter().flat_map(|runs| runs.ended).collect(), failed_totals })
}

/// Prints the table of a file's variants with the first failure of each, and writes its page.
#[allow(clippy::disallowed_methods, reason = "the page is written for people")]
fn compare_variants(series: &Series, runs: &[ScenarioRuns], arguments: &RunArguments) -> Result<(), String> {
    let Some(file) = &series.whole else { return Ok(()) };
    let rows = series.sources.iter().filter_map(Source::file).zip(runs).map(|(variant, runs)| VariantRow {
        variant,
        figures: &runs.figures,
        caveats: &runs.caveats,
        runs: runs.ended.len(),
        passed: runs.ended.iter().filter(|run| run.passed()).count(),
        inconclusive: runs.ended.iter().filter(|run| run.tested_nothing).count(),
    });
    let table = VariantTable { file, seeds: series.seeds, rows: rows.collect() };
    let failed: Vec<&FinishedRun> =
        runs.iter().filter_map(|runs| runs.ended.iter().find(|run| !run.passed())).collect();
    let has_passed = failed.is_empty() && runs.iter().all(|runs| runs.comparisons.failure().is_none());
    if !(arguments.json || arguments.quiet && has_passed) {
        print_text(&table.to_string());
        print_ignored_settings(&series.sources);
        for (variant, runs) in series.sources.iter().zip(runs) {
            let rows = format!("{}{}", runs.comparisons, runs.excuses);
            if !rows.is_empty() {
                print_text(&format!("  variant    {}\n{rows}", variant.name()));
            }
        }
        for run in failed {
            let label = if run.tested_nothing { "in doubt" } else { "failed" };
            print_text(&format!(
                "  {label:<10} {}\n  replay     {}\n",
                run.failures.join("; "),
                run.replay_command()
            ));
        }
    }
    let Some(path) = &arguments.report else { return Ok(()) };
    std::fs::write(path, table.to_page()).map_err(|error| format!("{}: {error}", path.display()))
}

/// Names the settings of the user's files that have no effect. They are the same in all seeds.
fn print_ignored_settings(sources: &[Source]) {
    let files = sources.iter().filter(|source| source.own_file().is_some());
    let rows: BTreeSet<String> =
        files.flat_map(|source| ignored_settings(&source.scenario_for(1).scenario)).collect();
    for row in rows {
        print_text(&format!("  not tested {row}\n"));
    }
}

/// Prints the result of one of many seeds: as JSON, or only if it failed.
fn report_seed(shown: &str, run: &FinishedRun, played: &SeedRun, arguments: &RunArguments) {
    match &played.outcome {
        Ok(report) if arguments.json => print_text(&format!("{}\n", report.to_json(Some(played.wall)))),
        _ if !run.passed() => {
            let verdict = if run.halt.is_some() || run.tested_nothing { "INCONCLUSIVE: " } else { "" };
            print_text(&format!("{shown}seed {}: {verdict}{}\n", run.seed, run.failures.join("; ")));
        }
        _ => {}
    }
}

/// Summarises all seeds of one scenario.
fn summarise(source: &Source, runs: &ScenarioRuns, arguments: &RunArguments) {
    let name = source.name();
    let ended = &runs.ended;
    let passed = ended.iter().filter(|run| run.passed()).count();
    if arguments.json || arguments.quiet && passed == ended.len() && runs.comparisons.failure().is_none() {
        return;
    }
    let seconds: f64 = ended.iter().map(|run| run.seconds).sum();
    print_text(&format!(
        "{name}: {passed} of {} seeds passed in {seconds:.1} s of work{}\n",
        ended.len(),
        runs.figures.worst_harms()
    ));
    print_ignored_settings(std::slice::from_ref(source));
    if let Some(servers) = source.file().and_then(|file| imitation(&file.scenario)) {
        print_text(&format!("  servers    {servers}\n"));
    }
    for run in ended.iter().filter(|run| !run.passed()).take(10) {
        print_text(&format!("  replay     {}\n", run.replay_command()));
    }
    match runs.replayed {
        [0, 0] => {}
        [same, 0] => print_text(&format!("  replayed   the same ({same} of the seeds were played twice)\n")),
        [_, other] => print_text(&format!("  replayed   {other} seeds are NOT REPLAYABLE\n")),
    }
    print_text(&runs.comparisons.to_string());
    print_text(&runs.excuses.to_string());
    if ended.len() > 1 {
        print_text(&runs.figures.to_string());
    }
}

fn print_report(report: &Report, wall: WallTime, arguments: &RunArguments) {
    match (arguments.json, arguments.quiet && report.passed()) {
        (true, _) => print_text(&format!("{:#}\n", report.to_json(Some(wall)))),
        (_, true) => {}
        _ => {
            let (seconds, speed) = (wall.elapsed.0 as f64 / 1e9, wall.speed(report));
            report.output().iter().for_each(|line| eprintln!("{line}"));
            print_summary(report);
            print_text(&format!("  wall       {seconds:.3} s, {speed:.0} simulated seconds a second\n"));
        }
    }
}

fn write_results(sources: &[Source], arguments: &RunArguments, results: &Results) -> std::io::Result<()> {
    let Results { ended, failed_totals } = results;
    if let Some(path) = &arguments.junit {
        write_junit(path, ended, failed_totals)?;
    }
    if let Some(directory) = &arguments.artefacts {
        for run in ended.iter().filter(|run| !run.passed() && run.halt.is_none()) {
            let source =
                sources.iter().find(|source| source.name() == run.scenario).expect("every run has a source");
            let folder = save_run(directory, &source.scenario_for(run.seed), run)?;
            eprintln!("saved {}", folder.display());
        }
    }
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "how fast a run goes is measured outside of its world")]
fn run_timed(source: &Source, options: RunOptions) -> SeedRun {
    let (seed, begun) = (options.seed, Instant::now());
    let found = source.scenario_for(seed);
    let outcome = play(&found.name, &found.scenario, options);
    SeedRun { seed, outcome, wall: WallTime { elapsed: Nanos(begun.elapsed().as_nanos() as u64) } }
}

impl SeedRun {
    fn finished(&self, source: &Source) -> FinishedRun {
        let (failures, panicked) = match &self.outcome {
            Ok(report) => (report.failures.iter().map(|failure| failure.text.clone()).collect(), false),
            Err(panic) => (vec![format!("the run panicked: {panic}")], true),
        };
        let seconds = self.wall.elapsed.0 as f64 / 1e9;
        FinishedRun {
            scenario: source.name().to_owned(),
            seed: self.seed,
            seconds,
            failures,
            panicked,
            halt: self.outcome.as_ref().ok().and_then(|report| Some(report.halt.as_ref()?.kind)),
            tested_nothing: self.outcome.as_ref().is_ok_and(|report| report.nothing_tested.is_some()),
            replay: Some(source.replay_command(self.seed)),
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "the trace of a simulated run goes to a real file")]
fn open_trace(path: &std::path::Path) -> std::io::Result<TraceSink> {
    Ok(Box::new(std::fs::File::create(path)?))
}
