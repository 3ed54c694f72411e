//! The backups of a target, and which of them has the newest state. Other processes may add and remove backups at any time.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use squall_net::Host;

use crate::error::{BackupError, Result};
use crate::index::{Backup, FORMAT, Span};
use crate::names::{INDEXES, IndexName, is_index};
use crate::origin::Origin;
use crate::repository::{REQUESTS_AT_A_TIME, Repository};
use crate::standing::{Standing, is_behind};
use crate::survey::{Depth, survey_with};
use crate::target::Target;

/// How often a listing is repeated because a continuous backup has replaced its index meanwhile.
pub(crate) const LISTINGS_MAX: usize = 20;

/// All backups, in order. An error says why an index cannot be read.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub entries: BTreeMap<IndexName, Result<Summary>>,
}

/// What is known of a backup without the list of its pieces.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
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
    pub(crate) is_of_earlier_release: bool,
    /// Tells the base of its first shard from others.
    pub(crate) base_mark: Option<String>,
    /// The writes in its logs.
    pub(crate) commands: u64,
}

/// One backup, as a list shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Listed {
    pub name: String,
    /// An error says what is missing or damaged.
    pub content: Result<Summary>,
    /// An earlier backup has a newer state.
    pub is_behind: bool,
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
        }
    }
}

impl Catalog {
    /// Reads the indexes that are new, and forgets those that are gone.
    pub async fn refresh<H: Host, T: Target>(&mut self, repository: &Repository<'_, H, T>) -> Result<()> {
        self.refresh_with(repository, |_, _| {}).await
    }

    /// The same, and shows each new backup to `visit`.
    pub async fn refresh_with<H: Host, T: Target>(
        &mut self,
        repository: &Repository<'_, H, T>,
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
                return Ok(());
            }
        }
        Err(too_busy(repository))
    }

    /// The sequence number of a backup that begins now.
    pub fn next_sequence(&self) -> u64 {
        self.entries.last_key_value().map_or(0, |(name, _)| name.sequence).saturating_add(1)
    }

    /// The backups whose indexes can be read, in order.
    pub fn summaries(&self) -> impl DoubleEndedIterator<Item = (&IndexName, &Summary)> {
        self.entries.iter().filter_map(|(name, summary)| Some((name, summary.as_ref().ok()?)))
    }

    pub fn standings(&self) -> Vec<&Standing> {
        self.summaries().map(|(_, summary)| &summary.standing).collect()
    }

    /// The backup with the newest state.
    pub fn newest(&self) -> Option<(&IndexName, &Summary)> {
        leading(self.summaries()).pop()
    }
}

/// Those of these backups that are not behind an earlier one, in order.
pub(crate) fn leading<'a>(
    backups: impl Iterator<Item = (&'a IndexName, &'a Summary)>,
) -> Vec<(&'a IndexName, &'a Summary)> {
    let mut leading: Vec<(&IndexName, &Summary)> = Vec::new();
    // While two servers are primaries, their backups lead in turn. A stale replica of one must not pass for newer than the
    // other. So each backup is also compared with the last one that has led in its own replication history.
    let mut by_history: BTreeMap<&str, &Summary> = BTreeMap::new();
    for (name, summary) in backups {
        let id = summary.standing.position.as_ref().map(|(id, _)| id.as_str());
        let newest = leading.last().map(|(_, newest)| *newest);
        let of_own_history = id.and_then(|id| by_history.get(id).copied());
        if !newest.into_iter().chain(of_own_history).any(|earlier| is_behind(summary, earlier)) {
            leading.push((name, summary));
            by_history.extend(id.map(|id| (id, summary)));
        }
    }
    leading
}

pub(crate) async fn names_in<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
) -> Result<BTreeSet<IndexName>> {
    let listing = repository.list(INDEXES, is_index).await?;
    Ok(listing.keys().filter_map(|name| IndexName::parse(name)).collect())
}

pub(crate) fn too_busy<H: Host, T: Target>(repository: &Repository<'_, H, T>) -> BackupError {
    BackupError::Failed(format!(
        "{}: its backups are replaced faster than they can be read",
        repository.name()
    ))
}

/// All backups of a target, in order.
pub async fn list<H: Host, T: Target>(repository: &Repository<'_, H, T>) -> Result<Vec<Listed>> {
    let (catalog, mut lacking) = survey_with(repository, Depth::Probed).await?;
    let leading: BTreeSet<&IndexName> =
        leading(catalog.summaries()).into_iter().map(|(name, _)| name).collect();
    let listed = catalog.entries.iter().map(|(name, summary)| Listed {
        name: name.text.clone(),
        content: lacking.remove(name).map_or_else(|| summary.clone(), Err),
        is_behind: summary.is_ok() && !leading.contains(name),
    });
    Ok(listed.collect())
}
