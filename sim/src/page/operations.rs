//! The operations of clients, by column. Repeated texts (names, errors) are stored once, in a string table.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use squall_clock::Mono;

use super::TimelineView;
use crate::history::{Action, Answer, Operation, Outcome};
use crate::machine::MachineId;

/// The operations on the page, in the order in which they are added. The first one has the number 1.
pub struct OperationTable<'a> {
    view: TimelineView<'a>,
    /// When the clients stopped. Operations without an end last until then.
    stopped: Mono,
    journeys: Journeys,
    words: StringTable,
    names: [Vec<u32>; 5],
    times: [Vec<i64>; 4],
    outcomes: Vec<u8>,
}

/// What the client of an operation learnt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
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
            Some((_, Some(error))) => (Kind::Refused, error),
            Some((_, None)) => (Kind::Acknowledged, "answered"),
            None => (Kind::Unknown, "no reply"),
        };
        let answered = end.map(|(at, _)| at);
        self.push(machine, [client, node, argument, name, words], sent, answered, kind);
    }

    /// Adds such a command with its reply. `texts` and `times` are those of both.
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
            Kind::Acknowledged,
        );
    }

    /// Adds such a command whose connection was closed before its reply came. `times` are those of both.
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
        self.push(machine, lane, times[0], Some(times[1]), Kind::Unknown);
    }

    /// `lane`: client, node, key, action and answer.
    fn push(&mut self, machine: &str, lane: [&str; 5], begun: Mono, ended: Option<Mono>, kind: Kind) {
        let (arrived, left) = self.journeys.find(machine, lane[1], begun, ended.unwrap_or(self.stopped));
        let took = ended.map_or(-1, |ended| ended.since(begun).as_micros() as i64);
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

fn describe(operation: &Operation) -> (Kind, String) {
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
            (Kind::Acknowledged, text)
        }
        Outcome::Refused(reason) => (Kind::Refused, reason.clone()),
        Outcome::Unknown(reason) => (Kind::Unknown, reason.clone()),
        Outcome::Pending => (Kind::Pending, "no reply".to_owned()),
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

    /// Microseconds from `from` until the request reached the node, and until the reply left; -1 for what never
    /// happened.
    fn find(&self, client: &str, node: &str, from: Mono, until: Mono) -> (i64, i64) {
        let between = |path: &str| {
            let all = self.messages.get(path).map(Vec::as_slice).unwrap_or_default();
            let first = all.partition_point(|(sent, _)| *sent < from);
            &all[first..all.partition_point(|(sent, _)| *sent <= until).max(first)]
        };
        let micros = |at: Option<Mono>| at.map_or(-1, |at| at.since(from).as_micros() as i64);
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
