//! Arrays in RDB files.
//!
//! ```text
//! array   := count:length inserted:(0 | 1 last:length) element*
//! element := index:length (0 text:string(8..) | 1 number:i64 LE | 2 number:f64 LE | 3 text:string(..=7))
//! ```

use bytes::{BufMut, BytesMut};
use squall_resp::DoubleText;

use super::{Array, INDEX_MAX};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::Item;
use crate::rdb::{ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_length, put_string};

pub(crate) const TYPE: u8 = 28;
/// The first RDB version with arrays.
pub(crate) const VERSION: u16 = 14;

const LONG_TEXT: u8 = 0;
const INTEGER: u8 = 1;
const DOUBLE: u8 = 2;
const SHORT_TEXT: u8 = 3;
const SHORT_BYTES_MAX: usize = 7;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("array");

/// Writes one piece; returns false after the last one.
pub fn put_piece(array: &Array, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    let Some(run) = number.checked_sub(1) else {
        put_length(out, array.count());
        put_length(out, u64::from(array.last_inserted.is_some()));
        array.last_inserted.into_iter().for_each(|last| put_length(out, last));
        return true;
    };
    for (index, value) in array.run(run) {
        put_length(out, index);
        put_element(value, out, compressed);
    }
    run + 1 < array.runs_len()
}

fn put_element(value: Item<'_>, out: &mut BytesMut, compressed: bool) {
    match value {
        Item::Int(number) => {
            out.put_u8(INTEGER);
            out.put_i64_le(number);
        }
        Item::Bytes(text) => {
            if let Some(number) = compact_double(text) {
                out.put_u8(DOUBLE);
                out.put_f64_le(number);
            } else {
                out.put_u8(if text.len() <= SHORT_BYTES_MAX { SHORT_TEXT } else { LONG_TEXT });
                put_string(out, text, compressed);
            }
        }
    }
}

/// The number that Redis stores instead of a text: one that has this text again, and whose last two bits are zero.
fn compact_double(text: &[u8]) -> Option<f64> {
    let looks_so = matches!(text, [b'0'..=b'9' | b'-', ..]) && text.contains(&b'.');
    let number: f64 = std::str::from_utf8(text).ok().filter(|_| looks_so)?.parse().ok()?;
    (number.to_bits() & 3 == 0 && double_text(number) == text).then_some(number)
}

/// The text of a number that Redis stores as one. Whole numbers have a point, too, or they were integers.
fn double_text(number: f64) -> Vec<u8> {
    const INTEGER_MAX: f64 = (1_u64 << 62) as f64;
    let is_whole = number.trunc() == number && number.abs() <= INTEGER_MAX;
    let text = if is_whole { DoubleText::of(number) } else { DoubleText::for_digest(number) };
    let mut text = text.as_bytes().to_vec();
    if text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'-')) {
        text.extend_from_slice(b".0");
    }
    text
}

pub(crate) fn begin(reader: &mut Reader<'_>) -> Result<ValueRead, ReadError> {
    let left = reader.length()?;
    let mut array = Box::<Array>::default();
    array.last_inserted = match reader.length()? {
        0 => None,
        1 => Some(reader.length()?).filter(|last| *last <= INDEX_MAX).ok_or(MALFORMED)?.into(),
        _ => return Err(MALFORMED.into()),
    };
    Ok(ValueRead::Partial(Box::new(ArrayReader { left, array })))
}

/// Reads an array element by element.
struct ArrayReader {
    left: u64,
    array: Box<Array>,
}

impl ElementReader for ArrayReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            return Ok(Some(Value::Array(std::mem::take(&mut self.array))));
        }
        let index = Some(reader.length()?).filter(|index| *index <= INDEX_MAX).ok_or(MALFORMED)?;
        let kind = reader.byte()?;
        let mut digits = itoa::Buffer::new();
        match kind {
            INTEGER => {
                let number = i64::from_le_bytes(reader.array()?);
                self.array.set(index, digits.format(number).as_bytes());
            }
            DOUBLE => {
                let number = f64::from_le_bytes(reader.array()?);
                self.array.set(index, &double_text(number));
            }
            LONG_TEXT | SHORT_TEXT => {
                let text = reader.string()?;
                let text = text.as_bytes(&mut digits);
                if kind == SHORT_TEXT && text.len() > SHORT_BYTES_MAX {
                    return Err(MALFORMED.into());
                }
                self.array.set(index, text);
            }
            _ => return Err(MALFORMED.into()),
        }
        self.left -= 1;
        Ok(None)
    }
}
