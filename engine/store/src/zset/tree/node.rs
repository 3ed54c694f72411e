//! The nodes of the tree. Changes copy the nodes that a clone shares.

use std::sync::Arc;

use crate::allocation::{arc_bytes, reserve_to_class, shrink_if_sparse};
use crate::defrag::Defrag;
use crate::zset::leaf::{Leaf, TreeEnds, order};

/// A branch with more children is split; one with fewer than the minimum is merged with a neighbour if possible.
pub const BRANCH_CHILDREN_MAX: usize = 64;
const BRANCH_CHILDREN_MIN: usize = 16;
/// Memory of a leaf besides its buffers: the leaf itself with its reference counts, and its place in a branch.
pub const LEAF_OVERHEAD_BYTES: usize = arc_bytes(size_of::<Leaf>()) + size_of::<Child>() * 5 / 4;

/// A node with everything below it.
#[derive(Clone)]
pub enum Node {
    Leaf(Arc<Leaf>),
    Branch(Arc<Branch>),
}

#[derive(Clone, Default)]
pub struct Branch {
    pub children: Vec<Child>,
}

#[derive(Clone)]
pub struct Child {
    /// Lies after all members of the previous child, and not after any member of this one. The separator of a
    /// branch's first child is ignored.
    pub separator: Separator,
    pub len: usize,
    pub node: Node,
}

/// A position between two members, with a text as short as possible.
#[derive(Clone)]
pub struct Separator {
    pub score: f64,
    pub text: Box<[u8]>,
}

/// The part that was split off a node that was too large.
pub struct Split {
    pub separator: Separator,
    pub node: Node,
}

impl Node {
    pub fn len(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.len(),
            Node::Branch(branch) => branch.children.iter().map(|child| child.len).sum(),
        }
    }

    /// At the `ends` of the tree, members may be arriving in order.
    pub fn insert(
        &mut self,
        score: f64,
        text: &[u8],
        ends: TreeEnds,
        heap_bytes: &mut usize,
    ) -> Option<Split> {
        match self {
            Node::Leaf(leaf) => {
                leaf.prefetch();
                let leaf = Arc::make_mut(leaf);
                let before = leaf.heap_bytes();
                let at = leaf.find(score, text).expect_err("the member does not exist");
                leaf.insert(at, score, text);
                let upper = leaf.is_overfull().then(|| leaf.split(ends.of_part(at, leaf.len())));
                *heap_bytes = *heap_bytes + leaf.heap_bytes() - before;
                upper.map(|upper| {
                    *heap_bytes += upper.heap_bytes() + LEAF_OVERHEAD_BYTES;
                    let separator = Separator::between(leaf.get(leaf.len() - 1), upper.get(0));
                    Split { separator, node: Node::Leaf(Arc::new(upper)) }
                })
            }
            Node::Branch(branch) => {
                let branch = Arc::make_mut(branch);
                let at = branch.child_for(score, text);
                let ends = ends.of_part(at, branch.children.len());
                let child = &mut branch.children[at];
                child.len += 1;
                let split = child.node.insert(score, text, ends, heap_bytes)?;
                let upper = Child::of(split.separator, split.node);
                child.len -= upper.len;
                reserve_to_class(&mut branch.children, 1);
                branch.children.insert(at + 1, upper);
                let is_too_large = branch.children.len() > BRANCH_CHILDREN_MAX;
                is_too_large.then(|| branch.split(ends.is_last))
            }
        }
    }

    pub fn remove(&mut self, score: f64, text: &[u8], heap_bytes: &mut usize) -> bool {
        match self {
            Node::Leaf(leaf) => {
                leaf.prefetch();
                let Ok(at) = leaf.find(score, text) else { return false };
                let leaf = Arc::make_mut(leaf);
                let before = leaf.heap_bytes();
                leaf.remove(at..at + 1);
                *heap_bytes = *heap_bytes + leaf.heap_bytes() - before;
                true
            }
            Node::Branch(branch) => {
                let at = branch.child_for(score, text);
                let branch = Arc::make_mut(branch);
                let child = &mut branch.children[at];
                if !child.node.remove(score, text, heap_bytes) {
                    return false;
                }
                child.len -= 1;
                branch.rebalance(at, heap_bytes);
                shrink_if_sparse(&mut branch.children);
                true
            }
        }
    }

    /// Removes up to `count` members from this rank on, as far as they lie in one leaf. Returns their number.
    pub fn remove_run(&mut self, mut rank: usize, count: usize, heap_bytes: &mut usize) -> usize {
        match self {
            Node::Leaf(leaf) => {
                let leaf = Arc::make_mut(leaf);
                let (before, removed) = (leaf.heap_bytes(), count.min(leaf.len() - rank));
                leaf.remove(rank..rank + removed);
                *heap_bytes = *heap_bytes + leaf.heap_bytes() - before;
                removed
            }
            Node::Branch(branch) => {
                let branch = Arc::make_mut(branch);
                let at = branch.child_with(&mut rank);
                let child = &mut branch.children[at];
                let removed = child.node.remove_run(rank, count, heap_bytes);
                child.len -= removed;
                branch.rebalance(at, heap_bytes);
                shrink_if_sparse(&mut branch.children);
                removed
            }
        }
    }

    pub fn set_score_in_place(&mut self, old: f64, text: &[u8], score: f64) -> bool {
        match self {
            Node::Leaf(leaf) => {
                let Ok(at) = leaf.find(old, text) else { return false };
                // The first and the last member have a neighbour in another leaf, which is not compared.
                let is_inside = at > 0 && at + 1 < leaf.len();
                let fits = is_inside
                    && order(leaf.get(at - 1), (score, text)).is_lt()
                    && order((score, text), leaf.get(at + 1)).is_lt();
                if fits {
                    Arc::make_mut(leaf).set_score(at, score);
                }
                fits
            }
            Node::Branch(branch) => {
                let at = branch.child_for(old, text);
                // A member that moves far usually shows that at the root, which saves the way down.
                if at != branch.child_for(score, text) {
                    return false;
                }
                Arc::make_mut(branch).children[at].node.set_score_in_place(old, text, score)
            }
        }
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Node::Leaf(leaf) => defrag.shared(leaf, Leaf::defragment),
            Node::Branch(branch) => defrag.shared(branch, |branch, defrag| {
                defrag.vec(&mut branch.children);
                defrag.each(&mut branch.children, |child, defrag| {
                    defrag.boxed_slice(&mut child.separator.text);
                    child.node.defragment(defrag);
                });
            }),
        }
    }

    /// Whether it should be merged with a neighbour.
    fn is_underfull(&self) -> bool {
        match self {
            Node::Leaf(leaf) => leaf.is_underfull(),
            Node::Branch(branch) => branch.children.len() < BRANCH_CHILDREN_MIN,
        }
    }

    /// Returns false if there is only one leaf, or none.
    pub fn pop_leaf(&mut self) -> bool {
        let Node::Branch(branch) = self else { return false };
        // Shared nodes are freed by their other owner.
        let Some(branch) = Arc::get_mut(branch) else { return false };
        let Some(last) = branch.children.last_mut() else { return false };
        if !last.node.pop_leaf() {
            branch.children.pop();
        }
        !branch.children.is_empty()
    }
}

