//! A late write that has left the log is only in the old value of its key, which an early delete or a rewrite drops. So a
//! primary holds such values until all sites have their writes. If one misses them, they go to the file of lost values.

use std::collections::{BTreeMap, VecDeque};

use squall_site::{Batch, Key, SlotRange, VersionVector};

use crate::eviction::id;
use crate::losses::{Cause, LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX, Losses};
use crate::rewrite_notes::Note;
use crate::rewrites::marker_of;
use crate::site::{SiteData, SiteRange, site_slot};

/// The values take up to this part of `site-log-max-size`.
const LIMIT_DIVISOR: u64 = 16;
/// What a value takes besides its command.
const ROW_BYTES: usize = 200;

/// The hash of a key, and a running number.
type ValueId = (u64, u64);

#[derive(Default)]
pub(crate) struct ExpiredValues {
    commands: BTreeMap<ValueId, Box<[u8]>>,
    /// The batches that were here when each value was dropped, oldest first.
    order: VecDeque<(ValueId, VersionVector)>,
    bytes: usize,
}

impl ExpiredValues {
    fn take(&mut self, id: ValueId) -> Option<Box<[u8]>> {
        self.commands.remove(&id).inspect(|command| self.bytes -= command.len())
    }
}

impl SiteRange {
    pub(crate) fn release_expired_values(&mut self) {
        let (Some(shared), held) = (&self.shared, &mut self.expired_values) else { return };
        while let Some((id, _)) = held.order.pop_front_if(|(_, seen)| shared.state.ledger.agreed.covers(seen))
        {
            held.take(id);
            held.bytes -= ROW_BYTES;
        }
    }
}

impl SiteData<'_> {
    /// Before the value is dropped. The oldest values keep their room: a site that is away knows no newer keys.
    #[cold]
    pub(crate) fn hold_expired_value(&mut self, key: Key<'_>) -> Option<()> {
        let data = &*self.data;
        let entry =
            (key.db < data.keyspace.databases()).then(|| data.keyspace.db(key.db).lookup(key.name))??;
        let share = (data.config.site_log_bytes_max / LIMIT_DIVISOR) as usize;
        let room = share.min(LOST_VALUES_BYTES_MAX - LOST_NAMES_BYTES).checked_div(self.site.ranges.len())?;
        let slots =
            self.site.range_with(site_slot(data, key.db, key.name).unwrap_or(SlotRange::all().first))?.slots;
        let SiteRange { shared, expired_values: held, .. } = self.site.range_mut(slots)?;
        let state = &shared.as_ref().filter(|_| held.bytes + ROW_BYTES + entry.memory_bytes() <= room)?.state;
        let (mut seen, mut value) = (state.ledger.seen.clone(), Losses::default());
        state.open_version().into_iter().for_each(|open| seen.raise(open.writer, open.number));
        if !state.ledger.agreed.covers(&seen) {
            value.keep(data, key, Cause::Expired, data.now.unix_ms().0);
            let id = (id(key), held.order.back().map_or(0, |((_, number), _)| number + 1));
            held.bytes += ROW_BYTES + value.commands.len();
            held.commands.insert(id, value.commands[..].into());
            held.order.push_back((id, seen));
        }
        Some(())
    }

    /// The same if the key has expired, and another site may have prolonged it.
    pub(crate) fn hold_if_unconfirmed(&mut self, key: Key<'_>) {
        if self.site.unconfirmed_expiry(self.data, key.db, key.name).is_some() {
            self.hold_expired_value(key);
        }
    }

    /// Before a batch merges that may be a rewrite, or say that one lacks writes.
    pub(crate) fn follow_rewriter(&mut self, slots: SlotRange, batch: &Batch) -> Option<()> {
        let (key, delete) = marker_of(batch)?;
        if let Some(delete) = delete {
            let has_old_value = !self.site.range(slots)?.ledger()?.seen.has(delete);
            return has_old_value.then(|| self.hold_expired_value(key))?;
        }
        if let Note::Missed = Note::read(batch.effects().nth(1)?.change)? {
            let held = &mut self.site.range_mut(slots)?.expired_values;
            let ids = Vec::from_iter(held.commands.range((id(key), 0)..=(id(key), u64::MAX)).map(|it| *it.0));
            let commands = Vec::from_iter(ids.into_iter().filter_map(|id| held.take(id)));
            commands.iter().for_each(|command| self.site.losses.commands.extend_from_slice(command));
        }
        Some(())
    }
}
