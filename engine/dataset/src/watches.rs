//! Watched keys, and the clients whose transaction fails because one has changed.

use std::collections::BTreeMap;

use crate::ClientId;

/// All watched keys, by database.
pub struct Watches {
    by_key: Vec<BTreeMap<Vec<u8>, Watchers>>,
    by_client: BTreeMap<ClientId, Watching>,
}

/// The clients that watch a key, and whether the key was absent when they called WATCH.
type Watchers = BTreeMap<ClientId, bool>;

/// The keys that one client watches.
#[derive(Default)]
struct Watching {
    keys: Vec<WatchedKey>,
    key_bytes: usize,
    /// A watched key has changed, so EXEC fails.
    broken: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchedKey {
    pub db: usize,
    pub key: Vec<u8>,
    /// The key was missing or expired when WATCH was called. Only its creation counts as a change.
    pub was_absent: bool,
}

impl Watches {
    pub fn new(databases: usize) -> Watches {
        Watches { by_key: vec![BTreeMap::new(); databases], by_client: BTreeMap::new() }
    }

    /// Whether no client watches any key.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    pub fn add(&mut self, client: ClientId, watched: WatchedKey) {
        let watching = self.by_client.entry(client).or_default();
        let watchers = self.by_key[watched.db].entry(watched.key.clone()).or_default();
        if watchers.contains_key(&client) {
            return;
        }
        watching.key_bytes += watched.key.len();
        watchers.insert(client, watched.was_absent);
        watching.keys.push(watched);
    }

    /// Removes all watches of a client, after UNWATCH, EXEC, DISCARD or its disconnection.
    pub fn forget(&mut self, client: ClientId) {
        let Some(watching) = self.by_client.remove(&client) else { return };
        for watched in watching.keys {
            let watchers = self.by_key[watched.db].get_mut(&watched.key).expect("a watched key has watchers");
            watchers.remove(&client);
            if watchers.is_empty() {
                self.by_key[watched.db].remove(&watched.key);
            }
        }
    }

    /// Marks the watches of a key as failed. `exists` returns whether the key exists after the change.
    pub(crate) fn mark_changed(&mut self, db: usize, key: &[u8], exists: impl FnOnce() -> bool) {
        let Some(watchers) = self.by_key[db].get(key) else { return };
        let exists = exists();
        break_where(&mut self.by_client, watchers, |was_absent| exists || !was_absent);
    }

    /// Marks the watches of changed keys in `db` as failed. `changes` gets a key and whether it was absent
    /// when its client called WATCH.
    pub(crate) fn mark_changed_where(&mut self, db: usize, changes: impl Fn(&[u8], bool) -> bool) {
        for (key, watchers) in &self.by_key[db] {
            break_where(&mut self.by_client, watchers, |was_absent| changes(key, was_absent));
        }
    }

    /// How many keys a client watches, and their bytes.
    pub fn size_of(&self, client: ClientId) -> (usize, usize) {
        self.by_client.get(&client).map_or((0, 0), |watching| (watching.keys.len(), watching.key_bytes))
    }

    pub fn is_broken(&self, client: ClientId) -> bool {
        self.by_client.get(&client).is_some_and(|watching| watching.broken)
    }

    pub fn keys_of(&self, client: ClientId) -> &[WatchedKey] {
        self.by_client.get(&client).map_or(&[], |watching| &watching.keys)
    }

    /// The number of watching clients and of watched keys.
    pub fn counts(&self) -> (usize, usize) {
        (self.by_client.len(), self.by_key.iter().map(BTreeMap::len).sum())
    }
}

fn break_where(
    by_client: &mut BTreeMap<ClientId, Watching>,
    watchers: &Watchers,
    changed: impl Fn(bool) -> bool,
) {
    for (client, _) in watchers.iter().filter(|(_, was_absent)| changed(**was_absent)) {
        by_client.get_mut(client).expect("a watching client has an entry").broken = true;
    }
}
