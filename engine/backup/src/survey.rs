//! Finds out which backups of a target lack a piece, while other processes add and remove backups.
//!
//! The indexes are read first, and the pieces are listed afterwards. Listing the pieces may take minutes, in which a
//! continuous backup replaces its index many times. The pieces of a replaced index stay until a collector removes them, so
//! the survey describes the backups that were there when it began.

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::{StreamExt, stream};

use crate::catalog::{Catalog, LISTINGS_MAX, names_in, too_busy};
use crate::error::{BackupError, Result};
use crate::index::{Backup, Dataset, Piece};
use crate::inventory::{Defect, Inventory};
use crate::names::{IndexName, REMOVALS, is_session};
use crate::pace::Pace;
use crate::read::{PIECES_AT_A_TIME, check_all_copies};
use crate::repository::{REQUESTS_AT_A_TIME, Repository};
use crate::target::Listing;

/// A rule of a bucket archives objects by age and size, in which neighbouring pieces of a file are alike. So a few probes
/// find an archived file, and a list does not cost a request for each piece.
const PROBES_PER_FILE_MAX: usize = 16;

/// The backups of a target, and the error of each one that lacks a piece.
pub(crate) type Survey = (Catalog, BTreeMap<IndexName, BackupError>);

/// How closely a survey examines the pieces.
pub(crate) enum Depth<'a> {
    /// Each piece has to be listed with the right size.
    Listed,
    /// In addition, some pieces of each file have to be readable.
    Probed,
    /// Each piece is read, and compared with its hash.
    Read(&'a Pace<'a>),
}

/// The pieces that the backups need. The indexes themselves would take gigabytes, since they repeat each other.
#[derive(Default)]
struct NeededPieces {
    pieces: Vec<NeededPiece>,
    /// The place of each id in `pieces`.
    places: BTreeMap<String, usize>,
    /// The places of each backup's pieces. Backups share whole files, so each has few ranges.
    by_backup: BTreeMap<IndexName, Vec<Range<usize>>>,
}

struct NeededPiece {
    piece: Piece,
    is_encrypted: bool,
    /// Whether [`Depth::Probed`] tries to read the piece.
    is_sample: bool,
    /// None until the piece has been examined.
    verdict: Option<std::result::Result<(), Defect>>,
}

/// A survey for retention. An archived backup counts as intact here, because its owner can retrieve it. Otherwise it would
/// never be old enough to be removed.
pub(crate) async fn survey(repository: &Repository<'_>) -> Result<Survey> {
    survey_with(repository, Depth::Listed).await
}

pub(crate) async fn survey_with(repository: &Repository<'_>, depth: Depth<'_>) -> Result<Survey> {
    let mut catalog = Catalog::default();
    let mut needed = NeededPieces::default();
    for _ in 0..LISTINGS_MAX {
        let watch = RemovalWatch::begin(repository).await?;
        catalog.refresh_with(repository, |name, backup| needed.add(name, backup)).await?;
        needed.by_backup.retain(|name, _| catalog.entries.contains_key(name));
        needed.examine(repository, &depth).await?;
        let lacking = needed.lacking_backups();
        // If a backup was removed on purpose, its successor has to be examined in its place.
        if lacking.is_empty() || watch.is_real_damage(repository, &catalog, lacking.keys()).await? {
            return Ok((catalog, lacking));
        }
    }
    Err(too_busy(repository))
}

/// Tells a damaged backup from one that retention has removed since its index was read.
pub(crate) struct RemovalWatch {
    /// The listing of `removals`, which changes with each collection.
    records: Listing,
}

impl RemovalWatch {
    /// The caller reads the indexes afterwards.
    pub async fn begin(repository: &Repository<'_>) -> Result<RemovalWatch> {
        Ok(RemovalWatch { records: repository.list(REMOVALS, is_session).await? })
    }

    /// Whether all these backups of the catalog, each of which lacks a piece, are really damaged.
    pub async fn is_real_damage(
        &self,
        repository: &Repository<'_>,
        catalog: &Catalog,
        mut lacking: impl Iterator<Item = &IndexName>,
    ) -> Result<bool> {
        let has_same_records = repository.list(REMOVALS, is_session).await? == self.records;
        let remaining = names_in(repository).await?;
        // If no collector has been at work, the damage is real, even if its backup has been replaced since. Without this
        // rule, a damaged continuous backup would be examined again and again.
        //
        // A collector with `--exclusive` may leave no record. But it runs only while no backup does, so a new index
        // rules it out.
        let has_new_index = remaining.iter().any(|name| !catalog.entries.contains_key(name));
        if has_same_records && has_new_index {
            return Ok(true);
        }
        // Retention removes an index before its pieces, so the damage is also real if the index is still there.
        Ok(lacking.all(|name| remaining.contains(name)))
    }
}

