//! What a dataset keeps because it belongs to a site.

use std::collections::BTreeMap;

use squall_dataset::Dataset;
use squall_dataset::error::READONLY;
use squall_site::{Change, Effect, Key, Ledger, SlotRange, State, Version, Writer, version_share_bytes};
use squall_store::{LazyFreeQueue, Slot};

use crate::checkpoints;
use crate::copy::IncomingCopy;
use crate::definitions::Definitions;
use crate::eviction::{Evictions, begins_anew};
use crate::list_ids::ListIds;
use crate::losses::Losses;
use crate::pacing::UnstableExpiries;

/// About what is freed of a replaced dataset in one slice.
const FREED_BYTES: usize = 256 << 10;
/// The same for expired values, in entries.
const FREED_ENTRIES: usize = 4_096;

#[derive(Default)]
pub struct Site {
    /// In the order of their slots. A server that is no node of a cluster has one, with all slots.
    pub ranges: Vec<SiteRange>,
    /// The index of the range that effects are written to. A command has keys of one range, or concerns each in turn.
    pub(crate) selected: usize,
    /// The command whose effects are being written puts only what is missing, as SET NX does.
    pub(crate) only_creates: bool,
    /// Channels and messages that the node has not sent to the other sites yet.
    pub published: Vec<(Vec<u8>, Vec<u8>)>,
    /// How much was sent of values that are replicated whole (last writer wins) when a part of them changes.
    pub whole_bytes: u64,
    /// How often the dataset of another site has replaced one that this site had.
    pub copies: u64,
    pub losses: Losses,
    /// A time that the clocks of all other sites had reached when they sent what is here.
    pub(crate) expiry_horizon_ms: u64,
    /// A client has flushed a database, and the node has not told the cluster yet.
    pub has_flushed: bool,
    /// Libraries of functions that sites have changed, until the server has put them in force.
    pub changed_libraries: Vec<Vec<u8>>,
    /// Database, key and name of members whose score is minus zero here, and has been sent as zero.
    pub(crate) minus_zeros: Vec<(usize, Vec<u8>, Vec<u8>)>,
    /// What has been replaced. It is freed piece by piece.
    garbage: Vec<Box<dyn Iterator<Item = Vec<u8>> + Send + Sync>>,
    expired_values: LazyFreeQueue,
}

/// A dataset together with its site.
pub struct SiteData<'a> {
    pub data: &'a mut Dataset,
    pub site: &'a mut Site,
}

/// Slots that merge with the same slots of the other sites, apart from all others.
pub struct SiteRange {
    pub slots: SlotRange,
    /// `None` until the site has founded a dataset or taken one.
    pub(crate) shared: Option<Shared>,
    pub(crate) copy: IncomingCopy,
    /// Set by the node while this server is the primary of these slots.
    pub(crate) writer: Option<Writer>,
    /// Set by the node: the error for writes, while the range must take none.
    pub refusal: Option<String>,
    /// Set by the node: writes wait for the other sites.
    pub holds_writes: bool,
    pub(crate) unstable_expiries: UnstableExpiries,
}

/// What is the same at all sites that have the same batches.
#[derive(Clone)]
pub(crate) struct Shared {
    pub state: State,
    pub beside: BesideKeys,
    /// The site that has this dataset.
    pub home: String,
}

/// What merges and is not in the keyspace.
#[derive(Clone)]
pub(crate) struct BesideKeys {
    /// The keys that it is about.
    pub slots: SlotRange,
    pub lists: ListIds,
    /// Search indexes, aliases and dictionaries, each as the commands that make it.
    pub definitions: Definitions,
    /// The libraries among them that the record being applied has changed.
    pub changed_libraries: Vec<Vec<u8>>,
    pub evictions: Evictions,
}

impl Shared {
    /// Whether this site has written the batch, which may still be open.
    pub fn is_home_of(&self, batch: Version) -> bool {
        self.state.ledger.site_of(batch.writer).is_none_or(|site| site == self.home)
    }
}

impl BesideKeys {
    pub fn new(slots: SlotRange, seed: u64) -> BesideKeys {
        BesideKeys {
            slots,
            lists: ListIds::new(seed),
            definitions: BTreeMap::new(),
            changed_libraries: Vec::new(),
            evictions: Evictions::default(),
        }
    }

    /// Follows an effect of this site.
    #[inline]
    pub fn note(&mut self, effect: &Effect<'_>) {
        if begins_anew(effect.change) {
            self.lists.forget(effect.key);
        } else if effect.change == Change::Flush {
            self.lists.flush(effect.key.db);
        }
        self.evictions.note(effect);
    }
}

impl SiteRange {
    pub fn new(slots: SlotRange) -> SiteRange {
        SiteRange {
            slots,
            shared: None,
            copy: IncomingCopy::default(),
            writer: None,
            refusal: None,
            holds_writes: false,
            unstable_expiries: UnstableExpiries::default(),
        }
    }

    pub fn has_writer(&self) -> bool {
        self.writer.is_some()
    }

    pub fn state(&self) -> Option<&State> {
        self.shared.as_ref().map(|shared| &shared.state)
    }

