//! XREAD, and what XREADGROUP shares with it: options, limits of the reply, and blocking.

use squall_clock::{Mono, Nanos};
use squall_dataset::arguments::counts::{integer, positive_or};
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::blocked_clients::KeyWait;
use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, OwnedArgs, Reply};
use squall_store::stream::{Stream, StreamId};
use squall_store::{DataType, parse_i64};

use super::reply_entry;

pub(super) const AFTER_THE_LAST: &[u8] = b"$";
pub(super) const FROM_THE_LAST: &[u8] = b"+";
pub(super) const NEVER_DELIVERED: &[u8] = b">";

/// How often a blocked reader looks whether its site has released the entries that it holds back.
const RELEASE_PERIOD: Nanos = Nanos::from_millis(20);

/// The parsed arguments.
pub(super) struct ReadOptions<'a> {
    pub group: Option<GroupReader<'a>>,
    /// Most entries of each stream.
    pub count: usize,
    /// Most entries of the whole reply (MAXCOUNT), and its size in bytes from which on no more are added (MAXSIZE).
    total_count: usize,
    total_bytes: usize,
    /// The outer option tells whether to block, the inner one until when.
    block: Option<Option<Mono>>,
    /// The keys, and one id for each.
    pub keys: Args<'a>,
    pub ids: Args<'a>,
    ids_at: usize,
}

#[derive(Clone, Copy)]
pub(super) struct GroupReader<'a> {
    pub name: &'a [u8],
    pub consumer: &'a [u8],
    /// NOACK: delivered entries do not become pending.
    pub no_ack: bool,
    /// CLAIM: pending entries that have been idle for so many milliseconds are delivered, too.
    pub claims_idle_ms: Option<u64>,
}

/// What the rest of a reply may hold.
pub(super) struct Room {
    count: usize,
    bytes_max: usize,
    /// The length of the output before the reply.
    start: usize,
    is_empty: bool,
}

/// The keys of XREAD and XREADGROUP. It passes over the values of options as [`ReadOptions::parse`] does, or the rights of a user
/// would be checked on other keys than those that are read. `None` only for a request that the parser refuses too.
pub(super) fn find_stream_keys(args: Args<'_>) -> Option<Vec<FoundKey>> {
    const VALUES_OF_OPTIONS: &[(&str, usize)] = &[
        ("BLOCK", 1),
        ("CLAIM", 1),
        ("COUNT", 1),
        ("GROUP", 2),
        ("MAXCOUNT", 1),
        ("MAXSIZE", 1),
        ("NOACK", 0),
    ];
    let mut args = args.reader_at(1);
    while !args.take_before("STREAMS", 1) {
        let values = args.take_one_of(VALUES_OF_OPTIONS)?;
        args.values(values).ok()?;
    }
    let flags = KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]);
    let keys = (args.position()..).take(args.len() / 2).map(|index| FoundKey { index, flags });
    args.len().is_multiple_of(2).then(|| keys.collect())
}