impl NeededPieces {
    fn add(&mut self, name: &IndexName, backup: &Backup) {
        let files = backup.datasets.iter().flat_map(Dataset::files).map(|file| &file.pieces);
        let snapshots = backup.shards.iter().map(|shard| &shard.pieces);
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for pieces in files.chain(snapshots) {
            let sample_distance = pieces.len().div_ceil(PROBES_PER_FILE_MAX);
            for (number, piece) in pieces.iter().enumerate() {
                let place = self.place_of(piece, backup.is_encrypted);
                self.pieces[place].is_sample |= number.is_multiple_of(sample_distance);
                match ranges.last_mut() {
                    Some(last) if last.end == place => last.end += 1,
                    _ => ranges.push(place..place + 1),
                }
            }
        }
        self.by_backup.insert(name.clone(), ranges);
    }

    /// Enters the piece if it is unknown.
    fn place_of(&mut self, piece: &Piece, is_encrypted: bool) -> usize {
        *self.places.entry(piece.id.clone()).or_insert_with(|| {
            let piece = Piece { id: piece.id.clone(), bytes: piece.bytes, log: None };
            self.pieces.push(NeededPiece { piece, is_encrypted, is_sample: false, verdict: None });
            self.pieces.len() - 1
        })
    }

    /// Gives a verdict to each piece that a backup needs. A piece that had a defect is examined again, because a later
    /// backup may have sent it again.
    async fn examine(&mut self, repository: &Repository<'_>, depth: &Depth<'_>) -> Result<()> {
        let inventory = Inventory::read(repository).await?;
        let mut is_needed = vec![false; self.pieces.len()];
        for range in self.by_backup.values().flatten() {
            is_needed[range.clone()].fill(true);
        }
        let needed =
            self.pieces.iter_mut().zip(is_needed).filter_map(|(piece, is_needed)| is_needed.then_some(piece));
        let open: Vec<&mut NeededPiece> = needed.filter(|piece| piece.verdict != Some(Ok(()))).collect();
        let mut at_a_time = REQUESTS_AT_A_TIME;
        if let Depth::Read(pace) = depth {
            pace.expect(open.iter().map(|needed| needed.piece.bytes).sum());
            at_a_time = PIECES_AT_A_TIME;
        }
        let examinations = stream::iter(open).map(|needed| needed.examine(repository, &inventory, depth));
        let mut examinations = examinations.buffered(at_a_time);
        while let Some(examined) = examinations.next().await {
            let bytes = examined?;
            if let Depth::Read(pace) = depth {
                pace.passed(bytes).await;
            }
        }
        Ok(())
    }

    fn lacking_backups(&self) -> BTreeMap<IndexName, BackupError> {
        let mut lacking = BTreeMap::new();
        for (name, ranges) in &self.by_backup {
            let mut pieces = ranges.iter().flat_map(|range| &self.pieces[range.clone()]);
            let error =
                pieces.find_map(|needed| Some(needed.verdict?.err()?.error(&name.text, &needed.piece)));
            lacking.extend(error.map(|error| (name.clone(), error)));
        }
        lacking
    }
}

impl NeededPiece {
    /// Sets the verdict, and returns the size of the piece.
    async fn examine(
        &mut self,
        repository: &Repository<'_>,
        inventory: &Inventory,
        depth: &Depth<'_>,
    ) -> Result<u64> {
        let defect = match depth {
            Depth::Read(_) => {
                let key = repository.key.as_ref().filter(|_| self.is_encrypted);
                check_all_copies(repository, inventory, &self.piece, key).await?
            }
            Depth::Probed if self.is_sample => inventory.probe(repository, &self.piece).await?,
            Depth::Probed | Depth::Listed => inventory.defect_of(&self.piece),
        };
        self.verdict = Some(defect.map_or(Ok(()), Err));
        Ok(self.piece.bytes)
    }
}
