//! The pages that the tracer maps into each program: a replacement for the kernel's vDSO, the machine's clock, which
//! that reads without a trap, and room for the arguments of calls that the tracer makes.

use super::sys::CLOCK_CODE;
use super::x86_64::SYSCALL_CODE;

pub(super) const IMAGE_AT: u64 = 0x6f00_0000_0000;
/// Three words in nanoseconds: the monotonic time, the time up to which the guest may advance it, and the distance to
/// the wall clock.
pub(super) const CLOCK_AT: u64 = IMAGE_AT + 0x1000;
pub(super) const SCRATCH_AT: u64 = CLOCK_AT + 0x100;
/// An instruction that makes a system call.
pub(super) const SYSCALL_AT: u64 = IMAGE_AT + 0x600;
pub(super) const MAPPED_BYTES: u64 = 0x2000;

/// The functions, in the order of their code. Linux always has all four on x86-64, and programs rely on that: rustix
/// panics at its first reading of a clock if `__vdso_getcpu` is missing.
const NAMES: [&str; 4] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time", "__vdso_getcpu"];
const FUNCTION_BYTES: u64 = 128;
const DYNAMIC: u64 = 0x100;
const HASH: u64 = 0x1a0;
const VERSION: u64 = 0x1c0;
const VERSIONS_OF_SYMBOLS: u64 = 0x1e0;
const SYMBOLS: u64 = 0x200;
const STRINGS: u64 = 0x280;
const CODE: u64 = 0x400;

/// The smallest shared object that glibc, musl, Go and rustix accept.
pub(super) fn image() -> Vec<u8> {
    let mut image = Vec::new();
    let mut put = |at: u64, words: &[u64]| {
        image.resize(at as usize, 0);
        image.extend(words.iter().flat_map(|word| word.to_le_bytes()));
    };
    // The file header: 64 bits, little-endian, ET_DYN for x86-64, with two program headers behind it.
    put(0, &[0x0001_0102_464c_457f, 0, 0x0000_0001_003e_0003, 0, 64, 0, 0x0038_0040_0000_0000, 2]);
    let (load, dynamic) = (u64::from(libc::PT_LOAD) | 5 << 32, u64::from(libc::PT_DYNAMIC) | 4 << 32);
    put(64, &[load, 0, 0, 0, 0x1000, 0x1000, 0x1000, dynamic, DYNAMIC, DYNAMIC, DYNAMIC, 0xa0, 0xa0, 8]);
    // DT_HASH, DT_STRTAB, DT_SYMTAB, DT_STRSZ, DT_SYMENT, DT_SONAME; DT_VERDEF, DT_VERDEFNUM, DT_VERSYM, DT_NULL.
    put(DYNAMIC, &[4, HASH, 5, STRINGS, 6, SYMBOLS, 10, CODE - STRINGS, 11, 24, 14, 1]);
    put(DYNAMIC + 0x60, &[0x6fff_fffc, VERSION, 0x6fff_fffd, 1, 0x6fff_fff0, VERSIONS_OF_SYMBOLS, 0, 0]);
    // In 32 bits each: one bucket, five symbols, and the chain 1, 2, 3, 4.
    put(HASH, &[1 | 5 << 32, 1, 2 | 3 << 32, 4]);
    // Version number 2, with the hash and the position of its name. All four functions have it.
    put(VERSION, &[1 | 2 << 32 | 1 << 48, 0x03ae_75f6 | 20 << 32, 17 << 32, 0]);
    put(VERSIONS_OF_SYMBOLS, &[0x0002_0002_0002_0000, 2]);
    let mut strings = b"\0linux-vdso.so.1\0LINUX_2.6\0".to_vec();
    for (number, name) in (0..).zip(NAMES) {
        // A global function in section 1.
        let kind = strings.len() as u64 | 0x12 << 32 | 1 << 48;
        put(SYMBOLS + 24 * (number + 1), &[kind, CODE + number * FUNCTION_BYTES, FUNCTION_BYTES]);
        strings.extend(name.bytes().chain([0]));
    }
    for (at, bytes) in
        [(STRINGS, &strings[..]), (CODE, &CLOCK_CODE), (SYSCALL_AT - IMAGE_AT, &SYSCALL_CODE.to_le_bytes())]
    {
        image.resize(at as usize, 0);
        image.extend(bytes);
    }
    image
}
