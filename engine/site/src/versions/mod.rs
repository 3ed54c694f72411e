//! The versions of the values that not every site is known to have, and how effects merge by them (observed-remove).
//!
//! ```text
//! put v         drop the values that the author had seen; keep v with the concurrent ones
//! remove        the same without v
//! add n to p    if p is here, or has no version any more, add n; otherwise nothing
//! shown         the newest value, and all concurrent counters
//! ```

mod edits;
mod element;
mod key;
mod kinds;
mod name;
mod patches;
mod places;
mod sum;

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use self::element::Element;
pub use self::element::Value;
use self::key::{KeyVersions, Merge};
use self::name::Name;
use crate::codec::{Put, Reader};
use crate::effect::{Change, Effect, Kind, Merging, Step};
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector};

/// The batch that is being merged, and what its author had seen.
#[derive(Clone, Copy)]
pub(crate) struct Author<'a> {
    pub version: Version,
    pub knew: &'a VersionVector,
}

#[derive(Clone, Debug)]
pub struct Versions {
    keys: HashTable<Row>,
    hasher: FixedState,
    period: u64,
    /// With so many rows, small ones are packed.
    #[doc(hidden)]
    pub packs_from: usize,
    /// How often a write has met another one that hides it or that it hides, since this process has had the dataset.
    pub conflicts: u64,
}

#[derive(Clone, Debug)]
struct Row {
    db: usize,
    name: Name,
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    /// A string and its expiry time, from one SET. Most keys need no more, and no allocation.
    Set {
        version: Version,
        expires: Option<u64>,
        period: u64,
    },
    /// A small key without conflicts, as [`KeyVersions::write`] writes it. That takes a tenth of the memory.
    Packed {
        bytes: Box<[u8]>,
        oldest_period: u64,
    },
    General(Box<KeyVersions>),
}

impl Row {
    #[inline]
    fn key(&self) -> Key<'_> {
        Key { db: self.db, name: &self.name }
    }
}

impl Form {
    fn into_general(self) -> Box<KeyVersions> {
        match self {
            Form::General(versions) => versions,
            Form::Packed { bytes, .. } => Box::new(unpack(&bytes)),
            Form::Set { version, expires, period } => {
                let mut versions = Box::<KeyVersions>::default();
                versions.note(Change::Set { bytes: b"", expires }, version, period);
                versions
            }
        }
    }

    /// `packs`: the table is so large that its memory matters more than the time of a write.
    fn of(versions: Box<KeyVersions>, packs: bool) -> Form {
        if !packs || !versions.is_plain() {
            return Form::General(versions);
        }
        let mut bytes = Vec::with_capacity(128);
        versions.write(&mut bytes);
        Form::Packed { bytes: bytes[..].into(), oldest_period: versions.oldest_period() }
    }

    /// Looks at an element. `None` if it has no versions.
    fn with_element<R>(&self, kind: Kind, name: &[u8], look: impl FnOnce(&Element) -> R) -> Option<R> {
        let place = (kind, name.into());
        match self {
            Form::Set { version, period, .. } => {
                (kind == Kind::String).then(|| look(&Element::of(*version, Merging::Newest, *period)))
            }
            Form::Packed { bytes, .. } => unpack(bytes).elements.get(&place).map(look),
            Form::General(versions) => versions.elements.get(&place).map(look),
        }
    }
}

fn unpack(bytes: &[u8]) -> KeyVersions {
    KeyVersions::read(&mut Reader(bytes)).expect("it was written here")
}

impl Versions {
    pub(crate) fn new(seed: u64) -> Versions {
        Versions {
            keys: HashTable::new(),
            hasher: FixedState::with_seed(seed),
            period: 1,
            packs_from: 4_096,
            conflicts: 0,
        }
    }

    /// How many keys have versions.
    pub fn keys_len(&self) -> usize {
        self.keys.len()
    }

    pub fn has(&self, key: Key<'_>) -> bool {
        self.find(key).is_some()
    }

    /// The version on which a step of this site counts. `None` if the result has to be sent in its place.
    pub fn base_of(&self, key: Key<'_>, kind: Kind, element: &[u8], step: Step) -> Option<Version> {
        match self.find(key) {
            None => Some(Version::STABLE),
            Some(Form::Set { version, .. }) => Some(*version),
            Some(form) => {
                form.with_element(kind, element, |it| it.base_of(step)).unwrap_or(Some(Version::STABLE))
            }
        }
    }

    /// Whether this site may send an edit of an element in place of its result.
    pub fn is_editable(&self, key: Key<'_>, kind: Kind, element: &[u8]) -> bool {
        self.find(key).and_then(|form| form.with_element(kind, element, Element::is_held)).unwrap_or(true)
    }

    /// Whether an author has seen any value of an element that the store has.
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

    /// The values of a key that have versions, each with its kind and the name of its element.
    pub fn values(&self, key: Key<'_>) -> Vec<(Kind, Vec<u8>, Value)> {
        let versions = self.find(key).cloned().map(Form::into_general).unwrap_or_default();
        let values = |((kind, name), element): ((Kind, Name), Element)| {
            element.values.into_iter().map(move |value| (kind, name.to_vec(), value))
        };
        versions.elements.into_iter().flat_map(values).collect()
    }

