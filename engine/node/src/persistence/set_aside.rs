//! The last snapshot of a node that its cluster has forgotten. It goes to a file of its own, which nothing replaces.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_store::rdb::Aux;

use super::save::{Save, SaveTarget};
use super::{Persistence, RETRY_SECONDS, SaveFor};
use crate::effect::Effects;

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum SetAside {
    #[default]
    Due,
    Begun(Mono),
    Done,
}

impl Persistence {
    /// Starts the snapshot, unless it is running or has just failed.
    pub fn set_dataset_aside(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        mut aux: Aux,
        path: String,
    ) {
        let now = engine.data.now.mono;
        let has_just_tried =
            matches!(self.set_aside, SetAside::Begun(at) if now < at + Nanos::from_secs(RETRY_SECONDS));
        if has_just_tried || self.is_saving() || engine.data.loading || engine.scripts.is_suspended() {
            return;
        }
        aux.attachments.group_records.clear();
        let notice = format!("The cluster has forgotten this node. Its keys are set aside in {path}");
        let target =
            SaveTarget { path, as_commands: false, sync_often: engine.config.rdb_save_incremental_fsync };
        if let Ok(save) = Save::begin(engine, effects, &aux, SaveFor::SetAside, target) {
            effects.warning(notice);
            (self.saving, self.set_aside) = (Some(save), SetAside::Begun(now));
        }
    }

    pub(super) fn dataset_set_aside(&mut self, result: Result<(), String>, effects: &mut Effects) {
        match result {
            Ok(()) => self.set_aside = SetAside::Done,
            Err(reason) => effects.warning(format!("The keys cannot be set aside, and stay: {reason}")),
        }
    }

    /// Whether the files hold the dataset as it is, after it was dropped.
    pub fn is_at_rest(&mut self, engine: &Engine) -> bool {
        self.log.sync_soon();
        let is_logged = !engine.config.appendonly || !self.log.is_busy() && self.log.is_durable();
        is_logged && !self.is_saving() && !self.scheduled && !engine.snapshot_requested
    }
}
