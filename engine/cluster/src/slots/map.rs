//! The owner of each slot. `Members` also keeps a set of slots per owner; only `Members` changes the two, so
//! that they agree.

use std::collections::BTreeSet;

use super::set::{SlotRange, range_at};
use super::{SLOT_COUNT, Slot, SlotSet};
use crate::NodeId;

/// The owner of each slot. It is stored as an index into `owner_ids`, so that the map stays small.
pub struct SlotMap {
    owners: Box<[u16]>,
    owner_ids: Vec<Option<NodeId>>,
    slot_counts: Vec<u16>,
    /// The indexes that no owner has.
    vacant: BTreeSet<u16>,
    assigned: usize,
}

const NO_OWNER: u16 = u16::MAX;

impl Default for SlotMap {
    fn default() -> SlotMap {
        let owners = vec![NO_OWNER; SLOT_COUNT].into_boxed_slice();
        SlotMap {
            owners,
            owner_ids: Vec::new(),
            slot_counts: Vec::new(),
            vacant: BTreeSet::new(),
            assigned: 0,
        }
    }
}

impl SlotMap {
    pub fn owner(&self, slot: Slot) -> Option<NodeId> {
        self.owner_at(self.owners[slot.index()])
    }

    /// How many slots have an owner.
    pub fn assigned(&self) -> usize {
        self.assigned
    }

    /// The nodes that own slots. Their order has no meaning, but is always the same.
    pub fn owners(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.owner_ids.iter().flatten().copied()
    }

    /// The owner of each range, in the order of the slots.
    pub fn owners_by_slot(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.owners.chunk_by(|one, next| one == next).filter_map(|run| self.owner_at(run[0]))
    }

    /// The given slots as ranges, each with its owner.
    pub fn owner_ranges<'a>(
        &'a self,
        slots: &'a SlotSet,
    ) -> impl Iterator<Item = (SlotRange, Option<NodeId>)> + 'a {
        slots.ranges().iter().flat_map(move |(first, last)| {
            let mut begin = first.index();
            let runs = self.owners[begin..=last.index()].chunk_by(|one, next| one == next);
            runs.map(move |run| {
                let indexes = begin..begin + run.len();
                begin = indexes.end;
                (range_at(indexes), self.owner_at(run[0]))
            })
        })
    }

    /// Makes `owner` the owner of the slots; `None`: no node owns them. Returns the former owners that lost
    /// slots. `owned` is one of the slots that `owner` has already, if it has any.
    pub fn assign(&mut self, slots: &SlotSet, owner: Option<NodeId>, owned: Option<Slot>) -> Vec<NodeId> {
        let mut losers = Vec::new();
        if slots.is_empty() {
            return losers;
        }
        let index = match (owner, owned) {
            (None, _) => NO_OWNER,
            (Some(_), Some(slot)) => self.owners[slot.index()],
            (Some(owner), None) => self.add_owner(owner),
        };
        for (first, last) in slots.ranges() {
            let owners = &mut self.owners[first.index()..=last.index()];
            for run in owners.chunk_by_mut(|one, next| one == next) {
                let previous = run[0];
                let len = run.len();
                if previous == index {
                    continue;
                }
                run.fill(index);
                if index != NO_OWNER {
                    self.slot_counts[usize::from(index)] += len as u16;
                    self.assigned += len;
                }
                if previous != NO_OWNER {
                    let previous = usize::from(previous);
                    losers.extend(self.owner_ids[previous].filter(|id| !losers.contains(id)));
                    self.assigned -= len;
                    self.slot_counts[previous] -= len as u16;
                    if self.slot_counts[previous] == 0 {
                        self.owner_ids[previous] = None;
                        self.vacant.insert(previous as u16);
                    }
                }
            }
        }
        losers
    }

    fn owner_at(&self, index: u16) -> Option<NodeId> {
        if index == NO_OWNER { None } else { self.owner_ids[usize::from(index)] }
    }

    fn add_owner(&mut self, owner: NodeId) -> u16 {
        match self.vacant.pop_first() {
            Some(index) => {
                self.owner_ids[usize::from(index)] = Some(owner);
                index
            }
            None => {
                // There are never more owners than slots, so the indexes fit.
                assert!(self.owner_ids.len() <= SLOT_COUNT, "each owner has a slot");
                self.owner_ids.push(Some(owner));
                self.slot_counts.push(0);
                self.owner_ids.len() as u16 - 1
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_slot_has_the_owner_that_was_assigned_last(
            changes in prop::collection::vec((0..64_u64, 1..20_u64, prop::option::of(0..20u8)), 0..300)
        ) {
            let mut map = SlotMap::default();
            let mut model = [None; 64];
            for (first, len, owner) in changes {
                let owner = owner.map(|byte| NodeId::from_bytes([byte; 20]));
                let indexes = first..(first + len).min(64);
                let slots: SlotSet = indexes.clone().filter_map(Slot::checked).collect();
                let slots_of_owner = (0..64).map(Slot::at).filter(|slot| map.owner(*slot) == owner);
                let mut losers = map.assign(&slots, owner, slots_of_owner.min());
                let changed = &mut model[first as usize..indexes.end as usize];
                let mut expected: Vec<NodeId> = changed.iter().flatten().copied().collect();
                expected.retain(|loser| Some(*loser) != owner);
                changed.fill(owner);
                losers.sort();
                expected.sort();
                expected.dedup();
                prop_assert_eq!(losers, expected);
            }
            prop_assert_eq!(map.assigned(), model.iter().flatten().count());
            let all: SlotSet = (0..64).filter_map(Slot::checked).collect();
            let ranges = map.owner_ranges(&all).flat_map(|((first, last), owner)| {
                (first.index()..=last.index()).map(move |slot| (slot, owner))
            });
            prop_assert!(ranges.eq(model.iter().copied().enumerate()));
            let mut owners: Vec<NodeId> = map.owners().collect();
            let mut expected: Vec<NodeId> = model.iter().flatten().copied().collect();
            owners.sort();
            expected.sort();
            expected.dedup();
            prop_assert_eq!(owners, expected);
        }
    }
}
