//! The state machine itself: its state, and the calls from outside. The decisions are in the folder of each
//! concern; this file calls them in order.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_base::LogLevel;
use squall_clock::{Mono, Nanos, Now, soonest};

use crate::availability::Availability;
use crate::durability::{Deferred, Durability, SavedState};
use crate::election::{Election, FailoverPause, ManualFailover, Recency};
use crate::event::{Event, ReplicationInfo};
use crate::gossip::SparseGossip;
use crate::introduction::Introduction;
use crate::links::Links;
use crate::login::Logins;
use crate::management::{Management, Membership};
use crate::member::{JoinState, Member};
use crate::members::Members;
use crate::nodes_conf::{self, NodesConfError};
use crate::options::Options;
use crate::partial_mesh::PartialMesh;
use crate::probes::{ClusterProbe, ClusterProbes};
use crate::shard_group::ShardGroup;
use crate::slot_migration::SlotMigrations;
use crate::slots::{Slot, UnconfirmedOwner};
use crate::wire::MessageKind;
use crate::{Epoch, NodeId, ShardId};

/// How often conditions are checked that change with time alone.
pub(crate) const TICK: Nanos = Nanos::from_millis(100);
/// The capacity to which the empty queue of events shrinks, so that one broadcast does not hold memory for
/// good.
const KEPT_EVENTS_MAX: usize = 64;

/// One node's state in the protocol. See the crate's documentation for the calling contract.
pub struct Cluster {
    pub(crate) options: Options,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: Now,
    pub(crate) started: Mono,
    /// Whether a peer has reached this node since the start, which confirms this node's address.
    pub(crate) is_address_confirmed: bool,
    pub(crate) members: Members,
    /// The highest epoch that this node has seen.
    pub(crate) current_epoch: Epoch,
    /// The last epoch in which this node has voted.
    pub(crate) last_vote_epoch: Epoch,
    pub(crate) durability: Durability,
    pub(crate) links: Links,
    pub(crate) logins: Logins,
    pub(crate) replication: ReplicationInfo,
    pub(crate) recency: Recency,
    pub(crate) availability: Availability,
    pub(crate) introduction: Introduction,
    pub(crate) election: Option<Election>,
    /// When the election that was started last expires. No automatic election begins before that.
    pub(crate) next_election_at: Mono,
    /// A manual failover, at the replica that takes over.
    pub(crate) manual_failover: Option<ManualFailover>,
    /// A manual failover, at the primary that is replaced.
    pub(crate) failover_pause: Option<FailoverPause>,
    /// The slots that are being given away key by key, each with its target.
    pub(crate) migrating: BTreeMap<Slot, NodeId>,
    /// The slots that are being imported key by key, each with its source.
    pub(crate) importing: BTreeMap<Slot, NodeId>,
    /// Slot owners announced by this replica's primary, until the cluster confirms them or they expire.
    pub(crate) unconfirmed_owners: BTreeMap<Slot, UnconfirmedOwner>,
    /// Former owners of slots that a SETSLOT NODE gave to this node.
    pub(crate) former_owners: BTreeMap<Slot, UnconfirmedOwner>,
    pub(crate) migrations: SlotMigrations,
    /// Forgotten nodes, each with the time until which gossip cannot bring it back.
    pub(crate) forgotten: BTreeMap<NodeId, Mono>,
    /// Unknown nodes that only one member has named so far: the member, and until when that counts.
    pub(crate) unconfirmed_nodes: BTreeMap<NodeId, (NodeId, Mono)>,
    pub(crate) messages_sent: BTreeMap<MessageKind, u64>,
    pub(crate) messages_received: BTreeMap<MessageKind, u64>,
    pub(crate) next_tick: Mono,
    pub(crate) ticks: u64,
    /// The latest time in which a long command kept this node from reading and writing its links.
    busy_period: Range<Mono>,
    /// Whether elections begin at once and are repeated soon, which needs voters that are all Squall nodes.
    pub(crate) has_quick_elections: bool,
    pub(crate) sparse_gossip: SparseGossip,
    pub(crate) partial_mesh: PartialMesh,
    pub(crate) probes: ClusterProbes,
    /// This node's part in its group. `None` unless its shard is a group.
    pub(crate) group: Option<ShardGroup>,
    pub(crate) membership: Membership,
    /// The state of a managed cluster. `None` only while [`Cluster::with_management`] has taken it out.
    pub(crate) management: Option<Box<Management>>,
    /// This node started as a primary with slots, and has not served them since.
    pub(crate) is_restarted_primary: bool,
    /// This replica has received its primary's data, and has not announced it yet.
    is_dataset_unannounced: bool,
    /// This replica has changed its shard, but the server has not been told to follow the new primary yet.
    /// Its dataset is still that of the former shard.
    pub has_foreign_data: bool,
    pub(crate) events: VecDeque<Event>,
}

