//! The file with the values that reconciliations have lost, as commands. New commands are appended. When the
//! file is full, a rewrite drops the oldest ones.

mod compaction;
mod update;

use rand_core::Rng;
use squall_commands::Engine;

use self::update::Update;
use crate::effect::{DiskDone, Effects};

pub const LOST_VALUES_FILE: &str = "site-lost-values.resp";

#[derive(Default)]
pub(crate) struct LostValues {
    update: Option<Update>,
    /// The length of the file after the last update, unless that has failed.
    file_len: Option<u64>,
    /// The number of lost keys that the server's log has reported.
    told: u64,
}

impl LostValues {
    /// Warns of new losses, and begins to add their values to the file.
    pub fn keep(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(losses) = engine.site.as_mut().map(|site| &mut site.losses) else { return };
        if self.update.is_some() || losses.commands.is_empty() {
            return;
        }
        if losses.id == 0 {
            // The lowest bit is set because zero means that there is no id.
            losses.id = engine.data.rng.next_u64() | 1;
        }
        let keys = losses.keys.saturating_sub(std::mem::replace(&mut self.told, losses.keys));
        let line = format!("Writes of {keys} more keys may be lost between sites. {LOST_VALUES_FILE}");
        match std::mem::take(&mut losses.unnamed) {
            0 if keys == 0 => {}
            0 => effects.warning(format!("{line} gets the losing values")),
            unnamed => effects.warning(format!("{line} has no room for {unnamed}")),
        }
        losses.is_being_written = true;
        self.update = Some(Update::begin(effects, std::mem::take(&mut losses.commands), self.file_len));
    }

    /// Advances the update, and begins the next one if more values were lost meanwhile.
    pub fn disk_done(&mut self, engine: &mut Engine, effects: &mut Effects, done: DiskDone) {
        let Some(update) = self.update.as_mut().filter(|update| update.owns(done.ticket)) else { return };
        let Some(result) = update.advance(effects, done) else { return };
        self.file_len = result.as_ref().ok().copied();
        if let Err(error) = result {
            effects.warning(format!(
                "The losing values cannot be kept in {LOST_VALUES_FILE}: {}",
                error.message
            ));
        }
        self.update = None;
        if let Some(site) = &mut engine.site {
            site.losses.is_being_written = false;
        }
        self.keep(engine, effects);
    }
}
