//! Replication within a node: `squall-replication` decides, the engine executes, and this folder carries bytes and
//! offsets between them. It also answers the commands about replication.
//!
//! - `replicas`: PSYNC and REPLCONF from replicas, and the stream to them;
//! - `full_sync`, `snapshot_file`: the dataset on its way to replicas;
//! - `primary_link`, `stream`: the link to a primary, and the commands that arrive over it; `incoming_dataset`: a
//!   dataset that is received; `dataset_id`, `generation`: whether it may replace the old one;
//! - `empty_start`: whether a primary that starts may have lost its disk;
//! - `upstream`: what this server does with all that arrives;
//! - `rewind`: a replica whose history has parted from its primary's;
//! - `group`: the roles that a group assigns, and the records of its protocol;
//! - `failover`: FAILOVER; `wait`: WAIT and WAITAOF; `write_delay`: writes that wait for a replica;
//! - `securing`: replicas that make keys durable before another shard deletes them;
//! - `status`: ROLE and INFO; `options`: redis.conf.
//!
//! `feed` turns the writes of a primary's clients into the stream. A replica's stream is its primary's, byte for
//! byte.

mod dataset_id;
mod empty_start;
mod failover;
mod full_sync;
mod generation;
mod group;
mod incoming_dataset;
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

use std::collections::VecDeque;

use bytes::Bytes;
use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, soonest};
use squall_commands::Role;
use squall_commands::node_status::GroupService;
use squall_commands::{CommandError, CommandResult, Engine, REDIS_VERSION};
use squall_replication::{LinkState, Position, Primary, ReplId, ReplOffset};
use squall_resp::Reply;
use squall_store::rdb::{Aux, Loaded, ReplicationAux};

use self::dataset_id::{DatasetId, Origin};
use self::empty_start::EmptyStart;
use self::failover::Failover;
use self::full_sync::FullSync;
use self::generation::{Generation, is_plain};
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
pub use status::ReplicationStatus;
pub(crate) use status::info_of_synchronisations;

