//! CLIENT: names, lists, pauses, unblocks and disconnects clients.

use squall_clock::Nanos;
use squall_dataset::Pause;
use squall_resp::one_of;

use super::CONNECTION;
use super::client_filter::Filter;
use crate::client_info::client_info_line;
use crate::context::ServerHandler;
use crate::release::reply_when_released;
use crate::session::Peer;
use crate::table::{Argument, Flag, Group};
use crate::tracking::{caching, getredir, tracking, trackinginfo};
use crate::{ClientId, Command, CommandError, CommandResult, Context, Frontend, ReplyMode};

const PLAIN: &[Flag] = &[Flag::NoScript, Flag::Loading, Flag::Stale];
const ADMIN: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale];

const ON_OFF: &[Argument] = &[Argument::keyword("ON"), Argument::keyword("OFF")];
const TYPES: &[Argument] = &[
    Argument::keyword("NORMAL"),
    Argument::keyword("MASTER"),
    Argument::keyword("PRIMARY"),
    Argument::keyword("SLAVE"),
    Argument::keyword("REPLICA"),
    Argument::keyword("PUBSUB"),
];
const YES_NO: &[Argument] = &[Argument::keyword("YES"), Argument::keyword("NO")];

/// The filters of CLIENT LIST and CLIENT KILL. `client_filter` parses them.
const CONDITIONS: &[Argument] = &[
    Argument::integer("client-id").token("ID").multiple(),
    Argument::integer("not-client-id").token("NOT-ID").multiple(),
    Argument::one_of("client-type", TYPES).token("TYPE"),
    Argument::one_of("not-client-type", TYPES).token("NOT-TYPE"),
    Argument::string("username").token("USER"),
    Argument::string("not-username").token("NOT-USER"),
    Argument::string("addr").token("ADDR"),
    Argument::string("not-addr").token("NOT-ADDR"),
    Argument::string("laddr").token("LADDR"),
    Argument::string("not-laddr").token("NOT-LADDR"),
    Argument::string("ip").token("IP"),
    Argument::string("not-ip").token("NOT-IP"),
    Argument::string("flags").token("FLAGS"),
    Argument::string("not-flags").token("NOT-FLAGS"),
    Argument::string("name").token("NAME"),
    Argument::string("not-name").token("NOT-NAME"),
    Argument::string("lib-name").token("LIB-NAME"),
    Argument::string("not-lib-name").token("NOT-LIB-NAME"),
    Argument::string("lib-ver").token("LIB-VER"),
    Argument::string("not-lib-ver").token("NOT-LIB-VER"),
    Argument::integer("db").token("DB"),
    Argument::integer("not-db").token("NOT-DB"),
    Argument::string("capa").token("CAPA"),
    Argument::string("not-capa").token("NOT-CAPA"),
    Argument::one_of("skipme", YES_NO).token("SKIPME"),
    Argument::integer("maxage").token("MAXAGE"),
    Argument::integer("idle").token("IDLE"),
];

pub(super) const CLIENT: Command = Command::container("client", SUBCOMMANDS)
    .group(Group::Connection)
    .since("2.4.0")
    .summary("Client connections.")
    .with_flag(Flag::KeepsCachingChoice);

const fn subcommand(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Connection).flags(flags).acl(CONNECTION)
}

