//! Looks into a run at any moment. A first run finds its times; each look then has a replay of its own, which ends there.

#![allow(clippy::disallowed_methods, reason = "the user's tools need real files")]

use std::path::Path;
use std::str::FromStr;
use std::sync::mpsc::channel;

use squall_clock::{Mono, Nanos};
use squall_guest::HaltKind;
use squall_scenario_format::file::Scenario;
use squall_sim::Span;

use crate::run::breakpoint::{Breakpoint, StoppedMachine, entry_name};
use crate::run::run_record::RunRecord;
use crate::run::simulation::{RunOptions, record};

/// A time on the scenario's clock, which is negative while the programs start.
#[derive(Clone, Copy, Debug)]
pub enum Moment {
    Nanos(i64),
    /// Just before the programs are stopped.
    End,
}

pub struct Inspection<'a> {
    scenario: &'a Scenario,
    seed: u64,
    whole: RunRecord,
    end: Mono,
    pub trace_hash: u64,
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Moment, String> {
        if text == "end" {
            return Ok(Moment::End);
        }
        let (sign, length) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let length = length.replace(' ', "");
        let span = length.parse::<Span>().or_else(|_| format!("{length}s").parse());
        let nanos = span.ok().and_then(|span| i64::try_from(span.0.0).ok());
        nanos.map(|nanos| Moment::Nanos(sign * nanos)).ok_or_else(|| "write 12.5s, -200ms or end".to_owned())
    }
}

impl<'a> Inspection<'a> {
    pub fn of(scenario: &'a Scenario, seed: u64) -> Result<Inspection<'a>, String> {
        let run = record(scenario, RunOptions { seed, ..RunOptions::default() })
            .map_err(|panic| format!("the run panicked: {panic}"))?;
        if let Some(halt) = run.outcome.guests.halt.as_ref().filter(|halt| halt.kind == HaltKind::CannotRun) {
            return Err(halt.text.clone());
        }
        // The machines are shut down in the last microsecond.
        let end = Mono(run.simulated.0.saturating_sub(Nanos::from_micros(2).0));
        Ok(Inspection { scenario, seed, whole: run.outcome, end, trace_hash: run.trace.hash })
    }

    /// A time of the world on the scenario's clock.
    pub fn seconds(&self, at: Mono) -> f64 {
        (at.0 as f64 - self.whole.begin.0 as f64) / 1e9
    }

    pub fn time_of(&self, moment: Moment) -> Result<Mono, String> {
        let Moment::Nanos(nanos) = moment else { return Ok(self.end) };
        let at = self.whole.begin.0.checked_add_signed(nanos).map(Mono).filter(|at| *at <= self.end);
        at.ok_or_else(|| {
            format!("the run lasts from {:.3} s to {:.3} s", self.seconds(Mono(0)), self.seconds(self.end))
        })
    }

    /// Replays the run until `at`, and calls `look` with a temporary folder that has the machines.
    pub fn stop_at<T>(
        &self,
        at: Mono,
        look: impl FnOnce(&Path, &[StoppedMachine]) -> T,
    ) -> Result<T, String> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("squall-").permissions(private).tempdir();
        let folder = folder.map_err(|error| format!("a temporary folder: {error}"))?;
        let failed = |error: std::io::Error| format!("{}: {error}", folder.path().display());
        let ((reached, machines), (visitor, visit)) = (channel(), channel());
        let breakpoint = Some(Breakpoint { at, folder: folder.path().to_owned(), reached, visit });
        let (scenario, options) =
            (self.scenario, RunOptions { seed: self.seed, breakpoint, ..RunOptions::default() });
        std::thread::scope(|scope| {
            let _visitor = visitor;
            scope.spawn(move || record(scenario, options).is_ok());
            let mut machines = machines
                .recv()
                .map_err(|_| "the run does not replay: it has ended earlier this time")?
                .map_err(failed)?;
            for machine in &mut machines {
                let Some(program) =
                    self.whole.programs.iter().find(|program| program.machine == machine.name)
                else {
                    continue;
                };
                let lines = program.output.iter().take_while(|(time, _)| *time <= at);
                let text: String =
                    lines.map(|(time, line)| format!("{:8.3} s | {line}\n", self.seconds(*time))).collect();
                let name = entry_name(&machine.name) + ".log";
                std::fs::write(folder.path().join(&name), text).map_err(failed)?;
                machine.entries.push(name);
            }
            Ok(look(folder.path(), &machines))
        })
    }
}
