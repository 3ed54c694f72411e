//! Fast comparison and copying of short texts such as keys, members and fields: for them a call of the C library
//! takes longer than the work itself.

/// Whether both texts are equal.
#[inline]
pub fn bytes_equal(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    match (ends::<8>(one), ends::<8>(other)) {
        (Some(ends), Some(others)) if one.len() <= 16 => ends == others,
        (Some(_), Some(_)) if one.len() <= 32 => ends::<16>(one) == ends::<16>(other),
        (Some(_), Some(_)) => one == other,
        _ => match (ends::<4>(one), ends::<4>(other)) {
            (Some(ends), Some(others)) => ends == others,
            _ => one.iter().zip(other).all(|(a, b)| a == b),
        },
    }
}

/// The first and the last `N` bytes of a text; they may overlap.
#[inline]
fn ends<const N: usize>(text: &[u8]) -> Option<([u8; N], [u8; N])> {
    Some((*text.first_chunk()?, *text.last_chunk()?))
}

/// Prefixes up to this length are copied as one block of constant length, which needs no call.
const BLOCK_BYTES: usize = 32;

/// Copies a text into a place of the same length.
#[inline(always)]
pub(crate) fn copy_bytes(text: &[u8], place: &mut [u8]) {
    match text.len() {
        0 => {}
        1 => place[0] = text[0],
        2..4 => copy_ends::<2>(text, place),
        4..8 => copy_ends::<4>(text, place),
        8..16 => copy_ends::<8>(text, place),
        16..=32 => copy_ends::<16>(text, place),
        _ => copy_by_call(text, place),
    }
}

/// Copies the first and the last `N` bytes of a text, which cover all of it.
#[inline(always)]
fn copy_ends<const N: usize>(text: &[u8], place: &mut [u8]) {
    let (first, last) = ends::<N>(text).expect("the text has that many bytes");
    *place.first_chunk_mut().expect("the place is as long as the text") = first;
    *place.last_chunk_mut().expect("the place is as long as the text") = last;
}

/// Copies the first `len` bytes of `source` to the start of `target`. Later bytes of `target` may be overwritten too.
#[inline(always)]
pub(crate) fn copy_prefix(source: &[u8], target: &mut [u8], len: usize) {
    match (source.first_chunk::<BLOCK_BYTES>(), target.first_chunk_mut::<BLOCK_BYTES>()) {
        (Some(block), Some(place)) if len <= BLOCK_BYTES => *place = *block,
        _ => copy_by_call(&source[..len], &mut target[..len]),
    }
}

/// Appends the first `len` bytes of `source` to `out`.
#[inline(always)]
pub(crate) fn append_prefix(source: &[u8], out: &mut Vec<u8>, len: usize) {
    // The surplus of a block must not make `out` grow, since its capacity counts as used memory.
    let has_room = out.capacity() - out.len() >= BLOCK_BYTES;
    match source.first_chunk::<BLOCK_BYTES>() {
        Some(block) if len <= BLOCK_BYTES && has_room => {
            let end = out.len() + len;
            out.extend_from_slice(block);
            out.truncate(end);
        }
        _ => out.extend_from_slice(&source[..len]),
    }
}

/// If this were inlined, the compiler would merge it with the copies of constant length into one call.
#[inline(never)]
fn copy_by_call(text: &[u8], place: &mut [u8]) {
    place.copy_from_slice(text);
}
