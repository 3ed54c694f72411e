//! Runs the tests of a suite in a simulated world, one at a time, each from the same data, time and entropy.
//!
//! The test command is started once. Its plugin then runs single tests on order. A command without a plugin counts as one
//! test, and is started anew for each run.
//!
//! A test is recorded twice without faults, and each recording is a *take*. A run with a fault repeats one of them.

mod consumers;
mod control;
mod injection;
mod inspector;
mod plugins;
mod proxy;
mod repetition;
mod replayer;
mod run;
mod shared;
mod stage;
mod wire;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use squall_clock::Nanos;
use squall_net::{Address, Endpoint, Host, Listener};
use squall_sim::{SimStream, World};

pub(crate) use plugins::{Listing, PLUGIN_FILES};
pub use stage::{
    Additions, CONTROL_PORT, Contact, Machine, OtherConnections, PROXY_PORT, SECOND_NODE, Stage,
};

use crate::fault::Fault;
use crate::mask::one_line;
use crate::outcome::{port_hint, quoted};
use crate::recording::{Injection, Recording, Test, TestStatus};
use injection::HANGS_AFTER;
use inspector::{Checkpoint, words};
use plugins::Isolation;
use repetition::PausedTest;
use run::Run;
use shared::{POLL_INTERVAL, Shared};

/// The simulated time that a test may take, and a whole command.
const TEST_TIME_MAX: Nanos = Nanos::from_secs(600);
const COMMAND_TIME_MAX: Nanos = Nanos::from_secs(3_600);
/// A test starts this long after the date at which its modules are loaded, so that their clock does not run backwards.
const LOADING_TIME: Nanos = Nanos::from_secs(5);
/// The second recording begins later than the first by this odd time, so that the two differ in all that depends on it.
const TIME_BETWEEN_TAKES: Nanos = Nanos::from_micros(3_217_391);
/// The time that a run gets for an operation that hangs. It exceeds `HANGS_AFTER`, so that the hang is recognised
/// before the test's timeout ends it with an ordinary error.
const HANG_ALLOWANCE: Nanos = Nanos(3 * HANGS_AFTER.0 / 2);
const OUTPUT_LINES_SHOWN: usize = 15;
/// A plugin prints this line before each run.
const RUN_HEADING: &str = "--- squall test begins a run ---";

/// Why a session cannot go on.
#[derive(Clone, Debug)]
pub(crate) enum Interruption {
    /// The time budget is used up, or the user has pressed ^C.
    Stopped,
    /// A command of the user's has failed. It would do so in any world.
    Failed(String),
    /// A test has left the server unusable, as SHUTDOWN does, or the plugin has failed under a fault. The other tests
    /// need a fresh world.
    Broken(String),
}

pub(crate) struct Session {
    shared: Rc<Shared>,
    sources: Vec<String>,
    stop: Arc<AtomicBool>,
    /// The data before the command was started, and after it has loaded its tests.
    initial_data: Checkpoint,
    loaded_data: Checkpoint,
    pub(crate) runs: usize,
    /// The runs of a plugin's tests since the command was started.
    runs_since_launch: usize,
    paused: Option<PausedTest>,
    /// How many calls have been repeated.
    repetitions: usize,
}

/// A run that has been ordered.
struct Begun {
    run: Rc<Run>,
    /// The connections from this number on are its own.
    first_connection: usize,
}

/// What a command has turned out to be.
pub(crate) enum Discovery {
    Runner {
        name: String,
        listing: Listing,
        /// How many commands were sent while the command started and loaded the tests.
        loading_commands: usize,
    },
    /// It has ended without loading a plugin.
    Plain,
}

impl Session {
    pub(crate) async fn open(
        stage: Stage,
        sources: Vec<String>,
        stop: Arc<AtomicBool>,
    ) -> Result<Session, Interruption> {
        let shared = Rc::new(Shared::new(stage));
        listen(&shared, PROXY_PORT, proxy::serve).await?;
        listen(&shared, CONTROL_PORT, control::serve).await?;
        let initial_data = shared.inspector.lock().await.checkpoint().await.map_err(unreadable)?;
        let loaded_data = Checkpoint::default();
        Ok(Session {
            shared,
            sources,
            stop,
            initial_data,
            loaded_data,
            runs: 0,
            runs_since_launch: 0,
            paused: None,
            repetitions: 0,
        })
    }

