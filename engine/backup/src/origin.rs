//! Identifies the dataset of a backup. A target must hold the backups of only one dataset, because a restore takes
//! the newest backup, and `--keep` removes the oldest.

use std::fmt;

use serde::{Deserialize, Serialize};
use squall_net::OpenMode;
use squall_node::check::shard_in;

use crate::error::{BackupError, Result};
use crate::host::DynDisk;
use crate::source::{Source, SourceFiles, read_small_file};

/// The nodes.conf of ten thousand nodes fits.
const NODES_CONF_BYTES_MAX: usize = 16 << 20;
const GROUP_FILE: &str = "group.conf";
const SHOWN_ID_DIGITS: usize = 8;
const SHOWN_RANGES_MAX: usize = 4;

/// Empty for backups of earlier releases, and for files that Redis wrote outside a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Origin {
    /// The id of the server's group if it has one, then that of its dataset, and that of a dataset which an
    /// operator has replaced by this one. One common id makes two origins the same dataset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dataset_ids: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<String>,
    /// The shard's slots, as ranges with both ends included.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slots: Vec<(u16, u16)>,
    /// In the backup of a whole cluster, its number of shards. `dataset_ids` has the ids of them all.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub shards: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The id of the group that the server is a member of.
pub(crate) async fn group_of(disk: &dyn DynDisk, source: &Source) -> Option<String> {
    let text = read_small_file(disk, &source.path_of(GROUP_FILE)).await.ok()??;
    String::from_utf8_lossy(&text).lines().find_map(|line| line.strip_prefix("group ")).map(str::to_owned)
}

impl Origin {
    /// What cannot be read stays unknown: it must not prevent a backup.
    pub(crate) async fn of(disk: &dyn DynDisk, source: &Source, shards: &[SourceFiles]) -> Origin {
        let mut origin = Origin::default();
        // The members of a group wrote their first bases before they had found each other, under ids of their own.
        origin.dataset_ids.extend(group_of(disk, source).await);
        for files in shards {
            origin.dataset_ids.extend_from_slice(&files.header.dataset_ids);
        }
        origin.dataset_ids.dedup();
        // A server with several shards that is in a cluster is refused by `Source`, so only a single one can have
        // slots.
        if shards.len() == 1
            && let Ok(file) = disk.open(&source.path_of(&source.nodes_conf), OpenMode::Read).await
            && let Ok(text) = file.read(0, NODES_CONF_BYTES_MAX).await
            && let Some((shard, slots)) = shard_in(&String::from_utf8_lossy(&text))
        {
            origin.shard = Some(shard);
            origin.slots = slots;
        }
        origin
    }

    /// Whether the two are known to be different datasets. What is unknown on either side counts as equal.
    pub fn differs_from(&self, earlier: &Origin) -> bool {
        let has_ids = !self.dataset_ids.is_empty() && !earlier.dataset_ids.is_empty();
        let is_other_dataset = has_ids && !self.dataset_ids.iter().any(|id| earlier.dataset_ids.contains(id));
        let overlaps = |(first, last): &(u16, u16)| {
            earlier.slots.iter().any(|other| other.0 <= *last && *first <= other.1)
        };
        let has_shards = self.shard.is_some() && earlier.shard.is_some();
        // A restored shard has a new shard id, but its old slots. So another id alone is no difference.
        let is_other_shard = has_shards && self.shard != earlier.shard && !self.slots.iter().any(overlaps);
        // One is the backup of a whole cluster, and the other that of one server.
        let is_other_kind = (self.shards == 0) != (earlier.shards == 0);
        is_other_kind || is_other_dataset || is_other_shard
    }

    /// Whether this dataset replaces that of a target's newest backup. That is refused without `--new-dataset`.
    pub(crate) fn replaces(
        &self,
        newest: Option<&Origin>,
        target: &str,
        is_new_dataset: bool,
    ) -> Result<bool> {
        let Some(earlier) = newest.filter(|earlier| self.differs_from(earlier)) else { return Ok(false) };
        if is_new_dataset {
            return Ok(true);
        }
        Err(BackupError::Refused(format!(
            "{target} holds the backups of {earlier}, and this server has {self}. Give each server or shard a target of \
             its own. If this dataset has replaced the other one, add --new-dataset once"
        )))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |id: &String| id.chars().take(SHOWN_ID_DIGITS).collect::<String>();
        let mut parts = Vec::from_iter(self.dataset_ids.first().map(|id| format!("dataset {}", short(id))));
        if self.shards > 0 {
            let noun = if self.shards == 1 { "shard" } else { "shards" };
            parts.insert(0, format!("a cluster of {} {noun}", self.shards));
        }
        if let Some(shard) = &self.shard {
            let ranges =
                self.slots.iter().take(SHOWN_RANGES_MAX).map(|(first, last)| format!(" {first}-{last}"));
            let more = if self.slots.len() > SHOWN_RANGES_MAX { " ..." } else { "" };
            let slots = if self.slots.is_empty() { " none".to_owned() } else { ranges.collect() };
            parts.push(format!("shard {}, slots{slots}{more}", short(shard)));
        }
        f.write_str(&if parts.is_empty() { "unknown".to_owned() } else { parts.join(", ") })
    }
}
