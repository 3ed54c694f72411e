//! `squall`: the command line and the terminal output. Everything else is in the library.
#![forbid(unsafe_code)]

mod additions;
mod catalogue;
mod hunt;
mod inspect;
mod merge;
mod progress;
mod questions;
mod real;
mod run;
mod shrink;
mod size;
mod study;
mod suite;

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use squall_driver::Probe;
use squall_scenario_format::format_reference;
use squall_scenario_format::programs::Additions;
use squall_scenarios::catalog::{BUILTIN_SCENARIOS, Source, find_source};
use squall_scenarios::generate::random_faults_as_toml;
use squall_scenarios::report::recording::VERSION;
use squall_scenarios::{MEASURES, Report, ScenarioError};
use squall_sim::WorkloadKind;

use additions::GuestArguments;
use hunt::HuntArguments;
use inspect::InspectArguments;
use merge::MergeArguments;
use questions::StarterArguments;
use real::{RealArguments, ServeArguments};
use run::RunArguments;
use shrink::ShrinkArguments;
use size::SizeArguments;
use study::StudyArguments;
use suite::TestArguments;

/// Tests servers and your own programs in a deterministic simulator: partitions, crashes, slow links, failing disks.
///
/// A scenario file defines nodes, clients, faults and expected results. Everything else follows from the seed: the
/// same seed gives the same run, byte for byte.
#[derive(Parser)]
#[command(name = "squall", version = VERSION, after_help = EXAMPLES)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "Examples:
  squall list                                   # the built-in scenarios
  squall run primary-partition --seed 7 --report report.html
  squall run primary-partition --seeds 1..20 --jobs 2 --junit results.xml --artefacts failures
  squall run primary-partition --server redis-server              # Redis itself, in the simulator
  squall run report.html                        # replays a page, or a folder of --artefacts
  squall inspect report.html --at 12.5s -- redis-cli -s a.sock GET count
  squall new mine.toml                          # asks, and writes a file with variants; then:
  squall run mine.toml --seeds 1..10 --report variants.html
  squall run mine.toml#wait --json              # one variant
  squall run mine.toml --exec 'python worker.py' --seeds 1..200   # your program, unmodified
  squall show primary-partition > mine.toml     # a file to edit
  squall help format                            # explains its fields
  squall new stack.toml --from compose.yaml     # your own stack, and then:
  squall hunt stack.toml --for 10m --jobs 2 --out findings
  squall shrink swarm --seed 4711 --out smallest.toml
  squall study replication-lag --out lag --jobs 2
  squall merge shards --out result              # joins the folders of a hunt or study with --shard
  squall new mine.toml --from redis://host      # your own server and its load, and then:
  squall size mine.toml
  squall real primary-partition --compare       # with real servers on this computer
  squall real primary-partition --exec 'npm test'
  squall test -- pytest                         # an audit: crashes, retries and races in the tests that you have

Exit status: 0 passed, 1 the scenario failed, 2 it is invalid, 3 a server panicked;
a program 4 is stuck, 5 used what is not modelled, 6 reached for the real network;
7 inconclusive: nothing was tested, or too little could be judged.";

