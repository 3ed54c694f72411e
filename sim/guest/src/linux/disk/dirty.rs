//! A file whose data differs from what the disk has.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rustix::fs::OFlags;
use squall_sim::random::below;

use super::Change;
use crate::linux::paths::{Inode, path_of, reopen};

const PAGE_BYTES: u64 = 4096;

/// Pages by their offsets. The last one of a file is shorter.
pub(super) type Pages = BTreeMap<u64, Vec<u8>>;

pub(super) struct DirtyFile {
    /// Open for reading only, or the guest could not execute it.
    file: Rc<File>,
    /// Counts in the order in which files have become dirty.
    pub(super) number: u64,
    pub(super) since: u64,
    /// The end of its writable shared mappings.
    pub(super) mapped: u64,
    durable_len: u64,
    /// What the disk has of the pages that may have changed.
    durable: Pages,
}

fn page_of(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES
}

impl DirtyFile {
    pub(super) fn open(inode: &Inode, number: u64, since: u64) -> Option<DirtyFile> {
        let file = Rc::new(reopen(&inode.file, OFlags::RDONLY).ok()?);
        Some(DirtyFile { file, number, since, mapped: 0, durable_len: inode.size(), durable: Pages::new() })
    }

    /// The memory that it holds. A file that has been removed keeps its space while it is open.
    pub(super) fn bytes(&self) -> u64 {
        let removed = self.file.metadata().ok().filter(|file| file.nlink() == 0);
        self.durable.len() as u64 * PAGE_BYTES + removed.map_or(0, |file| file.len())
    }

    fn read(&self, offset: u64, len: usize) -> Vec<u8> {
        let mut page = vec![0; len];
        let read = self.file.read_at(&mut page, offset).unwrap_or(0);
        page.truncate(read);
        page
    }

    /// Keeps the durable content of these bytes. Returns the memory that this has taken.
    pub(super) fn save(&mut self, range: Range<u64>) -> u64 {
        let (before, end) = (self.durable.len(), range.end.min(self.durable_len));
        if range.start < end {
            for offset in (page_of(range.start)..end).step_by(PAGE_BYTES as usize) {
                if !self.durable.contains_key(&offset) {
                    let page = self.read(offset, PAGE_BYTES.min(self.durable_len - offset) as usize);
                    self.durable.insert(offset, page);
                }
            }
        }
        (self.durable.len() - before) as u64 * PAGE_BYTES
    }

    pub(super) fn sync(&mut self, range: Range<u64>) {
        let (len, start) = (self.file.metadata().map_or(0, |file| file.len()), page_of(range.start));
        self.durable_len = self.durable_len.max(range.end).min(len);
        self.durable.extract_if(start..range.end, |_, _| true).for_each(drop);
        self.save(start..range.end.min(self.mapped));
    }

    /// The entry of the journal for a truncation. Within an unsynced tail there is none.
    pub(super) fn resized(&mut self, before: u64, len: u64) -> Option<Change> {
        if before > self.durable_len && len >= self.durable_len {
            return None;
        }
        let mut tail = self.durable.split_off(&len);
        if let Some(page) = self.durable.get_mut(&page_of(len)) {
            tail.insert(len, page.split_off(page.len().min((len % PAGE_BYTES) as usize)));
        }
        let old_len = std::mem::replace(&mut self.durable_len, len);
        self.save(old_len..self.mapped);
        Some(Change::Resized { file: Rc::clone(&self.file), old_len, tail })
    }

    /// Leaves none, all or some of the changed pages, and none, all or the beginning of what was appended.
    pub(super) fn lose_power(&self, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
        let is_torn = match below(rng, 4) {
            0 => return Ok(None),
            fate => fate == 1,
        };
        let (writer, len) = (reopen(&*self.file, OFlags::WRONLY)?, self.file.metadata()?.len());
        let synced = self.durable_len.min(len);
        let kept = if is_torn { page_of(synced + below(rng, len - synced)).max(synced) } else { synced };
        let mut lost = len - kept;
        if lost > 0 {
            writer.set_len(kept)?;
        }
        for (&offset, page) in self.durable.range(..kept) {
            if (!is_torn || below(rng, 2) == 0) && self.read(offset, page.len()) != *page {
                writer.write_all_at(page, offset)?;
                lost += page.len() as u64;
            }
        }
        let has_name = writer.metadata()?.nlink() > 0;
        Ok((lost > 0 && has_name).then(|| format!("{lost} unsynced bytes of {}", path_of(&writer).display())))
    }
}
