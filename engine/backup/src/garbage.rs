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
//!
//! A full target may have no room for the record. The collector then announces and removes a single piece, which makes
//! room for a longer record.
//!
//! A *record* is such an object in `removals`, and a *mark* is an object in `damaged`. An *unfinished* object is a
//! file that a folder has not yet renamed to its final name.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use squall_clock::Nanos;

use crate::catalog::Catalog;
use crate::error::{BackupError, Result, StorageFault};
use crate::lease::Leases;
use crate::names::{
    DAMAGED, INDEXES, LEASES, PIECES, PieceName, REMOVALS, UNFINISHED, fresh_session, is_piece_or_unfinished,
    is_session_or_unfinished, is_unfinished_index,
};
use crate::repository::Repository;
use crate::target::Listing;

/// How long a store gets to remove the leases that have expired.
const LEASE_REMOVAL_PATIENCE: Nanos = Nanos::from_secs(5);

/// The pieces that the backups of a target need.
#[derive(Default)]
struct Needs {
    catalog: Catalog,
    ids: BTreeSet<String>,
}

impl Needs {
    /// Adds the needs of the backups that are new.
    async fn refresh(&mut self, repository: &Repository<'_>) -> Result<()> {
        let Needs { catalog, ids } = self;
        catalog
            .refresh_with(repository, |_, backup| ids.extend(backup.pieces().map(|piece| piece.id.clone())))
            .await?;
        // Without its index, it is unknown which pieces a backup needs.
        match catalog.unreadable().next() {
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
pub(crate) async fn collect(repository: &Repository<'_>, own_session: Option<&str>) -> Result<Listing> {
    // The order of these listings matters. A record of a removal and a mark of damage are both younger than the
    // pieces that they name. So a piece that is missing from the later listing is gone for good. Leases and indexes
    // are read after the pieces, so that a listed piece normally has one of the two by then.
    let records = repository.list(REMOVALS, is_session_or_unfinished).await?;
    let marks = repository.list(DAMAGED, is_piece_or_unfinished).await?;
    let objects = repository.list(PIECES, is_piece_or_unfinished).await?;
    let unfinished_indexes = repository.list(INDEXES, is_unfinished_index).await?;
    let mut leases = Leases::read(repository).await?;
    // The uploads of a backup that is under way are spared. The caller's own session has none, and with
    // `--exclusive` every lease is left over from a dead process.
    leases.backups.retain(|session| Some(session.as_str()) != own_session && !repository.is_exclusive);
    // A restore may still be reading the pieces of a backup whose index has been removed.
    if leases.has_restore {
        return Ok(Listing::new());
    }
    let mut needs = Needs::default();
    needs.refresh(repository).await?;
    let mut garbage = objects.clone();
    garbage.retain(|name, _| !needs.include(name) && !is_leased(name, &leases));

    if !garbage.is_empty() {
        garbage = remove_garbage(repository, garbage, &mut needs).await?;
    }
    // Removing a record without writing another one could change the listing of `removals` back to an earlier one.
    // Unfinished files are removed without a record.
    let has_written_record = garbage.keys().any(|name| !name.ends_with(UNFINISHED));
    if has_written_record {
        let is_left = |name: &String| objects.contains_key(name) && !garbage.contains_key(name);
        let mut obsolete = Vec::new();
        for (record, bytes) in &records {
            // An empty record is finished. The collector of any other may still be at work, so its record has to
            // stay until all the pieces that it names are gone.
            if *bytes == 0 || !announced_in(repository, record).await?.iter().any(is_left) {
                obsolete.push(record);
            }
        }
        ignore_refusal(repository.remove_all(REMOVALS, obsolete.into_iter()).await)?;
        ignore_refusal(repository.remove_all(DAMAGED, marks.keys().filter(|name| !is_left(name))).await)?;
    }
    repository
        .best_effort(LEASE_REMOVAL_PATIENCE, repository.remove_all(LEASES, leases.expired.iter()))
        .await;
    // While a backup is running, an unfinished index may be the one that it is writing.
    if leases.backups.is_empty() {
        repository.remove_all(INDEXES, unfinished_indexes.keys()).await?;
    }
    Ok(garbage)
}

/// Removes the garbage, except what a new backup needs. Returns what was removed.
async fn remove_garbage(repository: &Repository<'_>, garbage: Listing, needs: &mut Needs) -> Result<Listing> {
    let (unfinished, mut pieces): (Vec<_>, Vec<_>) =
        garbage.into_iter().partition(|(name, _)| name.ends_with(UNFINISHED));
    // No backup builds on an unfinished file, so these need no announcement, and make room for one.
    let mut removed = Listing::from_iter(unfinished);
    repository.remove_all(PIECES, removed.keys()).await?;
    // The largest pieces come first, because they make the most room.
    pieces.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let mut batch_len = pieces.len();
    while !pieces.is_empty() {
        let mut batch: Listing = pieces[..batch_len].iter().cloned().collect();
        match remove_announced(repository, &mut batch, needs).await {
            Ok(()) => {
                removed.append(&mut batch);
                pieces.drain(..batch_len);
                batch_len = pieces.len().min(2 * batch_len);
            }
            Err(error) if error.is(StorageFault::Full) && batch_len > 1 => batch_len = 1,
            Err(error) if error.is(StorageFault::Full) => return Err(no_room_to_announce(&error)),
            Err(error) => return Err(error),
        }
    }
    Ok(removed)
}

/// Announces and removes the garbage, except what a new backup needs. That is taken out of `garbage`.
async fn remove_announced(
    repository: &Repository<'_>,
    garbage: &mut Listing,
    needs: &mut Needs,
) -> Result<()> {
    let record = format!("{REMOVALS}/{}", fresh_session(repository.host));
    if !repository.is_exclusive {
        let announcement: String = garbage.keys().flat_map(|name| [name, "\n"]).collect();
        repository.put(&record, announcement.into()).await?;
    }
    // A backup that was published before the announcement has not seen it.
    needs.refresh(repository).await?;
    garbage.retain(|name, _| !needs.include(name));
    repository.remove_all(PIECES, garbage.keys()).await?;
    repository.finish().await?;
    // After an error the record stays as it is, because a request may still arrive.
    ignore_refusal(repository.put(&record, Bytes::new()).await)
}

fn no_room_to_announce(error: &BackupError) -> BackupError {
    let advice = "The target has no room even for the note that tells running backups which piece is removed. Stop all \
                  backups to it, and prune it with --exclusive";
    BackupError::Storage(StorageFault::Full, format!("{error}. {advice}"))
}

/// For requests that only tidy up. A write-once or full target may refuse them, and a later collector tries again.
fn ignore_refusal(result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.is(StorageFault::Forbidden) || error.is(StorageFault::Full) => Ok(()),
        other => other,
    }
}

fn is_leased(object: &str, leases: &Leases) -> bool {
    let name = PieceName::parse(object.strip_suffix(UNFINISHED).unwrap_or(object));
    name.and_then(|name| name.upload).is_some_and(|(session, _)| leases.backups.contains(session))
}

/// The pieces that the collectors with these records may still remove.
pub(crate) async fn announced(repository: &Repository<'_>, records: &Listing) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for (record, _) in records.iter().filter(|(_, bytes)| **bytes > 0) {
        names.append(&mut announced_in(repository, record).await?);
    }
    Ok(names)
}

async fn announced_in(repository: &Repository<'_>, record: &str) -> Result<BTreeSet<String>> {
    let content = match repository.get(&format!("{REMOVALS}/{record}")).await {
        // A record is archived a day or more after its collector has died. It must not stop all backups from then on.
        Err(error) if error.is(StorageFault::Archived) => Bytes::new(),
        content => content?.unwrap_or_default(),
    };
    Ok(String::from_utf8_lossy(&content).lines().map(str::to_owned).collect())
}