    pub fn ledger(&self) -> Option<&Ledger> {
        self.state().map(|state| &state.ledger)
    }

    /// What counts for a `site-log-max-size` of `limit_bytes` beside the log.
    pub fn version_bytes(&self, limit_bytes: u64) -> u64 {
        counted_bytes(self.shared.iter(), limit_bytes).0
    }

    pub fn has_copy_parts(&self) -> bool {
        !self.copy.parts.is_empty()
    }

    /// Whether some of its keys are those of a received dataset already.
    pub fn is_being_replaced(&self) -> bool {
        self.copy.installed_until.is_some()
    }

    /// Whether it has a dataset, and is not outdated.
    #[inline]
    fn is_serving(&self) -> bool {
        self.shared.is_some() && self.refusal.is_none()
    }

    #[inline]
    pub fn may_write(&self) -> bool {
        self.writer.is_some() && self.is_serving()
    }
}

/// The part of the versions that counts for `site-log-max-size`, and the rest. Dropping versions can lose writes, so only
/// those that the dataset does not bound may go beyond their share of the limit, which forces them stable: those of edits,
/// of tentative expiries, and of a cache.
fn counted_bytes<'a>(all_shared: impl Iterator<Item = &'a Shared>, limit_bytes: u64) -> (u64, u64) {
    let (mut all, mut unbounded) = (0, 0);
    for Shared { state, beside, .. } in all_shared {
        let (versions, evictions) = (&state.versions, &beside.evictions);
        all += (versions.memory_bytes() + evictions.memory_bytes()) as u64;
        unbounded += evictions.memory_bytes() as u64;
        unbounded +=
            if evictions.has_evicted() { versions.memory_bytes() } else { versions.edit_bytes() } as u64;
    }
    let counted = all.min(version_share_bytes(limit_bytes)).max(unbounded);
    (counted, all - counted)
}

impl Site {
    /// `None` without `site-id`. A node of a cluster gets ranges with its slots.
    pub fn of(data: &mut Dataset) -> Option<Box<Site>> {
        let ranges = Vec::from_iter((!data.config.cluster_enabled).then(|| SiteRange::new(SlotRange::all())));
        let site = (!data.config.site_id.is_empty()).then(|| Box::new(Site { ranges, ..Site::default() }));
        observe(data, site.as_deref());
        site
    }

    pub fn range(&self, slots: SlotRange) -> Option<&SiteRange> {
        self.range_with(slots.first).filter(|range| range.slots == slots)
    }

    pub fn range_mut(&mut self, slots: SlotRange) -> Option<&mut SiteRange> {
        let at = self.index_of(slots.first);
        self.ranges.get_mut(at).filter(|range| range.slots == slots)
    }

    pub fn range_with(&self, slot: Slot) -> Option<&SiteRange> {
        self.ranges.get(self.index_of(slot))
    }

    /// Beyond the last range if none has the slot.
    fn index_of(&self, slot: Slot) -> usize {
        let at = self.ranges.partition_point(|range| range.slots.last < slot);
        if self.ranges.get(at).is_some_and(|range| range.slots.contains(slot)) { at } else { usize::MAX }
    }

    /// Takes the place of all ranges that it overlaps.
    pub fn insert(&mut self, range: SiteRange) {
        let replaced: Vec<SiteRange> =
            self.ranges.extract_if(.., |it| it.slots.overlaps(range.slots)).collect();
        replaced.into_iter().for_each(|it| self.free_later(it.shared));
        let at = self.ranges.partition_point(|other| other.slots < range.slots);
        self.ranges.insert(at, range);
    }

    pub(crate) fn all_shared(&self) -> impl DoubleEndedIterator<Item = &Shared> {
        self.ranges.iter().filter_map(|range| range.shared.as_ref())
    }

    /// The definitions of all ranges. Each range brings the same, sooner or later.
    pub(crate) fn definitions(&self) -> Definitions {
        self.all_shared().rev().flat_map(|shared| shared.beside.definitions.clone()).collect()
    }

    pub(crate) fn shared_of(&self, slots: SlotRange) -> Option<&Shared> {
        self.range(slots)?.shared.as_ref()
    }

    /// Whether it has a dataset, and every site reads what the first release of sites did not have.
    pub fn is_upgraded(&self) -> bool {
        self.all_shared().next().is_some()
            && self.all_shared().all(|shared| shared.state.ledger.is_upgraded())
    }

    /// Whether no request can be refused or held for the site's sake.
    #[inline]
    pub fn serves_all_slots(&self) -> bool {
        matches!(&self.ranges[..], [only] if only.is_serving() && !only.holds_writes && only.slots.is_all())
    }

