//! How long each program was not served: by a shard, or by another program. Failed connections count, as do
//! errors that say that a node cannot serve, replies that are late or missing, and HTTP statuses from 500 on.
//!
//! A **service** is a set of machines that can serve in each other's place. A **lane** holds one program's
//! attempts at one service. Lanes are judged separately, so that a healthy shard does not hide another's
//! outage. For the same reason, a thread or loop that fails to the end gets a lane of its own.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::Seconds;
use squall_sim::{Action, Answer, Outcome};

use super::calls::{Calls, add_operation, grouped};
use super::findings::{Anomaly, Findings, Step, counted};
use crate::observed_run::ObservedProgram;
use crate::outage::{Outage, Outages};
use crate::traffic::activity::REPETITIONS_MIN;
use crate::traffic::routines::routine_name;
use crate::traffic::{Access, Command, HTTP, shown};

const CONCLUSION: &str = "Unless an error says otherwise, time beyond the fault or the failover is the \
    client's own: its timeouts, its backoff, or a connection that it kept.";
const READONLY_CONCLUSION: &str = "A client that gets READONLY has kept its connection to a former primary. It has \
    to reconnect on that error, as ioredis does with `reconnectOnError`, or the node has to close its connections.";
/// A service may get the error that fails a request this long before its response arrives.
const RESPONSE_DELAY_MAX: Nanos = Nanos::from_secs(1);
/// The prefixes of the errors with which a working server rejects a wrong request. They are not an outage.
const ANSWERS: [&str; 6] = ["ERR", "WRONGTYPE", "BUSYGROUP", "BUSYKEY", "NOGROUP", "NOPROTO"];
/// A program that closes a connection sooner has not waited for the reply.
const TIMEOUT_MIN: Nanos = Nanos::from_millis(50);
/// An outage is unended if attempts still fail this long after its beginning, and after the last fault or
/// failover.
const UNENDED_FROM: Nanos = Nanos::from_secs(3);
/// An outage is explained only if it is this much longer than those already explained for the program. That
/// leaves out short ones, and keeps one outage from being explained under several measures.
const EXPLAINED_FROM: Nanos = Nanos::from_secs(1);
/// A program ignores redirections if it has left them unheeded at this many times after all trouble. Fewer may
/// only have come just before its end.
const UNHEEDED_TIMES_MIN: usize = 3;

/// A command, a dial or an HTTP request, with the time for which the program waited for it.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    peer: &'a str,
    from: Mono,
    to: Mono,
    is_served: bool,
    access: Access,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A command, with its position.
    Command(usize),
    /// An attempt to connect, with the port.
    Dial(u16),
    /// An HTTP request, with the status of its response if there was one.
    Http(Option<u16>),
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let services = services(calls);
    let has_run_to_its_end = !calls.record.was_aborted;
    for (number, program) in calls.record.programs.iter().enumerate() {
        let failed = program
            .traffic
            .failed_dials
            .iter()
            .filter(|dial| !dial.was_only_slow && dial.begun >= calls.record.begin);
        // A dial that had only just begun when the program ended has not failed.
        findings.count(
            number,
            "failed-connections",
            failed.filter(|dial| dial.begun + TIMEOUT_MIN < program.ended || dial.ended.is_some()).count(),
        );
        let mut attempts = attempts(program, calls.calm());
        attempts.sort_by_key(|attempt| attempt.from);
        findings.programs[number].never_served = never_served(calls, number, &attempts);
        attempts.retain(|attempt| attempt.to >= calls.record.begin && services.contains_key(attempt.peer));
        let mut lanes = Vec::from_iter(grouped(attempts, |attempt| &services[attempt.peer]).into_values());
        let hidden = Vec::from_iter(lanes.iter().flat_map(|lane| hidden_lanes(calls, program, lane)));
        lanes.extend(hidden);
        let mut longest_explained = Nanos::ZERO;
        let mut has_unended = false;
        for (measure, what, only_writes) in
            [("longest-outage", "was not served", false), ("longest-write-outage", "could not write", true)]
        {
            let outages: Vec<_> = lanes.iter().filter_map(|lane| outage(lane, only_writes)).collect();
            let last = outages.iter().find_map(|(_, lane)| Some((unended(calls, lane)?, lane)));
            if let Some((last, lane)) = last.filter(|_| !has_unended && has_run_to_its_end) {
                longest_explained = longest_explained.max(last.length());
                has_unended = true;
                findings.count(number, "unended-outages", 1);
                findings.report(explain(calls, number, ["unended-outages", what], &last, lane));
            }
            let Some((outage, lane)) = outages.iter().max_by_key(|(outage, _)| outage.length()) else {
                continue;
            };
            findings.longest(number, measure, outage.length());
            if outage.length() >= longest_explained + EXPLAINED_FROM {
                longest_explained = outage.length();
                findings.report(explain(calls, number, [measure, what], outage, lane));
            }
        }
    }
}

