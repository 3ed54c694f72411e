//! The annotations that the writer appends: notes of the time, the role, the lineage and records, and the line that ends a log.

use super::super::annotation::{put_ended, put_lineage, put_record, put_time};
use super::super::time_notes::{Stamp, TimeNotes};
use super::Writer;

impl Writer {
    /// Notes the time if that is due, so that backups can tell an idle server from one that is gone.
    pub fn note_time(&mut self, now: Option<Stamp>) {
        // While the disk fails, notes would pile up in memory, or follow data that may be lost.
        if self.time_notes.is_due(now) && self.error().is_none() {
            self.put_note(now);
        }
    }

    /// Ends the current run of notes if it does not reach up to now. A backup takes a run that is open at the
    /// end of a file to last until the first note of the next file.
    pub fn note_before_switch(&mut self, now: Option<Stamp>) {
        let is_timed = now.is_some() || matches!(self.time_notes, TimeNotes::Noted { .. });
        if is_timed && self.time_notes.is_broken_by(now) {
            self.put_note(now);
        }
    }

    /// Notes the second of the base: the log is complete from there on.
    pub fn note_switch(&mut self, now: Stamp) {
        self.time_notes = TimeNotes::default();
        let target = self.files.back_mut().expect("there is always a file");
        self.time_notes.put(&mut target.recorded, Some(now));
        // The note stays outside of any frame. The base already states the replication position.
        target.frame_start = target.recorded.len();
    }

    /// Notes that later writes are not logged, so that a backup neither offers later seconds from this log
    /// nor takes it for the current data.
    pub fn note_end(&mut self, unix_seconds: u64) {
        let position = self.position;
        let target = self.files.back_mut().expect("there is always a file");
        target.end_frame(position);
        self.time_notes.put(&mut target.recorded, None);
        put_ended(&mut target.recorded, unix_seconds);
        target.frame_start = target.recorded.len();
    }

    /// Appends a line after `#ENDED` when a log is used again. `#ENDED` counts only as the last line.
    pub fn revoke_end(&mut self) {
        let target = self.files.back_mut().expect("there is always a file");
        put_time(&mut target.recorded, None);
        target.frame_start = target.recorded.len();
        self.time_notes = TimeNotes::Untimed;
    }

    /// Notes a record of the consensus group that this server belongs to.
    pub fn note_record(&mut self, text: &str) {
        let position = self.position;
        let target = self.last();
        target.begin_frame(position.map(|position| position.id), position);
        put_record(&mut target.recorded, text);
    }

    pub fn note_lineage(&mut self, text: &str) {
        let position = self.position;
        let target = self.last();
        target.begin_frame(position.map(|position| position.id), position);
        put_lineage(&mut target.recorded, text);
    }

    fn put_note(&mut self, now: Option<Stamp>) {
        let position = self.position;
        let target = self.files.back_mut().expect("there is always a file");
        target.begin_frame(position.map(|position| position.id), position);
        self.time_notes.put(&mut target.recorded, now);
    }
}
