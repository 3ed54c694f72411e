//! Slot migration within a turn: the steps of the migrator that need this server's commands or replicas.

use bytes::BytesMut;
use squall_cluster::{JobId, MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord, RecordKind};
use squall_commands::{CommandError, CommandResult, Engine, Role, Session};
use squall_group::Kept;
use squall_replication::ToSecure;
use squall_resp::Args;

use crate::cluster::slot_migration::{Context, LinkEnd, Recording, SlotMigrator, records, subject_of};
use crate::effect::LinkId;
use crate::group;
use crate::node::subsystems::Subsystems;
use crate::node::turn::Phase;
use crate::slice;

impl Subsystems {
    /// Lets the migrator take a step. Returns `None` if the cluster protocol is not running.
    pub fn with_migrator<R>(
        &mut self,
        engine: &mut Engine,
        step: impl FnOnce(&mut SlotMigrator, &mut Context<'_>) -> R,
    ) -> Option<R> {
        let cluster = &mut self.cluster_state.running_mut()?.cluster;
        let now = engine.data.now;
        self.due.mark(Phase::Cluster);
        Some(step(&mut self.slot_migrator, &mut Context { engine, effects: &mut self.effects, cluster, now }))
    }

    pub(super) fn handle_migration_order(&mut self, engine: &mut Engine, order: MigrationOrder) {
        if let MigrationOrder::Record { job, record } = order {
            self.record_migration(engine, job, record.as_ref());
        } else if let MigrationOrder::SetKeysAside { slots } = order {
            // A group that syncs each write has acknowledged none that a restart could take.
            let is_lossless =
                self.group_state.is_configured() && matches!(group::kept(engine), Kept::Everything);
            if self.persistence.keeps_files(engine)
                && !is_lossless
                && slots.iter().any(|slot| engine.data.keys_in_slot(slot) > 0)
                && let Some(state) = self.cluster_state.running_mut()
            {
                state.set_aside_before_purge(engine);
            }
        } else {
            self.with_migrator(engine, |migrator, cx| migrator.carry_out(cx, order));
        }
        engine
            .data
            .propagation
            .feed_slot_migration(self.slot_migrator.watches_stream().then_some(subject_of));
        engine.data.observer.journal.keep_unread(self.slot_migrator.watches_stream());
    }

    /// Writes a migration's record to the stream, and begins to wait until it is safe. Without a `record`,
    /// the note says that the migration is over.
    fn record_migration(&mut self, engine: &mut Engine, job: JobId, record: Option<&MigrationRecord>) {
        if self.group_state.is_configured() && engine.data.role != Role::Primary {
            // This member is not the primary. The one that is has the earlier records, and continues from
            // them.
            return;
        }
        engine.note_whole_databases();
        records::write(engine, job, record);
        // The source's record needs no securing: its nodes.conf says that the slots are given away.
        let is_import = record.is_some_and(|record| record.kind != RecordKind::Granted);
        let securing = is_import.then(|| self.request_securing(ToSecure::Keys));
        // A confirmation names only the job, so the protocol would take that of an earlier record for this
        // one's.
        self.slot_migrator.recording.retain(|earlier| earlier.job != job);
        self.slot_migrator.recording.push(Recording { job, end: None, securing });
        self.replication.ask_replicas();
        self.cluster_state.report_records(engine);
    }

    /// Whether a record is logged, replicated and, for an import, secured. The migration waits for that, so
    /// that a successor of this primary knows of every step that the other shard has been told.
    pub(super) fn is_recorded(&self, engine: &Engine, recording: &Recording) -> bool {
        let Some((offset, log)) = recording.end else { return false };
        may_move_keys(engine)
            && !self.effects.gate.log.is_before(log.0)
            && self.survives_failover(offset)
            && recording.securing.is_none_or(|request| self.is_secured(request))
    }

    pub(super) fn report_recorded(&mut self, engine: &Engine) {
        while let Some(at) = self.slot_migrator.recording.iter().position(|it| self.is_recorded(engine, it)) {
            let job = self.slot_migrator.recording.remove(at).job;
            self.tell_cluster(engine, |cluster, now| cluster.migration_recorded(job, now));
        }
    }

    /// Whether there are keys to purge, and no snapshot has to set them aside first.
    pub fn may_purge(&self, engine: &Engine) -> bool {
        let Some(state) = self.cluster_state.running() else { return false };
        let has_work = !state.lost_slots.is_empty() || !self.slot_migrator.clearing.is_empty();
        has_work && state.foreign_keys.is_none() && may_move_keys(engine)
    }

    pub fn purge_slice(&mut self, engine: &mut Engine) {
        if self.cluster_state.check_whole_databases(engine, &mut self.effects) {
            let mut budget = slice::KEYS;
            while let Some(job) = self.slot_migrator.delete_keys(engine, &mut budget) {
                self.tell_cluster(engine, |cluster, now| cluster.migration_keys_deleted(job, now));
            }
            self.cluster_state.drop_lost_keys(engine, budget);
        }
    }

    pub fn may_migrate(&self, engine: &Engine) -> bool {
        let migrator = &self.slot_migrator;
        let links = &self.effects.links;
        migrator.watches_stream()
            && (migrator.may_copy(links) && may_move_keys(engine)
                || migrator.bridges.values().any(|bridge| bridge.has_work(engine, links)))
    }

    /// Runs one slice of the slot migrations. Outgoing keys are copied before incoming commands are applied,
    /// because a copy must not contain writes that have not been flushed yet.
    pub fn migrate_slice(&mut self, engine: &mut Engine) {
        let bytes = self.slot_migrator.share_of_slice();
        if may_move_keys(engine) {
            self.with_migrator(engine, |migrator, cx| migrator.copy_slice(cx, bytes));
        }
        for bridge in self.slot_migrator.bridges.values_mut() {
            bridge.copy(engine, &self.effects.links, bytes);
        }
        for link in self.slot_migrator.bridges.keys().copied().collect::<Vec<_>>() {
            self.read_bridge(engine, link);
        }
    }

    /// Forwards the writes of this server's clients to the targets of their slots.
    pub fn forward_to_targets(&mut self, engine: &mut Engine, stream: &[u8]) {
        let (slow, has_flushed) = self.slot_migrator.forward_writes(engine, &mut self.effects, stream);
        if has_flushed {
            self.tell_cluster(engine, |cluster, now| cluster.dataset_replaced(now));
        } else if !self.slot_migrator.bridges.is_empty() {
            self.due.mark(Phase::Cluster);
        }
        for slow in slow {
            self.effects.warning("A target of a slot migration does not keep up with the changes");
            self.effects.close_link(slow);
            self.with_migrator(engine, |migrator, cx| migrator.link_closed(cx, slow));
        }
    }

    pub fn slot_migration_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        self.bridge_data(engine, LinkEnd::Dialed(id), input);
        while self.with_migrator(engine, |migrator, cx| migrator.read_reply(cx, id, input)) == Some(true) {}
    }

