//! Lost links, silent servers, and changes of the routes: what they mean for the requests and the state of
//! clients.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_commands::cross_shard::protocol::Refusal;
use squall_commands::release::confirm_release;
use squall_commands::{ClientId, Engine, LogLevel};
use squall_resp::Value;

use super::links::{Awaited, IDLE_MAX, ShardLink, Ticket};
use super::queue::{Kind, Lane, ProxyClient, Repeat, State, Target};
use super::routes::THIS_SERVER;
use super::sending::{OPTIONAL_WAIT, timed_out};
use super::{Proxy, calls, waits};
use crate::effect::{Effects, LinkId};
use crate::peers::{login_advice, tls_failure};

/// How long a server may take to accept a link. No request has been sent before that, so all can safely go
/// elsewhere.
const LOGIN_TIMEOUT: Nanos = Nanos::from_secs(2);
/// How long a former primary may take to answer or refuse what it still has.
const SUCCESSION_GRACE: Nanos = Nanos::from_millis(500);
/// How long a client's own link may be quiet before it gets a heartbeat. Without one, a subscriber could not
/// tell a lost server from one that has no messages.
const HEARTBEAT_PERIOD: Nanos = Nanos::from_secs(1);

/// Why a link has ended.
pub(super) enum Loss {
    /// The server has answered with this error, and would not take a new link either.
    Rejected(String),
    /// The connection has failed or timed out for this reason. A new link may succeed.
    Broken(String),
    /// The link has not been used for a while, or its server is no longer a primary, or is shutting down.
    Retired,
}

impl Proxy {
    pub fn link_closed(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        reason: &io::Error,
    ) {
        let forwards = self.links.get(id).is_some_and(|link| link.server.is_some());
        let rejection = tls_failure(reason).filter(|_| forwards).map(Loss::Rejected);
        self.lose(engine, effects, id, rejection.unwrap_or_else(|| Loss::Broken(reason.to_string())));
    }

    /// Closes a link, and settles each request and each client that depended on it.
    pub(super) fn lose(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId, loss: Loss) {
        let Some(link) = self.links.close(effects, id) else { return };
        if let (Some(server), Loss::Rejected(reason) | Loss::Broken(reason)) = (link.server, &loss) {
            effects
                .log(LogLevel::Verbose, format!("The proxy's link to {} has ended: {reason}", link.peer.to));
            if link.is_for_replica_reads {
                self.links.rest_replica(server, engine.data.now.mono);
            } else if link.peer.holds_requests() {
                // A link that ends before its login has carried no write that the server could have lost.
                self.links.note_unreachable(server, engine.data.now.mono);
                self.routes.follow_chain(None);
            } else {
                self.routes.note_break(server);
            }
        }
        let mut affected = BTreeSet::from_iter(link.holder);
        for awaited in &link.awaited {
            match (*awaited, &loss) {
                (Awaited::Call(call), Loss::Rejected(error)) => {
                    engine.tasks.answer(call, Value::Error(error.clone()))
                }
                (Awaited::Call(call), Loss::Broken(reason)) => {
                    engine.tasks.answer(call, Value::Error(format!("CLUSTERDOWN {reason}")))
                }
                // No answer can come any more, and CLIENT KILL or CLIENT UNBLOCK must not wait for ever.
                (Awaited::Release(number), _) => confirm_release(engine, number),
                (Awaited::Probe(id), _) if let Some(mut client) = self.take(id) => {
                    let refusal = match &loss {
                        Loss::Rejected(error) => Refusal::Error(rejection(&link, error).into()),
                        Loss::Broken(_) | Loss::Retired => Refusal::NotNow,
                    };
                    self.take_probe(
                        engine,
                        effects,
                        &mut client,
                        link.peer.id,
                        Some((refusal, engine.data.now.mono)),
                    );
                    self.put_back(client);
                    affected.insert(id);
                }
                (Awaited::Part { ticket, .. }, _) => {
                    affected.insert(ticket.client);
                    if let Some(client) = self.client_mut(ticket.client) {
                        client.lose_part(engine, &link, ticket, &loss);
                    }
                }
                _ => {}
            }
        }
        if let Some(client) = link.holder.and_then(|holder| self.client_mut(holder)) {
            client.lose_own_link(&link);
        }
        for id in self.crossing_clients() {
            if let Some(mut client) = self.take(id) {
                self.lose_rounds(engine, effects, &mut client, &link);
                self.put_back(client);
                affected.insert(id);
            }
        }
        self.deliver_to(engine, effects, affected);
    }

