//! Loads memory into the processor's cache before it is needed.
#![allow(unsafe_code)]

pub(crate) const CACHE_LINE_BYTES: usize = 64;

/// Begins to load a value into the processor's cache. On other processors than x86-64 it does nothing.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};

        let start = std::ptr::from_ref(value).cast::<i8>();
        let end = start.wrapping_add(size_of_val(value));
        let mut line = start.map_addr(|address| address & !(CACHE_LINE_BYTES - 1));
        while line < end {
            // SAFETY: a prefetch is a hint, and valid for any address.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(line) };
            line = line.wrapping_add(CACHE_LINE_BYTES);
        }
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = value;
}
