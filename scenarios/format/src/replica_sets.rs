//! Independent primaries in one scenario, as for Redlock. Each forms a replica set with its replicas, and is judged
//! alone.

use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;

use crate::file::{ClientGroup, Scenario};
use crate::sentinel_group::SentinelGroup;

impl Scenario {
    /// Returns the primary that a group of sentinels watches.
    pub fn watched_primary(&self, group: &SentinelGroup) -> String {
        let first = || {
            let mut nodes = self.nodes.iter().map(|node| node.get_ref());
            nodes.find(|node| node.replica_of.is_none()).expect("a chain of replicas ends").name.clone()
        };
        group.watch.clone().unwrap_or_else(first)
    }

    /// Returns the primary that this node follows at the start, directly or through others. It gives the set its name.
    pub fn replica_set_of<'a>(&'a self, node: &'a str) -> &'a str {
        let primary_of = |name: &&str| {
            self.nodes.iter().map(Spanned::get_ref).find(|spec| spec.name == *name)?.replica_of.as_deref()
        };
        // The limit ends the walk in a file whose replicas follow each other in a cycle.
        std::iter::successors(Some(node), primary_of).take(self.nodes.len()).last().unwrap_or(node)
    }

    /// Tells whether the nodes that must agree belong to several replica sets.
    pub fn has_independent_primaries(&self) -> bool {
        // The primaries of a cluster or of sites serve one data set together.
        if self.cluster.is_some() || !self.sites.is_empty() {
            return false;
        }
        let nodes = || self.nodes.iter().map(Spanned::get_ref);
        let mut directives = self.server.keys().chain(nodes().flat_map(|spec| spec.config.keys()));
        // These directives connect nodes without `replica_of`, so each node would wrongly look independent.
        if directives.any(|name| ["group-members", "replicaof", "slaveof"].contains(&name.as_str())) {
            return false;
        }
        let judged = nodes().filter(|spec| !self.recovery.without.contains(&spec.name));
        judged.map(|spec| self.replica_set_of(&spec.name)).collect::<BTreeSet<_>>().len() > 1
    }

    /// Finds clients that would use one key at two independent primaries, and what to do about it. The checkers would
    /// take the two for one value.
    pub(crate) fn shared_keys_fault(&self) -> Option<(&Spanned<ClientGroup>, String)> {
        // Servers with `shards` can form a cluster without `[cluster]`. To clients each is a primary that has all keys.
        let share_their_keys =
            self.server.contains_key("shards") && self.server.contains_key("cluster-seeds");
        if share_their_keys || !self.has_independent_primaries() {
            return None;
        }
        // The keys of a group follow from its kind of work and its database. This maps those to the first replica set
        // at which they are used.
        let mut homes = BTreeMap::new();
        self.clients.iter().find_map(|group| {
            let work = &group.get_ref().work;
            let mut sets = work.write_to.iter().chain(&work.read_from).map(|node| self.replica_set_of(node));
            let own = sets.next()?;
            if let Some(other) = sets.find(|other| *other != own) {
                let advice = "write_to and read_from must name the nodes of one of them";
                return Some((group, format!("`{own}` and `{other}` are independent primaries; {advice}")));
            }
            let other = *homes.entry((work.kind.name_and_meaning().0, work.database)).or_insert(own);
            let message = format!(
                "clients use the same keys at `{other}` and `{own}`; give each group its own `database`"
            );
            // Clients that only append have a key each, so their groups share none.
            (other != own && !work.kind.is_append_only()).then_some((group, message))
        })
    }
}
