//! The state of the server: the dataset, and what belongs to clients, users, scripts and statistics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, Now, UnixMs};
use squall_dataset::Caller;
use squall_dataset::notifications::Notification;
use squall_resp::Output;
use squall_site_data::Site;
use squall_store::Slot;
use squall_store::budget::Budget;

use crate::config::Config;
use crate::context::ServerHandler;
use crate::node_status::{GroupService, GroupView, NodeStatus};
use crate::request::MigratingKeys;
use crate::session::ClientId;
use crate::slow_reads::SlowReads;
use crate::state::acl::Acl;
use crate::state::buffers::Buffers;
use crate::state::command_log::CommandLog;
use crate::state::command_renames::CommandRenames;
use crate::state::confinement::Confinement;
use crate::state::definition_versions::DefinitionVersions;
use crate::state::eviction::EvictionState;
use crate::state::hot_keys::HotKeys;
use crate::state::latency::{EXPIRE_CYCLE, LatencyMonitor};
use crate::state::releases::Releases;
use crate::state::routing::{Routing, WholeDatabases};
use crate::state::scripts::Scripts;
use crate::state::shared::SharedSettings;
use crate::state::siblings::Siblings;
use crate::state::stopwatch::Stopwatch;
use crate::state::subscriptions::Subscriptions;
use crate::state::transaction_budget::TransactionBudget;
use crate::stats::{SlotStats, Stats};
use crate::table::CommandTable;
use crate::tasks::Tasks;
use crate::{Clients, Dataset, Hold, ProcessInfo, Role, Session, Writer};

