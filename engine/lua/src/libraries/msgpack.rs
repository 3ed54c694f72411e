//! `cmsgpack`: values in MessagePack. Integral numbers are encoded as integers, tables with the keys 1 to n
//! as arrays.

use mlua::{Lua, Table};

use super::check_length;
use super::msgpack_unpack::{self, Unpacker};
use crate::errors::{self, LuaError};
use crate::table_order::Keys;
use crate::{Item, Stack, metered_function};

/// Tables nested deeper than this are encoded as nil.
const DEPTH_MAX: usize = 16;

pub fn cmsgpack(lua: &Lua) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    table.set("pack", metered_function(lua, pack)?)?;
    table.set("unpack", metered_function(lua, |stack| unpack(stack, "unpack", None))?)?;
    table.set("unpack_one", metered_function(lua, |stack| unpack(stack, "unpack_one", Some((1, 2))))?)?;
    table.set(
        "unpack_limit",
        metered_function(lua, |stack| {
            let limit = errors::number_at(stack, 2, "unpack_limit")? as i64;
            unpack(stack, "unpack_limit", Some((limit, 3)))
        })?,
    )?;
    table.set("_NAME", "cmsgpack")?;
    table.set("_VERSION", "lua-cmsgpack 0.4.0")?;
    table.set("_DESCRIPTION", "MessagePack C implementation for Lua")?;
    table.set("_COPYRIGHT", "")?;
    Ok(table)
}

fn pack(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    if stack.top() == 0 {
        return Err(LuaError::text("bad argument #0 to 'pack' (MessagePack pack needs input.)").into());
    }
    let mut out = Vec::with_capacity(256);
    (1..=stack.top()).try_for_each(|place| write(stack, &mut out, place, 0))?;
    stack.push(Item::String(&out)).map(|()| 1)
}

fn write(stack: &mut Stack<'_>, out: &mut Vec<u8>, place: usize, depth: usize) -> mlua::Result<()> {
    check_length(out)?;
    match stack.get(place) {
        Item::Boolean(value) => out.push(if value { 0xc3 } else { 0xc2 }),
        Item::Number(number) => write_number(out, number),
        Item::String(text) => write_string(out, text),
        Item::Table if depth < DEPTH_MAX => return write_table(stack, out, place, depth + 1),
        _ => out.push(0xc0),
    }
    Ok(())
}

fn write_table(stack: &mut Stack<'_>, out: &mut Vec<u8>, table: usize, depth: usize) -> mlua::Result<()> {
    let keys = Keys::of(stack, table)?;
    if keys.indexes == keys.count && keys.index_max == keys.count {
        write_header(out, keys.count as u32, 0x90, 0xdc);
        for index in 1..=keys.count as i32 {
            stack.push_element(table, index)?;
            write(stack, out, stack.top(), depth)?;
            stack.pop();
        }
        return Ok(());
    }
    write_header(out, keys.count as u32, 0x80, 0xde);
    keys.for_each(stack, table, &mut |stack, key| {
        write(stack, out, key, depth)?;
        write(stack, out, key + 1, depth)
    })
}

/// Writes the header of an array or map. `fixed` encodes lengths below 16, `sixteen` precedes a 16-bit
/// length, and the next code a 32-bit length.
fn write_header(out: &mut Vec<u8>, count: u32, fixed: u8, sixteen: u8) {
    match count {
        0..=15 => out.push(fixed | count as u8),
        16..=0xffff => {
            out.push(sixteen);
            out.extend((count as u16).to_be_bytes());
        }
        _ => {
            out.push(sixteen + 1);
            out.extend(count.to_be_bytes());
        }
    }
}

fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    match text.len() {
        len @ 0..=31 => out.push(0xa0 | len as u8),
        len @ 32..=0xff => out.extend([0xd9, len as u8]),
        len @ 0x100..=0xffff => {
            out.push(0xda);
            out.extend((len as u16).to_be_bytes());
        }
        len => {
            out.push(0xdb);
            out.extend((len as u32).to_be_bytes());
        }
    }
    out.extend(text);
}

fn write_number(out: &mut Vec<u8>, number: f64) {
    if number as i64 as f64 == number && number < i64::MAX as f64 {
        write_integer(out, number as i64);
    } else if f64::from(number as f32) == number {
        out.push(0xca);
        out.extend((number as f32).to_be_bytes());
    } else {
        out.push(0xcb);
        out.extend(number.to_be_bytes());
    }
}

fn write_integer(out: &mut Vec<u8>, number: i64) {
    match number {
        0..=127 => out.push(number as u8),
        -32..0 => out.push(number as i8 as u8),
        128..=0xff => out.extend([0xcc, number as u8]),
        0x100..=0xffff => {
            out.push(0xcd);
            out.extend((number as u16).to_be_bytes());
        }
        0x1_0000..=0xffff_ffff => {
            out.push(0xce);
            out.extend((number as u32).to_be_bytes());
        }
        0x1_0000_0000.. => {
            out.push(0xcf);
            out.extend((number as u64).to_be_bytes());
        }
        -128..-32 => out.extend([0xd0, number as i8 as u8]),
        -0x8000..-128 => {
            out.push(0xd1);
            out.extend((number as i16).to_be_bytes());
        }
        -0x8000_0000..-0x8000 => {
            out.push(0xd2);
            out.extend((number as i32).to_be_bytes());
        }
        _ => {
            out.push(0xd3);
            out.extend(number.to_be_bytes());
        }
    }
}

/// `unpack(text)` returns all values. With a limit, it returns the position of the rest (-1 at the end) and
/// at most this many values. The limit comes with the place of the argument that has the offset.
fn unpack(stack: &mut Stack<'_>, name: &str, limit: Option<(i64, usize)>) -> mlua::Result<usize> {
    let text = errors::string_at(stack, 1, name)?;
    let offset = match limit {
        Some((_, place)) if place <= stack.top() => errors::number_at(stack, place, name)? as i64,
        _ => 0,
    };
    let limit_text = limit.map_or(0, |(limit, _)| limit);
    if offset < 0 || limit_text < 0 {
        let text = format!("Invalid request to unpack with offset of {offset} and limit of {}.", text.len());
        return Err(LuaError::text(text).into());
    }
    if offset > text.len() as i64 {
        let text = format!("Start offset {offset} greater than input length {}.", text.len());
        return Err(LuaError::text(text).into());
    }
    let wanted = if limit_text == 0 { usize::MAX } else { limit_text as usize };
    stack.truncate(0);
    let (mut unpacker, mut values) = (Unpacker::new(stack, &text[offset as usize..]), 0);
    while !unpacker.is_at_end() && values < wanted {
        if values >= msgpack_unpack::VALUES_MAX {
            return Err(LuaError::text(msgpack_unpack::TOO_MANY_VALUES).into());
        }
        unpacker.value()?;
        values += 1;
    }
    if limit.is_some() {
        let left = if unpacker.is_at_end() { -1 } else { offset + unpacker.position() as i64 };
        stack.push(Item::Number(left as f64))?;
        stack.insert(1);
    }
    Ok(stack.top())
}
