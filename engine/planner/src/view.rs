//! What the planner knows of a cluster. Nodes and shards are named by their places in the view.

use std::collections::BTreeMap;

/// What a slot weighs beside its keys, in bytes. So a cluster without data is even in its number of slots.
pub const SLOT_WEIGHT: u64 = 64;

#[derive(Clone, Debug, Default)]
pub struct View {
    pub policy: Policy,
    pub nodes: Vec<Node>,
    /// Each node belongs to one. A node without work is a shard of its own, without slots.
    pub shards: Vec<Shard>,
    /// The node that has founded the cluster, until it has taken the slots.
    pub founder: Option<usize>,
    /// Slots that have had no owner for long.
    pub unowned_slots: Vec<u16>,
    /// The shards have been uneven for a while, or slots have just moved: moves go on until they are nearly even.
    pub is_rebalancing: bool,
    /// The shards have lately been uneven for a short time only, as those of a full cache are again and again.
    pub is_wavering: bool,
    /// Plans have not given up failovers for long yet. The operator may not know of a node that has just failed.
    pub delays_giving_up_failovers: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Policy {
    /// `cluster-expect`.
    pub founding_nodes: usize,
    /// The primary and `cluster-replicas`.
    pub copies: usize,
    /// New shards are groups, and take the place of those that are none.
    pub has_groups: bool,
    /// `maxmemory-policy` evicts keys, so the shards may always be full.
    pub evicts: bool,
    /// `cluster-discard-lost-slots`.
    pub discards_lost_slots: bool,
    /// Most bytes of one move, unless a single slot has more.
    pub move_bytes_max: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Presence {
    #[default]
    Present,
    /// It does not answer, and keeps its place.
    Silent,
    /// It has been failed for `cluster-replace-after`.
    Overdue,
    /// Another node answers in its place.
    Superseded,
}

#[derive(Clone, Debug, Default)]
pub struct Node {
    /// For the words of a plan.
    pub name: String,
    pub zone: String,
    /// The zone is `availability-zone`, and not just the node's machine.
    pub is_zone_named: bool,
    /// Set if other nodes may run in the same process, which have the same.
    pub process: Option<String>,
    pub presence: Presence,
    pub is_draining: bool,
    /// It has its shard's data, and follows the changes. A primary has.
    pub is_in_sync: bool,
    /// It has its shard's data, which may be old.
    pub has_copy: bool,
    pub has_keys: bool,
    /// It has been running for a while, so that it may be made a primary for no urgent reason.
    pub is_steady: bool,
    /// Its configuration lets it join no group.
    pub lacks_groups: bool,
    /// It counts as a member of its shard's group, which does not list it.
    pub is_unlisted: bool,
    /// A shard whose group lists this node's address, though the node knows nothing of it.
    pub listed_in: Option<usize>,
    pub memory_bytes: u64,
    /// `maxmemory`.
    pub memory_bytes_max: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub struct Shard {
    pub primary: usize,
    /// With the primary.
    pub members: Vec<usize>,
    /// Its slots in ascending order, each with the bytes of its keys.
    pub slots: Vec<(u16, u64)>,
    pub is_group: bool,
    /// It is known to be no group, although the policy asks for groups.
    pub is_being_replaced: bool,
    /// Addresses that its group lists, and at which there is no node.
    pub vacant_addresses: Vec<String>,
    /// What the shard is doing, if it can take no step now.
    pub activity: Option<String>,
    /// It takes part in a migration, has not measured its slots yet, or rests after a move.
    pub delays_moves: bool,
}

impl View {
    /// Whether the rules of groups apply to the shard. Unlike `is_group`, that holds while all its members are silent too.
    pub fn counts_as_group(&self, shard: usize) -> bool {
        self.policy.has_groups && !self.shards[shard].is_being_replaced
    }

    /// Whether slots have yet to move from asynchronous shards to groups.
    pub(crate) fn is_converting(&self) -> bool {
        self.shards.iter().any(|shard| shard.is_being_replaced && !shard.slots.is_empty())
    }

    /// The failure domain of each node, as a number. That is its zone. If there are fewer than `wanted`, and nodes share
    /// processes, it is its process.
    pub(crate) fn domains(&self, wanted: usize) -> Vec<usize> {
        let numbered = |name: fn(&Node) -> &str| -> Vec<usize> {
            let mut numbers = BTreeMap::new();
            let number = |node| {
                let next = numbers.len();
                *numbers.entry(name(node)).or_insert(next)
            };
            self.nodes.iter().map(number).collect()
        };
        let zones = numbered(|node| &node.zone);
        match self.has_shared_processes() && zones.iter().all(|zone| zone + 1 < wanted) {
            true => numbered(|node| node.process.as_ref().unwrap_or(&node.name)),
            false => zones,
        }
    }

    pub(crate) fn has_shared_processes(&self) -> bool {
        self.nodes.iter().any(|node| node.process.is_some())
    }

    /// Whether none of these other nodes runs in the process of `node`.
    pub(crate) fn is_apart(&self, node: usize, others: impl IntoIterator<Item = usize>) -> bool {
        let process = &self.nodes[node].process;
        process.is_none()
            || others.into_iter().all(|other| other == node || self.nodes[other].process != *process)
    }
}

impl Node {
    pub(crate) fn is_present(&self) -> bool {
        self.presence == Presence::Present
    }

    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.presence, Presence::Overdue | Presence::Superseded)
    }

    /// Whether the cluster can count on it in the long run.
    pub(crate) fn stays(&self) -> bool {
        !self.is_draining && !self.is_gone() && !self.is_unlisted
    }

    /// Whether its group has let it go, while it stays in the cluster and can join another shard.
    pub(crate) fn is_becoming_free(&self) -> bool {
        self.is_unlisted && !self.is_draining && !self.is_gone()
    }

    pub(crate) fn is_current_copy(&self) -> bool {
        self.is_present() && self.is_in_sync && !self.is_unlisted
    }
}

impl Shard {
    pub fn bytes(&self) -> u64 {
        self.slots.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }

    pub fn weight(&self) -> u64 {
        self.bytes().saturating_add(self.slots.len() as u64 * SLOT_WEIGHT)
    }
}
