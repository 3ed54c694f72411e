//! Replication within a node. `squall-replication` decides, the engine executes, and this folder carries
//! bytes and offsets between them. It also answers the commands about replication.
//!
//! # Terms
//!
//! - The **stream** is the sequence of a primary's write commands, and an **offset** counts its bytes. A
//!   **history** is one stream from its beginning, named by a **replication id**. A **position** is an id and
//!   an offset. Servers at the same position must have the same data.
//! - A **unit** is one command of the stream, or MULTI to EXEC. The offset moves only by whole units.
//! - The **upstream** is the server that this one follows, and the **link** is the connection to it.
//! - A server is **plain** if it is in no cluster and no group, so that operators or sentinels choose its
//!   role.
//! - The **lineage** of a plain server lists the ids that its data has passed through. With it a replica
//!   recognises a primary that has lost data. Other servers have only the **dataset id**, which names the data
//!   through all promotions, and the **generation**, which counts those promotions.
//!
//! # The normal course
//!
//! 1. The server loads its files, and takes over the position that they name (`restore`, `start`).
//! 2. A replica connects to its primary (`primary_link`), and checks that it may follow it (`lineage`). Then it
//!    sends PSYNC with its position.
//! 3. The primary continues from its backlog if it can (`replicas`). If the histories have parted, it sends
//!    the keys that differ (`rewind`). Otherwise it sends its dataset (`full_sync`, `snapshot_file`).
//! 4. The replica loads that dataset beside its own (`incoming_dataset`), and switches over (`upstream`). If the
//!    primary has no lineage, this is when the replica judges it (`dataset_id`, `generation`).
//! 5. From then on, `feed` appends the writes of the primary's clients to the stream. The replica executes
//!    them (`stream`), logs them, and passes the stream on to its own replicas byte for byte.
//! 6. The replica acknowledges its offset, which answers the clients in WAIT and WAITAOF (`wait`).
//!
//! # The other modules
//!
//! - `decisions` keeps handovers, promotions, rewinds and restores through restarts.
//! - `empty_start` tells whether a primary that starts may have lost its disk.
//! - `group` takes the roles that a group assigns, and writes the records of its protocol.
//! - `failover` is the FAILOVER command.
//! - `write_delay` measures how long writes wait for a slow replica.
//! - `securing` has replicas make keys durable before another shard deletes them.
//! - `status` answers ROLE and INFO, and `options` translates the configuration.
//!
//! In the comments, P is a primary and R is its replica. Numbered events show what would happen *without* the
//! rule beside which they stand.

mod dataset_id;
mod decisions;
mod empty_start;
mod failover;
mod full_sync;
mod generation;
mod group;
mod incoming_dataset;
mod lineage;
mod options;
mod primary_link;
mod replicas;
mod rewind;
mod securing;
mod snapshot_file;
mod status;
mod stream;
mod upstream;
mod wait;
mod write_delay;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, soonest};
use squall_commands::Role;
use squall_commands::node_status::GroupService;
use squall_commands::{CommandError, CommandResult, Engine, REDIS_VERSION, Session};
use squall_replication::{LinkState, Position, Primary, ReplId, ReplOffset, ReplicaKey};
use squall_resp::Reply;
use squall_store::rdb::{Aux, Loaded, ReplicationAux};

use self::dataset_id::{DatasetId, Origin};
pub use self::decisions::decisions_file;
use self::decisions::{Abandoned, Decisions, UnsavedSync};
use self::empty_start::EmptyStart;
use self::failover::Failover;
use self::full_sync::FullSync;
use self::generation::{Generation, is_plain};
use self::lineage::{Conflicts, Doubt, Order, Tracker, is_watched_by_squall};
use self::primary_link::{FollowReason, PrimaryLink};
use self::rewind::Rewind;
pub(crate) use self::stream::StreamInput;
use self::upstream::{UNKNOWN_PRIMARY, Upstream};
use self::wait::WaitClients;
use self::write_delay::WriteDelay;
use crate::cluster::{AssignedPrimary, AssignedRole};
use crate::effect::{DiskDone, Effects};
use crate::persistence::Persistence;
use crate::probes::Probe;
pub use generation::rank_of_history;
pub use status::ReplicationStatus;
pub(crate) use status::info_of_synchronisations;

