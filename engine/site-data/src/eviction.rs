//! Eviction at one site only. The other sites keep the key, and this one shows either all of a key or
//! nothing.
//!
//! A cache cannot remember every key that it has evicted. So once it has evicted any, each missing key may be
//! one, and two rules keep a part of a key from showing:
//!
//! - A batch of another site brings such a key back only if it begins the key anew. If fra has evicted a hash
//!   and nyc sets one field, fra would otherwise show a hash with only that field. So fra evicts the key
//!   again.
//! - A write of this site deletes such a key at all sites before it runs. If fra sets one field of the
//!   evicted hash, fra would otherwise have that field alone, and nyc the old ones too.
//!
//! The first rule must spare a key that is missing because of a recent delete, since that key has to show
//! what was written concurrently. So a cache remembers of each changed key whether it is *complete* here,
//! until the last change of the key is stable. After that, every site knows that the key is gone, and begins
//! it anew.
//!
//! Evictions are effects within the site. Its replicas and its append-only file therefore decide alike.

use std::collections::{BTreeMap, BTreeSet};

use squall_config::EvictionPolicy;
use squall_dataset::Dataset;
use squall_dataset::removal::Removal;
use squall_dataset::table::{Footprint, KeyFlag};
use squall_site::codec::{Put, Reader, piece};
use squall_site::{Batch, Change, Effect, Key, Ledger, State, Store, Table, VersionVector};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::author::Author;
use crate::capture::SiteCommand;
use crate::definitions::DEFINITIONS_DB;
use crate::keys::Keys;
use crate::site::{BesideKeys, Shared, Site, SiteData, is_in};

/// The effect with which the author's site begins to remember changed keys.
const PREPARE: Change<'static> = Change::WithinSite(b"prepare");
/// The effect with which the author's site evicts a key.
pub(crate) const EVICT: Change<'static> = Change::WithinSite(b"evict");

/// How far a site has come in becoming a cache.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Phase {
    /// The site remembers no keys, so one that is no cache pays nothing.
    #[default]
    Off,
    /// The batch with [`PREPARE`] is merging. The log is read at its end.
    Preparing,
    /// The site remembers all keys with unstable changes, and may evict.
    Ready,
    /// Any missing key may be an evicted one, unless it is remembered as complete.
    HasEvicted,
}

/// The keys that have changed in one span of time: the [`id`] of each, and whether it is complete here. A
/// flushed database has a row with its number as the id. This has nothing to do with the generations of a
/// key.
#[derive(Clone, Default)]
struct Generation(Table<(u64, bool)>);

impl Generation {
    fn get(&self, id: u64) -> Option<bool> {
        self.0.get(id, |row| row.0 == id).map(|row| row.1)
    }

    fn insert(&mut self, id: u64, is_complete: bool) {
        match self.0.get_mut(id, |row| row.0 == id) {
            Some(row) => row.1 = is_complete,
            None => self.0.insert(id, (id, is_complete)),
        }
    }
}

/// What a cache remembers in order to tell evicted keys from deleted ones. The keys lie in two tables, so
/// that a whole table can be forgotten at once and no row needs a version.
#[derive(Clone, Default)]
pub(crate) struct Evictions {
    phase: Phase,
    /// Whether any site has evicted a key that the others keep.
    is_anywhere: bool,
    /// The keys that have changed since `old` was closed.
    young: Generation,
    old: Generation,
    /// The batches that were here when `old` was closed. `old` is forgotten when they are stable.
    old_until: VersionVector,
    /// The ids of the keys of the merging batch that may have been evicted before it.
    merging: BTreeSet<u64>,
}

/// The keys of a batch that may have been evicted here, and whether the batch begins each anew.
pub(crate) type Missing<'a> = BTreeMap<(usize, &'a [u8]), bool>;

/// A hash of a key's database and name, which is the same at every server.
pub(crate) fn id(key: Key<'_>) -> u64 {
    xxh3_64_with_seed(key.name, key.db as u64)
}

/// Whether a change begins or ends its key, so that nothing is left of what its author had seen of the key.
pub(crate) fn begins_anew(change: Change<'_>) -> bool {
    matches!(
        change,
        Change::Set { .. }
            | Change::Delete { .. }
            | Change::Expired(_)
            | Change::DropExpiry
            | Change::Begin { .. }
    )
}

