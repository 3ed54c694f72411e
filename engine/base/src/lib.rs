//! The small types that the protocols, the node and its host all need: addresses, log levels, formatted numbers, and
//! errors without passwords.
#![forbid(unsafe_code)]

mod address;
pub mod number_format;
mod secrets;

pub use address::{Address, host_of, is_local};
pub use secrets::without_secrets;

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