/// Both sides of this server's replication: serving replicas, and following a primary.
pub(crate) struct Replication {
    /// This server's history, backlog and replicas. A replica has them too, since others may follow it.
    primary: Primary,
    upstream: Upstream,
    pub decisions: Decisions,
    started: Mono,
    tracker: Tracker,
    conflicts: Conflicts,
    doubt: Option<Doubt>,
    /// The last sync, while the data files of this plain server lack it.
    unsaved_sync: Option<UnsavedSync>,
    /// The connections that have asked for this server's lineage.
    replicas_with_lineage: BTreeSet<ReplicaKey>,
    full_sync: Option<FullSync>,
    /// Replicas that wait for the keys that differ.
    rewinds: VecDeque<Rewind>,
    /// This replica has received its primary's stream since it began to follow that primary.
    has_streamed: bool,
    wait_clients: WaitClients,
    write_delay: WriteDelay,
    /// While this server is a replica: the database that is selected at the end of its history. It belongs to
    /// the offset, so it outlives the link.
    stream_db: usize,
    /// A dataset of the primary has been loaded, and the cluster has not been told.
    has_new_dataset: bool,
    /// While this server's files are loaded: the primary that it will follow afterwards.
    next_primary: Option<Address>,
    /// The change of role that the running request asked for. It takes effect when all writes of the request
    /// are in the stream, so that a transaction belongs to the old role as a whole.
    role_change: Option<RoleChange>,
    /// The id of the dataset. `None` if there is no dataset yet, or if it came without an id.
    dataset_id: Option<DatasetId>,
    /// The origin of a dataset that this process creates.
    origin: Origin,
    /// How a plain server has started. It is kept until the server loads another one's dataset.
    empty_start: Option<EmptyStart>,
    failover: Option<Failover>,
    /// A cluster failover is under way. A replica has been told the final offset, so a further write could be
    /// lost.
    pub(crate) cluster_failover_started: bool,
    next_replica_check: Mono,
    /// The offset of the dataset at the start: zero without a dataset, and `None` if its file names no
    /// offset.
    offset_at_start: Option<u64>,
    /// The generation in which this server goes on if it starts as a primary.
    generation_at_start: Generation,
    /// This member of a group is the primary.
    has_led: bool,
    /// The offset after the last write, or the one at which this primary began.
    last_write: u64,
    /// The records of the group that came with the primary's dataset.
    new_group_records: Option<Vec<String>>,
    /// Replicas that are ahead of `offset_at_start` are refused a sync. They keep their data, because one of
    /// them may replace this server.
    keeps_replicas_ahead: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum RoleChange {
    /// REPLICAOF has named this primary.
    Follow(Address, Order),
    /// The cluster has assigned this primary.
    FollowNode(AssignedPrimary),
    Promote(Order),
    /// Like `Promote`, but this server also gives up its dataset.
    StartEmpty,
    /// This primary was told to follow itself, and continues as a primary.
    ResumePrimary,
    /// The configured primary has succeeded this server, whose recorded promotion is outdated.
    Yield(Address),
    /// This server leads as it is configured, because its recorded primary waits for it.
    Reclaim,
}

/// How often the good replicas are counted: their lag grows without an event.
const REPLICA_CHECK_PERIOD: Nanos = Nanos::from_millis(500);

impl Replication {
    pub fn new(engine: &mut Engine) -> Replication {
        let id = Generation::default().new_id(engine);
        let mut replication = Replication {
            primary: Primary::new(options::primary_options(&engine.config), id, engine.data.now.mono),
            upstream: Upstream::None,
            decisions: Decisions::new(&engine.config),
            started: engine.data.now.mono,
            tracker: Tracker::default(),
            conflicts: Conflicts::default(),
            doubt: None,
            unsaved_sync: None,
            replicas_with_lineage: BTreeSet::new(),
            full_sync: None,
            rewinds: VecDeque::new(),
            has_streamed: false,
            wait_clients: WaitClients::default(),
            write_delay: WriteDelay::default(),
            stream_db: 0,
            has_new_dataset: false,
            next_primary: None,
            role_change: None,
            dataset_id: None,
            origin: if engine.config.cluster_enabled { Origin::Restart } else { Origin::Unknown },
            empty_start: None,
            failover: None,
            cluster_failover_started: false,
            next_replica_check: engine.data.now.mono,
            offset_at_start: None,
            generation_at_start: Generation::default(),
            has_led: false,
            last_write: 0,
            new_group_records: None,
            keeps_replicas_ahead: engine.config.cluster_enabled,
        };
        let (host, port) = UNKNOWN_PRIMARY;
        let of_group = (!engine.config.group_members.is_empty()).then(|| (host.to_owned(), port));
        engine.data.observer.journal.reach_bytes = options::primary_options(&engine.config).backlog_bytes;
        let primary = engine.config.replicaof.clone().or(of_group);
        replication.will_follow(engine, primary.map(|(host, port)| Address { host, port }));
        replication
    }

