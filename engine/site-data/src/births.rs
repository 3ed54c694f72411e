//! Tells whether a command that writes whole keys gives birth to new ones, or only changes living ones.
//!
//! A concurrent prolongation counts only in the second case. If fra prolongs a session while nyc saves it with
//! SET, the session has to live on. If nyc instead renames another key to that name, fra's time was not meant
//! for that key.

use squall_dataset::table::Group;
use squall_site::Key;
use squall_store::parse_i64;

use crate::capture::SiteCommand;
use crate::expiry::stored_entry;
use crate::site::SiteData;

/// Why a key is sent whole.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replacement {
    /// It is a new key, for which concurrent prolongations of the old one do not count.
    Birth,
    /// A living key has become a string with a time of its own, or explicitly without one.
    Overwrite,
    /// A living key has kept its time, which must not count for a successor that another site has created.
    Rewrite,
}

impl Replacement {
    /// What a command does to those of its keys that live on.
    #[inline]
    pub fn of_living_key<H>(request: &SiteCommand<'_, H>) -> Replacement {
        let args = request.args;
        let first_option = match request.full_name {
            "set" => 3,
            // The options follow the pairs of keys and values.
            "msetex" => {
                let pairs = parse_i64(args.at(1)).and_then(|count| usize::try_from(count).ok());
                pairs.unwrap_or(0).saturating_mul(2).saturating_add(2)
            }
            "getset" | "mset" | "psetex" | "setex" => return Replacement::Overwrite,
            _ => return Replacement::Rewrite,
        };
        let mut options = (first_option..args.len()).map(|at| args.at(at));
        while let Some(option) = options.next() {
            if option.eq_ignore_ascii_case(b"keepttl") {
                return Replacement::Rewrite;
            }
            // IFEQ and its relatives compare with the next argument, which may be any text.
            if option.get(..2).is_some_and(|start| start.eq_ignore_ascii_case(b"if")) {
                options.next();
            }
        }
        Replacement::Overwrite
    }
}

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
        if command.group != Group::String {
            return Vec::new();
        }
        let names = command.find_keys(args).unwrap_or_default().into_iter().map(|found| args.at(found.index));
        let mut living = Vec::from_iter(names.filter(|name| self.is_alive(Key { db, name })));
        living.sort_unstable();
        living
    }
}
