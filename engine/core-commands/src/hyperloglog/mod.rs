//! The HyperLogLog family. `squall_dataset::hyperloglog` has the format of its strings.

mod command_table;
mod commands;

pub use command_table::COMMANDS;
