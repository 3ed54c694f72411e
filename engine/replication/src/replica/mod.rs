//! The replica's side: the link from this server to its primary, from the first PING to the stream.
//!
//! ```text
//!   Idle --Connect--> Connecting --> Handshake --+CONTINUE-----------------> Streaming
//!    ^                                   |--+FULLRESYNC--> Transfer --loaded--|
//!    |                                   \--+REWIND ------> Transfer --loaded--^
//!    +------------- after any failure, silence or refusal --------------------+
//! ```
//!
//! The position survives failures of the link. It advances when the server reports that it has applied a unit
//! of the stream or loaded a whole dataset. A primary that does not answer has refused nothing, so the position
//! is dropped only when the primary names another one, or when the server can no longer vouch for its data.
//!
//! A primary that hands its role to one of its replicas (FAILOVER) becomes a replica of that server, and
//! sends `PSYNC ... FAILOVER` to promote it ([`Replica::with_failover`]).
//!
//! If this server has taken writes that its new primary never got, their histories have parted. Then it names
//! the keys that it has changed since, and the transfer brings only the keys that differ.
//!
//! The bytes of the stream stay in the connection's input buffer until the server has applied them. What was
//! received but not applied is lost with the connection, and the primary sends it again.
//!
//! SYNC without PSYNC is not supported; only servers older than Redis 2.8 need it.

mod acknowledgements;
mod handshake;
mod options;
mod transfer;

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};
use squall_resp::encode_command;

pub use self::handshake::{EXPECT_NODE, LINEAGE, LINEAGE_OPTION, WRONG_NODE, check_plaintext};
use self::handshake::{Handshake, HandshakeReply};
pub use self::options::ReplicaOptions;
use self::transfer::{Transfer, TransferPart};
use crate::{Position, ReplId, ReplOffset};

/// How many different lines are remembered, so that the log does not repeat them.
const LOGGED_MAX: usize = 32;
/// Time between two acknowledgements, and between two newlines while a dataset is received.
const KEEPALIVE_PERIOD: Nanos = Nanos::from_secs(1);
/// How soon applied bytes are acknowledged. The primary knows this server's lag with that precision.
const ACK_DELAY_MAX: Nanos = Nanos::from_millis(100);
/// The first acknowledgement after a dataset is repeated until the stream comes: after this time, then after
/// twice the last one, up to `KEEPALIVE_PERIOD`. A Redis primary needs that:
///
/// 1. P ignores R's first acknowledgement, because it has not yet noticed the end of the child process that
///    sent the dataset. It sends no stream without one.
/// 2. R's next acknowledgement comes a second later. If R is promoted within that second, it has none of the
///    writes since its dataset.
const FIRST_ACK_REPEAT: Nanos = Nanos::from_millis(20);
/// Delay after data that could not be used: the next attempt costs the primary a whole dataset, and may fail
/// in the same way.
const RETRY_DELAY_AFTER_BAD_DATA: Nanos = Nanos::from_secs(10);

/// Part of the error with which a server that is a primary already answers PSYNC FAILOVER. Only the text
/// identifies that case. It is looked for in the quoted reply, where the apostrophe of "can't" is escaped.
const ALREADY_PRIMARY: &str = "be sent to a master";
/// How a restarted primary of a cluster refuses the PSYNC of a replica that is ahead of it.
pub const STARTED_WITH_LESS: &str = "NOMASTERLINK This primary has started with less than you have";

/// What the server has to do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaEvent {
    /// Open a connection; the answer is `connected` or `connect_failed`.
    Connect {
        host: String,
        port: u16,
    },
    Send(Bytes),
    /// Close the connection and drop its input. `connection_closed` is not called for it.
    Disconnect,
    /// The primary has told its lineage. The answer is `request_sync` or `decline`.
    Lineage(String),
    /// The stream continues at the current position; `id`, if given, is the new replication id.
    Continued {
        id: Option<ReplId>,
        /// The primary's lineage as it is now. A failover changes it after the first exchange.
        lineage: Option<String>,
    },
    /// The primary's history is another one; its ids and their ends are given. The answer is `rewind` or
    /// `request_dataset`.
    Diverged(Vec<Position>),
    /// A dataset follows, which has this position. With `only_changes`, commands follow that turn this
    /// server's dataset into it.
    SnapshotBegins {
        position: Position,
        length_bytes: Option<u64>,
        only_changes: bool,
    },
    SnapshotBytes(Bytes),
    /// The dataset is complete. The link waits for `dataset_loaded` or `dataset_refused`.
    SnapshotEnds,
    /// The server that should take over has become a primary, and this server is its replica.
    FailoverAccepted,
    /// That server refused, and the connection has ended.
    FailoverRefused(String),
    Log {
        level: LogLevel,
        message: String,
    },
}

