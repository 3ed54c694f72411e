//! `proxy-port`: at this port a server answers as one standalone server with all the data.
//! `squall_commands::proxy` says where each command runs, and is the receiving end of forwarded requests.
//!
//! # Terms
//!
//! - A **link** is a connection over which this server forwards requests. All clients use one **shared link**
//!   to each server. A client that blocks, or needs state at a server, is the **holder** of an **own link**.
//!   A **loopback link** leads back to this server.
//! - A **directive** is a command on a link that prepares the server for the requests that follow, and has no
//!   reply. A client's **context** is the directives that set its database, protocol, user and the like.
//! - A **refusal** is a server's answer that it has not run a request, which is therefore safe to send again.
//! - The **routes** say which server owns which slot. Each change raises their **version**.
//! - A client's **queue** has an **entry** for each reply that the client has yet to get, in the order of its
//!   requests. To **drain** is to wait until the queue is empty.
//! - A **part** is a request to one server. A **gather** is an entry whose reply is made from the replies to
//!   its parts. A **round** is one attempt of a gather that needs a reply from every primary.
//! - A **batch** is the requests of one read from the client's socket. Their replies are **staged** in a
//!   buffer, so that they leave in one write.
//! - A **push** is a message that answers no request, such as a pub/sub message or an invalidation.
//!
//! # The normal course
//!
//! 1. A request arrives, and the routes name the owner of its keys (`requests`, `routes`). If that is this
//!    server, the request runs in the client's own session.
//! 2. Otherwise the request becomes an entry of the client's queue (`queue`), and its parts are written to
//!    links (`sending`, `links`).
//! 3. Each link returns replies in the order of its requests, and each reply is stored in its part (`frames`,
//!    `replies`). A part that was refused is sent again after a backoff.
//! 4. When the first entry of the queue is complete, its reply is made (`merge`, `info`, `memcached`),
//!    staged, and passed to the client.
//!
//! A request with keys in several slots is cut into pieces (`plans`, `splitting`, `streams`), which run atomically
//! (`crossings`, `attempts`). `runs` does the same with a stretch of a pipeline. `shards` handles requests about the shards
//! of this server. `transactions`, `listeners` and `handovers` handle clients with state at other servers.
//! `replica_reads` gives the reads of clients that have sent READONLY to replicas that `positions` finds fresh.
//! `closed_clients` decides when the end of a client's input cancels its requests.
//! `failures` deals with lost links, silent servers and changed routes, and `waits` notices when they last.
//! `calls` lends the links to the queries of a cluster, and `invariants` checks what holds between two turns.
//!
//! # The order of requests
//!
//! The requests of a client for one slot run in order, because of three rules:
//!
//! - A server that refuses a request also refuses all that follow on the link, until it is told to resume.
//! - A client sends nothing new while one of its requests waits to be sent again.
//! - A client waits for its replies before it uses other routes or another kind of link.
//!
//! `order` extends that to all slots, unless `proxy-split-transactions` is set.
//!
//! In the comments, A and B are primaries. Numbered events show what would happen *without* the rule beside
//! which they stand.

mod attempts;
mod calls;
mod closed_clients;
mod crossings;
mod failures;
mod frames;
mod handovers;
mod info;
mod invariants;
mod links;
mod listeners;
mod memcached;
mod merge;
mod order;
mod plans;
mod positions;
mod queue;
mod replica_reads;
mod replies;
mod requests;
mod routes;
mod runs;
mod sending;
mod shards;
mod splitting;
mod streams;
mod transactions;
mod waits;

use std::collections::{BTreeMap, BTreeSet};

use foldhash::fast::FixedState;
use hashbrown::HashMap;
pub(crate) use invariants::Observed;
pub(crate) use requests::dispatch;
pub(crate) use runs::look_ahead;
use squall_clock::Mono;
use squall_commands::proxy::StreamPosition;
use squall_commands::{BlockedOn, Client, ClientId, Hold, NodeControl, Session};
use squall_resp::Output;

use self::links::ShardLinks;
use self::positions::Positions;
use self::queue::{Lane, ProxyClient};
use self::routes::Routes;
use self::waits::Waits;
use crate::effect::{Effects, LinkId};

/// The state of the proxy: its clients, its routes and its links.
#[derive(Default)]
pub(crate) struct Proxy {
    /// The clients of `proxy-port`. A value is `None` while its client is taken out to be served. This is a
    /// hash map because every request looks its client up several times.
    clients: HashMap<ClientId, Option<Box<ProxyClient>>, FixedState>,
    routes: Routes,
    /// The version of the routes that links and clients have been adapted to.
    followed_version: u64,
    links: ShardLinks,
    positions: Positions,
    /// The times at which clients next try to send their unsent parts.
    retries: BTreeSet<(Mono, ClientId)>,
    /// The client of each running attempt across shards, by the attempt's number.
    attempts: BTreeMap<u64, ClientId>,
    last_attempt: u64,
    /// A reused buffer for the reply of a request that runs here and cannot be delivered yet.
    scratch: Output,
    waits: Waits,
}

