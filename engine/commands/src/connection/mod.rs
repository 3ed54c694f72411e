//! The connection family: commands about the client's own connection.

mod client;
mod client_filter;
mod hello;

pub(crate) use hello::{mode_name, shows_cluster};

use crate::table::{Argument, Category, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, ReplyMode, Session};

const CONNECTION: &[Category] = &[Category::Connection];
pub const COMMANDS: &[Command] = &[
    Command::new("ping", -1, ping)
        .group(Group::Connection)
        .flags(&[Flag::Fast, Flag::WhileSubscribed])
        .acl(CONNECTION)
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .summary("Returns PONG, or the given message.")
        .arguments(&[Argument::string("message").optional()])
        .with_flag(Flag::ReportsDisk),
    Command::new("echo", 2, echo)
        .group(Group::Connection)
        .flags(&[Flag::Loading, Flag::Stale, Flag::Fast])
        .acl(CONNECTION)
        .summary("Returns the given message.")
        .arguments(&[Argument::string("message")]),
    hello::HELLO,
    hello::AUTH,
    Command::new("quit", -1, quit)
        .group(Group::Connection)
        .flags(&[
            Flag::NoScript,
            Flag::Loading,
            Flag::Stale,
            Flag::Fast,
            Flag::NoAuth,
            Flag::AllowBusy,
            Flag::NeverQueued,
            Flag::WhileSubscribed,
        ])
        .acl(CONNECTION)
        .deprecated("7.2.0", "just closing the connection")
        .summary("Closes the connection."),
    Command::new("reset", 1, reset)
        .group(Group::Connection)
        .flags(&[
            Flag::NoScript,
            Flag::Loading,
            Flag::Stale,
            Flag::Fast,
            Flag::NoAuth,
            Flag::AllowBusy,
            Flag::NeverQueued,
            Flag::WhileSubscribed,
            // A monitor does not see the command that ends its monitoring.
            Flag::MonitorAfter,
        ])
        .acl(CONNECTION)
        .since("6.2.0")
        .summary("Resets the connection to its initial state."),
    client::CLIENT,
];

fn ping(context: &mut Context<'_>) -> CommandResult {
    if context.session.is_primary_link()
        && let Some(record) = crate::cross_shard::record_in(context.args)
    {
        context.engine.apply_record(record)?;
        context.reply.ok();
        return Ok(());
    }
    let in_messages = context.session.is_subscribed && !context.reply.is_resp3();
    match context.args.len() {
        // In RESP2, a subscribed client expects PING's reply in the format of a message.
        1 | 2 if in_messages => {
            context.reply.array(2);
            context.reply.bulk(b"pong");
            context.reply.bulk(context.args.get(1).unwrap_or_default());
        }
        1 => context.reply.simple("PONG"),
        2 => context.reply.bulk(context.arg(1)),
        _ => return Err(CommandError::Arity { command: "ping".into() }),
    }
    Ok(())
}

fn echo(context: &mut Context<'_>) -> CommandResult {
    context.reply.bulk(context.arg(1));
    Ok(())
}

fn quit(context: &mut Context<'_>) -> CommandResult {
    context.session.close_after_reply = true;
    context.reply.ok();
    Ok(())
}

fn reset(context: &mut Context<'_>) -> CommandResult {
    let (engine, session) = (&mut *context.engine, &mut *context.session);
    if session.is_primary_link() || session.is_replica() {
        return Err(CommandError::line("ERR can only reset normal connections"));
    }
    session.discard_transaction(&mut engine.data);
    engine.forget_client(session.id);
    let before = std::mem::replace(
        session,
        Session::new(
            session.id,
            String::new(),
            String::new(),
            engine.acl.default_user_needs_no_auth(),
            engine.data.now,
        ),
    );
    session.peer_address = before.peer_address;
    session.local_address = before.local_address;
    session.created = before.created;
    session.frontend = before.frontend;
    session.last_write_replication_offset = before.last_write_replication_offset;
    session.last_write_aof_offset = before.last_write_aof_offset;
    session.reply_wait = before.reply_wait;
    session.shown_until = before.shown_until;
    session.library_name = before.library_name;
    session.library_version = before.library_version;
    session.commands_processed = before.commands_processed;
    session.input_bytes = before.input_bytes;
    session.input_end = before.input_end;
    session.output_bytes = before.output_bytes;
    // RESET turns replies on again. The dispatcher writes the reply.
    if before.reply_mode == ReplyMode::On {
        context.reply.set_protocol(session.protocol);
        context.reply.simple("RESET");
    }
    Ok(())
}
