//! What SCAN, HSCAN, SSCAN and ZSCAN share: cursors, options and replies.

use squall_dataset::CommandError;
use squall_dataset::arguments::counts::{parse_u64, positive_or};
use squall_resp::{Args, Reply};
use squall_store::{Entry, Slot, glob_match};

const COUNT_DEFAULT: usize = 10;

/// What a scan iterates over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScanTarget {
    /// Accepts `TYPE`.
    Keys,
    /// Keys of a cluster. Accepts `SLOT`, too.
    ClusterKeys,
    SetMembers,
    /// Accepts `NOVALUES`.
    HashFields,
    /// Accepts `NOSCORES`.
    SortedSetMembers,
}

/// The options of a scan.
pub struct ScanOptions<'a> {
    pub count: usize,
    pub pattern: Option<&'a [u8]>,
    pub type_name: Option<&'a [u8]>,
    pub without_values: bool,
    pub slot: Option<Slot>,
}

/// The elements that a scan has found. They cannot go straight into the reply, which begins with the next cursor.
#[derive(Default)]
pub struct Page {
    texts: Vec<u8>,
    ends: Vec<usize>,
}

impl Page {
    #[inline]
    pub fn push(&mut self, text: &[u8]) {
        if self.ends.is_empty() {
            // A page of the default size needs no further allocation.
            self.texts.reserve(512);
            self.ends.reserve(32);
        }
        self.texts.extend_from_slice(text);
        self.ends.push(self.texts.len());
    }

    pub fn reply(&self, reply: &mut Reply<'_>, next: u64) {
        reply.array(2);
        reply.bulk(itoa::Buffer::new().format(next).as_bytes());
        reply.array(self.ends.len());
        let starts = [0].iter().chain(&self.ends);
        starts.zip(&self.ends).for_each(|(start, end)| reply.bulk(&self.texts[*start..*end]));
    }
}

impl<'a> ScanOptions<'a> {
    /// Whether a key has the requested type and matches the pattern.
    pub fn matches(&self, entry: &Entry) -> bool {
        let kind = entry.data_type().name().as_bytes();
        self.type_name.is_none_or(|name| name.eq_ignore_ascii_case(kind))
            && self.pattern.is_none_or(|pattern| glob_match(pattern, entry.key()))
    }

    /// Parses `COUNT`, `MATCH` and the options of this target.
    pub fn parse(args: Args<'a>, of: ScanTarget) -> Result<ScanOptions<'a>, CommandError> {
        let mut options = ScanOptions {
            count: COUNT_DEFAULT,
            pattern: None,
            type_name: None,
            without_values: false,
            slot: None,
        };
        let of_keys = matches!(of, ScanTarget::Keys | ScanTarget::ClusterKeys);
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            if let Some((option, command, among)) = args.take_parsed(flag_option) {
                if of != among {
                    let line = format!("ERR {option} option can only be used in {command}");
                    return Err(CommandError::line(line));
                }
                options.without_values = true;
            } else if args.take("COUNT") {
                options.count = positive_or(args.value()?, || CommandError::Syntax)?;
            } else if args.take("MATCH") {
                options.pattern = Some(args.value()?).filter(|pattern| *pattern != b"*");
            } else if of_keys && args.take("TYPE") {
                options.type_name = Some(args.value()?);
            } else if of == ScanTarget::ClusterKeys && args.take("SLOT") {
                options.slot = Some(squall_dataset::arguments::slot::parse_slot(args.value()?)?);
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }
}

/// Options without a value, with the command that accepts them.
fn flag_option(arg: &[u8]) -> Option<(&'static str, &'static str, ScanTarget)> {
    let options =
        [("NOVALUES", "HSCAN", ScanTarget::HashFields), ("NOSCORES", "ZSCAN", ScanTarget::SortedSetMembers)];
    options.into_iter().find(|(option, ..)| arg.eq_ignore_ascii_case(option.as_bytes()))
}

/// Parses a cursor. Like Redis, accepts leading blanks and a plus sign.
pub fn parse_cursor(text: &[u8]) -> Result<u64, CommandError> {
    parse_u64(text).ok_or_else(|| CommandError::line("ERR invalid cursor"))
}
