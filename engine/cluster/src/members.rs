//! The table of nodes, and the owner of each slot. A slot is stored twice, in the map of owners and in the
//! owner's set of slots; only the functions here change them, so that both agree.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use rand_core::Rng;

use crate::NodeId;
use crate::member::Member;
use crate::slots::{Slot, SlotMap, SlotRange, SlotSet};

pub struct Members {
    /// This node first, then the others in the order in which they became known.
    nodes: Vec<Member>,
    /// The place of each node in `nodes`.
    places: BTreeMap<NodeId, usize>,
    /// All nodes that are not quiet, and those that may have changed since the last tick.
    restless: BTreeSet<NodeId>,
    slots: SlotMap,
    /// Slots that their owner no longer claims: any claim of another node wins.
    unclaimed: SlotSet,
    /// Slots of former primaries that follow another node now, until a successor claims them.
    awaiting_successor: BTreeMap<NodeId, SlotSet>,
}

impl Members {
    pub fn new(myself: Member) -> Members {
        let mut members = Members {
            nodes: Vec::new(),
            places: BTreeMap::new(),
            restless: BTreeSet::new(),
            slots: SlotMap::default(),
            unclaimed: SlotSet::default(),
            awaiting_successor: BTreeMap::new(),
        };
        members.insert(myself);
        members
    }

    pub fn my_id(&self) -> NodeId {
        self.me().id
    }

    pub fn me(&self) -> &Member {
        &self.nodes[0]
    }

    pub fn me_mut(&mut self) -> &mut Member {
        &mut self.nodes[0]
    }

    pub fn get(&self, id: NodeId) -> Option<&Member> {
        self.places.get(&id).map(|place| &self.nodes[*place])
    }

    pub fn get_mut(&mut self, id: NodeId) -> Option<&mut Member> {
        let place = *self.places.get(&id)?;
        self.restless.insert(id);
        Some(&mut self.nodes[place])
    }

    fn known(&self, id: NodeId) -> &Member {
        self.get(id).expect("the node is in the table")
    }

    /// The node, if it has joined the cluster.
    pub fn joined(&self, id: NodeId) -> Option<&Member> {
        self.get(id).filter(|node| node.has_joined())
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// All nodes in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.places.values().map(|place| &self.nodes[*place])
    }

    /// All nodes but `id`, in the order of their ids, beginning after `id` and wrapping around.
    pub fn ring_after(&self, id: NodeId) -> impl Iterator<Item = &Member> {
        let next = self.places.range((Bound::Excluded(id), Bound::Unbounded));
        next.chain(self.places.range(..id)).map(|(_, place)| &self.nodes[*place])
    }

    /// The same in reverse order.
    pub fn ring_before(&self, id: NodeId) -> impl Iterator<Item = &Member> {
        let previous = self.places.range(..id).rev();
        let rest = self.places.range((Bound::Excluded(id), Bound::Unbounded)).rev();
        previous.chain(rest).map(|(_, place)| &self.nodes[*place])
    }

    pub fn peers(&self) -> impl Iterator<Item = &Member> {
        self.places.values().filter(|place| **place != 0).map(|place| &self.nodes[*place])
    }

    /// The peers that are not [quiet](Member::is_quiet), and some that are, in the order of their ids. A tick looks at
    /// these only, so that it does not grow with the cluster.
    pub fn restless_peers(&self) -> impl Iterator<Item = &Member> {
        self.restless.iter().filter(|id| **id != self.my_id()).filter_map(|id| self.get(*id))
    }

    pub fn drop_quiet_from_restless(&mut self) {
        let Members { restless, places, nodes, .. } = self;
        restless.retain(|id| places.get(id).is_some_and(|place| !nodes[*place].is_quiet()));
    }

