//! Where a backup stands among the others of its target: on which timeline, and whether it is behind an earlier backup.
//!
//! A restore goes back in a dataset's history, and the restored server goes on differently. As in PostgreSQL, that begins
//! a new timeline, which remembers where it has left its parent. The restore leaves a [`Branch`] in the directory, and the
//! first backup of that directory gives the timeline its number. Replicas have no such file. They are on the timeline of the
//! backups that have their replication id.
//!
//! The backup that was made last need not have the newest state, because its server may be a replica that is cut off, or a
//! primary that was replaced. Clocks may be wrong, so replication offsets decide.

use serde::{Deserialize, Serialize};
use squall_net::Disk;
use squall_node::check::SILENCE_SECONDS_MAX;

use crate::catalog::Summary;
use crate::error::Result;
use crate::index::{Backup, Dataset};
use crate::source::{Source, SourceFiles, read_small_file};

/// The file in a restored directory that holds its [`Branch`].
pub const BRANCH_FILE: &str = "restored-from";
/// A backup opens its files within this time after it has drawn its number, even if the store is slow.
const OVERLAP_SECONDS_MAX: u64 = 3_600;

/// Empty in the backups of earlier releases.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Standing {
    pub timeline: Timeline,
    /// The machine and the directory of its server.
    pub server: String,
    /// The id of the restore that has filled that directory.
    pub restore: Option<String>,
    /// The replication id and offset of its end. None if the server counts no offset.
    pub position: Option<(String, u64)>,
    /// The replication ids that its log had before, the latest one last.
    pub earlier_ids: Vec<String>,
    /// The role of its server at its end. Only a log with times tells it.
    pub is_primary: Option<bool>,
    /// Its server was a running primary when the backup was made.
    pub is_live_primary: bool,
    /// It is of a replica that has never had a dataset.
    pub is_blank: bool,
    /// Its state is that of this second or a later one, by the clock of its server.
    pub written: u64,
    /// In the backup of a whole cluster, how far each shard was.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardPosition>,
}

/// The place of a shard's snapshot in its replication history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShardPosition {
    pub id: String,
    pub offset: u64,
    /// The replication id that its primary had before its last promotion.
    pub earlier_id: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timeline {
    pub number: u32,
    /// None for the first timeline of a dataset.
    pub branch: Option<Branch>,
}

/// How a restore has begun a timeline.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Branch {
    pub id: String,
    /// The timeline of the restored backup, and the last second that both timelines share.
    pub parent: u32,
    pub shared_until: u64,
    /// When the restore was made.
    pub began: u64,
    /// The replication ids of the restored backup. A server that still has one of them is not on the new timeline.
    pub inherited_ids: Vec<String>,
}

impl ShardPosition {
    /// Whether `other` is a later state of the same shard.
    fn precedes(&self, other: &ShardPosition) -> bool {
        if self.id == other.id { self.offset < other.offset } else { self.id == other.earlier_id }
    }
}

impl Default for Timeline {
    fn default() -> Timeline {
        Timeline { number: 1, branch: None }
    }
}

impl Branch {
    pub(crate) async fn read(disk: &impl Disk, source: &Source) -> Result<Option<Branch>> {
        let text = read_small_file(disk, &source.path_of(BRANCH_FILE)).await?;
        Ok(text.and_then(|text| serde_json::from_slice(&text).ok()))
    }
}

impl Standing {
    /// The standing of a backup of these files, but for its timeline.
    pub(crate) fn of<F>(
        source: &Source,
        shards: &[SourceFiles<F>],
        backup: &Backup,
        branch: Option<&Branch>,
    ) -> Standing {
        let header = &shards[0].header;
        let log = backup.last_datasets().next().map(Dataset::log).unwrap_or_default();
        let mut earlier_ids = Vec::from_iter(header.position.iter().map(|(id, _)| id.clone()));
        let mut position = header.position.clone();
        if let Some(history) = log.history {
            earlier_ids.extend(history.earlier_ids);
            position = history.id.zip(history.offset);
        }
        // Each of several shards has a history of its own.
        let is_own =
            |id: &String| shards.len() == 1 && branch.is_none_or(|branch| !branch.inherited_ids.contains(id));
        let position = position.filter(|(id, _)| is_own(id));
        earlier_ids.retain(|id| is_own(id) && position.as_ref().is_none_or(|(current, _)| current != id));
        earlier_ids.dedup();
        // The server and this process read the same clock, so it does not matter whether that is right.
        let is_live = log.since.is_some() && shards[0].opened_at.abs_diff(log.newest) <= SILENCE_SECONDS_MAX;
        Standing {
            timeline: Timeline::default(),
            server: source.server.clone(),
            restore: branch.map(|branch| branch.id.clone()),
            is_blank: header.denies_dataset && position.is_none() && log.commands == 0,
            position,
            earlier_ids,
            is_primary: log.is_primary,
            is_live_primary: is_live && log.is_primary == Some(true),
            written: header.created.max(log.newest),
            shards: Vec::new(),
        }
    }

