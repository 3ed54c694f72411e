//! A prolonged key that is written again lacks the writes of its old value which were still on their way. The writer that
//! has written it repeats such late writes on the new value, as ordinary effects. Its site counts and keeps those that
//! it cannot repeat.
//!
//! A successor repeats none, since it cannot tell which ones were repeated and sent before.

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, Content, Edit, Effect, Element, Key, Kind, Merging, Name, Operation, Patch, Record,
    SlotRange, Step, Value, Version, VersionVector,
};

use crate::elements::{content_of, kind_of};
use crate::expired_keys::Namesake;
use crate::rewrites::{Origin, Place, REPETITION, Rewrite, is_again};
use crate::site::{Shared, Site, SiteData};

/// A batch of another site that may have late writes.
pub struct LateBatch {
    pub(crate) batch: Batch,
    /// What its author had seen. Unless `is_exact`, that may have been more of other writers' batches.
    pub(crate) knew: VersionVector,
    pub(crate) is_exact: bool,
}

/// What brings a late write into one element of a rewrite.
enum Remedy<'a> {
    /// A change, and what the element stands for after it.
    Change(Change<'a>, Option<Origin>),
    /// A value that takes the place of the rewrite's, as a rewrite of its own.
    Value(Change<'a>),
    Lost,
}

/// An element that shows a value of this site's rewrite, and a write that had not seen that.
struct Meeting<'a> {
    data: &'a Dataset,
    own: &'a Shared,
    late: &'a LateBatch,
    key: Key<'a>,
    element: &'a Element,
    rewrite: &'a Rewrite,
    again: &'a Value,
    /// See [`crate::rewrites::Rewrites::was_shown_to`].
    had_origin: Option<bool>,
}

impl LateBatch {
    /// Its changes of keys that this site has written again, by database and key.
    pub fn writes<'a>(&'a self, site: &Site, slots: SlotRange) -> Vec<(usize, Name, Change<'a>)> {
        let Some(own) = site.shared_of(slots) else { return Vec::new() };
        let (mut writes, mut effects, is_new) = (Vec::new(), self.batch.effects(), !is_again(&self.batch));
        let is_unseen = |it: &Rewrite| own.has_made(it) && !self.knew.has(it.version);
        while let Some(Effect { key, change }) = effects.next() {
            match change {
                Change::Flush => {
                    let keys = own.rewritten_keys(|other, it| other.db == key.db && is_unseen(it));
                    writes.extend(keys.into_iter().map(|(db, name)| (db, name, Change::DELETE)));
                }
                // The delete that follows is an expiry.
                _ if Namesake::read(change).is_some() => _ = effects.next(),
                // The other effects of such a batch follow from writes that arrive here, too.
                _ if !is_new && !matches!(change, Change::Step { .. } | Change::Edit { .. }) => {}
                _ if own.beside.rewrites.of(key).any(is_unseen) => {
                    writes.push((key.db, key.name.into(), change))
                }
                _ => {}
            }
        }
        writes
    }
}

impl Shared {
    /// The keys of the rewrites of this site that `counts`.
    fn rewritten_keys(&self, counts: impl Fn(Key<'_>, &Rewrite) -> bool) -> Vec<(usize, Name)> {
        let found = self.beside.rewrites.all().filter(|(key, it)| self.has_made(it) && counts(*key, it));
        let mut keys: Vec<_> = found.map(|(key, _)| (key.db, key.name.into())).collect();
        keys.dedup();
        keys
    }
}

impl<'a> Meeting<'a> {
    fn of(
        (data, own): (&'a Dataset, &'a Shared),
        late: &'a LateBatch,
        (key, place): (Key<'a>, Place<'_>),
        element: &'a Element,
    ) -> Option<Meeting<'a>> {
        let (again, rewrite) = element.shown_values().find_map(|value| {
            let rewrite = own.beside.rewrites.get(key, value.version)?;
            (own.has_made(rewrite) && !late.knew.has(value.version)).then_some((value, rewrite))
        })?;
        let had_origin = own.beside.rewrites.was_shown_to(key, rewrite, place, &late.knew);
        let had_origin = had_origin.filter(|had| *had || late.is_exact);
        Some(Meeting { data, own, late, key, element, rewrite, again, had_origin })
    }

    fn is_rewrite(&self, version: Version) -> bool {
        self.own.beside.rewrites.get(self.key, version).is_some()
    }

