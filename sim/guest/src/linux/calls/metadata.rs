//! Calls that change names and attributes. The kernel executes them; the tracer notes the times, and tells the journal.

use std::path::{Path, PathBuf};

use rustix::io::Errno;
use syscalls::Sysno;

use super::files::At;
use super::{Caller, OK, Outcome};
use crate::linux::disk::{Change, is_volatile};
use crate::linux::paths::{Inode, path_of};

pub(super) const NO_FOLLOW: u64 = libc::AT_SYMLINK_NOFOLLOW as u64;

impl Caller<'_> {
    /// The path of a name, without symbolic links among its folders.
    fn name(&self, At(folder, path): At) -> Result<PathBuf, Errno> {
        let path = self.absolute(folder, &self.thread.tracee.read_string(path)?)?;
        let (folder, name) = self.kernel.sandbox.tree.split(&path)?;
        Ok(path_of(&folder.file).join(name))
    }

    pub(super) fn note_modification(&self, inode: &Inode) {
        self.files().change(inode, self.timestamp()).modified = self.timestamp();
    }

    pub(super) fn note_creation(&self, path: &Path) {
        self.note_change(&[path], Change::Created(path.to_owned()));
    }

    fn note_change(&self, names: &[&Path], change: Change) {
        let tree = &self.kernel.sandbox.tree;
        if let Change::Removed(_, inode) | Change::Renamed { replaced: Some(inode), .. } = &change {
            self.files().change(inode, self.timestamp());
        }
        for path in names {
            if let Ok((folder, _)) = tree.split(path) {
                self.note_modification(&folder);
            }
            if let Ok(inode) = tree.find(path, false) {
                self.files().change(&inode, self.timestamp());
            }
        }
        if !names.iter().all(|path| is_volatile(path)) {
            self.disk().record(change);
        }
    }

    /// `mkdir`, `mknod`, `link` and `symlink`.
    pub(super) fn create(&mut self, at: At) -> Outcome {
        self.execute()?;
        match self.name(at) {
            Ok(path) => self.note_creation(&path),
            Err(_) => self.disk().commit(),
        }
        OK
    }

    pub(super) fn remove(&mut self, at: At) -> Outcome {
        let found = (self.name(at), self.find(at, false));
        self.execute()?;
        match found {
            (Ok(path), Ok(inode)) => self.note_change(&[&path], Change::Removed(path.clone(), inode)),
            _ => self.disk().commit(),
        }
        OK
    }

    pub(super) fn rename(&mut self, from: At, to: At, flags: u64) -> Outcome {
        let (names, [moved, replaced]) =
            ([from, to].map(|at| self.name(at)), [from, to].map(|at| self.find(at, false).ok()));
        self.execute()?;
        match &names {
            // Two names of one file both stay.
            _ if moved
                .zip(replaced.as_ref())
                .is_some_and(|(one, other)| one.identity() == other.identity()) => {}
            [Ok(from), Ok(to)] if flags as u32 & libc::RENAME_EXCHANGE != 0 => {
                self.note_change(&[from, to], Change::Exchanged(from.clone(), to.clone()));
            }
            [Ok(from), Ok(to)] => {
                self.note_change(
                    &[from, to],
                    Change::Renamed { from: from.clone(), to: to.clone(), replaced },
                );
            }
            _ => self.disk().commit(),
        }
        OK
    }

    /// The mode, the owner, or an extended attribute.
    pub(super) fn set_attribute(&mut self, at: At, flags: u64) -> Outcome {
        self.execute()?;
        if let Ok(inode) = self.find(at, flags & NO_FOLLOW == 0) {
            self.files().change(&inode, self.timestamp());
        }
        OK
    }

    pub(super) fn set_times(&mut self, at: At, times_at: u64, flags: u64) -> Outcome {
        const NOW: u64 = libc::UTIME_NOW as u64;
        const OMIT: u64 = libc::UTIME_OMIT as u64;
        self.execute()?;
        let (tracee, now) = (&self.thread.tracee, self.timestamp());
        let times = match self.call.number {
            _ if times_at == 0 => [now; 2],
            Sysno::utime => tracee.read_words(times_at)?.map(|seconds| [seconds, 0]),
            Sysno::utimensat => tracee.read_words(times_at).map(|[a, b, c, d]| [[a, b], [c, d]])?,
            _ => tracee.read_words(times_at).map(|[a, b, c, d]| [[a, b * 1_000], [c, d * 1_000]])?,
        };
        if !matches!(times, [[_, OMIT], [_, OMIT]])
            && let Ok(inode) = self.find(at, flags & NO_FOLLOW == 0)
        {
            let mut files = self.files();
            let file = files.change(&inode, now);
            for (field, time) in [&mut file.accessed, &mut file.modified].into_iter().zip(times) {
                match time {
                    [_, OMIT] => {}
                    [_, NOW] => *field = now,
                    time => *field = time,
                }
            }
        }
        OK
    }
}
