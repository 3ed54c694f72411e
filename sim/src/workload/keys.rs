//! Chooses the key of an operation, with equal or Zipf-distributed probabilities, and its name. In a cluster, a
//! hash tag puts the name into the slots that the workload asks for, or into the shard whose turn it is.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;

use super::{Assignment, Workload};
use crate::cluster_client::slot_of;
use crate::random::{below, unit_interval};

/// The sessions of a client have clones, which share the large tables.
#[derive(Clone)]
pub(super) struct Keys {
    prefix: &'static str,
    database: u32,
    slots: Option<[u16; 2]>,
    /// The slots of the shards that the keys have to reach, unless `slots` says where they are.
    shards: Rc<[[u16; 2]]>,
    count: u64,
    /// For an append-only workload: the client's number, which is that of its keys.
    owner: Option<u64>,
    /// How often the client has used its own keys, which take turns.
    turns: Rc<Cell<usize>>,
    /// For unequal probabilities: the cumulative weights.
    weights: Rc<[f64]>,
    /// Hash tags found so far. If only a few slots are allowed, each tag takes long to find.
    tags: Rc<RefCell<Tags>>,
}

/// Hash tags by their range of slots and their number.
type Tags = BTreeMap<([u16; 2], u64), String>;

impl Keys {
    pub(super) fn new(workload: &Workload, assignment: &Assignment) -> Keys {
        let Workload { kind, slots, database, keys, .. } = *workload;
        Keys {
            prefix: kind.key_prefix(),
            database,
            slots,
            shards: assignment.shards.as_slice().into(),
            count: keys,
            owner: kind.is_append_only().then_some(assignment.number),
            turns: Rc::default(),
            weights: weights_of(workload).into(),
            tags: Rc::default(),
        }
    }

    /// The name of the key for the next operation.
    pub(super) fn choose(&self, rng: &mut ChaCha8Rng) -> String {
        let Some(owner) = self.owner else { return self.name(self.draw(rng)) };
        let turn = self.turns.replace(self.turns.get() + 1);
        self.name_in(owner, turn.checked_rem(self.shards.len()).map(|shard| self.shards[shard]))
    }

    /// The name of the shared key `which`. Each shard gets one of the first keys, and the others fall where they may.
    pub(super) fn name(&self, which: u64) -> String {
        self.name_in(which, self.shards.get(which as usize).copied())
    }

    /// The names of all shared keys.
    pub(super) fn all(&self) -> Vec<String> {
        (0..self.count).map(|which| self.name(which)).collect()
    }

    /// The name of key `which`, with a hash tag if its slot is restricted. It tells its database, so that a history
    /// keeps equal numbers of several databases apart.
    fn name_in(&self, which: u64, shard: Option<[u16; 2]>) -> String {
        let slots = self.slots.or(shard);
        let prefix = self.prefix;
        if self.database == 0 && slots.is_none() {
            return [prefix, ":", itoa::Buffer::new().format(which)].concat();
        }
        let number = match self.database {
            0 => which.to_string(),
            database => format!("{DATABASE_MARK}{database}:{which}"),
        };
        match slots {
            None => format!("{prefix}:{number}"),
            Some([first, last]) => {
                let which = which % u64::from(last - first + 1);
                let mut tags = self.tags.borrow_mut();
                let tag =
                    tags.entry(([first, last], which)).or_insert_with(|| tag_within([first, last], which));
                format!("{prefix}:{{{tag}}}:{number}")
            }
        }
    }

    fn draw(&self, rng: &mut ChaCha8Rng) -> u64 {
        match self.weights.last() {
            None => below(rng, self.count),
            Some(sum) => {
                let at = unit_interval(rng) * sum;
                self.weights.partition_point(|weight| *weight <= at) as u64
            }
        }
    }
}

/// Stands before the number of a database in the name of a key.
const DATABASE_MARK: &str = "db";

/// The database of a workload's key.
pub fn database_of(key: &str) -> u32 {
    key.split(':').find_map(|part| part.strip_prefix(DATABASE_MARK)?.parse().ok()).unwrap_or(0)
}

/// A hash tag that maps to these slots.
fn tag_within([first, last]: [u16; 2], which: u64) -> String {
    let mut tag = String::new();
    for attempt in 0_u64.. {
        tag.clear();
        write!(tag, "{attempt}.{which}").expect("a string takes whatever comes");
        if (first..=last).contains(&slot_of(tag.as_bytes())) {
            break;
        }
    }
    tag
}

/// The cumulative Zipf weights; empty if all keys are equally likely. libm gives equal results on every machine.
fn weights_of(workload: &Workload) -> Vec<f64> {
    if workload.skew == 0.0 {
        return Vec::new();
    }
    let weight = |rank: u64| libm::pow(rank as f64, -workload.skew);
    let sums = (1..=workload.keys).scan(0.0, |sum, rank| {
        *sum += weight(rank);
        Some(*sum)
    });
    sums.collect()
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;
    use crate::workload::WorkloadKind;

    #[test]
    fn keys_are_in_the_required_slots() {
        let work =
            Workload { slots: Some([100, 103]), ..Workload::on_nodes(WorkloadKind::Sets, Vec::new(), 1) };
        let keys = Keys::new(&work, &Assignment::default());
        let names: std::collections::BTreeSet<String> = (0..50).map(|number| keys.name(number)).collect();
        assert_eq!(names.len(), 50);
        assert!((0..50).all(|number| names.contains(&keys.name(number))), "a key keeps its name");
        assert!(names.iter().all(|name| (100..=103).contains(&slot_of(name.as_bytes()))), "{names:?}");
    }

    #[test]
    fn a_key_tells_its_database() {
        for (database, slots) in [(0, None), (3, None), (12, Some([7, 9]))] {
            let work =
                Workload { database, slots, ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 1) };
            assert_eq!(database_of(&Keys::new(&work, &Assignment::default()).name(5)), database);
        }
    }

    /// With exponent 1, the first of a hundred keys gets about a fifth of the operations; with exponent 0, a
    /// hundredth.
    #[test]
    fn skew_makes_some_keys_popular() {
        let share_of_first = |skew| {
            let work =
                Workload { keys: 100, skew, ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 1) };
            let (keys, mut rng) = (Keys::new(&work, &Assignment::default()), ChaCha8Rng::seed_from_u64(1));
            (0..10_000).filter(|_| keys.draw(&mut rng) == 0).count()
        };
        assert!((50..150).contains(&share_of_first(0.0)));
        // 1 / (1 + 1/2 + ... + 1/100) is 0.193.
        assert!((1_800..2_060).contains(&share_of_first(1.0)), "{}", share_of_first(1.0));
    }
}
