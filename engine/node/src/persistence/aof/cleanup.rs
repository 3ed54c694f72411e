//! Removes the files that a rewrite has replaced. The manifest lists them as history until they are gone, so
//! that the next process can finish the removal after a crash.
//!
//! The newest increments may stay (`aof-history-max-size`), so that the next backup finds the log without a
//! gap. A continuous backup needs no such setting: the increments stay until it has shipped them.

use std::collections::{BTreeMap, BTreeSet};

use squall_commands::Engine;
use squall_commands::config::Config;

use super::manifest::Manifest;
use super::{AppendLog, FileNames};
use crate::atomic_file::AtomicWrite;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects};

/// A continuous backup with a longer lag has probably ended, so nothing is kept for it.
const FOLLOWER_LAG_SECONDS_MAX: u64 = 3_600;
/// The increments of earlier rewrites may wait for a continuous backup up to the size of the base, or up to
/// this size if the base is smaller.
const FOLLOWER_BACKLOG_BYTES_MIN: u64 = 64 << 20;

/// A start tries to remove bases with at most this many numbers.
const UNPUBLISHED_BASES_MAX: u64 = 1_000;

/// What the log knows of the process that ships it (`--backup --follow`).
#[derive(Default)]
pub(super) struct Follower {
    is_running: bool,
    /// Replaced increments stay until the follower has shipped this second.
    awaited_second: Option<u64>,
}

impl Follower {
    /// Returns the bytes of history that a rewrite keeps for the follower, and notes that they wait for it.
    /// The size is limited so that an outage of the backup's store cannot fill the server's disk.
    pub fn hold(&mut self, replaced: &IncrementSizes, base_bytes: u64, unix_seconds: u64) -> u64 {
        if !self.is_running {
            return 0;
        }
        self.awaited_second = Some(unix_seconds);
        replaced.0.values().sum::<u64>() + base_bytes.max(FOLLOWER_BACKLOG_BYTES_MIN)
    }
}

/// Removes the files of the history, then drops them from the manifest.
pub(super) struct Cleanup {
    removals: BTreeSet<DiskTicket>,
    /// The write of the manifest that no longer lists the removed files.
    forgetting: Option<AtomicWrite>,
}

/// Sizes of the current increments, by file name.
#[derive(Default)]
pub(super) struct IncrementSizes(BTreeMap<String, u64>);

impl IncrementSizes {
    pub fn note(&mut self, (path, bytes): (&str, u64)) {
        let name = path.rsplit('/').next().unwrap_or(path);
        self.0.insert(name.to_owned(), bytes);
    }
}

impl Manifest {
    /// Decides which replaced increments stay: the newest ones, up to this size in all.
    pub(super) fn keep_history(&mut self, sizes: &IncrementSizes, bytes_max: u64) {
        let mut left = Some(bytes_max);
        for file in self.history.iter_mut().rev() {
            // A base has no size here, and never stays.
            let Some(bytes) = file.kept_bytes.or_else(|| sizes.0.get(&file.name).copied()) else { continue };
            // Once an increment does not fit, no older one stays either, or the kept log would have a gap.
            left = left.and_then(|left| left.checked_sub(bytes));
            file.kept_bytes = left.map(|_| bytes);
        }
    }
}