    fn world(&self) -> &World {
        self.shared.stage.host.world()
    }

    pub(crate) fn can_repair(&self) -> bool {
        self.shared.stage.repair.is_some()
    }

    /// The error for a repair that has not ended well.
    pub(crate) fn repair_failure(&self) -> Interruption {
        let output = self.shared.stage.repair.as_ref().map(|machine| last_lines(&machine.output()));
        Interruption::Failed(format!("the command of --repair has failed{}", output.unwrap_or_default()))
    }

    pub(crate) async fn discover(&mut self) -> Result<Discovery, Interruption> {
        let has_plugin = self.launch().await;
        self.check_plugin()?;
        if !has_plugin? {
            return Ok(Discovery::Plain);
        }
        // Only this world lists the tests. A script that is loaded meanwhile would make its runs differ from the others'.
        let definitions = self.shared.definitions.borrow().clone();
        self.order(&json!({ "order": "list" }));
        let has_listed = self.await_runner(COMMAND_TIME_MAX).await?;
        self.shared.definitions.replace(definitions);
        self.check_plugin()?;
        let name = self.shared.runner.borrow().as_ref().map(|runner| runner.name.clone()).unwrap_or_default();
        let Some(listing) = self.shared.listing.take().filter(|_| has_listed) else {
            return Err(self.command_failure("has ended before it listed its tests"));
        };
        let loading_commands = self.shared.commands_outside_of_runs.get();
        Ok(Discovery::Runner { name, listing, loading_commands })
    }

    fn check_plugin(&self) -> Result<(), Interruption> {
        let Stage { suite, repair, .. } = &self.shared.stage;
        let of_machines = suite.problem().or_else(|| repair.as_ref()?.problem());
        of_machines
            .or(self.shared.problem.take())
            .map_or(Ok(()), |problem| Err(Interruption::Failed(problem)))
    }

    /// Lets the runner end as if its tests had passed. Only its tests get faults, so a second runner or a failure behind it
    /// would otherwise go unnoticed. Returns what the command then does, if that could hide a failure.
    pub(crate) async fn sequel(&mut self, runner: &str) -> Result<Option<String>, Interruption> {
        self.prepare_runner().await?;
        self.order(&json!({ "order": "quit" }));
        let has_second_runner = self.await_runner(HANGS_AFTER).await?;
        let failure = self.shared.stage.suite.exit_status().filter(|status| !status.success());
        self.kill_command();
        self.check_plugin()?;
        Ok(match failure {
            _ if has_second_runner => Some(format!(
                "the command starts a second test runner after {runner}. Give each one a `squall test` of its own"
            )),
            Some(status) => Some(format!(
                "the command goes on after {runner}, and fails with {status}. Give `squall test` only the runner"
            )),
            None => None,
        })
    }

    /// Runs a test without a fault. A test without an ID stands for the whole command.
    pub(crate) async fn record(&mut self, test: &Test, take: u64) -> Result<Recording, Interruption> {
        let has_plugin = !test.id.is_empty();
        let blank = Recording { test: test.clone(), take, has_plugin, ..Recording::default() };
        self.run_with_clean_files(blank, None).await
    }

    /// Repeats the run of a recording, with a fault.
    pub(crate) async fn inject(&mut self, base: &Recording, fault: Fault) -> Result<Recording, Interruption> {
        let Recording { take, has_plugin, .. } = *base;
        let blank = Recording { test: base.test.clone(), take, has_plugin, ..Recording::default() };
        let recording = self.run_with_clean_files(blank, Some((fault, base))).await?;
        if recording.injection == Injection::RepairFailed {
            return Err(self.repair_failure());
        }
        // The recording may lack requests or the end of an operation, and the rules would take that for harm.
        if let TestStatus::PluginFailed(reason) = recording.status {
            return Err(Interruption::Broken(reason));
        }
        Ok(recording)
    }

