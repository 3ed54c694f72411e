//! Eviction of keys when the dataset exceeds `maxmemory`, according to `maxmemory-policy`.
//!
//! The size of the dataset is what the store accounts for, which is the same on every machine. Client buffers
//! count only beyond a fixed share of the limit, and not in a burst: ordinary traffic does not change which keys are
//! evicted, but large unread replies cannot exceed the limit. Whatever eviction itself adds to does not count (replica
//! buffers, the append-only file, messages about evicted keys), so eviction cannot feed itself.

use squall_dataset::removal::Removal;
use squall_site::Key;

use crate::config::EvictionPolicy;
use crate::{Engine, Hold, Role, Writer};

/// Keys evicted for one command. If that is not enough, the command is executed anyway and `evict_step`
/// continues.
pub(crate) const EVICTIONS_PER_COMMAND: usize = 1_000;
/// About so many expired keys of a site are evicted at once.
const EXPIRED_KEYS_PER_ROUND: usize = 32;

/// A smaller limit is exceeded even without a key. Tests of clients set it to 1 to see the errors.
const EMPTY_SERVER_BYTES: u64 = 8;

/// The result of an attempt to get below `maxmemory`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EvictionOutcome {
    WithinLimit,
    /// The dataset is still too large, and there are more keys to evict.
    InProgress,
    /// The dataset is too large, and the policy allows no eviction.
    NothingToEvict,
}

impl Engine {
    /// Whether the dataset exceeds `maxmemory`. A replica with `replica-ignore-maxmemory` leaves eviction to
    /// its primary.
    pub fn is_over_maxmemory(&self) -> bool {
        let limit = self.memory_bytes_max;
        let ignores_limit = self.data.role == Role::Replica && self.config.replica_ignore_maxmemory;
        let dataset_limit = || limit.saturating_sub(self.buffers.counted_bytes(&self.clients, &self.config));
        let used = || (self.counted_bytes() as u64).max(EMPTY_SERVER_BYTES);
        limit != 0 && !ignores_limit && used() > dataset_limit()
    }

    /// Whether the dataset has to shrink because of client buffers.
    #[inline]
    pub fn buffers_exceed_maxmemory(&mut self) -> bool {
        if self.config.maxmemory_bytes == 0 {
            return false;
        }
        self.buffers.review_loans_if_due(&mut self.clients, &self.data, &self.stats);
        self.buffers.counted_bytes(&self.clients, &self.config) > 0 && self.is_over_maxmemory()
    }

    /// Whether commands that add data are refused: the dataset is too large, and the policy leaves no key to evict.
    pub fn is_out_of_memory(&self) -> bool {
        let keyspace = &self.data.keyspace;
        let has_victims = |db| keyspace.db(db).evictable_len(self.config.maxmemory_policy.is_volatile()) > 0;
        let may_evict =
            self.config.maxmemory_policy != EvictionPolicy::NoEviction && !self.config.import_mode;
        self.is_over_maxmemory() && !(may_evict && (0..keyspace.databases()).any(has_victims))
    }

    /// Evicts up to `budget` keys if the dataset is too large. The node calls it in slices.
    pub fn evict_step(&mut self, budget: usize) {
        self.data.propagation.set_muted(false);
        self.evict(budget);
    }

    pub(crate) fn evict(&mut self, budget: usize) -> EvictionOutcome {
        let outcome = self.try_to_evict(budget);
        if outcome != EvictionOutcome::WithinLimit {
            self.eviction.exceeded_since.get_or_insert(self.data.now.mono);
        } else if self.eviction.exceeded_since.is_some() {
            self.stats.eviction_exceeded_ms += self.eviction.exceeded_for(self.data.now.mono).as_millis();
            self.eviction.exceeded_since = None;
        }
        outcome
    }

    fn try_to_evict(&mut self, budget: usize) -> EvictionOutcome {
        // While another site is away, expired keys stay. They go first, with any policy.
        if self.site.is_some() && self.may_change(Writer::Eviction).is_ok() {
            // Deleting such a key only moves its value into the versions, which under backpressure are full already.
            // The writes that need the room are waiting too. A cache goes on, since merged writes need room there.
            let keeps_all_keys = self.config.maxmemory_policy == EvictionPolicy::NoEviction;
            if keeps_all_keys && self.is_held(Hold::Backpressure) && self.is_over_maxmemory() {
                return EvictionOutcome::InProgress;
            }
            let mut rounds = 0;
            while self.is_over_maxmemory() && self.own_site().evict_expired() {
                self.deliver_notifications();
                rounds += 1;
                // Backpressure begins only at the end of a turn. A whole slice of old values could take the versions
                // far beyond their limit before that, here and at every site that merges the expiries.
                let limit_bytes = self.config.site_log_bytes_max;
                let is_full = keeps_all_keys && self.own_site().site.version_bytes(limit_bytes) > limit_bytes;
                if is_full || rounds * EXPIRED_KEYS_PER_ROUND >= budget {
                    return EvictionOutcome::InProgress;
                }
            }
        }
        if self.config.maxmemory_policy == EvictionPolicy::NoEviction
            || self.may_change(Writer::Eviction).is_err()
        {
            return if self.is_over_maxmemory() {
                EvictionOutcome::NothingToEvict
            } else {
                EvictionOutcome::WithinLimit
            };
        }
        for _ in 0..budget {
            if !self.is_over_maxmemory() {
                return EvictionOutcome::WithinLimit;
            }
            let Some((db, key)) = self.eviction.choose_victim(&mut self.data, &self.config) else {
                return EvictionOutcome::NothingToEvict;
            };
            if self.data.is_held_key(db, &key) {
                continue;
            }
            let bytes_before = self.data.keyspace.db(db).entry_bytes();
            match self.config.latency_monitor_threshold_ms {
                0 => self.evict_key(db, &key),
                _ => self.measure_delay("eviction-del", |engine| engine.evict_key(db, &key)),
            }
            self.buffers.note_eviction(bytes_before.saturating_sub(self.data.keyspace.db(db).entry_bytes()));
            self.buffers.review_loans_if_due(&mut self.clients, &self.data, &self.stats);
        }
        if self.is_over_maxmemory() { EvictionOutcome::InProgress } else { EvictionOutcome::WithinLimit }
    }

    fn evict_key(&mut self, db: usize, key: &[u8]) {
        self.clients.is_evicting = true;
        if self.site.is_none() || !self.own_site().evict_within_site(Key { db, name: key }, Removal::Evicted)
        {
            self.data.remove(db, key, Removal::Evicted);
        }
        if !self.data.indexes.is_empty() {
            // What they have of the key counts, too.
            self.data.catch_up_indexes();
        }
        self.deliver_notifications();
        self.data.propagation.finish_request();
        self.clients.is_evicting = false;
    }
}