    pub(super) fn deliver_to(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        clients: BTreeSet<ClientId>,
    ) {
        for id in clients {
            if let Some(client) = self.take(id) {
                self.deliver(engine, effects, client);
            }
        }
    }

    /// Adapts links and clients to the routes, if those have changed.
    pub(super) fn follow_routes(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.routes.refresh(engine);
        let followed = std::mem::replace(&mut self.followed_version, self.routes.version);
        if followed == self.routes.version {
            return;
        }
        // Listeners that hear only the primaries of an earlier set. They are disconnected, since they would
        // miss the messages of a new primary without noticing.
        let mut deaf = BTreeSet::new();
        // Tracking clients that have to drop their whole cache:
        // 1. A client reads and caches a key at A, which tracks it.
        // 2. The slot moves to B, which does not know of that read.
        // 3. The key changes at B, and the client keeps the old value.
        let mut stale = BTreeSet::new();
        for link in self.links.iter_mut() {
            let is_primary = link.server.is_some_and(|server| self.routes.primaries.contains_key(&server));
            if link.was_primary && !is_primary {
                // `SUCCESSION_GRACE` counts from now, however long a blocked request has kept the link quiet.
                link.last_active = engine.data.now.mono;
            }
            link.was_primary |= is_primary;
            deaf.extend(link.holder.filter(|_| link.is_listening && self.routes.primaries_since > followed));
            stale.extend(link.holder.filter(|_| link.is_tracking && link.tracks_since < self.routes.version));
        }
        for client in self.clients.values_mut().flatten() {
            client.must_close |= deaf.contains(&client.id);
            if stale.contains(&client.id) {
                client.push(Kind::Invalidation(None));
            }
        }
        self.deliver_to(engine, effects, &deaf | &stale);
    }

    /// Closes silent and unused links, sends heartbeats, and gives up overdue parts. It has to be called
    /// periodically.
    pub fn check_deadlines(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        if !self.clients.is_empty() {
            self.follow_routes(engine, effects);
        }
        let mut losses = Vec::new();
        for link in self.links.iter_mut() {
            let is_former = link.was_primary
                && link.server.is_some_and(|server| !self.routes.primaries.contains_key(&server));
            let quiet = now.since(link.last_active);
            let timeout = link.timeout(engine, is_former);
            // Without a timeout the link is idle, or its request blocks at the client's own wish.
            let delays_clients = link
                .awaited
                .iter()
                .any(|awaited| !matches!(awaited, Awaited::Position(_) | Awaited::Answers));
            if timeout.is_some() && link.server.is_some() && delays_clients && quiet >= waits::SILENT_FOR {
                self.waits.note(now);
            }
            match timeout {
                Some(timeout) if quiet >= timeout => {
                    losses.push((link.peer.id, Loss::Broken("no reply in time".to_owned())))
                }
                _ if !link.awaited.is_empty() => {}
                _ if is_former || link.holder.is_none() && quiet >= IDLE_MAX => {
                    losses.push((link.peer.id, Loss::Retired))
                }
                _ if link.holder.is_some() && quiet >= HEARTBEAT_PERIOD => {
                    link.send_heartbeat(effects, Awaited::Heartbeat, now)
                }
                _ => {}
            }
        }
        for (id, loss) in losses {
            self.lose(engine, effects, id, loss);
        }
        self.sample_positions(engine, effects);
        let mut waiting = BTreeSet::new();
        for client in self.clients.values_mut().flatten().filter(|client| !client.queue.entries.is_empty()) {
            client.queue.give_up_parts(|gather, _| gather.deadline.is_some_and(|deadline| deadline <= now));
            // The replies before a slow one do not wait any longer for the rest of their batch. An empty push
            // ends the batch without adding to the output.
            if !client.queue.staged.is_empty() {
                client.pushes.push(Kind::Ready(Bytes::new()));
            }
            waiting.insert(client.id);
        }
        self.deliver_to(engine, effects, waiting);
    }
}

