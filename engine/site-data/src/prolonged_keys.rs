//! Reports the prolonged keys that are lost to a final expiry.
//!
//! Before the fifth protocol, nothing can cancel the delete of an expired key:
//!
//! 1. fra prolongs a key.
//! 2. nyc, which has not heard of that, deletes the key as expired.
//! 3. The delete takes the key at fra too. So fra counts it as a loss, and saves its value first.

use squall_site::{Batch, Change, Effect, Key, Kind, SlotRange, State};
use squall_store::{Entry, List, Stream};

use crate::elements::{ENTRY, kind_of, len_of};
use crate::expiry::stored_entry;
use crate::losses::Cause;
use crate::site::{Shared, SiteData};

impl SiteData<'_> {
    /// Counts and saves the keys that this site has prolonged, and that a batch of another site deletes as
    /// expired. This has to precede the merge, which takes their values.
    pub fn count_prolonged_keys(&mut self, slots: SlotRange, batch: &Batch) {
        for Effect { key, .. } in batch.effects().filter(|it| it.change == Change::DELETE_EXPIRED) {
            if self.has_prolonged(slots, key, batch) {
                self.site.losses.keys += 1;
                self.site.losses.keep(self.data, key, Cause::Expired, self.data.now.unix_ms().0);
            }
        }
    }

    /// Whether this site has given the key a time that still runs, and that the author of `delete` had not
    /// seen. That author must also have seen some element of the key. Otherwise it has deleted a namesake,
    /// and nothing is lost.
    fn has_prolonged(&self, slots: SlotRange, key: Key<'_>, delete: &Batch) -> bool {
        let Some(own @ Shared { state, .. }) = self.site.shared_of(slots) else { return false };
        let causal_context = &state.ledger.knew_at(delete);
        state.versions.is_prolonged(key, (delete.version, causal_context), |by| own.is_home_of(by))
            && key.db < self.data.keyspace.databases()
            && !self.has_expired(key)
            && (stored_entry(self.data, key).is_some_and(|entry| has_stable_elements(state, key, entry)) || {
                let mut is_same_key = false;
                state
                    .versions
                    .for_each_element(key, |_, _, it| is_same_key |= it.is_partly_known(causal_context));
                is_same_key
            })
    }
}

/// Whether a key with this entry has elements without versions, which every site has seen.
pub(crate) fn has_stable_elements(state: &State, key: Key<'_>, entry: &Entry) -> bool {
    let shown = kind_of(entry);
    // Stable elements leave no trace in the versions, so they show only as a difference in number.
    let mut unstable = 0;
    state.versions.for_each_element(key, |kind, name, element| {
        let is_counted = kind == shown && (kind != Kind::Stream || name.first() == Some(&ENTRY));
        unstable += usize::from(is_counted && !element.values.is_empty());
    });
    let list_len = || entry.collection::<List>().map(|list| list.len());
    let len = entry.collection::<Stream>().map(|stream| stream.len() as usize).or_else(list_len);
    len.unwrap_or_else(|| len_of(entry)) > unstable
}
