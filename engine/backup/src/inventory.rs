//! The pieces of a target at one moment. An index names a piece by its content, and any stored copy of that will do. So a
//! later backup repairs an earlier one by sending a damaged piece again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use futures_util::future::try_join;
use futures_util::{StreamExt, stream};

use crate::error::{BackupError, Result, StorageFault};
use crate::index::{Backup, Piece};
use crate::names::{DAMAGED, IndexName, PIECES, PieceName, is_piece};
use crate::repository::{REQUESTS_AT_A_TIME, Repository};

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
    /// Whether a reader has left a mark for this copy in the folder `damaged`.
    is_damaged: bool,
}

/// Why a piece, or one copy of it, cannot be used.
///
/// The order is that of how much is left, and a piece has the greatest defect of its copies. A collector may remove one copy
/// at any time after a backup has sent another. If that other one is only archived, the backup must not be called lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Defect {
    Missing,
    WrongSize,
    Damaged,
    Archived,
}

impl Defect {
    /// The defect that a failed read shows. None if the failure says nothing about the object, as in an outage.
    pub fn shown_by(error: &io::Error) -> Option<Defect> {
        match error.kind() {
            ErrorKind::NotFound => Some(Defect::Missing),
            // An object store reports in this way that the object is larger than its listing said.
            ErrorKind::InvalidData => Some(Defect::Damaged),
            _ => (StorageFault::of(error) == StorageFault::Archived).then_some(Defect::Archived),
        }
    }

    /// The error of a backup that needs a piece with this defect.
    pub fn error(self, backup: &str, piece: &Piece) -> BackupError {
        let what = match self {
            Defect::Missing => "is missing",
            Defect::Damaged => "is damaged",
            Defect::WrongSize => "has another size",
            Defect::Archived => "is archived, and cannot be read until you retrieve it",
        };
        BackupError::Damaged(format!("backup {backup}: piece {} {what}", piece.id))
    }
}

impl StoredCopy {
    pub fn path(&self) -> String {
        format!("{PIECES}/{}", self.name)
    }

    /// None if the copy can be read. Its content is not checked.
    pub async fn probe(&self, repository: &Repository<'_>) -> Result<Option<Defect>> {
        let Err(error) = repository.target.probe(&self.path()).await else { return Ok(None) };
        Defect::shown_by(&error).map(Some).ok_or_else(|| self.failure(repository, &error))
    }

    /// Names the copy in the error of a read.
    pub fn failure(&self, repository: &Repository<'_>, error: &io::Error) -> BackupError {
        BackupError::Storage(
            StorageFault::of(error),
            format!("{}: {}: {error}", repository.name(), self.path()),
        )
    }

    /// Whether the listing shows nothing wrong with this copy. Only reading it can prove its content.
    fn is_intact(&self, piece: &Piece) -> bool {
        !self.is_damaged && self.bytes == self.encoded_bytes.unwrap_or(piece.bytes)
    }
}

impl Inventory {
    pub async fn read(repository: &Repository<'_>) -> Result<Inventory> {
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
        names.iter().for_each(|name| self.forget_copy(name));
    }

    pub fn forget_copy(&mut self, name: &str) {
        if let Some(copies) = PieceName::parse(name).and_then(|parsed| self.copies.get_mut(parsed.id)) {
            copies.retain(|copy| copy.name != name);
        }
    }

    pub fn has_copy(&self, name: &str) -> bool {
        let copies = PieceName::parse(name).and_then(|parsed| self.copies.get(parsed.id));
        copies.into_iter().flatten().any(|copy| copy.name == name)
    }

    /// The copies of a piece that have the right size, and were not found damaged.
    pub fn intact_copies<'a>(&'a self, piece: &'a Piece) -> impl Iterator<Item = &'a StoredCopy> {
        self.copies.get(&piece.id).into_iter().flatten().filter(|copy| copy.is_intact(piece))
    }

    pub fn has(&self, piece: &Piece) -> bool {
        self.intact_copies(piece).next().is_some()
    }

    /// None if the listing shows an intact copy of the piece.
    pub fn defect_of(&self, piece: &Piece) -> Option<Defect> {
        if self.has(piece) {
            return None;
        }
        Some(match self.copies.get(&piece.id).and_then(|copies| copies.first()) {
            None => Defect::Missing,
            Some(copy) if copy.is_damaged => Defect::Damaged,
            Some(_) => Defect::WrongSize,
        })
    }

    /// None if an intact copy of the piece can be read.
    pub async fn probe(&self, repository: &Repository<'_>, piece: &Piece) -> Result<Option<Defect>> {
        let mut defect = self.defect_of(piece);
        for copy in self.intact_copies(piece) {
            let Some(of_copy) = copy.probe(repository).await? else { return Ok(None) };
            defect = defect.max(Some(of_copy));
        }
        Ok(defect)
    }

    /// The inner error names a piece of the backup that has no intact copy that can be read. The outer error means that
    /// the target cannot be read at all.
    pub async fn check_readable(
        &self,
        repository: &Repository<'_>,
        name: &IndexName,
        backup: &Backup,
    ) -> Result<Result<()>> {
        let probes =
            stream::iter(backup.pieces()).map(async |piece| (piece, self.probe(repository, piece).await));
        let mut probes = probes.buffered(REQUESTS_AT_A_TIME);
        while let Some((piece, defect)) = probes.next().await {
            if let Some(defect) = defect? {
                return Ok(Err(defect.error(&name.text, piece)));
            }
        }
        Ok(Ok(()))
    }
}
