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

/// Copies the first `len` bytes of `source` to the start of `target`. Later bytes of `target` may be overwritten too,
/// because a copy of constant length needs no call.
#[inline(always)]
pub(crate) fn copy_prefix(source: &[u8], target: &mut [u8], len: usize) {
    const BLOCK_BYTES: usize = 32;
    match (source.first_chunk::<BLOCK_BYTES>(), target.first_chunk_mut::<BLOCK_BYTES>()) {
        (Some(block), Some(place)) if len <= BLOCK_BYTES => *place = *block,
        _ => target[..len].copy_from_slice(&source[..len]),
    }
}
