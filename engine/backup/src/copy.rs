//! Copies files in pieces. A piece that the target has is not written again.

use bytes::{Bytes, BytesMut};
use squall_net::{DiskFile, Host};
use squall_node::check::{LogFile, LogProgress, LogReader};

use crate::catalog::Pieces;
use crate::error::{About, BackupError, Result};
use crate::index::{Piece, StoredFile, hash};
use crate::pace::Pace;
use crate::source::OpenFile;
use crate::target::{DAMAGED, PIECES, Target};

/// Size of a piece, and the memory that copying takes, a few times over.
pub(crate) const PIECE_BYTES: usize = 4 << 20;
/// A smaller piece at the end of a log is replaced by a larger one, so that frequent backups do not leave crumbs.
const SMALL_PIECE_BYTES: u64 = 1 << 20;
/// Reading a log of this length takes about 0.1 ms, after which others may have the processor.
const CHUNK_BYTES: usize = 64 << 10;
/// Bytes at the beginning and at the end of a file that tell it from others.
const MARK_BYTES: u64 = 4096;

pub(crate) struct Copier<'a, 'b, H, T> {
    target: &'a T,
    pace: &'a mut Pace<'b, H>,
    pieces: Pieces,
    pub written_bytes: u64,
}

impl<'a, 'b, H: Host, T: Target> Copier<'a, 'b, H, T> {
    pub async fn new(target: &'a T, pace: &'a mut Pace<'b, H>) -> Result<Copier<'a, 'b, H, T>> {
        Ok(Copier { target, pace, pieces: Pieces::of(target).await?, written_bytes: 0 })
    }

    /// Copies a file that never changes. `known` is the file of the same name in the previous backup.
    pub async fn copy_base<F: DiskFile>(
        &mut self,
        source: &OpenFile<F>,
        known: Option<&StoredFile>,
    ) -> Result<StoredFile> {
        let name = &source.entry.name;
        if let Some(known) = known.filter(|known| known.bytes() == source.bytes && self.has(&known.pieces))
            && known.mark == mark(source, source.bytes).await?
        {
            return Ok(known.clone());
        }
        self.pace.expect(source.bytes);
        let mut pieces = Vec::new();
        let mut piece = BytesMut::new();
        let mut offset = 0;
        while offset < source.bytes {
            let chunk = self.read(source, offset).await?;
            if chunk.is_empty() {
                return Err(BackupError::Failed(format!("{name} became shorter while it was copied")));
            }
            offset += chunk.len() as u64;
            add(&mut piece, &chunk);
            if piece.len() >= PIECE_BYTES || offset >= source.bytes {
                pieces.push(self.put(piece.split().freeze()).await?);
            }
        }
        self.stored(source, pieces).await
    }

    /// Copies what a log file has more than `known`. `before` is what the log holds up to this file. The copy ends
    /// where the log can end: a command that is being written is left to the next backup.
    pub async fn copy_log<F: DiskFile>(
        &mut self,
        source: &OpenFile<F>,
        known: Option<&StoredFile>,
        before: LogProgress,
    ) -> Result<StoredFile> {
        let mut pieces = self.reusable(source, known).await?;
        let mut offset: u64 = pieces.iter().map(|piece| piece.bytes).sum();
        let progress = pieces.last().and_then(|piece| piece.log.clone()).map_or(before, LogProgress::from);
        let mut reader = LogReader::new(offset, progress);
        self.pace.expect(source.bytes.saturating_sub(offset));
        let mut piece = BytesMut::new();
        let mut piece_start = offset;
        while offset < source.bytes {
            let chunk = self.read(source, offset).await?;
            if chunk.is_empty() {
                break;
            }
            offset += chunk.len() as u64;
            add(&mut piece, &chunk);
            reader.take(&chunk, None).map_err(|damage| {
                let name = &source.entry.name;
                BackupError::Failed(format!("{name}: {damage}. 'squall-server --check-aof' shows more"))
            })?;
            if piece.len() >= PIECE_BYTES {
                let (whole, progress) = reader.whole();
                // Within a long command the piece ends anywhere.
                let log = (whole > piece_start).then(|| progress.into());
                let len = if log.is_some() { (whole - piece_start) as usize } else { piece.len() };
                piece_start += len as u64;
                pieces.push(Piece { log, ..self.put(piece.split_to(len).freeze()).await? });
            }
        }
        let (whole, progress) = reader.whole();
        if whole > piece_start {
            piece.truncate((whole - piece_start) as usize);
            pieces.push(Piece { log: Some(progress.into()), ..self.put(piece.freeze()).await? });
        }
        pieces.truncate(pieces.iter().rposition(|piece| piece.log.is_some()).map_or(0, |last| last + 1));
        self.stored(source, pieces).await
    }

