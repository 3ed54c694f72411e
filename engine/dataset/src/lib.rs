//! The keys, and all that acts on them: how commands look them up and change them, expiry, what replicas and the
//! append-only file learn of a change, and who watches, awaits or caches a key.
//!
//! [`Dataset`] knows clients by their number only. It knows no sessions, users or scripts, and sends nothing: what
//! clients have to be told waits in `notifications` until the engine delivers it.
//!
//! - `table`: what a command is; `context`: what the handler of a command on keys gets; `arguments`: shared parsers;
//! - `budgets`: what a request may take, and whether a large write fits;
//! - `lookup`: look-ups, and the one place that notices a changed key; `collections`: reading and editing
//!   collections; `writes`: storing, moving and flushing; `removal`: the one way out for a key;
//! - `expiry`, `element_expiry`: expired keys, fields and members; `holds`: when data may change;
//!   `held_keys`: the keys of requests across shards;
//! - `propagation`: the replication stream; `observer`, `edits`: typed changes; `journal`: the keys that have changed;
//! - `notifications`, `watches`, `blocking`, `tracking`: the clients that learn of a change;
//! - `items`: the flags and CAS numbers of Memcached's clients;
//! - `lending`: keys on which another thread runs a request;
//! - `indexes`, `cursors`: search;
//! - `facts`: what tests and the simulator are told.
#![forbid(unsafe_code)]

pub mod access_clock;
pub mod adaptive;
pub mod arguments;
pub mod blocked_clients;
mod blocking;
pub mod budgets;
mod client_id;
pub mod collections;
mod context;
pub mod cursors;
pub mod edits;
pub mod element_expiry;
pub mod error;
mod expiry;
pub mod facts;
mod freeing;
pub mod held_keys;
mod holds;
pub mod hyperloglog;
pub mod indexes;
mod items;
mod journal;
pub mod lending;
mod lookup;
pub mod notifications;
mod observer;
pub mod prefixes;
pub mod propagation;
pub mod removal;
pub mod stream_readers;
pub mod table;
pub mod tracking;
mod unwritten_keys;
pub mod watches;
mod writes;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::{Nanos, Now};
use squall_commit::Participant;
use squall_config::{Config, EvictionPolicy};
use squall_search::Indexes;
use squall_store::{Keyspace, LazyFreeQueue, Partitioning, Slot, fnv, slot_of};

use crate::blocked_clients::BlockedClients;
use crate::cursors::Cursors;
use crate::facts::{DataFact, FactList};
use crate::propagation::Propagation;
use crate::stream_readers::StreamReaders;
use crate::tracking::Tracking;
use crate::watches::Watches;
use collections::set_encoding_limits;
use expiry::LocalVolatileKeys;
use notifications::Notification;

pub use client_id::ClientId;
pub use context::{Blocking, DataContext, SlowFrom, SlowReply};
pub use error::{CommandError, CommandResult};
pub use holds::{Hold, Pause, WriteHolds, Writer};
pub use journal::{Change, Journal, JournalPosition};
pub use lookup::{Caller, string_of};
pub use observer::{ElementChange, KeyChange, Observer};
pub use unwritten_keys::UnwrittenKeys;

/// Whether this server takes writes from clients or from its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    Primary,
    Replica,
}

