//! The primary's side: this server's history, the backlog with its end, and the replicas. Every server has
//! one `Primary`, also while it is a replica itself: then the history is that of its own primary, whose
//! stream it passes on to its replicas.
//!
//! The server makes the dataset's bytes, moves bytes to and from sockets, and replies to commands. `replconf`
//! parses REPLCONF and PSYNC, `full_sync` decides which replica gets what, `rewind` takes back a replica whose history
//! has parted from this server's, `securing` asks replicas to make the stream durable, `write_throttle` slows clients'
//! writes down so that synchronisations finish, `timers` does what is due.

mod attached_replica;
mod full_sync;
mod replconf;
mod rewind;
mod securing;
mod timers;
mod write_throttle;

use std::collections::{BTreeMap, VecDeque};
use std::io::IoSlice;

use bytes::Bytes;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos};
use squall_resp::Args;

use self::attached_replica::{AttachedReplica, Phase};
use self::full_sync::Transfer;
use self::replconf::{Acknowledgement, ReplconfOption};
use crate::lag::LagTracker;
use crate::{Backlog, History, Position, ReplId, ReplOffset};

pub use self::attached_replica::ReplicaInfo;
pub use self::full_sync::{EofMark, Framing, PsyncReply, SyncCounts, WantedDataset};
pub use self::replconf::{ReplconfError, SyncRequest};
pub use self::securing::{SecuringReplica, ToSecure};

/// The server's number for the connection of a replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ReplicaKey(pub u64);

/// The primary's settings of redis.conf.
#[derive(Clone, Debug)]
pub struct PrimaryOptions {
    /// `repl-backlog-size`.
    pub backlog_bytes: u64,
    /// `repl-backlog-ttl`; zero keeps the backlog for ever.
    pub backlog_ttl: Nanos,
    /// `repl-ping-replica-period`.
    pub ping_period: Nanos,
    /// `repl-timeout`.
    pub replica_timeout: Nanos,
    /// `client-output-buffer-limit replica`.
    pub output_limit: OutputLimit,
    /// `repl-throttle-writes`.
    pub throttles_writes: bool,
    /// `repl-diskless-sync`.
    pub diskless: bool,
    /// `repl-diskless-sync-delay`.
    pub diskless_delay: Nanos,
    /// `repl-diskless-sync-max-replicas`: with this many replicas the delay ends early; zero: never.
    pub diskless_replicas_max: usize,
    /// Only members of a group may follow the stream. A replica from outside could be promoted without every
    /// acknowledged write.
    pub members_only: bool,
    /// Whether the stream has the records of a site, which other servers would ignore.
    pub in_site: bool,
}

/// How many bytes may wait for one replica; zero: no limit. A limit below the backlog's size counts as that
/// size, because a replica that continues from the backlog may have to read all of it.
#[derive(Clone, Copy, Debug)]
pub struct OutputLimit {
    pub hard_bytes: u64,
    pub soft_bytes: u64,
    pub soft_duration: Nanos,
}

/// What the server has to do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PrimaryEvent {
    /// Write to the replica's connection, before the stream.
    Send {
        replica: ReplicaKey,
        bytes: Bytes,
    },
    /// Close the connection; the replica is detached.
    Close {
        replica: ReplicaKey,
        reason: String,
    },
    Log {
        level: LogLevel,
        message: String,
    },
}

/// The reply to REPLCONF.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplconfReply {
    Ok,
    /// No reply: it was an acknowledgement.
    Silent,
    /// No reply, but the sender wants an acknowledgement, if it is this server's primary.
    SendAck,
}

#[derive(Debug)]
pub struct Primary {
    options: PrimaryOptions,
    history: History,
    /// The ends of earlier ids, where more than one is known.
    earlier: Vec<Position>,
    /// `None` until the first replica asks for a synchronisation; until then the bytes of the history are not
    /// counted.
    backlog: Option<Backlog>,
    lag_tracker: LagTracker,
    /// The end and the length of the latest write that is longer than the backlog's limit.
    oversized_write: Option<(ReplOffset, u64)>,
    replicas: BTreeMap<ReplicaKey, AttachedReplica>,
    /// The transfer that is running, if any.
    transfer: Option<Transfer>,
    /// Whether this server is a replica, so that its history comes from its primary.
    following: bool,
    /// Whether PINGs are left out because a replica has to reach the end of the history before it takes over.
    suppresses_pings: bool,
    now: Mono,
    next_ping: Mono,
    next_newline: Mono,
    /// Since when no replica is attached.
    without_replicas_since: Mono,
    counts: SyncCounts,
    events: VecDeque<PrimaryEvent>,
}

