//! Vector sets in RDB files: values of the module `vectorset`, which Redis 8 contains.
//!
//! ```text
//! value   := header [input_dim:int matrix:text] element* end
//! header  := dim:int elements:int (quantisation | M << 8):int (1: projection | 2: attributes):int
//! element := name:text [attributes:text] codes:text numbers:int int*               `numbers` counts the rest
//!            uid level|FLAG (links links_max uid* farthest)* for each level  length [range]    the last two in one
//! ```
//! `farthest` is the index of the farthest linked element and, in the upper half, its distance. Version 0 of an
//! element, without FLAG, has no such field. Numbers of 32 bits share an integer, the first one in the lower half.
//!
//! The two ends of a link are both written. It is made when the second one is read.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::format::{finite, uid};
use super::{Element, Projection, Quantization, VectorSet, VectorSetOptions};
use crate::collection::Collection;
use crate::cow_map::CowMap;
use crate::entry::Value;
use crate::hnsw::{LEVEL_MAX, UID_BITS, Vectors};
use crate::limits::EncodingLimits;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_end, put_module_integer,
    put_module_string, put_module_string_start,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("vector set");

const HAS_PROJECTION: u64 = 1;
const HAS_ATTRIBUTES: u64 = 2;
/// In the level of an element: each level names the farthest linked element.
const NAMES_FARTHEST: u64 = 1 << 24;

/// The fewest and the most links that Redis allows (M).
pub const LINKS_MAX: std::ops::RangeInclusive<usize> = 4..=4096;

/// How many elements or rows of a matrix a piece has at most, and about how many bytes.
const PIECE_ROWS_MAX: usize = 64;
const PIECE_BYTES: usize = 32 * 1024;

/// Writes one piece; returns false after the last one.
pub(crate) fn put_piece(set: &VectorSet, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    let rows_of = |row_bytes: usize| (PIECE_BYTES / row_bytes.max(1)).clamp(1, PIECE_ROWS_MAX);
    let matrix_rows = set.projection.as_ref().map_or(0, |_| set.dim());
    let matrix_step = rows_of(set.projection.as_ref().map_or(1, |projection| 4 * projection.input_dim));
    let matrix_pieces = matrix_rows.div_ceil(matrix_step);
    let Some(piece) = number.checked_sub(1) else {
        put_header(set, out);
        return true;
    };
    if let (Some(projection), true) = (&set.projection, piece < matrix_pieces) {
        let first = piece * matrix_step;
        for row in first..(first + matrix_step).min(matrix_rows) {
            projection.row(row).for_each(|cell| out.put_f32_le(cell));
        }
        return true;
    }
    let step = rows_of(set.rows.format.row_bytes());
    let first = (piece - matrix_pieces) * step;
    let end = (first + step).min(set.len());
    (first..end).for_each(|element| put_element(set, element as u32, out, compressed));
    if end == set.len() {
        put_module_end(out);
    }
    end < set.len()
}

fn put_header(set: &VectorSet, out: &mut BytesMut) {
    let quantization = match set.quantization() {
        Quantization::None => 0,
        Quantization::Int8 => 1,
        Quantization::Binary => 2,
    };
    let has_projection = if set.projection.is_some() { HAS_PROJECTION } else { 0 };
    let has_attributes = if set.attributes_len > 0 { HAS_ATTRIBUTES } else { 0 };
    put_module_integer(out, set.dim() as u64);
    put_module_integer(out, set.len() as u64);
    put_module_integer(out, quantization | (set.links_max() as u64) << 8);
    put_module_integer(out, has_projection | has_attributes);
    if let Some(projection) = &set.projection {
        put_module_integer(out, projection.input_dim as u64);
        // The rows follow in pieces of their own.
        put_module_string_start(out, 4 * projection.input_dim * set.dim());
    }
}

fn put_element(set: &VectorSet, number: u32, out: &mut BytesMut, compressed: bool) {
    let (element, stored, row) = (set.element(number), set.stored(number), set.rows.vector(number));
    put_module_string(out, element.name(), compressed);
    if set.attributes_len > 0 {
        put_module_string(out, element.attributes().unwrap_or_default(), compressed);
    }
    put_module_string(out, stored.codes, compressed);
    let mut numbers = vec![uid(row), set.graph.level(number) as u64 | NAMES_FARTHEST];
    for level in 0..=set.graph.level(number) {
        let links = set.graph.links(number, level);
        numbers.extend([links.len() as u64, set.graph.capacity(level) as u64]);
        numbers.extend(links.iter().map(|linked| uid(set.rows.vector(*linked))));
        let distances = links.iter().map(|linked| set.rows.distance(row, set.rows.vector(*linked)));
        let farthest = distances.enumerate().max_by(|(_, one), (_, other)| one.total_cmp(other));
        numbers.push(farthest.map_or(0, |(index, distance)| halves(index as u32, distance.to_bits())));
    }
    let range = if set.quantization() == Quantization::Int8 { stored.range } else { 0.0 };
    numbers.push(halves(stored.length.to_bits(), range.to_bits()));
    put_module_integer(out, numbers.len() as u64);
    numbers.into_iter().for_each(|number| put_module_integer(out, number));
}

