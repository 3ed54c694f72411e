//! What the link to the primary means for the history, the dataset and the append-only file.

use bytes::BytesMut;
use squall_clock::Mono;
use squall_commands::config::imitation::Freeing;
use squall_commands::{Engine, Session};
use squall_lineage::{CALL_PERIOD, Lineage, Loss, Replacement};
use squall_replication::{Position, ToSecure};
use squall_resp::Args;

use super::dataset_id::{Consent, Guard, dataset_id_of};
use super::group::record_in;
use super::incoming_dataset::ReceivedDataset;
use super::primary_link::{LinkEvent, PrimaryLink};
use super::rewind::Changes;
use super::stream::{AppliedUnit, Progress, StreamApplier, StreamInput};
use super::{Replication, new_id};
use crate::effect::{Effects, LinkId};
use crate::persistence::{Mark, Persistence, Recorded, warn_of_skipped_modules};
use crate::probes::Probe;

/// The connection to the primary.
impl Replication {
    pub fn link_opened(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
        local: &str,
    ) {
        if self.close_unless_logged(engine, persistence, effects, id) {
            return;
        }
        self.call_opened(effects, id);
        if self.has_link(id) {
            self.introduce_to_primary(engine);
        }
        if let Some(link) = self.role.link_with(id) {
            link.opened(effects, local, engine.data.now.mono);
            self.poll_upstream(engine, persistence, effects);
        }
    }

    /// Closes the link if writes to the append-only file fail or hang, and returns whether it has done so.
    /// The stream would otherwise pile up in memory. The replica catches up when the disk works again.
    fn close_unless_logged(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
    ) -> bool {
        let is_stuck =
            persistence.log.stuck_at().is_some() || persistence.log.is_stalled(engine.data.now.mono);
        let closes = is_stuck && self.has_link(id);
        if closes {
            effects.close_link(id);
            self.link_closed(
                engine,
                persistence,
                effects,
                id,
                "this server's append-only file cannot be written",
            );
        }
        closes
    }

    /// The link could not be opened, or is lost.
    pub fn link_closed(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
        reason: &str,
    ) {
        self.call_closed(engine, id);
        let has_source = self.rules().is_some_and(|rules| rules.decisions().has_source());
        if let Some(link) = self.role.link_with(id) {
            link.closed(engine, effects, reason);
            if engine.config.replica_keep_dataset && has_source {
                link.replica.retry_by(engine.data.now.mono + CALL_PERIOD);
            }
            self.poll_upstream(engine, persistence, effects);
        }
    }

    /// Closes the link for an operator. It is opened again.
    pub fn reconnect_primary(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        if let Some(id) = self.role.link().and_then(PrimaryLink::id) {
            effects.close_link(id);
            self.link_closed(engine, persistence, effects, id, "killed");
        }
    }

    pub(super) fn upstream_timeout(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        if self.role.link_mut().is_some_and(|link| link.timeout(effects, engine.data.now.mono)) {
            self.poll_upstream(engine, persistence, effects);
        }
    }

    /// Ends the link: another primary is followed, or none.
    pub(super) fn disconnect_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.end_gift(engine, effects);
        if let Some(link) = self.role.link_mut() {
            self.stream_db = link.db().unwrap_or(self.stream_db);
            link.disconnect(engine, effects);
        }
    }

    pub(super) fn end_gift(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if let Some(side) = self.authority.plain_mut() {
            side.end_gift(engine, effects);
        }
    }

    pub fn refuses_dataset(&self) -> bool {
        self.role.link().is_some_and(|link| link.refuses_other_dataset)
    }

    /// Lets the primary's next dataset replace this server's, because an operator has named that primary
    /// again.
    pub fn accept_any_dataset(&mut self, now: Mono) {
        if let Some(link) = self.role.link_mut() {
            link.take_order(now);
        }
    }

    /// The link to the primary, if there is one.
    pub fn primary_link_id(&self) -> Option<LinkId> {
        self.role.link()?.id()
    }

    /// Whether `id` is still the link to the primary.
    pub fn has_link(&self, id: LinkId) -> bool {
        self.role.link().is_some_and(|link| link.id() == Some(id))
    }

    /// The primary as `CLIENT LIST` shows it, while its stream is received.
    pub fn primary_session(&self) -> Option<&Session> {
        let link = self.role.link().filter(|link| link.is_streaming())?;
        link.applier.as_ref().map(StreamApplier::session)
    }
}

