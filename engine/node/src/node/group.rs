//! The group within a turn. `squall-group` decides which member leads and what is committed; this file
//! carries messages, offsets and roles between the protocol, the engine and replication.

use rand_core::Rng;
use squall_commands::session::Peer;
use squall_commands::{BlockedOn, CommandError, CommandResult, Engine, Hold, Session};
use squall_group::{Address, Envelope, Group, GroupEvent, Hindrances, Kept, Message, Record, Stored, Term};
use squall_resp::{Args, Reply};

use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, Effect};
use crate::group::{self, GroupPart, GroupState, Line, original, position_file};
use crate::state_file::{FileOutcome, named_identity};

/// The error of a script that was in the way of a failover.
const SCRIPT_STOPPED: &str =
    "MASTERDOWN The script was stopped before any write, because the group has elected a new primary.";

impl Subsystems {
    /// Handles the result of a disk operation on one of the group's files.
    pub fn group_conf_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        if let Some(departure) = &mut self.departure {
            return departure.disk_done(&mut self.effects, done, engine.data.now.mono);
        }
        match &mut self.group_state {
            GroupPart::Reading(reading) if reading.file.owns(done.ticket) => {
                let content = match reading.file.advance(&mut self.effects, done) {
                    Some(FileOutcome::Read(text)) => {
                        reading.identification = text.as_deref().and_then(named_identity).map(|named| {
                            let op = DiskOp::Identify { path: group::FILE_NAME.to_owned() };
                            (self.effects.disk(DiskOwner::GroupConf, DiskQueue::Meta, op), named)
                        });
                        text.map(|text| text.parse::<Stored>()).transpose()
                    }
                    Some(FileOutcome::Unreadable(reason)) => Err(reason),
                    _ => return,
                };
                match content {
                    // A member that has a group goes on without the file, since its group may have no other way to start.
                    Ok(None) if !engine.config.appendonly => self.effects.fatal(group::NEEDS_LOG),
                    Ok(content) if engine.config.cluster_groups && !self.is_up => {
                        let own = content.as_ref().map(|stored| stored.address.clone());
                        reading.content = Some(content);
                        self.load_as_member_of(engine, own);
                    }
                    Ok(content) => reading.content = Some(content),
                    Err(reason) => {
                        self.effects.fatal(format!("Can't use group.conf: {reason}. It is left as it is."))
                    }
                }
                self.join_group(engine);
            }
            GroupPart::Reading(reading)
                if reading.identification.is_some_and(|(it, _)| it == done.ticket) =>
            {
                let named = reading.identification.take().map(|(_, named)| named);
                let is_original = matches!(
                    (done.result, named),
                    (Ok(DiskResult::Identity(found)), Some(named)) if found.is_same_file(&named)
                );
                if !is_original && let Some(Some(saved)) = &mut reading.content {
                    self.effects.warning(original::COPY_WARNING);
                    saved.is_short = true;
                    // The recovery that the copy remembers may be long over, and must not make this member whole.
                    saved.recovers_in = None;
                }
                self.join_group(engine);
            }
            GroupPart::Reading(reading)
                if reading.position_read.as_ref().is_some_and(|it| it.owns(done.ticket)) =>
            {
                let read = reading.position_read.as_mut().and_then(|it| it.advance(&mut self.effects, done));
                let Some(text) = read else { return };
                reading.position_read = None;
                reading.positions = text.unwrap_or_default();
                self.join_group(engine);
            }
            GroupPart::Running(state) if state.position_file.owns(done.ticket) => {
                state.position_file.disk_done(&mut self.effects, &done);
            }
            GroupPart::Running(state) if state.file.owns(done.ticket) => {
                let Some(outcome) = state.file.advance(&mut self.effects, done) else { return };
                if let FileOutcome::Written(_) = outcome {
                    self.write_line(engine);
                }
                let Some(state) = self.group_state.running_mut() else { return };
                state.conf_written(&mut self.effects, outcome, engine.data.now.mono);
            }
            GroupPart::Absent | GroupPart::Reading(_) | GroupPart::Running(_) => {}
        }
    }

    /// Starts the group's protocol once the dataset and the group's files have been read. They can finish in
    /// any order, so this is called after each.
    pub fn join_group(&mut self, engine: &mut Engine) {
        let GroupPart::Reading(reading) = &mut self.group_state else { return };
        if !self.is_up || reading.position_read.is_some() || reading.identification.is_some() {
            return;
        }
        let Some(mut saved) = reading.content.take() else { return };
        let positions = std::mem::take(&mut reading.positions);
        let committed = saved.as_ref().and_then(|saved| saved.held);
        if let Some(saved) = &mut saved {
            saved.catch_up(group::parse_records(&engine.group_records));
            if let Some(note) = position_file::last_note(&positions, saved.group) {
                saved.held = saved.held.max(Some(note.end));
                self.distrust_log_with_gap(engine, saved, &note);
            }
            // The earlier process has kept its promises in the append-only file. If that is gone or switched off, the
            // data comes from a snapshot, which may lack any number of acknowledged writes.
            if !self.persistence.has_loaded_log {
                saved.kept = Kept::Nothing;
            }
        }
        let position = self.replication.position().expect("a member counts offsets from its start on");
        let end = group::log_end(saved.as_ref().map(|saved| saved.group), position);
        let has_data = !engine.data.keyspace.is_empty();
        if let Some(saved) = saved.as_ref().filter(|_| end.term > Term(0)) {
            self.replication.belong_to_group(group::replication_id(saved.group, Term(0)));
        }
        // In a cluster, the other nodes have the current users.
        if saved.is_none() && !engine.config.cluster_enabled {
            engine.admit_own_login(self);
        }
        let mut seed = [0; 32];
        engine.data.rng.fill_bytes(&mut seed);
        let options = group::options(&engine.config);
        let kept = group::kept(engine);
        let mut group = Group::new(options, saved, end, has_data, kept, seed, engine.data.now.mono);
        group.remember_committed(committed);
        if engine.config.cluster_groups {
            group.doubt_own_address();
        }
        let lacks_line = engine.config.has_entered_group && !engine.config.names("group-members");
        let line = if lacks_line { Line::Missing } else { Line::Present };
        self.group_state.begin(|reading| GroupState::new(group, reading.file, line, engine.data.now));
    }

    /// Forgets to which history the data belongs if the log ends where it did, but is smaller. The member then has no
    /// vote, and gets a full sync. A partial one would never bring back what is missing before the end.
    fn distrust_log_with_gap(&mut self, engine: &mut Engine, saved: &Stored, note: &position_file::Note<'_>) {
        // A power loss may rightly take the unsynced end of the files, which the note has counted.
        let has_all_bytes = saved.ended_at.is_some() || note.boot_id == engine.process_info.boot_id;
        let loaded = self.persistence.log.extent().filter(|_| self.persistence.has_loaded_log);
        let end = self.replication.position().map(|position| group::log_end(Some(saved.group), position));
        if has_all_bytes && loaded.is_some_and(|loaded| loaded < note.extent) && end >= Some(note.end) {
            self.effects
                .warning("The append-only file has lost data before its end: this member needs a full sync");
            self.replication.forget_history(engine);
        }
    }

    /// Tells the protocol how far this member's data goes, and carries out what it decides.
    pub fn poll_group(&mut self, engine: &mut Engine) {
        self.advance_procedures(engine);
        self.review_hindrances(engine);
        self.set_committed_writes_aside(engine);
        let now = engine.data.now.mono;
        let Some(GroupState { group, .. }) = self.group_state.running_mut() else { return };
        if group.poll_timeout().is_some_and(|due| due <= now) {
            group.timeout(now);
            // A primary whose disk takes no writes still sends heartbeats, so no election would replace it.
            if engine.check_disk().is_err() || group.has_stalled_log() {
                group.resign(now);
            }
            self.group_state.publish(engine);
        }
        loop {
            self.report_to_group(engine);
            self.serve_replica_reads(engine);
            let Some(event) = self.group_state.next_event(engine) else { break };
            let changes_role = group::changes_role(&event);
            self.carry_out(engine, event);
            if changes_role {
                // What the change of role has written must be in the stream before the next event is carried
                // out. In a group, the flush marks this phase as due again.
                return self.due.mark(Phase::Flush);
            }
        }
        if let Some(state) = self.group_state.running_mut() {
            state.links.close_overdue(engine, &mut self.effects);
            state.logins.poll(engine, &mut self.effects, &state.group, &mut state.links);
            self.effects.release_committed(state.group.committed());
            self.replication.set_committed(&mut self.effects, Some(state.group.committed()));
        }
        self.close_stalled_clients(engine);
        self.group_state.begin_turn(engine);
        self.inform_cluster(engine);
    }

    /// Wakes the reads whose question to the primary is settled, and asks the next one if a read or a reply waits.
    fn serve_replica_reads(&mut self, engine: &Engine) {
        let Some(GroupState { group, woken_for, .. }) = self.group_state.running_mut() else { return };
        let settled = group.questions().settled;
        if std::mem::replace(woken_for, settled) != settled {
            self.effects
                .extend(self.waiters.wake(|hold| hold == Hold::Question).into_iter().map(Effect::WakeClient));
        }
        if !group.is_primary() {
            self.effects.release_committed(group.committed());
            if self.waiters.has_any_for(Hold::Question) || self.effects.gate.committed.has_clients() {
                group.ask_for_commit(engine.data.now.mono);
            }
        }
    }

    /// Closes the clients whose replies wait for a commit that has stalled. Their writes have been executed
    /// and may still be committed, so an error could be false.
    fn close_stalled_clients(&mut self, engine: &mut Engine) {
        // Without a primary, a replica cannot tell whether the writes that its replies show will ever be committed.
        let is_abandoned =
            |group: &Group| group.primary().is_none() && !group.is_recent(engine.data.now.mono);
        let group = self.group_state.running().map(|state| &state.group);
        if group.is_some_and(|group| group.has_stalled_commit() || is_abandoned(group)) {
            self.close_unanswered_clients(engine);
        }
    }

    /// Tells the protocol what keeps this member from serving, and stops a script that holds up a failover.
    fn review_hindrances(&mut self, engine: &mut Engine) {
        let Some(GroupState { group, .. }) = self.group_state.running_mut() else { return };
        // If a paused member won, all clients of the group would wait for the end of its pause. A priority of zero
        // cannot rule a member out altogether, because it may be the only one that has all committed writes.
        let stands_last = engine.data.client_pause().is_some() || engine.config.replica_priority == 0;
        let log_wait = self.persistence.log.disk_wait();
        if !engine.scripts.is_suspended() {
            return group.set_hindrances(Hindrances { stands_last, log_wait, ..Hindrances::default() });
        }
        let script_ms = self.slow_script.duration(engine.data.now.mono).as_millis();
        let timeout_ms = engine.config.group_timeout_ms;
        group.set_hindrances(Hindrances {
            stands_last,
            log_wait,
            cannot_lead: !engine.scripts.is_stoppable(engine.data.role),
            is_overdue: script_ms >= engine.config.group_busy_timeout_ms.max(timeout_ms),
        });
        // During a script this member can neither open a term nor follow a new primary, and the rest of the group may
        // be no majority. A short script may finish, since it costs no more than the random delay of an election.
        if group.lacks_opening() && script_ms >= timeout_ms / 4 {
            engine.scripts.stop(engine.data.role, SCRIPT_STOPPED);
        }
    }

    /// Tells the protocol where this member's stream ends, and how much of it the member may acknowledge.
    pub(super) fn report_to_group(&mut self, engine: &Engine) {
        let Some(state) = self.group_state.running_mut() else { return };
        let position = self.replication.position().expect("a member counts offsets from its start on");
        // With an append-only file, a write counts towards a majority only when the file has it as
        // `appendfsync` promises. Otherwise a restart could lose a write that this member has acknowledged.
        let secured = if engine.config.appendonly {
            self.persistence.log.secured_position(engine.config.appendfsync)
        } else {
            Some(position)
        };
        let kept = group::kept(engine);
        let link = self.replication.stream_link();
        let group = &mut state.group;
        let end = group::log_end(group.group(), position);
        group.keeps(kept, engine.data.now.mono);
        group.advanced(end, secured.map_or(0, |secured| secured.offset.0), engine.data.now.mono);
        // A new connection that carries the stream means that this member has synchronised with its primary.
        if link.is_some() && link != state.joined {
            group.stream_joined(engine.data.now.mono);
        }
        state.joined = link;
        if let Some((id, end)) = group.group().zip(group.stored_position()) {
            let extent = self.persistence.log.extent().unwrap_or_default();
            state.position_file.note(&mut self.effects, id, end, extent, &engine.process_info.boot_id);
        }
    }

    pub(super) fn carry_out(&mut self, engine: &mut Engine, event: GroupEvent) {
        let Some(state) = self.group_state.running_mut() else { return };
        if group::changes_role(&event) {
            state.setting_aside = None;
        }
        match event {
            GroupEvent::Send { to, envelope } => state.links.send(engine, &mut self.effects, to, envelope),
            // There it gets no reply, which would wake this member once more for each commit.
            GroupEvent::Acknowledge { to, envelope } => match self.replication.stream_link() {
                Some(link) if state.links.takes_stream_acks(&to) => {
                    if let Some(output) = self.effects.links.output_mut(link) {
                        output.tail().extend_from_slice(&group::encode_message(&envelope));
                        self.effects.push(Effect::WakeLink(link));
                    }
                }
                _ => state.links.send(engine, &mut self.effects, to, envelope),
            },
            GroupEvent::Store(text) => state.file.write(&mut self.effects, 0, text),
            GroupEvent::Lead(record) => {
                if engine.config.replica_priority == 0 {
                    self.effects.warning(
                        "This member is the primary in spite of replica-priority 0, which only lets the others \
                         stand first. FAILOVER hands the role over",
                    );
                }
                let earlier = group::earlier_positions(&state.group);
                let id = group::replication_id(record.group, record.term);
                self.replication.lead(engine, &mut self.effects, id, earlier);
                self.write_record(engine, record);
                self.group_state.publish(engine);
            }
            GroupEvent::Write(record) => self.write_record(engine, record),
            // A member without an append-only file knows of no committed position, and so never gets here.
            GroupEvent::Follow(primary) if state.group.would_discard_committed() => {
                let path = format!("discarded-writes-{}.rdb", engine.data.now.unix_seconds());
                state.setting_aside = Some((primary, path));
            }
            GroupEvent::Follow(primary) => self.follow_elected(engine, primary),
            GroupEvent::Detach => {
                self.replication.lose_primary(engine, &mut self.effects);
                self.group_state.publish(engine);
            }
            GroupEvent::CloseUnanswered => {
                self.close_unanswered_clients(engine);
                self.send_clients_away(engine);
                self.release_clients_behind_script(engine);
            }
            GroupEvent::Log { level, message } => self.effects.log(level, message),
        }
    }

    /// Saves the dataset before this member follows a primary that lacks committed writes, and follows it then.
    fn set_committed_writes_aside(&mut self, engine: &mut Engine) {
        let Some(state) = self.group_state.running_mut() else { return };
        let is_saved = |(_, path): &mut (Address, String)| self.persistence.has_set_aside(path);
        if let Some((primary, _)) = state.setting_aside.take_if(is_saved) {
            self.follow_elected(engine, primary);
        } else if let Some((_, path)) = &state.setting_aside {
            let aux = self.replication.snapshot_aux(engine);
            let reason = "The group's primary lacks committed writes that this member has.";
            self.persistence.set_dataset_aside(engine, &mut self.effects, aux, path, reason);
        }
    }

    /// Makes this member a replica of the primary that its group has elected.
    fn follow_elected(&mut self, engine: &mut Engine, primary: Address) {
        let Some(state) = self.group_state.running() else { return };
        let is_member = state.group.records().iter().any(|(record, ..)| record.term > Term(0));
        self.replication.follow_member(engine, &mut self.effects, primary, is_member);
        self.group_state.publish(engine);
    }

    /// Appends a record of the protocol to this primary's replication stream.
    pub(super) fn write_record(&mut self, engine: &mut Engine, record: Record) {
        let (begin, end) = self.replication.write_record(engine, &mut self.effects, &record.to_string());
        self.record_applied(engine, record, begin, end);
    }

    /// Tells the protocol of a record that lies between the offsets `begin` and `end` of the stream.
    pub fn record_applied(&mut self, engine: &mut Engine, record: Record, begin: u64, end: u64) {
        let Some(state) = self.group_state.running_mut() else { return };
        // The append-only file can reach the disk before `group.conf`, so it needs the record too.
        self.persistence.log.note_position(self.replication.position());
        self.persistence.log.note_record(&group::record_text(&record, begin, end));
        self.replication.belong_to_group(group::replication_id(record.group, Term(0)));
        state.group.recorded(record, begin, end, engine.data.now.mono);
        self.records_changed(engine);
        self.group_state.publish(engine);
    }

    /// Passes the group's records on to snapshots, and to replicas that continue from an earlier term.
    pub(super) fn records_changed(&mut self, engine: &mut Engine) {
        self.group_state.keep_records_for_snapshots(engine);
        if let Some(state) = self.group_state.running() {
            self.replication.set_earlier_terms(group::earlier_positions(&state.group));
        }
    }

    /// Tells the protocol that the primary's dataset, with the primary's records, has replaced this member's.
    pub fn group_dataset_replaced(&mut self, engine: &mut Engine, records: &[String]) {
        let mut records = group::parse_records(records);
        if self.group_state.running().is_none() {
            return self.replication.note_members(engine, records.pop().map(|(record, ..)| record));
        }
        // Replies that wait show the data that is gone, and the new offsets say nothing about it.
        self.close_unanswered_clients(engine);
        crate::reply_gate::forget_commits(&mut engine.clients);
        // This member acknowledges nothing until its append-only file has the new dataset. If that were left to the
        // periodic work, the group's writes could wait for up to a second.
        self.persistence.start_due_rewrite(engine, &mut self.effects);
        let position = self.replication.position().expect("a dataset of a primary has a position");
        let Some(GroupState { group, .. }) = self.group_state.running_mut() else { return };
        let end = group::log_end(group.group(), position);
        group.dataset_replaced(records, end, engine.data.now.mono);
        self.records_changed(engine);
    }

    /// Stops following the primary during a shutdown. Otherwise this member could acknowledge writes that its
    /// final snapshot lacks.
    pub fn end_stream_of_group(&mut self, engine: &mut Engine) {
        if self.group_state.is_configured() && !self.group_state.leads() && self.is_up {
            self.replication.await_primary(engine, &mut self.effects);
        }
    }

    /// Undoes [`Self::end_stream_of_group`] when the shutdown is cancelled. The protocol asks a member to follow
    /// each primary only once, so this one would otherwise get no writes until the next election.
    pub fn resume_stream_of_group(&mut self, engine: &mut Engine) {
        let state = self.group_state.running().filter(|state| state.setting_aside.is_none());
        let primary =
            state.filter(|state| !state.group.is_comparing()).and_then(|state| state.group.primary());
        if let Some(address) = primary.map(|member| member.address.clone())
            && !self.group_state.leads()
            && self.replication.awaits_primary()
        {
            self.follow_elected(engine, address);
        }
    }

    /// Records an orderly shutdown in `group.conf`, and returns true when the process may exit.
    ///
    /// The next process can tell from this note that it has lost nothing. The note is therefore written only
    /// if all data is on disk, which `keeps_all` says. If the disk refuses it, the next process starts as after a crash.
    pub fn note_end_for_group(&mut self, engine: &Engine, keeps_all: bool) -> bool {
        let Some(position) = self.replication.position().filter(|_| keeps_all) else { return true };
        let Some(state) = self.group_state.running_mut() else { return true };
        let group = &mut state.group;
        if !std::mem::replace(&mut state.has_noted_end, true) {
            let end = group::log_end(group.group(), position);
            group.ended(end, engine.data.now.mono);
        }
        group.is_settled() || group.has_failed_to_store()
    }

    /// Executes `REPLCONF GROUP`, which carries a message of a member.
    pub fn receive_group_message(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        group::check_sender(engine, session)?;
        let envelope =
            Envelope::parse(args.iter().skip(2)).ok_or(CommandError::line(group::NOT_UNDERSTOOD))?;
        // A replica sends only acknowledgements, and a reply would end up in its stream.
        if session.is_replica() {
            if let Some(state) = self.group_state.running_mut() {
                state.group.receive(envelope, engine.data.now.mono);
            }
            return Ok(());
        }
        session.peer = Peer::Member;
        if let Message::Invite(invitation) = &envelope.message
            && !self.group_state.is_configured()
        {
            self.accept_invitation(engine, invitation.clone(), envelope.from)?;
        }
        let is_primary_busy = self.group_state.receive(engine, envelope, reply)?;
        if is_primary_busy {
            self.replication.excuse_silence(engine, engine.data.now.mono);
        }
        Ok(())
    }

    /// Closes the clients whose replies wait for a commit that this member can no longer observe.
    ///
    /// Their writes may or may not survive, so an error, which says that nothing has happened, could be
    /// false. Nor can the replies go on waiting:
    ///
    /// 1. Primary A executes a write that ends at offset 100, and is replaced before any replica has it.
    /// 2. A discards the write and follows B, which commits other writes beyond offset 100.
    /// 3. The reply gate sees that offset 100 is committed, and acknowledges the lost write.
    pub(super) fn close_unanswered_clients(&mut self, engine: &mut Engine) {
        let unanswered = self.effects.gate.committed.take_clients();
        self.close_without_reply(engine, unanswered);
    }

    /// Releases the clients that would wait for the end of a deposed primary's script, which may never come. The
    /// script's own client gets no reply, because this member can no longer commit what the script writes.
    fn release_clients_behind_script(&mut self, engine: &mut Engine) {
        let Some(caller) = engine.scripts.suspended_client() else { return };
        self.effects.warning(
            "This former primary is still running a script. If that has written and never ends, \
             restart the server with SHUTDOWN NOSAVE",
        );
        self.close_without_reply(engine, std::iter::once(caller));
        self.replication.unblock_all(engine, &mut self.effects);
        engine.disconnect_blocked_clients();
    }

    /// Disconnects the ordinary clients of a member that has stopped being the primary.
    ///
    /// Client libraries look for the new primary when their connection ends. An idle client would otherwise
    /// find out only with its next write, and some libraries never do. Subscribers stay, and so do clients
    /// that have declared that they can deal with a replica.
    fn send_clients_away(&mut self, engine: &mut Engine) {
        // The clients of a cluster find the new primary through redirections.
        if engine.config.cluster_enabled {
            return;
        }
        for id in engine.clients.ids().collect::<Vec<_>>() {
            let has_request = self.waiters.contains(id);
            let Some(client) = engine.clients.get_mut(id) else { continue };
            let session = &mut client.session;
            let knows_replicas = session.read_only || session.supports_redirect;
            if session.peer != Peer::Client
                || !session.frontend.is_direct()
                || session.is_subscribed
                || !matches!(session.blocked, None | Some(BlockedOn::Pending { only_reads: true }))
                || session.close_after_reply
                || knows_replicas
            {
                continue;
            }
            session.close_after_reply = true;
            if has_request {
                // The postponed request has not been executed, so the client may safely send it to the next
                // primary.
                self.waiters.forget(id);
                Reply::new(&mut client.output, session.protocol)
                    .error("READONLY This member of the group has become a replica.");
            }
            let is_done = client.output.is_empty() && session.io_thread == 0;
            self.effects.push(if is_done { Effect::CloseClient(id) } else { Effect::WakeClient(id) });
        }
    }

    // --- Replies ---

    /// The offset that has to be committed before a reply may leave that shows the stream up to `shown_until`, or up to
    /// its end if that is less. Returns `None` if it is committed.
    ///
    /// Reads wait too, even at a replica. Otherwise a client could read a value that a failover then
    /// discards.
    pub fn awaited_commit(&self, shown_until: u64) -> Option<u64> {
        let state = self.group_state.running()?;
        Some(self.replication.shown_offset().min(shown_until)).filter(|offset| state.is_uncommitted(*offset))
    }
}
