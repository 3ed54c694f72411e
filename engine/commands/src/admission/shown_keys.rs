//! Which changes the reply to a command may show. The reply waits until those are safe, and for no others: until they
//! are in the append-only file, or at a member of a group until they are committed. Otherwise:
//!
//! 1. A client deletes a lock, and the deletion has not left the primary yet.
//! 2. Another client finds the lock free, and acts on that.
//! 3. The primary fails, and its successor has the lock.

use crate::table::{Call, Flag};
use crate::{Engine, Session};

/// The position that stands for all changes so far.
const ALL_CHANGES: u64 = u64::MAX;

impl Engine {
    /// Notes in the session which changes the call may show. Each command of a script or a transaction comes here by
    /// itself, so keys that a script does not declare count too.
    #[inline(never)]
    pub(crate) fn note_shown_keys(&mut self, call: &Call<'_>, session: &mut Session) {
        let unwritten = &mut self.data.observer.unwritten;
        let is_member = unwritten.is_for_group();
        // Functions and indexes have no bucket of their own.
        if is_member && call.row.command.writes_beyond_keys() {
            unwritten.note_database();
        }
        if session.is_primary_link() {
            return;
        }
        // A write shows its keys too, also if it changes nothing, as when SETNX finds a lock taken.
        let shows_keys = call.has(Flag::ReadOnly) || call.has(Flag::Write);
        let shown = if reads_unnamed_keys(call) || is_member && depends_on_unnamed_keys(call, session) {
            ALL_CHANGES
        } else if call.has(Flag::NoMandatoryKeys) {
            unwritten.latest_change(std::iter::empty())
        } else if shows_keys {
            unwritten.latest_change(call.key_names())
        } else {
            0
        };
        session.shown_until = session.shown_until.max(shown);
    }
}

/// Whether the call reads values of keys that it finds by itself, as queries and the patterns of SORT_RO do.
pub(super) fn reads_unnamed_keys(call: &Call<'_>) -> bool {
    // Each command of a script is checked when the script calls it.
    if !call.has(Flag::ReadOnly) || call.has(Flag::NoMandatoryKeys) {
        return false;
    }
    match call.row.command.name {
        // Monitors and tools that rescue the data need these commands, which show no values.
        "scan" | "clusterscan" | "keys" | "dbsize" | "randomkey" => false,
        "sort_ro" => true,
        _ => call.keys().is_empty(),
    }
}

/// Whether the reply tells anything about keys that the call does not name, if only that they exist or have changed.
/// A group promises that no reply does so before the commit.
fn depends_on_unnamed_keys(call: &Call<'_>, session: &Session) -> bool {
    if !call.has(Flag::ReadOnly) && !call.has(Flag::Write) || call.has(Flag::NoMandatoryKeys) {
        return call.has(Flag::RunsTransaction) && session.has_watched_keys;
    }
    let has_word = |word: &[u8]| call.args.iter().any(|arg| arg.eq_ignore_ascii_case(word));
    match call.row.command.name {
        "clusterscan" => true,
        "sort" => has_word(b"by") || has_word(b"get"),
        // The rule that fills a compacted series, with its open bucket, is kept in the series that it comes from.
        "ts.info" => true,
        name if name.starts_with("ts.") && has_word(b"latest") => true,
        _ => call.keys().is_empty(),
    }
}
