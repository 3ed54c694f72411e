//! The subsystems of a node, their start, and which of them gets an input.

use std::io;

use bytes::{Bytes, BytesMut};
use squall_clock::Mono;
use squall_cluster::CloseReason;
use squall_commands::acl::Acl;
use squall_commands::administration::info;
use squall_commands::rounds::Rounds;
use squall_commands::shards::{Figures, ask_for_figures};
use squall_commands::{ClientId, Engine, ReplyTicket, Waiters};
use squall_group::Record;

use super::cron::Cron;
use super::cross_shard::CrossShard;
use super::group_orders::Procedure;
use super::log_reload::LogReload;
use super::loopback::Loopbacks;
use super::proxy_clients::SendOff;
use super::scheduler::{CursorUser, Scheduler};
use super::scripts::SlowScript;
use super::securing::Securing;
use super::shared_settings::SharedFile;
use super::shutdown::{self, Restart, Shutdown};
use super::turn::{Due, Phase};
use crate::acl_file::AclFile;
use crate::admission::{MemberReserve, Refused};
use crate::cluster::ClusterPart;
use crate::cluster::slot_migration::SlotMigrator;
use crate::config_rewrite::ConfigRewrite;
use crate::effect::{DiskDone, DiskOwner, Effect, Effects, LinkId};
use crate::group::files::Departure;
use crate::group::inquiry::Inquiry;
use crate::group::{self, GroupPart};
use crate::listeners::Listeners;
use crate::metrics::{self, Metrics, Response, Wants};
use crate::migrate::MigrateJobs;
use crate::persistence::{Outcome, Persistence, SaveFor};
use crate::proxy::Proxy;
use crate::replication::{Replication, StreamInput};
use crate::resharding::Part;
use crate::shards;
use crate::site::{LostValues, ProvenanceNote, SitePrimary};
use crate::tls::{Certificates, TlsReload};

/// All state of a node outside its engine. The two are separate values, so that a command can borrow the
/// engine and still call the subsystems.
pub(crate) struct Subsystems {
    pub effects: Effects,
    /// The phases that have yet to run in this turn.
    pub due: Due,
    /// The phases that the configuration requires in every turn.
    pub always_due: Due,
    pub scheduler: Scheduler,
    /// Whether the load at the start is over, and the append-only file, if any, is in use. This stays true
    /// while a replica loads its primary's dataset.
    pub is_up: bool,
    /// Whether the start has loaded its dataset, and has then had to wait for the first base of the append-only file.
    pub has_awaited_base: bool,
    pub persistence: Persistence,
    pub replication: Replication,
    pub cron: Cron,
    pub index_notes: Option<super::readiness::IndexNotes>,
    /// This node's part in a cluster, with `cluster-enabled`.
    pub cluster_state: ClusterPart,
    pub slot_migrator: SlotMigrator,
    pub securing: Securing,
    /// This node's part in a group, with `group-members`.
    pub group_state: GroupPart,
    /// The operator's command that takes this server into or out of a group, and who waits for its result.
    pub procedure: Option<(ReplyTicket, Procedure)>,
    /// That command's questions to other servers.
    pub inquiry: Inquiry,
    /// While the files of a group that has ended are being replaced.
    pub departure: Option<Departure>,
    /// The exchange with other sites, which only a primary with `site-id` has.
    pub site: Option<Box<SitePrimary>>,
    pub lost_values: LostValues,
    pub provenance_note: ProvenanceNote,
    pub migrate_jobs: MigrateJobs,
    /// Readers of the page for Prometheus.
    pub metrics: Metrics,
    pub send_off: Option<SendOff>,
    pub shutdown: Option<Shutdown>,
    pub shutdown_attempt: u64,
    pub restart: Option<Restart>,
    /// At the first of several shards: the others that are still loading.
    pub starting_shards: u16,
    pub log_reload: Option<LogReload>,
    /// The data to start with, in the place of the files.
    pub given_part: Option<Box<Part>>,
    /// Disk results of the load that wait until the record of decisions is read.
    pub paused_load: Vec<DiskDone>,
    pub config_rewrite: Option<ConfigRewrite>,
    pub acl_file: AclFile,
    pub shared_file: SharedFile,
    /// Whether a failure to save the shared settings has been logged, so that retries do not repeat the
    /// warning.
    pub has_told_of_shared_file: bool,
    pub listeners: Listeners,
    pub certificates: Certificates,
    /// Clients whose CONFIG SET has started the append-only file.
    pub appendonly_clients: Vec<ClientId>,
    pub proxy: Proxy,
    pub loopbacks: Loopbacks,
    pub cross_shard: CrossShard,
    /// A reusable buffer for the command into which a Memcached request is translated.
    pub memcached_command: squall_resp::OwnedArgs,
    pub slow_script: SlowScript,
    pub member_reserve: MemberReserve,
    pub unread_replies: super::unread_replies::UnreadReplies,
    pub refused: Refused,
    /// The clients whose next request is postponed by a hold.
    pub waiters: Waiters,
    /// Whether this server still took forwarded writes in the last turn that had waiters.
    pub was_serving_proxies: bool,
    pub rounds: Rounds,
    /// A reusable buffer for the writes that are being flushed.
    pub stream_parts: Vec<Bytes>,
}

