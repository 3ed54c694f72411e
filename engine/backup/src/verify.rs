//! Reads every piece of every backup, and compares it with its hash.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use squall_net::Host;

use crate::catalog::{LISTINGS_MAX, names_in, too_busy};
use crate::error::{BackupError, Result};
use crate::index::{Backup, Piece};
use crate::inventory::Inventory;
use crate::names::IndexName;
use crate::pace::Pace;
use crate::read::{Found, PIECES_AT_A_TIME, PieceReader};
use crate::repository::Repository;
use crate::target::Target;

/// One backup, and what is wrong with it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Verified {
    pub name: String,
    pub result: Result<()>,
}

struct Verification<'a, H, T> {
    repository: &'a Repository<'a, H, T>,
    pace: &'a Pace<'a, H>,
    inventory: Inventory,
    /// Backups share pieces, and each is read once. For those that were: whether they have an intact copy.
    verdicts: BTreeMap<String, bool>,
}

/// Checks all backups of a target, except those that are removed meanwhile. A damaged piece is marked there: its backups
/// are not offered any more, and the next backup writes the piece again if the server still has its content.
pub async fn verify<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    pace: &Pace<'_, H>,
) -> Result<Vec<Verified>> {
    let mut verification =
        Verification { repository, pace, inventory: Inventory::default(), verdicts: BTreeMap::new() };
    let mut results: BTreeMap<IndexName, Result<()>> = BTreeMap::new();
    for _ in 0..LISTINGS_MAX {
        let names = names_in(repository).await?;
        verification.inventory = Inventory::read(repository).await?;
        let mut is_complete = true;
        // The newest one first, because a continuous backup may soon replace it.
        for name in names.into_iter().rev() {
            if results.contains_key(&name) {
                continue;
            }
            match verification.check(&name).await? {
                Some(result) => drop(results.insert(name, result)),
                // Its successor has to be checked in its place.
                None => is_complete = false,
            }
        }
        if is_complete {
            return Ok(results
                .into_iter()
                .map(|(name, result)| Verified { name: name.text, result })
                .collect());
        }
    }
    Err(too_busy(repository))
}

impl<H: Host, T: Target> Verification<'_, H, T> {
    /// None if the backup has been removed. The outer error means that the target cannot be read.
    async fn check(&mut self, name: &IndexName) -> Result<Option<Result<()>>> {
        let backup = match self.repository.load(name).await {
            Ok(Some(backup)) => backup,
            Ok(None) => return Ok(None),
            Err(damage @ BackupError::Damaged(_)) => return Ok(Some(Err(damage))),
            Err(error) => return Err(error),
        };
        let mut result = self.inventory.check(name, &backup);
        if result.is_ok() {
            self.read_pieces(name, &backup).await?;
            if let Some(piece) = backup.pieces().find(|piece| !self.verdicts[&piece.id]) {
                result =
                    Err(BackupError::Damaged(format!("backup {}: piece {} is damaged", name.text, piece.id)));
            }
        }
        // `--keep` removes an index before its pieces, so pieces that are missing after that are no damage.
        if result.is_err() && self.repository.get(&name.path()).await?.is_none() {
            self.verdicts.retain(|_, is_intact| *is_intact);
            return Ok(None);
        }
        Ok(Some(result))
    }

    async fn read_pieces(&mut self, name: &IndexName, backup: &Backup) -> Result<()> {
        let reader = PieceReader {
            repository: self.repository,
            inventory: &self.inventory,
            backup: &name.text,
            key: self.repository.key_of(backup),
            lease: None,
        };
        let mut seen = BTreeSet::new();
        let is_unread =
            |piece: &&Piece| !self.verdicts.contains_key(&piece.id) && seen.insert(piece.id.clone());
        let unread: Vec<&Piece> = backup.pieces().filter(is_unread).collect();
        self.pace.expect(unread.iter().map(|piece| piece.bytes).sum());
        let checks = stream::iter(unread).map(async |piece| (piece, has_intact_copy(&reader, piece).await));
        let mut checks = checks.buffered(PIECES_AT_A_TIME);
        while let Some((piece, is_intact)) = checks.next().await {
            self.verdicts.insert(piece.id.clone(), is_intact?);
            self.pace.passed(piece.bytes).await;
        }
        Ok(())
    }
}

/// Reads all copies of a piece, and marks those that are damaged.
async fn has_intact_copy<H: Host, T: Target>(reader: &PieceReader<'_, H, T>, piece: &Piece) -> Result<bool> {
    let mut is_intact = false;
    for copy in reader.inventory.intact_copies(piece) {
        match reader.read_copy(piece, copy).await? {
            Found::Content(_) => is_intact = true,
            Found::Missing => {}
            Found::Damaged => reader.mark_damaged(copy).await,
        }
    }
    Ok(is_intact)
}
