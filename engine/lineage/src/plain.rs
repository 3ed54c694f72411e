//! The state of the rules at one server, and the calls that concern all its parts.

use squall_clock::Mono;

use crate::catch_up::CatchUp;
use crate::conflicts::Conflicts;
use crate::decisions::Decisions;
use crate::doubt::Doubt;
use crate::empty_start::Start;
use crate::event::{Event, Events};
use crate::files::Files;
use crate::mandate::{Claim, Mandate};
use crate::order::Order;
use crate::peers::{Peers, Storage};
use crate::situation::{Role, Situation};
use crate::tracker::Tracker;

#[derive(Clone)]
pub struct Plain {
    pub(crate) decisions: Decisions,
    pub(crate) files: Files,
    pub(crate) tracker: Tracker,
    pub(crate) start: Start,
    pub(crate) peers: Peers,
    /// From the order to catch up until the next role.
    pub(crate) catch_up: Option<CatchUp>,
    /// While the role is the recorded one, against the configuration.
    pub(crate) doubt: Option<Doubt>,
    /// At a primary that most of its sentinels have named.
    pub(crate) mandate: Option<Mandate>,
    pub(crate) conflicts: Conflicts,
    /// The order that the server has yet to carry out. A later one replaces it.
    pub(crate) order: Option<Order>,
    pub(crate) events: Events,
}

/// Whether sentinels may promote a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fitness {
    pub has_data: bool,
    pub may_lead: bool,
}

impl Plain {
    /// The rules of a process that has just begun, or whose group has ended.
    pub fn new(decisions: Decisions, now: Mono) -> Plain {
        Plain {
            decisions,
            files: Files::default(),
            tracker: Tracker::default(),
            start: Start::at(now),
            peers: Peers::default(),
            catch_up: None,
            doubt: None,
            mandate: None,
            conflicts: Conflicts::default(),
            order: None,
            events: Events::default(),
        }
    }

    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.0.pop_front()
    }

    /// Takes the order, which the server has to carry out now. It must not call this within a request, so that a
    /// transaction belongs to the old role as a whole.
    pub fn poll_order(&mut self) -> Option<Order> {
        self.order.take()
    }

    #[inline]
    pub fn has_order(&self) -> bool {
        self.order.is_some()
    }

    /// Does all that depends on the time.
    pub fn review(&mut self, server: &Situation<'_>, storage: Storage, claims: &[Claim<'_>]) {
        self.review_peers(server, storage);
        self.review_catch_up(server);
        match server.role {
            Role::Leading => self.call_predecessor(server),
            _ => self.call_primary(server),
        }
        self.review_mandate(server, claims);
        self.review_conflicts(server, claims);
        self.review_doubt(server);
    }

    pub fn decisions(&self) -> &Decisions {
        &self.decisions
    }

    pub fn decisions_mut(&mut self) -> &mut Decisions {
        &mut self.decisions
    }
}

impl Fitness {
    /// Judges a replica. It must not be promoted if it has never had the data, if its data was given up, if it refuses its
    /// primary, or if a crash would take its data back. `rules` is `None` in a cluster or a group.
    pub fn of(rules: Option<&Plain>, holds_dataset: bool, refuses: bool, keeps_dataset: bool) -> Fitness {
        let has_data = holds_dataset && !rules.is_some_and(Plain::has_abandoned_data);
        // A cache that keeps no dataset prefers an empty primary to none.
        let has_enough = has_data || !keeps_dataset;
        Fitness { has_data, may_lead: has_enough && !refuses && !rules.is_some_and(Plain::awaits_files) }
    }
}