pub(crate) struct Replication {
    primary: Primary,
    upstream: Upstream,
    full_sync: Option<FullSync>,
    /// Replicas that wait for the keys that differ.
    rewinds: VecDeque<Rewind>,
    /// This replica has received its primary's stream since it began to follow that primary.
    has_streamed: bool,
    wait_clients: WaitClients,
    write_delay: WriteDelay,
    /// While this server is a replica: the database that is selected at the end of its history. It belongs to the
    /// offset, so it outlives the link.
    stream_db: usize,
    /// A dataset of the primary has been loaded, and the cluster has not been told.
    has_new_dataset: bool,
    /// While this server's files are loaded: the primary that it will follow afterwards.
    next_primary: Option<Address>,
    /// The change of role that the running request asked for. It takes effect when all writes of the request are in the
    /// stream, so that a transaction belongs to the old role as a whole.
    role_change: Option<RoleChange>,
    /// None if there is no dataset yet, or if it came without an id.
    dataset_id: Option<DatasetId>,
    /// The origin of a dataset that this process creates.
    origin: Origin,
    /// Outside of clusters and groups, until this server has taken another one's dataset.
    empty_start: Option<EmptyStart>,
    failover: Option<Failover>,
    /// A cluster failover is under way: a replica knows the final offset.
    pub(crate) cluster_failover_started: bool,
    next_replica_check: Mono,
    /// Offset of the dataset at start: zero without a dataset, none if unknown.
    offset_at_start: Option<u64>,
    /// The generation in which this server goes on if it starts as a primary.
    generation_at_start: Generation,
    /// This member of a group is the primary.
    has_led: bool,
    /// The offset after the last write, or the one at which this primary began.
    last_write: u64,
    /// The records of the group that came with the primary's dataset.
    new_group_records: Option<Vec<String>>,
    /// Replicas that are ahead of that offset keep their data, because one of them may replace this server.
    keeps_replicas_ahead: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum RoleChange {
    Follow(Address),
    FollowNode(AssignedPrimary),
    Promote,
    /// Like `Promote`, but this server also gives up its dataset.
    StartEmpty,
    /// This primary was told to follow itself, and continues as a primary.
    ResumePrimary,
}

/// How often the good replicas are counted: their lag grows without an event.
const REPLICA_CHECK_PERIOD: Nanos = Nanos::from_millis(500);

impl Replication {
    pub fn new(engine: &mut Engine) -> Replication {
        let id = Generation::default().new_id(engine);
        let mut replication = Replication {
            primary: Primary::new(options::primary_options(&engine.config), id, engine.data.now.mono),
            upstream: Upstream::None,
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

    /// The role that this server will have when its files are loaded. It names it from the start, so that nobody takes
    /// a replica for a primary.
    pub fn will_follow(&mut self, engine: &mut Engine, primary: Option<Address>) {
        engine.data.role = if primary.is_some() { Role::Replica } else { Role::Primary };
        self.next_primary = primary;
    }

    /// Continues the history of the loaded file. If expired keys were left out, the dataset does not match the file's
    /// offset any more.
    pub fn restore(&mut self, engine: &mut Engine, effects: &mut Effects, loaded: Option<&Loaded>) {
        self.dataset_id = dataset_id::of_start(engine, loaded, self.origin);
        self.empty_start = is_plain(engine).then(|| EmptyStart::new(engine.data.now.mono, loaded.is_some()));
        self.offset_at_start = match loaded {
            Some(loaded) => loaded.aux.replication.as_ref().map(|aux| aux.offset),
            None => Some(0),
        };
        if let Some(loaded) = loaded.filter(|_| is_plain(engine)) {
            self.generation_at_start = Generation::of_file(&loaded.aux);
            // This id stays if the history cannot be continued.
            self.primary.reset_replication_id(self.generation_at_start.new_id(engine));
        }
        let Some(loaded) = loaded.filter(|loaded| loaded.expired_keys == 0) else { return };
        let Some(aux) = &loaded.aux.replication else { return };
        if let Some(id) = ReplId::parse(aux.id.as_bytes()) {
            effects.probe(Probe::HistoryRestored);
            self.primary.restore(Position { id, offset: ReplOffset(aux.offset) });
            self.stream_db = aux.stream_db.unwrap_or(0) as usize;
        }
    }

    /// nodes.conf gives this node no slots and no primary, so it has lost nothing if it starts without data.
    pub fn starts_without_shard(&mut self) {
        self.origin = Origin::FirstStart;
        self.dataset_id = self.dataset_id.map(|id| id.created_at(Origin::FirstStart));
    }

    /// The dataset is loaded. Follows the configured primary, or becomes one.
    pub fn start(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.will_follow(engine, None);
        match engine.config.replicaof.clone() {
            Some((host, port)) => {
                self.follow(engine, effects, Address { host, port }, FollowReason::Configured)
            }
            // A restart is no promotion: this server's history does not overtake that of a replica which has replaced it.
            None if self.primary.is_following() => {
                let own = self.generation_at_start.new_id(engine);
                self.promote_as(engine, effects, own);
            }
            None => {}
        }
    }

    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        let now = engine.data.now.mono;
        let link = self.upstream.link().and_then(PrimaryLink::next_timeout);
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
            let own = self.generation().new_id(engine);
            self.primary.timeout(own, now);
        }
        self.upstream_timeout(engine, persistence, effects);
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

    /// Whether replicas that are ahead may keep their data. True while this primary has just started and may be
    /// replaced.
    pub fn keep_replicas_ahead(&mut self, keeps: bool) {
        self.keeps_replicas_ahead = keeps;
    }

    pub fn is_following(&self) -> bool {
        !self.upstream.is_none()
    }

    /// Whether the primary may send something.
    pub fn is_connected_to_primary(&self) -> bool {
        let link = self.upstream.link().map(PrimaryLink::link_state);
        link.is_some_and(|state| !matches!(state, LinkState::Connect | LinkState::Connecting))
    }

    /// Writes of clients become the stream.
    pub fn feed(&mut self, engine: &mut Engine, effects: &mut Effects, stream: &[Bytes]) {
        assert!(self.upstream.is_none(), "a replica's stream is its primary's");
        let commands = engine.data.propagation.take_count();
        self.primary.feed_parts(stream.iter().cloned(), commands, engine.data.now.mono);
        self.last_write = self.offset();
        self.serve(engine, effects);
    }

    /// The header of a snapshot. It has no replication offset if the dataset contains the first half of a running
    /// transaction.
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
        primary: Option<(String, u16)>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if self.upstream.link().is_some_and(PrimaryLink::is_executing) {
            return Err(CommandError::line(
                "ERR a primary cannot change the role of its replica by its stream",
            ));
        }
        if self.failover.is_some() {
            return Err(CommandError::line("ERR REPLICAOF not allowed while failing over."));
        }
        let change = match primary.map(|(host, port)| Address { host, port }) {
            Some(primary) if self.follows(&primary) => {
                reply.simple("OK Already connected to specified master");
                self.accept_any_dataset(engine.data.now.mono);
                return Ok(());
            }
            Some(primary) => RoleChange::Follow(primary),
            None => RoleChange::Promote,
        };
        self.role_change = Some(change);
        reply.ok();
        Ok(())
    }

    pub fn refuses_dataset(&self) -> bool {
        self.upstream.link().is_some_and(|link| link.refuses_other_dataset)
    }

    /// An operator has named the current primary again.
    pub fn accept_any_dataset(&mut self, now: Mono) {
        if let Some(primary_link) = self.upstream.link_mut() {
            primary_link.accept_any_dataset(now);
        }
    }

