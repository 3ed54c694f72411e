//! The process dies between two writes, and the operation runs again ten minutes later as its *restart*.
//!
//! The data then has to be that of one of two *references*, in which the process dies before its first write or after its
//! last. If only keys with a TTL differ, that is a finding where the crash has cut a *transfer* in two: an amount or a
//! member has left one key and has not reached the other. Other such keys may be caches, so they are not judged.
//!
//! The first reference has the work of one whole call and is called *once*. The second has that of two and is
//! called *twice*. The process that dies is a replay of the recording `self.base`, up to and including the point's
//! `request`. The *repair* is the project's clean-up, which `--repair` names.

use std::collections::BTreeSet;

use squall_analysis::key_names::has_lock_name;
use squall_clock::Nanos;

use super::comparing::ONLY_A_COUNTER;
use super::evidence::{Harm, ending, event, operation_name, wrong_data};
use super::{Abort, Judged, Reason, Trial, Verdict};
use crate::compare::Difference;
use crate::data::{Change, Data, Entry, Key, has_ttl};
use crate::fault::Fault;
use crate::finding::{Rule, Severity};
use crate::mask::{ID, is_generated, masked};
use crate::patterns::{
    cache_fills, has_cache_name, has_failure_name, id_counters, leases, moves_a_member, moves_an_amount,
    statistics,
};
use crate::recording::{Operation, Recording};

const PARTIAL: Harm = Harm {
    rule: Rule::PartialOperation,
    severity: Severity::High,
    title: "a crash leaves it half done, and running it again does not mend that",
    remedy: "Send the writes in one MULTI or script. Work that is taken from a queue has to stay in Redis until it is \
             done (LMOVE, XAUTOCLAIM), and a lock needs a TTL. If a periodic job cleans this up, pass it as --repair.",
};
/// The time between a crash and the restart. It outlasts the usual leases and visibility timeouts, including one of
/// exactly ten minutes.
const DOWNTIME: Nanos = Nanos::from_secs(601);
pub(super) const DIES: &str = "the process dies before it sends";
const ONLY_EXPIRING: &str = "a crash leaves only keys with a TTL wrong, which may or may not be caches";

/// What a comparison after a crash leaves out.
struct Ignored {
    /// A gap in a counter of IDs does no harm, nor does a statistic that has counted the call which died.
    counters: BTreeSet<Key>,
    /// The masked names of the leases, which go by themselves, and of the entries of a cache, which are filled again.
    disposable: BTreeSet<Vec<u8>>,
    /// If this is set, all keys with a TTL are left out apart from those with these masked names.
    expiring_except: Option<BTreeSet<Vec<u8>>>,
}

