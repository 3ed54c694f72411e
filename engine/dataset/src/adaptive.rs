//! The policy `allkeys-adaptive`: it learns how soon keys of each sort are read again, and evicts those that promise the fewest
//! hits for the time that they would stay. The literature calls this measure the hit density.
//!
//! Keys are sorted by two things: how often they were used, up to three times, and how long ago. For each sort, the policy counts the
//! hits, and estimates the number of keys from the samples that eviction draws anyway. So it protects new keys if these are read
//! soon, gives them up if they are not, and drops a key after its first read if second reads are rare.
//!
//! An evicted key leaves a ghost: a fingerprint with the key's state. A miss of a ghost counts as a hit, so the policy also learns
//! about the sorts that it evicts. A key that returns takes its uses up again.
//!
//! Time is counted in evictions, so the policy does not depend on how fast requests come.

use squall_store::allocation::{Buffer, allocation_bytes};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A key's state has two bits for its uses, above the tick of the last use or write.
const TICK_BITS: u32 = 7;
const TICK_MASK: u16 = (1 << TICK_BITS) - 1;
const STATE_BITS: u32 = TICK_BITS + 2;
const STATE_MASK: u16 = (1 << STATE_BITS) - 1;
const USES_MAX: usize = 3;

/// A turnover is the time in which as many keys are evicted as there are. For keys without a use, it has so many ticks.
const TICKS_PER_TURNOVER: usize = 32;
/// Keys that were used stay longer, so their ticks are so many times as long.
const SLOW_TICK: u16 = 4;
/// A sample sets a greater age back to this one, before the ticks wrap around.
const AGE_MAX: u16 = 96;
/// Ages that agree in their three highest bits form a range, so each doubling of the age has four ranges.
const RANGES_PER_DOUBLING: u16 = 4;
const AGE_RANGES: usize = age_range(TICK_MASK) + 1;
const SORTS: usize = (USES_MAX + 1) * AGE_RANGES;

/// The sorts are ranked anew so often in a turnover.
const PERIODS_PER_TURNOVER: usize = 8;
const PERIOD_EVICTIONS_MIN: usize = 128;
/// What is left of earlier counts after each period. They last for about four turnovers, which outlasts a scan.
const DECAY: f64 = 31.0 / 32.0;
/// A hit density far below any that is measured. It puts sorts without hits in the order of their uses and ages.
const PRIOR_DENSITY: f64 = 1e-6;

const GHOSTS_PER_KEY: usize = 2;
/// The ghosts take at most `maxmemory` divided by this.
const GHOSTS_DIVISOR: u64 = 100;

/// What the nine bits of a key or a ghost say at some time.
#[derive(Clone, Copy)]
struct History {
    uses: usize,
    /// Ticks since the last use or write.
    age: u16,
}

impl History {
    const NEW: History = History { uses: 0, age: 0 };

    #[inline]
    fn sort(self) -> usize {
        self.uses * AGE_RANGES + age_range(self.age)
    }
}

#[inline]
const fn age_range(age: u16) -> usize {
    // Setting the lowest bit only keeps the logarithm from being that of zero.
    let dropped_bits = ((age / RANGES_PER_DOUBLING) | 1).ilog2() as u16;
    (dropped_bits * RANGES_PER_DOUBLING + (age >> dropped_bits)) as usize
}

/// A value for each sort.
struct BySort<T>([T; SORTS]);

impl<T: Copy + Default> Default for BySort<T> {
    fn default() -> BySort<T> {
        BySort([T::default(); SORTS])
    }
}

/// The ticks so far. No key has to be visited to age it.
#[derive(Clone, Copy, Default)]
struct Clock(u16);

impl Clock {
    #[inline]
    fn tick_for(self, uses: usize) -> u16 {
        if uses == 0 { self.0 } else { self.0 / SLOW_TICK }
    }

    /// Ignores the fingerprint of a ghost.
    #[inline]
    fn decode(self, state: u16) -> History {
        let uses = usize::from((state & STATE_MASK) >> TICK_BITS);
        let age = self.tick_for(uses).wrapping_sub(state) & TICK_MASK;
        History { uses, age }
    }

    #[inline]
    fn encode(self, History { uses, age }: History) -> u16 {
        let tick = self.tick_for(uses).wrapping_sub(age.min(AGE_MAX)) & TICK_MASK;
        (uses as u16) << TICK_BITS | tick
    }
}

