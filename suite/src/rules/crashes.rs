//! The process dies between two writes: partial operations, and missing TTLs.

use std::collections::BTreeSet;

use squall_clock::Nanos;

use super::comparing::ONLY_A_COUNTER;
use super::evidence::{Harm, ending, event, operation_name, wrong, wrong_data};
use super::{Abort, Judged, Trial, Verdict};
use crate::compare::Difference;
use crate::data::{Data, Entry, Key};
use crate::fault::Fault;
use crate::finding::{Rule, Severity};
use crate::mask::masked;
use crate::patterns::{id_counters, leases, statistics};
use crate::recording::{Injection, Operation, Recording};

const PARTIAL: Harm = Harm {
    rule: Rule::PartialOperation,
    severity: Severity::High,
    title: "a crash leaves it half done, and running it again does not mend that",
    remedy: "Send the writes in one MULTI or script. Work that is taken from a queue has to stay in Redis until it is \
             done (LMOVE, XAUTOCLAIM), and a lock needs a TTL. If a periodic job cleans this up, pass it as --repair.",
};
const NO_TTL: Harm = Harm {
    rule: Rule::MissingTtl,
    severity: Severity::Medium,
    title: "a crash leaves a key that never expires",
    remedy: "Set the TTL together with the value: SET with EX, or both commands in one MULTI or script.",
};
const TTL_AT_NEXT_CALL: Harm = Harm {
    severity: Severity::Low,
    title: "a crash leaves a key without a TTL, until the next call for that key",
    ..NO_TTL
};
/// So much time passes between a crash and the restart. It outlasts the usual leases and visibility timeouts.
const DOWNTIME: Nanos = Nanos::from_secs(601);
const DIES: &str = "the process dies before it sends";

