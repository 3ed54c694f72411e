//! The stream from this server's primary: its commands are executed as they come, and what has been
//! executed, in whole units (a command, or MULTI to EXEC), becomes this server's history.
//!
//! ```text
//!   input:  [ applied, taken off ][ MULTI, commands read and queued ][ half a command ]
//!                                 0                                  read
//! ```
//!
//! Commands that change no data, such as PUBLISH and PING, are passed on to this server's replicas, but are
//! left out of its append-only file. Bytes that have not been applied stay in the link's input. If the link
//! closes they are dropped, and the primary sends them again.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use squall_clock::Mono;
use squall_commands::readers::differs_at_valkey;
use squall_commands::table::CommandLookup;
use squall_commands::{Engine, LogLevel, NodeControl, Session, cross_shard};
use squall_replication::Position;
use squall_resp::{Args, Limits, Output, Parsed, RequestParser, long_input};
use squall_store::rdb::Author;

use super::group::record_in;
use super::primary_link::PrimaryLink;

/// Errors of the primary's commands that are logged one by one. After them, every thousandth is logged.
const ERRORS_LOGGED: u64 = 10;
const ERRORS_LOGGED_EVERY: u64 = 1_000;

/// Executes the stream's commands.
pub(crate) struct StreamApplier {
    session: Session,
    /// The database that was selected before the last `execute`.
    db_before: usize,
    parser: RequestParser,
    /// Length of the incomplete transaction at the front of the input.
    read: usize,
    /// The number of commands that have been read of the incomplete unit.
    read_commands: u64,
    /// The number of applied commands that have not been added to the history yet.
    applied_commands: u64,
    /// The ranges of the input that are left out of the append-only file.
    unlogged: Vec<Range<usize>>,
    /// Replies, which are dropped.
    discarded_output: Output,
    errors: u64,
    /// Whether this server belongs to a group, whose records divide the stream.
    is_member: bool,
}

/// The link's input while it is executed. A long input is frozen, so that values and the backlog can share
/// its memory without a copy. On drop, the unapplied rest returns to the link's buffer.
pub(crate) struct StreamInput<'a> {
    buffer: &'a mut BytesMut,
    pub long: Option<Bytes>,
}

impl StreamInput<'_> {
    pub fn of(buffer: &mut BytesMut) -> StreamInput<'_> {
        StreamInput { long: long_input::share(buffer), buffer }
    }

    pub fn bytes(&self) -> &[u8] {
        self.long.as_deref().unwrap_or(self.buffer)
    }

    fn split_to(&mut self, len: usize) -> Bytes {
        match &mut self.long {
            Some(long) => long.split_to(len),
            None => self.buffer.split_to(len).freeze(),
        }
    }
}

impl Drop for StreamInput<'_> {
    fn drop(&mut self) {
        if let Some(rest) = self.long.take() {
            *self.buffer = long_input::unshare(rest);
        }
    }
}

/// How far `StreamApplier::execute` has come.
pub(crate) enum Progress {
    /// This many bytes at the front have been applied.
    Applied(usize),
    /// The stream cannot go on after the first `applied` bytes.
    Broken { applied: usize, reason: String },
    /// The unit at the front has been applied: a record of the group's protocol. The rest of the input
    /// follows.
    Record { applied: usize, text: String },
}

impl Progress {
    /// The record that has been applied, if any.
    pub fn record(&self) -> Option<&str> {
        match self {
            Progress::Record { text, .. } => Some(text),
            Progress::Applied(_) | Progress::Broken { .. } => None,
        }
    }
}

/// One or more whole units that have been applied, and now continue this server's history.
pub(super) struct AppliedUnit {
    pub stream: Bytes,
    /// The ranges of `stream` that are left out of the append-only file.
    pub unlogged: Vec<Range<usize>>,
    pub commands: u64,
    /// The databases that are selected before and after `stream`.
    pub begins_in: usize,
    pub ends_in: usize,
    pub position: Option<Position>,
}

