//! Expiry at a site. A key is hidden when its time has come here. It is deleted when no site can have prolonged it: all
//! have its newest time, and a clock beyond it. The deletion is an effect, so no clock can make two sites differ.
//! A site that needs the name or the memory deletes it earlier. Either way the expiry is tentative until it is stable.

use squall_clock::UnixMs;
use squall_dataset::Dataset;
use squall_dataset::removal::Removal;
use squall_site::{Change, Effect, Key, Kind, Name, Protocol, Saved};
use squall_store::{Entry, SweepProgress};

use crate::author::Author;
use crate::pacing::Amount;
use crate::site::{SiteData, SiteRange};

/// A site that is short of memory looks at so many entries at a time.
const EVICTION_SWEEP_ENTRIES: usize = 64;
/// About what the tentative expiry of a field takes.
const FIELD_HISTORY_BYTES: usize = 1_200;

/// What a slice of the deletion of expired keys has done.
#[derive(Clone, Copy, Default, Debug)]
pub struct ExpirySlice {
    /// The number of keys and fields.
    pub deleted: usize,
    /// Whether another slice could go on at once. Otherwise no expired key is left, or those deleted have to become stable.
    pub has_more: bool,
}

/// The entry of a key, also if it has expired. Definitions have none.
pub(crate) fn stored_entry<'d>(data: &'d Dataset, key: Key<'_>) -> Option<&'d Entry> {
    if key.db >= data.keyspace.databases() {
        return None;
    }
    data.keyspace.db(key.db).lookup(key.name)
}

/// Whether a key, or one of its fields, is still stored although its time has come.
pub(crate) fn has_expired(data: &Dataset, key: Key<'_>, field: Option<&[u8]>) -> bool {
    let Some(entry) = stored_entry(data, key) else { return false };
    let expires = match field {
        None => entry.expire_at(),
        Some(field) => entry.hash().and_then(|hash| hash.expiry(field)),
    };
    expires.is_some_and(|at| at <= data.now.unix_ms())
}

