//! The orderly shutdown of a node. After a signal, it begins when the clients of `proxy-port` have left: see
//! `proxy_clients`.
//!
//! 1. The node stops taking requests.
//! 2. The primary of a group hands its role to another member.
//! 3. The replicas get `shutdown-timeout` to catch up. Meanwhile reads are served, and only writes wait.
//! 4. With FAILOVER, a replica takes over this primary's slots.
//! 5. The append-only file gets a new base, and a snapshot is saved if one is wanted.
//! 6. The append-only file is synced, the proxies of other servers close their links, and the process exits.
//!
//! Without FORCE, the shutdown is cancelled if a save that it needs fails, or if SAFE was given and slots would be
//! left without a server.
//!
//! Of several shards, each takes these steps, and the first exits when all have. If one cancels, all go on.

use squall_clock::{Mono, Nanos};
use squall_cluster::Cluster;
use squall_commands::config::ShutdownWish;
use squall_commands::{ClientId, Engine, ShutdownOptions};

use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::Effect;
pub use crate::effect::Restart;
use crate::persistence::{NO_ROOM_FOR_SNAPSHOT, SaveFor};
use crate::shards::{self, ShardSignal};

/// Exit status of a restart. A supervisor that does not know it restarts the process as after a fault.
const RESTART_STATUS: i32 = 75;

/// How long the exit waits for proxies to read their last replies and close their links.
const LINKS_WAIT_MAX: Nanos = Nanos::from_secs(1);

pub(crate) struct Shutdown {
    options: ShutdownOptions,
    /// The clients that sent SHUTDOWN, which are told if it fails.
    clients: Vec<ClientId>,
    restart: Option<Restart>,
    stage: Stage,
    /// The final snapshot has been written.
    is_saved: bool,
    /// At the first shard: the others that are ready to exit.
    stopped_shards: u16,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The request that asked for the shutdown is still running.
    Asked,
    /// The node waits until another member leads its group, or until the deadline.
    LeavingPrimaryToOthers {
        deadline: Mono,
    },
    /// The node waits until it knows that the files of its log still exist, or has written new ones.
    CheckingLog,
    /// The node waits until its replicas have acknowledged everything, or until the deadline.
    WaitingForReplicas {
        deadline: Mono,
    },
    /// The node waits until a replica has taken over its slots, or none can.
    FailingOver {
        deadline: Mono,
    },
    /// After a signal, the node waits until its append-only file contains the dataset.
    WaitingForBase,
    /// The node waits until the append-only file has no commands left that a start would have to replay.
    RewritingLog {
        has_begun: bool,
    },
    Saving,
    /// The node waits until the append-only file is durable, and until the deadline also for the end of its links.
    SyncingLog {
        deadline: Mono,
    },
    /// Until it begins this shutdown, exits, or cancels.
    WaitingForFirstShard,
    Exiting,
}

impl Shutdown {
    /// Whether requests other than writes are served, so that SHUTDOWN ABORT and health checks get through.
    pub fn serves_reads(&self) -> bool {
        matches!(self.stage, Stage::WaitingForReplicas { .. })
    }

    pub fn is_saving(&self) -> bool {
        matches!(self.stage, Stage::RewritingLog { .. } | Stage::Saving)
    }

    pub fn deadline(&self, now: Mono) -> Option<Mono> {
        match self.stage {
            Stage::Asked => Some(now),
            Stage::WaitingForReplicas { deadline } | Stage::LeavingPrimaryToOthers { deadline } => {
                Some(deadline)
            }
            // After the deadline, the cluster's own timeouts apply, or only the disk is awaited.
            Stage::FailingOver { deadline } | Stage::SyncingLog { deadline } => {
                Some(deadline).filter(|&deadline| deadline > now)
            }
            Stage::CheckingLog
            | Stage::WaitingForBase
            | Stage::RewritingLog { .. }
            | Stage::Saving
            | Stage::WaitingForFirstShard
            | Stage::Exiting => None,
        }
    }
}

/// Starts a shutdown of the server. One that is under way starts again with the new options.
pub(crate) fn begin(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    options: ShutdownOptions,
    restart: Option<Restart>,
    client: Option<ClientId>,
) {
    if !engine.config.is_first_shard() {
        subsystems.effects.signal_first_shard(ShardSignal::ShutdownAsked(options, restart));
        return enter(engine, subsystems, options, client).stage = Stage::WaitingForFirstShard;
    }
    if restart.is_some_and(|restart| !restart.is_orderly) {
        return exit(subsystems, restart);
    }
    subsystems.effects.warning("User requested shutdown...");
    subsystems.shutdown_attempt += 1;
    let begun = ShardSignal::ShutdownBegun { attempt: subsystems.shutdown_attempt, options };
    subsystems.effects.signal_other_shards(&engine.config, &begun);
    enter(engine, subsystems, options, client).restart = restart;
}

