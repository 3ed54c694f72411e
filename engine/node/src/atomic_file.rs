//! Small files that are read and replaced as a whole. A replacement has four steps:
//!
//! 1. The content is written to a temporary file, so that the old file stays intact.
//! 2. That file is synced. Otherwise a power failure could keep the rename and lose the content.
//! 3. The temporary file is renamed over the old one.
//! 4. The directory is synced. Otherwise a power failure could bring the old file back.
//!
//! A file that is a mount point, as in many containers, cannot be renamed over. [`AtomicWrite::or_in_place`]
//! allows such a file to be overwritten. The temporary file is then removed only when the overwritten one is
//! durable.

use std::io::ErrorKind;

use bytes::{Bytes, BytesMut};
use squall_base::FileIdentity;

use crate::effect::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};

/// Work on a file that is both read and replaced.
pub(crate) enum FileWork {
    Reading(FileRead),
    Replacing(AtomicWrite),
}

impl FileWork {
    pub fn owns(&self, ticket: DiskTicket) -> bool {
        match self {
            FileWork::Reading(reading) => reading.owns(ticket),
            FileWork::Replacing(replacement) => replacement.owns(ticket),
        }
    }
}

/// Bytes read by one operation.
const CHUNK_BYTES: usize = 64 * 1024;
/// Bytes written to a temporary file by one operation. The driver may append on the thread that serves clients.
const WRITTEN_BYTES_MAX: usize = 1 << 20;

/// A file being read.
pub(crate) struct FileRead {
    owner: DiskOwner,
    queue: DiskQueue,
    file: FileId,
    ticket: DiskTicket,
    opened: bool,
    /// The position of the next read.
    offset: u64,
    text: BytesMut,
}

impl FileRead {
    pub fn begin(effects: &mut Effects, owner: DiskOwner, queue: DiskQueue, path: &str) -> FileRead {
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: path.to_owned(), mode: OpenFor::Reading };
        let ticket = effects.disk(owner, queue, open);
        FileRead { owner, queue, file, ticket, opened: false, offset: 0, text: BytesMut::new() }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.ticket == ticket
    }

    /// The content that has arrived. What the caller takes from it is not returned again at the end.
    pub fn read_so_far(&mut self) -> &mut BytesMut {
        &mut self.text
    }

    /// Takes the result of a disk operation and starts the next one. Returns the content at the end of the
    /// file.
    pub fn advance(&mut self, effects: &mut Effects, done: DiskDone) -> Option<Result<BytesMut, DiskError>> {
        match done.result {
            Ok(DiskResult::Bytes(data)) if data.is_empty() => {
                effects.disk(self.owner, self.queue, DiskOp::Close { file: self.file });
                return Some(Ok(std::mem::take(&mut self.text)));
            }
            Ok(DiskResult::Bytes(data)) => {
                self.offset += data.len() as u64;
                self.text.extend_from_slice(&data);
            }
            Ok(_) => self.opened = true,
            Err(error) => {
                if self.opened {
                    effects.disk(self.owner, self.queue, DiskOp::Close { file: self.file });
                }
                return Some(Err(error));
            }
        }
        let offset = self.offset;
        self.ticket =
            effects.disk(self.owner, self.queue, DiskOp::Read { file: self.file, offset, len: CHUNK_BYTES });
        None
    }
}

/// A file being replaced.
pub(crate) struct AtomicWrite {
    owner: DiskOwner,
    path: String,
    temporary: String,
    file: FileId,
    data: Bytes,
    /// The part of `data` that the temporary file still lacks.
    unwritten: Bytes,
    stage: Stage,
    ticket: DiskTicket,
    may_write_over: bool,
    /// Makes the first line of the file from its identity.
    heading: Option<fn(FileIdentity) -> String>,
}

/// The disk operation that a replacement waits for. `AtomicWrite::fail` depends on the order of the variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Stage {
    Opening,
    Identifying,
    Writing,
    Syncing,
    Renaming,
    SyncingDirectory,
    /// The rename was refused. This stage and the next two overwrite the old file in place.
    OpeningOld,
    WritingOld,
    SyncingOld,
}

impl AtomicWrite {
    pub fn begin(effects: &mut Effects, owner: DiskOwner, path: String, data: Bytes) -> AtomicWrite {
        let file = effects.next_file();
        let temporary = format!("{path}.{}.tmp", file.0);
        let open = DiskOp::Open { file, path: temporary.clone(), mode: OpenFor::Replacing };
        let ticket = effects.disk(owner, DiskQueue::Meta, open);
        AtomicWrite {
            owner,
            path,
            temporary,
            file,
            unwritten: data.clone(),
            data,
            stage: Stage::Opening,
            ticket,
            may_write_over: false,
            heading: None,
        }
    }