/// The counts of the current period.
#[derive(Default)]
struct Period {
    hits: BySort<u64>,
    sampled_keys: BySort<u64>,
    sampled_ghosts: BySort<u64>,
    /// Also counts the keys that have no state.
    samples: u64,
    evictions: usize,
}

#[derive(Default)]
pub struct Adaptive {
    clock: Clock,
    /// Towards the next tick.
    progress: usize,
    /// The number of keys when the period began. Zero before the first eviction.
    keys: usize,
    period: Period,
    /// The decayed hits of earlier periods, and the time that keys and ghosts have spent in each sort.
    hits: BySort<f64>,
    exposure: BySort<f64>,
    /// The sort with the highest rank is evicted first.
    ranks: BySort<u8>,
    /// By the hash of their keys: a fingerprint above a state, or zero. A ghost lasts until another one takes its place.
    ghosts: Vec<u16>,
    /// The place of the next ghost to sample.
    next_ghost: usize,
}

impl Adaptive {
    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.ghosts.buffer_bytes()
    }

    /// Forgets the ghosts and all counts. The next eviction makes a table that fits the limit.
    pub(crate) fn reset(&mut self) {
        *self = Adaptive { clock: self.clock, ..Adaptive::default() };
    }

    /// Keys with higher scores are evicted first. A `state` is `None` for a key that was loaded, or last used under another
    /// policy. Such keys have the highest score.
    #[inline]
    pub fn score(&self, state: Option<u16>) -> u16 {
        let Some(state) = state else { return u16::MAX };
        let history = self.clock.decode(state);
        u16::from(self.ranks.0[history.sort()]) << TICK_BITS | history.age
    }

    /// Counts a hit, and returns the key's new state.
    #[inline]
    pub(crate) fn note_hit(&mut self, state: Option<u16>) -> u16 {
        let history = state.map_or(History::NEW, |state| self.clock.decode(state));
        if state.is_some() {
            self.period.hits.0[history.sort()] += 1;
        }
        self.clock.encode(History { uses: USES_MAX.min(history.uses + 1), age: 0 })
    }

    /// Counts the hit that a key would have had, if it has a ghost.
    #[inline(never)]
    pub(crate) fn note_miss(&mut self, db: usize, key: &[u8]) {
        if let Some(place) = self.find_ghost(db, key) {
            let ghost = self.ghosts[place];
            self.ghosts[place] = ghost & !STATE_MASK | self.note_hit(Some(ghost));
        }
    }

    /// The state of a key whose value is replaced. That is no hit, because it would have worked without the key.
    #[inline]
    pub(crate) fn rewritten(&self, state: Option<u16>) -> u16 {
        let uses = state.map_or(0, |state| self.clock.decode(state).uses);
        self.clock.encode(History { uses, age: 0 })
    }

    /// The state of a key that is created.
    #[inline]
    pub(crate) fn admit(&mut self, db: usize, key: &[u8]) -> u16 {
        let ghost = self.find_ghost(db, key).map(|place| std::mem::take(&mut self.ghosts[place]));
        self.rewritten(ghost)
    }

    /// Counts a key that was drawn at random. Returns a new state for it, if it is so old that its age would soon wrap around.
    #[inline]
    pub fn note_sample(&mut self, state: Option<u16>) -> Option<u16> {
        self.period.samples += 1;
        let history = self.clock.decode(state?);
        self.period.sampled_keys.0[history.sort()] += 1;
        (history.age > AGE_MAX).then(|| self.clock.encode(history))
    }

    /// `keys` counts all keys.
    pub fn note_eviction(
        &mut self,
        (db, key): (usize, &[u8]),
        state: Option<u16>,
        maxmemory_bytes: u64,
        keys: impl FnOnce() -> usize,
    ) {
        if self.keys == 0
            || self.period.evictions >= PERIOD_EVICTIONS_MIN.max(self.keys / PERIODS_PER_TURNOVER)
        {
            self.end_period();
            self.keys = keys().max(1);
            self.fit_ghosts(maxmemory_bytes);
        }
        self.period.evictions += 1;
        let (place, fingerprint) = self.locate(db, key);
        if let (Some(ghost), Some(state)) = (self.ghosts.get_mut(place), state) {
            *ghost = fingerprint << STATE_BITS | state;
        }
        for _ in 0..GHOSTS_PER_KEY {
            self.sample_ghost();
        }
        self.progress += TICKS_PER_TURNOVER;
        while self.progress >= self.keys {
            self.progress -= self.keys;
            self.clock.0 = self.clock.0.wrapping_add(1);
        }
    }

    /// Counts the next ghost, and keeps its age from wrapping around.
    #[inline]
    fn sample_ghost(&mut self) {
        if self.next_ghost >= self.ghosts.len() {
            self.next_ghost = 0;
        }
        if let Some(ghost) = self.ghosts.get_mut(self.next_ghost).filter(|ghost| **ghost != 0) {
            let history = self.clock.decode(*ghost);
            self.period.sampled_ghosts.0[history.sort()] += 1;
            *ghost = *ghost & !STATE_MASK | self.clock.encode(history);
        }
        self.next_ghost += 1;
    }

    /// Adds the counts of the period to the earlier ones, and ranks the sorts.
    #[cold]
    fn end_period(&mut self) {
        let period = std::mem::take(&mut self.period);
        // Before the first eviction the clock stood still, so those hits say nothing about ages.
        if period.evictions > 0 {
            // The time that one sample stands for, in turnovers of one key.
            let key_weight = period.evictions as f64 / period.samples.max(1) as f64;
            let ghost_weight = self.ghosts.len() as f64 / (GHOSTS_PER_KEY * self.keys) as f64;
            for sort in 0..SORTS {
                let of_keys = period.sampled_keys.0[sort] as f64 * key_weight;
                let of_ghosts = period.sampled_ghosts.0[sort] as f64 * ghost_weight;
                self.exposure.0[sort] = self.exposure.0[sort] * DECAY + of_keys + of_ghosts;
                self.hits.0[sort] = self.hits.0[sort] * DECAY + period.hits.0[sort] as f64;
            }
        }
        let mut densities: [(f64, usize); SORTS] = std::array::from_fn(|sort| (self.hit_density(sort), sort));
        densities.sort_by(|one, other| other.0.total_cmp(&one.0));
        for (rank, (_, sort)) in densities.into_iter().enumerate() {
            self.ranks.0[sort] = rank as u8;
        }
    }

    /// The hits for each turnover that a key of this sort stays, if it is kept up to the age that pays best. A key that is rarely read
    /// at its present age is worth keeping if it will be read a little later.
    fn hit_density(&self, sort: usize) -> f64 {
        let uses = sort / AGE_RANGES;
        let mut hits = 0.0;
        // Without this, one hit of a sort that no sample has met would count infinitely.
        let mut exposure = 1.0;
        let mut best: f64 = 0.0;
        for older in sort..(uses + 1) * AGE_RANGES {
            hits += self.hits.0[older];
            exposure += self.exposure.0[older];
            best = best.max(hits / exposure);
        }
        best + PRIOR_DENSITY * (uses + 1) as f64 / (sort % AGE_RANGES + 1) as f64
    }

    /// Makes a new table if the number of keys has changed much.
    fn fit_ghosts(&mut self, maxmemory_bytes: u64) {
        // The next size class is at most a quarter larger.
        let bytes_max = (maxmemory_bytes / GHOSTS_DIVISOR / 5 * 4) as usize;
        let bytes = (self.keys * GHOSTS_PER_KEY * size_of::<u16>()).min(bytes_max);
        let len = allocation_bytes(bytes) / size_of::<u16>();
        if len > 2 * self.ghosts.len() || len < self.ghosts.len() / 2 {
            self.ghosts = vec![0; len];
        }
    }

    #[inline]
    fn find_ghost(&self, db: usize, key: &[u8]) -> Option<usize> {
        let (place, fingerprint) = self.locate(db, key);
        let ghost = self.ghosts.get(place)?;
        (ghost >> STATE_BITS == fingerprint).then_some(place)
    }

    /// The place of a key's ghost, and its fingerprint, which is never zero.
    #[inline]
    fn locate(&self, db: usize, key: &[u8]) -> (usize, u16) {
        let hash = xxh3_64_with_seed(key, db as u64);
        let place = (u128::from(hash) * self.ghosts.len() as u128) >> u64::BITS;
        (place as usize, (hash as u16 >> STATE_BITS).max(1))
    }
}
