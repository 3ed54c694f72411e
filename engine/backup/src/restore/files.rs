//! Writes the files of one shard, and reads them back to check them. Until they are published, the manifest names a file
//! that does not exist, and a snapshot has another name. So no server starts with a part of the data.
//!
//! A *stop* says where the restored log has to end: after a second, or before a flush. The *cut* is the offset at
//! which the stop is found, with the bytes that end the log validly there.

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use squall_clock::UnixMs;
use squall_net::OpenMode;
use squall_node::check::{ExpiredBetween, FileKind, LogCut, LogFile, LogReader, LogStop, Manifest};

use super::expired::rewrite_without_expiry;
use super::load::check_file;
use super::syncs::Syncs;
use crate::error::{About, BackupError, Result};
use crate::host::{DynDisk, File};
use crate::index::{Dataset, Log, Piece, StoredFile, log_through};
use crate::key::piece_id;
use crate::names::UNFINISHED;
use crate::pace::Pace;
use crate::read::{PIECES_AT_A_TIME, PieceReader};
use crate::source::read_small_file;

/// Until the files are published, the manifest names this missing file as its base, and a snapshot has this name.
const NOT_FINISHED: &str = "restore-is-not-finished";
const CHUNK_BYTES: usize = 1 << 20;

pub(super) struct ShardRestore<'a> {
    reader: &'a PieceReader<'a>,
    directory: &'a str,
    pace: &'a Pace<'a>,
    syncs: Syncs,
    /// The files that were written.
    manifest: Manifest,
    /// Whether the base is also decoded, to see that a server could load it.
    pub checks_base: bool,
    pub bytes: u64,
}

