//! Takes back a replica whose history has parted from this server's: an old primary that had taken writes which the
//! new one never got. It names the keys that it has changed since then, and gets those and the keys that have changed
//! here. Nothing else of the dataset is sent.
//!
//! ```text
//!   replica                                             primary
//!   PSYNC <its id> <its offset + 1>                 ->
//!                                                   <-  +DIVERGED <id>:<end> ...            the ids of this history
//!   PSYNC <last common id> <offset + 1> REWIND keys ->
//!                                                   <-  +REWIND <id> <offset>, $<length>, commands that set the keys
//! ```
//!
//! Redis and Valkey know none of this, and get the whole dataset.

use bytes::{Bytes, BytesMut};
use squall_base::LogLevel;
use squall_clock::Mono;

use super::attached_replica::Phase;
use super::{Primary, ReplicaKey, SyncRequest};
use crate::{Position, ReplOffset};

impl Primary {
    /// The replication ids of this history, with the offset at which each ends.
    pub fn ids(&self) -> Vec<Position> {
        let newest = [Some(self.history.position()), self.history.secondary];
        let mut ids: Vec<Position> = newest.into_iter().flatten().collect();
        let earlier = self.earlier.iter().filter(|earlier| ids.iter().all(|known| known.id != earlier.id));
        let earlier: Vec<Position> = earlier.copied().collect();
        ids.extend(earlier);
        ids
    }

    /// Whether a replica at `wanted` may have a part of this history that it can go back to.
    pub(super) fn may_rewind(&self, key: ReplicaKey, wanted: Position) -> bool {
        let replica = &self.replicas[&key];
        let can_rewind = replica.capabilities.rewind && !replica.dataset_options.rdb_only;
        can_rewind && self.backlog.is_some() && !self.knows(wanted)
    }

    /// The reply that shows where this history differs.
    pub(super) fn divergence(&self) -> String {
        let ids = self.ids().into_iter().map(|end| format!(" {end}"));
        format!("DIVERGED{}", ids.collect::<String>())
    }

    pub(super) fn can_rewind_to(&self, from: Position) -> bool {
        self.knows(from) && self.backlog.as_ref().is_some_and(|backlog| backlog.contains(from.offset))
    }

    pub(super) fn begin_rewind(&mut self, key: ReplicaKey, from: Position) {
        let replica = self.replicas.get_mut(&key).expect("it sent PSYNC");
        replica.phase = Phase::Rewinding { read: from.offset };
        let message =
            format!("replica {} goes back to {from}, and gets the keys that differ", replica.address);
        self.log(LogLevel::Notice, message);
    }

    /// Whether the replica has announced `capa rewind`, as only Squall does.
    pub fn can_rewind(&self, key: ReplicaKey) -> bool {
        self.replicas.get(&key).is_some_and(|replica| replica.capabilities.rewind)
    }

    /// Whether this replica waits for the keys that differ.
    pub fn is_rewinding(&self, key: ReplicaKey) -> bool {
        self.replicas.get(&key).is_some_and(|replica| matches!(replica.phase, Phase::Rewinding { .. }))
    }

    /// The stream before `read` has been read for the keys that differ.
    pub fn rewind_read(&mut self, key: ReplicaKey, read: ReplOffset) {
        let replica = self.replicas.get_mut(&key).expect("it waits for the keys");
        replica.phase = Phase::Rewinding { read };
        self.trim_backlog();
    }

    /// `changes` are the keys that differ, as they are now. The stream follows them.
    pub fn finish_rewind(&mut self, key: ReplicaKey, changes: Bytes, now: Mono) {
        let Position { id, offset } = self.history.position();
        let replica = self.replicas.get_mut(&key).expect("it waits for the keys");
        replica.phase = Phase::Online { sent: offset };
        replica.last_heard = now;
        replica.acknowledged_at = now;
        self.counts.partial_accepted += 1;
        let mut bytes = BytesMut::from(format!("+REWIND {id} {offset}\r\n${}\r\n", changes.len()).as_bytes());
        bytes.extend_from_slice(&changes);
        self.send(key, bytes);
    }

    /// The keys that differ cannot be told, or are too many: the replica gets the whole dataset.
    pub fn give_up_rewind(&mut self, key: ReplicaKey, reason: &str, now: Mono) {
        self.now = now;
        self.log(
            LogLevel::Notice,
            format!("replica {} gets the whole dataset: {reason}", self.replicas[&key].address),
        );
        let own = self.history.id;
        self.wait_for_snapshot(key, SyncRequest::Psync(None), own, now);
    }
}
