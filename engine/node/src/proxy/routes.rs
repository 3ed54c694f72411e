//! Which server has which slot, as the proxy sees it. Outside a cluster there is one primary, which has them
//! all.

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
    /// The version of the routes in which the server became a primary, or in which a link to it last broke.
    /// It may have lost writes from before that.
    pub since: u64,
    /// The digest of the server's slots, by which it can check that these routes are right about it.
    pub slots: i64,
}

#[derive(Default)]
pub(super) struct Routes {
    /// Counts the changes of owners, and the broken links to primaries.
    pub version: u64,
    /// The version in which the set of primaries has last changed.
    pub primaries_since: u64,
    pub primaries: BTreeMap<ServerId, Primary>,
    /// The first slot of each range, and its owner.
    ranges: Vec<(u16, Option<ServerId>)>,
    /// The primary of this node's shard.
    pub own_primary: Option<ServerId>,
    /// In a cluster, the healthy replicas of each primary, apart from this node.
    replicas: BTreeMap<ServerId, Vec<NodeAddress>>,
    ids: BTreeMap<NodeAddress, ServerId>,
    addresses: BTreeMap<ServerId, NodeAddress>,
    last_id: u32,
    source: Source,
    /// In a chain of replicas, the server further up that a refusal has named. Requests go there instead of
    /// to the replica that this server follows.
    upstream: Option<NodeAddress>,
}

/// What the routes were made from.
#[derive(Default, PartialEq)]
enum Source {
    #[default]
    Nothing,
    /// The cluster's routing table, in this version.
    Cluster(u64),
    Primary,
    ReplicaOf(NodeAddress),
}

impl Routes {
    /// Rebuilds the routes if the server's role, its primary or the cluster's routing table has changed.
    #[inline]
    pub fn refresh(&mut self, engine: &Engine) {
        let is_current = match &self.source {
            _ if engine.config.cluster_enabled => self.source == Source::Cluster(engine.routing_version),
            Source::Primary => engine.serves_proxies(),
            Source::ReplicaOf(primary) => engine.node_status.known_primary(&engine.config) == Some(primary),
            Source::Nothing | Source::Cluster(_) => {
                !engine.serves_proxies() && engine.node_status.known_primary(&engine.config).is_none()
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
            _ if engine.serves_proxies() => Source::Primary,
            Some(primary) => Source::ReplicaOf(primary.clone()),
            None => Source::Nothing,
        };
        match engine.routing.as_deref() {
            Some(routing) => self.follow_cluster(routing),
            None => self.follow_primary(),
        }
    }

    /// Moves up a chain of replicas to the server that a refusal has named. With `None`, that server has
    /// failed, and the search starts again at this server's own primary.
    pub fn follow_chain(&mut self, upstream: Option<NodeAddress>) {
        if matches!(self.source, Source::ReplicaOf(_)) && upstream != self.upstream {
            self.upstream = upstream;
            self.follow_primary();
        }
    }

    /// Notes that a link to the server has broken. The server may have restarted and lost writes, so WAIT
    /// must not vouch for earlier ones.
    pub fn note_break(&mut self, server: ServerId) {
        if let Some(primary) = self.primaries.get_mut(&server) {
            self.version += 1;
            primary.since = self.version;
        }
    }

    /// Builds the routes outside a cluster, where one range has all slots.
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
        self.replicas.clear();
        for (replica, primary) in &routing.other_replicas {
            if let Some(primary) = self.ids.get(&routing.address(*primary)) {
                self.replicas.entry(*primary).or_default().push(routing.address(*replica));
            }
        }
        self.set_ranges(ranges)
    }

    fn set_ranges(&mut self, ranges: Vec<(u16, Option<ServerId>)>) {
        // A new version makes clients drain their queues and drop their caches, so it needs a real change.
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

    /// The id of the server at an address. An unknown address gets a new id.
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

    pub fn replica_count(&self, primary: ServerId) -> usize {
        self.replicas.get(&primary).map_or(0, Vec::len)
    }

    /// One of the replicas of a primary. Consecutive numbers give each of them in turn.
    pub fn replica(&mut self, primary: ServerId, number: usize) -> Option<ServerId> {
        let replicas = self.replicas.get(&primary)?;
        let address = &replicas[number % replicas.len()];
        match self.ids.get(address) {
            Some(id) => Some(*id),
            None => Some(self.id_of(&address.clone())),
        }
    }

    pub fn has_all_slots(&self) -> bool {
        !self.ranges.is_empty() && self.ranges.iter().all(|(_, owner)| owner.is_some())
    }

    /// The primary for a request that any primary can answer: this server, or else its own primary, or else
    /// any other.
    pub fn nearest_primary(&self) -> Option<ServerId> {
        let near = [THIS_SERVER]
            .into_iter()
            .chain(self.own_primary)
            .find(|server| self.primaries.contains_key(server));
        near.or(self.primaries.keys().next().copied())
    }
}
