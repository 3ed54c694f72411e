//! The append-only file that resharding writes for a shard.

use bytes::{Bytes, BytesMut};
use squall_clock::Now;
use squall_commands::config::Config;

use super::{FileNames, Manifest, Stamp, TimeNotes};

/// The path of the base, and the other files with their content.
pub fn first_log(config: &Config, now: Now) -> (String, [(String, Bytes); 2]) {
    let (mut names, mut notes) = (FileNames::of(config), BytesMut::new());
    let (base, increment) = (names.next_base(false), names.next_increment());
    let (base_path, increment_path) = (names.path_of(&base), names.path_of(&increment));
    // The log is complete from now on, also if the server gets no write.
    let stamp = Stamp { second: now.unix_seconds(), is_primary: true };
    TimeNotes::default().put(&mut notes, config.aof_timestamp_enabled.then_some(stamp));
    let manifest = Manifest::default().rebased(base, Some(increment));
    (base_path, [(increment_path, notes.freeze()), (names.manifest(), manifest.render())])
}
