//! The mathematics of HyperLogLog: which register an element updates, and the cardinality that registers
//! represent. The estimator is from Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog
//! sketches", 2017. The hash is Austin Appleby's MurmurHash64A.

use squall_store::work::{self, Work};

use super::{INDEX_BITS, REGISTERS, Registers};

/// The bits of the hash that do not select the register.
const COUNTED_BITS: u32 = 64 - INDEX_BITS;
const HASH_SEED: u64 = 0xadc8_3b19;
/// 1 / (2 ln 2)
const ALPHA: f64 = 0.721_347_520_444_481_7;

/// The register of an element, and its value: one more than the number of trailing zeros in the rest of the
/// hash.
pub fn hash_element(element: &[u8]) -> (usize, u8) {
    let hash = murmur_64a(element);
    let rest = hash >> INDEX_BITS | 1 << COUNTED_BITS;
    (hash as usize % REGISTERS, rest.trailing_zeros() as u8 + 1)
}

/// How many registers have each value. A register has six bits, so its value may exceed the maximum of real elements.
pub(super) type Histogram = [u32; 64];

/// The estimated number of distinct elements.
pub fn cardinality(registers: &Registers) -> u64 {
    work::count(Work::TableCell, registers.len());
    // Neighbours often have the same value. With one counter for it, each addition would wait for the one before.
    let (mut histograms, mut zeros) = ([[0_u32; 64]; 8], 0);
    for counts in registers.as_chunks::<8>().0 {
        if u64::from_ne_bytes(*counts) == 0 {
            zeros += 8;
            continue;
        }
        for (histogram, count) in histograms.iter_mut().zip(counts) {
            let held = &mut histogram[usize::from(*count) % 64];
            *held = held.wrapping_add(1);
        }
    }
    histograms[0][0] += zeros;
    cardinality_of_histogram(&std::array::from_fn(|count| histograms.iter().map(|held| held[count]).sum()))
}

pub(super) fn cardinality_of_histogram(held: &Histogram) -> u64 {
    let all = REGISTERS as f64;
    let full = held[COUNTED_BITS as usize + 1];
    let mut sum = all * tau((all - f64::from(full)) / all);
    for count in (1..=COUNTED_BITS as usize).rev() {
        sum = (sum + f64::from(held[count])) * 0.5;
    }
    sum += all * sigma(f64::from(held[0]) / all);
    (ALPHA * all * all / sum).round() as u64
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut sum) = (1.0, x);
    loop {
        x *= x;
        let before = sum;
        sum += x * y;
        y += y;
        if sum == before {
            return sum;
        }
    }
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut y, mut sum) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = sum;
        y *= 0.5;
        sum -= (1.0 - x) * (1.0 - x) * y;
        if sum == before {
            return sum / 3.0;
        }
    }
}

fn murmur_64a(bytes: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    const SHIFT: u32 = 47;
    let mut hash = HASH_SEED ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        let word = u64::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = (hash ^ (word ^ word >> SHIFT).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> SHIFT).wrapping_mul(FACTOR);
    hash ^ hash >> SHIFT
}
