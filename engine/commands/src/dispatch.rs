//! Executes one request, from its arguments to its reply: look-up, admission, the handler, propagation and statistics.

use std::borrow::Cow;

use squall_clock::Nanos;
use squall_dataset::Blocking;
use squall_dataset::budgets::{limit_reply, may_repeat};
use squall_resp::{Args, Output, Reply};
use squall_store::work::{self, Work};

use crate::admission::Admission;
use crate::engine::Engine;
use crate::node_control::{LogLevel, NodeControl};
use crate::request::Request;
use crate::session::ReadQuestion;
use crate::state::command_log::FinishedCommand;
use crate::state::frontend::is_about_routing;
use crate::state::scripts::RunningCommand;
use crate::stats::{SlotUsage, Stats, encoded_len};
use crate::table::help::help;
use crate::table::{Call, Category, CommandLookup, Flag, Row};
use crate::{
    BlockedOn, CommandError, CommandResult, Context, DataContext, Handler, Hold, ReplyMode, Session,
    database_selected_by, monitor,
};

/// What became of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use = "a postponed request has to be sent again"]
pub enum Dispatched {
    /// Answered, rejected, queued, or blocked (see `session.blocked`).
    Done,
    /// The request had no effect, and has to be dispatched again when this hold is over.
    Postponed(Hold),
    /// The request had no effect, because its keys are not here. Only for sessions that a proxy routes, in place of
    /// a redirection. `ask` is the number of the node to which the keys have moved ahead of their slot.
    Misrouted { ask: Option<u16> },
}

impl Engine {
    /// Executes one request of `session` and writes its reply to `output`.
    #[inline(always)]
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
    #[inline(always)]
    pub fn dispatch_by_original_name(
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
        if session.is_tracking && dispatched == Dispatched::Done {
            session.reset_caching_choice(self.table, &mut self.data);
        }
        self.serve_ready_keys(node);
        // Other clients get one message for all changes of a batch, when it is flushed.
        if session.is_tracking && self.data.tracking.has_broadcasts() {
            self.broadcast_invalidations();
        }
        self.clients.deliver_pending(session, output);
        dispatched
    }

    /// Tells other clients what has changed for them: keys that they are blocked for, and keys that they have cached. To be
    /// called after each batch of commands, and after changes that no command has made.
    #[inline]
    pub fn notify_clients(&mut self, node: &mut dyn NodeControl) {
        self.serve_ready_keys(node);
        if self.data.tracking.has_broadcasts() {
            self.broadcast_invalidations();
        }
    }

