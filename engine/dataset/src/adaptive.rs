//! The policy `allkeys-adaptive`: LRFU with ghosts, whose half-life follows the load.
//!
//! A key has a weight. Each use adds one, up to four, and all weights halve after some number of evictions. So the policy does
//! not depend on how fast requests come. The lightest key of a sample is evicted, and leaves a ghost: a fingerprint with its weight.
//! A key that returns takes that weight up again.
//!
//! A long half-life favours frequency, as LFU does, and a short one recency, as LRU does. The ghosts tell which is right. If those of
//! keys that were used once return much more often than the others, old uses count for too much, and the half-life is halved.
//! Otherwise it grows.
//!
//! A weight is kept as the time at which it is one, on a clock that evictions advance. No key has to be visited to age it.

use squall_store::allocation::{Buffer, allocation_bytes};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Ticks of the clock in a half-life.
const TICKS: u8 = 16;
/// The heaviest key has the weight one after so many ticks.
const LEAD_MAX: u8 = 2 * TICKS;

/// Half-lives are counted in evictions, and in these parts of the number of keys.
const PARTS: u64 = 64;
const HALF_LIFE_MIN: u64 = PARTS / 2;
const HALF_LIFE_MAX: u64 = PARTS * 8;
/// The half-life is adjusted so often while as many keys are evicted as there are.
const WINDOWS: usize = 16;
const WINDOW_MIN: usize = 256;

const GHOSTS_PER_KEY: usize = 2;
/// The ghosts take at most `maxmemory` divided by this.
const GHOSTS_DIVISOR: u64 = 100;

/// In a weight, above its time: the key was used more than once.
const REUSED: u16 = 1 << 8;
/// In a ghost, its fingerprint lies above these. Zero stands for no ghost.
const WEIGHT_BITS: u32 = 9;

/// For each lightness, the ticks until the weight is one after another use.
const LEADS_AFTER_USE: [u8; 256] = {
    const ONE: u64 = 1 << 30;
    /// 2^(-1/16)
    const DECAY: u64 = 1_028_218_693;
    let (mut weights, mut leads, mut at) = ([4 * ONE; 256], [0; 256], 1);
    while at < 256 {
        weights[at] = weights[at - 1] * DECAY / ONE;
        at += 1;
    }
    while at > 0 {
        at -= 1;
        let mut nearest = 0;
        while (weights[nearest] + weights[nearest + 1]) / 2 > weights[at] + ONE {
            nearest += 1;
        }
        leads[at] = LEAD_MAX - nearest as u8;
    }
    leads
};

/// The time by which weights decay. It wraps around, long after a key that is not used has been evicted.
#[derive(Clone, Copy, Default)]
pub struct DecayClock(u8);

impl DecayClock {
    /// The ticks in which the greatest weight decays to this one.
    #[inline]
    pub fn lightness(self, weight: u16) -> u8 {
        self.0.wrapping_add(LEAD_MAX).wrapping_sub(weight as u8)
    }

    #[inline]
    pub(crate) fn first_use(self) -> u16 {
        self.0.into()
    }

    #[inline]
    pub(crate) fn another_use(self, weight: u16) -> u16 {
        REUSED | u16::from(self.0.wrapping_add(LEADS_AFTER_USE[usize::from(self.lightness(weight))]))
    }
}

pub struct Adaptive {
    pub clock: DecayClock,
    /// Towards the next tick.
    progress: u64,
    half_life: u64,
    /// The number of keys when the window began, and the evictions until it ends.
    keys: usize,
    window_left: usize,
    /// By the hash of their keys. A ghost lasts until another one takes its place.
    ghosts: Vec<u16>,
    /// The ghosts of keys that were used once, and the others: how many there are, and how many have returned in this window.
    held: [u64; 2],
    returned: [u64; 2],
}

