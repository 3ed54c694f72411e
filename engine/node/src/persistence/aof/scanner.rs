//! Splits the bytes of one file into commands, annotations and damage. It executes nothing, so `--check-aof`
//! and the loading server read a file in the same way.

use std::fmt;

use bytes::BytesMut;
use squall_replication::ReplId;
use squall_resp::{Args, Limits, Parsed, RequestParser};
use squall_store::rdb::crc64;

use super::annotation::{Annotation, LINE_BYTES_MAX, checked_len, put_frame_end};

pub(crate) struct Scanner {
    parser: RequestParser,
    /// Position of the next item in the file.
    offset: u64,
    /// The open frame. Commands outside of frames were written by another server.
    frame: Option<Frame>,
    /// The file offset at which the last intact frame ends.
    whole_up_to: u64,
    /// The durable length that the last intact frame states.
    synced_bytes: Option<u64>,
    /// Whether commands outside of any frame follow the last intact frame. Another server has then continued
    /// the file, and may have synced more than `synced_bytes`.
    others_follow: bool,
    /// How much of an incomplete command has been checksummed, and the checksum of its frame up to there.
    begun: Option<(usize, u64)>,
}

/// An open frame, with the checksum of its bytes so far.
#[derive(Clone, Copy)]
struct Frame {
    start: u64,
    checksum: u64,
    synced_bytes: u64,
}

impl Frame {
    /// The frame's checksum including `item`. `begun` describes a prefix of `item` that is already covered.
    fn checksum_with(self, begun: Option<(usize, u64)>, item: &[u8]) -> u64 {
        let (len, checksum) = begun.unwrap_or((0, self.checksum));
        crc64(checksum, &item[len..])
    }
}

/// A command or an annotation in the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Item {
    /// A command, whose arguments `Scanner::args` returns until `pass` is called.
    Command,
    DatasetId(Option<ReplId>),
    /// A frame starts. This many bytes of the file were durable when it was written.
    Synced(u64),
    History(Option<ReplId>),
    /// A frame ends at this replication offset, and its checksum matches.
    Offset(Option<u64>),
    /// What follows was written in this second, if that is known.
    Time(Option<u64>),
    Role {
        is_primary: bool,
    },
    /// The server has given up this log.
    Ended,
    /// A piece of a consensus group's record.
    Record,
    /// A piece of a plain server's lineage.
    Lineage,
    /// Another annotation.
    Other,
}

/// A position in the file where the log could end.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub offset: u64,
    frame: Option<Frame>,
}

impl Place {
    /// The line that closes the open frame if the log is cut here. It states no replication offset, because
    /// that is known only for the frame's original end.
    pub fn ending(self) -> BytesMut {
        let mut ending = BytesMut::new();
        if let Some(frame) = self.frame {
            put_frame_end(&mut ending, frame.checksum, None);
        }
        ending
    }
}

/// The first item of the input.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scanned {
    /// More input is needed.
    Incomplete,
    Item {
        item: Item,
        len: usize,
    },
}

/// Damage, and its position in the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Damage {
    pub offset: u64,
    pub what: DamageKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DamageKind {
    /// Neither a command nor an annotation begins here.
    NoItem,
    /// A command without arguments, or with impossible lengths.
    Command,
    /// A line without an end.
    Line,
    /// The commands from here on are not the ones that were written.
    Checksum,
    /// A frame without an end.
    Frame,
}

impl Scanner {
    /// A scanner for a file whose first `offset` bytes have been read elsewhere.
    pub fn starting_at(offset: u64) -> Scanner {
        Scanner {
            parser: RequestParser::new(),
            offset,
            frame: None,
            whole_up_to: offset,
            synced_bytes: None,
            others_follow: false,
            begun: None,
        }
    }

    /// Assumes that Squall wrote the file, so that damage in its first frame counts as unsynced.
    pub fn expect_frames(&mut self) {
        self.synced_bytes = Some(self.offset);
    }

