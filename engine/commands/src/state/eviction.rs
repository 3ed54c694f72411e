//! Chooses the keys to evict. As in Redis, the victim is the best of a sample: `maxmemory-samples` keys are drawn from
//! all databases, and the best candidates of earlier samples are kept in a small pool.

use squall_clock::{Mono, Nanos, Now};
use squall_dataset::adaptive::Adaptive;
use squall_store::access_clock::{adaptive_state, with_adaptive_state};
use squall_store::sampling::below;
use squall_store::short_bytes::bytes_equal;
use squall_store::{Cursor, Entry, SegmentWalk, slot_of};

use crate::config::EvictionPolicy;
use crate::{Config, Dataset, access_clock};

/// Candidates kept from one sample to the next.
const POOL_LEN_MAX: usize = 16;
/// Random draws per wanted volatile key, before the database is scanned in order.
const DRAWS_PER_SAMPLE: usize = 8;
/// Keys of slots that are being imported are drawn again, up to so many times for one sample. The source goes on
/// sending changes of them, which would leave a part of an evicted value behind.
const REDRAWS_MAX: usize = 64;
/// Entries scanned in order to find a key that is not blessed.
const SCANNED_MAX: usize = 10_000;

/// State kept between evictions.
#[derive(Default)]
pub(crate) struct EvictionState {
    pool: Pool,
    search: Search,
    /// Since when the dataset has exceeded the limit.
    pub(crate) exceeded_since: Option<Mono>,
}

/// The best candidates of earlier samples.
#[derive(Default)]
struct Pool {
    /// Ordered by score, the best one last.
    candidates: Vec<Candidate>,
    /// The policy that the scores belong to.
    policy: Option<EvictionPolicy>,
}

/// Where the searches for rare victims continue: for volatile keys, and for keys that are not blessed.
#[derive(Default)]
struct Search {
    walk: SegmentWalk,
    cursor: Cursor,
}

struct Candidate {
    /// The candidate with the highest score is evicted first.
    score: u64,
    db: usize,
    key: Vec<u8>,
}

impl EvictionState {
    /// The next key to evict; `None` if the policy allows none. Candidates in the pool may have been used or deleted
    /// since they were added.
    pub fn choose_victim(&mut self, data: &mut Dataset, config: &Config) -> Option<(usize, Vec<u8>)> {
        let (EvictionState { pool, search, .. }, volatile_only) =
            (self, config.maxmemory_policy.is_volatile());
        if matches!(config.maxmemory_policy, EvictionPolicy::AllKeysRandom | EvictionPolicy::VolatileRandom) {
            let mut victim = None;
            search.sample(data, 1, |db, entry, _| victim = Some((db, entry.key().to_vec())));
            return victim;
        }
        let now = data.now;
        let is_adaptive = config.maxmemory_policy == EvictionPolicy::AllKeysAdaptive;
        pool.set_policy(config.maxmemory_policy);
        search.sample(data, config.maxmemory_samples as usize, |db, entry, adaptive| {
            if is_adaptive && let Some(state) = adaptive.note_sample(adaptive_state(entry.access())) {
                entry.touch(with_adaptive_state(entry.access(), state));
            }
            pool.add(score(entry, config, now, adaptive), db, entry.key());
        });
        while let Some(best) = pool.candidates.pop() {
            let db = best.db.min(data.keyspace.databases() - 1);
            let Some(entry) = data.keyspace.db(db).lookup(&best.key) else { continue };
            if !is_evictable(entry, volatile_only) {
                continue;
            }
            let present_score = score(entry, config, now, &data.adaptive);
            if present_score < best.score {
                pool.add(present_score, db, &best.key);
                continue;
            }
            if is_adaptive {
                let state = adaptive_state(entry.access());
                data.adaptive
                    .note_eviction((db, &best.key), state, config.maxmemory_bytes, || data.keyspace.len());
            }
            return Some((db, best.key));
        }
        None
    }

    /// How long the dataset has exceeded the limit.
    pub(crate) fn exceeded_for(&self, now: Mono) -> Nanos {
        self.exceeded_since.map_or(Nanos::ZERO, |since| now.since(since))
    }
}

#[inline]
fn score(entry: &Entry, config: &Config, now: Now, adaptive: &Adaptive) -> u64 {
    match config.maxmemory_policy {
        EvictionPolicy::VolatileTtl => entry.expire_at().map_or(0, |at| u64::MAX - at.0),
        EvictionPolicy::AllKeysLfu | EvictionPolicy::VolatileLfu => {
            255 - u64::from(access_clock::frequency(entry.access(), config, now))
        }
        EvictionPolicy::AllKeysAdaptive => {
            // Among equals the idle time decides.
            let score = adaptive.score(adaptive_state(entry.access()));
            u64::from(score) << u32::BITS | access_clock::idle_seconds(entry.access(), now)
        }
        _ => access_clock::idle_seconds(entry.access(), now),
    }
}

