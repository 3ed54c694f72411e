//! Merges the datasets that a standalone server of release 0.2.0 has kept for its shards. Keys are moved, so
//! none is held twice. The driver reads a [`Part`] from the files of each shard, and starts the node with the
//! merged one. `layout` is the record of the shards on the disk.

mod layout;

use std::mem::discriminant;

use bytes::Bytes;
use squall_clock::Now;
use squall_commands::Engine;
use squall_commands::config::{Config, Shard};
use squall_store::rdb::{Attachments, Aux};
use squall_store::time_series::{TimeSeries, filling_rule};
use squall_store::{Keyspace, LazyFreeQueue, Slot, SnapshotOptions, SnapshotState};

use crate::check::{ExpiredBetween, slot_in};
pub use crate::persistence::first_log;
pub use layout::Layout;

const SLICE_KEYS: usize = 1 << 16;
const SLICE_BYTES: usize = 1 << 20;

/// A dataset without a node.
pub struct Part {
    pub(crate) keyspace: Keyspace,
    pub(crate) aux: Aux,
    pub(crate) options: SnapshotOptions,
    /// Those of a server that was running, as in `aclfile`.
    pub(crate) users: Option<Bytes>,
    /// The append-only file holds exactly this data.
    pub(crate) is_logged: bool,
    /// The node's own files do not have this data yet.
    pub is_unsaved: bool,
}

impl Part {
    pub fn key_count(&self) -> usize {
        self.keyspace.len()
    }

    /// The databases that have keys.
    pub fn used_databases(&self) -> Vec<usize> {
        (0..self.keyspace.databases()).filter(|db| !self.keyspace.db(*db).is_empty()).collect()
    }

    /// The source and the target of a compaction rule that a cluster would put into different slots.
    pub fn rule_across_slots(&self, whole_databases: &[usize]) -> Option<(&[u8], &[u8])> {
        (0..self.keyspace.databases()).find_map(|db| {
            let (keys, slot) = (self.keyspace.db(db), |key| slot_in(whole_databases, db, key));
            let series = keys.iter().filter(|entry| entry.collection::<TimeSeries>().is_some());
            let mut rules =
                series.filter_map(|target| Some((filling_rule(keys, target.key())?.0, target.key())));
            rules.find(|(source, target)| slot(source) != slot(target))
        })
    }

    /// Notes that the files for this data could not be written.
    pub fn mark_unsaved(&mut self) {
        self.is_unsaved = true;
        self.is_logged = false;
    }

    /// Whether most keys lie in the slots of this shard. If not, the file has been taken from another folder.
    pub fn belongs_to_shard(&self, index: u16, count: u16) -> bool {
        let (first, last) = Shard::slots(index, count);
        let databases = (0..self.keyspace.databases()).map(|db| self.keyspace.db(db));
        let mut own_keys = 0;
        for db in databases.filter(|db| !db.is_empty()) {
            own_keys += (first.index()..=last.index()).map(|slot| db.slot_len(Slot::at(slot))).sum::<usize>();
        }
        2 * own_keys >= self.keyspace.len()
    }

    /// Takes the expiry time from what has expired in this time, and returns the number of changed keys. The data then
    /// belongs to no offset of the replication history.
    pub fn keep_expired(&mut self, between: ExpiredBetween) -> u64 {
        self.aux.replication = None;
        between.persist_in(&mut self.keyspace)
    }

    /// The next pieces of an RDB file, and whether they are the last.
    pub fn snapshot_slice(&mut self) -> (Vec<Bytes>, bool) {
        if !self.keyspace.snapshot_running() {
            let aux = Aux { aof_base: self.is_logged, ..self.aux.clone() };
            self.keyspace.begin_snapshot(self.options, &aux).expect("none is running");
        }
        let (pieces, state) = self.keyspace.take_snapshot_slice(SLICE_BYTES);
        (pieces, state == SnapshotState::Done)
    }

    pub fn abort_snapshot(&mut self) {
        drop(self.keyspace.abort_snapshot());
    }
}

/// Collects the parts of all shards.
pub struct Merger {
    /// An engine without keys, which collects the functions and the definitions of indexes.
    common: Box<Engine>,
    keyspace: Keyspace,
    /// The header of the first part.
    header: Option<Aux>,
    /// The database whose keys are being moved, and those of them that are left.
    db: usize,
    unmoved: LazyFreeQueue,
}

impl Merger {
    pub fn new(config: &Config, seed: [u8; 32], now: Now) -> Merger {
        let mut common = Box::new(Engine::new(config.clone(), seed, now));
        let keyspace = common.data.create_keyspace();
        Merger { common, keyspace, header: None, db: 0, unmoved: LazyFreeQueue::default() }
    }

    /// Takes the functions and indexes of a part. After a crash the shards may differ in them, so each name
    /// keeps its first definition.
    pub fn add_definitions(&mut self, part: &Part) -> Result<(), String> {
        self.header.get_or_insert_with(|| part.aux.clone());
        let mut all = self.common.attachments();
        let theirs = &part.aux.attachments;
        let known = self.common.data.indexes.definitions().into_iter();
        let known: Vec<_> = known.map(|(sort, name, _)| (discriminant(&sort), name.to_vec())).collect();
        self.common.data.adopt_indexes(&theirs.indexes, &Default::default())?;
        for (sort, name, command) in self.common.data.indexes.definitions() {
            if !known.contains(&(discriminant(&sort), name.to_vec())) {
                all.indexes.push(command);
            }
        }
        all.functions = [&theirs.functions[..], &all.functions].concat();
        self.common.adopt(&all)
    }

    /// Takes a slice of the keys of a part. Returns false if it had none left.
    pub fn move_keys(&mut self, part: &mut Part) -> Result<bool, String> {
        if self.unmoved.is_empty() {
            let next = (0..part.keyspace.databases()).find(|db| !part.keyspace.db(*db).is_empty());
            let Some(db) = next else { return Ok(false) };
            self.db = db;
            self.unmoved = part.keyspace.flush(db);
        }
        let mut count = 0;
        while count < SLICE_KEYS
            && let Some(entries) = self.unmoved.take_entries()
        {
            count += entries.len();
            for entry in entries {
                self.keyspace.db_mut(self.db).insert_entry(entry).map_err(|entry| {
                    format!(
                        "two shards have the key \"{}\" of database {}",
                        entry.key().escape_ascii(),
                        self.db
                    )
                })?;
            }
        }
        Ok(true)
    }

    pub fn key_count(&self) -> usize {
        self.keyspace.len()
    }

    /// The merged dataset. It has the id of the first part, and continues no replication history.
    pub fn finish(self) -> Part {
        let Attachments { functions, indexes, .. } = self.common.attachments();
        let attachments = Attachments { functions, indexes, ..Attachments::default() };
        let hash_seed = Some(self.keyspace.hash_seed());
        Part {
            aux: Aux { attachments, replication: None, hash_seed, ..self.header.unwrap_or_default() },
            keyspace: self.keyspace,
            options: crate::snapshot::options(&self.common),
            users: None,
            is_logged: self.common.config.appendonly,
            is_unsaved: false,
        }
    }
}
