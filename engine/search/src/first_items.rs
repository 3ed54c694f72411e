//! The first of many items in some order. Equal items stay in the order of their arrival.

use std::cmp::Ordering;

use crate::meter::Meter;

pub struct FirstItems<'m, T, C> {
    items: Vec<T>,
    count: usize,
    /// Whether the first `count` items are in order, so that the last of them is the one to beat.
    is_full: bool,
    meter: &'m Meter<'m>,
    compare: C,
}

impl<'m, T, C: Fn(&T, &T) -> Ordering> FirstItems<'m, T, C> {
    pub fn new(count: usize, meter: &'m Meter<'m>, compare: C) -> Self {
        FirstItems { items: Vec::new(), count, is_full: false, meter, compare }
    }

    /// False if the item cannot be among the first.
    #[inline]
    pub fn wants(&self, item: &T) -> bool {
        self.count > 0 && (!self.is_full || (self.compare)(item, &self.items[self.count - 1]).is_lt())
    }

    /// The item that a new one has to come before, once there are enough.
    #[inline]
    pub fn last(&self) -> Option<&T> {
        self.items.get(self.count.checked_sub(1)?).filter(|_| self.is_full)
    }

    pub fn push(&mut self, item: T) {
        /// So few items are kept in order all the time.
        const FEW: usize = 64;
        if self.count <= FEW {
            self.meter.spend(5);
            if !self.wants(&item) {
                return;
            }
            let place = self.items.partition_point(|kept| (self.compare)(kept, &item).is_le());
            self.items.insert(place, item);
            self.items.truncate(self.count);
            self.is_full = self.items.len() == self.count;
            return;
        }
        self.items.push(item);
        if self.items.len() / 2 >= self.count {
            self.drop_later_items();
            self.is_full = true;
        }
    }

    pub fn finish(mut self) -> Vec<T> {
        self.drop_later_items();
        self.items
    }

    fn drop_later_items(&mut self) {
        self.meter.sort(&mut self.items, &self.compare);
        self.items.truncate(self.count);
    }
}
