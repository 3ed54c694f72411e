//! Which clients have to be notified of changes to which keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_store::allocation::{allocation_bytes, btree_bytes};

use crate::ClientId;
use crate::prefixes::Prefixes;

/// Which reads are tracked, unless the client uses broadcasting.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum TrackingMode {
    #[default]
    All,
    /// Only the request after `CLIENT CACHING yes`.
    OptIn,
    /// All requests except the one after `CLIENT CACHING no`.
    OptOut,
}

/// The tracking options of a client.
#[derive(Clone, Default, Debug)]
pub struct TrackingOptions {
    pub redirect: Option<ClientId>,
    pub redirect_is_broken: bool,
    /// Broadcasting: notify of all keys with these prefixes.
    pub prefixes: Option<Prefixes>,
    pub mode: TrackingMode,
    /// The last `CLIENT CACHING`, for the next request.
    pub caching: Option<bool>,
    /// NOLOOP: do not notify of the client's own changes.
    pub no_loop: bool,
    /// The client's user, whose rights decide which keys a broadcast names.
    pub user: Vec<u8>,
}

/// Clients with tracking, and the keys that they have read.
#[derive(Default)]
pub struct Tracking {
    by_client: BTreeMap<ClientId, TrackingOptions>,
    readers: BTreeMap<Bytes, BTreeSet<ClientId>>,
    items: usize,
    /// Memory of the keys in `readers`, and of their sets of clients.
    reader_bytes: usize,
    /// Changed keys for broadcasting clients, and the client that changed each.
    changed: BTreeMap<Bytes, Option<ClientId>>,
    broadcasting: usize,
}

impl TrackingOptions {
    pub fn tracks_next_request(&self) -> bool {
        self.prefixes.is_none()
            && match self.mode {
                TrackingMode::All => true,
                TrackingMode::OptIn => self.caching == Some(true),
                TrackingMode::OptOut => self.caching != Some(false),
            }
    }
}

fn entry_bytes(key: &[u8], readers: usize) -> usize {
    allocation_bytes(key.len()) + btree_bytes::<ClientId, ()>(readers)
}

