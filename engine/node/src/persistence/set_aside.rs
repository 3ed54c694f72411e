//! Saves a snapshot before a node deletes keys that may exist nowhere else, because its cluster has forgotten
//! it or because their slots belong to other nodes. The snapshot gets a file of its own, so that later saves
//! do not replace it.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_store::rdb::Aux;

use super::save::{Save, SaveTarget};
use super::{Persistence, RETRY_SECONDS, SaveFor};
use crate::effect::Effects;

/// The latest attempt to set the dataset aside.
pub(crate) struct SetAside {
    path: String,
    began: Mono,
    is_done: bool,
}

impl Persistence {
    /// Whether the file at `path` has been written.
    pub fn has_set_aside(&self, path: &str) -> bool {
        self.set_aside.as_ref().is_some_and(|attempt| attempt.is_done && attempt.path == path)
    }

    /// Starts the snapshot, unless it is running or has just failed. `reason` is a sentence for the log.
    pub fn set_dataset_aside(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut aux: Aux,
        path: &str,
        reason: &str,
    ) {
        let now = engine.data.now.mono;
        let has_just_tried = self
            .set_aside
            .as_ref()
            .is_some_and(|attempt| !attempt.is_done && now < attempt.began + Nanos::from_secs(RETRY_SECONDS));
        // While a script is suspended, a snapshot could hold only a part of its writes.
        if has_just_tried || self.is_saving() || engine.data.loading || engine.scripts.is_suspended() {
            return;
        }
        aux.attachments.group_records.clear();
        let sync_often = engine.config.rdb_save_incremental_fsync;
        let target = SaveTarget { path: path.to_owned(), as_commands: false, sync_often };
        if let Ok(save) = Save::begin(engine, effects, &aux, SaveFor::SetAside, target) {
            effects.warning(format!("{reason} Its keys are set aside in {path}"));
            self.saving = Some(save);
            self.set_aside = Some(SetAside { path: path.to_owned(), began: now, is_done: false });
        }
    }

    pub(super) fn dataset_set_aside(&mut self, result: Result<(), String>, effects: &mut Effects) {
        match result {
            Ok(()) => {
                if let Some(attempt) = &mut self.set_aside {
                    attempt.is_done = true;
                    self.copies.note_file(attempt.path.clone());
                }
            }
            Err(reason) => effects.warning(format!("The keys cannot be set aside, and stay: {reason}")),
        }
    }

    /// Requests a sync, and returns whether the files have caught up with the dataset. A node that its
    /// cluster has forgotten waits for this after it has dropped its keys, so that a restart cannot bring
    /// them back.
    pub fn is_at_rest(&mut self, engine: &Engine) -> bool {
        self.log.sync_soon();
        let is_logged = !engine.config.appendonly || !self.log.is_busy() && self.log.is_durable();
        is_logged && !self.is_saving() && !self.scheduled && !engine.snapshot_requested
    }
}