impl Cluster {
    /// Creates a node that has no nodes.conf, with a new id.
    pub fn create(options: Options, seed: [u8; 32], now: Now) -> Cluster {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let mut me = Member::new(NodeId::random(&mut rng), JoinState::Joined);
        me.shard = Some(ShardId::random(&mut rng));
        let mut cluster = Cluster::with_members(options, rng, Members::new(me), now);
        cluster.notice(format!("No cluster configuration found, I'm {}", cluster.my_id()));
        cluster.durability.save_now();
        cluster.save_if_due(false);
        cluster
    }

    /// Creates the node that the `text` of its nodes.conf describes.
    pub fn restore(
        options: Options,
        seed: [u8; 32],
        text: &str,
        now: Now,
    ) -> Result<Cluster, NodesConfError> {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let saved = nodes_conf::parse(text, now)?;
        let mut cluster = Cluster::with_members(options, ChaCha8Rng::from_rng(&mut rng), saved.nodes, now);
        // Earlier releases may have stored the huge epoch of a wrong message, after which no election is
        // possible.
        cluster.current_epoch = saved.current_epoch.if_possible().unwrap_or_default();
        cluster.last_vote_epoch = saved.last_vote_epoch.if_possible().unwrap_or_default();
        cluster.logins = Logins::restored(saved.passwords);
        cluster.membership = saved.management;
        cluster.membership.is_managed = cluster.is_managed();
        let had_groups = cluster.membership.has_groups();
        cluster.apply_group_choice();
        cluster.migrating = saved.migrating;
        cluster.restore_grants();
        cluster.importing = saved.importing;
        if cluster.members.me().shard.is_none() {
            cluster.members.me_mut().shard = Some(ShardId::random(&mut rng));
        }
        // nodes.conf does not store `migrate_to`. Without deriving it here, a primary that loses its replicas
        // after this restart would never get another one.
        let followed: Vec<NodeId> = cluster.members.iter().filter_map(|node| node.primary).collect();
        for id in followed {
            if let Some(primary) = cluster.members.get_mut(id) {
                primary.migrate_to = true;
            }
        }
        // If an operator wrote the file, `vars` may hold a lower epoch than some node's line. An election
        // would then take an epoch that loses against the existing claims.
        let highest = cluster.members.iter().map(|node| node.config_epoch).max().unwrap_or_default();
        cluster.current_epoch = cluster.current_epoch.max(highest);
        cluster.durability = Durability::new(cluster.state_to_save());
        if cluster.membership.has_groups() != had_groups {
            cluster.durability.save_soon();
        }
        cluster.is_restarted_primary = cluster.members.me().is_voter();
        cluster.replication.is_loading = true;
        cluster.restore_offset_limit();
        cluster.notice(format!("Node configuration loaded, I'm {}", cluster.my_id()));
        let primary = cluster.members.me().primary;
        if let Some(primary) = primary {
            cluster.push_follow(primary, true);
        }
        cluster.save_if_due(false);
        Ok(cluster)
    }

