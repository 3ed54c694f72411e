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
    /// For each database: the keys with blocked clients.
    by_key: Vec<BTreeMap<Bytes, Queue>>,
    /// How many clients have blocked so far.
    arrivals: u64,
    deadlines: BTreeSet<(Mono, ClientId)>,
    /// When clients are to be served although no key has changed.
    retries: BTreeSet<(Mono, ClientId)>,
    /// Changed keys, in order and without duplicates.
    ready: VecDeque<(usize, Bytes)>,
    ready_set: BTreeSet<(usize, Bytes)>,
    /// Changed keys with a client that could not be served yet.
    deferred: BTreeSet<(usize, Bytes)>,
}

/// The clients that are blocked on one key.
#[derive(Clone, Default)]
struct Queue {
    by_arrival: BTreeMap<u64, ClientId>,
    /// How many of them the loss of the key unblocks.
    needing_key: usize,
}

pub struct BlockedClient {
    pub db: usize,
    pub row: CommandId,
    pub request: OwnedArgs,
    pub wait: KeyWait,
    keys: BTreeSet<Bytes>,
    retry_at: Option<Mono>,
    arrival: u64,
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
            arrival: 0,
        }
    }
}

impl BlockedClients {
    pub fn new(databases: usize) -> BlockedClients {
        BlockedClients {
            by_client: BTreeMap::new(),
            by_key: vec![BTreeMap::new(); databases],
            arrivals: 0,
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

    /// Whether a client is blocked on this key.
    pub fn has_key(&self, db: usize, key: &[u8]) -> bool {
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
        let keys = || self.by_key.iter().flat_map(BTreeMap::values);
        (keys().count(), keys().filter(|queue| queue.needing_key > 0).count(), self.deadlines.len())
    }

    /// Removes a disconnected client.
    pub fn forget(&mut self, client: ClientId) {
        self.remove(client);
    }

    pub fn insert(&mut self, client: ClientId, mut blocked: BlockedClient) {
        blocked.arrival = self.arrivals;
        self.arrivals += 1;
        for key in &blocked.keys {
            let queue = self.by_key[blocked.db].entry(key.clone()).or_default();
            queue.by_arrival.insert(blocked.arrival, client);
            queue.needing_key += usize::from(blocked.wait.unblocks_on_key_loss);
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
            let queue = self.by_key[blocked.db].get_mut(key).expect("a key with blocked clients has a queue");
            queue.by_arrival.remove(&blocked.arrival);
            queue.needing_key -= usize::from(blocked.wait.unblocks_on_key_loss);
            if queue.by_arrival.is_empty() {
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

    /// The next client that a key with this type of value may serve, among those that have arrived `from` on. Moves
    /// `from` past it.
    pub fn next_to_serve(
        &self,
        db: usize,
        key: &[u8],
        kind: Option<DataType>,
        from: &mut u64,
    ) -> Option<ClientId> {
        // Usually the first client takes the only element, and the others need not be looked at.
        let queue = self.by_key[db].get(key).filter(|queue| kind.is_some() || queue.needing_key > 0)?;
        let (arrival, client) = queue.by_arrival.range(*from..).find(|(_, client)| {
            let wait = self.by_client[client].wait;
            kind == Some(wait.kind) || wait.unblocks_on_key_loss
        })?;
        *from = arrival + 1;
        Some(*client)
    }

    pub fn next_timed_out(&self, now: Mono) -> Option<ClientId> {
        self.deadlines.first().filter(|(deadline, _)| *deadline <= now).map(|(_, client)| *client)
    }

    pub fn clients(&self) -> Vec<ClientId> {
        self.by_client.keys().copied().collect()
    }
}
