//! Defers the change of the kind that a key shows until the end of the record.
//!
//! A key shows the kind of its newest value, and is rebuilt in the store whenever that kind changes. Doing so
//! at once could take quadratic time:
//!
//! 1. During a partition, fra adds many members to a set, and nyc runs SET and DEL in turns on the same name.
//! 2. The sites merge. Each SET would take fra's set out of the store, and each DEL would put it back.
//!
//! No client sees the store in the middle of a record. So the collection, whose elements are the
//! [`Survivors`] of those deletes, stays in the store, and the other kinds change only in the versions.
//!
//! # The normal course
//!
//! 1. Deferring **begins** with a delete that leaves a collection, at a key that had several kinds.
//! 2. Deletes and changes of other kinds are **deferred**, as long as their authors have seen no survivor.
//! 3. At the end of the record, deferring **pauses** if the collection is the right kind to show. It
//!    **resumes** when a later record brings another kind again.
//! 4. In any other case deferring **ends**, and the key is rebuilt if it has several kinds.

use super::merge::Merge;
use super::name::Name;
use super::survivors::Survivors;
use crate::effect::{Change, Kind};
use crate::store::Store;

impl<S: Store> Merge<'_, S> {
    /// Begins to defer, after a delete whose survivors had values of another kind beside them.
    pub fn begin_deferring(&mut self) {
        if let Some(survivors) = &mut self.versions.survivors {
            survivors.are_deferred = true;
            // Any entry of the key makes `put_in_order` visit it at the end of the record.
            let place = (survivors.kind, Name::from(&b""[..]));
            self.unordered.entry((self.key.db, self.key.name.into(), place)).or_default();
        }
    }

    /// Merges a delete of a key with several kinds without a rebuild. Returns false, and does nothing, unless
    /// the delete leaves all of the collection that is shown.
    pub fn defer_delete(&mut self, shown: Option<Kind>) -> bool {
        let Some(kind @ (Kind::Hash | Kind::Set | Kind::SortedSet | Kind::List)) = shown else {
            return false;
        };
        let mut survivors = Box::new(Survivors::new(kind));
        self.versions.elements.iter().filter(|(place, _)| place.0 == kind).for_each(|it| survivors.add(it.1));
        if !survivors.are_unknown_to(self.author.knew) {
            return false;
        }
        // As after a rebuild, all versions stay until this delete is stable.
        self.versions.elements.values_mut().for_each(|element| element.period = self.period);
        self.versions.summary = None;
        self.versions.survivors = Some(survivors);
        self.begin_deferring();
        // The caller has dealt with the births.
        self.defer(Change::DELETE_TO_REWRITE)
    }

    /// Makes the key show the right kind at the end of a record. If that is the kind of the survivors, the
    /// store is left as it is.
    pub fn pause_deferring(&mut self) {
        let mains =
            self.versions.elements.iter().filter_map(|((kind, _), it)| Some((it.main()?.version, *kind)));
        let shown = self.versions.survivors.as_ref().map(|survivors| survivors.kind);
        if self.versions.has_several_kinds() && mains.max().map(|(_, kind)| kind) != shown {
            self.end_deferring();
        } else if let Some(survivors) = &mut self.versions.survivors {
            survivors.are_deferred = false;
            survivors.paused_in = Some(self.period);
        }
    }

    /// Defers again after a pause, if the key has several kinds or is about to get a second one.
    fn resume_deferring(&mut self, change: Change<'_>) {
        let has_several_kinds = self.versions.has_several_kinds();
        if let Some(survivors) = &mut self.versions.survivors
            && (has_several_kinds || matches!(change, Change::Put { kind, .. } if kind != survivors.kind))
            && let Some(period) = survivors.paused_in.take()
        {
            // As after a rebuild, all versions stay until this change is stable. Renewing them once in a
            // period is enough, and keeps the time linear.
            if period != self.period {
                self.versions.elements.values_mut().for_each(|element| element.period = self.period);
            }
            self.begin_deferring();
        }
    }

    /// Merges a change into the versions alone, and leaves the collection in the store. Returns false if the
    /// change cannot be deferred, and the caller has to merge it.
    pub fn defer(&mut self, change: Change<'_>) -> bool {
        if self.versions.survivors.is_none()
            || change.element().is_none() && !matches!(change, Change::Delete { .. })
        {
            return false;
        }
        self.resume_deferring(change);
        let Some(survivors) = self.versions.deferred() else { return false };
        let shown = survivors.kind;
        let is_unknown = survivors.are_unknown_to(self.author.knew);
        // The collection stays if the author removes none of it, and if a cache has not evicted the key.
        let stays = is_unknown && self.store.head(self.key).is_some();
        match (change, change.element()) {
            (Change::Delete { .. }, _) if stays => {
                self.remove_seen_times_and_births(change);
                self.remove_seen_except(&[shown]);
            }
            (_, Some((kind, name))) if stays && kind != shown => {
                self.remove_seen_except(&[shown, kind]);
                self.change_element(kind, name, change, false);
                *self.conflicts += u64::from(self.versions.has_several_kinds());
            }
            _ => {
                self.end_deferring();
                return false;
            }
        }
        // The store is unchanged, but WATCH and tracking have to learn of the write.
        self.store.touch(self.key);
        true
    }

    /// Stops deferring, and shows the kind of the newest value.
    fn end_deferring(&mut self) {
        self.versions.survivors = None;
        if self.versions.has_several_kinds() && self.store.head(self.key).is_some() {
            self.take_out_sparing(|_| true);
            self.put_back();
            self.show_time();
        }
    }

    /// Removes the values that the author had seen, except those of the `spared` kinds. The elements are
    /// sorted by kind, so a large collection that is spared is never visited.
    fn remove_seen_except(&mut self, spared: &[Kind]) {
        let elements = &mut self.versions.elements;
        let Some((first, last)) = elements.keys().next().zip(elements.keys().next_back()) else { return };
        let kinds = (first.0 as usize..=last.0 as usize).map_while(Kind::numbered);
        for kind in kinds.filter(|kind| !spared.contains(kind)) {
            let mut emptied = Vec::new();
            let from_first = elements.iter_mut_from((kind, Name::from(&b""[..])));
            for (place, element) in from_first.take_while(|(place, _)| place.0 == kind) {
                element.remove_seen(self.author);
                if element.values.is_empty() {
                    emptied.push(place.clone());
                }
            }
            emptied.iter().for_each(|place| drop(elements.remove(place)));
        }
    }
}