/// Everything that a command may read or change, except its own session and the node.
pub struct Engine {
    /// The keys, and all that acts on them.
    pub data: Dataset,
    /// With `site-id`, and while the data comes from a server that has one.
    pub site: Option<Box<Site>>,
    /// [`Engine::configure`] changes it.
    pub config: Arc<Config>,
    pub stats: Stats,
    pub slot_stats: SlotStats,
    /// What HOTKEYS counts.
    pub hot_keys: Option<Box<HotKeys>>,
    pub clients: Clients,
    pub buffers: Buffers,
    /// The request that is being admitted stands for one that is too large to be kept.
    pub(crate) is_dropping_request: bool,
    /// The client whose command has last woken blocked ones. It is still being served while they are the callers.
    pub(crate) waker: Caller,
    pub subscriptions: Subscriptions,
    pub scripts: Scripts,
    pub tasks: Tasks,
    pub slow_reads: SlowReads,
    /// Set while this is a private engine that runs a request on lent keys.
    pub(crate) confinement: Option<Box<Confinement>>,
    pub acl: Acl,
    pub shared: SharedSettings,
    pub siblings: Siblings,
    /// What the server's other shards leave of `maxmemory`.
    pub(crate) memory_bytes_max: u64,
    pub(crate) eviction: EvictionState,
    /// What admission has last found. During a transaction, what was true at its beginning.
    pub(crate) is_out_of_memory: bool,
    /// What the running request has left.
    pub(crate) budget: Budget,
    pub(crate) transaction_budget: TransactionBudget,
    pub table: &'static CommandTable,
    pub(crate) handlers: &'static [ServerHandler],
    /// The same, without the wrappers that ask other shards.
    pub(crate) plain_handlers: &'static [ServerHandler],
    pub node_status: NodeStatus,
    /// The members of this server's group.
    pub group_view: GroupView,
    /// The members that Sentinel clients are told to pass over, and since when.
    pub down_members: BTreeMap<Address, Mono>,
    /// The records of this server's group, for snapshots.
    pub group_records: Vec<String>,
    /// Whether the replies of this turn wait for the commit of the whole stream, whichever keys they show. Only kept for
    /// members of a group.
    pub must_await_commit: bool,
    /// In a cluster: the owner of each slot.
    pub routing: Option<Box<Routing>>,
    /// Counts the changes of `routing`.
    pub routing_version: u64,
    /// The records about slot migrations in the replication stream, by job name. Only the node interprets
    /// them. One more note tells the whole databases.
    pub slot_migration_notes: BTreeMap<String, String>,
    pub(crate) definition_versions: DefinitionVersions,
    pub releases: Releases,
    pub(crate) whole_databases: WholeDatabases,
    /// The slot of the current request's keys.
    pub(crate) routed_slot: Option<Slot>,
    /// Writes to them are postponed.
    pub migrating_keys: MigratingKeys,
    /// The keys of migrating slots that a MIGRATE has sent without getting a reply, by database and name, with the
    /// expiry time that was sent. The target may have copies of them.
    pub(crate) unconfirmed_copies: BTreeMap<(usize, Vec<u8>), UnixMs>,
    /// The migrating slots for which `unconfirmed_copies` is complete.
    pub(crate) slots_opened_here: BTreeSet<Slot>,
    /// Where the search for outdated ones among `unconfirmed_copies` goes on. `None` stands for the first.
    pub(crate) next_unconfirmed_copy: Option<(usize, Vec<u8>)>,
    /// Set by a flush of all databases if save points are configured, so that a restart does not bring the
    /// old dataset back.
    pub snapshot_requested: bool,
    /// The current batch of requests has brought a key of a slot that is being imported. Its replies wait until the key
    /// is secured.
    pub has_taken_moved_key: bool,
    /// How long the current request has slept (DEBUG SLEEP). Time goes on when the request ends, since a
    /// transaction has one time.
    pub(crate) slept: Nanos,
    /// Clients that called MONITOR.
    pub monitors: Vec<ClientId>,
    pub command_log: CommandLog,
    pub latency_monitor: LatencyMonitor,
    /// Facts about the process, for INFO.
    pub process_info: ProcessInfo,
    /// Asks the operating system for the memory that the process may use. It knows none in simulation.
    pub read_memory_limit: fn() -> Option<u64>,
    /// For INFO: the roles of the certificates in use, and when each expires, in seconds since 1970.
    pub certificate_expiry: Vec<(&'static str, i64)>,
    pub defrag_progress: crate::DefragProgress,
    /// When the node started, and its run id of 40 hexadecimal digits.
    pub started: Now,
    pub run_id: String,
    /// A buffer for replies that are discarded.
    pub(crate) unread_replies: Output,
    /// A buffer for Memcached's replies that leave as one string.
    pub(crate) item_replies: Output,
    pub(crate) stopwatch: Stopwatch,
    pub command_renames: CommandRenames,
}

impl Engine {
    pub(crate) fn with_commands(
        (table, handlers): &'static (CommandTable, Vec<ServerHandler>),
        config: Config,
        seed: [u8; 32],
        now: Now,
    ) -> Engine {
        // A node with invalid `user` lines exits before it listens.
        let acl = Acl::from_config(table, &config).unwrap_or_else(|_| Acl::without_users(table));
        let command_renames = CommandRenames::of(&config);
        let config = Arc::new(config);
        let mut data = Dataset::new(Arc::clone(&config), seed, now);
        let run_id = random_hex_id(&mut data.rng);
        Engine {
            site: Site::of(&mut data),
            data,
            whole_databases: WholeDatabases::of(&config),
            clients: Clients::new(&config),
            subscriptions: Subscriptions::new(&config),
            siblings: Siblings::new(&config),
            memory_bytes_max: config.maxmemory_bytes,
            config,
            stats: Stats::new(table),
            slot_stats: SlotStats::default(),
            hot_keys: None,
            routed_slot: None,
            slot_migration_notes: BTreeMap::new(),
            definition_versions: DefinitionVersions::default(),
            releases: Releases::default(),
            buffers: Buffers::default(),
            is_dropping_request: false,
            waker: Caller::default(),
            routing_version: 0,
            scripts: Scripts::default(),
            tasks: Tasks::default(),
            slow_reads: SlowReads::default(),
            confinement: None,
            acl,
            shared: SharedSettings::default(),
            command_renames,
            eviction: EvictionState::default(),
            is_out_of_memory: false,
            budget: Budget::unlimited(),
            transaction_budget: TransactionBudget::default(),
            run_id,
            table,
            handlers,
            plain_handlers: handlers,
            node_status: NodeStatus::default(),
            group_view: GroupView::default(),
            down_members: BTreeMap::new(),
            group_records: Vec::new(),
            must_await_commit: false,
            routing: None,
            migrating_keys: BTreeSet::new(),
            unconfirmed_copies: BTreeMap::new(),
            slots_opened_here: BTreeSet::new(),
            next_unconfirmed_copy: None,
            snapshot_requested: false,
            has_taken_moved_key: false,
            slept: Nanos::ZERO,
            monitors: Vec::new(),
            command_log: CommandLog::default(),
            latency_monitor: LatencyMonitor::default(),
            process_info: ProcessInfo::default(),
            read_memory_limit: || None,
            certificate_expiry: Vec::new(),
            defrag_progress: Default::default(),
            stopwatch: Stopwatch::default(),
            started: now,
            unread_replies: Output::new(),
            item_replies: Output::new(),
        }
    }

