//! Which clients are blocked on which keys, in which order, and until when.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use squall_clock::{Mono, Nanos, soonest};
use squall_resp::OwnedArgs;
use squall_store::DataType;

use crate::ClientId;
use crate::table::CommandId;

/// What a blocked command waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyWait {
    /// The type of value that the command reads.
    pub kind: DataType,
    /// The client is also unblocked if the key is deleted or replaced by a value of another type
    /// (XREADGROUP).
    pub unblocks_on_key_loss: bool,
    /// `None` waits forever.
    pub deadline: Option<Mono>,
}

/// All clients that are blocked on keys.
pub struct BlockedClients {
    by_client: BTreeMap<ClientId, BlockedClient>,
    /// For each database: the keys with blocked clients, and the clients in order of arrival.
    by_key: Vec<BTreeMap<Bytes, VecDeque<ClientId>>>,
    deadlines: BTreeSet<(Mono, ClientId)>,
    /// When clients are to be served although no key has changed.
    retries: BTreeSet<(Mono, ClientId)>,
    /// Changed keys, in order and without duplicates.
    ready: VecDeque<(usize, Bytes)>,
    ready_set: BTreeSet<(usize, Bytes)>,
    /// Changed keys with a client that could not be served yet.
    deferred: BTreeSet<(usize, Bytes)>,
}

pub struct BlockedClient {
    pub db: usize,
    pub row: CommandId,
    pub request: OwnedArgs,
    pub wait: KeyWait,
    keys: BTreeSet<Bytes>,
    retry_at: Option<Mono>,
}

impl BlockedClient {
    pub fn of<'k>(
        db: usize,
        row: CommandId,
        request: OwnedArgs,
        wait: KeyWait,
        keys: impl Iterator<Item = &'k [u8]>,
    ) -> BlockedClient {
        BlockedClient {
            db,
            row,
            request,
            wait,
            keys: keys.map(Bytes::copy_from_slice).collect(),
            retry_at: None,
        }
    }
}

impl BlockedClients {
    pub fn new(databases: usize) -> BlockedClients {
        BlockedClients {
            by_client: BTreeMap::new(),
            by_key: vec![BTreeMap::new(); databases],
            deadlines: BTreeSet::new(),
            retries: BTreeSet::new(),
            ready: VecDeque::new(),
            ready_set: BTreeSet::new(),
            deferred: BTreeSet::new(),
        }
    }

