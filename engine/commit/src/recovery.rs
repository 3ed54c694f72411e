//! What a participant does by itself: it notices proxies that have gone, finds the outcome of their parts, and forgets the
//! decisions that nobody needs any more. No timer ever guesses an outcome. A timer only makes a part ask.
//!
//! At [`Participant::poll_timeout`], a primary calls `tick`, `poll_action`, `serve_queue`, `poll_questions` and
//! `take_notices`, as far as it may write and answer, and then `schedule`.

use squall_clock::{Mono, Nanos};

use crate::participant::OVERDUE;
use crate::table::Standing;
use crate::{Action, AttemptId, Connection, Participant, Question, Record, SlotNumber, Step, Topic};

/// So many ticks make a timeout.
const TICKS_PER_TIMEOUT: u64 = 4;
/// Slots are handed over only after their decisions are forgotten, so the ticks stay frequent with a long timeout.
const TICK_PERIOD_MAX: Nanos = Nanos::from_millis(100);

impl Participant {
    #[inline(always)]
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.due
    }

    /// The interval of the periodic work. A proxy speaks on the links of a running attempt as often.
    pub fn tick_period(&self) -> Nanos {
        Nanos(self.timeout.0 / TICKS_PER_TIMEOUT).min(TICK_PERIOD_MAX)
    }

    pub(crate) fn activate(&mut self, now: Mono) {
        if self.due.is_none() {
            self.last_tick = now;
            self.due = Some(now + self.tick_period());
        }
    }

    /// Keys may have become free, or a part can be ended, so the caller has to come at once.
    pub(crate) fn note_change(&mut self) {
        self.due = Some(Mono(0));
    }

    /// Sets the time of the next call.
    pub fn schedule(&mut self, now: Mono) {
        let is_idle = self.holds.is_empty()
            && self.waiters.is_empty()
            && self.parts.is_empty()
            && self.decisions.is_empty();
        self.due = (!is_idle).then(|| self.last_tick + self.tick_period());
        if is_idle {
            self.closed_slots.retain(|_, until| now < *until);
        }
    }

    /// Does the periodic work if it is due, and returns whether it was. `last_heard` says when a link has last spoken, or
    /// has had no chance to.
    ///
    /// Links are judged by their silence and not by the age of their holds, or slow disks would end every attempt.
    pub fn tick(&mut self, now: Mono, last_heard: impl Fn(Connection) -> Mono) -> bool {
        if now < self.last_tick + self.tick_period() {
            return false;
        }
        let last_tick = std::mem::replace(&mut self.last_tick, now);
        // Only the time up to the last tick counts. This server may have stood still since, with the link's input unread.
        let timeout = self.timeout;
        self.end_links(|link| last_tick.since(last_heard(link)) >= timeout);
        self.review_waiters(last_tick, now);
        true
    }

    /// A connection has ended.
    pub fn disconnect(&mut self, connection: Connection) {
        self.leave_queue(connection);
        self.end_links(|link| link == connection);
    }

    /// Without this, a dead proxy would block its keys for ever.
    fn end_links(&mut self, has_ended: impl Fn(Connection) -> bool) {
        self.break_holds_where(|hold| has_ended(hold.link));
        let is_left = |standing| matches!(standing, Standing::Driven(link) if has_ended(link));
        let left = self.parts.iter().filter(|(_, part)| is_left(part.standing));
        for id in left.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.set_standing(id, Standing::Asking { at: Mono(0) });
        }
    }

    /// This server is no longer a primary, so another one may change the keys that it has held.
    pub fn step_down(&mut self) {
        self.break_holds_where(|_| true);
        for part in self.parts.values_mut() {
            part.standing = Standing::Inherited;
        }
    }

    /// The questions that are due. The caller sends each to the owner of its slot if it can, and they come again until they
    /// are answered. Decisions are asked about only at a tick (`has_ticked`), so that these questions travel in batches.
    pub fn poll_questions(&mut self, now: Mono, has_ticked: bool) -> Vec<Question> {
        let period = self.tick_period();
        let mut questions = Vec::new();
        for (id, part) in &mut self.parts {
            match part.standing {
                // The proxy gets a moment to find this new primary, since only a finish brings it the results.
                Standing::Inherited => part.standing = Standing::Asking { at: now + self.timeout },
                Standing::Asking { at } if at <= now => {
                    part.standing = Standing::Asking { at: now + period };
                    questions.push(Question { id: *id, slot: part.home, topic: Topic::Decision });
                }
                _ => {}
            }
        }
        for (id, decision) in self.decisions.iter().filter(|_| has_ticked) {
            let about_part = |slot: &SlotNumber| Question { id: *id, slot: *slot, topic: Topic::Part };
            questions.extend(decision.unconfirmed.iter().map(about_part));
        }
        questions
    }

    /// Answers another shard's question.
    pub fn answer(&mut self, question: Question) -> bool {
        match question.topic {
            // The hold ends first, or a late round 3 could succeed after the orphan has dropped its part. An attempt that is
            // refused therefore needs no record.
            Topic::Decision => {
                self.break_hold(question.id);
                self.decisions.contains_key(&question.id)
            }
            Topic::Part => self.parts.contains_key(&question.id),
        }
    }

    /// Takes the answer to a question of this shard.
    pub fn hear(&mut self, question: Question, is_yes: bool) {
        match question.topic {
            Topic::Decision if self.parts.get(&question.id).is_some_and(|part| part.is_orphan()) => {
                self.set_standing(question.id, Standing::Settled { runs: is_yes })
            }
            Topic::Part if !is_yes && let Some(decision) = self.decisions.get_mut(&question.id) => {
                decision.unconfirmed.retain(|slot| *slot != question.slot);
                self.note_change();
            }
            Topic::Decision | Topic::Part => {}
        }
    }

    /// The next change that this server has to make as soon as it may write.
    pub fn poll_action(&mut self, now: Mono) -> Option<Action> {
        let settled = self.parts.iter().find_map(|(id, part)| match part.standing {
            Standing::Settled { runs } => Some((*id, runs)),
            _ => None,
        });
        if let Some((id, runs)) = settled {
            return self.end_part(id, runs, now);
        }
        // A decision is kept until every other writer has confirmed. A part that is late, or that a failover brings back,
        // would otherwise find no decision and be dropped.
        let confirmed = self.decisions.iter().filter(|(_, decision)| decision.unconfirmed.is_empty());
        let ids: Vec<AttemptId> = confirmed.map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return None;
        }
        ids.iter().for_each(|id| self.report(*id, Step::Forgotten));
        let record = Record::Forgotten(ids);
        self.apply(record.clone(), Vec::new(), now);
        Some(Action { run: None, record: Some(record) })
    }

    /// The home of an orphan that has blocked its keys for long, because that home does not answer.
    pub fn overdue_home(&self, now: Mono) -> Option<SlotNumber> {
        let is_asking = |standing| matches!(standing, Standing::Asking { .. });
        let overdue =
            self.parts.values().find(|part| is_asking(part.standing) && now.since(part.since) >= OVERDUE);
        overdue.map(|part| part.home)
    }
}
