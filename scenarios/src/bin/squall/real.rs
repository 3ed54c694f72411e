//! `squall real`: runs a scenario with real server processes on this computer, and compares the results with the
//! simulator's.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::catalog::{LoadedScenario, Source};
use squall_scenarios::real::addresses::{Addresses, FirstAddress, PortRange};
use squall_scenarios::real::compare::{Column, Comparison};
use squall_scenarios::real::{GuestProgram, RealError, RealOptions, ServerProgram, play_real};
use squall_scenarios::report::artefacts::{
    FinishedRun, prepare_output, write_history, write_junit, write_page,
};
use squall_scenarios::{Report, RunOptions, play};

use crate::additions::zone_and_command;
use crate::progress::{RunLine, status_line};
use crate::{
    EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INVALID, EXIT_PANICKED, exit_with_error, find_one, print_summary,
    print_text, print_warnings,
};

/// Run a scenario with real servers on this computer's loopback interface.
///
/// Each machine of the scenario has an address of its own in 127.0.0.0/8. Each server is a process with its own
/// temporary directory. A proxy in front of each server applies latency, bandwidth, loss, cuts and resets, each
/// direction separately. Crashes and pauses use SIGKILL, SIGSTOP and SIGCONT. Clients, workloads, checkers and
/// measures are those of `squall run`.
///
/// Faults that are impossible with real processes (power loss, disk and clock faults) are reported before anything
/// starts. All processes and files are removed at the end, also after ^C.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RealArguments {
    /// The name of a scenario (see `squall list`) or the path of a file.
    scenario: String,
    /// Seed of the clients' operations and of random faults. Default: that of the file, or else 1.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    network: NetworkArguments,
    /// Server binary, by path or by name; may be repeated. Default: squall-server; with --compare also redis-server.
    #[arg(long, value_name = "PATH")]
    server: Vec<String>,
    /// Run the scenario in the simulator as well, and show all results in one table.
    #[arg(long, conflicts_with = "report")]
    compare: bool,
    /// Number of runs with each server, with consecutive seeds from --seed on.
    #[arg(long, default_value_t = 1, value_name = "N")]
    runs: u64,
    /// Number of seeds that the simulator runs for the table.
    #[arg(long, default_value_t = 20, value_name = "N", requires = "compare")]
    simulated: u64,
    /// Run this command beside the scenario's clients, once all replicas are in sync. The faults begin with its
    /// first command. Its environment names the nodes
    /// (REDIS_URL, REDIS_NODES, REDIS_CLUSTER_NODES, REDIS_SENTINELS), and its exit status is part of the result.
    #[arg(long, value_name = "COMMAND", conflicts_with = "compare")]
    exec: Option<String>,
    /// The same on a machine of its own in this zone; may be repeated, for programs on both sides of a partition.
    #[arg(long, value_name = "ZONE=COMMAND", value_parser = program_in_zone, conflicts_with = "compare")]
    exec_in: Vec<GuestProgram>,
    /// Write the results as JUnit XML, one case per run.
    #[arg(long, value_name = "FILE.xml", conflicts_with = "compare")]
    junit: Option<PathBuf>,
    /// Write the HTML report of the run: one self-contained file.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
    /// Write the operations of the clients and the faults in Jepsen's format, for other checkers.
    #[arg(long, value_name = "FILE.edn", conflicts_with_all = ["compare", "runs"])]
    history: Option<PathBuf>,
    /// Print the result as JSON; with several runs, one line per run.
    #[arg(long)]
    json: bool,
}

/// Start the servers and faults of a scenario for programs of your own, until ^C.
///
/// It prints the addresses of the nodes as environment variables. The connections of your programs pass the proxies as the
/// machine `program`, so faults affect them, and their commands are in the report.
#[derive(Args)]
pub struct ServeArguments {
    /// The name of a scenario (see `squall list`) or the path of a file.
    scenario: String,
    /// Server binary, by path or by name. Default: squall-server.
    #[arg(long, value_name = "PATH")]
    server: Option<String>,
    /// Seed of the clients' operations and of random faults. Default: that of the file, or else 1.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    network: NetworkArguments,
    /// Write the HTML report of the run: one self-contained file.
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
}

