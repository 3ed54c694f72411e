//! `planted`: mutation testing of the test suite. It plants every known bug behind a switch in a copy of the sources
//! (see `scenarios/planted`), builds the simulator once, and checks for one bug after the other that the scenarios
//! which must detect it fail. Hunts for the bugs are optional.
//!
//! Each scenario is first played without any bug. That run is its **baseline**: it has to pass, and its CPU time sets
//! the limit for the runs with a bug.
//!
//! ```text
//! cargo run --bin planted                                  # all bugs, each with its scenarios
//! cargo run --bin planted -- reply-overtakes-the-sync      # one bug
//! cargo run --bin planted -- --hunt 2m                     # and the time until a hunt finds each
//! ```
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "it builds programs, runs them and takes their time")]

mod mutant_build;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use squall_runner::run::seeds::Seeds;
use squall_scenarios::catalog::{GENERATED_SCENARIOS, GROUP_SWARM, SITE_SWARM, find_source};
use squall_scenarios::planted::PlantedBug;
use squall_scenarios::planted::score::{BugResult, Outcome, Score, time_limit};
use squall_sim::Span;

use mutant_build::{MutantBuild, TimedRun};

#[derive(Parser)]
struct Arguments {
    /// Names of the bugs; without a name, all.
    names: Vec<String>,
    /// Seeds for each scenario, of which at least one must fail.
    #[arg(long, default_value = "1..20")]
    seeds: Seeds,
    /// Also hunt for each bug, for up to this much CPU time.
    #[arg(long, value_name = "TIME")]
    hunt: Option<Span>,
    /// Hunt in every N-th seed, starting with the I-th, counted from 0, for another sample of seeds.
    #[arg(long, value_name = "I/N", default_value = "0/1")]
    shard: String,
    /// The scenario to hunt in. Default: `cluster-swarm` for bugs that need a cluster, `group-swarm` for those of
    /// groups, `site-swarm` for those of sites, `swarm` for all others.
    #[arg(long, requires = "hunt")]
    ground: Option<String>,
    /// Build with this profile of cargo.
    #[arg(long, default_value = "release")]
    profile: String,
    /// Plant only the named bugs. Fewer crates are compiled, but another choice of bugs needs another build.
    #[arg(long, requires = "names")]
    only: bool,
    /// List the bugs.
    #[arg(long)]
    list: bool,
}

/// Ends a baseline that never would. All limits are in CPU time, so other work on the computer does not change the
/// result.
const BASELINE_MAX: Duration = Duration::from_secs(3 * 3600);
/// No seed of a hunt takes that long.
const SEED_MAX: Duration = Duration::from_secs(60);
/// The seeds of the swarm that CI runs for each commit.
const SWARM_SEEDS: &str = "1..100";
/// A bug that names a swarm has to fail one of these seeds.
const CATCHING_SWARM_SEEDS: &str = "1..200";
const EXIT_MISSED: u8 = 1;
const EXIT_ERROR: u8 = 2;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match test_all(&arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(EXIT_MISSED),
        Err(error) => {
            eprintln!("planted: {error}");
            ExitCode::from(EXIT_ERROR)
        }
    }
}

/// Returns whether each bug was detected by all scenarios that must detect it.
fn test_all(arguments: &Arguments) -> Result<bool, String> {
    let here = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let root = PathBuf::from(here);
    let root = root.parent().expect("the workspace is above its crates");
    let all = PlantedBug::all(root)?;
    if let Some(unknown) = arguments.names.iter().find(|name| all.iter().all(|known| known.name != **name)) {
        return Err(format!("there is no planted bug called `{unknown}`"));
    }
    let is_chosen =
        |planted: &&PlantedBug| arguments.names.is_empty() || arguments.names.contains(&planted.name);
    let chosen: Vec<&PlantedBug> = all.iter().filter(is_chosen).collect();
    if arguments.list {
        let lines =
            chosen.iter().map(|planted| format!("{}\n    {}\n", planted.name, planted.bug.tells.trim()));
        // The reader may have closed the pipe.
        let _ = std::io::stdout().write_all(lines.collect::<String>().as_bytes());
        return Ok(true);
    }
    let build = MutantBuild::new(root, &arguments.profile);
    let built_in = all.iter().filter(|planted| !arguments.only || is_chosen(planted));
    build.build_with_bugs(&built_in.cloned().collect::<Vec<_>>())?;
    println!("each can be played: {}=NAME {}\n", squall_scenarios::planted::SWITCH, build.binary().display());
    let mut trials = Trials { build, baselines: BTreeMap::new(), healthy_tests: BTreeSet::new() };
    let mut score = Score::new(arguments.hunt.map(|span| Duration::from_nanos(span.0.0)));
    for (number, planted) in chosen.iter().enumerate() {
        println!("{}/{}  {}", number + 1, chosen.len(), planted.name);
        let mut result = BugResult::of(&planted.bug, &trials.own_scenarios(planted, arguments.seeds)?);
        // A bug that names only tests of the node is beyond the reach of any scenario.
        if let Some(lasting) = score.hunt_limit.filter(|_| !planted.bug.caught_by.is_empty()) {
            let ground = ground(planted, arguments)?;
            result.by_swarm = trials.play_seeds(planted, &ground, SWARM_SEEDS)?.detects(&planted.bug);
            result.by_hunt = trials.hunt(planted, &ground, lasting, &arguments.shard)?;
        }
        score.results.push(result);
    }
    print!("\n{score}");
    Ok(score.results.iter().all(|result| result.by_scenarios))
}

