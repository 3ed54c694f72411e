//! The binary protocol. Requests and replies have the same header, with all numbers in network order:
//!
//! ```text
//!   0       1        2         4        5           6                 8          12       16    24
//!   | magic | opcode | key len | extras | data type | status of reply | body len | opaque | CAS | extras | key | value
//! ```

use squall_resp::Output;

use crate::operation::Form;
use crate::request::{Head, Keys};
use crate::words::number;
use crate::{
    Action, Answer, Call, Count, Data, Delete, Expiry, Fetch, KEY_BYTES_MAX, Mode, Operation, Outcome,
    Problem, Request, Store, VERSION,
};

pub(crate) const REQUEST_MAGIC: u8 = 0x80;
const REPLY_MAGIC: u8 = 0x81;
pub(crate) const HEADER_BYTES: usize = 24;
/// The expiry time of a counter that is not to be created.
const NO_VIVIFY: i64 = u32::MAX as i64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// `get` and `gat`.
    Get {
        touches: bool,
        shows_key: bool,
    },
    Touch,
    Store(Mode),
    Delete,
    Count {
        is_decrement: bool,
    },
    Flush,
    Statistics,
    Login,
    Answer(Answer),
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Status {
    Success = 0,
    NotFound = 1,
    Exists = 2,
    TooLarge = 3,
    InvalidArguments = 4,
    NotStored = 5,
    NotANumber = 6,
    AuthenticationError = 0x20,
    UnknownCommand = 0x81,
    OutOfMemory = 0x82,
    TemporaryFailure = 0x86,
}

/// What a reply repeats of its request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Echo {
    opcode: u8,
    opaque: [u8; 4],
}

#[derive(Clone, Copy)]
pub(crate) struct Header {
    magic: u8,
    pub echo: Echo,
    kind: Kind,
    key_len: usize,
    extras_len: usize,
    pub body_len: usize,
    cas: u64,
}

impl Header {
    #[inline]
    pub fn read(input: &[u8]) -> Option<Header> {
        let bytes: &[u8; HEADER_BYTES] = input.first_chunk()?;
        let echo = Echo { opcode: bytes[1], opaque: [bytes[12], bytes[13], bytes[14], bytes[15]] };
        Some(Header {
            magic: bytes[0],
            echo,
            kind: echo.kind(),
            key_len: big_endian(&bytes[2..4]) as usize,
            extras_len: bytes[4].into(),
            body_len: big_endian(&bytes[8..12]) as usize,
            cas: big_endian(&bytes[16..]),
        })
    }

    pub fn is_login(&self) -> bool {
        self.kind == Kind::Login
    }

    pub fn is_known(&self) -> bool {
        self.kind != Kind::Unknown
    }

    /// The length of the value, if all lengths suit the opcode.
    #[inline]
    pub fn check(&self, is_authenticated: bool) -> Result<usize, Problem> {
        if self.magic != REQUEST_MAGIC {
            return Err(Problem::Garbage);
        }
        let value_len =
            self.body_len.checked_sub(self.key_len + self.extras_len).ok_or(Problem::UnknownCommand)?;
        let is_open = matches!(self.kind, Kind::Login | Kind::Answer(Answer::Version | Answer::Mechanisms));
        if !is_authenticated && !is_open {
            return Err(Problem::Unauthenticated);
        }
        let lengths = (self.extras_len, self.key_len, value_len);
        let suits = match self.kind {
            Kind::Get { touches: false, .. } | Kind::Delete => matches!(lengths, (0, 1.., 0)),
            Kind::Get { .. } | Kind::Touch => matches!(lengths, (4, 1.., 0)),
            Kind::Store(Mode::Append | Mode::Prepend) | Kind::Login => matches!(lengths, (0, 1.., _)),
            Kind::Store(_) => matches!(lengths, (8, 1.., _)),
            Kind::Count { .. } => matches!(lengths, (20, 1.., 0)),
            Kind::Flush => matches!(lengths, (0 | 4, 0, 0)),
            Kind::Statistics => matches!(lengths, (0, _, 0)),
            Kind::Answer(_) => lengths == (0, 0, 0),
            Kind::Unknown => true,
        };
        if suits && self.key_len <= KEY_BYTES_MAX { Ok(value_len) } else { Err(Problem::Malformed("")) }
    }

