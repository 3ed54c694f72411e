//! Slot migration: copies keys to the target, forwards later changes, applies what a source sends, deletes what was
//! moved, and keeps records of it in the replication stream.

use std::collections::BTreeMap;

use bytes::BytesMut;
use squall_base::Address;
use squall_cluster::{JobId, MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord};
use squall_commands::session::BlockedOn;
use squall_commands::table::CommandLookup;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Role, Session};
use squall_resp::{Args, Limits, Parsed, Reply, RequestParser};
use squall_store::Slot;

use crate::cluster::slot_migration::commands::{
    SelectedJobs, redis_reply, requested_slots, selected_jobs, slots, valkey_reply,
};
use crate::cluster::slot_migration::copier::{Copier, Writes};
use crate::cluster::slot_migration::incoming::{Applier, Incoming, write_answer};
use crate::cluster::slot_migration::outgoing::{CHANGES_BYTES_MAX, Outgoing};
use crate::cluster::slot_migration::records::{parse, parse_foreign, text_of};
use crate::cluster::slot_migration::{KEYS_PER_SLICE, LinkEnd, Recording, incoming};
use crate::effect::{Effect, LinkId};
use crate::node::turn::Subsystems;
use crate::peers::{PeerLink, Purpose};

impl Subsystems {
    pub(super) fn handle_migration_order(&mut self, engine: &mut Engine, order: MigrationOrder) {
        if let Some(order) = self.order_bridge(engine, order) {
            self.carry_out_order(engine, order);
        }
        engine.data.propagation.feeds_slot_migration = self.slot_migrator.watches_stream();
        engine.data.journal.keep_unread(self.slot_migrator.watches_stream());
    }

    /// Everything before this moment belongs to the copy.
    pub(super) fn prepare_copy(&mut self, engine: &mut Engine) {
        self.flush_writes(engine, None);
        engine.data.propagation.feeds_slot_migration = true;
        engine.data.journal.keep_unread(true);
        self.slot_migrator.stream_db = engine.data.propagation.stream_database().unwrap_or(0);
    }

    fn carry_out_order(&mut self, engine: &mut Engine, order: MigrationOrder) {
        match order {
            MigrationOrder::Connect { link, host, port, .. } => {
                self.connect_migration(engine, link, host, port)
            }
            MigrationOrder::Close { link } => self.close_migration_link(engine, link),
            MigrationOrder::Send { link, message: words } => {
                self.send_migration_message(engine, link, &words)
            }
            MigrationOrder::CopyKeys { link, slots } => {
                let slots: Vec<Slot> = slots.iter().collect();
                self.prepare_copy(engine);
                let migrator = &mut self.slot_migrator;
                if let Some(LinkEnd::Dialled(id)) = migrator.link_ends.get(&link).copied() {
                    migrator.outgoing.get_mut(&id).expect("it was dialled").begin_copy(slots);
                }
            }
            MigrationOrder::DeleteKeys { job, slots } => {
                let slots = slots.iter().collect();
                self.slot_migrator.clearing.push_back((job, slots));
            }
            MigrationOrder::Record { job, record } => self.record_migration(engine, job, record.as_ref()),
        }
    }

    /// One slice of the work.
    pub(super) fn advance_migrations(&mut self, engine: &mut Engine) {
        self.clear_slice(engine);
        self.copy_slice(engine);
        self.check_recorded(engine);
    }

    fn clear_slice(&mut self, engine: &mut Engine) {
        let mut budget = KEYS_PER_SLICE;
        while budget > 0
            && let Some((job, slots)) = self.slot_migrator.clearing.front_mut()
        {
            let Some(slot) = slots.last().copied() else {
                let job = *job;
                self.slot_migrator.clearing.pop_front();
                self.flush_writes(engine, None);
                self.tell_cluster(engine, |cluster, now| cluster.migration_keys_deleted(job, now));
                continue;
            };
            let dropped = engine.purge_slot(slot, budget);
            if dropped < budget
                && let Some((_, slots)) = self.slot_migrator.clearing.front_mut()
            {
                slots.pop();
            }
            budget -= dropped;
        }
    }

