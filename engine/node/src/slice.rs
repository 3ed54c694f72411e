//! How much of each kind of long work fits into one slice. `node/scheduler.rs` decides which job gets the
//! next.

/// The length of a slice, in the steps of a request's budget. A step takes about ten nanoseconds.
const STEPS: usize = 1 << 16;

/// Bytes that are encoded, copied or merged.
pub(crate) const BYTES: usize = STEPS;
/// Bytes that a save encodes. No other server waits for a save, so it can afford shorter slices.
pub(crate) const SAVED_BYTES: usize = STEPS / 4;
/// Entries that are checked for expiry, or freed.
pub(crate) const ENTRIES: usize = STEPS / 3;
/// Keys that are looked up, deleted, or read from the journal.
pub(crate) const KEYS: usize = STEPS / 32;
pub(crate) const EVICTED_KEYS: usize = STEPS / 64;
