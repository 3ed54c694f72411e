//! Servers with `shards`, whose nodes fail together. Copies may share a zone for want of zones, but never a process. So
//! the free nodes of one process may have to be exchanged for those of others before a shard can use them.

use std::collections::{BTreeMap, BTreeSet};

use crate::layout::{Layout, SHARDS_FOR_FAILOVER};
use crate::step::Step;

impl Layout<'_> {
    /// The most shards that can have their copies in different processes.
    pub fn separable_shards(&self) -> usize {
        if !self.view.has_shared_processes() {
            return usize::MAX;
        }
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        for node in self.view.nodes.iter().filter(|node| node.stays()) {
            *sizes.entry(node.process.as_ref().unwrap_or(&node.name)).or_default() += 1;
        }
        let domains = self.view.domains(SHARDS_FOR_FAILOVER).into_iter().zip(&self.view.nodes);
        let domains: BTreeSet<usize> =
            domains.filter(|(_, node)| node.stays()).map(|(domain, _)| domain).collect();
        let usable = |shards: usize| sizes.values().map(|size| shards.min(*size)).sum::<usize>();
        match (1..).take_while(|shards| usable(*shards) >= shards * self.view.policy.copies).count() {
            // One of three servers or zones would have half of the primaries, and its loss would leave no majority.
            4 if domains.len() == 3 && self.view.policy.copies > 1 => 3,
            shards => shards,
        }
    }

    pub fn warn_of_process_with_half_the_votes(&mut self) {
        if !self.plan.is_settled() || self.view.policy.copies == 1 {
            return;
        }
        let mut votes: BTreeMap<&String, usize> = BTreeMap::new();
        for process in self.staying.iter().filter_map(|shard| self.primary(*shard).process.as_ref()) {
            *votes.entry(process).or_default() += 1;
        }
        if let Some((process, _)) = votes.into_iter().find(|(_, votes)| 2 * votes >= self.staying.len()) {
            self.warn(format!("the server of {process} has at least half of the primaries, so no failover would follow its loss"));
        }
    }

    pub fn lacks_other_process(&self, members: &[usize]) -> bool {
        self.view.has_shared_processes()
            && !self.free.iter().flatten().any(|node| self.view.is_apart(*node, members.iter().copied()))
    }

    /// Takes a step towards a free node that may join these members. A complete shard has one, and gives it for any other.
    pub fn free_node_apart_from(&mut self, members: &[usize]) {
        if !self.plan.steps.is_empty() {
            return;
        }
        let size = |shard: &usize| self.staying_members(*shard).count();
        // The best member for the shard to give, if it gets one in the zone `with`, after the crowding that is left in both.
        let gift = |shard: usize, with: Option<usize>| {
            let primary = self.view.shards[shard].primary;
            // Without slots there is no election.
            let may_leave = |node: &usize| self.has_slots(shard) || *node != primary;
            let suits = |node: &usize| self.view.is_apart(*node, members.iter().copied());
            let rate = |node: usize| {
                let beside = members.iter().filter(|other| self.zones[**other] == self.zones[node]).count();
                (self.crowding(shard, with, Some(node)) + beside, node == primary, node, shard)
            };
            self.staying_members(shard).filter(may_leave).filter(suits).map(rate).min()
        };
        let (shards, copies) = (|| self.staying.iter().copied(), self.view.policy.copies);
        let exchange = |node: usize| {
            let takers = shards()
                .filter(|shard| size(shard) == copies && self.is_calm(*shard) && self.fits(node, *shard));
            let (.., shard) = takers.filter_map(|shard| gift(shard, Some(self.zones[node]))).min()?;
            Some((node, shard))
        };
        let surplus = shards().filter(|shard| size(shard) > copies).filter_map(|shard| gift(shard, None));
        let mut spare = self.free.iter().flatten().copied().filter(|node| !members.contains(node));
        if let Some((.., node, shard)) = surplus.min() {
            if self.is_calm(shard) {
                self.release(node, shard);
            }
        } else if let Some((node, shard)) = spare.find_map(exchange) {
            self.step(&[shard], Step::Add { node, shard });
        }
    }

    /// An operator can cause this, with CLUSTER REPLICATE or by cancelling a drain.
    pub fn release_copies_that_share_a_process(&mut self) {
        for shard in self.staying.clone() {
            let mut replicas =
                self.staying_members(shard).filter(|node| *node != self.view.shards[shard].primary);
            let Some(node) = replicas.find(|node| !self.view.is_apart(*node, self.staying_members(shard)))
            else {
                continue;
            };
            if self.staying_members(shard).count() > self.view.policy.copies && self.is_calm(shard) {
                self.release(node, shard);
            } else {
                self.warn(format!(
                    "{} shares its process with another copy of its shard",
                    self.view.nodes[node].name
                ));
            }
        }
    }
}
