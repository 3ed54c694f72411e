//! The operations of clients, by column. Repeated texts (names, errors) are stored once, in a string table.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use squall_clock::Mono;

use super::TimelineView;
use crate::history::{Action, Answer, Operation, Outcome};
use crate::machine::MachineId;

/// Stands in a column of times for something that has not happened.
const NEVER: i64 = -1;

/// The operations on the page, in the order in which they are added. The first one has the number 1.
pub struct OperationTable<'a> {
    view: TimelineView<'a>,
    /// When the clients stopped. Operations without an end last until then.
    stopped: Mono,
    journeys: Journeys,
    words: StringTable,
    /// The columns for client, node, key, action and answer, as numbers in `words`.
    names: [Vec<u32>; 5],
    /// The columns for an operation's start, and for the times from there until its end, the arrival of its request and
    /// the departure of its reply. All are in microseconds.
    times: [Vec<i64>; 4],
    outcomes: Vec<u8>,
}

/// What the client of an operation learnt. `script/run.js` knows the variants by their numbers, so their order is fixed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum OutcomeCode {
    Acknowledged,
    Refused,
    Unknown,
    Pending,
}

impl<'a> OperationTable<'a> {
    /// An empty table.
    pub fn new(view: TimelineView<'a>, stopped: Mono) -> OperationTable<'a> {
        OperationTable {
            view,
            stopped,
            journeys: Journeys::of(view),
            words: StringTable::default(),
            names: Default::default(),
            times: Default::default(),
            outcomes: Vec::new(),
        }
    }

    /// Adds an operation of a recorded history.
    pub fn add(&mut self, operation: &Operation) {
        let (kind, text) = describe(operation);
        let lane = [&operation.client, &operation.node, &operation.key, action_name(operation.action), &text];
        self.push(&operation.client, lane, operation.invoked, operation.completed, kind);
    }

    /// Adds a command of a program that the testbed does not know. `machine` sent it, `client` names its lane, and
    /// `end` is when it was answered, and with which error.
    pub fn add_command(
        &mut self,
        machine: &str,
        client: &str,
        node: &str,
        text: &str,
        sent: Mono,
        end: Option<(Mono, Option<&str>)>,
    ) {
        let (name, argument) = text.split_once(' ').unwrap_or((text, ""));
        let (kind, words) = match end {
            Some((_, Some(error))) => (OutcomeCode::Refused, error),
            Some((_, None)) => (OutcomeCode::Acknowledged, "answered"),
            None => (OutcomeCode::Unknown, "no reply"),
        };
        let answered = end.map(|(at, _)| at);
        self.push(machine, [client, node, argument, name, words], sent, answered, kind);
    }

    /// Adds a program's command that was answered. `texts` and `times` have the command first, and then its reply.
    pub fn add_answered_command(
        &mut self,
        machine: &str,
        client: &str,
        node: &str,
        texts: [&str; 2],
        times: [Mono; 2],
    ) {
        let (name, argument) = texts[0].split_once(' ').unwrap_or((texts[0], ""));
        self.push(
            machine,
            [client, node, argument, name, texts[1]],
            times[0],
            Some(times[1]),
            OutcomeCode::Acknowledged,
        );
    }

    /// Adds a program's command that got no reply. `times` says when it was sent, and when its connection was closed.
    pub fn add_abandoned_command(
        &mut self,
        machine: &str,
        client: &str,
        node: &str,
        text: &str,
        times: [Mono; 2],
    ) {
        let (name, argument) = text.split_once(' ').unwrap_or((text, ""));
        let lane = [client, node, argument, name, "no reply before the connection ended"];
        self.push(machine, lane, times[0], Some(times[1]), OutcomeCode::Unknown);
    }

    /// `lane`: client, node, key, action and answer.
    fn push(&mut self, machine: &str, lane: [&str; 5], begun: Mono, ended: Option<Mono>, kind: OutcomeCode) {
        let (arrived, left) = self.journeys.find(machine, lane[1], begun, ended.unwrap_or(self.stopped));
        let took = ended.map_or(NEVER, |ended| ended.since(begun).as_micros() as i64);
        for (column, word) in self.names.iter_mut().zip(lane) {
            column.push(self.words.number(word));
        }
        for (column, time) in self.times.iter_mut().zip([self.view.micros(begun), took, arrived, left]) {
            column.push(time);
        }
        self.outcomes.push(kind as u8);
    }

    /// The table as the page reads it.
    pub fn to_json(&self) -> Value {
        let [client, node, key, action, answer] = &self.names;
        let [from, took, arrived, left] = &self.times;
        json!({
            "words": self.words.list,
            "client": client, "node": node, "key": key, "action": action,
            "from": from, "took": took, "arrived": arrived, "left": left, "outcome": self.outcomes, "answer": answer,
            "lost": [], "stale": [], "resurrected": [], "stuck": [],
        })
    }
}

fn action_name(action: Action) -> &'static str {
    match action {
        Action::Read => "read",
        Action::Write => "write",
        Action::Increment => "increment",
        Action::Append => "append",
        Action::Change => "change",
        Action::Acquire => "acquire",
        Action::Release => "release",
        Action::Put => "put",
        Action::Pop => "pop",
        Action::Claim => "claim",
        Action::Confirm => "confirm",
        Action::Publish => "publish",
    }
}