/// The state of the link as in INFO and ROLE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LinkState {
    Connect,
    Connecting,
    Handshake,
    Sync,
    Connected,
}

/// This server's link to its primary.
#[derive(Debug)]
pub struct Replica {
    options: ReplicaOptions,
    /// The position of this server's dataset; `None` if it belongs to no known history.
    position: Option<Position>,
    /// What the next handshake tells the primary with `REPLCONF lineage`.
    lineage: Option<String>,
    state: State,
    failover_state: FailoverState,
    /// Whether no further connection is opened: the configured primary has turned out to be this server itself, or the
    /// link was made for one sync.
    is_last_connection: bool,
    /// When the primary last sent anything on this connection.
    last_heard: Mono,
    /// Silence does not end the connection before this time, because one of its ends was busy.
    excused_until: Mono,
    /// How many bytes were left in the input after the last call. Only bytes beyond these are new.
    unparsed_bytes: usize,
    next_keepalive: Mono,
    /// Delay until the acknowledgement of the dataset is repeated; `None` once the stream has come.
    ack_repeat_delay: Option<Nanos>,
    /// When the dataset or the latest unit of the stream was applied.
    applied_at: Option<Mono>,
    /// The offset up to which this server's append-only file is on disk.
    durable_offset: Option<ReplOffset>,
    /// The offset up to which this server has secured what its primary asked it to, on this connection.
    secured_offset: Option<ReplOffset>,
    /// Since when the link has not been streaming.
    down_since: Mono,
    /// Whether the primary has said that it lacks writes of this server, since `take_is_ahead`.
    is_ahead: bool,
    /// The lines that have been logged since the link was last streaming. A failing attempt is repeated each
    /// second, and would log the same lines each time.
    logged: Vec<String>,
    events: VecDeque<ReplicaEvent>,
}

/// The progress of `PSYNC ... FAILOVER`, with which a former primary asks its successor to take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FailoverState {
    NotNeeded,
    /// The request has not been sent, so it cannot have made the successor a primary.
    Pending,
    Sent,
}

#[derive(Debug)]
enum State {
    Idle { retry_at: Mono },
    Connecting { since: Mono },
    Handshake(Handshake),
    Transfer(Transfer),
    Streaming,
}

impl Replica {
    /// A replica whose dataset has this position, or belongs to no known history.
    pub fn new(options: ReplicaOptions, position: Option<Position>, now: Mono) -> Replica {
        Replica {
            options,
            position,
            lineage: None,
            state: State::Idle { retry_at: now },
            failover_state: FailoverState::NotNeeded,
            is_last_connection: false,
            last_heard: now,
            excused_until: Mono(0),
            unparsed_bytes: 0,
            next_keepalive: now,
            ack_repeat_delay: None,
            applied_at: None,
            durable_offset: None,
            secured_offset: None,
            down_since: now,
            is_ahead: false,
            logged: Vec::new(),
            events: VecDeque::new(),
        }
    }

    /// A former primary that follows one of its replicas, and asks that replica to take over.
    pub fn with_failover(options: ReplicaOptions, position: Option<Position>, now: Mono) -> Replica {
        Replica { failover_state: FailoverState::Pending, ..Replica::new(options, position, now) }
    }

    /// A server that has asked for a sync from this position by other means, and reads the reply to PSYNC next.
    pub fn awaiting_sync(options: ReplicaOptions, position: Option<Position>, now: Mono) -> Replica {
        let state = State::Handshake(Handshake::after_psync(position.is_some()));
        Replica { state, is_last_connection: true, ..Replica::new(options, position, now) }
    }

    pub fn options(&self) -> &ReplicaOptions {
        &self.options
    }

    /// Passwords and announced values apply from the next connection on.
    pub fn set_options(&mut self, options: ReplicaOptions) {
        self.options = options;
    }

