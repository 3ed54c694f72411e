//! The replicas of this server: PSYNC, REPLCONF, and what the primary protocol decides about them. A
//! replica's connection is a client's. Replies and the dataset are that client's output, and the stream
//! follows straight from the backlog.

use std::io::IoSlice;

use squall_base::host_of;
use squall_clock::{Mono, Nanos};
use squall_commands::node_status::ReplicationBuffers;
use squall_commands::session::Peer;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Hold, Session};
use squall_lineage::{History, Order, Plain};
use squall_replication::{
    Backlog, LINEAGE_OPTION, PrimaryEvent, PsyncReply, ReplconfReply, ReplicaKey, STARTED_WITH_LESS,
    SyncRequest,
};
use squall_resp::{Args, Reply};

use super::plain::CATCH_UP_OPTION;
use super::{Replication, new_id};
use crate::effect::{Effect, Effects};
use crate::probes::Probe;

impl Replication {
    /// `PSYNC` and `SYNC`.
    pub fn psync(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if session.is_primary_link() {
            return Err(CommandError::line("ERR a primary cannot become a replica by its stream"));
        }
        if self.role.link().is_some_and(|primary_link| primary_link.comes_from(&session.peer_address)) {
            return Err(self.refuse_itself(effects));
        }
        if args.get(3).is_some_and(|word| word.eq_ignore_ascii_case(b"failover")) {
            self.take_over(engine, effects, session, args)?;
        }
        if self.role.lacks_stream() {
            return Err(CommandError::line("NOMASTERLINK Can't SYNC while not connected with my master"));
        }
        let request = SyncRequest::parse(args).map_err(|error| CommandError::line(error.to_string()))?;
        let key = ReplicaKey(session.id.0);
        let host = host_of(&session.peer_address);
        if self.guards_dataset_of(engine, effects, key, &request) {
            return Err(CommandError::line(
                "NOMASTERLINK This primary has started empty, and a sync would erase your data. REPLICAOF NO ONE at \
                 the primary allows that",
            ));
        }
        // A sync must not destroy writes that a failover can still save:
        // 1. P restarts without its latest writes, which R has.
        // 2. R reconnects before it is promoted, and P sends it the older dataset.
        // 3. No server has those writes any more.
        if self.is_replica_ahead(&request) {
            return Err(CommandError::line(format!("{STARTED_WITH_LESS}: wait until it is known who leads")));
        }
        let request = self.receive_replica(engine, effects, session, request);
        let own = new_id(engine, self.generation());
        let answer = self.primary.handle_psync(key, host, request, own, engine.data.now.mono);
        self.extend_lineage(engine);
        if answer.is_err() {
            self.forget_foreign_replica(engine, effects, key);
        }
        match answer.map_err(|error| CommandError::line(error.to_string()))? {
            PsyncReply::Continue(text) => match self.lineage(engine) {
                Some(lineage) if self.rules().is_some_and(|rules| rules.has_report_from(key)) => {
                    reply.simple(&format!("{text} {lineage}"))
                }
                _ => reply.simple(&text),
            },
            // The replica chooses between a rewind and a full sync, and sends PSYNC again.
            PsyncReply::Diverged(text) => {
                reply.simple(&text);
                self.serve(engine, effects);
                return Ok(());
            }
            PsyncReply::Wait => {}
        }
        if let SyncRequest::Rewind(from) = request
            && self.primary.is_rewinding(key)
        {
            self.begin_rewind(engine, key, from.offset, args.skip(4));
        }
        session.peer = Peer::Replica;
        self.hold_for_commit(engine, effects, session);
        self.tell(engine, effects, Plain::replica_attached);
        if self.is_following() {
            effects.probe(Probe::ChainServed);
        }
        // The stream is recorded from the first replica on.
        engine.data.propagation.feeds_replicas = !self.is_following();
        self.serve(engine, effects);
        Ok(())
    }

    /// Whether this is a replica of another make, with a past that this primary may have lost.
    fn guards_dataset_of(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        replica: ReplicaKey,
        request: &SyncRequest,
    ) -> bool {
        let &SyncRequest::Psync(Some(wanted)) = request else { return false };
        !self.primary.history().contains(wanted)
            && !self.primary.can_rewind(replica)
            && self.tell(engine, effects, |rules, server| rules.refuses_foreign_replica(server, wanted))
                == Some(true)
    }

