//! Carries the messages of one attempt across shards over links, and their replies back. It also carries the questions that
//! this server's own shard has for others.
//!
//! These messages have a link of their own to each server. On the shared link, a request that waits for a held key would
//! block the message that frees it. A client that watches or tracks keys uses its own links, which have that state.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::cross_shard::protocol::{
    Attempt, AttemptId, Offer, Question, Refusal, Reply, Round, Verb,
};
use squall_commands::cross_shard::wire::{self, CAPABILITY, Message, ROUND, Terms};
use squall_store::Slot;

use super::crossings::Crossing;
use super::links::{Awaited, ShardLink};
use super::plans::{Plan, Shape};
use super::queue::{Lane, ProxyClient};
use super::routes::ServerId;
use super::sending::{put, put_context, put_number};
use super::{Proxy, frames};
use crate::effect::{Effects, LinkId};

/// An attempt, with the commands and the link of each of its parts.
pub(super) struct Running {
    pub id: AttemptId,
    pub attempt: Attempt,
    pub began: Mono,
    /// The round that the attempt was in after the last step.
    pub round: Round,
    age: u64,
    shares: Vec<Share>,
    /// For each piece of the plan, the index of its share.
    share_of_piece: Vec<usize>,
}

/// What one shard gets of a plan.
struct Share {
    server: ServerId,
    /// The version of the routes that has named this server.
    routes_version: u64,
    link: Option<LinkId>,
    slot: Slot,
    writes: bool,
    checks_watch: bool,
    encoded: BytesMut,
    /// The database that is selected at the end of `encoded`.
    db: usize,
    /// For each of its commands, the index of the client's command.
    origins: Vec<usize>,
    results: Bytes,
}

/// Why no attempt can begin now.
pub(super) enum Obstacle {
    /// A link is logging in.
    Login,
    Refused(Refusal),
}

impl Running {
    /// A conflict names a command of one part, and has to name one of the client's.
    pub fn in_terms_of_request(&self, part: usize, refusal: Refusal) -> Refusal {
        match refusal {
            Refusal::Conflict(index) => {
                Refusal::Conflict(self.shares[part].origins.get(index).copied().unwrap_or(0))
            }
            other => other,
        }
    }

    /// The results of the plan's pieces, in their order.
    pub fn into_results(self, client: &mut ProxyClient) -> Vec<Bytes> {
        for share in self.shares.iter().filter(|share| share.writes) {
            client.note_write(share.server, share.routes_version);
        }
        let mut results: Vec<_> = self.shares.iter().map(|share| frames::elements(&share.results)).collect();
        let next_of = |share: &usize| {
            self.shares[*share]
                .results
                .slice_ref(results[*share].next().expect("`take_round_reply` has counted them"))
        };
        self.share_of_piece.iter().map(next_of).collect()
    }

    fn message(&self, plan: &Plan, part: usize, verb: Verb) -> Vec<u8> {
        let is_run = matches!(plan.shape, Shape::Run);
        let share = &self.shares[part];
        let offer = (verb == Verb::Hold).then(|| Offer {
            age: self.age,
            slot: share.slot.number(),
            duty: self.attempt.duty(part).clone(),
            is_alone: self.shares.len() == 1,
            may_wait: !is_run,
        });
        let terms = Terms {
            checks_watch: share.checks_watch,
            needs_absence: matches!(plan.shape, Shape::IfAbsent(_)),
            budget_shares: (!is_run).then_some(self.shares.len()),
        };
        wire::encode(&Message::Order { id: self.id, verb, offer, terms })
    }
}

impl ShardLink {
    /// Whether the server is known to take the protocol's messages. One of an earlier release would close the link.
    fn takes_rounds(&self) -> bool {
        self.peer.has_capability(CAPABILITY)
    }

    /// Whether the server has been silent for so long that its group may be replacing it.
    fn seems_down(&self, engine: &Engine) -> bool {
        self.silence(engine.data.now.mono) >= Nanos::from_millis(engine.config.group_timeout_ms)
    }
}

