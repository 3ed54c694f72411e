//! Opening and describing files. The kernel stamps them with the real time, and numbers them differently in each run.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::mem::offset_of;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Stat, makedev};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

use super::time::{NANOSECOND, split};
use super::{Caller, OK, Outcome, Reply};
use crate::linux::fixed_files::{self, Content};
use crate::linux::sandbox::PRIVATE;
use crate::linux::vdso::SCRATCH_AT;

/// All files seem to lie on this device.
const DEVICE: (u32, u32) = (8, 1);

/// The files that a machine has looked at, by their real device and inode.
pub(in crate::linux) struct FileTable {
    /// The real time at which the machine began. Files that are younger are its own.
    begun: [u64; 2],
    seen: BTreeMap<(u64, u64), SeenFile>,
    /// The Unix sockets that its processes have made.
    pub(super) own_sockets: BTreeSet<(u64, u64)>,
}

struct SeenFile {
    number: u64,
    /// The simulated time of its last change, if it is the machine's own.
    changed: u64,
    size: Option<u64>,
}

impl FileTable {
    pub(in crate::linux) fn beginning_now() -> FileTable {
        let now = clock_gettime(ClockId::RealtimeCoarse);
        FileTable {
            begun: [now.tv_sec as u64, now.tv_nsec as u64],
            seen: BTreeMap::new(),
            own_sockets: BTreeSet::new(),
        }
    }

    fn file(&mut self, identity: (u64, u64)) -> &mut SeenFile {
        let number = self.seen.len() as u64 + 2;
        self.seen.entry(identity).or_insert(SeenFile { number, changed: 0, size: None })
    }

    pub(super) fn note_write(&mut self, stat: &Stat, now: u64) {
        let file = self.file((stat.st_dev, stat.st_ino));
        (file.changed, file.size) = (now, None);
    }

    /// The inode and the time that the guest sees. A change of size stands for the changes that are not trapped.
    fn describe(&mut self, identity: (u64, u64), size: u64, modified: [u64; 2], now: u64) -> (u64, [u64; 2]) {
        let (is_own, file) = (modified >= self.begun, self.file(identity));
        if file.size.replace(size).is_some_and(|known| known != size) || file.changed == 0 {
            file.changed = now;
        }
        (file.number, if is_own { split(file.changed, NANOSECOND) } else { modified })
    }
}

impl Caller<'_> {
    pub(super) fn absolute(&self, path: &[u8]) -> Option<PathBuf> {
        let path = Path::new(OsStr::from_bytes(path));
        match path.is_absolute() {
            true => Some(path.to_owned()),
            false => {
                Some(std::fs::read_link(format!("/proc/{}/cwd", self.thread.tracee.tid)).ok()?.join(path))
            }
        }
    }

    /// The path is the argument at `position`, after the folder that it starts from.
    pub(super) fn open(&mut self, position: usize, flags: u64) -> Outcome {
        let path = self.thread.tracee.read_string(self.call.arguments[position])?;
        let tracing = &self.thread.tracee.tracing;
        if flags as i32 & libc::O_ACCMODE != libc::O_RDONLY {
            return Ok(Reply::Pass);
        }
        let text = String::from_utf8_lossy(&path);
        match fixed_files::content(&text, self.kernel, self.thread) {
            Content::Missing => return Err(Errno::NOENT.into()),
            Content::Text(content) => return self.open_stand_in(position, &content),
            Content::Real if text.starts_with("/proc/") || text.starts_with("/sys/") => {
                tracing.uncontrolled.borrow_mut().insert(text.as_ref().into());
            }
            Content::Real if tracing.options.notes_inputs => {
                let is_from_here = position == 0 || self.call.arguments[0] as i32 == libc::AT_FDCWD;
                let known = self.absolute(&path).filter(|_| is_from_here || text.starts_with('/'));
                tracing.inputs.borrow_mut().extend(known);
            }
            Content::Real => {}
        }
        Ok(Reply::Pass)
    }

    fn open_stand_in(&mut self, position: usize, content: &str) -> Outcome {
        let name = format!("{PRIVATE}/stand-in");
        let file = self.kernel.sandbox.path(&name);
        std::fs::write(&file, content).map_err(|_| Errno::NOSPC)?;
        self.thread.tracee.write(SCRATCH_AT, &[name.as_bytes(), &[0]].concat())?;
        let result = self.execute_with(&[(position, SCRATCH_AT)]);
        let _ = std::fs::remove_file(file);
        Ok(Reply::Value(result))
    }

    pub(super) fn stat(&mut self, address: u64) -> Outcome {
        const WORDS: usize = size_of::<libc::stat>() / 8;
        let result = self.execute_with(&[]);
        if result < 0 {
            return Ok(Reply::Value(result));
        }
        let mut words = self.thread.tracee.read_words::<WORDS>(address)?;
        let [device, inode, size, accessed, modified, changed] = [
            offset_of!(libc::stat, st_dev),
            offset_of!(libc::stat, st_ino),
            offset_of!(libc::stat, st_size),
            offset_of!(libc::stat, st_atime),
            offset_of!(libc::stat, st_mtime),
            offset_of!(libc::stat, st_ctime),
        ]
        .map(|offset| offset / 8);
        let identity = (words[device], words[inode]);
        self.rewrite(&mut words, identity, [inode, size, modified], &[accessed, changed]);
        words[device] = makedev(DEVICE.0, DEVICE.1);
        self.thread.tracee.write_words(address, &words)?;
        OK
    }

    pub(super) fn statx(&mut self, address: u64) -> Outcome {
        // The positions of words in a `struct statx`, which is the same on all processors.
        let (inode, size, accessed, born, changed, modified, device, mount) = (4, 5, 8, 10, 12, 14, 17, 18);
        let result = self.execute_with(&[]);
        if result < 0 {
            return Ok(Reply::Value(result));
        }
        let mut words = self.thread.tracee.read_words::<19>(address)?;
        let identity = (makedev(words[device] as u32, (words[device] >> 32) as u32), words[inode]);
        self.rewrite(&mut words, identity, [inode, size, modified], &[accessed, born, changed]);
        (words[device], words[mount]) = (u64::from(DEVICE.0) | u64::from(DEVICE.1) << 32, 1);
        self.thread.tracee.write_words(address, &words)?;
        OK
    }

    /// Replaces the inode and all times in the words of a file's description.
    fn rewrite(
        &self,
        words: &mut [u64],
        identity: (u64, u64),
        [inode, size, modified]: [usize; 3],
        others: &[usize],
    ) {
        let (mut files, real) =
            (self.kernel.sandbox.files.borrow_mut(), [words[modified], words[modified + 1]]);
        let (number, time) = files.describe(identity, words[size], real, self.wall_clock());
        words[inode] = number;
        others.iter().chain([&modified]).for_each(|at| words[*at..at + 2].copy_from_slice(&time));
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
