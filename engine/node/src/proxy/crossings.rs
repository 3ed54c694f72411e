//! A *crossing* is a request with keys of several slots, while the protocol of `squall-commit` works on it. This file begins
//! one, repeats its attempts, and gives the client the outcome. `attempts` carries the messages of each attempt.
//!
//! A crossing begins behind an empty queue, and the client's next request waits for it.

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_commands::cross_shard::protocol::{Outcome, Refusal, Round};
use squall_commands::{ClientId, CommandError, Engine, ReplyMode, Session, request_bytes_max};
use squall_resp::Reply;

use super::attempts::{Obstacle, Running};
use super::plans::{Plan, Shape};
use super::queue::{Kind, ProxyClient};
use super::requests::{Request, Taken};
use super::sending::timed_out;
use super::{Proxy, Surroundings, Wait};
use crate::effect::{Effects, LinkId};
use crate::facts::Fact;

const TOO_LARGE: &str = "ERR A request with keys of several slots may have at most 'request-max-bytes'";

pub(super) struct Crossing {
    pub plan: Plan,
    /// The time of the first attempt, by which shards order conflicting requests.
    pub age: u64,
    pub running: Option<Running>,
    /// The links on which a heartbeat is on its way, to show that they can carry an attempt.
    pub probed: Vec<LinkId>,
    /// When the next attempt begins, or a `Finish` is sent again.
    pub resumes_at: Mono,
    /// How long round 1 may last. Meanwhile the attempt holds keys at the other shards, whose clients wait.
    patience: Nanos,
    /// Whether a shard could not take the request, so that the client now waits for a primary.
    has_failed: bool,
    end: Option<End>,
}

enum End {
    /// The result of each piece.
    Done(Vec<Bytes>),
    Refused(Refusal),
    TimedOut,
}

impl Crossing {
    /// Whether no shard is working on the request.
    pub fn is_unsent(&self) -> bool {
        self.running.is_none() && self.end.is_none()
    }

    /// Whether the request waits for a primary, and is therefore cancelled if its client leaves.
    pub fn has_to_wait(&self) -> bool {
        self.is_unsent() && self.has_failed
    }
}

impl<N: Surroundings> Request<'_, N> {
    /// Whether the protocol is available. The nodes of a site merge their keys one by one, and the shards of one server
    /// are divided anew at a start, without their stored parts.
    pub fn may_cross_shards(&self) -> bool {
        let config = &self.engine.config;
        config.cluster_enabled
            && config.shard.is_none()
            && self.engine.site.is_none()
            && self.client.detour.as_ref().is_none_or(|detour| !detour.is_unsupported)
    }

    /// Begins a crossing for the current request, which is offered again when that has ended.
    pub fn cross_shards(&mut self, plan: Plan) -> Taken {
        let (now, client) = (self.engine.data.now, &mut *self.client);
        let is_too_large = plan.encoded.len() > request_bytes_max(&self.engine.config);
        client.describe(self.engine, self.session);
        client.queue.push(Kind::Crossing { is_over: false }, self.session.reply_mode == ReplyMode::On);
        client.last_request_at = now.mono;
        client.crossing = Some(Box::new(Crossing {
            plan,
            age: now.unix_us,
            running: None,
            probed: Vec::new(),
            resumes_at: now.mono,
            patience: Nanos::from_millis(self.engine.config.group_timeout_ms),
            has_failed: false,
            end: is_too_large.then(|| End::Refused(Refusal::Error(TOO_LARGE.into()))),
        }));
        let (proxy, effects) = self.node.proxy();
        proxy.drive(self.engine, effects, client);
        Err(Wait::Replies)
    }
}

impl Proxy {
    /// Does whatever is due for the client's crossing, and sets the client's timer.
    pub(super) fn drive(&mut self, engine: &mut Engine, effects: &mut Effects, client: &mut ProxyClient) {
        let Some(mut crossing) = client.crossing.take() else { return };
        while crossing.end.is_none()
            && !client.must_close
            && self.step(engine, effects, client, &mut crossing)
        {}
        let now = engine.data.now.mono;
        let is_over = crossing.end.is_some();
        if let Some(entry) = client.queue.entries.front_mut() {
            entry.kind = Kind::Crossing { is_over };
        }
        let tick = now + engine.data.cross_shard.tick_period();
        let at = match crossing.resumes_at {
            _ if is_over || client.must_close => now,
            at if at > now => at.min(tick),
            _ => tick,
        };
        self.set_timer(client, at);
        client.crossing = Some(crossing);
    }

    /// Begins an attempt, or advances the running one. Returns whether another step may be due.
    fn step(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        crossing: &mut Crossing,
    ) -> bool {
        let now = engine.data.now.mono;
        let Some(mut running) = crossing.running.take() else {
            if now < crossing.resumes_at {
                return false;
            }
            match self.begin_attempt(engine, effects, client, crossing) {
                Ok(running) => crossing.running = Some(running),
                Err(Obstacle::Login) => return false,
                Err(Obstacle::Refused(refusal)) => self.take_failure(engine, client, crossing, refusal, now),
            }
            return true;
        };
        let is_overdue = running.attempt.outcome().is_none()
            && running.attempt.round() == Round::Hold
            && now.since(running.began) >= crossing.patience;
        if is_overdue {
            running.attempt.give_up();
            // On slow links or disks, every attempt could otherwise run out of time.
            crossing.patience = crossing.patience + crossing.patience;
        }
        if running.attempt.has_unreached_part() && now >= crossing.resumes_at {
            match client.note_failure(engine) {
                true => running.attempt.give_up(),
                false => running.attempt.finish_again(),
            }
            crossing.resumes_at = now + self.backoff(engine, client).max(Nanos::from_millis(1));
        }
        self.send_messages(engine, effects, client, &crossing.plan, &mut running);
        let outcome = running.attempt.outcome().cloned();
        let round = std::mem::replace(&mut running.round, running.attempt.round());
        if round < running.round || outcome == Some(Outcome::Done) {
            effects.report(|| Fact::RoundEnded { attempt: running.id, round });
        }
        let Some(outcome) = outcome else {
            crossing.running = Some(running);
            return false;
        };
        self.attempts.remove(&running.id.number);
        match outcome {
            Outcome::Done => crossing.end = Some(End::Done(running.into_results(client))),
            // The client learns of an unknown outcome as it would from a standalone server.
            Outcome::Unknown => client.must_close = true,
            Outcome::Refused { part, refusal } => {
                // A wait for other requests is no wait for a primary, which would cancel the request of a client that has
                // closed its sending side.
                let refusal = match is_overdue && self.hears_from_all(engine, &running) {
                    true => Refusal::Broken,
                    false => running.in_terms_of_request(part, refusal),
                };
                self.take_failure(engine, client, crossing, refusal, running.began);
            }
        }
        true
    }

