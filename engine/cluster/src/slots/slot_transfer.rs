//! Moving slots key by key, as ordered by an operator: SETSLOT MIGRATING at the source, IMPORTING at the
//! target, then NODE at both.
//!
//! A primary sends each step to its replicas first, through the replication stream, and then executes it. So
//! a replica that takes over knows which slots are open. An owner that a replica knows only from such a step
//! is **unconfirmed** until a claim on the bus shows it.

use squall_clock::{Mono, Nanos, Now};

use crate::admin::OrderResult;
use crate::cluster::Cluster;
use crate::durability::Durability;
use crate::probes::ClusterProbe;
use crate::{Epoch, NodeId, Slot, SlotSet};

/// A SETSLOT expires this many node timeouts after the replicas received it.
const SET_SLOT_NODE_TIMEOUTS: u64 = 2;

/// The argument of CLUSTER SETSLOT.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetSlot {
    Stable,
    Migrating(NodeId),
    Importing(NodeId),
    Owner(NodeId),
}

/// The new or former owner of a slot according to a SETSLOT NODE, while not all nodes know of that step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnconfirmedOwner {
    pub owner: NodeId,
    since: Mono,
}

impl Cluster {
    /// How long a primary waits until its replicas have a SETSLOT, unless the operator gives a time.
    pub fn set_slot_timeout(&self) -> Nanos {
        self.options.node_timeouts(SET_SLOT_NODE_TIMEOUTS)
    }

    /// Whether SETSLOT is allowed. `has_keys`: this node has keys of the slot.
    pub fn check_set_slot(&self, slot: Slot, step: SetSlot, has_keys: bool) -> OrderResult {
        if !self.members.me().is_primary() {
            return Err("ERR Please use SETSLOT only with masters.".into());
        }
        let is_mine = self.members.owner(slot) == Some(self.my_id());
        // Taking a slot takes a new epoch. If a successor has replaced this node, that epoch would take back
        // all its other slots too.
        if step == SetSlot::Owner(self.my_id()) && !is_mine && self.may_have_been_replaced() {
            return Err("ERR This node may have been replaced meanwhile: it hands over, has voted for a replica of its own, \
                        or has been without the majority. Try again after a node timeout."
                .into());
        }
        let (SetSlot::Migrating(other) | SetSlot::Importing(other) | SetSlot::Owner(other)) = step else {
            return Ok(());
        };
        match step {
            SetSlot::Migrating(_) if !is_mine => {
                return Err(format!("ERR I'm not the owner of hash slot {slot}").into());
            }
            SetSlot::Importing(_) if is_mine => {
                return Err(format!("ERR I'm already the owner of hash slot {slot}").into());
            }
            _ => {}
        }
        match self.members.get(other) {
            None => return Err(format!("ERR I don't know about node {other}").into()),
            Some(node) if !node.is_primary() => return Err("ERR Target node is not a master".into()),
            Some(_) => {}
        }
        // Keys that have not moved yet would be lost: clients are sent to the new owner from now on.
        if matches!(step, SetSlot::Owner(_)) && is_mine && other != self.my_id() && has_keys {
            return Err(format!(
                "ERR Can't assign hashslot {slot} to a different node while I still hold keys for this hash slot."
            )
            .into());
        }
        Ok(())
    }

    /// CLUSTER SETSLOT, at a primary.
    pub fn set_slot(&mut self, slot: Slot, step: SetSlot, has_keys: bool, now: Now) -> OrderResult {
        self.now = now;
        self.check_set_slot(slot, step, has_keys)?;
        match step {
            SetSlot::Stable | SetSlot::Migrating(_) | SetSlot::Importing(_) => {
                let was_open = self.slot_transfer(slot) != SetSlot::Stable;
                self.set_open_slot(slot, step);
                match step {
                    SetSlot::Stable if was_open => self.probes.insert(ClusterProbe::SlotClosed),
                    SetSlot::Stable => {}
                    _ => self.probes.insert(ClusterProbe::SlotOpened),
                }
                self.durability.save_open_slots(step);
            }
            SetSlot::Owner(owner) => {
                if owner == self.my_id() {
                    self.take_slot(slot)
                } else {
                    self.give_slot(slot, owner)
                }
                self.update_availability();
            }
        }
        self.save_if_due(false);
        Ok(())
    }

    /// The open state of the slot, as the SETSLOT that leads to it.
    pub fn slot_transfer(&self, slot: Slot) -> SetSlot {
        let migrating = self.migrating.get(&slot).map(|to| SetSlot::Migrating(*to));
        migrating
            .or_else(|| self.importing.get(&slot).map(|from| SetSlot::Importing(*from)))
            .unwrap_or(SetSlot::Stable)
    }