    // --- The life of a node ---

    /// Announces the role that this server will have when its files are loaded. Otherwise ROLE and INFO would
    /// show a loading replica as a primary.
    pub fn will_follow(&mut self, engine: &mut Engine, primary: Option<Address>) {
        engine.data.role = if primary.is_some() { Role::Replica } else { Role::Primary };
        self.next_primary = primary;
    }

    /// Continues the history of the loaded file, if the dataset matches the file's position.
    pub fn restore(&mut self, engine: &mut Engine, effects: &mut Effects, loaded: Option<&Loaded>) {
        self.dataset_id = dataset_id::of_start(engine, loaded, self.origin);
        self.empty_start = is_plain(engine).then(|| EmptyStart::new(engine.data.now.mono, loaded.is_some()));
        self.offset_at_start = match loaded {
            Some(loaded) => loaded.aux.replication.as_ref().map(|aux| aux.offset),
            None => Some(0),
        };
        if let Some(loaded) = loaded.filter(|_| is_plain(engine)) {
            let of_file = Generation::of_file(&loaded.aux);
            self.generation_at_start = self.decisions.recognise_restore(engine, loaded, of_file);
            // This id stays if the history cannot be continued.
            self.primary.reset_replication_id(self.generation_at_start.new_id(engine));
        }
        if let Some(loaded) = loaded {
            self.restore_position(effects, loaded);
        }
        if is_plain(engine) {
            self.load_lineage(engine, loaded.map(|loaded| &loaded.aux));
            self.decisions.judge_files(self.lineage(engine).as_ref());
        }
    }

    fn restore_position(&mut self, effects: &mut Effects, loaded: &Loaded) {
        // If expired keys were left out, this server would have other data than a replica at the same
        // position, and a partial sync would never mend that.
        let Some(aux) = loaded.aux.replication.as_ref().filter(|_| loaded.expired_keys == 0) else { return };
        if let Some(id) = ReplId::parse(aux.id.as_bytes()) {
            effects.probe(Probe::HistoryRestored);
            self.primary.restore(Position { id, offset: ReplOffset(aux.offset) });
            // After a partial sync the stream does not repeat its last SELECT.
            self.stream_db = aux.stream_db.unwrap_or(0) as usize;
        }
    }

    /// Notes that nodes.conf gives this node no slots and no primary. It has then lost nothing if it starts
    /// without data.
    pub fn starts_without_shard(&mut self) {
        self.origin = Origin::FirstStart;
        self.dataset_id = self.dataset_id.map(|id| id.created_at(Origin::FirstStart));
    }

