//! A program of the user's that works beside a scenario's clients: how it ended, and the commands that it sent.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use squall_clock::{Mono, Nanos};

use crate::measures::amount::{Amount, Seconds};
use crate::measures::statistics::quantile;

/// Client libraries try these when they connect, and do without them. Their refusal is no error of the program.
const OPTIONAL_COMMANDS: [&str; 3] = ["CLIENT MAINT_NOTIFICATIONS", "CLIENT SETINFO", "CLIENT CAPA"];

/// A program that the runner starts before the faults, and awaits after them.
pub(crate) trait Guest {
    fn start(&self);
    /// Whether it has sent its first command.
    fn has_sent(&self) -> bool;
    fn has_ended(&self) -> bool;
    /// Ends the program if it still runs.
    fn stop(&self);
    /// How long it may run after the faults have ended; `None` for as long as it likes.
    fn patience(&self) -> Option<Nanos>;
    fn result(&self) -> ProgramRun;
}

/// What became of the program.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramRun {
    pub machine: String,
    /// The zone that `--exec-in` names.
    pub zone: Option<String>,
    /// As the user gave it; `None` if the user served the nodes to programs of their own.
    pub command: Option<String>,
    pub end: ProgramEnd,
    pub lasted: Nanos,
    pub ended: Mono,
    pub commands: Vec<ProgramCommand>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProgramEnd {
    Passed,
    /// Why it counts as failed: its exit status, or that it had to be stopped.
    Failed(String),
}

/// A command that the program sent to a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramCommand {
    pub connection: u64,
    pub node: String,
    /// The name of the command, and its first argument.
    pub text: String,
    pub sent: Mono,
    /// When the program got the reply.
    pub answered: Option<Mono>,
    /// The reply, if it was an error.
    pub error: Option<String>,
}

impl ProgramRun {
    /// The text of the failure, if the program failed.
    pub(crate) fn failure(&self) -> Option<String> {
        let ProgramEnd::Failed(reason) = &self.end else { return None };
        Some(format!(
            "the program `{}` {}{reason}",
            self.command.as_deref().unwrap_or_default(),
            self.place()
        ))
    }

    /// Why the run says nothing about the program, if it does not. The first fault or order lasts from `begin` to `end`.
    pub(crate) fn missed_fault(&self, begin: Mono, end: Mono) -> Option<String> {
        let (command, place) = (self.command.as_deref()?, self.place());
        let how = match self.commands.first() {
            Some(first) if first.sent <= end && self.ended >= begin => return None,
            Some(first) if first.sent <= end && self.end != ProgramEnd::Passed => return None,
            Some(first) if first.sent <= end => "ended before the first fault began",
            _ => "sent nothing before the first fault ended",
        };
        Some(format!("the program `{command}` {place}{how}"))
    }

    fn place(&self) -> String {
        self.zone.as_ref().map(|zone| format!("in {zone} ")).unwrap_or_default()
    }

    /// The option of `squall real` that runs the program.
    pub(crate) fn option(&self) -> Option<String> {
        let command = self.command.as_ref()?;
        let (option, value) = match &self.zone {
            None => ("--exec", command.clone()),
            Some(zone) => ("--exec-in", format!("{zone}={command}")),
        };
        Some(format!(" {option} '{}'", value.replace('\'', "'\\''")))
    }

    /// A number for each connection, such that connections with equal numbers were never open together.
    pub fn lanes(&self) -> BTreeMap<u64, usize> {
        let mut spans: BTreeMap<u64, (Mono, Mono)> = BTreeMap::new();
        for command in &self.commands {
            let end = command.answered.unwrap_or(command.sent);
            let span = spans.entry(command.connection).or_insert((command.sent, end));
            span.1 = span.1.max(end);
        }
        let (mut busy_until, mut lanes): (Vec<Mono>, _) = (Vec::new(), BTreeMap::new());
        for (connection, (from, until)) in spans {
            let free = busy_until.iter().position(|busy| *busy < from);
            let lane = free.unwrap_or(busy_until.len());
            busy_until.resize(busy_until.len().max(lane + 1), until);
            busy_until[lane] = until;
            lanes.insert(connection, lane);
        }
        lanes
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({
            "command": self.command,
            "zone": self.zone,
            "passed": self.end == ProgramEnd::Passed,
            "seconds": self.lasted.0 as f64 / 1e9,
            "commands": self.commands.len(),
            "errors": self.errors(),
            "unanswered": self.unanswered(),
        })
    }

    fn errors(&self) -> usize {
        let is_optional = |command: &ProgramCommand| {
            OPTIONAL_COMMANDS.iter().any(|text| command.text.eq_ignore_ascii_case(text))
        };
        self.commands.iter().filter(|command| command.error.is_some() && !is_optional(command)).count()
    }

    fn unanswered(&self) -> usize {
        self.commands.iter().filter(|command| command.answered.is_none()).count()
    }
}

impl fmt::Display for ProgramRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = match &self.end {
            ProgramEnd::Passed => "ended well",
            ProgramEnd::Failed(reason) => reason,
        };
        let (count, errors, silent) = (self.commands.len(), self.errors(), self.unanswered());
        write!(
            f,
            "{}{end} after {}; {count} commands, {errors} errors, {silent} unanswered",
            self.place(),
            Seconds(self.lasted)
        )?;
        let answered = self.commands.iter().filter_map(|command| Some(command.answered?.since(command.sent)));
        let mut latencies: Vec<Nanos> = answered.collect();
        latencies.sort_unstable();
        match (quantile(&latencies, 0.5), quantile(&latencies, 0.99)) {
            (Some(half), Some(most)) => write!(f, "; p50 {}, p99 {}", Amount::Time(half), Amount::Time(most)),
            _ => Ok(()),
        }
    }
}
