//! The CRC-64 of RDB files and DUMP payloads: the Jones polynomial, reflected, with initial value zero and no final
//! inversion. So a finished checksum is also the state from which it continues.

use crc_fast::{CrcAlgorithm, Digest};

use crate::work::{self, Work};

/// Continues the checksum `crc` with `bytes`. A new checksum starts from zero.
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
    work::count(Work::HashedByte, bytes.len());
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc64Redis, crc);
    digest.update(bytes);
    digest.finalize()
}