    /// Applies a SETSLOT from the replication stream at a replica. The replica only remembers the step, in
    /// case it has to replace its primary.
    pub fn replay_set_slot(&mut self, slot: Slot, step: SetSlot, now: Now) {
        self.now = now;
        if self.members.me().is_primary() {
            return;
        }
        let was_unconfirmed = self.unconfirmed_owners.remove(&slot).is_some();
        let owner = self.members.owner(slot);
        // The stream may lag behind the bus, and bring the beginning of a move whose end a claim has already
        // shown. The slot would then stay open for ever. The target may have been replaced by its replica since.
        let is_over = match step {
            SetSlot::Migrating(to) => {
                owner.is_some_and(|owner| self.members.same_shard(owner, to)) && !was_unconfirmed
            }
            SetSlot::Importing(_) => owner == self.members.me().primary && !was_unconfirmed,
            SetSlot::Stable | SetSlot::Owner(_) => false,
        };
        let imported_from = self.importing.get(&slot).copied();
        self.set_open_slot(slot, if is_over { SetSlot::Stable } else { step });
        // The primary may yet fail before it executes the step. So the owner in the table does not change
        // until a claim confirms it.
        if let SetSlot::Owner(new_owner) = step
            && owner != Some(new_owner)
        {
            self.unconfirmed_owners.insert(slot, UnconfirmedOwner { owner: new_owner, since: now.mono });
            // nodes.conf has no unconfirmed owners. If it called the slot stable before the primary's claim
            // arrives, this node would take the imported keys for strays after a restart.
            if let Some(source) = imported_from
                && Some(new_owner) == self.members.me().primary
            {
                self.importing.insert(slot, source);
            }
        }
        self.durability.save_open_slots(step);
        self.save_if_due(false);
    }

    /// Forgets the open slots at a replica that may have missed steps. Its primary is going to send them
    /// again.
    pub fn clear_open_slots(&mut self, now: Now) {
        self.now = now;
        if !self.members.me().is_primary() {
            self.migrating.clear();
            self.importing.clear();
            self.durability.save_soon();
            self.save_if_due(false);
        }
    }

    fn set_open_slot(&mut self, slot: Slot, step: SetSlot) {
        match step {
            SetSlot::Migrating(to) => {
                // The slot goes back, so the next claim of its former owner is a new one, and
                // `keep_taken_slots` must not fight it. Otherwise both nodes would keep the slot, each with
                // an ever higher epoch.
                self.former_owners
                    .retain(|taken, from| *taken != slot || !self.members.same_shard(from.owner, to));
                self.migrating.insert(slot, to);
            }
            SetSlot::Importing(from) => {
                self.importing.insert(slot, from);
            }
            SetSlot::Stable | SetSlot::Owner(_) => {
                self.importing.remove(&slot);
                self.migrating.remove(&slot);
            }
        }
    }

    /// Applies the SETSLOT NODE steps that `primary` may not have announced, now that this node replaces it.
    /// Otherwise:
    ///
    /// 1. An operator moves a slot from B to A, and ends with SETSLOT NODE at both.
    /// 2. A fails before its claim has left, and A1 is elected without the slot.
    /// 3. B no longer claims the slot either, so nobody serves it.
    pub(crate) fn apply_unconfirmed_owners(&mut self, primary: NodeId) {
        let myself = self.my_id();
        let last_contact = self.members.get(primary).and_then(|node| node.data_received).unwrap_or(Mono(0));
        for (slot, unconfirmed) in std::mem::take(&mut self.unconfirmed_owners) {
            // The primary was still heard long after the step, and its claim never showed it. So it did not
            // execute the step.
            if unconfirmed.since + self.set_slot_timeout() < last_contact {
                continue;
            }
            // The step may name an earlier primary of this shard, if there have been several failovers since.
            if unconfirmed.owner == primary || self.members.same_shard(unconfirmed.owner, myself) {
                self.members.set_owner(slot, Some(myself));
            } else if self.members.owner(slot) == Some(myself)
                && self.members.joined(unconfirmed.owner).is_some()
            {
                self.members.set_owner(slot, Some(unconfirmed.owner));
            }
        }
        // Closes slots whose transfer has ended without a step in the stream.
        let owner = |slot: &Slot| self.members.owner(*slot);
        self.migrating.retain(|slot, _| owner(slot) == Some(myself));
        self.importing.retain(|slot, _| owner(slot) != Some(myself));
    }

    /// Whether any slot is open, or has an unconfirmed owner.
    pub(crate) fn has_open_slots(&self) -> bool {
        !(self.unconfirmed_owners.is_empty() && self.migrating.is_empty() && self.importing.is_empty())
    }

    /// Updates what this node knows of a slot's transfer, after a claim has changed its owner from `before`
    /// to `owner`.
    pub(crate) fn update_open_slot(&mut self, slot: Slot, before: Option<NodeId>, owner: NodeId) {
        let shard_primary = self.members.my_shard_primary();
        // Older messages may still name the primary as the owner of a slot that it gave away.
        if self
            .unconfirmed_owners
            .get(&slot)
            .is_some_and(|unconfirmed| unconfirmed.owner == owner || owner != shard_primary)
        {
            self.unconfirmed_owners.remove(&slot);
        }
        // Until now the slot may have been assigned to an earlier primary of this shard.
        if before == Some(shard_primary) || self.migrating.get(&slot) == Some(&owner) {
            self.migrating.remove(&slot);
        }
        match self.importing.get(&slot) {
            // The first claim that this replica hears may be that of its primary's successor. If it took that node for a
            // new source, it would import the slot from its own primary for ever.
            Some(_) if self.members.same_shard(owner, shard_primary) => {
                self.importing.remove(&slot);
            }
            // A replica of the source has replaced it, and has the remaining keys.
            Some(source) if Some(*source) == before => {
                self.importing.insert(slot, owner);
            }
            Some(_) | None => {}
        }
    }

