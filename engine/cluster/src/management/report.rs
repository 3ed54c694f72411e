//! What a node tells the manager of itself, and the sizes of its slots, which it measures a few at a time.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_planner::SLOT_WEIGHT;

use super::Management;
use super::message::{Message, Report};
use crate::cluster::Cluster;
use crate::slots::{Slot, SlotSet};
use crate::{JobState, NodeId, Operation};

/// How many keys and slots one tick looks at: about a millisecond of work for slots that were never measured,
/// and a fraction of that for the others.
const WORK_FOR_NEW_SLOTS: usize = 20_000;
const WORK_FOR_OLD_SLOTS: usize = 3_000;
/// All slots are measured again after this time, or when the memory has changed by one `CHANGE_DIVISOR`th.
const SIZES_AGE_MAX: Nanos = Nanos::from_secs(60);
const CHANGE_DIVISOR: u64 = 64;
/// For how many node timeouts a node has to run before it counts as steady. One that keeps crashing should
/// not be made a primary.
const STEADY_NODE_TIMEOUTS: u64 = 2;

#[derive(Default)]
pub(super) struct SlotSizes {
    measured: SlotSet,
    /// The sizes of the measured slots that have keys.
    bytes: BTreeMap<u16, u64>,
    /// The slots that the running pass has yet to measure again.
    outdated: SlotSet,
    /// When that pass began, and the memory then.
    pass: (Mono, u64),
}

impl SlotSizes {
    /// Measures some of this node's slots, at a node that uses `memory` bytes.
    pub fn measure(&mut self, cluster: &Cluster, memory: u64, mut measure: impl FnMut(Slot) -> (u64, usize)) {
        let own = &cluster.members.me().slots;
        if self.measured != *own {
            for slot in self.measured.without(own) {
                self.bytes.remove(&slot.number());
            }
            self.measured.intersect(own);
            self.outdated.intersect(own);
        }
        let weight = memory + own.len() as u64 * SLOT_WEIGHT;
        let is_old = cluster.now.mono.since(self.pass.0) >= SIZES_AGE_MAX;
        if self.outdated.is_empty() && (is_old || memory.abs_diff(self.pass.1) > weight / CHANGE_DIVISOR) {
            self.outdated = self.measured.clone();
            self.pass = (cluster.now.mono, memory);
        }
        if self.outdated.is_empty() && self.measured == *own {
            return;
        }
        let mut fresh = own.clone();
        fresh.subtract(&self.measured);
        let (slots, mut work) = if fresh.is_empty() {
            (self.outdated.clone(), WORK_FOR_OLD_SLOTS)
        } else {
            (fresh, WORK_FOR_NEW_SLOTS)
        };
        let mut done = SlotSet::default();
        for slot in slots.iter() {
            let (bytes, keys) = measure(slot);
            if bytes == 0 {
                self.bytes.remove(&slot.number());
            } else {
                self.bytes.insert(slot.number(), bytes);
            }
            done.insert(slot);
            work = work.saturating_sub(keys + 1);
            if work == 0 {
                break;
            }
        }
        self.measured.unite(&done);
        self.outdated.subtract(&done);
    }
}

impl Management {
    /// Answers the manager with a report, and with this node's tombstones if they differ from the manager's.
    pub(super) fn answer_survey(
        &mut self,
        cluster: &mut Cluster,
        manager: NodeId,
        round: u64,
        plan: Vec<String>,
        tombstones: u64,
    ) {
        self.plan = Some((plan, cluster.now.mono));
        if tombstones != cluster.membership.tombstone_digest() {
            cluster.send_management(manager, &cluster.membership.tombstones());
        }
        self.owed_report = Some((manager, round));
        self.send_owed_report(cluster);
    }

    /// Sends the report that the manager waits for, as soon as that is possible. A node that joins or leaves
    /// a shard cannot report for a moment, and the round would otherwise wait for its timeout.
    pub(super) fn send_owed_report(&mut self, cluster: &mut Cluster) {
        if let Some((manager, round)) = self.owed_report
            && cluster.header().is_some()
            && let Some(report) = self.report(cluster)
        {
            self.owed_report = None;
            cluster.send_management(manager, &Message::Report { round, report: Box::new(report) });
        }
    }

    /// This node's report. `None` while the dataset is being loaded.
    pub(super) fn report(&mut self, cluster: &mut Cluster) -> Option<Report> {
        let facts = self.facts.clone()?;
        let ticket = self.orders.ticket(cluster);
        let me = cluster.members.me();
        let sizes = &self.sizes;
        let timeout = cluster.options.node_timeout;
        let jobs = cluster.migrations.status(1);
        let failed =
            jobs.iter().rfind(|job| job.operation == Operation::Import && job.state == JobState::Failed);
        let failed = failed.filter(|job| cluster.now.mono.since(job.updated.mono) < timeout);
        let is_migrating = jobs.iter().any(|job| !job.state.is_over());
        Some(Report {
            ticket,
            shard: me.shard,
            slot_count: me.slots.len(),
            slot_bytes: sizes.bytes.iter().map(|(slot, bytes)| (*slot, *bytes)).collect(),
            known_nodes: cluster.members.tally().joined,
            tombstones: cluster.membership.tombstone_digest(),
            is_founder: cluster.membership.is_founder(),
            is_paused: cluster.options.policy().is_paused,
            is_draining: cluster.membership.is_draining_now(),
            is_steady: cluster.now.mono.since(cluster.started).0 / STEADY_NODE_TIMEOUTS >= timeout.0,
            has_copy: me.is_primary() || cluster.replication.has_synced,
            // A primary without its data must not count as a copy that makes the absent replica dispensable.
            is_linked: me.is_primary() && !cluster.awaits_last_copy() || cluster.replication.link_up,
            has_open_slots: me.is_primary() && cluster.has_open_slots(),
            delays_moves: is_migrating
                || failed.is_some()
                || sizes.measured != me.slots
                || self.orders.is_resting(cluster),
            activity: self.activity(cluster),
            failure: failed.map(|job| job.message.clone()),
            lacks_groups: !cluster.membership.has_groups,
            facts,
        })
    }

    /// What keeps this node from taking an order, in the words of CLUSTER PLAN.
    pub(super) fn activity(&self, cluster: &Cluster) -> Option<String> {
        let mut jobs = cluster.migrations.status(0).into_iter();
        if let Some(job) = jobs.find(|job| !job.state.is_over()) {
            let trouble = if job.message.is_empty() { String::new() } else { format!(" ({})", job.message) };
            let verb = if job.operation == Operation::Import { "takes" } else { "gives" };
            return Some(format!("{verb} {} slots{trouble}", job.slots.len()));
        }
        let group = self.facts.as_ref().and_then(|facts| facts.group.as_ref());
        let activities = [
            (group.is_some_and(|group| group.has_moved), "takes back a member that has a new address"),
            (cluster.manual_failover.is_some() || cluster.failover_pause.is_some(), "changes its primary"),
            // A new replica would copy the empty dataset, and the manager would then forget the one with the keys.
            (cluster.awaits_last_copy(), "has lost its data, and waits for a replica that is away"),
            (self.orders.is_releasing(cluster), "lets a replica go"),
            (self.facts.as_ref().is_some_and(|facts| facts.is_deleting), "deletes keys that have moved"),
        ];
        activities.into_iter().find(|(is_so, _)| *is_so).map(|(_, text)| text.to_owned())
    }
}
