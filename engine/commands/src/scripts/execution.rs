//! Executes scripts: handles their requests, and suspends them between time slices.
//!
//! A script that has used up its time slice is suspended: the turn ends, its client is blocked with
//! [`BlockedOn::Script`], and the node resumes the script after it has served its links and timers. Until the
//! script ends, no other request is executed. After `busy-reply-threshold`, other clients get `-BUSY`, and
//! may kill the script if it has not written anything.
//!
//! The time stands still for a script, except that `os.clock` advances with each slice, and TIME returns the current
//! time after `busy-reply-threshold`. All changes of a script are propagated together. While it is suspended, they are
//! set aside, so that another request cannot end the group.

use std::rc::Rc;

use squall_clock::Nanos;
use squall_dataset::error::{OUT_OF_MEMORY, READONLY};
use squall_lua::errors::Failure;
use squall_resp::{Args, Output, Protocol, Reply};
use squall_store::work::{self, Work};

use crate::admission::{Admission, check_site};
use crate::eviction::{EVICTIONS_PER_COMMAND, EvictionOutcome};
use crate::request::Request;
use crate::state::field_sets::FieldSets;
use crate::state::scripts::api::SPARE_BYTES_MAX;
use crate::state::scripts::channel::{
    ABANDONED, EngineResponse, ScriptCall, ScriptRequest, StoredFunction, VmKind,
};
use crate::state::scripts::coroutine::Step;
use crate::state::scripts::flags::{self, ScriptFlags};
use crate::state::scripts::{ActiveScript, SLICE};
use crate::state::transaction_budget::Ceiling;
use crate::table::{Call, CommandLookup, Flag, Operands, Placement, Row};
use crate::{
    BlockedOn, Client, CommandError, CommandResult, Context, Engine, Hold, NodeControl, Role, Session,
    transactions,
};

/// Copying so many bytes of a reply counts as a step.
const BYTES_PER_STEP: usize = 32;
/// A short command with the conversions of its arguments and its reply.
const STEPS_PER_CALL: usize = 70;
/// Writing an element of a reply, and making a Lua value of it.
const STEPS_PER_ELEMENT: usize = 15;

/// A script that is about to run.
pub(crate) struct ScriptSpec {
    pub vm_kind: VmKind,
    pub name: Rc<str>,
    pub flags: flags::ScriptFlags,
}

impl ScriptSpec {
    /// Runs the script for a command, of whose arguments so many are keys.
    pub fn run(self, context: &mut Context<'_>, function: StoredFunction, keys: usize) -> CommandResult {
        let Context { engine, session, reply, args, node } = context;
        let mut command = engine.scripts.spare_command.take().unwrap_or_default();
        Rc::make_mut(&mut command).copy_from(*args);
        let vm = engine.scripts.vm(self.vm_kind);
        let coroutine = vm.start(function, Some((Rc::clone(&command), keys)), session.protocol);
        engine.data.propagation.suppress();
        let is_full = match session.deny_blocking {
            // A transaction is admitted as a whole. If its earlier writes could stop a script, it would be applied in part.
            true => engine.is_out_of_memory,
            false => {
                engine.is_over_maxmemory()
                    && engine.evict(EVICTIONS_PER_COMMAND) == EvictionOutcome::NothingToEvict
            }
        };
        let ceiling = match self.flags.has(flags::ALLOW_OOM) {
            true => Ceiling::NONE,
            false => engine.ceiling(command.bytes_len()),
        };
        coroutine.set_budget(engine.data.new_budget());
        engine.scripts.active = Some(ActiveScript {
            ceiling,
            client: session.id,
            vm_kind: self.vm_kind,
            name: self.name,
            command,
            started: engine.data.now,
            flags: self.flags,
            out_of_memory: is_full,
            wrote: false,
            kill: None,
            db: session.db,
            field_sets: FieldSets::default(),
            slot: engine.routed_slot,
            asking: engine.data.caller.asking,
            last_slice: engine.data.now,
            frames: Vec::new(),
            transaction: None,
            suspended: false,
        });
        engine.scripts.coroutine = Some(coroutine);
        engine.run_slice(session, reply, *node, None)
    }
}

