//! The record of a run, which the checkers evaluate.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use squall_analysis::datasets::Versions;
use squall_analysis::observed_run::{CompletedOrder, ObservedProgram, ObservedRun, ReplicationSample};
use squall_clock::{Mono, Nanos};
use squall_driver::Probes;
use squall_guest::{Halt, Inputs};
use squall_sim::checkers::{
    DatasetSample, LockHold, MemorySample, ObservedView, ReceivedMessage, Subscription,
};
use squall_sim::{
    Action, Dispatch, FailedAttempt, Fault, FinalData, InjectedFault, ListAccess, OpId, Operation, Vote,
};

use crate::comparison::{Comparison, Remedy};
use crate::excuses::Excuses;
use crate::nodes::binary::ServerProgram;
use crate::nodes::busy_log::BusyLog;
use crate::nodes::contents::ReplicaDifference;
use crate::nodes::crash_report::Crash;
use crate::nodes::health_log::HealthPeriod;
use crate::nodes::offset_log::Track;
use crate::nodes::round_log::RoundEvent;
use crate::nodes::sampler::StateSample;
use crate::nodes::shard_log::Part;
use crate::run::command_log::LoggedCommand;
use crate::run::program::ProgramRun;

/// The kind of digest that each release of the server returns.
const SQUALL: &str = "Squall";

/// Tells a partition from a crash, but not one partition from another.
pub type FaultKind = std::mem::Discriminant<Fault>;

