//! A group: three, five or seven servers that elect their primary with a Raft-style protocol and lose no acknowledged
//! write. [`Group`] is one member's part of it, as a state machine without input or output: leader election, commit, and
//! the lease under which the primary (Raft's leader) serves reads.
//!
//! It differs from Raft in three ways:
//! - The log is the ordinary replication stream, which this crate does not know. Only a [`Record`] in it names a term, and
//!   each primary begins with one. So a [`LogEnd`] is the term of the last record and an offset.
//! - A write is executed before it is committed, that is, held by a majority. Its reply waits.
//! - Storage may be lost. A member that may lack something that it has acknowledged is **short**: it counts for nothing
//!   until the group has given it a new number.
//!
//! The calling contract: after any call, poll events until there are none, then wait for input or for `poll_timeout`.
//! Messages may be lost, doubled or late. `docs/groups-reference.md` states the guarantee and the rules behind it.
#![forbid(unsafe_code)]

mod election;
mod founding;
mod group;
mod invariants;
mod lease;
mod members;
mod membership;
mod message;
mod primary;
mod readmission;
mod record;
mod recovery;
mod status;
mod storage;
mod stored;

pub use group::{Group, GroupEvent, GroupOptions, Service};
pub use invariants::Observed;
pub use members::{Member, MemberId, MemberList};
pub use membership::Membership;
pub use message::{Envelope, Hello, MemberReport, Message, Released, VoteReason};
pub use record::{GroupId, LogEnd, Record, Term};
pub use recovery::Past;
pub use squall_base::Address;
pub use status::{MemberState, MemberStatus};
pub use stored::{Kept, Stored};
