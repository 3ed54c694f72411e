//! The rewind of a replica whose history has parted from this server's:
//!
//! 1. P takes writes that R never gets, and fails.
//! 2. R is promoted, and takes other writes.
//! 3. P returns as a replica of R. It cannot continue, but its dataset is mostly right.
//!
//! P names the keys that it has changed since the last common position. R finds the keys that it has changed
//! itself by reading its backlog from there, and sends the current state of both sets. All other keys are
//! equal already.
//!
//! ```text
//! replica                                            primary
//! PSYNC <its id> <its offset + 1>                 ->
//!                                                 <- +DIVERGED <id>:<end> ...   (the ids of its history)
//! PSYNC <last common id> <offset + 1> REWIND keys ->
//!                                                 <- +REWIND <id> <offset>
//!                                                    $<length>, and commands that set the keys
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

    /// Whether to offer a rewind to a replica at `wanted`. A replica whose position *is* in this history has
    /// only fallen behind the backlog, and a rewind would need the same missing bytes.
    pub(super) fn may_rewind(&self, key: ReplicaKey, wanted: Position) -> bool {
        let replica = &self.replicas[&key];
        let can_rewind = replica.capabilities.rewind && !replica.dataset_options.rdb_only;
        can_rewind && self.backlog.is_some() && !self.history_contains(wanted)
    }

    /// The reply that shows where this history differs.
    pub(super) fn divergence(&self) -> String {
        let ids = self.ids().into_iter().map(|end| format!(" {end}"));
        format!("DIVERGED{}", ids.collect::<String>())
    }

    /// Whether a rewind to `from` is possible. The backlog has to reach back to it, because only the stream
    /// tells which keys have changed here since.
    pub(super) fn can_rewind_to(&self, from: Position) -> bool {
        self.history_contains(from)
            && self.backlog.as_ref().is_some_and(|backlog| backlog.contains(from.offset))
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

    /// Reports that the server has searched the stream up to `read` for changed keys, so the backlog need not
    /// keep that part for this replica.
    pub fn rewind_read(&mut self, key: ReplicaKey, read: ReplOffset) {
        let replica = self.replicas.get_mut(&key).expect("it waits for the keys");
        replica.phase = Phase::Rewinding { read };
        self.trim_backlog();
    }

    /// Sends `changes`, the commands that set the differing keys to their state at the current offset. The
    /// stream follows from that offset.
    pub fn finish_rewind(&mut self, key: ReplicaKey, changes: Bytes, now: Mono) {
        let Position { id, offset } = self.history.position();
        let replica = self.replicas.get_mut(&key).expect("it waits for the keys");
        replica.phase = Phase::Online { sent: offset };
        replica.last_heard = now;
        replica.acked_at = now;
        self.counts.partial_accepted += 1;
        let mut bytes = BytesMut::from(format!("+REWIND {id} {offset}\r\n${}\r\n", changes.len()).as_bytes());
        bytes.extend_from_slice(&changes);
        self.send(key, bytes);
    }

    /// Falls back to a full synchronisation, because the differing keys cannot be told or are too many.
    pub fn give_up_rewind(&mut self, key: ReplicaKey, reason: &str, now: Mono) {
        self.now = now;
        self.log(
            LogLevel::Notice,
            format!("replica {} gets the whole dataset: {reason}", self.replicas[&key].address),
        );
        // A rewind needs a backlog, so there is one, and the history keeps its id.
        let id = self.history.id;
        self.wait_for_snapshot(key, SyncRequest::Psync(None), id, now);
    }
}
