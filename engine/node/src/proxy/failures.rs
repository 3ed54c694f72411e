//! Lost links, silent servers, and changes of the routes: what they mean for the requests and the state of clients.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_commands::release::confirm_release;
use squall_commands::{ClientId, Engine, LogLevel};
use squall_resp::Value;

use super::links::{Awaited, IDLE_MAX, ShardLink, Ticket};
use super::queue::{Kind, Lane, ProxyClient, Repeat, State, Target};
use super::routes::THIS_SERVER;
use super::sending::timed_out;
use super::{Proxy, calls};
use crate::effect::{Effects, LinkId};
use crate::peers::{login_advice, tls_failure};

/// How long a server may take to accept a link. Nothing has been sent before that, so the requests can go elsewhere.
const LOGIN_TIMEOUT: Nanos = Nanos::from_secs(2);
/// How long a former primary may take to answer or refuse what it still has.
const SUCCESSION_GRACE: Nanos = Nanos::from_millis(500);
/// Of links on which a client has state and nothing else happens.
const HEARTBEAT_PERIOD: Nanos = Nanos::from_secs(1);

/// Why a link has ended.
pub(super) enum Loss {
    /// The server has answered with this error, and would not take a new link either.
    Rejected(String),
    Broken(String),
    /// Nobody has used it for a while, or its server is no primary any more, or shuts down.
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

    pub(super) fn lose(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId, loss: Loss) {
        let Some(link) = self.links.close(effects, id) else { return };
        if let (Some(server), Loss::Rejected(reason) | Loss::Broken(reason)) = (link.server, &loss) {
            effects
                .log(LogLevel::Verbose, format!("The proxy's link to {} has ended: {reason}", link.peer.to));
            if link.peer.holds_requests() {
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
                (Awaited::Release(number), _) => confirm_release(engine, number),
                (Awaited::Part { ticket, .. }, _) => {
                    affected.insert(ticket.client);
                    self.client_mut(ticket.client)
                        .into_iter()
                        .for_each(|client| client.lose_part(engine, &link, ticket, &loss));
                }
                _ => {}
            }
        }
        link.holder
            .and_then(|holder| self.client_mut(holder))
            .into_iter()
            .for_each(|client| client.lose_own_link(&link));
        self.deliver_to(engine, effects, affected);
    }

    pub(super) fn deliver_to(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        clients: BTreeSet<ClientId>,
    ) {
        for id in clients {
            self.take(id).into_iter().for_each(|client| self.deliver(engine, effects, client));
        }
    }

    /// Adapts links and clients to the routes, if those have changed.
    pub(super) fn follow_routes(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.routes.refresh(engine);
        let followed = std::mem::replace(&mut self.followed_version, self.routes.version);
        if followed == self.routes.version {
            return;
        }
        let (mut deaf, mut stale) = (BTreeSet::new(), BTreeSet::new());
        for link in self.links.iter_mut() {
            let is_primary = link.server.is_some_and(|server| self.routes.primaries.contains_key(&server));
            if link.was_primary && !is_primary {
                // The grace begins.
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

    /// To be called periodically.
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
            match link.timeout(engine, is_former) {
                Some(timeout) if quiet >= timeout => {
                    losses.push((link.peer.id, Loss::Broken("no reply in time".to_owned())))
                }
                _ if !link.awaited.is_empty() => {}
                _ if is_former || link.holder.is_none() && quiet >= IDLE_MAX => {
                    losses.push((link.peer.id, Loss::Retired))
                }
                _ if link.holder.is_some()
                    && quiet >= HEARTBEAT_PERIOD
                    && !engine.config.has_fixed_slots() =>
                {
                    link.send_heartbeat(effects, Awaited::Heartbeat, now)
                }
                _ => {}
            }
        }
        losses.into_iter().for_each(|(id, loss)| self.lose(engine, effects, id, loss));
        let mut waiting = BTreeSet::new();
        for client in self.clients.values_mut().flatten().filter(|client| !client.queue.entries.is_empty()) {
            client.queue.give_up_parts(|gather, _| gather.deadline.is_some_and(|deadline| deadline <= now));
            // The replies before a slow one do not wait any longer for the rest of their batch.
            if !client.queue.staged.is_empty() {
                client.pushes.push(Kind::Ready(Bytes::new()));
            }
            waiting.insert(client.id);
        }
        self.deliver_to(engine, effects, waiting);
    }
}

impl ShardLink {
    /// How long the server may be silent now. `is_former`: it is no primary any more.
    fn timeout(&self, engine: &Engine, is_former: bool) -> Option<Nanos> {
        match self.awaited.front()? {
            // A shard of this server can be slow, but cannot be lost.
            _ if engine.config.has_fixed_slots() => None,
            Awaited::Call(_) => Some(calls::timeout(engine)),
            _ if self.server == Some(THIS_SERVER) => None,
            _ if is_former => Some(SUCCESSION_GRACE),
            _ if self.peer.holds_requests() => Some(LOGIN_TIMEOUT),
            Awaited::Part { may_block: true, .. } => None,
            Awaited::Part { .. } | Awaited::Heartbeat | Awaited::Handover(_) | Awaited::Release(_) => {
                Some(Nanos::from_millis(engine.config.proxy_timeout_ms))
            }
        }
    }
}

impl ProxyClient {
    fn lose_part(&mut self, engine: &mut Engine, link: &ShardLink, ticket: Ticket, loss: &Loss) {
        let is_optional = self
            .queue
            .entry_mut(ticket.entry)
            .is_some_and(|entry| matches!(&entry.kind, Kind::Gather(gather) if gather.deadline.is_some()));
        let Some(part) = self.queue.part_mut(ticket) else { return };
        // A link that refuses runs none of the requests that it has.
        let (has_left, target) = (!link.peer.holds_requests() && !link.is_refusing, part.target);
        // A request that may block has not failed while it was waiting.
        let began = if part.lane == Lane::Blocking { engine.data.now.mono } else { link.last_active };
        part.may_have_run |= has_left;
        self.must_close |= has_left && part.repeat != Repeat::Always;
        let state = match loss {
            _ if self.must_close => State::Unsent,
            Loss::Rejected(error) if !is_optional => {
                let advice = login_advice(error).unwrap_or(error);
                State::Answered(format!("-ERR The proxy cannot use {}: {advice}\r\n", link.peer.to).into())
            }
            _ if matches!(target, Target::Server(_)) => State::Missing,
            _ if self.note_failure_since(engine, began) => timed_out(engine),
            _ => State::Unsent,
        };
        self.retry(engine, ticket, state);
    }

    fn lose_own_link(&mut self, link: &ShardLink) {
        self.own_links.retain(|_, id| *id != link.peer.id);
        self.must_close |= link.is_listening;
        if link.is_tracking {
            self.push(Kind::Invalidation(None));
        }
        if let Some(watch) = self.watch.as_mut().filter(|watch| watch.link == Some(link.peer.id)) {
            watch.link = None;
            // An EXEC must not run on a new link, which watches nothing.
            self.queue.give_up_parts(|_, part| {
                part.state.unsent() > 0 && Some(part.target) == link.server.map(Target::Server)
            });
        }
    }
}
