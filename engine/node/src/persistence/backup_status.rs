//! What the server knows of the backups that another process makes of it, for INFO and the metrics.

use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;

use crate::effect::{DiskOp, DiskOwner, DiskQueue, Effects, OpenFor};

/// A file in the server's directory. Its age is that of the last backup.
pub const LAST_BACKUP_NOTE: &str = "last-backup";
/// The option in `REPLCONF backed-up 1`. The backup of a cluster reports its success in this way, because it
/// has no access to the server's directory.
pub const BACKED_UP: &str = "backed-up";

#[derive(Default)]
pub(crate) struct BackupStatus {
    /// The Unix second in which a backup of the cluster last reported its success to this process.
    last_cluster_backup: u64,
    /// The second up to which `--follow` has shipped the log. None if the server is not followed.
    pub followed_until: Option<u64>,
}

impl BackupStatus {
    /// Records the time of a cluster backup, and touches `LAST_BACKUP_NOTE` for the next process. The time is
    /// only informative, so nothing waits for the disk.
    pub fn note_cluster_backup(&mut self, engine: &Engine, effects: &mut Effects) {
        self.last_cluster_backup = engine.data.now.unix_seconds();
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: LAST_BACKUP_NOTE.to_owned(), mode: OpenFor::Replacing };
        for op in [open, DiskOp::Close { file }] {
            effects.disk(DiskOwner::Snapshot, DiskQueue::Meta, op);
        }
    }

    pub fn info(&self, engine: &Engine, fields: &mut InfoFields<'_>) {
        let last_backup = engine.process_info.last_backup_unix_seconds.max(self.last_cluster_backup);
        fields.add("squall_last_backup_time", last_backup);
        let lag = self.followed_until.map(|until| engine.data.now.unix_seconds().saturating_sub(until));
        fields.add("squall_backup_lag_time_sec", lag.map_or(-1, |seconds| seconds as i64));
    }
}
