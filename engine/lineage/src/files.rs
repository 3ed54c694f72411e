//! Whether the data files can be trusted: whether they are those of the record, and have the last sync.
//!
//! A sync that replaces data is complete only when the files have it. Until then the replica is not ready, and
//! no sentinel promotes it. If it crashes before, the record tells that its files are outdated. Otherwise:
//!
//! 1. R is promoted by mistake, and saves. The operator sends it back to P, and it rewinds.
//! 2. R crashes, and loads the snapshot of the abandoned history.
//! 3. That history has seen a later promotion than P's, so P would fetch it at its next restart.

use squall_clock::Now;
use squall_replication::{Position, ReplId, ReplOffset};

use crate::generation::Generation;
use crate::lineage::Lineage;
use crate::peers::Storage;
use crate::plain::Plain;
use crate::restore::{Restore, Restoring};
use crate::situation::{Role, Situation, Stream};
use crate::start::RoleSource;

/// The most discarded histories in the record. Each save after a sync empties the list.
const ABANDONED_MAX: usize = 128;

/// The header of the snapshot or the log that a server has loaded.
pub struct DataFile<'a> {
    pub is_written_by_squall: bool,
    pub is_log: bool,
    /// The Unix second at which the snapshot or the log's base was made.
    pub created: u64,
    /// The replication id, if the file has an offset too.
    pub history: Option<&'a str>,
    pub generation: Generation,
}

/// A full sync or a rewind that has just ended.
pub struct Replacement {
    /// The server's history before it.
    pub earlier: Stream,
    /// Whether the server has dropped its dataset beforehand, to make room.
    pub has_made_room: bool,
    /// The primary's lineage and dataset id, if it has stated them.
    pub lineage: Option<Lineage>,
    pub dataset: Option<ReplId>,
    /// Whether a restart would find data.
    pub keeps_files: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Files {
    /// The generation in which this server goes on if it leads with what it has loaded.
    pub generation: Generation,
    pub restore: Restoring,
    /// Whether this server had given up some of the loaded data before it restarted.
    is_abandoned: bool,
    unsaved_sync: Option<UnsavedSync>,
}

/// A full sync or a rewind that the data files do not have yet.
#[derive(Clone)]
struct UnsavedSync {
    /// The replication id that it has brought.
    id: ReplId,
    /// The disk fails, so nobody should wait for it. A replica in memory is better than none.
    is_failing: bool,
}

impl Files {
    pub fn note_restore(&mut self, restore: Option<Restore>) {
        self.restore = restore.map_or(Restoring::No, Restoring::Noted);
    }
}

impl Plain {
    /// Judges the loaded file, or the lack of one. Returns the generation in which the server would go on as a primary.
    pub fn files_loaded(&mut self, file: Option<&DataFile<'_>>) -> Generation {
        self.check_role_against(file);
        self.start.had_no_files = file.is_none();
        self.files.generation = file.map(|file| self.recognise_restore(file)).unwrap_or_default();
        self.files.generation
    }

    /// Returns to the configured role if a recorded promotion has lost its data, or if Redis or Valkey has written the
    /// data files since the recorded decision. Those servers do not keep the record up to date. Otherwise:
    ///
    /// 1. R is promoted. The operator then goes back to Redis, with which R follows P as it is configured.
    /// 2. Months later R gets Squall again, and starts as a second primary.
    fn check_role_against(&mut self, file: Option<&DataFile<'_>>) {
        let RoleSource::Record(role) = &self.start.role_source else { return };
        let record = &self.decisions.record;
        let is_void = file.map_or(role.is_none(), |file| {
            !file.is_written_by_squall && record.decided_at.is_some_and(|at| file.created > at.0 / 1_000)
        });
        if is_void && self.decisions.overrides_configuration() {
            self.events.warning(format!(
                "The data files are not those of the decision in {}, so this server starts as it is configured after all",
                self.decisions.setup.record_path
            ));
            self.start.role_source = RoleSource::Configuration;
        }
    }

    /// Takes the lineage of the loaded data, or the new one of an empty primary, and finds out whether the previous process
    /// had given up that data. A replica without files has none.
    pub fn lineage_loaded(&mut self, lineage: Option<Lineage>, stream: Stream, now: Now) {
        if let Some(lineage) = lineage {
            self.tracker.load(lineage, stream, now);
        }
        let loaded = self.lineage(stream);
        let record = &mut self.decisions.record;
        record.synced.take_if(|id| loaded.as_ref().is_some_and(|lineage| lineage.find(*id).is_some()));
        let reaches = |lineage: &Lineage, from: &Position| {
            lineage.find(from.id).is_some_and(|entry| entry.end >= from.offset.0)
        };
        self.files.is_abandoned = record.synced.is_some()
            || loaded.is_some_and(|lineage| record.abandoned.iter().any(|from| reaches(&lineage, from)));
    }

