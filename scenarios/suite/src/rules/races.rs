//! A second client gets between a read and a write. The outcome has to be that of one client after the other.
//!
//! The operation that really runs is *held* before a request, while the second client is replayed from a recording. The
//! *serial* run, with which the outcome is compared, has the replay first and the real operation after it.
//!
//! `once` is the operation alone, in the recording `self.base`, and `found` is the operation in the race. The
//! point's `neighbour` is the read, and its `request` is where the operation is held. A replay *diverges* if it
//! gets another reply than the recorded one. To *rewind* is to give an operation the data that an earlier one began
//! with.
//!
//! The point's `partner` is a third request. In a race of an operation with itself, it is the write that depends on
//! the read. Otherwise it is a request of the second operation: its read of the key, or its invalidation of a cache.

use std::collections::BTreeSet;

use squall_analysis::key_names::has_lock_name;

use super::comparing::{ONLY_OVERWRITTEN, Told};
use super::evidence::{Harm, event, operation_name, wrong, wrong_data};
use super::{Abort, DIVERGED, INCOMPLETE_POINT, Judged, NOT_REACHED, Reason, Trial, Verdict, injected};
use crate::compare::{Concealed, Difference};
use crate::data::{Change, Entry, Key, changes};
use crate::fault::{Fault, Replay};
use crate::finding::{Rule, Severity, Step, WrongData};
use crate::mask::tokens;
use crate::patterns::{
    cache_fills, checks_own_token, counters, has_cache_name, id_counters, leases, overwritten_keys,
    transients,
};
use crate::plan::Kind;
use crate::recording::{Answer, Injection, Label, Operation, Recording, Request};

pub(super) const SERIAL: &str = "With one client after the other";
const OWN_TOKEN: &str =
    "the call has a token that Redis has handed only to this client, so no other may make the same call";
const UNCLEAR_EFFECT: &str =
    "a race changes only a callback or an attribute, and it is unclear whether that does harm";
const DIVERGED_IN_PIPELINE: &str =
    "a second client can get between a read and a write of a pipeline, but cannot be replayed there";
const ATOMIC: &str = "Let the server do it in one step: an atomic command such as INCRBY or SET NX, a script, or WATCH \
                      with MULTI.";

pub(super) const LOST_UPDATE: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::High,
    title: "two clients at once lose an update",
    remedy: ATOMIC,
};
pub(super) const BOTH_PASS: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Medium,
    title: "two clients at once both pass a check",
    remedy: ATOMIC,
};
const SAME_RESULT: Harm =
    Harm { title: "two clients at once get a result that only the first should get", ..BOTH_PASS };
pub(super) const OVERWRITES: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Medium,
    title: "it acts on a value that another client has changed meanwhile",
    remedy: ATOMIC,
};
const AFTER_LEASE: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Medium,
    title: "a holder that was paused past its lease still writes",
    remedy: "Check in the same script as the write that the lock still has this holder's token, or use a fencing token.",
};
const STALE_CACHE: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Medium,
    title: "a slow reader caches a value from before the last change",
    remedy: "Fill the cache only if its source is unchanged: WATCH the source, or compare a version in a script.",
};

/// A run, and in it the operation that is being judged.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) run: &'a Recording,
    pub(super) judged: Judged<'a>,
}

impl<'a> Call<'a> {
    pub(super) fn of(run: &'a Recording, id: &str) -> Result<Call<'a>, Abort> {
        Ok(Call { run, judged: Judged::of(run.operation(id))? })
    }

    pub(super) fn requests(self) -> impl Iterator<Item = &'a Request> {
        self.run.requests_of(self.judged.operation)
    }

