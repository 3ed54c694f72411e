//! The bitmap family: strings as arrays of bits, beginning with the most significant bit of the first byte.
//!
//! - `bit.rs`: SETBIT and GETBIT; `count.rs`: BITCOUNT and BITPOS;
//! - `combine.rs`: BITOP; `field.rs`: BITFIELD; `command_table.rs`: the commands as data.

mod bit;
#[doc(hidden)]
pub mod combine;
mod command_table;
#[doc(hidden)]
pub mod count;
#[doc(hidden)]
pub mod field;

pub use command_table::COMMANDS;

use squall_dataset::{CommandError, DataContext, string_of};
use squall_store::parse_i64;

/// Parses a bit position. With a `width`, `#n` is the position of the `n`th field of that width.
fn bit_offset(context: &DataContext<'_>, arg: &[u8], width: Option<u64>) -> Result<u64, CommandError> {
    let refused = || CommandError::line("ERR bit offset is not an integer or out of range");
    let (digits, scale) = match (arg, width) {
        ([b'#', digits @ ..], Some(width)) => (digits, width),
        (digits, _) => (digits, 1),
    };
    let number = parse_i64(digits).and_then(|number| u64::try_from(number).ok());
    let offset = number.and_then(|number| number.checked_mul(scale)).ok_or_else(refused)?;
    if offset / 8 >= context.string_bytes_max() {
        return Err(refused());
    }
    Ok(offset)
}

/// Reads the string at the command's first key. A missing key is an empty string.
fn read_string<R>(context: &mut DataContext<'_>, look: impl FnOnce(&[u8]) -> R) -> Result<R, CommandError> {
    let key = context.arg(1);
    match context.data.lookup_read(context.db, key) {
        Some(entry) => Ok(look(string_of(entry)?.as_bytes(&mut itoa::Buffer::new()))),
        None => Ok(look(&[])),
    }
}
