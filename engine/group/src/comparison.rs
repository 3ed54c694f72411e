//! Whether following a new primary would discard committed writes. The protocol rules that out, unless a majority has
//! lost them, or a member has gone back in time without any sign, as with a snapshot of its volume. The member that
//! still has them then holds the last copy, which the server saves first.
//!
//! So before it follows a primary that it has not elected, a member asks for that primary's history. The question is a
//! pre-vote for term zero, which is answered with the history and supports nobody.

use crate::group::{Group, GroupEvent, Replica, Role};
use crate::{LogEnd, MemberId, Message, Past, Term};

/// The term of a pre-vote that only asks for the history.
pub(crate) const QUESTION: Term = Term(0);

/// What a replica knows of its primary's history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Comparison {
    /// The replica waits for the answer, and does not follow yet.
    Asked,
    HasCommitted,
    LacksCommitted,
}

impl Group {
    /// Reports the committed position that the former process had noted in `group.conf`.
    pub fn remember_committed(&mut self, committed: Option<LogEnd>) {
        let held = committed.map(|committed| committed.min(self.end)).filter(|held| held.term > Term(0));
        self.update_stored(|stored| stored.held = held);
    }

    /// Whether this member knows its primary, but must not follow it yet.
    pub fn is_comparing(&self) -> bool {
        matches!(self.role, Role::Replica(Replica { comparison: Comparison::Asked, .. }))
    }

    /// Whether the primary of the last [`GroupEvent::Follow`] lacks writes that this member knows to be committed.
    pub fn would_discard_committed(&self) -> bool {
        matches!(self.role, Role::Replica(Replica { comparison: Comparison::LacksCommitted, .. }))
    }

    /// Follows a new primary at once if it is certain to have all committed writes, and asks it otherwise. Each
    /// heartbeat repeats the question.
    pub(crate) fn follow_or_ask(&mut self, primary: MemberId) {
        let term = self.term();
        // An ordinary vote goes only to a candidate whose log is not behind the voter's.
        let has_elected =
            self.stored.as_ref().is_some_and(|it| it.vote == Some(primary)) && !self.is_recovering();
        if has_elected || self.end.term == term || self.last_committed().is_none() {
            return self.follow(primary, Comparison::HasCommitted);
        }
        if let Role::Replica(replica) = &mut self.role {
            replica.comparison = Comparison::Asked;
        }
        self.send(primary, Message::PreVote { term: QUESTION, end: self.compared_end() });
    }

    /// Handles the history of `from`, which is in the term `own`.
    pub(crate) fn compare_history(&mut self, from: MemberId, own: Term, past: &Past) {
        let is_primary = matches!(&self.role, Role::Replica(replica) if replica.primary == Some(from));
        if is_primary && self.is_comparing() && own == self.term() {
            let lacks = self.last_committed().is_some_and(|committed| past.lacks(committed));
            self.follow(from, if lacks { Comparison::LacksCommitted } else { Comparison::HasCommitted });
        }
    }

    /// The last position in the append-only file that is known to be committed.
    fn last_committed(&self) -> Option<LogEnd> {
        let noted = self.stored.as_ref()?.held;
        noted.max(self.position_in_log(self.committed.min(self.end.offset))).filter(|it| it.term > Term(0))
    }

    fn follow(&mut self, primary: MemberId, comparison: Comparison) {
        let Some(address) = self.address_of(primary) else { return };
        if let Role::Replica(replica) = &mut self.role {
            replica.comparison = comparison;
        }
        self.events.push_back(GroupEvent::Follow(address));
    }
}