/// The data that arrives from the primary.
impl Replication {
    /// Passes bytes from the primary to the protocol. Returns false, and takes nothing, if `id` is no longer
    /// the link to the primary.
    pub fn primary_data(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) -> bool {
        self.close_unless_logged(engine, persistence, effects, id);
        let Some(link) = self.role.link_with(id) else { return false };
        link.replica.data(input, engine.data.now.mono);
        self.poll_upstream(engine, persistence, effects);
        true
    }

    /// Carries out what the link has decided, and what follows from it.
    pub(super) fn poll_upstream(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        while let Some(link) = self.role.link_mut()
            && let Some(event) = link.poll(engine, effects)
        {
            if !matches!(event, LinkEvent::Answered(_)) {
                self.end_gift(engine, effects);
            }
            match event {
                LinkEvent::Answered(text) => self.judge_primary(engine, persistence, effects, &text),
                LinkEvent::Continued(id, lineage) => {
                    if let Some(id) = id {
                        self.primary.change_replication_id(id);
                        effects.probe(Probe::HistoryRenamed);
                    }
                    let stream = self.stream(engine);
                    if let Some(rules) = self.rules_mut() {
                        rules.history_continued(lineage, stream, engine.data.now);
                    }
                    self.name_dataset_after_lineage();
                    self.note_sync(engine, effects);
                    self.serve(engine, effects);
                }
                LinkEvent::Diverged(ids) => self.request_difference(engine, persistence, effects, &ids),
                LinkEvent::DatasetBegins(position) => {
                    self.receive_dataset(engine, persistence, effects, position)
                }
                LinkEvent::NeedsRoom => self.make_room(engine, persistence, effects),
                LinkEvent::DatasetComplete(dataset) => self.install(engine, persistence, effects, *dataset),
                LinkEvent::FailoverAccepted => self.failover_taken(engine, effects),
                LinkEvent::FailoverRefused(reason) => self.end_failover(engine, effects, &reason),
            }
        }
        self.publish_role(engine);
        let Some(link) = self.role.link_mut() else { return };
        self.copying.may_have_last_copy |= link.replica.take_is_ahead();
        link.has_streamed |= link.is_streaming();
        if let Some(side) = self.authority.plain_mut().filter(|_| link.refuses_other_dataset) {
            side.rules.decisions_mut().note_refusal();
            // A primary that states no lineage is refused only when its dataset has arrived, and only until there is a copy.
            let loss = Loss::if_last_copy(link.refused_at.is_none());
            self.weigh(engine, persistence, effects, loss, &[]);
        }
    }

    /// Notes that the link has come in sync.
    pub(super) fn note_sync(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.copying.may_have_last_copy = false;
        let name = self.role.link_mut().and_then(|link| link.primary_name.take());
        self.tell(engine, effects, |rules, server| rules.synced(server, name));
        if self.role.link().is_some_and(|link| link.has_plain_primary) {
            self.note_members(engine, None);
        }
    }

    /// Whether the exchange of lineages has already dealt with the writes that this sync discards.
    fn has_judged_primary(&self) -> bool {
        self.role.link().is_some_and(|link| link.accepted_lineage.is_some() && !link.is_handover())
    }

    /// Answers a primary whose history, with the ids `theirs`, has parted from this server's.
    fn request_difference(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        theirs: &[Position],
    ) {
        let changed = self.changed_since_common_position(engine, theirs);
        // A replica whose changes since the histories parted are unknown has to assume that there are some.
        let has_own_writes = changed.as_ref().is_none_or(|(_, keys)| !keys.is_empty());
        // Without a common past, a replica merely changes to other data, and its former primary has the old.
        let is_related = self.primary.ids().iter().any(|own| theirs.iter().any(|their| their.id == own.id));
        let may_be_last_copy =
            has_own_writes && (is_related || self.copying.may_have_last_copy) && !self.has_judged_primary();
        if !self.may_discard(engine, persistence, effects, Loss::if_last_copy(may_be_last_copy), theirs) {
            return;
        }
        self.copying.may_have_last_copy &= has_own_writes;
        if let Some(link) = self.role.link_mut() {
            link.has_own_writes = has_own_writes;
            link.request_difference(changed.filter(|_| engine.config.repl_rewind));
        }
    }

