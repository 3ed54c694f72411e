//! An author who has found a key expired begins it anew. If that expiry is cancelled, a value that the author has begun would
//! replace the old one. So a replay turns it into what the command would have done to the old value:
//!
//! | the effect begins | it becomes |
//! | --- | --- |
//! | a counter | an increment |
//! | a HyperLogLog or a short bitmap | the union of both |
//! | a bitmap beside a long one | patches that set its bits |
//! | a value with edits | edits that add its members |
//!
//! The result must not depend on which stable versions a site has dropped.

use std::collections::BTreeSet;

use super::by_writer::ByWriter;
use super::history::Logged;
use super::key::Merge;
use super::name::Name;
use super::replay::BYTES_PER_STEP;
use crate::edit::{Edit, Number, Operation, Patch, Stamp};
use crate::effect::{Change, Kind, Merging, Step};
use crate::store::{Content, Store};
use crate::version_vector::Version;

/// The origins of a key that every site has seen.
const NO_ORIGINS: &[u8] = &[0];

#[derive(Default)]
pub(super) struct Additions {
    /// The values that were added to old ones. Their steps count on those.
    added: BTreeSet<(Version, Kind, Name)>,
    /// The stamps of the expiries, and of the edits since the last one. A new edit gets the last that its author had seen.
    expiries: ByWriter<Stamp>,
    edits: ByWriter<Stamp>,
    /// The cancelled expiries of the current generation, each with that.
    cancelled: Vec<(u64, Version)>,
    /// The current generation, if the field is prolonged by an edit that comes later in the replay.
    pub time_to_come: Option<u64>,
    pub steps: usize,
}

impl Additions {
    pub fn pass_expiry(&mut self, expiry: &Logged, stamp: Stamp, is_cancelled: bool) {
        self.expiries.push(expiry.version, stamp);
        self.edits = ByWriter::default();
        self.time_to_come.take_if(|generation| *generation != expiry.generation);
        self.cancelled.retain(|(generation, _)| *generation == expiry.generation);
        self.cancelled.extend(is_cancelled.then_some((expiry.generation, expiry.version)));
    }

    /// Merges an effect whose author may have taken a cancelled expiry for valid.
    pub fn apply<S: Store>(&mut self, merge: &mut Merge<'_, S>, change: Change<'_>) {
        let version = merge.author.version;
        match change {
            Change::Put { kind, element, bytes, merging, .. } => {
                self.added.remove(&(version, kind, element.into()));
                if merging == Merging::Newest || self.add(merge, (kind, element), bytes, merging).is_none() {
                    merge.apply(change);
                }
            }
            Change::Step { kind, element, on, step } if self.added.contains(&(on, kind, element.into())) => {
                self.step(merge, (kind, element), step)
            }
            // The old value holds the new one, so an expiry of that has to heed this time.
            Change::Expire(expires) | Change::Prolong { expires, .. }
                if self.cancelled.iter().any(|(_, expiry)| merge.author.knew.has(*expiry)) =>
            {
                merge.apply(Change::Prolong { expires, origins: NO_ORIGINS })
            }
            Change::Edit { stamp, .. } => {
                self.edits.push(version, stamp);
                merge.apply(change);
            }
            _ => merge.apply(change),
        }
    }

    /// `None`, and nothing is done, if the author has seen no value that can take this one.
    fn add<S: Store>(
        &mut self,
        merge: &mut Merge<'_, S>,
        place @ (kind, element): (Kind, &[u8]),
        bytes: &[u8],
        merging: Merging,
    ) -> Option<()> {
        self.steps += merge.put_in_order();
        let (key, author) = (merge.key, merge.author);
        let versions = merge.versions.elements.get(&(kind, element.into()));
        let is_seen = versions.is_none_or(|it| it.is_partly_known(author.knew));
        merge.store.head(key).filter(|(shown, _)| *shown == kind && is_seen)?;
        if merging == Merging::First {
            let edits = merge.store.edits_to_unite(key, bytes)?;
            edits.iter().for_each(|edit| self.edit(merge, place, edit));
            return Some(());
        }
        let is_alive = |old: &Content| {
            self.time_to_come.is_some() || old.expires.is_none_or(|at| at >= author.version.unix_ms)
        };
        let mut old = merge.store.get(key, element).filter(is_alive)?;
        self.steps += old.bytes.len() / BYTES_PER_STEP;
        match merging {
            Merging::Counter if kind == Kind::SortedSet || old.decimal().is_some() => {
                self.step(merge, place, Content::of(bytes).as_step()?)
            }
            Merging::Bits if old.bytes.len() > Step::NUMBER_BYTES_MAX => {
                Patch::uniting(&old.bytes, bytes).for_each(|patch| self.patch(merge, patch))
            }
            Merging::Bits | Merging::Sketch => {
                match merging {
                    Merging::Bits => old.set_bits(bytes),
                    _ => old.bytes = merge.store.unite(merging, &[bytes, &old.bytes])?,
                }
                merge.apply(Change::Put { kind, element, bytes: &old.bytes, expires: None, merging });
                return Some(());
            }
            _ => return None,
        }
        self.added.insert((author.version, kind, element.into()));
        Some(())
    }

    fn step<S: Store>(&self, merge: &mut Merge<'_, S>, place @ (kind, element): (Kind, &[u8]), step: Step) {
        match (kind, step) {
            (_, Step::SetBit(bit)) => self.patch(merge, Patch::Bit(bit, true)),
            // The old score may have a fraction.
            (Kind::SortedSet, Step::Add(by)) => {
                let operation =
                    Operation::Increment { from: Number::Float(0.0), by: Number::Float(by as f64) };
                self.edit(merge, place, &Edit { path: Vec::new(), operation }.to_bytes());
            }
            _ => {
                let base = merge.versions.elements.get(&(kind, element.into())).and_then(|it| {
                    let counters =
                        it.values.iter().filter(|it| it.merging == Merging::Counter).map(|it| it.version);
                    let is_known = |on: &Version| merge.author.knew.has(*on);
                    Some(it.base_of(step)?).filter(is_known).or_else(|| counters.filter(is_known).max())
                });
                merge.apply(Change::Step { kind, element, on: base.unwrap_or(Version::STABLE), step });
            }
        }
    }

    fn patch<S: Store>(&self, merge: &mut Merge<'_, S>, patch: Patch<'_>) {
        let operation = Operation::Patch(patch, patch.undo_for(b""));
        self.edit(merge, (Kind::String, b""), &Edit { path: Vec::new(), operation }.to_bytes());
    }

    fn edit<S: Store>(&self, merge: &mut Merge<'_, S>, (kind, element): (Kind, &[u8]), edit: &[u8]) {
        let known =
            self.expiries.last_known(merge.author.knew).chain(self.edits.last_known(merge.author.knew));
        let stamp = known.max().copied().unwrap_or_default();
        merge.apply(Change::Edit { kind, element, stamp, edit });
    }
}
