//! BITCOUNT and BITPOS: count the bits in a range of a string, and find the first one that is set or clear.

use fearless_simd::{Level, dispatch};
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_resp::one_of;
use squall_store::work::{self, Work};

use super::read_string;

/// A range as clients write it: both ends are included, and negative positions count from the end.
#[derive(Clone, Copy)]
pub struct StringRange {
    pub start: i64,
    pub end: i64,
    pub in_bits: bool,
}

/// The bits `first..end` of a string.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BitRange {
    pub first: u64,
    pub end: u64,
}

pub(super) fn bitcount(context: &mut DataContext<'_>) -> CommandResult {
    let part = match context.args.len() {
        2 => StringRange { start: 0, end: -1, in_bits: false },
        4 | 5 => {
            let (start, end) = (context.integer(2)?, context.integer(3)?);
            StringRange { start, end, in_bits: unit_at(context, 4)? }
        }
        _ => return Err(CommandError::Syntax),
    };
    // Two negative positions before the start of the string would both become zero.
    let is_backwards = part.start < 0 && part.end < 0 && part.start > part.end;
    let count = read_string(context, |bytes| match part.resolve(bytes) {
        Some(range) if !is_backwards => count_ones(bytes, range),
        _ => 0,
    })?;
    context.reply.integer(count as i64);
    Ok(())
}

pub(super) fn bitpos(context: &mut DataContext<'_>) -> CommandResult {
    let wanted = match context.integer(2)? {
        0 => false,
        1 => true,
        _ => return Err(CommandError::line("ERR The bit argument must be 1 or 0.")),
    };
    let words = context.args.len();
    if words > 6 {
        return Err(CommandError::Syntax);
    }
    let start = if words > 3 { context.integer(3)? } else { 0 };
    let in_bits = unit_at(context, 5)?;
    let end = if words > 4 { context.integer(4)? } else { -1 };
    let part = StringRange { start, end, in_bits };
    let key = context.arg(1);
    let position = match context.data.lookup_read(context.db, key) {
        None => (!wanted).then_some(0),
        Some(entry) => {
            let mut digits = itoa::Buffer::new();
            let bytes = string_of(entry)?.as_bytes(&mut digits);
            // A string is followed by zeros, unless the client limited the range.
            let beyond = (!wanted && words < 5).then_some(bytes.len() as u64 * 8);
            part.resolve(bytes).and_then(|range| find_first_bit(bytes, range, wanted).or(beyond))
        }
    };
    context.reply.integer(position.map_or(-1, |position| position as i64));
    Ok(())
}

/// Whether the argument at `index` is `BIT`. Without it, the range is in bytes.
fn unit_at(context: &DataContext<'_>, index: usize) -> Result<bool, CommandError> {
    let Some(unit) = context.args.get(index) else { return Ok(false) };
    one_of(unit, &[("BYTE", false), ("BIT", true)]).ok_or(CommandError::Syntax)
}

impl StringRange {
    /// Converts to a range of bits. `None` if it is empty.
    pub fn resolve(self, bytes: &[u8]) -> Option<BitRange> {
        let len = bytes.len() as i64 * if self.in_bits { 8 } else { 1 };
        let from_end = |index: i64| if index < 0 { len.saturating_add(index).max(0) } else { index };
        let (start, end) = (from_end(self.start), from_end(self.end).min(len - 1));
        if start > end {
            return None;
        }
        let scale = if self.in_bits { 1 } else { 8 };
        Some(BitRange { first: start as u64 * scale, end: (end as u64 + 1) * scale })
    }
}

/// A byte of which only some bits belong to the range: its index and a mask.
type PartialByte = Option<(usize, u8)>;

impl BitRange {
    /// Splits the range into a partial first byte, whole bytes, and a partial last byte.
    fn split(self) -> (PartialByte, std::ops::Range<usize>, PartialByte) {
        let (first, last) = ((self.first / 8) as usize, (self.end / 8) as usize);
        let (head, tail) = (0xffu8 >> (self.first % 8), !(0xffu8 >> (self.end % 8)));
        if first == last {
            return (Some((first, head & tail)), first..first, None);
        }
        let ragged_head = (head != 0xff).then_some((first, head));
        let ragged_tail = (tail != 0).then_some((last, tail));
        (ragged_head, first + usize::from(ragged_head.is_some())..last, ragged_tail)
    }
}

pub fn count_ones(bytes: &[u8], range: BitRange) -> u64 {
    let (head, whole, tail) = range.split();
    let count_partial = |end: PartialByte| end.map_or(0, |(at, mask)| (bytes[at] & mask).count_ones());
    let (words, rest) = bytes[whole].as_chunks::<8>();
    work::count(Work::ScannedByte, size_of_val(words));
    let in_words = dispatch!(Level::new(), _ => ones_in(words));
    let in_rest: u32 = rest.iter().map(|byte| byte.count_ones()).sum();
    in_words + u64::from(in_rest + count_partial(head) + count_partial(tail))
}

#[inline(always)]
fn ones_in(words: &[[u8; 8]]) -> u64 {
    // A check for overflow would keep the loop from using vector instructions.
    let mut sum = 0_u64;
    for word in words {
        sum = sum.wrapping_add(u64::from_ne_bytes(*word).count_ones().into());
    }
    sum
}

/// The first bit in the range with the value `wanted`.
pub fn find_first_bit(bytes: &[u8], range: BitRange, wanted: bool) -> Option<u64> {
    let flip = if wanted { 0 } else { 0xff };
    let (head, whole, tail) = range.split();
    let count_partial = |end: PartialByte| {
        let (at, mask) = end?;
        let found = (bytes[at] ^ flip) & mask;
        (found != 0).then(|| at as u64 * 8 + u64::from(found.leading_zeros()))
    };
    let within = || {
        let start = whole.start;
        let at = start + position_unequal(&bytes[whole.clone()], flip)?;
        Some(at as u64 * 8 + u64::from((bytes[at] ^ flip).leading_zeros()))
    };
    count_partial(head).or_else(within).or_else(|| count_partial(tail))
}

/// The position of the first byte that is not `filler`.
fn position_unequal(bytes: &[u8], filler: u8) -> Option<usize> {
    let skipped = dispatch!(Level::new(), _ => filled_len(bytes, filler));
    work::count(Work::ScannedByte, skipped);
    Some(skipped + bytes[skipped..].iter().position(|byte| *byte != filler)?)
}

/// The length of the whole blocks at the beginning that have only `filler`.
#[inline(always)]
fn filled_len(bytes: &[u8], filler: u8) -> usize {
    const BLOCK_BYTES: usize = 128;
    let blocks = bytes.as_chunks::<BLOCK_BYTES>().0;
    for (index, block) in blocks.iter().enumerate() {
        if block.iter().fold(0, |differing, byte| differing | byte ^ filler) != 0 {
            return index * BLOCK_BYTES;
        }
    }
    size_of_val(blocks)
}