impl Engine {
    /// Runs the next time slice of the suspended script. `client` is the script's client, taken out of the
    /// table. When the script ends, the transaction around it continues. The client is unblocked if it has no
    /// reason to wait left.
    pub fn resume_script(&mut self, client: &mut Client, node: &mut dyn NodeControl) {
        let mut discarded = std::mem::take(&mut self.unread_replies);
        let Client { session, output, .. } = client;
        let output = if session.suppresses_replies() { &mut discarded } else { output };
        self.set_caller(session);
        self.data.propagation.resume_request();
        self.continue_script(session, output, node);
        discarded.clear();
        self.unread_replies = discarded;
    }

    fn continue_script(&mut self, session: &mut Session, output: &mut Output, node: &mut dyn NodeControl) {
        session.blocked = None;
        let script = self.scripts.active.as_mut().expect("a suspended script");
        script.suspended = false;
        let answer = script.kill.map_or(EngineResponse::GoOn, EngineResponse::Kill);
        let mut frames = std::mem::take(&mut script.frames).into_iter();
        let rest = script.transaction.take();
        let start = output.len();
        let mut reply = Reply::new(output, session.protocol);
        let result = self.run_slice(session, &mut reply, node, Some(answer));
        if session.blocked == Some(BlockedOn::Script) {
            let script = self.scripts.active.as_mut().expect("a suspended script");
            script.frames = frames.collect();
            script.transaction = rest;
            return;
        }
        let (running_command, args) = frames.next().expect("a script is called by a command");
        self.finish_command(running_command, &result, session, output, args.as_args());
        if let Some((exec, exec_args)) = frames.next() {
            if let Some(call) = Call::find(self.table, args.as_args()) {
                self.charge_queued_reply(&call, session, output, start);
            }
            let args = exec_args;
            let rest = rest.expect("a transaction contains the script");
            transactions::run_queued(self, session, output, node, rest);
            if session.blocked == Some(BlockedOn::Script) {
                self.scripts.defer_command_end(exec, args.as_args());
                return;
            }
            self.finish_command(exec, &Ok(()), session, output, args.as_args());
        }
        self.data.propagation.finish_request();
    }

    /// Handles the script's requests until it ends or its time slice is over.
    fn run_slice(
        &mut self,
        session: &mut Session,
        reply: &mut Reply<'_>,
        node: &mut dyn NodeControl,
        mut answer: Option<EngineResponse>,
    ) -> CommandResult {
        let mut coroutine = self.scripts.coroutine.take().expect("a script is active");
        let mut script = self.scripts.active.take().expect("a script is active");
        let turn = std::mem::replace(&mut self.data.now, script.started);
        script.last_slice = turn;
        let mut uptime = turn.mono.since(self.started.mono);
        coroutine.set_clock(uptime);
        // The VM counts instructions across scripts, so a script's first slice can end after very few. Suspending it
        // then would hold up all clients for nothing. A simulation does it all the same, which tests suspension often.
        let mut has_spare_slice = answer.is_none() && self.process_info.takes_time_to_compute();
        let ended = loop {
            match coroutine
                .resume(answer.take(), |call| self.call_for_script(&mut script, session, node, call))
            {
                Step::Ended(ended) => break Some(ended),
                Step::Asks(ScriptRequest::Pause) if std::mem::take(&mut has_spare_slice) => {
                    answer = Some(EngineResponse::GoOn);
                }
                Step::Asks(ScriptRequest::Pause) => {
                    let may_suspend = !session.is_primary_link() && !self.data.loading;
                    if may_suspend {
                        break None;
                    }
                    uptime = uptime + SLICE;
                    coroutine.set_clock(uptime);
                    answer = Some(EngineResponse::GoOn);
                }
                Step::Asks(ScriptRequest::Log(level, text)) => {
                    node.log(level, String::from_utf8_lossy(&text).into_owned());
                    answer = Some(EngineResponse::GoOn);
                }
                Step::Asks(ScriptRequest::Permission(request)) => {
                    answer =
                        Some(EngineResponse::Permission(self.acl.may_execute(session, request.as_args())));
                }
            }
        };
        self.data.now = turn;
        match ended {
            Some(ended) => {
                let vm = self.scripts.vm(script.vm_kind);
                vm.retire(coroutine);
                let mut output = vm.channel.reply.borrow_mut();
                let result = reply_or_error(ended.map(|()| output.contiguous()), &script.name, reply);
                output.clear();
                drop(output);
                if script.command.bytes_len() <= SPARE_BYTES_MAX {
                    self.scripts.spare_command = Some(script.command);
                }
                result
            }
            None => {
                script.suspended = true;
                session.blocked = Some(BlockedOn::Script);
                self.data.propagation.pause_request();
                self.scripts.active = Some(script);
                self.scripts.coroutine = Some(coroutine);
                Ok(())
            }
        }
    }