    /// Prepares for the primary's whole dataset.
    fn receive_dataset(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        position: Position,
    ) {
        // A primary without a lineage may have lost writes if its replication id is new. And a catch-up keeps the files
        // that it replaces, because an operator may have put them there on purpose.
        let is_plain = self.rules().is_some();
        let is_unknown = is_plain && position.id != self.primary.history().id;
        let may_be_last_copy = self.role.is_catching_up()
            || (self.copying.may_have_last_copy || is_unknown) && !self.has_judged_primary();
        if !self.may_discard(engine, persistence, effects, Loss::if_last_copy(may_be_last_copy), &[]) {
            return;
        }
        let has_copy = is_plain && self.has_copy(engine, persistence);
        let held = self.primary.position();
        if let Some(link) = self.role.link_mut() {
            let consent = if has_copy { Consent::Any } else { link.consent(position.id) };
            let guard = Guard::new(engine, self.dataset_id, held, consent);
            link.receive_dataset(engine, position, guard);
        }
    }

    /// Deletes the old dataset before the new one is complete.
    fn make_room(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        effects.probe(Probe::MadeRoom);
        effects.notice("Flushing the old dataset to make room for the primary's");
        self.drop_dataset(engine, persistence, effects);
        engine.data.loading = true;
        if let Some(link) = self.role.link_mut() {
            link.made_room();
        }
    }

    /// The received dataset and its history replace the old ones.
    fn install(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        dataset: ReceivedDataset,
    ) {
        let ReceivedDataset { position, keyspace, loaded, made_room } = dataset;
        self.report_discard(effects, Some(position));
        let their_lineage = Mark::Lineage.of(&loaded.aux).and_then(Lineage::parse);
        // With a lineage, a copy is made only for writes that are known to be missing.
        let is_copy_a_guess =
            self.rules().is_some() && their_lineage.is_none() && self.has_copy(engine, persistence);
        // A member keeps the name of the dataset that its group was founded with, by which a backup target
        // recognises a restored group. What the member itself had before is of no interest.
        let old = self.dataset_id.filter(|_| engine.config.group_members.is_empty());
        self.dataset_id = dataset_id_of(&loaded).map(|dataset_id| dataset_id.replacing(old));
        warn_of_skipped_modules(effects, &loaded.aux);
        let stream_db = loaded.aux.replication.and_then(|aux| aux.stream_db).unwrap_or(0) as usize;
        // A running save reads the keyspace that is about to be replaced.
        persistence.abort_saving(engine, effects);
        self.adopt_history(engine, persistence, effects, (position, their_lineage), made_room);
        // The new history has detached this server's replicas, so this aborts a transfer to them.
        self.advance_full_sync(engine, effects);
        if is_copy_a_guess {
            self.begin_comparison(engine, persistence, &loaded.aux.attachments);
        }
        engine.replace_keyspace(keyspace);
        if engine.config.imitates_blocking_free(Freeing::FullSync) {
            engine.free_step(usize::MAX);
        }
        if let Err(reason) = engine.adopt(&loaded.aux.attachments) {
            effects.warning(format!("a part of the primary's dataset cannot be used: {reason}"));
        }
        // The journal's offsets belong to the old history, and would give a later rewind the wrong keys.
        engine.data.observer.journal.forget_history();
        engine.data.observer.journal.reached(position.offset.0);
        self.stream_db = stream_db.min(engine.data.keyspace.databases() - 1);
        self.new_dataset = Some(loaded.aux.attachments.group_records);
        effects.probe(Probe::SnapshotReceived);
        effects.notice(format!("the primary's dataset is in place: {} keys", loaded.keys));
        if let Some(link) = self.role.link_mut() {
            link.data_replaced(self.stream_db, engine.data.now.mono);
        }
        self.note_sync(engine, effects);
        persistence.dataset_replaced(effects);
        engine.data.loading &= !made_room;
    }

    /// Takes over the primary's position and lineage, because its data replaces this server's.
    pub(super) fn adopt_history(
        &mut self,
        engine: &mut Engine,
        persistence: &Persistence,
        effects: &mut Effects,
        (position, lineage): (Position, Option<Lineage>),
        has_made_room: bool,
    ) {
        let keeps_files = persistence.keeps_files(engine);
        let dataset = self.dataset_id.map(|id| id.name);
        let replacement =
            Replacement { earlier: self.stream(engine), has_made_room, lineage, dataset, keeps_files };
        self.primary.adopt_history(position, engine.data.now.mono);
        self.tell(engine, effects, |rules, server| rules.data_replaced(server, replacement));
        self.name_dataset_after_lineage();
        if keeps_files {
            self.save_decisions(engine, effects);
        }
    }

