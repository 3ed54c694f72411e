//! Annotations: the lines of the log that are not commands. Redis skips every line that begins with `#`, so
//! it can still load a log that has them. This server writes twelve kinds:
//!
//! ```text
//! #TS:1700000000                     Redis's own: what follows was written in this second
//! #UNTIMED                           the times of what follows are unknown, until the next #TS
//! #ROLE:<primary or replica>         after the first #TS of a run: the server's role during that run
//! #ENDED:1700000000                  the last line of a log that the server gave up in this second
//! #LINEAGE:<40 hex digits, or ->     at the front of a base that is no RDB file: which dataset it is
//! #CREATED:1700000000                after #LINEAGE: the second in which that base was begun
//! #PLACE:<numbers>                   after #CREATED: the place of that base among the files of its directory
//! #RECORD:<text>                     a piece of a consensus group's record; an empty piece ends the record
//! #IDS:<text>                        a piece of a plain server's lineage, which ends in the same way
//! #SYNCED:<16 hex digits>            a frame begins; the file's durable length when it was written
//! #ID:<40 hex digits, or ->          what follows belongs to the replication history of this id
//! #AT:<offset, or ->:<16 hex digits> the frame ends; it brought the history to this offset
//! ```
//!
//! A frame encloses commands that are handed to the disk together. Its first and last lines state three
//! facts:
//!
//! - The replication offset of the dataset after the frame. A restarted replica cannot compute it from the
//!   length of the log, because the replication stream contains bytes that the log does not.
//! - The CRC-64 of everything from `#SYNCED` to the second colon of `#AT`. Without it, damage inside a value
//!   would go unnoticed.
//! - The durable length of the file. A power failure cannot damage anything before that point, so the loader
//!   can tell a torn end from corruption.
//!
//! Commands between frames were written by another program, such as Redis.

use bytes::BytesMut;
use squall_replication::ReplId;
use squall_store::rdb::crc64;

/// A parsed annotation line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Annotation {
    DatasetId(Option<ReplId>),
    Synced(u64),
    History(Option<ReplId>),
    Offset {
        offset: Option<u64>,
        checksum: u64,
    },
    /// What follows was written in this second, if that is known.
    Time(Option<u64>),
    Role {
        is_primary: bool,
    },
    Ended(u64),
    /// A piece of a consensus group's record, whose text [`piece_of`] returns.
    Record,
    /// A piece of the lineage.
    Lineage,
    /// An unknown or malformed line, which is taken for another program's and skipped.
    Other,
}

/// The length limit of an annotation. The scanner reports a longer line as damage.
pub(crate) const LINE_BYTES_MAX: usize = 1024;

const RECORD_PREFIX: &[u8] = b"#RECORD:";
const LINEAGE_PREFIX: &[u8] = b"#IDS:";

impl Annotation {
    /// Parses a line without its terminator.
    pub fn parse(line: &[u8]) -> Annotation {
        Annotation::parse_own(line).unwrap_or(Annotation::Other)
    }

