//! The pieces of a target at one moment. An index names a piece by its content, and any stored copy of that will do. So a
//! later backup repairs an earlier one by sending a damaged piece again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join;
use squall_net::Host;

use crate::error::{BackupError, Result};
use crate::index::{Backup, Piece};
use crate::names::{DAMAGED, IndexName, PIECES, PieceName, is_piece};
use crate::repository::Repository;
use crate::target::Target;

#[derive(Default)]
pub(crate) struct Inventory {
    /// By the id of the piece.
    copies: BTreeMap<String, Vec<StoredCopy>>,
}

#[derive(Clone)]
pub(crate) struct StoredCopy {
    pub name: String,
    pub bytes: u64,
    /// The size that it was written with. None for a piece of an earlier release, which is not compressed.
    pub encoded_bytes: Option<u64>,
    is_damaged: bool,
}

impl StoredCopy {
    fn is_intact(&self, piece: &Piece) -> bool {
        !self.is_damaged && self.bytes == self.encoded_bytes.unwrap_or(piece.bytes)
    }
}

impl Inventory {
    pub async fn read<H: Host, T: Target>(repository: &Repository<'_, H, T>) -> Result<Inventory> {
        let (present, damaged) =
            try_join(repository.list(PIECES, is_piece), repository.list(DAMAGED, is_piece)).await?;
        let mut inventory = Inventory::default();
        for (name, bytes) in present {
            let is_damaged = damaged.contains_key(&name);
            inventory.add(name, bytes, is_damaged);
        }
        Ok(inventory)
    }

    pub fn add(&mut self, name: String, bytes: u64, is_damaged: bool) {
        let Some(PieceName { id, upload }) = PieceName::parse(&name) else { return };
        let encoded_bytes = upload.map(|(_, bytes)| bytes);
        let copies = self.copies.entry(id.to_owned()).or_default();
        copies.push(StoredCopy { name, bytes, encoded_bytes, is_damaged });
    }

    /// Leaves out the copies with these names.
    pub fn forget(&mut self, names: &BTreeSet<String>) {
        for copies in self.copies.values_mut() {
            copies.retain(|copy| !names.contains(&copy.name));
        }
    }

    /// The copies of a piece that have the right size, and were not found damaged.
    pub fn intact_copies<'a>(&'a self, piece: &'a Piece) -> impl Iterator<Item = &'a StoredCopy> {
        self.copies.get(&piece.id).into_iter().flatten().filter(|copy| copy.is_intact(piece))
    }

    pub fn has(&self, piece: &Piece) -> bool {
        self.intact_copies(piece).next().is_some()
    }

    /// Says which piece of a backup has no intact copy.
    pub fn check(&self, name: &IndexName, backup: &Backup) -> Result<()> {
        let Some(piece) = backup.pieces().find(|piece| !self.has(piece)) else { return Ok(()) };
        let what = match self.copies.get(&piece.id).and_then(|copies| copies.first()) {
            None => "is missing",
            Some(copy) if copy.is_damaged => "is damaged",
            Some(_) => "has another size",
        };
        Err(BackupError::Damaged(format!("backup {}: piece {} {what}", name.text, piece.id)))
    }
}
