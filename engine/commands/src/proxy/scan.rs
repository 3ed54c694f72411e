//! SCAN for clients of `proxy-port`, whose next call may reach another server.
//!
//! ```text
//! cursor (53 bits):  | position in the order of keys (36) | fingerprint of that order (17) |
//! ```
//! In a cluster a position begins with the slot, which says whom to ask. Within a slot each server has an order of its own.
//! After a failover or a slot migration the fingerprint differs, and the scan starts that slot again; with one shard,
//! the whole database. 53 bits fit into the numbers of JavaScript.

use squall_core_commands::scan::parse_cursor;
use squall_store::{
    Cursor, Entry, FINGERPRINT_BITS, POSITION_END, SLOT_COUNT, Slot, seed_fingerprint, slot_of,
};

use crate::Dataset;
use crate::state::routing::Routing;

/// The low bits of a position that a cursor does not have.
const DROPPED_BITS: u32 = 10;
const SLOT_SHIFT: u32 = POSITION_END.ilog2() - SLOT_COUNT.ilog2();

fn position_of(cursor: u64) -> u64 {
    (cursor >> FINGERPRINT_BITS << DROPPED_BITS) % POSITION_END
}

/// The slot at which a scan of a cluster continues.
pub fn slot_of_cursor(data: &Dataset, db: usize, cursor: &[u8]) -> Slot {
    // The owner reports an invalid one.
    let cursor = parse_cursor(cursor).unwrap_or(0);
    data.slot_of_database(db).unwrap_or(Slot::at((position_of(cursor) >> SLOT_SHIFT) as usize))
}

/// Visits about `count` keys, and returns the next cursor.
pub(crate) fn scan_for_proxy(
    data: &Dataset,
    routing: Option<&Routing>,
    db: usize,
    cursor: u64,
    count: usize,
    mut visit: impl FnMut(&Entry),
) -> u64 {
    let fingerprint = seed_fingerprint(data.keyspace.hash_seed());
    let by_slot = routing.filter(|_| data.slot_of_database(db).is_none());
    let start = match position_of(cursor) {
        position if cursor % (1 << FINGERPRINT_BITS) == fingerprint => position,
        position if by_slot.is_some() => position >> SLOT_SHIFT << SLOT_SHIFT,
        _ => 0,
    };
    let end_slot =
        by_slot.map_or(SLOT_COUNT, |routing| routing.end_of_own_slots((start >> SLOT_SHIFT) as u16));
    let end = (end_slot as u64) << SLOT_SHIFT;
    let mut step = |from, count| {
        let next = data.keyspace.db(db).scan(Cursor(from), count, |entry| {
            if end_slot == SLOT_COUNT || slot_of(entry.key()).index() < end_slot {
                visit(entry);
            }
        });
        if next == Cursor::START { end } else { next.0.min(end) }
    };
    let mut next = step(start, count);
    // A cursor cannot point between keys whose positions differ only in the dropped bits.
    let bucket = next >> DROPPED_BITS;
    while next >> DROPPED_BITS == bucket && next % (1 << DROPPED_BITS) != 0 {
        next = step(next, 1);
    }
    if next == POSITION_END { 0 } else { next >> DROPPED_BITS << FINGERPRINT_BITS | fingerprint }
}
