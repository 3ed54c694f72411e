//! Executes one request, from its arguments to its reply: look-up, checks, queueing in a transaction, the
//! handler, propagation and statistics.
//!
//! Nearly every request passes all checks, so they cost a single test: each command has a set of
//! [`Preconditions`], the state of the server and of the session yields the set of unmet ones, and only if
//! the two sets intersect are the checks made one by one.

use squall_clock::{Mono, Nanos};
use squall_dataset::error::READONLY;
use squall_dataset::propagation::PropagationMode;
use squall_resp::{Args, Output, Protocol, Reply};

use crate::administration::command_log::FinishedCommand;
use crate::administration::monitor;
use crate::cluster::{SlotUsage, encoded_len};
use crate::engine::Engine;
use crate::eviction::EvictionOutcome;
use crate::node_control::{LogLevel, NodeControl};
use crate::session::{BlockedOn, ReplyMode, Session};
use crate::table::{CommandLookup, Flag, Flags, Preconditions, Row};
use crate::{CommandError, CommandResult, Role, transactions};

/// What became of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use = "a postponed request has to be sent again"]
pub enum Dispatched {
    /// Answered, rejected, queued, or blocked (see `session.blocked`).
    Done,
    /// CLIENT PAUSE or the node holds the request back. It had no effect and has to be dispatched again when
    /// `engine.data.write_holds` are over.
    Postponed,
}

/// A command between `begin_command` and `finish_command`.
pub(crate) struct RunningCommand {
    row: &'static Row,
    dirty_before: u64,
    /// Length of the client's output when the command began.
    output_len_before: usize,
    outer_propagation: (PropagationMode, usize),
    started: Option<(fn() -> Mono, Mono)>,
}

/// The result of the checks, unless a request is rejected.
enum Admission {
    Execute,
    Queued,
    Postponed,
}

impl Engine {
    /// Executes one request of `session` and writes its reply to `output`.
    pub fn dispatch(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        match self.command_renames.is_empty() {
            true => self.dispatch_by_original_name(session, output, args, node),
            false => self.dispatch_renamed(session, output, args, node),
        }
    }

    /// [`Engine::dispatch`] for a request that uses the original name of its command.
    #[inline]
    pub(crate) fn dispatch_by_original_name(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        let dispatched = match session.suppresses_replies() {
            true => self.dispatch_without_reply(session, output, args, node),
            false => self.dispatch_with_reply(session, output, args, node),
        };
        if self.slept != Nanos::ZERO {
            self.end_sleep();
        }
        if session.is_tracking {
            self.reset_caching_choice(session);
        }
        self.tell_others(node);
        self.clients.deliver_pending(session, output);
        dispatched
    }

    /// Tells other clients what has changed for them: keys that they are blocked for, and keys that they have cached. To be
    /// called after each command, and after changes that no command has made.
    #[inline]
    pub fn tell_others(&mut self, node: &mut dyn NodeControl) {
        // What a suspended script has done so far is not for others yet. What a load pushes may have been popped long ago.
        if self.data.blocked_clients.has_ready_keys() && !self.scripts.is_suspended() && !self.data.loading {
            self.serve_blocked_clients(node);
        }
        if self.data.tracking.has_broadcasts() {
            self.broadcast_invalidations();
        }
    }

