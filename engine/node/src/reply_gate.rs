//! The gate at which replies wait until the data that they show is safe.
//!
//! A reply can wait for three things: the append-only file, the commit in a group, and the securing of a key
//! that has moved here. Each is measured by a growing number. A session stores the numbers that its latest
//! replies need, and the gate stores those that have been reached. At a member of a group, the commit takes the place
//! of the append-only file.
//!
//! A client's requests go on running while its replies wait, so that a pipeline does not stand still for each
//! sync or round trip. Its earlier replies then form *segments* with numbers of their own, and leave as soon as
//! these are reached.

use std::collections::{BTreeSet, VecDeque};
use std::iter;

use squall_commands::session::ReplyWait;
use squall_commands::{BlockedOn, Client, ClientId, Clients, Session};
use squall_replication::Position;

/// A client's requests stop when its replies wait for more than this much of the append-only file or of the
/// replication stream. The writes of all clients count, so a hanging disk costs this and one batch of each.
const UNSAFE_BYTES_MAX: u64 = 512 << 10;
/// They also stop when its output is held and has grown beyond this size.
const HELD_OUTPUT_BYTES_MAX: usize = 64 << 10;

pub(crate) struct ReplyGate {
    /// Positions in the append-only file.
    pub log: Progress,
    /// Replication offsets that the group has committed.
    pub committed: Progress,
    /// The numbers of requests to secure the dataset.
    pub secured: Progress,
    /// The clients whose output has been held in this turn, although they have sent no request in it.
    pub held_receivers: Vec<ClientId>,
    /// At a member of a group: where its stream ended at the last flush. `None` after its dataset has been replaced.
    pub stream_end: Option<Position>,
}

/// The progress of one of the three things that replies wait for, and the clients that wait for it.
///
/// Each has its own queue. In a common one, a reply that waits only for the group could be stuck behind one
/// that also waits for the disk.
pub(crate) struct Progress {
    /// The position that has been reached. `u64::MAX` lets every reply pass, as on a server without a group.
    reached: u64,
    /// The lowest position to which `reached` has gone back, until the clients beyond it are queued again.
    setback: Option<u64>,
    /// The waiting clients, in the order of the positions that they wait for.
    clients: VecDeque<(u64, ClientId)>,
}

impl ReplyGate {
    pub fn new() -> ReplyGate {
        let open = || Progress { reached: u64::MAX, setback: None, clients: VecDeque::new() };
        ReplyGate {
            log: open(),
            committed: open(),
            secured: Progress { reached: 0, ..open() },
            held_receivers: Vec::new(),
            stream_end: None,
        }
    }

    /// Holds the session's new output back until the append-only file and the group have come that far.
    #[inline]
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

    /// Queues the clients that wait again because the log's position has gone back. Otherwise:
    ///
    /// 1. With `appendfsync everysec`, a client gets its reply when position 100 is written, and leaves the queue.
    /// 2. The policy becomes `always`, and only position 50 is synced. So the gate holds the client again.
    /// 3. The sync finishes, but nobody wakes the client.
    pub fn requeue_for_log(&mut self, clients: &Clients) {
        let Some(setback) = self.log.setback.take() else { return };
        let waits = clients.iter().map(|client| (client.session.reply_wait.log, client.session.id));
        self.log.clients.extend(waits.filter(|(position, _)| *position > setback));
        self.log.clients.make_contiguous().sort_by_key(|(position, _)| *position);
    }

    /// Whether the session's latest output has to wait.
    #[inline]
    pub fn holds(&self, session: &Session) -> bool {
        !self.has_reached(session.reply_wait)
    }

    /// How many bytes at the start of the client's output may leave. `None` if nothing is held back.
    #[inline]
    pub fn output_limit(&self, client: &Client) -> Option<usize> {
        if has_incomplete_reply(client) {
            return Some(0);
        }
        self.holds(&client.session).then(|| client.segments.released_bytes(|wait| self.has_reached(wait)))
    }