    /// Sets the text of `REPLCONF lineage`. Without one, the option is not sent.
    pub fn set_lineage(&mut self, lineage: Option<String>) {
        self.lineage = lineage;
    }

    pub fn poll_event(&mut self) -> Option<ReplicaEvent> {
        self.events.pop_front()
    }

    // --- The connection ---

    /// Reports that the connection of [`ReplicaEvent::Connect`] is open, and begins the handshake.
    pub fn connected(&mut self, now: Mono) {
        assert!(matches!(self.state, State::Connecting { .. }), "a connection was requested");
        self.last_heard = now;
        self.unparsed_bytes = 0;
        self.state = State::Handshake(Handshake::new());
        self.send_command(&[b"PING"]);
    }

    pub fn connect_failed(&mut self, reason: &str, now: Mono) {
        assert!(matches!(self.state, State::Connecting { .. }), "a connection was requested");
        self.log(
            LogLevel::Warning,
            format!("cannot connect to the primary {}: {reason}", self.primary_name()),
        );
        self.state = State::Idle { retry_at: now + self.options.retry_delay };
    }

    /// Handles bytes from the primary. The handshake and the dataset are taken out of `input`. The stream
    /// stays there until the server applies it.
    pub fn data(&mut self, input: &mut BytesMut, now: Mono) {
        // Only new bytes are a sign of life. Otherwise:
        // 1. The link dies silently in the middle of a command, whose first half stays in `input`.
        // 2. The server passes `input` again and again, the timeout never fires, and R never reconnects.
        if input.len() > self.unparsed_bytes {
            self.last_heard = now;
            self.ack_repeat_delay = None;
        }
        loop {
            let has_progressed = match &self.state {
                State::Handshake(_) => self.handshake_data(input, now),
                State::Transfer(_) => self.transfer_data(input, now),
                State::Streaming => false,
                State::Idle { .. } | State::Connecting { .. } => panic!("bytes without a connection"),
            };
            let has_connection = !matches!(self.state, State::Idle { .. } | State::Connecting { .. });
            if !has_progressed || !has_connection {
                break;
            }
        }
        self.unparsed_bytes = input.len();
    }

    /// Reports that the primary or the network has closed the connection.
    pub fn connection_closed(&mut self, now: Mono) {
        self.log(LogLevel::Warning, format!("the connection to the primary {} is lost", self.primary_name()));
        self.wait_for_retry(now + self.delay_after_loss(), now);
    }

    /// After a working link the next attempt follows at once, while the primary's backlog still reaches back. A link
    /// that never worked may be refused each time, and must not spin.
    fn delay_after_loss(&self) -> Nanos {
        if self.is_streaming() { Nanos::ZERO } else { self.options.retry_delay }
    }

    /// Runs the timers that are due: the next connection, the timeout, and signs of life.
    pub fn timeout(&mut self, now: Mono) {
        match &self.state {
            State::Idle { retry_at } if *retry_at <= now => self.connect(now),
            State::Idle { .. } => {}
            // The position is kept. Silence is no refusal, and forgetting it would turn a pause of the
            // primary into a full synchronisation.
            _ if self.silence_deadline() <= now => {
                let delay = self.delay_after_loss();
                self.disconnect_for("it has been silent for longer than repl-timeout", delay, now);
            }
            State::Connecting { .. } | State::Handshake(_) => {}
            // There is no offset to acknowledge yet. Newlines keep the primary from timing out during a long
            // load.
            State::Transfer(_) if self.next_keepalive <= now => {
                self.next_keepalive = now + KEEPALIVE_PERIOD;
                self.events.push_back(ReplicaEvent::Send(Bytes::from_static(b"\n")));
            }
            State::Streaming if self.next_keepalive <= now => self.acknowledge(now),
            State::Transfer(_) | State::Streaming => {}
        }
    }

    pub fn poll_timeout(&self) -> Option<Mono> {
        Some(match &self.state {
            State::Idle { retry_at } => *retry_at,
            State::Connecting { .. } | State::Handshake(_) => self.silence_deadline(),
            State::Transfer(_) | State::Streaming => self.silence_deadline().min(self.next_keepalive),
        })
    }

    // --- What the server has applied ---