impl Evictions {
    pub fn has_evicted(&self) -> bool {
        self.phase == Phase::HasEvicted
    }

    /// Whether any site has evicted a key, as far as this one knows.
    pub fn is_anywhere(&self) -> bool {
        self.is_anywhere
    }

    /// Whether a key is complete here. `None` if it is not remembered.
    fn is_complete(&self, id: u64) -> Option<bool> {
        self.young.get(id).or_else(|| self.old.get(id))
    }

    /// Whether a key that is missing here may have been evicted. Only a recent change of the key, or a recent
    /// flush of its database, can rule that out.
    pub fn may_have_evicted(&self, key: Key<'_>) -> bool {
        self.phase == Phase::HasEvicted
            && self.is_complete(id(key)).or_else(|| self.is_complete(key.db as u64)) != Some(true)
    }

    /// Whether the batch that merges may have put a part of an evicted key.
    pub fn is_merging(&self, key: Key<'_>) -> bool {
        self.merging.contains(&id(key))
    }

    /// Remembers the key of an effect of any site as complete. If it is not, the caller evicts it afterwards.
    #[inline]
    pub fn note(&mut self, effect: &Effect<'_>) {
        match effect.change {
            Change::WithinSite(_) => self.is_anywhere |= effect.change == EVICT,
            _ if self.phase == Phase::Off => {}
            Change::Flush => {
                // The flush makes every key of the database count as complete, unless the key's own row says
                // otherwise. A concurrent write of an evicted key may have outlasted the flush, so such a row
                // must not be forgotten before that of the flush.
                for (id, _) in self.old.0.iter().filter(|(_, is_complete)| !is_complete) {
                    self.young.insert(*id, self.young.get(*id).unwrap_or(false));
                }
                self.young.insert(effect.key.db as u64, true);
            }
            _ => self.young.insert(id(effect.key), true),
        }
    }

    /// Makes the cache ready, by remembering the changes from before [`PREPARE`] that are not stable.
    fn read_log(&mut self, ledger: &Ledger) {
        self.phase = Phase::Ready;
        let mut known = ledger.dropped.clone();
        known.unite(&ledger.agreed);
        for batch in ledger.batches_beyond(&known).into_iter().flatten() {
            batch.effects().for_each(|effect| self.note(&effect));
        }
    }

    /// Forgets the keys whose changes are all stable.
    pub fn forget_stable(&mut self, ledger: &Ledger) {
        // If everything here is stable, the second round forgets the young keys too.
        for _ in 0..2 {
            if self.phase == Phase::Off || !ledger.stable.covers(&self.old_until) {
                return;
            }
            self.old = std::mem::take(&mut self.young);
            self.old_until = ledger.seen.clone();
        }
    }

    pub fn memory_bytes(&self) -> usize {
        (self.young.0.len() + self.old.0.len()) * Table::<(u64, bool)>::ROW_BYTES
    }

    /// Encodes a head, and then a row for each remembered key.
    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        let head = piece(|out| {
            out.push(self.phase as u8);
            out.flag(self.is_anywhere);
            self.old_until.write(out);
            out.number((self.young.0.len() + self.old.0.len()) as u64);
        });
        head.chain([(true, self.young), (false, self.old)].into_iter().flat_map(|(is_young, generation)| {
            generation.0.into_pieces(move |out, (id, is_complete)| {
                out.number(*id);
                out.flag(is_young);
                out.flag(*is_complete);
            })
        }))
    }

    /// Decodes the head, and returns the number of rows that follow.
    pub fn read_head(&mut self, from: &mut Reader<'_>) -> Option<u64> {
        let phase = *[Phase::Off, Phase::Preparing, Phase::Ready, Phase::HasEvicted].get(from.index()?)?;
        let is_anywhere = from.flag()?;
        let old_until = VersionVector::read(from)?;
        let rows = from.number()?;
        *self = Evictions { phase, is_anywhere, old_until, ..Evictions::default() };
        Some(rows)
    }

    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let id = from.number()?;
        let is_young = from.flag()?;
        let is_complete = from.flag()?;
        let generation = if is_young { &mut self.young } else { &mut self.old };
        generation.insert(id, is_complete);
        Some(())
    }
}

