//! Writes to the keyspace. Each function counts a change and notifies watching, blocked and tracking clients.
//! What is propagated is decided by the command (see `propagation.rs`), and so is the keyspace event, for
//! which the command calls [`Dataset::notify`] (`notifications.rs`).

use bytes::Bytes;
use squall_clock::UnixMs;
use squall_store::access_clock::adaptive_state;
use squall_store::{DataType, EntryMut, ItemMetadata, Value};

use crate::removal::Removal;
use crate::{CommandError, Dataset, access_clock, string_of};

impl Dataset {
    /// The next requests lie in this long input, whose arguments may be kept without a copy. `None` ends that.
    pub fn share_input(&mut self, input: Option<&Bytes>) {
        // The consumer of shared keys takes back what some commands propagate.
        self.propagation.set_long_input(input.filter(|_| !self.is_shared).cloned());
    }

    /// Stores a string under `key` and replaces any existing value.
    #[inline]
    pub fn set_string(&mut self, db: usize, key: &[u8], bytes: &[u8], expire_at: Option<UnixMs>) {
        self.store_string(db, key, bytes, expire_at, None);
    }

    #[inline]
    pub(crate) fn store_string(
        &mut self,
        db: usize,
        key: &[u8],
        bytes: &[u8],
        expire_at: Option<UnixMs>,
        item: Option<ItemMetadata>,
    ) {
        if self.keyspace.db(db).blessed_len() > 0 {
            // A new key does not inherit the blessing of one that has expired.
            self.expire_if_needed(db, key);
        }
        self.set_next_access(db, key);
        let stored = match self.propagation.keep_long(bytes).filter(|_| item.is_none()) {
            None => self.keyspace.db_mut(db).set_item(key, bytes, expire_at, item),
            Some(long) => self.keyspace.db_mut(db).insert(key, Value::from_bytes(long), expire_at),
        };
        self.track_local_expiry(db, key, expire_at);
        self.record_change(db, key);
        self.notify_stored(DataType::String, &stored, db, key);
        self.free_replaced(stored);
    }

    /// Stores a value under `key` and replaces any existing value.
    pub fn insert(&mut self, db: usize, key: &[u8], value: Value, expire_at: Option<UnixMs>) {
        self.set_next_access(db, key);
        let kind = value.data_type();
        let stored = self.keyspace.db_mut(db).insert(key, value, expire_at);
        self.track_local_expiry(db, key, expire_at);
        self.record_change(db, key);
        self.notify_stored(kind, &stored, db, key);
        self.free_replaced(stored);
    }

