//! What follows from the table of nodes alone: about shards, claims, and what the nodes understand.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Mono;

use super::Members;
use crate::wire::Header;
use crate::{BusSecret, Epoch, Health, Member, MigrationProtocol, NodeId, ShardId, SlotSet};

impl Members {
    /// When the node was found failed.
    pub(crate) fn failed_since(&self, id: NodeId) -> Option<Mono> {
        match self.get(id)?.health {
            Health::Failed { since } => Some(since),
            _ => None,
        }
    }

    /// The other nodes of this node's shard: its primary and that one's replicas. In a partial mesh also all
    /// that have announced the same shard id.
    pub(crate) fn shard_peers(&self) -> BTreeSet<NodeId> {
        let me = self.me();
        let primary = self.my_shard_primary();
        let shard = me.shard.filter(|_| self.is_partial_mesh());
        let nodes = self.replicas_of(primary).chain(shard.into_iter().flat_map(|id| self.of_shard(id)));
        nodes.map(|node| node.id).chain([primary]).filter(|id| *id != me.id).collect()
    }

    /// The number of replicas that have not failed, for each primary that has any.
    pub(crate) fn healthy_replica_counts(&self) -> BTreeMap<NodeId, usize> {
        let mut counts = BTreeMap::new();
        for node in self.iter().filter(|node| node.has_joined() && !node.is_failed()) {
            if let Some(primary) = node.primary {
                *counts.entry(primary).or_default() += 1;
            }
        }
        counts
    }

    /// The current primary of a node's shard: the node itself, its primary, or its successor.
    pub(crate) fn shard_primary_of(&self, node: NodeId) -> Option<NodeId> {
        let known = self.joined(node)?;
        let successor = || {
            let primaries = self.of_shard(known.shard?).filter(|it| it.has_joined() && it.is_primary());
            primaries.max_by_key(|other| (other.is_healthy(), other.config_epoch))
        };
        let primary = match known.primary {
            Some(primary) => self.joined(primary)?,
            None if known.is_healthy() && !known.slots.is_empty() => known,
            None => successor().unwrap_or(known),
        };
        (primary.is_primary() && !primary.is_failed()).then_some(primary.id)
    }

    /// The node that owns all of the slots, if there is one.
    pub(crate) fn common_owner(&self, slots: &SlotSet) -> Option<NodeId> {
        let mut owners = slots.iter().map(|slot| self.owner(slot));
        let first = owners.next()??;
        owners.all(|owner| owner == Some(first)).then_some(first)
    }

    /// Those of the given slots that a claim with this epoch wins: the ones without an owner, and the ones
    /// whose owner has a lower epoch. An equal epoch is not enough, or two claims would take a slot from each
    /// other with every message.
    pub(crate) fn claimable(&self, slots: &SlotSet, epoch: Epoch) -> SlotSet {
        let ranges = self.owner_ranges(slots);
        let won = ranges.filter(|(_, owner)| owner.is_none_or(|owner| owner.config_epoch < epoch));
        let mut claimable: SlotSet = won.map(|(range, _)| range).collect();
        // A slot that its owner has given up goes to any claim. Otherwise:
        // 1. A gives a slot to B, and later gets a higher epoch than B's for another reason.
        // 2. This node has missed B's claim, and now refuses it for good. It sends clients to A, which no
        //    longer serves the slot.
        claimable.unite(&self.unclaimed_among(slots));
        claimable
    }

    /// Whether the sender is a primary whose claim would win any slot.
    pub(crate) fn has_winning_claim(&self, header: &Header) -> bool {
        header.primary.is_none() && !self.claimable(&header.slots, header.config_epoch).is_empty()
    }

    /// Whether another primary of the sender's shard owns slots with a higher epoch. Then slots that the
    /// sender took without announcing them belong to that successor.
    pub(crate) fn was_replaced(&self, sender: NodeId, epoch: Epoch) -> bool {
        let Some(shard) = self.get(sender).and_then(|node| node.shard) else { return false };
        self.other_primaries(shard, sender).any(|node| node.config_epoch > epoch)
    }

    /// The primary that replaced `primary` in this shard. It is not always the node that took the shard's
    /// last slot, which may have moved to another shard before.
    pub(crate) fn shard_successor(&self, primary: NodeId) -> Option<NodeId> {
        let shard = self.me().shard?;
        let successors = self.other_primaries(shard, primary);
        let successors = successors.filter(|node| node.id != self.my_id() && !node.is_failed());
        successors.max_by_key(|node| node.config_epoch).map(|node| node.id)
    }

    /// The primaries with slots in a shard, except `than`.
    pub(crate) fn other_primaries(&self, shard: ShardId, than: NodeId) -> impl Iterator<Item = &Member> {
        self.of_shard(shard).filter(move |node| node.id != than && node.is_voter())
    }

