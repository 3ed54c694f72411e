//! The content of Redis at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use squall_clock::Mono;

use crate::mask::shown;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Key {
    pub database: u32,
    pub name: Bytes,
}

/// How the elements of a value are told apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Shape {
    /// A string. Its one element has no field.
    Text,
    /// A hash, or a sorted set with its members as fields.
    Fields,
    /// A list, a set or a stream. Elements have no field.
    Members,
    /// Any other type, as one element without a field.
    Opaque,
}

/// The value of a key.
#[derive(Clone, Debug)]
pub struct Entry {
    pub shape: Shape,
    /// Pairs of a field and a value.
    pub elements: Vec<(Bytes, Bytes)>,
    pub expires: Option<Mono>,
}

/// All keys. Snapshots share the entries that have not changed between them.
pub type Data = Arc<BTreeMap<Key, Arc<Entry>>>;

/// What has become of one key.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) key: Key,
    pub(crate) before: Option<Arc<Entry>>,
    pub(crate) after: Option<Arc<Entry>>,
}

impl Key {
    pub(crate) fn shown(&self) -> String {
        shown(&self.name)
    }
}

impl Entry {
    pub(crate) fn has_ttl(&self) -> bool {
        self.expires.is_some()
    }

    /// Whether two values are equal. The length of a TTL depends on when it is read, so only its presence counts.
    pub(crate) fn is_like(&self, other: &Entry) -> bool {
        self.shape == other.shape && self.has_ttl() == other.has_ttl() && self.elements == other.elements
    }

    /// The value of a field, or for the empty name that of a string. The inspector sorts fields by name, which
    /// allows a binary search. The result means nothing for [`Shape::Members`].
    pub(crate) fn value_of(&self, field: &[u8]) -> Option<&Bytes> {
        let position = self.elements.binary_search_by(|(own, _)| own[..].cmp(field)).ok()?;
        Some(&self.elements[position].1)
    }

    /// The members of a collection, or the names of its fields.
    fn members(&self) -> impl Iterator<Item = &Bytes> {
        self.elements.iter().filter_map(|(field, value)| match self.shape {
            Shape::Fields => Some(field),
            Shape::Members => Some(value),
            Shape::Text | Shape::Opaque => None,
        })
    }

    /// The value of a string.
    pub(crate) fn text(&self) -> Option<&Bytes> {
        self.elements.first().filter(|_| self.shape == Shape::Text).map(|(_, value)| value)
    }
}

impl Change {
    pub(crate) fn creates(&self) -> bool {
        self.before.is_none()
    }

    pub(crate) fn deletes(&self) -> bool {
        self.after.is_none()
    }

    pub(crate) fn had_ttl(&self) -> bool {
        self.before.as_ref().is_some_and(|entry| entry.has_ttl())
    }

    pub(crate) fn leaves_ttl(&self) -> bool {
        self.after.as_ref().is_some_and(|entry| entry.has_ttl())
    }

    pub(crate) fn added_members(&self) -> BTreeSet<&Bytes> {
        &members_of(self.after.as_deref()) - &members_of(self.before.as_deref())
    }

    pub(crate) fn removed_members(&self) -> BTreeSet<&Bytes> {
        &members_of(self.before.as_deref()) - &members_of(self.after.as_deref())
    }
}

fn members_of(entry: Option<&Entry>) -> BTreeSet<&Bytes> {
    entry.into_iter().flat_map(Entry::members).collect()
}

pub(crate) fn has_ttl(data: &Data, key: &Key) -> bool {
    data.get(key).is_some_and(|entry| entry.has_ttl())
}

pub(crate) fn apply(data: &mut Data, changes: &[Change]) {
    for change in changes {
        match &change.after {
            Some(entry) => Arc::make_mut(data).insert(change.key.clone(), Arc::clone(entry)),
            None => Arc::make_mut(data).remove(&change.key),
        };
    }
}

/// The keys that differ between two snapshots.
pub(crate) fn changes(before: &Data, after: &Data) -> Vec<Change> {
    if Arc::ptr_eq(before, after) {
        return Vec::new();
    }
    let is_in = |data: &Data, key: &Key, entry: &Arc<Entry>| {
        data.get(key).is_some_and(|other| Arc::ptr_eq(entry, other) || entry.is_like(other))
    };
    let gone = before.keys().filter(|key| !after.contains_key(key));
    let written = after.iter().filter(|(key, entry)| !is_in(before, key, entry)).map(|(key, _)| key);
    let keys: BTreeSet<&Key> = gone.chain(written).collect();
    let change = |key: &Key| Change {
        key: key.clone(),
        before: before.get(key).cloned(),
        after: after.get(key).cloned(),
    };
    keys.into_iter().map(change).collect()
}
