//! Samples of the primaries' positions in their replication streams, which tell whether a replica is fresh enough.
//!
//! A primary's answer includes every write that was acknowledged before the question was asked. So a replica that has
//! reached that position is at most as stale as the question is old. This needs no common clock, and holds however long
//! the stream is under way. It also shows a client its own writes, if the question was asked after their replies.

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::proxy::StreamPosition;
use squall_commands::proxy::forwarded::{ANYWHERE, SYNC};

use super::links::{Awaited, IDLE_MAX};
use super::routes::ServerId;
use super::sending::put;
use super::{Proxy, frames};
use crate::effect::Effects;

/// A sample is used for this long, which is therefore the most by which a read at a replica is stale.
const STALENESS_MAX: Nanos = Nanos::from_secs(1);
/// How often a primary is asked while there are reads for its replicas.
const SAMPLING_PERIOD: Nanos = Nanos::from_millis(250);

#[derive(Default)]
pub(super) struct Positions {
    /// The number that the next question gets.
    pub next_number: u64,
    by_primary: BTreeMap<ServerId, Samples>,
}

struct Samples {
    /// The answered questions, oldest first.
    answers: VecDeque<(Question, StreamPosition)>,
    last_question: Option<Question>,
    /// When a read has last needed a sample.
    needed_at: Mono,
}

/// A request for the position of a primary.
#[derive(Clone, Copy)]
pub(super) struct Question {
    primary: ServerId,
    number: u64,
    asked_at: Mono,
    /// The answer says nothing about slots that the primary has got since then.
    routes_version: u64,
}

impl Positions {
    /// Keeps the position in a primary's reply. There is none if the primary cannot vouch for it, or has no replica.
    pub fn take_answer(&mut self, question: Question, reply: &[u8]) {
        let mut numbers = frames::elements(reply).filter_map(frames::integer);
        if let (Some(history), Some(offset)) = (numbers.next(), numbers.next())
            && let Some(samples) = self.by_primary.get_mut(&question.primary)
        {
            samples.answers.push_back((question, StreamPosition { history, offset }));
        }
    }
}

impl Samples {
    fn drop_outdated(&mut self, now: Mono, routes_version: u64) {
        let is_outdated = |(question, _): &mut (Question, StreamPosition)| {
            now.since(question.asked_at) > STALENESS_MAX || question.routes_version != routes_version
        };
        while self.answers.pop_front_if(is_outdated).is_some() {}
    }
}

impl Proxy {
    /// The position that a replica of `primary` has to have reached for a read that begins now. Only questions from
    /// `first_number` on count. `None` if no such question has been answered lately.
    pub(super) fn needed_position(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        primary: ServerId,
        first_number: u64,
    ) -> Option<StreamPosition> {
        let now = engine.data.now.mono;
        let empty = || Samples { answers: VecDeque::new(), last_question: None, needed_at: now };
        let samples = self.positions.by_primary.entry(primary).or_insert_with(empty);
        samples.needed_at = now;
        samples.drop_outdated(now, self.routes.version);
        let oldest = samples.answers.partition_point(|(question, _)| question.number < first_number);
        let position = samples.answers.get(oldest).map(|(_, position)| *position);
        self.ask_position(engine, effects, primary, first_number);
        position
    }

    /// Keeps the samples fresh between reads, and forgets the primaries for which there are no reads any more.
    pub(super) fn sample_positions(&mut self, engine: &Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        self.positions.by_primary.retain(|primary, samples| {
            samples.drop_outdated(now, self.routes.version);
            now.since(samples.needed_at) < IDLE_MAX && self.routes.primaries.contains_key(primary)
        });
        for primary in self.positions.by_primary.keys().copied().collect::<Vec<_>>() {
            self.ask_position(engine, effects, primary, 0);
        }
    }

    /// Asks a primary for its position, unless the last question is recent and counts, or has no answer yet.
    fn ask_position(&mut self, engine: &Engine, effects: &mut Effects, primary: ServerId, first_number: u64) {
        let now = engine.data.now.mono;
        let Some(samples) = self.positions.by_primary.get_mut(&primary) else { return };
        let suffices = |last: Question| {
            last.number >= first_number
                && last.routes_version == self.routes.version
                && now.since(last.asked_at) < SAMPLING_PERIOD
        };
        if samples.last_question.is_some_and(suffices) {
            return;
        }
        let Some(slots) = self.routes.primaries.get(&primary).map(|primary| primary.slots) else { return };
        let link = self.links.shared(engine, effects, &self.routes, primary);
        let link = link.and_then(|id| self.links.get_mut(id));
        let Some(link) = link.filter(|link| !link.awaits_position && !link.is_refusing) else { return };
        let number = self.positions.next_number;
        let question = Question { primary, number, asked_at: now, routes_version: self.routes.version };
        self.positions.next_number += 1;
        samples.last_question = Some(question);
        link.peer.write(effects, |out| {
            put(out, &[ANYWHERE]);
            put(out, &[SYNC, itoa::Buffer::new().format(slots).as_bytes()]);
        });
        link.awaits_position = true;
        link.expect(Awaited::Position(question), now);
    }
}
