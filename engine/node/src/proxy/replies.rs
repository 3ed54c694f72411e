//! What comes back over links: replies, refusals and pushes. They go to their clients in order.

use bytes::{Buf, Bytes, BytesMut};
use squall_commands::proxy::forwarded::{
    ASK, BEHIND, BLOCKED_PUSH, ENDING, LACKING, PAUSED, PRIMARY, UNBLOCKED,
};
use squall_commands::release::confirm_release;
use squall_commands::{BlockedOn, Client, Engine, TOO_MANY_CLIENTS};
use squall_resp::{OUTPUT_COPY_BYTES_MAX, Value, decode};

use super::failures::Loss;
use super::links::{Awaited, Ticket};
use super::queue::{Entry, Finish, Gather, GatherRound, Kind, Part, ProxyClient, Repeat, State, Target};
use super::sending::timed_out;
use super::{Proxy, attempts, frames, merge, waits};
use crate::effect::{Effect, Effects, LinkId};
use crate::peers::PeerError;
use crate::probes::Probe;

impl Proxy {
    /// Handles all complete frames that have arrived on a link, and leaves the rest in `input`.
    pub fn link_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) {
        if self.followed_version != self.routes.version {
            // Earlier changes of the routes are applied first. Otherwise a subscription that one of these
            // replies confirms would seem older than the change, and its client would be disconnected.
            self.follow_routes(engine, effects);
        }
        let Some(link) = self.links.get_mut(id) else { return input.clear() };
        link.last_active = engine.data.now.mono;
        if link.peer.holds_requests() {
            match link.peer.log_in(input) {
                Ok(_) if link.peer.holds_requests() => return,
                Ok(_) => {
                    link.send_held(effects, |client| !self.clients.contains_key(&client));
                    self.links.note_login(id);
                    self.ask(effects, id, engine.data.now.mono);
                }
                // Two refusals pass by themselves, so the requests are tried again. Links count as clients until they have
                // logged in, and a burst of them fills the server for a moment. And while the cluster's password changes, a
                // node refuses this one until they have agreed on a pass.
                Err(PeerError::Login(error))
                    if error == TOO_MANY_CLIENTS && link.server.is_some()
                        || !engine.config.passes.accepted.is_empty() =>
                {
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
        // The client of the last reply stays taken out, because a link often has several replies in a row for
        // one client.
        let mut current: Option<Box<ProxyClient>> = None;
        while !input.is_empty() {
            let Some(link) = self.links.get_mut(id) else {
                input.clear();
                break;
            };
            let (len, awaited) = match link.framer.next_len(input) {
                Ok(None) => break,
                // A push answers no request. Any other frame answers the oldest one.
                Ok(Some(len)) if input[0] == b'>' => {
                    link.has_blocked |= input.starts_with(BLOCKED_PUSH);
                    (len, None)
                }
                Ok(Some(len)) if !link.awaited.is_empty() => (len, link.awaited.pop_front()),
                // A server that has refused a request in advance refuses it again when it arrives.
                Ok(Some(_)) if link.is_ending => {
                    input.clear();
                    break;
                }
                unasked => {
                    let loss = match unasked {
                        Ok(Some(len)) if frames::content(&input[..len]) == Some(ENDING.as_bytes()) => {
                            Loss::Broken("it is shutting down".to_owned())
                        }
                        _ => speaks_another_protocol(),
                    };
                    input.clear();
                    if let Some(client) = current.take() {
                        self.deliver(engine, effects, client);
                    }
                    return self.lose(engine, effects, id, loss);
                }
            };
            // A blob error is a refusal, since no command can produce one.
            if input[0] == b'!' {
                let reason = frames::content(&input[..len]);
                link.is_refusing |= reason != Some(LACKING.as_bytes());
                link.is_ending |= reason == Some(ENDING.as_bytes());
            } else if link.is_for_replica_reads {
                effects.probe(Probe::ReadAtReplica);
            }
            link.awaits_position &= !matches!(awaited, Some(Awaited::Position(_)));
            let failing_replica = link.server.filter(|_| link.is_for_replica_reads && link.is_refusing);
            // The server may have dropped scripts that this link has sent, so they have to be sent again.
            if input.starts_with(b"-NOSCRIPT") {
                link.scripts.clear();
            }
            let notice = if awaited.is_none() { attempts::notice_in(&input[..len]) } else { None };
            let owner = match (awaited, &notice) {
                (Some(Awaited::Part { ticket, .. }), _) => Some(ticket.client),
                (Some(Awaited::Round { client, .. } | Awaited::Probe(client)), _) => Some(client),
                (_, Some((attempt, _))) => self.attempts.get(&attempt.number).copied(),
                _ => link.holder,
            };
            if let Some(replica) = failing_replica {
                self.links.rest_replica(replica, engine.data.now.mono);
            }
            if current.as_ref().map(|client| client.id) != owner {
                if let Some(client) = current.take() {
                    self.deliver(engine, effects, client);
                }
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
                (Some(Awaited::Position(question)), _) => self.positions.take_answer(question, &input[..len]),
                (Some(Awaited::Round { attempt, part, .. }), Some(client)) => {
                    self.take_round_reply(engine, effects, client, (attempt, part), &input[..len])
                }
                (Some(Awaited::Probe(_)), Some(client)) => self.take_probe(engine, effects, client, id, None),
                (Some(Awaited::Answers), _) => {
                    attempts::take_answers(engine, &input[..len]);
                    self.ask(effects, id, engine.data.now.mono);
                }
                (None, Some(client)) if let Some(notice) = notice.clone() => {
                    self.take_notice(engine, effects, client, id, notice)
                }
                (None, Some(client)) => self.order_push(engine, effects, client, id, &input[..len]),
                _ => {}
            }
            input.advance(len);
        }
        if let Some(client) = current {
            self.deliver(engine, effects, client);
        }
        // The link to a server that shuts down is closed while its requests are known not to have run:
        // 1. The link resumes, and carries a write.
        // 2. The server exits before it has refused that write.
        // 3. The outcome is unknown, so a planned shutdown has cost the client its connection.
        if let Some(server) = self.links.get(id).filter(|link| link.is_ending).and_then(|link| link.server) {
            self.links.note_unreachable(server, engine.data.now.mono);
            self.lose(engine, effects, id, Loss::Retired);
        }
    }

    /// Takes the first `len` bytes of `input` as the answer to the part that `ticket` names.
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
        let reply = if len > OUTPUT_COPY_BYTES_MAX {
            input.split_to(len).freeze()
        } else {
            let reply = client.queue.copy(&input[..len]);
            input.advance(len);
            reply
        };
        let Some(entry) = client.queue.entry_mut(ticket.entry) else { return };
        // The part may have been given up at its gather's deadline.
        if !matches!(entry.kind.parts()[ticket.part].state, State::InFlight) {
            return;
        }
        if waits::tells_of_trouble(&reply) && !entry.kind.parts()[ticket.part].runs_script {
            self.waits.note(engine.data.now.mono);
        }
        if reply[0] == b'!' {
            return self.take_refusal(engine, client, ticket, frames::content(&reply).unwrap_or_default());
        }
        if let (Kind::Gather(gather), Some(state), false) =
            (&entry.kind, self.links.get_mut(link), frames::is_error(&reply))
        {
            match gather.finish {
                Finish::Listen(_) | Finish::Subscribe => state.is_listening = true,
                Finish::Watch if let Target::Slot(slot) = gather.parts[ticket.part].target => {
                    state.is_watching = true;
                    let watch = client.watch.get_or_insert_default();
                    // EXEC checks a slot on one link, and would miss changes of keys that an earlier WATCH has named
                    // on another. So it has to fail in that case.
                    watch.is_lost |= *watch.links.entry(slot).or_insert(link) != link;
                }
                _ => {}
            }
        }
        // A reply to a part of a gather does not end an outage. If A answers in every round and B never does,
        // the request would otherwise never time out.
        if !matches!(&client.queue.entry_mut(ticket.entry), Some(Entry { kind: Kind::Gather(_), .. })) {
            client.failures = 0;
            client.failing = None;
        }
        client.queue.set_state(ticket.entry, ticket.part, State::Answered(reply));
    }

    /// Decides what becomes of a refused part. A refusal is a reason, which a host and a port may follow.
    fn take_refusal(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        ticket: Ticket,
        refusal: &[u8],
    ) {
        if client.leave_to_primary(ticket) {
            return;
        }
        let refusal = String::from_utf8_lossy(refusal);
        let mut words = refusal.split(' ');
        let reason = words.next().unwrap_or_default();
        let address = words.next().zip(words.next().and_then(|port| port.parse().ok()));
        let address = address.map(|(host, port)| (host.to_owned(), port));
        let Some(part) = client.queue.part_mut(ticket) else { return };
        let is_for_one_server = matches!(part.target, Target::Server(_));
        // An XREAD from `$` that has been waiting cannot begin anew without missing entries.
        client.must_close |= reason == UNBLOCKED && part.repeat == Repeat::IfNotBegun;
        client.is_paused |= reason == PAUSED;
        let state = match (reason, address) {
            // The part was refused only because of an earlier one, so it counts as no failed attempt.
            (BEHIND, _) => State::Unsent,
            (PAUSED, _) if client.note_failure(engine) => timed_out(engine),
            (PAUSED, _) => State::Unsent,
            _ if is_for_one_server => State::Missing,
            (ASK, Some(address)) => State::Asked(self.routes.id_of(&address)),
            (reason, address) => {
                self.routes.follow_chain(address.filter(|_| reason == PRIMARY));
                if client.note_failure(engine) { timed_out(engine) } else { State::Unsent }
            }
        };
        client.retry(engine, ticket, state);
    }

    /// Passes on the replies that are due, lets the client go on if it can, and puts it back.
    pub(super) fn deliver(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut client: Box<ProxyClient>,
    ) {
        let id = client.id;
        let Some(mut connection) = engine.clients.take(id) else { return self.put_back(client) };
        let was_blocked = connection.session.blocked == Some(BlockedOn::Proxy);
        let sent = connection.output.len();
        let invalidations = self.take_done(engine, &mut client, &mut connection);
        let is_cancelled =
            connection.has_input_ended && self.has_to_wait(engine, &client, &connection.session);
        client.must_close |= is_cancelled;
        if client.queue.entries.is_empty() || client.must_close {
            client.queue.release(&mut connection.output);
        }
        let Client { session, output, .. } = &mut *connection;
        if client.queue.entries.is_empty() {
            client.awaits_drain = false;
            client.has_data_requests = false;
            client.note_writes_answered(self.positions.next_number);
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
        // INFO and CLIENT LIST show the client as blocked, as they do if it is paused at this server.
        if client.is_paused {
            client.is_paused = !client.queue.entries.is_empty();
            session.is_postponed = client.is_paused;
        }
        session.proxy_bytes = client.held_bytes();
        // The driver has to read ahead from a waiting client, or it would not notice the end of the input.
        let is_waiting = was_blocked && client.waits_to_send();
        let has_news = is_unblocked || is_waiting || output.len() > sent || client.queue.entries.is_empty();
        let closes = client.must_close;
        if closes {
            session.close_after_reply = true;
            let is_done = output.is_empty() && session.io_thread == 0;
            effects.push(if is_done { Effect::CloseClient(id) } else { Effect::WakeClient(id) });
        }
        engine.clients.put_back(connection);
        self.put_back(client);
        if closes {
            engine.stats.proxy.closed += u64::from(!is_cancelled);
            return self.forget(effects, id);
        }
        if has_news {
            engine.clients.flushed_later(id);
        }
        for keys in &invalidations {
            engine.deliver_invalidation(id, keys.as_deref());
        }
    }

    /// Writes the replies at the head of the queue. Returns the invalidations that follow them.
    #[inline]
    fn take_done(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        connection: &mut Client,
    ) -> Vec<Option<Vec<Bytes>>> {
        let mut invalidations = Vec::new();
        let mut pushes = std::mem::take(&mut client.pushes).into_iter();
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
                Kind::Crossing { .. } => self.end_crossing(engine, client, &mut connection.session),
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

    /// Returns `Ok` with a gather whose reply can be made, or `Err` with one that needs another round.
    fn next_round(
        &self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        mut gather: Box<Gather>,
    ) -> Result<Box<Gather>, Box<Gather>> {
        let is_whole = gather.parts.iter().all(|part| part.state.reply().is_some());
        // If the round covers the slots, each primary has checked its share. Any other round has to be as new
        // as the set of primaries, or a subscription would be missing at a primary that has appeared
        // meanwhile.
        let is_current =
            |round: &GatherRound| round.covers_slots || round.version >= Some(self.routes.primaries_since);
        let Some(round) = gather.round.as_mut().filter(|round| !is_whole || !is_current(round)) else {
            client.failures = 0;
            client.failing = client.failing.filter(|_| gather.has_error());
            return Ok(gather);
        };
        round.version = None;
        let is_write = round.covers_slots && round.template.repeat != Repeat::Always;
        round.executed =
            gather.parts.drain(..).filter(|part| is_write && part.state.reply().is_some()).collect();
        if client.note_failure(engine) {
            gather.give_up(timed_out(engine));
            return Ok(gather);
        }
        engine.stats.proxy.retried += 1;
        Err(gather)
    }
}

impl ProxyClient {
    /// Sets the state of a part that was refused or lost. If it is to be sent again, later requests wait for
    /// its reply, so that they cannot overtake it.
    pub fn retry(&mut self, engine: &mut Engine, ticket: Ticket, state: State) {
        engine.stats.proxy.retried += state.unsent() as u64;
        self.awaits_drain |= state.unsent() > 0;
        self.queue.set_state(ticket.entry, ticket.part, state);
    }
}

fn speaks_another_protocol() -> Loss {
    Loss::Rejected("ERR it speaks another protocol".to_owned())
}
