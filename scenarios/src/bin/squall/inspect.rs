//! `squall inspect`: a shell or a command among the machines of a stopped run.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use squall_runner::run::breakpoint::StoppedMachine;
use squall_runner::run::inspection::{Inspection, Moment};
use squall_sim::MachineStatus;

use crate::additions::GuestArguments;
use crate::{EXIT_INVALID, exit_with_error, find_one, print_warnings};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct InspectArguments {
    /// The name of a scenario, or the path of a file, a page or a saved folder.
    scenario: String,
    /// The moment, as the summary and the page show times, or `end`. May be repeated.
    #[arg(long, value_name = "TIME", default_value = "end", allow_hyphen_values = true)]
    at: Vec<Moment>,
    /// Default: that of the file, page or folder, or else 1.
    #[arg(long)]
    seed: Option<u64>,
    /// What to run there. Its exit status is that of `squall`. Default: your shell.
    #[arg(last = true)]
    command: Vec<OsString>,
    #[command(flatten)]
    guests: GuestArguments,
}

const EXAMPLES: &str = "The command starts in a temporary folder, which has for each machine:
  NAME.sock   a connection to the node or sentinel, without a password or TLS
  NAME/       the files of the server, or the folder in which the program has started
  NAME.root/  all files of a program's machine
  NAME.log    the program's output so far
Time stands still. The replay ends there, so nothing that you do changes the run.

Examples:
  squall inspect page.html --at 12.5s
  squall inspect primary-crash --at 2s --at end -- redis-cli -s b.sock INFO replication
  squall inspect mine.toml --seed 7 --at 20s -- cat worker.root/tmp/state.json";

pub fn run(arguments: InspectArguments) -> ExitCode {
    arguments.inspect().map_or_else(|error| exit_with_error(EXIT_INVALID, &error), ExitCode::from)
}

impl InspectArguments {
    fn inspect(&self) -> Result<u8, String> {
        let source = find_one(&self.scenario).map_err(|error| error.to_string())?;
        print_warnings(&source);
        let source = self.guests.add_to(source)?;
        let seed = source.seed_or_own(self.seed);
        let scenario = source.scenario_for(seed).scenario;
        let inspection = Inspection::of(&scenario, seed)?;
        let recording = source.recording().filter(|recording| recording.seed == Some(seed));
        if let Some(comparison) = recording.and_then(|recording| recording.compare(inspection.trace_hash)) {
            eprintln!("recorded {comparison}");
        }
        let times =
            self.at.iter().map(|moment| inspection.time_of(*moment)).collect::<Result<Vec<_>, _>>()?;
        // While the command runs, ^C is for it alone.
        let is_replaying = Arc::new(AtomicBool::new(true));
        signal_hook::flag::register_conditional_shutdown(
            signal_hook::consts::SIGINT,
            130,
            Arc::clone(&is_replaying),
        )
        .map_err(|error| error.to_string())?;
        let mut worst = 0;
        for at in times {
            worst = worst.max(inspection.stop_at(at, |folder, machines| {
                eprintln!("{} (seed {seed}) is stopped at {:.3} s", source.name(), inspection.seconds(at));
                is_replaying.store(false, Ordering::SeqCst);
                let status = self.visit(folder, machines);
                is_replaying.store(true, Ordering::SeqCst);
                status
            })??);
        }
        Ok(worst)
    }

    fn visit(&self, folder: &Path, machines: &[StoppedMachine]) -> Result<u8, String> {
        let shell = std::env::var_os("SHELL").unwrap_or_else(|| "sh".into());
        let (program, arguments) = self.command.split_first().unwrap_or((&shell, &[]));
        if self.command.is_empty() {
            list(machines);
            eprintln!("Try `redis-cli -s NAME.sock` or `ls NAME/`. `exit` ends the replay.");
        }
        // A script of the user's lies where they are.
        let own = std::path::absolute(program).ok().filter(|_| program.as_encoded_bytes().contains(&b'/'));
        let status = Command::new(own.unwrap_or(program.into())).args(arguments).current_dir(folder).status();
        let status = status.map_err(|error| format!("{}: {error}", program.display()))?;
        if !status.success() && !self.command.is_empty() {
            list(machines);
        }
        Ok(status.code().unwrap_or(128 + status.signal().unwrap_or(0)) as u8)
    }
}

fn list(machines: &[StoppedMachine]) {
    let width = machines.iter().map(|machine| machine.name.len()).max().unwrap_or(0);
    for StoppedMachine { name, status, entries } in machines {
        let status = match status {
            MachineStatus::Off => "no power",
            MachineStatus::Stopped => "down",
            MachineStatus::Running => "running",
            MachineStatus::Paused => "paused",
        };
        eprintln!("  {name:width$}  {status:8}  {}", entries.join("  "));
    }
}
