//! The versions of one key ([`KeyVersions`]), and how they record a change of this site. `merge` applies the
//! changes of other sites.
//!
//! # Terms
//!
//! - The **kind** of a value is its type, as far as merging tells types apart. Concurrent writes can give a
//!   key values of several kinds, but it **shows** only one: that of its newest value. While a key has
//!   several kinds, all its values have versions and hold their content.
//! - To **rebuild** a key is to **take out** all its elements from the store, and to **put back** those of
//!   the kind that is shown. That takes time for each element, so `kinds`, `survivors` and `deferred` avoid
//!   it where they can.
//! - The **times** of a key are its concurrent expiry times. They merge like the values of an element, and
//!   the latest is shown, unless it was given to a predecessor of the key (`births`).

use std::sync::Arc;

use squall_base::allocation::{allocation_bytes, box_bytes};

use super::births::Births;
use super::edits::EDIT_BYTES;
use super::element::{Element, Value};
use super::fields::Fields;
use super::generations::{Event, Generations};
use super::history::History;
use super::kinds::KindSummary;
use super::name::Name;
use super::places::Mark;
use super::small_map::SmallMap;
use super::survivors::Survivors;
use super::times::{BEGUN, Time};
use crate::effect::{Change, Kind, Merging};
use crate::store::Content;
use crate::version_vector::{Version, VersionVector};

/// The most elements in a packed row. Each write unpacks the row, which would take too long with more.
const PLAIN_ELEMENTS_MAX: usize = 8;

/// All that is unstable about one key, in the general form.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyVersions {
    /// The elements that have versions, sorted by kind first.
    pub elements: SmallMap<(Kind, Name), Element>,
    /// The concurrent expiry times. They outlast the key, since a concurrent element may be on its way.
    pub times: Vec<Time>,
    /// The times are dropped when this period is stable.
    pub times_period: u64,
    /// The writes that have created the key, which tell whether a time is meant for it.
    pub births: Births,
    /// An estimate of the bytes of the contents that the values hold.
    pub held_bytes: usize,
    /// An estimate of the bytes that the edits take.
    pub edit_bytes: usize,
    /// A cache that spares rebuilds while the key has several kinds, or while edits of a kind that is gone
    /// arrive. It may be missing even then.
    pub summary: Option<Box<KindSummary>>,
    /// A cache of what the last delete has left.
    pub survivors: Option<Box<Survivors>>,
    /// The checkpoint and the log of the key, while it has a tentative expiry.
    pub history: Option<Arc<History>>,
    /// The times and histories of hash fields.
    pub fields: Fields,
    /// Which writes belong together, while the key's values may belong to different generations.
    pub generations: Option<Box<Generations>>,
}

impl KeyVersions {
    /// The versions of a key of which only a history is left.
    pub fn of_history(history: History) -> KeyVersions {
        KeyVersions { history: Some(Arc::new(history)), ..KeyVersions::default() }
    }

