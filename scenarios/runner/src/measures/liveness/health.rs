//! Compares what servers say of their health with what their clients get. The same rules hold for every set-up.
//!
//! - **A hidden outage**: clients have failed at a server for [`GRACE`] without being served anywhere, and all that time
//!   the server has reported neither an outage nor a limitation.
//! - **A false alarm**: a server has reported an outage for that long while it acknowledged writes and failed nobody, or
//!   it has reported any trouble for that long in calm time, in which no client failed.
//!
//! A server that is down or paused gives no samples, which no monitor takes for health.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_clock::{Mono, Nanos};
use squall_commands::Impact;
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, FailedAttempt, Fault, OpId, Operation};

use super::calm::{Disturbances, effects_of_faults};
use super::commands::may_block;
use super::periods::Periods;
use super::replies::workloads_by_client;
use crate::nodes::convergence::nodes_to_agree;
use crate::run::run_record::RunRecord;

/// The signals get this time to follow a change. A server takes 3 s to decide that a disk hangs, and may look only once
/// a second.
const GRACE: Nanos = Nanos::from_secs(5);
/// Requests that are further apart say nothing of the time between them.
const GAP_MAX: Nanos = Nanos::from_secs(2);
/// The errors with which a healthy server sends a client elsewhere, or asks it to try again while a slot moves.
/// EXECABORT may stand for any of them.
const REDIRECTIONS: [&str; 6] = ["MOVED", "ASK", "TRYAGAIN", "REDIRECT", "READONLY", "EXECABORT"];

/// The errors that a client gets from a healthy server by its own fault.
const CLIENT_ERRORS: [&str; 4] = ["NOAUTH", "NOPERM", "WRONGPASS", "WRONGTYPE"];

/// What the comparison has found in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signals {
    /// For each hidden outage, the operation with which it began.
    pub(crate) hidden_outages: Vec<OpId>,
    /// The outages under healthy signals that no server can have seen, or that may have been mere slowness.
    pub(crate) unjudged_outages: u64,
    pub(crate) false_alarms: u64,
    /// Each hidden outage and each false alarm in words.
    pub(crate) findings: Vec<String>,
}

/// The servers of which one has to report a failed attempt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Answerable<'a> {
    Server(&'a str),
    /// The server has passed on the answer of another one, or has left the request to another one.
    AnyServer,
}

/// A failed attempt of a client that was not served for [`GRACE`].
struct Failure<'a> {
    attempt: &'a FailedAttempt,
    /// The time in which the attempt proves that the server did not serve, if it proves that at all.
    proof: Option<Range<Mono>>,
}

pub(super) fn judge(scenario: &Scenario, record: &RunRecord, disturbances: Option<&Disturbances>) -> Signals {
    let findings = false_alarms(scenario, record, disturbances);
    let mut found = Signals { false_alarms: findings.len() as u64, findings, ..Signals::default() };
    for (answerable, failures) in failures_in_outages(scenario, record) {
        let healthy = healthy_times(scenario, record, answerable);
        let is_hidden = |outage: &Range<Mono>| healthy.longest_within(outage.clone()) >= GRACE;
        let proofs = failures.iter().filter_map(|it| it.proof.clone());
        let proven = Vec::from_iter(without_short_gaps(proofs).into_iter().filter(is_hidden));
        for outage in &proven {
            let begins_it =
                |it: &&Failure<'_>| it.proof.as_ref().is_some_and(|proof| proof.start == outage.start);
            let first = failures.iter().find(begins_it).map(|it| it.attempt);
            let Some(FailedAttempt { operation, node, reason, .. }) = first else { continue };
            found.hidden_outages.push(*operation);
            let who = if answerable == Answerable::AnyServer { "every server" } else { node };
            let when = in_words(record, outage);
            found
                .findings
                .push(format!("{who} seemed healthy while clients failed {when}, first at {node}: {reason}"));
        }
        let suspected = series(failures.iter().map(|it| it.attempt)).into_iter().filter(is_hidden).count();
        found.unjudged_outages += suspected.saturating_sub(proven.len()) as u64;
    }
    found
}

