//! What comes back over links: replies, refusals and pushes. They go to their clients in order.

use bytes::{Buf, Bytes, BytesMut};
use squall_commands::proxy::forwarded::{ASK, BEHIND, ENDING, PRIMARY, UNBLOCKED};
use squall_commands::release::confirm_release;
use squall_commands::{BlockedOn, Client, Engine};
use squall_resp::{OUTPUT_COPY_BYTES_MAX, Value, decode};

use super::failures::Loss;
use super::links::{Awaited, Ticket};
use super::queue::{Entry, Finish, Gather, Kind, Part, ProxyClient, Repeat, Round, State, Target, Watch};
use super::sending::timed_out;
use super::{Proxy, frames, merge};
use crate::admission::TOO_MANY;
use crate::effect::{Effect, Effects, LinkId};
use crate::peers::PeerError;

impl Proxy {
    pub fn link_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) {
        if self.followed_version != self.routes.version {
            // The change does not concern state that these replies bring about.
            self.follow_routes(engine, effects);
        }
        let Some(link) = self.links.get_mut(id) else { return input.clear() };
        link.last_active = engine.data.now.mono;
        if link.peer.holds_requests() {
            match link.peer.log_in(input) {
                Ok(_) if link.peer.holds_requests() => return,
                Ok(_) => {
                    link.peer.send_held(effects);
                    self.links.note_login(id);
                }
                // Links count as clients until they have logged in, so a burst of them fills the server for a moment.
                Err(PeerError::Login(error)) if error == TOO_MANY && link.server.is_some() => {
                    input.clear();
                    return self.lose(engine, effects, id, Loss::Broken(error));
                }
                Err(PeerError::Login(error) | PeerError::Tls(error)) => {
                    input.clear();
                    return self.lose(engine, effects, id, Loss::Rejected(error));
                }
                Err(PeerError::Protocol) => return self.lose(engine, effects, id, speaks_another_protocol()),
            }
        }
        // The client of the last reply. A link often has several in a row for one.
        let mut current: Option<Box<ProxyClient>> = None;
        while !input.is_empty() {
            let Some(link) = self.links.get_mut(id) else {
                input.clear();
                break;
            };
            let (len, awaited) = match link.framer.next_len(input) {
                Ok(None) => break,
                Ok(Some(len)) if input[0] == b'>' => (len, None),
                Ok(Some(len)) if !link.awaited.is_empty() => (len, link.awaited.pop_front()),
                _ => {
                    input.clear();
                    current.take().into_iter().for_each(|client| self.deliver(engine, effects, client));
                    return self.lose(engine, effects, id, speaks_another_protocol());
                }
            };
            if input[0] == b'!' {
                link.is_refusing = true;
                link.is_ending |= frames::content(&input[..len]) == Some(ENDING.as_bytes());
            }
            if input.starts_with(b"-NOSCRIPT") {
                link.scripts.clear();
            }
            let owner = if let Some(Awaited::Part { ticket, .. }) = awaited {
                Some(ticket.client)
            } else {
                link.holder
            };
            if current.as_ref().map(|client| client.id) != owner {
                current.take().into_iter().for_each(|client| self.deliver(engine, effects, client));
                current = owner.and_then(|owner| self.take(owner));
            }
            match (awaited, &mut current) {
                (Some(Awaited::Call(call)), _) => {
                    let value = decode(&input[..len]).ok().flatten().map(|(value, _)| value);
                    engine
                        .tasks
                        .answer(call, value.unwrap_or(Value::Error("ERR its reply is malformed".to_owned())));
                    self.links.give_back(effects, id);
                }
                (Some(Awaited::Part { ticket, .. }), Some(client)) => {
                    self.take_reply(engine, client, id, ticket, input, len);
                    continue;
                }
                (Some(Awaited::Handover(slot)), Some(client)) => client.advance_handover(engine, id, slot),
                (Some(Awaited::Release(number)), _) => confirm_release(engine, number),
                (None, Some(client)) => self.order_push(engine, effects, client, id, &input[..len]),
                _ => {}
            }
            input.advance(len);
        }
        current.into_iter().for_each(|client| self.deliver(engine, effects, client));
        if let Some(server) = self.links.get(id).filter(|link| link.is_ending).and_then(|link| link.server) {
            self.links.note_unreachable(server, engine.data.now.mono);
            self.lose(engine, effects, id, Loss::Retired);
        }
    }

    /// Takes the first `len` bytes of `input`.
    #[inline]
    fn take_reply(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        link: LinkId,
        ticket: Ticket,
        input: &mut BytesMut,
        len: usize,
    ) {
        let reply = match len > OUTPUT_COPY_BYTES_MAX {
            true => input.split_to(len).freeze(),
            false => {
                let reply = client.queue.copy(&input[..len]);
                input.advance(len);
                reply
            }
        };
        let Some(entry) = client.queue.entry_mut(ticket.entry) else { return };
        // Its deadline may have passed.
        if !matches!(entry.kind.parts()[ticket.part].state, State::InFlight) {
            return;
        }
        if reply[0] == b'!' {
            return self.take_refusal(engine, client, ticket, frames::content(&reply).unwrap_or_default());
        }
        if let (Kind::Gather(gather), Some(state), false) =
            (&entry.kind, self.links.get_mut(link), frames::is_error(&reply))
        {
            match gather.finish {
                Finish::Listen(_) | Finish::Subscribe => state.is_listening = true,
                Finish::Watch(slot) => {
                    state.is_watching = true;
                    let watch = client.watch.get_or_insert(Watch { slot, link: Some(link) });
                    watch.link = watch.link.filter(|earlier| *earlier == link);
                }
                _ => {}
            }
        }
        // A round may fail at one server again and again.
        if !matches!(&client.queue.entry_mut(ticket.entry), Some(Entry { kind: Kind::Gather(_), .. })) {
            (client.failures, client.failing) = (0, None);
        }
        client.queue.set_state(ticket.entry, ticket.part, State::Answered(reply));
    }

    fn take_refusal(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        ticket: Ticket,
        refusal: &[u8],
    ) {
        let refusal = String::from_utf8_lossy(refusal);
        let mut words = refusal.split(' ');
        let reason = words.next().unwrap_or_default();
        let address = words.next().zip(words.next().and_then(|port| port.parse().ok()));
        let address = address.map(|(host, port)| (host.to_owned(), port));
        let Some(part) = client.queue.part_mut(ticket) else { return };
        client.must_close |= reason == UNBLOCKED && part.repeat == Repeat::IfNotBegun;
        let state = match (reason, address) {
            _ if matches!(part.target, Target::Server(_)) => State::Missing,
            (BEHIND, _) => State::Unsent,
            (ASK, Some(address)) => State::Asked(self.routes.id_of(&address)),
            (reason, address) => {
                self.routes.follow_chain(address.filter(|_| reason == PRIMARY));
                if client.note_failure(engine) { timed_out(engine) } else { State::Unsent }
            }
        };
        client.retry(engine, ticket, state);
    }

    /// Passes on the replies that are due, and lets the client go on if it can.
    pub(super) fn deliver(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut client: Box<ProxyClient>,
    ) {
        let id = client.id;
        let Some(mut connection) = engine.clients.take(id) else { return self.put_back(client) };
        let (was_blocked, sent) =
            (connection.session.blocked == Some(BlockedOn::Proxy), connection.output.len());
        let invalidations = self.take_done(engine, &mut client, &mut connection);
        if client.queue.entries.is_empty() || client.must_close {
            client.queue.release(&mut connection.output);
        }
        let Client { session, output, .. } = &mut *connection;
        if client.queue.entries.is_empty() {
            (client.awaits_drain, client.has_data_requests) = (false, false);
            client.queue.adapt_window();
            self.release_links(engine, effects, &mut client, session);
        }
        if client.queue.in_flight == 0 {
            client.uses_loopback = false;
            if client.queue.unsent > 0 && client.retry_at.is_none() {
                self.schedule_retry(engine, &mut client);
            }
        }
        let is_unblocked = was_blocked && (!client.is_blocked() || client.must_close);
        if is_unblocked {
            session.blocked = None;
        }
        session.proxy_bytes = client.held_bytes();
        let (has_news, closes) =
            (is_unblocked || output.len() > sent || client.queue.entries.is_empty(), client.must_close);
        if closes {
            session.close_after_reply = true;
            let is_done = output.is_empty() && session.io_thread == 0;
            effects.push(if is_done { Effect::CloseClient(id) } else { Effect::WakeClient(id) });
        }
        engine.clients.put_back(connection);
        self.put_back(client);
        if closes {
            engine.stats.proxy.closed += 1;
            return self.forget(effects, id);
        }
        if has_news {
            engine.clients.flushed_later(id);
        }
        invalidations.iter().for_each(|keys| engine.deliver_invalidation(id, keys.as_deref()));
    }

    /// Writes the replies at the head of the queue. Returns the invalidations that follow them.
    #[inline]
    fn take_done(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        connection: &mut Client,
    ) -> Vec<Option<Vec<Bytes>>> {
        let (mut invalidations, mut pushes) = (Vec::new(), std::mem::take(&mut client.pushes).into_iter());
        let as_entry = |kind| Entry { kind, ends_batch: true, wants_reply: true, addressee: None };
        while let Some(entry) = pushes.next().map(as_entry).or_else(|| client.queue.pop_done()) {
            let start = client.queue.staged.len();
            match entry.kind {
                Kind::One(part) if let Some(to) = entry.addressee => client.stage_for_memcached(to, &[part]),
                Kind::Ready(reply) | Kind::One(Part { state: State::Answered(reply), .. }) => {
                    client.queue.staged.push_bytes(reply)
                }
                Kind::One(_) => unreachable!("only parts of a gather go to one particular server"),
                Kind::Invalidation(keys) => invalidations.push(keys),
                Kind::Gather(gather) => match self.next_round(engine, client, gather) {
                    Ok(gather) if let Some(to) = entry.addressee => {
                        client.stage_for_memcached(to, &gather.parts)
                    }
                    Ok(gather) => merge::finish(engine, client, &connection.session, *gather),
                    Err(again) => client.queue.push_front(Entry { kind: Kind::Gather(again), ..entry }),
                },
            }
            if !entry.wants_reply {
                client.queue.staged.truncate(start);
            }
            if entry.ends_batch {
                client.queue.release(&mut connection.output);
            }
            if client.is_out_of_step {
                break;
            }
        }
        invalidations
    }

    /// The error is the same request, which has to go to all primaries again.
    fn next_round(
        &self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        mut gather: Box<Gather>,
    ) -> Result<Box<Gather>, Box<Gather>> {
        let is_whole = gather.parts.iter().all(|part| part.state.reply().is_some());
        let is_current =
            |round: &Round| round.covers_slots || round.version >= Some(self.routes.primaries_since);
        let Some(round) = gather.round.as_mut().filter(|round| !is_whole || !is_current(round)) else {
            (client.failures, client.failing) = (0, client.failing.filter(|_| gather.has_error()));
            return Ok(gather);
        };
        round.version = None;
        gather.parts.clear();
        if client.note_failure(engine) {
            gather.give_up(timed_out(engine));
            return Ok(gather);
        }
        engine.stats.proxy.retried += 1;
        Err(gather)
    }
}

impl ProxyClient {
    /// A part has not been answered. Later requests wait until it has.
    pub fn retry(&mut self, engine: &mut Engine, ticket: Ticket, state: State) {
        engine.stats.proxy.retried += state.unsent() as u64;
        self.awaits_drain |= state.unsent() > 0;
        self.queue.set_state(ticket.entry, ticket.part, state);
    }
}

fn speaks_another_protocol() -> Loss {
    Loss::Rejected("ERR it speaks another protocol".to_owned())
}
