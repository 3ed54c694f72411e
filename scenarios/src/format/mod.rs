//! Scenario files: their format, how they are read, checked and written, and their variants.

pub(crate) mod access;
pub mod backups;
pub(crate) mod check;
pub(crate) mod compatible;
pub(crate) mod date;
pub(crate) mod fault_targets;
pub mod file;
pub mod format_reference;
pub(crate) mod names;
mod order;
pub(crate) mod order_text;
pub mod programs;
pub(crate) mod replica_sets;
pub(crate) mod scenario_error;
pub(crate) mod sentinel_group;
pub(crate) mod setting;
pub(crate) mod site_spec;
pub mod starter;
pub(crate) mod to_toml;
pub(crate) mod variants;
pub(crate) mod warnings;
mod with_programs;
