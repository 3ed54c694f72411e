//! A slot number among the arguments of a command.

use squall_store::{Slot, parse_i64};

use crate::CommandError;

/// Parses a slot number.
pub fn parse_slot(text: &[u8]) -> Result<Slot, CommandError> {
    let number = parse_i64(text).and_then(|number| u64::try_from(number).ok());
    number.and_then(Slot::checked).ok_or(CommandError::line("ERR Invalid or out of range slot"))
}