    /// Changes the configuration, and applies it to the dataset.
    pub fn configure<R>(&mut self, change: impl FnOnce(&mut Config) -> R) -> R {
        let mut config = Config::clone(&self.config);
        let result = change(&mut config);
        self.set_config(config);
        result
    }

    pub(crate) fn set_config(&mut self, config: Config) {
        self.config = Arc::new(config);
        self.memory_bytes_max = self.data.own_bytes_max(self.config.maxmemory_bytes);
        self.clients.set_config(&self.config);
        self.data.set_config(Arc::clone(&self.config));
    }

    /// Notes the primary that REPLICAOF or a failover has chosen, for CONFIG REWRITE.
    pub fn set_replicaof(&mut self, primary: Option<(String, u16)>) {
        if self.config.replicaof != primary {
            self.configure(|config| config.replicaof = primary);
        }
    }

    /// Notes what this member of a group may do with data.
    pub fn set_group_service(&mut self, service: GroupService) {
        let service = self.shared.limit_service(service, &self.acl, self.data.now.mono);
        self.data.write_holds.by_group = service == GroupService::Waits;
        self.node_status.group = Some(service);
    }

    /// Deletes expired keys that no command accesses, examining about `budget` entries. Returns true if no
    /// expired key is left. The node calls it in slices and takes the propagated commands afterwards.
    pub fn active_expire_step(&mut self, budget: usize) -> bool {
        // The dataset must not change while a script waits for its next time slice.
        if self.scripts.is_suspended() {
            return true;
        }
        self.data.cursors.drop_expired(self.data.now.mono);
        let is_done = self.data.active_expire_step(budget);
        self.deliver_notifications();
        is_done
    }

    /// Tells clients what has changed since the last call.
    #[cold]
    pub(crate) fn deliver_notifications(&mut self) {
        // A private engine has no clients. Its events go back with the keys.
        if self.confinement.is_some() {
            return;
        }
        for notification in self.data.take_notifications() {
            match notification {
                // The commands of the append-only file have raised theirs when they were new.
                Notification::Event { .. } if self.data.loading => {}
                Notification::Event { name, db, key, .. } if self.comes_of_slot_move(name, db, &key) => {}
                Notification::Event { name, db, key, subkeys } => {
                    self.subscriptions.publish_event(
                        &mut self.clients,
                        &self.config,
                        name,
                        (db, &key),
                        &subkeys,
                    );
                }
                Notification::Changed { key, readers } => self.send_invalidations(&readers, Some(&[key])),
                Notification::Documents => self.data.catch_up_indexes(),
                Notification::EverythingChanged { clients } => self.send_invalidations(&clients, None),
            }
        }
    }

    /// Makes `session` the caller of the commands that follow.
    #[inline]
    pub(crate) fn set_caller(&mut self, session: &Session) {
        self.data.caller = Caller {
            id: Some(session.id),
            protocol: session.protocol,
            is_primary_link: session.is_primary_link(),
            sees_expired: session.is_primary_link() || session.is_import_source() && self.config.import_mode,
            no_touch: session.no_touch,
            in_script: false,
            asking: session.asking,
        };
        self.data.propagation.set_muted(session.is_primary_link() && !session.relays_to_replicas());
    }

    /// Creates a session. The caller has to insert it into `clients`.
    pub fn open_session(&mut self, peer_address: String, local_address: String) -> Session {
        self.stats.connections_received += 1;
        let id = self.clients.next_id();
        Session::new(id, peer_address, local_address, self.acl.default_user_needs_no_auth(), self.data.now)
    }

    /// The memory of a client's watched keys, subscriptions and tracked prefixes.
    #[inline]
    pub fn bytes_held_for(&self, session: &Session) -> usize {
        /// Each name stands in two tables.
        const ENTRY_BYTES: usize = 128;
        if !(session.has_watched_keys || session.is_subscribed || session.is_tracking) {
            return 0;
        }
        let id = session.id;
        let sizes =
            [self.data.watches.size_of(id), self.subscriptions.size_of(id), self.data.tracking.size_of(id)];
        sizes.iter().map(|(names, bytes)| names * ENTRY_BYTES + bytes).sum()
    }

