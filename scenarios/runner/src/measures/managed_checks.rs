//! The checks of a cluster that runs itself: no step may leave a slot with too few copies, and the cluster may move
//! at most half again as many slots as necessary. The check of the recovery makes sure that its plan comes to an
//! end.
//!
//! The input is a log of *parts*. Each part is what one node says about itself at one time: its shard, the slots
//! that it claims, and whether it has a *copy* of the shard's data.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use squall_clock::{Mono, Nanos};
use squall_cluster::{NodeId, ShardId, SlotSet};
use squall_scenario_format::file::Order;

use crate::excuses::{Excuse, Excuses};
use crate::nodes::roles::SLOT_COUNT;
use crate::nodes::sampler::StateSample;
use crate::nodes::shard_log::Part;
use crate::run::run_record::RunRecord;

/// A replica may learn the id of its shard a tick after its data, so copies are counted this long around a step.
const TOLERANCE: Nanos = Nanos::from_millis(200);
/// The size of a smaller dataset gives the cluster no reason to move further slots.
const SMALL_DATASET_BYTES: u64 = 100_000;

/// The bytes of each shard's dataset.
type Sizes = BTreeMap<ShardId, u64>;

/// A number of slots that have gone from one shard to another.
struct Move {
    at: Mono,
    from: ShardId,
    to: ShardId,
    slots: u64,
}

/// The time in which one node has had the data of a shard. A node that is down still has its copy.
struct Copy {
    shard: ShardId,
    from: Mono,
    until: Mono,
}

/// A step that can cost copies: a node leaves `shard`, or `shard` takes slots from `former`. Afterwards `shard`
/// needs as many copies as `former` had, but no more than the cluster is configured to keep.
struct Change {
    at: Mono,
    shard: ShardId,
    former: ShardId,
    what: String,
    /// Why the cluster is not to blame if the step leaves too few copies.
    excuse: Option<Excuse>,
    /// The copies of `shard` that went with their disks while these slots were already on their way. The move was
    /// ordered with enough copies, and it ends as if the disks had been lost a moment after it.
    lost_disks: usize,
}

/// What follows from going through the parts in order.
#[derive(Default)]
struct Replay {
    copies: Vec<Copy>,
    changes: Vec<Change>,
    /// For each machine: the disks that its shard has lost during its latest import.
    lost_during_import: BTreeMap<String, usize>,
    /// The shard that owns each slot.
    owners: Vec<Option<ShardId>>,
    /// For each shard that has given away all its slots, when it did so.
    served_until: BTreeMap<ShardId, Mono>,
    /// The shards with slots, once all slots have had an owner.
    serving: BTreeSet<ShardId>,
    moved_slots: u64,
    /// The owners when the cluster first settled.
    settled_owners: Vec<Option<ShardId>>,
    /// The number of slots that had to move: an equal share for each shard that came or went, and all that a shard which
    /// went had beyond that from the beginning.
    least_slots: u64,
    /// The part of `moved_slots` that a shard gave away and then got back, because a drain was cancelled.
    cancelled_slots: u64,
    /// The part of `moved_slots` that went from a large dataset to a smaller one, and on again when that shard left.
    balancing_slots: u64,
    /// For each shard that serves: the slots that it has taken from larger datasets.
    taken_for_balance: BTreeMap<ShardId, u64>,
    /// The slots that moved before the cluster first settled. They are no part of `moved_slots`.
    founding_slots: u64,
    /// When the operator has cancelled drains.
    cancellations: Vec<Mono>,
    /// The moves between shards that have served before them and ever since, as far as no later move has undone them.
    recent_moves: Vec<Move>,
}

