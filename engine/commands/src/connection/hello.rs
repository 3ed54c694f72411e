//! HELLO and AUTH: protocol version and authentication.

use squall_resp::{Args, Protocol};

use super::{CONNECTION, client};
use crate::modules::reply_modules;
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, Engine, REDIS_VERSION, Session, cluster, group};

const LOGIN: &[Flag] =
    &[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast, Flag::NoAuth, Flag::AllowBusy, Flag::Secret];

pub(super) const HELLO: Command = Command::new("hello", -1, hello)
    .group(Group::Connection)
    .flags(LOGIN)
    .acl(CONNECTION)
    .since("6.0.0")
    .summary("Sets the protocol version, and returns information about the server.")
    .arguments(&[Argument::block(
        "arguments",
        &[
            Argument::integer("protover"),
            Argument::block("auth", &[Argument::string("username"), Argument::string("password")])
                .token("AUTH")
                .optional(),
            Argument::string("clientname").token("SETNAME").optional(),
        ],
    )
    .optional()])
    .secret_finder(is_secret);

pub(super) const AUTH: Command = Command::new("auth", -2, auth)
    .group(Group::Connection)
    .flags(LOGIN)
    .acl(CONNECTION)
    .summary("Authenticates the connection.")
    .history(&[("6.0.0", "Added the user name.")])
    .arguments(&[Argument::string("username").since("6.0.0").optional(), Argument::string("password")]);

/// To a client of `proxy-port` a cluster is one standalone server.
pub(crate) fn shows_cluster(engine: &Engine, session: Option<&Session>) -> bool {
    engine.config.cluster_enabled && session.is_none_or(|session| session.frontend.is_direct())
}

/// The server mode that HELLO and INFO report. Some libraries use a server as a Sentinel only if it says that it is one.
pub(crate) fn mode_name(engine: &Engine, session: Option<&Session>) -> &'static str {
    match session {
        Some(session) if group::is_sentinel_connection(engine, session) => "sentinel",
        _ if shows_cluster(engine, session) => "cluster",
        _ => "standalone",
    }
}

fn auth(context: &mut Context<'_>) -> CommandResult {
    let (user, password): (&[u8], &[u8]) = match context.args.len() {
        2 if context.engine.acl.default_user_has_nopass() => {
            return Err(CommandError::line(
                "ERR AUTH <password> called without any password configured for the default user. \
                 Are you sure your configuration is correct?",
            ));
        }
        2 => (b"default", context.arg(1)),
        3 => (context.arg(1), context.arg(2)),
        _ => return Err(CommandError::Syntax),
    };
    if !cluster::admit_node(context, user, password)? {
        context.engine.authenticate(context.session, context.args.at(0), user, password)?;
    }
    context.reply.ok();
    Ok(())
}

fn hello(context: &mut Context<'_>) -> CommandResult {
    let mut protocol = context.session.protocol;
    if context.args.len() > 1 {
        protocol = match squall_store::parse_i64(context.arg(1)) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(CommandError::line("NOPROTO unsupported protocol version")),
            None => {
                return Err(CommandError::line("ERR Protocol version is not an integer or out of range"));
            }
        };
    }
    let mut credentials = None;
    let mut name = None;
    let mut args = context.args.reader_at(2);
    while let Some(option) = args.peek() {
        if args.take_before("AUTH", 2) {
            credentials = Some((args.value()?, args.value()?));
        } else if let Some(given) = args.take_value("SETNAME") {
            name = Some(client::valid_name(given)?);
        } else {
            return Err(CommandError::Bytes([b"ERR Syntax error in HELLO option '", option, b"'"].concat()));
        }
    }
    if let Some((user, password)) = credentials {
        context.engine.authenticate(context.session, context.args.at(0), user, password)?;
    }
    if !context.session.authenticated {
        return Err(CommandError::line(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH \
             <user> <pass> option can be used to authenticate the client and select the RESP protocol version at \
             the same time",
        ));
    }
    if let Some(name) = name {
        context.session.name = name.to_vec();
    }
    context.session.protocol = protocol;
    reply_server_info(context, protocol);
    Ok(())
}

fn reply_server_info(context: &mut Context<'_>, protocol: Protocol) {
    let (engine, reply) = (&*context.engine, &mut context.reply);
    reply.set_protocol(protocol);
    let zone = engine.config.availability_zone.as_str();
    reply.map(7 + usize::from(!zone.is_empty()));
    reply.bulk_str("server");
    reply.bulk_str("redis");
    reply.bulk_str("version");
    reply.bulk_str(REDIS_VERSION);
    reply.bulk_str("proto");
    reply.integer(if protocol == Protocol::Resp3 { 3 } else { 2 });
    reply.bulk_str("id");
    reply.integer(context.session.id.0 as i64);
    reply.bulk_str("mode");
    reply.bulk_str(mode_name(engine, Some(context.session)));
    reply.bulk_str("role");
    reply.bulk_str(if engine.is_shown_as_primary() || context.session.frontend.uses_proxy() {
        "master"
    } else {
        "replica"
    });
    reply.bulk_str("modules");
    reply_modules(reply);
    if !zone.is_empty() {
        reply.bulk_str("availability_zone");
        reply.bulk_str(zone);
    }
}

/// The two arguments after AUTH.
fn is_secret(args: Args<'_>, index: usize) -> bool {
    (index.saturating_sub(2)..index).any(|at| args.at(at).eq_ignore_ascii_case(b"auth"))
}