    /// How many bytes of the file are known to have been durable. None if another server wrote its end.
    pub fn synced_bytes(&self) -> Option<u64> {
        self.synced_bytes.filter(|_| !self.others_follow)
    }

    /// The file offset at which the open frame begins.
    pub fn frame_start(&self) -> Option<u64> {
        self.frame.map(|frame| frame.start)
    }

    /// Position of the next item in the file.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    pub fn place(&self) -> Place {
        Place { offset: self.offset, frame: self.frame }
    }

    /// Returns the first item of `input`. Until the item is passed, `input` may only grow.
    pub fn look(&mut self, input: &[u8]) -> Result<Scanned, Damage> {
        match input.first() {
            None => Ok(Scanned::Incomplete),
            Some(b'#') => self.look_at_line(input),
            Some(b'*') => match self.parser.parse(input, &Limits::OF_SERVERS) {
                Ok(Parsed::Incomplete) => {
                    // A long command is checksummed as it arrives, so that no single turn does all the work.
                    self.begun =
                        self.frame.map(|frame| (input.len(), frame.checksum_with(self.begun, input)));
                    Ok(Scanned::Incomplete)
                }
                Ok(Parsed::Command { consumed }) if is_well_formed(self.parser.args(input), input) => {
                    Ok(Scanned::Item { item: Item::Command, len: consumed })
                }
                Ok(Parsed::Command { .. }) => Err(self.damage(DamageKind::Command)),
                Ok(Parsed::Empty { .. }) | Err(_) => Err(self.damage(DamageKind::Command)),
            },
            Some(_) => Err(self.damage(DamageKind::NoItem)),
        }
    }

    pub fn args<'a>(&'a self, input: &'a [u8]) -> Args<'a> {
        self.parser.args(input)
    }

    /// Advances past the item that `look` has returned, which consists of `bytes`.
    pub fn pass(&mut self, item: Item, bytes: &[u8]) {
        let start = self.offset;
        self.offset += bytes.len() as u64;
        match (item, &mut self.frame) {
            (Item::Synced(synced_bytes), frame) => {
                *frame = Some(Frame { start, checksum: crc64(0, bytes), synced_bytes });
            }
            (Item::Offset(_), frame) => {
                self.synced_bytes = frame.take().map(|frame| frame.synced_bytes);
                self.whole_up_to = self.offset;
                self.others_follow = false;
            }
            (_, Some(frame)) => frame.checksum = frame.checksum_with(self.begun.take(), bytes),
            (_, None) => self.others_follow |= item == Item::Command,
        }
    }

    /// The number of bytes that the current argument still lacks, or zero if that is unknown.
    pub fn bytes_wanted(&self, input_len: usize) -> usize {
        self.parser.bytes_wanted(input_len)
    }

    fn look_at_line(&self, input: &[u8]) -> Result<Scanned, Damage> {
        let within = &input[..input.len().min(LINE_BYTES_MAX)];
        let Some(end) = within.iter().position(|&byte| byte == b'\n') else {
            let is_too_long = input.len() >= LINE_BYTES_MAX;
            return if is_too_long { Err(self.damage(DamageKind::Line)) } else { Ok(Scanned::Incomplete) };
        };
        let line = input[..end].strip_suffix(b"\r").unwrap_or(&input[..end]);
        if line.iter().any(u8::is_ascii_control) {
            return Err(self.damage(DamageKind::Line));
        }
        let item = match Annotation::parse(line) {
            Annotation::Record => Item::Record,
            Annotation::Lineage => Item::Lineage,
            Annotation::Other => Item::Other,
            Annotation::Time(seconds) => Item::Time(seconds),
            Annotation::Role { is_primary } => Item::Role { is_primary },
            Annotation::Ended(_) => Item::Ended,
            Annotation::DatasetId(dataset_id) => Item::DatasetId(dataset_id),
            Annotation::Synced(synced_bytes) => match self.frame {
                // Frames do not nest, so the last line of the open frame has been damaged.
                Some(frame) => return Err(Damage { offset: frame.start, what: DamageKind::Checksum }),
                None => Item::Synced(synced_bytes),
            },
            Annotation::History(id) => Item::History(id),
            Annotation::Offset { offset, checksum } => {
                // If no frame is open, its first line has been damaged. The damage can then begin anywhere
                // after the last intact frame.
                let unknown = Damage { offset: self.whole_up_to, what: DamageKind::Checksum };
                let frame = self.frame.ok_or(unknown)?;
                if crc64(frame.checksum, &line[..checked_len(line)]) != checksum {
                    return Err(Damage { offset: frame.start, what: DamageKind::Checksum });
                }
                Item::Offset(offset)
            }
        };
        Ok(Scanned::Item { item, len: end + 1 })
    }

    fn damage(&self, what: DamageKind) -> Damage {
        Damage { offset: self.offset, what }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}", self.what, self.offset)
    }
}