/// The first shard has begun a shutdown.
pub(crate) fn follow(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    attempt: u64,
    options: ShutdownOptions,
) {
    subsystems.shutdown_attempt = attempt;
    enter(engine, subsystems, options, None);
    if subsystems.must_stay(options) {
        cancel(engine, subsystems);
    }
}

/// Puts the node into the first stage. The clients of an earlier attempt now wait for this one.
fn enter<'s>(
    engine: &mut Engine,
    subsystems: &'s mut Subsystems,
    options: ShutdownOptions,
    client: Option<ClientId>,
) -> &'s mut Shutdown {
    engine.clients.reroute_blocked_requests(&mut engine.data);
    let earlier = subsystems.shutdown.take().into_iter().flat_map(|shutdown| shutdown.clients);
    let clients = earlier.chain(client).collect();
    // A client's SHUTDOWN advances in a later turn, so that the replies to its earlier requests can leave.
    if client.is_none() {
        subsystems.due.mark(Phase::Shutdown);
    }
    subsystems.shutdown.insert(Shutdown {
        options,
        clients,
        restart: None,
        stage: Stage::Asked,
        is_saved: false,
        stopped_shards: 0,
    })
}

pub(crate) fn shard_stopped(subsystems: &mut Subsystems, attempt: u64) {
    if let Some(shutdown) = subsystems.shutdown.as_mut().filter(|_| attempt == subsystems.shutdown_attempt) {
        shutdown.stopped_shards += 1;
        subsystems.due.mark(Phase::Shutdown);
    }
}

/// Another shard goes on, so this one does too.
pub(crate) fn cancelled(engine: &mut Engine, subsystems: &mut Subsystems, attempt: u64) {
    if attempt == subsystems.shutdown_attempt && subsystems.shutdown.is_some() {
        cancel(engine, subsystems);
    }
}

