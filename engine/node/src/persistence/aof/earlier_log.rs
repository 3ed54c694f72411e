//! Keeps a log that this process has not loaded, before a rewrite replaces its manifest. The manifest is copied, and the
//! files that it names stay where they are. The new log uses higher numbers for its own.

use std::io::ErrorKind;

use squall_clock::{Mono, Now};

use super::{AppendLog, Manifest};
use crate::atomic_file::{AtomicWrite, FileRead, FileWork};
use crate::effect::{DiskDone, DiskOwner, DiskQueue, Effects};
use crate::persistence::own_files::not_loaded_name;

impl AppendLog {
    pub(super) fn look_for_earlier_log(&mut self, effects: &mut Effects) {
        let reading = FileRead::begin(effects, DiskOwner::AppendLog, DiskQueue::Meta, &self.names.manifest());
        self.earlier_log = Some(FileWork::Reading(reading));
    }

    pub(super) fn earlier_log_disk_done(&mut self, effects: &mut Effects, done: DiskDone, now: Now) {
        let result = match self.earlier_log.as_mut().expect("the ticket is owned") {
            FileWork::Reading(reading) => match reading.advance(effects, done) {
                None => return,
                Some(Ok(text)) => match Manifest::parse(&text) {
                    Ok(manifest) => return self.keep_earlier_log(&manifest, effects, now),
                    Err(error) => Err(error.to_string()),
                },
                Some(Err(error)) if error.kind == ErrorKind::NotFound => Ok(()),
                Some(Err(error)) => Err(error.message),
            },
            FileWork::Replacing(copy) => match copy.advance(effects, done) {
                None => return,
                Some(result) => result.map_err(|error| error.message),
            },
        };
        self.earlier_log = None;
        match result {
            Ok(()) => self.manifest_known = true,
            Err(reason) => self.earlier_log_failed(&reason, effects, now.mono),
        }
    }

    fn keep_earlier_log(&mut self, manifest: &Manifest, effects: &mut Effects, now: Now) {
        self.names.note(manifest);
        // A later process may know only the new base, and must not give an increment the name of a kept one.
        self.names.last_base = self.names.last_base.max(self.names.last_increment);
        // The log's last process may have left a note about its files.
        self.unsynced_note.may_be_there = true;
        let path = format!("{}/{}", self.names.directory, not_loaded_name(now, "manifest"));
        effects.warning(format!(
            "This server has not loaded the append-only file in '{}'. Its files are kept, and '{path}' lists them",
            self.names.directory
        ));
        self.not_loaded = Some(path.clone());
        let copy = AtomicWrite::begin(effects, DiskOwner::AppendLog, path, manifest.render());
        self.earlier_log = Some(FileWork::Replacing(copy));
    }

    fn earlier_log_failed(&mut self, reason: &str, effects: &mut Effects, now: Mono) {
        let path = self.names.manifest();
        effects.warning(format!("Can't use the manifest {path}: {reason}. It is left as it is."));
        self.scheduled = false;
        self.failed_to_begin = self.is_beginning();
        self.stats.last_rewrite_ok = false;
        self.stats.last_attempt = Some(now);
    }
}
