//! `cluster-whole-databases`: all keys of such a database lie in one slot. The store does that. This file keeps keys from
//! being lost or hidden where the parameter differs:
//!
//! - from one start to the next, or between a primary and its replica: the dataset has a note of the value under which
//!   its keys were written. A node that would take some of them for another shard's exits instead;
//! - between shards: the owner of a whole database asks the other primaries, and refuses its keys while one of them
//!   spreads that database over all slots. The source of a slot migration names each whole database to the target.

use squall_clock::Nanos;
use squall_resp::Value;
use squall_store::{SLOT_COUNT, Slot};

use crate::config::{Config, Parameter};
use crate::state::routing::{NodeAddress, PARAMETER, Routing, SlotOwner, WHOLE_DATABASES_NOTE};
use crate::tasks::Task;
use crate::{Dataset, Engine, Role};

const COUNT_PARAMETER: &str = "cluster-databases";
const COMPARISON_PERIOD: Nanos = Nanos::from_secs(5);

impl Engine {
    /// Why this node must not go on with its dataset. `is_foreign` tells the slots of other shards.
    pub fn whole_databases_conflict(&self, is_foreign: impl Fn(Slot) -> bool) -> Option<String> {
        let noted = self.whole_databases.differing_note(&self.slot_migration_notes)?;
        let configured = &self.whole_databases.configured;
        let was_whole = |db: usize| noted.split(' ').any(|number| number.parse() == Ok(db));
        let has_foreign_keys = |db: usize| {
            let keys = self.data.keyspace.db(db);
            !keys.is_empty()
                && (0..SLOT_COUNT).map(Slot::at).any(|slot| keys.slot_len(slot) > 0 && is_foreign(slot))
        };
        let changed = (0..self.data.keyspace.databases())
            .find(|db| was_whole(*db) != self.data.slot_of_database(*db).is_some() && has_foreign_keys(*db));
        let db = changed.or(self.whole_databases.missing.filter(|db| was_whole(*db)))?;
        Some(format!(
            "The keys of database {db} were written with {PARAMETER} \"{noted}\", and this node has \
             \"{configured}\", so clients would not find them. Start it with the former value. The parameter can \
             change only for databases that are empty"
        ))
    }

    /// Lets the dataset of a primary note the parameter. To be called before keys are written.
    pub fn note_whole_databases(&mut self) {
        let note = self.whole_databases.differing_note(&self.slot_migration_notes);
        let Some(routing) = note.and(self.routing.as_deref()) else {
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
        self.data.observer.journal.record_beyond_keys();
        let words = ["CLUSTER", "SYNCSLOTS", "NOTE", WHOLE_DATABASES_NOTE].into_iter();
        let words: Vec<&[u8]> = words.chain(configured.split_whitespace()).map(str::as_bytes).collect();
        self.propagate_own_command(&words);
        self.slot_migration_notes.insert(WHOLE_DATABASES_NOTE.to_owned(), configured);
    }
}

/// Compares the parameter with that of the other primaries, for as long as the node runs.
pub(super) fn compare(task: &Task<'_>) {
    loop {
        let primaries =
            task.with_engine(|engine| primaries_to_compare(engine.routing.as_deref(), &engine.data));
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

/// The other primaries, if this node has a whole database.
fn primaries_to_compare(routing: Option<&Routing>, data: &Dataset) -> Vec<NodeAddress> {
    let Some(routing) = routing else { return Vec::new() };
    let mut slots = data.config.cluster_whole_databases.iter().filter_map(|db| data.slot_of_database(*db));
    let is_owner = slots.any(|slot| routing.owner(slot) == SlotOwner::ThisNode);
    let primaries = routing.other_primaries.iter().filter(|(_, has_slots)| is_owner && *has_slots);
    primaries.map(|(node, _)| node.clone()).collect()
}
