//! Expiry of keys: which keys count as expired, and when they are deleted.
//!
//! A primary deletes expired keys periodically and when a command accesses them, and propagates the deletion.
//! A replica hides expired keys until it receives the DEL of its primary. It only deletes volatile keys itself
//! that clients have written to it, because its primary does not have them.

use std::collections::BTreeSet;

use squall_clock::UnixMs;
use squall_store::{Entry, SweepProgress};

use crate::removal::Removal;
use crate::{Dataset, Role, Writer};

/// Volatile keys that clients have written to a writable replica. The primary does not have them, so it never
/// sends a DEL for them and the replica has to delete them itself.
#[derive(Default)]
pub(crate) struct LocalVolatileKeys {
    keys: BTreeSet<(usize, Vec<u8>)>,
    /// Where `expire_local_keys` continues.
    cursor: (usize, Vec<u8>),
}

impl LocalVolatileKeys {
    /// SWAPDB: the keys are in the other database now.
    pub fn swap_databases(&mut self, one: usize, other: usize) {
        let swapped = |db| match db {
            db if db == one => other,
            db if db == other => one,
            db => db,
        };
        self.keys = std::mem::take(&mut self.keys).into_iter().map(|(db, key)| (swapped(db), key)).collect();
    }
}

impl Dataset {
    /// Whether the key exists but counts as missing because it has expired. A primary then deletes the key
    /// and propagates the deletion; a replica waits for the primary's DEL. A primary also deletes a hash whose fields
    /// have all expired.
    #[inline]
    pub(crate) fn expire_if_needed(&mut self, db: usize, key: &[u8]) -> bool {
        let database = self.keyspace.db(db);
        if database.volatile_len() == 0 && database.expiring_collections_len() == 0 {
            return false;
        }
        self.expire_volatile_if_needed(db, key)
    }

    fn expire_volatile_if_needed(&mut self, db: usize, key: &[u8]) -> bool {
        let now = self.now.unix_ms();
        let Some(entry) = self.keyspace.db(db).lookup(key) else { return false };
        if !self.counts_as_expired(entry, now) {
            return self.removes_as_emptied(db, entry) && self.remove_emptied_hash(db, key);
        }
        if self.may_delete_expired() && !self.is_held_key(db, key) {
            self.remove(db, key, Removal::Expired);
        }
        true
    }

    fn counts_as_expired(&self, entry: &Entry, now: UnixMs) -> bool {
        entry.is_expired(now) && !self.caller.sees_expired && !self.loading
    }

    /// Whether a client that lists keys must not see this entry.
    #[inline]
    pub fn hides(&self, entry: &Entry) -> bool {
        entry.is_expired(self.now.unix_ms()) || self.is_emptied(entry)
    }

    /// Whether the key is a hash that counts as missing because all its fields have expired. Only a site keeps such a
    /// hash for long, since another site may have prolonged a field.
    #[inline]
    pub fn is_emptied_key(&self, db: usize, key: &[u8]) -> bool {
        self.is_shared
            && self.keyspace.db(db).expiring_collections_len() > 0
            && self.keyspace.db(db).lookup(key).is_some_and(|entry| self.is_emptied(entry))
    }

    #[inline]
    fn is_emptied(&self, entry: &Entry) -> bool {
        self.is_shared
            && !self.caller.sees_expired
            && !self.loading
            && entry.has_only_expired_fields(self.now.unix_ms())
    }

    /// Whether this server may delete expired keys. Only a primary does, and not while writes are paused,
    /// since a deletion is a write. During an import the source may still extend a key's expiry time.
    /// So may another server that shares the keys.
    pub fn may_delete_expired(&self) -> bool {
        self.role == Role::Primary && !self.is_shared && self.may_change(Writer::Expiry).is_ok()
    }

    /// Whether the key's expiry is put off, because the key is held or is changing its owner. The source of an import may have
    /// extended its time.
    pub fn defers_expiry(&self, db: usize, key: &[u8]) -> bool {
        self.is_in_hidden_slot(db, key)
            || self.is_held_key(db, key)
            || !self.paused_slots.is_empty() && self.paused_slots.contains(&self.slot_of_key(db, key))
    }

    /// Deletes expired keys that no command accesses, examining about `budget` entries. Returns true if no
    /// expired key is left.
    pub fn active_expire_step(&mut self, budget: usize) -> bool {
        if !self.active_expire {
            return true;
        }
        self.expire_local_keys(budget);
        let dirty_before = self.dirty;
        self.drop_unused_indexes();
        if self.dirty != dirty_before {
            self.observer.journal.record_beyond_keys();
        }
        if !self.may_delete_expired() {
            return true;
        }
        self.propagation.set_muted(false);
        let now = self.now.unix_ms();
        let mut complete = true;
        let (mut total_expired, mut volatile) = (0, 0);
        for db in 0..self.keyspace.databases() {
            volatile += self.keyspace.db(db).volatile_len();
            let mut expired: Vec<Vec<u8>> = Vec::new();
            let sweep = self
                .keyspace
                .db_mut(db)
                .sweep_expired_step(now, budget, |entry| expired.push(entry.key().to_vec()));
            complete &= sweep == SweepProgress::Complete;
            expired.retain(|key| !self.defers_expiry(db, key));
            total_expired += expired.len();
            for key in expired {
                self.remove(db, &key, Removal::Expired);
            }
            complete &= self.active_expire_fields_step(db, budget);
        }
        self.stats.expired_keys_active += total_expired as u64;
        self.stats.record_expired_share(total_expired, volatile);
        self.propagation.finish_request();
        complete
    }

    /// Records that a key was written with this expiry time.
    #[inline]
    pub fn track_local_expiry(&mut self, db: usize, key: &[u8], expire_at: Option<UnixMs>) {
        if self.role == Role::Replica {
            self.track_local_expiry_on_replica(db, key, expire_at.is_some());
        }
    }

    #[cold]
    fn track_local_expiry_on_replica(&mut self, db: usize, key: &[u8], expires: bool) {
        let keys = &mut self.local_volatile_keys.keys;
        if expires && !self.caller.is_primary_link && !self.loading {
            keys.insert((db, key.to_vec()));
        } else if !keys.is_empty() {
            keys.remove(&(db, key.to_vec()));
        }
    }

    /// Deletes expired local keys of a replica, examining up to `budget` of them.
    pub(crate) fn expire_local_keys(&mut self, budget: usize) {
        if self.local_volatile_keys.keys.is_empty() || self.loading {
            return;
        }
        if self.role == Role::Primary {
            // A primary expires all its keys in the same way.
            self.local_volatile_keys = LocalVolatileKeys::default();
            return;
        }
        self.propagation.set_muted(false);
        let LocalVolatileKeys { keys, cursor } = &mut self.local_volatile_keys;
        let examined: Vec<(usize, Vec<u8>)> = keys.range(&*cursor..).take(budget).cloned().collect();
        *cursor =
            if examined.len() < budget { Default::default() } else { examined[examined.len() - 1].clone() };
        let now = self.now.unix_ms();
        for local in examined {
            let (db, key) = (local.0, &local.1);
            let expire_at = self.keyspace.db(db).lookup(key).and_then(|entry| entry.expire_at());
            if expire_at.is_some_and(|at| at > now) {
                continue;
            }
            if expire_at.is_some() {
                self.remove(db, key, Removal::Expired);
            }
            self.local_volatile_keys.keys.remove(&local);
        }
        self.propagation.finish_request();
    }
}
