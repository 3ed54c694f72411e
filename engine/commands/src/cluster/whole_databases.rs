//! `cluster-whole-databases`: all keys of such a database lie in one slot. The store does that. This file keeps keys from
//! being lost or hidden where the parameter differs:
//!
//! - from one start to the next, or between a primary and its replica: the dataset has a note of the value under which
//!   its keys were written. A node that would take some of them for another shard's exits instead;
//! - between shards: the owner of a whole database asks the other primaries, and refuses its keys while one of them
//!   spreads that database over all slots. The source of a slot migration names each whole database to the target.

use std::collections::BTreeMap;

use squall_clock::Nanos;
use squall_resp::Value;
use squall_store::{SLOT_COUNT, Slot};

use super::{NodeAddress, SlotOwner};
use crate::config::{Config, Parameter};
use crate::tasks::Task;
use crate::{CommandError, CommandResult, Engine, Role};

/// The name of the note, which is kept and replicated with those of slot migrations.
pub const WHOLE_DATABASES_NOTE: &str = "whole-databases";
const PARAMETER: &str = "cluster-whole-databases";
const COUNT_PARAMETER: &str = "cluster-databases";
const COMPARISON_PERIOD: Nanos = Nanos::from_secs(5);

#[derive(Default)]
pub(crate) struct WholeDatabases {
    /// The parameter, as the note would have it.
    pub configured: String,
    /// A database that the primary has selected, and that this node lacks.
    pub missing: Option<usize>,
    /// Whole databases of this node, each with a primary that spreads it.
    disputed: BTreeMap<usize, NodeAddress>,
    is_compared: bool,
}

impl WholeDatabases {
    pub fn of(config: &Config) -> WholeDatabases {
        let numbers = config.cluster_whole_databases.iter().map(usize::to_string);
        WholeDatabases { configured: numbers.collect::<Vec<_>>().join(" "), ..WholeDatabases::default() }
    }
}

impl Engine {
    /// The slot of a key in this database, which has to exist.
    #[inline]
    pub fn slot_of_key(&self, db: usize, key: &[u8]) -> Slot {
        self.data.slot_of_key(db, key)
    }

    /// The slot of all keys of a database, if it is a whole one.
    #[inline]
    pub fn slot_of_database(&self, db: usize) -> Option<Slot> {
        self.data.slot_of_database(db)
    }

    #[inline]
    fn noted_whole_databases(&self) -> &str {
        self.slot_migration_notes.get(WHOLE_DATABASES_NOTE).map_or("", String::as_str)
    }

    /// Why this node must not go on with its dataset. `is_foreign` tells the slots of other shards.
    pub fn whole_databases_conflict(&self, is_foreign: impl Fn(Slot) -> bool) -> Option<String> {
        let (noted, configured) = (self.noted_whole_databases(), &self.whole_databases.configured);
        if noted == configured {
            return None;
        }
        let was_whole = |db: usize| noted.split(' ').any(|number| number.parse() == Ok(db));
        let has_foreign_keys = |db: usize| {
            let keys = self.data.keyspace.db(db);
            !keys.is_empty()
                && (0..SLOT_COUNT).map(Slot::at).any(|slot| keys.slot_len(slot) > 0 && is_foreign(slot))
        };
        let changed = (0..self.data.keyspace.databases())
            .find(|db| was_whole(*db) != self.slot_of_database(*db).is_some() && has_foreign_keys(*db));
        let db = changed.or(self.whole_databases.missing.filter(|db| was_whole(*db)))?;
        Some(format!(
            "The keys of database {db} were written with {PARAMETER} \"{noted}\", and this node has \
             \"{configured}\", so clients would not find them. Start it with the former value. The parameter can \
             change only for databases that are empty"
        ))
    }

    #[inline]
    pub(crate) fn lacks_whole_databases_note(&self) -> bool {
        self.noted_whole_databases() != self.whole_databases.configured
    }

