//! How edits merge within one value. Only places with edits that are not stable are known here.
//!
//! ```text
//! put, add     of concurrent ones of a name, that with the greatest stamp counts
//! set          the same, unless the place was removed, or put concurrently
//! remove       removes the name or item that its author had seen
//! insert       goes before the item that its author had behind it, in the order of stamps (RGA)
//! increment    counts in the order of stamps
//! any edit     is void if its author had not seen what was last put or set around it
//! ```

use std::collections::BTreeMap;

use super::edits::EDIT_BYTES;
use super::items::{Gap, Item, Items};
use super::name::Name;
use super::ranks::Ranks;
use super::sum::Sum;
use crate::codec::{Put, Reader};
use crate::edit::{Edit, Number, Operation, PATH_MAX, Segment, Stamp};
use crate::version_vector::{Version, VersionVector, Writer};

/// The value in which edits are shown. Its paths count the items that it has now.
pub(super) trait Target {
    /// False if there is no such place.
    fn edit(&mut self, edit: &Edit<'_>) -> bool;

    /// `from` is the number that the author had there.
    fn number(&self, path: &[Segment<'_>], from: Number) -> Option<Number>;

    fn set_number(&mut self, path: &[Segment<'_>], number: Number);

    /// An increment has come after a later one.
    fn note_late(&mut self) {}
}

/// Which edit has changed a place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub stamp: Stamp,
    pub version: Version,
    pub period: u64,
}

/// The order of edits.
pub(super) type Rank = (Stamp, Writer);

#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    pub born: Option<Mark>,
    pub removals: Vec<Mark>,
    content: Option<Box<Within>>,
}

/// The edits of the content of a place.
#[derive(Clone, Debug, Default)]
struct Within {
    set: Option<Mark>,
    names: BTreeMap<Name, Place>,
    /// No name was added with a greater stamp.
    last_added: Stamp,
    /// Of the names that are new and not removed. Made when one is added late.
    ranks: Option<Box<Ranks>>,
    items: Items,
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

fn is_known(mark: Option<Mark>, knew: &VersionVector) -> bool {
    mark.is_none_or(|mark| knew.has(mark.version))
}

fn is_later(other: Option<Mark>, mark: Mark) -> bool {
    other.is_some_and(|other| other.rank() > mark.rank())
}

impl Place {
    pub fn is_empty(&self) -> bool {
        self.born.is_none() && self.removals.is_empty() && self.content.is_none()
    }

    /// Merges an edit whose author had seen `knew`. False if another edit has made it void.
    pub fn merge(
        &mut self,
        mut edit: Edit<'_>,
        mark: Mark,
        knew: &VersionVector,
        target: &mut impl Target,
    ) -> bool {
        let mut place = self;
        let len = edit.path.len();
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
            Operation::Remove if is_known(place.born, knew) => {
                let Some(is_name) = edit.path.last().map(|last| matches!(last, Segment::Name(_))) else {
                    return false;
                };
                // Removing an item that is not there must not move the others.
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

    /// Adds up anew the numbers with late increments. `path` leads here. Returns how many steps that took.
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
            let segment = Segment::FromEnd(behind + item.untouched);
            behind += item.untouched + usize::from(item.place.removals.is_empty());
            visit(segment, &mut item.place);
        });
        steps
    }

    /// About what the edits within it take.
    pub fn memory_bytes(&self) -> usize {
        let Some(within) = &self.content else { return 0 };
        let mut bytes = within.sum.as_ref().map_or(0, |sum| sum.increments.len()) * EDIT_BYTES;
        within.items.for_each(&mut |item| bytes += EDIT_BYTES + item.place.memory_bytes());
        bytes + within.names.values().map(|place| EDIT_BYTES + place.memory_bytes()).sum::<usize>()
    }

    /// The names within it that have edits, and are not removed.
    pub fn names(&self) -> impl Iterator<Item = (&Name, &Place)> {
        self.content.iter().flat_map(|within| &within.names).filter(|(_, place)| place.removals.is_empty())
    }

    pub fn added_by(&self) -> Option<Version> {
        self.born.map(|mark| mark.version)
    }

    pub fn sum(&mut self) -> Option<&mut Sum> {
        self.content.as_mut()?.sum.as_mut()
    }

    /// `None` unless it is new, and not removed.
    fn rank(&self) -> Option<Rank> {
        self.born.filter(|_| self.removals.is_empty()).map(|born| born.rank())
    }

    fn remove_rank(&self, ranks: &mut Option<Box<Ranks>>) {
        if let Some(ranks) = ranks
            && let Some(rank) = self.rank()
        {
            ranks.remove(rank);
        }
    }

    fn is_there_for(&self, knew: &VersionVector) -> bool {
        self.removals.is_empty() && is_known(self.born, knew)
    }

    /// `None` unless the place has the content that an author had seen.
    fn open_to(&mut self, knew: &VersionVector) -> Option<&mut Within> {
        let is_open = self.is_there_for(knew) && is_known(self.content.as_ref().and_then(|it| it.set), knew);
        if !is_open {
            return None;
        }
        Some(&mut **self.content.get_or_insert_default())
    }

    pub fn was_shown_to(&self, knew: &VersionVector) -> bool {
        is_known(self.born, knew) && !self.removals.iter().any(|removal| knew.has(removal.version))
    }

    /// Drops the marks of the periods up to `period`. True if its removal is stable.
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
    fn put(&mut self, name: &[u8], mut edit: Edit<'_>, mark: Mark, target: &mut impl Target) -> bool {
        let place = self.names.entry(name.into()).or_default();
        if is_later(place.born, mark) {
            return false;
        }
        place.remove_rank(&mut self.ranks);
        self.ranks.iter_mut().for_each(|ranks| ranks.insert(mark.rank()));
        *place = Place { born: Some(mark), ..Place::default() };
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

    fn fill(&mut self, gap: &Gap, place: Place) {
        if let Some(before) = self.items.before_mut(gap.index) {
            before.untouched -= gap.untouched;
        }
        self.items.insert(gap.index, Item { place, untouched: gap.untouched });
    }

    /// The item that had so many behind it for an author, and how many it has now.
    fn item(&mut self, behind: usize, knew: &VersionVector) -> (&mut Place, usize) {
        let Gap { index, untouched, shown } = self.items.gap(behind + 1, knew, None);
        let Some(untouched) = untouched.checked_sub(1) else {
            let place = &mut self.items.before_mut(index + 1).expect("the walk has passed it").place;
            let shown = shown - usize::from(place.removals.is_empty());
            return (place, shown);
        };
        self.fill(&Gap { index, untouched, shown }, Place::default());
        if let Some(before) = self.items.before_mut(index) {
            before.untouched -= 1;
        }
        (&mut self.items.before_mut(index + 1).expect("it was just filled in").place, shown - 1)
    }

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

    fn drop_items_until(&mut self, period: u64) {
        let mut kept: Vec<Item> = Vec::new();
        std::mem::take(&mut self.items).take_each(&mut |mut item| {
            // A tombstone stays while it keeps inserts from passing the item before it.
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
