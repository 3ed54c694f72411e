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
//! - `list` is the lineage itself, with the pure functions that compare two of them.
//! - `tracking` keeps this server's lineage in step with its history, and with its files.
//! - `report` is what servers tell each other. `exchange` does that before each sync, and `call` at other times.
//! - `conflicts` makes known what only an operator can end.
//! - `doubt` checks a role that the server has taken against its configuration.

mod call;
mod conflicts;
mod doubt;
mod exchange;
mod list;
mod report;
mod tracking;

pub(super) use self::call::Call;
pub(super) use self::conflicts::Conflicts;
pub(super) use self::doubt::Doubt;
pub(super) use self::list::Lineage;
pub(super) use self::report::Report;
pub(super) use self::tracking::Tracker;
