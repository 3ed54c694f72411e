//! Securing: a shard makes its data survive a power failure of all its nodes, before another copy is deleted.
//!
//! The persistence settings limit how old a *write* can be that a crash loses. But a key that moves between
//! shards is a new write at its target. Without securing, a crash could therefore lose keys of any age:
//!
//! 1. The source has had a key on disk for months, and sends it to the target.
//! 2. The target confirms the key while it has it only in memory, and the source deletes it.
//! 3. The power fails, and neither shard has the key.
//!
//! These steps wait for securing:
//!
//! - the target's ACCEPTED and READY in an atomic migration;
//! - the replies to SETSLOT IMPORTING and MIGRATING, and to the RESTORE that MIGRATE sends;
//! - the manager's order to take a copy from a shard.
//!
//! The reply to FLUSHALL waits here too, at a server that has only snapshots. It waits for the next one, because a
//! crash would otherwise bring back all keys of the last.
//!
//! Each of them makes a numbered **request**. One **cycle** runs at a time, and serves all requests that were
//! made before it began. A cycle waits until this node's dataset (`persistence::securing`) and its nodes.conf
//! are on disk. At a primary it also waits for the replicas to secure theirs, because any of them may be
//! elected after the crash.

use std::task::Poll;

use squall_clock::{Mono, Nanos};
use squall_commands::{ClientId, Engine, Session};
use squall_replication::{SecuringReplica, ToSecure};

use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::LinkId;
use crate::persistence::DiskGoal;

/// How often a primary repeats its request. A replica that has connected since the last one has not read it.
const ASK_PERIOD: Nanos = Nanos::from_millis(500);
/// A cycle stops waiting for a member of a group that has been silent this long, because a majority is
/// enough.
const MEMBER_SILENCE_MAX: Nanos = Nanos::from_secs(3);

#[derive(Default)]
pub(crate) struct Securing {
    /// The number of the latest request.
    requested: u64,
    /// What the next cycle has to secure: the most that any request since the start of the last cycle asks
    /// for.
    next: Option<ToSecure>,
    /// The next cycle has to save a snapshot.
    needs_snapshot: bool,
    /// The current batch of requests has a FLUSHALL whose reply has to wait for a snapshot.
    pub has_flushed: bool,
    /// The link over which this replica's primary has sent the latest request for the next cycle.
    asked_over: Option<LinkId>,
    cycle: Option<Cycle>,
    /// When the latest cycle began.
    began: Mono,
}

struct Cycle {
    /// The number of the latest request that this cycle serves.
    serves: u64,
    /// What the shard has to secure. `None` if the cycle only saves a snapshot.
    what: Option<ToSecure>,
    /// The goal of the snapshot that has to be saved. `None` once it is.
    snapshot: Option<u64>,
    /// What the disk has to reach for the dataset. `None` once it has, or if the cycle needs no keys.
    dataset: Option<DiskGoal>,
    /// The generation of nodes.conf that has to be saved. `None` once it is.
    nodes_conf: Option<u64>,
    /// The offset that follows this primary's first request to its replicas, and the time of its latest one.
    asked: Option<(u64, Mono)>,
    /// The link over which this replica answers its primary, and the offset that it confirms.
    answer: Option<(LinkId, u64)>,
}

impl Securing {
    #[inline]
    pub fn is_busy(&self) -> bool {
        self.next.is_some() || self.needs_snapshot || self.cycle.is_some()
    }

    #[inline]
    pub fn awaits_snapshot(&self) -> bool {
        self.cycle.as_ref().is_some_and(|cycle| cycle.snapshot.is_some())
    }
}

impl Subsystems {
    /// Asks to secure all that has happened until the end of this turn. Returns the number for `is_secured`.
    pub fn request_securing(&mut self, what: ToSecure) -> u64 {
        self.securing.next = self.securing.next.max(Some(what));
        self.securing.requested += 1;
        self.due.mark(Phase::Persist);
        self.securing.requested
    }

