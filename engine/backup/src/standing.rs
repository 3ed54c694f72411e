//! Where a backup stands among the others of its target: on which timeline, and at which place in which history.
//!
//! A restore goes back in a dataset's history, and the restored server goes on differently. As in PostgreSQL, that begins
//! a new timeline, which remembers where it has left its parent. The restore leaves a [`Branch`] in the directory, and the
//! first backup of that directory gives the timeline its number. Replicas have no such file. They are on the timeline of the
//! backups that have their replication id. Outside groups and clusters, that id also has the time of the restore. So a replica
//! can begin the timeline if it is backed up first. In a group or a cluster it cannot, and the timeline adopts its backup later.
//!
//! `order` compares standings to find the newest state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_node::check::SILENCE_SECONDS_MAX;
use squall_node::rank_of_history;

use crate::error::Result;
use crate::host::DynDisk;
use crate::index::{Backup, Dataset};
use crate::source::{Source, SourceFiles, read_small_file};

/// The file in a restored directory that holds its [`Branch`].
pub const BRANCH_FILE: &str = "restored-from";
/// The number of replaced replication ids that a backup remembers.
const EARLIER_IDS_MAX: usize = 16;
/// The timeline of a restore that a later one has overtaken before its first backup. Ordinary timelines count from
/// 1, so its backups come behind all others.
const OVERTAKEN_TIMELINE: u32 = 0;
/// The replication id of a group begins with the term in this many hexadecimal digits. The beginning of the group's
/// id follows.
const TERM_DIGITS: usize = 16;

/// What a backup knows about the ancestry of its data. It is empty in the backups of earlier releases.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Standing {
    pub timeline: Timeline,
    /// The machine and the directory of its server.
    pub server: String,
    /// The id of the restore that has filled that directory.
    pub restore: Option<String>,
    /// The replication id and offset of its end. None if the server counts no offset.
    pub position: Option<(String, u64)>,
    /// The replication ids that its history had before, the latest one last.
    pub earlier_ids: Vec<String>,
    /// The role of its server at its end. Only a log with times tells it.
    pub is_primary: Option<bool>,
    /// Whether its server was a running primary when the backup was made.
    pub is_live_primary: bool,
    /// Whether its server is a replica that has never had a dataset.
    pub is_blank: bool,
    /// Its state is that of this second or a later one, by the clock of its server.
    pub written: u64,
    /// In the backup of a whole cluster, how far each shard was.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardPosition>,
    /// When the files of its server have changed last. None in the backups of release 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<Change>,
    /// If its history or timeline had been replaced when it was made: the timeline that had the newest state then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_on: Option<u32>,
    /// The id of its server's group. A restored group has a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// If it did not have the newest state when it was made: the sequence number of the backup that did. This still
    /// marks it as stale when the index of that backup can no longer be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
}

/// The sequence numbers of two successive backups of one server, between which its files have changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Change {
    /// Zero if the server had no earlier backup.
    pub after: u64,
    pub before: u64,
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
    /// None for the first timeline of a dataset, and for one that a replica of the restored server has begun.
    pub branch: Option<Branch>,
    /// The time of the latest restore up to this timeline, as replication ids have it. Zero if none is known.
    #[serde(default)]
    pub restored_at: u64,
    /// The numbers of earlier timelines, by the ids of the restores that have begun them. They outlast their backups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_restores: BTreeMap<String, u32>,
    /// The names of backups that have the restored data, but were made before this timeline had a number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adopted: Vec<String>,
}

/// How a restore, or `--new-timeline`, has begun a timeline.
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
    /// The offset at the end of the restored backup, under the first of these ids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_offset: Option<u64>,
}

impl ShardPosition {
    /// Whether `other` is a later state of the same shard.
    pub(crate) fn precedes(&self, other: &ShardPosition) -> bool {
        if self.id == other.id { self.offset < other.offset } else { self.id == other.earlier_id }
    }
}

impl Change {
    /// Whether this change is known to be earlier than `other`.
    pub(crate) fn precedes(self, other: Change) -> bool {
        self.before <= other.after
    }
}

