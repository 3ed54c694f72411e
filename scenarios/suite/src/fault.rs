//! The faults that a run of a test can get. A run gets at most one.
//!
//! Only one real process runs, and its call is the *real operation*. Any second process is a *replay* of recorded
//! requests. A *lease* is a lock with a TTL.

use bytes::Bytes;
use squall_clock::Nanos;

use crate::data::Key;
use crate::recording::{Label, Request};

#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// The connection is reset before the server sees this request.
    Reset(Label),
    /// The connection is reset after the server has executed this request.
    LostReply(Label),
    /// A process runs the replay and dies. Time passes, and then the real operation runs as the restart.
    Crash {
        operation: String,
        replay: Replay,
        downtime: Nanos,
        /// The leases of the dead process. They expire during the downtime, however long their TTL is.
        leases: Vec<Key>,
        /// The application's clean-up runs before the restart.
        repairs: bool,
    },
    /// A second client runs `head` before the real operation begins, and `tail` after it has ended. Without a tail, this
    /// is the serial run with which races are compared.
    Around { operation: String, head: Replay, tail: Replay },
    /// The real operation is held before this request, while a second client runs the replay.
    Race {
        hold: Label,
        replay: Replay,
        /// The lease that expires during the hold.
        lease: Option<Key>,
        /// The real operation begins with the data that this earlier operation began with.
        rewind_to: Option<String>,
    },
    /// The server executes the first `gap` commands of this pipeline, then the replay, and then the other commands.
    RaceInPipeline { hold: Label, gap: usize, replay: Replay },
    /// The TTL of the key ends just before this request.
    Expiry { before: Label, key: Key },
    /// Before this request releases the lock, its lease ends and another client takes it.
    NextHolder { release: Label, lock: Key },
    /// A consumer loses its connection just before this request writes what it waits for.
    Disconnect { write: Label, consumer: Consumer },
}

/// Recorded requests, to be sent again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replay {
    pub(crate) requests: Vec<Request>,
    /// Whether DEL and UNLINK may get other replies than the recorded ones. Code that invalidates an entry of a
    /// cache goes on in the same way whether or not the entry was there.
    pub(crate) ignores_deletions: bool,
    /// Whether writes may report other counts, such as the length of a list after RPUSH. A call that was recorded
    /// with other data needs that.
    pub(crate) ignores_counts: bool,
    /// The keys that only count for statistics. The code does not look at their replies.
    pub(crate) statistics: Vec<Key>,
    /// The call of the same test that the requests come from. While the test is paused, its real code runs instead.
    pub(crate) call: Option<SecondCall>,
}

/// A call of a paused test that plays the second client, or the process that dies.
#[derive(Clone, Debug)]
pub(crate) struct SecondCall {
    pub(crate) operation: String,
    /// What it does from this request on does not count.
    pub(crate) stops_before: Option<Label>,
}

/// A background thread or task that waits for data.
#[derive(Clone, Debug)]
pub(crate) struct Consumer {
    /// Its request in the recording: a subscription, or the read that brought the data.
    pub(crate) request: Request,
    /// The masked strings that occur both in the awaited write and in the reply to that read. It is empty if they
    /// share none, as when a script composes the entry.
    pub(crate) payload: Vec<Bytes>,
}

impl Fault {
    /// The request at which it comes, unless it comes at the beginning of an operation.
    pub(crate) fn trigger(&self) -> Option<&Label> {
        match self {
            Fault::Reset(label)
            | Fault::LostReply(label)
            | Fault::Race { hold: label, .. }
            | Fault::RaceInPipeline { hold: label, .. }
            | Fault::Expiry { before: label, .. }
            | Fault::NextHolder { release: label, .. }
            | Fault::Disconnect { write: label, .. } => Some(label),
            Fault::Crash { .. } | Fault::Around { .. } => None,
        }
    }

    /// The operation that it hits.
    pub(crate) fn operation(&self) -> Option<&str> {
        match self {
            Fault::Crash { operation, .. } | Fault::Around { operation, .. } => Some(operation),
            _ => self.trigger()?.operation.as_deref(),
        }
    }

    /// The call that real code can make in the place of its replay.
    pub(crate) fn second_call(&self) -> Option<&SecondCall> {
        match self {
            Fault::Crash { replay, .. } | Fault::Race { replay, .. } | Fault::Around { head: replay, .. } => {
                replay.call.as_ref()
            }
            _ => None,
        }
    }

    /// With a replay, the real operation has to announce its beginning. It then gets fresh entropy, so that its tokens
    /// differ from the replay's as those of two processes would.
    pub(crate) fn has_replay(&self) -> bool {
        matches!(
            self,
            Fault::Crash { .. } | Fault::Around { .. } | Fault::Race { .. } | Fault::RaceInPipeline { .. }
        )
    }
}
