//! `squall shrink`: reduces a scenario that fails or does harm to the smallest file that does the same.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenario_format::programs::shell_word;
use squall_scenarios::report::artefacts::prepare_output;
use squall_scenarios::shrink::{ScenarioSize, ShrinkGoal, Unshrinkable, shrink_towards};

use crate::additions::{GuestArguments, exit_status};
use crate::progress::status_line;
use crate::{EXIT_INVALID, exit_with_error, find_one, print_text};

#[derive(Args)]
pub struct ShrinkArguments {
    /// The name of a scenario, `swarm`, `cluster-swarm`, or the path of a file, a page or a saved folder.
    scenario: String,
    /// A seed with which the scenario fails or does harm. Default: that of the file, page or folder, or else 1.
    #[arg(long)]
    seed: Option<u64>,
    /// The signature of the failure to keep, as a hunt prints it. Default: that of the first failure.
    #[arg(long, value_name = "TEXT")]
    signature: Option<String>,
    /// Write the smaller scenario to this file instead of printing it.
    #[arg(long, value_name = "FILE.toml")]
    out: Option<PathBuf>,
    #[command(flatten)]
    guests: GuestArguments,
}

pub fn run(arguments: ShrinkArguments) -> ExitCode {
    let ShrinkArguments { scenario, seed, signature, out, guests } = arguments;
    if let Some(Err(error)) = out.as_deref().map(prepare_output) {
        return exit_with_error(EXIT_INVALID, &error);
    }
    let source = match find_one(&scenario).map_err(|error| error.to_string()).and_then(|it| guests.add_to(it))
    {
        Ok(source) => source,
        Err(error) => return exit_with_error(EXIT_INVALID, &error),
    };
    let seed = source.seed_or_own(seed);
    let found = source.scenario_for(seed);
    let stop = StopSignal::default();
    // After ^C or a timeout, the smallest scenario so far is the result.
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        if let Err(error) = signal_hook::flag::register(signal, stop.flag()) {
            return exit_with_error(EXIT_INVALID, &error);
        }
    }
    let line = status_line(format!("playing seed {seed}"));
    let report = |tried, size| line.set_message(format!("{} tried, now {}", tried, describe_size(size)));
    let goal = ShrinkGoal { signature: signature.as_deref(), ..ShrinkGoal::default() };
    let shrunk = shrink_towards(&found.scenario, seed, goal, &stop, report);
    line.finish_and_clear();
    let shrunk = match shrunk {
        Ok(shrunk) => shrunk,
        Err(Unshrinkable::Halted(halt)) => return exit_with_error(exit_status(halt.kind), &halt.text),
        Err(Unshrinkable::Passes) => {
            return exit_with_error(
                EXIT_INVALID,
                &format!("{scenario} passes with seed {seed}: there is no failure to shrink, and no harm"),
            );
        }
        Err(reason) => return exit_with_error(EXIT_INVALID, &reason.to_string()),
    };
    let text = shrunk.to_toml(&scenario, seed);
    eprintln!("{}", shrunk.failure);
    eprintln!("  before     {}\n  after      {}", describe_size(shrunk.before), describe_size(shrunk.after));
    eprintln!("  tried      {} smaller scenarios", shrunk.tried);
    let Some(path) = out else {
        print_text(&text);
        return ExitCode::SUCCESS;
    };
    #[allow(clippy::disallowed_methods, reason = "the scenario is written for people")]
    match std::fs::write(&path, text) {
        Ok(()) => {
            eprintln!("  replay     squall run {} --seed {seed}", shell_word(&path.to_string_lossy()));
            ExitCode::SUCCESS
        }
        Err(error) => exit_with_error(EXIT_INVALID, &format!("{}: {error}", path.display())),
    }
}

fn describe_size(size: ScenarioSize) -> String {
    let ScenarioSize { nodes, clients, faults, orders, operations } = size;
    format!("{nodes} nodes, {clients} clients, {faults} faults, {orders} orders, {operations} operations")
}