    /// An effect of this site. The store shows it already.
    #[inline]
    pub(crate) fn note(&mut self, effect: &Effect<'_>, version: Version) {
        let (key, period) = (effect.key, self.period);
        match effect.change {
            Change::Set { expires, .. } => self.insert(key, Form::Set { version, expires, period }),
            Change::Flush => self.keys.retain(|row| row.db != key.db),
            Change::Delete { .. } => drop(self.take(key)),
            Change::Step { .. } if !matches!(self.find(key), Some(Form::General(_))) => {}
            change => {
                let mut versions = self.take(key).map(Form::into_general).unwrap_or_default();
                versions.note(change, version, period);
                self.keep(key, versions);
            }
        }
    }

    pub(crate) fn merge(&mut self, effect: &Effect<'_>, author: Author<'_>, store: &mut impl Store) {
        let key = effect.key;
        let has_seen_all = || match self.find(key) {
            None => true,
            Some(Form::Set { version, .. }) => author.knew.has(*version),
            Some(_) => false,
        };
        match effect.change {
            Change::Flush => self.flush(key.db, author, store),
            Change::Set { bytes, expires } if has_seen_all() => {
                store.set_string(key, bytes, expires);
                self.note(effect, author.version);
            }
            change => self.merge_key(key, author, store, |merge| merge.apply(change)),
        }
    }

    fn merge_key<S: Store>(
        &mut self,
        key: Key<'_>,
        author: Author<'_>,
        store: &mut S,
        act: impl FnOnce(&mut Merge<'_, S>),
    ) {
        let mut versions = self.take(key).map(Form::into_general).unwrap_or_default();
        let (period, conflicts) = (self.period, &mut self.conflicts);
        act(&mut Merge { key, versions: &mut versions, store, author, period, conflicts });
        self.keep(key, versions);
    }

    /// Only what has a version can be unseen, so the other keys need no look.
    fn flush(&mut self, db: usize, author: Author<'_>, store: &mut impl Store) {
        let mut names: Vec<Name> =
            self.keys.iter().filter(|row| row.db == db).map(|row| row.name.clone()).collect();
        names.sort_unstable();
        for name in &names {
            self.merge_key(Key { db, name }, author, store, |merge| {
                merge.remove_seen_times();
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

    /// Returns the period that has ended.
    pub(crate) fn end_period(&mut self) -> u64 {
        self.period += 1;
        self.period - 1
    }

    pub(crate) fn drop_until(&mut self, last: u64) {
        let before = self.keys.len();
        self.keys.retain(|row| match &mut row.form {
            Form::Set { period, .. } => *period > last,
            Form::Packed { oldest_period, .. } if *oldest_period > last => true,
            Form::Packed { bytes, .. } => {
                let mut versions = Box::new(unpack(bytes));
                versions.drop_until(last);
                let is_left = !versions.is_empty();
                if is_left {
                    row.form = Form::of(versions, true);
                }
                is_left
            }
            Form::General(versions) => {
                versions.drop_until(last);
                !versions.is_empty()
            }
        });
        let needed = if self.keys.is_empty() { 0 } else { 4 * before };
        self.keys.shrink_to(needed, |row| hash(&self.hasher, row.key()));
    }

    fn find(&self, key: Key<'_>) -> Option<&Form> {
        self.keys.find(hash(&self.hasher, key), |row| row.key() == key).map(|row| &row.form)
    }

    fn take(&mut self, key: Key<'_>) -> Option<Form> {
        Some(self.keys.find_entry(hash(&self.hasher, key), |row| row.key() == key).ok()?.remove().0.form)
    }

    fn keep(&mut self, key: Key<'_>, versions: Box<KeyVersions>) {
        if !versions.is_empty() {
            self.insert(key, Form::of(versions, self.keys.len() >= self.packs_from));
        }
    }

    #[inline]
    fn insert(&mut self, key: Key<'_>, form: Form) {
        let hasher = &self.hasher;
        match self.keys.entry(hash(hasher, key), |row| row.key() == key, |row| hash(hasher, row.key())) {
            Entry::Occupied(row) => row.into_mut().form = form,
            Entry::Vacant(place) => _ = place.insert(Row { db: key.db, name: key.name.into(), form }),
        }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        // The order of the table differs between processors.
        let mut rows: Vec<&Row> = self.keys.iter().collect();
        rows.sort_unstable_by_key(|row| (row.db, &row.name));
        out.number(self.period);
        out.list(rows, |out, row| {
            out.number(row.db as u64);
            out.string(&row.name);
            out.flag(!matches!(row.form, Form::Set { .. }));
            match &row.form {
                Form::General(versions) => versions.write(out),
                Form::Packed { bytes, .. } => out.extend_from_slice(bytes),
                Form::Set { version, expires, period } => {
                    version.write(out);
                    out.time(*expires);
                    out.number(*period);
                }
            }
        });
    }

    pub(crate) fn read(from: &mut Reader<'_>, seed: u64) -> Option<Versions> {
        let period = from.number().filter(|period| *period < 1 << 62)?;
        let mut versions = Versions { period, ..Versions::new(seed) };
        for _ in 0..from.number()? {
            let key = Key { db: from.index()?, name: from.string()? };
            let form = match from.flag()? {
                true => {
                    Form::of(Box::new(KeyVersions::read(from)?), versions.keys.len() >= versions.packs_from)
                }
                false => {
                    Form::Set { version: Version::read(from)?, expires: from.time()?, period: from.number()? }
                }
            };
            versions.insert(key, form);
        }
        Some(versions)
    }
}

#[inline]
fn hash(hasher: &FixedState, key: Key<'_>) -> u64 {
    hasher.hash_one((key.db, key.name))
}
