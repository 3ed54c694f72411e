//! A call that has written nothing meets a writer: that runs between two of its reads, or stops halfway while it reads.
//!
//! The read is *torn* if its result is neither the one from before the writer nor the one from after it. A status query that
//! looks for a job among the finished ones and then among the waiting ones finds it in neither. The writer may also be
//! the same call: a cache that misses a value and then finds that its key exists returns nothing.
//!
//! The point's `request` is the read before which the writer runs, and its `partner` a request of the writer. [`Kind`]
//! says what its `neighbour` is. `reader` is the call as the test has it, `found` the call that meets the writer, and
//! `opposite` the call on the other side of the writer.

use squall_analysis::traffic::Access;

use super::evidence::{Harm, event, operation_name, wrong};
use super::races::Call;
use super::{Abort, DIVERGED, Judged, NOT_REACHED, Reason, Trial, Verdict};
use crate::fault::{Fault, Replay};
use crate::finding::{Rule, Severity};
use crate::plan::Kind;
use crate::recording::{Injection, Operation, Recording, Request};

const TORN_READ: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Low,
    title: "a write between two of its reads gives a result that was never true",
    remedy: "Send the reads in one MULTI or script.",
};
const GAP: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Low,
    title: "a reader finds nothing while the data is being replaced",
    remedy: "Delete and write in one MULTI or script, or fill a new key and RENAME it.",
};

impl Trial<'_> {
    pub(super) async fn torn_read(&mut self) -> Result<Verdict, Abort> {
        let write = self.partner()?;
        let reader = self.once(self.point.request)?.operation;
        let writer = Judged::of(self.base.operation_of(write))?.operation;
        let replay = self.replay(writer, |_| true);
        // If the test writes first, the reader has to begin with the data from before the writer.
        let is_writer_first = write < self.point.request;
        let hold = &self.request().label;
        let race_with = |replay| Fault::Race {
            hold: hold.clone(),
            replay,
            lease: None,
            rewind_to: is_writer_first.then(|| writer.id.clone()),
        };
        let is_in_gap = self.point.kind == Kind::ReadInGap;
        let mut meeting = self.replay(writer, |position| !is_in_gap || position < write);
        let halves = if is_in_gap { self.neighbour().split_at_gap(self.key()?) } else { None };
        if let Some([head, _]) = &halves {
            // Real code cannot be stopped in the middle of a pipeline.
            meeting.call = None;
            meeting.requests.push(head.clone());
        }
        let run = self.attempt(race_with(meeting)).await?;
        match run.injection {
            Injection::Done => {}
            // The replayed writer has got other replies than the recorded ones, so the real one might have acted
            // otherwise.
            Injection::Diverged(_) => return Ok(Verdict::Unsuitable(DIVERGED)),
            // With the earlier data, the reader has its answer before the second read.
            Injection::NotReached if is_writer_first => return Ok(Verdict::Passed(Reason::SerialOutcome)),
            Injection::NotReached | Injection::RepairFailed => return Err(Abort::NotJudged(NOT_REACHED)),
        }
        let found = Judged::of(run.operation(&reader.id))?.operation;
        // A write that WATCH or a condition refuses counts too, since the result may then rightly report the conflict.
        let tries_to_write = |it: &Request| it.keys_written().next().is_some() || it.has(Access::Script);
        if reader.id == writer.id && Call::of(&run, &reader.id)?.after_hold().any(tries_to_write) {
            return Ok(Verdict::Passed(Reason::NoTornRead));
        }
        // The result is that of the order which the test has.
        if self.have_same_result(found, reader) {
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }
        // An empty replay only gives the reader the data from before the writer.
        let opposite_run = if is_writer_first {
            self.inject(race_with(Replay::default())).await?
        } else {
            self.run_serially(&reader.id, replay).await?
        };
        let opposite = Judged::of(opposite_run.operation(&reader.id))?.operation;
        // The result is that of the opposite order.
        if self.have_same_result(found, opposite) {
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }

        let name = operation_name(self.request());
        let write = &self.base.requests[write];
        let as_in_run = |request: &Request| {
            self.answered(run.requests.iter().find(|it| it.label == request.label).unwrap_or(request))
        };
        let in_order = if is_writer_first { [opposite, reader] } else { [reader, opposite] };
        let references = ["Before the other client", "After the other client"].into_iter().zip(in_order);
        let wrong_results = references.map(|(reference, expected)| {
            wrong(format!("the result of {name}"), result_text(found), reference, result_text(expected))
        });
        if is_in_gap {
            let [deletion, refill] = halves.as_ref().map_or([self.neighbour(), write], <[_; 2]>::each_ref);
            let steps = vec![
                self.sent(deletion),
                event(format!("another client runs {name}:")),
                as_in_run(self.request()),
                event("the first client goes on:"),
                self.sent(refill),
            ];
            let culprit = self.common_culprit(deletion, refill);
            return Ok(self.alarm(&GAP, culprit, steps, wrong_results.collect()));
        }
        // The reader finds nothing, although what it looks for exists both before and after the writer.
        let overlooks = !finds_something(&run, found)
            && finds_something(self.base, reader)
            && finds_something(&opposite_run, opposite);
        // The writer keeps something constant, such as the sum of two accounts.
        let breaks_an_invariant = self.have_same_result(reader, opposite);
        // An overview such as the lengths of two queues is rarely meant to be from one moment. So a mixed result is
        // an alarm only in the two cases above, or if the reader has raised an error and has no result.
        if found.result().is_some() && !overlooks && !breaks_an_invariant {
            return Ok(Verdict::Remark(format!(
                "{name} can return a mix of the data from before and after {}.",
                operation_name(write)
            )));
        }
        let steps = vec![
            as_in_run(self.neighbour()),
            event(format!("another client runs {} to its end:", operation_name(write))),
            self.sent(write),
            event("the first client goes on:"),
            as_in_run(self.request()),
        ];
        let culprit = self.common_culprit(self.neighbour(), self.request());
        Ok(self.alarm(&TORN_READ, culprit, steps, wrong_results.collect()))
    }
}

fn finds_something(run: &Recording, operation: &Operation) -> bool {
    run.requests_of(operation).any(Request::found_something)
}

fn result_text(operation: &Operation) -> &str {
    operation.result().unwrap_or("an error")
}