    fn check_recorded(&mut self, engine: &mut Engine) {
        let (ready, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.slot_migrator.recording).into_iter().partition(|recording| {
                let logged = !self.effects.gate.log.is_before(recording.log.0);
                logged && self.survives_failover(recording.offset)
            });
        self.slot_migrator.recording = waiting;
        for Recording { job, .. } in ready {
            self.tell_cluster(engine, |cluster, now| cluster.migration_recorded(job, now));
        }
    }

    fn close_migration_link(&mut self, engine: &mut Engine, link: MigrationLink) {
        let migrator = &mut self.slot_migrator;
        match migrator.link_ends.remove(&link) {
            Some(LinkEnd::Dialled(id)) => {
                migrator.outgoing.remove(&id);
                self.effects.close_link(id);
            }
            Some(LinkEnd::Client(id)) => {
                if let Some(incoming) = migrator.incoming.get_mut(&id) {
                    incoming.link = None;
                }
                if let Some(client) = engine.clients.get_mut(id) {
                    client.session.close_after_reply = true;
                }
                self.effects.push(Effect::CloseClient(id));
            }
            None => {}
        }
    }

    fn send_migration_message(&mut self, engine: &mut Engine, link: MigrationLink, words: &MigrationMessage) {
        match self.slot_migrator.link_ends.get(&link).copied() {
            Some(LinkEnd::Dialled(id)) => {
                if *words == MigrationMessage::Complete {
                    // The last changes are sent before this message.
                    self.flush_writes(engine, None);
                }
                if let Some(outgoing) = self.slot_migrator.outgoing.get_mut(&id) {
                    outgoing.send_message(words, &mut self.effects);
                }
            }
            Some(LinkEnd::Client(id)) if self.slot_migrator.asking == Some(id) => {
                self.slot_migrator.answer = Some(words.clone());
            }
            Some(LinkEnd::Client(id)) => {
                self.answer(engine, id, |reply| incoming::write_answer(words, reply));
            }
            None => {}
        }
    }
}

impl Subsystems {
    pub(super) fn connect_migration(
        &mut self,
        engine: &Engine,
        link: MigrationLink,
        host: String,
        port: u16,
    ) {
        let peer =
            PeerLink::connect(engine, &mut self.effects, Purpose::SlotMigration, Address { host, port });
        self.slot_migrator.link_ends.insert(link, LinkEnd::Dialled(peer.id));
        self.slot_migrator.outgoing.insert(peer.id, Outgoing::new(engine, link, peer));
    }

    pub fn slot_migration_opened(&mut self, engine: &mut Engine, id: LinkId) {
        if let Some((_, channel, bridge)) = self.slot_migrator.bridge_at(LinkEnd::Dialled(id)) {
            bridge.connections[channel as usize]
                .peer
                .iter_mut()
                .for_each(|peer| peer.opened(&mut self.effects));
        }
        let Some(outgoing) = self.slot_migrator.outgoing.get_mut(&id) else { return };
        outgoing.peer.opened(&mut self.effects);
        let link = outgoing.link;
        self.tell_cluster(engine, |cluster, now| cluster.migration_opened(link, now));
    }

    pub fn slot_migration_closed(&mut self, engine: &mut Engine, id: LinkId) {
        self.bridge_end_closed(engine, LinkEnd::Dialled(id));
        let Some(outgoing) = self.slot_migrator.outgoing.remove(&id) else { return };
        self.slot_migrator.link_ends.remove(&outgoing.link);
        self.tell_cluster(engine, |cluster, now| cluster.migration_closed(outgoing.link, now));
    }