impl Timeline {
    /// The timeline with the highest number. Backups of replicas may lack its branch, so a copy with one is
    /// preferred.
    fn latest(backups: &[&Standing]) -> Timeline {
        let timelines = backups.iter().map(|backup| &backup.timeline);
        timelines
            .max_by_key(|timeline| (timeline.number, timeline.branch.is_some()))
            .cloned()
            .unwrap_or_default()
    }

    /// The timeline with this number, of which no backup may be left.
    fn numbered(backups: &[&Standing], number: u32) -> Timeline {
        let known = backups.iter().map(|backup| &backup.timeline).find(|timeline| timeline.number == number);
        known.cloned().unwrap_or(Timeline { number, ..Timeline::default() })
    }

    /// The timeline that comes after all those of these backups.
    pub(crate) fn after(backups: &[&Standing], branch: Option<Branch>, restored_at: u64) -> Timeline {
        let latest = Timeline::latest(backups);
        // The parent may be unknown here, if the restore was taken from another target.
        let parent = branch.as_ref().map_or(0, |branch| branch.parent);
        let number = latest.number.max(parent) + 1;
        Timeline {
            number,
            branch,
            restored_at: restored_at.max(latest.restored_at),
            earlier_restores: latest.restores(),
            adopted: Vec::new(),
        }
    }

    /// The first timeline that has seen the restore of this time.
    fn of_restore_at(backups: &[&Standing], restored_at: u64) -> Option<Timeline> {
        let timelines = backups.iter().map(|backup| &backup.timeline);
        let alike = timelines.filter(|timeline| restored_at > 0 && timeline.restored_at == restored_at);
        alike.min_by_key(|timeline| (timeline.number, timeline.branch.is_none())).cloned()
    }

    /// The timeline of a restored directory that is backed up for the first time. Its server may be dead by now, so it must
    /// come neither after its promoted replica nor after a later restore.
    fn of_branch(backups: &[&Standing], branch: Branch, now: u64) -> Timeline {
        let restored_at = branch.restored_at();
        let of_replica = Timeline::of_restore_at(backups, restored_at);
        // A replica of the restored server was backed up first, and has begun this restore's timeline already.
        if let Some(timeline) = of_replica.filter(|it| it.branch.is_none() && it.number > branch.parent) {
            return Timeline { branch: Some(branch), ..timeline };
        }
        // A later restore has begun the latest timeline, so this one is overtaken. The times are not believed if
        // the later one lies in the future, or if this restore was taken from that very timeline: a clock is wrong
        // then.
        let latest = Timeline::latest(backups);
        if latest.number > branch.parent && restored_at < latest.restored_at && latest.restored_at <= now {
            return Timeline {
                number: OVERTAKEN_TIMELINE,
                branch: Some(branch),
                restored_at,
                ..Timeline::default()
            };
        }
        Timeline::after(backups, Some(branch), restored_at)
    }

    /// The number of the timeline that each restore has begun, up to this timeline, by the id of the restore.
    fn restores(&self) -> BTreeMap<String, u32> {
        let mut restores = self.earlier_restores.clone();
        restores.extend(self.branch.iter().map(|branch| (branch.id.clone(), self.number)));
        restores
    }
}

impl Default for Timeline {
    fn default() -> Timeline {
        Timeline {
            number: 1,
            branch: None,
            restored_at: 0,
            earlier_restores: BTreeMap::new(),
            adopted: Vec::new(),
        }
    }
}

impl Branch {
    /// Whether a server at this position has gone on in the restored history. Only a replica does, since a primary starts
    /// under a new id.
    fn is_continued_at(&self, id: &String, offset: u64) -> bool {
        self.inherited_ids.first() == Some(id) && self.inherited_offset.is_some_and(|end| offset > end)
    }

    /// The time that the restored server puts into its replication ids. Even with a slow clock it is at least a
    /// second after any restore that the data has seen before, so that the new history outranks the old one.
    fn restored_at(&self) -> u64 {
        self.inherited_ids.iter().map(|id| restore_time_in(id) + 1).fold(self.began, u64::max)
    }

