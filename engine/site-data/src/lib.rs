//! A dataset that several sites share. Commands run as ever. The changes that the dataset's observer has kept become
//! effects, which replicas, the append-only file and the other sites get in place of the commands.
//! `squall-site` decides how effects merge.
//!
//! - `site`: what the dataset keeps for it; `stored`: its form in snapshots; `list_ids`, `sorted_ids`: the names of the elements of lists;
//! - `capture`: the effects of a command; `author`: those of a key's content;
//!   `list_effects`, `stream_effects`: those of two types; `expiry`, `field_expiry`: those of the time;
//! - `elements`: values as elements with names; `keys`: the keyspace while effects merge into it; `definitions`:
//!   search indexes;
//! - `edits`: changes within documents, series and the other types of modules; `numbers`: increments;
//!   `orphans`: members whose value another site has emptied and created again;
//! - `eviction`: keys that only this site drops; `pacing`: how quickly expired keys are deleted; `checkpoints`: expired
//!   keys that may come back; `contests`: those that must not; `expired_keys`: the same before a write, or beside an older
//!   release; `prolonged_keys`: those that an older release loses;
//! - `copy`: the dataset of another site; `recovery`, `reconciliation`: this site's writes are added to it;
//!   `losses`: those that may be lost by that;
//! - `records`: the records of the replication stream; `check`: comparing two sites; `values`: SITES VALUES;
//! - `invariants`: what tests and the simulator check after each turn.
#![forbid(unsafe_code)]

mod author;
mod capture;
mod check;
mod checkpoints;
mod contests;
mod copy;
mod definitions;
mod deletes;
mod edits;
mod elements;
mod eviction;
mod expired_keys;
mod expiry;
mod field_expiry;
mod invariants;
mod keys;
mod list_effects;
mod list_ids;
mod losses;
mod numbers;
mod orphans;
mod pacing;
mod prolonged_keys;
mod reconciliation;
mod records;
mod recovery;
mod site;
mod sorted_ids;
mod stored;
mod stream_effects;
mod values;

pub use capture::SiteCommand;
pub use check::{SlotScan, different_keys};
pub use expiry::ExpirySlice;
pub use invariants::{Histories, ObservedKeys};
pub use losses::{LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX, Losses};
pub use records::{adopt_site, apply_record, parse_record, propagate_record, record_name};
pub use recovery::RecoveryProgress;
pub use site::{Site, SiteData, SiteRange, site_slot};
