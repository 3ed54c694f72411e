//! PUBLISH, SPUBLISH and PUBSUB.

use std::cell::LazyCell;

use bytes::Bytes;

use super::{Message, SubscriptionKind};
use crate::config::EventClass;
use crate::{ClientId, CommandError, CommandResult, Context, Engine};

/// Messages are propagated to replicas, because clients may be subscribed there.
pub(super) fn publish(context: &mut Context<'_>) -> CommandResult {
    let (channel, message) = (context.arg(1), context.arg(2));
    let receivers = context.engine.publish(channel, message);
    forward(context, false);
    context.reply.integer(receivers as i64);
    Ok(())
}

pub(super) fn spublish(context: &mut Context<'_>) -> CommandResult {
    let (channel, message) = (context.arg(1), context.arg(2));
    let receivers = context.engine.publish_to_shard(channel, message, false);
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
    let names = context.engine.active_names(kind, context.args.get(2).unwrap_or(b"*"));
    context.reply.array(names.len());
    names.into_iter().for_each(|name| context.reply.bulk_bytes(name));
    Ok(())
}

fn listeners(context: &mut Context<'_>, kind: SubscriptionKind) -> CommandResult {
    let names = context.args.skip(2);
    context.reply.array(names.len() * 2);
    for name in names {
        context.reply.bulk(name);
        context.reply.integer(context.engine.subscribers(kind, name).count() as i64);
    }
    Ok(())
}

impl Engine {
    /// Publishes the event of a key, in the forms that `notify-keyspace-events` asks for.
    pub(crate) fn publish_event(&mut self, event: &str, db: usize, key: &[u8]) {
        let classes = self.config.notify_keyspace_events;
        if classes.has(EventClass::Keyspace) {
            let channel = [format!("__keyspace@{db}__:").as_bytes(), key].concat();
            self.publish_here(&channel, event.as_bytes());
        }
        if classes.has(EventClass::Keyevent) {
            self.publish_here(format!("__keyevent@{db}__:{event}").as_bytes(), key);
        }
    }

    /// Publishes an event together with the fields of the hash that it is about.
    pub(crate) fn publish_subkey_event(&mut self, event: &str, db: usize, key: &[u8], subkeys: &[Bytes]) {
        let classes = self.config.notify_keyspace_events;
        let named = |name: &[u8]| [format!("{}:", name.len()).as_bytes(), name].concat();
        let list = subkeys.iter().map(|name| named(name)).collect::<Vec<_>>().join(&b',');
        if classes.has(EventClass::SubkeySpace) {
            let channel = [format!("__subkeyspace@{db}__:").as_bytes(), key].concat();
            self.publish_here(&channel, &[event.as_bytes(), b"|", &list].concat());
        }
        if classes.has(EventClass::SubkeyEvent) {
            let channel = format!("__subkeyevent@{db}__:{event}");
            self.publish_here(channel.as_bytes(), &[&named(key)[..], b"|", &list].concat());
        }
        if classes.has(EventClass::SubkeySpaceItem) {
            for name in subkeys {
                let channel = [format!("__subkeyspaceitem@{db}__:").as_bytes(), key, b"\n", name].concat();
                self.publish_here(&channel, event.as_bytes());
            }
        }
        if classes.has(EventClass::SubkeySpaceEvent) {
            let channel = [format!("__subkeyspaceevent@{db}__:{event}|").as_bytes(), key].concat();
            self.publish_here(&channel, &list);
        }
    }

    /// Sends `message` to the subscribers of `channel` and of matching patterns. Returns the number of
    /// messages sent. A client with several matching subscriptions gets several.
    pub fn publish(&mut self, channel: &[u8], message: &[u8]) -> usize {
        self.send_to_subscribers(channel, message, self.config.cluster_enabled)
    }

    /// The same for a message that other nodes of a cluster do not get.
    fn publish_here(&mut self, channel: &[u8], message: &[u8]) {
        self.send_to_subscribers(channel, message, false);
    }

    fn send_to_subscribers(&mut self, channel: &[u8], message: &[u8], travels_on_bus: bool) -> usize {
        if self.subscriptions.is_empty() {
            return 0;
        }
        let listeners = self.hearers(SubscriptionKind::Channel, channel, travels_on_bus).collect();
        let shared = LazyCell::new(|| Message::encode_published(channel, message));
        let mut receivers = self.send_to(listeners, || Message::published(&[b"message"], shared.clone()));
        let patterns: Vec<Bytes> =
            self.subscriptions.matching(channel).map(|(pattern, _)| pattern.clone()).collect();
        for pattern in patterns {
            let listeners = self.hearers(SubscriptionKind::Pattern, &pattern, travels_on_bus).collect();
            receivers +=
                self.send_to(listeners, || Message::published(&[b"pmessage", &pattern], shared.clone()));
        }
        receivers
    }

    /// Clients of `proxy-port` get a primary's messages from that primary alone. At its successor they have subscribed
    /// since the failover, and may have newer messages already.
    pub fn publish_to_shard(&mut self, channel: &[u8], message: &[u8], from_other_primary: bool) -> usize {
        let listeners = self
            .hearers(SubscriptionKind::ShardChannel, channel, false)
            .filter(|id| !from_other_primary || !self.proxied_listeners.contains_key(id))
            .collect();
        self.send_to(listeners, || {
            Message::published(&[b"smessage"], Message::encode_published(channel, message))
        })
    }

    fn send_to(&mut self, listeners: Vec<ClientId>, message: impl FnOnce() -> Message) -> usize {
        if !listeners.is_empty() {
            let message = message();
            listeners.iter().for_each(|id| self.clients.push_message(*id, &message));
        }
        listeners.len()
    }

    fn hearers(
        &self,
        kind: SubscriptionKind,
        name: &[u8],
        travels_on_bus: bool,
    ) -> impl Iterator<Item = ClientId> {
        self.subscriptions.listeners(kind, name).filter(move |id| self.hears(*id, travels_on_bus))
    }

    /// The subscribers that get here what PUBLISH or SPUBLISH sends.
    fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> impl Iterator<Item = ClientId> {
        self.hearers(kind, name, self.config.cluster_enabled && kind != SubscriptionKind::ShardChannel)
    }

    /// The channels or patterns that have such subscribers, and match `pattern`.
    pub(crate) fn active_names(&self, kind: SubscriptionKind, pattern: &[u8]) -> Vec<Bytes> {
        let mut names = self.subscriptions.active(kind, pattern);
        names.retain(|name| self.subscribers(kind, name).next().is_some());
        names
    }

    /// What [`Engine::publish`] would return.
    pub(crate) fn count_receivers(&self, channel: &[u8]) -> usize {
        let of_pattern =
            |(pattern, _): (&Bytes, _)| self.subscribers(SubscriptionKind::Pattern, pattern).count();
        self.subscribers(SubscriptionKind::Channel, channel).count()
            + self.subscriptions.matching(channel).map(of_pattern).sum::<usize>()
    }

    /// Sentinels subscribe to their hello channel at each server that they monitor.
    pub fn is_watched_by_sentinel(&self) -> bool {
        self.subscribers(SubscriptionKind::Channel, b"__sentinel__:hello").next().is_some()
    }
}
