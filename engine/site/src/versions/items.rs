//! The edited items of a sequence, and how an author's index is translated into a position here (RGA).
//!
//! An index counts the items that its author had, from the end of the sequence. Concurrent inserts and
//! removals make that differ from the items here:
//!
//! 1. An array is `[1, 2, 3]`. fra appends 4, while nyc sets the last item, which is 3 there.
//! 2. If fra took the index as it is, it would set 4, and the sites would differ.
//!
//! # Terms
//!
//! - An item is **untouched** if it has no unstable edit. Every author has it, so such items are only
//!   counted.
//! - A **gap** is a position between two items.
//! - A **walk** goes from the end to the front, until it has passed as many of the author's items as the
//!   index says.
//!
//! Walking past each edited item would make merging quadratic. So the items lie in a B-tree, and each node
//! caches its counts for the last few authors. A walk passes such a node in one step.

use std::ops::Range;

use super::places::{Place, Rank};
use crate::version_vector::{VersionVector, Writer};

/// A node is split when it has so many items or children.
const CHILDREN_MAX: usize = 16;
/// How many summaries a node caches. Each site that edits the sequence needs about one.
const SUMMARIES_MAX: usize = 8;

/// An item with unstable edits, which may be a tombstone.
#[derive(Clone, Debug, Default)]
pub(super) struct Item {
    pub place: Place,
    /// How many untouched items follow this one, up to the next edited item or the end.
    pub untouched: usize,
}

/// Where a walk from the end of a sequence has stopped.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Gap {
    /// The edited items from this index on are behind the gap.
    pub index: usize,
    /// How many of the untouched items that follow the item before `index` are behind the gap, too.
    pub untouched: usize,
    /// How many items behind the gap are shown here. This is the index that the store needs.
    pub shown: usize,
}

/// A node of the B-tree. The root stands for all edited items of the sequence.
#[derive(Clone, Debug, Default)]
pub(super) struct Items {
    /// The number of edited items in this node and below it.
    len: usize,
    /// A leaf has only items, any other node only children.
    items: Vec<Item>,
    children: Vec<Items>,
    /// The cached counts, with the most recently used one last. Any change below the node clears them.
    summaries: Vec<Summary>,
}

/// The counts for a run of edited items, including the untouched ones that follow them.
#[derive(Clone, Copy, Debug)]
struct Counts {
    /// How many of the items an author had.
    had: usize,
    /// How many of the items are shown here.
    shown: usize,
    /// The lowest rank among their inserts. `None` unless all items are new, and none is untouched.
    earliest: Option<Rank>,
}

/// The counts of a node, for all authors who had seen the same inserts and removals in it.
#[derive(Clone, Debug)]
struct Summary {
    counts: Counts,
    /// The counts hold for an author whose last batch of each of these writers is in the range.
    bounds: Vec<(Writer, Range<u64>)>,
}

impl Item {
    fn counts(&self, knew: &VersionVector) -> Counts {
        Counts {
            had: self.untouched + usize::from(self.place.was_shown_to(knew)),
            shown: self.untouched + usize::from(self.place.removals.is_empty()),
            earliest: self.place.born.filter(|_| self.untouched == 0).map(|born| born.rank()),
        }
    }
}

impl Counts {
    fn plus(self, other: Counts) -> Counts {
        // `None` is less than any rank, so one item that is not new makes the result `None`.
        let earliest = self.earliest.min(other.earliest);
        Counts { had: self.had + other.had, shown: self.shown + other.shown, earliest }
    }
}

impl Summary {
    /// Restricts the summary to authors whose last batch of `writer` is in the range `to`.
    fn narrow(&mut self, writer: Writer, to: Range<u64>) {
        match self.bounds.iter_mut().find(|(other, _)| *other == writer) {
            Some((_, range)) => *range = range.start.max(to.start)..range.end.min(to.end),
            None => self.bounds.push((writer, to)),
        }
    }
}

impl Gap {
    /// Moves the gap past `len` edited items with these counts. During a walk, `untouched` is the number of
    /// the author's items that are yet to be passed.
    fn pass(&mut self, len: usize, counts: Counts) {
        self.index -= len;
        self.untouched = self.untouched.saturating_sub(counts.had);
        self.shown += counts.shown;
    }
}

