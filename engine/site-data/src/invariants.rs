//! Strong convergence, key by key: a value follows from the batches that have written its key, whatever their order.
//! Tests and the simulator check it at each primary, for the keys that it has seen written.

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

/// A history with more keys begins anew.
const KEYS_MAX: usize = 4_096;
/// So much of the values is read in an average turn.
const TURN_BYTES: usize = 32;
/// So much may be read ahead of that. Larger values are not read.
const BURST_BYTES: usize = 64 << 10;

/// The histories of all writers of a world.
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
    /// What has been read ahead.
    debt_bytes: usize,
    /// The id of the key that was last read again.
    cursor: u64,
    expiry: ExpiryRule,
    /// The batches that have been searched for evictions.
    searched: VersionVector,
}

/// Which keys the batches after `base` have written, up to `seen`.
#[derive(Default)]
struct History {
    /// The origin and the slots.
    dataset: Option<(u64, SlotRange)>,
    base: VersionVector,
    seen: VersionVector,
    stable: VersionVector,
    keys: BTreeMap<u64, WrittenKey>,
    unread: VecDeque<u64>,
}

#[derive(Default)]
struct WrittenKey {
    db: usize,
    name: Vec<u8>,
    /// The last batch of each writer that has written it.
    writes: VersionVector,
    is_unread: bool,
    /// `None` unless it has been read since those.
    shown: Option<Shown>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Shown {
    /// `None` if the key is missing.
    digest: Option<u64>,
    expires: Option<u64>,
}

/// Which expired keys a site may delete: those up to the horizon, and later ones for their memory or their name.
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
    /// It is compared with the others until it is dropped.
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

    /// A site keeps no list of the keys that it has evicted, but a checker must tell them from lost ones. So their names
    /// are taken from the log.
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

    /// To call after each turn. With `rereads`, one key is read although no batch has written it. The error states the
    /// invariant that is violated.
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
        // Otherwise the keys are ahead of the log.
        let is_sealed = |it: &&Shared| it.state.open_bytes() == 0 && data.observer.changes.is_empty();
        let Some(shared) = range.shared.as_ref().filter(is_sealed) else { return Ok(()) };
        let (ledger, own) = (&shared.state.ledger, &mut *self.own.borrow_mut());
        // The turn may have changed the rule.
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
    fn after(Ledger { origin, seen, stable, .. }: &Ledger, slots: SlotRange) -> History {
        let (base, seen, stable) = (seen.clone(), seen.clone(), stable.clone());
        History { dataset: Some((*origin, slots)), base, seen, stable, ..History::default() }
    }

    /// False if the keys of the batch cannot be listed. A batch of this writer comes with `rules`.
    fn note(&mut self, batch: &Batch, rules: Option<&[ExpiryRule; 2]>) -> Result<bool, &'static str> {
        let mut effects = batch.effects();
        while let Some(Effect { key, change }) = effects.next() {
            if key.db == DEFINITIONS_DB || matches!(change, Change::WithinSite(_)) {
                continue;
            }
            if change == Change::Flush || self.keys.len() > KEYS_MAX {
                return Ok(false);
            }
            let (id, first) =
                (id(key), || WrittenKey { db: key.db, name: key.name.to_vec(), ..WrittenKey::default() });
            let written = self.keys.entry(id).or_insert_with(first);
            written.writes.raise(batch.version.writer, batch.version.number);
            if !std::mem::replace(&mut written.is_unread, true) {
                self.unread.push_back(id);
            }
            let expires = written.shown.take().and_then(|shown| shown.expires);
            if let (true, Some(expires), Some(rules)) = (change.is_expiry(), expires, rules) {
                let is_renewed = effects.clone().next().is_some_and(|next| next.key == key);
                if !rules.iter().any(|rule| rule.allows(expires, is_renewed)) {
                    return Err("an expired key stays while another site may have prolonged it");
                }
            }
        }
        Ok(true)
    }

    fn contradicts(&self, other: &History, id: u64) -> bool {
        let shown = |history: &History| history.keys.get(&id)?.shown;
        self.dataset == other.dataset
            && shown(self).zip(shown(other)).is_some_and(|(here, there)| here != there)
            && self.has_writes_of(other, id)
            && other.has_writes_of(self, id)
    }

    /// A site that lacks stable batches may have its own in another form than the sites that got them rebased.
    fn has_writes_of(&self, other: &History, id: u64) -> bool {
        [&other.keys[&id].writes, &other.base, &other.stable].into_iter().all(|it| self.seen.covers(it))
    }
}

impl WrittenKey {
    /// Returns how many bytes it has read.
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