impl SiteData<'_> {
    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database, and as far as the
    /// [window](crate::pacing) of unstable expiries has room.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) -> ExpirySlice {
        self.site.expiry_horizon_ms = horizon.0;
        let mut slice = ExpirySlice::default();
        let may_expire = |range: &SiteRange| range.may_write() && !range.holds_writes;
        if !self.data.active_expire || !self.site.ranges.iter().any(may_expire) {
            return slice;
        }
        let horizon = horizon.min(self.data.now.unix_ms());
        self.send_changes();
        let mut room = self.room_for_expiries();
        for db in 0..self.data.keyspace.databases() {
            if room.is_empty() {
                break;
            }
            self.expire_keys(db, horizon, budget, &mut room, &mut slice);
            self.expire_fields(db, horizon, budget, &mut room, &mut slice);
        }
        slice.has_more &= !room.is_empty();
        slice
    }

    /// What is left of the window of unstable expiries.
    fn room_for_expiries(&mut self) -> Amount {
        let keyspace = &self.data.keyspace;
        let volatile_keys = (0..keyspace.databases()).map(|db| keyspace.db(db).volatile_len()).sum();
        let mut room = Amount::window(volatile_keys, self.data.config.site_log_bytes_max);
        for SiteRange { shared, unstable_expiries, .. } in &mut self.site.ranges {
            if let Some(shared) = shared {
                unstable_expiries.subtract_from(&mut room, &shared.state.ledger);
            }
        }
        room
    }

    fn expire_keys(
        &mut self,
        db: usize,
        horizon: UnixMs,
        budget: usize,
        room: &mut Amount,
        slice: &mut ExpirySlice,
    ) {
        let mut expired = Vec::new();
        let found = |entry: &Entry| expired.push(Name::from(entry.key()));
        let progress = self.data.keyspace.db_mut(db).sweep_expired_step(horizon, budget, found);
        slice.has_more |= progress == SweepProgress::Partial;
        for name in &expired {
            let key = Key { db, name };
            // A key with versions may have a longer time on its way. The next pass finds it again.
            let may_delete = !room.is_empty()
                && self.select_range_of(key)
                && self.author().is_some_and(|it| !it.shared.state.versions.has(key));
            if may_delete {
                slice.deleted += self.within_window(room, |data| {
                    data.delete_expired(key);
                    1
                });
            }
        }
        self.data.observer.changes.clear();
    }

    fn expire_fields(
        &mut self,
        db: usize,
        horizon: UnixMs,
        budget: usize,
        room: &mut Amount,
        slice: &mut ExpirySlice,
    ) {
        // A field with a number gets a whole history, which takes as long as several keys.
        let mut left = budget.div_ceil(4);
        while let Some(name) = self.key_with_expired_fields(db, horizon) {
            if left == 0 || room.is_empty() {
                slice.has_more = true;
                return;
            }
            let key = Key { db, name: &name };
            if !self.select_range_of(key) {
                return;
            }
            let count_max = left.min(room.keys).min(room.bytes.div_ceil(FIELD_HISTORY_BYTES));
            let count = self.within_window(room, |data| data.remove_expired_fields(key, horizon, count_max));
            self.data.stats.expired_fields_active += count as u64;
            slice.deleted += count;
            left -= count.max(1);
        }
    }

    /// Lets `expire` delete keys or fields of the selected range, and charges the window with them. Returns their number.
    fn within_window(&mut self, room: &mut Amount, expire: impl FnOnce(&mut Self) -> usize) -> usize {
        let selected = self.site.selected;
        let used_bytes =
            |data: &Self| data.site.ranges[selected].state().map_or(0, |it| it.versions.edit_bytes());
        let bytes_before = used_bytes(self);
        let keys = expire(self);
        let amount = Amount { keys, bytes: used_bytes(self).saturating_sub(bytes_before) };
        room.subtract(amount);
        let range = &mut self.site.ranges[selected];
        if let Some(batch) = range.state().and_then(|state| state.open_version()) {
            range.unstable_expiries.add(batch, amount);
        }
        keys
    }

    /// Deletes some keys that have expired here, although another site may have prolonged them: memory is short. Their
    /// checkpoints count for `site-log-max-size`. False if there are none.
    pub fn evict_expired(&mut self) -> bool {
        if !self.site.may_write_everywhere() {
            return false;
        }
        self.send_changes();
        for db in 0..self.data.keyspace.databases() {
            let expired = self.some_expired_keys(db);
            expired.iter().for_each(|name| self.evict_expired_key(Key { db, name }));
            if !expired.is_empty() {
                self.data.observer.changes.clear();
                return true;
            }
        }
        false
    }

    /// The next few expired keys of a database. Empty only if it has none.
    fn some_expired_keys(&mut self, db: usize) -> Vec<Name> {
        let now = self.data.now.unix_ms();
        let mut expired = Vec::new();
        // A pass that began earlier may end before it has seen any.
        let mut ended_passes = 0;
        while ended_passes < 2 && expired.is_empty() {
            let found = |entry: &Entry| expired.push(Name::from(entry.key()));
            let progress =
                self.data.keyspace.db_mut(db).sweep_expired_step(now, EVICTION_SWEEP_ENTRIES, found);
            ended_passes += usize::from(progress == SweepProgress::Complete);
        }
        expired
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

    /// Whether every site knows generations, and the other effects of the sixth protocol.
    pub fn has_generations(&self) -> bool {
        self.shared.state.ledger.protocol >= Protocol::Sixth
    }

    /// Deletes a key that has expired with this value.
    pub fn expire(&mut self, key: Key<'_>, value: Saved) {
        if !self.expires_tentatively() {
            return self.note(key, Change::DELETE_EXPIRED);
        }
        self.open_batch();
        self.shared.beside.note(&Effect { key, change: Change::DELETE_EXPIRED });
        self.shared.state.note_expiry(key, value, self.now_ms);
    }

    /// Gives a key that existed another time.
    pub fn prolong(&mut self, key: Key<'_>, expires: Option<u64>) {
        if !self.expires_tentatively() {
            return self.note(key, Change::Expire(expires));
        }
        self.confirm_cancellations(key, None);
        let state = &self.shared.state;
        let origins = state.versions.origins(key, self.now_ms, &state.ledger.stable).to_bytes();
        self.note(key, Change::Prolong { expires, origins: &origins });
    }

    /// Before a key or a field is prolonged that has come back from an expiry: no late write may undo that any more.
    pub fn confirm_cancellations(&mut self, key: Key<'_>, field: Option<&[u8]>) {
        for expiry in self.shared.state.versions.revocable_cancellations(key, field) {
            self.note(key, Change::ExpiryCancelled { field, expiry });
        }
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
