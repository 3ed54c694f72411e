//! Blocked clients that other shards or servers have been told to release, and the replies that wait for their
//! confirmation. `crate::release` says why.

use std::collections::{BTreeSet, VecDeque};

use super::siblings::Body;
use crate::ReplyTicket;

#[derive(Default)]
pub struct Releases {
    /// The number of the latest release.
    last: u64,
    unconfirmed: BTreeSet<u64>,
    /// Whether a release has begun that no reply waits for yet.
    is_fresh: bool,
    /// Each waits for all releases up to its number.
    replies: VecDeque<(u64, HeldReply)>,
}

pub(crate) enum HeldReply {
    /// A count, or OK without one.
    ToClient(ReplyTicket, Option<i64>),
    ToShard(u16, Body),
}

impl Releases {
    /// Another server is being told to release a client. Returns the number for `Engine::confirm_release`.
    pub fn begin(&mut self) -> u64 {
        self.last += 1;
        self.unconfirmed.insert(self.last);
        self.is_fresh = true;
        self.last
    }

    /// Whether the reply to the command that has just run has to wait.
    pub(crate) fn take_fresh(&mut self) -> bool {
        std::mem::take(&mut self.is_fresh) && !self.unconfirmed.is_empty()
    }

    /// Holds a reply back until the releases so far are confirmed.
    pub(crate) fn hold(&mut self, reply: HeldReply) {
        self.replies.push_back((self.last, reply));
    }

    /// This release is confirmed. Returns the replies that need not wait any more.
    pub(crate) fn confirm(&mut self, number: u64) -> Vec<HeldReply> {
        self.unconfirmed.remove(&number);
        let first_open = self.unconfirmed.first().copied().unwrap_or(u64::MAX);
        let count = self.replies.partition_point(|(awaited, _)| *awaited < first_open);
        self.replies.drain(..count).map(|(_, reply)| reply).collect()
    }
}