    /// Handles a PSYNC that this server has sent to itself, and returns the error for it.
    ///
    /// A REPLICAOF command is undone, since it would leave the server read-only for good. A configured
    /// `replicaof` stays in force, because Kubernetes operators use it to start replicas whose primary they
    /// have not chosen yet.
    fn refuse_itself(&mut self, effects: &mut Effects) -> CommandError {
        let link = self.role.link_mut().expect("it follows itself");
        let address = link.primary.words().to_string();
        if link.is_configured() {
            link.replica.follows_itself();
            effects.warning(format!(
                "'replicaof {address}' names this server itself: it takes no writes until REPLICAOF names another \
                 primary, or NO ONE"
            ));
        } else if let Some(side) = self.authority.plain_mut() {
            effects.warning(format!("REPLICAOF {address} names this server itself: it goes on as a primary"));
            side.rules.stop_following_itself(link.was_primary);
        }
        CommandError::line("ERR a server cannot be the replica of itself")
    }

    /// `PSYNC ... FAILOVER`: the primary hands its role to this server and follows it.
    fn take_over(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &Session,
        args: Args<'_>,
    ) -> CommandResult {
        if !self.is_following() {
            return Err(CommandError::line("ERR PSYNC FAILOVER can't be sent to a master."));
        }
        if !args.at(1).eq_ignore_ascii_case(self.primary.history().id.as_str().as_bytes()) {
            return Err(CommandError::line("ERR PSYNC FAILOVER replid must match my replid."));
        }
        self.change_role(engine, effects, Order::Lead(History::Promoted));
        effects.notice(format!("MASTER MODE enabled (failover request from {})", session.peer_address));
        Ok(())
    }

    /// `REPLCONF`, either from a replica or in the stream of this server's primary.
    pub fn replconf(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if session.is_primary_link() {
            self.note_primary_question(engine, args);
            return Ok(());
        }
        if args.len() == 3
            && args.at(1).eq_ignore_ascii_case(LINEAGE_OPTION.as_bytes())
            && self.rules().is_some()
        {
            return self.answer_lineage(engine, effects, session, args.at(2), reply);
        }
        if args.len() == 4 && args.at(1).eq_ignore_ascii_case(CATCH_UP_OPTION.as_bytes()) {
            return self.take_piece(engine, session, args, reply);
        }
        let key = ReplicaKey(session.id.0);
        let host = host_of(&session.peer_address);
        let answer = self.primary.replconf(key, host, args, engine.data.now.mono);
        match answer.map_err(|error| CommandError::line(error.to_string()))? {
            ReplconfReply::Ok => reply.ok(),
            ReplconfReply::Silent => self.answer_satisfied(engine, effects),
            ReplconfReply::SendAck => {}
        }
        self.serve(engine, effects);
        Ok(())
    }

    /// Notes that `count` bytes of what precedes the stream, such as the dataset, have been written to a
    /// replica.
    pub fn dataset_written(&mut self, engine: &mut Engine, id: ClientId, count: usize) {
        self.primary.dataset_written(ReplicaKey(id.0), count, engine.data.now.mono);
        self.decide_on_writes(engine);
    }

    /// A replica sent a newline, as it does while it loads a dataset.
    pub fn heard(&mut self, now: Mono, id: ClientId) {
        self.primary.record_activity(ReplicaKey(id.0), now);
    }

    pub fn client_closed(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) {
        self.wait_clients.forget(id);
        if let Some(rules) = self.rules_mut() {
            rules.connection_closed(ReplicaKey(id.0));
        }
        self.giver_left(id);
        self.forget_foreign_replica(engine, effects, ReplicaKey(id.0));
        self.primary.connection_closed(ReplicaKey(id.0), engine.data.now.mono);
        self.serve(engine, effects);
    }

    /// Fills `slices` with the next part of the stream for a replica, and returns how many it has filled.
    pub fn output_slices<'a>(&'a self, id: ClientId, slices: &mut [IoSlice<'a>]) -> usize {
        self.primary.stream_slices(ReplicaKey(id.0), slices)
    }

    /// `count` bytes of the stream have been written to a replica.
    pub fn output_written(&mut self, engine: &mut Engine, id: ClientId, count: usize) {
        engine.stats.replication_output_bytes += count as u64;
        self.primary.stream_written(ReplicaKey(id.0), count);
        self.decide_on_writes(engine);
    }

    /// Holds writes back during a failover, and to let a replica catch up. These reasons share one flag, so
    /// all are evaluated together. Otherwise a slow replica that leaves would let writes in during a
    /// failover.
    pub(super) fn decide_on_writes(&mut self, engine: &mut Engine) {
        let awaited = self.primary.awaited_replica();
        let is_throttled = awaited.is_some();
        self.write_delay.set(engine, awaited);
        engine.data.write_holds.by_node = self.role_holds_writes(engine.data.now.mono) || is_throttled;
    }

