//! Iterating over a range of ranks: one search from the root per leaf.

use super::Tree;
use crate::work::{self, Work};
use crate::zset::leaf::Leaf;

/// Members of a range of ranks.
#[derive(Clone)]
pub struct RangeIter<'a> {
    tree: &'a Tree,
    leaf: Option<&'a Leaf>,
    /// The index of the next member in the leaf.
    index: usize,
    /// The rank of the next member.
    next: usize,
    left: usize,
    backwards: bool,
}

impl<'a> RangeIter<'a> {
    /// `left` members from the one with rank `next` on.
    pub(super) fn new(tree: &'a Tree, next: usize, left: usize, backwards: bool) -> RangeIter<'a> {
        RangeIter { tree, leaf: None, index: 0, next, left, backwards }
    }
}

impl<'a> Iterator for RangeIter<'a> {
    type Item = (f64, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<(f64, &'a [u8])> {
        work::count(Work::TreeElement, 1);
        self.left = self.left.checked_sub(1)?;
        let leaf = match self.leaf {
            Some(leaf) => leaf,
            None => {
                let (leaf, index) = self.tree.leaf_at(self.next);
                self.index = index;
                leaf
            }
        };
        let member = leaf.get(self.index);
        let is_leaf_done = if self.backwards { self.index == 0 } else { self.index + 1 == leaf.len() };
        self.leaf = (!is_leaf_done).then_some(leaf);
        let step = if self.backwards { usize::MAX } else { 1 };
        self.index = self.index.wrapping_add(step);
        self.next = self.next.wrapping_add(step);
        Some(member)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for RangeIter<'_> {}
