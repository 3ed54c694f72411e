//! Computes a key anew from its history, in an order that is the same at every site: generation by generation, each with its
//! expiries first, and otherwise causally. Checkpoints differ between sites, but only by effects from before the first expiry,
//! and those commute.
//!
//! An expiry is left out if a concurrent time cancels it. An author who had not seen that time may have begun the key anew:
//! `additions` makes such effects add to the old value.

use std::cmp::Reverse;

use super::additions::Additions;
use super::by_writer::ByWriter;
use super::history::{History, Logged};
use super::key::{KeyVersions, Merge};
use super::times::Time;
use super::{Author, Unordered};
use crate::effect::{Change, Merging};
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector};

/// Merging an effect again, in [`super::Versions::ordering_steps`].
const STEPS_PER_EFFECT: usize = 8;
/// The same for copying a value.
pub(super) const BYTES_PER_STEP: usize = 256;

/// What a history is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Key,
    Field,
}

/// The log in its order.
struct Sequence<'a> {
    effects: Vec<&'a Logged>,
    /// The places of the effects that prolong the key.
    prolongations: ByWriter<usize>,
}

impl<'a> Sequence<'a> {
    fn of(log: &'a [Logged]) -> Sequence<'a> {
        let mut effects = Vec::from_iter(log);
        // The latest expiry of a generation goes first, and takes the times that it has seen run out.
        effects.sort_by_cached_key(|it| {
            let depth = it.knew().count_beyond(&VersionVector::default());
            (it.generation, Reverse(it.is_expiry().then_some(it.version)), depth, it.version)
        });
        let mut prolongations = ByWriter::default();
        for (at, logged) in effects.iter().enumerate() {
            if matches!(logged.change(), Change::Prolong { .. }) {
                prolongations.push(logged.version, at);
            }
        }
        Sequence { effects, prolongations }
    }

    /// A concurrent time comes behind the expiry if its author had seen another one, which was cancelled.
    fn canceller_behind(&self, at: usize, expiry: Author<'_>) -> Option<Version> {
        self.prolongations.unknown(expiry.knew).find_map(|rows| {
            let behind = rows[rows.partition_point(|row| row.1 < at)..].iter().map(|row| self.effects[row.1]);
            let concurrent =
                behind.take_while(|it| !it.has_seen((expiry.version.writer, expiry.version.number)));
            concurrent
                .filter_map(|it| Time::of(it.change(), it.version))
                .find(|it| it.cancels(expiry))
                .map(|it| it.by)
        })
    }

    /// Whether it puts a HyperLogLog that the next write replaces. Uniting each would take long.
    fn is_superseded(&self, at: usize) -> bool {
        let is_sketch = |it: &Logged| matches!(it.change(), Change::Put { merging: Merging::Sketch, .. });
        let mut writes =
            self.effects[at + 1..].iter().filter(|it| Time::of(it.change(), it.version).is_none());
        is_sketch(self.effects[at])
            && writes
                .next()
                .is_some_and(|it| is_sketch(it) && it.version.writer == self.effects[at].version.writer)
    }

    /// The batches up to the last effect whose author had not seen all of `batches`, and those.
    fn up_to_concurrent(&self, mut batches: VersionVector) -> VersionVector {
        let last = self.effects.iter().rposition(|it| !batches.iter().all(|batch| it.has_seen(batch)));
        for Logged { version, .. } in &self.effects[..last.map_or(0, |at| at + 1)] {
            batches.raise(version.writer, version.number);
        }
        batches
    }
}

impl History {
    /// Returns the versions of the key, and how many steps it took.
    pub fn replay(
        &mut self,
        (key, scope): (Key<'_>, Scope),
        store: &mut impl Store,
        period: u64,
    ) -> (KeyVersions, usize) {
        let (sequence, shown) = (Sequence::of(&self.log), store.save(key));
        let (mut versions, mut unordered) = (self.checkpoint.versions.clone(), Unordered::new());
        store.restore(key, self.checkpoint.value.as_ref());
        let (mut additions, mut cancellers, mut cancelled) =
            (Additions::default(), VersionVector::default(), 0);
        for (at, logged) in sequence.effects.iter().enumerate() {
            let (change, author) =
                (logged.change(), Author { version: logged.version, knew: &logged.knew() });
            let (versions, unordered) = (&mut versions, &mut unordered);
            let merge = &mut Merge { key, versions, store, author, period, conflicts: &mut 0, unordered };
            if let Change::Expired(stamp) = change {
                let in_force =
                    merge.versions.times.iter().filter(|it| it.cancels(author)).map(|it| it.by).min();
                let behind =
                    || self.may_be_cancelled(author).then(|| sequence.canceller_behind(at, author))?;
                let canceller = in_force.or_else(behind);
                match canceller {
                    Some(by) => cancellers.raise(by.writer, by.number),
                    None => merge.apply(change),
                }
                if scope == Scope::Field && in_force != canceller {
                    additions.time_to_come = Some(logged.generation);
                }
                cancelled += usize::from(canceller.is_some());
                additions.pass_expiry(logged, stamp, canceller.is_some());
            } else if author.knew.covers(&cancellers) {
                merge.apply(change);
            } else if !sequence.is_superseded(at) {
                additions.apply(merge, change);
            }
            if at + 1 == sequence.effects.len() {
                merge.put_in_order();
            }
        }
        store.finish_replay(key, self.checkpoint.value.as_ref(), &shown);
        if cancelled > 0 {
            // First all that has decided about the additions, and then the effects whose authors had seen only a part of it.
            cancellers = sequence.up_to_concurrent(cancellers);
            cancellers.unite(&self.checkpoint.seen);
            cancellers = sequence.up_to_concurrent(cancellers);
        }
        (self.ordered, self.cancelled) = (cancellers, cancelled);
        (versions, self.log.len() * STEPS_PER_EFFECT + self.bytes / BYTES_PER_STEP + additions.steps)
    }
}
