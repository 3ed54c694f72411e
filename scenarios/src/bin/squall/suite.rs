//! `squall test`: its options, its progress bar, and the files that it reads and writes.

#![allow(clippy::disallowed_methods, reason = "people wait in real time, and results go to real files")]

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use squall_base::text::decode_string;
use squall_scenarios::report::artefacts::prepare_output;
use squall_scenarios::report::recording::VERSION;
use squall_scenarios::{HaltKind, Scenario};
use squall_sim::Span;
use squall_suite::accepted::{Accepted, DEFAULT_FILE};
use squall_suite::campaign::{self, Forecast, Options, Phase, Progress, Worlds};
use squall_suite::finding::{Finding, Selector};
use squall_suite::outcome::{Outcome, Status};
use squall_suite::report::{Report, shell_line};
use squall_suite::world::{DirectWorlds, SuiteRequest, SuiteWorlds};

use crate::additions::exit_status;
use crate::progress::{status_line, style};
use crate::{EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INVALID, exit_with_error, has_colours, print_text};

const DEFAULT_SEED: u64 = 1;
const DEFAULT_MIN_JUDGED_PERCENT: u8 = 90;
/// Without a terminal, as in CI, a line is printed this often in place of the bar.
const LOG_EVERY: Duration = Duration::from_secs(30);

const RULES_AND_EXAMPLES: &str = "Rules:
  doubled-write      a retry after a lost reply writes twice
  silent-failure     an error is swallowed, and the caller cannot tell
  partial-operation  a crash leaves the work half done, and a restart does not mend it
  missing-ttl        a crash leaves a key that never expires
  race               a second client, or the end of a TTL, gets between two requests
  foreign-unlock     a slow holder removes the lock of the next one
  stall              a call hangs, or a consumer stops, after a connection is lost
pytest, unittest and Django (redis-py), and jest, vitest, mocha and node:test (ioredis, node-redis) get
all seven, also below tox, poetry or npm. Any other command can get missing-ttl, foreign-unlock and
stall, if --only asks for them.

Examples:
  squall test -- pytest
  squall test -- npm test
  squall test --jobs 4 --for 10m --junit squall.xml --report squall.html -- pytest tests/
  squall test --only race:add_points -- pytest     # replays one finding, or checks its fix
  squall test --accept -- pytest                   # tolerates today's findings
  squall test --scenario services.toml -- pytest   # with PostgreSQL beside Redis
  squall test --mode direct -- pytest              # as on macOS: with real files, SQL and network

Exit status: 0 no new findings, 1 new findings, 2 invalid options or files, 7 inconclusive (the suite
fails without faults, or too little of it could be judged); 4 to 6 as for `squall run`.";

const DIRECT_WARNING: &str = "direct mode: your tests run many times, with real files, SQL and network\n";
const OFFER_OF_DIRECT: &str = "--mode direct runs your tests without the simulator. They then run many times with real \
                               files, SQL and network, so leave out those that send mail or cost money.";
const TIMING_DECIDES: &str = "without a plugin, only their timing links a write and its TTL. A pair that this computer \
                              has delayed was not judged.";
const RUNS_REPEAT: &str = "In the direct mode, each run draws the same random IDs, and has another date than files and SQL \
                           servers. A test that passes without Squall may fail because of that, for example at a row that an earlier run has left.";
const ACCEPT_GAPS: &str =
    "--accept tolerates today's lines that are not judged, and keeps the floor for all others.";
const JOBS_SHARE: &str = "In the direct mode, jobs share files and ports, and draw the same random names. \
                          If your tests disturb each other that way, give --jobs 1.";

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Exactly repeatable, without a network, and what the tests write is thrown away. It needs Linux on x86-64, ptrace and user namespaces.
    Simulator,
    /// As ordinary processes. Your tests run many times with real files, SQL and network. Python and Node.js reach no real Redis.
    Direct,
}

#[derive(Args)]
#[command(after_help = RULES_AND_EXAMPLES)]
pub struct TestArguments {
    /// The command that runs your tests. Its clients reach a server of the testbed, whatever address they have.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// Apply only this rule, or this rule in one function, such as race:add_points; may be repeated.
    #[arg(long, value_name = "RULE[:FUNCTION]")]
    only: Vec<Selector>,
    /// Use only the tests whose name contains this text; may be repeated.
    #[arg(long = "test", value_name = "TEXT")]
    tests: Vec<String>,
    /// Stop after this time, such as 10m. Each source line gets one fault before any gets a second.
    #[arg(long = "for", value_name = "TIME")]
    budget: Option<Span>,
    /// The run is inconclusive if a smaller share of the source lines is judged, or of the tests is run.
    #[arg(long, value_name = "PERCENT", default_value_t = DEFAULT_MIN_JUDGED_PERCENT)]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
    min_judged: u8,
    /// Number of tests at the same time. In the direct mode, they share your files and your SQL database.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: u16,
    /// The same suite and seed give the same findings.
    #[arg(long, default_value_t = DEFAULT_SEED)]
    seed: u64,

