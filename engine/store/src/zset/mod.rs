//! Sorted sets: members with scores, in the order of the scores; members with the same score in the order of
//! their bytes. A small set is a listpack (`listpack_pairs.rs`). A large one is stored twice: by score, in a
//! B+-tree that counts its members (`tree/`, `leaf.rs`), and by member, in a hash table. `score.rs` converts
//! scores to text; `unsorted.rs` collects the members of a new set; `rdb.rs` has the RDB format.
//!
//! Ranks are counted from zero in ascending order. Ranges by score and by text are converted to ranges of ranks: see
//! [`ZSet::partition_point`].

pub mod leaf;
mod listpack_pairs;
pub mod rdb;
pub mod score;
pub mod tree;
mod unsorted;

use std::collections::BTreeSet;
use std::ops::Range;

use rand_core::Rng;
use squall_resp::DoubleText;

use crate::allocation::box_bytes;
use crate::collection::{Collection, readable_when_packed};
use crate::defrag::Defrag;
use crate::digest::{Digest, DigestHash, add, mix};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Iter, Listpack};
use crate::sampling::below;
use crate::table::Table;
use score::ListpackScore;
use tree::RangeIter;
pub use tree::Tree;
pub use unsorted::UnsortedMembers;

/// A sorted set.
#[derive(Clone, Debug)]
pub struct ZSet {
    form: ZSetForm,
}

#[derive(Clone, Debug)]
enum ZSetForm {
    /// Member, score, member, score ...
    Listpack(Listpack),
    Large(Box<Large>),
}

#[derive(Clone)]
struct Large {
    tree: Tree,
    /// The score of each member, as the eight bytes of the double.
    scores: Table,
}

