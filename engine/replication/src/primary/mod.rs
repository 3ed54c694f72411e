//! The primary's side: this server's history, the backlog with its end, and the replicas. Every server has
//! one `Primary`, also while it is a replica itself: then the history is that of its own primary, whose
//! stream it passes on to its replicas.
//!
//! The server makes the dataset's bytes, moves bytes to and from sockets, and replies to commands. `replconf`
//! parses REPLCONF and PSYNC, `full_sync` decides which replica gets what, `rewind` takes back a replica
//! whose history has parted from this server's, `securing` asks replicas to make the stream durable,
//! `screening` keeps data from replicas that may not understand it, `outsiders` keeps uncommitted writes from
//! replicas outside a group, `sync_channel` imitates other servers,
//! `write_throttle` slows clients' writes down so that synchronisations finish, `timers` does what is due.

mod attached_replica;
mod full_sync;
mod outsiders;
mod replconf;
mod rewind;
mod screening;
mod securing;
mod sync_channel;
mod timers;
mod write_throttle;

use std::collections::{BTreeMap, VecDeque};
use std::io::IoSlice;
use std::ops::Range;

use bytes::Bytes;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos};
use squall_resp::Args;

use self::attached_replica::{AttachedReplica, Phase};
use self::full_sync::Transfer;
use self::replconf::{Acknowledgement, ReplconfOption};
use self::screening::NO_SCREEN;
use crate::lag::LagTracker;
use crate::{Backlog, History, Position, ReplId, ReplOffset};

pub use self::attached_replica::ReplicaInfo;
pub use self::full_sync::{EofMark, Framing, PsyncReply, SyncCounts, WantedDataset};
pub use self::replconf::{ReplconfError, SyncRequest};
pub use self::screening::{DatasetFormat, Introduction};
pub use self::securing::{SecuringReplica, ToSecure};
pub(crate) use self::sync_channel::STREAM_BUFFER_CAPABILITY;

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
    /// Whether the throttle also keeps a replica that is in sync within the output limit.
    pub throttles_bursts: bool,
    /// Whether one write that is longer than the backlog may exceed the output limit.
    pub exempts_oversized_writes: bool,
    /// Whether a soft output limit below the backlog's size is raised to it, as the hard one is. Redis does not do that.
    pub raises_soft_limit: bool,
    /// Whether the output limits apply as if a full sync had a separate channel: see `sync_channel`.
    pub imitates_sync_channel: bool,
    /// `repl-diskless-sync`.
    pub diskless: bool,
    /// `repl-diskless-sync-delay`.
    pub diskless_delay: Nanos,
    /// `repl-diskless-sync-max-replicas`: with this many replicas the delay ends early; zero: never.
    pub diskless_replicas_max: usize,
    /// Whether only members of this shard's group may follow the stream.
    pub members_only: bool,
    /// Whether this server belongs to a site: one of several primaries in different places that merge their
    /// writes. Its stream has records for the merging, which other servers would ignore.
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

/// This server's history and backlog, and the replicas that follow it.
#[derive(Debug)]
pub struct Primary {
    options: PrimaryOptions,
    history: History,
    /// Further earlier ids of this history, each with the offset at which it ends. A group has one for each
    /// term, while `history` keeps only the last.
    earlier: Vec<Position>,
    /// `None` until the first replica asks for a synchronisation; until then the bytes of the history are not
    /// counted.
    backlog: Option<Backlog>,
    lag_tracker: LagTracker,
    /// The end and the length of the latest write that is at least as long as the backlog's limit.
    oversized_write: Option<(ReplOffset, u64)>,
    /// In a group: the end of what is committed.
    committed: Option<ReplOffset>,
    /// Where the latest request for acknowledgements lies in the stream.
    last_request: Range<ReplOffset>,
    replicas: BTreeMap<ReplicaKey, AttachedReplica>,
    /// The transfer that is running, if any.
    transfer: Option<Transfer>,
    /// Whether this server is a replica, so that its history comes from its primary.
    following: bool,
    /// Whether PINGs are left out because a replica has to reach the end of the history before it takes over.
    suppresses_pings: bool,
    now: Mono,
    /// When the current period between PINGs began. Its end is not stored, because its length can change.
    last_ping: Mono,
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
            committed: None,
            last_request: Range::default(),
            replicas: BTreeMap::new(),
            transfer: None,
            following: false,
            suppresses_pings: false,
            now,
            last_ping: now,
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

