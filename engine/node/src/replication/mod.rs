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
//! - `foreign` sends replicas of other makes only what they understand.
//! - `roles` makes this server a primary or a replica.
//! - `decisions` keeps handovers, promotions, rewinds and restores through restarts.
//! - `start` gives a server its role when its files are loaded, and `catch_up` lets a primary fetch what they lack.
//! - `empty_start` protects replicas of other makes from a primary that has lost its disk.
//! - `discarding` keeps a copy of the writes that a sync would discard.
//! - `cut_off` stops a primary that its sentinels may have replaced.
//! - `group` takes the roles that a group assigns, and writes the records of its protocol. `outsiders` is about the
//!   replicas of a group that are not its members.
//! - `failover` is the FAILOVER command.
//! - `write_delay` measures how long writes wait for a slow replica.
//! - `securing` has replicas make keys durable before another shard deletes them.
//! - `status` answers ROLE and INFO, and `options` translates the configuration.
//!
//! In the comments, P is a primary and R is its replica. Numbered events show what would happen *without* the
//! rule beside which they stand.

mod catch_up;
mod cut_off;
mod dataset_id;
mod decisions;
mod discarding;
mod empty_start;
mod failover;
mod foreign;
mod full_sync;
mod generation;
mod group;
mod incoming_dataset;
mod lineage;
mod options;
mod outsiders;
mod primary_link;
mod replicas;
mod rewind;
mod roles;
mod securing;
mod snapshot_file;
mod start;
mod status;
mod stream;
mod sync_compression;
mod upstream;
mod wait;
mod write_delay;

use std::collections::VecDeque;

use bytes::Bytes;
use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, soonest};
use squall_commands::node_status::GroupService;
use squall_commands::{Engine, REDIS_VERSION, Role};
use squall_replication::{LinkState, Position, Primary, ReplId, ReplOffset};
use squall_store::rdb::{Aux, Loaded, ReplicationAux};

use self::catch_up::{CatchUp, Gift, Peers};
use self::cut_off::Mandate;
use self::dataset_id::{DatasetId, Origin};
pub use self::decisions::decisions_file;
use self::decisions::{Decisions, UnsavedSync};
use self::failover::Failover;
use self::foreign::ForeignReplicas;
use self::full_sync::FullSync;
use self::generation::Generation;
use self::lineage::{Call, Conflicts, Doubt, Tracker};
use self::primary_link::PrimaryLink;
use self::rewind::Rewind;
use self::roles::RoleChange;
pub(crate) use self::stream::StreamInput;
use self::upstream::{UNKNOWN_PRIMARY, Upstream};
use self::wait::WaitClients;
use self::write_delay::WriteDelay;
use crate::effect::{DiskDone, Effects};
use crate::participation::is_plain;
use crate::persistence::{Mark, Persistence};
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
    peers: Peers,
    /// While this server catches up before it leads.
    catch_up: Option<CatchUp>,
    /// This replica's call to its primary, beside the link.
    call: Call,
    /// The writes that this replica sends back to its primary.
    gift: Option<Gift>,
    /// The position of the data of which the latest copy has been begun.
    copied: Option<Position>,
    is_copying: bool,
    /// Whether the data may have writes that no other server has, because this server has led or its primary has lost them.
    may_have_last_copy: bool,
    mandate: Option<Mandate>,
    /// After a sentinel's FAILOVER: until when writers wait for the sentinel to disconnect them.
    holds_writers_until: Option<Mono>,
    foreign: ForeignReplicas,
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
    /// This plain server has started as a primary, and nobody has decided for its data since.
    may_have_lost_dataset: bool,
    has_started_empty: bool,
    failover: Option<Failover>,
    /// A cluster failover is under way. A replica has been told the final offset, so a further write could be
    /// lost.
    pub(crate) cluster_failover_started: bool,
    next_replica_check: Mono,
    /// The offset of the dataset at the start: zero if no stream had begun, and `None` if its file names a history but
    /// no offset.
    offset_at_start: Option<u64>,
    /// That dataset has keys, and was saved while there was no stream.
    pub(crate) keys_predate_stream: bool,
    /// The generation in which this server goes on if it starts as a primary.
    generation_at_start: Generation,
    /// This member of a group is the primary.
    has_led: bool,
    /// This server has left its group, but a restart would still make it a member.
    may_return_to_group: bool,
    /// The offset after the last write, or the one at which this primary began.
    last_write: u64,
    /// The records of the group that came with the primary's dataset.
    new_group_records: Option<Vec<String>>,
    /// Replicas that are ahead of `offset_at_start` are refused a sync. They keep their data, because one of
    /// them may replace this server.
    keeps_replicas_ahead: bool,
}

