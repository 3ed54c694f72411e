//! Sets of hash slots in the format of the bus: 16384 bits, slot `n` being bit `n % 8` of byte `n / 8`. Most
//! nodes of a large cluster are replicas without slots, so the empty set takes no memory. Copies share their
//! memory until one of them is changed.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use squall_base::{SLOT_COUNT, Slot};

/// Length of a set on the bus.
pub const SET_BYTES: usize = SLOT_COUNT / 8;

#[derive(Clone, Default)]
pub struct SlotSet {
    /// `None`: the set is empty.
    bits: Option<Arc<Bits>>,
}

struct Bits {
    wire: [u8; SET_BYTES],
    /// Computed on demand and kept, since clients and peers ask for the ranges often.
    ranges: OnceLock<Vec<SlotRange>>,
}

/// The first and the last slot of a range.
pub type SlotRange = (Slot, Slot);

impl SlotSet {
    pub fn from_wire(bytes: &[u8; SET_BYTES]) -> SlotSet {
        let is_empty = bytes == &[0; SET_BYTES];
        SlotSet { bits: (!is_empty).then(|| Arc::new(Bits::new(*bytes))) }
    }

    pub fn wire(&self) -> &[u8; SET_BYTES] {
        const EMPTY: [u8; SET_BYTES] = [0; SET_BYTES];
        self.bits.as_ref().map_or(&EMPTY, |bits| &bits.wire)
    }

    pub fn len(&self) -> usize {
        self.ranges().iter().map(|(first, last)| last.index() - first.index() + 1).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.bits.is_none()
    }

    pub fn contains(&self, slot: Slot) -> bool {
        let (byte, bit) = byte_and_bit(slot);
        self.bits.as_ref().is_some_and(|bits| bits.wire[byte] & bit != 0)
    }

    /// Returns false if the set contained the slot before.
    pub fn insert(&mut self, slot: Slot) -> bool {
        let (byte, bit) = byte_and_bit(slot);
        if self.contains(slot) {
            return false;
        }
        let bits = self.bits.get_or_insert_with(|| Arc::new(Bits::new([0; SET_BYTES])));
        Arc::make_mut(bits).bits_mut()[byte] |= bit;
        true
    }

    /// Returns false if the set did not contain the slot.
    pub fn remove(&mut self, slot: Slot) -> bool {
        let (byte, bit) = byte_and_bit(slot);
        if !self.contains(slot) {
            return false;
        }
        let bits = self.bits.as_mut().expect("it contains a slot");
        let left = Arc::make_mut(bits).bits_mut();
        left[byte] &= !bit;
        if words(left).all(|word| word == 0) {
            self.bits = None;
        }
        true
    }

    /// Adds the slots of `other`.
    pub fn unite(&mut self, other: &SlotSet) {
        if self.is_empty() {
            *self = other.clone();
        } else if !other.is_within(self) {
            self.combine(other, |mine, theirs| mine | theirs);
        }
    }

    /// Removes the slots of `other`.
    pub fn subtract(&mut self, other: &SlotSet) {
        if self.overlaps(other) {
            self.combine(other, |mine, theirs| mine & !theirs);
        }
    }

    /// Keeps only the slots that `other` has, too.
    pub fn intersect(&mut self, other: &SlotSet) {
        if !self.is_within(other) {
            self.combine(other, |mine, theirs| mine & theirs);
        }
    }

    fn is_within(&self, other: &SlotSet) -> bool {
        self == other || words(self.wire()).zip(words(other.wire())).all(|(mine, theirs)| mine & !theirs == 0)
    }

    /// Whether the sets have a slot in common.
    pub fn overlaps(&self, other: &SlotSet) -> bool {
        let mut pairs = words(self.wire()).zip(words(other.wire()));
        !self.is_empty() && !other.is_empty() && pairs.any(|(mine, theirs)| mine & theirs != 0)
    }

    fn combine(&mut self, other: &SlotSet, join: impl Fn(u64, u64) -> u64) {
        let mut bytes = [0; SET_BYTES];
        let joined = words(self.wire()).zip(words(other.wire())).map(|(mine, theirs)| join(mine, theirs));
        for (target, word) in bytes.chunks_exact_mut(8).zip(joined) {
            target.copy_from_slice(&word.to_le_bytes());
        }
        *self = SlotSet::from_wire(&bytes);
    }

