//! The table of nodes, and the owner of each slot. A slot is stored twice, in the map of owners and in the
//! owner's set of slots; only the functions here change them, so that both agree.
//!
//! The table also keeps counts and indexes (`summary`), so that a message need not read all nodes. But
//! callers change entries freely through [`Members::get_mut`]. So the entry that was handed out last counts
//! as **lent**: the summary keeps its old contribution until the next entry is lent, and queries correct for
//! it.

mod queries;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use hashbrown::HashTable;
use rand_core::Rng;

use crate::announced::Announced;
use crate::member::Member;
use crate::slots::{Slot, SlotMap, SlotRange, SlotSet};
use crate::summary::{Contribution, Summary, Tally};
use crate::{NodeId, ShardId};

/// How many different announcements are kept for sharing between nodes.
const SHARED_ANNOUNCEMENTS_MAX: usize = 8;

/// All nodes that this node knows, including itself, and their slots.
#[derive(Default)]
pub struct Members {
    /// This node first, then the others in the order in which they became known.
    nodes: Vec<Member>,
    /// The place of each node, which is its index in `nodes`, in the order of the ids.
    places: BTreeMap<NodeId, usize>,
    /// The places again, by a hash of the id. Each message makes many lookups.
    hashed_places: HashTable<u32>,
    /// The peers that a tick has to look at: all that are not [quiet](Member::is_quiet), and the one that is
    /// lent.
    restless: BTreeSet<NodeId>,
    is_partial_mesh: bool,
    /// Counts and indexes over all nodes but this one.
    summary: Summary,
    /// The place of the peer that was last lent for a change, and what `summary` still holds of it.
    lent: Option<(usize, Contribution)>,
    announcements: Vec<Arc<Announced>>,
    slots: SlotMap,
    /// Slots that their owner no longer claims: any claim of another node wins.
    unclaimed: SlotSet,
    /// Slots of former primaries that follow another node now, until a successor claims them.
    pub(crate) awaiting_successor: BTreeMap<NodeId, SlotSet>,
}

impl Members {
    pub fn new(myself: Member) -> Members {
        let mut members = Members::default();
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
        self.place_of(id).map(|place| &self.nodes[place])
    }

    /// The entry of a node, to be changed. It counts as lent until another one is.
    pub fn get_mut(&mut self, id: NodeId) -> Option<&mut Member> {
        let place = self.place_of(id)?;
        if place != 0 && self.lent_place() != Some(place) {
            self.take_back();
            self.lent = Some((place, Contribution::of(&self.nodes[place])));
            self.restless.insert(id);
        }
        Some(&mut self.nodes[place])
    }

    fn place_of(&self, id: NodeId) -> Option<usize> {
        let place = self.hashed_places.find(id.prefix(), |place| self.nodes[*place as usize].id == id)?;
        Some(*place as usize)
    }

    fn hash_place(&mut self, place: usize) {
        let hash = |place: &u32| self.nodes[*place as usize].id.prefix();
        self.hashed_places.insert_unique(hash(&(place as u32)), place as u32, hash);
    }

    fn lent_place(&self) -> Option<usize> {
        self.lent.as_ref().map(|(place, _)| *place)
    }

    /// Updates the summary and the restless peers with the changes of the entry that was lent.
    fn take_back(&mut self) {
        let Some((place, old)) = self.lent.take() else { return };
        let node = &self.nodes[place];
        self.summary.replace(place, old, Contribution::of(node));
        if node.is_quiet(self.is_partial_mesh) {
            self.restless.remove(&node.id);
        }
    }

    /// The counts over all nodes, including this one and the one that is lent.
    pub fn tally(&self) -> Tally {
        let peers = match &self.lent {
            Some((place, old)) => self.summary.tally_after(old, &self.nodes[*place]),
            None => self.summary.tally,
        };
        peers.plus(Tally::of(self.me(), true))
    }

    /// How many owners of slots are suspected or failed, and have a smaller id.
    pub fn unhealthy_owners_before(&mut self, id: NodeId) -> usize {
        self.take_back();
        self.summary.unhealthy_owners.range(..id).count()
    }

    /// The nodes whose primary or shard may have an id with this prefix, in the order of their ids.
    fn related(&self, prefix: u64) -> impl Iterator<Item = &Member> {
        let places = self.summary.places(prefix).chain([0]).chain(self.lent_place());
        let mut nodes: Vec<&Member> = places.map(|place| &self.nodes[place]).collect();
        nodes.sort_unstable_by_key(|node| node.id);
        nodes.dedup_by_key(|node| node.id);
        nodes.into_iter()
    }

