//! Expiry at a site. A key is hidden when its time has come here. It is deleted when no site can have prolonged it: all
//! have its newest time, and a clock beyond it. The deletion is an effect, so no clock can make two sites differ.
//! A site that needs the name or the memory deletes it earlier. Either way the expiry is tentative until it is stable.

use std::collections::BTreeMap;

use squall_clock::UnixMs;
use squall_dataset::removal::Removal;
use squall_site::{Change, Key, Kind, Protocol, Saved};
use squall_store::{Entry, SweepProgress};

use crate::author::Author;
use crate::eviction::is_cache;
use crate::site::{SiteData, SiteRange};

const EVICTION_SWEEP_ENTRIES: usize = 64;
/// The keys to delete early are chosen among so many expired ones, or among those that so many steps of a sweep find.
const EVICTION_CANDIDATES: usize = 256;
const EVICTION_SWEEP_STEPS: usize = 32;

impl SiteData<'_> {
    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) {
        self.site.expiry_horizon_ms = horizon.0;
        if !self.data.active_expire || !self.site.ranges.iter().any(SiteRange::may_write) {
            return;
        }
        let horizon = horizon.min(self.data.now.unix_ms());
        self.send_changes();
        for db in 0..self.data.keyspace.databases() {
            let mut expired = Vec::new();
            self.data
                .keyspace
                .db_mut(db)
                .sweep_expired_step(horizon, budget, |entry| expired.push(entry.key().to_vec()));
            for name in &expired {
                let key = Key { db, name };
                if self.select_range_of(key)
                    && self.author().is_some_and(|it| !it.shared.state.versions.has(key))
                {
                    self.delete_expired(key);
                }
            }
            self.data.observer.changes.clear();
            let mut left = budget;
            while left > 0
                && let Some(name) = self.key_with_expired_fields(db, horizon)
            {
                let count = self.expire_shared_fields(Key { db, name: &name }, horizon, left);
                self.data.stats.expired_fields_active += count as u64;
                left -= count.max(1);
            }
        }
    }

    /// Deletes some keys that have expired here, although another site may have prolonged them: memory is short. Their
    /// checkpoints count for `site-log-max-size`. False if there are none.
    pub fn evict_expired(&mut self) -> bool {
        if !self.site.may_write_everywhere() {
            return false;
        }
        self.send_changes();
        for db in 0..self.data.keyspace.databases() {
            let expired = self.large_expired_keys(db);
            expired.iter().for_each(|name| self.evict_expired_key(Key { db, name }));
            if !expired.is_empty() {
                self.data.observer.changes.clear();
                return true;
            }
        }
        false
    }

    /// A checkpoint takes more than a small key, so keys that would free little stay while there are larger ones. A cache evicts for
    /// itself, and takes the first that it finds.
    fn large_expired_keys(&mut self, db: usize) -> Vec<Vec<u8>> {
        let (now, mut sizes) = (self.data.now.unix_ms(), BTreeMap::new());
        let wanted = if is_cache(self.data) { 1 } else { EVICTION_CANDIDATES };
        // A sweep that began earlier may end before it has seen any.
        let (mut ends, mut steps) = (0, 0);
        while ends < 2 && sizes.len() < wanted && steps < EVICTION_SWEEP_STEPS {
            let found = |entry: &Entry| _ = sizes.insert(entry.key().to_vec(), entry.memory_bytes());
            let progress =
                self.data.keyspace.db_mut(db).sweep_expired_step(now, EVICTION_SWEEP_ENTRIES, found);
            ends += usize::from(progress == SweepProgress::Complete);
            steps += usize::from(!sizes.is_empty());
        }
        let least =
            if is_cache(self.data) { 0 } else { sizes.values().max().map_or(0, |largest| largest / 4) };
        let large = sizes.into_iter().filter(|(_, bytes)| *bytes >= least);
        large.map(|(name, _)| name).take(EVICTION_SWEEP_ENTRIES).collect()
    }

    pub(crate) fn delete_expired(&mut self, key: Key<'_>) {
        self.select_range_of(key);
        self.author().into_iter().for_each(|mut author| author.expire(key, author.save(key)));
        self.remove_expired(key);
    }

    pub(crate) fn remove_expired(&mut self, key: Key<'_>) {
        self.data.remove(key.db, key.name, Removal::Expired);
        self.data.stats.expired_keys_active += 1;
    }
}

impl Author<'_> {
    /// Whether every site knows tentative expiries.
    pub fn expires_tentatively(&self) -> bool {
        self.shared.state.ledger.protocol >= Protocol::Fifth
    }

    /// Deletes a key that has expired with this value.
    pub fn expire(&mut self, key: Key<'_>, value: Saved) {
        if !self.expires_tentatively() {
            return self.note(key, Change::DELETE_EXPIRED);
        }
        self.open_batch();
        self.shared.state.checkpoint(key, value);
        self.note(key, Change::Expired(self.shared.state.clock.next(self.now_ms)));
    }

    /// Gives a key that existed another time.
    pub fn prolong(&mut self, key: Key<'_>, expires: Option<u64>) {
        if !self.expires_tentatively() {
            return self.note(key, Change::Expire(expires));
        }
        let (state, origins) = (&self.shared.state, &mut Vec::new());
        state.versions.origins(key, self.now_ms, &state.ledger.stable).write(origins);
        self.note(key, Change::Prolong { expires, origins });
    }

    /// A command has taken all elements of a collection, as RENAME and SPOP do. If an expired value of the key may come back,
    /// this removes them one by one, so that its elements stay. Otherwise false, and nothing is done.
    pub fn remove_taken_elements(&mut self, key: Key<'_>) -> bool {
        let versions = &self.shared.state.versions;
        if !versions.hides_a_value(key) || self.entry(key).is_some() {
            return false;
        }
        let values = versions.values(key);
        if values.iter().any(|(kind, ..)| matches!(kind, Kind::String | Kind::Whole | Kind::Stream)) {
            return false;
        }
        values.iter().for_each(|(kind, element, _)| self.note(key, Change::Remove { kind: *kind, element }));
        self.note(key, Change::DropExpiry);
        true
    }
}
