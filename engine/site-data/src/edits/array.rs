//! Edits of arrays. An element is named by its index. The empty name stands for where the last one was inserted.

use squall_site::{Operation, Segment};
use squall_store::Array;
use squall_store::array::INDEX_MAX;

use super::number_in;

pub(super) fn last_inserted(array: &Array) -> Vec<u8> {
    array.last_inserted.into_iter().flat_map(u64::to_be_bytes).collect()
}

/// What brings it back once it is empty.
pub(super) fn remains(array: &Array) -> Vec<u8> {
    [&b"a"[..], &last_inserted(array)].concat()
}

pub(super) fn apply(
    array: &mut Array,
    path: &[Segment<'_>],
    operation: Operation<'_>,
    remains: &mut Vec<u8>,
) -> Option<()> {
    let [Segment::Name(name)] = path else { return None };
    if array.is_empty() {
        array.last_inserted = number_in(remains.strip_prefix(b"a")?);
    }
    match (number_in(name).filter(|index| *index <= INDEX_MAX), operation) {
        (None, Operation::Put(index)) => array.last_inserted = number_in(index).filter(|it| *it <= INDEX_MAX),
        (Some(index), Operation::Put(value)) => _ = array.set(index, value),
        (Some(index), Operation::Remove) => _ = array.remove(index, index),
        _ => return None,
    }
    if array.is_empty() {
        *remains = self::remains(array);
    }
    Some(())
}

pub(super) fn unite(array: &mut Array, other: &Array) {
    for (index, value) in other.range(0, INDEX_MAX) {
        if array.get(index).is_none() {
            array.set(index, &value.to_vec());
        }
    }
}
