//! Slows clients' writes down until a synchronising replica has caught up. While a dataset is sent, the
//! stream behind it waits in memory. Without the throttle:
//!
//! 1. R needs a full synchronisation, and clients go on writing at P.
//! 2. The waiting stream exceeds `client-output-buffer-limit`, and P disconnects R.
//! 3. R needs the dataset again, and the same happens, for ever.
//!
//! So a replica that is catching up keeps its connection as long as it makes progress. The stream that waits
//! for it still stays within the limit, because clients' writes have to wait when more than an allowance is
//! waiting for the replica:
//!
//! ```text
//!   allowance
//!   limit      -                            .--.
//!              -                   . - '        ' - .
//!              -          . - '                      ' - .          until little waits,
//!   a quarter  - . - '                                     ' - -    and the replica has caught up
//!                the dataset is sent, and      the stream follows: clients may
//!                the allowance grows with it   write half of what the replica reads
//! ```
//!
//! Below the allowance no client waits. A dataset that is written to a file first is not sent meanwhile, so
//! its allowance cannot grow, and begins at a half.
//!
//! A replica that reads less than [`PROGRESS_BYTES_MIN`] in [`PROGRESS_TIMEOUT`] while clients wait loses its
//! connection after all. Otherwise one stuck replica would stop all writes.
//!
//! Unless the operator has set the limit, a replica that is in sync gets the same throttle when a burst takes it to the
//! limit, which spares it a full synchronisation. Clients wait only briefly for such a replica if it has stopped reading.
//!
//! A group goes at the pace of its members, so a replica outside it gets no throttle.

use squall_base::Address;
use squall_clock::{Mono, Nanos};

use super::attached_replica::{AttachedReplica, Phase};
use super::{Framing, Primary, ReplicaKey};

/// How many bytes a replica has to read within the timeout while clients wait for it.
const PROGRESS_BYTES_MIN: u64 = 64 * 1024;
const PROGRESS_TIMEOUT: Nanos = Nanos::from_secs(5);
const PROGRESS_TIMEOUT_IN_BURST: Nanos = Nanos::from_millis(500);
/// The allowance is at least the limit divided by this number.
const ALLOWANCE_DIVISOR: u64 = 4;
/// When no more than the limit divided by this number waits, the replica has caught up, and the usual limits
/// apply.
const IN_SYNC_DIVISOR: u64 = 8;

/// The state of a replica that is catching up.
#[derive(Debug)]
pub(super) struct Throttle {
    /// The allowance begins at the limit divided by this number.
    initial_divisor: u64,
    /// Estimated length of the dataset.
    dataset_bytes: u64,
    sent_bytes: u64,
    /// The allowance while the stream is sent; it falls as the replica reads.
    ceiling: Option<u64>,
    /// While clients wait: when the current period of `PROGRESS_TIMEOUT` began, and `sent_bytes` at that
    /// time.
    last_progress: Option<(Mono, u64)>,
    progress_timeout: Nanos,
}

impl Throttle {
    pub(super) fn new(framing: Framing, dataset_bytes: u64) -> Throttle {
        let initial_divisor = if framing == Framing::WithLength { 2 } else { ALLOWANCE_DIVISOR };
        let dataset_bytes = dataset_bytes.max(1);
        Throttle {
            initial_divisor,
            dataset_bytes,
            sent_bytes: 0,
            ceiling: None,
            last_progress: None,
            progress_timeout: PROGRESS_TIMEOUT,
        }
    }

    fn for_burst(limit: u64, last_read: Mono) -> Throttle {
        let (ceiling, last_progress) = (Some(limit), Some((last_read, 0)));
        Throttle {
            ceiling,
            last_progress,
            progress_timeout: PROGRESS_TIMEOUT_IN_BURST,
            ..Throttle::new(Framing::UntilMark, 0)
        }
    }

    /// How many bytes of the stream may wait before clients have to. The allowance grows with the share of
    /// the dataset that has been sent. If all of it were granted at once, clients would use it up early and
    /// then stand still for the rest of the transfer.
    fn allowance(&self, limit: u64) -> u64 {
        let first = limit / self.initial_divisor;
        let sent = u128::from(self.sent_bytes.min(self.dataset_bytes));
        let grown = u128::from(limit - first) * sent / u128::from(self.dataset_bytes);
        self.ceiling.unwrap_or(first + grown as u64)
    }
}

