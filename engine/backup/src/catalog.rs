//! The backups of a target, and which of them has the newest state. Other processes may add and remove backups at any time.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use squall_net::Host;

use crate::error::{BackupError, Result};
use crate::index::Backup;
use crate::names::{INDEXES, IndexName, is_index};
use crate::order::Order;
use crate::repository::{REQUESTS_AT_A_TIME, Repository};
use crate::standing::Standing;
use crate::summary::Summary;
use crate::target::Target;

/// How often a listing is repeated because a continuous backup has replaced its index meanwhile.
pub(crate) const LISTINGS_MAX: usize = 20;

/// All backups, in order. An error says why an index cannot be read.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub entries: BTreeMap<IndexName, Result<Summary>>,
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
        Order::of(self.summaries()).newest()
    }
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
