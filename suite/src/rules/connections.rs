//! A connection is reset before a request, or before its reply: doubled writes, silent failures, and hangs.

use std::collections::BTreeSet;
use std::sync::Arc;

use squall_clock::Nanos;

use super::evidence::{
    Harm, answered, culprit, ending, event, operation_frame, operation_name, sent, wrong_data,
};
use super::{Abort, Judged, NOT_REACHED, Trial, Verdict};
use crate::data::{Data, Entry, Key};
use crate::fault::Fault;
use crate::finding::{Rule, Step};
use crate::patterns::{cache_fills, id_counters, leases};
use crate::plan::Kind;
use crate::recording::{End, Frame, Recording, Request, TestStatus};

const WITHOUT_FAULT: &str = "Without the fault";

const RETRY: Harm = Harm {
    rule: Rule::DoubledWrite,
    title: "a retry after a lost connection writes twice",
    remedy: "Give the write an ID, and check and record that ID in the same script as the write. Or retry only what is \
             safe to repeat.",
};
const SWALLOWED: Harm = Harm {
    rule: Rule::SilentFailure,
    title: "an error is swallowed, and the caller cannot tell",
    remedy: "Let the error reach the caller, or return a result that says what was not done.",
};
const HANG: Harm = Harm {
    rule: Rule::Stall,
    title: "it hangs after a connection is lost",
    remedy: "Give each command a timeout, and make sure that a lost connection fails the commands that wait on it.",
};

/// The remedy for the retries of a client library.
fn retry_setting(client: &str) -> &'static str {
    match client {
        "ioredis" => {
            "Create the client with `autoResendUnfulfilledCommands: false` and a `commandTimeout`, or make these writes \
             safe to repeat."
        }
        "redis-py" => {
            "Create the client with `retry=Retry(NoBackoff(), 0)`, or make these writes safe to repeat."
        }
        _ => "Turn off the client's retries, or make these writes safe to repeat.",
    }
}

