//! The hash family.
//!
//! - `fields.rs`: commands on named fields; `whole_hash.rs`: on all fields; `random.rs`: on random ones;
//! - `increment.rs`: HINCRBY and HINCRBYFLOAT; `scan.rs`: HSCAN; `command_table.rs`: the commands as data;
//! - `get_set_with_expiry.rs`: reading or writing fields together with their expiry. HEXPIRE and related commands are in
//!   `element_expiry`.

mod command_table;
mod fields;
mod get_set_with_expiry;
mod increment;
mod random;
mod scan;
mod whole_hash;

pub use command_table::COMMANDS;
