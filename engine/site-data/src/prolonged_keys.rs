//! Another site may delete a key as expired that this one has prolonged in time: to begin it anew, for want of memory, or on
//! the word of a second primary of this site. This site then writes the key again, concurrently with that delete.

use std::collections::BTreeMap;

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, Content, Effect, Key, Kind, Merging, Protocol, SlotRange, State, Version, VersionVector,
    Writer,
};
use squall_store::{List, Stream};

use crate::author::Author;
use crate::elements::{ENTRY, content_of, expiry_of, kind_of, len_of, try_each_name};
use crate::expired_keys::Namesake;
use crate::late_writes::LateBatch;
use crate::recovery::SLICE_LOG_BYTES;
use crate::site::{Shared, SiteData};

/// How far a received dataset has been searched for such deletes, and then for late writes.
#[derive(Default)]
pub(crate) struct ExpirySearch {
    read: VersionVector,
    /// What each writer had seen at its last batch that is read, at least.
    knew: BTreeMap<Writer, VersionVector>,
    phase: Phase,
    /// The caller takes them after each slice.
    pub late: Vec<LateBatch>,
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
        let (kind, ids) = (kind_of(entry), self.shared.beside.lists.ids(key).cloned());
        let merging = if matches!(kind, Kind::String | Kind::Whole) { merging } else { Merging::Newest };
        let has_decimals = matches!(kind, Kind::String | Kind::Hash)
            && merging == Merging::Newest
            && self.shared.state.ledger.protocol >= Protocol::Fourth;
        if let Some((list, ids)) = entry.collection::<List>().zip(ids) {
            self.note(key, Change::DELETE);
            for (id, item) in ids.iter().zip(list.iter()) {
                self.put(key, Kind::List, id, &Content::of(item.to_vec()), Merging::Newest);
            }
            *self.shared.beside.lists.edit(key) = ids;
        } else if has_decimals {
            self.note(key, Change::DELETE);
            try_each_name(entry, |name| {
                let content = content_of(entry, name)?;
                self.put(key, kind, name, &content, content.decimal().map_or(merging, |_| Merging::Decimal));
                Some(())
            });
        } else {
            self.replace_as(key, merging);
        }
        // Also without a time: that is the longest one.
        self.note(key, Change::Expire(expiry_of(entry)));
    }
}

/// How a value has to merge to be united with one that merges so.
fn uniting(other: Option<Merging>) -> Merging {
    other.filter(|merging| *merging != Merging::Counter).unwrap_or(Merging::Newest)
}

impl Shared {
    /// Whether this site has written the batch, which may still be open.
    pub(crate) fn is_home_of(&self, batch: Version) -> bool {
        self.state.ledger.site_of(batch.writer).is_none_or(|site| site == self.home)
    }
}

fn is_expiry(effect: Effect<'_>) -> bool {
    effect.change == Change::DELETE_EXPIRED || Namesake::read(effect.change).is_some()
}

