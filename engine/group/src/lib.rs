//! A group: three or five servers that elect their primary among themselves and lose no acknowledged write. [`Group`]
//! is one member's part of the protocol, as a state machine without input or output. It decides which member leads,
//! what is committed, and whether this member may serve clients. The data travels on the ordinary replication stream,
//! which this crate does not know.
//!
//! Words:
//! - **term**: the number of an election. A term has at most one primary.
//! - **record**: a unit of the stream that belongs to the protocol. The first unit of each primary is a record with its
//!   term and the list of members ([`Record`]).
//! - **log end**: the term of the last record that a member has applied, and its offset ([`LogEnd`]). A term has one
//!   writer, so equal log ends mean equal data.
//! - **committed**: held by a majority of the members. Every later primary has it.
//! - **short**: said of a member that may lack something that it has acknowledged, as after the loss of its disk. It
//!   counts for nothing until the group has given it a new number.
//!
//! The calling contract: after any call, poll events until there are none, then wait for input or for `poll_timeout`.
//! Messages may be lost, doubled or late. `docs/groups.md` states the guarantee and the rules behind it.
#![forbid(unsafe_code)]

mod election;
mod founding;
mod group;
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
pub use members::{Member, MemberId, MemberList};
pub use membership::Membership;
pub use message::{Envelope, Hello, MemberReport, Message, Released, VoteReason};
pub use record::{GroupId, LogEnd, Record, Term};
pub use recovery::Past;
pub use squall_base::Address;
pub use status::{MemberState, MemberStatus};
pub use stored::{Kept, Stored};