    /// Whether each other replica that may stand has announced its offset since the primary failed. Only then
    /// does this node know that it is the best one. An older offset is not enough:
    ///
    /// 1. A2 announces offset 100. It then gets writes up to 150, and A1 up to 120.
    /// 2. A fails. A1 takes itself for the best replica and stands at once, and the writes after 120 are
    ///    lost.
    ///
    /// A replica that is only suspected counts too. It may stand at the same moment, so the random delay has
    /// to decide.
    pub(crate) fn have_siblings_reported(&self, primary: NodeId) -> bool {
        let Some(failed) = self.failed_since(primary) else { return false };
        let myself = self.my_id();
        let may_stand = |node: &&Member| {
            node.id != myself && !node.is_failed() && !node.no_failover && node.repl_offset > 0
        };
        self.replicas_of(primary)
            .filter(may_stand)
            .all(|node| node.is_squall && node.offset_reported_at.is_some_and(|reported| reported >= failed))
    }

    /// Whether the header is outdated because it says that the sender replicates a node that is known to
    /// replicate the sender. Without this check:
    ///
    /// 1. A1 sends a header as A's replica, which is delayed.
    /// 2. A1 replaces A, and A follows A1.
    /// 3. The old header arrives. This node makes A1 a replica again, and takes its slots away.
    ///
    /// The two can really have swapped back only under a higher configuration epoch. If the other node is
    /// this one, it knows its own role best.
    pub(crate) fn has_stale_role(&self, header: &Header) -> bool {
        let primary = header.primary.and_then(|id| self.get(id));
        let follows_it = primary.filter(|node| node.primary == Some(header.sender));
        let known = self.get(header.sender).map(|node| node.config_epoch);
        follows_it.is_some_and(|node| node.id == self.my_id() || Some(header.config_epoch) <= known)
    }

    /// Whose vote the message carries: the sender's, or that of the former primary of the group that the
    /// sender leads.
    pub(crate) fn voter_of(&self, header: &Header) -> Option<NodeId> {
        let is_voter = |id: &NodeId| self.get(*id).is_some_and(Member::is_voter);
        let represented = header.primary.filter(|_| header.message_flags.force_vote);
        Some(header.sender).filter(is_voter).or(represented.filter(is_voter))
    }

    /// Whether a ping can be sent to the node. A partial mesh opens the link when it is needed.
    pub(crate) fn can_ping(&self, node: &Member) -> bool {
        node.outbound_is_open || self.is_partial_mesh()
    }

    /// Whether no other node of this replica's shard can return with keys: the primary has vanished, and each
    /// other replica has vanished too or says that it has none. Then even an empty replica may take over,
    /// since there is nothing to lose.
    pub fn is_shard_without_keys(&self) -> bool {
        let me = self.me();
        let is_empty = |node: &Member| {
            node.is_healthy() && node.data_received.is_some() && !node.is_loading && node.repl_offset == 0
        };
        me.primary.and_then(|id| self.get(id)).is_some_and(|primary| {
            let mut siblings = self.replicas_of(primary.id).filter(|node| node.id != me.id);
            primary.has_vanished() && siblings.all(|node| node.has_vanished() || is_empty(node))
        })
    }

    /// Whether a member has announced this secret. Nodes of Redis agree on one, with which they log in at
    /// each other, so this node needs none of its own.
    pub fn knows_secret(&self, secret: BusSecret) -> bool {
        self.iter().any(|node| node.has_joined() && node.secret == Some(secret))
    }

    /// This node and the others of its shard.
    pub fn nodes_of_my_shard(&self) -> Vec<NodeId> {
        let nodes = self.iter().map(|node| node.id);
        nodes.filter(|node| self.same_shard(*node, self.my_id())).collect()
    }

    /// Whether all replicas understand SETSLOT in the replication stream.
    pub fn replicas_accept_set_slot(&self) -> bool {
        self.replicas_of(self.my_id()).all(|node| node.is_squall)
    }

    /// Each shard with its nodes. A node that has not announced its shard belongs to that of its primary.
    pub fn shards(&self) -> Vec<(ShardId, Vec<&Member>)> {
        let mut shards: BTreeMap<ShardId, Vec<&Member>> = BTreeMap::new();
        for node in self.iter().filter(|node| node.has_joined()) {
            let primary = self.primary_or_self(node);
            let shard = primary.shard.or(node.shard).or_else(|| ShardId::parse(&primary.id.text()));
            shards.entry(shard.expect("a node id is a valid shard id")).or_default().push(node);
        }
        shards.into_iter().collect()
    }

    /// The protocol by which the node moves whole slots, as its messages on the bus suggest.
    pub fn migration_protocol(&self, node: NodeId) -> MigrationProtocol {
        match self.joined(node) {
            Some(node) if node.is_squall => MigrationProtocol::Squall,
            Some(node) if let Some(secret) = node.secret => MigrationProtocol::Redis(secret),
            Some(node) if node.reads_light => MigrationProtocol::Valkey,
            _ => MigrationProtocol::Unknown,
        }
    }

    /// Whether the node runs Redis or Valkey.
    pub fn is_foreign(&self, node: NodeId) -> bool {
        matches!(self.migration_protocol(node), MigrationProtocol::Redis(_) | MigrationProtocol::Valkey)
    }

    /// Whether this node knows no other one, and has no slots.
    pub fn is_alone(&self) -> bool {
        self.tally().joined == 1 && self.me().slots.is_empty()
    }

    /// Whether gossip about the node is of use to others: it has its final id, and an address.
    pub(crate) fn can_gossip_about(&self, node: &Member) -> bool {
        node.id != self.my_id() && node.has_joined() && !node.host.is_empty()
    }
}