    fn with_members(options: Options, rng: ChaCha8Rng, nodes: Members, now: Now) -> Cluster {
        let mut cluster = Cluster {
            rng,
            now,
            started: now.mono,
            is_address_confirmed: false,
            members: nodes,
            current_epoch: Epoch::ZERO,
            last_vote_epoch: Epoch::ZERO,
            durability: Durability::new(SavedState::default()),
            links: Links::default(),
            logins: Logins::default(),
            replication: ReplicationInfo::default(),
            recency: Recency::default(),
            availability: Availability::default(),
            introduction: Introduction::AT_START,
            election: None,
            next_election_at: Mono(0),
            manual_failover: None,
            failover_pause: None,
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
            unconfirmed_owners: BTreeMap::new(),
            former_owners: BTreeMap::new(),
            migrations: SlotMigrations::default(),
            forgotten: BTreeMap::new(),
            unconfirmed_nodes: BTreeMap::new(),
            messages_sent: BTreeMap::new(),
            messages_received: BTreeMap::new(),
            next_tick: now.mono,
            busy_period: Range::default(),
            ticks: 0,
            has_quick_elections: options.quick_elections,
            sparse_gossip: SparseGossip::default(),
            partial_mesh: PartialMesh::default(),
            probes: ClusterProbes::default(),
            group: None,
            membership: Membership::default(),
            management: Some(Box::default()),
            is_restarted_primary: false,
            is_dataset_unannounced: false,
            has_foreign_data: false,
            events: VecDeque::new(),
            options,
        };
        cluster.apply_own_options();
        if cluster.members.is_alone() {
            cluster.poll_introduction();
        }
        cluster
    }

    // --- Calls from outside: after any of them, poll events until there are none ---

    pub fn poll_event(&mut self) -> Option<Event> {
        if self.events.is_empty() {
            self.events.shrink_to(KEPT_EVENTS_MAX);
        }
        self.events.pop_front()
    }

    pub fn poll_timeout(&self) -> Mono {
        let deadlines = soonest([
            self.election.as_ref().map(|election| election.deadline(self.next_election_at)),
            self.durability.next_timeout(self.now.mono),
            self.manual_failover.as_ref().map(|manual| manual.deadline),
            self.migrations.deadline(self.handover_timeout()),
        ]);
        deadlines.map_or(self.next_tick, |due| due.min(self.next_tick))
    }

    /// Runs the timers that are due.
    pub fn timeout(&mut self, now: Now) {
        self.now = now;
        let is_tick = now.mono >= self.next_tick;
        if is_tick {
            self.next_tick = now.mono + TICK;
            self.ticks += 1;
            self.tick();
        }
        self.poll_manual_failover();
        self.poll_failover_pause();
        self.poll_election();
        self.poll_exports();
        self.poll_imports();
        self.save_if_due(is_tick);
    }

    /// Reports that a long command has kept this node from reading and writing its links during `period`.
    pub fn was_busy(&mut self, period: Range<Mono>) {
        // A ping from just before the command leaves only now, so its receiver has not owed an answer yet.
        let is_unsent = |pinged: Mono| pinged + TICK >= period.start && pinged >= self.busy_period.end;
        let receivers = self.members.peers().filter(|node| node.ping_sent.is_some_and(is_unsent));
        let receivers: Vec<NodeId> = receivers.map(|node| node.id).collect();
        // The new time lies within the period, so the next command does not move it again. Otherwise a node that is
        // always busy would never suspect a dead peer.
        let leaves_at = Mono(period.end.0.saturating_sub(1));
        for id in receivers {
            self.members.known_mut(id).ping_sent = Some(leaves_at);
        }
        self.busy_period = period;
    }

    /// The time up to which this node has read its links. After a long command, it gets a tick to catch up.
    pub(crate) fn listened_until(&self) -> Mono {
        let has_unread = !self.busy_period.is_empty() && self.now.mono < self.busy_period.end + TICK;
        if has_unread { self.busy_period.start } else { self.now.mono }
    }

    /// Reports that this generation of nodes.conf is on disk, and does what waited for it.
    pub fn persisted(&mut self, generation: u64, now: Now) {
        self.now = now;
        for deferred in self.durability.persisted(generation) {
            match deferred {
                Deferred::SendVote { candidate, epoch } => self.send_vote(candidate, epoch),
                Deferred::RequestVotes { epoch } => self.request_votes(epoch),
                Deferred::Promote => self.announce_promotion(),
                Deferred::Announce => self.announce(),
                Deferred::GrantSlots(job) => self.grant_is_durable(job),
                Deferred::ConfirmCopy(job) => self.import_can_save(job),
                Deferred::SlotsTaken(job) => self.claim_is_durable(job),
            }
        }
        self.save_if_due(false);
    }

    /// nodes.conf could not be written. The node keeps serving; votes and promotions wait until a save
    /// succeeds.
    pub fn persist_failed(&mut self, generation: u64, reason: &str, now: Now) {
        self.now = now;
        self.probes.insert(ClusterProbe::ConfigSaveFailed);
        self.warning(format!("Cannot save the cluster configuration: {reason}"));
        self.durability.save_failed(generation, now.mono);
        self.imports_cannot_save();
        self.save_if_due(false);
    }