impl SiteData<'_> {
    /// Before a batch of another site merges.
    pub fn keep_prolonged_keys(&mut self, slots: SlotRange, batch: &Batch) {
        if batch.effects().any(is_expiry)
            && let Some(knew) = self.site.shared_of(slots).map(|it| it.state.ledger.knew_at(batch))
        {
            self.undo_expiries(slots, batch, &knew);
        }
    }

    fn undo_expiries(&mut self, slots: SlotRange, batch: &Batch, knew: &VersionVector) {
        let mut effects = batch.effects();
        while let Some(Effect { key, change }) = effects.find(|effect| is_expiry(*effect)) {
            if !self.has_prolonged(slots, key, (batch.version, knew)) {
                continue;
            }
            if let Some(namesake) = Namesake::read(change) {
                if self.has_old_key(slots, key, &namesake, (batch.version, knew)) {
                    self.write_before(key, (batch.version, knew), uniting(Some(namesake.merging)));
                }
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
            self.write_before(key, (batch.version, knew), uniting(merging));
        }
    }

    /// Whether this site's time is that of the old key, and not of a new one: of the namesake, or of its own. A site that
    /// has begun a key has no stable element of it, and has a value that the others had not seen.
    fn has_old_key(
        &self,
        slots: SlotRange,
        key: Key<'_>,
        namesake: &Namesake,
        delete: (Version, &VersionVector),
    ) -> bool {
        let Some(own @ Shared { state, .. }) = self.site.shared_of(slots) else { return false };
        let Namesake { batch: begun, expired_at_ms, .. } = *namesake;
        if state.versions.is_prolonged(key, delete, |by| own.is_home_of(by) && by.unix_ms < expired_at_ms) {
            return true;
        }
        if state.ledger.seen.has(begun) {
            let is_begun = |delete: Version| (delete.writer, delete.number) == (begun.writer, begun.number);
            return own.beside.rewrites.of(key).any(|it| own.has_made(it) && is_begun(it.delete));
        }
        let is_own_news = |by: Version| !delete.1.has(by) && own.is_home_of(by);
        self.has_stable_elements(state, key)
            || !state.versions.values(key).iter().any(|(.., value)| is_own_news(value.version))
    }

    /// Does the same for a slice of the batches that come with the dataset `theirs`. True after the last one. `merges`:
    /// this site's batches will merge into that dataset as they are.
    pub(crate) fn keep_keys_prolonged_beside(
        &mut self,
        slots: SlotRange,
        (theirs, their_keys): (&Shared, &Dataset),
        (search, merges): (&mut ExpirySearch, bool),
    ) -> bool {
        let Some(own) = self.site.shared_of(slots).filter(|_| search.phase != Phase::Complete) else {
            return true;
        };
        let (ledger, mut bytes) = (&theirs.state.ledger, 0);
        search.read.unite(&own.state.ledger.seen);
        search.read.unite(&ledger.dropped);
        let seen = own.state.ledger.seen.clone();
        // The slots of a cluster are installed in several turns, which a failover may interrupt.
        let may_wait = merges
            && slots.is_all()
            && !own.beside.rewrites.all().any(|(_, it)| own.has_made(it) && ledger.stable.has(it.version));
        for batch in ledger.batches_beyond(&search.read.clone()).into_iter().flatten() {
            let (Version { writer, number, .. }, own) = (batch.version, self.site.shared_of(slots));
            let first = || own.map(|own| own.state.ledger.knew(writer)).unwrap_or_default();
            let knew = search.knew.entry(writer).or_insert_with(first);
            knew.unite(batch.learned());
            knew.raise(writer, number);
            if search.phase == Phase::Deletes {
                self.undo_expiries(slots, &batch, knew);
            } else {
                let is_exact = seen.of(writer) >= ledger.dropped.of(writer);
                let late = LateBatch { batch: batch.clone(), knew: knew.clone(), is_exact };
                search.late.extend(self.postpone_or_keep(slots, late, may_wait));
            }
            search.read.raise(writer, number);
            bytes += batch.bytes.len();
            if bytes >= SLICE_LOG_BYTES {
                return false;
            }
        }
        let phase = if search.phase == Phase::Deletes {
            self.delete_expired_namesakes_beside(slots, theirs);
            self.undo_dropped_expiries(slots, theirs, their_keys);
            let has_rewrites = self.site.shared_of(slots).is_some_and(|it| !it.beside.rewrites.is_empty());
            if has_rewrites { Phase::LateWrites } else { Phase::Complete }
        } else {
            self.count_dropped_late_writes(slots, theirs);
            Phase::Complete
        };
        *search = ExpirySearch { phase, late: std::mem::take(&mut search.late), ..ExpirySearch::default() };
        phase == Phase::Complete
    }

    /// A full sync may break and be repeated, so late writes wait for its end. Returns the batch if it has any that do.
    fn postpone_or_keep(&mut self, slots: SlotRange, late: LateBatch, may_wait: bool) -> Option<LateBatch> {
        let writes = late.writes(self.site, slots);
        if may_wait {
            return (!writes.is_empty()).then_some(late);
        }
        for (db, name, change) in writes {
            self.take_late_write(slots, &late, Effect { key: Key { db, name: &name }, change }, false);
        }
        None
    }

    /// Of batches that have left the log, only the changed keys tell.
    fn undo_dropped_expiries(&mut self, slots: SlotRange, theirs: &Shared, their_keys: &Dataset) {
        let (Some(own), changed) = (self.site.shared_of(slots), &theirs.state.changed) else { return };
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
                let own = self.site.shared_of(slots);
                let knew = own.map(|own| own.state.ledger.knew(by.writer)).unwrap_or_default();
                self.write_before(key, (by, &knew), uniting(merging));
            }
        }
    }

    /// Unless this site is outdated, the others show its other writes while they lack the key.
    fn count_absence(&mut self, key: Key<'_>) {
        if self.select_range_of(key) {
            self.site.losses.keys += 1;
            self.site.losses.keep(self.data, key, true, self.data.now.unix_ms().0);
        }
    }

    /// The write gets the time of the newest value that it repeats, and one before that of the delete. So later values win.
    fn write_before(&mut self, key: Key<'_>, delete: (Version, &VersionVector), merging: Merging) {
        self.seal_batch();
        self.select_range_of(key);
        if let Some(mut author) = self.author() {
            let values = author.shared.state.versions.values(key);
            let newest = values.iter().map(|(.., value)| value.version.unix_ms).max();
            author.now_ms = newest.unwrap_or(Version::LONG_AGO_MS).min(delete.0.unix_ms.saturating_sub(1));
            author.begin_rewrite(key, delete);
            author.write_again(key, merging);
        }
        self.seal_batch();
    }

    /// Whether this site has given the key of `delete` a time that still runs, and that the author of `delete` had not seen.
    fn has_prolonged(&self, slots: SlotRange, key: Key<'_>, delete: (Version, &VersionVector)) -> bool {
        let Some(own @ Shared { state, .. }) = self.site.shared_of(slots) else { return false };
        state.versions.is_prolonged(key, delete, |by| own.is_home_of(by))
            && key.db < self.data.keyspace.databases()
            && self.data.keyspace.db(key.db).contains(key.name)
            && !self.has_expired(key)
            && (self.has_stable_elements(state, key) || {
                let mut is_same_key = false;
                state.versions.for_each_element(key, |_, _, it| is_same_key |= it.is_partly_known(delete.1));
                is_same_key
            })
    }

    /// Whether the key has elements without versions, which every site has seen.
    fn has_stable_elements(&self, state: &State, key: Key<'_>) -> bool {
        let Some(entry) = self.data.keyspace.db(key.db).lookup(key.name) else { return false };
        let (shown, mut unstable) = (kind_of(entry), 0);
        state.versions.for_each_element(key, |kind, name, element| {
            let is_counted = kind == shown && (kind != Kind::Stream || name.first() == Some(&ENTRY));
            unstable += usize::from(is_counted && !element.values.is_empty());
        });
        let list_len = || entry.collection::<List>().map(|list| list.len());
        let len = entry.collection::<Stream>().map(|stream| stream.len() as usize).or_else(list_len);
        len.unwrap_or_else(|| len_of(entry)) > unstable
    }
}
