//! What HOTKEYS counts: the time and the traffic of each key.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_store::Slot;

use super::command_log::FinishedCommand;
use crate::Dataset;
use crate::stats::encoded_len;

/// Most keys that are counted at a time. When there are more, the lesser half is forgotten.
const COUNTED_KEYS_MAX: usize = 8_192;
/// What commands have cost.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) cpu: Nanos,
    pub(crate) bytes: u64,
}

/// A count that was started. It remains after it was stopped.
#[derive(Default)]
pub struct HotKeys {
    pub(crate) counts_cpu: bool,
    pub(crate) counts_bytes: bool,
    pub(crate) shown: usize,
    pub(crate) sample_ratio: u64,
    /// Sorted; empty for all.
    pub(crate) slots: Vec<Slot>,
    pub(crate) began: Mono,
    pub(crate) began_unix_ms: u64,
    pub(crate) cpu_us_before: (u64, u64),
    pub(crate) ends: Option<Mono>,
    pub(crate) stopped: Option<Mono>,
    pub(crate) total: Cost,
    pub(crate) total_of_slots: Cost,
    pub(crate) sampled_of_slots: Cost,
    pub(crate) uses: u64,
    pub(crate) keys: BTreeMap<Vec<u8>, Cost>,
}

impl HotKeys {
    pub(crate) fn is_active(&self, now: Mono) -> bool {
        self.stopped.is_none() && self.ends.is_none_or(|ends| now < ends)
    }

    /// The time until which is counted.
    pub(crate) fn until(&self, now: Mono) -> Mono {
        let until = self.stopped.unwrap_or(now);
        self.ends.map_or(until, |ends| ends.min(until))
    }

    fn forget_lesser_half(&mut self) {
        let weight = |cost: &Cost| (cost.cpu.0, cost.bytes);
        let mut weights: Vec<(u64, u64)> = self.keys.values().map(weight).collect();
        let middle = weights.len() / 2;
        let (_, median, _) = weights.select_nth_unstable(middle);
        let median = *median;
        self.keys.retain(|_, cost| weight(cost) > median);
    }

    /// The keys with the highest cost, in order.
    pub(crate) fn first(&self, cost: impl Fn(&Cost) -> u64) -> Vec<(&[u8], u64)> {
        let mut keys: Vec<(&[u8], u64)> = self
            .keys
            .iter()
            .map(|(key, total)| (key.as_slice(), cost(total)))
            .filter(|(_, cost)| *cost > 0)
            .collect();
        keys.sort_unstable_by(|one, other| other.1.cmp(&one.1).then(one.0.cmp(other.0)));
        keys.truncate(self.shown);
        keys
    }

    /// Counts a command, if HOTKEYS wants that.
    #[cold]
    pub(crate) fn count(&mut self, finished: &FinishedCommand<'_>, data: &Dataset, db: usize) {
        if !self.is_active(data.now.mono) {
            return;
        }
        let bytes = encoded_len(finished.args) + finished.reply_bytes as u64;
        let cost = Cost { cpu: finished.duration.unwrap_or(Nanos::ZERO), bytes };
        add(&mut self.total, cost);
        let found = finished.row.command.find_keys(finished.args).unwrap_or_default();
        let keys: Vec<&[u8]> = found.iter().filter_map(|key| finished.args.get(key.index)).collect();
        let is_counted = |key: &&[u8]| {
            self.slots.is_empty() || self.slots.binary_search(&data.slot_of_key(db, key)).is_ok()
        };
        let keys: Vec<&[u8]> = keys.into_iter().filter(is_counted).collect();
        if keys.is_empty() {
            return;
        }
        add(&mut self.total_of_slots, cost);
        self.uses += 1;
        if !(self.uses - 1).is_multiple_of(self.sample_ratio) {
            return;
        }
        add(&mut self.sampled_of_slots, cost);
        let share =
            Cost { cpu: Nanos(cost.cpu.0 / keys.len() as u64), bytes: cost.bytes / keys.len() as u64 };
        for key in keys {
            match self.keys.get_mut(key) {
                Some(total) => add(total, share),
                None => drop(self.keys.insert(key.to_vec(), share)),
            }
        }
        if self.keys.len() > COUNTED_KEYS_MAX {
            self.forget_lesser_half();
        }
    }
}

fn add(total: &mut Cost, cost: Cost) {
    total.cpu = Nanos(total.cpu.0 + cost.cpu.0);
    total.bytes += cost.bytes;
}
