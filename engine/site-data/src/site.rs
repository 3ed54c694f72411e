//! The state that a dataset keeps beside its keys because it belongs to a site.
//!
//! A [`Site`] has one [`SiteRange`] for each range of slots. The replicated part of a range is [`Shared`]:
//! records change it, so the primary, its replicas and the append-only file agree on it. The rest belongs to
//! this process.

use std::collections::BTreeMap;

use squall_dataset::Dataset;
use squall_dataset::error::READONLY;
use squall_site::{
    Change, Effect, Key, Ledger, Provenance, SlotRange, State, Version, VersionVector, Writer,
    version_share_bytes,
};
use squall_store::Slot;

use crate::checkpoints;
use crate::copy::IncomingCopy;
use crate::definitions::Definitions;
use crate::eviction::{Evictions, begins_anew};
use crate::list_ids::ListIds;
use crate::losses::Losses;
use crate::pacing::UnstableExpiries;

/// The approximate number of bytes of replaced state that one slice frees.
const FREED_BYTES: usize = 256 << 10;

/// State that is freed by iterating over it. The size of an item tells roughly how much work it has been.
pub(crate) type Garbage = Box<dyn Iterator<Item = Vec<u8>> + Send + Sync>;

/// All that one server keeps for replication between sites.
#[derive(Default)]
pub struct Site {
    /// The ranges, in the order of their slots. A server outside a cluster has one range with all slots.
    pub ranges: Vec<SiteRange>,
    /// The index of the range that effects are written to. A command has keys of one range, or concerns each
    /// in turn.
    pub(crate) selected: usize,
    /// Whether the command whose effects are being written puts only what is missing, as SET NX does.
    pub(crate) only_creates: bool,
    /// Channels and messages that the node has not sent to the other sites yet.
    pub published: Vec<(Vec<u8>, Vec<u8>)>,
    /// The bytes sent for values that are replicated whole (last writer wins) although only a part has
    /// changed.
    pub whole_bytes: u64,
    /// How often the dataset of another site has replaced one that this site had.
    pub copies: u64,
    pub losses: Losses,
    /// Where the dataset has come from. The node sets it.
    pub provenance: Provenance,
    /// A time that the clocks of all other sites had reached when they sent what is here.
    pub(crate) expiry_horizon_ms: u64,
    /// Whether a client has flushed a database, and the node has not told the cluster yet.
    pub has_flushed: bool,
    /// The names of the libraries of functions that sites have changed, until the server has put them in
    /// force.
    pub changed_libraries: Vec<Vec<u8>>,
    /// The database, key and name of each member whose score is minus zero here, but has been sent as zero.
    pub(crate) minus_zeros: Vec<(usize, Vec<u8>, Vec<u8>)>,
    /// Replaced state, which is freed piece by piece so that dropping it does not stall clients.
    pub(crate) garbage: Vec<Garbage>,
}

/// A dataset together with its site. Most operations of this crate need both.
pub struct SiteData<'a> {
    pub data: &'a mut Dataset,
    pub site: &'a mut Site,
}

/// A range of slots. It merges with the same range of the other sites, independently of all other ranges.
pub struct SiteRange {
    pub slots: SlotRange,
    /// The replicated state. `None` until the site has founded a dataset or taken one.
    pub(crate) shared: Option<Shared>,
    pub(crate) copy: IncomingCopy,
    /// This server's identity as an author. The node sets it while the server is the primary of these slots.
    pub(crate) writer: Option<Writer>,
    /// The error for writes. The node sets it while the range must take none, as when the site is outdated.
    pub refusal: Option<String>,
    /// Whether writes have to wait for the other sites. The node sets it to apply backpressure.
    pub holds_writes: bool,
    /// What the node has last got from [`squall_site::Exchange::settled`].
    pub settled: Vec<VersionVector>,
    pub(crate) unstable_expiries: UnstableExpiries,
}

