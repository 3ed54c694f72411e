//! Which node belongs to which shard. Free nodes first complete the shards that there are, then form new ones, then mend
//! shards whose copies share a zone. What is left over waits as one more replica, or beside the groups, where a fourth
//! member would only raise the majority.

use std::collections::BTreeSet;

use crate::layout::{Layout, is_without_work};
use crate::step::Step;
use crate::zones::crowding;

/// For so many crowded shards one plan searches for an exchange of nodes.
const EXCHANGE_SEARCHES_MAX: usize = 8;

impl Layout<'_> {
    pub fn place_nodes(&mut self) {
        self.tidy_groups();
        self.dissolve_empty_shards();
        let is_calm = self.staying.iter().all(|shard| self.is_calm(*shard));
        let missing = self.complete_shards() + self.form_shards(is_calm);
        self.release_draining_nodes();
        let crowded: Vec<usize> =
            self.staying.iter().copied().filter(|shard| self.crowding(*shard, None, None) > 0).collect();
        self.release_copies_that_share_a_process();
        if let Some(members) = self.lacks_process.take() {
            self.free_node_apart_from(&members);
        } else if missing > 0 {
            self.release_surplus(missing.saturating_sub(self.free_count()));
        } else if crowded.is_empty() || is_calm && self.plan.steps.is_empty() && !self.mend_zones(&crowded) {
            match self.view.policy.has_groups {
                true => self.release_surplus(usize::MAX),
                false => self.add_leftovers(),
            }
        }
        if let Some(first) = crowded.first() {
            let (count, name) = (crowded.len(), &self.primary(*first).name);
            self.warn(format!(
                "copies share a zone in {count} of the shards, such as that of {name}: there are too few zones, or no \
                 spare node for an exchange"
            ));
        }
        for shard in self.staying.iter().chain(&self.leaving).copied().collect::<Vec<_>>() {
            if let Some(activity) = &self.view.shards[shard].activity {
                self.wait(format!("the shard of {} {activity}", self.primary(shard).name));
            }
            for (_, node) in self.members(shard).filter(|(_, node)| node.is_present() && !node.is_in_sync) {
                self.wait(format!("{} is not in sync with its shard yet. READY there says why", node.name));
            }
        }
    }

    /// Makes the lists of the groups agree with the nodes.
    fn tidy_groups(&mut self) {
        for (number, shard) in self.view.shards.iter().enumerate() {
            if let Some(address) = shard.vacant_addresses.first().filter(|_| self.is_available(number)) {
                self.step(&[number], Step::Unlist { shard: number, address: address.clone() });
            }
            for (place, node) in self.members(number).filter(|(_, node)| node.is_present()) {
                // The group may have lost a copy since it has let this node go. A node that stays in the cluster does not
                // wait for a member that is gone, since it may have to become that member's replacement.
                let is_needed = node.has_copy
                    && self.lacks_copies(number)
                    && (node.is_draining || self.staying_members(number).count() >= self.view.policy.copies);
                let free = &mut self.free[self.zones[place]];
                if node.is_unlisted && is_needed {
                    self.wait(format!("{} keeps its copy until its former group is complete", node.name));
                } else if node.is_unlisted {
                    self.step(&[number], Step::Leave { node: place });
                } else if let Some(group) = node.listed_in.filter(|_| free.contains(&place)) {
                    // A group that has lost most of its disks has no primary until these members are back.
                    free.retain(|other| *other != place);
                    self.step(&[number, group], Step::Add { node: place, shard: group });
                }
            }
        }
    }

    fn lacks_copies(&self, shard: usize) -> bool {
        self.has_slots(shard) && self.staying.contains(&shard) && self.copies(shard) < self.view.policy.copies
    }

    fn dissolve_empty_shards(&mut self) {
        for number in self.leaving.clone() {
            let shard = &self.view.shards[number];
            if !shard.slots.is_empty() || is_without_work(shard) {
                continue;
            }
            let present =
                || self.members(number).filter(|(_, node)| node.is_present()).map(|(place, _)| place);
            let replica = present().find(|node| *node != shard.primary);
            if self.is_available(number) {
                match replica {
                    Some(node) => self.step(&[number], Step::Release { node, shard: number }),
                    None if shard.members.len() == 1 => {
                        self.step(&[number], Step::Leave { node: shard.primary })
                    }
                    None => {}
                }
            } else if self.members(number).any(|(_, node)| node.is_gone()) {
                // It may never have a primary again.
                for node in present().collect::<Vec<_>>() {
                    self.step(&[number], Step::Leave { node });
                }
            }
        }
    }

    /// Adds a member to each shard that lacks one. Returns how many nodes are still missing.
    fn complete_shards(&mut self) -> usize {
        let copies = self.view.policy.copies;
        let mut shards = self.staying.clone();
        shards.sort_by_key(|shard| (!self.has_slots(*shard), self.copies(*shard)));
        let mut missing = 0;
        for shard in shards {
            let members: Vec<usize> = self.staying_members(shard).collect();
            let lacking = copies.saturating_sub(members.len());
            missing += lacking;
            // A new member raises a group's majority before it votes, so a silent one has to be forgotten first.
            let lacks_votes =
                self.view.policy.has_groups && self.members(shard).any(|(_, node)| !node.is_present());
            // The founder's shard is formed first, or the founder itself could be added here as a replica.
            if lacking == 0 || lacks_votes || !self.is_available(shard) || self.is_founder_free() {
                continue;
            }
            let name = &self.primary(shard).name;
            match self.take_free(&members, self.copy_bytes(shard)) {
                Some(node) => {
                    missing -= 1;
                    self.step(&[shard], Step::Add { node, shard });
                }
                None if self.lacks_other_process(&members) => {
                    self.warn(format!("the shard of {name} lacks a copy, and no other server has a free node"));
                    self.lacks_process.get_or_insert(members);
                }
                None if self.free_count() > 0 => {
                    self.warn(format!("the shard of {name} lacks a copy, and fits the maxmemory of no free node"));
                }
                None => self.warn(format!(
                    "too few nodes: the shard of {name} has {} of {copies} that stay. Add nodes, or lower cluster-replicas",
                    members.len()
                )),
            }
        }
        missing
    }

    /// Returns how many nodes the shards need that could not be formed.
    fn form_shards(&mut self, is_calm: bool) -> usize {
        let copies = self.view.policy.copies;
        let mut primaries = vec![0; self.free.len()];
        self.staying.iter().for_each(|shard| primaries[self.zones[self.view.shards[*shard].primary]] += 1);
        let (mut missing, mut free) = (self.missing_shards, self.free_count());
        // Then `processes` frees and exchanges the nodes for a new shard.
        let shares_processes = self.view.has_shared_processes();
        while missing > 0 && (free >= copies || shares_processes) {
            let founder =
                self.view.founder.filter(|founder| self.free[self.zones[*founder]].contains(founder));
            founder.inspect(|founder| self.free[self.zones[*founder]].retain(|node| node != founder));
            let mut nodes: Vec<usize> = founder.into_iter().collect();
            while nodes.len() < copies {
                let Some(node) = self.take_free(&nodes, 0) else {
                    self.warn(format!("a new shard needs free nodes of {copies} servers"));
                    self.put_back(&nodes);
                    self.lacks_process.get_or_insert(nodes);
                    return 1;
                };
                nodes.push(node);
            }
            let is_crowded =
                !shares_processes && crowding(nodes.iter().map(|node| self.zones[*node]), copies) > 0;
            if is_crowded && self.view.founder.is_none() && (!is_calm || self.exchange_for_new_shard(&nodes))
            {
                // The exchange, or the calm that it needs, comes first. No further node has to be freed for that.
                self.put_back(&nodes);
                return 1;
            }
            nodes.sort_by_key(|node| (Some(*node) != founder, primaries[self.zones[*node]]));
            primaries[self.zones[nodes[0]]] += 1;
            self.step(&[], Step::Form { nodes });
            (missing, free) = (missing - 1, free - copies);
        }
        missing * copies
    }

    /// The nodes of a new shard would share a zone. One of them joins a shard that can give a node of another zone.
    fn exchange_for_new_shard(&mut self, nodes: &[usize]) -> bool {
        let in_zone = |zone: usize| nodes.iter().filter(|node| self.zones[**node] == zone).count();
        let node = *nodes.iter().max_by_key(|node| in_zone(self.zones[**node])).expect("a shard has nodes");
        let zone = self.zones[node];
        let helps = |other: &usize| in_zone(self.zones[*other]) + 1 < in_zone(zone);
        let gives = |shard: &usize| {
            self.is_calm(*shard)
                && self.fits(node, *shard)
                && self.dispensable(*shard, Some(zone)).iter().any(helps)
        };
        let Some(shard) = self.staying.iter().copied().find(gives) else { return false };
        self.step(&[shard], Step::Add { node, shard });
        true
    }

    pub fn fits(&self, node: usize, shard: usize) -> bool {
        self.view.nodes[node].memory_bytes_max.is_none_or(|max| max >= self.copy_bytes(shard))
            && self.view.is_apart(node, self.staying_members(shard))
    }

    /// The `maxmemory` that a copy of the shard needs. The sizes of slots are old estimates, and those of a full cache may add
    /// up to more than its primary holds.
    fn copy_bytes(&self, shard: usize) -> u64 {
        self.view.shards[shard].bytes().min(self.primary(shard).memory_bytes_max.unwrap_or(u64::MAX))
    }

    fn release_draining_nodes(&mut self) {
        for shard in self.staying.clone() {
            let staying =
                self.members(shard).filter(|(_, node)| node.stays() && node.is_current_copy()).count();
            let draining = self.members(shard).find(|(_, node)| node.is_present() && node.is_draining);
            if let Some((node, _)) =
                draining.filter(|_| staying >= self.view.policy.copies && self.is_available(shard))
            {
                self.release(node, shard);
            }
        }
    }

    /// A primary hands over first. Outside a group that is an election, which needs slots.
    pub fn release(&mut self, node: usize, shard: usize) {
        let is_heir = |other: &usize| *other != node && self.view.nodes[*other].is_current_copy();
        let heir = self.staying_members(shard).find(is_heir);
        match heir.filter(|_| node == self.view.shards[shard].primary) {
            Some(_) if !self.has_slots(shard) && !self.view.shards[shard].is_group => {}
            Some(heir) => self.step(&[shard], Step::HandOver { node: heir, shard }),
            None => self.step(&[shard], Step::Release { node, shard }),
        }
    }

    /// Frees up to `wanted` members of shards that have more than they need, from the zones with the fewest free nodes.
    fn release_surplus(&mut self, wanted: usize) {
        let mut free: Vec<usize> = self.free.iter().map(Vec::len).collect();
        let mut left = wanted;
        for shard in self.staying.clone() {
            let primary = self.view.shards[shard].primary;
            let surplus = self.dispensable(shard, None).into_iter();
            let node = surplus.min_by_key(|node| (free[self.zones[*node]], *node == primary));
            if let Some(node) = node.filter(|_| left > 0 && self.is_calm(shard)) {
                free[self.zones[node]] += 1;
                left -= 1;
                self.release(node, shard);
            }
        }
    }

    /// Takes a step towards a better spread of a crowded shard. False if there is none.
    fn mend_zones(&mut self, crowded: &[usize]) -> bool {
        let surplus = |shard: &usize| {
            self.dispensable(*shard, None).into_iter().map(|node| (node, *shard)).collect::<Vec<_>>()
        };
        let surplus: Vec<(usize, usize)> = self.staying.iter().flat_map(surplus).collect();
        let free: Vec<usize> = self.free.iter().filter_map(|nodes| nodes.last().copied()).collect();
        if free.is_empty() && surplus.is_empty() {
            return false;
        }
        let zones: BTreeSet<usize> = self
            .zones
            .iter()
            .zip(&self.view.nodes)
            .filter(|(_, node)| node.stays())
            .map(|(zone, _)| *zone)
            .collect();
        let better = |shard: &usize| {
            let now = self.crowding(*shard, None, None);
            let better: Vec<usize> =
                zones.iter().copied().filter(|zone| self.crowding(*shard, Some(*zone), None) < now).collect();
            (!better.is_empty()).then_some((*shard, better))
        };
        let searches: Vec<(usize, Vec<usize>)> =
            crowded.iter().filter_map(better).take(EXCHANGE_SEARCHES_MAX).collect();
        let helps = |node: usize| {
            let suits = |(shard, zones): &&(usize, Vec<usize>)| {
                zones.contains(&self.zones[node]) && self.fits(node, *shard)
            };
            searches.iter().find(suits).map(|(shard, _)| *shard)
        };
        // A shard that would give a helpful node in exchange for this one.
        let exchange = |node: usize, own: Option<usize>| {
            self.staying.iter().copied().find(|shard| {
                let given = self.dispensable(*shard, Some(self.zones[node]));
                Some(*shard) != own
                    && given.into_iter().any(|given| helps(given).is_some())
                    && self.fits(node, *shard)
            })
        };
        let addition = |shard_for: &dyn Fn(usize) -> Option<usize>| {
            free.iter().find_map(|node| Some((*node, shard_for(*node)?)))
        };
        if let Some((node, shard)) = addition(&helps) {
            self.step(&[shard], Step::Add { node, shard });
        } else if let Some((node, shard)) = surplus.iter().find(|(node, _)| helps(*node).is_some()) {
            self.release(*node, *shard);
        } else if searches.is_empty() {
            return false;
        } else if let Some((node, shard)) = addition(&|node| exchange(node, None)) {
            self.step(&[shard], Step::Add { node, shard });
        } else if let Some((node, shard)) =
            surplus.iter().find(|(node, own)| exchange(*node, Some(*own)).is_some())
        {
            self.release(*node, *shard);
        } else {
            return false;
        }
        true
    }

    fn add_leftovers(&mut self) {
        let mut shards: Vec<usize> =
            self.staying.iter().copied().filter(|shard| self.has_slots(*shard)).collect();
        shards.sort_by_key(|shard| self.view.shards[*shard].members.len());
        // While shards form or leave, the number of leftovers is not final.
        if !self.plan.steps.is_empty() || !self.leaving.is_empty() || shards.len() < self.staying.len() {
            return;
        }
        for shard in shards.into_iter().take(self.free_count()) {
            let members: Vec<usize> = self.staying_members(shard).collect();
            if self.is_available(shard)
                && let Some(node) = self.take_free(&members, self.copy_bytes(shard))
            {
                self.step(&[shard], Step::Add { node, shard });
            }
        }
    }
}