    /// Executes a command for a script, and gives the call its reply.
    fn call_for_script(
        &mut self,
        script: &mut ActiveScript,
        session: &mut Session,
        node: &mut dyn NodeControl,
        call: &mut ScriptCall,
    ) {
        let ScriptCall { request, reply: output, .. } = call;
        if !self.command_renames.is_empty()
            && let Some(renamed) = self.command_renames.renamed_request(request.as_args())
        {
            // A disabled command leaves no arguments, and is unknown.
            *request = renamed.unwrap_or_default();
        }
        let args = request.as_args();
        let allowed = self.check_script_call(script, session, args);
        match allowed.and_then(|row| self.check_script_keys(script, session, row, args).map(|()| row)) {
            Err(error) => {
                let text = error.text();
                self.stats.count_error(&text);
                Reply::new(output, Protocol::Resp2).error_bytes(&text);
            }
            Ok(row) => {
                script.wrote |= row.command.flags.has(Flag::Write);
                let callers = (session.db, session.protocol, session.deny_blocking);
                (session.db, session.protocol, session.deny_blocking) = (script.db, call.protocol, true);
                let recording = self.data.propagation.pause_recording(!call.recorded);
                self.data.caller.in_script = true;
                // Without this, a script that waits in a loop with TIME would never end.
                let busy_threshold = Nanos::from_millis(self.config.busy_reply_threshold_ms);
                if row.command.flags.has(Flag::ReadsClock)
                    && script.last_slice.mono.since(script.started.mono) >= busy_threshold
                {
                    self.data.now = script.last_slice;
                }
                std::mem::swap(&mut session.field_sets, &mut script.field_sets);
                // A script may run for long, so each of its commands has a budget of its own.
                let outer_budget = std::mem::replace(&mut self.budget, self.data.new_budget());
                let steps_before = self.budget.steps_left();
                self.call(row, session, output, args, node);
                let steps_left = std::mem::replace(&mut self.budget, outer_budget).steps_left();
                let conversion_steps = steps_of_conversion(output.contiguous());
                work::count(Work::Step, conversion_steps);
                call.steps += steps_before.saturating_sub(steps_left) + conversion_steps;
                std::mem::swap(&mut session.field_sets, &mut script.field_sets);
                self.data.now = script.started;
                self.data.caller.in_script = false;
                self.data.propagation.resume_recording(recording);
                script.db = session.db;
                (session.db, session.protocol, session.deny_blocking) = callers;
            }
        }
    }

    /// Checks whether a script may call a command. The order of the checks is that of Redis.
    fn check_script_call(
        &mut self,
        script: &ActiveScript,
        session: &Session,
        args: Args<'_>,
    ) -> Result<&'static Row, CommandError> {
        let row = match self.table.find(args) {
            CommandLookup::Row(row) => row,
            CommandLookup::UnknownCommand | CommandLookup::UnknownSubcommand(_) => {
                return Err(CommandError::line("ERR Unknown Redis command called from script"));
            }
        };
        if !row.command.accepts(args.len()) || row.is_container() && args.len() < 2 {
            return Err(CommandError::line("ERR Wrong number of args calling Redis command from script"));
        }
        let command_flags = row.command.flags;
        if command_flags.has(Flag::NoScript) && !self.scripts.may_call_any {
            return Err(CommandError::line("ERR This Redis command is not allowed from script"));
        }
        if session.is_primary_link() {
            return Ok(row);
        }
        if self.node_status.staleness(&self.config).is_some() && !command_flags.has(Flag::Stale) {
            return Err(CommandError::line("ERR Can not execute the command on a stale replica"));
        }
        let call = Call::new(row, args);
        if let Some(confinement) = &mut self.confinement
            && !confinement.prepare(&self.data, &call)
        {
            self.scripts.eval_vm().channel.require_command_thread();
            return Err(CommandError::line(ABANDONED));
        }
        check_site(self, std::slice::from_ref(&call), session.db)?;
        let in_script = std::mem::replace(&mut self.data.caller.in_script, true);
        let allowed = self.check_permission(session, &call);
        self.data.caller.in_script = in_script;
        allowed?;
        if !script.wrote {
            self.check_unlogged(&call)?;
        }
        let writes = command_flags.has(Flag::Write)
            || command_flags.has(Flag::MayReplicate)
            || matches!(row.command.operands, Operands::Message);
        if writes && script.flags.has(flags::NO_WRITES) {
            return Err(CommandError::line("ERR Write commands are not allowed from read-only scripts."));
        }
        if command_flags.has(Flag::Write) {
            if self.data.role == Role::Replica && self.config.replica_read_only {
                return Err(CommandError::line("READONLY You can't write against a read only replica."));
            }
            // A script that has written must be able to finish its changes, so these checks apply only before
            // its first write.
            if !script.wrote {
                self.check_writes_allowed()?;
            }
        }
        if script.out_of_memory
            && !script.wrote
            && command_flags.has(Flag::DenyOom)
            && !script.flags.has(flags::ALLOW_OOM)
        {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        self.check_ceiling(script.ceiling, row, args.span_bytes())?;
        Ok(row)
    }

