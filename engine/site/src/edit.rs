//! Edits: changes of one place within a value, such as a member of a JSON document or a sample of a time
//! series. They let concurrent changes of one value merge, where sending the whole value would keep only the
//! last.
//!
//! ```text
//! edit:  segments of the path | number of the operation | its fields, in their order
//! ```

use std::ops::Range;

use crate::codec::{Put, Reader};
use crate::effect::{Change, Effect};

/// The most segments in a path. A path is no longer than a document is deep, plus one segment for the type.
pub(crate) const PATH_MAX: usize = 520;

/// One step on the path to a place within a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Segment<'a> {
    Name(&'a [u8]),
    /// An item of a sequence, or a gap between items, given by the number of items that follow it.
    FromEnd(usize),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Number {
    Int(i64),
    Float(f64),
}

/// What an [`Edit`] does at its place.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Operation<'a> {
    /// Gives a name a content, whether it had one or not.
    Put(&'a [u8]),
    /// Works like [`Operation::Put`] where names keep the order in which they were added. The number says how
    /// many names belong after this one. It is not sent: each site counts them when it merges the edit.
    Add(&'a [u8], usize),
    /// Replaces the content of a place that exists.
    Set(&'a [u8]),
    /// Inserts a new item into a gap.
    Insert(&'a [u8]),
    Remove,
    /// Adds `by` to the number at the place, which was `from` at the author.
    Increment {
        from: Number,
        by: Number,
    },
    /// An edit that commutes with all other edits of its value, such as an addition to a filter or a sketch.
    Commuting(&'a [u8]),
    /// Changes some bytes of a string. The [`Undo`] reverts that at the author's site.
    Patch(Patch<'a>, Undo<'a>),
    /// Says that the preceding edits have removed the last member, and with it the key. The key is missing
    /// for as long as it has no member, unless a later edit has seen this one. The bytes are the `remains` of
    /// [`crate::Store::edit`].
    Emptied(&'a [u8]),
}

/// A change of some bytes of a string, which grows as far as it needs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Patch<'a> {
    Append(&'a [u8]),
    Range(u32, &'a [u8]),
    Bit(u32, bool),
    /// Sets the big-endian integer of `width` bits that begins at `bit`, or adds to it. A sum wraps around, so
    /// the sign makes no difference. This patch is used from the eighth protocol on.
    Integer {
        bit: u32,
        width: u8,
        number: u64,
        adds: bool,
    },
}

/// What is needed to revert a [`Patch`]: the length of the string before it, and the bytes that it overwrote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Undo<'a> {
    pub len: usize,
    pub overwritten: &'a [u8],
}

/// An operation, and the path to the place at which it applies.
#[derive(Clone, PartialEq, Debug)]
pub struct Edit<'a> {
    pub path: Vec<Segment<'a>>,
    pub operation: Operation<'a>,
}

/// A reading of a hybrid logical clock. Stamps order edits by their time, but never put an edit before one
/// that its author had seen, even if the clocks of the sites differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Stamp(pub u64);

impl Stamp {
    /// How many stamps fit into a millisecond before the logical clock runs ahead of the real one.
    const PER_MS: u64 = 1 << 7;
    const MAX: u64 = 1 << 62;

    /// The stamp for a new edit, if `self` is the greatest stamp that its author has seen.
    pub fn next(self, unix_ms: u64) -> Stamp {
        Stamp(self.0.saturating_add(1).max(unix_ms.saturating_mul(Stamp::PER_MS)).min(Stamp::MAX))
    }

    /// Advances the clock to the stamp of `effect`, so that this site's later edits are ordered after it.
    #[inline]
    pub(crate) fn observe(&mut self, effect: &Effect<'_>) {
        if let Change::Edit { stamp, .. } | Change::Expired(stamp) | Change::GenerationExpired { stamp, .. } =
            effect.change
        {
            *self = stamp.max(*self);
        }
    }
}

impl Edit<'_> {
    /// Whether the path has an index, which can name another item at a site with other edits. An insert at
    /// the end of a sequence does not count, since the end is the same place for every site.
    pub fn has_index(&self) -> bool {
        let path = match (self.operation, &self.path[..]) {
            (Operation::Insert(_), [path @ .., Segment::FromEnd(0)]) | (_, path) => path,
        };
        path.iter().any(|segment| matches!(segment, Segment::FromEnd(_)))
    }
}

impl Number {
    /// Adds `amount`. Sums of integers wrap around, so that additions commute. An amount that would make a
    /// float infinite is left out.
    pub fn plus(self, amount: Number) -> Number {
        match (self, amount) {
            (Number::Int(one), Number::Int(other)) => Number::Int(one.wrapping_add(other)),
            _ => {
                let sum = self.to_f64() + amount.to_f64();
                if sum.is_finite() { Number::Float(sum) } else { self }
            }
        }
    }

    pub fn to_f64(self) -> f64 {
        match self {
            Number::Int(number) => number as f64,
            Number::Float(number) => number,
        }
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        out.flag(matches!(self, Number::Float(_)));
        match self {
            Number::Int(number) => out.signed(number),
            // The bits of a round number end in zeros. With the bytes swapped, its varint is short.
            Number::Float(number) => out.number(number.to_bits().swap_bytes()),
        }
    }

    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Number> {
        let is_float = from.flag()?;
        if !is_float {
            return from.signed().map(Number::Int);
        }
        let number = f64::from_bits(from.number()?.swap_bytes());
        if number.is_finite() { Some(Number::Float(number)) } else { None }
    }
}

impl<'a> Patch<'a> {
    /// The greatest offset of a [`Patch::Range`]: the last byte that a [`Patch::Bit`] can reach.
    pub const OFFSET_MAX: u32 = u32::MAX / 8;

    /// The patches that give `string` the set bits of `bitmap`, and at least its length.
    pub(crate) fn uniting(string: &[u8], bitmap: &[u8]) -> impl Iterator<Item = Patch<'static>> {
        let is_set = |bit: &usize| bitmap[bit / 8] & 0x80 >> (bit % 8) != 0;
        let bytes = (0..bitmap.len()).filter(|at| bitmap[*at] != 0);
        // A patch of the last bit, set or not, makes the string as long as the bitmap.
        let last = if bitmap.len() > string.len() { Some(bitmap.len() * 8 - 1) } else { None };
        let bits = bytes.flat_map(|at| at * 8..at * 8 + 8).filter(is_set).chain(last);
        bits.map(move |bit| Patch::Bit(bit as u32, is_set(&bit)))
    }

    /// The bytes that the patch writes in a string of length `len`.
    fn range(self, len: usize) -> Range<usize> {
        match self {
            Patch::Append(bytes) => len..len + bytes.len(),
            Patch::Range(offset, bytes) => offset as usize..offset as usize + bytes.len(),
            Patch::Bit(bit, _) => bit as usize / 8..bit as usize / 8 + 1,
            Patch::Integer { bit, width, .. } => {
                bit as usize / 8..(bit as usize + usize::from(width)).div_ceil(8)
            }
        }
    }

    pub fn undo_for(self, string: &[u8]) -> Undo<'_> {
        let len = string.len();
        let range = self.range(len);
        Undo { len, overwritten: &string[range.start.min(len)..range.end.min(len)] }
    }

    pub(crate) fn undo(self, string: &mut Vec<u8>, undo: Undo<'_>) {
        string.truncate(undo.len);
        let start = self.range(string.len()).start;
        string.iter_mut().skip(start).zip(undo.overwritten).for_each(|(byte, old)| *byte = *old);
    }

    pub(crate) fn apply(self, string: &mut Vec<u8>) {
        let range = self.range(string.len());
        string.resize(string.len().max(range.end), 0);
        match self {
            Patch::Append(bytes) | Patch::Range(_, bytes) => string[range].copy_from_slice(bytes),
            Patch::Bit(bit, true) => string[range.start] |= 0x80 >> (bit % 8),
            Patch::Bit(bit, false) => string[range.start] &= !(0x80 >> (bit % 8)),
            Patch::Integer { bit, width, number, adds } => {
                let bytes = &mut string[range];
                let old = bytes.iter().fold(0, |all, byte| all << 8 | u128::from(*byte));
                let shift = 8 * bytes.len() - bit as usize % 8 - usize::from(width);
                let mask = ((1_u128 << width) - 1) << shift;
                let base = if adds { old & mask } else { 0 };
                let new = old & !mask | (base + (u128::from(number) << shift)) & mask;
                let len = bytes.len();
                bytes.copy_from_slice(&new.to_be_bytes()[16 - len..]);
            }
        }
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let integer;
        let (sort, offset, bytes) = match self {
            Patch::Integer { bit, width, number, adds } => {
                integer = [&[width][..], &number.to_be_bytes()].concat();
                (4 + u8::from(adds), bit, &integer[..])
            }
            Patch::Bit(bit, is_set) => (u8::from(is_set), bit, &[][..]),
            Patch::Append(bytes) => (2, 0, bytes),
            Patch::Range(offset, bytes) => (3, offset, bytes),
        };
        out.push(sort);
        out.number(offset.into());
        out.string(bytes);
    }

    pub(crate) fn read(from: &mut Reader<'a>) -> Option<Patch<'a>> {
        match (from.number()?, u32::try_from(from.number()?).ok()?, from.string()?) {
            (is_set @ (0 | 1), bit, _) => Some(Patch::Bit(bit, is_set == 1)),
            (2, _, bytes) => Some(Patch::Append(bytes)),
            (3, offset @ ..=Patch::OFFSET_MAX, bytes) => Some(Patch::Range(offset, bytes)),
            (sort @ (4 | 5), bit, &[width @ 1..=64, ref number @ ..]) => {
                let number = u64::from_be_bytes(number.try_into().ok()?);
                Some(Patch::Integer { bit, width, number, adds: sort == 5 })
            }
            _ => None,
        }
    }
}

impl<'a> Edit<'a> {
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        // The lowest bit of a segment's first number tells the length of a name from an index.
        out.list(&self.path, |out, segment| match *segment {
            Segment::Name(name) => {
                out.number(2 * name.len() as u64);
                out.extend_from_slice(name);
            }
            Segment::FromEnd(behind) => out.number(2 * behind as u64 + 1),
        });
        let (number, bytes) = match self.operation {
            Operation::Put(bytes) => (0, bytes),
            Operation::Add(bytes, _) => (1, bytes),
            Operation::Set(bytes) => (2, bytes),
            Operation::Insert(bytes) => (3, bytes),
            Operation::Commuting(bytes) => (4, bytes),
            Operation::Remove => (5, &[][..]),
            Operation::Increment { .. } => (6, &[][..]),
            Operation::Patch(..) => (7, &[][..]),
            Operation::Emptied(remains) => (8, remains),
        };
        out.push(number);
        out.extend_from_slice(bytes);
        match self.operation {
            Operation::Increment { from, by } => {
                [from, by].into_iter().for_each(|number| number.write(&mut out))
            }
            Operation::Patch(patch, undo) => {
                patch.write(&mut out);
                out.number(undo.len as u64);
                out.string(undo.overwritten);
            }
            _ => {}
        }
        out
    }

    pub fn read(bytes: &'a [u8]) -> Option<Edit<'a>> {
        let from = &mut Reader(bytes);
        let path: Vec<Segment<'a>> = from.list(|from| match from.index()? {
            even if even % 2 == 0 => from.0.split_off(..even / 2).map(Segment::Name),
            odd => u32::try_from(odd / 2).ok().map(|behind| Segment::FromEnd(behind as usize)),
        })?;
        let operation = match from.number()? {
            0 => Operation::Put(from.0),
            1 => Operation::Add(from.0, 0),
            2 => Operation::Set(from.0),
            3 => Operation::Insert(from.0),
            4 => Operation::Commuting(from.0),
            5 => Operation::Remove,
            6 => Operation::Increment { from: Number::read(from)?, by: Number::read(from)? },
            7 => {
                Operation::Patch(Patch::read(from)?, Undo { len: from.index()?, overwritten: from.string()? })
            }
            8 => Operation::Emptied(from.0),
            _ => return None,
        };
        if path.len() > PATH_MAX {
            return None;
        }
        Some(Edit { path, operation })
    }
}