    /// The dataset is loaded. Follows the configured primary, or becomes one.
    pub fn start(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.will_follow(engine, None);
        self.doubt = self.decisions.doubt_at_start(&engine.config.replicaof, engine.data.now.mono);
        match (engine.config.replicaof.clone(), self.decisions.objection_to_leading()) {
            (Some((host, port)), _) => {
                self.follow(engine, effects, Address { host, port }, FollowReason::Configured);
                let has_abandoned_dataset = self.decisions.abandoned_data == Some(Abandoned::Dataset);
                let order =
                    if has_abandoned_dataset { Some(Order::Operator) } else { self.decisions.open_order() };
                if let Some(link) = self.upstream.link_mut() {
                    link.order = order;
                }
            }
            (None, Some(objection)) => {
                effects.warning(objection);
                self.doubt = None;
                self.prepare_to_follow(engine, effects);
                self.upstream = Upstream::Awaited { since: engine.data.now.mono };
                self.apply_role(engine, effects);
            }
            // A restart does not count as a promotion. Otherwise this server's generation would catch up with
            // that of a replica which has replaced it, and that replica could not tell that this data is
            // older.
            (None, None) if self.primary.is_following() => {
                let own = self.generation_at_start.new_id(engine);
                self.promote_as(engine, effects, own);
            }
            (None, None) => self.record_role(engine, effects),
        }
        if self.upstream.is_none() && self.decisions.leads_with_restore {
            let epoch = self.decide_lineage(engine, self.decisions.restore_epoch(), false);
            self.decisions.note_restore_epoch(epoch);
            self.record_role(engine, effects);
        }
        self.review_doubt(engine, effects);
        self.decide_on_writes(engine);
    }

    /// Does the periodic work of a plain server.
    pub fn review(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        if !is_plain(engine) {
            return;
        }
        if is_watched_by_squall(engine) {
            self.decisions.set_watched(true, persistence.keeps_files(engine));
        }
        self.review_conflicts(engine, effects);
        self.review_doubt(engine, effects);
        self.decide_on_writes(engine);
    }

    #[inline(always)]
    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        let now = engine.data.now.mono;
        let link = self
            .upstream
            .link()
            .filter(|_| !self.is_recording_handover())
            .and_then(PrimaryLink::next_timeout);
        let replica_check = (engine.config.min_replicas_to_write > 0).then_some(self.next_replica_check);
        let failover = self.next_failover_timeout(engine);
        let may_feed = !awaits_successor(engine);
        let waiting = self.wait_clients.next_timeout(now, may_feed);
        let primary = self.primary.poll_timeout().filter(|_| may_feed);
        match [primary, link, replica_check, waiting, failover] {
            [primary, None, None, None, None] => primary,
            all => soonest(all),
        }
    }

    pub fn timeout(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        let now = engine.data.now.mono;
        let may_feed = !awaits_successor(engine);
        if may_feed && self.wait_clients.take_ask_replicas() && self.upstream.is_none() {
            self.primary.request_acknowledgements(now);
        }
        if may_feed && self.primary.poll_timeout().is_some_and(|due| due <= now) {
            // The protocol has no randomness of its own. It needs this id if it drops an idle backlog.
            let own = self.generation().new_id(engine);
            self.primary.timeout(own, now);
            self.extend_lineage(engine);
        }
        if !self.is_recording_handover() {
            self.upstream_timeout(engine, persistence, effects);
        }
        self.advance_failover(engine, effects);
        self.serve(engine, effects);
        self.answer_overdue(engine, effects);
        if self.next_replica_check <= now {
            self.next_replica_check = now + REPLICA_CHECK_PERIOD;
        }
    }

    /// A disk operation of a full synchronisation is done.
    pub fn disk_done(&mut self, engine: &mut Engine, effects: &mut Effects, done: &DiskDone) {
        if self.full_sync.as_ref().is_some_and(|sync| sync.owns(done.ticket)) {
            self.full_sync_disk_done(engine, effects, done);
            self.serve(engine, effects);
        }
    }

