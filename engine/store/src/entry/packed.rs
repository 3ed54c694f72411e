//! Small lists, sets and sorted sets in the block of their entry, next to the key.
//!
//! They are stored as the elements of their listpack, without its header, its end and the lengths for reading
//! backwards; a set of integers as it is. Commands work on an unpacked copy. For so few elements, that takes about
//! as long as the cache miss of a second allocation would.

use super::{DataType, Value};
use crate::list::List;
use crate::listpack::Listpack;
use crate::set::Set;
use crate::set::intset::IntSet;
use crate::zset::ZSet;

/// The longest listpack in an entry's own block. With the key it then fits into 512 bytes: for larger blocks, the
/// allocator's size classes are so far apart that two blocks may take less.
pub(crate) const SMALL_BYTES_MAX: usize = 448;
/// More elements would take too long to unpack.
const ELEMENTS_MAX: usize = 48;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PackedKind {
    List,
    Set,
    IntSet,
    ZSet,
}

/// A collection in an entry's block.
#[derive(Clone, Copy, Debug)]
pub struct Packed<'a> {
    pub(crate) kind: PackedKind,
    pub(super) bytes: &'a [u8],
}

/// Memory to pack into.
pub(crate) type PackBuffer = [u8; SMALL_BYTES_MAX];

impl PackedKind {
    pub(crate) fn data_type(self) -> DataType {
        match self {
            PackedKind::List => DataType::List,
            PackedKind::Set | PackedKind::IntSet => DataType::Set,
            PackedKind::ZSet => DataType::ZSet,
        }
    }
}

impl<'a> Packed<'a> {
    /// `None` if the value is of another type, or too large.
    pub(crate) fn of(value: &'a Value, buffer: &'a mut PackBuffer) -> Option<Packed<'a>> {
        let (kind, listpack) = match value {
            Value::List(list) => (PackedKind::List, list.listpack()?),
            Value::ZSet(zset) => (PackedKind::ZSet, zset.listpack()?),
            Value::Set(set) => match set.integers() {
                Some(integers) => {
                    let bytes = integers.as_block();
                    return (bytes.len() <= SMALL_BYTES_MAX)
                        .then_some(Packed { kind: PackedKind::IntSet, bytes });
                }
                None => (PackedKind::Set, set.listpack()?),
            },
            _ => return None,
        };
        let is_small = listpack.byte_len() <= SMALL_BYTES_MAX && listpack.len() <= ELEMENTS_MAX;
        is_small.then(|| Packed { kind, bytes: listpack.write_elements(buffer) })
    }

    /// The collection, in the memory of `buffer`.
    pub(crate) fn unpack(self, buffer: Vec<u8>) -> Value {
        let listpack = |buffer| Listpack::from_elements(buffer, self.bytes, ELEMENTS_MAX);
        match self.kind {
            PackedKind::List => Value::List(List::of_listpack(listpack(buffer))),
            PackedKind::Set => Value::Set(Set::of_listpack(listpack(buffer))),
            PackedKind::IntSet => Value::Set(Set::of_integers(IntSet::copied_into(buffer, self.bytes))),
            PackedKind::ZSet => Value::ZSet(ZSet::of_listpack(listpack(buffer))),
        }
    }
}
