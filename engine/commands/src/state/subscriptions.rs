//! Which clients are subscribed to which channels. Shard channels are stored by slot, so that a node which
//! loses a slot can find their subscribers.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_base::allocation::{allocation_bytes, btree_bytes, btree_pair_bytes};
use squall_store::{Slot, glob_match, slot_of};

use crate::{ClientId, Config};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubscriptionKind {
    Channel,
    /// All channels that match a pattern.
    Pattern,
    /// A channel of the shard that owns its slot.
    ShardChannel,
}

impl SubscriptionKind {
    pub(crate) const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::ShardChannel];
}

type Listeners = BTreeMap<Bytes, BTreeSet<ClientId>>;

/// All subscriptions, by channel and by client.
#[derive(Default)]
pub struct Subscriptions {
    channels: Listeners,
    patterns: Listeners,
    shard_channels: BTreeMap<Slot, Listeners>,
    /// The number of shard channels in all slots.
    shard_channels_len: usize,
    by_client: BTreeMap<ClientId, Subscribed>,
    heap_bytes: usize,
    /// The clients with subscriptions or tracking at either end of a proxy's link. True for the link itself.
    pub(crate) proxied: BTreeMap<ClientId, bool>,
    /// A cluster bus takes published messages to all nodes.
    pub(crate) has_bus: bool,
}

/// The subscriptions of one client.
#[derive(Default)]
struct Subscribed {
    channels: BTreeSet<Bytes>,
    patterns: BTreeSet<Bytes>,
    shard_channels: BTreeSet<Bytes>,
    name_bytes: usize,
}

/// The number of subscriptions of each kind.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct SubscriptionCounts {
    pub channels: usize,
    pub patterns: usize,
    pub shard_channels: usize,
}

/// Memory of a name in a client's list: the text, the count of its owners, and its share of the B-tree.
fn subscription_bytes(name: &[u8]) -> usize {
    allocation_bytes(name.len()) + allocation_bytes(3 * size_of::<usize>()) + btree_pair_bytes::<Bytes, ()>()
}

/// Memory of a channel with this many subscribers, without its name.
fn channel_bytes(clients: usize) -> usize {
    clients.min(1) * btree_pair_bytes::<Bytes, BTreeSet<ClientId>>() + btree_bytes::<ClientId, ()>(clients)
}

impl Subscriptions {
    pub(crate) fn new(config: &Config) -> Subscriptions {
        Subscriptions { has_bus: config.has_cluster_bus(), ..Subscriptions::default() }
    }

    /// Returns false if the client was already subscribed.
    pub fn add(&mut self, client: ClientId, kind: SubscriptionKind, name: &[u8]) -> bool {
        let subscribed = self.by_client.entry(client).or_default();
        if subscribed.names(kind).contains(name) {
            return false;
        }
        let name = Bytes::copy_from_slice(name);
        subscribed.names_mut(kind).insert(name.clone());
        subscribed.name_bytes += name.len();
        self.heap_bytes += subscription_bytes(&name);
        let listeners = match kind {
            SubscriptionKind::Channel => &mut self.channels,
            SubscriptionKind::Pattern => &mut self.patterns,
            SubscriptionKind::ShardChannel => self.shard_channels.entry(slot_of(&name)).or_default(),
        };
        let clients = listeners.entry(name).or_default();
        self.shard_channels_len += usize::from(kind == SubscriptionKind::ShardChannel && clients.is_empty());
        self.heap_bytes -= channel_bytes(clients.len());
        clients.insert(client);
        self.heap_bytes += channel_bytes(clients.len());
        true
    }

    /// Returns false if the client was not subscribed.
    pub fn remove(&mut self, client: ClientId, kind: SubscriptionKind, name: &[u8]) -> bool {
        let Some(subscribed) = self.by_client.get_mut(&client) else { return false };
        if !subscribed.names_mut(kind).remove(name) {
            return false;
        }
        subscribed.name_bytes -= name.len();
        if subscribed.is_empty() {
            self.by_client.remove(&client);
        }
        self.remove_listener(client, kind, name);
        true
    }

    /// Removes the subscriptions of a client that has disconnected or called RESET.
    pub fn forget(&mut self, client: ClientId) {
        self.proxied.remove(&client);
        let Some(subscribed) = self.by_client.remove(&client) else { return };
        for kind in SubscriptionKind::ALL {
            subscribed.names(kind).iter().for_each(|name| self.remove_listener(client, kind, name));
        }
    }

    /// The subscriptions of a client, in order.
    pub fn names_of(&self, client: ClientId, kind: SubscriptionKind) -> Vec<Bytes> {
        self.by_client
            .get(&client)
            .map_or(Vec::new(), |subscribed| subscribed.names(kind).iter().cloned().collect())
    }

    /// How many subscriptions a client has, and the bytes of their names.
    pub fn size_of(&self, client: ClientId) -> (usize, usize) {
        let size = |all: &Subscribed| {
            (all.channels.len() + all.patterns.len() + all.shard_channels.len(), all.name_bytes)
        };
        self.by_client.get(&client).map_or((0, 0), size)
    }

