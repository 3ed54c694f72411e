//! A cluster that takes the planner's steps, and checks each of them.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_planner::{Node, Plan, Policy, Presence, Shard, Step, View, plan};

pub struct Model {
    pub view: View,
    pub rng: ChaCha8Rng,
    /// Of a hundred steps, so many get lost, and so many copies take another round.
    pub mishaps: u64,
    pub moved_weight: u64,
    pub rounds: usize,
    /// A claim of all slots brings only so many, which keeps small cases cheap.
    slots: usize,
}

impl Model {
    pub fn new(seed: u64, copies: usize, has_groups: bool, slots: usize) -> Model {
        let policy = Policy { copies, has_groups, move_bytes_max: u64::MAX, ..Policy::default() };
        let view = View { policy, founder: Some(0), ..View::default() };
        Model { view, rng: ChaCha8Rng::seed_from_u64(seed), mishaps: 0, moved_weight: 0, rounds: 0, slots }
    }

    /// A settled cluster with a node in each of these zones.
    pub fn formed(copies: usize, zones: &str) -> Model {
        let mut model = Model::new(1, copies, false, 240);
        zones.chars().for_each(|zone| model.start_node(zone));
        model.settle();
        model
    }

    pub fn below(&mut self, bound: usize) -> usize {
        (self.rng.next_u64() % bound as u64) as usize
    }

    pub fn start_node(&mut self, zone: impl ToString) {
        let (name, zone) = (format!("n{}", self.view.nodes.len()), zone.to_string());
        self.view.nodes.push(Node { name, zone, is_zone_named: true, is_steady: true, ..Node::default() });
        self.set_free(self.view.nodes.len() - 1);
    }

    pub fn start_server(&mut self, number: usize, zone: usize, shards: usize) {
        for _ in 0..shards {
            self.start_node(zone);
            self.view.nodes.last_mut().unwrap().process = Some(format!("p{number}"));
        }
    }

    /// The operator asks for groups of three in place of the shards that there are.
    pub fn convert(&mut self) {
        (self.view.policy.has_groups, self.view.policy.copies) = (true, 3);
        self.view.shards.iter_mut().for_each(|shard| shard.is_being_replaced = !shard.slots.is_empty());
    }

    /// The node is gone for good, and a replica has taken over.
    pub fn lose(&mut self, node: usize, presence: Presence) {
        self.view.nodes[node].presence = presence;
        let nodes = &self.view.nodes;
        for shard in self.view.shards.iter_mut().filter(|shard| shard.primary == node) {
            let heir = shard.members.iter().find(|other| nodes[**other].presence == Presence::Present);
            shard.primary = heir.copied().unwrap_or(node);
        }
    }

    pub fn serving(&self) -> impl Iterator<Item = &Shard> {
        self.view.shards.iter().filter(|shard| !shard.slots.is_empty())
    }

    /// Takes steps until there are none, and returns the last plan.
    pub fn settle(&mut self) -> Plan {
        for _ in 0..400 {
            self.rounds += 1;
            for shard in &self.view.shards {
                let bytes = shard.bytes();
                shard.members.iter().for_each(|node| self.view.nodes[*node].memory_bytes = bytes);
            }
            let plan = plan(&self.view);
            assert_eq!(plan.check_invariants(&self.view), Ok(()), "{}", self.describe());
            let is_syncing = self.view.nodes.iter().any(|node| !node.is_in_sync);
            if plan.steps.is_empty() && !plan.is_uneven && !is_syncing {
                self.view.is_rebalancing = false;
                return plan;
            }
            self.view.is_rebalancing |= plan.is_uneven;
            for node in 0..self.view.nodes.len() {
                self.view.nodes[node].is_in_sync |= self.rng.next_u64() % 100 >= self.mishaps;
                self.view.nodes[node].has_copy = self.view.nodes[node].is_in_sync;
            }
            let votes_before = self.serving().count();
            self.take(&plan);
            let is_converting = self.serving().any(|shard| shard.is_being_replaced);
            assert!(
                !is_converting || self.serving().count() >= votes_before.min(3),
                "an asynchronous shard has lost its failover\n{}",
                self.describe()
            );
        }
        panic!("the plan does not end: {:#?}\n{}", plan(&self.view), self.describe());
    }

    pub fn describe(&self) -> String {
        let node = |node: &usize| {
            let Node { name, zone, process, presence, is_draining, .. } = &self.view.nodes[*node];
            format!(
                "{name} in {zone} {process:?} {presence:?}{}",
                if *is_draining { " draining" } else { "" }
            )
        };
        let line = |shard: &Shard| {
            let members: Vec<String> = shard.members.iter().map(node).collect();
            format!(
                "{} slots, weight {}, primary {}: {members:?}\n",
                shard.slots.len(),
                shard.weight(),
                shard.primary
            )
        };
        self.view.shards.iter().map(line).collect()
    }

