//! Expiry at a site. A key is hidden when its time has come here. It is deleted when no site can have prolonged it: all
//! have its newest time, and a clock beyond it. The deletion is an effect, so no clock can make two sites differ.

use squall_clock::UnixMs;
use squall_site::{Change, Key};

use super::elements::kind_of;
use crate::Dataset;
use crate::removal::Removal;

impl Dataset {
    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) {
        if !self.active_expire || !self.site_mut().may_write() {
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
                if let Some(mut author) =
                    self.author().filter(|author| !author.shared.state.versions.has(key))
                {
                    author.note(key, Change::Delete { has_expired: true });
                    self.remove(db, name, Removal::Expired);
                    self.stats.expired_keys_active += 1;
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

    fn key_with_expired_fields(&self, db: usize, time: UnixMs) -> Option<Vec<u8>> {
        self.keyspace.db(db).keys_with_expired_fields(time).next().map(<[u8]>::to_vec)
    }

    /// Removes up to `count` fields that had expired at `time`, and returns how many. A field that another site has
    /// prolonged meanwhile comes back, since that put its value anew.
    pub(super) fn expire_shared_fields(&mut self, key: Key<'_>, time: UnixMs, count: usize) -> usize {
        if self.key_with_expired_fields(key.db, time).is_none() {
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
