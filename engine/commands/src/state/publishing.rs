//! Sends messages and keyspace events to their subscribers.

use std::cell::LazyCell;

use bytes::Bytes;
use squall_store::Slot;

use super::frontend::IMPORTED;
use super::message::Message;
use super::subscriptions::{SubscriptionKind, Subscriptions};
use crate::config::EventClass;
use crate::{ClientId, Clients, Config, Session};

/// The channel on which sentinels announce themselves and their primary.
pub(crate) const SENTINEL_CHANNEL: &[u8] = b"__sentinel__:hello";

impl Subscriptions {
    /// Publishes the event of a key, in the forms that `notify-keyspace-events` asks for. `subkeys`: the fields of the
    /// hash that it is about. Other nodes of a cluster do not get it.
    pub(crate) fn publish_event(
        &self,
        clients: &mut Clients,
        config: &Config,
        event: &str,
        (db, key): (usize, &[u8]),
        subkeys: &[Bytes],
    ) {
        let classes = config.notify_keyspace_events;
        let mut publish = |channel: &[u8], message: &[u8]| self.publish(clients, channel, message, false);
        if classes.has(EventClass::Keyspace) {
            let channel = [format!("__keyspace@{db}__:").as_bytes(), key].concat();
            publish(&channel, event.as_bytes());
        }
        if classes.has(EventClass::Keyevent) {
            publish(format!("__keyevent@{db}__:{event}").as_bytes(), key);
        }
        if subkeys.is_empty() {
            return;
        }
        let named = |name: &[u8]| [format!("{}:", name.len()).as_bytes(), name].concat();
        let list = subkeys.iter().map(|name| named(name)).collect::<Vec<_>>().join(&b',');
        if classes.has(EventClass::SubkeySpace) {
            let channel = [format!("__subkeyspace@{db}__:").as_bytes(), key].concat();
            publish(&channel, &[event.as_bytes(), b"|", &list].concat());
        }
        if classes.has(EventClass::SubkeyEvent) {
            let channel = format!("__subkeyevent@{db}__:{event}");
            publish(channel.as_bytes(), &[&named(key)[..], b"|", &list].concat());
        }
        if classes.has(EventClass::SubkeySpaceItem) {
            for name in subkeys {
                let channel = [format!("__subkeyspaceitem@{db}__:").as_bytes(), key, b"\n", name].concat();
                publish(&channel, event.as_bytes());
            }
        }
        if classes.has(EventClass::SubkeySpaceEvent) {
            let channel = [format!("__subkeyspaceevent@{db}__:{event}|").as_bytes(), key].concat();
            publish(&channel, &list);
        }
    }

    /// Returns the number of messages sent. `on_bus`: the cluster bus takes it to the other nodes, too.
    pub(crate) fn publish(
        &self,
        clients: &mut Clients,
        channel: &[u8],
        message: &[u8],
        on_bus: bool,
    ) -> usize {
        if self.is_empty() {
            return 0;
        }
        let listeners = self.hearers(SubscriptionKind::Channel, channel, on_bus);
        let shared = LazyCell::new(|| Message::encode_published(channel, message));
        let mut receivers = send_to(clients, listeners, || Message::published(&[b"message"], shared.clone()));
        for (pattern, _) in self.matching(channel) {
            let listeners = self.hearers(SubscriptionKind::Pattern, pattern, on_bus);
            receivers +=
                send_to(clients, listeners, || Message::published(&[b"pmessage", pattern], shared.clone()));
        }
        receivers
    }

    /// Clients of `proxy-port` get a primary's messages from that primary alone. At its successor they have subscribed
    /// since the failover, and may have newer messages already.
    pub fn publish_to_shard(
        &self,
        clients: &mut Clients,
        channel: &[u8],
        message: &[u8],
        from_other_primary: bool,
    ) -> usize {
        let listeners = self
            .hearers(SubscriptionKind::ShardChannel, channel, false)
            .filter(|id| !from_other_primary || !self.proxied.contains_key(id));
        send_to(clients, listeners, || {
            Message::published(&[b"smessage"], Message::encode_published(channel, message))
        })
    }

    fn hearers(&self, kind: SubscriptionKind, name: &[u8], on_bus: bool) -> impl Iterator<Item = ClientId> {
        self.listeners(kind, name).filter(move |id| self.hears(*id, on_bus))
    }