/// How often the good replicas are counted: their lag grows without an event.
const REPLICA_CHECK_PERIOD: Nanos = Nanos::from_millis(500);

impl Replication {
    pub fn new(engine: &mut Engine) -> Replication {
        let id = Generation::default().new_id(engine);
        let mut replication = Replication {
            primary: Primary::new(options::primary_options(&engine.config), id, engine.data.now.mono),
            upstream: Upstream::None,
            decisions: Decisions::new(engine),
            started: engine.data.now.mono,
            tracker: Tracker::default(),
            conflicts: Conflicts::default(),
            doubt: None,
            unsaved_sync: None,
            peers: Peers::default(),
            catch_up: None,
            call: Call::default(),
            gift: None,
            copied: None,
            is_copying: false,
            may_have_last_copy: false,
            mandate: None,
            holds_writers_until: None,
            foreign: ForeignReplicas::default(),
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
            may_have_lost_dataset: false,
            has_started_empty: false,
            failover: None,
            cluster_failover_started: false,
            next_replica_check: engine.data.now.mono,
            offset_at_start: None,
            keys_predate_stream: false,
            generation_at_start: Generation::default(),
            has_led: false,
            may_return_to_group: false,
            last_write: 0,
            new_group_records: None,
            keeps_replicas_ahead: engine.config.cluster_enabled,
        };
        let (host, port) = UNKNOWN_PRIMARY;
        let of_group = (!engine.config.group_members.is_empty()).then(|| (host.to_owned(), port));
        engine.data.observer.journal.reach_bytes = options::primary_options(&engine.config).backlog_bytes;
        let primary = of_group.or_else(|| engine.config.replicaof.clone());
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
        self.decisions.check_role_against(engine, effects, loaded.map(|loaded| &loaded.aux));
        self.dataset_id = dataset_id::of_start(engine, loaded, self.origin);
        self.has_started_empty = loaded.is_none();
        self.offset_at_start = match loaded {
            Some(Loaded { aux: Aux { replication: Some(aux), .. }, .. }) => Some(aux.offset),
            Some(loaded) if loaded.keys > 0 && Mark::History.of(&loaded.aux).is_some() => None,
            // The file was written before the first replica came, or is a log that has lost all that followed its base.
            // If its offset were unknown, this primary would not wait for its replicas, and would overwrite their writes.
            Some(_) | None => Some(0),
        };
        self.keys_predate_stream = self.offset_at_start == Some(0)
            && loaded.is_some_and(|loaded| loaded.keys > 0 && loaded.aux.replication.is_none());
        if let Some(loaded) = loaded.filter(|_| is_plain(engine)) {
            let of_file = Generation::of_file(&loaded.aux);
            self.generation_at_start = self.decisions.recognise_restore(engine, loaded, of_file);
            // This id stays if the history cannot be continued.
            self.primary.reset_replication_id(self.generation_at_start.new_id(engine));
        }
        if let Some(loaded) = loaded {
            crate::site::note_loaded_file(engine, loaded.aux.aof_base && !self.decisions.leads_with_restore);
        }
        // The append-only file of Redis and Valkey has no position, so a restart from it costs a full sync.
        let forgets_position = engine.config.appendonly && engine.config.imitated.is_some();
        if let Some(loaded) = loaded.filter(|_| !forgets_position) {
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

    /// Does the periodic work of a plain server.
    pub fn review(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        if !is_plain(engine) {
            return;
        }
        self.holds_writers_until.take_if(|until| *until <= engine.data.now.mono);
        self.review_peers(engine, persistence);
        self.review_catch_up(engine, effects);
        self.review_call(engine, effects);
        self.review_mandate(engine);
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
        match [primary, link, replica_check, waiting, failover, self.foreign.next_timeout()] {
            [primary, None, None, None, None, None] => primary,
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
