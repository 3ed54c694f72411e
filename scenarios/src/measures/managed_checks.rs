//! The checks of a cluster that runs itself, from what each node says of itself: no step lowers the copies of a slot,
//! and few slots move. That its plan ends is part of the recovery.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_cluster::ShardId;

use crate::nodes::roles::SLOT_COUNT;
use crate::run::run_record::RunRecord;

/// Steps follow each other faster than samples, so copies are counted this long before and after a step.
const TOLERANCE: Nanos = Nanos::from_millis(600);
/// With less data, the number of slots says how much moves.
const SMALL_DATASET_BYTES: u64 = 100_000;

/// A node has had the data of a shard. It keeps it while it is down.
struct Copy {
    shard: ShardId,
    from: Mono,
    until: Mono,
}

/// A step after which `shard` needs as many copies as `former` had, or as the cluster wants.
struct Change {
    at: Mono,
    shard: ShardId,
    former: ShardId,
    what: String,
}

#[derive(Default)]
struct Replay {
    copies: Vec<Copy>,
    changes: Vec<Change>,
    owners: Vec<Option<ShardId>>,
    /// When each shard had slots last.
    served_until: BTreeMap<ShardId, Mono>,
    shards: u64,
    moved_slots: u64,
    /// What the changes of the number of shards had to move.
    least_slots: u64,
}

/// Descriptions of all violations.
pub(crate) fn violations(record: &RunRecord) -> Vec<String> {
    let wanted = record.samples.iter().find_map(|sample| Some(sample.state.managed.as_ref()?.copies));
    let Some(wanted) = wanted else { return Vec::new() };
    let replay = Replay::of(record);
    let count = |shard: ShardId, from: Mono, until: Mono| {
        replay
            .copies
            .iter()
            .filter(|copy| copy.shard == shard && copy.from <= from && copy.until > until)
            .count()
    };
    let mut violations = Vec::new();
    for Change { at, shard, former, what } in &replay.changes {
        let (earlier, later) = (Mono(at.0.saturating_sub(TOLERANCE.0)), *at + TOLERANCE);
        let (before, after) = (count(*former, earlier, earlier), count(*shard, later, *at));
        if after < before.min(wanted) && replay.served_until.get(shard).is_none_or(|until| *until > later) {
            violations.push(format!(
                "{what} at {} ms, which left {after} of {before} copies",
                at.since(record.begin).as_millis()
            ));
        }
    }
    let sizes = || record.memory.iter().map(|sample| sample.dataset);
    let is_small = sizes().max().unwrap_or(0) - sizes().min().unwrap_or(0) < SMALL_DATASET_BYTES;
    let Replay { moved_slots, least_slots, .. } = replay;
    if is_small && least_slots > 0 && moved_slots * 2 > least_slots * 3 {
        violations.push(format!("{moved_slots} slots have moved where {least_slots} would have done"));
    }
    violations
}

impl Replay {
    fn of(record: &RunRecord) -> Replay {
        let mut replay = Replay { owners: vec![None; SLOT_COUNT as usize], ..Replay::default() };
        // Of each machine: its node's id and shard, its slots, and its place among the copies.
        let mut machines = BTreeMap::new();
        for sample in &record.samples {
            let (Some(managed), Some(view)) = (&sample.state.managed, &sample.state.view) else { continue };
            let (at, shard, slots) = (sample.at, managed.shard, &view.own_member().slots[..]);
            let known = machines.entry(&sample.node).or_insert((&view.myself, shard, &[][..], None));
            if (known.0, known.1) != (&view.myself, shard) {
                let was_copy = known.3.map(|place: usize| replay.copies[place].until = at).is_some();
                let is_forgotten = !managed.is_drained
                    && managed.pending.as_ref().is_some_and(|line| line.contains("was forgotten"));
                // Else, under another id, it has lost its disk, or was forgotten while it was away.
                if was_copy
                    && !is_forgotten
                    && (known.0 == &view.myself || managed.is_drained)
                    && replay.owners.contains(&Some(known.1))
                {
                    let what = format!("{} left its shard", sample.node);
                    replay.changes.push(Change { at, shard: known.1, former: known.1, what });
                }
                *known = (&view.myself, shard, &[], None);
            }
            if known.3.is_none() && (sample.state.is_primary || sample.state.link_up) {
                known.3 = Some(replay.copies.len());
                replay.copies.push(Copy { shard, from: at, until: Mono(u64::MAX) });
            }
            // A node that is alone with its slots is another cluster.
            if known.2 != slots && view.members.len() > 1 {
                replay.take_slots(at, shard, slots, known.2, &sample.node);
                known.2 = slots;
            }
        }
        replay
    }

    fn take_slots(&mut self, at: Mono, shard: ShardId, slots: &[(u16, u16)], had: &[(u16, u16)], node: &str) {
        let is_new = |slot: &u16| !had.iter().any(|(first, last)| (first..=last).contains(&slot));
        let mut formers = BTreeSet::new();
        for slot in slots.iter().flat_map(|(first, last)| *first..=*last).filter(is_new) {
            if let Some(former) =
                self.owners[usize::from(slot)].replace(shard).filter(|former| *former != shard)
            {
                self.moved_slots += 1;
                formers.insert(former);
            }
        }
        let mut serving = self.owners.clone();
        serving.dedup();
        let is_whole = !serving.contains(&None);
        let serving: BTreeSet<ShardId> = serving.into_iter().flatten().collect();
        if serving.contains(&shard) {
            self.served_until.remove(&shard);
        }
        for former in formers {
            self.changes.push(Change { at, shard, former, what: format!("{node} took slots") });
            self.served_until.extend((!serving.contains(&former)).then_some((former, at)));
        }
        let (before, after) = (self.shards.max(u64::from(self.moved_slots > 0)), serving.len() as u64);
        if before > 0 {
            self.least_slots += u64::from(SLOT_COUNT) * before.abs_diff(after) / before.max(after).max(1);
        }
        self.shards = if is_whole || before > 0 { after } else { 0 };
    }
}
