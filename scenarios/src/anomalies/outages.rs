//! How long each program was not served: by a shard, or by another program. Failed connections count, as do errors
//! that say that a node cannot serve, and replies that are late or missing.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_sim::{Action, Answer, Outcome};

use super::calls::{Calls, add_operation, grouped};
use super::findings::{Anomaly, Findings, Step, counted};
use crate::measures::amount::Seconds;
use crate::measures::checked_run::{Outage, longest_outage};
use crate::run::program::ProgramRun;
use crate::traffic::{Access, Command};

const CONCLUSION: &str = "Time beyond the fault or the failover is the client's own: its timeouts, its \
    backoff, or a connection that it kept.";
/// Errors of a server that works.
const ANSWERS: [&str; 6] = ["ERR", "WRONGTYPE", "BUSYGROUP", "BUSYKEY", "NOGROUP", "NOPROTO"];
/// A program that closes a connection sooner has not waited for the reply.
const TIMEOUT_MIN: Nanos = Nanos::from_millis(50);
const TOLD_FROM: Nanos = Nanos::from_secs(1);

#[derive(Clone, Copy)]
struct Attempt<'a> {
    peer: &'a str,
    from: Mono,
    to: Mono,
    is_served: bool,
    access: Access,
    /// The position of the command; `None` for an attempt to connect.
    command: Option<usize>,
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let services = services(calls);
    for (number, program) in calls.record.programs.iter().enumerate() {
        let failed = program
            .traffic
            .failed_dials
            .iter()
            .filter(|dial| !dial.was_only_slow && dial.begun >= calls.record.begin);
        findings.count(
            number,
            "failed-connections",
            failed.filter(|dial| dial.begun + TIMEOUT_MIN < program.ended || dial.ended.is_some()).count(),
        );
        let mut attempts = attempts(program);
        attempts.retain(|attempt| attempt.to >= calls.record.begin && services.contains_key(attempt.peer));
        attempts.sort_by_key(|attempt| attempt.from);
        let lanes = grouped(attempts, |attempt| &services[attempt.peer]);
        let mut told = Nanos::ZERO;
        for (measure, what, only_writes) in
            [("longest-outage", "was not served", false), ("longest-write-outage", "could not write", true)]
        {
            let outages = lanes.values().filter_map(|lane| outage(lane, only_writes));
            let Some((outage, lane)) = outages.max_by_key(|(outage, _)| outage.length()) else { continue };
            findings.longest(number, measure, outage.length());
            if outage.length() >= told + TOLD_FROM {
                told = outage.length();
                findings.report(explain(calls, number, [measure, what], &outage, &lane));
            }
        }
    }
}

/// For each machine other than sentinels, a name that it shares with those that can serve in its place.
fn services(calls: &Calls<'_>) -> BTreeMap<String, String> {
    let (scenario, is_split) = (calls.scenario, calls.scenario.has_independent_primaries());
    let nodes = scenario.nodes.iter().map(|node| &node.get_ref().name);
    let mut services: BTreeMap<_, _> = nodes
        .map(|node| (node.clone(), if is_split { scenario.replica_set_of(node) } else { "" }.to_owned()))
        .collect();
    let has_proxy = calls.record.datasets.values().any(|node| node.proxy_port > 0);
    if let Some(spec) = scenario.cluster.filter(|_| !has_proxy && !scenario.is_managed()) {
        services.extend(
            spec.member_names().into_iter().zip((0..spec.primaries).map(|shard| shard.to_string()).cycle()),
        );
    }
    services.extend(scenario.program_machines().map(|(machine, spec)| (machine, spec.name.clone())));
    services
}

fn attempts(program: &ProgramRun) -> Vec<Attempt<'_>> {
    let traffic = &program.traffic;
    let dial = |peer, from, to, is_served| Attempt {
        peer,
        from,
        to,
        is_served,
        access: Access::None,
        command: None,
    };
    let failed = traffic
        .failed_dials
        .iter()
        .map(|it| dial(it.peer.as_str(), it.begun, it.ended.unwrap_or(it.begun), false));
    let unread = traffic.connections.iter().filter(|it| it.unreadable.is_some());
    let mut attempts: Vec<_> =
        failed.chain(unread.map(|it| dial(it.peer.as_str(), it.opened, it.opened, true))).collect();
    for (position, command) in traffic.commands.iter().enumerate() {
        let link = &traffic.connections[command.connection];
        let mut add = |from: Mono, to: Mono, is_served| {
            attempts.push(Attempt {
                peer: &link.peer,
                from: from.min(to),
                to,
                is_served,
                access: command.access,
                command: Some(position),
            });
        };
        let is_redirected =
            command.error().is_some_and(|error| error.starts_with("MOVED") || error.starts_with("ASK"));
        if is_redirected
            || command.is_routine_error()
            || command.answered.is_none() && link.unreadable.is_some()
        {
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

fn is_refusal(command: &Command) -> bool {
    command.error().is_some_and(|error| {
        error.contains("READONLY") || !ANSWERS.iter().any(|start| error.starts_with(start))
    })
}

/// The longest outage, and the attempts that count. A handshake or PING ends none while real work still fails.
fn outage<'a>(lane: &[Attempt<'a>], only_writes: bool) -> Option<(Outage, Vec<Attempt<'a>>)> {
    let is_work = |attempt: &Attempt<'_>| match attempt.access {
        Access::Write | Access::Script => true,
        Access::Read | Access::Channel => !only_writes,
        Access::None => false,
    };
    let work: Vec<bool> = lane.iter().filter(|it| is_work(it)).map(|attempt| attempt.is_served).collect();
    if only_writes && work.is_empty() {
        return None;
    }
    let (mut done, mut counted, mut history) = (0_usize, Vec::new(), Vec::new());
    for attempt in lane {
        let is_failing = work[done.saturating_sub(1)..work.len().min(done + 1)].contains(&false);
        done += usize::from(is_work(attempt));
        if is_work(attempt) || !attempt.is_served || !is_failing {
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
    Some((longest_outage(history.iter(), last)?, counted))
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
    let step = |attempt: &Attempt<'_>, remark: &str| match (attempt.command, attempt.is_served) {
        (Some(position), _) => Step { at: attempt.from, ..calls.step_at(program, position, remark) },
        (None, true) => Step::event(attempt.from, machine, format!("connects to {}", attempt.peer)),
        (None, false) => Step::event(attempt.from, machine, format!("cannot connect to {}", attempt.peer)),
    };
    let mut steps: Vec<Step> =
        failed().take(1).chain(failed().next_back()).map(|attempt| step(attempt, "")).collect();
    steps.extend(end.map(|attempt| step(attempt, &format!("served at {}", calls.time(outage.to)))));
    steps.extend(during().next().and_then(|first| calls.cause(outage.from, &[first.peer, machine])));
    let dials = failed().filter(|attempt| attempt.command.is_none()).count();
    let counts = [(dials, "refused or failed connection"), (failed().count() - dials, "failed command")];
    let counts: Vec<String> = counts
        .iter()
        .filter(|it| it.0 > 0)
        .map(|(count, noun)| format!(", {}", counted(*count, noun)))
        .collect();
    let ending = if end.is_some() { "" } else { ", nor ever again" };
    let title = format!(
        "{machine} {what} for {} from {} on{ending}{}",
        Seconds(outage.length()),
        calls.time(outage.from),
        counts.concat().replacen(',', ":", 1)
    );
    let operations =
        failed().chain(end).filter_map(|attempt| Some(calls.id(program, attempt.command?))).collect();
    Anomaly { measure, program, title, steps, conclusion: CONCLUSION, operations }
}
