//! Rebasing: batches that no other site can take any more are written again, on top of what is stable there.
//!
//! A promoted replica or a restored backup may lack values whose versions the other sites have dropped. What it writes
//! meanwhile cannot merge as concurrent with them. So its batches keep their numbers and effects, but say that their author
//! had seen those values, as if they had been written a little later. Increments still add up.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::Batch;
use crate::state::State;
use crate::store::{Content, Store};
use crate::version_vector::{Version, VersionVector};

/// What the other sites had when this one stopped sending.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Rebase {
    /// What is stable at any of them.
    pub onto: VersionVector,
    /// This site's batches that any of them has. They must not be written again.
    pub delivered: VersionVector,
}

/// Rebases the batches of one dataset, in an order in which they can be merged.
pub struct Rebaser {
    onto: VersionVector,
    /// Values with which a counter began, and which have become steps: version, database, key and element.
    steps: BTreeSet<(Version, usize, Vec<u8>, Vec<u8>)>,
}

impl Rebaser {
    /// `state` is that of the other site's dataset.
    pub fn new(rebase: &Rebase, state: &State) -> Rebaser {
        let mut onto = rebase.onto.clone();
        onto.unite(&state.ledger.stable);
        Rebaser { onto, steps: BTreeSet::new() }
    }

    /// The batch as it is to be merged next into `state` and `store`.
    pub fn rebase(&mut self, batch: &Batch, state: &State, store: &impl Store) -> Batch {
        let mut learned = batch.learned.clone();
        learned.unite(&self.onto);
        learned.raise(batch.version.writer, batch.version.number - 1);
        let mut knew = state.ledger.knew(batch.version.writer);
        knew.unite(&learned);
        let mut bytes = Vec::with_capacity(batch.bytes.len());
        Batch::write_head(&mut bytes, batch.version, &batch.site, &learned);
        // What the batch itself has changed. The store does not show that yet.
        let (mut keys, mut elements, mut has_flushed) = (BTreeSet::new(), BTreeSet::new(), false);
        let (mut clock, is_upgraded) = (state.clock, state.ledger.is_upgraded);
        for Effect { key, change } in batch.effects() {
            let place = |version, element: &[u8]| (version, key.db, key.name.to_vec(), element.to_vec());
            let is_changed = |element| {
                has_flushed
                    || keys.contains(&(key.db, key.name))
                    || elements.contains(&(key.db, key.name, element))
            };
            let has_number = |kind: Kind, element| {
                store.head(key).is_some_and(|(shown, _)| shown == kind)
                    && store.get(key, element).is_some_and(|content| {
                        content.number().is_some() || is_upgraded && content.decimal().is_some()
                    })
                    && state.versions.has_seen_a_value(key, kind, element, &knew)
            };
            let change = match change {
                Change::Step { kind, element, on, step }
                    if self.onto.has(on) || self.steps.contains(&place(on, element)) =>
                {
                    Change::Step { kind, element, on: Version::STABLE, step }
                }
                // The author has found no counter, since it lacked the one that is here.
                Change::Put { kind, element, bytes, merging: Merging::Counter, .. }
                    if !is_changed(element)
                        && has_number(kind, element)
                        && let Some(step) = Content::of(bytes).as_step() =>
                {
                    self.steps.insert(place(batch.version, element));
                    Change::Step { kind, element, on: Version::STABLE, step }
                }
                Change::Edit { kind, element, stamp, edit } => {
                    clock = stamp.max(clock.next(0));
                    Change::Edit { kind, element, stamp: clock, edit }
                }
                other => other,
            };
            match change {
                Change::Put { element, .. } | Change::Remove { element, .. } => {
                    elements.insert((key.db, key.name, element));
                    self.steps.remove(&place(batch.version, element));
                }
                Change::Set { .. } | Change::Delete { .. } => {
                    keys.insert((key.db, key.name));
                    self.steps.remove(&place(batch.version, b""));
                }
                Change::Flush => has_flushed = true,
                _ => {}
            }
            Effect { key, change }.write(&mut bytes);
        }
        Batch::read(Bytes::from(bytes)).expect("it was written here")
    }
}
