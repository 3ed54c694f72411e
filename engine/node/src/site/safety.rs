//! Which batches are safe, so that no failover or restart can take them from this site. In a group those are
//! the committed ones. Elsewhere they have to be synced to disk and acknowledged by all replicas.
//!
//! A site reports only safe batches to the others. Otherwise:
//!
//! 1. fra's primary applies a batch of nyc, and reports it at once.
//! 2. nyc now has the reports of all sites, and drops the batch's versions.
//! 3. fra fails over to a replica that lacks the batch, and takes new writes.
//! 4. Those writes are concurrent with the batch, and nyc no longer has the versions to merge them.

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};
use squall_site::VersionVector;

/// Beyond this many marks, a new one replaces the newest. The older ones stay, so that a slow disk or replica
/// still reaches some of them.
const MARKS_MAX: usize = 64;
/// A replica that has lost its link counts for this long, since it may be promoted.
const REPLICA_GRACE: Nanos = Nanos::from_secs(60);

/// A position in the append-only file, and a replication offset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reach {
    pub log: u64,
    pub offset: u64,
}

#[derive(Default)]
pub(crate) struct Safety {
    /// The version vectors that are not safe yet, oldest first, each with the point at which it will be.
    marks: VecDeque<(Reach, VersionVector)>,
}

/// For each replica's address, the offset that it has acknowledged and the time when it was last connected.
#[derive(Default)]
pub(crate) struct Replicas(BTreeMap<String, (u64, Mono)>);

impl Safety {
    /// Notes that `seen` will be safe when everything up to `reach` is. Returns false if the newest mark has
    /// the same batches.
    pub fn mark(&mut self, reach: Reach, seen: &VersionVector) -> bool {
        let is_new = self.marks.back().is_none_or(|(_, last)| last != seen);
        if is_new {
            self.marks.truncate(MARKS_MAX);
            self.marks.push_back((reach, seen.clone()));
        }
        is_new
    }

    /// Removes the marks up to `reach`, and returns the newest version vector that has become safe.
    pub fn reached(&mut self, reach: Reach) -> Option<VersionVector> {
        let count = self
            .marks
            .iter()
            .take_while(|(mark, _)| mark.log <= reach.log && mark.offset <= reach.offset)
            .count();
        self.marks.drain(..count).next_back().map(|(_, seen)| seen)
    }
}

impl Replicas {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The offset that all replicas have acknowledged, including those that have left recently. Without
    /// replicas it is `u64::MAX`, so that only the disk counts.
    pub fn acknowledged(&mut self, connected: impl Iterator<Item = (String, u64)>, now: Mono) -> u64 {
        self.0.extend(connected.map(|(address, offset)| (address, (offset, now))));
        self.0.retain(|_, (_, at)| now < *at + REPLICA_GRACE);
        self.0.values().map(|(offset, _)| *offset).min().unwrap_or(u64::MAX)
    }
}
