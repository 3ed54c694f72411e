//! The times in which a set-up owes its clients nothing: faults, orders and long stalls, and the recovery from each.
//! All other time is calm.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::backups::BackupJob;
use squall_scenario_format::file::{Order, Scenario, Setting};
use squall_scenario_format::sentinel_group::DOWN_AFTER_MS;
use squall_sim::{Fault, InjectedFault};

use super::commands::{only_adds_load, stops_the_server};
use super::periods::Periods;
use crate::nodes::convergence::disagreement;
use crate::run::run_record::RunRecord;

/// The nodes get this time to notice what has happened, and again after they agree, for their last links to come back.
const SETTLING_TIME: Nanos = Nanos::from_secs(2);
const NEVER: Mono = Mono(u64::MAX);
/// The server's defaults of `group-busy-timeout` and `cluster-node-timeout`.
const GROUP_BUSY_TIMEOUT_MS: i64 = 10_000;
const NODE_TIMEOUT_MS: i64 = 15_000;
/// A node of a cluster that is busy with one command keeps its role for this many node timeouts.
const BUSY_NODE_TIMEOUTS: i64 = 4;

pub(super) struct Disturbances {
    /// Faults and orders, each until the nodes had recovered from it.
    pub(super) injected: Periods,
    /// Those, and the stalls after which a primary may be replaced.
    pub(super) all: Periods,
}

/// Why no time of the run has a bound for replies, if that is so.
pub(super) fn why_never_calm(scenario: &Scenario, record: &RunRecord) -> Option<&'static str> {
    let loss = has_lossy_links(scenario).then_some("links that lose segments can delay a reply for any time");
    why_work_is_unknown(scenario, record).or(loss)
}

/// Why the record does not tell when the nodes were at work, if that is so.
pub(super) fn why_work_is_unknown(scenario: &Scenario, record: &RunRecord) -> Option<&'static str> {
    if record.is_in_real_time {
        Some("the times at which real processes were busy are not known")
    } else if scenario.clients.iter().any(|group| stops_the_server(&group.get_ref().work.preceded_by)) {
        Some("the command of a preceded_by stops the server")
    } else {
        None
    }
}

pub(super) fn has_lossy_links(scenario: &Scenario) -> bool {
    let losses = scenario.routes.iter().filter_map(|route| route.get_ref().link.loss);
    losses.chain([scenario.links.loss]).any(|loss| loss > 0.0)
}

impl Disturbances {
    pub(super) fn of(scenario: &Scenario, record: &RunRecord) -> Disturbances {
        let faults = effects_of_faults(record, |_| true);
        let causes = faults.chain(orders(scenario, record)).chain(planned_changes(scenario, record));
        let injected = with_recoveries(scenario, record, causes.collect());
        let stalls = with_recoveries(scenario, record, stalls(scenario, record));
        Disturbances {
            all: Periods::union(injected.iter().cloned().chain(stalls)),
            injected: Periods::union(injected),
        }
    }
}

/// The times in which a request that has been sent, or the close behind it, may be held up on its way or at a frozen server.
/// Crashes and failovers are not among them.
pub(super) fn delays_in_transit(scenario: &Scenario, record: &RunRecord) -> Periods {
    let delays = |fault: &Fault| {
        !matches!(
            fault,
            Fault::Crash { .. }
                | Fault::PowerLoss { .. }
                | Fault::Reset { .. }
                | Fault::Bus { .. }
                | Fault::FlipBit { .. }
                | Fault::ClockJump { .. }
                | Fault::ClockDrift { .. }
        )
    };
    Periods::union(effects_of_faults(record, delays).chain(stalls(scenario, record)))
}

/// For each fault that `is_wanted` selects, the time from its beginning until its effects have ended.
pub(super) fn effects_of_faults(
    record: &RunRecord,
    is_wanted: impl Fn(&Fault) -> bool,
) -> impl Iterator<Item = Range<Mono>> {
    let faults = record.injected_faults.iter().filter(move |injected| is_wanted(&injected.fault));
    faults.map(|injected| injected.from..end_of_effects(injected, record))
}

fn end_of_effects(fault: &InjectedFault, record: &RunRecord) -> Mono {
    let Some(until) = fault.until else { return NEVER };
    match fault.fault {
        // A silent connection or a damaged file does its harm whenever it is used next.
        Fault::Blackhole { .. } | Fault::FlipBit { .. } => record.recovered.unwrap_or(NEVER),
        // The machine's kernel goes on answering during these faults, so no connection is left waiting to retransmit.
        Fault::Crash { .. }
        | Fault::Pause { .. }
        | Fault::Suspend { .. }
        | Fault::CpuStall { .. }
        | Fault::Disk { .. }
        | Fault::ClockDrift { .. } => until,
        // TCP doubles its wait after each lost segment, so a connection can stay silent for as long again.
        _ => until + until.since(fault.from),
    }
}

