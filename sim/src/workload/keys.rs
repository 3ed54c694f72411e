//! Chooses the key of an operation, with equal or Zipf-distributed probabilities, and its name. In a cluster, the
//! name may have to be in certain slots.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;

use super::Workload;
use crate::cluster_client::slot_of;
use crate::random::{below, unit_interval};

/// The sessions of a client have clones, which share the large tables.
#[derive(Clone)]
pub(super) struct Keys {
    prefix: &'static str,
    database: u32,
    slots: Option<[u16; 2]>,
    count: u64,
    /// For unequal probabilities: the cumulative weights.
    weights: Rc<[f64]>,
    /// Hash tags found so far. If only a few slots are allowed, each tag takes long to find.
    tags: Rc<RefCell<BTreeMap<u64, String>>>,
}

impl Keys {
    pub(super) fn new(workload: &Workload) -> Keys {
        let Workload { kind, slots, database, keys, .. } = *workload;
        Keys {
            prefix: kind.key_prefix(),
            database,
            slots,
            count: keys,
            weights: weights_of(workload).into(),
            tags: Rc::default(),
        }
    }

    /// The name of key `which`, with a hash tag if its slot is restricted. It tells its database, so that a history
    /// keeps equal numbers of several databases apart.
    pub(super) fn name(&mut self, which: u64) -> String {
        let prefix = self.prefix;
        if self.database == 0 && self.slots.is_none() {
            return [prefix, ":", itoa::Buffer::new().format(which)].concat();
        }
        let number = match self.database {
            0 => which.to_string(),
            database => format!("{DATABASE_MARK}{database}:{which}"),
        };
        match self.slots {
            None => format!("{prefix}:{number}"),
            Some([first, last]) => {
                let which = which % u64::from(last - first + 1);
                let mut tags = self.tags.borrow_mut();
                let tag = tags.entry(which).or_insert_with(|| tag_within([first, last], which));
                format!("{prefix}:{{{tag}}}:{number}")
            }
        }
    }

    pub(super) fn draw(&self, rng: &mut ChaCha8Rng) -> u64 {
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
        let mut keys = Keys::new(&work);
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
            assert_eq!(database_of(&Keys::new(&work).name(5)), database);
        }
    }

    /// With exponent 1, the first of a hundred keys gets about a fifth of the operations; with exponent 0, a
    /// hundredth.
    #[test]
    fn skew_makes_some_keys_popular() {
        let share_of_first = |skew| {
            let work =
                Workload { keys: 100, skew, ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 1) };
            let (keys, mut rng) = (Keys::new(&work), ChaCha8Rng::seed_from_u64(1));
            (0..10_000).filter(|_| keys.draw(&mut rng) == 0).count()
        };
        assert!((50..150).contains(&share_of_first(0.0)));
        // 1 / (1 + 1/2 + ... + 1/100) is 0.193.
        assert!((1_800..2_060).contains(&share_of_first(1.0)), "{}", share_of_first(1.0));
    }
}
