//! The contents of a disk in two versions: as processes see them, and as they are after a power loss.
//!
//! A file's bytes are durable up to its last sync. The names in a directory are durable up to the last sync of that
//! directory, each change by itself. So a synced file whose name was never synced is gone after a power loss, and
//! an unsynced rename has not happened. POSIX promises no more than that.
//!
//! ```text
//! name table       "dump.rdb" -> inode 7         what a process sees
//! pending changes  [ rename temp.rdb dump.rdb ]  done, not durable
//! durable names    "temp.rdb" -> inode 7         what is found after a power loss
//!
//! inode   [ durable .......... | written since the last sync ]
//!         [ durable .......... | truncated since the last sync ]   returns if the truncation was not durable
//!         [ durable ... lost ... durable | written since ]         a sync failed: this range reads as zeros
//! ```
//!
//! After a failed sync its bytes can still be read, but later syncs do not write them, because the system considers
//! them written. Linux behaves this way.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::task::{Poll, Waker};

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use squall_net::{FileIdentity, OpenMode};

use super::fault::{DiskFault, DiskOp, TornTail};
use super::locks::Locks;
use crate::random::{below, seeded_rng};

/// The unit that a disk writes atomically.
const BLOCK_BYTES: usize = 512;

pub(crate) struct DiskState {
    pub(crate) faults: DiskFault,
    pub(super) locks: Locks,
    name_table: NameTable,
    durable_names: NameTable,
    /// Changes of names since the last sync of their directory, in order.
    pending_changes: Vec<NameChange>,
    bytes_used: u64,
    /// The number of the newest inode. No two files of a world get the same one, unless one is forged.
    pub(crate) last_inode: u64,
    /// Counts operations; `hang_point` refers to these numbers.
    operations: u64,
    hang_point: Option<HangPoint>,
    /// Tasks whose operations wait for the end of a stall.
    stalled: Vec<Waker>,
    /// Syncs of files and directories wait, while all other operations complete.
    holds_syncs: bool,
    rng: ChaCha8Rng,
}

#[derive(Clone, Copy)]
struct HangPoint {
    first_operation: u64,
    /// Whether the first hanging operation still takes effect.
    is_applied: bool,
}

/// What happens to an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperationFate {
    /// The operation takes effect and completes.
    Answered,
    /// The operation takes effect, but never completes.
    Unanswered,
    /// The operation has no effect, and never completes.
    Ignored,
}

type NameTable = BTreeMap<String, Entry>;

#[derive(Clone)]
enum Entry {
    File(Rc<RefCell<Inode>>),
    Directory,
}

struct NameChange {
    directory: String,
    name: String,
    entry: Option<Entry>,
}

#[derive(Clone, Default)]
pub(crate) struct Inode {
    number: u64,
    /// Counts the changes of the content, in place of a time of modification.
    changes: u64,
    data: Vec<u8>,
    /// Length of the part that is equal now and after a power loss, except for `lost_ranges`.
    durable_len: usize,
    /// The durable bytes behind `durable_len` that were truncated since the last sync.
    truncated_tail: Vec<u8>,
    /// Ranges that the disk never wrote, because a sync failed; sorted and disjoint.
    lost_ranges: Vec<Range<usize>>,
}

impl DiskState {
    pub(crate) fn empty(seed: u64, number: u64) -> DiskState {
        DiskState {
            faults: DiskFault::default(),
            locks: Locks::default(),
            name_table: NameTable::new(),
            durable_names: NameTable::new(),
            pending_changes: Vec::new(),
            bytes_used: 0,
            last_inode: number << 32,
            operations: 0,
            hang_point: None,
            stalled: Vec::new(),
            holds_syncs: false,
            rng: seeded_rng(seed, "disk", number),
        }
    }

