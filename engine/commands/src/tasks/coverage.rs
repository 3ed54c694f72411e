//! The slots for which a node is asked in a query over a cluster.
//!
//! A node answers for those that it has, and names the nodes that have the others, as MOVED does. Of a slot that moves key by
//! key, the source answers for the keys that it still has. The target is asked afterwards for all but these, as after ASK. Keys
//! only move from the source to the target, so each key is found exactly once.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_store::{SLOT_COUNT, Slot, slot_of};

use crate::state::routing::{NodeAddress, Routing, SlotOwner};
use crate::{CommandError, Engine};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The first and the last slot of each range, in order.
    ranges: Vec<(u16, u16)>,
    /// Slots whose source has answered, with the keys that it had.
    answered: BTreeMap<u16, BTreeSet<Vec<u8>>>,
    /// In a node's own share of a whole database: the slot of all keys.
    #[serde(skip)]
    only_slot: Option<Slot>,
}

/// Slots for which another node has to be asked.
pub(crate) type Redirection = (NodeAddress, Coverage);

/// What a node makes of the slots that it is asked for.
#[derive(Default)]
pub(crate) struct Division {
    /// Its own share, if it has keys that are not in it.
    pub filter: Option<Coverage>,
    pub redirections: Vec<Redirection>,
}

impl Coverage {
    /// The slots of each primary. `None` stands for this node.
    pub fn of_owners(routing: &Routing) -> Vec<(Option<NodeAddress>, Coverage)> {
        let mut owners: BTreeMap<Option<u16>, Coverage> = BTreeMap::new();
        for (first, last, owner) in routing.ranges_within(0, SLOT_COUNT as u16 - 1) {
            let node = match owner {
                SlotOwner::Unassigned => continue,
                SlotOwner::ThisNode => None,
                SlotOwner::OtherNode(number) => Some(number),
            };
            owners.entry(node).or_default().ranges.push((first, last));
        }
        owners.into_iter().map(|(node, slots)| (node.map(|node| routing.address(node)), slots)).collect()
    }

    pub fn first_slot(&self) -> Option<u16> {
        self.ranges.first().map(|(first, _)| *first)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let slot = self.only_slot.unwrap_or_else(|| slot_of(key)).number();
        self.has_slot(slot) && self.answered.get(&slot).is_none_or(|keys| !keys.contains(key))
    }

    fn has_slot(&self, slot: u16) -> bool {
        let range = self.ranges.partition_point(|(_, last)| *last < slot);
        self.ranges.get(range).is_some_and(|(first, _)| *first <= slot)
    }

    fn is_valid(&self) -> bool {
        self.ranges.iter().all(|(first, last)| first <= last && usize::from(*last) < SLOT_COUNT)
            && self.ranges.windows(2).all(|pair| pair[0].1 < pair[1].0)
    }

    /// Adds a range behind the others, with the keys that `whole` leaves out there.
    fn take_range(&mut self, whole: &Coverage, first: u16, last: u16) {
        self.ranges.push((first, last));
        self.answered.extend(whole.answered.range(first..=last).map(|(slot, keys)| (*slot, keys.clone())));
    }

    pub fn divide(&self, engine: &Engine, db: usize) -> Result<Division, CommandError> {
        let routing = engine.routing.as_deref().filter(|_| self.is_valid());
        let routing = routing.ok_or(CommandError::line("ERR These are no slots of a cluster"))?;
        if !routing.cluster_is_up && !engine.config.cluster_allow_reads_when_down {
            return Err(CommandError::line("CLUSTERDOWN The cluster is down"));
        }
        let (mut own, mut moved) = (Coverage::default(), BTreeMap::<u16, Coverage>::new());
        let is_asked = |slot: u16| {
            self.answered.contains_key(&slot) && routing.importing.contains(&Slot::at(slot.into()))
        };
        for (first, last, owner) in
            self.ranges.iter().flat_map(|(first, last)| routing.ranges_within(*first, *last))
        {
            let share = match owner {
                SlotOwner::ThisNode if engine.node_status.leads_shard() => &mut own,
                SlotOwner::OtherNode(_) if (first..=last).all(is_asked) => &mut own,
                SlotOwner::OtherNode(number) => moved.entry(number).or_default(),
                _ => return Err(CommandError::line("CLUSTERDOWN Hash slot not served")),
            };
            share.take_range(self, first, last);
        }
        let db = engine.data.keyspace.db(db);
        own.only_slot = db.only_slot();
        let mut asked = BTreeMap::<u16, Coverage>::new();
        for (slot, target) in routing.migrating.iter().filter(|(slot, _)| own.has_slot(slot.number())) {
            let rest = asked.entry(*target).or_default();
            rest.take_range(self, slot.number(), slot.number());
            let keys = db.slot_iter(*slot).map(|entry| entry.key().to_vec());
            rest.answered.entry(slot.number()).or_default().extend(keys);
        }
        let slots = own.ranges.iter().flat_map(|(first, last)| *first..last + 1);
        let keys: usize = slots.map(|slot| db.slot_len(Slot::at(slot.into()))).sum();
        let redirections = moved.into_iter().chain(asked).map(|(node, slots)| (routing.address(node), slots));
        let has_others = keys < db.len() || !own.answered.is_empty();
        Ok(Division { filter: has_others.then_some(own), redirections: redirections.collect() })
    }
}

impl Engine {
    /// Whether a query that can wait has to: the keys are half changed, or their slots are about to move.
    pub(crate) fn is_in_flux(&self) -> bool {
        self.scripts.is_suspended() || self.data.loading || self.has_paused_slots()
    }
}
