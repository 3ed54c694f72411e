//! `struct`: values as bytes of C structures, described by a format string (see `struct_format`).

use mlua::{Lua, Table};

use super::msgpack_unpack::VALUES_MAX;
use super::struct_format::{Format, Item};
use crate::errors::{self, LuaError};
use crate::{Item as Value, Stack, metered_function};

/// Maximum size of a structure.
const BYTES_MAX: usize = crate::MEMORY_BYTES_MAX;

pub fn structs(lua: &Lua) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    table.set("pack", metered_function(lua, pack)?)?;
    table.set("unpack", metered_function(lua, unpack)?)?;
    table.set("size", metered_function(lua, size)?)?;
    Ok(table)
}

fn pack(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let text = errors::string_at(stack, 1, "pack")?;
    let mut format = Format::new(&text, "pack");
    let mut out: Vec<u8> = Vec::new();
    let mut place = 2;
    while let Some(placed) = format.next(out.len())? {
        if out.len() + placed.alignment_gap + placed.bytes > BYTES_MAX {
            return Err(LuaError::text("format result too large").into());
        }
        out.resize(out.len() + placed.alignment_gap, 0);
        if placed.item == Item::Padding {
            out.push(0);
            continue;
        }
        match placed.item {
            Item::Integer { bytes, .. } => {
                let number = errors::number_at(stack, place, "pack")?;
                push_integer(&mut out, integer(number), bytes, format.big_endian);
            }
            Item::Float => {
                let number = errors::number_at(stack, place, "pack")? as f32;
                push_bytes(&mut out, number.to_le_bytes(), format.big_endian);
            }
            Item::Double => {
                let number = errors::number_at(stack, place, "pack")?;
                push_bytes(&mut out, number.to_le_bytes(), format.big_endian);
            }
            Item::Characters(count) => {
                let string = errors::string_at(stack, place, "pack")?;
                let count = if count == 0 { string.len() } else { count };
                let Some(characters) = string.get(..count) else {
                    let text = format!("bad argument #{} to 'pack' (string too short)", place + 1);
                    return Err(LuaError::text(text).into());
                };
                out.extend(characters);
            }
            Item::ZeroTerminated => {
                out.extend(errors::string_at(stack, place, "pack")?);
                out.push(0);
            }
            Item::Padding => unreachable!("padding takes no value"),
        }
        place += 1;
    }
    stack.returns(Value::String(&out))
}

fn unpack(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let text = errors::string_at(stack, 1, "unpack")?;
    let data = errors::string_at(stack, 2, "unpack")?;
    let start = if stack.top() > 2 { errors::number_at(stack, 3, "unpack")? as i64 } else { 1 };
    let mut position = match usize::try_from(start.saturating_sub(1)) {
        Ok(position) => position,
        Err(_) => {
            return Err(LuaError::text("bad argument #3 to 'unpack' (offset must be 1 or greater)").into());
        }
    };
    let mut format = Format::new(&text, "unpack");
    let mut values: Vec<Value<'_>> = Vec::new();
    while let Some(placed) = format.next(position)? {
        position = position.saturating_add(placed.alignment_gap);
        let rest = data.get(position..).filter(|rest| rest.len() >= placed.bytes).ok_or_else(too_short)?;
        if values.len() >= VALUES_MAX {
            return Err(LuaError::text("too many results to unpack").into());
        }
        let mut used = placed.bytes;
        match placed.item {
            Item::Padding => {}
            Item::Integer { bytes, signed } => {
                values.push(read_integer(&rest[..bytes], signed, format.big_endian));
            }
            Item::Float => {
                values.push(Value::Number(f64::from(f32::from_le_bytes(ordered(rest, format.big_endian)))));
            }
            Item::Double => values.push(Value::Number(f64::from_le_bytes(ordered(rest, format.big_endian)))),
            Item::Characters(0) => {
                let count = match values.pop() {
                    Some(Value::Number(count)) if count < 0.0 => Ok(usize::MAX),
                    Some(Value::Number(count)) => Ok(count as usize),
                    _ => Err(LuaError::text("format 'c0' needs a previous size")),
                }?;
                let characters = rest.get(..count).ok_or_else(too_short)?;
                values.push(Value::String(characters));
                used = count;
            }
            Item::Characters(count) => values.push(Value::String(&rest[..count])),
            Item::ZeroTerminated => {
                let end = rest.iter().position(|&byte| byte == 0);
                let end = end.ok_or_else(|| LuaError::text("unfinished string in data"))?;
                values.push(Value::String(&rest[..end]));
                used = end + 1;
            }
        }
        position += used;
    }
    values.push(Value::Number(position as f64 + 1.0));
    values.iter().try_for_each(|value| stack.push(*value)).map(|()| values.len())
}

fn size(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let text = errors::string_at(stack, 1, "size")?;
    let mut format = Format::new(&text, "size");
    let mut position: usize = 0;
    while let Some(placed) = format.next(position)? {
        match placed.item {
            Item::ZeroTerminated => {
                return Err(LuaError::text("bad argument #1 to 'size' (option 's' has no fixed size)").into());
            }
            Item::Characters(0) => {
                return Err(
                    LuaError::text("bad argument #1 to 'size' (option 'c0' has no fixed size)").into()
                );
            }
            _ => position = position.saturating_add(placed.alignment_gap + placed.bytes),
        }
    }
    stack.returns(Value::Number(position as f64))
}

fn too_short() -> mlua::Error {
    LuaError::text("bad argument #2 to 'unpack' (data string too short)").into()
}

/// Converts a number to a 64-bit integer as on x86-64, in two's complement. Numbers that do not fit and
/// infinities become zero. NaN becomes the highest bit.
fn integer(number: f64) -> u64 {
    match number {
        number if number < 0.0 => number as i64 as u64,
        number if number >= u64::MAX as f64 => 0,
        number if number.is_nan() => 1 << 63,
        number => number as u64,
    }
}

fn push_integer(out: &mut Vec<u8>, number: u64, bytes: usize, big_endian: bool) {
    let start = out.len();
    let digits = number.to_le_bytes();
    out.extend((0..bytes).map(|index| digits.get(index).copied().unwrap_or(0)));
    if big_endian {
        out[start..].reverse();
    }
}

fn push_bytes<const N: usize>(out: &mut Vec<u8>, mut little: [u8; N], big_endian: bool) {
    if big_endian {
        little.reverse();
    }
    out.extend(little);
}

fn ordered<const N: usize>(rest: &[u8], big_endian: bool) -> [u8; N] {
    let mut bytes: [u8; N] = rest[..N].try_into().expect("as many bytes as the item has");
    if big_endian {
        bytes.reverse();
    }
    bytes
}

fn read_integer(bytes: &[u8], signed: bool, big_endian: bool) -> Value<'static> {
    let step = |number: u64, &byte: &u8| number << 8 | u64::from(byte);
    let number = if big_endian { bytes.iter().fold(0, step) } else { bytes.iter().rev().fold(0, step) };
    if !signed {
        return Value::Number(number as f64);
    }
    let unused = 64usize.saturating_sub(bytes.len() * 8).min(63) as u32;
    Value::Number((((number << unused) as i64) >> unused) as f64)
}
