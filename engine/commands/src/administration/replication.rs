//! REPLICAOF, FAILOVER, ROLE, REPLCONF, PSYNC, SYNC, WAIT, WAITAOF: parses the arguments. The node executes
//! the commands.

use squall_clock::Nanos;
use squall_dataset::arguments::counts::integer;

use super::server;
use crate::node_control::WaitAofTarget;
use crate::table::{Argument, Category, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, FailoverRequest, Role, group};

const FOLLOW: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Stale, Flag::NoAsyncLoading];
const SYNC_FLAGS: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::NoAsyncLoading, Flag::NoMulti];

const PRIMARY: &[Argument] = &[Argument::one_of(
    "args",
    &[
        Argument::block("host-port", &[Argument::string("host"), Argument::integer("port")]),
        Argument::block("no-one", &[Argument::keyword("NO"), Argument::keyword("ONE")]),
    ],
)];

pub(super) const REPLICAOF: Command = server("replicaof", 3, replicaof, FOLLOW)
    .since("5.0.0")
    .summary("Makes the server a replica of another server, or a primary.")
    .arguments(PRIMARY);

pub(super) const SLAVEOF: Command = server("slaveof", 3, replicaof, FOLLOW)
    .deprecated("5.0.0", "`REPLICAOF`")
    .summary("Makes the server a replica of another server, or a primary.")
    .arguments(PRIMARY);

pub(super) const FAILOVER: Command =
    server("failover", -1, failover, &[Flag::Admin, Flag::NoScript, Flag::Stale])
        .since("6.2.0")
        .summary("Promotes a replica of this primary, without losing a write.")
        .arguments(&[
            Argument::block(
                "target",
                &[Argument::string("host"), Argument::integer("port"), Argument::keyword("FORCE").optional()],
            )
            .token("TO")
            .optional(),
            Argument::keyword("ABORT").optional(),
            Argument::integer("milliseconds").token("TIMEOUT").optional(),
        ]);

pub(super) const ROLE: Command =
    server("role", 1, role, &[Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Fast])
        .acl(&[Category::Admin, Category::Dangerous])
        .since("2.8.12")
        .summary("Returns the server's replication role.");

pub(super) const REPLCONF: Command = server(
    "replconf",
    -1,
    replconf,
    &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::AllowBusy],
)
.since("3.0.0")
.summary("Sets options of the connection between a replica and its primary.");

pub(super) const PSYNC: Command = server("psync", -3, psync, SYNC_FLAGS)
    .since("2.8.0")
    .summary("Starts or continues the replication stream.")
    .arguments(&[Argument::string("replicationid"), Argument::integer("offset")]);

pub(super) const SYNC: Command = server("sync", 1, psync, SYNC_FLAGS)
    .summary("Starts the replication stream with a full synchronization.");

pub(super) const WAIT: Command = Command::new("wait", 3, wait)
    .group(Group::Generic)
    .flags(&[Flag::Blocking])
    .acl(&[Category::Connection])
    .since("3.0.0")
    .tips(&["request_policy:all_shards", "response_policy:agg_min"])
    .summary("Waits until a number of replicas have acknowledged the connection's writes.")
    .arguments(&[Argument::integer("numreplicas"), Argument::integer("timeout")]);

pub(super) const WAITAOF: Command = Command::new("waitaof", 4, waitaof)
    .group(Group::Generic)
    .flags(&[Flag::Blocking])
    .acl(&[Category::Connection])
    .since("7.2.0")
    .tips(&["request_policy:all_shards", "response_policy:agg_min"])
    .summary(
        "Waits until the connection's writes are synced to the append-only files of a number of servers.",
    )
    .arguments(&[
        Argument::integer("numlocal"),
        Argument::integer("numreplicas"),
        Argument::integer("timeout"),
    ]);

fn replicaof(context: &mut Context<'_>) -> CommandResult {
    if context.engine.config.cluster_enabled {
        return Err(CommandError::line("ERR REPLICAOF not allowed in cluster mode."));
    }
    let (host, port) = (context.arg(1), context.arg(2));
    let primary = if host.eq_ignore_ascii_case(b"no") && port.eq_ignore_ascii_case(b"one") {
        None
    } else {
        let port = squall_store::parse_i64(port).and_then(|port| u16::try_from(port).ok());
        let port = port.ok_or(CommandError::line("ERR Invalid master port"))?;
        Some((String::from_utf8_lossy(host).into_owned(), port))
    };
    context.node.replica_of(context.engine, context.session, primary, &mut context.reply)
}

