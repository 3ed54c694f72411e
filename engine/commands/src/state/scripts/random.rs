//! The generator for `math.random`: the 48-bit linear congruential generator of POSIX's `lrand48` with its
//! standard seed. Scripts get the same numbers as in Redis, on every machine.

/// The 48-bit state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rand48(u64);

const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const MASK: u64 = (1 << 48) - 1;
/// Numbers have 31 bits, below this value.
const RANGE: u64 = i32::MAX as u64;

impl Rand48 {
    /// The initial state of a VM.
    pub const START: Rand48 = Rand48(0x1234_ABCD_330E);

    pub fn of_seed(seed: i32) -> Rand48 {
        Rand48((u64::from(seed as u32) << 16) | 0x330E)
    }

    /// A number from 0 up to, but excluding, 1.
    pub fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & MASK;
        ((self.0 >> 17) % RANGE) as f64 / RANGE as f64
    }
}