    /// Executes a command of the append-only file or of the primary's stream. Such a command is never held
    /// back, and its reply is discarded. Returns false if it fails.
    pub fn replay(
        &mut self,
        session: &mut Session,
        discarded: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> bool {
        let errors_before = self.stats.total_errors;
        let dispatched = self.dispatch(session, discarded, args, node);
        assert_eq!(dispatched, Dispatched::Done, "replayed commands are never postponed");
        discarded.clear();
        session.blocked = None;
        self.stats.total_errors == errors_before
    }

    fn dispatch_with_reply(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        let row = match self.table.find(args) {
            CommandLookup::Row(row) if row.command.accepts(args.len()) => row,
            CommandLookup::UnknownCommand if is_http(args) => {
                self.close_http_connection(session, node);
                return Dispatched::Done;
            }
            not_found => {
                let row = if let CommandLookup::Row(row) = not_found { Some(row) } else { None };
                let error = self.lookup_error(not_found, args);
                self.reject(error, row, session, output);
                return Dispatched::Done;
            }
        };
        self.set_caller(session);
        session.last_command = Some(row.id);
        self.routed_slot = None;
        if self.node_status.group.is_some() && !session.is_primary_link() {
            match self.check_group(row, session) {
                Ok(false) => {}
                Ok(true) => return Dispatched::Postponed,
                Err(error) => {
                    self.stats.command_mut(row.id).rejected += 1;
                    self.reject(error, Some(row), session, output);
                    return Dispatched::Done;
                }
            }
        }
        if row.preconditions.intersects(self.unmet_preconditions(session)) {
            match self.check_preconditions(row, session, args) {
                Ok(Admission::Execute) => {}
                Ok(Admission::Postponed) => return Dispatched::Postponed,
                Ok(Admission::Queued) => {
                    self.record_slot_usage(args, SlotUsage::default());
                    Reply::new(output, session.protocol).queued();
                    return Dispatched::Done;
                }
                Err(error) => {
                    self.stats.command_mut(row.id).rejected += 1;
                    self.reject(error, Some(row), session, output);
                    return Dispatched::Done;
                }
            }
        }
        let before =
            self.config.cluster_slot_stats_enabled.then(|| (self.stats.command(row.id).nanos, output.len()));
        self.call(row, session, output, args, node);
        if let Some((spent, written)) = before {
            // CONFIG RESETSTAT resets the counter while it runs.
            let cpu = Nanos(self.stats.command(row.id).nanos.saturating_sub(spent));
            let bytes_out = output.len().saturating_sub(written) as u64;
            self.record_slot_usage(args, SlotUsage { cpu, bytes_out, ..SlotUsage::default() });
        }
        if session.blocked != Some(BlockedOn::Script) {
            self.data.propagation.finish_request();
        }
        Dispatched::Done
    }

    /// Adds the traffic and CPU time of a request to the slot of its keys.
    fn record_slot_usage(&mut self, args: Args<'_>, usage: SlotUsage) {
        let Some(slot) = self.routed_slot.filter(|_| self.config.cluster_slot_stats_enabled) else { return };
        self.slot_stats.add(slot, SlotUsage { bytes_in: encoded_len(args), ..usage });
    }

    /// Executes a request whose reply is discarded: after CLIENT REPLY OFF or SKIP, or on the link from the
    /// primary. The exception is CLIENT REPLY ON, which is answered because it turns replies on again.
    #[cold]
    fn dispatch_without_reply(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        let mut discarded = std::mem::take(&mut self.unread_replies);
        if session.reply_mode == ReplyMode::SkipNext {
            session.reply_mode = ReplyMode::SkipCurrent;
        }
        let dispatched = self.dispatch_with_reply(session, &mut discarded, args, node);
        discarded.clear();
        self.unread_replies = discarded;
        match (session.reply_mode, dispatched) {
            (ReplyMode::SkipCurrent, Dispatched::Done) => session.reply_mode = ReplyMode::On,
            (ReplyMode::SkipCurrent, Dispatched::Postponed) => session.reply_mode = ReplyMode::SkipNext,
            (ReplyMode::On, _) if !session.is_primary_link() => Reply::new(output, session.protocol).ok(),
            _ => {}
        }
        dispatched
    }

    /// Runs a handler for a request, a command of EXEC or a script. It writes exactly one reply.
    pub(crate) fn call(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) {
        let shown_afterwards = row.command.flags.has(Flag::MonitorAfter);
        if !self.monitors.is_empty() && !shown_afterwards {
            monitor::feed_monitors(self, row, session, output, args);
        }
        self.execute(row, session, output, args, node);
    }

    /// Runs a handler, for the first time or again after blocking. A command that blocks is counted only when
    /// it completes.
    pub(crate) fn execute(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) {
        let running = self.begin_command(row, session, output);
        let result = match self.data.site {
            None => self.run_handler(row, session, output, args, node),
            Some(_) => self.run_at_site(row, session, output, args, node),
        };
        if self.data.has_notifications() {
            self.deliver_notifications();
        }
        if session.blocked == Some(BlockedOn::Script) {
            self.scripts.defer_command_end(running, args);
        } else {
            self.finish_command(running, result, session, output, args);
            if session.is_tracking {
                self.track_read_keys(row, session, args);
            }
        }
    }

    fn begin_command(&mut self, row: &'static Row, session: &Session, output: &Output) -> RunningCommand {
        let read = self.process_info.stopwatch;
        RunningCommand {
            row,
            dirty_before: self.data.dirty,
            output_len_before: output.len(),
            outer_propagation: self.data.propagation.begin_command(session.db),
            started: read.map(|read| (read, self.stopwatch.start(read, self.data.now.mono))),
        }
    }

    /// Completes a command: its error reply, its propagation, its statistics.
    pub(crate) fn finish_command(
        &mut self,
        running: RunningCommand,
        result: CommandResult,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
    ) {
        let RunningCommand { row, dirty_before, output_len_before, outer_propagation, started } = running;
        let mut duration = started.map(|(read, started)| self.stopwatch.stop(read, started));
        if self.slept != Nanos::ZERO && row.full_name == "debug" {
            // The server sleeps when this turn has ended.
            duration = duration.map(|duration| duration + self.slept);
        }
        if !self.monitors.is_empty() && row.command.flags.has(Flag::MonitorAfter) {
            monitor::feed_monitors(self, row, session, output, args);
        }
        if let Err(error) = &result {
            self.reply_command_error(row, error, session, output);
        }
        let has_changed = self.data.dirty != dirty_before;
        if has_changed && self.data.journal.is_recording() && row.command.writes_beyond_keys() {
            self.data.journal.record_beyond_keys();
        }
        self.data.propagation.end_command(outer_propagation, has_changed, args);
        if session.blocked == Some(BlockedOn::Keys) {
            return;
        }
        let counters = self.stats.command_mut(row.id);
        counters.calls += 1;
        counters.nanos += duration.map_or(0, |duration| duration.0);
        self.stats.commands_processed += 1;
        session.commands_processed += 1;
        if let Some(duration) = duration {
            self.latency_monitor.record_command(duration.as_micros(), row, &self.config, self.data.now);
        }
        let reply_bytes = output.len().saturating_sub(output_len_before);
        let finished =
            FinishedCommand { row, args, duration, reply_bytes, in_script: self.data.caller.in_script };
        self.command_log.record_if_notable(&finished, session, &self.config, self.data.now);
        if self.hot_keys.is_some() {
            self.count_hot_keys(&finished);
        }
    }

    fn reply_command_error(
        &mut self,
        row: &Row,
        error: &CommandError,
        session: &Session,
        output: &mut Output,
    ) {
        let text = error.text();
        self.stats.command_mut(row.id).failed += 1;
        self.stats.count_error(&text);
        if session.is_primary_link() {
            self.stats.unexpected_errors += 1;
        }
        Reply::new(output, session.protocol).error_bytes(&text);
    }

    /// Answers a request that was not begun. A transaction that the request belongs to is aborted. A rejected
    /// EXEC ends its transaction, so that the client's next command is not queued.
    pub(crate) fn reject(
        &mut self,
        error: CommandError,
        row: Option<&Row>,
        session: &mut Session,
        output: &mut Output,
    ) {
        let text = match row {
            Some(row) if row.full_name == "exec" => {
                transactions::discard_transaction(self, session);
                transactions::exec_abort_error(error.text())
            }
            _ => error.text(),
        };
        self.stats.count_error(&text);
        if let Some(transaction) = &mut session.transaction {
            transaction.is_aborted = true;
        }
        Reply::new(output, session.protocol).error_bytes(&text);
    }

    /// A web page can make a browser send HTTP requests to this port. Closing the connection at the words of
    /// HTTP prevents the commands in the request's body from being executed.
    #[cold]
    fn close_http_connection(&mut self, session: &mut Session, node: &mut dyn NodeControl) {
        let message = format!(
            "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. \
             This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis \
             instance. Connection from {} aborted.",
            session.peer_address
        );
        node.log(LogLevel::Warning, message);
        session.close_after_reply = true;
    }

    /// The preconditions that the current state of the server and of the session does not meet.
    #[inline]
    fn unmet_preconditions(&self, session: &Session) -> Preconditions {
        let mut bits = 0;
        let mut require = |condition: bool, required: u16| bits |= if condition { required } else { 0 };
        require(session.transaction.is_some(), Preconditions::MULTI);
        if session.is_primary_link() {
            return Preconditions(bits);
        }
        require(!session.authenticated, Preconditions::AUTHENTICATED);
        require(
            session.is_subscribed && session.protocol == Protocol::Resp2,
            Preconditions::NOT_WHILE_SUBSCRIBED,
        );
        require(self.routing.is_some() || !self.migrating_keys.is_empty(), Preconditions::ROUTED);
        require(self.data.loading, Preconditions::NOT_WHILE_LOADING);
        require(
            self.data.write_holds.is_paused(self.data.now.mono)
                || self.scripts.is_suspended()
                || self.acl.has_restrictions(),
            Preconditions::ANY,
        );
        require(self.config.maxmemory_bytes != 0, Preconditions::DENY_OOM);
        require(
            self.node_status.snapshot_failed || self.node_status.aof_write_error.is_some(),
            Preconditions::WRITE | Preconditions::DISK,
        );
        require(
            self.data.role == Role::Replica || self.config.min_replicas_to_write != 0,
            Preconditions::WRITE,
        );
        require(self.data.write_holds.by_node || self.has_paused_slots(), Preconditions::WRITE);
        require(self.node_status.primary_link_down, Preconditions::NOT_WHILE_STALE);
        Preconditions(bits)
    }

    /// Makes the checks one by one, in the order of Redis.
    #[cold]
    fn check_preconditions(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        args: Args<'_>,
    ) -> Result<Admission, CommandError> {
        let flags = row.command.flags;
        if !session.authenticated && !flags.has(Flag::NoAuth) {
            return Err(CommandError::line("NOAUTH Authentication required."));
        }
        self.check_permission(session, row, args)?;
        if self.scripts.is_suspended() && !flags.has(Flag::AllowBusy) {
            return Err(self.busy_error());
        }
        if session.transaction.is_some() && flags.has(Flag::NoMulti) {
            return Err(CommandError::line("ERR Command not allowed inside a transaction"));
        }
        // This comes before any rejection: a node that is handing over its role may be a replica for a moment
        // only.
        if self.node_holds_writes_of(session) && self.may_write(row, session, args) {
            return Ok(Admission::Postponed);
        }
        if !session.is_primary_link() {
            if self.has_paused_slots() && self.must_wait_for_slot(row, session, args) {
                return Ok(Admission::Postponed);
            }
            if row.preconditions.intersects(Preconditions(Preconditions::ROUTED)) {
                if self.writes_to_migrating_keys(row, session, args) {
                    return Ok(Admission::Postponed);
                }
                self.routed_slot = self.route(row, session, args)?;
            }
            self.check_server_state(row, session)?;
        }
        if self.is_held_by_client_pause(row, session, args) {
            return Ok(Admission::Postponed);
        }
        if session.transaction.is_some() && !flags.has(Flag::NeverQueued) {
            transactions::queue(self, session, args)?;
            return Ok(Admission::Queued);
        }
        Ok(Admission::Execute)
    }

    /// Rejects commands that the current state of the server or session does not allow.
    fn check_server_state(&mut self, row: &Row, session: &Session) -> Result<(), CommandError> {
        let flags = row.command.flags;
        if self.denies_oom(row, session)
            && self.is_over_maxmemory()
            && self.evict_for_command() == EvictionOutcome::NothingToEvict
        {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        if row.full_name == "ping" {
            self.check_disk()?;
        }
        if self.command_or_queued_matches(row, session, |flags| flags.has(Flag::Write)) {
            self.check_writes_allowed()?;
            if self.data.role == Role::Replica && self.config.replica_read_only {
                return Err(CommandError::line(READONLY));
            }
        }
        if session.is_subscribed && session.protocol == Protocol::Resp2 && !flags.has(Flag::WhileSubscribed) {
            return Err(CommandError::line(format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in \
                 this context",
                row.full_name
            )));
        }
        let stale = self.node_status.primary_link_down && !self.config.replica_serve_stale_data;
        if stale && self.command_or_queued_matches(row, session, |flags| !flags.has(Flag::Stale)) {
            return Err(CommandError::line(
                "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
            ));
        }
        if self.data.loading
            && self.command_or_queued_matches(row, session, |flags| !flags.has(Flag::Loading))
        {
            return Err(CommandError::line("LOADING Redis is loading the dataset in memory"));
        }
        Ok(())
    }

    /// Rejects all writes while persistence or replication is not as healthy as the configuration demands.
    pub(crate) fn check_writes_allowed(&self) -> CommandResult {
        if self.data.role != Role::Primary {
            return Ok(());
        }
        self.check_disk()?;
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
        let saves = !self.config.save.is_empty();
        if self.node_status.snapshot_failed && saves && self.config.stop_writes_on_bgsave_error {
            return Err(CommandError::line(MISCONF_SNAPSHOT));
        }
        if let Some(reason) = &self.node_status.aof_write_error {
            return Err(CommandError::line(format!("MISCONF Errors writing to the AOF file: {reason}")));
        }
        Ok(())
    }

    /// Whether the command may write, or is an EXEC with a queued command that may.
    fn may_write(&self, row: &Row, session: &Session, args: Args<'_>) -> bool {
        let writes = |row: &Row, args: Args<'_>| {
            row.preconditions.intersects(Preconditions(Preconditions::WRITE))
                && !self.runs_without_writes(row, args)
        };
        writes(row, args) || self.queued_command_matches(row, session, writes)
    }

