//! Requests of the clients of `memcached-port`: `squall-memcached` decodes them, and those on items run as
//! commands, here or through the proxy.

use squall_commands::{Client, Engine};
use squall_memcached::{Call, Decoded, Decoder, Limits, Request};

use super::requests::{Step, dispatch};
use super::subsystems::Subsystems;

/// The buffer of a command is reused for the next one, unless the command was larger than this.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// Decodes and runs the request at the start of `input`. `cold_bytes` is the number of bytes at the end of
/// the input whose keys have not been prefetched.
#[inline(never)]
pub(super) fn take_request(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input: &[u8],
    cold_bytes: &mut usize,
) -> Step {
    let connection = client.session.frontend.memcached_mut();
    connection.is_local &= engine.serves_as_primary();
    let before = connection.decoder;
    let is_local = connection.is_local;
    let limits = connection.limits(&engine.config, client.session.authenticated);
    let Some(decoded) = connection.decoder.decode(input, &limits) else { return Step::Incomplete };
    connection.addressee = decoded.addressee;
    let is_taken = match decoded.request {
        Request::Call(call) => {
            if input.len() <= *cold_bytes && (decoded.consumed < input.len() || call.has_several_keys()) {
                *cold_bytes =
                    input.len().saturating_sub(prefetch(engine, client.session.db, before, input, &limits));
            }
            run(engine, subsystems, client, &call)
        }
        Request::Skipped => true,
        // An immediate answer would overtake the replies to requests that have been forwarded.
        _ if !is_local && !subsystems.proxy.is_drained(client) => false,
        _ => {
            answer(engine, subsystems, client, &decoded);
            true
        }
    };
    // The same bytes will be offered again, so the decoder has to return to its state before them.
    if !is_taken {
        client.session.frontend.memcached_mut().decoder = before;
    }
    Step::Next(if is_taken { decoded.consumed } else { 0 })
}

/// Executes or forwards a call. Returns false if the call has to be offered again when the client is woken.
#[inline]
fn run(engine: &mut Engine, subsystems: &mut Subsystems, client: &mut Client, call: &Call<'_>) -> bool {
    let mut command = std::mem::take(&mut subsystems.memcached_command);
    call.write(&mut command);
    let Client { session, output, .. } = &mut *client;
    let errors = engine.stats.total_errors;
    let is_taken = dispatch(engine, subsystems, session, output, command.as_args());
    let frontend = &mut session.frontend;
    // An error ends the reply to a request with several keys, so its remaining keys are left out.
    if engine.stats.total_errors != errors {
        frontend.memcached_mut().decoder.skip_keys();
    }
    if frontend.is_rerouted() && subsystems.proxy.staged_bytes(session.id) > frontend.unread_bytes_max(true) {
        subsystems.proxy.end_batch(client);
    }
    if command.bytes_len() <= KEPT_BYTES_MAX {
        subsystems.memcached_command = command;
    }
    is_taken
}

/// Answers a request that concerns no item.
fn answer(engine: &mut Engine, subsystems: &mut Subsystems, client: &mut Client, decoded: &Decoded<'_>) {
    let Client { session, output, .. } = client;
    let to = decoded.addressee;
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
