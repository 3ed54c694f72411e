//! A connection is reset before a request, or before its reply: doubled writes, silent failures, and hangs.
//!
//! A correct operation either leaves the same data as without the fault, or tells its caller that it has failed. If
//! it has sent the request again, other data is a *doubled write*. If it has not, and its caller cannot tell, that
//! is a *silent failure*.
//!
//! `once` is the operation in the recording without a fault, `self.base`, and `found` is the same operation under
//! the fault. The request at which the connection is cut is the one that is *hit*. `origin.resent` marks a request
//! that the client library has repeated by itself, as opposed to the project's code.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use squall_analysis::traffic::Access;
use squall_clock::Nanos;

use super::comparing::{ONLY_A_COUNTER, ONLY_OVERWRITTEN, Told};
use super::evidence::{Harm, ending, event, operation_frame, operation_name, wrong_data};
use super::{Abort, Judged, Reason, Trial, Verdict, hit_of};
use crate::compare::{Difference, compare_exactly};
use crate::data::{Data, Entry, Key, Shape, apply, changes};
use crate::fault::Fault;
use crate::finding::{CALLED_FROM, Cause, Rule, Severity, Step};
use crate::mask::{is_time, one_line};
use crate::patterns::{
    cache_fills, capped_logs, counters, has_cache_name, id_counters, leases, overwritten_keys,
};
use crate::plan::Kind;
use crate::recording::{End, Recording, Request, TestStatus, command_names, key_family};

/// Expiry times are read in whole milliseconds, and a moment apart from the end of the operation. A key that
/// expires within this time after that end may therefore be gone already.
const EXPIRY_MARGIN: Nanos = Nanos::from_millis(5);
const WITHOUT_FAULT: &str = "Without the fault";
const PERHAPS_A_CACHE: &str =
    "an error is swallowed, and the key that is then missing may or may not be a cache";

const RETRY: Harm = Harm {
    rule: Rule::DoubledWrite,
    severity: Severity::High,
    title: "a retry after a lost connection writes twice",
    remedy: "Give the write an ID, and check and record that ID in the same script as the write. Or retry only what is \
             safe to repeat.",
};
const SWALLOWED: Harm = Harm {
    rule: Rule::SilentFailure,
    severity: Severity::High,
    title: "an error is swallowed, and the caller cannot tell",
    remedy: "Let the error reach the caller, or return a result that says what was not done.",
};
const HANG: Harm = Harm {
    rule: Rule::Stall,
    severity: Severity::High,
    title: "it hangs after a connection is lost",
    remedy: "Give each command a timeout, and make sure that a lost connection fails the commands that wait on it.",
};

/// Correct code waits a moment before it tries again, and under fake timers that moment does not pass.
pub(super) const FAKE_TIMERS: &str = "the test has fake timers, which can keep its code from trying again";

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

fn is_number(text: &[u8]) -> bool {
    text.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
}

