//! Deletes expired keys that are in the way of a write.
//!
//! An expired key stays stored until no site can have prolonged it. A command finds it missing, but other
//! sites may still show it, so the command's effects have to say what becomes of it.
//!
//! Before the sixth protocol, an expired key is also in the way of a merge:
//!
//! 1. fra creates a key, which expires there but stays stored.
//! 2. nyc concurrently creates a key of that name, with a longer time.
//! 3. The merge would give fra's expired elements that longer time. So fra deletes its key just before.
//!
//! That works only at the site that has written the key, and only while it takes writes.
//! [Contests](crate::contests) take its place once all sites have the sixth protocol.

use std::collections::BTreeSet;

use squall_site::{Batch, Change, Effect, Key, Kind, Protocol, SlotRange, Version};

use crate::eviction::begins_anew;
use crate::expiry::has_expired;
use crate::site::{Shared, SiteData, SiteRange, is_in};

impl SiteRange {
    /// Whether this server is the one to delete an expired value with this version.
    ///
    /// A writer always answers for its own values. It answers for those of its site's earlier writers only
    /// while it takes writes: an outdated site may get such values back, and learn only later what became of
    /// them.
    fn answers_for(&self, value: Version) -> bool {
        self.writer == Some(value.writer)
            || self.may_write() && self.shared.as_ref().is_some_and(|it| it.is_home_of(value))
    }

    /// Whether the key has a value that this server answers for, and that another site has not removed.
    fn has_written_beside(&self, key: Key<'_>, is_removed: impl Fn(Version) -> bool) -> bool {
        let values = self.state().map(|state| state.versions.values(key)).unwrap_or_default();
        values.iter().any(|(.., it)| self.answers_for(it.version) && !is_removed(it.version))
    }
}