    /// The pieces of the previous backup that still are the beginning of the file.
    async fn reusable<F: DiskFile>(
        &self,
        source: &OpenFile<F>,
        known: Option<&StoredFile>,
    ) -> Result<Vec<Piece>> {
        let Some(known) = known.filter(|known| known.bytes() <= source.bytes && self.has(&known.pieces))
        else {
            return Ok(Vec::new());
        };
        // After a loss of power a server cuts off what was not durable, and may write something else there.
        if known.mark != mark(source, known.bytes()).await? {
            return Ok(Vec::new());
        }
        let mut pieces = known.pieces.clone();
        if source.bytes > known.bytes() && pieces.last().is_some_and(|last| last.bytes < SMALL_PIECE_BYTES) {
            pieces.pop();
            pieces.truncate(pieces.iter().rposition(|piece| piece.log.is_some()).map_or(0, |last| last + 1));
        }
        Ok(pieces)
    }

    fn has(&self, pieces: &[Piece]) -> bool {
        pieces.iter().all(|piece| self.pieces.has(piece))
    }

    async fn read<F: DiskFile>(&mut self, source: &OpenFile<F>, offset: u64) -> Result<Bytes> {
        let len = (source.bytes - offset).min(CHUNK_BYTES as u64) as usize;
        let chunk = source.file.read(offset, len).await.about(&source.entry.name)?;
        self.pace.passed(chunk.len() as u64).await;
        Ok(chunk)
    }

    pub fn expect(&mut self, bytes: usize) {
        self.pace.expect(bytes as u64);
    }

    /// Writes a piece that has come from no file.
    pub async fn put_received(&mut self, data: Bytes) -> Result<Piece> {
        self.pace.passed(data.len() as u64).await;
        self.put(data).await
    }

    async fn put(&mut self, data: Bytes) -> Result<Piece> {
        let piece = Piece { sha256: hash(&data), bytes: data.len() as u64, log: None };
        if !self.pieces.has(&piece) {
            self.target.put(&format!("{PIECES}/{}", piece.sha256), data).await.about(self.target.name())?;
            if self.pieces.damaged.remove(&piece.sha256).is_some() {
                self.target.finish().await.about(self.target.name())?;
                self.target.remove(&format!("{DAMAGED}/{}", piece.sha256)).await.about(self.target.name())?;
            }
            self.pieces.present.insert(piece.sha256.clone(), piece.bytes);
            self.written_bytes += piece.bytes;
        }
        Ok(piece)
    }

    async fn stored<F: DiskFile>(&self, source: &OpenFile<F>, pieces: Vec<Piece>) -> Result<StoredFile> {
        let LogFile { name, sequence, .. } = source.entry.clone();
        let bytes = pieces.iter().map(|piece| piece.bytes).sum();
        Ok(StoredFile { name, sequence, pieces, mark: mark(source, bytes).await? })
    }
}

/// The room for a piece is reserved at once. With a buffer that grows, a backup takes 13 MB more memory.
fn add(piece: &mut BytesMut, chunk: &[u8]) {
    if piece.is_empty() {
        piece.reserve(PIECE_BYTES + CHUNK_BYTES);
    }
    piece.extend_from_slice(chunk);
}

/// Tells the first `len` bytes of a file from those of another file with the same name.
pub(crate) async fn mark<F: DiskFile>(source: &OpenFile<F>, len: u64) -> Result<String> {
    let part = len.min(MARK_BYTES) as usize;
    let front = source.file.read(0, part).await.about(&source.entry.name)?;
    let end = source.file.read(len - part as u64, part).await.about(&source.entry.name)?;
    Ok(hash(&[front, end].concat()))
}
