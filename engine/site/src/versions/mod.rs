//! The versions of the values that are not causally stable yet, and how effects merge by them.
//!
//! # Terms
//!
//! The crate's own page defines writers, effects, batches and stability. This module adds:
//!
//! - The **store** ([`Store`]) is what clients see. It has no versions. Whatever is in the store without a
//!   version here is stable, so every author has seen it.
//! - An **element** is the unit of merging: a string, a field, a member, an item of a list, an entry of a
//!   stream, or a whole document. It is a multi-value register with observed-remove semantics.
//! - A **value** is one content of an element, and its **version** names the batch that has put it.
//! - The **author** of an effect is the writer of its batch. The author's **causal context**, called `knew`
//!   in the code, is the version vector of the batches that it had seen. `seen` is the version vector of the
//!   batches that are applied at this site.
//! - A **step** is an increment, or the setting of a bit. It changes a value and gives it no new version.
//! - A **record** is an entry of the replication stream, and may hold a run of many batches.
//! - A **period** is the time between two records that report stability. Each version belongs to the period
//!   in which it arrived here or was last needed, and versions are dropped period by period.
//!
//! ```text
//! put v         drop the values that the author had seen; keep v with the concurrent ones
//! remove        drop the values that the author had seen
//! add n to p    if p is here, or has no version any more, add n; otherwise do nothing
//! shown         the newest value, and all concurrent counters
//! ```
//!
//! # The normal course
//!
//! 1. A command of this site changes the store. [`Versions::note`] then gives the new value its version.
//! 2. A batch of another site arrives. [`Versions::merge`] applies each effect to the versions and to the
//!    store (`merge`, `element`).
//! 3. At the end of the record, [`Versions::put_in_order`] does the work that many effects can share.
//! 4. When all batches of a period are stable, [`Versions::sweep`] drops its versions. Values that are not
//!    shown go with them.
//!
//! # The other modules
//!
//! | subject | modules |
//! | --- | --- |
//! | the versions of one key, and their forms in the table | `key`, `row` |
//! | dropping stable versions | `sweep` |
//! | a key with values of several types, and repeated deletes | `kinds`, `survivors`, `deferred` |
//! | edits within a value | `edits`, `places`, `items`, `ranks`, `ordered`, `sum`, `patches`, `orphans` |
//! | tentative expiries of keys | `times`, `tentative`, `expired_key`, `history`, `replay`, `additions` |
//! | tentative expiries of hash fields | `fields`, `one_field`, `removals` |
//! | keys of one name with different deadlines | `generations`, `contests` |
//! | a new key under the name of a deleted one | `births` |
//! | the small form of a string from one SET | `string_row` |
//! | the stored form of any other key | `key_encoding` |

mod additions;
mod births;
mod by_writer;
mod contests;
mod deferred;
mod edits;
mod element;
mod expired_key;
mod fields;
mod generations;
mod history;
mod items;
mod key;
mod key_encoding;
mod kinds;
mod merge;
mod name;
mod one_field;
mod ordered;
mod orphans;
mod patches;
mod places;
mod ranks;
mod removals;
mod replay;
mod row;
mod small_map;
mod string_row;
mod sum;
mod survivors;
mod sweep;
mod tentative;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;

use self::contests::Contests;
pub use self::contests::{Circumstances, Contest, ContestSearch, Resolution};
pub use self::element::{Element, Value};
use self::expired_key::{ExpiredKey, ExpiringBatch};
use self::generations::Event;
use self::key::KeyVersions;
use self::merge::Merge;
pub use self::name::Name;
use self::orphans::KeysWithOrphans;
use self::row::{Form, GENERAL_FORM, Row};
use self::string_row::StringRow;
use self::sweep::Sweep;
use crate::codec::{Put, Reader, piece};
use crate::effect::{Change, Effect, Kind, Step};
use crate::store::{Key, Saved, Store};
use crate::table::Table;
use crate::version_vector::{Version, VersionVector};

/// The author of the batch that is being merged.
#[derive(Clone, Copy)]
pub(crate) struct Author<'a> {
    /// The version of the batch.
    pub version: Version,
    /// The causal context: the batches that the author had seen. It includes the batch itself, so that an
    /// effect replaces what earlier effects of the same batch have put.
    pub knew: &'a VersionVector,
}

