//! The time that a disk needs for a write or a sync, and the errors of a full or failing one.

use std::io::ErrorKind;
use std::path::Path;

use rustix::io::Errno;
use squall_sim::{DiskOp, Mono, Nanos};

use super::{Caller, Reply};
use crate::OWN_FOLDER;
use crate::linux::disk::is_volatile;
use crate::linux::kernel::Wait;
use crate::linux::paths::{Inode, path_of};

/// A thread looks this often whether its disk is still stalled.
const STALL_CHECK_EVERY: u64 = Nanos::from_millis(10).0;

impl Caller<'_> {
    /// Returns the reply that holds the thread, until the disk has had its time for this operation. As in Linux, no signal
    /// interrupts that wait. After it, the operation fails if a fault says so.
    pub(super) fn await_disk(
        &mut self,
        op: DiskOp,
        inode: &Inode,
        bytes: u64,
    ) -> Result<Option<Reply>, Errno> {
        let Some(fault) = self.kernel.surroundings.disk_fault() else { return Ok(None) };
        let now = self.kernel.clock;
        let done = *self.call.deadline.get_or_insert(fault.completion_time(op, bytes as usize, Mono(now)).0);
        let until = if fault.stalled { now + STALL_CHECK_EVERY } else { done };
        if until <= now && fault.fails.is_empty() && !fault.read_only {
            return Ok(None);
        }
        let path = path_of(&inode.file);
        if is_volatile(&path) {
            return Ok(None);
        }
        if until > now {
            return Ok(Some(Reply::Block(Wait { files: Vec::new(), until })));
        }
        match fault.check_operation(op, &path.to_string_lossy()) {
            Ok(()) => Ok(None),
            Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => Err(Errno::ROFS),
            Err(_) => Err(Errno::IO),
        }
    }

    /// How many of `len` bytes can be written at `start`. Only those beyond the end of the file need room.
    pub(super) fn fitting_length(&self, inode: &Inode, start: u64, len: u64) -> u64 {
        let fault = self.kernel.surroundings.disk_fault().filter(|fault| fault.capacity.is_some());
        let Some(fault) = fault.filter(|_| !is_volatile(&path_of(&inode.file))) else { return len };
        let overwritten = inode.size().saturating_sub(start).min(len);
        let used = bytes_below(&self.kernel.sandbox.path(OWN_FOLDER));
        overwritten + fault.writable_len((len - overwritten) as usize, used) as u64
    }
}

/// The total length of the files in a folder and in those below it.
fn bytes_below(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let length = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    };
    entries.map(length).sum()
}