    /// Reports that the dataset of `SnapshotBegins` has replaced the old one.
    pub fn dataset_loaded(&mut self, now: Mono) {
        let State::Transfer(transfer) = &self.state else { panic!("a dataset was received") };
        self.position = Some(transfer.position());
        // The append-only file still holds the old dataset. If its offset were reported for the new history,
        // WAITAOF would count writes that are not on this disk.
        self.durable_offset = None;
        self.ack_repeat_delay = Some(FIRST_ACK_REPEAT);
        self.start_streaming(now);
    }

    /// Reports that the dataset cannot be used. This server keeps its old dataset and position.
    pub fn dataset_refused(&mut self, reason: &str, now: Mono) {
        assert!(matches!(self.state, State::Transfer(_)), "a dataset was received");
        self.disconnect_for(reason, RETRY_DELAY_AFTER_BAD_DATA, now);
    }

    /// Answers `Lineage` by going on with PSYNC.
    pub fn request_sync(&mut self) {
        // The server answers events later. Meanwhile an invalid reply may have ended the connection.
        if matches!(self.state, State::Handshake(_)) {
            self.send_psync();
        }
    }

    /// Reports that the history of `Lineage`, `Diverged` or `SnapshotBegins` must not replace this server's, for
    /// example because the primary has returned with older data.
    pub fn decline(&mut self, reason: &str, now: Mono) {
        match self.state {
            State::Handshake(_) => self.fail_handshake(reason, now),
            State::Transfer(_) => self.disconnect_for(reason, RETRY_DELAY_AFTER_BAD_DATA, now),
            // An invalid reply has ended the connection since the event.
            State::Idle { .. } | State::Connecting { .. } | State::Streaming => {}
        }
    }

    /// Reports that the old dataset was deleted to make room for the new one. If the transfer fails now, this
    /// server must not ask to continue from a position whose keys are gone.
    pub fn forget_position(&mut self) {
        assert!(matches!(self.state, State::Transfer(_)), "a dataset is being received");
        self.position = None;
    }

    /// Answers `Diverged` by asking for a rewind to `from`, where the histories parted. `keys` have changed
    /// here since, and each follows the number of its database.
    pub fn rewind(&mut self, from: Position, keys: &[&[u8]]) {
        // An invalid reply may have ended the connection since the event.
        let State::Handshake(handshake) = &mut self.state else { return };
        handshake.expect_rewind();
        let id = from.id.to_string();
        let next = from.offset.next_byte().to_string();
        let mut words = vec![&b"PSYNC"[..], id.as_bytes(), next.as_bytes(), b"REWIND"];
        words.extend(keys);
        // After a clean restart of the primary, this server is ahead only by PINGs and the like.
        let message = match keys {
            [] => format!("no key has changed here since {from}"),
            _ => format!("the histories parted at {from}"),
        };
        self.log(LogLevel::Notice, message);
        self.send_command(&words);
    }

    /// Answers `Diverged` by asking for the whole dataset.
    pub fn request_dataset(&mut self) {
        // An invalid reply may have ended the connection since the event.
        let State::Handshake(handshake) = &mut self.state else { return };
        handshake.expect_psync(false, false);
        self.send_command(&[b"PSYNC", b"?", b"-1"]);
    }

    /// Reports that the connection leads to this server itself. It will be refused, and no other is opened.
    pub fn follows_itself(&mut self) {
        self.is_last_connection = true;
    }

    /// Ends the delay before the next attempt at this time, if it is longer.
    pub fn retry_by(&mut self, at: Mono) {
        if let State::Idle { retry_at } = &mut self.state
            && !self.is_last_connection
        {
            *retry_at = at.min(*retry_at);
        }
    }

    /// Changes the replication id at the current position: see [`ReplicaOptions::renamed_by_stream`].
    pub fn rename(&mut self, id: ReplId) {
        assert!(self.is_streaming(), "the link is streaming");
        self.position.as_mut().expect("a stream has a position").id = id;
    }

    /// Reports that the first `len` bytes of `input` have been applied, and returns them for this server's
    /// own backlog. They have to be whole units: a position inside a transaction would let the next
    /// connection continue with its second half.
    pub fn applied(&mut self, input: &mut BytesMut, len: usize, now: Mono) -> Bytes {
        let unit = input.split_to(len).freeze();
        self.note_applied(len, input.len(), now);
        unit
    }