    fn content(&self, name: &[u8]) -> Option<Content> {
        let stored = || content_of(self.data.keyspace.db(self.key.db).lookup(self.key.name)?, name);
        self.again.content.as_deref().cloned().or_else(stored)
    }

    /// `None` if it hides counters.
    fn number(&self, name: &[u8]) -> Option<Content> {
        self.content(name).filter(|it| self.again.merging == Merging::Decimal || it.number().is_some())
    }

    /// `None` if the element shows what it would if the key had stayed.
    fn remedy<'c>(&self, place @ (kind, name): Place<'c>, change: Change<'c>) -> Option<Remedy<'c>> {
        let is_old = !self.late.knew.has(self.rewrite.delete);
        if is_again(&self.late.batch) {
            // Each site that has written a key again after one delete repeats the writes on its own value. But united
            // values share their edits.
            let is_doubled = matches!(change, Change::Edit { .. }) && self.again.merging == Merging::First;
            return (is_old || is_doubled).then_some(Remedy::Lost);
        }
        match change {
            Change::Step { on, step, .. } => {
                let is_origin = |it: &Origin| it.values.iter().any(|(version, _)| *version == on);
                let is_undone = match self.element.shown_values().find(|it| it.version == on) {
                    Some(base) => base.merging == Merging::Counter && self.number(name).is_none(),
                    None if self.is_rewrite(on) || self.rewrite.origin(place).is_some_and(is_origin) => true,
                    None => is_old && self.had_origin != Some(false),
                };
                is_undone.then(|| self.step(place, step, None))
            }
            Change::Edit { edit, .. } => self.edit(place, change, &Edit::read(edit)?),
            Change::Put { merging: Merging::Counter, bytes, .. } => {
                (bytes != b"0" && self.number(name).is_none()).then_some(Remedy::Lost)
            }
            Change::Put { merging, .. } if merging != Merging::Newest && merging == self.again.merging => {
                None
            }
            Change::Put { bytes, .. } if kind != Kind::Stream => self.put(place, change, bytes),
            Change::Remove { .. } => self.remove(place),
            _ => None,
        }
    }

    fn step<'c>(&self, (kind, element): Place<'c>, step: Step, origin: Option<Origin>) -> Remedy<'c> {
        let on = self.again.version;
        let is_united = self.element.shows_bits_of(Some(on), step)
            && self.element.edited_by() == VersionVector::default();
        match is_united || self.element.base_of(step) == Some(on) {
            true => Remedy::Change(Change::Step { kind, element, on, step }, origin),
            false => Remedy::Lost,
        }
    }

    /// Changes the rewrite's part of a sum, and leaves the counters beside it.
    fn set_part<'c>(&self, place: Place<'c>, part: &[u8], origin: Option<Origin>) -> Remedy<'c> {
        let (old, part) =
            (self.number(place.1).filter(|_| self.element.shown_values().count() > 1), Content::of(part));
        let step = old.and_then(|old| match old.number().zip(part.number()) {
            Some((old, part)) => Some(Step::Add(part.wrapping_sub(old))),
            None => Some(Step::AddDecimal(part.decimal()? - old.decimal()?)),
        });
        step.map_or(Remedy::Lost, |step| self.step(place, step, origin))
    }

    /// A rewrite has the time of its newest element, so it may hide a value that would have won.
    fn put<'c>(&self, place: Place<'c>, change: Change<'c>, bytes: &[u8]) -> Option<Remedy<'c>> {
        let (version, origin) = (self.late.batch.version, self.rewrite.origin(place));
        let is_newer = origin.is_none_or(|it| it.values.iter().all(|(other, _)| *other < version));
        let wins = self.had_origin != Some(false) || is_newer && !self.late.knew.has(self.rewrite.delete);
        if !wins || version > self.again.version || self.content(place.1).is_some_and(|it| it.bytes == bytes)
        {
            return None;
        }
        Some(match self.element.shown_values().count() {
            1 if is_newer || self.had_origin == Some(true) => Remedy::Value(change),
            _ => self.set_part(place, bytes, Some(Origin::of(version))),
        })
    }

    fn remove<'c>(&self, place @ (kind, element): Place<'c>) -> Option<Remedy<'c>> {
        Some(match self.had_origin {
            Some(false) => return None,
            None => Remedy::Lost,
            Some(true) if self.element.values.iter().all(|it| self.is_rewrite(it.version)) => {
                Remedy::Change(Change::Remove { kind, element }, None)
            }
            Some(true) => self.set_part(place, b"0", None),
        })
    }

    /// An edit that only adds to a place with a name can follow any others. The rest need the value that their author had.
    fn edit<'c>(&self, place: Place<'c>, change: Change<'c>, edit: &Edit<'_>) -> Option<Remedy<'c>> {
        let knew = &self.late.knew;
        let follows_rewrite = || self.own.beside.rewrites.of(self.key).any(|it| knew.has(it.version));
        if self.element.shown_values().any(|it| knew.has(it.version))
            || self.had_origin == Some(false) && !follows_rewrite()
        {
            return None;
        }
        let entry = self.data.keyspace.db(self.key.db).lookup(self.key.name);
        let only_adds = match edit.operation {
            _ if edit.has_index() => false,
            Operation::Put(_) | Operation::Add(..) => {
                entry.and_then(|it| crate::edits::has_place(it, &edit.path)) == Some(false)
            }
            Operation::Patch(patch, _) => matches!(patch, Patch::Append(_)),
            Operation::Insert(_) | Operation::Increment { .. } | Operation::Commuting(_) => true,
            Operation::Set(_) | Operation::Remove | Operation::Emptied(_) => false,
        };
        let mut origin = self.rewrite.origin(place).cloned().unwrap_or_default();
        let is_unmixed = origin.repetitions == self.element.edited_by();
        let is_same = is_unmixed && self.had_origin == Some(true) && knew.covers(&origin.edits);
        // Another site would repeat it on both values.
        let has_rival = self.element.values.iter().any(|it| it != self.again && self.is_rewrite(it.version));
        let (Change::Edit { kind, element, stamp, edit }, true) =
            (change, (only_adds || is_same) && !has_rival)
        else {
            return Some(Remedy::Lost);
        };
        let (state, writer) = (&self.own.state, self.rewrite.version.writer);
        origin.edits.raise(self.late.batch.version.writer, self.late.batch.version.number);
        if is_unmixed {
            origin.repetitions.raise(writer, state.ledger.seen.of(writer) + 1);
        }
        let stamp = stamp.max(state.clock.next(0));
        Some(Remedy::Change(Change::Edit { kind, element, stamp, edit }, Some(origin)))
    }
}

