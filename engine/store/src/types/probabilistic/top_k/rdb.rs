//! Top-k in RDB files: values of the module `TopK-TYPE`.
//!
//! ```text
//! value  := k:int width:int depth:int decay:double cells:text heap:text item:text* end        an item ends with a zero
//! heap   := (fingerprint:u32 length:u32 address:u64 count:u32 unused:u32 (LE))*
//! ```
//! RedisBloom does not read addresses. Here one is set for a place with an item, and the first unused number is that of
//! draws.

use std::sync::Arc;

use bytes::{Buf, BufMut, BytesMut};

use super::{Ranked, TopK, item_bytes};
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::probabilistic::pages::{Pages, put_string_piece};
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_double, put_module_end,
    put_module_integers, put_module_string,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("top-k");

/// A place in the stored heap.
pub(super) const RANKED_BYTES: usize = 24;

/// Writes one piece; returns false after the last one. First come the cells, then the heap, then its items.
pub(super) fn put_piece(top: &TopK, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    if number == 0 {
        put_module_integers(out, [top.k() as u64, top.width.into(), top.depth.into()]);
        put_module_double(out, top.decay);
    }
    let Some(number) = number.checked_sub(top.cells.pieces()) else {
        top.cells.put_piece(number, out, compressed);
        return true;
    };
    let (pieces, len) = (top.heap.pieces(), top.k() * RANKED_BYTES);
    let Some(number) = number.checked_sub(pieces) else {
        let mut heap = Vec::new();
        for place in top.heap.piece(number) {
            let draws = if place == 0 { top.draws } else { 0 };
            put_ranked(&mut heap, top.heap.get(place), draws);
        }
        put_string_piece(number, (pieces, len), &heap, out, compressed);
        return true;
    };
    for place in top.heap.piece(number) {
        let item = top.heap.get(place).and_then(|ranked| ranked.item.as_deref()).unwrap_or_default();
        put_module_string(out, &[item, b"\0"].concat(), compressed);
    }
    let has_more = number + 1 < pieces;
    if !has_more {
        put_module_end(out);
    }
    has_more
}

fn put_ranked(heap: &mut Vec<u8>, ranked: Option<&Ranked>, draws: u32) {
    let item = ranked.and_then(|ranked| ranked.item.as_ref());
    heap.put_u32_le(ranked.map_or(0, |ranked| ranked.print));
    heap.put_u32_le(item.map_or(0, |item| item.len() as u32));
    heap.put_u64_le(item.is_some().into());
    heap.put_u32_le(ranked.map_or(0, |ranked| ranked.count));
    heap.put_u32_le(draws);
}

/// Reads all but the items.
pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let mut sizes = [0; 3];
    for size in &mut sizes {
        let number = reader.module_integer(MALFORMED)?;
        *size = u32::try_from(number).ok().filter(|number| *number > 0).ok_or(MALFORMED)?;
    }
    let [k, width, depth] = sizes;
    let decay = reader.module_double(MALFORMED)?;
    let (cells, heap) = (reader.module_string(MALFORMED)?, reader.module_string(MALFORMED)?);
    let cell_bytes = (u64::from(width) * u64::from(depth)).checked_mul(8);
    let has_sizes = cell_bytes == Some(cells.len() as u64) && heap.len() as u64 == u64::from(k) * 24;
    let is_possible = decay > 0.0 && decay <= 1.0;
    if !(has_sizes && is_possible) {
        return Err(MALFORMED.into());
    }
    let mut top = TopK {
        width,
        depth,
        decay,
        cells: Pages::from_bytes(&cells),
        heap: Pages::empty(k as usize),
        draws: (&heap[RANKED_BYTES - 4..]).get_u32_le(),
        item_bytes: 0,
    };
    for (place, stored) in heap.as_chunks::<RANKED_BYTES>().0.iter().enumerate() {
        let mut stored = &stored[..];
        let (print, _, address, count) =
            (stored.get_u32_le(), stored.get_u32_le(), stored.get_u64_le(), stored.get_u32_le());
        if address != 0 {
            // The item follows.
            *top.heap.get_mut(place) = Ranked { item: Some(Arc::default()), print, count };
        }
    }
    Ok(ValueRead::Partial(Box::new(ItemReader { top, read: 0 })))
}

/// Reads one item after the other.
struct ItemReader {
    top: TopK,
    read: usize,
}

impl ElementReader for ItemReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        let top = &mut self.top;
        if self.read == top.k() {
            reader.module_end(MALFORMED)?;
            return Ok(Some(std::mem::take(top).into_value()));
        }
        let text = reader.module_string(MALFORMED)?;
        let item = text.strip_suffix(b"\0").ok_or(MALFORMED)?;
        if top.heap.get(self.read).is_some_and(|ranked| ranked.item.is_some()) {
            top.item_bytes += item_bytes(item.len());
            top.heap.get_mut(self.read).item = Some(item.into());
        }
        self.read += 1;
        Ok(None)
    }
}
