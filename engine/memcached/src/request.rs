//! Requests as the decoder finds them, and the replies that need no item.

use squall_resp::{Output, OwnedArgs};

use crate::binary::{Echo, Status};
use crate::text::Retrieval;
use crate::words::{Words, put_line};
use crate::{KEY_BYTES_MAX, VERSION, meta};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Request<'a> {
    Call(Call<'a>),
    /// A request that is answered without a look at the server.
    Answer(Answer),
    /// `stats`, with the name of a group or an empty one.
    Statistics(&'a [u8]),
    Login {
        user: &'a [u8],
        password: &'a [u8],
    },
    /// Bytes that belong to a request which has been answered.
    Skipped,
}

/// The commands of the server that work on items.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Command {
    Get,
    Touch,
    /// `mg` with the flags against stampedes.
    Lease,
    Set,
    Delete,
    Count,
    Flush,
}

impl Command {
    pub const fn name(self) -> &'static str {
        match self {
            Command::Get => "mc.get",
            Command::Touch => "mc.touch",
            Command::Lease => "mc.lease",
            Command::Set => "mc.set",
            Command::Delete => "mc.delete",
            Command::Count => "mc.count",
            Command::Flush => "mc.flush",
        }
    }
}

/// A request that becomes a command of the server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Call<'a> {
    pub command: Command,
    pub(crate) head: Head<'a>,
    pub(crate) keys: Keys<'a>,
    /// A value that is too large is left out.
    pub(crate) value: Option<&'a [u8]>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Head<'a> {
    AsSent(&'a [u8]),
    /// Some of the keys of `get` and its kin.
    Part(Retrieval),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Keys<'a> {
    None,
    One(&'a [u8]),
    Base64(&'a [u8]),
    Several(Words<'a>),
}

impl Call<'_> {
    #[inline]
    pub fn has_several_keys(&self) -> bool {
        matches!(self.keys, Keys::Several(keys) if { keys }.nth(1).is_some())
    }

    #[inline]
    pub fn for_each_key(&self, mut visit: impl FnMut(&[u8])) {
        match self.keys {
            Keys::None => {}
            Keys::One(key) => visit(key),
            Keys::Base64(text) => visit(meta::decode_key(text, &mut [0; KEY_BYTES_MAX]).unwrap_or_default()),
            Keys::Several(keys) => keys.for_each(visit),
        }
    }

    /// Replaces `args` by the command: its name, the head, the keys, and the value.
    #[inline]
    pub fn write(&self, args: &mut OwnedArgs) {
        args.clear();
        let mut push = |arg: &[u8]| assert!(args.push(arg), "a data block has less than 2 GiB");
        push(self.command.name().as_bytes());
        match self.head {
            Head::AsSent(head) => push(head),
            Head::Part(retrieval) => retrieval.with_head(&mut push),
        }
        self.for_each_key(&mut push);
        self.value.into_iter().for_each(push);
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    Version,
    Noop,
    /// `gat` without keys.
    NoItems,
    /// `verbosity`, which changes nothing.
    Ok,
    Quit,
    /// The mechanisms of SASL.
    Mechanisms,
    LoggedIn,
    StatisticsReset,
    Refused(Problem),
}

/// What is wrong with a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Problem {
    UnknownCommand,
    /// The text that follows `CLIENT_ERROR`.
    Malformed(&'static str),
    UnknownStatistics,
    Unauthenticated,
    WrongPassword,
    /// These bytes are not of this protocol. There is no reply.
    Garbage,
}

/// How a reply reaches the client that has sent a request.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Addressee {
    #[default]
    Text,
    /// A part of `get` or its kin, after which more keys follow. An error ends the whole reply.
    MoreKeys,
    /// `noreply`: not even errors are sent, which the client would take for the reply to a later request.
    Silent,
    Binary(Echo),
}

impl Addressee {
    pub fn answer(self, answer: Answer, output: &mut Output) {
        let line = match (self, answer) {
            (Addressee::Binary(echo), _) => return echo.put_answer(answer, output),
            (Addressee::Silent, _)
            | (_, Answer::Quit | Answer::Mechanisms | Answer::Refused(Problem::Garbage)) => return,
            (_, Answer::Version) => {
                output.extend(b"VERSION ");
                VERSION
            }
            (_, Answer::Noop) => "MN",
            (_, Answer::NoItems) => "END",
            (_, Answer::Ok) => "OK",
            (_, Answer::LoggedIn) => "STORED",
            (_, Answer::StatisticsReset) => "RESET",
            (_, Answer::Refused(Problem::UnknownCommand | Problem::UnknownStatistics)) => "ERROR",
            (_, Answer::Refused(Problem::Unauthenticated)) => "CLIENT_ERROR unauthenticated",
            (_, Answer::Refused(Problem::WrongPassword)) => "CLIENT_ERROR authentication failure",
            (_, Answer::Refused(Problem::Malformed(text))) => {
                output.extend(b"CLIENT_ERROR ");
                text
            }
        };
        put_line(output, line);
    }

    /// Writes an error of the server, which begins with its code as in RESP.
    #[cold]
    pub fn fail(self, error: &[u8], output: &mut Output) {
        let (status, start, text) = match Words(error).next().unwrap_or_default() {
            b"OOM" => (Status::OutOfMemory, "SERVER_ERROR ", &b"out of memory storing object"[..]),
            b"NOPERM" | b"NOAUTH" => (Status::AuthenticationError, "CLIENT_ERROR ", error),
            _ => (Status::TemporaryFailure, "SERVER_ERROR ", error),
        };
        match self {
            Addressee::Silent => {}
            Addressee::Binary(echo) => echo.put_text(status, text, output),
            Addressee::Text | Addressee::MoreKeys => {
                let text: Vec<u8> =
                    text.iter().map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte }).collect();
                output.extend(&[start.as_bytes(), &text, b"\r\n"].concat());
            }
        }
    }

    pub fn put_statistics(self, fields: &[(&str, String)], output: &mut Output) {
        match self {
            Addressee::Binary(echo) => echo.put_statistics(fields, output),
            _ => {
                fields.iter().for_each(|(name, value)| put_line(output, &format!("STAT {name} {value}")));
                put_line(output, "END");
            }
        }
    }
}