impl ZSet {
    /// A set of different members that are in order already.
    pub fn of_sorted<'a>(
        members: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone,
        limits: &EncodingLimits,
    ) -> ZSet {
        let is_short =
            |(member, _): (Item<'_>, f64)| member.text_len() <= limits.zset_listpack_value_bytes_max;
        let is_small = members.len() <= limits.zset_listpack_entries_max && members.clone().all(is_short);
        match is_small.then(|| listpack_pairs::of_sorted(members.clone())).flatten() {
            Some(packed) => ZSet { form: ZSetForm::Listpack(packed) },
            None => {
                ZSet { form: ZSetForm::Large(Box::new(Large::of_members(members.len(), members, limits))) }
            }
        }
    }

    pub(crate) fn table(&self) -> Option<&Table> {
        match &self.form {
            ZSetForm::Large(large) => Some(&large.scores),
            ZSetForm::Listpack(_) => None,
        }
    }

    pub fn len(&self) -> usize {
        match &self.form {
            ZSetForm::Listpack(packed) => packed.len() / 2,
            ZSetForm::Large(large) => large.tree.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.form {
            ZSetForm::Listpack(packed) => listpack_pairs::find(packed, member).map(|(_, score)| score),
            ZSetForm::Large(large) => large.score(member),
        }
    }

    /// The rank and the score of a member.
    pub fn rank(&self, member: &[u8]) -> Option<(usize, f64)> {
        match &self.form {
            ZSetForm::Listpack(packed) => listpack_pairs::rank(packed, member),
            ZSetForm::Large(large) => {
                let score = large.score(member)?;
                let rank = large.tree.rank(score, member);
                Some((rank.expect("tree and table have the same members"), score))
            }
        }
    }

    /// Converts the set to its large form if `more` new members would not fit into the small one.
    pub fn reserve(&mut self, more: usize, limits: &EncodingLimits) {
        if let ZSetForm::Listpack(packed) = &self.form
            && more > limits.zset_listpack_entries_max
        {
            self.form = ZSetForm::Large(Box::new(Large::of(packed, limits)));
        }
    }

    /// Adds a member or changes its score; returns the old score.
    pub fn insert(&mut self, member: &[u8], score: f64, limits: &EncodingLimits) -> Option<f64> {
        assert!(!score.is_nan(), "a score is a number");
        if let ZSetForm::Listpack(packed) = &mut self.form {
            let found = listpack_pairs::find(packed, member);
            if let Some((at, old)) = found {
                if old != score {
                    packed.remove(at, 2);
                    listpack_pairs::insert(packed, member, score);
                }
                return Some(old);
            }
            let fits = member.len() <= limits.zset_listpack_value_bytes_max
                && packed.len() / 2 < limits.zset_listpack_entries_max
                && packed.has_room_for(2, member.len() + ListpackScore::of(score).item().text_len());
            if fits {
                listpack_pairs::insert(packed, member, score);
                return None;
            }
            self.form = ZSetForm::Large(Box::new(Large::of(packed, limits)));
        }
        match &mut self.form {
            ZSetForm::Large(large) => large.insert(member, score),
            ZSetForm::Listpack(_) => unreachable!("it was just made large"),
        }
    }

    /// Removes a member; returns its score.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match &mut self.form {
            ZSetForm::Listpack(packed) => {
                let (at, score) = listpack_pairs::find(packed, member)?;
                packed.remove(at, 2);
                Some(score)
            }
            ZSetForm::Large(large) => {
                let score = large.score(member)?;
                large.remove(member, score);
                Some(score)
            }
        }
    }

    /// Removes the members with these ranks, which have to exist.
    pub fn remove_range(&mut self, ranks: Range<usize>) {
        match &mut self.form {
            ZSetForm::Listpack(packed) => {
                if let Some(at) = packed.nth(2 * ranks.start).filter(|_| !ranks.is_empty()) {
                    packed.remove(at, 2 * ranks.len());
                }
            }
            ZSetForm::Large(large) => {
                for (_, member) in large.tree.range(ranks.clone(), false) {
                    assert!(large.scores.remove(member), "tree and table have the same members");
                }
                large.tree.remove_range(ranks);
            }
        }
    }

    /// How many members `is_before` is true for. It must be true for all members up to some rank, and false
    /// for the rest.
    pub fn partition_point(&self, is_before: impl Fn(f64, &[u8]) -> bool) -> usize {
        match &self.form {
            ZSetForm::Listpack(packed) => listpack_pairs::bisect(packed, is_before).0,
            ZSetForm::Large(large) => large.tree.partition_point(is_before),
        }
    }

    /// The members with these ranks, which have to exist, with their scores; in ascending or descending order.
    pub fn range(&self, ranks: Range<usize>, backwards: bool) -> ZSetIter<'_> {
        let left = ranks.len();
        let items = match &self.form {
            ZSetForm::Listpack(packed) => {
                // An empty range yields nothing, so any valid positions will do.
                let from = if left == 0 { 0 } else { ranks.start };
                let until = if left == 0 { packed.len() } else { 2 * ranks.end };
                match backwards {
                    true => packed.nth(until.wrapping_sub(1)).map(|at| packed.iter_until(at)),
                    false => packed.nth(2 * from).map(|at| packed.iter_from(at)),
                }
                .unwrap_or(packed.iter())
            }
            ZSetForm::Large(large) => return ZSetIter(IterForm::Large(large.tree.range(ranks, backwards))),
        };
        ZSetIter(IterForm::Listpack { items, left, backwards })
    }

    /// All members with their scores, in order.
    pub fn iter(&self) -> ZSetIter<'_> {
        self.range(0..self.len(), false)
    }

    /// A random member; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> Option<(Item<'_>, f64)> {
        let rank = below(rng, self.len())?;
        self.range(rank..rank + 1, false).next()
    }

    /// A random sample of `count` different members, or all of them, in order.
    pub fn sample(&self, count: usize, rng: &mut impl Rng) -> Vec<(Item<'_>, f64)> {
        let len = self.len();
        if count >= len {
            return self.iter().collect();
        }
        // Robert Floyd's algorithm: each step chooses among one rank more, and takes that rank if its choice
        // was taken before.
        let mut ranks = BTreeSet::new();
        for last in len - count..len {
            let chosen = below(rng, last + 1).expect("there is at least one");
            ranks.insert(if ranks.contains(&chosen) { last } else { chosen });
        }
        ranks.into_iter().filter_map(|rank| self.range(rank..rank + 1, false).next()).collect()
    }

    /// Calls `visit` for about `count` members from `cursor` on, and returns the cursor to continue with. A
    /// small set is visited as a whole.
    pub fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(Item<'_>, f64)) -> u64 {
        match &self.form {
            ZSetForm::Listpack(packed) => {
                listpack_pairs::pairs(packed).for_each(|(member, score)| visit(member, score));
                0
            }
            ZSetForm::Large(large) => large
                .scores
                .scan(cursor, count, |record| visit(Item::Bytes(record.key), score_of_bytes(record.value))),
        }
    }

    pub fn encoding(&self) -> &'static str {
        match &self.form {
            ZSetForm::Listpack(_) => "listpack",
            ZSetForm::Large(_) => "skiplist",
        }
    }

    pub fn heap_bytes(&self) -> usize {
        match &self.form {
            ZSetForm::Listpack(packed) => packed.heap_bytes(),
            ZSetForm::Large(large) => {
                box_bytes::<Large>() + large.tree.heap_bytes() + large.scores.heap_bytes()
            }
        }
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        match &mut self.form {
            ZSetForm::Listpack(packed) => packed.defragment(defrag),
            ZSetForm::Large(large) => {
                defrag.boxed(large);
                large.tree.defragment(defrag);
                large.scores.defragment(defrag);
            }
        }
    }

    pub(crate) fn of_listpack(listpack: Listpack) -> ZSet {
        ZSet { form: ZSetForm::Listpack(listpack) }
    }

    pub(crate) fn listpack(&self) -> Option<&Listpack> {
        if let ZSetForm::Listpack(packed) = &self.form { Some(packed) } else { None }
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        match self.form {
            ZSetForm::Listpack(packed) => packed.into_buffer(),
            ZSetForm::Large(_) => Vec::new(),
        }
    }

    pub(crate) fn mix_into<H: DigestHash>(&self, digest: &mut Digest) {
        let mut digits = itoa::Buffer::new();
        for (member, score) in self.iter() {
            let mut pair = Digest::default();
            mix::<H>(&mut pair, member.as_bytes(&mut digits));
            mix::<H>(&mut pair, DoubleText::for_digest(score).as_bytes());
            add::<H>(digest, &pair);
        }
    }

    /// Frees a part of a removed set; returns false when the rest can be dropped.
    pub(crate) fn free_part(&mut self) -> bool {
        match &mut self.form {
            ZSetForm::Listpack(_) => false,
            ZSetForm::Large(large) => large.scores.pop_page().is_some() || large.tree.pop_leaf(),
        }
    }
}

