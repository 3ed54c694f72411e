//! What the dataset tells a test or the simulator about its keys. The node passes these facts on with its own.

use bytes::Bytes;
use squall_resp::Args;
use xxhash_rust::xxh3::xxh3_64;

use crate::table::{Command, Flag};
use crate::{ClientId, Dataset};

/// A list that exists only while somebody observes. Otherwise a report costs one comparison.
pub struct FactList<F>(Option<Vec<F>>);

impl<F> Default for FactList<F> {
    fn default() -> FactList<F> {
        FactList(None)
    }
}

impl<F> FactList<F> {
    pub(crate) fn new(is_observed: bool) -> FactList<F> {
        FactList(is_observed.then(Vec::new))
    }

    #[inline(always)]
    pub fn is_observed(&self) -> bool {
        self.0.is_some()
    }

    #[inline(always)]
    pub fn report(&mut self, fact: impl FnOnce() -> F) {
        if let Some(list) = &mut self.0 {
            std::hint::cold_path();
            list.push(fact());
        }
    }

    /// Takes the facts since the last call. The first call begins the list.
    pub fn take(&mut self) -> Vec<F> {
        self.0.replace(Vec::new()).unwrap_or_default()
    }
}

/// The node's `Fact` explains the variants.
pub enum DataFact {
    Read { client: ClientId, reply_at: u64, keys: Vec<KeyHash> },
    Changed { key: KeyHash },
    Removed { db: usize, key: Bytes, cause: Cause },
    Flushed { db: usize },
}

/// Stands for the name of a key, in whichever database. It spares the simulator an allocation for each look-up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct KeyHash(u64);

impl KeyHash {
    #[cold]
    pub fn of(key: &[u8]) -> KeyHash {
        KeyHash(xxh3_64(key))
    }
}

/// Why a key has lost its value, or a part of it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    /// A client's command has deleted or updated the key, as DEL, SET and LTRIM do. One that only inserts, such as
    /// APPEND, is not reported.
    Command,
    Expiry,
    Eviction,
    /// The keys of its slot were deleted, usually because another node owns it.
    Slot,
}

impl Dataset {
    #[inline(always)]
    pub(crate) fn report_removal(&mut self, db: usize, key: &[u8], cause: Cause) {
        self.facts.report(|| DataFact::Removed { db, key: Bytes::copy_from_slice(key), cause });
    }

    /// Only the invariants of a group need this fact.
    #[inline(always)]
    pub(crate) fn report_change(&mut self, key: &[u8]) {
        if self.facts.is_observed() && self.observer.unwritten.is_for_group() {
            self.facts.report(|| DataFact::Changed { key: KeyHash::of(key) });
        }
    }

    #[inline(always)]
    pub(crate) fn report_look_up(&mut self, key: &[u8]) {
        self.looked_up.report(|| KeyHash::of(key));
    }

    /// A load only repeats what was reported when it happened first.
    pub(crate) fn report_flush(&mut self, db: usize) {
        if !self.loading {
            self.facts.report(|| DataFact::Flushed { db });
        }
    }

    /// Reports the keys from which a command that has changed the dataset takes data. A script is no write: each of its
    /// commands comes here by itself. A replayed command was reported where it ran first.
    #[cold]
    pub fn report_write<S: Copy>(&mut self, command: &Command<S>, db: usize, args: Args<'_>) {
        if !command.flags.has(Flag::Write) || self.caller.is_primary_link || self.loading {
            return;
        }
        for key in command.find_keys(args).unwrap_or_default() {
            if key.flags.may_remove() {
                self.report_removal(db, args.at(key.index), Cause::Command);
            }
        }
    }

    /// Begins to watch the look-ups for one client, whose next byte of output has the position `reply_at`. The
    /// result has to be passed to [`Dataset::end_replies`].
    #[inline(always)]
    pub fn begin_replies(&mut self, reply_at: impl FnOnce() -> u64) -> Option<Replies> {
        self.facts.is_observed().then(|| Replies {
            reply_at: reply_at(),
            outer: std::mem::replace(&mut self.looked_up, FactList::new(true)),
        })
    }

    /// Reports a read if a key was looked up since [`Dataset::begin_replies`]. `answered` is the client, unless it is
    /// shown nothing.
    #[inline(always)]
    pub fn end_replies(&mut self, replies: Option<Replies>, answered: Option<ClientId>) {
        if let Some(Replies { reply_at, outer }) = replies
            && let keys = std::mem::replace(&mut self.looked_up, outer).take()
            && let Some(client) = answered.filter(|_| !keys.is_empty())
        {
            self.facts.report(|| DataFact::Read { client, reply_at, keys });
        }
    }
}

/// The replies to one client that are being written.
pub struct Replies {
    reply_at: u64,
    /// A blocked client is served in the middle of another one's batch.
    outer: FactList<KeyHash>,
}
