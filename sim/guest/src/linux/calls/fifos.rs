//! Opening a FIFO, which waits for the other end. Meanwhile the tracer holds the thread's end open, since Linux counts a
//! waiting thread as a reader or writer.

use std::fs::File;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};

use rustix::event::PollFlags;
use rustix::fs::{OFlags, StatVfsMountFlags, fcntl_getfl, fcntl_setfl, fstatvfs};
use rustix::io::{Errno, ioctl_fionread};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use syscalls::Sysno;

use super::files::At;
use super::polling::events_of;
use super::{Caller, Outcome, Reply, outside};
use crate::linux::kernel::NEVER;
use crate::linux::paths::{Identity, Inode, path_of, reopen};
use crate::linux::vdso::SCRATCH_AT;

pub(super) struct FifoWait {
    fifo: Identity,
    access: i32,
    end: File,
    has_met: bool,
}

/// Whether a read would find the end of the file. `poll` says so only after a writer has left.
pub(super) fn is_at_end(reader: impl AsFd) -> Result<bool, Errno> {
    if ioctl_fionread(&reader)? > 0 {
        return Ok(false);
    }
    let mode = fcntl_getfl(&reader)?;
    fcntl_setfl(&reader, mode | OFlags::NONBLOCK)?;
    let is_at_end = rustix::io::read(&reader, &mut [0]) == Ok(0);
    fcntl_setfl(&reader, mode).map(|()| is_at_end)
}

impl Caller<'_> {
    pub(super) fn open_fifo(&mut self, at: At, inode: Inode, flags: u64) -> Outcome {
        let (path, fifo, access) = (path_of(&inode.file), inode.identity(), flags as i32 & libc::O_ACCMODE);
        // A pipe without a name, as in `/dev/fd`, opens at once.
        if !path.is_absolute() {
            return Ok(Reply::Pass);
        }
        if fstatvfs(&inode.file)?.f_flag.contains(StatVfsMountFlags::RDONLY) {
            return Err(outside(format_args!("opened the FIFO {}", path.to_string_lossy().escape_debug())));
        }
        if access >= libc::O_RDWR || flags as i32 & libc::O_NONBLOCK != 0 {
            let descriptor = self.execute()?;
            self.meet_at_fifo(fifo, access);
            return Ok(Reply::Value(descriptor as i64));
        }
        let right = if access == libc::O_WRONLY { libc::W_OK } else { libc::R_OK };
        self.thread
            .tracee
            .try_execute(Sysno::faccessat2, &[at.0, at.1, right as u64, libc::AT_EACCESS as u64])?;
        let mut end = reopen(&inode.file, OFlags::RDONLY)?;
        let has_met = if access == libc::O_WRONLY {
            // This open needs a reader, and then closes it.
            end = reopen(&inode.file, OFlags::WRONLY)?;
            !events_of(&end, PollFlags::OUT).contains(PollFlags::ERR)
        } else {
            !is_at_end(&end)?
        };
        self.meet_at_fifo(fifo, access);
        self.call.fifo = Some(FifoWait { fifo, access, end, has_met });
        self.await_fifo(flags)
    }

    fn meet_at_fifo(&mut self, fifo: Identity, access: i32) {
        for thread in self.kernel.threads.values_mut() {
            let wait = thread.call.as_mut().and_then(|call| call.fifo.as_mut());
            if let Some(wait) = wait.filter(|wait| wait.fifo == fifo && wait.access != access) {
                (wait.has_met, thread.wait) = (true, None);
            }
        }
    }

    /// The guest gets the tracer's end, since the other end and the name may be gone by now.
    pub(super) fn await_fifo(&mut self, flags: u64) -> Outcome {
        let Some(FifoWait { end, .. }) = self.call.fifo.take_if(|wait| wait.has_met) else {
            return self.wait_or_fail(Vec::new(), NEVER, Errno::AGAIN);
        };
        fcntl_setfl(&end, OFlags::from_bits_retain(flags as u32) & OFlags::APPEND)?;
        let (descriptor, ours) = self.open_pair(libc::SOCK_STREAM as u64)?;
        let result = self.replace_socket(descriptor, &ours, &end, flags & libc::O_CLOEXEC as u64);
        if result.is_err() {
            self.thread.tracee.execute(Sysno::close, &[descriptor]);
        }
        Ok(Reply::Value(result? as i64))
    }

    /// Sends `file` through a pair of sockets, and puts it in the place of the guest's end.
    fn replace_socket(
        &mut self,
        descriptor: u64,
        ours: &OwnedFd,
        file: &File,
        flags: u64,
    ) -> Result<u64, Errno> {
        let (files, mut space) = ([file.as_fd()], [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))]);
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        sendmsg(ours, &[IoSlice::new(b"f")], &mut control, SendFlags::DONTWAIT)?;
        // A `struct msghdr`, its `struct iovec`, its `struct cmsghdr`, and room for the byte.
        let (tracee, word) = (&mut self.thread.tracee, |number: u64| SCRATCH_AT + 8 * number);
        tracee.write_words(word(0), &[0, 0, word(7), 1, word(9), 24, 0, word(12), 1, 0, 0, u64::MAX])?;
        tracee.try_execute(Sysno::recvmsg, &[descriptor, word(0)])?;
        let received = tracee.read_u32(word(11))?.into();
        let result = tracee.try_execute(Sysno::dup3, &[received, descriptor, flags]);
        tracee.execute(Sysno::close, &[received]);
        result
    }
}
