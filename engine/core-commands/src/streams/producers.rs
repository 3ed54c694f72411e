//! Messages that a producer may send more than once (XADD with IDMP or IDMPAUTO), and the settings for them: XCFGSET.

use squall_dataset::arguments::counts::integer;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{ArgReader, Args};
use squall_store::stream::{ProducerLimits, Producers, Stream};

use super::reply_id;
use crate::streams::now_ms;

const SECONDS_MAX: u64 = 86_400;
const MESSAGES_MAX: u64 = 10_000;

/// `IDMP producer message`, or `IDMPAUTO producer`.
#[derive(Clone, Copy)]
pub(super) struct NamedMessage<'a> {
    producer: &'a [u8],
    /// `None`: the fields make the name.
    name: Option<&'a [u8]>,
}

impl<'a> NamedMessage<'a> {
    /// Reads `IDMP producer name` or `IDMPAUTO producer`, if one comes next.
    pub fn take(args: &mut ArgReader<'a>) -> Result<Option<NamedMessage<'a>>, CommandError> {
        let message = if args.take_before("IDMP", 2) {
            NamedMessage { producer: args.value()?, name: Some(args.value()?) }
        } else if let Some(producer) = args.take_value("IDMPAUTO") {
            NamedMessage { producer, name: None }
        } else {
            return Ok(None);
        };
        if message.producer.is_empty() {
            let option = if message.name.is_some() { "IDMP" } else { "IDMPAUTO" };
            let line = format!("ERR syntax error, {option} requires a non-empty producer ID");
            return Err(CommandError::line(line));
        }
        if message.name == Some(b"") {
            return Err(CommandError::line("ERR syntax error, IDMP requires a non-empty idempotent ID"));
        }
        Ok(Some(message))
    }

    /// The producer, and the name of the message with these fields.
    pub fn names(&self, fields: Args<'_>) -> (&'a [u8], Vec<u8>) {
        let pairs = (0..fields.len() / 2).map(|pair| (fields.at(2 * pair), fields.at(2 * pair + 1)));
        (self.producer, self.name.map_or_else(|| Producers::name_of(pairs), <[u8]>::to_vec))
    }
}

/// Whether the producer has sent the message lately.
pub(super) fn is_repeated(
    context: &mut DataContext<'_>,
    producer: &[u8],
    message: &[u8],
) -> Result<bool, CommandError> {
    let (key, now_ms) = (context.arg(1), now_ms(context));
    let known = context.data.read::<Stream>(context.db, key)?.and_then(Stream::producers);
    Ok(known.is_some_and(|known| known.find(producer, message, now_ms).is_some()))
}

/// Replies with the entry that the message has added. It is counted, here and on replicas, which get the command as it is.
pub(super) fn reply_to_repeated(
    context: &mut DataContext<'_>,
    producer: &[u8],
    message: &[u8],
) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let entry = context.data.edit(db, key, |stream: &mut Stream, _| {
        stream.edit_producers(|known| {
            known.repeated += 1;
            known.entry_of(producer, message)
        })
    })?;
    context.data.record_change(db, key);
    match entry.flatten() {
        Some(entry) => reply_id(&mut context.reply, entry),
        None => context.reply.null(),
    }
    Ok(())
}

/// The limits that the stream gets if it is created now, unless these are the usual ones.
pub(super) fn new_limits(context: &DataContext<'_>, key: &[u8]) -> Option<ProducerLimits> {
    let config = &context.data.config;
    let (seconds, messages_max) = (config.stream_idmp_seconds, config.stream_idmp_messages_max);
    let limits = ProducerLimits { seconds, messages_max };
    let is_new = || context.data.keyspace.db(context.db).lookup(key).is_none();
    (limits != ProducerLimits::DEFAULT && is_new()).then_some(limits)
}

/// Follows the first idempotent XADD of a stream with an XCFGSET that changes nothing. A server without idempotent producers
/// would skip each such XADD in a log, and start without the entries. It refuses a log with an unknown command.
pub(super) fn propagate_witness(context: &mut DataContext<'_>, key: &[u8], limits: ProducerLimits) {
    let seconds = limits.seconds.to_string();
    context.data.propagation.replace(&[b"XCFGSET", key, b"IDMP-DURATION", seconds.as_bytes()]);
}

pub(super) fn xcfgset(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let (args, stream) = (context.args, context.data.read::<Stream>(db, key)?);
    let stream = stream.ok_or(CommandError::line("ERR no such key"))?;
    let before = stream.producers().map_or(ProducerLimits::DEFAULT, Producers::limits);
    let limits = parse_limits(args.skip(2), before)?;
    if limits != before {
        context.data.edit(db, key, |stream: &mut Stream, _| {
            stream.edit_producers(|known| known.set_limits(limits));
        })?;
        context.data.record_change(db, key);
    }
    context.reply.ok();
    Ok(())
}

/// `XIDMPRECORD key producer message id`: states in an append-only file which entry a message has added.
pub(super) fn xidmprecord(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, producer, message) = (context.db, context.arg(1), context.arg(2), context.arg(3));
    let entry = ids::parse(context.arg(4), 0)?;
    if producer.is_empty() {
        return Err(CommandError::line("ERR producer ID must be non-empty"));
    }
    if message.is_empty() {
        return Err(CommandError::line("ERR idempotent ID must be non-empty"));
    }
    let stream = context.data.read::<Stream>(db, key)?.ok_or(CommandError::line("ERR no such key"))?;
    if stream.find(entry).is_none() {
        return Err(CommandError::line("ERR No such message in stream"));
    }
    match stream.producers().and_then(|known| known.entry_of(producer, message)) {
        Some(known) if known == entry => {}
        Some(_) => {
            return Err(CommandError::line(
                "ERR IID already exists for this producer with a different stream ID",
            ));
        }
        None => {
            context.data.edit(db, key, |stream: &mut Stream, _| {
                stream.edit_producers(|known| known.restore(producer, message, entry));
            })?;
            context.data.record_change(db, key);
        }
    }
    context.reply.ok();
    Ok(())
}

/// Parses `[IDMP-DURATION seconds] [IDMP-MAXSIZE messages]`.
fn parse_limits(args: Args<'_>, before: ProducerLimits) -> Result<ProducerLimits, CommandError> {
    let (mut seconds, mut messages_max) = (None, None);
    let mut args = args.reader_at(0);
    while !args.is_empty() {
        let (limit, name, max, unit) = if args.take("IDMP-DURATION") {
            (&mut seconds, "IDMP-DURATION", SECONDS_MAX, "seconds")
        } else if args.take("IDMP-MAXSIZE") {
            (&mut messages_max, "IDMP-MAXSIZE", MESSAGES_MAX, "entries")
        } else {
            return Err(CommandError::Syntax);
        };
        let value = args.value()?;
        if limit.is_some() {
            return Err(CommandError::line(format!("ERR {name} specified multiple times")));
        }
        let number = u64::try_from(integer(value)?).ok().filter(|number| (1..=max).contains(number));
        let refusal = || CommandError::line(format!("ERR {name} must be between 1 and {max} {unit}"));
        *limit = Some(number.ok_or_else(refusal)?);
    }
    if seconds.or(messages_max).is_none() {
        return Err(CommandError::line("ERR At least one parameter must be specified"));
    }
    Ok(ProducerLimits {
        seconds: seconds.unwrap_or(before.seconds),
        messages_max: messages_max.unwrap_or(before.messages_max),
    })
}