fn describe(operation: &Operation) -> (OutcomeCode, String) {
    match &operation.outcome {
        Outcome::Done(answer) => {
            let text = match answer {
                Answer::Acknowledged => "acknowledged".to_owned(),
                Answer::Value(None) => "no value".to_owned(),
                Answer::Value(Some(value)) => format!("the value of #{value}"),
                Answer::Count(count) => format!("count {count}"),
                Answer::Torn(one, other) => format!("different halves: {one} and {other}"),
                Answer::Taken(None) => "no element".to_owned(),
                Answer::Taken(Some(value)) => format!("the element of #{value}"),
            };
            (OutcomeCode::Acknowledged, text)
        }
        Outcome::Refused(reason) => (OutcomeCode::Refused, reason.clone()),
        Outcome::Unknown(reason) => (OutcomeCode::Unknown, reason.clone()),
        Outcome::Pending => (OutcomeCode::Pending, "no reply".to_owned()),
    }
}

/// The messages between machines, to find when a request arrived and when its reply left.
struct Journeys {
    /// By path: when each message was sent and received, sorted.
    messages: BTreeMap<String, Vec<(Mono, Mono)>>,
}

fn path(from: &str, to: &str) -> String {
    format!("{from} {to}")
}

impl Journeys {
    fn of(view: TimelineView<'_>) -> Journeys {
        let mut messages: BTreeMap<_, Vec<(Mono, Mono)>> = BTreeMap::new();
        let name = |id: MachineId| view.timeline.machines[id.index()].as_str();
        for message in &view.timeline.messages {
            let path = path(name(message.from), name(message.to));
            messages.entry(path).or_default().push((message.sent, message.received));
        }
        messages.values_mut().for_each(|messages| messages.sort_unstable());
        Journeys { messages }
    }

    /// Microseconds from `from` until the request reached the node, and until the reply left, or [`NEVER`]. Messages do
    /// not name their operations, so the first one to the node is taken for the request, and the last one that came
    /// back for the reply.
    fn find(&self, client: &str, node: &str, from: Mono, until: Mono) -> (i64, i64) {
        let between = |path: &str| {
            let all = self.messages.get(path).map(Vec::as_slice).unwrap_or_default();
            let first = all.partition_point(|(sent, _)| *sent < from);
            &all[first..all.partition_point(|(sent, _)| *sent <= until).max(first)]
        };
        let micros = |at: Option<Mono>| at.map_or(NEVER, |at| at.since(from).as_micros() as i64);
        let request = between(&path(client, node)).first().map(|(_, received)| *received);
        let reply = between(&path(node, client)).iter().rfind(|(_, received)| *received <= until);
        (micros(request), micros(reply.map(|(sent, _)| *sent)))
    }
}

/// Numbers each distinct text.
#[derive(Default)]
struct StringTable {
    list: Vec<String>,
    numbers: BTreeMap<String, u32>,
}

impl StringTable {
    fn number(&mut self, word: &str) -> u32 {
        if let Some(number) = self.numbers.get(word) {
            return *number;
        }
        let number = self.list.len() as u32;
        self.list.push(word.to_owned());
        self.numbers.insert(word.to_owned(), number);
        number
    }
}
