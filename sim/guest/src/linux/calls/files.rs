//! Finding, opening and describing files.

use std::ffi::OsStr;
use std::fs::Permissions;
use std::mem::offset_of;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Mode, OFlags, ftruncate, makedev};
use rustix::io::Errno;
use syscalls::Sysno;

use super::{Caller, OK, Outcome, Reply};
use crate::linux::file_table::SeenFile;
use crate::linux::fixed_files::{self, Content};
use crate::linux::paths::{Identity, Inode, path_of};
use crate::linux::sandbox::PRIVATE;
use crate::linux::vdso::SCRATCH_AT;

/// All files seem to lie on this device.
const DEVICE: (u32, u32) = (8, 1);
pub(super) const CWD: u64 = libc::AT_FDCWD as u64;

/// How a call names a file: a descriptor, and the address of a path from there. Without a path it means the descriptor.
#[derive(Clone, Copy)]
pub(super) struct At(pub(super) u64, pub(super) u64);

impl Caller<'_> {
    /// The link in `/proc` for a descriptor of the thread.
    fn link_of(&self, descriptor: u64) -> String {
        match descriptor as i32 {
            libc::AT_FDCWD => format!("/proc/{}/cwd", self.thread.tracee.tid),
            descriptor => format!("/proc/{}/fd/{descriptor}", self.thread.tracee.tid),
        }
    }

    pub(super) fn absolute(&self, folder: u64, path: &[u8]) -> Result<PathBuf, Errno> {
        let path = Path::new(OsStr::from_bytes(path));
        match path.is_absolute() {
            true => Ok(path.to_owned()),
            false => Ok(std::fs::read_link(self.link_of(folder)).map_err(|_| Errno::BADF)?.join(path)),
        }
    }

    pub(super) fn find(&self, At(folder, path): At, follows: bool) -> Result<Inode, Errno> {
        let path = if path == 0 { Vec::new() } else { self.thread.tracee.read_string(path)? };
        self.find_path(folder, &path, follows)
    }

    pub(super) fn find_path(&self, folder: u64, path: &[u8], follows: bool) -> Result<Inode, Errno> {
        let digits = path.strip_prefix(b"/proc/self/fd/").or(path.strip_prefix(b"/dev/fd/"));
        let descriptor = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        match descriptor.or(path.is_empty().then_some(folder)) {
            Some(descriptor) => {
                Inode::of(rustix::fs::open(self.link_of(descriptor), OFlags::PATH, Mode::empty())?)
            }
            None => self.kernel.sandbox.tree.find(&self.absolute(folder, path)?, follows),
        }
    }

    fn note_input(&self, At(folder, path): At) {
        let tracee = &self.thread.tracee;
        if tracee.tracing.options.notes_inputs
            && let Ok(path) = tracee.read_string(path).and_then(|path| self.absolute(folder, &path))
            && !["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder))
        {
            tracee.tracing.inputs.borrow_mut().insert(path);
        }
    }

    pub(super) fn open(&mut self, at: At, flags: u64, mode: u64) -> Outcome {
        let (path, has) = (self.thread.tracee.read_string(at.1)?, |flag: i32| flags as i32 & flag != 0);
        let (text, writes) = (String::from_utf8_lossy(&path), has(libc::O_ACCMODE));
        let is_of_kernel = text.starts_with("/proc/") || text.starts_with("/sys/");
        if !writes {
            match fixed_files::content(&text, self.kernel, self.thread) {
                Content::Missing => return Err(Errno::NOENT.into()),
                Content::Text(content) => return self.open_stand_in(flags, &content),
                Content::Real if is_of_kernel => {
                    self.thread.tracee.tracing.uncontrolled.borrow_mut().insert(text.as_ref().into());
                }
                Content::Real => {}
            }
        }
        if !has(libc::O_WRONLY | libc::O_TRUNC | libc::O_EXCL) {
            self.note_input(at);
        }
        if has(libc::O_DIRECTORY | libc::O_PATH) {
            return Ok(Reply::Pass);
        }
        match self.find_path(at.0, &path, !has(libc::O_NOFOLLOW)) {
            _ if self.call.fifo.is_some() => self.await_fifo(flags),
            Err(Errno::NOENT) if has(libc::O_CREAT) && !is_of_kernel => {
                let (descriptor, inode) = self.open_now(at, flags, mode)?;
                if inode.kind() == FileType::RegularFile && inode.size() == 0 {
                    self.note_creation(&path_of(&inode.file));
                }
                Ok(descriptor)
            }
            _ if has(libc::O_CREAT) && has(libc::O_EXCL) => Ok(Reply::Pass),
            Ok(inode) if inode.kind() == FileType::Fifo => self.open_fifo(at, inode, flags),
            Ok(inode) if inode.kind() == FileType::RegularFile && writes && has(libc::O_TRUNC) => {
                // The disk has to see the old content first.
                let (descriptor, inode) = self.open_now(at, flags & !(libc::O_TRUNC as u64), mode)?;
                self.note_modification(&inode);
                self.disk().resize(&inode, 0, || ftruncate(&inode.file, 0).is_ok());
                Ok(descriptor)
            }
            _ => Ok(Reply::Pass),
        }
    }

    fn open_now(&mut self, At(folder, path): At, flags: u64, mode: u64) -> Result<(Reply, Inode), Errno> {
        let descriptor = self.thread.tracee.try_execute(Sysno::openat, &[folder, path, flags, mode])?;
        Ok((Reply::Value(descriptor as i64), Inode::of(self.borrow(descriptor)?)?))
    }

    fn open_stand_in(&mut self, flags: u64, content: &str) -> Outcome {
        let name = format!("{PRIVATE}/stand-in");
        let file = self.kernel.sandbox.path(&name);
        std::fs::write(&file, content).map_err(|_| Errno::NOSPC)?;
        let _ = std::fs::set_permissions(&file, Permissions::from_mode(0o644));
        self.thread.tracee.write(SCRATCH_AT, &[name.as_bytes(), &[0]].concat())?;
        let result = self.thread.tracee.execute(Sysno::open, &[SCRATCH_AT, flags]);
        let _ = std::fs::remove_file(file);
        Ok(Reply::Value(result))
    }

    /// Executes a call that describes a file. A run also depends on the files that are missing.
    fn look_up(&mut self, at: At) -> Result<u64, Errno> {
        let result = self.execute();
        if result == Err(Errno::NOENT) {
            self.note_input(at);
        }
        result
    }

    pub(super) fn stat(&mut self, at: At, address: u64) -> Outcome {
        const WORDS: usize = size_of::<libc::stat>() / 8;
        self.look_up(at)?;
        let mut words = self.thread.tracee.read_words::<WORDS>(address)?;
        let [device, inode, accessed, modified, changed] = [
            offset_of!(libc::stat, st_dev),
            offset_of!(libc::stat, st_ino),
            offset_of!(libc::stat, st_atime),
            offset_of!(libc::stat, st_mtime),
            offset_of!(libc::stat, st_ctime),
        ]
        .map(|offset| offset / 8);
        let identity = (words[device], words[inode]);
        self.rewrite(&mut words, identity, [inode, accessed, modified, changed]);
        words[device] = makedev(DEVICE.0, DEVICE.1);
        self.thread.tracee.write_words(address, &words)?;
        OK
    }

    pub(super) fn statx(&mut self, at: At, address: u64) -> Outcome {
        // The positions of words in a `struct statx`, which is the same on all processors.
        let (inode, accessed, born, changed, modified, device, mount) = (4, 8, 10, 12, 14, 17, 18);
        self.look_up(at)?;
        let mut words = self.thread.tracee.read_words::<19>(address)?;
        let identity = (makedev(words[device] as u32, (words[device] >> 32) as u32), words[inode]);
        [words[born], words[born + 1]] =
            self.rewrite(&mut words, identity, [inode, accessed, modified, changed]).born;
        (words[device], words[mount]) = (u64::from(DEVICE.0) | u64::from(DEVICE.1) << 32, 1);
        self.thread.tracee.write_words(address, &words)?;
        OK
    }

    /// Replaces the inode and the times in the words of a file's description.
    fn rewrite(
        &self,
        words: &mut [u64],
        identity: Identity,
        [inode, accessed, modified, changed]: [usize; 4],
    ) -> SeenFile {
        let file = *self.files().entry(identity, [words[modified], words[modified + 1]], self.timestamp());
        words[inode] = file.number;
        for (at, time) in [(accessed, file.accessed), (modified, file.modified), (changed, file.changed)] {
            words[at..at + 2].copy_from_slice(&time);
        }
        file
    }

    pub(super) fn statfs(&mut self, address: u64) -> Outcome {
        let result = self.execute_with(&[]);
        if result == 0 {
            // Blocks: all, free, available. Files: all, free. Then the ID of the file system.
            let figures = [1 << 22, 1 << 21, 1 << 21, 1 << 20, 1 << 19, 0];
            self.thread.tracee.write_words(address + offset_of!(libc::statfs, f_blocks) as u64, &figures)?;
        }
        Ok(Reply::Value(result))
    }
}
