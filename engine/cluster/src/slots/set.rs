//! Sets of hash slots, kept as ranges: every node has one set for each other node, and most have one range or
//! none. Copies share their memory until one of them is changed. On the bus a set is 16384 bits, slot `n`
//! being bit `n % 8` of byte `n / 8`.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use squall_base::{SLOT_COUNT, Slot};

/// Length of a set on the bus.
pub const SET_BYTES: usize = SLOT_COUNT / 8;

#[derive(Clone, Default, PartialEq, Eq)]
pub struct SlotSet(Ranges);

#[derive(Clone, Default, PartialEq, Eq)]
enum Ranges {
    #[default]
    None,
    One([SlotRange; 1]),
    /// The ranges are in ascending order, with gaps between them.
    Many(Arc<Vec<SlotRange>>),
}

/// The first and the last slot of a range.
pub type SlotRange = (Slot, Slot);

impl SlotSet {
    fn of(ranges: Vec<SlotRange>) -> SlotSet {
        SlotSet(match ranges[..] {
            [] => Ranges::None,
            [range] => Ranges::One([range]),
            _ => Ranges::Many(Arc::new(ranges)),
        })
    }

    fn take_ranges(&mut self) -> Vec<SlotRange> {
        match std::mem::take(&mut self.0) {
            Ranges::Many(ranges) => Arc::unwrap_or_clone(ranges),
            few => SlotSet(few).ranges().to_vec(),
        }
    }

    pub fn from_wire(bytes: &[u8; SET_BYTES]) -> SlotSet {
        const BLOCK_BYTES: usize = 128;
        let mut ranges = Vec::new();
        let blocks = bytes.as_chunks::<BLOCK_BYTES>().0.iter().enumerate();
        for (number, block) in blocks.filter(|(_, block)| **block != [0; BLOCK_BYTES]) {
            for (index, word) in block.as_chunks().0.iter().enumerate() {
                let mut word = u64::from_le_bytes(*word);
                let base = number * BLOCK_BYTES * 8 + index * 64;
                while word != 0 {
                    let bit = word.trailing_zeros();
                    let end = bit + (word >> bit).trailing_ones();
                    append(&mut ranges, range_at(base + bit as usize..base + end as usize));
                    word &= u64::MAX.checked_shl(end).unwrap_or(0);
                }
            }
        }
        SlotSet::of(ranges)
    }

    pub fn wire(&self) -> [u8; SET_BYTES] {
        let mut wire = [0; SET_BYTES];
        for (first, last) in self.ranges() {
            let begin = first.index() / 8;
            let end = last.index() / 8;
            let from = 0xff << (first.number() % 8);
            let to = 0xff >> (7 - last.number() % 8);
            if begin == end {
                wire[begin] |= from & to;
            } else {
                wire[begin] |= from;
                wire[begin + 1..end].fill(0xff);
                wire[end] |= to;
            }
        }
        wire
    }

    pub fn len(&self) -> usize {
        self.ranges().iter().map(|(first, last)| last.index() - first.index() + 1).sum()
    }

    pub fn is_empty(&self) -> bool {
        matches!(self.0, Ranges::None)
    }

    pub fn contains(&self, slot: Slot) -> bool {
        self.touches((slot, slot))
    }

    fn touches(&self, (first, last): SlotRange) -> bool {
        self.ranges().get(self.place_of(first)).is_some_and(|(begin, _)| *begin <= last)
    }

    /// The place of the first range that does not end before the slot.
    fn place_of(&self, slot: Slot) -> usize {
        self.ranges().partition_point(|(_, last)| *last < slot)
    }

