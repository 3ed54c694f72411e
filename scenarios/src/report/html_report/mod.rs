//! The HTML report of a scenario: what it adds to the page of `squall-sim`. All times count from the beginning of the
//! scenario.

pub(super) mod caveats;
mod states;

use serde_json::{Value, json};
use squall_clock::Mono;
use squall_runner::measures::{MEASURES, Measure};
use squall_runner::run::program::ProgramRun;
use squall_runner::run::run_record::RunRecord;
use squall_runner::run::strain::Curves;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::system::SystemSpec;
use squall_sim::page::{OperationTable, TimelineView, render};
use squall_sim::{OpId, Run};

use crate::report::Report;
use crate::report::recording::VERSION;
use crate::report::transactions::TransactionFindings;
use caveats::caveats;
use states::{LEGEND, states_of, states_of_sentinel};

/// The measures that have a tile at the top of the page, after those of harm.
const KEY_MEASURES: [&str; 11] = [
    "acknowledged-writes",
    "acquired-locks",
    "admitted-requests",
    "lost-window",
    "stalest-read",
    "availability",
    "longest-outage",
    "failover",
    "recovery",
    "peak-lag",
    "full-resyncs",
];

/// The data of the page, in addition to that of the report.
pub(crate) fn page_data(scenario: &Scenario, run: &Run<RunRecord>, report: &Report) -> Value {
    let record = &run.outcome;
    let view = TimelineView { timeline: &run.timeline, begin: record.begin };
    let us = |at: Mono| view.micros(at);
    let sentinels = scenario.sentinel_names();
    let nodes: Vec<&str> = scenario.nodes.iter().map(|node| node.get_ref().name.as_str()).collect();
    let members = scenario.cluster.map(|spec| (spec.member_names(), usize::from(spec.primaries)));
    let shard_of = |name: &str| {
        let (members, shards) = members.as_ref()?;
        Some(members.iter().position(|member| member == name)? % shards + 1)
    };
    let lanes = nodes.iter().map(|name| {
        json!({ "name": name, "shard": shard_of(name), "states": view.states(&states_of(name, run, view)) })
    });
    let lanes = lanes.chain(sentinels.iter().map(|name| {
        let states = view.states(&states_of_sentinel(name, run, view));
        json!({ "name": name, "shard": "sentinels", "states": states })
    }));
    let clients: Vec<Value> = scenario
        .clients
        .iter()
        .flat_map(|group| {
            let group = group.get_ref();
            group.machine_names().map(|name| json!({ "name": name, "group": group.name }))
        })
        .chain(record.programs.iter().flat_map(program_lanes))
        .collect();
    let waits = report.measures.lag.replicas.iter().map(|(node, lag)| (node, lag.longest_waits.values()));
    let peak = waits.clone().flat_map(|(_, waits)| waits).max_by_key(|(_, wait)| *wait);
    let lag: serde_json::Map<String, Value> = waits
        .map(|(node, waits)| {
            (node.clone(), waits.map(|(at, wait)| json!([us(*at), wait.as_micros()])).collect())
        })
        .collect();
    // Only where work takes time, or clients do not wait, can a set-up be overloaded.
    let mut works = scenario.clients.iter().map(|group| &group.get_ref().work);
    let can_be_overloaded = record.busy.nodes().next().is_some() || works.any(|work| work.in_flight > 1);
    let curves = |curves: fn(&RunRecord) -> Curves, factor: f64| {
        let shown = can_be_overloaded.then(|| curves(record)).into_iter().flatten();
        let rows = |points: Vec<(Mono, f64)>| {
            points.into_iter().map(|(at, value)| json!([us(at), value * factor])).collect()
        };
        shown.map(|(node, points)| (node, rows(points))).collect::<serde_json::Map<String, Value>>()
    };
    let scale = scenario.system.as_ref().map(SystemSpec::scale);
    let orders = record.completed_orders.iter();
    json!({
        "title": scenario.title,
        "about": scenario.about,
        "start": us(Mono(0)),
        "healed": us(record.faults_end()),
        "stopped": us(record.stopped),
        "end": us(Mono(run.simulated.0)),
        "recovered": record.recovered.map(us),
        "nodes": lanes.collect::<Vec<_>>(),
        "clients": clients,
        "operations": operations(view, record, report),
        "orders": orders.map(|order| json!([us(order.at), order.machines, order.order.to_string()])).collect::<Vec<_>>(),
        "messages": view.messages(&nodes),
        "attempts": attempts(view, record),
        "faults": view.faults(&record.injected_faults),
        "remarks": view.annotations(),
        "lag": lag,
        "cpu": curves(RunRecord::cpu_curves, 1.0),
        "queues": curves(RunRecord::queue_curves, scale.map_or(1.0, |scale| scale.writes)),
        "buffers": curves(RunRecord::buffer_curves, scale.map_or(1.0, |scale| scale.bytes)),
        "lag_is_sampled": report.measures.lag.is_sampled(),
        "peak_lag_at": peak.filter(|(_, wait)| wait.0 > 0).map(|(at, _)| us(*at)),
        "legend": LEGEND,
        "sampling": format!("A node's link and slots are sampled every {}.", scenario.observe.every),
        "left_out": run.timeline.omitted,
    })
}

