//! What a primary does at certain times: PINGs, newlines for waiting replicas, closing silent and slow
//! connections, and dropping a backlog that no replica has used for long.

use bytes::Bytes;
use squall_base::LogLevel;
use squall_clock::{Mono, Nanos, soonest};

use super::attached_replica::{AttachedReplica, Phase};
use super::{Primary, ReplicaKey};
use crate::{History, ReplId};

/// How often a replica that waits for a dataset gets a newline. Without any bytes it would give up after
/// `repl-timeout`, and never get a dataset that takes longer to prepare.
const NEWLINE_PERIOD: Nanos = Nanos::from_secs(1);

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

impl Primary {
    /// Runs the timers that are due. `fresh_id` becomes the id of the history if the backlog is dropped.
    pub fn timeout(&mut self, fresh_id: ReplId, now: Mono) {
        self.now = now;
        // PINGs let a replica tell an idle primary from a dead link.
        if self.sends_pings() && self.next_ping() <= now {
            self.last_ping = now;
            self.feed(Bytes::from_static(PING), 1, now);
        }
        if self.next_newline <= now {
            self.next_newline = now + NEWLINE_PERIOD;
            for key in self.keys_where(|primary, replica| primary.accepts_newlines(replica)) {
                self.send(key, Bytes::from_static(b"\n"));
            }
        }
        let silent = self
            .keys_where(|primary, replica| primary.silence_deadline(replica).is_some_and(|end| end <= now));
        for key in silent {
            self.detach(key, "it has been silent for longer than repl-timeout");
        }
        self.enforce_output_limits(now);
        // Without a backlog, writes no longer move the offset. The old id has to go with it, or one position
        // would stand for different datasets.
        if self.backlog_expires().is_some_and(|expires| expires <= now) {
            self.backlog = None;
            self.history = History { id: fresh_id, offset: self.history.offset, secondary: None };
            self.log(
                LogLevel::Notice,
                "the backlog was given up: no replica for longer than repl-backlog-ttl".to_owned(),
            );
        }
    }

    /// When to call `timeout` next. A dataset that is due already sets no time, because the server may not be
    /// able to begin it yet, and would wake up again and again.
    #[inline]
    pub fn poll_timeout(&self) -> Option<Mono> {
        // This is called after each batch of requests, mostly without replicas.
        if self.replicas.is_empty() { self.backlog_expires() } else { self.timeout_with_replicas() }
    }

    fn timeout_with_replicas(&self) -> Option<Mono> {
        let snapshot = self.snapshot_due().map(|(_, due)| due).filter(|due| *due > self.now);
        let ping = self.sends_pings().then_some(self.next_ping());
        self.replicas.values().fold(soonest([snapshot, ping, self.backlog_expires()]), |first, replica| {
            let newline = self.accepts_newlines(replica).then_some(self.next_newline);
            let silence = self.silence_deadline(replica);
            let soft_limit = self.soft_limit_deadline(replica);
            soonest([first, newline, silence, soft_limit, self.next_progress_check(replica)])
        })
    }

    /// Starts the timers that run only while replicas are attached.
    pub(super) fn start_timers(&mut self, now: Mono) {
        if !self.replicas.values().any(AttachedReplica::is_attached) {
            self.last_ping = now;
            self.next_newline = now + NEWLINE_PERIOD;
        }
    }

