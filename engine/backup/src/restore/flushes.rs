//! `--before-flush`: chooses the flush before which a log is cut. An index only counts the flushes, so the log is read to
//! find those that may have removed keys.

use futures_util::StreamExt;
use squall_node::check::{Flush, FlushFinder};

use crate::error::{BackupError, Result};
use crate::index::Dataset;
use crate::read::PieceReader;

/// The flushes of a log that may have removed keys, and the one that a restore undoes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flushes {
    pub all: Vec<Flush>,
    /// The place in `all`.
    pub chosen: usize,
}

/// Finds the flush with the number `wanted`, or the last one, and the dataset whose log has it. `datasets` are those of one
/// shard, in order.
pub(super) async fn choose_flush<'d>(
    reader: &PieceReader<'_>,
    datasets: &'d [Dataset],
    wanted: Option<usize>,
) -> Result<(&'d Dataset, Flushes)> {
    let backup = reader.backup;
    let mut finder = FlushFinder::default();
    let mut all = Vec::new();
    // For each flush in `all`, the dataset whose log has it.
    let mut owners = Vec::new();
    // The logs before the first flush need not be fetched. From there on all are read, because their writes decide
    // whether a later flush has met an empty database.
    for dataset in datasets.iter().skip_while(|dataset| dataset.log().flushes == 0) {
        for (place, increment) in dataset.increments.iter().enumerate() {
            finder.begin_file(place == 0);
            let damaged = |why| BackupError::Damaged(format!("backup {backup}: {}: {why}", increment.name));
            let mut contents = reader.read_all(&increment.pieces);
            while let Some(content) = contents.next().await {
                all.extend(finder.take(&content?).map_err(damaged)?);
            }
        }
        owners.resize(all.len(), dataset);
    }
    let count = all.len();
    if count == 0 {
        return Err(BackupError::NotThere(format!(
            "the log of backup {backup} has no FLUSHALL and no FLUSHDB. If it was rewritten since, restore an earlier backup"
        )));
    }
    let number = wanted.unwrap_or(count);
    if !(1..=count).contains(&number) {
        return Err(BackupError::NotThere(format!(
            "the log of backup {backup} has no flush {number}: its last one has the number {count}"
        )));
    }
    Ok((owners[number - 1], Flushes { all, chosen: number - 1 }))
}