impl Trial<'_> {
    pub(super) async fn cut_connection(&mut self) -> Result<Verdict, Abort> {
        let label = self.request().label.clone();
        let fault =
            if self.point.kind == Kind::Reset { Fault::Reset(label) } else { Fault::LostReply(label) };
        if !self.base.has_plugin {
            let run = self.inject(fault).await?;
            let hangs = run.status == TestStatus::Unfinished;
            return Ok(if hangs { self.hang("the command") } else { Verdict::Passed });
        }
        let once = self.once(self.point.request)?;
        let run = self.inject(fault).await?;
        let operation = run.operation(&once.operation.id);
        match operation.map(|operation| &operation.end) {
            Some(End::Hung) => Ok(self.hang(operation_name(self.request()))),
            // The caller has been told. What a half-done operation leaves behind is judged by the crashes.
            Some(End::Raised) => Ok(Verdict::Passed),
            _ => self.judge_return(once, &run, Judged::of(operation)?),
        }
    }

    fn cut_steps(&self) -> Vec<Step> {
        let what = if self.point.kind == Kind::Reset {
            "the connection is reset before the server gets it"
        } else {
            "the server executes it, but the reply is lost"
        };
        vec![sent(self.request()), event(what)]
    }

    fn hang(&self, who: &str) -> Verdict {
        let mut steps = self.cut_steps();
        steps.push(event(format!("{who} has not ended a minute later, although the server is up")));
        self.alarm(&HANG, culprit(self.request()), steps, Vec::new())
    }

    fn judge_return(&self, once: Judged<'_>, run: &Recording, found: Judged<'_>) -> Result<Verdict, Abort> {
        let harmless = self.harmless_keys(once, found);
        let ignores = |key: &Key, _: &Entry| harmless.contains(&self.noise.key_name(key));
        let difference = self.noise.compare(found.after, once.after, ignores);
        if difference.is_empty() {
            return Ok(Verdict::Passed);
        }
        let hit = run.hit().ok_or(Abort::NotJudged(NOT_REACHED))?;
        let resent = self.repetition(once, run, hit);
        // The operation has stopped on its way, and its result says so.
        if !self.have_same_result(once.operation, found.operation)
            && self.stages(once).any(|stage| self.noise.compare(found.after, &stage, ignores).is_empty())
        {
            return Ok(Verdict::Passed);
        }
        let mut steps = self.cut_steps();
        let wrong = wrong_data(&difference, WITHOUT_FAULT);
        let name = operation_name(self.request());
        // After a reset, a retry of the code's own may repeat earlier writes too. A library repeats only what was lost.
        let has_lost_reply = self.point.kind == Kind::LostReply;
        let Some(resent) = resent.filter(|it| has_lost_reply || !it.origin.resent) else {
            steps.push(event(format!("{name} {}", ending(found.operation))));
            // The function that sends the request may well report the error, to callers of which only some ignore it.
            let blamed = operation_frame(self.request()).cloned().unwrap_or_else(|| culprit(self.request()));
            return Ok(self.alarm(&SWALLOWED, blamed, steps, wrong));
        };
        if has_lost_reply && self.is_watched(once) && !resent.origin.resent {
            return Ok(Verdict::Remark(format!(
                "{} repeats its WATCH transaction if the reply to EXEC is lost, and so applies it twice. A client \
                 cannot tell that from a conflict; an ID for each change would.",
                culprit(self.request()).function
            )));
        }
        // An ID that is drawn twice leaves a gap, and shifts all that is stored under it.
        let counters = id_counters(self.base, once.operation);
        if !counters.is_empty() && self.request().changes.iter().all(|change| counters.contains(&change.key))
        {
            return Ok(Verdict::Passed);
        }
        if !resent.origin.resent {
            steps.extend([event("the code sends it again"), answered(resent)]);
            return Ok(self.alarm(&RETRY, culprit(self.request()), steps, wrong));
        }
        let client = &resent.origin.client;
        steps.extend([event(format!("{client} reconnects, and sends it again")), answered(resent)]);
        let harm =
            Harm { title: "the client's own retry writes twice", remedy: retry_setting(client), ..RETRY };
        let library = Frame { function: client.clone(), file: String::new(), line: 0 };
        let mut finding = self.finding(&harm, library, steps, wrong);
        finding.functions.insert(culprit(self.request()).function);
        Ok(Verdict::Alarm(Box::new(finding)))
    }

    /// The keys that may differ: a lease goes by itself, the entry of a cache is filled again, and a short TTL may have
    /// run out while the client was backing off.
    fn harmless_keys(&self, once: Judged<'_>, found: Judged<'_>) -> BTreeSet<Vec<u8>> {
        let mut keys = leases(self.base, once.operation);
        let is_missing =
            |key: &Key| found.after.keys().all(|it| self.noise.key_name(it) != self.noise.key_name(key));
        keys.extend(cache_fills(self.base, once.operation).into_iter().filter(is_missing));
        let took = found.operation.ended.unwrap_or_default().since(found.operation.began);
        let horizon = once.operation.began + took + Nanos::from_millis(5);
        let short_lived =
            once.after.iter().filter(|(_, entry)| entry.expires.is_some_and(|at| at <= horizon));
        keys.extend(short_lived.map(|(key, _)| key.clone()));
        keys.iter().map(|key| self.noise.key_name(key)).collect()
    }

    /// The request with which the operation has repeated the one that was hit. In a loop, the next round comes from the
    /// same line, so there has to be one more than in the recording, or one with the same words.
    fn repetition<'r>(&self, once: Judged<'_>, run: &'r Recording, hit: usize) -> Option<&'r Request> {
        let lost = &run.requests[hit];
        let is_of_line = |request: &&Request| {
            request.label.operation == lost.label.operation && request.label.signature == lost.label.signature
        };
        let has_same_words = |request: &&Request| {
            let arguments = |it: &'r Request| it.data_commands().map(|command| command.words.last());
            request.label.operation == lost.label.operation
                && request.keys().eq(lost.keys())
                && request
                    .data_commands()
                    .map(|it| it.stable_name())
                    .eq(lost.data_commands().map(|it| it.stable_name()))
                && request.data_commands().map(|command| command.words.last()).eq(arguments(lost))
        };
        let later = || run.requests[hit + 1..].iter();
        let has_one_more = run.requests.iter().filter(is_of_line).count()
            > self.base.requests_of(once.operation).filter(is_of_line).count();
        later().find(has_same_words).or_else(|| later().find(is_of_line).filter(|_| has_one_more))
    }

    /// Whether the request is the transaction of an optimistic lock.
    fn is_watched(&self, once: Judged<'_>) -> bool {
        let has = |request: &Request, name| request.commands.iter().any(|command| command.name == name);
        let earlier = once.operation.requests.iter().filter(|position| **position < self.point.request);
        has(self.request(), "exec") && earlier.map(|it| &self.base.requests[*it]).any(|it| has(it, "watch"))
    }

    /// The data before the operation, and after each of its requests.
    fn stages<'s>(&'s self, once: Judged<'s>) -> impl Iterator<Item = Data> {
        let writes = self.base.requests_of(once.operation).filter(|request| !request.changes.is_empty());
        let later = writes.scan(Arc::clone(once.before), |data, request| {
            for change in &request.changes {
                match &change.after {
                    Some(entry) => Arc::make_mut(data).insert(change.key.clone(), Arc::clone(entry)),
                    None => Arc::make_mut(data).remove(&change.key),
                };
            }
            Some(Arc::clone(data))
        });
        std::iter::once(Arc::clone(once.before)).chain(later)
    }
}