const SUBCOMMANDS: &[Command] = &[
    subcommand("caching", 3, caching, PLAIN)
        .since("6.0.0")
        .summary("Sets whether the keys of the next command are tracked.")
        .arguments(&[Argument::one_of("mode", YES_NO)]),
    subcommand("getname", 2, getname, PLAIN).since("2.6.9").summary("Returns the name of this connection."),
    subcommand("getredir", 2, getredir, PLAIN)
        .since("6.0.0")
        .summary("Returns the client that receives this connection's invalidation messages."),
    Command::help().group(Group::Connection).acl(CONNECTION).since("5.0.0"),
    subcommand("id", 2, id, PLAIN).since("5.0.0").summary("Returns the id of this connection."),
    subcommand("import-source", 3, import_source, &[Flag::NoScript, Flag::Loading, Flag::Stale])
        .since("8.1.0")
        .summary("Marks the connection as an import source, which also writes expired keys.")
        .arguments(&[Argument::one_of("enabled", ON_OFF)]),
    subcommand("info", 2, info, PLAIN)
        .since("6.2.0")
        .tips(&["nondeterministic_output"])
        .summary("Returns information about this connection."),
    subcommand("kill", -3, kill, ADMIN)
        .since("2.4.0")
        .complexity("O(N) where N is the number of connections.")
        .summary("Closes connections.")
        .arguments(&[Argument::one_of(
            "filter",
            &[Argument::string("old-format"), Argument::one_of("new-format", CONDITIONS).multiple()],
        )]),
    subcommand("list", -2, list, ADMIN)
        .since("2.4.0")
        .complexity("O(N) where N is the number of connections.")
        .tips(&["nondeterministic_output"])
        .summary("Returns information about connections, one line for each.")
        .arguments(&[Argument::one_of("filter", CONDITIONS).optional().multiple()]),
    subcommand("capa", -3, capa, &[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::AllowBusy])
        .since("8.0.0")
        .summary("Declares capabilities of the client, which have no effect here.")
        .arguments(&[Argument::string("capability").multiple()]),
    subcommand("no-evict", 3, no_evict, ADMIN)
        .since("7.0.0")
        .summary("Sets whether the connection is exempt from client eviction.")
        .arguments(&[Argument::one_of("enabled", ON_OFF)]),
    subcommand("no-touch", 3, no_touch, PLAIN)
        .since("7.2.0")
        .summary("Sets whether the connection's commands leave the access times of keys unchanged.")
        .arguments(&[Argument::one_of("enabled", ON_OFF)]),
    subcommand("pause", -3, pause, ADMIN)
        .since("2.9.50")
        .summary("Suspends the commands of clients for a time.")
        .arguments(&[
            Argument::integer("timeout"),
            Argument::one_of("mode", &[Argument::keyword("WRITE"), Argument::keyword("ALL")])
                .since("6.2.0")
                .optional(),
        ]),
    subcommand("reply", 3, reply, PLAIN)
        .since("3.2.0")
        .summary("Sets whether the connection's commands are answered.")
        .arguments(&[Argument::one_of(
            "action",
            &[Argument::keyword("ON"), Argument::keyword("OFF"), Argument::keyword("SKIP")],
        )]),
    subcommand("setinfo", 4, setinfo, PLAIN)
        .since("7.2.0")
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .summary("Sets the name and version of the client library.")
        .arguments(&[Argument::one_of(
            "attr",
            &[Argument::string("libname").token("LIB-NAME"), Argument::string("libver").token("LIB-VER")],
        )]),
    subcommand("setname", 3, setname, PLAIN)
        .since("2.6.9")
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .summary("Sets the name of this connection.")
        .arguments(&[Argument::string("connection-name")]),
    subcommand("tracking", -3, tracking, PLAIN)
        .since("6.0.0")
        .summary("Sets the tracking of keys for client-side caching.")
        .arguments(&[
            Argument::one_of("status", ON_OFF),
            Argument::integer("client-id").token("REDIRECT").optional(),
            Argument::string("prefix").token("PREFIX").optional().multiple(),
            Argument::keyword("BCAST").optional(),
            Argument::keyword("OPTIN").optional(),
            Argument::keyword("OPTOUT").optional(),
            Argument::keyword("NOLOOP").optional(),
        ]),
    subcommand("trackinginfo", 2, trackinginfo, PLAIN)
        .since("6.2.0")
        .summary("Returns the tracking settings of this connection."),
    subcommand("unblock", -3, unblock, ADMIN)
        .since("5.0.0")
        .complexity("O(log N) where N is the number of connections.")
        .summary("Unblocks a client that waits in a blocking command.")
        .arguments(&[
            Argument::integer("client-id"),
            Argument::one_of("unblock-type", &[Argument::keyword("TIMEOUT"), Argument::keyword("ERROR")])
                .optional(),
        ]),
    subcommand("unpause", 2, unpause, ADMIN)
        .since("6.2.0")
        .summary("Ends CLIENT PAUSE.")
        .with_flag(Flag::EndsPause),
];

