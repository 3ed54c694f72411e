//! A shard that is a group: its nodes elect their primary among themselves, so that no acknowledged write is lost
//! (`squall-group`). The group decides which node leads. The cluster decides only about slots and epochs: the node that
//! leads asks the voters at once, and takes the slots of the shard's former primary when a majority has agreed. The
//! vote of that primary is the group's: the node that leads it speaks for the primary until it has replaced it. So
//! shards can replace their primaries when all have failed together.
//!
//! - `candidate`: a node of a group stands when it leads the group, and never because a primary seems to have failed;
//! - each member stands only in epochs of its own, as proposers do in Paxos. A leader counts the group's vote for itself
//!   without a record that its successor would have, so two of them could otherwise win one epoch with different voters;
//! - a node that does not lead claims no new epoch, and continues no slot migration.

use squall_clock::{Mono, Now};

use crate::cluster::Cluster;
use crate::member::Member;
use crate::{Epoch, NodeId, ShardId, SlotSet};

/// This node's part in the group that its shard is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardGroup {
    /// The same at all members.
    pub shard: ShardId,
    /// This node is the group's primary.
    pub leads: bool,
    /// This node's place in the group's list of members, from zero, and the length of that list.
    pub seat: (usize, usize),
}

impl ShardGroup {
    /// The first epoch from `least` on in which this member may stand.
    pub(crate) fn own_epoch_from(self, least: Epoch) -> Epoch {
        let (place, count) = (self.seat.0 as u64, self.seat.1.max(1) as u64);
        Epoch(least.0.saturating_add((place + count - least.0 % count) % count))
    }
}

impl Cluster {
    /// The group has told this node its part. To call at each change.
    pub fn set_group(&mut self, group: ShardGroup, now: Now) {
        let before = self.group.replace(group);
        if before == Some(group) {
            return;
        }
        self.now = now;
        if before.is_none() {
            self.join_group(group.shard);
        }
        if self.members.me().is_primary() && !self.members.me().slots.is_empty() {
            match group.leads {
                true => self.resume_slot_migrations(),
                false => self.abandon_slot_migrations(),
            }
        }
        if self.is_managed() && self.members.me().slots.is_empty() {
            self.durability.save_and_announce();
        }
        self.poll_group();
        self.poll_election();
        self.save_if_due(false);
    }

    /// Members of the group know each other by the shard. What this node knew of its former shard is out of date.
    fn join_group(&mut self, shard: ShardId) {
        self.is_restarted_primary = false;
        let Some(former) = self.members.me().shard.filter(|former| *former != shard) else { return };
        let is_sibling = |node: &&Member| node.shard == Some(former);
        let siblings: Vec<NodeId> = self.members.peers().filter(is_sibling).map(|node| node.id).collect();
        for id in siblings {
            self.members.known_mut(id).shard = None;
        }
    }

    /// This node's part in its group, if its shard is one.
    pub fn group(&self) -> Option<ShardGroup> {
        self.group
    }

    pub(crate) fn leads_group(&self) -> bool {
        self.group.is_some_and(|group| group.leads)
    }

    /// Whether another member of this node's group has the say.
    pub(crate) fn follows_in_group(&self) -> bool {
        self.group.is_some_and(|group| !group.leads)
    }

    /// Puts this node behind the primary that has the shard's slots. If this node leads the group, it replaces that
    /// primary from there.
    pub(crate) fn poll_group(&mut self) {
        let Some(group) = self.group else { return };
        if self.members.me().shard != Some(group.shard) {
            self.members.me_mut().shard = Some(group.shard);
            self.durability.save_now();
        }
        let me = self.members.me();
        let owner = self.members.other_primaries(group.shard, me.id).max_by_key(|node| node.config_epoch);
        match owner.map(|node| node.id) {
            Some(owner) if me.slots.is_empty() && me.primary != Some(owner) => {
                self.notice(format!("{owner} is the primary of my group, and I follow it"));
                self.follow(owner);
                self.durability.save_and_announce();
            }
            None if group.leads => self.lead_without_slots(),
            None if self.is_managed() && me.slots.is_empty() => self.follow_leader(group.shard),
            _ => {}
        }
        self.forget_replaced(group);
    }

    /// A member of the group that has lost its directory returns under another id. Its former id has no node any more.
    /// The member that leads may be the one that has returned, and know nothing of it. So the others forget it, too, once
    /// it counts as failed.
    fn forget_replaced(&mut self, ShardGroup { shard, leads, .. }: ShardGroup) {
        let is_of_shard = |id: NodeId| self.members.joined(id).is_some_and(|node| node.shard == Some(shard));
        let is_replaced = |node: &&Member| {
            let is_gone = node.host.is_empty() && node.slots.is_empty() && (leads || node.is_failed());
            is_gone && is_of_shard(node.id) && node.replaced_by.is_some_and(is_of_shard)
        };
        let replaced: Vec<NodeId> =
            self.members.of_shard(shard).filter(is_replaced).map(|node| node.id).collect();
        for id in replaced {
            self.notice(format!("{id} has returned under another id, and is forgotten"));
            self.forget_member(id, self.now.mono + self.options.blacklist_ttl);
        }
    }

    /// A group without slots needs one primary, too, because its first slots are sent there.
    fn follow_leader(&mut self, shard: ShardId) {
        let leads = |node: &Member| {
            node.leads_group && node.is_primary() && node.is_healthy() && node.shard == Some(shard)
        };
        let is_following = self.members.my_primary().is_some_and(leads);
        let leader = self.members.of_shard(shard).find(|node| leads(node)).map(|node| node.id);
        if let Some(leader) = leader.filter(|_| !is_following) {
            self.follow(leader);
            self.durability.save_and_announce();
        }
    }

    /// The shard has no slots, so no voter has to agree.
    fn lead_without_slots(&mut self) {
        let followed = self.members.my_primary();
        if let Some(primary) = followed.filter(|node| node.slots.is_empty()).map(|node| node.id) {
            self.take_over_primary(primary, self.members.me().config_epoch);
        }
    }

    /// Those of the slots that a primary of another shard has claimed in a message after `since`.
    pub fn claimed_elsewhere_since(&self, slots: &SlotSet, since: Mono) -> SlotSet {
        let is_heard = |slot| self.owner(slot).is_some_and(|owner| owner.data_received > Some(since));
        let mut claimed: SlotSet =
            slots.iter().filter(|slot| self.belongs_to_another_shard(*slot) && is_heard(*slot)).collect();
        claimed.subtract(&self.members.unclaimed_among(slots));
        claimed
    }

    /// Whether the keys of the slot are of no use to this node's shard any more.
    pub fn belongs_to_another_shard(&self, slot: crate::Slot) -> bool {
        let owner = self.members.owner(slot).and_then(|id| self.members.get(id));
        match (owner, self.group) {
            (None, group) => group.is_none(),
            (Some(owner), None) => owner.id != self.my_id(),
            // Another member's slots are those of this node, too.
            (Some(owner), Some(group)) => {
                owner.id != self.my_id() && owner.shard.is_some_and(|shard| shard != group.shard)
            }
        }
    }
}
