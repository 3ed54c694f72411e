//! Restores a dataset into an empty directory. A server refuses to start there until everything is in place. A restore
//! that was interrupted goes on where it stopped: what is already there is compared with the backup.

use std::io::ErrorKind;

use bytes::Bytes;
use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::check::{LogFile, LogProgress, LogReader, Manifest, nodes_conf_with};
use squall_node::resharding::Layout;

use crate::catalog::Catalog;
use crate::error::{About, BackupError, Result};
use crate::index::{Backup, Dataset, Piece, StoredFile, hash};
use crate::origin::Origin;
use crate::pace::Pace;
use crate::read::read_pieces;
use crate::syncs::Syncs;
use crate::target::Target;

/// What was restored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restored {
    /// The backup that it came from.
    pub backup: String,
    pub bytes: u64,
    /// The manifest, relative to the directory. None for an RDB file alone, whose name is `snapshot`.
    pub manifest: Option<String>,
    pub snapshot: Option<String>,
    /// Writes of the log that were restored.
    pub commands: u64,
    pub left_out: LeftOut,
    pub origin: Origin,
    pub layout: Layout,
}

impl Restored {
    /// The slots are those at the end of the backup. A write that was left out may have brought one, and claiming it would
    /// make its earlier owner delete its keys.
    pub fn has_nodes_conf(&self) -> bool {
        !self.origin.slots.is_empty() && self.left_out.commands == 0
    }
}

/// Writes of the backup that are later than the second that was asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeftOut {
    pub commands: u64,
    /// The latest second in the log.
    pub newest: u64,
}

/// The name that a manifest gives as the base while a restore is under way. There is no such file, so no server starts
/// with a part of the data.
const UNFINISHED: &str = "restore-is-not-finished";
/// Says what is being restored. The file is there until everything else is.
const NOTE: &str = "restore-under-way";
const NOTE_BYTES_MAX: usize = 4096;

/// The content of that file.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    backup: String,
    second: Option<u64>,
}

/// Restores the state at the end of `second`, or the newest one.
pub async fn restore<H: Host, T: Target>(
    host: &H,
    target: &T,
    directory: &str,
    second: Option<u64>,
    pace: &mut Pace<'_, H>,
) -> Result<Restored> {
    let disk = host.disk();
    let earlier = interrupted(disk, directory, second).await?;
    let mut catalog = Catalog::read(target).await?;
    if let Some(earlier) = &earlier {
        catalog.retain(&earlier.backup)?;
    }
    let (backup, chosen) = catalog.choose(target, second).await?;
    if earlier.is_none() {
        disk.create_dir(directory).await.about(directory)?;
        let note = Note { backup: backup.clone(), second };
        let text = serde_json::to_vec(&note).expect("these types have a form in JSON");
        write_whole(disk, &format!("{directory}/{NOTE}"), text.into()).await?;
        disk.sync_dir(directory).await.about(directory)?;
    }
    pace.expect(chosen.bytes());
    let Backup { datasets, origin, sharding, .. } = chosen;
    let layout = sharding.as_ref().map_or(Ok(Layout::SINGLE), |it| Layout::parse(it.layout.as_bytes()));
    let layout =
        layout.ok().filter(|it| it.folders().iter().eq(datasets.iter().map(|dataset| &dataset.folder)));
    let layout = layout
        .ok_or_else(|| BackupError::Damaged(format!("backup {backup}: its shards do not fit its layout")))?;
    let (manifest, left_out) = (datasets[0].manifest.clone(), LeftOut::default());
    let mut restored =
        Restored { backup, bytes: 0, manifest, snapshot: None, commands: 0, left_out, origin, layout };
    if let Some(sharding) = &sharding {
        prepare_shards(disk, directory, &restored, &sharding.snapshot).await?;
    }
    for dataset in &datasets {
        let directory = &if sharding.is_some() {
            format!("{directory}/{}", dataset.folder)
        } else {
            directory.to_owned()
        };
        let syncs = Syncs::default();
        let mut restore =
            Restore { target, disk, directory, backup: &restored.backup, pace, syncs, bytes: 0 };
        let (commands, snapshot) = match &dataset.manifest {
            Some(manifest) => (restore.log(dataset, manifest, second).await?, None),
            None => (0, Some(restore.snapshot(dataset).await?)),
        };
        disk.sync_dir(directory).await.about(directory)?;
        let log = dataset.log();
        restored.snapshot = snapshot;
        restored.bytes += restore.bytes;
        restored.commands += commands;
        restored.left_out.commands += log.commands - commands;
        restored.left_out.newest = restored.left_out.newest.max(log.newest);
    }
    if let Some(sharding) = sharding {
        write_whole(disk, &format!("{directory}/{}", Layout::FILE), sharding.layout.into()).await?;
    }
    if restored.has_nodes_conf() {
        let mut seed = [0; 32];
        host.entropy(&mut seed);
        let text = nodes_conf_with(&restored.origin.slots, seed, host.now());
        write_whole(disk, &format!("{directory}/nodes.conf"), text.into()).await?;
    }
    disk.sync_dir(directory).await.about(directory)?;
    disk.remove(&format!("{directory}/{NOTE}")).await.about(directory)?;
    disk.sync_dir(directory).await.about(directory)?;
    Ok(restored)
}

