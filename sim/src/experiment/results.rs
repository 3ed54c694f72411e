//! The files that a failure leaves behind: the page, the trace and the result as JSON.

#![allow(clippy::disallowed_methods, reason = "results of runs go to real files, outside of any world")]

use std::io;
use std::path::Path;

use maud::html;
use serde_json::{Value, json};
use squall_clock::Mono;

use super::{Played, problem_of, replay_command};
use crate::page::{OperationTable, Page, StateSpan, TimelineView, render};
use crate::trace::TraceSink;
use crate::world::{Run, RunFailure};

pub(super) const PAGE: &str = "page.html";

/// The colours of the page, with the words for machines that are no servers of Squall.
const LEGEND: [(&str, &str); 3] = [("in-step", "running"), ("paused", "paused"), ("off", "stopped")];

/// A name that is one part of a path.
pub(super) fn file_name(name: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    name.chars().map(|letter| if is_plain(letter) { letter } else { '-' }).collect()
}

pub(super) fn trace_file(folder: &Path) -> io::Result<TraceSink> {
    Ok(Box::new(io::BufWriter::new(std::fs::File::create(folder.join("trace.txt"))?)))
}

pub(super) fn write(
    folder: &Path,
    name: &str,
    seed: u64,
    played: &Result<Run<Played>, RunFailure>,
) -> io::Result<()> {
    let problem = problem_of(played);
    let result = json!({
        "experiment": name, "seed": seed, "passed": problem.is_none(), "problem": problem,
        "panicked": played.is_err(), "replay": replay_command(seed),
    });
    std::fs::write(folder.join("result.json"), format!("{result:#}\n"))?;
    let page = match played {
        Ok(run) => render(&format!("{name} (seed {seed})"), &page_data(name, seed, run)),
        // A panic leaves no record of the run but the trace.
        Err(failure) => {
            let content = html! { pre { (failure.message) } };
            Page { title: name, context: html! { "seed " (seed) }, heading: html! { (name) }, content }
                .render()
        }
    };
    std::fs::write(folder.join(PAGE), page)
}

fn page_data(name: &str, seed: u64, run: &Run<Played>) -> Value {
    let Played { problem, injected, operations } = &run.outcome;
    let view = TimelineView { timeline: &run.timeline, begin: Mono(0) };
    let end = Mono(run.simulated.0);
    let mut clients: Vec<&str> = operations.iter().map(|operation| operation.client.as_str()).collect();
    clients.sort_unstable();
    clients.dedup();
    let machines = run.timeline.machines.iter().map(String::as_str);
    let nodes: Vec<&str> = machines.filter(|machine| !clients.contains(machine)).collect();
    let lanes = nodes
        .iter()
        .map(|node| json!({ "name": node, "shard": null, "states": view.states(&states(view, node, end)) }));
    let mut table = OperationTable::new(view, end);
    operations.iter().for_each(|operation| table.add(operation));
    let healed = injected.iter().map(|fault| fault.until.unwrap_or(end)).max().unwrap_or(end);
    json!({
        "name": name, "seed": seed, "title": name, "about": "", "server": null,
        "passed": problem.is_none(), "replay": replay_command(seed), "trace": format!("{:016x}", run.trace.hash),
        "failures": problem.iter().map(|text| json!({ "text": text, "proof": [] })).collect::<Vec<_>>(),
        "start": 0, "healed": view.micros(healed), "stopped": view.micros(end), "end": view.micros(end),
        "recovered": null,
        "legend": LEGEND,
        "nodes": lanes.collect::<Vec<_>>(),
        "clients": clients.iter().map(|name| json!({ "name": name, "group": "clients" })).collect::<Vec<_>>(),
        "operations": table.to_json(),
        "messages": view.messages(&nodes),
        "faults": view.faults(injected),
        "remarks": view.annotations(),
        "orders": [], "lag": {}, "measures": [],
        "left_out": run.timeline.omitted,
    })
}

/// When a machine's process ran, and when it did not.
fn states(view: TimelineView<'_>, machine: &str, end: Mono) -> Vec<StateSpan> {
    let running = |from, until| StateSpan { from, until, kind: "in-step", text: "running".to_owned() };
    let (mut states, mut since) = (Vec::new(), Mono(0));
    for stop in view.downtime(machine, end) {
        states.push(running(since, stop.from));
        since = stop.until;
        states.push(stop);
    }
    states.push(running(since, end));
    states.retain(|state| state.from < state.until);
    states
}
