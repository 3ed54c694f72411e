//! The stream family, and the functions that its files share.
//!
//! - `add.rs`: XADD, XTRIM and XSETID; `trimming.rs`: their trimming options;
//! - `producers.rs`: messages that are sent more than once;
//! - `range.rs`: XRANGE and its variants; `read.rs`: XREAD; `read_group.rs`: XREADGROUP; `info.rs`: XINFO;
//! - `group.rs`: consumer groups; `pending.rs`, `claim.rs` and `give_back.rs`: their pending entries; `delete.rs`:
//!   XDEL and its variants; `removal_effects.rs`: what replicas get of those that look at groups;
//! - `command_table.rs`: the commands as data.

mod add;
mod claim;
mod command_table;
mod delete;
mod give_back;
mod group;
mod info;
mod pending;
mod producers;
mod range;
mod read;
mod read_group;
mod removal_effects;
mod trimming;

pub use command_table::COMMANDS;

use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, DataContext, Dataset};
use squall_resp::Reply;
use squall_store::stream::{Group, Stream, StreamEntry, StreamId};

fn reply_id(reply: &mut Reply<'_>, id: StreamId) {
    // `to_string` would take a tenth of an XADD, and much more of an XRANGE.
    let (mut ms, mut seq) = (itoa::Buffer::new(), itoa::Buffer::new());
    let (ms, seq) = (ms.format(id.ms).as_bytes(), seq.format(id.seq).as_bytes());
    let mut text = [b'-'; 2 * (u64::MAX.ilog10() as usize + 1) + 1];
    let len = ms.len() + 1 + seq.len();
    text[..ms.len()].copy_from_slice(ms);
    text[ms.len() + 1..len].copy_from_slice(seq);
    reply.bulk(&text[..len]);
}

/// Replies with an entry: its id, and an array of its fields and values.
fn reply_entry(reply: &mut Reply<'_>, entry: &StreamEntry<'_>) {
    reply.array(2);
    reply_entry_parts(reply, entry);
}

/// The two parts of an entry, for an array that has more.
fn reply_entry_parts(reply: &mut Reply<'_>, entry: &StreamEntry<'_>) {
    reply_id(reply, entry.id);
    reply.array(2 * entry.len());
    for (field, value) in entry.fields() {
        reply_item(reply, field);
        reply_item(reply, value);
    }
}

fn reply_entry_or_null(reply: &mut Reply<'_>, entry: Option<StreamEntry<'_>>) {
    match entry {
        Some(entry) => reply_entry(reply, &entry),
        None => reply.null(),
    }
}

/// The error for a missing key or group.
fn no_group(key: &[u8], group: &[u8], tail: &str) -> CommandError {
    let head: &[u8] = b"NOGROUP No such key '";
    CommandError::Bytes([head, key, b"' or consumer group '", group, b"'", tail.as_bytes()].concat())
}

/// Like [`no_group`], if the key exists.
fn no_group_of_key(key: &[u8], group: &[u8]) -> CommandError {
    let head: &[u8] = b"NOGROUP No such consumer group '";
    CommandError::Bytes([head, group, b"' for key name '", key, b"'"].concat())
}

/// Finds a stream and one of its groups.
fn find_group<'e>(
    data: &'e mut Dataset,
    db: usize,
    key: &[u8],
    name: &[u8],
) -> Result<(&'e Stream, &'e Group), CommandError> {
    let stream = data.read::<Stream>(db, key)?;
    let found = stream.and_then(|stream| Some((stream, stream.group(name)?)));
    found.ok_or_else(|| no_group(key, name, ""))
}

fn now_ms(context: &DataContext<'_>) -> u64 {
    context.data.now.unix_ms().0
}

/// Each delivered entry is propagated with the names of its stream, group and consumer. Pays for very long ones.
fn charge_names(
    context: &DataContext<'_>,
    names: [&[u8]; 3],
    entries_max: impl FnOnce() -> usize,
) -> squall_dataset::CommandResult {
    const FREE_BYTES: usize = 1024;
    match names.iter().map(|name| name.len()).sum::<usize>().saturating_sub(FREE_BYTES) {
        0 => Ok(()),
        bytes => Ok(context.budget.spend_bytes(bytes.saturating_mul(entries_max()))?),
    }
}
