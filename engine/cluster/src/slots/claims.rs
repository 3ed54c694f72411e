//! Claims: the slots in the header of a primary, compared with the owners that this node knows. A claim wins
//! a slot that has no owner, whose owner no longer claims it, or whose owner has a lower configuration epoch.
//! An outdated claim is answered with an UPDATE. Only headers of primaries move slots, and their epoch and
//! slots are applied together.

use squall_base::LogLevel;

use crate::cluster::Cluster;
use crate::event::Event;
use crate::member::Member;
use crate::probes::ClusterProbe;
use crate::slots::SlotSet;
use crate::wire::{Body, Header};
use crate::{Epoch, NodeId};

impl Cluster {
    /// Applies the claim in a primary's header.
    pub(crate) fn apply_claims(&mut self, header: &Header) {
        let sender = header.sender;
        self.members.record_claims(sender, &header.slots);
        let node = self.members.known(sender);
        // This is the usual case, and most messages end here.
        if node.slots == header.slots {
            return;
        }
        // Slots that the sender no longer claims stay its own until another node claims them.
        self.assign_claimed_slots(sender, header.config_epoch, &header.slots);
        self.correct_outdated_claims(header);
    }

    /// Assigns the slots that `sender` may claim to it, and acts on what this node's shard loses.
    pub(crate) fn assign_claimed_slots(&mut self, sender: NodeId, epoch: Epoch, slots: &SlotSet) {
        let myself = self.my_id();
        self.keep_taken_slots(sender, epoch, slots);
        // A primary that has been replaced gets no slots, not even free ones: it is about to become a
        // replica.
        if self.members.was_replaced(sender, epoch) {
            return self.take_claims_of_predecessor(sender, epoch, slots);
        }
        let shard_primary = self.members.my_shard_primary();
        let had_slots = self.members.get(shard_primary).is_some_and(|node| !node.slots.is_empty());
        let mut claimed = slots.clone();
        claimed.subtract(&self.members.known(sender).slots);
        let taken = self.members.claimable(&claimed, epoch);
        if taken.is_empty() {
            return;
        }
        let lost = self.members.slots_owned_by(&taken, myself);
        let lost_by_shard = self.members.slots_owned_by(&taken, shard_primary).len();
        if self.has_open_slots() {
            for slot in taken.iter() {
                self.update_open_slot(slot, self.members.owner(slot), sender);
            }
        }
        self.members.assign(&taken, Some(sender));
        self.durability.save_now();
        // A shard's nodes follow a new primary when their own has lost its last slot. A replaced primary does
        // so even if it still has some: it took those without knowing of its successor, to which they belong.
        let is_replaced = self.members.was_replaced(myself, self.members.me().config_epoch);
        let is_without_slots =
            had_slots && self.members.get(shard_primary).is_none_or(|node| node.slots.is_empty());
        let is_without_slots = is_without_slots || (shard_primary == myself && is_replaced);
        if lost_by_shard > 0
            && is_without_slots
            && sender != myself
            && self.succeeds_my_shard(sender, lost_by_shard)
        {
            // The last slot may have gone to another shard while a successor has the rest. Following the
            // sender would leave that successor without replicas.
            let successor = self.members.shard_successor(shard_primary).unwrap_or(sender);
            self.notice(format!("Configuration change detected. I follow {successor} from now on"));
            self.follow(successor);
        } else if !lost.is_empty() && !self.is_forgotten() {
            // This node stays a primary, so it deletes the keys itself. A forgotten node does not, because it
            // first sets its whole dataset aside.
            self.push(Event::SlotsLost(lost));
        }
        self.update_availability();
    }

    /// Takes over the slots that this node's predecessor has acquired after it was replaced. Otherwise:
    ///
    /// 1. A1 replaces A. A does not know that yet, and takes a slot from B.
    /// 2. B stops claiming the slot. A hears of A1, and becomes its replica.
    /// 3. No node claims the slot any more.
    fn take_claims_of_predecessor(&mut self, sender: NodeId, epoch: Epoch, slots: &SlotSet) {
        let me = self.members.me();
        let theirs = self.members.get(sender).and_then(|node| node.shard);
        if !me.is_voter() || theirs != me.shard || me.config_epoch <= epoch {
            return;
        }
        let myself = me.id;
        let mut claimed = slots.clone();
        claimed.subtract(&me.slots);
        let inherited = self.members.claimable(&claimed, epoch);
        if !inherited.is_empty() {
            self.importing.retain(|slot, _| !inherited.contains(*slot));
            self.members.assign(&inherited, Some(myself));
            self.durability.save_and_announce();
            self.update_availability();
        }
    }

    /// Whether this node should follow the node that took its shard's last slots. With replica migration it
    /// follows any such node, so that it stays of use. Without, it follows only a successor within its shard.
    fn succeeds_my_shard(&self, sender: NodeId, lost_by_shard: usize) -> bool {
        if self.options.allow_replica_migration {
            return true;
        }
        let sender = self.members.known(sender);
        match (sender.shard, self.members.me().shard) {
            (Some(theirs), Some(mine)) => theirs == mine,
            // The sender's shard is unknown. If it owns exactly the slots that this shard lost, it is the new
            // primary.
            _ => sender.slots.len() == lost_by_shard,
        }
    }