    pub fn config_changed(&mut self, engine: &mut Engine) {
        self.count_good_replicas(engine);
        let options = options::primary_options(&engine.config);
        engine.data.observer.journal.reach_bytes = options.backlog_bytes;
        self.primary.set_options(options);
        if let Some(primary_link) = self.upstream.link_mut() {
            primary_link.set_options(&engine.config);
        }
    }

    // --- The stream ---

    /// The offset after everything that was fed.
    pub fn offset(&self) -> u64 {
        self.primary.history().offset.0
    }

    /// The offset after the writes that this turn will flush.
    pub fn offset_after_flush(&self, engine: &Engine) -> u64 {
        let propagation = &engine.data.propagation;
        self.offset() + if propagation.feeds_replicas { propagation.len() as u64 } else { 0 }
    }

    /// The replication offset of the dataset. None while no offset is counted.
    pub fn position(&self) -> Option<Position> {
        self.primary.position()
    }

    pub fn offset_at_start(&self) -> Option<u64> {
        self.offset_at_start
    }

    /// Sets whether replicas that are ahead keep their data. The cluster asks for that while this primary may
    /// have lost writes in its restart.
    pub fn keep_replicas_ahead(&mut self, keeps: bool) {
        self.keeps_replicas_ahead = keeps;
    }

    pub fn is_following(&self) -> bool {
        !self.upstream.is_none()
    }

    /// Whether the connection to the primary is open, even if the handshake or a sync is still running.
    pub fn is_connected_to_primary(&self) -> bool {
        let link = self.upstream.link().map(PrimaryLink::link_state);
        link.is_some_and(|state| !matches!(state, LinkState::Connect | LinkState::Connecting))
    }

    /// Appends the writes of clients to the stream, and wakes the replicas at once. If they heard only with
    /// the next timer, a crash would lose all writes that were acknowledged until then.
    pub fn feed(&mut self, engine: &mut Engine, effects: &mut Effects, stream: &[Bytes]) {
        assert!(self.upstream.is_none(), "a replica's stream is its primary's");
        let commands = engine.data.propagation.take_count();
        self.primary.feed_parts(stream.iter().cloned(), commands, engine.data.now.mono);
        self.last_write = self.offset();
        self.serve(engine, effects);
    }

    /// The header of a snapshot. It has no replication offset if the dataset contains the first half of a
    /// running transaction.
    pub fn snapshot_aux(&self, engine: &Engine) -> Aux {
        let propagation = &engine.data.propagation;
        let position = self.primary.position().filter(|_| !propagation.has_unfinished_request());
        let mut aux = Aux {
            server_version: REDIS_VERSION.to_owned(),
            created_s: engine.data.now.unix_seconds(),
            used_memory_bytes: engine.process_info.used_memory_bytes,
            dataset_id: self.dataset_id.map(|dataset_id| dataset_id.to_string()),
            hash_seed: Some(engine.data.keyspace.hash_seed()),
            attachments: engine.attachments(),
            replication: position.map(|position| ReplicationAux {
                stream_db: Some(self.selected_database(engine) as u64),
                id: position.id.to_string(),
                // Writes that have not been fed yet are part of the dataset.
                offset: position.offset.0 + propagation.len() as u64,
            }),
            ..Aux::default()
        };
        self.mark_generation(&mut aux);
        self.mark_lineage(engine, &mut aux);
        aux
    }

    /// The database that is selected at the end of this server's history.
    pub fn selected_database(&self, engine: &Engine) -> usize {
        if self.primary.is_following() { self.stream_db } else { engine.data.propagation.last_database() }
    }

    // --- Roles ---

