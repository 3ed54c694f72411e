//! Compares the tags of a hash table, sixteen at once. A tag is a part of a hash that is compared before the key.
//!
//! Each result is a mask in which bit `n` is set if tag `n` matches. A loop that stopped at the first match would end at
//! a random place, so the processor would mispredict a branch in nearly every lookup.
#![allow(unsafe_code)]

#[cfg(not(target_arch = "x86_64"))]
pub use portable::{equal_tags, equal_top_bytes};
#[cfg(target_arch = "x86_64")]
pub use sse2::{equal_tags, equal_top_bytes};

/// How many tags are compared at once.
pub const LANES: usize = 16;

/// The comparisons for any processor.
pub mod portable {
    use super::LANES;

    /// The mask of the tags that equal `wanted`.
    #[inline]
    pub fn equal_tags(tags: &[u16; LANES], wanted: u16) -> u16 {
        mask_of(tags, |tag| *tag == wanted)
    }

    /// The mask of the words whose highest byte equals `wanted`.
    #[inline]
    pub fn equal_top_bytes(words: &[u32; LANES], wanted: u8) -> u16 {
        mask_of(words, |word| word >> 24 == u32::from(wanted))
    }

    #[inline]
    fn mask_of<T>(lanes: &[T; LANES], matches: impl Fn(&T) -> bool) -> u16 {
        // Mostly no lane matches. This test has no early exit, so that it compiles to vector instructions.
        if !lanes.iter().fold(false, |any, lane| any | matches(lane)) {
            return 0;
        }
        lanes.iter().enumerate().fold(0, |mask, (index, lane)| mask | u16::from(matches(lane)) << index)
    }
}

#[cfg(target_arch = "x86_64")]
mod sse2 {
    use std::arch::x86_64::{
        __m128i, _mm_cmpeq_epi8, _mm_cmpeq_epi16, _mm_movemask_epi8, _mm_packs_epi16, _mm_packs_epi32,
        _mm_packus_epi16, _mm_set1_epi8, _mm_set1_epi16, _mm_srli_epi32,
    };
    use std::mem::transmute;

    use super::LANES;

    /// The mask of the tags that equal `wanted`.
    #[inline(always)]
    pub fn equal_tags(tags: &[u16; LANES], wanted: u16) -> u16 {
        // SAFETY: every x86-64 processor has SSE2, and any bits are a valid vector.
        unsafe {
            let halves = transmute::<[u16; LANES], [__m128i; 2]>(*tags);
            let wanted = _mm_set1_epi16(wanted as i16);
            let low = _mm_cmpeq_epi16(halves[0], wanted);
            let high = _mm_cmpeq_epi16(halves[1], wanted);
            // Each result is narrowed to a byte, and then to a bit.
            _mm_movemask_epi8(_mm_packs_epi16(low, high)) as u16
        }
    }

    /// The mask of the words whose highest byte equals `wanted`.
    #[inline(always)]
    pub fn equal_top_bytes(words: &[u32; LANES], wanted: u8) -> u16 {
        // SAFETY: every x86-64 processor has SSE2, and any bits are a valid vector.
        unsafe {
            let quarters = transmute::<[u32; LANES], [__m128i; 4]>(*words);
            // The shifted words are below 256, so narrowing them to 16 and then to 8 bits loses nothing.
            let low = _mm_packs_epi32(_mm_srli_epi32::<24>(quarters[0]), _mm_srli_epi32::<24>(quarters[1]));
            let high = _mm_packs_epi32(_mm_srli_epi32::<24>(quarters[2]), _mm_srli_epi32::<24>(quarters[3]));
            let top_bytes = _mm_packus_epi16(low, high);
            _mm_movemask_epi8(_mm_cmpeq_epi8(top_bytes, _mm_set1_epi8(wanted as i8))) as u16
        }
    }
}