    /// Like [`Replica::applied`], for a caller that has taken the bytes off the input itself.
    /// `unparsed_bytes` are left there.
    pub fn note_applied(&mut self, len: usize, unparsed_bytes: usize, now: Mono) {
        assert!(self.is_streaming(), "the link is streaming");
        self.next_keepalive = self.next_keepalive.min(now + ACK_DELAY_MAX);
        self.applied_at = Some(now);
        let position = self.position.as_mut().expect("a stream has a position");
        position.offset.0 += len as u64;
        self.unparsed_bytes = unparsed_bytes;
    }

    /// Reports that the stream is invalid, or that one of its commands has failed here. The position is
    /// dropped, so the next synchronisation is a full one: the dataset may differ from the primary's already,
    /// and a partial one would bring the same bytes again.
    pub fn stream_broken(&mut self, reason: &str, now: Mono) {
        assert!(self.is_streaming(), "the link is streaming");
        self.position = None;
        self.disconnect_for(reason, RETRY_DELAY_AFTER_BAD_DATA, now);
    }

    // --- Status ---

    pub fn position(&self) -> Option<Position> {
        self.position
    }

    pub fn is_streaming(&self) -> bool {
        matches!(self.state, State::Streaming)
    }

    /// Whether the primary has said since the last call that it lacks writes of this server.
    pub fn take_is_ahead(&mut self) -> bool {
        std::mem::take(&mut self.is_ahead)
    }

    pub fn link_state(&self) -> LinkState {
        match self.state {
            State::Idle { .. } => LinkState::Connect,
            State::Connecting { .. } => LinkState::Connecting,
            State::Handshake(_) => LinkState::Handshake,
            State::Transfer(_) => LinkState::Sync,
            State::Streaming => LinkState::Connected,
        }
    }

    /// Reports that a long command, here or at the primary, explains the silence until `now`. One silence is excused
    /// for at most `extension_max`, or a server that is often busy would keep a dead connection for ever.
    pub fn excuse_silence(&mut self, extension_max: Nanos, now: Mono) {
        let limit = self.usual_silence_deadline() + extension_max;
        self.excused_until = limit.min(now + self.options.handshake_timeout);
    }

    /// How long this server has been waiting for a connection, an answer or more of the stream.
    pub fn silent_for(&self, now: Mono) -> Nanos {
        match self.state {
            State::Connecting { since } => now.since(since),
            State::Handshake(_) | State::Transfer(_) | State::Streaming => now.since(self.last_heard),
            State::Idle { .. } => Nanos::ZERO,
        }
    }

    /// `master_last_io_seconds_ago`; `None` without a working link.
    pub fn since_last_io(&self, now: Mono) -> Option<Nanos> {
        match self.state {
            State::Transfer(_) | State::Streaming => Some(now.since(self.last_heard)),
            _ => None,
        }
    }

    /// The time since a part of the stream was applied, PING included; `None` before the first sync.
    pub fn since_last_applied(&self, now: Mono) -> Option<Nanos> {
        self.applied_at.map(|at| now.since(at))
    }

    /// `master_link_down_since_seconds`.
    pub fn down_for(&self, now: Mono) -> Option<Nanos> {
        if self.is_streaming() { None } else { Some(now.since(self.down_since)) }
    }

    /// How many bytes of the dataset were received, and its length if that is known.
    pub fn transfer_progress(&self) -> Option<(u64, Option<u64>)> {
        match &self.state {
            State::Transfer(transfer) => Some(transfer.progress()),
            _ => None,
        }
    }

    // --- Transitions ---

    fn connect(&mut self, now: Mono) {
        self.state = State::Connecting { since: now };
        self.log(LogLevel::Notice, format!("connecting to the primary {}", self.primary_name()));
        let ReplicaOptions { host, port, .. } = &self.options;
        self.events.push_back(ReplicaEvent::Connect { host: host.clone(), port: *port });
    }

    /// Handles the next reply of the handshake, and returns whether there was a valid one.
    fn handshake_data(&mut self, input: &mut BytesMut, now: Mono) -> bool {
        let State::Handshake(handshake) = &mut self.state else { unreachable!("checked by the caller") };
        match handshake.read(input) {
            Ok(Some(reply)) => {
                self.handle_reply(reply, now);
                true
            }
            Ok(None) => false,
            Err(reason) => {
                self.fail_handshake(&reason, now);
                false
            }
        }
    }

