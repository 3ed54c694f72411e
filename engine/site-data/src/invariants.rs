//! Checks strong convergence key by key: a value follows from the batches that have written its key, whatever
//! their order.
//!
//! Tests and the simulator run the checks at each primary after each turn. A primary notes which batches
//! write which keys, reads those keys, and compares them with what the other primaries have read after the
//! same writes. So a divergence is found soon after it arises, even if a later write would have covered it
//! up.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use squall_clock::UnixMs;
use squall_dataset::Dataset;
use squall_site::{Batch, Change, Effect, Key, Ledger, SlotRange, VersionVector};
use squall_store::{Entry, Set};

use crate::check::digest;
use crate::definitions::DEFINITIONS_DB;
use crate::elements::expiry_of;
use crate::eviction::{EVICT, id};
use crate::site::{Shared, Site, is_in};

/// A history with more keys begins anew, which bounds its memory.
const KEYS_MAX: usize = 4_096;
/// The bytes of values that an average turn reads, which bounds the cost of the checks.
const TURN_BYTES: usize = 32;
/// The bytes that may be read ahead of that average. Larger values are not read at all.
const BURST_BYTES: usize = 64 << 10;

/// The histories of all writers in one test or simulation, through which they compare their keys.
#[derive(Clone, Default)]
pub struct Histories {
    writers: Rc<RefCell<Vec<Weak<RefCell<History>>>>>,
    evicted_keys: Rc<RefCell<Vec<Vec<u8>>>>,
}

impl Histories {
    /// The names of the keys whose evictions have appeared in the log of a writer since the last call.
    pub fn take_evicted_keys(&self) -> Vec<Vec<u8>> {
        self.evicted_keys.take()
    }
}

/// What the checks remember of the keys of one writer.
pub struct ObservedKeys {
    own: Rc<RefCell<History>>,
    all: Histories,
    /// The bytes that have been read ahead of the average.
    debt_bytes: usize,
    /// The id of the key that was last read again.
    cursor: u64,
    /// The rule that was in force at the previous check.
    expiry: ExpiryRule,
    /// The batches that have been searched for evictions.
    searched: VersionVector,
}

/// The keys that the batches after `base` and up to `seen` have written, as one writer has observed them.
#[derive(Default)]
struct History {
    /// The origin and the slots of the dataset. Only histories of the same dataset are comparable.
    dataset: Option<(u64, SlotRange)>,
    base: VersionVector,
    seen: VersionVector,
    stable: VersionVector,
    keys: BTreeMap<u64, WrittenKey>,
    /// The ids of the keys that wait to be read.
    unread: VecDeque<u64>,
}

#[derive(Default)]
struct WrittenKey {
    db: usize,
    name: Vec<u8>,
    /// The last batch of each writer that has written the key.
    writes: VersionVector,
    is_unread: bool,
    /// What the key showed. `None` unless it has been read since its last write.
    shown: Option<Shown>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Shown {
    /// The digest of the key, or `None` if it is missing.
    digest: Option<u64>,
    expires: Option<u64>,
}

/// Which expired keys a site may delete: those up to the horizon, and later ones for their memory or their
/// name.
#[derive(Clone, Copy, Default)]
struct ExpiryRule {
    horizon_ms: u64,
    for_memory: bool,
}

impl ExpiryRule {
    fn of(data: &Dataset, site: &Site) -> ExpiryRule {
        ExpiryRule { horizon_ms: site.expiry_horizon_ms, for_memory: data.config.maxmemory_bytes > 0 }
    }

    fn allows(&self, expires: u64, is_renewed: bool) -> bool {
        expires <= self.horizon_ms || self.for_memory || is_renewed
    }
}

impl ObservedKeys {
    /// Adds a writer to `all`. Its keys are compared with those of the others until the result is dropped.
    pub fn among(all: &Histories) -> ObservedKeys {
        let own = Rc::default();
        let mut histories = all.writers.borrow_mut();
        histories.retain(|history| history.strong_count() > 0);
        histories.push(Rc::downgrade(&own));
        ObservedKeys {
            own,
            all: all.clone(),
            debt_bytes: 0,
            cursor: 0,
            expiry: ExpiryRule::default(),
            searched: VersionVector::default(),
        }
    }

