//! The meta commands of the text protocol: `mg`, `ms`, `md`, `ma`, `me` and `mn`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use squall_resp::Output;

use crate::operation::Form;
use crate::request::Keys;
use crate::text::{BAD_FORMAT, Line, NOT_A_NUMBER, TOO_LARGE};
use crate::words::{Words, length, number, put_line, put_number, signed};
use crate::{
    Action, Answer, Count, Delete, Expiry, Fetch, Item, KEY_BYTES_MAX, Mode, Operation, Outcome, Problem,
    Request, Store,
};

const BAD_TOKEN: Problem = Problem::Malformed("bad token in command line format");
const BAD_KEY: Problem = Problem::Malformed("error decoding key");
/// With its letter.
const OPAQUE_BYTES_MAX: usize = 32;

const INVALID_FLAG: Problem = Problem::Malformed("invalid flag");

/// The flags of each command. Memcached ignores those of another command, but then a client would not learn that a request has
/// done less than it asked for. `L` and `P` are meant for proxies.
const fn known_flags(command: u8) -> u128 {
    match command {
        b'g' => const { bits_of(b"bcCEfhkLlNOPqRsTtuv") },
        b's' => const { bits_of(b"bcCEFIkLMNOPqsT") },
        b'd' => const { bits_of(b"bCEIkLOPqTx") },
        b'a' => const { bits_of(b"bcCDEJkLMNOPqTtv") },
        _ => const { bits_of(b"bLP") },
    }
}

const fn bits_of(letters: &[u8]) -> u128 {
    match letters {
        [] => 0,
        [first, rest @ ..] => 1 << *first | bits_of(rest),
    }
}

/// The flags of a request.
#[derive(Default)]
struct Flags {
    /// A bit for each letter.
    given: u128,
    vivify: Option<Expiry>,
    recache: Option<Expiry>,
    touch: Option<Expiry>,
    /// The letters up to `T`: flags take effect in their order.
    before_touch: u128,
    cas: Option<u64>,
    chosen_cas: Option<u64>,
    client_flags: u32,
    delta: Option<u64>,
    initial: u64,
    mode: Option<u8>,
    has_long_opaque: bool,
}

impl Flags {
    #[inline]
    fn parse(command: u8, words: Words<'_>, key: &[u8]) -> Result<Flags, Problem> {
        let mut flags = Flags::default();
        for word in words {
            let (letter, token) = (word[0], &word[1..]);
            if !letter.is_ascii() || flags.has(letter) {
                return Err(Problem::Malformed("duplicate flag"));
            }
            flags.given |= 1 << letter;
            let expiry = || signed(token).map(Expiry).ok_or(BAD_TOKEN);
            let number_or = |problem| number(token).ok_or(problem);
            match letter {
                b'N' => flags.vivify = Some(expiry()?),
                b'R' => flags.recache = Some(expiry()?),
                b'T' => (flags.touch, flags.before_touch) = (Some(expiry()?), flags.given),
                b'C' => flags.cas = Some(number_or(BAD_TOKEN)?),
                b'E' => flags.chosen_cas = Some(number_or(BAD_TOKEN)?),
                b'F' => flags.client_flags = number_or(BAD_FORMAT)? as u32,
                b'D' => flags.delta = Some(number_or(Problem::Malformed("invalid numeric delta value"))?),
                b'J' => flags.initial = number_or(Problem::Malformed("invalid numeric initial value"))?,
                b'M' if token.len() == 1 => flags.mode = Some(token[0]),
                b'M' => return Err(Problem::Malformed("incorrect length for M token")),
                b'O' => flags.has_long_opaque = word.len() > OPAQUE_BYTES_MAX,
                b'b' => _ = decode_key(key, &mut [0; KEY_BYTES_MAX]).ok_or(BAD_KEY)?,
                _ => {}
            }
            if known_flags(command) >> letter & 1 == 0 {
                return Err(INVALID_FLAG);
            }
        }
        Ok(flags)
    }

    #[inline]
    fn has(&self, letter: u8) -> bool {
        self.given >> letter & 1 == 1
    }