/// The elements with work that waits for the end of the record, by database, key, kind and name: late edits,
/// deferred changes, or the replay of a field. The flag marks a HyperLogLog whose values are not united yet.
type Unordered = BTreeMap<(usize, Name, (Kind, Name)), bool>;

/// The versions of a dataset, with one row for each key that has unstable writes.
#[derive(Clone, Debug)]
pub struct Versions {
    keys: Table<Row>,
    hasher: FixedState,
    /// The memory of all rows.
    bytes: usize,
    /// See [`Versions::edit_bytes`].
    edit_bytes: usize,
    /// The current period. The first is 1, so that 0 can stand for none.
    period: u64,
    sweep: Sweep,
    unordered: Unordered,
    /// The keys that need a replay at the end of the record.
    stale: BTreeSet<(usize, Name)>,
    /// Whether every site knows generations. Until then none are noted, since an older release could not read
    /// them.
    pub(crate) has_generations: bool,
    contests: Contests,
    with_orphans: KeysWithOrphans,
    /// The batch of the last expiry in the small form, which the further expiries of that batch share.
    last_expiring_batch: Option<Arc<ExpiringBatch>>,
    /// Large values that have expired for good. The owner frees them in slices.
    pub discarded: Vec<Saved>,
    /// A running count of the work of [`Versions::put_in_order`]. The more a run of batches has needed, the
    /// longer the next run is made, so that merging stays linear in the number of writes.
    pub ordering_steps: usize,
    /// The number of rows from which small rows are packed. Tests lower it.
    #[doc(hidden)]
    pub packs_from: usize,
    /// How often a write has hidden a concurrent one or was hidden by it, since this process has had the
    /// dataset.
    pub conflicts: u64,
}

impl Versions {
    /// Creates an empty table, whose hash function depends on `seed`.
    pub(crate) fn new(seed: u64) -> Versions {
        Versions {
            keys: Table::default(),
            bytes: 0,
            edit_bytes: 0,
            unordered: Unordered::new(),
            stale: BTreeSet::new(),
            has_generations: false,
            contests: Contests::new(),
            with_orphans: KeysWithOrphans::default(),
            last_expiring_batch: None,
            discarded: Vec::new(),
            ordering_steps: 0,
            sweep: Sweep::default(),
            hasher: FixedState::with_seed(seed),
            period: 1,
            packs_from: 192,
            conflicts: 0,
        }
    }

    /// How many keys have versions.
    pub fn keys_len(&self) -> usize {
        self.keys.len()
    }

    /// An estimate of the memory that all versions take.
    pub fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// The part of [`Versions::memory_bytes`] that grows with the number of writes, and not with the dataset:
    /// edits, and the histories of tentative expiries.
    pub fn edit_bytes(&self) -> usize {
        self.edit_bytes
    }

