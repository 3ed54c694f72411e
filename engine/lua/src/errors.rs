//! Errors between Rust and Lua: how functions of the server raise them, how scripts see them, and the error
//! line for the client.
//!
//! As in Redis, scripts see two forms. An error of a command or of a `redis.*` function is a table with the
//! error line in the field `err`. Any other error is a string that begins with its position.

use std::fmt;

use mlua::{Error, Value};
use squall_base::number_format::format_g;

use crate::{Frame, Item, Stack};

/// An error that a function of the server raises in Lua.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LuaError {
    /// A string. Its position is added.
    Text(String),
    /// A string without position, like the errors of Lua functions written in C.
    Bare(&'static str),
    /// A table with this error line in `err`.
    Line(Vec<u8>),
}

impl LuaError {
    pub fn text(text: impl Into<String>) -> LuaError {
        LuaError::Text(text.into())
    }

    pub fn line(line: &[u8]) -> LuaError {
        LuaError::Line(line.to_vec())
    }
}

impl fmt::Display for LuaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LuaError::Text(text) => f.write_str(text),
            LuaError::Bare(text) => f.write_str(text),
            LuaError::Line(line) => f.write_str(&String::from_utf8_lossy(line)),
        }
    }
}

impl std::error::Error for LuaError {}

impl From<LuaError> for Error {
    fn from(error: LuaError) -> Error {
        Error::external(error)
    }
}

/// A position in a script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    /// `@user_script`, or the text of a chunk that the script compiled.
    source: String,
    /// The source as Lua's own messages show it.
    short: String,
    line: usize,
}

impl Position {
    /// The only line of a one-line script. The stack does not show it if the script ends with a tail call to
    /// one of the server's wrappers, which replaces the script's frame.
    fn only_one() -> Position {
        Position { source: "@user_script".into(), short: "user_script".into(), line: 1 }
    }
}

/// Why a script failed, and where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub line: Vec<u8>,
    pub position: Option<Position>,
}

/// The chunk name of the prelude.
pub const OWN_SOURCE: &str = "=squall";
/// Stack frames that are searched for a position in the script.
const FRAMES_MAX: usize = 16;

impl Failure {
    /// Of the error at the first place. Must be called while the stack of the error still exists. `one_line` is true for
    /// scripts with a single line.
    pub fn of(stack: &mut Stack<'_>, one_line: bool) -> mlua::Result<Failure> {
        let position = position(stack, one_line);
        let reason = match stack.argument(1).unwrap_or(Item::Nil) {
            Item::Table => {
                let line = match stack.push_field(1, "err")? {
                    Item::String(line) => line.to_vec(),
                    _ => b"ERR unknown error".to_vec(),
                };
                return Ok(Failure { line, position });
            }
            Item::String(text) => match of_prelude(text) {
                Some(rest) => positioned(rest, position.as_ref()),
                None => text.to_vec(),
            },
            Item::Number(number) => format_g(number, 14).into_bytes(),
            Item::Nil => b"nil".to_vec(),
            Item::Boolean(truth) => truth.to_string().into_bytes(),
            other => format!("(error object is a {} value)", other.type_name()).into_bytes(),
        };
        Ok(Failure { line: [b"ERR ", reason.as_slice()].concat(), position })
    }

    /// For errors without a stack: out of memory, or an error in an error handler.
    pub fn without_position(reason: &Value) -> Failure {
        let reason = reason.as_string().map_or(b"unknown error".to_vec(), |text| text.as_bytes().to_vec());
        Failure { line: [b"ERR ", reason.as_slice()].concat(), position: None }
    }

    /// The error line for the client. `name` is the script's digest or the function's name.
    pub fn error_line(&self, name: &str) -> Vec<u8> {
        let mut line = self.line.clone();
        line.extend_from_slice(format!(" script: {name}").as_bytes());
        if let Some(position) = &self.position {
            line.extend_from_slice(format!(", on {}:{}.", position.source, position.line).as_bytes());
        }
        line
    }
}

/// Pushes the error of a function of the server, in the form that scripts see.
pub fn push_error(stack: &mut Stack<'_>, error: &Error, one_line: bool) -> mlua::Result<()> {
    let text = match error.downcast_ref::<LuaError>() {
        Some(LuaError::Line(line)) => return push_record(stack, &[("err", Item::String(line))]),
        Some(LuaError::Text(text)) => positioned(text.as_bytes(), position(stack, one_line).as_ref()),
        Some(LuaError::Bare(text)) => text.as_bytes().to_vec(),
        None => message(error),
    };
    stack.push(Item::String(&text))
}

