//! The classic commands of the text protocol.

use squall_resp::Output;

use crate::operation::Form;
use crate::request::Keys;
use crate::words::{Words, length, number, put_line, put_number, signed};
use crate::{
    Action, Addressee, Answer, Count, Delete, Expiry, Fetch, KEY_BYTES_MAX, Mode, Operation, Outcome,
    Problem, Request, Store, meta,
};

pub(crate) const BAD_FORMAT: Problem = Problem::Malformed("bad command line format");
const BAD_EXPIRY: Problem = Problem::Malformed("invalid exptime argument");
pub(crate) const NOT_A_NUMBER: &str = "CLIENT_ERROR cannot increment or decrement non-numeric value";
pub(crate) const TOO_LARGE: &str = "SERVER_ERROR object too large for cache";
/// Ends the head of a call whose line has more keys.
const MORE: &[u8] = b"...";
/// No classic command has more words after its name.
const ARGUMENTS_MAX: usize = 6;

/// What a command line asks for.
#[derive(Clone, Copy)]
pub(crate) enum Line<'a> {
    Retrieval(Retrieval, Words<'a>),
    /// A data block follows if it has a length.
    Item {
        operation: Operation<'a>,
        keys: Keys<'a>,
        data_len: Option<usize>,
    },
    Other(Request<'a>),
    /// So many bytes of its data block are dropped.
    Refused {
        problem: Problem,
        skips: usize,
    },
    /// A web page can make a browser send a request whose body has commands.
    Http,
}

/// `get`, `gets`, `gat` or `gats`, without the keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Retrieval {
    shows_cas: bool,
    touch: Option<Expiry>,
    pub is_last: bool,
}

impl Retrieval {
    #[inline]
    pub fn operation<'a>(self) -> Operation<'a> {
        let fetch = Fetch { touch: self.touch, shows_cas: self.shows_cas, ..Fetch::default() };
        Operation { action: Action::Fetch(fetch), form: Form::Values { is_last: self.is_last } }
    }

    #[inline]
    pub fn with_head(self, take: impl FnOnce(&[u8])) {
        let (mut head, mut len) = ([0; 32], 0);
        let mut put = |part: &[u8]| {
            head[len..len + part.len()].copy_from_slice(part);
            len += part.len();
        };
        put(if self.touch.is_some() { b"gat" } else { b"get" });
        if self.shows_cas {
            put(b"s");
        }
        if let Some(Expiry(time)) = self.touch {
            put(b" ");
            put(itoa::Buffer::new().format(time).as_bytes());
        }
        if !self.is_last {
            put(b" ");
            put(MORE);
        }
        take(&head[..len]);
    }
}

pub(crate) fn is_retrieval(name: &[u8]) -> bool {
    matches!(name, b"get" | b"gets" | b"gat" | b"gats")
}

#[inline]
pub(crate) fn parse_head(head: &[u8]) -> Option<Operation<'_>> {
    let mut words = Words(head);
    let name = words.next()?;
    if is_retrieval(name) {
        let retrieval = parse_retrieval(name, &mut words).ok()?;
        return Some(Retrieval { is_last: words.next() != Some(MORE), ..retrieval }.operation());
    }
    match parse_line(head).0 {
        Line::Item { operation, .. } => Some(operation),
        _ => None,
    }
}

#[inline]
pub(crate) fn parse_line(line: &[u8]) -> (Line<'_>, Addressee) {
    let mut words = Words(line);
    let name = words.next().unwrap_or_default();
    let mut addressee = Addressee::Text;
    let parsed = match name {
        _ if is_retrieval(name) => parse_retrieval(name, &mut words).and_then(|retrieval| {
            let has_keys = words.0.iter().any(|byte| *byte != b' ');
            match retrieval.touch {
                _ if has_keys => Ok(Line::Retrieval(retrieval, words)),
                Some(_) => Ok(Line::Other(Request::Answer(Answer::NoItems))),
                None => Err(Problem::UnknownCommand),
            }
        }),
        [b'm', letter] => meta::parse(*letter, words),
        _ => parse_classic(name, words, &mut addressee),
    };
    let line = match parsed {
        Ok(line) => line,
        Err(Problem::UnknownCommand) if Words(line).last().is_some_and(|word| word.starts_with(b"HTTP/")) => {
            Line::Http
        }
        Err(problem) => Line::Refused { problem, skips: 0 },
    };
    (line, addressee)
}

#[inline]
fn parse_retrieval(name: &[u8], words: &mut Words<'_>) -> Result<Retrieval, Problem> {
    let touch = match name[1] {
        b'a' => Some(Expiry(signed(words.next().ok_or(Problem::UnknownCommand)?).ok_or(BAD_EXPIRY)?)),
        _ => None,
    };
    Ok(Retrieval { shows_cas: name.len() == 4, touch, is_last: true })
}