    /// Passes `input` to the bridge that owns the connection `end`, if there is one.
    pub fn bridge_data(&mut self, engine: &mut Engine, end: LinkEnd, input: &[u8]) {
        if let Some(Some(link)) = self.with_migrator(engine, |it, cx| it.bridge_data(cx, end, input)) {
            self.read_bridge(engine, link);
        }
    }

    fn read_bridge(&mut self, engine: &mut Engine, link: MigrationLink) {
        let bytes = self.slot_migrator.share_of_slice();
        let Some(mut bridge) = self.slot_migrator.bridges.remove(&link) else { return };
        self.report_replication(engine);
        let read = bridge.read(engine, self, bytes);
        self.slot_migrator.bridges.insert(link, bridge);
        self.due.mark(Phase::Flush);
        self.with_migrator(engine, |migrator, cx| read.map_err(|why| migrator.fail_bridge(cx, link, &why)));
    }

    /// Lets the bridges act. They run after the protocol's events, so that a FLUSHALL ends an attempt before
    /// any slot is granted.
    pub(super) fn step_bridges(&mut self, engine: &mut Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        let migrator = &mut self.slot_migrator;
        let now = engine.data.now;
        let mut cx = Context { engine, effects: &mut self.effects, cluster: &mut state.cluster, now };
        let links: Vec<_> = migrator.bridges.keys().copied().collect();
        if links.into_iter().any(|link| migrator.step_bridge(&mut cx, link)) {
            self.due.mark(Phase::Cluster);
        }
    }

