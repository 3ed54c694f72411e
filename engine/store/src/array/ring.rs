//! Arrays as ring buffers: which elements were inserted last, and what happens when the size of the ring changes.

use super::{Array, INDEX_MAX};

impl Array {
    /// The places that were filled last, newest first; at most `count`, and at most as many as there are elements. They
    /// go on from the end of the array behind its first place, as in a ring.
    pub fn last_places(&self, count: u64) -> Vec<u64> {
        let Some(end) = self.end().checked_sub(1) else { return Vec::new() };
        let mut place = self.last_inserted.unwrap_or(end);
        (0..count.min(self.count()))
            .map(|_| {
                let this = place;
                place = place.checked_sub(1).unwrap_or(end);
                this
            })
            .collect()
    }

    /// Prepares the array for a ring of `size` elements. If it was one of another size, the newest elements are put in
    /// order from 0 on, as far as they have no gap, and the others are dropped. False if it fits as it is.
    pub fn fit_ring(&mut self, size: u64) -> bool {
        let len = self.end();
        let has_wrapped = self.last_inserted.is_some_and(|last| last.saturating_add(1) < len);
        if len == 0 || !(len > size || (len < size && has_wrapped)) {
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
