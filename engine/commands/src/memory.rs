//! What `maxmemory` limits: everything that commands can make the server keep.
//!
//! Each structure counts its own allocations by size class, so the sum is the same on every machine.

use squall_dataset::budgets::request_bytes_max;
use squall_store::Defrag;

use crate::Client;
use crate::engine::Engine;
use crate::state::buffers::Buffers;

/// Watched keys, subscriptions and tracked keys may each take this part of `maxmemory`, and at least so many bytes.
const TABLE_DIVISOR: u64 = 8;
const TABLE_BYTES_MIN: u64 = 4 << 20;
/// What the process needs without any data, by the sizing rule of `docs/operations.md`.
const BASE_BYTES: u64 = 50_000_000;
/// What the rule allows for the values of scripts, and for each connection with TLS.
const SCRIPT_BYTES: u64 = 256 << 20;
const TLS_CONNECTION_BYTES: u64 = 30_000;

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
        of_clients + self.scripts.heap_bytes() + self.acl.heap_bytes() + self.data.cross_shard.table_bytes()
    }

    /// The memory of the site that counts for `maxmemory`.
    #[inline]
    pub fn site_bytes(&self) -> usize {
        self.site.as_ref().map_or(0, |site| site.memory_bytes(self.config.site_log_bytes_max))
    }

    /// Whether further replies to the client being served could cost keys.
    pub fn are_buffers_crowded_with(&self, served: &Client) -> bool {
        Buffers::are_crowded(&self.clients, served, &self.config)
    }

    /// Whether the process takes more memory than the sizing rule allows with all its additions. A container of that size
    /// would be killed.
    pub fn exceeds_sizing_rule(&self) -> bool {
        let config = &self.config;
        let only_if = |applies: bool, bytes: u64| if applies { bytes } else { 0 };
        let parts = [
            BASE_BYTES,
            (config.maxmemory_bytes / 4).saturating_mul(9),
            (request_bytes_max(config) as u64).saturating_mul(2),
            config.repl_backlog_bytes_max,
            config.client_output_buffer_limit.replica.map_or(0, |limit| limit.hard_bytes_max),
            only_if(self.site.is_some(), config.site_log_bytes_max.saturating_mul(2)),
            only_if(self.scripts.heap_bytes() > 0, SCRIPT_BYTES),
            only_if(config.tls_port != 0, self.clients.len() as u64 * TLS_CONNECTION_BYTES),
        ];
        config.maxmemory_bytes != 0
            && self.process_info.resident_bytes > parts.into_iter().fold(0, u64::saturating_add)
    }

    /// Frees about `budget` removed entries, and some of what a site has dropped. True if no entries are left.
    pub fn free_step(&mut self, budget: usize) -> bool {
        self.site.iter_mut().for_each(|site| site.free_step(&mut self.data));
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
