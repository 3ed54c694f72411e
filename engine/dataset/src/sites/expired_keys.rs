//! Keeps expired keys from coming back. Such a key stays until no site can have prolonged it, and would take the longer
//! time of any write that it meets meanwhile. So this site deletes it when it must not come back.

use std::collections::BTreeSet;

use squall_site::{Batch, Change, Effect, Key, SlotRange, Version};

use super::author::Author;
use super::eviction::begins_anew;
use super::site::Shared;
use crate::Dataset;

impl Author<'_> {
    /// Whether this site has written a value of the key that another site has not removed. A second delete of the others
    /// would keep a site that has prolonged the key from bringing it back.
    fn has_written_beside(&self, key: Key<'_>, is_removed: impl Fn(Version) -> bool) -> bool {
        let (state, home) = (&self.shared.state, &self.shared.home);
        let is_own = |writer| state.ledger.site_of(writer).is_none_or(|site| site == home);
        state.versions.values(key).iter().any(|(.., it)| is_own(it.version.writer) && !is_removed(it.version))
    }
}

impl Dataset {
    /// Before a batch of another site merges: deletes the expired keys whose names it uses anew. Only a site that has
    /// written such a key does so, since the clock of another one may be ahead.
    pub fn delete_expired_namesakes(&mut self, slots: SlotRange, batch: &Batch) {
        let has_volatile = (0..self.keyspace.databases()).any(|db| self.keyspace.db(db).volatile_len() > 0);
        if !has_volatile {
            return;
        }
        for Effect { key, change } in batch.effects() {
            if begins_anew(change)
                && self.is_in(slots, key)
                && self.has_expired(key)
                && self.select_range_of(key)
                && self.author().is_some_and(|it| {
                    let knew = it.shared.state.ledger.knew_at(batch);
                    it.has_written_beside(key, |by| knew.has(by))
                })
            {
                self.delete_expired_now(key);
            }
        }
    }

    /// The same before this site's writes merge into the dataset `theirs`.
    pub(super) fn delete_expired_namesakes_beside(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(Shared { state, .. }) = self.shared_of(slots) else { return };
        let is_namesake = |key: &Key<'_>| {
            theirs.state.versions.is_begun_beyond(*key, &state.ledger.seen) && self.has_expired(*key)
        };
        let mut found: Vec<_> =
            state.versions.keys().filter(is_namesake).map(|key| (key.db, key.name.to_vec())).collect();
        found.sort_unstable();
        for (db, name) in found {
            let key = Key { db, name: &name };
            let left: BTreeSet<_> =
                theirs.state.versions.values(key).iter().map(|(.., it)| it.version).collect();
            let is_removed = |by| theirs.state.ledger.seen.has(by) && !left.contains(&by);
            if self.select_range_of(key)
                && self.author().is_some_and(|it| it.has_written_beside(key, is_removed))
            {
                self.delete_expired_now(key);
            }
        }
        self.seal_batch();
    }

    /// Before DEL: the command finds no expired key, but another site may have prolonged it.
    pub(super) fn delete_expired_among<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name }) {
                self.delete_expired_now(Key { db, name });
            }
        }
    }

    pub(super) fn has_expired(&self, key: Key<'_>) -> bool {
        key.db < self.keyspace.databases()
            && self.keyspace.db(key.db).lookup(key.name).is_some_and(|it| it.is_expired(self.now.unix_ms()))
    }

    /// No concurrent expiry time undoes this delete.
    fn delete_expired_now(&mut self, key: Key<'_>) {
        self.send_changes();
        self.delete_expired(key, Change::DELETE);
        self.site_mut().changed.clear();
    }
}
