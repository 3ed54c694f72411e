//! Watched keys, and the clients whose transaction fails because one has changed.

use std::collections::BTreeMap;

use squall_store::allocation::{Buffer, allocation_bytes, btree_bytes};

use crate::ClientId;

/// All watched keys, by database.
pub struct Watches {
    by_key: Vec<BTreeMap<Vec<u8>, Watchers>>,
    by_client: BTreeMap<ClientId, Watching>,
    heap_bytes: usize,
}

/// The clients that watch a key.
#[derive(Clone, Default)]
struct Watchers {
    /// Whether the key was absent when each called WATCH.
    clients: BTreeMap<ClientId, bool>,
    /// The transactions of all of them fail already, so further changes need not visit them.
    are_broken: bool,
}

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
        Watches { by_key: vec![BTreeMap::new(); databases], by_client: BTreeMap::new(), heap_bytes: 0 }
    }

    /// Whether no client watches any key.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    pub(crate) fn has_key(&self, db: usize, key: &[u8]) -> bool {
        self.by_key[db].contains_key(key)
    }

    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes
    }

    pub fn add(&mut self, client: ClientId, watched: WatchedKey) {
        let watching = self.by_client.entry(client).or_default();
        let keys = &mut self.by_key[watched.db];
        let watchers = keys.get(&watched.key);
        if watchers.is_some_and(|watchers| watchers.clients.contains_key(&client)) {
            return;
        }
        self.heap_bytes -= share_of(keys, &watched.key) + watching.keys.buffer_bytes();
        let watchers = keys.entry(watched.key.clone()).or_default();
        watchers.clients.insert(client, watched.was_absent);
        watchers.are_broken = false;
        self.heap_bytes += share_of(keys, &watched.key) + watched.key.buffer_bytes();
        watching.key_bytes += watched.key.len();
        watching.keys.push(watched);
        self.heap_bytes += watching.keys.buffer_bytes();
    }

    /// Removes all watches of a client, after UNWATCH, EXEC, DISCARD or its disconnection.
    pub fn forget(&mut self, client: ClientId) {
        let Some(watching) = self.by_client.remove(&client) else { return };
        self.heap_bytes -= watching.keys.buffer_bytes();
        for watched in watching.keys {
            let keys = &mut self.by_key[watched.db];
            self.heap_bytes -= share_of(keys, &watched.key) + watched.key.buffer_bytes();
            let watchers = keys.get_mut(&watched.key).expect("a watched key has watchers");
            watchers.clients.remove(&client);
            if watchers.clients.is_empty() {
                keys.remove(&watched.key);
            }
            self.heap_bytes += share_of(keys, &watched.key);
        }
    }

    /// Marks the watches of a key as failed. `exists` returns whether the key exists after the change.
    pub(crate) fn mark_changed(&mut self, db: usize, key: &[u8], exists: impl FnOnce() -> bool) {
        let Some(watchers) = self.by_key[db].get_mut(key).filter(|watchers| !watchers.are_broken) else {
            return;
        };
        let exists = exists();
        watchers.are_broken = exists;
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

/// Memory of the map itself and of one key's entry in it.
fn share_of(keys: &BTreeMap<Vec<u8>, Watchers>, key: &[u8]) -> usize {
    let own = |watchers: &Watchers| {
        allocation_bytes(key.len()) + btree_bytes::<ClientId, bool>(watchers.clients.len())
    };
    btree_bytes::<Vec<u8>, Watchers>(keys.len()) + keys.get(key).map_or(0, own)
}

fn break_where(
    by_client: &mut BTreeMap<ClientId, Watching>,
    watchers: &Watchers,
    changed: impl Fn(bool) -> bool,
) {
    for (client, _) in watchers.clients.iter().filter(|(_, was_absent)| changed(**was_absent)) {
        by_client.get_mut(client).expect("a watching client has an entry").broken = true;
    }
}