impl Subsystems {
    pub fn new(engine: &mut Engine) -> Subsystems {
        Subsystems {
            effects: Effects::new(&engine.config),
            due: Due::default(),
            always_due: Due::always(engine),
            scheduler: Scheduler::default(),
            is_up: false,
            has_awaited_base: false,
            persistence: Persistence::new(engine),
            replication: Replication::new(engine),
            cron: Cron::new(engine),
            index_notes: None,
            cluster_state: ClusterPart::Absent,
            slot_migrator: SlotMigrator::default(),
            securing: Securing::default(),
            group_state: GroupPart::Absent,
            procedure: None,
            inquiry: Inquiry::default(),
            departure: None,
            site: None,
            lost_values: LostValues::default(),
            provenance_note: ProvenanceNote::default(),
            migrate_jobs: MigrateJobs::default(),
            metrics: Metrics::default(),
            send_off: None,
            shutdown: None,
            shutdown_attempt: 0,
            restart: None,
            starting_shards: if engine.config.is_first_shard() {
                shards::other_count(&engine.config)
            } else {
                0
            },
            log_reload: None,
            given_part: None,
            paused_load: Vec::new(),
            config_rewrite: None,
            acl_file: AclFile::default(),
            shared_file: SharedFile::default(),
            has_told_of_shared_file: false,
            listeners: Listeners::default(),
            certificates: Certificates::new(engine.data.now.mono),
            appendonly_clients: Vec::new(),
            proxy: Proxy::default(),
            loopbacks: Loopbacks::default(),
            cross_shard: CrossShard::default(),
            memcached_command: Default::default(),
            slow_script: SlowScript::default(),
            member_reserve: MemberReserve::default(),
            unread_replies: Default::default(),
            refused: Refused::default(),
            waiters: Waiters::default(),
            was_serving_proxies: false,
            rounds: Rounds::default(),
            stream_parts: Vec::new(),
        }
    }

    /// Starts the node: users first, then certificates, the role, listeners, nodes.conf and the dataset.
    pub fn start(&mut self, engine: &mut Engine) {
        for line in &engine.config.ignored_lines {
            self.effects.notice(line.as_str());
        }
        if let Some(reason) = engine.config.maxmemory_fault() {
            self.effects.warning(format!("Aborting startup: {reason}"));
            return self.effects.push(Effect::Exit { status: 1 });
        }
        if let Err(reason) = Acl::from_config(engine.table, &engine.config) {
            self.effects.warning(format!("Aborting startup because of ACL errors: {reason}"));
            return self.effects.push(Effect::Exit { status: 1 });
        }
        if !engine.config.aclfile.is_empty() {
            self.acl_file.load_at_start(engine, &mut self.effects);
            return;
        }
        self.users_loaded(engine);
    }