    /// Collects the names of evicted keys from the log. A site keeps no list of them, but a checker must tell
    /// them from lost keys.
    fn note_evictions(&mut self, Shared { state, beside, .. }: &Shared) {
        let ledger = &state.ledger;
        if !beside.evictions.is_anywhere() || self.searched.covers(&ledger.seen) {
            return;
        }
        self.searched.unite(&ledger.dropped);
        let mut evicted_keys = self.all.evicted_keys.borrow_mut();
        for batch in ledger.batches_beyond(&self.searched).into_iter().flatten() {
            let evictions = batch.effects().filter(|effect| effect.change == EVICT);
            evicted_keys.extend(evictions.map(|effect| effect.key.name.to_vec()));
        }
        self.searched.unite(&ledger.seen);
    }

    /// Checks the invariants after a turn. The error states the invariant that is violated.
    ///
    /// With `rereads`, one key is read again although no batch has written it, which finds changes that have
    /// bypassed the log.
    pub fn check(
        &mut self,
        data: &Dataset,
        site: &Site,
        slots: SlotRange,
        rereads: bool,
    ) -> Result<(), &'static str> {
        if let Some(shared) = site.range(slots).and_then(|range| range.shared.as_ref()) {
            self.note_evictions(shared);
        }
        let Some(range) = site.range(slots).filter(|range| !range.is_being_replaced()) else { return Ok(()) };
        // While a batch is open or changes are unsent, the keys are ahead of the log and cannot be compared.
        let is_sealed = |it: &&Shared| it.state.open_bytes() == 0 && data.observer.changes.is_empty();
        let Some(shared) = range.shared.as_ref().filter(is_sealed) else { return Ok(()) };
        let ledger = &shared.state.ledger;
        let own = &mut *self.own.borrow_mut();
        // The turn may have changed the rule, so an expiry has to satisfy only the old or the new one.
        let rules = [std::mem::replace(&mut self.expiry, ExpiryRule::of(data, site)), self.expiry];
        if own.dataset != Some((ledger.origin, slots)) {
            *own = History::after(ledger, slots);
        } else if own.seen != ledger.seen {
            let before = std::mem::replace(&mut own.seen, ledger.seen.clone());
            let mut is_complete = before.covers(&ledger.dropped);
            for batch in ledger.batches_beyond(&before).into_iter().flatten() {
                let rules = (range.writer == Some(batch.version.writer)).then_some(&rules);
                is_complete = is_complete && own.note(&batch, rules)?;
            }
            own.stable.unite(&ledger.stable);
            // Some writes are unknown, so nothing that was read before can be trusted.
            if !is_complete {
                *own = History::after(ledger, slots);
            }
        }
        self.debt_bytes = self.debt_bytes.saturating_sub(TURN_BYTES);
        if rereads && own.unread.is_empty() {
            let next = own.keys.range(self.cursor.wrapping_add(1)..).chain(&own.keys).next();
            own.unread.extend(next.map(|(id, _)| *id).inspect(|id| self.cursor = *id));
        }
        while self.debt_bytes < BURST_BYTES
            && let Some(id) = own.unread.pop_front()
        {
            self.debt_bytes += own.keys.get_mut(&id).expect("it was written").read(data, shared)?;
            let all = self.all.writers.borrow();
            let mut others = all.iter().filter_map(Weak::upgrade).filter(|it| !Rc::ptr_eq(it, &self.own));
            if others.any(|other| own.contradicts(&other.borrow(), id)) {
                return Err("sites that have the same writes of a key show the same value");
            }
        }
        Ok(())
    }
}

