//! What clients have to be told of changes: keyspace events (`notify-keyspace-events`), and keys that a client has
//! cached (CLIENT TRACKING). They wait here until the engine delivers them at the end of the command.
//!
//! After [`Dataset::record_change`], a command calls [`Dataset::notify`] once per event with the name that
//! Redis uses (`"set"`, `"expire"`, `"lpush"`, or `"del"` when a collection becomes empty). Events about new,
//! overwritten, missing and expired keys come from the functions that store, look up and expire keys.

use bytes::Bytes;
use squall_config::EventClass;
use squall_store::{DataType, Inserted};

use crate::{ClientId, Dataset};

pub enum Notification {
    /// A keyspace event.
    Event { name: &'static str, db: usize, key: Bytes, subkeys: Vec<Bytes> },
    /// A key has changed that these clients have read.
    Changed { key: Bytes, readers: Vec<ClientId> },
    /// These clients have to clear their caches.
    EverythingChanged { clients: Vec<ClientId> },
    /// Documents have changed, which indexes have to read.
    Documents,
}

impl Dataset {
    #[inline]
    pub fn has_notifications(&self) -> bool {
        !self.notifications.is_empty()
    }

    pub fn take_notifications(&mut self) -> Vec<Notification> {
        std::mem::take(&mut self.notifications)
    }

    /// Lets the indexes read what has changed when the command has ended.
    pub(crate) fn catch_up_later(&mut self) {
        if !matches!(self.notifications.last(), Some(Notification::Documents)) {
            self.notifications.push(Notification::Documents);
        }
    }

    /// Publishes the event of a key.
    #[inline]
    pub fn notify(&mut self, class: EventClass, event: &'static str, db: usize, key: &[u8]) {
        if self.config.notify_keyspace_events.any_enabled() {
            self.add_event(class, event, db, key);
        }
    }

    /// States which fields of a hash the next event is about.
    #[inline]
    pub fn name_subkeys<'s>(&mut self, subkeys: impl IntoIterator<Item = &'s [u8]>) {
        if self.config.notify_keyspace_events.name_subkeys() {
            self.named_subkeys = subkeys.into_iter().map(Bytes::copy_from_slice).collect();
        }
    }

    /// There is no event.
    #[inline]
    pub(super) fn forget_named_subkeys(&mut self) {
        self.named_subkeys.clear();
    }

    #[cold]
    fn add_event(&mut self, class: EventClass, name: &'static str, db: usize, key: &[u8]) {
        let subkeys = std::mem::take(&mut self.named_subkeys);
        if self.config.notify_keyspace_events.has(class) {
            let key = Bytes::copy_from_slice(key);
            self.notifications.push(Notification::Event { name, db, key, subkeys });
        }
    }

    /// Publishes the events `new`, `overwritten` and `type_changed` after a value of type `kind` was stored.
    #[inline]
    pub(crate) fn notify_stored(&mut self, kind: DataType, stored: &Inserted, db: usize, key: &[u8]) {
        if !self.config.notify_keyspace_events.any_enabled() {
            return;
        }
        match stored {
            Inserted::Created => self.add_event(EventClass::New, "new", db, key),
            Inserted::Replaced(old_kind, _) => {
                self.add_event(EventClass::Overwritten, "overwritten", db, key);
                if *old_kind != kind {
                    self.add_event(EventClass::TypeChanged, "type_changed", db, key);
                }
            }
        }
    }

    /// Publishes `keymiss` if the key does not exist. Returns whether it is missing.
    #[cold]
    pub(crate) fn notify_missing(&mut self, db: usize, key: &[u8], expired: bool) -> bool {
        let missing = expired || !self.keyspace.db(db).contains(key);
        if missing {
            self.notify(EventClass::KeyMiss, "keymiss", db, key);
        }
        missing
    }

    /// Notifies the clients that have cached a key of its change. `by` is the client that caused it, if any.
    #[cold]
    pub(super) fn invalidate(&mut self, key: &[u8], by: Option<ClientId>) {
        let readers = self.tracking.take_readers(key, by);
        if !readers.is_empty() {
            self.notifications.push(Notification::Changed { key: Bytes::copy_from_slice(key), readers });
        }
        self.tracking.add_broadcast(key, by);
    }

    /// Tells all clients to clear their caches.
    pub fn invalidate_everything(&mut self) {
        if !self.tracking.is_empty() {
            let clients = self.tracking.forget_all_keys();
            self.notifications.push(Notification::EverythingChanged { clients });
        }
    }
}
