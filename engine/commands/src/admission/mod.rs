//! Admission: whether a request runs now, is queued in a transaction, waits, belongs to another node, or is refused.
//!
//! Nearly every request passes all checks, so they cost a single test: each command has a set of
//! [`Preconditions`], the state of the server and of the session yields the set of unmet ones, and only if
//! the two sets intersect are the checks made one by one.

mod breaks;
mod group;
mod held_keys;
mod permissions;
mod routing;
mod shown_keys;
mod unlogged;

use squall_dataset::error::{OUT_OF_MEMORY, READONLY};
use squall_memcached::Command as Name;
use squall_resp::Protocol;
use squall_site_data::site_slot;

pub(crate) use self::group::fails_probation;
pub(crate) use self::held_keys::{add_claims, add_watched_claims};
use self::routing::Redirect;
use crate::eviction::{EVICTIONS_PER_COMMAND, EvictionOutcome};
use crate::node_status::GroupService;
use crate::request::Request;
use crate::table::{Call, Flag, Footprint, Preconditions, Row};
use crate::{CommandError, CommandResult, Engine, Hold, Role, Session};

const MISCONF_SNAPSHOT: &str = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. \
Commands that may modify the data set are disabled, because this instance is configured to report errors during \
writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about \
the RDB error.";

const GROUP_STALLED: &str = "MASTERDOWN The group cannot commit writes, because its members do not store them. \
GROUP MEMBERS says which.";

pub(crate) const LOADING: &str = "LOADING Redis is loading the dataset in memory";
/// The error for a connection beyond `maxclients`.
pub const TOO_MANY_CLIENTS: &str = "ERR max number of clients reached";
pub(crate) const NO_AUTH: &str = "NOAUTH Authentication required.";
pub(crate) const NOT_IN_TRANSACTION: &str = "ERR Command not allowed inside a transaction";

pub(crate) fn not_while_subscribed(row: &Row) -> CommandError {
    CommandError::line(format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
        row.full_name
    ))
}

/// Why a request does not run now.
pub(crate) enum Admission {
    Wait(Hold),
    Redirect(Redirect),
    Refuse(CommandError),
}

impl From<CommandError> for Admission {
    fn from(error: CommandError) -> Admission {
        Admission::Refuse(error)
    }
}

impl Engine {
    /// False if [`Engine::admit`] would let the command run, whatever its arguments are.
    #[inline(always)]
    pub(crate) fn needs_admission(&self, row: &Row, session: &Session) -> bool {
        self.node_status.group.is_some() || row.preconditions.intersects(self.unmet_preconditions(session))
    }