impl Primary {
    pub fn new(options: PrimaryOptions, id: ReplId, now: Mono) -> Primary {
        Primary {
            options,
            history: History::new(id),
            earlier: Vec::new(),
            backlog: None,
            lag_tracker: LagTracker::default(),
            oversized_write: None,
            replicas: BTreeMap::new(),
            transfer: None,
            following: false,
            suppresses_pings: false,
            now,
            next_ping: now,
            next_newline: now,
            without_replicas_since: now,
            counts: SyncCounts::default(),
            events: VecDeque::new(),
        }
    }

    pub fn set_options(&mut self, options: PrimaryOptions) {
        if let Some(backlog) = &mut self.backlog {
            backlog.set_limit(options.backlog_bytes);
        }
        self.options = options;
        self.trim_backlog();
    }

    pub fn poll_event(&mut self) -> Option<PrimaryEvent> {
        self.events.pop_front()
    }

    // --- The history ---

    pub fn history(&self) -> &History {
        &self.history
    }

    pub fn backlog(&self) -> Option<&Backlog> {
        self.backlog.as_ref()
    }

    /// This server's position in its history; `None` while the bytes of the history are not counted.
    pub fn position(&self) -> Option<Position> {
        self.backlog.as_ref().map(|_| self.history.position())
    }

    /// The dataset loaded at start has this position, so this server can continue from there as a replica. As
    /// a primary it has to be promoted before its first write: replicas may have writes under the old id that
    /// it lost in a crash.
    pub fn restore(&mut self, position: Position) {
        assert!(self.backlog.is_none(), "the history has not been used yet");
        self.history = History { id: position.id, offset: position.offset, secondary: None };
        self.following = true;
        self.start_backlog();
    }

    /// From now on the stream comes from this server's primary.
    pub fn follow(&mut self) {
        self.following = true;
    }

    /// The dataset was replaced by that of the primary, whose history is now this server's. Its replicas have
    /// a dataset of another history, so they are disconnected.
    pub fn adopt_history(&mut self, position: Position, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.detach_all("its primary took over another history");
        self.history = History { id: position.id, offset: position.offset, secondary: None };
        self.start_backlog();
        self.without_replicas_since = now;
    }

    /// The dataset is deleted, so no position of its history is valid any more.
    pub fn dataset_lost(&mut self, own: ReplId, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.detach_all("its dataset is about to be replaced");
        self.history = History { id: own, offset: self.history.offset, secondary: None };
        self.backlog = None;
        self.without_replicas_since = now;
    }

    /// The primary continues this server's history under another id. The replicas have to reconnect to learn
    /// it; otherwise the old id would stand for two histories.
    pub fn change_replication_id(&mut self, id: ReplId) {
        assert!(self.following && self.backlog.is_some(), "this server is a replica with a history");
        if id != self.history.id {
            self.detach_all("the replication id changed");
            self.history.change_id(id);
        }
    }

    /// This server becomes a primary: the history continues under a new id, and the old id is kept for its past.
    pub fn promote(&mut self, own: ReplId, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.following = false;
        self.detach_all("this server became a primary");
        match self.backlog {
            Some(_) => self.history.change_id(own),
            None => self.history = History::new(own),
        }
        self.without_replicas_since = now;
        self.next_ping = now + self.options.ping_period;
        self.log(
            LogLevel::Notice,
            format!("history goes on as {} after {}", self.history.id, self.history.offset),
        );
    }

    /// The earlier ids of this history, with the offsets up to which they are valid. Replicas that have any of them can
    /// continue.
    pub fn set_earlier(&mut self, earlier: Vec<Position>) {
        self.earlier = earlier;
    }

    /// This server is no primary any more, and its replicas have to find the new one.
    pub fn detach_replicas(&mut self) {
        self.detach_all("this server is no longer the primary");
    }

