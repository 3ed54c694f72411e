//! The small types that the protocols, the node and its host all need: addresses, log levels, hash slots, glob
//! patterns, formatted numbers, sizes and their classes, budgets, counts of work, digests, invariants, hashes
//! of passwords, errors without passwords, identities of files, and the text of users' files.
#![forbid(unsafe_code)]

mod address;
pub mod allocation;
pub mod budget;
mod file_identity;
pub mod fnv;
#[doc(hidden)]
pub mod glob;
pub mod invariants;
mod lookalikes;
mod memory_size;
pub mod number_format;
mod secrets;
mod slot;
pub mod text;
pub mod work;

pub use address::{Address, host_of, is_local};
pub use file_identity::FileIdentity;
pub use glob::glob_match;
pub use lookalikes::Lookalike;
pub use memory_size::parse_memory;
pub use secrets::{password_hash, without_secrets};
pub use slot::{SLOT_COUNT, Slot, slot_of, slot_of_database};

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