/// Takes every step that is possible now.
pub(crate) fn advance(engine: &mut Engine, subsystems: &mut Subsystems) {
    let Some(shutdown) = &subsystems.shutdown else { return };
    let now = engine.data.now.mono;
    let options = shutdown.options;
    let restart = shutdown.restart;
    match shutdown.stage {
        // The shard that was asked could not know of this one's script.
        Stage::Asked
            if engine.scripts.is_suspended()
                && options.save != Some(false)
                && engine.config.shard.is_some() =>
        {
            if engine.scripts.exceeds_busy_threshold(&engine.data) {
                refuse(engine, subsystems, "a script is running: use SCRIPT KILL or SHUTDOWN NOSAVE");
            }
        }
        Stage::Asked if subsystems.group_state.leads() && !options.now => {
            // The handover is refused if no other member has the stream. Then there is nothing to wait for.
            let deadline = subsystems.give_up_leading(engine, None, None).unwrap_or(now);
            set_stage(subsystems, Stage::LeavingPrimaryToOthers { deadline });
        }
        Stage::LeavingPrimaryToOthers { deadline } if subsystems.group_state.leads() && now < deadline => {}
        Stage::Asked | Stage::LeavingPrimaryToOthers { .. } => {
            set_stage(subsystems, Stage::CheckingLog);
            subsystems.persistence.log.check_names_now(&mut subsystems.effects, now);
            advance(engine, subsystems);
        }
        Stage::CheckingLog if !options.force && subsystems.persistence.log.stays_lost() => {
            refuse(engine, subsystems, "the append-only file was removed, and no new one can be written");
        }
        Stage::CheckingLog if !options.force && may_lack_log(subsystems) => {}
        Stage::CheckingLog => {
            let timeout = if options.now { 0 } else { engine.config.shutdown_timeout_seconds };
            subsystems.replication.ask_replicas();
            let deadline = now + Nanos::from_secs(timeout);
            set_stage(subsystems, Stage::WaitingForReplicas { deadline });
            engine.data.write_holds.by_shutdown = Some(deadline);
            advance(engine, subsystems);
            // The next stage has begun already if the replicas were in sync. Otherwise clients may read again.
            if subsystems.shutdown.as_ref().is_some_and(Shutdown::serves_reads) {
                subsystems
                    .effects
                    .notice("The shutdown waits for the replicas to catch up. Writes are paused.");
                subsystems.effects.wake_all_clients(engine);
            }
        }
        Stage::WaitingForReplicas { deadline } => {
            if now < deadline && !subsystems.replication.replicas_are_in_sync(engine) {
                return;
            }
            engine.data.write_holds.by_shutdown = None;
            if !options.failover
                || !subsystems.serves_slots()
                || subsystems.group_state.is_configured()
                || subsystems.replication.replicas_online() == 0
            {
                return save(engine, subsystems, options);
            }
            subsystems.effects.notice("A replica is asked to take over.");
            let timeout = Nanos::from_millis(u64::from(engine.config.cluster_manual_failover_timeout_ms));
            set_stage(subsystems, Stage::FailingOver { deadline: now + timeout });
            subsystems.tell_cluster(engine, |cluster, now| _ = cluster.start_failover(now));
        }
        Stage::FailingOver { deadline } => {
            let is_failing_over = subsystems.cluster_state.protocol().is_some_and(Cluster::has_writes_paused);
            if !subsystems.serves_slots() {
                save(engine, subsystems, options);
            } else if is_failing_over {
                // A replica may still take over, even after the deadline.
            } else if now < deadline {
                // The bus may not have known the replica yet, or may have lost the message.
                subsystems.tell_cluster(engine, |cluster, now| _ = cluster.start_failover(now));
            } else {
                save(engine, subsystems, options);
            }
        }
        Stage::WaitingForBase if lacks_first_base(subsystems) => {}
        Stage::WaitingForBase => save(engine, subsystems, options),
        Stage::RewritingLog { has_begun } => {
            let persistence = &mut subsystems.persistence;
            // A rewrite cannot get past appends that fail.
            if persistence.log.is_busy() && persistence.log.write_error().is_none() {
                return;
            }
            if has_begun || !persistence.wants_last_base(engine) {
                // If the rewrite has failed, the old files still have every write.
                return save_snapshot(engine, subsystems, options);
            }
            persistence.log.begin_rewrite(&engine.config, &mut subsystems.effects, now);
            set_stage(subsystems, Stage::RewritingLog { has_begun: true });
        }
        Stage::SyncingLog { deadline } if now < deadline && !options.now && engine.has_ending_links() => {}
        Stage::SyncingLog { .. } if subsystems.persistence.log.is_durable() => {
            let keeps_all = shutdown.is_saved || engine.config.appendonly;
            // The next start loads the log if there is one, and a log that fails lacks the end of the stream.
            let log = &subsystems.persistence.log;
            let loads_all = if engine.config.appendonly {
                log.is_published() && !log.is_failing()
            } else {
                shutdown.is_saved
            };
            // Without NOSAVE, nobody has asked to lose what the files lack.
            if keeps_all || options.save == Some(false) {
                subsystems.replication.record_stop(engine, &subsystems.persistence, &mut subsystems.effects);
            }
            if subsystems.replication.awaits_record() {
                return;
            }
            if !engine.config.is_first_shard() {
                subsystems
                    .effects
                    .signal_first_shard(ShardSignal::Stopped { attempt: subsystems.shutdown_attempt });
                set_stage(subsystems, Stage::WaitingForFirstShard);
            } else if shutdown.stopped_shards == shards::other_count(&engine.config)
                && subsystems.note_end_for_group(engine, loads_all)
            {
                exit(subsystems, restart);
            }
        }
        Stage::Saving | Stage::SyncingLog { .. } | Stage::WaitingForFirstShard | Stage::Exiting => {}
    }
}

