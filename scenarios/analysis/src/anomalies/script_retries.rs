//! Whether the second execution of a script has done the work of the first again.
//!
//! An idempotent script may well change data when it is repeated: it notes the time of the call, or counts the duplicate
//! that it refuses. So only a write that both executions have made counts, and only if it adds to a value.
//!
//! The **target** of a write is its key, together with the field or member if it has one. A write **accumulates** if
//! each execution adds to its target, as INCR and RPUSH do.

use super::reenactment::ScriptRun;
use crate::traffic::{Access, Command};

/// What is known about a command and the one that may be its retry.
#[derive(Clone, Copy)]
pub(super) struct Likeness {
    /// Whether the second command is certainly a retry.
    pub(super) is_retry: bool,
    /// Whether both have the same arguments.
    pub(super) is_verbatim: bool,
}

/// Whether `second` has repeated the work of `first`, or `None` if their steps do not tell.
pub(super) fn repeats_work(first: &ScriptRun, second: &ScriptRun, likeness: Likeness) -> Option<bool> {
    // With the same arguments and without a clock, only the data that it has read can make a script write another value.
    let depends_only_on_data = likeness.is_verbatim && second.steps.iter().all(|step| step.name != "time");
    let mut has_added_again = false;
    let mut may_have_added_again = false;
    for write in writes(first) {
        for again in writes(second).filter(|again| again.name == write.name) {
            if write.target() != again.target() {
                // A record under a new ID may be the work itself, or an entry in a log of the calls.
                may_have_added_again |=
                    likeness.is_retry && !write.accumulates() && !has_written(first, again);
            } else if write.accumulates() {
                has_added_again = true;
            } else if write.target().is_some() && write.words != again.words && is_update(second, again) {
                // A script can also increment with GET and SET. But a value that comes from a clock or from an argument
                // may merely replace the one that was read.
                has_added_again |= depends_only_on_data;
                may_have_added_again = true;
            }
        }
    }
    // If the retry has stored everything under new IDs, no write is left that could have been the real work.
    has_added_again |= may_have_added_again && writes(second).all(|again| !has_written(first, again));
    match (has_added_again, has_skipped_a_write(first, second)) {
        (true, false) => Some(true),
        // The script has recognized the retry. What it has added again may be a count of its calls, or a part of its
        // work that the check fails to cover.
        (true, true) => None,
        // Nothing was added for certain. A doubtful write is taken to be harmless only if the script has left out
        // another one, and so has recognized the retry.
        (false, false) if may_have_added_again => None,
        (false, _) => Some(false),
    }
}

fn writes(run: &ScriptRun) -> impl Iterator<Item = &Command> {
    run.steps.iter().filter(|step| step.access == Access::Write)
}

/// Whether the execution has a write of this kind with this target.
fn has_written(run: &ScriptRun, write: &Command) -> bool {
    writes(run).any(|own| own.name == write.name && own.target() == write.target())
}

/// Whether the execution has read the key before this write.
fn is_update(run: &ScriptRun, write: &Command) -> bool {
    let mut earlier = run.steps.iter().take_while(|step| !std::ptr::eq(*step, write));
    earlier.any(|step| step.access == Access::Read && step.keys.first() == write.keys.first())
}

/// Whether the second execution has left out a write of the first. A time to live does not count: a rate limiter sets it
/// only with the first increment of a window, and still counts a retry twice.
fn has_skipped_a_write(first: &ScriptRun, second: &ScriptRun) -> bool {
    let count = |run, name| writes(run).filter(|write| write.name == name).count();
    writes(first).filter(|write| !write.name.contains("expire")).any(|write| {
        count(second, write.name) < count(first, write.name)
            || write.accumulates() && !has_written(second, write)
    })
}
