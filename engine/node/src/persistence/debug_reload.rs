//! `DEBUG RELOAD`: encodes the dataset as RDB and decodes it again, in memory, as a test of the codec.

use bytes::BytesMut;
use squall_commands::{Engine, access_clock};
use squall_store::rdb::{Aux, LoadOptions, Loader, Loading};
use squall_store::{SnapshotOptions, SnapshotState};

use crate::{slice, snapshot};

/// Encodes the dataset, decodes it into an empty keyspace, and replaces the old one. After an error the old
/// one stays.
pub(crate) fn reload_snapshot(engine: &mut Engine, aux: &Aux) -> Result<(), String> {
    let options = SnapshotOptions { checksum: true, ..snapshot::options(engine) };
    engine
        .data
        .keyspace
        .begin_snapshot(options, aux)
        .map_err(|_| "A snapshot is in progress, try again later".to_string())?;
    let mut input = BytesMut::new();
    let mut state = SnapshotState::Running;
    while state == SnapshotState::Running {
        let (pieces, next_state) = engine.data.keyspace.take_snapshot_slice(slice::BYTES);
        state = next_state;
        for piece in &pieces {
            input.extend_from_slice(piece);
        }
    }
    let mut fresh = engine.data.create_keyspace();
    let mut loader = Loader::new(LoadOptions {
        drop_expired_at: None,
        verify_checksum: true,
        access_clock: access_clock::stored_recency(&engine.config, engine.data.now),
    });
    match loader.feed(&mut input, &mut fresh) {
        Ok(Loading::Done(loaded)) => {
            engine.replace_keyspace(fresh);
            engine.data.restore_indexes(&loaded.aux.attachments.graphs);
            Ok(())
        }
        Ok(Loading::NeedMore) => Err("Error trying to load the RDB dump: it ends early".to_string()),
        Err(error) => Err(format!("Error trying to load the RDB dump: {error}")),
    }
}