#[derive(Subcommand)]
enum Command {
    /// Run scenarios and report the results.
    Run(RunArguments),
    /// Write a scenario file for your compose file, Procfile or running server, or from a few questions.
    #[command(name = "new")]
    Starter(StarterArguments),
    /// List the built-in scenarios.
    List {
        /// Print only the names, one per line, for scripts.
        #[arg(long)]
        names: bool,
        /// Print the page docs/testing/catalogue.md: all scenarios, workloads, measures and probes.
        #[arg(long, conflicts_with = "names")]
        markdown: bool,
    },
    /// Print the file of a scenario, as `squall run` plays it with the same options.
    Show {
        scenario: String,
        /// Include the random faults of this seed.
        #[arg(long)]
        seed: Option<u64>,
        #[command(flatten)]
        guests: GuestArguments,
    },
    /// List the measures that [[expect]] can check.
    Measures,
    /// List the workloads that clients can run.
    Workloads,
    /// List the coverage probes: rare events in a server that a scenario can require, and that a hunt counts.
    Probes,
    /// Explain the format of scenario files: every field, fault and order.
    Format {
        /// Explain only this word, such as `isolate`.
        word: Option<String>,
        /// Print a JSON schema, with which editors complete and check scenario files.
        #[arg(long, conflicts_with = "word")]
        schema: bool,
    },
    /// Run many seeds, and report failures and harm.
    Hunt(HuntArguments),
    /// Reduce a scenario that fails or does harm to a small one that does the same.
    Shrink(ShrinkArguments),
    /// Stop a replay at any moment, and look at its servers with redis-cli and at its machines' files.
    Inspect(InspectArguments),
    /// Run a parameter study of replication; writes tables, figures and a page.
    Study(StudyArguments),
    /// Merge the folders of a hunt or a study that several machines have shared with --shard.
    Merge(MergeArguments),
    /// Size the backlog and the replica buffer of your own server, and see what a failover and more load do to it.
    Size(SizeArguments),
    /// Run a scenario with real servers on this computer, also beside a program of your own.
    Real(RealArguments),
    /// Start the servers and faults of a scenario for programs of your own.
    Serve(ServeArguments),
    /// Audit your code with the tests that you have: crashes, retries and races around each call to Redis.
    ///
    /// Runs each of your tests in the simulator, records what your code sends to Redis, and runs it again with one fault
    /// at a time. Then it checks the data, not the assertions: a test that fails under a fault is no finding. It needs no
    /// running Redis and no change to your project. The simulator has no network, and leaves your files as they are.
    /// With --mode direct, your tests run many times with real files, SQL and network.
    Test(TestArguments),
}

const EXIT_FAILED: u8 = 1;
const EXIT_INVALID: u8 = 2;
const EXIT_PANICKED: u8 = 3;
const EXIT_INCONCLUSIVE: u8 = 7;

fn main() -> ExitCode {
    // Without this, the memory of each world goes back to the system when its thread ends, and the next one faults it
    // in again. Not every system has it.
    let _ = tikv_jemalloc_ctl::background_thread::write(true);
    // `squall help format` is the format itself, not the options of the command that prints it.
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [help, format, word @ ..] = &words[..]
        && (help.as_str(), format.as_str()) == ("help", "format")
    {
        return explain_format(word.first().map(String::as_str));
    }
    match Arguments::parse().command {
        Command::List { markdown: true, .. } => {
            print_text(&catalogue::markdown());
            ExitCode::SUCCESS
        }
        Command::List { names, .. } => {
            let width = BUILTIN_SCENARIOS.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
            for (name, title) in catalogue::scenarios(!names) {
                match names {
                    true => print_text(&format!("{name}\n")),
                    false => print_text(&format!("{name:width$}  {title}\n")),
                }
            }
            ExitCode::SUCCESS
        }
        Command::Measures => {
            let width = MEASURES.iter().map(|measure| measure.name.len()).max().unwrap_or(0);
            for measure in MEASURES {
                print_text(&format!("{:width$}  {}\n", measure.name, measure.meaning));
            }
            ExitCode::SUCCESS
        }
        Command::Workloads => {
            let width =
                WorkloadKind::ALL.iter().map(|kind| kind.name_and_meaning().0.len()).max().unwrap_or(0);
            for (name, meaning) in WorkloadKind::ALL.iter().map(|kind| kind.name_and_meaning()) {
                print_text(&format!("{name:width$}  {meaning}\n"));
            }
            ExitCode::SUCCESS
        }
        Command::Probes => {
            let width = Probe::ALL.iter().map(|probe| probe.name().len()).max().unwrap_or(0);
            for probe in Probe::ALL {
                print_text(&format!("{:width$}  {}\n", probe.name(), probe.meaning()));
            }
            ExitCode::SUCCESS
        }
        Command::Show { scenario, seed, guests } => match show(&scenario, seed, guests.additions()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => exit_with_error(EXIT_INVALID, &error),
        },
        Command::Format { schema: true, .. } => {
            print_text(&format!("{:#}\n", format_reference::schema()));
            ExitCode::SUCCESS
        }
        Command::Format { word, .. } => explain_format(word.as_deref()),
        Command::Test(arguments) => suite::run(&arguments),
        Command::Starter(arguments) => questions::run(arguments),
        Command::Hunt(arguments) => hunt::run(arguments),
        Command::Shrink(arguments) => shrink::run(arguments),
        Command::Inspect(arguments) => inspect::run(arguments),
        Command::Study(arguments) => study::run(arguments),
        Command::Merge(arguments) => merge::run(&arguments),
        Command::Size(arguments) => size::run(&arguments),
        Command::Run(arguments) => run::run(arguments),
        Command::Real(arguments) => real::run(arguments),
        Command::Serve(arguments) => real::serve(arguments),
    }
}

