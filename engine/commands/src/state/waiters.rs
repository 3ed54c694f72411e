//! Requests that wait before they run. Each waits for one [`Hold`], and is dispatched again when that is over.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ClientId, Hold};

/// The clients whose next request is postponed, by the reason.
#[derive(Default)]
pub struct Waiters(BTreeMap<Hold, BTreeSet<ClientId>>);

impl Waiters {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn contains(&self, client: ClientId) -> bool {
        !self.is_empty() && self.0.values().any(|clients| clients.contains(&client))
    }

    /// Whether any client waits for this reason.
    pub fn has_any_for(&self, hold: Hold) -> bool {
        self.0.contains_key(&hold)
    }

    /// The reason for which the client waits, if it does.
    pub fn hold_of(&self, client: ClientId) -> Option<Hold> {
        self.0.iter().find(|(_, clients)| clients.contains(&client)).map(|(hold, _)| *hold)
    }

    pub fn park(&mut self, client: ClientId, hold: Hold) {
        self.0.entry(hold).or_default().insert(client);
    }

    pub fn forget(&mut self, client: ClientId) {
        self.0.retain(|_, clients| {
            clients.remove(&client);
            !clients.is_empty()
        });
    }

    /// Removes the clients whose hold is over.
    pub fn wake(&mut self, is_over: impl Fn(Hold) -> bool) -> BTreeSet<ClientId> {
        self.0.extract_if(.., |hold, _| is_over(*hold)).flat_map(|(_, clients)| clients).collect()
    }
}
