//! How edits merge within one value, such as a JSON document.
//!
//! # Terms
//!
//! - A **place** is what a path names: the value itself, a member with a name, or an item of a sequence. The
//!   places form a tree, which has only those with unstable edits and their ancestors.
//! - A **mark** records which edit has created, set or removed a place.
//! - The **rank** of an edit is its stamp, with its writer to break ties. All sites order edits by rank, and
//!   an edit ranks after all that its author had seen.
//! - A **tombstone** is a removed place that stays in the tree, so that concurrent edits find it removed and
//!   concurrent indexes still count it.
//!
//! # The rules
//!
//! ```text
//! put, add     of concurrent ones of a name, that with the greatest rank counts
//! set          likewise, unless the place was removed, or put concurrently
//! remove       removes the name or item that its author had seen
//! insert       goes before the item that its author had behind it, in the order of ranks (RGA)
//! increment    counts in the order of ranks
//! any edit     is void if its author had not seen what was last put or set around it
//! ```
//!
//! [`Place::merge`] follows the path of an edit down the tree. On the way it translates each index from the
//! items that the author had to those that are here. If the edit counts, the [`Target`] gets it with that
//! path.

use std::collections::BTreeMap;

use super::edits::EDIT_BYTES;
use super::items::{Gap, Item, Items};
use super::name::Name;
use super::ranks::Ranks;
use super::sum::Sum;
use crate::codec::{Put, Reader};
use crate::edit::{Edit, Number, Operation, PATH_MAX, Segment, Stamp};
use crate::version_vector::{Version, VersionVector, Writer};