/// The parts of a service's lane that fail to the end, while other work of the program is served:
///
/// - the open requests of one connection, as of a thread without a timeout;
/// - the last requests of one loop, if they all go to a former primary or get no reply.
///
/// A program that ends by itself has evidently not waited for such requests.
fn hidden_lanes<'a>(
    calls: &Calls<'_>,
    program: &ObservedProgram<'_>,
    lane: &[Attempt<'a>],
) -> Vec<Vec<Attempt<'a>>> {
    if !program.is_background || unended(calls, lane).is_some() {
        return Vec::new();
    }
    let traffic = program.traffic;
    let mut by_connection: BTreeMap<usize, Vec<Attempt<'a>>> = BTreeMap::new();
    let mut by_loop: BTreeMap<Vec<u8>, Vec<Attempt<'a>>> = BTreeMap::new();
    for attempt in lane {
        let Kind::Command(position) = attempt.kind else { continue };
        let command = &traffic.commands[position];
        if !attempt.is_served && traffic.is_open_request(command, program.ended) {
            by_connection.entry(command.connection).or_default().push(*attempt);
        }
        let name = routine_name(command).filter(|_| command.access.uses_keys_or_channels());
        let Some(name) = name else { continue };
        // Other errors may be the program's own, as when a script rejects a request.
        let is_misdirected =
            command.answered.is_none() || command.error().is_some_and(|error| error.contains("READONLY"));
        if !attempt.is_served && is_misdirected {
            by_loop.entry(name).or_default().push(*attempt);
        } else {
            by_loop.remove(&name);
        }
    }
    // A command that has failed for some seconds, and was then given up, is no loop that still runs.
    let is_running = |failures: &Vec<Attempt<'_>>| {
        failures.len() >= REPETITIONS_MIN
            && failures.last().is_some_and(|last| program.ended.since(last.to) < UNENDED_FROM)
    };
    let parts = by_connection.into_values().chain(by_loop.into_values().filter(is_running));
    parts.filter(|part| unended(calls, part).is_some()).collect()
}

/// The failure message for a background program that has tried the nodes and was never served, as with a
/// wrong address or password. Such a program has not been tested. Its first attempt must have failed before
/// the first fault, since otherwise the fault may be the cause. A foreground program is exempt, because its
/// own exit status tells whether it has worked.
fn never_served(calls: &Calls<'_>, number: usize, attempts: &[Attempt<'_>]) -> Option<String> {
    let record = calls.record;
    let nodes = &calls.scenario.nodes;
    let mut at_nodes = attempts.iter().filter(|it| nodes.iter().any(|node| node.get_ref().name == it.peer));
    if !record.programs[number].is_background || at_nodes.clone().any(|attempt| attempt.is_served) {
        return None;
    }
    let first = at_nodes.next().filter(|it| record.first_fault.is_none_or(|fault| it.to < fault))?;
    Some(format!(
        "no node has ever served {}: {}",
        calls.machine(number),
        step(calls, number, first, "").text
    ))
}

/// The outage after the last served attempt of a lane, if it has outlasted all trouble by [`UNENDED_FROM`].
fn unended(calls: &Calls<'_>, lane: &[Attempt<'_>]) -> Option<Outage> {
    let failed = lane.rsplit(|attempt| attempt.is_served).next()?;
    let from = failed.first()?.from;
    let to = failed.iter().map(|attempt| attempt.to).max()?;
    (to.since(from.max(calls.calm())) >= UNENDED_FROM).then(|| Outage { from, to, ..Outage::default() })
}

