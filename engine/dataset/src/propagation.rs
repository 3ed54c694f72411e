//! What replicas and the append-only file get to know of a command: a stream of commands in RESP, with SELECT
//! before a change of database and MULTI/EXEC around commands that must be applied together.
//!
//! A write that changed `dirty` is propagated as the client sent it, unless its handler calls
//! [`Propagation::replace`] to propagate other commands or [`Propagation::suppress`] to propagate none.
//! [`Propagation::add`] propagates additional commands, such as the DEL of an expired key.
//! [`Propagation::replace_for_replicas`] is for commands without data, which the append-only file does not
//! need. The effects of one client request are applied together, and EXEC is one request.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use squall_resp::{Args, encode_command, encode_command_with, long_input};
use squall_store::Slot;

/// Capacity of the buffer for one request that is kept for the next.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// The commands to propagate that the node has not taken yet.
#[derive(Default)]
pub struct Propagation {
    /// Whether there are replicas or a backlog. If nothing consumes the stream, nothing is encoded.
    pub feeds_replicas: bool,
    /// Set while slots are being migrated.
    find_subject: Option<SubjectFinder>,
    /// The commands of the stream that have a subject, each with its database and its bytes.
    subjects: Vec<(Subject, usize, Range<usize>)>,
    /// Whether the append-only file is enabled.
    pub feeds_aof: bool,
    /// True while commands of the primary run. The node forwards their bytes itself.
    is_muted: bool,
    /// Encoded commands, ready to be taken, and their number.
    stream: BytesMut,
    stream_commands: u64,
    /// Parts of the stream that precede `stream`: long arguments, and what lies before each. And their length.
    earlier_parts: Vec<Bytes>,
    earlier_bytes: usize,
    /// The input that the current request lies in, if that is long.
    long_input: Option<Bytes>,
    /// Arguments of the current request that were not copied, each after its place in `encoded`.
    long_args: VecDeque<(usize, Bytes)>,
    /// The database selected at the end of the stream. `None` if the next command is preceded by SELECT.
    stream_db: Option<usize>,
    /// The database that the latest SELECT has named.
    last_db: usize,
    /// The parts of the stream that the append-only file does not get.
    replica_only_ranges: Vec<Range<usize>>,
    /// The effects of the current request, encoded one after the other. They are copied to the stream at its end, because
    /// MULTI has to precede them if there are several.
    effects: Vec<PropagatedCommand>,
    encoded: BytesMut,
    /// How the current command is propagated.
    mode: PropagationMode,
    /// The database of the current command.
    db: usize,
    /// The effects of a script that waits for its next time slice.
    paused_request: Option<PausedRequest>,
}

/// What a propagated command changes.
#[derive(Clone, Copy)]
pub enum Subject {
    /// Keys whose names hash to this slot.
    Keys(Slot),
    Databases,
}

pub type SubjectFinder = fn(&[&[u8]]) -> Option<Subject>;

/// The effects of an unfinished request, kept apart from those of other requests.
struct PausedRequest {
    effects: Vec<PropagatedCommand>,
    encoded: BytesMut,
    long_args: VecDeque<(usize, Bytes)>,
    mode: PropagationMode,
    db: usize,
}

/// The effects of a request that has run on lent keys, in another dataset.
pub(crate) struct LentEffects {
    effects: Vec<PropagatedCommand>,
    encoded: BytesMut,
}

/// One propagated command of the current request.
#[derive(Clone, Copy)]
struct PropagatedCommand {
    db: usize,
    /// Where the command ends in `encoded`.
    end: usize,
    /// Whether the append-only file gets it, too.
    for_aof: bool,
    /// Whether it may be applied without the others.
    is_apart: bool,
    subject: Option<Subject>,
}

/// How a command that changed something is propagated.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum PropagationMode {
    /// As the client sent it.
    #[default]
    Verbatim,
    /// By the commands that its handler recorded, if any.
    Custom,
}

impl Propagation {
    /// Propagates `command` instead of the current command. Several calls propagate several commands.
    pub fn replace(&mut self, command: &[&[u8]]) {
        self.mode = PropagationMode::Custom;
        self.add(self.db, command);
    }

