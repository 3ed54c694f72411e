//! A server that has started in its recorded role, against its configuration, checks whether that role still
//! holds. A recorded decision can be outdated too:
//!
//! 1. R is promoted, and crashes. P is promoted again.
//! 2. R starts with its configuration, which names P, and with the record of its promotion.
//! 3. R is a second primary, and acknowledges writes that are lost.
//!
//! So a server asks its configured primary for its lineage: a recorded primary while that server is not its replica, and a
//! recorded replica while it cannot reach its own. A replica that is configured as a primary leads if it turns out to wait for
//! itself.

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;

use super::call::Call;
use super::conflicts::second_primary;
use super::report::{Report, Standing};
use crate::effect::{Effects, LinkId};
use crate::replication::{Replication, RoleChange};

/// How long writes wait for the first answer. The configured primary may be gone for good.
const FIRST_ANSWER_WAIT: Nanos = Nanos::from_secs(2);
/// How long a replica tries only its recorded primary. That may be a link in a chain which begins at the configured one.
const FIRST_QUESTION_WAIT: Nanos = Nanos::from_secs(2);
const QUESTION_PERIOD: Nanos = Nanos::from_secs(1);

/// How this server's role differs from its configuration, until somebody decides that role anew.
pub(in crate::replication) enum Doubt {
    /// The configuration names a primary, but the server leads or follows another one.
    Asks(Box<Inquiry>),
    /// The server follows, and is configured as a primary.
    Follows,
}

pub(in crate::replication) struct Inquiry {
    configured: Address,
    call: Call,
    holds_writes_until: Option<Mono>,
    /// Whether this server leads by its record, and has had no answer yet. After an answer it no longer yields, and
    /// goes on asking only to report a conflict.
    may_yield: bool,
    /// The name of the configured primary, once it has turned out to follow this server.
    follower: Option<String>,
}

impl Doubt {
    pub fn leads(configured: Address, now: Mono) -> Doubt {
        let holds_writes_until = Some(now + FIRST_ANSWER_WAIT);
        Doubt::Asks(Box::new(Inquiry {
            configured,
            call: Call::default(),
            holds_writes_until,
            may_yield: true,
            follower: None,
        }))
    }

    pub fn follows_another(configured: Address, now: Mono) -> Doubt {
        let call = Call::not_before(now + FIRST_QUESTION_WAIT);
        Doubt::Asks(Box::new(Inquiry {
            configured,
            call,
            holds_writes_until: None,
            may_yield: false,
            follower: None,
        }))
    }
}

impl Replication {
    /// Whether writes wait for the first answer of the configured primary.
    #[inline]
    pub(in crate::replication) fn awaits_first_answer(&self) -> bool {
        matches!(&self.doubt, Some(Doubt::Asks(inquiry)) if inquiry.holds_writes_until.is_some())
    }

    fn inquiry(&mut self) -> Option<&mut Inquiry> {
        match &mut self.doubt {
            Some(Doubt::Asks(inquiry)) => Some(inquiry),
            Some(Doubt::Follows) | None => None,
        }
    }

    /// Ends the doubt, because the role is decided anew.
    pub(in crate::replication) fn end_doubt(&mut self, effects: &mut Effects) {
        if let Some(Doubt::Asks(mut inquiry)) = self.doubt.take() {
            inquiry.call.hang_up(effects);
        }
    }

    /// Asks the configured primary if that is due.
    pub(in crate::replication) fn review_doubt(&mut self, engine: &Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        let Some(Doubt::Asks(inquiry)) = &self.doubt else { return };
        let is_primary = engine.config.replicaof.is_none();
        // CONFIG REWRITE has removed the former primary, which may now be taken out of service.
        let is_rewritten = !self.decisions.overrides_configuration();
        if is_rewritten || !is_primary && self.upstream.link().is_some_and(|link| link.has_found_primary()) {
            return self.end_doubt(effects);
        }
        // A follower that has gone may return without its record, as a second primary.
        if inquiry
            .follower
            .as_ref()
            .is_some_and(|name| self.peers.attached(&self.primary).any(|it| it == name))
        {
            return;
        }
        let mut question = self.question(engine, inquiry.configured.clone());
        question.leads_by_record = inquiry.may_yield;
        let Some(inquiry) = self.inquiry() else { return };
        inquiry.holds_writes_until.take_if(|until| *until <= now);
        if inquiry.call.is_due(effects, now) {
            inquiry.call.ask(engine, effects, inquiry.configured.clone(), &question, QUESTION_PERIOD);
        }
    }

    /// Asks again at once, because a replica has attached which may be the configured primary.
    pub(in crate::replication) fn hasten_inquiry(&mut self, engine: &Engine, effects: &mut Effects) {
        if let Some(inquiry) = self.inquiry() {
            inquiry.call.hang_up(effects);
            inquiry.call = Call::default();
            self.review_doubt(engine, effects);
        }
    }

    pub(in crate::replication) fn inquiry_opened(&mut self, effects: &mut Effects, id: LinkId) {
        self.inquiry().into_iter().for_each(|inquiry| inquiry.call.opened(effects, id));
    }

