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

use squall_base::Address;
use squall_clock::{Mono, Nanos};

use crate::conflicts::second_primary;
use crate::event::{Callee, Event};
use crate::order::{FollowReason, History, Order};
use crate::plain::Plain;
use crate::report::{Report, Standing};
use crate::situation::Situation;

/// How long writes wait for the first answer. The configured primary may be gone for good.
const FIRST_ANSWER_WAIT: Nanos = Nanos::from_secs(2);
/// How long a replica tries only its recorded primary. That may be a link in a chain which begins at the configured one.
const FIRST_QUESTION_WAIT: Nanos = Nanos::from_secs(2);

/// How this server's role differs from its configuration, until somebody decides that role anew.
#[derive(Clone)]
pub(crate) enum Doubt {
    /// The configuration names a primary, but the server leads or follows another one.
    Asks(Inquiry),
    /// The server follows, and is configured as a primary.
    Follows,
}

#[derive(Clone)]
pub(crate) struct Inquiry {
    configured: Address,
    /// The time of the first question.
    not_before: Mono,
    holds_writes_until: Option<Mono>,
    /// Whether this server leads by its record, and has had no conclusive answer yet. After one it no longer yields, and
    /// goes on asking only to report a conflict.
    may_yield: bool,
    /// The name of the configured primary, once it has turned out to follow this server.
    follower: Option<String>,
}

impl Plain {
    /// Begins to doubt the role with which this server has started, if that is not the configured one.
    pub(crate) fn begin_doubt(&mut self, server: &Situation<'_>) {
        let now = server.now.mono;
        let role = server.replicaof();
        let leads = role.is_none();
        self.doubt = match self.decisions.configured.first().unwrap_or(&role) {
            configured if *configured == role => None,
            Some(configured) => Some(Doubt::Asks(Inquiry {
                configured: configured.clone(),
                not_before: if leads { now } else { now + FIRST_QUESTION_WAIT },
                holds_writes_until: leads.then_some(now + FIRST_ANSWER_WAIT),
                may_yield: leads,
                follower: None,
            })),
            None => Some(Doubt::Follows),
        };
        self.review_doubt(server);
    }

    /// Whether writes wait for the first answer of the configured primary.
    #[inline]
    pub fn awaits_first_answer(&self) -> bool {
        matches!(&self.doubt, Some(Doubt::Asks(inquiry)) if inquiry.holds_writes_until.is_some())
    }

    fn inquiry(&mut self) -> Option<&mut Inquiry> {
        match &mut self.doubt {
            Some(Doubt::Asks(inquiry)) => Some(inquiry),
            Some(Doubt::Follows) | None => None,
        }
    }

    /// Ends the doubt, because the role is decided anew.
    pub(crate) fn end_doubt(&mut self) {
        if let Some(Doubt::Asks(_)) = self.doubt.take() {
            self.events.push(Event::HangUp);
        }
    }

    /// Asks the configured primary if that is due.
    pub(crate) fn review_doubt(&mut self, server: &Situation<'_>) {
        let now = server.now.mono;
        let Some(Doubt::Asks(inquiry)) = &self.doubt else { return };
        // CONFIG REWRITE has removed the former primary, which may now be taken out of service.
        let is_rewritten = !self.decisions.overrides_configuration();
        if is_rewritten || server.link().is_some_and(|link| link.has_found_primary) {
            return self.end_doubt();
        }
        // A follower that has gone may return without its record, as a second primary.
        let is_followed = self.peers.attached(server).any(|name| inquiry.follower.as_ref() == Some(name));
        if is_followed || now < inquiry.not_before {
            return;
        }
        let address = inquiry.configured.clone();
        let question =
            Report { leads_by_record: inquiry.may_yield, ..self.question(server, address.clone()) };
        self.events.push(Event::Ask { callee: Callee::Configured, address, question: Box::new(question) });
        if let Some(inquiry) = self.inquiry() {
            inquiry.holds_writes_until.take_if(|until| *until <= now);
        }
    }

    /// Asks again at once, because a replica has attached which may be the configured primary.
    pub(crate) fn hasten_inquiry(&mut self, server: &Situation<'_>) {
        if let Some(inquiry) = self.inquiry() {
            inquiry.not_before = server.now.mono;
            self.events.push(Event::HangUp);
            self.review_doubt(server);
        }
    }

