//! The lineage of a plain server's data, which decides who gives up data and who may lead.
//!
//! A **lineage** lists the replication ids that the data has passed through. It travels with the data: in
//! snapshots, in the append-only file, and from a primary to its replicas. Two servers compare their lineages
//! before a sync, and so know whether it would discard writes, and whether somebody has decided that.
//!
//! A **decision** is a promotion, or the first time that a server leads with restored data. The **epoch** of
//! an entry is the time of the latest decision up to it. A restart adds an entry, but is no decision. A
//! counter could not take the place of the time, because a restored server cannot know what it has missed.
//!
//! - `list` is the lineage itself, and `rules` has the pure functions that judge two of them.
//! - `tracking` keeps this server's lineage in step with its history, and with its files.
//! - `report` is what servers tell each other, and `exchange` does that before each sync.
//! - `conflicts` makes a refusal known, and lets a refusing replica become outdated.
//! - `doubt` checks a role that the server has taken against its configuration.

mod conflicts;
mod doubt;
mod exchange;
mod list;
mod report;
mod rules;
mod tracking;

pub(super) use self::conflicts::{Conflicts, is_watched_by_squall};
pub(super) use self::doubt::Doubt;
pub(super) use self::list::Lineage;
pub(super) use self::report::Report;
pub(super) use self::rules::Order;
pub(super) use self::tracking::Tracker;
