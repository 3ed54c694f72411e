//! Parses REPLCONF and PSYNC.

use std::fmt;

use squall_resp::Args;

use super::sync_channel::parse_stream_buffer;
use crate::{Position, ReplId, ReplOffset};

/// An announced address of this length or more is refused; the bound is that of Redis.
const ADDRESS_BYTES_MAX: usize = 256;
/// A longer text is no version, and is not kept.
const VERSION_BYTES_MAX: usize = 64;

/// A request of PSYNC or SYNC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncRequest {
    /// `SYNC`: the dataset and then the stream, without a replication id.
    Sync,
    /// `PSYNC`: to continue from a position. `None`: the replica has no position (`? -1`), or named one that
    /// cannot exist.
    Psync(Option<Position>),
    /// `PSYNC ... REWIND`: the replica gives up what it has after this position, and wants the keys that
    /// differ.
    Rewind(Position),
}

/// One option of a REPLCONF command, which may have several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ReplconfOption {
    ListeningPort(u16),
    IpAddress(String),
    CapaEof,
    CapaPsync2,
    CapaGroup,
    CapaRewind,
    CapaSecure,
    CapaCrossShard,
    CapaSite,
    CapaRdbChannel,
    CapaStreamBuffer(u64),
    Version(String),
    /// An option without effect here.
    Other,
    RdbOnly(bool),
    /// Whether `rdb-filter-only` leaves the keys out.
    WithoutKeys(bool),
    Ack(Acknowledgement),
    GetAck,
}

/// The offsets of `REPLCONF ACK`. Each is `None` if it is absent, or not a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Acknowledgement {
    pub applied: Option<ReplOffset>,
    /// `FACK`: the append-only file is on disk up to here.
    pub durable: Option<ReplOffset>,
    /// `SECURED`: the answer to the latest request to secure the stream.
    pub secured: Option<ReplOffset>,
}

/// An invalid REPLCONF or PSYNC. `Display` is the error reply with its code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplconfError {
    Syntax,
    NotAnInteger,
    NotZeroOrOne,
    AddressTooLong {
        bytes: usize,
    },
    UnknownOption(String),
    UnknownFilter(String),
    /// A filtered dataset is only sent with `$EOF`.
    FilterNeedsEof,
    /// The shard is a group, and the replica is none of its members.
    NotAMember,
    /// This server belongs to a site, and the replica does not.
    NotOfSite,
}

impl SyncRequest {
    /// Parses `SYNC` or `PSYNC <replid> <offset>`; the number of arguments has been checked.
    pub fn parse(args: Args<'_>) -> Result<SyncRequest, ReplconfError> {
        if args.len() < 3 {
            return Ok(SyncRequest::Sync);
        }
        let next = parse_integer(args.at(2)).ok_or(ReplconfError::NotAnInteger)?;
        let position = ReplId::parse(args.at(1))
            .zip(ReplOffset::before_byte(next))
            .map(|(id, offset)| Position { id, offset });
        let rewinds = args.get(3).is_some_and(|word| word.eq_ignore_ascii_case(b"rewind"));
        Ok(match position {
            Some(position) if rewinds => SyncRequest::Rewind(position),
            position => SyncRequest::Psync(position),
        })
    }
}

/// Parses `REPLCONF option value ...` and calls `apply` for each option, up to the first invalid one.
pub(super) fn parse_options(
    args: Args<'_>,
    mut apply: impl FnMut(ReplconfOption),
) -> Result<(), ReplconfError> {
    if args.len().is_multiple_of(2) {
        return Err(ReplconfError::Syntax);
    }
    let mut at = 1;
    while at < args.len() {
        let option = args.at(at);
        let value = args.at(at + 1);
        at += 2;
        let parsed = match option.to_ascii_lowercase().as_slice() {
            b"ack" => {
                let offset_after = |name: &[u8]| {
                    let found =
                        (at..args.len()).step_by(2).find(|at| args.at(*at).eq_ignore_ascii_case(name))?;
                    parse_offset(args.at(found + 1))
                };
                apply(ReplconfOption::Ack(Acknowledgement {
                    applied: parse_offset(value),
                    durable: offset_after(b"fack"),
                    secured: offset_after(b"secured"),
                }));
                return Ok(());
            }
            b"getack" => {
                apply(ReplconfOption::GetAck);
                return Ok(());
            }
            lowered => parse_option(lowered, option, value)?,
        };
        apply(parsed);
    }
    Ok(())
}

