//! What holds for every plan, given its view. Tests and the simulator check it.

use std::collections::BTreeMap;

use squall_base::invariants::{Checked, ensure};

use crate::layout::{Layout, SHARDS_FOR_FAILOVER};
use crate::{Node, Plan, Presence, SLOT_WEIGHT, Shard, Step, View};

const COPIES_LIE_APART: &str = "the copies of a shard lie in different processes";

impl Plan {
    /// The error states the invariant that is violated.
    pub fn check_invariants(&self, view: &View) -> Checked {
        let is_delayed = self.gives_up_failovers && view.delays_giving_up_failovers;
        ensure(
            !self.steps.is_empty() || is_delayed || !can_drain_shard(view),
            "a drain that nothing hinders makes progress",
        )?;
        if self.is_settled() {
            return check_spread(view);
        }
        let mut zones: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
        for node in
            view.nodes.iter().filter(|node| node.is_zone_named && node.presence != Presence::Superseded)
        {
            zones.entry(&node.zone).or_default().push(node);
        }
        let is_dark = |nodes: &Vec<&Node>| nodes.len() > 1 && !nodes.iter().any(|node| node.is_present());
        ensure(
            self.steps.is_empty() || !zones.values().any(is_dark),
            "nothing changes while a zone is silent",
        )?;
        let layout = Layout::new(view);
        self.steps.iter().try_for_each(|step| check_step(step, view, &layout))
    }
}

fn check_step(step: &Step, view: &View, layout: &Layout<'_>) -> Checked {
    let View { nodes, shards, policy, .. } = view;
    let copies = |shard: &Shard| shard.members.iter().filter(|node| nodes[**node].is_current_copy()).count();
    match step {
        Step::Form { nodes: new } => {
            ensure(new.iter().all(|node| view.is_apart(*node, new.iter().copied())), COPIES_LIE_APART)?;
            ensure(new.iter().all(|node| !nodes[*node].has_keys), "only empty nodes form a shard")
        }
        Step::Add { node, shard } => {
            let staying = shards[*shard].members.iter().copied().filter(|other| nodes[*other].stays());
            ensure(view.is_apart(*node, staying), COPIES_LIE_APART)?;
            ensure(!nodes[*node].has_keys, "only an empty node joins a shard")
        }
        Step::Release { node, shard } if nodes[*node].is_current_copy() => ensure(
            shards[*shard].slots.is_empty() || copies(&shards[*shard]) > policy.copies,
            "a copy is added before one is removed",
        ),
        Step::HandOver { node, .. } => ensure(nodes[*node].is_current_copy(), "a successor has all data"),
        Step::Claim { .. } => {
            ensure(view.founder.is_some() || policy.discards_lost_slots, "lost slots stay unserved")
        }
        Step::Move { from, to, slots, bytes } => {
            let is_surplus = shards.len() > layout.separable_shards() && layout.leaving.contains(from)
                || shards[*from].is_being_replaced;
            ensure(!shards[*to].is_being_replaced, "a cluster of groups moves slots only to groups")?;
            let takes_last_slots = slots.len() == shards[*from].slots.len();
            ensure(
                !(takes_last_slots && layout.needs_vote_of(*from) && layout.has_slots(*to)),
                "a conversion keeps the votes that asynchronous shards need",
            )?;
            let (from, to) = (&shards[*from], &shards[*to]);
            let has_drain = nodes.iter().any(|node| node.is_draining);
            let has_room = |node: &usize| {
                nodes[*node].memory_bytes_max.is_none_or(|max| nodes[*node].memory_bytes + bytes <= max)
            };
            ensure(
                has_drain && policy.evicts || to.members.iter().all(has_room),
                "slots move only to where they fit",
            )?;
            // No shard has to leave while each one is complete, unless the processes allow fewer.
            let all_stay = nodes.iter().all(Node::stays)
                && shards.iter().all(|it| it.members.len() >= policy.copies)
                && !is_surplus;
            let weight = bytes + slots.len() as u64 * SLOT_WEIGHT;
            ensure(!all_stay || to.weight() + weight < from.weight(), "a move makes the shards more even")
        }
        Step::Forget { node } if nodes[*node].presence == Presence::Overdue => {
            let shard =
                shards.iter().find(|shard| shard.members.contains(node)).ok_or("each node has a shard")?;
            if policy.has_groups && !shard.is_being_replaced {
                return ensure(
                    !shard.is_group || nodes[*node].is_unlisted,
                    "no voter of a group is forgotten",
                );
            }
            ensure(
                shard.slots.is_empty() || policy.discards_lost_slots || copies(shard) >= policy.copies.min(2),
                "the last spare copy of a shard is not forgotten",
            )
        }
        _ => Ok(()),
    }
}

/// Whether whole shards are draining, and the others are ready for their slots.
fn can_drain_shard(view: &View) -> bool {
    let View { nodes, shards, policy, .. } = view;
    let drains = |shard: &Shard| nodes[shard.primary].is_draining;
    let is_ready = |shard: &Shard| {
        let mut members = shard.members.iter().map(|node| &nodes[*node]);
        members.len() == policy.copies
            && members.all(|node| node.is_current_copy() && node.is_draining == drains(shard))
            && !(shard.slots.is_empty() || shard.delays_moves || shard.activity.is_some())
    };
    let fits = |max: u64| {
        policy.evicts && shards.iter().flat_map(|shard| &shard.slots).all(|(_, bytes)| *bytes < max / 2)
    };
    view.founder.is_none()
        && !view.is_converting()
        && shards.iter().any(drains)
        && !shards.iter().all(drains)
        && shards.iter().all(is_ready)
        && nodes.iter().filter_map(|node| node.memory_bytes_max).min().is_none_or(fits)
}

fn check_spread(view: &View) -> Checked {
    let View { nodes, shards, policy, .. } = view;
    let serving = || shards.iter().filter(|shard| !shard.slots.is_empty());
    if !nodes.iter().all(Node::stays) || serving().any(|shard| shard.members.len() < policy.copies) {
        return Ok(());
    }
    let (domains, mut primaries) = (view.domains(SHARDS_FOR_FAILOVER), vec![0; nodes.len()]);
    serving().for_each(|shard| primaries[domains[shard.primary]] += 1);
    let beside = |node: &usize| primaries[domains[*node]];
    ensure(
        serving().all(|shard| shard.members.iter().all(|node| beside(node) + 1 >= beside(&shard.primary))),
        "no handover would spread the primaries of a settled cluster better",
    )
}