    pub(in crate::replication) fn inquiry_closed(&mut self, engine: &mut Engine, id: LinkId) {
        if let Some(inquiry) = self.inquiry().filter(|inquiry| inquiry.call.uses(id)) {
            inquiry.call.closed(id);
            inquiry.holds_writes_until = None;
            self.decide_on_writes(engine);
        }
    }

    /// Reads the configured primary's answer. Returns false, and takes nothing, if `id` is another connection.
    pub fn inquiry_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) -> bool {
        let Some(inquiry) = self.inquiry().filter(|inquiry| inquiry.call.uses(id)) else { return false };
        let configured = inquiry.configured.clone();
        let Some(answer) = inquiry.call.read(effects, input) else { return true };
        // A server that is still starting may turn out to be the successor.
        let is_starting = answer.as_ref().is_some_and(|answer| answer.is_loading || answer.is_catching_up);
        inquiry.holds_writes_until.take_if(|_| !is_starting);
        let is_primary = engine.config.replicaof.is_none();
        match answer {
            // The promotion has held. A primary that keeps running yields to no later one, which may be a mistake.
            Some(answer) if is_primary && answer.chain.contains(&engine.run_id) => {
                inquiry.holds_writes_until = None;
                inquiry.may_yield = false;
                inquiry.follower = answer.name;
            }
            Some(Report { standing: Standing::Waits, .. }) | None => {}
            Some(answer) if is_primary => self.judge_rival(engine, effects, configured, &answer),
            Some(answer) => self.judge_alternative(engine, effects, configured, &answer),
        }
        self.decide_on_writes(engine);
        true
    }

    /// Lets a replica return to its configured primary if that has replaced the recorded one. Otherwise:
    ///
    /// 1. R replaces P, and Q follows R. All stop, and R never returns.
    /// 2. An operator promotes P again. Q waits for R for ever, although its configuration names P.
    fn judge_alternative(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        configured: Address,
        answer: &Report,
    ) {
        let (Some(own), Some(theirs)) = (self.lineage(engine), &answer.lineage) else { return };
        if answer.standing == Standing::Leads && theirs.is_later_than(&own) {
            effects.warning(format!(
                "The configured primary {configured} has replaced the recorded one, so this server follows it"
            ));
            self.role_change = Some(RoleChange::Yield(configured));
        }
    }

    /// Lets a recorded primary yield to its configured one, or notes that the two are in conflict.
    fn judge_rival(&mut self, engine: &Engine, effects: &mut Effects, configured: Address, answer: &Report) {
        let question = self.question(engine, configured.clone());
        let (Some(own), Some(theirs)) = (&question.lineage, &answer.lineage) else { return };
        // A replica may not have noticed yet that this server has restarted.
        if answer.standing == Standing::Streams && own.find(theirs.current().id).is_some() {
            return;
        }
        self.stop_awaiting(answer.name.as_ref());
        let may_yield = self.inquiry().is_some_and(|inquiry| std::mem::take(&mut inquiry.may_yield));
        // A server that has missed the promotion may be about to be demoted, or may have got the FLUSHALL from which this
        // copy was saved.
        let has_all = theirs.is_related_to(own) && theirs.covers(own) && !own.is_later_than(theirs);
        if may_yield && (theirs.is_later_than(own) || has_all) {
            effects.warning(format!(
                "The configured primary {configured} has seen a later promotion, or has all writes of this server, so \
                 this server follows it"
            ));
            self.role_change = Some(RoleChange::Yield(configured));
            return;
        }
        let conflict =
            second_primary(&question, answer).map(|conflict| conflict.seen_from(answer.receiver.as_ref()));
        self.conflicts.note(effects, configured, conflict, engine.data.now.mono);
    }

    /// Takes the configured role of a primary if the servers follow each other in a circle. Otherwise:
    ///
    /// 1. P hands its role to R, which then loses its disk, and with it the record of its promotion.
    /// 2. R follows P as it is configured, and P follows R as it has recorded. Nobody leads, even after restarts.
    ///
    /// R also has no record after a restore into a new directory. But then the operator is about to promote it, and P
    /// would either undo the restore or become a second primary.
    pub(super) fn leave_circle(&mut self, engine: &Engine, effects: &mut Effects, answer: &Report) {
        if self.may_reclaim() && self.is_in_circle(engine) && !answer.is_restored {
            effects.warning(
                "This server's primary waits for this server in turn, so it leads as it is configured",
            );
            self.role_change = Some(RoleChange::Reclaim);
        }
    }

    /// Whether this server follows only because its record says so, and has files with which it may lead.
    pub(super) fn may_reclaim(&self) -> bool {
        matches!(self.doubt, Some(Doubt::Follows)) && self.decisions.objection_to_leading().is_none()
    }

    pub(in crate::replication) fn is_in_circle(&self, engine: &Engine) -> bool {
        self.upstream
            .link()
            .is_some_and(|link| link.primary_chain.iter().skip(1).any(|id| *id == engine.run_id))
    }
}