impl fmt::Display for DamageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DamageKind::NoItem => "no command and no annotation begins",
            DamageKind::Command => "an impossible command begins",
            DamageKind::Line => "a line without end, or with other than text, begins",
            DamageKind::Checksum => "commands that do not match their checksum begin",
            DamageKind::Frame => "a group of commands without its end begins",
        })
    }
}

/// Whether each argument of a command is followed by CRLF. The request parser tolerates other bytes from a
/// client, but in a file they are damage.
fn is_well_formed(args: Args<'_>, input: &[u8]) -> bool {
    let after_line =
        |at: usize| input.get(at..)?.iter().position(|&byte| byte == b'\n').map(|end| at + end + 1);
    let mut at = after_line(0);
    for arg in args.iter() {
        let end = at.and_then(after_line).map(|start| start + arg.len());
        at = end
            .filter(|&end| input.get(end..).is_some_and(|rest| rest.starts_with(b"\r\n")))
            .map(|end| end + 2);
    }
    at.is_some()
}

/// Whether a complete command begins on any line after the first. Then the damage is not a torn end, because
/// something was written after it. Text within a value can look like a command, which errs on the safe side:
/// the file is refused instead of cut.
pub(crate) fn holds_whole_command(bytes: &[u8]) -> bool {
    let starts = bytes.windows(2).enumerate().filter(|(_, pair)| pair == b"\n*").map(|(at, _)| at + 1);
    for (number, start) in starts.enumerate() {
        let found = Scanner::starting_at(0).look(&bytes[start..]);
        // This many candidates are not found by chance.
        if matches!(found, Ok(Scanned::Item { .. })) || number >= CANDIDATES_MAX {
            return true;
        }
    }
    false
}

/// How much of the file was durable, according to the last intact frame in these bytes. Data before that
/// frame may be damaged.
pub(crate) fn last_synced_bytes(bytes: &[u8]) -> Option<u64> {
    let mut synced_bytes = None;
    let mut rest = bytes;
    for _ in 0..CANDIDATES_MAX {
        let Some(start) = memchr::memmem::find(rest, FRAME_BEGINS) else { break };
        rest = &rest[start..];
        let (passed, found) = pass_frames(rest, usize::MAX);
        synced_bytes = synced_bytes.max(found);
        rest = &rest[passed.max(FRAME_BEGINS.len())..];
    }
    synced_bytes
}

/// Whether the bytes begin with an intact frame.
pub(crate) fn begins_with_whole_frame(bytes: &[u8]) -> bool {
    bytes.starts_with(FRAME_BEGINS) && pass_frames(bytes, 1).0 > 0
}

const FRAME_BEGINS: &[u8] = b"#SYNCED:";

/// Length of the intact frames at the front, and the durable length that the last one states.
fn pass_frames(bytes: &[u8], frames_max: usize) -> (usize, Option<u64>) {
    let mut scanner = Scanner::starting_at(0);
    let mut frames = 0;
    while frames < frames_max {
        let rest = &bytes[scanner.offset() as usize..];
        let Ok(Scanned::Item { item, len }) = scanner.look(rest) else { break };
        scanner.pass(item, &rest[..len]);
        frames += usize::from(matches!(item, Item::Offset(_)));
    }
    (scanner.whole_up_to as usize, scanner.synced_bytes)
}

