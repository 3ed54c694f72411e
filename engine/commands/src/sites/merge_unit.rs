//! Keeps a merge together with the effects by which the primary answers it, in the replication stream.
//!
//! Only the primary that merges a batch resolves its contests and adopts its orphans. If the stream could end
//! between the two, nobody would:
//!
//! 1. fra's primary merges nyc's expired `roles = {admin}` into its own `{guest}`, and expires `admin`.
//! 2. The primary fails when its replica, or its append-only file, has the merge but not the expiry.
//! 3. The next primary shows `admin`, and any write of the key keeps that member for good.
//!
//! So such records form a transaction, which replicas and the append-only file apply completely or not at all.

use squall_dataset::Dataset;

/// The records of one slice of merging. Few merges need an answer, so the transaction begins only with the first
/// one that does. Its owner has to call [`MergeUnit::end`] in the same turn, before any request runs.
#[derive(Default)]
pub struct MergeUnit {
    is_open: bool,
}

impl MergeUnit {
    /// Begins the transaction, unless it is open already.
    pub(super) fn begin(&mut self, data: &mut Dataset) {
        if !std::mem::replace(&mut self.is_open, true) {
            data.propagation.append_record(&[b"MULTI"]);
        }
    }

    /// Ends the transaction, if one was needed.
    pub fn end(self, data: &mut Dataset) {
        if self.is_open {
            data.propagation.append_record(&[b"EXEC"]);
        }
    }
}