    /// Looks up the string under `key` for changing it in place, or creates an empty one. Does not count a
    /// change.
    pub fn edit_or_create_string(&mut self, db: usize, key: &[u8]) -> Result<EntryMut<'_>, CommandError> {
        let found = self.lookup_write(db, key).map(|entry| string_of(&entry).map(drop));
        if found.transpose()?.is_none() {
            self.set_next_access(db, key);
            let stored = self.keyspace.db_mut(db).set_string(key, b"", None);
            self.notify_stored(DataType::String, &stored, db, key);
        }
        Ok(self.keyspace.db_mut(db).lookup_mut(key).expect("the key exists, or was created above"))
    }

    /// Deletes a key. Returns false if it does not exist.
    pub fn delete(&mut self, db: usize, key: &[u8]) -> bool {
        // An emptied hash is removed all the same, or a field that another site has prolonged would come back.
        let was_visible = !self.is_emptied_key(db, key);
        !self.expire_if_needed(db, key) && self.remove(db, key, Removal::Command) && was_visible
    }

    /// Moves a key together with its expiry time, access word, blessing and flags, and replaces the destination.
    pub fn move_entry(&mut self, from: (usize, &[u8]), to: (usize, &[u8])) {
        let removed = self.remove_live(from.0, from.1).expect("the caller has looked the key up");
        self.signal_modified(from.0, from.1);
        let (access, expire_at, is_blessed) = (removed.access(), removed.expire_at(), removed.is_blessed());
        let item = removed.item_metadata();
        self.insert(to.0, to.1, removed.into_value(), expire_at);
        self.carry_item_flags(to.0, to.1, item);
        let mut moved = self.keyspace.db_mut(to.0).lookup_mut(to.1).expect("stored a line above");
        moved.touch(access);
        moved.set_blessed(is_blessed);
    }

    /// The key was propagated as deleted and created again: replicas have to bless it again.
    pub fn propagate_blessing(&mut self, db: usize, key: &[u8]) {
        let database = self.keyspace.db(db);
        if database.blessed_len() > 0 && database.lookup(key).is_some_and(|entry| entry.is_blessed()) {
            self.propagation.replace(&[b"BLESS", b"SET", key, b"NO-EVICT"]);
        }
    }

    /// Sets or removes the expiry time of an existing key.
    pub fn set_expire(&mut self, db: usize, key: &[u8], expire_at: Option<UnixMs>) {
        let exists = self.keyspace.db_mut(db).set_expire(key, expire_at);
        assert!(exists, "the caller has looked the key up");
        self.track_local_expiry(db, key, expire_at);
        self.record_change(db, key);
    }

    /// Sets the access word of a key, for example the one that it had before it was moved.
    pub fn restore_access(&mut self, db: usize, key: &[u8], access: u32) {
        if let Some(entry) = self.keyspace.db(db).lookup(key) {
            entry.touch(access);
        }
    }

    /// Exchanges two databases, with everything that belongs to their keys.
    pub fn swap_databases(&mut self, one: usize, other: usize) {
        let now = self.now.unix_ms();
        for (db, replacement) in [(one, other), (other, one)] {
            self.report_flush(db);
            self.signal_modified_where(db, |keyspace, key, was_absent| match was_absent {
                true => keyspace.db(replacement).lookup(key).is_some_and(|entry| !entry.is_expired(now)),
                false => keyspace.db(db).contains(key) || keyspace.db(replacement).contains(key),
            });
        }
        self.observer.journal.record_beyond_keys();
        self.observer.unwritten.note_database();
        self.keyspace.swap(one, other);
        self.local_volatile_keys.swap_databases(one, other);
        if one == 0 || other == 0 {
            self.rebuild_indexes();
        }
        self.invalidate_everything();
    }

    /// Empties a database. [`Dataset::free_step`] frees its entries later.
    pub fn flush_database(&mut self, db: usize) {
        self.report_flush(db);
        self.observer.journal.record_beyond_keys();
        self.observer.unwritten.note_database();
        self.cas_numbers.end_loans();
        let content = self.keyspace.flush(db);
        self.free_later(content);
    }

    /// Prepares the access word of the next stored value: storing counts as a use.
    #[inline]
    pub(crate) fn set_next_access(&mut self, db: usize, key: &[u8]) {
        let access = match access_clock::counts_uses(&self.config) {
            true => self.inherited_access(db, key),
            false => access_clock::lru_access(self.now),
        };
        self.keyspace.db_mut(db).set_new_entry_access(access);
    }

    /// The new value inherits the uses of the old one, or of the key's ghost.
    #[inline(never)]
    fn inherited_access(&mut self, db: usize, key: &[u8]) -> u32 {
        let old = self.keyspace.db(db).lookup(key);
        if !self.is_lfu() {
            let state = match old {
                Some(old) => self.adaptive.rewritten(adaptive_state(old.access())),
                None => self.adaptive.admit(db, key),
            };
            return access_clock::adaptive_access(state, self.now);
        }
        let Some(old) = old else { return access_clock::initial_access(&self.config, self.now) };
        access_clock::touch(old, &self.config, self.now, &mut self.adaptive, &mut self.rng);
        old.access()
    }
}
