//! Recognises the races that leave the right data, and whose result differs from the serial one in a way that harms nobody.
//!
//! `found` is the call in the race, `serial` is the same call after the other client has ended, and `once` is the
//! call alone. A result is the text in which the plugin has written a return value, with strings in single quotes.

use std::collections::BTreeSet;

use super::evidence::operation_name;
use super::races::Call;
use super::{Judged, Trial};
use crate::data::Key;
use crate::mask::{family, tokens};
use crate::patterns::counts_a_view;
use crate::recording::Request;

/// The plugins give this name to the operation of an HTTP request.
const WEB_REQUEST: &str = "web request";
const REMOVALS: [&str; 6] = ["del", "unlink", "srem", "zrem", "hdel", "lrem"];
/// A function with such a word in its name is called to get rid of something, and not to use it up.
const REMOVAL_WORDS: [&str; 10] =
    ["delete", "delitem", "remove", "clear", "clean", "discard", "drop", "destroy", "release", "unlock"];

impl Trial<'_> {
    /// The remark for such a result, if it is one.
    pub(super) fn harmless_result(
        &self,
        once: Judged<'_>,
        found: Call<'_>,
        serial: Call<'_>,
    ) -> Option<String> {
        // Equal results need no excuse.
        let outcome = if self.have_same_result(found.judged.operation, serial.judged.operation) {
            return None;
        } else if self.only_deletes(once, found) {
            "both succeed in removing the same key"
        } else if only_reports_removed_keys(found, serial) {
            "both return the names of the keys that they remove"
        } else if only_shows_fewer_views(found, serial) {
            "return the same count of views"
        } else {
            return None;
        };
        Some(format!("two calls of {} at once {outcome}. The data is right.", operation_name(self.request())))
    }

    /// Whether the operation just deletes the key that it has read, and returns nothing. Two such clients have both
    /// got what they wanted. Redeeming a coupon sends the same commands, so only the name of the function tells the
    /// two apart.
    fn only_deletes(&self, once: Judged<'_>, found: Call<'_>) -> bool {
        let is_gone = |key: &Key| once.before.contains_key(key) && !once.after.contains_key(key);
        let function = operation_name(self.request()).to_lowercase();
        // The status 204 is how a view returns nothing. Headers may follow it.
        let is_nothing = |result: &str| {
            let is_view = found.judged.operation.id.starts_with(WEB_REQUEST);
            matches!(result, "None" | "undefined") || is_view && result.split(' ').next() == Some("204")
        };
        found.judged.operation.result().is_some_and(is_nothing)
            && self.neighbour().keys_read().any(is_gone)
            && REMOVAL_WORDS.iter().any(|word| function.contains(word))
    }
}

/// Whether the results of a clean-up differ only in the names of keys that it lists. Two clients that are both handed a
/// value, a job or a "yes" have both won, but a name is of no use once its key is gone unread.
fn only_reports_removed_keys(found: Call<'_>, serial: Call<'_>) -> bool {
    let (Some(result), Some(serial_result)) =
        (found.judged.operation.result(), serial.judged.operation.result())
    else {
        return false;
    };
    let commands = || found.requests().flat_map(Request::data_commands);
    let only_removes = commands().all(|command| !command.may_write() || REMOVALS.contains(&command.name));
    let quoted = |key: &Key| format!("'{}'", String::from_utf8_lossy(&key.name));
    let keys: BTreeSet<&Key> = commands().flat_map(|command| &command.keys).collect();
    // EXISTS does not hand out the value, so the key still counts as unread.
    let is_read =
        |key: &Key| commands().any(|it| !it.may_write() && it.name != "exists" && it.keys.contains(key));
    let lists_a_removed_key = keys.iter().any(|key| {
        let name = quoted(key);
        result.contains(&name)
            && !serial_result.contains(&name)
            && !found.judged.after.contains_key(key)
            && !is_read(key)
    });
    // Python writes a `b` before a name that it has as bytes.
    let without_names = |text: &str| {
        let names = keys.iter().map(|key| quoted(key));
        names.fold(text.to_owned(), |text, name| text.replace(&format!("b{name}"), "").replace(&name, ""))
    };
    // Comparing only letters and digits ignores the commas that the removed names leave behind.
    only_removes
        && lists_a_removed_key
        && tokens(without_names(result).as_bytes()).eq(tokens(without_names(serial_result).as_bytes()))
}

/// Whether both runs only count a view, and return a record that differs in nothing but its numbers.
fn only_shows_fewer_views(found: Call<'_>, serial: Call<'_>) -> bool {
    let only_counts = |call: Call<'_>| {
        let mut writes =
            call.requests().flat_map(Request::data_commands).filter(|it| it.may_write()).peekable();
        writes.peek().is_some() && writes.all(counts_a_view)
    };
    let results = found.judged.operation.result().zip(serial.judged.operation.result());
    only_counts(found)
        && only_counts(serial)
        && results.is_some_and(|(one, other)| {
            // A brace shows a record. A bare number may be used as a ticket, which two clients must not share.
            // `family` replaces each number by the same sign.
            one.contains('{') && family(one.as_bytes()) == family(other.as_bytes())
        })
}
