//! Reports and saves each new kind of failure or harm as soon as it is found, so that an interrupted hunt keeps it.

use std::io;
use std::path::{Path, PathBuf};

use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::Replayed;
use squall_scenarios::catalog::{LoadedScenario, Source};
use squall_scenarios::hunt::{HuntSubject, HuntSummary, SeedResult};
use squall_scenarios::report::artefacts::{FinishedRun, save_run};
use squall_scenarios::shrink::{ShrinkGoal, shrink_towards};

/// Shrinking takes its time from the hunt, so it ends after this many runs. `squall shrink` can go on from there.
const SHRINK_TRIES_MAX: u64 = 40;

/// The seed as a JUnit case or a saved run. Its harm counts as a failure there, whether or not the scenario is strict.
pub fn finished_run(subject: &HuntSubject, result: &SeedResult) -> FinishedRun {
    let mut failures = result.failures.clone();
    let harm = result.harm.iter().map(|harm| &harm.text);
    failures.extend(harm.filter(|text| !result.failures.contains(text)).cloned());
    // Whether enough was judged is decided for the hunt as a whole, which has a case of its own.
    let inconclusive = result.inconclusive.as_ref().filter(|_| !result.lacks_only_cases);
    failures.extend(inconclusive.cloned());
    FinishedRun {
        scenario: subject.name.clone(),
        seed: result.seed,
        seconds: result.seconds,
        failures,
        panicked: result.panicked,
        halt: result.halt,
        tested_nothing: inconclusive.is_some(),
        replay: Some(subject.replay_command(result.seed)),
    }
}

/// Whether the seed is the lowest one so far with one of its signatures and its cause, or with some kind of harm.
pub fn is_new(result: &SeedResult, summary: &HuntSummary) -> bool {
    summary.findings.iter().any(|finding| finding.first.seed == result.seed)
        || summary.harm.values().any(|harm| harm.seed == result.seed)
}

/// Prints the finding. With `out`, it also saves the run there, and a shrunk scenario for each new kind of harm, and
/// returns the folder.
pub fn report(
    source: &Source,
    result: &SeedResult,
    summary: &HuntSummary,
    out: Option<&Path>,
    cancel: &StopSignal,
) -> io::Result<Option<PathBuf>> {
    let ended = finished_run(&summary.subject, result);
    eprintln!("seed {}: {}\n  replay     {}", result.seed, ended.failures.join("; "), ended.replay_command());
    for finding in summary.findings.iter().filter(|finding| finding.first.seed == result.seed) {
        eprintln!("  shrink     {}", summary.subject.shrink_command(result.seed, &finding.signature));
    }
    if result.replayed == Some(Replayed::Same) {
        eprintln!("  replayed   the same");
    }
    let Some(directory) = out.filter(|_| result.halt.is_none()) else { return Ok(None) };
    let found = source.scenario_for(result.seed);
    let folder = save_run(directory, &found, &ended)?;
    eprintln!("  saved      {}", folder.display());
    for (measure, _) in summary.harm.iter().filter(|(_, harm)| harm.seed == result.seed) {
        save_shrunk(&folder, &found, result.seed, measure, cancel)?;
    }
    Ok(Some(folder))
}

/// Copies the folder in which a shard has saved a run into the folder of the merged hunt.
pub fn copy_saved(folder: &Path, out: &Path) -> Result<(), String> {
    let copy = out.join(folder.file_name().unwrap_or_default());
    let attempt = || -> io::Result<()> {
        let files = std::fs::read_dir(folder)?;
        std::fs::create_dir_all(&copy)?;
        for file in files {
            let file = file?;
            std::fs::copy(file.path(), copy.join(file.file_name()))?;
        }
        Ok(())
    };
    attempt().map_err(|error| format!("{} cannot be copied to {}: {error}", folder.display(), copy.display()))
}

fn save_shrunk(
    folder: &Path,
    found: &LoadedScenario,
    seed: u64,
    measure: &'static str,
    cancel: &StopSignal,
) -> io::Result<()> {
    let goal = ShrinkGoal { harm: Some(measure), signature: None, tries_max: Some(SHRINK_TRIES_MAX) };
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