impl Proxy {
    /// Divides the plan among the present owners of its slots, and finds a link to each.
    pub(super) fn begin_attempt(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        crossing: &mut Crossing,
    ) -> Result<Running, Obstacle> {
        self.routes.refresh(engine);
        let (mut shares, share_of_piece) = self.divide(client, &crossing.plan).map_err(Obstacle::Refused)?;
        let now = engine.data.now.mono;
        let mut obstacle = None;
        for share in &mut shares {
            share.link = self.link_for_rounds(engine, effects, client, share);
            let link =
                share.link.and_then(|id| self.links.get_mut(id)).ok_or(Obstacle::Refused(Refusal::NotNow))?;
            // No attempt begins towards a silent server, since it would hold keys at the other shards in vain.
            let is_silent = link.seems_down(engine);
            if link.peer.holds_requests() || is_silent {
                if !crossing.probed.contains(&link.peer.id) {
                    crossing.probed.push(link.peer.id);
                    link.send_heartbeat(effects, Awaited::Probe(client.id), now);
                }
                obstacle = if is_silent {
                    Some(Obstacle::Refused(Refusal::NotNow))
                } else {
                    obstacle.or(Some(Obstacle::Login))
                };
            } else if !link.takes_rounds() {
                return Err(Obstacle::Refused(Refusal::Unsupported));
            }
        }
        if let Some(obstacle) = obstacle {
            return Err(obstacle);
        }
        self.last_attempt += 1;
        self.attempts.insert(self.last_attempt, client.id);
        let proxy = u64::from_str_radix(&engine.run_id[..16], 16).expect("a run id has hexadecimal digits");
        let attempt =
            Attempt::begin(&Vec::from_iter(shares.iter().map(|share| (share.slot.number(), share.writes))));
        let (id, round) = (AttemptId { proxy, number: self.last_attempt }, attempt.round());
        Ok(Running { id, attempt, began: now, round, age: crossing.age, shares, share_of_piece })
    }

    /// Whether all servers of an attempt are answering, so that only other requests can be in its way.
    pub(super) fn hears_from_all(&self, engine: &Engine, running: &Running) -> bool {
        let link_of = |share: &Share| share.link.and_then(|id| self.links.get(id));
        running.shares.iter().all(|share| link_of(share).is_some_and(|link| !link.seems_down(engine)))
    }

    fn divide(&self, client: &ProxyClient, plan: &Plan) -> Result<(Vec<Share>, Vec<usize>), Refusal> {
        let mut shares: Vec<Share> = Vec::new();
        let share_of = |shares: &mut Vec<Share>, slot: Slot| {
            let server = self.routes.owner(slot).ok_or(Refusal::NotNow)?;
            Ok(shares.iter().position(|share| share.server == server).unwrap_or_else(|| {
                shares.push(Share {
                    server,
                    routes_version: self.routes.version,
                    link: None,
                    slot,
                    writes: false,
                    checks_watch: false,
                    encoded: BytesMut::new(),
                    db: 0,
                    origins: Vec::new(),
                    results: Bytes::new(),
                });
                shares.len() - 1
            }))
        };
        // The first share that writes keeps the decision. Commands without keys run with it, and so run only once.
        let with_slot = plan.pieces.iter().filter(|piece| piece.slot.is_some());
        if let Some(home) = with_slot.min_by_key(|piece| !piece.writes).and_then(|piece| piece.slot) {
            share_of(&mut shares, home)?;
        }
        if let Some(watch) = client.watch.as_ref().filter(|_| matches!(plan.shape, Shape::Transaction(..))) {
            for (slot, link) in &watch.links {
                let share = share_of(&mut shares, *slot)?;
                // Another server or link would miss the changes since the WATCH.
                if watch.is_lost || client.own_links.get(&shares[share].server) != Some(link) {
                    return Err(Refusal::ConditionFailed);
                }
                shares[share].checks_watch = true;
            }
        }
        if shares.is_empty() {
            share_of(&mut shares, Slot::at(0))?;
        }
        let mut share_of_piece = Vec::with_capacity(plan.pieces.len());
        for piece in &plan.pieces {
            let index = piece.slot.map_or(Ok(0), |slot| share_of(&mut shares, slot))?;
            let share = &mut shares[index];
            if std::mem::replace(&mut share.db, piece.db) != piece.db {
                put_number(&mut share.encoded, b"SELECT", piece.db as i64);
            }
            share.encoded.put_slice(&plan.encoded[piece.place.clone()]);
            share.writes |= piece.writes;
            share.origins.push(piece.command);
            share_of_piece.push(index);
        }
        Ok((shares, share_of_piece))
    }

