//! A lost connection keeps background work from doing its writes.
//!
//! No call of the test waits for such work, so nothing shows whether anybody learns of the error. The fault passes only if
//! the work is evidently not lost. Otherwise it is not judged, since much background work is meant to be best effort.
//!
//! `once` is the operation in the recording without a fault, `self.base`, and `found` is the same operation under
//! the fault.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Abort, Judged, Reason, Trial, Verdict};
use crate::compare::Difference;
use crate::data::{Data, Key, apply};
use crate::patterns::has_failure_name;
use crate::recording::{Recording, Request};

const LOST_IN_THE_BACKGROUND: &str =
    "background work loses a write and does not make up for it, and it is unclear whether anybody is told";

impl Trial<'_> {
    /// Passes the fault if later work makes up for the lost writes, or if the job is still in Redis. `difference`
    /// is what the operation has left undone.
    pub(super) fn judge_background_error(
        &self,
        once: Judged<'_>,
        run: &Recording,
        found: Judged<'_>,
        difference: &Difference,
    ) -> Result<Verdict, Abort> {
        let at_end = data_at_end(run, found);
        let usually_at_end = data_at_end(self.base, once);
        // The worker has tried again, as a poller does in its next round. Each wrong key has to be right in the
        // end, and has to have been written: it could also agree merely because the usual run has deleted it later.
        let later_changes = || later_work(run, found).flat_map(|request| &request.changes);
        let rewritten: BTreeSet<Vec<u8>> = later_changes().map(|it| self.noise.key_name(&it.key)).collect();
        let lasting = self.noise.compare(&at_end, &usually_at_end, |_, _| false);
        let still_wrong: BTreeSet<&Vec<u8>> = lasting.wrong_names().collect();
        let is_made_up =
            difference.wrong_names().all(|name| rewritten.contains(name) && !still_wrong.contains(name));

        // The job has not been acknowledged, so that it can run again, or it has been put among the failed ones.
        let usual_work = self.base.requests_of(once.operation).chain(later_work(self.base, once));
        let removals = usual_work.flat_map(|it| &it.changes).filter(|it| !it.removed_members().is_empty());
        let queues: BTreeSet<_> = removals.map(|change| &change.key).collect();
        let keeps_job = at_end.iter().any(|(key, entry)| {
            let usual_length = usually_at_end.get(key).map_or(0, |usual| usual.elements.len());
            // A key from which the usual run takes members is a queue. A string such as `errors` only counts
            // failures, and keeps no job.
            let holds_jobs = queues.contains(key) || (has_failure_name(key) && entry.text().is_none());
            // If the job had already left this key, what remains there are other jobs, for which the worker came too late.
            let mut changes = run.requests_of(found.operation).filter_map(|request| request.change_of(key));
            let has_been_taken =
                self.has_left(key) || changes.any(|change| !change.removed_members().is_empty());
            holds_jobs && entry.elements.len() > usual_length && !has_been_taken
        });
        if is_made_up || keeps_job {
            Ok(Verdict::Passed(Reason::WorkNotLost))
        } else {
            Err(Abort::NotJudged(LOST_IN_THE_BACKGROUND))
        }
    }

    /// Whether the last change of the key before the fault has taken a member from it.
    fn has_left(&self, key: &Key) -> bool {
        let last = self.base.requests[..self.point.request].iter().rev().find_map(|it| it.change_of(key));
        last.is_some_and(|change| !change.removed_members().is_empty())
    }
}

/// The project's requests after the operation. A test that clears the data at its end has made up for nothing.
fn later_work<'a>(run: &'a Recording, call: Judged<'a>) -> impl Iterator<Item = &'a Request> {
    run.requests_after(call.operation).filter(|request| !request.origin.frames.is_empty())
}

fn data_at_end(run: &Recording, call: Judged<'_>) -> Data {
    let mut data = Arc::clone(call.after);
    for request in later_work(run, call) {
        apply(&mut data, &request.changes);
    }
    data
}
