//! Files that a restore from a backup has written. The first time that a server leads with them, it begins a history that
//! outranks all earlier ones. Otherwise:
//!
//! 1. A client sends FLUSHALL, and the operator restarts P from a restored snapshot.
//! 2. P takes that for a crash in which it has lost writes, and catches up from R. The FLUSHALL is back.

use crate::files::DataFile;
use crate::generation::Generation;
use crate::plain::Plain;
use crate::record::RestoreUse;
use crate::situation::Situation;

/// The note that a restore leaves beside the data. It stays there for later backups, so its presence alone does not show
/// that the data is still that of the restore.
#[derive(Clone)]
pub struct Restore {
    pub id: String,
    /// The Unix second of the restore.
    pub began: u64,
    /// The replication ids of the restored backup.
    pub inherited_ids: Vec<String>,
}

/// What a restore means for this process.
#[derive(Clone, Default)]
pub(crate) enum Restoring {
    #[default]
    No,
    /// The note has been read, and the data files are being loaded.
    Noted(Restore),
    /// This replica holds the data of the restore, until it is promoted or in sync with a primary.
    Unused(Restore),
    /// The server is about to lead with that data.
    Leads,
}

impl Restore {
    /// Whether the loaded data is that of this restore, and not a later state. Otherwise:
    ///
    /// 1. P was restored long ago under an earlier release, which has not recorded that it acted on it.
    /// 2. P crashes, and starts with this release from a snapshot that lacks its latest writes.
    /// 3. The start counts as a restore, so R gives up those writes instead of taking over.
    fn has_written(&self, file: &DataFile<'_>) -> bool {
        match file.history {
            Some(id) if self.inherited_ids.iter().any(|inherited| inherited == id) => true,
            // A log goes on after its base, so the age of the base proves nothing.
            Some(_) if file.is_log => false,
            // A file from the very second of the restore may be the restored server's own.
            _ => file.created <= self.began && u64::from(file.generation.restored_at) < self.began,
        }
    }
}

impl Plain {
    /// Checks whether the loaded file comes from a restore. Returns the generation in which the server would go
    /// on as a primary, which is that of the file unless it does.
    pub(crate) fn recognise_restore(&mut self, file: &DataFile<'_>) -> Generation {
        let restore = match std::mem::take(&mut self.files.restore) {
            Restoring::Noted(restore) if restore.has_written(file) => restore,
            _ => return file.generation,
        };
        match self.decisions.record.restore.as_ref().filter(|(id, _)| *id == restore.id) {
            None => {
                // The operator may have restored the very data that was given up earlier.
                self.forget_abandoned();
                self.files.restore = Restoring::Unused(restore);
                if self.role_at_start().is_none() {
                    self.use_restore(file.generation)
                } else {
                    file.generation
                }
            }
            // This is a restart, and no second restore.
            Some((_, RestoreUse::Led)) => {
                // An earlier release has not recorded when it led, so the digits of the id have to do.
                if self.decisions.record.restore_epoch.is_some() {
                    self.files.restore = Restoring::Leads;
                }
                file.generation.restored(restore.began)
            }
            Some((_, RestoreUse::Followed)) => file.generation,
        }
    }

    /// Returns the generation of a server that becomes a primary, which is `ordinary` unless it has restored data.
    pub(crate) fn use_restore(&mut self, ordinary: Generation) -> Generation {
        let Restoring::Unused(restore) = std::mem::take(&mut self.files.restore) else { return ordinary };
        self.files.restore = Restoring::Leads;
        self.decisions.record.restore = Some((restore.id, RestoreUse::Led));
        self.decisions.record.restore_epoch = None;
        ordinary.restored(restore.began)
    }

    /// Notes that this replica is in sync, so that restored files were only a head start.
    pub(crate) fn pass_over_restore(&mut self) {
        if let Restoring::Unused(restore) = std::mem::take(&mut self.files.restore) {
            self.decisions.record.restore = Some((restore.id, RestoreUse::Followed));
        }
    }

    /// Whether this server is about to lead with the files of a restore.
    pub fn leads_with_restore(&self) -> bool {
        matches!(self.files.restore, Restoring::Leads)
    }

    pub(crate) fn has_unused_restore(&self) -> bool {
        matches!(self.files.restore, Restoring::Unused(_))
    }

    /// Records the epoch of a server that has begun to lead with restored data. A restart from the same files must not begin
    /// a later one, or the replicas would give up their writes since.
    pub(crate) fn begin_epoch_of_restore(&mut self, server: &Situation<'_>) {
        self.files.restore = Restoring::No;
        let earlier = self.decisions.record.restore_epoch;
        self.decisions.record.restore_epoch = self.tracker.begin_epoch(earlier, server.now);
        self.record_role(server);
        // No server can be ahead of a new restore. But one that is started again may have had writes since.
        if earlier.is_some() {
            self.order = self.order_to_catch_up(server);
        }
    }
}