    /// Replies of the other side, line by line.
    pub fn slot_migration_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        self.bridge_data(engine, LinkEnd::Dialled(id), input);
        while let Some(outgoing) = self.slot_migrator.outgoing.get_mut(&id) {
            let link = outgoing.link;
            let message = match outgoing.peer.next_reply(input) {
                Ok(None) => return,
                Ok(Some(reply)) => MigrationMessage::parse_reply(reply.bytes.trim_ascii_end()),
                Err(_) => {
                    self.effects.close_link(id);
                    return self.slot_migration_closed(engine, id);
                }
            };
            self.tell_cluster(engine, |cluster, now| cluster.migration_message(link, message, now));
        }
        input.clear();
    }

    /// Copies some keys to each target, and reports the targets that have nearly everything.
    pub(super) fn copy_slice(&mut self, engine: &mut Engine) {
        if !self.slot_migrator.may_copy(&self.effects.links) {
            return;
        }
        // The copier has to see all changes so far.
        self.flush_writes(engine, None);
        let mut copied = Vec::new();
        for (id, outgoing) in &mut self.slot_migrator.outgoing {
            outgoing.copy(engine, &mut self.effects);
            let waiting_bytes = self.effects.links.waiting_bytes(*id);
            self.effects.push(Effect::WakeLink(*id));
            let is_done = outgoing.copier.as_ref().is_some_and(Copier::is_done);
            if is_done && !outgoing.reported && outgoing.is_little(waiting_bytes) {
                outgoing.reported = true;
                copied.push(outgoing.link);
            }
        }
        self.tell_cluster(engine, |cluster, now| {
            copied.into_iter().for_each(|link| cluster.migration_copied(link, now));
        });
    }

    /// Forwards the writes of this server's clients to the targets of their slots.
    #[inline]
    pub fn forward_to_targets(&mut self, engine: &mut Engine, stream: &[u8]) {
        if engine.data.propagation.feeds_slot_migration {
            self.forward_writes(engine, stream);
        }
    }

    fn forward_writes(&mut self, engine: &mut Engine, stream: &[u8]) {
        let migrator = &mut self.slot_migrator;
        let is_unfinished = engine.data.propagation.has_unfinished_request();
        let unread = if is_unfinished { None } else { engine.data.journal.take_unread() };
        let changes = unread.and_then(|position| engine.data.journal.since(position));
        let changes = changes.map(|changes| changes.map(|(change, _)| change).collect());
        let mut writes = Writes { commands: Vec::new(), changes };
        let (mut parser, mut rest, mut flushed) = (RequestParser::new(), stream, false);
        while let Ok(Parsed::Command { consumed }) = parser.parse(rest, &Limits::OF_SERVERS) {
            let args = parser.args(rest);
            match args.at(0).to_ascii_lowercase().as_slice() {
                b"select" => {
                    let number = args.get(1).and_then(squall_store::parse_i64).unwrap_or(0);
                    migrator.stream_db = usize::try_from(number).unwrap_or(0);
                }
                b"flushall" | b"flushdb" | b"swapdb" => flushed = true,
                _ => {
                    let command = slot_of_command(engine, args)
                        .map(|slot| (migrator.stream_db, slot, &rest[..consumed]));
                    writes.commands.extend(command);
                }
            }
            rest = &rest[consumed..];
        }
        migrator.bridges.values_mut().for_each(|bridge| bridge.forward(engine, &writes));
        for outgoing in migrator.outgoing.values_mut() {
            if let Some(copier) = &mut outgoing.copier {
                copier.forward(engine, &writes, &mut outgoing.commands);
            }
        }
        engine.data.journal.trim();
        let mut slow = Vec::new();
        for (id, outgoing) in &mut migrator.outgoing {
            outgoing.pack(&mut self.effects);
            if self.effects.links.waiting_bytes(*id) > CHANGES_BYTES_MAX {
                slow.push(*id);
            }
        }
        if flushed && let Some(cluster_state) = self.cluster_state.running_mut() {
            cluster_state.cluster.dataset_replaced(engine.data.now);
        }
        for id in slow {
            self.effects.warning("A target of a slot migration does not keep up with the changes");
            self.effects.close_link(id);
            self.slot_migration_closed(engine, id);
        }
    }
}

