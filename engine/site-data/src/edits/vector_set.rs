//! Edits of vector sets. An element is put with its stored vector, and each site links it into its own graph.
//!
//! ```text
//! element:  shape of the set | candidates | length and range | codes | attributes
//! shape:    dimension | quantisation | dimension of the input, if it is projected
//! ```

use squall_site::codec::{Put, Reader};
use squall_site::{Operation, Segment};
use squall_store::{EncodingLimits, Projection, Quantization, StoredVector, VectorSet, VectorSetOptions};

use super::{Edits, Type, push};

/// The EF with which elements are linked when that of their VADD is not known, as for those of a concurrent
/// set.
pub(super) const CANDIDATES: usize = 200;

/// Encodes the element `name` as the set has stored it. `candidates` is the EF of VADD.
pub(super) fn put_vector(edits: &mut Edits, set: &VectorSet, name: &[u8], candidates: usize) {
    if let Some(bytes) = element(set, name, candidates) {
        push(edits, Type::VectorSet, &[Segment::Name(name)], Operation::Put(&bytes));
    }
}

/// Encodes the edits that put all elements of `other` into `set`. Returns `None` if the two differ in shape.
pub(super) fn put_vectors(edits: &mut Edits, set: &VectorSet, other: &VectorSet) -> Option<()> {
    if shape(set) != shape(other) {
        return None;
    }
    other.names_from(|_| false).for_each(|name| put_vector(edits, other, name, CANDIDATES));
    Some(())
}

/// Encodes what vectors must have in common to be compared.
fn shape(set: &VectorSet) -> Vec<u8> {
    let mut out = Vec::new();
    let numbers = [set.dim(), set.quantization() as usize, set.projection().map_or(0, |it| it.input_dim)];
    numbers.into_iter().for_each(|number| out.number(number as u64));
    out
}

/// Encodes an element in the format above. `None` if the set lacks it.
fn element(set: &VectorSet, name: &[u8], candidates: usize) -> Option<Vec<u8>> {
    let vector = set.stored_vector(name)?;
    let mut out = shape(set);
    out.number(candidates as u64);
    [vector.length, vector.range].into_iter().for_each(|number| out.number(number.to_bits().into()));
    out.string(vector.codes);
    out.extend_from_slice(set.attributes(name).unwrap_or_default());
    Some(out)
}

/// Inserts an encoded element. Returns `None` if it is malformed, or has another shape than the set.
fn put(set: &mut VectorSet, name: &[u8], element: &[u8]) -> Option<()> {
    let from = &mut Reader(element.strip_prefix(&shape(set)[..])?);
    let candidates = from.index().filter(|candidates| (1..=1 << 20).contains(candidates))?;
    let length = f32::from_bits(from.number()? as u32);
    let range = f32::from_bits(from.number()? as u32);
    let vector = StoredVector { codes: from.string()?, length, range };
    set.insert_stored(name, vector, from.0, candidates).then_some(())
}

/// Applies an edit to a vector set. An empty set is one that the caller has just created for a missing key.
/// It takes the edit only if `remains` show that the key was emptied, and not deleted.
pub(super) fn apply(
    set: &mut VectorSet,
    path: &[Segment<'_>],
    operation: Operation<'_>,
    remains: &mut Vec<u8>,
    limits: &EncodingLimits,
) -> Option<()> {
    let [Segment::Name(name)] = path else { return None };
    if set.is_empty() {
        *set = VectorSet::empty(options_in(remains)?, &limits.hasher);
    }
    let has_changed = match operation {
        Operation::Put(element) if put(set, name, element).is_some() => true,
        Operation::Set(attributes) => set.set_attributes(name, attributes),
        // A vector of another shape cannot be shown, but it has still replaced the element of its name.
        Operation::Put(_) | Operation::Remove => set.remove(name),
        _ => false,
    };
    if !has_changed {
        return None;
    }
    if set.is_empty() {
        *remains = self::remains(set);
    }
    Some(())
}

/// The bytes from which the set is rebuilt once it is empty: its shape, its number of links and its
/// projection.
pub(super) fn remains(set: &VectorSet) -> Vec<u8> {
    let mut remains = [b"v".to_vec(), shape(set)].concat();
    remains.number(set.links_max() as u64);
    remains.extend(set.matrix_bytes());
    remains
}

/// Decodes the options in the remains of a set. `None` if there are no remains, or if they are malformed.
fn options_in(remains: &[u8]) -> Option<VectorSetOptions> {
    let from = &mut Reader(remains.strip_prefix(b"v")?);
    let dim = from.index()?;
    let quantization = from.index()?;
    let input_dim = from.index()?;
    let links_max = from.index()?;
    let quantization = *[Quantization::None, Quantization::Int8, Quantization::Binary].get(quantization)?;
    let options = VectorSetOptions {
        dim,
        quantization,
        links_max,
        projection: Projection::with_matrix(input_dim, dim, from.0),
    };
    options.are_possible().then_some(options)
}

/// Adds to `set` the elements that only `other` has. Those of another shape are lost.
pub(super) fn unite(set: &mut VectorSet, other: &VectorSet) {
    for name in other.names_from(|_| false) {
        if !set.contains(name) {
            element(other, name, CANDIDATES).and_then(|element| put(set, name, &element));
        }
    }
}
