//! Counts and indexes over the table of nodes. They follow each change, so that a message need not read the
//! whole table.

use std::collections::BTreeSet;

use crate::NodeId;
use crate::member::Member;

/// Counts over a set of nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Tally {
    pub joined: usize,
    pub voters: usize,
    pub healthy_voters: usize,
    /// Voters that have sent anything since this node's start.
    pub heard_voters: usize,
    pub failed_owners: usize,
    /// Nodes that run without `cluster-seeds`.
    pub unmanaged: usize,
    /// A sum of hashes of each node's role, epoch, number of slots and failure. Equal tables have equal
    /// digests.
    pub digest: u64,
}

impl Tally {
    pub fn of(node: &Member, is_me: bool) -> Tally {
        let is_voter = node.is_voter();
        let is_heard = is_me || node.data_received.is_some();
        let runs = node.has_joined() && is_heard && !node.is_failed();
        Tally {
            joined: usize::from(node.has_joined()),
            voters: usize::from(is_voter),
            healthy_voters: usize::from(is_voter && node.is_healthy()),
            heard_voters: usize::from(is_voter && is_heard),
            failed_owners: usize::from(node.is_failed() && !node.slots.is_empty()),
            unmanaged: usize::from(runs && !node.is_managed),
            digest: if node.has_joined() { digest_of(node) } else { 0 },
        }
    }

    pub fn plus(self, other: Tally) -> Tally {
        self.combined(other, u64::wrapping_add)
    }

    fn combined(self, other: Tally, join: impl Fn(u64, u64) -> u64) -> Tally {
        let count = |mine: usize, theirs: usize| join(mine as u64, theirs as u64) as usize;
        Tally {
            joined: count(self.joined, other.joined),
            voters: count(self.voters, other.voters),
            healthy_voters: count(self.healthy_voters, other.healthy_voters),
            heard_voters: count(self.heard_voters, other.heard_voters),
            failed_owners: count(self.failed_owners, other.failed_owners),
            unmanaged: count(self.unmanaged, other.unmanaged),
            digest: join(self.digest, other.digest),
        }
    }
}

fn digest_of(node: &Member) -> u64 {
    let role = match node.primary {
        Some(primary) => primary.prefix(),
        None if node.slots.is_empty() => 0,
        None => node.config_epoch.0 << 16 | node.slots.len() as u64,
    };
    let state = if node.is_failed() { 2 } else { u64::from(node.is_managed) };
    let mix = |digest: u64, part: u64| (digest ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    [node.id.prefix(), role, state].into_iter().fold(0, mix)
}

/// What the summary holds of one node.
#[derive(Clone, Copy, Default)]
pub struct Contribution {
    tally: Tally,
    /// The prefixes of its primary's and its shard's id.
    keys: [Option<u64>; 2],
    unhealthy_owner: Option<NodeId>,
}

impl Contribution {
    pub fn of(node: &Member) -> Contribution {
        Contribution {
            tally: Tally::of(node, false),
            keys: [node.primary.map(NodeId::prefix), node.shard.map(|shard| shard.prefix())],
            unhealthy_owner: if !node.is_healthy() && !node.slots.is_empty() { Some(node.id) } else { None },
        }
    }
}

#[derive(Default)]
pub struct Summary {
    pub tally: Tally,
    /// Two indexes, by primary and by shard. An entry is 32 bits of that id and the place of a node in the
    /// table.
    by_key: [BTreeSet<(u32, u32)>; 2],
    pub unhealthy_owners: BTreeSet<NodeId>,
}

impl Summary {
    /// Replaces the contribution of the node at this place of the table.
    pub fn replace(&mut self, place: usize, old: Contribution, new: Contribution) {
        self.tally = self.tally.plus(new.tally).combined(old.tally, u64::wrapping_sub);
        for (index, (old, new)) in self.by_key.iter_mut().zip(old.keys.into_iter().zip(new.keys)) {
            if old != new {
                if let Some(key) = old {
                    index.remove(&(key as u32, place as u32));
                }
                if let Some(key) = new {
                    index.insert((key as u32, place as u32));
                }
            }
        }
        if old.unhealthy_owner != new.unhealthy_owner {
            if let Some(id) = old.unhealthy_owner {
                self.unhealthy_owners.remove(&id);
            }
            if let Some(id) = new.unhealthy_owner {
                self.unhealthy_owners.insert(id);
            }
        }
    }

    /// The tally with the contribution `old` replaced by that of `node`.
    pub fn tally_after(&self, old: &Contribution, node: &Member) -> Tally {
        self.tally.plus(Tally::of(node, false)).combined(old.tally, u64::wrapping_sub)
    }

    /// The places of the nodes whose primary or shard has this prefix, and rarely of others.
    pub fn places(&self, prefix: u64) -> impl Iterator<Item = usize> {
        let range = (prefix as u32, 0)..=(prefix as u32, u32::MAX);
        self.by_key.iter().flat_map(move |index| index.range(range.clone())).map(|(_, place)| *place as usize)
    }
}
