//! SAVE, BGSAVE, BGREWRITEAOF, BACKUP, LASTSAVE, SHUTDOWN: parses the arguments. The node executes the commands.

use super::server;
use crate::node_control::BackupOrder;
use crate::table::{Argument, Category, Flag, Footprint, Group};
use crate::{Command, CommandError, CommandResult, Context, ShutdownOptions};

pub(super) const BACKUP: Command = Command { arity: 2, ..Command::container("backup", &[]) }
    .group(Group::Server)
    .since("8.10.0")
    .summary("Writes a copy of the dataset while the server runs.")
    .subcommands(&[
        Command::help().group(Group::Server).since("8.10.0"),
        server("abort", 2, |context| backup(context, BackupOrder::Abort), &[Flag::Admin, Flag::NoScript])
            .since("8.10.0")
            .summary("Gives up a backup that is not sealed."),
        server("cleanup", 2, |context| backup(context, BackupOrder::CleanUp), &[Flag::Admin, Flag::NoScript])
            .since("8.10.0")
            .summary("Removes the files of a backup."),
        server("list", 2, |context| backup(context, BackupOrder::List), &[Flag::Admin, Flag::Stale])
            .since("8.10.0")
            .summary("Returns the paths of the files that are complete."),
        server("seal", 2, |context| backup(context, BackupOrder::Seal), &[Flag::Admin, Flag::NoScript])
            .since("8.10.0")
            .summary("Completes the backup with the writes until now."),
        server("start", 2, |context| backup(context, BackupOrder::Start), &[Flag::Admin, Flag::NoScript])
            .since("8.10.0")
            .summary("Begins a backup in backupdirname."),
        server("status", 2, |context| backup(context, BackupOrder::Status), &[Flag::Admin, Flag::Stale])
            .since("8.10.0")
            .summary("Returns the state of the backup."),
    ]);

const NOT_WHILE_LOADING: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::NoAsyncLoading];

pub(super) const SAVE: Command =
    server("save", 1, save, &[Flag::Admin, Flag::NoScript, Flag::NoAsyncLoading, Flag::NoMulti])
        .footprint(Footprint::Snapshot)
        .complexity("O(N) where N is the number of keys.")
        .summary("Saves the dataset, and replies when it is saved.");

pub(super) const BGSAVE: Command = server("bgsave", -1, bgsave, NOT_WHILE_LOADING)
    .footprint(Footprint::Snapshot)
    .summary("Saves the dataset in the background.")
    .arguments(&[Argument::one_of(
        "operation",
        &[Argument::keyword("SCHEDULE").since("3.2.2"), Argument::keyword("CANCEL")],
    )
    .optional()]);

pub(super) const BGREWRITEAOF: Command = server("bgrewriteaof", 1, bgrewriteaof, NOT_WHILE_LOADING)
    .summary("Rewrites the append-only file in the background.");

pub(super) const LASTSAVE: Command =
    server("lastsave", 1, lastsave, &[Flag::Loading, Flag::Stale, Flag::Fast])
        .acl(&[Category::Admin, Category::Dangerous])
        .tips(&["nondeterministic_output"])
        .summary("Returns the Unix time of the last successful save.");

pub(super) const SHUTDOWN: Command = server(
    "shutdown",
    -1,
    shutdown,
    &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::NoMulti, Flag::AllowBusy],
)
.complexity("O(N) when saving, where N is the number of keys.")
.summary("Saves the dataset if configured, and stops the server.")
.arguments(&[
    Argument::one_of("save-selector", &[Argument::keyword("NOSAVE"), Argument::keyword("SAVE")]).optional(),
    Argument::keyword("NOW").since("7.0.0").optional(),
    Argument::keyword("FORCE").since("7.0.0").optional(),
    Argument::keyword("SAFE").since("9.0.0").optional(),
    Argument::keyword("FAILOVER").since("9.0.0").optional(),
    Argument::keyword("ABORT").since("7.0.0").optional(),
]);

fn save(context: &mut Context<'_>) -> CommandResult {
    context.node.save(context.engine, context.session, &mut context.reply)
}

fn backup(context: &mut Context<'_>, order: BackupOrder) -> CommandResult {
    context.node.backup(context.engine, context.session, order, &mut context.reply)
}

fn bgsave(context: &mut Context<'_>) -> CommandResult {
    let schedule = match context.args.len() {
        1 => false,
        2 if context.arg(1).eq_ignore_ascii_case(b"schedule") => true,
        2 if context.arg(1).eq_ignore_ascii_case(b"cancel") => {
            return context.node.cancel_background_save(context.engine, &mut context.reply);
        }
        _ => return Err(CommandError::Syntax),
    };
    context.node.background_save(context.engine, schedule, &mut context.reply)
}

fn bgrewriteaof(context: &mut Context<'_>) -> CommandResult {
    context.node.background_aof_rewrite(context.engine, &mut context.reply)
}

fn lastsave(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(context.node.last_save() as i64);
    Ok(())
}

fn shutdown(context: &mut Context<'_>) -> CommandResult {
    let mut options = ShutdownOptions::default();
    for arg in context.args.iter().skip(1) {
        match arg.to_ascii_lowercase().as_slice() {
            b"save" if options.save != Some(false) => options.save = Some(true),
            b"nosave" if options.save != Some(true) => options.save = Some(false),
            b"now" => options.now = true,
            b"force" => options.force = true,
            b"safe" => options.safe = true,
            b"failover" => options.failover = true,
            b"abort" => options.abort = true,
            _ => return Err(CommandError::Syntax),
        }
    }
    if options.abort && context.args.len() > 2 {
        return Err(CommandError::Syntax);
    }
    if options.failover && !context.engine.config.has_cluster_bus() {
        return Err(CommandError::line("ERR SHUTDOWN FAILOVER is only supported in cluster mode."));
    }
    if context.engine.scripts.is_suspended() && options.save != Some(false) && !options.abort {
        return Err(context.engine.scripts.busy_error());
    }
    context.node.shutdown(context.engine, context.session, options)?;
    if options.abort {
        context.reply.ok();
    }
    Ok(())
}
