//! Imitates the separate channel over which Redis 8 and Valkey send the stream during a full sync. Their replica buffers
//! that stream up to a limit of its own. Only what does not fit there waits at the primary, and counts against
//! `client-output-buffer-limit`.
//!
//! This server has one connection, on which the stream follows the dataset. So the replica announces the size of the buffer
//! that it would have, and the primary does not count that much of the stream. Both ways end a sync at the same load. In
//! either, the link has to carry the dataset and one buffer of the stream before the counted output stops growing.

use super::Primary;
use super::attached_replica::AttachedReplica;
use crate::ReplOffset;

/// The beginning of a value of `REPLCONF capa`. A number of bytes follows.
pub(crate) const STREAM_BUFFER_CAPABILITY: &str = "stream-buffer:";

/// The size that a capability announces, if it is that of the buffer.
pub(super) fn parse_stream_buffer(capability: &[u8]) -> Option<u64> {
    std::str::from_utf8(capability).ok()?.strip_prefix(STREAM_BUFFER_CAPABILITY)?.parse().ok()
}

impl Primary {
    /// How many bytes of the stream this server keeps only because its replicas lack the buffers that they imitate.
    #[inline]
    pub fn stream_in_imitated_buffers(&self) -> u64 {
        if !self.options.imitates_sync_channel {
            return 0;
        }
        let end = self.history.offset;
        let kept = self.replicas.values().map(|replica| replica.pending(end)).max().unwrap_or(0);
        let counted = self.replicas.values().map(|replica| replica.counted_output(end));
        kept.saturating_sub(counted.fold(self.options.backlog_bytes, u64::max))
    }
}

impl AttachedReplica {
    /// Notes that the replica would buffer the stream that follows a dataset of offset `start`.
    pub(super) fn open_sync_channel(&mut self, start: ReplOffset) {
        self.buffered_until = ReplOffset(start.0.saturating_add(self.capabilities.stream_buffer_bytes));
    }

    /// Notes that the replica was sent the whole stream. Its buffer only serves the full sync, so later output counts in full.
    pub(super) fn close_sync_channel(&mut self) {
        self.buffered_until = ReplOffset(0);
    }

    /// How many bytes count against the output limits, if the stream ends at `end`.
    pub(super) fn counted_output(&self, end: ReplOffset) -> u64 {
        self.pending(end).min(end.0.saturating_sub(self.buffered_until.0))
    }
}