    /// Ends the connection after a refusal in the handshake.
    fn fail_handshake(&mut self, reason: &str, now: Mono) {
        self.disconnect(reason, now);
        // A successor that was never asked cannot have taken over, so this server can safely be the primary
        // again, and need not hold writes for ever. Once the request has been sent, that could make two
        // primaries.
        if self.failover_state == FailoverState::Pending {
            self.events.push_back(ReplicaEvent::FailoverRefused(reason.to_owned()));
        }
    }

    fn handle_reply(&mut self, reply: HandshakeReply, now: Mono) {
        match reply {
            // Every further command would be refused. Ending here lets the log name the cause.
            HandshakeReply::Pong { wants_password: true } if self.options.password.is_none() => {
                self.fail_handshake("it asks for a password: set 'masterauth'", now);
            }
            HandshakeReply::Pong { .. } => {
                let State::Handshake(handshake) = &mut self.state else {
                    unreachable!("a reply belongs to a handshake")
                };
                let commands = handshake.auth_and_replconf(&self.options, self.lineage.as_deref());
                self.events.push_back(ReplicaEvent::Send(commands));
            }
            HandshakeReply::OptionAnswered { warning, is_last } => {
                if let Some(warning) = warning {
                    self.log(LogLevel::Notice, warning);
                }
                if is_last {
                    self.send_psync();
                }
            }
            HandshakeReply::Lineage(text) => self.events.push_back(ReplicaEvent::Lineage(text)),
            HandshakeReply::FailoverRefused(reason) => self.refuse_failover(reason, now),
            HandshakeReply::FullResync(position) => {
                self.accept_failover();
                self.log(LogLevel::Notice, format!("the primary sends its dataset of {position}"));
                self.next_keepalive = now + KEEPALIVE_PERIOD;
                self.state = State::Transfer(Transfer::new(position, false));
            }
            HandshakeReply::Rewind(position) => {
                self.log(LogLevel::Notice, format!("the primary sends the keys that differ at {position}"));
                self.next_keepalive = now + KEEPALIVE_PERIOD;
                self.state = State::Transfer(Transfer::new(position, true));
            }
            HandshakeReply::Diverged(ids) => {
                self.accept_failover();
                self.events.push_back(ReplicaEvent::Diverged(ids));
            }
            HandshakeReply::Continue(id, lineage) => {
                self.accept_failover();
                let position = self.position.as_mut().expect("+CONTINUE needs a position");
                let new_id = id.filter(|id| *id != position.id && !self.options.renamed_by_stream);
                position.id = new_id.unwrap_or(position.id);
                let position = *position;
                self.log(LogLevel::Notice, format!("the primary goes on from {position}"));
                self.events.push_back(ReplicaEvent::Continued { id: new_id, lineage });
                self.start_streaming(now);
            }
        }
    }

    fn send_psync(&mut self) {
        let (id, next_byte) = match self.position {
            Some(position) => (position.id.to_string(), position.offset.next_byte().to_string()),
            None => ("?".to_owned(), "-1".to_owned()),
        };
        let with_failover = self.failover_state != FailoverState::NotNeeded;
        let State::Handshake(handshake) = &mut self.state else { unreachable!("PSYNC ends a handshake") };
        handshake.expect_psync(self.position.is_some(), with_failover);
        let words: [&[u8]; 4] = [b"PSYNC", id.as_bytes(), next_byte.as_bytes(), b"FAILOVER"];
        self.send_command(if with_failover { &words } else { &words[..3] });
        // From here on the successor may have taken over.
        if with_failover {
            self.failover_state = FailoverState::Sent;
        }
    }

    /// Ends a pending failover as a success. Any positive reply to `PSYNC ... FAILOVER` shows that the
    /// successor has taken over.
    fn accept_failover(&mut self) {
        if self.failover_state != FailoverState::NotNeeded {
            self.failover_state = FailoverState::NotNeeded;
            self.events.push_back(ReplicaEvent::FailoverAccepted);
        }
    }