fn orders(scenario: &Scenario, record: &RunRecord) -> Vec<Range<Mono>> {
    let mut periods = Vec::new();
    for completed in &record.completed_orders {
        let end = match &completed.order {
            Order::Send { words, .. } | Order::SendOnce { words, .. } | Order::SendToProxy { words, .. } => {
                if only_adds_load(words) {
                    continue;
                }
                // The effect of a command such as CLIENT PAUSE or CONFIG SET outlasts its reply.
                completed.at.max(record.phase_end)
            }
            Order::Await { .. } => continue,
            _ => completed.at,
        };
        periods.push(completed.began..end);
    }
    // The command that ends a refusal is an operator's order too.
    periods.extend(record.remedies.iter().map(|remedy| remedy.during.clone()));
    // Orders run one after the other. The first that has not completed may have had effects from its time on.
    if let Some(unfinished) = scenario.operator.get(record.completed_orders.len()) {
        periods.push(record.begin + unfinished.get_ref().at.0..NEVER);
    }
    periods
}

/// A cluster that runs itself hands roles and slots over without an order, and the backup of a cluster pauses writes.
fn planned_changes(scenario: &Scenario, record: &RunRecord) -> Vec<Range<Mono>> {
    let mut periods = Vec::new();
    if scenario.forms_by_itself() {
        // An empty period is enough, since each one is extended until the nodes agree.
        periods.push(record.begin..record.begin);
    }
    for sample in &record.samples {
        if sample.state.managed.as_ref().is_some_and(|managed| managed.pending.is_some()) {
            // The plan may have begun at any time since the previous sample.
            periods.push(Mono(sample.at.0.saturating_sub(scenario.observe.every.0.0))..sample.at);
        }
    }
    // A restore stops its node and starts it again, without a fault or an order.
    periods.extend(record.backups.restarts.iter().map(|at| *at..*at));
    periods.extend(record.aims.disturbances.iter().cloned());
    for (number, step) in scenario.backups.iter().map(toml::Spanned::get_ref).enumerate() {
        if matches!(step.job, BackupJob::BackUpCluster { .. }) {
            // A pause that a failed backup leaves behind runs out after a second, which is within `SETTLING_TIME`.
            let end = record.backups.cluster_backup_ends.get(&number).copied().unwrap_or(NEVER);
            periods.push(record.begin + step.at.0..end);
        }
    }
    periods
}

/// The periods in which a node worked without a break for so long that the others may take it for dead.
fn stalls(scenario: &Scenario, record: &RunRecord) -> Vec<Range<Mono>> {
    let Some(tolerated) = tolerated_stall(scenario) else { return Vec::new() };
    let periods = record.computing_periods();
    periods.filter(|period| period.end.since(period.start) >= tolerated).cloned().collect()
}

/// The shortest stall that may cost a primary its role; `None` if nobody would replace it.
fn tolerated_stall(scenario: &Scenario) -> Option<Nanos> {
    let mut limits_ms = Vec::new();
    for node in scenario.nodes.iter().map(toml::Spanned::get_ref) {
        let setting = |name: &str| node.config.get(name).or(scenario.server.get(name));
        if setting("group-members").is_some() || scenario.cluster.is_some_and(|cluster| cluster.groups) {
            limits_ms.push(number(setting("group-busy-timeout")).unwrap_or(GROUP_BUSY_TIMEOUT_MS));
        }
        if scenario.cluster.is_some() || scenario.has_cluster_sites() {
            limits_ms.push(
                number(setting("cluster-node-timeout")).unwrap_or(NODE_TIMEOUT_MS) * BUSY_NODE_TIMEOUTS,
            );
        }
    }
    for group in &scenario.sentinels {
        // A sentinel's wait for a PONG also includes the links and the requests ahead of its PING. Half of the time is
        // set aside for those.
        limits_ms
            .push(number(group.get_ref().config.get("down-after-milliseconds")).unwrap_or(DOWN_AFTER_MS) / 2);
    }
    // A limit of 0 turns the protection of a busy primary off. Ordinary turns are no stalls even then.
    const STALL_MIN_MS: i64 = 100;
    limits_ms.into_iter().min().map(|limit| Nanos::from_millis(limit.max(STALL_MIN_MS).unsigned_abs()))
}

fn number(setting: Option<&Setting>) -> Option<i64> {
    match setting? {
        Setting::Number(number) => Some(*number),
        Setting::Text(text) => text.parse().ok(),
        Setting::Flag(_) | Setting::Several(_) => None,
    }
}

/// Extends each period until the nodes agreed again. How long that may take is for `[recovery]` to judge.
fn with_recoveries(
    scenario: &Scenario,
    record: &RunRecord,
    mut periods: Vec<Range<Mono>>,
) -> Vec<Range<Mono>> {
    periods.sort_by_key(|period| period.end);
    let mut agreed = Mono(0);
    for period in &mut periods {
        // The periods are in order, so the agreement found for the previous one also serves this one if it is late
        // enough.
        if agreed < period.end + SETTLING_TIME {
            agreed = first_agreement(scenario, record, period.end + SETTLING_TIME);
        }
        period.end = agreed + SETTLING_TIME;
    }
    periods
}

/// The first time at which samples that were all taken after `since` show nodes that agree.
fn first_agreement(scenario: &Scenario, record: &RunRecord, since: Mono) -> Mono {
    let mut states = BTreeMap::new();
    let mut last = since;
    for sample in record.samples.iter().filter(|sample| sample.at >= since) {
        // The nodes are sampled at the same moments, so one comparison for each moment is enough.
        if sample.at > last && disagreement(scenario, &Vec::from_iter(states.clone())).is_none() {
            return last;
        }
        states.insert(sample.node.clone(), sample.state.clone());
        last = last.max(sample.at);
    }
    NEVER
}
