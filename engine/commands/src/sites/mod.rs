//! The server's part in active-active replication: `commands` has SITES, and `execution` runs commands and records at a
//! site. `conditions` tells which requests have NX, `ranges` fits it to the slots of a shard, and `libraries` shares functions.
//! `merge_unit` keeps a merge atomic for replicas. `squall_site_data` finds and merges the effects of commands.

mod commands;
mod conditions;
mod execution;
mod libraries;
mod merge_unit;
mod ranges;

pub use commands::COMMANDS;
pub use merge_unit::MergeUnit;
pub use squall_site_data::{
    ExpirySlice, Histories, LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX, ObservedKeys, RecoveryProgress,
    SiteData, SiteRange, SlotScan, different_keys, encode_gaps, record_name,
};