    /// Whether the request with this number is over. That includes a failed request, so `fail_securing` deals
    /// with those who depend on it before this becomes true.
    pub fn is_secured(&self, request: u64) -> bool {
        !self.effects.gate.secured.is_before(request)
    }

    /// Holds back the replies to a batch that has brought a moved key. The source deletes its copy as soon as
    /// it gets the reply.
    #[cold]
    pub(super) fn hold_until_secured(&mut self, engine: &mut Engine, session: &mut Session) {
        engine.has_taken_moved_key = false;
        let request = self.request_securing(ToSecure::Keys);
        self.effects.gate.hold_until_secured(session, request);
    }

    /// Notes that FLUSHALL has been executed. A log keeps it as it keeps any write.
    pub(super) fn note_flush(&mut self, engine: &Engine) {
        let has_only_snapshots = !engine.config.appendonly && !engine.config.save.is_empty();
        let is_of_client = !engine.data.loading && !self.replication.is_following();
        self.securing.has_flushed |= has_only_snapshots && is_of_client;
    }

    /// Holds back the replies to a batch with FLUSHALL until a snapshot has replaced the one with the flushed keys.
    #[cold]
    pub(super) fn hold_until_saved(&mut self, session: &mut Session) {
        self.securing.has_flushed = false;
        self.securing.needs_snapshot = true;
        self.securing.requested += 1;
        self.due.mark(Phase::Persist);
        self.effects.gate.hold_until_secured(session, self.securing.requested);
    }

    /// Handles a request to secure that this replica's primary has sent over `link`.
    pub(super) fn secure_for_primary(&mut self, what: ToSecure, link: LinkId) {
        self.securing.asked_over = Some(link);
        self.request_securing(what);
    }

    /// Requests a cycle each second while slots are being imported, which keeps the shard's import logs open
    /// and synced. Little is then left to do when clients are paused for the handover.
    pub(super) fn keep_imports_secured(&mut self, engine: &Engine) {
        self.persistence.expect_imports(engine);
        let has_rested = engine.data.now.mono.since(self.securing.began) >= Nanos::from_secs(1);
        if has_rested && !self.securing.is_busy() && !self.replication.is_following() {
            self.request_securing(ToSecure::Keys);
        }
    }

    /// Ends the cycles that are done, and begins the next one. All writes are flushed by now.
    pub(super) fn poll_securing(&mut self, engine: &mut Engine) {
        while let Some(mut cycle) = self.securing.cycle.take().or_else(|| self.begin_cycle(engine)) {
            match self.poll_cycle(engine, &mut cycle) {
                Poll::Pending => {
                    self.securing.cycle = Some(cycle);
                    return;
                }
                Poll::Ready(result) => self.end_cycle(engine, &cycle, result),
            }
        }
    }

    fn begin_cycle(&mut self, engine: &Engine) -> Option<Cycle> {
        // A suspended script has changed the dataset, and no log has its writes yet.
        if !self.securing.is_busy() || engine.scripts.is_suspended() {
            return None;
        }
        let what = self.securing.next.take();
        self.securing.began = engine.data.now.mono;
        Some(Cycle {
            serves: self.securing.requested,
            what,
            snapshot: std::mem::take(&mut self.securing.needs_snapshot)
                .then(|| self.persistence.snapshot_goal()),
            dataset: (what == Some(ToSecure::Keys)).then(|| self.persistence.begin_securing()),
            nodes_conf: self.cluster_state.protocol().and_then(|cluster| cluster.pending_save()),
            asked: None,
            answer: self.securing.asked_over.take().map(|link| (link, self.replication.offset())),
        })
    }