pub(super) fn xread(context: &mut DataContext<'_>) -> CommandResult {
    let options = ReadOptions::parse(context, false)?;
    let mut after = Vec::with_capacity(options.keys.len());
    for (key, id) in options.keys.iter().zip(options.ids.iter()) {
        after.push(resolve(context, key, id)?);
    }
    let mut room = options.room(context);
    let deferred = begin_reply(context);
    let mut streams = 0;
    let mut is_held_back = false;
    for (key, id) in options.keys.iter().zip(&after) {
        let Some(from) = id.next() else { continue };
        let released = released(context, key);
        let Some(stream) = context.data.read::<Stream>(context.db, key)? else { continue };
        if !room.is_left(&mut context.reply) || context.reply.output().exceeds_limit() {
            break;
        }
        if stream.last_id < from {
            continue;
        }
        let mut position = *id;
        let mut entries = stream.range(from, StreamId::MAX).take(options.count).peekable();
        is_held_back |= entries.peek().is_some_and(|entry| entry.id > released);
        if entries.peek().is_some_and(|entry| entry.id <= released) {
            begin_stream(&mut context.reply, key);
            let entries_mark = context.reply.deferred_array();
            let mut written = 0;
            while room.is_left(&mut context.reply)
                && let Some(entry) = entries.next_if(|entry| entry.id <= released)
            {
                position = entry.id;
                reply_entry(&mut context.reply, &entry);
                room.take_entry();
                written += 1;
            }
            context.reply.set_length(entries_mark, written);
            streams += 1;
        }
        drop(entries);
        context.data.stream_readers.note_position(context.db, key, context.data.caller.id, position);
    }
    if streams > 0 {
        context.reply.set_length(deferred, streams);
        return Ok(());
    }
    // `$` means the last entry at this time, so the stored request contains its id.
    let request = with_ids(context.args, options.ids_at, &after);
    if wait(context, &options, request)
        && let Some(client) = context.data.caller.id.filter(|_| is_held_back)
    {
        context.data.blocked_clients.retry_at(client, Some(context.data.now.mono + RELEASE_PERIOD));
    }
    Ok(())
}

/// The greatest id that may be shown. Only a site holds entries back.
fn released(context: &DataContext<'_>, key: &[u8]) -> StreamId {
    if context.data.is_shared { context.data.stream_readers.released(context.db, key) } else { StreamId::MAX }
}

/// Blocks the client if BLOCK was given and it may block. Otherwise replies that there is nothing, and returns false.
pub(super) fn wait(context: &mut DataContext<'_>, options: &ReadOptions<'_>, request: OwnedArgs) -> bool {
    let in_group = options.group.is_some();
    let waits = options.block.is_some_and(|deadline| {
        context.block_on_keys(
            options.keys.iter(),
            KeyWait { kind: DataType::Stream, unblocks_on_key_loss: in_group, deadline },
            request,
        )
    });
    if !waits {
        context.reply.null_array();
    }
    waits
}

/// Begins the reply: the key and entries of each stream that has any.
pub(super) fn begin_reply(context: &mut DataContext<'_>) -> squall_resp::DeferredLength {
    match context.reply.is_resp3() {
        true => context.reply.deferred_map(),
        false => context.reply.deferred_array(),
    }
}

pub(super) fn begin_stream(reply: &mut Reply<'_>, key: &[u8]) {
    if !reply.is_resp3() {
        reply.array(2);
    }
    reply.bulk(key);
}

/// The id after which XREAD begins.
fn resolve(context: &mut DataContext<'_>, key: &[u8], id: &[u8]) -> Result<StreamId, CommandError> {
    let (db, client, released) = (context.db, context.data.caller.id, released(context, key));
    let stream = context.data.read::<Stream>(db, key)?;
    let after = match id {
        AFTER_THE_LAST => stream.map_or(StreamId::MIN, |stream| stream.last_id),
        FROM_THE_LAST => {
            let last = stream.and_then(|stream| stream.range_back(released, StreamId::MIN).next());
            let before_last = last.and_then(|entry| entry.id.previous());
            before_last.or(stream.map(|stream| stream.last_id.min(released))).unwrap_or_default()
        }
        NEVER_DELIVERED => {
            return Err(CommandError::line(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            ));
        }
        id => {
            let after = ids::parse(id, 0)?;
            if stream.is_some() && context.data.is_shared {
                context.data.stream_readers.check(db, key, client, after)?;
            }
            after
        }
    };
    context.data.stream_readers.note_position(db, key, client, after);
    Ok(after)
}

/// The request with its ids replaced by explicit ones.
fn with_ids(args: Args<'_>, ids_at: usize, after: &[StreamId]) -> OwnedArgs {
    let spelled: Vec<String> = after.iter().map(StreamId::to_string).collect();
    let arguments: Vec<&[u8]> =
        args.first(ids_at).iter().chain(spelled.iter().map(String::as_bytes)).collect();
    OwnedArgs::from_slices(&arguments)
}