    /// Whether the key needs no row any more.
    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
            && self.times.is_empty()
            && self.births.is_empty()
            && !self.follows_expiries()
            && self.generations.is_none()
    }

    /// Whether the key's effects have to be logged, for its own history or for those of its fields.
    #[inline]
    pub fn follows_expiries(&self) -> bool {
        self.history.is_some() || !self.fields.is_empty()
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.elements.heap_bytes()
            + self.elements.len() * box_bytes::<Value>()
            + allocation_bytes(self.times.len() * size_of::<Time>())
            + self.held_bytes
            + self.births.heap_bytes()
            + self.generations.as_ref().map_or(0, |generations| generations.memory_bytes())
            + self.unbounded_bytes()
    }

    /// The part of the memory that grows with the number of writes, and that the size of the dataset does not
    /// bound.
    #[inline]
    pub fn unbounded_bytes(&self) -> usize {
        self.edit_bytes + self.fields.bytes + self.history.as_ref().map_or(0, |history| history.bytes)
    }

    /// Gives back the spare room of decoded versions. Each list gets room for four items and nearly all have
    /// one, so a received dataset would take far more than [`KeyVersions::heap_bytes`] says.
    pub fn shrink_to_fit(&mut self) {
        self.elements.values_mut().for_each(|element| element.values.shrink_to_fit());
        self.times.shrink_to_fit();
        self.births.shrink_to_fit();
    }

    pub fn has_several_kinds(&self) -> bool {
        let mut kinds = self.elements.keys().map(|(kind, _)| *kind);
        kinds.next().zip(kinds.next_back()).is_some_and(|(first, last)| first != last)
    }

    /// Whether any element with versions is of another kind than this one.
    pub fn has_other_kind(&self, kind: Kind) -> bool {
        self.has_several_kinds() || self.elements.keys().next().is_some_and(|first| first.0 != kind)
    }

    /// Whether the key is small and free of conflicts, and the store has the content of each of its values.
    /// Such a key can be packed.
    pub fn is_plain(&self) -> bool {
        let is_stored = |element: &Element| matches!(element.values[..], [Value { content: None, .. }]);
        self.elements.len() <= PLAIN_ELEMENTS_MAX
            && self.elements.values().all(is_stored)
            && self.has_single_values()
    }

    /// Whether the key has neither concurrent values, nor edits, nor a history, nor generations.
    pub fn has_single_values(&self) -> bool {
        let is_single = |element: &Element| element.values.len() == 1 && element.edits.is_none();
        !self.follows_expiries()
            && self.generations.is_none()
            && !self.has_several_kinds()
            && self.elements.values().all(is_single)
    }

    /// The batches that have begun the key without giving it a time since.
    pub fn beginnings(&self) -> impl Iterator<Item = Version> {
        self.times.iter().filter(|time| time.at == BEGUN).map(|time| time.by)
    }

    /// The times of which the key shows the latest. Unions and outdated times are not among them.
    pub fn shown_times(&self) -> impl Iterator<Item = &Time> {
        self.times.iter().filter(|time| !time.is_union && !self.births.outdate(time))
    }

    /// The survivors, while a change of the shown kind is deferred for them.
    pub fn deferred(&self) -> Option<&Survivors> {
        self.survivors.as_deref().filter(|survivors| survivors.are_deferred)
    }

    /// Keeps the cache of survivors valid for a change that is not deferred.
    pub fn update_survivors(&mut self, change: Change<'_>) {
        let Some(survivors) = &mut self.survivors else { return };
        let Some((kind, name)) = change.element() else { return };
        survivors.paused_in = None;
        // The cache describes only one kind. And with more names than the key has elements, it would make the
        // next delete slower instead of faster.
        if kind != survivors.kind || survivors.put_since.len() > self.elements.len() {
            self.survivors = None;
        } else if matches!(change, Change::Put { .. }) {
            survivors.put_since.insert(name.into());
        }
    }

    /// Updates the estimates of bytes for one change. [`KeyVersions::count_bytes`] corrects them in a sweep.
    pub fn count_held(&mut self, change: Change<'_>) {
        match change {
            Change::Put { kind: Kind::Whole, bytes, .. } => {
                self.held_bytes = bytes.len();
                self.edit_bytes = 0;
            }
            Change::Edit { edit, .. } => self.edit_bytes += edit.len() + EDIT_BYTES,
            _ => {}
        }
    }

    /// Counts anew what the held contents and the edits take.
    pub fn count_bytes(&mut self) {
        let contents = self.elements.values().flat_map(|it| &it.values).filter_map(|it| it.content.as_ref());
        self.held_bytes = contents.map(|content| content.bytes.len()).sum();
        self.edit_bytes = self.elements.values().flat_map(|it| &it.edits).map(|it| it.memory_bytes()).sum();
    }

    /// The oldest period of any element or of the times. A sweep of earlier periods drops nothing here.
    pub fn oldest_period(&self) -> u64 {
        let of_times = (!self.times.is_empty()).then_some(self.times_period);
        self.elements.values().map(|element| element.period).chain(of_times).min().unwrap_or(0)
    }

    /// Tells the generations about a change of this site, which has `seen` all of them.
    pub fn note_in_generations(&mut self, change: Change<'_>, version: Version, seen: &VersionVector) {
        let Some(generations) = &mut self.generations else { return };
        match Event::of(change) {
            Some(Event::Writes) => generations.add_own_write(version, seen),
            Some(Event::Begins | Event::Deletes | Event::Expires) => self.generations = None,
            Some(Event::Unites) | None => {}
        }
    }

    /// Records a change of this site, which the store shows already. The site has seen every value and time
    /// here, so the change replaces them all.
    pub fn note(&mut self, change: Change<'_>, version: Version, period: u64) {
        self.summary = None;
        self.count_held(change);
        self.update_survivors(change);
        if let Some((kind, _)) = change.element()
            && self.has_other_kind(kind)
        {
            self.elements.retain(|(other, _), _| *other == kind);
        }
        if change.is_birth() {
            self.births = Births::only((version.writer, version.number), period);
        }
        match change {
            Change::Set { bytes, expires, .. } => {
                parts_of_set(bytes, expires).into_iter().for_each(|part| self.note(part, version, period));
            }
            Change::Put { kind, element: name, bytes, merging, .. } => {
                let mut element = Element::of(version, merging, period);
                // Edits will change the value in the store, so its first content has to be copied now.
                element.hold(|| if kind == Kind::Whole { Some(Content::of(bytes)) } else { None });
                // If this creation replaces an emptied value, members that other sites have added to that value
                // would vanish with it. They are remembered as orphans (see `orphans.rs`), to be added again.
                if merging == Merging::First
                    && let Some(old) = self.elements.get_mut(&(kind, name.into()))
                {
                    element.keep_orphans(old.orphans_after_creation(None));
                }
                self.elements.insert((kind, name.into()), element);
            }
            Change::Edit { kind, element, stamp, edit } => {
                let element = self.elements.get_or_insert_default((kind, element.into()));
                element.note_edit(edit, Mark { stamp, version, period });
            }
            Change::Step { kind, element, on, step } => {
                if let Some(element) = self.elements.get_mut(&(kind, element.into())) {
                    element.take_step(on, step);
                }
            }
            Change::Remove { kind, element } => drop(self.elements.remove(&(kind, element.into()))),
            Change::Expire(_) | Change::Prolong { .. } | Change::Begin { .. } => {
                self.times = Vec::from_iter(Time::of(change, version));
                self.times_period = period;
            }
            Change::DropExpiry => {
                self.times.clear();
                self.births = Births::default();
            }
            Change::FieldExpired(element) => {
                self.note(Change::Remove { kind: Kind::Hash, element }, version, period)
            }
            Change::ProlongField { .. }
            | Change::IfMissing { .. }
            | Change::ExpiryCancelled { .. }
            | Change::SeenDeadline(_)
            | Change::WithinSite(_) => {}
            Change::GenerationExpired { .. }
            | Change::FieldValuesExpired { .. }
            | Change::ValuesRemoved { .. }
            | Change::Unite { .. } => {
                unreachable!("a primary merges its resolutions like the effects of others")
            }
            Change::Delete { .. } | Change::Expired(_) | Change::Flush => {
                let is_rewrite = change == Change::DELETE_TO_REWRITE;
                // Histories outlast a delete: if their expiry is cancelled, the replay needs them.
                *self = KeyVersions {
                    births: if is_rewrite { std::mem::take(&mut self.births) } else { Births::default() },
                    history: self.history.take(),
                    fields: std::mem::take(&mut self.fields),
                    ..KeyVersions::default()
                }
            }
        }
    }

    /// Drops the versions of the periods up to `period`. Values that are not shown go with them.
    pub fn drop_until(&mut self, period: u64) {
        // A replay may bring back concurrent values, and another site may yet expire only one generation.
        // Both need the versions to tell the values apart.
        if self.history.is_some() || self.generations.is_some() {
            return;
        }
        // The versions of several kinds go together, because the newest of all decides what is shown.
        if !self.has_several_kinds() || self.elements.values().all(|element| element.period <= period) {
            self.elements.retain(|_, element| element.drop_until(period));
            self.summary = None;
            // The cache may describe versions that are gone. After a pause it stays as long as the survivors
            // do, so that the next record need not visit them again.
            self.survivors.take_if(|it| it.paused_in.is_none_or(|paused| paused <= period));
        }
        if self.times_period <= period {
            self.times.clear();
        }
        self.births.drop_until(period, &self.times);
    }
}

/// The two changes of which a SET consists: it puts a string, and replaces the time.
pub(super) fn parts_of_set(bytes: &[u8], expires: Option<u64>) -> [Change<'_>; 2] {
    let put =
        Change::Put { kind: Kind::String, element: b"", bytes, expires: None, merging: Merging::Newest };
    [put, Change::Expire(expires)]
}
