//! Removes the pieces that no backup needs, while other processes may be making backups to the same target.
//!
//! There is no lock, because its holder may be stopped for any time, and a request may arrive after its sender has died.
//! Instead, each side first writes what it intends, and then reads what the other side has written:
//!
//! ```text
//! collector   write removals/<session>, which names the pieces - read all indexes - remove what none of them needs
//! backup      write the index - read all removals - succeed only if no piece is named there, or gone
//! ```
//! So either the collector sees the index and spares its pieces, or the backup sees the removal and sends them again, under
//! new names.
//!
//! A collector empties its record when it is done, and leaves it for a later collector to remove. So the listing of
//! `removals` changes with each collection and never changes back, and a backup that finds it unchanged need not list the
//! pieces again.

use std::collections::BTreeSet;

use bytes::Bytes;
use squall_net::Host;

use crate::catalog::Catalog;
use crate::error::{BackupError, Result};
use crate::lease::Leases;
use crate::names::{
    DAMAGED, INDEXES, LEASES, PIECES, PieceName, REMOVALS, UNFINISHED, fresh_session, is_piece,
    is_piece_or_unfinished, is_session, is_unfinished_index,
};
use crate::repository::Repository;
use crate::target::{Listing, Target};

/// The pieces that the backups of a target need.
#[derive(Default)]
struct Needs {
    catalog: Catalog,
    ids: BTreeSet<String>,
}

impl Needs {
    /// Adds the needs of the backups that are new.
    async fn refresh<H: Host, T: Target>(&mut self, repository: &Repository<'_, H, T>) -> Result<()> {
        let Needs { catalog, ids } = self;
        catalog
            .refresh_with(repository, |_, backup| ids.extend(backup.pieces().map(|piece| piece.id.clone())))
            .await?;
        // Without its index, it is unknown which pieces a backup needs.
        match catalog.entries.iter().find_map(|(name, summary)| Some((name, summary.as_ref().err()?))) {
            Some((name, damage)) => Err(BackupError::Damaged(format!(
                "{damage}. No piece is removed while {} is there",
                name.path()
            ))),
            None => Ok(()),
        }
    }

    fn include(&self, object: &str) -> bool {
        PieceName::parse(object).is_some_and(|name| self.ids.contains(name.id))
    }
}

/// Returns the pieces that were removed. The caller has no upload under way in `own_session`.
pub(crate) async fn collect<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    own_session: Option<&str>,
) -> Result<Listing> {
    // The order matters. What a record or a mark names is older than it, so if that is missing from the later listing of
    // pieces, it is gone for good. A listed piece has its lease by then, or its index.
    let records = repository.list(REMOVALS, is_session).await?;
    let marks = repository.list(DAMAGED, is_piece).await?;
    let objects = repository.list(PIECES, is_piece_or_unfinished).await?;
    let unfinished_indexes = repository.list(INDEXES, is_unfinished_index).await?;
    let mut leases = Leases::read(repository).await?;
    leases.backups.retain(|session| Some(session.as_str()) != own_session);
    if leases.has_restore {
        return Ok(Listing::new());
    }
    let mut needs = Needs::default();
    needs.refresh(repository).await?;
    let mut garbage = objects.clone();
    garbage.retain(|name, _| !needs.include(name) && !is_leased(name, &leases));

    if !garbage.is_empty() {
        remove_announced(repository, &mut garbage, &mut needs).await?;
        let is_left = |name: &String| objects.contains_key(name) && !garbage.contains_key(name);
        for (record, bytes) in &records {
            // The collector of an unfinished record may still be at work, so its pieces must stay announced.
            if *bytes == 0 || !announced_in(repository, record).await?.iter().any(is_left) {
                repository.remove(&format!("{REMOVALS}/{record}")).await?;
            }
        }
        repository.remove_all(DAMAGED, marks.keys().filter(|name| !is_left(name))).await?;
    }
    repository.remove_all(LEASES, leases.expired.iter()).await?;
    if leases.backups.is_empty() {
        repository.remove_all(INDEXES, unfinished_indexes.keys()).await?;
    }
    Ok(garbage)
}

/// Removes the garbage, except what a new backup needs. That is taken out of `garbage`.
async fn remove_announced<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    garbage: &mut Listing,
    needs: &mut Needs,
) -> Result<()> {
    let record = format!("{REMOVALS}/{}", fresh_session(repository.host));
    let announcement: String = garbage.keys().flat_map(|name| [name, "\n"]).collect();
    repository.put(&record, announcement.into()).await?;
    // A backup that was published before the announcement has not seen it.
    needs.refresh(repository).await?;
    garbage.retain(|name, _| !needs.include(name));
    repository.remove_all(PIECES, garbage.keys()).await?;
    repository.finish().await?;
    // After an error the record stays as it is, because a request may still arrive.
    repository.put(&record, Bytes::new()).await
}

fn is_leased(object: &str, leases: &Leases) -> bool {
    let name = PieceName::parse(object.strip_suffix(UNFINISHED).unwrap_or(object));
    name.and_then(|name| name.upload).is_some_and(|(session, _)| leases.backups.contains(session))
}

/// The pieces that the collectors with these records may still remove.
pub(crate) async fn announced<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    records: &Listing,
) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for (record, _) in records.iter().filter(|(_, bytes)| **bytes > 0) {
        names.append(&mut announced_in(repository, record).await?);
    }
    Ok(names)
}

async fn announced_in<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    record: &str,
) -> Result<BTreeSet<String>> {
    let content = repository.get(&format!("{REMOVALS}/{record}")).await?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&content).lines().map(str::to_owned).collect())
}