    /// Returns false if the set contained the slot before.
    pub fn insert(&mut self, slot: Slot) -> bool {
        if self.contains(slot) {
            return false;
        }
        let place = self.place_of(slot);
        let mut ranges = self.take_ranges();
        ranges.insert(place, (slot, slot));
        for next in [place + 1, place] {
            if (1..ranges.len()).contains(&next) && ranges[next - 1].1.index() + 1 == ranges[next].0.index() {
                ranges[next - 1].1 = ranges.remove(next).1;
            }
        }
        *self = SlotSet::of(ranges);
        true
    }

    /// Returns false if the set did not contain the slot.
    pub fn remove(&mut self, slot: Slot) -> bool {
        if !self.contains(slot) {
            return false;
        }
        let place = self.place_of(slot);
        let mut ranges = self.take_ranges();
        let (first, last) = ranges[place];
        let sides = [first.index()..slot.index(), slot.index() + 1..last.index() + 1];
        ranges.splice(place..=place, sides.into_iter().filter(|side| !side.is_empty()).map(range_at));
        *self = SlotSet::of(ranges);
        true
    }

    /// Adds the slots of `other`.
    pub fn unite(&mut self, other: &SlotSet) {
        if self.is_empty() {
            *self = other.clone();
        } else if !other.is_empty() {
            *self = SlotSet::of(self.combined(other, |mine, theirs| mine || theirs));
        }
    }

    /// Removes the slots of `other`.
    pub fn subtract(&mut self, other: &SlotSet) {
        if self.overlaps(other) {
            *self = SlotSet::of(self.combined(other, |mine, theirs| mine && !theirs));
        }
    }

    /// Keeps only the slots that `other` has, too.
    pub fn intersect(&mut self, other: &SlotSet) {
        if self != other {
            *self = SlotSet::of(self.combined(other, |mine, theirs| mine && theirs));
        }
    }

    /// Whether the sets have a slot in common.
    pub fn overlaps(&self, other: &SlotSet) -> bool {
        self.ranges().iter().any(|range| other.touches(*range))
    }

    /// The ranges of the slots that `keeps` accepts. It is told which of the two sets has them.
    fn combined(&self, other: &SlotSet, keeps: impl Fn(bool, bool) -> bool) -> Vec<SlotRange> {
        let mut sets = [self.ranges(), other.ranges()];
        let mut ranges = Vec::new();
        let mut at = 0;
        while at < SLOT_COUNT {
            // For each set: whether it has the slot, and where that changes.
            let [mine, theirs] = sets.each_mut().map(|set| {
                *set = &set[usize::from(set.first().is_some_and(|(_, last)| last.index() < at))..];
                match set.first() {
                    Some((first, _)) if first.index() > at => (false, first.index()),
                    Some((_, last)) => (true, last.index() + 1),
                    None => (false, SLOT_COUNT),
                }
            });
            let end = mine.1.min(theirs.1);
            if keeps(mine.0, theirs.0) {
                append(&mut ranges, range_at(at..end));
            }
            at = end;
        }
        ranges
    }

    /// The slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Slot> + '_ {
        self.ranges().iter().copied().flat_map(slots_of)
    }

    /// The slots of this set that are not in `other`.
    pub fn without(&self, other: &SlotSet) -> impl Iterator<Item = Slot> + use<> {
        self.combined(other, |mine, theirs| mine && !theirs).into_iter().flat_map(slots_of)
    }

    /// The ranges of adjacent slots, in ascending order.
    pub fn ranges(&self) -> &[SlotRange] {
        match &self.0 {
            Ranges::None => &[],
            Ranges::One(range) => range,
            Ranges::Many(ranges) => ranges,
        }
    }
}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> SlotSet {
        slots.into_iter().map(|slot| (slot, slot)).collect()
    }
}

impl FromIterator<SlotRange> for SlotSet {
    fn from_iter<I: IntoIterator<Item = SlotRange>>(ranges: I) -> SlotSet {
        let mut sorted: Vec<SlotRange> = ranges.into_iter().collect();
        sorted.sort_unstable();
        let mut ranges = Vec::new();
        for range in sorted {
            append(&mut ranges, range);
        }
        SlotSet::of(ranges)
    }
}

