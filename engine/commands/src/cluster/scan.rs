//! CLUSTERSCAN: iterates over the keys of a cluster, slot by slot. The cursor tells where to continue, and
//! its hash tag tells clients which node to ask:
//!
//! ```text
//!   0            the start, and the end
//!   0-{06S}-0    the start of the slot that the tag hashes to, on any node
//!   5f3a21-{06S}-8192
//!   |       |     `-- position within the slot
//!   |       `-------- slot
//!   `---------------- fingerprint of the key order: after a failover or restart it differs, and the slot starts again
//! ```
//! Specified by the documentation of Valkey 9.1.

use std::sync::LazyLock;

use squall_core_commands::scan::{ScanOptions, ScanTarget, parse_cursor};
use squall_store::{Cursor, SLOT_COUNT, Slot, slot_of};

use super::check_enabled;
use crate::{CommandError, CommandResult, Context};

/// The fingerprint is this many characters of the run id.
const FINGERPRINT_CHARACTERS: usize = 8;
/// The fingerprint at the start of a slot, where the key order does not matter.
const START_FINGERPRINT: &[u8] = b"0";

pub struct ScanPosition {
    pub slot: Slot,
    pub cursor: Cursor,
}

pub(super) fn clusterscan(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    let options = ScanOptions::parse(context.args.skip(2), ScanTarget::ClusterKeys)?;
    let only = options.slot;
    let text = context.arg(1);
    if text == START_FINGERPRINT {
        reply(context, start_cursor(only.unwrap_or(slot_number(0))).as_bytes(), &[]);
        return Ok(());
    }
    let position = ScanPosition::parse(text, &context.engine.run_id)?;
    if only.is_some_and(|slot| slot != position.slot) {
        return Err(CommandError::line("ERR The cursor belongs to another slot"));
    }
    let (next, found) = scan_part(context, &position, &options);
    let next = match (next, only) {
        (Cursor::START, Some(_)) => "0".to_owned(),
        (Cursor::START, None) => match Slot::checked(u64::from(position.slot.number()) + 1) {
            Some(slot) => start_cursor(slot),
            None => "0".to_owned(),
        },
        (Cursor(cursor), _) => {
            let fingerprint = &context.engine.run_id[..FINGERPRINT_CHARACTERS];
            format!("{fingerprint}-{{{}}}-{cursor}", tag_of(position.slot))
        }
    };
    reply(context, next.as_bytes(), &found);
    Ok(())
}

fn scan_part(
    context: &mut Context<'_>,
    position: &ScanPosition,
    options: &ScanOptions<'_>,
) -> (Cursor, Vec<Vec<u8>>) {
    let data = &context.engine.data;
    let mut found = Vec::new();
    let keys = data.keyspace.db(context.session.db);
    let next = keys.scan_slot(position.slot, position.cursor, options.count, |entry| {
        if options.matches(entry) && !data.hides(entry) {
            found.push(entry.key().to_vec());
        }
    });
    (next, found)
}

fn reply(context: &mut Context<'_>, cursor: &[u8], found: &[Vec<u8>]) {
    context.reply.array(2);
    context.reply.bulk(cursor);
    context.reply.array(found.len());
    found.iter().for_each(|key| context.reply.bulk(key));
}

impl ScanPosition {
    pub fn parse(text: &[u8], run_id: &str) -> Result<ScanPosition, CommandError> {
        let invalid = || CommandError::line("ERR invalid cursor");
        let mut parts = text.splitn(2, |byte| *byte == b'-');
        let fingerprint = parts.next().ok_or_else(invalid)?;
        let rest = parts.next().and_then(|rest| rest.strip_prefix(b"{")).ok_or_else(invalid)?;
        let end = rest.iter().position(|byte| *byte == b'}').filter(|end| *end > 0).ok_or_else(invalid)?;
        let cursor = rest[end + 1..].strip_prefix(b"-").ok_or_else(invalid)?;
        let cursor = Cursor(parse_cursor(cursor)?);
        let is_ours = fingerprint == &run_id.as_bytes()[..FINGERPRINT_CHARACTERS];
        let cursor = if is_ours { cursor } else { Cursor::START };
        Ok(ScanPosition { slot: slot_of(&rest[..end]), cursor })
    }
}

fn start_cursor(slot: Slot) -> String {
    format!("0-{{{}}}-0", tag_of(slot))
}

pub fn slot_number(number: u64) -> Slot {
    Slot::checked(number).expect("fewer than there are")
}

/// A short text that hashes to the slot.
pub fn tag_of(slot: Slot) -> &'static str {
    static TAGS: LazyLock<Vec<String>> = LazyLock::new(all_tags);
    &TAGS[slot.index()]
}

/// The first text for each slot, in order of length (one to four letters and digits).
fn all_tags() -> Vec<String> {
    const LETTERS: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut tags = vec![String::new(); SLOT_COUNT];
    let mut missing = SLOT_COUNT;
    let mut shorter = vec![Vec::new()];
    while missing > 0 {
        let mut longer = Vec::with_capacity(shorter.len() * LETTERS.len());
        for text in &shorter {
            for letter in LETTERS {
                let tag = [&text[..], &[*letter]].concat();
                let slot = slot_of(&tag).index();
                if tags[slot].is_empty() {
                    tags[slot] = String::from_utf8(tag.clone()).expect("letters and digits");
                    missing -= 1;
                }
                longer.push(tag);
            }
        }
        shorter = longer;
    }
    tags
}
