//! The backups of a target, and which of them has the newest state. Other processes may add and remove backups at any time.
//!
//! A restore begins a new *timeline* (see `standing`), which gets its number with the first backup of the restored
//! directory. That backup *adopts* earlier backups of other servers that already had the restored data: they count
//! as being on its timeline.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};

use crate::error::{BackupError, Result};
use crate::index::Backup;
use crate::names::{INDEXES, IndexName, is_index};
use crate::order::Order;
use crate::repository::{REQUESTS_AT_A_TIME, Repository};
use crate::standing::Standing;
use crate::summary::Summary;

/// How often a listing is repeated because a continuous backup has replaced its index meanwhile.
pub(crate) const LISTINGS_MAX: usize = 20;

/// All backups, in order. An error says why an index cannot be read.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub entries: BTreeMap<IndexName, Result<Summary>>,
}

impl Catalog {
    /// Reads the indexes that are new, and forgets those that are gone.
    pub async fn refresh(&mut self, repository: &Repository<'_>) -> Result<()> {
        self.refresh_with(repository, |_, _| {}).await
    }

    /// The same, and shows each new backup to `visit`.
    pub async fn refresh_with(
        &mut self,
        repository: &Repository<'_>,
        mut visit: impl FnMut(&IndexName, &Backup),
    ) -> Result<()> {
        for _ in 0..LISTINGS_MAX {
            let names = names_in(repository).await?;
            self.entries.retain(|name, _| names.contains(name));
            // The newest ones first, because they may soon be replaced.
            let unknown: Vec<_> =
                names.into_iter().rev().filter(|name| !self.entries.contains_key(name)).collect();
            let loads = stream::iter(&unknown).map(async |name| (name, repository.load(name).await));
            let mut loads = loads.buffered(REQUESTS_AT_A_TIME);
            let mut is_complete = true;
            while let Some((name, loaded)) = loads.next().await {
                match loaded {
                    Ok(Some(backup)) => {
                        visit(name, &backup);
                        self.entries.insert(name.clone(), Ok(Summary::of(&backup)));
                    }
                    // The index that has replaced it may be missing from the listing.
                    Ok(None) => is_complete = false,
                    Err(damage @ BackupError::Damaged(_)) => {
                        self.entries.insert(name.clone(), Err(damage));
                    }
                    Err(error) => return Err(error),
                }
            }
            if is_complete {
                self.apply_adoptions();
                return Ok(());
            }
        }
        Err(too_busy(repository))
    }

    /// The backups that the first backup of a restored directory takes onto its new timeline. Without them:
    ///
    /// 1. A member of a group or a shard is restored, passes its data on, and dies before its first backup.
    /// 2. Its successor cannot tell that the data was restored, so its backups stay on the old timeline.
    /// 3. The cron job beside the dead server begins the new timeline, and its stale files become the newest state.
    pub fn adopted_by(&self, first: &Backup) -> Vec<String> {
        let own = &first.standing;
        let Some(branch) = &own.timeline.branch else { return Vec::new() };
        let has_restored_data = |summary: &Summary| {
            let other = &summary.standing;
            // The other server has, or has had, the replication id under which the restored server writes.
            let shares_history =
                own.position.as_ref().is_some_and(|(id, _)| other.ids().any(|its| its == id));
            // A shard's member that still has an id of the restored backup is left over from before the restore.
            let has_new_history = other.ids().next().is_some_and(|id| !branch.inherited_ids.contains(id));
            let shares_shard = first.origin.shard.is_some() && first.origin.shard == summary.origin.shard;
            // A restored group has a new id, which is proof enough. A replication id or a shard id may be older
            // than the restore, so the time has to confirm it. Adopting a backup from before the restore would
            // bring back the writes that it has undone.
            let is_related = shares_history || (shares_shard && has_new_history);
            other.shares_group_with(own) || (is_related && summary.made >= branch.began)
        };
        let related = self.summaries().filter(|(_, summary)| has_restored_data(summary));
        // A backup that another one succeeds cannot have the newest state, so it need not be adopted.
        Order::of(related).heads.iter().map(|(name, _)| name.text.clone()).collect()
    }

    /// Moves adopted backups to their timelines. Their own indexes cannot say so, because an index never changes.
    pub fn apply_adoptions(&mut self) {
        let mut timelines = BTreeMap::new();
        // Only a later backup can adopt an earlier one, so going backwards meets each adoption before the backup
        // that it names.
        for (name, summary) in self.entries.iter_mut().rev() {
            let Ok(summary) = summary else { continue };
            let own = &mut summary.standing.timeline;
            for adopted in &own.adopted {
                timelines.entry(adopted.clone()).or_insert_with(|| own.clone());
            }
            // An adoption never moves a backup to an earlier timeline, where it would lose against staler ones.
            if let Some(timeline) = timelines.remove(&name.text).filter(|it| it.number > own.number) {
                *own = timeline;
            }
        }
    }

    /// The sequence number of a backup that begins now.
    pub fn next_sequence(&self) -> u64 {
        self.entries.last_key_value().map_or(0, |(name, _)| name.sequence).saturating_add(1)
    }

    /// The backups whose indexes can be read, in order.
    pub fn summaries(&self) -> impl DoubleEndedIterator<Item = (&IndexName, &Summary)> {
        self.entries.iter().filter_map(|(name, summary)| Some((name, summary.as_ref().ok()?)))
    }

    /// The backups whose indexes are damaged or archived, in order.
    pub fn unreadable(&self) -> impl DoubleEndedIterator<Item = (&IndexName, &BackupError)> {
        self.entries.iter().filter_map(|(name, summary)| Some((name, summary.as_ref().err()?)))
    }

    /// The unreadable backups that had a newer state than `stale` when that was made. Those with later numbers count
    /// too, because a continuous backup may have replaced the index that `stale` has seen.
    pub fn unreadable_ahead_of(&self, stale: &Summary) -> Vec<(&IndexName, &BackupError)> {
        let Some(ahead) = stale.standing.behind else { return Vec::new() };
        self.unreadable().filter(|(name, _)| name.sequence >= ahead).collect()
    }

    pub fn standings(&self) -> Vec<&Standing> {
        self.summaries().map(|(_, summary)| &summary.standing).collect()
    }

    /// Whether a new backup is the first one on its timeline.
    pub fn lacks_timeline_of(&self, backup: &Backup) -> bool {
        self.summaries().all(|(_, other)| other.standing.timeline.number != backup.standing.timeline.number)
    }

    /// The backup with the newest state.
    pub fn newest(&self) -> Option<(&IndexName, &Summary)> {
        Order::of(self.summaries()).newest()
    }
}

pub(crate) async fn names_in(repository: &Repository<'_>) -> Result<BTreeSet<IndexName>> {
    let listing = repository.list(INDEXES, is_index).await?;
    Ok(listing.keys().filter_map(|name| IndexName::parse(name)).collect())
}

pub(crate) fn too_busy(repository: &Repository<'_>) -> BackupError {
    BackupError::Failed(format!(
        "{}: its backups are replaced faster than they can be read",
        repository.name()
    ))
}