    /// In a cluster, checks that this node serves the keys. A script with a shebang line, or one that has come through
    /// `proxy-port`, may only access keys of one slot, unless it has the flag `allow-cross-slot-keys`.
    fn check_script_keys(
        &mut self,
        script: &mut ActiveScript,
        session: &Session,
        row: &'static Row,
        args: Args<'_>,
    ) -> CommandResult {
        if self.routing.is_none() || session.is_primary_link() {
            return Ok(());
        }
        // The script has waited for its own slot, and cannot wait now for another.
        if self.meets_held_keys(&Call::new(row, args), script.db) {
            return Err(CommandError::line(
                "TRYAGAIN A request across shards holds a key that the script has not declared",
            ));
        }
        if matches!(row.placement, Placement::Scan | Placement::Database(_)) && self.hides_nodes_from(session)
        {
            return self.check_has_all_keys(row, script.db);
        }
        // It does not help that the slots share a shard. The script would work until the cluster grows, and then fail halfway.
        if self.hides_nodes_from(session)
            && self.config.shard.is_none()
            && !script.flags.has(flags::ALLOW_CROSS_SLOT_KEYS)
        {
            let call = Call::new(row, args);
            let mut slots = call.key_names().map(|key| self.data.slot_of_key(script.db, key));
            if slots.any(|slot| *script.slot.get_or_insert(slot) != slot) {
                return Err(CommandError::line(
                    "CROSSSLOT The script has reached for keys that do not hash to the same slot. Give them one hash tag, as in \
                     {user1}.a and {user1}.b, or use a database of cluster-whole-databases",
                ));
            }
        }
        let routed = self.route(&Request::single(row, args), session, script.db, script.asking);
        // In a slot that moves key by key, admission has found the declared keys here. One that is missing now was deleted
        // by this script or its transaction.
        let are_declared = || {
            let declared = Call::find(self.table, script.command.as_args());
            let is_declared = |key: &[u8]| declared.iter().flat_map(Call::key_names).any(|it| it == key);
            script.db == session.db && Call::new(row, args).key_names().all(is_declared)
        };
        let slot = match routed {
            Ok(slot) => slot,
            Err(stop) if stop.is_for_missing_keys() && are_declared() => script.slot,
            Err(Admission::Refuse(error)) => {
                return Err(CommandError::line(non_local_key_error(&error.text())));
            }
            Err(_) => return Err(CommandError::line(non_local_key_error(b""))),
        };
        if slot.is_some_and(|slot| self.is_held(Hold::Slot(slot))) {
            return Err(CommandError::line(non_local_key_error(b"")));
        }
        let is_bound =
            !script.flags.has(flags::NO_SHEBANG) && !script.flags.has(flags::ALLOW_CROSS_SLOT_KEYS);
        if let Some(slot) = slot.filter(|_| is_bound)
            && *script.slot.get_or_insert(slot) != slot
        {
            return Err(CommandError::line(
                "ERR Script attempted to access keys that do not hash to the same slot",
            ));
        }
        Ok(())
    }

