//! The inodes and times that a machine sees. The kernel stamps files with the real time, and numbers them differently in
//! each run.

use std::collections::BTreeMap;

use rustix::time::{ClockId, clock_gettime};

use super::paths::{Identity, Inode};

/// Seconds and nanoseconds.
pub(super) type Timestamp = [u64; 2];

/// The files that a machine has changed or looked at.
pub(super) struct FileTable {
    /// The real time at which the machine began. Files that are younger are its own.
    begun: Timestamp,
    seen: BTreeMap<Identity, SeenFile>,
}

#[derive(Clone, Copy)]
pub(super) struct SeenFile {
    pub(super) number: u64,
    pub(super) born: Timestamp,
    /// Reading does not change it, as with `noatime`.
    pub(super) accessed: Timestamp,
    pub(super) modified: Timestamp,
    pub(super) changed: Timestamp,
    /// It is a Unix socket that a process of the machine has made.
    pub(super) is_own_socket: bool,
}

impl FileTable {
    pub(super) fn beginning_now() -> FileTable {
        let now = clock_gettime(ClockId::RealtimeCoarse);
        FileTable { begun: [now.tv_sec as u64, now.tv_nsec as u64], seen: BTreeMap::new() }
    }

    /// All times of a file from before the run begin as `modified`, its real one.
    pub(super) fn entry(&mut self, identity: Identity, modified: Timestamp, now: Timestamp) -> &mut SeenFile {
        let (number, time) =
            (self.seen.len() as u64 + 2, if modified >= self.begun { now } else { modified });
        let file = SeenFile {
            number,
            born: time,
            accessed: time,
            modified: time,
            changed: time,
            is_own_socket: false,
        };
        self.seen.entry(identity).or_insert(file)
    }

    /// Notes a change of the file's attributes.
    pub(super) fn change(&mut self, inode: &Inode, now: Timestamp) -> &mut SeenFile {
        let file = self.entry(inode.identity(), [inode.stat.st_mtime as u64, inode.stat.st_mtime_nsec], now);
        file.changed = now;
        file
    }

    pub(super) fn is_own_socket(&self, inode: &Inode) -> bool {
        self.seen.get(&inode.identity()).is_some_and(|file| file.is_own_socket)
    }

    /// Lets a copy pass for the original.
    pub(super) fn copy(&mut self, original: &Inode, copy: Identity) {
        let file = self.seen.get(&original.identity()).copied();
        self.seen.extend(file.map(|file| (copy, file)));
    }
}