impl<'a> ShardRestore<'a> {
    pub fn new(reader: &'a PieceReader<'a>, directory: &'a str, pace: &'a Pace<'a>) -> ShardRestore<'a> {
        let manifest = Manifest::default();
        ShardRestore {
            reader,
            directory,
            pace,
            syncs: Syncs::default(),
            manifest,
            checks_base: false,
            bytes: 0,
        }
    }

    /// Writes the files up to the stop. Returns the cut, unless all of the log comes before the stop.
    pub async fn write(&mut self, dataset: &Dataset, stop: Option<LogStop>) -> Result<Option<LogCut>> {
        if let Some(manifest) = &dataset.manifest {
            let folder = self.folder_of(dataset);
            self.disk().create_dir(&folder).await.about(&folder)?;
            let unfinished =
                Manifest { base: Some(LogFile::new(NOT_FINISHED.to_owned(), 1)), ..Manifest::default() };
            write_whole(self.disk(), &self.path_of(manifest), unfinished.render()).await?;
            self.disk().sync_dir(self.directory).await.about(self.directory)?;
        }
        if let Some(base) = &dataset.base {
            let path = self.base_path(dataset, &base.name);
            self.write_pieces(&path, &base.pieces).await?;
            if self.checks_base {
                let kind = if dataset.manifest.is_some() { FileKind::Log } else { FileKind::Rdb };
                self.check_base(&path, kind).await?;
            }
            self.manifest.base = Some(entry_of(base));
        }
        let mut cut = None;
        for (place, increment) in dataset.increments.iter().enumerate() {
            let path = format!("{}/{}", self.folder_of(dataset), increment.name);
            self.manifest.increments.push(entry_of(increment));
            // The index has the log's totals at the end of each piece, so the pieces after the stop need not be
            // fetched.
            if let Some(stop) = stop
                && let Some(last) = increment.pieces.iter().position(|piece| piece.passes(stop))
            {
                let before = log_through(&dataset.increments[..place]);
                cut = Some(self.write_until(&path, &increment.pieces[..=last], before, stop).await?);
                break;
            }
            self.write_pieces(&path, &increment.pieces).await?;
        }
        self.syncs.end().await?;
        Ok(cut)
    }

    /// Replaces the files by a base in which nothing has expired since `moment`. Returns the number of changed keys.
    pub async fn keep_expired(&mut self, dataset: &Dataset, moment: UnixMs) -> Result<u64> {
        let host = self.reader.repository.host;
        let between = ExpiredBetween { after: moment, until: host.now().unix_ms() };
        let base =
            self.manifest.base.clone().unwrap_or_else(|| LogFile::new("restored.base.rdb".to_owned(), 1));
        let base_path = self.base_path(dataset, &base.name);
        if dataset.manifest.is_none() {
            return rewrite_without_expiry(host, &format!("rdb:{base_path}"), &base_path, between).await;
        }
        let folder = self.folder_of(dataset);
        let loaded = format!("{folder}/{NOT_FINISHED}.manifest");
        write_whole(self.disk(), &loaded, self.manifest.render()).await?;
        let kept_keys = rewrite_without_expiry(host, &format!("aof:{loaded}"), &base_path, between).await?;
        self.disk().remove(&loaded).await.about(&loaded)?;
        if kept_keys > 0 {
            self.manifest.base = Some(base);
            // The new base contains the writes of the log, which must not be applied a second time.
            for increment in &self.manifest.increments {
                write_whole(self.disk(), &format!("{folder}/{}", increment.name), Bytes::new()).await?;
            }
        }
        Ok(kept_keys)
    }

    /// Gives the files the names by which a server finds them.
    pub async fn publish(&self, dataset: &Dataset) -> Result<()> {
        let folder = self.folder_of(dataset);
        self.disk().sync_dir(&folder).await.about(&folder)?;
        match (&dataset.manifest, &dataset.base) {
            (Some(manifest), _) => {
                write_whole(self.disk(), &self.path_of(manifest), self.manifest.render()).await?
            }
            (None, Some(base)) => {
                let path = self.path_of(&base.name);
                self.disk().rename(&self.path_of(NOT_FINISHED), &path).await.about(&path)?;
            }
            (None, None) => return Err(self.damage("it has no file")),
        }
        self.disk().sync_dir(&folder).await.about(&folder)
    }

    /// Writes a log file up to the stop, which the last of these pieces passes.
    async fn write_until(
        &mut self,
        path: &str,
        pieces: &[Piece],
        before: Log,
        stop: LogStop,
    ) -> Result<LogCut> {
        // The log can be parsed only from the beginning of a command, and a long command may span several pieces.
        // So parsing starts after the last piece that ends between two commands.
        let earlier = &pieces[..pieces.len() - 1];
        let begin = earlier.iter().rposition(|piece| piece.log.is_some()).map_or(0, |index| index + 1);
        let (whole, rest) = pieces.split_at(begin);
        let file = self.write_pieces(path, whole).await?;
        let offset = whole.iter().map(|piece| piece.bytes).sum();
        let before = whole.last().and_then(|piece| piece.log.clone()).unwrap_or(before);
        let mut log = LogReader::new(offset, before.into());
        let mut contents = self.reader.read_all(rest);
        while let Some(content) = contents.next().await {
            let content = content?;
            let cut =
                log.take(&content, Some(stop)).map_err(|damage| self.damage(&format!("{path}: {damage}")))?;
            self.append(path, &file, content).await?;
            if let Some(cut) = cut {
                // The pieces are read back before the cut, because their hashes cover them as a whole.
                if self.count_pieces(path, &file, offset, rest).await? < rest.len() {
                    return Err(not_as_written(path));
                }
                file.truncate(cut.offset).await.about(path)?;
                file.append(cut.ending.clone()).await.about(path)?;
                self.syncs.begin(path, &file).await?;
                if file.read(cut.offset, CHUNK_BYTES).await.about(path)? != cut.ending {
                    return Err(not_as_written(path));
                }
                return Ok(cut);
            }
        }
        Err(self.damage(&format!("{path} does not have the times of its index")))
    }

    /// Writes the pieces that a file lacks, and reads them back. What an interrupted restore has left is kept as
    /// far as it matches the backup. The file is durable once the syncs have ended.
    async fn write_pieces(&mut self, path: &str, pieces: &[Piece]) -> Result<File> {
        let file = self.disk().open(path, OpenMode::Append).await.about(path)?;
        let (there, missing) = pieces.split_at(self.count_pieces(path, &file, 0, pieces).await?);
        let bytes = there.iter().map(|piece| piece.bytes).sum();
        file.truncate(bytes).await.about(path)?;
        self.bytes += bytes;
        self.pace.expect_less(bytes);
        let mut contents = self.reader.read_all(missing).enumerate();
        while let Some((index, content)) = contents.next().await {
            // The disk writes what there is while more is read.
            if index > 0 && self.syncs.are_over().await? {
                self.syncs.begin(path, &file).await?;
            }
            self.append(path, &file, content?).await?;
        }
        self.syncs.begin(path, &file).await?;
        if self.count_pieces(path, &file, bytes, missing).await? < missing.len() {
            return Err(not_as_written(path));
        }
        Ok(file)
    }

    /// How many of these pieces the file has, from `offset` on.
    async fn count_pieces(&self, path: &str, file: &File, offset: u64, pieces: &[Piece]) -> Result<usize> {
        let host = self.reader.repository.host;
        let has = async |(offset, piece): (u64, &Piece)| {
            let len = usize::try_from(piece.bytes).unwrap_or(usize::MAX);
            let content = file.read(offset, len).await.about(path)?;
            let key = self.reader.key.clone();
            let id = host.offload(move || piece_id(&content, key.as_ref())).await.about(path)?;
            Ok(id == piece.id)
        };
        let placed = pieces
            .iter()
            .scan(offset, |next, piece| Some((std::mem::replace(next, *next + piece.bytes), piece)));
        let mut verdicts = stream::iter(placed).map(&has).buffered(PIECES_AT_A_TIME);
        let mut count = 0;
        while verdicts.next().await.transpose()? == Some(true) {
            count += 1;
        }
        Ok(count)
    }

    async fn check_base(&self, path: &str, kind: FileKind) -> Result<()> {
        match check_file(self.disk(), path, kind).await.about(path)?.fault {
            Some(fault) => {
                Err(self.damage(&format!("its snapshot was damaged before it was copied: {fault}")))
            }
            None => Ok(()),
        }
    }

    async fn append(&mut self, path: &str, file: &File, data: Bytes) -> Result<()> {
        let bytes = data.len() as u64;
        file.append(data).await.about(path)?;
        self.bytes += bytes;
        self.pace.passed(bytes).await;
        Ok(())
    }

    fn disk(&self) -> &'a dyn DynDisk {
        self.reader.repository.host.disk()
    }