/// The failed attempts of clients that were served nowhere for [`GRACE`], by who has to report them.
fn failures_in_outages<'a>(
    scenario: &'a Scenario,
    record: &'a RunRecord,
) -> BTreeMap<Answerable<'a>, Vec<Failure<'a>>> {
    let workloads = workloads_by_client(scenario);
    // Reads and writes are kept apart, or served reads would hide that all writes fail.
    let requests_of = |operation: &'a Operation| (&operation.client, operation.action == Action::Read);
    let mut served: BTreeMap<_, Vec<Mono>> = BTreeMap::new();
    for operation in record.history.iter().filter(|operation| operation.is_served()) {
        served.entry(requests_of(operation)).or_default().extend(operation.completed);
    }
    served.values_mut().for_each(|times| times.sort_unstable());
    // An outage is known by its client's requests, and by how many of them were served before it.
    let mut outages: BTreeMap<_, Vec<&FailedAttempt>> = BTreeMap::new();
    for attempt in &record.failed_attempts {
        let Some(operation) = record.operation(attempt.operation) else { continue };
        let times = served.get(&requests_of(operation)).map_or(&[][..], Vec::as_slice);
        let served_before = times.partition_point(|at| *at < attempt.during.end);
        outages.entry((requests_of(operation), served_before)).or_default().push(attempt);
    }
    let slowness = slow_times(scenario, record);
    let mut failures: BTreeMap<_, Vec<Failure<'_>>> = BTreeMap::new();
    for (((client, _), _), attempts) in outages {
        let Some(workload) = workloads.get(client) else { continue };
        let is_long = series(attempts.iter().copied()).iter().any(|it| it.end.since(it.start) >= GRACE);
        if !is_long {
            continue;
        }
        let unreachable = network_faults_of(client, scenario, record);
        let may_wait = workload.wait.is_some() || may_block(&workload.preceded_by);
        let read_only_times = times_without_primary(scenario, &attempts);
        for attempt in attempts {
            let code = attempt.error_code();
            let is_redirection = code.is_some_and(|code| REDIRECTIONS.contains(&code));
            let answerable = match workload.proxy || is_redirection {
                true => Answerable::AnyServer,
                false => Answerable::Server(&attempt.node),
            };
            let during = || attempt.during.clone();
            let is_conclusive = match code {
                // Only a client that has got this answer from every server can tell that none takes writes.
                Some(code) if is_redirection => {
                    code == "READONLY" && read_only_times.touches(during()) && !unreachable.touches(during())
                }
                Some(code) => !CLIENT_ERRORS.contains(&code),
                None => !may_wait && !unreachable.touches(during()) && !slowness.touches(during()),
            };
            // A cluster's client may have tried nodes beyond a partition for seconds before it asked this one. The
            // error then tells only of the moment at which it came.
            let began = if unreachable.touches(during()) { attempt.during.end } else { attempt.during.start };
            let proof = is_conclusive.then_some(began..attempt.during.end);
            failures.entry(answerable).or_default().push(Failure { attempt, proof });
        }
    }
    failures
}

/// The times around which every node has answered READONLY to these attempts. Answers that lie far apart prove nothing, since
/// a node that is a replica now may have been the primary for most of the outage.
fn times_without_primary(scenario: &Scenario, attempts: &[&FailedAttempt]) -> Periods {
    let unproven_for = |node: &str| {
        let refusals = attempts.iter().filter(|it| it.node == node && it.error_code() == Some("READONLY"));
        let around =
            |it: &&FailedAttempt| Mono(it.during.start.0.saturating_sub(GAP_MAX.0))..it.during.end + GAP_MAX;
        Vec::from_iter(Periods::union(refusals.map(around)).complement().iter())
    };
    Periods::union(scenario.nodes.iter().flat_map(|node| unproven_for(&node.get_ref().name))).complement()
}

/// The periods that the attempts cover without a gap of more than [`GAP_MAX`].
fn series<'a>(attempts: impl Iterator<Item = &'a FailedAttempt>) -> Vec<Range<Mono>> {
    without_short_gaps(attempts.map(|attempt| attempt.during.clone()))
}

fn without_short_gaps(periods: impl Iterator<Item = Range<Mono>>) -> Vec<Range<Mono>> {
    let widened = Periods::union(periods.map(|period| period.start..period.end + GAP_MAX));
    widened.iter().map(|period| period.start..Mono(period.end.0 - GAP_MAX.0)).collect()
}

/// The times in which a monitor of these servers would have raised no alert.
fn healthy_times(scenario: &Scenario, record: &RunRecord, answerable: Answerable<'_>) -> Periods {
    let alerting_at = |node: &str| {
        let own = || record.health.iter().filter(move |period| period.node == node);
        let is_alert = |impact: Option<Impact>| impact >= Some(Impact::Limited);
        let alerts = own().filter(|period| is_alert(period.trouble.map(|trouble| trouble.impact)));
        let alerts = alerts.map(|period| period.during.clone());
        // Each period is extended to the next sample, so that a gap remains only where a sample is missing.
        let interval = scenario.observe.every.0;
        let sampled = Periods::union(own().map(|period| period.during.start..period.during.end + interval));
        Vec::from_iter(alerts.chain(sampled.complement().iter()))
    };
    let alerting = match answerable {
        Answerable::Server(node) => alerting_at(node),
        Answerable::AnyServer => {
            scenario.nodes.iter().flat_map(|it| alerting_at(&it.get_ref().name)).collect()
        }
    };
    Periods::union(alerting).complement()
}

