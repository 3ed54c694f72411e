//! The access word of an entry: the time of its last use under an LRU policy, of its last change under an LRM policy, a
//! usage counter under an LFU policy, its uses and age under the adaptive one. OBJECT and eviction read it, and RDB files store
//! it. `squall_store::access_clock` defines its bits.

use rand_core::Rng;
use squall_clock::Now;
use squall_config::{Config, EvictionPolicy};
use squall_store::Entry;
use squall_store::access_clock::{self, AccessClock, LFU_COUNTER_START};

use crate::adaptive::Adaptive;

/// Records that the entry was read. Under an LRM policy only changes count as uses.
#[inline]
pub(crate) fn touch_read(
    entry: &Entry,
    config: &Config,
    now: Now,
    adaptive: &mut Adaptive,
    rng: &mut impl Rng,
) {
    if !matches!(config.maxmemory_policy, EvictionPolicy::AllKeysLrm | EvictionPolicy::VolatileLrm) {
        touch(entry, config, now, adaptive, rng);
    }
}

/// Records a use of the entry at `now`.
#[inline]
pub fn touch(entry: &Entry, config: &Config, now: Now, adaptive: &mut Adaptive, rng: &mut impl Rng) {
    entry.touch(match config.maxmemory_policy {
        EvictionPolicy::AllKeysLfu | EvictionPolicy::VolatileLfu => lfu_access(
            incremented_counter(frequency(entry.access(), config, now), config.lfu_log_factor, rng),
            now,
        ),
        EvictionPolicy::AllKeysAdaptive => {
            let state = access_clock::adaptive_state(entry.access());
            adaptive_access(adaptive.note_hit(state), now)
        }
        _ => lru_access(now),
    });
}

/// Records that a command has not found a key.
#[inline]
pub(crate) fn note_miss(db: usize, key: &[u8], config: &Config, adaptive: &mut Adaptive) {
    if config.maxmemory_policy == EvictionPolicy::AllKeysAdaptive {
        adaptive.note_miss(db, key);
    }
}

/// Whether the access word depends on earlier uses.
#[inline]
pub(crate) fn counts_uses(config: &Config) -> bool {
    use EvictionPolicy::{AllKeysAdaptive, AllKeysLfu, VolatileLfu};
    matches!(config.maxmemory_policy, AllKeysLfu | VolatileLfu | AllKeysAdaptive)
}

#[inline]
pub(crate) fn adaptive_access(state: u16, now: Now) -> u32 {
    access_clock::adaptive_access_word(state, lru_clock(now))
}

pub fn lru_clock(now: Now) -> u32 {
    now.unix_seconds() as u32
}

#[inline]
pub(crate) fn lru_access(now: Now) -> u32 {
    access_clock::lru_access_word(lru_clock(now))
}

fn lfu_access(counter: u8, now: Now) -> u32 {
    access_clock::lfu_access_word(counter, lru_clock(now))
}

/// The access word of an entry created at `now`.
pub(crate) fn initial_access(config: &Config, now: Now) -> u32 {
    match config.maxmemory_policy {
        EvictionPolicy::AllKeysLfu | EvictionPolicy::VolatileLfu => lfu_access(LFU_COUNTER_START, now),
        _ => lru_access(now),
    }
}

/// Seconds since the entry was last used.
pub fn idle_seconds(access: u32, now: Now) -> u64 {
    access_clock::idle_seconds(access, lru_clock(now))
}

/// The entry's logarithmic LFU counter, decayed up to `now`.
pub fn frequency(access: u32, config: &Config, now: Now) -> u8 {
    access_clock::lfu_counter(access, lru_clock(now), config.lfu_decay_time_minutes)
}

/// Which access information a snapshot stores: the information that the eviction policy uses, if it uses any.
pub fn snapshot_recency(config: &Config, now: Now) -> AccessClock {
    match config.maxmemory_policy {
        EvictionPolicy::AllKeysLru
        | EvictionPolicy::AllKeysAdaptive
        | EvictionPolicy::VolatileLru
        | EvictionPolicy::AllKeysLfu
        | EvictionPolicy::VolatileLfu => stored_recency(config, now),
        _ => AccessClock::Off,
    }
}

/// The meaning of access words under the current policy. Access information read from a snapshot is converted
/// to it.
pub fn stored_recency(config: &Config, now: Now) -> AccessClock {
    match config.maxmemory_policy {
        EvictionPolicy::AllKeysLfu | EvictionPolicy::VolatileLfu => {
            AccessClock::Lfu { clock_seconds: lru_clock(now), decay_minutes: config.lfu_decay_time_minutes }
        }
        _ => AccessClock::Lru { clock_seconds: lru_clock(now) },
    }
}

/// Counts one more use. The higher the counter, the less likely it grows.
fn incremented_counter(counter: u8, log_factor: u32, rng: &mut impl Rng) -> u8 {
    let above_start = u64::from(counter.saturating_sub(LFU_COUNTER_START));
    let one_in = above_start * u64::from(log_factor) + 1;
    let grows = rng.next_u64().is_multiple_of(one_in);
    counter.saturating_add(u8::from(grows))
}