    /// Removes what the engine holds for a client that has disconnected or called RESET.
    pub fn forget_client(&mut self, id: ClientId) {
        self.data.watches.forget(id);
        self.data.cross_shard.disconnect(id.0);
        self.subscriptions.forget(id);
        self.data.blocked_clients.forget(id);
        self.data.tracking.forget(id);
        self.tasks.cancel(id, &mut self.data);
        self.slow_reads.forget(id);
        self.monitors.retain(|&monitor| monitor != id);
    }

    /// Executes `work` and records its duration if it exceeds the monitor's threshold.
    pub fn measure_delay<R>(&mut self, event: &'static str, work: impl FnOnce(&mut Engine) -> R) -> R {
        let Some(read) = self.process_info.stopwatch else { return work(self) };
        let started = read();
        let outcome = work(self);
        let took = read().since(started);
        if event == EXPIRE_CYCLE {
            self.stats.expire_cycle_nanos += took.0;
        }
        self.latency_monitor.record_delay(event, took, &self.data);
        outcome
    }

    /// Called when a turn of the node begins.
    #[inline]
    pub fn begin_turn(&mut self, now: Now) -> Option<Mono> {
        self.data.now = now;
        self.stats.turns += 1;
        self.process_info.stopwatch.map(|read| self.stopwatch.begin_turn(read, now.mono))
    }

    /// Called when a turn of the node ends.
    #[inline]
    pub fn end_turn(&mut self, began: Option<Mono>) {
        if let (Some(read), Some(began)) = (self.process_info.stopwatch, began) {
            self.stats.turn_nanos += self.stopwatch.stop(read, began).0;
        }
    }

    pub fn is_held(&self, hold: Hold) -> bool {
        match hold {
            Hold::Break => self.node_status.break_until.is_some(),
            // The node wakes these reads whenever a question is settled.
            Hold::Question => self.node_status.group.is_some(),
            Hold::Replies => self
                .node_status
                .reads_wait_beyond_bytes
                .is_some_and(|bytes| self.clients.buffer_bytes() > bytes),
            // The node wakes these requests one by one, when their keys are free.
            Hold::Keys { .. } => self.data.cross_shard.is_active(),
            Hold::Script => self.scripts.is_suspended(),
            Hold::KeysInTransit => !self.migrating_keys.is_empty(),
            Hold::Disk => self.node_status.aof_write_error.is_some(),
            Hold::Slot(slot) => {
                self.routing.as_ref().is_some_and(|routing| routing.paused_slots.contains(&slot))
            }
            Hold::Site => self.site.as_ref().is_some_and(|site| !site.may_write_everywhere()),
            Hold::Backpressure => {
                self.site.as_ref().is_some_and(|site| site.ranges.iter().any(|it| it.holds_writes))
            }
            _ => self.data.is_held(hold),
        }
    }

    /// Whether this writer may change data now, or what it has to wait for.
    pub fn may_change(&self, by: Writer) -> Result<(), Hold> {
        by.check(|hold| self.is_held(hold))
    }

    /// Whether requests for a primary may run here. In a group they may still wait for the lease, or be refused.
    #[inline]
    pub fn serves_as_primary(&self) -> bool {
        self.data.role == Role::Primary && !self.data.loading && self.node_status.leads_shard()
    }

    /// Whether this server is the primary for the clients of its own and of other servers' proxies.
    #[inline]
    pub fn serves_proxies(&self) -> bool {
        self.serves_as_primary() && self.data.now.mono >= self.node_status.proxies_wait_until
    }

    /// Whether requests for some slots are postponed.
    pub fn has_paused_slots(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| !routing.paused_slots.is_empty())
    }

    /// Whether replies to this session name no node of the cluster. A client of `proxy-port` would take a server of one
    /// shard for one with all the data, and connect to it.
    pub fn hides_nodes_from(&self, session: &Session) -> bool {
        self.config.cluster_enabled && !session.frontend.is_direct()
    }

    /// Sends `message` to the subscribers of `channel` and of matching patterns. Returns the number of
    /// messages sent. A client with several matching subscriptions gets several.
    pub fn publish(&mut self, channel: &[u8], message: &[u8]) -> usize {
        self.subscriptions.publish(&mut self.clients, channel, message, self.subscriptions.has_bus)
    }
}

/// Returns 40 random hexadecimal digits: the format of run ids and replication ids.
pub fn random_hex_id(rng: &mut impl Rng) -> String {
    let mut bytes = [0; 20];
    rng.fill_bytes(&mut bytes);
    hex::encode(bytes)
}