    /// Add the new findings, and the lines that are not judged, to the accepted ones. They then no longer fail a run.
    #[arg(long, help_heading = "Tolerating findings")]
    accept: bool,
    /// The file of accepted findings. Commit it.
    #[arg(long, value_name = "FILE", default_value = DEFAULT_FILE, help_heading = "Tolerating findings")]
    accepted: PathBuf,
    /// Your application's periodic clean-up. It runs after each crash, and what it mends is no finding.
    #[arg(long, value_name = "COMMAND", help_heading = "Tolerating findings")]
    repair: Option<String>,

    /// How the tests run. The faults and the rules are the same in each mode.
    #[arg(long, value_enum, default_value_t = Mode::Simulator, help_heading = "Surroundings")]
    mode: Mode,
    /// Use this binary as the server, such as redis-server.
    #[arg(long, value_name = "BINARY", help_heading = "Surroundings")]
    server: Option<String>,
    /// Serve Redis at this local port too, for clients that no plugin knows; may be repeated.
    #[arg(long = "port", value_name = "PORT", help_heading = "Surroundings")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    ports: Vec<u16>,
    /// A scenario file with other services, such as PostgreSQL, or with settings of the server.
    #[arg(long, value_name = "FILE", help_heading = "Surroundings")]
    scenario: Option<String>,
    /// Count this folder as your code, although it is in site-packages or node_modules; may be repeated.
    #[arg(long = "source", value_name = "DIR", help_heading = "Surroundings")]
    sources: Vec<String>,

    /// Print the result as JSON.
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Write a JUnit file, with a test case for each finding.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
    /// Write a page with the findings and their source lines.
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    report: Option<PathBuf>,
}

pub fn run(arguments: &TestArguments) -> ExitCode {
    test(arguments).unwrap_or_else(|error| exit_with_error(EXIT_INVALID, &error))
}

fn test(arguments: &TestArguments) -> Result<ExitCode, String> {
    let worlds = arguments.worlds()?;
    let accepted = read_accepted(&arguments.accepted)?;
    let to_accept = arguments.accept.then_some(&arguments.accepted);
    for path in arguments.junit.iter().chain(&arguments.report).chain(to_accept) {
        prepare_output(path)?;
    }
    let options = arguments.options()?;
    let begun = Instant::now();
    let mut outcome = match arguments.mode {
        Mode::Simulator => run_campaign(&options, Arc::new(worlds.clone()), &accepted),
        Mode::Direct => arguments.run_directly(&options, &worlds, &accepted)?,
    };
    if outcome.halt == Some(HaltKind::CannotRun) {
        let reason = outcome.inconclusive.unwrap_or_default();
        let has_alternative = arguments.mode == Mode::Simulator && DirectWorlds::new(&worlds).is_ok();
        return Err(if has_alternative { format!("{reason}\n{OFFER_OF_DIRECT}") } else { reason });
    }
    arguments.apply_accepted(&accepted, &mut outcome)?;
    let report = Report {
        outcome: &outcome,
        command: &arguments.command,
        options: &arguments.options_for_replay(),
        seed: arguments.seed,
        seconds: begun.elapsed().as_secs_f64(),
        version: VERSION,
        project: PathBuf::from("."),
    };
    if arguments.json {
        let mut json = report.to_json();
        json["mode"] = arguments.mode.name().into();
        print_text(&format!("{json:#}\n"));
    } else {
        print_text(&report.to_text(has_colours()));
    }
    if let Some(path) = &arguments.junit {
        write(path, &report.to_junit())?;
    }
    if let Some(path) = &arguments.report {
        write(path, &report.to_page())?;
    }
    Ok(ExitCode::from(match outcome.status() {
        Status::Passed => 0,
        Status::Failed => EXIT_FAILED,
        Status::Inconclusive => outcome.halt.map_or(EXIT_INCONCLUSIVE, exit_status),
    }))
}

fn run_campaign(options: &Options, worlds: Arc<dyn Worlds>, accepted: &Accepted) -> Outcome {
    let (sender, first_alarms) = channel();
    let options = Options { first_alarms: Some(sender), ..options.clone() };
    let mut bar = Bar::new(options.budget);
    let outcome = campaign::run(&options, &worlds, &mut |progress| {
        let mut findings: Vec<Finding> = first_alarms.try_iter().collect();
        accepted.mark(&mut findings);
        findings.iter().filter(|finding| !finding.is_accepted).for_each(|finding| bar.announce(finding));
        bar.show(progress);
    });
    bar.line.finish_and_clear();
    outcome
}