impl Trial<'_> {
    pub(super) fn crash_of(&self, operation: &Operation, is_executed: impl Fn(usize) -> bool) -> Fault {
        Fault::Crash {
            operation: operation.id.clone(),
            replay: self.replay(operation, is_executed),
            downtime: DOWNTIME,
            leases: leases(self.base, operation),
            repairs: self.repairs,
        }
    }

    pub(super) async fn crash(&mut self) -> Result<Verdict, Abort> {
        let recorded = self.once(self.point.request)?;
        let operation = recorded.operation;
        let last = self.point.request;
        let run = self.inject(self.crash_of(operation, |position| position <= last)).await?;
        let restart = Judged::of(run.operation(&operation.id))?;
        let strict = self.ignored(operation, &run, restart.operation);
        // The restart has finished the work, and has not repeated any.
        if self.agrees(&run, self.base, &operation.id, &strict) {
            self.check_derived_values(&run, restart, recorded)?;
            return Ok(Verdict::Passed(Reason::SameData));
        }
        // The repair has undone the operation, or has completed it.
        let is_repaired = |expected: &Data| {
            let compare = |data| self.noise.compare(data, expected, |key, _| strict.counters.contains(key));
            run.repaired.as_ref().is_some_and(|data| compare(data).is_empty())
        };
        if is_repaired(recorded.before) || is_repaired(recorded.after) {
            return Ok(Verdict::Passed(Reason::Repaired));
        }
        if let Some(failed_jobs) = self.key_of_failed_work(operation, &run) {
            return Ok(Verdict::Remark(format!(
                "after a crash in {}, the project does not finish the interrupted work, but records it as failed in {}.",
                self.common_culprit(self.request(), self.neighbour()).function,
                failed_jobs.shown()
            )));
        }

        // A member may be removed first and added later, or the other way round.
        let transferred = self.keys_across_crash(operation, |earlier, later| {
            moves_an_amount(earlier, later)
                || moves_a_member(earlier, later)
                || moves_a_member(later, earlier)
        });
        // A pass needs the strict comparison to agree, and an alarm needs even the lenient one to disagree. The
        // lenient one leaves out all keys with a TTL, apart from those of a transfer.
        let lenient = Ignored {
            expiring_except: Some(transferred),
            ..self.ignored(operation, &run, restart.operation)
        };
        let mut differs_only_in_expiring_keys = self.agrees(&run, self.base, &operation.id, &lenient);
        // The time that passes and the repair change data too, so both references get them as well. Data that is *twice*
        // is what any client leaves that dies after its last write, so no code can avoid it.
        let mut differences = Vec::new();
        for is_replayed in [true, false] {
            let reference = self.inject(self.crash_of(operation, |_| is_replayed)).await?;
            let expected = Judged::of(reference.operation(&operation.id))?;
            let agrees = |ignored| {
                self.agrees(&run, &reference, &operation.id, ignored)
                    && !(is_replayed && self.lacks_an_expiring_result(recorded, &run, ignored))
            };
            // The crash has done no more than one before the first write, or one after the last.
            if agrees(&strict) {
                self.check_derived_values(&run, restart, expected)?;
                return Ok(Verdict::Passed(Reason::WholeCalls));
            }
            differs_only_in_expiring_keys |= agrees(&lenient);
            differences.push(self.difference_after_crash(restart, expected, &lenient));
        }
        if differs_only_in_expiring_keys {
            return Err(Abort::NotJudged(ONLY_EXPIRING));
        }
        let [from_twice, from_once] = &differences[..] else { unreachable!("there are two references") };
        if self.has_counted_an_attempt(from_once, from_twice, operation) {
            return Err(Abort::NotJudged(ONLY_A_COUNTER));
        }
        let culprit = self.common_culprit(self.request(), self.neighbour());
        if self.has_only_leaked(from_once, recorded, restart) {
            return Ok(Verdict::Remark(format!(
                "a crash in {} leaves a key with a random name behind, which never expires. All other data is right.",
                culprit.function
            )));
        }
        let mut wrong = wrong_data(from_once, "After one whole call");
        let mut of_twice = wrong_data(from_twice, "After two whole calls").into_iter();
        wrong.extend(of_twice.find(|it| wrong.iter().all(|known| known.mismatch != it.mismatch)));
        let name = operation_name(self.request());
        let steps = vec![
            self.answered(self.request()),
            event(DIES),
            self.sent(self.neighbour()),
            event(format!("ten minutes later, {name} runs again and {}", ending(restart.operation))),
        ];
        Ok(self.alarm(&PARTIAL, culprit, steps, wrong))
    }

    /// Whether the restart has done the work, and the crash has left only a draft that nobody can find: the call has
    /// drawn its name, has stored that nowhere yet, and no request of the test lists it.
    fn has_only_leaked(&self, from_once: &Difference, once: Judged<'_>, restart: Judged<'_>) -> bool {
        let commands = || self.base.requests.iter().flat_map(|request| &request.commands);
        let is_draft = |key: &Key| {
            let name = self.noise.key_name(key);
            let is_temporary =
                once.before.keys().chain(once.after.keys()).all(|it| self.noise.key_name(it) != name);
            // A lasting key that is named after its time can be found by anyone who knows the clock.
            let has_random_id = masked(&key.name).windows(ID.len()).any(|part| part == ID);
            (has_random_id || is_temporary && is_generated(&key.name))
                && !has_lock_name(&key.name)
                && !commands().any(|command| command.may_list(key))
        };
        let mut rest = from_once.clone();
        rest.excuse_surplus_keys(|key, _| is_draft(key));
        // A call that has taken something from another key may have left its only copy in the draft.
        let (made, _) = self.changes_around_crash(once.operation);
        made.iter().all(|change| is_draft(&change.key) && !once.before.contains_key(&change.key))
            && rest.is_empty()
            && self.have_same_result(once.operation, restart.operation)
    }

    fn ignored(&self, once: &Operation, run: &Recording, restart: &Operation) -> Ignored {
        let mut counters = id_counters(self.base, once);
        counters.extend(statistics(self.base, once));
        counters.extend(statistics(run, restart));
        let disposable = leases(self.base, once).into_iter().chain(cache_fills(self.base, once));
        let disposable = disposable.map(|key| self.noise.key_name(&key)).collect();
        Ignored { counters, disposable, expiring_except: None }
    }

    fn is_ignored(&self, ignored: &Ignored, key: &Key, entry: &Entry) -> bool {
        // These keys are harmless only while they have a TTL. Without one, a lock or a stale entry stays for ever.
        let name = self.noise.key_name(key);
        let may_differ = ignored.disposable.contains(&name)
            || has_cache_name(key)
            || has_lock_name(&key.name)
            || ignored.expiring_except.as_ref().is_some_and(|compared| !compared.contains(&name));
        ignored.counters.contains(key) || (entry.has_ttl() && may_differ)
    }

    /// The changes that the operation makes before the crash, and those that the crash prevents.
    fn changes_around_crash(&self, operation: &Operation) -> (Vec<&Change>, Vec<&Change>) {
        let executed = operation.requests.partition_point(|position| *position <= self.point.request);
        let changes_at =
            |positions: &[usize]| positions.iter().flat_map(|it| &self.base.requests[*it].changes).collect();
        (changes_at(&operation.requests[..executed]), changes_at(&operation.requests[executed..]))
    }

    /// The masked names of the keys of each two changes, one on either side of the crash, that belong together.
    fn keys_across_crash(
        &self,
        operation: &Operation,
        belong_together: impl Fn(&Change, &Change) -> bool,
    ) -> BTreeSet<Vec<u8>> {
        let (made, prevented) = self.changes_around_crash(operation);
        let mut names = BTreeSet::new();
        for earlier in made {
            for later in prevented.iter().filter(|later| belong_together(earlier, later)) {
                names.extend([&earlier.key, &later.key].map(|key| self.noise.key_name(key)));
            }
        }
        names
    }

    /// Whether the crash has prevented a key with a TTL, and nothing has written it since. In *twice* that key may have
    /// expired during the downtime, and a result that was never stored would look like one that is gone again.
    fn lacks_an_expiring_result(&self, once: Judged<'_>, run: &Recording, ignored: &Ignored) -> bool {
        let changes = run.requests.iter().flat_map(|request| &request.changes);
        let written: BTreeSet<Vec<u8>> = changes.map(|change| self.noise.key_name(&change.key)).collect();
        let (_, prevented) = self.changes_around_crash(once.operation);
        prevented.iter().filter(|change| change.creates()).any(|Change { key, .. }| {
            has_ttl(once.after, key)
                && !self.is_ignored(ignored, key, &once.after[key])
                && !written.contains(&self.noise.key_name(key))
        })
    }

    /// The key in which the project has recorded the job of the dead process as failed, if it has done so. A queue that
    /// runs each job at most once does that on purpose, and the job is neither lost nor hidden.
    fn key_of_failed_work<'r>(&self, operation: &Operation, run: &'r Recording) -> Option<&'r Key> {
        // A record of the failure does not bring back an amount that has left one account and not reached the other.
        if !self.keys_across_crash(operation, moves_an_amount).is_empty() {
            return None;
        }
        let (made, _) = self.changes_around_crash(operation);
        // A worker takes a job by adding it to a collection of those in progress.
        let jobs: BTreeSet<_> = made.iter().flat_map(|change| change.added_members()).collect();
        // Only code that has noticed the crash counts, and without one that code changes nothing.
        let usual_writes = self.base.requests_of(operation).filter(|request| !request.changes.is_empty());
        let usual: BTreeSet<&str> = usual_writes.map(|it| &*it.label.signature).collect();
        let of_project = run.requests.iter().filter(|request| request.label.operation.is_some());
        let mut recovery = of_project.filter(|request| !usual.contains(&*request.label.signature));
        recovery.find_map(|request| {
            let mut records = request.changes.iter().filter(|change| has_failure_name(&change.key));
            records.find(|change| !change.added_members().is_disjoint(&jobs)).map(|change| &change.key)
        })
    }

    /// Whether the real work is as in one of the references, and a counter beside it as in the other. A counter that is as
    /// in neither has missed work that was done.
    fn has_counted_an_attempt(
        &self,
        from_once: &Difference,
        from_twice: &Difference,
        operation: &Operation,
    ) -> bool {
        [(from_once, from_twice), (from_twice, from_once)].iter().any(|(one, other)| {
            let wrong_in_other = other.wrong_fields();
            !one.is_empty()
                && self.is_of_unread_counters(one, operation)
                && one.wrong_fields().iter().all(|field| !wrong_in_other.contains(field))
        })
    }

    /// Whether the two runs have the same data after this operation, or after a later one. The rest of the test may be
    /// what repairs the damage, as a worker does that takes back the jobs of a dead one.
    fn agrees(&self, run: &Recording, reference: &Recording, id: &str, ignored: &Ignored) -> bool {
        run.operations.iter().skip_while(|operation| operation.id != id).any(|operation| {
            let (Ok(found), Ok(expected)) =
                (Judged::of(Some(operation)), Judged::of(reference.operation(&operation.id)))
            else {
                return false;
            };
            // An empty database agrees with any other, but a test that ends by clearing all has repaired nothing.
            let is_cleared = operation.id != id && found.after.is_empty();
            !is_cleared && self.difference_after_crash(found, expected, ignored).is_empty()
        })
    }

    /// The difference without the debris that a correct program may leave: a new key with a TTL, which expires by
    /// itself, and members or fields that refer to such a key. Applications expect those references to dangle.
    fn difference_after_crash(
        &self,
        found: Judged<'_>,
        expected: Judged<'_>,
        ignored: &Ignored,
    ) -> Difference {
        let mut difference =
            self.difference(found, expected, |key, entry| self.is_ignored(ignored, key, entry));
        let operation = self.base.operation_of(self.point.request);
        let is_new =
            |key: &Key| operation.iter().flat_map(|it| &it.before).all(|data| !data.contains_key(key));
        difference.excuse_surplus_keys(|key, entry| entry.has_ttl() && is_new(key));
        let mut references = BTreeSet::new();
        let writes = operation.into_iter().flat_map(|it| self.base.requests_of(it));
        let given_ttl = writes.flat_map(|it| &it.changes).filter(|change| change.leaves_ttl());
        for name in given_ttl.map(|change| masked(&change.key.name)) {
            // A member refers to a key by its whole name, or by its ID without the prefix. A short ID such as
            // `order1` is also data in its own right, so only a random one counts.
            let first_id = name.windows(ID.len()).position(|part| part == ID);
            references.extend(first_id.map(|position| name[position..].to_vec()));
            references.insert(name);
        }
        difference.excuse_surplus(&references);
        difference
    }
}
