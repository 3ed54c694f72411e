//! Compares the datasets of a cluster's shards with those of its newest backup. If a shard has lost its data, further
//! backups would succeed, and retention would remove the last ones that have its keys.
//!
//! Each shard has a dataset id, which outlasts failovers. Shards may be added and removed, so an unknown or a missing id
//! alone is no loss.

use squall_node::check::BaseHeader;

use crate::error::{BackupError, Result};
use crate::origin::Origin;

/// What the beginning of a shard's snapshot tells.
pub(super) struct ShardDataset {
    /// The address of its primary, for messages.
    pub node: String,
    pub first_slot: Option<u16>,
    pub has_keys: bool,
    pub header: BaseHeader,
}

/// The ids are in the order of the slots, so that the one which names the cluster in messages stays the same.
pub(super) fn origin_of(shards: &mut [ShardDataset]) -> Origin {
    shards.sort_by_key(|shard| shard.first_slot.unwrap_or(u16::MAX));
    let dataset_ids = shards.iter().flat_map(|shard| shard.header.dataset_ids.clone()).collect();
    Origin { dataset_ids, shards: shards.len(), ..Origin::default() }
}

/// Refuses a cluster in which a shard has lost its data since the backup with the origin `earlier`.
pub(super) fn check_no_loss(shards: &[ShardDataset], earlier: &Origin, target: &str) -> Result<()> {
    let is_present = |id: &String| shards.iter().any(|shard| shard.header.dataset_ids.contains(id));
    let is_known =
        |shard: &&ShardDataset| shard.header.dataset_ids.iter().any(|id| earlier.dataset_ids.contains(id));
    // A missing id alone proves nothing. Each member of a group also names the dataset that it had before, so a failover
    // takes that id away.
    let is_one_missing = !earlier.dataset_ids.iter().all(is_present)
        && shards.iter().filter(is_known).count() < earlier.shards;
    let is_unknown = |shard: &&ShardDataset| {
        // Redis writes no ids. If either side has none, nothing can be compared, and the backup is allowed.
        !shard.header.dataset_ids.is_empty() && !earlier.dataset_ids.is_empty() && !is_known(shard)
    };
    let lost = shards.iter().filter(is_unknown).find(|shard| match shard.header.follows_loss {
        // The shard itself says that it has started without its former data.
        Some(true) => true,
        // A new node has taken the slots of a shard that is gone. If they had been migrated, it would have their keys.
        Some(false) => is_one_missing && !shard.has_keys,
        // The snapshot does not say. An unknown id in place of a known one is then taken for a loss.
        None => is_one_missing,
    });
    let Some(lost) = lost else { return Ok(()) };
    Err(BackupError::Refused(format!(
        "the shard of {} has another dataset than in the newest backup of {target}, as after a restart without its data. \
         Restore that backup to get its keys back. To go on without them, add --new-dataset once",
        lost.node
    )))
}