    /// `REPLICAOF`. The role changes at the end of the request.
    pub fn replica_of(
        &mut self,
        engine: &Engine,
        persistence: &Persistence,
        effects: &mut Effects,
        session: &mut Session,
        primary: Option<(String, u16)>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        // The change would close the link whose command is being executed.
        if self.upstream.link().is_some_and(PrimaryLink::is_executing) {
            return Err(CommandError::line(
                "ERR a primary cannot change the role of its replica by its stream",
            ));
        }
        if self.failover.is_some() {
            return Err(CommandError::line("ERR REPLICAOF not allowed while failing over."));
        }
        // Redis's sentinels name their connections in this way too.
        let giver = if session.name.starts_with(b"sentinel-") { Order::Sentinel } else { Order::Operator };
        let keeps_files = persistence.keeps_files(engine);
        let mut text = "OK";
        match primary.clone().map(|(host, port)| Address { host, port }) {
            Some(address) if self.follows(&address) => {
                text = "OK Already connected to specified master";
                if self.refuses_dataset() || engine.node_status.is_outdated {
                    self.take_order(giver, engine.data.now.mono);
                    self.decisions.note_order(&primary, giver, keeps_files);
                    // Sentinels that have been switched off must not make this replica refuse every restart.
                    self.decisions.set_watched(is_watched_by_squall(engine), keeps_files);
                } else if let Some(link) = self.upstream.link_mut() {
                    link.repeated_order = Some((giver, engine.data.now.mono));
                }
            }
            Some(address) => {
                // An operator has given this data up, even if a sentinel names the primary anew before the sync.
                let open = self.upstream.link().and_then(|link| link.order);
                let order = open.map_or(giver, |open| open.max(giver));
                self.role_change = Some(RoleChange::Follow(address, order));
                self.decisions.note_order(&primary, order, keeps_files);
            }
            None => {
                self.role_change = Some(RoleChange::Promote(giver));
                self.decisions.keep_loaded_data();
            }
        }
        if self.role_change.is_some() {
            self.end_doubt(effects);
        }
        self.decisions.decide(&primary, engine.data.now.mono);
        self.decisions.confirm(session, reply, text);
        Ok(())
    }

    pub fn refuses_dataset(&self) -> bool {
        self.upstream.link().is_some_and(|link| link.refuses_other_dataset)
    }

    /// Lets the primary's next dataset replace this server's, because an operator has named that primary
    /// again.
    pub fn accept_any_dataset(&mut self, now: Mono) {
        self.take_order(Order::Operator, now);
    }

    fn take_order(&mut self, order: Order, now: Mono) {
        if let Some(primary_link) = self.upstream.link_mut() {
            primary_link.take_order(order, now);
        }
    }

    /// Takes the role that the cluster has assigned. It comes into effect at the end of the request.
    pub fn set_cluster_role(&mut self, role: AssignedRole) {
        self.role_change = match role {
            // The link already leads to this node. The address alone would not show that, since another node
            // may have taken it.
            AssignedRole::Replica(primary)
                if self.role_change.is_none()
                    && self.follows(&primary.address)
                    && self.link_to(&primary).is_some() =>
            {
                return;
            }
            AssignedRole::Replica(primary) => Some(RoleChange::FollowNode(primary)),
            AssignedRole::Primary => Some(RoleChange::Promote(Order::Operator)),
            AssignedRole::EmptyPrimary => Some(RoleChange::StartEmpty),
        };
    }

    pub fn has_role_change(&self) -> bool {
        self.role_change.is_some()
    }

