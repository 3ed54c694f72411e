//! What a run has not tested, and whether it has tested anything at all.

use std::collections::BTreeMap;

use squall_analysis::traffic::{Command, HTTP};
use squall_clock::Mono;
use squall_runner::measures::{Measures, measure_by_name};
use squall_runner::run::program::{ProgramEnd, ProgramRun};
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::{Order, Scenario};

use super::ignored_settings::ignored_settings;
use super::unmet_faults::UnmetFaults;

/// The lowest statuses of HTTP that blame the request, and the server.
const FIRST_CLIENT_ERROR: u16 = 400;
const FIRST_SERVER_ERROR: u16 = 500;
/// A program may try a command once or twice to learn something, as with an XGROUP CREATE of an existing group.
const REFUSALS_MIN: usize = 3;

/// Why a run without any failure is no pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NothingTested {
    /// The scenario has nodes, but none of them has served a program.
    NoTraffic,
    /// The load got nothing but errors of HTTP, or no response.
    EveryRequestFailed,
    /// No operation has met a fault that the scenario is about.
    UnmetFault,
    /// The run has ended before the turn of an order that is sent only once.
    UnsentOrders,
    /// The checkers could not judge enough of what the verdict depends on.
    TooLittleJudged,
    /// The nodes have not recovered, and the server of `never_worse_than` could not show whether its own do.
    NotCompared,
}

impl NothingTested {
    /// The value of `inconclusive` in JSON.
    pub fn name(self) -> &'static str {
        match self {
            NothingTested::NoTraffic => "no-traffic",
            NothingTested::EveryRequestFailed => "every-request-failed",
            NothingTested::UnmetFault => "unmet-fault",
            NothingTested::UnsentOrders => "unsent-orders",
            NothingTested::TooLittleJudged => "too-little-judged",
            NothingTested::NotCompared => "not-compared",
        }
    }
}

/// The HTTP requests of the load. That is every program which neither talks to a node, nor accepts connections, nor
/// only prepares the start of the others.
#[derive(Default)]
struct Requests {
    /// The number of responses with each status.
    statuses: BTreeMap<u16, usize>,
    /// The connections that failed, or ended without a response.
    unanswered: usize,
    /// When the first request was answered or had failed.
    first_result: Option<Mono>,
    /// Whether the load also speaks a protocol whose failures cannot be seen.
    has_other_protocol: bool,
}

impl Requests {
    fn of(scenario: &Scenario, record: &RunRecord) -> Requests {
        let mut requests = Requests::default();
        for program in &record.programs {
            let traffic = &program.traffic;
            let talks_to_a_node = traffic.connections.iter().any(|it| is_node(scenario, &it.peer));
            if talks_to_a_node || traffic.accepted > 0 || scenario.is_setup(&program.machine) {
                continue;
            }
            for connection in &traffic.connections {
                if connection.unreadable != Some(HTTP) {
                    requests.has_other_protocol = true;
                    continue;
                }
                for &(at, status) in &connection.statuses {
                    *requests.statuses.entry(status).or_default() += 1;
                    requests.note_result(at);
                }
                // A request that was still under way when its program ended has not failed.
                let end = connection.broken.or(connection.closed).filter(|end| *end < program.ended);
                if let Some(end) = end.filter(|_| connection.statuses.is_empty()) {
                    requests.unanswered += 1;
                    requests.note_result(end);
                }
            }
            for dial in traffic.failed_dials.iter().filter(|dial| !dial.was_only_slow) {
                let is_to_a_program = record.programs.iter().any(|other| other.machine == dial.peer);
                if let Some(end) = dial.ended.filter(|_| is_to_a_program) {
                    requests.unanswered += 1;
                    requests.note_result(end);
                }
            }
        }
        requests
    }

    fn note_result(&mut self, at: Mono) {
        self.first_result = Some(self.first_result.map_or(at, |first| first.min(at)));
    }

    /// Whether there were requests, and none of them got a status below `status`.
    fn have_all_failed_from(&self, status: u16) -> bool {
        self.first_result.is_some()
            && !self.has_other_protocol
            && self.statuses.keys().all(|it| *it >= status)
    }

    /// The results in words: `12 × HTTP 500, 1 × no response`.
    fn describe(&self) -> String {
        let mut parts: Vec<String> =
            self.statuses.iter().map(|(status, count)| format!("{count} × HTTP {status}")).collect();
        if self.unanswered > 0 {
            parts.push(format!("{} × no response", self.unanswered));
        }
        parts.join(", ")
    }
}

fn is_node(scenario: &Scenario, machine: &str) -> bool {
    scenario.nodes.iter().any(|node| node.get_ref().name == machine)
}