    /// Makes the checks one by one, in the order of Redis.
    pub(crate) fn admit(&mut self, request: &Request<'_>, session: &Session) -> Result<(), Admission> {
        let call = &request.call;
        let mut needs_stalled_group = false;
        let mut needs_working_group = false;
        if let Some(service) = &self.node_status.group
            && !session.is_primary_link()
        {
            if fails_probation(call.row, session) {
                return Err(CommandError::line(TOO_MANY_CLIENTS).into());
            }
            if self.is_from_member(call, session) {
                return Ok(self.check_rights(call, session)?);
            }
            // The node has taken this request only because it could have been a member's.
            if self.clients_wait_for_script() && self.may_be_member(session) {
                return Err(Admission::Wait(Hold::Script));
            }
            let uses_data =
                service.admit(request, session, &self.node_status.replica_reads, self.routing.is_some())?;
            needs_stalled_group = uses_data && *service == GroupService::Stalled;
            // An election takes several exchanges, each of which may have to wait for a break.
            if uses_data && self.takes_break(self.config.group_timeout_ms / 16) {
                return Err(Admission::Wait(Hold::Break));
            }
            needs_working_group = uses_data && !needs_stalled_group;
            if !needs_stalled_group && !call.row.preconditions.intersects(self.unmet_preconditions(session)) {
                return Ok(());
            }
        }
        if !request.is_part {
            self.check_rights(call, session)?;
        }
        if self.scripts.is_suspended() && !call.has(Flag::AllowBusy) {
            return Err(self.scripts.busy_error().into());
        }
        if session.transaction.is_some() && call.has(Flag::NoMulti) {
            return Err(CommandError::line(NOT_IN_TRANSACTION).into());
        }
        if session.is_primary_link() {
            return Ok(());
        }
        // This comes before any rejection: a node that is handing over its role may be a replica for a moment
        // only.
        // A replica's messages do not enter the stream, and those of sentinels must not wait.
        let is_free = || self.data.role == Role::Replica && request.call.row.full_name == "publish";
        if self.data.is_held(Hold::Failover)
            && !session.is_replica()
            && request.may_write(&self.scripts)
            && !is_free()
        {
            return Err(Admission::Wait(Hold::Failover));
        }
        let queued = session.transaction.as_ref().filter(|_| !call.has(Flag::NeverQueued));
        let db = queued.and_then(|transaction| transaction.selected).unwrap_or(session.db);
        if let Some(routing) = &self.routing
            && let Some(slot) = routing.awaited_slot(&self.data, request, db)
        {
            return Err(Admission::Wait(Hold::Slot(slot)));
        }
        if request.writes_to_migrating_keys(&self.migrating_keys, &self.data, session.db) {
            return Err(Admission::Wait(Hold::KeysInTransit));
        }
        if call.row.is_routed()
            && !request.is_part
            && (!session.frontend.uses_proxy() || !call.row.placement.is_routed_by_proxy())
        {
            let route = self.route(request, session, db, session.asking);
            // A redirection shows that a key or a slot has left, which a failover must not take back. In a stalled
            // group it would never leave if it waited for a commit.
            self.must_await_commit |= needs_working_group && route.is_err();
            self.routed_slot = route?;
            if session.asking || call.row.command.flags.has(Flag::Asking) {
                self.note_moved_key(call.row);
            }
        }
        if needs_stalled_group {
            return Err(CommandError::line(GROUP_STALLED).into());
        }
        self.check_server_state(request, session)?;
        if self.data.is_held(Hold::Pause)
            && !session.is_replica()
            && request.is_paused(&self.data, &self.scripts)
        {
            return Err(Admission::Wait(Hold::Pause));
        }
        if self.routing.is_some()
            && call.row.is_routed()
            && self.takes_break(self.config.cluster_node_timeout_ms / 4)
        {
            return Err(Admission::Wait(Hold::Break));
        }
        // Messages take no room in a site's log, and a Sentinel's must not wait.
        if self.is_held(Hold::Backpressure)
            && call.row.footprint != Footprint::Message
            && request.may_write(&self.scripts)
        {
            return Err(Admission::Wait(Hold::Backpressure));
        }
        if self.data.is_held(Hold::Room)
            && call.row.footprint != Footprint::Message
            && request.may_write(&self.scripts)
        {
            return Err(Admission::Wait(Hold::Room));
        }
        if self.is_held(Hold::Replies) && queued.is_none() && reads_many_values(request) {
            return Err(Admission::Wait(Hold::Replies));
        }
        if self.data.cross_shard.is_active() && !request.is_part {
            self.await_held_keys(request, session)?;
        }
        if self.whole_databases.differing_note(&self.slot_migration_notes).is_some()
            && request.may_write(&self.scripts)
        {
            self.note_whole_databases();
        }
        Ok(())
    }

    /// Checks that the session has logged in, and that its user may make the call.
    #[inline]
    fn check_rights(&mut self, call: &Call<'_>, session: &Session) -> CommandResult {
        if !session.authenticated && !call.has(Flag::NoAuth) {
            return Err(CommandError::line(NO_AUTH));
        }
        self.check_permission(session, call)
    }

    /// MIGRATE, or a tool that does its work with DUMP and RESTORE, deletes its own key when it gets the reply.
    #[cold]
    fn note_moved_key(&mut self, row: &Row) {
        let routing = self.routing.as_deref();
        let is_imported =
            routing.zip(self.routed_slot).is_some_and(|(it, slot)| it.importing.contains(&slot));
        let brings_key = row.command.flags.has(Flag::Asking) || row.full_name == "restore";
        self.has_taken_moved_key |= is_imported && brings_key;
    }

