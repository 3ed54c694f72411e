//! Products of stored vectors: the inner loop of every search.
//!
//! A result is the same on every machine. Sums of integers are exact; sums of floating-point numbers have one
//! order, without fused operations. So wider instructions only make them faster.
//!
//! The `unsafe` code calls functions that need instructions which not every processor has, after asking the
//! processor.
#![allow(unsafe_code)]

use crate::work::{self, Work};

/// How many floating-point sums are added up side by side.
const LANES: usize = 16;
/// The products of this many pairs of bytes have a sum of at most 32 bits.
const INTEGER_BLOCK: usize = 1 << 16;

/// Defines a function that runs `$body`, compiled for wide instructions if the processor has them.
macro_rules! for_each_processor {
    ($(#[$doc:meta])* $name:ident = $body:ident -> $result:ty) => {
        for_each_processor! { $(#[$doc])* $name = $body or $body -> $result }
    };
    ($(#[$doc:meta])* $name:ident = $wide_body:ident or $body:ident -> $result:ty) => {
        $(#[$doc])*
        #[inline]
        pub fn $name(one: &[u8], other: &[u8]) -> $result {
            work::count(Work::ScannedByte, one.len());
            #[cfg(target_arch = "x86_64")]
            {
                #[target_feature(enable = "avx2,popcnt")]
                fn wide(one: &[u8], other: &[u8]) -> $result {
                    $wide_body(one, other)
                }
                if std::arch::is_x86_feature_detected!("avx2") && std::arch::is_x86_feature_detected!("popcnt") {
                    // SAFETY: the processor has both features.
                    return unsafe { wide(one, other) };
                }
            }
            $body(one, other)
        }
    };
}

for_each_processor! {
    /// The product of two vectors of signed bytes.
    integer_product = multiply_integers_wide or multiply_integers -> i64
}
for_each_processor! {
    /// The product of two vectors of `f32` in little-endian bytes.
    float_product = multiply_floats -> f32
}
for_each_processor! {
    /// The square of the distance between two vectors of `f32` in little-endian bytes.
    squared_distance = square_differences -> f32
}
for_each_processor! {
    /// In how many bits two vectors differ. Their length is a multiple of eight bytes.
    differing_bits = count_differing_bits -> u32
}

/// Multiplies 32 pairs in a round. The compiler by itself takes eight.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
#[inline]
fn multiply_integers_wide(one: &[u8], other: &[u8]) -> i64 {
    use std::arch::x86_64::*;
    if one.len() > INTEGER_BLOCK || one.len() != other.len() {
        return multiply_integers(one, other);
    }
    // SAFETY: the load reads the sixteen bytes of the array, and needs no alignment.
    let widened = |bytes: &[u8; 16]| _mm256_cvtepi8_epi16(unsafe { _mm_loadu_si128(bytes.as_ptr().cast()) });
    let ((blocks, rest), (other_blocks, other_rest)) = (one.as_chunks::<32>(), other.as_chunks::<32>());
    let mut sums = [_mm256_setzero_si256(); 2];
    for (block, other) in blocks.iter().zip(other_blocks) {
        for (sum, (half, other)) in sums.iter_mut().zip(block.as_chunks().0.iter().zip(other.as_chunks().0)) {
            *sum = _mm256_add_epi32(*sum, _mm256_madd_epi16(widened(half), widened(other)));
        }
    }
    let sums = _mm256_add_epi32(sums[0], sums[1]);
    let sums = _mm_add_epi32(_mm256_castsi256_si128(sums), _mm256_extracti128_si256::<1>(sums));
    let sums = _mm_add_epi32(sums, _mm_shuffle_epi32::<0b1110>(sums));
    let sum = i64::from(_mm_cvtsi128_si32(_mm_add_epi32(sums, _mm_shuffle_epi32::<1>(sums))));
    if rest.is_empty() { sum } else { sum + multiply_integers(rest, other_rest) }
}

// The profile checks arithmetic for overflow, which would keep the loops from using wide instructions.

#[inline(always)]
fn multiply_integers(one: &[u8], other: &[u8]) -> i64 {
    let mut sum = 0;
    for (one, other) in one.chunks(INTEGER_BLOCK).zip(other.chunks(INTEGER_BLOCK)) {
        let products =
            one.iter().zip(other).map(|(a, b)| i32::from(*a as i8).wrapping_mul(i32::from(*b as i8)));
        sum += i64::from(products.fold(0, i32::wrapping_add));
    }
    sum
}

#[inline(always)]
fn multiply_floats(one: &[u8], other: &[u8]) -> f32 {
    sum_of_floats(one, other, |a, b| a * b)
}

#[inline(always)]
fn square_differences(one: &[u8], other: &[u8]) -> f32 {
    sum_of_floats(one, other, |a, b| (a - b) * (a - b))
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