/// Descriptions of all violations.
pub(crate) fn violations(record: &RunRecord, excuses: &mut Excuses) -> Vec<String> {
    let wanted = record.samples.iter().find_map(|sample| Some(sample.state.managed.as_ref()?.copies));
    let Some(wanted) = wanted else { return Vec::new() };
    let replay = Replay::of(record);
    // Counts the copies that began no later than `from`, and lasted beyond `until`.
    let count = |shard: ShardId, from: Mono, until: Mono| {
        replay
            .copies
            .iter()
            .filter(|copy| copy.shard == shard && copy.from <= from && copy.until > until)
            .count()
    };
    let mut violations = Vec::new();
    for Change { at, shard, former, what, excuse, lost_disks } in &replay.changes {
        // A copy counts before the step if it existed a little earlier. It counts after the step if it outlasts the
        // step, even if it is seen only a little later.
        let earlier = Mono(at.0.saturating_sub(TOLERANCE.0));
        let later = *at + TOLERANCE;
        let before = count(*former, earlier, earlier);
        let after = count(*shard, later, *at);
        let needed = before.min(wanted);
        // A shard that has given away its last slots needs no copies.
        if let Some(until) = replay.served_until.get(shard).filter(|until| **until <= later) {
            // If the new owner's claim is seen only after the step, the step passes thanks to the tolerance.
            excuses.grant(Excuse::DissolvingShard, usize::from(until > at && after < needed));
            continue;
        }
        if after >= needed {
            excuses.grant(Excuse::LateCopy, usize::from(count(*shard, *at, *at) < needed));
        } else if let Some(excuse) = excuse {
            excuses.grant(*excuse, 1);
        } else if after + lost_disks >= needed {
            excuses.grant(Excuse::LostDisk, 1);
        } else {
            violations.push(format!(
                "{what} at {} ms, which left {after} of {before} copies",
                at.since(record.begin).as_millis()
            ));
        }
    }
    let Replay { moved_slots, least_slots, cancelled_slots, balancing_slots, founding_slots, .. } = replay;
    excuses.grant(Excuse::UnjudgedMove, founding_slots as usize);
    // The limit applies only if a shard has come or gone. Otherwise no number of necessary moves is known.
    let slots_max = (least_slots * 3).div_ceil(2);
    if least_slots == 0 {
        excuses.grant(Excuse::UnjudgedMove, moved_slots as usize);
    } else if moved_slots > slots_max {
        if moved_slots - cancelled_slots <= slots_max {
            excuses.grant(Excuse::CancelledDrain, (moved_slots - slots_max) as usize);
        } else if moved_slots - cancelled_slots <= slots_max + balancing_slots {
            excuses.grant(Excuse::UnevenData, (moved_slots - slots_max) as usize);
        } else {
            violations.push(format!("{moved_slots} slots have moved where {least_slots} would have done"));
        }
    }
    violations
}

/// Whether the node has counted as failed between these times.
fn has_failed(record: &RunRecord, node: NodeId, times: RangeInclusive<Mono>) -> bool {
    let samples = record.samples.iter().filter(|sample| times.contains(&sample.at));
    let (mut views, id) = (samples.filter_map(|sample| sample.state.view.as_ref()), node.to_string());
    views.any(|view| view.members.get(&id).is_some_and(|member| member.is_failed))
}

/// The size of each shard's dataset, by the last samples of its nodes before this time, and by the first ones after it.
/// Samples lie seconds apart. So the earlier one may lack a large key that the manager has seen, or show the data of a
/// node's former shard.
fn dataset_sizes<'a>(record: &RunRecord, parts: impl Iterator<Item = &'a Part>, at: Mono) -> [Sizes; 2] {
    let mut both = [Sizes::new(), Sizes::new()];
    for part in parts {
        let samples = || record.memory.iter().filter(|sample| sample.node == part.node);
        let earlier = samples().rfind(|sample| sample.at <= at);
        let later = samples().find(|sample| sample.at > at).or(earlier);
        for (sizes, sample) in both.iter_mut().zip([earlier, later]) {
            // A replica may still be waiting for its copy, so the largest dataset counts.
            let size = sizes.entry(part.shard).or_default();
            *size = sample.map_or(0, |sample| sample.dataset).max(*size);
        }
    }
    both
}

/// Whether a move between these shards goes from a large dataset to a smaller one.
fn is_balancing(sizes: &Sizes, from: ShardId, to: ShardId) -> bool {
    let size_of = |shard| sizes.get(&shard).copied().unwrap_or(0);
    size_of(from) >= SMALL_DATASET_BYTES && size_of(from) > size_of(to)
}

