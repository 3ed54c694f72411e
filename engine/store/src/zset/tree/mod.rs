//! Members in the order of their scores: a B+-tree whose branches count the members below them. So the rank
//! of a member, and the member with a rank, are found on one path from the root to a leaf.
//!
//! ```text
//! Branch -> children: (separator, number of members, Arc<node>), ... -> Leaf: a few dozen members
//! ```
//! **A clone does not change with the original**, and costs one pointer: the two share their nodes until one
//! of them writes, which copies only the path from the root to a leaf.
//!
//! `node.rs` has the leaves and branches, `range_iter.rs` the iterator over a range of ranks.

pub mod node;
mod range_iter;

use super::leaf::{Leaf, TreeEnds};
use crate::defrag::Defrag;
use crate::work::{self, Work};
use node::{Branch, Child, LEAF_OVERHEAD_BYTES, Node, Separator};
pub use range_iter::RangeIter;
use std::ops::Range;
use std::sync::Arc;

/// Members in the order of their scores; members with the same score in the order of their texts.
#[derive(Clone)]
pub struct Tree {
    pub root: Node,
    len: usize,
    heap_bytes: usize,
}

impl Tree {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Memory on the heap; shared memory counts for each owner.
    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.root.defragment(defrag);
    }

    pub(crate) fn iter(&self) -> RangeIter<'_> {
        self.range(0..self.len, false)
    }

    /// Adds a member that does not exist.
    pub fn insert(&mut self, score: f64, text: &[u8]) {
        work::count(Work::TreeSearch, 1);
        self.len += 1;
        if let Some(split) = self.root.insert(score, text, TreeEnds::BOTH, &mut self.heap_bytes) {
            let first = Separator { score: f64::NEG_INFINITY, text: Box::default() };
            let root = std::mem::replace(&mut self.root, Node::Branch(Arc::default()));
            let children = vec![Child::of(first, root), Child::of(split.separator, split.node)];
            self.root = Node::Branch(Arc::new(Branch { children }));
        }
    }

    /// Removes a member; returns false if it does not exist.
    pub fn remove(&mut self, score: f64, text: &[u8]) -> bool {
        work::count(Work::TreeSearch, 1);
        if !self.root.remove(score, text, &mut self.heap_bytes) {
            return false;
        }
        self.len -= 1;
        self.lower_root();
        true
    }

    /// Removes the members with these ranks, which have to exist.
    pub fn remove_range(&mut self, mut ranks: Range<usize>) {
        while !ranks.is_empty() {
            work::count(Work::TreeSearch, 1);
            let removed = self.root.remove_run(ranks.start, ranks.len(), &mut self.heap_bytes);
            ranks.end -= removed;
            self.len -= removed;
            self.lower_root();
        }
    }

    /// Removes the branches at the top that have fewer than two children.
    fn lower_root(&mut self) {
        while let Node::Branch(branch) = &self.root {
            match &branch.children[..] {
                [only] => self.root = only.node.clone(),
                [] => *self = Tree::default(),
                _ => break,
            }
        }
    }

    /// Changes a member's score if its place stays the same; otherwise returns false.
    pub fn set_score_in_place(&mut self, old: f64, text: &[u8], score: f64) -> bool {
        self.root.set_score_in_place(old, text, score)
    }

    /// How many members `is_before` is true for. It must be true for all members up to some rank, and false
    /// for the rest.
    pub fn partition_point(&self, is_before: impl Fn(f64, &[u8]) -> bool) -> usize {
        work::count(Work::TreeSearch, 1);
        let (mut node, mut rank) = (&self.root, 0);
        loop {
            match node {
                Node::Leaf(leaf) => return rank + leaf.partition_point(is_before),
                Node::Branch(branch) => {
                    let child =
                        branch.last_child_where(|separator| is_before(separator.score, &separator.text));
                    rank += branch.len_before(child);
                    node = &branch.children[child].node;
                }
            }
        }
    }

    /// The rank of a member, if it exists.
    pub fn rank(&self, score: f64, text: &[u8]) -> Option<usize> {
        work::count(Work::TreeSearch, 1);
        let (mut node, mut rank) = (&self.root, 0);
        loop {
            match node {
                Node::Leaf(leaf) => return Some(rank + leaf.find(score, text).ok()?),
                Node::Branch(branch) => {
                    let child = branch.child_for(score, text);
                    rank += branch.len_before(child);
                    node = &branch.children[child].node;
                }
            }
        }
    }

    /// The members with these ranks, which have to exist, in ascending or descending order.
    pub fn range(&self, ranks: Range<usize>, backwards: bool) -> RangeIter<'_> {
        assert!(ranks.end <= self.len, "the ranks exist");
        let next = if backwards { ranks.end.wrapping_sub(1) } else { ranks.start };
        RangeIter::new(self, next, ranks.len(), backwards)
    }

    /// Frees a leaf of a removed tree; returns false when nothing is left.
    pub fn pop_leaf(&mut self) -> bool {
        let is_left = self.root.pop_leaf();
        if !is_left {
            *self = Tree::default();
        }
        is_left
    }

    /// The leaf with the member of this rank, and the member's index in it.
    fn leaf_at(&self, mut rank: usize) -> (&Leaf, usize) {
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return (leaf, rank),
                Node::Branch(branch) => node = &branch.children[branch.child_with(&mut rank)].node,
            }
        }
    }
}

impl Default for Tree {
    fn default() -> Tree {
        Tree { root: Node::Leaf(Arc::default()), len: 0, heap_bytes: LEAF_OVERHEAD_BYTES }
    }
}