impl BesideKeys {
    /// Remembers that this site has evicted a key, which overrides any earlier row that calls it complete.
    pub fn note_evicted(&mut self, key: Key<'_>) {
        self.lists.forget(key);
        self.evictions.phase = Phase::HasEvicted;
        self.evictions.young.insert(id(key), false);
    }
}

impl Site {
    /// Whether keys may be missing here that other sites have.
    pub fn has_evicted(&self) -> bool {
        self.all_shared().any(|shared| shared.beside.evictions.has_evicted())
    }

    /// Whether any site has evicted a key, as far as this one knows.
    pub fn has_any_evicted(&self) -> bool {
        self.all_shared().any(|shared| shared.beside.evictions.is_anywhere)
    }
}

impl Author<'_> {
    fn phase(&self) -> Phase {
        self.shared.beside.evictions.phase
    }
}

impl SiteData<'_> {
    /// Makes a cache ready to evict, unless it is already. That reads the log in one go, so this is called
    /// regularly and not only before the first eviction, when the log may be long.
    pub fn prepare_eviction(&mut self) {
        // The batch with PREPARE has to be sealed at once, because replicas read their log at its end. That
        // is not possible in the middle of a request.
        if !is_cache(self.data) || self.data.propagation.has_unfinished_request() {
            return;
        }
        self.in_each_range(|data| {
            if data.site.may_write()
                && let Some(mut author) =
                    data.author().filter(|it| it.phase() == Phase::Off && it.is_upgraded())
            {
                author.note(Key { db: 0, name: b"" }, PREPARE);
                data.seal_batch();
                let Shared { state, beside, .. } = data.author().expect("it was there above").shared;
                beside.evictions.read_log(&state.ledger);
            }
        });
    }

    /// Frees the memory of an expired key, which another site may have prolonged. A cache evicts the key, and
    /// so leaves it to the others. Any other site writes a tentative expiry.
    pub(crate) fn evict_expired_key(&mut self, key: Key<'_>) {
        if !self.evict_within_site(key, Removal::Expired) {
            self.delete_expired(key);
        }
    }

    /// Evicts a key at this site only. Returns false, and leaves the key, unless the site is a cache that is
    /// ready and takes writes. No cache gets ready while a site knows only the first protocol.
    pub fn evict_within_site(&mut self, key: Key<'_>, why: Removal) -> bool {
        self.prepare_eviction();
        if !is_cache(self.data)
            || !self.select_range_of(key)
            || self.author().is_none_or(|author| author.phase() < Phase::Ready)
        {
            return false;
        }
        // The removal must not stay with the observer, which would send it as a delete for all sites.
        self.send_changes();
        self.data.remove(key.db, key.name, why);
        self.data.observer.changes.clear();
        let mut author = self.author().expect("it was there above");
        author.note(key, EVICT);
        author.shared.beside.note_evicted(key);
        true
    }

    /// Deletes at all sites the keys that a write is about to change, if they may have been evicted here. The
    /// command finds them missing, and the other sites have to apply its effects to missing keys too.
    #[inline]
    pub(crate) fn invalidate_evicted<H: Copy>(&mut self, request: &SiteCommand<'_, H>) {
        let SiteCommand { command, footprint, db, args, .. } = *request;
        // A command on consumer groups changes nothing that the other sites have.
        if !self.site.has_evicted() || footprint == Footprint::StreamClients {
            return;
        }
        let Some(mut author) = self.author() else { return };
        for found in command.find_keys(args).unwrap_or_default() {
            let key = Key { db, name: args.at(found.index) };
            if !found.flags.has(KeyFlag::Ro)
                && author.entry(key).is_none()
                && author.shared.beside.evictions.may_have_evicted(key)
            {
                author.note(key, Change::DELETE);
            }
        }
    }
}

