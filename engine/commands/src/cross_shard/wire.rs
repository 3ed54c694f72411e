//! How the messages of `squall-commit` travel on a proxy's link.
//!
//! ```text
//!   @round MESSAGE [COMMANDS]      a request; the commands of a part come with its hold
//!   [REPLY] or [REPLY [results]]   its reply, in the order of the link
//!   >[round NOTICE]                a push: a queued hold is granted, or a hold is broken
//! ```
//!
//! The words in capitals are in the format of the crate `postcard`, and the commands are in RESP. A SELECT among the commands
//! names the database of those that follow, and has no result. They begin in database 0.

use serde::{Deserialize, Serialize};
use squall_commit::{AttemptId, Offer, Question, Verb};

/// The name of the request.
pub const ROUND: &[u8] = b"@round";
/// What a notice begins with. An [`AttemptId`] and a [`squall_commit::Reply`] follow, in one string.
pub const NOTICE_PUSH: &[u8] = b">2\r\n$5\r\nround\r\n";
/// The word in the reply to PROXY LINK by which a server says that it takes these messages.
pub const CAPABILITY: &str = "cross-shard";
/// `REPLCONF settle-parts milliseconds`: the shard stores no new part for that long, and replies with the number of those
/// that it still has. Zero milliseconds end that.
pub const SETTLE_OPTION: &str = "settle-parts";

pub(crate) const UNKNOWN_USER: &str = "NOPERM The server that has the keys does not know this user";
pub(super) const UNKNOWN_COMMAND: &str = "ERR The server that has the keys does not know this command";

/// Variants and fields are added at the end only.
#[derive(Serialize, Deserialize)]
pub enum Message {
    /// `offer` comes with [`Verb::Hold`].
    Order { id: AttemptId, verb: Verb, offer: Option<Offer>, terms: Terms },
    /// The reply lists those that this server can answer, each with its answer.
    Questions(Vec<Question>),
}

/// What applies to a part beside its commands.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Terms {
    /// The keys that the link watches must not have changed.
    pub checks_watch: bool,
    /// None of the part's keys may exist, as for MSETNX.
    pub needs_absence: bool,
    /// Among how many parts the budget of one request is divided. `None` for a pipeline, whose commands each have their own.
    pub budget_shares: Option<usize>,
}

pub fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("all lengths are known")
}

pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
