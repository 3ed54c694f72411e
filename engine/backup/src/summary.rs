//! The summary of a backup, which is all that listing, ordering and choosing need of its index.

use crate::index::{Backup, FORMAT, Span, StoredFile};
use crate::origin::Origin;
use crate::standing::Standing;

/// What is known of a backup without the list of its pieces.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// When it was made, in seconds since 1970.
    pub made: u64,
    /// The size of all its files.
    pub bytes: u64,
    /// The seconds that it can restore, besides its end.
    pub spans: Vec<Span>,
    /// Seconds in which its server was a replica. The primary may have had later data then.
    pub replica_spans: Vec<Span>,
    pub origin: Origin,
    pub standing: Standing,
    pub is_of_cluster: bool,
    pub is_encrypted: bool,
    /// Whether it is from before release 0.3.0, and so has an empty `standing`.
    pub(crate) is_of_earlier_release: bool,
    /// Tells the base of its first shard from others.
    pub(crate) base_mark: Option<String>,
    /// The writes in its logs.
    pub(crate) commands: u64,
    pub(crate) log_bytes: u64,
}

impl Summary {
    pub(crate) fn of(backup: &Backup) -> Summary {
        let base = backup.last_datasets().next().and_then(|dataset| dataset.base.as_ref());
        Summary {
            made: backup.made,
            bytes: backup.bytes(),
            spans: backup.spans(false),
            replica_spans: backup.spans(true),
            origin: backup.origin.clone(),
            standing: backup.standing.clone(),
            is_of_cluster: !backup.shards.is_empty(),
            is_encrypted: backup.is_encrypted,
            is_of_earlier_release: backup.format < FORMAT,
            base_mark: base.map(|base| base.mark.clone()),
            commands: backup.last_datasets().map(|dataset| dataset.log().commands).sum(),
            log_bytes: backup.last_datasets().flat_map(|it| &it.increments).map(StoredFile::bytes).sum(),
        }
    }
}