    /// Continues the start once the users are known. The shared settings and the certificates are loaded
    /// before the node listens, because they too decide who may connect.
    pub fn users_loaded(&mut self, engine: &mut Engine) {
        if matches!(self.shared_file, SharedFile::Unread) {
            return self.read_shared_settings(engine);
        }
        if engine.config.uses_tls() {
            self.certificates.load(&mut self.effects, &engine.config, TlsReload::Start);
        } else {
            self.find_role(engine);
        }
    }

    pub fn listen_and_load(&mut self, engine: &mut Engine) {
        self.rounds.configure(&engine.config);
        if engine.config.io_threads > 1 {
            self.effects.push(Effect::UseThreads(engine.config.io_threads as usize));
        }
        self.listeners.start(&engine.config, &mut self.effects);
        if engine.config.cluster_enabled {
            // The dataset is loaded after nodes.conf, and PING is refused until then. Otherwise a script that waits
            // for PONG before it creates a cluster could get an error for its first CLUSTER command.
            engine.data.loading = true;
            return self.cluster_state.start(engine, &mut self.effects);
        }
        self.load(engine);
    }

    /// Continues the start with the dataset, once a node of a cluster has read nodes.conf.
    pub fn load(&mut self, engine: &mut Engine) {
        // How the dataset is loaded depends on whether `group.conf` makes this node a member of a group.
        if engine.config.cluster_groups {
            engine.data.loading = true;
            self.group_state = GroupPart::Reading(group::GroupFile::start_reading(&mut self.effects));
            return;
        }
        self.group_state.start(engine, &mut self.effects);
        self.persistence.start_survey(engine, &mut self.effects);
    }

    /// Continues the start once the dataset is loaded.
    pub fn loaded(&mut self, engine: &mut Engine) {
        engine.data.loading = false;
        self.is_up = true;
        // A member of a group waits for an election. A replica in a cluster keeps the history that it has
        // loaded, and gets its primary from the cluster. Any other server takes its configured role.
        if self.group_state.is_configured() {
            self.replication.await_primary(engine, &mut self.effects);
            self.join_group(engine);
        } else if !self.cluster_state.is_replica() {
            self.replication.start(engine, &self.persistence, &mut self.effects);
        }
        self.cluster_loaded(engine);
        self.finish_start(engine);
    }

