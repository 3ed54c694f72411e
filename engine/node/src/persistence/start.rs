//! The start of a server: it surveys its files, and loads those with the newest data, or says why it cannot.

use squall_commands::Engine;
use squall_commands::config::Config;

use super::Persistence;
use super::aof::LogLoad;
use super::load::Load;
use super::order::{self, Newest};
use super::survey::{Findings, Survey};
use crate::effect::Effects;

impl Persistence {
    /// Begins the start. `Outcome::Surveyed` follows.
    pub fn start_survey(&mut self, engine: &mut Engine, effects: &mut Effects) {
        engine.data.loading = true;
        self.loading_from = engine.data.now.mono;
        self.survey = Some(Survey::begin(effects));
    }

    /// Continues the start with a dataset that does not come from the files that were found, and is meant to
    /// replace them.
    pub fn replace_files(&mut self, config: &Config, found: &Findings) {
        self.has_begun_loading = true;
        self.own_files.take_over(found, true, config);
        if let Some((_, manifest)) = found.log_files.as_ref().filter(|(folder, _)| folder != ".") {
            self.log.take_over(manifest.clone());
        }
    }

    /// Continues the start with the files that have the newest data.
    pub fn load_newest(&mut self, engine: &mut Engine, effects: &mut Effects, found: Findings) {
        for name in &found.not_loaded {
            effects
                .warning(format!("'{name}' has been set aside without being loaded. Load it, or remove it"));
        }
        if !engine.config.preload_file.is_empty() {
            self.replace_files(&engine.config, &found);
            self.log_loading = Some(Box::new(LogLoad::begin_preload(engine, effects)));
            return;
        }
        let newest = match choose(&found, &engine.config, effects) {
            Ok(newest) => newest,
            Err(reason) => return effects.fatal(reason),
        };
        self.has_begun_loading = true;
        self.own_files.take_over(&found, newest != Newest::Log { has_snapshot: false }, &engine.config);
        match (newest, found.log_files) {
            (Newest::Log { .. }, _) if engine.config.appendonly => self.start_loading_log(engine, effects),
            (Newest::Log { .. }, Some((folder, manifest))) => {
                if folder != "." {
                    self.log.take_over(manifest.clone());
                }
                // Backups and other programs look for the data of such a server in its snapshot.
                engine.snapshot_requested |= !engine.config.save.is_empty();
                self.has_snapshot = true;
                self.log_loading = Some(Box::new(LogLoad::begin_unused(engine, effects, folder, manifest)));
            }
            _ => self.loading = Some(Load::begin(engine, effects)),
        }
    }
}

/// Chooses the files to load, and reports a choice that the configuration does not suggest.
fn choose(found: &Findings, config: &Config, effects: &mut Effects) -> Result<Newest, String> {
    let snapshot = &config.dbfilename;
    let log = match &found.log_files {
        Some((folder, _)) if folder == "." => &config.appendfilename,
        _ => &config.appenddirname,
    };
    // A server that keeps nothing cannot record a deletion, so the log would bring flushed keys back at each start.
    if !config.appendonly && config.save.is_empty() {
        if found.log.is_some() || found.log_fault.is_some() {
            effects.warning(format!(
                "The append-only file '{log}' is neither loaded nor changed, because this server keeps nothing. To \
                 load it, start with 'appendonly yes'"
            ));
        }
        return Ok(Newest::Snapshot);
    }
    let newest = match (&found.snapshot, &found.log, &found.log_fault) {
        (_, None, Some(fault)) if !config.appendonly => {
            return Err(format!(
                "The append-only file may have the newest data, but cannot be read: {fault}. To start without it, \
                 move '{log}' away. Exiting."
            ));
        }
        // The log's loader reports a fault, and turns to the snapshot if there is no log.
        (_, None, _) if config.appendonly => return Ok(Newest::Log { has_snapshot: true }),
        (_, None, _) => return Ok(Newest::Snapshot),
        (None, Some(_), _) => Newest::Log { has_snapshot: true },
        (Some((front, _)), Some(found_log), _) => order::newest(front, found_log, config).map_err(|reason| {
            format!(
                "Can't tell whether to load '{snapshot}' or the append-only file '{log}': {reason}. To start from the \
                 snapshot, move '{log}' away. To start from the append-only file, move '{snapshot}' away. If they \
                 belong to two servers, give each its own 'appenddirname'. Exiting."
            )
        })?,
    };
    match newest {
        Newest::Snapshot if config.appendonly => effects.warning(format!(
            "'{snapshot}' is loaded, because it was saved or put in place after the append-only file '{log}', which is set aside"
        )),
        Newest::Log { .. } if !config.appendonly => effects.warning(format!(
            "The append-only file '{log}' has the newest data, so it is loaded in spite of 'appendonly no'. To start \
             without it, move it away"
        )),
        Newest::Log { has_snapshot: false } => effects.warning(format!(
            "'{snapshot}' is not loaded, and the next save sets it aside. To start from it, move '{log}' away"
        )),
        Newest::Snapshot | Newest::Log { .. } => {}
    }
    Ok(newest)
}
