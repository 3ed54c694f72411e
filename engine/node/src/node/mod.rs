//! [`Node`]: the calls of the driver, each of which is one turn.
//!
//! - `subsystems`: which of them gets an input; `turn`: the phases that end a turn;
//! - `timers`: what is due when; `scheduler`: long work, in slices;
//! - `requests`: the requests of clients; `loopback`: links of this node to itself; `control`: what commands ask of the node;
//! - `cluster`, `group`, `site`: what these protocols decide, carried out;
//! - `securing`: keys that move to this shard are made durable before their source deletes them;
//! - `previews`: which less tested parts are in use;
//! - `config_set`, `cron`, `log_reload`, `readiness`, `resharding`, `scripts`, `shards`, `shutdown`: work that concerns several subsystems.
//!
//! Only this folder knows all subsystems. Below it, each takes what it needs and returns what happened.

mod cluster;
mod config_set;
mod control;
mod cron;
mod group;
pub(crate) mod invariants;
mod log_reload;
mod loopback;
mod memcached;
pub(crate) mod previews;
mod readiness;
mod requests;
mod resharding;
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

use std::io::{self, IoSlice};

use bytes::{Bytes, BytesMut};
use squall_clock::{Mono, Now};
use squall_cluster::Cluster;
use squall_commands::config::{CertificateUser, Config};
use squall_commands::node_control::{NodeSection, ProcessControl, ProcessInfo};
use squall_commands::slow_reads::{FinishedRead, SlowRead};
use squall_commands::{ClientId, Engine};
use squall_resp::OutputBatch;

use crate::effect::{DiskDone, Effect, LinkId, ListenRequest};
use crate::memory_usage::MemoryUsage;
use crate::probes::Probes;
use crate::replication::ReplicationStatus;
pub use requests::{Exchange, Lingering};
pub use shutdown::Restart;
use subsystems::Subsystems;
use turn::Due;

/// What a node is made from.
pub struct NodeOptions {
    pub config: Config,
    /// Seed of all randomness: hashers, run ids, replication ids, sampling.
    pub seed: [u8; 32],
    pub environment: ProcessInfo,
}

pub struct Node {
    engine: Engine,
    subsystems: Subsystems,
}

impl Node {
    /// A node that starts to listen and to load its dataset. Poll its effects.
    pub fn new(options: NodeOptions, now: Now) -> Node {
        Node::with_part(options, None, now)
    }

    /// False if `poll_effect` has nothing, as after most turns.
    #[inline]
    pub fn has_effects(&self) -> bool {
        !self.subsystems.effects.is_empty()
    }