impl Large {
    fn of(packed: &Listpack, limits: &EncodingLimits) -> Large {
        Large::of_members(packed.len() / 2, listpack_pairs::pairs(packed), limits)
    }

    fn of_members<'a>(
        len: usize,
        members: impl Iterator<Item = (Item<'a>, f64)>,
        limits: &EncodingLimits,
    ) -> Large {
        let mut large = Large { tree: Tree::default(), scores: Table::with_capacity(len, &limits.hasher) };
        let mut digits = itoa::Buffer::new();
        for (member, score) in members {
            large.insert(member.as_bytes(&mut digits), score);
        }
        large
    }

    fn score(&self, member: &[u8]) -> Option<f64> {
        self.scores.get(member).map(score_of_bytes)
    }

    fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        if self.scores.insert_absent(member, &score.to_le_bytes()) {
            self.tree.insert(score, member);
            return None;
        }
        let old = self.score(member).expect("the member exists");
        if old != score {
            self.scores.insert(member, &score.to_le_bytes());
            if !self.tree.set_score_in_place(old, member, score) {
                let is_removed = self.tree.remove(old, member);
                assert!(is_removed, "tree and table have the same members");
                self.tree.insert(score, member);
            }
        }
        Some(old)
    }

    fn remove(&mut self, member: &[u8], score: f64) {
        let are_removed = self.scores.remove(member) && self.tree.remove(score, member);
        assert!(are_removed, "tree and table have the same members");
    }
}

impl std::fmt::Debug for Large {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.tree.range(0..self.tree.len(), false)).finish()
    }
}

readable_when_packed!(ZSet);

impl Collection for ZSet {
    fn downcast_mut(value: &mut Value) -> Option<&mut ZSet> {
        match value {
            Value::ZSet(zset) => Some(zset),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::ZSet(self)
    }

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    fn heap_bytes(&self) -> usize {
        ZSet::heap_bytes(self)
    }
}

impl Default for ZSet {
    fn default() -> ZSet {
        ZSet { form: ZSetForm::Listpack(Listpack::empty()) }
    }
}

/// Sorted sets are equal if their members and scores are, in whatever encoding.
impl PartialEq for ZSet {
    fn eq(&self, other: &ZSet) -> bool {
        let same = |((one, score), (other, other_score)): ((Item<'_>, f64), (Item<'_>, f64))| {
            score == other_score && one.to_vec() == other.to_vec()
        };
        self.len() == other.len() && self.iter().zip(other.iter()).all(same)
    }
}

/// Members with their scores in order.
#[derive(Clone)]
pub struct ZSetIter<'a>(IterForm<'a>);

#[derive(Clone)]
enum IterForm<'a> {
    Listpack { items: Iter<'a>, left: usize, backwards: bool },
    Large(RangeIter<'a>),
}

impl<'a> Iterator for ZSetIter<'a> {
    type Item = (Item<'a>, f64);

    #[inline]
    fn next(&mut self) -> Option<(Item<'a>, f64)> {
        match &mut self.0 {
            IterForm::Listpack { items, left, backwards } => {
                *left = left.checked_sub(1)?;
                if *backwards {
                    listpack_pairs::previous_pair(items)
                } else {
                    listpack_pairs::next_pair(items)
                }
            }
            IterForm::Large(range) => range.next().map(|(score, member)| (Item::Bytes(member), score)),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = match &self.0 {
            IterForm::Listpack { left, .. } => *left,
            IterForm::Large(range) => range.len(),
        };
        (left, Some(left))
    }
}

impl ExactSizeIterator for ZSetIter<'_> {}

fn score_of_bytes(bytes: &[u8]) -> f64 {
    f64::from_le_bytes(bytes.try_into().expect("a score has eight bytes"))
}
