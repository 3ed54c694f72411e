//! The blocking commands of lists and sorted sets. Those of streams are in `streams`.

mod command_table;
mod pop_commands;

pub use command_table::COMMANDS;