impl Default for Adaptive {
    fn default() -> Adaptive {
        Adaptive {
            clock: DecayClock::default(),
            progress: 0,
            half_life: HALF_LIFE_MAX,
            keys: 0,
            window_left: 0,
            ghosts: Vec::new(),
            held: [0; 2],
            returned: [0; 2],
        }
    }
}

impl Adaptive {
    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.ghosts.buffer_bytes()
    }

    /// The next eviction makes a table that fits the limit.
    pub(crate) fn forget_ghosts(&mut self) {
        *self = Adaptive { clock: self.clock, ..Adaptive::default() };
    }

    /// The weight of a key that is created.
    #[inline]
    pub(crate) fn admit(&mut self, db: usize, key: &[u8]) -> u16 {
        let (place, fingerprint) = self.locate(db, key);
        let Some(ghost) = self.ghosts.get_mut(place).filter(|ghost| **ghost >> WEIGHT_BITS == fingerprint)
        else {
            return self.clock.first_use();
        };
        let ghost = std::mem::take(ghost);
        self.held[class_of(ghost)] -= 1;
        self.returned[class_of(ghost)] += 1;
        self.clock.another_use(ghost)
    }

    /// `weight` is `None` for a key that was last used under another policy. `keys` counts all keys.
    pub fn note_eviction(
        &mut self,
        (db, key): (usize, &[u8]),
        weight: Option<u16>,
        maxmemory_bytes: u64,
        keys: impl FnOnce() -> usize,
    ) {
        if self.window_left == 0 {
            self.begin_window(keys().max(1), maxmemory_bytes);
        }
        self.window_left -= 1;
        let (place, fingerprint) = self.locate(db, key);
        if let (Some(ghost), Some(weight)) = (self.ghosts.get_mut(place), weight) {
            self.held[class_of(*ghost)] -= u64::from(*ghost != 0);
            self.held[class_of(weight)] += 1;
            *ghost = fingerprint << WEIGHT_BITS | weight;
        }
        self.progress += u64::from(TICKS) * PARTS;
        let tick = self.half_life * self.keys as u64;
        if self.progress >= tick {
            // What was gathered for a longer tick gives no more than one.
            let ticks = (u64::from(TICKS) * PARTS / tick).max(1);
            self.clock.0 = self.clock.0.wrapping_add(ticks as u8);
            self.progress %= tick;
        }
    }

    #[cold]
    fn begin_window(&mut self, keys: usize, maxmemory_bytes: u64) {
        let [once, reused] = std::mem::take(&mut self.returned);
        // So many reused keys would have returned at the rate of the others. Two standard deviations are taken for chance.
        let expected = once * self.held[1] / (self.held[0] + 1);
        self.half_life = match expected > reused + reused / 2 + 2 * expected.isqrt() {
            true => (self.half_life / 2).max(HALF_LIFE_MIN),
            false => (self.half_life + self.half_life / 10).min(HALF_LIFE_MAX),
        };
        (self.keys, self.window_left) = (keys, (keys / WINDOWS).max(WINDOW_MIN));
        // The next size class is at most a quarter larger.
        let bytes_max = (maxmemory_bytes / GHOSTS_DIVISOR / 5 * 4) as usize;
        let len =
            allocation_bytes((keys * GHOSTS_PER_KEY * size_of::<u16>()).min(bytes_max)) / size_of::<u16>();
        if len > 2 * self.ghosts.len() || len < self.ghosts.len() / 2 {
            (self.ghosts, self.held) = (vec![0; len], [0; 2]);
        }
    }

    /// The place of a key's ghost, and its fingerprint.
    #[inline]
    fn locate(&self, db: usize, key: &[u8]) -> (usize, u16) {
        let hash = xxh3_64_with_seed(key, db as u64);
        let place = (u128::from(hash) * self.ghosts.len() as u128) >> u64::BITS;
        (place as usize, (hash as u16 >> WEIGHT_BITS).max(1))
    }
}

#[inline]
fn class_of(weight: u16) -> usize {
    usize::from(weight & REUSED != 0)
}