impl History {
    /// An empty history that begins with what the ledger has now.
    fn after(Ledger { origin, seen, stable, .. }: &Ledger, slots: SlotRange) -> History {
        History {
            dataset: Some((*origin, slots)),
            base: seen.clone(),
            seen: seen.clone(),
            stable: stable.clone(),
            ..History::default()
        }
    }

    /// Notes the keys that a batch writes. Returns false if they cannot be listed, as for a flush. A batch of
    /// this writer comes with the `rules` that its expiries have to satisfy.
    fn note(&mut self, batch: &Batch, rules: Option<&[ExpiryRule; 2]>) -> Result<bool, &'static str> {
        let mut effects = batch.effects();
        while let Some(Effect { key, change }) = effects.next() {
            if key.db == DEFINITIONS_DB || matches!(change, Change::WithinSite(_)) {
                continue;
            }
            if change == Change::Flush || self.keys.len() > KEYS_MAX {
                return Ok(false);
            }
            let id = id(key);
            let first = || WrittenKey { db: key.db, name: key.name.to_vec(), ..WrittenKey::default() };
            let written = self.keys.entry(id).or_insert_with(first);
            written.writes.raise(batch.version.writer, batch.version.number);
            if !std::mem::replace(&mut written.is_unread, true) {
                self.unread.push_back(id);
            }
            let expires = written.shown.take().and_then(|shown| shown.expires);
            if change.is_expiry()
                && let Some(expires) = expires
                && let Some(rules) = rules
            {
                // An expiry that makes way for a write is followed at once by an effect on the same key.
                let is_renewed = effects.clone().next().is_some_and(|next| next.key == key);
                if !rules.iter().any(|rule| rule.allows(expires, is_renewed)) {
                    return Err("an expired key stays while another site may have prolonged it");
                }
            }
        }
        Ok(true)
    }

    /// Whether two writers have read different values of a key after the same writes.
    fn contradicts(&self, other: &History, id: u64) -> bool {
        let shown = |history: &History| history.keys.get(&id)?.shown;
        self.dataset == other.dataset
            && shown(self).zip(shown(other)).is_some_and(|(here, there)| here != there)
            && self.has_writes_of(other, id)
            && other.has_writes_of(self, id)
    }

    /// Whether this writer has every batch that may have written the key at `other`.
    ///
    /// The batches that are stable there count too. A site that lacks some of them may have its own batches
    /// in another form than the sites that got them rebased.
    fn has_writes_of(&self, other: &History, id: u64) -> bool {
        [&other.keys[&id].writes, &other.base, &other.stable].into_iter().all(|it| self.seen.covers(it))
    }
}

impl WrittenKey {
    /// Reads the key, and checks the invariants that concern one site alone. Returns how many bytes it has
    /// read.
    fn read(&mut self, data: &Dataset, Shared { state, beside, .. }: &Shared) -> Result<usize, &'static str> {
        let key = Key { db: self.db, name: &self.name };
        self.is_unread = false;
        if !is_in(data, beside.slots, key) {
            return if state.versions.has(key) { Err("a range merges only its own keys") } else { Ok(0) };
        }
        let entry = data.keyspace.db(key.db).lookup(key.name);
        let bytes = entry.map_or(0, Entry::memory_bytes);
        // The times of a restored set's members stay at its site.
        let has_own_times =
            entry.and_then(Entry::collection::<Set>).is_some_and(|set| set.expired_len(UnixMs(u64::MAX)) > 0);
        // A key that a cache may have evicted differs between sites by design, and so does such a set.
        if bytes > BURST_BYTES || has_own_times || entry.is_none() && beside.evictions.has_evicted() {
            return Ok(0);
        }
        state.versions.check_invariants(key)?;
        let shown =
            Shown { digest: entry.map(|entry| digest(key.db, entry)), expires: entry.and_then(expiry_of) };
        match self.shown.replace(shown) {
            Some(before) if before != shown => Err("a key changes only by a batch that writes it"),
            _ => Ok(bytes),
        }
    }
}