    pub fn counts_of(&self, client: ClientId) -> SubscriptionCounts {
        self.by_client.get(&client).map_or(SubscriptionCounts::default(), |subscribed| SubscriptionCounts {
            channels: subscribed.channels.len(),
            patterns: subscribed.patterns.len(),
            shard_channels: subscribed.shard_channels.len(),
        })
    }

    /// The numbers of channels and patterns that have subscribers.
    pub fn counts(&self) -> SubscriptionCounts {
        SubscriptionCounts {
            channels: self.channels.len(),
            patterns: self.patterns.len(),
            shard_channels: self.shard_channels_len,
        }
    }

    /// The number of subscribed clients.
    pub fn clients(&self) -> usize {
        self.by_client.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    /// The subscribers of exactly this name, in order of arrival.
    pub fn listeners(&self, kind: SubscriptionKind, name: &[u8]) -> impl Iterator<Item = ClientId> + '_ {
        self.listeners_of(kind, name).into_iter().flatten().copied()
    }

    pub fn has(&self, client: ClientId, kind: SubscriptionKind, name: &[u8]) -> bool {
        self.listeners_of(kind, name).is_some_and(|listeners| listeners.contains(&client))
    }

    fn listeners_of(&self, kind: SubscriptionKind, name: &[u8]) -> Option<&BTreeSet<ClientId>> {
        match kind {
            SubscriptionKind::Channel => self.channels.get(name),
            SubscriptionKind::Pattern => self.patterns.get(name),
            SubscriptionKind::ShardChannel => self.shard_channels.get(&slot_of(name))?.get(name),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes
    }

    /// The patterns that match a channel, and their subscribers.
    pub fn matching<'a>(
        &'a self,
        channel: &'a [u8],
    ) -> impl Iterator<Item = (&'a Bytes, &'a BTreeSet<ClientId>)> {
        self.patterns.iter().filter(move |(pattern, _)| glob_match(pattern, channel))
    }

    /// The channels or patterns of a kind, in order, each with its subscribers.
    pub(super) fn all(&self, kind: SubscriptionKind) -> impl Iterator<Item = (&Bytes, &BTreeSet<ClientId>)> {
        let (whole, by_slot) = match kind {
            SubscriptionKind::Channel => (Some(&self.channels), None),
            SubscriptionKind::Pattern => (Some(&self.patterns), None),
            SubscriptionKind::ShardChannel => (None, Some(self.shard_channels.values())),
        };
        whole.into_iter().chain(by_slot.into_iter().flatten()).flatten()
    }

    /// The subscribers of any shard channel in a slot.
    pub fn listeners_of_slot(&self, slot: Slot) -> BTreeSet<ClientId> {
        self.shard_channels.get(&slot).into_iter().flat_map(Listeners::values).flatten().copied().collect()
    }

    /// Removes all subscriptions to channels of a slot that another node has taken over, and returns them.
    pub fn remove_slot(&mut self, slot: Slot) -> Vec<(ClientId, Bytes)> {
        let mut removed = Vec::new();
        for (name, listeners) in self.shard_channels.get(&slot).into_iter().flatten() {
            removed.extend(listeners.iter().map(|client| (*client, name.clone())));
        }
        removed.retain(|(client, name)| self.remove(*client, SubscriptionKind::ShardChannel, name));
        removed
    }

    /// Removes a client from the subscribers of a channel.
    fn remove_listener(&mut self, client: ClientId, kind: SubscriptionKind, name: &[u8]) {
        let clients = self.listeners_of(kind, name).expect("the client is subscribed").len();
        self.heap_bytes -= subscription_bytes(name) + channel_bytes(clients) - channel_bytes(clients - 1);
        let slot = slot_of(name);
        let listeners = match kind {
            SubscriptionKind::Channel => &mut self.channels,
            SubscriptionKind::Pattern => &mut self.patterns,
            SubscriptionKind::ShardChannel => {
                self.shard_channels.get_mut(&slot).expect("the slot has subscribers")
            }
        };
        let clients = listeners.get_mut(name).expect("the channel has subscribers");
        clients.remove(&client);
        if clients.is_empty() {
            listeners.remove(name);
            self.shard_channels_len -= usize::from(kind == SubscriptionKind::ShardChannel);
        }
        if kind == SubscriptionKind::ShardChannel && listeners.is_empty() {
            self.shard_channels.remove(&slot);
        }
    }
}

impl SubscriptionCounts {
    pub fn total(self) -> usize {
        self.channels + self.patterns + self.shard_channels
    }
}

impl Subscribed {
    fn names(&self, kind: SubscriptionKind) -> &BTreeSet<Bytes> {
        match kind {
            SubscriptionKind::Channel => &self.channels,
            SubscriptionKind::Pattern => &self.patterns,
            SubscriptionKind::ShardChannel => &self.shard_channels,
        }
    }

    fn names_mut(&mut self, kind: SubscriptionKind) -> &mut BTreeSet<Bytes> {
        match kind {
            SubscriptionKind::Channel => &mut self.channels,
            SubscriptionKind::Pattern => &mut self.patterns,
            SubscriptionKind::ShardChannel => &mut self.shard_channels,
        }
    }

    fn is_empty(&self) -> bool {
        self.channels.is_empty() && self.patterns.is_empty() && self.shard_channels.is_empty()
    }
}
