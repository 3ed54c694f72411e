//! The transactions family: MULTI queues commands, EXEC executes them without interruption, and WATCH makes
//! EXEC fail if a key has changed.

mod budget;

use std::borrow::Cow;

use squall_dataset::watches::WatchedKey;
use squall_resp::{Args, Output, OwnedArgs, Reply};

use crate::engine::Engine;
use crate::node_control::NodeControl;
use crate::proxy::forwarded::is_about_routing;
use crate::request::Call;
use crate::session::{BlockedOn, Session, Transaction};
use crate::table::{Argument, Category, Command, CommandLookup, Flag, Group, KeyFlag, KeySpec};
use crate::{CommandError, CommandResult, Context};

pub(crate) use budget::TransactionBudget;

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

/// Queues a request. If the queue exceeds `client-query-buffer-limit`, the client is disconnected, as it is
/// for a too large request.
pub(crate) fn queue(engine: &mut Engine, session: &mut Session, args: Args<'_>) -> CommandResult {
    let transaction = session.transaction.as_mut().expect("requests are queued in a transaction");
    // EXEC will fail, so the request need not be stored.
    if transaction.is_aborted {
        return Ok(());
    }
    transaction.push(args);
    if transaction.queued_bytes() as u64 > engine.config.client_query_buffer_bytes_max {
        transaction.queued.clear();
        session.close_after_reply = true;
        engine.stats.query_buffer_disconnections += 1;
        return Err(CommandError::line("ERR transaction exceeds client-query-buffer-limit"));
    }
    Ok(())
}

/// Ends the transaction, if there is one, and unwatches all keys.
pub fn discard_transaction(engine: &mut Engine, session: &mut Session) {
    session.transaction = None;
    forget_watch(engine, session);
}

/// The error if EXEC is rejected before it begins. Redirections are returned unchanged, so that cluster
/// clients can follow them.
pub(crate) fn exec_abort_error(reason: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    if is_about_routing(&reason) || reason.starts_with(b"CROSSSLOT ") {
        return reason;
    }
    let reason = reason.strip_prefix(b"ERR ").unwrap_or(&reason);
    Cow::Owned([b"EXECABORT Transaction discarded because of: ", reason].concat())
}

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
    discard_transaction(context.engine, context.session);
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
        let now = engine.data.now.unix_ms();
        let was_absent = engine.data.keyspace.db(db).lookup(key).is_none_or(|entry| entry.is_expired(now));
        engine.data.watches.add(session.id, WatchedKey { db, key: key.to_vec(), was_absent });
    }
    session.has_watched_keys = true;
    context.reply.ok();
    Ok(())
}

fn unwatch(context: &mut Context<'_>) -> CommandResult {
    forget_watch(context.engine, context.session);
    context.reply.ok();
    Ok(())
}

fn forget_watch(engine: &mut Engine, session: &mut Session) {
    if std::mem::take(&mut session.has_watched_keys) {
        engine.data.watches.forget(session.id);
    }
}

fn exec(context: &mut Context<'_>) -> CommandResult {
    let Some(transaction) = context.session.transaction.take() else {
        return Err(CommandError::line("ERR EXEC without MULTI"));
    };
    let broken = is_watch_broken(context.engine, context.session);
    forget_watch(context.engine, context.session);
    if transaction.is_aborted {
        return Err(CommandError::line("EXECABORT Transaction discarded because of previous errors."));
    }
    if broken {
        context.reply.null_array();
        return Ok(());
    }
    context.engine.data.propagation.suppress();
    context.session.deny_blocking = true;
    context.reply.array(transaction.queued.len());
    let Context { engine, session, reply, node, .. } = context;
    let reply_bytes = engine.data.new_budget().bytes_left() / session.transaction_parts();
    engine.transaction_budget =
        TransactionBudget::new(reply_bytes, engine.ceiling(transaction.queued_bytes()));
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
        let (call, start) = (Call::new(row, args), output.len());
        if let Err(error) =
            engine.check_permission(session, &call).and_then(|()| engine.check_transaction_budget(row))
        {
            Reply::new(output, session.protocol).error_bytes(&error.text());
        } else {
            engine.call(row, session, output, args, node);
            engine.charge_queued_reply(&call, session, output, start);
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
fn is_watch_broken(engine: &Engine, session: &Session) -> bool {
    let now = engine.data.now.unix_ms();
    let has_expired = |watched: &WatchedKey| {
        let entry = engine.data.keyspace.db(watched.db).lookup(&watched.key);
        !watched.was_absent && entry.is_some_and(|entry| entry.is_expired(now))
    };
    engine.data.watches.is_broken(session.id)
        || engine.data.watches.keys_of(session.id).iter().any(has_expired)
}