/// The keys, and all that acts on them.
pub struct Dataset {
    pub keyspace: Keyspace,
    /// The engine's configuration. `Engine::configure` changes both.
    pub config: Arc<Config>,
    /// Set by the node at the start of each turn. All commands of a turn see the same time.
    pub now: Now,
    /// All randomness of the server.
    pub rng: ChaCha8Rng,
    /// Set by the node. It decides whether clients may write and whether expired keys are deleted.
    pub role: Role,
    /// True while a dataset is being loaded. Most commands are answered with `-LOADING`.
    pub loading: bool,
    /// A command of the primary or of the append-only file has read the clock. Another replay would give another result,
    /// so the node rewrites the file.
    pub has_replayed_clock_reading: bool,
    /// Whose commands are replayed from the primary or the append-only file.
    pub author: squall_store::rdb::Author,
    /// Whether the commands of a transaction are being executed.
    pub is_in_transaction: bool,
    /// Changes since the last snapshot began. The node resets it.
    pub dirty: u64,
    /// How often FLUSHALL or FLUSHDB has deleted keys.
    pub flushes: u64,
    pub propagation: Propagation,
    pub observer: Observer,
    pub facts: FactList<DataFact>,
    /// The keys that were looked up for the replies that are being written. They serve only to report reads among the facts.
    looked_up: FactList<facts::KeyHash>,
    /// Other servers write these keys concurrently, and the observer's consumer merges their changes.
    pub is_shared: bool,
    /// What the server's other shards take of `maxmemory`, and cannot evict.
    pub other_shards_bytes: usize,
    /// Set for a command on a shared stream: what makes its ids differ from those that other servers choose.
    pub id_mark: Option<u16>,
    pub stream_readers: StreamReaders,
    pub watches: Watches,
    pub blocked_clients: BlockedClients,
    pub tracking: Tracking,
    pub stats: DataStats,
    /// Why nothing may be written now.
    pub write_holds: WriteHolds,
    /// Slots that an atomic slot migration is importing. Their keys are not visible before the import is complete.
    pub hidden_slots: BTreeSet<Slot>,
    /// Slots whose owner is about to change. Their keys expire at the next owner, so that only one node reports it.
    pub paused_slots: BTreeSet<Slot>,
    /// The holds, stored parts and decisions of requests across shards.
    pub cross_shard: Participant,
    /// What finds documents by their contents.
    pub indexes: Indexes,
    pub cursors: Cursors,
    /// What the policy `allkeys-adaptive` keeps beside the keys.
    pub adaptive: adaptive::Adaptive,
    /// `DEBUG SET-ACTIVE-EXPIRE`.
    pub active_expire: bool,
    /// What clients have to be told of changes, in order.
    notifications: Vec<Notification>,
    /// The fields of a hash that the next event is about.
    named_subkeys: Vec<Bytes>,
    /// Flushed and removed values that are still to be freed.
    lazy_free_queue: LazyFreeQueue,
    /// The memory of the keys and of that queue, when the queue got its first content.
    held_bytes_before_freeing: usize,
    /// Volatile keys that exist on this replica only.
    local_volatile_keys: LocalVolatileKeys,
    cas_numbers: items::CasNumbers,
    /// The `flush_all` of a Memcached client that waits for its time. It travels with the keys.
    pub delayed_flush: Option<squall_store::rdb::DelayedFlush>,
    /// What the configuration gives each request.
    request_budget: squall_store::budget::Budget,
    /// The session that the current command runs for.
    pub caller: Caller,
}

/// A thread of its own may hold it.
const _: () = {
    const fn is_send<T: Send>() {}
    is_send::<Dataset>();
};

/// Counters for INFO.
#[derive(Clone, Copy, Default, Debug)]
pub struct DataStats {
    pub keyspace_hits: u64,
    pub keyspace_misses: u64,
    pub expired_keys: u64,
    /// Hash fields.
    pub expired_fields: u64,
    /// Those keys and fields that no command accessed.
    pub expired_keys_active: u64,
    pub expired_fields_active: u64,
    pub evicted_keys: u64,
    /// Entries freed by the lazy-free queue.
    pub lazyfreed_entries: u64,
    /// Estimated share of volatile keys that have expired but are not deleted yet. A moving average over
    /// expiry cycles.
    pub expired_stale_share: f64,
}

impl DataStats {
    /// Updates the average after an expiry cycle that found `due` expired keys among `volatile` ones.
    fn record_expired_share(&mut self, due: usize, volatile: usize) {
        const WEIGHT: f64 = 0.05;
        let share = if volatile == 0 { 0.0 } else { due as f64 / volatile as f64 };
        self.expired_stale_share = share * WEIGHT + self.expired_stale_share * (1.0 - WEIGHT);
    }
}

impl Dataset {
    /// Creates a dataset without keys. All randomness derives from `seed`.
    pub fn new(config: Arc<Config>, seed: [u8; 32], now: Now) -> Dataset {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let databases = config.database_count();
        Dataset {
            keyspace: new_keyspace(&config, databases, rng.next_u64(), now),
            is_shared: false,
            other_shards_bytes: 0,
            id_mark: None,
            stream_readers: StreamReaders::default(),
            indexes: Indexes::new(crate::indexes::text_settings(&config)),
            cross_shard: Participant::new(Nanos::from_millis(config.group_timeout_ms)),
            request_budget: budgets::request_budget(&config),
            config,
            now,
            rng,
            role: Role::Primary,
            loading: false,
            has_replayed_clock_reading: false,
            author: Default::default(),
            is_in_transaction: false,
            dirty: 0,
            flushes: 0,
            propagation: Propagation::default(),
            observer: Observer::default(),
            facts: FactList::default(),
            looked_up: FactList::default(),
            watches: Watches::new(databases),
            blocked_clients: BlockedClients::new(databases),
            tracking: Tracking::default(),
            stats: DataStats::default(),
            write_holds: WriteHolds::default(),
            hidden_slots: BTreeSet::new(),
            paused_slots: BTreeSet::new(),

            cursors: Cursors::default(),
            adaptive: adaptive::Adaptive::default(),
            active_expire: true,
            notifications: Vec::new(),
            named_subkeys: Vec::new(),
            lazy_free_queue: LazyFreeQueue::default(),
            held_bytes_before_freeing: 0,
            local_volatile_keys: LocalVolatileKeys::default(),
            cas_numbers: items::CasNumbers::default(),
            delayed_flush: None,
            caller: Caller::default(),
        }
    }