    /// Changes the role if the last request asked for it.
    pub fn change_role(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        match self.role_change.take() {
            None => return,
            Some(RoleChange::Follow(primary, order)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                self.follow(engine, effects, primary, FollowReason::Ordered(order));
            }
            Some(RoleChange::Yield(primary)) => {
                effects.probe(Probe::Demoted);
                self.end_doubt(effects);
                self.follow(engine, effects, primary, FollowReason::Configured);
            }
            // This is no promotion. A replica with later writes must be able to tell that this data is older.
            Some(RoleChange::Reclaim) => {
                self.end_doubt(effects);
                let own = self.generation().after_restart(true).new_id(engine);
                self.promote_as(engine, effects, own);
            }
            Some(RoleChange::FollowNode(primary)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                // Neither a restart nor a new address of the same primary is an order to take another
                // dataset:
                // 1. P and R lose power, and P returns without its data.
                // 2. R finds P in its nodes.conf, and loads P's empty dataset over the last copy.
                let link = self.link_to(&primary);
                let is_ordered = link.map_or(!primary.is_from_file, |link| link.order.is_some());
                let reason =
                    if is_ordered { FollowReason::Ordered(Order::Operator) } else { FollowReason::Resumed };
                self.follow(engine, effects, primary.address, reason);
                if let Some(link) = self.upstream.link_mut() {
                    link.expect_node(&engine.config, primary.id, primary.identity);
                }
            }
            Some(RoleChange::ResumePrimary) => {
                self.disconnect_primary(engine, effects);
                self.primary.resume_as_primary();
                self.become_primary(engine, effects);
            }
            Some(RoleChange::Promote(order)) => self.obey_promotion(engine, effects, order),
            Some(RoleChange::StartEmpty) => {
                if self.is_following() {
                    self.drop_dataset(engine, persistence, effects);
                    self.offset_at_start = Some(0);
                    self.origin = Origin::FirstStart;
                    persistence.dataset_dropped(engine, effects);
                    let own = fresh_id(engine);
                    self.promote_as(engine, effects, own);
                }
            }
        }
        self.serve(engine, effects);
    }

    /// `DEBUG CHANGE-REPL-ID`.
    pub fn change_id(&mut self, engine: &mut Engine) {
        let own = self.generation().new_id(engine);
        self.primary.reset_replication_id(own);
        self.extend_lineage(engine);
    }

    /// Makes this server a replica of `primary`. It keeps its data, and offers its position for a partial
    /// sync.
    fn follow(&mut self, engine: &mut Engine, effects: &mut Effects, primary: Address, intent: FollowReason) {
        // A writable replica can change its data outside the stream, so it could not resume under the same
        // id.
        let keeps_history = self.upstream.is_none() && engine.config.replica_read_only;
        self.prepare_to_follow(engine, effects);
        // In a cluster or a group, the configuration does not say which primary this node follows.
        if is_plain(engine) {
            engine.set_replicaof(Some((primary.host.clone(), primary.port)));
        }
        let position = self.primary.position();
        let mut primary_link = PrimaryLink::begin(engine, primary, position, self.stream_db, intent);
        primary_link.was_primary = keeps_history;
        self.upstream = Upstream::Link(Box::new(primary_link));
        self.apply_role(engine, effects);
    }

    /// Prepares this server to become a replica, or the replica of another primary.
    fn prepare_to_follow(&mut self, engine: &mut Engine, effects: &mut Effects) {
        assert!(engine.data.propagation.is_empty(), "what this server did as a primary is in its history");
        self.stream_db = self.selected_database(engine);
        self.disconnect_primary(engine, effects);
        self.primary.follow();
        self.unblock_all(engine, effects);
        engine.disconnect_blocked_clients();
        self.next_primary = None;
        self.has_streamed = false;
    }

    /// Makes this server a primary, under a new replication id of the next generation.
    fn promote(&mut self, engine: &mut Engine, effects: &mut Effects, order: Order) {
        if !self.holds_dataset(engine) {
            effects.warning("This server becomes a primary without ever having had its primary's dataset");
        }
        let promoted = self.generation().promoted();
        let is_restore = self.decisions.has_unused_restore();
        let own = self.decisions.use_restore(promoted).new_id(engine);
        self.note_unsaved_promotion();
        self.promote_as(engine, effects, own);
        let epoch = self.decide_lineage(engine, None, order == Order::Sentinel);
        if is_restore {
            self.decisions.note_restore_epoch(epoch);
            self.record_role(engine, effects);
        }
    }

    /// Makes this server a primary whose history continues under the id `own`.
    pub(super) fn promote_as(&mut self, engine: &mut Engine, effects: &mut Effects, own: ReplId) {
        if self.is_following() && self.dataset_id.is_none() {
            self.dataset_id = Some(DatasetId::new(fresh_id(engine)).created_at(self.origin));
        }
        let lineage = self.lineage(engine);
        self.disconnect_primary(engine, effects);
        self.primary.promote(own, engine.data.now.mono);
        self.begin_leading_lineage(engine, lineage);
        self.become_primary(engine, effects);
    }