    /// Closes the connections of replicas that exceed `client-output-buffer-limit`. The backlog keeps all
    /// that a replica has yet to read, so one that reads nothing would fill this server's memory.
    pub(super) fn enforce_output_limits(&mut self, now: Mono) {
        let hard = self.effective_limit(self.options.output_limit.hard_bytes);
        let soft = match self.options.output_limit.soft_bytes {
            bytes @ 1.. if !self.options.raises_soft_limit => bytes,
            bytes => self.effective_limit(bytes),
        };
        self.throttle_bursts();
        for key in self.stalled_replicas(now) {
            self.detach(key, "it takes next to nothing, and clients' writes wait for it");
        }
        let end = self.history.offset;
        for replica in self.replicas.values_mut() {
            if replica.counted_output(end) > soft {
                replica.over_soft_limit_since.get_or_insert(now);
            } else {
                replica.over_soft_limit_since = None;
            }
        }
        let over_limit = self.keys_where(|primary, replica| {
            let hard = hard.saturating_add(primary.oversized_write_for(replica));
            let is_over = replica.counted_output(end) > hard
                || primary.soft_limit_deadline(replica).is_some_and(|ends| ends <= now);
            is_over && !primary.is_exempt_from_limits(replica)
        });
        for key in over_limit {
            let pending = self.stream_pending(key);
            self.detach(
                key,
                &format!("{pending} bytes wait for it, more than client-output-buffer-limit allows"),
            );
        }
    }

    /// The length of an oversized write that this replica still has to read. It does not count against the
    /// hard limit. Otherwise:
    ///
    /// 1. A client writes one value that is longer than the limit, and P disconnects R at once.
    /// 2. The backlog is trimmed, since nobody needs it any more.
    /// 3. R reconnects, and needs a full synchronisation because of that one value.
    pub(super) fn oversized_write_for(&self, replica: &AttachedReplica) -> u64 {
        let is_ahead =
            |(end, _): &(crate::ReplOffset, u64)| replica.needs_stream_from().is_some_and(|from| from < *end);
        self.oversized_write.filter(is_ahead).map_or(0, |(_, length)| length)
    }

    /// An output limit as it is applied. Zero means none. It is never below the backlog's size, or a replica
    /// could be allowed to continue from the backlog and be disconnected at once, again and again.
    pub(super) fn effective_limit(&self, bytes: u64) -> u64 {
        match bytes {
            0 => u64::MAX,
            bytes => bytes.max(self.options.backlog_bytes),
        }
    }

    /// When the replica will have been over the soft limit for too long.
    fn soft_limit_deadline(&self, replica: &AttachedReplica) -> Option<Mono> {
        if self.is_exempt_from_limits(replica) {
            return None;
        }
        replica.over_soft_limit_since.map(|since| since + self.options.output_limit.soft_duration)
    }

    /// When the replica will have been silent for too long. There is no deadline while it waits for this
    /// server, because it has nothing to say then, and preparing a dataset may take longer than
    /// `repl-timeout`.
    fn silence_deadline(&self, replica: &AttachedReplica) -> Option<Mono> {
        match replica.phase {
            Phase::Handshake | Phase::WaitingForSnapshot { .. } | Phase::Rewinding { .. } => None,
            Phase::SendingDataset { .. } if self.accepts_newlines(replica) => None,
            _ => Some(replica.last_heard + self.options.replica_timeout),
        }
    }

    fn next_ping(&self) -> Mono {
        self.last_ping + self.options.ping_period
    }

    /// Whether this server adds PINGs to the stream. A replica only passes its primary's on: a PING of its
    /// own would shift its offsets against the primary's.
    fn sends_pings(&self) -> bool {
        !self.following && !self.suppresses_pings && self.replicas.values().any(AttachedReplica::is_attached)
    }

    /// When the unused backlog is dropped. A replica never drops it: it needs its position to continue, and
    /// if it is promoted, the other replicas continue from its backlog.
    #[inline(always)]
    fn backlog_expires(&self) -> Option<Mono> {
        let unused = self.backlog.is_some()
            && !self.following
            && !self.replicas.values().any(AttachedReplica::is_attached);
        if unused && self.options.backlog_ttl > Nanos::ZERO {
            Some(self.without_replicas_since + self.options.backlog_ttl)
        } else {
            None
        }
    }

    pub(super) fn keys_where(
        &self,
        mut matches: impl FnMut(&Primary, &AttachedReplica) -> bool,
    ) -> Vec<ReplicaKey> {
        self.replicas.iter().filter(|(_, replica)| matches(self, replica)).map(|(key, _)| *key).collect()
    }
}
