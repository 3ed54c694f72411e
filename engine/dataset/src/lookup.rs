//! Look-ups of keys, and the one place that notices a changed key.

use squall_config::EventClass;
use squall_resp::Protocol;
use squall_store::{Entry, EntryMut, Keyspace, Removed, StringRef};

use crate::{ClientId, CommandError, Dataset, access_clock};

/// What look-ups need to know of a session.
#[derive(Clone, Copy, Default)]
pub struct Caller {
    pub id: Option<ClientId>,
    pub protocol: Protocol,
    pub is_primary_link: bool,
    /// Sees expired keys, and does not delete them: the primary's link, or a client that imports keys from
    /// another server (CLIENT IMPORT-SOURCE).
    pub sees_expired: bool,
    /// `CLIENT NO-TOUCH`: reads do not update access words.
    pub no_touch: bool,
    /// The current command was called by a script.
    pub in_script: bool,
    /// The client sent ASKING after it was redirected.
    pub asking: bool,
}

impl Dataset {
    /// Looks up a key for reading. Counts a hit or miss and updates the access word.
    #[inline]
    pub fn lookup_read(&mut self, db: usize, key: &[u8]) -> Option<&Entry> {
        self.report_look_up(key);
        let entry = if self.is_missing(db, key) { None } else { self.keyspace.db(db).lookup(key) };
        let Some(entry) = entry else {
            self.stats.keyspace_misses += 1;
            if !self.caller.no_touch {
                access_clock::note_miss(db, key, &self.config, &mut self.adaptive);
            }
            return None;
        };
        self.stats.keyspace_hits += 1;
        if !self.caller.no_touch {
            access_clock::touch_read(entry, &self.config, self.now, &mut self.adaptive, &mut self.rng);
        }
        Some(entry)
    }

    /// Like [`Dataset::lookup_read`], but does not update the access word (TYPE, TTL).
    pub fn lookup_no_touch(&mut self, db: usize, key: &[u8]) -> Option<&Entry> {
        self.report_look_up(key);
        if self.is_missing(db, key) {
            self.stats.keyspace_misses += 1;
            return None;
        }
        self.lookup_no_notify(db, key)
    }

    /// Like [`Dataset::lookup_no_touch`], but a missing key does not publish a `keymiss` event (OBJECT).
    pub fn lookup_no_notify(&mut self, db: usize, key: &[u8]) -> Option<&Entry> {
        self.report_look_up(key);
        self.lookup_for_debugging(db, key)
    }

    /// Like [`Dataset::lookup_no_notify`], for DEBUG. That is no read, since it shows even what a group has not committed.
    pub fn lookup_for_debugging(&mut self, db: usize, key: &[u8]) -> Option<&Entry> {
        let expired = self.expire_if_needed(db, key) || self.is_emptied_key(db, key);
        let entry = if expired { None } else { self.keyspace.db(db).lookup(key) };
        match entry {
            Some(_) => self.stats.keyspace_hits += 1,
            None => self.stats.keyspace_misses += 1,
        }
        entry
    }

    /// Whether the key has expired or, if `keymiss` events are enabled, does not exist. False does not prove
    /// that the key exists.
    #[inline]
    fn is_missing(&mut self, db: usize, key: &[u8]) -> bool {
        let expired = self.expire_if_needed(db, key) || self.is_emptied_key(db, key);
        if self.config.notify_keyspace_events.has(EventClass::KeyMiss) {
            return self.notify_missing(db, key, expired);
        }
        expired
    }

    /// Looks up a key for changing its value in place.
    #[inline]
    pub fn lookup_write(&mut self, db: usize, key: &[u8]) -> Option<EntryMut<'_>> {
        if self.expire_if_needed(db, key) {
            return None;
        }
        let entry = self.keyspace.db_mut(db).lookup_mut(key);
        if !self.caller.no_touch {
            match &entry {
                Some(entry) => {
                    access_clock::touch(entry, &self.config, self.now, &mut self.adaptive, &mut self.rng)
                }
                None => access_clock::note_miss(db, key, &self.config, &mut self.adaptive),
            }
        }
        entry
    }

    /// Removes a key and returns its value. Does not count a change.
    pub(crate) fn remove_live(&mut self, db: usize, key: &[u8]) -> Option<Removed> {
        if self.expire_if_needed(db, key) { None } else { self.keyspace.db_mut(db).remove(key) }
    }

    /// Every write calls this after it changed `key`. Counts a change and notifies watching, blocked and
    /// tracking clients.
    #[inline]
    pub fn record_change(&mut self, db: usize, key: &[u8]) {
        self.dirty += 1;
        self.signal_modified(db, key);
    }

    /// Counts a change that clients are not told of, such as the progress of a consumer group.
    pub fn record_silent_change(&mut self, db: usize, key: &[u8]) {
        self.dirty += 1;
        self.observer.journal.record_key(db, key);
        self.observer.unwritten.note_key(key);
        self.report_change(key);
    }

    /// Notifies clients that watch the key, are blocked on it, or track it.
    #[inline]
    pub fn signal_modified(&mut self, db: usize, key: &[u8]) {
        self.signal_modified_by(self.caller.id, db, key);
    }

    #[inline]
    pub(crate) fn signal_modified_by(&mut self, by: Option<ClientId>, db: usize, key: &[u8]) {
        self.observer.record_key(db, key);
        self.report_change(key);
        self.cas_numbers.note_change(db, key);
        if !self.watches.is_empty() {
            let (keyspace, now) = (&self.keyspace, self.now.unix_ms());
            let is_live = || keyspace.db(db).lookup(key).is_some_and(|entry| !entry.is_expired(now));
            self.watches.mark_changed(db, key, is_live);
        }
        if !self.blocked_clients.is_empty() {
            self.blocked_clients.mark_ready(db, key);
        }
        if !self.tracking.is_empty() && !self.is_in_hidden_slot(db, key) {
            self.invalidate(key, by);
        }
        self.note_for_indexes(db, key);
    }

    /// Notifies clients after a change to a whole database. `changes` gets a watched key and whether the key
    /// was absent when its client called WATCH, and returns whether the key has changed.
    pub fn signal_modified_where(&mut self, db: usize, changes: impl Fn(&Keyspace, &[u8], bool) -> bool) {
        self.watches.mark_changed_where(db, |key, was_absent| changes(&self.keyspace, key, was_absent));
        self.blocked_clients.mark_all_ready(db);
        self.cas_numbers.end_loans();
    }
}

/// The string value of an entry. Fails if it has another type.
#[inline]
pub fn string_of(entry: &Entry) -> Result<StringRef<'_>, CommandError> {
    entry.string().ok_or(CommandError::WrongType)
}