    fn damage(&self, what: &str) -> BackupError {
        BackupError::Damaged(format!("backup {}: {what}", self.reader.backup))
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{name}", self.directory)
    }

    /// The folder of the manifest, or of the snapshot.
    fn folder_of(&self, dataset: &Dataset) -> String {
        let folder = dataset.manifest.as_ref().and_then(|manifest| manifest.rsplit_once('/'));
        folder.map_or(self.directory.to_owned(), |(folder, _)| self.path_of(folder))
    }

    /// Where the base is until it is published.
    fn base_path(&self, dataset: &Dataset, name: &str) -> String {
        match dataset.manifest {
            Some(_) => format!("{}/{name}", self.folder_of(dataset)),
            None => self.path_of(NOT_FINISHED),
        }
    }
}

/// Replaces a file as a whole.
pub(super) async fn write_whole(disk: &dyn DynDisk, path: &str, data: Bytes) -> Result<()> {
    let written = unfinished(path);
    let file = disk.open(&written, OpenMode::Truncate).await.about(&written)?;
    file.append(data.clone()).await.about(&written)?;
    file.sync().await.about(&written)?;
    if read_small_file(disk, &written).await? != Some(data) {
        return Err(not_as_written(path));
    }
    disk.rename(&written, path).await.about(path)
}

pub(super) fn unfinished(path: &str) -> String {
    format!("{path}{UNFINISHED}")
}

fn not_as_written(path: &str) -> BackupError {
    BackupError::Failed(format!(
        "{path} does not hold what the restore has written to it. Its disk may be faulty"
    ))
}

fn entry_of(file: &StoredFile) -> LogFile {
    LogFile::new(file.name.clone(), file.sequence)
}
