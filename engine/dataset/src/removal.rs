//! The one way out for a key. Why it goes decides what is propagated, counted and told to clients.

use squall_config::EventClass;
use squall_config::imitation::Freeing;

use crate::Dataset;
use crate::facts::Cause;

/// Why a key is removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removal {
    /// A command deletes it. The command is propagated, and reports the event.
    Command,
    /// Its last element is gone. Whoever took the element reports the change.
    Emptied,
    Expired,
    /// SCAN or RANDOMKEY has come across it. No other change depends on it, so replicas may apply it alone.
    ExpiredInPassing,
    Evicted,
    /// Another node owns its slot.
    SlotLost,
}

impl Dataset {
    /// Removes a key, expired or not. Returns false if there is none.
    #[inline]
    pub fn remove(&mut self, db: usize, key: &[u8], why: Removal) -> bool {
        let Some(removed) = self.keyspace.db_mut(db).remove(key) else { return false };
        self.free_removed(removed);
        match why {
            Removal::Command => self.record_change(db, key),
            Removal::Emptied => {}
            Removal::Expired | Removal::ExpiredInPassing => {
                self.propagate_removal(self.config.lazyfree_lazy_expire, db, key);
                if why == Removal::ExpiredInPassing {
                    self.propagation.set_last_apart();
                }
                self.free_if_blocking(Freeing::Expiry);
                self.stats.expired_keys += 1;
                self.report_removal(db, key, Cause::Expiry);
                // No client caused the deletion, so every client that tracks the key is notified.
                self.signal_modified_by(None, db, key);
                self.notify(EventClass::Expired, "expired", db, key);
            }
            Removal::Evicted => {
                self.propagate_removal(self.config.lazyfree_lazy_eviction, db, key);
                self.free_if_blocking(Freeing::Eviction);
                self.stats.evicted_keys += 1;
                self.report_removal(db, key, Cause::Eviction);
                self.signal_modified(db, key);
                self.notify(EventClass::Evicted, "evicted", db, key);
            }
            Removal::SlotLost => {
                self.report_removal(db, key, Cause::Slot);
                self.propagate_removal(false, db, key);
                self.record_change(db, key);
            }
        }
        true
    }

    /// Tells the replicas and the log that a key is gone, unless a site's writer does that with its own batch.
    ///
    /// For example, a node of a site in a cluster has a writer for the slots 0 to 99, and is importing slot 100. If a key of
    /// slot 5 is evicted, the writer sees the change and propagates it, so a DEL from here would be a second copy. No writer
    /// sees a key of slot 100 yet, so without a DEL from here the replicas would keep it.
    pub fn propagate_removal(&mut self, is_lazy: bool, db: usize, key: &[u8]) {
        let command: &[u8] = if is_lazy { b"UNLINK" } else { b"DEL" };
        let is_consumed = |slot| self.observer.consumed_slots.iter().any(|slots| slots.contains(&slot));
        if !self.is_shared || self.config.cluster_enabled && !is_consumed(self.slot_of_key(db, key)) {
            self.propagation.add(db, &[command, key]);
        }
    }
}
