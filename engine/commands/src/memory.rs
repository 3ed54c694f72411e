//! What `maxmemory` limits: everything that commands can make the server keep.
//!
//! Each structure counts its own allocations by size class, so the sum is the same on every machine.

use squall_store::Defrag;

use crate::engine::Engine;

/// Watched keys, subscriptions and tracked keys may each take this part of `maxmemory`, and at least so many bytes.
const TABLE_DIVISOR: u64 = 8;
const TABLE_BYTES_MIN: u64 = 4 << 20;

impl Engine {
    /// Memory of the keys and of all that lies beside them, without the buffers of clients.
    pub fn counted_bytes(&self) -> usize {
        self.data.memory_bytes() + self.site_bytes() + self.server_bytes()
    }

    /// The part of it that does not belong to the dataset.
    #[inline(always)]
    pub(crate) fn server_bytes(&self) -> usize {
        let of_clients = self.data.watches.heap_bytes()
            + self.data.tracking.heap_bytes()
            + self.subscriptions.heap_bytes();
        of_clients + self.scripts.heap_bytes() + self.acl.heap_bytes()
    }

    /// The memory of the site that counts for `maxmemory`.
    #[inline]
    pub fn site_bytes(&self) -> usize {
        self.site.as_ref().map_or(0, |site| site.memory_bytes(self.config.site_log_bytes_max))
    }

    /// Frees about `budget` removed entries, and some of what a site has dropped. True if no entries are left.
    pub fn free_step(&mut self, budget: usize) -> bool {
        self.site.iter_mut().for_each(|site| site.free_step(self.data.has_lazy_free_work()));
        self.data.free_step(budget)
    }

    #[inline]
    pub fn has_lazy_free_work(&self) -> bool {
        self.data.has_lazy_free_work() || self.site.as_ref().is_some_and(|site| site.has_work())
    }

    /// Whether a table that clients fill without writing has to stop growing: the server is full, and the table of this size
    /// has a large part in that.
    pub(crate) fn is_table_too_large(&self, bytes: usize) -> bool {
        bytes as u64 > (self.config.maxmemory_bytes / TABLE_DIVISOR).max(TABLE_BYTES_MIN)
            && self.is_over_maxmemory()
    }

    /// Continues a pass of defragmentation while its slice lasts. True at the end of the pass.
    pub fn defragment(&mut self, defrag: &mut Defrag) -> bool {
        let is_done = defrag.resume(|defrag| self.data.defragment(defrag));
        self.stats.defrag.add(std::mem::take(&mut defrag.moves));
        is_done
    }
}
