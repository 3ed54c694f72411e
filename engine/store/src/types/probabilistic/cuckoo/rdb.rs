//! Cuckoo filters outside of memory: RDB values of the module `MBbloomCF`, and the chunks of CF.SCANDUMP.
//!
//! ```text
//! value  := layers:int buckets:int items:int deleted:int bucket_size:int iterations:int expansion:int layer* end
//! layer  := buckets:int data:text
//! header := items:u64 buckets:u64 deleted:u64 layers:u64 bucket_size:u16 iterations:u16 expansion:u16 (LE)
//! ```

use bytes::{Buf, BufMut, BytesMut};

use super::{CuckooFilter, CuckooOptions};
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::probabilistic::TooLarge;
use crate::probabilistic::chunks::{self, BadChunk};
use crate::probabilistic::pages_reader::PagesReader;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_end, put_module_integer,
    put_module_integers,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("cuckoo filter");
const HEADER_BYTES: usize = 38;
const EXPANSION_MAX: u16 = 1 << 15;

impl CuckooFilter {
    /// The chunk at a position and the position of the next one; `None` behind the last one, and for an empty filter.
    /// Position zero is the header.
    pub fn chunk(&self, position: u64) -> Option<(u64, Vec<u8>)> {
        match position {
            _ if self.items == 0 => None,
            0 => Some((1, header(self))),
            _ => chunks::read(self.layers.iter(), position),
        }
    }

    /// Writes a chunk that ends before a position.
    pub fn load_chunk(&mut self, position: u64, chunk: &[u8]) -> Result<(), BadChunk> {
        chunks::write(self.layers.iter_mut(), position, chunk)
    }

    /// A filter with empty buckets from its header. `None` if that is invalid.
    pub fn from_header(mut header: &[u8]) -> Option<CuckooFilter> {
        if header.len() != HEADER_BYTES {
            return None;
        }
        let (items, buckets) = (header.get_u64_le(), header.get_u64_le());
        let (deleted, layers) = (header.get_u64_le(), header.get_u64_le());
        let (bucket_size, iterations) = (header.get_u16_le(), header.get_u16_le());
        let numbers = [items, deleted, bucket_size.into(), iterations.into(), header.get_u16_le().into()];
        let mut filter = begun(buckets, numbers)?;
        for _ in 1..layers {
            filter.grow().ok()?;
        }
        (layers > 0).then_some(filter)
    }
}

/// The first chunk.
pub(super) fn header(filter: &CuckooFilter) -> Vec<u8> {
    let mut header = Vec::new();
    header.put_u64_le(filter.items);
    header.put_u64_le(filter.buckets);
    header.put_u64_le(filter.deleted);
    header.put_u64_le(filter.layers.len() as u64);
    header.put_u16_le(filter.bucket_size.into());
    header.put_u16_le(filter.iterations_max);
    header.put_u16_le(filter.expansion);
    header
}

/// Writes one piece; returns false after the last one.
pub(super) fn put_piece(filter: &CuckooFilter, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    if number == 0 {
        let layers = filter.layers.len() as u64;
        let counts = [layers, filter.buckets, filter.items, filter.deleted];
        let options = [filter.bucket_size.into(), filter.iterations_max.into(), filter.expansion.into()];
        put_module_integers(out, counts.into_iter().chain(options));
    }
    let mut first = 0;
    for (index, layer) in filter.layers.iter().enumerate() {
        let pieces = layer.pieces();
        let Some(piece) = number.checked_sub(first).filter(|piece| *piece < pieces) else {
            first += pieces;
            continue;
        };
        if piece == 0 {
            put_module_integer(out, (layer.len() / usize::from(filter.bucket_size)) as u64);
        }
        layer.put_piece(piece, out, compressed);
        if piece + 1 < pieces || index + 1 < filter.layers.len() {
            return true;
        }
    }
    put_module_end(out);
    false
}

/// Reads what precedes the layers.
pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let (layers, buckets) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let mut numbers = [0; 5];
    for number in &mut numbers {
        *number = reader.module_integer(MALFORMED)?;
    }
    let filter = begun(buckets, numbers).filter(|_| layers > 0).ok_or(MALFORMED)?;
    Ok(ValueRead::Partial(Box::new(LayerReader { filter, layers, read: 0, string: None })))
}

/// Reads one layer after the other.
struct LayerReader {
    filter: CuckooFilter,
    layers: u64,
    read: u64,
    /// Once the head of the next layer has been read.
    string: Option<PagesReader>,
}

impl ElementReader for LayerReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.read == self.layers {
            reader.module_end(MALFORMED)?;
            return Ok(Some(std::mem::take(&mut self.filter).into_value()));
        }
        let Some(string) = &mut self.string else {
            let _buckets = reader.module_integer(MALFORMED)?;
            self.string = Some(PagesReader::default());
            return Ok(None);
        };
        let Some(data) = string.read(reader, MALFORMED)? else { return Ok(None) };
        self.string = None;
        if self.read > 0 {
            self.filter.grow().map_err(|TooLarge| MALFORMED)?;
        }
        let layer = self.filter.layers.last_mut().expect("a filter has a layer");
        if layer.len() != data.len() {
            return Err(MALFORMED.into());
        }
        *layer = data;
        self.read += 1;
        Ok(None)
    }
}

/// A filter with an empty first layer. `None` for numbers that cannot be. They are: items, deleted items, the size of a
/// bucket, iterations, and the expansion.
fn begun(buckets: u64, numbers: [u64; 5]) -> Option<CuckooFilter> {
    let [items, deleted, bucket_size, iterations_max, expansion] = numbers;
    let bucket_size = u8::try_from(bucket_size).ok().filter(|size| *size > 0)?;
    let iterations_max = u16::try_from(iterations_max).ok().filter(|iterations| *iterations > 0)?;
    let expansion = u16::try_from(expansion).ok().filter(|factor| *factor <= EXPANSION_MAX)?;
    let is_power = |number: u64| number == 0 || number.is_power_of_two();
    if buckets == 0 || !is_power(buckets) || !is_power(expansion.into()) {
        return None;
    }
    let capacity = buckets.checked_mul(bucket_size.into())?;
    let options = CuckooOptions { capacity, bucket_size, iterations_max, expansion };
    Some(CuckooFilter { items, deleted, ..CuckooFilter::new(options).ok()? })
}
