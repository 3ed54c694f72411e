//! `proxy-port`: at this port a server answers as one standalone server with all the data.
//!
//! A request runs in the client's own session if its keys are here. Otherwise it is forwarded over a link, and the
//! client's queue keeps the replies in order. `squall_commands::proxy` says where each command runs, and is the other end
//! of the links.
//!
//! - `requests`: a request becomes an entry of the queue; `transactions`, `listeners`: those with state;
//!   `splitting`, `streams`: those with keys of several slots; `handovers`: shard channels whose slot moves;
//!   `shards`: those about the shards of this server;
//! - `queue`: a client's entries; `sending`: their way to a link, also again; `replies`: their way back; `merge`, `info`:
//!   several replies become one; `memcached`: a reply in Memcached's protocols; `failures`: lost links, silent servers, and changes of the routes;
//! - `routes`: which server has which slot; `links`: the connections, which the queries of a cluster use too (`calls`);
//!   `frames`: where a reply ends; `invariants`: what holds between two turns.
//!
//! The requests of a client for one slot run in order, because of three rules. A server that refuses a request refuses all
//! that follow on the link. A client sends nothing while one of its requests waits to be sent again. And it waits for its
//! replies before it uses other routes or another kind of link.

mod calls;
mod failures;
mod frames;
mod handovers;
mod info;
mod invariants;
mod links;
mod listeners;
mod memcached;
mod merge;
mod queue;
mod replies;
mod requests;
mod routes;
mod sending;
mod shards;
mod splitting;
mod streams;
mod transactions;

use std::collections::BTreeSet;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
pub(crate) use invariants::Observed;
pub(crate) use requests::dispatch;
use squall_clock::Mono;
use squall_commands::{BlockedOn, Client, ClientId, Hold, NodeControl};
use squall_resp::Output;

use self::links::ShardLinks;
use self::queue::ProxyClient;
use self::routes::Routes;
use crate::effect::{Effects, LinkId};

#[derive(Default)]
pub(crate) struct Proxy {
    /// `None` while a client is being served. A hash map, because every request looks its client up several times.
    clients: HashMap<ClientId, Option<Box<ProxyClient>>, FixedState>,
    routes: Routes,
    /// The version of the routes that links and clients have been adapted to.
    followed_version: u64,
    links: ShardLinks,
    /// When clients try again to send.
    retries: BTreeSet<(Mono, ClientId)>,
    /// Takes the reply of a request that runs here and cannot be delivered yet.
    scratch: Output,
}

/// The node around the proxy.
pub(crate) trait Surroundings: NodeControl {
    fn proxy(&mut self) -> (&mut Proxy, &mut Effects);
}

/// Why a request has not been taken. It has had no effect.
#[derive(Clone, Copy)]
pub(crate) enum Wait {
    Hold(Hold),
    /// The session is blocked until the replies to its earlier requests are there.
    Replies,
}

impl Proxy {
    fn take(&mut self, id: ClientId) -> Option<Box<ProxyClient>> {
        self.clients.get_mut(&id)?.take()
    }

    fn put_back(&mut self, client: Box<ProxyClient>) {
        self.clients.insert(client.id, Some(client));
    }

    fn client_mut(&mut self, id: ClientId) -> Option<&mut ProxyClient> {
        self.clients.get_mut(&id)?.as_deref_mut()
    }

    /// The requests of one read have been taken. Their replies leave together, since each write to a socket costs more
    /// than many replies.
    pub fn end_batch(&mut self, connection: &mut Client) {
        let Some(client) = self.client_mut(connection.session.id) else { return };
        match client.queue.entries.back_mut() {
            Some(last) => last.ends_batch = true,
            None => client.queue.release(&mut connection.output),
        }
        connection.session.proxy_bytes = client.held_bytes();
    }

    /// Whether all replies are in the client's output, so that more can be written there. If not, the session is
    /// blocked until they are.
    pub fn is_drained(&mut self, connection: &mut Client) -> bool {
        self.end_batch(connection);
        let waiting =
            self.client_mut(connection.session.id).filter(|client| !client.queue.entries.is_empty());
        let Some(client) = waiting else { return true };
        client.awaits_drain = true;
        connection.session.blocked = Some(BlockedOn::Proxy);
        false
    }

    /// Whether the client has no reply here, finished or not.
    pub fn is_idle(&mut self, id: ClientId) -> bool {
        self.client_mut(id)
            .is_none_or(|client| client.queue.entries.is_empty() && client.queue.staged.is_empty())
    }

    /// The bytes of replies that wait for the end of their batch.
    pub fn staged_bytes(&mut self, id: ClientId) -> usize {
        self.client_mut(id).map_or(0, |client| client.queue.staged.len())
    }

    /// The session has another user, although no command has changed it.
    pub fn note_login(&mut self, id: ClientId) {
        self.client_mut(id).into_iter().for_each(|client| client.context.clear());
    }

    /// The client has gone. Closing its own links ends what it was waiting for at other servers.
    pub fn forget(&mut self, effects: &mut Effects, id: ClientId) {
        let Some(client) = self.clients.remove(&id).flatten() else { return };
        self.retries.remove(&(client.retry_at.unwrap_or(Mono(0)), id));
        client.own_links.values().for_each(|link| _ = self.links.close(effects, *link));
    }

    pub fn link_opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(link) = self.links.get_mut(id) {
            link.peer.opened(effects);
        }
    }

    #[inline]
    pub fn next_timeout(&self) -> Option<Mono> {
        if self.followed_version == self.routes.version {
            self.retries.first().map(|(at, _)| *at)
        } else {
            Some(Mono(0))
        }
    }
}
