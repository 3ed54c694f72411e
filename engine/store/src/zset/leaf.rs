//! A leaf of the tree: a few dozen members in order, with one buffer for scores and one for texts.
//!
//! ```text
//! scores:  | score | score | ... |              ends:  the end of each text
//! texts:   | text | text | ... |
//! ```

use std::cmp::Ordering;
use std::ops::Range;

use crate::allocation::{Buffer, reserve_to_class, shrink_if_sparse};
use crate::cpu_cache::prefetch;
use crate::defrag::Defrag;

/// A leaf with more members or more text is split.
pub const LEAF_MEMBERS_MAX: usize = 64;
pub const LEAF_TEXT_BYTES_MAX: usize = 4 << 10;
/// A leaf with fewer members is merged with a neighbour if possible.
const LEAF_MEMBERS_MIN: usize = 16;
/// With the scores and the ends, this is about as many cache lines as a core can load at once.
const PREFETCHED_TEXT_BYTES: usize = 512;

#[derive(Default)]
pub struct Leaf {
    scores: Vec<f64>,
    ends: Vec<u32>,
    texts: Vec<u8>,
}

/// Whether a node or a member is the first or the last of its level.
#[derive(Clone, Copy)]
pub struct TreeEnds {
    pub is_first: bool,
    pub is_last: bool,
}

impl TreeEnds {
    pub const BOTH: TreeEnds = TreeEnds { is_first: true, is_last: true };

    /// The same for one of the node's `len` children or members.
    #[inline]
    pub fn of_part(self, index: usize, len: usize) -> TreeEnds {
        TreeEnds { is_first: self.is_first && index == 0, is_last: self.is_last && index + 1 == len }
    }
}

/// The order of two members: by score, then by text.
#[inline]
pub fn order(one: (f64, &[u8]), other: (f64, &[u8])) -> Ordering {
    let scores = one.0.partial_cmp(&other.0).expect("a score is a number");
    scores.then_with(|| one.1.cmp(other.1))
}

impl Leaf {
    #[inline]
    pub fn len(&self) -> usize {
        self.scores.len()
    }

