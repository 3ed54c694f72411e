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
    pub(crate) fn apply_claims(&mut self, header: &Header) {
        let sender = header.sender;
        self.members.record_claims(sender, &header.slots);
        let node = self.members.known(sender);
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
        // If a successor has replaced this node, slots that this node took since then belong to the successor.
        let is_replaced = self.members.was_replaced(myself, self.members.me().config_epoch);
        let is_without_slots =
            had_slots && self.members.get(shard_primary).is_none_or(|node| node.slots.is_empty());
        let is_without_slots = is_without_slots || (shard_primary == myself && is_replaced);
        if lost_by_shard > 0
            && is_without_slots
            && sender != myself
            && self.succeeds_my_shard(sender, lost_by_shard)
        {
            let successor = self.members.shard_successor(shard_primary).unwrap_or(sender);
            self.notice(format!("Configuration change detected. I follow {successor} from now on"));
            self.follow(successor);
        } else if !lost.is_empty() && !self.is_forgotten() {
            self.push(Event::SlotsLost(lost));
        }
        self.update_availability();
    }

    /// The sender was replaced by this node, did not know it, and took further slots. Their former owners no
    /// longer claim them, and no other node would, so this node takes them.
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

    /// Whether the node that took the last slots of this shard is its new primary.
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

    /// A member has announced its shard. It may be this node's shard, whose slots the member took before.
    /// `is_first`: its shard was unknown until now.
    pub(crate) fn handle_shard_id(&mut self, sender: NodeId, is_first: bool) {
        let shard_primary = self.members.my_shard_primary();
        let Some(node) = self.members.get(sender) else { return };
        // A replica that was told to follow this primary before its shard was known belongs to that shard. A
        // primary that moves to another shard does not take its replicas along.
        if is_first && self.members.me().primary == Some(sender) {
            self.members.me_mut().shard = node.shard;
            return;
        }
        let same_shard = node.shard.is_some() && node.shard == self.members.me().shard;
        let replaced = node.is_voter() && sender != shard_primary && sender != self.my_id();
        let is_without_slots = self.members.get(shard_primary).is_none_or(|node| node.slots.is_empty());
        let newer = node.config_epoch > self.members.me().config_epoch;
        if same_shard && replaced && is_without_slots && newer && !self.options.allow_replica_migration {
            self.notice(format!("{sender} is the primary of my shard, and I follow it"));
            self.follow(sender);
        }
    }

    /// Sends an UPDATE if the header claims slots of an owner with a newer epoch. One owner per message: the
    /// next message of the sender gets the next one.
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

    pub(crate) fn send_update(&mut self, to: NodeId, owner: NodeId) {
        let Some(header) = self.header() else { return };
        let node = self.members.known(owner);
        // Of this node itself only the state on disk may be announced.
        let (config_epoch, slots) = match owner == self.my_id() {
            true => (header.config_epoch, header.slots.clone()),
            false => (node.config_epoch, self.members.claimed_by(owner)),
        };
        self.send_to(to, &header, &Body::Update { config_epoch, node: owner, slots });
    }

    /// Two primaries have the same configuration epoch. One of them takes a new one: the node that has not
    /// announced the epoch yet, or else the one with the smaller id.
    pub(crate) fn resolve_epoch_collision(&mut self, header: &Header) {
        let me = self.members.me();
        let sender_is_primary = self.members.get(header.sender).is_some_and(Member::is_primary);
        let collides = me.is_primary() && sender_is_primary && header.config_epoch == me.config_epoch;
        // An epoch without slots decides nothing, and all new nodes have the same.
        let is_idle = self.members.is_partial_mesh() && (me.slots.is_empty() || header.slots.is_empty());
        let collides = collides && !is_idle;
        // An epoch that was won in an election is known to the voters, so it counts as announced.
        let saved = &self.durability.saved;
        let is_announced = saved.primary.is_some() || saved.config_epoch == me.config_epoch;
        // If a successor may have replaced this node, a higher epoch would take back the slots. The next
        // message collides again.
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
