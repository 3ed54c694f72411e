//! The dense encoding: six bits per register, beginning with the lowest bits of a byte.
//!
//! ```text
//! byte 0: 11000000   byte 1: 22221111   byte 2: 33333322   ...
//! ```

use fearless_simd::{Level, dispatch};
use squall_store::work::{self, Work};

use super::{HEADER_BYTES, REGISTERS, Registers};

const BITS: usize = 6;
pub(super) const BYTES: usize = REGISTERS * BITS / 8;

/// Raises a register to `count`. Returns false if it is not lower.
pub fn update_register(bytes: &mut [u8], index: usize, count: u8) -> bool {
    // Four registers occupy three bytes.
    let group = &mut bytes[HEADER_BYTES + index / 4 * 3..][..3];
    let shift = index % 4 * BITS;
    let bits = u32::from_le_bytes([group[0], group[1], group[2], 0]);
    if (bits >> shift & 0x3f) as u8 >= count {
        return false;
    }
    let bits = bits & !(0x3f << shift) | u32::from(count) << shift;
    group.copy_from_slice(&bits.to_le_bytes()[..3]);
    true
}

/// Raises `registers` to the values in `bytes`.
pub fn merge_registers(registers: &mut Registers, bytes: &[u8]) {
    work::count(Work::TableCell, registers.len());
    dispatch!(Level::new(), _ => raise(registers, &bytes[HEADER_BYTES..]));
}

#[inline(always)]
fn raise(registers: &mut Registers, packed: &[u8]) {
    for (&[a, b, c], targets) in packed.as_chunks().0.iter().zip(registers.as_chunks_mut::<4>().0) {
        let counts = [a & 0x3f, (a >> 6 | b << 2) & 0x3f, (b >> 4 | c << 4) & 0x3f, c >> 2];
        for index in 0..4 {
            targets[index] = targets[index].max(counts[index]);
        }
    }
}

pub(super) fn push_registers(out: &mut Vec<u8>, registers: &Registers) {
    let at = out.len();
    out.resize(at + BYTES, 0);
    dispatch!(Level::new(), _ => pack(registers, &mut out[at..]));
}

#[inline(always)]
fn pack(registers: &Registers, packed: &mut [u8]) {
    for (group, &[a, b, c, d]) in packed.as_chunks_mut().0.iter_mut().zip(registers.as_chunks().0) {
        *group = [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2];
    }
}
