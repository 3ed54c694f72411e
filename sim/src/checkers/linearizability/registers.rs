//! Linearizability of registers. Every write has a unique value, so it is known which write each read returned. This
//! allows a decision without a search, by the zones of Gibbons and Korach ("Testing Shared Memories", 1997).
//!
//! In a valid order, a write and its reads stand next to each other. If one of these operations completed before
//! another began, the register held the value during the whole time between, and no other value can overlap that
//! interval. Otherwise all of them can have taken effect at one moment, which must lie outside the intervals of other
//! values.

use std::collections::BTreeMap;

use squall_clock::Mono;

use super::Linearizability;
use crate::history::{Action, Answer, OpId, Operation, Outcome};

/// The zone of one value. If `first_end` is before `last_start`, the register held the value during that whole
/// interval; otherwise it held the value at some moment between `last_start` and `first_end`. `None` means before the
/// first operation.
struct Zone {
    /// When the write of the value began.
    written: Option<Mono>,
    /// The earliest completion among the write and the reads of its value.
    first_end: Option<Mono>,
    /// The latest start among them.
    last_start: Option<Mono>,
}

/// Checks a history of reads and writes. The reported operation ends the shortest prefix that no order explains.
pub(super) fn check(history: &[&Operation]) -> Linearizability {
    let mut ends: Vec<(Mono, OpId)> =
        history.iter().filter_map(|operation| Some((completion(operation)?, operation.id))).collect();
    ends.sort_unstable();
    if is_explained(history, Mono(u64::MAX)) {
        return Linearizability::Linearizable;
    }
    let explained = ends.partition_point(|(end, _)| is_explained(history, *end));
    Linearizability::Violated { first_unexplained: ends[explained].1 }
}

fn completion(operation: &Operation) -> Option<Mono> {
    operation.completed.filter(|_| operation.is_acknowledged())
}

/// Whether some order explains all replies that had arrived by `until`.
fn is_explained(history: &[&Operation], until: Mono) -> bool {
    let end = |operation: &Operation| completion(operation).filter(|end| *end <= until);
    // A missing key counts as a value that was written before the first operation.
    let mut values = BTreeMap::from([(None, Zone { written: None, first_end: None, last_start: None })]);
    for write in history.iter().filter(|operation| operation.action == Action::Write) {
        let written = Some(write.invoked);
        // A write without an acknowledgement may take effect at any later time.
        let first_end = Some(end(write).unwrap_or(Mono(u64::MAX)));
        values.entry(Some(write.id.0)).or_insert(Zone { written, first_end, last_start: written });
    }
    for read in history {
        let (Some(end), Outcome::Done(Answer::Value(value))) = (end(read), &read.outcome) else { continue };
        match values.get_mut(value) {
            Some(zone) if zone.written <= Some(end) => {
                zone.first_end = zone.first_end.min(Some(end));
                zone.last_start = zone.last_start.max(Some(read.invoked));
            }
            // Nobody has written this value, or its write began only after the read had ended.
            _ => return false,
        }
    }
    // The register has held the value of a *span* for a known interval. The other values need only one *moment*.
    let (mut spans, moments): (Vec<Zone>, Vec<Zone>) =
        values.into_values().partition(|zone| zone.first_end < zone.last_start);
    spans.sort_unstable_by_key(|span| span.first_end);
    // The register cannot hold two values at once.
    let spans_are_disjoint = spans.windows(2).all(|pair| pair[0].last_start <= pair[1].first_end);
    // A value has no moment of its own if all its possible moments lie within another value's span. Among disjoint
    // spans, that can only be the last one that begins before them.
    let lies_within_a_span = |moment: &Zone| {
        let begun = spans.partition_point(|span| span.first_end < moment.last_start);
        begun > 0 && moment.first_end < spans[begun - 1].last_start
    };
    spans_are_disjoint && !moments.iter().any(lies_within_a_span)
}
