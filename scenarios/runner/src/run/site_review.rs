//! Takes out of the record of a run with sites what the sites are allowed to lose, before the checkers see it.
//!
//! A key is *reconciled* if a node has recorded in its file of lost values that one site's value has replaced
//! another's. A key is *prolonged* if a client has put off its expiry, so that it must not vanish.
//!
//! - A reconciliation excuses lost writes, split pairs and broken promises, but only those of the reconciled key. It
//!   excuses nothing unless the scenario has allowed it.
//! - An eviction excuses the loss of a prolonged key, if a site has evicted that very key.
//! - Neither excuses what a client had found before it happened.
//! - A write that is missing from the final data is not excused if it was made after the key's last reconciliation
//!   had reached all sites.
//! - Nothing excuses a write that was applied too often, and an expiry excuses nothing.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_driver::LOST_VALUES_FILE;
use squall_resp::Value;
use squall_scenario_format::file::{Order, Scenario, Setting};
use squall_sim::checkers::lost_writes;
use squall_sim::{
    Action, Answer, BROKEN_PROMISE, Fault, LOST_PROLONGED_KEY, Operation, Outcome, World, pair_key,
};

use crate::excuses::Excuse;
use crate::guests::Guests;
use crate::nodes::node_state::reply_text;
use crate::nodes::sampler::StateSample;
use crate::run::run_record::RunRecord;

const EXCUSED: &str = "excused by a reconciliation";
/// A site notices only after three seconds of silence that another one is away, so a shorter calm proves nothing.
const CALM_MIN: Nanos = Nanos::from_secs(3);

/// Each reconciled key, with the time of its first reconciliation.
type Reconciled = BTreeMap<String, Mono>;

/// Whether one of the `events` had happened to a key when an operation was `completed`, and so may explain its finding.
fn had_happened(events: &BTreeMap<String, Mono>, key: &str, completed: Option<Mono>) -> bool {
    events.get(key).is_some_and(|at| Some(*at) <= completed)
}

pub(crate) fn review(world: &World, guests: Option<&Guests>, scenario: &Scenario, record: &mut RunRecord) {
    let Some(first) = scenario.sites.first() else { return };
    // The clusters of two sites claim the same slots, so only the claims within the first are compared.
    let of_others = record.samples.iter().filter(|sample| !first.nodes.contains(&sample.node));
    for view in of_others.filter_map(|sample| sample.state.view.as_ref()) {
        record.initial_members.remove(&view.myself);
    }
    let keys = recorded_keys(world, guests, scenario);
    record.reconciled_keys = keys.len() as u64;
    // A node records a key by its own clock. If that may be wrong, the record counts for the whole run.
    let is_of_clock = |fault: &Fault| matches!(fault, Fault::ClockJump { .. } | Fault::ClockDrift { .. });
    let are_clocks_right = !record.injected_faults.iter().any(|injected| is_of_clock(&injected.fault));
    let time_of = |unix_ms: u64| {
        let micros = unix_ms.saturating_mul(1_000).saturating_sub(scenario.start_micros());
        Mono(if are_clocks_right { micros.saturating_mul(1_000) } else { 0 })
    };
    let mut reconciled = Reconciled::new();
    let mut ends = BTreeMap::new();
    // One reconciliation records thousands of keys at the same time.
    let mut ends_by_time = BTreeMap::new();
    let is_allowed = allows_reconciliation(scenario, record);
    for (key, times_ms) in keys.into_iter().filter(|_| is_allowed) {
        let Some((&first_ms, &last_ms)) = times_ms.first().zip(times_ms.last()) else { continue };
        let find_end = || end_of_reconciliation(&record.samples, time_of(last_ms));
        if are_clocks_right && let Some(end) = *ends_by_time.entry(last_ms).or_insert_with(find_end) {
            ends.insert(key.clone(), end);
        }
        reconciled.insert(key, time_of(first_ms));
    }
    excuse_prolonged_keys(record, &reconciled);
    if !reconciled.is_empty() {
        excuse(record, &reconciled, &ends);
    }
}

