//! Tells whether a command that writes whole keys gives birth to new ones, or only changes living ones.
//!
//! A concurrent prolongation counts only in the second case. If fra prolongs a session while nyc saves it with
//! SET, the session has to live on. If nyc instead renames another key to that name, fra's time was not meant
//! for that key.

use squall_dataset::table::Group;
use squall_site::Key;

use crate::capture::SiteCommand;
use crate::expiry::stored_entry;
use crate::site::SiteData;

impl SiteData<'_> {
    /// Whether a client finds the key.
    #[inline]
    pub(crate) fn is_alive(&self, key: Key<'_>) -> bool {
        stored_entry(self.data, key).is_some_and(|entry| !entry.is_expired(self.data.now.unix_ms()))
    }

    /// The sorted names of the keys that will be the same keys after a command, although it sends them whole.
    pub(crate) fn continued_keys<'a, H: Copy>(&self, request: &SiteCommand<'a, H>) -> Vec<&'a [u8]> {
        let SiteCommand { command, full_name, db, args, .. } = *request;
        if full_name == "sites|rewrite" {
            return vec![args.at(2)];
        }
        // All others replace their destination: RENAME, COPY, RESTORE, and the commands that store a result.
        if command.group != Group::String
            && !matches!(full_name, "zmove" | "bzmove" | "zmovemember" | "pfdebug")
        {
            return Vec::new();
        }
        let names = command.find_keys(args).unwrap_or_default().into_iter().map(|found| args.at(found.index));
        let mut living = Vec::from_iter(names.filter(|name| self.is_alive(Key { db, name })));
        living.sort_unstable();
        living
    }
}
