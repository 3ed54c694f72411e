//! Edits of arrays. An element is named by its index. The empty name stands for the index at which the last
//! element was inserted.

use squall_site::{Operation, Segment};
use squall_store::Array;
use squall_store::array::INDEX_MAX;

use super::number_in;

/// Encodes the index of the last insert, which is empty if there was none.
pub(super) fn last_inserted(array: &Array) -> Vec<u8> {
    array.last_inserted.into_iter().flat_map(u64::to_be_bytes).collect()
}

/// The bytes from which the array is rebuilt once it is empty.
pub(super) fn remains(array: &Array) -> Vec<u8> {
    [&b"a"[..], &last_inserted(array)].concat()
}

/// Applies an edit to an array. An empty array is one that the caller has just created for a missing key. It
/// takes the edit only if `remains` show that the key was emptied, and not deleted.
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
    // Concurrent removals can empty an array that no site has seen empty, and another element may still be on
    // its way.
    if array.is_empty() {
        *remains = self::remains(array);
    }
    Some(())
}

/// Adds to `array` the elements at the indexes that only `other` has.
pub(super) fn unite(array: &mut Array, other: &Array) {
    for (index, value) in other.range(0, INDEX_MAX) {
        if array.get(index).is_none() {
            array.set(index, &value.to_vec());
        }
    }
}