/// Creates the folders and the placeholders, under a layout with which no server starts.
async fn prepare_shards<D: Disk>(
    disk: &D,
    directory: &str,
    restored: &Restored,
    snapshot: &str,
) -> Result<()> {
    write_whole(disk, &format!("{directory}/{}", Layout::FILE), Layout::RESTORING.into()).await?;
    for name in restored.manifest.as_deref().into_iter().chain([snapshot]) {
        let path = format!("{directory}/{name}");
        let folder = path.rsplit_once('/').map_or(directory, |(folder, _)| folder);
        disk.create_dir(folder).await.about(folder)?;
        write_whole(disk, &path, Layout::PLACEHOLDER.into()).await?;
        disk.sync_dir(folder).await.about(folder)?;
    }
    for folder in restored.layout.folders() {
        disk.create_dir(&format!("{directory}/{folder}")).await.about(directory)?;
    }
    disk.sync_dir(directory).await.about(directory)
}

/// The restore that was interrupted in this directory. None if there is nothing in it.
async fn interrupted<D: Disk>(disk: &D, directory: &str, second: Option<u64>) -> Result<Option<Note>> {
    let names = match disk.list(directory).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        names => names.about(directory)?,
    };
    let Some(first) = names.first() else { return Ok(None) };
    let failed = |why: String| BackupError::Failed(format!("{directory} {why}"));
    if !names.iter().any(|name| name == NOTE) {
        return Err(failed(format!("is not empty: it has {first}. A restore never overwrites anything")));
    }
    let file = disk.open(&format!("{directory}/{NOTE}"), OpenMode::Read).await.about(directory)?;
    let text = file.read(0, NOTE_BYTES_MAX).await.about(directory)?;
    match serde_json::from_slice::<Note>(&text) {
        Ok(note) if note.second == second => Ok(Some(note)),
        _ => Err(failed("has a part of another restore. Empty it, or restore to the same time".to_owned())),
    }
}

async fn write_whole<D: Disk>(disk: &D, path: &str, data: Bytes) -> Result<()> {
    let written = format!("{path}.part");
    let file = disk.open(&written, OpenMode::Truncate).await.about(&written)?;
    file.append(data).await.about(&written)?;
    file.sync().await.about(&written)?;
    disk.rename(&written, path).await.about(path)
}

struct Restore<'a, 'b, H: Host, T> {
    target: &'a T,
    disk: &'a H::Disk,
    directory: &'a str,
    backup: &'a str,
    pace: &'a mut Pace<'b, H>,
    syncs: Syncs,
    bytes: u64,
}

impl<H: Host, T: Target> Restore<'_, '_, H, T> {
    /// Returns the number of writes.
    async fn log(&mut self, dataset: &Dataset, manifest: &str, second: Option<u64>) -> Result<u64> {
        let (folder, _) = manifest.rsplit_once('/').unwrap_or((".", manifest));
        let folder = self.path_of(folder);
        self.disk.create_dir(&folder).await.about(&folder)?;
        let unfinished = LogFile::new(UNFINISHED.to_owned(), 1);
        self.write_manifest(manifest, &Manifest { base: Some(unfinished), ..Manifest::default() }).await?;
        self.disk.sync_dir(self.directory).await.about(self.directory)?;

        let mut restored = Manifest::default();
        if let Some(base) = &dataset.base {
            self.file(&format!("{folder}/{}", base.name), &base.pieces).await?;
            restored.base = Some(entry_of(base));
        }
        let mut before = LogProgress::default();
        let mut commands = 0;
        for increment in &dataset.increments {
            let path = format!("{folder}/{}", increment.name);
            restored.increments.push(entry_of(increment));
            let later = |piece: &Piece| {
                piece.log.as_ref().zip(second).is_some_and(|(log, second)| log.newest > second)
            };
            let cut = increment.pieces.iter().position(later);
            if let (Some(cut), Some(second)) = (cut, second) {
                commands = self.cut(&path, &increment.pieces, cut, before, second).await?;
                break;
            }
            self.file(&path, &increment.pieces).await?;
            if let Some(log) = increment.pieces.last().and_then(|piece| piece.log.clone()) {
                commands = log.commands;
                before = log.into();
            }
        }
        self.syncs.end().await?;
        self.disk.sync_dir(&folder).await.about(&folder)?;
        self.write_manifest(manifest, &restored).await?;
        self.disk.sync_dir(&folder).await.about(&folder)?;
        Ok(commands)
    }