#[derive(Args)]
struct NetworkArguments {
    /// The address of the first machine; those of the others follow it. Default: 127.N.0.1 with a random N.
    #[arg(long, value_name = "127.X.Y.Z")]
    address: Option<FirstAddress>,
    /// Servers and proxies listen on the first four free ports of this range, each machine at its own address.
    /// Default: random ones from 20000 to 38999.
    #[arg(long, value_name = "FIRST-LAST")]
    ports: Option<PortRange>,
}

fn program_in_zone(text: &str) -> Result<GuestProgram, String> {
    zone_and_command(text).map(|(zone, command)| GuestProgram::Exec { command, zone: Some(zone) })
}

pub fn serve(arguments: ServeArguments) -> ExitCode {
    let ServeArguments { scenario, server, seed, network, report } = arguments;
    run_with(
        RealArguments {
            scenario,
            seed,
            server: server.into_iter().collect(),
            compare: false,
            runs: 1,
            simulated: 1,
            exec: None,
            exec_in: Vec::new(),
            network,
            junit: None,
            report,
            history: None,
            json: false,
        },
        true,
    )
}

const EXAMPLES: &str = "Examples:
  squall real primary-partition --exec 'npm test' --junit results.xml
  squall real ./mine.toml --exec-in east=./worker --exec-in west=./worker
  squall real primary-partition --address 127.0.0.2 --ports 26000-26099
  squall real primary-partition
  squall real primary-partition --server target/release/squall-server --report report.html
  squall real primary-partition --server redis-server --json
  squall real primary-partition --compare
  squall real replica-lag --compare --runs 3 --server ./squall-server --server /usr/bin/redis-server

Exit status: 0 passed, 1 the scenario failed, 2 it cannot run, 3 a server exited by itself,
7 inconclusive (nothing was tested, or too little could be judged), 130 interrupted.";

const EXIT_INTERRUPTED: u8 = 130;

/// The exit status, and the message.
type ExitError = (u8, String);

pub fn run(arguments: RealArguments) -> ExitCode {
    run_with(arguments, false)
}

fn run_with(arguments: RealArguments, serves: bool) -> ExitCode {
    let stop = StopSignal::default();
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM, signal_hook::consts::SIGHUP] {
        if let Err(error) = signal_hook::flag::register(signal, stop.flag()) {
            return exit_with_error(EXIT_INVALID, &error);
        }
    }
    match run_all(&arguments, serves, &stop) {
        Ok(status) => status,
        Err((status, reason)) => exit_with_error(status, &reason),
    }
}

/// Plays all runs, and returns the exit status for their verdicts.
fn run_all(arguments: &RealArguments, serves: bool, stop: &StopSignal) -> Result<ExitCode, ExitError> {
    let cannot = |error: &dyn std::fmt::Display| (EXIT_INVALID, error.to_string());
    let source = find_one(&arguments.scenario).map_err(|error| cannot(&error))?;
    print_warnings(&source);
    for path in arguments.report.iter().chain(&arguments.history).chain(&arguments.junit) {
        prepare_output(path).map_err(|error| cannot(&error))?;
    }
    let first_seed = source.seed_or_own(arguments.seed);
    let found = source.scenario_for(first_seed);
    if arguments.history.is_some() {
        crate::run::check_history(&found.scenario).map_err(|error| cannot(&error))?;
    }
    let exec = arguments.exec.clone().map(|command| GuestProgram::Exec { command, zone: None });
    let guests: Vec<GuestProgram> = exec
        .into_iter()
        .chain(arguments.exec_in.clone())
        .chain(serves.then_some(GuestProgram::Serve))
        .collect();
    let named: Vec<&str> = arguments.server.iter().map(String::as_str).collect();
    let named = match (named.is_empty(), arguments.compare) {
        (true, true) => vec!["squall-server", "redis-server"],
        (true, false) => vec!["squall-server"],
        _ => named,
    };
    let servers: Result<Vec<ServerProgram>, String> = named.into_iter().map(ServerProgram::find).collect();
    let servers = servers.map_err(|error| cannot(&error))?;
    let mut columns = Vec::new();
    for server in &servers {
        let seeds = first_seed..first_seed + arguments.runs;
        let reports = seeds.map(|seed| {
            run_once(arguments, &source.scenario_for(seed), (server, guests.clone()), seed, stop)
        });
        let reports = reports.collect::<Result<Vec<Report>, ExitError>>()?;
        columns.push(Column { title: server.name.clone(), reports });
    }
    if let Some(path) = &arguments.junit {
        let runs: Vec<FinishedRun> =
            columns.iter().flat_map(|column| &column.reports).map(finished).collect();
        write_junit(path, &runs, &[])
            .map_err(|error| (EXIT_INVALID, format!("{}: {error}", path.display())))?;
    }
    if !arguments.compare {
        return Ok(status_of(&columns));
    }
    columns.insert(
        0,
        Column { title: "simulated".to_owned(), reports: simulate(arguments, &source, first_seed)? },
    );
    let comparison = Comparison { scenario: found.name.clone(), columns };
    match arguments.json {
        true => print_text(&format!("{:#}\n", comparison.to_json())),
        false => print_text(&format!("{comparison}\n")),
    }
    Ok(status_of(&comparison.columns))
}