/// Checks a client name. It must not contain blanks or control characters, because CLIENT LIST shows it.
pub(super) fn valid_name(name: &[u8]) -> Result<&[u8], CommandError> {
    if name.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        return Ok(name);
    }
    Err(CommandError::line("ERR Client names cannot contain spaces, newlines or special characters."))
}

/// Parses `ON` or `OFF` at `index`.
fn on_off(context: &Context<'_>, index: usize) -> Result<bool, CommandError> {
    one_of(context.arg(index), &[("ON", true), ("OFF", false)]).ok_or(CommandError::Syntax)
}

fn id(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(context.session.id.0 as i64);
    Ok(())
}

fn getname(context: &mut Context<'_>) -> CommandResult {
    match context.session.name.as_slice() {
        [] => context.reply.null(),
        name => context.reply.bulk(name),
    }
    Ok(())
}

fn setname(context: &mut Context<'_>) -> CommandResult {
    context.session.name = valid_name(context.arg(2))?.to_vec();
    context.reply.ok();
    Ok(())
}

fn setinfo(context: &mut Context<'_>) -> CommandResult {
    let (attribute, value) = (context.arg(2), context.arg(3));
    let (field, name) = if attribute.eq_ignore_ascii_case(b"lib-name") {
        (&mut context.session.library_name, "lib-name")
    } else if attribute.eq_ignore_ascii_case(b"lib-ver") {
        (&mut context.session.library_version, "lib-ver")
    } else {
        return Err(CommandError::Bytes([b"ERR Unrecognized option '", attribute, b"'"].concat()));
    };
    if !value.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        return Err(CommandError::line(format!(
            "ERR {name} cannot contain spaces, newlines or special characters."
        )));
    }
    *field = value.to_vec();
    context.reply.ok();
    Ok(())
}

fn info(context: &mut Context<'_>) -> CommandResult {
    let line = client_info_line(context.engine, context.session, None);
    context.reply.verbatim("txt", &format!("{line}\n"));
    Ok(())
}

fn list(context: &mut Context<'_>) -> CommandResult {
    let filter = Filter::parse_list(context.args, context.engine)?;
    let text = filter.list(context.engine, context.session, context.node.primary_session());
    context.reply.verbatim("txt", &text);
    Ok(())
}

fn kill(context: &mut Context<'_>) -> CommandResult {
    let old_form = context.args.len() == 3;
    let filter = if old_form {
        Filter::by_address(context.arg(2))
    } else {
        Filter::parse_kill(context.args, context.engine)?
    };
    let mut victims = filter.matching(context.engine, context.session, context.node.primary_session());
    // Sentinel kills clients by type so that they look for the new primary, which those of `proxy-port` need not do. A
    // link carries the requests of many clients.
    let is_by_type = context.session.frontend.is_direct()
        && !context.session.is_shard_link()
        && context.args.len() == 4
        && context.args.position("TYPE") == Some(2);
    victims.retain(|victim| match context.engine.clients.get(*victim).map(|it| &it.session.frontend) {
        Some(Frontend::Link(_)) => context.args.position("ID").is_some(),
        Some(Frontend::Proxy | Frontend::Memcached(_)) => !is_by_type,
        Some(Frontend::Resp) | None => true,
    });
    for &victim in &victims {
        if victim == context.session.id {
            context.session.close_after_reply = true;
        } else {
            context.node.close_client(context.engine, victim);
        }
    }
    match (old_form, victims.len()) {
        (true, 0) => Err(CommandError::line("ERR No such client")),
        (true, _) => reply_when_released(context, None),
        (false, count) => reply_when_released(context, Some(count as i64)),
    }
}