    /// `packet` is the checked request, without a value that `is_dropped`.
    #[inline]
    pub fn request<'a>(&self, packet: &'a [u8], is_dropped: bool) -> Request<'a> {
        let (head, rest) = packet.split_at(HEADER_BYTES + self.extras_len);
        let (key, value) = rest.split_at(self.key_len);
        let Some(operation) = self.operation(&head[HEADER_BYTES..]) else {
            return match self.kind {
                Kind::Statistics => Request::Statistics(key),
                Kind::Login => parse_login(key, value)
                    .unwrap_or(Request::Answer(Answer::Refused(Problem::WrongPassword))),
                Kind::Answer(answer) => Request::Answer(answer),
                _ => Request::Answer(Answer::Refused(Problem::UnknownCommand)),
            };
        };
        Request::Call(Call {
            command: operation.command(),
            head: Head::AsSent(head),
            keys: if key.is_empty() { Keys::None } else { Keys::One(key) },
            value: (matches!(self.kind, Kind::Store(_)) && !is_dropped).then_some(value),
        })
    }

    #[inline]
    fn operation<'a>(&self, extras: &[u8]) -> Option<Operation<'a>> {
        let field = |at: usize, len: usize| extras.get(at..at + len).map_or(0, big_endian);
        let expiry = |at| Expiry(field(at, 4) as i64);
        let cas = Some(self.cas).filter(|cas| *cas != 0);
        let fetch =
            |touches: bool| Fetch { touch: touches.then(|| expiry(0)), shows_cas: true, ..Fetch::default() };
        let action = match self.kind {
            Kind::Get { touches, .. } => Action::Fetch(fetch(touches)),
            Kind::Touch => Action::Fetch(fetch(true)),
            Kind::Store(mode) => {
                let mode =
                    if cas.is_some() && matches!(mode, Mode::Add | Mode::Replace) { Mode::Set } else { mode };
                Action::Store(Store {
                    mode,
                    flags: field(0, 4) as u32,
                    expiry: expiry(4),
                    cas,
                    invalidates: false,
                    vivify: None,
                    chosen_cas: None,
                })
            }
            Kind::Delete => Action::Delete(Delete { cas, ..Delete::default() }),
            Kind::Count { is_decrement } => {
                let vivify = Some(expiry(16)).filter(|expiry| expiry.0 != NO_VIVIFY);
                Action::Count(Count {
                    is_decrement,
                    delta: field(0, 8),
                    cas,
                    vivify,
                    initial: field(8, 8),
                    touch: None,
                    chosen_cas: None,
                })
            }
            Kind::Flush => Action::Flush(expiry(0)),
            Kind::Statistics | Kind::Login | Kind::Answer(_) | Kind::Unknown => return None,
        };
        Some(Operation { action, form: Form::Binary(self.echo) })
    }
}

#[inline]
pub(crate) fn parse_head(head: &[u8]) -> Option<Operation<'_>> {
    Header::read(head)?.operation(&head[HEADER_BYTES..])
}

/// SASL PLAIN: whom the client wants to act as, its name and its password, with zeros between them.
fn parse_login<'a>(mechanism: &[u8], message: &'a [u8]) -> Option<Request<'a>> {
    let mut parts = message.splitn(3, |byte| *byte == 0).skip(1);
    let (user, password) = (parts.next()?, parts.next()?);
    (mechanism == b"PLAIN").then_some(Request::Login { user, password })
}

#[inline]
fn big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

impl Echo {
    #[inline]
    fn kind(self) -> Kind {
        match self.opcode {
            0x00 | 0x09 => Kind::Get { touches: false, shows_key: false },
            0x0c | 0x0d => Kind::Get { touches: false, shows_key: true },
            0x1d | 0x1e => Kind::Get { touches: true, shows_key: false },
            0x23 | 0x24 => Kind::Get { touches: true, shows_key: true },
            0x1c => Kind::Touch,
            0x01 | 0x11 => Kind::Store(Mode::Set),
            0x02 | 0x12 => Kind::Store(Mode::Add),
            0x03 | 0x13 => Kind::Store(Mode::Replace),
            0x0e | 0x19 => Kind::Store(Mode::Append),
            0x0f | 0x1a => Kind::Store(Mode::Prepend),
            0x04 | 0x14 => Kind::Delete,
            0x05 | 0x15 => Kind::Count { is_decrement: false },
            0x06 | 0x16 => Kind::Count { is_decrement: true },
            0x07 | 0x17 => Kind::Answer(Answer::Quit),
            0x08 | 0x18 => Kind::Flush,
            0x0a => Kind::Answer(Answer::Noop),
            0x0b => Kind::Answer(Answer::Version),
            0x10 => Kind::Statistics,
            0x20 => Kind::Answer(Answer::Mechanisms),
            0x21 | 0x22 => Kind::Login,
            _ => Kind::Unknown,
        }
    }

