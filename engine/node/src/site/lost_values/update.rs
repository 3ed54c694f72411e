//! The disk operations that add commands to the file of lost values, by appending or by rewriting it.

use bytes::BytesMut;
use squall_commands::sites::LOST_VALUES_BYTES_MAX;

use super::LOST_VALUES_FILE;
use super::compaction::Compaction;
use crate::atomic_file::{AtomicWrite, FileRead};
use crate::effect::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};

/// The file may grow to twice the size that a rewrite keeps, so rewrites write no more than appends do.
const FILE_BYTES_MAX: u64 = 2 * LOST_VALUES_BYTES_MAX as u64;

pub(super) struct Update {
    commands: BytesMut,
    /// The length with which the previous update of this process has left the file.
    known_len: Option<u64>,
    /// The length that the file will have after this update.
    new_len: u64,
    file: FileId,
    stage: Stage,
}

/// What an update waits for. After `Measuring` it either appends and syncs, or reads and replaces.
enum Stage {
    Opening(DiskTicket),
    Measuring(DiskTicket),
    Appending(DiskTicket),
    Syncing(DiskTicket),
    Reading(FileRead, Compaction),
    Replacing(AtomicWrite),
}

fn request(effects: &mut Effects, op: DiskOp) -> DiskTicket {
    effects.disk(DiskOwner::LostValues, DiskQueue::Meta, op)
}

impl Update {
    pub fn begin(effects: &mut Effects, commands: BytesMut, known_len: Option<u64>) -> Update {
        let file = effects.next_file();
        let open = DiskOp::Open { file, path: LOST_VALUES_FILE.to_owned(), mode: OpenFor::Appending };
        Update { commands, known_len, new_len: 0, file, stage: Stage::Opening(request(effects, open)) }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        match &self.stage {
            Stage::Opening(own) | Stage::Measuring(own) | Stage::Appending(own) | Stage::Syncing(own) => {
                *own == ticket
            }
            Stage::Reading(reading, _) => reading.owns(ticket),
            Stage::Replacing(replacement) => replacement.owns(ticket),
        }
    }

    /// Takes the result of a disk operation and starts the next one. Once the commands are durable, it returns
    /// the length of the file.
    pub fn advance(&mut self, effects: &mut Effects, done: DiskDone) -> Option<Result<u64, DiskError>> {
        let file = self.file;
        self.stage = match (&mut self.stage, &done.result) {
            (Stage::Reading(reading, compaction), _) => {
                let torn = match reading.advance(effects, done) {
                    None => {
                        compaction.feed(reading.read_so_far());
                        return None;
                    }
                    Some(Ok(rest)) => rest.len(),
                    Some(Err(error)) => return Some(Err(error)),
                };
                if torn > 0 {
                    effects.warning(format!(
                        "{LOST_VALUES_FILE} ends in {torn} damaged bytes, which are removed"
                    ));
                    compaction.skip(torn);
                }
                compaction.feed(&mut self.commands);
                let content = compaction.take_content();
                self.new_len = content.len() as u64;
                let path = LOST_VALUES_FILE.to_owned();
                Stage::Replacing(AtomicWrite::begin(effects, DiskOwner::LostValues, path, content))
            }
            (Stage::Replacing(replacement), _) => {
                return Some(replacement.advance(effects, done)?.map(|()| self.new_len));
            }
            (Stage::Opening(_), Err(error)) => return Some(Err(error.clone())),
            (Stage::Syncing(_), _) | (_, Err(_)) => {
                request(effects, DiskOp::Close { file });
                return Some(done.result.map(|_| self.new_len));
            }
            (Stage::Opening(_), Ok(_)) => Stage::Measuring(request(effects, DiskOp::Len { file })),
            (Stage::Measuring(_), Ok(DiskResult::Len(len))) => self.append_or_rewrite(effects, *len),
            (Stage::Measuring(_), Ok(other)) => unreachable!("{other:?} is no length"),
            (Stage::Appending(_), Ok(_)) => Stage::Syncing(request(effects, DiskOp::Sync { file })),
        };
        None
    }

    /// Appends only to a file that is as this process has left it. Any other may end in a command that a crash
    /// or a full disk has torn, which would hide all commands behind it.
    fn append_or_rewrite(&mut self, effects: &mut Effects, len: u64) -> Stage {
        self.new_len = len + self.commands.len() as u64;
        if self.known_len == Some(len) && self.new_len <= FILE_BYTES_MAX {
            let data = std::mem::take(&mut self.commands).freeze();
            return Stage::Appending(request(effects, DiskOp::Append { file: self.file, data }));
        }
        request(effects, DiskOp::Close { file: self.file });
        let reading = FileRead::begin(effects, DiskOwner::LostValues, DiskQueue::Meta, LOST_VALUES_FILE);
        Stage::Reading(reading, Compaction::new(self.new_len as usize))
    }
}