    fn take(&mut self, plan: &Plan) {
        let mut forgotten = Vec::new();
        let mut shard_of = vec![0; self.view.nodes.len()];
        for (number, shard) in self.view.shards.iter().enumerate() {
            shard.members.iter().for_each(|node| shard_of[*node] = number);
        }
        for step in &plan.steps {
            if self.rng.next_u64() % 100 < self.mishaps {
                continue;
            }
            match step.clone() {
                Step::Form { nodes } => {
                    self.view.shards[shard_of[nodes[0]]].is_group = self.view.policy.has_groups;
                    self.view.shards[shard_of[nodes[0]]].is_being_replaced = false;
                    nodes[1..].iter().for_each(|node| self.add(*node, shard_of[*node], shard_of[nodes[0]]));
                }
                Step::Add { node, shard } => self.add(node, shard_of[node], shard),
                Step::Release { node, .. } | Step::Leave { node } => {
                    self.remove(node, shard_of[node]);
                    self.set_free(node);
                }
                Step::Forget { node } => {
                    self.remove(node, shard_of[node]);
                    forgotten.push(node);
                }
                Step::HandOver { node, shard } => {
                    assert!(shard_of[node] == shard && self.view.nodes[node].is_in_sync);
                    let Shard { is_group, slots, .. } = &self.view.shards[shard];
                    assert!(*is_group || !slots.is_empty(), "an election without slots");
                    self.view.shards[shard].primary = node;
                }
                Step::Claim { shard, mut slots } => {
                    slots.truncate(self.slots);
                    self.view
                        .shards
                        .iter_mut()
                        .for_each(|shard| shard.slots.retain(|(slot, _)| !slots.contains(slot)));
                    self.view.shards[shard].slots.extend(slots.iter().map(|slot| (*slot, 0)));
                    self.view.founder = None;
                }
                Step::Move { from, to, slots, bytes } => self.move_slots(from, to, &slots, bytes),
                Step::Unlist { .. } => unreachable!("the lists of the model's groups are exact"),
            }
        }
        self.view.shards.retain(|shard| !shard.members.is_empty());
        forgotten.sort_unstable();
        for gone in forgotten.into_iter().rev() {
            self.view.nodes.remove(gone);
            let places = self
                .view
                .shards
                .iter_mut()
                .flat_map(|shard| shard.members.iter_mut().chain([&mut shard.primary]));
            places.filter(|node| **node > gone).for_each(|node| *node -= 1);
        }
    }

    fn copies(&self, shard: usize) -> usize {
        let nodes = self.view.shards[shard].members.iter().map(|node| &self.view.nodes[*node]);
        let copies = nodes.filter(|node| node.presence == Presence::Present && node.is_in_sync);
        copies.count().min(self.view.policy.copies)
    }

    fn set_free(&mut self, node: usize) {
        self.view.nodes[node].is_in_sync = true;
        self.view.shards.push(Shard { primary: node, members: vec![node], ..Shard::default() });
    }

    fn add(&mut self, node: usize, own: usize, shard: usize) {
        let is_free = self.view.shards[own].members == [node] && self.view.shards[own].slots.is_empty();
        assert!(is_free && !self.view.nodes[node].has_keys, "a node with work or keys is used");
        self.view.shards[own].members.clear();
        self.view.shards[shard].members.push(node);
        self.view.nodes[node].is_in_sync = false;
    }

    fn remove(&mut self, node: usize, number: usize) {
        let before = self.copies(number);
        let shard = &mut self.view.shards[number];
        shard.members.retain(|other| *other != node);
        if shard.slots.is_empty() {
            shard.primary = if shard.primary == node {
                shard.members.first().copied().unwrap_or(0)
            } else {
                shard.primary
            };
        } else {
            assert!(
                shard.primary != node && self.copies(number) == before,
                "a copy is lost\n{}",
                self.describe()
            );
        }
    }

    fn move_slots(&mut self, from: usize, to: usize, slots: &[u16], bytes: u64) {
        assert!(self.copies(to) >= self.copies(from), "slots lose a copy\n{}", self.describe());
        let moved =
            self.view.shards[from].slots.extract_if(.., |(slot, _)| slots.binary_search(slot).is_ok());
        let moved = Shard { slots: moved.collect(), ..Shard::default() };
        assert_eq!((moved.slots.len(), moved.bytes()), (slots.len(), bytes));
        assert!(bytes <= self.view.policy.move_bytes_max || slots.len() == 1);
        self.moved_weight += moved.weight();
        let target = &mut self.view.shards[to];
        target.slots.extend(moved.slots);
        target.slots.sort_unstable();
        let fits =
            |node: &usize| self.view.nodes[*node].memory_bytes_max.is_none_or(|max| target.bytes() <= max);
        let may_evict = self.view.policy.evicts && self.view.nodes.iter().any(|node| node.is_draining);
        assert!(may_evict || target.members.iter().all(fits), "a move exceeds maxmemory");
    }
}
