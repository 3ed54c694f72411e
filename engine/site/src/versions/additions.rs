//! Adds to an old value, in a replay, what an author has written in the belief that the value had expired.
//!
//! An author who has found a key expired begins it anew. If that expiry is cancelled, the new value would
//! replace the old one:
//!
//! 1. `n` is 50. During a partition, fra prolongs it.
//! 2. `n` expires at nyc, where INCR then begins a new counter at 1.
//! 3. The sites merge, and the expiry is cancelled. nyc had seen the 50, so its put would remove that.
//!
//! So a replay turns such an effect into an **addition**: what the command would have done to the old value.
//! Here that gives 51.
//!
//! | the effect begins | it becomes |
//! | --- | --- |
//! | a counter | an increment |
//! | a HyperLogLog or a short bitmap | the union of both |
//! | a bitmap beside a long one | patches that set its bits |
//! | a score of ZADD GT or LT | the better of both |
//! | a value with edits | edits that add its members |
//! | anything, by a command with NX | nothing. Its time, increments and edits count for the old value |
//!
//! Sites drop stable versions at different moments, so the result must not depend on which ones are left.

use std::collections::BTreeSet;

use super::by_writer::ByWriter;
use super::generations::Event;
use super::history::Logged;
use super::merge::Merge;
use super::name::Name;
use super::replay::BYTES_PER_STEP;
use crate::edit::{Edit, Number, Operation, Patch, Stamp};
use crate::effect::{Change, Kind, Merging, Step};
use crate::store::{Content, Store};
use crate::version_vector::Version;

/// An encoded empty version vector: the origins of a key that every site has seen.
const NO_ORIGINS: &[u8] = &[0];

/// What one replay has to remember in order to turn effects into additions.
#[derive(Default)]
pub(super) struct Additions {
    /// The new values that were added to old ones or have yielded to them. They do not exist in the replay,
    /// so the steps that name them count on the old values.
    added: BTreeSet<(Version, Kind, Name)>,
    /// The stamps of the expiries so far.
    expiries: ByWriter<Stamp>,
    /// The stamps of the edits since the last expiry.
    edits: ByWriter<Stamp>,
    /// The deletes since the last expiry.
    deletes: ByWriter<()>,
    /// The cancelled expiries of the current round.
    cancelled: Vec<Cancelled>,
    /// The batch and the element of a [`Change::IfMissing`], if that was the last effect.
    if_missing: Option<(Version, Kind, Name)>,
    /// The current round, if the field is prolonged by an edit that comes later in the replay. The time that
    /// the field has until then says nothing about whether it is alive.
    pub time_to_come: Option<u64>,
    /// The work of the additions, in the units of [`super::Versions::ordering_steps`].
    pub steps: usize,
}

/// An expiry that the replay has left out.
struct Cancelled {
    round: u64,
    expiry: Version,
    /// The old value lives at least until then.
    until_ms: u64,
}

impl Additions {
    /// Notes that the replay has passed an expiry. If that is cancelled, `prolonged_until_ms` says how long
    /// the old value lives.
    pub fn pass_expiry(&mut self, expiry: &Logged, stamp: Stamp, prolonged_until_ms: Option<u64>) {
        self.expiries.push(expiry.version, stamp);
        self.edits = ByWriter::default();
        self.deletes = ByWriter::default();
        self.time_to_come.take_if(|round| *round != expiry.round);
        self.cancelled.retain(|cancelled| cancelled.round == expiry.round);
        if let Some(until_ms) = prolonged_until_ms {
            self.cancelled.push(Cancelled { round: expiry.round, expiry: expiry.version, until_ms });
        }
    }

