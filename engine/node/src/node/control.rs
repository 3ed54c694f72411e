//! The node's side of the `NodeControl` traits, through which commands reach what lies outside the engine.
//! Most methods only pass the request to the subsystem that it concerns.

use bytes::Bytes;
use squall_base::Address;
use squall_clock::Nanos;
use squall_commands::administration::info::InfoFields;
use squall_commands::cluster::NodeAddress;
use squall_commands::config::Config;
use squall_commands::cross_shard::wire::SETTLE_OPTION;
use squall_commands::node_control::{
    BackupOrder, ClientControl, ClusterControl, ConfigChange, ConfigControl, GroupChange, LogLevel,
    MigrateRequest, NodeSection, PendingBytes, PersistenceControl, ProcessControl, ReplicationControl,
    SitesRequest, WaitAofTarget,
};
use squall_commands::shared::Direction;
use squall_commands::{
    ClientId, CommandError, CommandResult, Engine, FailoverRequest, Session, ShutdownOptions, Trouble,
};
use squall_replication::EXPECT_NODE;
use squall_resp::{Args, Reply};

use super::cron::Cron;
use super::shutdown::Restart;
use super::subsystems::Subsystems;
use super::turn::Phase;
use super::{config_set, group_entry, shutdown};
use crate::acl_file::AclRequest;
use crate::cluster::options;
use crate::config_rewrite::Scope;
use crate::effect::Effect;
use crate::persistence::SaveFor;
use crate::{group, persistence, replication, site};

impl ReplicationControl for Subsystems {
    fn replica_of(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        primary: Option<(String, u16)>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if self.group_state.is_configured() {
            return Err(CommandError::line(
                "ERR REPLICAOF not allowed in a group: its members elect the primary. Use FAILOVER to choose another one",
            ));
        }
        self.due.mark(Phase::Role);
        self.replication.replica_of(engine, &mut self.effects, session, primary, reply)
    }

    fn failover(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        request: FailoverRequest,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.end_batch(engine, session);
        if self.group_state.is_configured() {
            return self.fail_over_group(engine, request).map(|()| reply.ok());
        }
        self.replication.failover(engine, &mut self.effects, session, request, reply)
    }

    fn change_group(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        change: GroupChange,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let address = |(host, port)| Address { host, port };
        match change {
            GroupChange::Add(host, port) => {
                self.add_member(engine, address((host, port))).map(|()| reply.ok())
            }
            GroupChange::Remove(host, port) => {
                self.remove_member(engine, session, address((host, port)), reply)
            }
            GroupChange::Create { members, force } => {
                self.create_group(engine, session, members.into_iter().map(address).collect(), force)
            }
            GroupChange::End { target, timeout } => {
                self.end_batch(engine, session);
                self.end_group(engine, session, address(target), timeout)
            }
            GroupChange::Recover { force } => self.recover_group(engine, force).map(|()| reply.ok()),
        }
    }

    fn sites(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        request: SitesRequest<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.sites_command(engine, session, request, reply)
    }

    fn role(&mut self, engine: &Engine, session: &Session, reply: &mut Reply<'_>) {
        if engine.hides_nodes_from(session) {
            reply.array(3);
            reply.bulk_str("master");
            reply.integer(self.replication.offset() as i64);
            reply.array(0);
        } else {
            self.replication.role(engine, reply);
        }
    }

