//! Deletes expired keys that are in the way of a write. Such a key stays until no site can have prolonged it, so a command
//! that finds it missing has to say what it does to it.
//!
//! While a site runs a release without generations, the same is done before a batch of another site merges, because the key
//! would take the longer time of its namesake. That works only at the site that has written the key, and only while it takes
//! writes. [Contests](crate::contests) take its place once all sites have the sixth protocol.

use std::collections::BTreeSet;

use squall_site::{Batch, Change, Effect, Key, Kind, Protocol, SlotRange, Version};

use crate::eviction::begins_anew;
use crate::expiry::has_expired;
use crate::site::{Shared, SiteData, SiteRange, is_in};

impl SiteRange {
    /// Whether it is for this server to delete an expired value. An outdated site may get back values of its predecessors,
    /// and learn only later what became of them.
    fn answers_for(&self, value: Version) -> bool {
        self.writer == Some(value.writer)
            || self.may_write() && self.shared.as_ref().is_some_and(|it| it.is_home_of(value))
    }

    /// Whether the key has such a value that another site has not removed.
    fn has_written_beside(&self, key: Key<'_>, is_removed: impl Fn(Version) -> bool) -> bool {
        let values = self.state().map(|state| state.versions.values(key)).unwrap_or_default();
        values.iter().any(|(.., it)| self.answers_for(it.version) && !is_removed(it.version))
    }
}

impl SiteData<'_> {
    /// Before a batch of another site merges: deletes the expired keys whose names it uses anew. Only a site that has
    /// written such a key does so, since the clock of another one may be ahead.
    pub fn delete_expired_namesakes(&mut self, slots: SlotRange, batch: &Batch) {
        if self.site.shared_of(slots).is_none_or(|own| own.state.ledger.protocol >= Protocol::Sixth) {
            return;
        }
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
                && let Some(knew) = range.ledger().map(|ledger| ledger.knew_at(batch))
                && range.has_written_beside(key, |by| knew.has(by))
            {
                self.delete_expired_now(key, false);
            }
        }
    }

    /// The same before this site's writes merge into the dataset `theirs`.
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
        found.sort_unstable();
        for (db, name) in found {
            let key = Key { db, name: &name };
            let values = theirs.state.versions.values(key);
            let left: BTreeSet<_> = values.iter().map(|(.., it)| it.version).collect();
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

    /// Whether the field has expired with a value of this site that the author of the batch had not seen.
    fn has_own_expired_field(
        &self,
        slots: SlotRange,
        key: Key<'_>,
        field: &[u8],
        batch: &Batch,
    ) -> Option<bool> {
        let keyspace = &self.data.keyspace;
        let db = (key.db < keyspace.databases())
            .then(|| keyspace.db(key.db))
            .filter(|db| db.expiring_collections_len() > 0)?;
        db.lookup(key.name)?.hash()?.expiry(field).filter(|at| *at <= self.data.now.unix_ms())?;
        let (range, own) = (self.site.range(slots)?, self.site.shared_of(slots)?);
        let knew = own.state.ledger.knew_at(batch);
        own.state.versions.with_element(key, Kind::Hash, field, |element| {
            element.values.iter().any(|it| range.answers_for(it.version) && !knew.has(it.version))
        })
    }

    fn expire_fields_now(&mut self, key: Key<'_>) {
        self.send_changes();
        self.select_range_of(key);
        self.remove_expired_fields(key, self.data.now.unix_ms(), usize::MAX);
    }

    /// Before DEL: the command finds no expired key, but another site may have prolonged it.
    pub(crate) fn delete_expired_among<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name }) {
                self.delete_expired_now(Key { db, name }, true);
            } else if let Some(mut author) = self.author()
                && author.shared.state.versions.hides_a_value(Key { db, name })
                && author.entry(Key { db, name }).is_none()
            {
                author.note(Key { db, name }, Change::DELETE);
            }
        }
    }

    /// Before SET NX and the like. A plain SET replaces an expired value for good, but these must leave it to come back.
    pub(crate) fn expire_before_creating<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name })
                && self.author().is_some_and(|author| author.has_generations())
            {
                self.delete_expired_now(Key { db, name }, false);
            }
        }
    }

    pub(crate) fn has_expired(&self, key: Key<'_>) -> bool {
        has_expired(self.data, key, None)
    }

    /// With `is_final`, no concurrent expiry time cancels it.
    fn delete_expired_now(&mut self, key: Key<'_>, is_final: bool) {
        self.send_changes();
        self.select_range_of(key);
        match self.author() {
            Some(mut author) if !is_final && author.expires_tentatively() => {
                author.expire(key, author.save(key));
                // Tells that the name is in use again.
                author.note(key, Change::DropExpiry);
            }
            author => author.into_iter().for_each(|mut author| author.note(key, Change::DELETE)),
        }
        self.remove_expired(key);
        self.data.observer.changes.clear();
    }
}
