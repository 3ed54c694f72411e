//! Merging and the exchange, with one key in place of a keyspace.

mod admission;
mod document;
mod exploration;
mod formats;
mod meaning;
mod one_key;
mod rebasing;
mod swarm;

/// With `SQUALL_LONG=1` the tests go further, and take minutes.
fn is_long() -> bool {
    std::env::var_os("SQUALL_LONG").is_some()
}