    fn link_for_rounds(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        share: &Share,
    ) -> Option<LinkId> {
        if !client.is_tracking && !share.checks_watch {
            return self.links.for_rounds(engine, effects, &self.routes, share.server);
        }
        let has_file = !self.lacks_file(engine, effects, client, share.server, Lane::Own);
        has_file.then(|| self.link_to(engine, effects, client, share.server, Lane::Own)).flatten()
    }

    /// Sends what the attempt has to say. While it lasts, its links get heartbeats, since a shard breaks the holds of a
    /// silent one.
    pub(super) fn send_messages(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        plan: &Plan,
        running: &mut Running,
    ) {
        let now = engine.data.now.mono;
        while let Some((part, verb)) = running.attempt.poll_send() {
            if verb == Verb::Finish {
                self.readdress(engine, effects, client, &mut running.shares[part]);
            }
            let message = running.message(plan, part, verb);
            let share = &mut running.shares[part];
            let Some(link) = share.link.and_then(|id| self.links.get_mut(id)) else {
                running.attempt.lose(part, false);
                continue;
            };
            link.spoke_at = now;
            if matches!(verb, Verb::Drop | Verb::Abandon) {
                link.peer.write(effects, |out| put(out, &[ROUND, &message]));
                continue;
            }
            let commands = std::mem::take(&mut share.encoded);
            link.peer.write(effects, |out| {
                put_context(out, &mut link.is_refusing, &mut link.context, client);
                out.put_slice(&plan.directives);
                put(out, &[ROUND, &message, &commands]);
            });
            link.expect(Awaited::Round { client: client.id, attempt: running.id.number, part }, now);
            link.note_tracking(client, self.routes.version);
        }
        for id in running.shares.iter().filter_map(|share| share.link) {
            let period = engine.data.cross_shard.tick_period();
            if let Some(link) = self.links.get_mut(id).filter(|link| now.since(link.spoke_at) >= period) {
                link.spoke_at = now;
                link.send_heartbeat(effects, Awaited::Heartbeat, now);
            }
        }
    }

    /// Finds the link to the present owner of a stored part, which survives a failover.
    fn readdress(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        share: &mut Share,
    ) {
        self.routes.refresh(engine);
        let owner = self.routes.owner(share.slot);
        if owner == Some(share.server) && share.link.is_some_and(|id| self.links.get(id).is_some()) {
            return;
        }
        share.link = None;
        let Some(server) = owner else { return };
        (share.server, share.routes_version, share.checks_watch) = (server, self.routes.version, false);
        let id = self.link_for_rounds(engine, effects, client, share);
        share.link = id.filter(|id| self.is_ready(effects, *id, engine.data.now.mono));
    }

    /// Whether a link can carry the protocol's messages now. One that is logging in gets a heartbeat, so that it times out.
    fn is_ready(&mut self, effects: &mut Effects, id: LinkId, now: Mono) -> bool {
        let Some(link) = self.links.get_mut(id) else { return false };
        if link.peer.holds_requests() && link.awaited.is_empty() {
            link.send_heartbeat(effects, Awaited::Heartbeat, now);
        }
        link.takes_rounds()
    }

    /// Takes the reply to a message. Anything else in its place says that the server is shutting down, and has not acted.
    pub(super) fn take_round_reply(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        (attempt, part): (u64, usize),
        frame: &[u8],
    ) {
        let Some(running) = client.running_attempt(attempt) else { return };
        let mut elements = frames::elements(frame);
        let reply = elements.next().and_then(frames::content).and_then(wire::decode);
        let mut reply = reply.unwrap_or(Reply::Refused(Refusal::NotNow));
        if reply == Reply::Ran {
            let share = &mut running.shares[part];
            share.results = Bytes::copy_from_slice(elements.next().unwrap_or_default());
            if frames::elements(&share.results).count() != share.origins.len() {
                reply = Reply::Gone;
            }
        }
        running.attempt.hear(part, reply);
        self.drive(engine, effects, client);
    }

