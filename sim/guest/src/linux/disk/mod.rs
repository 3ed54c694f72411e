//! What a power loss takes from a machine's files. The real files are the page cache. This module keeps what it needs to
//! undo the changes that are not durable yet: `dirty.rs` for data, `journal.rs` for names and lengths.
//!
//! Whatever it cannot follow counts as durable, since Linux may write anything back at any time.

mod dirty;
mod journal;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::Path;

use rand_chacha::ChaCha8Rng;
use rustix::fs::FileType;
use squall_sim::Nanos;
use squall_sim::random::below;

use super::file_table::FileTable;
use super::kernel::NEVER;
use super::paths::{Identity, Inode, Root, path_of};
use super::sandbox::PRIVATE;
use dirty::DirtyFile;
pub(super) use journal::Change;

/// Linux's `dirty_expire_centisecs`, and the interval at which ext4 commits its journal.
const WRITEBACK_AFTER: u64 = Nanos::from_secs(30).0;
const COMMIT_AFTER: u64 = Nanos::from_secs(5).0;
/// Beyond this many dirty files or changes, the oldest become durable. Each takes a descriptor.
const ENTRIES_MAX: usize = 512;
/// The same for the memory that they take.
const BYTES_MAX: u64 = 128 << 20;
/// Stores into a mapping are found by comparison with a copy, which each sync renews.
const MAPPED_BYTES_MAX: u64 = 16 << 20;

#[derive(Default)]
pub(super) struct Disk {
    dirty: BTreeMap<Identity, DirtyFile>,
    /// The changes that are not committed, with their times.
    journal: VecDeque<(u64, Change)>,
    now: u64,
    /// No file is due before this time.
    next_writeback: u64,
    files_dirtied: u64,
    /// The bytes that have been added since the total was last checked.
    unchecked_bytes: u64,
}

/// Whether the file lies in memory on a real machine, too.
pub(super) fn is_volatile(path: &Path) -> bool {
    let is_memfd = path.as_os_str().as_encoded_bytes().starts_with(b"/memfd:");
    is_memfd || path.starts_with("/proc") || path.starts_with("/dev") && !path.starts_with(PRIVATE)
}

impl Disk {
    /// Does what the kernel has done in the background until `now`.
    pub(super) fn advance(&mut self, now: u64) {
        self.now = now;
        while self.journal.pop_front_if(|(at, _)| *at + COMMIT_AFTER <= now).is_some() {}
        if self.next_writeback <= now {
            let due = self.dirty.iter().filter(|(_, file)| file.since + WRITEBACK_AFTER <= now);
            for identity in due.map(|(identity, _)| *identity).collect::<Vec<_>>() {
                self.sync(identity);
            }
            self.next_writeback =
                self.dirty.values().map(|file| file.since + WRITEBACK_AFTER).min().unwrap_or(NEVER);
        }
    }

    fn file(&mut self, inode: &Inode) -> Option<&mut DirtyFile> {
        if !self.dirty.contains_key(&inode.identity()) {
            if inode.kind() != FileType::RegularFile || is_volatile(&path_of(&inode.file)) {
                return None;
            }
            if self.dirty.len() >= ENTRIES_MAX {
                self.forget_oldest();
            }
            self.files_dirtied += 1;
            self.next_writeback = self.next_writeback.min(self.now + WRITEBACK_AFTER);
            self.dirty.insert(inode.identity(), DirtyFile::open(inode, self.files_dirtied, self.now)?);
        }
        self.dirty.get_mut(&inode.identity())
    }

    fn forget_oldest(&mut self) {
        self.commit();
        let oldest = self.dirty.values().map(|file| file.number).min();
        self.dirty.retain(|_, file| Some(file.number) != oldest);
    }

    fn bound_memory(&mut self, added: u64) {
        self.unchecked_bytes = self.unchecked_bytes.saturating_add(added);
        if self.unchecked_bytes > BYTES_MAX / 16 {
            self.unchecked_bytes = 0;
            while self.bytes() > BYTES_MAX {
                self.forget_oldest();
            }
        }
    }

