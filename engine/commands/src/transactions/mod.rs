//! The transactions family: MULTI queues commands, EXEC executes them without interruption, and WATCH makes
//! EXEC fail if a key has changed.

use squall_dataset::budgets::transaction_bytes_max;
use squall_dataset::watches::WatchedKey;
use squall_resp::{Output, OwnedArgs, Reply};
use squall_store::budget::OverBudget;

use crate::session::Transaction;
use crate::state::transaction_budget::TransactionBudget;
use crate::table::{Argument, Call, Category, CommandLookup, Flag, Group, KeyFlag, KeySpec};
use crate::{BlockedOn, Command, CommandError, CommandResult, Context, Engine, NodeControl, Session};

pub const COMMANDS: &[Command] = &[
    Command::new("multi", 1, multi)
        .group(Group::Transactions)
        .flags(&[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast, Flag::AllowBusy, Flag::NeverQueued])
        .acl(&[Category::Transaction])
        .since("1.2.0")
        .summary("Starts a transaction."),
    Command::new("exec", 1, exec)
        .group(Group::Transactions)
        .flags(&[
            Flag::NoScript,
            Flag::Loading,
            Flag::Stale,
            Flag::SkipSlowlog,
            Flag::NeverQueued,
            Flag::MonitorAfter,
        ])
        .acl(&[Category::Transaction])
        .since("1.2.0")
        .complexity("Depends on the commands in the transaction.")
        .summary("Executes all commands of a transaction.")
        .with_flag(Flag::RunsTransaction),
    Command::new("discard", 1, discard)
        .group(Group::Transactions)
        .flags(&[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast, Flag::AllowBusy, Flag::NeverQueued])
        .acl(&[Category::Transaction])
        .since("2.0.0")
        .complexity("O(N) where N is the number of collected commands.")
        .summary("Discards a transaction."),
    Command::new("watch", -2, watch)
        .group(Group::Transactions)
        .flags(&[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast, Flag::AllowBusy, Flag::NeverQueued])
        .keys(&[KeySpec::rest(1, &[KeyFlag::Ro])])
        .acl(&[Category::Transaction])
        .since("2.2.0")
        .complexity("O(1) for each key.")
        .summary("Watches keys: the next transaction is only executed if they have not changed.")
        .arguments(&[Argument::key("key", 0).multiple()]),
    Command::new("unwatch", 1, unwatch)
        .group(Group::Transactions)
        .flags(&[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast, Flag::AllowBusy])
        .acl(&[Category::Transaction])
        .since("2.2.0")
        .summary("Stops watching all keys."),
];

fn multi(context: &mut Context<'_>) -> CommandResult {
    if context.session.transaction.is_some() {
        return Err(CommandError::line("ERR MULTI calls can not be nested"));
    }
    context.session.transaction = Some(Transaction::default());
    context.reply.ok();
    Ok(())
}

fn discard(context: &mut Context<'_>) -> CommandResult {
    if context.session.transaction.is_none() {
        return Err(CommandError::line("ERR DISCARD without MULTI"));
    }
    context.session.discard_transaction(&mut context.engine.data);
    context.reply.ok();
    Ok(())
}

fn watch(context: &mut Context<'_>) -> CommandResult {
    if context.session.transaction.is_some() {
        return Err(CommandError::line("ERR WATCH inside MULTI is not allowed"));
    }
    let (engine, session) = (&mut *context.engine, &mut *context.session);
    if engine.is_table_too_large(engine.data.watches.heap_bytes()) {
        return Err(CommandError::line(squall_dataset::error::OUT_OF_MEMORY));
    }
    for key in context.args.iter().skip(1) {
        let db = session.db;
        let was_absent = engine.data.keyspace.db(db).lookup(key).is_none_or(|entry| engine.data.hides(entry));
        engine.data.watches.add(session.id, WatchedKey { db, key: key.to_vec(), was_absent });
    }
    session.has_watched_keys = true;
    context.reply.ok();
    Ok(())
}

fn unwatch(context: &mut Context<'_>) -> CommandResult {
    context.session.forget_watch(&mut context.engine.data);
    context.reply.ok();
    Ok(())
}

fn exec(context: &mut Context<'_>) -> CommandResult {
    let Some(transaction) = context.session.transaction.take() else {
        return Err(CommandError::line("ERR EXEC without MULTI"));
    };
    let broken = is_watch_broken(context.engine, context.session);
    context.session.forget_watch(&mut context.engine.data);
    if transaction.is_aborted {
        return Err(CommandError::line("EXECABORT Transaction discarded because of previous errors."));
    }
    if broken {
        context.reply.null_array();
        return Ok(());
    }
    context.engine.data.propagation.suppress();
    context.session.deny_blocking = true;
    // Admission has not looked at the memory if only scripts write.
    context.engine.is_out_of_memory = context.engine.is_out_of_memory();
    context.reply.array(transaction.queued.len());
    let Context { engine, session, reply, node, .. } = context;
    engine.begin_transaction_budget(transaction.queued_bytes(), session.frontend.transaction_parts());
    run_queued(engine, session, reply.output(), *node, transaction.queued.into_iter());
    Ok(())
}

