//! The server's part in active-active replication: `commands` has SITES, and `execution` runs commands and records at a
//! site, and `libraries` shares functions. `squall_dataset::sites` finds and merges their effects.

mod commands;
mod execution;
mod libraries;

pub use commands::COMMANDS;
pub use squall_dataset::sites::{SlotScan, different_keys};