/// For each machine other than sentinels, a name that it shares with those that can serve in its place.
fn services(calls: &Calls<'_>) -> BTreeMap<String, String> {
    let scenario = calls.scenario;
    let is_split = scenario.has_independent_primaries();
    let nodes = scenario.nodes.iter().map(|node| &node.get_ref().name);
    let mut services: BTreeMap<_, _> = nodes
        .map(|node| (node.clone(), if is_split { scenario.replica_set_of(node) } else { "" }.to_owned()))
        .collect();
    let has_proxy = calls.record.datasets.values().any(|node| node.proxy_port > 0);
    // A proxy serves the keys of all shards, and a managed cluster assigns its nodes itself. In both cases, a
    // node's name does not tell the shard.
    if let Some(spec) = scenario.cluster.filter(|_| !has_proxy && !scenario.is_managed()) {
        services.extend(
            spec.member_names().into_iter().zip((0..spec.primaries).map(|shard| shard.to_string()).cycle()),
        );
    }
    services.extend(scenario.program_machines().map(|(machine, spec)| (machine, spec.name.clone())));
    services
}

/// The attempts other than commands.
fn dials_and_requests<'a>(program: &ObservedProgram<'a>) -> Vec<Attempt<'a>> {
    let mut attempts = Vec::new();
    let mut add = |peer, (from, to), is_served, kind| {
        attempts.push(Attempt { peer, from, to, is_served, access: Access::None, kind });
    };
    for dial in &program.traffic.failed_dials {
        add(&dial.peer, (dial.begun, dial.ended.unwrap_or(dial.begun)), false, Kind::Dial(dial.port));
    }
    for link in program.traffic.connections.iter().filter(|it| it.unreadable.is_some()) {
        for &(at, status) in &link.statuses {
            add(&link.peer, (at, at), status < 500, Kind::Http(Some(status)));
        }
        let end = link.broken.or(link.closed).filter(|end| *end < program.ended);
        if link.unreadable != Some(HTTP) {
            // The replies of other protocols cannot be read, so an established connection counts as served.
            add(&link.peer, (link.opened, link.opened), true, Kind::Dial(link.port));
        } else if let Some(end) = end.filter(|_| link.statuses.is_empty()) {
            add(&link.peer, (link.opened, end), false, Kind::Http(None));
        }
    }
    attempts
}

fn is_redirected(command: &Command) -> bool {
    command.error().is_some_and(|error| error.starts_with("MOVED") || error.starts_with("ASK"))
}

/// The positions of the commands whose redirections the program ignores, as a client does that never refreshes
/// its map of the slots. No later command with their key has fared differently.
fn ignored_redirections(program: &ObservedProgram<'_>, calm: Mono) -> BTreeSet<usize> {
    let mut followed_keys = BTreeSet::new();
    let mut ignored = BTreeSet::new();
    let mut late_times = BTreeSet::new();
    for (position, command) in program.traffic.commands.iter().enumerate().rev() {
        let Some(key) = command.keys.first().filter(|_| command.answered.is_some()) else { continue };
        if !is_redirected(command) {
            followed_keys.insert(key);
        } else if !followed_keys.contains(key) {
            ignored.insert(position);
            if command.sent > calm {
                late_times.insert(command.sent);
            }
        }
    }
    if late_times.len() < UNHEEDED_TIMES_MIN {
        ignored.clear();
    }
    ignored
}

/// All attempts of a program that show whether it was served. `calm` is the end of the last fault or failover.
fn attempts<'a>(program: &ObservedProgram<'a>, calm: Mono) -> Vec<Attempt<'a>> {
    let traffic = program.traffic;
    let ignored = ignored_redirections(program, calm);
    let mut attempts = dials_and_requests(program);
    for (position, command) in traffic.commands.iter().enumerate() {
        let link = &traffic.connections[command.connection];
        let mut add = |from: Mono, to: Mono, is_served| {
            attempts.push(Attempt {
                peer: &link.peer,
                from: from.min(to),
                to,
                is_served,
                access: command.access,
                kind: Kind::Command(position),
            });
        };
        // A redirection that is followed neither begins nor ends an outage, but one that never arrives is a
        // missing reply. On an unreadable connection, a reply may have arrived without being recorded.
        let says_nothing = match command.answered {
            Some(_) if ignored.contains(&position) => false,
            Some(_) => is_redirected(command) || command.is_routine_error(),
            None => link.unreadable.is_some(),
        };
        if says_nothing {
            continue;
        }
        let mut due = Some(command.sent);
        if command.blocks_for.is_some()
            && let Some(arrived) = command.arrived.or((!link.is_tapped).then_some(command.sent))
        {
            // Waiting for data at a node that works is being served.
            if !is_refusal(command) && command.replied.is_none_or(|at| at > arrived) {
                add(command.sent, arrived, true);
            }
            // A command that has blocked is late only from its timeout, its reply or the end of its
            // connection. Otherwise the wait at an empty queue would count as an outage.
            if command.replied != Some(arrived) {
                due = [command.due(), command.replied, link.peer_closed, link.broken]
                    .into_iter()
                    .flatten()
                    .min();
            }
        }
        let end = traffic.abandoned(command).or(traffic.full_since).unwrap_or(program.ended);
        match (command.answered, due) {
            (Some(at), _) => add(due.unwrap_or(at), at, !is_refusal(command)),
            (None, Some(due)) if link.broken.is_some() || end.since(due) >= TIMEOUT_MIN => {
                add(due, end, false)
            }
            (None, _) => {}
        }
    }
    attempts
}

