//! The datasets that a node has held over time. The checkers tell by them which writes have survived.

use squall_clock::Mono;

/// The length of a PING in the replication stream.
pub const PING_BYTES: u64 = 14;

/// The dataset of a node at the end of a turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Version {
    pub at: Mono,
    /// The number of the process.
    pub start: u32,
    pub is_primary: bool,
    /// A hash of the replication ID, and the offset. `None` at a primary that has never had a replica, since it keeps
    /// no replication stream.
    pub position: Option<(u64, u64)>,
    /// Shows a write where there is no offset.
    pub unsaved_changes: u64,
    /// Zero for an empty dataset. `None` if no digest was taken of this version.
    pub digest: Option<u64>,
}

/// The datasets of one node, over all of its processes.
#[derive(Clone, Debug, Default)]
pub struct Versions {
    pub proxy_port: u16,
    pub list: Vec<Version>,
}