    /// Takes a push about a hold.
    pub(super) fn take_notice(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        link: LinkId,
        (id, reply): (AttemptId, Reply),
    ) {
        let Some(running) = client.running_attempt(id.number) else { return };
        if let Some(part) = running.shares.iter().position(|share| share.link == Some(link)) {
            running.attempt.hear(part, reply);
            self.drive(engine, effects, client);
        }
    }

    /// Tells the client's attempt that a link has ended.
    pub(super) fn lose_rounds(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        link: &ShardLink,
    ) {
        let Some(running) = client.crossing.as_mut().and_then(|crossing| crossing.running.as_mut()) else {
            return;
        };
        let Some(part) = running.shares.iter().position(|share| share.link == Some(link.peer.id)) else {
            return;
        };
        // A server that has announced its end runs nothing that is still unanswered.
        running.attempt.lose(part, !link.is_ending);
        self.drive(engine, effects, client);
    }

    /// Ends the attempt of a client that has gone. If it may be decided, its stored parts ask for the outcome.
    pub(super) fn leave_attempt(&mut self, effects: &mut Effects, crossing: Crossing) {
        let Some(mut running) = crossing.running else { return };
        self.attempts.remove(&running.id.number);
        running.attempt.give_up();
        while let Some((part, verb)) = running.attempt.poll_send() {
            if let Some(link) = running.shares[part].link.and_then(|id| self.links.get_mut(id)) {
                link.peer
                    .write(effects, |out| put(out, &[ROUND, &running.message(&crossing.plan, part, verb)]));
            }
        }
    }

    /// Sends the questions of this server's shard to the owners of their slots. Those that get no answer come again.
    pub fn send_questions(&mut self, engine: &Engine, effects: &mut Effects, questions: Vec<Question>) {
        self.routes.refresh(engine);
        let now = engine.data.now.mono;
        let mut by_owner: BTreeMap<ServerId, Vec<Question>> = BTreeMap::new();
        for question in questions {
            if let Some(owner) = Slot::checked(question.slot.into()).and_then(|slot| self.routes.owner(slot))
            {
                by_owner.entry(owner).or_default().push(question);
            }
        }
        for (owner, questions) in by_owner {
            if let Some(id) = self.links.for_rounds(engine, effects, &self.routes, owner)
                && let Some(link) = self.links.get_mut(id)
            {
                link.unasked.extend(questions);
                if self.is_ready(effects, id, now) {
                    self.ask(effects, id, now);
                }
            }
        }
    }

    /// Sends the questions that wait for a link, if it is free for them. They must not wait until they come again, because
    /// an orphan blocks its keys meanwhile. Orphans also arise without any fault, when a link with a failed WATCH is closed.
    pub(super) fn ask(&mut self, effects: &mut Effects, id: LinkId, now: Mono) {
        let Some(link) = self.links.get_mut(id).filter(|link| !link.unasked.is_empty()) else { return };
        if link.takes_rounds() && !link.awaited.iter().any(|it| matches!(it, Awaited::Answers)) {
            let message = Message::Questions(Vec::from_iter(std::mem::take(&mut link.unasked)));
            link.peer.write(effects, |out| put(out, &[ROUND, &wire::encode(&message)]));
            link.expect(Awaited::Answers, now);
        }
    }
}

impl ProxyClient {
    fn running_attempt(&mut self, number: u64) -> Option<&mut Running> {
        self.crossing.as_mut()?.running.as_mut().filter(|running| running.id.number == number)
    }
}

/// The content of a push, if it is a notice about a hold.
pub(super) fn notice_in(frame: &[u8]) -> Option<(AttemptId, Reply)> {
    wire::decode(frames::content(frame.strip_prefix(wire::NOTICE_PUSH)?)?)
}

/// Passes the answers to its questions on to this server's shard.
pub(super) fn take_answers(engine: &mut Engine, frame: &[u8]) {
    let answers: Option<Vec<(Question, bool)>> =
        frames::content(frame).filter(|_| frame[0] == b'$').and_then(wire::decode);
    for (question, is_yes) in answers.into_iter().flatten() {
        engine.data.cross_shard.hear(question, is_yes);
    }
}