/// Begins to write the final files, unless the shutdown has to be refused.
fn save(engine: &mut Engine, subsystems: &mut Subsystems, options: ShutdownOptions) {
    if options.failover && subsystems.serves_slots() {
        subsystems.effects.warning("No replica has taken over: this node's slots will be without a server");
        if options.safe && !options.force {
            return refuse(engine, subsystems, "this node serves slots, and SAFE was asked for");
        }
    }
    if lacks_first_base(subsystems) && subsystems.is_up && !engine.data.loading && !options.force {
        // A client gets an error, as from Redis, and can try again. The sender of a signal hears nothing, and
        // would kill the server in the end.
        if subsystems.shutdown.as_ref().is_some_and(|shutdown| !shutdown.clients.is_empty()) {
            return refuse(engine, subsystems, "the first base of the append-only file is being written");
        }
        subsystems.effects.notice("The shutdown waits for the first base of the append-only file.");
        return set_stage(subsystems, Stage::WaitingForBase);
    }
    subsystems.end_stream_of_group(engine);
    subsystems.persistence.abort_saving(engine, &mut subsystems.effects);
    // A snapshot of a half-loaded dataset would replace the complete file.
    if !subsystems.is_up || engine.data.loading || options.save == Some(false) {
        return sync_log(engine, subsystems);
    }
    if !subsystems.persistence.wants_last_base(engine) {
        return save_snapshot(engine, subsystems, options);
    }
    stand_still(engine, subsystems);
    subsystems.effects.notice("Rewriting the append-only file before exiting.");
    set_stage(subsystems, Stage::RewritingLog { has_begun: false });
    advance(engine, subsystems);
}

/// Frees the snapshot cursor, which a full sync may be using, and keeps the dataset as it is.
fn stand_still(engine: &mut Engine, subsystems: &mut Subsystems) {
    subsystems.replication.abort_transfers(engine, &mut subsystems.effects);
    if let Some(site) = &mut subsystems.site {
        site.abort_full_sync(engine);
    }
    subsystems.persistence.is_ending = true;
    // Keys that expired from here on would be deleted at the replicas, but not in the snapshot. The replicas
    // would then take the restarted server for one that has lost writes.
    engine.data.write_holds.by_shutdown = Some(engine.data.now.mono);
}

/// Whether the shutdown must not go on without a snapshot.
fn needs_snapshot(engine: &Engine, subsystems: &Subsystems, options: ShutdownOptions) -> bool {
    let log = &subsystems.persistence.log;
    // A member has acknowledged only what its log has taken, so it loses nothing even if the log fails now.
    let keeps_promises =
        log.is_published() && !log.is_failing() || subsystems.group_state.running().is_some();
    let log_suffices = engine.config.saves_to_log() && keeps_promises;
    options.save.unwrap_or(!engine.config.save.is_empty() && !log_suffices)
}

/// Begins the final snapshot if one is wanted.
///
/// Where the log suffices, a snapshot that exists already is still brought up to date. That takes no lasting room, and
/// lets the next start tell an older snapshot that somebody has put back, as a restore, from the server's own.
fn save_snapshot(engine: &mut Engine, subsystems: &mut Subsystems, options: ShutdownOptions) {
    let renews_file = engine.config.saves_to_log() && subsystems.persistence.has_snapshot_file();
    if !renews_file && !needs_snapshot(engine, subsystems, options) {
        return sync_log(engine, subsystems);
    }
    subsystems.persistence.abort_saving(engine, &mut subsystems.effects);
    stand_still(engine, subsystems);
    subsystems.effects.notice("Saving the final RDB snapshot before exiting.");
    set_stage(subsystems, Stage::Saving);
    let aux = subsystems.replication.snapshot_aux(engine);
    let started =
        subsystems.persistence.start_saving(engine, &mut subsystems.effects, aux, SaveFor::Shutdown);
    if let Err(reason) = started {
        saved(engine, subsystems, Err(reason));
    }
}

/// Whether the files of the log in use are being checked, or are known to be gone.
fn may_lack_log(subsystems: &Subsystems) -> bool {
    let log = &subsystems.persistence.log;
    log.is_published() && log.is_checking_names() || log.is_lost()
}

/// Whether the append-only file does not contain the dataset yet, but will.
fn lacks_first_base(subsystems: &Subsystems) -> bool {
    let log = &subsystems.persistence.log;
    log.is_beginning() && !log.has_failed_to_begin()
}

/// Continues or cancels the shutdown when the final save has ended.
pub(crate) fn saved(engine: &mut Engine, subsystems: &mut Subsystems, result: Result<(), String>) {
    let Some(shutdown) = &subsystems.shutdown else { return };
    // Only a working log has a claim to the room, and that has every write.
    if result.as_ref().is_err_and(|reason| reason == NO_ROOM_FOR_SNAPSHOT) && shutdown.options.save.is_none()
    {
        subsystems.effects.warning(format!("No final snapshot is saved: {NO_ROOM_FOR_SNAPSHOT}"));
    } else if let Err(reason) = &result
        && !shutdown.options.force
        && needs_snapshot(engine, subsystems, shutdown.options)
    {
        return refuse(engine, subsystems, &format!("error trying to save the DB: {reason}"));
    }
    if let Some(shutdown) = &mut subsystems.shutdown {
        shutdown.is_saved = result.is_ok();
    }
    sync_log(engine, subsystems);
}