    /// Overwrites the file if it cannot be renamed over.
    pub fn or_in_place(self) -> AtomicWrite {
        AtomicWrite { may_write_over: true, ..self }
    }

    /// Begins the file with a line about its own identity, which the rename keeps and a copy lacks.
    pub fn with_heading(self, heading: Option<fn(FileIdentity) -> String>) -> AtomicWrite {
        AtomicWrite { heading, ..self }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.ticket == ticket
    }

    /// Takes the result of a disk operation and starts the next one. Returns the outcome after the last.
    ///
    /// After an error the old file is unchanged and the temporary file is gone, with two exceptions. If only
    /// the directory sync failed, the new file is in place. If overwriting failed, the temporary file stays,
    /// because the old content is lost.
    pub fn advance(&mut self, effects: &mut Effects, done: DiskDone) -> Option<Result<(), DiskError>> {
        if let Err(error) = done.result {
            if self.stage == Stage::Renaming && error.kind == ErrorKind::ResourceBusy && self.may_write_over {
                self.file = effects.next_file();
                let open =
                    DiskOp::Open { file: self.file, path: self.path.clone(), mode: OpenFor::Replacing };
                self.go_on(effects, Stage::OpeningOld, open);
                return None;
            }
            return Some(Err(self.fail(effects, error)));
        }
        if let (Some(heading), Ok(DiskResult::Identity(identity))) = (self.heading, done.result) {
            self.unwritten = [heading(identity).as_bytes(), &self.data].concat().into();
        }
        let (stage, op) = match self.stage {
            Stage::Opening if self.heading.is_some() => {
                (Stage::Identifying, DiskOp::Identify { path: self.temporary.clone() })
            }
            Stage::Opening | Stage::Identifying | Stage::Writing if !self.unwritten.is_empty() => {
                (Stage::Writing, self.next_append())
            }
            Stage::Opening | Stage::Identifying | Stage::Writing => {
                (Stage::Syncing, DiskOp::Sync { file: self.file })
            }
            Stage::Syncing => {
                effects.disk(self.owner, DiskQueue::Meta, DiskOp::Close { file: self.file });
                let from = self.temporary.clone();
                (Stage::Renaming, DiskOp::Rename { from, to: self.path.clone() })
            }
            Stage::Renaming => {
                (Stage::SyncingDirectory, DiskOp::SyncDir { path: directory_of(&self.path).to_owned() })
            }
            Stage::SyncingDirectory => return Some(Ok(())),
            Stage::OpeningOld => {
                (Stage::WritingOld, DiskOp::Append { file: self.file, data: self.data.clone() })
            }
            Stage::WritingOld => (Stage::SyncingOld, DiskOp::Sync { file: self.file }),
            Stage::SyncingOld => {
                effects.disk(self.owner, DiskQueue::Meta, DiskOp::Close { file: self.file });
                effects.disk(self.owner, DiskQueue::Meta, DiskOp::Remove { path: self.temporary.clone() });
                return Some(Ok(()));
            }
        };
        self.go_on(effects, stage, op);
        None
    }

    fn next_append(&mut self) -> DiskOp {
        let len = self.unwritten.len().min(WRITTEN_BYTES_MAX);
        DiskOp::Append { file: self.file, data: self.unwritten.split_to(len) }
    }

    fn go_on(&mut self, effects: &mut Effects, stage: Stage, op: DiskOp) {
        self.stage = stage;
        self.ticket = effects.disk(self.owner, DiskQueue::Meta, op);
    }

    fn fail(&self, effects: &mut Effects, error: DiskError) -> DiskError {
        // In the stages between, the temporary file is already closed and the old one is not open yet.
        if self.stage < Stage::Renaming || self.stage > Stage::OpeningOld {
            effects.disk(self.owner, DiskQueue::Meta, DiskOp::Close { file: self.file });
        }
        match self.stage {
            Stage::SyncingDirectory => error,
            Stage::WritingOld | Stage::SyncingOld => {
                let message = format!("{}; what was to be written is in {}", error.message, self.temporary);
                DiskError { message, ..error }
            }
            _ => {
                effects.disk(self.owner, DiskQueue::Meta, DiskOp::Remove { path: self.temporary.clone() });
                error
            }
        }
    }
}

/// The directory that a path lies in.
pub(crate) fn directory_of(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) => "/",
        Some((directory, _)) => directory,
        None => ".",
    }
}
