//! The record of a program's connections and commands, as they pass the network. The checkers in `anomalies`
//! judge the program by this record.
//!
//! # Terms
//!
//! - A **program** is one of the user's unmodified programs. Each restart begins a new **process** of it.
//! - A **position** is an index into one of the lists of a [`Traffic`], usually that of the commands.
//! - A command has four times. It is **sent** by the program, has **arrived** when the server reads it, is
//!   **replied** to when the server writes the reply, and is **answered** when that reply reaches the
//!   program.
//! - A connection is **tapped** if the server's end is observed too. Only then can a lost request be told
//!   from a lost reply.
//! - A **dial** is an attempt to connect.
//! - An **activity** is something that a program keeps doing: it listens to a channel, asks a queue for jobs,
//!   or repeats another command at its own pace. The last kind is a **routine**.
//! - A **put** adds a job to a queue, and a **take** hands it out. A take is a **pop** if the server forgets
//!   the job, and a **claim** if the server keeps it until the consumer confirms it.
//!
//! # The normal course
//!
//! 1. Each connection of the program gets a log, which sees the bytes of both directions (`connection_log`).
//! 2. The log parses each request into a [`Command`], and adds the reply and the times as they become known.
//! 3. The commands show the program's activities (`consumers`, `routines`) and its unconfirmed jobs
//!    (`claims`). The run is prolonged while an activity may still resume or a job may be handed out again.
//! 4. After the run, the checkers read the record.

pub mod activity;
pub mod claims;
mod command;
pub mod connection_log;
mod consumers;
mod definition;
pub(crate) mod queues;
pub(crate) mod routines;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;

use activity::{Activity, DELAY_MAX};
pub use command::Command;
pub(crate) use command::{MILLISECONDS, Script, elements, normalize, pairs, shown};
pub use definition::{Access, Definition, define};

/// The most memory that one program's record may take. Later traffic is reported as not judged.
const RECORD_BYTES_MAX: usize = 512 << 20;

/// The most memory for the originals of one program's long words. Without them, a retry may stay unclear.
const LONG_WORD_BYTES_MAX: usize = 64 << 20;

/// After this long without an arrival, nothing tells any more whether the program has read its socket.
const ARRIVALS_APART_MAX: Nanos = Nanos::from_secs(10);

/// A connection counts as blocked by a full socket only if unread bytes have piled up for longer than this before it
/// stalled. After a short pile-up, the cause of a stall may as well be the network.
const PILE_UP_MIN: Nanos = Nanos::from_secs(10);
/// A dial that takes this long counts as a failure even if it succeeds. It is the time after which a lost SYN is sent
/// again.
const SLOW_DIAL_MIN: Nanos = Nanos::from_secs(1);
/// The time that a program gets to load a script after its first NOSCRIPT.
const SCRIPT_LOAD_TIME: Nanos = Nanos::from_secs(1);
/// The value of [`Connection::unreadable`] for a connection that carries HTTP.
pub const HTTP: &str = "HTTP";

pub type SharedTraffic = Rc<RefCell<Traffic>>;

/// Everything that one program has sent and received, over all of its processes.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// The commands of all connections, in the order in which they were sent.
    pub commands: Vec<Command>,
    pub connections: Vec<Connection>,
    /// Attempts to connect that have failed, or taken a second or more.
    pub failed_dials: Vec<Dial>,
    pub(crate) subscriptions: Vec<Subscription>,
    /// When each process of the program was started. The list is empty outside the simulator (`squall real`), where
    /// neither a start nor the end of a connection is seen.
    pub starts: Vec<Mono>,
    /// The number of connections from other machines.
    pub accepted: u64,
    pub datagrams: usize,
    /// The scripts whose text the program has sent, by their SHA-1.
    pub(crate) scripts: BTreeMap<Bytes, Script>,
    /// When the record became too large.
    pub(crate) full_since: Option<Mono>,
    /// For the SHA-1 of each missing script, the time since which NOSCRIPT has been the reply.
    missing_scripts: BTreeMap<Bytes, Mono>,
    /// The waker of a task that waits for the next reply. It is woken and removed when a server writes to the
    /// program.
    pub reply_waker: Option<std::task::Waker>,
    /// An estimate of the memory that the record takes.
    bytes: usize,
    /// The size of the originals of shortened words, which have a limit of their own.
    long_word_bytes: usize,
}

