//! A program of the user's that works beside a scenario's clients: how it ended, and the commands that it sent.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::Arc;

use serde_json::{Value, json};
use squall_analysis::traffic::activity::{Activity, SLACK, patience};
use squall_analysis::traffic::claims::{open_claims, redelivery_time};
use squall_analysis::traffic::{Command, SharedTraffic, Traffic};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::{Amount, Seconds};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::{PROGRAM, exec_option, last_line};
use squall_sim::Testbed;

use crate::measures::statistics::quantile;
use crate::run::cause::cause;

/// Begins a line of a program's output in the trace.
pub(crate) const OUTPUT_MARK: &str = "out ";
const CONSUMERS_POLL_INTERVAL: Nanos = Nanos::from_secs(2);

/// A program that the runner starts before the faults, and awaits after them.
pub trait Guest {
    fn start(&self);
    /// Whether it is a service, which the run does not wait for.
    fn is_background(&self) -> bool;
    /// Whether it has sent its first command.
    fn has_sent(&self) -> bool;
    fn traffic(&self) -> SharedTraffic;
    fn has_ended(&self) -> bool;
    fn has_started(&self) -> bool;
    /// Whether the programs that come after it may start.
    fn is_ready(&self) -> bool;
    /// Whether it is a service that is not ready again after a fault, or has just been restarted.
    fn is_recovering(&self) -> bool {
        false
    }
    /// Ends the program if it still runs.
    fn stop(&self);
    /// How long it may run after the faults have ended; `None` for as long as it likes.
    fn patience(&self) -> Option<Nanos>;
    fn result(&self) -> ProgramRun;
}

/// Lets the run go on while a service lacks a reply, or has not resumed an activity since the faults began at
/// `trouble`. It may only be backing off, or waiting for its timeout. The run also waits for claimed jobs to be finished.
pub(crate) async fn await_services(
    world: &impl Testbed,
    scenario: &Scenario,
    guests: &[Rc<dyn Guest>],
    trouble: Option<Mono>,
) {
    let since = world.now();
    let is_running_service = |guest: &&Rc<dyn Guest>| guest.is_background() && !guest.has_ended();
    let has_stopped = |activity: &Activity| {
        activity.until < since && trouble.is_some_and(|trouble| activity.may_have_been_ended(trouble))
    };
    let is_behind = |guest: &Rc<dyn Guest>| {
        let traffic = guest.traffic();
        let traffic = traffic.borrow();
        traffic.lacks_a_reply(world.now())
            || traffic.activities(scenario, trouble, world.now()).iter().any(has_stopped)
    };
    let has_open_claims = || {
        let shared: Vec<SharedTraffic> = guests.iter().map(|guest| guest.traffic()).collect();
        let borrowed: Vec<_> = shared.iter().map(|traffic| traffic.borrow()).collect();
        let traffic: Vec<&Traffic> = borrowed.iter().map(|traffic| &**traffic).collect();
        // A busy worker always has a fresh claim open. Only those that were already old when this wait began count.
        open_claims(&traffic).iter().any(|claim| claim.at + SLACK < since)
    };
    while guests.iter().any(|guest| is_running_service(&guest)) {
        let waited = world.now().since(since);
        let awaits_service =
            waited <= patience(scenario) && guests.iter().filter(is_running_service).any(is_behind);
        let may_await_claims = trouble.is_some() && waited <= redelivery_time(scenario);
        if !(awaits_service || may_await_claims && has_open_claims()) {
            return;
        }
        // Each look reads all traffic, so the looks get rarer as the wait goes on.
        world.sleep(CONSUMERS_POLL_INTERVAL.max(Nanos(waited.0 / 4))).await;
    }
}

/// What became of the program.
#[derive(Clone, Debug, Default)]
pub struct ProgramRun {
    pub machine: String,
    /// The zone that `--exec-in` names.
    pub zone: Option<String>,
    /// As the user gave it; `None` if the user served the nodes to programs of their own.
    pub command: Option<String>,
    pub is_background: bool,
    pub end: ProgramEnd,
    pub lasted: Nanos,
    pub ended: Mono,
    pub traffic: Arc<Traffic>,
    /// In the simulator: the last lines that it has printed.
    pub output: Vec<(Mono, String)>,
    /// How many lines came before those.
    pub lines_omitted: usize,
    /// When it first sent something to another machine.
    pub first_sent: Option<Mono>,
    /// In the simulator: since when it had no connection to another machine, and tried none.
    pub offline_since: Option<Mono>,
    /// A likely reason for a failure, or a doubt about a pass.
    pub hint: Option<&'static str>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum ProgramEnd {
    #[default]
    Passed,
    /// Why it counts as failed: its exit status, or that it had to be stopped.
    Failed(String),
}

impl ProgramEnd {
    pub fn of(status: ExitStatus, is_service: bool) -> ProgramEnd {
        match (status.code(), status.signal()) {
            (Some(0), _) if is_service => {
                ProgramEnd::Failed("is a service, but ended by itself with status 0".to_owned())
            }
            (Some(0), _) => ProgramEnd::Passed,
            (Some(code), _) => ProgramEnd::Failed(format!("ended with status {code}")),
            (None, signal) => ProgramEnd::Failed(format!("was ended by signal {}", signal.unwrap_or(0))),
        }
    }

