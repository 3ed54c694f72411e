//! A recovered group meets the members that it has given up. Both sides may have taken writes, and only one may go on.
//!
//! `GROUP RECOVER` is for members that are off. If they were merely cut off, they are still the majority, and their
//! clients rely on them. So the two sides compare the time of the command with the start of each process:
//!
//! - A process that began later really was off, and **gives way**: it enters the new era, and becomes short.
//! - An older one stays in its era. If it is a primary with a lease, it **overrules** the recovery.
//! - An overruled member keeps its data, and serves nobody.
//!
//! The clocks only choose which side serves. If a member restarts just when the sides meet, both can stop.
//!
//! A member learns of a later era only from a [`Standing`], which has that time. It ignores all messages of such an era.

use squall_clock::UnixMs;

use crate::comparison::QUESTION;
use crate::group::{Group, GroupEvent, Role};
use crate::{Address, Forced, Message, Standing, Term};

impl Group {
    /// The primary that has overruled the recovery to which this member belongs.
    pub fn overruled_by(&self) -> Option<&Address> {
        self.stored.as_ref()?.overruled_by.as_ref()
    }

    /// The `GROUP RECOVER` with which this member's era began, if it has learned of that.
    pub(crate) fn forced(&self) -> Option<Forced> {
        self.stored.as_ref()?.forced.filter(|forced| forced.term.era() == self.term().era())
    }

    /// Makes the primary of a recovered group call the servers of its line that it has given up. Their majority may have
    /// removed it in turn, and would otherwise never learn that both sides serve.
    pub(crate) fn call_given_up_members(&mut self) {
        let Some(list) = self.list().filter(|_| self.forced().is_some()) else { return };
        let given_up = self.options.configured.iter().filter(|address| list.at(address).is_none());
        for address in Vec::from_iter(given_up.cloned()) {
            self.send_to(address, Message::PreVote { term: QUESTION, end: self.compared_end() });
        }
    }

    /// Handles a message of a later era. A primary that calls this member is asked for its standing.
    pub(crate) fn hear_later_era(&mut self, from: Address, message: &Message) {
        if let Message::Heartbeat { .. } | Message::PreVote { term: QUESTION, .. } = message {
            self.send_to(from, Message::PreVote { term: QUESTION, end: self.compared_end() });
        }
    }

    /// Compares this member's era with that of the server at `by`. Returns whether the rest of its standing counts here.
    pub(crate) fn meet(&mut self, by: &Address, standing: &Standing) -> bool {
        // Release 0.6 does not say when it has recovered. Every process then counts as younger, and gives way.
        let untimed = Forced { term: standing.membership.record.term, at: UnixMs(0) };
        let forced = standing.forced.unwrap_or(untimed);
        if forced.term.era() > self.term().era() {
            if !self.gives_way(by, forced, standing) {
                return false;
            }
            self.warning(format!("{by} has recovered the group without this member, which gives way"));
            self.adopt_term(forced.term);
        }
        if self.forced().is_none() && standing.forced.is_some() && forced.term.era() == self.term().era() {
            self.update_stored(|stored| stored.forced = Some(forced));
        }
        self.start_store();
        true
    }

    /// Whether this member enters the later era that began with `forced`. If it does not, it may overrule that era.
    fn gives_way(&mut self, by: &Address, forced: Forced, standing: &Standing) -> bool {
        // A replica that has restarted is younger than the command, but its primary may have served all the time. That
        // primary would lose its majority. After a start, the promise lasts long enough for a heartbeat to arrive.
        let follows = !self.is_primary() && (self.primary().is_some() || self.now < self.promise.until);
        if follows {
            return false;
        }
        // Members that were off must not stop a group that has served without them.
        let was_off = self.wall_clock_at(self.started) > forced.at;
        let is_awaited = self.own_address().is_some_and(|own| standing.membership.expects(own));
        if was_off || is_awaited && !self.is_primary() {
            return true;
        }
        // Only a lease proves a live majority. A lone straggler must not stop a rightful recovery.
        if matches!(&self.role, Role::Primary(primary) if primary.has_lease(self.now)) {
            self.warn_once(format!(
                "{by} has got GROUP RECOVER although the majority is alive, and is overruled"
            ));
            self.send_to(by.clone(), Message::Overruled { term: forced.term });
        } else {
            self.warn_once(format!(
                "{by} leads a recovered group. GROUP ADD at its primary takes this server in"
            ));
        }
        false
    }

    /// Stops this member for good, if it belongs to the recovery that began with `term`.
    pub(crate) fn handle_overruled(&mut self, by: Address, term: Term) {
        if self.overruled_by().is_some() || self.forced().is_none_or(|forced| forced.term != term) {
            return;
        }
        self.warning(format!(
            "The majority of the group is alive, and {by} has overruled GROUP RECOVER. This server keeps its data, and \
             serves nobody"
        ));
        self.step_down();
        self.events.push_back(GroupEvent::Detach);
        self.update_stored(|stored| stored.overruled_by = Some(by));
        self.start_store();
    }

    /// Handles a message at an overruled member. The majority does not know the members that have joined after the recovery,
    /// so this one tells them.
    pub(crate) fn pass_verdict_on(&mut self, to: Address, message: &Message) {
        if let Some(Forced { term, .. }) = self.forced()
            && !matches!(message, Message::Overruled { .. })
            && message.latest_term().era() == term.era()
        {
            self.send_to(to, Message::Overruled { term });
        }
    }
}
