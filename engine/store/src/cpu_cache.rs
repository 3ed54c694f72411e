//! Loads memory into the processor's cache before it is needed.
//!
//! These functions only give the processor a hint. Unlike a real load, a hint does not hold up the instructions after
//! it. On other processors than x86-64 and AArch64 they do nothing.
#![allow(unsafe_code)]

use std::sync::Arc;

const CACHE_LINE_BYTES: usize = 64;

/// Begins to load a value into the processor's cache.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    // The number of hints does not depend on the address, so a value of a fixed size needs no branch.
    let start = std::ptr::from_ref(value).cast::<u8>();
    let len = size_of_val(value);
    let mut offset = 0;
    while offset < len {
        prefetch_line(start.wrapping_add(offset));
        offset += CACHE_LINE_BYTES;
    }
    // A value that begins in the middle of a line can reach into one more.
    if len > align_of_val(value) {
        prefetch_line(start.wrapping_add(len - 1));
    }
}

/// Begins to load a shared value, and the two reference counts in front of it, which a write has to check.
#[inline]
pub(crate) fn prefetch_shared<T>(value: &Arc<T>) {
    prefetch_line(Arc::as_ptr(value).wrapping_byte_sub(2 * size_of::<usize>()));
    prefetch::<T>(value);
}

/// Begins to load the cache line of an address, which need not be valid.
#[inline(always)]
pub(crate) fn prefetch_line<T>(address: *const T) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};

        // SAFETY: a prefetch is a hint, and valid for any address.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
    }
    #[cfg(target_arch = "aarch64")]
    {
        // SAFETY: a prefetch is a hint, and valid for any address. It changes no register and no memory.
        unsafe {
            std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
        }
    }
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    let _ = address;
}
