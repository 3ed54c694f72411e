//! SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE, and the commands to unsubscribe.
//!
//! Each channel is confirmed by a push message instead of a reply, so the client gets it even after `CLIENT
//! REPLY OFF`.

use bytes::Bytes;

use crate::state::message::Message;
use crate::state::subscriptions::SubscriptionKind;
use crate::{CommandResult, Context};

pub(super) fn subscribe(context: &mut Context<'_>) -> CommandResult {
    subscribe_to(context, SubscriptionKind::Channel, "subscribe")
}

pub(super) fn psubscribe(context: &mut Context<'_>) -> CommandResult {
    subscribe_to(context, SubscriptionKind::Pattern, "psubscribe")
}

pub(super) fn ssubscribe(context: &mut Context<'_>) -> CommandResult {
    subscribe_to(context, SubscriptionKind::ShardChannel, "ssubscribe")
}

pub(super) fn unsubscribe(context: &mut Context<'_>) -> CommandResult {
    unsubscribe_from(context, SubscriptionKind::Channel, "unsubscribe")
}

pub(super) fn punsubscribe(context: &mut Context<'_>) -> CommandResult {
    unsubscribe_from(context, SubscriptionKind::Pattern, "punsubscribe")
}

pub(super) fn sunsubscribe(context: &mut Context<'_>) -> CommandResult {
    unsubscribe_from(context, SubscriptionKind::ShardChannel, "sunsubscribe")
}

fn subscribe_to(context: &mut Context<'_>, kind: SubscriptionKind, verb: &str) -> CommandResult {
    if context.engine.is_table_too_large(context.engine.subscriptions.heap_bytes()) {
        return Err(crate::CommandError::line(squall_dataset::error::OUT_OF_MEMORY));
    }
    context.session.is_subscribed = true;
    context.engine.subscriptions.note_listener(context.session);
    for name in context.args.skip(1) {
        context.engine.subscriptions.add(context.session.id, kind, name);
        confirm(context, kind, verb, Some(name));
    }
    Ok(())
}

/// Unsubscribes from the given channels, or from all of this kind.
fn unsubscribe_from(context: &mut Context<'_>, kind: SubscriptionKind, verb: &str) -> CommandResult {
    let id = context.session.id;
    let named = context.args.skip(1).iter().map(Bytes::copy_from_slice).collect();
    let names = match context.args.len() {
        1 => context.engine.subscriptions.names_of(id, kind),
        _ => named,
    };
    for name in &names {
        context.engine.subscriptions.remove(id, kind, name);
        confirm(context, kind, verb, Some(name));
    }
    if names.is_empty() {
        confirm(context, kind, verb, None);
    }
    context.session.is_subscribed = context.engine.subscriptions.counts_of(id).total() > 0;
    Ok(())
}

/// Confirms with the number of subscriptions. Shard channels are counted separately.
fn confirm(context: &mut Context<'_>, kind: SubscriptionKind, verb: &str, name: Option<&[u8]>) {
    let counts = context.engine.subscriptions.counts_of(context.session.id);
    let count = match kind {
        SubscriptionKind::Channel | SubscriptionKind::Pattern => counts.channels + counts.patterns,
        SubscriptionKind::ShardChannel => counts.shard_channels,
    };
    let protocol = context.reply.protocol();
    let message = Message::confirmation(verb, name, count, protocol);
    if context.session.suppresses_replies() {
        context.engine.clients.push_message(context.session.id, &message);
    } else {
        message.write(context.reply.output(), protocol);
    }
}
