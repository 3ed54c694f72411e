//! Nodes that do not answer. One keeps its place until it is overdue. Many at once are a partition or a restart rather
//! than a loss, and copying would only make that worse.

use crate::layout::{Layout, is_without_work};
use crate::step::Step;
use crate::view::{Node, Presence};

fn is_silent(node: &Node) -> bool {
    matches!(node.presence, Presence::Silent | Presence::Overdue)
}

impl Layout<'_> {
    /// Names each shard whose primary is silent and has not been replaced, with the way out. A group elects by itself.
    pub fn name_shards_that_are_down(&mut self) {
        for (number, shard) in self.view.shards.iter().enumerate() {
            let primary = self.primary(number);
            if shard.slots.is_empty() || shard.is_group || primary.presence != Presence::Silent {
                continue;
            }
            let way_out = match self.members(number).any(|(_, node)| node.is_present()) {
                true => {
                    "or a replica takes over. If none does, CLUSTER FAILOVER FORCE at the replica whose INFO asks for \
                     it makes it, and gives up the writes that it lacks"
                }
                false => "since no replica answers",
            };
            self.wait(format!("the shard of {} is down until that node returns, {way_out}", primary.name));
        }
    }

    /// Whether a third of the nodes, or a whole zone of several, is silent.
    pub fn stands_still_in_outage(&mut self) -> bool {
        let (nodes, zones) = (&self.view.nodes, self.view.domains(1));
        let mut of_zones = vec![(0, 0); nodes.len()];
        for (node, zone) in nodes.iter().zip(&zones).filter(|(node, _)| node.presence != Presence::Superseded)
        {
            of_zones[*zone].0 += 1;
            of_zones[*zone].1 += usize::from(is_silent(node));
        }
        let is_dark = |(node, zone): &(&Node, &usize)| {
            let (all, silent) = of_zones[**zone];
            node.is_zone_named && all > 1 && silent == all
        };
        let (all, silent) = of_zones.iter().fold((0, 0), |sum, zone| (sum.0 + zone.0, sum.1 + zone.1));
        let what = match nodes.iter().zip(&zones).find(is_dark) {
            Some((node, _)) => format!("the zone {} is silent", node.zone),
            None if silent * 3 >= all => format!("{silent} of {all} nodes are silent"),
            None => return false,
        };
        self.plan.is_outage = true;
        self.plan.warnings.clear();
        self.wait(format!(
            "{what}, so only failovers happen. CLUSTER FORGET removes nodes that will not return"
        ));
        true
    }

    pub fn handle_silent_nodes(&mut self) {
        for (number, shard) in self.view.shards.iter().enumerate() {
            let has_primary = self.primary(number).is_present();
            let is_group = shard.is_group && self.view.policy.has_groups;
            for (place, node) in self.members(number) {
                if node.presence == Presence::Silent {
                    self.wait(format!(
                        "{} is silent, and keeps its place for cluster-replace-after",
                        node.name
                    ));
                } else if node.presence == Presence::Overdue && is_group && !node.is_unlisted {
                    // A forgotten node gives up its vote, which the group may need until it has removed the node.
                    if self.is_available(number) {
                        self.step(&[number], Step::Release { node: place, shard: number });
                    }
                } else if node.presence == Presence::Overdue && has_primary && self.has_single_copy(number) {
                    self.warn(format!(
                        "{} has failed, and stays a member until its shard has a replica again",
                        node.name
                    ));
                } else if node.is_gone()
                    && (has_primary || shard.slots.is_empty() && self.is_deserted(number))
                {
                    self.step(&[number], Step::Forget { node: place });
                } else if node.is_present() && node.is_draining && is_without_work(shard) {
                    match (&shard.activity, node.has_keys) {
                        (Some(activity), _) => self.wait(format!("{} {activity}", node.name)),
                        (None, true) => {
                            self.warn(format!("{} has keys of its own, and stays until FLUSHALL", node.name))
                        }
                        (None, false) => self.step(&[number], Step::Forget { node: place }),
                    }
                }
            }
        }
    }

    /// Whether only the primary has the keys. If it loses them, a failed member can still bring them back, but a forgotten
    /// one cannot. A cache does not wait for that.
    fn has_single_copy(&self, shard: usize) -> bool {
        let policy = &self.view.policy;
        let wants_replica =
            policy.copies > 1 && !self.view.counts_as_group(shard) && !policy.discards_lost_slots;
        wants_replica && self.has_slots(shard) && self.copies(shard) < 2
    }

    fn is_deserted(&self, shard: usize) -> bool {
        self.members(shard).all(|(_, node)| node.is_gone())
    }

    /// Slots whose copies are all lost stay unserved: an empty slot would look like a slot whose keys were deleted.
    pub fn handle_lost_slots(&mut self) {
        let mut lost = self.view.unowned_slots.clone();
        for (number, shard) in self.view.shards.iter().enumerate() {
            if shard.slots.is_empty() || !self.primary(number).is_gone() {
                continue;
            }
            match self.members(number).all(|(_, node)| node.is_gone() || node.is_present() && !node.has_copy)
            {
                true => lost.extend(shard.slots.iter().map(|(slot, _)| *slot)),
                false => {
                    let remedy = match self.view.counts_as_group(number) {
                        true => "If most of its group is gone for good, GROUP RECOVER",
                        false => "CLUSTER FAILOVER TAKEOVER",
                    };
                    self.wait(format!(
                        "no replica has taken over from {}. {remedy} at one of them makes it, and gives up the writes \
                         that it lacks",
                        self.primary(number).name
                    ))
                }
            }
        }
        if lost.is_empty() {
            return;
        }
        if !self.view.policy.discards_lost_slots {
            return self.wait(format!(
                "{} slots have lost all copies. Start a node that has them, or set cluster-discard-lost-slots yes at \
                 all nodes",
                lost.len()
            ));
        }
        let available = self.staying.iter().copied().filter(|shard| self.is_available(*shard));
        match available.min_by_key(|shard| self.view.shards[*shard].weight()) {
            Some(shard) => self.step(&[shard], Step::Claim { shard, slots: lost }),
            None => self.wait(format!("no shard can take the {} lost slots yet", lost.len())),
        }
    }
}
