//! Edits of Bloom filters and count-min sketches. They commute, so they need no order.
//!
//! Each edit holds a number and an item. For a filter, the number is the layer that has got the item at its
//! author: each site would choose a layer by its own count, and their bits would differ. For a sketch, it is
//! the amount by which the item was counted.

use squall_site::Operation;
use squall_site::codec::{Put, Reader};
use squall_store::probabilistic::{BloomFilter, CountMinSketch};

use super::{Edits, Type, push};

pub(super) fn push_item(edits: &mut Edits, of: Type, number: u64, item: &[u8]) {
    let mut bytes = Vec::new();
    bytes.number(number);
    bytes.extend_from_slice(item);
    push(edits, of, &[], Operation::Commuting(&bytes));
}

/// Decodes the number and the item of an edit.
fn item_in(operation: Operation<'_>) -> Option<(u64, &[u8])> {
    let Operation::Commuting(bytes) = operation else { return None };
    let mut from = Reader(bytes);
    Some((from.number()?, from.0))
}

pub(super) fn add_to_filter(filter: &mut BloomFilter, operation: Operation<'_>) -> Option<()> {
    item_in(operation).map(|(layer, item)| filter.add_to_layer(layer as usize, item))
}

pub(super) fn count(sketch: &mut CountMinSketch, operation: Operation<'_>) -> Option<()> {
    item_in(operation).map(|(by, item)| _ = sketch.increment(item, by))
}