#[inline]
fn is_evictable(entry: &Entry, volatile_only: bool) -> bool {
    !entry.is_blessed() && (!volatile_only || entry.expire_at().is_some())
}

impl Search {
    /// Draws up to `count_max` keys that the policy allows to evict. A database is drawn by its number of such keys.
    fn sample(
        &mut self,
        data: &mut Dataset,
        count_max: usize,
        mut take: impl FnMut(usize, &Entry, &mut Adaptive),
    ) {
        let volatile_only = data.config.maxmemory_policy.is_volatile();
        let len_of = |data: &Dataset, db| data.keyspace.db(db).evictable_len(volatile_only);
        let databases = 0..data.keyspace.databases();
        let total: usize = databases.clone().map(|db| len_of(data, db)).sum();
        let count = count_max.min(total);
        if let Some(only) = databases.clone().find(|db| len_of(data, *db) == total) {
            return self.sample_database(data, only, count, |entry, adaptive| take(only, entry, adaptive));
        }
        for _ in 0..count {
            let (index, mut passed) = (below(&mut data.rng, total).expect("there are keys"), 0);
            let db = databases.clone().find(|db| {
                passed += len_of(data, *db);
                index < passed
            });
            let db = db.expect("the lengths add up to the total");
            self.sample_database(data, db, 1, |entry, adaptive| take(db, entry, adaptive));
        }
    }

    /// The database has at least `count` keys that may be evicted.
    fn sample_database(
        &mut self,
        data: &mut Dataset,
        db: usize,
        count: usize,
        mut take: impl FnMut(&Entry, &mut Adaptive),
    ) {
        let (volatile_only, whole) = (data.config.maxmemory_policy.is_volatile(), data.slot_of_database(db));
        let Dataset { keyspace, rng, hidden_slots, adaptive, .. } = data;
        let mut take = |entry: &Entry| take(entry, adaptive);
        let (database, mut taken, mut draws_left) = (keyspace.db(db), 0, count * DRAWS_PER_SAMPLE);
        while taken < count && draws_left > 0 {
            assert!(!database.is_empty(), "a database with keys");
            for mut entry in database.random_sample(rng, draws_left.min(count - taken)) {
                draws_left -= 1;
                for _ in 0..if hidden_slots.is_empty() { 0 } else { REDRAWS_MAX } {
                    if !hidden_slots.contains(&whole.unwrap_or_else(|| slot_of(entry.key()))) {
                        break;
                    }
                    entry = database.random(rng).expect("a database with keys");
                }
                if is_evictable(entry, volatile_only) {
                    take(entry);
                    taken += 1;
                }
            }
        }
        if taken > 0 || count == 0 {
            return;
        }
        // Such keys are too rare to be found at random: scan for them.
        if volatile_only {
            // Each round passes a volatile key, which may be blessed.
            for _ in 0..database.volatile_len() {
                let found = database.next_volatile(&mut self.walk).filter(|entry| !entry.is_blessed());
                for entry in found.take(count) {
                    take(entry);
                    taken += 1;
                }
                if taken > 0 {
                    break;
                }
            }
            return;
        }
        let mut examined = 0;
        while taken == 0 && examined < SCANNED_MAX.max(database.len()) {
            self.cursor = database.scan(self.cursor, count.max(64), |entry| {
                examined += 1;
                if is_evictable(entry, volatile_only) && taken < count {
                    take(entry);
                    taken += 1;
                }
            });
            examined += 1;
        }
    }
}

impl Pool {
    /// Clears the pool if the policy has changed, since scores of different policies are not comparable.
    fn set_policy(&mut self, policy: EvictionPolicy) {
        if self.policy.replace(policy) != Some(policy) {
            self.candidates.clear();
        }
    }

    /// The key is copied only if it gets a place.
    fn add(&mut self, score: u64, db: usize, key: &[u8]) {
        let is_full = self.candidates.len() == POOL_LEN_MAX;
        if is_full && score <= self.candidates[0].score
            || self.candidates.iter().any(|known| known.db == db && bytes_equal(&known.key, key))
        {
            return;
        }
        let mut buffer = if is_full { self.candidates.remove(0).key } else { Vec::new() };
        key.clone_into(&mut buffer);
        let position = self.candidates.partition_point(|known| known.score < score);
        self.candidates.insert(position, Candidate { score, db, key: buffer });
    }
}