/// The node around the proxy.
pub(crate) trait Surroundings: NodeControl {
    fn proxy(&mut self) -> (&mut Proxy, &mut Effects);

    /// The position of the dataset in its replication stream. `None` while no offset is counted.
    fn stream_position(&self) -> Option<StreamPosition>;

    /// Whether this server is a member of a group, and has writes that it does not know to be committed.
    fn has_uncommitted_writes(&self) -> bool;

    /// The error for the session's next request, if this server is stopping and does not execute it any more.
    fn stopping_error(&self, session: &Session) -> Option<&'static str>;
}

/// Why a request has not been taken. It has had no effect.
#[derive(Clone, Copy)]
pub(crate) enum Wait {
    /// A hold such as CLIENT PAUSE keeps the request from starting.
    Hold(Hold),
    /// The session is blocked until the replies to its earlier requests are there.
    Replies,
    /// The request may begin a run, so [`look_ahead`] needs the input behind it.
    Input,
}

impl Proxy {
    /// Takes a client out until `put_back`, so that it can be borrowed together with the rest of the proxy.
    fn take(&mut self, id: ClientId) -> Option<Box<ProxyClient>> {
        self.clients.get_mut(&id)?.take()
    }

    fn put_back(&mut self, client: Box<ProxyClient>) {
        self.clients.insert(client.id, Some(client));
    }

    fn client_mut(&mut self, id: ClientId) -> Option<&mut ProxyClient> {
        self.clients.get_mut(&id)?.as_deref_mut()
    }

    /// Marks the end of the requests of one read. Their replies leave together, since one write to a socket
    /// costs more than making many replies.
    pub fn end_batch(&mut self, connection: &mut Client) {
        let Some(client) = self.client_mut(connection.session.id) else { return };
        let mut may_complete_soon = false;
        if let Some(last) = client.queue.entries.back_mut() {
            last.ends_batch = true;
            // A request such as BLPOP may wait for ever, and the replies before it must not wait with it.
            may_complete_soon = last.kind.parts().first().is_none_or(|part| part.lane != Lane::Blocking);
        }
        if !may_complete_soon {
            client.queue.release(&mut connection.output);
        }
        connection.session.proxy_bytes = client.held_bytes();
    }

    /// Hands the replies of a batch over before its end once they exceed `bytes`, so that the limits on output see them.
    #[inline]
    pub fn release_beyond(&mut self, connection: &mut Client, bytes: usize) {
        if let Some(client) = self.client_mut(connection.session.id)
            && client.queue.staged.len() > bytes
        {
            client.queue.release(&mut connection.output);
        }
    }

    /// Whether all replies are in the client's output, so that more can be written there. If not, the
    /// session is blocked until they are.
    pub fn is_drained(&mut self, connection: &mut Client) -> bool {
        self.end_batch(connection);
        let waiting =
            self.client_mut(connection.session.id).filter(|client| !client.queue.entries.is_empty());
        let Some(client) = waiting else { return true };
        client.awaits_drain = true;
        connection.session.blocked = Some(BlockedOn::Proxy);
        false
    }

    /// Whether the proxy has no reply for the client, finished or not.
    pub fn is_idle(&mut self, id: ClientId) -> bool {
        self.client_mut(id)
            .is_none_or(|client| client.queue.entries.is_empty() && client.queue.staged.is_empty())
    }

    /// The bytes of replies that wait for the end of their batch.
    pub fn staged_bytes(&mut self, id: ClientId) -> usize {
        self.client_mut(id).map_or(0, |client| client.queue.staged.len())
    }

    /// Discards the client's context, because the session has changed its user without a command. A Memcached
    /// client logs in that way.
    pub fn note_login(&mut self, id: ClientId) {
        if let Some(client) = self.client_mut(id) {
            client.context.clear();
        }
    }

    /// Forgets a client that has gone. Closing its own links ends what it was waiting for at other servers.
    pub fn forget(&mut self, effects: &mut Effects, id: ClientId) {
        let Some(mut client) = self.clients.remove(&id).flatten() else { return };
        self.retries.remove(&(client.retry_at.unwrap_or(Mono(0)), id));
        if let Some(crossing) = client.crossing.take() {
            self.leave_attempt(effects, *crossing);
        }
        for link in client.own_links.values() {
            _ = self.links.close(effects, *link);
        }
    }

    /// Whether requests have been waiting for a primary for some seconds.
    pub fn keeps_requests_waiting(&self, now: Mono) -> bool {
        self.waits.are_lasting(now)
    }

    pub fn link_opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(link) = self.links.get_mut(id) {
            link.peer.opened(effects);
        }
    }

    /// When `retry_due` has to be called next. A change of the routes makes it due at once.
    #[inline]
    pub fn next_timeout(&self) -> Option<Mono> {
        if self.followed_version == self.routes.version {
            self.retries.first().map(|(at, _)| *at)
        } else {
            Some(Mono(0))
        }
    }
}