    fn denies_oom(&self, row: &Row, session: &Session) -> bool {
        let denies = |row: &Row| row.preconditions.intersects(Preconditions(Preconditions::DENY_OOM));
        denies(row) || self.queued_command_matches(row, session, |row, _| denies(row))
    }

    /// Whether `such` is true of the command's flags, or of those of a command that this EXEC would run.
    pub(crate) fn command_or_queued_matches(
        &self,
        row: &Row,
        session: &Session,
        matches: impl Fn(Flags) -> bool,
    ) -> bool {
        matches(row.command.flags)
            || self.queued_command_matches(row, session, |row, _| matches(row.command.flags))
    }

    fn queued_command_matches(
        &self,
        row: &Row,
        session: &Session,
        matches: impl Fn(&Row, Args<'_>) -> bool,
    ) -> bool {
        let Some(transaction) = session.transaction.as_ref().filter(|_| row.full_name == "exec") else {
            return false;
        };
        transaction.queued.iter().any(|request| match self.table.find(request.as_args()) {
            CommandLookup::Row(row) => matches(row, request.as_args()),
            _ => false,
        })
    }

    fn node_holds_writes_of(&self, session: &Session) -> bool {
        self.data.write_holds.by_node && !session.is_replica() && !session.is_primary_link()
    }

    /// CLIENT PAUSE holds back all commands or only writes, but never those of replicas or of the primary.
    fn is_held_by_client_pause(&self, row: &Row, session: &Session, args: Args<'_>) -> bool {
        let (holds, now) = (&self.data.write_holds, self.data.now.mono);
        if !holds.is_paused(now) || session.is_replica() || session.is_primary_link() {
            return false;
        }
        let includes_reads = holds.pause.is_some_and(|pause| pause.includes_reads && now < pause.until);
        // PFCOUNT may store the count, and messages are replicated.
        (includes_reads && row.full_name != "client|unpause")
            || matches!(row.full_name.as_str(), "pfcount" | "publish" | "spublish")
            || self.may_write(row, session, args)
    }

    /// The error for a request that the command table does not accept.
    #[cold]
    pub(crate) fn lookup_error(&mut self, found: CommandLookup<'_>, args: Args<'_>) -> CommandError {
        match found {
            CommandLookup::Row(row) => {
                self.stats.command_mut(row.id).rejected += 1;
                CommandError::Arity { command: row.name_in_errors() }
            }
            CommandLookup::UnknownSubcommand(container) => {
                let name = truncated(args.at(1), UNKNOWN_BYTES_MAX);
                let container = container.full_name.to_uppercase();
                let tail = format!("'. Try {container} HELP.");
                CommandError::Bytes([b"ERR unknown subcommand '", name, tail.as_bytes()].concat())
            }
            CommandLookup::UnknownCommand => CommandError::Bytes(unknown_command(args)),
        }
    }
}

/// How many bytes of an unknown command, and of all its arguments together, the error repeats.
const UNKNOWN_BYTES_MAX: usize = 128;

pub(crate) const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

const MISCONF_SNAPSHOT: &str = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. \
Commands that may modify the data set are disabled, because this instance is configured to report errors during \
writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about \
the RDB error.";

fn is_http(args: Args<'_>) -> bool {
    let is = |word: &[u8]| args.get(0).is_some_and(|name| name.eq_ignore_ascii_case(word));
    is(b"post") || is(b"host:")
}

pub(crate) fn unknown_command(args: Args<'_>) -> Vec<u8> {
    let name = args.get(0).unwrap_or_default();
    let tail: &[u8] = if args.len() > 1 { b"', with args beginning with: " } else { b"'" };
    let mut line = [b"ERR unknown command '", truncated(name, UNKNOWN_BYTES_MAX), tail].concat();
    let mut bytes_left = UNKNOWN_BYTES_MAX;
    for arg in args.iter().skip(1) {
        if bytes_left == 0 {
            break;
        }
        let arg = truncated(arg, bytes_left);
        line.extend_from_slice(&[b"'", arg, b"' "].concat());
        bytes_left = bytes_left.saturating_sub(arg.len() + 3);
    }
    line
}

fn truncated(bytes: &[u8], max: usize) -> &[u8] {
    &bytes[..bytes.len().min(max)]
}
