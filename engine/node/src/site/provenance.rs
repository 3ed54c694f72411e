//! Finds out at a start whether the dataset may be outdated, and keeps the note by which the next start does.
//!
//! A site that restarts from its own append-only file works alone. So it has to tell that file from others:
//!
//! 1. An operator copies fra's directory. Later fra reports more writes, and nyc drops their versions.
//! 2. fra is started from the copy while nyc is away, and takes writes.
//! 3. Those writes cannot be merged, and have to be reconciled.
//!
//! The note lies among the files of the log, and names its own identity, which a copy lacks. It also records a doubt,
//! or one more restart would make the log of a replica or of a restored server pass for current. A snapshot of a whole file
//! system keeps the identities, and is not recognised.

use squall_base::FileIdentity;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_site::{Protocol, Provenance};

use crate::effect::{DiskDone, DiskOwner, Effects};
use crate::state_file::{self, FileOutcome, StateFile};

const CURRENT: &str = "current\n";
const DOUBTED: &str = "may be outdated\n";

/// How often the note becomes a new file. A copy that is written over the existing files takes their identity, so it is
/// recognised only if the note has been replaced since.
const RENEWAL_PERIOD: Nanos = Nanos::from_secs(60);
const RETRY_PERIOD: Nanos = Nanos::from_secs(1);

#[derive(Default)]
pub(crate) struct ProvenanceNote {
    /// Whether the note that the start has found vouches for the log. `None` if there was no note.
    vouches: Option<bool>,
    file: Option<StateFile>,
    /// The text of the last write.
    text: &'static str,
    next_write: Mono,
}

impl ProvenanceNote {
    /// Takes the text and the identity of the note that a start has found.
    pub fn found(&mut self, text: &[u8], identity: FileIdentity) {
        let text = String::from_utf8_lossy(text);
        let is_original =
            state_file::named_identity(&text).is_some_and(|named| named.is_same_file(&identity));
        self.vouches = Some(is_original && text.ends_with(CURRENT));
    }

    /// Doubts a loaded dataset for which no note vouches. Only the logs of earlier releases need none.
    pub fn judge(&self, engine: &mut Engine) {
        let Some(site) = &mut engine.site else { return };
        let Some(protocol) = site.ranges.iter().filter_map(|range| Some(range.ledger()?.protocol)).max()
        else {
            return;
        };
        if !self.vouches.unwrap_or(protocol < Protocol::Eighth) {
            site.provenance = Provenance::Copy;
        }
    }

    /// Writes the note if it is due, or no longer true.
    pub fn keep(
        &mut self,
        effects: &mut Effects,
        now: Mono,
        is_doubted: bool,
        path: impl FnOnce() -> String,
    ) {
        let text = if is_doubted { DOUBTED } else { CURRENT };
        if self.file.is_none() && (text != self.text || now >= self.next_write) {
            let mut file = StateFile::unread(DiskOwner::SiteNote, path());
            file.heading = Some(state_file::heading);
            file.write(effects, 0, text.to_owned());
            self.file = Some(file);
            self.text = text;
            self.next_write = now + RETRY_PERIOD;
        }
    }

    pub fn disk_done(&mut self, engine: &Engine, effects: &mut Effects, done: DiskDone) {
        let file = self.file.as_mut().filter(|file| file.owns(done.ticket));
        let Some(outcome) = file.and_then(|file| file.advance(effects, done)) else { return };
        self.file = None;
        if matches!(outcome, FileOutcome::Written(_)) {
            self.next_write = engine.data.now.mono + RENEWAL_PERIOD;
        }
    }
}

/// Notes from what kind of file a starting server has its dataset.
pub(crate) fn note_loaded_file(engine: &mut Engine, is_own_log: bool) {
    let is_in_group = !engine.config.group_members.is_empty();
    let Some(site) = &mut engine.site else { return };
    // Data that no site has had before founds a dataset, which cannot be outdated.
    let is_new = site.ranges.iter().all(|range| range.ledger().is_none());
    site.provenance = match is_own_log {
        _ if is_new => Provenance::Current,
        // A group reports only what is committed, and elects only a member that has all of that.
        true if is_in_group => Provenance::Current,
        true => Provenance::OwnLog,
        false => Provenance::Copy,
    };
}
