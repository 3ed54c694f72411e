//! The replies to a member's messages.
//!
//! A member that was away, or that has lost the end of its data, may lack the newest list. So each member replies to
//! every message with its [`Standing`]. Such a reply can be trusted, because it comes on a connection that the receiver
//! has opened itself, to a server that it knows.
//!
//! ```text
//! <offset> <record> <joining addresses, or -> <1 if it has a primary, or 0> [<term> <time of GROUP RECOVER>]
//! ```

use std::fmt;
use std::str::FromStr;

use squall_clock::{Mono, UnixMs};

use crate::group::Group;
use crate::{Address, Forced, Membership, Term};

/// What a member says about itself and its group in a reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Standing {
    pub membership: Membership,
    /// Whether the member knows a primary. Release 0.6 does not say.
    pub has_primary: Option<bool>,
    /// The `GROUP RECOVER` with which the member's era began.
    pub forced: Option<Forced>,
}

/// The latest reply of another server. Any reply shows that the server is not gone.
#[derive(Clone, Debug)]
pub(crate) struct LastReply {
    pub at: Mono,
    pub has_primary: bool,
    /// Why the server has not taken the message.
    pub refusal: Option<String>,
}

impl Group {
    /// The reply to a message of another member. `None` before this server belongs to a group.
    pub fn standing(&self) -> Option<Standing> {
        // An overruled member keeps its era to itself. The next member that restarts would otherwise give way to it.
        let membership = self.membership().filter(|_| self.overruled_by().is_none())?;
        Some(Standing { membership, has_primary: Some(self.primary().is_some()), forced: self.forced() })
    }

    /// Handles the reply of the server at `by` to one of this member's messages.
    pub fn told(&mut self, by: &Address, standing: Standing, now: Mono) {
        self.now = now;
        let has_primary = standing.has_primary == Some(true);
        self.replies.insert(by.clone(), LastReply { at: now, has_primary, refusal: None });
        let record = &standing.membership.record;
        if self.group().is_none() {
            return self.handle_existing_group(by, &standing.membership);
        }
        // The address may now belong to another group.
        if self.group() != Some(record.group) {
            return self.notice_second_group(by);
        }
        self.notice_displacement(by);
        // A list with an impossible term would count as the newest for ever.
        let latest = record.term.max(standing.forced.map_or(Term(0), |forced| forced.term));
        if self.term().can_lead_to(latest) && self.overruled_by().is_none() && self.meet(by, &standing) {
            self.learn_membership(by, standing.membership);
        }
    }

    /// Reports that the server at `by` has replied without taking a message. `cause` is a sentence about that server.
    pub fn refused(&mut self, by: &Address, cause: String, now: Mono) {
        self.replies.insert(by.clone(), LastReply { at: now, has_primary: false, refusal: Some(cause) });
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.membership)?;
        self.has_primary.iter().try_for_each(|has_primary| write!(f, " {}", u8::from(*has_primary)))?;
        self.forced.iter().try_for_each(|forced| write!(f, " {} {}", forced.term.0, forced.at.0))
    }
}

impl FromStr for Standing {
    type Err = ();

    fn from_str(text: &str) -> Result<Standing, ()> {
        let mut numbers = text.split(' ').skip(3).map_while(|word| word.parse::<u64>().ok());
        let has_primary = numbers.next().map(|flag| flag == 1);
        let forced = numbers.next().zip(numbers.next());
        let forced = forced.map(|(term, at)| Forced { term: Term(term), at: UnixMs(at) });
        Ok(Standing { membership: text.parse()?, has_primary, forced })
    }
}
