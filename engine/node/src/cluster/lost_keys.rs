//! Keys in slots that this node does not own: found after a load, and deleted in slices.
//!
//! A migration deletes keys only when their target has secured them. For all other keys in foreign slots,
//! this node cannot know whether their owner has them: it may be Redis, Valkey, or a node that
//! has lost its files. So a node that keeps files first sets its dataset aside, in
//! `foreign-keys-<time>-<node>.rdb`.

use squall_cluster::{Member, SlotSet};
use squall_commands::{Engine, Role};
use squall_store::Slot;

use super::{ClusterPart, ClusterState};
use crate::effect::Effects;

impl ClusterPart {
    /// Ends the process, and returns false, if keys would be deleted or hidden because
    /// `cluster-whole-databases` has changed.
    pub fn check_whole_databases(&self, engine: &Engine, effects: &mut Effects) -> bool {
        let Some(cluster) = self.protocol().filter(|_| !engine.data.loading) else { return true };
        let is_foreign = |slot| {
            let is_not_my_primary = |owner: &Member| Some(owner.id) != cluster.myself().primary;
            cluster.belongs_to_another_shard(slot) && cluster.owner(slot).is_some_and(is_not_my_primary)
        };
        let conflict = engine.whole_databases_conflict(is_foreign);
        conflict.map(|reason| effects.fatal(reason)).is_none()
    }

    /// Compares the loaded keys with nodes.conf. Keys in slots of other nodes are outdated, as in a snapshot
    /// from before a migration. Slots that have keys and no owner are taken, as after a restore from a
    /// backup.
    pub fn reconcile_slots(&mut self, engine: &Engine, effects: &mut Effects) {
        if !self.check_whole_databases(engine, effects) {
            return;
        }
        let Some(state) = self.running_mut() else { return };
        let cluster = &mut state.cluster;
        if !cluster.myself().is_primary() || cluster.is_forgotten() {
            return;
        }
        let me = cluster.myself().id;
        let noted = cluster.migrations().recorded_slots();
        let mut foreign = SlotSet::default();
        let mut unowned = SlotSet::default();
        for slot in all_slots().filter(|slot| engine.data.keys_in_slot(*slot) > 0) {
            match cluster.owner(slot).map(|node| node.id) {
                // The slot is moving, and the outcome of that move decides what becomes of its keys.
                _ if noted.contains(slot) || cluster.importing_from(slot).is_some() => {}
                Some(owner) if owner == me => {}
                Some(_) => _ = foreign.insert(slot),
                None => _ = unowned.insert(slot),
            }
        }
        let described = |slots: &SlotSet| {
            let keys: usize = slots.iter().map(|slot| engine.data.keys_in_slot(slot)).sum();
            format!("{keys} loaded keys in {}", shown_slots(slots))
        };
        if !foreign.is_empty() {
            effects.warning(format!("Deleting {}, which belong to other nodes", described(&foreign)));
            state.lost_slots.extend(foreign.iter());
        }
        let has_granted_keys =
            cluster.migrations().recorded_grants().any(|slot| engine.data.keys_in_slot(slot) > 0);
        // Slots without an owner are not taken in two cases. In a group, every member would take them. In a
        // cluster that runs itself, their keys are left over from a former shard.
        let may_take = !unowned.is_empty()
            && engine.config.group_members.is_empty()
            && cluster.membership().cluster_id().is_none();
        if may_take && cluster.add_slots(&unowned, engine.data.now).is_ok() {
            effects
                .warning(format!("There are {} without an owner: this node takes them", described(&unowned)));
        }
        if !foreign.is_empty() || has_granted_keys {
            state.set_aside_before_purge(engine);
        }
    }

    /// Deletes up to `budget` keys whose slots belong to other nodes now.
    pub fn drop_lost_keys(&mut self, engine: &mut Engine, mut budget: usize) {
        let Some(state) = self.running_mut() else { return };
        while budget > 0
            && let Some(slot) = state.lost_slots.front().copied()
        {
            // A slot that has come back in the meantime keeps its keys.
            let is_lost = state.cluster.belongs_to_another_shard(slot);
            let dropped = if is_lost { engine.purge_slot(slot, budget) } else { 0 };
            if dropped < budget {
                state.lost_slots.pop_front();
            }
            // An empty slot costs one unit too, so that a slice ends even if it finds no keys.
            budget -= dropped.max(1);
        }
        if state.lost_slots.is_empty() && std::mem::take(&mut state.saves_after_purge) {
            engine.snapshot_requested = true;
        }
    }
}

impl ClusterState {
    /// Deletes the keys in other shards' slots that this node had when it became a primary. A replica deletes
    /// no keys itself, so one that is promoted after a restart may have loaded keys of slots that have moved
    /// away.
    ///
    /// The keys of a slot are deleted only when its owner has claimed it again since the promotion:
    ///
    /// 1. A replica receives the keys of a slot that its shard imports, and restarts before its nodes.conf
    ///    has the new owner.
    /// 2. It is promoted, and takes the slot for that of the former owner.
    /// 3. It deletes keys that the former owner no longer has.
    pub fn sweep_inherited_keys(&mut self, engine: &Engine, effects: &mut Effects) {
        let cluster = &self.cluster;
        if engine.data.role != Role::Primary || engine.data.loading || !cluster.myself().is_primary() {
            return self.inherited_slots = None;
        }
        if self.inherited_slots.as_ref().is_some_and(|(_, slots)| slots.is_empty()) || cluster.is_forgotten()
        {
            return;
        }
        let moving = cluster.migrations().recorded_slots();
        let deleted = SlotSet::from_iter(self.lost_slots.iter().copied());
        let is_stray = |slot: &Slot| {
            let is_settled =
                moving.contains(*slot) || deleted.contains(*slot) || cluster.importing_from(*slot).is_some();
            engine.data.keys_in_slot(*slot) > 0 && cluster.belongs_to_another_shard(*slot) && !is_settled
        };
        let (since, mut strays): (_, SlotSet) = match self.inherited_slots.take() {
            Some((since, slots)) => (since, slots.iter().filter(is_stray).collect()),
            None => (engine.data.now.mono, all_slots().filter(is_stray).collect()),
        };
        let lost = cluster.claimed_elsewhere_since(&strays, since);
        strays.subtract(&lost);
        self.inherited_slots = Some((since, strays));
        if !lost.is_empty() {
            effects
                .warning(format!("Deleting the keys of {}, which belong to other nodes", shown_slots(&lost)));
            self.lost_slots.extend(lost.iter());
            self.set_aside_before_purge(engine);
        }
    }

    /// Holds back the deletion of keys until the dataset has been saved in a file of its own.
    pub fn set_aside_before_purge(&mut self, engine: &Engine) {
        let seconds = engine.data.now.unix_seconds();
        let id = self.cluster.myself().id.to_string();
        self.foreign_keys.get_or_insert_with(|| format!("foreign-keys-{seconds}-{}.rdb", &id[..8]));
    }
}

fn all_slots() -> impl Iterator<Item = Slot> {
    (0..squall_store::SLOT_COUNT as u64).filter_map(Slot::checked)
}

/// Describes slots for the log, as in `3 slots (0-1 7)`. Only the first few ranges are shown.
fn shown_slots(slots: &SlotSet) -> String {
    const RANGES_MAX: usize = 10;
    let ranges = slots.ranges();
    let shown =
        |(first, last): &(_, _)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    let text: Vec<String> = ranges.iter().take(RANGES_MAX).map(shown).collect();
    let more = if ranges.len() > RANGES_MAX { " ..." } else { "" };
    format!("{} slots ({}{more})", slots.len(), text.join(" "))
}