/// The value in which edits are shown. The indexes in its paths count the items that it has now.
pub(super) trait Target {
    /// Applies an edit, and returns false if there is no such place.
    fn edit(&mut self, edit: &Edit<'_>) -> bool;

    /// The number at a place, before an increment. `from` is the number that the author had there.
    fn number(&self, path: &[Segment<'_>], from: Number) -> Option<Number>;

    fn set_number(&mut self, path: &[Segment<'_>], number: Number);

    /// Reports that an increment has arrived after one with a greater rank, so that [`Place::put_in_order`]
    /// has to follow.
    fn note_late(&mut self) {}
}

/// The identity of an edit: its stamp, its batch, and the period in which it has arrived here.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub stamp: Stamp,
    pub version: Version,
    pub period: u64,
}

/// The position of an edit in the order that all sites share.
pub(super) type Rank = (Stamp, Writer);

/// A node in the tree of edited places.
#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    /// The put or insert that has created the place. `None` if that is stable.
    pub born: Option<Mark>,
    /// The concurrent edits that have removed the place. With any, it is a tombstone.
    pub removals: Vec<Mark>,
    content: Option<Box<Within>>,
}

/// The edits of the content of a place.
#[derive(Clone, Debug, Default)]
struct Within {
    /// The last edit that has replaced the content as a whole.
    set: Option<Mark>,
    /// The edited members, if the content is an object.
    names: BTreeMap<Name, Place>,
    /// The greatest stamp with which a name was put or added. A name with a greater one is not late.
    last_added: Stamp,
    /// The ranks of the names that are new and not removed. This cache is built when a name is added late.
    ranks: Option<Box<Ranks>>,
    /// The edited items, if the content is a sequence.
    items: Items,
    /// The increments, if the content is a number.
    sum: Option<Sum>,
}

impl Mark {
    pub fn rank(&self) -> Rank {
        (self.stamp, self.version.writer)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.number(self.stamp.0);
        self.version.write(out);
        out.number(self.period);
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Mark> {
        Some(Mark { stamp: Stamp(from.number()?), version: Version::read(from)?, period: from.number()? })
    }
}

/// Whether an author who `knew` these batches had seen an edit. No mark means that the edit is stable.
fn is_known(mark: Option<Mark>, knew: &VersionVector) -> bool {
    mark.is_none_or(|mark| knew.has(mark.version))
}

/// Whether there is an `other` edit that ranks after `mark`, and so wins against it.
fn is_later(other: Option<Mark>, mark: Mark) -> bool {
    other.is_some_and(|other| other.rank() > mark.rank())
}

impl Place {
    pub fn is_empty(&self) -> bool {
        self.born.is_none() && self.removals.is_empty() && self.content.is_none()
    }

    /// Merges an edit whose author `knew` these batches. Returns false if a concurrent edit has made it void.
    pub fn merge(
        &mut self,
        mut edit: Edit<'_>,
        mark: Mark,
        knew: &VersionVector,
        target: &mut impl Target,
    ) -> bool {
        let mut place = self;
        let len = edit.path.len();
        // Such an edit has the same result in any order, so it leaves no mark.
        if matches!(edit.operation, Operation::Commuting(_)) {
            return target.edit(&edit);
        }
        for at in 0..len {
            let Some(within) = place.open_to(knew) else { return false };
            place = match (edit.path[at], edit.operation) {
                (Segment::Name(name), Operation::Put(_) | Operation::Add(..)) if at + 1 == len => {
                    return within.put(name, edit, mark, target);
                }
                (Segment::FromEnd(behind), Operation::Insert(_)) if at + 1 == len => {
                    return within.insert(behind, edit, mark, knew, target);
                }
                (Segment::Name(name), operation) => {
                    let member = within.names.entry(name.into()).or_default();
                    // The member is about to be removed below, where the ranks of its parent are out of
                    // reach.
                    if at + 1 == len && operation == Operation::Remove && is_known(member.born, knew) {
                        member.remove_rank(&mut within.ranks);
                    }
                    member
                }
                (Segment::FromEnd(behind), _) => {
                    let (item, shown) = within.item(behind, knew);
                    edit.path[at] = Segment::FromEnd(shown);
                    item
                }
            };
        }
        match edit.operation {
            Operation::Set(_) if place.is_there_for(knew) => {
                let is_last = !is_later(place.content.as_ref().and_then(|within| within.set), mark);
                if is_last {
                    place.content = Some(Box::new(Within { set: Some(mark), ..Within::default() }));
                    target.edit(&edit);
                }
                is_last
            }
            // A removal leaves a name that was put concurrently (observed remove).
            Operation::Remove if is_known(place.born, knew) => {
                let Some(is_name) = edit.path.last().map(|last| matches!(last, Segment::Name(_))) else {
                    return false;
                };
                // An item that the target does not have gets no tombstone, which would shift the indexes of
                // the others.
                if !place.removals.is_empty() || target.edit(&edit) || is_name {
                    place.removals.push(mark);
                    place.content = None;
                }
                true
            }
            Operation::Increment { from, by } => {
                let Some(within) = place.open_to(knew) else { return false };
                if within.sum.is_none() {
                    within.sum = target.number(&edit.path, from).map(Sum::of);
                }
                let Some(sum) = &mut within.sum else { return false };
                target.set_number(&edit.path, sum.add(by, mark));
                if !sum.increments.is_in_order() {
                    target.note_late();
                }
                true
            }
            _ => false,
        }
    }

    /// Adds up anew the numbers with late increments, in this place and below it. `path` leads to this place.
    /// Returns how many steps that took.
    pub fn put_in_order<'p>(&'p mut self, path: &mut Vec<Segment<'p>>, target: &mut impl Target) -> usize {
        let Some(within) = &mut self.content else { return 1 };
        let mut steps = 1;
        let mut behind = 0;
        if let Some(sum) = within.sum.as_mut().filter(|sum| !sum.increments.is_in_order()) {
            steps += sum.put_in_order();
            target.set_number(path, sum.total);
        }
        let mut visit = |segment, place: &'p mut Place| {
            path.push(segment);
            steps += place.put_in_order(path, target);
            path.pop();
        };
        within.names.iter_mut().for_each(|(name, place)| visit(Segment::Name(name), place));
        within.items.for_each_from_end(&mut |item| {
            // The target has no tombstones, so its indexes do not count them.
            let segment = Segment::FromEnd(behind + item.untouched);
            behind += item.untouched + usize::from(item.place.removals.is_empty());
            visit(segment, &mut item.place);
        });
        steps
    }

    /// An estimate of the memory that the edits within this place take.
    pub fn memory_bytes(&self) -> usize {
        let Some(within) = &self.content else { return 0 };
        let mut bytes = within.sum.as_ref().map_or(0, |sum| sum.increments.len()) * EDIT_BYTES;
        within.items.for_each(&mut |item| bytes += EDIT_BYTES + item.place.memory_bytes());
        bytes + within.names.values().map(|place| EDIT_BYTES + place.memory_bytes()).sum::<usize>()
    }

    /// The members of this place that have edits, and are not removed.
    pub fn names(&self) -> impl Iterator<Item = (&Name, &Place)> {
        self.content.iter().flat_map(|within| &within.names).filter(|(_, place)| place.removals.is_empty())
    }

    /// The batch that has created this place, unless that is stable.
    pub fn added_by(&self) -> Option<Version> {
        self.born.map(|mark| mark.version)
    }

    pub fn sum(&mut self) -> Option<&mut Sum> {
        self.content.as_mut()?.sum.as_mut()
    }

    /// The rank of the edit that has created this place. `None` if that is stable, or if the place is
    /// removed.
    fn rank(&self) -> Option<Rank> {
        self.born.filter(|_| self.removals.is_empty()).map(|born| born.rank())
    }

    /// Takes this member out of the cached ranks of its parent, before it is removed or replaced.
    fn remove_rank(&self, ranks: &mut Option<Box<Ranks>>) {
        if let Some(ranks) = ranks
            && let Some(rank) = self.rank()
        {
            ranks.remove(rank);
        }
    }

    /// Whether the place exists here, and is the one that an author who `knew` these batches had seen.
    fn is_there_for(&self, knew: &VersionVector) -> bool {
        self.removals.is_empty() && is_known(self.born, knew)
    }

    /// The edits within this place, for an edit whose path leads into it. `None` unless the place still has
    /// the content that the author had seen:
    ///
    /// 1. fra replaces the object `$.a`, while nyc sets `$.a.x` in the old one.
    /// 2. At nyc, fra's edit replaces the object together with `x`.
    /// 3. If fra let nyc's edit into the new object, only fra would have `x`.
    fn open_to(&mut self, knew: &VersionVector) -> Option<&mut Within> {
        let is_open = self.is_there_for(knew) && is_known(self.content.as_ref().and_then(|it| it.set), knew);
        if !is_open {
            return None;
        }
        Some(&mut **self.content.get_or_insert_default())
    }

    /// Whether an author who `knew` these batches had this item, so that its indexes count it.
    pub fn was_shown_to(&self, knew: &VersionVector) -> bool {
        is_known(self.born, knew) && !self.removals.iter().any(|removal| knew.has(removal.version))
    }

    /// Drops the marks of the periods up to `period`. Returns true if a removal of the place is stable, so
    /// that its parent can drop the tombstone.
    pub fn drop_until(&mut self, period: u64) -> bool {
        self.born.take_if(|mark| mark.period <= period);
        if let Some(within) = &mut self.content {
            within.set.take_if(|mark| mark.period <= period);
            within.sum.take_if(|sum| sum.drop_until(period));
            within.names.retain(|_, place| !place.drop_until(period) && !place.is_empty());
            within.ranks = None;
            within.drop_items_until(period);
        }
        self.content
            .take_if(|it| it.set.is_none() && it.sum.is_none() && it.names.is_empty() && it.items.is_empty());
        self.removals.iter().any(|mark| mark.period <= period)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.born, |out, mark| mark.write(out));
        out.list(&self.removals, |out, mark| mark.write(out));
        out.list(&self.content, |out, within| {
            out.list(&within.set, |out, mark| mark.write(out));
            out.list(&within.names, |out, (name, place)| {
                out.string(name);
                place.write(out);
            });
            out.number(within.last_added.0);
            out.number(within.items.len() as u64);
            within.items.for_each(&mut |item| {
                item.place.write(out);
                out.number(item.untouched as u64);
            });
            out.list(&within.sum, |out, sum| sum.write(out));
        });
    }

    /// Decodes a place that lies `depth` segments below the root. The depth is bounded, so that damaged bytes
    /// cannot overflow the stack.
    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<Place> {
        let item = |from: &mut Reader<'_>| {
            Some(Item {
                place: Place::read(from, depth + 1)?,
                untouched: from.index().filter(|it| *it < 1 << 32)?,
            })
        };
        let within = |from: &mut Reader<'_>| {
            Some(Box::new(Within {
                set: from.option(Mark::read).filter(|_| depth <= PATH_MAX)?,
                names: from.list(|from| Some((from.string()?.into(), Place::read(from, depth + 1)?)))?,
                last_added: Stamp(from.number()?),
                ranks: None,
                items: from.list(item)?,
                sum: from.option(Sum::read)?,
            }))
        };
        Some(Place {
            born: from.option(Mark::read)?,
            removals: from.list(Mark::read)?,
            content: from.option(within)?,
        })
    }
}