    /// Resumes the history of the dataset that was loaded at the start, so that this server can continue from
    /// `position` as a replica. To be a primary, it has to be promoted first, which changes the id.
    /// Otherwise:
    ///
    /// 1. P writes up to offset 200, and R gets all of it.
    /// 2. P crashes, loads a snapshot of offset 100, and writes other commands up to 250 under the same id.
    /// 3. R continues from 200, and the two differ without noticing.
    pub fn restore(&mut self, position: Position) {
        assert!(self.backlog.is_none(), "the history has not been used yet");
        self.history = History { id: position.id, offset: position.offset, secondary: None };
        self.following = true;
        self.start_backlog();
    }

    /// Makes this server a replica: from now on only its primary adds to the history.
    pub fn follow(&mut self) {
        self.following = true;
    }

    /// Takes over the primary's history, after its dataset has replaced this server's. This server's own
    /// replicas are disconnected, because the new stream does not continue the dataset that they have.
    pub fn adopt_history(&mut self, position: Position, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.detach_all("its primary took over another history");
        self.earlier.clear();
        self.history = History { id: position.id, offset: position.offset, secondary: None };
        self.start_backlog();
        self.without_replicas_since = now;
    }

    /// Ends the history, because its dataset has been deleted. If the position were kept, this server could
    /// later continue from it, and claim to be in sync without any of the earlier keys.
    pub fn dataset_lost(&mut self, fresh_id: ReplId, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.detach_all("its dataset is about to be replaced");
        self.earlier.clear();
        self.history = History { id: fresh_id, offset: self.history.offset, secondary: None };
        self.backlog = None;
        self.without_replicas_since = now;
    }

    /// Continues the history under the id that this server's primary has announced.
    ///
    /// The replicas are disconnected, because they learn an id only from the reply to PSYNC. Otherwise:
    ///
    /// 1. S follows R. R changes from P to a promoted server, whose history continues under a new id.
    /// 2. S gets the new primary's writes through R, but counts them under P's id.
    /// 3. S later continues at P, which has other writes at those offsets.
    pub fn change_replication_id(&mut self, id: ReplId) {
        assert!(self.following && self.backlog.is_some(), "this server is a replica with a history");
        if id != self.history.id {
            self.detach_all("the replication id changed");
            self.history.change_id(id);
        }
    }

    /// Makes this server a primary. The history continues under a new id, because the old primary may have
    /// written more under the old one. Otherwise:
    ///
    /// 1. P has written up to offset 150, and R has 120.
    /// 2. R is promoted, keeps the id, and writes up to 200.
    /// 3. P returns as a replica and continues from 150. The two differ between 120 and 150 for good.
    ///
    /// The replicas are disconnected so that they learn the new id. They can continue under the old one.
    pub fn promote(&mut self, fresh_id: ReplId, now: Mono) {
        assert!(self.following, "this server is a replica");
        self.following = false;
        self.detach_all("this server became a primary");
        match self.backlog {
            Some(_) => self.history.change_id(fresh_id),
            // Without a backlog no bytes were counted, so there is no past that a replica could continue.
            None => self.history = History::new(fresh_id),
        }
        self.without_replicas_since = now;
        self.last_ping = now;
        self.log(
            LogLevel::Notice,
            format!("history goes on as {} after {}", self.history.id, self.history.offset),
        );
    }

    /// Sets the earlier ids of this history, each with the offset at which it ends. A member of a group that
    /// has missed several elections can then still continue.
    pub fn set_earlier(&mut self, earlier: Vec<Position>) {
        self.earlier = earlier;
    }

    /// Disconnects all replicas, so that they look for the new primary.
    pub fn detach_replicas(&mut self) {
        self.detach_all("this server is no longer the primary");
    }

    /// Takes back an order to follow a primary from which nothing was received. Nobody else has written to
    /// this history, so it keeps its id. A new one would push out the earlier id, which replicas may still
    /// need.
    pub fn resume_as_primary(&mut self) {
        assert!(self.following, "this server is a replica");
        self.following = false;
    }

    /// Stops or resumes the PINGs in the stream. They stop during a planned failover: each would move the end
    /// that the successor has to reach, and could leave this server ahead of it.
    pub fn suppress_pings(&mut self, suppressed: bool) {
        self.suppresses_pings = suppressed;
    }

    /// `DEBUG CHANGE-REPL-ID`: takes a new id and forgets the earlier one.
    pub fn reset_replication_id(&mut self, fresh_id: ReplId) {
        self.history.id = fresh_id;
        self.history.secondary = None;
    }

    // --- The stream ---

    /// Whether the bytes of the history are counted and kept, so that `feed` has to be called.
    pub fn has_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    /// Appends `commands` whole commands to the stream, in the order of execution.
    ///
    /// That is needed even while no replica is attached. One that returned would otherwise find the offset
    /// unchanged, and continue without the writes that it has missed.
    pub fn feed(&mut self, bytes: Bytes, commands: u64, now: Mono) {
        self.feed_parts([bytes], commands, now);
    }

