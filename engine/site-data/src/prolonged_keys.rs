//! While a site runs a release without tentative expiries, the delete of an expired key is final. A site that has prolonged
//! the key counts it, and keeps its value.

use squall_site::{Batch, Change, Effect, Key, Kind, SlotRange, State};
use squall_store::{Entry, List, Stream};

use crate::elements::{ENTRY, kind_of, len_of};
use crate::expiry::stored_entry;
use crate::losses::Cause;
use crate::site::{Shared, SiteData};

impl SiteData<'_> {
    /// Before a batch of another site merges.
    pub fn count_prolonged_keys(&mut self, slots: SlotRange, batch: &Batch) {
        for Effect { key, .. } in batch.effects().filter(|it| it.change == Change::DELETE_EXPIRED) {
            if self.has_prolonged(slots, key, batch) {
                self.site.losses.keys += 1;
                self.site.losses.keep(self.data, key, Cause::Expired, self.data.now.unix_ms().0);
            }
        }
    }

    /// Whether this site has given the key a time that still runs, and that the author of `delete` had not seen.
    fn has_prolonged(&self, slots: SlotRange, key: Key<'_>, delete: &Batch) -> bool {
        let Some(own @ Shared { state, .. }) = self.site.shared_of(slots) else { return false };
        let knew = &state.ledger.knew_at(delete);
        state.versions.is_prolonged(key, (delete.version, knew), |by| own.is_home_of(by))
            && key.db < self.data.keyspace.databases()
            && !self.has_expired(key)
            && (stored_entry(self.data, key).is_some_and(|entry| has_stable_elements(state, key, entry)) || {
                let mut is_same_key = false;
                state.versions.for_each_element(key, |_, _, it| is_same_key |= it.is_partly_known(knew));
                is_same_key
            })
    }
}

/// Whether a key with this entry has elements without versions, which every site has seen.
pub(crate) fn has_stable_elements(state: &State, key: Key<'_>, entry: &Entry) -> bool {
    let shown = kind_of(entry);
    let mut unstable = 0;
    state.versions.for_each_element(key, |kind, name, element| {
        let is_counted = kind == shown && (kind != Kind::Stream || name.first() == Some(&ENTRY));
        unstable += usize::from(is_counted && !element.values.is_empty());
    });
    let list_len = || entry.collection::<List>().map(|list| list.len());
    let len = entry.collection::<Stream>().map(|stream| stream.len() as usize).or_else(list_len);
    len.unwrap_or_else(|| len_of(entry)) > unstable
}
