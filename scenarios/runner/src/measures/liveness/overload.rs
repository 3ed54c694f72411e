//! Overload that outlasts its trigger. A trigger is a fault, an order, or a spike: clients with `from` and `until`.
//!
//! The failure is metastable if the set-up carried its steady load before the trigger, and no longer does long after it.
//! Something then sustains the overload, such as the retries of the requests that it makes time out.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Operation};

use super::Liveness;
use crate::measures::basis::Basis;
use crate::run::run_record::RunRecord;

/// All triggers of a run count as one.
pub(super) const CASES: &str = "triggers";

/// Overload is judged in windows of this length.
const WINDOW: Nanos = Nanos::from_millis(500);
/// A node or a link that needs this share of a window for its work is saturated.
const SATURATED: f64 = 0.9;
/// An overload is never called metastable before it has outlasted its trigger by this time.
const OBSERVED_MIN: Nanos = Nanos::from_secs(5);

/// The operations of the steady clients by their start, each with whether it was served within its timeout.
struct SteadyLoad<'a> {
    record: &'a RunRecord,
    operations: Vec<(Mono, bool)>,
    /// The operations of those among them that do not wait for replies. Only such clients can keep a link full.
    impatient: Vec<&'a Operation>,
    /// For each limited link from one machine to another: the start of each of these operations, and the time that the link
    /// needs for all its attempts.
    transfers: BTreeMap<(&'a str, &'a str), Vec<(Mono, Nanos)>>,
    /// When the load ended.
    end: Mono,
}

pub(super) fn judge(scenario: &Scenario, record: &RunRecord, found: &mut Liveness) {
    let Some(trigger) = trigger(scenario, record) else { return };
    let load = SteadyLoad::of(scenario, record, trigger.end);
    found.bases.overload = match load.ends_in_timeouts(trigger.end) {
        true => Basis::new(CASES, 0, 0).in_doubt(
            "most operations still timed out at the end, although no core or link was seen to be full",
        ),
        false => Basis::new(CASES, 1, 0),
    };
    let window_count = load.end.since(trigger.end).0 / WINDOW.0;
    let start_of = |number: u64| trigger.end + Nanos(number * WINDOW.0);
    let is_overloaded = |number: &u64| load.is_overloaded(start_of(*number)..start_of(number + 1));
    let Some(last) = (0..window_count).rev().find(is_overloaded) else { return };
    found.overload_after_trigger = start_of(last + 1).since(trigger.end);
    // The set-up has recovered if at least two windows follow the last overloaded one. One is not enough: the very last
    // window may look better than it was, because the load ends while its operations still wait.
    if last + 2 < window_count {
        return;
    }
    let before = record.begin..trigger.start;
    // Clients that begin with the trigger or later, and never stop, raise the load for good. An overload may then be a
    // plain lack of capacity.
    let has_more_load = scenario.clients.iter().map(|group| &group.get_ref().work).any(|work| {
        work.until.is_none() && work.from.is_some_and(|from| record.begin + from.0 >= trigger.start)
    });
    let doubt =
        if has_more_load || load.within(before.clone()).is_empty() || load.utilisation(before) >= SATURATED {
            "the set-up is overloaded at the end, but had not carried that load before the trigger"
        } else if found.overload_after_trigger < OBSERVED_MIN + load.time_to_drain(trigger) {
            "the set-up is overloaded at the end, but the load ended too soon after the trigger"
        } else {
            found.is_metastable = true;
            found.bases.overload = Basis::new(CASES, 1, 0);
            return;
        };
    found.bases.overload = Basis::new(CASES, 0, 1).in_doubt(doubt);
}

/// The bandwidth between two machines in bytes a second, if it is limited.
fn bandwidth(scenario: &Scenario, one: &str, other: &str) -> Option<u64> {
    let is_in =
        |zone: &str, machine: &str| scenario.zone(zone).unwrap_or_default().iter().any(|it| it == machine);
    let mut link = scenario.links.clone();
    for route in scenario.routes.iter().map(toml::Spanned::get_ref) {
        let [left, right] = &route.between;
        if is_in(left, one) && is_in(right, other) || is_in(left, other) && is_in(right, one) {
            link.change(&route.link);
        }
    }
    link.bandwidth.map(|rate| rate.bytes_per_second)
}

/// The time from the start of the first trigger to the end of the last.
fn trigger(scenario: &Scenario, record: &RunRecord) -> Option<Range<Mono>> {
    let faults = record.injected_faults.iter().map(|fault| fault.from..fault.until.unwrap_or(record.stopped));
    let orders = record.completed_orders.iter().map(|order| order.began..order.at);
    let workloads = scenario.clients.iter().map(|group| &group.get_ref().work);
    let spikes = workloads.filter_map(|work| Some(record.begin + work.from?.0..record.begin + work.until?.0));
    faults.chain(orders).chain(spikes).reduce(|all, one| all.start.min(one.start)..all.end.max(one.end))
}