    /// The preconditions that the current state of the server and of the session does not meet.
    #[inline(always)]
    fn unmet_preconditions(&self, session: &Session) -> Preconditions {
        let mut bits = 0;
        let mut require = |condition: bool, required: u16| {
            if condition {
                // A branch that is not taken costs less than a conditional move.
                std::hint::cold_path();
                bits |= required;
            }
        };
        require(session.transaction.is_some(), Preconditions::MULTI);
        if session.is_primary_link() {
            return Preconditions(bits);
        }
        require(!session.authenticated, Preconditions::AUTHENTICATED);
        require(
            session.is_subscribed && session.protocol == Protocol::Resp2,
            Preconditions::NOT_WHILE_SUBSCRIBED,
        );
        if self.routing.is_some() {
            require(true, Preconditions::ROUTED);
            require(self.data.cross_shard.is_active(), Preconditions::ANY);
        }
        require(!self.migrating_keys.is_empty(), Preconditions::WRITE);
        require(self.data.loading, Preconditions::NOT_WHILE_LOADING);
        require(
            self.data.is_held(Hold::Pause)
                || self.scripts.is_suspended()
                || self.acl.has_restrictions()
                || self.node_status.reads_wait_beyond_bytes.is_some(),
            Preconditions::ANY,
        );
        require(self.config.maxmemory_bytes != 0, Preconditions::DENY_OOM);
        require(
            self.node_status.snapshot_failed || self.node_status.aof_write_error.is_some(),
            Preconditions::WRITE | Preconditions::DISK,
        );
        require(
            self.data.role == Role::Replica
                || self.config.min_replicas_to_write != 0
                || self.node_status.is_cut_off,
            Preconditions::WRITE,
        );
        require(
            self.data.is_held(Hold::Failover) || self.data.is_held(Hold::Room) || self.has_paused_slots(),
            Preconditions::WRITE,
        );
        if let Some(site) = &self.site {
            require(!site.serves_all_slots(), Preconditions::ANY);
        }
        require(self.node_status.primary_link_down, Preconditions::NOT_WHILE_STALE);
        Preconditions(bits)
    }

    /// Rejects commands that the current state of the server or session does not allow.
    fn check_server_state(&mut self, request: &Request<'_>, session: &Session) -> CommandResult {
        let row = request.call.row;
        let flags = row.command.flags;
        self.check_memory(request, session.db)?;
        if flags.has(Flag::ReportsDisk) {
            self.check_disk()?;
        }
        if self.node_status.aof_write_error.is_some() {
            request.calls().iter().try_for_each(|call| self.check_unlogged(call))?;
        }
        if request.writes() {
            self.check_writes_allowed()?;
            if !self.is_shown_as_primary() && self.config.replica_read_only {
                return Err(CommandError::line(READONLY));
            }
        }
        if session.is_subscribed && session.protocol == Protocol::Resp2 && !flags.has(Flag::WhileSubscribed) {
            return Err(not_while_subscribed(row));
        }
        if session.frontend.uses_proxy() && !self.serves_as_primary() {
            // The request needs no data, or it would have been forwarded.
            return Ok(());
        }
        if let Some(error) = self.node_status.staleness(&self.config)
            && request.any_flags(|flags| !flags.has(Flag::Stale))
        {
            return Err(CommandError::line(error));
        }
        if self.data.loading && request.any_flags(|flags| !flags.has(Flag::Loading)) {
            return Err(CommandError::line(LOADING));
        }
        check_site(self, request.calls(), session.db)
    }

