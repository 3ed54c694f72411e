//! Removes the copy of a dataset that a sync turns out not to have harmed.
//!
//! A restarted primary of Redis or Valkey does not tell whether it has lost writes, so its replica saves all its data before the
//! sync. Afterwards the replica compares the former keys with the new ones, in slices, and keeps the copy only if one of them
//! is missing or differs.

use squall_clock::UnixMs;
use squall_commands::Engine;
use squall_store::rdb::{Attachments, dump};
use squall_store::{Cursor, DataType, Entry, Keyspace};

use super::Replication;
use crate::effect::Effects;
use crate::persistence::Persistence;
use crate::slice;

/// Encoding two values costs many times as much as looking a key up.
const KEYS_PER_SLICE: usize = slice::KEYS / 16;

pub(super) struct Comparison {
    former: Keyspace,
    db: usize,
    cursor: Cursor,
    /// The file that has the former keys.
    copy: String,
}

impl Replication {
    /// Takes the keys out of the engine, for a comparison with the dataset that is about to replace them.
    pub(super) fn begin_comparison(
        &mut self,
        engine: &mut Engine,
        persistence: &Persistence,
        theirs: &Attachments,
    ) {
        let Some(copy) = persistence.copies.kept_dataset() else { return };
        let own = engine.attachments();
        if own.functions.iter().all(|code| theirs.functions.contains(code)) && own.indexes.is_empty() {
            self.end_comparison(engine);
            let empty = engine.data.create_keyspace();
            let former = std::mem::replace(&mut engine.data.keyspace, empty);
            let comparison = Comparison { former, db: 0, cursor: Cursor(0), copy: copy.to_owned() };
            self.copying.comparison = Some(Box::new(comparison));
        }
    }

    #[inline]
    pub fn is_comparing(&self) -> bool {
        self.copying.comparison.is_some()
    }

    pub fn compare_slice(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        let Some(comparison) = &mut self.copying.comparison else { return };
        let Comparison { former, db, cursor, copy } = &mut **comparison;
        let present = engine.data.keyspace.db(*db);
        let mut has_all = true;
        *cursor = former.db(*db).scan(*cursor, KEYS_PER_SLICE, |entry| {
            has_all = has_all && has_survived(entry, present.lookup(entry.key()), engine.data.now.unix_ms());
        });
        *db += usize::from(*cursor == Cursor(0));
        if has_all && *db < former.databases() {
            return;
        }
        if has_all {
            persistence.copies.remove_needless(effects, copy);
        }
        self.end_comparison(engine);
    }

    fn end_comparison(&mut self, engine: &mut Engine) {
        if let Some(mut comparison) = self.copying.comparison.take() {
            engine.data.free_later(comparison.former.flush_all());
        }
    }
}

/// Whether a key has the value and the expiry that it had, or has expired since.
fn has_survived(former: &Entry, present: Option<&Entry>, now: UnixMs) -> bool {
    let Some(present) = present else { return former.expire_at().is_some_and(|at| at <= now) };
    let has_same_value = match former.data_type() {
        // The order of their elements depends on how they were built.
        DataType::Set | DataType::ZSet | DataType::Hash => former.digest() == present.digest(),
        // A digest would leave out such things as the groups of a stream.
        _ => dump(former) == dump(present),
    };
    has_same_value && former.expire_at() == present.expire_at()
}
