//! The file in which a protocol keeps what it must not forget: nodes.conf, group.conf or the record of
//! decisions. It is read once, and replaced as a whole whenever the protocol asks for it.

use std::io::ErrorKind;

use bytes::Bytes;
use squall_base::FileIdentity;

use crate::atomic_file::{AtomicWrite, FileRead, FileWork};
use crate::effect::{DiskDone, DiskOwner, DiskQueue, DiskTicket, Effects};

/// Readers that do not know the heading take it for a comment.
const HEADING_PREFIX: &str = "#file ";

pub(crate) struct StateFile {
    owner: DiskOwner,
    path: String,
    work: Option<FileWork>,
    /// The generation of the last text that was given to `write`. The outcome of the write repeats it.
    generation: u64,
    /// Makes the first line of each new file from its identity.
    pub heading: Option<fn(FileIdentity) -> String>,
}

pub(crate) enum FileOutcome {
    /// The text of the file, or `None` if there is no file yet.
    Read(Option<String>),
    Unreadable(String),
    Written(u64),
    NotWritten(u64, String),
}

impl StateFile {
    pub fn read(effects: &mut Effects, owner: DiskOwner, path: String) -> StateFile {
        let work = Some(FileWork::Reading(FileRead::begin(effects, owner, DiskQueue::Meta, &path)));
        StateFile { owner, path, work, generation: 0, heading: None }
    }

    /// A file that is only written.
    pub fn unread(owner: DiskOwner, path: String) -> StateFile {
        StateFile { owner, path, work: None, generation: 0, heading: None }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.work.as_ref().is_some_and(|work| work.owns(ticket))
    }

    pub fn is_busy(&self) -> bool {
        self.work.is_some()
    }

    /// Starts to replace the file. The protocol waits for one write before it asks for the next.
    pub fn write(&mut self, effects: &mut Effects, generation: u64, text: String) {
        assert!(self.work.is_none(), "one text is written at a time");
        let replacement = AtomicWrite::begin(effects, self.owner, self.path.clone(), Bytes::from(text));
        self.work = Some(FileWork::Replacing(replacement.with_heading(self.heading)));
        self.generation = generation;
    }

    /// Handles the result of a disk operation. Returns `None` while the file is still being read or written.
    pub fn advance(&mut self, effects: &mut Effects, done: DiskDone) -> Option<FileOutcome> {
        let outcome = match self.work.as_mut()? {
            FileWork::Reading(file) => {
                match file.advance(effects, done)?.map(|text| String::from_utf8(text.into())) {
                    Ok(Ok(text)) => FileOutcome::Read(Some(text)),
                    Ok(Err(_)) => FileOutcome::Unreadable("it is not text".to_owned()),
                    Err(error) if error.kind == ErrorKind::NotFound => FileOutcome::Read(None),
                    Err(error) => FileOutcome::Unreadable(error.message),
                }
            }
            FileWork::Replacing(file) => match file.advance(effects, done)? {
                Ok(()) => FileOutcome::Written(self.generation),
                Err(error) => FileOutcome::NotWritten(self.generation, error.message),
            },
        };
        self.work = None;
        Some(outcome)
    }
}

/// The first line of the file with this identity. A copy has another identity, and so can be told from the original.
pub(crate) fn heading(identity: FileIdentity) -> String {
    format!("{HEADING_PREFIX}{} {}\n", identity.inode, identity.created)
}

/// The identity that the heading of a text names. There is none in the files of releases up to 0.5.
pub(crate) fn named_identity(text: &str) -> Option<FileIdentity> {
    let (inode, created) = text.lines().next()?.strip_prefix(HEADING_PREFIX)?.split_once(' ')?;
    Some(FileIdentity {
        inode: inode.parse().ok()?,
        created: created.parse().ok()?,
        ..FileIdentity::default()
    })
}
