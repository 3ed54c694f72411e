//! A group: three, five or seven servers that elect their primary with a Raft-style protocol and lose no
//! acknowledged write. [`Group`] is one member's part of it, as a state machine without input or output.
//!
//! # Terms
//!
//! - The **primary** is Raft's leader, and a **replica** is a follower. A **term** is the number of an
//!   election, and has at most one primary.
//! - The **stream** is the ordinary replication stream, which serves as Raft's log. This crate never sees its
//!   bytes. It knows only **offsets**, which count them.
//! - A **record** ([`Record`]) is an entry of the stream that names a term and the list of members. Each
//!   primary begins its term with one, the **opening**, and writes another for each change of the list.
//!   Writes carry no term, so a [`LogEnd`] is the term of the last record and an offset.
//! - An offset is **committed** when a majority holds the stream up to it, including the current primary's
//!   opening. Every later primary then has that part of the stream.
//! - A member that answers a heartbeat gives a **promise** neither to vote nor to stand for election for
//!   `group-timeout`. The promises of a majority give the primary a **lease**: a time in which no other
//!   primary can be elected.
//! - A member is **short** if it may lack something that it has acknowledged, for example after the loss of
//!   its disk. Otherwise it is **whole**. A short member counts in no majority. The one exception
//!   is a recovery, whose primary takes the answers of the members that it is bringing back.
//! - A member's **number** ([`MemberId`]) names one copy of the data. A short member becomes whole again
//!   under a new number.
//! - A **recovery**, or election by all, takes place when so many members are short that no majority is
//!   whole.
//!
//! # The normal course
//!
//! 1. Servers without a group exchange hellos. When all of them agree, and no member calls them, one founds the group and is its first
//!    primary (`founding`).
//! 2. The primary executes a write at once and appends it to the stream, but the server holds the reply back.
//!    Replicas acknowledge what they have stored. When the write is committed, the reply leaves (`primary`).
//! 3. The primary sends a heartbeat eight times in each `group-timeout`. The answers renew its lease, under
//!    which it serves reads without asking anybody (`lease`).
//! 4. When the heartbeats stop, a replica waits for the end of its promise, runs a pre-vote, and then asks
//!    for votes in a new term. The winner writes its opening (`election`).
//! 5. The former primary returns as a replica, and the server discards the part of its stream that the new
//!    primary lacks.
//!
//! Raft assumes that storage is never lost. A group does not: `readmission` brings a short member back, and
//! `recovery` chooses a primary when too many are short. `changes` adds and removes members, and `moving` follows them
//! to new addresses. `membership` and `standing` tell a member whom it talks to. `stored` and
//! `storage` keep `group.conf`, the file with a member's term and vote. `busy` keeps long commands from
//! causing elections, and `hindrances` keeps a member that cannot serve from blocking its group. `progress`
//! finds members that answer but store nothing. `comparison` notices a primary that lacks committed writes.
//! `reads` lets replicas serve reads.
//!
//! Operators have three procedures: `invitation` makes a group out of running servers, `ending` dissolves one, and
//! `forcing` goes on without a majority that is gone for good. If that majority returns, `meeting` decides who goes on.
//!
//! The examples in the comments have three members A, B and C, unless they say otherwise. Numbered events
//! show what would happen *without* the rule beside which they stand.
//!
//! # Calling contract
//!
//! After any call, poll events until there are none, then wait for input or for `poll_timeout`. Messages may
//! be lost, doubled or late. `docs/groups-reference.md` states the guarantees.
#![forbid(unsafe_code)]

mod busy;
mod changes;
mod comparison;
mod election;
mod ending;
mod forcing;
mod founding;
mod group;
mod hindrances;
mod invariants;
mod invitation;
mod lease;
mod meeting;
mod members;
mod membership;
mod message;
mod moving;
mod primary;
mod progress;
mod readmission;
mod reads;
mod record;
mod recovery;
mod standing;
mod status;
mod storage;
mod stored;

pub use changes::Refusal;
pub use forcing::Forced;
pub use founding::{LISTENING_TIMEOUTS, MEMBERS_MIN};
pub use group::{Group, GroupEvent, GroupOptions, Service};
pub use hindrances::Hindrances;
pub use invariants::Observed;
pub use invitation::Invitation;
pub use members::{Member, MemberId, MemberList};
pub use membership::{JOINING_MAX, Membership};
pub use message::{Envelope, Hello, MemberReport, Message, Released, VoteReason};
pub use moving::Move;
pub use reads::Questions;
pub use record::{GroupId, LogEnd, Record, Term};
pub use recovery::Past;
pub use squall_base::Address;
pub use standing::Standing;
pub use status::{MemberState, MemberStatus};
pub use stored::{Kept, Stored};