    /// Handles the news of a member's shard. `is_first` says that its shard was unknown until now.
    pub(crate) fn handle_shard_id(&mut self, sender: NodeId, is_first: bool) {
        let shard_primary = self.members.my_shard_primary();
        let Some(node) = self.members.get(sender) else { return };
        // A replica that was told to follow this primary before its shard was known belongs to that shard. A
        // primary that moves to another shard does not take its replicas along.
        if is_first && self.members.me().primary == Some(sender) {
            self.members.me_mut().shard = node.shard;
            return;
        }
        // The sender may have taken this shard's slots before its shard was known, so that
        // `succeeds_my_shard` refused. Without following it now, this node would stay without slots and
        // without a primary.
        let same_shard = node.shard.is_some() && node.shard == self.members.me().shard;
        let replaced = node.is_voter() && sender != shard_primary && sender != self.my_id();
        let is_without_slots = self.members.get(shard_primary).is_none_or(|node| node.slots.is_empty());
        let newer = node.config_epoch > self.members.me().config_epoch;
        if same_shard && replaced && is_without_slots && newer && !self.options.allow_replica_migration {
            self.notice(format!("{sender} is the primary of my shard, and I follow it"));
            self.follow(sender);
        }
    }

    /// Sends an UPDATE if the header claims slots whose owner has a newer epoch. The sender may not hear that
    /// owner, and would go on accepting writes for them. An UPDATE names one owner, and the sender's next
    /// message gets the next one.
    fn correct_outdated_claims(&mut self, header: &Header) {
        let sender = self.members.known(header.sender);
        let mut refused = header.slots.clone();
        refused.subtract(&sender.slots);
        refused.subtract(&self.members.unclaimed_among(&refused));
        let newer = |owner: &&Member| owner.config_epoch > header.config_epoch && owner.id != header.sender;
        let owners = self.members.owner_ranges(&refused).filter_map(|(_, owner)| owner);
        let owner = owners.filter(newer).map(|owner| owner.id).next();
        if let Some(owner) = owner {
            self.probes.insert(ClusterProbe::ClaimCorrected);
            self.send_update(header.sender, owner);
        }
    }

    /// Tells a node the claim of `owner`.
    pub(crate) fn send_update(&mut self, to: NodeId, owner: NodeId) {
        let Some(header) = self.header() else { return };
        let node = self.members.known(owner);
        // Of this node itself only the state on disk may be announced.
        let (config_epoch, slots) = if owner == self.my_id() {
            (header.config_epoch, header.slots.clone())
        } else {
            (node.config_epoch, self.members.claimed_by(owner))
        };
        self.send_to(to, &header, &Body::Update { config_epoch, node: owner, slots });
    }

    /// Takes a new epoch if the sender is a primary with the same configuration epoch, and this node is the
    /// one to give way.
    ///
    /// Epochs that are taken without a vote can be equal. If both primaries then claimed one slot, each node
    /// would believe the claim that it heard first, for ever. Only one of the two may give way, or they would
    /// collide again: the one that has not announced its epoch yet, or else the one with the smaller id.
    pub(crate) fn resolve_epoch_collision(&mut self, header: &Header) {
        let me = self.members.me();
        let sender_is_primary = self.members.get(header.sender).is_some_and(Member::is_primary);
        let collides = me.is_primary() && sender_is_primary && header.config_epoch == me.config_epoch;
        // An epoch without slots decides nothing. All new nodes have the same, and resolving that would flood
        // a large cluster with news.
        let is_idle = self.members.is_partial_mesh() && (me.slots.is_empty() || header.slots.is_empty());
        let collides = collides && !is_idle;
        // An epoch that was won in an election is known to the voters, so it counts as announced.
        let saved = &self.durability.saved;
        let is_announced = saved.primary.is_some() || saved.config_epoch == me.config_epoch;
        // A primary that may have been replaced waits, because a higher epoch would take its slots back from
        // its successor. The next message shows the collision again.
        if !collides || (is_announced && header.sender <= me.id) || self.may_have_been_replaced() {
            return;
        }
        self.durability.hold_back_claims();
        self.probes.insert(ClusterProbe::EpochCollision);
        self.take_next_epoch();
        let epoch = self.members.me().config_epoch;
        self.log(
            LogLevel::Debug,
            format!("WARNING: configEpoch collision with node {}. configEpoch set to {epoch}", header.sender),
        );
    }

    /// Gives this node a new configuration epoch without a vote.
    pub(crate) fn take_next_epoch(&mut self) {
        self.current_epoch = self.current_epoch.next();
        self.members.me_mut().config_epoch = self.current_epoch;
        self.durability.save_and_announce();
    }
}