#[inline]
fn parse_classic<'a>(name: &[u8], words: Words<'a>, addressee: &mut Addressee) -> Result<Line<'a>, Problem> {
    let (mut arguments, mut count) = ([&[][..]; ARGUMENTS_MAX + 1], 0);
    for word in words.take(ARGUMENTS_MAX + 1) {
        arguments[count] = word;
        count += 1;
    }
    let counts = match name {
        b"set" | b"add" | b"replace" | b"append" | b"prepend" => 4..=5,
        b"cas" => 5..=6,
        b"incr" | b"decr" | b"touch" => 2..=3,
        b"delete" => 1..=3,
        b"flush_all" => 0..=2,
        b"verbosity" => 1..=2,
        b"version" => return Ok(Line::Other(Request::Answer(Answer::Version))),
        b"quit" => return Ok(Line::Other(Request::Answer(Answer::Quit))),
        b"stats" => return Ok(Line::Other(Request::Statistics(arguments[0]))),
        _ => return Err(Problem::UnknownCommand),
    };
    if !counts.contains(&count) {
        if let (b"cas", 4, Some(len)) = (name, count, length(arguments[3])) {
            return Ok(Line::Refused { problem: BAD_FORMAT, skips: len + 2 });
        }
        return Err(Problem::UnknownCommand);
    }
    let mut form = Form::Status;
    if arguments[..count].last() == Some(&&b"noreply"[..]) && (name, count) != (b"delete", 1) {
        (*addressee, form) = (Addressee::Silent, Form::Silent);
        count -= 1;
    }
    let [key, first, ..] = arguments;
    let (mut keys, mut data_len) = (Keys::One(key), None);
    let action = match name {
        b"verbosity" => {
            return number(key).map(|_| Line::Other(Request::Answer(Answer::Ok))).ok_or(BAD_FORMAT);
        }
        b"flush_all" => {
            keys = Keys::None;
            Action::Flush(Expiry(if count == 0 { 0 } else { signed(key).ok_or(BAD_EXPIRY)? }))
        }
        b"delete" if count > 2 || count == 2 && first != b"0" => {
            return Err(Problem::Malformed("bad command line format.  Usage: delete <key> [noreply]"));
        }
        _ if key.len() > KEY_BYTES_MAX => return Err(BAD_FORMAT),
        b"delete" => Action::Delete(Delete::default()),
        b"touch" => {
            Action::Fetch(Fetch { touch: Some(Expiry(signed(first).ok_or(BAD_EXPIRY)?)), ..Fetch::default() })
        }
        b"incr" | b"decr" => {
            let delta = number(first).ok_or(Problem::Malformed("invalid numeric delta argument"))?;
            Action::Count(Count { is_decrement: name == b"decr", delta, ..Count::default() })
        }
        _ => {
            data_len = Some(length(arguments[3]).ok_or(BAD_FORMAT)?);
            Action::Store(parse_store(name, &arguments).ok_or(BAD_FORMAT)?)
        }
    };
    Ok(Line::Item { operation: Operation { action, form }, keys, data_len })
}

#[inline]
fn parse_store(name: &[u8], arguments: &[&[u8]; ARGUMENTS_MAX + 1]) -> Option<Store> {
    let [_key, flags, expiry, _len, cas, ..] = arguments;
    let mode = match name {
        b"add" => Mode::Add,
        b"replace" => Mode::Replace,
        b"append" => Mode::Append,
        b"prepend" => Mode::Prepend,
        _ => Mode::Set,
    };
    let cas = if name == b"cas" { Some(number(cas)?) } else { None };
    Some(Store {
        mode,
        flags: number(flags)? as u32,
        expiry: Expiry(signed(expiry)?),
        cas,
        invalidates: false,
        vivify: None,
        chosen_cas: None,
    })
}

#[inline]
pub(crate) fn put_status(action: &Action, outcome: Outcome<'_>, output: &mut Output) {
    let line = match (outcome, action) {
        (Outcome::Done(_), Action::Store(_)) => return output.extend(b"STORED\r\n"),
        (Outcome::Done(_), Action::Fetch(_)) => "TOUCHED",
        (Outcome::Done(_), Action::Delete(_)) => "DELETED",
        (Outcome::Done(_), Action::Flush(_)) => "OK",
        (Outcome::Done(item), Action::Count(_)) => {
            item.data.put(output);
            ""
        }
        (Outcome::Missing, _) => "NOT_FOUND",
        (Outcome::NotStored, _) => "NOT_STORED",
        (Outcome::Exists, _) => "EXISTS",
        (Outcome::NotANumber, _) => NOT_A_NUMBER,
        (Outcome::TooLarge, _) => TOO_LARGE,
    };
    put_line(output, line);
}

#[inline]
pub(crate) fn put_value(action: &Action, key: &[u8], outcome: Outcome<'_>, output: &mut Output) {
    let Outcome::Done(item) = outcome else { return };
    output.extend(b"VALUE ");
    output.extend(key);
    put_number(output, b" ", item.flags);
    put_number(output, b" ", item.data.bytes().len());
    if matches!(action, Action::Fetch(Fetch { shows_cas: true, .. })) {
        put_number(output, b" ", item.cas);
    }
    output.extend(b"\r\n");
    item.data.put(output);
    output.extend(b"\r\n");
}
