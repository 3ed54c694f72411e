//! The rules of a simulated bucket: its archive, its quota, and the times in which it refuses to change objects.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use squall_backup::{Listing, NameFilter, StorageFault};
use squall_clock::Mono;

/// The objects of a store, and the rules by which it answers a request that has arrived.
#[derive(Clone, Default)]
pub(super) struct Bucket {
    pub(super) objects: BTreeMap<String, Bytes>,
    /// The objects that are listed but cannot be read, each with the time at which it was archived.
    pub(super) archived: BTreeMap<String, Mono>,
    /// Until this time, no object can be replaced or removed.
    pub(super) write_once_until: Mono,
    /// Until this time, all objects together have at most `quota_bytes`.
    pub(super) quota_until: Mono,
    pub(super) quota_bytes: u64,
}

impl Bucket {
    pub(super) fn used_bytes(&self) -> u64 {
        self.objects.values().map(|content| content.len() as u64).sum()
    }

    /// None while there is no quota.
    pub(super) fn free_bytes(&self, now: Mono) -> Option<u64> {
        (now < self.quota_until).then(|| self.quota_bytes.saturating_sub(self.used_bytes()))
    }

    pub(super) fn put(&mut self, name: String, content: Bytes, now: Mono) -> io::Result<()> {
        if self.free_bytes(now).is_some_and(|free| content.len() as u64 > free) {
            return Err(StorageFault::Full.error("403 QuotaExceeded"));
        }
        // Replacing an object falls under the write-once rule, and takes the object out of the archive.
        self.remove(&name, now)?;
        self.objects.insert(name, content);
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &str, now: Mono) -> io::Result<()> {
        if now < self.write_once_until && self.objects.contains_key(name) {
            return Err(StorageFault::Forbidden.error("403 RetentionPolicyNotMet"));
        }
        self.objects.remove(name);
        self.archived.remove(name);
        Ok(())
    }

    pub(super) fn get(&self, name: &str, bytes_max: u64, now: Mono) -> io::Result<Bytes> {
        let content = self.objects.get(name).ok_or(io::ErrorKind::NotFound)?;
        if self.archived.get(name).is_some_and(|archived| *archived < now) {
            Err(StorageFault::Archived.error("403 InvalidObjectState"))
        } else if content.len() as u64 > bytes_max {
            Err(io::ErrorKind::InvalidData.into())
        } else {
            Ok(content.clone())
        }
    }

    pub(super) fn list(&self, folder: &str, is_wanted: NameFilter) -> Listing {
        let prefix = format!("{folder}/");
        let inside =
            self.objects.iter().filter_map(|(name, content)| Some((name.strip_prefix(&prefix)?, content)));
        inside
            .filter(|(name, _)| is_wanted(name))
            .map(|(name, content)| (name.to_owned(), content.len() as u64))
            .collect()
    }
}
