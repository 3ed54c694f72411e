//! A member logs in anew at each of the others from time to time, on a spare connection. Otherwise:
//!
//! 1. An operator changes the password with which the members log in. Their connections stay open, and all seems well.
//! 2. The primary fails weeks later. The replicas cannot connect to each other, and elect nobody.
//!
//! The working connections are left alone, or the new password would cause that outage at once.

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_group::{Group, Message};

use super::inquiry::{Failure, Inquiry};
use super::links::{MemberLinks, request_words};
use crate::effect::Effects;

const PERIOD: Nanos = Nanos::from_secs(10);
/// After a refusal or a change of the shared settings, an operator may be at work on the members' user.
const SHORT_PERIOD: Nanos = Nanos::from_secs(1);
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(2);

pub(crate) struct Logins {
    pub inquiry: Inquiry,
    /// When the latest logins have ended.
    ended_at: Mono,
    /// The version of the shared settings with which they were tried.
    tried_with: u64,
    /// The members that have refused the latest login.
    pub refusals: Vec<Failure>,
}

impl Logins {
    pub fn new(now: Mono) -> Logins {
        Logins { inquiry: Inquiry::default(), ended_at: now, tried_with: 0, refusals: Vec::new() }
    }

    pub fn next_timeout(&self, engine: &Engine, links: &MemberLinks) -> Mono {
        let is_refused = !self.refusals.is_empty() || links.has_refused();
        let has_changed = self.tried_with != engine.shared.saved_generation;
        let period = if is_refused || has_changed { SHORT_PERIOD } else { PERIOD };
        self.inquiry.deadline().unwrap_or(self.ended_at + period)
    }

    /// Begins the next logins when they are due, or takes the outcomes of those under way.
    pub fn poll(&mut self, engine: &Engine, effects: &mut Effects, group: &Group, links: &mut MemberLinks) {
        let now = engine.data.now.mono;
        if self.inquiry.deadline().is_none() {
            if now < self.next_timeout(engine, links) {
                return;
            }
            self.tried_with = engine.shared.saved_generation;
            let Some(own) = group.own_address().filter(|_| !group.is_removed()) else {
                self.refusals.clear();
                self.ended_at = now;
                return;
            };
            let words = request_words(&group.envelope(Message::Hello(group.hello_to(own.clone()))));
            self.inquiry.begin(engine, effects, &group.peers(), &words, ANSWER_TIMEOUT);
        }
        let Some(outcomes) = self.inquiry.take_outcomes(effects, now) else { return };
        self.ended_at = now;
        let before = std::mem::take(&mut self.refusals);
        let was_refused = |address: &Address| before.iter().any(|failure| failure.address == *address);
        for (address, outcome) in outcomes {
            match outcome {
                Ok(_) => links.reopen_if_refused(effects, &address),
                Err(failure) if failure.is_refusal => {
                    if !was_refused(&address) {
                        let cause = &failure.cause;
                        effects.warning(format!(
                            "The member {address} refuses new connections of this one: {cause}"
                        ));
                    }
                    self.refusals.push(failure);
                }
                Err(_) => {}
            }
        }
    }
}
