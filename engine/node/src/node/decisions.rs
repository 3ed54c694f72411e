//! Fits the record of decisions (`replication::plain`) into the node's start and into CONFIG REWRITE.
//!
//! The record is read when it is first needed. With `remember-role` that is before the node listens, so that
//! nobody sees it in an outdated role. Otherwise the record only describes data files, and is read when the
//! load finds one.

use squall_commands::{CommandError, CommandResult, Engine};

use super::subsystems::Subsystems;
use crate::config_rewrite::{ConfigRewrite, Scope};
use crate::effect::{DiskDone, DiskResult};

impl Subsystems {
    /// Continues the start with the role, and then with the listeners and the dataset.
    pub(super) fn find_role(&mut self, engine: &mut Engine) {
        let remembers_role = self.replication.rules().is_some_and(|rules| rules.decisions().remembers_role());
        if remembers_role && self.replication.begin_reading_record(&mut self.effects) {
            engine.data.loading = true;
        } else {
            self.listen_and_load(engine);
        }
    }

    /// Passes a disk result to the load of the dataset, unless the record has to be read first.
    pub(super) fn load_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        let has_found_data = matches!(done.result, Ok(DiskResult::Bytes(_)));
        if self.replication.is_reading_record()
            || has_found_data && self.replication.begin_reading_record(&mut self.effects)
        {
            self.paused_load.push(done);
        } else {
            self.persistence_disk_done(engine, done);
        }
    }

    pub(super) fn rewrite_config(&mut self, engine: &Engine, scope: Scope) -> CommandResult {
        if self.config_rewrite.is_some() {
            return Err(CommandError::line("ERR Rewriting config file: a rewrite is already in progress"));
        }
        self.config_rewrite = Some(ConfigRewrite::start(engine, &mut self.effects, scope)?);
        Ok(())
    }

    /// Handles a disk result of CONFIG REWRITE, which may make a decision in the record needless.
    pub(super) fn config_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        if let Some(mut rewrite) = self.config_rewrite.take_if(|rewrite| rewrite.owns(done.ticket)) {
            match (rewrite.disk_done(engine, &mut self.effects, done), rewrite.scope) {
                (None, _) => self.config_rewrite = Some(rewrite),
                (Some(_), Scope::Trial(_)) => {}
                (Some(has_succeeded), Scope::All(_) | Scope::Membership) => {
                    if has_succeeded {
                        self.replication.config_rewritten(&engine.config, &rewrite.replicaof);
                    }
                    self.line_written(engine, has_succeeded);
                }
            }
        }
    }

    /// Handles a disk result for the record.
    pub(super) fn decisions_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        if self.replication.decisions_disk_done(engine, &mut self.effects, done) {
            if self.paused_load.is_empty() {
                self.listen_and_load(engine);
            }
            for done in std::mem::take(&mut self.paused_load) {
                self.persistence_disk_done(engine, done);
            }
        }
    }
}