impl SiteData<'_> {
    /// Deletes the expired keys and fields whose names a batch of another site uses anew, before that batch
    /// merges. Only the site that has written such a key does so, since the clock of another one may be
    /// ahead.
    pub fn delete_expired_namesakes(&mut self, slots: SlotRange, batch: &Batch) {
        if self.site.shared_of(slots).is_none_or(|own| own.state.ledger.protocol >= Protocol::Sixth) {
            return;
        }
        // A dataset without expiry times is spared a second pass over the effects of each batch.
        let has_volatile = (0..self.data.keyspace.databases())
            .map(|db| self.data.keyspace.db(db))
            .any(|db| db.volatile_len() + db.expiring_collections_len() > 0);
        if !has_volatile {
            return;
        }
        for Effect { key, change } in batch.effects() {
            if let Change::Put { kind: Kind::Hash, element, .. } = change
                && is_in(self.data, slots, key)
                && self.has_own_expired_field(slots, key, element, batch) == Some(true)
            {
                self.expire_fields_now(key);
            } else if begins_anew(change)
                && is_in(self.data, slots, key)
                && self.has_expired(key)
                && let Some(range) = self.site.range(slots)
                && let Some(causal_context) = range.ledger().map(|ledger| ledger.knew_at(batch))
                && range.has_written_beside(key, |by| causal_context.has(by))
            {
                self.delete_expired_now(key, false);
            }
        }
    }

    /// Deletes the expired keys and fields that have namesakes in `theirs`, a received dataset, before this
    /// site's writes merge into it. A full sync brings no batches to look at, so the versions of both
    /// datasets are compared.
    pub(crate) fn delete_expired_namesakes_beside(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(Shared { state, .. }) = self.site.shared_of(slots) else { return };
        if theirs.state.ledger.protocol >= Protocol::Sixth {
            return;
        }
        let is_namesake = |key: &Key<'_>| {
            theirs.state.versions.is_begun_beyond(*key, &state.ledger.seen) && self.has_expired(*key)
        };
        let mut found: Vec<_> =
            state.versions.keys().filter(is_namesake).map(|key| (key.db, key.name.to_vec())).collect();
        // The order of the effects must not depend on the seed of a hash table.
        found.sort_unstable();
        for (db, name) in found {
            let key = Key { db, name: &name };
            let values = theirs.state.versions.values(key);
            let left: BTreeSet<_> = values.iter().map(|(.., it)| it.version).collect();
            // A value that the other dataset has seen and no longer has was removed there.
            let is_removed = |by| theirs.state.ledger.seen.has(by) && !left.contains(&by);
            if self.site.range(slots).is_some_and(|it| it.has_written_beside(key, is_removed)) {
                self.delete_expired_now(key, false);
            }
        }
        for db in 0..self.data.keyspace.databases() {
            let is_written_at_both = |name: &&[u8]| {
                let key = Key { db, name };
                theirs.state.versions.has(key)
                    && self.site.shared_of(slots).is_some_and(|it| it.state.versions.has(key))
            };
            let expired = self.data.keyspace.db(db).keys_with_expired_fields(self.data.now.unix_ms());
            let names = Vec::from_iter(expired.filter(is_written_at_both).map(<[u8]>::to_vec));
            names.iter().for_each(|name| self.expire_fields_now(Key { db, name }));
        }
        self.seal_batch();
    }

    /// Returns `Some(true)` if the field has expired with a value of this site that the author of the batch
    /// had not seen.
    fn has_own_expired_field(
        &self,
        slots: SlotRange,
        key: Key<'_>,
        field: &[u8],
        batch: &Batch,
    ) -> Option<bool> {
        let keyspace = &self.data.keyspace;
        if key.db >= keyspace.databases() {
            return None;
        }
        let db = keyspace.db(key.db);
        if db.expiring_collections_len() == 0 {
            return None;
        }
        db.lookup(key.name)?.hash()?.expiry(field).filter(|at| *at <= self.data.now.unix_ms())?;
        let range = self.site.range(slots)?;
        let own = self.site.shared_of(slots)?;
        let causal_context = own.state.ledger.knew_at(batch);
        own.state.versions.with_element(key, Kind::Hash, field, |element| {
            element.values.iter().any(|it| range.answers_for(it.version) && !causal_context.has(it.version))
        })
    }

    /// Removes all fields of a key that have expired by the local clock, without waiting for the horizon.
    fn expire_fields_now(&mut self, key: Key<'_>) {
        self.send_changes();
        self.select_range_of(key);
        self.remove_expired_fields(key, self.data.now.unix_ms(), usize::MAX);
    }

    /// Writes a final delete for each of the keys of a DEL that only seems to be missing:
    ///
    /// 1. fra prolongs a session, which meanwhile expires at nyc.
    /// 2. A client at nyc deletes the session. The command finds no key, and so changes nothing.
    /// 3. Without an effect, the deleted session would come back with fra's time.
    pub(crate) fn delete_expired_among<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name }) {
                self.delete_expired_now(Key { db, name }, true);
            } else if let Some(mut author) = self.author()
                && let versions = &author.shared.state.versions
                && (versions.hides_a_value(Key { db, name }) || versions.has_expired_fields(Key { db, name }))
                && author.entry(Key { db, name }).is_none()
            {
                // The key is gone already, but only by a tentative expiry of itself or of its last field.
                author.note(Key { db, name }, Change::DELETE);
            }
        }
    }

    /// Expires the keys of SET NX and the like tentatively, before the command runs. A plain SET replaces an
    /// expired value for good, but these commands would have left a prolonged value alone, so it must be able
    /// to come back.
    pub(crate) fn expire_before_creating<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name })
                && self.author().is_some_and(|author| author.has_generations())
            {
                self.delete_expired_now(Key { db, name }, false);
            }
        }
    }

    /// Whether a key is still stored although its time has come by the local clock.
    pub(crate) fn has_expired(&self, key: Key<'_>) -> bool {
        has_expired(self.data, key, None)
    }

    /// Deletes an expired key without waiting for the horizon. With `is_final`, no concurrent time cancels
    /// that.
    fn delete_expired_now(&mut self, key: Key<'_>, is_final: bool) {
        self.send_changes();
        self.select_range_of(key);
        match self.author() {
            Some(mut author) if !is_final && author.expires_tentatively() => {
                author.expire(key, author.save(key));
                // A second effect on the key tells that the name is in use again, which is why the expiry is
                // early.
                author.note(key, Change::DropExpiry);
            }
            Some(mut author) => author.note(key, Change::DELETE),
            None => {}
        }
        self.remove_expired(key);
        self.data.observer.changes.clear();
    }
}