    /// The slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Slot> + '_ {
        words(self.wire())
            .enumerate()
            .flat_map(|(index, word)| SetBits(word).map(move |bit| slot_at(index, bit)))
    }

    /// The slots of this set that are not in `other`.
    pub fn without<'a>(&'a self, other: &'a SlotSet) -> impl Iterator<Item = Slot> + 'a {
        words(self.wire())
            .zip(words(other.wire()))
            .enumerate()
            .flat_map(|(index, (mine, theirs))| SetBits(mine & !theirs).map(move |bit| slot_at(index, bit)))
    }

    /// The ranges of adjacent slots, in ascending order.
    pub fn ranges(&self) -> &[SlotRange] {
        self.bits.as_ref().map_or(&[], |bits| bits.ranges.get_or_init(|| find_ranges(&bits.wire)))
    }
}

impl Bits {
    fn new(wire: [u8; SET_BYTES]) -> Bits {
        Bits { wire, ranges: OnceLock::new() }
    }

    /// The bits, for a change; drops the ranges, which would be outdated.
    fn bits_mut(&mut self) -> &mut [u8; SET_BYTES] {
        self.ranges.take();
        &mut self.wire
    }
}

/// A copy is made only to be changed, so it does not take the ranges along.
impl Clone for Bits {
    fn clone(&self) -> Bits {
        Bits::new(self.wire)
    }
}

impl PartialEq for SlotSet {
    fn eq(&self, other: &SlotSet) -> bool {
        match (&self.bits, &other.bits) {
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs) || mine.wire == theirs.wire,
            (mine, theirs) => mine.is_none() && theirs.is_none(),
        }
    }
}

impl Eq for SlotSet {}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> SlotSet {
        let mut wire = [0; SET_BYTES];
        for slot in slots {
            let (byte, bit) = byte_and_bit(slot);
            wire[byte] |= bit;
        }
        SlotSet::from_wire(&wire)
    }
}

impl FromIterator<SlotRange> for SlotSet {
    fn from_iter<I: IntoIterator<Item = SlotRange>>(ranges: I) -> SlotSet {
        let mut wire = [0; SET_BYTES];
        for (first, last) in ranges {
            let (begin, end) = (first.index() / 8, last.index() / 8);
            let (from, to) = (0xff << (first.number() % 8), 0xff >> (7 - last.number() % 8));
            if begin == end {
                wire[begin] |= from & to;
            } else {
                wire[begin] |= from;
                wire[begin + 1..end].fill(0xff);
                wire[end] |= to;
            }
        }
        SlotSet::from_wire(&wire)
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

fn find_ranges(bytes: &[u8; SET_BYTES]) -> Vec<SlotRange> {
    let mut ranges: Vec<SlotRange> = Vec::new();
    for (index, mut word) in words(bytes).enumerate() {
        while word != 0 {
            let bit = word.trailing_zeros();
            let end = bit + (word >> bit).trailing_ones();
            let (first, last) = (slot_at(index, bit), slot_at(index, end - 1));
            match ranges.last_mut() {
                Some((_, before)) if before.index() + 1 == first.index() => *before = last,
                _ => ranges.push((first, last)),
            }
            word &= u64::MAX.checked_shl(end).unwrap_or(0);
        }
    }
    ranges
}

/// The indexes of the bits that are set in a word.
struct SetBits(u64);

impl Iterator for SetBits {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        if self.0 == 0 {
            return None;
        }
        let bit = self.0.trailing_zeros();
        self.0 &= self.0 - 1;
        Some(bit)
    }
}

fn words(bytes: &[u8; SET_BYTES]) -> impl Iterator<Item = u64> + '_ {
    bytes.chunks_exact(8).map(|word| u64::from_le_bytes(word.try_into().expect("eight bytes")))
}

/// The slots with these indexes.
pub(super) fn range_at(indexes: Range<usize>) -> SlotRange {
    (Slot::at(indexes.start), Slot::at(indexes.end - 1))
}

fn slot_at(word: usize, bit: u32) -> Slot {
    Slot::at(word * 64 + bit as usize)
}

fn byte_and_bit(slot: Slot) -> (usize, u8) {
    (slot.index() / 8, 1 << (slot.number() % 8))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_behaves_like_a_btree_set(
            changes in prop::collection::vec((0..SLOT_COUNT as u64, any::<bool>()), 0..200)
        ) {
            let (mut set, mut model) = (SlotSet::default(), BTreeSet::new());
            for (number, insert) in changes {
                let slot = Slot::checked(number).unwrap();
                let (changed, expected) = match insert {
                    true => (set.insert(slot), model.insert(slot)),
                    false => (set.remove(slot), model.remove(&slot)),
                };
                prop_assert_eq!(changed, expected);
            }
            prop_assert_eq!(set.len(), model.len());
            prop_assert!(set.iter().eq(model.iter().copied()));
            let again = SlotSet::from_wire(set.wire());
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
                // The ranges before a change must not be returned after it.
                set.ranges();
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