impl Mode {
    fn name(self) -> Option<String> {
        self.to_possible_value().map(|value| value.get_name().to_owned())
    }
}

impl TestArguments {
    fn run_directly(
        &self,
        options: &Options,
        worlds: &SuiteWorlds,
        accepted: &Accepted,
    ) -> Result<Outcome, String> {
        let direct = DirectWorlds::new(worlds).map_err(|reason| format!("--mode direct: {reason}"))?;
        if self.json {
            eprint!("{DIRECT_WARNING}");
        } else {
            print_text(DIRECT_WARNING);
        }
        let has_several_jobs = options.jobs > 1;
        let mut outcome = run_campaign(options, Arc::new(direct), accepted);
        if !outcome.failed_tests.is_empty() {
            outcome.notes.insert(RUNS_REPEAT.to_owned());
        }
        if has_several_jobs && outcome.inconclusive.is_some() {
            outcome.notes.insert(JOBS_SHARE.to_owned());
        }
        if outcome.runner.is_none() && outcome.coverage.commands > 0 {
            outcome.notes.insert(TIMING_DECIDES.to_owned());
        }
        Ok(outcome)
    }

    fn worlds(&self) -> Result<SuiteWorlds, String> {
        // One word with spaces is a line for the shell, as --exec takes it.
        let command = match &self.command[..] {
            [line] if !Path::new(line).is_file() => line.clone(),
            words => shell_line(words),
        };
        let scenario = self.scenario.as_deref().map(read_scenario).transpose()?;
        let server = self.server.clone();
        let request = SuiteRequest {
            command,
            repair: self.repair.clone(),
            scenario,
            server,
            ports: self.ports.clone(),
            seed: self.seed,
        };
        SuiteWorlds::new(request)
            .map_err(|error| format!("{}: {error}", self.scenario.as_deref().unwrap_or_default()))
    }

    fn options(&self) -> Result<Options, String> {
        if let Some(missing) = self.sources.iter().find(|source| !Path::new(source).exists()) {
            return Err(format!("--source {missing}: no such folder"));
        }
        let options = Options {
            jobs: self.jobs.into(),
            budget: self.budget.map(|span| Duration::from_nanos(span.0.0)),
            only: self.only.clone(),
            tests: self.tests.clone(),
            sources: self.sources.clone(),
            min_judged_percent: self.min_judged,
            is_bare_runner: is_bare_runner(&self.command),
            ..Options::default()
        };
        // The first ^C reports what has been found so far, and the second ends the program at once.
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            let exit =
                signal_hook::flag::register_conditional_shutdown(signal, 130, options.interrupted.clone());
            let stop = exit.and_then(|_| signal_hook::flag::register(signal, options.interrupted.clone()));
            stop.map_err(|error| error.to_string())?;
        }
        Ok(options)
    }

    fn options_for_replay(&self) -> Vec<String> {
        let seed = (self.seed != DEFAULT_SEED).then(|| self.seed.to_string());
        let mode = self.mode.name().filter(|_| self.mode == Mode::Direct);
        let single = [
            ("--mode", mode),
            ("--seed", seed),
            ("--server", self.server.clone()),
            ("--scenario", self.scenario.clone()),
            ("--repair", self.repair.clone()),
        ];
        single
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .chain(self.sources.iter().map(|source| ("--source", source.clone())))
            .chain(self.ports.iter().map(|port| ("--port", port.to_string())))
            .chain(self.tests.iter().map(|text| ("--test", text.clone())))
            .flat_map(|(name, value)| [name.to_owned(), value])
            .collect()
    }

    /// Marks the findings that the file lists, after adding the new ones to it if that was asked for.
    fn apply_accepted(&self, accepted: &Accepted, outcome: &mut Outcome) -> Result<(), String> {
        let file = self.accepted.display();
        let unused = accepted.mark(&mut outcome.findings);
        // Only a complete run shows that an accepted finding is gone.
        let is_whole = self.only.is_empty() && self.tests.is_empty() && self.budget.is_none();
        if is_whole && outcome.inconclusive.is_none() {
            outcome
                .notes
                .extend(unused.iter().map(|entry| format!("{file} lists {entry}, which was not found")));
        }
        // An open-ended entry accepts a finding in all code. `--accept` limits it to the functions that have it today.
        let unlisted = || outcome.findings.iter().filter(|it| !it.is_accepted || accepted.is_open_ended(it));
        let added = unlisted().count();
        if !self.accept {
            for finding in unlisted().filter(|finding| finding.is_accepted) {
                outcome.notes.insert(format!(
                    "{file} accepts the retries of {} in all code, also in code that is added later. Run with --accept \
                     to limit that to today's functions.",
                    finding.cause.function
                ));
            }
        } else if added > 0 {
            write(&self.accepted, &accepted.with(unlisted()))?;
            outcome.findings.iter_mut().for_each(|finding| finding.is_accepted = true);
            outcome
                .notes
                .insert(format!("{added} added to {file}. Write down your reasons there, and commit it."));
        }
        self.apply_accepted_gaps(outcome)
    }

    /// Does the same for the lines that are not judged. The file is read again, since findings may have been added.
    fn apply_accepted_gaps(&self, outcome: &mut Outcome) -> Result<(), String> {
        let accepted = read_accepted(&self.accepted)?;
        accepted.mark_gaps(outcome);
        let unlisted = || outcome.gaps.iter().filter(|gap| !gap.is_accepted);
        // A run that is inconclusive for another reason, or that has judged nothing, does not show what stays unjudged.
        if outcome.floor.is_none() || outcome.coverage.lines_judged == 0 || unlisted().next().is_none() {
            return Ok(());
        }
        if self.accept {
            write(&self.accepted, &accepted.with_gaps(unlisted()))?;
            read_accepted(&self.accepted)?.mark_gaps(outcome);
            let file = self.accepted.display();
            outcome.notes.insert(format!("the lines that are not judged were added to {file}."));
        } else if outcome.inconclusive.is_some() {
            outcome.notes.insert(ACCEPT_GAPS.to_owned());
        }
        Ok(())
    }
}

