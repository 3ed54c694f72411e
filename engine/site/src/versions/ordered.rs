//! A list of edits that do not commute, and so count in the order of their ranks at every site.
//!
//! An edit is **late** if it arrives after one with a greater rank. Giving it its place means redoing all
//! edits after it, which would take quadratic time after a partition. So a late edit is first applied as if
//! it were the last, and the list is put in order once for many of them.

use std::ops::Deref;

use super::places::Mark;

/// The unstable increments of a number, or the unstable patches of a string.
#[derive(Clone, Debug)]
pub(super) struct Ordered<T> {
    /// The edits in the order in which they were applied.
    edits: Vec<(Mark, T)>,
    /// The index of the first edit that came late. Those before it are in order among themselves.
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

    /// The index from which the edits have to be redone: the place where the earliest late one belongs.
    /// `None` if all are in order.
    pub fn first_misplaced(&self) -> Option<usize> {
        let (early, late) = self.edits.split_at(self.late?);
        let earliest = late.iter().map(|(mark, _)| mark.rank()).min()?;
        Some(early.partition_point(|(mark, _)| mark.rank() <= earliest))
    }

    /// Sorts the edits from `first` on, and returns them. `first` must be no later than
    /// [`Ordered::first_misplaced`].
    pub fn sort_from(&mut self, first: usize) -> &mut [(Mark, T)] {
        self.late = None;
        self.edits[first..].sort_by_key(|(mark, _)| mark.rank());
        &mut self.edits[first..]
    }

    /// Forgets the stable edits at the front. A stable edit behind an unstable one stays, since it has to be
    /// redone whenever that one is.
    pub fn drop_while(&mut self, is_stable: impl Fn(&Mark) -> bool) {
        let in_order = &self.edits[..self.late.unwrap_or(self.edits.len())];
        let stable = in_order.iter().take_while(|(mark, _)| is_stable(mark)).count();
        self.edits.drain(..stable);
        self.late = self.late.map(|late| late - stable);
    }
}