impl ShardLink {
    /// How long the server may be silent now, or `None` for no limit. `is_former` says that it is no longer a
    /// primary.
    fn timeout(&self, engine: &Engine, is_former: bool) -> Option<Nanos> {
        match self.awaited.front()? {
            Awaited::Call(_) => Some(calls::timeout(engine)),
            _ if self.is_for_replica_reads => Some(OPTIONAL_WAIT),
            _ if self.server == Some(THIS_SERVER) => None,
            // This also limits blocking requests, which would otherwise stay at a dead primary for ever.
            _ if is_former => Some(SUCCESSION_GRACE),
            // A slow server that still counts as healthy would otherwise never get a link, and a stored part that has to ask
            // it for a decision would block its keys for ever.
            _ if self.peer.holds_requests() && self.is_for_rounds && self.peer.is_open() => {
                Some(LOGIN_TIMEOUT.max(listener_timeout(engine)))
            }
            _ if self.peer.holds_requests() => Some(LOGIN_TIMEOUT),
            Awaited::Part { may_block: true, .. } => None,
            Awaited::Heartbeat if self.is_listening => Some(listener_timeout(engine)),
            Awaited::Part { .. }
            | Awaited::Heartbeat
            | Awaited::Handover(_)
            | Awaited::Release(_)
            | Awaited::Round { .. }
            | Awaited::Probe(_)
            | Awaited::Answers
            | Awaited::Position(_) => Some(Nanos::from_millis(engine.config.proxy_timeout_ms)),
        }
    }
}

/// How long a server may leave the heartbeat of a listener's link unanswered. This node gives up its other links to a primary after
/// that time, too. With `proxy-timeout` alone:
///
/// 1. A firewall drops the packets of the existing connections to a primary, and lets new ones pass.
/// 2. The other links are replaced, and all requests are served again.
/// 3. A subscriber misses that primary's messages for half a minute, and nothing tells it.
fn listener_timeout(engine: &Engine) -> Nanos {
    let config = &engine.config;
    let silence = match config.has_cluster_bus() {
        true => Nanos::from_millis(config.cluster_node_timeout_ms),
        false => Nanos::from_secs(config.repl_timeout_seconds),
    };
    silence.min(Nanos::from_millis(config.proxy_timeout_ms))
}

/// The error for a request whose link the other server has rejected with `error`.
fn rejection(link: &ShardLink, error: &str) -> String {
    let advice = match error.starts_with("ERR unknown command") {
        true => "it is not Squall, so connect to it directly",
        false => login_advice(error).unwrap_or(error),
    };
    format!("ERR The proxy cannot use {}: {advice}", link.peer.to)
}

impl ProxyClient {
    /// Decides what becomes of a part whose link has ended before the reply came.
    fn lose_part(&mut self, engine: &mut Engine, link: &ShardLink, ticket: Ticket, loss: &Loss) {
        if self.leave_to_primary(ticket) {
            return;
        }
        let is_optional = self
            .queue
            .entry_mut(ticket.entry)
            .is_some_and(|entry| matches!(&entry.kind, Kind::Gather(gather) if gather.deadline.is_some()));
        let Some(part) = self.queue.part_mut(ticket) else { return };
        // The part cannot have run if the link had not logged in yet, or if the server was refusing all its
        // requests.
        let has_left = !link.peer.holds_requests() && !link.is_refusing;
        let target = part.target;
        // A request that may block has not failed while it was waiting.
        let began = if part.lane == Lane::Blocking { engine.data.now.mono } else { link.last_active };
        part.may_have_run |= has_left;
        // A write of unknown outcome closes the client's connection, as the loss of a standalone server
        // would:
        // 1. A runs an INCR, and the link breaks before the reply arrives.
        // 2. The proxy sends the INCR again, and it counts twice.
        self.must_close |= has_left && part.repeat != Repeat::Always;
        let state = match loss {
            // The part stays unanswered, so that the client gets neither a reply to it nor any later one.
            _ if self.must_close => State::Unsent,
            Loss::Rejected(error) if !is_optional => {
                State::Answered(format!("-{}\r\n", rejection(link, error)).into())
            }
            _ if matches!(target, Target::Server(_)) => State::Missing,
            _ if self.note_failure_since(engine, began) => timed_out(engine),
            _ => State::Unsent,
        };
        self.retry(engine, ticket, state);
    }

    /// Handles the loss of the state that the client had on one of its own links. A listener may have missed
    /// messages, a cache may have missed invalidations, and watched keys may have changed.
    fn lose_own_link(&mut self, link: &ShardLink) {
        self.own_links.retain(|_, id| *id != link.peer.id);
        self.must_close |= link.is_listening;
        if link.is_tracking {
            self.push(Kind::Invalidation(None));
        }
        if let Some(watch) = self.watch.as_mut().filter(|watch| watch.needs(link.peer.id)) {
            watch.is_lost = true;
            // An EXEC must not run on a new link, which watches nothing. One that may have run on this link gets no reply, since
            // nil would tell the client that it has not.
            self.queue.give_up_parts(|_, part| {
                part.state.unsent() > 0
                    && !part.may_have_run
                    && Some(part.target) == link.server.map(Target::Server)
            });
        }
    }
}
