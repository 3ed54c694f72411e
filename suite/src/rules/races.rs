//! A second client gets between a read and a write. The outcome has to be that of one client after the other.

use super::evidence::{Harm, answered, common_culprit, event, operation_name, sent, wrong, wrong_data};
use super::{Abort, Judged, NOT_REACHED, Trial, Verdict, injected};
use crate::data::{Entry, Key};
use crate::fault::{Fault, Replay};
use crate::finding::{Rule, Step, WrongData};
use crate::mask::{shown, tokens};
use crate::patterns::{cache_fills, leases, transients};
use crate::recording::{Injection, Label, Operation, Recording, Request};

const SERIAL: &str = "With one client after the other";
const ATOMIC: &str = "Let the server do it in one step: an atomic command such as INCRBY or SET NX, a script, or WATCH \
                      with MULTI.";

const LOST_UPDATE: Harm =
    Harm { rule: Rule::Race, title: "two clients at once lose an update", remedy: ATOMIC };
const BOTH_PASS: Harm =
    Harm { rule: Rule::Race, title: "two clients at once both pass a check", remedy: ATOMIC };
const AFTER_LEASE: Harm = Harm {
    rule: Rule::Race,
    title: "a holder that was paused past its lease still writes",
    remedy: "Check in the same script as the write that the lock still has this holder's token, or use a fencing token.",
};
const STALE_CACHE: Harm = Harm {
    rule: Rule::Race,
    title: "a slow reader caches a value from before the last change",
    remedy: "Fill the cache only if its source is unchanged: WATCH the source, or compare a version in a script.",
};