impl Branch {
    /// The last child for whose separator `is_before` is true; the first child, if there is none.
    pub fn last_child_where(&self, is_before: impl Fn(&Separator) -> bool) -> usize {
        self.children[1..].partition_point(|child| is_before(&child.separator))
    }

    /// The child for this member.
    pub fn child_for(&self, score: f64, text: &[u8]) -> usize {
        // A search by scores alone has no branch that the processor could mispredict.
        let by_score = self.last_child_where(|separator| separator.score <= score);
        if self.children[by_score].separator.score != score {
            return by_score;
        }
        self.last_child_where(|separator| order((separator.score, &separator.text), (score, text)).is_le())
    }

    /// The child for the member of this rank, which becomes the rank within the child.
    #[inline]
    pub fn child_with(&self, rank: &mut usize) -> usize {
        let is_within = |child: &Child| rank.checked_sub(child.len).map(|rest| *rank = rest).is_none();
        self.children.iter().position(is_within).expect("the rank is below the number of members")
    }

    pub fn len_before(&self, child: usize) -> usize {
        self.children[..child].iter().map(|child| child.len).sum()
    }

    /// Splits off the upper half; if members are added in order, only the last child, so that branches stay full.
    fn split(&mut self, comes_in_order: bool) -> Split {
        let at = if comes_in_order { self.children.len() - 1 } else { self.children.len() / 2 };
        let children = self.children.split_off(at);
        self.children.shrink_to_fit();
        let separator = children[0].separator.clone();
        Split { separator, node: Node::Branch(Arc::new(Branch { children })) }
    }

    /// Removes the child at `at` if it is empty, or merges it with a neighbour if it has few members.
    fn rebalance(&mut self, at: usize, heap_bytes: &mut usize) {
        let child = &self.children[at];
        if child.len == 0 {
            if let Node::Leaf(leaf) = &child.node {
                *heap_bytes -= leaf.heap_bytes() + LEAF_OVERHEAD_BYTES;
            }
            self.children.remove(at);
        } else if child.node.is_underfull() && !self.merge_with_next(at, heap_bytes) && at > 0 {
            self.merge_with_next(at - 1, heap_bytes);
        }
    }

    /// Returns false if the merged node would be too large.
    fn merge_with_next(&mut self, at: usize, heap_bytes: &mut usize) -> bool {
        let [lower, upper, ..] = &mut self.children[at..] else { return false };
        match (&mut lower.node, &upper.node) {
            (Node::Leaf(lower), Node::Leaf(upper)) if lower.can_merge(upper) => {
                let lower = Arc::make_mut(lower);
                let before = lower.heap_bytes();
                lower.append(upper);
                let gone = before + upper.heap_bytes() + LEAF_OVERHEAD_BYTES;
                *heap_bytes = *heap_bytes + lower.heap_bytes() - gone;
            }
            (Node::Branch(lower), Node::Branch(below))
                if (lower.children.len() + below.children.len()) * 4 <= BRANCH_CHILDREN_MAX * 3 =>
            {
                let lower = &mut Arc::make_mut(lower).children;
                let joint = lower.len();
                lower.extend(below.children.iter().cloned());
                // No longer the first child of its branch, so it needs its separator.
                lower[joint].separator = upper.separator.clone();
            }
            _ => return false,
        }
        let upper = self.children.remove(at + 1);
        self.children[at].len += upper.len;
        true
    }
}

impl Child {
    pub fn of(separator: Separator, node: Node) -> Child {
        Child { separator, len: node.len(), node }
    }
}

impl Separator {
    /// A separator after `before`, and not after `next`.
    fn between(before: (f64, &[u8]), next: (f64, &[u8])) -> Separator {
        let text = if before.0 < next.0 {
            &[]
        } else {
            let same = before.1.iter().zip(next.1).take_while(|(one, other)| one == other).count();
            &next.1[..same + 1]
        };
        Separator { score: next.0, text: text.into() }
    }
}