impl Trial<'_> {
    /// The recording has the data after each request, so it shows the key without its TTL. A run shows whether the repair
    /// or the next call mends that.
    pub(super) async fn missing_ttl(&mut self) -> Result<Verdict, Abort> {
        let Some(key) = &self.point.key else { return Ok(Verdict::Passed) };
        let blamed = self.common_culprit(self.request(), self.neighbour());
        let mut harm = NO_TTL;
        if let Some(operation) = self.base.operation_of(self.point.request) {
            let last = self.point.request;
            let run = self.attempt(self.crash_of(operation, |position| position <= last)).await?;
            if run.repaired.as_ref().is_some_and(|data| data.get(key).is_none_or(|entry| entry.has_ttl())) {
                return Ok(Verdict::Passed);
            }
            let restart = run.operation(&operation.id).filter(|_| run.injection == Injection::Done);
            if let Some(restart) = restart.filter(|it| it.after.iter().any(|data| has_ttl(data, key))) {
                // This is the usual repair, so the code is as its author wants it.
                if asks_for_ttl(&run, restart, key) {
                    return Ok(Verdict::Remark(format!(
                        "a crash in {} leaves a key without a TTL, which the next call for that key notices and mends.",
                        blamed.function
                    )));
                }
                // Calls come back to a counter or a collection. Nothing says so of a key that one call writes whole.
                if self.builds_up(key, operation, restart) {
                    harm = TTL_AT_NEXT_CALL;
                }
            }
        }
        let steps = vec![self.answered(self.request()), event(DIES), self.sent(self.neighbour())];
        let wrong = vec![wrong(key.shown(), "without a TTL", "Without the crash", "set to expire")];
        Ok(self.alarm(&harm, blamed, steps, wrong))
    }

    /// Whether the restart has added to what the dead process had written to the key.
    fn builds_up(&self, key: &Key, once: &Operation, restart: &Operation) -> bool {
        let data = restart.after.as_ref().zip(once.after.as_ref());
        data.is_some_and(|(found, expected)| {
            !self.noise.compare(found, expected, |other, _| other != key).is_empty()
        })
    }

    fn crash_of(&self, operation: &Operation, is_executed: impl Fn(usize) -> bool) -> Fault {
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
        let mut counters = id_counters(self.base, operation);
        counters.extend(statistics(self.base, operation));
        counters.extend(statistics(&run, restart.operation));
        // The restart has finished the work, and has not repeated any.
        if self.agrees(&run, self.base, &operation.id, &counters) {
            self.check_derived_values(&run, restart, recorded)?;
            return Ok(Verdict::Passed);
        }
        // The repair has undone the operation, or has completed it.
        let is_repaired = |expected: &Data| {
            let compare = |data| self.noise.compare(data, expected, |key, _| counters.contains(key));
            run.repaired.as_ref().is_some_and(|data| compare(data).is_empty())
        };
        if is_repaired(recorded.before) || is_repaired(recorded.after) {
            return Ok(Verdict::Passed);
        }
        // The time that passes and the repair change data too, so both references get them as well. Data that is *twice*
        // is what any client leaves that dies after its last write, so no code can avoid it.
        let mut differences = Vec::new();
        for is_replayed in [true, false] {
            let reference = self.inject(self.crash_of(operation, |_| is_replayed)).await?;
            let expected = Judged::of(reference.operation(&operation.id))?;
            if self.agrees(&run, &reference, &operation.id, &counters) {
                self.check_derived_values(&run, restart, expected)?;
                return Ok(Verdict::Passed);
            }
            differences.push(self.lasting_difference(restart, expected, &counters));
        }
        let [from_twice, from_once] = &differences[..] else { unreachable!("there are two references") };
        if self.has_counted_an_attempt(from_once, from_twice, operation) {
            return Err(Abort::NotJudged(ONLY_A_COUNTER));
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
        Ok(self.alarm(&PARTIAL, self.common_culprit(self.request(), self.neighbour()), steps, wrong))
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
            self.is_of_unread_counters(one, operation)
                && one.wrong_fields().iter().all(|field| !wrong_in_other.contains(field))
        })
    }

    /// Whether the two runs have the same data after this operation, or after a later one. The rest of the test may be
    /// what repairs the damage, as a worker does that takes back the jobs of a dead one.
    fn agrees(&self, run: &Recording, reference: &Recording, id: &str, counters: &BTreeSet<Key>) -> bool {
        run.operations.iter().skip_while(|operation| operation.id != id).any(|operation| {
            let (Ok(found), Ok(expected)) =
                (Judged::of(Some(operation)), Judged::of(reference.operation(&operation.id)))
            else {
                return false;
            };
            // An empty database agrees with any other, but a test that ends by clearing all has repaired nothing.
            let is_cleared = operation.id != id && found.after.is_empty();
            !is_cleared && self.lasting_difference(found, expected, counters).is_empty()
        })
    }

    /// Keys with a TTL go by themselves, and applications expect references to them to dangle. A gap in a counter of IDs
    /// does no harm either, nor does a statistic that has counted the call which died.
    fn lasting_difference(
        &self,
        found: Judged<'_>,
        expected: Judged<'_>,
        counters: &BTreeSet<Key>,
    ) -> Difference {
        let ignores = |key: &Key, entry: &Entry| entry.has_ttl() || counters.contains(key);
        let mut difference = self.difference(found, expected, ignores);
        let mut references = BTreeSet::new();
        let writes =
            self.base.operation_of(self.point.request).into_iter().flat_map(|it| self.base.requests_of(it));
        let given_ttl = writes.flat_map(|it| &it.changes).filter(|change| change.leaves_ttl());
        for name in given_ttl.map(|change| masked(&change.key.name)) {
            // A short name such as `order1` is also data in its own right, so only a random ID counts without its prefix.
            let first_id = name.windows(4).position(|part| part == b"<id>");
            references.extend(first_id.map(|position| name[position..].to_vec()));
            references.insert(name);
        }
        difference.excuse_surplus(&references);
        difference
    }
}

fn has_ttl(data: &Data, key: &Key) -> bool {
    data.get(key).is_some_and(|entry| entry.has_ttl())
}

/// Whether the operation sets the TTL because it finds none: it asks for the TTL, or sends EXPIRE with NX.
fn asks_for_ttl(run: &Recording, operation: &Operation, key: &Key) -> bool {
    let commands = run.requests_of(operation).flat_map(|request| &request.commands);
    commands.filter(|command| command.keys.contains(key)).any(|command| {
        matches!(command.name, "ttl" | "pttl") || command.name.contains("expire") && command.has_option("NX")
    })
}