    /// Whether the client's next request may run. If not, the client is woken when the gate advances.
    #[inline]
    pub fn has_room_for(&self, client: &Client) -> bool {
        let ReplyWait { log, committed, secured } = client.session.reply_wait;
        let is_full = || {
            self.log.is_far_before(log)
                || self.committed.is_far_before(committed)
                // These numbers say nothing about memory, so only one batch of moved keys may wait.
                || self.secured.is_before(secured)
                || client.output.len() > HELD_OUTPUT_BYTES_MAX
        };
        !self.holds(&client.session) || !is_full()
    }

    #[inline]
    fn has_reached(&self, ReplyWait { log, committed, secured }: ReplyWait) -> bool {
        !(self.log.is_before(log) || self.committed.is_before(committed) || self.secured.is_before(secured))
    }
}

/// Fixes what the client's output so far waits for, so that later output cannot delay it.
///
/// All of that output must have passed a flush, as it has between two turns. Otherwise the reply to a write
/// would wait only for the writes before it.
#[inline]
pub(crate) fn end_segment(client: &mut Client) {
    if client.output.has_slices() && !has_incomplete_reply(client) {
        client.segments.end_at(client.output.buffered_len(), client.session.reply_wait);
    }
}

/// Makes all clients forget the offsets that they have waited for, when the committed offset begins anew. Those that
/// still wait must have been closed. Otherwise:
///
/// 1. A client's last reply has waited for offset 1000.
/// 2. The node joins another group or takes a full sync, after which it knows only offset 10 to be committed.
/// 3. The gate holds the client again, and the client gets no more replies.
pub(crate) fn forget_commits(clients: &mut Clients) {
    for id in clients.ids().collect::<Vec<_>>() {
        if let Some(client) = clients.get_mut(id) {
            client.session.reply_wait.committed = 0;
            client.segments.clear();
        }
    }
}

/// While a script in a transaction is suspended, the reply to EXEC is incomplete. It is sent as a whole.
#[inline]
fn has_incomplete_reply(client: &Client) -> bool {
    client.session.blocked == Some(BlockedOn::Script)
}

impl Progress {
    /// Whether `position` has not been reached yet.
    #[inline]
    pub fn is_before(&self, position: u64) -> bool {
        position > self.reached
    }

    /// The position that has been reached, if it is before `end`.
    pub fn short_of(&self, end: u64) -> Option<u64> {
        self.is_before(end).then_some(self.reached)
    }

    pub fn has_clients(&self) -> bool {
        !self.clients.is_empty()
    }

    fn is_far_before(&self, position: u64) -> bool {
        position.saturating_sub(self.reached) > UNSAFE_BYTES_MAX
    }

    fn hold(&mut self, client: ClientId, awaited: &mut u64, position: Option<u64>) {
        // A client that awaits this position or a later one is in the queue already, and its replies leave in their order.
        let Some(position) = position.filter(|position| *position > *awaited) else { return };
        *awaited = position;
        // A read may wait for less than the writes before it.
        let place = self.clients.partition_point(|(earlier, _)| *earlier <= position);
        self.clients.insert(place, (position, client));
    }

    /// Advances to `position`, and yields the clients whose wait for it is over.
    pub fn reach(&mut self, position: u64) -> impl Iterator<Item = ClientId> {
        if position < self.reached {
            self.setback = Some(self.setback.map_or(position, |earlier| earlier.min(position)));
        }
        self.reached = position;
        iter::from_fn(move || self.clients.pop_front_if(|(awaited, _)| *awaited <= position))
            .map(|(_, client)| client)
    }

    /// Removes all waiting clients. The gate will not wake them, so the caller has to close them.
    pub fn take_clients(&mut self) -> impl Iterator<Item = ClientId> + use<> {
        // A client is in the queue once for each of its batches.
        let mut seen = BTreeSet::new();
        std::mem::take(&mut self.clients)
            .into_iter()
            .map(|(_, client)| client)
            .filter(move |client| seen.insert(*client))
    }
}
