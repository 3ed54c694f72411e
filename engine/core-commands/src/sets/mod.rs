//! The set family.
//!
//! - `members.rs`: commands on named members and on all of them; `random.rs`: on random ones;
//! - `add_with_expiry.rs`: SADDEX;
//! - `set_operations.rs`: unions, intersections and differences; `command_table.rs`: the commands as data.

mod add_with_expiry;
mod command_table;
mod members;
mod random;
mod set_operations;

pub use command_table::COMMANDS;
pub(crate) use random::propagate_deletion;
