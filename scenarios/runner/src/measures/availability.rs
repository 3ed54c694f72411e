//! How well the simulated clients were served: their outages at each shard, and the share of their operations.

use std::collections::BTreeMap;

use squall_analysis::outage::{OUTAGE_MIN, Outages, waits_for_elements};
use squall_clock::Nanos;
use squall_scenario_format::amount::Amount;
use squall_sim::checkers::ClusterView;
use squall_sim::{InjectedFault, Operation, Workload, slot_of};

use super::checked_run::CheckedRun;
use super::statistics::quantile;
use super::subject::Subject;
use crate::nodes::roles::SLOT_COUNT;
use crate::run::run_record::RunRecord;

/// Tells which keys share a shard. Slots may move during a run, so two keys count as neighbours only if they have one
/// owner in the first complete view of the cluster, and one in the last.
struct Shards<'a> {
    views: [Option<&'a ClusterView>; 2],
}

impl<'a> Shards<'a> {
    fn of(record: &'a RunRecord) -> Shards<'a> {
        let samples = record.samples.iter().filter(|sample| sample.at >= record.begin);
        let views = samples.filter_map(|sample| sample.state.view.as_deref());
        let mut complete = views.filter(|view| view.slots_owned() == u64::from(SLOT_COUNT));
        Shards { views: [complete.next(), complete.next_back()] }
    }

    /// The IDs of the key's first and last owner. Outside a cluster, all keys have the same.
    fn owners(&self, key: &str) -> [Option<&'a str>; 2] {
        self.views.map(|view| view?.owner(slot_of(key.as_bytes())))
    }
}

/// The work of each simulated client, by its name.
fn work_of_clients<'a>(run: &CheckedRun<'a>) -> BTreeMap<String, &'a Workload> {
    let groups = run.scenario.clients.iter().map(toml::Spanned::get_ref);
    groups.flat_map(|group| group.machine_names().map(|name| (name, &group.work))).collect()
}

/// The outages among the chosen operations.
///
/// A client whose last operation was not served counts as waiting until the run stops. One with `until` has stopped
/// asking long before, so its outage ends with its last operation.
pub(super) fn outages_among(run: &CheckedRun<'_>, is_chosen: fn(&&Operation) -> bool) -> Outages {
    let record = run.record;
    let work = work_of_clients(run);
    let leaves_early = |client: &str| work.get(client).is_some_and(|work| work.until.is_some());
    let gave_up_at =
        |last: &Operation| last.completed.filter(|_| leaves_early(&last.client)).unwrap_or(record.stopped);
    let shards = Shards::of(record);
    let mut owners_by_key = BTreeMap::new();
    let mut outages = Outages::of(
        record.history.iter().filter(is_chosen),
        |operation| *owners_by_key.entry(&operation.key).or_insert_with(|| shards.owners(&operation.key)),
        gave_up_at,
    );
    if let Some(longest) = &mut outages.longest {
        longest.is_unended &= !leaves_early(&longest.client);
        let [owner, _] =
            record.operation(longest.operations[0]).map_or([None; 2], |first| shards.owners(&first.key));
        let is_owner = |view: &ClusterView| Some(view.myself.as_str()) == owner;
        let of_owner =
            record.samples.iter().find(|sample| sample.state.view.as_deref().is_some_and(is_owner));
        longest.shard = of_owner.map(|sample| sample.node.clone());
    }
    outages
}

/// The share of the operations since the beginning that were served.
///
/// A client without an open loop sends nothing while it waits, so a long timeout would make an outage look small. The
/// operations that it would have sent meanwhile therefore count as not served, unless a healthy run was merely slow.
pub(super) fn availability(run: &CheckedRun<'_>) -> Amount {
    let record = run.record;
    let paces = usual_paces(run);
    let (mut served, mut all) = (0, run.unsent().count());
    for operation in record.history.iter().filter(|operation| record.due_at(operation) >= record.begin) {
        let end = operation.completed.unwrap_or(record.stopped);
        let waited = end.since(operation.invoked);
        let pace = paces.get(&operation.client);
        let due = pace.map_or(0, |pace| (waited.0 as f64 / pace.0 as f64).round() as u64);
        let has_failed = operation.completed.is_some() && !operation.is_served();
        let overlaps = |fault: &InjectedFault| {
            fault.from < end && fault.until.is_none_or(|until| until > operation.invoked)
        };
        let is_held_up = || waited >= OUTAGE_MIN || record.injected_faults.iter().any(overlaps);
        let has_skipped = due > 1 && (has_failed || !waits_for_elements(operation) && is_held_up());
        served += u64::from(operation.is_served());
        all += if has_skipped { due } else { operation.completed.is_some().into() };
    }
    Amount::share(served, all)
}

/// For each client without an open loop: the usual time between two operations. That follows from its rate, unless its
/// median latency is longer.
fn usual_paces(run: &CheckedRun<'_>) -> BTreeMap<String, Nanos> {
    let mut latencies: BTreeMap<&str, Vec<Nanos>> = BTreeMap::new();
    for operation in run.record.history.iter().filter(|operation| operation.is_served()) {
        latencies.entry(&operation.client).or_default().extend(run.record.latency_of(operation));
    }
    latencies.values_mut().for_each(|own| own.sort_unstable());
    let closed_loops =
        work_of_clients(run).into_iter().filter(|(_, work)| !Subject::OpenLoops.is_about(work));
    let paces = closed_loops.map(|(client, work)| {
        let median = latencies.get(client.as_str()).and_then(|own| quantile(own, 0.5));
        (client, Nanos((1e9 / work.rate).ceil() as u64).max(median.unwrap_or_default()))
    });
    paces.collect()
}
