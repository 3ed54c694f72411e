//! The names of the objects in a target. Only an object with such a name is Squall's. Any other one is never listed, read or
//! removed.
//!
//! ```text
//! backups/20261220T140305Z-42-0123456789abcdef   the time in UTC, the sequence number, the hash of the index
//! pieces/<id>-<session>-<upload>-<bytes>         the content, the process that sent it, a counter, the stored size
//! damaged/<the name of a piece>
//! leases/<session>, removals/<session>           sixteen random hexadecimal digits
//! ```
//! Earlier releases wrote `backups/<time>-<hash>` and `pieces/<id>`.

use jiff::Timestamp;

use crate::host::DynHost;
use crate::key::hash;

pub const INDEXES: &str = "backups";
pub const PIECES: &str = "pieces";
pub const DAMAGED: &str = "damaged";
pub const LEASES: &str = "leases";
pub const REMOVALS: &str = "removals";
/// What the name of a file ends with until the file is complete.
pub const UNFINISHED: &str = ".part";

const INDEX_HASH_DIGITS: usize = 16;
const PIECE_ID_DIGITS: usize = 64;
const SESSION_DIGITS: usize = 16;

/// The name of a backup. Backups are ordered by their sequence numbers, which no wrong clock can disturb. Each has a higher
/// one than all that were complete when it began.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct IndexName {
    /// Zero for the backups of earlier releases, whose times are in order.
    pub sequence: u64,
    pub text: String,
}

/// The name of one stored copy of a piece. It is never used a second time, so a removal that arrives late cannot hit a
/// later upload of the same content.
pub struct PieceName<'a> {
    pub id: &'a str,
    /// The session and the stored size. None for a piece of an earlier release, which is stored as it is.
    pub upload: Option<(&'a str, u64)>,
}

impl IndexName {
    pub fn of(made: u64, sequence: u64, stored: &[u8]) -> IndexName {
        let time = time_in_name(made);
        IndexName { sequence, text: format!("{time}-{sequence}-{}", &hash(stored)[..INDEX_HASH_DIGITS]) }
    }

    pub fn parse(text: &str) -> Option<IndexName> {
        let (time, rest) = text.split_once('-')?;
        let (sequence, hash) = rest.split_once('-').unwrap_or(("0", rest));
        let (date, clock) = time.strip_suffix('Z')?.split_once('T')?;
        let is_time =
            date.len() == 8 && clock.len() == 6 && number(date).is_some() && number(clock).is_some();
        let sequence = number(sequence)?;
        (is_time && is_hexadecimal(hash, INDEX_HASH_DIGITS))
            .then(|| IndexName { sequence, text: text.to_owned() })
    }

    /// Whether these bytes are those that the name was made for.
    pub fn fits(&self, stored: &[u8]) -> bool {
        self.text.ends_with(&hash(stored)[..INDEX_HASH_DIGITS])
    }

    /// Whether the name has this time.
    pub fn has_time(&self, made: u64) -> bool {
        self.text.starts_with(&time_in_name(made))
    }

    /// Whether the time in the name is this second or an earlier one. Such times have a fixed width, so they sort as text.
    pub fn is_made_by(&self, second: u64) -> bool {
        self.has_time(second) || self.text < time_in_name(second)
    }

    pub fn path(&self) -> String {
        format!("{INDEXES}/{}", self.text)
    }
}

impl PieceName<'_> {
    pub fn text(id: &str, session: &str, upload: u64, stored_bytes: usize) -> String {
        format!("{id}-{session}-{upload}-{stored_bytes}")
    }

    pub fn parse(text: &str) -> Option<PieceName<'_>> {
        let parts: Vec<&str> = text.split('-').collect();
        let upload = match parts[1..] {
            [] => None,
            [session, upload, bytes] if is_session(session) && number(upload).is_some() => {
                Some((session, number(bytes)?))
            }
            _ => return None,
        };
        is_hexadecimal(parts[0], PIECE_ID_DIGITS).then_some(PieceName { id: parts[0], upload })
    }
}

/// A name that no other process has.
pub fn fresh_session(host: &dyn DynHost) -> String {
    let mut random = [0; SESSION_DIGITS / 2];
    host.entropy(&mut random);
    hex::encode(random)
}

pub fn is_index(name: &str) -> bool {
    IndexName::parse(name).is_some()
}

pub fn is_unfinished_index(name: &str) -> bool {
    name.strip_suffix(UNFINISHED).is_some_and(is_index)
}

pub fn is_piece(name: &str) -> bool {
    PieceName::parse(name).is_some()
}

pub fn is_piece_or_unfinished(name: &str) -> bool {
    is_piece(name.strip_suffix(UNFINISHED).unwrap_or(name))
}

pub fn is_session(name: &str) -> bool {
    is_hexadecimal(name, SESSION_DIGITS)
}

pub fn is_session_or_unfinished(name: &str) -> bool {
    is_session(name.strip_suffix(UNFINISHED).unwrap_or(name))
}

fn time_in_name(made: u64) -> String {
    let seconds = i64::try_from(made).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).strftime("%Y%m%dT%H%M%SZ").to_string()
}

fn is_hexadecimal(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}
