//! Requests of the clients of `memcached-port`: `squall-memcached` decodes them, and those on items run as commands,
//! here or through the proxy.

use squall_commands::memcached::KEYS_PER_COMMAND_MAX;
use squall_commands::{Client, Config, Engine, Frontend, Session};
use squall_memcached::{Call, Decoded, Decoder, Limits, Request};

use super::requests::{self, STREAM_BYTES_PER_TURN, may_execute};
use super::subsystems::Subsystems;

/// As in Memcached, no request is executed while the client has more replies to read.
const UNREAD_BYTES_MAX: usize = 256 << 10;
const UNAUTHENTICATED_UNREAD_BYTES_MAX: usize = 1 << 10;
/// A shorter value gets the error of a full server, whatever `maxmemory` is.
const DROPPED_BYTES_MIN: u64 = 1 << 20;
/// Longest line of a multi-get.
const KEYS_BYTES_MAX: u64 = 8 << 20;
/// Memory for a command that is kept for the next one.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// Makes a new session that of a Memcached client, if it has come in at such a port.
pub(super) fn recognise(config: &Config, session: &mut Session) {
    let ports = [config.memcached_port, config.tls_memcached_port];
    if session.local_port().is_some_and(|port| ports.contains(&port)) {
        session.frontend = Frontend::Memcached(Box::default());
        session.db = config.memcached_database as usize;
    }
}

/// The bytes of replies that a Memcached client may leave unread.
#[inline]
pub(super) fn unread_bytes_max(session: &Session) -> usize {
    if session.authenticated { UNREAD_BYTES_MAX } else { UNAUTHENTICATED_UNREAD_BYTES_MAX }
}

/// Executes requests until the client has to wait or is closed. Returns the bytes used, and whether the rest is an
/// incomplete request.
pub(super) fn execute_requests(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input: &[u8],
) -> (usize, bool) {
    let (id, mut consumed, mut warmed) = (client.session.id, 0, 0);
    // All keys are here, and no earlier reply is on its way.
    let mut is_local = !engine.config.cluster_enabled && subsystems.proxy.is_idle(id);
    while may_execute(engine, subsystems, client) {
        is_local &= engine.serves_as_primary();
        let (rest, limits) = (&input[consumed..], limits_of(engine, &client.session, is_local));
        let before = client.session.frontend.memcached_mut().decoder;
        let Some(decoded) = client.session.frontend.memcached_mut().decoder.decode(rest, &limits) else {
            return (consumed, true);
        };
        client.session.frontend.memcached_mut().addressee = decoded.addressee;
        let is_taken = match decoded.request {
            Request::Call(call) => {
                if consumed >= warmed && (decoded.consumed < rest.len() || call.has_several_keys()) {
                    let seen = prefetch(engine, client.session.db, before, rest, &limits);
                    warmed = consumed.saturating_add(seen);
                }
                dispatch(engine, subsystems, client, &call, is_local)
            }
            Request::Skipped => true,
            _ if !is_local && !subsystems.proxy.is_drained(client) => false,
            _ => {
                answer(engine, subsystems, client, &decoded);
                true
            }
        };
        match is_taken {
            true => consumed += decoded.consumed,
            false => client.session.frontend.memcached_mut().decoder = before,
        }
        if engine.data.propagation.len() > STREAM_BYTES_PER_TURN {
            subsystems.flush_writes(engine, Some(&mut client.session));
        }
    }
    (consumed, false)
}

/// Executes or forwards a call. False if it has to be offered again when the client is woken.
#[inline]
fn dispatch(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    call: &Call<'_>,
    is_local: bool,
) -> bool {
    let mut command = std::mem::take(&mut subsystems.memcached_command);
    call.write(&mut command);
    let errors = engine.stats.total_errors;
    // A local request is spared the proxy's queue.
    client.session.frontend.memcached_mut().is_local = is_local;
    let is_taken =
        requests::dispatch(engine, subsystems, &mut client.session, &mut client.output, command.as_args());
    if engine.stats.total_errors != errors {
        client.session.frontend.memcached_mut().decoder.skip_keys();
    }
    if !is_local && subsystems.proxy.staged_bytes(client.session.id) > UNREAD_BYTES_MAX {
        subsystems.proxy.end_batch(client);
    }
    if command.bytes_len() <= KEPT_BYTES_MAX {
        subsystems.memcached_command = command;
    }
    is_taken
}

/// Answers a request that concerns no item.
fn answer(engine: &mut Engine, subsystems: &mut Subsystems, client: &mut Client, decoded: &Decoded<'_>) {
    let (Client { session, output, .. }, to) = (client, decoded.addressee);
    match decoded.request {
        Request::Answer(answer) => to.answer(answer, output),
        Request::Statistics(group) => engine.reply_memcached_statistics(session, group, to, output),
        Request::Login { user, password } => {
            to.answer(engine.log_in_memcached(session, user, password), output);
            subsystems.proxy.note_login(session.id);
        }
        Request::Call(_) | Request::Skipped => {}
    }
    session.close_after_reply |= decoded.closes;
}

#[inline]
fn limits_of(engine: &Engine, session: &Session, is_local: bool) -> Limits {
    let config = &engine.config;
    // A value that exceeds `maxmemory` would evict all keys while it arrives.
    let room = if is_local && config.maxmemory_bytes != 0 { config.maxmemory_bytes } else { u64::MAX };
    let value_bytes_max = config.memcached_item_bytes_max.min(config.proto_bulk_bytes_max);
    Limits {
        value_bytes_max: value_bytes_max.min(room.max(DROPPED_BYTES_MIN)) as usize,
        keys_bytes_max: config.client_query_buffer_bytes_max.min(KEYS_BYTES_MAX) as usize,
        // The keys may belong to different shards.
        keys_per_call: if is_local { KEYS_PER_COMMAND_MAX } else { 1 },
        is_authenticated: session.authenticated,
    }
}

/// Prefetches the keys of the requests at the start of `input`, and returns how far it has read.
fn prefetch(engine: &Engine, db: usize, mut decoder: Decoder, input: &[u8], limits: &Limits) -> usize {
    let Some(mut warming) = engine.data.keyspace.db(db).prefetch() else { return usize::MAX };
    let mut seen = 0;
    while !warming.is_full()
        && let Some(Decoded { request: Request::Call(call), consumed, .. }) =
            decoder.decode(&input[seen..], limits)
    {
        call.for_each_key(|key| warming.add(key, None));
        seen += consumed;
    }
    warming.load();
    seen
}