    /// The requests from the one that was held. If none was, all of them.
    pub(super) fn after_hold(self) -> impl Iterator<Item = &'a Request> {
        // A held request that lacked its script is not in the recording, but the one that repeats it has its label.
        let first = self.run.hit().unwrap_or(0);
        let positions = self.judged.operation.requests.iter().filter(move |position| **position >= first);
        positions.map(|position| &self.run.requests[*position])
    }

    /// The keys that it has read before the hold, and has changed after it without reading them again.
    pub(super) fn stale_writes(self) -> BTreeSet<&'a Key> {
        let held = self.run.hit().unwrap_or(0);
        let earlier = self.judged.operation.requests.iter().filter(|position| **position < held);
        let mut stale: BTreeSet<&Key> =
            earlier.flat_map(|position| self.run.requests[*position].keys_read()).collect();
        let mut written = BTreeSet::new();
        for request in self.after_hold() {
            written
                .extend(request.changes.iter().map(|change| &change.key).filter(|key| stale.contains(key)));
            for key in request.keys_read() {
                stale.remove(key);
            }
        }
        written
    }

    /// The keys that it changes after the hold and before it reads `key` again, each with the request.
    pub(super) fn writes_before_rereading(self, key: &Key) -> Vec<(&'a Request, &'a Key)> {
        let mut writes = Vec::new();
        for request in self.after_hold() {
            writes.extend(request.changes.iter().map(|change| (request, &change.key)));
            if request.keys_read().any(|read| read == key) {
                break;
            }
        }
        writes
    }

    pub(super) fn first_read_of(self, key: &Key) -> Option<&'a Request> {
        self.requests().find(|request| request.keys_read().any(|read| read == key))
    }

    pub(super) fn has_changes(self) -> bool {
        self.run.has_changes(self.judged.operation)
    }
}

