//! What becomes of a client's queue when its input ends. The client may be gone, or may have closed only its sending
//! side. The proxy cannot tell which.
//!
//! Its requests go on while they need not wait. The first one that has to wait is cancelled, with all behind it, and
//! the connection ends after the earlier replies. Otherwise:
//!
//! 1. `SET k 1` waits for a new primary. The client times out, and closes.
//! 2. The client connects again, to any proxy, and its `SET k 2` is acknowledged.
//! 3. The first SET is sent, and replaces the acknowledged value.
//!
//! The proxy sees each such wait, because a server refuses a forwarded request that it has paused, and reports one that
//! has blocked. A request that has left and is merely slow cannot be recalled, and its client is still owed the reply.

use squall_clock::Nanos;
use squall_commands::{ClientId, Engine, Flag, Session};

use super::Proxy;
use super::links::ShardLink;
use super::queue::{Lane, ProxyClient};
use crate::effect::Effects;

/// A blocking command counts as blocked if its server has been silent for this long, as during a partition.
const SILENCE_MAX: Nanos = Nanos::from_secs(1);
/// A client whose input ends this long after its last request has been waiting for the reply.
const PATIENCE_MIN: Nanos = Nanos::from_millis(100);

impl Proxy {
    /// Handles the end of a client's input.
    pub fn input_ended(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) {
        let Some(mut client) = self.take(id) else { return };
        // A link that is logging in still has its requests. That is no wait for a client that closes right after
        // sending, or it would lose its requests whenever no link happens to be open.
        let has_waited = engine.data.now.mono.since(client.last_request_at) >= PATIENCE_MIN;
        let is_held = self.links.of(&client).any(|link| link.holds_part_of(id))
            || client.crossing.as_ref().is_some_and(|crossing| crossing.is_unsent());
        client.has_given_up = has_waited && is_held;
        self.deliver(engine, effects, client);
    }

    /// Cancels the requests that were queued after the end of the client's input, if they have to wait.
    pub fn cancel_if_waiting(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) {
        let has_requests = self.client_mut(id).is_some_and(|client| !client.queue.entries.is_empty());
        if has_requests && let Some(client) = self.take(id) {
            self.deliver(engine, effects, client);
        }
    }

    /// Whether a request of the client waits to be sent, or to be sent again.
    pub fn has_unsent(&self, id: ClientId) -> bool {
        self.clients.get(&id).and_then(Option::as_deref).is_some_and(ProxyClient::waits_to_send)
    }

    /// Whether the client's first request has to wait. Only the first counts, since the client is owed the replies up
    /// to it. A later one is not sent again before the earlier ones have returned.
    pub(super) fn has_to_wait(&self, engine: &Engine, client: &ProxyClient, session: &Session) -> bool {
        let Some(first) = client.queue.entries.front() else { return false };
        if client.waits_to_cross() {
            return true;
        }
        // A read that a replica has left to the primary is about to be sent there.
        let on_their_way = first.kind.parts().iter().filter(|part| part.is_back_from_replica).count();
        if first.kind.unsent_len() > on_their_way || client.has_given_up {
            return true;
        }
        let is_forwarded = first.kind.parts().iter().any(|part| part.lane == Lane::Blocking);
        // Commands such as SAVE take that lane too, but they come to an end by themselves.
        let is_blocking_command =
            session.last_command.is_some_and(|id| engine.table.row(id).command.flags.has(Flag::Blocking));
        if !is_forwarded || !is_blocking_command {
            return false;
        }
        // Before the server's word that BLPOP has blocked, cancelling it could lose an element that it has taken.
        let has_blocked =
            |link: &ShardLink| link.has_blocked || link.silence(engine.data.now.mono) >= SILENCE_MAX;
        let links = client.own_links.values().filter_map(|id| self.links.get(*id));
        links.filter(|link| link.may_block()).any(has_blocked)
    }
}
