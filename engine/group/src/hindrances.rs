//! Members that take part in the protocol, but cannot serve clients because of a long script, `CLIENT PAUSE` or
//! a disk that hangs.
//!
//! Such a member still votes, and learns who the primary is. A hindrance only makes it stand later or drop a message.
//! The protocol has to tolerate both anyway, so no hindrance can cause a stale read or a lost write.

use squall_clock::Nanos;

use crate::Group;

/// What keeps a member from doing all of its part.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Hindrances {
    /// The member lets the others stand for election first, because its clients are paused or an operator wants that.
    pub stands_last: bool,
    /// The member runs a script that cannot be stopped. It could not open a term, so it does not stand.
    pub cannot_lead: bool,
    /// A script has run for longer than `group-busy-timeout`, so the member helps to make no lease. If the group
    /// depends on this member, its primary then steps down. An endless script would otherwise block it for good.
    pub is_overdue: bool,
    /// For how long the member's append-only file has been waiting for one operation of its disk.
    pub log_wait: Nanos,
}

impl Group {
    /// Reports what hinders this member from now on.
    pub fn set_hindrances(&mut self, hindrances: Hindrances) {
        self.hindrances = hindrances;
    }

    /// Whether a primary has been elected whose opening this member does not have yet. The group commits nothing until
    /// a majority has it.
    pub fn lacks_opening(&self) -> bool {
        self.primary().is_some() && self.end.term < self.term()
    }
}