    /// Returns a shared copy of an announcement. Many nodes announce nothing but their zone, and one copy for
    /// each would take much memory in a large cluster.
    pub fn share(&mut self, announced: Arc<Announced>) -> Arc<Announced> {
        if let Some(known) = self.announcements.iter().find(|known| **known == announced) {
            return known.clone();
        }
        self.announcements.truncate(SHARED_ANNOUNCEMENTS_MAX - 1);
        self.announcements.insert(0, announced.clone());
        announced
    }

    pub(crate) fn known(&self, id: NodeId) -> &Member {
        self.get(id).expect("the node is in the table")
    }

    pub(crate) fn known_mut(&mut self, id: NodeId) -> &mut Member {
        self.get_mut(id).expect("the node is in the table")
    }

    pub(crate) fn my_primary(&self) -> Option<&Member> {
        self.get(self.me().primary?)
    }

    /// The node, if it has joined the cluster.
    pub fn joined(&self, id: NodeId) -> Option<&Member> {
        self.get(id).filter(|node| node.has_joined())
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// All nodes, this one first.
    pub(crate) fn in_places(&self) -> &[Member] {
        &self.nodes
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

    /// All nodes but `id`, in descending order of their ids, beginning before `id` and wrapping around.
    pub fn ring_before(&self, id: NodeId) -> impl Iterator<Item = &Member> {
        let previous = self.places.range(..id).rev();
        let rest = self.places.range((Bound::Excluded(id), Bound::Unbounded)).rev();
        previous.chain(rest).map(|(_, place)| &self.nodes[*place])
    }

    pub fn peers(&self) -> impl Iterator<Item = &Member> {
        self.places.values().filter(|place| **place != 0).map(|place| &self.nodes[*place])
    }

    /// The peers that are not [quiet](Member::is_quiet), and perhaps one that is, in the order of their ids.
    /// A tick looks at these only, so that it does not grow with the cluster.
    pub fn restless_peers(&self) -> impl Iterator<Item = &Member> {
        self.restless.iter().filter_map(|id| self.get(*id))
    }

    pub fn restless_len(&self) -> usize {
        self.restless.len()
    }

    pub fn is_partial_mesh(&self) -> bool {
        self.is_partial_mesh
    }

    /// Begins a tick. The kind of mesh decides which nodes are quiet.
    pub fn set_partial_mesh(&mut self, is_partial: bool) {
        self.take_back();
        if std::mem::replace(&mut self.is_partial_mesh, is_partial) != is_partial {
            self.restless =
                self.peers().filter(|node| !node.is_quiet(is_partial)).map(|node| node.id).collect();
        }
    }

    /// A random node; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> &Member {
        let index = (u64::from(rng.next_u32()) * self.nodes.len() as u64) >> 32;
        &self.nodes[index as usize]
    }

    pub fn insert(&mut self, mut node: Member) {
        let id = node.id;
        let slots = std::mem::take(&mut node.slots);
        node.announced = self.share(node.announced);
        match self.get_mut(id) {
            Some(known) => *known = node,
            None => {
                self.take_back();
                let place = self.nodes.len();
                self.places.insert(id, place);
                self.nodes.push(node);
                self.hash_place(place);
                if place != 0 {
                    self.lent = Some((place, Contribution::default()));
                    self.restless.insert(id);
                }
            }
        }
        self.assign(&slots, Some(id));
    }

    /// Forgets a node, its slots and its failure reports.
    pub fn remove(&mut self, id: NodeId) -> Option<Member> {
        assert_ne!(id, self.my_id(), "a node never forgets itself");
        let slots = self.get(id)?.slots.clone();
        self.assign(&slots, None);
        self.take_back();
        self.restless.remove(&id);
        let place = self.places.remove(&id)?;
        let node = self.nodes.remove(place);
        for later in self.places.values_mut() {
            if *later > place {
                *later -= 1;
            }
        }
        self.awaiting_successor.remove(&id);
        let myself = self.my_id();
        for other in &mut self.nodes {
            other.failure_reports.remove(&id);
            // The removal of an entry must not make this node a primary.
            if other.primary == Some(id) && other.id != myself {
                other.primary = None;
            }
        }
        self.hashed_places.clear();
        for place in 0..self.nodes.len() {
            self.hash_place(place);
        }
        self.summary = Summary::default();
        for (place, other) in self.nodes.iter().enumerate().skip(1) {
            self.summary.replace(place, Contribution::default(), Contribution::of(other));
        }
        Some(node)
    }

    /// Replaces the temporary id of a handshake by the node's own.
    pub fn rename(&mut self, from: NodeId, to: NodeId) {
        assert!(!self.places.contains_key(&to), "ids are unique");
        let slots = self.known(from).slots.clone();
        self.assign(&slots, None);
        self.get_mut(from).expect("looked at above").id = to;
        let place = self.places.remove(&from).expect("looked at above");
        self.places.insert(to, place);
        self.hashed_places
            .find_entry(from.prefix(), |it| *it as usize == place)
            .expect("it has a place")
            .remove();
        self.hash_place(place);
        if self.restless.remove(&from) {
            self.restless.insert(to);
        }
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
        let owned = owner.and_then(|owner| self.get(owner)?.slots.iter().next());
        for loser in self.slots.assign(slots, owner, owned) {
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

    /// Takes the slots from a primary that has become a replica. Until its successor's claim arrives, its
    /// seat still counts for the majority. Otherwise:
    ///
    /// 1. Of four voters, A becomes a replica of A1. This node has not heard A1's claim yet.
    /// 2. This node counts three voters, and takes two for a majority.
    /// 3. The other two are left out, so that two such majorities need have no voter in common.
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

    /// Notes which of its slots the owner no longer claims in its latest message. They stay its own here, so
    /// that clients are still sent somewhere, but any other claim wins them.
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
        self.tally().voters
    }

    /// How many voters are missing because their successor is not known yet.
    pub fn pending_successors(&self) -> usize {
        self.awaiting_successor.len()
    }

    /// How many voters are a majority. It is more than half, or both sides of an even partition could elect
    /// primaries.
    pub fn quorum(&self) -> usize {
        (self.voter_count() + self.pending_successors()) / 2 + 1
    }

    pub fn replicas_of(&self, primary: NodeId) -> impl Iterator<Item = &Member> {
        self.related(primary.prefix()).filter(move |node| node.primary == Some(primary) && node.has_joined())
    }

    /// The nodes that have announced this shard.
    pub fn of_shard(&self, shard: ShardId) -> impl Iterator<Item = &Member> {
        self.related(shard.prefix()).filter(move |node| node.shard == Some(shard))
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
        // Outdated entries may form a cycle, so the walk is bounded.
        std::iter::successors(Some(from), above).take(self.len()).any(|id| id == to)
    }

    /// The primary of this node's shard, which may be this node.
    pub fn my_shard_primary(&self) -> NodeId {
        self.me().primary.unwrap_or(self.my_id())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::member::{Health, JoinState};

    #[test]
    fn nodes_are_found_by_id_after_others_were_removed_or_renamed() {
        let id = |number| NodeId::from_bytes([number; 20]);
        let node = |number| Member::new(id(number), JoinState::Joined);
        let mut members = Members::new(node(5));
        for number in [9, 2, 7, 1] {
            members.insert(node(number));
        }
        members.remove(id(2));
        members.rename(id(7), id(3));
        members.rename(id(5), id(4));
        let known = [1, 3, 4, 9].map(id);
        assert!(members.iter().map(|node| node.id).eq(known));
        assert!(known.iter().all(|id| members.get(*id).is_some_and(|node| node.id == *id)));
        assert!(members.peers().map(|node| node.id).eq([1, 3, 9].map(id)));
        assert_eq!(members.my_id(), id(4));
    }

    proptest! {
        #[test]
        fn the_summary_follows_every_change(
            changes in prop::collection::vec((0..6_u8, 0..8_u8, 0..8_u8), 0..100)
        ) {
            let id = |number| NodeId::from_bytes([number; 20]);
            let shard = |number| ShardId::parse(&id(number).text());
            let mut members = Members::new(Member::new(id(0), JoinState::Joined));
            for (kind, one, other) in changes {
                match (kind, members.get_mut(id(one))) {
                    (_, None) => members.insert(Member::new(id(one), JoinState::Joined)),
                    (0, Some(node)) => node.primary = (other < 4).then(|| id(other)),
                    (1, Some(node)) => node.shard = shard(other),
                    (2, _) => members.set_owner(Slot::at(other.into()), Some(id(one))),
                    _ if one == 0 => {}
                    (3, Some(node)) => node.health = [Health::Ok, Health::Suspected][usize::from(other % 2)],
                    (4, _) => drop(members.remove(id(one))),
                    _ => prop_assert_eq!(
                        members.unhealthy_owners_before(id(other)),
                        members.owners().filter(|node| !node.is_healthy() && node.id < id(other)).count()
                    ),
                }
                let tallies = members.iter().map(|node| Tally::of(node, node.id == id(0)));
                prop_assert_eq!(members.tally(), tallies.fold(Tally::default(), Tally::plus));
                let replicas = members.iter().filter(|node| node.primary == Some(id(other)));
                prop_assert!(members.replicas_of(id(other)).map(|node| node.id).eq(replicas.map(|node| node.id)));
                let of_shard = members.iter().filter(|node| node.shard == shard(other)).count();
                prop_assert_eq!(members.of_shard(shard(other).unwrap()).count(), of_shard);
            }
        }
    }
}
