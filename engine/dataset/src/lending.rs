//! Keys that the server's dataset lends to a private one, in which another thread runs a request on them.
//!
//! 1. The lender gives out the entries, and the [`Setting`] in which commands run.
//! 2. The borrower, which has no other keys, runs the request in [`BORROWER_DB`].
//! 3. The lender takes the entries back, and applies the [`SideEffects`] of the request.
//!
//! The lender must run nothing else in between, because it would find the keys missing.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_clock::Now;
use squall_resp::OwnedArgs;
use squall_store::entry::{Content, with_content};
use squall_store::{EncodingLimits, Entry, LazyFreeQueue};

use crate::facts::{DataFact, FactList, KeyHash};
use crate::notifications::Notification;
use crate::propagation::{LentEffects, Propagation};
use crate::{Change, DataStats, Dataset, Role};

/// The borrower's only database. It stands for the one that the client has selected.
pub const BORROWER_DB: usize = 0;

/// Longer strings are not lent. A running snapshot shares such a string, and only the lender can change it
/// without copying all of it.
const STRING_BYTES_MAX: usize = 256 << 10;

/// What the result of a command depends on, besides its keys and the configuration.
pub struct Setting {
    now: Now,
    role: Role,
    /// These include the hash function of collections, which decides the order of their elements.
    limits: EncodingLimits,
    propagation: Propagation,
    is_observed: bool,
}

/// All that a request has done to the borrower, apart from changing the entries.
pub struct SideEffects {
    changed_keys: OwnedArgs,
    dirty: u64,
    propagated: LentEffects,
    events: Vec<Notification>,
    stats: DataStats,
    /// Large values that the request has deleted or replaced.
    discarded: LazyFreeQueue,
    facts: Vec<DataFact>,
    looked_up: Vec<KeyHash>,
}

/// A copy of an entry that [`Dataset::may_lend`] accepts. A large value shares its parts with the original.
pub fn copy_of(entry: &Entry) -> Entry {
    let create = |content: Content<'_>| Entry::create(entry.key(), content, entry.expire_at());
    let copy = match entry.object() {
        Some(value) => create(Content::Object(value.clone())),
        None => with_content(entry.clone_value(), create),
    };
    copy.touch(entry.access());
    copy
}

/// The lender's side.
impl Dataset {
    /// Whether a request on this key, which may be missing, has the same result in a borrower.
    pub fn may_lend(&self, db: usize, key: &[u8]) -> bool {
        // A blocked client is served right after the write that wakes it, and may change further keys:
        //
        // 1. One request pushes a job to `queue`, and the next one of the round reads `active`.
        // 2. A client in `BLMOVE queue active` would be served only after both.
        // 3. The read would miss a job that every serial execution shows it.
        if self.blocked_clients.has_key(db, key) {
            return false;
        }
        // Watches and indexes look at the key after each command. Afterwards they could not tell that a
        // transaction has created it and deleted it again.
        if self.watches.has_key(db, key) || self.may_be_indexed(db, key) {
            return false;
        }
        let Some(entry) = self.keyspace.db(db).lookup(key) else { return true };
        // A read would delete what has expired, but a borrower can undo only writes.
        let now = self.now.unix_ms();
        let has_expired = entry.is_expired(now) || entry.next_field_expiry().is_some_and(|at| at <= now);
        // `copy_of` does not preserve these.
        let has_metadata = entry.is_blessed() || entry.item_metadata().is_some();
        let is_long = entry.string().is_some_and(|string| string.len() > STRING_BYTES_MAX);
        !has_expired && !has_metadata && !is_long
    }

    pub fn setting(&self) -> Setting {
        Setting {
            now: self.now,
            role: self.role,
            limits: self.keyspace.limits().clone(),
            propagation: self.propagation.continuation(),
            is_observed: self.facts.is_observed(),
        }
    }

    /// Counts, propagates and announces what a request has done in a borrower. Its entries have to be back.
    pub fn apply_side_effects(&mut self, db: usize, effects: SideEffects) {
        self.dirty += effects.dirty;
        self.propagation.append_lent_effects(db, effects.propagated);
        for key in effects.changed_keys.as_args() {
            self.signal_modified(db, key);
        }
        for event in effects.events {
            if let Notification::Event { name, key, subkeys, .. } = event {
                self.notifications.push(Notification::Event { name, db, key, subkeys });
            }
        }
        self.stats.keyspace_hits += effects.stats.keyspace_hits;
        self.stats.keyspace_misses += effects.stats.keyspace_misses;
        self.stats.expired_keys += effects.stats.expired_keys;
        self.stats.expired_fields += effects.stats.expired_fields;
        self.free_later(effects.discarded);
        for key in effects.looked_up {
            self.looked_up.report(|| key);
        }
        for fact in effects.facts {
            if let DataFact::Removed { key, cause, .. } = fact {
                self.facts.report(|| DataFact::Removed { db, key, cause });
            }
        }
    }
}

/// Both sides move entries without counting a change.
impl Dataset {
    /// Takes out those of the keys that exist. A running snapshot keeps their values, as at any removal.
    pub fn take_entries(&mut self, db: usize, keys: &OwnedArgs) -> Vec<Entry> {
        let database = self.keyspace.db_mut(db);
        keys.as_args().iter().filter_map(|key| database.remove(key)).map(|removed| removed.0).collect()
    }

    pub fn put_entries(&mut self, db: usize, entries: impl IntoIterator<Item = Entry>) {
        for entry in entries {
            self.keyspace.db_mut(db).insert_entry(entry).expect("a key is in one place at a time");
        }
    }
}

/// The borrower's side.
impl Dataset {
    /// Prepares for a request. Its `seed` makes the result independent of what this dataset has run before.
    pub fn enter_setting(&mut self, setting: &Setting, seed: u64) {
        self.now = setting.now;
        self.role = setting.role;
        self.keyspace.limits_mut().clone_from(&setting.limits);
        self.propagation = setting.propagation.continuation();
        self.rng = ChaCha8Rng::seed_from_u64(seed);
        self.observer.journal.keep_unread(true);
        self.facts = FactList::new(setting.is_observed);
        self.looked_up = FactList::new(setting.is_observed);
    }

    /// Takes all that the request has left here, apart from the entries.
    pub fn take_side_effects(&mut self) -> SideEffects {
        let journal = &mut self.observer.journal;
        let start = journal.take_unread().expect("the setting was entered");
        let mut seen = BTreeSet::new();
        let mut changed_keys = OwnedArgs::default();
        for (change, _) in journal.since(start).into_iter().flatten() {
            if let Change::Key(_, key) = change
                && seen.insert(key)
            {
                assert!(changed_keys.push(key), "the keys come from one request");
            }
        }
        journal.trim();
        SideEffects {
            changed_keys,
            dirty: std::mem::take(&mut self.dirty),
            propagated: self.propagation.take_lent_effects(),
            events: self.take_notifications(),
            stats: std::mem::take(&mut self.stats),
            discarded: std::mem::take(&mut self.lazy_free_queue),
            facts: self.facts.take(),
            looked_up: self.looked_up.take(),
        }
    }
}
