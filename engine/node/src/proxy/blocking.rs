//! When the end of a client's input cancels a forwarded request such as BLPOP or WAIT.
//!
//! A standalone server answers such a request if it can do so at once, and cancels it if it blocks. The proxy has to
//! wait for the server's word on which of the two has happened. If it cancelled earlier, a client that has only closed
//! its sending side would lose the element that its BLPOP has taken. If it waited longer, a client that has gone would
//! take an element that arrives later.

use squall_clock::Nanos;
use squall_commands::{Engine, Flag, Session};

use super::Proxy;
use super::links::ShardLink;
use super::queue::{Lane, ProxyClient};

/// A request counts as blocked if its server has been silent for this long, as during CLIENT PAUSE or a partition.
const SILENCE_MAX: Nanos = Nanos::from_secs(1);

impl Proxy {
    /// Whether the client waits for nothing but a request that the end of its input cancels.
    pub fn may_wait_for_ever(&self, engine: &Engine, session: &Session) -> bool {
        let client = self.clients.get(&session.id).and_then(Option::as_deref);
        client.is_some_and(|client| self.has_blocked(engine, client, session))
    }

    /// The same for a client that has been taken out.
    pub(super) fn has_blocked(&self, engine: &Engine, client: &ProxyClient, session: &Session) -> bool {
        // A blocking command may still be waiting for the replies to earlier requests, which the client is owed.
        let Some(first) = client.queue.entries.front() else { return false };
        let is_forwarded = first.kind.parts().iter().any(|part| part.lane == Lane::Blocking);
        // Commands such as SAVE take that lane too, but they come to an end by themselves.
        let is_blocking_command =
            session.last_command.is_some_and(|id| engine.table.row(id).command.flags.has(Flag::Blocking));
        if !is_forwarded || !is_blocking_command {
            return false;
        }
        let has_blocked = |link: &ShardLink| {
            link.has_blocked || link.peer.hides_blocking || link.silence(engine.data.now.mono) >= SILENCE_MAX
        };
        let links = client.own_links.values().filter_map(|id| self.links.get(*id));
        // A client that has given up during a failover must not take an element at the new primary.
        client.queue.unsent > 0 || links.filter(|link| link.may_block()).any(has_blocked)
    }
}