/// Whether the command starts a test runner directly, with no script or tool around it. A line for the shell is one
/// word with spaces, and so matches none of these.
fn is_bare_runner(command: &[String]) -> bool {
    let words: Vec<&str> = command.iter().map(|word| word.trim_start_matches("node_modules/.bin/")).collect();
    matches!(
        words[..],
        ["pytest" | "jest" | "mocha" | "vitest", ..]
            | ["npx", "jest" | "mocha" | "vitest", ..]
            | ["python" | "python3", "-m", "pytest" | "unittest", ..]
            | ["node", "--test", ..]
    )
}

fn read_scenario(name: &str) -> Result<Scenario, String> {
    let source = crate::find_one(name).map_err(|error| error.to_string())?;
    let scenario = source.file().ok_or_else(|| format!("{name}: --scenario needs a file"))?.scenario.clone();
    crate::print_warnings(&source);
    if !scenario.faults.is_empty() || !scenario.operator.is_empty() || !scenario.clients.is_empty() {
        eprintln!(
            "{name}: warning: `squall test` uses its node and its programs, but no faults, orders or clients"
        );
    }
    Ok(scenario)
}

fn read_accepted(path: &Path) -> Result<Accepted, String> {
    let accepted = match std::fs::read(path).and_then(|file| decode_string(&file)) {
        Ok(text) => Accepted::parse(&text),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Accepted::default()),
        Err(error) => Err(error.to_string()),
    };
    accepted.map_err(|error| format!("{}: {error}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))
}

struct Bar {
    line: ProgressBar,
    begun: Instant,
    logged: Instant,
    forecast: Forecast,
    /// The findings that wait for the next line of the log. A short run without a terminal prints only its report.
    unlogged: String,
}

impl Bar {
    fn new(budget: Option<Duration>) -> Bar {
        let begun = Instant::now();
        let forecast = Forecast::new(budget);
        let line =
            status_line(String::new()).with_style(style("[{elapsed}] [{bar:24}] {msg}").progress_chars("# "));
        Bar { line, begun, logged: begun, forecast, unlogged: String::new() }
    }

    fn announce(&mut self, finding: &Finding) {
        self.unlogged += &format!("found, {} severity: {}\n", finding.severity().name(), finding.headline());
        if !self.line.is_hidden() {
            self.line.suspend(|| eprint!("{}", std::mem::take(&mut self.unlogged)));
        }
    }

    fn show(&mut self, progress: Progress) {
        let Progress { phase, done, total, alarms } = progress;
        let left = self.forecast.time_left(progress, self.begun.elapsed());
        let left = left.map(|left| format!(", about {} s left", left.as_secs() + 1)).unwrap_or_default();
        let text = match phase {
            Phase::Starting => "starting the test command".to_owned(),
            Phase::Ending => "ending the test command".to_owned(),
            Phase::Recording => format!("recording tests: {done}/{total}{left}"),
            Phase::Injecting => format!("injecting faults: {done}/{total}, alarms: {alarms}{left}"),
        };
        self.line.set_length(total.max(1) as u64);
        self.line.set_position(done as u64);
        self.line.set_message(text.clone());
        if self.line.is_hidden() && self.logged.elapsed() >= LOG_EVERY {
            self.logged = Instant::now();
            eprintln!("{}{text}", std::mem::take(&mut self.unlogged));
        }
    }
}