    /// This server was told to follow a primary, but has received nothing from it: its own history continues.
    pub fn resume_as_primary(&mut self) {
        assert!(self.following, "this server is a replica");
        self.following = false;
    }

    /// While a replica has to reach the end of the history, no PING is added.
    pub fn suppress_pings(&mut self, suppressed: bool) {
        self.suppresses_pings = suppressed;
    }

    /// `DEBUG CHANGE-REPL-ID`: forgets the earlier id.
    pub fn reset_replication_id(&mut self, own: ReplId) {
        self.history.id = own;
        self.history.secondary = None;
    }

    // --- The stream ---

    /// Whether the bytes of the history are counted and kept, so that `feed` has to be called.
    pub fn has_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    /// Appends `commands` whole commands to the stream, in the order of execution.
    pub fn feed(&mut self, bytes: Bytes, commands: u64, now: Mono) {
        self.feed_parts([bytes], commands, now);
    }

    /// The same for bytes that lie in several buffers.
    pub fn feed_parts(&mut self, parts: impl IntoIterator<Item = Bytes>, commands: u64, now: Mono) {
        let Some(backlog) = &mut self.backlog else { return };
        self.now = now;
        self.lag_tracker.record(backlog.end(), commands, now);
        let start = backlog.end();
        parts.into_iter().for_each(|part| backlog.append(part));
        let length = backlog.end().bytes_since(start);
        self.history.offset = backlog.end();
        if length >= self.options.backlog_bytes {
            self.oversized_write = Some((self.history.offset, length));
        }
        self.enforce_output_limits(now);
        self.trim_backlog();
    }