/// A connection that the program has opened.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    pub peer: String,
    pub port: u16,
    pub(crate) opened: Mono,
    /// When the program closed its end.
    pub closed: Option<Mono>,
    /// When the program was told that the connection had ended.
    pub broken: Option<Mono>,
    /// When the peer closed its end or died, whether the program was told or not.
    pub(crate) peer_closed: Option<Mono>,
    /// Since when nothing has arrived of what the peer has written.
    pub stalled: Option<Mono>,
    /// Whether the peer's end is seen, so that it is known which requests have arrived.
    pub(crate) is_tapped: bool,
    /// What the connection carries, if that cannot be read.
    pub unreadable: Option<&'static str>,
    /// The arrival time and the status of each response, if the connection carries HTTP.
    pub statuses: Vec<(Mono, u16)>,
    /// When the first bytes arrived since the program was last seen to read.
    first_unread: Mono,
    /// When bytes last arrived in the program's socket.
    last_arrival: Mono,
    /// How much lay unread in the socket just before that last arrival. The number comes from the kernel and is no
    /// exact count of bytes, so only its growth means something.
    backlog: usize,
}

impl Connection {
    /// The time since which the program has evidently not read its socket.
    ///
    /// Reads are not observed. Only each arrival shows whether the earlier bytes are still there. So there are two
    /// kinds of evidence:
    ///
    /// - Bytes have arrived recently, and found earlier ones unread.
    /// - Unread bytes have piled up for long, and now the peer's further bytes cannot arrive, as the socket is full.
    ///
    /// Otherwise the result is `None`. The subscriber of a quiet channel may have read everything since the last
    /// arrival, and must not be accused.
    pub(crate) fn unread_since(&self, now: Mono) -> Option<Mono> {
        let piled_up_for = self.last_arrival.since(self.first_unread);
        let is_piling_up = piled_up_for > Nanos::ZERO && now.since(self.last_arrival) <= ARRIVALS_APART_MAX;
        let is_socket_full = piled_up_for > PILE_UP_MIN && self.stalled.is_some();
        (is_piling_up || is_socket_full).then_some(self.first_unread)
    }
}

/// An attempt to connect.
#[derive(Clone, Debug)]
pub struct Dial {
    pub peer: String,
    pub port: u16,
    pub begun: Mono,
    /// When the attempt failed or succeeded. `None` if the program gave up first.
    pub ended: Option<Mono>,
    /// Whether the attempt succeeded, but only after a second or more.
    pub was_only_slow: bool,
}

/// A confirmed subscription of one connection to one channel or pattern.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    pub(crate) channel: Bytes,
    /// The position of the command that subscribed.
    pub(crate) command: usize,
    /// When the server ended the subscription unasked, as it does when the channel's slot moves.
    pub(crate) revoked: Option<Mono>,
}

impl Traffic {
    /// The activities of the program's last process. They are known only from a complete record of a
    /// simulated run: in a truncated record, each activity would seem to stop where the record does. `trouble` is the
    /// time of the run's first fault or order.
    pub fn activities(&self, scenario: &Scenario, trouble: Option<Mono>, now: Mono) -> Vec<Activity> {
        if self.full_since.is_some() || self.starts.is_empty() {
            return Vec::new();
        }
        [consumers::consumers(self, scenario, trouble, now), routines::routines(self, now)].concat()
    }

    /// Records the beginning of a dial. The dial counts as failed until it succeeds, because no end is
    /// reported for one that the program gives up.
    pub fn dialed(&mut self, begun: Mono, peer: &str, port: u16) {
        if self.reserve(begun, size_of::<Dial>() + peer.len()) {
            self.failed_dials.push(Dial {
                peer: peer.to_owned(),
                port,
                begun,
                ended: None,
                was_only_slow: false,
            });
        }
    }

    /// Records the end of the latest open dial to this address. Earlier open ones have been given up.
    pub fn dial_ended(&mut self, at: Mono, peer: &str, port: u16, has_succeeded: bool) {
        let is_open_dial = |dial: &Dial| dial.ended.is_none() && dial.port == port && dial.peer == peer;
        let Some(position) = self.failed_dials.iter().rposition(is_open_dial) else { return };
        let dial = &mut self.failed_dials[position];
        dial.ended = Some(at);
        dial.was_only_slow = has_succeeded;
        if has_succeeded && at.since(dial.begun) < SLOW_DIAL_MIN {
            self.failed_dials.remove(position);
        }
    }