fn show(name: &str, seed: Option<u64>, additions: Additions) -> Result<(), ScenarioError> {
    let mut source = find_source(name)?;
    // A file that waits for --exec cannot run without it, but it can be shown.
    if additions != Additions::default() {
        source = source.with(additions)?;
    }
    let found = source.scenario_for(source.seed_or_own(seed));
    print_text(&found.text);
    let drawn = seed.zip(source.file()).and_then(|(seed, file)| random_faults_as_toml(&file.scenario, seed));
    print_text(&drawn.unwrap_or_default());
    Ok(())
}

fn explain_format(word: Option<&str>) -> ExitCode {
    match word.map_or_else(|| Some(format_reference::markdown()), format_reference::about) {
        Some(text) => {
            print_text(&text);
            ExitCode::SUCCESS
        }
        None => exit_with_error(
            EXIT_INVALID,
            &"the format has no such word; `squall help format` prints all of it",
        ),
    }
}

/// Prints the text. A closed pipe (`| head`) is no error.
fn print_text(text: &str) {
    let _ = std::io::stdout().write_all(text.as_bytes());
}

fn has_colours() -> bool {
    std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none()
}

/// Prints the summary of a run. On a terminal its first line is red if anything failed or is missing.
fn print_summary(report: &Report) {
    let red = anstyle::AnsiColor::Red.on_default().bold();
    match has_colours() && !report.is_clean() {
        true => print_text(&format!("{red}{}", report.to_string().replacen('\n', &format!("{red:#}\n"), 1))),
        false => print_text(&report.to_string()),
    }
}

/// Finds the scenario for a command that takes only one.
fn find_one(name: &str) -> Result<Source, ScenarioError> {
    let source = find_source(name)?;
    if source.file().is_some_and(|found| !found.scenario.variants.is_empty()) {
        eprintln!("{name}: warning: its variants are passed over; {name}#VARIANT names one");
    }
    Ok(source)
}

/// Warns about the parts of a file that probably do not mean what their author thinks.
fn print_warnings(source: &Source) {
    if let Some(found) = source.file() {
        // The commands of a page are not in plain sight.
        for program in found.scenario.programs.iter().filter(|_| found.recording.is_some()) {
            let spec = program.get_ref();
            // A list of requests may have commands of curl.
            let requests = spec.load.iter().flat_map(|load| load.requests.clone());
            for command in [spec.description()].into_iter().chain(requests) {
                eprintln!("{}: runs `{}`", found.name, command.escape_debug());
            }
        }
        let is_own = found.name.contains(['/', '.']);
        for warning in found.scenario.warnings(&found.text).iter().filter(|_| is_own) {
            eprintln!("{}:{warning}", found.name);
        }
    }
}

fn exit_with_error(status: u8, error: &dyn std::fmt::Display) -> ExitCode {
    eprintln!("squall: {error}");
    ExitCode::from(status)
}