    /// Lets the dataset of a primary note the parameter. To be called before keys are written.
    pub fn note_whole_databases(&mut self) {
        let Some(routing) = self.routing.as_deref().filter(|_| self.lacks_whole_databases_note()) else {
            return;
        };
        let is_foreign = |slot| matches!(routing.owner(slot), SlotOwner::OtherNode(_));
        if self.data.role != Role::Primary
            || self.data.loading
            || self.whole_databases_conflict(is_foreign).is_some()
        {
            return;
        }
        let configured = self.whole_databases.configured.clone();
        self.data.journal.record_beyond_keys();
        let words = ["CLUSTER", "SYNCSLOTS", "NOTE", WHOLE_DATABASES_NOTE].into_iter();
        let words: Vec<&[u8]> = words.chain(configured.split_whitespace()).map(str::as_bytes).collect();
        self.propagate_own_command(&words);
        self.slot_migration_notes.insert(WHOLE_DATABASES_NOTE.to_owned(), configured);
    }

    /// Refuses the keys of a database that clients of another node would write to other slots.
    #[inline]
    pub(super) fn check_undisputed(&self, db: usize) -> CommandResult {
        let Some((host, port)) = self.whole_databases.disputed.get(&db) else { return Ok(()) };
        Err(CommandError::line(format!(
            "CLUSTERDOWN Node {host}:{port} spreads database {db} over all slots. All nodes need the same {PARAMETER}"
        )))
    }

    /// Begins to compare the parameter with that of the other primaries.
    pub(super) fn compare_whole_databases(&mut self) {
        if !self.config.cluster_whole_databases.is_empty()
            && !std::mem::replace(&mut self.whole_databases.is_compared, true)
        {
            self.tasks.spawn(compare);
        }
    }

    /// The other primaries, if this node has a whole database.
    fn primaries_to_compare(&self) -> Vec<NodeAddress> {
        let Some(routing) = self.routing.as_deref() else { return Vec::new() };
        let mut slots =
            self.config.cluster_whole_databases.iter().filter_map(|db| self.slot_of_database(*db));
        let is_owner = slots.any(|slot| routing.owner(slot) == SlotOwner::ThisNode);
        let primaries = routing.other_primaries.iter().filter(|(_, has_slots)| is_owner && *has_slots);
        primaries.map(|(node, _)| node.clone()).collect()
    }
}

fn compare(task: &Task<'_>) {
    loop {
        let primaries = task.with_engine(|engine| engine.primaries_to_compare());
        for node in &primaries {
            task.call(node, ["CONFIG", "GET", PARAMETER, COUNT_PARAMETER].map(str::as_bytes).into_iter());
        }
        let answers = task.answers();
        task.with_engine(move |engine| {
            let before = std::mem::take(&mut engine.whole_databases.disputed);
            for (node, answer) in primaries.iter().zip(answers) {
                let theirs = config_in(&answer);
                let spreads = |db: &usize| match &theirs {
                    Some(theirs) => {
                        *db < theirs.database_count() && !theirs.cluster_whole_databases.contains(db)
                    }
                    None => before.get(db) == Some(node),
                };
                let spread = engine.config.cluster_whole_databases.iter().copied().filter(spreads);
                engine.whole_databases.disputed.extend(spread.map(|db| (db, node.clone())));
            }
        });
        task.sleep(COMPARISON_PERIOD);
    }
}

/// A node with the parameters in a reply to CONFIG GET.
fn config_in(answer: &Value) -> Option<Config> {
    let Value::Array(words) = answer else { return None };
    let mut config = Config { cluster_enabled: true, ..Config::default() };
    for pair in words.chunks(2) {
        let [Value::Bulk(name), Value::Bulk(value)] = pair else { return None };
        Parameter::by_name(name)?.set_value(&mut config, value).ok()?;
    }
    Some(config)
}