/// Executes the queued commands, or the remaining ones after a script that took several time slices.
pub(crate) fn run_queued(
    engine: &mut Engine,
    session: &mut Session,
    output: &mut Output,
    node: &mut dyn NodeControl,
    mut queued: std::vec::IntoIter<OwnedArgs>,
) {
    let mut deferred = Output::new();
    while let Some(request) = queued.next() {
        let output = if session.pending_replies.is_empty() { &mut *output } else { &mut deferred };
        let args = request.as_args();
        let CommandLookup::Row(row) = engine.table.find(args) else {
            unreachable!("only known commands are queued")
        };
        // HELLO may have changed the protocol, and the permissions may have changed since the command was
        // queued.
        let call = Call::new(row, args);
        match engine.check_permission(session, &call) {
            Ok(()) => engine.run_in_transaction(&call, session, output, node),
            Err(error) => Reply::new(output, session.protocol).error_bytes(&error.text()),
        }
        session.pending_replies.defer(&mut deferred);
        // The command replies later. The transaction continues, and its further replies are sent after
        // this one.
        if matches!(session.blocked, Some(BlockedOn::Pending { .. })) {
            session.blocked = None;
            session.pending_replies.add_command();
        }
        if session.blocked == Some(BlockedOn::Script) {
            engine.scripts.defer_transaction(queued);
            return;
        }
    }
    session.deny_blocking = false;
    engine.transaction_budget = TransactionBudget::default();
    if !session.pending_replies.is_empty() {
        session.reply_later();
    }
}

/// Whether a watched key has changed or expired.
pub(crate) fn is_watch_broken(engine: &Engine, session: &Session) -> bool {
    let has_expired = |watched: &WatchedKey| {
        let entry = engine.data.keyspace.db(watched.db).lookup(&watched.key);
        !watched.was_absent && entry.is_some_and(|entry| engine.data.hides(entry))
    };
    engine.data.watches.is_broken(session.id)
        || engine.data.watches.keys_of(session.id).iter().any(has_expired)
}

/// Shorter replies are always given: the queue of the transaction limits their number.
const SHORT_REPLY_BYTES: usize = 256;

const REPLY_DROPPED: &str =
    "ERR the command was executed, but its reply needs more memory than 'request-max-bytes' allows";

impl Engine {
    /// Sets the limits of a transaction of this size, which is one of `parts` that share the budget for replies.
    pub(crate) fn begin_transaction_budget(&mut self, sent_bytes: usize, parts: usize) {
        let reply_bytes = self.data.new_budget().bytes_left() / parts;
        let ceiling = self.ceiling(sent_bytes).at_least(transaction_bytes_max(&self.config));
        self.transaction_budget = TransactionBudget::new(reply_bytes, ceiling);
    }

    /// Runs one command of a transaction, as far as those limits allow.
    #[inline]
    pub(crate) fn run_in_transaction(
        &mut self,
        call: &Call<'_>,
        session: &mut Session,
        output: &mut Output,
        node: &mut dyn NodeControl,
    ) {
        let (row, start) = (call.row, output.len());
        let ceiling = self.transaction_budget.check(row).map_err(CommandError::from);
        if let Err(error) = ceiling.and_then(|ceiling| self.check_ceiling(ceiling, row, 0)) {
            return Reply::new(output, session.protocol).error_bytes(&error.text());
        }
        self.data.is_in_transaction = true;
        self.call(row, session, output, call.args, node);
        self.data.is_in_transaction = false;
        self.charge_queued_reply(call, session, output, start);
    }

    /// Pays for the reply that begins at `start`, or puts an error in its place.
    #[inline]
    pub(crate) fn charge_queued_reply(
        &mut self,
        call: &Call<'_>,
        session: &Session,
        output: &mut Output,
        start: usize,
    ) {
        let bytes = output.len().saturating_sub(start);
        // A subscription has a reply for each channel.
        if bytes <= SHORT_REPLY_BYTES
            || call.has(Flag::WhileSubscribed)
            || self.transaction_budget.pay_for_reply(&self.data, call, session.db, bytes)
        {
            return;
        }
        self.transaction_budget.is_used_up = true;
        output.truncate(start);
        let text = match call.has(Flag::ReadOnly) {
            true => OverBudget::Bytes.to_string(),
            false => REPLY_DROPPED.to_owned(),
        };
        self.stats.count_error(text.as_bytes());
        Reply::new(output, session.protocol).error(&text);
    }
}
