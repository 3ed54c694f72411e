//! `signalfd`. A real one shows the signals of whoever polls it, which would be the tracer. So the guest gets a socket,
//! which holds a byte while the thread that last polled has one of the signals pending.

use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;

use rustix::fs::fstat;
use rustix::io::Errno;
use syscalls::Sysno;

use super::descriptors::Buffer;
use super::{Caller, Outcome, Reply};
use crate::linux::network::{State, take_token};
use crate::linux::vdso::SCRATCH_AT;

const RECORD_BYTES: usize = size_of::<libc::signalfd_siginfo>();
const CPU_TIMES_AT: u64 = std::mem::offset_of!(libc::signalfd_siginfo, ssi_utime) as u64;

impl Caller<'_> {
    pub(super) fn signal_file(&mut self, flags: u64) -> Outcome {
        let [descriptor, mask_at, mask_bytes, ..] = self.call.arguments;
        if mask_bytes != 8 || flags as i32 & !(libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) != 0 {
            return Err(Errno::INVAL.into());
        }
        let [wanted] = self.thread.tracee.read_words(mask_at)?;
        if descriptor as i32 == -1 {
            let state = State::Signals { mask: wanted, shown: 0 };
            let (descriptor, inode) = self.open_socket(libc::SOCK_STREAM as u64 | flags, state)?;
            self.process().signal_files.push((descriptor, inode));
            return Ok(Reply::Value(descriptor as i64));
        }
        let (_, inode) = self.find_socket()?.ok_or(Errno::INVAL)?;
        let State::Signals { mask, .. } = &mut self.socket_at(inode).state else {
            return Err(Errno::INVAL.into());
        };
        *mask = wanted;
        self.kernel.announce_signal();
        Ok(Reply::Value(descriptor as i64))
    }

    /// Makes each signalfd of the process readable or not, as it is for this thread.
    pub(super) fn show_signals(&mut self) {
        if self.process().signal_files.is_empty() {
            return;
        }
        let (pending, mut files) = (self.signals().pending, std::mem::take(&mut self.process().signal_files));
        files.retain_mut(|(descriptor, inode)| {
            let state = self.kernel.network.get(*inode).map(|socket| &socket.state);
            let Some(&State::Signals { mask, shown }) = state else { return false };
            if pending & mask != shown {
                let Some(file) = self.find_descriptor(descriptor, *inode) else { return false };
                take_token(&file);
                let socket = self.socket_at(*inode);
                socket.deliver(if pending & mask == 0 { b"" } else { b"s" });
                socket.state = State::Signals { mask, shown: pending & mask };
            }
            true
        });
        self.process().signal_files = files;
    }

    /// The process may have moved the socket to another descriptor.
    fn find_descriptor(&self, descriptor: &mut u64, inode: u64) -> Option<OwnedFd> {
        let at = |descriptor| {
            self.borrow(descriptor).ok().filter(|file| fstat(file).is_ok_and(|it| it.st_ino == inode))
        };
        at(*descriptor).or_else(|| {
            let mut all = std::fs::read_dir(format!("/proc/{}/fd", self.thread.tracee.tid)).ok()?.flatten();
            let found = all.find(|entry| entry.path().metadata().is_ok_and(|it| it.ino() == inode))?;
            *descriptor = found.file_name().to_str()?.parse().ok()?;
            at(*descriptor)
        })
    }

    /// Reads from a real signalfd, which exists only meanwhile.
    pub(super) fn read_signals(&mut self, mask: u64, buffer: Buffer) -> Outcome {
        let (address, len) = self.segments(buffer)?.first().copied().unwrap_or_default();
        let tracee = &mut self.thread.tracee;
        tracee.write_words(SCRATCH_AT, &[mask])?;
        let real =
            tracee.try_execute(Sysno::signalfd4, &[u64::MAX, SCRATCH_AT, 8, libc::SFD_NONBLOCK as u64])?;
        let result = tracee.execute(Sysno::read, &[real, address, len]);
        tracee.execute(Sysno::close, &[real]);
        for record in (0..result.max(0) as u64).step_by(RECORD_BYTES) {
            tracee.write_words(address + record + CPU_TIMES_AT, &[0, 0])?;
        }
        self.show_signals();
        Ok(Reply::Value(result))
    }
}