fn parse_option(lowered: &[u8], option: &[u8], value: &[u8]) -> Result<ReplconfOption, ReplconfError> {
    Ok(match lowered {
        b"listening-port" => {
            let port = parse_integer(value).and_then(|port| u16::try_from(port).ok());
            ReplconfOption::ListeningPort(port.ok_or(ReplconfError::NotAnInteger)?)
        }
        b"ip-address" if value.len() >= ADDRESS_BYTES_MAX => {
            return Err(ReplconfError::AddressTooLong { bytes: value.len() });
        }
        // INFO shows the address among fields that commas and `=` divide, in lines. Such a character would
        // let a replica forge fields.
        b"ip-address"
            if value
                .iter()
                .any(|byte| !byte.is_ascii_graphic() && byte.is_ascii() || b",=".contains(byte)) =>
        {
            return Err(ReplconfError::Syntax);
        }
        b"ip-address" => ReplconfOption::IpAddress(String::from_utf8_lossy(value).into_owned()),
        b"capa" if value.eq_ignore_ascii_case(b"eof") => ReplconfOption::CapaEof,
        b"capa" if value.eq_ignore_ascii_case(b"psync2") => ReplconfOption::CapaPsync2,
        b"capa" if value.eq_ignore_ascii_case(b"group") => ReplconfOption::CapaGroup,
        b"capa" if value.eq_ignore_ascii_case(b"rewind") => ReplconfOption::CapaRewind,
        b"capa" if value.eq_ignore_ascii_case(b"secure") => ReplconfOption::CapaSecure,
        b"capa" if value.eq_ignore_ascii_case(b"cross-shard") => ReplconfOption::CapaCrossShard,
        b"capa" if value.eq_ignore_ascii_case(b"site") => ReplconfOption::CapaSite,
        b"capa" if value.eq_ignore_ascii_case(b"rdb-channel-repl") => ReplconfOption::CapaRdbChannel,
        b"version" if value.len() <= VERSION_BYTES_MAX => {
            ReplconfOption::Version(String::from_utf8_lossy(value).into_owned())
        }
        b"version" => ReplconfOption::Other,
        // An unknown capability is no error, so that newer replicas can follow this server.
        b"capa" => parse_stream_buffer(value).map_or(ReplconfOption::Other, ReplconfOption::CapaStreamBuffer),
        b"rdb-only" => match parse_integer(value).ok_or(ReplconfError::NotAnInteger)? {
            wanted @ (0 | 1) => ReplconfOption::RdbOnly(wanted == 1),
            _ => return Err(ReplconfError::NotZeroOrOne),
        },
        b"rdb-filter-only" => ReplconfOption::WithoutKeys(excludes_keys(value)?),
        _ => return Err(ReplconfError::UnknownOption(String::from_utf8_lossy(option).into_owned())),
    })
}

/// Whether the value of `rdb-filter-only` leaves the keys out. It lists the wanted parts: an empty list means
/// everything, and `functions` means no keys.
fn excludes_keys(value: &[u8]) -> Result<bool, ReplconfError> {
    let mut without_keys = false;
    for word in value.split(|byte| *byte == b' ').filter(|word| !word.is_empty()) {
        if !word.eq_ignore_ascii_case(b"functions") {
            return Err(ReplconfError::UnknownFilter(String::from_utf8_lossy(word).into_owned()));
        }
        without_keys = true;
    }
    Ok(without_keys)
}

fn parse_offset(word: &[u8]) -> Option<ReplOffset> {
    parse_integer(word).and_then(|offset| u64::try_from(offset).ok()).map(ReplOffset)
}

fn parse_integer(word: &[u8]) -> Option<i64> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

impl fmt::Display for ReplconfError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplconfError::Syntax => f.write_str("ERR syntax error"),
            ReplconfError::NotAnInteger => f.write_str("ERR value is not an integer or out of range"),
            ReplconfError::NotZeroOrOne => {
                f.write_str("ERR value is out of range, value must between 0 and 1")
            }
            ReplconfError::AddressTooLong { bytes } => {
                write!(f, "ERR REPLCONF ip-address provided by replica instance is too long: {bytes} bytes")
            }
            ReplconfError::UnknownOption(option) => write!(f, "ERR Unrecognized REPLCONF option: {option}"),
            ReplconfError::UnknownFilter(part) => {
                write!(f, "ERR Unsupported rdb-filter-only option: {part}")
            }
            ReplconfError::FilterNeedsEof => f.write_str("ERR Filtered replica requires EOF capability"),
            ReplconfError::NotOfSite => f.write_str(
                "ERR This server belongs to a site. Its replicas need the same site-id and site-peers.",
            ),
            ReplconfError::NotAMember => f.write_str(
                "ERR This shard is a group, and only its members replicate it. GROUP ADD takes a server in.",
            ),
        }
    }
}
