//! SENTINEL, as far as client libraries use it to find the primary. Each member of a group answers as a Sentinel that
//! watches the group under the name `group-name`, and the other members count as Sentinels, too.

use squall_base::Address;
use squall_resp::Reply;
use squall_sentinel_format::{Condition, Fields, Instance, replication_fields, write_fields};

use super::{QUERY, command, is_sentinel_connection, shows_group};
use crate::dispatch::unknown_command;
use crate::node_status::{GroupMember, MemberState};
use crate::table::{Argument, Group};
use crate::{Command, CommandError, CommandResult, Context, Engine, Session};

const NAME: &[Argument] = &[Argument::string("group-name")];
/// Members do not know each other's priority. Libraries pass over a replica with zero, and any member can lead.
const REPLICA_PRIORITY: u32 = 100;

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
    let fields = primary_fields(engine, members).ok_or(CommandError::line("ERR No primary is known"))?;
    write_fields(&mut context.reply, &fields);
    Ok(())
}

fn primaries(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    write_list(&mut context.reply, primary_fields(engine, members).as_slice());
    Ok(())
}

fn replicas(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let primary = members.iter().find(|member| member.is_primary).map(GroupMember::address);
    let describe = |member: &GroupMember| {
        let condition = condition(engine, member);
        let mut fields = Instance::replica(member.address()).fields(&run_id(member), condition, &[]);
        fields.push(("role-reported", "slave".to_owned()));
        let is_linked = member.state == MemberState::Online && condition.down_for.is_none();
        fields.extend(replication_fields(primary.as_ref(), is_linked, REPLICA_PRIORITY));
        fields
    };
    let replicas = Vec::from_iter(members.iter().filter(|member| !member.is_primary).map(describe));
    write_list(&mut context.reply, &replicas);
    Ok(())
}

fn sentinels(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let members = members(engine, context.session, context.args)?;
    let is_at_sentinel_port = is_sentinel_connection(engine, context.session);
    let describe = |member: &GroupMember| {
        let port = if is_at_sentinel_port { sentinel_port(engine, member)? } else { member.port };
        let id = run_id(member);
        Some(Instance::sentinel(&id, Address::new(&member.host, port)).fields(
            &id,
            condition(engine, member),
            &[],
        ))
    };
    let others = Vec::from_iter(members.iter().filter(|member| !member.is_me).filter_map(describe));
    write_list(&mut context.reply, &others);
    Ok(())
}

/// The `group-sentinel-port` of another member. Members do not tell it to each other, so it is taken to be as far from that
/// member's port as it is here. That holds for machines with the same ports, and for ports that are counted up together.
fn sentinel_port(engine: &Engine, other: &GroupMember) -> Option<u16> {
    let me = engine.group_view.members.iter().find(|member| member.is_me)?;
    let distance = i32::from(engine.config.group_sentinel_port) - i32::from(me.port);
    u16::try_from(i32::from(other.port) + distance).ok().filter(|port| *port != 0)
}

/// Describes the primary, if one is known. Otherwise clients get no description, and so ask another member.
fn primary_fields(engine: &Engine, members: &[GroupMember]) -> Option<Fields> {
    let primary = members.iter().find(|member| member.is_primary)?;
    let instance = Instance::primary(&engine.config.group_name, primary.address());
    let mut fields =
        instance.fields(&run_id(primary), Condition { down_for: None, is_disconnected: false }, &[]);
    let others = members.len() - 1;
    fields.extend([
        ("config-epoch", engine.group_view.term.to_string()),
        ("num-slaves", others.to_string()),
        ("num-other-sentinels", others.to_string()),
        ("quorum", (members.len() / 2 + 1).to_string()),
    ]);
    Some(fields)
}

fn condition(engine: &Engine, member: &GroupMember) -> Condition {
    let down_since = engine.down_members.get(&member.address());
    Condition {
        down_for: down_since.map(|since| engine.data.now.mono.since(*since)),
        is_disconnected: member.state == MemberState::Silent,
    }
}

fn run_id(member: &GroupMember) -> String {
    format!("{:040x}", member.id)
}

fn write_list(reply: &mut Reply<'_>, instances: &[Fields]) {
    reply.array(instances.len());
    for fields in instances {
        write_fields(reply, fields);
    }
}
