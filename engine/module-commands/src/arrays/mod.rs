//! The array family, and the functions that its files share.
//!
//! - `elements.rs`: elements and ranges by index; `insert.rs`: elements that get the next index, ring buffers;
//! - `operate.rs`: AROP; `search.rs`: ARGREP, with the regular expressions of `pattern.rs`;
//! - `command_table.rs`: the commands as data.

mod command_table;
mod elements;
mod insert;
mod operate;
#[doc(hidden)]
pub mod pattern;
mod search;

pub use command_table::COMMANDS;

use squall_dataset::CommandError;
use squall_dataset::arguments::counts::{parse_u64, positive_or};
use squall_dataset::collections::reply_item;
use squall_resp::Reply;
use squall_store::array::INDEX_MAX;
use squall_store::listpack::Item;

const INVALID_INDEX: CommandError = CommandError::Line(std::borrow::Cow::Borrowed("ERR invalid array index"));

fn parse_index(text: &[u8]) -> Result<u64, CommandError> {
    parse_u64(text).filter(|index| *index <= INDEX_MAX).ok_or(INVALID_INDEX)
}

/// Parses `LIMIT n` where `word` and `number` stand.
fn parse_limit(number: &[u8]) -> Result<usize, CommandError> {
    positive_or(number, || CommandError::line("ERR LIMIT must be positive"))
}

/// Replies with an index or a length. One beyond the integers of the protocol is a big number.
fn reply_index(reply: &mut Reply<'_>, index: u64) {
    match i64::try_from(index) {
        Ok(index) => reply.integer(index),
        Err(_) => reply.big_number(itoa::Buffer::new().format(index).as_bytes()),
    }
}

/// Replies with an index and its element.
fn reply_pair(reply: &mut Reply<'_>, index: u64, value: Item<'_>) {
    reply.array(2);
    reply_index(reply, index);
    reply_item(reply, value);
}
