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
        let of_clients = self.data.watches.heap_bytes()
            + self.data.tracking.heap_bytes()
            + self.subscriptions.heap_bytes();
        self.data.memory_bytes() + of_clients + self.scripts.heap_bytes() + self.acl.heap_bytes()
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
