//! The times of failovers: from the fault, the stall or the order that a failover answers to the first write that the
//! promoted node acknowledges. A planned hand-over is no failover.

use std::collections::BTreeMap;
use std::iter::successors;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::{Order, Scenario};
use squall_sim::{Fault, InjectedFault};

use crate::nodes::node_state::NodeState;
use crate::nodes::sampler::StateSample;
use crate::run::run_record::RunRecord;

/// A replica that became a primary.
struct Promotion<'a> {
    node: &'a str,
    /// When an operator ordered it, or else the time of the node's last sample as a replica.
    since: Mono,
    /// When the node was known to be a primary.
    seen: Mono,
    /// The primary that it followed before.
    predecessor: Option<&'a str>,
}

/// A hand-over that was ordered takes less than this. It also serves as the margin around `Promotion::since`, which may
/// be the time of a sample and so lie before both the promotion and its cause.
const HAND_OVER_MAX: Nanos = Nanos::from_secs(5);

/// The time of each unplanned promotion that has led to an acknowledged write, in the order of those writes.
pub(crate) fn failovers(scenario: &Scenario, record: &RunRecord) -> Vec<Nanos> {
    let followed = followed_primaries(record);
    let predecessor = |node: &str, before: Mono| {
        let samples = record.samples.iter().zip(&followed).rev();
        samples
            .filter(|(sample, _)| sample.node == node && sample.at <= before)
            .find_map(|(_, primary)| *primary)
    };
    let ordered = record.completed_orders.iter().filter_map(|order| {
        let node = order.promoted()?;
        Some(Promotion { node, since: order.at, seen: order.at, predecessor: predecessor(node, order.at) })
    });
    let mut acknowledged: BTreeMap<&str, Vec<Mono>> = BTreeMap::new();
    for write in record.history.iter().filter(|write| write.is_write() && write.is_acknowledged()) {
        acknowledged.entry(&write.node).or_default().extend(write.completed);
    }
    acknowledged.values_mut().for_each(|times| times.sort_unstable());
    let deciders = deciders(scenario);
    // A node may have been promoted twice before its first write, or both orders and samples may show one promotion.
    // The write then answers the latest of them.
    let mut by_first_write: BTreeMap<(Mono, &str), Promotion<'_>> = BTreeMap::new();
    for promotion in ordered.chain(elections(record, &followed)) {
        let own = acknowledged.get(promotion.node).map(Vec::as_slice).unwrap_or_default();
        let Some(first) = own.get(own.partition_point(|at| *at < promotion.since)) else { continue };
        let key = (*first, promotion.node);
        if by_first_write.get(&key).is_none_or(|other| other.since < promotion.since) {
            by_first_write.insert(key, promotion);
        }
    }
    let unplanned = by_first_write.iter().filter(|(_, promotion)| !is_planned(record, promotion));
    unplanned
        .filter_map(|((first, _), promotion)| {
            let onset = onset_of_cause(record, promotion, &deciders).filter(|onset| onset <= first);
            Some(first.since(onset.or_else(|| forced_at(record, promotion))?))
        })
        .collect()
}

/// The machines that replace a primary when they cannot reach it: the sentinels, or else the other nodes.
fn deciders(scenario: &Scenario) -> Vec<String> {
    match scenario.sentinels.is_empty() {
        true => scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect(),
        false => scenario.sentinel_names(),
    }
}

/// Whether an order can bring about a promotion, as SENTINEL FAILOVER or the shutdown of a primary does.
fn can_promote(order: &CompletedOrder) -> bool {
    order.may_lose_writes() && !matches!(order.order, Order::Replicate { .. }) && !sends_hand_over(order)
}

/// Whether the order sends one of the commands with which a working primary hands over.
fn sends_hand_over(order: &CompletedOrder) -> bool {
    let (Order::Send { words, .. } | Order::SendOnce { words, .. }) = &order.order else { return false };
    let has = |wanted: &str| words.iter().any(|word| word.eq_ignore_ascii_case(wanted));
    let is_forced = has("FORCE") || has("TAKEOVER") || has("SENTINEL") && !has("COORDINATED");
    has("FAILOVER") && !has("ABORT") && !is_forced
}