    /// The runs of one runner share its files, so a test may stumble over a row or a folder that it has made before. A
    /// test that has passed once, and now fails before any fault, is therefore run again after a new start of the
    /// command. That throws the files away, but takes too long to precede each run.
    async fn run_with_clean_files(
        &mut self,
        blank: Recording,
        fault: Option<(Fault, &Recording)>,
    ) -> Result<Recording, Interruption> {
        let has_passed_before = blank.take > 0 || fault.is_some();
        let is_simulated = self.shared.stage.contact.is_none();
        let recording = self.run(blank.clone(), fault.clone()).await?;
        // A replay may come at the beginning of an operation, and so before the code that meets the files.
        let has_failed_early = fault.as_ref().is_none_or(|(fault, _)| match fault.trigger() {
            Some(_) => recording.hit().is_none(),
            None => !recording.requests.iter().any(|it| it.label.operation.as_deref() == fault.operation()),
        });
        let fails_by_itself = matches!(recording.status, TestStatus::Failed(_)) && has_failed_early;
        if !(has_passed_before && is_simulated && fails_by_itself && self.runs_since_launch > 1) {
            return Ok(recording);
        }
        self.kill_command();
        self.run(blank, fault).await
    }

    async fn run(
        &mut self,
        blank: Recording,
        fault: Option<(Fault, &Recording)>,
    ) -> Result<Recording, Interruption> {
        let limit = if blank.has_plugin { TEST_TIME_MAX } else { COMMAND_TIME_MAX };
        let usual = fault.as_ref().map(|(_, base)| (base.duration, base.requests.len()));
        let patience = usual.map(|(duration, _)| patience_for(duration));
        let begun = self.begin_run(blank, fault.map(|(fault, _)| fault), patience, &BTreeSet::new()).await?;
        let supervised =
            self.supervise(&begun.run, patience.map_or(limit, |it| it + LOADING_TIME), usual).await;
        self.end_run(begun, supervised).await
    }

    /// `patience` replaces the timeout of the test. If it `keeps` any operations, it pauses after its body.
    async fn begin_run(
        &mut self,
        blank: Recording,
        fault: Option<Fault>,
        patience: Option<Nanos>,
        keeps: &BTreeSet<String>,
    ) -> Result<Begun, Interruption> {
        self.runs += 1;
        let has_plugin = blank.has_plugin;
        let order = json!({
            "order": "run",
            "heading": RUN_HEADING,
            "test": blank.test.id,
            "file": blank.test.file,
            "companions": blank.test.companions,
            "redirects": !blank.test.needs_own_servers,
            "loops": blank.test.loops,
            "take": blank.take,
            "target": fault.as_ref().filter(|fault| fault.has_replay()).and_then(Fault::operation),
            "lingers": matches!(fault, Some(Fault::Disconnect { .. })),
            "timeout_seconds": patience.map(Nanos::as_secs),
            "keeps": keeps,
        });
        if has_plugin {
            self.prepare_runner().await?;
            self.runs_since_launch += 1;
        } else {
            self.reset_server(&self.initial_data).await?;
        }
        let date = self.shared.stage.date_micros
            + LOADING_TIME.as_micros()
            + blank.take * TIME_BETWEEN_TAKES.as_micros();
        let first_connection = self.shared.connections_opened.get();
        let run = Rc::new(Run::new(&self.shared, blank, fault, date));
        run.kept.replace(keeps.iter().map(|id| (id.clone(), None)).collect());
        self.shared.run.replace(Some(Rc::clone(&run)));
        if has_plugin {
            self.order(&order);
        } else {
            run.start().await;
            self.shared.stage.suite.start(Additions::default());
        }
        Ok(Begun { run, first_connection })
    }

    async fn end_run(
        &self,
        Begun { run, first_connection }: Begun,
        supervised: Result<(), Interruption>,
    ) -> Result<Recording, Interruption> {
        run.finish(TestStatus::Unfinished);
        self.shared.run.take();
        self.clean_up(&run, first_connection).await;
        supervised?;
        self.check_plugin()?;
        if let Some(error) = self.shared.failure.take() {
            return Err(unreadable(error));
        }
        let mut recording = run.take_recording();
        if let Some(error) = run.plugin_error.take() {
            let reason = format!("Squall's plugin has failed, with {}", one_line(&error, 300));
            recording.status = TestStatus::PluginFailed(reason);
        }
        if run.fault.is_none() && recording.status != TestStatus::Passed {
            recording.output = lines_of_last_run(&self.shared.stage.suite.output());
        }
        Ok(recording)
    }

