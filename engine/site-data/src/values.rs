//! The reply of SITES VALUES: the concurrent values of a key, and who wrote each.

use squall_resp::Reply;
use squall_site::{Key, Kind, Merging, Store};

use crate::keys::Keys;
use crate::site::SiteData;

impl SiteData<'_> {
    /// Replies with the values of a key that still have versions, or with `element` only with those of that
    /// element.
    pub fn reply_values(&mut self, reply: &mut Reply<'_>, key: Key<'_>, element: Option<&[u8]>) {
        self.select_range_of(key);
        let range = self.site.ranges.get_mut(self.site.selected);
        let Some(shared) = range.and_then(|range| range.shared.as_mut()) else { return reply.array(0) };
        let mut values = shared.state.versions.values(key);
        values.retain(|(_, name, _)| element.is_none_or(|wanted| wanted == name));
        let keys = Keys { data: self.data, beside: &mut shared.beside, list_event: "" };
        reply.array(values.len());
        for (kind, name, value) in values {
            // The versions hold no content for a value that is the only one and is shown. The store has it.
            let content =
                value.content.map(|content| *content).or_else(|| keys.get(key, &name)).unwrap_or_default();
            reply.map(4);
            reply.bulk_str("element");
            reply.bulk(&name);
            reply.bulk_str(if value.merging == Merging::Counter { "counter" } else { "value" });
            match content.score().filter(|_| kind == Kind::SortedSet) {
                Some(score) => reply.double(score),
                None => reply.bulk(&content.bytes),
            }
            reply.bulk_str("site");
            reply.bulk_str(shared.state.ledger.site_of(value.version.writer).unwrap_or(&shared.home));
            reply.bulk_str("unix-ms");
            reply.integer(value.version.unix_ms as i64);
        }
    }
}