impl Subsystems {
    pub fn sync_slots(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let word = args.at(2).to_ascii_uppercase();
        match word.as_slice() {
            b"NOTE" => return self.replay_record(engine, session, args),
            b"APPLY" => return self.apply_slots(engine, session, args),
            _ => {}
        }
        let words: Vec<&[u8]> = args.iter().skip(2).collect();
        match (session.is_primary_link(), parse_foreign(&words)) {
            (true, Some((job, record))) => {
                keep_record(engine, job, record.as_ref());
                self.report_records(engine);
                return Ok(());
            }
            // Redis and Valkey pass the steps of their protocols on to their replicas.
            (true, None) => return Ok(()),
            (false, _) if session.deny_blocking => return Err(CommandError::Syntax),
            (false, Some((job, Some(import)))) if word == b"ESTABLISH" => {
                return self.accept_valkey_source(engine, session, job, import);
            }
            (false, _) => {}
        }
        let words = MigrationMessage::parse_request(&words).ok_or(CommandError::Syntax)?;
        let link = self.link_of_source(engine, session)?;
        self.slot_migrator.asking = Some(session.id);
        self.tell_cluster(engine, |cluster, now| cluster.migration_message(link, words, now));
        let migrator = &mut self.slot_migrator;
        migrator.asking = None;
        match migrator.answer.take() {
            Some(answer) => write_answer(&answer, reply),
            // The reply comes later.
            None => session.blocked = Some(BlockedOn::Disk),
        }
        Ok(())
    }

    fn link_of_source(
        &mut self,
        engine: &mut Engine,
        session: &Session,
    ) -> Result<MigrationLink, CommandError> {
        let known = self.slot_migrator.incoming.get(&session.id).and_then(|incoming| incoming.link);
        if let Some(link) = known {
            return Ok(link);
        }
        let link = self.part_in_cluster()?.cluster.migration_accepted();
        let applier = Applier::new(engine, session.peer_address.clone());
        let migrator = &mut self.slot_migrator;
        migrator.incoming.insert(session.id, Incoming { link: Some(link), applier });
        migrator.link_ends.insert(link, LinkEnd::Client(session.id));
        engine.data.propagation.feeds_slot_migration = true;
        Ok(link)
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
            session.close_after_reply = true;
            return Err(CommandError::line(format!("ERR {reason}")));
        }
        Ok(())
    }

    /// A client has disconnected that may have been a source.
    pub fn source_closed(&mut self, engine: &mut Engine, id: ClientId) {
        self.bridge_end_closed(engine, LinkEnd::Client(id));
        let Some(incoming) = self.slot_migrator.incoming.remove(&id) else { return };
        if let Some(link) = incoming.link {
            self.slot_migrator.link_ends.remove(&link);
            self.tell_cluster(engine, |cluster, now| cluster.migration_closed(link, now));
        }
    }
}

impl Subsystems {
    /// Appends a record to the replication stream.
    pub(super) fn record_migration(
        &mut self,
        engine: &mut Engine,
        job: JobId,
        record: Option<&MigrationRecord>,
    ) {
        if self.group_state.is_configured() && engine.data.role != Role::Primary {
            // The member that leads the group has the records, and continues.
            return;
        }
        let job_text = job.to_string();
        let rest = record.map_or("OVER".to_owned(), text_of);
        keep_record(engine, job, record);
        let words = ["CLUSTER", "SYNCSLOTS", "NOTE", &job_text].into_iter().chain(rest.split(' '));
        let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
        engine.propagate_own_command(&words);
        self.flush_writes(engine, None);
        let (offset, log) = (self.replication.offset(), self.persistence.log.position());
        self.slot_migrator.recording.push(Recording { job, offset, log });
        self.replication.ask_replicas();
        self.report_records(engine);
    }