impl<'a> SteadyLoad<'a> {
    fn of(scenario: &Scenario, record: &'a RunRecord, trigger_end: Mono) -> SteadyLoad<'a> {
        let end = record.recovered.unwrap_or(record.stopped);
        let mut load = SteadyLoad {
            record,
            operations: Vec::new(),
            impatient: Vec::new(),
            transfers: BTreeMap::new(),
            end,
        };
        let mut workloads = BTreeMap::new();
        for group in scenario.clients.iter().map(toml::Spanned::get_ref) {
            let until = group.work.until.map_or(record.stopped, |until| record.begin + until.0);
            // Steady clients are those that outlast the trigger. Once the first of them stops, the load is a lighter
            // one.
            if until > trigger_end {
                load.end = load.end.min(until);
                workloads.extend(group.machine_names().map(|name| (name, &group.work)));
            }
        }
        let mut bandwidths = BTreeMap::new();
        for operation in &record.history {
            let Some(work) = workloads.get(&operation.client) else { continue };
            let is_timely = operation.is_served() && record.latency_of(operation) <= Some(work.timeout.0);
            load.operations.push((operation.invoked, is_timely));
            if work.in_flight == 1 {
                continue;
            }
            load.impatient.push(operation);
            let (client, node) = (operation.client.as_str(), operation.node.as_str());
            // The value of a read travels with its reply.
            let link = if operation.action == Action::Read { (node, client) } else { (client, node) };
            if let Some(rate) = *bandwidths.entry(link).or_insert_with(|| bandwidth(scenario, client, node)) {
                let bytes = work.value.0 * u64::from(operation.sends);
                let transfer = Nanos((bytes as f64 * 1e9 / rate as f64) as u64);
                load.transfers.entry(link).or_default().push((operation.invoked, transfer));
            }
        }
        load.operations.sort_unstable();
        load.transfers.values_mut().for_each(|transfers| transfers.sort_unstable());
        load
    }

    /// Whether most operations of the impatient clients time out in the last seconds of the load, long after the trigger.
    fn ends_in_timeouts(&self, trigger_end: Mono) -> bool {
        let is_among_last = |at: Mono| at < self.end && self.end.since(at) <= OBSERVED_MIN;
        let last = self.impatient.iter().filter(|operation| is_among_last(operation.invoked));
        let timeouts = last.clone().filter(|operation| operation.has_timed_out()).count();
        self.end.since(trigger_end) >= OBSERVED_MIN && 2 * timeouts > last.count()
    }

    fn within(&self, window: Range<Mono>) -> &[(Mono, bool)] {
        let position = |at: Mono| self.operations.partition_point(|(start, _)| *start < at);
        self.operations.get(position(window.start)..position(window.end)).unwrap_or_default()
    }

    /// Whether a node or a link is saturated, and at most half of the operations are served in time. Both are needed:
    /// clients that fail at idle nodes suffer an outage, and a saturated node that serves them in time is only busy.
    fn is_overloaded(&self, window: Range<Mono>) -> bool {
        let operations = self.within(window.clone());
        let timely = operations.iter().filter(|(_, is_timely)| *is_timely).count();
        2 * timely <= operations.len() && self.utilisation(window) >= SATURATED
    }

    /// The share of `window` that the busiest node or link needed for its work.
    fn utilisation(&self, window: Range<Mono>) -> f64 {
        let log = &self.record.busy;
        let of_nodes = log.nodes().map(|node| log.busy_time(node, window.clone()));
        let of_links = self.transfers.values().map(|transfers| {
            let rest = &transfers[transfers.partition_point(|(start, _)| *start < window.start)..];
            Nanos(rest.iter().take_while(|(start, _)| *start < window.end).map(|(_, time)| time.0).sum())
        });
        let busiest = of_nodes.chain(of_links).max().unwrap_or_default();
        busiest.0 as f64 / window.end.since(window.start).0.max(1) as f64
    }

    /// How long the spare capacity needs for all operations that were due during the trigger. An overload within that
    /// time may be only a queue that is still draining.
    fn time_to_drain(&self, trigger: Range<Mono>) -> Nanos {
        let before = self.record.begin..trigger.start;
        let utilisation = self.utilisation(before.clone());
        let busy_before = utilisation * before.end.since(before.start).0 as f64;
        // The mean time that an operation takes of the core or link. The steady load keeps its share, so only the
        // rest works off the queue.
        let cost = busy_before / self.within(before).len() as f64;
        let queued =
            self.record.history.iter().filter(|operation| trigger.contains(&self.record.due_at(operation)));
        Nanos((queued.count() as f64 * cost / (1.0 - utilisation)) as u64)
    }
}