/// The replicated state of a range, which travels with its keys in snapshots, full syncs and slot migrations.
#[derive(Clone)]
pub(crate) struct Shared {
    pub state: State,
    pub beside: BesideKeys,
    /// The name of the site that has this dataset.
    pub home: String,
}

/// The data that merges change, but that has no place in the keyspace.
#[derive(Clone)]
pub(crate) struct BesideKeys {
    /// The slots of the range. Effects on the keys of other slots are ignored.
    pub slots: SlotRange,
    pub lists: ListIds,
    /// Search indexes, aliases and dictionaries, each as the commands that make it.
    pub definitions: Definitions,
    /// The names of the libraries that the record being applied has changed.
    pub changed_libraries: Vec<Vec<u8>>,
    pub evictions: Evictions,
}

impl Shared {
    /// Whether this site has written the batch. A writer that the ledger does not know yet can only be this
    /// server, whose first batch is still open.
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

    /// Keeps the ids of lists and the memory of evictions in step with an effect that this site writes.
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
            settled: Vec::new(),
            unstable_expiries: UnstableExpiries::default(),
        }
    }

    /// Whether this server is the primary of the range.
    pub fn has_writer(&self) -> bool {
        self.writer.is_some()
    }

    pub fn state(&self) -> Option<&State> {
        self.shared.as_ref().map(|shared| &shared.state)
    }

    pub fn ledger(&self) -> Option<&Ledger> {
        self.state().map(|state| &state.ledger)
    }

    /// The memory of this range's versions that counts for a `site-log-max-size` of `limit_bytes`.
    pub fn version_bytes(&self, limit_bytes: u64) -> u64 {
        counted_bytes(self.shared.iter(), limit_bytes).0
    }

    /// Whether a full sync has begun to arrive, and has been neither installed nor discarded.
    pub fn has_copy_parts(&self) -> bool {
        !self.copy.parts.is_empty()
    }

    /// Whether some of the range's keys are those of a received dataset already.
    pub fn is_being_replaced(&self) -> bool {
        self.copy.installed_until.is_some()
    }

    /// Whether the range has a dataset, and the node has no reason to refuse writes.
    #[inline]
    fn is_serving(&self) -> bool {
        self.shared.is_some() && self.refusal.is_none()
    }

    #[inline]
    pub fn may_write(&self) -> bool {
        self.writer.is_some() && self.is_serving()
    }
}

/// Splits the memory of versions into the part that counts for `site-log-max-size`, and the rest, which
/// counts for `maxmemory`.
///
/// Versions that exceed their share of the limit are forced stable, which can lose writes. So only those that
/// the size of the dataset does not bound may exceed it: the versions of edits, of tentative expiries, and of
/// a cache.
fn counted_bytes<'a>(all_shared: impl Iterator<Item = &'a Shared>, limit_bytes: u64) -> (u64, u64) {
    let mut all = 0;
    let mut unbounded = 0;
    for Shared { state, beside, .. } in all_shared {
        let versions = &state.versions;
        let evictions = &beside.evictions;
        all += (versions.memory_bytes() + evictions.memory_bytes()) as u64;
        unbounded += evictions.memory_bytes() as u64;
        // A cache keeps the versions of evicted keys, so its dataset bounds none of its versions.
        unbounded +=
            if evictions.has_evicted() { versions.memory_bytes() } else { versions.edit_bytes() } as u64;
    }
    let counted = all.min(version_share_bytes(limit_bytes)).max(unbounded);
    (counted, all - counted)
}

impl Site {
    /// Creates the site of a dataset, or returns `None` without `site-id`. A node of a cluster begins without
    /// ranges, and gets them with its slots.
    pub fn of(data: &mut Dataset) -> Option<Box<Site>> {
        let site = if data.config.site_id.is_empty() {
            None
        } else {
            let ranges =
                if data.config.cluster_enabled { Vec::new() } else { vec![SiteRange::new(SlotRange::all())] };
            Some(Box::new(Site { ranges, ..Site::default() }))
        };
        observe(data, site.as_deref());
        site
    }

