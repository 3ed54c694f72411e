//! How many shards the nodes allow, which shards stay, and which nodes have no work. The other files add their steps
//! to this.

use std::cmp::Reverse;

use crate::step::{Plan, Step};
use crate::view::{Node, Presence, Shard, View};

/// A failed primary is replaced by the vote of a majority of the primaries, unless its shard is a group.
pub(crate) const SHARDS_FOR_FAILOVER: usize = 3;

pub(crate) struct Layout<'v> {
    pub view: &'v View,
    pub plan: Plan,
    /// The zone of each node, as a number, or what stands in for it: see [`View::domains`].
    pub zones: Vec<usize>,
    /// The shards that stay, and those that give their slots and nodes away.
    pub staying: Vec<usize>,
    pub leaving: Vec<usize>,
    /// How many more shards the nodes allow.
    pub missing_shards: usize,
    /// For each zone: its nodes that are present, empty and without work.
    pub free: Vec<Vec<usize>>,
    /// The members of a shard, or the first of a new one, that need a node of a process which has no free one.
    pub lacks_process: Option<Vec<usize>>,
    /// For each shard: whether the plan has a step for it.
    has_step: Vec<bool>,
    fair_share: FairShare,
}

/// The means of the shards that have slots.
struct FairShare {
    slots: u64,
    weight: u64,
}

impl FairShare {
    fn of(view: &View) -> FairShare {
        let serving = || view.shards.iter().filter(|shard| !shard.slots.is_empty());
        let count = serving().count().max(1) as u64;
        FairShare {
            slots: serving().map(|shard| shard.slots.len() as u64).sum::<u64>() / count,
            weight: serving().map(|shard| shard.weight() / count).sum(),
        }
    }
}