    #[inline]
    fn serve_ready_keys(&mut self, node: &mut dyn NodeControl) {
        // What a suspended script has done so far is not for others yet. What a load pushes may have been popped long ago.
        if self.data.blocked_clients.has_ready_keys() && !self.scripts.is_suspended() && !self.data.loading {
            self.waker = self.data.caller;
            self.serve_blocked_clients(node);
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
                close_http_connection(session, node);
                return Dispatched::Done;
            }
            not_found => {
                let row = if let CommandLookup::Row(row) = not_found { Some(row) } else { None };
                let error = lookup_error(&mut self.stats, not_found, args);
                self.reject(error, row, session, output);
                return Dispatched::Done;
            }
        };
        self.set_caller(session);
        session.last_command = Some(row.id);
        self.routed_slot = None;
        if self.needs_admission(row, session)
            && let Some(dispatched) = self.dispatch_unless_admitted(row, session, output, args)
        {
            return dispatched;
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

    /// Does what admission decides. `None` if the command is to run now.
    #[inline(never)]
    fn dispatch_unless_admitted(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
    ) -> Option<Dispatched> {
        let admission = self.admit(&Request::new(self.table, Call::new(row, args), session), session);
        // ASKING applies to the next request with keys, also if that has to wait first.
        if row.is_routed() && !matches!(admission, Err(Admission::Wait(_))) {
            session.asking = false;
        }
        let error = match admission {
            Ok(()) if session.transaction.is_none() || row.command.flags.has(Flag::NeverQueued) => {
                return None;
            }
            Err(Admission::Wait(Hold::Question)) if session.question_after_request().is_none() => {
                let number = self.node_status.replica_reads.next_question;
                session.read_question = Some(ReadQuestion { number, input_end: session.input_end });
                return Some(Dispatched::Postponed(Hold::Question));
            }
            // The proxy sends the request over a link to this server, where it waits like any forwarded one.
            Err(Admission::Wait(Hold::Keys { .. })) if session.frontend.uses_proxy() => {
                return Some(Dispatched::Misrouted { ask: None });
            }
            Err(Admission::Wait(hold)) => return Some(Dispatched::Postponed(hold)),
            Ok(()) => match session.queue(&self.config, &mut self.stats, args) {
                Ok(()) => {
                    if let Some(transaction) = &mut session.transaction {
                        transaction.selected =
                            database_selected_by(&self.data, args).or(transaction.selected);
                    }
                    self.record_slot_usage(args, SlotUsage::default());
                    Reply::new(output, session.protocol).queued();
                    return Some(Dispatched::Done);
                }
                Err(error) => error,
            },
            Err(Admission::Redirect(redirect)) if session.frontend.is_rerouted() => {
                return Some(Dispatched::Misrouted { ask: redirect.ask_target() });
            }
            Err(Admission::Refuse(error))
                if session.frontend.is_rerouted() && is_about_routing(&error.text()) =>
            {
                return Some(Dispatched::Misrouted { ask: None });
            }
            Err(Admission::Redirect(redirect)) => {
                redirect.error(self.routing.as_deref(), session, &self.config)
            }
            Err(Admission::Refuse(error)) => error,
        };
        if crate::admission::fails_probation(row, session) {
            self.stats.connections_rejected += 1;
            session.close_after_reply = true;
        }
        self.stats.command_mut(row.id).rejected += 1;
        self.reject(error, Some(row), session, output);
        Some(Dispatched::Done)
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
            (ReplyMode::SkipCurrent, _) => session.reply_mode = ReplyMode::SkipNext,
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
        work::count(Work::Command, 1);
        work::count(Work::Argument, args.len());
        if self.data.observer.unwritten.has_any() {
            self.note_shown_keys(&Call::new(row, args), session);
        }
        let read = self.process_info.stopwatch;
        let running = RunningCommand {
            row,
            dirty_before: self.data.dirty,
            output_len_before: output.len(),
            outer_propagation: self.data.propagation.begin_command(session.db),
            started: read.map(|read| (read, self.stopwatch.start(read, self.data.now.mono))),
        };
        if session.deny_blocking {
            self.budget.carry_over();
        } else {
            self.budget = self.data.new_budget();
        }
        let result = match self.site {
            None => self.run_handler(row, session, output, args, node),
            Some(_) => self.run_at_site(row, session, output, args, node),
        };
        if let Err(CommandError::OverBudget(_)) = result {
            output.truncate(running.output_len_before);
        }
        if self.data.has_notifications() {
            self.deliver_notifications();
        }
        if session.blocked == Some(BlockedOn::Script) {
            self.scripts.defer_command_end(running, args);
        } else {
            self.finish_command(running, &result, session, output, args);
            if session.is_tracking {
                self.track_read_keys(row, session, args);
            }
        }
    }

    /// Completes a command: its error reply, its propagation, its statistics. The result is borrowed, because a copy
    /// would have to wait until the handler's narrower stores to it are complete.
    #[inline(always)]
    pub(crate) fn finish_command(
        &mut self,
        running: RunningCommand,
        result: &CommandResult,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
    ) {
        let RunningCommand { row, dirty_before, output_len_before, outer_propagation, started } = running;
        let mut duration = started.map(|(read, started)| self.stopwatch.stop(read, started));
        if self.slept != Nanos::ZERO && row.command.flags.has(Flag::Sleeps) {
            // The server sleeps when this turn has ended.
            duration = duration.map(|duration| duration + self.slept);
        }
        if !self.monitors.is_empty() && row.command.flags.has(Flag::MonitorAfter) {
            monitor::feed_monitors(self, row, session, output, args);
        }
        if let Err(error) = result {
            reply_command_error(&mut self.stats, row, error, session, output);
        }
        let has_changed = self.data.dirty != dirty_before;
        if has_changed && self.data.observer.journal.is_recording() && row.command.writes_beyond_keys() {
            self.data.observer.journal.record_beyond_keys();
        }
        if has_changed && self.data.facts.is_observed() {
            self.data.report_write(row.command, session.db, args);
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
        if let Some(hot_keys) = &mut self.hot_keys {
            hot_keys.count(&finished, &self.data, session.db);
        }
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
            Some(row) if row.command.flags.has(Flag::RunsTransaction) => {
                session.discard_transaction(&mut self.data);
                exec_abort_error(error.text())
            }
            _ => error.text(),
        };
        self.stats.count_error(&text);
        if let Some(transaction) = &mut session.transaction {
            transaction.is_aborted = true;
        }
        session.reply_error(output, &text);
    }

    #[inline(always)]
    pub(crate) fn run_handler(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> CommandResult {
        let protocol = session.protocol;
        let reply = Reply::new(output, protocol);
        match row.command.handler {
            Handler::Data(run) => {
                let may_block = !session.deny_blocking && !session.is_primary_link();
                let blocking = if may_block { Blocking::Allowed } else { Blocking::Denied };
                let (db, command) = (session.db, row.id);
                let (data, budget) = (&mut self.data, &self.budget);
                let mut context = DataContext { data, db, args, reply, command, blocking, budget };
                let result = match may_repeat(args) && !row.command.flags.has(Flag::Write) {
                    true => context.read_within_budget(run),
                    false => run(&mut context),
                };
                match context.blocking {
                    Blocking::Denied | Blocking::Allowed => {}
                    Blocking::Waits => session.blocked = Some(BlockedOn::Keys),
                    Blocking::Reads(write) => self.slow_reads.start(session, output, write),
                }
                result
            }
            Handler::Server(id) if may_repeat(args) && has_limited_reply(row) => {
                let bytes =
                    self.budget.bytes_left().saturating_add(self.data.reply_allowance(session.db, args));
                let run = self.handlers[id];
                let mut context = Context { engine: self, session, reply, args, node };
                limit_reply(&mut context, |context| context.reply.output(), bytes, run)?
            }
            Handler::Server(id) => {
                self.handlers[id](&mut Context { engine: self, session, reply, args, node })
            }
            Handler::Help => help(self.table, args.at(0), &mut { reply }),
        }
    }

    /// [`Engine::dispatch`] on a server with renamed commands. The stream of a primary may use both kinds of
    /// names.
    #[cold]
    pub(crate) fn dispatch_renamed(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        match self.command_renames.renamed_request(args) {
            Some(_) if session.speaks_for_shard() => {
                self.dispatch_by_original_name(session, output, args, node)
            }
            Some(Some(request)) => self.dispatch_by_original_name(session, output, request.as_args(), node),
            Some(None) if !session.is_primary_link() => {
                let error = lookup_error(&mut self.stats, CommandLookup::UnknownCommand, args);
                self.reject(error, None, session, output);
                Dispatched::Done
            }
            _ => self.dispatch_by_original_name(session, output, args, node),
        }
    }

    /// The rest of the turn happens after the sleep: keys have expired in the meantime.
    #[cold]
    pub(crate) fn end_sleep(&mut self) {
        let slept = std::mem::take(&mut self.slept);
        self.data.now.mono = self.data.now.mono + slept;
        self.data.now.unix_us = self.data.now.unix_us.saturating_add(slept.as_micros());
    }
}

/// How many bytes of an unknown command, and of all its arguments together, the error repeats.
const UNKNOWN_BYTES_MAX: usize = 128;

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

/// A write pays before it changes anything, since its reply must not get lost. So does a script.
fn has_limited_reply(row: &Row) -> bool {
    !row.command.flags.has(Flag::Write) && !row.command.all_categories().has(Category::Scripting)
}

/// A web page can make a browser send HTTP requests to this port. Closing the connection at the words of
/// HTTP prevents the commands in the request's body from being executed.
#[cold]
fn close_http_connection(session: &mut Session, node: &mut dyn NodeControl) {
    let message = format!(
        "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. \
             This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis \
             instance. Connection from {} aborted.",
        session.peer_address
    );
    node.log(LogLevel::Warning, message);
    session.close_after_reply = true;
}

/// The error for a request that the command table does not accept.
#[cold]
fn lookup_error(stats: &mut Stats, found: CommandLookup<'_>, args: Args<'_>) -> CommandError {
    match found {
        CommandLookup::Row(row) => {
            stats.command_mut(row.id).rejected += 1;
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

/// The error if EXEC is rejected before it begins. Redirections are returned unchanged, so that cluster
/// clients can follow them.
fn exec_abort_error(reason: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if is_about_routing(&reason) || reason.starts_with(b"CROSSSLOT ") {
        return reason;
    }
    let reason = reason.strip_prefix(b"ERR ").unwrap_or(&reason);
    Cow::Owned([b"EXECABORT Transaction discarded because of: ", reason].concat())
}

#[cold]
fn reply_command_error(
    stats: &mut Stats,
    row: &Row,
    error: &CommandError,
    session: &Session,
    output: &mut Output,
) {
    let text = error.text();
    stats.command_mut(row.id).failed += 1;
    stats.count_error(&text);
    if session.is_primary_link() {
        stats.unexpected_errors += 1;
    }
    session.reply_error(output, &text);
}
