//! Replication within a node. `squall-replication` decides, the engine executes, and this folder carries
//! bytes and offsets between them. It also answers the commands about replication.
//!
//! # Terms
//!
//! - The **stream** is the sequence of a primary's write commands, and an **offset** counts its bytes. A
//!   **history** is one stream from its beginning, named by a **replication id**. A **position** is an id and
//!   an offset. Servers at the same position must have the same data.
//! - A **unit** is one command of the stream, or MULTI to EXEC. The offset moves only by whole units.
//! - The **link** is the connection to the server that this one follows.
//! - The **authority** decides on a server's role: operators and sentinels, a cluster, or a group.
//! - A server is **plain** if it is in no cluster and no group, so that operators or sentinels choose its
//!   role.
//! - The **lineage** of a plain server lists the ids that its data has passed through. With it a replica
//!   recognises a primary that has lost data. Other servers have only the **dataset id**, which names the data
//!   through all promotions, and the **generation**, which counts those promotions.
//!
//! # The normal course
//!
//! 1. The server loads its files, and takes over the position that they name (`start`).
//! 2. A replica connects to its primary (`primary_link`), and checks that it may follow it (`plain`). Then it
//!    sends PSYNC with its position.
//! 3. The primary continues from its backlog if it can (`replicas`). If the histories have parted, it sends
//!    the keys that differ (`rewind`). Otherwise it sends its dataset (`full_sync`, `snapshot_file`).
//! 4. The replica loads that dataset beside its own (`incoming_dataset`), and switches over (`upstream`). If the
//!    primary has no lineage, this is when the replica judges it (`dataset_id`).
//! 5. From then on, `feed` appends the writes of the primary's clients to the stream. The replica executes
//!    them (`stream`), logs them, and passes the stream on to its own replicas byte for byte.
//! 6. The replica acknowledges its offset, which answers the clients in WAIT and WAITAOF (`wait`).
//!
//! # The other modules
//!
//! - `role` is this server's role, and `transitions` changes it.
//! - `authority` has the state of whoever decides on that role. `plain` connects the rules of `squall-lineage`, and
//!   `cluster` and `group` take the roles that those assign. `outsiders` is about the replicas of a group that are not
//!   its members.
//! - `discarding` keeps a copy of the writes that a sync would discard, and `needless_copy` removes one that has nothing more.
//! - `foreign` sends replicas of other makes only what they understand.
//! - `failover` is the FAILOVER command.
//! - `write_delay` measures how long writes wait for a slow replica.
//! - `securing` has replicas make keys durable before another shard deletes them.
//! - `status` answers ROLE and INFO, and `options` translates the configuration.
//!
//! In the comments, P is a primary and R is its replica. Numbered events show what would happen *without* the
//! rule beside which they stand.

mod authority;
mod cluster;
mod dataset_id;
mod discarding;
mod failover;
mod foreign;
mod full_sync;
mod group;
mod incoming_dataset;
mod needless_copy;
mod options;
mod outsiders;
mod plain;
mod primary_link;
mod replicas;
mod rewind;
mod role;
mod securing;
mod snapshot_file;
mod start;
mod status;
mod stream;
mod sync_compression;
mod transitions;
mod upstream;
mod wait;
mod write_delay;

use std::collections::VecDeque;

use bytes::Bytes;
use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, soonest};
use squall_commands::node_status::GroupService;
use squall_commands::{Engine, REDIS_VERSION};
use squall_lineage::Generation;
use squall_replication::{LinkState, Position, Primary, ReplId};
use squall_store::rdb::{Aux, ReplicationAux};

use self::authority::Authority;
use self::dataset_id::DatasetId;
use self::discarding::Copying;
use self::foreign::ForeignReplicas;
use self::full_sync::FullSync;
pub use self::plain::decisions_file;
use self::primary_link::PrimaryLink;
use self::rewind::Rewind;
use self::role::{Role, UNKNOWN_PRIMARY};
pub(crate) use self::stream::StreamInput;
use self::wait::WaitClients;
use self::write_delay::WriteDelay;
use crate::effect::{DiskDone, Effects};
use crate::participation::is_plain;
use crate::persistence::Persistence;
pub use status::ReplicationStatus;
pub(crate) use status::info_of_synchronisations;