    fn check_memory(&mut self, request: &Request<'_>, db: usize) -> CommandResult {
        self.is_out_of_memory = request.any(|call| call.has(Flag::DenyOom))
            && self.is_over_maxmemory()
            && self.evict(EVICTIONS_PER_COMMAND) == EvictionOutcome::NothingToEvict;
        if self.is_out_of_memory && !checks_memory_itself(request.call.row) {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        self.check_large_arguments(request.calls(), db)
    }

    /// Checks what may have changed while a client was blocked: its permissions, where its keys are, and the memory.
    pub(crate) fn readmit(&mut self, request: &Request<'_>, session: &Session) -> CommandResult {
        self.check_permission(session, &request.call)?;
        // A client that is blocked in an importing slot has sent ASKING.
        match self.route(request, session, session.db, true) {
            Err(Admission::Redirect(redirect)) => {
                Err(redirect.error(self.routing.as_deref(), session, &self.config))
            }
            Err(Admission::Refuse(error)) => Err(error),
            _ => self.check_memory(request, session.db),
        }
    }

    /// Whether clients are told that this server is a primary.
    pub fn is_shown_as_primary(&self) -> bool {
        self.data.role == Role::Primary || self.node_status.is_catching_up
    }

    /// Rejects all writes while persistence or replication is not as healthy as the configuration demands.
    pub(crate) fn check_writes_allowed(&self) -> CommandResult {
        if self.data.role != Role::Primary {
            let is_own_write = !self.config.replica_read_only && !self.data.is_replaying();
            return if is_own_write { self.node_status.check_log() } else { Ok(()) };
        }
        self.check_disk()?;
        if self.node_status.is_cut_off {
            return Err(CommandError::line(
                "READONLY This primary has lost most of its sentinels and a replica, and may have been replaced. If they \
                 are gone for good, send REPLICAOF NO ONE.",
            ));
        }
        if self.node_status.good_replicas < self.config.min_replicas_to_write {
            return Err(CommandError::line("NOREPLICAS Not enough good replicas to write."));
        }
        Ok(())
    }

    /// Fails while a primary refuses writes because it cannot keep them. PING fails as well, so that a Sentinel replaces
    /// the primary.
    pub fn check_disk(&self) -> CommandResult {
        if self.data.role != Role::Primary {
            return Ok(());
        }
        if self.node_status.snapshot_failed && self.failed_save_stops_writes() {
            return Err(CommandError::line(MISCONF_SNAPSHOT));
        }
        self.node_status.check_log()
    }

    /// Whether the configuration lets a primary take no writes after a snapshot has failed.
    pub fn failed_save_stops_writes(&self) -> bool {
        !self.config.save.is_empty() && !self.config.saves_to_log() && self.config.stop_writes_on_bgsave_error
    }
}

/// Whether the reply may be long. A fast command reads one value for each argument, and shares a long one with its key.
fn reads_many_values(request: &Request<'_>) -> bool {
    const FEW: usize = 16;
    let is_slow_read =
        |call: &Call<'_>| call.has(Flag::ReadOnly) && (!call.has(Flag::Fast) || call.args.len() > FEW);
    request.calls().len() > FEW
        || request.any(|call| is_slow_read(call) || call.row.command.flags.is_writing_script())
}

/// A site that takes no writes refuses them when they are queued.
#[inline]
pub(crate) fn check_site(Engine { data, site, .. }: &Engine, calls: &[Call<'_>], db: usize) -> CommandResult {
    let Some(site) = site.as_ref().filter(|site| !site.serves_all_slots()) else {
        return Ok(());
    };
    let refusal = calls.iter().find_map(|call| {
        let writes = call.has(Flag::Write) && call.row.footprint != Footprint::Nothing;
        let reads = call.has(Flag::ReadOnly) && !call.has(Flag::WithoutDataset);
        let slot = || site_slot(data, db, call.key_names().next()?);
        site.refusal((writes || reads).then(slot)?, writes)
    });
    refusal.map_or(Ok(()), |refusal| Err(CommandError::line(refusal.to_owned())))
}

/// As in Memcached, a full server still counts and leases the items that it has, and a `set` that fails removes the old value.
fn checks_memory_itself(row: &Row) -> bool {
    [Name::Count, Name::Lease, Name::Set].iter().any(|name| name.name() == row.command.name)
}
