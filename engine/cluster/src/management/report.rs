//! What a node tells the manager of itself, and the sizes of its slots, which it measures a few at a time.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_planner::SLOT_WEIGHT;

use super::message::{Message, Report};
use crate::cluster::Cluster;
use crate::slots::{Slot, SlotSet};
use crate::{JobState, NodeId, Operation};

/// Keys and slots that one tick looks at: about a millisecond for new slots, and a fraction of it for the others.
const WORK_FOR_NEW_SLOTS: usize = 20_000;
const WORK_FOR_OLD_SLOTS: usize = 3_000;
/// All slots are measured again after this time, or when the memory has changed by this part.
const SIZES_AGE_MAX: Nanos = Nanos::from_secs(60);
const CHANGE_DIVISOR: u64 = 64;
/// A node is steady after so many node timeouts.
const STEADY_NODE_TIMEOUTS: u64 = 2;

#[derive(Default)]
pub(super) struct SlotSizes {
    measured: SlotSet,
    /// Of the measured slots that have keys.
    bytes: BTreeMap<u16, u64>,
    /// The slots that the running pass has yet to measure again.
    outdated: SlotSet,
    /// When that pass began, and the memory then.
    pass: (Mono, u64),
}

impl Cluster {
    /// Measures some of this node's slots. `measure` returns the bytes of a slot, and at how many keys it has looked.
    pub fn measure_slots(&mut self, mut measure: impl FnMut(Slot) -> (u64, usize)) {
        let Some(memory) = self.management.facts.as_ref().map(|facts| facts.memory_bytes) else { return };
        let (own, sizes) = (&self.members.me().slots, &mut self.management.sizes);
        if sizes.measured != *own {
            sizes.measured.without(own).for_each(|slot| _ = sizes.bytes.remove(&slot.number()));
            sizes.measured.intersect(own);
            sizes.outdated.intersect(own);
        }
        let weight = memory + own.len() as u64 * SLOT_WEIGHT;
        let is_old = self.now.mono.since(sizes.pass.0) >= SIZES_AGE_MAX;
        if sizes.outdated.is_empty() && (is_old || memory.abs_diff(sizes.pass.1) > weight / CHANGE_DIVISOR) {
            (sizes.outdated, sizes.pass) = (sizes.measured.clone(), (self.now.mono, memory));
        }
        if sizes.outdated.is_empty() && sizes.measured == *own {
            return;
        }
        let mut fresh = own.clone();
        fresh.subtract(&sizes.measured);
        let (slots, mut work) = match fresh.is_empty() {
            true => (sizes.outdated.clone(), WORK_FOR_OLD_SLOTS),
            false => (fresh, WORK_FOR_NEW_SLOTS),
        };
        let mut done = SlotSet::default();
        for slot in slots.iter() {
            let (bytes, keys) = measure(slot);
            match bytes {
                0 => sizes.bytes.remove(&slot.number()),
                _ => sizes.bytes.insert(slot.number(), bytes),
            };
            done.insert(slot);
            work = work.saturating_sub(keys + 1);
            if work == 0 {
                break;
            }
        }
        sizes.measured.unite(&done);
        sizes.outdated.subtract(&done);
    }

    pub(super) fn answer_survey(&mut self, manager: NodeId, round: u64, plan: Vec<String>, tombstones: u64) {
        self.management.plan = Some((plan, self.now.mono));
        if tombstones != self.tombstone_digest() {
            self.tell(manager, &self.tombstones());
        }
        self.management.owed_report = Some((manager, round));
        self.send_owed_report();
    }

    /// A node that joins or leaves a shard cannot report for a moment.
    pub(super) fn send_owed_report(&mut self) {
        if let Some((manager, round)) = self.management.owed_report.filter(|_| self.header().is_some())
            && let Some(report) = self.report()
        {
            self.management.owed_report = None;
            self.tell(manager, &Message::Report { round, report: Box::new(report) });
        }
    }

    /// None while the dataset is being loaded.
    pub(super) fn report(&mut self) -> Option<Report> {
        let (facts, ticket) = (self.management.facts.clone()?, self.ticket());
        let (me, sizes, timeout) = (self.members.me(), &self.management.sizes, self.options.node_timeout);
        let jobs = self.slot_migration_status(1);
        let failed =
            jobs.iter().rfind(|job| job.operation == Operation::Import && job.state == JobState::Failed);
        let failed = failed.filter(|job| self.now.mono.since(job.updated.mono) < timeout);
        let is_migrating = jobs.iter().any(|job| !job.state.is_over());
        Some(Report {
            ticket,
            shard: me.shard,
            slot_count: me.slots.len(),
            slot_bytes: sizes.bytes.iter().map(|(slot, bytes)| (*slot, *bytes)).collect(),
            known_nodes: self.members.tally().joined,
            tombstones: self.tombstone_digest(),
            is_founder: self.is_founder(),
            is_paused: self.policy().is_paused,
            is_draining: self.gives_work_away(),
            is_steady: self.now.mono.since(self.started).0 / STEADY_NODE_TIMEOUTS >= timeout.0,
            has_copy: me.is_primary() || self.replication.has_synced,
            is_linked: me.is_primary() || self.replication.link_up,
            has_open_slots: me.is_primary() && self.has_open_slots(),
            delays_moves: is_migrating || failed.is_some() || sizes.measured != me.slots || self.is_resting(),
            activity: self.activity(),
            failure: failed.map(|job| job.message.clone()),
            facts,
        })
    }

    /// What keeps this node from taking an order.
    pub(super) fn activity(&self) -> Option<String> {
        let mut jobs = self.slot_migration_status(0).into_iter();
        if let Some(job) = jobs.find(|job| !job.state.is_over()) {
            let trouble = if job.message.is_empty() { String::new() } else { format!(" ({})", job.message) };
            let verb = if job.operation == Operation::Import { "takes" } else { "gives" };
            return Some(format!("{verb} {} slots{trouble}", job.slots.len()));
        }
        let activities = [
            (self.manual_failover.is_some() || self.failover_pause.is_some(), "changes its primary"),
            (self.is_releasing(), "lets a replica go"),
            (
                self.management.facts.as_ref().is_some_and(|facts| facts.is_deleting),
                "deletes keys that have moved",
            ),
        ];
        activities.into_iter().find(|(is_so, _)| *is_so).map(|(_, text)| text.to_owned())
    }
}
