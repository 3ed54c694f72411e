//! Arrays as ring buffers: which elements were inserted last, and what happens when the size of the ring changes.
//!
//! A ring is filled from index 0 upwards, and *wraps* to 0 when it is full. The array stores the index of its newest
//! element in `last_inserted`, but not the size of the ring: each ARRING passes that anew.

use super::{Array, INDEX_MAX};
use crate::listpack::Item;

impl Array {
    /// The elements at the indexes that were filled last, newest first. The indexes count down from the last insertion, and
    /// continue at the end of the array after index 0. There are at most `count` of them, and no more than the array has
    /// elements. In an array with gaps, some of them may be empty.
    pub fn last_items(&self, count: u64) -> Vec<Option<Item<'_>>> {
        let Some(end) = self.end().checked_sub(1) else { return Vec::new() };
        let count = count.min(self.count()) as usize;
        let mut items = Vec::with_capacity(count);
        for start in [self.last_inserted.unwrap_or(end), end] {
            if items.len() == count {
                break;
            }
            let mut elements = self.range_back(start, 0).peekable();
            for wanted in (0..=start).rev().take(count - items.len()) {
                items.push(elements.next_if(|(index, _)| *index == wanted).map(|(_, value)| value));
            }
        }
        items
    }

    /// Prepares the array for use as a ring of `size` elements, and returns whether it had to be rebuilt.
    ///
    /// A rebuild keeps up to `size` of the newest elements, going back no further than the first gap. It stores them
    /// from index 0 on, oldest first, and drops all others.
    pub fn fit_ring(&mut self, size: u64) -> bool {
        let len = self.end();
        let has_wrapped = self.last_inserted.is_some_and(|last| last.saturating_add(1) < len);
        let shrinks = len > size;
        // After a wrap, the next insertion would overwrite the oldest element although the larger ring has room.
        let grows_after_wrap = len < size && has_wrapped;
        if !shrinks && !grows_after_wrap {
            return false;
        }
        let mut place = self.last_inserted.map_or(len - 1, |last| last % len);
        let mut newest = Vec::new();
        while (newest.len() as u64) < size.min(len)
            && let Some(value) = self.get(place)
        {
            newest.push(value.to_vec());
            place = place.checked_sub(1).unwrap_or(len - 1);
        }
        self.remove(0, INDEX_MAX);
        for (place, value) in (0..).zip(newest.iter().rev()) {
            self.set(place, value);
        }
        self.last_inserted = (newest.len() as u64).checked_sub(1);
        true
    }
}