    fn parse_own(line: &[u8]) -> Option<Annotation> {
        let id_or_none = |id: &[u8]| match id {
            b"-" => Some(None),
            digits => ReplId::parse(digits).map(Some),
        };
        if let Some(id) = line.strip_prefix(b"#ID:") {
            return id_or_none(id).map(Annotation::History);
        }
        if let Some(dataset_id) = line.strip_prefix(b"#LINEAGE:") {
            // The id of the dataset that this one has replaced may follow.
            let name = dataset_id.split(|&byte| byte == b' ').next().unwrap_or_default();
            return id_or_none(name).map(Annotation::DatasetId);
        }
        if let Some(seconds) = line.strip_prefix(b"#TS:") {
            return std::str::from_utf8(seconds).ok()?.parse().ok().map(|at| Annotation::Time(Some(at)));
        }
        if line.starts_with(RECORD_PREFIX) {
            return Some(Annotation::Record);
        }
        if line.starts_with(LINEAGE_PREFIX) {
            return Some(Annotation::Lineage);
        }
        if line == b"#UNTIMED" {
            return Some(Annotation::Time(None));
        }
        if line == b"#ROLE:primary" || line == b"#ROLE:replica" {
            return Some(Annotation::Role { is_primary: line == b"#ROLE:primary" });
        }
        if let Some(seconds) = line.strip_prefix(b"#ENDED:") {
            return std::str::from_utf8(seconds).ok()?.parse().ok().map(Annotation::Ended);
        }
        if let Some(bytes) = line.strip_prefix(b"#SYNCED:") {
            return Some(Annotation::Synced(parse_hexadecimal(std::str::from_utf8(bytes).ok()?)?));
        }
        let rest = std::str::from_utf8(line.strip_prefix(b"#AT:")?).ok()?;
        let (offset, checksum) = rest.split_once(':')?;
        let offset = if offset == "-" { None } else { Some(offset.parse().ok()?) };
        Some(Annotation::Offset { offset, checksum: parse_hexadecimal(checksum)? })
    }
}

fn parse_hexadecimal(digits: &str) -> Option<u64> {
    // `from_str_radix` alone would also accept a leading `+` and fewer digits.
    let is_hexadecimal = digits.len() == 16 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(digits, 16).ok().filter(|_| is_hexadecimal)
}

/// How much of an `#AT` line its checksum covers.
pub(crate) fn checked_len(line: &[u8]) -> usize {
    line.iter().rposition(|&byte| byte == b':').map_or(0, |colon| colon + 1)
}

pub(crate) fn put_time(log: &mut BytesMut, unix_seconds: Option<u64>) {
    match unix_seconds {
        Some(seconds) => log.extend_from_slice(format!("#TS:{seconds}\r\n").as_bytes()),
        None => log.extend_from_slice(b"#UNTIMED\r\n"),
    }
}

pub(crate) fn put_role(log: &mut BytesMut, is_primary: bool) {
    log.extend_from_slice(if is_primary { b"#ROLE:primary\r\n" } else { b"#ROLE:replica\r\n" });
}

pub(crate) fn put_ended(log: &mut BytesMut, unix_seconds: u64) {
    log.extend_from_slice(format!("#ENDED:{unix_seconds}\r\n").as_bytes());
}

pub(crate) fn put_dataset_id(log: &mut BytesMut, dataset_id: &str) {
    log.extend_from_slice(format!("#LINEAGE:{dataset_id}\r\n").as_bytes());
}

pub(crate) fn put_created(log: &mut BytesMut, unix_seconds: u64) {
    log.extend_from_slice(format!("#CREATED:{unix_seconds}\r\n").as_bytes());
}

pub(crate) fn put_place(log: &mut BytesMut, place: &str) {
    log.extend_from_slice(format!("#PLACE:{place}\r\n").as_bytes());
}

pub(crate) fn put_history(log: &mut BytesMut, id: Option<ReplId>) {
    match id {
        Some(id) => log.extend_from_slice(format!("#ID:{id}\r\n").as_bytes()),
        None => log.extend_from_slice(b"#ID:-\r\n"),
    }
}

pub(crate) fn put_record(log: &mut BytesMut, text: &str) {
    put_in_pieces(log, RECORD_PREFIX, text);
}

pub(crate) fn put_lineage(log: &mut BytesMut, text: &str) {
    put_in_pieces(log, LINEAGE_PREFIX, text);
}

/// Writes a text that may not fit into one line, such as a list of long host names. An empty piece ends it.
fn put_in_pieces(log: &mut BytesMut, prefix: &[u8], text: &str) {
    for piece in text.as_bytes().chunks(LINE_BYTES_MAX / 2).chain([&b""[..]]) {
        log.extend_from_slice(prefix);
        // The scanner would take a control character for damage.
        log.extend(piece.iter().filter(|byte| !byte.is_ascii_control()));
        log.extend_from_slice(b"\r\n");
    }
}