    /// An operator or the cluster has made this server a primary.
    fn obey_promotion(&mut self, engine: &mut Engine, effects: &mut Effects, order: Order) {
        engine.set_replicaof(None);
        if self.is_following() {
            self.promote(engine, effects, order);
            effects.probe(Probe::Promoted);
            effects.notice(if engine.config.cluster_enabled {
                "MASTER MODE enabled (cluster)"
            } else {
                "MASTER MODE enabled (user request)"
            });
        }
    }

    /// Deletes the dataset and ends its history: nobody can continue from it, neither a replica of this
    /// server nor this server as a replica.
    fn drop_dataset(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        persistence.abort_saving(engine, effects);
        self.drop_lineage(engine);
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
        let own = self.generation().new_id(engine);
        self.primary.dataset_lost(own, engine.data.now.mono);
        self.extend_lineage(engine);
        self.abort_full_sync(engine, effects);
        self.serve(engine, effects);
        self.has_streamed = false;
        engine.data.observer.journal.forget_history();
    }

    fn become_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        engine.set_replicaof(None);
        self.apply_role(engine, effects);
        engine.data.propagation.continue_in(self.stream_db);
        self.last_write = self.offset();
        self.serve(engine, effects);
    }

    /// Passes the role on to the engine and the log. A server is a replica while it follows a primary or
    /// waits for its group to elect one.
    fn apply_role(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let is_replica = self.is_following();
        engine.data.role = if is_replica { Role::Replica } else { Role::Primary };
        engine.node_status.primary_link_down = is_replica;
        engine.node_status.is_outdated &= is_replica;
        self.conflicts.forget();
        engine.data.propagation.feeds_replicas = !is_replica && self.primary.has_backlog();
        effects.role = if is_replica { 'S' } else { 'M' };
        self.record_role(engine, effects);
    }

    /// Makes the current role survive a restart.
    fn record_role(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !self.is_following() {
            self.decisions.keep_loaded_data();
            self.tracker.note_leading();
        }
        self.decisions.decide(&engine.config.replicaof, engine.data.now.mono);
        self.save_decisions(engine, effects);
    }

    /// Whether this server has data to lead with. A replica that has never received its primary's dataset has
    /// none, and its promotion would lose all keys.
    pub fn holds_dataset(&self, engine: &Engine) -> bool {
        self.upstream.is_none() || self.primary.position().is_some() || !engine.data.keyspace.is_empty()
    }

    /// The link, if it leads to this node of the cluster.
    fn link_to(&self, primary: &AssignedPrimary) -> Option<&PrimaryLink> {
        self.upstream.link().filter(|link| link.node_id() == Some(primary.id))
    }

    /// Whether this server follows that primary already, or is about to.
    fn follows(&self, primary: &Address) -> bool {
        match &self.role_change {
            Some(RoleChange::Follow(next, _) | RoleChange::Yield(next)) => next == primary,
            Some(RoleChange::FollowNode(next)) => next.address == *primary,
            Some(
                RoleChange::Promote(_)
                | RoleChange::StartEmpty
                | RoleChange::ResumePrimary
                | RoleChange::Reclaim,
            ) => false,
            None => self
                .upstream
                .link()
                .is_some_and(|link| link.primary_address() == (&primary.host, primary.port)),
        }
    }
}

/// Whether this primary may be handing its role to another member of its group. Nothing may enter the stream
/// meanwhile:
///
/// 1. R has the whole stream, and P tells it to stand for election.
/// 2. P appends a ping, which R does not have when it asks for votes.
/// 3. The members with the ping refuse their votes, because R is behind them.
fn awaits_successor(engine: &Engine) -> bool {
    engine.node_status.group == Some(GroupService::Waits)
}

/// A new replication id.
fn fresh_id(engine: &mut Engine) -> ReplId {
    let mut bytes = [0; 20];
    engine.data.rng.fill_bytes(&mut bytes);
    ReplId::from_random(bytes)
}
