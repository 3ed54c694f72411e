//! What a node of a cluster keeps for the exchange of the versions of its indexes and aliases: see `search::versions`.

use std::collections::BTreeSet;

use squall_clock::Mono;

#[derive(Default)]
pub(crate) struct DefinitionVersions {
    /// Notes that have changed, and are not in the replication stream yet.
    pub unsent: BTreeSet<String>,
    /// Counts this node's own changes. An answer that was asked for before one of them is outdated.
    pub changes: u64,
    /// Another node has compared its versions with this one's, so there are some, even if this node has lost all.
    pub is_asked: bool,
    pub next_comparison: Mono,
    pub comparisons: usize,
}
