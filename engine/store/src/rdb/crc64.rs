//! CRC-64 with the polynomial of RDB files and DUMP payloads: the Jones polynomial, reflected, with initial
//! value zero and no final inversion. Eight tables process eight bytes at a time.

use crate::work::{self, Work};

/// The polynomial 0xad93d23594c935a9 with its bits reversed.
const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;

const TABLES: [[u64; 256]; 8] = tables();

/// Continues the checksum `crc` with `bytes`. A new checksum starts from zero.
pub fn crc64(mut crc: u64, bytes: &[u8]) -> u64 {
    work::count(Work::HashedByte, bytes.len());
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

const fn tables() -> [[u64; 256]; 8] {
    let mut tables = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = byte as u64;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { crc >> 1 ^ POLYNOMIAL } else { crc >> 1 };
            bit += 1;
        }
        tables[0][byte] = crc;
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
