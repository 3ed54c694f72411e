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
    Cursor, Db, Keyspace, Removed, SnapshotOptions, SnapshotState, StringRef, slot_of, slot_of_database,
};

pub use crate::persistence::first_log;
pub use layout::Layout;

/// Few enough to stay in the processor's cache between the scan and the move.
const BATCH_KEYS: usize = 1024;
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
    shard_of_slot: Vec<u16>,
    targets: Vec<Keyspace>,
    /// Of the first part.
    header: Option<(Aux, Option<Bytes>)>,
    /// Where the next keys of the current part are.
    cursor: Cursor,
}

impl Resharding {
    pub fn new(config: &Config, layout: &Layout, seed: [u8; 32], now: Now) -> Resharding {
        let common = Box::new(Engine::new(config.clone(), seed, now));
        let mut model = Dataset::new(Arc::new(layout.config_of(config, 0)), seed, now);
        let slots_of = |index| {
            let (first, last) = Shard::slots(index, layout.count);
            (first.number()..=last.number()).map(move |_| index)
        };
        Resharding {
            common,
            layout: layout.clone(),
            shard_of_slot: (0..layout.count).flat_map(slots_of).collect(),
            targets: (0..layout.count).map(|_| model.create_keyspace()).collect(),
            header: None,
            cursor: Cursor::START,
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

    /// Moves some keys of a part that was added.
    pub fn move_keys(&mut self, part: &mut Part) -> Result<(), String> {
        let keyspace = &mut part.keyspace;
        let Some(db) = (0..keyspace.databases()).find(|db| !keyspace.db(*db).is_empty()) else {
            return Ok(());
        };
        let (source, mut keys) = (keyspace.db_mut(db), Vec::with_capacity(BATCH_KEYS));
        self.cursor = source.scan(self.cursor, BATCH_KEYS, |entry| keys.push(entry.key().to_vec()));
        let only_slot = self.layout.whole_databases.contains(&db).then(|| slot_of_database(db));
        for key in keys {
            let shard = self.shard_of_slot[usize::from(only_slot.unwrap_or_else(|| slot_of(&key)).number())];
            let target = self.targets[usize::from(shard)].db_mut(db);
            let before = target.len();
            insert(target, &key, source.remove(&key).expect("the scan has found it"));
            if target.len() == before {
                return Err(format!("two shards have the key \"{}\" of database {db}", key.escape_ascii()));
            }
        }
        Ok(())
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

fn insert(target: &mut Db, key: &[u8], entry: Removed) {
    let (expire_at, item, is_blessed) = (entry.expire_at(), entry.item_metadata(), entry.is_blessed());
    target.set_new_entry_access(entry.access());
    match entry.string() {
        Some(StringRef::Bytes(bytes)) => target.set_item(key, bytes, expire_at, item),
        _ => target.insert(key, entry.into_value(), expire_at),
    };
    if (is_blessed || item.is_some())
        && let Some(mut entry) = target.lookup_mut(key)
    {
        entry.set_blessed(is_blessed);
        if let Some(item) = item {
            entry.set_item_metadata(item);
        }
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
