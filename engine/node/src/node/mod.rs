//! [`Node`] and the calls that its driver makes. Only this folder knows all subsystems. Each subsystem takes
//! what it needs as arguments, and returns what has happened.
//!
//! # Terms
//!
//! These terms add to those at the top of the crate.
//!
//! - A **phase** is one kind of follow-up work at the end of a turn. A phase is **due** once it is marked.
//! - A **batch** is the requests of one client that are executed together and share one flush.
//! - A **hold** is a reason why a request may not start yet, such as CLIENT PAUSE. The request is
//!   **postponed**: its bytes stay with the driver, which offers them again when the client is woken.
//! - A client is **blocked** if its request has started and gets its reply in a later turn.
//! - A script is **suspended** between two of its slices. Its writes so far are in the dataset, but not yet
//!   in the replication stream, so the dataset corresponds to no offset and must not be copied.
//! - The **snapshot cursor** yields the dataset as it was at one moment. A node has only one.
//! - An **observer** is a test or the simulator, which inspects the node between two turns.
//!
//! # The normal course
//!
//! 1. The driver calls a method of [`Node`] with an input and the time.
//! 2. `requests` handles the input of a client, and `subsystems` that of a link or the disk. For a timeout,
//!    `timers` fires what is due, and `scheduler` runs one slice of long work.
//! 3. A command that needs more than the engine calls back through `control`.
//! 4. These handlers mark phases as due, and `turn` runs the phases in a fixed order. That is when `cluster`,
//!    `group` and `site` carry out what their protocols have decided.
//! 5. The call returns, and the driver polls the effects.
//!
//! # Other modules
//!
//! - `memcached` and `loopback` feed the request loop from Memcached clients and from this node's own proxy.
//! - `replies` decides what the output of a turn has to wait for at the reply gate.
//! - `half_close` finishes the requests of a client that has closed its sending side.
//! - `proxy_clients` sends the clients of `proxy-port` away when this server stops or cannot serve them.
//! - `rounds` lets heavy requests of several clients run side by side.
//! - `securing` makes keys that move to this shard durable before their source deletes them.
//! - `previews` tells which of the less tested features are in use.
//! - `invariants` and `site_invariants` have the checks that observers run.
//! - `config_set`, `cron`, `decisions`, `log_reload`, `readiness`, `resharding`, `scripts`, `shards`,
//!   `shared_settings` and `shutdown` each coordinate one task that concerns several subsystems.

pub(crate) mod busy;
mod cluster;
mod config_set;
mod control;
mod cron;
mod cross_shard;
mod decisions;
mod group;
mod group_entry;
mod group_exit;
mod group_orders;
mod group_removal;
mod half_close;
pub(crate) mod invariants;
mod log_reload;
mod loopback;
mod memcached;
mod output_limits;
pub(crate) mod previews;
mod proxy_clients;
mod readiness;
mod replies;
mod requests;
mod resharding;
mod rounds;
mod scheduler;
mod scripts;
mod securing;
mod shards;
mod shared_settings;
mod shutdown;
mod site;
mod site_invariants;
mod subsystems;
mod timers;
mod turn;
mod unread_replies;

use std::io::{self, IoSlice};

use bytes::{Bytes, BytesMut};
use squall_base::work::{self, Work};
use squall_clock::{Mono, Now};
use squall_cluster::Cluster;
use squall_commands::administration::health;
use squall_commands::config::{CertificateUser, Config};
use squall_commands::node_control::{NodeSection, ProcessControl, ProcessInfo};
use squall_commands::slow_reads::{FinishedRead, SlowRead};
use squall_commands::{ClientId, Engine, Trouble};
use squall_resp::OutputBatch;

use crate::effect::{DiskDone, Effect, LinkId, ListenRequest};
use crate::facts::Fact;
use crate::memory_usage::MemoryUsage;
use crate::probes::Probes;
use crate::replication::ReplicationStatus;
pub use requests::{Exchange, Lingering};
pub use shutdown::Restart;
use subsystems::Subsystems;
use turn::{Due, Phase};

/// What a node is made from.
pub struct NodeOptions {
    pub config: Config,
    /// Seed of all randomness: hashers, run ids, replication ids, sampling.
    pub seed: [u8; 32],
    pub environment: ProcessInfo,
}

/// One server, as a state machine without I/O. The crate's documentation has the calling contract.
pub struct Node {
    engine: Engine,
    subsystems: Subsystems,
}