    fn replconf(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        // The members of a group send each other their protocol messages as REPLCONF GROUP.
        if args.get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"group")) {
            return self.receive_group_message(engine, session, args, reply);
        }
        if args.get(1).is_some_and(|word| word.eq_ignore_ascii_case(group_entry::CHECK_OPTION.as_bytes())) {
            return self.check_for_group(engine, session, args, reply);
        }
        if args.len() == 2 && args.at(1).eq_ignore_ascii_case(group_entry::FILE_OPTION.as_bytes()) {
            crate::group::check_sender(engine, session)?;
            return self
                .rewrite_config(engine, Scope::Trial(session.ticket()))
                .map(|()| session.reply_later());
        }
        if args.len() == 3 && args.at(1).eq_ignore_ascii_case(EXPECT_NODE.as_bytes()) {
            return self.cluster_state.check_identity(engine, session, args.at(2)).map(|()| reply.ok());
        }
        if args.len() == 3 && args.at(1).eq_ignore_ascii_case(crate::check::BACKED_UP.as_bytes()) {
            self.persistence.backup_status.note_cluster_backup(engine, &mut self.effects);
            reply.ok();
            return Ok(());
        }
        if args.len() == 3 && args.at(1).eq_ignore_ascii_case(SETTLE_OPTION.as_bytes()) {
            return self.settle_parts(engine, args.at(2), reply);
        }
        // A sync would overwrite the data of a replica that belongs to another site. After this error the
        // replica has no registered capabilities, so its PSYNC is refused and it keeps its data.
        let own = engine.config.site_id.as_bytes();
        if !own.is_empty()
            && args.iter().filter_map(|word| word.strip_prefix(b"site:")).any(|site| site != own)
        {
            return Err(CommandError::line("ERR This server belongs to another site"));
        }
        if self.securing.is_busy() {
            // This REPLCONF may be the answer that a round of securing waits for. The persist phase checks.
            self.due.mark(Phase::Persist);
        }
        let result = self.replication.replconf(engine, &mut self.effects, session, args, reply);
        // A replica's call may begin or end a catch-up.
        if self.replication.has_role_change() {
            self.due.mark(Phase::Role);
        }
        result
    }

    fn psync(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.end_batch(engine, session);
        let group = self.group_state.running().and_then(|state| state.group.group());
        self.replication.check_sync_in_group(engine, session, args, group)?;
        self.check_older_member(engine, session)?;
        // The replica takes this empty node for the one that had its address before, and a sync would erase
        // its data. Redis and Valkey do not name the node that they expect.
        if args.len() > 1 && self.cluster_state.has_nothing_to_replicate(engine) {
            return Err(CommandError::line(
                "NOMASTERLINK This node has not joined a cluster, and has no data",
            ));
        }
        // PSYNC can cause a change of role: this is where a server finds out that it replicates itself.
        self.due.mark(Phase::Role);
        self.replication.psync(engine, &mut self.effects, session, args, reply)
    }

    fn wait(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        replicas: u64,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.end_batch(engine, session);
        self.replication.wait(engine, session, replicas, timeout, reply)
    }

    fn wait_aof(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        wanted: WaitAofTarget,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.end_batch(engine, session);
        self.replication.wait_for_disks(engine, session, wanted, timeout, reply)
    }

    fn primary_session(&self) -> Option<&Session> {
        self.replication.primary_session()
    }

    fn debug_change_replication_id(&mut self, engine: &mut Engine) {
        self.replication.change_id(engine);
    }
}

impl PersistenceControl for Subsystems {
    fn save(&mut self, engine: &mut Engine, session: &mut Session, _: &mut Reply<'_>) -> CommandResult {
        self.persistence.yield_to_client(engine, &mut self.effects);
        let aux = self.replication.snapshot_aux(engine);
        self.persistence
            .start_saving(engine, &mut self.effects, aux, SaveFor::Client(session.ticket()))
            .map_err(|reason| CommandError::line(format!("ERR {reason}")))?;
        session.reply_later();
        Ok(())
    }

    fn background_save(
        &mut self,
        engine: &mut Engine,
        schedule: bool,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if self.persistence.log.is_rewriting() && !schedule {
            return Err(CommandError::line(
                "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to \
                 schedule a BGSAVE whenever possible.",
            ));
        }
        self.persistence.yield_to_client(engine, &mut self.effects);
        if self.persistence.is_saving() && !self.persistence.log.is_rewriting() {
            return Err(CommandError::line("ERR Background save already in progress"));
        }
        let aux = self.replication.snapshot_aux(engine);
        match self.persistence.start_saving(engine, &mut self.effects, aux, SaveFor::Background) {
            Ok(()) => reply.simple("Background saving started"),
            Err(_) if schedule => {
                self.persistence.scheduled = true;
                reply.simple("Background saving scheduled");
            }
            Err(reason) => return Err(CommandError::line(format!("ERR {reason}"))),
        }
        Ok(())
    }

