//! What a server knows of the data files in its directory: which snapshots it may replace, and which place the next
//! file gets in their order. Any other file is set aside before it would be replaced.

use squall_base::{FileIdentity, fnv};
use squall_clock::Now;
use squall_commands::Engine;
use squall_commands::config::Config;

use super::order::{BasePlace, FoundSnapshot, LogEnd, SnapshotPlace};
use super::survey::Findings;

/// The names of files that are set aside begin with this.
pub const NOT_LOADED_PREFIX: &str = "not-loaded-";

pub(super) struct OwnFiles {
    series: u64,
    last_number: u64,
    /// The number of the base since which the log has been recorded without a break.
    pub recorded_since: u64,
    found: FoundSnapshot,
    /// The snapshots that may be replaced, by name. A name has several while the result of a rename is unknown.
    snapshots: Vec<(String, FileIdentity)>,
    /// The latest file that is known to have been set aside.
    pub not_loaded: Option<String>,
}

impl OwnFiles {
    pub fn new(engine: &Engine) -> OwnFiles {
        // The seed of an empty keyspace is random.
        let seed = fnv::digest(&engine.data.keyspace.hash_seed().to_le_bytes());
        OwnFiles {
            series: fnv::extend(seed, &engine.data.now.unix_us.to_le_bytes()),
            last_number: 0,
            recorded_since: 0,
            found: FoundSnapshot::default(),
            snapshots: Vec::new(),
            not_loaded: None,
        }
    }

    /// Continues the series of the log that was found. Without a log a new series begins, so that a server which
    /// starts from another's snapshot does not take that server's later snapshots for its own.
    pub fn take_over(&mut self, found: &Findings, is_snapshot_own: bool, config: &Config) {
        if let Some(log) = &found.log {
            self.series = log.series();
            self.recorded_since = log.number();
            let saved = log.last_save.as_ref().filter(|last| last.series == self.series);
            self.last_number = log.number().max(saved.map_or(0, |last| last.number));
        }
        if let Some((front, identity)) = &found.snapshot {
            let place = front.snapshot_place().filter(|place| place.series == self.series);
            self.last_number = self.last_number.max(place.map_or(0, |place| place.number));
            self.found = FoundSnapshot { digest: front.digest, is_own: is_snapshot_own };
            if is_snapshot_own {
                self.snapshots.push((config.dbfilename.clone(), *identity));
            }
        }
        self.not_loaded = found.not_loaded.last().cloned();
    }

    pub fn last_number(&self) -> u64 {
        self.last_number
    }

    /// A log that is being recorded gets all later writes too, even if its base is not published yet.
    pub fn next_snapshot(&mut self, is_log_recorded: bool, log_end: LogEnd) -> SnapshotPlace {
        self.last_number += 1;
        let first_complete_base = if is_log_recorded { self.recorded_since } else { self.last_number };
        SnapshotPlace { series: self.series, number: self.last_number, first_complete_base, log_end }
    }

    pub fn next_base(&mut self, is_log_recorded: bool) -> BasePlace {
        self.last_number += 1;
        if !is_log_recorded {
            self.recorded_since = self.last_number;
        }
        BasePlace { series: self.series, number: self.last_number, found: self.found }
    }

    pub fn has_snapshot(&self, name: &str, identity: FileIdentity) -> bool {
        self.snapshots.iter().any(|own| own.0 == name && own.1 == identity)
    }

    /// Notes a snapshot that is about to get the name `name`, in place of the file `replaced`.
    pub fn add_snapshot(&mut self, name: &str, identity: FileIdentity, replaced: Option<FileIdentity>) {
        self.snapshots.retain(|own| own.0 != name || Some(own.1) == replaced);
        self.snapshots.push((name.to_owned(), identity));
    }
}

/// The name under which a file is set aside.
pub(super) fn not_loaded_name(now: Now, extension: &str) -> String {
    format!("{NOT_LOADED_PREFIX}{}.{extension}", now.unix_ms().0)
}
