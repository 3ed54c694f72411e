//! Computes a key anew from its history, without the expiries that are cancelled.
//!
//! No site decides a cancellation for the others. Each replays its own log, so the result must not depend on
//! the order in which the effects have arrived. The order of a replay is therefore the same at every site:
//! round by round, each with its expiries first, and otherwise causally. Checkpoints differ between sites,
//! but only by effects from before the first expiry, and those commute.
//!
//! # The normal course
//!
//! 1. The key goes back to its checkpoint, in the store and in the versions.
//! 2. Each expiry is merged, unless a concurrent time cancels it. The batch of that time is a **canceller**.
//! 3. Each other effect merges as usual if its author had seen all cancellers so far. Otherwise the author
//!    may have found the key expired and begun it anew, and `additions` makes the effect add to the old
//!    value.
//! 4. The history notes which batches had to be put in order, so that it can tell which later effects need
//!    another replay.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::additions::Additions;
use super::births::Births;
use super::by_writer::ByWriter;
use super::contests::Contests;
use super::history::{History, Logged, expiry_stamp};
use super::key::KeyVersions;
use super::merge::Merge;
use super::times::{Expiry, Time};
use super::{Author, Unordered};
use crate::effect::{Change, Merging};
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector};

/// The cost of merging an effect again, in the units of [`super::Versions::ordering_steps`].
const STEPS_PER_EFFECT: usize = 8;
/// How many bytes of a value are copied for the cost of one such step.
pub(super) const BYTES_PER_STEP: usize = 256;

/// Whether a history is that of a whole key, or of one field of a hash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Key,
    Field,
}

/// What a replay needs besides the history and the store.
#[derive(Clone, Copy)]
pub(super) struct Replay<'a> {
    pub key: Key<'a>,
    pub scope: Scope,
    pub period: u64,
    /// See [`super::Versions::has_generations`].
    pub has_generations: bool,
}

/// Why an expiry is left out.
#[derive(Clone, Copy)]
struct Cancellation {
    /// The canceller.
    by: Version,
    /// The old value lives at least until then.
    until_ms: u64,
    /// Whether the key has the cancelling time at the expiry's place in the replay. Otherwise the canceller
    /// comes later.
    is_in_force: bool,
}

/// The log of a history in the order of a replay.
struct Sequence<'a> {
    effects: Vec<&'a Logged>,
    /// The positions of the effects that prolong the key.
    prolongations: ByWriter<usize>,
    /// For each expiry that a [`Change::ExpiryCancelled`] names, the first batch that does so.
    cancelled_for_good: BTreeMap<Version, Version>,
}

impl<'a> Sequence<'a> {
    fn of(log: &'a [Logged]) -> Sequence<'a> {
        let mut effects = Vec::from_iter(log);
        // The latest expiry of a round goes first, and takes the times that it has seen run out. An effect
        // has a larger causal context than any that it follows, so the size of that gives a causal order. The
        // sort is stable, which keeps the effects of one batch in their order.
        effects.sort_by_cached_key(|it| {
            let depth = it.knew().count_beyond(&VersionVector::default());
            (it.round, Reverse(it.is_expiry().then_some(it.version)), depth, it.version)
        });
        let mut prolongations = ByWriter::default();
        let mut cancelled_for_good = BTreeMap::new();
        for (at, logged) in effects.iter().enumerate() {
            match logged.change() {
                Change::Prolong { .. } | Change::Unite { .. } => prolongations.push(logged.version, at),
                Change::ExpiryCancelled { field: None, expiry } => {
                    cancelled_for_good.entry(expiry).or_insert(logged.version);
                }
                _ => {}
            }
        }
        Sequence { effects, prolongations, cancelled_for_good }
    }

    /// Finds a time that cancels the expiry at position `at`, although it comes later in the replay. That
    /// happens if its author had seen another expiry, which was cancelled:
    ///
    /// 1. nyc is cut off. fra prolongs a key, and so cancels a concurrent expiry by sgp.
    /// 2. fra merges sgp's expiry, and prolongs the key again. That time comes after all expiries of the
    ///    first round.
    /// 3. nyc expires the key when fra's first time has run out too. Its expiry is in the first round.
    /// 4. Only fra's second time cancels it. Without this search, the key would be lost.
    fn canceller_behind<'b>(
        &self,
        at: usize,
        expiry: Expiry<'_>,
        births_for: impl Fn(&Time) -> &'b Births,
    ) -> Option<Version> {
        let Author { version, knew } = expiry.author;
        self.prolongations.unknown(knew).find_map(|rows| {
            let behind = rows[rows.partition_point(|row| row.1 < at)..].iter().map(|row| self.effects[row.1]);
            let concurrent = behind.take_while(|it| !it.has_seen((version.writer, version.number)));
            concurrent
                .filter_map(|it| Some((it, Time::of(it.change(), it.version)?)))
                .find(|(it, time)| {
                    time.cancels(expiry) && !(time.is_bound && births_for(time).are_unknown_to(&it.knew()))
                })
                .map(|(_, time)| time.by)
        })
    }