    #[inline]
    fn action(&self, command: u8) -> Result<Action, Problem> {
        let Flags { vivify, recache, touch, cas, chosen_cas, .. } = *self;
        let invalidates = self.has(b'I');
        let precedes_touch = |letter: u8| self.before_touch >> letter & 1 == 1;
        Ok(match command {
            b'g' => Action::Fetch(Fetch {
                touch,
                vivify: if precedes_touch(b'N') { touch } else { vivify },
                recache,
                recaches_before_touch: precedes_touch(b'R'),
                claims_stale: true,
                is_unnoticed: self.has(b'u'),
                chosen_cas,
                known_cas: cas,
                shows_cas: self.has(b'c') || cas.is_some(),
                shows_idle_time: self.has(b'l'),
            }),
            b's' => {
                let mode = match self.mode {
                    None | Some(b'S') => Mode::Set,
                    Some(b'E') => Mode::Add,
                    Some(b'R') => Mode::Replace,
                    Some(b'A') => Mode::Append,
                    Some(b'P') => Mode::Prepend,
                    Some(_) => return Err(Problem::Malformed("invalid mode for ms M token")),
                };
                let (mode, cas) = match (mode, cas) {
                    (Mode::Add, _) | (Mode::Append | Mode::Prepend, Some(0)) => (mode, None),
                    (Mode::Replace, Some(_)) => (Mode::Set, cas),
                    _ => (mode, cas),
                };
                Action::Store(Store {
                    mode,
                    flags: self.client_flags,
                    expiry: touch.unwrap_or_default(),
                    cas,
                    invalidates,
                    vivify,
                    chosen_cas,
                })
            }
            b'd' => Action::Delete(Delete { cas, invalidates, touch, empties: self.has(b'x'), chosen_cas }),
            _ => {
                let is_decrement = match self.mode {
                    None | Some(b'I' | b'+') => false,
                    Some(b'D' | b'-') => true,
                    Some(_) => return Err(Problem::Malformed("invalid mode for ma M token")),
                };
                let (delta, cas) = (self.delta.unwrap_or(1), cas.filter(|cas| *cas != 0));
                Action::Count(Count {
                    is_decrement,
                    delta,
                    cas,
                    vivify,
                    initial: self.initial,
                    touch,
                    chosen_cas,
                })
            }
        })
    }
}

pub(crate) fn decode_key<'b>(text: &[u8], buffer: &'b mut [u8; KEY_BYTES_MAX]) -> Option<&'b [u8]> {
    let len = STANDARD.decode_slice(text, buffer).ok()?;
    Some(&buffer[..len])
}

/// `command` is the letter after the `m`.
#[inline]
pub(crate) fn parse(command: u8, mut words: Words<'_>) -> Result<Line<'_>, Problem> {
    let key = match command {
        b'n' => return Ok(Line::Other(Request::Answer(Answer::Noop))),
        b'e' => words.next().ok_or(BAD_FORMAT)?,
        b'g' | b's' | b'd' | b'a' => words.next().ok_or(Problem::UnknownCommand)?,
        _ => return Err(Problem::UnknownCommand),
    };
    if key.len() > KEY_BYTES_MAX {
        return Err(BAD_FORMAT);
    }
    if command == b'e' {
        return parse_debug(key, Flags::parse(command, words, key).map_err(|_| BAD_FORMAT)?.has(b'b'));
    }
    let data_len =
        if command == b's' { Some(words.next().and_then(length).ok_or(BAD_FORMAT)?) } else { None };
    let flags = Flags::parse(command, words, key).map_err(|problem| match command {
        b'd' | b'a' => Problem::Malformed("invalid or duplicate flag"),
        _ => problem,
    });
    let line = flags.and_then(|flags| {
        let operation = Operation { action: flags.action(command)?, form: Form::Meta { key, flags: words } };
        let keys = if flags.has(b'b') { Keys::Base64(key) } else { Keys::One(key) };
        match flags.has_long_opaque {
            true => Err(Problem::Malformed("opaque token too long")),
            false => Ok(Line::Item { operation, keys, data_len }),
        }
    });
    line.or_else(|problem| Ok(Line::Refused { problem, skips: data_len.map_or(0, |len| len + 2) }))
}

fn parse_debug(key: &[u8], is_base64: bool) -> Result<Line<'_>, Problem> {
    let fetch = Fetch { is_unnoticed: true, shows_cas: true, shows_idle_time: true, ..Fetch::default() };
    let operation = Operation { action: Action::Fetch(fetch), form: Form::Debug { key } };
    Ok(Line::Item {
        operation,
        keys: if is_base64 { Keys::Base64(key) } else { Keys::One(key) },
        data_len: None,
    })
}