    /// Does not propagate the current command.
    pub fn suppress(&mut self) {
        self.mode = PropagationMode::Custom;
    }

    /// Propagates `command` in database `db`, before the current command.
    pub fn add(&mut self, db: usize, command: &[&[u8]]) {
        if self.has_consumers() {
            self.encode(command.iter().copied());
            self.end_effect(db, true, self.find_subject.and_then(|find| find(command)));
        }
    }

    /// After a command is encoded.
    #[inline(always)]
    fn end_effect(&mut self, db: usize, for_aof: bool, subject: Option<Subject>) {
        let end = self.encoded.len();
        self.effects.push(PropagatedCommand { db, end, for_aof, is_apart: false, subject });
    }

    /// A slot migration learns the subject of each further command. `None` ends that.
    pub fn feed_slot_migration(&mut self, find_subject: Option<SubjectFinder>) {
        self.find_subject = find_subject;
        self.subjects.retain(|_| find_subject.is_some());
    }

    #[inline]
    pub fn feeds_slot_migration(&self) -> bool {
        self.find_subject.is_some()
    }

    /// Call it together with [`Propagation::take`].
    pub fn take_subjects(&mut self) -> Vec<(Subject, usize, Range<usize>)> {
        std::mem::take(&mut self.subjects)
    }

    /// The next requests lie in this input, if it is long.
    pub(crate) fn set_long_input(&mut self, input: Option<Bytes>) {
        self.long_input = input;
    }

    /// A long argument of the current request, without a copy.
    #[inline]
    pub(crate) fn keep_long(&self, arg: &[u8]) -> Option<Bytes> {
        long_input::keep(self.long_input.as_ref()?, arg)
    }