    /// Counts an operation and returns its fate.
    pub(crate) fn next_operation(&mut self) -> OperationFate {
        let number = self.operations;
        self.operations += 1;
        match self.hang_point {
            Some(hang_point) if number == hang_point.first_operation && hang_point.is_applied => {
                OperationFate::Unanswered
            }
            Some(hang_point) if number >= hang_point.first_operation => OperationFate::Ignored,
            _ => OperationFate::Answered,
        }
    }

    pub(crate) fn operations(&self) -> u64 {
        self.operations
    }

    /// From this operation on, none completes until another process starts.
    pub(crate) fn hang_from(&mut self, from: u64, carried_out: bool) {
        self.hang_point = Some(HangPoint { first_operation: from, is_applied: carried_out });
    }

    pub(crate) fn is_hanging(&self) -> bool {
        self.hang_point.is_some_and(|hang_point| self.operations > hang_point.first_operation)
    }

    pub(crate) fn clear_hang(&mut self) {
        self.hang_point = None;
    }

    /// Replaces the active fault. Returns the tasks to wake.
    pub(crate) fn set_fault(&mut self, fault: DiskFault) -> Vec<Waker> {
        self.faults = fault;
        std::mem::take(&mut self.stalled)
    }

    /// Begins or ends the hold of syncs. Returns the tasks to wake.
    pub(crate) fn hold_syncs(&mut self, are_held: bool) -> Vec<Waker> {
        self.holds_syncs = are_held;
        std::mem::take(&mut self.stalled)
    }