impl PrimaryLink {
    /// Takes the applier back, and splits what it has applied off `input`. Returns those units, and the
    /// reason if the stream is broken.
    pub fn applied(
        &mut self,
        mut applier: StreamApplier,
        progress: Progress,
        input: &mut StreamInput<'_>,
        now: Mono,
    ) -> (Option<AppliedUnit>, Option<String>) {
        let (applied, broken) = match progress {
            Progress::Applied(applied) | Progress::Record { applied, .. } => (applied, None),
            Progress::Broken { applied, reason } => (applied, Some(reason)),
        };
        let begins_in = applier.db_before;
        let ends_in = applier.db();
        let commands = std::mem::take(&mut applier.applied_commands);
        let unlogged = if applier.unlogged.is_empty() { Vec::new() } else { applier.take_unlogged(applied) };
        self.applier = Some(applier);
        if applied == 0 {
            return (None, broken);
        }
        let stream = input.split_to(applied);
        self.replica.note_applied(stream.len(), input.bytes().len(), now);
        let position = self.replica.position();
        (Some(AppliedUnit { stream, unlogged, commands, begins_in, ends_in, position }), broken)
    }

    /// Sends an acknowledgement if the primary has asked for one, or disconnects if the stream is broken. To
    /// be called once the applied units are in this server's history.
    pub fn answer_stream(&mut self, broken: Option<String>, now: Mono) {
        if let Some(reason) = broken {
            self.replica.stream_broken(&reason, now);
        } else if std::mem::take(&mut self.acknowledgement_wanted) {
            self.replica.acknowledge(now);
        }
    }
}

impl StreamApplier {
    pub fn new(engine: &mut Engine, primary: String, db: usize) -> StreamApplier {
        let mut session = Session::primary_link(engine.clients.next_id(), primary, engine.data.now);
        session.db = db;
        StreamApplier {
            session,
            db_before: db,
            parser: RequestParser::new(),
            read: 0,
            read_commands: 0,
            applied_commands: 0,
            unlogged: Vec::new(),
            discarded_output: Output::new(),
            errors: 0,
            is_member: !engine.config.group_members.is_empty(),
        }
    }

    pub fn session(&self) -> &Session {
        &self.session
    }

    /// The link is open, from this local address.
    pub fn connected_from(&mut self, local: &str) {
        self.session.local_address = local.to_owned();
    }

    /// How many bytes are missing of the argument in which the input ends.
    pub fn bytes_wanted(&self, input_len: usize) -> usize {
        self.parser.bytes_wanted(input_len.saturating_sub(self.read))
    }

    /// The database that the stream has selected.
    pub fn db(&self) -> usize {
        self.session.db
    }

    /// Another dataset has been loaded. Its stream begins in `db`.
    pub fn start_at(&mut self, db: usize) {
        self.forget_unapplied();
        self.session.db = db;
    }

    /// Takes the unlogged ranges within the first `applied` bytes. Later ranges are shifted, because those
    /// bytes are about to leave the input.
    fn take_unlogged(&mut self, applied: usize) -> Vec<Range<usize>> {
        let later = self.unlogged.partition_point(|part| part.start < applied);
        let rest = self.unlogged.split_off(later);
        let back = |part: Range<usize>| part.start - applied..part.end - applied;
        std::mem::replace(&mut self.unlogged, rest.into_iter().map(back).collect())
    }

    /// The link is closed: drops the incomplete transaction.
    pub fn forget_unapplied(&mut self) {
        self.parser.reset();
        self.read = 0;
        self.read_commands = 0;
        self.unlogged.clear();
        self.session.transaction = None;
    }