    /// Like [`Primary::feed`], for commands whose bytes lie in several buffers.
    pub fn feed_parts(&mut self, parts: impl IntoIterator<Item = Bytes>, commands: u64, now: Mono) {
        let Some(backlog) = &mut self.backlog else { return };
        self.now = now;
        self.lag_tracker.record(backlog.end(), commands, now);
        let start = backlog.end();
        for part in parts {
            backlog.append(part);
        }
        let length = backlog.end().bytes_since(start);
        self.history.offset = backlog.end();
        // Such a write is exempt from the output limit: see `oversized_write_for`.
        if length >= self.options.backlog_bytes && self.options.exempts_oversized_writes {
            self.oversized_write = Some((self.history.offset, length));
        }
        self.enforce_output_limits(now);
        self.trim_backlog();
    }

    /// Asks all replicas to acknowledge what they have applied (for WAIT). One call per turn of the event
    /// loop is enough for all waiting clients.
    ///
    /// The request is a command of the stream, so only a primary may make it. At a replica it would shift the
    /// offsets against those of its primary.
    pub fn request_acknowledgements(&mut self, now: Mono) {
        assert!(!self.following, "a replica adds nothing to the stream");
        let begin = self.history.offset;
        self.feed(Bytes::from_static(b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"), 1, now);
        self.last_request = begin..self.history.offset;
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
        let (Some(backlog), Some(replica)) = (&self.backlog, self.replicas.get(&key)) else { return 0 };
        let Phase::Online { sent } = replica.phase else { return 0 };
        match (&replica.screen, self.limit_for(replica)) {
            (None, None) => backlog.slices(sent, slices),
            (screen, limit) => {
                let end = limit.map_or(self.history.offset, |limit| limit.min(self.history.offset));
                screen.as_ref().unwrap_or(&NO_SCREEN).slices(backlog, sent..end, slices)
            }
        }
    }

    /// Reports that `count` bytes from `stream_slices` have been sent to the replica.
    pub fn stream_written(&mut self, key: ReplicaKey, count: usize) {
        let Some(replica) = self.replicas.get_mut(&key) else { return };
        let Phase::Online { sent } = &mut replica.phase else {
            panic!("only an online replica reads the stream")
        };
        sent.0 += count as u64;
        assert!(*sent <= self.history.offset, "a replica was sent more than there is");
        if let Some(screen) = &mut replica.screen {
            screen.forget_before(*sent);
        }
        if *sent == self.history.offset {
            replica.close_sync_channel();
        }
        self.record_progress(key, count as u64);
        self.trim_backlog();
    }

    /// How many bytes of the stream wait for this replica.
    pub fn stream_pending(&self, key: ReplicaKey) -> u64 {
        self.replicas.get(&key).map_or(0, |replica| replica.pending(self.history.offset))
    }

    // --- Messages of replicas ---

    /// Handles `REPLCONF` from `host`. The sender need not be a replica.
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

    /// Stores an option that a connection has announced.
    fn apply_option(&mut self, key: ReplicaKey, host: &str, option: ReplconfOption, now: Mono) {
        let address = Address { host: host.to_owned(), port: 0 };
        let replica = self.replicas.entry(key).or_insert_with(|| AttachedReplica::new(address, now));
        // Options after PSYNC are ignored, because the synchronisation was chosen by them. A late `rdb-only`,
        // for example, would let the backlog drop bytes that the replica is still being sent.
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
            ReplconfOption::CapaCrossShard => replica.capabilities.cross_shard = true,
            ReplconfOption::CapaRdbChannel => replica.capabilities.rdb_channel = true,
            ReplconfOption::CapaStreamBuffer(bytes) => replica.capabilities.stream_buffer_bytes = bytes,
            ReplconfOption::Version(version) => replica.version = Some(version),
            ReplconfOption::RdbOnly(wanted) => replica.dataset_options.rdb_only = wanted,
            ReplconfOption::WithoutKeys(wanted) => replica.dataset_options.without_keys = wanted,
            ReplconfOption::Ack(_) | ReplconfOption::GetAck | ReplconfOption::Other => {
                unreachable!("handled by the caller")
            }
        }
    }

    /// Handles `REPLCONF ACK`.
    fn acknowledge(&mut self, key: ReplicaKey, acknowledgement: Acknowledgement, now: Mono) {
        let Acknowledgement { applied, durable, secured } = acknowledgement;
        let Some(replica) = self.replicas.get_mut(&key).filter(|replica| replica.is_attached()) else {
            return;
        };
        replica.last_heard = now;
        // The first acknowledgement shows that the replica has found the end of the dataset, so the stream
        // may follow. The acknowledgement is then handled again, as that of an online replica.
        if let Phase::AwaitingFirstAck { start } = replica.phase {
            if replica.dataset_options.rdb_only {
                return self.detach(key, "it has the dataset, which was all it asked for");
            }
            replica.phase = Phase::Online { sent: start };
            replica.acked_offset = Some(start);
            if start == self.history.offset {
                replica.close_sync_channel();
            }
            replica.acked_at = now;
            let message =
                format!("replica {} has the dataset and reads the stream from {start}", replica.address);
            self.log(LogLevel::Notice, message);
            return self.acknowledge(key, acknowledgement, now);
        }
        // Before a replica is online, its offsets may belong to another history.
        let Phase::Online { sent } = replica.phase else { return };
        replica.acked_at = now;
        // A replica cannot have more than it was sent. If the claim were believed, WAIT would count the
        // replica for writes that it never got.
        let claimed = applied.max(durable).max(secured);
        if claimed.is_some_and(|claimed| claimed > sent) {
            let claimed = claimed.unwrap_or_default();
            let reason =
                format!("it acknowledged offset {claimed} but was only sent the stream up to {sent}");
            return self.detach(key, &reason);
        }
        // A field that is absent from this acknowledgement keeps its earlier value.
        replica.acked_offset = replica.acked_offset.max(applied);
        replica.durable_offset = replica.durable_offset.max(durable);
        replica.secured_offset = replica.secured_offset.max(secured);
        let online = self.replicas.values().filter(|replica| replica.is_online());
        if let Some(slowest) = online.map(|replica| replica.acked_offset.unwrap_or_default()).min() {
            self.lag_tracker.forget_before(slowest);
        }
    }

    /// Reports that the replica has read `count` bytes of what precedes the stream: replies, or the dataset.
    /// That counts as a sign of life, since a replica need not send anything during a long transfer.
    pub fn dataset_written(&mut self, key: ReplicaKey, count: usize, now: Mono) {
        self.record_activity(key, now);
        if self.replicas.get(&key).is_some_and(AttachedReplica::is_receiving_dataset) {
            self.record_progress(key, count as u64);
        }
    }

    /// Reports that the replica has sent something, such as the newlines that it sends while it loads.
    pub fn record_activity(&mut self, key: ReplicaKey, now: Mono) {
        if let Some(replica) = self.replicas.get_mut(&key) {
            replica.last_heard = now;
        }
    }

    /// Reports that the connection of a replica has ended.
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
            let lag = self.lag_tracker.lag(replica.acked_offset.unwrap_or_default(), end, now);
            (*key, replica.info(lag, now))
        })
    }

    /// The addresses of the replicas that have applied the whole stream.
    pub fn caught_up_replicas(&self) -> impl Iterator<Item = &Address> {
        let end = self.history.offset;
        // Redis and Valkey answer a request for acknowledgements with the offset before it, and say no more for a second.
        let foreign_end = if self.last_request.end == end { self.last_request.start } else { end };
        let has_all = move |replica: &&AttachedReplica| {
            replica.has_applied(if replica.capabilities.rewind { end } else { foreign_end })
        };
        self.replicas.values().filter(has_all).map(|replica| &replica.address)
    }

    /// How many replicas have applied everything before `offset`: the reply to WAIT. What was merely sent
    /// does not count, because it is lost with the connection.
    pub fn count_acknowledged(&self, offset: ReplOffset) -> usize {
        self.replicas.values().filter(|replica| replica.has_applied(offset)).count()
    }

    /// How many replicas have everything before `offset` on disk: the reply to WAITAOF. A replica that has
    /// reported nothing about its disk does not count even for offset zero, where the writes from before the
    /// first replica lie.
    pub fn count_durable(&self, offset: ReplOffset) -> usize {
        let has_it = |replica: &&AttachedReplica| {
            replica.is_online() && replica.durable_offset.is_some_and(|end| end >= offset)
        };
        self.replicas.values().filter(has_it).count()
    }

    /// How many replicas have sent an acknowledgement within `lag_max` (`min-replicas-max-lag`).
    pub fn good_replicas(&self, lag_max: Nanos, now: Mono) -> usize {
        // `has_applied(0)` asks for any acknowledged offset at all. A replica that was sent the dataset but
        // is still loading it cannot take over.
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

    /// Shrinks the backlog to its limit, but keeps what any replica has yet to be sent. The backlog is the
    /// replicas' only output buffer for the stream.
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

    /// Closes the connection of a replica, and forgets it.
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