    /// Whether the effect at this position puts a HyperLogLog that the next write of the same writer
    /// replaces. The replay skips such a put, because uniting each with the old value would take long.
    fn is_superseded(&self, at: usize) -> bool {
        let is_sketch = |it: &Logged| matches!(it.change(), Change::Put { merging: Merging::Sketch, .. });
        let mut writes =
            self.effects[at + 1..].iter().filter(|it| Time::of(it.change(), it.version).is_none());
        is_sketch(self.effects[at])
            && writes
                .next()
                .is_some_and(|it| is_sketch(it) && it.version.writer == self.effects[at].version.writer)
    }

    /// Extends `batches` by those of all effects up to the last one whose author had not seen all of
    /// `batches`.
    fn up_to_concurrent(&self, mut batches: VersionVector) -> VersionVector {
        let last = self.effects.iter().rposition(|it| !batches.iter().all(|batch| it.has_seen(batch)));
        for Logged { version, .. } in &self.effects[..last.map_or(0, |at| at + 1)] {
            batches.raise(version.writer, version.number);
        }
        batches
    }
}

impl History {
    /// Computes the key anew in the store. Returns its versions, and how many steps that took.
    pub fn replay(&mut self, replay: Replay<'_>, store: &mut impl Store) -> (KeyVersions, usize) {
        let Replay { key, scope, period, has_generations } = replay;
        let sequence = Sequence::of(&self.log);
        let shown = store.save(key);
        let mut versions = self.checkpoint.versions.clone();
        let mut unordered = Unordered::new();
        // The effects have opened their contests and counted their conflicts when they arrived, so the replay
        // discards both.
        let mut old_contests = Contests::new();
        store.restore(key, self.checkpoint.value.as_ref());
        let mut additions = Additions::default();
        let mut cancellers = VersionVector::default();
        let mut cancelled = Vec::new();
        // The expiries that are in force only because the times that outlast them are outdated.
        let mut upheld = VersionVector::default();
        let mut round = 0;
        let mut births = Births::default();
        for (at, logged) in sequence.effects.iter().enumerate() {
            let change = logged.change();
            let author = Author { version: logged.version, knew: &logged.knew() };
            // All expiries of a round are judged by the births from before it. The first one removes those, and
            // an outdated time would then cancel the second.
            if logged.round != round {
                round = logged.round;
                births = versions.births.clone();
            }
            let merge = &mut Merge {
                key,
                versions: &mut versions,
                store,
                author,
                period,
                conflicts: &mut 0,
                unordered: &mut unordered,
                contests: (has_generations && scope == Scope::Key).then_some(&mut old_contests),
            };
            if let Some(stamp) = expiry_stamp(change) {
                let judge = |births: &Births| {
                    self.cancellation_of(&sequence, at, author, &merge.versions.times, births)
                };
                let cancellation = judge(&births);
                if cancellation.is_none() && !births.is_empty() && judge(&Births::default()).is_some() {
                    upheld.raise(logged.version.writer, logged.version.number);
                }
                match cancellation {
                    Some(Cancellation { by, is_in_force, .. }) => {
                        cancellers.raise(by.writer, by.number);
                        cancelled.push(logged.version);
                        if scope == Scope::Field && !is_in_force {
                            additions.time_to_come = Some(logged.round);
                        }
                    }
                    None => merge.apply(change),
                }
                additions.pass_expiry(logged, stamp, cancellation.map(|it| it.until_ms));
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
        // A later effect merges without a replay only if its author had seen all of these batches: first all
        // that has decided about the additions, and then the effects whose authors had seen only a part of
        // that.
        let mut ordered = cancellers;
        if !cancelled.is_empty() {
            ordered = sequence.up_to_concurrent(ordered);
            ordered.unite(&self.checkpoint.seen);
            ordered = sequence.up_to_concurrent(ordered);
        }
        // A delete that is concurrent with an upheld expiry may remove the births, and so change the verdict.
        ordered.unite(&upheld);
        self.ordered = ordered;
        self.cancelled = cancelled.len();
        // Only the protocol with generations has the effect that makes a cancellation permanent.
        cancelled.retain(|expiry| has_generations && !sequence.cancelled_for_good.contains_key(expiry));
        self.revocable = cancelled;
        (versions, self.log.len() * STEPS_PER_EFFECT + self.bytes / BYTES_PER_STEP + additions.steps)
    }

    /// Why the expiry at position `at` is cancelled, where the key has these `times` and `births`. `None` if
    /// it is in force.
    fn cancellation_of(
        &self,
        sequence: &Sequence<'_>,
        at: usize,
        author: Author<'_>,
        times: &[Time],
        births: &Births,
    ) -> Option<Cancellation> {
        let change = sequence.effects[at].change();
        let narrowed = change.narrowed();
        let expiry = Expiry {
            author,
            context: narrowed.as_ref().map_or(author.knew, |(_, context)| context),
            deadline_ms: match change {
                Change::GenerationExpired { deadline_ms, .. } => deadline_ms,
                _ => author.version.unix_ms,
            },
        };
        // The prolongation of a deleted key must not bring back its expired successor. But an expiry whose
        // author knew of no successor is one of the old key, and that key's times cancel it as usual.
        let no_births = Births::default();
        let births = if births.are_unknown_to(author.knew) { &no_births } else { births };
        // A time without origins claims that every site knows its key. That is wrong at a site that has lost data,
        // so such a time is judged only by the births that the expiry takes:
        //
        // 1. fra creates a set, which becomes stable, and then prolongs it.
        // 2. nyc returns to an older backup. It creates a set of that name, which expires.
        // 3. If fra's time cancelled that expiry, nyc's expired members would be back.
        let taken_births = births.among(expiry.context);
        let births_for = |time: &Time| {
            let has_no_origins = time.origins.as_ref().is_some_and(VersionVector::is_empty);
            if has_no_origins && !taken_births.is_empty() { &taken_births } else { births }
        };
        let in_force = || times.iter().filter(|time| time.cancels(expiry) && !births_for(time).outdate(time));
        if let Some(by) = in_force().map(|time| time.by).min() {
            return Some(Cancellation {
                by,
                until_ms: in_force().map(Time::end_ms).max()?,
                is_in_force: true,
            });
        }
        let behind = if self.may_be_cancelled(author) {
            sequence.canceller_behind(at, expiry, births_for)
        } else {
            None
        };
        // The time that has cancelled an expiry may be replaced afterwards, by a site that knows of no
        // expiry. A permanent cancellation prevents this loss:
        //
        // 1. fra prolongs a key, and sgp learns of that. Then sgp shortens the time again, and is cut off.
        // 2. nyc, which has heard of neither, expires the key.
        // 3. fra and nyc meet. The key is back, and a client makes it persistent.
        // 4. sgp's shorter time arrives and takes the place of fra's. The expiry would be in force again, and
        //    the key lost.
        let for_good = sequence.cancelled_for_good.get(&author.version).copied();
        let by = behind.or(for_good)?;
        Some(Cancellation { by, until_ms: u64::MAX, is_in_force: false })
    }
}