impl Tracking {
    /// Whether no client uses tracking.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    pub fn clients(&self) -> usize {
        self.by_client.len()
    }

    /// The client that gets the messages of `client`, if it is redirected, and whether the target has
    /// disconnected. `None` without tracking.
    pub fn redirection(&self, client: ClientId) -> Option<(Option<ClientId>, bool)> {
        self.by_client.get(&client).map(|options| (options.redirect, options.redirect_is_broken))
    }

    pub fn is_broadcasting(&self, client: ClientId) -> bool {
        self.by_client.get(&client).is_some_and(|options| options.prefixes.is_some())
    }

    /// How many prefixes a client has, and their bytes.
    pub fn size_of(&self, client: ClientId) -> (usize, usize) {
        let prefixes = self.by_client.get(&client).and_then(|options| options.prefixes.as_ref());
        prefixes.map_or((0, 0), |prefixes| (prefixes.len(), prefixes.bytes()))
    }

    /// For INFO: the number of tracked keys, of pairs of key and client, and of broadcast prefixes.
    pub fn counts(&self) -> (usize, usize, usize) {
        let prefixes: BTreeSet<&Bytes> = self
            .by_client
            .values()
            .filter_map(|options| options.prefixes.as_ref())
            .flat_map(Prefixes::iter)
            .collect();
        (self.readers.len(), self.items, prefixes.len())
    }

    /// Removes a client that disconnected or switched tracking off.
    pub fn forget(&mut self, client: ClientId) {
        let Some(options) = self.by_client.remove(&client) else { return };
        self.broadcasting -= usize::from(options.prefixes.is_some());
        if self.by_client.is_empty() {
            self.readers.clear();
            self.changed.clear();
            (self.items, self.reader_bytes) = (0, 0);
        }
    }

    /// Whether there are changes to broadcast.
    #[inline]
    pub fn has_broadcasts(&self) -> bool {
        !self.changed.is_empty()
    }

    pub fn options(&self, client: ClientId) -> Option<&TrackingOptions> {
        self.by_client.get(&client)
    }

    pub fn options_mut(&mut self, client: ClientId) -> Option<&mut TrackingOptions> {
        self.by_client.get_mut(&client)
    }

    pub fn set(&mut self, client: ClientId, options: TrackingOptions) {
        self.broadcasting += usize::from(options.prefixes.is_some());
        if let Some(before) = self.by_client.insert(client, options) {
            self.broadcasting -= usize::from(before.prefixes.is_some());
        }
    }

    pub fn break_redirection(&mut self, client: ClientId) {
        if let Some(options) = self.by_client.get_mut(&client) {
            options.redirect_is_broken = true;
        }
    }

    /// Memory of the table of keys.
    pub fn heap_bytes(&self) -> usize {
        btree_bytes::<Bytes, BTreeSet<ClientId>>(self.readers.len()) + self.reader_bytes
    }

    pub fn keys_len(&self) -> usize {
        self.readers.len()
    }

    pub fn remember(&mut self, client: ClientId, key: &[u8]) {
        match self.readers.get_mut(key) {
            Some(readers) => {
                self.reader_bytes -= entry_bytes(key, readers.len());
                self.items += usize::from(readers.insert(client));
                self.reader_bytes += entry_bytes(key, readers.len());
            }
            None => {
                self.readers.insert(Bytes::copy_from_slice(key), BTreeSet::from([client]));
                self.items += 1;
                self.reader_bytes += entry_bytes(key, 1);
            }
        }
    }

    /// Removes a key because the table is full. Returns it with its clients.
    pub fn pop_key(&mut self) -> Option<(Bytes, Vec<ClientId>)> {
        let (key, readers) = self.readers.pop_first()?;
        self.items -= readers.len();
        self.reader_bytes -= entry_bytes(&key, readers.len());
        Some((key, readers.into_iter().collect()))
    }

    /// Removes the clients that have read a key and returns those to notify. They are tracked again after
    /// their next read.
    pub(crate) fn take_readers(&mut self, key: &[u8], by: Option<ClientId>) -> Vec<ClientId> {
        let Some(readers) = self.readers.remove(key) else { return Vec::new() };
        self.items -= readers.len();
        self.reader_bytes -= entry_bytes(key, readers.len());
        let is_notified = |client: &ClientId| {
            self.by_client.get(client).is_some_and(|options| {
                options.prefixes.is_none() && !(options.no_loop && by == Some(*client))
            })
        };
        readers.into_iter().filter(is_notified).collect()
    }

    /// If several clients changed a key, all broadcasting clients are notified.
    pub(crate) fn add_broadcast(&mut self, key: &[u8], by: Option<ClientId>) {
        if self.broadcasting == 0 {
            return;
        }
        match self.changed.get_mut(key) {
            Some(before) if *before != by => *before = None,
            Some(_) => {}
            None => drop(self.changed.insert(Bytes::copy_from_slice(key), by)),
        }
    }

    /// The changed keys with each prefix, and the broadcasting clients that have to be told of them.
    pub fn take_broadcasts(&mut self) -> Vec<(Vec<ClientId>, Vec<Bytes>)> {
        let changed = std::mem::take(&mut self.changed);
        let writers: BTreeSet<ClientId> = changed.values().flatten().copied().collect();
        // Clients with the same prefixes share their messages, unless one is not to be told of its own changes.
        let mut audiences: BTreeMap<(&Prefixes, Option<ClientId>), Vec<ClientId>> = BTreeMap::new();
        for (client, options) in &self.by_client {
            let Some(prefixes) = &options.prefixes else { continue };
            let ignored = Some(*client).filter(|client| options.no_loop && writers.contains(client));
            audiences.entry((prefixes, ignored)).or_default().push(*client);
        }
        let mut messages = Vec::new();
        for ((prefixes, ignored), clients) in audiences {
            let mut by_prefix: BTreeMap<&Bytes, Vec<Bytes>> = BTreeMap::new();
            for (key, _) in changed.iter().filter(|(_, by)| ignored.is_none() || **by != ignored) {
                if let Some(prefix) = prefixes.of_key(key) {
                    by_prefix.entry(prefix).or_default().push(key.clone());
                }
            }
            messages.extend(by_prefix.into_values().map(|keys| (clients.clone(), keys)));
        }
        messages
    }

    /// Removes all tracked keys. Returns the clients to notify.
    pub(crate) fn forget_all_keys(&mut self) -> Vec<ClientId> {
        self.readers.clear();
        self.changed.clear();
        (self.items, self.reader_bytes) = (0, 0);
        self.by_client.keys().copied().collect()
    }
}
