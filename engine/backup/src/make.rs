//! Makes a backup: the files of the server, less what the target already has.

use squall_net::{Disk, Host};
use squall_node::check::LogProgress;

use crate::catalog::Catalog;
use crate::copy::{Copier, mark};
use crate::error::{About, Result};
use crate::index::{Backup, Dataset, Sharding, Span, StoredFile};
use crate::origin::Origin;
use crate::pace::Pace;
use crate::source::{Source, SourceFiles};
use crate::target::{INDEXES, Target};

/// A new backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Made {
    pub name: String,
    /// The size of all files, and what was written to the target.
    pub bytes: u64,
    pub written_bytes: u64,
    /// The seconds that it can restore.
    pub spans: Vec<Span>,
    /// Whether there is a log behind the snapshot.
    pub has_log: bool,
    /// The first second that the log has. A new log is some seconds old before one can be restored.
    pub begins: Option<u64>,
    /// The seconds between the previous backup and this one that neither can restore.
    pub gap: Option<Span>,
}

/// A write gets the second in which its turn began. Turns and appends that take longer than this are rare.
const SETTLED_AFTER_SECONDS: u64 = 10;

pub async fn back_up<H: Host, T: Target>(
    host: &H,
    source: &Source,
    target: &T,
    pace: &mut Pace<'_, H>,
) -> Result<Made> {
    let (layout, shards) = source.open_shards(host).await?;
    let previous = Catalog::read(target).await?.newest(target).await;
    let origin = Origin::of(host.disk(), source, &shards).await;
    origin.check_target(target, previous.as_ref(), source.is_new_dataset)?;
    let sharding = (layout.count > 1)
        .then(|| Sharding { layout: layout.to_string(), snapshot: source.snapshot.clone() });
    let alike = previous.as_ref().filter(|previous| previous.sharding == sharding);
    let mut copier = Copier::new(target, pace).await?;
    let mut datasets = Vec::new();
    for (folder, files) in layout.folders().into_iter().zip(&shards) {
        let old = alike.and_then(|previous| previous.datasets.iter().rfind(|old| old.folder == folder));
        let dataset = copy_dataset(&mut copier, folder, files, old).await?;
        if let Some(old) = old.filter(|old| old.base != dataset.base) {
            datasets.extend(complete(&mut copier, files, old, &dataset).await?);
        }
        datasets.push(dataset);
    }
    let written_bytes = copier.written_bytes;
    let made = previous.as_ref().map_or(0, |previous| previous.made + 1).max(shards[0].opened_at);
    let backup = Backup::new(made, datasets, origin, sharding);
    let name = publish(target, &backup).await?;
    let spans = backup.spans();
    let begins = backup.begins();
    // The seconds after the ones that the previous backup has, up to the first one of this backup.
    let missing_from = previous.and_then(|previous| {
        let last = previous.spans().last().map(|span| span.1 + 1);
        last.or(previous.begins())
    });
    let gap = missing_from.zip(begins).map(|(from, begins)| (from, begins.saturating_sub(1)));
    Ok(Made {
        name,
        bytes: backup.bytes(),
        written_bytes,
        spans,
        has_log: shards[0].manifest.is_some(),
        begins,
        gap: gap.filter(|(from, until)| from <= until),
    })
}

/// Writes the index, and returns its name.
pub(crate) async fn publish<T: Target>(target: &T, backup: &Backup) -> Result<String> {
    let (name, text) = backup.render();
    // The pieces before the index that names them.
    target.finish().await.about(target.name())?;
    target.put(&format!("{INDEXES}/{name}"), text.into()).await.about(target.name())?;
    target.finish().await.about(target.name())?;
    Ok(name)
}

/// The dataset as it is now. `old` is the newest one of the previous backup.
async fn copy_dataset<H: Host, T: Target>(
    copier: &mut Copier<'_, '_, H, T>,
    folder: String,
    files: &SourceFiles<<H::Disk as Disk>::File>,
    old: Option<&Dataset>,
) -> Result<Dataset> {
    let old_base = old.and_then(|old| old.base.as_ref());
    let base = match &files.base {
        Some(file) => Some(copier.copy_base(file, old_base).await?),
        None => None,
    };
    // The files of another base may have the same names.
    let old = old.filter(|old| old.base == base);
    let mut increments = Vec::new();
    let mut before = LogProgress::default();
    for file in &files.increments {
        let known = old.and_then(|old| known_file(old, &file.entry.name, &before));
        let stored = copier.copy_log(file, known, before.clone()).await?;
        before = progress_after(&stored, before);
        increments.push(stored);
    }
    let complete_until = files.opened_at.saturating_sub(SETTLED_AFTER_SECONDS);
    Ok(Dataset { folder, manifest: files.manifest.clone(), base, increments, complete_until })
}

/// An increment of the previous backup, if the log before it is still the same.
fn known_file<'a>(old: &'a Dataset, name: &str, before: &LogProgress) -> Option<&'a StoredFile> {
    let index = old.increments.iter().position(|known| known.name == name)?;
    let old_before = progress_through(&old.increments[..index]);
    Some(&old.increments[index]).filter(|known| known.pieces.is_empty() || old_before == *before)
}

/// The log of the previous backup up to the new base, if the server still has it.
async fn complete<H: Host, T: Target>(
    copier: &mut Copier<'_, '_, H, T>,
    files: &SourceFiles<<H::Disk as Disk>::File>,
    old: &Dataset,
    next: &Dataset,
) -> Result<Option<Dataset>> {
    // An empty increment may have been prepared for a rewrite that had not begun.
    let index = old.increments.iter().rposition(|file| !file.pieces.is_empty()).unwrap_or(0);
    let (earlier, rest) = old.increments.split_at(index.min(old.increments.len()));
    let Some(last) = rest.first() else { return Ok(None) };
    let Some(first) = files.kept.iter().position(|file| file.entry.name == last.name) else {
        return Ok(None);
    };
    let is_same =
        files.kept[first].bytes >= last.bytes() && mark(&files.kept[first], last.bytes()).await? == last.mark;
    if !is_same {
        return Ok(None);
    }
    let mut increments = earlier.to_vec();
    let mut before = progress_through(earlier);
    for (index, file) in files.kept[first..].iter().enumerate() {
        let stored = copier.copy_log(file, Some(last).filter(|_| index == 0), before.clone()).await?;
        before = progress_after(&stored, before);
        increments.push(stored);
    }
    // Nothing was written between the end of this log and the moment of the new base.
    let complete_until = next.spans().first().map_or(0, |span| span.0.saturating_sub(1));
    Ok(Some(Dataset { increments, complete_until, ..old.clone() }))
}

fn progress_through(files: &[StoredFile]) -> LogProgress {
    files.iter().fold(LogProgress::default(), |before, file| progress_after(file, before))
}

fn progress_after(file: &StoredFile, before: LogProgress) -> LogProgress {
    file.pieces.last().and_then(|piece| piece.log.clone()).map_or(before, LogProgress::from)
}
