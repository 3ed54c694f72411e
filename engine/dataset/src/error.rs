//! Errors of commands. This file alone renders the texts that Redis uses for them.

use std::borrow::Cow;
use std::fmt;

use squall_resp::MissingValue;
use squall_search::SearchError;
use squall_store::budget::OverBudget;

pub type CommandResult = Result<(), CommandError>;

/// Why a command failed. `Display` writes the error line without the leading `-`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CommandError {
    WrongType,
    Syntax,
    NotAnInteger,
    NotAFloat,
    OutOfRange,
    NoSuchKey,
    /// The dispatcher takes back what the handler has replied so far.
    OverBudget(OverBudget),
    InvalidExpire {
        command: &'static str,
    },
    Arity {
        command: String,
    },
    /// Any other error: the whole line, beginning with its code (`ERR ...`, `NOAUTH ...`).
    Line(Cow<'static, str>),
    /// A line that repeats bytes of the client, which need not be UTF-8.
    Bytes(Vec<u8>),
}

impl CommandError {
    pub fn line(text: impl Into<Cow<'static, str>>) -> CommandError {
        CommandError::Line(text.into())
    }

    /// The error for an unknown subcommand, or one with the wrong number of arguments.
    pub fn unknown_subcommand(container: &str, subcommand: &[u8]) -> CommandError {
        let head: &[u8] = b"ERR unknown subcommand or wrong number of arguments for '";
        let tail = format!("'. Try {container} HELP.");
        CommandError::Bytes([head, subcommand, tail.as_bytes()].concat())
    }

    /// The error line without the leading `-`.
    pub fn text(&self) -> Cow<'_, [u8]> {
        match self {
            CommandError::WrongType => Cow::Borrowed(WRONG_TYPE.as_bytes()),
            CommandError::Line(text) => Cow::Borrowed(text.as_bytes()),
            CommandError::Bytes(text) => Cow::Borrowed(text),
            other => Cow::Owned(other.to_string().into_bytes()),
        }
    }
}

pub const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";
pub const READONLY: &str = "READONLY You can't write against a read only replica.";
const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CommandError::WrongType => f.write_str(WRONG_TYPE),
            CommandError::Syntax => f.write_str("ERR syntax error"),
            CommandError::NotAnInteger => f.write_str("ERR value is not an integer or out of range"),
            CommandError::NotAFloat => f.write_str("ERR value is not a valid float"),
            CommandError::OutOfRange => f.write_str("ERR index out of range"),
            CommandError::NoSuchKey => f.write_str("ERR no such key"),
            CommandError::OverBudget(part) => part.fmt(f),
            CommandError::InvalidExpire { command } => {
                write!(f, "ERR invalid expire time in '{command}' command")
            }
            CommandError::Arity { command } => {
                write!(f, "ERR wrong number of arguments for '{command}' command")
            }
            CommandError::Line(text) => f.write_str(text),
            CommandError::Bytes(text) => f.write_str(&String::from_utf8_lossy(text)),
        }
    }
}

impl From<MissingValue> for CommandError {
    fn from(_: MissingValue) -> CommandError {
        CommandError::Syntax
    }
}

impl From<OverBudget> for CommandError {
    fn from(part: OverBudget) -> CommandError {
        CommandError::OverBudget(part)
    }
}

impl From<SearchError> for CommandError {
    fn from(error: SearchError) -> CommandError {
        CommandError::Bytes(error.0)
    }
}
