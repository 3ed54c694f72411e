//! The episode in which a cluster moves slots that its clients use.

use squall_scenario_format::file::Order;
use squall_scenario_format::topology::{Leadership, ReplicaSet, Shard};

use super::plan::{Plan, slots_of};
use crate::generate::swarm::pick;

/// Each slot takes several round trips, which are expensive with real servers.
const SLOTS_MAX: u64 = 16;
/// A move of so many slots takes less than this.
const MOVE_MS: u64 = 3_000;

/// Moves a few slots from one shard to another, if the set-up has two shards and leaves their slots to an operator.
pub(crate) fn move_slots(plan: &mut Plan<'_>) {
    let shards: Vec<(&ReplicaSet, &Shard)> = plan.sets.iter().filter_map(as_shard).collect();
    if shards.is_empty() || plan.setup.is_managed() {
        return;
    }
    let used: Vec<u16> = plan.rehearsal.slots.iter().copied().collect();
    let first = if used.is_empty() { 0 } else { *pick(&mut plan.rng, &used) };
    let owners: Vec<_> = shards.iter().filter(|(_, shard)| slots_of(shard).contains(&first)).collect();
    let (source, shard) = **pick(&mut plan.rng, &owners);
    let is_neighbour = |other: &Shard| other.site == shard.site && other.number != shard.number;
    let targets: Vec<_> = shards.iter().filter(|(_, other)| is_neighbour(other)).collect();

    // The slot in the middle stays, because roles such as `primary of shard 2` name its owner.
    let slots = slots_of(shard);
    let middle = slots.start().midpoint(*slots.end());
    if targets.is_empty() || first == middle {
        return;
    }
    let limit = if first < middle { middle - 1 } else { *slots.end() };
    let last = limit.min(first + plan.between(0, SLOTS_MAX - 1) as u16);
    let (target, _) = **pick(&mut plan.rng, &targets);
    if shard.site.is_empty() {
        plan.add_order(Order::Reshard { from: source.primary(), to: target.primary(), slots: [first, last] });
    } else {
        // Sites refuse to move a slot key by key.
        let command = format!("CLUSTER MIGRATION IMPORT {first} {last}");
        let words = command.split(' ').map(str::to_owned).collect();
        plan.add_order(Order::SendOnce { node: target.primary(), words });
    }

    // Half of the time, the next episode interrupts the move.
    if plan.has_time_for(MOVE_MS) {
        let pause = if plan.chance(0.5) { 20 } else { MOVE_MS };
        plan.now += plan.between(0, pause);
    }
}

fn as_shard(set: &ReplicaSet) -> Option<(&ReplicaSet, &Shard)> {
    match &set.leadership {
        Leadership::Shard(shard) => Some((set, shard)),
        _ => None,
    }
}