/// Whether a node has done any work for the program. A handshake while the program starts is no work.
fn has_reached_a_node(scenario: &Scenario, record: &RunRecord, program: &ProgramRun) -> bool {
    let connections = &program.traffic.connections;
    let is_work = |command: &Command| {
        is_node(scenario, &connections[command.connection].peer)
            && command.error().is_none()
            && (command.access.uses_keys_or_channels() || command.sent >= record.begin)
    };
    // Traffic that cannot be read may have been work. It is reported as not judged, and not as missing.
    let is_unreadable = connections.iter().any(|it| it.unreadable.is_some() && is_node(scenario, &it.peer));
    is_unreadable || program.traffic.commands.iter().any(is_work)
}

/// Whether some program has sent more than handshakes and PINGs, or may have in traffic that cannot be read.
fn has_accessed_data(scenario: &Scenario, record: &RunRecord) -> bool {
    let mut programs = record.programs.iter().filter(|program| !scenario.is_setup(&program.machine));
    scenario.nodes.is_empty()
        || programs.any(|ProgramRun { traffic, .. }| {
            traffic.commands.iter().any(|command| command.access.uses_keys_or_channels())
                || traffic.connections.iter().any(|it| it.unreadable.is_some() && is_node(scenario, &it.peer))
        })
}

/// The commands that a program has sent several times, and that a node has never executed. Each comes with its first error.
fn refused_commands(program: &ProgramRun) -> Vec<(&'static str, &str)> {
    let mut errors: BTreeMap<&'static str, Vec<&str>> = BTreeMap::new();
    let commands = program.traffic.commands.iter().filter(|command| command.access.uses_keys_or_channels());
    for command in commands.clone().filter(|command| !command.is_routine_error()) {
        if let Some(error) = command.error() {
            errors.entry(command.name).or_default().push(error);
        }
    }
    for command in commands.filter(|command| command.result().is_some()) {
        errors.remove(command.name);
    }
    let refused = errors.into_iter().filter(|(_, errors)| errors.len() >= REFUSALS_MIN);
    refused.map(|(name, errors)| (name, errors[0])).collect()
}

/// Whether the scenario is about something other than what its programs do with the nodes.
fn has_another_subject(scenario: &Scenario, record: &RunRecord) -> bool {
    let bounds_the_nodes = scenario.expectations.iter().any(|expectation| {
        measure_by_name(&expectation.get_ref().measure).is_some_and(|measure| !measure.covers_programs)
    });
    if bounds_the_nodes || !scenario.covers.is_empty() || !scenario.backups.is_empty() {
        return true;
    }
    // A program that ends is a test with assertions of its own. Only a fault shows that it was meant to use the nodes.
    let has_test = record.programs.iter().any(|it| !it.is_background && !scenario.is_setup(&it.machine));
    if has_test && record.first_trouble().is_none() {
        return true;
    }
    // An author who aims a fault at a program tests that program. A drawn fault shows no such intent.
    let mut hit_machines = record.injected_faults.iter().flat_map(|fault| &fault.machines);
    let hits_a_program = hit_machines.any(|hit| record.programs.iter().any(|it| it.machine == *hit));
    hits_a_program && !scenario.options.contains("--random-faults")
}

/// Why the run has tested nothing, if that is so, and the same in words.
pub(super) fn nothing_tested(scenario: &Scenario, record: &RunRecord) -> Option<(NothingTested, String)> {
    // A file with only servers passes if they recover, unless it is strict.
    let has_only_servers = scenario.programs.is_empty() && scenario.clients.is_empty();
    if scenario.is_strict() && has_only_servers && !has_another_subject(scenario, record) {
        return Some((
            NothingTested::NoTraffic,
            "no traffic reached Redis; add clients or a program".to_owned(),
        ));
    }
    // Simulated clients test the nodes, whatever the programs do. Beside real processes, not all traffic is seen.
    let is_simulated = record.programs.iter().any(|program| !program.traffic.starts.is_empty());
    if !is_simulated || !scenario.clients.is_empty() {
        return None;
    }
    let requests = Requests::of(scenario, record);
    // Requests that fail only from a fault on have tested that fault.
    let failed_before_the_faults = record.first_trouble().is_none_or(|at| requests.first_result < Some(at));
    // A 404 may be the right answer about a missing key. Without any access to data, it is a mistyped address.
    let lowest_failure =
        if has_accessed_data(scenario, record) { FIRST_SERVER_ERROR } else { FIRST_CLIENT_ERROR };
    if requests.have_all_failed_from(lowest_failure) && failed_before_the_faults {
        let text = format!("every request failed ({})", requests.describe());
        return Some((NothingTested::EveryRequestFailed, text));
    }
    let has_traffic = record
        .programs
        .iter()
        .any(|program| !scenario.is_setup(&program.machine) && has_reached_a_node(scenario, record, program));
    if scenario.nodes.is_empty() || has_traffic || has_another_subject(scenario, record) {
        return None;
    }
    let mut text = "no traffic reached Redis".to_owned();
    if requests.first_result.is_some() {
        text.push_str(&format!(" (the load got {})", requests.describe()));
    }
    text.push_str("; give the programs work that uses it, with a `load` or --exec");
    Some((NothingTested::NoTraffic, text))
}

