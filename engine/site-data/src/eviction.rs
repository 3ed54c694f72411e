//! Eviction at one site only. The other sites keep the key, and this one shows either all of a key or nothing.
//!
//! A cache cannot remember every key that it has evicted. So once it has evicted any, each missing key may be one:
//!
//! - A write of this site deletes such a key everywhere before it runs.
//! - A batch of another site brings it back only if it begins the key anew. Otherwise the key is evicted again.
//!
//! A key that is missing because of a recent delete has to show what was written concurrently. So a cache remembers of
//! each key whether it is complete, until the last change of it is stable. After that, every site writes it anew.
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

/// The author's site begins to remember changed keys.
const PREPARE: Change<'static> = Change::WithinSite(b"prepare");
/// The author's site evicts the key.
pub(crate) const EVICT: Change<'static> = Change::WithinSite(b"evict");

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Phase {
    #[default]
    Off,
    /// Until the batch with PREPARE has ended.
    Preparing,
    Ready,
    HasEvicted,
}

/// Whether a key is complete here, by the hash of its name. A flushed database is there by its number.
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

#[derive(Clone, Default)]
pub(crate) struct Evictions {
    phase: Phase,
    /// Whether any site has evicted a key that the others keep.
    is_anywhere: bool,
    young: Generation,
    old: Generation,
    /// `old` goes when this is stable.
    old_until: VersionVector,
    /// While a batch merges: its keys that may have been evicted before.
    merging: BTreeSet<u64>,
}

/// The keys of a batch that may have been evicted here, and whether the batch begins each anew.
pub(crate) type Missing<'a> = BTreeMap<(usize, &'a [u8]), bool>;

pub(crate) fn id(key: Key<'_>) -> u64 {
    xxh3_64_with_seed(key.name, key.db as u64)
}

/// Whether nothing is left of what the author had seen of the key.
pub(crate) fn begins_anew(change: Change<'_>) -> bool {
    matches!(
        change,
        Change::Set { .. } | Change::Delete { .. } | Change::Expired(_) | Change::DropExpiry | Change::Begin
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

    fn is_complete(&self, id: u64) -> Option<bool> {
        self.young.get(id).or_else(|| self.old.get(id))
    }

    /// Of a key that is missing here.
    pub fn may_have_evicted(&self, key: Key<'_>) -> bool {
        self.phase == Phase::HasEvicted
            && self.is_complete(id(key)).or_else(|| self.is_complete(key.db as u64)) != Some(true)
    }

    /// Whether the batch that merges may have put a part of an evicted key.
    pub fn is_merging(&self, key: Key<'_>) -> bool {
        self.merging.contains(&id(key))
    }

    /// Remembers an effect of any site.
    #[inline]
    pub fn note(&mut self, effect: &Effect<'_>) {
        match effect.change {
            Change::WithinSite(_) => self.is_anywhere |= effect.change == EVICT,
            _ if self.phase == Phase::Off => {}
            Change::Flush => {
                // An evicted key may have outlasted it, and must not be forgotten before it.
                for (id, _) in self.old.0.iter().filter(|(_, is_complete)| !is_complete) {
                    self.young.insert(*id, self.young.get(*id).unwrap_or(false));
                }
                self.young.insert(effect.key.db as u64, true);
            }
            _ => self.young.insert(id(effect.key), true),
        }
    }

    /// Remembers the changes from before PREPARE that are not stable.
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
        for _ in 0..2 {
            if self.phase == Phase::Off || !ledger.stable.covers(&self.old_until) {
                return;
            }
            (self.old, self.old_until) = (std::mem::take(&mut self.young), ledger.seen.clone());
        }
    }

    pub fn memory_bytes(&self) -> usize {
        (self.young.0.len() + self.old.0.len()) * Table::<(u64, bool)>::ROW_BYTES
    }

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

    /// Returns the number of rows that follow.
    pub fn read_head(&mut self, from: &mut Reader<'_>) -> Option<u64> {
        let phase = *[Phase::Off, Phase::Preparing, Phase::Ready, Phase::HasEvicted].get(from.index()?)?;
        let (is_anywhere, old_until, rows) = (from.flag()?, VersionVector::read(from)?, from.number()?);
        *self = Evictions { phase, is_anywhere, old_until, ..Evictions::default() };
        Some(rows)
    }

    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let (id, is_young, is_complete) = (from.number()?, from.flag()?, from.flag()?);
        if is_young { &mut self.young } else { &mut self.old }.insert(id, is_complete);
        Some(())
    }
}

