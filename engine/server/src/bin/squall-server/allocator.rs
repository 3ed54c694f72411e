//! The controls of jemalloc that have no safe binding.
#![allow(
    unsafe_code,
    reason = "the crate `tikv-jemalloc-ctl` cannot know the type of a control that it does not wrap"
)]

use tikv_jemalloc_ctl::{raw, thread};

/// jemalloc's number for the sum of all arenas.
const ALL_ARENAS: u32 = 4096;

/// The slabs of one size class, in all arenas.
pub struct Bin {
    /// The size of an allocation, in bytes.
    pub size: usize,
    /// How many allocations a slab holds.
    pub per_slab: usize,
    pub slabs: usize,
    /// How many allocations are in use.
    pub used: usize,
}

/// The figures are those of the last advance of jemalloc's epoch.
pub fn bins() -> impl Iterator<Item = Bin> {
    // SAFETY: this control is an `unsigned`.
    let count: u32 = unsafe { read("arenas.nbins") };
    // SAFETY: `nregs` is a `uint32_t`, and the other three are each a `size_t`.
    (0..count).map(|bin| unsafe {
        Bin {
            size: read(&format!("arenas.bin.{bin}.size")),
            per_slab: read::<u32>(&format!("arenas.bin.{bin}.nregs")) as usize,
            slabs: read(&format!("stats.arenas.{ALL_ARENAS}.bins.{bin}.curslabs")),
            used: read(&format!("stats.arenas.{ALL_ARENAS}.bins.{bin}.curregs")),
        }
    })
}

/// jemalloc's options. By default it reuses a free range only for an allocation of at least a 64th of its size. The freed
/// replies of closed clients merge into large ranges, which would stay resident while new replies take new pages.
// SAFETY: jemalloc declares this symbol as a weak pointer to a C string, for programs to define.
#[unsafe(export_name = "_rjem_malloc_conf")]
static OPTIONS: &[u8; 28] = b"lg_extent_max_active_fit:20\0";

/// Sets how long freed pages stay with the process, in the arena of the first thread and in those that are made later.
pub fn keep_free_pages_for(milliseconds: isize) {
    for name in [c"arenas.dirty_decay_ms", c"arena.0.dirty_decay_ms"] {
        // SAFETY: both controls are an `ssize_t`, and may be set at any time.
        let _ = unsafe { raw::write(name.to_bytes_with_nul(), milliseconds) };
    }
}

/// Runs `work` without this thread's cache, which would hand out again what was just freed, wherever that lies.
pub fn without_thread_cache<R>(work: impl FnOnce() -> R) -> R {
    // SAFETY: the server calls this from a task, so neither from a hook of the allocator nor while its thread ends.
    let enable = |is_enabled| _ = unsafe { thread::tcache_enabled::write(is_enabled) };
    let was_enabled = thread::tcache_enabled::read().unwrap_or(true);
    enable(false);
    let result = work();
    enable(was_enabled);
    result
}

/// # Safety
///
/// The control has to be a number of the type `T`.
unsafe fn read<T: Copy + Default>(name: &str) -> T {
    // SAFETY: the caller has promised the type, and jemalloc only writes to a number that it is asked for.
    unsafe { raw::read(format!("{name}\0").as_bytes()) }.unwrap_or_default()
}