impl Primary {
    /// Notes that a replica has read `count` bytes of the dataset or of the stream.
    pub(super) fn record_progress(&mut self, key: ReplicaKey, count: u64) {
        let limit = self.stream_limit();
        let end = self.history.offset;
        let Some(replica) = self.replicas.get_mut(&key) else { return };
        let pending = replica.pending(end);
        let online = replica.is_online();
        replica.last_read = self.now;
        let Some(throttle) = &mut replica.throttle else { return };
        throttle.sent_bytes += count;
        if !online {
            return;
        }
        let ceiling = throttle.ceiling.unwrap_or_else(|| pending.clamp(limit / ALLOWANCE_DIVISOR, limit));
        // For two bytes that the replica reads, clients may write one. So they never stand still, and the
        // replica still gains on them.
        throttle.ceiling = Some(ceiling.saturating_sub(count / 2).max(limit / ALLOWANCE_DIVISOR));
        if pending <= limit / IN_SYNC_DIVISOR {
            replica.throttle = None;
        }
    }

    /// Throttles writes for the replicas in sync that the hard limit would disconnect.
    pub(super) fn throttle_bursts(&mut self) {
        if !self.options.throttles_bursts || !self.can_throttle() {
            return;
        }
        let (limit, end) = (self.stream_limit(), self.history.offset);
        let overrun = self.keys_where(|primary, replica| {
            let hard = limit.saturating_add(primary.oversized_write_for(replica));
            primary.may_wait_for(replica)
                && replica.is_online()
                && replica.throttle.is_none()
                && replica.pending(end) > hard
        });
        for key in overrun {
            let replica = self.replicas.get_mut(&key).expect("it was just found");
            replica.throttle = Some(Throttle::for_burst(limit, replica.last_read));
        }
    }

    /// The replica that clients' writes should wait for, because it is catching up.
    pub fn awaited_replica(&self) -> Option<&Address> {
        let mut replicas = self.replicas.values().filter(|replica| self.may_wait_for(replica));
        replicas.find(|replica| self.exceeds_allowance(replica)).map(|replica| &replica.address)
    }

    /// Whether the replica is catching up, so that `client-output-buffer-limit` does not apply.
    pub(super) fn is_exempt_from_limits(&self, replica: &AttachedReplica) -> bool {
        self.may_wait_for(replica) && replica.throttle.is_some()
    }

    /// The replicas for which clients wait although they make too little progress.
    pub(super) fn stalled_replicas(&mut self, now: Mono) -> Vec<ReplicaKey> {
        let limit = self.stream_limit();
        let end = self.history.offset;
        let can_throttle = self.can_throttle();
        let is_sending = self.is_sending_dataset();
        let is_in_group = self.committed.is_some();
        let mut stalled = Vec::new();
        for (key, replica) in &mut self.replicas {
            let pending = replica.pending(end);
            // A dataset that is not being sent yet cannot be read, so the delay is not the replica's fault.
            let can_progress = is_sending || !replica.is_receiving_dataset();
            let is_outsider = is_in_group && !replica.capabilities.group;
            let Some(throttle) = &mut replica.throttle else { continue };
            if !can_throttle || is_outsider || !can_progress || pending <= throttle.allowance(limit) {
                throttle.last_progress = None;
                continue;
            }
            let (since, sent_then) = *throttle.last_progress.get_or_insert((now, throttle.sent_bytes));
            if throttle.sent_bytes - sent_then >= PROGRESS_BYTES_MIN {
                throttle.last_progress = Some((now, throttle.sent_bytes));
            } else if now.since(since) >= throttle.progress_timeout {
                stalled.push(*key);
            }
        }
        stalled
    }

    /// When to check the replica's progress next.
    pub(super) fn next_progress_check(&self, replica: &AttachedReplica) -> Option<Mono> {
        let throttle = replica.throttle.as_ref()?;
        Some(throttle.last_progress?.0 + throttle.progress_timeout)
    }

    fn exceeds_allowance(&self, replica: &AttachedReplica) -> bool {
        let allowance = replica.throttle.as_ref().map(|throttle| throttle.allowance(self.stream_limit()));
        allowance.is_some_and(|allowance| replica.pending(self.history.offset) > allowance)
    }

    /// Whether clients' writes may wait for this replica. One outside this server's group must not set its pace.
    fn may_wait_for(&self, replica: &AttachedReplica) -> bool {
        self.can_throttle() && self.limit_for(replica).is_none()
    }

    /// Whether clients' writes can be slowed down. A server that is a replica itself has no hold on its
    /// primary's clients, so there the output limit has to apply as usual. Without a hard limit there is
    /// nothing to stay below.
    fn can_throttle(&self) -> bool {
        !self.following && self.options.throttles_writes && self.options.output_limit.hard_bytes > 0
    }

    fn stream_limit(&self) -> u64 {
        self.effective_limit(self.options.output_limit.hard_bytes)
    }
}

impl AttachedReplica {
    /// How many bytes of the stream wait for this replica, if the stream ends at `end`.
    pub(super) fn pending(&self, end: crate::ReplOffset) -> u64 {
        self.needs_stream_from().map_or(0, |from| end.bytes_since(from))
    }

    pub(super) fn is_receiving_dataset(&self) -> bool {
        matches!(self.phase, Phase::SendingDataset { .. })
    }
}
