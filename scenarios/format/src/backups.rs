//! `[[backup]]`: the backups and restores of a scenario, and the faults of their object store.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::{Size, Span};

/// A job and its time.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
pub struct BackupStep {
    /// When the job begins. Jobs do not wait for each other.
    pub at: Span,
    #[serde(flatten)]
    pub job: BackupJob,
}

/// A run of the backup program, or a fault of the object store.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub enum BackupJob {
    /// `--backup`, on the machine of a node and with its clock.
    BackUp {
        /// The node.
        node: String,
        /// `--keep`: a number of backups such as `"2"`, or of days such as `"30d"`.
        keep: Option<String>,
        /// The process is killed when it has sent its first request of this kind.
        killed_at: Option<StoreRequest>,
        /// Its first request of this kind takes two seconds to arrive.
        stalls_at: Option<StoreRequest>,
    },
    /// `--backup --follow`, until the run ends. It starts again after a loss of power.
    Follow {
        /// The node.
        node: String,
        /// `--keep`, as for `back-up`.
        keep: Option<String>,
    },
    /// `--backup --cluster`. The check supposes that no slot moves meanwhile.
    BackUpCluster {
        /// The node that it asks for the others.
        node: String,
        /// `--keep`, as for `back-up`.
        keep: Option<String>,
        /// Its requests take this much longer to reach that node than to reach the others.
        delay: Option<Span>,
    },
    /// The server's own backup: `BACKUP START`, and `BACKUP SEAL` half a second later.
    BackupCommand {
        /// The node.
        node: String,
    },
    /// `--restore`. If it succeeds, the node starts again with the restored files on a new disk.
    Restore {
        /// The node.
        node: String,
        /// Restores the second that was so long ago, if a backup has it. Default: the newest state.
        back: Option<Span>,
        /// The disk of the restore changes what is written to the files with this in their names.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        rots: String,
    },
    /// `--verify-backups`.
    Verify {
        /// Its first request of this kind takes two seconds to arrive.
        stalls_at: Option<StoreRequest>,
    },
    /// `--list-backups`.
    List,
    /// `--prune-backups`.
    Prune {
        /// `--keep`, as for `back-up`.
        keep: String,
        /// Its first request of this kind takes two seconds to arrive.
        stalls_at: Option<StoreRequest>,
    },
    /// `--restore` of the newest state, into a directory that no node uses.
    Rehearse,
    /// Each request to the store takes up to this time.
    SlowStore {
        /// The longest time.
        latency: Span,
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Requests to the store fail. Some of them take effect all the same, at once or later.
    FailingStore {
        /// The share of the requests, from 0 to 1.
        share: f64,
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// The pieces are listed page by page, as those of a large dataset are.
    SlowListings {
        /// The time of a whole listing.
        latency: Span,
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// The store refuses to replace or remove objects.
    WriteOnceStore {
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// The store serves reads, but answers writes and removals with 503. The jobs repeat those each second.
    ReadOnlyStore {
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// The store gets a quota. Removing objects makes room.
    FullStore {
        /// The space that is free at first. Default: none.
        room: Option<Size>,
        /// How long the fault lasts.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// A rule of the bucket archives the pieces that it has now. They stay listed, but cannot be read.
    Archive {
        /// Smaller pieces are not archived.
        min_size: Option<Size>,
        /// The index of the oldest backup is archived too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        oldest_index: bool,
    },
    /// A piece or an index in the store is changed or cut short, or a piece is lost.
    Rot,
    /// Another program puts its objects into the folders of the backups.
    ForeignObjects,
}

/// A kind of request to the object store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StoreRequest {
    /// Writes a piece.
    Piece,
    /// Writes the index of a backup.
    Index,
    /// Removes the index of an old backup.
    IndexRemoval,
    /// Announces the removal of pieces.
    Announcement,
    /// Removes a piece.
    PieceRemoval,
    /// Reads a piece.
    PieceRead,
}

impl BackupJob {
    /// Returns the node that the job names.
    pub fn node(&self) -> Option<&str> {
        match self {
            BackupJob::BackUp { node, .. }
            | BackupJob::Follow { node, .. }
            | BackupJob::BackUpCluster { node, .. }
            | BackupJob::BackupCommand { node }
            | BackupJob::Restore { node, .. } => Some(node),
            BackupJob::Verify { .. }
            | BackupJob::SlowStore { .. }
            | BackupJob::FailingStore { .. }
            | BackupJob::List
            | BackupJob::Prune { .. }
            | BackupJob::Rehearse
            | BackupJob::SlowListings { .. }
            | BackupJob::WriteOnceStore { .. }
            | BackupJob::ReadOnlyStore { .. }
            | BackupJob::FullStore { .. }
            | BackupJob::Archive { .. }
            | BackupJob::Rot
            | BackupJob::ForeignObjects => None,
        }
    }

    /// Returns the job's value for `--keep`.
    pub fn keep(&self) -> Option<&str> {
        match self {
            BackupJob::BackUp { keep, .. }
            | BackupJob::Follow { keep, .. }
            | BackupJob::BackUpCluster { keep, .. } => keep.as_deref(),
            BackupJob::Prune { keep, .. } => Some(keep),
            _ => None,
        }
    }
}