    /// A quiet read has no reply if it misses, another quiet request if it succeeds.
    #[inline]
    fn is_quiet(self) -> bool {
        matches!(self.opcode, 0x09 | 0x0d | 0x11..=0x1a | 0x1e | 0x24)
    }

    #[inline]
    pub(crate) fn put_reply(self, action: &Action, key: &[u8], outcome: Outcome<'_>, output: &mut Output) {
        let kind = self.kind();
        let key = if matches!(kind, Kind::Get { shows_key: true, .. }) { key } else { &[] };
        let nothing = &Data::default();
        let (status, text) = match (outcome, kind) {
            (Outcome::Done(item), Kind::Get { .. } | Kind::Touch) => {
                let data = if kind == Kind::Touch { nothing } else { &item.data };
                return self.put(Status::Success, item.cas, [&item.flags.to_be_bytes(), key], data, output);
            }
            (Outcome::Done(_), _) | (Outcome::Missing, Kind::Get { .. }) if self.is_quiet() => return,
            (Outcome::Done(item), Kind::Count { .. }) => {
                let count = number(item.data.bytes()).unwrap_or(0).to_be_bytes();
                return self.put(Status::Success, item.cas, [&[], &[]], &Data::Borrowed(&count), output);
            }
            (Outcome::Done(item), _) => {
                let cas = if matches!(action, Action::Store(_)) { item.cas } else { 0 };
                return self.put(Status::Success, cas, [&[], &[]], nothing, output);
            }
            (Outcome::Missing, _) if !key.is_empty() => {
                return self.put(Status::NotFound, 0, [&[], key], nothing, output);
            }
            (Outcome::Missing, _) | (Outcome::NotStored, Kind::Store(Mode::Replace)) => {
                (Status::NotFound, "Not found")
            }
            (Outcome::Exists, _) | (Outcome::NotStored, Kind::Store(Mode::Add)) => {
                (Status::Exists, "Data exists for key.")
            }
            (Outcome::NotStored, _) => (Status::NotStored, "Not stored."),
            (Outcome::NotANumber, _) => {
                (Status::NotANumber, "Non-numeric server-side value for incr or decr")
            }
            (Outcome::TooLarge, _) => (Status::TooLarge, "Too large."),
        };
        self.put_text(status, text.as_bytes(), output);
    }

    pub(crate) fn put_answer(self, answer: Answer, output: &mut Output) {
        let (status, text) = match answer {
            Answer::Quit if self.is_quiet() => return,
            Answer::Version => (Status::Success, VERSION),
            Answer::Mechanisms => (Status::Success, "PLAIN"),
            Answer::LoggedIn => (Status::Success, "Authenticated"),
            Answer::Noop | Answer::NoItems | Answer::Ok | Answer::Quit | Answer::StatisticsReset => {
                (Status::Success, "")
            }
            Answer::Refused(Problem::Garbage) => return,
            Answer::Refused(Problem::UnknownCommand) => (Status::UnknownCommand, "Unknown command"),
            Answer::Refused(Problem::Malformed(_)) => (Status::InvalidArguments, "Invalid arguments"),
            Answer::Refused(Problem::UnknownStatistics) => (Status::NotFound, "Not found"),
            Answer::Refused(Problem::Unauthenticated | Problem::WrongPassword) => {
                (Status::AuthenticationError, "Auth failure.")
            }
        };
        self.put_text(status, text.as_bytes(), output);
    }

    /// One reply for each field, and an empty one.
    pub(crate) fn put_statistics(self, fields: &[(&str, String)], output: &mut Output) {
        for (name, value) in fields {
            self.put(Status::Success, 0, [&[], name.as_bytes()], &Data::Borrowed(value.as_bytes()), output);
        }
        self.put_text(Status::Success, b"", output);
    }

    pub(crate) fn put_text(self, status: Status, text: &[u8], output: &mut Output) {
        self.put(status, 0, [&[], &[]], &Data::Borrowed(text), output);
    }

    #[inline]
    fn put(self, status: Status, cas: u64, [extras, key]: [&[u8]; 2], value: &Data<'_>, output: &mut Output) {
        let body_len = extras.len() + key.len() + value.bytes().len();
        let mut header = [0; HEADER_BYTES];
        (header[0], header[1], header[4], header[7]) =
            (REPLY_MAGIC, self.opcode, extras.len() as u8, status as u8);
        header[2..4].copy_from_slice(&(key.len() as u16).to_be_bytes());
        header[8..12].copy_from_slice(&(body_len as u32).to_be_bytes());
        header[12..16].copy_from_slice(&self.opaque);
        header[16..].copy_from_slice(&cas.to_be_bytes());
        output.extend(&header);
        output.extend(extras);
        output.extend(key);
        value.put(output);
    }
}
