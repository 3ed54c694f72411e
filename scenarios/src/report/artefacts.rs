//! The files that a CI job keeps: a folder for each failing seed (report, result, and the scenario with its random
//! faults), and one JUnit file for all runs.

#![allow(clippy::disallowed_methods, reason = "results of runs go to real files, outside of any world")]

use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;
use squall_guest::HaltKind;
use squall_runner::rules::SquallRules;
use squall_runner::run::simulation::RunOptions;
use squall_scenario_format::file::Scenario;
use squall_sim::junit::{Case, Status, render};

use crate::catalog::LoadedScenario;
use crate::play::play;
use crate::report::Report;
use crate::report::html_report::to_page;
use crate::report::recording::VERSION;

/// The result of one seed.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    pub scenario: String,
    pub seed: u64,
    pub seconds: f64,
    /// One line per failure; empty if the run passed.
    pub failures: Vec<String>,
    pub panicked: bool,
    pub halt: Option<HaltKind>,
    /// The run has tested nothing or too little, and `failures` says why.
    pub tested_nothing: bool,
    /// The command that repeats the run, if `squall run` and the seed are not enough.
    pub replay: Option<String>,
}

impl FinishedRun {
    pub fn passed(&self) -> bool {
        self.failures.is_empty()
    }

    pub fn replay_command(&self) -> String {
        let simulated = || format!("squall run {} --seed {}", self.scenario, self.seed);
        self.replay.clone().unwrap_or_else(simulated)
    }

    pub fn junit_case(&self) -> Case {
        let status = match self.passed() {
            true => Status::Passed,
            // In JUnit, a failure is a verdict. A run that has not reached one is an error.
            false if self.panicked || self.halt.is_some() || self.tested_nothing => Status::Error,
            false => Status::Failed,
        };
        let mut case = Case::new(&self.scenario, &format!("seed {}", self.seed), status);
        case.seconds = self.seconds;
        case.message = self.failures.first().cloned().unwrap_or_default();
        case.details = format!("{}\n{}", self.failures.join("\n"), self.replay_command());
        case
    }
}

/// Repeats the failing run with all records, and saves `trace.txt`, `report.html`, `result.json`, `scenario.toml` and
/// `plan.toml` in a folder below `directory`. Returns the folder.
pub fn save_run(directory: &Path, found: &LoadedScenario, ended: &FinishedRun) -> io::Result<PathBuf> {
    let (file, variant) = found.name.rsplit_once('#').unwrap_or((&found.name, ""));
    let stem = Path::new(file).file_stem().unwrap_or_default().to_string_lossy();
    let name =
        if variant.is_empty() { stem.into_owned() } else { format!("{stem}-{}", variant.replace('/', "-")) };
    let folder = directory.join(format!("{name}-seed-{}", ended.seed));
    std::fs::create_dir_all(&folder)?;
    std::fs::write(folder.join("scenario.toml"), with_seed(found, ended.seed))?;
    let plan = found.scenario.fault_plan();
    std::fs::write(folder.join("plan.toml"), toml::to_string(&plan).map_err(io::Error::other)?)?;
    let trace = Box::new(std::fs::File::create(folder.join("trace.txt"))?);
    let options =
        RunOptions { seed: ended.seed, html_report: true, trace: Some(trace), ..RunOptions::default() };
    let result = match play(&found.name, &found.scenario, options) {
        Ok(report) => {
            write_page(&folder.join("report.html"), &report, &found.text)?;
            report.to_json(None)
        }
        Err(panic) => json!({
            "scenario": found.name, "seed": ended.seed, "passed": false, "panicked": true, "version": VERSION,
            "failures": [panic.message], "replay": ended.replay_command(),
        }),
    };
    std::fs::write(folder.join("result.json"), format!("{result:#}\n"))?;
    Ok(folder)
}

/// The text of a file that repeats the run by itself. Its comments stay where that is possible.
fn with_seed(found: &LoadedScenario, seed: u64) -> String {
    match found.scenario.seed.is_none() && found.scenario.variants.is_empty() {
        true => format!("seed = {seed}\n{}", found.text),
        false => Scenario { seed: Some(seed), ..found.scenario.clone() }.to_short_toml(&SquallRules),
    }
}

/// Writes the HTML report, which carries `scenario`, the text of its file.
pub fn write_page(path: &Path, report: &Report, scenario: &str) -> io::Result<()> {
    std::fs::write(path, to_page(report, scenario).expect("the data of the page was requested"))
}

/// Writes the history in Jepsen's format.
pub fn write_history(path: &Path, report: &Report) -> io::Result<()> {
    std::fs::write(path, report.history.as_ref().expect("the history was requested"))
}

/// Makes sure before a run that its result can be written: creates the folder, and tries the file.
pub fn prepare_output(path: &Path) -> Result<(), String> {
    let attempt = || {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        match std::fs::File::create_new(path) {
            Ok(_) => std::fs::remove_file(path),
            Err(_) if path.is_file() || path.is_dir() => {
                std::fs::File::options().append(true).open(path).map(drop)
            }
            // A pipe or a device, whose reader would take a trial for the end.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error),
        }
    };
    attempt().map_err(|error| format!("{}: {error}", path.display()))
}

/// Writes a JSON result; creates its directory if necessary.
pub fn write_json(path: &Path, value: &serde_json::Value) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    std::fs::write(path, format!("{value:#}\n"))
}

/// Writes a JUnit file: a suite for each scenario, a case for each seed, and those about all seeds together.
pub fn write_junit(path: &Path, runs: &[FinishedRun], totals: &[Case]) -> io::Result<()> {
    std::fs::write(path, junit(runs, totals))
}

pub fn junit(runs: &[FinishedRun], totals: &[Case]) -> String {
    render(&runs.iter().map(FinishedRun::junit_case).chain(totals.iter().cloned()).collect::<Vec<_>>())
}