impl Keys<'_> {
    /// Finds the keys of a batch that may have been evicted here. This has to precede the merge, after which
    /// they are no longer missing.
    pub fn find_missing<'a>(&mut self, batch: &'a Batch) -> Missing<'a> {
        let evictions = &self.beside.evictions;
        let mut missing = Missing::new();
        if evictions.phase != Phase::HasEvicted {
            return missing;
        }
        for Effect { key, change } in batch.effects() {
            if key.db != DEFINITIONS_DB
                && self.owns(key)
                && !matches!(change, Change::Flush | Change::WithinSite(_))
                && !self.data.keyspace.db(key.db).contains(key.name)
                && evictions.may_have_evicted(key)
            {
                *missing.entry((key.db, key.name)).or_default() |= begins_anew(change);
            }
        }
        self.beside.evictions.merging.extend(missing.keys().map(|&(db, name)| id(Key { db, name })));
        missing
    }

    /// Adds the keys that a batch of this site evicts to the `missing` ones, since the same batch may begin them anew:
    ///
    /// 1. fra evicts a list and creates it again in one batch. That reaches nyc, but fra loses it in a crash.
    /// 2. fra restarts, adds an element to the list, and then gets the batch back from nyc.
    /// 3. The eviction takes that concurrent element too. If the new list counted as complete, only fra would lack it.
    pub fn add_evicted<'a>(&self, batch: &'a Batch, missing: &mut Missing<'a>) {
        if self.beside.evictions.phase < Phase::Ready {
            return;
        }
        let mut evicted = BTreeSet::new();
        for Effect { key, change } in batch.effects() {
            let place = (key.db, key.name);
            if change == EVICT && self.owns(key) {
                evicted.insert(place);
            } else if begins_anew(change) && evicted.contains(&place) {
                missing.insert(place, true);
            }
        }
    }

    /// Does the cache's part after an effect has merged. `is_own` says whether this site has written the
    /// effect. Returns true if the effect concerns nothing but eviction.
    #[inline]
    pub fn follow_eviction(&mut self, effect: &Effect<'_>, is_own: bool) -> bool {
        let evictions = &mut self.beside.evictions;
        let db = effect.key.db;
        evictions.note(effect);
        match effect.change {
            PREPARE if is_own => evictions.phase = evictions.phase.max(Phase::Preparing),
            // The batch may be merging into the dataset of another site, which need not be ready to evict.
            EVICT
                if is_own
                    && evictions.phase >= Phase::Ready
                    && is_in(self.data, self.beside.slots, effect.key) =>
            {
                self.evict(effect.key)
            }
            // Values that outlast a flush are put back from their versions, even those of evicted keys.
            Change::Flush if db != DEFINITIONS_DB && evictions.phase == Phase::HasEvicted => {
                let names = self.data.keyspace.db(db).iter().map(|entry| entry.key().to_vec());
                let is_part = |name: &Vec<u8>| {
                    evictions.may_have_evicted(Key { db, name })
                        && is_in(self.data, self.beside.slots, Key { db, name })
                };
                let mut parts: Vec<_> = names.filter(is_part).collect();
                // The order of the evictions must not depend on the seed of a hash table.
                parts.sort_unstable();
                parts.iter().for_each(|name| self.evict(Key { db, name }));
            }
            _ => {}
        }
        matches!(effect.change, PREPARE | EVICT)
    }

    /// Evicts the `missing` keys of which this site may have only a part, now that the batch has merged.
    pub fn evict_incomplete(&mut self, missing: Missing<'_>, batch: &Batch, state: &State) {
        if self.beside.evictions.phase == Phase::Preparing {
            self.beside.evictions.read_log(&state.ledger);
        }
        for ((db, name), is_new) in missing {
            let key = Key { db, name };
            self.beside.evictions.merging.remove(&id(key));
            // A key that the batch begins anew is incomplete too if a concurrent value has outlasted that:
            //
            // 1. fra creates a hash, and evicts it.
            // 2. nyc, which has not seen that hash, creates one of the same name.
            // 3. The merged key has the fields of both, but fra no longer has the contents of its own.
            if !is_new || state.versions.values(key).iter().any(|(.., value)| value.version != batch.version)
            {
                self.evict(key);
            }
        }
    }
}

/// Whether the server is configured to evict keys.
pub(crate) fn is_cache(data: &Dataset) -> bool {
    data.config.maxmemory_bytes > 0 && data.config.maxmemory_policy != EvictionPolicy::NoEviction
}