    /// Asks all replicas to acknowledge what they have applied (for WAIT). One call per turn is enough for
    /// all waiting clients. Not allowed at a replica, since the stream is not its own.
    pub fn request_acknowledgements(&mut self, now: Mono) {
        assert!(!self.following, "a replica adds nothing to the stream");
        self.feed(Bytes::from_static(b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"), 1, now);
    }

    /// The replicas that read the stream.
    pub fn online_replicas(&self) -> impl Iterator<Item = ReplicaKey> {
        self.replicas.iter().filter(|(_, replica)| replica.is_online()).map(|(key, _)| *key)
    }

    /// How many replicas have got the whole dataset, or continued without one.
    pub fn replicas_with_dataset(&self) -> usize {
        self.replicas.values().filter(|replica| replica.has_received_dataset()).count()
    }

    /// The part of the stream that waits for this replica; empty while it does not read the stream.
    pub fn stream_slices<'a>(&'a self, key: ReplicaKey, slices: &mut [IoSlice<'a>]) -> usize {
        match (self.backlog.as_ref(), self.replicas.get(&key).map(|replica| replica.phase)) {
            (Some(backlog), Some(Phase::Online { sent })) => backlog.slices(sent, slices),
            _ => 0,
        }
    }

    /// `count` bytes from `stream_slices` were sent to the replica.
    pub fn stream_written(&mut self, key: ReplicaKey, count: usize) {
        let Some(replica) = self.replicas.get_mut(&key) else { return };
        let Phase::Online { sent } = &mut replica.phase else {
            panic!("only an online replica reads the stream")
        };
        sent.0 += count as u64;
        assert!(*sent <= self.history.offset, "a replica was sent more than there is");
        self.record_progress(key, count as u64);
        self.trim_backlog();
    }

    /// How many bytes of the stream wait for this replica.
    pub fn stream_pending(&self, key: ReplicaKey) -> u64 {
        self.replicas.get(&key).map_or(0, |replica| replica.pending(self.history.offset))
    }

    // --- Messages of replicas ---

    /// `REPLCONF` from `host`; the sender need not be a replica.
    pub fn replconf(
        &mut self,
        key: ReplicaKey,
        host: &str,
        args: Args<'_>,
        now: Mono,
    ) -> Result<ReplconfReply, ReplconfError> {
        self.now = now;
        let mut reply = ReplconfReply::Ok;
        let result = replconf::parse_options(args, |option| match option {
            ReplconfOption::Ack(acknowledgement) => {
                self.acknowledge(key, acknowledgement, now);
                reply = ReplconfReply::Silent;
            }
            ReplconfOption::GetAck => reply = ReplconfReply::SendAck,
            ReplconfOption::Other => {}
            option => self.apply_option(key, host, option, now),
        });
        result.map(|()| reply)
    }

    /// Stores an option. Options after PSYNC are ignored, because the synchronisation depends on them.
    fn apply_option(&mut self, key: ReplicaKey, host: &str, option: ReplconfOption, now: Mono) {
        let address = Address { host: host.to_owned(), port: 0 };
        let replica = self.replicas.entry(key).or_insert_with(|| AttachedReplica::new(address, now));
        if replica.is_attached() {
            return;
        }
        match option {
            ReplconfOption::ListeningPort(port) => replica.address.port = port,
            ReplconfOption::IpAddress(host) => replica.address.host = host,
            ReplconfOption::CapaEof => replica.capabilities.eof = true,
            ReplconfOption::CapaPsync2 => replica.capabilities.psync2 = true,
            ReplconfOption::CapaGroup => replica.capabilities.group = true,
            ReplconfOption::CapaSite => replica.capabilities.site = true,
            ReplconfOption::CapaRewind => replica.capabilities.rewind = true,
            ReplconfOption::CapaSecure => replica.capabilities.secure = true,
            ReplconfOption::ReadsValkeyFormat(reads) => replica.dataset_options.valkey_format = reads,
            ReplconfOption::RdbOnly(wanted) => replica.dataset_options.rdb_only = wanted,
            ReplconfOption::WithoutKeys(wanted) => replica.dataset_options.without_keys = wanted,
            ReplconfOption::Ack(_) | ReplconfOption::GetAck | ReplconfOption::Other => {
                unreachable!("handled by the caller")
            }
        }
    }

    fn acknowledge(&mut self, key: ReplicaKey, acknowledgement: Acknowledgement, now: Mono) {
        let Acknowledgement { applied, durable, secured } = acknowledgement;
        let Some(replica) = self.replicas.get_mut(&key).filter(|replica| replica.is_attached()) else {
            return;
        };
        replica.last_heard = now;
        if let Phase::AwaitingFirstAck { start } = replica.phase {
            if replica.dataset_options.rdb_only {
                return self.detach(key, "it has the dataset, which was all it asked for");
            }
            replica.phase = Phase::Online { sent: start };
            replica.acknowledged = Some(start);
            replica.acknowledged_at = now;
            let message =
                format!("replica {} has the dataset and reads the stream from {start}", replica.address);
            self.log(LogLevel::Notice, message);
            return self.acknowledge(key, acknowledgement, now);
        }
        let Phase::Online { sent } = replica.phase else { return };
        replica.acknowledged_at = now;
        let claimed = applied.max(durable).max(secured);
        if claimed.is_some_and(|claimed| claimed > sent) {
            let claimed = claimed.unwrap_or_default();
            let reason =
                format!("it acknowledged offset {claimed} but was only sent the stream up to {sent}");
            return self.detach(key, &reason);
        }
        replica.acknowledged = replica.acknowledged.max(applied);
        replica.durable_offset = replica.durable_offset.max(durable);
        replica.secured_offset = replica.secured_offset.max(secured);
        let online = self.replicas.values().filter(|replica| replica.is_online());
        if let Some(slowest) = online.map(|replica| replica.acknowledged.unwrap_or_default()).min() {
            self.lag_tracker.forget_before(slowest);
        }
    }

    /// The replica has read some of what precedes the stream: replies, or the dataset.
    pub fn dataset_written(&mut self, key: ReplicaKey, count: usize, now: Mono) {
        self.record_activity(key, now);
        if self.replicas.get(&key).is_some_and(AttachedReplica::is_receiving_dataset) {
            self.record_progress(key, count as u64);
        }
    }

    /// The replica has sent something, such as newlines while it loads.
    pub fn record_activity(&mut self, key: ReplicaKey, now: Mono) {
        if let Some(replica) = self.replicas.get_mut(&key) {
            replica.last_heard = now;
        }
    }

    /// The connection was closed.
    pub fn connection_closed(&mut self, key: ReplicaKey, now: Mono) {
        self.now = now;
        if let Some(replica) = self.replicas.remove(&key).filter(AttachedReplica::is_attached) {
            self.log(LogLevel::Notice, format!("replica {} is gone", replica.address));
            self.after_detaching(now);
        }
    }

    // --- Status ---

    pub fn is_attached(&self, key: ReplicaKey) -> bool {
        self.replicas.get(&key).is_some_and(AttachedReplica::is_attached)
    }

    /// The replicas that have sent PSYNC, in order of arrival.
    pub fn replicas(&self, now: Mono) -> impl Iterator<Item = (ReplicaKey, ReplicaInfo)> {
        let attached = self.replicas.iter().filter(|(_, replica)| replica.is_attached());
        let end = self.history.offset;
        attached.map(move |(key, replica)| {
            let lag = self.lag_tracker.lag(replica.acknowledged.unwrap_or_default(), end, now);
            (*key, replica.info(lag, now))
        })
    }

    /// The addresses of the replicas that have applied the whole stream.
    pub fn caught_up_replicas(&self) -> impl Iterator<Item = &Address> {
        let end = self.history.offset;
        self.replicas.values().filter(move |replica| replica.has_applied(end)).map(|replica| &replica.address)
    }

    /// How many replicas have applied everything before `offset`: the reply to WAIT.
    pub fn count_acknowledged(&self, offset: ReplOffset) -> usize {
        self.replicas.values().filter(|replica| replica.has_applied(offset)).count()
    }

    /// How many replicas have everything before `offset` on disk: the reply to WAITAOF.
    pub fn count_durable(&self, offset: ReplOffset) -> usize {
        let has_it = |replica: &&AttachedReplica| {
            replica.is_online() && replica.durable_offset.is_some_and(|end| end >= offset)
        };
        self.replicas.values().filter(has_it).count()
    }

    /// How many replicas have sent an acknowledgement within `lag_max` (`min-replicas-max-lag`).
    pub fn good_replicas(&self, lag_max: Nanos, now: Mono) -> usize {
        let is_good = |replica: &&AttachedReplica| {
            replica.has_applied(ReplOffset(0)) && replica.since_acknowledgement(now) <= lag_max
        };
        self.replicas.values().filter(is_good).count()
    }

    /// The synchronisations since the last call.
    pub fn take_sync_counts(&mut self) -> SyncCounts {
        std::mem::take(&mut self.counts)
    }

    /// Whether this server is a replica, which must not add to the history.
    pub fn is_following(&self) -> bool {
        self.following
    }

    // --- Internal ---

    fn start_backlog(&mut self) {
        self.lag_tracker = LagTracker::default();
        self.backlog = Some(Backlog::new(self.history.offset, self.options.backlog_bytes));
    }

    fn trim_backlog(&mut self) {
        let slowest = self.replicas.values().filter_map(AttachedReplica::needs_stream_from).min();
        if let Some(backlog) = &mut self.backlog {
            backlog.trim(slowest);
        }
    }

    fn detach_all(&mut self, reason: &str) {
        let attached: Vec<ReplicaKey> =
            self.replicas.iter().filter(|(_, replica)| replica.is_attached()).map(|(key, _)| *key).collect();
        for key in attached {
            self.detach(key, reason);
        }
    }

    fn detach(&mut self, key: ReplicaKey, reason: &str) {
        let replica = self.replicas.remove(&key).expect("only an attached replica is detached");
        self.log(
            LogLevel::Warning,
            format!("closing the connection of replica {}: {reason}", replica.address),
        );
        self.events.push_back(PrimaryEvent::Close { replica: key, reason: reason.to_owned() });
        self.after_detaching(self.now);
    }

    fn after_detaching(&mut self, now: Mono) {
        if !self.replicas.values().any(AttachedReplica::is_attached) {
            self.without_replicas_since = now;
        }
        self.drop_abandoned_transfer();
        self.trim_backlog();
    }

    fn log(&mut self, level: LogLevel, message: String) {
        self.events.push_back(PrimaryEvent::Log { level, message });
    }

    fn send(&mut self, replica: ReplicaKey, bytes: impl Into<Bytes>) {
        self.events.push_back(PrimaryEvent::Send { replica, bytes: bytes.into() });
    }
}