/// Whether the scenario turns the guard of the sites off, has an operator promote a replica beside its primary, or runs real
/// servers, whose release may have no guard by default.
fn allows_reconciliation(scenario: &Scenario, record: &RunRecord) -> bool {
    const GUARD: &str = "site-refuse-writes-at-risk";
    let turns_off = |config: &BTreeMap<String, Setting>| {
        config.get(GUARD).is_some_and(|it| it.config_lines(GUARD) == [format!("{GUARD} no")])
    };
    let orders_it = |order: &Order| match order {
        Order::Promote { .. } => true,
        Order::Restart { config, .. } => turns_off(config),
        Order::Send { words, .. } | Order::SendOnce { words, .. } => {
            words.ends_with(&[GUARD, "no"].map(String::from))
        }
        _ => false,
    };
    turns_off(&scenario.server)
        || scenario.nodes.iter().any(|node| turns_off(&node.get_ref().config))
        || scenario.operator.iter().any(|step| orders_it(&step.get_ref().order))
        || !record.guests.servers.is_empty()
}

/// The time by which all sites had the result of a reconciliation that has `recorded` a key. Until then, a client
/// can still write to the losing value at another site. `None` if the samples show no such time.
///
/// The sites are *calm* while no node reports a trouble, such as a full sync or a site that is away. The reconciliation
/// has ended when every node that still answers has delivered all its writes from the first [`CALM_MIN`] of a calm.
fn end_of_reconciliation(samples: &[StateSample], recorded: Mono) -> Option<Mono> {
    let later = samples.iter().filter(|sample| sample.at > recorded);
    let later = Vec::from_iter(later.filter_map(|sample| Some((sample, sample.state.site.as_deref()?))));
    let nodes = BTreeSet::from_iter(later.iter().map(|(sample, _)| &sample.node));
    let mut calm_since = recorded;
    let mut delivered = BTreeSet::new();
    for (sample, site) in &later {
        if site.trouble.is_some() {
            calm_since = calm_since.max(sample.answered);
            delivered.clear();
        } else if sample.at > calm_since + CALM_MIN + Nanos::from_millis(site.lag_ms) {
            delivered.insert(&sample.node);
        }
        if delivered.len() == nodes.len() {
            return Some(sample.answered);
        }
    }
    None
}

/// The least final value of a counter that has lost nothing since `end`. Each later increment has returned a count,
/// to which all acknowledged increments that began after its reply have added.
fn least_final_count(history: &[Operation], key: &str, end: Mono) -> Option<i64> {
    let mut starts = Vec::new();
    let mut replies = Vec::new();
    for operation in history.iter().filter(|operation| operation.invoked > end && operation.key == key) {
        if operation.action == Action::Increment
            && let Outcome::Done(Answer::Count(count)) = operation.outcome
            && let Some(completed) = operation.completed
        {
            starts.push(operation.invoked);
            replies.push((completed, count));
        }
    }
    starts.sort_unstable();
    let begun_after = |time: Mono| starts.len() - starts.partition_point(|start| *start <= time);
    replies.into_iter().map(|(completed, count)| count.saturating_add(begun_after(completed) as i64)).max()
}

/// Judges each lost prolonged key by itself, so that an excused one cannot hide another that the same operation has found.
fn excuse_prolonged_keys(record: &mut RunRecord, reconciled: &Reconciled) {
    // The simulator cannot look into a real server, which tells only whether it has evicted any key.
    let has_unobserved_evictions = record.samples.iter().any(|sample| {
        record.guests.servers.contains_key(&sample.node)
            && sample.state.site.as_ref().is_some_and(|site| site.has_evicted)
    });
    for operation in &mut record.history {
        let Outcome::Refused(reason) = &operation.outcome else { continue };
        if !reason.starts_with(LOST_PROLONGED_KEY) {
            continue;
        }
        let was_evicted = |key: &str| had_happened(&record.evicted_keys, key, operation.completed);
        let mut unexcused = Vec::new();
        for loss in reason.split("; ") {
            if loss.split(' ').any(was_evicted) {
                record.excuses.grant(Excuse::EvictedKey, 1);
            } else if loss.split(' ').any(|key| had_happened(reconciled, key, operation.completed)) {
                record.excuses.grant(Excuse::ReconciledKey, 1);
            } else if has_unobserved_evictions {
                record.excuses.grant(Excuse::UnobservedEviction, 1);
            } else {
                unexcused.push(loss);
            }
        }
        // The operation has made its change before it looked for losses.
        operation.outcome = match unexcused.is_empty() {
            true => Outcome::Done(Answer::Acknowledged),
            false => Outcome::Refused(unexcused.join("; ")),
        };
    }
}

