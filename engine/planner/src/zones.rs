//! How well the copies of a shard are spread over zones, and which nodes would spread them better.

use std::cmp::Reverse;

use crate::layout::Layout;

/// The pairs of copies that share a zone, among the best `copies` of these. Zero is a perfect spread.
pub(crate) fn crowding(zones: impl IntoIterator<Item = usize>, copies: usize) -> usize {
    let mut zones: Vec<usize> = zones.into_iter().collect();
    zones.sort_unstable();
    // The n-th copy in a zone adds n - 1 pairs.
    let mut added: Vec<usize> =
        zones.chunk_by(|one, next| one == next).flat_map(|zone| 0..zone.len()).collect();
    added.sort_unstable();
    added.iter().take(copies).sum()
}

impl Layout<'_> {
    /// The crowding of the shard's members, with another one in the zone `with`, and without the node `without`.
    pub fn crowding(&self, shard: usize, with: Option<usize>, without: Option<usize>) -> usize {
        let members = self.staying_members(shard).filter(|node| Some(*node) != without);
        crowding(members.map(|node| self.zones[node]).chain(with), self.view.policy.copies)
    }

    /// The members that the shard could do without, if it got another one in the zone `with`.
    pub fn dispensable(&self, shard: usize, with: Option<usize>) -> Vec<usize> {
        let members: Vec<usize> = self.staying_members(shard).collect();
        if members.len() + usize::from(with.is_some()) <= self.view.policy.copies {
            return Vec::new();
        }
        let best = self.crowding(shard, with, None);
        members.into_iter().filter(|node| self.crowding(shard, with, Some(*node)) == best).collect()
    }

    /// Takes the free node that suits these members best, and has room for `bytes`. Of equally good zones, that with the
    /// most free nodes gives it, so that the last ones do not all lie in one zone. The same holds for processes.
    pub fn take_free(&mut self, members: &[usize], bytes: u64) -> Option<usize> {
        let nodes = &self.view.nodes;
        let fits = |node: &usize| {
            nodes[*node].memory_bytes_max.is_none_or(|max| max >= bytes)
                && self.view.is_apart(*node, members.iter().copied())
        };
        let zones = self.free.iter().enumerate().filter(|(_, free)| free.iter().rev().any(fits));
        let (zone, free) = zones.min_by_key(|(zone, free)| {
            (members.iter().filter(|node| self.zones[**node] == *zone).count(), Reverse(free.len()))
        })?;
        let mut place = free.iter().rposition(fits)?;
        if nodes[free[place]].process.is_some() {
            let beside =
                |node: usize| free.iter().filter(|other| !self.view.is_apart(node, [**other])).count();
            place =
                (0..=place).filter(|place| fits(&free[*place])).max_by_key(|place| beside(free[*place]))?;
        }
        Some(self.free[zone].remove(place))
    }

    pub fn free_count(&self) -> usize {
        self.free.iter().map(Vec::len).sum()
    }

    pub fn put_back(&mut self, nodes: &[usize]) {
        nodes.iter().rev().for_each(|node| self.free[self.zones[*node]].push(*node));
    }
}
