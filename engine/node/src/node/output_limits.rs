//! What happens to clients that do not read their replies: `client-output-buffer-limit` and `maxmemory-clients` close
//! them, and without those limits they have to read before they are served again. [`unread_replies`] has the default of
//! `maxmemory-clients`.

use squall_commands::config::OutputLimit;
use squall_commands::session::Peer;
use squall_commands::{BlockedOn, Client, ClientId, Engine, Session, shards};

use super::subsystems::Subsystems;
use super::unread_replies;
use crate::effect::Effect;

/// Shorter output is checked only at the end of a batch, and never makes a client wait.
pub(super) const SHORT_OUTPUT_BYTES_MAX: usize = 64 << 10;

/// Applies the limits between two requests of a batch, whose replies could otherwise take any amount of memory.
/// `input_len` is the number of bytes of requests that are still waiting.
#[cold]
pub(super) fn review_long_output(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input_len: usize,
) {
    close_if_over_limit(engine, subsystems, client);
    let limit = engine.config.maxmemory_clients.bytes_of(engine.config.maxmemory_bytes);
    let bytes = client.memory_bytes();
    if limit.is_some_and(|limit| bytes > limit) && may_be_evicted(&client.session) {
        // The eviction follows at the end of the batch, when the client is among the others again.
        client.unread_bytes_max = 0;
    } else {
        pace(engine, client, input_len);
    }
}

/// Lets a client wait until it has read its replies, if more of them would cost keys and no limit closes it.
///
/// Its requests are read meanwhile, because many clients send a whole pipeline before they read. So it goes on while the
/// waiting requests take more memory than its replies, or come near the limit that would disconnect it.
pub(super) fn pace(engine: &Engine, client: &mut Client, input_len: usize) {
    let config = &engine.config;
    let is_unlimited = client.session.peer == Peer::Client
        && client.session.output_limit(&config.client_output_buffer_limit) == Some(OutputLimit::NONE)
        && config.maxmemory_clients.bytes_of(config.maxmemory_bytes).is_none();
    let has_room_for_input = (input_len as u64) < config.client_query_buffer_bytes_max / 2;
    let has_to_read = is_unlimited
        && has_room_for_input
        && config.imitated.is_none()
        && engine.are_buffers_crowded_with(client);
    client.unread_bytes_max = if has_to_read { input_len.max(SHORT_OUTPUT_BYTES_MAX) } else { usize::MAX };
}

/// Closes a client whose unread output exceeds `client-output-buffer-limit`. Replication enforces the limit
/// for replicas itself.
#[inline(always)]
pub(crate) fn close_if_over_limit(engine: &mut Engine, subsystems: &mut Subsystems, client: &mut Client) {
    let limit = client.session.output_limit(&engine.config.client_output_buffer_limit);
    let Some(limit) = limit.filter(|_| !client.session.close_after_reply) else { return };
    if limit.hard_bytes_max == 0 && limit.soft_bytes_max == 0 && !client.session.has_lost_messages {
        client.session.over_soft_limit_since = None;
    } else {
        enforce_output_limit(engine, subsystems, client, limit);
    }
}

/// The rest of [`close_if_over_limit`], which ordinary clients skip because they have no limit by default.
#[inline(never)]
fn enforce_output_limit(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    limit: OutputLimit,
) {
    let OutputLimit {
        hard_bytes_max: hard_bytes,
        soft_bytes_max: soft_bytes,
        soft_seconds_max: soft_seconds,
    } = limit;
    let pending = (client.output.len() + client.session.proxy_bytes) as u64;
    let session = &mut client.session;
    let now = engine.data.now.mono;
    let since = session.over_soft_limit_since;
    let over_soft = soft_bytes > 0 && pending > soft_bytes;
    session.over_soft_limit_since = over_soft.then(|| since.unwrap_or(now));
    let soft_expired =
        session.over_soft_limit_since.is_some_and(|since| now.since(since).as_secs() >= soft_seconds);
    if (hard_bytes > 0 && pending > hard_bytes) || soft_expired || session.has_lost_messages {
        close_for_unread_output(engine, subsystems, client);
    }
}

/// Closes a client whose output exceeds its limit, without sending the rest.
#[cold]
pub(super) fn close_for_unread_output(engine: &mut Engine, subsystems: &mut Subsystems, client: &mut Client) {
    let session = &mut client.session;
    let pending = client.output.len();
    subsystems.effects.warning(format!(
        "Client id={} addr={} closed for overcoming of output buffer limits ({pending} bytes).",
        session.id.0, session.peer_address
    ));
    session.close_after_reply = true;
    engine.stats.output_buffer_disconnections += 1;
    subsystems.effects.push(Effect::CloseClient(session.id));
}

/// Applies `maxmemory-clients` after replies have been added. It walks the clients only if the limit may be exceeded.
#[inline]
pub(super) fn evict_if_over_limit(engine: &mut Engine, subsystems: &mut Subsystems) {
    match engine.config.maxmemory_clients.bytes_of(engine.config.maxmemory_bytes) {
        Some(limit) if engine.clients.approximate_memory_bytes() > limit => evict_clients(engine, subsystems),
        Some(_) => {}
        None => unread_replies::review_if_grown(engine, subsystems),
    }
}

/// Closes the clients with the largest buffers until `maxmemory-clients` is met. Replicas, primaries, links
/// of proxies and clients with `CLIENT NO-EVICT ON` are exempt.
pub(crate) fn evict_clients(engine: &mut Engine, subsystems: &mut Subsystems) {
    let Some(limit) = engine.config.maxmemory_clients.bytes_of(engine.config.maxmemory_bytes) else { return };
    let mut held: Vec<(u64, ClientId)> = engine
        .clients
        .iter()
        .filter(|client| may_be_evicted(&client.session))
        .map(|client| (client.memory_bytes(), client.session.id))
        .collect();
    held.sort_unstable();
    let mut total: u64 = held.iter().map(|(bytes, _)| bytes).sum();
    let largest = held.last().map_or(0, |(bytes, _)| *bytes);
    let (elsewhere, largest_elsewhere) = shards::memory::exchange_client_bytes(engine, total, largest);
    while total + elsewhere > limit
        && let Some((bytes, id)) = held.pop()
        && (total > limit || bytes >= largest_elsewhere)
    {
        total -= bytes;
        evict_client(engine, subsystems, id, bytes);
    }
}

pub(super) fn may_be_evicted(session: &Session) -> bool {
    let is_link = session.is_primary_link() || session.frontend.is_link() || session.is_shard_link();
    !is_link && !session.is_replica() && !session.no_evict
}

#[cold]
pub(super) fn evict_client(engine: &mut Engine, subsystems: &mut Subsystems, id: ClientId, bytes: u64) {
    engine.stats.evicted_clients += 1;
    subsystems.effects.warning(format!("Evicting client id={} for maxmemory-clients ({bytes} bytes)", id.0));
    subsystems.effects.close_client(engine, id);
    // The connection ends only in a later turn. Until then its replies would cost other clients, or keys. A suspended
    // script is still writing its reply, and may take a part of it back.
    if let Some(client) = engine.clients.get_mut(id)
        && client.session.blocked != Some(BlockedOn::Script)
    {
        client.discard_output();
    }
    engine.clients.update_memory(id);
}