/// The times in which a client may have failed to reach a server that was well.
fn network_faults_of(client: &str, scenario: &Scenario, record: &RunRecord) -> Periods {
    let hits_client = |fault: &Fault| {
        let (left, right) = fault.sides();
        let cuts_off_everybody = matches!(fault, Fault::Isolate { .. } | Fault::ChangeAddress { .. });
        // A machine without power tells nobody that its connections are gone.
        let leaves_dead_connections = matches!(fault, Fault::PowerLoss { .. });
        cuts_off_everybody
            || leaves_dead_connections
            || left.iter().chain(&right).any(|name| [client, "*"].contains(name))
    };
    // A cluster's client finds its silent connections one by one, so its last operation may do that after the recovery.
    let silences_client = |fault: &Fault| {
        scenario.cluster.is_some() && matches!(fault, Fault::Blackhole { .. }) && hits_client(fault)
    };
    let silences = effects_of_faults(record, silences_client).map(|period| period.start..Mono(u64::MAX));
    Periods::union(effects_of_faults(record, hits_client).chain(silences))
}

/// The times in which a server that made progress may have answered later than a client's timeout.
fn slow_times(scenario: &Scenario, record: &RunRecord) -> Periods {
    if super::calm::has_lossy_links(scenario) {
        return Periods::union([Mono(0)..Mono(u64::MAX)]);
    }
    let slows_down = |fault: &Fault| match fault {
        Fault::Disk { state, .. } => {
            state.latency.or(state.sync_latency).is_some() || state.bandwidth.is_some()
        }
        _ => matches!(fault, Fault::Link { .. } | Fault::CpuStall { .. }),
    };
    let faults = effects_of_faults(record, slows_down);
    /// A shorter computation makes no client time out.
    const STALL_MIN: Nanos = Nanos::from_millis(50);
    let busy = Periods::union(record.computing_periods().cloned());
    Periods::union(faults.chain(busy.iter().filter(|period| period.end.since(period.start) >= STALL_MIN)))
}

fn false_alarms(scenario: &Scenario, record: &RunRecord, disturbances: Option<&Disturbances>) -> Vec<String> {
    let failures_at = |node: Option<&str>| {
        let attempts = record.failed_attempts.iter().filter(|it| node.is_none_or(|node| it.node == node));
        Vec::from_iter(attempts.map(|attempt| attempt.during.clone()))
    };
    // The times in which some of these operations were served every few seconds, and nothing spoke against health.
    let serving_times = |operations: &mut dyn Iterator<Item = &Operation>, doubts: Vec<Range<Mono>>| {
        let replies = operations.filter(|it| it.is_acknowledged()).filter_map(|it| it.completed);
        let serving = Periods::union(without_short_gaps(replies.map(|at| at..at)));
        Periods::union(serving.complement().iter().chain(doubts)).complement()
    };
    let members = nodes_to_agree(scenario);
    let mut alarms = Vec::new();
    for period in record.health.iter().filter(|it| it.during.end.since(it.during.start) >= GRACE) {
        let Some(trouble) = period.trouble else { continue };
        let lasts_in = |times: Periods| times.longest_within(period.during.clone()) >= GRACE;
        let is_own_write = |it: &&Operation| {
            it.node == period.node && it.is_write() && !record.proxy_clients.contains(&it.client)
        };
        let own_writes = &mut record.history.iter().filter(is_own_write);
        let is_contradicted = trouble.impact == Impact::Outage
            && lasts_in(serving_times(own_writes, failures_at(Some(&period.node))));
        // A node that has been removed, or has returned empty and knows no other node, is rightly unhealthy in calm time.
        let state = record.samples.iter().rfind(|it| it.node == period.node && it.at <= period.during.end);
        let view = state.and_then(|sample| sample.state.view.as_ref());
        let is_alone = view.is_some_and(|view| view.members.len() == 1 && members.len() > 1);
        let is_causeless = members.contains(&period.node)
            && !is_alone
            && disturbances.is_some_and(|disturbances| {
                let doubts = disturbances.all.iter().chain(failures_at(None)).collect();
                lasts_in(serving_times(&mut record.history.iter(), doubts))
            });
        if is_contradicted || is_causeless {
            let when = in_words(record, &period.during);
            alarms.push(format!(
                "{} said {when}, although clients were served: {}",
                period.node, trouble.cause
            ));
        }
    }
    alarms
}

fn in_words(record: &RunRecord, period: &Range<Mono>) -> String {
    let seconds = |at: Mono| at.since(record.begin).as_millis() as f64 / 1_000.0;
    format!("from {:.1} s to {:.1} s", seconds(period.start), seconds(period.end))
}