    fn poll_cycle(&mut self, engine: &mut Engine, cycle: &mut Cycle) -> Poll<Result<(), String>> {
        if let Some(goal) = cycle.dataset
            && self.persistence.poll_securing(engine, goal)?.is_ready()
        {
            cycle.dataset = None;
        }
        if let Some(goal) = cycle.snapshot
            && self.persistence.poll_snapshot(goal)?.is_ready()
        {
            cycle.snapshot = None;
        }
        let cluster = self.cluster_state.protocol();
        cycle.nodes_conf.take_if(|generation| cluster.is_none_or(|it| !it.is_saving(*generation)));
        let have_replicas_secured = self.replication.is_following() || self.poll_replicas(engine, cycle);
        if cycle.dataset.is_none()
            && cycle.snapshot.is_none()
            && cycle.nodes_conf.is_none()
            && have_replicas_secured
        {
            Poll::Ready(Ok(()))
        } else {
            Poll::Pending
        }
    }

    /// Sends the replicas the request to secure, if it is due. Returns true when enough of them have
    /// answered.
    fn poll_replicas(&mut self, engine: &mut Engine, cycle: &mut Cycle) -> bool {
        let Some(what) = cycle.what else { return true };
        let now = engine.data.now.mono;
        // No earlier answer of a replica may count before this cycle has asked.
        let awaited = cycle.asked.map_or(u64::MAX, |(offset, _)| offset);
        let replicas: Vec<SecuringReplica> = self.replication.securing_replicas(awaited, now).collect();
        let is_done = match self.group_state.running() {
            // A group needs a majority of copies, including this node's. Any majority that later elects a
            // primary then has a member with the keys.
            Some(state) => {
                let copies = 1 + replicas.iter().filter(|replica| replica.is_done).count();
                let is_awaited = |it: &SecuringReplica| !it.is_done && it.silent_for < MEMBER_SILENCE_MAX;
                copies > state.group.members().len() / 2 && !replicas.iter().any(is_awaited)
            }
            None => replicas.iter().all(|replica| replica.is_done),
        };
        let may_ask = !replicas.is_empty() && cycle.asked.is_none_or(|(_, at)| now >= at + ASK_PERIOD);
        if !is_done
            && may_ask
            && let Some(offset) = self.replication.ask_to_secure(engine, &mut self.effects, what)
        {
            // The first offset stays the goal. If each repetition moved it, a slow replica might never reach
            // it.
            cycle.asked = Some((awaited.min(offset), now));
        }
        is_done
    }

    fn end_cycle(&mut self, engine: &mut Engine, cycle: &Cycle, result: Result<(), String>) {
        // A replica answers even if its disk has failed. Otherwise one broken disk would stop every move to
        // the shard, and also the drain of the node with that disk.
        if let Some(answer) = cycle.answer {
            self.replication.answer_secured(engine, &mut self.persistence, &mut self.effects, answer);
        }
        match result {
            Ok(()) => self.effects.release_secured(cycle.serves),
            Err(cause) => {
                self.fail_opened_slots(engine, &cause);
                self.fail_securing(engine, &cause);
            }
        }
    }

    /// Fails the open requests after a change of role, because the shard's new primary may not have the keys.
    pub(super) fn cancel_securing(&mut self, engine: &mut Engine) {
        if self.securing.is_busy() {
            self.fail_securing(engine, "its role has changed");
        }
    }

    /// Fails all requests that have no answer yet.
    fn fail_securing(&mut self, engine: &mut Engine, cause: &str) {
        let Securing { requested, began, .. } = self.securing;
        self.securing = Securing { requested, began, ..Securing::default() };
        // The source keeps a key for which it gets no reply. An error would claim that this node has not
        // stored it.
        let unanswered = self.effects.gate.secured.take_clients();
        self.close_without_reply(engine, unanswered);
        self.cluster_not_secured(engine, cause);
        self.effects.release_secured(requested);
    }

    /// Closes clients without the replies that wait for them.
    pub(super) fn close_without_reply(
        &mut self,
        engine: &mut Engine,
        clients: impl Iterator<Item = ClientId>,
    ) {
        for id in clients {
            if let Some(client) = engine.clients.get_mut(id) {
                client.discard_output();
                // The proxy must not deliver a later reply in place of a discarded one.
                self.proxy.forget(&mut self.effects, id);
                self.effects.close_client(engine, id);
            }
        }
    }
}