impl Room {
    /// Whether another stream or entry may follow. The first one always may.
    pub fn is_left(&self, reply: &mut Reply<'_>) -> bool {
        self.is_empty || (self.count > 0 && reply.output().len() - self.start < self.bytes_max)
    }

    pub fn take_entry(&mut self) {
        self.count -= 1;
        self.is_empty = false;
    }
}

impl<'a> ReadOptions<'a> {
    pub fn parse(context: &DataContext<'a>, for_group: bool) -> Result<ReadOptions<'a>, CommandError> {
        let mut args = context.args.reader_at(1);
        let (mut group, mut no_ack, mut count, mut block) = (None, false, usize::MAX, None);
        let (mut total_count, mut total_bytes, mut claims_idle_ms) = (usize::MAX, usize::MAX, None);
        let check_group = |option| if for_group { Ok(()) } else { Err(only_for_groups(option)) };
        while !args.take_before("STREAMS", 1) {
            if args.take("BLOCK") {
                block = Some(context.deadline_from_ms(args.value()?)?);
            } else if args.take("COUNT") {
                let number = integer(args.value()?)?;
                count = usize::try_from(number).ok().filter(|&count| count > 0).unwrap_or(usize::MAX);
            } else if args.take("MAXCOUNT") {
                total_count = positive(args.value()?, "MAXCOUNT")?;
            } else if args.take("MAXSIZE") {
                total_bytes = positive(args.value()?, "MAXSIZE")?;
            } else if let Some(idle) = args.take_value("CLAIM") {
                check_group("CLAIM")?;
                claims_idle_ms = Some(idle_ms(idle)?);
            } else if args.take_before("GROUP", 2) {
                check_group("GROUP")?;
                group = Some((args.value()?, args.value()?));
            } else if args.take("NOACK") {
                check_group("NOACK")?;
                no_ack = true;
            } else {
                return Err(CommandError::Syntax);
            }
        }
        let streams = args.rest();
        if !streams.len().is_multiple_of(2) {
            return Err(unbalanced(for_group));
        }
        if count != usize::MAX && total_count < count {
            return Err(CommandError::line("ERR MAXCOUNT must be greater than or equal to COUNT"));
        }
        let reader = |(name, consumer)| GroupReader { name, consumer, no_ack, claims_idle_ms };
        let group = group.map(reader);
        if for_group && group.is_none() {
            return Err(CommandError::line("ERR Missing GROUP option for XREADGROUP"));
        }
        let half = streams.len() / 2;
        let (keys, ids) = (streams.first(half), streams.skip(half));
        let ids_at = context.args.len() - half;
        Ok(ReadOptions { group, count, total_count, total_bytes, block, keys, ids, ids_at })
    }

    /// The room for a reply that begins now.
    pub fn room(&self, context: &mut DataContext<'_>) -> Room {
        let start = context.reply.output().len();
        Room { count: self.total_count, bytes_max: self.total_bytes, start, is_empty: true }
    }
}

fn positive(text: &[u8], option: &str) -> Result<usize, CommandError> {
    positive_or(text, || CommandError::line(format!("ERR {option} must be a positive integer")))
}

fn idle_ms(text: &[u8]) -> Result<u64, CommandError> {
    let ms =
        parse_i64(text).ok_or(CommandError::line("ERR min-idle-time is not an integer or out of range"))?;
    u64::try_from(ms).map_err(|_| CommandError::line("ERR min-idle-time must be a positive integer"))
}

fn only_for_groups(option: &str) -> CommandError {
    CommandError::line(format!(
        "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
    ))
}

fn unbalanced(for_group: bool) -> CommandError {
    let (command, ids) = match for_group {
        true => ("xreadgroup", "an ID or '>'"),
        false => ("xread", "an ID, '+', or '$'"),
    };
    CommandError::line(format!(
        "ERR Unbalanced '{command}' list of streams: for each stream key {ids} must be specified."
    ))
}