    /// The range that has exactly these slots.
    pub fn range(&self, slots: SlotRange) -> Option<&SiteRange> {
        self.range_with(slots.first).filter(|range| range.slots == slots)
    }

    pub fn range_mut(&mut self, slots: SlotRange) -> Option<&mut SiteRange> {
        let at = self.index_of(slots.first);
        self.ranges.get_mut(at).filter(|range| range.slots == slots)
    }

    /// The range that contains the slot.
    pub fn range_with(&self, slot: Slot) -> Option<&SiteRange> {
        self.ranges.get(self.index_of(slot))
    }

    /// The index of the range that contains the slot. If none does, the index is out of bounds, so that
    /// selecting it yields no author.
    fn index_of(&self, slot: Slot) -> usize {
        let at = self.ranges.partition_point(|range| range.slots.last < slot);
        if self.ranges.get(at).is_some_and(|range| range.slots.contains(slot)) { at } else { usize::MAX }
    }

    /// Adds a range in place of all ranges that it overlaps.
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

    /// The definitions of all ranges. Each range replicates all of them, so ranges differ only for a while.
    /// Until they agree, the first range that has a name decides.
    pub(crate) fn definitions(&self) -> Definitions {
        self.all_shared().rev().flat_map(|shared| shared.beside.definitions.clone()).collect()
    }

    pub(crate) fn shared_of(&self, slots: SlotRange) -> Option<&Shared> {
        self.range(slots)?.shared.as_ref()
    }

    /// Whether the site has a dataset, and all its ranges use at least the second protocol.
    pub fn is_upgraded(&self) -> bool {
        self.all_shared().next().is_some()
            && self.all_shared().all(|shared| shared.state.ledger.is_upgraded())
    }

    /// Whether no request can be refused or held for the site's sake, so that admission may skip those
    /// checks.
    #[inline]
    pub fn serves_all_slots(&self) -> bool {
        matches!(&self.ranges[..], [only] if only.is_serving() && !only.holds_writes && only.slots.is_all())
    }

