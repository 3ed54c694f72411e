//! Reports and saves each new kind of failure or harm as soon as it is found, so that an interrupted hunt keeps it.

use std::io;
use std::path::Path;

use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::Replayed;
use squall_scenarios::catalog::{LoadedScenario, Source};
use squall_scenarios::hunt::{HuntSummary, SeedResult};
use squall_scenarios::report::artefacts::{FinishedRun, save_run};
use squall_scenarios::shrink::{ShrinkGoal, shrink_towards};

/// Shrinking takes its time from the hunt, so it ends after this many runs. `squall shrink` can go on from there.
const SHRINK_TRIES_MAX: u64 = 40;

/// The seed as a JUnit case or a saved run. Its harm counts as a failure there, whether or not the scenario is strict.
pub fn finished_run(source: &Source, result: &SeedResult) -> FinishedRun {
    let mut failures = result.failures.clone();
    let harm = result.harm.iter().map(|harm| &harm.text);
    failures.extend(harm.filter(|text| !result.failures.contains(text)).cloned());
    failures.extend(result.inconclusive.iter().map(|(_, reason)| reason.clone()));
    FinishedRun {
        scenario: source.name().to_owned(),
        seed: result.seed,
        seconds: result.seconds,
        failures,
        panicked: result.panicked,
        halt: result.halt,
        tested_nothing: result.inconclusive.is_some(),
        replay: Some(source.replay_command(result.seed)),
    }
}

/// Whether the seed is the lowest one so far with its kind of failure, or with some kind of harm.
pub fn is_new(result: &SeedResult, summary: &HuntSummary) -> bool {
    summary.findings.iter().any(|finding| finding.first.seed == result.seed)
        || summary.harm.values().any(|harm| harm.seed == result.seed)
}

/// Prints the finding. With `out`, it also saves the run there, and a shrunk scenario for each new kind of harm.
pub fn report(
    source: &Source,
    result: &SeedResult,
    summary: &HuntSummary,
    out: Option<&Path>,
    cancel: &StopSignal,
) -> io::Result<()> {
    let ended = finished_run(source, result);
    eprintln!("seed {}: {}\n  replay     {}", result.seed, ended.failures.join("; "), ended.replay_command());
    if result.replayed == Some(Replayed::Same) {
        eprintln!("  replayed   the same");
    }
    let Some(directory) = out.filter(|_| result.halt.is_none()) else { return Ok(()) };
    let found = source.scenario_for(result.seed);
    let folder = save_run(directory, &found, &ended)?;
    eprintln!("  saved      {}", folder.display());
    for (measure, _) in summary.harm.iter().filter(|(_, harm)| harm.seed == result.seed) {
        save_shrunk(&folder, &found, result.seed, measure, cancel)?;
    }
    Ok(())
}

fn save_shrunk(
    folder: &Path,
    found: &LoadedScenario,
    seed: u64,
    measure: &'static str,
    cancel: &StopSignal,
) -> io::Result<()> {
    let goal = ShrinkGoal { harm: Some(measure), tries_max: Some(SHRINK_TRIES_MAX) };
    match shrink_towards(&found.scenario, seed, goal, cancel, |_, _| {}) {
        Ok(shrunk) => {
            let path = folder.join(format!("shrunk-{measure}.toml"));
            std::fs::write(&path, shrunk.to_toml(&found.name, seed))?;
            eprintln!("  shrunk     {}", path.display());
        }
        Err(reason) => eprintln!("  not shrunk {reason}"),
    }
    Ok(())
}