impl AppendLog {
    pub fn note_increments<'a>(&mut self, sizes: impl Iterator<Item = (&'a str, u64)>) {
        for size in sizes {
            self.increment_sizes.note(size);
        }
    }

    /// Each increment after the first stands for a rewrite that has not ended. Its base may be complete, and would take the
    /// room of the next one. The loaded files have all its data, and later bases will get these names in any case.
    pub(super) fn note_unpublished_bases(&mut self) {
        let mut names = self.names.clone();
        let unfinished = self.manifest.increments.len().saturating_sub(1) as u64;
        // A process skips the numbers of replaced increments, so a base may have caught up with those.
        let skipped = if unfinished == 0 { 0 } else { names.last_increment.saturating_sub(names.last_base) };
        for _ in 0..(unfinished + skipped).min(UNPUBLISHED_BASES_MAX) {
            let bases = [names.clone().next_base(true), names.next_base(false)];
            self.unpublished_bases.extend(bases.iter().map(|base| names.path_of(base)));
        }
    }

    /// Lets the increments that the previous process has kept wait for a continuous backup, which may not have
    /// shipped them yet. If there is none, `release_shipped` applies `aof-history-max-size` at once.
    pub fn hold_kept_increments(&mut self, unix_seconds: u64) {
        if self.manifest.history.iter().any(|file| file.kept_bytes.is_some()) {
            self.follower.awaited_second = Some(unix_seconds);
        }
    }

    /// Gives up the increments that were kept for a continuous backup, once it has shipped them or has ended.
    /// It has shipped all that was written before the second `followed_until`.
    #[inline]
    pub fn release_shipped(&mut self, followed_until: Option<u64>, engine: &Engine, effects: &mut Effects) {
        let now = || engine.data.now.unix_seconds();
        self.follower.is_running =
            followed_until.is_some_and(|until| now().saturating_sub(until) <= FOLLOWER_LAG_SECONDS_MAX);
        let Some(awaited_second) = self.follower.awaited_second else { return };
        if self.is_busy() {
            // Only a round that begins after the rewrite is sure to find the old increments complete. And
            // the manifest must not change while it is being written.
            self.follower.awaited_second = Some(now());
        } else if !self.follower.is_running || followed_until > Some(awaited_second) {
            self.follower.awaited_second = None;
            self.manifest.keep_history(&IncrementSizes::default(), engine.config.aof_history_bytes_max);
            self.has_leftovers = true;
            // In a later turn, a rewrite might have begun to write the manifest.
            self.clean_up(&engine.config, effects);
        }
    }

    /// Gives up all increments that are kept for backups, because the log needs their room. Returns false if there are none.
    pub fn give_up_history(&mut self, config: &Config, effects: &mut Effects) -> bool {
        let has_kept = self.manifest.history.iter().any(|file| file.kept_bytes.is_some());
        if !has_kept || self.is_busy() || config.aof_disable_auto_gc {
            return false;
        }
        effects.warning("The increments that were kept for backups are removed, because the disk is nearly full. The next backup may have a gap");
        self.manifest.history.iter_mut().for_each(|file| file.kept_bytes = None);
        self.has_leftovers = true;
        self.clean_up(config, effects);
        true
    }

    /// Removes the files that are history and do not stay, if there are new ones. With `aof-disable-auto-gc`
    /// another program does that.
    pub fn clean_up(&mut self, config: &Config, effects: &mut Effects) {
        // Only the first call may remove these, before a rewrite has used their names.
        let unpublished = std::mem::take(&mut self.unpublished_bases);
        if !self.has_leftovers || config.aof_disable_auto_gc || self.cleanup.is_some() {
            return;
        }
        self.has_leftovers = false;
        let increments = &self.manifest.increments;
        self.increment_sizes.0.retain(|name, _| increments.iter().any(|file| file.name == *name));
        let replaced = self.manifest.history.iter().filter(|file| file.kept_bytes.is_none());
        let paths: Vec<String> = replaced.map(|file| self.names.path_of(file)).chain(unpublished).collect();
        if paths.is_empty() {
            return;
        }
        let removals = paths
            .into_iter()
            .map(|path| effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, DiskOp::Remove { path }))
            .collect();
        self.cleanup = Some(Cleanup { removals, forgetting: None });
        self.expect_own_manifest();
    }
}

impl Cleanup {
    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.removals.contains(&ticket)
            || self.forgetting.as_ref().is_some_and(|replacement| replacement.owns(ticket))
    }

    /// Handles a finished disk operation, and returns whether the cleanup has ended. Errors are ignored,
    /// because a file that stays behind only takes up space.
    pub fn advance(
        &mut self,
        names: &FileNames,
        manifest: &mut Manifest,
        effects: &mut Effects,
        done: DiskDone,
    ) -> bool {
        if let Some(replacement) = &mut self.forgetting {
            let result = replacement.advance(effects, done);
            if let Some(Ok(())) = result {
                *manifest = manifest.without_history();
            }
            return result.is_some();
        }
        self.removals.remove(&done.ticket);
        if self.removals.is_empty() {
            self.forgetting =
                Some(names.replace_manifest(DiskOwner::AppendLog, &manifest.without_history(), effects));
        }
        false
    }
}