    /// Waits while the disk is stalled, or holds operations of this kind.
    pub(crate) fn poll_stalled(&mut self, op: DiskOp, waker: &Waker) -> Poll<()> {
        let is_held = self.holds_syncs && matches!(op, DiskOp::Sync | DiskOp::SyncDir);
        if self.faults.stalled || is_held {
            self.stalled.push(waker.clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// How many bytes a failing append still writes.
    pub(crate) fn partial_write_len(&mut self, bytes: usize) -> usize {
        match self.faults.short_writes {
            true => below(&mut self.rng, bytes as u64) as usize,
            false => 0,
        }
    }

    pub(crate) fn bytes_used(&self) -> u64 {
        self.bytes_used
    }

    pub(crate) fn grow(&mut self, bytes: usize) {
        self.bytes_used += bytes as u64;
    }

    pub(crate) fn shrink(&mut self, bytes: usize) {
        self.bytes_used -= bytes as u64;
    }

    pub(crate) fn open(&mut self, path: &str, mode: OpenMode) -> io::Result<Rc<RefCell<Inode>>> {
        self.check_parent(path)?;
        match (self.name_table.get(path), mode) {
            (Some(Entry::Directory), _) => Err(io::ErrorKind::IsADirectory.into()),
            (Some(Entry::File(inode)), OpenMode::Read | OpenMode::Append) => Ok(Rc::clone(inode)),
            (_, OpenMode::Truncate | OpenMode::Append) if self.faults.read_only => {
                Err(io::ErrorKind::ReadOnlyFilesystem.into())
            }
            (Some(Entry::File(inode)), OpenMode::Truncate) => {
                let inode = Rc::clone(inode);
                let cut = inode.borrow_mut().truncate(0);
                self.shrink(cut);
                Ok(inode)
            }
            (None, OpenMode::Read) => Err(io::ErrorKind::NotFound.into()),
            (None, OpenMode::Append | OpenMode::Truncate) => {
                let inode = Rc::new(RefCell::new(self.new_inode()));
                self.set_name(path, Some(Entry::File(Rc::clone(&inode))));
                Ok(inode)
            }
        }
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.check_parent(to)?;
        let node = self.name_table.get(from).cloned().ok_or(io::ErrorKind::NotFound)?;
        if let Some(Entry::File(replaced)) = self.name_table.get(to) {
            let replaced = replaced.borrow().data.len();
            self.shrink(replaced);
        }
        self.set_name(to, Some(node));
        self.set_name(from, None);
        Ok(())
    }

    pub(crate) fn remove(&mut self, path: &str) -> io::Result<()> {
        match self.name_table.get(path) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some(Entry::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            Some(Entry::File(inode)) => {
                let len = inode.borrow().data.len();
                self.shrink(len);
                self.set_name(path, None);
                Ok(())
            }
        }
    }

    pub(crate) fn create_dir(&mut self, path: &str) -> io::Result<()> {
        self.check_parent(path)?;
        match self.name_table.get(path) {
            Some(Entry::Directory) => Ok(()),
            Some(Entry::File(_)) => Err(io::ErrorKind::AlreadyExists.into()),
            None => {
                self.set_name(path, Some(Entry::Directory));
                Ok(())
            }
        }
    }

    pub(crate) fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.check_directory(path)?;
        let inside = self.name_table.keys().filter(|name| parent(name) == path);
        Ok(inside.map(|name| name[path.len()..].trim_start_matches('/').to_owned()).collect())
    }

    pub(crate) fn identify(&self, path: &str) -> io::Result<FileIdentity> {
        match self.name_table.get(path) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some(Entry::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            Some(Entry::File(inode)) => {
                let inode = inode.borrow();
                Ok(FileIdentity {
                    inode: inode.number,
                    created: 0,
                    modified: inode.changes,
                    len: inode.len(),
                    owner: 0,
                })
            }
        }
    }

    pub(crate) fn sync_dir(&mut self, path: &str) -> io::Result<()> {
        self.check_directory(path)?;
        if self.faults.lies_about_dir_sync() {
            return Ok(());
        }
        let (synced, left) = std::mem::take(&mut self.pending_changes)
            .into_iter()
            .partition(|change: &NameChange| change.directory == path);
        self.pending_changes = left;
        for change in synced {
            apply(&mut self.durable_names, change);
        }
        Ok(())
    }

    /// Discards what was not durable; returns a description of each loss.
    pub(crate) fn lose_power(&mut self) -> Vec<String> {
        // A journaling file system may have made some changes of names durable without a sync; it keeps their order.
        let kept = match self.faults.torn_tail {
            TornTail::Lost => 0,
            TornTail::Any | TornTail::Prefix | TornTail::Garbage | TornTail::Holes => {
                below(&mut self.rng, self.pending_changes.len() as u64 + 1) as usize
            }
        };
        for change in self.pending_changes.drain(..kept) {
            apply(&mut self.durable_names, change);
        }
        let mut losses: Vec<String> =
            self.pending_changes.drain(..).map(|change| format!("the name {}", change.name)).collect();
        self.name_table = self.durable_names.clone();
        self.bytes_used = 0;
        for (name, node) in &self.name_table {
            if let Entry::File(inode) = node {
                let mut inode = inode.borrow_mut();
                let before = inode.data.len();
                inode.lose_power(self.faults.torn_tail, &mut self.rng);
                self.bytes_used += inode.data.len() as u64;
                if before != inode.durable_len {
                    losses.push(format!("{name} from byte {} of {before}", inode.durable_len));
                }
                inode.sync();
            }
        }
        losses
    }

    /// Creates a file whose content and name are durable.
    pub(crate) fn install_file(&mut self, path: &str, content: &[u8]) {
        let inode = Inode { data: content.to_vec(), durable_len: content.len(), ..self.new_inode() };
        let node = Entry::File(Rc::new(RefCell::new(inode)));
        self.grow(content.len());
        self.name_table.insert(normalise(path), node.clone());
        self.durable_names.insert(normalise(path), node);
    }

    pub(crate) fn renumber_inode(&mut self, path: &str, number: u64) {
        if let Some(Entry::File(inode)) = self.name_table.get(path) {
            inode.borrow_mut().number = number;
        }
    }

    pub(crate) fn remove_tree(&mut self, path: &str) {
        let root = normalise(path);
        let is_kept = |name: &str| {
            name.strip_prefix(&root).is_none_or(|rest| !rest.is_empty() && !rest.starts_with('/'))
        };
        let removed = self.name_table.keys().filter(|name| !is_kept(name));
        let freed: usize = removed.filter_map(|name| self.read_file(name)).map(|data| data.len()).sum();
        self.bytes_used = self.bytes_used.saturating_sub(freed as u64);
        self.name_table.retain(|name, _| is_kept(name));
        self.durable_names.retain(|name, _| is_kept(name));
        self.pending_changes.retain(|change| is_kept(&change.name));
    }

    pub(crate) fn paths(&self) -> Vec<String> {
        self.name_table.keys().cloned().collect()
    }

    pub(crate) fn read_file(&self, path: &str) -> Option<Vec<u8>> {
        let Entry::File(inode) = self.name_table.get(&normalise(path))? else { return None };
        Some(inode.borrow().data.clone())
    }

    /// Inverts one bit of a stored file.
    pub(crate) fn flip_bit(&mut self, path: &str, offset: u64) -> io::Result<()> {
        let Some(Entry::File(inode)) = self.name_table.get(&normalise(path)) else {
            return Err(io::ErrorKind::NotFound.into());
        };
        let mut inode = inode.borrow_mut();
        let at = usize::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput)?;
        *inode.data.get_mut(at).ok_or(io::ErrorKind::InvalidInput)? ^= 1;
        Ok(())
    }

    fn new_inode(&mut self) -> Inode {
        self.last_inode += 1;
        Inode { number: self.last_inode, ..Inode::default() }
    }

    fn set_name(&mut self, path: &str, becomes: Option<Entry>) {
        let change = |becomes| NameChange {
            directory: parent(path).to_owned(),
            name: path.to_owned(),
            entry: becomes,
        };
        apply(&mut self.name_table, change(becomes.clone()));
        self.pending_changes.push(change(becomes));
    }

    fn check_parent(&self, path: &str) -> io::Result<()> {
        self.check_directory(parent(path))
    }

    fn check_directory(&self, path: &str) -> io::Result<()> {
        match self.name_table.get(path) {
            Some(Entry::Directory) => Ok(()),
            Some(Entry::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
            None if path.is_empty() => Ok(()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

impl Inode {
    pub(crate) fn len(&self) -> u64 {
        self.data.len() as u64
    }

    pub(crate) fn read(&self, offset: u64, len: usize) -> Bytes {
        let from = usize::try_from(offset).unwrap_or(usize::MAX).min(self.data.len());
        Bytes::copy_from_slice(&self.data[from..from.saturating_add(len).min(self.data.len())])
    }

    pub(crate) fn append(&mut self, data: &[u8]) {
        self.changes += 1;
        self.data.extend_from_slice(data);
    }

    /// Truncates the file; returns the number of removed bytes. A length beyond the end has no effect.
    pub(crate) fn truncate(&mut self, len: u64) -> usize {
        let len = usize::try_from(len).unwrap_or(usize::MAX).min(self.data.len());
        let cut = self.data.len() - len;
        self.changes += 1;
        if len < self.durable_len {
            let mut tail = self.data[len..self.durable_len].to_vec();
            for lost in self.lost_ranges.iter().filter(|lost| lost.end > len) {
                // The truncated tail may contain a part of a lost range.
                let end = lost.end.min(self.durable_len) - len;
                tail[lost.start.saturating_sub(len).min(end)..end].fill(0);
            }
            tail.append(&mut self.truncated_tail);
            (self.truncated_tail, self.durable_len) = (tail, len);
        }
        self.data.truncate(len);
        self.lost_ranges.retain_mut(|lost| {
            lost.end = lost.end.min(len);
            lost.start < lost.end
        });
        cut
    }

    pub(crate) fn sync(&mut self) {
        self.durable_len = self.data.len();
        self.truncated_tail.clear();
    }

    /// The unsynced bytes stay readable, but no later sync writes them.
    pub(crate) fn fail_sync(&mut self) {
        // An earlier failed sync, without a successful one since, covered the beginning of the same bytes.
        self.lost_ranges.retain(|lost| lost.end <= self.durable_len);
        if self.durable_len < self.data.len() {
            self.lost_ranges.push(self.durable_len..self.data.len());
        }
    }

    /// Lets reads show the zeros that failed syncs have left behind `offset`. Returns whether there are any.
    pub(crate) fn reveal_lost_ranges(&mut self, offset: u64) -> bool {
        let mut has_any = false;
        for lost in self.lost_ranges.iter().filter(|lost| lost.end as u64 > offset) {
            self.data[lost.clone()].fill(0);
            has_any = true;
        }
        has_any
    }

    /// Applies a power loss. Afterwards `durable_len` is the first byte that it affected.
    fn lose_power(&mut self, torn: TornTail, rng: &mut ChaCha8Rng) {
        let mut lost = std::mem::take(&mut self.lost_ranges);
        if !self.truncated_tail.is_empty() && rng.next_u32().is_multiple_of(2) {
            // The truncation was not durable: the old tail returns, and what was written since is gone.
            lost.retain(|lost| lost.end <= self.durable_len);
            self.data.truncate(self.durable_len);
            self.data.append(&mut self.truncated_tail);
        } else {
            // A lost range at the end of the durable data is the same as an unsynced tail.
            while let Some(last) = lost.pop_if(|last| last.end >= self.durable_len) {
                self.durable_len = self.durable_len.min(last.start);
            }
            self.tear_unsynced(torn, rng);
        }
        for hole in lost {
            self.durable_len = self.durable_len.min(hole.start);
            self.data[hole].fill(0);
        }
    }

    /// Leaves a random part of the unsynced bytes.
    fn tear_unsynced(&mut self, torn: TornTail, rng: &mut ChaCha8Rng) {
        let unsynced = self.data.len() - self.durable_len;
        let torn = match (torn, rng.next_u32() % 4) {
            (TornTail::Any, 0) => TornTail::Lost,
            (TornTail::Any, 1) => TornTail::Prefix,
            (TornTail::Any, 2) => TornTail::Garbage,
            (TornTail::Any, _) => TornTail::Holes,
            (chosen, _) => chosen,
        };
        // Blocks that were allocated but never written hold zeros or old data.
        let zeros = rng.next_u32().is_multiple_of(2);
        let unwritten = |rng: &mut ChaCha8Rng| if zeros { 0 } else { rng.next_u32() as u8 };
        let kept = match torn {
            TornTail::Lost | TornTail::Any => 0,
            TornTail::Prefix | TornTail::Garbage | TornTail::Holes => {
                below(rng, unsynced as u64 + 1) as usize
            }
        };
        let (synced, end) = (self.durable_len, self.data.len());
        self.durable_len += kept;
        match torn {
            TornTail::Garbage => self.data[synced + kept..].fill_with(|| unwritten(rng)),
            TornTail::Holes => {
                self.durable_len = end;
                let mut start = synced;
                while start < end {
                    let block_end = (start / BLOCK_BYTES + 1) * BLOCK_BYTES;
                    if rng.next_u32().is_multiple_of(2) {
                        self.durable_len = self.durable_len.min(start);
                        self.data[start..block_end.min(end)].fill_with(|| unwritten(rng));
                    }
                    start = block_end;
                }
            }
            TornTail::Lost | TornTail::Prefix | TornTail::Any => self.data.truncate(self.durable_len),
        }
    }
}

/// Normalises a path: no `./`, no double or trailing slashes. The working directory is the empty path.
pub(crate) fn normalise(path: &str) -> String {
    let mut name = String::with_capacity(path.len());
    if path.starts_with('/') {
        name.push('/');
    }
    for part in path.split('/').filter(|part| !part.is_empty() && *part != ".") {
        if !name.is_empty() && !name.ends_with('/') {
            name.push('/');
        }
        name.push_str(part);
    }
    name
}

fn parent(path: &str) -> &str {
    match path.rfind('/') {
        Some(slash) => &path[..slash],
        None => "",
    }
}

fn apply(names: &mut NameTable, change: NameChange) {
    match change.entry {
        Some(node) => names.insert(change.name, node),
        None => names.remove(&change.name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(torn_tail: TornTail) -> DiskState {
        let mut disk = DiskState::empty(1, 0);
        disk.faults.torn_tail = torn_tail;
        disk
    }

    fn content(disk: &mut DiskState, path: &str) -> Option<Vec<u8>> {
        let inode = disk.open(path, OpenMode::Read).ok()?;
        let bytes = inode.borrow().read(0, usize::MAX);
        Some(bytes.to_vec())
    }

    /// Writes and syncs a file, but not its directory.
    fn write_synced(disk: &mut DiskState, path: &str, data: &[u8]) {
        let inode = disk.open(path, OpenMode::Truncate).unwrap();
        inode.borrow_mut().append(data);
        disk.grow(data.len());
        inode.borrow_mut().sync();
    }

    #[test]
    fn bytes_and_names_become_durable_separately() {
        let mut disk = disk(TornTail::Lost);
        write_synced(&mut disk, "named", b"1");
        disk.sync_dir("").unwrap();
        write_synced(&mut disk, "nameless", b"2");
        disk.open("named", OpenMode::Append).unwrap().borrow_mut().append(b"3");
        assert_eq!(content(&mut disk, "named").unwrap(), b"13");
        let losses = disk.lose_power();
        assert_eq!(content(&mut disk, "named").unwrap(), b"1");
        assert_eq!(content(&mut disk, "nameless"), None);
        assert_eq!(losses, ["the name nameless", "named from byte 1 of 2"]);
    }

    #[test]
    fn an_unsynced_rename_has_not_happened() {
        let mut disk = disk(TornTail::Lost);
        write_synced(&mut disk, "dump.rdb", b"old");
        write_synced(&mut disk, "temp.rdb", b"young");
        disk.sync_dir("").unwrap();
        disk.rename("temp.rdb", "dump.rdb").unwrap();
        assert_eq!(disk.list("").unwrap(), ["dump.rdb"]);
        assert_eq!(disk.bytes_used(), 5);
        disk.lose_power();
        assert_eq!(content(&mut disk, "dump.rdb").unwrap(), b"old");
        assert_eq!(content(&mut disk, "temp.rdb").unwrap(), b"young");
        disk.rename("temp.rdb", "dump.rdb").unwrap();
        disk.sync_dir("").unwrap();
        disk.lose_power();
        assert_eq!(content(&mut disk, "dump.rdb").unwrap(), b"young");
        assert_eq!(disk.list("").unwrap(), ["dump.rdb"]);
    }

    #[test]
    fn a_torn_tail_keeps_what_was_synced() {
        let mut lengths = std::collections::BTreeSet::new();
        let mut disk = disk(TornTail::Any);
        write_synced(&mut disk, "log", b"durable ");
        disk.sync_dir("").unwrap();
        for _ in 0..64 {
            disk.open("log", OpenMode::Append).unwrap().borrow_mut().append(b"not yet");
            disk.lose_power();
            let found = content(&mut disk, "log").unwrap();
            assert!(found.starts_with(b"durable "));
            lengths.insert(found.len());
            let inode = disk.open("log", OpenMode::Append).unwrap();
            inode.borrow_mut().truncate(8);
            inode.borrow_mut().sync();
        }
        assert!(lengths.len() > 3 && lengths.contains(&8) && lengths.contains(&15), "{lengths:?}");
    }

    #[test]
    fn an_unsynced_truncation_may_be_undone() {
        let mut found = std::collections::BTreeSet::new();
        for seed in 0..16 {
            let mut disk = DiskState::empty(seed, 0);
            write_synced(&mut disk, "log", b"abcdef");
            disk.sync_dir("").unwrap();
            disk.open("log", OpenMode::Append).unwrap().borrow_mut().truncate(2);
            disk.lose_power();
            found.insert(content(&mut disk, "log").unwrap());
        }
        assert_eq!(found.into_iter().collect::<Vec<_>>(), [b"ab".to_vec(), b"abcdef".to_vec()]);
    }

    /// Appends, then syncs with success or failure.
    fn write(disk: &mut DiskState, path: &str, data: &[u8], reaches_the_disk: bool) {
        let inode = disk.open(path, OpenMode::Append).unwrap();
        inode.borrow_mut().append(data);
        disk.grow(data.len());
        match reaches_the_disk {
            true => inode.borrow_mut().sync(),
            false => inode.borrow_mut().fail_sync(),
        }
    }

    #[test]
    fn no_later_sync_writes_the_data_of_a_failed_one() {
        let mut disk = disk(TornTail::Lost);
        write_synced(&mut disk, "log", b"one ");
        disk.sync_dir("").unwrap();
        write(&mut disk, "log", b"two ", false);
        write(&mut disk, "log", b"three ", false);
        write(&mut disk, "log", b"", true);
        assert_eq!(content(&mut disk, "log").unwrap(), b"one two three ");
        let mut followed = disk.open("log", OpenMode::Read).unwrap().borrow().clone();
        assert_eq!(disk.lose_power(), ["log from byte 4 of 14"]);
        assert_eq!(content(&mut disk, "log").unwrap(), b"one ", "nothing durable followed");

        followed.append(b"four");
        followed.sync();
        followed.append(b" five");
        followed.lose_power(TornTail::Lost, &mut disk.rng);
        assert_eq!(followed.data, b"one \0\0\0\0\0\0\0\0\0\0four");
        assert_eq!(followed.durable_len, 4, "the first byte that was touched");
    }

    #[test]
    fn data_rewritten_after_a_failed_sync_is_synced() {
        let mut disk = disk(TornTail::Lost);
        write_synced(&mut disk, "log", b"one ");
        disk.sync_dir("").unwrap();
        write(&mut disk, "log", b"two three ", false);
        let cut = disk.open("log", OpenMode::Append).unwrap().borrow_mut().truncate(8);
        disk.shrink(cut);
        write(&mut disk, "log", b"four ", true);
        let cut = disk.open("log", OpenMode::Append).unwrap().borrow_mut().truncate(4);
        disk.shrink(cut);
        write(&mut disk, "log", b"2 3", true);
        disk.lose_power();
        assert_eq!(content(&mut disk, "log").unwrap(), b"one 2 3");
    }

    /// The truncation may be durable or not. In both cases the bytes that the disk never wrote are missing.
    #[test]
    fn an_undone_truncation_restores_the_durable_data() {
        let mut found = std::collections::BTreeSet::new();
        for seed in 0..16 {
            let mut disk = DiskState::empty(seed, 0);
            disk.faults.torn_tail = TornTail::Lost;
            write_synced(&mut disk, "log", b"ab");
            disk.sync_dir("").unwrap();
            write(&mut disk, "log", b"cd", false);
            write(&mut disk, "log", b"ef", true);
            disk.open("log", OpenMode::Append).unwrap().borrow_mut().truncate(3);
            disk.lose_power();
            found.insert(content(&mut disk, "log").unwrap());
        }
        assert_eq!(found.into_iter().collect::<Vec<_>>(), [b"ab".to_vec(), b"ab\0\0ef".to_vec()]);
    }

    #[test]
    fn each_directory_has_its_own_names() {
        let mut disk = disk(TornTail::Lost);
        assert!(disk.open("aof/base", OpenMode::Append).is_err());
        disk.create_dir("aof").unwrap();
        write_synced(&mut disk, "aof/base", b"x");
        disk.sync_dir("aof").unwrap();
        assert_eq!(disk.list("aof").unwrap(), ["base"]);
        assert_eq!(disk.list("").unwrap(), ["aof"]);
        assert_eq!(normalise("./aof//base"), "aof/base");
        assert_eq!(normalise("."), "");
    }
}