/// For `prelude.lua`: returns a caught error without its position in the prelude.
pub fn plain(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    match stack.argument(1) {
        Some(Item::String(text)) if let Some(rest) = of_prelude(text).map(<[u8]>::to_vec) => {
            stack.push(Item::String(&rest))?
        }
        Some(_) => stack.push_copy(1)?,
        None => stack.push(Item::Nil)?,
    }
    Ok(1)
}

/// The message of an error from the compiler or from mlua.
pub fn message(error: &Error) -> Vec<u8> {
    match error {
        Error::SyntaxError { message, .. } | Error::RuntimeError(message) | Error::MemoryError(message) => {
            message.clone().into_bytes()
        }
        other => other.to_string().into_bytes(),
    }
}

fn wrong_type(place: usize, name: &str, expected: &str, actual: &str) -> Error {
    LuaError::text(format!("bad argument #{place} to '{name}' ({expected} expected, got {actual})")).into()
}

/// The argument at a place as a string. Numbers are converted. The error is the one of Lua's own functions.
pub fn string_at(stack: &Stack<'_>, place: usize, name: &str) -> mlua::Result<Vec<u8>> {
    match stack.argument(place) {
        Some(Item::String(text)) => Ok(text.to_vec()),
        Some(Item::Number(number)) => Ok(format_g(number, 14).into_bytes()),
        other => Err(wrong_type(place, name, "string", other.as_ref().map_or("no value", Item::type_name))),
    }
}

/// The same for a number.
pub fn number_at(stack: &Stack<'_>, place: usize, name: &str) -> mlua::Result<f64> {
    match stack.argument(place) {
        Some(Item::Number(number)) => Ok(number),
        Some(Item::String(text)) if let Some(number) = number_of_text(text) => Ok(number),
        other => Err(wrong_type(place, name, "number", other.as_ref().map_or("no value", Item::type_name))),
    }
}

/// The argument at a place, if it is a number without a fraction.
pub fn integer_at(stack: &Stack<'_>, place: usize) -> Option<i64> {
    match stack.argument(place)? {
        Item::Number(number) if number as i64 as f64 == number => Some(number as i64),
        _ => None,
    }
}

/// Converts text to a number as Lua does.
pub(crate) fn number_of_text(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?.trim();
    if let Some(digits) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return u64::from_str_radix(digits, 16).ok().map(|number| number as f64);
    }
    text.parse().ok()
}

/// Converts a number to a C `int` as on x86-64: to a 64-bit integer (0 if it does not fit), of which the
/// lowest 32 bits remain.
pub fn as_integer(number: f64) -> i32 {
    let held = -(2f64.powi(63))..2f64.powi(63);
    if held.contains(&number) { number as i64 as i32 } else { 0 }
}

/// The innermost position in the script, ignoring frames of the prelude.
fn position(stack: &Stack<'_>, one_line: bool) -> Option<Position> {
    let frame =
        (0..FRAMES_MAX).filter_map(|level| stack.frame(level)).find(|frame| frame.source != OWN_SOURCE);
    let found =
        frame.map(|Frame { source, short_source, line }| Position { source, short: short_source, line });
    found.or_else(|| one_line.then(Position::only_one))
}

fn positioned(text: &[u8], position: Option<&Position>) -> Vec<u8> {
    match position {
        Some(position) => [format!("{}:{}: ", position.short, position.line).as_bytes(), text].concat(),
        None => text.to_vec(),
    }
}

/// The text behind the position, if this is the error of a Lua function that the prelude called for the script.
fn of_prelude(text: &[u8]) -> Option<&[u8]> {
    let rest = text.strip_prefix(b"squall:")?.splitn(2, |&byte| byte == b':').nth(1);
    Some(rest.map_or(text, <[u8]>::trim_ascii_start))
}

/// Pushes a table with these fields.
pub fn push_record(stack: &mut Stack<'_>, fields: &[(&str, Item<'_>)]) -> mlua::Result<()> {
    let table = stack.push_table(0, 1)?;
    fields.iter().try_for_each(|(name, value)| {
        stack.push(Item::String(name.as_bytes()))?;
        stack.push(*value)?;
        stack.set(table).map(drop)
    })
}