    fn cancel_background_save(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult {
        if self.persistence.is_saving_in_background() {
            self.persistence.abort_snapshot(engine, &mut self.effects);
            reply.simple("Background saving cancelled");
        } else if std::mem::take(&mut self.persistence.scheduled) {
            reply.simple("Scheduled background saving cancelled");
        } else {
            return Err(CommandError::line(
                "ERR Background saving is currently not in progress or scheduled",
            ));
        }
        Ok(())
    }

    fn drop_background_save(&mut self, engine: &mut Engine) {
        self.note_flush(engine);
        if self.persistence.is_saving_in_background() {
            self.persistence.abort_snapshot(engine, &mut self.effects);
        }
    }

    fn backup(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        order: BackupOrder,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if order == BackupOrder::Seal {
            // The client's earlier writes in this batch belong to the backup, so they are flushed first.
            self.end_batch(engine, session);
        }
        self.persistence.order_backup(engine, &mut self.effects, session, order, reply)
    }

    fn last_save(&self) -> u64 {
        self.persistence.last_save.0 / 1_000
    }

    fn background_aof_rewrite(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult {
        reply.simple(self.persistence.rewrite_log(engine, &mut self.effects).map_err(CommandError::line)?);
        Ok(())
    }

    fn debug_load_aof(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult {
        self.begin_log_reload(engine, session)
    }

    fn debug_reload(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult {
        let aux = self.replication.snapshot_aux(engine);
        persistence::reload_snapshot(engine, &aux)
            .map_err(|reason| CommandError::line(format!("ERR {reason}")))?;
        reply.ok();
        Ok(())
    }
}

impl ClusterControl for Subsystems {
    fn cluster(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.cluster_command(engine, session, args, reply)
    }

    fn admit_redis_node(&mut self, engine: &mut Engine, session: &mut Session, secret: &[u8]) -> bool {
        self.with_migrator(engine, |migrator, cx| migrator.accept_redis_target(cx, session, secret))
            == Some(true)
    }

    fn migrate(&mut self, engine: &mut Engine, session: &mut Session, migration: MigrateRequest) {
        self.migrate_jobs.start(engine, &mut self.effects, session, migration);
    }

    fn publish_to_cluster(&mut self, engine: &mut Engine, sharded: bool, channel: &[u8], message: &[u8]) {
        let channel = Bytes::copy_from_slice(channel);
        let message = Bytes::copy_from_slice(message);
        self.tell_cluster(engine, |cluster, now| cluster.publish(sharded, channel, message, now));
    }
}

impl ConfigControl for Subsystems {
    fn config_changed(&mut self, engine: &mut Engine, before: &Config) {
        squall_commands::shards::settings::send_parameters(engine, before);
        self.replication.config_changed(engine);
        if let Some(site) = &mut self.site {
            site.config_changed(engine);
        }
        let config = &engine.config;
        // Shared settings are applied during the start as well, when the node must not listen yet.
        if !self.shared_file.holds_the_start_up() {
            self.listeners.follow(config, &mut self.effects);
        }
        self.effects.set_log_level(config.loglevel);
        self.rounds.configure(config);
        if config.io_threads != before.io_threads {
            self.effects.push(Effect::UseThreads(config.io_threads as usize));
        }
        if config.hz != before.hz {
            self.cron = Cron::new(engine);
        }
        if config.appendonly != before.appendonly {
            self.persistence.set_log_wanted(config.appendonly, &mut self.effects);
        }
        let wanted = options::options(config);
        if wanted != options::options(before) {
            self.tell_cluster(engine, |cluster, now| cluster.set_options(wanted, now));
        }
    }

    fn config_set_deferred(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        wanted: Config,
        change: ConfigChange,
    ) -> CommandResult {
        config_set::prepare(engine, self, session, wanted, change)
    }

    fn other_servers(&self, engine: &Engine) -> Vec<(NodeAddress, Direction)> {
        self.servers_for_settings(engine)
    }

    fn may_have_lost_disk(&self, engine: &Engine) -> bool {
        self.replication.may_have_lost_disk(engine)
    }

    fn config_rewrite(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult {
        self.rewrite_config(engine, Scope::All(session.ticket()))?;
        session.reply_later();
        Ok(())
    }

    fn acl_load(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult {
        session.reply_later();
        self.acl_file.request(engine, &mut self.effects, session.ticket(), AclRequest::Load);
        Ok(())
    }

    fn acl_save(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult {
        session.reply_later();
        self.acl_file.request(engine, &mut self.effects, session.ticket(), AclRequest::Save);
        Ok(())
    }
}

impl ClientControl for Subsystems {
    fn close_client(&mut self, engine: &mut Engine, client: ClientId) {
        if self.replication.primary_session().is_some_and(|session| session.id == client) {
            self.replication.reconnect_primary(engine, &mut self.persistence, &mut self.effects);
        } else {
            self.proxy.unblock(engine, &mut self.effects, client, false);
            self.effects.close_client(engine, client);
        }
    }

    fn unblock_client(&mut self, engine: &mut Engine, client: ClientId, with_error: bool) -> bool {
        self.replication.unblock(engine, &mut self.effects, client, with_error)
            || self.proxy.unblock(engine, &mut self.effects, client, with_error)
            || self.site.as_deref_mut().is_some_and(|site| {
                site.requests.unblock(engine, &mut self.effects, &site.writers, client, with_error)
            })
    }
}

impl ProcessControl for Subsystems {
    fn info(&self, engine: &Engine, section: NodeSection, text: &mut String) {
        match section {
            NodeSection::Replication => {
                self.replication.info(engine, text);
                group::view::info(engine, self.group_state.running(), text);
                if let Some(home) = super::cross_shard::silent_home(engine) {
                    let number = text.matches("\nconflict").count();
                    InfoFields(text)
                        .add(&format!("conflict{number}"), format!("kind=undecided-request,with={home}"));
                }
            }
            NodeSection::Persistence => self.persistence.info(engine, self.replication.incoming(), text),
            NodeSection::Transfers => {
                replication::info_of_synchronisations(engine, text);
                InfoFields(text).add("migrate_cached_sockets", self.migrate_jobs.spare_links());
            }
            NodeSection::Sites => site::status::info(engine, self.site.as_deref(), text),
            NodeSection::BusLinks => {
                text.push_str(&format!(
                    "cluster_connections:{}\r\n",
                    self.effects.links.waiting_on_bus().count()
                ));
            }
        }
    }

    fn readiness(&self, engine: &Engine) -> Result<(), Trouble> {
        self.check_readiness(engine)
    }

    fn limitation(&self, engine: &Engine) -> Option<&'static str> {
        self.find_limitation(engine)
    }

    fn pending_bytes(&self) -> PendingBytes {
        PendingBytes {
            cluster_links: self.effects.links.waiting_on_bus().sum(),
            aof: self.persistence.log.pending_bytes(),
            ..self.slot_migrator.pending_bytes(&self.effects.links)
        }
    }

    fn log(&mut self, level: LogLevel, message: String) {
        self.effects.log(level, message);
    }

    fn shutdown(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        options: ShutdownOptions,
    ) -> CommandResult {
        if options.abort {
            let aborted = shutdown::abort(engine, self);
            return if aborted { Ok(()) } else { Err(CommandError::line("ERR No shutdown in progress.")) };
        }
        if self.must_stay(options) {
            return Err(CommandError::line("ERR Errors trying to SHUTDOWN. Check logs."));
        }
        session.reply_later();
        shutdown::begin(engine, self, options, None, Some(session.id));
        Ok(())
    }

    fn debug_sleep(&mut self, duration: Nanos) {
        self.effects.push(Effect::Stall(duration));
    }

    fn debug_crash(&mut self) {
        // A shell reports this status for a process that SIGABRT has ended.
        self.effects.push(Effect::Exit { status: 134 });
    }

    fn debug_restart(&mut self, engine: &mut Engine, session: &mut Session, orderly: bool, delay: Nanos) {
        let restart = Restart { delay, is_orderly: orderly };
        shutdown::begin(engine, self, ShutdownOptions::default(), Some(restart), Some(session.id));
    }
}
