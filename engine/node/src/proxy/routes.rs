//! Which server has which slot, as the proxy sees it. Outside a cluster there is one primary, which has them all.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_commands::Engine;
use squall_commands::cluster::{NodeAddress, Routing, SlotOwner};
use squall_store::{SLOT_COUNT, Slot};

/// Names a server while it is known. Numbers are not used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ServerId(u32);

pub(super) const THIS_SERVER: ServerId = ServerId(0);

/// A server that has slots.
#[derive(Clone, Copy)]
pub(super) struct Primary {
    /// The version of the routes in which it has become one.
    pub since: u64,
    /// The digest of its slots.
    pub slots: i64,
}

#[derive(Default)]
pub(super) struct Routes {
    /// Counts the changes of owners.
    pub version: u64,
    /// The version in which the set of primaries has last changed.
    pub primaries_since: u64,
    pub primaries: BTreeMap<ServerId, Primary>,
    /// The first slot of each range, and its owner.
    ranges: Vec<(u16, Option<ServerId>)>,
    /// The primary of this node's shard.
    own_primary: Option<ServerId>,
    ids: BTreeMap<NodeAddress, ServerId>,
    addresses: BTreeMap<ServerId, NodeAddress>,
    last_id: u32,
    source: Source,
    /// The primary of this replica's primary, which is a replica itself.
    upstream: Option<NodeAddress>,
}

/// What the routes were made from.
#[derive(Default, PartialEq)]
enum Source {
    #[default]
    Nothing,
    Cluster(u64),
    Primary,
    ReplicaOf(NodeAddress),
}

impl Routes {
    /// Follows the engine.
    #[inline]
    pub fn refresh(&mut self, engine: &Engine) {
        let is_current = match &self.source {
            _ if engine.config.cluster_enabled => self.source == Source::Cluster(engine.routing_version),
            Source::Primary => engine.serves_as_primary(),
            Source::ReplicaOf(primary) => engine.node_status.known_primary(&engine.config) == Some(primary),
            Source::Nothing | Source::Cluster(_) => {
                !engine.serves_as_primary() && engine.node_status.known_primary(&engine.config).is_none()
            }
        };
        if !is_current {
            self.rebuild(engine);
        }
    }

    fn rebuild(&mut self, engine: &Engine) {
        self.upstream = None;
        self.source = match engine.node_status.known_primary(&engine.config) {
            _ if engine.config.cluster_enabled => Source::Cluster(engine.routing_version),
            _ if engine.serves_as_primary() => Source::Primary,
            Some(primary) => Source::ReplicaOf(primary.clone()),
            None => Source::Nothing,
        };
        match engine.routing.as_deref() {
            Some(routing) => self.follow_cluster(routing),
            None => self.follow_primary(),
        }
    }

    /// Another replica has named its primary, or the server that it had named has failed.
    pub fn follow_chain(&mut self, upstream: Option<NodeAddress>) {
        if matches!(self.source, Source::ReplicaOf(_)) && upstream != self.upstream {
            self.upstream = upstream;
            self.follow_primary();
        }
    }

    /// A link to the server has broken. It may have restarted, and lost writes.
    pub fn note_break(&mut self, server: ServerId) {
        if let Some(primary) = self.primaries.get_mut(&server) {
            self.version += 1;
            primary.since = self.version;
        }
    }

    fn follow_primary(&mut self) {
        let address = match &self.source {
            Source::ReplicaOf(primary) => Some(self.upstream.clone().unwrap_or_else(|| primary.clone())),
            _ => None,
        };
        self.keep_only(|known| Some(known) == address.as_ref());
        self.own_primary = address.map(|address| self.id_of(&address));
        self.set_ranges(vec![(
            0,
            self.own_primary.or((self.source == Source::Primary).then_some(THIS_SERVER)),
        )])
    }

    fn follow_cluster(&mut self, routing: &Routing) {
        let members: BTreeSet<_> = routing.addresses.iter().collect();
        self.keep_only(|known| members.contains(known));
        self.own_primary = routing.my_primary.map(|number| self.id_of(&routing.address(number)));
        let ranges = routing.ranges_within(0, SLOT_COUNT as u16 - 1).map(|(first, _, owner)| match owner {
            SlotOwner::Unassigned => (first, None),
            SlotOwner::ThisNode => (first, Some(THIS_SERVER)),
            SlotOwner::OtherNode(number) => (first, Some(self.id_of(&routing.address(number)))),
        });
        let ranges = ranges.collect();
        self.set_ranges(ranges)
    }

    fn set_ranges(&mut self, ranges: Vec<(u16, Option<ServerId>)>) {
        if ranges == self.ranges {
            return;
        }
        self.version += 1;
        let before = std::mem::take(&mut self.primaries);
        let ends = ranges.iter().skip(1).map(|(next, _)| *next).chain([SLOT_COUNT as u16]);
        for ((first, owner), end) in ranges.iter().zip(ends) {
            let Some(owner) = owner else { continue };
            let since = before.get(owner).map_or(self.version, |primary| primary.since);
            let primary = self.primaries.entry(*owner).or_insert(Primary { since, slots: 0 });
            primary.slots = Routing::digest_with(primary.slots, *first, end - 1);
        }
        if !before.keys().eq(self.primaries.keys()) {
            self.primaries_since = self.version;
        }
        self.ranges = ranges;
    }

    fn keep_only(&mut self, is_known: impl Fn(&NodeAddress) -> bool) {
        self.ids.retain(|address, _| is_known(address));
        self.addresses.retain(|_, address| is_known(address));
    }

    pub fn id_of(&mut self, address: &NodeAddress) -> ServerId {
        if let Some(id) = self.ids.get(address) {
            return *id;
        }
        self.last_id += 1;
        self.ids.insert(address.clone(), ServerId(self.last_id));
        self.addresses.insert(ServerId(self.last_id), address.clone());
        ServerId(self.last_id)
    }

    pub fn address(&self, server: ServerId) -> Option<Address> {
        self.addresses.get(&server).map(|(host, port)| Address { host: host.clone(), port: *port })
    }

    #[inline]
    pub fn owner(&self, slot: Slot) -> Option<ServerId> {
        let after = self.ranges.partition_point(|(first, _)| *first <= slot.number());
        self.ranges.get(after.checked_sub(1)?)?.1
    }

    pub fn has_all_slots(&self) -> bool {
        !self.ranges.is_empty() && self.ranges.iter().all(|(_, owner)| owner.is_some())
    }

    /// This server, else its own primary, else any.
    pub fn nearest_primary(&self) -> Option<ServerId> {
        let near = [THIS_SERVER]
            .into_iter()
            .chain(self.own_primary)
            .find(|server| self.primaries.contains_key(server));
        near.or(self.primaries.keys().next().copied())
    }
}
