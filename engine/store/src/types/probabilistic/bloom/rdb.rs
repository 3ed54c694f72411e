//! Bloom filters outside of memory: RDB values of the module `MBbloom--`, and the chunks of BF.SCANDUMP.
//!
//! ```text
//! value  := items:int layers:int options:int growth:int layer* end
//! layer  := capacity:int error:double hashes:int bits_per_item:double bits:int 0:int data:text items:int
//! header := items:u64 layers:u32 options:u32 growth:u32 (LE)                     the first chunk
//!           (bytes:u64 bits:u64 items:u64 error:f64 bits_per_item:f64 hashes:u32 capacity:u64 0:u8)*
//! ```

use bytes::{Buf, BufMut, BytesMut};

use super::{BloomFilter, BloomLayer, Growth};
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::probabilistic::chunks::{self, BadChunk};
use crate::probabilistic::pages::Pages;
use crate::probabilistic::pages_reader::PagesReader;
use crate::probabilistic::{BYTES_MAX, TooLarge};
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_double, put_module_end,
    put_module_integer, put_module_integers,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("Bloom filter");

/// Positions come from 64-bit hashes, and the number of bits is no power of two. Other filters are older than RedisBloom 2.
const ORDINARY: u32 = 1 | 4;
const FIXED: u32 = 8;
/// What a filter that does not grow has as its growth.
const FIXED_GROWTH: u32 = 2;
/// As many as the smallest error takes.
const HASHES_MAX: u64 = 1100;
const HEADER_LAYER_BYTES: usize = 53;

/// The numbers of a layer, as they are stored.
struct LayerNumbers {
    capacity: u64,
    items: u64,
    error: f64,
    bits_per_item: f64,
    hashes: u64,
}

impl BloomFilter {
    fn options(&self) -> (u32, u32) {
        match self.growth {
            Growth::Refused => (ORDINARY | FIXED, FIXED_GROWTH),
            Growth::By(factor) => (ORDINARY, factor),
        }
    }

    /// The chunk at a position and the position of the next one; `None` behind the last one. Position zero is the header.
    pub fn chunk(&self, position: u64) -> Option<(u64, Vec<u8>)> {
        match position {
            0 => Some((1, header(self))),
            _ => chunks::read(self.layers.iter().map(|layer| &layer.bits), position),
        }
    }

    /// Writes a chunk that ends before a position.
    pub fn load_chunk(&mut self, position: u64, chunk: &[u8]) -> Result<(), BadChunk> {
        chunks::write(self.layers.iter_mut().map(|layer| &mut layer.bits), position, chunk)
    }

    /// A filter without set bits from its header. `None` if that is invalid.
    pub fn from_header(mut header: &[u8]) -> Option<BloomFilter> {
        if header.len() < 20 {
            return None;
        }
        let items = header.get_u64_le();
        let (layers, options, growth) = (header.get_u32_le(), header.get_u32_le(), header.get_u32_le());
        let mut filter = begun(items, options.into(), growth.into())?;
        if header.len() as u64 != u64::from(layers) * HEADER_LAYER_BYTES as u64 {
            return None;
        }
        for _ in 0..layers {
            let (bytes, bits, items) = (header.get_u64_le(), header.get_u64_le(), header.get_u64_le());
            let (error, bits_per_item) = (header.get_f64_le(), header.get_f64_le());
            let (hashes, capacity) = (header.get_u32_le().into(), header.get_u64_le());
            if header.get_u8() != 0 || bytes.checked_mul(8) != Some(bits) || bytes > BYTES_MAX {
                return None;
            }
            let numbers = LayerNumbers { capacity, items, error, bits_per_item, hashes };
            push_layer(&mut filter, numbers, bytes as usize, || Pages::empty(bytes as usize)).ok()?;
        }
        is_complete(&filter).then_some(filter)
    }
}

/// The first chunk.
pub(super) fn header(filter: &BloomFilter) -> Vec<u8> {
    let (options, growth) = filter.options();
    let mut header = Vec::new();
    header.put_u64_le(filter.items);
    header.put_u32_le(filter.layers.len() as u32);
    header.put_u32_le(options);
    header.put_u32_le(growth);
    for layer in &filter.layers {
        header.put_u64_le(layer.bits.len() as u64);
        header.put_u64_le(layer.bits.len() as u64 * 8);
        header.put_u64_le(layer.items);
        header.put_f64_le(layer.error);
        header.put_f64_le(layer.bits_per_item);
        header.put_u32_le(layer.hashes);
        header.put_u64_le(layer.capacity);
        header.put_u8(0);
    }
    header
}

