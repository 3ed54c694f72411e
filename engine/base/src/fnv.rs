//! FNV-1a with 64 bits: a digest that is the same on every machine and in every release.

/// The digest of no bytes.
pub const EMPTY: u64 = 0xcbf2_9ce4_8422_2325;

#[inline]
pub fn digest(bytes: &[u8]) -> u64 {
    extend(EMPTY, bytes)
}

/// Continues a digest with more bytes.
#[inline]
pub fn extend(digest: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(digest, |digest, byte| (digest ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
