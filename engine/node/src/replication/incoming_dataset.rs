//! A dataset that is being received from the primary, decoded into a keyspace of its own. It replaces the old
//! dataset only when it is complete, so a broken or damaged transfer loses nothing.
//! `repl-diskless-load disabled` and `swapdb` promise this, and it needs no file.
//!
//! With `flush-before-load` the old dataset is deleted as soon as the new one is accepted (`dataset_id`), so
//! that there need not be memory for both. Nothing is served until the transfer is complete.

use bytes::{Bytes, BytesMut};
use squall_clock::UnixMs;
use squall_commands::config::DisklessLoad;
use squall_commands::{Engine, access_clock};
use squall_replication::Position;
use squall_store::Keyspace;
use squall_store::rdb::{LoadOptions, Loaded, Loader, Loading};

use super::dataset_id::{Guard, Verdict};
use super::primary_link::PrimaryLink;
use crate::effect::Effects;
use crate::probes::Probe;

pub(super) struct IncomingDataset {
    position: Position,
    pub(super) since: UnixMs,
    keyspace: Keyspace,
    loader: Loader,
    input: BytesMut,
    /// The loader's result, once it has reached the end of the RDB file.
    loaded: Option<Loaded>,
    guard: Guard,
    /// The guard has accepted this dataset.
    welcome: bool,
    /// The old dataset has been deleted to make room.
    replaces_nothing: bool,
}

/// A complete dataset.
pub(super) struct ReceivedDataset {
    pub position: Position,
    pub keyspace: Keyspace,
    pub loaded: Loaded,
    /// The old dataset has been deleted to make room.
    pub made_room: bool,
}

/// Why a dataset is refused.
enum Unfit {
    /// The bytes are no valid RDB file.
    Damaged(String),
    /// The guard does not let the dataset replace this server's.
    Foreign(String),
}

impl IncomingDataset {
    fn begin(engine: &mut Engine, position: Position, guard: Guard) -> IncomingDataset {
        // Expired keys stay until the primary sends their deletion. The stream that follows may still use
        // them, or extend their TTL.
        let options = LoadOptions {
            drop_expired_at: None,
            verify_checksum: engine.config.rdbchecksum,
            access_clock: access_clock::stored_recency(&engine.config, engine.data.now),
        };
        IncomingDataset {
            position,
            since: engine.data.now.unix_ms(),
            keyspace: engine.data.create_keyspace(),
            loader: Loader::new(options),
            input: BytesMut::new(),
            loaded: None,
            guard,
            welcome: false,
            replaces_nothing: false,
        }
    }

    /// Decodes the next bytes, and asks the guard about what has been read so far.
    fn take(&mut self, bytes: &Bytes) -> Result<(), Unfit> {
        self.input.extend_from_slice(bytes);
        if self.loaded.is_none() {
            let fed = self.loader.feed(&mut self.input, &mut self.keyspace);
            match fed.map_err(|error| Unfit::Damaged(error.to_string()))? {
                Loading::NeedMore => {}
                Loading::Done(loaded) => self.loaded = Some(loaded),
            }
        }
        if self.loaded.is_some() && !self.input.is_empty() {
            let count = self.input.len();
            return Err(Unfit::Damaged(format!("{count} bytes follow the end of the dataset")));
        }
        self.judge()
    }

    fn judge(&mut self) -> Result<(), Unfit> {
        if !self.welcome {
            let read = self.loaded.as_ref().unwrap_or_else(|| self.loader.progress());
            match self.guard.judge(self.position, read, self.loaded.is_some()) {
                Verdict::Undecided => {}
                Verdict::Accepted => self.welcome = true,
                Verdict::Refused(reason) => return Err(Unfit::Foreign(reason)),
            }
        }
        Ok(())
    }

    /// Ends the transfer. Fails if the RDB file is truncated, or has a library that cannot be loaded.
    fn finish(self) -> Result<ReceivedDataset, Unfit> {
        let IncomingDataset { position, keyspace, loader, loaded, replaces_nothing: made_room, .. } = self;
        let loaded = loaded.ok_or_else(|| Unfit::Damaged(loader.truncated().to_string()))?;
        // A replica without one of its primary's libraries would fail that library's calls after a failover.
        squall_commands::check_libraries(&loaded.aux.attachments).map_err(Unfit::Damaged)?;
        Ok(ReceivedDataset { position, keyspace, loaded, made_room })
    }
}

impl PrimaryLink {
    /// Prepares to receive the primary's dataset at `position`.
    pub fn receive_dataset(&mut self, engine: &mut Engine, position: Position, guard: Guard) {
        self.last_offered = Some(position.id);
        self.incoming_dataset = Some(IncomingDataset::begin(engine, position, guard));
    }

    /// Decodes a piece of the dataset. Returns true if the old dataset has to be deleted now.
    pub(super) fn take_dataset(&mut self, engine: &mut Engine, effects: &mut Effects, bytes: &Bytes) -> bool {
        // The dataset is gone if an earlier piece was refused and this one had arrived with it.
        let Some(dataset) = &mut self.incoming_dataset else { return false };
        let taken = dataset.take(bytes);
        // Deleting before the guard's verdict would destroy the very data that the guard protects.
        let makes_room = dataset.welcome && !dataset.replaces_nothing;
        match taken {
            Err(reason) => {
                self.refuse_dataset(engine, effects, reason);
                false
            }
            Ok(()) => {
                makes_room
                    && matches!(
                        engine.config.repl_diskless_load,
                        DisklessLoad::FlushBeforeLoad | DisklessLoad::FlushDb
                    )
            }
        }
    }

    /// Notes that the old dataset has been deleted. Its position goes with it: if the transfer broke off, a
    /// partial sync from there would leave this replica "in sync" without the earlier keys.
    pub fn made_room(&mut self) {
        self.replica.forget_position();
        if let Some(dataset) = &mut self.incoming_dataset {
            dataset.replaces_nothing = true;
        }
    }

    /// Ends the transfer. Returns `None` if the dataset cannot be used.
    pub(super) fn finish_dataset(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
    ) -> Option<ReceivedDataset> {
        let dataset = self.incoming_dataset.take()?;
        let made_room = dataset.replaces_nothing;
        match dataset.finish() {
            Ok(dataset) => Some(dataset),
            Err(reason) => {
                self.refuse_dataset(engine, effects, reason);
                engine.data.loading &= !made_room;
                None
            }
        }
    }

    /// Drops the incomplete dataset. If the old one has made room for it, the state of loading ends too.
    pub(super) fn drop_dataset(&mut self, engine: &mut Engine) {
        if self.incoming_dataset.take().is_some_and(|dataset| dataset.replaces_nothing) {
            engine.data.loading = false;
        }
    }

    fn refuse_dataset(&mut self, engine: &mut Engine, effects: &mut Effects, reason: Unfit) {
        effects.probe(match reason {
            Unfit::Damaged(_) => Probe::SnapshotDamaged,
            Unfit::Foreign(_) => Probe::SnapshotForeign,
        });
        self.drop_dataset(engine);
        let reason = match reason {
            Unfit::Damaged(reason) => format!("its dataset cannot be loaded: {reason}"),
            Unfit::Foreign(reason) => {
                self.refuses_other_dataset = true;
                self.refused_at = None;
                reason
            }
        };
        self.replica.dataset_refused(&reason, engine.data.now.mono);
    }
}