    /// Merges an effect whose author may have taken a cancelled expiry for valid.
    pub fn apply<S: Store>(&mut self, merge: &mut Merge<'_, S>, change: Change<'_>) {
        let version = merge.author.version;
        let knew_cancelled_expiry =
            self.cancelled.iter().any(|cancelled| merge.author.knew.has(cancelled.expiry));
        let if_missing = self.if_missing.take().filter(|(batch, ..)| *batch == version);
        match change {
            Change::IfMissing { kind, element } => {
                self.if_missing = Some((version, kind, element.into()));
                // The history of a field needs it too.
                merge.apply(change);
            }
            // A SET NX that yields still gives its time to the old value.
            Change::Set { expires, .. } if self.yields(merge, if_missing.as_ref(), (Kind::String, b"")) => {
                self.apply(merge, Change::Expire(expires))
            }
            Change::Put { kind, element, .. } if self.yields(merge, if_missing.as_ref(), (kind, element)) => {
            }
            // The removal of a new value that has yielded would take the old value in its place.
            Change::ValuesRemoved { .. } if self.removes_added_value(change) => {}
            // The key has never expired, so its generation goes on.
            Change::Begin { is_birth } if knew_cancelled_expiry && merge.store.head(merge.key).is_some() => {
                // After a delete, the key exists only by concurrent writes, and the author has made a successor.
                let follows_delete = self.deletes.last_known(merge.author.knew).next().is_some();
                merge.apply_as(Change::Begin { is_birth: is_birth && follows_delete }, Some(Event::Writes))
            }
            Change::Delete { is_rewrite: false, .. } => {
                self.deletes.push(version, ());
                merge.apply(change);
            }
            // A plain put would have replaced the old value too, so it stays what it is.
            Change::Put { kind, element, bytes, merging, .. } => {
                self.added.remove(&(version, kind, element.into()));
                let is_plain = match merging {
                    Merging::Greatest | Merging::Least => !knew_cancelled_expiry,
                    _ => merging == Merging::Newest,
                };
                if is_plain || self.add(merge, (kind, element), bytes, merging).is_none() {
                    merge.apply(change);
                }
            }
            Change::Step { kind, element, on, step } if self.added.contains(&(on, kind, element.into())) => {
                self.step(merge, (kind, element), step)
            }
            // The old value now contains the new one, so an expiry of the old value has to heed this time.
            // With the origins of the new value, the time would pass for that of a namesake.
            Change::Expire(expires) | Change::Prolong { expires, .. } if knew_cancelled_expiry => {
                merge.apply(Change::Prolong { expires, origins: NO_ORIGINS, is_bound: false })
            }
            Change::Edit { stamp, .. } => {
                self.edits.push(version, stamp);
                merge.apply(change);
            }
            _ => merge.apply(change),
        }
    }

    /// Whether a removal of only some values names a new value that does not exist in the replay.
    fn removes_added_value(&self, change: Change<'_>) -> bool {
        let Some((Change::Remove { kind, element }, context)) = change.narrowed() else { return false };
        let is_named = |version: &Version| context.of(version.writer) == version.number;
        self.added.iter().any(|(version, of, name)| is_named(version) && *of == kind && **name == *element)
    }

    /// Whether a put was made with NX, and would have found the old value if its author had known of the
    /// cancellation:
    ///
    /// 1. During a partition, fra prolongs `used = 50`.
    /// 2. At nyc the key seems to have expired, so `SET used 0 NX` succeeds, and INCR follows.
    /// 3. Unless the put yields, both sites end with 1 instead of 51.
    fn yields<S: Store>(
        &mut self,
        merge: &mut Merge<'_, S>,
        if_missing: Option<&(Version, Kind, Name)>,
        (kind, element): (Kind, &[u8]),
    ) -> bool {
        let Some(condition) = if_missing.filter(|(_, of, name)| *of == kind && **name == *element) else {
            return false;
        };
        let author = merge.author;
        let still_lived = |it: &Cancelled| author.knew.has(it.expiry) && it.until_ms > author.version.unix_ms;
        // If the longer time had passed too, NX would have found no key in any case.
        if !self.cancelled.iter().any(still_lived) || !self.shows_seen_value(merge, (kind, element)) {
            return false;
        }
        let has_old_value = match kind {
            Kind::Hash => {
                merge.store.get(merge.key, element).is_some_and(|old| self.is_alive(&old, author.version))
            }
            _ => merge.store.has(merge.key, element),
        };
        if has_old_value {
            self.added.insert(condition.clone());
        }
        has_old_value
    }