    /// Executes the complete commands in `input`, and stops early at a record of the group.
    pub fn execute(&mut self, engine: &mut Engine, control: &mut dyn NodeControl, input: &[u8]) -> Progress {
        self.db_before = self.session.db;
        let mut applied = 0;
        loop {
            let rest = &input[self.read..];
            // The stream consists of commands. Anything else means that the two servers disagree about the
            // offset.
            if rest.first().is_some_and(|byte| !b"*\r\n".contains(byte)) {
                let reason = "its stream does not go on with a command".to_owned();
                return Progress::Broken { applied, reason };
            }
            let consumed = match self.parser.parse(rest, &Limits::OF_SERVERS) {
                Ok(Parsed::Incomplete) => break,
                Ok(Parsed::Empty { consumed }) => consumed,
                Ok(Parsed::Command { consumed }) => {
                    let record =
                        record_in(self.parser.args(rest)).filter(|_| self.is_member).map(str::to_owned);
                    if record.is_some() && applied > 0 {
                        // A record may change the replication id. What precedes it has to enter the history
                        // under the earlier id first, so the record waits for the next call.
                        break;
                    }
                    if let Err(reason) = self.execute_one(engine, control, rest) {
                        return Progress::Broken { applied, reason };
                    }
                    self.read_commands += 1;
                    if is_for_replicas_alone(self.parser.args(rest)) {
                        self.unlogged.push(self.read..self.read + consumed);
                    }
                    if let Some(text) = record {
                        self.applied_commands += std::mem::take(&mut self.read_commands);
                        return Progress::Record { applied: consumed, text };
                    }
                    consumed
                }
                Err(error) => {
                    let reason = format!("its stream is no sequence of commands: {error}");
                    return Progress::Broken { applied, reason };
                }
            };
            self.read += consumed;
            // The commands of a transaction count only with their EXEC:
            // 1. R counts MULTI and a queued SET as applied, and the link breaks.
            // 2. R drops the open transaction, and continues from the offset behind the SET.
            // 3. The SET is never executed, although R counts as in sync.
            if self.session.transaction.is_none() {
                applied = self.read;
                self.applied_commands += std::mem::take(&mut self.read_commands);
            }
        }
        self.read -= applied;
        Progress::Applied(applied)
    }

    /// Executes a command. An error ends the link: the command has succeeded at the primary, so a replica
    /// that skipped it would count as in sync with different data.
    fn execute_one(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        rest: &[u8],
    ) -> Result<(), String> {
        let args = self.parser.args(rest);
        if engine.data.author == Author::Valkey && differs_at_valkey(args) {
            return Err(format!("its command '{}' may have another effect here", args.at(0).escape_ascii()));
        }
        if engine.replay(&mut self.session, &mut self.discarded_output, args, control) {
            return Ok(());
        }
        engine.stats.unexpected_errors += 1;
        let name = args.at(0).escape_ascii();
        if !matches!(engine.table.find(args), CommandLookup::Row(_)) {
            return Err(format!("its command '{name}' does not exist here"));
        }
        if !is_for_replicas_alone(args) && !may_fail(args) {
            return Err(format!("its command '{name}' fails here"));
        }
        self.errors += 1;
        if self.errors <= ERRORS_LOGGED || self.errors.is_multiple_of(ERRORS_LOGGED_EVERY) {
            control.log(
                LogLevel::Warning,
                format!("the primary's command '{name}' fails here (error {})", self.errors),
            );
        }
        Ok(())
    }
}

/// Whether the command leaves the dataset unchanged, so that the append-only file does not need it.
/// `CLUSTER SYNCSLOTS NOTE` is logged, because the records of slot migrations belong to the dataset. So do those of
/// requests across shards.
pub(super) fn is_for_replicas_alone(args: Args<'_>) -> bool {
    const NAMES: [&[u8]; 5] = [b"PING", b"PUBLISH", b"SPUBLISH", b"REPLCONF", b"CLUSTER"];
    let is = |at, word: &[u8]| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
    let command = args.at(0);
    NAMES.iter().any(|name| command.eq_ignore_ascii_case(name))
        && !(is(1, b"syncslots") && is(2, b"note"))
        && cross_shard::record_in(args).is_none()
}

/// Whether the command can fail although the datasets are equal. Older servers send a script as it was
/// called, even if it has failed there too. CLUSTER fails if this server is in no cluster.
fn may_fail(args: Args<'_>) -> bool {
    const NAMES: [&[u8]; 4] = [b"EVAL", b"EVALSHA", b"FCALL", b"CLUSTER"];
    NAMES.iter().any(|name| args.at(0).eq_ignore_ascii_case(name))
}
