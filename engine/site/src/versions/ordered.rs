//! Edits that count in the order of their stamps. One that comes late is first applied like the last one. The list is put
//! in order once for many of them, since that takes time for each edit after the earliest.

use std::ops::Deref;

use super::places::Mark;

#[derive(Clone, Debug)]
pub(super) struct Ordered<T> {
    /// As they were applied.
    edits: Vec<(Mark, T)>,
    /// The first that came late. Those before it are in order.
    late: Option<usize>,
}

impl<T> Default for Ordered<T> {
    fn default() -> Ordered<T> {
        Ordered { edits: Vec::new(), late: None }
    }
}

impl<T> Deref for Ordered<T> {
    type Target = [(Mark, T)];

    fn deref(&self) -> &[(Mark, T)] {
        &self.edits
    }
}

impl<T> Ordered<T> {
    pub fn push(&mut self, mark: Mark, edit: T) {
        if self.edits.last().is_some_and(|(last, _)| last.rank() > mark.rank()) {
            self.late.get_or_insert(self.edits.len());
        }
        self.edits.push((mark, edit));
    }

    pub fn is_in_order(&self) -> bool {
        self.late.is_none()
    }

    /// The first edit that is not in its place.
    pub fn first_misplaced(&self) -> Option<usize> {
        let (early, late) = self.edits.split_at(self.late?);
        let earliest = late.iter().map(|(mark, _)| mark.rank()).min()?;
        Some(early.partition_point(|(mark, _)| mark.rank() <= earliest))
    }

    /// Sorts the edits from `first` on, which is no later than [`Ordered::first_misplaced`], and returns them.
    pub fn sort_from(&mut self, first: usize) -> &mut [(Mark, T)] {
        self.late = None;
        self.edits[first..].sort_by_key(|(mark, _)| mark.rank());
        &mut self.edits[first..]
    }

    pub fn drop_while(&mut self, is_stable: impl Fn(&Mark) -> bool) {
        let in_order = &self.edits[..self.late.unwrap_or(self.edits.len())];
        let stable = in_order.iter().take_while(|(mark, _)| is_stable(mark)).count();
        self.edits.drain(..stable);
        self.late = self.late.map(|late| late - stable);
    }
}
