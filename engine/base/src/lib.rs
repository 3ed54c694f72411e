//! The small types that the protocols, the node and its host all need: addresses and log levels.
#![forbid(unsafe_code)]

mod address;

pub use address::{Address, host_of, is_local};

/// The log levels of Redis, shown as `.`, `-`, `*` and `#`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LogLevel {
    Debug,
    Verbose,
    Notice,
    Warning,
    /// Above the level of any message.
    Nothing,
}