impl Within {
    /// Merges an edit that puts or adds a name. Returns false if a concurrent one with a greater rank has
    /// done so already.
    fn put(&mut self, name: &[u8], mut edit: Edit<'_>, mark: Mark, target: &mut impl Target) -> bool {
        let place = self.names.entry(name.into()).or_default();
        if is_later(place.born, mark) {
            return false;
        }
        place.remove_rank(&mut self.ranks);
        self.ranks.iter_mut().for_each(|ranks| ranks.insert(mark.rank()));
        *place = Place { born: Some(mark), ..Place::default() };
        // Members keep the order in which they were added, and that has to be the same at all sites. So a
        // late one goes before those with a greater rank, and the target is told how many they are.
        if let Operation::Add(_, later) = &mut edit.operation
            && mark.stamp <= self.last_added
        {
            let ranks = self.ranks.get_or_insert_with(|| {
                let mut ranks = Box::<Ranks>::default();
                self.names.values().filter_map(Place::rank).for_each(|rank| ranks.insert(rank));
                ranks
            });
            *later = ranks.count_later(mark.rank());
        }
        self.last_added = self.last_added.max(mark.stamp);
        target.edit(&edit);
        true
    }

    /// Enters an edited item at a gap. The untouched items behind the gap now follow the new entry.
    fn fill(&mut self, gap: &Gap, place: Place) {
        if let Some(before) = self.items.before_mut(gap.index) {
            before.untouched -= gap.untouched;
        }
        self.items.insert(gap.index, Item { place, untouched: gap.untouched });
    }