    /// Notes that the configured primary is out of reach, so that writes need not wait for it.
    pub fn inquiry_failed(&mut self) {
        if let Some(inquiry) = self.inquiry() {
            inquiry.holds_writes_until = None;
        }
    }

    /// Takes the configured primary's answer, which is `None` if that server gives no reports.
    pub fn inquiry_answered(&mut self, server: &Situation<'_>, answer: Option<Report>) {
        let is_primary = server.link().is_none();
        let follows_this_server = answer.as_ref().is_some_and(|answer| answer.chain.contains(self.run_id()));
        let Some(inquiry) = self.inquiry() else { return };
        let configured = inquiry.configured.clone();
        // A server that is still starting may turn out to be the successor.
        let is_starting = answer.as_ref().is_some_and(|answer| answer.is_loading || answer.is_catching_up);
        inquiry.holds_writes_until.take_if(|_| !is_starting);
        match answer {
            // The promotion has held. A primary that keeps running yields to no later one, which may be a mistake.
            Some(answer) if is_primary && follows_this_server => {
                inquiry.holds_writes_until = None;
                inquiry.may_yield = false;
                inquiry.follower = answer.name;
            }
            Some(Report { standing: Standing::Waits, .. }) | None => {}
            Some(answer) if is_primary => self.judge_rival(server, configured, &answer),
            Some(answer) => self.judge_alternative(server, configured, &answer),
        }
    }

    /// Lets a replica return to its configured primary if that has replaced the recorded one. Otherwise:
    ///
    /// 1. R replaces P, and Q follows R. All stop, and R never returns.
    /// 2. An operator promotes P again. Q waits for R for ever, although its configuration names P.
    fn judge_alternative(&mut self, server: &Situation<'_>, configured: Address, answer: &Report) {
        let (Some(own), Some(theirs)) = (self.lineage(server.stream), &answer.lineage) else { return };
        if answer.standing == Standing::Leads && theirs.is_later_than(&own) {
            self.events.warning(format!(
                "The configured primary {configured} has replaced the recorded one, so this server follows it"
            ));
            self.order = Some(Order::Follow(configured, FollowReason::Configured));
        }
    }

    /// Lets a recorded primary yield to its configured one, or notes that the two are in conflict.
    fn judge_rival(&mut self, server: &Situation<'_>, configured: Address, answer: &Report) {
        let question = self.question(server, configured.clone());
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
            self.events.warning(format!(
                "The configured primary {configured} has seen a later promotion, or has all writes of this server, so \
                 this server follows it"
            ));
            self.order = Some(Order::Follow(configured, FollowReason::Configured));
            return;
        }
        let conflict =
            second_primary(&question, answer).map(|conflict| conflict.seen_from(answer.receiver.as_ref()));
        self.conflicts.note(&mut self.events, configured, conflict, server.now.mono);
    }

    /// Takes the configured role of a primary if the servers follow each other in a circle. Otherwise:
    ///
    /// 1. P hands its role to R, which then loses its disk, and with it the record of its promotion.
    /// 2. R follows P as it is configured, and P follows R as it has recorded. Nobody leads, even after restarts.
    ///
    /// R also has no record after a restore into a new directory. But then the operator is about to promote it, and P
    /// would either undo the restore or become a second primary.
    pub(crate) fn leave_circle(&mut self, server: &Situation<'_>, answer: &Report) {
        if self.may_reclaim() && self.is_in_circle(server) && !answer.is_restored {
            self.events.warning(
                "This server's primary waits for this server in turn, so it leads as it is configured",
            );
            self.order = Some(self.order_to_catch_up(server).unwrap_or(Order::Lead(History::Continued)));
        }
    }

    /// Whether this server follows only because its record says so, and has files with which it may lead.
    pub(crate) fn may_reclaim(&self) -> bool {
        matches!(self.doubt, Some(Doubt::Follows)) && self.objection_to_leading().is_none()
    }

    pub fn is_in_circle(&self, server: &Situation<'_>) -> bool {
        server.link().is_some_and(|link| link.chain.iter().skip(1).any(|id| id == self.run_id()))
    }
}
