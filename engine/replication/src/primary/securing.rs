//! Requests to secure the stream: the replicas make what they have applied survive a loss of power, whatever
//! their `appendfsync` and save points are. A shard of a cluster does this before it takes keys that another
//! shard is going to delete. Otherwise:
//!
//! 1. A key that was saved long ago moves from shard X to shard Y, where it is a new write.
//! 2. X deletes the key.
//! 3. Y loses power before its next sync or snapshot, and the key is gone from both.
//!
//! The request is `REPLCONF GETACK` with a word in the place of `*`. Redis and Valkey
//! ignore the word, and merely acknowledge. A replica that has announced `capa secure` later adds
//! `SECURED <offset>` to its acknowledgements.

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_resp::encode_command;

use super::Primary;
use crate::ReplOffset;

/// What has to survive a loss of power. `Keys` includes `OpenSlots`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ToSecure {
    /// Which slots are being moved key by key. That is in nodes.conf.
    OpenSlots,
    /// The dataset, too.
    Keys,
}

/// How far an online replica has come with a request to secure the stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SecuringReplica {
    pub is_done: bool,
    /// The time since its last acknowledgement. A replica sends one each second.
    pub silent_for: Nanos,
}

impl ToSecure {
    fn word(self) -> &'static [u8] {
        match self {
            ToSecure::OpenSlots => b"secure-slots",
            ToSecure::Keys => b"secure-keys",
        }
    }

    fn request(self) -> BytesMut {
        let mut request = BytesMut::new();
        encode_command(&mut request, [&b"REPLCONF"[..], b"GETACK", self.word()].into_iter());
        request
    }

    /// What the argument of `REPLCONF GETACK` asks for, if anything.
    pub fn parse(word: &[u8]) -> Option<ToSecure> {
        [ToSecure::OpenSlots, ToSecure::Keys].into_iter().find(|what| what.word() == word)
    }
}

impl Primary {
    /// Appends the request to the stream. Returns the offset after it: an answer that names this offset or a
    /// later one comes from a replica that has read this request, and not merely an earlier one that asked
    /// for less.
    pub fn request_securing(&mut self, what: ToSecure, now: Mono) -> ReplOffset {
        assert!(!self.following, "a replica adds nothing to the stream");
        self.feed(what.request().freeze(), 1, now);
        self.history.offset
    }

    /// The progress of the replicas that read the stream, with the request that ends at `offset`. Of a
    /// replica that does not know such requests, no more can be expected than that it has applied the stream.
    pub fn securing_replicas(&self, offset: ReplOffset, now: Mono) -> impl Iterator<Item = SecuringReplica> {
        // Redis answers with the offset before the request, and names the one behind it only a second later.
        // The two requests differ by one byte, which is less than any command, so the longer one serves for
        // both.
        let before_request = ReplOffset(offset.0.saturating_sub(ToSecure::OpenSlots.request().len() as u64));
        self.replicas.values().filter(|replica| replica.is_online()).map(move |replica| SecuringReplica {
            is_done: if replica.capabilities.secure {
                replica.secured_offset >= Some(offset)
            } else {
                replica.has_applied(before_request)
            },
            silent_for: replica.since_acknowledgement(now),
        })
    }
}