    /// The subscribers that get here what PUBLISH or SPUBLISH sends.
    pub(crate) fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> impl Iterator<Item = ClientId> {
        self.hearers(kind, name, self.is_on_bus(kind))
    }

    fn is_on_bus(&self, kind: SubscriptionKind) -> bool {
        self.has_bus && kind != SubscriptionKind::ShardChannel
    }

    /// The channels or patterns that have such subscribers, and match `pattern`.
    pub(crate) fn active_names(&self, kind: SubscriptionKind, pattern: &[u8]) -> Vec<&Bytes> {
        let on_bus = self.is_on_bus(kind);
        self.all(kind)
            .filter(|(name, _)| squall_store::glob_match(pattern, name))
            .filter(|(_, clients)| {
                self.proxied.is_empty() || clients.iter().any(|id| self.hears(*id, on_bus))
            })
            .map(|(name, _)| name)
            .collect()
    }

    /// What [`Subscriptions::publish`] would return.
    pub(crate) fn count_receivers(&self, channel: &[u8]) -> usize {
        let of_pattern =
            |(pattern, _): (&Bytes, _)| self.subscribers(SubscriptionKind::Pattern, pattern).count();
        self.subscribers(SubscriptionKind::Channel, channel).count()
            + self.matching(channel).map(of_pattern).sum::<usize>()
    }

    /// Sentinels subscribe to their hello channel at each server that they monitor.
    pub fn sentinels(&self) -> impl Iterator<Item = ClientId> {
        self.subscribers(SubscriptionKind::Channel, SENTINEL_CHANNEL)
    }

    pub fn is_watched_by_sentinel(&self) -> bool {
        self.sentinels().next().is_some()
    }

    /// Unsubscribes all clients from the shard channels of a slot that another node has taken over, and tells
    /// them.
    pub fn unsubscribe_slot(&mut self, clients: &mut Clients, slot: Slot) {
        for (id, name) in self.remove_slot(slot) {
            if self.proxied.contains_key(&id) {
                // It has subscribed at every shard.
                self.add(id, SubscriptionKind::ShardChannel, &name);
                continue;
            }
            let counts = self.counts_of(id);
            let Some(client) = clients.get_mut(id) else { continue };
            client.session.is_subscribed = counts.total() > 0;
            let protocol = client.session.protocol;
            let message = Message::confirmation("sunsubscribe", Some(&name), counts.shard_channels, protocol);
            clients.push_message(id, &message);
        }
    }

    /// Notes that a client with subscriptions or tracking is at one end of a link.
    pub(crate) fn note_listener(&mut self, session: &Session) {
        if !session.frontend.is_direct() {
            self.proxied.insert(session.id, session.frontend.is_link());
        }
    }

    /// This server has become a replica. It would report its primary's writes as events of its own, and the expiry of a
    /// key as DEL. The proxy ignores the last message, behind which the link closes.
    pub(crate) fn end_subscribed_links(&self, clients: &mut Clients) {
        for (id, _) in self.proxied.iter().filter(|(_, is_link)| **is_link) {
            if clients.get(*id).is_some_and(|link| link.session.is_subscribed) {
                clients.push_message(*id, &Message::of(&[b"demoted"]));
                clients.get_mut(*id).into_iter().for_each(|link| link.session.close_after_reply = true);
            }
        }
    }

    /// Tells the links with shard channels in a slot that their messages come from this node now.
    pub(crate) fn announce_import(&self, clients: &mut Clients, slot: Slot) {
        for id in self.listeners_of_slot(slot) {
            if self.is_link(id) {
                let message = Message::of(&[IMPORTED, slot.number().to_string().as_bytes()]);
                clients.push_message(id, &message);
            }
        }
    }

    /// Whether a listener gets a message from this server. A client of `proxy-port` gets its messages over links from the
    /// primaries, except those that the cluster bus brings to every node anyway.
    #[inline]
    pub(crate) fn hears(&self, listener: ClientId, on_bus: bool) -> bool {
        self.proxied.get(&listener).is_none_or(|is_link| *is_link != on_bus)
    }

    pub(crate) fn is_link(&self, listener: ClientId) -> bool {
        self.proxied.get(&listener) == Some(&true)
    }
}

/// Returns the number of listeners. Without one, the message is not encoded.
fn send_to(
    clients: &mut Clients,
    listeners: impl Iterator<Item = ClientId>,
    message: impl FnOnce() -> Message,
) -> usize {
    let message = LazyCell::new(message);
    listeners.inspect(|id| clients.push_message(*id, &message)).count()
}