    async fn snapshot(&mut self, dataset: &Dataset) -> Result<String> {
        let Some(base) = &dataset.base else {
            return Err(BackupError::Damaged(format!("backup {}: it has no file", self.backup)));
        };
        // Under its own name only when it is complete.
        let (path, unfinished) = (self.path_of(&base.name), self.path_of(UNFINISHED));
        self.file(&unfinished, &base.pieces).await?;
        self.syncs.end().await?;
        self.disk.rename(&unfinished, &path).await.about(&path)?;
        Ok(base.name.clone())
    }

    /// Restores a log file up to a second. The first piece with a later write is `last`. Returns the number of writes.
    async fn cut(
        &mut self,
        path: &str,
        pieces: &[Piece],
        last: usize,
        before: LogProgress,
        second: u64,
    ) -> Result<u64> {
        // A long command may cover several pieces. Reading begins where it does.
        let begin = pieces[..last].iter().rposition(|piece| piece.log.is_some()).map_or(0, |index| index + 1);
        let file = self.file(path, &pieces[..begin]).await?;
        let offset = pieces[..begin].iter().map(|piece| piece.bytes).sum();
        let progress = begin.checked_sub(1).and_then(|index| pieces[index].log.clone());
        let mut reader = LogReader::new(offset, progress.map_or(before, LogProgress::from));
        let mut read = read_pieces(self.pace.host(), self.target, self.backup, &pieces[begin..]);
        while let Some((_, data)) = read.next().await {
            let data = data?;
            let cut = reader.take(&data, Some(second)).map_err(|damage| {
                BackupError::Damaged(format!("backup {}: {path}: {damage}", self.backup))
            })?;
            self.append(path, &file, data).await?;
            if let Some(cut) = cut {
                file.truncate(cut.offset).await.about(path)?;
                file.append(cut.ending).await.about(path)?;
                self.syncs.begin(path, &file).await?;
                return Ok(cut.commands);
            }
        }
        Err(BackupError::Damaged(format!(
            "backup {}: {path} does not have the times of its index",
            self.backup
        )))
    }

    /// Writes what a file lacks. It is durable when the syncs have ended.
    async fn file(&mut self, path: &str, pieces: &[Piece]) -> Result<<H::Disk as Disk>::File> {
        let file = self.disk.open(path, OpenMode::Append).await.about(path)?;
        let there = self.pieces_in(path, &file, pieces).await?;
        let (there, missing) = pieces.split_at(there);
        let bytes = there.iter().map(|piece| piece.bytes).sum();
        file.truncate(bytes).await.about(path)?;
        self.bytes += bytes;
        self.pace.expect_less(bytes);
        let mut read = read_pieces(self.pace.host(), self.target, self.backup, missing).enumerate();
        while let Some((index, (_, data))) = read.next().await {
            // The disk writes what there is while more is read.
            if index > 0 && self.syncs.are_over().await? {
                self.syncs.begin(path, &file).await?;
            }
            self.append(path, &file, data?).await?;
        }
        self.syncs.begin(path, &file).await?;
        Ok(file)
    }

    /// How many pieces an earlier restore has written.
    async fn pieces_in(&self, path: &str, file: &<H::Disk as Disk>::File, pieces: &[Piece]) -> Result<usize> {
        let mut offset = 0;
        for (index, piece) in pieces.iter().enumerate() {
            let len = usize::try_from(piece.bytes).unwrap_or(usize::MAX);
            let data = file.read(offset, len).await.about(path)?;
            if data.len() < len {
                return Ok(index);
            }
            if self.pace.host().offload(move || hash(&data)).await.about(path)? != piece.sha256 {
                return Ok(index);
            }
            offset += piece.bytes;
        }
        Ok(pieces.len())
    }

    async fn append(&mut self, path: &str, file: &<H::Disk as Disk>::File, data: Bytes) -> Result<()> {
        let bytes = data.len() as u64;
        file.append(data).await.about(path)?;
        self.bytes += bytes;
        self.pace.passed(bytes).await;
        Ok(())
    }

    async fn write_manifest(&self, name: &str, manifest: &Manifest) -> Result<()> {
        write_whole(self.disk, &self.path_of(name), manifest.render()).await
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{name}", self.directory)
    }
}

fn entry_of(file: &StoredFile) -> LogFile {
    LogFile::new(file.name.clone(), file.sequence)
}
