//! Parses stream ids: complete, without sequence number, as the end of a range, or incomplete for XADD.

use squall_store::stream::StreamId;

use crate::CommandError;
use crate::arguments::counts::parse_u64;

/// Longer texts are rejected.
const TEXT_BYTES_MAX: usize = 127;

pub const INVALID: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR Invalid stream ID specified as stream command argument",
));

/// The id argument of XADD.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestedId {
    /// `*`
    Auto,
    /// `123-*`: the next id of this millisecond.
    AutoSequence {
        ms: u64,
    },
    Explicit(StreamId),
}

/// Parses an id. If it has no sequence number, `missing_seq` is used.
pub fn parse(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    match parse_requested(text, missing_seq)? {
        RequestedId::Explicit(id) => Ok(id),
        RequestedId::Auto | RequestedId::AutoSequence { .. } => Err(INVALID),
    }
}

pub fn parse_requested(text: &[u8], missing_seq: u64) -> Result<RequestedId, CommandError> {
    if text == b"*" {
        return Ok(RequestedId::Auto);
    }
    if text.len() > TEXT_BYTES_MAX {
        return Err(INVALID);
    }
    let (ms, seq) = match text.iter().position(|&byte| byte == b'-') {
        Some(dash) => (&text[..dash], Some(&text[dash + 1..])),
        None => (text, None),
    };
    let ms = parse_u64(ms).ok_or(INVALID)?;
    Ok(match seq {
        Some(b"*") => RequestedId::AutoSequence { ms },
        Some(seq) => RequestedId::Explicit(StreamId { ms, seq: parse_u64(seq).ok_or(INVALID)? }),
        None => RequestedId::Explicit(StreamId { ms, seq: missing_seq }),
    })
}

/// Parses the start of a range: `-`, an id, or `(` and an excluded id.
pub fn parse_start(text: &[u8]) -> Result<StreamId, CommandError> {
    match text.split_first() {
        Some((b'(', id)) => {
            parse(id, 0)?.next().ok_or(CommandError::line("ERR invalid start ID for the interval"))
        }
        _ => end_of_interval(text, 0),
    }
}

/// Parses the end of a range: `+`, an id, or `(` and an excluded id.
pub fn parse_end(text: &[u8]) -> Result<StreamId, CommandError> {
    match text.split_first() {
        Some((b'(', id)) => {
            parse(id, u64::MAX)?.previous().ok_or(CommandError::line("ERR invalid end ID for the interval"))
        }
        _ => end_of_interval(text, u64::MAX),
    }
}

fn end_of_interval(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    match text {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        id => parse(id, missing_seq),
    }
}
