//! `bit`: operations on 32-bit integers. Arguments are taken modulo 2^32; results are signed.

use mlua::{Lua, Table};

use crate::{Item, Stack, errors, function};

type Unary = (&'static str, fn(i32) -> i32);
type Fold = (&'static str, fn(i32, i32) -> i32);
type Shift = (&'static str, fn(i32, u32) -> i32);

pub fn bits(lua: &Lua) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    let unary: [Unary; 3] = [("tobit", |x| x), ("bnot", |x| !x), ("bswap", |x: i32| x.swap_bytes())];
    for (name, apply) in unary {
        table.set(name, function(lua, move |stack| returns_bits(stack, apply(bits_at(stack, 1, name)?)))?)?;
    }
    let folds: [Fold; 3] = [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];
    for (name, apply) in folds {
        let fold = move |stack: &mut Stack<'_>| {
            let mut result = bits_at(stack, 1, name)?;
            for place in 2..=stack.top() {
                result = apply(result, bits_at(stack, place, name)?);
            }
            returns_bits(stack, result)
        };
        table.set(name, function(lua, fold)?)?;
    }
    // Only the lowest five bits of the shift count.
    let shifts: [Shift; 5] = [
        ("lshift", |x, n| x.wrapping_shl(n)),
        ("rshift", |x, n| (x as u32).wrapping_shr(n) as i32),
        ("arshift", |x, n| x.wrapping_shr(n)),
        ("rol", |x, n| x.rotate_left(n & 31)),
        ("ror", |x, n| x.rotate_right(n & 31)),
    ];
    for (name, apply) in shifts {
        let shift = move |stack: &mut Stack<'_>| {
            returns_bits(stack, apply(bits_at(stack, 1, name)?, bits_at(stack, 2, name)? as u32))
        };
        table.set(name, function(lua, shift)?)?;
    }
    table.set("tohex", function(lua, to_hex)?)?;
    Ok(table)
}

/// `bit.tohex(x, digits)`: the last digits. A negative number of digits yields upper case.
fn to_hex(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let value = bits_at(stack, 1, "tohex")? as u32;
    let wanted = if stack.top() > 1 { bits_at(stack, 2, "tohex")? } else { 8 };
    let digits = wanted.unsigned_abs().min(8) as usize;
    let text = if wanted < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    stack.returns(Item::String(&text.as_bytes()[8 - digits..]))
}

fn returns_bits(stack: &mut Stack<'_>, bits: i32) -> mlua::Result<usize> {
    stack.returns(Item::Number(bits.into()))
}

fn bits_at(stack: &Stack<'_>, place: usize, name: &str) -> mlua::Result<i32> {
    // Adding 2^52 + 2^51 rounds the number and moves its integer bits to the low end of the mantissa. For
    // larger numbers the same bits are used, as in the original library.
    let number = errors::number_at(stack, place, name)? + 6_755_399_441_055_744.0;
    Ok(number.to_bits() as u32 as i32)
}
