//! Frees large values and flushed databases in slices, so that deleting them pauses nobody.

use squall_config::imitation::Freeing;
use squall_store::{Inserted, LazyFreeQueue, Removed};

use crate::Dataset;

/// Commands may allocate this much while the queue is being freed, before they have to help.
const UNPAID_BYTES_MAX: usize = 8 << 20;

impl Dataset {
    /// Queues removed content to be freed in slices, unless commands are ahead of those. Otherwise:
    ///
    /// 1. Clients, a primary's stream or a log replace a large collection again and again.
    /// 2. The slices free less than that, and the queue grows until the process is killed.
    ///
    /// Commands are ahead if they have allocated more than the content's size since the queue was last empty. Freeing
    /// the content at once then takes no longer than they have taken. Deletions alone never have to wait.
    pub fn free_later(&mut self, content: LazyFreeQueue) {
        if content.is_empty() {
            return;
        }
        let bytes = content.added_bytes();
        let held = self.keyspace.memory_bytes() + self.lazy_free_queue.added_bytes() + bytes;
        if self.lazy_free_queue.is_empty() {
            self.held_bytes_before_freeing = held;
        }
        if held.saturating_sub(self.held_bytes_before_freeing) < bytes.max(UNPAID_BYTES_MAX) {
            self.lazy_free_queue.append(content);
        }
    }

    /// Queues all entries of a dataset that is given up.
    pub fn free_dataset_later(&mut self, mut other: Dataset) {
        other.lazy_free_queue.append(other.keyspace.flush_all());
        self.free_later(other.lazy_free_queue);
    }

    /// Frees about `budget` removed entries. Returns true if none are left. The node calls it in slices.
    pub fn free_step(&mut self, budget: usize) -> bool {
        let before = self.lazy_free_queue.len();
        let is_done = self.lazy_free_queue.free_step(budget);
        self.stats.lazyfreed_entries += before.saturating_sub(self.lazy_free_queue.len()) as u64;
        is_done
    }

    /// Frees all removed entries at once, if this server imitates one that would.
    #[inline]
    pub fn free_if_blocking(&mut self, cause: Freeing) {
        if self.has_lazy_free_work() && self.config.imitates_blocking_free(cause) {
            self.free_step(usize::MAX);
        }
    }

    #[inline]
    pub fn has_lazy_free_work(&self) -> bool {
        !self.lazy_free_queue.is_empty()
    }

    /// The number of removed entries that are not freed yet.
    pub fn lazy_free_len(&self) -> usize {
        self.lazy_free_queue.len()
    }

    /// Frees a removed entry. A large value is queued and freed in slices.
    pub(crate) fn free_removed(&mut self, removed: Removed) {
        if removed.is_object() {
            self.free_later(removed.into_value().into());
        }
    }

    /// Frees the value that a new one has replaced.
    #[inline]
    pub(crate) fn free_replaced(&mut self, inserted: Inserted) {
        if let Inserted::Replaced(_, Some(old)) = inserted {
            self.free_later(old.into());
            self.free_if_blocking(Freeing::Overwrite);
        }
    }
}
