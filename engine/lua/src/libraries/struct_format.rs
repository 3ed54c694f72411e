//! Parses the format strings of `struct`: the type, size and alignment of each value.
//!
//! ```text
//! > <     big, little endian (native is little)     ! !n    align, to n bytes at most (8)
//! b B h H l L T   integers of 1, 2, 8, 8 bytes      i I in In   of 4 or n bytes
//! f d     float, double                             x       a byte of padding
//! s       a string that ends with zero              c cn    1 or n characters; c0: as many as the number before
//! ```

use crate::errors::LuaError;

/// Maximum size of an integer.
const INTEGER_BYTES_MAX: usize = 32;
const ALIGNMENT_DEFAULT: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Item {
    Integer {
        bytes: usize,
        signed: bool,
    },
    Float,
    Double,
    ZeroTerminated,
    /// Zero: the previous value is the length.
    Characters(usize),
    Padding,
}

impl Item {
    fn bytes(self) -> usize {
        match self {
            Item::Integer { bytes, .. } => bytes,
            Item::Float => 4,
            Item::Double => 8,
            Item::ZeroTerminated => 0,
            Item::Characters(count) => count,
            Item::Padding => 1,
        }
    }
}

/// An item of the format, aligned for its position.
pub(super) struct Placed {
    pub item: Item,
    pub bytes: usize,
    /// Padding bytes before the item.
    pub alignment_gap: usize,
}

pub(super) struct Format<'a> {
    rest: &'a [u8],
    pub big_endian: bool,
    alignment_max: usize,
    /// The Lua function that uses the format, for errors.
    function: &'static str,
}

impl<'a> Format<'a> {
    pub fn new(format: &'a [u8], function: &'static str) -> Format<'a> {
        Format { rest: format, big_endian: false, alignment_max: 1, function }
    }

    /// Parses the next item. `position` is the number of bytes before it. `None` at the end.
    pub fn next(&mut self, position: usize) -> mlua::Result<Option<Placed>> {
        loop {
            let Some((&letter, rest)) = self.rest.split_first() else { return Ok(None) };
            self.rest = rest;
            let item = match letter {
                b'b' | b'B' => Item::Integer { bytes: 1, signed: letter == b'b' },
                b'h' | b'H' => Item::Integer { bytes: 2, signed: letter == b'h' },
                b'l' | b'L' => Item::Integer { bytes: 8, signed: letter == b'l' },
                b'T' => Item::Integer { bytes: 8, signed: false },
                b'i' | b'I' => {
                    let bytes = self.number(4)?;
                    if bytes > INTEGER_BYTES_MAX {
                        let text =
                            format!("integral size {bytes} is larger than limit of {INTEGER_BYTES_MAX}");
                        return Err(LuaError::text(text).into());
                    }
                    Item::Integer { bytes, signed: letter == b'i' }
                }
                b'f' => Item::Float,
                b'd' => Item::Double,
                b's' => Item::ZeroTerminated,
                b'c' => Item::Characters(self.number(1)?),
                b'x' => Item::Padding,
                b' ' => continue,
                b'<' | b'>' => {
                    self.big_endian = letter == b'>';
                    continue;
                }
                b'!' => {
                    self.alignment_max = self.number(ALIGNMENT_DEFAULT)?;
                    if !self.alignment_max.is_power_of_two() {
                        return Err(LuaError::text("alignment is not a power of 2").into());
                    }
                    continue;
                }
                other => {
                    let text = format!(
                        "bad argument #1 to '{}' (invalid format option '{}')",
                        self.function,
                        char::from(other)
                    );
                    return Err(LuaError::text(text).into());
                }
            };
            let bytes = item.bytes();
            let gap = match item {
                Item::Characters(_) | Item::ZeroTerminated => 0,
                _ => gap(position, bytes, self.alignment_max),
            };
            return Ok(Some(Placed { item, bytes, alignment_gap: gap }));
        }
    }

    /// Parses a number, or returns `default` if there is none.
    fn number(&mut self, default: usize) -> mlua::Result<usize> {
        let digits = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if digits == 0 {
            return Ok(default);
        }
        let (text, rest) = self.rest.split_at(digits);
        self.rest = rest;
        let number = text.iter().try_fold(0usize, |number, digit| {
            number
                .checked_mul(10)?
                .checked_add(usize::from(digit - b'0'))
                .filter(|&number| number <= i32::MAX as usize)
        });
        number.ok_or_else(|| LuaError::text("integral size overflow").into())
    }
}

fn gap(position: usize, bytes: usize, alignment_max: usize) -> usize {
    let alignment = bytes.min(alignment_max);
    if alignment <= 1 || !alignment.is_power_of_two() {
        return 0;
    }
    position.wrapping_neg() & (alignment - 1)
}