/// The most places at which a search in damaged bytes tries to parse. Each attempt may read all the rest, so
/// an unlimited search could take quadratic time.
const CANDIDATES_MAX: usize = 1_000;

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use squall_resp::encode_command;

    use super::super::annotation::{begin_frame, end_frame, put_history};
    use super::*;

    /// Two frames.
    fn log() -> BytesMut {
        let mut log = BytesMut::new();
        begin_frame(&mut log);
        put_history(&mut log, None);
        encode_command(&mut log, [b"SET".as_slice(), b"k", b"value"].into_iter());
        end_frame(&mut log, 0, 0, Some(30));
        let second = log.len();
        begin_frame(&mut log);
        encode_command(&mut log, [b"INCR".as_slice(), b"n"].into_iter());
        encode_command(&mut log, [b"INCR".as_slice(), b"n"].into_iter());
        end_frame(&mut log, second, second as u64, Some(70));
        log
    }

    /// Returns all items and whether they use up the bytes, or else the damage.
    fn scan(bytes: &[u8]) -> Result<(Vec<Item>, bool), Damage> {
        let mut scanner = Scanner::starting_at(0);
        let mut items = Vec::new();
        loop {
            let rest = &bytes[scanner.offset() as usize..];
            match scanner.look(rest)? {
                Scanned::Incomplete => return Ok((items, rest.is_empty())),
                Scanned::Item { item, len } => {
                    scanner.pass(item, &rest[..len]);
                    items.push(item);
                }
            }
        }
    }

    #[test]
    fn frames_are_scanned() {
        let second = last_synced_bytes(&log()).expect("whole frames");
        let items = [
            Item::Synced(0),
            Item::History(None),
            Item::Command,
            Item::Offset(Some(30)),
            Item::Synced(second),
            Item::Command,
            Item::Command,
            Item::Offset(Some(70)),
        ];
        assert_eq!(scan(&log()), Ok((items.to_vec(), true)));
    }

    /// Every flipped bit is noticed, except one that changes the case of a letter in a checksum.
    #[test]
    fn every_flipped_bit_is_noticed() {
        let log = log();
        let (whole, _) = scan(&log).unwrap();
        for bit in 0..log.len() * 8 {
            let mut flipped = log.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let noticed = match scan(&flipped) {
                Err(_) => true,
                Ok((items, complete)) => !complete || items != whole,
            };
            let is_case_of_letter = log[bit / 8].is_ascii_alphabetic() && bit % 8 == 5;
            assert!(noticed || is_case_of_letter, "bit {bit} of {:?}", log.escape_ascii());
        }
    }

    #[test]
    fn a_frame_behind_damage_tells_what_was_durable() {
        let log = log();
        let second = last_synced_bytes(&log).expect("whole frames");
        assert!(log[second as usize..].starts_with(FRAME_BEGINS) && begins_with_whole_frame(&log));
        for at in 0..log.len() {
            let mut holed = log.clone();
            holed[at] = 0;
            let is_first = (at as u64) < second;
            assert_eq!(last_synced_bytes(&holed), Some(if is_first { second } else { 0 }), "byte {at}");
            assert_eq!(begins_with_whole_frame(&holed), !is_first, "byte {at}");
        }
        assert_eq!(last_synced_bytes(&log[..second as usize - 1]), None);
    }

    #[test]
    fn a_torn_end_is_told_from_damage_in_the_middle() {
        let log = log();
        for len in 0..log.len() {
            assert!(scan(&log[..len]).is_ok(), "{len}");
        }
        assert!(holds_whole_command(&log));
        assert!(!holds_whole_command(b"*2\r\n$3\r\nGET\r\n$100\r\nabc"));
        assert!(holds_whole_command(b"garbage\r\n*1\r\n$4\r\nPING\r\n"));
        assert!(!holds_whole_command(&[0; 4096]));
    }
}
