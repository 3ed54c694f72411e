//! PUBLISH, SPUBLISH and PUBSUB.

use squall_base::host_of;

use crate::state::publishing::SENTINEL_CHANNEL;
use crate::state::subscriptions::SubscriptionKind;
use crate::{CommandError, CommandResult, Context};

/// Messages are propagated to replicas, because clients may be subscribed there.
pub(super) fn publish(context: &mut Context<'_>) -> CommandResult {
    let (channel, message) = (context.arg(1), context.arg(2));
    let receivers = context.engine.publish(channel, message);
    if channel == SENTINEL_CHANNEL && !context.session.is_primary_link() {
        context.engine.node_status.is_named_by_sentinel = names_this_server(context, message);
    }
    forward(context, false);
    context.reply.integer(receivers as i64);
    Ok(())
}

/// Whether a sentinel's hello message names this server as the primary. Its sixth and seventh fields are the
/// primary's host and port.
#[cold]
fn names_this_server(context: &Context<'_>, hello: &[u8]) -> bool {
    let hello = String::from_utf8_lossy(hello);
    let mut fields = hello.split(',').skip(5);
    let Some((host, port)) = fields.next().zip(fields.next()) else { return false };
    let config = &context.engine.config;
    let is_own_host = host == host_of(&context.session.local_address) || host == config.replica_announce_ip;
    let own_ports = [config.port, config.tls_port, config.replica_announce_port];
    is_own_host && port.parse().is_ok_and(|port| own_ports.contains(&port))
}

pub(super) fn spublish(context: &mut Context<'_>) -> CommandResult {
    let (channel, message) = (context.arg(1), context.arg(2));
    let receivers =
        context.engine.subscriptions.publish_to_shard(&mut context.engine.clients, channel, message, false);
    forward(context, true);
    context.reply.integer(receivers as i64);
    Ok(())
}

/// Forwards the message to this server's replicas or, in a cluster, to the other nodes (of the shard).
fn forward(context: &mut Context<'_>, sharded: bool) {
    let (channel, message) = (context.arg(1), context.arg(2));
    let verb: &[u8] = if sharded { b"SPUBLISH" } else { b"PUBLISH" };
    match context.engine.config.cluster_enabled {
        true => context.node.publish_to_cluster(context.engine, sharded, channel, message),
        false => context.engine.data.propagation.replace_for_replicas(&[verb, channel, message]),
    }
}

pub(super) fn channels(context: &mut Context<'_>) -> CommandResult {
    active(context, SubscriptionKind::Channel)
}

pub(super) fn shardchannels(context: &mut Context<'_>) -> CommandResult {
    active(context, SubscriptionKind::ShardChannel)
}

pub(super) fn numsub(context: &mut Context<'_>) -> CommandResult {
    listeners(context, SubscriptionKind::Channel)
}

pub(super) fn shardnumsub(context: &mut Context<'_>) -> CommandResult {
    listeners(context, SubscriptionKind::ShardChannel)
}

pub(super) fn numpat(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(context.engine.subscriptions.counts().patterns as i64);
    Ok(())
}

fn active(context: &mut Context<'_>, kind: SubscriptionKind) -> CommandResult {
    if context.args.len() > 3 {
        return Err(CommandError::unknown_subcommand("PUBSUB", context.arg(1)));
    }
    let names = context.engine.subscriptions.active_names(kind, context.args.get(2).unwrap_or(b"*"));
    context.reply.array(names.len());
    names.into_iter().for_each(|name| context.reply.bulk(name));
    Ok(())
}

fn listeners(context: &mut Context<'_>, kind: SubscriptionKind) -> CommandResult {
    let names = context.args.skip(2);
    context.reply.array(names.len() * 2);
    for name in names {
        context.reply.bulk(name);
        context.reply.integer(context.engine.subscriptions.subscribers(kind, name).count() as i64);
    }
    Ok(())
}