/// Plays scenarios and tests with one bug after the other.
struct Trials {
    build: MutantBuild,
    /// The CPU time of each baseline that has been played, by its scenario and seeds.
    baselines: BTreeMap<String, Duration>,
    /// The tests of the node that have passed without a bug.
    healthy_tests: BTreeSet<String>,
}

impl Trials {
    /// The outcome of each scenario and test that must detect the bug.
    fn own_scenarios(&mut self, planted: &PlantedBug, seeds: Seeds) -> Result<Vec<Outcome>, String> {
        let mut outcomes = Vec::new();
        for scenario in &planted.bug.caught_by {
            // Each seed of a swarm is another scenario.
            let seeds = if GENERATED_SCENARIOS.iter().any(|swarm| swarm.name == scenario) {
                CATCHING_SWARM_SEEDS.to_owned()
            } else {
                seeds.to_string()
            };
            outcomes.push(self.play_seeds(planted, scenario, &seeds)?);
        }
        for test in &planted.bug.node_tests {
            // A test that fails anyway would seem to catch every bug.
            if self.healthy_tests.insert(test.clone())
                && let Some(failure) = self.build.failure_of_node_test(None, test)?
            {
                return Err(format!("{test} fails without any bug\n{failure}"));
            }
            let failure = self.build.failure_of_node_test(Some(&planted.name), test)?;
            let outcome = failure.map_or(Outcome::Missed, Outcome::Caught);
            println!("  {outcome}  {test}");
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    /// Plays the seeds with the bug until one of them fails.
    fn play_seeds(&mut self, planted: &PlantedBug, scenario: &str, seeds: &str) -> Result<Outcome, String> {
        let words = ["hunt", scenario, "--until-found", "--seeds", seeds];
        let label = format!("{scenario} --seeds {seeds}");
        let baseline = self.baseline(&label, &words)?;
        let run = self.build.run(Some(&planted.name), &words, time_limit(baseline))?;
        match run.outcome {
            Outcome::TimedOut => {
                print_run(
                    &run,
                    &format!("{label}, which takes {:.1} s without a bug", baseline.as_secs_f64()),
                );
            }
            _ => print_run(&run, &label),
        }
        Ok(run.outcome)
    }

    /// The CPU time of the command without any bug. The command is played only once.
    fn baseline(&mut self, label: &str, words: &[&str]) -> Result<Duration, String> {
        if let Some(known) = self.baselines.get(label) {
            return Ok(*known);
        }
        let run = self.build.run(None, words, BASELINE_MAX)?;
        match run.outcome {
            // A scenario that fails anyway would seem to catch every bug.
            Outcome::Caught(failure) => Err(format!("{label} fails without any bug: seed {failure}")),
            Outcome::TimedOut => Err(format!("{label} does not end, even without any bug")),
            Outcome::Missed => {
                println!("  passes without a bug  {:.1} s  {label}", run.cpu_time.as_secs_f64());
                self.baselines.insert(label.to_owned(), run.cpu_time);
                Ok(run.cpu_time)
            }
        }
    }

    /// The CPU time until a hunt detected the bug, if it did.
    fn hunt(
        &self,
        planted: &PlantedBug,
        ground: &str,
        lasting: Duration,
        shard: &str,
    ) -> Result<Option<Duration>, String> {
        let span = format!("{}s", lasting.as_secs());
        let words = ["hunt", ground, "--until-found", "--cpu", "--for", &span, "--shard", shard];
        let run = self.build.run(Some(&planted.name), &words, lasting + SEED_MAX)?;
        print_run(&run, &format!("{ground} --for {span} --shard {shard}"));
        Ok(run.outcome.detects(&planted.bug).then_some(run.cpu_time))
    }
}

fn print_run(run: &TimedRun, label: &str) {
    let failure = match &run.outcome {
        Outcome::Caught(failure) => format!(": seed {failure:.120}"),
        Outcome::Missed | Outcome::TimedOut => String::new(),
    };
    println!("  {}  {:.1} s  {label}{failure}", run.outcome, run.cpu_time.as_secs_f64());
}

/// The swarm in which the bug is hunted.
fn ground(planted: &PlantedBug, arguments: &Arguments) -> Result<String, String> {
    if let Some(ground) = &arguments.ground {
        return Ok(ground.clone());
    }
    if planted.bug.caught_by.iter().any(|scenario| scenario.starts_with("group-")) {
        return Ok(GROUP_SWARM.to_owned());
    }
    if planted.name.starts_with("site-") {
        return Ok(SITE_SWARM.to_owned());
    }
    let mut needs_cluster = true;
    for scenario in &planted.bug.caught_by {
        needs_cluster &= find_source(scenario).map_err(|error| error.to_string())?.is_clustered();
    }
    Ok(if needs_cluster { "cluster-swarm" } else { "swarm" }.to_owned())
}
