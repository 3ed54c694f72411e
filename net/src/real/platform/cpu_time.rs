//! The processor time of this process. Every Unix system has the call, but rustix does not.

/// User and system time.
#[allow(unsafe_code, reason = "rustix has no binding of this function")]
pub fn cpu_times_us() -> (u64, u64) {
    // SAFETY: the structure has only integers, so zeros are a valid value, and the call writes nothing but that structure.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut usage);
        usage
    };
    let microseconds = |time: libc::timeval| time.tv_sec as u64 * 1_000_000 + time.tv_usec as u64;
    (microseconds(usage.ru_utime), microseconds(usage.ru_stime))
}
