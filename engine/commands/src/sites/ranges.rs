//! In a cluster, the ranges of a site follow the slots of its shard. A range is split where ownership changes, here or at
//! any other site, so each has one owner at each site. Ranges are never joined again.

use squall_site::{Record, SlotRange};
use squall_store::{SLOT_COUNT, Slot};

use crate::Engine;
use crate::state::routing::SlotOwner;

/// Slots do not move while more than this part of `site-log-max-size` is used, and more than so many bytes.
const MOVING_LOG_PARTS: u64 = 16;
const MOVING_LOG_BYTES_MIN: u64 = 64 << 10;

impl Engine {
    /// Each part of a split range gets a copy of the log, and so does the target. That must not make a log overflow which
    /// still has all that another site lacks.
    pub fn has_log_too_long_to_move(&self) -> bool {
        let ledgers = self.site.iter().flat_map(|site| &site.ranges).filter_map(|range| range.ledger());
        let bytes: u64 = ledgers.filter(|it| it.agreed.covers(&it.dropped)).map(|it| it.log_bytes()).sum();
        bytes > (self.config.site_log_bytes_max / MOVING_LOG_PARTS).max(MOVING_LOG_BYTES_MIN)
    }

    /// The runs of slots that this node owns. All slots outside a cluster.
    pub fn own_slot_ranges(&self) -> Vec<SlotRange> {
        let Some(routing) = &self.routing else { return vec![SlotRange::all()] };
        let own = routing
            .ranges_within(0, SLOT_COUNT as u16 - 1)
            .filter(|(.., owner)| *owner == SlotOwner::ThisNode);
        own.filter_map(|(first, last, _)| SlotRange::of(first.into(), last.into())).collect()
    }

    /// Splits ranges so that none has slots both within and beyond these. False if that is not possible now.
    pub fn split_site_around(&mut self, slots: SlotRange) -> bool {
        let after = Slot::checked(u64::from(slots.last.number()) + 1);
        [slots.first].into_iter().chain(after).all(|at| {
            let range = self.site.as_ref().and_then(|site| site.range_with(at)).map(|range| range.slots);
            range.is_none_or(|range| {
                range.first == at || self.write_site_record(range, &Record::Split(at)).is_ok()
            })
        })
    }

    /// Before the keys of a slot are deleted because another shard has it. The other sites must not learn of that.
    pub(crate) fn leave_site_slot(&mut self, slot: Slot) {
        let range_of = |engine: &Engine| Some(engine.site.as_ref()?.range_with(slot)?.slots);
        if range_of(self).is_some() {
            self.own_slot_ranges().into_iter().for_each(|own| _ = self.split_site_around(own));
            let slots = range_of(self).expect("a split keeps all slots");
            self.write_site_record(slots, &Record::Leave).expect("any range can be left");
        }
    }
}