    /// Executes CLUSTER SYNCSLOTS, which comes from the other node of a migration or from this node's
    /// primary.
    pub fn sync_slots(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
    ) -> CommandResult {
        self.slot_migrator.check_memory(session.id)?;
        let step = args.at(2).to_ascii_uppercase();
        let rest: Vec<&[u8]> = args.iter().skip(2).collect();
        match (step.as_slice(), records::parse_foreign(&rest)) {
            (b"APPLY", _) => return self.apply_slots(engine, session, args),
            (b"NOTE", _) => records::replay(engine, session, args)?,
            (_, Some((job, record))) if session.is_primary_link() => {
                records::keep(engine, job, record.as_ref())
            }
            // Redis and Valkey pass the other steps of their protocols on to their replicas too, which need
            // not act.
            _ if session.is_primary_link() => return Ok(()),
            _ if session.deny_blocking => return Err(CommandError::Syntax),
            (b"ESTABLISH", Some((job, Some(import)))) => {
                self.report_replication(engine);
                let accepted =
                    self.with_migrator(engine, |it, cx| it.accept_valkey_source(cx, session, job, import));
                return accepted.expect("clients get here only in a cluster");
            }
            _ => {
                let message = MigrationMessage::parse_request(&rest).ok_or(CommandError::Syntax)?;
                self.report_replication(engine);
                self.with_migrator(engine, |migrator, cx| migrator.request(cx, session, message));
                return Ok(());
            }
        }
        self.cluster_state.report_records(engine);
        Ok(())
    }

    /// Executes the commands that the source has packed into `CLUSTER SYNCSLOTS APPLY`. The replicas and the
    /// append-only file get them as ordinary commands, without that wrapper.
    fn apply_slots(&mut self, engine: &mut Engine, session: &mut Session, args: Args<'_>) -> CommandResult {
        engine.data.propagation.suppress();
        let Some(mut incoming) = self.slot_migrator.incoming.remove(&session.id) else {
            return Err(CommandError::line("ERR There is nothing of that kind under way"));
        };
        let applied = match incoming.link {
            Some(_) => incoming.applier.apply(engine, self, args.get(3).unwrap_or_default()),
            None => Err("the migration is over".to_owned()),
        };
        self.slot_migrator.incoming.insert(session.id, incoming);
        if let Err(reason) = applied {
            self.effects.warning(format!(
                "What {} sends of its slots cannot be applied: {reason}",
                session.peer_address
            ));
            self.slot_migrator.check_memory(session.id)?;
            session.close_after_reply = true;
            return Err(CommandError::line(format!("ERR {reason}")));
        }
        Ok(())
    }
}

/// Whether keys may be copied or deleted for a migration now.
///
/// Only the primary may do so, because only it writes the shard's stream. It also has to wait for a suspended
/// script. Otherwise:
///
/// 1. The script increments a key, and the copy takes the new value to the target.
/// 2. The script ends, its writes are forwarded, and the target increments the key again.
fn may_move_keys(engine: &Engine) -> bool {
    engine.data.role == Role::Primary && !engine.scripts.is_suspended()
}