    #[inline]
    fn encode<'a>(&mut self, args: impl ExactSizeIterator<Item = &'a [u8]>) {
        let Some(input) = &self.long_input else { return encode_command(&mut self.encoded, args) };
        encode_command_with(&mut self.encoded, args, |out, arg| match long_input::keep(input, arg) {
            Some(arg) => self.long_args.push_back((out.len(), arg)),
            None => out.extend_from_slice(arg),
        });
    }

    /// The command that was added last may be applied without the others of its request.
    pub(crate) fn set_last_apart(&mut self) {
        if self.has_consumers()
            && let Some(last) = self.effects.last_mut()
        {
            last.is_apart = true;
        }
    }

    /// Propagates `command` instead of the current command, but only to replicas.
    pub fn replace_for_replicas(&mut self, command: &[&[u8]]) {
        self.mode = PropagationMode::Custom;
        if self.feeds_replicas && !self.is_muted {
            encode_command(&mut self.encoded, command.iter().copied());
            self.end_effect(self.db, false, self.find_subject.and_then(|find| find(command)));
        }
    }

    /// Appends a record of the observer's consumer to the stream. It names its databases itself.
    pub fn append_record(&mut self, args: &[&[u8]]) {
        self.write_select(self.last_db);
        encode_command(&mut self.stream, args.iter().copied());
        self.stream_commands += 1;
    }

    /// The effects of the current command are in the consumer's open batch. An empty command stands for them, so that the
    /// request counts as unfinished until it ends.
    #[inline]
    pub fn leave_to_batch(&mut self) {
        self.suppress();
        if self.effects.is_empty() {
            self.end_effect(self.db, true, None);
        }
    }

    /// How far the effects of the current request go.
    pub fn mark(&self) -> (usize, usize) {
        (self.effects.len(), self.encoded.len())
    }

    /// Takes back what the current command has propagated since `mark`. `None` if it stands for itself.
    pub fn take_since(&mut self, (effects, bytes): (usize, usize)) -> Option<BytesMut> {
        let taken = BytesMut::from(&self.encoded[bytes..]);
        self.effects.truncate(effects);
        self.encoded.truncate(bytes);
        self.long_args.retain(|(at, _)| *at < bytes);
        (self.mode == PropagationMode::Custom).then_some(taken)
    }

    /// Writes SELECT before the next command, because the stream has a new reader.
    pub fn force_select(&mut self) {
        self.stream_db = None;
    }

    /// This server's writes continue a history that ends in the database `db`.
    pub fn continue_in(&mut self, db: usize) {
        (self.stream_db, self.last_db) = (None, db);
    }

    /// Takes the encoded stream, if it is not empty.
    pub fn take(&mut self) -> Option<Bytes> {
        let mut parts = Vec::new();
        self.take_parts(&mut parts);
        if parts.len() > 1 { Some(parts.concat().into()) } else { parts.pop() }
    }

    /// The same without a copy of long arguments, each of which is a part of its own.
    #[inline]
    pub fn take_parts(&mut self, parts: &mut Vec<Bytes>) {
        if !self.stream.is_empty() {
            parts.append(&mut self.earlier_parts);
            parts.push(self.stream.split().freeze());
            self.earlier_bytes = 0;
        }
    }

    /// Takes the ranges of the stream that the append-only file does not get. Call it together with
    /// [`Propagation::take`].
    pub fn take_replica_only_ranges(&mut self) -> Vec<Range<usize>> {
        std::mem::take(&mut self.replica_only_ranges)
    }

    /// Takes the number of commands in the stream.
    pub fn take_count(&mut self) -> u64 {
        std::mem::take(&mut self.stream_commands)
    }

    /// The database selected at the end of the stream. `None` if the next command is preceded by SELECT.
    pub fn stream_database(&self) -> Option<usize> {
        self.stream_db
    }

    /// The database selected at the end of the history, also if the next command is preceded by SELECT.
    pub fn last_database(&self) -> usize {
        self.last_db
    }

    /// True while effects of an unfinished request are not yet in the stream. The dataset is then ahead of
    /// the stream.
    pub fn has_unfinished_request(&self) -> bool {
        !self.effects.is_empty()
            || self.paused_request.as_ref().is_some_and(|paused| !paused.effects.is_empty())
    }

    /// The number of encoded bytes that wait to be taken.
    pub fn len(&self) -> usize {
        self.earlier_bytes + self.stream.len()
    }

    pub fn is_empty(&self) -> bool {
        self.stream.is_empty()
    }

    /// Turns recording off for commands of the primary.
    #[inline]
    pub fn set_muted(&mut self, muted: bool) {
        self.is_muted = muted;
    }

    /// Puts the effects of the current script aside, so that other requests can run.
    pub fn pause_request(&mut self) {
        assert!(self.paused_request.is_none(), "one script runs at a time");
        self.paused_request = Some(PausedRequest {
            effects: std::mem::take(&mut self.effects),
            encoded: std::mem::take(&mut self.encoded),
            long_args: std::mem::take(&mut self.long_args),
            mode: self.mode,
            db: self.db,
        });
    }

    /// Continues with the effects of the paused script.
    pub fn resume_request(&mut self) {
        let paused = self.paused_request.take().expect("a paused request");
        assert!(self.effects.is_empty(), "no other request is unfinished");
        self.effects = paused.effects;
        (self.encoded, self.long_args) = (paused.encoded, paused.long_args);
        (self.mode, self.db) = (paused.mode, paused.db);
    }

    /// An empty stream that encodes commands as this one would next.
    pub(crate) fn continuation(&self) -> Propagation {
        let Propagation { feeds_replicas, feeds_aof, find_subject, stream_db, last_db, .. } = *self;
        Propagation { feeds_replicas, feeds_aof, find_subject, stream_db, last_db, ..Propagation::default() }
    }

    /// Takes the effects of the current request, instead of appending them to this stream.
    pub(crate) fn take_lent_effects(&mut self) -> LentEffects {
        LentEffects { effects: std::mem::take(&mut self.effects), encoded: std::mem::take(&mut self.encoded) }
    }

    /// Appends such effects as one request in the database `db`.
    pub(crate) fn append_lent_effects(&mut self, db: usize, lent: LentEffects) {
        assert!(self.effects.is_empty(), "no other request is unfinished");
        self.effects.extend(lent.effects.into_iter().map(|effect| PropagatedCommand { db, ..effect }));
        self.encoded.extend_from_slice(&lent.encoded);
        self.finish_request();
    }

    /// What was appended since [`Propagation::len`] was `len`. It must have no long argument.
    pub fn appended_since(&self, len: usize) -> &[u8] {
        &self.stream[len - self.earlier_bytes..]
    }

    /// Turns recording off if `pause` is true. Returns the value to pass to
    /// [`Propagation::resume_recording`].
    pub fn pause_recording(&mut self, pause: bool) -> bool {
        let muted = self.is_muted;
        self.is_muted |= pause;
        muted
    }

    pub fn resume_recording(&mut self, muted: bool) {
        self.is_muted = muted;
    }

    /// Begins a command, which may be nested in EXEC or a script. Returns the state that
    /// [`Propagation::end_command`] restores.
    #[inline]
    pub fn begin_command(&mut self, db: usize) -> (PropagationMode, usize) {
        let outer = (self.mode, self.db);
        self.mode = PropagationMode::Verbatim;
        self.db = db;
        outer
    }

    /// Ends a command. `changed` tells whether it changed `dirty`.
    #[inline]
    pub fn end_command(&mut self, outer: (PropagationMode, usize), changed: bool, args: Args<'_>) {
        if changed && self.has_consumers() && self.mode == PropagationMode::Verbatim {
            self.encode(args.iter());
            self.end_effect(self.db, true, self.find_subject.and_then(|find| find(&Vec::from_iter(args))));
        }
        (self.mode, self.db) = outer;
    }

    /// Appends the effects of a client request to the stream, to be applied together.
    #[inline]
    pub fn finish_request(&mut self) {
        if !self.effects.is_empty() {
            self.append_to_stream();
        }
    }

    /// Whether propagated commands have a consumer and have to be encoded.
    #[inline]
    pub fn has_consumers(&self) -> bool {
        (self.feeds_replicas || self.feeds_aof || self.find_subject.is_some()) && !self.is_muted
    }

    fn append_to_stream(&mut self) {
        if self.effects[0].end == 0 {
            if self.effects.len() == 1 {
                return self.effects.clear();
            }
            self.effects.remove(0);
        }
        let is_group = self.effects.len() > 1 && self.effects.iter().any(|effect| !effect.is_apart);
        self.stream_commands += self.effects.len() as u64 + if is_group { 2 } else { 0 };
        let effects = std::mem::take(&mut self.effects);
        let mut start = 0;
        for (index, &PropagatedCommand { db, end, for_aof, subject, .. }) in effects.iter().enumerate() {
            self.write_select(db);
            if is_group && index == 0 {
                encode_command(&mut self.stream, [b"MULTI".as_slice()].into_iter());
            }
            let command_start = self.len();
            while let Some((at, arg)) = self.long_args.pop_front_if(|(at, _)| *at < end) {
                self.stream.extend_from_slice(&self.encoded[start..at]);
                self.earlier_bytes += self.stream.len() + arg.len();
                self.earlier_parts.extend([self.stream.split().freeze(), arg]);
                start = at;
            }
            self.stream.extend_from_slice(&self.encoded[start..end]);
            if !for_aof {
                self.replica_only_ranges.push(command_start..self.len());
            }
            if let Some(subject) = subject
                && self.feeds_slot_migration()
            {
                self.subjects.push((subject, db, command_start..self.len()));
            }
            start = end;
        }
        if is_group {
            encode_command(&mut self.stream, [b"EXEC".as_slice()].into_iter());
        }
        self.encoded.clear();
        if self.encoded.capacity() > KEPT_BYTES_MAX {
            self.encoded = BytesMut::new();
        }
        self.effects = effects;
        self.effects.clear();
    }

    #[inline(always)]
    fn write_select(&mut self, db: usize) {
        if self.stream_db != Some(db) {
            let number = db.to_string();
            encode_command(&mut self.stream, [b"SELECT".as_slice(), number.as_bytes()].into_iter());
            (self.stream_db, self.last_db) = (Some(db), db);
            self.stream_commands += 1;
        }
    }
}