    /// Whether no client is blocked.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    pub(crate) fn has_key(&self, db: usize, key: &[u8]) -> bool {
        self.by_key[db].contains_key(key)
    }

    pub fn contains(&self, client: ClientId) -> bool {
        self.by_client.contains_key(&client)
    }

    /// Records that a key has changed, if a client is blocked on it.
    pub fn mark_ready(&mut self, db: usize, key: &[u8]) {
        if let Some((key, _)) = self.by_key[db].get_key_value(key) {
            let ready_key = (db, key.clone());
            if self.ready_set.insert(ready_key.clone()) {
                self.ready.push_back(ready_key);
            }
        }
    }

    /// Records that all keys of a database may have changed.
    pub fn mark_all_ready(&mut self, db: usize) {
        for key in self.by_key[db].keys() {
            let ready_key = (db, key.clone());
            if self.ready_set.insert(ready_key.clone()) {
                self.ready.push_back(ready_key);
            }
        }
    }

    /// A client of this changed key has to wait for [`BlockedClients::mark_deferred_ready`].
    pub fn defer(&mut self, db: usize, key: Bytes) {
        self.deferred.insert((db, key));
    }

    pub fn mark_deferred_ready(&mut self) {
        for (db, key) in std::mem::take(&mut self.deferred) {
            self.mark_ready(db, &key);
        }
    }

    /// Whether a changed key has blocked clients.
    #[inline]
    pub fn has_ready_keys(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The earliest time at which a client has to be served or has waited long enough.
    #[inline]
    pub fn next_deadline(&self) -> Option<Mono> {
        if self.deadlines.is_empty() && self.retries.is_empty() {
            return None;
        }
        let first = |times: &BTreeSet<(Mono, ClientId)>| times.first().map(|(at, _)| *at);
        soonest([first(&self.deadlines), first(&self.retries)])
    }

    /// Counts time that a client has waited elsewhere against its timeout.
    pub fn shorten_timeout(&mut self, client: ClientId, waited: Nanos) {
        if let Some(deadline) = self.by_client.get_mut(&client).and_then(|it| it.wait.deadline.as_mut()) {
            self.deadlines.remove(&(*deadline, client));
            *deadline = Mono(deadline.0.saturating_sub(waited.0));
            self.deadlines.insert((*deadline, client));
        }
    }

    /// Serves a blocked client at this time, even if none of its keys changes.
    pub fn retry_at(&mut self, client: ClientId, at: Option<Mono>) {
        let Some(blocked) = self.by_client.get_mut(&client) else { return };
        if let Some(before) = std::mem::replace(&mut blocked.retry_at, at) {
            self.retries.remove(&(before, client));
        }
        self.retries.extend(at.map(|at| (at, client)));
    }

    /// Whether a client is served for the last time, because the time of [`BlockedClients::retry_at`] has come.
    pub fn is_due(&self, client: ClientId) -> bool {
        self.by_client.get(&client).is_some_and(|blocked| blocked.retry_at.is_none())
    }

    /// Records the keys of clients whose time has come as changed.
    pub fn mark_due_ready(&mut self, now: Mono) {
        while let Some(&(_, client)) = self.retries.first().filter(|(at, _)| *at <= now) {
            self.retry_at(client, None);
            let blocked = &self.by_client[&client];
            let (db, keys) = (blocked.db, blocked.keys.clone());
            keys.iter().for_each(|key| self.mark_ready(db, key));
        }
    }

    /// For INFO: the number of keys with blocked clients, of those whose deletion unblocks them, and of
    /// clients with a deadline.
    pub fn counts(&self) -> (usize, usize, usize) {
        let needed = |clients: &VecDeque<ClientId>| {
            clients.iter().any(|id| self.by_client[id].wait.unblocks_on_key_loss)
        };
        let keys = || self.by_key.iter().flat_map(BTreeMap::values);
        (keys().count(), keys().filter(|clients| needed(clients)).count(), self.deadlines.len())
    }

    /// Removes a disconnected client.
    pub fn forget(&mut self, client: ClientId) {
        self.remove(client);
    }

    pub fn insert(&mut self, client: ClientId, blocked: BlockedClient) {
        for key in &blocked.keys {
            self.by_key[blocked.db].entry(key.clone()).or_default().push_back(client);
        }
        if let Some(deadline) = blocked.wait.deadline {
            self.deadlines.insert((deadline, client));
        }
        let before = self.by_client.insert(client, blocked);
        assert!(before.is_none(), "a client is blocked by one request");
    }

    /// A key that the client is blocked on, after its database. In a cluster, all its keys have the same slot.
    pub fn first_key_of(&self, client: ClientId) -> Option<(usize, &[u8])> {
        let blocked = self.by_client.get(&client)?;
        Some((blocked.db, blocked.keys.first()?))
    }

    /// Removes a client that is no longer blocked.
    pub fn remove(&mut self, client: ClientId) -> Option<BlockedClient> {
        let blocked = self.by_client.remove(&client)?;
        for key in &blocked.keys {
            let clients =
                self.by_key[blocked.db].get_mut(key).expect("a key with blocked clients has a list");
            clients.retain(|&other| other != client);
            if clients.is_empty() {
                self.by_key[blocked.db].remove(key);
            }
        }
        if let Some(deadline) = blocked.wait.deadline {
            self.deadlines.remove(&(deadline, client));
        }
        if let Some(at) = blocked.retry_at {
            self.retries.remove(&(at, client));
        }
        Some(blocked)
    }

    pub fn get(&self, client: ClientId) -> Option<&BlockedClient> {
        self.by_client.get(&client)
    }

    pub fn get_mut(&mut self, client: ClientId) -> Option<&mut BlockedClient> {
        self.by_client.get_mut(&client)
    }

    pub fn pop_ready_key(&mut self) -> Option<(usize, Bytes)> {
        let ready_key = self.ready.pop_front()?;
        self.ready_set.remove(&ready_key);
        Some(ready_key)
    }

    /// The clients blocked on a key, in order of arrival.
    pub fn clients_blocked_on(&self, db: usize, key: &[u8]) -> Vec<(ClientId, KeyWait)> {
        let clients = self.by_key[db].get(key).into_iter().flatten();
        clients.map(|&client| (client, self.by_client[&client].wait)).collect()
    }

    pub fn next_timed_out(&self, now: Mono) -> Option<ClientId> {
        self.deadlines.first().filter(|(deadline, _)| *deadline <= now).map(|(_, client)| *client)
    }

    pub fn clients(&self) -> Vec<ClientId> {
        self.by_client.keys().copied().collect()
    }
}