    /// Ends the crossing, or schedules another attempt.
    fn take_failure(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        crossing: &mut Crossing,
        refusal: Refusal,
        began: Mono,
    ) {
        let may_pass = matches!(refusal, Refusal::NotNow | Refusal::Broken);
        if !may_pass || matches!(crossing.plan.shape, Shape::Run) {
            crossing.end = Some(End::Refused(refusal));
        } else if client.note_failure_since(engine, began) {
            crossing.end = Some(End::TimedOut);
        } else {
            engine.stats.proxy.cross_shard_retries += 1;
            if refusal == Refusal::NotNow {
                crossing.has_failed = true;
                crossing.resumes_at = engine.data.now.mono + self.backoff(engine, client);
            }
        }
    }

    /// Takes the fate of a heartbeat that a crossing has waited for. `failure` is set if its link has ended.
    pub(super) fn take_probe(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        link: LinkId,
        failure: Option<(Refusal, Mono)>,
    ) {
        let Some(mut crossing) = client.crossing.take() else { return };
        let was_awaited = crossing.probed.extract_if(.., |probed| *probed == link).count() > 0;
        if was_awaited && crossing.is_unsent() {
            crossing.resumes_at = engine.data.now.mono;
            if let Some((refusal, began)) = failure {
                self.take_failure(engine, client, &mut crossing, refusal, began);
            }
        }
        client.crossing = Some(crossing);
        self.drive(engine, effects, client);
    }

    /// Answers a crossing that waits for a primary as if `proxy-timeout` had passed.
    pub(super) fn time_out_crossing(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
    ) {
        if let Some(crossing) = client.crossing.as_mut().filter(|crossing| crossing.is_unsent()) {
            crossing.end = Some(End::TimedOut);
            self.drive(engine, effects, client);
        }
    }

    /// The clients whose crossings have a running attempt.
    pub(super) fn crossing_clients(&self) -> Vec<ClientId> {
        self.attempts.values().copied().collect()
    }

    /// Stages the replies of a crossing that is over, or leaves its requests to the ordinary way.
    pub(super) fn end_crossing(
        &mut self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        session: &mut Session,
    ) {
        self.clear_timer(client);
        let Some(Crossing { mut plan, end: Some(end), .. }) =
            client.crossing.take().map(|crossing| *crossing)
        else {
            unreachable!("the entry says that it is over")
        };
        let is_exec = matches!(plan.shape, Shape::Transaction(..));
        let row = match plan.shape {
            Shape::Command(row) | Shape::IfAbsent(row) | Shape::Transaction(row, _) => row,
            Shape::Run => return end_run(engine, client, session, plan, end),
        };
        let reply = &mut Reply::new(&mut client.queue.staged, session.protocol);
        match end {
            End::Refused(Refusal::Unsupported) => return client.note_change_of_shard().is_unsupported = true,
            End::Refused(Refusal::Error(text)) => {
                engine.refuse_at_proxy(session, reply.output(), row, CommandError::Bytes(text))
            }
            End::Refused(Refusal::ConditionFailed) if is_exec => reply.null_array(),
            End::Refused(Refusal::ConditionFailed) => reply.integer(0),
            End::Refused(_) | End::TimedOut => reply.raw(timed_out(engine).reply().expect("it is an error")),
            End::Done(results) => {
                if let Shape::Transaction(_, selections) = &mut plan.shape {
                    reply.array(plan.results.len());
                    client.replays.extend(selections.drain(..));
                }
                plan.stage_results(engine, client, session, results);
                note_success(engine, client);
            }
        }
        if is_exec {
            session.discard_transaction(&mut engine.data);
            client.watch = None;
        }
        engine.note_forwarded(session);
        client.note_change_of_shard().note_answer();
    }
}

fn end_run(engine: &mut Engine, client: &mut ProxyClient, session: &mut Session, plan: Plan, end: End) {
    let End::Done(results) = end else {
        let at = if let End::Refused(Refusal::Conflict(command)) = end { command } else { 0 };
        engine.stats.proxy.cross_shard_retries += 1;
        return client.note_change_of_shard().note_refused_run(at);
    };
    for _ in &plan.results {
        engine.note_forwarded(session);
    }
    client.note_change_of_shard().note_run(plan.results.len());
    client.queue.note_run(results.iter().map(Bytes::len).max().unwrap_or(0));
    plan.stage_results(engine, client, session, results);
    note_success(engine, client);
}

fn note_success(engine: &mut Engine, client: &mut ProxyClient) {
    engine.stats.proxy.cross_shard += 1;
    client.failures = 0;
    client.failing = None;
}
