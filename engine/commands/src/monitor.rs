//! MONITOR: shows every executed command to the clients that called it, without secrets.

use squall_resp::{Args, Output, Protocol, Reply};

use crate::session::Peer;
use crate::table::{Flag, Row};
use crate::{CommandResult, Context, Engine, Frontend, Session};

pub fn monitor(context: &mut Context<'_>) -> CommandResult {
    let session = &mut context.session;
    if matches!(session.peer, Peer::Client | Peer::ImportSource) {
        session.peer = Peer::Monitor;
        context.engine.monitors.push(session.id);
    }
    context.reply.ok();
    Ok(())
}

/// Sends a command to all monitors. `output` belongs to the current client, which may be a monitor itself.
#[cold]
pub(crate) fn feed_monitors(
    engine: &mut Engine,
    row: &Row,
    session: &Session,
    output: &mut Output,
    args: Args<'_>,
) {
    if row.command.flags.has(Flag::Admin) || session.speaks_for_shard() {
        return;
    }
    let us = engine.data.now.unix_us;
    let from = if engine.data.caller.in_script { "lua" } else { &session.peer_address };
    let mut line = format!("{}.{:06} [{} {from}]", us / 1_000_000, us % 1_000_000, session.db);
    for (index, arg) in args.iter().enumerate() {
        line.push(' ');
        if row.is_secret(args, index) {
            line.push_str("\"(redacted)\"");
        } else {
            push_quoted(&mut line, arg);
        }
    }
    for id in engine.monitors.clone() {
        if id == session.id {
            show(output, &session.frontend, &line);
        } else if let Some(client) = engine.clients.flushed_later(id) {
            show(&mut client.output, &client.session.frontend, &line);
        }
    }
}

/// A client of `proxy-port` gets its lines over links, as push messages.
fn show(output: &mut Output, frontend: &Frontend, line: &str) {
    let mut reply = Reply::new(output, Protocol::Resp3);
    match frontend {
        Frontend::Resp => {}
        Frontend::Proxy | Frontend::Memcached(_) => return,
        Frontend::Link(_) => reply.push(1),
    }
    reply.simple(line);
}

/// Appends an argument in double quotes, escaped as in `redis-cli`.
pub(crate) fn push_quoted(line: &mut String, arg: &[u8]) {
    line.push('"');
    for &byte in arg {
        match byte {
            b'\\' | b'"' => line.extend(['\\', char::from(byte)]),
            b'\n' => line.push_str("\\n"),
            b'\r' => line.push_str("\\r"),
            b'\t' => line.push_str("\\t"),
            0x07 => line.push_str("\\a"),
            0x08 => line.push_str("\\b"),
            b' '..=b'~' => line.push(char::from(byte)),
            _ => line.push_str(&format!("\\x{byte:02x}")),
        }
    }
    line.push('"');
}
