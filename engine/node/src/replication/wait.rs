//! WAIT and WAITAOF. A client waits until replicas, or disks, have its own last write, as an offset in the
//! stream and a position in the append-only file.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_commands::config::AppendFsync;
use squall_commands::node_control::WaitAofTarget;
use squall_commands::{ClientId, CommandResult, Engine, Session};
use squall_replication::{Position, ReplOffset};
use squall_resp::Reply;

use super::Replication;
use crate::effect::Effects;
use crate::persistence::LogPosition;
use crate::probes::Probe;

#[derive(Default)]
pub(super) struct WaitClients {
    clients: BTreeMap<ClientId, Waiter>,
    /// The replicas have to be asked for an acknowledgement. One request serves all clients that have begun
    /// to wait.
    asks_replicas: bool,
    /// The latest write for which a client has sent WAIT or WAITAOF.
    awaited_offset: u64,
    /// How far this server's append-only file is durable.
    log_durable: Option<LogPosition>,
    /// Whether no reply leaves before the append-only file is synced (`appendfsync always` outside a group).
    syncs_before_replies: bool,
}

/// A client that is blocked in WAIT or WAITAOF.
struct Waiter {
    /// The end of the client's last write in the stream.
    offset: ReplOffset,
    replicas: u64,
    /// What WAITAOF waits for. `None` for WAIT.
    disks: Option<Disks>,
    deadline: Option<Mono>,
}

/// The part of a WAITAOF that concerns this server's own disk.
#[derive(Clone, Copy)]
struct Disks {
    /// Whether the client waits for this server's append-only file.
    local: bool,
    /// The end of the client's last write in that file.
    log: LogPosition,
}

/// Where a client's last write is by now: whether on the local disk, and at how many replicas.
#[derive(Clone, Copy)]
struct Reached {
    local: bool,
    /// The write is not on the local disk yet, but will be before any reply leaves.
    is_syncing: bool,
    replicas: u64,
}

impl WaitClients {
    pub fn forget(&mut self, id: ClientId) {
        self.clients.remove(&id);
    }

    #[inline]
    pub fn next_timeout(&self, now: Mono, may_ask: bool) -> Option<Mono> {
        if self.asks_replicas && may_ask {
            Some(now)
        } else if self.clients.is_empty() {
            None
        } else {
            self.clients.values().filter_map(|waiter| waiter.deadline).min()
        }
    }

    pub fn take_ask_replicas(&mut self) -> bool {
        std::mem::take(&mut self.asks_replicas)
    }
}

impl Replication {
    /// Asks the replicas for an acknowledgement soon.
    pub fn ask_replicas(&mut self) {
        self.wait_clients.asks_replicas = true;
    }

    /// Whether every replica that is in sync has acknowledged `offset`.
    pub fn has_reached_all(&self, offset: u64) -> bool {
        self.primary.count_acknowledged(ReplOffset(offset)) >= self.primary.online_replicas().count()
    }

    /// `WAIT`, on a primary.
    pub fn wait(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        replicas: u64,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.wait_as(engine, session, replicas, None, timeout, reply)
    }

    /// `WAITAOF`, on a primary.
    pub fn wait_for_disks(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        wanted: WaitAofTarget,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let disks = Disks { local: wanted.local, log: LogPosition(session.last_write_aof_offset) };
        self.wait_as(engine, session, wanted.replicas, Some(disks), timeout, reply)
    }

    fn wait_as(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        replicas: u64,
        disks: Option<Disks>,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        assert!(!self.is_following(), "a replica has refused to wait");
        let offset = ReplOffset(session.last_write_replication_offset);
        let deadline = timeout.map(|timeout| engine.data.now.mono + timeout);
        let waiter = Waiter { offset, replicas, disks, deadline };
        // Replicas learn from the question that a client relies on a write, and then keep it for a primary that loses it.
        // So they are asked even if they have acknowledged it by themselves.
        let is_from_other_history = self.wait_clients.awaited_offset > self.offset_after_flush(engine);
        if replicas > 0 && (offset.0 > self.wait_clients.awaited_offset || is_from_other_history) {
            self.wait_clients.awaited_offset = offset.0;
            self.wait_clients.asks_replicas |= engine.config.imitated.is_none();
        }
        let reached = self.reached(&waiter);
        if waiter.is_satisfied(reached) || session.deny_blocking {
            waiter.answer(reached, reply);
            return Ok(());
        }
        session.reply_later();
        self.wait_clients.clients.insert(session.id, waiter);
        self.wait_clients.asks_replicas = true;
        Ok(())
    }

