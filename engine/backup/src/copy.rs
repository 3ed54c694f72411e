//! Copies a file in pieces, and checks on the way that a server could load it. A piece that the target has is not sent again.
//!
//! A *base* is a snapshot, and a *log file* holds the commands after it. A log can *end* only between two commands
//! and outside a transaction. `LogReader::whole` is the last such offset, and a piece that ends at one has
//! `Piece::log`.

use bytes::{Bytes, BytesMut};
use squall_node::check::{FileCheck, FileKind, LogFile, LogProgress, LogReader};

use crate::error::{BackupError, Result};
use crate::index::{Log, Piece, StoredFile};
use crate::key::hash;
use crate::pace::Pace;
use crate::source::OpenFile;
use crate::upload::{Uploader, Uploads};

/// Size of a piece before compression.
pub(crate) const PIECE_BYTES: usize = 4 << 20;
/// At most this much of the end of a log is sent again, to replace small pieces by a larger one.
const RESENT_BYTES_MAX: u64 = 1 << 20;
/// Reading and checking this takes less than a millisecond, after which others may have the processor.
const CHUNK_BYTES: usize = 128 << 10;
/// Bytes at the beginning and at the end of a file that tell it from others.
const MARK_BYTES: u64 = 4096;

pub(crate) struct Copier<'a> {
    pub uploader: &'a Uploader<'a>,
    pub pace: &'a Pace<'a>,
}

/// The pieces of one file that are being sent.
struct Transfer<'a> {
    uploads: Uploads<'a>,
    pace: &'a Pace<'a>,
    /// They get their ids at the end.
    pieces: Vec<Piece>,
    /// What was read and is in no piece yet.
    buffer: BytesMut,
}

impl Copier<'_> {
    /// Copies a file that never changes. `known` is the base of the previous backup.
    pub async fn copy_base(
        &self,
        source: &OpenFile,
        kind: FileKind,
        known: Option<&StoredFile>,
    ) -> Result<StoredFile> {
        let name = &source.entry.name;
        if let Some(known) = known
            && is_same_base(source, known).await?
            && self.uploader.has_all(&known.pieces)
        {
            return Ok(known.clone());
        }
        self.pace.expect(source.bytes);
        let mut transfer = self.transfer();
        let mut check = FileCheck::begin(kind);
        let mut offset = 0;
        while offset < source.bytes {
            let chunk = transfer.read(source, offset).await?;
            offset += chunk.len() as u64;
            // The file is shorter than it was, or damaged. `finish` reports either below.
            if chunk.is_empty() || !check.take(kind, &chunk) {
                break;
            }
            if transfer.buffer.len() >= PIECE_BYTES || offset >= source.bytes {
                transfer.send(transfer.buffer.len(), None).await?;
            }
        }
        // A backup that no server can load would count for `--keep`, and push out those that can be restored.
        if let Some(fault) = check.finish(source.bytes).fault {
            return Err(BackupError::Failed(format!("{name} is damaged, so no backup was made: {fault}")));
        }
        stored(source, transfer.end().await?).await
    }

    /// Copies what a log file has gained since the copy `known`. `before` describes the log up to this file. The
    /// copy ends where the log can validly end: a command that is still being written is left to the next backup.
    pub async fn copy_log(
        &self,
        source: &OpenFile,
        known: Option<&StoredFile>,
        before: Log,
    ) -> Result<StoredFile> {
        let name = &source.entry.name;
        let mark_before = mark(source, source.bytes).await?;
        let mut pieces = self.reusable(source, known).await?;
        let mut offset: u64 = pieces.iter().map(|piece| piece.bytes).sum();
        let log = pieces.last().and_then(|piece| piece.log.clone()).unwrap_or(before);
        let mut reader = LogReader::new(offset, LogProgress::from(log));
        self.pace.expect(source.bytes.saturating_sub(offset));
        let mut transfer = self.transfer();
        let mut piece_start = offset;
        while offset < source.bytes {
            let chunk = transfer.read(source, offset).await?;
            if chunk.is_empty() {
                break;
            }
            offset += chunk.len() as u64;
            reader.take(&chunk, None).map_err(|damage| {
                BackupError::Failed(format!("{name}: {damage}. 'squall-server --check-aof' shows more"))
            })?;
            if transfer.buffer.len() >= PIECE_BYTES {
                let (whole, progress) = reader.whole();
                // Within a long command the piece ends anywhere.
                let log = (whole > piece_start).then(|| progress.into());
                let len = if log.is_some() { (whole - piece_start) as usize } else { transfer.buffer.len() };
                piece_start += len as u64;
                transfer.send(len, log).await?;
            }
        }
        let (whole, progress) = reader.whole();
        if whole > piece_start {
            transfer.send((whole - piece_start) as usize, Some(progress.into())).await?;
        }
        pieces.append(&mut transfer.end().await?);
        drop_unfinished_command(&mut pieces);
        let copied = stored(source, pieces).await?;
        // A server that restarts cuts off a torn end, and writes something else there. The pieces would then hold
        // the old bytes under the mark of the new ones, and later backups would build on them.
        if mark(source, source.bytes).await? != mark_before {
            return Err(BackupError::Failed(format!("{name} was cut while it was copied. Try again")));
        }
        Ok(copied)
    }

    /// The pieces of the previous backup that still are the beginning of the file.
    async fn reusable(&self, source: &OpenFile, known: Option<&StoredFile>) -> Result<Vec<Piece>> {
        let Some(known) = known else { return Ok(Vec::new()) };
        if !begins_with(source, known).await? {
            return Ok(Vec::new());
        }
        let mut pieces = known.pieces.clone();
        // Copying resumes at a single offset, so all that follows a lost piece is read again.
        pieces.truncate(pieces.iter().take_while(|piece| self.uploader.has_all([*piece])).count());
        // Frequent backups would leave countless tiny pieces, so the last ones are merged with the new bytes. If
        // each small piece is more than twice as large as all that follow it, there are few of them, and each byte
        // is sent only a few times.
        let new_bytes = source.bytes - known.bytes();
        let mut resent_bytes = 0;
        while let Some(last) = pieces.last()
            && last.bytes <= 2 * (new_bytes + resent_bytes)
            && resent_bytes + last.bytes <= RESENT_BYTES_MAX
        {
            resent_bytes += last.bytes;
            pieces.pop();
        }
        drop_unfinished_command(&mut pieces);
        Ok(pieces)
    }

    fn transfer(&self) -> Transfer<'_> {
        Transfer {
            uploads: Uploads::new(self.uploader),
            pace: self.pace,
            pieces: Vec::new(),
            buffer: BytesMut::new(),
        }
    }
}