    /// The role that the cluster has assigned. It takes effect at the end of the request.
    pub fn set_cluster_role(&mut self, role: AssignedRole) {
        self.role_change = match role {
            AssignedRole::Replica(primary)
                if self.role_change.is_none()
                    && self.follows(&primary.address)
                    && self.link_to(&primary).is_some() =>
            {
                return;
            }
            AssignedRole::Replica(primary) => Some(RoleChange::FollowNode(primary)),
            AssignedRole::Primary => Some(RoleChange::Promote),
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
            Some(RoleChange::Follow(primary)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                self.follow(engine, effects, primary, FollowReason::Ordered);
            }
            Some(RoleChange::FollowNode(primary)) => {
                effects.probe(if self.is_following() { Probe::Retargeted } else { Probe::Demoted });
                // Neither a restart nor a new address of the same primary is an order to take another dataset.
                let link = self.link_to(&primary);
                let is_ordered = link.map_or(!primary.is_from_file, |link| link.accepts_any_dataset);
                let reason = if is_ordered { FollowReason::Ordered } else { FollowReason::Resumed };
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
            Some(RoleChange::Promote) => self.obey_promotion(engine, effects),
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
    }

    fn follow(&mut self, engine: &mut Engine, effects: &mut Effects, primary: Address, intent: FollowReason) {
        let keeps_history = self.upstream.is_none() && engine.config.replica_read_only;
        self.prepare_to_follow(engine, effects);
        // In a cluster or a group, the configuration does not say which primary this node follows.
        if !engine.config.cluster_enabled && engine.config.group_members.is_empty() {
            engine.set_replicaof(Some((primary.host.clone(), primary.port)));
        }
        let position = self.primary.position();
        let mut primary_link = PrimaryLink::begin(engine, primary, position, self.stream_db, intent);
        primary_link.was_primary = keeps_history;
        self.upstream = Upstream::Link(Box::new(primary_link));
        self.apply_role(engine, effects);
    }

    /// This server becomes a replica, or the replica of another primary. Its history ends here.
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

    pub(super) fn promote(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !self.holds_dataset(engine) {
            effects.warning("This server becomes a primary without ever having had its primary's dataset");
        }
        let own = self.generation().promoted().new_id(engine);
        self.promote_as(engine, effects, own);
    }

    /// The history continues under the id `own`.
    pub(super) fn promote_as(&mut self, engine: &mut Engine, effects: &mut Effects, own: ReplId) {
        if self.is_following() && self.dataset_id.is_none() {
            self.dataset_id = Some(DatasetId::new(fresh_id(engine)).created_at(self.origin));
        }
        self.disconnect_primary(engine, effects);
        self.primary.promote(own, engine.data.now.mono);
        self.become_primary(engine, effects);
    }

    /// An operator or the cluster has made this server a primary.
    fn obey_promotion(&mut self, engine: &mut Engine, effects: &mut Effects) {
        engine.set_replicaof(None);
        if self.is_following() {
            self.promote(engine, effects);
            effects.probe(Probe::Promoted);
            effects.notice(if engine.config.cluster_enabled {
                "MASTER MODE enabled (cluster)"
            } else {
                "MASTER MODE enabled (user request)"
            });
        }
    }

    /// Deletes the dataset and ends its history: nobody can continue from it, neither a replica of this server nor
    /// this server as a replica.
    fn drop_dataset(&mut self, engine: &mut Engine, persistence: &mut Persistence, effects: &mut Effects) {
        persistence.abort_saving(engine, effects);
        self.end_history(engine, effects);
        engine.drop_dataset();
    }

    /// The dataset is none of its history any more. Members of a group count on theirs, so they keep it.
    fn end_history(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let own = self.generation().new_id(engine);
        self.primary.dataset_lost(own, engine.data.now.mono);
        self.abort_full_sync(engine, effects);
        self.serve(engine, effects);
        self.dataset_id = None;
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

    /// A server is a replica while it follows somebody, or is to. Everything else that depends on the role learns it here.
    fn apply_role(&self, engine: &mut Engine, effects: &mut Effects) {
        let is_replica = self.is_following();
        engine.data.role = if is_replica { Role::Replica } else { Role::Primary };
        engine.node_status.primary_link_down = is_replica;
        engine.data.propagation.feeds_replicas = !is_replica && self.primary.has_backlog();
        effects.role = if is_replica { 'S' } else { 'M' };
    }

    /// False for a replica that has never received its primary's dataset. It should not be promoted.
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
            Some(RoleChange::Follow(next)) => next == primary,
            Some(RoleChange::FollowNode(next)) => next.address == *primary,
            Some(RoleChange::Promote | RoleChange::StartEmpty | RoleChange::ResumePrimary) => false,
            None => self
                .upstream
                .link()
                .is_some_and(|link| link.primary_address() == (&primary.host, primary.port)),
        }
    }
}

/// Whether this primary may be failing over to a member of its group. Even a ping would then put it ahead of its
/// successor, which would not be elected.
fn awaits_successor(engine: &Engine) -> bool {
    engine.node_status.group == Some(GroupService::Waits)
}

/// A new replication id.
fn fresh_id(engine: &mut Engine) -> ReplId {
    let mut bytes = [0; 20];
    engine.data.rng.fill_bytes(&mut bytes);
    ReplId::from_random(bytes)
}
