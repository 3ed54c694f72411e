//! Which slots move. Shards above the mean give, shards below it take, and neither crosses it. So no byte moves twice,
//! unless slots are too large to reach the mean with.

use std::cmp::Reverse;

use crate::layout::Layout;
use crate::step::Step;
use crate::view::SLOT_WEIGHT;

/// Moves begin when the fullest shard exceeds the emptiest by this part, and end at the second.
const UNEVEN_DIVISOR: u64 = 5;
const EVEN_DIVISOR: u64 = 20;
/// This part of `maxmemory` is left free, since sizes are estimates and keys grow.
const RESERVE_DIVISOR: u64 = 10;
/// Moves begin only with this part free. The memory of a full cache fluctuates, and the plan would change with it.
const INITIAL_RESERVE_DIVISOR: u64 = 5;
/// For a drain, a shard that evicts takes up to this part of `maxmemory` in one move, however full it is.
const EVICTED_DIVISOR: u64 = 2;
/// So many takers are tried for one giver, and so it gives to no more at once.
const ATTEMPTS_MAX: usize = 64;

#[derive(Clone, Copy)]
struct Load {
    shard: usize,
    weight: u64,
}

/// What a shard has left to give in this plan.
struct Giver {
    weight: u64,
    slots: Vec<(u16, u64)>,
    bytes_max: u64,
    is_leaving: bool,
}

/// What a move may take.
struct Limits {
    weight: u64,
    /// The heaviest slot that moves alone if none fits `weight`.
    single_weight: u64,
    room_bytes: u64,
}

impl Layout<'_> {
    pub fn move_slots(&mut self) {
        let view = self.view;
        if self.plan.gives_up_failovers && view.delays_giving_up_failovers {
            let reason =
                "too few shards would stay for failovers: slots will move unless a drain is cancelled";
            return self.wait(reason.to_owned());
        }
        let load = |shard: &usize| Load { shard: *shard, weight: view.shards[*shard].weight() };
        let mut leaving: Vec<Load> =
            self.leaving.iter().filter(|shard| self.has_slots(**shard)).map(load).collect();
        // A shard that has begun to leave goes first, which frees its nodes soonest.
        leaving.sort_by_key(|load| load.weight);
        let mut staying: Vec<Load> = self.staying.iter().map(load).collect();
        staying.sort_by_key(|load| load.weight);
        let (Some(emptiest), Some(fullest)) = (staying.first(), staying.last()) else { return };
        let differ_by = |divisor: u64| fullest.weight > emptiest.weight + emptiest.weight / divisor;
        let is_urgent = view.is_rebalancing || emptiest.weight == 0 || !leaving.is_empty();
        if leaving.is_empty() && !differ_by(if is_urgent { EVEN_DIVISOR } else { UNEVEN_DIVISOR }) {
            return;
        }
        // The mean needs the sizes of all shards, and their number has to be final.
        let is_unknown =
            |load: &Load| view.shards[load.shard].delays_moves || !self.primary(load.shard).is_present();
        let is_forming = self.plan.steps.iter().any(|step| matches!(step, Step::Form { .. }));
        if is_forming || staying.iter().chain(&leaving).any(is_unknown) {
            return self.wait("more slots may move when all shards are ready for it".to_owned());
        }
        if let Some(shard) = self.doubtful_shard() {
            let name = &self.primary(shard).name;
            return self.wait(format!("which shard leaves depends on a silent node in the shard of {name}"));
        }
        let moves = self.choose_moves(&leaving, &staying);
        self.plan.is_uneven = !moves.is_empty();
        if self.plan.is_uneven && !is_urgent {
            // With a wait for each swing of the sizes, the plan would never stay settled, although nothing moves.
            if !view.is_wavering {
                self.wait("the shards differ by over a fifth: slots will move if that lasts".to_owned());
            }
            return;
        }
        for step in moves {
            let Step::Move { from, to, .. } = step else { unreachable!("they are moves") };
            self.step(&[from, to], step);
        }
    }

    /// `staying` begins with the emptiest. A shard gives or takes, and takes from one other at most.
    fn choose_moves(&mut self, leaving: &[Load], staying: &[Load]) -> Vec<Step> {
        let mean = self.mean_weight(leaving, staying);
        let mut takers: Vec<Load> =
            staying.iter().copied().filter(|load| self.is_available(load.shard)).collect();
        let mut givers: Vec<(Load, bool)> = leaving.iter().map(|load| (*load, true)).collect();
        givers.extend(takers.iter().rev().filter(|load| load.weight > mean).map(|load| (*load, false)));
        // Shards that left side by side could each count on the other's vote.
        if self.view.is_converting() {
            givers.truncate(1);
            let needs_vote = self.needs_vote_of(leaving[0].shard);
            takers.retain(|taker| !(needs_vote && self.has_slots(taker.shard)));
        }
        let (mut moves, mut lacks_room) = (Vec::new(), None);
        for (load, is_leaving) in givers.into_iter().filter(|(load, _)| self.is_available(load.shard)) {
            let (shard, policy) = (&self.view.shards[load.shard], &self.view.policy);
            let mut giver = Giver {
                weight: load.weight,
                slots: shard.slots.clone(),
                bytes_max: policy.move_bytes_max,
                is_leaving,
            };
            let copies =
                self.members(load.shard).filter(|(_, node)| !node.is_gone()).count().min(policy.copies);
            let suitable = takers.iter().filter(|taker| self.copies(taker.shard) >= copies);
            let (mut given, mut is_overfilled) = (Vec::new(), false);
            for taker in suitable.take(ATTEMPTS_MAX) {
                // A shard above the mean takes only what fits nowhere else.
                let may_overfill = is_leaving && moves.is_empty() && self.plan.is_settled();
                if taker.weight >= mean && !may_overfill
                    || giver.weight <= mean && !is_leaving
                    || is_overfilled
                {
                    break;
                }
                let limits = self.limits(&giver, *taker, mean, given.is_empty());
                if let Some((slots, bytes)) = giver.choose_slots(&limits) {
                    giver.give(&slots, bytes);
                    given.push(taker.shard);
                    is_overfilled = taker.weight >= mean;
                    moves.push(Step::Move { from: load.shard, to: taker.shard, slots, bytes });
                } else if giver.choose_slots(&Limits { room_bytes: u64::MAX, ..limits }).is_some() {
                    lacks_room.get_or_insert((load.shard, taker.shard));
                }
            }
            if is_overfilled {
                break;
            }
            takers.retain(|taker| !given.contains(&taker.shard));
        }
        if let Some((from, to)) = lacks_room.filter(|_| moves.is_empty()) {
            let (from, to) = (&self.primary(from).name, &self.primary(to).name);
            let reason =
                format!("slots of {from} cannot move: the shard of {to} has no room under its maxmemory");
            match self.has_drain() && !leaving.is_empty() {
                true => self.wait(reason),
                false => self.warn(reason),
            }
        }
        moves
    }

    fn has_drain(&self) -> bool {
        self.view.nodes.iter().any(|node| node.is_draining)
    }

    /// What each shard would weigh if all were even. A slot that exceeds this by itself fills a shard, and is left out.
    fn mean_weight(&self, leaving: &[Load], staying: &[Load]) -> u64 {
        let loads = || leaving.iter().chain(staying);
        let mut rest = loads().fold(0, |sum: u64, load| sum.saturating_add(load.weight));
        let mut shards = staying.len() as u64;
        let largest = |load: &Load| self.view.shards[load.shard].slots.iter().map(|(_, bytes)| *bytes).max();
        let mut slots: Vec<u64> =
            loads().filter_map(largest).map(|bytes| bytes.saturating_add(SLOT_WEIGHT)).collect();
        slots.sort_by_key(|weight| Reverse(*weight));
        for weight in slots {
            if shards > 1 && weight > rest / shards {
                (rest, shards) = (rest.saturating_sub(weight), shards - 1);
            }
        }
        rest / shards
    }

    fn limits(&self, giver: &Giver, taker: Load, mean: u64, is_first: bool) -> Limits {
        // Rebalancing evicts nothing. A drain is an order.
        let may_evict = giver.is_leaving && self.view.policy.evicts && self.has_drain();
        let is_under_way = self.view.is_rebalancing || giver.is_leaving;
        let reserve_divisor = if is_under_way { RESERVE_DIVISOR } else { INITIAL_RESERVE_DIVISOR };
        let room = self.members(taker.shard).filter_map(|(_, node)| {
            let max = node.memory_bytes_max?;
            let free = (max - max / reserve_divisor).saturating_sub(node.memory_bytes.max(SLOT_WEIGHT));
            Some(if may_evict { free.max(max / EVICTED_DIVISOR) } else { free })
        });
        let (room_bytes, lack) = (room.min().unwrap_or(u64::MAX), mean.saturating_sub(taker.weight));
        let gap = giver.weight.saturating_sub(taker.weight);
        let (weight, single_weight) = match giver.is_leaving {
            true if lack == 0 => (mean / EVEN_DIVISOR, u64::MAX),
            // A little beyond the mean, so that the last slots need no round each.
            true => (lack + mean / EVEN_DIVISOR / 4, u64::MAX),
            false if gap <= taker.weight / EVEN_DIVISOR => (0, 0),
            false if gap <= taker.weight / UNEVEN_DIVISOR => (lack.min(giver.weight - mean), 0),
            // With less than the gap, both end between their former weights.
            false => (lack.min(giver.weight - mean), gap - gap / 4 - 1),
        };
        let single_weight = if is_first { single_weight } else { single_weight.min(giver.bytes_max) };
        Limits { weight, single_weight, room_bytes }
    }
}