    /// Notes how far the append-only file is durable, as a place in the file and as a position in the stream.
    /// Answers clients in WAITAOF, and tells this server's primary.
    pub fn log_reached(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        durable: Option<LogPosition>,
        position: Option<Position>,
    ) {
        let history = self.primary.history().id;
        if let Some(primary_link) = self.role.link_mut() {
            // An offset of another history says nothing about which of this primary's writes are on the disk.
            let offset = position.filter(|position| position.id == history).map(|position| position.offset);
            primary_link.replica.set_durable_offset(offset, engine.data.now.mono);
        }
        let config = &engine.config;
        let syncs = durable.is_some()
            && engine.node_status.group.is_none()
            && config.appendfsync == AppendFsync::Always
            && !config.no_appendfsync_on_rewrite;
        let has_new_policy = std::mem::replace(&mut self.wait_clients.syncs_before_replies, syncs) != syncs;
        if std::mem::replace(&mut self.wait_clients.log_durable, durable) != durable || has_new_policy {
            self.answer_satisfied(engine, effects);
        }
    }

    /// `CLIENT UNBLOCK`. False if the client does not wait.
    pub fn unblock(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: ClientId,
        with_error: bool,
    ) -> bool {
        let Some(waiter) = self.wait_clients.clients.remove(&id) else { return false };
        let reached = self.reached(&waiter);
        effects.answer(engine, id, |reply| {
            if with_error {
                reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
            } else {
                waiter.answer(reached, reply)
            }
        });
        true
    }

    /// Answers clients whose condition is met.
    pub(super) fn answer_satisfied(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.answer_where(engine, effects, Waiter::is_satisfied);
    }

    /// Answers clients whose condition is met or whose timeout is over.
    pub(super) fn answer_overdue(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        self.answer_where(engine, effects, |waiter, reached| {
            waiter.is_satisfied(reached) || waiter.deadline.is_some_and(|deadline| deadline <= now)
        });
    }

    /// Fails all waiting clients, because this server becomes a replica. Its history may be replaced, and
    /// their offsets would then name other writes.
    pub fn unblock_all(&mut self, engine: &mut Engine, effects: &mut Effects) {
        for (id, _) in std::mem::take(&mut self.wait_clients.clients) {
            effects.probe(Probe::WaitUnblocked);
            effects.answer(engine, id, |reply| reply.error(ROLE_CHANGED));
        }
    }

    fn answer_where(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        is_answered: impl Fn(&Waiter, Reached) -> bool,
    ) {
        let mut waiting = std::mem::take(&mut self.wait_clients.clients);
        // Replicas are counted once for each offset.
        let mut counted: BTreeMap<(ReplOffset, bool), u64> = BTreeMap::new();
        waiting.retain(|id, waiter| {
            // The append-only file has been switched off during the wait, so it will never have the write.
            if !engine.config.appendonly && waiter.disks.is_some_and(|disks| disks.local) {
                effects.answer(engine, *id, |reply| reply.error(WaitAofTarget::NO_LOG));
                return false;
            }
            let replicas = *counted
                .entry((waiter.offset, waiter.disks.is_some()))
                .or_insert_with(|| self.count_replicas(waiter));
            let reached = self.reached_with(waiter, replicas);
            let answered = is_answered(waiter, reached);
            if answered {
                let in_time = waiter.is_satisfied(reached);
                effects.probe(if in_time { Probe::WaitAnswered } else { Probe::WaitExpired });
                effects.answer(engine, *id, |reply| waiter.answer(reached, reply));
            }
            !answered
        });
        self.wait_clients.clients = waiting;
    }

    fn reached(&self, waiter: &Waiter) -> Reached {
        self.reached_with(waiter, self.count_replicas(waiter))
    }

    fn reached_with(&self, waiter: &Waiter, replicas: u64) -> Reached {
        let local = self.is_logged(waiter);
        Reached { local, is_syncing: !local && self.wait_clients.syncs_before_replies, replicas }
    }

    fn is_logged(&self, waiter: &Waiter) -> bool {
        waiter
            .disks
            .is_some_and(|disks| self.wait_clients.log_durable.is_some_and(|durable| durable >= disks.log))
    }

    fn count_replicas(&self, waiter: &Waiter) -> u64 {
        let count = match waiter.disks {
            Some(_) => self.primary.count_durable(waiter.offset),
            None => self.primary.count_acknowledged(waiter.offset),
        };
        count as u64
    }
}

impl Waiter {
    fn is_satisfied(&self, reached: Reached) -> bool {
        // A replica's sync may end before this server's. An answer at that moment would say that there is no local copy,
        // and then wait at the reply gate until there is one.
        let local = self.disks.is_none_or(|disks| reached.local || !disks.local && !reached.is_syncing);
        local && reached.replicas >= self.replicas
    }

    fn answer(&self, reached: Reached, reply: &mut Reply<'_>) {
        if self.disks.is_some() {
            reply.array(2);
            reply.integer(i64::from(reached.local));
        }
        reply.integer(reached.replicas as i64);
    }
}

const ROLE_CHANGED: &str =
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";