/// The whole page, if its data was requested for the run.
pub(crate) fn to_page(report: &Report, scenario: &str) -> Option<String> {
    let mut data = report.page_data.clone()?;
    data["name"] = json!(report.name);
    data["seed"] = json!(report.seed);
    data["server"] = json!(report.server.as_ref().map(|server| server.name.as_str()));
    data["scenario"] = json!(scenario);
    data["version"] = json!(VERSION);
    data["servers"] = json!(report.servers());
    data["inputs"] = json!(report.inputs);
    data["inconclusive"] = json!(report.is_inconclusive());
    data["story"] = json!(report.story);
    data["caveats"] = json!(caveats(report, report.unjudged_expectations()));
    data["harms"] = json!(report.measures.harms());
    data["programs"] = report.programs_of_page();
    data["anomalies"] = report.anomalies_json();
    data["transactions"] = json!(report.transactions.as_ref().map(TransactionFindings::to_json));
    data["passed"] = json!(report.passed());
    data["replay"] = json!(report.replay_command());
    data["trace"] = json!(format!("{:016x}", report.trace_hash));
    data["failures"] = report
        .failures
        .iter()
        .map(|failure| json!({ "text": failure.text, "proof": numbers(&failure.proof) }))
        .collect();
    data["measures"] = shown_measures(report).map(|measure| measure_data(report, measure)).collect();
    data["tiles"] = tiles(report).into_iter().map(|measure| measure_data(report, measure)).collect();
    let title = format!("{} (seed {}): {}", report.name, report.seed, report.verdict());
    Some(render(&title, &data))
}

/// A measure that had nothing to measure is left out: "failover: never" would seem to deny a planned hand-over. Only
/// that the nodes never recovered is a result.
fn shown_measures(report: &Report) -> impl Iterator<Item = &'static Measure> {
    MEASURES.iter().filter(|measure| {
        let has_value = report.measures.get(measure.name) != Amount::Never || measure.name == "recovery";
        report.measures.applies(measure.name) && has_value
    })
}

/// Programs have their figures in a table of their own.
fn tiles(report: &Report) -> Vec<&'static Measure> {
    let rank = |measure: &Measure| KEY_MEASURES.iter().position(|name| *name == measure.name);
    let mut tiles = Vec::from_iter(shown_measures(report).filter(|measure| {
        let is_of_clients = report.operations > 0 && report.measures.applies_without_programs(measure.name);
        (measure.harm.is_some() || rank(measure).is_some()) && (report.programs.is_empty() || is_of_clients)
    }));
    tiles.sort_by_key(|measure| rank(measure));
    tiles
}

