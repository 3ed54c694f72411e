//! `shards` in a cluster: one server that runs several nodes, each on a thread of its own. All have the server's
//! configuration, and differ only in their [`Shard`].

use squall_store::{SLOT_COUNT, Slot};

use crate::{BUS_PORT_OFFSET, Config};

/// The place of a node in its server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shard {
    pub index: u16,
    pub count: u16,
    /// The node only reads the files that a standalone server of release 0.2.0 has kept for this shard. Such shards had
    /// equal ranges of slots.
    pub has_fixed_slots: bool,
}

impl Shard {
    /// The first and the last slot of a shard with fixed slots. Stored data depends on this.
    pub fn slots(index: u16, count: u16) -> (Slot, Slot) {
        let first = |index: u16| SLOT_COUNT * usize::from(index) / usize::from(count);
        (Slot::at(first(index)), Slot::at(first(index + 1) - 1))
    }

    pub fn others(self) -> impl Iterator<Item = u16> {
        (0..self.count).filter(move |other| *other != self.index)
    }
}

impl Config {
    /// The configuration of one of this server's nodes.
    pub fn for_shard(&self, index: u16, count: u16) -> Config {
        let shard = Shard { index, count, has_fixed_slots: !self.cluster_enabled };
        Config { cluster_enabled: true, shard: Some(shard), ..self.clone() }
    }

    /// The inverse of [`Config::for_shard`].
    pub fn of_server(&self) -> Config {
        Config { cluster_enabled: self.has_cluster_bus(), shard: None, ..self.clone() }
    }

    /// `cluster-enabled` as the user has set it. The field itself says whether keys are routed by their slots.
    #[inline]
    pub fn has_cluster_bus(&self) -> bool {
        self.cluster_enabled && !self.has_fixed_slots()
    }

    /// Whether this node serves clients as a proxy. Each shard of a server does, at the server's ordinary port.
    #[inline]
    pub fn has_proxy_port(&self) -> bool {
        self.shard.is_some() || self.proxy_port != 0 || self.tls_proxy_port != 0
    }

    /// See [`Shard::has_fixed_slots`].
    #[inline]
    pub fn has_fixed_slots(&self) -> bool {
        matches!(self.shard, Some(Shard { has_fixed_slots: true, .. }))
    }

    /// Whether this node does what a server does once, such as accepting its clients.
    pub fn is_first_shard(&self) -> bool {
        self.shard.is_none_or(|shard| shard.index == 0)
    }

    /// The port at which other nodes reach a shard of this server. With fixed slots it only names the shard.
    pub fn port_of_shard(&self, index: u16) -> u16 {
        match self.shards_port {
            _ if !self.has_cluster_bus() => index,
            0 => self.client_port_of_members().1.saturating_add(1 + index),
            first => first.saturating_add(index),
        }
    }

    /// The first shard has that of an ordinary node, so that either can be the other's seed.
    pub fn bus_port_of_shard(&self, index: u16) -> Option<u16> {
        match self.cluster_port {
            0 => self.client_port_of_members().1.checked_add(BUS_PORT_OFFSET + index),
            first => first.checked_add(index),
        }
    }

    /// Why this server cannot have several shards.
    pub(crate) fn shards_conflict(&self) -> Option<String> {
        let reason = if self.shards == 1 {
            return None;
        } else if !self.has_cluster_bus() {
            return Some(
                "'shards' needs 'cluster-enabled yes'. For more cores outside a cluster, set 'threads'"
                    .into(),
            );
        } else if self.may_have_threads() {
            "'threads' or 'io-threads': each shard does the I/O of its clients"
        } else if !self.group_members.is_empty() || self.cluster_groups {
            "'group-members' or 'cluster-groups': each member of a group needs a process of its own"
        } else if !self.site_id.is_empty() {
            "'site-id': run such a site as a cluster of servers with one shard each"
        } else {
            return self.cluster_of_shards_conflict().map(|reason| format!("'shards' in a cluster {reason}"));
        };
        Some(format!("'shards' in a cluster cannot be combined with {reason}"))
    }

    fn cluster_of_shards_conflict(&self) -> Option<String> {
        let count = self.shards;
        let announced = [
            self.cluster_announce_port,
            self.cluster_announce_tls_port,
            self.cluster_announce_bus_port,
            self.cluster_announce_client_port,
            self.cluster_announce_client_tls_port,
            self.replica_announce_port,
        ];
        let own = [
            self.port,
            self.tls_port,
            self.proxy_port,
            self.tls_proxy_port,
            self.memcached_port,
            self.tls_memcached_port,
            self.metrics_port,
        ];
        let (first, last) = (self.port_of_shard(0), self.port_of_shard(count - 1));
        Some(if self.cluster_seeds.is_empty() {
            "needs 'cluster-seeds': only the manager keeps the copies of a shard in different processes"
                .to_owned()
        } else if self.tls_cluster != self.tls_replication {
            "needs 'tls-cluster' and 'tls-replication' alike: a shard has one port for both".to_owned()
        } else if announced != [0; 6] {
            "cannot announce a port: each shard has its own".to_owned()
        } else if last == u16::MAX || self.bus_port_of_shard(count - 1).is_none() {
            "needs ports beyond the last one: lower 'shards-port' or 'cluster-port'".to_owned()
        } else {
            let taken = own.into_iter().find(|port| (first..=last).contains(port))?;
            format!("needs the ports {first} to {last}, but {taken} has another use: set 'shards-port'")
        })
    }
}