    /// Whether this server has restarted with files from before its last sync.
    pub fn has_abandoned_data(&self) -> bool {
        self.files.is_abandoned
    }

    /// The loaded data counts again: this server leads with it, or its primary has continued it.
    pub(crate) fn keep_loaded_data(&mut self) {
        self.decisions.record.is_role_unknown = false;
        if std::mem::take(&mut self.files.is_abandoned) {
            self.forget_abandoned();
        }
    }

    pub(crate) fn forget_abandoned(&mut self) {
        self.decisions.record.abandoned.clear();
        self.decisions.record.synced = None;
    }

    /// Notes that the data of a primary or a giver has replaced this server's, which is now at that one's position.
    pub fn data_replaced(&mut self, server: &Situation<'_>, replacement: Replacement) {
        self.accept_own_dataset();
        let keeps_files = replacement.keeps_files;
        let position = Position { id: server.stream.id, offset: ReplOffset(server.stream.offset) };
        let is_ordered = server.link().is_none_or(|link| link.is_ordered);
        let abandoned = self.tracker.adopt(replacement, position, is_ordered, server.now);
        self.files.is_abandoned = false;
        if !keeps_files {
            return;
        }
        self.files.unsaved_sync = Some(UnsavedSync { id: position.id, is_failing: false });
        let record = &mut self.decisions.record;
        record.synced = record.synced.and(Some(position.id));
        // A primary that crashes in a catch-up simply catches up again.
        if server.settings.keeps_dataset && self.catch_up.is_none() {
            // If no save succeeds, the files stay as they were at the first sync, so later entries matter least.
            record.abandoned.extend(abandoned);
            record.abandoned.truncate(ABANDONED_MAX);
        }
    }

    /// Notes that this server is in sync, by a sync of any kind. `name` is the one that its primary has given.
    pub fn synced(&mut self, server: &Situation<'_>, name: Option<String>) {
        self.keep_loaded_data();
        self.pass_over_restore();
        let dataset = self.dataset();
        let past = &mut self.decisions.past;
        past.stopped_with = None;
        past.ordered = None;
        if let Some(link) = server.link() {
            past.source = dataset.map(|dataset| (link.primary.clone(), dataset));
            past.peers = name.into_iter().collect();
            self.decisions.record_past();
        }
    }

    /// Records that the files are outdated, if this server is promoted before they have its last sync. After a
    /// crash it would otherwise lead with an empty directory, or with data from long ago.
    pub(crate) fn note_unsaved_promotion(&mut self) {
        if let Some(sync) = &self.files.unsaved_sync {
            self.decisions.record.synced = Some(sync.id);
        }
    }

    /// Whether the files lack the last sync, so that the server has to report what becomes of it.
    #[inline]
    pub fn has_unsaved_sync(&self) -> bool {
        self.files.unsaved_sync.is_some()
    }

    /// Notes whether the disk fails, while the files lack the last sync.
    pub fn sync_unsaved(&mut self, is_failing: bool) {
        self.files.unsaved_sync.iter_mut().for_each(|sync| sync.is_failing = is_failing);
    }

    /// Completes the last sync, because the files have it now.
    pub fn sync_saved(&mut self) {
        self.files.unsaved_sync = None;
        self.forget_abandoned();
    }

    /// Whether the data of the last sync is on its way to the disk.
    pub fn awaits_files(&self) -> bool {
        self.files.unsaved_sync.as_ref().is_some_and(|sync| !sync.is_failing)
    }

    /// Records what this primary has when it is asked to stop. Files with less are then an operator's restore, which
    /// a catch-up must not undo. Returns false if there is nothing to record.
    pub fn record_stop(&mut self, server: &Situation<'_>, storage: Storage) -> bool {
        let is_recorded = matches!(server.role, Role::Leading) && !server.is_loading && storage.keeps_files();
        if is_recorded {
            self.review_peers(server, storage);
            self.decisions.past.stopped_with = self.lineage(server.stream);
            self.record_role(server);
        }
        is_recorded
    }
}
