//! Another site may delete a key as expired that this one has prolonged in time: to begin it anew, for want of memory, or on
//! the word of a second primary of this site. This site then writes the key again, concurrently with that delete.

use std::collections::BTreeMap;

use squall_site::{
    Batch, Change, Content, Effect, Key, Kind, Merging, SlotRange, Version, VersionVector, Writer,
};
use squall_store::List;

use super::author::Author;
use super::elements::{expiry_of, kind_of};
use super::recovery::SLICE_LOG_BYTES;
use super::site::Shared;
use crate::Dataset;

/// How far a received dataset has been searched for such deletes, and then for late writes.
#[derive(Default)]
pub(super) struct ExpirySearch {
    read: VersionVector,
    /// What each writer had seen at its last batch that is read, at least.
    knew: BTreeMap<Writer, VersionVector>,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    #[default]
    Deletes,
    LateWrites,
    Complete,
}

impl Author<'_> {
    /// A list keeps its ids, since two sites may do this at once.
    fn write_again(&mut self, key: Key<'_>, merging: Merging) {
        let Some(entry) = self.entry(key) else { return };
        let Some((list, ids)) = entry.collection::<List>().zip(self.shared.beside.lists.ids(key).cloned())
        else {
            let is_one_element = matches!(kind_of(entry), Kind::String | Kind::Whole);
            return self.replace_as(key, if is_one_element { merging } else { Merging::Newest });
        };
        self.note(key, Change::DELETE);
        for (id, item) in ids.iter().zip(list.iter()) {
            self.put(key, Kind::List, id, &Content::of(item.to_vec()), Merging::Newest);
        }
        *self.shared.beside.lists.edit(key) = ids;
        self.note(key, Change::Expire(expiry_of(entry)));
    }
}

/// How a value has to merge to be united with one that merges so.
fn uniting(other: Option<Merging>) -> Merging {
    other.filter(|merging| *merging != Merging::Counter).unwrap_or(Merging::Newest)
}

impl Dataset {
    /// Before a batch of another site merges.
    pub fn keep_prolonged_keys(&mut self, slots: SlotRange, batch: &Batch) {
        if batch.effects().any(|effect| effect.change == Change::DELETE_EXPIRED)
            && let Some(knew) = self.shared_of(slots).map(|it| it.state.ledger.knew_at(batch))
        {
            self.undo_expiries(slots, batch, &knew);
        }
    }

    fn undo_expiries(&mut self, slots: SlotRange, batch: &Batch, knew: &VersionVector) {
        let mut effects = batch.effects();
        while let Some(Effect { key, .. }) = effects.find(|effect| effect.change == Change::DELETE_EXPIRED) {
            if !self.has_prolonged(slots, key, (batch.version, knew)) {
                continue;
            }
            let next = effects
                .clone()
                .find(|it| it.change != Change::Begin)
                .filter(|next| next.key == key)
                .map(|next| next.change);
            if next.is_none() {
                self.count_absence(key);
            }
            let merging = if let Some(Change::Put { merging, .. }) = next { Some(merging) } else { None };
            self.write_before(key, batch.version, uniting(merging));
        }
    }

    /// Does the same for a slice of the batches that come with the dataset `theirs`. True after the last one.
    pub(super) fn keep_keys_prolonged_beside(
        &mut self,
        slots: SlotRange,
        (theirs, their_keys): (&Shared, &Dataset),
        search: &mut ExpirySearch,
    ) -> bool {
        let Some(own) = self.shared_of(slots).filter(|_| search.phase != Phase::Complete) else {
            return true;
        };
        let (ledger, mut bytes) = (&theirs.state.ledger, 0);
        search.read.unite(&own.state.ledger.seen);
        search.read.unite(&ledger.dropped);
        for batch in ledger.batches_beyond(&search.read.clone()).into_iter().flatten() {
            let (Version { writer, number, .. }, own) = (batch.version, self.shared_of(slots));
            let first = || own.map(|own| own.state.ledger.knew(writer)).unwrap_or_default();
            let knew = search.knew.entry(writer).or_insert_with(first);
            knew.unite(batch.learned());
            knew.raise(writer, number);
            match search.phase == Phase::LateWrites {
                // A full sync may break and be repeated, so no increment is added.
                true => self.take_late_writes(slots, (&batch, knew), None),
                false => self.undo_expiries(slots, &batch, knew),
            }
            search.read.raise(writer, number);
            bytes += batch.bytes.len();
            if bytes >= SLICE_LOG_BYTES {
                return false;
            }
        }
        match search.phase == Phase::LateWrites {
            true => self.count_dropped_late_writes(slots, theirs),
            false => {
                self.delete_expired_namesakes_beside(slots, theirs);
                self.undo_dropped_expiries(slots, theirs, their_keys);
            }
        }
        let is_complete = search.phase == Phase::LateWrites
            || self.shared_of(slots).is_none_or(|it| it.beside.rewrites.is_empty());
        let phase = if is_complete { Phase::Complete } else { Phase::LateWrites };
        *search = ExpirySearch { phase, ..ExpirySearch::default() };
        is_complete
    }

