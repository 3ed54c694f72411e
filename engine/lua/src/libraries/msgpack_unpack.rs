//! MessagePack to Lua. Lengths are checked against the remaining bytes, and nesting is limited.

use super::list::List;
use crate::errors::LuaError;
use crate::{Item, Stack};

/// Maximum number of return values, limited by Lua's stack.
pub(super) const VALUES_MAX: usize = 7_000;
pub(super) const TOO_MANY_VALUES: &str =
    "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";
const DEPTH_MAX: usize = 1_000;

pub(super) struct Unpacker<'a, 'c> {
    stack: &'a mut Stack<'c>,
    bytes: &'a [u8],
    position: usize,
    depth: usize,
}

impl<'a, 'c> Unpacker<'a, 'c> {
    pub fn new(stack: &'a mut Stack<'c>, bytes: &'a [u8]) -> Self {
        Unpacker { stack, bytes, position: 0, depth: 0 }
    }

    pub fn is_at_end(&self) -> bool {
        self.position >= self.bytes.len()
    }

    pub fn position(&self) -> usize {
        self.position
    }

    /// Pushes the next value.
    pub fn value(&mut self) -> mlua::Result<()> {
        let kind = self.take(1)?[0];
        let item = match kind {
            0x00..=0x7f => Item::Number(f64::from(kind)),
            0xe0..=0xff => Item::Number(f64::from(kind as i8)),
            0xc0 => Item::Nil,
            0xc2 => Item::Boolean(false),
            0xc3 => Item::Boolean(true),
            0xca => Item::Number(f64::from(f32::from_be_bytes(self.array()?))),
            0xcb => Item::Number(f64::from_be_bytes(self.array()?)),
            0xcc => Item::Number(f64::from(self.array::<1>()?[0])),
            0xcd => Item::Number(f64::from(u16::from_be_bytes(self.array()?))),
            0xce => Item::Number(f64::from(u32::from_be_bytes(self.array()?))),
            0xcf => Item::Number(u64::from_be_bytes(self.array()?) as f64),
            0xd0 => Item::Number(f64::from(self.array::<1>()?[0] as i8)),
            0xd1 => Item::Number(f64::from(i16::from_be_bytes(self.array()?))),
            0xd2 => Item::Number(f64::from(i32::from_be_bytes(self.array()?))),
            0xd3 => Item::Number(i64::from_be_bytes(self.array()?) as f64),
            0xa0..=0xbf => self.string(usize::from(kind & 0x1f))?,
            0xd9 => {
                let len = usize::from(self.array::<1>()?[0]);
                self.string(len)?
            }
            0xda => {
                let len = usize::from(u16::from_be_bytes(self.array()?));
                self.string(len)?
            }
            0xdb => {
                let len = u32::from_be_bytes(self.array()?) as usize;
                self.string(len)?
            }
            0x90..=0x9f => return self.list(usize::from(kind & 0xf)),
            0xdc => {
                let len = usize::from(u16::from_be_bytes(self.array()?));
                return self.list(len);
            }
            0xdd => {
                let len = u32::from_be_bytes(self.array()?) as usize;
                return self.list(len);
            }
            0x80..=0x8f => return self.map(usize::from(kind & 0xf)),
            0xde => {
                let len = usize::from(u16::from_be_bytes(self.array()?));
                return self.map(len);
            }
            0xdf => {
                let len = u32::from_be_bytes(self.array()?) as usize;
                return self.map(len);
            }
            _ => return Err(LuaError::text("Bad data format in input.").into()),
        };
        self.stack.push(item)
    }

    fn string(&mut self, len: usize) -> mlua::Result<Item<'a>> {
        self.take(len).map(Item::String)
    }

    fn list(&mut self, len: usize) -> mlua::Result<()> {
        self.descend()?;
        let mut list = List::begin(self.stack);
        for _ in 0..len {
            self.value()?;
            list.add(self.stack)?;
        }
        self.depth -= 1;
        list.finish(self.stack)
    }

    fn map(&mut self, len: usize) -> mlua::Result<()> {
        self.descend()?;
        // A first key that is a string makes room for one field anyway. More would change the order of the fields.
        let begins_with_string = len > 0 && matches!(self.bytes.get(self.position), Some(0xa0..=0xbf));
        let table = self.stack.push_table(0, begins_with_string.into())?;
        for _ in 0..len {
            self.value()?;
            let is_nil = matches!(self.stack.last(), Item::Nil);
            self.value()?;
            if !self.stack.set(table)? {
                return Err(
                    LuaError::Bare(if is_nil { "table index is nil" } else { "table index is NaN" }).into()
                );
            }
        }
        self.depth -= 1;
        Ok(())
    }

    fn descend(&mut self) -> mlua::Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(LuaError::text("Bad data format in input.").into()) } else { Ok(()) }
    }

    fn array<const N: usize>(&mut self) -> mlua::Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("as many bytes as were asked for"))
    }

    fn take(&mut self, count: usize) -> mlua::Result<&'a [u8]> {
        match self.bytes[self.position..].get(..count) {
            Some(bytes) => {
                self.position += count;
                Ok(bytes)
            }
            None => Err(LuaError::text("Missing bytes in input.").into()),
        }
    }
}