    /// Memory on the heap.
    pub fn heap_bytes(&self) -> usize {
        self.scores.buffer_bytes() + self.ends.buffer_bytes() + self.texts.buffer_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.scores);
        defrag.vec(&mut self.ends);
        defrag.vec(&mut self.texts);
    }

    #[inline]
    pub fn get(&self, index: usize) -> (f64, &[u8]) {
        (self.scores[index], &self.texts[self.start(index)..self.ends[index] as usize])
    }

    /// How many members at the beginning `is_before` is true for.
    #[inline]
    pub fn partition_point(&self, is_before: impl Fn(f64, &[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = (low + high) / 2;
            let (score, text) = self.get(middle);
            if is_before(score, text) { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// The index of this member, or the index at which it would be inserted.
    #[inline]
    pub fn find(&self, score: f64, text: &[u8]) -> Result<usize, usize> {
        // Most scores differ, and then the search need not look at any text.
        let mut at = self.scores.partition_point(|other| *other < score);
        if self.scores.get(at) != Some(&score) {
            return Err(at);
        }
        if self.get(at).1 < text {
            at = self.partition_point(|other, member| order((other, member), (score, text)).is_lt());
        }
        let is_found = at < self.len() && order(self.get(at), (score, text)).is_eq();
        if is_found { Ok(at) } else { Err(at) }
    }

    /// Begins to load the three buffers at once. A change would otherwise wait for one after the other.
    #[inline]
    pub(super) fn prefetch(&self) {
        prefetch(&self.scores[..]);
        prefetch(&self.ends[..]);
        // A change moves the texts that follow its member, so it always needs the last ones.
        prefetch(&self.texts[self.texts.len().saturating_sub(PREFETCHED_TEXT_BYTES)..]);
    }

    pub fn insert(&mut self, index: usize, score: f64, text: &[u8]) {
        let start = self.start(index);
        let len = u32::try_from(text.len()).expect("a member is shorter than 4 GiB");
        self.reserve(1, text.len());
        self.scores.insert(index, score);
        self.ends.insert(index, start as u32);
        let old_len = self.texts.len();
        // One check for all ends lets the compiler add to several at once.
        assert!(u32::try_from(old_len + text.len()).is_ok(), "a leaf has few members if they are long");
        for end in &mut self.ends[index..] {
            *end = end.wrapping_add(len);
        }
        self.texts.resize(old_len + text.len(), 0);
        self.texts.copy_within(start..old_len, start + text.len());
        self.texts[start..start + text.len()].copy_from_slice(text);
    }

    pub fn remove(&mut self, indexes: Range<usize>) {
        let (start, end) = (self.start(indexes.start), self.start(indexes.end));
        self.texts.drain(start..end);
        self.scores.drain(indexes.clone());
        self.ends.drain(indexes.clone());
        let len = (end - start) as u32;
        for later_end in &mut self.ends[indexes.start..] {
            *later_end = later_end.wrapping_sub(len);
        }
        shrink_if_sparse(&mut self.scores);
        shrink_if_sparse(&mut self.ends);
        shrink_if_sparse(&mut self.texts);
    }

    pub fn set_score(&mut self, index: usize, score: f64) {
        self.scores[index] = score;
    }

    pub fn is_overfull(&self) -> bool {
        self.len() > LEAF_MEMBERS_MAX || (self.len() > 1 && self.texts.len() > LEAF_TEXT_BYTES_MAX)
    }

    pub fn is_underfull(&self) -> bool {
        self.len() < LEAF_MEMBERS_MIN
    }

    /// Whether the merged leaf would be at most three quarters full.
    pub fn can_merge(&self, other: &Leaf) -> bool {
        (self.len() + other.len()) * 4 <= LEAF_MEMBERS_MAX * 3
            && (self.texts.len() + other.texts.len()) * 4 <= LEAF_TEXT_BYTES_MAX * 3
    }

    /// Splits off the upper half. If the new member lies at an end of the tree, it is split from all others instead, so
    /// that leaves stay full while members are added in order.
    pub fn split(&mut self, ends: TreeEnds) -> Leaf {
        let at = match self.len() > LEAF_MEMBERS_MAX {
            _ if ends.is_last => self.len() - 1,
            _ if ends.is_first => 1,
            true => self.len() / 2,
            // Few long members: splits at half of the text.
            false => {
                let half = (self.texts.len() / 2) as u32;
                self.ends.partition_point(|end| *end <= half).clamp(1, self.len() - 1)
            }
        };
        let start = self.start(at);
        let upper = Leaf {
            scores: self.scores.split_off(at),
            ends: self.ends.split_off(at).into_iter().map(|end| end - start as u32).collect(),
            texts: self.texts.split_off(start),
        };
        self.scores.shrink_to_fit();
        self.ends.shrink_to_fit();
        self.texts.shrink_to_fit();
        upper
    }

    /// Appends the members of the next leaf.
    pub fn append(&mut self, other: &Leaf) {
        let start = self.texts.len() as u32;
        self.reserve(other.len(), other.texts.len());
        self.scores.extend_from_slice(&other.scores);
        self.ends.extend(other.ends.iter().map(|end| end + start));
        self.texts.extend_from_slice(&other.texts);
    }

    #[inline]
    fn reserve(&mut self, members: usize, text_bytes: usize) {
        reserve_to_class(&mut self.scores, members);
        reserve_to_class(&mut self.ends, members);
        reserve_to_class(&mut self.texts, text_bytes);
    }

    #[inline]
    fn start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |before| self.ends[before] as usize)
    }
}

/// A copy keeps its capacity, because it is made for a change, and so that the tree's memory size stays correct.
impl Clone for Leaf {
    fn clone(&self) -> Leaf {
        Leaf {
            scores: clone_with_capacity(&self.scores),
            ends: clone_with_capacity(&self.ends),
            texts: clone_with_capacity(&self.texts),
        }
    }
}

fn clone_with_capacity<T: Copy>(items: &Vec<T>) -> Vec<T> {
    let mut copy = Vec::with_capacity(items.capacity());
    copy.extend_from_slice(items);
    copy
}
