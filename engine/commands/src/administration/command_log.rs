//! SLOWLOG and COMMANDLOG: slow commands, large requests and large replies. SLOWLOG stays empty in
//! simulation, which measures no durations. COMMANDLOG and its two additional logs come from Valkey.

use super::{ALL_NODES, COUNT, server};
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context};

const LOG: &[Flag] = &[Flag::Admin, Flag::Loading, Flag::Stale];
const SUM_OF_NODES: &[&str] =
    &["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"];
const EACH_NODE: &[&str] = &["request_policy:all_nodes", "nondeterministic_output"];
const LINEAR: &str = "O(N) where N is the number of entries.";

pub(super) const SLOWLOG: Command = Command::container(
    "slowlog",
    &[
        server("get", -2, slowlog_get, LOG)
            .since("2.2.12")
            .complexity(LINEAR)
            .tips(EACH_NODE)
            .summary("Returns the latest entries, the newest first.")
            .arguments(&[COUNT]),
        Command::help().group(Group::Server).since("6.2.0"),
        server("len", 2, slowlog_len, LOG)
            .since("2.2.12")
            .tips(SUM_OF_NODES)
            .summary("Returns the number of entries."),
        server("reset", 2, slowlog_reset, LOG)
            .since("2.2.12")
            .complexity(LINEAR)
            .tips(ALL_NODES)
            .summary("Deletes all entries."),
    ],
)
.group(Group::Server)
.since("2.2.12")
.summary("A log of slow commands.");

const TYPE: Argument = Argument::one_of(
    "type",
    &[Argument::keyword("SLOW"), Argument::keyword("LARGE-REQUEST"), Argument::keyword("LARGE-REPLY")],
);

pub(super) const COMMANDLOG: Command = Command::container(
    "commandlog",
    &[
        server("get", 4, commandlog_get, LOG)
            .since("8.1.0")
            .complexity(LINEAR)
            .tips(EACH_NODE)
            .summary("Returns the latest entries of one log: slow, large-request or large-reply.")
            .arguments(&[Argument::integer("count"), TYPE]),
        Command::help().group(Group::Server).since("8.1.0"),
        server("len", 3, commandlog_len, LOG)
            .since("8.1.0")
            .tips(SUM_OF_NODES)
            .summary("Returns the number of entries of one log.")
            .arguments(&[TYPE]),
        server("reset", 3, commandlog_reset, LOG)
            .since("8.1.0")
            .complexity(LINEAR)
            .tips(ALL_NODES)
            .summary("Deletes all entries of one log.")
            .arguments(&[TYPE]),
    ],
)
.group(Group::Server)
.since("8.1.0")
.summary("Logs of slow commands, large requests and large replies.");

/// Entries that SLOWLOG GET returns without a count.
const COUNT_DEFAULT: usize = 10;

fn slowlog_get(context: &mut Context<'_>) -> CommandResult {
    let count = match context.args.len() {
        2 => COUNT_DEFAULT,
        3 => count(context.arg(2))?,
        _ => return Err(CommandError::Arity { command: "slowlog|get".into() }),
    };
    show(context, b"slow", count, true)
}

fn slowlog_len(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(context.engine.command_log.slow.len() as i64);
    Ok(())
}

fn slowlog_reset(context: &mut Context<'_>) -> CommandResult {
    context.engine.command_log.slow.reset();
    context.reply.ok();
    Ok(())
}

fn commandlog_get(context: &mut Context<'_>) -> CommandResult {
    let count = count(context.arg(2))?;
    show(context, context.args.at(3), count, false)
}

fn commandlog_len(context: &mut Context<'_>) -> CommandResult {
    let len = context.engine.command_log.by_type(context.args.at(2))?.len();
    context.reply.integer(len as i64);
    Ok(())
}

fn commandlog_reset(context: &mut Context<'_>) -> CommandResult {
    context.engine.command_log.by_type(context.args.at(2))?.reset();
    context.reply.ok();
    Ok(())
}

fn count(word: &[u8]) -> Result<usize, CommandError> {
    match squall_store::parse_i64(word) {
        Some(-1) => Ok(usize::MAX),
        Some(count) if count >= 0 => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        _ => Err(CommandError::line("ERR count should be greater than or equal to -1")),
    }
}

/// `has_argument_count`: whether entries end with the number of arguments, as in Redis. Valkey's COMMANDLOG has none.
fn show(context: &mut Context<'_>, name: &[u8], count: usize, has_argument_count: bool) -> CommandResult {
    let log = context.engine.command_log.by_type(name)?;
    let reply = &mut context.reply;
    reply.array(log.len().min(count));
    for entry in log.iter().take(count) {
        reply.array(if has_argument_count { 7 } else { 6 });
        reply.integer(entry.id as i64);
        reply.integer(entry.unix_seconds as i64);
        reply.integer(entry.amount as i64);
        reply.array(entry.arguments.len());
        for argument in &entry.arguments {
            reply.bulk(argument);
        }
        reply.bulk_str(&entry.peer);
        reply.bulk(&entry.client_name);
        if has_argument_count {
            reply.integer(entry.words as i64);
        }
    }
    Ok(())
}
