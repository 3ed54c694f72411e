//! Tells apart the requests of one source line by what they change in the data.
//!
//! A repeated LPOP does no harm while the list is empty, and a script may be safe to repeat in only one of its branches.
//! So each *effect* of a line gets its own faults. An effect leaves out the names and values that the caller has
//! passed, or each test would have its own.

use std::collections::BTreeSet;

use squall_analysis::traffic::Access;

use crate::command::Command;
use crate::data::{Change, Entry, Shape};
use crate::mask::{family, shown};
use crate::recording::Request;

/// A text that is equal for requests that change the same kind of data in the same way.
pub(super) fn effect_of(request: &Request) -> String {
    let mut parts = BTreeSet::new();
    for command in request.data_commands() {
        if command.access == Access::Script {
            for change in &request.changes {
                let position = command.keys.iter().position(|key| *key == change.key);
                parts.extend(edits(command, change).into_iter().map(|edit| format!("{position:?} {edit}")));
            }
        } else if command.keys.iter().any(|key| request.change_of(key).is_some()) {
            // The name of any other command says what it does. An option that changes that, such as INCR of ZADD, changes the
            // type of its reply too.
            let reply_type = command.reply.as_ref().map(std::mem::discriminant);
            parts.insert(format!("{} {reply_type:?}", command.stable_name()));
        }
    }
    Vec::from_iter(parts).join(", ")
}

/// What a script has done to one key.
fn edits(script: &Command, change: &Change) -> Vec<String> {
    let (Some(before), Some(after)) = (&change.before, &change.after) else {
        return vec![if change.creates() { "created" } else { "deleted" }.to_owned()];
    };
    let growth = after.elements.len().cmp(&before.elements.len());
    let mut edits = vec![format!("{growth:?}, TTL {} to {}", before.has_ttl(), after.has_ttl())];
    if before.shape == Shape::Fields && after.shape == Shape::Fields {
        let fields = differing_fields(before, after).chain(differing_fields(after, before));
        let own_fields = fields.filter(|field| script.words.iter().all(|word| word != field));
        edits.extend(own_fields.map(|field| shown(&family(field))));
    }
    edits
}

/// The fields of `one` that `other` lacks, or has with another value.
fn differing_fields<'a>(one: &'a Entry, other: &'a Entry) -> impl Iterator<Item = &'a [u8]> {
    let differing = one.elements.iter().filter(|(field, value)| other.value_of(field) != Some(value));
    differing.map(|(field, _)| &field[..])
}
