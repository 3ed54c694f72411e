//! A shard that is a group: its nodes elect their primary among themselves, so that no acknowledged write is
//! lost (`squall-group`). That node is called the **leader** here, and becomes the shard's primary in the
//! cluster only afterwards.
//!
//! The leader asks the voters at once, and takes the slots of the shard's former primary when a majority has
//! agreed. Until then it casts that primary's vote, both for itself and for the leaders of other groups. So
//! shards can replace their primaries even when all have failed together.
//!
//! A node that does not lead never stands, takes no new epoch, and continues no slot migration.

use squall_clock::{Mono, Now};

use crate::cluster::Cluster;
use crate::member::Member;
use crate::{Epoch, NodeId, ShardId, SlotSet};

/// This node's part in the group that its shard is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardGroup {
    /// The shard's id, which is the same at all members.
    pub shard: ShardId,
    /// This node is the group's primary.
    pub leads: bool,
    /// This node's place in the group's list of members, from zero, and the length of that list.
    pub seat: (usize, usize),
}

impl ShardGroup {
    /// The first epoch from `least` on in which this member may stand. Each member has epochs of its own, as
    /// proposers do in Paxos, because no disk records the vote that a leader casts for itself on its group's
    /// behalf. Otherwise:
    ///
    /// 1. A1 leads its group, and wins epoch 5 with the group's vote and B's.
    /// 2. A2 becomes the leader before it has heard of that, and wins epoch 5 with the group's vote and C's.
    /// 3. Both claim the shard's slots under the same epoch.
    pub(crate) fn own_epoch_from(self, least: Epoch) -> Epoch {
        let place = self.seat.0 as u64;
        let count = self.seat.1.max(1) as u64;
        Epoch(least.0.saturating_add((place + count - least.0 % count) % count))
    }
}

impl Cluster {
    /// Reports this node's part in its group. The server calls this at each change.
    pub fn set_group(&mut self, group: ShardGroup, now: Now) {
        let before = self.group.replace(group);
        if before == Some(group) {
            return;
        }
        self.now = now;
        if before.is_none() {
            self.join_group(group.shard);
        }
        // A primary that no longer leads cannot write the records of a migration. The next leader continues
        // from them.
        if self.members.me().is_primary() && !self.members.me().slots.is_empty() {
            if group.leads { self.resume_slot_migrations() } else { self.abandon_slot_migrations() }
        }
        if self.is_managed() && self.members.me().slots.is_empty() {
            self.durability.save_and_announce();
        }
        self.poll_group();
        self.poll_election();
        self.save_if_due(false);
    }

    /// Leaves this node's former shard for that of its group. Its former peers may have changed their shard
    /// id too, so what is known of theirs is dropped.
    fn join_group(&mut self, shard: ShardId) {
        // The group's own election makes sure that the leader has all data, so no offsets need to be awaited.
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

    /// Whether this node belongs to a group that it does not lead.
    pub(crate) fn follows_in_group(&self) -> bool {
        self.group.is_some_and(|group| !group.leads)
    }

    /// Makes this node a replica of the member that owns the shard's slots, even if this node leads the
    /// group. Only a replica can stand for that primary's place.
    pub(crate) fn poll_group(&mut self) {
        let Some(group) = self.group else { return };
        if self.members.me().shard != Some(group.shard) {
            self.members.me_mut().shard = Some(group.shard);
            self.durability.save_now();
        }
        let me = self.members.me();
        let owner = self.members.other_primaries(group.shard, me.id).max_by_key(|node| node.config_epoch);
        match owner.map(|node| node.id) {
            // A node that still has slots gives them up only to a higher claim: see `slots::claims`.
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

    /// Forgets the former id of a member that has lost its directory and returned under a new one. The leader
    /// does that at once. But the leader may be the returned node itself, which does not know its former id.
    /// So the others forget that id too, once it has failed.
    ///
    /// This node's own primary stays in the table until this node leads or follows another. A replica of an
    /// unknown node could neither take that node's place, nor start from its nodes.conf.
    fn forget_replaced(&mut self, ShardGroup { shard, leads, .. }: ShardGroup) {
        let is_of_shard = |id: NodeId| self.members.joined(id).is_some_and(|node| node.shard == Some(shard));
        let is_needed = |node: &Member| !node.slots.is_empty() || self.members.me().primary == Some(node.id);
        let is_replaced = |node: &&Member| {
            let is_gone = node.host.is_empty() && !is_needed(node) && (leads || node.is_failed());
            is_gone && is_of_shard(node.id) && node.replaced_by.is_some_and(is_of_shard)
        };
        let replaced: Vec<NodeId> =
            self.members.of_shard(shard).filter(is_replaced).map(|node| node.id).collect();
        for id in replaced {
            self.notice(format!("{id} has returned under another id, and is forgotten"));
            self.forget_member(id, self.now.mono + self.options.blacklist_ttl);
        }
    }

    /// Turns to the group's leader if the others have forgotten this node's primary, and its address belongs to another
    /// node by now. Otherwise:
    ///
    /// 1. A1 replaces A, and A2 follows it. A1 loses its directory before A has heard its claim.
    /// 2. A leads the group again. By its table it still has the slots, so it stands in no election, and forgets A1.
    /// 3. A2 does not forget its own primary, and keeps A1 as the owner of the slots for ever.
    pub(crate) fn leave_forgotten_primary(&mut self, forgotten: NodeId) {
        let Some(group) = self.group else { return };
        if self.members.my_primary().is_some_and(|node| node.id == forgotten && node.host.is_empty()) {
            self.members.known_mut(forgotten).leads_group = false;
            self.follow_leader(group.shard);
        }
    }

    /// Follows the leader of a group without slots. Such a group needs one primary too, because its first
    /// slots are sent there.
    fn follow_leader(&mut self, shard: ShardId) {
        let leads = |node: &Member| {
            node.leads_group && node.is_primary() && node.is_healthy() && node.shard == Some(shard)
        };
        let is_following = self.members.my_primary().is_some_and(leads);
        let leader = self.members.of_shard(shard).find(|node| leads(node)).map(|node| node.id);
        if let Some(leader) = leader
            && !is_following
        {
            self.follow(leader);
            self.durability.save_and_announce();
        }
    }

    /// Makes the leader of a group without slots its primary. Nothing is claimed, so no voter has to agree.
    fn lead_without_slots(&mut self) {
        let followed = self.members.my_primary();
        if let Some(primary) = followed.filter(|node| node.slots.is_empty()).map(|node| node.id) {
            self.take_over_primary(primary, self.members.me().config_epoch);
        }
    }

    /// Those of the slots that a primary of another shard has claimed in a message after `since`. The server
    /// deletes keys only on such fresh evidence, because the table itself may be outdated.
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
