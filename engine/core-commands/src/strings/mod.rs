//! The string family, and the functions that its files share.
//!
//! - `get.rs`: reads; `set.rs`, `mset.rs`: replace values; `modify.rs`: changes values in place;
//!   `increx.rs`: INCREX;
//! - `condition.rs`: conditions of SET and DELEX; `lcs.rs`: LCS, computed by `common_subsequence.rs`;
//! - `command_table.rs`: the commands as data.

mod command_table;
mod common_subsequence;
mod condition;
mod get;
mod increx;
mod lcs;
mod modify;
mod mset;
mod set;

pub use command_table::COMMANDS;

use squall_dataset::{CommandResult, string_of};
use squall_resp::Reply;
use squall_store::{Entry, StringRef};

/// Replies with a string value, or null for a missing key.
fn reply_value(reply: &mut Reply<'_>, entry: Option<&Entry>) -> CommandResult {
    match entry {
        Some(entry) => reply_string(reply, entry, string_of(entry)?),
        None => reply.null(),
    }
    Ok(())
}

/// Replies with the string of an entry. A large one is not copied.
#[inline]
pub(crate) fn reply_string(reply: &mut Reply<'_>, entry: &Entry, value: StringRef<'_>) {
    match value {
        StringRef::Bytes(bytes) => reply.bulk(bytes),
        StringRef::Int(number) => reply.bulk_integer(number),
        StringRef::Shared(_) | StringRef::LongBuffer(_) => reply_lent(reply, entry, value),
    }
}

#[inline(never)]
fn reply_lent(reply: &mut Reply<'_>, entry: &Entry, value: StringRef<'_>) {
    reply.bulk_lent(value.to_bytes(), entry.key());
}