    /// Updates the state of replication. To call at least before each `timeout`.
    pub fn set_replication(&mut self, info: ReplicationInfo) {
        if info.link_up {
            self.stream_received(self.now.mono);
        }
        let info = ReplicationInfo { offset: self.offset_to_announce(info), ..info };
        let me = self.members.me_mut();
        self.has_foreign_data &= !me.is_primary();
        // The dataset of a former shard must not qualify this node for an election in its new one.
        self.replication = ReplicationInfo { has_synced: info.has_synced && !self.has_foreign_data, ..info };
        self.is_dataset_unannounced |= !me.is_primary() && me.repl_offset == 0 && info.offset > 0;
        me.repl_offset = info.offset;
    }

    pub fn set_options(&mut self, options: Options, now: Now) {
        self.now = now;
        self.options = options;
        self.apply_own_options();
        self.durability.save_now();
        self.save_if_due(false);
    }

    // --- Internal ---

    fn tick(&mut self) {
        self.members.set_partial_mesh(crate::needs_partial_mesh(self));
        self.forgotten.retain(|_, until| *until > self.now.mono);
        self.unconfirmed_nodes.retain(|_, (_, until)| *until > self.now.mono);
        let is_watch_due =
            self.partial_mesh.is_watch_due(&self.members, self.options.node_timeout, self.ticks);
        if is_watch_due {
            self.watch_members();
        }
        self.with_mesh(PartialMesh::tick);
        if self.members.is_partial_mesh() {
            self.with_mesh(PartialMesh::review_links);
        } else if self.is_full_scan_due() {
            self.rebroadcast_failures();
        }
        self.review_logins();
        self.poll_restarted_primary();
        self.poll_introduction();
        if std::mem::take(&mut self.is_dataset_unannounced) {
            // Other nodes do not redirect clients to a replica without data.
            self.announce();
        }
        if self.is_full_scan_due() {
            self.poll_group();
        }
        self.repeat_vote_request();
        // A partial mesh skips the rest in most ticks, except at the manager.
        if !is_watch_due && !self.management().is_surveying() {
            return;
        }
        self.with_management(Management::tick);
        if self.is_full_scan_due() {
            if !self.members.is_partial_mesh() {
                self.track_orphaned_primaries();
                self.migrate_to_orphan();
            }
            self.update_availability();
        }
    }

    /// Runs failure detection: dials nodes without a link, pings silent ones, and suspects those that do not
    /// answer.
    fn watch_members(&mut self) {
        self.note_calm();
        // The shorter timeouts need voters that follow Squall's rules. A node of another server is never
        // quiet, so it is enough to look at the restless ones.
        let voters = || self.members.restless_peers().filter(|node| node.is_voter());
        self.has_quick_elections = self.options.quick_elections
            && (self.members.is_partial_mesh() || voters().all(|node| node.is_squall));
        self.drop_unanswered_handshakes();
        self.dial_unlinked();
        self.ping_random_member();
        self.ping_silent_members();
        self.suspect_silent_members();
        self.poll_sparse_gossip();
        if self.members.is_partial_mesh() {
            self.with_mesh(PartialMesh::report_doubts);
        }
    }

    /// Ends every call from outside: writes nodes.conf if something in it has changed. A change that is not
    /// urgent waits for a tick.
    pub(crate) fn save_if_due(&mut self, is_tick: bool) {
        if self.durability.is_save_due(is_tick, self.now.mono) {
            let generation = self.durability.begin_save(self.state_to_save());
            let text = if self.options.formats_nodes_conf { self.nodes_conf_text() } else { String::new() };
            self.push(Event::Persist { generation, text });
        }
    }

    /// What this node may say of itself once the next nodes.conf is on disk.
    pub(crate) fn state_to_save(&self) -> SavedState {
        let me = self.members.me();
        SavedState {
            current_epoch: self.current_epoch,
            config_epoch: me.config_epoch,
            primary: me.primary,
            slots: self.claimed_slots(),
        }
    }

