//! Another site may delete a key as expired that this one has prolonged in time: to begin it anew, for want of memory, or on
//! the word of a second primary of this site. This site then writes the key again, concurrently with that delete.

use std::collections::{BTreeMap, BTreeSet};

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, Content, Effect, Key, Kind, Merging, Name, Protocol, SlotRange, State, Version,
    VersionVector, Writer,
};
use squall_store::{List, Stream};

use crate::author::Author;
use crate::elements::{ENTRY, content_of, expiry_of, kind_of, len_of, try_each_name};
use crate::expired_keys::Namesake;
use crate::losses::Cause;
use crate::recovery::SLICE_LOG_BYTES;
use crate::rewrites::marker_of;
use crate::site::{Shared, SiteData};

/// With an older horizon, a delete of an expired key is taken for an early one.
const HORIZON_LAG_MS_MAX: u64 = 1_000;

/// How far a received dataset has been searched for such deletes, and then for late writes.
#[derive(Default)]
pub(crate) struct ExpirySearch {
    read: VersionVector,
    /// What each writer had seen at its last batch that is read, at least. True if that is all.
    knew: BTreeMap<Writer, (VersionVector, bool)>,
    /// For each key that this site has written again, what the deletes had seen.
    erased: BTreeMap<(usize, Name), VersionVector>,
    /// The HyperLogLogs and short bitmaps that have been written so far. Each write replaces the value, so a delete may
    /// have seen none of this site's.
    united: BTreeSet<(usize, Name)>,
    phase: Phase,
    /// The keys on whose rewrites nothing can be repeated after the full sync.
    lost: BTreeSet<(usize, Name)>,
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
        if (marker_of(batch).is_some() || batch.effects().any(is_expiry))
            && let Some(knew) = self.site.shared_of(slots).map(|it| it.state.ledger.knew_at(batch))
        {
            self.follow_rewriter(slots, batch);
            self.count_writes_dropped_before(slots, (batch, &knew), None);
            let lags =
                self.data.now.unix_ms().0.saturating_sub(self.site.expiry_horizon_ms) > HORIZON_LAG_MS_MAX;
            let mut effects = batch.effects().peekable();
            while let Some(Effect { key, .. }) = effects.find(|it| is_expiry(*it)) {
                if lags || effects.peek().is_some_and(|next| next.key == key) {
                    self.hold_expired_value(key);
                }
            }
            self.undo_expiries(slots, (batch, &knew), &BTreeSet::new(), Cause::Expired);
        }
    }

    /// A rewrite needs all that its delete had seen. So a run is split before each batch that may cause one.
    pub fn split_run<'b>(&self, slots: SlotRange, run: &'b [Batch]) -> Vec<&'b [Batch]> {
        let Some(Shared { state, .. }) = self.site.shared_of(slots) else { return vec![run] };
        let causes_rewrite = |batch: &Batch| {
            let mut expiries = batch.effects().filter(|it| is_expiry(*it));
            expiries.any(|it| {
                self.has_prolonged(slots, it.key, (batch.version, &state.ledger.knew_at(batch)), true)
            })
        };
        run.chunk_by(|_, next| !causes_rewrite(next)).collect()
    }

    /// See [`ExpirySearch::united`].
    fn undo_expiries(
        &mut self,
        slots: SlotRange,
        (batch, knew): (&Batch, &VersionVector),
        united: &BTreeSet<(usize, Name)>,
        cause: Cause,
    ) {
        let mut effects = batch.effects();
        while let Some(Effect { key, change }) = effects.find(|effect| is_expiry(*effect)) {
            let is_united = united.contains(&(key.db, key.name.into()));
            if !self.has_prolonged(slots, key, (batch.version, knew), is_united) {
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
                self.count_absence(key, cause);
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
        let (seen, cause) =
            (own.state.ledger.seen.clone(), if merges { Cause::Expired } else { Cause::Here });
        for batch in ledger.batches_beyond(&search.read.clone()).into_iter().flatten() {
            let (Version { writer, number, .. }, own) = (batch.version, self.site.shared_of(slots));
            let first = || {
                let mut knew = own.map(|own| own.state.ledger.knew(writer)).unwrap_or_default();
                let learned =
                    theirs.state.changed.learned(writer, ledger).filter(|_| seen.covers(&ledger.agreed));
                learned.iter().for_each(|learned| knew.unite(learned));
                (knew, learned.is_some() || seen.of(writer) >= ledger.dropped.of(writer))
            };
            let (knew, is_exact) = search.knew.entry(writer).or_insert_with(first);
            knew.unite(batch.learned());
            knew.raise(writer, number);
            if search.phase == Phase::Deletes {
                let knew = knew.clone();
                self.search_deletes(slots, (&batch, &knew), ledger.site_of_batch(&batch), search, cause);
                self.count_writes_dropped_before(slots, (&batch, &knew), Some(theirs));
            } else {
                for mut late in own.map(|own| own.late_writes(&batch, knew, *is_exact)).unwrap_or_default() {
                    let key = (late.effect().key.db, late.effect().key.name.into());
                    let is_old = |own: &Shared| {
                        own.beside.rewrites.of(late.effect().key).all(|it| !knew.has(it.delete))
                    };
                    late.is_erased = search.erased.get(&key).is_some_and(|it| it.has(batch.version))
                        && self.site.shared_of(slots).is_some_and(is_old);
                    match merges && !search.lost.contains(&key) {
                        true => self.expect_late_write(slots, &late),
                        false => self.give_up(slots, &late),
                    }
                }
            }
            search.read.raise(writer, number);
            bytes += batch.bytes.len();
            if bytes >= SLICE_LOG_BYTES {
                return false;
            }
        }
        let phase = if search.phase == Phase::Deletes {
            self.delete_expired_namesakes_beside(slots, theirs);
            self.undo_dropped_expiries(slots, theirs, their_keys, cause);
            search.lost.extend(self.keys_without_rewrites(slots, theirs));
            self.give_up_queues(slots, |key, _| search.lost.contains(&(key.db, key.name.into())));
            let has_rewrites = self.site.shared_of(slots).is_some_and(|it| !it.beside.rewrites.is_empty());
            if has_rewrites { Phase::LateWrites } else { Phase::Complete }
        } else {
            self.count_dropped_late_writes(slots, theirs);
            Phase::Complete
        };
        (search.phase, search.read, search.knew) = (phase, VersionVector::default(), BTreeMap::new());
        phase == Phase::Complete
    }

    /// Reads a batch of `site`, whose author `knew` these.
    fn search_deletes(
        &mut self,
        slots: SlotRange,
        (batch, knew): (&Batch, &VersionVector),
        site: &str,
        search: &mut ExpirySearch,
        cause: Cause,
    ) {
        // A predecessor may have repeated the writes of this key.
        let marker = marker_of(batch).filter(|_| site == self.data.config.site_id);
        search.lost.extend(marker.map(|(key, _)| (key.db, key.name.into())));
        self.undo_expiries(slots, (batch, knew), &search.united, cause);
        let Some(own) = self.site.shared_of(slots) else { return };
        for effect @ Effect { key, change } in batch.effects() {
            let is_united = matches!(change, Change::Put { merging: Merging::Sketch | Merging::Bits, .. });
            if is_united && own.state.versions.has(key) {
                search.united.insert((key.db, key.name.into()));
            } else if is_expiry(effect) && own.beside.rewrites.get(key).is_some() {
                search.erased.entry((key.db, key.name.into())).or_default().unite(knew);
            }
        }
    }

    /// The keys whose rewrites may have lost their versions in the dataset `theirs`.
    fn keys_without_rewrites(&self, slots: SlotRange, theirs: &Shared) -> Vec<(usize, Name)> {
        let (Some(own), State { ledger, versions, .. }) = (self.site.shared_of(slots), &theirs.state) else {
            return Vec::new();
        };
        own.rewritten_keys(|key, rewrite| {
            ledger.stable.has(rewrite.version) && !versions.keeps(key, rewrite.version)
        })
    }

    /// Of batches that have left the log, only the changed keys tell.
    fn undo_dropped_expiries(
        &mut self,
        slots: SlotRange,
        theirs: &Shared,
        their_keys: &Dataset,
        cause: Cause,
    ) {
        let (Some(own), changed) = (self.site.shared_of(slots), &theirs.state.changed) else { return };
        let (ledger, mut found) = (&own.state.ledger, Vec::new());
        let is_new = |version| !ledger.seen.has(version);
        for key in own.state.versions.keys() {
            let is_early = |by: &Version| {
                is_new(*by) && self.has_prolonged(slots, key, (*by, &ledger.knew(by.writer)), false)
            };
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
                self.count_absence(key, cause);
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
    fn count_absence(&mut self, key: Key<'_>, cause: Cause) {
        if self.select_range_of(key) {
            self.count_value(key, cause);
        }
    }

    pub(crate) fn count_value(&mut self, key: Key<'_>, cause: Cause) {
        self.site.losses.keys += 1;
        self.site.losses.keep(self.data, key, cause, self.data.now.unix_ms().0);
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
    fn has_prolonged(
        &self,
        slots: SlotRange,
        key: Key<'_>,
        delete: (Version, &VersionVector),
        is_united: bool,
    ) -> bool {
        let Some(own @ Shared { state, .. }) = self.site.shared_of(slots) else { return false };
        state.versions.is_prolonged(key, delete, |by| own.is_home_of(by))
            && key.db < self.data.keyspace.databases()
            && self.data.keyspace.db(key.db).contains(key.name)
            && !self.has_expired(key)
            && (is_united || self.has_stable_elements(state, key) || {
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
