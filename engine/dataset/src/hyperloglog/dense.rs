//! The dense encoding: six bits per register, beginning with the lowest bits of a byte.
//!
//! ```text
//! byte 0: 11000000   byte 1: 22221111   byte 2: 33333322   ...
//! ```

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
    const HIGH_BITS: u64 = 0x8080_8080_8080_8080;
    let (groups, _) = bytes[HEADER_BYTES..].as_chunks::<6>();
    let (targets, _) = registers.as_chunks_mut::<8>();
    // Eight registers at a time, each in a byte of a number.
    for (&[a, b, c, d, e, f], target) in groups.iter().zip(targets) {
        let bits = u64::from_le_bytes([a, b, c, 0, d, e, f, 0]);
        let bits = bits & 0x0000_0fff_0000_0fff | (bits & 0x00ff_f000_00ff_f000) << 4;
        let new = bits & 0x003f_003f_003f_003f | (bits & 0x0fc0_0fc0_0fc0_0fc0) << 2;
        let old = u64::from_le_bytes(*target);
        let keeps = (((old | HIGH_BITS).wrapping_sub(new) & HIGH_BITS) >> 7).wrapping_mul(0xff);
        *target = (old & keeps | new & !keeps).to_le_bytes();
    }
}

pub(super) fn push_registers(out: &mut Vec<u8>, registers: &Registers) {
    let at = out.len();
    out.resize(at + BYTES, 0);
    for (group, counts) in out[at..].as_chunks_mut::<6>().0.iter_mut().zip(registers.as_chunks::<8>().0) {
        let bits = u64::from_le_bytes(*counts);
        let bits = bits & 0x003f_003f_003f_003f | (bits & 0x3f00_3f00_3f00_3f00) >> 2;
        let [a, b, c, _, d, e, f, _] =
            (bits & 0x0000_0fff_0000_0fff | (bits & 0x0fff_0000_0fff_0000) >> 4).to_le_bytes();
        *group = [a, b, c, d, e, f];
    }
}
