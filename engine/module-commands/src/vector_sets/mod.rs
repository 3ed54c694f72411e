//! The vector set family: the commands of the module that Redis 8 contains.
//!
//! - `add.rs`: VADD; `similar.rs`: VSIM, with the expressions of `filter/`; `vector_argument.rs`: vectors as both
//!   get them;
//! - `change.rs`: VREM and VSETATTR; `read.rs`: what is known of a set and its elements; `random.rs`: VRANDMEMBER;
//!   `range.rs`: VRANGE;
//! - `command_table.rs`: the commands as data.
//!
//! As in Redis, these commands check the number of their arguments themselves, and publish no keyspace events.

mod add;
mod change;
mod command_table;
mod filter;
mod random;
mod range;
mod read;
mod similar;
mod vector_argument;

pub use command_table::COMMANDS;

use squall_dataset::arguments::arity::ArityCheck;

const ARITY: ArityCheck = ArityCheck::UpperCaseName;
