//! A sorted map that needs no allocation for a single entry.
//!
//! Most keys with versions have one element. The smallest node of a B-tree has room for eleven, which would be
//! half the memory of a counter with a history.

use std::collections::BTreeMap;

use squall_base::allocation::btree_bytes;

/// The methods do what those of a [`BTreeMap`] do.
#[derive(Clone, Debug)]
pub(super) struct SmallMap<K, V> {
    /// The entry of a map that has exactly one.
    only: Option<(K, V)>,
    /// All entries of a map that has more.
    several: BTreeMap<K, V>,
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> SmallMap<K, V> {
        SmallMap { only: None, several: BTreeMap::new() }
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    pub fn len(&self) -> usize {
        usize::from(self.only.is_some()) + self.several.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The memory of the nodes, without what the entries point to.
    pub fn heap_bytes(&self) -> usize {
        btree_bytes::<K, V>(self.several.len())
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        match &self.only {
            Some((only, value)) => (only == key).then_some(value),
            None => self.several.get(key),
        }
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match &mut self.only {
            Some((only, value)) => (only == key).then_some(value),
            None => self.several.get_mut(key),
        }
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        if let Some((_, value)) = self.only.take_if(|(only, _)| only == key) {
            return Some(value);
        }
        let value = self.several.remove(key);
        self.free_needless_tree();
        value
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.only.take_if(|(key, value)| !keeps(key, value));
        self.several.retain(keeps);
        self.free_needless_tree();
    }

    /// Gives up a tree with fewer than two entries. Even an emptied tree would keep its last node.
    fn free_needless_tree(&mut self) {
        if self.only.is_none() && self.several.len() < 2 {
            self.only = std::mem::take(&mut self.several).pop_first();
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.only.iter().map(|(key, value)| (key, value)).chain(&self.several)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.only.iter_mut().map(|(key, value)| (&*key, value)).chain(&mut self.several)
    }

    /// The entries whose keys are not less than `first`.
    pub fn iter_mut_from(&mut self, first: K) -> impl Iterator<Item = (&K, &mut V)> {
        let only = self.only.as_mut().filter(|(key, _)| *key >= first);
        only.into_iter().map(|(key, value)| (&*key, value)).chain(self.several.range_mut(first..))
    }

    pub fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.only.into_iter().chain(self.several)
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }
}

impl<K: Ord, V: Default> SmallMap<K, V> {
    pub fn get_or_insert_default(&mut self, key: K) -> &mut V {
        self.several.extend(self.only.take_if(|(only, _)| *only != key));
        if self.several.is_empty() {
            &mut self.only.get_or_insert_with(|| (key, V::default())).1
        } else {
            self.several.entry(key).or_default()
        }
    }

    pub fn insert(&mut self, key: K, value: V) {
        *self.get_or_insert_default(key) = value;
    }
}

impl<K: Ord, V: Default> Extend<(K, V)> for SmallMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        entries.into_iter().for_each(|(key, value)| self.insert(key, value));
    }
}

impl<K: Ord, V: Default> FromIterator<(K, V)> for SmallMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> SmallMap<K, V> {
        let mut map = SmallMap::default();
        map.extend(entries);
        map
    }
}