    /// A record in the primary's stream, or in the append-only file.
    pub(super) fn replay_record(
        &mut self,
        engine: &mut Engine,
        session: &Session,
        args: Args<'_>,
    ) -> CommandResult {
        if !session.is_primary_link() {
            return Err(CommandError::line("ERR Notes are made by a primary for its replicas"));
        }
        engine.data.journal.record_beyond_keys();
        let text = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
        let words: Vec<String> = args.iter().skip(3).map(text).collect();
        let (Some(job), rest) = (words.first(), words.get(1..).unwrap_or_default().join(" ")) else {
            return Err(CommandError::Syntax);
        };
        match (parse(job, &rest), rest.as_str()) {
            (Some(_), _) => drop(engine.slot_migration_notes.insert(job.clone(), rest)),
            (None, "OVER") => drop(engine.slot_migration_notes.remove(job)),
            (None, _) => return Err(CommandError::Syntax),
        }
        self.report_records(engine);
        Ok(())
    }

    /// Gives the protocol the records that the stream has brought.
    pub fn report_records(&mut self, engine: &Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        if cluster_state.told_notes == engine.slot_migration_notes {
            return;
        }
        cluster_state.told_notes.clone_from(&engine.slot_migration_notes);
        let notes = engine.slot_migration_notes.iter().filter_map(|(job, rest)| parse(job, rest));
        cluster_state.cluster.set_migration_records(notes.collect::<BTreeMap<_, _>>());
    }
}

impl Subsystems {
    /// False if `word` is none of these commands.
    pub fn order_migration(
        &mut self,
        engine: &mut Engine,
        word: &[u8],
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<bool, CommandError> {
        let over_max = engine.config.cluster_slot_migration_log_max as usize;
        let now = engine.data.now;
        let cluster = &mut self.part_in_cluster()?.cluster;
        match word {
            b"migrateslots" => {
                cluster.migrate_slots(requested_slots(args)?, now).map_err(CommandError::line)?;
                reply.ok();
            }
            b"cancelslotmigrations" => {
                cluster.cancel_exports(now);
                reply.ok();
            }
            b"getslotmigrations" => {
                let facts = cluster.slot_migration_status(over_max);
                reply.array(facts.len());
                facts.iter().for_each(|facts| valkey_reply(facts, reply));
            }
            b"migration" => self.migration(engine, args, reply)?,
            _ => return Ok(false),
        }
        self.poll_cluster(engine);
        Ok(true)
    }

    /// CLUSTER MIGRATION.
    fn migration(&mut self, engine: &Engine, args: Args<'_>, reply: &mut Reply<'_>) -> CommandResult {
        let over_max = engine.config.cluster_slot_migration_log_max as usize;
        let now = engine.data.now;
        let cluster = &mut self.part_in_cluster()?.cluster;
        match args.at(2).to_ascii_lowercase().as_slice() {
            b"import" => {
                let name =
                    cluster.import_slots(slots(args, 3, args.len())?, now).map_err(CommandError::line)?;
                reply.bulk_str(&name.to_string());
            }
            b"cancel" => {
                let cancelled = match selected_jobs(args)? {
                    SelectedJobs::All => cluster.cancel_migrations(None, now),
                    SelectedJobs::One(Some(name)) => cluster.cancel_migrations(Some(name), now),
                    SelectedJobs::One(None) => 0,
                };
                reply.integer(cancelled as i64);
            }
            b"status" => {
                let chosen = selected_jobs(args)?;
                let mut facts = cluster.slot_migration_status(over_max);
                facts.retain(|facts| match chosen {
                    SelectedJobs::All => true,
                    SelectedJobs::One(name) => Some(facts.id) == name,
                });
                reply.array(facts.len());
                facts.iter().for_each(|facts| redis_reply(facts, reply));
            }
            _ => return Err(CommandError::Syntax),
        }
        Ok(())
    }
}

fn slot_of_command(engine: &Engine, args: Args<'_>) -> Option<Slot> {
    let CommandLookup::Row(row) = engine.table.find(args) else { return None };
    row.command.find_keys(args)?.first().map(|key| squall_store::slot_of(args.at(key.index)))
}

/// Keeps a record for snapshots; `None` deletes it.
fn keep_record(engine: &mut Engine, job: JobId, record: Option<&MigrationRecord>) {
    engine.data.journal.record_beyond_keys();
    match record {
        Some(record) => engine.slot_migration_notes.insert(job.to_string(), text_of(record)),
        None => engine.slot_migration_notes.remove(&job.to_string()),
    };
}