/// `key` is as the client has sent it.
#[inline]
pub(crate) fn put_reply(
    action: &Action,
    key: &[u8],
    flags: Words<'_>,
    outcome: Outcome<'_>,
    output: &mut Output,
) {
    let has = |letter| { flags }.any(|word| word[0] == letter);
    let (is_fetch, is_count) = (matches!(action, Action::Fetch(_)), matches!(action, Action::Count(_)));
    let item = if let Outcome::Done(item) = outcome { Some(item) } else { None };
    let known_cas = if let Action::Fetch(fetch) = action { fetch.known_cas } else { None };
    let value = item.filter(|item| has(b'v') && known_cas != Some(item.cas)).map(|item| &item.data);
    let (code, is_expected) = match outcome {
        Outcome::Done(item) => (if value.is_some() { "VA" } else { "HD" }, !is_fetch && !item.is_created),
        Outcome::Missing if is_fetch => ("EN", true),
        Outcome::Missing => ("NF", false),
        Outcome::NotStored => ("NS", false),
        Outcome::Exists => ("EX", false),
        Outcome::NotANumber => return put_line(output, NOT_A_NUMBER),
        Outcome::TooLarge => return put_line(output, TOO_LARGE),
    };
    if is_expected && has(b'q') {
        return;
    }
    output.extend(code.as_bytes());
    if let Some(value) = value {
        put_number(output, b" ", value.bytes().len());
    }
    // Flags take effect in their order.
    let mut is_touched = false;
    for word in flags {
        match (word[0], item) {
            (b'O', _) => {
                output.extend(b" ");
                output.extend(word);
            }
            (b'k', _) => {
                output.extend(b" k");
                output.extend(key);
                output.extend(if has(b'b') { b" b" } else { b"" });
            }
            (b'c', _) if matches!(action, Action::Store(_)) => {
                put_number(output, b" c", item.map_or(0, |item| item.cas))
            }
            (b's', Some(item)) if !is_fetch => put_number(output, b" s", item.stored_len),
            (b'T', _) => is_touched = true,
            (b'N', Some(item)) => is_touched |= item.is_created,
            (b'c' | b't', Some(item)) if is_count => put_flag(word[0], item, is_touched, output),
            (letter, Some(item)) if is_fetch => put_flag(letter, item, is_touched, output),
            _ => {}
        }
    }
    if let Some(item) = item.filter(|_| is_fetch) {
        let marks = [(item.was_claimed, b" Z"), (item.is_stale, b" X"), (item.is_won, b" W")];
        marks.iter().filter(|(is_set, _)| *is_set).for_each(|(_, mark)| output.extend(*mark));
    }
    output.extend(b"\r\n");
    if let Some(value) = value {
        value.put(output);
        output.extend(b"\r\n");
    }
}

#[inline]
fn put_flag(letter: u8, item: &Item<'_>, is_touched: bool, output: &mut Output) {
    let number = match letter {
        b'c' => item.cas,
        b'f' => item.flags.into(),
        b'h' => item.was_fetched.into(),
        b'l' => item.idle_seconds,
        b's' => item.data.bytes().len() as u64,
        b't' => match if is_touched { item.ttl } else { item.earlier_ttl } {
            Some(seconds) => seconds,
            None => return output.extend(b" t-1"),
        },
        _ => return,
    };
    put_number(output, &[b' ', letter], number);
}

pub(crate) fn put_debug(key: &[u8], outcome: Outcome<'_>, output: &mut Output) {
    let Outcome::Done(item) = outcome else { return put_line(output, "EN") };
    output.extend(b"ME ");
    output.extend(key);
    put_number(output, b" exp=", item.ttl.map_or(-1, i128::from));
    put_number(output, b" la=", item.idle_seconds);
    put_number(output, b" cas=", item.cas);
    output.extend(if item.was_fetched { b" fetch=yes" } else { b" fetch=no" });
    put_number(output, b" cls=1 size=", key.len() + item.data.bytes().len());
    output.extend(b"\r\n");
}