    /// Checks that a command such as KEYS or FLUSHDB finds all its keys at this node. A script cannot reach other
    /// shards, and a client of the proxy would take the keys of one shard for all.
    fn check_has_all_keys(&self, row: &Row, db: usize) -> CommandResult {
        let slot = self.data.slot_of_database(db).filter(|_| !row.command.flags.has(Flag::AllDatabases));
        match slot.zip(self.routing.as_deref()) {
            Some((slot, routing)) if routing.has_all_of(slot, &self.config) => Ok(()),
            Some(_) => Err(CommandError::line(non_local_key_error(b""))),
            None => Err(CommandError::line(format!(
                "CROSSSLOT In a script, '{}' would reach only one shard. Send it outside the script, or use a \
                 database of cluster-whole-databases",
                row.full_name
            ))),
        }
    }
}

/// Replaces redirections, which a script cannot follow.
fn non_local_key_error(error: &[u8]) -> &'static str {
    match error {
        b"CLUSTERDOWN The cluster is down" => {
            "ERR Script attempted to execute a command while the cluster is down"
        }
        b"CLUSTERDOWN The cluster is down and only accepts read commands" => {
            "ERR Script attempted to execute a write command while the cluster is down and readonly"
        }
        _ => "ERR Script attempted to access a non local key in a cluster node",
    }
}

/// Writes the reply of a script. Returns an error for the caller to write and count.
fn reply_or_error(ended: Result<&[u8], Failure>, name: &str, reply: &mut Reply<'_>) -> CommandResult {
    match ended {
        Ok(bytes) => match bytes.strip_prefix(b"-") {
            Some(line) => Err(CommandError::Bytes(line.strip_suffix(b"\r\n").unwrap_or(line).to_vec())),
            None => {
                reply.raw(bytes);
                Ok(())
            }
        },
        Err(failure) => Err(CommandError::Bytes(failure.error_line(name))),
    }
}

impl ScriptFlags {
    /// Checks whether a script with these flags may run now. `read_only` is true for EVAL_RO and FCALL_RO.
    /// Returns the flags that apply while it runs.
    pub fn check(
        self,
        engine: &Engine,
        session: &Session,
        read_only: bool,
    ) -> Result<ScriptFlags, CommandError> {
        let flags = if read_only { self.with(flags::NO_WRITES) } else { self };
        if self.has(flags::NO_SHEBANG) {
            return Ok(flags);
        }
        if self.has(flags::NO_CLUSTER) && engine.config.cluster_enabled {
            return Err(CommandError::line("ERR Can not run script on cluster, 'no-cluster' flag is set."));
        }
        if let Some(error) = engine.node_status.staleness(&engine.config)
            && !self.has(flags::ALLOW_STALE)
        {
            return Err(CommandError::line(error));
        }
        if !self.has(flags::NO_WRITES) {
            self.check_may_write(engine, session, read_only)?;
        }
        Ok(flags)
    }

    fn check_may_write(self, engine: &Engine, session: &Session, read_only: bool) -> CommandResult {
        if engine.data.role == Role::Replica && engine.config.replica_read_only {
            return Err(CommandError::line(READONLY));
        }
        if read_only {
            return Err(CommandError::line(
                "ERR Can not execute a script with write flag using *_ro command.",
            ));
        }
        engine.check_writes_allowed()?;
        // In a transaction, it counts whether the server was full at EXEC.
        let is_full = if session.deny_blocking { engine.is_out_of_memory } else { engine.is_out_of_memory() };
        if !self.has(flags::ALLOW_OOM) && is_full {
            return Err(CommandError::line(
                "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'",
            ));
        }
        Ok(())
    }
}

/// The work of a script's call besides the command itself. Lua counts only a few instructions for a call. Without
/// this, a loop of calls with long replies would run for seconds before its time slice ends and it can be killed.
fn steps_of_conversion(reply: &[u8]) -> usize {
    let elements = match reply {
        [b'*' | b'%' | b'~', rest @ ..] => {
            let digits = rest.iter().take_while(|byte| byte.is_ascii_digit());
            digits.fold(0, |count, digit| count * 10 + usize::from(digit - b'0'))
        }
        _ => 0,
    };
    STEPS_PER_CALL + elements * STEPS_PER_ELEMENT + reply.len() / BYTES_PER_STEP
}