    /// Copies the options about this node into its own entry.
    fn apply_own_options(&mut self) {
        let options = self.options.clone();
        let me = self.members.me_mut();
        me.ports = options.ports;
        me.announced = options.announced.into();
        me.no_failover = options.no_failover;
        me.is_squall = true;
        me.is_managed = options.management.is_some();
        self.membership.is_managed = me.is_managed;
        me.reads_extensions = true;
        if !options.announced_host.is_empty() {
            me.host = options.announced_host;
        }
        self.apply_group_choice();
    }

    pub(crate) fn my_id(&self) -> NodeId {
        self.members.my_id()
    }

    pub(crate) fn push(&mut self, event: Event) {
        self.events.push_back(event);
    }

    pub(crate) fn log(&mut self, level: LogLevel, message: impl Into<String>) {
        self.push(Event::Log { level, message: message.into() });
    }

    pub(crate) fn notice(&mut self, message: impl Into<String>) {
        self.log(LogLevel::Notice, message);
    }

    pub(crate) fn warning(&mut self, message: impl Into<String>) {
        self.log(LogLevel::Warning, message);
    }

    /// Raises the current epoch to `to`. It never falls, or an epoch could be used twice. An implausible one
    /// is ignored, because it would leave no epochs for further elections.
    pub(crate) fn raise_epoch(&mut self, to: Epoch) {
        if to > self.current_epoch && self.current_epoch.can_lead_to(to) {
            self.current_epoch = to;
            self.durability.save_soon();
        }
    }

    /// Tells the server to replicate `primary`, if its address is known. A change of shard is remembered
    /// until then.
    pub(crate) fn push_follow(&mut self, primary: NodeId, same_shard: bool) {
        self.has_foreign_data |= !same_shard;
        // A forgotten node has to set its keys aside first. A synchronisation would replace them, and they
        // may be the last copy.
        if self.is_forgotten() {
            return;
        }
        if let Some(node) = self.members.get(primary).filter(|node| !node.host.is_empty()) {
            let host = node.host.clone();
            let port = node.ports.client;
            let same_shard = !std::mem::take(&mut self.has_foreign_data);
            self.push(Event::Follow { primary, host, port, same_shard });
        }
    }

    /// Makes this node a replica of `primary`, and ends whatever belonged to its former role. In particular
    /// an election for the place of the former primary must not go on, or its votes would depose the new one.
    pub(crate) fn follow(&mut self, primary: NodeId) {
        assert_ne!(primary, self.my_id(), "a node does not replicate itself");
        self.election = None;
        self.next_election_at = Mono(0);
        self.manual_failover = None;
        self.is_restarted_primary = false;
        self.end_failover_pause();
        self.durability.cancel_deferred();
        self.abandon_slot_migrations();
        // A member of a group replicates its new leader before the cluster has confirmed that one, and is not
        // told again which slots are open. So it keeps them.
        let open_slots = self.group.map(|_| (self.migrating.clone(), self.importing.clone()));
        self.drop_own_slots();
        (self.migrating, self.importing) = open_slots.unwrap_or_default();
        // The new leader may have finished an import with a SETSLOT NODE that this node has sent but never applied.
        // No later step or claim would close that slot here.
        self.importing.retain(|slot, _| self.members.owner(*slot) != Some(primary));
        // A member of a group stays in its shard. What it knows of the primary's may be out of date.
        let shard =
            self.group.map(|group| group.shard).or(self.members.get(primary).and_then(|node| node.shard));
        let me = self.members.me();
        // The shards are compared before `me.shard` changes. Afterwards they would always be equal, and the
        // former shard's dataset would pass for a copy of the new one's.
        let same_shard = shard.is_some() && shard == me.shard;
        if me.is_primary() || !same_shard {
            self.outdate_copy();
        }
        let me = self.members.me_mut();
        let former = me.primary.replace(primary);
        me.migrate_to = false;
        if shard.is_some() {
            me.shard = shard;
        }
        self.limit_offset(former);
        self.durability.save_now();
        self.push_follow(primary, same_shard);
    }

    /// Gives up all slots of this node, and forgets its open slots.
    pub(crate) fn drop_own_slots(&mut self) {
        let myself = self.my_id();
        self.members.release_slots(myself);
        self.migrating.clear();
        self.importing.clear();
        self.unconfirmed_owners.clear();
        self.former_owners.clear();
    }
}