    /// The next effect.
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
        let began = self.engine.begin_turn(now);
        self.subsystems.group_state.begin_turn(&mut self.engine);
        let outcome = act(&mut self.engine, &mut self.subsystems);
        self.subsystems.end_turn(&mut self.engine, due);
        self.engine.end_turn(began);
        outcome
    }

    fn input<R>(&mut self, now: Now, act: impl FnOnce(&mut Engine, &mut Subsystems) -> R) -> R {
        self.turn(now, Due::AFTER_INPUT, act)
    }

    /// Everything that is due: periodic work, deadlines, one slice of background work.
    pub fn timeout(&mut self, now: Now) {
        self.turn(now, Due::AFTER_DISK_OR_TIMER, timers::timeout);
    }

    pub fn disk_done(&mut self, done: DiskDone, now: Now) {
        self.turn(now, Due::AFTER_DISK_OR_TIMER, |engine, subsystems| subsystems.disk_done(engine, done));
    }

    /// The certificates of `Effect::LoadCertificates` are in use, or could not be loaded. In that case the old ones
    /// stay.
    pub fn certificates_loaded(&mut self, outcome: Result<(), String>, now: Now) {
        self.input(now, |engine, subsystems| subsystems.certificates_loaded(engine, outcome));
    }

    /// Updates when the certificates in use expire: `server`, `client` or `ca`, each with its seconds since 1970.
    #[doc(hidden)]
    pub fn report_certificate_expiry(&mut self, expiry: Vec<(&'static str, i64)>, now: Now) {
        self.input(now, |engine, subsystems| {
            crate::tls::note_expiry(engine, &mut subsystems.effects, expiry)
        });
    }

    /// The addresses that the name of `Effect::Resolve` stands for; none if it has none.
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

    /// An orderly shutdown, as for SIGTERM (`shutdown-on-sigterm`): replicas may catch up, the dataset is saved if
    /// there are save points, and `Effect::Exit` follows.
    pub fn terminate(&mut self, now: Now) {
        self.input(now, |engine, subsystems| subsystems.terminate(engine, engine.config.shutdown_on_sigterm));
    }

    /// The same, as for SIGINT (`shutdown-on-sigint`).
    pub fn interrupt(&mut self, now: Now) {
        self.input(now, |engine, subsystems| subsystems.terminate(engine, engine.config.shutdown_on_sigint));
    }

    /// After `Effect::Exit`: whether the process has to start again.
    pub fn restart(&self) -> Option<Restart> {
        self.subsystems.restart
    }

    /// Updates what only the driver knows about the process.
    pub fn set_environment(&mut self, environment: ProcessInfo) {
        self.engine.process_info = environment;
    }

    /// Moves data to less fragmented memory while the slice lasts. True at the end of the pass. This is no turn:
    /// it changes no reply and causes no effect.
    pub fn defragment(&mut self, defrag: &mut crate::Defrag) -> bool {
        self.engine.defragment(defrag)
    }

    /// Updates what INFO shows about defragmentation, which has run for `elapsed` since the last report.
    pub fn report_defrag(&mut self, progress: crate::DefragProgress, elapsed: squall_clock::Nanos) {
        self.engine.defrag_progress = progress;
        self.engine.stats.defrag_nanos += elapsed.0;
    }

    /// Updates the second up to which `--backup --follow` has shipped the log. None if it does not follow this server.
    pub fn report_followed_until(&mut self, unix_seconds: Option<u64>) {
        self.subsystems.persistence.backup_status.followed_until = unix_seconds;
    }

    /// The current configuration.
    pub fn config(&self) -> &Config {
        &self.engine.config
    }

    /// Status of replication, for observers. None until the dataset is loaded, because the role is not known before.
    pub fn replication_status(&self) -> Option<ReplicationStatus> {
        self.subsystems.is_up.then(|| self.subsystems.replication.status(&self.engine))
    }

    /// Whether this node is a primary, and its place in the replication stream; cheap enough to read after every turn.
    /// None while its dataset belongs to no offset.
    pub fn replication_history(&self) -> Option<(bool, squall_replication::History)> {
        let history = self.subsystems.replication.counted_history().filter(|_| self.subsystems.is_up)?;
        Some((self.engine.data.role == squall_commands::Role::Primary, history))
    }

    /// For observers: a count that grows with each write, also without replicas. A snapshot lowers it.
    pub fn unsaved_changes(&self) -> u64 {
        self.engine.data.dirty
    }

    /// For observers that charge time for work: a count that grows with each change of a key or an element, also by expiry.
    /// It falls when the dataset is saved.
    pub fn changes_made(&self) -> u64 {
        let data = &self.engine.data;
        data.dirty + data.stats.expired_keys_active + data.stats.expired_fields_active
    }

    pub fn memory_usage(&self) -> MemoryUsage {
        MemoryUsage::of(&self.engine, self.subsystems.effects.links.waiting_on_bus().max().unwrap_or(0))
    }

    /// Digest of the dataset at the replication offset that `replication_status` reports. None while the dataset belongs to no
    /// offset: during a load, and in the middle of a script.
    pub fn dataset_digest(&self) -> Option<squall_store::Digest> {
        let is_whole = !self.engine.data.loading && !self.engine.scripts.is_suspended();
        is_whole.then(|| self.engine.data.keyspace.quick_digest())
    }

    /// The section `sites` of INFO, for observers.
    pub fn site_info(&self) -> String {
        let mut text = String::new();
        self.subsystems.info(&self.engine, NodeSection::Sites, &mut text);
        text
    }

    /// For observers, while appends to the append-only file fail: how far it is written, and a count of bytes that grows with
    /// all that waits for it, and with all that a primary or another site sends.
    pub fn intake_of_stuck_log(&self) -> Option<(u64, u64)> {
        let log = &self.subsystems.persistence.log;
        Some((log.stuck_at()?.0, log.pending_bytes() + self.engine.stats.replication_input_bytes))
    }

    /// The names of the search indexes, for observers.
    pub fn index_names(&self) -> Vec<String> {
        self.engine.data.indexes.names().map(|name| name.escape_ascii().to_string()).collect()
    }

    /// For observers: where an index differs from one that is built afresh from the keys.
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

    /// Probes that this node has reached.
    pub fn probes(&self) -> Probes {
        let mut probes = self.subsystems.effects.probes;
        probes.join(Probes::of_cluster(self.cluster().map(Cluster::probes).unwrap_or_default()));
        probes
    }

    /// Whether the dataset is being loaded, from disk or from a primary.
    pub fn is_loading(&self) -> bool {
        self.engine.data.loading
    }

    /// Whether clients can connect. The dataset may still be loaded.
    pub fn is_listening(&self) -> bool {
        self.subsystems.listeners.has_begun()
    }

    /// Whether clients can connect and the dataset and nodes.conf are loaded.
    pub fn is_ready(&self) -> bool {
        !self.engine.data.loading && self.subsystems.has_started()
    }

    /// A new connection. If it is refused, its output is the error, and it is closed afterwards.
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

    /// Takes what can be used of `input`. The rest is an incomplete request, or requests that must wait while
    /// `wants_input` is false.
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

    /// Input and output of a client in one call, for connections that other threads serve. Output that may leave is
    /// moved to `output`, and counts as sent. If some of it cannot be sent, the driver says so with the next call:
    /// `unsent` is what it still has, and `None` means no news.
    pub fn exchange(
        &mut self,
        id: ClientId,
        unsent: Option<usize>,
        input: &[u8],
        output: &mut OutputBatch,
        now: Now,
    ) -> Exchange {
        let taken = self.turn(now, Due::AFTER_REQUESTS, |engine, subsystems| match input.is_empty() {
            true => requests::Taken::default(),
            false => requests::data(engine, subsystems, id, unsent.unwrap_or(0), input),
        });
        requests::exchange(&mut self.engine, &self.subsystems, id, unsent, (input.len(), taken), output)
    }

    /// The same for input from [`squall_resp::long_input::share`], whose long arguments are kept without a copy.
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

    /// Clients will be served one after the other: reads ahead what their requests need.
    pub fn look_ahead<'i>(&mut self, inputs: impl Iterator<Item = (ClientId, &'i [u8])> + Clone) {
        self.subsystems.prefetcher.prefetch_for_clients(&self.engine, inputs);
    }

    /// After `Effect::RunSlowReads`: the next read that may begin.
    pub fn take_slow_read(&mut self) -> Option<SlowRead> {
        self.engine.slow_reads.take(&self.engine.config)
    }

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

    /// The client's connection is served by the I/O thread with this number; 0 is the thread that calls the node.
    pub fn client_moved(&mut self, id: ClientId, io_thread: usize) {
        if let Some(client) = self.engine.clients.get_mut(id) {
            client.session.io_thread = io_thread;
        }
    }

    /// The names in a client's certificate. One of them may be a user (`tls-auth-clients-user`).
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

    /// False while the client has to wait for a reply. The driver then stops reading from it.
    pub fn wants_input(&self, id: ClientId) -> bool {
        requests::wants_input(&self.engine, &self.subsystems, id)
    }

    /// Whether the driver has to go on reading although `wants_input` is false. A blocked client may wait for ever, and
    /// the end of its connection lies behind its input. The driver offers that input as it grows, so that limits apply.
    pub fn reads_ahead(&self, id: ClientId) -> bool {
        requests::reads_ahead(&self.engine, id)
    }

    /// Whether the connection has to stay although the client's input has ended. If so, the client is woken later.
    pub fn lingering(&self, id: ClientId) -> Lingering {
        let client = self.engine.clients.get(id);
        client.map_or(Lingering::No, |client| requests::lingering(&self.engine, &self.subsystems, client))
    }

    /// How many more bytes the argument needs that the client is sending. The driver can reserve that much in a buffer
    /// of this client's own. Zero if unknown.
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

    /// `count` bytes of output have been written to the socket. True if they were the last of an ordinary client's
    /// replies. That moves no deadline, unlike the output for another server.
    #[inline]
    pub fn output_written(&mut self, id: ClientId, count: usize, now: Now) -> bool {
        self.engine.data.now = now;
        let is_drained = requests::output_written(&mut self.engine, &mut self.subsystems, id, count);
        if !is_drained && !self.subsystems.waiters.is_empty() {
            // Writes may have waited for a replica to take this output.
            self.input(now, |_, _| ());
        }
        is_drained
    }

    /// Another node of the cluster has connected to the bus port.
    pub fn link_accepted(&mut self, peer: &str, local: &str, now: Now) -> LinkId {
        self.input(now, |engine, subsystems| {
            subsystems.cluster_state.link_accepted(engine, &mut subsystems.effects, peer, local)
        })
    }

    /// A connection to `metrics-port`.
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

    pub fn link_data(&mut self, id: LinkId, input: &mut BytesMut, now: Now) {
        self.input(now, |engine, subsystems| subsystems.link_data(engine, id, input));
    }

    /// As [`Node::bytes_wanted`], for a link of which `input_len` bytes were left over.
    pub fn link_bytes_wanted(&self, id: LinkId, input_len: usize) -> usize {
        let wanted = self.subsystems.replication.bytes_wanted(id, input_len);
        // The primary's arguments have no limit, so its word is taken only as far as a client's.
        if wanted as u64 <= self.engine.config.proto_bulk_bytes_max + 2 { wanted } else { 0 }
    }

    pub fn link_output_slices<'a>(&'a self, id: LinkId, slices: &mut [IoSlice<'a>]) -> usize {
        self.subsystems.effects.links.slices(id, slices)
    }

    pub fn link_output_written(&mut self, id: LinkId, count: usize, now: Now) {
        self.subsystems.link_output_written(id, count, now.mono);
    }
}
