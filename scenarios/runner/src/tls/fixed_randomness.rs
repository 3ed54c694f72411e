//! Takes the entropy out of OpenSSL while it works for a simulated server, so that a handshake has the same bytes in
//! every run. Such a session keeps nothing secret. The user's key stays safe, because OpenSSL derives the nonce of an
//! ECDSA signature also from the key and the message.
#![allow(unsafe_code, reason = "the crate `openssl` cannot replace the source of random bytes")]

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::Once;

/// Its highest and its lowest bit are clear. OpenSSL draws numbers until one is below a limit, and the first one then is.
const FIXED_BYTE: u8 = 0x5a;

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

type Fill = unsafe extern "C" fn(buffer: *mut u8, length: c_int) -> c_int;

/// `RAND_METHOD`; see RAND_set_rand_method(3). OpenSSL skips the functions that are missing.
#[repr(C)]
struct RandomMethod {
    seed: Option<unsafe extern "C" fn(*const c_void, c_int) -> c_int>,
    bytes: Fill,
    cleanup: Option<unsafe extern "C" fn()>,
    add: Option<unsafe extern "C" fn(*const c_void, c_int, f64) -> c_int>,
    pseudorand: Fill,
    status: Option<unsafe extern "C" fn() -> c_int>,
}

static METHOD: RandomMethod =
    RandomMethod { seed: None, bytes: fill, cleanup: None, add: None, pseudorand: fill, status: None };

unsafe extern "C" {
    fn RAND_set_rand_method(method: *const RandomMethod) -> c_int;
    fn RAND_OpenSSL() -> *const RandomMethod;
}

/// Calls `work`, during which all random bytes that OpenSSL draws on this thread are the same.
pub(super) fn during<T>(work: impl FnOnce() -> T) -> T {
    static INSTALLATION: Once = Once::new();
    INSTALLATION.call_once(|| {
        openssl::init();
        // SAFETY: the method has the layout that OpenSSL expects, and lives as long as the process.
        let outcome = unsafe { RAND_set_rand_method(&METHOD) };
        assert_eq!(outcome, 1, "OpenSSL accepts another source of random bytes");
    });
    let _restore = Restore(IS_FIXED.replace(true));
    work()
}

/// Restores the earlier setting also after a panic.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        IS_FIXED.set(self.0);
    }
}

/// The method serves the whole process, so connections to real servers get OpenSSL's own random bytes through it.
unsafe extern "C" fn fill(buffer: *mut u8, length: c_int) -> c_int {
    if !IS_FIXED.get() {
        // SAFETY: OpenSSL's own method is static, and gets the arguments that OpenSSL has passed.
        return unsafe { ((*RAND_OpenSSL()).bytes)(buffer, length) };
    }
    let Ok(length) = usize::try_from(length) else { return 0 };
    // SAFETY: OpenSSL passes a buffer of this length.
    unsafe { buffer.write_bytes(FIXED_BYTE, length) };
    1
}