    pub fn disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        match done.ticket.owner {
            DiskOwner::FullSync => self.replication.disk_done(engine, &mut self.effects, &done),
            DiskOwner::LostValues => self.lost_values.disk_done(engine, &mut self.effects, done),
            DiskOwner::SiteNote => self.provenance_note.disk_done(engine, &mut self.effects, done),
            DiskOwner::NodesConf => self.nodes_conf_disk_done(engine, done),
            DiskOwner::GroupConf => self.group_conf_disk_done(engine, done),
            DiskOwner::SharedSettings => self.shared_file_disk_done(engine, done),
            DiskOwner::ConfigFile => self.config_disk_done(engine, done),
            DiskOwner::Decisions => self.decisions_disk_done(engine, done),
            DiskOwner::AclFile => {
                if self.acl_file.disk_done(engine, &mut self.effects, done) {
                    self.users_loaded(engine);
                }
            }
            DiskOwner::DatasetLoad | DiskOwner::LogLoad => self.load_disk_done(engine, done),
            DiskOwner::AppendLog | DiskOwner::Snapshot => self.persistence_disk_done(engine, done),
        }
    }

    pub fn link_opened(&mut self, engine: &mut Engine, id: LinkId, local: &str) {
        match id {
            LinkId::Bus(link) => {
                _ = self.tell_of_bus(id, |cluster| cluster.link_opened(link, engine.data.now))
            }
            LinkId::Shard(_) => self.proxy.link_opened(&mut self.effects, id),
            LinkId::Migrate(_) => self.migrate_jobs.opened(&mut self.effects, id),
            LinkId::SlotMigration(_) => {
                _ = self.with_migrator(engine, |migrator, cx| migrator.link_opened(cx, id))
            }
            LinkId::Member(_) if self.inquiry.owns(id) => self.inquiry.opened(&mut self.effects, id),
            LinkId::Member(_) => self.group_state.link_opened(&mut self.effects, id, engine.data.now.mono),
            LinkId::Primary(_) if self.replication.asks_replica_over(id) => {
                self.replication.question_opened(&mut self.effects, id)
            }
            // What the primary sends would have to wait until the dataset is read. The link is opened again
            // later.
            LinkId::Primary(_) if self.log_reload.is_some() => {
                self.effects.close_link(id);
                self.link_closed(engine, id, &io::Error::other("the append-only file is being read"));
            }
            LinkId::Primary(_) => {
                self.replication.link_opened(engine, &mut self.persistence, &mut self.effects, id, local);
            }
            LinkId::Site(number) => {
                if let Some(site) = &mut self.site {
                    site.link_opened(engine, &mut self.effects, number);
                }
            }
            LinkId::Loopback(_) | LinkId::Metrics(_) | LinkId::Refused => {}
        }
    }

    pub fn link_closed(&mut self, engine: &mut Engine, id: LinkId, reason: &io::Error) {
        match id {
            LinkId::Bus(link) => {
                let is_refused = reason.kind() == io::ErrorKind::ConnectionRefused;
                let reason = if is_refused { CloseReason::Refused } else { CloseReason::Lost };
                self.tell_of_bus(id, |cluster| cluster.link_closed(link, reason, engine.data.now));
            }
            LinkId::Shard(_) | LinkId::Loopback(_) => {
                self.proxy.link_closed(engine, &mut self.effects, id, reason)
            }
            LinkId::Migrate(_) => self.migrate_jobs.close(engine, &mut self.effects, id),
            LinkId::SlotMigration(_) => {
                _ = self.with_migrator(engine, |migrator, cx| migrator.link_closed(cx, id))
            }
            LinkId::Member(_) if self.inquiry.owns(id) => self.inquiry.closed(id, reason),
            LinkId::Member(_) => {
                self.group_state.link_closed(&mut self.effects, id, reason, engine.data.now.mono)
            }
            LinkId::Primary(_) if self.replication.asks_replica_over(id) => {
                self.replication.question_closed(engine, &mut self.effects, id, reason)
            }
            LinkId::Primary(_) => {
                let reason = reason.to_string();
                self.replication.link_closed(engine, &mut self.persistence, &mut self.effects, id, &reason);
            }
            LinkId::Metrics(_) => self.metrics.closed(id),
            LinkId::Site(number) => {
                if let Some(site) = &mut self.site {
                    site.link_closed(number, reason);
                }
            }
            LinkId::Refused => {}
        }
        self.effects.links.remove(id);
    }

    pub fn link_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        match id {
            LinkId::Bus(link) => {
                if !self.tell_of_bus(id, |cluster| cluster.data(link, input, engine.data.now)) {
                    input.clear();
                }
            }
            LinkId::Shard(_) | LinkId::Loopback(_) => {
                self.proxy.link_data(engine, &mut self.effects, id, input)
            }
            LinkId::Migrate(_) => self.migrate_jobs.data(engine, &mut self.effects, id, input),
            LinkId::SlotMigration(_) => self.slot_migration_data(engine, id, input),
            LinkId::Member(_) if self.inquiry.owns(id) => self.inquiry.data(id, input),
            LinkId::Member(_) => self.group_state.link_data(engine, &mut self.effects, id, input),
            LinkId::Primary(_) if self.replication.asks_replica_over(id) => {
                self.replication.question_data(engine, &mut self.effects, id, input)
            }
            LinkId::Primary(_) => {
                let Subsystems { replication, persistence, effects, .. } = self;
                if !replication.call_data(engine, persistence, effects, id, input) {
                    self.primary_data(engine, id, input);
                }
                // The other server's lineage may have shown that this one has the wrong role.
                if self.replication.has_role_change() {
                    self.due.mark(Phase::Role);
                }
            }
            LinkId::Metrics(_) => self.metrics_data(engine, id, input),
            LinkId::Site(number) => match &mut self.site {
                Some(site) => site.link_data(engine, &mut self.effects, number, input),
                None => input.clear(),
            },
            LinkId::Refused => input.clear(),
        }
    }

    pub fn link_output_written(&mut self, id: LinkId, count: usize, now: Mono) {
        if self.effects.links.sent(id, count) && matches!(id, LinkId::Metrics(_)) {
            self.metrics.answered(&mut self.effects, id, now);
        }
    }

    /// Applies what a replica has sent back to this server, which catches up.
    pub(super) fn apply_fetched(&mut self, engine: &mut Engine) {
        let Some((id, mut input)) = self.replication.take_fetched() else { return };
        self.primary_data(engine, id, &mut input);
        self.replication.fetched_applied(engine, &mut self.effects, input);
        [Phase::Flush, Phase::Role, Phase::Persist].into_iter().for_each(|phase| self.due.mark(phase));
    }

    /// Handles bytes from this server's primary: the handshake, a dataset, or the replication stream.
    fn primary_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        if self.slow_script.holds_link_back(engine, id) {
            return;
        }
        let arrived = input.len();
        let Subsystems { replication, persistence, effects, .. } = self;
        // A sync would abort the final snapshot, for which the shutdown would then wait for ever.
        let is_saving = self.shutdown.as_ref().is_some_and(Shutdown::is_saving);
        if is_saving && replication.has_link(id) && engine.node_status.primary_link_down {
            replication.reconnect_primary(engine, persistence, effects);
        }
        if !replication.primary_data(engine, persistence, effects, id, input) {
            return input.clear();
        }
        if persistence.copies.wants_cursor() {
            self.queue_for_cursor(CursorUser::Copy);
        }
        // A rewind has fetched the keys in which this server differs from its primary.
        if let Some(changes) = self.replication.take_changes() {
            let db = changes.execute(engine, self);
            let Subsystems { replication, persistence, effects, .. } = self;
            replication.rewound(engine, persistence, effects, changes, db);
        }
        if let Some(records) = self.replication.take_new_dataset() {
            // The sync has skipped a part of the stream, with any SETSLOT in it, so this replica's open slots
            // may be outdated. The primary sends the current ones to each new replica.
            self.tell_cluster(engine, |cluster, now| cluster.clear_open_slots(now));
            self.group_dataset_replaced(engine, &records);
            self.effects.gate.stream_end = None;
            if self.persistence.dataset_received(engine) {
                self.queue_for_cursor(CursorUser::Save);
            }
        }
        while self.apply_stream(engine, id, input) {}
        self.persistence.decide_on_writes(engine);
        engine.stats.replication_input_bytes += (arrived - input.len()) as u64;
        if !self.replication.has_link(id) {
            input.clear();
        }
    }

    /// Executes commands of the primary's stream, and returns true if it has to be called again. In a group,
    /// execution stops at each record of the protocol, whose offsets the group has to learn.
    fn apply_stream(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) -> bool {
        let Some(mut applier) = self.replication.take_applier(id) else { return false };
        let arrived = input.len();
        let begin = self.replication.offset();
        let mut unapplied = StreamInput::of(input);
        engine.data.share_input(unapplied.long.as_ref());
        let progress = applier.execute(engine, self, unapplied.bytes());
        engine.data.share_input(None);
        let record = progress.record().and_then(|text| text.parse::<Record>().ok());
        // Each term of a group has its own replication id, which applies from the record on.
        if let Some(record) = &record {
            let id = group::replication_id(record.group, record.term);
            self.replication.rename_stream(&mut self.effects, id);
        }
        let Subsystems { replication, persistence, effects, .. } = self;
        replication.stream_applied(engine, persistence, effects, (applier, progress), &mut unapplied);
        drop(unapplied);
        if let Some(what) = self.replication.take_securing_request() {
            self.secure_for_primary(what, id);
        }
        if let Some(record) = record {
            self.record_applied(engine, record, begin, self.replication.offset());
        }
        self.group_state.is_configured()
            && !input.is_empty()
            && input.len() < arrived
            && self.replication.has_link(id)
    }

    /// Handles an HTTP request at `metrics-port`.
    fn metrics_data(&mut self, engine: &mut Engine, id: LinkId, input: &mut BytesMut) {
        match self.metrics.data(id, input, engine.data.now.mono) {
            None => {}
            Some(Wants::Refused(refusal)) => {
                self.metrics.respond(&mut self.effects, Response::Refused(refusal))
            }
            Some(Wants::Readiness) => self.answer_readiness_check(engine),
            Some(Wants::Metrics) if engine.config.shard.is_some() => ask_for_figures(engine, self),
            Some(Wants::Metrics) => {
                let latency = engine.latency_monitor.clone();
                let logs = engine.command_log.summary();
                self.send_metrics(engine, &Figures { info: info::all_sections(engine, self), latency, logs });
            }
        }
    }

    pub fn send_metrics(&mut self, engine: &Engine, figures: &Figures) {
        let page = metrics::expose(engine, self.cluster_state.protocol(), figures);
        self.metrics.respond(&mut self.effects, Response::Metrics(&page));
    }

    pub(super) fn persistence_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        let mut outcome = self.persistence.disk_done(engine, &mut self.effects, done);
        // The replay happens here because commands need all subsystems, which persistence does not know.
        if let Some(Outcome::LogCommands(mut load)) = outcome {
            let result = load.execute_commands(engine, self);
            outcome = self.persistence.log_commands_executed(engine, &mut self.effects, load, result);
        }
        if let Some(outcome) = outcome
            && let Some(outcome) = self.persistence.delay_load(engine, outcome)
        {
            self.persistence_outcome(engine, outcome);
        }
    }

    /// Continues whatever has waited for a load or a save.
    pub fn persistence_outcome(&mut self, engine: &mut Engine, outcome: Outcome) {
        match outcome {
            Outcome::Surveyed(found) => match self.given_part.take() {
                Some(part) => {
                    self.persistence.replace_files(&engine.config, &found);
                    self.start_with_part(engine, *part);
                }
                None => {
                    if let Some((text, identity)) = &found.site_note {
                        self.provenance_note.found(text, *identity);
                    }
                    self.persistence.load_newest(engine, &mut self.effects, *found);
                }
            },
            Outcome::Loaded(_) if self.log_reload.is_some() => self.log_reloaded(engine),
            Outcome::Loaded(loaded) => {
                self.replication.restore(engine, &mut self.effects, loaded.as_deref());
                self.provenance_note.judge(engine);
                if let Some(loaded) = loaded.as_deref().filter(|_| group::is_enabled(&engine.config)) {
                    engine.group_records.clone_from(&loaded.aux.attachments.group_records);
                }
                // With `appendonly yes`, the base of a new append-only file is written before clients are
                // served.
                if self.persistence.log.is_beginning() {
                    self.has_awaited_base = true;
                    self.persistence.start_due_rewrite(engine, &mut self.effects);
                } else {
                    self.loaded(engine);
                }
            }
            Outcome::LoadFailed | Outcome::HasImportLog(_) | Outcome::LogCommands(_) => {}
            Outcome::Saved {
                purpose:
                    SaveFor::Background
                    | SaveFor::LogBase
                    | SaveFor::BackupBase
                    | SaveFor::ImportLog
                    | SaveFor::ReceivedDataset
                    | SaveFor::SetAside
                    | SaveFor::Copy,
                ..
            } => {}
            Outcome::Saved { purpose: SaveFor::Client(id), result } => {
                self.effects.answer_with(engine, id, result)
            }
            Outcome::Saved { purpose: SaveFor::Shutdown, result } => shutdown::saved(engine, self, result),
        }
    }
}