    /// Whether the key shows this kind, and the author had seen a value of the element if there is one.
    ///
    /// Only such a value can be the one that has come back. Any other is a concurrent write, which the author's
    /// command could not have found, so the two have to merge by the usual rules.
    fn shows_seen_value<S: Store>(
        &mut self,
        merge: &mut Merge<'_, S>,
        (kind, element): (Kind, &[u8]),
    ) -> bool {
        // The store is about to be read, so it has to show all effects so far.
        self.steps += merge.put_in_order();
        let versions = merge.versions.elements.get(&(kind, element.into()));
        let is_seen = versions.is_none_or(|it| it.is_partly_known(merge.author.knew));
        is_seen && merge.store.head(merge.key).is_some_and(|(shown, _)| shown == kind)
    }

    /// Whether the old content of a field had not expired by its own time when this batch was written.
    fn is_alive(&self, old: &Content, batch: Version) -> bool {
        self.time_to_come.is_some() || old.expires.is_none_or(|at| at >= batch.unix_ms)
    }

    /// Adds a new value to the old one, by the table at the top of this module. Returns `None`, and does
    /// nothing, if the author had seen no value that can take this one.
    fn add<S: Store>(
        &mut self,
        merge: &mut Merge<'_, S>,
        place @ (kind, element): (Kind, &[u8]),
        bytes: &[u8],
        merging: Merging,
    ) -> Option<()> {
        if !self.shows_seen_value(merge, place) {
            return None;
        }
        let key = merge.key;
        let author = merge.author;
        if merging == Merging::First {
            let edits = merge.store.edits_to_unite(key, bytes)?;
            edits.iter().for_each(|edit| self.edit(merge, place, edit));
            return Some(());
        }
        let mut old = merge.store.get(key, element).filter(|old| self.is_alive(old, author.version))?;
        self.steps += old.bytes.len() / BYTES_PER_STEP;
        match merging {
            Merging::Counter if kind == Kind::SortedSet || old.decimal().is_some() => {
                self.step(merge, place, Content::of(bytes).as_step()?)
            }
            Merging::Bits if old.bytes.len() > Step::NUMBER_BYTES_MAX => {
                Patch::uniting(&old.bytes, bytes).for_each(|patch| self.patch(merge, patch))
            }
            Merging::Bits | Merging::Sketch | Merging::Greatest | Merging::Least => {
                match merging {
                    Merging::Bits => old.set_bits(bytes),
                    Merging::Sketch => old.bytes = merge.store.unite(merging, &[bytes, &old.bytes])?,
                    _ => old = merging.better_score(Content::of(bytes), &old),
                }
                merge.apply(Change::Put { kind, element, bytes: &old.bytes, expires: None, merging });
                return Some(());
            }
            _ => return None,
        }
        self.added.insert((author.version, kind, element.into()));
        Some(())
    }

    /// Applies to the old value a step that its author has made on the new one.
    fn step<S: Store>(&self, merge: &mut Merge<'_, S>, place @ (kind, element): (Kind, &[u8]), step: Step) {
        match (kind, step) {
            (_, Step::SetBit(bit)) => self.patch(merge, Patch::Bit(bit, true)),
            // The old score may have a fraction, and floats have to be added in the order of stamps.
            (Kind::SortedSet, Step::Add(by)) => {
                let operation =
                    Operation::Increment { from: Number::Float(0.0), by: Number::Float(by as f64) };
                self.edit(merge, place, &Edit { path: Vec::new(), operation }.to_bytes());
            }
            _ => {
                // The step counts on a value that its author had seen: the main one, or else the newest such
                // counter, or else the stable value.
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

    /// Applies a patch to the old string. The merge works out what undoes the patch, so the edit needs no
    /// real undo.
    fn patch<S: Store>(&self, merge: &mut Merge<'_, S>, patch: Patch<'_>) {
        let operation = Operation::Patch(patch, patch.undo_for(b""));
        self.edit(merge, (Kind::String, b""), &Edit { path: Vec::new(), operation }.to_bytes());
    }

    /// Applies an edit that stands for an addition. The author has sent no stamp for it, so it gets the
    /// greatest among the expiries and edits that the author had seen, which is the same at every site.
    fn edit<S: Store>(&self, merge: &mut Merge<'_, S>, (kind, element): (Kind, &[u8]), edit: &[u8]) {
        let known =
            self.expiries.last_known(merge.author.knew).chain(self.edits.last_known(merge.author.knew));
        let stamp = known.max().copied().unwrap_or_default();
        merge.apply(Change::Edit { kind, element, stamp, edit });
    }
}
