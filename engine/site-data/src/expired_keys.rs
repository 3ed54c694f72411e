//! Keeps expired keys from coming back. Such a key stays until no site can have prolonged it, and would take the longer
//! time of any write that it meets meanwhile. So this site deletes it when it must not come back.

use std::collections::BTreeSet;

use squall_site::{Batch, Change, Effect, Key, Merging, SlotRange, Version};

use crate::author::Author;
use crate::elements::expiry_of;
use crate::eviction::begins_anew;
use crate::rewrites::named_batch;
use crate::site::{Shared, SiteData, is_in};

/// Marks the next delete as an expiry, for a site that has prolonged the old key. To the site of the new key it has to be an
/// ordinary delete. It travels as [`Change::WithinSite`], which older releases ignore.
pub(crate) struct Namesake {
    /// The batch that has begun the new key, and how that key's first value merges.
    pub batch: Version,
    pub merging: Merging,
    /// The expiry time of the old key.
    pub expired_at_ms: u64,
}

impl Namesake {
    const WORD: &str = "namesake";

    fn to_marker(&self) -> String {
        let Namesake { batch: Version { writer, number, .. }, merging, expired_at_ms } = *self;
        format!("{} {} {number} {} {expired_at_ms}", Namesake::WORD, writer.0, merging as u8)
    }

    pub fn read(change: Change<'_>) -> Option<Namesake> {
        let Change::WithinSite(text) = change else { return None };
        let words =
            &mut std::str::from_utf8(text.strip_prefix(Namesake::WORD.as_bytes())?).ok()?.split_whitespace();
        Some(Namesake {
            batch: named_batch(words)?,
            merging: Merging::numbered(words.next()?.parse().ok()?)?,
            expired_at_ms: words.next()?.parse().ok()?,
        })
    }
}

impl Author<'_> {
    /// Whether this site has written a value of the key that another site has not removed. A second delete of the others
    /// would keep a site that has prolonged the key from bringing it back.
    fn has_written_beside(&self, key: Key<'_>, is_removed: impl Fn(Version) -> bool) -> bool {
        let values = self.shared.state.versions.values(key);
        values.iter().any(|(.., it)| self.shared.is_home_of(it.version) && !is_removed(it.version))
    }
}

impl SiteData<'_> {
    /// Before a batch of another site merges: deletes the expired keys whose names it uses anew. Only a site that has
    /// written such a key does so, since the clock of another one may be ahead.
    pub fn delete_expired_namesakes(&mut self, slots: SlotRange, batch: &Batch) {
        let has_volatile =
            (0..self.data.keyspace.databases()).any(|db| self.data.keyspace.db(db).volatile_len() > 0);
        if !has_volatile {
            return;
        }
        let mut effects = batch.effects();
        while let Some(Effect { key, change }) = effects.next() {
            if begins_anew(change)
                && is_in(self.data, slots, key)
                && self.has_expired(key)
                && self.select_range_of(key)
                && self.author().is_some_and(|it| {
                    let knew = it.shared.state.ledger.knew_at(batch);
                    it.has_written_beside(key, |by| knew.has(by))
                })
            {
                let merging = match effects.clone().find(|it| it.change != Change::Begin) {
                    Some(Effect { key: next, change: Change::Put { merging, .. } }) if next == key => merging,
                    _ => Merging::Newest,
                };
                let replaces =
                    matches!(change, Change::Set { .. } | Change::Delete { has_expired: false, .. });
                self.delete_expired_now(key, (!replaces).then_some((batch.version, merging)));
            }
        }
    }

    /// The same before this site's writes merge into the dataset `theirs`.
    pub(crate) fn delete_expired_namesakes_beside(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(Shared { state, .. }) = self.site.shared_of(slots) else { return };
        let is_namesake = |key: &Key<'_>| {
            theirs.state.versions.is_begun_beyond(*key, &state.ledger.seen) && self.has_expired(*key)
        };
        let mut found: Vec<_> =
            state.versions.keys().filter(is_namesake).map(|key| (key.db, key.name.to_vec())).collect();
        found.sort_unstable();
        let seen = state.ledger.seen.clone();
        for (db, name) in found {
            let key = Key { db, name: &name };
            let values = theirs.state.versions.values(key);
            let left: BTreeSet<_> = values.iter().map(|(.., it)| it.version).collect();
            let new = values.iter().map(|(.., it)| it).filter(|it| !seen.has(it.version));
            let first = new.min_by_key(|it| it.version).map(|it| (it.version, it.merging));
            let is_removed = |by| theirs.state.ledger.seen.has(by) && !left.contains(&by);
            if self.select_range_of(key)
                && self.author().is_some_and(|it| it.has_written_beside(key, is_removed))
            {
                self.delete_expired_now(key, first);
            }
        }
        self.seal_batch();
    }

    /// Before DEL: the command finds no expired key, but another site may have prolonged it.
    pub(crate) fn delete_expired_among<'a>(&mut self, db: usize, names: impl Iterator<Item = &'a [u8]>) {
        for name in names {
            if self.has_expired(Key { db, name }) {
                self.delete_expired_now(Key { db, name }, None);
            }
        }
    }

    pub(crate) fn has_expired(&self, key: Key<'_>) -> bool {
        let (keyspace, now) = (&self.data.keyspace, self.data.now.unix_ms());
        key.db < keyspace.databases()
            && keyspace.db(key.db).lookup(key.name).is_some_and(|it| it.is_expired(now))
    }

    /// `namesake` is the first value of a new key. Without one, no concurrent expiry time undoes this delete.
    fn delete_expired_now(&mut self, key: Key<'_>, namesake: Option<(Version, Merging)>) {
        self.send_changes();
        if let Some((mut author, (batch, merging))) = self.author().zip(namesake)
            && let Some(expired_at_ms) = author.entry(key).and_then(expiry_of)
        {
            let marker = Namesake { batch, merging, expired_at_ms }.to_marker();
            author.note(key, Change::WithinSite(marker.as_bytes()));
            self.hold_expired_value(key);
        }
        self.delete_expired(key, Change::DELETE);
        self.data.observer.changes.clear();
    }
}
