//! A key is rebuilt whenever the kind that it shows changes. An author who sets and deletes it in turns would have the
//! concurrent elements of another kind rebuilt each time. So those stay shown until the end of the record, and the
//! key is rebuilt only if the other kind has the newest value then.

use super::key::Merge;
use super::name::Name;
use super::survivors::Survivors;
use crate::effect::{Change, Kind};
use crate::store::Store;

impl<S: Store> Merge<'_, S> {
    /// After a delete whose survivors had values of another kind beside them.
    pub fn begin_deferring(&mut self) {
        if let Some(survivors) = &mut self.versions.survivors {
            survivors.are_deferred = true;
            let place = (survivors.kind, Name::from(&b""[..]));
            self.unordered.entry((self.key.db, self.key.name.into(), place)).or_default();
        }
    }

    /// A delete of a key with several kinds. False, and nothing is done, unless it leaves the collection that is shown.
    pub fn defer_delete(&mut self, shown: Option<Kind>) -> bool {
        let Some(kind @ (Kind::Hash | Kind::Set | Kind::SortedSet | Kind::List)) = shown else {
            return false;
        };
        let mut survivors = Box::new(Survivors::new(kind));
        self.versions.elements.iter().filter(|(place, _)| place.0 == kind).for_each(|it| survivors.add(it.1));
        if !survivors.are_unknown_to(self.author.knew) {
            return false;
        }
        self.versions.elements.values_mut().for_each(|element| element.period = self.period);
        self.versions.summary = None;
        self.versions.survivors = Some(survivors);
        self.begin_deferring();
        self.defer(Change::DELETE)
    }

    /// At the end of a record.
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

    fn resume_deferring(&mut self, change: Change<'_>) {
        let has_several_kinds = self.versions.has_several_kinds();
        if let Some(survivors) = &mut self.versions.survivors
            && (has_several_kinds || matches!(change, Change::Put { kind, .. } if kind != survivors.kind))
            && let Some(period) = survivors.paused_in.take()
        {
            // As after a rebuild, their versions stay until this change is stable.
            if period != self.period {
                self.versions.elements.values_mut().for_each(|element| element.period = self.period);
            }
            self.begin_deferring();
        }
    }

    /// Merges a change into the versions alone. False if it has yet to be merged.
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
        // A cache may have evicted the key.
        let stays = is_unknown && self.store.head(self.key).is_some();
        match (change, change.element()) {
            (Change::Delete { .. }, _) if stays => {
                self.remove_seen_times();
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
        self.store.touch(self.key);
        true
    }

    /// Shows the kind of the newest value.
    fn end_deferring(&mut self) {
        self.versions.survivors = None;
        if self.versions.has_several_kinds() && self.store.head(self.key).is_some() {
            self.take_out_sparing(|_| true);
            self.put_back();
            self.show_time();
        }
    }

    fn remove_seen_except(&mut self, spared: &[Kind]) {
        let elements = &mut self.versions.elements;
        let Some((first, last)) = elements.keys().next().zip(elements.keys().next_back()) else { return };
        let kinds = (first.0 as usize..=last.0 as usize).map_while(Kind::numbered);
        for kind in kinds.filter(|kind| !spared.contains(kind)) {
            let mut emptied = Vec::new();
            let from_first = elements.range_mut((kind, Name::from(&b""[..]))..);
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
