//! SENTINEL, as far as client libraries use it to find the primary. Each member of a group answers as a Sentinel that
//! watches the group under the name `group-name`, and the other members count as Sentinels, too.

use squall_resp::Reply;

use super::{QUERY, command, shows_group};
use crate::dispatch::unknown_command;
use crate::node_status::{GroupMember, MemberState};
use crate::table::{Argument, Group};
use crate::{Command, CommandError, CommandResult, Context, Engine, Session};

const NAME: &[Argument] = &[Argument::string("group-name")];

pub(super) const SUBCOMMANDS: &[Command] = &[
    command("ckquorum", 3, quorum, QUERY).summary("Checks that the group has a primary.").arguments(NAME),
    command("get-master-addr-by-name", 3, address, QUERY)
        .summary("Returns the address of the primary.")
        .arguments(NAME),
    Command::help().group(Group::Server).since("8.2.0"),
    command("master", 3, primary, QUERY).summary("Describes the primary.").arguments(NAME),
    command("masters", 2, primaries, QUERY).summary("Describes the primary of each group: this one."),
    command("myid", 2, id, QUERY).summary("Returns the id of this member."),
    command("replicas", 3, replicas, QUERY).summary("Describes the replicas.").arguments(NAME),
    command("sentinels", 3, sentinels, QUERY).summary("Describes the other members.").arguments(NAME),
    command("slaves", 3, replicas, QUERY).summary("Describes the replicas.").arguments(NAME),
];

/// The members, for a request that names this group.
fn members<'a>(
    engine: &'a Engine,
    session: &Session,
    args: squall_resp::Args<'_>,
) -> Result<&'a [GroupMember], CommandError> {
    if !shows_group(engine, session) {
        return Err(CommandError::Bytes(unknown_command(args)));
    }
    if args.get(2).is_some_and(|name| name != engine.config.group_name.as_bytes()) {
        return Err(CommandError::line("ERR No such master with that name"));
    }
    Ok(&engine.group_view.members)
}

fn address(context: &mut Context<'_>) -> CommandResult {
    let is_other_name = context.arg(2) != context.engine.config.group_name.as_bytes();
    let primary = match members(context.engine, context.session, context.args) {
        Err(_) if is_other_name && shows_group(context.engine, context.session) => None,
        members => members?.iter().find(|member| member.is_primary),
    };
    match primary {
        None => context.reply.null_array(),
        Some(member) => {
            context.reply.array(2);
            context.reply.bulk_str(&member.host);
            context.reply.bulk_str(&member.port.to_string());
        }
    }
    Ok(())
}

fn quorum(context: &mut Context<'_>) -> CommandResult {
    let members = members(context.engine, context.session, context.args)?;
    let view = &context.engine.group_view;
    if !view.has_primary() {
        return Err(CommandError::line("NOQUORUM No primary is known"));
    }
    let majority = members.len() / 2 + 1;
    let is_usable =
        |member: &&GroupMember| matches!(member.state, MemberState::Online | MemberState::Syncing);
    let usable = members.iter().filter(is_usable).count();
    if usable < majority {
        return Err(CommandError::line(format!(
            "NOQUORUM {usable} usable Sentinels. Not enough available Sentinels to reach the majority and authorize a \
             failover"
        )));
    }
    let text = format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached");
    context.reply.simple(&text);
    Ok(())
}

fn id(context: &mut Context<'_>) -> CommandResult {
    members(context.engine, context.session, context.args)?;
    let id = context.engine.run_id.clone();
    context.reply.bulk_str(&id);
    Ok(())
}

fn primary(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let primary = members.iter().find(|member| member.is_primary);
    let primary = primary.ok_or(CommandError::line("ERR No primary is known"))?;
    describe(&mut context.reply, engine, primary, members.len());
    Ok(())
}

fn primaries(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let primary = members.iter().find(|member| member.is_primary);
    context.reply.array(usize::from(primary.is_some()));
    if let Some(primary) = primary {
        describe(&mut context.reply, engine, primary, members.len());
    }
    Ok(())
}

fn replicas(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let primary = members.iter().find(|member| member.is_primary);
    let (host, port) = primary.map_or(("?", 0), |primary| (&primary.host, primary.port));
    let replicas = Vec::from_iter(members.iter().filter(|member| !member.is_primary));
    context.reply.array(replicas.len());
    for replica in replicas {
        let is_linked = replica.state == MemberState::Online;
        let fields: [(&str, &str); 5] = [
            ("role-reported", "slave"),
            ("master-link-status", if is_linked { "ok" } else { "err" }),
            ("master-host", host),
            ("master-port", &port.to_string()),
            // Members do not know each other's priority. Libraries pass over a replica with zero, and any member can lead.
            ("slave-priority", "100"),
        ];
        write_member(&mut context.reply, &format!("{}:{}", replica.host, replica.port), replica, &fields);
    }
    Ok(())
}

fn sentinels(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let wanted: Vec<&GroupMember> = members.iter().filter(|member| !member.is_me).collect();
    context.reply.array(wanted.len());
    for member in wanted {
        describe(&mut context.reply, engine, member, members.len());
    }
    Ok(())
}

/// The fields that client libraries read.
fn describe(reply: &mut Reply<'_>, engine: &Engine, member: &GroupMember, members: usize) {
    let others = (members - 1).to_string();
    let majority = (members / 2 + 1).to_string();
    let fields: [(&str, &str); 4] = [
        ("config-epoch", &engine.group_view.term.to_string()),
        ("num-slaves", &others),
        ("num-other-sentinels", &others),
        ("quorum", &majority),
    ];
    write_member(reply, &engine.config.group_name, member, &fields);
}

fn flags(member: &GroupMember) -> &'static str {
    match (member.is_primary, member.state) {
        (true, _) => "master",
        (false, MemberState::Silent) => "s_down,slave,disconnected",
        // Such a replica would refuse reads.
        (false, MemberState::Syncing | MemberState::Stalled) => "s_down,slave",
        (false, _) => "slave",
    }
}

/// Writes the fields that every member has, and then `more`.
fn write_member(reply: &mut Reply<'_>, name: &str, member: &GroupMember, more: &[(&str, &str)]) {
    let common: [(&str, &str); 5] = [
        ("name", name),
        ("ip", &member.host),
        ("port", &member.port.to_string()),
        ("runid", &format!("{:040x}", member.id)),
        ("flags", flags(member)),
    ];
    reply.map(common.len() + more.len());
    for (name, value) in common.iter().chain(more) {
        reply.bulk_str(name);
        reply.bulk_str(value);
    }
}