/// Each run is judged by itself, so a difference between the columns fails nothing. As in `squall run`, a failure of
/// one run says more than another run that is inconclusive.
fn status_of(columns: &[Column]) -> ExitCode {
    let reports = || columns.iter().flat_map(|column| &column.reports);
    if reports().all(Report::passed) {
        ExitCode::SUCCESS
    } else if reports().all(|report| report.passed() || report.is_inconclusive()) {
        ExitCode::from(EXIT_INCONCLUSIVE)
    } else {
        ExitCode::from(EXIT_FAILED)
    }
}

fn run_once(
    arguments: &RealArguments,
    found: &LoadedScenario,
    (server, guests): (&ServerProgram, Vec<GuestProgram>),
    seed: u64,
    stop: &StopSignal,
) -> Result<Report, ExitError> {
    let seconds = found.scenario.fault_phase.duration.0.0 as f64 / 1e9;
    let progress = RunLine::real(&found.name, &server.name, seconds);
    let options = RealOptions {
        seed,
        server,
        html_report: arguments.report.is_some(),
        history: arguments.history.is_some(),
        progress: Some(progress.time_counter()),
        guests,
        addresses: Addresses { first: arguments.network.address, ports: arguments.network.ports },
        stop: stop.clone(),
    };
    let played = play_real(&found.name, &found.scenario, options);
    progress.end();
    let report = played.map_err(|error| {
        let status = match &error {
            RealError::Unsupported(_) | RealError::Environment(_) => EXIT_INVALID,
            RealError::ServerFailed(_) => EXIT_PANICKED,
            RealError::Interrupted => EXIT_INTERRUPTED,
        };
        (status, error.to_string())
    })?;
    match (arguments.compare, arguments.json) {
        (true, _) => {}
        (false, true) if arguments.runs == 1 => print_text(&format!("{:#}\n", report.to_json(None))),
        (false, true) => print_text(&format!("{}\n", report.to_json(None))),
        (false, false) => print_summary(&report),
    }
    if let Some(path) = &arguments.report {
        write_page(path, &report, &found.text)
            .map_err(|error| (EXIT_INVALID, format!("{}: {error}", path.display())))?;
    }
    if let Some(path) = &arguments.history {
        write_history(path, &report)
            .map_err(|error| (EXIT_INVALID, format!("{}: {error}", path.display())))?;
    }
    Ok(report)
}

/// The case of a run in the JUnit file.
fn finished(report: &Report) -> FinishedRun {
    FinishedRun {
        scenario: report.name.clone(),
        seed: report.seed,
        seconds: report.simulated.0 as f64 / 1e9,
        failures: report.failures.iter().map(|failure| failure.text.clone()).collect(),
        panicked: false,
        halt: None,
        tested_nothing: report.nothing_tested.is_some(),
        replay: Some(report.replay_command()),
    }
}

fn simulate(arguments: &RealArguments, source: &Source, first_seed: u64) -> Result<Vec<Report>, ExitError> {
    let line = status_line(String::new());
    let seeds = first_seed..first_seed + arguments.simulated.max(1);
    let reports = seeds.map(|seed| {
        let found = source.scenario_for(seed);
        line.set_message(format!("{}: simulating seed {seed}", found.name));
        let options = RunOptions { seed, ..RunOptions::default() };
        play(&found.name, &found.scenario, options).map_err(|panic| (EXIT_PANICKED, panic.to_string()))
    });
    reports.collect()
}
