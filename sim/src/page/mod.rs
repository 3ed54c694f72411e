//! Pages: self-contained HTML files that work offline.
//!
//! All pages are a [`Page`], and have the style sheet `page.css`. Only that of a run has a script, whose files are in
//! the folder `script`. It reads the data that the page embeds as JSON.
//!
//! All times are microseconds since a beginning that the caller chooses. Large tables (operations, messages) are stored
//! by column.

mod operations;
mod run_page;
mod template;

use maud::{Html, html};
use serde_json::{Value, json};
use squall_clock::Mono;

use crate::fault::{Fault, InjectedFault};
use crate::machine::MachineStatus;
use crate::timeline::Timeline;

pub use operations::OperationTable;
pub use run_page::render;
pub use template::Page;

const DATA_BEGINS: &str = "<script type=\"application/json\" id=\"data\">";

/// An interval in which a node was in one state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateSpan {
    /// The beginning.
    pub from: Mono,
    /// The end.
    pub until: Mono,
    /// `primary`, `in-step`, `syncing`, `apart`, `starting`, `paused` or `off`; the page has a colour for each.
    pub kind: &'static str,
    /// The state in words.
    pub text: String,
}

/// Writes the parts of the page that follow from the timeline of a run.
#[derive(Clone, Copy)]
pub struct TimelineView<'a> {
    /// What was recorded.
    pub timeline: &'a Timeline,
    /// The time that the page shows as zero.
    pub begin: Mono,
}

/// A text in which the words between backticks are code.
pub fn with_code_spans(text: &str) -> Html {
    html! {
        @for (position, part) in text.split('`').enumerate() {
            @if position % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// The element that carries data within a page.
pub fn embed_data(data: &Value) -> Html {
    // A browser decodes no entities in a script, so this needs JSON's escape: `</` would end the element, and `<!--`
    // would hide its end.
    Html::from_already_escaped(format!("{DATA_BEGINS}{}</script>", data.to_string().replace('<', "\\u003c")))
}

/// The data that a page carries.
pub fn embedded_data(page: &str) -> Option<Value> {
    serde_json::from_str(page.split_once(DATA_BEGINS)?.1.split_once("</script>")?.0).ok()
}

impl TimelineView<'_> {
    /// A time in microseconds.
    pub fn micros(self, at: Mono) -> i64 {
        (at.0 / 1_000) as i64 - (self.begin.0 / 1_000) as i64
    }

    /// Messages between these nodes. Requests of clients are among the operations.
    pub fn messages(self, nodes: &[&str]) -> Value {
        let machines = self.timeline.machines.iter();
        let lanes: Vec<Option<usize>> =
            machines.map(|machine| nodes.iter().position(|node| *node == machine.as_str())).collect();
        let (mut from, mut to, mut sent) = (Vec::new(), Vec::new(), Vec::new());
        let (mut took, mut bytes, mut connection) = (Vec::new(), Vec::new(), Vec::new());
        for message in &self.timeline.messages {
            let (Some(source), Some(target)) = (lanes[message.from.index()], lanes[message.to.index()])
            else {
                continue;
            };
            from.push(source);
            to.push(target);
            sent.push(self.micros(message.sent));
            took.push(message.received.since(message.sent).as_micros());
            bytes.push(message.bytes);
            connection.push(message.connection.0);
        }
        json!({ "from": from, "to": to, "sent": sent, "took": took, "bytes": bytes, "connection": connection })
    }

    /// The faults, with the machines that they affected.
    pub fn faults(self, injected: &[InjectedFault]) -> Value {
        let fault = |span: &InjectedFault| {
            json!({
                "kind": kind_of(&span.fault),
                "text": span.fault.to_string(),
                "machines": span.machines,
                "from": self.micros(span.from),
                "until": span.until.map(|until| self.micros(until)),
            })
        };
        injected.iter().map(fault).collect()
    }

    /// Notes of programs and of the world.
    pub fn annotations(self) -> Value {
        let note = |(at, source, text): (Mono, &str, &str)| json!([self.micros(at), source, text]);
        let notes = self.timeline.annotations.iter();
        notes.map(|made| note((made.at, &made.source, &made.text))).collect()
    }

    /// The states of a node, for its lane.
    pub fn states(self, spans: &[StateSpan]) -> Value {
        let span = |state: &StateSpan| {
            json!([self.micros(state.from), self.micros(state.until), state.kind, state.text])
        };
        spans.iter().map(span).collect()
    }

    /// The intervals before `end` in which a machine's process did not run.
    pub fn downtime(self, machine: &str, end: Mono) -> Vec<StateSpan> {
        let number = self.timeline.machines.iter().position(|name| name == machine);
        let own = self.timeline.status_changes.iter().filter(|change| Some(change.machine.index()) == number);
        let mut stops: Vec<StateSpan> = Vec::new();
        // A stop lasts until the next change of the status. `u64::MAX` marks one whose end is not known yet.
        for change in own {
            if let Some(open) = stops.last_mut().filter(|stop| stop.until == Mono(u64::MAX)) {
                open.until = change.at;
            }
            let (kind, text) = match change.status {
                MachineStatus::Off => ("off", "without power"),
                MachineStatus::Stopped => ("off", "the process has ended"),
                MachineStatus::Paused => ("paused", "the process stands still"),
                MachineStatus::Running => continue,
            };
            stops.push(StateSpan { from: change.at, until: Mono(u64::MAX), kind, text: text.to_owned() });
        }
        stops.iter_mut().for_each(|stop| stop.until = stop.until.min(end));
        stops
    }
}

/// The fault's name in scenario files.
fn kind_of(fault: &Fault) -> String {
    let value = serde_json::to_value(fault).unwrap_or_default();
    value["fault"].as_str().unwrap_or("fault").to_owned()
}
