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

/// For the elements of a concurrent set, whose EF is not known.
pub(super) const CANDIDATES: usize = 200;

/// `candidates` is the EF of VADD.
pub(super) fn put_vector(edits: &mut Edits, set: &VectorSet, name: &[u8], candidates: usize) {
    if let Some(bytes) = element(set, name, candidates) {
        push(edits, Type::VectorSet, &[Segment::Name(name)], Operation::Put(&bytes));
    }
}

/// Puts all elements of `other` into `set`. `None` if they have another shape.
pub(super) fn put_vectors(edits: &mut Edits, set: &VectorSet, other: &VectorSet) -> Option<()> {
    (shape(set) == shape(other))
        .then(|| other.names_from(|_| false).for_each(|name| put_vector(edits, other, name, CANDIDATES)))
}

/// What vectors must have in common to be compared.
fn shape(set: &VectorSet) -> Vec<u8> {
    let mut out = Vec::new();
    let numbers = [set.dim(), set.quantization() as usize, set.projection().map_or(0, |it| it.input_dim)];
    numbers.into_iter().for_each(|number| out.number(number as u64));
    out
}

fn element(set: &VectorSet, name: &[u8], candidates: usize) -> Option<Vec<u8>> {
    let (vector, mut out) = (set.stored_vector(name)?, shape(set));
    out.number(candidates as u64);
    [vector.length, vector.range].into_iter().for_each(|number| out.number(number.to_bits().into()));
    out.string(vector.codes);
    out.extend_from_slice(set.attributes(name).unwrap_or_default());
    Some(out)
}

fn put(set: &mut VectorSet, name: &[u8], element: &[u8]) -> Option<()> {
    let from = &mut Reader(element.strip_prefix(&shape(set)[..])?);
    let candidates = from.index().filter(|candidates| (1..=1 << 20).contains(candidates))?;
    let [length, range] = [from.number()?, from.number()?].map(|bits| f32::from_bits(bits as u32));
    let vector = StoredVector { codes: from.string()?, length, range };
    set.insert_stored(name, vector, from.0, candidates).then_some(())
}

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
    match operation {
        Operation::Put(element) if put(set, name, element).is_some() => {}
        Operation::Set(attributes) => set.set_attributes(name, attributes).then_some(())?,
        // A vector of another shape cannot be shown, but it has replaced the element.
        Operation::Put(_) | Operation::Remove => set.remove(name).then_some(())?,
        _ => return None,
    }
    if set.is_empty() {
        *remains = self::remains(set);
    }
    Some(())
}

/// What brings it back once it is empty.
pub(super) fn remains(set: &VectorSet) -> Vec<u8> {
    let mut remains = [b"v".to_vec(), shape(set)].concat();
    remains.number(set.links_max() as u64);
    remains.extend(set.matrix_bytes());
    remains
}

fn options_in(remains: &[u8]) -> Option<VectorSetOptions> {
    let from = &mut Reader(remains.strip_prefix(b"v")?);
    let (dim, quantization, input_dim, links_max) =
        (from.index()?, from.index()?, from.index()?, from.index()?);
    let quantization = *[Quantization::None, Quantization::Int8, Quantization::Binary].get(quantization)?;
    let options = VectorSetOptions {
        dim,
        quantization,
        links_max,
        projection: Projection::with_matrix(input_dim, dim, from.0),
    };
    options.are_possible().then_some(options)
}

pub(super) fn unite(set: &mut VectorSet, other: &VectorSet) {
    for name in other.names_from(|_| false) {
        if !set.contains(name) {
            element(other, name, CANDIDATES).and_then(|element| put(set, name, &element));
        }
    }
}