    /// Creates an empty keyspace with this server's configuration, for example to load a snapshot into.
    pub fn create_keyspace(&mut self) -> Keyspace {
        new_keyspace(&self.config, self.keyspace.databases(), self.rng.next_u64(), self.now)
    }

    /// Replaces all keys. The old ones are freed in slices. All watched keys count as changed.
    pub fn replace_keyspace(&mut self, keyspace: Keyspace) {
        assert_eq!(keyspace.databases(), self.keyspace.databases(), "both datasets have the same shape");
        let mut old = std::mem::replace(&mut self.keyspace, keyspace);
        self.free_later(old.flush_all());
        self.note_replaced_keys();
    }

    /// Other keys have taken the place of all.
    pub fn note_replaced_keys(&mut self) {
        self.observer.journal.record_beyond_keys();
        self.local_volatile_keys = LocalVolatileKeys::default();
        for db in 0..self.keyspace.databases() {
            self.signal_modified_where(db, |_, _, _| true);
        }
        self.rebuild_indexes();
        self.invalidate_everything();
    }

    pub fn is_lfu(&self) -> bool {
        matches!(self.config.maxmemory_policy, EvictionPolicy::AllKeysLfu | EvictionPolicy::VolatileLfu)
    }

    /// The slot of all keys of a database, if `cluster-whole-databases` names it.
    #[inline]
    pub fn slot_of_database(&self, db: usize) -> Option<Slot> {
        if db < self.keyspace.databases() { self.keyspace.db(db).only_slot() } else { None }
    }

    #[inline]
    pub fn slot_of_key(&self, db: usize, key: &[u8]) -> Slot {
        self.slot_of_database(db).unwrap_or_else(|| slot_of(key))
    }

    /// Whether the key belongs to a slot that an atomic slot migration is importing.
    pub fn is_in_hidden_slot(&self, db: usize, key: &[u8]) -> bool {
        !self.hidden_slots.is_empty() && self.hidden_slots.contains(&self.slot_of_key(db, key))
    }

    /// The number of keys in a slot that clients can see.
    pub fn visible_keys_in_slot(&self, db: usize, slot: Slot) -> usize {
        if self.hidden_slots.contains(&slot) { 0 } else { self.keyspace.db(db).slot_len(slot) }
    }

    /// The number of keys in a database that clients cannot see yet.
    pub fn hidden_keys_len(&self, db: usize) -> usize {
        self.hidden_slots.iter().map(|slot| self.keyspace.db(db).slot_len(*slot)).sum()
    }

    /// The number of keys in a slot, over all databases.
    pub fn keys_in_slot(&self, slot: Slot) -> usize {
        // Callers ask for thousands of slots in a row, and most databases are empty.
        let databases = (0..self.keyspace.databases()).map(|db| self.keyspace.db(db));
        databases.filter(|db| !db.is_empty()).map(|db| db.slot_len(slot)).sum()
    }
}

/// `random_seed` decides the order of keys unless `hash-seed` does.
fn new_keyspace(config: &Config, databases: usize, random_seed: u64, now: Now) -> Keyspace {
    let partitioning = if config.cluster_enabled { Partitioning::BySlot } else { Partitioning::ByHash };
    let mut keyspace = match config.hash_seed.as_str() {
        "" => Keyspace::new(databases, random_seed, partitioning),
        text => {
            // Equal seeds let a SCAN that one server began go on at another.
            let mut keyspace = Keyspace::new(databases, fnv::digest(text.as_bytes()), partitioning);
            keyspace.keep_hash_seed();
            keyspace
        }
    };
    for db in config.cluster_whole_databases.iter().filter(|_| config.cluster_enabled) {
        keyspace.keep_in_slot(*db, squall_store::slot_of_database(*db));
    }
    keyspace.set_new_entry_access(access_clock::initial_access(config, now));
    set_encoding_limits(config, keyspace.limits_mut());
    keyspace
}
