//! Lua to JSON. A table whose keys are positive integers becomes an array, and so does one that `decode` has marked. An
//! empty table becomes an object.

use squall_base::number_format::append_g;

use super::check_length;
use super::json::{ARRAY_MARK, DEPTH_MAX, Invalid, Settings};
use crate::errors::LuaError;
use crate::table_order::Keys;
use crate::{Item, Stack};

pub(super) fn write(
    stack: &mut Stack<'_>,
    settings: &Settings,
    out: &mut Vec<u8>,
    place: usize,
    depth: usize,
) -> mlua::Result<()> {
    check_length(out)?;
    match stack.get(place) {
        Item::Nil | Item::Null => out.extend(b"null"),
        Item::Boolean(true) => out.extend(b"true"),
        Item::Boolean(false) => out.extend(b"false"),
        Item::Number(number) => return write_number(settings, out, number),
        Item::String(text) => write_string(out, text),
        Item::Table => return write_table(stack, settings, out, place, depth + 1),
        Item::Other(kind) => {
            return Err(LuaError::text(format!("Cannot serialise {kind}: type not supported")).into());
        }
    }
    Ok(())
}

fn write_table(
    stack: &mut Stack<'_>,
    settings: &Settings,
    out: &mut Vec<u8>,
    table: usize,
    depth: usize,
) -> mlua::Result<()> {
    if depth as i64 > settings.encode_depth_max || depth > DEPTH_MAX {
        return Err(LuaError::text(format!("Cannot serialise, excessive nesting ({depth})")).into());
    }
    let keys = Keys::of(stack, table)?;
    match list_length(stack, settings, table, &keys)? {
        Some(length) => {
            out.push(b'[');
            for index in 1..=length {
                if index > 1 {
                    out.push(b',');
                }
                stack.push_element(table, index as i32)?;
                write(stack, settings, out, stack.top(), depth)?;
                stack.pop();
            }
            out.push(b']');
        }
        None => {
            out.push(b'{');
            let mut is_first = true;
            keys.for_each(stack, table, &mut |stack, key| {
                if !std::mem::take(&mut is_first) {
                    out.push(b',');
                }
                write_key(settings, out, stack.get(key))?;
                out.push(b':');
                write(stack, settings, out, key + 1, depth)
            })?;
            out.push(b'}');
        }
    }
    Ok(())
}

/// The length of the array, or `None` if the table is an object.
fn list_length(
    stack: &mut Stack<'_>,
    settings: &Settings,
    table: usize,
    keys: &Keys,
) -> mlua::Result<Option<i64>> {
    if stack.push_metatable(table)? {
        let metatable = stack.top();
        let is_marked = !matches!(stack.push_field(metatable, ARRAY_MARK)?, Item::Nil | Item::Boolean(false));
        stack.truncate(metatable - 1);
        if is_marked {
            return Ok(Some(stack.length(table) as i64));
        }
    }
    let (max, items) = (keys.index_max, keys.count);
    if items == 0 || keys.indexes < items {
        return Ok(None);
    }
    let sparse = settings.sparse_ratio > 0
        && max > items.saturating_mul(settings.sparse_ratio)
        && max > settings.sparse_safe;
    match (sparse, settings.sparse_convert) {
        (false, _) => Ok(Some(max)),
        (true, true) => Ok(None),
        (true, false) => Err(LuaError::text("Cannot serialise table: excessively sparse array").into()),
    }
}

fn write_key(settings: &Settings, out: &mut Vec<u8>, key: Item<'_>) -> mlua::Result<()> {
    match key {
        Item::String(text) => write_string(out, text),
        Item::Number(number) => {
            out.push(b'"');
            write_number(settings, out, number)?;
            out.push(b'"');
        }
        _ => {
            return Err(LuaError::text("Cannot serialise table: table key must be a number or string").into());
        }
    }
    Ok(())
}

fn write_number(settings: &Settings, out: &mut Vec<u8>, number: f64) -> mlua::Result<()> {
    if !number.is_finite() {
        match settings.encode_invalid {
            Invalid::Refused => {
                return Err(LuaError::text("Cannot serialise number: must not be NaN or Inf").into());
            }
            Invalid::Null => out.extend(b"null"),
            Invalid::Written if number.is_nan() => out.extend(b"nan"),
            Invalid::Written => out.extend(if number > 0.0 { b"inf".as_slice() } else { b"-inf" }),
        }
        return Ok(());
    }
    append_g(out, number, settings.precision as usize);
    Ok(())
}

fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    out.push(b'"');
    for &byte in text {
        match byte {
            b'"' => out.extend(b"\\\""),
            b'\\' => out.extend(b"\\\\"),
            b'/' => out.extend(b"\\/"),
            0x08 => out.extend(b"\\b"),
            b'\t' => out.extend(b"\\t"),
            b'\n' => out.extend(b"\\n"),
            0x0c => out.extend(b"\\f"),
            b'\r' => out.extend(b"\\r"),
            0..=0x1f | 0x7f => out.extend(format!("\\u{byte:04x}").as_bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}