impl Replay {
    fn of(record: &RunRecord) -> Replay {
        let mut replay = Replay { owners: vec![None; SLOT_COUNT as usize], ..Replay::default() };
        let cancellations = record.completed_orders.iter().filter(|done| {
            matches!(&done.order, Order::Send { words, .. } if words == &["CLUSTER", "DRAIN", "CANCEL"])
        });
        replay.cancellations = cancellations.map(|done| done.at).collect();
        // Moves count only once the cluster has settled for the first time. The many moves of its founding would
        // hide later waste.
        let is_settled =
            |sample: &StateSample| sample.state.managed.as_ref().is_some_and(|it| it.pending.is_none());
        let mut moments = record.samples.chunk_by(|one, next| one.at == next.at);
        let settled = moments.find(|samples| samples.iter().all(is_settled)).map(|samples| samples[0].at);
        // For each machine: its latest part, and the index of its copy in `copies`.
        let mut machines: BTreeMap<&str, (&Part, Option<usize>)> = BTreeMap::new();
        for part in &record.parts {
            let Part { at, shard, .. } = *part;
            let mut copy = None;
            let mut new_slots = part.slots.clone();
            match machines.get(part.node.as_str()) {
                Some((before, place)) if (before.id, before.shard) == (part.id, shard) => {
                    copy = *place;
                    if part.is_importing && !before.is_importing {
                        replay.lost_during_import.remove(&part.node);
                    }
                    new_slots.subtract(&before.slots);
                    let others = machines.values().map(|(other, _)| *other).filter(|it| it.node != part.node);
                    replay.withdraw_claim(before, part, &others.collect::<Vec<_>>());
                }
                // The node had a copy, and now has another shard or another ID.
                Some((before, Some(place))) => {
                    replay.copies[*place].until = at;
                    // A group removes a failed member first, which may return before it is forgotten.
                    let was_given_up = part.is_forgotten
                        || before.is_in_group && has_failed(record, part.id, replay.copies[*place].from..=at);
                    let excuse = if was_given_up {
                        Some(Excuse::AbandonedMember)
                    } else {
                        // A machine returns under another ID only if it has lost its disk.
                        (before.id != part.id).then_some(Excuse::LostDisk)
                    };
                    if matches!(excuse, Some(Excuse::LostDisk)) {
                        for (importer, _) in
                            machines.values().filter(|(it, _)| it.shard == before.shard && it.is_importing)
                        {
                            *replay.lost_during_import.entry(importer.node.clone()).or_default() += 1;
                        }
                    }
                    // Leaving a shard without slots endangers no data.
                    if replay.owners.contains(&Some(before.shard)) {
                        let what = format!("{} left its shard", part.node);
                        replay.changes.push(Change {
                            at,
                            shard: before.shard,
                            former: before.shard,
                            what,
                            excuse,
                            lost_disks: 0,
                        });
                    }
                }
                _ => {}
            }
            if copy.is_none() && part.has_copy {
                copy = Some(replay.copies.len());
                replay.copies.push(Copy { shard, from: at, until: Mono(u64::MAX) });
            }
            if !new_slots.is_empty() {
                let sizes = dataset_sizes(record, machines.values().map(|(part, _)| *part), at);
                replay.take_slots(part, &new_slots, &sizes);
            }
            if settled.is_none_or(|settled| at <= settled) {
                replay.founding_slots += replay.moved_slots;
                replay.moved_slots = 0;
                replay.least_slots = 0;
                replay.cancelled_slots = 0;
                replay.balancing_slots = 0;
                replay.taken_for_balance.clear();
                replay.recent_moves.clear();
                replay.settled_owners.clone_from(&replay.owners);
            }
            machines.insert(&part.node, (part, copy));
        }
        replay
    }