    /// Whether writes have to wait until it is settled who leads.
    #[inline]
    pub(super) fn role_holds_writes(&self, now: Mono) -> bool {
        let is_handing_over =
            self.role.handover().is_some_and(|it| !self.is_following() || !it.is_stuck(now));
        let is_failing_over = is_handing_over || self.is_in_cluster_failover();
        // A new primary acknowledges no write while a restart would still take its promotion back, nor a
        // restarted one while it may learn that it has been replaced.
        is_failing_over
            || self.authority.plain().is_some_and(|side| {
                side.file.is_awaited() && !self.is_following()
                    || side.rules.awaits_first_answer()
                    || side.holds_writers_until.is_some()
            })
    }

    /// The address of each replica that reads the stream, and the offset that it has acknowledged.
    pub fn acknowledgements(&self, now: Mono) -> impl Iterator<Item = (String, u64)> {
        let online = self.primary.replicas(now).filter(|(_, facts)| facts.state == "online");
        online.map(|(_, facts)| (facts.address.to_string(), facts.acknowledged.0))
    }

    /// Asks the replicas how far they are, unless a failover needs the stream to stand still.
    pub fn ask_for_acknowledgements(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.primary.online_replicas().next().is_some() && !engine.is_held(Hold::Failover) {
            self.primary.request_acknowledgements(engine.data.now.mono);
            self.serve(engine, effects);
        }
    }

    /// Whether all online replicas have acknowledged the whole stream. Always true at a replica.
    pub fn replicas_are_in_sync(&self, engine: &Engine) -> bool {
        let offset = self.primary.history().offset;
        self.is_following()
            || self.primary.replicas(engine.data.now.mono).all(|(_, facts)| {
                let reads_stream = facts.state == "online";
                !reads_stream || facts.acknowledged >= offset
            })
    }

    /// Carries out what the primary protocol has decided, and wakes the replicas that have unsent stream.
    pub(super) fn serve(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.advance_foreign_replicas(engine, effects);
        while let Some(event) = self.primary.poll_event() {
            match event {
                PrimaryEvent::Send { replica, bytes } => {
                    let id = ClientId(replica.0);
                    if let Some(client) = engine.clients.get_mut(id) {
                        let start = self.primary.uncommitted_start(replica).map(|start| start.0);
                        let awaited = start.filter(|start| *start > client.session.reply_wait.committed);
                        effects.gate.hold(&mut client.session, None, awaited);
                        client.output.push_bytes(bytes);
                        effects.push(Effect::WakeClient(id));
                    }
                }
                PrimaryEvent::Close { replica, .. } => {
                    effects.probe(Probe::ReplicaDropped);
                    effects.push(Effect::CloseClient(ClientId(replica.0)));
                }
                PrimaryEvent::Log { level, message } => effects.log(level, message),
            }
        }
        for key in self.primary.online_replicas() {
            if self.primary.stream_pending(key) > 0 {
                effects.push(Effect::WakeClient(ClientId(key.0)));
            }
        }
        self.publish_facts(engine, effects);
    }

    /// Updates what the engine needs to know about replicas.
    fn publish_facts(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let counts = self.primary.take_sync_counts();
        for (count, mark) in [
            (counts.full, Probe::FullSyncServed),
            (counts.partial_accepted, Probe::PartialSyncGranted),
            (counts.partial_refused, Probe::PartialSyncRefused),
        ] {
            if count > 0 {
                effects.probe(mark);
            }
        }
        engine.stats.sync_full += counts.full;
        engine.stats.sync_partial_ok += counts.partial_accepted;
        engine.stats.sync_partial_err += counts.partial_refused;
        // A loaded history stands still until the server has its role. Otherwise a PUBLISH during the start would move
        // the offset, and a sync would then skip as many bytes of the primary's writes.
        engine.data.propagation.feeds_replicas = !self.primary.is_following() && self.primary.has_backlog();
        self.decide_on_writes(engine);
        self.note_write_delay(engine, effects);
        self.mark_journal(engine);
        let stream_bytes = self.primary.backlog().map_or(0, Backlog::memory_bytes);
        engine.node_status.replication_buffers = ReplicationBuffers {
            stream_bytes: stream_bytes.saturating_sub(self.primary.stream_in_imitated_buffers()),
            backlog_bytes_max: engine.config.repl_backlog_bytes_max,
        };
        self.count_good_replicas(engine);
        engine.node_status.has_older_member = engine.routing.is_some() && self.primary.has_older_member();
    }

    /// Whether this client is a node of a release that knows no requests across shards.
    pub fn is_older_member(&self, id: ClientId) -> bool {
        self.primary.is_older_member(ReplicaKey(id.0))
    }

    /// Counts the replicas whose lag is small enough for `min-replicas-to-write`.
    pub(super) fn count_good_replicas(&self, engine: &mut Engine) {
        if engine.config.min_replicas_to_write > 0 {
            let lag_max = Nanos::from_secs(engine.config.min_replicas_max_lag_seconds);
            engine.node_status.good_replicas =
                self.primary.good_replicas(lag_max, engine.data.now.mono) as u32;
        }
    }
}
