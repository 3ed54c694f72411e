//! Slot migration within a turn: the steps of the migrator that need this server's writes to be flushed, its commands,
//! or its replicas.

use bytes::BytesMut;
use squall_cluster::{JobId, MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord};
use squall_commands::{CommandError, CommandResult, Engine, Role, Session};
use squall_resp::{Args, Reply};

use crate::cluster::slot_migration::{Context, KEYS_PER_SLICE, LinkEnd, Recording, SlotMigrator, records};
use crate::effect::LinkId;
use crate::node::turn::Subsystems;

impl Subsystems {
    /// None unless the cluster protocol runs.
    pub fn migrator<'a>(&'a mut self, engine: &'a mut Engine) -> Option<(&'a mut SlotMigrator, Context<'a>)> {
        let (cluster, now) = (&mut self.cluster_state.running_mut()?.cluster, engine.data.now);
        Some((&mut self.slot_migrator, Context { engine, effects: &mut self.effects, cluster, now }))
    }

    /// Lets the migrator take a step, and carries out what the protocol decides then.
    pub fn with_migrator<R>(
        &mut self,
        engine: &mut Engine,
        step: impl FnOnce(&mut SlotMigrator, &mut Context<'_>) -> R,
    ) -> Option<R> {
        let result = self.migrator(engine).map(|(migrator, mut cx)| step(migrator, &mut cx));
        self.poll_cluster(engine);
        result
    }

    pub(super) fn handle_migration_order(&mut self, engine: &mut Engine, order: MigrationOrder) {
        // Earlier writes belong to the copy, and the last ones are sent before COMPLETE.
        if let MigrationOrder::CopyKeys { .. }
        | MigrationOrder::Send { message: MigrationMessage::Complete, .. } = order
        {
            self.flush_writes(engine, None);
        }
        if let MigrationOrder::Record { job, record } = order {
            self.record_migration(engine, job, record.as_ref());
        } else if let Some((migrator, mut cx)) = self.migrator(engine) {
            migrator.carry_out(&mut cx, order);
        }
        engine.data.propagation.feeds_slot_migration = self.slot_migrator.watches_stream();
        engine.data.journal.keep_unread(self.slot_migrator.watches_stream());
    }

    fn record_migration(&mut self, engine: &mut Engine, job: JobId, record: Option<&MigrationRecord>) {
        if self.group_state.is_configured() && engine.data.role != Role::Primary {
            // The member that leads the group has the records, and continues.
            return;
        }
        engine.note_whole_databases();
        records::write(engine, job, record);
        self.flush_writes(engine, None);
        let (offset, log) = (self.replication.offset(), self.persistence.log.position());
        self.slot_migrator.recording.push(Recording { job, offset, log });
        self.replication.ask_replicas();
        self.cluster_state.report_records(engine);
    }

    /// Deletes and copies a slice of keys, and reports the records that are safe.
    pub(super) fn advance_migrations(&mut self, engine: &mut Engine) {
        let mut budget = KEYS_PER_SLICE;
        while let Some(job) = self.slot_migrator.delete_keys(engine, &mut budget) {
            self.flush_writes(engine, None);
            self.tell_cluster(engine, |cluster, now| cluster.migration_keys_deleted(job, now));
        }
        if self.slot_migrator.may_copy(&self.effects.links) {
            // The copier has to see all changes so far.
            self.flush_writes(engine, None);
            self.with_migrator(engine, SlotMigrator::copy_slice);
        }
        let (safe, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.slot_migrator.recording).into_iter().partition(|recording| {
                let logged = !self.effects.gate.log.is_before(recording.log.0);
                logged && self.survives_failover(recording.offset)
            });
        self.slot_migrator.recording = waiting;
        for Recording { job, .. } in safe {
            self.tell_cluster(engine, |cluster, now| cluster.migration_recorded(job, now));
        }
    }

    /// Forwards the writes of this server's clients to the targets of their slots.
    pub fn forward_to_targets(&mut self, engine: &mut Engine, stream: &[u8]) {
        let Some((migrator, mut cx)) = self.migrator(engine) else { return };
        for slow in migrator.forward_writes(&mut cx, stream) {
            self.effects.warning("A target of a slot migration does not keep up with the changes");
            self.effects.close_link(slow);
            self.with_migrator(engine, |migrator, cx| migrator.link_closed(cx, slow));
        }
    }

    pub fn slot_migration_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        self.bridge_data(engine, LinkEnd::Dialed(id), input);
        while self.with_migrator(engine, |migrator, cx| migrator.read_reply(cx, id, input)) == Some(true) {}
    }

    /// Takes input, if it is that of a bridge.
    pub fn bridge_data(&mut self, engine: &mut Engine, end: LinkEnd, input: &[u8]) {
        let Some((migrator, mut cx)) = self.migrator(engine) else { return };
        if let Some(link) = migrator.bridge_data(&mut cx, end, input) {
            self.advance_bridge(engine, link);
        }
    }

    /// Applies, copies and sends a slice.
    pub(super) fn advance_bridge(&mut self, engine: &mut Engine, link: MigrationLink) {
        if let Some(mut bridge) = self.slot_migrator.bridges.remove(&link) {
            let read = bridge.read(engine, self);
            self.slot_migrator.bridges.insert(link, bridge);
            // The copier has to see all changes so far, and a flush has to end the attempt before anything is granted.
            self.flush_writes(engine, None);
            self.poll_cluster(engine);
            if let Err(failure) = read {
                self.with_migrator(engine, |migrator, cx| migrator.fail_bridge(cx, link, &failure));
            }
        }
        while self.with_migrator(engine, |migrator, cx| migrator.step_bridge(cx, link)) == Some(true) {}
    }

    /// CLUSTER SYNCSLOTS.
    pub fn sync_slots(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.slot_migrator.check_memory(session.id)?;
        let (step, rest): (_, Vec<&[u8]>) = (args.at(2).to_ascii_uppercase(), args.iter().skip(2).collect());
        match (step.as_slice(), records::parse_foreign(&rest)) {
            (b"APPLY", _) => return self.apply_slots(engine, session, args),
            (b"NOTE", _) => records::replay(engine, session, args)?,
            (_, Some((job, record))) if session.is_primary_link() => {
                records::keep(engine, job, record.as_ref())
            }
            // Redis and Valkey pass the steps of their protocols on to their replicas.
            _ if session.is_primary_link() => return Ok(()),
            _ if session.deny_blocking => return Err(CommandError::Syntax),
            (b"ESTABLISH", Some((job, Some(import)))) => {
                let (migrator, mut cx) = self.migrator(engine).expect("clients get here only in a cluster");
                return migrator.accept_valkey_source(&mut cx, session, job, import);
            }
            _ => {
                let message = MigrationMessage::parse_request(&rest).ok_or(CommandError::Syntax)?;
                self.with_migrator(engine, |migrator, cx| migrator.request(cx, session, message));
                self.slot_migrator.reply_to_request(session, reply);
                return Ok(());
            }
        }
        self.cluster_state.report_records(engine);
        Ok(())
    }

    /// Commands from the source. They change this server like those of any client, with its replicas and its
    /// append-only file.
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
