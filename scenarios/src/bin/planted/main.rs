//! `planted`: mutation testing of the test suite. It plants every known bug behind a switch in a copy of the sources
//! (see `scenarios/planted`), builds the simulator once, and checks for one bug after the other that the scenarios
//! which must detect it fail. Hunts for the bugs are optional.
//!
//! ```text
//! cargo run --bin planted                                  # all bugs, each with its scenarios
//! cargo run --bin planted -- reply-overtakes-the-sync      # one bug
//! cargo run --bin planted -- --hunt 2m                     # and the time until a hunt finds each
//! ```
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "it builds programs, runs them and takes their time")]

mod mutant_build;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use squall_scenarios::catalog::{GENERATED_SCENARIOS, GROUP_SWARM, SITE_SWARM, find_source};
use squall_scenarios::nodes::invariants::VIOLATION;
use squall_scenarios::planted::PlantedBug;
use squall_scenarios::planted::score::{BugResult, Score};
use squall_scenarios::run::seeds::Seeds;
use squall_sim::Span;

use mutant_build::{Detection, MutantBuild};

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
    /// List the bugs.
    #[arg(long)]
    list: bool,
}

/// Detects scenarios that never end. All limits are in CPU time, so other work on the computer does not change the
/// result.
const RUN_CPU_LIMIT: Duration = Duration::from_secs(300);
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
    let build = MutantBuild::new(root);
    build.build_with_bugs(&all)?;
    println!("each can be played: {}=NAME {}\n", squall_scenarios::planted::SWITCH, build.binary().display());
    let mut score = Score::new(arguments.hunt.map(|span| Duration::from_nanos(span.0.0)));
    for (number, planted) in chosen.iter().enumerate() {
        println!("{}/{}  {}", number + 1, chosen.len(), planted.name);
        let mut result = run_scenarios(&build, planted, arguments.seeds)?;
        if let Some(lasting) = score.hunt_limit.filter(|_| !planted.bug.caught_by.is_empty()) {
            let ground = ground(planted, arguments)?;
            result.by_swarm =
                run_hunt(&build, planted, &ground, &["--seeds", SWARM_SEEDS], RUN_CPU_LIMIT)?.is_some();
            let span = format!("{}s", lasting.as_secs());
            let words = ["--cpu", "--for", &span, "--shard", &arguments.shard];
            result.by_hunt =
                run_hunt(&build, planted, &ground, &words, lasting + SEED_MAX)?.map(|(_, after)| after);
        }
        score.results.push(result);
    }
    print!("\n{score}");
    Ok(score.results.iter().all(|result| result.by_scenarios))
}

/// Whether each of the bug's scenarios and tests detects it.
fn run_scenarios(build: &MutantBuild, planted: &PlantedBug, seeds: Seeds) -> Result<BugResult, String> {
    let mut failures = Vec::new();
    for scenario in &planted.bug.caught_by {
        // Each seed of a swarm is another scenario.
        let seeds = if GENERATED_SCENARIOS.iter().any(|swarm| swarm.name == scenario) {
            CATCHING_SWARM_SEEDS.to_owned()
        } else {
            seeds.to_string()
        };
        let found = run_hunt(build, planted, scenario, &["--seeds", &seeds], RUN_CPU_LIMIT)?;
        failures.push(found.map(|(by, _)| by));
    }
    for test in &planted.bug.node_tests {
        let failure = build.failure_of_node_test(&planted.name, test)?;
        println!("  {}  {test}", failure.as_deref().map_or("MISSED", catcher));
        failures.push(failure);
    }
    Ok(BugResult {
        by_scenarios: failures.iter().all(Option::is_some),
        by_invariant: failures.iter().flatten().any(|failure| failure.contains(VIOLATION)),
        ..BugResult::default()
    })
}

fn catcher(failure: &str) -> &'static str {
    if failure.contains(VIOLATION) { "caught by an invariant" } else { "caught by a checker" }
}

/// The first failure and the CPU time until then, if a hunt found the bug.
fn run_hunt(
    build: &MutantBuild,
    planted: &PlantedBug,
    ground: &str,
    words: &[&str],
    patience: Duration,
) -> Result<Option<(String, Duration)>, String> {
    let words = [&["hunt", ground, "--until-found"], words].concat();
    let label = format!("{ground} {}", words[3..].join(" "));
    match build.run(&planted.name, &words, patience)? {
        Detection::Missed { after } => {
            println!("  MISSED  {:.1} s  {label}", after.as_secs_f64());
            Ok(None)
        }
        Detection::Caught { by, after } => {
            let line: String = by.chars().take(120).collect();
            println!("  {}  {:.1} s  {label}: seed {line}", catcher(&by), after.as_secs_f64());
            Ok(Some((by, after)))
        }
    }
}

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