    /// Finds the item that had `behind` items after it for an author who `knew` these batches. Returns its
    /// place, and the number of items that are behind it now.
    fn item(&mut self, behind: usize, knew: &VersionVector) -> (&mut Place, usize) {
        // The walk passes the item itself too, so it is the first one behind the gap.
        let Gap { index, untouched, shown } = self.items.gap(behind + 1, knew, None);
        let Some(untouched) = untouched.checked_sub(1) else {
            let place = &mut self.items.before_mut(index + 1).expect("the walk has passed it").place;
            let shown = shown - usize::from(place.removals.is_empty());
            return (place, shown);
        };
        // The item has had no edit so far. It gets an entry, and no longer counts as untouched.
        self.fill(&Gap { index, untouched, shown }, Place::default());
        if let Some(before) = self.items.before_mut(index) {
            before.untouched -= 1;
        }
        (&mut self.items.before_mut(index + 1).expect("it was just filled in").place, shown - 1)
    }

    /// Merges an insert at the gap that had `behind` items after it for its author. Returns false if the
    /// target has no such gap.
    fn insert(
        &mut self,
        behind: usize,
        mut edit: Edit<'_>,
        mark: Mark,
        knew: &VersionVector,
        target: &mut impl Target,
    ) -> bool {
        let gap = self.items.gap(behind, knew, Some(mark.rank()));
        edit.path.pop();
        edit.path.push(Segment::FromEnd(gap.shown));
        let is_inserted = target.edit(&edit);
        if is_inserted {
            self.fill(&gap, Place { born: Some(mark), ..Place::default() });
        }
        is_inserted
    }

    /// Drops the marks of the items up to `period`. An item without marks counts as untouched again, and a
    /// stable tombstone goes.
    fn drop_items_until(&mut self, period: u64) {
        let mut kept: Vec<Item> = Vec::new();
        std::mem::take(&mut self.items).take_each(&mut |mut item| {
            // An insert passes the new items of greater rank that lie directly before its gap, and stops at
            // any other entry. So a tombstone stays while it is all that keeps inserts from passing the item
            // before it.
            let shields = kept.last().is_some_and(|it| it.untouched == 0 && it.place.born.is_some());
            let is_gone = item.place.drop_until(period) && !shields;
            if !is_gone && !item.place.is_empty() {
                kept.push(item);
            } else if let Some(before) = kept.last_mut() {
                before.untouched += item.untouched + usize::from(!is_gone);
            }
        });
        self.items = kept.into_iter().collect();
    }
}
