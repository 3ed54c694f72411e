//! Prefetching while loading: looks up the keys of the next pairs together, so that their cache misses
//! overlap. Only the speed depends on it, so it simply ends at any item that it does not know.

use super::read::{ReadError, Reader};
use super::{TYPE_STRING, opcode};
use crate::db::Db;

/// Prefetches for the items at the start of `input`. Returns how many bytes they take.
pub fn prefetch_keys(db: &Db, input: &[u8]) -> usize {
    let Some(mut prefetch) = db.prefetch() else { return usize::MAX };
    let mut reader = Reader::of(input);
    let mut seen = 0;
    while !prefetch.is_full() {
        match next_key(&mut reader) {
            Ok(Some(key)) => prefetch.add(key, None),
            Ok(None) => {}
            Err(_) => break,
        }
        seen = reader.position();
    }
    if seen > 0 {
        prefetch.load();
    }
    seen.max(1)
}

/// Skips one item. Returns its key if the item is a pair whose key is stored as plain text.
fn next_key<'a>(reader: &mut Reader<'a>) -> Result<Option<&'a [u8]>, ReadError> {
    match reader.byte()? {
        opcode::EXPIRY_MS => reader.array::<8>().map(|_| None),
        opcode::EXPIRY_S => reader.array::<4>().map(|_| None),
        opcode::FREQUENCY => reader.byte().map(|_| None),
        opcode::IDLE => reader.length().map(|_| None),
        // Values that are stored as one string.
        TYPE_STRING | 9..=13 | 16 | 17 | 20 => {
            let key = reader.text()?;
            reader.skip_string()?;
            Ok(key)
        }
        // A short list has one node: the kind of its container, and one string.
        18 => {
            let key = reader.text()?;
            if reader.length()? != 1 {
                return Err(ReadError::NeedBytes(0));
            }
            reader.length()?;
            reader.skip_string()?;
            Ok(key)
        }
        // The caller treats all errors alike.
        _ => Err(ReadError::NeedBytes(0)),
    }
}
