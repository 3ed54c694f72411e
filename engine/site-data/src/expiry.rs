//! The expiry of keys at a site.
//!
//! A key is hidden as soon as its time has come by the local clock. Deleting it at that moment would be
//! premature:
//!
//! 1. A session is about to expire, and fra prolongs it.
//! 2. The old time passes at nyc before fra's batch arrives.
//!
//! So a key is deleted only when all sites have its newest time, and their clocks have passed it. The
//! deletion is an effect like any other, so no clock can make two sites differ. A site that needs the name or
//! the memory deletes the key earlier. Either way the expiry is tentative until it is stable, and a
//! concurrent longer time cancels it.

use squall_clock::UnixMs;
use squall_dataset::Dataset;
use squall_dataset::removal::Removal;
use squall_site::{Change, Effect, Key, Kind, Name, Protocol, Saved};
use squall_store::{Entry, SweepProgress};

use crate::author::Author;
use crate::pacing::Amount;
use crate::site::{SiteData, SiteRange};

/// The number of entries that a site which is short of memory examines at a time.
const EVICTION_SWEEP_ENTRIES: usize = 64;
/// The number of expired fields that such a site removes at a time.
const EVICTED_FIELDS_MAX: usize = 16;

/// What a slice of the deletion of expired keys has done.
#[derive(Clone, Copy, Default, Debug)]
pub struct ExpirySlice {
    /// The number of keys and fields that the slice has deleted.
    pub deleted: usize,
    /// Whether another slice could go on at once. Otherwise no expired key is left, or those deleted have to
    /// become stable.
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
    /// Deletes a slice of the keys and fields that had expired at `horizon`, which is a time that the clocks
    /// of all other sites had reached when they sent what is here.
    ///
    /// The slice examines about `budget` entries in each database. It ends early when the window of unstable
    /// expiries is full, which the module `pacing` explains.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) -> ExpirySlice {
        self.site.expiry_horizon_ms = horizon.0;
        let mut slice = ExpirySlice::default();
        // Expiries fill the log as other writes do, so they wait under backpressure too.
        let may_expire = |range: &SiteRange| range.may_write() && !range.holds_writes;
        if !self.data.active_expire || !self.site.ranges.iter().any(may_expire) {
            return slice;
        }
        // The other clocks may be ahead, and a key that clients can still read here must not be deleted.
        let horizon = horizon.min(self.data.now.unix_ms());
        // The observer's changes are cleared after each deletion, so earlier ones have to be sent first.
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

    /// The room that is left in the window of unstable expiries.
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