    /// Its replication ids, the latest one first.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        self.position.iter().map(|(id, _)| id).chain(self.earlier_ids.iter().rev())
    }

    /// The timeline of a new backup with this standing. `others` are those of the target's backups, in order.
    pub(crate) fn timeline_among(
        &self,
        others: &[&Standing],
        branch: Option<Branch>,
        is_other_dataset: bool,
    ) -> Timeline {
        let timelines = others.iter().map(|other| &other.timeline);
        let latest = timelines.max_by_key(|timeline| timeline.number).cloned().unwrap_or_default();
        if let Some(branch) = branch.filter(|_| others.iter().all(|other| other.restore != self.restore)) {
            return Timeline { number: latest.number.max(branch.parent) + 1, branch: Some(branch) };
        }
        if is_other_dataset {
            return Timeline { number: latest.number + 1, branch: None };
        }
        let is_same_directory = |other: &&&Standing| {
            other.restore == self.restore && (self.restore.is_some() || other.server == self.server)
        };
        let own =
            others.iter().filter(is_same_directory).map(|other| &other.timeline).max_by_key(|it| it.number);
        let by_history = self.ids().find_map(|id| timeline_of_history(others, id));
        match (own, by_history) {
            // A directory never returns to an earlier timeline. Its replicas may still be there, until this backup is made.
            (Some(own), Some(by_history)) if own.number > by_history.number => own.clone(),
            (_, Some(by_history)) => by_history,
            (Some(own), None) if self.ids().next().is_none() => own.clone(),
            // A server with an unknown history may have been synchronised from anywhere. On a timeline that has been left,
            // its backups would be passed over for good.
            (_, None) => latest,
        }
    }
}

/// The timeline on which a replication id is known.
fn timeline_of_history(backups: &[&Standing], id: &String) -> Option<Timeline> {
    let alike = backups.iter().filter(|backup| backup.position.as_ref().is_some_and(|(its, _)| its == id));
    if let Some(backup) = alike.max_by_key(|backup| backup.timeline.number) {
        return Some(backup.timeline.clone());
    }
    // The backups of the timeline that a restore has left may all have been removed.
    let timelines = || backups.iter().map(|backup| &backup.timeline);
    let left =
        timelines().filter_map(|it| it.branch.as_ref()).find(|branch| branch.inherited_ids.contains(id))?;
    let parent = timelines().find(|timeline| timeline.number == left.parent);
    Some(parent.cloned().unwrap_or(Timeline { number: left.parent, branch: None }))
}

/// Whether a backup has an older state than `newest`, although it comes after it.
pub fn is_behind(later: &Summary, newest: &Summary) -> bool {
    let own = &later.standing;
    let other = &newest.standing;
    if own.timeline.number != other.timeline.number {
        return own.timeline.number < other.timeline.number;
    }
    if own.is_blank {
        return !newest.origin.dataset_ids.is_empty();
    }
    // Two backups of a cluster that overlap may be numbered in either order. Each has all shards at one moment, so a single
    // shard that has gone on between them tells which one is older.
    if !own.shards.is_empty() {
        return own.shards.iter().any(|shard| other.shards.iter().any(|its| shard.precedes(its)));
    }
    let positions = own.position.as_ref().zip(other.position.as_ref());
    if let Some(((id, offset), (other_id, other_offset))) = positions
        && id == other_id
    {
        return offset < other_offset;
    }
    if own.server == other.server {
        // Two backups of one server at a time may be numbered in either order. A shorter log does not prove that alone,
        // because a loss of power shortens the log, too, and the clock may have been set back since. Then the server has
        // begun a new replication history, or the two times are too far apart.
        let is_new_history = positions.is_some_and(|((id, _), _)| !other.earlier_ids.contains(id));
        let may_overlap = newest.made.checked_sub(later.made).is_some_and(|gap| gap <= OVERLAP_SECONDS_MAX);
        let has_shorter_log = later.base_mark == newest.base_mark && later.commands < newest.commands;
        return has_shorter_log && may_overlap && !is_new_history;
    }
    // After a failover, the offset of the new primary may be lower than that of the old one.
    if own.is_live_primary {
        return false;
    }
    match (&own.position, &other.position) {
        // The server is a replica or is down, and others have left its history.
        (Some((id, _)), _) if own.is_primary.is_some() && other.earlier_ids.contains(id) => true,
        (_, Some((other_id, _))) if own.earlier_ids.contains(other_id) => false,
        (Some((_, offset)), Some((_, other_offset))) => offset < other_offset,
        // The snapshot is from before the server had replicas.
        (None, Some(_)) => own.written < other.written,
        (_, None) => false,
    }
}
