//! Converts the return value of a script to the reply for its client.

use squall_base::budget::{Budget, OverBudget};
use squall_lua::errors::LuaError;
use squall_lua::table_order::Keys;
use squall_lua::{Item, Stack};
use squall_resp::{DoubleText, Protocol, Reply};

/// A table above this place of Lua's stack is not followed. Each array within another takes one place, as in Redis.
const PLACE_MAX: usize = 7_995;

const RESERVED: [&str; 7] = ["err", "ok", "double", "map", "set", "big_number", "verbatim_string"];

/// The work of writing a value, and a table without its values.
const VALUE_STEPS: usize = 4;
const TABLE_STEPS: usize = 20;

const TOO_DEEP: &str = "ERR reached lua stack limit";

/// The client's protocol, and the protocol that the script selected with `redis.setresp`, which determines
/// how booleans are encoded.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'b> {
    pub client: Protocol,
    pub script: Protocol,
    /// A value may stand in the result any number of times.
    pub budget: &'b Budget,
}

/// Encodes the reply for the value at a place, which may be an error.
pub(crate) fn write(
    stack: &mut Stack<'_>,
    reply: &mut Reply<'_>,
    place: usize,
    reader: Reader<'_>,
) -> mlua::Result<()> {
    let item = stack.get(place);
    let steps = match item {
        // The tables around it were no use either.
        Item::Table if place > PLACE_MAX => PLACE_MAX * TABLE_STEPS,
        Item::Table => TABLE_STEPS,
        _ => VALUE_STEPS,
    };
    reader.budget.spend_steps(steps).map_err(over_budget)?;
    reader.budget.check_bytes(reply.output().len()).map_err(over_budget)?;
    match item {
        Item::String(text) => reply.bulk(text),
        Item::Number(number) => reply.integer(whole(number)),
        Item::Boolean(value) if reader.script == Protocol::Resp3 => reply.boolean(value),
        Item::Boolean(true) => reply.integer(1),
        Item::Table if place > PLACE_MAX => reply.error(TOO_DEEP),
        Item::Table => return write_table(stack, reply, place, reader),
        _ => reply.null(),
    }
    Ok(())
}

pub(super) fn over_budget(part: OverBudget) -> mlua::Error {
    LuaError::line(part.to_string().as_bytes()).into()
}

/// A table with one of the reserved fields is a reply of that type. Any other table is an array that ends at
/// the first nil.
fn write_table(
    stack: &mut Stack<'_>,
    reply: &mut Reply<'_>,
    table: usize,
    reader: Reader<'_>,
) -> mlua::Result<()> {
    let top = stack.top();
    let names = if is_short_list(stack, table)? { &[] } else { &RESERVED[..] };
    for name in names {
        let is_written =
            stack.push_field(table, name)? != Item::Nil && write_reserved(stack, reply, name, reader)?;
        stack.truncate(top);
        if is_written {
            return Ok(());
        }
    }
    let (length, mut count) = (reply.deferred_array(), 0);
    stack.push_element(table, 1)?;
    while stack.last() != Item::Nil {
        write(stack, reply, top + 1, reader)?;
        stack.pop();
        count += 1;
        stack.push_element(table, count + 1)?;
    }
    stack.pop();
    reply.set_length(length, count as usize);
    Ok(())
}

/// Looking at a few keys is quicker than asking for each reserved name.
fn is_short_list(stack: &mut Stack<'_>, table: usize) -> mlua::Result<bool> {
    let (mut seen, mut is_short_list) = (0, true);
    stack.walk(table, |stack, key| {
        seen += 1;
        is_short_list = seen <= RESERVED.len() && matches!(stack.get(key), Item::Number(_));
        Ok(is_short_list)
    })?;
    Ok(is_short_list)
}

/// The value of the field is on top of the stack. False if it has the wrong type.
fn write_reserved(
    stack: &mut Stack<'_>,
    reply: &mut Reply<'_>,
    name: &str,
    reader: Reader<'_>,
) -> mlua::Result<bool> {
    let field = stack.top();
    match (name, stack.last()) {
        ("err", Item::String(line)) => reply.error_bytes(without_line_end(up_to_nul(line))),
        ("ok", Item::String(text)) => reply.simple_bytes(up_to_nul(text)),
        ("double", Item::Number(number)) => match reader.client {
            Protocol::Resp2 => reply.bulk(DoubleText::of(number).as_bytes()),
            Protocol::Resp3 => reply.double(number),
        },
        ("map" | "set", Item::Table) => {
            let (keys, is_map) = (Keys::of(stack, field)?, name == "map");
            if is_map {
                reply.map(keys.count as usize)
            } else {
                reply.set(keys.count as usize)
            };
            keys.for_each(stack, field, &mut |stack, key| {
                (key..=key + usize::from(is_map)).try_for_each(|place| write(stack, reply, place, reader))
            })?;
        }
        ("big_number", Item::String(digits)) => reply.big_number(&one_line(digits)),
        ("verbatim_string", Item::Table) => {
            let Item::String(format) = stack.push_field(field, "format")? else { return Ok(false) };
            // A format has three characters.
            let letters = format.iter().filter(|byte| byte.is_ascii()).chain(b"   ").take(3);
            let letters: String = letters.copied().map(char::from).collect();
            let Item::String(text) = stack.push_field(field, "string")? else { return Ok(false) };
            reply.verbatim(&letters, text);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Errors and statuses end at their first NUL, as in C.
fn up_to_nul(text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == 0).next().unwrap_or_default()
}

fn without_line_end(mut text: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    text
}

fn one_line(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}

/// Truncates a number to an integer. If it does not fit, the result is that of x86 on every machine.
fn whole(number: f64) -> i64 {
    let fits = number > -9_223_372_036_854_775_808.0 && number < 9_223_372_036_854_775_808.0;
    if fits { number as i64 } else { i64::MIN }
}
