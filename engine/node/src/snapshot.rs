//! What all users of the snapshot cursor have in common.

use squall_commands::readers::configured_dialect;
use squall_commands::{Engine, access_clock};
use squall_store::SnapshotOptions;

/// The cursor waits while this much has been handed to the disk and is not written.
pub(crate) const UNWRITTEN_BYTES_MAX: usize = 4 << 20;

pub(crate) fn options(engine: &Engine) -> SnapshotOptions {
    SnapshotOptions {
        compress: engine.config.rdbcompression,
        checksum: engine.config.rdbchecksum,
        access_clock: access_clock::snapshot_recency(&engine.config, engine.data.now),
        dialect: configured_dialect(&engine.config),
    }
}

/// Releases the snapshot cursor. The old values that it has kept are freed in slices, as there may be many.
pub(crate) fn abort(engine: &mut Engine) {
    let kept = engine.data.keyspace.abort_snapshot();
    engine.data.free_later(kept);
}