impl Trial<'_> {
    /// The second client makes the same call.
    pub(super) async fn race_with_itself(&mut self) -> Result<Verdict, Abort> {
        let once = self.once(self.point.request)?;
        let id = &once.operation.id;
        let whole = self.replay(once.operation, |_| true);
        let locks = transients(self.base, once.operation);
        let earlier = self.replay(once.operation, |position| position < self.point.request);
        // After an earlier write of the real operation, such as drawing an ID, the replay would get other replies. So the
        // two swap their parts: the replay is the one that is interrupted. That fails with a lock, which it would hold.
        let swaps = locks.is_empty() && earlier.requests.iter().any(|request| !request.changes.is_empty());
        let write = if swaps { self.point.partner.unwrap_or(self.point.request) } else { self.point.request };
        let fault = if swaps {
            let head = self.replay(once.operation, |position| position < write);
            let tail = self.replay(once.operation, |position| position >= write);
            Fault::Around { operation: id.clone(), head, tail }
        } else {
            let hold = self.request().label.clone();
            Fault::Race { hold, replay: whole.clone(), lease: self.point.key.clone(), rewind_to: None }
        };
        let run = self.attempt(fault).await?;
        if let Injection::Diverged(position) = run.injection {
            // The lock has kept the second client out, or WATCH has failed its transaction.
            let is_at_lock =
                |request: &Request| request.keys().any(|key| locks.iter().any(|lock| lock.key == *key));
            let is_optimistic =
                whole.requests.iter().flat_map(|it| &it.commands).any(|it| it.name == "watch");
            let is_excluded =
                if swaps { is_optimistic } else { whole.requests.get(position).is_some_and(is_at_lock) };
            if is_excluded {
                return Ok(Verdict::Passed);
            }
        }
        let run = injected(run)?;
        let found = Judged::of(run.operation(id))?;
        if self.gives_way(once, &run, found) {
            return Ok(Verdict::Passed);
        }
        let serial = self
            .inject(Fault::Around { operation: id.clone(), head: whole, tail: Replay::default() })
            .await?;
        let expected = Judged::of(serial.operation(id))?;
        let leases = leases(self.base, once.operation);
        let difference = self.noise.compare(found.after, expected.after, |key, _| leases.contains(key));
        let mut wrong_things = wrong_data(&difference, SERIAL);
        if wrong_things.is_empty() {
            wrong_things.extend(self.wrong_result(once, found.operation, expected.operation));
        }
        if wrong_things.is_empty() {
            return Ok(Verdict::Passed);
        }
        let other = format!("another client runs {} to its end", operation_name(self.request()));
        let is_refused = !has_changes(serial.requests_of(expected.operation));
        let (harm, interruption) = match &self.point.key {
            Some(lease) => {
                (AFTER_LEASE, format!("the process pauses, its lease on {} ends, and {other}", lease.shown()))
            }
            None if is_refused => (BOTH_PASS, other),
            None => (LOST_UPDATE, other),
        };
        let write = &self.base.requests[write];
        let steps = vec![answered(self.neighbour()), event(interruption), sent(write)];
        Ok(self.alarm(&harm, common_culprit(self.neighbour(), write), steps, wrong_things))
    }

    /// The later operation begins before the earlier one. Only the earlier one can be replayed, since only it was recorded
    /// with the data that both then find.
    pub(super) async fn race_with_next(&mut self) -> Result<Verdict, Abort> {
        let (Some(later_read), Some(key)) = (self.point.partner, &self.point.key) else {
            return Ok(Verdict::Passed);
        };
        let earlier = self.once(self.point.request)?;
        let later = self.once(later_read)?;
        // In the recording, the later call may have been refused. With the earlier data, it writes where the other did.
        let mut own_writes = later.operation.requests.iter().filter(|position| **position > later_read);
        let own_write = own_writes.find(|position| !self.base.requests[**position].changes.is_empty());
        let hold = match own_write {
            Some(position) => self.base.requests[*position].label.clone(),
            None => Label { operation: Some(later.operation.id.clone()), ..self.request().label.clone() },
        };
        let replay = self.replay(earlier.operation, |_| true);
        let rewind_to = Some(earlier.operation.id.clone());
        let run = self.attempt(Fault::Race { hold, replay, lease: None, rewind_to }).await?;
        let has_lock = !transients(self.base, earlier.operation).is_empty();
        // The later call writes nothing before the earlier one, or a lock keeps the two apart.
        if run.injection == Injection::NotReached || has_lock && run.injection != Injection::Done {
            return Ok(Verdict::Passed);
        }
        let run = injected(run)?;
        let found = Judged::of(run.operation(&later.operation.id))?;
        // Unless it writes what it has read, the outcome may be that of the opposite order, which no run shows.
        let overwrites = after_hold(&run, found.operation).any(|request| request.change_of(key).is_some());
        let leases = leases(self.base, later.operation);
        let difference = self.noise.compare(found.after, later.after, |key, _| leases.contains(key));
        if found.operation.result().is_none() || !overwrites || difference.is_empty() {
            return Ok(Verdict::Passed);
        }
        let other = format!(
            "another client runs {} to its end, as the test did before",
            operation_name(self.request())
        );
        let (read, write) = around_hold(&run, found.operation, key)?;
        let harm = if own_write.is_some() { LOST_UPDATE } else { BOTH_PASS };
        let steps = vec![answered(read), event(other), sent(write)];
        Ok(self.alarm(&harm, common_culprit(read, write), steps, wrong_data(&difference, SERIAL)))
    }

    /// The next operation changes the source of a cache entry, and invalidates the entry before it is written.
    pub(super) async fn stale_fill(&mut self) -> Result<Verdict, Abort> {
        let (Some(invalidation), Some(entry)) = (self.point.partner, &self.point.key) else {
            return Ok(Verdict::Passed);
        };
        let reader = self.once(self.point.request)?;
        let writer = self.once(invalidation)?;
        let id = &reader.operation.id;
        let replay = Replay { ignores_deletions: true, ..self.replay(writer.operation, |_| true) };
        let hold = self.request().label.clone();
        let run =
            self.inject(Fault::Race { hold, replay: replay.clone(), lease: None, rewind_to: None }).await?;
        let found = Judged::of(run.operation(id))?;
        let is_other = |key: &Key, _: &Entry| key != entry;
        if self.noise.compare(found.after, writer.after, is_other).is_empty() {
            return Ok(Verdict::Passed);
        }
        let serial = self
            .inject(Fault::Around { operation: id.clone(), head: replay, tail: Replay::default() })
            .await?;
        let difference = self.noise.compare(found.after, Judged::of(serial.operation(id))?.after, is_other);
        if difference.is_empty() {
            return Ok(Verdict::Passed);
        }
        let invalidation = &self.base.requests[invalidation];
        let steps: Vec<Step> = vec![
            answered(self.neighbour()),
            event(format!("another client runs {} to its end:", operation_name(invalidation))),
            sent(invalidation),
            event("the first client goes on:"),
            sent(self.request()),
        ];
        let culprit = common_culprit(self.neighbour(), self.request());
        Ok(self.alarm(&STALE_CACHE, culprit, steps, wrong_data(&difference, SERIAL)))
    }

    /// The data may be right although both clients were told that they have won.
    fn wrong_result(&self, once: Judged<'_>, found: &Operation, serial: &Operation) -> Option<WrongData> {
        // Two clients that delete the same thing, and get nothing for it, have both got what they wanted.
        let is_gone = |key: &Key| once.before.contains_key(key) && !once.after.contains_key(key);
        let only_deletes =
            matches!(found.result(), Some("None" | "undefined")) && self.neighbour().keys_read().any(is_gone);
        if only_deletes || self.have_same_result(found, serial) || self.returns_its_fill(once) {
            return None;
        }
        let text = |operation: &Operation| {
            operation.result().map_or("an error".to_owned(), |it| shown(it.as_bytes()))
        };
        Some(wrong("the second client's result".to_owned(), &text(found), SERIAL, &text(serial)))
    }

    /// The operation has noticed the other client, and has told its caller that it did nothing.
    fn gives_way(&self, once: Judged<'_>, run: &Recording, found: Judged<'_>) -> bool {
        let locks = transients(self.base, once.operation);
        let mut changes = after_hold(run, found.operation).flat_map(|request| &request.changes);
        let has_written = changes.any(|change| locks.iter().all(|lock| lock.key != change.key));
        found.operation.result().is_none()
            || !has_written && !self.have_same_result(once.operation, found.operation)
    }

    /// Two clients that fill a cache at once both report a miss, and return the same value. That is no harm.
    fn returns_its_fill(&self, once: Judged<'_>) -> bool {
        let result = once.operation.result().unwrap_or_default().to_lowercase();
        cache_fills(self.base, once.operation).iter().filter_map(|key| once.after.get(key)).any(|entry| {
            let values =
                entry.elements.iter().map(|(_, value)| value.to_ascii_lowercase()).collect::<Vec<_>>();
            // A result such as `True` says that the call has won, and has nothing of an entry.
            let is_flag = ["true", "false", "1", "0"].contains(&result.as_str());
            let mut wanted = values.iter().flat_map(|value| tokens(value));
            !is_flag && wanted.all(|wanted| tokens(result.as_bytes()).any(|token| token == wanted))
        })
    }
}

fn has_changes<'a>(mut requests: impl Iterator<Item = &'a Request>) -> bool {
    requests.any(|request| !request.changes.is_empty())
}

/// The requests of the operation from the one that was held. If none was, all of them.
fn after_hold<'a>(run: &'a Recording, operation: &'a Operation) -> impl Iterator<Item = &'a Request> {
    // A held request that lacked its script is not in the recording, but the one that repeats it has its label.
    let first = run.hit().unwrap_or(0);
    operation
        .requests
        .iter()
        .filter(move |position| **position >= first)
        .map(|position| &run.requests[*position])
}

/// The last read of the key before the hold, and its first change after it.
fn around_hold<'a>(
    run: &'a Recording,
    operation: &'a Operation,
    key: &Key,
) -> Result<(&'a Request, &'a Request), Abort> {
    let read = run.requests_of(operation).find(|request| request.keys_read().any(|read| read == key));
    let write = after_hold(run, operation).find(|request| request.change_of(key).is_some());
    read.zip(write).ok_or(Abort::NotJudged(NOT_REACHED))
}