/// Whether the reply says that the node cannot serve. READONLY is looked for anywhere in the text, because
/// the error of a script may wrap it.
fn is_refusal(command: &Command) -> bool {
    command.error().is_some_and(|error| {
        error.contains("READONLY")
            || error.starts_with("ERR max number of clients")
            || !ANSWERS.iter().any(|start| error.starts_with(start))
    })
}

/// The longest outage of a lane, and the attempts that count for it.
///
/// A handshake or PING does not count if the real work before or after it fails. Otherwise a long outage
/// would be split into short ones:
///
/// 1. A write gets READONLY from a former primary.
/// 2. The client reconnects to the same node, and its handshake succeeds.
/// 3. The next write gets READONLY again.
fn outage<'a>(lane: &[Attempt<'a>], only_writes: bool) -> Option<(Outage, Vec<Attempt<'a>>)> {
    let is_work = |attempt: &Attempt<'_>| match attempt.access {
        Access::Write | Access::Script => true,
        Access::Read | Access::Publish | Access::Subscribe | Access::OtherPubSub => !only_writes,
        Access::Support | Access::None => false,
    };
    let work_served: Vec<bool> =
        lane.iter().filter(|it| is_work(it)).map(|attempt| attempt.is_served).collect();
    if only_writes && work_served.is_empty() {
        return None;
    }
    let mut work_seen = 0_usize;
    let mut counted = Vec::new();
    let mut history = Vec::new();
    for attempt in lane {
        // The window holds the last work before this attempt and the next work from it on.
        let is_next_to_failed_work =
            work_served[work_seen.saturating_sub(1)..work_served.len().min(work_seen + 1)].contains(&false);
        work_seen += usize::from(is_work(attempt));
        if is_work(attempt) || !attempt.is_served || !is_next_to_failed_work {
            let outcome =
                if attempt.is_served { Outcome::Done(Answer::Acknowledged) } else { Outcome::Pending };
            add_operation(
                &mut history,
                String::new(),
                Action::Change,
                (attempt.from, Some(attempt.to)),
                outcome,
            );
            counted.push(*attempt);
        }
    }
    let last = counted.iter().map(|attempt| attempt.to).max()?;
    Some((Outages::of(history.iter(), |_| (), |_| last).longest?, counted))
}

fn step(calls: &Calls<'_>, program: usize, attempt: &Attempt<'_>, remark: &str) -> Step {
    let Attempt { peer, from, .. } = *attempt;
    let text = match attempt.kind {
        Kind::Command(position) => return Step { at: from, ..calls.step_at(program, position, remark) },
        Kind::Dial(port) if attempt.is_served => format!("connects to {peer}:{port}"),
        Kind::Dial(port) => format!("cannot connect to {peer}:{port}"),
        Kind::Http(Some(status)) => format!("gets HTTP {status} from {peer}"),
        Kind::Http(None) => format!("gets no response from {peer}"),
    };
    Step::event(from, calls.machine(program), text)
}