impl BesideKeys {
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

    /// The same of any site.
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
    /// Also called regularly, so that a cache gets ready while its log is short.
    pub fn prepare_eviction(&mut self) {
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

    /// Makes room by an expired key, which another site may have prolonged.
    pub(crate) fn evict_expired_key(&mut self, key: Key<'_>) {
        if !self.evict_within_site(key, Removal::Expired) {
            self.delete_expired(key);
        }
    }

    /// False, and nothing is done, unless the site is a cache, and ready. That is not so while another one runs an older release.
    pub fn evict_within_site(&mut self, key: Key<'_>, why: Removal) -> bool {
        self.prepare_eviction();
        if !is_cache(self.data)
            || !self.select_range_of(key)
            || self.author().is_none_or(|author| author.phase() < Phase::Ready)
        {
            return false;
        }
        self.send_changes();
        self.data.remove(key.db, key.name, why);
        self.data.observer.changes.clear();
        let mut author = self.author().expect("it was there above");
        author.note(key, EVICT);
        author.shared.beside.note_evicted(key);
        true
    }

    /// Before a write: deletes everywhere the keys that it would change, if they may have been evicted here.
    #[inline]
    pub(crate) fn invalidate_evicted<H: Copy>(&mut self, request: &SiteCommand<'_, H>) {
        let SiteCommand { command, footprint, db, args, .. } = *request;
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
    /// Before a batch merges.
    pub fn find_missing<'a>(&mut self, batch: &'a Batch) -> Missing<'a> {
        let (evictions, mut missing) = (&self.beside.evictions, Missing::new());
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

    /// After an effect has merged. True if it concerns nothing but eviction.
    #[inline]
    pub fn follow_eviction(&mut self, effect: &Effect<'_>, is_own: bool) -> bool {
        let (evictions, db) = (&mut self.beside.evictions, effect.key.db);
        evictions.note(effect);
        match effect.change {
            PREPARE if is_own => evictions.phase = evictions.phase.max(Phase::Preparing),
            // The batch may be merging into the dataset of another site.
            EVICT
                if is_own
                    && evictions.phase >= Phase::Ready
                    && is_in(self.data, self.beside.slots, effect.key) =>
            {
                self.evict(effect.key)
            }
            // Values that outlast a flush are put back from their versions.
            Change::Flush if db != DEFINITIONS_DB && evictions.phase == Phase::HasEvicted => {
                let names = self.data.keyspace.db(db).iter().map(|entry| entry.key().to_vec());
                let is_part = |name: &Vec<u8>| {
                    evictions.may_have_evicted(Key { db, name })
                        && is_in(self.data, self.beside.slots, Key { db, name })
                };
                let mut parts: Vec<_> = names.filter(is_part).collect();
                parts.sort_unstable();
                parts.iter().for_each(|name| self.evict(Key { db, name }));
            }
            _ => {}
        }
        matches!(effect.change, PREPARE | EVICT)
    }

    /// After a batch has merged: evicts the keys of which this site may have a part only.
    pub fn evict_incomplete(&mut self, missing: Missing<'_>, batch: &Batch, state: &State) {
        if self.beside.evictions.phase == Phase::Preparing {
            self.beside.evictions.read_log(&state.ledger);
        }
        for ((db, name), is_new) in missing {
            let key = Key { db, name };
            self.beside.evictions.merging.remove(&id(key));
            if !is_new || state.versions.values(key).iter().any(|(.., value)| value.version != batch.version)
            {
                self.evict(key);
            }
        }
    }
}

pub(crate) fn is_cache(data: &Dataset) -> bool {
    data.config.maxmemory_bytes > 0 && data.config.maxmemory_policy != EvictionPolicy::NoEviction
}
