//! Ranges of slots. A cluster merges with other sites range by range, so that sites may differ in their
//! shards. Each range has its own batches, versions and writers.

use std::fmt;

use squall_base::{SLOT_COUNT, Slot};

/// The slots from `first` to `last`, both included.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SlotRange {
    pub first: Slot,
    pub last: Slot,
}

impl SlotRange {
    /// The one range of a site that is no cluster.
    pub fn all() -> SlotRange {
        SlotRange { first: Slot::at(0), last: Slot::at(SLOT_COUNT - 1) }
    }

    /// Returns `None` if a number is no slot, or if the range would be empty.
    pub fn of(first: u64, last: u64) -> Option<SlotRange> {
        let range = SlotRange { first: Slot::checked(first)?, last: Slot::checked(last)? };
        if first <= last { Some(range) } else { None }
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &[u8]) -> Option<SlotRange> {
        let (first, last) = std::str::from_utf8(text).ok()?.split_once('-')?;
        SlotRange::of(first.parse().ok()?, last.parse().ok()?)
    }

    #[inline]
    pub fn is_all(self) -> bool {
        self == SlotRange::all()
    }

    pub fn contains(self, slot: Slot) -> bool {
        (self.first..=self.last).contains(&slot)
    }

    pub fn overlaps(self, other: SlotRange) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    pub fn slots(self) -> impl Iterator<Item = Slot> {
        (self.first.index()..=self.last.index()).map(Slot::at)
    }

    /// Divides the range into the slots before `at` and the others. Returns `None` if either half would be
    /// empty.
    pub fn split(self, at: Slot) -> Option<[SlotRange; 2]> {
        if at <= self.first || self.last < at {
            return None;
        }
        let lower = SlotRange { last: Slot::at(at.index() - 1), ..self };
        let upper = SlotRange { first: at, ..self };
        Some([lower, upper])
    }
}

impl fmt::Display for SlotRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first.number(), self.last.number())
    }
}