fn measure_data(report: &Report, measure: &Measure) -> Value {
    let reading = report.measures.reading(measure.name);
    json!({
        "name": measure.name, "label": label_of(measure), "amount": reading.to_string(), "meaning": measure.meaning,
        "is_bad": measure.harm.is_some() && reading.amount.is_suspect(),
    })
}

/// What tiles and the heads of tables call a measure.
pub(super) fn label_of(measure: &Measure) -> String {
    measure.harm.map_or_else(|| measure.name.replace('-', " "), str::to_owned)
}

fn operations(view: TimelineView<'_>, record: &RunRecord, report: &Report) -> Value {
    let mut table = OperationTable::new(view, record.stopped);
    record.history.iter().for_each(|operation| table.add(operation));
    for program in &record.programs {
        let (traffic, lanes) = (&program.traffic, program.traffic.lanes());
        for command in &traffic.commands {
            let (lane, node) = (
                lane_name(program, lanes[command.connection]),
                &traffic.connections[command.connection].peer,
            );
            let (machine, text) = (&program.machine, command.to_string());
            match command.answered {
                Some(at) if command.error().is_some() && !command.is_routine_error() => {
                    table.add_command(machine, &lane, node, &text, command.sent, Some((at, command.error())));
                }
                Some(at) => table.add_answered_command(
                    machine,
                    &lane,
                    node,
                    [&text, &command.reply_text()],
                    [command.sent, at],
                ),
                None => {
                    let end = traffic.abandoned(command).unwrap_or(program.ended);
                    table.add_abandoned_command(machine, &lane, node, &text, [command.sent, end]);
                }
            }
        }
    }
    let mut data = table.to_json();
    for (name, measures) in [
        ("lost", &["lost-writes", "missing-deliveries"][..]),
        ("stale", &["stale-reads"]),
        ("resurrected", &["resurrected-writes"]),
        ("stuck", &["non-linearizable-keys"]),
        ("violating", &["fencing-violations", "rate-limit-violations", "mutual-exclusion-violations"]),
        ("doubled", &["doubled-writes", "repeated-deliveries", "repeated-claims"]),
    ] {
        data[name] = measures
            .iter()
            .flat_map(|measure| numbers(&report.measures.proof_with_programs(measure)))
            .collect();
    }
    data
}

/// The attempts of requests across shards, in the order of their beginnings.
fn attempts(view: TimelineView<'_>, record: &RunRecord) -> Value {
    const ATTEMPTS_MAX: usize = 20_000;
    let mut attempts = Vec::from_iter(&record.attempts);
    attempts.sort_by_key(|(_, events)| events.first().map(|event| event.at));
    let rows = attempts.into_iter().take(ATTEMPTS_MAX).map(|(id, events)| {
        let events = events.iter().map(|it| json!([view.micros(it.at), it.node, it.moment.name()]));
        json!([id, Vec::from_iter(events)])
    });
    rows.collect()
}

/// The lanes of a program of the user's: its output, and its connections.
fn program_lanes(program: &ProgramRun) -> Vec<Value> {
    let lanes = 0..program
        .traffic
        .lanes()
        .into_iter()
        .max()
        .filter(|_| !program.traffic.commands.is_empty())
        .map_or(0, |last| last + 1);
    let lanes = lanes.map(|lane| json!({ "name": lane_name(program, lane), "group": program.machine }));
    let output = json!({ "name": program.machine, "group": program.machine, "prints": true });
    (!program.output.is_empty()).then_some(output).into_iter().chain(lanes).collect()
}

fn lane_name(program: &ProgramRun, lane: usize) -> String {
    format!("{} {}", program.machine, lane + 1)
}

fn numbers(ids: &[OpId]) -> Vec<u64> {
    ids.iter().map(|id| id.0).collect()
}