/// Both sides of this server's replication: serving replicas, and following a primary.
pub(crate) struct Replication {
    /// This server's history, backlog and replicas. A replica has them too, since others may follow it.
    primary: Primary,
    role: Role,
    authority: Authority,
    /// The id of the dataset. `None` if there is no dataset yet, or if it came without an id.
    dataset_id: Option<DatasetId>,
    /// While this server is a replica: the database that is selected at the end of its history. It belongs to
    /// the offset, so it outlives the link.
    stream_db: usize,
    /// The offset after the last write, or the one at which this primary began.
    last_write: u64,
    /// A dataset of the primary has been loaded, with these records of a group, and the node has not been told.
    new_dataset: Option<Vec<String>>,
    copying: Copying,
    foreign: ForeignReplicas,
    full_sync: Option<FullSync>,
    /// Replicas that wait for the keys that differ.
    rewinds: VecDeque<Rewind>,
    wait_clients: WaitClients,
    write_delay: WriteDelay,
    next_replica_check: Mono,
}

/// How often the good replicas are counted: their lag grows without an event.
const REPLICA_CHECK_PERIOD: Nanos = Nanos::from_millis(500);

impl Replication {
    pub fn new(engine: &mut Engine) -> Replication {
        let id = new_id(engine, Generation::default());
        let options = options::primary_options(&engine.config);
        engine.data.observer.journal.reach_bytes = options.backlog_bytes;
        let is_member = !engine.config.group_members.is_empty();
        let of_group = is_member.then(|| Address::new(UNKNOWN_PRIMARY.0, UNKNOWN_PRIMARY.1));
        let mut replication = Replication {
            primary: Primary::new(options, id, engine.data.now.mono),
            role: Role::Loading { will_follow: of_group.or(plain::address_of(&engine.config.replicaof)) },
            authority: Authority::new(engine),
            dataset_id: None,
            stream_db: 0,
            last_write: 0,
            new_dataset: None,
            copying: Copying::default(),
            foreign: ForeignReplicas::default(),
            full_sync: None,
            rewinds: VecDeque::new(),
            wait_clients: WaitClients::default(),
            write_delay: WriteDelay::default(),
            next_replica_check: engine.data.now.mono,
        };
        replication.publish_role(engine);
        replication
    }

    // --- The life of a node ---

    #[inline(always)]
    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        let now = engine.data.now.mono;
        let link =
            self.role.link().filter(|_| !self.is_recording_handover()).and_then(PrimaryLink::next_timeout);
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
        if may_feed && self.wait_clients.take_ask_replicas() && !self.is_following() {
            self.primary.request_acknowledgements(now);
        }
        if may_feed && self.primary.poll_timeout().is_some_and(|due| due <= now) {
            // The protocol has no randomness of its own. It needs this id if it drops an idle backlog.
            let own = new_id(engine, self.generation());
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
        if let Some(primary_link) = self.role.link_mut() {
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
        offset_after_flush(engine, &self.primary)
    }

    /// The replication offset of the dataset. None while no offset is counted.
    pub fn position(&self) -> Option<Position> {
        self.primary.position()
    }

    #[inline]
    pub fn is_following(&self) -> bool {
        self.role.is_following()
    }

    /// Whether the connection to the primary is open, even if the handshake or a sync is still running.
    pub fn is_connected_to_primary(&self) -> bool {
        let link = self.role.link().map(PrimaryLink::link_state);
        link.is_some_and(|state| !matches!(state, LinkState::Connect | LinkState::Connecting))
    }

    /// Appends the writes of clients to the stream, and wakes the replicas at once. If they heard only with
    /// the next timer, a crash would lose all writes that were acknowledged until then.
    pub fn feed(&mut self, engine: &mut Engine, effects: &mut Effects, stream: &[Bytes]) {
        assert!(!self.is_following(), "a replica's stream is its primary's");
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
        self.mark_lineage(engine, &mut aux);
        aux
    }

    /// The generation of this server's history, for an id that continues it.
    fn generation(&self) -> Generation {
        Generation::of(self.primary.history().id).unwrap_or_default()
    }

    /// `DEBUG CHANGE-REPL-ID`.
    pub fn change_id(&mut self, engine: &mut Engine) {
        self.primary.reset_replication_id(new_id(engine, self.generation()));
        self.extend_lineage(engine);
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

fn offset_after_flush(engine: &Engine, primary: &Primary) -> u64 {
    let propagation = &engine.data.propagation;
    primary.history().offset.0 + if propagation.feeds_replicas { propagation.len() as u64 } else { 0 }
}

/// A new replication id, which at a plain server tells this generation.
fn new_id(engine: &mut Engine, generation: Generation) -> ReplId {
    let random = fresh_id(engine);
    if is_plain(engine) { generation.stamp(random) } else { random }
}

/// A new replication id.
fn fresh_id(engine: &mut Engine) -> ReplId {
    let mut bytes = [0; 20];
    engine.data.rng.fill_bytes(&mut bytes);
    ReplId::from_random(bytes)
}
