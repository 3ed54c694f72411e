//! Products of stored vectors: the inner loop of every search.
//!
//! A result is the same on every machine. Sums of integers are exact; sums of floating-point numbers have one
//! order, without fused operations. So wider instructions only make them faster.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, i8x32, i32x8, u8x32};

use crate::work::{self, Work};

/// How many floating-point sums are added up side by side.
const LANES: usize = 16;
/// The products of this many pairs of bytes have a sum of at most 32 bits.
const INTEGER_BLOCK: usize = 1 << 16;

/// The product of two vectors of signed bytes.
#[inline]
pub fn integer_product(one: &[u8], other: &[u8]) -> i64 {
    work::count(Work::ScannedByte, one.len());
    dispatch!(Level::new(), simd => multiply_integers(simd, one, other))
}

/// The product of two vectors of `f32` in little-endian bytes.
#[inline]
pub fn float_product(one: &[u8], other: &[u8]) -> f32 {
    work::count(Work::ScannedByte, one.len());
    dispatch!(Level::new(), _ => sum_of_floats(one, other, |a, b| a * b))
}

/// The square of the distance between two vectors of `f32` in little-endian bytes.
#[inline]
pub fn squared_distance(one: &[u8], other: &[u8]) -> f32 {
    work::count(Work::ScannedByte, one.len());
    dispatch!(Level::new(), _ => sum_of_floats(one, other, |a, b| (a - b) * (a - b)))
}

/// In how many bits two vectors differ. Their length is a multiple of eight bytes.
#[inline]
pub fn differing_bits(one: &[u8], other: &[u8]) -> u32 {
    work::count(Work::ScannedByte, one.len());
    dispatch!(Level::new(), _ => count_differing_bits(one, other))
}

// The profile checks arithmetic for overflow, which would keep the loops from using wide instructions.

#[inline(always)]
fn multiply_integers<S: Simd>(simd: S, one: &[u8], other: &[u8]) -> i64 {
    let widened = |bytes: &[u8; 32]| u8x32::from_slice(simd, bytes).bitcast::<i8x32<S>>().widen();
    let mut sum = 0;
    for (one, other) in one.chunks(INTEGER_BLOCK).zip(other.chunks(INTEGER_BLOCK)) {
        let ((blocks, rest), (other_blocks, other_rest)) = (one.as_chunks(), other.as_chunks());
        let mut sums = i32x8::splat(simd, 0);
        for (block, other) in blocks.iter().zip(other_blocks) {
            let ((low, high), (other_low, other_high)) = (widened(block), widened(other));
            sums += low.pairwise_dot_product(other_low) + high.pairwise_dot_product(other_high);
        }
        let rest =
            rest.iter().zip(other_rest).map(|(a, b)| i32::from(*a as i8).wrapping_mul(i32::from(*b as i8)));
        sum += i64::from(rest.fold(sums.reduce_sum(), i32::wrapping_add));
    }
    sum
}

#[inline(always)]
fn sum_of_floats(one: &[u8], other: &[u8], term: impl Fn(f32, f32) -> f32) -> f32 {
    let (blocks, rest) = one.as_chunks::<{ 4 * LANES }>();
    let (other_blocks, other_rest) = other.as_chunks::<{ 4 * LANES }>();
    let mut sums = [0.0f32; LANES];
    for (block, other) in blocks.iter().zip(other_blocks) {
        let (numbers, others) = (block.as_chunks::<4>().0, other.as_chunks::<4>().0);
        for lane in 0..LANES {
            sums[lane] += term(f32::from_le_bytes(numbers[lane]), f32::from_le_bytes(others[lane]));
        }
    }
    // Otherwise the compiler shapes the loop above after the last additions below, and uses only two lanes.
    let mut sums = std::hint::black_box(sums);
    let mut width = LANES / 2;
    while width > 0 {
        for lane in 0..width {
            sums[lane] += sums[lane + width];
        }
        width /= 2;
    }
    let rest = rest.as_chunks::<4>().0.iter().zip(other_rest.as_chunks::<4>().0);
    rest.fold(sums[0], |sum, (a, b)| sum + term(f32::from_le_bytes(*a), f32::from_le_bytes(*b)))
}

#[inline(always)]
fn count_differing_bits(one: &[u8], other: &[u8]) -> u32 {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    words.fold(0, |sum, (a, b)| {
        sum.wrapping_add((u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b)).count_ones())
    })
}
