//! The decisions about data: whether the files have the last sync, and which restore this server has acted on.
//!
//! A sync that replaces data is complete only when the files have it. Until then the replica is not ready, and
//! no sentinel promotes it. If it crashes before, the record tells that its files are outdated. Otherwise:
//!
//! 1. R is promoted by mistake, and saves. The operator sends it back to P, and it rewinds.
//! 2. R crashes, and loads the snapshot of the abandoned history.
//! 3. That history has seen a later promotion than P's, so P would fetch it at its next restart.

use squall_clock::UnixMs;
use squall_commands::Engine;
use squall_replication::{Position, ReplId, ReplOffset};
use squall_store::rdb::Loaded;

use super::Decisions;
use super::record::RestoreUse;
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::generation::Generation;
use crate::replication::lineage::Lineage;

/// The most discarded histories in the record. Each save after a sync empties the list.
const ABANDONED_MAX: usize = 128;

/// A full sync or a rewind that the data files do not have yet.
pub(in crate::replication) struct UnsavedSync {
    /// The replication id that it has brought.
    id: ReplId,
    /// The disk fails, so nobody should wait for it. A replica in memory is better than none.
    is_failing: bool,
}

/// How much of the loaded data this server had given up before it restarted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::replication) enum Abandoned {
    /// Only the latest writes. The rest may be the last copy of the dataset, and stays guarded.
    History,
    Dataset,
}

impl Decisions {
    /// Checks whether the loaded files come from a restore. Returns the generation in which the server would go
    /// on as a primary, which is `of_file` unless they do.
    pub(in crate::replication) fn recognise_restore(
        &mut self,
        engine: &Engine,
        loaded: &Loaded,
        of_file: Generation,
    ) -> Generation {
        let Some(restore) = self.restore.take().filter(|restore| restore.has_written(&loaded.aux)) else {
            return of_file;
        };
        match self.record.restore.as_ref().filter(|(id, _)| *id == restore.id) {
            None => {
                // The operator may have restored the very data that was given up earlier.
                self.forget_abandoned();
                self.unused_restore = Some(restore);
                self.leads_with_restore = engine.config.replicaof.is_none();
                if self.leads_with_restore { self.use_restore(of_file) } else { of_file }
            }
            // This is a restart, and no second restore.
            Some((_, RestoreUse::Led)) => {
                // An earlier release has not recorded when it led, so the digits of the id have to do.
                self.leads_with_restore = self.record.restore_epoch.is_some();
                of_file.restored(restore.began)
            }
            Some((_, RestoreUse::Followed)) => of_file,
        }
    }

    /// Returns the generation of a server that becomes a primary. The first time that it does so with
    /// restored data, it begins a history that outranks all earlier ones. Otherwise:
    ///
    /// 1. A client sends FLUSHALL, and the operator restarts P from a restored snapshot.
    /// 2. P takes that for a crash in which it has lost writes, and catches up from R. The FLUSHALL is back.
    pub(in crate::replication) fn use_restore(&mut self, ordinary: Generation) -> Generation {
        let Some(restore) = self.unused_restore.take() else { return ordinary };
        self.record.restore = Some((restore.id, RestoreUse::Led));
        self.record.restore_epoch = None;
        ordinary.restored(restore.began)
    }

    pub(in crate::replication) fn has_unused_restore(&self) -> bool {
        self.unused_restore.is_some()
    }

    /// The epoch that this server has begun with the files of its restore. A restart from the same files must
    /// not begin a later one, or the replicas would give up their writes since.
    pub(in crate::replication) fn restore_epoch(&self) -> Option<UnixMs> {
        self.record.restore_epoch
    }

    pub(in crate::replication) fn note_restore_epoch(&mut self, epoch: Option<UnixMs>) {
        self.record.restore_epoch = epoch;
    }

    /// Finds out whether the previous process had given up the loaded data, whose lineage is `loaded`.
    pub(in crate::replication) fn judge_files(&mut self, loaded: Option<&Lineage>) {
        let has_id = |id: &mut ReplId| loaded.is_some_and(|lineage| lineage.find(*id).is_some());
        self.record.synced.take_if(has_id);
        let of_files = loaded.and_then(|lineage| self.abandoned_part(lineage));
        self.abandoned_data = of_files.or(self.record.synced.map(|_| Abandoned::History));
    }

    /// How much of `lineage` a sync has discarded.
    fn abandoned_part(&self, lineage: &Lineage) -> Option<Abandoned> {
        let beginning = Position { id: lineage.first().id, offset: ReplOffset(0) };
        let is_reached =
            |from: &Position| lineage.find(from.id).is_some_and(|entry| entry.end >= from.offset.0);
        if self.record.abandoned.contains(&beginning) {
            Some(Abandoned::Dataset)
        } else {
            self.record.abandoned.iter().any(is_reached).then_some(Abandoned::History)
        }
    }

    /// The loaded data counts again: this server leads with it, or its primary has continued it.
    pub(in crate::replication) fn keep_loaded_data(&mut self) {
        self.record.is_role_unknown = false;
        if self.abandoned_data.take().is_some() {
            self.forget_abandoned();
        }
    }

    fn forget_abandoned(&mut self) {
        self.record.abandoned.clear();
        self.record.synced = None;
    }

    /// This replica is in sync.
    pub(in crate::replication) fn note_sync(&mut self) {
        self.keep_loaded_data();
        self.past.stopped_with = None;
        self.past.ordered = None;
        if let Some(restore) = self.unused_restore.take() {
            self.record.restore = Some((restore.id, RestoreUse::Followed));
        }
    }
}

impl Replication {
    /// Notes the full sync or the rewind that has just ended, and the histories that it has discarded.
    pub(in crate::replication) fn note_replaced_data(
        &mut self,
        engine: &mut Engine,
        persistence: &Persistence,
        effects: &mut Effects,
        abandoned: Vec<Position>,
    ) {
        self.decisions.abandoned_data = None;
        if !is_plain(engine) || !persistence.keeps_files(engine) {
            return;
        }
        let id = self.primary.history().id;
        self.unsaved_sync = Some(UnsavedSync { id, is_failing: false });
        let record = &mut self.decisions.record;
        record.synced = record.synced.and(Some(id));
        // A primary that crashes in a catch-up simply catches up again.
        if engine.config.replica_keep_dataset && self.catch_up.is_none() {
            // If no save succeeds, the files stay as they were at the first sync, so later entries matter least.
            record.abandoned.extend(abandoned);
            record.abandoned.truncate(ABANDONED_MAX);
        }
        self.save_decisions(engine, effects);
    }

    /// Records that the files are outdated, if this server is promoted before they have its last sync. After a
    /// crash it would otherwise lead with an empty directory, or with data from long ago.
    pub(in crate::replication) fn note_unsaved_promotion(&mut self) {
        if let Some(sync) = &self.unsaved_sync {
            self.decisions.record.synced = Some(sync.id);
        }
    }

    /// Whether the data of the last sync is on its way to the disk.
    pub(in crate::replication) fn awaits_files(&self) -> bool {
        self.unsaved_sync.as_ref().is_some_and(|sync| !sync.is_failing)
    }

    /// Completes the last sync once the files have it.
    pub(super) fn check_unsaved_sync(&mut self, engine: &Engine, persistence: &Persistence) {
        let Some(sync) = &mut self.unsaved_sync else { return };
        if persistence.lacks_last_sync(engine) {
            sync.is_failing = persistence.is_failing(engine);
        } else {
            self.unsaved_sync = None;
            self.decisions.forget_abandoned();
        }
    }
}
