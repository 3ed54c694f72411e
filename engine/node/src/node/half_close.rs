//! What becomes of a client whose input ends while its requests or replies wait.
//!
//! Redis answers all that it has read before it notices the end, because it waits for nothing in between. The waits that
//! only this server has, for a disk, a thread or a group, must therefore not cost a client its requests or replies. Its
//! connection *lingers* until they are done.
//!
//! The proxy decides about the requests in its queues: see `proxy/closed_clients.rs`.

use squall_commands::proxy::forwarded::{BLOCKED_PUSH, waits_at_proxy};
use squall_commands::session::Peer;
use squall_commands::{BlockedOn, Client, ClientId, Engine, Hold, Session};
use squall_resp::Output;

use super::requests::{Lingering, is_in_blocking_command, may_execute};
use super::subsystems::Subsystems;

/// Whether the connection has to stay open after the end of its input.
#[inline]
pub(crate) fn lingering(engine: &Engine, subsystems: &Subsystems, client: &Client) -> Lingering {
    let Client { session, output, .. } = client;
    // Another server never closes only one side, and what it has given up must not run later.
    let is_client = matches!(session.peer, Peer::Client | Peer::Monitor | Peer::ImportSource);
    if !is_client || session.frontend.is_link() {
        return Lingering::No;
    }
    if may_wait_for_ever(engine, subsystems, session) {
        // A worker may still hold earlier replies. It learns from the node's answer to the end of the input when to close.
        let may_have_earlier_replies = !output.is_empty() || session.io_thread != 0;
        return if may_have_earlier_replies { Lingering::Yes } else { Lingering::No };
    }
    let is_done = session.proxy_bytes == 0
        && output.is_empty()
        && (session.close_after_reply || may_execute(engine, subsystems, client));
    if is_done { Lingering::ForWorkers } else { Lingering::Yes }
}

/// Whether the session is in one of the waits that Redis has too, and in which it takes the end of the input
/// for a disconnect: a blocking command, or a pause.
#[inline]
fn may_wait_for_ever(engine: &Engine, subsystems: &Subsystems, session: &Session) -> bool {
    match session.blocked {
        None => is_paused(engine, subsystems, session),
        // The proxy cancels its own requests. XREAD is a blocking command, but may merely be waiting for the thread
        // that writes its long reply.
        Some(BlockedOn::Proxy | BlockedOn::Pending { only_reads: true }) => false,
        Some(_) => is_in_blocking_command(engine, session),
    }
}

/// Whether the session's next request waits under a hold that the end of the input does not outlast.
#[inline]
pub(super) fn is_paused(engine: &Engine, subsystems: &Subsystems, session: &Session) -> bool {
    if !session.is_postponed {
        return false;
    }
    let hold = subsystems.waiters.hold_of(session.id);
    if session.frontend.uses_proxy() {
        return hold.is_some_and(waits_at_proxy);
    }
    // Redis would have executed all requests of a client whose input had ended before the pause began.
    let precedes_pause = session.has_ended_unpaused && engine.data.client_pause().is_some();
    hold == Some(Hold::Pause) && !precedes_pause
}

/// Tells the proxy at the other end of a link if its request has blocked. The proxy could not otherwise tell a
/// request that it has to cancel at the end of its client's input from one whose reply is on its way.
#[inline]
pub(super) fn report_blocking(
    engine: &Engine,
    subsystems: &Subsystems,
    session: &Session,
    output: &mut Output,
) {
    if session.blocked.is_some() && may_wait_for_ever(engine, subsystems, session) {
        output.extend(BLOCKED_PUSH);
    }
}

/// Notes that a lingering client has sent all that it will.
pub(crate) fn input_ended(engine: &mut Engine, subsystems: &mut Subsystems, id: ClientId) {
    let Some(mut client) = engine.clients.take(id) else { return };
    client.has_input_ended = true;
    client.session.has_ended_unpaused = engine.data.client_pause().is_none();
    cancel_endless_wait(engine, subsystems, &mut client.session);
    engine.clients.put_back(client);
    subsystems.proxy.input_ended(engine, &mut subsystems.effects, id);
}

/// Cancels the blocked or paused request of a client whose input has ended, and all behind it. The client stays
/// only for its earlier replies. It may be gone altogether, so an element that its BLPOP took would be lost.
#[cold]
pub(super) fn cancel_endless_wait(engine: &mut Engine, subsystems: &mut Subsystems, session: &mut Session) {
    if may_wait_for_ever(engine, subsystems, session) {
        engine.data.blocked_clients.forget(session.id);
        session.blocked.take_if(|blocked| *blocked == BlockedOn::Keys);
        subsystems.waiters.forget(session.id);
        session.is_postponed = false;
        session.close_after_reply = true;
    }
}