    /// Returns when the run is over or paused, or has taken too long.
    async fn supervise(
        &self,
        run: &Run,
        limit: Nanos,
        usual: Option<(Nanos, usize)>,
    ) -> Result<(), Interruption> {
        let mut deadline = self.world().now() + limit;
        while !run.is_over.get() && !run.is_paused.get() && self.world().now() < deadline {
            self.pause().await?;
            if let Some(status) = self.shared.stage.suite.exit_status() {
                // A runner with a plugin reports the result of a test itself. If it exits before that, even with
                // status 0, the test has not passed.
                let has_passed = status.success() && !run.recording.borrow().has_plugin;
                let failure = format!("the command has ended with {status}");
                run.finish(if has_passed { TestStatus::Passed } else { TestStatus::Failed(failure) });
            }
            // The time for the test counts from the fault. It does not run while the session itself keeps the test
            // waiting, as during a repair. That is bounded, or a test that sends requests for ever would never end.
            if let Some((since, _)) = run.progress.injected.get() {
                let is_kept_waiting = !run.is_idle() && self.world().now() < since + TEST_TIME_MAX;
                let counts_from = if is_kept_waiting { self.world().now() } else { since };
                deadline = deadline.max(counts_from + limit);
            }
            let Some(usual) = usual else { continue };
            // A runner that reloads modules has the test in its own process. Waiting for the test's timeout is
            // cheaper than killing and restarting that runner.
            if run.check_for_hang(usual).await && self.isolation() != Some(Isolation::Reload) {
                break;
            }
        }
        Ok(())
    }

    async fn clean_up(&self, run: &Run, first_connection: usize) {
        let is_done = run.recording.borrow().status != TestStatus::Unfinished;
        // An unfinished test in the runner's own process would send its requests into the next run.
        let goes_on = match self.isolation() {
            Some(Isolation::Fork) => true,
            Some(Isolation::Reload) => is_done,
            Some(Isolation::Restart) | None => false,
        };
        if !goes_on || !matches!(self.await_runner(HANGS_AFTER).await, Ok(true)) {
            self.kill_command();
        }
        self.shared.stage.suite.hurry_until(self.world().now() + POLL_INTERVAL + POLL_INTERVAL);
        self.world().sleep(POLL_INTERVAL).await;
        // What the test has left connected must not write into the next run. Older connections are the runner's
        // own.
        self.shared.reset_connections_from(first_connection);
        while !run.is_idle() {
            self.world().sleep(POLL_INTERVAL).await;
        }
    }

    fn isolation(&self) -> Option<Isolation> {
        self.shared.runner.borrow().as_ref().map(|runner| runner.isolation)
    }

    fn kill_command(&self) {
        self.shared.stage.suite.stop();
        self.shared.runner.take();
        self.shared.next_order.take();
    }

    /// Leaves a runner that waits for an order, and the data that it had when it was ready for the first time.
    async fn prepare_runner(&mut self) -> Result<(), Interruption> {
        if self.shared.next_order.borrow().is_none() && !self.launch().await? {
            return Err(self.command_failure("has ended before it loaded its tests"));
        }
        self.reset_server(&self.loaded_data).await?;
        let definitions = self.shared.definitions.borrow().clone();
        let defined = self.shared.inspector.lock().await.define(&definitions).await;
        defined.map_err(unreadable)
    }

    async fn reset_server(&self, data: &Checkpoint) -> Result<(), Interruption> {
        self.shared.set_clocks(self.shared.stage.date_micros);
        let mut inspector = self.shared.inspector.lock().await;
        let flushed = inspector.write(&[(0, words(&[b"SCRIPT", b"FLUSH"]))]).await;
        flushed.and(inspector.restore(data).await).map_err(unreadable)
    }