fn halves(lower: u32, upper: u32) -> u64 {
    u64::from(upper) << 32 | u64::from(lower)
}

/// Reads the header.
pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let size = |number: u64| usize::try_from(number).map_err(|_| MALFORMED);
    let (dim, elements) = (size(reader.module_integer(MALFORMED)?)?, reader.module_integer(MALFORMED)?);
    let (kind, parts) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let quantization = match kind & 0xff {
        0 => Quantization::None,
        1 => Quantization::Int8,
        2 => Quantization::Binary,
        _ => return Err(MALFORMED.into()),
    };
    let links_max = size(kind >> 8)?;
    let projection = if parts & HAS_PROJECTION != 0 {
        let input_dim = size(reader.module_integer(MALFORMED)?)?;
        let matrix = reader.module_string(MALFORMED)?;
        Some(Projection::with_matrix(input_dim, dim, &matrix).ok_or(MALFORMED)?)
    } else {
        None
    };
    let options = VectorSetOptions { dim, quantization, links_max, projection };
    if !options.are_possible() {
        return Err(MALFORMED.into());
    }
    Ok(ValueRead::Partial(Box::new(VectorSetReader {
        set: VectorSet::empty(options, &limits.hasher),
        left: elements,
        has_attributes: parts & HAS_ATTRIBUTES != 0,
        numbers: CowMap::new(),
    })))
}

/// Reads elements one by one.
struct VectorSetReader {
    set: VectorSet,
    left: u64,
    has_attributes: bool,
    /// The elements by their uids in the file. A hash table would stop the server while it grows.
    numbers: CowMap<u64, u32>,
}

impl ElementReader for VectorSetReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        _limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            reader.module_end(MALFORMED)?;
            return Ok(Some(std::mem::take(&mut self.set).into_value()));
        }
        let name = reader.module_string(MALFORMED)?;
        let attributes = if self.has_attributes { reader.module_string(MALFORMED)? } else { Bytes::new() };
        let codes = reader.module_string(MALFORMED)?;
        let count = reader.module_integer(MALFORMED)?;
        let numbers_max = 3 + (LEVEL_MAX + 1) * (3 + self.set.graph.capacity(0));
        if count > numbers_max as u64 {
            return Err(MALFORMED.into());
        }
        let mut numbers = Vec::new();
        for _ in 0..count {
            numbers.push(reader.module_integer(MALFORMED)?);
        }
        self.add(&name, &attributes, &codes, &numbers).ok_or(MALFORMED)?;
        self.left -= 1;
        Ok(None)
    }
}

impl VectorSetReader {
    /// `None` if the element is invalid.
    fn add(&mut self, name: &[u8], attributes: &[u8], codes: &[u8], numbers: &[u64]) -> Option<()> {
        let set = &mut self.set;
        let (&uid, rest) = numbers.split_first()?;
        let (&level_and_flags, rest) = rest.split_first()?;
        let (&[last], mut rest) = rest.split_last_chunk::<1>().map(|(rest, last)| (last, rest))?;
        let level = (level_and_flags & 0xff) as usize;
        let is_new = !set.contains(name) && self.numbers.get(uid).is_none();
        if !is_new || uid >> UID_BITS != 0 || level > LEVEL_MAX || codes.len() != set.rows.format.code_bytes()
        {
            return None;
        }
        let [length, range] = [last as u32, (last >> 32) as u32].map(|bits| finite(f32::from_bits(bits)));
        let row = set.rows.format.row(uid, range, codes);
        let element = set.push_unlinked(row, Element::new(name, attributes, length), level);
        self.numbers.insert(uid, element);
        for level in 0..=level {
            let (&[links, _links_max], after) = rest.split_first_chunk::<2>()?;
            let (links, after) = after.split_at_checked(usize::try_from(links).ok()?)?;
            for linked in links.iter().filter_map(|uid| self.numbers.get(*uid)) {
                let has_room = |end: u32| set.graph.links(end, level).len() < set.graph.capacity(level);
                let is_possible = *linked != element && set.graph.level(*linked) >= level;
                if is_possible
                    && has_room(element)
                    && has_room(*linked)
                    && !set.graph.links(element, level).contains(linked)
                {
                    Arc::make_mut(&mut set.graph).link(element, *linked, level);
                }
            }
            rest = if level_and_flags & NAMES_FARTHEST != 0 { after.get(1..)? } else { after };
        }
        Arc::make_mut(&mut set.graph).add_rank(&*set.rows, element);
        rest.is_empty().then_some(())
    }
}
