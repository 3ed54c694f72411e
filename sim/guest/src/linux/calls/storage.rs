//! Calls that change a file's data, or make it durable. The kernel executes them; the tracer tells the disk.

use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use rustix::fs::{FileType, OFlags, fcntl_getfl, tell};
use rustix::io::Errno;
use squall_sim::DiskOp;
use syscalls::Sysno;

use super::descriptors::Buffer;
use super::files::At;
use super::{Caller, OK, Outcome, Reply};
use crate::linux::paths::{Inode, reopen};

impl Caller<'_> {
    /// A write at `offset`, or else at the descriptor's position.
    pub(super) fn write_at(&mut self, descriptor: u64, buffer: Buffer, offset: Option<u64>) -> Outcome {
        self.write_file(&Inode::of(self.borrow(descriptor)?)?, buffer, offset)
    }

    pub(super) fn write_file(&mut self, inode: &Inode, buffer: Buffer, offset: Option<u64>) -> Outcome {
        let (mode, len) = (fcntl_getfl(&inode.file)?, self.length(buffer)?);
        if inode.kind() != FileType::RegularFile || !mode.intersects(OFlags::ACCMODE) || len == 0 {
            return Ok(Reply::Pass);
        }
        let start = match offset {
            _ if mode.contains(OFlags::APPEND) => inode.size(),
            Some(offset) => offset,
            None => tell(&inode.file).unwrap_or(0),
        };
        if let Some(waiting) = self.await_disk(DiskOp::Append, inode, len)? {
            return Ok(waiting);
        }
        let len = match (self.fitting_length(inode, start, len), buffer) {
            (fitting, _) if fitting == len => len,
            // A disk that runs full takes a part, and only the next write fails.
            (fitting @ 1.., Buffer::Plain(..)) => {
                self.call.arguments[2] = fitting;
                fitting
            }
            _ => return Err(Errno::NOSPC.into()),
        };
        self.note_modification(inode);
        // `O_SYNC` includes this bit.
        if mode.bits() as i32 & libc::O_DSYNC == 0 {
            self.disk().before_write(inode, start..start.saturating_add(len));
            return Ok(Reply::Pass);
        }
        let written = self.execute()?;
        self.disk().sync_range(inode.identity(), start..start + written);
        Ok(Reply::Value(written as i64))
    }

    pub(super) fn copy_range(&mut self) -> Outcome {
        let [_, _, target, offset_at, len, _] = self.call.arguments;
        self.write_at(target, Buffer::File(len), self.read_optional(offset_at)?)
    }

    pub(super) fn truncate(&mut self, at: At, len: u64) -> Outcome {
        let found = self.find(at, true).ok().filter(|inode| inode.kind() == FileType::RegularFile);
        let Some(mut inode) = found else { return Ok(Reply::Pass) };
        // A file from before the run may get another inode when it is first opened for writing.
        if self.call.number == Sysno::truncate && reopen(&inode.file, OFlags::WRONLY).is_ok() {
            inode = Inode::of(inode.file)?;
        }
        self.resize(&inode, len)
    }

    pub(super) fn allocate(&mut self) -> Outcome {
        let [descriptor, mode, offset, len, ..] = self.call.arguments;
        let (inode, end) = (Inode::of(self.borrow(descriptor)?)?, offset.saturating_add(len));
        if mode as i32 & (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE) != 0 {
            self.disk().before_write(&inode, offset..end);
        }
        let keeps_size = mode as i32 & libc::FALLOC_FL_KEEP_SIZE != 0;
        self.resize(&inode, if keeps_size { inode.size() } else { inode.size().max(end) })
    }

    fn resize(&mut self, inode: &Inode, len: u64) -> Outcome {
        let (sandbox, mut result) = (Rc::clone(&self.kernel.sandbox), Ok(0));
        sandbox.disk.borrow_mut().resize(inode, len, || {
            result = self.execute();
            result.is_ok()
        });
        result?;
        self.note_modification(inode);
        OK
    }

    /// No sync reaches the real disk, which has nothing of the machine's.
    pub(super) fn sync(&mut self) -> Outcome {
        if self.call.number == Sysno::sync {
            self.disk().sync_all();
            return OK;
        }
        let inode = Inode::of(self.borrow(self.call.arguments[0])?)?;
        match inode.kind() {
            _ if fcntl_getfl(&inode.file)?.contains(OFlags::PATH) => return Ok(Reply::Pass),
            _ if self.call.number == Sysno::syncfs => self.disk().sync_all(),
            kind @ (FileType::RegularFile | FileType::Directory) => {
                let op = if kind == FileType::Directory { DiskOp::SyncDir } else { DiskOp::Sync };
                if let Some(waiting) = self.await_disk(op, &inode, 0)? {
                    return Ok(waiting);
                }
                self.disk().sync(inode.identity());
            }
            _ => return Ok(Reply::Pass),
        }
        OK
    }

    /// The filter traps only shared, writable mappings of files.
    pub(super) fn map(&mut self) -> Outcome {
        let [_, len, _, _, descriptor, offset] = self.call.arguments;
        let (address, inode) = (self.execute()?, Inode::of(self.borrow(descriptor)?)?);
        self.disk().map(&inode, offset.saturating_add(len));
        Ok(Reply::Value(address as i64))
    }

    pub(super) fn sync_mapping(&mut self) -> Outcome {
        let [address, len, flags, ..] = self.call.arguments;
        self.execute()?;
        let (maps, is_sync) = (self.thread.tracee.proc_file("maps"), flags as i32 & libc::MS_SYNC != 0);
        let addresses = address..address.saturating_add(len);
        for (path, range) in maps.lines().filter_map(|line| mapped_part(line, &addresses)) {
            match self.kernel.sandbox.tree.find(Path::new(path), false) {
                Ok(inode) if is_sync => {
                    self.note_modification(&inode);
                    self.disk().sync_range(inode.identity(), range);
                }
                Ok(inode) => self.note_modification(&inode),
                // The file may have another name by now.
                Err(_) if is_sync => self.disk().sync_all(),
                Err(_) => {}
            }
        }
        OK
    }
}

/// The file of a line of `/proc/self/maps` that is a shared mapping, and its bytes at these addresses.
fn mapped_part<'a>(line: &'a str, addresses: &Range<u64>) -> Option<(&'a str, Range<u64>)> {
    let (mut fields, number) = (line.split(' '), |digits| u64::from_str_radix(digits, 16).ok());
    let ((start, end), access, offset) = (fields.next()?.split_once('-')?, fields.next()?, fields.next()?);
    let (start, offset, path) = (number(start)?, number(offset)?, &line[line.find('/')?..]);
    let (from, to) = (addresses.start.max(start), addresses.end.min(number(end)?));
    (access.ends_with('s') && from < to).then(|| (path, offset + (from - start)..offset + (to - start)))
}