    /// Starts the command. Returns whether a plugin has answered.
    async fn launch(&mut self) -> Result<bool, Interruption> {
        self.kill_command();
        self.runs_since_launch = 0;
        self.shared.definitions.take();
        self.reset_server(&self.initial_data).await?;
        self.shared.stage.suite.reseed(0);
        self.shared.stage.suite.start(plugins::additions(&self.shared.stage, &self.sources));
        if self.await_runner(COMMAND_TIME_MAX).await? {
            let checkpoint = self.shared.inspector.lock().await.checkpoint().await;
            self.loaded_data = checkpoint.map_err(unreadable)?;
            return Ok(true);
        }
        match self.shared.stage.suite.exit_status() {
            Some(status) if status.success() => Ok(false),
            Some(status) => {
                Err(self.command_failure(&format!("fails without faults under Squall, with {status}")))
            }
            None => Err(self.command_failure("has not ended within an hour of simulated time")),
        }
    }

    fn order(&self, order: &serde_json::Value) {
        if let Some(runner) = self.shared.next_order.take() {
            // If the runner has ended, its exit status tells.
            let _ = runner.send(order.to_string());
        }
    }

    /// Returns whether the runner waits for an order.
    async fn await_runner(&self, limit: Nanos) -> Result<bool, Interruption> {
        let deadline = self.world().now() + limit;
        while self.shared.next_order.borrow().is_none() {
            if self.shared.stage.suite.exit_status().is_some() || self.world().now() >= deadline {
                return Ok(false);
            }
            self.pause().await?;
        }
        Ok(true)
    }

    async fn pause(&self) -> Result<(), Interruption> {
        self.world().sleep(POLL_INTERVAL).await;
        if self.stop.load(Ordering::Relaxed) { Err(Interruption::Stopped) } else { Ok(()) }
    }

    fn command_failure(&self, what: &str) -> Interruption {
        let output = last_lines(&self.shared.stage.suite.output());
        let refused_ports = self.shared.stage.suite.take_other_connections().refused_ports;
        let hint = if output.contains("squall_pytest") {
            "\npytest finds its plugin through PYTHONPATH, which Python ignores with the options -E and -I."
                .to_owned()
        } else if output.contains("pip install") {
            "\nThere is no network. Install the dependencies first, for example with `tox --notest`."
                .to_owned()
        } else {
            port_hint(&refused_ports).map(|hint| format!("\n{hint}")).unwrap_or_default()
        };
        Interruption::Failed(format!("the command {what}{output}{hint}"))
    }
}

async fn listen<F: Future<Output = ()> + 'static>(
    shared: &Rc<Shared>,
    port: u16,
    serve: fn(Rc<Shared>, SimStream) -> F,
) -> Result<(), Interruption> {
    let host = shared.stage.host.clone();
    let endpoint = Endpoint::Tcp(Address { host: "*".to_owned(), port });
    let listener = host.listen(&endpoint, 1_024).await;
    let mut listener = listener.map_err(|error| Interruption::Failed(format!("port {port}: {error}")))?;
    let shared = Rc::clone(shared);
    host.spawn(async move {
        while let Ok(stream) = listener.accept().await {
            shared.stage.host.spawn(serve(Rc::clone(&shared), stream));
        }
    });
    Ok(())
}

/// After a fault, a test may do all its work a second time, and then wait for an operation that hangs.
fn patience_for(usual_duration: Nanos) -> Nanos {
    Nanos(2 * usual_duration.0 + HANG_ALLOWANCE.0)
}

fn unreadable(error: String) -> Interruption {
    Interruption::Broken(format!("the data of the server cannot be read or prepared: {error}"))
}

/// The end of what a command has printed since its last run began, or since its start if it has no runs.
fn lines_of_last_run(output: &[String]) -> Vec<String> {
    // A runner that prints a dot for each test leaves its line open, so the heading need not begin one.
    let since_heading = output.iter().rev().take_while(|line| !line.contains(RUN_HEADING));
    let mut lines: Vec<String> =
        since_heading.filter(|line| !line.trim().is_empty()).take(OUTPUT_LINES_SHOWN).cloned().collect();
    lines.reverse();
    lines
}

fn last_lines(output: &[String]) -> String {
    quoted(&lines_of_last_run(output))
}