/// The text of the [`Annotation::Record`] or [`Annotation::Lineage`] with which `input` begins.
pub(crate) fn piece_of(input: &[u8]) -> &[u8] {
    let line = input.split(u8::is_ascii_control).next().unwrap_or_default();
    line.splitn(2, |byte| *byte == b':').nth(1).unwrap_or_default()
}

/// Starts a frame. The durable length has a fixed width, so that it can be filled in when the frame ends.
pub(crate) fn begin_frame(log: &mut BytesMut) {
    log.extend_from_slice(b"#SYNCED:0000000000000000\r\n");
}

/// Fills in the number of durable bytes of the frame that begins at `frame_start`.
pub(crate) fn set_synced_bytes(log: &mut BytesMut, frame_start: usize, synced_bytes: u64) {
    let digits = frame_start + b"#SYNCED:".len();
    log[digits..digits + 16].copy_from_slice(&hexadecimal(synced_bytes));
}

/// Ends the frame that begins at `frame_start`.
pub(crate) fn end_frame(log: &mut BytesMut, frame_start: usize, synced_bytes: u64, offset: Option<u64>) {
    set_synced_bytes(log, frame_start, synced_bytes);
    let checksum = crc64(0, &log[frame_start..]);
    put_frame_end(log, checksum, offset);
}

/// Ends a frame whose bytes so far have this checksum.
pub(crate) fn put_frame_end(log: &mut BytesMut, checksum: u64, offset: Option<u64>) {
    let line_start = log.len();
    log.extend_from_slice(b"#AT:");
    match offset {
        Some(offset) => log.extend_from_slice(itoa::Buffer::new().format(offset).as_bytes()),
        None => log.extend_from_slice(b"-"),
    }
    log.extend_from_slice(b":");
    let checksum = crc64(checksum, &log[line_start..]);
    log.extend_from_slice(&hexadecimal(checksum));
    log.extend_from_slice(b"\r\n");
}

fn hexadecimal(number: u64) -> [u8; 16] {
    std::array::from_fn(|place| b"0123456789abcdef"[(number >> (60 - 4 * place) & 15) as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_put_is_parsed() {
        let id = ReplId::from_random([7; 20]);
        let mut log = BytesMut::new();
        begin_frame(&mut log);
        put_history(&mut log, Some(id));
        end_frame(&mut log, 0, 0x1234, Some(99));
        let second = log.len();
        begin_frame(&mut log);
        put_history(&mut log, None);
        end_frame(&mut log, second, u64::MAX, None);
        put_time(&mut log, Some(5));
        put_time(&mut log, None);
        let lines: Vec<Annotation> = log[..]
            .split(|&byte| byte == b'\n')
            .map(|line| Annotation::parse(line.trim_ascii_end()))
            .collect();
        assert_eq!(lines[0], Annotation::Synced(0x1234));
        assert_eq!(lines[1], Annotation::History(Some(id)));
        assert!(matches!(lines[2], Annotation::Offset { offset: Some(99), .. }));
        assert_eq!(lines[3], Annotation::Synced(u64::MAX));
        assert_eq!(lines[4], Annotation::History(None));
        assert!(matches!(lines[5], Annotation::Offset { offset: None, .. }));
        assert_eq!(lines[6..8], [Annotation::Time(Some(5)), Annotation::Time(None)]);
    }

    #[test]
    fn what_is_half_right_is_somebody_elses() {
        for line in [
            "#AT:5",
            "#AT:5:12",
            "#AT:x:0123456789abcdef",
            "#ID:",
            "#ID:abc",
            "#",
            "#AT:+5:+123456789abcdef",
            "#SYNCED:5",
            "#TS:",
            "#TS:soon",
        ] {
            assert_eq!(Annotation::parse(line.as_bytes()), Annotation::Other, "{line}");
        }
    }
}