    /// The keys that have versions, in no particular order.
    pub fn keys(&self) -> impl Iterator<Item = Key<'_>> {
        self.keys.iter().map(Row::key)
    }

    /// Whether the key has versions.
    pub fn has(&self, key: Key<'_>) -> bool {
        self.find(key).is_some()
    }

    /// Loads what writes of these keys will need into the processor's cache.
    pub fn prefetch<const N: usize>(&self, db: usize, names: [Option<&[u8]>; N]) {
        let mut hashes = [0; N];
        let mut count = 0;
        for name in names.into_iter().flatten() {
            hashes[count] = hash(&self.hasher, Key { db, name });
            count += 1;
        }
        self.keys.prefetch(&hashes[..count]);
    }

    /// The version of the value on which a step of this site counts, which is [`Version::STABLE`] for a value
    /// without one. `None` if the site has to send the result in place of the step.
    pub fn base_of(&self, key: Key<'_>, kind: Kind, element: &[u8], step: Step) -> Option<Version> {
        match self.find(key) {
            None => Some(Version::STABLE),
            Some(Form::Set(string)) => Some(string.version),
            Some(form) => {
                form.with_element(kind, element, |it| it.base_of(step)).unwrap_or(Some(Version::STABLE))
            }
        }
    }

    /// Whether this site may send an edit of an element in place of its result. Each value with a version has
    /// to hold its first content for that, because a concurrent write may make it necessary to apply the
    /// edits again.
    pub fn is_editable(&self, key: Key<'_>, kind: Kind, element: &[u8]) -> bool {
        self.find(key).and_then(|form| form.with_element(kind, element, Element::is_held)).unwrap_or(true)
    }

    /// Calls `look` with an element. Returns `None` if the element has no versions.
    pub fn with_element<R>(
        &self,
        key: Key<'_>,
        kind: Kind,
        name: &[u8],
        look: impl FnOnce(&Element) -> R,
    ) -> Option<R> {
        self.find(key)?.with_element(kind, name, look)
    }

    /// Calls `look` with the kind, the name and the versions of each element of the key that has versions.
    pub fn for_each_element(&self, key: Key<'_>, mut look: impl FnMut(Kind, &[u8], &Element)) {
        let versions = self.current(key).unwrap_or_default();
        versions.elements.iter().for_each(|((kind, name), element)| look(*kind, name, element));
    }

    /// Whether an author who `knew` these batches had seen any value of an element. The element has to exist
    /// in the store.
    pub(crate) fn has_seen_a_value(
        &self,
        key: Key<'_>,
        kind: Kind,
        name: &[u8],
        knew: &VersionVector,
    ) -> bool {
        let is_seen = |element: &Element| element.is_partly_known(knew);
        self.find(key).and_then(|form| form.with_element(kind, name, is_seen)).unwrap_or(true)
    }

    /// Whether the key has a time that was still running when the batch `version` expired it, and that the
    /// author of that batch had not seen. Only the times of the batches that `counts` accepts are considered.
    pub fn is_prolonged(
        &self,
        key: Key<'_>,
        (version, knew): (Version, &VersionVector),
        counts: impl Fn(Version) -> bool,
    ) -> bool {
        self.current(key).is_some_and(|versions| {
            versions.shown_times().any(|it| it.outlasts(Author { version, knew }) && counts(it.by))
        })
    }

    /// Whether a batch beyond `seen` has begun the key, and it has got no expiry time since.
    pub fn is_begun_beyond(&self, key: Key<'_>, seen: &VersionVector) -> bool {
        self.current(key).is_some_and(|versions| versions.beginnings().any(|by| !seen.has(by)))
    }

    /// The values of a key that have versions, each with its kind and the name of its element.
    pub fn values(&self, key: Key<'_>) -> Vec<(Kind, Vec<u8>, Value)> {
        let versions = self.current(key).unwrap_or_default();
        let values = |((kind, name), element): ((Kind, Name), Element)| {
            element.values.into_iter().map(move |value| (kind, name.to_vec(), value))
        };
        Arc::unwrap_or_clone(versions).elements.into_entries().flat_map(values).collect()
    }

    /// Records an effect of this site, which the store shows already. The site has `seen` these batches
    /// before, and so every value here: its effect replaces them without a merge.
    #[inline]
    pub(crate) fn note(&mut self, effect: &Effect<'_>, version: Version, seen: &VersionVector) {
        let key = effect.key;
        let period = self.period;
        match effect.change {
            Change::WithinSite(_) | Change::SeenDeadline(_) => {}
            Change::Flush => self.note_flush(key.db, version, seen),
            change if change.is_about_field_expiry() || self.follows_expiries(key) => {
                self.note_in_history(key, change, version, seen)
            }
            // Only a history has a use for the mark.
            Change::IfMissing { .. } => {}
            change @ Change::Set { .. }
                if let Some(form) = StringRow::after(self.find(key), change, version, period) =>
            {
                self.insert(key, form)
            }
            // A delete needs no tombstone. With causal delivery, no write that it has removed can arrive
            // again.
            Change::Delete { is_rewrite: false, .. } => drop(self.take(key)),
            // A step changes no version, and only the general form holds contents that it would change.
            Change::Step { .. } if !matches!(self.find(key), Some(Form::General(_))) => {}
            change => self.edit(key, |versions| {
                versions.note_in_generations(change, version, seen);
                versions.note(change, version, period);
            }),
        }
    }

    /// Lets `act` change the versions of a key in their general form, and keeps the row and the counts of
    /// bytes up to date.
    fn edit<R>(&mut self, key: Key<'_>, act: impl FnOnce(&mut KeyVersions) -> R) -> R {
        let mut versions = self.take(key).map(Form::into_general).unwrap_or_default();
        let result = act(Arc::make_mut(&mut versions));
        self.keep(key, versions);
        result
    }

    /// Merges an effect into the versions and the store. `seen` are the batches that are applied here.
    /// [`Versions::put_in_order`] has to follow before a client sees the store.
    pub(crate) fn merge(
        &mut self,
        effect: &Effect<'_>,
        author: Author<'_>,
        seen: &VersionVector,
        store: &mut impl Store,
    ) {
        let key = effect.key;
        let row_without_conflict = || {
            let before = self.find(key);
            let is_seen = |form: &Form| matches!(form, Form::Set(string) if author.knew.has(string.version));
            if !before.is_none_or(is_seen) {
                return None;
            }
            StringRow::after(before, effect.change, author.version, self.period)
        };
        match effect.change {
            Change::Flush => self.flush(key.db, author, store),
            // The most common effect, a SET that meets no concurrent write, needs no general form.
            Change::Set { bytes, expires, .. } if let Some(form) = row_without_conflict() => {
                store.set_string(key, bytes, expires);
                self.insert(key, form);
            }
            Change::WithinSite(_) => {}
            Change::IfMissing { .. } if !self.follows_expiries(key) => {}
            Change::SeenDeadline(deadline_ms) => {
                if self.has_several_generations(key) {
                    self.edit(key, |versions| versions.note_seen_deadline(author, deadline_ms));
                }
            }
            Change::Expired(stamp) if self.add_small_expiry(key, stamp, author, seen, || store.save(key)) => {
                store.delete(key)
            }
            change @ (Change::Expired(_) | Change::GenerationExpired { .. }) => {
                if !self.has_tentative_expiry(key) {
                    // A checkpoint does not record the work that is still pending for its key.
                    self.put_key_in_order(key, store);
                    self.begin_history(key, store.save(key), seen);
                }
                // If the key needs a replay, that decides whether the expiry is in force.
                if !self.log(key, change, author) {
                    self.merge_key(key, author, store, |merge| merge.apply(change));
                }
            }
            change => {
                self.log(key, change, author);
                self.merge_key(key, author, store, |merge| merge.apply(change));
            }
        }
    }

    /// Lets `act` merge into one key, and keeps the row and the counts of bytes up to date.
    fn merge_key<S: Store>(
        &mut self,
        key: Key<'_>,
        author: Author<'_>,
        store: &mut S,
        act: impl FnOnce(&mut Merge<'_, S>),
    ) {
        let mut versions = self.take(key).map(Form::into_general).unwrap_or_default();
        act(&mut Merge {
            key,
            versions: Arc::make_mut(&mut versions),
            store,
            author,
            period: self.period,
            conflicts: &mut self.conflicts,
            unordered: &mut self.unordered,
            contests: self.has_generations.then_some(&mut self.contests),
        });
        self.keep(key, versions);
    }

    /// Finishes the merges of a record: orders late edits, unites HyperLogLogs, and replays keys and fields.
    /// Doing that after each effect would take quadratic time.
    pub fn put_in_order(&mut self, store: &mut impl Store) {
        while let Some((db, name, _)) = self.unordered.keys().next().cloned() {
            self.put_key_in_order(Key { db, name: &name }, store);
        }
        while let Some((db, name)) = self.stale.pop_first() {
            self.replay(Key { db, name: &name }, store);
        }
    }

    /// Does the pending work of one key, except for the replay of the whole key.
    fn put_key_in_order(&mut self, key: Key<'_>, store: &mut impl Store) {
        if !self.unordered.is_empty() {
            // This work is no effect, so it has no author.
            let nobody = Author { version: Version::STABLE, knew: &VersionVector::default() };
            let mut steps = 0;
            self.merge_key(key, nobody, store, |merge| steps = merge.put_in_order());
            self.ordering_steps += steps;
        }
    }

    /// Merges a flush, which deletes what its author had seen in the database. Only a value with a version
    /// can be unseen. So those values are taken out of the store, the store is flushed as a whole, and the
    /// unseen ones are put back.
    fn flush(&mut self, db: usize, author: Author<'_>, store: &mut impl Store) {
        let mut names: Vec<Name> =
            self.keys.iter().filter(|row| row.db == db).map(|row| row.name.clone()).collect();
        // The order in which the keys return must not depend on the seed of the table.
        names.sort_unstable();
        for name in &names {
            self.log(Key { db, name }, Change::DELETE, author);
            self.merge_key(Key { db, name }, author, store, |merge| {
                merge.log_in_fields(Change::DELETE);
                merge.track(Event::Deletes);
                merge.remove_seen_times_and_births(Change::Flush);
                merge.take_out(None);
            });
        }
        store.flush(db);
        for name in &names {
            self.merge_key(Key { db, name }, author, store, |merge| {
                merge.put_back();
                merge.show_time();
            });
        }
    }

    /// Forgets the versions of the keys that `keeps` rejects.
    pub fn retain(&mut self, keeps: impl Fn(Key<'_>) -> bool) {
        self.keys.retain(|row| {
            let is_kept = keeps(row.key());
            self.bytes -= if is_kept { 0 } else { row.memory_bytes() };
            self.edit_bytes -= if is_kept { 0 } else { row.form.edit_bytes() };
            self.with_orphans.update(row.key(), is_kept.then_some(&row.form));
            is_kept
        });
    }

    fn find(&self, key: Key<'_>) -> Option<&Form> {
        self.keys.get(hash(&self.hasher, key), |row| row.key() == key).map(|row| &row.form)
    }

    /// The versions of the values and times that the key has now. A key with a small expiry has none, because
    /// its versions belong to the old value.
    fn current(&self, key: Key<'_>) -> Option<Arc<KeyVersions>> {
        match self.find(key)? {
            Form::Expired(_) => None,
            form => Some(form.clone().into_general()),
        }
    }

    /// Removes the row of a key from the table and from the counts of bytes.
    fn take(&mut self, key: Key<'_>) -> Option<Form> {
        let row = self.keys.remove(hash(&self.hasher, key), |row| row.key() == key)?;
        self.bytes -= row.memory_bytes();
        self.edit_bytes -= row.form.edit_bytes();
        self.with_orphans.update(key, None);
        Some(row.form)
    }

    /// Stores the versions of a key whose row was taken, unless nothing is left of them.
    fn keep(&mut self, key: Key<'_>, versions: Arc<KeyVersions>) {
        if !versions.is_empty() {
            self.insert(key, Form::of(versions, self.keys.len() >= self.packs_from));
        }
    }

    /// Adds the row of a key, or replaces it.
    #[inline]
    fn insert(&mut self, key: Key<'_>, form: Form) {
        let hash = hash(&self.hasher, key);
        self.edit_bytes += form.edit_bytes();
        self.with_orphans.update(key, Some(&form));
        if let Some(row) = self.keys.get_mut(hash, |row| row.key() == key) {
            self.bytes = self.bytes + form.heap_bytes() - row.form.heap_bytes();
            self.edit_bytes -= row.form.edit_bytes();
            row.form = form;
        } else {
            let row = Row { db: key.db, name: key.name.into(), form };
            self.bytes += row.memory_bytes();
            self.keys.insert(hash, row);
        }
    }

    /// Encodes the versions for a snapshot: a head, and then the rows in pieces.
    pub(crate) fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        let head =
            piece(|out| [self.period, self.keys.len() as u64].into_iter().for_each(|it| out.number(it)));
        head.chain(self.keys.into_pieces(|out, row| row.write(out)))
    }

    /// Reads the head that [`Versions::into_pieces`] has written, and returns the number of rows that follow.
    pub(crate) fn read_head(&mut self, from: &mut Reader<'_>) -> Option<u64> {
        // The bound keeps a damaged file from making the count of periods overflow.
        let period = from.number().filter(|period| *period < 1 << 62)?;
        let rows = from.number()?;
        self.period = period;
        Some(rows)
    }

    /// Reads one row of a snapshot, and adds it to the table.
    pub(crate) fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let key = Key { db: from.index()?, name: from.string()? };
        let stored_form = from.number()?;
        let form = if stored_form == GENERAL_FORM {
            let mut versions = KeyVersions::read(from, 0)?;
            versions.count_bytes();
            versions.shrink_to_fit();
            // Without this, a restart would turn each small expiry into a history of several times its size.
            match ExpiredKey::of_versions(&versions) {
                Some(expired) => Form::Expired(expired),
                None => Form::of(Arc::new(versions), self.keys.len() >= self.packs_from),
            }
        } else {
            StringRow::read(from, stored_form)?
        };
        self.insert(key, form);
        Some(())
    }
}

#[inline]
fn hash(hasher: &FixedState, key: Key<'_>) -> u64 {
    hasher.hash_one((key.db, key.name))
}
