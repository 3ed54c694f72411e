//! Converts replies to Lua values. The input is the server's own reply in RESP2 or RESP3:
//!
//! ```text
//! :1 $1 *2         number, string, list           +OK          {ok = "OK"}
//! $-1 *-1          false                          -ERR x       {err = "ERR x"}
//! _                nil                            ,1.5         {double = 1.5}
//! #t               true                           (12          {big_number = "12"}
//! %1               {map = {k = v}}, k not {ok = k}  =..txt:a    {verbatim_string = {format =, string =}}
//! ~1               {set = {member = true}}
//! ```

use squall_lua::errors::push_record;
use squall_lua::{Item, Stack};

/// Pushes a complete reply.
#[inline]
pub(crate) fn push_reply(stack: &mut Stack<'_>, reply: &[u8]) -> mlua::Result<()> {
    match reply {
        // Most writes answer with a small count, which needs no reader.
        [b':', digit @ b'0'..=b'9', b'\r', b'\n'] => stack.push(Item::Number(f64::from(digit - b'0'))),
        _ => Reader { rest: reply }.value(stack),
    }
}

/// Replaces the top value by a table that has it under this name.
fn wrap(stack: &mut Stack<'_>, name: &str) -> mlua::Result<()> {
    let place = stack.top();
    stack.push(Item::String(name.as_bytes()))?;
    stack.insert(place);
    stack.push_table(0, 1)?;
    stack.insert(place);
    stack.set(place).map(drop)
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn value(&mut self, stack: &mut Stack<'_>) -> mlua::Result<()> {
        let (kind, text) = self.line().split_first().expect("a reply has a type");
        match kind {
            b'$' | b'*' if text == b"-1" => stack.push(Item::Boolean(false)),
            b'$' => stack.push(Item::String(self.bulk(text))),
            b':' => stack.push(Item::Number(integer(text) as f64)),
            b'+' => push_record(stack, &[("ok", Item::String(text))]),
            b'-' => push_record(
                stack,
                &[("err", Item::String(text)), ("ignore_error_stats_update", Item::Boolean(true))],
            ),
            b'*' | b'>' => {
                let len = length(text);
                let list = stack.push_table(len, 0)?;
                (1..=len).try_for_each(|index| {
                    self.value(stack).and_then(|()| stack.set_element(list, index as i32))
                })
            }
            b'%' | b'~' => {
                let table = stack.push_table(0, 0)?;
                for _ in 0..length(text) {
                    match kind {
                        b'%' => self.key(stack).and_then(|()| self.value(stack))?,
                        _ => self.value(stack).and_then(|()| stack.push(Item::Boolean(true)))?,
                    }
                    stack.set(table)?;
                }
                wrap(stack, if *kind == b'%' { "map" } else { "set" })
            }
            b'_' => stack.push(Item::Nil),
            b'#' => stack.push(Item::Boolean(text == b"t")),
            b',' => push_record(stack, &[("double", Item::Number(double(text)))]),
            b'(' => push_record(stack, &[("big_number", Item::String(text))]),
            b'=' => {
                let bytes = self.bulk(text);
                push_record(
                    stack,
                    &[("format", Item::String(&bytes[..3])), ("string", Item::String(&bytes[4..]))],
                )?;
                wrap(stack, "verbatim_string")
            }
            b'|' => {
                (0..2 * length(text)).try_for_each(|_| self.value(stack).map(|()| stack.pop()))?;
                self.value(stack)
            }
            other => unreachable!("the server sends no {:?}", char::from(*other)),
        }
    }

    /// A key of a map. As a table, which is a key by its address, nobody could find it.
    fn key(&mut self, stack: &mut Stack<'_>) -> mlua::Result<()> {
        match self.rest.starts_with(b"+") {
            true => stack.push(Item::String(&self.line()[1..])),
            false => self.value(stack),
        }
    }

    fn line(&mut self) -> &'a [u8] {
        let end = self.rest.windows(2).position(|pair| pair == b"\r\n").expect("a reply is whole");
        let line = &self.rest[..end];
        self.rest = &self.rest[end + 2..];
        line
    }

    fn bulk(&mut self, len: &[u8]) -> &'a [u8] {
        let (bytes, rest) = self.rest.split_at(length(len));
        self.rest = &rest[2..];
        bytes
    }
}

fn length(digits: &[u8]) -> usize {
    digits.iter().fold(0, |length, digit| 10 * length + usize::from(digit - b'0'))
}

fn integer(text: &[u8]) -> i64 {
    squall_store::parse_i64(text).expect("the server writes valid numbers")
}

fn double(text: &[u8]) -> f64 {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
}