/// The keys in the nodes' files of lost values, each with the Unix milliseconds of its reconciliations. A key that
/// was only lost to the expiry of an earlier release has none.
fn recorded_keys(
    world: &World,
    guests: Option<&Guests>,
    scenario: &Scenario,
) -> BTreeMap<String, BTreeSet<u64>> {
    let mut keys = BTreeMap::new();
    let machines =
        scenario.sites.iter().flat_map(|site| &site.nodes).filter_map(|name| world.machine_by_name(name));
    let read = |id| world.read_file(id, LOST_VALUES_FILE).or_else(|| guests?.read_file(id, LOST_VALUES_FILE));
    for file in machines.filter_map(read) {
        let mut rest = &file[..];
        while let Ok(Some((Value::Array(words), used))) = squall_resp::decode(rest) {
            let name = words.into_iter().nth(1).and_then(reply_text).unwrap_or_default();
            if let [_, unix_ms, _, cause, key] = name.splitn(5, ':').collect::<Vec<_>>()[..] {
                // These two causes are those of a reconciliation.
                let reconciled_ms = unix_ms.parse::<u64>().ok().filter(|_| matches!(cause, "here" | "there"));
                let times_ms: &mut BTreeSet<u64> = keys.entry(key.to_owned()).or_default();
                times_ms.extend(reconciled_ms);
            }
            rest = &rest[used..];
        }
    }
    keys
}

/// Excuses the findings about reconciled keys. An excused operation gets the outcome `Unknown`, so that the
/// checkers accept it whether or not it took effect. `ends` has the end of each key's last reconciliation, if it is known.
fn excuse(record: &mut RunRecord, keys: &Reconciled, ends: &BTreeMap<String, Mono>) {
    let Some(data) = &mut record.final_data else { return };
    let is_pair_reconciled = |key: &str| keys.contains_key(key) || keys.contains_key(&pair_key(key));
    let lost: BTreeSet<_> = lost_writes(&record.history, data).lost.into_iter().collect();
    let mut counts: BTreeMap<String, i64> = data.counters.clone();
    // What a counter has lost after its last reconciliation is added here, so that as many increments stay unexcused.
    for (key, count) in &mut counts {
        if let Some(least) = ends.get(key).and_then(|end| least_final_count(&record.history, key, *end)) {
            *count = least.max(*count);
        }
    }
    for operation in &mut record.history {
        // Increments cannot be told apart, so those beyond the final count are taken for the lost ones.
        let is_counted =
            operation.action == Action::Increment && matches!(operation.outcome, Outcome::Done(_));
        let is_beyond_count = counts.get_mut(&operation.key).filter(|_| is_counted).is_some_and(|left| {
            *left -= 1;
            *left < 0
        });
        let is_excused = match &operation.outcome {
            Outcome::Refused(reason) => {
                reason.starts_with(BROKEN_PROMISE)
                    && reason.split(' ').any(|word| had_happened(keys, word, operation.completed))
            }
            Outcome::Done(Answer::Torn(..)) => [&operation.key, &pair_key(&operation.key)]
                .iter()
                .any(|key| had_happened(keys, key, operation.completed)),
            _ if !keys.contains_key(&operation.key) => false,
            _ if lost.contains(&operation.id) => {
                ends.get(&operation.key).is_none_or(|end| operation.invoked <= *end)
            }
            _ => is_beyond_count,
        };
        if is_excused {
            operation.outcome = Outcome::Unknown(EXCUSED.to_owned());
            record.excuses.grant(Excuse::ReconciledKey, 1);
        }
    }
    let split_pairs = data.split_pairs.extract_if(.., |key| is_pair_reconciled(key)).count();
    record.excuses.grant(Excuse::ReconciledKey, split_pairs);
}