fn reply(context: &mut Context<'_>) -> CommandResult {
    let modes = [("ON", ReplyMode::On), ("OFF", ReplyMode::Off), ("SKIP", ReplyMode::SkipNext)];
    let mode = one_of(context.arg(2), &modes).ok_or(CommandError::Syntax)?;
    let session = &mut *context.session;
    match (session.reply_mode, mode) {
        // If replies were off, the dispatcher writes the reply.
        (ReplyMode::On, ReplyMode::On) => context.reply.ok(),
        // Replies are off, so there is none to skip.
        (ReplyMode::Off, ReplyMode::SkipNext) => {}
        _ => session.reply_mode = mode,
    }
    Ok(())
}

/// Replicas do not redirect clients, so `redirect` has no effect here.
fn capa(context: &mut Context<'_>) -> CommandResult {
    if context.args.iter().skip(2).any(|arg| arg.eq_ignore_ascii_case(b"redirect")) {
        context.session.supports_redirect = true;
    }
    context.reply.ok();
    Ok(())
}

fn no_evict(context: &mut Context<'_>) -> CommandResult {
    context.session.no_evict = on_off(context, 2)?;
    context.reply.ok();
    Ok(())
}

fn import_source(context: &mut Context<'_>) -> CommandResult {
    if !context.engine.config.import_mode {
        return Err(CommandError::line("ERR Server is not in import mode"));
    }
    let peer = if on_off(context, 2)? { Peer::ImportSource } else { Peer::Client };
    if matches!(context.session.peer, Peer::Client | Peer::ImportSource) {
        context.session.peer = peer;
    }
    context.engine.set_caller(context.session);
    context.reply.ok();
    Ok(())
}

fn no_touch(context: &mut Context<'_>) -> CommandResult {
    context.session.no_touch = on_off(context, 2)?;
    context.reply.ok();
    Ok(())
}

fn pause(context: &mut Context<'_>) -> CommandResult {
    if context.args.len() > 4 {
        return Err(CommandError::line(
            "ERR unknown subcommand or wrong number of arguments for 'PAUSE'. Try CLIENT HELP.",
        ));
    }
    let includes_reads = one_of(context.args.get(3).unwrap_or(b"ALL"), &[("ALL", true), ("WRITE", false)])
        .ok_or(CommandError::line("ERR CLIENT PAUSE mode must be WRITE or ALL"))?;
    let timeout = context.timeout_ms(2)?;
    let engine = &mut *context.engine;
    let now = engine.data.now.mono;
    let mut pause = Pause { until: now + Nanos::from_millis(timeout), includes_reads };
    // A new pause does not shorten or relax the current one.
    if let Some(current) = engine.data.client_pause() {
        pause = Pause {
            until: pause.until.max(current.until),
            includes_reads: includes_reads || current.includes_reads,
        };
    }
    engine.data.write_holds.pause = Some(pause);
    context.reply.ok();
    Ok(())
}

fn unpause(context: &mut Context<'_>) -> CommandResult {
    context.engine.data.write_holds.pause = None;
    context.reply.ok();
    Ok(())
}

fn unblock(context: &mut Context<'_>) -> CommandResult {
    if context.args.len() > 4 {
        return Err(CommandError::line(
            "ERR unknown subcommand or wrong number of arguments for 'UNBLOCK'. Try CLIENT HELP.",
        ));
    }
    let with_error =
        one_of(context.args.get(3).unwrap_or(b"TIMEOUT"), &[("TIMEOUT", false), ("ERROR", true)])
            .ok_or(CommandError::line("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"))?;
    let id = ClientId(context.integer(2)?.max(0) as u64);
    let unblocked =
        context.engine.unblock(id, with_error) || context.node.unblock_client(context.engine, id, with_error);
    reply_when_released(context, Some(unblocked.into()))
}
