//! Expiry at a site. A key is hidden when its time has come here. It is deleted when no site can have prolonged it: all
//! have its newest time, and a clock beyond it. The deletion is an effect, so no clock can make two sites differ.

use squall_clock::UnixMs;
use squall_site::{Change, Key};
use squall_store::{Entry, SweepProgress};

use super::elements::kind_of;
use super::site::SiteRange;
use crate::Dataset;
use crate::removal::Removal;

const EVICTION_SWEEP_ENTRIES: usize = 64;
pub const EXPIRY_AT_RISK: &str = "MASTERDOWN This key has expired here, but another site may have prolonged it, and this site has site-refuse-writes-at-risk.";

impl Dataset {
    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) {
        self.site_mut().expiry_horizon_ms = horizon.0;
        if !self.active_expire || !self.site_mut().ranges.iter().any(SiteRange::may_write) {
            return;
        }
        let horizon = horizon.min(self.now.unix_ms());
        self.send_changes();
        for db in 0..self.keyspace.databases() {
            let mut expired = Vec::new();
            self.keyspace
                .db_mut(db)
                .sweep_expired_step(horizon, budget, |entry| expired.push(entry.key().to_vec()));
            for name in &expired {
                let key = Key { db, name };
                if self.select_range_of(key)
                    && self.author().is_some_and(|it| !it.shared.state.versions.has(key))
                {
                    self.delete_expired(key, Change::DELETE_EXPIRED);
                }
            }
            self.site_mut().changed.clear();
            let mut left = budget;
            while left > 0
                && let Some(name) = self.key_with_expired_fields(db, horizon)
            {
                let count = self.expire_shared_fields(Key { db, name: &name }, horizon, left);
                self.stats.expired_fields_active += count as u64;
                left -= count.max(1);
            }
        }
    }

    /// A cache may lose any key.
    #[inline]
    pub fn guards_expired_keys(&self) -> bool {
        self.config.site_refuse_writes && !self.is_cache()
    }

    /// When the key has expired, if another site may have prolonged it. Beginning it anew would drop the value that the
    /// writes of that site need.
    pub fn unconfirmed_expiry(&self, db: usize, name: &[u8]) -> Option<UnixMs> {
        let site = self.site.as_deref()?;
        let entry = self.keyspace.db(db).lookup(name).filter(|it| it.is_expired(self.now.unix_ms()))?;
        let range = self.site_slot(db, name).map_or(site.ranges.first(), |slot| site.range_with(slot));
        let is_stable = !range.filter(|it| it.may_write())?.state()?.versions.has(Key { db, name });
        entry.expire_at().filter(|at| !is_stable || at.0 >= site.expiry_horizon_ms)
    }

    /// Deletes some keys that have expired here, although another site may have prolonged them: memory is short. False if
    /// there are none, or if the site refuses writes in place of losing them.
    pub fn evict_expired(&mut self) -> bool {
        if self.guards_expired_keys() || !self.site.as_ref().is_some_and(|site| site.may_write_everywhere()) {
            return false;
        }
        self.send_changes();
        let (now, mut expired) = (self.now.unix_ms(), Vec::new());
        for db in 0..self.keyspace.databases() {
            // A sweep that began earlier may end before it has seen any.
            let mut ends = 0;
            while expired.is_empty() && ends < 2 {
                let found = |entry: &Entry| expired.push(entry.key().to_vec());
                let progress =
                    self.keyspace.db_mut(db).sweep_expired_step(now, EVICTION_SWEEP_ENTRIES, found);
                ends += usize::from(progress == SweepProgress::Complete);
            }
            expired.iter().for_each(|name| self.evict_expired_key(Key { db, name }));
            if !expired.is_empty() {
                self.site_mut().changed.clear();
                return true;
            }
        }
        false
    }

    pub(super) fn delete_expired(&mut self, key: Key<'_>, delete: Change<'_>) {
        self.select_range_of(key);
        self.author().into_iter().for_each(|mut author| author.note(key, delete));
        self.remove(key.db, key.name, Removal::Expired);
        self.stats.expired_keys_active += 1;
    }

    fn key_with_expired_fields(&self, db: usize, time: UnixMs) -> Option<Vec<u8>> {
        self.keyspace.db(db).keys_with_expired_fields(time).next().map(<[u8]>::to_vec)
    }

    /// Removes up to `count` fields that had expired at `time`, and returns how many. A field that another site has
    /// prolonged meanwhile comes back, since that put its value anew.
    pub(super) fn expire_shared_fields(&mut self, key: Key<'_>, time: UnixMs, count: usize) -> usize {
        if self.key_with_expired_fields(key.db, time).is_none() || !self.select_range_of(key) {
            return 0;
        }
        let Some(kind) = self.keyspace.db(key.db).lookup(key.name).map(kind_of) else { return 0 };
        let muted = self.propagation.pause_recording(true);
        let fields = self.remove_expired_elements(key.db, key.name, time, count);
        self.propagation.resume_recording(muted);
        self.site_mut().changed.clear();
        if let Some(mut author) = self.author().filter(|_| !fields.is_empty()) {
            fields.iter().for_each(|element| author.note(key, Change::Remove { kind, element }));
            if author.entry(key).is_none() {
                author.note(key, Change::DropExpiry);
            }
        }
        fields.len()
    }
}