    /// Whether the selected range, which is that of the running command, takes writes.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.ranges.get(self.selected).is_some_and(SiteRange::may_write)
    }

    pub fn may_write_everywhere(&self) -> bool {
        self.ranges.iter().all(SiteRange::may_write)
    }

    /// The error for a request with keys in `slot`, if it has to be refused. A request without a slot needs
    /// all ranges.
    ///
    /// A range without a dataset refuses reads too, because it would deny keys that exist at the other sites.
    pub fn refusal(&self, slot: Option<Slot>, writes: bool) -> Option<&str> {
        const NO_DATASET: &str = "MASTERDOWN This site has no dataset yet: SITES says why.";
        let ranges = match slot.map(|slot| self.range_with(slot)) {
            Some(None) => return Some(NO_DATASET),
            Some(Some(range)) => std::slice::from_ref(range),
            None => &self.ranges,
        };
        if writes {
            let refusing = ranges.iter().find(|range| !range.may_write())?;
            Some(refusing.refusal.as_deref().unwrap_or(READONLY))
        } else if ranges.iter().any(|range| range.shared.is_none()) {
            Some(NO_DATASET)
        } else {
            None
        }
    }

    /// The memory of all ranges' versions that counts for a `site-log-max-size` of `limit_bytes`.
    pub fn version_bytes(&self, limit_bytes: u64) -> u64 {
        counted_bytes(self.all_shared(), limit_bytes).0
    }

    /// The memory that counts for `maxmemory`: the changed keys, and the versions that do not count for
    /// `site-log-max-size`.
    pub fn memory_bytes(&self, limit_bytes: u64) -> usize {
        let changed: usize = self.all_shared().map(|shared| shared.state.changed.memory_bytes()).sum();
        changed + counted_bytes(self.all_shared(), limit_bytes).1 as usize
    }

    /// Queues replaced state for [`Site::free_step`]. Its encoding for snapshots consumes it piece by piece,
    /// so that encoding also serves to free it.
    pub(crate) fn free_later(&mut self, shared: Option<Shared>) {
        self.garbage.extend(shared.map(|shared| Box::new(shared.into_pieces()) as _));
    }

    /// Whether [`Site::free_step`] has anything to do.
    pub fn has_work(&self) -> bool {
        let has_work = |state: &State| {
            state.versions.is_sweeping()
                || state.discarded.keys_len() > 0
                || !state.versions.discarded.is_empty()
        };
        !self.garbage.is_empty() || self.all_shared().any(|shared| has_work(&shared.state))
    }

    /// Does one slice of cleaning up: drops stable versions, or else frees replaced state. The values of checkpoints
    /// whose expiries have become stable go to the dataset's queue.
    ///
    /// While the dataset frees keys in the same slice, the freeing here waits, so that the slice stays short.
    pub fn free_step(&mut self, data: &mut Dataset) {
        for state in self.ranges.iter_mut().filter_map(|range| Some(&mut range.shared.as_mut()?.state)) {
            if state.discarded.keys_len() > 0 {
                self.garbage.push(Box::new(std::mem::take(&mut state.discarded).into_pieces()));
            }
            let expired = state.versions.discarded.drain(..).filter_map(checkpoints::into_value);
            expired.for_each(|value| data.free_later(value.into()));
            if state.versions.is_sweeping() {
                return state.versions.sweep();
            }
        }
        if data.has_lazy_free_work() {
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
    /// Makes this server the primary of a range, or with `None` ends that.
    pub fn set_writer(&mut self, slots: SlotRange, writer: Option<Writer>) {
        if let Some(range) = self.site.range_mut(slots) {
            range.writer = writer;
            range.unstable_expiries = UnstableExpiries::default();
            // The contests that an earlier primary has left open must not be resolved now. That primary may
            // have reported their batches, so other sites may have dropped the versions that a resolution
            // refers to. Where that cannot be, the new primary finds them again by `reopen_contests`.
            if let Some(shared) = &mut range.shared {
                shared.state.versions.forget_contests();
            }
        }
        observe(self.data, Some(self.site));
    }

    /// Directs the following effects to the range of `slot`, or without a slot to the first range.
    #[inline]
    pub(crate) fn select_range(&mut self, slot: Option<Slot>) {
        self.site.selected = slot.map_or(0, |slot| self.site.index_of(slot));
    }

    /// Selects the range of a key, and returns whether that range takes writes.
    pub(crate) fn select_range_of(&mut self, key: Key<'_>) -> bool {
        self.select_range(site_slot(self.data, key.db, key.name));
        self.site.may_write()
    }

    /// Runs `act` with each range selected in turn, for a write that concerns all slots, such as a flush. The
    /// first range is selected afterwards.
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

/// Whether the key belongs to these slots. A definition belongs to every range.
#[inline]
pub(crate) fn is_in(data: &Dataset, slots: SlotRange, key: Key<'_>) -> bool {
    slots.is_all()
        || key.db >= data.keyspace.databases()
        || slots.contains(data.slot_of_key(key.db, key.name))
}

/// Tells the dataset's observer to keep the changes of the slots whose primary this server is. The caller has
/// to repeat this whenever the site or its writers have changed.
pub(crate) fn observe(data: &mut Dataset, site: Option<&Site>) {
    let observer = &mut data.observer;
    observer.consumed_slots.clear();
    for range in site.map_or(&[][..], |site| &site.ranges).iter().filter(|range| range.has_writer()) {
        observer.consumed_slots.push(range.slots.first..=range.slots.last);
    }
    data.is_shared = site.is_some();
    observer.keeps_changes = !observer.consumed_slots.is_empty();
    if site.is_none() {
        observer.changes = Vec::new();
        observer.consumer_bytes = 0;
    }
}