    /// Executes SETSLOT NODE with this node's id: takes the slot under an epoch that all other nodes accept.
    pub(crate) fn take_slot(&mut self, slot: Slot) {
        let myself = self.my_id();
        let was_importing = self.importing.remove(&slot).is_some();
        self.probes.insert(ClusterProbe::SlotMoved);
        let former = self.members.owner(slot).filter(|owner| *owner != myself);
        if let Some(owner) = former {
            self.former_owners.insert(slot, UnconfirmedOwner { owner, since: self.now.mono });
        }
        self.members.set_owner(slot, Some(myself));
        // The claim has to beat the former owner's, or the other nodes would ignore it. That holds even if
        // the operator has skipped IMPORTING. No new epoch is needed if this node has the highest already, and no other owner
        // shares it. The leaders of two groups can win the same one.
        let highest = self.members.iter().map(|node| node.config_epoch).max().unwrap_or_default();
        let is_shared = self.members.owners().any(|node| node.id != myself && node.config_epoch == highest);
        let is_highest = self.members.me().config_epoch == highest && highest.0 > 0 && !is_shared;
        if (was_importing || former.is_some()) && !is_highest {
            self.take_next_epoch();
        } else {
            self.durability.save_and_announce();
        }
    }

    /// Defends slots that this node has just taken by SETSLOT NODE against their former owner's shard, by
    /// taking a still higher epoch. Otherwise:
    ///
    /// 1. A takes a slot from B under epoch 5. B has not got its own SETSLOT NODE yet.
    /// 2. B, or its successor, gets epoch 6 for another reason, and its claim wins the slot back. A deletes
    ///    the keys.
    /// 3. B gets the SETSLOT NODE and gives the slot up. Nobody owns it, and its keys are lost.
    pub(crate) fn keep_taken_slots(&mut self, claimant: NodeId, epoch: Epoch, claims: &SlotSet) {
        let now = self.now.mono;
        let timeout = self.set_slot_timeout();
        let myself = self.my_id();
        let members = &self.members;
        let was_theirs = |taken: &UnconfirmedOwner| members.same_shard(taken.owner, claimant);
        // The defence ends when the former owner stops claiming the slot, or after the timeout.
        self.former_owners.retain(|slot, taken| {
            let is_mine = members.owner(*slot) == Some(myself) && taken.since + timeout > now;
            is_mine && (!was_theirs(taken) || claims.contains(*slot))
        });
        let is_contested = self.former_owners.values().any(was_theirs);
        // A lower claim loses anyway. And a primary that may have been replaced takes no new epoch.
        if is_contested && epoch >= self.members.me().config_epoch && !self.may_have_been_replaced() {
            self.take_next_epoch();
        }
    }

    /// Executes SETSLOT NODE with another node's id.
    pub(crate) fn give_slot(&mut self, slot: Slot, to: NodeId) {
        let was_mine = self.members.owner(slot) == Some(self.my_id());
        if was_mine {
            self.migrating.remove(&slot);
        }
        self.probes.insert(ClusterProbe::SlotMoved);
        self.importing.remove(&slot);
        self.former_owners.remove(&slot);
        self.members.set_owner(slot, Some(to));
        // Giving up a slot is no claim. After a crash that loses it, the new owner announces the slot again.
        self.durability.save_soon();
        if was_mine {
            self.follow_if_without_slots(to);
        }
    }

    /// Makes this primary a replica of `new_owner` if it has given its last slots to that node. Its replicas
    /// will follow that node too.
    pub(crate) fn follow_if_without_slots(&mut self, new_owner: NodeId) {
        let me = self.members.me();
        let is_without_slots = me.is_primary() && me.slots.is_empty() && self.options.allow_replica_migration;
        if is_without_slots && self.members.get(new_owner).is_some_and(crate::Member::is_primary) {
            self.notice(format!("My last slots are given away. I follow {new_owner} from now on"));
            self.follow(new_owner);
        }
    }
}

impl Durability {
    /// Schedules the write of nodes.conf after a step. An opened slot is saved at once, because keys begin to
    /// move. A node that forgot it in a crash would delete the keys that it has got, or deny those that it
    /// has given away.
    fn save_open_slots(&mut self, step: SetSlot) {
        match step {
            SetSlot::Migrating(_) | SetSlot::Importing(_) => self.save_now(),
            SetSlot::Stable | SetSlot::Owner(_) => self.save_soon(),
        }
    }
}