#[derive(Clone, Debug, Default)]
pub struct RunRecord {
    /// When the set-up was steady for the first time, and the programs at work. The times of a scenario count from here.
    pub begin: Mono,
    /// When the time of faults and orders was over.
    pub phase_end: Mono,
    /// When the runner saw after that time that all nodes agree and serve writes.
    pub recovered: Option<Mono>,
    /// When all nodes agreed and had caught up, for the first time after the last fault.
    pub(crate) agreed: Option<Mono>,
    /// When the clients were told to begin no further operation.
    pub(crate) told_to_stop: Mono,
    /// When the clients stopped, or the wait for them was given up.
    pub stopped: Mono,
    pub history: Vec<Operation>,
    /// How the operations of impatient clients were sent.
    pub dispatches: BTreeMap<OpId, Dispatch>,
    pub failed_attempts: Vec<FailedAttempt>,
    /// What the simulated servers have said of their health.
    pub health: Vec<HealthPeriod>,
    /// The run had real processes on this computer's clock, instead of a simulated world.
    pub is_in_real_time: bool,
    /// The commands of the operations of `list-append`.
    pub transactions: BTreeMap<OpId, Vec<ListAccess>>,
    /// The clients of `proxy-port`. The node of such an operation may only have forwarded it.
    pub(crate) proxy_clients: BTreeSet<String>,
    pub(crate) lock_holds: Vec<LockHold>,
    pub(crate) received_messages: Vec<ReceivedMessage>,
    pub(crate) subscriptions: Vec<Subscription>,
    pub samples: Vec<StateSample>,
    /// In a simulated cluster that runs itself: each change of a node's shard, copy or slots.
    pub parts: Vec<Part>,
    /// When each node with `cpu_speed` was computing.
    pub busy: BusyLog,
    /// The exact times of all replication offsets, if the nodes could be observed.
    pub(crate) offsets: Option<Vec<Track>>,
    /// With programs: the datasets that each simulated node has held.
    pub(crate) datasets: BTreeMap<String, Versions>,
    /// Digests of the nodes' data during the run.
    pub(crate) digests: Vec<DatasetSample>,
    /// Memory usage of the nodes during the run.
    pub memory: Vec<MemorySample>,
    pub completed_orders: Vec<CompletedOrder>,
    /// Orders that no node accepted, or that were never given because of that.
    pub unfinished_orders: Vec<String>,
    /// The commands whose replies the operator has noted.
    pub(crate) commands: Vec<LoggedCommand>,
    /// Each `send-in-vain` that was answered, in words.
    pub forbidden_replies: Vec<String>,
    /// With `as_group`: the members that a majority has overruled, and when the run saw that.
    pub(crate) overruled: BTreeMap<String, Mono>,
    /// For each restore or demotion that did not last: the failure in words, and the writes that prove it.
    pub undone_decisions: Vec<(String, Vec<OpId>)>,
    /// For each file with which a server has destroyed the last copy of writes: the failure in words, and those writes.
    pub destroyed_writes: Vec<(String, Vec<OpId>)>,
    /// The commands with which the run has ended reported refusals.
    pub remedies: Vec<Remedy>,
    /// Why a refusal does not count: a server has not reported it, or its command has not ended it.
    pub broken_refusal: Option<String>,
    /// With `never_worse_than`: how that server ends the same scenario.
    pub comparison: Option<Comparison>,
    pub injected_faults: Vec<InjectedFault>,
    /// The coverage probes that any node has reached.
    pub probes: Probes,
    /// The servers elect their primaries, or sentinels do.
    pub(crate) elects_primaries: bool,
    /// The number of restarted processes.
    pub(crate) restarts: u64,
    /// The final digest of each node.
    pub final_datasets: Vec<DatasetSample>,
    pub final_data: Option<FinalData>,
    /// The lists of `list-append` at the end.
    pub final_lists: BTreeMap<String, Vec<u64>>,
    /// The writes of `keyspace-events` that are there at the end, if none of them can have expired.
    pub(crate) final_events: Option<BTreeSet<OpId>>,
    /// With real servers: the replicas whose data differs from their primary's at the end.
    pub replica_differences: Vec<ReplicaDifference>,
    /// In a cluster: the final view of each node.
    pub final_views: Vec<ObservedView>,
    /// Keys at a primary in slots that it does not own.
    pub(crate) stray_keys: u64,
    /// With sites: the number of keys of which a node has recorded that a write may be lost.
    pub reconciled_keys: u64,
    /// The keys that a simulated site has evicted, each with the time of its first eviction.
    pub(crate) evicted_keys: BTreeMap<String, Mono>,
    /// For each node of a site, the periods in which it has held writes back at its limit.
    pub backpressure: BTreeMap<String, Vec<Range<Mono>>>,
    /// When each node was running a long script. Each slice takes at least a millisecond, even without `cpu_speed`.
    pub(crate) script_slices: BusyLog,
    /// The violations that were excused before the measures were computed. The record no longer has them.
    pub(crate) excuses: Excuses,
    /// All votes on the cluster bus.
    pub votes: Vec<Vote>,
    /// The IDs of the cluster's nodes at the beginning.
    pub(crate) initial_members: BTreeSet<String>,
    /// The user's programs.
    pub programs: Vec<ProgramRun>,
    pub guests: GuestRecord,
    pub backups: BackupVerdict,
    pub aims: AimRecord,
    /// The events of each attempt of a request across shards, by its id.
    pub attempts: BTreeMap<String, Vec<RoundEvent>>,
    /// Why the run ended early.
    pub abort_reason: Option<String>,
    /// The same seed without faults and orders, if the checkers of programs have asked for it.
    pub(crate) without_faults: Option<Box<RunRecord>>,
}

/// What the entries of `[[aim]]` have done.
#[derive(Clone, Debug, Default)]
pub struct AimRecord {
    /// The indexes of those whose moment has come.
    pub hits: BTreeSet<usize>,
    /// The times in which their moves and backups may have held clients up.
    pub(crate) disturbances: Vec<Range<Mono>>,
}

/// What the check of `[[backup]]` has found.
#[derive(Clone, Debug, Default)]
pub struct BackupVerdict {
    pub violations: Vec<String>,
    /// The backups that reported success, and the listed seconds that were restored.
    pub successes: usize,
    pub seconds: usize,
    /// When a restore has restarted a node during the run.
    pub(crate) restarts: Vec<Mono>,
    /// When each backup of a cluster has succeeded or failed, by its index in `[[backup]]`.
    pub(crate) cluster_backup_ends: BTreeMap<usize, Mono>,
    pub(crate) excuses: Excuses,
}