/// When the operator began the last order before this promotion that can have caused it.
fn forced_at(record: &RunRecord, promotion: &Promotion<'_>) -> Option<Mono> {
    let orders = record.completed_orders.iter().filter(|order| can_promote(order));
    orders.map(|order| order.began).filter(|began| *began <= promotion.seen).max()
}

/// The replicas that a cluster, a group or sentinels have made primaries after the first fault or forcing order, or after
/// a stall of their predecessor.
fn elections<'a>(record: &'a RunRecord, followed: &[Option<&'a str>]) -> Vec<Promotion<'a>> {
    let first_order =
        record.completed_orders.iter().find(|order| can_promote(order)).map(|order| order.began);
    let first_trouble = |predecessor: &str| {
        let stall = record.busy.stalls(predecessor, record.begin).next();
        stall.map(|stall| stall.start).into_iter().chain(record.first_fault()).chain(first_order).min()
    };
    // For each replica: the time of its last sample, and the primary that it followed.
    let mut replicas: BTreeMap<&str, (Mono, &str)> = BTreeMap::new();
    let mut elected = Vec::new();
    for (sample, followed) in record.samples.iter().zip(followed).filter(|_| record.elects_primaries) {
        let node = sample.node.as_str();
        if let Some(primary) = followed {
            replicas.insert(node, (sample.at, primary));
        } else if let Some((since, predecessor)) = replicas.remove(node)
            && let Some(trouble) = first_trouble(predecessor)
            && sample.at > trouble
        {
            elected.push(Promotion {
                node,
                since: since.max(trouble),
                seen: sample.at,
                predecessor: Some(predecessor),
            });
        }
    }
    elected
}

/// For each sample of a replica: the primary whose writes it gets, also through other replicas. While it reaches none, as
/// a member of a group between two elections, that is the last one that it had.
fn followed_primaries(record: &RunRecord) -> Vec<Option<&str>> {
    let mut latest: BTreeMap<&str, (&NodeState, Option<&str>)> = BTreeMap::new();
    let mut followed = Vec::new();
    for StateSample { node, state, .. } in &record.samples {
        let primary = (!state.is_primary).then(|| {
            let next = |name: &&str| latest.get(name).map(|(state, _)| state.primary.as_str());
            // The limit ends the walk if the replicas form a cycle.
            let mut chain = successors(Some(state.primary.as_str()), next).take(latest.len());
            let root = chain.find(|name| latest.get(name).is_some_and(|(state, _)| state.is_primary));
            let before = latest.get(node.as_str()).and_then(|(_, before)| *before);
            root.or(before).unwrap_or(&state.primary)
        });
        latest.insert(node, (state, primary));
        followed.push(primary);
    }
    followed
}

/// Whether the operator has ordered a hand-over on this node at about the time of its promotion.
fn is_planned(record: &RunRecord, promotion: &Promotion<'_>) -> bool {
    record.completed_orders.iter().any(|order| {
        let until = order.at + HAND_OVER_MAX;
        let names_the_node = order.machines.iter().any(|machine| machine == promotion.node);
        (order.is_hand_over() && names_the_node || sends_hand_over(order))
            && (promotion.since <= until && order.at <= promotion.since + HAND_OVER_MAX)
    })
}

/// When the fault or the stall began because of which the predecessor was replaced.
fn onset_of_cause(record: &RunRecord, promotion: &Promotion<'_>, deciders: &[String]) -> Option<Mono> {
    // A fault that was over before the operator forced a promotion is not its cause.
    let forced = forced_at(record, promotion).filter(|at| promotion.since <= *at + HAND_OVER_MAX);
    let fault = answered_fault(record, promotion, deciders).filter(|fault| {
        forced.zip(fault.until).is_none_or(|(forced, until)| forced <= until + HAND_OVER_MAX)
    });
    let stalls = promotion.predecessor.into_iter().flat_map(|node| record.busy.stalls(node, record.begin));
    let recent =
        stalls.filter(|stall| stall.start <= promotion.since && promotion.since <= stall.end + HAND_OVER_MAX);
    let Some(stall) = recent.last() else { return Some(fault?.from) };
    // A fault that overlaps the stall may have caused it. One that was over by then, or that came after the promotion,
    // explains nothing.
    let overlapping = fault.filter(|fault| {
        fault.from <= promotion.since && fault.until.is_none_or(|until| until >= stall.start)
    });
    Some(overlapping.map_or(stall.start, |fault| fault.from))
}

/// The fault because of which the predecessor was replaced. In the order of preference, that is:
///
/// 1. a fault that stops service, names the predecessor, and hides it from at least half of the `deciders`;
/// 2. any other fault that stops service and names the predecessor, such as a cut of the link to its replica;
/// 3. a fault that stops service, and covers the predecessor through `*`;
/// 4. any other fault that names the predecessor, such as a slow link.
fn answered_fault<'a>(
    record: &'a RunRecord,
    promotion: &Promotion<'_>,
    deciders: &[String],
) -> Option<&'a InjectedFault> {
    let before: Vec<&InjectedFault> =
        record.injected_faults.iter().filter(|fault| fault.from <= promotion.since + HAND_OVER_MAX).collect();
    let names = |fault: &InjectedFault, name: &str| {
        let (left, right) = fault.fault.sides();
        left.contains(&name) || right.contains(&name)
    };
    // If the predecessor is not known, any fault may have hit it.
    let hits = |fault: &InjectedFault| promotion.predecessor.is_none_or(|name| names(fault, name));
    let is_noticed = |fault: &InjectedFault| {
        let (left, right) = fault.fault.sides();
        let far_side =
            if promotion.predecessor.is_some_and(|name| right.contains(&name)) { left } else { right };
        let others = || {
            deciders.iter().filter(|it| *it != promotion.node && Some(it.as_str()) != promotion.predecessor)
        };
        let is_beyond = |name: &&String| far_side.contains(&name.as_str());
        let is_hidden = far_side.is_empty()
            || far_side.contains(&"*")
            || 2 * others().filter(is_beyond).count() >= others().count().max(1);
        let has_begun = fault.from <= promotion.since;
        let is_recent = fault.until.is_none_or(|until| promotion.since <= until + HAND_OVER_MAX);
        has_begun && is_recent && is_hidden
    };
    let stops = before.iter().filter(|fault| stops_service(&fault.fault));
    earliest_active(stops.clone().filter(|fault| hits(fault) && is_noticed(fault)), promotion.since)
        .or_else(|| earliest_active(stops.clone().filter(|fault| hits(fault)), promotion.since))
        .or_else(|| earliest_active(stops.filter(|fault| names(fault, "*")), promotion.since))
        .or_else(|| earliest_active(before.iter().filter(|fault| hits(fault)), promotion.since))
}

