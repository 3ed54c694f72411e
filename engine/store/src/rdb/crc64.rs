//! CRC-64 with the polynomial of RDB files and DUMP payloads: the Jones polynomial, reflected, with initial
//! value zero and no final inversion. Eight tables process eight bytes at a time. Processors that have a
//! carry-less multiplication first fold the input into a single block with the same checksum.

use crate::work::{self, Work};

/// The polynomial 0xad93d23594c935a9 with its bits reversed.
const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

const TABLES: [[u64; 256]; 8] = tables();

/// Continues the checksum `crc` with `bytes`. A new checksum starts from zero.
#[allow(unsafe_code, reason = "not every processor has the carry-less multiplication")]
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
    work::count(Work::HashedByte, bytes.len());
    #[cfg(target_arch = "x86_64")]
    if let ([first, others @ ..], rest) = bytes.as_chunks::<16>()
        && std::arch::is_x86_feature_detected!("pclmulqdq")
    {
        // SAFETY: the processor has the feature.
        let folded = unsafe { fold(crc, first, others) };
        return with_tables(with_tables(0, folded.as_flattened()), rest);
    }
    with_tables(crc, bytes)
}

/// Returns the halves of one block whose checksum equals `crc` continued with all these blocks.
///
/// The checksum is the remainder of a division of polynomials. So a block may be dropped if something with the same
/// remainder is added to the next one: each of its halves, times the remainder of x to the power of their distance.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "pclmulqdq")]
fn fold(crc: u64, first: &[u8; 16], others: &[[u8; 16]]) -> [[u8; 8]; 2] {
    use std::arch::x86_64::{
        _mm_clmulepi64_si128, _mm_cvtsi128_si64, _mm_set_epi64x, _mm_unpackhi_epi64, _mm_xor_si128,
    };

    // The halves end 192 and 128 bits before the next block does. A product of reflected numbers has one more
    // factor x, so the powers are 191 and 127. The reflected number 1 stands for the power 63.
    const FACTORS: u128 = shifted(1, 191 - 63) as u128 | (shifted(1, 127 - 63) as u128) << 64;

    let register = |bits: u128| _mm_set_epi64x((bits >> 64) as i64, bits as i64);
    let factors = register(FACTORS);
    let mut folded = register(u128::from_le_bytes(*first) ^ u128::from(crc));
    for block in others {
        let front = _mm_clmulepi64_si128::<0x00>(folded, factors);
        let back = _mm_clmulepi64_si128::<0x11>(folded, factors);
        folded = _mm_xor_si128(_mm_xor_si128(front, back), register(u128::from_le_bytes(*block)));
    }
    let front = _mm_cvtsi128_si64(folded);
    let back = _mm_cvtsi128_si64(_mm_unpackhi_epi64(folded, folded));
    [front.to_le_bytes(), back.to_le_bytes()]
}

fn with_tables(mut crc: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        let mixed = (crc ^ u64::from_le_bytes(*word)).to_le_bytes();
        crc = 0;
        // Table 7 moves the first byte past the seven bytes behind it, table 6 the second one past six, and so on.
        for (lane, &byte) in mixed.iter().enumerate() {
            crc ^= TABLES[7 - lane][usize::from(byte)];
        }
    }
    for &byte in rest {
        crc = step(crc ^ u64::from(byte));
    }
    crc
}

/// Moves the checksum eight bits further.
const fn step(crc: u64) -> u64 {
    TABLES[0][(crc & 0xff) as usize] ^ crc >> 8
}

/// Moves the checksum `bits` further without a table. Each bit multiplies it by x, modulo the polynomial.
const fn shifted(mut crc: u64, mut bits: u32) -> u64 {
    while bits > 0 {
        crc = if crc & 1 == 1 { crc >> 1 ^ POLYNOMIAL } else { crc >> 1 };
        bits -= 1;
    }
    crc
}

const fn tables() -> [[u64; 256]; 8] {
    let mut tables = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        tables[0][byte] = shifted(byte as u64, 8);
        byte += 1;
    }
    let mut lane = 1;
    while lane < 8 {
        let mut byte = 0;
        while byte < 256 {
            let before: u64 = tables[lane - 1][byte];
            tables[lane][byte] = tables[0][(before & 0xff) as usize] ^ before >> 8;
            byte += 1;
        }
        lane += 1;
    }
    tables
}