    /// Of batches that have left the log, only the changed keys tell.
    fn undo_dropped_expiries(&mut self, slots: SlotRange, theirs: &Shared, their_keys: &Dataset) {
        let (Some(own), changed) = (self.shared_of(slots), &theirs.state.changed) else { return };
        let (ledger, mut found) = (&own.state.ledger, Vec::new());
        let is_new = |version| !ledger.seen.has(version);
        for key in own.state.versions.keys() {
            let is_early =
                |by: &Version| is_new(*by) && self.has_prolonged(slots, key, (*by, &ledger.knew(by.writer)));
            let renewal = changed.renewals(key).filter(is_early).min();
            let Some(by) = renewal.or_else(|| changed.expiries(key).filter(is_early).min()) else { continue };
            let exists = their_keys.keyspace.db(key.db).contains(key.name);
            if renewal.is_some() || !exists || changed.newest(key, is_new).is_some() {
                let is_certain = renewal.is_some() || !exists && !changed.may_have_deleted(key, is_new);
                found.push((key.db, key.name.to_vec(), by, renewal.is_some(), is_certain));
            }
        }
        found.sort_unstable();
        for (db, name, by, is_renewed, is_certain) in found {
            let key = Key { db, name: &name };
            if !is_renewed {
                self.count_absence(key);
            }
            if is_certain {
                let merging = theirs.state.versions.values(key).first().map(|(.., value)| value.merging);
                self.write_before(key, by, uniting(merging));
            }
        }
    }

    /// Unless this site is outdated, the others show its other writes while they lack the key.
    fn count_absence(&mut self, key: Key<'_>) {
        if self.select_range_of(key) {
            let mut losses = std::mem::take(&mut self.site_mut().losses);
            losses.keys += 1;
            losses.keep(self, key, true, self.now.unix_ms().0);
            self.site_mut().losses = losses;
        }
    }

    /// The write gets the time of the newest value that it repeats, and one before that of the delete. So later values win.
    fn write_before(&mut self, key: Key<'_>, delete: Version, merging: Merging) {
        self.seal_batch();
        self.select_range_of(key);
        if let Some(mut author) = self.author() {
            let values = author.shared.state.versions.values(key);
            let newest = values.iter().map(|(.., value)| value.version.unix_ms).max();
            author.now_ms = newest.unwrap_or(Version::LONG_AGO_MS).min(delete.unix_ms.saturating_sub(1));
            author.begin_rewrite(key, delete);
            author.write_again(key, merging);
        }
        self.seal_batch();
    }

    /// Whether this site has given the key a time that still runs, and that the author of `delete` had not seen.
    fn has_prolonged(&self, slots: SlotRange, key: Key<'_>, delete: (Version, &VersionVector)) -> bool {
        let Some(Shared { state, home, .. }) = self.shared_of(slots) else { return false };
        let is_own = |by: Version| state.ledger.site_of(by.writer).is_none_or(|site| site == home);
        state.versions.is_prolonged(key, delete, is_own)
            && key.db < self.keyspace.databases()
            && self.keyspace.db(key.db).contains(key.name)
            && !self.has_expired(key)
    }
}