    fn bytes(&self) -> u64 {
        let of_changes = self.journal.iter().map(|(_, change)| change.bytes());
        self.dirty.values().map(DirtyFile::bytes).chain(of_changes).fold(0, u64::saturating_add)
    }

    /// Whether the old content of these bytes can be kept. If not, the file and its next change become durable.
    fn has_room(&mut self, inode: &Inode, range: Range<u64>) -> bool {
        let has_room = range.end.min(inode.size()).saturating_sub(range.start) <= BYTES_MAX;
        if !has_room {
            self.commit();
            self.dirty.remove(&inode.identity());
        }
        has_room
    }

    pub(super) fn before_write(&mut self, inode: &Inode, range: Range<u64>) {
        if self.has_room(inode, range.clone())
            && let Some(file) = self.file(inode)
        {
            let saved = file.save(range.clone());
            self.bound_memory(saved.max(range.end - range.start));
        }
    }

    /// Lets `resize` give the file this length. It returns whether it has.
    pub(super) fn resize(&mut self, inode: &Inode, len: u64, resize: impl FnOnce() -> bool) {
        let is_followed = len != inode.size() && self.has_room(inode, len..u64::MAX);
        let Some(file) = is_followed.then(|| self.file(inode)).flatten() else {
            resize();
            return;
        };
        let saved = file.save(len..u64::MAX);
        if resize()
            && let Some(change) = file.resized(inode.size(), len)
        {
            self.record(change);
        }
        self.bound_memory(saved.max(len.min(MAPPED_BYTES_MAX)));
    }

    /// From now on the file can change up to `end` without a call.
    pub(super) fn map(&mut self, inode: &Inode, end: u64) {
        if let Some(file) = self.file(inode) {
            file.mapped = file.mapped.max(end.min(MAPPED_BYTES_MAX));
            let saved = file.save(0..file.mapped);
            self.bound_memory(saved);
        }
    }

    pub(super) fn record(&mut self, change: Change) {
        if self.journal.len() >= ENTRIES_MAX {
            self.journal.pop_front();
        }
        let bytes = change.bytes();
        self.journal.push_back((self.now, change));
        self.bound_memory(bytes);
    }

    /// Makes all names and lengths durable. There is one journal, so every sync does that.
    pub(super) fn commit(&mut self) {
        self.journal.clear();
    }

    pub(super) fn sync(&mut self, identity: Identity) {
        self.commit();
        if let Some(mut file) = self.dirty.remove(&identity).filter(|file| file.mapped > 0) {
            file.sync(0..u64::MAX);
            file.since = self.now;
            self.dirty.insert(identity, file);
        }
    }

    pub(super) fn sync_range(&mut self, identity: Identity, range: Range<u64>) {
        self.commit();
        self.dirty.entry(identity).and_modify(|file| file.sync(range));
    }

    pub(super) fn sync_all(&mut self) {
        self.commit();
        for identity in self.dirty.keys().copied().collect::<Vec<_>>() {
            self.sync(identity);
        }
    }

    /// Undoes a random part of what is not durable, and describes it.
    pub(super) fn lose_power(
        &mut self,
        root: &Root,
        table: &mut FileTable,
        rng: &mut ChaCha8Rng,
    ) -> Vec<String> {
        let Disk { dirty, mut journal, .. } = std::mem::take(self);
        let mut files: Vec<DirtyFile> = dirty.into_values().collect();
        files.sort_by_key(|file| file.number);
        let mut losses: Vec<String> = files.iter().filter_map(|file| file.lose_power(rng).ok()?).collect();
        let kept = below(rng, journal.len() as u64 + 1) as usize;
        let mut lost: Vec<Change> = journal.drain(kept..).rev().map(|(_, change)| change).collect();
        // A removed file returns as a copy, so its content has to be final by then.
        lost.sort_by_key(|change| !matches!(change, Change::Resized { .. }));
        losses.extend(lost.iter().filter_map(|change| change.undo(root, table).ok()));
        losses
    }
}
