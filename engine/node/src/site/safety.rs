//! What no failover or restart can take from this site. In a group that is what is committed. Elsewhere it is what is
//! synced, and what all replicas have acknowledged.

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};
use squall_site::VersionVector;

/// With more marks than this, the newest one moves.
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
    marks: VecDeque<(Reach, VersionVector)>,
}

/// By address: what a replica has acknowledged, and when it was there last.
#[derive(Default)]
pub(crate) struct Replicas(BTreeMap<String, (u64, Mono)>);

impl Safety {
    /// `seen` is safe when everything up to `reach` is. False if that is nothing new.
    pub fn mark(&mut self, reach: Reach, seen: &VersionVector) -> bool {
        let is_new = self.marks.back().is_none_or(|(_, last)| last != seen);
        if is_new {
            self.marks.truncate(MARKS_MAX);
            self.marks.push_back((reach, seen.clone()));
        }
        is_new
    }

    /// What has become safe.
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
    /// The offset that all replicas have, given those that are connected now.
    pub fn acknowledged(&mut self, connected: impl Iterator<Item = (String, u64)>, now: Mono) -> u64 {
        self.0.extend(connected.map(|(address, offset)| (address, (offset, now))));
        self.0.retain(|_, (_, at)| now < *at + REPLICA_GRACE);
        self.0.values().map(|(offset, _)| *offset).min().unwrap_or(u64::MAX)
    }
}