    /// Whether the running command may write.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.ranges.get(self.selected).is_some_and(SiteRange::may_write)
    }

    pub fn may_write_everywhere(&self) -> bool {
        self.ranges.iter().all(SiteRange::may_write)
    }

    /// The error for a request with keys in this slot, or without keys. Without a dataset reads are refused, too: they would
    /// deny keys that exist.
    pub fn refusal(&self, slot: Option<Slot>, writes: bool) -> Option<&str> {
        const NO_DATASET: &str = "MASTERDOWN This site has no dataset yet: SITES says why.";
        let ranges = match slot.map(|slot| self.range_with(slot)) {
            Some(None) => return Some(NO_DATASET),
            Some(Some(range)) => std::slice::from_ref(range),
            None => &self.ranges,
        };
        ranges.iter().find_map(|range| match writes {
            true => (!range.may_write()).then(|| range.refusal.as_deref().unwrap_or(READONLY)),
            false => range.shared.is_none().then_some(NO_DATASET),
        })
    }

    /// What counts for a `site-log-max-size` of `limit_bytes` beside the logs.
    pub fn version_bytes(&self, limit_bytes: u64) -> u64 {
        counted_bytes(self.all_shared(), limit_bytes).0
    }

    /// What counts for `maxmemory`: the changed keys, and the other versions.
    pub fn memory_bytes(&self, limit_bytes: u64) -> usize {
        let changed: usize = self.all_shared().map(|shared| shared.state.changed.memory_bytes()).sum();
        changed + counted_bytes(self.all_shared(), limit_bytes).1 as usize
    }

    pub(crate) fn free_later(&mut self, shared: Option<Shared>) {
        self.garbage.extend(shared.map(|shared| Box::new(shared.into_pieces()) as _));
    }

    pub fn has_work(&self) -> bool {
        let has_work = |state: &State| {
            state.versions.is_sweeping()
                || state.discarded.keys_len() > 0
                || !state.versions.discarded.is_empty()
        };
        !self.garbage.is_empty()
            || !self.expired_values.is_empty()
            || self.all_shared().any(|shared| has_work(&shared.state))
    }

    /// Drops some versions that are stable, or frees some of a replaced dataset. That waits while keys are freed.
    pub fn free_step(&mut self, frees_keys: bool) {
        for state in self.ranges.iter_mut().filter_map(|range| Some(&mut range.shared.as_mut()?.state)) {
            if state.discarded.keys_len() > 0 {
                self.garbage.push(Box::new(std::mem::take(&mut state.discarded).into_pieces()));
            }
            let expired = state.versions.discarded.drain(..).filter_map(checkpoints::into_value);
            expired.for_each(|value| self.expired_values.push(value));
            if state.versions.is_sweeping() {
                return state.versions.sweep();
            }
        }
        if frees_keys || !self.expired_values.free_step(FREED_ENTRIES) {
            return;
        }
        let mut freed = 0;
        self.garbage.pop_if(|pieces| {
            pieces.all(|piece| {
                freed += piece.len() + size_of::<Vec<u8>>();
                freed < FREED_BYTES
            })
        });
    }
}

impl SiteData<'_> {
    /// `None` when this server is no longer the primary of the range.
    pub fn set_writer(&mut self, slots: SlotRange, writer: Option<Writer>) {
        if let Some(range) = self.site.range_mut(slots) {
            range.writer = writer;
            range.unstable_expiries = UnstableExpiries::default();
            // What an earlier primary has left open may have been reported, so other sites may have dropped its versions.
            if let Some(shared) = &mut range.shared {
                shared.state.versions.forget_contests();
            }
        }
        observe(self.data, Some(self.site));
    }

    /// Effects go to the range of this slot from now on. Without one, to the first.
    #[inline]
    pub(crate) fn select_range(&mut self, slot: Option<Slot>) {
        self.site.selected = slot.map_or(0, |slot| self.site.index_of(slot));
    }

    /// Selects the range of a key. False unless it takes writes.
    pub(crate) fn select_range_of(&mut self, key: Key<'_>) -> bool {
        self.select_range(site_slot(self.data, key.db, key.name));
        self.site.may_write()
    }

    /// For what concerns all slots.
    pub(crate) fn in_each_range(&mut self, mut act: impl FnMut(&mut Self)) {
        for at in (0..self.site.ranges.len()).rev() {
            self.site.selected = at;
            act(self);
        }
    }
}

/// The slot that decides the range of a key. `None` outside a cluster.
#[inline]
pub fn site_slot(data: &Dataset, db: usize, name: &[u8]) -> Option<Slot> {
    data.config.cluster_enabled.then(|| data.slot_of_key(db, name))
}

/// Whether the key is in these slots. Definitions are in all.
#[inline]
pub(crate) fn is_in(data: &Dataset, slots: SlotRange, key: Key<'_>) -> bool {
    slots.is_all()
        || key.db >= data.keyspace.databases()
        || slots.contains(data.slot_of_key(key.db, key.name))
}

/// Asks the observer for the changes that are this server's writes. Called whenever the site or its writers have changed.
pub(crate) fn observe(data: &mut Dataset, site: Option<&Site>) {
    let observer = &mut data.observer;
    observer.consumed_slots.clear();
    for range in site.map_or(&[][..], |site| &site.ranges).iter().filter(|range| range.has_writer()) {
        observer.consumed_slots.push(range.slots.first..=range.slots.last);
    }
    (data.is_shared, observer.keeps_changes) = (site.is_some(), !observer.consumed_slots.is_empty());
    if site.is_none() {
        (observer.changes, observer.consumer_bytes) = (Vec::new(), 0);
    }
}
