//! The gate at which replies wait until the data that they show is safe.
//!
//! A reply can wait for three things: the append-only file, the commit in a group, and the securing of a key
//! that has moved here. Each is measured by a growing number. A session stores the numbers that its output
//! needs, and the gate stores those that have been reached.

use std::collections::VecDeque;
use std::iter;

use squall_commands::session::ReplyWait;
use squall_commands::{ClientId, Session};

pub(crate) struct ReplyGate {
    /// Positions in the append-only file.
    pub log: Progress,
    /// Replication offsets that the group has committed.
    pub committed: Progress,
    /// The numbers of requests to secure the dataset.
    pub secured: Progress,
}

/// The progress of one of the three things that replies wait for, and the clients that wait for it.
///
/// Each has its own queue. In a common one, a reply that waits only for the group could be stuck behind one
/// that also waits for the disk.
pub(crate) struct Progress {
    /// The position that has been reached. `u64::MAX` lets every reply pass, as on a server without a group.
    reached: u64,
    /// The waiting clients, in the order of the positions that they wait for.
    clients: VecDeque<(u64, ClientId)>,
}

impl ReplyGate {
    pub fn new() -> ReplyGate {
        let open = || Progress { reached: u64::MAX, clients: VecDeque::new() };
        ReplyGate { log: open(), committed: open(), secured: Progress { reached: 0, ..open() } }
    }

    /// Holds the session's output back until the append-only file and the group have come that far.
    pub fn hold(&mut self, session: &mut Session, log: Option<u64>, committed: Option<u64>) {
        let ReplyWait { log: awaited_log, committed: awaited_commit, .. } = &mut session.reply_wait;
        self.log.hold(session.id, awaited_log, log);
        self.committed.hold(session.id, awaited_commit, committed);
    }

    /// Holds the session's output back until the request of this number to secure the dataset is answered.
    pub fn hold_until_secured(&mut self, session: &mut Session, request: u64) {
        self.secured.hold(session.id, &mut session.reply_wait.secured, Some(request));
    }

    /// Ends the session's wait for the append-only file.
    pub fn excuse_from_log(&mut self, session: &mut Session) {
        session.reply_wait.log = 0;
        self.log.clients.retain(|(_, client)| *client != session.id);
    }

    /// Whether the session's output has to wait.
    #[inline]
    pub fn holds(&self, session: &Session) -> bool {
        let ReplyWait { log, committed, secured } = session.reply_wait;
        self.log.is_before(log) || self.committed.is_before(committed) || self.secured.is_before(secured)
    }
}

impl Progress {
    /// Whether `position` has not been reached yet.
    #[inline]
    pub fn is_before(&self, position: u64) -> bool {
        position > self.reached
    }

    fn hold(&mut self, client: ClientId, awaited: &mut u64, position: Option<u64>) {
        if let Some(position) = position {
            *awaited = position;
            self.clients.push_back((position, client));
        }
    }

    /// Advances to `position`, and yields the clients whose wait for it is over.
    pub fn reach(&mut self, position: u64) -> impl Iterator<Item = ClientId> {
        self.reached = position;
        iter::from_fn(move || self.clients.pop_front_if(|(awaited, _)| *awaited <= position))
            .map(|(_, client)| client)
    }

    /// Removes all waiting clients. The gate will not wake them, so the caller has to close them.
    pub fn take_clients(&mut self) -> impl Iterator<Item = ClientId> + use<> {
        std::mem::take(&mut self.clients).into_iter().map(|(_, client)| client)
    }
}