/// What real programs and servers have done in a simulated run.
#[derive(Clone, Debug, Default)]
pub struct GuestRecord {
    /// The real servers that each machine has run, in this order.
    pub servers: BTreeMap<String, Vec<ServerProgram>>,
    pub crash: Option<Crash>,
    pub halt: Option<Halt>,
    pub inputs: Inputs,
}

impl GuestRecord {
    /// Whether a halt or a crash has ended the run, so that it has no final state.
    pub fn is_cut_short(&self) -> bool {
        self.halt.is_some() || self.crash.is_some()
    }
}

impl RunRecord {
    /// Returns the parts of the record that the checkers of programs read.
    pub(crate) fn observed(&self) -> ObservedRun<'_> {
        let programs = self.programs.iter().map(|program| ObservedProgram {
            machine: program.machine.clone(),
            is_background: program.is_background,
            ended: program.ended,
            traffic: &program.traffic,
        });
        let samples = self.samples.iter().map(|sample| ReplicationSample {
            at: sample.at,
            node: &sample.node,
            start: sample.start,
            is_primary: sample.state.is_primary,
            replid: &sample.state.replid,
            offset: sample.state.offset,
        });
        ObservedRun {
            programs: programs.collect(),
            client_operations: self.history.len(),
            begin: self.begin,
            stopped: self.stopped,
            was_aborted: self.abort_reason.is_some(),
            never_began: self.never_began(),
            has_recovered: self.recovered.is_some(),
            injected_faults: &self.injected_faults,
            completed_orders: &self.completed_orders,
            first_fault: self.first_fault(),
            first_trouble: self.first_trouble(),
            datasets: &self.datasets,
            samples: samples.collect(),
            memory: &self.memory,
            final_datasets: &self.final_datasets,
            has_final_data: self.final_data.is_some(),
            without_faults: self.without_faults.as_ref().map(|calm| Box::new(calm.observed())),
        }
    }

    /// Different servers compute different digests of the same data, so only those of one server can be compared.
    /// All releases of Squall count as one server. A simulated node is sampled with a quicker digest, but answers with theirs
    /// at the end.
    pub(crate) fn keep_digests_apart(&mut self) {
        let kinds_on = |node: &str| {
            let servers = self.guests.servers.get(node).into_iter().flatten();
            servers.map(|server| if server.is_squall { SQUALL } else { &server.name })
        };
        // A sample does not tell whether it was taken before or after an upgrade.
        self.digests.retain(|sample| kinds_on(&sample.node).min() == kinds_on(&sample.node).max());
        // Digests are compared within one replication ID, so adding the server to the ID keeps them apart. The final
        // digests of a real Squall keep theirs, and are compared with those of simulated nodes.
        let of_others = |sample: &&mut DatasetSample| kinds_on(&sample.node).next_back() != Some(SQUALL);
        for sample in self.digests.iter_mut().chain(self.final_datasets.iter_mut().filter(of_others)) {
            if let Some(kind) = kinds_on(&sample.node).next_back() {
                sample.replid = format!("{} ({kind})", sample.replid);
            }
        }
    }

    pub fn operation(&self, id: OpId) -> Option<&Operation> {
        self.history.get(usize::try_from(id.0).ok()?.checked_sub(1)?)
    }

    /// When each process of a node took a role, and whether that is the primary's. The times are exact, but they are
    /// known only in the simulator, and only while the node counts a replication offset.
    pub fn roles_taken(&self, node: &str) -> Vec<(Mono, bool)> {
        let mut tracks = Vec::from_iter(self.offsets.iter().flatten().filter(|track| track.node == node));
        tracks.dedup_by_key(|track| (track.start, track.is_primary));
        tracks.iter().map(|track| (track.steps[0].latest, track.is_primary)).collect()
    }

    /// When an operation should have started.
    pub(crate) fn due_at(&self, operation: &Operation) -> Mono {
        self.dispatches.get(&operation.id).map_or(operation.invoked, |dispatch| dispatch.due)
    }

    /// The latency from the time at which the operation was due. Counting from its start would hide a stall from all
    /// operations that had to wait for their client, which is known as coordinated omission.
    pub(crate) fn latency_of(&self, operation: &Operation) -> Option<Nanos> {
        Some(operation.completed?.since(self.due_at(operation)))
    }

    /// The history for checkers that take a client's operations to follow each other. Each session of a client with
    /// `in_flight` is a client of its own in it, such as `w1/3`.
    pub fn history_by_session(&self) -> Cow<'_, [Operation]> {
        let mut history = Cow::from(&self.history);
        for (id, dispatch) in self.dispatches.iter().filter(|(_, dispatch)| dispatch.session > 0) {
            if let Some(operation) = history.to_mut().get_mut(id.0 as usize - 1) {
                operation.client = format!("{}/{}", operation.client, dispatch.session);
            }
        }
        history
    }

    /// The periods in which some node was working, or running a long script. They may overlap.
    pub(crate) fn computing_periods(&self) -> impl Iterator<Item = &Range<Mono>> {
        let logs = [&self.busy, &self.script_slices].into_iter();
        logs.flat_map(|log| log.nodes().flat_map(move |node| log.periods(node)))
    }

    /// When the first fault began.
    pub fn first_fault(&self) -> Option<Mono> {
        self.injected_faults.iter().map(|fault| fault.from).min()
    }

    /// When the first fault began, or the first order was carried out.
    pub fn first_trouble(&self) -> Option<Mono> {
        self.completed_orders.iter().map(|order| order.at).chain(self.first_fault()).min()
    }

    /// Whether the run was aborted before its faults, because the nodes or the programs did not get ready.
    pub fn never_began(&self) -> bool {
        self.abort_reason.is_some() && self.phase_end == Mono(0)
    }

    /// The kinds of the faults that were active at the first of these operations. If there were none, of those that are
    /// next to it in time; without operations, of all faults.
    pub fn faults_around(&self, operations: &[OpId]) -> Vec<FaultKind> {
        let first = self.history.iter().find(|operation| operations.contains(&operation.id));
        let distance = |fault: &InjectedFault| {
            let Some(operation) = first else { return Nanos::ZERO };
            let (begun, ended) = (operation.invoked, operation.completed.unwrap_or(self.stopped));
            fault.from.since(ended).max(begun.since(fault.until.unwrap_or(self.phase_end)))
        };
        let nearest = self.injected_faults.iter().map(distance).min();
        let around = self.injected_faults.iter().filter(|fault| Some(distance(fault)) == nearest);
        around.map(|fault| std::mem::discriminant(&fault.fault)).collect()
    }

    /// When the last fault ended; without a fault, when the time for them was over.
    pub fn faults_end(&self) -> Mono {
        let ends = self.injected_faults.iter().map(|fault| fault.until.unwrap_or(self.phase_end));
        ends.max().unwrap_or(self.phase_end)
    }

    /// The time from the end of the last fault until all nodes agree, have caught up and serve writes. Time in which
    /// no client asks does not count.
    pub(crate) fn recovery(&self) -> Option<Nanos> {
        let (end, agreed) = (self.faults_end(), self.recovered.and(self.agreed)?);
        let mut asked =
            self.history.iter().filter(|asked| asked.invoked > end && asked.action != Action::Read);
        let first = asked.clone().map(|asked| asked.invoked).min().unwrap_or(end);
        let served =
            asked.clone().filter(|asked| asked.is_served()).filter_map(|asked| asked.completed).min();
        let waited = served.map_or(Nanos::ZERO, |served| served.since(first));
        // If a write has failed before the first one was served, the nodes were unable to serve until then. Otherwise
        // they may have been able from the end of the faults, and only the wait for that first reply counts.
        let has_failed_before =
            asked.any(|asked| !asked.is_served() && served.is_some_and(|served| asked.invoked < served));
        let serves = if has_failed_before { served.unwrap_or(end) } else { end + waited };
        Some(agreed.max(serves).since(end))
    }
}
