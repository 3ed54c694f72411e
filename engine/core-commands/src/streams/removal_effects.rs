//! Propagates a removal of entries that has looked at consumer groups: XDELEX, XACKDEL, and DELREF or ACKED in a trim.
//!
//! Only Redis 8.2 and later have these, so replicas and the log get XACK, XDEL and a plain XTRIM. These also say exactly
//! what has happened, where an approximate trim with ACKED would depend on the blocks of the server that repeats it.

use squall_dataset::DataContext;
use squall_store::stream::{SideEffects, Stream, StreamId};

/// One command names at most this many entries.
const IDS_PER_COMMAND: usize = 1_024;

/// Propagates the acknowledgements and the deletions.
pub(super) fn propagate_removal(context: &mut DataContext<'_>, key: &[u8], effects: &SideEffects) {
    context.data.propagation.suppress();
    for (group, ids) in &effects.acknowledged {
        propagate_with_ids(context, &[b"XACK", key, group], ids);
    }
    propagate_with_ids(context, &[b"XDEL", key], &effects.deleted);
}

/// Propagates a trim that has removed entries.
pub(super) fn propagate_trim(context: &mut DataContext<'_>, key: &[u8], effects: &SideEffects) {
    let entry = context.data.keyspace.db(context.db).lookup(key);
    let stream = entry.and_then(|entry| entry.collection::<Stream>()).expect("it has just been trimmed");
    let first_id = stream.first().map(|entry| entry.id.to_string());
    let last_id = stream.last_id;
    let max_deleted_id = stream.max_deleted_id;
    propagate_removal(context, key, effects);
    match first_id {
        Some(first_id) => context.data.propagation.replace(&[b"XTRIM", key, b"MINID", first_id.as_bytes()]),
        None => context.data.propagation.replace(&[b"XTRIM", key, b"MAXLEN", b"0"]),
    }
    // XDEL raises the id of the last deleted entry, and a trim does not.
    if !effects.deleted.is_empty() && max_deleted_id <= last_id {
        let [last_id, max_deleted_id] = [last_id, max_deleted_id].map(|id| id.to_string().into_bytes());
        context.data.propagation.replace(&[b"XSETID", key, &last_id, b"MAXDELETEDID", &max_deleted_id]);
    }
}

fn propagate_with_ids(context: &mut DataContext<'_>, head: &[&[u8]], ids: &[StreamId]) {
    if !context.data.propagation.has_consumers() {
        return;
    }
    for part in ids.chunks(IDS_PER_COMMAND) {
        let texts: Vec<String> = part.iter().map(StreamId::to_string).collect();
        let args: Vec<&[u8]> = head.iter().copied().chain(texts.iter().map(String::as_bytes)).collect();
        context.data.propagation.replace(&args);
    }
}