impl Node {
    /// Creates a node that starts to listen and to load its dataset. The caller has to poll its effects next.
    pub fn new(options: NodeOptions, now: Now) -> Node {
        Node::with_part(options, None, now)
    }

    /// Whether `poll_effect` is worth calling. Most turns cause no effect.
    #[inline]
    pub fn has_effects(&self) -> bool {
        !self.subsystems.effects.is_empty()
    }

    /// Takes the next effect for the driver. The node keeps those for loopback links, which have no socket.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        let Subsystems { effects, loopbacks, .. } = &mut self.subsystems;
        std::iter::from_fn(|| effects.pop()).find(|effect| !loopbacks.absorb(effect))
    }

    /// When `timeout` has to be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        Some(timers::next_timeout(&self.engine, &self.subsystems))
    }

    /// Runs one turn, and measures how long it takes.
    fn turn<R>(&mut self, now: Now, due: Due, act: impl FnOnce(&mut Engine, &mut Subsystems) -> R) -> R {
        work::count(Work::Turn, 1);
        let began = self.engine.begin_turn(now);
        self.subsystems.group_state.begin_turn(&mut self.engine);
        let outcome = act(&mut self.engine, &mut self.subsystems);
        self.subsystems.end_turn(&mut self.engine, due);
        self.engine.end_turn(began);
        outcome
    }

    /// Runs the turn of an input that is neither a request, nor a disk result, nor a timer.
    fn input<R>(&mut self, now: Now, act: impl FnOnce(&mut Engine, &mut Subsystems) -> R) -> R {
        self.turn(now, Due::AFTER_INPUT, act)
    }

    /// Fires the timers that are due, and runs one slice of long work.
    pub fn timeout(&mut self, now: Now) {
        self.turn(now, Due::AFTER_DISK_OR_TIMER, timers::timeout);
    }

    /// Reports the result of an `Effect::Disk`.
    pub fn disk_done(&mut self, done: DiskDone, now: Now) {
        self.turn(now, Due::AFTER_DISK_OR_TIMER, |engine, subsystems| subsystems.disk_done(engine, done));
    }

    /// Reports the result of `Effect::LoadCertificates`. After an error, the old certificates stay in use.
    pub fn certificates_loaded(&mut self, outcome: Result<(), String>, now: Now) {
        self.input(now, |engine, subsystems| subsystems.certificates_loaded(engine, outcome));
    }

    /// Reports when the certificates in use expire. Each entry is `server`, `client` or `ca`, with a Unix
    /// time in seconds.
    pub fn report_certificate_expiry(&mut self, expiry: Vec<(&'static str, i64)>, now: Now) {
        self.input(now, |engine, subsystems| {
            crate::tls::note_expiry(engine, &mut subsystems.effects, expiry)
        });
    }

    /// Reports the result of `Effect::Resolve`. `hosts` is empty if the name has no address.
    pub fn resolved(&mut self, name: &str, hosts: Vec<String>, now: Now) {
        self.input(now, |engine, subsystems| {
            subsystems.tell_cluster(engine, |cluster, now| cluster.resolved(name, hosts, now))
        });
    }

    /// An address cannot be listened on. At start this is fatal, unless the address is optional.
    pub fn listen_failed(&mut self, request: &ListenRequest, reason: &str, now: Now) {
        self.input(now, |_, subsystems| {
            subsystems.listeners.failed(&mut subsystems.effects, request, reason)
        });
    }

    /// The driver has handled every address of the last `Effect::Listen`.
    pub fn listened(&mut self, now: Now) {
        self.input(now, |engine, subsystems| subsystems.listened(engine));
    }

    /// A connection could not be accepted, usually for want of file descriptors.
    pub fn accept_failed(&mut self, reason: &str, now: Now) {
        self.input(now, |_, subsystems| {
            subsystems.effects.warning(format!("Accepting client connection: {reason}"))
        });
    }

    /// Begins an orderly shutdown for SIGTERM, as `shutdown-on-sigterm` says. The requests at `proxy-port` finish,
    /// the replicas may catch up, the dataset is saved if there are save points, and `Effect::Exit` follows.
    pub fn terminate(&mut self, now: Now) {
        self.input(now, |engine, subsystems| subsystems.terminate(engine, engine.config.shutdown_on_sigterm));
    }

    /// Begins an orderly shutdown for SIGINT, as `shutdown-on-sigint` says.
    pub fn interrupt(&mut self, now: Now) {
        self.input(now, |engine, subsystems| subsystems.terminate(engine, engine.config.shutdown_on_sigint));
    }

    /// How the process has to start again after `Effect::Exit`, if at all.
    pub fn restart(&self) -> Option<Restart> {
        self.subsystems.restart
    }

    /// Updates what only the driver knows about the process.
    pub fn set_environment(&mut self, environment: ProcessInfo) {
        self.engine.process_info = environment;
    }

    /// Sets the function with which `CONFIG SET maxmemory` learns the present memory limit of the process.
    pub fn read_memory_limit_with(&mut self, read: fn() -> Option<u64>) {
        self.engine.read_memory_limit = read;
    }

    /// Moves data to less fragmented memory for one slice, and returns true at the end of the pass. This call
    /// is not a turn, because it changes no reply and causes no effect.
    pub fn defragment(&mut self, defrag: &mut crate::Defrag) -> bool {
        self.engine.defragment(defrag)
    }

    /// Updates what INFO shows about defragmentation, which has run for `elapsed` since the last report.
    pub fn report_defrag(&mut self, progress: crate::DefragProgress, elapsed: squall_clock::Nanos) {
        self.engine.defrag_progress = progress;
        self.engine.stats.defrag_nanos += elapsed.0;
    }

    /// Updates the second up to which `--backup --follow` has shipped the log. None if it does not follow
    /// this server.
    pub fn report_followed_until(&mut self, unix_seconds: Option<u64>) {
        self.subsystems.persistence.backup_status.followed_until = unix_seconds;
    }

    /// The current configuration.
    pub fn config(&self) -> &Config {
        &self.engine.config
    }

    /// Status of replication, for observers. None until the dataset is loaded, because the role is not known
    /// before.
    pub fn replication_status(&self) -> Option<ReplicationStatus> {
        self.subsystems.is_up.then(|| self.subsystems.replication.status(&self.engine))
    }

    /// Whether this node is a primary, and its place in the replication stream; cheap enough to read after
    /// every turn. None while its dataset belongs to no offset.
    pub fn replication_history(&self) -> Option<(bool, squall_replication::History)> {
        let history = self.subsystems.replication.counted_history().filter(|_| self.subsystems.is_up)?;
        Some((self.engine.data.role == squall_commands::Role::Primary, history))
    }

    /// A count for observers that grows with each write, even without replicas. A snapshot lowers it.
    pub fn unsaved_changes(&self) -> u64 {
        self.engine.data.dirty
    }

    /// A count that grows with each change of a key or an element, including expiry, and falls when the
    /// dataset is saved. Observers use it to charge simulated time for work.
    pub fn changes_made(&self) -> u64 {
        let data = &self.engine.data;
        data.dirty + data.stats.expired_keys_active + data.stats.expired_fields_active
    }

    /// A number that stays the same while the node reads no request and no replication stream, and loads nothing.
    pub fn activity(&self) -> u64 {
        let stats = &self.engine.stats;
        let loading = if self.is_loading() { stats.turns } else { 0 };
        stats.reads_processed + stats.replication_input_bytes + self.changes_made() + loading
    }

    pub fn memory_usage(&self) -> MemoryUsage {
        MemoryUsage::of(&self.engine, self.subsystems.effects.links.waiting_on_bus().max().unwrap_or(0))
    }

    /// The digest of the dataset at the offset that `replication_status` reports. Returns `None` during a
    /// load and in the middle of a script, when the dataset corresponds to no offset.
    pub fn dataset_digest(&self) -> Option<squall_store::Digest> {
        let is_whole = !self.engine.data.loading && !self.engine.scripts.is_suspended();
        is_whole.then(|| self.engine.data.keyspace.quick_digest())
    }

    /// What READY and INFO would say is wrong, for observers. `None` if the server is healthy.
    pub fn trouble(&self) -> Option<Trouble> {
        health::trouble(&self.engine, &self.subsystems)
    }

    /// The section `sites` of INFO, for observers.
    pub fn site_info(&self) -> String {
        let mut text = String::new();
        self.subsystems.info(&self.engine, NodeSection::Sites, &mut text);
        text
    }

    /// Lets observers see whether the node keeps taking data in while appends to its append-only file fail.
    ///
    /// Returns the position up to which the file is written, and the sum of the bytes that wait for the file
    /// and those received from a primary or another site. Returns `None` while appends succeed.
    pub fn intake_of_stuck_log(&self) -> Option<(u64, u64)> {
        let log = &self.subsystems.persistence.log;
        Some((log.stuck_at()?.0, log.pending_bytes() + self.engine.stats.replication_input_bytes))
    }

    /// The names of the search indexes, for observers.
    pub fn index_names(&self) -> Vec<String> {
        self.engine.data.indexes.names().map(|name| name.escape_ascii().to_string()).collect()
    }

    /// Describes, for observers, where an index differs from one that is built afresh from the keys.
    pub fn index_difference(&self) -> Option<String> {
        self.engine.data.index_difference()
    }

    /// The cluster protocol. None without a cluster, and before nodes.conf has been read.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.subsystems.cluster_state.protocol()
    }

    /// A message for the bus that repeats the last state that this node has announced.
    pub fn heartbeat_message(&self) -> Option<Bytes> {
        self.cluster()?.heartbeat_message()
    }

    /// Takes what this node has done since the last call, for observers. No facts are kept before the first call.
    pub fn take_facts(&mut self) -> Vec<Fact> {
        self.subsystems.collect_facts(&mut self.engine);
        self.subsystems.effects.facts.take()
    }

    /// Probes that this node has reached.
    pub fn probes(&self) -> Probes {
        let mut probes = self.subsystems.effects.probes;
        probes.join(Probes::of_cluster(self.cluster().map(Cluster::probes).unwrap_or_default()));
        probes
    }

    /// Whether the dataset is being loaded, from disk or from another server.
    pub fn is_loading(&self) -> bool {
        self.engine.data.loading || self.engine.node_status.is_catching_up
    }

    /// Whether this server is a replica that does not receive the writes of a primary.
    pub fn lacks_primary(&self) -> bool {
        self.engine.node_status.primary_link_down
    }

    /// Whether clients can connect. The dataset may still be loading.
    pub fn is_listening(&self) -> bool {
        self.subsystems.listeners.has_begun()
    }

    /// Whether clients can connect and the dataset and nodes.conf are loaded.
    pub fn is_ready(&self) -> bool {
        !self.engine.data.loading && self.subsystems.has_started()
    }

    /// Reports a new connection. A refused client gets the error as its output, and is closed afterwards.
    pub fn client_opened(&mut self, peer: String, local: String, now: Now) -> ClientId {
        self.input(now, |engine, subsystems| requests::opened(engine, subsystems, peer, local))
    }

    /// A connection of `Effect::ConnectShard`, which is served as a client's.
    pub fn shard_link_opened(&mut self, from: u16, now: Now) -> ClientId {
        self.input(now, |engine, _| shards::link_opened(engine, from))
    }

    pub fn shard_signal(&mut self, from: u16, signal: crate::ShardSignal, now: Now) {
        self.input(now, |engine, subsystems| subsystems.shard_signal(engine, from, signal));
    }

    /// Executes the requests in `input` and removes them from it. What remains is an incomplete request, or
    /// requests that must wait while `wants_input` is false.
    pub fn client_data(&mut self, id: ClientId, input: &mut BytesMut, now: Now) {
        self.turn(now, Due::AFTER_REQUESTS, |engine, subsystems| {
            let closes = crate::input::consume(engine, input, |engine, input| {
                let taken = requests::data(engine, subsystems, id, 0, input);
                (taken.consumed, taken.closes)
            });
            if closes {
                subsystems.effects.push(Effect::CloseClient(id));
            }
        });
    }

    /// Handles the input and the output of a client in one call, for connections that other threads serve.
    ///
    /// Output that may leave is moved to `output`. If the driver then holds another number of bytes than
    /// [`Exchange::unsent`], it passes that number as `unsent` in its next call. `None` means that it has no
    /// news.
    pub fn exchange(
        &mut self,
        id: ClientId,
        unsent: Option<usize>,
        input: &[u8],
        output: &mut OutputBatch,
        now: Now,
    ) -> Exchange {
        let taken = self.turn(now, Due::AFTER_REQUESTS, |engine, subsystems| {
            if input.is_empty() {
                requests::Taken::default()
            } else {
                requests::data(engine, subsystems, id, unsent.unwrap_or(0), input)
            }
        });
        requests::exchange(&mut self.engine, &mut self.subsystems, id, unsent, (input.len(), taken), output)
    }

    /// Works like [`Node::exchange`] for input from [`squall_resp::long_input::share`], whose long arguments
    /// are kept without a copy.
    pub fn exchange_long(
        &mut self,
        id: ClientId,
        unsent: Option<usize>,
        input: &Bytes,
        output: &mut OutputBatch,
        now: Now,
    ) -> Exchange {
        self.engine.data.share_input(Some(input));
        let exchange = self.exchange(id, unsent, input, output, now);
        self.engine.data.share_input(None);
        exchange
    }

    /// Prefetches the keys of clients that are about to be served, so that their cache misses overlap.
    pub fn look_ahead<'i>(&mut self, inputs: impl Iterator<Item = (ClientId, &'i [u8])> + Clone) {
        crate::prefetch::for_clients(&self.engine, inputs);
    }

    /// Takes the next slow read that may begin. The driver calls this after `Effect::RunSlowReads`.
    pub fn take_slow_read(&mut self) -> Option<SlowRead> {
        self.engine.slow_reads.take(&self.engine.config)
    }

    /// Reports the result of a read from `take_slow_read`.
    pub fn slow_read_done(&mut self, finished: FinishedRead, now: Now) {
        self.input(now, |engine, subsystems| {
            if let Some(id) = engine.finish_slow_read(finished) {
                subsystems.release_late_reply(engine, id);
            }
        });
    }

    /// The driver could not start as many threads as `Effect::UseThreads` asked for.
    pub fn threads_failed(&mut self, threads: usize, reason: &str, now: Now) {
        self.input(now, |engine, subsystems| {
            engine.configure(|config| config.io_threads = threads as u32);
            subsystems.effects.warning(format!("Only {threads} threads serve clients: {reason}"));
        });
    }

    /// The client's connection is served by the I/O thread with this number; 0 is the thread that calls the
    /// node.
    pub fn client_moved(&mut self, id: ClientId, io_thread: usize) {
        if let Some(client) = self.engine.clients.get_mut(id) {
            client.session.io_thread = io_thread;
        }
    }

    /// Reports the names in a client's certificate. With `tls-auth-clients-user`, the client is logged in if
    /// one of them is a user.
    pub fn client_certified(&mut self, id: ClientId, common_name: Option<&str>, uris: &[String], now: Now) {
        self.input(now, |engine, subsystems| {
            let names: Vec<&str> = match engine.config.tls_auth_clients_user {
                CertificateUser::Off => return,
                CertificateUser::CommonName => common_name.into_iter().collect(),
                CertificateUser::Uri => uris.iter().map(String::as_str).collect(),
            };
            if !names.iter().any(|name| engine.acl.admit_certified(&mut engine.clients, id, name.as_bytes()))
            {
                engine.stats.certificates_denied += 1;
                let line =
                    format!("A client's certificate names no user who may come in: {}", names.join(", "));
                subsystems.effects.notice(line);
            }
        })
    }

    /// The TLS handshake has failed. `client_closed` follows.
    pub fn client_refused(&mut self, id: ClientId, reason: &str, now: Now) {
        self.input(now, |engine, subsystems| {
            if let Some(client) = engine.clients.get(id) {
                let peer = &client.session.peer_address;
                subsystems.effects.warning(format!("A client at {peer} was not let in: {reason}"));
            }
        })
    }

    /// The connection is closed.
    pub fn client_closed(&mut self, id: ClientId, now: Now) {
        self.input(now, |engine, subsystems| requests::closed(engine, subsystems, id));
    }

    /// Whether the client's next request could be executed now. If not, the driver stops reading from it.
    pub fn wants_input(&self, id: ClientId) -> bool {
        requests::wants_input(&self.engine, &self.subsystems, id)
    }

    /// Whether the driver has to go on reading although `wants_input` is false.
    ///
    /// A blocked client may wait for ever, and the driver notices a disconnect only after it has read all
    /// input before it. The driver offers that input as it grows, so that the query buffer limit applies.
    pub fn reads_ahead(&self, id: ClientId) -> bool {
        requests::reads_ahead(&self.engine, &self.subsystems, id)
    }

    /// Whether the connection has to stay although the client's input has ended. If so, the client is woken
    /// later.
    pub fn lingering(&self, id: ClientId) -> Lingering {
        let client = self.engine.clients.get(id);
        client.map_or(Lingering::No, |client| half_close::lingering(&self.engine, &self.subsystems, client))
    }

    /// Whether the proxy has unanswered requests of the client. It may still have to send them, or to send them again.
    pub fn is_forwarding(&self, id: ClientId) -> bool {
        self.engine.clients.get(id).is_some_and(|client| client.session.proxy_bytes > 0)
    }

    /// Reports the end of the input of a client whose connection stays, because it is [`Node::lingering`].
    pub fn client_input_ended(&mut self, id: ClientId, now: Now) {
        self.input(now, |engine, subsystems| half_close::input_ended(engine, subsystems, id));
    }

    /// How many bytes are missing from the argument that the client is sending, or zero if that is unknown.
    /// The driver can reserve that much in a buffer for this client alone.
    pub fn bytes_wanted(&self, id: ClientId) -> usize {
        requests::bytes_wanted(&self.engine, id)
    }

    /// Whether `output_slices` has something.
    #[inline]
    pub fn has_output(&self, id: ClientId) -> bool {
        requests::has_output(&self.engine, &self.subsystems, id)
    }

    /// Fills `slices` with the next output, in order, and returns how many were filled.
    pub fn output_slices<'a>(&'a self, id: ClientId, slices: &mut [IoSlice<'a>]) -> usize {
        requests::output_slices(&self.engine, &self.subsystems, id, slices)
    }

    /// Reports that `count` bytes of output have been written to the socket.
    ///
    /// Returns true if they were the last of an ordinary client's replies. The result of `poll_timeout` is
    /// then unchanged, whereas output for another server can move a deadline.
    #[inline]
    pub fn output_written(&mut self, id: ClientId, count: usize, now: Now) -> bool {
        self.engine.data.now = now;
        let is_drained = requests::output_written(&mut self.engine, &mut self.subsystems, id, count);
        if !is_drained && !self.subsystems.waiters.is_empty() {
            // Postponed writes may have waited for a replica to take this output. An empty turn wakes them.
            self.input(now, |_, _| ());
        }
        is_drained
    }

    /// Another node of the cluster has connected to the bus port.
    pub fn link_accepted(&mut self, peer: &str, local: &str, now: Now) -> LinkId {
        self.input(now, |engine, subsystems| {
            subsystems.due.mark(Phase::Cluster);
            subsystems.cluster_state.link_accepted(engine, &mut subsystems.effects, peer, local)
        })
    }

    /// Reports a new connection to `metrics-port`.
    pub fn metrics_accepted(&mut self, now: Now) -> LinkId {
        self.input(now, |engine, subsystems| subsystems.metrics.accepted(engine, &mut subsystems.effects))
    }

    /// An outgoing link is connected.
    pub fn link_opened(&mut self, id: LinkId, local: String, now: Now) {
        self.input(now, |engine, subsystems| subsystems.link_opened(engine, id, &local));
    }

    /// An outgoing link could not be connected, or was lost.
    pub fn link_closed(&mut self, id: LinkId, reason: &io::Error, now: Now) {
        self.input(now, |engine, subsystems| subsystems.link_closed(engine, id, reason));
    }

    /// Handles bytes that have arrived on a link. What cannot be used yet stays in `input`.
    pub fn link_data(&mut self, id: LinkId, input: &mut BytesMut, now: Now) {
        self.input(now, |engine, subsystems| subsystems.link_data(engine, id, input));
    }

    /// Whether the driver reads from a link. A primary's stream waits like a client's writes while the disk has no room.
    pub fn link_wants_input(&self, id: LinkId) -> bool {
        !(self.engine.is_held(squall_commands::Hold::Room) && self.subsystems.replication.has_link(id))
    }

    /// Works like [`Node::bytes_wanted`] for a link that has `input_len` bytes of unused input.
    pub fn link_bytes_wanted(&self, id: LinkId, input_len: usize) -> usize {
        let wanted = self.subsystems.replication.bytes_wanted(id, input_len);
        // A primary may announce an argument of any length. The driver must not reserve more memory on that
        // announcement alone than it would for a client. The two extra bytes are the closing CRLF.
        if wanted as u64 <= self.engine.config.proto_bulk_bytes_max + 2 { wanted } else { 0 }
    }

    pub fn link_output_slices<'a>(&'a self, id: LinkId, slices: &mut [IoSlice<'a>]) -> usize {
        self.subsystems.effects.links.slices(id, slices)
    }

    pub fn link_output_written(&mut self, id: LinkId, count: usize, now: Now) {
        self.subsystems.link_output_written(id, count, now.mono);
    }
}