/// Whether a program has failed before it could meet a fault, or without any work for a node. The figures of such a run
/// would be those of a set-up that lacks the program.
pub(super) fn has_false_start(scenario: &Scenario, record: &RunRecord) -> bool {
    let mut failed = record.programs.iter().filter(|program| program.end != ProgramEnd::Passed);
    failed.any(|program| {
        let is_early = record.first_trouble().is_some_and(|trouble| program.ended < trouble);
        let is_idle = program.traffic.connections.is_empty() && program.traffic.accepted == 0;
        is_early || is_idle || !has_accessed_data(scenario, record)
    })
}

/// Names the real servers and programs of a scenario with `cpu_speed`, since their work is not counted.
fn untimed_machines(scenario: &Scenario) -> Option<String> {
    let mut nodes = scenario.nodes.iter().map(|node| node.get_ref());
    let has_speed = scenario.cpu_speed.is_some() || nodes.any(|node| node.cpu_speed.is_some());
    let servers = scenario.real_servers().into_iter().map(|(name, _)| name);
    let names: Vec<String> = servers.chain(scenario.program_machines().map(|(name, _)| name)).collect();
    (has_speed && !names.is_empty()).then(|| {
        format!(
            "the computing time of {}: cpu_speed does not apply to real servers and programs",
            names.join(", ")
        )
    })
}

/// The parts of the set-up about which the run says nothing, each in a sentence.
pub(super) fn untested_parts(
    scenario: &Scenario,
    record: &RunRecord,
    measures: &Measures,
    unmet: Option<UnmetFaults>,
) -> Vec<String> {
    let unmet = unmet.map(|UnmetFaults { first, count, .. }| match count {
        1 => format!("a fault: {first}"),
        _ => format!("a fault: {first}; nor has any met {} more", count - 1),
    });
    let mut parts = Vec::from_iter(unmet.into_iter().chain(untimed_machines(scenario)));
    if !record.is_in_real_time {
        parts.extend(ignored_settings(scenario));
    }
    if scenario.is_managed() && record.parts.is_empty() {
        parts.push(
            "the steps of the cluster: their copies and moves are seen only in simulated nodes".to_owned(),
        );
    }
    if record.programs.is_empty() {
        let has_pipelines =
            scenario.operator.iter().any(|step| matches!(step.get_ref().order, Order::Pipeline { .. }));
        if scenario.clients.is_empty() && scenario.backups.is_empty() && !has_pipelines {
            parts.push("traffic: the scenario has no clients and no programs".to_owned());
        }
        return parts;
    }
    let has_traffic = record.programs.iter().any(|program| has_reached_a_node(scenario, record, program));
    if !has_traffic && !scenario.nodes.is_empty() {
        parts.push("the use of Redis: no node has done any work for a program".to_owned());
    }
    let requests = Requests::of(scenario, record);
    if requests.have_all_failed_from(FIRST_CLIENT_ERROR) {
        parts.push(format!("a request that succeeds: the load got {}", requests.describe()));
    }
    for program in &record.programs {
        for (name, error) in refused_commands(program) {
            let command = name.replace('|', " ").to_uppercase();
            parts.push(format!(
                "{command} of {}: it got nothing but errors, such as {error}",
                program.machine
            ));
        }
    }
    let has_replica = scenario.nodes.iter().any(|node| node.get_ref().replica_of.is_some())
        || scenario.cluster.is_some_and(|cluster| cluster.replicas > 0);
    if record.first_trouble().is_none() {
        parts.push("faults: the run had none; `squall hunt` draws some".to_owned());
    } else if has_replica && measures.get("promotions") == Amount::Count(0) {
        parts.push("a failover: no replica was promoted".to_owned());
    }
    for program in record.programs.iter().filter(|program| was_offline(scenario, record, program)) {
        parts.push(format!("{}: {OFFLINE}", program.machine));
    }
    parts
}

pub(super) const OFFLINE: &str =
    "it had no connection of its own during or after the faults, so they may not have tested it";

/// Whether the program had closed its last connection before the first fault.
pub(super) fn was_offline(scenario: &Scenario, record: &RunRecord, program: &ProgramRun) -> bool {
    let is_early =
        program.offline_since.zip(record.first_fault()).is_some_and(|(since, fault)| since < fault);
    is_early && !scenario.is_setup(&program.machine)
}
