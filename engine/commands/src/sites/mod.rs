//! The server's part in active-active replication: `commands` has SITES, and `execution` runs commands and records at a
//! site. `squall_dataset::sites` finds and merges their effects.

mod commands;
mod execution;

pub use commands::COMMANDS;
pub use squall_dataset::sites::{SlotScan, different_keys};
