//! Commands of a group, whose members elect their primary among themselves.
//!
//! `sentinel` has SENTINEL, with which client libraries look for the primary.

mod sentinel;

use squall_clock::Nanos;
use squall_resp::Reply;

use crate::config::values::member_address;
use crate::context::ServerHandler;
use crate::node_control::GroupChange;
pub use crate::node_status::{GroupMember, GroupView, MemberState};
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, Engine, Session};

const ADMIN: &[Flag] = &[Flag::Admin, Flag::Stale, Flag::NoScript, Flag::NoMulti];
/// A member that is stuck in a script still tells clients where the primary is.
const QUERY: &[Flag] = &[Flag::Loading, Flag::Stale, Flag::AllowBusy];
const MEMBER: &[Argument] = &[Argument::string("host:port")];
const FORCE: Argument = Argument::keyword("FORCE").optional();
const MEMBERS: &[Argument] = &[Argument::string("host:port").multiple(), FORCE];
const HEIR: &[Argument] = &[
    Argument::string("host"),
    Argument::integer("port"),
    Argument::integer("milliseconds").token("TIMEOUT").optional(),
];

const fn command(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Server).flags(flags).since("8.2.0")
}

pub const COMMANDS: &[Command] = &[
    Command::container("group", GROUP)
        .group(Group::Server)
        .since("8.2.0")
        .summary("The members of a group that elects its primary."),
    Command::container("sentinel", sentinel::SUBCOMMANDS)
        .group(Group::Server)
        .since("2.8.4")
        .summary("Answers of a group's member to clients that look for the primary."),
];

const GROUP: &[Command] = &[
    command("add", 3, add, ADMIN).summary("Takes a server into the group.").arguments(MEMBER),
    command("create", -3, create, ADMIN)
        .summary("Makes a group out of this primary and its replicas.")
        .arguments(MEMBERS),
    command("end", -4, end, ADMIN)
        .summary("Ends the group, and hands over to a replica outside it.")
        .arguments(HEIR),
    Command::help().group(Group::Server).since("8.2.0"),
    command("members", 2, members, QUERY).summary("Returns the members, and which of them is the primary."),
    command("recover", -2, recover, ADMIN)
        .summary("Gives up the members of a majority that is gone for good.")
        .arguments(&[FORCE]),
    command("remove", 3, remove, ADMIN).summary("Takes a member out of the group.").arguments(MEMBER),
];

const NO_GROUP: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR This server belongs to no group. Set group-members, or use GROUP CREATE",
));

fn add(context: &mut Context<'_>) -> CommandResult {
    let (host, port) = address(context.arg(2))?;
    change(context, GroupChange::Add(host, port))
}

fn remove(context: &mut Context<'_>) -> CommandResult {
    let (host, port) = address(context.arg(2))?;
    change(context, GroupChange::Remove(host, port))
}

fn recover(context: &mut Context<'_>) -> CommandResult {
    let mut args = context.args.reader_at(2);
    let force = args.take("FORCE");
    if !args.is_empty() {
        return Err(CommandError::Syntax);
    }
    change(context, GroupChange::Recover { force })
}

fn create(context: &mut Context<'_>) -> CommandResult {
    let is_force = |word: &&[u8]| word.eq_ignore_ascii_case(b"FORCE");
    let (forces, members): (Vec<_>, Vec<_>) = context.args.iter().skip(2).partition(is_force);
    let members = members.into_iter().map(address).collect::<Result<_, _>>()?;
    let change = GroupChange::Create { members, force: !forces.is_empty() };
    context.node.change_group(context.engine, context.session, change, &mut context.reply)
}

fn end(context: &mut Context<'_>) -> CommandResult {
    let host = String::from_utf8_lossy(context.arg(2)).into_owned();
    let port = u16::try_from(context.integer(3)?).map_err(|_| CommandError::line("ERR Invalid port"))?;
    let timeout = match context.args.len() {
        4 => None,
        6 if context.arg(4).eq_ignore_ascii_case(b"TIMEOUT") => {
            let milliseconds = u64::try_from(context.integer(5)?).ok().filter(|it| *it > 0);
            Some(
                milliseconds
                    .map(Nanos::from_millis)
                    .ok_or(CommandError::line("ERR timeout must be greater than 0"))?,
            )
        }
        _ => return Err(CommandError::Syntax),
    };
    change(context, GroupChange::End { target: (host, port), timeout })
}

fn address(word: &[u8]) -> Result<(String, u16), CommandError> {
    member_address(word).ok_or(CommandError::line("ERR Name the member as host:port"))
}

/// Whether the client came to `group-sentinel-port`. Some libraries use a server as a Sentinel only if ROLE says so.
pub(crate) fn is_sentinel_connection(engine: &Engine, session: &Session) -> bool {
    session.local_port() == Some(engine.config.group_sentinel_port)
}

fn change(context: &mut Context<'_>, change: GroupChange) -> CommandResult {
    if context.engine.node_status.group.is_none() {
        return Err(NO_GROUP);
    }
    context.node.change_group(context.engine, context.session, change, &mut context.reply)
}

/// Whether this client may learn of the group. At the proxy of a cluster, its members have only a part of the data.
fn shows_group(engine: &Engine, session: &Session) -> bool {
    engine.node_status.group.is_some() && !engine.hides_nodes_from(session)
}

fn members(context: &mut Context<'_>) -> CommandResult {
    if context.engine.node_status.group.is_none() {
        return Err(NO_GROUP);
    }
    if !shows_group(context.engine, context.session) {
        return Err(CommandError::line(
            "ERR Each shard has its own group. Ask one of its servers at its ordinary port",
        ));
    }
    let view = &context.engine.group_view;
    context.reply.array(view.members.len() + view.joining.len());
    for member in &view.members {
        let GroupMember { id, host, port, is_primary, is_me, state, lag_bytes } = member;
        let role = if *is_primary { "primary" } else { "replica" };
        let lag = lag_bytes.map_or(-1, |lag| lag as i64);
        describe(&mut context.reply, *id, &format!("{host}:{port}"), role, *is_me, state.name(), lag);
    }
    for address in &view.joining {
        describe(&mut context.reply, 0, address, "joining", false, "awaited", -1);
    }
    Ok(())
}

fn describe(
    reply: &mut Reply<'_>,
    number: u32,
    address: &str,
    role: &str,
    is_me: bool,
    state: &str,
    lag_bytes: i64,
) {
    reply.map(6);
    reply.bulk_str("number");
    reply.integer(i64::from(number));
    for (name, value) in [("address", address), ("role", role)] {
        reply.bulk_str(name);
        reply.bulk_str(value);
    }
    reply.bulk_str("myself");
    reply.integer(i64::from(is_me));
    reply.bulk_str("state");
    reply.bulk_str(state);
    reply.bulk_str("lag");
    reply.integer(lag_bytes);
}