impl<'v> Layout<'v> {
    pub fn new(view: &'v View) -> Layout<'v> {
        let zones = view.domains(view.policy.copies);
        let free = vec![Vec::new(); zones.iter().max().map_or(0, |last| last + 1)];
        let mut layout = Layout {
            view,
            plan: Plan::default(),
            zones,
            staying: Vec::new(),
            leaving: Vec::new(),
            missing_shards: 0,
            free,
            lacks_process: None,
            has_step: vec![false; view.shards.len()],
            fair_share: FairShare::of(view),
        };
        layout.choose_shards();
        layout
    }

    fn choose_shards(&mut self) {
        let (view, copies) = (self.view, self.view.policy.copies);
        let mut usable = 0;
        // These nodes cannot be given work now, but soon. No shard is dissolved for lack of them.
        let mut usable_soon = 0;
        let mut shards = Vec::new();
        for (number, shard) in view.shards.iter().enumerate() {
            let node = &view.nodes[shard.primary];
            if shard.is_being_replaced && !is_without_work(shard) {
                usable_soon += self.staying_members(number).count();
                shards.push(number);
            } else if !is_without_work(shard) {
                usable += self.staying_members(number).count();
                if self.has_slots(number) {
                    usable_soon += self.members(number).filter(|(_, node)| node.is_becoming_free()).count();
                }
                shards.push(number);
            } else if !node.stays() {
            } else if !node.is_present() {
                usable_soon += 1;
            } else if node.has_keys && shard.activity.is_none() {
                self.warn(format!(
                    "{} has keys of its own, and gets no work until FLUSHALL empties it",
                    node.name
                ));
            } else if node.lacks_groups && view.policy.has_groups {
                self.warn(format!(
                    "{} gets no work until it is restarted with cluster-groups yes",
                    node.name
                ));
            } else {
                usable += 1;
                match (copies, &shard.activity) {
                    (1, _) => shards.push(number),
                    (_, None) => self.free[self.zones[shard.primary]].push(shard.primary),
                    (_, Some(activity)) => self.wait(format!("{} {activity}", node.name)),
                }
            }
        }
        let separable = self.separable_shards();
        let mut allowed = ((usable + usable_soon) / copies).min(separable).max(1);
        if !view.policy.has_groups {
            // The loss of a node is no reason to give up failovers, not even during a drain.
            let overdue = view.nodes.iter().filter(|node| node.presence == Presence::Overdue).count();
            let wanted = match view.nodes.iter().any(|node| node.is_draining) {
                true => (usable + usable_soon + overdue) / copies,
                false => usize::MAX,
            };
            let serving = shards.iter().filter(|shard| self.has_slots(**shard)).count();
            allowed = allowed.max(serving.min(wanted).min(SHARDS_FOR_FAILOVER));
        }
        shards.sort_by_cached_key(|shard| {
            Reverse((self.rank(*shard, |node| !node.is_gone()), view.shards[*shard].weight()))
        });
        // A shard without slots is not worth repairing, and a group that is down to one member cannot grow.
        let is_sound = |shard: &&usize| {
            let Shard { is_group, is_being_replaced, members, primary, .. } = &view.shards[**shard];
            if *is_being_replaced {
                return false;
            }
            // Outside a group, an election needs slots. As a replica, the founder could never take the first ones.
            let traps_founder = !is_group
                && view.founder.is_some_and(|founder| founder != *primary && members.contains(&founder));
            let is_whole = self.members(**shard).all(|(_, node)| node.stays() || node.is_unlisted);
            self.has_slots(**shard) || is_whole && !traps_founder && (!is_group || members.len() >= copies)
        };
        // A drain can dissolve the founder's shard. If the other shards then used up all nodes, it would never get another.
        allowed -= usize::from(self.is_founder_free());
        self.staying = shards.iter().filter(is_sound).take(allowed).copied().collect();
        self.staying.sort_unstable();
        self.leaving =
            shards.into_iter().filter(|shard| self.staying.binary_search(shard).is_err()).collect();
        self.missing_shards = (usable / copies).min(separable).max(1).saturating_sub(self.staying.len());
        if self.staying.len() + self.missing_shards < SHARDS_FOR_FAILOVER
            && copies > 1
            && !view.policy.has_groups
        {
            let serving = view.shards.iter().filter(|shard| !shard.slots.is_empty()).count();
            self.plan.gives_up_failovers = serving >= SHARDS_FOR_FAILOVER;
            let needed = SHARDS_FOR_FAILOVER * copies;
            self.warn(format!(
                "too few nodes for automatic failovers: three shards need {needed}, and there are {usable}"
            ));
        }
    }

    /// How well the shard is suited to stay, with those of its members that count.
    fn rank(&self, shard: usize, counts: fn(&Node) -> bool) -> (bool, bool, usize, usize) {
        let living = || self.members(shard).filter(|(_, node)| counts(node));
        let (staying, copies) = (living().filter(|(_, node)| node.stays()).count(), self.view.policy.copies);
        let is_first = self.has_slots(shard) && staying > 0
            || self.members(shard).any(|(node, _)| Some(node) == self.view.founder);
        (is_first, !self.is_partly_emptied(shard), staying.min(copies), living().count().min(copies))
    }

    /// Whether the shard lacks over a quarter of its share of the slots, while it has some. It has begun to leave, or is
    /// still being filled, so it leaves before any other. Otherwise slots would move twice:
    ///
    /// 1. A drain makes shard A give slots to shard B.
    /// 2. That drain is cancelled, and a node of B is drained in its place.
    /// 3. B leaves, and passes on the slots that it has just got.
    fn is_partly_emptied(&self, shard: usize) -> bool {
        let own = &self.view.shards[shard];
        // A shard with large keys has few slots, and one beside a giant key has little weight. Neither is leaving.
        let has_few_slots = (own.slots.len() as u64) < self.fair_share.slots * 3 / 4;
        let is_light = own.weight() < self.fair_share.weight / 4 * 3;
        self.has_slots(shard) && has_few_slots && is_light
    }

    /// A shard that would leave in place of another one, if its silent nodes never returned.
    pub fn doubtful_shard(&self) -> Option<usize> {
        let could_stay =
            |shard: &&usize| self.has_slots(**shard) && !self.view.shards[**shard].is_being_replaced;
        let leaving = self.leaving.iter().filter(could_stay);
        let best = leaving.map(|shard| self.rank(*shard, |node| !node.is_gone())).max()?;
        self.staying.iter().copied().find(|shard| self.rank(*shard, Node::is_present) < best)
    }

    /// Whether the cluster is new, and waits for its nodes, so that their zones can be mixed.
    pub fn awaits_founders(&mut self) -> bool {
        let (joined, expected) = (self.view.nodes.len(), self.view.policy.founding_nodes);
        let reason = match self.view.founder.map(|founder| &self.view.nodes[founder]) {
            Some(_) if joined < expected => format!("{joined} of {expected} nodes have joined"),
            // The others could form all shards without it, and only it can take the first slots.
            Some(founder) if !founder.is_present() => format!("the founder {} is busy", founder.name),
            _ => return false,
        };
        self.plan.warnings.clear();
        self.wait(reason);
        true
    }

    /// Whether the cluster is new, and its founder has yet to get a shard.
    pub fn is_founder_free(&self) -> bool {
        self.view.founder.is_some_and(|founder| self.free[self.zones[founder]].contains(&founder))
    }

    /// The founder takes all slots, once its shard has its copies. A single claim cannot conflict with another.
    pub fn claim_first_slots(&mut self) {
        let Some(founder) = self.view.founder else { return };
        let own =
            self.staying.iter().copied().find(|shard| self.view.shards[*shard].members.contains(&founder));
        match own.filter(|shard| self.is_calm(*shard) && self.copies(*shard) >= self.view.policy.copies) {
            Some(shard) if self.view.shards[shard].primary == founder => {
                self.step(&[shard], Step::Claim { shard, slots: (0..16_384).collect() });
            }
            Some(shard) => self.step(&[shard], Step::HandOver { node: founder, shard }),
            None => self
                .wait(format!("the shard of the founder {} is not complete", self.view.nodes[founder].name)),
        }
    }

    // --- What the files of this crate share ---

    pub fn step(&mut self, shards: &[usize], step: Step) {
        shards.iter().for_each(|shard| self.has_step[*shard] = true);
        self.plan.steps.push(step);
    }

    pub fn wait(&mut self, reason: String) {
        self.plan.waits.push(reason);
    }

    pub fn warn(&mut self, reason: String) {
        self.plan.warnings.push(reason);
    }

    pub fn members(&self, shard: usize) -> impl Iterator<Item = (usize, &'v Node)> + use<'v> {
        let view = self.view;
        view.shards[shard].members.iter().map(|node| (*node, &view.nodes[*node]))
    }

    pub fn staying_members(&self, shard: usize) -> impl Iterator<Item = usize> + use<'v> {
        self.members(shard).filter(|(_, node)| node.stays()).map(|(number, _)| number)
    }

    pub fn primary(&self, shard: usize) -> &'v Node {
        &self.view.nodes[self.view.shards[shard].primary]
    }

    pub fn has_slots(&self, shard: usize) -> bool {
        !self.view.shards[shard].slots.is_empty()
    }

    /// The members that have all data now.
    pub fn copies(&self, shard: usize) -> usize {
        self.members(shard).filter(|(_, node)| node.is_current_copy()).count()
    }

    /// Whether the shard's primary can take a step.
    pub fn is_available(&self, shard: usize) -> bool {
        !self.has_step[shard]
            && self.primary(shard).is_present()
            && self.view.shards[shard].activity.is_none()
    }

    /// Whether it can, and all members have all data.
    pub fn is_calm(&self, shard: usize) -> bool {
        self.is_available(shard) && self.copies(shard) == self.view.shards[shard].members.len()
    }
}

pub(crate) fn is_without_work(shard: &Shard) -> bool {
    shard.members.len() == 1 && shard.slots.is_empty() && !shard.is_group
}