/// The format of CLUSTER NODES: `0-5460 5462`.
impl fmt::Display for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (first, last)) in self.ranges().iter().enumerate() {
            if number > 0 {
                f.write_str(" ")?;
            }
            f.write_str(itoa::Buffer::new().format(first.number()))?;
            if first != last {
                f.write_str("-")?;
                f.write_str(itoa::Buffer::new().format(last.number()))?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{self}}}")
    }
}

/// Adds a range that does not begin before the last one.
fn append(ranges: &mut Vec<SlotRange>, (first, last): SlotRange) {
    match ranges.last_mut() {
        Some((_, end)) if first.index() <= end.index() + 1 => *end = last.max(*end),
        _ => ranges.push((first, last)),
    }
}

fn slots_of((first, last): SlotRange) -> impl Iterator<Item = Slot> {
    (first.index()..last.index() + 1).map(Slot::at)
}

/// The slots with these indexes.
pub(super) fn range_at(indexes: Range<usize>) -> SlotRange {
    (Slot::at(indexes.start), Slot::at(indexes.end - 1))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_behaves_like_a_btree_set(
            changes in prop::collection::vec(
                (prop_oneof![0..SLOT_COUNT as u64, 0..8_u64, 1_020..1_028_u64, 16_378..16_384_u64], any::<bool>()),
                0..200,
            )
        ) {
            let mut set = SlotSet::default();
            let mut model = BTreeSet::new();
            for (number, insert) in changes {
                let slot = Slot::checked(number).unwrap();
                let (changed, expected) = if insert {
                    (set.insert(slot), model.insert(slot))
                } else {
                    (set.remove(slot), model.remove(&slot))
                };
                prop_assert_eq!(changed, expected);
            }
            prop_assert_eq!(set.len(), model.len());
            prop_assert!(set.iter().eq(model.iter().copied()));
            let again = SlotSet::from_wire(&set.wire());
            prop_assert_eq!(&again, &set);
            let half: SlotSet = model.iter().copied().filter(|slot| slot.number() % 2 == 0).collect();
            prop_assert!(set.without(&half).eq(model.iter().copied().filter(|slot| slot.number() % 2 == 1)));
            let mut odd = set.clone();
            odd.subtract(&half);
            prop_assert!(odd.iter().eq(set.without(&half)));
            prop_assert!(!odd.overlaps(&half));
            odd.unite(&half);
            prop_assert_eq!(&odd, &set);
            odd.intersect(&half);
            prop_assert_eq!(odd, half);
        }
    }

    proptest! {
        #[test]
        fn ranges_cover_exactly_the_slots_of_the_set(
            runs in prop::collection::vec((0..SLOT_COUNT as u64, 1..200_u64), 0..20)
        ) {
            let slots = runs.iter().flat_map(|(first, len)| *first..*first + *len);
            let mut set = SlotSet::default();
            for slot in slots.filter_map(Slot::checked) {
                set.insert(slot);
            }
            let mut model: Vec<(u16, u16)> = Vec::new();
            for slot in set.iter() {
                match model.last_mut() {
                    Some((_, last)) if *last + 1 == slot.number() => *last = slot.number(),
                    _ => model.push((slot.number(), slot.number())),
                }
            }
            let ranges = set.ranges().iter().map(|(first, last)| (first.number(), last.number()));
            prop_assert!(ranges.eq(model));
            let again: SlotSet = set.ranges().iter().copied().collect();
            prop_assert_eq!(again, set);
        }
    }

    #[test]
    fn ranges_are_displayed_as_in_cluster_nodes() {
        let set: SlotSet = [0, 1, 2, 9, 16_383].into_iter().filter_map(Slot::checked).collect();
        assert_eq!(set.to_string(), "0-2 9 16383");
        assert_eq!(Slot::checked(16_384), None);
    }
}