    /// A random node; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> &Member {
        let index = (u64::from(rng.next_u32()) * self.nodes.len() as u64) >> 32;
        &self.nodes[index as usize]
    }

    pub fn insert(&mut self, mut node: Member) {
        let (id, slots) = (node.id, std::mem::take(&mut node.slots));
        match self.get_mut(id) {
            Some(known) => *known = node,
            None => {
                self.places.insert(id, self.nodes.len());
                self.restless.insert(id);
                self.nodes.push(node);
            }
        }
        self.assign(&slots, Some(id));
    }

    /// Forgets a node, its slots and its failure reports.
    pub fn remove(&mut self, id: NodeId) -> Option<Member> {
        assert_ne!(id, self.my_id(), "a node never forgets itself");
        let slots = self.get(id)?.slots.clone();
        self.assign(&slots, None);
        let place = self.places.remove(&id)?;
        let node = self.nodes.remove(place);
        self.places.values_mut().filter(|later| **later > place).for_each(|later| *later -= 1);
        self.awaiting_successor.remove(&id);
        let myself = self.my_id();
        for other in &mut self.nodes {
            other.failure_reports.remove(&id);
            if other.primary == Some(id) && other.id != myself {
                other.primary = None;
            }
        }
        Some(node)
    }

    /// Replaces the temporary id of a handshake by the node's own.
    pub fn rename(&mut self, from: NodeId, to: NodeId) {
        assert!(!self.places.contains_key(&to), "ids are unique");
        let slots = self.known(from).slots.clone();
        self.assign(&slots, None);
        let place = self.places.remove(&from).expect("looked at above");
        self.places.insert(to, place);
        self.restless.insert(to);
        self.nodes[place].id = to;
        self.assign(&slots, Some(to));
    }

    // --- Slots ---

    pub fn owner(&self, slot: Slot) -> Option<NodeId> {
        self.slots.owner(slot)
    }

    /// The given slots as ranges, each with its owner.
    pub fn owner_ranges<'a>(
        &'a self,
        slots: &'a SlotSet,
    ) -> impl Iterator<Item = (SlotRange, Option<&'a Member>)> + 'a {
        self.slots.owner_ranges(slots).map(|(run, owner)| (run, owner.map(|id| self.known(id))))
    }

    /// The given slots that `owner` owns.
    pub fn slots_owned_by(&self, slots: &SlotSet, owner: NodeId) -> SlotSet {
        let mut owned = slots.clone();
        match self.get(owner) {
            Some(owner) => owned.intersect(&owner.slots),
            None => owned = SlotSet::default(),
        }
        owned
    }

    pub fn assigned_slots(&self) -> usize {
        self.slots.assigned()
    }

    pub fn owners(&self) -> impl Iterator<Item = &Member> {
        self.slots.owners().map(|id| self.known(id))
    }

    /// The owner of the lowest slot among those for which `is_wanted` is true.
    pub fn first_owner(&self, is_wanted: impl Fn(&Member) -> bool) -> Option<NodeId> {
        self.slots.owners_by_slot().find(|id| is_wanted(self.known(*id)))
    }

    pub fn set_owner(&mut self, slot: Slot, owner: Option<NodeId>) {
        self.assign(&SlotSet::from_iter([slot]), owner);
    }

    /// Makes `owner` the owner of the slots; `None`: no node owns them.
    pub fn assign(&mut self, slots: &SlotSet, owner: Option<NodeId>) {
        for loser in self.slots.assign(slots, owner) {
            if let Some(loser) = self.get_mut(loser) {
                loser.slots.subtract(slots);
            }
        }
        self.unclaimed.subtract(slots);
        if let Some(owner) = owner {
            self.awaiting_successor.retain(|_, claimed| {
                claimed.subtract(slots);
                !claimed.is_empty()
            });
            self.get_mut(owner).expect("only nodes own slots").slots.unite(slots);
        }
    }

    pub fn release_slots(&mut self, id: NodeId) {
        let slots = self.known(id).slots.clone();
        self.assign(&slots, None);
    }

    /// Takes the slots from a primary that became a replica. Until its successor's claim arrives, the former
    /// primary still counts for the quorum: a smaller majority could decide otherwise.
    pub fn release_to_successor(&mut self, id: NodeId) {
        let claimed = self.claimed_by(id);
        self.release_slots(id);
        if !claimed.is_empty() {
            self.awaiting_successor.insert(id, claimed);
        }
    }

    /// The slots of a node without those that it no longer claims.
    pub fn claimed_by(&self, id: NodeId) -> SlotSet {
        let mut claimed = self.known(id).slots.clone();
        claimed.subtract(&self.unclaimed);
        claimed
    }

    /// The given slots that their owner no longer claims.
    pub fn unclaimed_among(&self, slots: &SlotSet) -> SlotSet {
        let mut unclaimed = self.unclaimed.clone();
        unclaimed.intersect(slots);
        unclaimed
    }

    /// Stores which of its slots the owner claims in its latest message.
    pub fn record_claims(&mut self, owner: NodeId, claims: &SlotSet) {
        let Some(node) = self.get(owner) else { return };
        if node.slots == *claims && self.unclaimed.is_empty() {
            return;
        }
        let mut given_up = node.slots.clone();
        self.unclaimed.subtract(&given_up);
        given_up.subtract(claims);
        self.unclaimed.unite(&given_up);
    }

    // --- Roles ---

    /// How many primaries own slots.
    pub fn voter_count(&self) -> usize {
        self.owners().filter(|node| node.is_voter()).count()
    }

    /// How many voters are missing because their successor is not known yet.
    pub fn pending_successors(&self) -> usize {
        self.awaiting_successor.len()
    }

    /// The majority of voters.
    pub fn quorum(&self) -> usize {
        (self.voter_count() + self.pending_successors()) / 2 + 1
    }

    pub fn replicas_of(&self, primary: NodeId) -> impl Iterator<Item = &Member> {
        self.iter().filter(move |node| node.primary == Some(primary) && node.has_joined())
    }

    /// The node's primary, or the node itself if it is one: the node whose configuration epoch applies.
    pub fn primary_or_self<'a>(&'a self, node: &'a Member) -> &'a Member {
        node.primary.and_then(|primary| self.get(primary)).unwrap_or(node)
    }

    /// Whether both ids are equal, or are known to belong to one shard.
    pub fn same_shard(&self, one: NodeId, other: NodeId) -> bool {
        let shard = |id| self.get(id).and_then(|node| node.shard);
        one == other || (shard(one).is_some() && shard(one) == shard(other))
    }

    /// Whether `from` is `to`, or replicates it directly or through other nodes.
    pub fn is_or_follows(&self, from: NodeId, to: NodeId) -> bool {
        let above = |id: &NodeId| self.get(*id).and_then(|node| node.primary);
        std::iter::successors(Some(from), above).take(self.len()).any(|id| id == to)
    }

    /// The primary of this node's shard, which may be this node.
    pub fn my_shard_primary(&self) -> NodeId {
        self.me().primary.unwrap_or(self.my_id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::JoinState;

    #[test]
    fn nodes_are_found_by_id_after_others_were_removed_or_renamed() {
        let id = |number| NodeId::from_bytes([number; 20]);
        let node = |number| Member::new(id(number), JoinState::Joined);
        let mut members = Members::new(node(5));
        [9, 2, 7, 1].into_iter().for_each(|number| members.insert(node(number)));
        members.remove(id(2));
        members.rename(id(7), id(3));
        members.rename(id(5), id(4));
        let known = [1, 3, 4, 9].map(id);
        assert!(members.iter().map(|node| node.id).eq(known));
        assert!(known.iter().all(|id| members.get(*id).is_some_and(|node| node.id == *id)));
        assert!(members.peers().map(|node| node.id).eq([1, 3, 9].map(id)));
        assert_eq!(members.my_id(), id(4));
    }
}