    /// Handles an error in reply to `PSYNC ... FAILOVER`. "Already a primary" means success. Otherwise:
    ///
    /// 1. P sends the request, and R takes over. The connection ends before the reply. Or an operator who sees the
    ///    handover hang promotes R.
    /// 2. P asks again, and R refuses because it is a primary already.
    /// 3. P takes its role back, and both accept writes.
    fn refuse_failover(&mut self, reason: String, now: Mono) {
        self.disconnect(&format!("it answered {reason} to PSYNC FAILOVER"), now);
        if reason.contains(ALREADY_PRIMARY) {
            self.accept_failover()
        } else {
            self.events.push_back(ReplicaEvent::FailoverRefused(reason))
        }
    }

    /// Handles the next part of the dataset, and returns whether there was a valid one.
    fn transfer_data(&mut self, input: &mut BytesMut, now: Mono) -> bool {
        let State::Transfer(transfer) = &mut self.state else { unreachable!("checked by the caller") };
        let event = match transfer.read(input) {
            Ok(None) => return false,
            Ok(Some(TransferPart::Header { length_bytes })) => {
                let position = transfer.position();
                let only_changes = transfer.has_only_changes();
                ReplicaEvent::SnapshotBegins { position, length_bytes, only_changes }
            }
            Ok(Some(TransferPart::Bytes(bytes))) => ReplicaEvent::SnapshotBytes(bytes),
            Ok(Some(TransferPart::End)) => ReplicaEvent::SnapshotEnds,
            Err(reason) => {
                self.disconnect(&reason, now);
                return false;
            }
        };
        self.events.push_back(event);
        true
    }

    fn start_streaming(&mut self, now: Mono) {
        self.applied_at = Some(now);
        self.logged.clear();
        self.state = State::Streaming;
        // An answer from an earlier connection may belong to another primary's history, and must not pass for
        // an answer to this one's requests.
        self.secured_offset = None;
        self.acknowledge(now);
    }

    /// Closes the connection.
    fn disconnect(&mut self, reason: &str, now: Mono) {
        self.disconnect_for(reason, self.options.retry_delay, now);
    }

    /// Closes the connection; the next attempt follows after `delay`.
    fn disconnect_for(&mut self, reason: &str, delay: Nanos, now: Mono) {
        self.log(LogLevel::Warning, format!("leaving the primary {}: {reason}", self.primary_name()));
        self.is_ahead |= reason.contains(STARTED_WITH_LESS);
        self.events.push_back(ReplicaEvent::Disconnect);
        self.wait_for_retry(now + delay, now);
    }

    fn wait_for_retry(&mut self, retry_at: Mono, now: Mono) {
        self.ack_repeat_delay = None;
        // Only the end of a working link starts this clock, and each such end starts it anew. Failovers judge
        // the age of this server's data by it, so failed attempts must not make the data look fresh.
        if self.is_streaming() {
            self.down_since = now;
        }
        self.state =
            State::Idle { retry_at: if self.is_last_connection { Mono(u64::MAX) } else { retry_at } };
    }

    /// When the primary will have been silent for too long.
    fn silence_deadline(&self) -> Mono {
        self.usual_silence_deadline().max(self.excused_until)
    }

    fn usual_silence_deadline(&self) -> Mono {
        match self.state {
            State::Connecting { since } => since + self.options.handshake_timeout,
            State::Handshake(_) => self.last_heard + self.options.handshake_timeout,
            _ => self.last_heard + self.options.timeout,
        }
    }

    fn send_command(&mut self, words: &[&[u8]]) {
        let mut bytes = BytesMut::new();
        encode_command(&mut bytes, words.iter().copied());
        self.events.push_back(ReplicaEvent::Send(bytes.freeze()));
    }

    /// Logs a line, unless it has been logged since the link was last streaming.
    fn log(&mut self, level: LogLevel, message: String) {
        if self.logged.contains(&message) {
            return;
        }
        if !self.is_streaming() {
            if self.logged.len() >= LOGGED_MAX {
                self.logged.clear();
            }
            self.logged.push(message.clone());
        }
        self.events.push_back(ReplicaEvent::Log { level, message });
    }

    fn primary_name(&self) -> String {
        format!("{}:{}", self.options.host, self.options.port)
    }
}

impl LinkState {
    pub fn as_str(self) -> &'static str {
        match self {
            LinkState::Connect => "connect",
            LinkState::Connecting => "connecting",
            LinkState::Handshake => "handshake",
            LinkState::Sync => "sync",
            LinkState::Connected => "connected",
        }
    }
}