    pub fn stopped() -> ProgramEnd {
        ProgramEnd::Failed("still ran when everything else was over, and was stopped".to_owned())
    }
}

impl ProgramRun {
    /// The text of the failure, if the program failed.
    pub fn failure(&self) -> Option<String> {
        let ProgramEnd::Failed(reason) = &self.end else { return None };
        let cause = cause(&self.output, self.ended).map(|cause| format!(": {cause}"));
        let command = last_line(self.command.as_deref().unwrap_or_default());
        Some(format!("the program `{command}` {}{reason}{}", self.place(), cause.unwrap_or_default()))
    }

    /// The text of a failure if the program missed the first fault or order, which lasts from `begin` to `end`.
    /// Such a run says nothing about the program.
    pub fn missed_fault(&self, begin: Mono, end: Mono) -> Option<String> {
        let command = self.command.as_deref().filter(|_| !self.is_background)?;
        let place = self.place();
        let has_sent_in_time = self.first_sent.is_some_and(|first| first <= end);
        let has_met_fault = has_sent_in_time && self.ended >= begin;
        let has_quit_with_message =
            self.first_sent.is_none() && self.ended <= begin && !self.output.is_empty();
        // The program's own failure explains more than the missed fault would.
        let has_own_failure = self.end != ProgramEnd::Passed && (has_sent_in_time || has_quit_with_message);
        if has_met_fault || has_own_failure {
            return None;
        }
        let how = if has_sent_in_time {
            "ended before the first fault began"
        } else {
            "sent nothing before the first fault ended"
        };
        Some(format!("the program `{command}` {place}{how}"))
    }

    fn place(&self) -> String {
        match &self.zone {
            _ if self.is_declared() => format!("on {} ", self.machine),
            Some(zone) => format!("in {zone} "),
            None => String::new(),
        }
    }

    /// Whether the program has a name from the scenario's file. The machine of `--exec` is called `program`, and one of
    /// `--exec-in` begins with that and ends with its zone.
    fn is_declared(&self) -> bool {
        let rest = self.machine.strip_prefix(PROGRAM);
        !rest.is_some_and(|rest| {
            rest.is_empty() || self.zone.as_ref().is_some_and(|zone| rest.ends_with(zone))
        })
    }

    /// The option of `squall real` that runs the program.
    pub fn option(&self) -> Option<String> {
        Some(exec_option(self.zone.as_deref(), self.command.as_ref().filter(|_| !self.is_declared())?))
    }

    pub fn to_json(&self) -> Value {
        json!({
            "command": self.command,
            "zone": self.zone,
            "machine": self.machine,
            "note": self.hint,
            "output": self.output.iter().map(|(_, line)| line).collect::<Vec<_>>(),
            "passed": self.end == ProgramEnd::Passed,
            "seconds": self.lasted.0 as f64 / 1e9,
            "commands": self.traffic.commands.len(),
            "errors": self.errors(),
            "unanswered": self.unanswered(),
        })
    }

    fn errors(&self) -> usize {
        self.traffic
            .commands
            .iter()
            .filter(|command| command.error().is_some() && !command.is_routine_error())
            .count()
    }

    /// Counts the commands that the program abandoned while it ran, and those whose reply was overdue by a second
    /// or more when it ended. A command that was merely under way at the end does not count.
    fn unanswered(&self) -> usize {
        let is_missed = |command: &&Command| match self.traffic.abandoned(command) {
            Some(at) if at < self.ended => true,
            _ => {
                command.answered.is_none()
                    && command.due().is_some_and(|due| self.ended.since(due).as_secs() > 0)
            }
        };
        self.traffic.commands.iter().filter(is_missed).count()
    }
}

impl fmt::Display for ProgramRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = match &self.end {
            ProgramEnd::Passed if self.is_background => "ran in the background, and was stopped",
            ProgramEnd::Passed => "ended well",
            ProgramEnd::Failed(reason) => reason,
        };
        let (count, errors, silent) = (self.traffic.commands.len(), self.errors(), self.unanswered());
        write!(f, "{}{end} after {}", self.place(), Seconds(self.lasted))?;
        if self.traffic.accepted > 0 {
            write!(f, "; {}", Amount::Count(self.traffic.accepted).of("connections accepted"))?;
        }
        if count > 0 || self.traffic.connections.is_empty() {
            let [count, errors] = [count, errors].map(|number| Amount::Count(number as u64));
            write!(f, "; {}, {}, {silent} unanswered", count.of("commands"), errors.of("errors"))?;
        }
        let prompt = self.traffic.commands.iter().filter(|command| command.blocks_for.is_none());
        let answered = prompt.filter_map(|command| Some(command.answered?.since(command.sent)));
        let mut latencies: Vec<Nanos> = answered.collect();
        latencies.sort_unstable();
        match (quantile(&latencies, 0.5), quantile(&latencies, 0.99)) {
            (Some(half), Some(most)) => write!(f, "; p50 {}, p99 {}", Amount::Time(half), Amount::Time(most)),
            _ => Ok(()),
        }
    }
}