impl Trial<'_> {
    pub(super) async fn cut_connection(&mut self) -> Result<Verdict, Abort> {
        let label = self.request().label.clone();
        let fault =
            if self.point.kind == Kind::Reset { Fault::Reset(label) } else { Fault::LostReply(label) };
        // Without a plugin, nothing says where an operation ends or what its caller is told. Only a hang can be
        // seen.
        if !self.base.has_plugin {
            let run = self.inject(fault).await?;
            let hangs = run.status == TestStatus::Unfinished;
            return Ok(if hangs { self.hang("the command") } else { Verdict::Passed(Reason::NoHang) });
        }
        let once = self.once(self.point.request)?;
        let run = self.inject(fault).await?;
        let operation = run.operation(&once.operation.id);
        match operation.map(|operation| &operation.end) {
            // A worker that has reconnected waits for its next job, which no test may ever send.
            Some(End::Hung) if self.request().origin.background => {
                Err(Abort::NotJudged("background work was still waiting a minute after the fault"))
            }
            Some(End::Hung) if self.request().origin.fake_timers => Err(Abort::NotJudged(FAKE_TIMERS)),
            Some(End::Hung) => Ok(self.hang(operation_name(self.request()))),
            // The caller of background work is a loop of the project, which may well swallow the error.
            Some(End::Raised)
                if self.request().origin.background && self.base.has_changes(once.operation) =>
            {
                let found = Judged::of(operation)?;
                let harmless = self.harmless_keys(once, &run, found);
                let difference =
                    self.difference(found, once, |key, _| harmless.contains(&self.noise.key_name(key)));
                self.judge_background_error(once, &run, found, &difference)
            }
            // The caller has been told. What a half-done operation leaves behind is judged by the crashes.
            Some(End::Raised) => Ok(Verdict::Passed(Reason::CallerWasTold)),
            _ => self.judge_return(once, &run, Judged::of(operation)?),
        }
    }

    fn cut_steps(&self) -> Vec<Step> {
        let what = if self.point.kind == Kind::Reset {
            "the connection is reset before the server gets it"
        } else {
            "the server executes it, but the reply is lost"
        };
        vec![self.sent(self.request()), event(what)]
    }

    fn hang(&self, who: &str) -> Verdict {
        let mut steps = self.cut_steps();
        steps.push(event(format!("{who} has not ended a minute later, although the server is up")));
        self.alarm(&HANG, self.culprit(self.request()), steps, Vec::new())
    }

    /// Judges an operation that has returned in spite of the fault.
    fn judge_return(&self, once: Judged<'_>, run: &Recording, found: Judged<'_>) -> Result<Verdict, Abort> {
        let hit = hit_of(run)?;
        let harmless = self.harmless_keys(once, run, found);
        let ignores = |key: &Key, _: &Entry| harmless.contains(&self.noise.key_name(key));
        let difference = self.difference(found, once, ignores);
        // If the server never got the request, a library's retry is its first execution, and cannot double it. A
        // retry in the project's code still can, because it may start over and repeat earlier writes.
        let has_lost_reply = self.point.kind == Kind::LostReply;
        let resent = self.repetition(once, run, hit).filter(|it| has_lost_reply || !it.origin.resent);
        let Some(resent) = resent else {
            let difference =
                if difference.is_empty() { self.lost_writes(once, found, ignores) } else { difference };
            return self.judge_swallowed_error(once, run, found, &difference);
        };
        // The request is safe to repeat, as a SET is.
        if difference.is_empty() {
            self.check_derived_values(run, found, once)?;
            return Ok(Verdict::Passed(Reason::SameData));
        }
        // The operation has given up and has said so. Its data is that after one of its usual requests, so nothing
        // was written twice.
        if self.was_told(once.operation, found.operation) == Told::Yes
            && self.stages(once).any(|stage| self.noise.compare(found.after, &stage, ignores).is_empty())
        {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }
        self.judge_retry(once, found, resent, &difference)
    }

    /// The keys that the operation has left as they were, although it changes them without the fault. Their old and new
    /// values are compared as they are: under masks, an old token would pass for the new one.
    fn lost_writes(
        &self,
        once: Judged<'_>,
        found: Judged<'_>,
        ignores: impl Fn(&Key, &Entry) -> bool,
    ) -> Difference {
        let changed: BTreeSet<Key> =
            changes(found.before, found.after).into_iter().map(|it| it.key).collect();
        let is_lost = |key: &Key| self.request().change_of(key).is_some() && !changed.contains(key);
        let lost = found.after.iter().filter(|(key, entry)| is_lost(key) && !ignores(key, entry));
        compare_exactly(found.after, once.after, &lost.map(|(key, _)| key.clone()).collect())
    }

    /// Judges an operation that has returned without sending the request again.
    fn judge_swallowed_error(
        &self,
        once: Judged<'_>,
        run: &Recording,
        found: Judged<'_>,
        difference: &Difference,
    ) -> Result<Verdict, Abort> {
        if self.request().origin.background && !difference.is_empty() {
            return self.judge_background_error(once, run, found, difference);
        }
        if difference.is_empty() {
            // Nothing is missing, as when code falls back to its database after a failed read. That is certain
            // unless a key was left out as a cache entry, although neither its name nor the result says that it is
            // one.
            let is_doubtful = |key: &Key| {
                self.request().change_of(key).is_some()
                    && !has_cache_name(key)
                    && !found.after.contains_key(key)
            };
            let is_unclear = cache_fills(self.base, once.operation).iter().any(is_doubtful)
                && !self.returns_its_fill(once)
                && self.was_told(once.operation, found.operation) != Told::Yes;
            return if is_unclear {
                Err(Abort::NotJudged(PERHAPS_A_CACHE))
            } else {
                Ok(Verdict::Passed(Reason::SameData))
            };
        }
        match self.was_told(once.operation, found.operation) {
            // The code reports the failure in another way than by an exception, such as by returning false.
            Told::Yes => return Ok(Verdict::Passed(Reason::CallerWasTold)),
            Told::Perhaps => {
                return Err(Abort::NotJudged(
                    "an error is caught, and it is unclear whether the caller can tell",
                ));
            }
            Told::No => {}
        }
        // The test can only have learnt of the error from the project, in a way that the plugin has not seen.
        if self.fails_without_asking_redis(run, found) {
            return Err(Abort::NotJudged("an error is caught, but the test notices it without asking Redis"));
        }
        if self.is_of_unread_counters(difference, once.operation) {
            return Err(Abort::NotJudged(ONLY_A_COUNTER));
        }
        if self.is_best_effort(once, found, difference) {
            return Ok(Verdict::Remark(format!(
                "{} logs an error of Redis and goes on, which loses only a count, a time or an entry of a log that \
                 would not have been kept.",
                operation_name(self.request())
            )));
        }
        let mut steps = self.cut_steps();
        steps.push(event(format!("{} {}", operation_name(self.request()), ending(found.operation))));
        // The function that sends the request may well report the error, to callers of which only some ignore it.
        let blamed = operation_frame(self.request()).cloned().unwrap_or_else(|| self.culprit(self.request()));
        Ok(self.alarm(&SWALLOWED, blamed, steps, wrong_data(difference, WITHOUT_FAULT)))
    }

    /// Whether the operation has logged the error, and has lost only a count or a time with a TTL, as a rate limiter
    /// does that fails open, or an entry of a capped log. Any other value may be what the caller believes to be saved,
    /// such as a session.
    fn is_best_effort(&self, once: Judged<'_>, found: Judged<'_>, difference: &Difference) -> bool {
        let logs = |call: Judged<'_>| call.operation.answer().map(|answer| answer.logs);
        let counted: BTreeSet<&Key> =
            counters(self.base, once.operation).into_iter().map(|it| &it.key).collect();
        let side_values = once.after.iter().filter(|(key, entry)| {
            let is_a_time = entry.text().is_some_and(|text| is_time(text) && is_number(text));
            entry.has_ttl() && (counted.contains(key) || is_a_time)
        });
        let names: BTreeSet<Vec<u8>> = side_values.map(|(key, _)| self.noise.key_name(key)).collect();
        // A key that has lost only its TTL stays for ever, and a limit that never ends locks its user out.
        let lacks_ttl =
            |(key, entry): (&Key, &Arc<Entry>)| !entry.has_ttl() && names.contains(&self.noise.key_name(key));
        let of_logs: BTreeSet<Vec<u8>> =
            capped_logs(self.base, once.operation).map(|key| self.noise.key_name(key)).collect();
        logs(found) > logs(once)
            && difference.wrong_names().all(|name| names.contains(name) || of_logs.contains(name))
            && !found.after.iter().any(lacks_ttl)
    }

    /// Whether the test has failed, although nobody has looked at the data since the operation. A test with Pub/Sub
    /// does not count, since it can notice a missing message without sending a request.
    fn fails_without_asking_redis(&self, run: &Recording, found: Judged<'_>) -> bool {
        let looks_at_data = |request: &Request| request.data_commands().next().is_some();
        matches!(run.status, TestStatus::Failed(_))
            && self.base.deliveries.is_empty()
            && !run.requests_after(found.operation).any(looks_at_data)
    }

    /// Judges an operation that has sent the request again, and has left other data than without the fault.
    fn judge_retry(
        &self,
        once: Judged<'_>,
        found: Judged<'_>,
        resent: &Request,
        difference: &Difference,
    ) -> Result<Verdict, Abort> {
        // The usual loop around WATCH, which client libraries provide, behaves so. An alarm would accuse the very
        // remedy that is recommended for races.
        if self.point.kind == Kind::LostReply && self.is_watched(once) && !resent.origin.resent {
            return Ok(Verdict::Remark(format!(
                "{} repeats its WATCH transaction if the reply to EXEC is lost, and so applies it twice. A client \
                 cannot tell that from a conflict; an ID for each change would.",
                self.culprit(self.request()).function
            )));
        }
        // The repeated request has only drawn a second ID. The gap is harmless, but all that is stored under the ID
        // now has another name, which would look like a difference.
        let counters = id_counters(self.base, once.operation);
        if !counters.is_empty() && self.request().changes.iter().all(|change| counters.contains(&change.key))
        {
            return Ok(Verdict::Passed(Reason::GapInIds));
        }
        // A correct script recognises the repeated request by its ID, and may note that, as in a count of
        // duplicates. The data then differs only in places that the operation does not change without the fault.
        let is_untouched_without_fault = |(key, field): &(&Key, &Bytes)| {
            let value_in = |data: &Data| data.get(key).and_then(|entry| entry.value_of(field).cloned());
            // Members have no fields that could be told apart, and a TTL decides the fate of all fields. In both
            // cases, the whole key has to be unchanged.
            let concerns_whole_key = once
                .after
                .get(key)
                .is_some_and(|entry| entry.shape == Shape::Members || difference.has_wrong_ttl(key));
            let is_unchanged = self.base.requests_of(once.operation).all(|it| it.change_of(key).is_none());
            // A key with a new ID in its name is in no recording, but is the very write that has been doubled.
            let is_new_id =
                !self.request().keys().any(|own| own == *key) && self.noise.key_name(key) != key.name;
            !is_new_id
                && (is_unchanged || (!concerns_whole_key && value_in(once.before) == value_in(once.after)))
        };
        if resent.has(Access::Script) && difference.wrong_fields().iter().all(is_untouched_without_fault) {
            return Ok(Verdict::Passed(Reason::RepetitionRefused));
        }
        // Another request than the repeated one has overwritten a key with a TTL. A heartbeat differs there because
        // the call took longer, which is harmless. A stored result differs because the retry got another reply,
        // which is not.
        let overwritten = overwritten_keys(self.base, once.operation);
        let is_only_overwritten = |(key, _): &(&Key, &Bytes)| {
            overwritten.contains(key)
                && found.after.contains_key(key)
                && self.request().change_of(key).is_none()
        };
        if difference.wrong_fields().iter().all(is_only_overwritten) {
            return Err(Abort::NotJudged(ONLY_OVERWRITTEN));
        }
        if self.is_of_unread_counters(difference, once.operation) {
            return Err(Abort::NotJudged(ONLY_A_COUNTER));
        }

        let mut steps = self.cut_steps();
        let wrong = wrong_data(difference, WITHOUT_FAULT);
        if !resent.origin.resent {
            steps.extend([event("the code sends it again"), self.answered(resent)]);
            return Ok(self.alarm(&RETRY, self.culprit(self.request()), steps, wrong));
        }
        let client = &resent.origin.client;
        steps.extend([event(format!("{client} reconnects, and sends it again")), self.answered(resent)]);
        let harm = Harm {
            title: "the client's own retry writes twice",
            remedy: retry_setting(client),
            severity: Severity::Medium,
            ..RETRY
        };
        let mut finding = self.finding(&harm, self.culprit(self.request()), steps, wrong);
        finding.cause = Cause { rule: harm.rule, function: one_line(client, 200), file: String::new() };
        finding.is_behind_wrapper = false;
        finding.locations[0].affected = Some(self.affected_function());
        Ok(Verdict::Alarm(Box::new(finding)))
    }

    /// The name under which a retry of the client library is listed and accepted. One function may send all scripts of
    /// a project, so a script is also named by the caller of that function.
    fn affected_function(&self) -> String {
        let request = self.request();
        match self.sites.own_frames(&request.origin) {
            [.., caller, sender] if request.has(Access::Script) && caller.function != sender.function => {
                format!("{}{CALLED_FROM}{}", sender.function, caller.function)
            }
            _ => self.culprit(request).function,
        }
    }

    /// The keys that may differ: a lease goes by itself, the entry of a cache is filled again, and a short TTL may have
    /// run out while the client was backing off. Statistics count failures too.
    fn harmless_keys(&self, once: Judged<'_>, run: &Recording, found: Judged<'_>) -> BTreeSet<Vec<u8>> {
        let mut keys = leases(self.base, once.operation);
        // A missing entry is filled by the next call. One with a wrong value would be served, so it is compared.
        let is_missing =
            |key: &Key| found.after.keys().all(|it| self.noise.key_name(it) != self.noise.key_name(key));
        keys.extend(cache_fills(self.base, once.operation).into_iter().filter(is_missing));
        let took = found.operation.ended.unwrap_or_default().since(found.operation.began);
        // When the recorded operation would have ended, had it taken as long as under the fault.
        let horizon = once.operation.began + took + EXPIRY_MARGIN;
        let short_lived =
            once.after.iter().filter(|(_, entry)| entry.expires.is_some_and(|at| at <= horizon));
        keys.extend(short_lived.map(|(key, _)| key.clone()));
        let mut names = self.statistics_of(&[(self.base, once.operation), (run, found.operation)]);
        names.extend(keys.iter().map(|key| self.noise.key_name(key)));
        names.extend(self.earlier_differences(once, found));
        names
    }

    /// The masked names of the keys that differed before the operation, and that it changes in neither run. The fault
    /// came later, so it cannot be their cause.
    fn earlier_differences(&self, once: Judged<'_>, found: Judged<'_>) -> BTreeSet<Vec<u8>> {
        let differing = |one: &Data, other: &Data| -> BTreeSet<Vec<u8>> {
            changes(one, other).iter().map(|change| self.noise.key_name(&change.key)).collect()
        };
        let changed = &differing(once.before, once.after) | &differing(found.before, found.after);
        &differing(once.before, found.before) - &changed
    }

    /// The request with which the operation has repeated the one that was hit.
    ///
    /// A retry may come from another line, and may have a new ID in its key or value, so any request counts that has the
    /// same commands for the same family of keys. The next round of a loop has those too, so there has to be one more such
    /// request than in the recording, or one with the same keys and values.
    fn repetition<'r>(&self, once: Judged<'_>, run: &'r Recording, hit: usize) -> Option<&'r Request> {
        let lost = &run.requests[hit];
        let is_alike = |request: &&Request| {
            request.label.operation == lost.label.operation
                && command_names(request.data_commands()) == command_names(lost.data_commands())
                && (request.label.signature == lost.label.signature
                    || key_family(&request.commands) == key_family(&lost.commands))
        };
        // Only the keys and the last word, usually the value, are compared. A retry may send EVAL in place of
        // EVALSHA.
        let has_same_words = |request: &&Request| {
            let last_words = |it: &'r Request| it.data_commands().map(|command| command.words.last());
            request.keys().eq(lost.keys())
                && request.data_commands().map(|it| it.words.last()).eq(last_words(lost))
        };
        let later = || run.requests[hit + 1..].iter().filter(is_alike);
        let has_one_more = run.requests.iter().filter(is_alike).count()
            > self.base.requests_of(once.operation).filter(is_alike).count();
        later().find(has_same_words).or_else(|| later().next().filter(|_| has_one_more))
    }

    /// Whether the request is the transaction of an optimistic lock.
    fn is_watched(&self, once: Judged<'_>) -> bool {
        let executes = self.request().commands.iter().any(|command| command.name == "exec");
        let earlier = once.operation.requests.iter().filter(|position| **position < self.point.request);
        executes && earlier.map(|it| &self.base.requests[*it]).any(Request::watches)
    }

    /// The data before the operation, and after each of its requests.
    fn stages<'s>(&'s self, once: Judged<'s>) -> impl Iterator<Item = Data> {
        let writes = self.base.requests_of(once.operation).filter(|request| !request.changes.is_empty());
        let later = writes.scan(Arc::clone(once.before), |data, request| {
            apply(data, &request.changes);
            Some(Arc::clone(data))
        });
        std::iter::once(Arc::clone(once.before)).chain(later)
    }
}