/// Whether the walk is for an insert, and an item was inserted with a greater rank than that.
fn is_later(born: Option<Rank>, insert: Option<Rank>) -> bool {
    insert.is_some() && born > insert
}

impl FromIterator<Item> for Items {
    fn from_iter<I: IntoIterator<Item = Item>>(all: I) -> Items {
        let mut items = Items::default();
        all.into_iter().for_each(|item| items.insert(items.len, item));
        items
    }
}

impl Items {
    fn of(items: Vec<Item>, children: Vec<Items>) -> Items {
        let len = items.len() + children.iter().map(Items::len).sum::<usize>();
        Items { len, items, children, summaries: Vec::new() }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Finds the gap that had `behind` items after it for an author who `knew` these batches.
    ///
    /// An `insert` also passes the items of greater rank at that gap. So concurrent inserts end in the order
    /// of their ranks at every site, in whichever order they arrive.
    pub fn gap(&mut self, behind: usize, knew: &VersionVector, insert: Option<Rank>) -> Gap {
        let mut gap = Gap { index: self.len, untouched: behind, shown: 0 };
        self.walk(&mut gap, knew, insert);
        // What the walk has left to pass are untouched items, which are all shown.
        Gap { shown: gap.shown + gap.untouched, ..gap }
    }

    /// Moves the gap through this node. Returns true if it has passed all items, so that the walk goes on in
    /// the node before.
    fn walk(&mut self, gap: &mut Gap, knew: &VersionVector, insert: Option<Rank>) -> bool {
        for child in self.children.iter_mut().rev() {
            match child.cached_counts(knew) {
                // The gap lies before this child: either more items are left to pass than the author had in
                // it, or it holds only inserts of greater rank.
                Some(all)
                    if gap.untouched > all.had || gap.untouched == 0 && is_later(all.earliest, insert) =>
                {
                    gap.pass(child.len, all)
                }
                _ if !child.walk(gap, knew, insert) => return false,
                Some(_) => {}
                None => child.summarize(knew),
            }
        }
        for item in self.items.iter().rev() {
            let is_rival = || is_later(item.place.born.map(|born| born.rank()), insert);
            if gap.untouched < item.untouched || gap.untouched == item.untouched && !is_rival() {
                return false;
            }
            gap.pass(1, item.counts(knew));
        }
        true
    }

    /// The counts of this node for an author who `knew` these batches, if a summary holds for that author.
    fn cached_counts(&mut self, knew: &VersionVector) -> Option<Counts> {
        let holds = |it: &Summary| it.bounds.iter().all(|(writer, range)| range.contains(&knew.of(*writer)));
        let at = self.summaries.iter().rposition(holds)?;
        if at + 1 < self.summaries.len() {
            self.summaries[at..].rotate_left(1);
        }
        self.summaries.last().map(|summary| summary.counts)
    }

    /// Caches the counts of this node for an author whose walk has just passed all of it. That walk has left
    /// the author's summary as the last one of each child.
    fn summarize(&mut self, knew: &VersionVector) {
        let parts = self.children.iter().map(|child| child.summaries.last().expect("it was passed"));
        let counts = parts.clone().map(|it| it.counts).chain(self.items.iter().map(|it| it.counts(knew)));
        let counts = counts.reduce(Counts::plus).expect("no child is empty");
        let mut summary = Summary { counts, bounds: Vec::new() };
        parts.flat_map(|it| &it.bounds).for_each(|(writer, range)| summary.narrow(*writer, range.clone()));
        // The counts hold for any author who has seen the same of these inserts and removals.
        let marks = self.items.iter().flat_map(|item| item.place.born.iter().chain(&item.place.removals));
        for by in marks.map(|mark| mark.version) {
            summary.narrow(by.writer, if knew.has(by) { by.number..u64::MAX } else { 0..by.number });
        }
        if self.summaries.len() == SUMMARIES_MAX {
            self.summaries.remove(0);
        }
        self.summaries.reserve_exact(1);
        self.summaries.push(summary);
    }

    /// The position of the child that has the item before a gap, and the index of the gap within that child.
    /// The first gap is in the first child. `None` for a leaf.
    fn child_at(&self, mut gap: usize) -> Option<(usize, usize)> {
        for (at, child) in self.children.iter().enumerate() {
            if gap <= child.len {
                return Some((at, gap));
            }
            gap -= child.len;
        }
        None
    }

    /// The item before the gap with this index. The first gap has none. The caller may change the item, so
    /// the summaries on the way to it are cleared.
    pub fn before_mut(&mut self, gap: usize) -> Option<&mut Item> {
        self.summaries.clear();
        match self.child_at(gap) {
            Some((at, gap)) => self.children[at].before_mut(gap),
            None => self.items.get_mut(gap.checked_sub(1)?),
        }
    }

    /// Inserts an item at the gap with this index. The tree grows at its root.
    pub fn insert(&mut self, gap: usize, item: Item) {
        if let Some(second) = self.insert_or_split(gap, item) {
            *self = Items::of(Vec::new(), vec![std::mem::take(self), second]);
        }
    }

    /// Inserts an item below this node. If that fills the node, it is split, and the second half is returned.
    fn insert_or_split(&mut self, gap: usize, item: Item) -> Option<Items> {
        self.summaries.clear();
        self.len += 1;
        match self.child_at(gap) {
            Some((at, gap)) => {
                let second = self.children[at].insert_or_split(gap, item)?;
                self.children.insert(at + 1, second);
            }
            None => self.items.insert(gap, item),
        }
        if self.items.len() + self.children.len() != CHILDREN_MAX {
            return None;
        }
        let Items { items, children, len, .. } = self;
        let second = Items::of(items.split_off(items.len() / 2), children.split_off(children.len() / 2));
        items.shrink_to_fit();
        *len -= second.len;
        Some(second)
    }

    pub fn for_each(&self, visit: &mut impl FnMut(&Item)) {
        self.children.iter().for_each(|child| child.for_each(visit));
        self.items.iter().for_each(visit);
    }

    /// Visits the items from the last to the first. `visit` may change only the content of an item, because
    /// the summaries stay.
    pub fn for_each_from_end<'i>(&'i mut self, visit: &mut impl FnMut(&'i mut Item)) {
        self.children.iter_mut().rev().for_each(|child| child.for_each_from_end(visit));
        self.items.iter_mut().rev().for_each(visit);
    }

    pub fn take_each(self, take: &mut impl FnMut(Item)) {
        self.children.into_iter().for_each(|child| child.take_each(take));
        self.items.into_iter().for_each(take);
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::{Rng, SeedableRng};

    use super::super::places::Mark;
    use super::*;
    use crate::{Stamp, Version};

    #[test]
    fn a_tree_finds_the_same_gaps_as_one_leaf() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut below = |end: usize| rng.next_u32() as usize % end;
        let mut tree = Items::default();
        let mut leaf = Items::default();
        let mut authors: [VersionVector; 3] = Default::default();
        for _ in 0..5_000 {
            let author = below(3);
            let other = authors[below(3)].clone();
            let knew = &mut authors[author];
            let writer = Writer(author as u64);
            if below(200) == 0 {
                knew.unite(&other);
            }
            let number = knew.of(writer) + 1;
            knew.raise(writer, number);
            let version = Version { unix_ms: 0, writer, number };
            let mark = Mark { stamp: Stamp(number + 500 * writer.0), version, period: 0 };
            let behind = below(2) * below(tree.len + 1);
            let insert = if below(3) > 0 { Some(mark.rank()) } else { None };
            let gap = tree.gap(behind, knew, insert);
            assert_eq!(gap, leaf.gap(behind, knew, insert));
            if insert.is_some() {
                let mut item = Item { untouched: below(50) / 49 * 3, ..Item::default() };
                item.place.born = Some(mark);
                tree.insert(gap.index, item.clone());
                leaf.items.insert(gap.index, item);
                leaf.len += 1;
            } else {
                let both = [&mut tree, &mut leaf].into_iter().filter_map(|it| it.before_mut(gap.index));
                both.for_each(|item| item.place.removals.push(mark));
            }
        }
    }
}