impl Trial<'_> {
    /// The second client makes the same call.
    pub(super) async fn race_with_itself(&mut self) -> Result<Verdict, Abort> {
        let once = self.once(self.point.request)?;
        let id = &once.operation.id;
        let gap = self.gap_in_pipeline()?;
        // A replay can be interrupted only between its requests.
        let write = self.interrupted_write(once).filter(|_| gap.is_none());
        let attempt = match write {
            Some(write) => self.interrupt_replay(once, write).await?,
            None => self.hold_operation(once, gap).await?,
        };
        // A lock or WATCH has stopped the second client, which is how correct code prevents this race.
        let Some(run) = attempt else {
            let reason = if write.is_some() { Reason::WriteRefused } else { Reason::KeptOutByLock };
            return Ok(Verdict::Passed(reason));
        };
        // The first client has written before the gap, so the second finds other data than in the recording.
        if gap.is_some() && matches!(run.injection, Injection::Diverged(_)) {
            return Ok(Verdict::Unsuitable(DIVERGED_IN_PIPELINE));
        }
        let run = injected(run)?;
        let found = Call::of(&run, id)?;
        // Code that detects the conflict and fails leaves it to its caller to try again.
        if self.gives_way(once, found) {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }

        let serial_run = self.run_serially(id, self.replay(once.operation, |_| true)).await?;
        self.compare_with_serial(once, found, Call::of(&serial_run, id)?, write)
    }

    /// If the read and the write are in one pipeline: the place between them, where the second client gets in.
    fn gap_in_pipeline(&self) -> Result<Option<usize>, Abort> {
        if self.point.kind != Kind::RaceInPipeline {
            return Ok(None);
        }
        let (gap, _) = self.request().gap_after_read().ok_or(Abort::NotJudged(INCOMPLETE_POINT))?;
        Ok(Some(gap))
    }

    /// Judges the race of two equal calls by the run in which the second client comes first. `write` is the request
    /// before which the replay was interrupted, if it was.
    pub(super) fn compare_with_serial(
        &self,
        once: Judged<'_>,
        found: Call<'_>,
        serial: Call<'_>,
        write: Option<usize>,
    ) -> Result<Verdict, Abort> {
        let (difference, is_doubtful) = self.race_difference(once, found, serial, BTreeSet::new());
        let mut wrong_things = wrong_data(&difference, SERIAL);
        if wrong_things.is_empty() {
            // The remark says that the data is right, which is not known while an overwritten key differs.
            if !is_doubtful && let Some(remark) = self.harmless_result(once, found, serial) {
                return Ok(Verdict::Remark(remark));
            }
            wrong_things.extend(self.wrong_result(once, found.judged.operation, serial.judged.operation));
        }
        if wrong_things.is_empty() {
            wrong_things.extend(self.wrong_effect(once, found, serial)?);
        }
        if wrong_things.is_empty() {
            // Data, result and callbacks are as in the serial run, as with code that retries after WATCH. But masks
            // could hide a lost update in a key that was written from a stale read. An interrupted replay has had
            // its recorded replies, so its write is always such a one.
            let stale = if write.is_some() {
                self.point.raced_key(self.base).into_iter().collect()
            } else {
                found.stale_writes()
            };
            // Two clients that fill a cache may well store different tokens or times, and either is right.
            if !self.returns_its_fill(once) {
                self.check_masks(found.judged, serial.judged, stale, Concealed::Token)?;
            }
            return if is_doubtful {
                Err(Abort::NotJudged(ONLY_OVERWRITTEN))
            } else {
                Ok(Verdict::Passed(Reason::SerialOutcome))
            };
        }

        if checks_own_token(self.base, self.point.neighbour) {
            return Err(Abort::NotJudged(OWN_TOKEN));
        }
        self.race_alarm(write, serial, &difference, wrong_things)
    }

    /// Describes the harm of a race between two equal calls. `interrupted_write` is the request before which
    /// the replay was interrupted, if it was.
    fn race_alarm(
        &self,
        interrupted_write: Option<usize>,
        serial: Call<'_>,
        difference: &Difference,
        wrong_things: Vec<WrongData>,
    ) -> Result<Verdict, Abort> {
        let other = format!("another client runs {} to its end", operation_name(self.request()));
        let (harm, interruption) = match &self.point.key {
            Some(lease) => {
                (AFTER_LEASE, format!("the process pauses, its lease on {} ends, and {other}", lease.shown()))
            }
            None if serial.has_changes() && difference.is_empty() => (SAME_RESULT, other),
            None if serial.has_changes() => (LOST_UPDATE, other),
            // In the serial run the second client writes nothing, so a check has refused it.
            None => (BOTH_PASS, other),
        };
        // If the operation was held before a late WATCH, the report shows the write that follows it.
        let write = if self.request().watches() { self.point.partner } else { interrupted_write };
        let write = &self.base.requests[write.unwrap_or(self.point.request)];
        // If the data is right, only what a caller was told is wrong. But a secret or a code that is deleted on its
        // first use has then been handed out twice.
        let is_used_up = |key: &Key| write.change_of(key).is_some_and(|change| change.deletes());
        // And a lock has then been claimed by both. A key without a lease or such a name is a record that both have created.
        let is_new_lock =
            |change: &Change| change.creates() && (change.leaves_ttl() || has_lock_name(&change.key.name));
        let is_claimed = |key: &Key| !serial.has_changes() && write.change_of(key).is_some_and(is_new_lock);
        let is_slight = difference.is_empty()
            && !self.neighbour().keys_read().any(|key| is_used_up(key) || is_claimed(key));
        let harm = if is_slight { Harm { severity: Severity::Low, ..harm } } else { harm };
        let halves = self.gap_in_pipeline()?.map(|gap| self.request().split_at(gap));
        let [before, after] = halves.as_ref().map_or([self.neighbour(), write], |halves| halves.each_ref());
        let steps = vec![self.answered(before), event(interruption), self.sent(after)];
        Ok(self.alarm(&harm, self.common_culprit(self.neighbour(), write), steps, wrong_things))
    }

    /// The position of the write before which the replay is interrupted, or `None` if the real operation is held
    /// instead.
    ///
    /// Holding is the usual way. But if the operation has written before the hold, for example to draw an ID, a
    /// replay during the hold would diverge. The two then swap their parts. They cannot do so if there is a lock,
    /// because the real operation would wait for the interrupted replay to release it.
    fn interrupted_write(&self, once: Judged<'_>) -> Option<usize> {
        let earlier = self.replay(once.operation, |position| position < self.point.request);
        let has_written = earlier.requests.iter().any(|request| !request.changes.is_empty());
        let has_lock = !transients(self.base, once.operation).is_empty();
        // A WATCH that comes after the read would notice a client that runs just before the write. The unprotected
        // gap is the one before that WATCH.
        let write = self.point.partner.filter(|_| !self.request().watches());
        (has_written && !has_lock).then(|| write.unwrap_or(self.point.request))
    }

    /// Holds the real operation before the request, or at a `gap` in it, and replays it whole. Returns `None` if the
    /// operation's lock has kept the replay out.
    async fn hold_operation(
        &mut self,
        once: Judged<'_>,
        gap: Option<usize>,
    ) -> Result<Option<Recording>, Abort> {
        let replay = self.replay(once.operation, |_| true);
        let hold = self.request().label.clone();
        let fault = match gap {
            Some(gap) => Fault::RaceInPipeline { hold, gap, replay: replay.clone() },
            None => {
                Fault::Race { hold, replay: replay.clone(), lease: self.point.key.clone(), rewind_to: None }
            }
        };
        let run = self.attempt(fault).await?;
        Ok((!self.is_locked_out(once, &run, &replay)).then_some(run))
    }

    /// Runs the real operation inside the replay. Returns `None` if WATCH has failed the replay's transaction.
    async fn interrupt_replay(&mut self, once: Judged<'_>, write: usize) -> Result<Option<Recording>, Abort> {
        let head = self.replay(once.operation, |position| position < write);
        let tail = self.replay(once.operation, |position| position >= write);
        let is_optimistic = head.requests.iter().any(Request::watches);
        let run = self.attempt(Fault::Around { operation: once.operation.id.clone(), head, tail }).await?;
        // The real operation has changed a watched key, so the replay's EXEC gets another reply than the recorded one.
        // That is how WATCH protects a correct program. Any divergence after a WATCH is taken for this.
        let is_refused = is_optimistic && matches!(run.injection, Injection::Diverged(_));
        Ok((!is_refused).then_some(run))
    }

    /// Whether the replay has stopped at a lock that the real operation holds. Any key that the operation both
    /// creates and deletes counts as a lock.
    pub(super) fn is_locked_out(&self, once: Judged<'_>, run: &Recording, replay: &Replay) -> bool {
        let Injection::Diverged(position) = run.injection else { return false };
        let locks = transients(self.base, once.operation);
        let mut keys = replay.requests.get(position).into_iter().flat_map(Request::keys);
        keys.any(|key| locks.iter().any(|lock| lock.key == *key))
    }

    pub(super) async fn run_serially(&mut self, id: &str, first: Replay) -> Result<Recording, Abort> {
        self.inject(Fault::Around { operation: id.to_owned(), head: first, tail: Replay::default() }).await
    }

    /// How the data after a race differs from that after a serial run, apart from what does no harm. The flag says that an
    /// overwritten key with a TTL differs too. Of two heartbeats either may be the last, but the key may hold a result.
    /// `unrelated` has the masked names of further keys to leave out.
    pub(super) fn race_difference(
        &self,
        once: Judged<'_>,
        found: Call<'_>,
        serial: Call<'_>,
        unrelated: BTreeSet<Vec<u8>>,
    ) -> (Difference, bool) {
        let calls = [
            (self.base, once.operation),
            (found.run, found.judged.operation),
            (serial.run, serial.judged.operation),
        ];
        let mut harmless = self.statistics_of(&calls);
        harmless.extend(unrelated);
        // A lease holds the token of whichever client took it last, which rightly depends on the order of the two.
        harmless.extend(leases(self.base, once.operation).iter().map(|key| self.noise.key_name(key)));
        // The loser of a race may have drawn an ID in vain. A counter that the operation reads may be a limit instead.
        let is_read = |key: &Key| found.requests().flat_map(Request::keys_read).any(|read| read == key);
        let drawn = id_counters(self.base, once.operation);
        harmless.extend(drawn.iter().filter(|key| !is_read(key)).map(|key| self.noise.key_name(key)));
        // Two clients that have both missed a cache rightly count two misses. And a client that has noticed the other and
        // has tried again rightly counts two attempts.
        let has_tried_again = found.run.hit().is_some()
            && found.stale_writes().is_empty()
            && found.requests().count() > once.operation.requests.len();
        if has_tried_again || self.returns_its_fill(once) {
            let keys = calls.iter().flat_map(|(run, operation)| counters(run, operation));
            harmless.extend(keys.map(|change| self.noise.key_name(&change.key)));
        }
        // Whoever comes second in the serial run has had a hit. In the race both have loaded a value, and either is right.
        let is_hit = |key: &Key| serial.requests().all(|request| request.change_of(key).is_none());
        let loaded = self.loaded_entries(once).into_iter().filter(is_hit);
        harmless.extend(loaded.map(|key| self.noise.key_name(&key)));
        // A key that only one of the runs has is a real difference, whatever it holds.
        let is_in_both = |key: &&Key| [found, serial].iter().all(|call| call.judged.after.contains_key(key));
        let overwritten = overwritten_keys(found.run, found.judged.operation).into_iter().filter(is_in_both);
        let overwritten: BTreeSet<Vec<u8>> = overwritten.map(|key| self.noise.key_name(key)).collect();
        let without = |names: &BTreeSet<Vec<u8>>| {
            self.difference(found.judged, serial.judged, |key, _| names.contains(&self.noise.key_name(key)))
        };
        let is_doubtful = without(&harmless).wrong_names().any(|name| overwritten.contains(name));
        (without(&(&harmless | &overwritten)), is_doubtful)
    }

    /// The later operation begins before the earlier one. Only the earlier one can be replayed, since only it was recorded
    /// with the data that both then find.
    pub(super) async fn race_with_next(&mut self) -> Result<Verdict, Abort> {
        let later_read = self.partner()?;
        let key = self.key()?;
        let earlier = self.once(self.point.request)?;
        let later = self.once(later_read)?;
        // In the recording, the later call may have been refused. With the earlier data, it writes where the other did.
        let mut own_writes = later.operation.requests.iter().filter(|position| **position > later_read);
        let own_write = own_writes.find(|position| !self.base.requests[**position].changes.is_empty());
        let mut hold = match own_write {
            Some(position) => self.base.requests[*position].label.clone(),
            None => Label { operation: Some(later.operation.id.clone()), ..self.request().label.clone() },
        };
        let replay = self.replay(earlier.operation, |_| true);
        let race_at = |hold: &Label| Fault::Race {
            hold: hold.clone(),
            replay: replay.clone(),
            lease: None,
            rewind_to: Some(earlier.operation.id.clone()),
        };
        let mut run = self.attempt(race_at(&hold)).await?;
        // With the earlier data, the later call has taken another branch. This run shows where it writes then.
        if run.injection == Injection::NotReached
            && let Some(rewound) = run.operation(&later.operation.id)
        {
            // A call that does not write the key after reading it cannot overwrite the other one.
            let Some(write) = first_write_of_cycle(&run, rewound, key) else {
                return Ok(Verdict::Passed(Reason::NoStaleWrite));
            };
            hold = write.label.clone();
            run = self.attempt(race_at(&hold)).await?;
        }
        // Both calls take the same lock, which keeps them apart.
        if self.is_locked_out(earlier, &run, &replay) {
            return Ok(Verdict::Passed(Reason::KeptOutByLock));
        }
        // This race has not taken place. Its lines are still judged, by the race of the earlier call with itself.
        match run.injection {
            Injection::Done => {}
            Injection::Diverged(_) => return Ok(Verdict::Unsuitable(DIVERGED)),
            Injection::NotReached | Injection::RepairFailed => return Ok(Verdict::Unsuitable(NOT_REACHED)),
        }
        let found = Call::of(&run, &later.operation.id)?;
        // A call that raises an error has reported the conflict. One that does not write the key may have the
        // outcome of the opposite order, which is correct too, although no run shows it.
        let overwrites = found.after_hold().any(|request| request.change_of(key).is_some());
        if found.judged.operation.result().is_none() {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }
        if !overwrites {
            return Ok(Verdict::Passed(Reason::NoStaleWrite));
        }
        let serial = Call { run: self.base, judged: later };
        let unrelated = self.lost_by_rewind(earlier, found, serial);
        let (difference, is_doubtful) = self.race_difference(earlier, found, serial, unrelated);
        if difference.is_empty() {
            let fills_a_cache = self.returns_its_fill(earlier);
            if !fills_a_cache {
                self.check_masks(found.judged, later, found.stale_writes(), Concealed::Token)?;
            }
            if is_doubtful {
                return Err(Abort::NotJudged(ONLY_OVERWRITTEN));
            }
            // Another function may rely on finishing second, and of two fills of a cache either is right.
            let is_same_function =
                self.base.requests[later_read].label.signature == self.neighbour().label.signature;
            if !is_same_function || fills_a_cache {
                return Ok(Verdict::Passed(Reason::EitherOrderIsRight));
            }
            return self.let_next_overtake(later, hold, key).await;
        }
        let other = format!(
            "another client runs {} to its end, as the test did before",
            operation_name(self.request())
        );
        let (read, write) = around_hold(found, key)?;
        // A later call that writes nothing in the recording was refused by its check there.
        let harm = if own_write.is_some() { LOST_UPDATE } else { BOTH_PASS };
        let steps = vec![self.answered(read), event(other), self.sent(write)];
        Ok(self.alarm(&harm, self.common_culprit(read, write), steps, wrong_data(&difference, SERIAL)))
    }

    /// The masked names of the keys that somebody else has written since the earlier call began, and that neither
    /// client uses. The rewind takes those writes back, which is no harm of the race.
    fn lost_by_rewind(&self, earlier: Judged<'_>, found: Call<'_>, later: Call<'_>) -> BTreeSet<Vec<u8>> {
        let requests =
            self.base.requests_of(earlier.operation).chain(later.requests()).chain(found.requests());
        let keys = requests.flat_map(|request| request.keys().chain(request.keys_written()));
        let used: BTreeSet<Vec<u8>> = keys.map(|key| self.noise.key_name(key)).collect();
        let rewound = changes(earlier.before, later.judged.before);
        rewound
            .iter()
            .map(|change| self.noise.key_name(&change.key))
            .filter(|it| !used.contains(it))
            .collect()
    }

    /// The next operation changes the source of a cache entry, and invalidates the entry before it is written.
    pub(super) async fn stale_fill(&mut self) -> Result<Verdict, Abort> {
        let invalidation = self.partner()?;
        let entry = self.key()?;
        let reader = self.once(self.point.request)?;
        let writer = self.once(invalidation)?;
        let id = &reader.operation.id;
        let replay = Replay { ignores_deletions: true, ..self.replay(writer.operation, |_| true) };
        let hold = self.request().label.clone();
        let run =
            self.inject(Fault::Race { hold, replay: replay.clone(), lease: None, rewind_to: None }).await?;
        let found = Judged::of(run.operation(id))?;
        let is_other = |key: &Key, _: &Entry| key != entry;
        // The entry is as if the writer had come after the reader.
        if self.difference(found, writer, is_other).is_empty() {
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }
        let serial_run = self.run_serially(id, replay).await?;
        let serial = Judged::of(serial_run.operation(id))?;
        let difference = self.difference(found, serial, is_other);
        // The entry is as if the reader had come after the writer.
        if difference.is_empty() {
            self.check_masks(found, serial, [entry], Concealed::Content)?;
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }
        let invalidation = &self.base.requests[invalidation];
        let steps: Vec<Step> = vec![
            self.answered(self.neighbour()),
            event(format!("another client runs {} to its end:", operation_name(invalidation))),
            self.sent(invalidation),
            event("the first client goes on:"),
            self.sent(self.request()),
        ];
        let culprit = self.common_culprit(self.neighbour(), self.request());
        Ok(self.alarm(&STALE_CACHE, culprit, steps, wrong_data(&difference, SERIAL)))
    }

    /// The data may be right although both clients were told that they have won.
    fn wrong_result(&self, once: Judged<'_>, found: &Operation, serial: &Operation) -> Option<WrongData> {
        // Two clients that miss a cache each return the value that they have computed, and either is right.
        if self.have_same_result(found, serial) || self.returns_its_fill(once) {
            return None;
        }
        let [found, serial] = [found, serial].map(|operation| operation.result().unwrap_or("an error"));
        Some(wrong("the second client's result".to_owned(), found, SERIAL, serial))
    }

    /// Middleware returns nothing. It lets a request pass by one callback, and refuses it by another.
    fn wrong_effect(
        &self,
        once: Judged<'_>,
        found: Call<'_>,
        serial: Call<'_>,
    ) -> Result<Option<WrongData>, Abort> {
        // Two clients that miss a cache both call its loader. And a second client that writes has not been refused.
        let fills_a_cache =
            self.returns_its_fill(once) || cache_fills(self.base, once.operation).iter().any(has_cache_name);
        if fills_a_cache || serial.has_changes() {
            return Ok(None);
        }
        let found = found.judged.operation;
        let serial = serial.judged.operation;
        let effects = |operation: &Operation| {
            let effects = operation.answer().into_iter().flat_map(|answer| &answer.effects);
            effects.map(|(name, text)| format!("{name} {text}")).collect::<Vec<_>>().join(", ")
        };
        // `was_told` sees what its second call has and the first lacks. If each call has such an effect, they have
        // taken different branches. An extra effect on one side alone may be a line in a log.
        match (self.was_told(serial, found), self.was_told(found, serial)) {
            (Told::Yes, Told::Yes) => {
                let place = "what the second client is told".to_owned();
                Ok(Some(wrong(place, &effects(found), SERIAL, &effects(serial))))
            }
            (Told::Yes, _) | (_, Told::Yes) => Err(Abort::NotJudged(UNCLEAR_EFFECT)),
            _ => Ok(None),
        }
    }

    /// Whether the operation has noticed the other client: it has raised an error, or it has done no real work and
    /// has told its caller so.
    pub(super) fn gives_way(&self, once: Judged<'_>, found: Call<'_>) -> bool {
        let operation = found.judged.operation;
        let locks = transients(self.base, once.operation);
        let statistics = self.statistics_of(&[(found.run, operation)]);
        let is_real_work = |key: &Key| {
            locks.iter().all(|lock| lock.key != *key) && !statistics.contains(&self.noise.key_name(key))
        };
        let mut changes = found.after_hold().flat_map(|request| &request.changes);
        let has_written = changes.any(|change| is_real_work(&change.key));
        operation.result().is_none()
            || (!has_written && self.was_told(once.operation, operation) == Told::Yes)
    }

    /// The returned fills that are copies of data from elsewhere. Claiming a free seat and returning its owner sends the
    /// same commands, so a name has to say that this is a cache, or the call has to have used a loader of its caller.
    fn loaded_entries(&self, once: Judged<'_>) -> Vec<Key> {
        self.returned_fills(once).into_iter().filter(|key| self.is_loaded(once, key)).collect()
    }

    fn is_loaded(&self, once: Judged<'_>, key: &Key) -> bool {
        let mut frames = self.base.requests_of(once.operation).flat_map(|request| &request.origin.frames);
        has_cache_name(key)
            || once.operation.answer().is_some_and(Answer::has_called_back)
            || frames.any(|frame| frame.function.to_lowercase().contains("cache"))
    }

    /// Whether the next call that makes the same read of the key writes nothing, and has the same result.
    fn is_returned_by_a_hit(&self, once: Judged<'_>, key: &Key) -> bool {
        let reads_key = |request: &&Request| request.keys_read().any(|read| read == key);
        let Some(miss) = self.base.requests_of(once.operation).find(reads_key) else { return false };
        let mut later = self.base.operations.iter().skip_while(|it| it.id != once.operation.id).skip(1);
        let next = later.find(|operation| {
            let mut reads = self.base.requests_of(operation).filter(reads_key);
            reads.any(|read| read.label.signature == miss.label.signature)
        });
        next.is_some_and(|next| {
            self.base.requests_of(next).all(|request| request.change_of(key).is_none())
                && next.result() == once.operation.result()
        })
    }

    /// Whether the operation fills an entry of a cache, and returns its content. If two clients do that at once,
    /// both report a miss and both write, which does no harm.
    pub(super) fn returns_its_fill(&self, once: Judged<'_>) -> bool {
        !self.returned_fills(once).is_empty()
    }

    fn returned_fills(&self, once: Judged<'_>) -> Vec<Key> {
        let result = once.operation.result().unwrap_or_default().to_lowercase();
        // A result such as `True` or 1 may say that the call has won, and then has nothing of an entry. But a cache
        // may hold such a value too, which shows when a call that finds the entry is told the same.
        let may_be_flag = ["true", "false", "1", "0"].contains(&result.as_str());
        let is_flag =
            |key: &Key| may_be_flag && !(self.is_loaded(once, key) && self.is_returned_by_a_hit(once, key));
        let is_returned = |word: &[u8]| tokens(result.as_bytes()).any(|token| token == word);
        let is_in_result = |key: &Key| {
            let Some(entry) = once.after.get(key) else { return false };
            // What is stored beside the value, such as the time of the fill, need not be returned.
            let texts = self.noise.stable_texts(key, entry);
            let texts: Vec<Vec<u8>> = texts.iter().map(|text| text.to_ascii_lowercase()).collect();
            let mut words = texts.iter().flat_map(|text| tokens(text)).peekable();
            words.peek().is_some() && words.all(is_returned)
        };
        cache_fills(self.base, once.operation)
            .into_iter()
            .filter(|key| !is_flag(key) && is_in_result(key))
            .collect()
    }
}

/// If the operation reads the key and later changes it: its first change of any key after that read.
pub(super) fn first_write_of_cycle<'a>(
    run: &'a Recording,
    operation: &'a Operation,
    key: &Key,
) -> Option<&'a Request> {
    let from_read = run.requests_of(operation).skip_while(|it| it.keys_read().all(|read| read != key));
    let writes: Vec<&Request> = from_read.skip(1).filter(|it| !it.changes.is_empty()).collect();
    let changes_key = writes.iter().any(|write| write.change_of(key).is_some());
    writes.first().copied().filter(|_| changes_key)
}

/// The operation's first read of the key, and its first change of it after the hold.
pub(super) fn around_hold<'a>(call: Call<'a>, key: &Key) -> Result<(&'a Request, &'a Request), Abort> {
    let read = call.first_read_of(key);
    let write = call.after_hold().find(|request| request.change_of(key).is_some());
    read.zip(write).ok_or(Abort::NotJudged(NOT_REACHED))
}
