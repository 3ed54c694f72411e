//! Rebasing: batches that no other site can take any more are written again, on top of what is stable there.
//!
//! A promoted replica or a restored backup may lack values whose versions the other sites have dropped. What it writes
//! meanwhile cannot merge as concurrent with them. So its batches keep their numbers and effects, but say that their author
//! had seen those values, as if they had been written a little later. Increments still add up, and a delete that names
//! its elements takes no others.
//!
//! So does a site that was away for so long that the others have forced versions stable. It knows which keys they have
//! changed, and leaves out what would replace a later value.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::changed_keys::ChangedKeys;
use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::Batch;
use crate::state::State;
use crate::store::{Content, Key, Store};
use crate::version_vector::{Version, VersionVector};

/// What the other sites had when this one stopped sending.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Rebase {
    /// What is stable at any of them.
    pub onto: VersionVector,
    /// This site's batches that any of them has. They must not be written again.
    pub delivered: VersionVector,
}

/// The version, the database, the key and the element of a value.
type Place = (Version, usize, Vec<u8>, Vec<u8>);

/// Rebases the batches of one dataset, in an order in which they can be merged.
pub struct Rebaser {
    onto: VersionVector,
    /// It includes what this site had got from the others.
    delivered: VersionVector,
    /// Values with which a counter began, and which have become steps.
    steps: BTreeSet<Place>,
    /// Values that were left out.
    replaced: BTreeSet<Place>,
    /// The keys of the batches that were forced stable, and the batches whose keys are among them.
    changed: ChangedKeys,
    read: VersionVector,
}

fn has_elements(elements: &BTreeSet<(usize, &[u8], &[u8])>, key: Key<'_>) -> bool {
    let first = elements.range((key.db, key.name, &b""[..])..).next();
    first.is_some_and(|&(db, name, _)| Key { db, name } == key)
}

impl Rebaser {
    /// `state` is that of the other site's dataset.
    pub fn new(rebase: &Rebase, state: &State) -> Rebaser {
        let mut onto = rebase.onto.clone();
        onto.unite(&state.ledger.stable);
        let (changed, read) = (state.changed.clone(), state.ledger.dropped.clone());
        Rebaser {
            onto,
            delivered: rebase.delivered.clone(),
            steps: BTreeSet::new(),
            replaced: BTreeSet::new(),
            changed,
            read,
        }
    }

    /// Reads about `bytes` of the other site's log. True once that is done, which has to be before the first batch is rebased.
    pub fn prepare(&mut self, state: &State, store: &impl Store, mut bytes: usize) -> bool {
        for (writer, last) in state.ledger.stable.beyond(&state.ledger.agreed).iter() {
            for batch in
                (self.read.of(writer) + 1..=last).map_while(|number| state.ledger.batch(writer, number))
            {
                self.changed.note(&batch, store);
                self.read.raise(writer, batch.version.number);
                let Some(left) = bytes.checked_sub(batch.bytes.len()) else { return false };
                bytes = left;
            }
        }
        true
    }

    /// Whether an effect of this version would replace a later value that this site had not seen, or counts on one that did.
    fn is_overtaken(
        &mut self,
        Effect { key, change }: Effect<'_>,
        version: Version,
        store: &impl Store,
    ) -> bool {
        let place = |version| (version, key.db, key.name.to_vec(), Vec::new());
        let is_later = || {
            self.changed.newest(key, |other| self.onto.has(other) && !self.delivered.has(other))
                > Some(version)
        };
        match change {
            Change::Set { .. } if is_later() => _ = self.replaced.insert(place(version)),
            Change::Delete { .. } if is_later() && store.head(key).is_some_and(|it| it.0 == Kind::String) => {
            }
            Change::Step { kind: Kind::String, on, .. } if self.replaced.contains(&place(on)) => {}
            _ => return false,
        }
        true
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
        let mut missing = BTreeSet::new();
        let (mut clock, is_upgraded) = (state.clock, state.ledger.is_upgraded);
        for effect @ Effect { key, change } in batch.effects() {
            if is_upgraded && self.is_overtaken(effect, batch.version, store) {
                continue;
            }
            // The author took the key for one that exists, so it may have left an expiry time that some sites still know.
            if is_upgraded && store.head(key).is_none() && missing.insert((key.db, key.name)) {
                Effect { key, change: Change::DropExpiry }.write(&mut bytes);
            }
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
                Change::Delete { elements: Some(named), .. } if let Some((shown, time)) = store.head(key) => {
                    if shown == named.kind {
                        named.removals().for_each(|change| Effect { key, change }.write(&mut bytes));
                        keys.insert((key.db, key.name));
                        // Elements that are left keep the time that they have here.
                        time.map_or(Change::DropExpiry, |_| Change::Expire(time))
                    } else if has_elements(&elements, key) || is_changed(b"") {
                        change
                    } else {
                        continue;
                    }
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