/// Writes one piece; returns false after the last one.
pub(super) fn put_piece(filter: &BloomFilter, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    if number == 0 {
        let (options, growth) = filter.options();
        put_module_integers(out, [filter.items, filter.layers.len() as u64, options.into(), growth.into()]);
    }
    let index = filter.layers.partition_point(|layer| layer.first_piece <= number) - 1;
    let layer = &filter.layers[index];
    let piece = number - layer.first_piece;
    if piece == 0 {
        put_module_integer(out, layer.capacity);
        put_module_double(out, layer.error);
        put_module_integer(out, layer.hashes.into());
        put_module_double(out, layer.bits_per_item);
        put_module_integer(out, layer.bits.len() as u64 * 8);
        put_module_integer(out, 0);
    }
    layer.bits.put_piece(piece, out, compressed);
    if piece + 1 < layer.bits.pieces() {
        return true;
    }
    put_module_integer(out, layer.items);
    let has_more = index + 1 < filter.layers.len();
    if !has_more {
        put_module_end(out);
    }
    has_more
}

/// Reads what precedes the layers.
pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let (items, left) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let (options, growth) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let filter = begun(items, options, growth).ok_or(MALFORMED)?;
    Ok(ValueRead::Partial(Box::new(LayerReader {
        filter,
        left,
        head: None,
        bits: None,
        string: PagesReader::default(),
    })))
}

/// Reads one layer after the other.
struct LayerReader {
    filter: BloomFilter,
    left: u64,
    /// What has been read of the next layer: its numbers but for the items, with its number of bits; then those.
    head: Option<(LayerNumbers, u64)>,
    bits: Option<Pages>,
    string: PagesReader,
}

impl ElementReader for LayerReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            reader.module_end(MALFORMED)?;
            let filter = std::mem::take(&mut self.filter);
            return if is_complete(&filter) { Ok(Some(filter.into_value())) } else { Err(MALFORMED.into()) };
        }
        if self.head.is_none() {
            self.head = Some(read_head(reader)?);
            return Ok(None);
        }
        if self.bits.is_none() {
            self.bits = self.string.read(reader, MALFORMED)?;
            return Ok(None);
        }
        let items = reader.module_integer(MALFORMED)?;
        let ((numbers, len), bits) = self.head.take().zip(self.bits.take()).expect("both have been read");
        if len != bits.len() as u64 * 8 {
            return Err(MALFORMED.into());
        }
        push_layer(&mut self.filter, LayerNumbers { items, ..numbers }, bits.len(), || bits)
            .map_err(|TooLarge| MALFORMED)?;
        self.left -= 1;
        Ok(None)
    }
}

fn read_head(reader: &mut Reader<'_>) -> Result<(LayerNumbers, u64), ReadError> {
    let capacity = reader.module_integer(MALFORMED)?;
    let error = reader.module_double(MALFORMED)?;
    let hashes = reader.module_integer(MALFORMED)?;
    let bits_per_item = reader.module_double(MALFORMED)?;
    match (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?) {
        (bits, 0) => Ok((LayerNumbers { capacity, items: 0, error, bits_per_item, hashes }, bits)),
        _ => Err(MALFORMED.into()),
    }
}

/// A filter whose layers are still to come. `None` for options that cannot be.
fn begun(items: u64, options: u64, growth: u64) -> Option<BloomFilter> {
    let growth = match options {
        options if options == u64::from(ORDINARY) => Growth::By(u32::try_from(growth).ok()?),
        options if options == u64::from(ORDINARY | FIXED) => Growth::Refused,
        _ => return None,
    };
    Some(BloomFilter { layers: Vec::new(), items, growth, layer_bytes: 0 })
}

/// Adds a layer if its numbers can be true.
fn push_layer(
    filter: &mut BloomFilter,
    numbers: LayerNumbers,
    bytes: usize,
    bits: impl FnOnce() -> Pages,
) -> Result<(), TooLarge> {
    let LayerNumbers { capacity, items, error, bits_per_item, hashes } = numbers;
    // Earlier releases have halved errors down to zero.
    let is_possible = (0.0..1.0).contains(&error) && (1..=HASHES_MAX).contains(&hashes) && bytes > 0;
    let is_possible = is_possible && bits_per_item.is_finite();
    if !is_possible || filter.data_bytes() + bytes as u64 > BYTES_MAX {
        return Err(TooLarge);
    }
    let hashes = hashes as u32;
    filter.push(BloomLayer {
        bits: bits(),
        capacity,
        items,
        error,
        bits_per_item,
        hashes,
        first_byte: 0,
        first_piece: 0,
    });
    Ok(())
}

/// Whether there are layers, and they have all items.
fn is_complete(filter: &BloomFilter) -> bool {
    let items = filter.layers.iter().try_fold(0u64, |items, layer| items.checked_add(layer.items));
    !filter.layers.is_empty() && items == Some(filter.items)
}