    /// Deletes the keys that one step of a database's sweep finds expired at `horizon`.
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
            // A key with versions is not stable. Another site may still hold a different time for it, or have
            // a longer one on its way. The next pass finds the key again.
            let may_delete = !room.is_empty()
                && self.select_range_to_expire(key)
                && self.author().is_some_and(|it| !it.shared.state.versions.has(key));
            if may_delete {
                slice.deleted += self.within_window(room, |data| {
                    data.delete_expired(key);
                    1
                });
            }
        }
        // The expiries are written. Sent as changes too, they would become deletes that nothing can cancel.
        self.data.observer.changes.clear();
    }

    /// Deletes fields of one database that had expired at `horizon`, as far as the budget and the window
    /// allow.
    fn expire_fields(
        &mut self,
        db: usize,
        horizon: UnixMs,
        budget: usize,
        room: &mut Amount,
        slice: &mut ExpirySlice,
    ) {
        // A field gets a whole history, which takes as long as several keys.
        let mut left = budget.div_ceil(4);
        while let Some(name) = self.key_with_expired_fields(db, horizon) {
            if left == 0 || room.is_empty() {
                slice.has_more = true;
                return;
            }
            let key = Key { db, name: &name };
            if !self.select_range_to_expire(key) {
                return;
            }
            let count_max = self.fields_that_fit(key, horizon, left.min(room.keys), room.bytes);
            let count = self.within_window(room, |data| data.remove_expired_fields(key, horizon, count_max));
            self.data.stats.expired_fields_active += count as u64;
            slice.deleted += count;
            left -= count.max(1);
        }
    }

    /// Selects the range of a key. Returns false if that range takes no writes, or is under backpressure.
    fn select_range_to_expire(&mut self, key: Key<'_>) -> bool {
        self.select_range_of(key) && !self.site.ranges[self.site.selected].holds_writes
    }

    /// Lets `expire` delete keys or fields of the selected range, and charges the window with them. Returns
    /// their number.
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

    /// Frees memory by dropping some keys or fields that have expired here, although another site may have
    /// prolonged them. Their checkpoints count for `site-log-max-size`, and not for `maxmemory`. Returns false
    /// if there are none, or if a range takes no writes.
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
            let now = self.data.now.unix_ms();
            if let Some(name) = self.key_with_expired_fields(db, now)
                && self.select_range_of(Key { db, name: &name })
                && self.remove_expired_fields(Key { db, name: &name }, now, EVICTED_FIELDS_MAX) > 0
            {
                return true;
            }
        }
        false
    }

    /// The next few expired keys of a database. The result is empty only if the database has none.
    fn some_expired_keys(&mut self, db: usize) -> Vec<Name> {
        let now = self.data.now.unix_ms();
        let mut expired = Vec::new();
        // The first pass may have begun earlier, and be past the expired keys. Only a second one has seen all
        // keys.
        let mut ended_passes = 0;
        while ended_passes < 2 && expired.is_empty() {
            let found = |entry: &Entry| expired.push(Name::from(entry.key()));
            let progress =
                self.data.keyspace.db_mut(db).sweep_expired_step(now, EVICTION_SWEEP_ENTRIES, found);
            ended_passes += usize::from(progress == SweepProgress::Complete);
        }
        expired
    }

    /// Writes the expiry of a key, and removes the key.
    pub(crate) fn delete_expired(&mut self, key: Key<'_>) {
        self.select_range_of(key);
        if let Some(mut author) = self.author() {
            let checkpoint = author.save(key);
            author.expire(key, checkpoint);
        }
        self.remove_expired(key);
    }

    /// Removes an expired key from the keyspace. The caller writes the effect.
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

    /// Whether every site knows births, and the prolongations that are bound to them.
    pub fn binds_times(&self) -> bool {
        self.shared.state.ledger.protocol >= Protocol::Seventh
    }

    /// Writes the expiry of a key, with `value` as the checkpoint that a cancellation restores. Before the
    /// fifth protocol the expiry is a final delete.
    pub fn expire(&mut self, key: Key<'_>, value: Saved) {
        if !self.expires_tentatively() {
            return self.note(key, Change::DELETE_EXPIRED);
        }
        self.open_batch();
        self.shared.beside.note(&Effect { key, change: Change::DELETE_EXPIRED });
        self.shared.state.note_expiry(key, value, self.now_ms);
    }

    /// Writes a new expiry time for a key that existed, which may also be shorter or none.
    ///
    /// The effect names the batches that have created the key, and cancels only an expiry whose author had
    /// seen one of them. So if fra and nyc each create `rate:7`, nyc's time cannot revive fra's expired
    /// counter.
    pub fn prolong(&mut self, key: Key<'_>, expires: Option<u64>) {
        if !self.expires_tentatively() {
            return self.note(key, Change::Expire(expires));
        }
        self.confirm_cancellations(key, None);
        let state = &self.shared.state;
        let origins = state.versions.origins(key, self.now_ms, &state.ledger.stable).to_bytes();
        self.note(key, Change::Prolong { expires, origins: &origins, is_bound: self.binds_times() });
    }

    /// Makes the cancelled expiries of a key or a field permanent, before this site prolongs it:
    ///
    /// 1. A key expires at nyc, but fra has prolonged it, so it comes back.
    /// 2. A client sees the key again, and prolongs it further.
    /// 3. sgp has seen fra's time but no expiry, and has replaced that time by a shorter one.
    /// 4. Without the confirmation, sgp's late write would put the expiry back in force, and take the key
    ///    from that client.
    pub fn confirm_cancellations(&mut self, key: Key<'_>, field: Option<&[u8]>) {
        for expiry in self.shared.state.versions.revocable_cancellations(key, field) {
            self.note(key, Change::ExpiryCancelled { field, expiry });
        }
    }

    /// Writes the removal of each element of a collection that a command such as RENAME or SPOP has taken
    /// whole, if an expired value of the key may come back. Otherwise this writes nothing, and returns false.
    ///
    /// 1. A set with the member `a` expires at nyc, while fra prolongs it.
    /// 2. nyc creates the set again with `b`, and renames it.
    /// 3. In the replay, a delete of the key would also take `a`, which the renamed set does not have.
    ///    Removing only `b` leaves `a` under the old name.
    pub fn remove_taken_elements(&mut self, key: Key<'_>) -> bool {
        let versions = &self.shared.state.versions;
        if !versions.hides_a_value(key) || self.entry(key).is_some() {
            return false;
        }
        let values = versions.values(key);
        // A value of these kinds is not taken apart, so it gets a plain delete.
        if values.iter().any(|(kind, ..)| matches!(kind, Kind::String | Kind::Whole | Kind::Stream)) {
            return false;
        }
        values.iter().for_each(|(kind, element, _)| self.note(key, Change::Remove { kind: *kind, element }));
        self.note(key, Change::DropExpiry);
        true
    }
}