/// The last failure at a node behind these failed HTTP requests, and the number of the program that had it. That is the
/// service which got the requests, or one that it talks to, as a reverse proxy does.
fn failure_behind<'a>(calls: &Calls<'a>, failed: &[&Attempt<'_>]) -> Option<(usize, Attempt<'a>)> {
    let requests = || failed.iter().filter(|attempt| matches!(attempt.kind, Kind::Http(_)));
    let (first, last) = (requests().next()?, requests().next_back()?);
    let programs = &calls.record.programs;
    let number_of = |machine: &str| programs.iter().position(|program| program.machine == machine);
    let mut services = vec![number_of(last.peer)?];
    let mut next = 0;
    while let Some(&number) = services.get(next) {
        next += 1;
        let service = &programs[number];
        let is_cause = |attempt: &Attempt<'_>| {
            calls.scenario.nodes.iter().any(|node| node.get_ref().name == attempt.peer)
                && (!attempt.is_served || error_code(calls, number, attempt).is_some())
                && attempt.from <= last.to
                && attempt.to + RESPONSE_DELAY_MAX >= first.from
        };
        let causes = attempts(service, calls.calm()).into_iter().filter(is_cause);
        if let Some(cause) = causes.max_by_key(|attempt| attempt.from) {
            return Some((number, cause));
        }
        for other in service.traffic.connections.iter().filter_map(|link| number_of(&link.peer)) {
            if !services.contains(&other) {
                services.push(other);
            }
        }
    }
    None
}

/// The first word of the error that the program has got for an attempt. The error of a script may wrap READONLY.
fn error_code(calls: &Calls<'_>, program: usize, attempt: &Attempt<'_>) -> Option<String> {
    let Kind::Command(position) = attempt.kind else { return None };
    let command = &calls.traffic(program).commands[position];
    let error = command.answered.and(command.error())?;
    let code = if error.contains("READONLY") { "READONLY" } else { error.split(' ').next()? };
    Some(shown(code.as_bytes()))
}

fn explain(
    calls: &Calls<'_>,
    program: usize,
    [measure, what]: [&'static str; 2],
    outage: &Outage,
    lane: &[Attempt<'_>],
) -> Anomaly {
    let machine = calls.machine(program);
    let during = || lane.iter().filter(|attempt| (outage.from..=outage.to).contains(&attempt.from));
    let failed = || during().filter(|attempt| !attempt.is_served);
    let end = during().find(|attempt| attempt.is_served && attempt.to == outage.to);
    let step = |attempt, remark: &str| step(calls, program, attempt, remark);
    let position = |attempt: &Attempt<'_>| {
        if let Kind::Command(position) = attempt.kind { Some(position) } else { None }
    };
    let mut steps: Vec<Step> =
        failed().take(1).chain(failed().next_back()).map(|attempt| step(attempt, "")).collect();
    steps.extend(end.map(|attempt| step(attempt, &format!("served at {}", calls.time(outage.to)))));
    steps.extend(during().next().and_then(|first| calls.cause(outage.from, &[first.peer, machine])));
    let dials = failed().filter(|attempt| matches!(attempt.kind, Kind::Dial(_))).count();
    let counts = [(dials, "refused or failed connection"), (failed().count() - dials, "failed request")];
    let counts: Vec<String> = counts
        .iter()
        .filter(|it| it.0 > 0)
        .map(|(count, noun)| format!(", {}", counted(*count, noun)))
        .collect();
    let ending = if end.is_some() { "" } else { ", up to its last attempt" };
    let mut code = failed().rev().find_map(|attempt| error_code(calls, program, attempt));
    let mut error = code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default();
    if let Some((service, cause)) = failure_behind(calls, &Vec::from_iter(failed())) {
        code = error_code(calls, service, &cause);
        let what = match (&code, cause.kind) {
            (Some(code), _) => format!("got {code} from"),
            (None, Kind::Dial(_)) => "could not connect to".to_owned(),
            (None, _) => "got no reply from".to_owned(),
        };
        error = format!(" ({} {what} {})", calls.machine(service), cause.peer);
        steps.push(self::step(calls, service, &cause, ""));
    }
    let conclusion = if code.as_deref() == Some("READONLY") { READONLY_CONCLUSION } else { CONCLUSION };
    let title = format!(
        "{machine} {what} for {} from {} on{ending}{}{error}",
        Seconds(outage.length()),
        calls.time(outage.from),
        counts.concat().replacen(',', ":", 1)
    );
    let operations =
        failed().chain(end).filter_map(|attempt| Some(calls.id(program, position(attempt)?))).collect();
    Anomaly { measure, program, title, steps, conclusion, operations }
}