    /// Gives the slots that a shard no longer claims back to a shard that still does.
    ///
    /// A source that restarts just after a move claims its old slots again, until it hears of their new owner. The
    /// claim of that owner has never changed, so no later part would correct `owners`.
    fn withdraw_claim(&mut self, before: &Part, part: &Part, others: &[&Part]) {
        let mut withdrawn = before.slots.clone();
        withdrawn.subtract(&part.slots);
        for other in others.iter().filter(|other| other.shard == part.shard) {
            withdrawn.subtract(&other.slots);
        }
        for slot in withdrawn.iter() {
            let owner = &mut self.owners[usize::from(slot.number())];
            if *owner == Some(part.shard)
                && let Some(claimant) = others.iter().find(|other| other.slots.contains(slot))
            {
                *owner = Some(claimant.shard);
            }
        }
    }

    /// Adds both ways to `cancelled_slots` if this move undoes one from before a drain was cancelled. The operator has
    /// asked for both, but `least_slots` counts neither, because the shard has never left.
    ///
    /// Any shard may give the slots back. If another drain has changed the shares meanwhile, the cluster would move more
    /// slots by returning them from their taker than by taking them from the fullest shards.
    fn note_move(&mut self, mut latest: Move) {
        // A giver that falls well below an equal share is being dissolved in place of the other, which is waste.
        let kept_slots = self.owners.iter().filter(|owner| **owner == Some(latest.from)).count();
        let keeps_its_share = kept_slots * self.serving.len() >= self.owners.len() * 9 / 10;
        for earlier in &mut self.recent_moves {
            let is_return = earlier.from == latest.to;
            let is_cancelled = self.cancellations.iter().any(|at| (earlier.at..=latest.at).contains(at));
            if keeps_its_share && is_return && is_cancelled {
                let returned = earlier.slots.min(latest.slots);
                earlier.slots -= returned;
                latest.slots -= returned;
                self.cancelled_slots += 2 * returned;
            }
        }
        self.recent_moves.push(latest);
    }

    fn take_slots(&mut self, taker: &Part, slots: &SlotSet, sizes: &[Sizes; 2]) {
        let Part { at, shard, ref node, .. } = *taker;
        let mut formers: BTreeMap<ShardId, u64> = BTreeMap::new();
        for slot in slots.iter() {
            let former = self.owners[usize::from(slot.number())].replace(shard);
            if let Some(former) = former.filter(|former| *former != shard) {
                self.moved_slots += 1;
                *formers.entry(former).or_default() += 1;
            }
        }
        let mut serving = self.owners.clone();
        serving.dedup();
        let is_whole = !serving.contains(&None);
        let serving: BTreeSet<ShardId> = serving.into_iter().flatten().collect();
        if serving.contains(&shard) {
            self.served_until.remove(&shard);
        }
        let lost_disks = self.lost_during_import.remove(node).unwrap_or(0);
        for (former, slots) in formers {
            if sizes.iter().any(|sizes| is_balancing(sizes, former, shard)) {
                self.balancing_slots += slots;
                *self.taken_for_balance.entry(shard).or_default() += slots;
            }
            self.note_move(Move { at, from: former, to: shard, slots });
            self.changes.push(Change {
                at,
                shard,
                former,
                what: format!("{node} took slots"),
                excuse: None,
                lost_disks,
            });
            self.served_until.extend((!serving.contains(&former)).then_some((former, at)));
        }
        if !self.serving.is_empty() {
            // A shard that takes another's place needs one share of the slots, not two.
            let changed =
                serving.difference(&self.serving).count().max(self.serving.difference(&serving).count());
            let shards = serving.len().max(self.serving.len()) as u64;
            self.least_slots += u64::from(SLOT_COUNT) * changed as u64 / shards;
            // Shards are balanced by their data, so one with light slots has more than an equal share to give away.
            for gone in self.serving.difference(&serving) {
                let had = self.settled_owners.iter().filter(|owner| **owner == Some(*gone)).count() as u64;
                self.least_slots += had.saturating_sub(u64::from(SLOT_COUNT) / shards);
                self.balancing_slots += self.taken_for_balance.remove(gone).unwrap_or(0);
            }
        }
        // `least_slots` has the moves of a shard that comes or goes.
        let stays = |shard: &ShardId| serving.contains(shard) && self.serving.contains(shard);
        self.recent_moves.retain(|earlier| stays(&earlier.from) && stays(&earlier.to));
        if is_whole || !self.serving.is_empty() {
            self.serving = serving;
        }
    }
}