    pub(crate) async fn read(disk: &dyn DynDisk, source: &Source) -> Result<Option<Branch>> {
        let text = read_small_file(disk, &source.path_of(BRANCH_FILE)).await?;
        Ok(text.and_then(|text| serde_json::from_slice(&text).ok()))
    }
}

impl Standing {
    /// The standing that follows from these files alone. The caller adds the timeline, and what depends on other
    /// backups.
    pub(crate) fn of(
        source: &Source,
        shards: &[SourceFiles],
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
        // Each of several shards has a history of its own. And the ids that a restore has brought belong to the timeline
        // that it has left.
        let is_own =
            |id: &String| shards.len() == 1 && branch.is_none_or(|branch| !branch.inherited_ids.contains(id));
        // A replica that was rebuilt from a backup keeps its primary's id, by which that primary joins the new timeline.
        // Otherwise all later backups of the primary would be passed over.
        let position = position
            .filter(|(id, offset)| is_own(id) || branch.is_some_and(|it| it.is_continued_at(id, *offset)));
        earlier_ids.retain(|id| is_own(id) && position.as_ref().is_none_or(|(current, _)| current != id));
        earlier_ids.dedup();
        // A running server notes the time at least every `SILENCE_SECONDS_MAX`. It reads the same clock as this
        // process, so it does not matter whether that clock is right.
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
            last_change: None,
            replaced_on: None,
            group: None,
            behind: None,
        }
    }

    /// Its replication ids, the latest one first.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        self.position.iter().map(|(id, _)| id).chain(self.earlier_ids.iter().rev())
    }

    /// The latest restore and the promotions that its history has seen. None for the ids of groups, clusters and Redis.
    pub(crate) fn rank(&self) -> Option<(u64, u32)> {
        // A server that has been promoted names its id in all its files. So files without any id have the lowest
        // rank.
        self.ids().next().map_or(Some((0, 0)), |id| rank_of_history(id))
    }

    /// Whether both are of members of one group.
    pub(crate) fn shares_group_with(&self, other: &Standing) -> bool {
        self.group.is_some() && self.group == other.group
    }

    /// The term of its group in which its data ends, if the files tell it.
    pub(crate) fn term(&self) -> Option<u64> {
        let group = self.group.as_ref()?;
        // Restored files without an id of their own are from before the first term.
        let Some(id) = self.ids().next() else { return self.restore.as_ref().map(|_| 0) };
        let (term, of_group) = id.split_at_checked(TERM_DIGITS)?;
        // An id from before the server joined this group holds no term of it.
        u64::from_str_radix(term, 16).ok().filter(|_| group.starts_with(of_group))
    }

    /// Whether its directory was filled by the restore that has begun its timeline.
    pub(crate) fn has_begun_timeline(&self) -> bool {
        self.timeline.branch.as_ref().is_some_and(|branch| self.restore.as_ref() == Some(&branch.id))
    }

    /// Adds the ancestry that the other backups of its timeline know. A snapshot or a rewritten log names only the current
    /// replication id, and retention will remove the backups that have seen the failover.
    pub(crate) fn inherit_ids(&mut self, others: &[&Standing]) {
        let alike = || others.iter().filter(|other| other.timeline.number == self.timeline.number);
        // Two backups know this one's past: the last one of its directory, and the last one that ended under one of
        // its ids.
        let of_server = alike().rfind(|other| other.server == self.server && other.restore == self.restore);
        let of_history = self.ids().find_map(|id| alike().rfind(|other| other.ids().next() == Some(id)));
        let mut ids: Vec<String> = Vec::new();
        for id in self.ids().chain(of_server.into_iter().chain(of_history).flat_map(|other| other.ids())) {
            let is_current = self.position.as_ref().is_some_and(|(current, _)| current == id);
            if !is_current && !ids.contains(id) && ids.len() < EARLIER_IDS_MAX {
                ids.push(id.clone());
            }
        }
        ids.reverse();
        self.earlier_ids = ids;
    }

    /// The timeline of a new backup with this standing. `others` are those of the target's backups, in order.
    /// `restored_at` is the time of a restore in its latest replication id, or zero.
    pub(crate) fn timeline_among(
        &self,
        others: &[&Standing],
        branch: Option<Branch>,
        is_other_dataset: bool,
        restored_at: u64,
        now: u64,
    ) -> Timeline {
        let latest = Timeline::latest(others);
        // A restore begins only one timeline. Otherwise the directory of a restored server that is long dead would begin
        // another one, and provide the newest state, as soon as retention had removed its backups.
        let begun = self.restore.as_ref().and_then(|id| latest.restores().remove(id));
        let is_first_backup = begun.is_none() && others.iter().all(|other| other.restore != self.restore);
        // The server's replication id still descends from the restore that has filled its directory.
        let has_restored_history = branch.as_ref().is_some_and(|branch| branch.restored_at() == restored_at);
        // The timelines of release 0.3.0 have the time only in their branches.
        let known_until = latest.branch.iter().map(|branch| branch.began).fold(latest.restored_at, u64::max);
        if let Some(branch) = branch.filter(|_| is_first_backup) {
            // With `--new-dataset` the operator has declared this data the newest, so no other restore overtakes
            // it.
            if is_other_dataset {
                let restored_at = branch.restored_at();
                return Timeline::after(others, Some(branch), restored_at);
            }
            return Timeline::of_branch(others, branch, now);
        }
        // Another dataset cannot be compared with the earlier backups, and needs a timeline of its own. So does an
        // id that names a restore which no timeline knows: this is a replica of a restored server that has no
        // backup yet.
        if is_other_dataset || restored_at > known_until {
            return Timeline::after(others, None, restored_at);
        }
        // The backup joins an existing timeline. The evidence comes from the earlier backups of its directory,
        // `own`, and from the backups that share its history, `by_history`. The id of a restore identifies a
        // directory even if its machine was renamed.
        let is_same_directory = |other: &&&Standing| {
            other.restore == self.restore && (self.restore.is_some() || other.server == self.server)
        };
        let own =
            others.iter().filter(is_same_directory).map(|other| &other.timeline).max_by_key(|it| it.number);
        let own = own.cloned().or_else(|| begun.map(|number| Timeline::numbered(others, number)));
        let by_history = self.ids().find_map(|id| timeline_of_history(others, id));
        // A server is at least on the timeline of the restore that its replication id names.
        let of_restore = Timeline::of_restore_at(others, restored_at);
        // The members of a group are on one timeline, even if the ids in their files are from before its restore.
        let of_group =
            others.iter().filter(|other| other.shares_group_with(self)).map(|other| &other.timeline);
        let of_group = of_group.max_by_key(|timeline| timeline.number).cloned();
        let by_history =
            by_history.into_iter().chain(of_restore).chain(of_group).max_by_key(|timeline| timeline.number);
        match (own, by_history) {
            // A directory never returns to an earlier timeline. Its replicas may still be there, until this backup is made.
            (Some(own), Some(by_history)) if own.number > by_history.number => own,
            (_, Some(by_history)) => by_history,
            // Nothing suggests that the server has got other data since the last backup of its directory.
            (Some(own), None) if self.ids().next().is_none() || has_restored_history => own,
            // A server with an unknown history may have been synchronised from anywhere. On a timeline that has been left,
            // its backups would be passed over for good.
            (_, None) => latest,
        }
    }
}

/// The time of the latest restore in the history with this replication id, or zero.
pub(crate) fn restore_time_in(id: &str) -> u64 {
    rank_of_history(id).map_or(0, |(restored_at, _)| restored_at)
}

/// The timeline on which a replication id is known.
fn timeline_of_history(backups: &[&Standing], id: &String) -> Option<Timeline> {
    let alike = backups.iter().filter(|backup| backup.position.as_ref().is_some_and(|(its, _)| its == id));
    if let Some(backup) = alike.max_by_key(|backup| backup.timeline.number) {
        return Some(backup.timeline.clone());
    }
    // The backups of the timeline that a restore has left may all have been removed.
    let mut branches = backups.iter().filter_map(|backup| backup.timeline.branch.as_ref());
    let left = branches.find(|branch| branch.inherited_ids.contains(id))?;
    Some(Timeline::numbered(backups, left.parent))
}