impl SiteData<'_> {
    /// Before a record merges: those of its batches that may have late writes.
    pub fn late_batches(&mut self, slots: SlotRange, record: &Record) -> Vec<LateBatch> {
        let Some(range) = self.site.range_mut(slots) else {
            return Vec::new();
        };
        let Some(own) = range.shared.as_ref().filter(|own| !own.beside.rewrites.is_empty()) else {
            return Vec::new();
        };
        if let Record::FullSyncEnd { .. } = record {
            let is_new = |late: &LateBatch| !own.state.ledger.seen.has(late.batch.version);
            return std::mem::take(&mut range.copy.late).into_iter().filter(is_new).collect();
        }
        let Some(first) = record.batches().first() else { return Vec::new() };
        let mut knew = own.state.ledger.knew(first.version.writer);
        let with_knowledge = |batch: &Batch| {
            knew.unite(batch.learned());
            knew.raise(batch.version.writer, batch.version.number);
            LateBatch { batch: batch.clone(), knew: knew.clone(), is_exact: true }
        };
        record.batches().iter().map(with_knowledge).collect()
    }

    /// Returns the batch that repeats the write, if one is needed. Keeps the write if that does not do, or without `may_repeat`.
    pub fn take_late_write(
        &mut self,
        slots: SlotRange,
        late: &LateBatch,
        effect @ Effect { key, change }: Effect<'_>,
        may_repeat: bool,
    ) -> Option<Batch> {
        let writer = self.site.range(slots)?.writer.filter(|_| may_repeat);
        let own = self.site.shared_of(slots)?;
        let (mut changes, mut origins, mut value_of, mut is_lost) = (Vec::new(), Vec::new(), None, false);
        let (places, shown) =
            (places_of(own, effect), self.data.keyspace.db(key.db).lookup(key.name).map(kind_of));
        for (kind, name, change) in
            places.iter().map(|(kind, name)| (*kind, name, part_of(change, *kind, name)))
        {
            let remedy = own.state.versions.with_element(key, kind, name, |element| {
                let meeting = Meeting::of((self.data, own), late, (key, (kind, name)), element)?;
                let (Rewrite { version, delete, .. }, remedy) =
                    (meeting.rewrite, meeting.remedy((kind, name), change)?);
                let is_known = late.is_exact || late.batch.version.writer == delete.writer;
                // An effect would remove the values of another kind that hide the rewrite.
                let is_shown = shown.is_none_or(|shown| shown == kind);
                let is_able =
                    writer == Some(version.writer) && meeting.rewrite.has_origins() && is_known && is_shown;
                Some((*version, *delete, if is_able { remedy } else { Remedy::Lost }))
            });
            match remedy.flatten() {
                Some((version, _, Remedy::Change(change, origin))) => {
                    changes.push(change);
                    origins.extend(origin.map(|origin| (version, (kind, &name[..]), origin)));
                }
                Some((_, delete, Remedy::Value(change))) => {
                    changes.push(change);
                    value_of = Some((delete, (kind, name.clone())));
                }
                // A cache may have evicted the key.
                Some((.., Remedy::Lost)) => is_lost = shown.is_some(),
                None => {}
            }
        }
        if matches!(change, Change::Delete { .. }) {
            // Only a delete removes a stream itself.
            let is_all =
                changes.iter().filter(|it| matches!(it, Change::Remove { .. })).count() == places.len();
            changes.retain(|it| !is_all && it.element() != Some((Kind::Stream, b"")));
            changes.extend((is_all && !places.is_empty()).then_some(Change::DELETE));
        }
        let marker = value_of.as_ref().map(|(delete, _)| Rewrite::marker(*delete));
        let (first, unix_ms) = match &marker {
            Some(marker) => (Change::WithinSite(marker.as_bytes()), late.batch.version.unix_ms),
            None => (REPETITION, self.data.now.unix_ms().0),
        };
        let batch = writer.filter(|_| !changes.is_empty()).map(|writer| {
            let effects = [first].into_iter().chain(changes).map(|change| Effect { key, change });
            own.state.compose((writer, &self.data.config.site_id), unix_ms, effects)
        });
        let rewrites = &mut self.site.range_mut(slots)?.shared.as_mut()?.beside.rewrites;
        origins
            .into_iter()
            .for_each(|(version, place, origin)| rewrites.set_origin(key, version, place, origin));
        if let Some((batch, (delete, place))) = batch.as_ref().zip(value_of) {
            rewrites.insert(
                key,
                batch.version,
                delete,
                Some([(place, Origin::of(late.batch.version))].into()),
            );
        }
        if is_lost {
            self.keep_late_write(slots, key, Some(change));
        }
        batch
    }

    /// Of the batches that have left the log of the dataset `theirs`, only the changed keys tell.
    pub(crate) fn count_dropped_late_writes(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(own) = self.site.shared_of(slots) else { return };
        let (changed, is_new) = (&theirs.state.changed, |version| !own.state.ledger.seen.has(version));
        for (db, name) in own.rewritten_keys(|key, it| changed.may_precede(key, it.delete, is_new)) {
            self.keep_late_write(slots, Key { db, name: &name }, None);
        }
    }

    fn keep_late_write(&mut self, slots: SlotRange, key: Key<'_>, change: Option<Change<'_>>) {
        let (now_ms, site) = (self.data.now.unix_ms().0, &mut *self.site);
        let own = site.range_mut(slots).and_then(|range| range.shared.as_mut());
        let Some((unix_ms, is_first)) = own.and_then(|own| own.beside.rewrites.count(key, now_ms)) else {
            return;
        };
        site.losses.keys += u64::from(is_first);
        site.losses.keep_change(key, change, unix_ms);
    }
}

/// The elements that an effect may change.
fn places_of(own: &Shared, Effect { key, change }: Effect<'_>) -> Vec<(Kind, Name)> {
    let mut places = Vec::new();
    match change {
        Change::Set { .. } => places.push((Kind::String, b""[..].into())),
        Change::Delete { has_expired: false, .. } => {
            own.state.versions.for_each_element(key, |kind, name, _| places.push((kind, Name::from(name))));
        }
        _ => places.extend(change.element().map(|(kind, name)| (kind, name.into()))),
    }
    places
}

/// What a change does to one of those.
fn part_of<'a>(change: Change<'a>, kind: Kind, element: &'a [u8]) -> Change<'a> {
    match change {
        Change::Set { bytes, .. } => {
            Change::Put { kind, element, bytes, expires: None, merging: Merging::Newest }
        }
        Change::Delete { .. } => Change::Remove { kind, element },
        _ => change,
    }
}