    /// Deletes the dataset and ends its history: nobody can continue from it, neither a replica of this
    /// server nor this server as a replica.
    pub(super) fn drop_dataset(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) {
        self.report_discard(effects, None);
        persistence.abort_saving(engine, effects);
        self.tell(engine, effects, |rules, server| rules.dataset_dropped(server.stream));
        self.end_history(engine, effects);
        self.dataset_id = None;
        engine.drop_dataset();
    }

    /// Gives up this server's position, because the dataset no longer matches it. A later partial sync from
    /// that position would leave two servers with different data at the same offset.
    ///
    /// The dataset id stays as long as the keys do. Without it, a replica would accept the full sync of a
    /// primary that has restarted empty and taken a few writes, and so delete the last copy of the data.
    fn end_history(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let own = new_id(engine, self.generation());
        self.primary.dataset_lost(own, engine.data.now.mono);
        self.extend_lineage(engine);
        self.abort_full_sync(engine, effects);
        self.serve(engine, effects);
        self.role.link_mut().into_iter().for_each(|link| link.has_streamed = false);
        engine.data.observer.journal.forget_history();
    }

    /// The records of a group that have come with the primary's dataset, if one has been loaded since the last call.
    pub fn take_new_dataset(&mut self) -> Option<Vec<String>> {
        self.new_dataset.take()
    }

    /// The keys that differ, once all have been received. The node executes them, then calls `rewound`.
    pub fn take_changes(&mut self) -> Option<Changes> {
        self.role.link_mut()?.take_changes()
    }

    /// Lends out the applier, if the link carries the stream by now. `stream_applied` takes it back.
    pub fn take_applier(&mut self, id: LinkId) -> Option<StreamApplier> {
        self.role.link_with(id).filter(|link| link.is_streaming())?.applier.take()
    }

    /// How many more bytes the primary's next command is known to need.
    pub fn bytes_wanted(&self, id: LinkId, input_len: usize) -> usize {
        let link = self.role.link().filter(|link| link.id() == Some(id) && link.is_streaming());
        link.and_then(|link| link.applier.as_ref()).map_or(0, |applier| applier.bytes_wanted(input_len))
    }

    /// The applier has executed a part of `input`, which becomes this server's history.
    pub fn stream_applied(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        (applier, progress): (StreamApplier, Progress),
        input: &mut StreamInput<'_>,
    ) {
        let now = engine.data.now.mono;
        self.stream_db = applier.db();
        self.log_lineage(engine, persistence);
        let link = self.role.link_mut().expect("no command of the stream ends its link");
        let (unit, broken) = link.applied(applier, progress, input, now);
        if let Some(AppliedUnit { stream, unlogged, commands, begins_in, ends_in, position }) = unit {
            let begins_in = Some(begins_in);
            let ends_in = Some(ends_in);
            let parts = std::slice::from_ref(&stream);
            let recorded = Recorded { stream: parts, unlogged: &unlogged, begins_in, ends_in, position };
            let last_write = recorded.end_of_writes().map(|end| self.offset() + end as u64);
            self.primary.feed(stream.clone(), commands, now);
            last_write.into_iter().for_each(|offset| self.note_write(offset));
            assert_eq!(position, self.primary.position(), "what was applied is the history");
            persistence.record(engine, effects, &recorded);
        }
        let is_broken = broken.is_some();
        if let Some(link) = self.role.link_mut() {
            link.answer_stream(broken, now);
        }
        // After a broken stream the data may differ from the primary's, so nobody may continue from this
        // position. A member of a group keeps it, because the group counts on what the member has
        // acknowledged.
        if is_broken && engine.config.group_members.is_empty() {
            self.end_history(engine, effects);
        }
        self.poll_upstream(engine, persistence, effects);
        self.serve(engine, effects);
    }

    /// Notes a `REPLCONF GETACK` in the primary's stream. The answer waits until the commands before it count
    /// as applied, so that the acknowledged offset includes them.
    pub(super) fn note_primary_question(&mut self, engine: &Engine, args: Args<'_>) {
        if let Some(record) = record_in(args) {
            self.note_members(engine, record.parse().ok());
        }
        let asks = args.get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"getack"));
        if let Some(link) = self.role.link_mut().filter(|_| asks) {
            link.acknowledgement_wanted = true;
            link.securing_wanted = link.securing_wanted.max(args.get(2).and_then(ToSecure::parse));
        }
    }
}
