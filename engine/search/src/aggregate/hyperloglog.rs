//! The sketches of the reducers HLL and HLL_SUM: a header, and a byte for each register.

const BITS: u8 = 8;
const REGISTERS: usize = 1 << BITS;
const HEADER: [u8; 5] = [0, 0, 0, 0, BITS];

pub fn sketch(values: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut registers = [0; REGISTERS];
    for hash in values.map(|value| xxhash_rust::xxh3::xxh3_64(&value)) {
        let register = &mut registers[hash as usize % REGISTERS];
        *register = (1 + hash.leading_zeros() as u8).max(*register);
    }
    [&HEADER[..], &registers].concat()
}

/// About how many different values the sketches have together. What is no sketch is ignored.
pub fn count(sketches: impl Iterator<Item = Vec<u8>>) -> f64 {
    let mut registers = [0; REGISTERS];
    for sketch in sketches {
        let ranks = sketch.strip_prefix(&HEADER).filter(|ranks| ranks.len() == REGISTERS).unwrap_or_default();
        registers.iter_mut().zip(ranks).for_each(|(register, rank)| *register = (*rank).max(*register));
    }
    let (len, empty) = (REGISTERS as f64, registers.iter().filter(|rank| **rank == 0).count());
    let sum: f64 = registers.iter().map(|rank| libm::exp2(-f64::from(*rank))).sum();
    let estimate = 0.7213 / (1.0 + 1.079 / len) * len * len / sum;
    // Linear counting is better for few values.
    if empty > 0 && estimate <= 2.5 * len { len * libm::log(len / empty as f64) } else { estimate }.floor()
}