impl Giver {
    fn give(&mut self, slots: &[u16], bytes: u64) {
        self.slots.retain(|(slot, _)| slots.binary_search(slot).is_err());
        self.weight = self.weight.saturating_sub(bytes.saturating_add(slots.len() as u64 * SLOT_WEIGHT));
        self.bytes_max = self.bytes_max.saturating_sub(bytes);
    }

    /// Slots from the end of the shard's, so that ranges stay long, and their bytes.
    fn choose_slots(&self, limits: &Limits) -> Option<(Vec<u16>, u64)> {
        let (own, bytes_max) = (&self.slots, limits.room_bytes.min(self.bytes_max));
        let (mut slots, mut bytes) = (Vec::new(), 0_u64);
        // A shard that stays keeps a slot, and with it its vote.
        let count_max = own.len().saturating_sub(usize::from(!self.is_leaving));
        for (slot, size) in own.iter().rev() {
            let more = bytes.saturating_add(*size);
            let weight = more.saturating_add((slots.len() as u64 + 1) * SLOT_WEIGHT);
            // A full shard takes no empty slots either: their keys would come later.
            if slots.len() < count_max && more < bytes_max && weight <= limits.weight {
                slots.push(*slot);
                bytes = more;
            }
        }
        if slots.is_empty() {
            let (slot, size) = own.iter().rev().min_by_key(|(_, size)| *size)?;
            let fits = size.saturating_add(SLOT_WEIGHT) <= limits.single_weight && *size < limits.room_bytes;
            return (fits && count_max > 0).then(|| (vec![*slot], *size));
        }
        slots.reverse();
        Some((slots, bytes))
    }
}