impl Transfer<'_> {
    /// Reads the next chunk, and adds it to the buffer.
    async fn read(&mut self, source: &OpenFile, offset: u64) -> Result<Bytes> {
        let left_bytes = usize::try_from(source.bytes - offset).unwrap_or(usize::MAX);
        let chunk = self.uploads.beside(source.read(offset, left_bytes.min(CHUNK_BYTES))).await??;
        self.uploads.beside(self.pace.passed(chunk.len() as u64)).await?;
        // The room for a piece is reserved at once. With a buffer that grows, a backup takes 13 MB more memory.
        if self.buffer.capacity() - self.buffer.len() < chunk.len() {
            self.buffer.reserve(left_bytes.min(PIECE_BYTES + CHUNK_BYTES));
        }
        self.buffer.extend_from_slice(&chunk);
        Ok(chunk)
    }

    /// Makes a piece of the first `len` bytes of the buffer.
    async fn send(&mut self, len: usize, log: Option<Log>) -> Result<()> {
        self.pieces.push(Piece { id: String::new(), bytes: len as u64, log });
        let content = self.buffer.split_to(len).freeze();
        // The rest must not keep the piece's memory alive.
        self.buffer = BytesMut::from(&self.buffer[..]);
        self.uploads.begin(content).await
    }

    async fn end(self) -> Result<Vec<Piece>> {
        let ids = self.uploads.end().await?;
        Ok(self.pieces.into_iter().zip(ids).map(|(piece, id)| Piece { id, ..piece }).collect())
    }
}

/// Removes the pieces after the last one at which the log can end.
fn drop_unfinished_command(pieces: &mut Vec<Piece>) {
    pieces.truncate(pieces.iter().rposition(|piece| piece.log.is_some()).map_or(0, |last| last + 1));
}

async fn stored(source: &OpenFile, pieces: Vec<Piece>) -> Result<StoredFile> {
    let LogFile { name, sequence, .. } = source.entry.clone();
    let bytes = pieces.iter().map(|piece| piece.bytes).sum();
    Ok(StoredFile { name, sequence, pieces, mark: mark(source, bytes).await? })
}

pub(crate) async fn is_same_base(source: &OpenFile, known: &StoredFile) -> Result<bool> {
    Ok(source.bytes == known.bytes() && begins_with(source, known).await?)
}

/// Whether a file still begins with what was copied of it. After a loss of power a server cuts off what was not durable,
/// and may write something else there.
pub(crate) async fn begins_with(source: &OpenFile, known: &StoredFile) -> Result<bool> {
    let may_be_same = source.entry.name == known.name && source.bytes >= known.bytes();
    Ok(may_be_same && mark(source, known.bytes()).await? == known.mark)
}

/// The mark of the first `len` bytes of a file: a hash of their beginning and their end. It tells them from those
/// of another file with the same name, without reading them all.
async fn mark(source: &OpenFile, len: u64) -> Result<String> {
    let part = len.min(MARK_BYTES) as usize;
    let front = source.read(0, part).await?;
    let end = source.read(len - part as u64, part).await?;
    Ok(hash(&[front, end].concat()))
}