    /// Notes the reply to a script, and whether the program keeps calling a script that it knows to be
    /// missing.
    fn script_answered(&mut self, at: Mono, position: usize) {
        let command = &mut self.commands[position];
        let Some(sha) = command.words.get(1) else { return };
        if command.error().is_some_and(|error| error.starts_with("NOSCRIPT")) {
            let since = *self.missing_scripts.entry(sha.clone()).or_insert(at);
            // Requests that were under way at the first NOSCRIPT are not the program's fault.
            command.ignores_noscript = command.sent.since(since) >= SCRIPT_LOAD_TIME;
        } else {
            self.missing_scripts.remove(sha);
        }
    }

    /// Adds `bytes` to the size of the record, and returns whether the record still has room.
    fn reserve(&mut self, at: Mono, bytes: usize) -> bool {
        self.bytes += bytes;
        if self.bytes > RECORD_BYTES_MAX {
            self.full_since.get_or_insert(at);
        }
        self.full_since.is_none()
    }

    /// When the program sent its first request. For an unreadable connection, the opening stands in for that.
    pub fn first_sent(&self) -> Option<Mono> {
        let unreadable = self.connections.iter().filter(|it| it.unreadable.is_some()).map(|it| it.opened);
        unreadable.chain(self.commands.first().map(|command| command.sent)).min()
    }

    /// When the command's connection ended without a reply.
    pub fn abandoned(&self, command: &Command) -> Option<Mono> {
        let connection = &self.connections[command.connection];
        let end = connection.broken.or(connection.closed).filter(|_| command.answered.is_none());
        end.map(|end| end.max(command.sent))
    }

    /// Whether the program's last process still waits at `now` for the reply to a command that accesses data, and that
    /// may not block for ever.
    pub(crate) fn is_open_request(&self, command: &Command, now: Mono) -> bool {
        command.answered.is_none()
            && command.access.uses_keys_or_channels()
            && command.due().is_some()
            && self.full_since.is_none()
            && self.starts.last().is_some_and(|started| *started <= command.sent)
            && self.connections[command.connection].unreadable.is_none()
            && self.abandoned(command).is_none_or(|at| at >= now)
    }

    /// Whether a reply is overdue on a connection that the program believes to be working. An open request always
    /// counts, since other threads may be served meanwhile. A handshake or a PING counts only if no later command was
    /// answered, because libraries leave those behind when they turn to another server.
    pub fn lacks_a_reply(&self, now: Mono) -> bool {
        let last = self.commands.iter().rev().take_while(|it| it.answered.is_none());
        let open = self.commands.iter().filter(|it| self.is_open_request(it, now));
        let awaited = last.filter(|it| self.abandoned(it).is_none()).chain(open);
        awaited.filter_map(Command::due).any(|due| now.since(due) >= DELAY_MAX)
    }

    /// The commands of the transaction to which a command belongs, or else that command alone.
    pub(crate) fn transaction_of<'a>(&'a self, command: &'a Command) -> Vec<&'a Command> {
        let Some(positions) = command.transaction.clone() else { return vec![command] };
        self.commands[positions].iter().filter(|member| member.connection == command.connection).collect()
    }

    /// The number of the process that ran at this time.
    pub(crate) fn process_at(&self, time: Mono) -> usize {
        self.starts.partition_point(|start| *start <= time)
    }

    /// A number for each connection, such that connections with equal numbers were never busy together.
    pub fn lanes(&self) -> Vec<usize> {
        let mut spans: BTreeMap<usize, (Mono, Mono)> = BTreeMap::new();
        for command in &self.commands {
            let end = command.answered.or(self.abandoned(command)).unwrap_or(Mono(u64::MAX));
            let span = spans.entry(command.connection).or_insert((command.sent, end));
            span.1 = span.1.max(end);
        }
        let mut busy_until: Vec<Mono> = Vec::new();
        let mut lanes = vec![0; self.connections.len()];
        for (connection, (from, until)) in spans {
            let lane = busy_until.iter().position(|busy| *busy < from).unwrap_or(busy_until.len());
            busy_until.resize(busy_until.len().max(lane + 1), until);
            busy_until[lane] = until;
            lanes[connection] = lane;
        }
        lanes
    }
}