fn refuse(engine: &mut Engine, subsystems: &mut Subsystems, reason: &str) {
    subsystems.effects.warning(format!("Can't exit: {reason}"));
    cancel(engine, subsystems);
}

/// Executes `SHUTDOWN ABORT`. Returns false if there is no shutdown to abort.
pub(crate) fn abort(engine: &mut Engine, subsystems: &mut Subsystems) -> bool {
    // The clients that are being sent off still leave, since some of them have been told to.
    let was_due = subsystems.send_off.as_mut().is_some_and(|send_off| send_off.wish.take().is_some());
    let has_begun = subsystems.shutdown.as_ref().is_some_and(|it| it.stage != Stage::WaitingForFirstShard);
    if was_due || has_begun {
        subsystems.effects.notice("Shutdown manually aborted.");
    }
    if has_begun {
        cancel(engine, subsystems);
    }
    was_due || has_begun
}

/// Returns to normal service, and tells the clients that have sent SHUTDOWN.
fn cancel(engine: &mut Engine, subsystems: &mut Subsystems) {
    if subsystems.shutdown.as_ref().is_some_and(|shutdown| shutdown.stage == Stage::Saving) {
        subsystems.persistence.abort_saving(engine, &mut subsystems.effects);
    }
    let signal = ShardSignal::ShutdownCancelled { attempt: subsystems.shutdown_attempt };
    if engine.config.is_first_shard() {
        subsystems.effects.signal_other_shards(&engine.config, &signal);
    } else {
        subsystems.effects.signal_first_shard(signal);
    }
    for id in subsystems.shutdown.take().into_iter().flat_map(|shutdown| shutdown.clients) {
        subsystems
            .effects
            .answer(engine, id, |reply| reply.error("ERR Errors trying to SHUTDOWN. Check logs."));
    }
    engine.data.write_holds.by_shutdown = None;
    subsystems.persistence.is_ending = false;
    subsystems.resume_stream_of_group(engine);
    subsystems.effects.wake_all_clients(engine);
}

impl Subsystems {
    /// Begins the shutdown that a signal asks for, unless one is under way.
    pub fn terminate(&mut self, engine: &mut Engine, wish: ShutdownWish) {
        if self.is_stopping() || self.slow_script.holds_end_back(engine, wish) {
            return;
        }
        let save = (wish.save || wish.no_save).then_some(wish.save);
        let options = ShutdownOptions {
            save,
            now: wish.now,
            force: wish.force,
            safe: wish.safe,
            failover: wish.failover,
            abort: false,
        };
        if self.must_stay(options) || !wish.now && self.begin_send_off(engine, wish) {
            return;
        }
        self.effects.warning("Received a signal to terminate, scheduling shutdown...");
        begin(engine, self, options, None, None);
    }

    /// Whether SAFE forbids the exit because slots would be without a server. With FAILOVER that is decided
    /// after the failover.
    pub fn must_stay(&mut self, options: ShutdownOptions) -> bool {
        let must_stay = options.safe && !options.force && !options.failover && self.serves_slots();
        if must_stay {
            self.effects.warning("Can't exit: this node serves slots, and SAFE was asked for");
        }
        must_stay
    }
}

fn sync_log(engine: &mut Engine, subsystems: &mut Subsystems) {
    set_stage(subsystems, Stage::SyncingLog { deadline: engine.data.now.mono + LINKS_WAIT_MAX });
    engine.end_links();
    subsystems.due.mark(Phase::Flush);
    subsystems.persistence.log.sync_all();
    advance(engine, subsystems);
}

fn exit(subsystems: &mut Subsystems, restart: Option<Restart>) {
    set_stage(subsystems, Stage::Exiting);
    subsystems.restart = restart;
    subsystems.effects.warning(match restart {
        None => "Squall is now ready to exit, bye bye...",
        Some(_) => "Squall begins anew",
    });
    subsystems.effects.push(Effect::Exit { status: if restart.is_some() { RESTART_STATUS } else { 0 } });
}

fn set_stage(subsystems: &mut Subsystems, stage: Stage) {
    if let Some(shutdown) = &mut subsystems.shutdown {
        shutdown.stage = stage;
    }
}
