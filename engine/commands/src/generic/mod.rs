//! The generic family: commands on keys and databases, independent of the type of value. `command_table.rs`
//! has the commands as data.

mod command_table;
mod dump;
mod expire;
mod keys;
mod migrate;
mod object;
mod rename_and_copy;
mod sort;

pub use command_table::COMMANDS;
