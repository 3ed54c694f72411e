//! Input that holds a long request. Its buffer is shared while the request runs, so that the value, the replication
//! stream and the append-only file can keep a long argument without a copy.

use bytes::{Bytes, BytesMut};

/// A shorter argument is copied, which takes about a millisecond at most.
pub const LONG_BYTES: usize = 2 << 20;

/// How much room to reserve behind `len` bytes of input when `wanted` more are announced. The last read of a long
/// argument may bring `read_bytes` of what follows it, and a buffer that grows for them is copied.
pub fn room_for(len: usize, wanted: usize, read_bytes: usize) -> usize {
    if wanted > 0 && len + wanted >= LONG_BYTES { wanted + read_bytes } else { wanted }
}

/// Takes the input in a form that can be shared, if it is long.
#[inline]
pub fn share(input: &mut BytesMut) -> Option<Bytes> {
    (input.len() >= LONG_BYTES).then(|| std::mem::take(input).freeze())
}

/// What is left of shared input, for further reads. It is copied if an argument before it was kept, or if it is short:
/// a later argument must not hold on to the memory of an earlier request.
pub fn unshare(rest: Bytes) -> BytesMut {
    if rest.len() < LONG_BYTES { BytesMut::from(&rest[..]) } else { rest.into() }
}

/// `arg` without a copy, if it is long and nearly all of `input`. Otherwise it would hold on to much else.
pub fn keep(input: &Bytes, arg: &[u8]) -> Option<Bytes> {
    let (whole, part) = (input.as_ptr_range(), arg.as_ptr_range());
    let is_within = whole.start <= part.start && part.end <= whole.end;
    (is_within && arg.len() >= LONG_BYTES.max(input.len() / 8 * 7)).then(|| input.slice_ref(arg))
}