/// The first of the faults that were active at this time, or else the last one before.
fn earliest_active<'a: 'b, 'b>(
    faults: impl Iterator<Item = &'b &'a InjectedFault> + Clone,
    at: Mono,
) -> Option<&'a InjectedFault> {
    let active = faults.clone().filter(|fault| fault.until.is_none_or(|until| until >= at));
    active.min_by_key(|fault| fault.from).or_else(|| faults.max_by_key(|fault| fault.from)).copied()
}

/// Whether a node that the fault hits serves nobody, or not everybody.
fn stops_service(fault: &Fault) -> bool {
    match fault {
        Fault::Cut { .. }
        | Fault::Partition { .. }
        | Fault::Isolate { .. }
        | Fault::Bridge { .. }
        | Fault::Ring { .. }
        | Fault::Flapping { .. }
        | Fault::Blackhole { .. }
        | Fault::Crash { .. }
        | Fault::PowerLoss { .. }
        | Fault::ChangeAddress { .. }
        | Fault::Pause { .. }
        | Fault::Suspend { .. }
        | Fault::CpuStall { .. } => true,
        // A disk that is only slow, or damages data silently, leaves its node in service.
        Fault::Disk { state, .. } => state.stalled || state.read_only || !state.fails.is_empty(),
        Fault::Link { .. }
        | Fault::Reset { .. }
        | Fault::SourceNat { .. }
        | Fault::Bus { .. }
        | Fault::FlipBit { .. }
        | Fault::ClockJump { .. }
        | Fault::ClockDrift { .. } => false,
    }
}