fn failover(context: &mut Context<'_>) -> CommandResult {
    if context.engine.config.cluster_enabled && context.engine.node_status.group.is_none() {
        return Err(CommandError::line("ERR FAILOVER not allowed in cluster mode."));
    }
    let request = failover_request(context)?;
    context.node.failover(context.engine, context.session, request, &mut context.reply)
}

fn failover_request(context: &Context<'_>) -> Result<FailoverRequest, CommandError> {
    let (mut target, mut timeout, mut force) = (None, None, false);
    let mut args = context.args.reader_at(1);
    if args.len() == 1 && args.take("ABORT") {
        return Ok(FailoverRequest::Abort);
    }
    while !args.is_empty() {
        if timeout.is_none() && args.take("TIMEOUT") {
            let milliseconds = integer(args.value()?)?;
            if milliseconds <= 0 {
                return Err(CommandError::line("ERR FAILOVER timeout must be greater than 0"));
            }
            timeout = Some(Nanos::from_millis(milliseconds as u64));
        } else if target.is_none() && args.take("TO") {
            let host = String::from_utf8_lossy(args.value()?).into_owned();
            target = Some((host, integer(args.value()?)?));
        } else if !force && args.take("FORCE") {
            force = true;
        } else {
            return Err(CommandError::Syntax);
        }
    }
    Ok(FailoverRequest::Begin { target, timeout, force })
}

fn role(context: &mut Context<'_>) -> CommandResult {
    if group::is_sentinel_connection(context.engine, context.session) {
        context.reply.array(2);
        context.reply.bulk_str("sentinel");
        context.reply.array(1);
        context.reply.bulk_str(&context.engine.config.group_name);
        return Ok(());
    }
    context.node.role(context.engine, context.session, &mut context.reply);
    Ok(())
}

fn replconf(context: &mut Context<'_>) -> CommandResult {
    context.node.replconf(context.engine, context.session, context.args, &mut context.reply)
}

fn psync(context: &mut Context<'_>) -> CommandResult {
    context.node.psync(context.engine, context.session, context.args, &mut context.reply)
}

fn wait(context: &mut Context<'_>) -> CommandResult {
    if context.engine.data.role == Role::Replica {
        return Err(CommandError::line(
            "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is \
             configured to be writable (which is not the default) writes to replicas are just local and are not \
             propagated.",
        ));
    }
    let replicas = context.integer(1)?;
    let timeout_ms = context.timeout_ms(2)?;
    let timeout = (timeout_ms != 0).then(|| Nanos::from_millis(timeout_ms));
    let replicas = u64::try_from(replicas).unwrap_or(0);
    if has_unpropagated_writes(context) {
        context.reply.integer(0);
        return Ok(());
    }
    context.node.wait(context.engine, context.session, replicas, timeout, &mut context.reply)
}

/// Whether the session has writes that are not propagated yet. Those of a script or transaction are
/// propagated at its end, so no replica and no append-only file can have them.
fn has_unpropagated_writes(context: &Context<'_>) -> bool {
    context.session.deny_blocking && context.engine.data.propagation.has_unfinished_request()
}

fn waitaof(context: &mut Context<'_>) -> CommandResult {
    let local = context.integer(1)?;
    if !(0..=1).contains(&local) {
        return Err(CommandError::line("ERR value is out of range, value must between 0 and 1"));
    }
    let replicas = context.integer(2)?;
    let Ok(replicas) = u64::try_from(replicas) else {
        return Err(CommandError::line("ERR value is out of range, must be positive"));
    };
    let timeout_ms = context.timeout_ms(3)?;
    if context.engine.data.role == Role::Replica {
        return Err(CommandError::line(
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local \
             and are not propagated.",
        ));
    }
    if local > 0 && !context.engine.config.appendonly {
        return Err(CommandError::line(WaitAofTarget::NO_LOG));
    }
    if has_unpropagated_writes(context) {
        context.reply.array(2);
        context.reply.integer(0);
        context.reply.integer(0);
        return Ok(());
    }
    let timeout = (timeout_ms != 0).then(|| Nanos::from_millis(timeout_ms));
    let wanted = WaitAofTarget { local: local > 0, replicas };
    context.node.wait_aof(context.engine, context.session, wanted, timeout, &mut context.reply)
}
