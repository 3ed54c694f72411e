//! Divides the data of a server among another number of shards, in memory. Keys are moved, so none is held twice. The
//! driver takes a [`Part`] from each old node, and starts each new node with one. `layout` is the record on the disk.

mod layout;

use std::mem::discriminant;
use std::sync::Arc;

use bytes::Bytes;
use squall_clock::Now;
use squall_commands::config::{Config, Shard};
use squall_commands::{Dataset, Engine};
use squall_store::rdb::{Attachments, Aux};
use squall_store::time_series::TimeSeries;
use squall_store::{
    Entry, Keyspace, LazyFreeQueue, SLOT_COUNT, SnapshotOptions, SnapshotState, slot_of, slot_of_database,
};

use crate::check::ExpiredBetween;
pub use crate::persistence::first_log;
pub use layout::Layout;

/// Dozens for each slot, so that its table stays in the processor's cache while they are inserted.
const ROUND_KEYS: usize = 1 << 20;
const SLICE_BYTES: usize = 1 << 20;

/// The data of one shard, without a node.
pub struct Part {
    pub(crate) keyspace: Keyspace,
    pub(crate) aux: Aux,
    pub(crate) options: SnapshotOptions,
    /// Those of a server that was running, as in `aclfile`.
    pub(crate) users: Option<Bytes>,
    /// The shard's append-only file holds exactly this data.
    pub(crate) is_logged: bool,
    /// The snapshot on the disk is older.
    pub is_unsaved: bool,
}

impl Part {
    pub fn key_count(&self) -> usize {
        self.keyspace.len()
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

pub struct Resharding {
    /// Has no keys. It collects the functions and indexes, which all shards get.
    common: Box<Engine>,
    layout: Layout,
    targets: Vec<Keyspace>,
    /// Of the first part.
    header: Option<(Aux, Option<Bytes>)>,
    /// The database of the current part that is being moved, and what is left of it.
    source: (usize, LazyFreeQueue),
}

/// Keys on their way into one shard. Any thread can insert them.
pub struct Batch {
    target: Keyspace,
    db: usize,
    by_slot: Vec<Vec<Entry>>,
}

impl Batch {
    pub fn insert(mut self) -> Result<Batch, String> {
        let (db, target) = (self.db, self.target.db_mut(self.db));
        let inserted = self.by_slot.drain(..).flatten().try_for_each(|entry| target.insert_entry(entry));
        inserted.map(|()| self).map_err(|entry| {
            format!("two shards have the key \"{}\" of database {db}", entry.key().escape_ascii())
        })
    }
}

impl Resharding {
    pub fn new(config: &Config, layout: &Layout, seed: [u8; 32], now: Now) -> Resharding {
        let common = Box::new(Engine::new(config.clone(), seed, now));
        let mut model = Dataset::new(Arc::new(layout.config_of(config, 0)), seed, now);
        Resharding {
            common,
            layout: layout.clone(),
            targets: (0..layout.count).map(|_| model.create_keyspace()).collect(),
            header: None,
            source: Default::default(),
        }
    }

    /// Takes all but the keys. After a crash the shards may differ: each name keeps its first definition.
    pub fn add(&mut self, part: &Part) -> Result<(), String> {
        check_rules(&part.keyspace, &self.layout)?;
        self.header.get_or_insert_with(|| (part.aux.clone(), part.users.clone()));
        let (mut all, theirs) = (self.common.attachments(), &part.aux.attachments);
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

    /// The next keys of a part that was added, as a batch for each shard. None if there are no more.
    pub fn begin_round(&mut self, part: &mut Part) -> Option<Vec<Batch>> {
        if self.source.1.is_empty() {
            let db = (0..part.keyspace.databases()).find(|db| !part.keyspace.db(*db).is_empty())?;
            self.source = (db, part.keyspace.flush(db));
        }
        let (db, source) = (self.source.0, &mut self.source.1);
        let only_slot = self.layout.whole_databases.contains(&db).then(|| slot_of_database(db));
        let (mut by_slot, mut count) = (Vec::new(), 0);
        by_slot.resize_with(SLOT_COUNT, Vec::new);
        while count < ROUND_KEYS
            && let Some(entries) = source.take_entries()
        {
            count += entries.len();
            for entry in entries {
                by_slot[usize::from(only_slot.unwrap_or_else(|| slot_of(entry.key())).number())].push(entry);
            }
        }
        let batch = |(target, index)| {
            let (first, last) = Shard::slots(index, self.layout.count);
            Batch {
                target,
                db,
                by_slot: by_slot.drain(..=usize::from(last.number() - first.number())).collect(),
            }
        };
        Some(self.targets.drain(..).zip(0..).map(batch).collect())
    }

    /// Takes the inserted batches back, in their order. Returns how many keys the shards have.
    pub fn end_round(&mut self, batches: Vec<Batch>) -> usize {
        self.targets.extend(batches.into_iter().map(|batch| batch.target));
        self.targets.iter().map(Keyspace::len).sum()
    }

    /// All parts have the id of the first old one, and continue no replication history.
    pub fn finish(self) -> Vec<Part> {
        let (header, users) = self.header.unwrap_or_default();
        let Attachments { functions, indexes, .. } = self.common.attachments();
        let attachments = Attachments { functions, indexes, ..Attachments::default() };
        let aux = Aux { attachments, replication: None, ..header };
        let part = |keyspace: Keyspace| Part {
            aux: Aux { hash_seed: Some(keyspace.hash_seed()), ..aux.clone() },
            keyspace,
            options: crate::snapshot::options(&self.common),
            users: users.clone(),
            is_logged: self.common.config.appendonly,
            is_unsaved: false,
        };
        self.targets.into_iter().map(part).collect()
    }
}

/// A rule of a time series works only within one slot.
fn check_rules(keyspace: &Keyspace, layout: &Layout) -> Result<(), String> {
    for db in (0..keyspace.databases()).filter(|db| layout.count > 1 && !layout.whole_databases.contains(db))
    {
        for entry in keyspace.db(db).iter() {
            let Some(series) = entry.collection::<TimeSeries>() else { continue };
            if let Some(rule) =
                series.rules().iter().find(|rule| slot_of(&rule.target) != slot_of(entry.key()))
            {
                return Err(format!(
                    "the time series \"{}\" of database {db} has a rule for \"{}\", which is in another slot. Rename \
                     both to one hash tag, delete the rule, or add the database to 'cluster-whole-databases'",
                    entry.key().escape_ascii(),
                    rule.target.escape_ascii()
                ));
            }
        }
    }
    Ok(())
}
