//! The gate behind which replies wait until what they show is safe: written to the append-only file, in a group
//! committed, and secured if it is a key that has moved here. A session says how far each of these has to come, and the gate knows how far they are.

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

/// How far one of the things has come that replies wait for, and who waits for it.
///
/// There is no common queue: a reply that waits for the group alone would stand there behind one that also waits for
/// the disk.
pub(crate) struct Progress {
    /// Everything, while nobody has to wait.
    reached: u64,
    /// In the order of the positions that they wait for.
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

    /// Whether the session's output has to wait.
    #[inline]
    pub fn holds(&self, session: &Session) -> bool {
        let ReplyWait { log, committed, secured } = session.reply_wait;
        self.log.is_before(log) || self.committed.is_before(committed) || self.secured.is_before(secured)
    }
}

impl Progress {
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

    /// This much has been reached: the clients that need not wait for it any more.
    pub fn reach(&mut self, position: u64) -> impl Iterator<Item = ClientId> {
        self.reached = position;
        iter::from_fn(move || self.clients.pop_front_if(|(awaited, _)| *awaited <= position))
            .map(|(_, client)| client)
    }

    /// All clients that wait. They will not be woken.
    pub fn take_clients(&mut self) -> impl Iterator<Item = ClientId> + use<> {
        std::mem::take(&mut self.clients).into_iter().map(|(_, client)| client)
    }
}
