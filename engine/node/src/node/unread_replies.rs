//! The default of `maxmemory-clients`: a limit on unread replies and messages that follows `maxmemory`.
//!
//! Nobody has asked for this limit, so it spares all that ordinary clients do. Requests do not count, nor values that a
//! reply shares with their key, nor the one client that has the most to read. A burst may exceed the limit, and beyond
//! that, reads of many values wait until earlier replies have left. Clients that are reading are closed only for what
//! cannot wait, such as messages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use squall_commands::{Client, ClientId, Engine};

use super::output_limits::{evict_client, may_be_evicted};
use super::subsystems::Subsystems;

/// A burst may exceed the limit by so much, or by `request-max-bytes` if that is set to more. Keys make no room for that
/// many bytes while they last only a moment.
const BURST_BYTES: u64 = 32 << 20;
/// The buffers may grow by at least so much between two walks over the clients.
const BYTES_PER_REVIEW_MIN: u64 = 1 << 20;

#[derive(Default)]
pub(crate) struct UnreadReplies {
    /// The clients that had unread replies in the last round of periodic work, if the limit was exceeded then.
    readers: BTreeMap<ClientId, Progress>,
    /// Until the buffers of all clients are larger than this, no burst can have gone too far.
    next_review_bytes: u64,
    /// For how many more rounds of periodic work no burst is allowed, because reads have waited for clients that did not
    /// read. Otherwise the next of those would take their place each second, and the lasting burst would cost all keys.
    strict_rounds: u64,
}

#[derive(Clone, Copy)]
struct Progress {
    sent_bytes: u64,
    /// For how many rounds of periodic work that number has stayed. A clock would also count the time in which this
    /// server was too busy to send.
    stalled_rounds: u64,
}

/// A client that counts for the limit.
struct Reader {
    id: ClientId,
    unread_bytes: u64,
    is_subscribed: bool,
    progress: Progress,
}

/// Closes clients if a burst may have gone too far.
#[inline]
pub(super) fn review_if_grown(engine: &mut Engine, subsystems: &mut Subsystems) {
    if engine.config.maxmemory_bytes != 0
        && engine.clients.buffer_bytes() > subsystems.unread_replies.next_review_bytes
    {
        review(engine, subsystems);
    }
}

/// Notes which clients have read nothing since the last round of periodic work, and applies the limit.
pub(super) fn review_periodically(engine: &mut Engine, subsystems: &mut Subsystems) {
    subsystems.unread_replies.readers.values_mut().for_each(|progress| progress.stalled_rounds += 1);
    subsystems.unread_replies.strict_rounds = subsystems.unread_replies.strict_rounds.saturating_sub(1);
    let readers = review(engine, subsystems);
    subsystems.unread_replies.readers = readers.into_iter().map(|it| (it.id, it.progress)).collect();
}

/// Applies the limit. Returns the clients that count for it, if it is still exceeded.
#[inline(never)]
fn review(engine: &mut Engine, subsystems: &mut Subsystems) -> Vec<Reader> {
    let have_reads_waited = engine.node_status.reads_wait_beyond_bytes.take().is_some();
    let Some(limit) = engine.config.unread_replies_bytes_max() else { return Vec::new() };
    let mut readers = Vec::new();
    if engine.clients.buffer_bytes() > limit {
        readers.extend(engine.clients.iter().filter_map(|client| as_reader(client, subsystems)));
    }
    readers.sort_unstable_by_key(|it| (it.unread_bytes, Reverse(it.id)));
    // One client may read a value of any size.
    readers.pop();
    readers.sort_by_key(|it| it.progress.stalled_rounds);

    let mut total: u64 = readers.iter().map(|it| it.unread_bytes).sum();
    let rounds_per_second = u64::from(engine.config.hz.clamp(1, 500));
    if have_reads_waited && readers.last().is_some_and(|it| it.progress.stalled_rounds >= rounds_per_second) {
        subsystems.unread_replies.strict_rounds = rounds_per_second;
    }
    let is_strict = subsystems.unread_replies.strict_rounds > 0;
    let burst_bytes = if is_strict { 0 } else { engine.config.request_bytes_max.max(BURST_BYTES) };
    let burst_limit = limit.saturating_add(burst_bytes);
    let allowed = |it: &Reader| {
        if is_strict || it.progress.stalled_rounds >= rounds_per_second {
            limit
        } else if it.is_subscribed {
            burst_limit
        } else {
            burst_limit.saturating_mul(2)
        }
    };
    while let Some(reader) = readers.pop_if(|it| total > allowed(it)) {
        total -= reader.unread_bytes;
        evict_client(engine, subsystems, reader.id, reader.unread_bytes);
    }

    let buffer_bytes = engine.clients.buffer_bytes();
    let excess = total.checked_sub(burst_limit).filter(|_| !is_strict);
    engine.node_status.reads_wait_beyond_bytes = excess.map(|excess| buffer_bytes.saturating_sub(excess));
    // Below the limit the clients were not walked, so all that is buffered may be replies.
    let counted = if buffer_bytes > limit { total } else { buffer_bytes };
    let room = burst_limit.saturating_sub(counted).max(BYTES_PER_REVIEW_MIN);
    subsystems.unread_replies.next_review_bytes = buffer_bytes.saturating_add(room);
    if total > limit { readers } else { Vec::new() }
}

fn as_reader(client: &Client, subsystems: &Subsystems) -> Option<Reader> {
    let Client { session, output, .. } = client;
    let unread_bytes = (output.held_bytes() - output.lent_bytes()) as u64;
    if unread_bytes == 0 || !may_be_evicted(session) {
        return None;
    }
    let sent_bytes = session.output_bytes;
    // A client is not to blame for replies that wait for the disk, the group or the end of a script.
    let is_stalled = |known: &Progress| {
        known.sent_bytes == sent_bytes && subsystems.effects.gate.output_limit(client).is_none()
    };
    let known = subsystems.unread_replies.readers.get(&session.id).copied().filter(is_stalled);
    let progress = known.unwrap_or(Progress { sent_bytes, stalled_rounds: 0 });
    Some(Reader { id: session.id, unread_bytes, is_subscribed: session.is_subscribed, progress })
}
